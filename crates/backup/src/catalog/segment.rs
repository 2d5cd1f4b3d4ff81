//! The names of incremental files and their packs, and the chains that the files form.

use quorate_client::proto::backup;

use super::Position;

/// The `previous` of a file without a position, if the earlier files are of another history or unreadable.
pub const RESTART: u64 = u64::MAX;
const NO_PARENT: u32 = u32::MAX;

/// An incremental file, as described by its name. A million of them take 64 MB.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Segment {
    /// The file's last complete revision. The file may end with a part of the next one.
    pub revision: i64,
    /// The first 8 bytes of the file's hash.
    pub own: u64,
    /// The revision before the file's first one.
    pub after: i64,
    /// The entry clock at the file's end, in Unix milliseconds. 0 if it disagreed with the agent's clock.
    pub time_ms: i64,
    /// The `own` of the preceding file, [`RESTART`], or 0 for none. Among files without positions, 0
    /// means any file that reaches `after`.
    pub previous: u64,
    /// The member's position when it sent the file's last delta.
    pub position: Position,
}

impl Segment {
    /// Returns the part of `hash` that names contain, or 0 for no hash.
    pub fn short_hash(hash: &[u8]) -> u64 {
        hash.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
    }

    /// Returns the name of `file`, whose content has `hash`.
    pub fn describe(file: &backup::Segment, hash: &[u8]) -> Self {
        let position =
            file.deltas.last().and_then(|delta| delta.position.as_ref()).map(Position::of).unwrap_or_default().or_default();
        let (previous, own) = (Self::short_hash(&file.previous), Self::short_hash(hash));
        Self { revision: file.revision, own, after: file.after, time_ms: file.time_ms, previous, position }
    }

    /// Parses a file name without its directory.
    pub fn parse(name: &str) -> Option<Self> {
        let mut parts = name.strip_suffix(".segment")?.splitn(6, '-');
        let mut next = |digits: usize, radix: u32| {
            let is_valid = |part: &&str| part.len() == digits && part.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
            u64::from_str_radix(parts.next().filter(is_valid)?, radix).ok()
        };
        let [after, revision, time_ms] = [19, 19, 15].map(|digits| i64::try_from(next(digits, 10)?).ok());
        let (previous, own) = (next(16, 16)?, next(16, 16)?);
        // The name must be the one that `Display` gives, or the file could not be read.
        let parse = |text: &str| Position::try_from(text.to_string()).ok().filter(|it| it.is_known() && it.to_string() == text);
        let position = parts.next().map_or(Some(Position::default()), parse)?;
        Some(Self { after: after?, revision: revision?, time_ms: time_ms?, previous, own, position })
    }
}

impl std::fmt::Display for Segment {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { after, revision, time_ms, previous, own, position } = self;
        write!(out, "{after:019}-{revision:019}-{time_ms:015}-{previous:016x}-{own:016x}")?;
        if position.is_known() { write!(out, "-{position}.segment") } else { write!(out, ".segment") }
    }
}

/// The name of a pack of incremental files.
///
/// It sorts after the names of its files, so a listing that misses a file during a merge finds the
/// pack. It ends in `.segment`, so release 0.4.0 reports the pack as a fault instead of ignoring it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PackName {
    /// The highest `after` of the files.
    pub last_after: i64,
    /// The lowest `after` of the files.
    pub first_after: i64,
    /// The length of the pack's head, which holds its index.
    pub head_bytes: usize,
    /// The first 8 bytes of the head's hash.
    pub hash: u64,
}

impl PackName {
    /// Parses a file name without its directory.
    pub fn parse(name: &str) -> Option<Self> {
        let (last_after, rest) = name.strip_suffix(".segment")?.split_once("-pack-")?;
        let mut parts = rest.split('-');
        let parsed = Self {
            last_after: last_after.parse().ok()?,
            first_after: parts.next()?.parse().ok()?,
            head_bytes: parts.next()?.parse().ok().filter(|bytes| *bytes > 0)?,
            hash: u64::from_str_radix(parts.next()?, 16).ok()?,
        };
        (parsed.to_string() == name).then_some(parsed)
    }

    /// Returns false if the name rules out that the pack holds `file`.
    pub fn may_hold(&self, file: &Segment) -> bool {
        (self.first_after..=self.last_after).contains(&file.after)
    }
}

impl std::fmt::Display for PackName {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { last_after, first_after, head_bytes, hash } = self;
        write!(out, "{last_after:019}-pack-{first_after:019}-{head_bytes}-{hash:016x}.segment")
    }
}

/// A longest sequence of files without a gap. If two agents continued the same file, two chains share their start.
#[derive(Clone, Copy, Debug)]
pub struct Chain {
    /// The oldest file.
    pub first: Segment,
    /// The newest file.
    pub last: Segment,
    /// The number of files.
    pub length: u32,
}

/// The incremental files of one cluster ID in one directory.
#[derive(Debug, Default)]
pub struct SegmentGraph {
    files: Vec<Segment>,
    parents: Vec<u32>,
    /// The indexes of each chain's first and last file, and its length.
    chains: Vec<[u32; 3]>,
}

impl SegmentGraph {
    /// Links `files`, which may be in any order.
    pub fn new(mut files: Vec<Segment>) -> Self {
        files.sort_unstable();
        files.dedup();
        let parents: Vec<u32> = files.iter().map(|file| parent(&files, file).map_or(NO_PARENT, |index| index as u32)).collect();
        let mut is_last = vec![true; files.len()];
        for (file, &parent) in files.iter().zip(&parents) {
            if files.get(parent as usize).is_some_and(|parent| parent.revision == file.after) {
                is_last[parent as usize] = false;
            }
        }
        let graph = Self { files, parents, chains: Vec::new() };
        let chain =
            |last: usize| graph.walk(Some(last)).fold([0; 3], |[.., length], index| [index as u32, last as u32, length + 1]);
        Self { chains: (0..is_last.len()).filter(|index| is_last[*index]).map(chain).collect(), ..graph }
    }

    /// Names can form a cycle, so the number of files bounds the walk.
    fn walk(&self, from: Option<usize>) -> impl Iterator<Item = usize> {
        let parent = |index: &usize| Some(self.parents[*index]).filter(|parent| *parent != NO_PARENT).map(|parent| parent as usize);
        std::iter::successors(from, parent).take(self.files.len())
    }

    /// Returns all files, ordered by their last revision.
    pub fn files(&self) -> &[Segment] {
        &self.files
    }

    /// Returns [`Self::files`] without copying them.
    pub fn into_files(self) -> Vec<Segment> {
        self.files
    }

    /// Returns all chains.
    pub fn chains(&self) -> impl Iterator<Item = Chain> {
        self.chains.iter().map(|&[first, last, length]| Chain {
            first: self.files[first as usize],
            last: self.files[last as usize],
            length,
        })
    }

    /// Returns the positions of each two files between which a chain changes its epoch, the earlier one first.
    pub fn epoch_changes(&self) -> impl Iterator<Item = [Position; 2]> {
        self.files.iter().enumerate().filter(|(_, file)| file.position.is_known()).filter_map(|(index, file)| {
            let before = self.walk(Some(index)).skip(1).map(|index| self.files[index].position).find(|before| before.is_known())?;
            (before.epoch != file.position.epoch).then_some([before, file.position])
        })
    }

    /// Returns `last` and the files before it, newest first. Returns nothing if `last` is missing.
    pub fn ancestors(&self, last: Segment) -> impl Iterator<Item = &Segment> {
        self.walk(self.files.binary_search(&last).ok()).map(|index| &self.files[index])
    }
}

fn parent(files: &[Segment], file: &Segment) -> Option<usize> {
    if file.previous != 0 || file.position.is_known() {
        return files.binary_search_by_key(&(file.after, file.previous), |other| (other.revision, other.own)).ok();
    }
    let order = |file: &Segment| (file.after, file.revision, file.time_ms);
    (files.partition_point(|other| other.revision < file.after)..files.len())
        .take_while(|index| files[*index].revision <= file.revision)
        .filter(|index| !files[*index].position.is_known())
        .filter(|index| order(&files[*index]) < order(file) && files[*index].time_ms <= file.time_ms)
        .min_by_key(|index| (files[*index].revision, -files[*index].time_ms))
}
