//! Opens a snapshot in the forms that backup scripts produce: piped, compressed with gzip or zstd, and
//! in a tar or zip archive. Those are unpacked into a file without a name in `TMPDIR`.

use std::fs::File;
use std::io::{self, Cursor, Read, Seek};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use crate::exit::ExitError;
use crate::snapshot;
use quorate_cli::exit_code;

/// Enough for the first header of a tar archive.
const HEAD_BYTES: u64 = 512;
/// The most layers of compression and archives around a snapshot.
const MAX_LAYERS: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Quorate,
    Etcd,
    Gzip,
    Zstd,
    Tar,
    Zip,
    /// With the command that decodes it.
    Unsupported(&'static str),
    Unknown,
}

/// Formats by the offset and the bytes of their signatures.
const SIGNATURES: &[(usize, &[u8], Format)] = &[
    (0, b"QUORSNAP", Format::Quorate),
    (16, &0xED0C_DAED_u32.to_le_bytes(), Format::Etcd),
    (0, b"\x1f\x8b", Format::Gzip),
    (0, b"\x28\xb5\x2f\xfd", Format::Zstd),
    // A skippable frame, which pzstd writes first.
    (0, b"\x50\x2a\x4d\x18", Format::Zstd),
    (257, b"ustar", Format::Tar),
    (0, b"PK\x03\x04", Format::Zip),
    (0, b"\xfd7zXZ\0", Format::Unsupported("xz -dc")),
    (0, b"BZh", Format::Unsupported("bzip2 -dc")),
    (0, b"\x04\x22\x4d\x18", Format::Unsupported("lz4 -dc")),
    (0, b"7z\xbc\xaf\x27\x1c", Format::Unsupported("7z e -so")),
    (0, b"age-encryption.org/", Format::Unsupported("age --decrypt")),
    (0, b"-----BEGIN PGP MESSAGE", Format::Unsupported("gpg --decrypt")),
    (0, b"Salted__", Format::Unsupported("openssl enc -d")),
];

/// Returns the format of `input`, and a reader of all its bytes.
fn peek<R: Read>(mut input: R) -> io::Result<(Format, impl Read)> {
    let mut head = Vec::new();
    input.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    let found = SIGNATURES.iter().find(|(at, signature, _)| head.get(*at..).is_some_and(|rest| rest.starts_with(signature)));
    Ok((found.map_or(Format::Unknown, |(.., format)| *format), Cursor::new(head).chain(input)))
}

/// A plain snapshot or a data directory.
pub(super) struct Input {
    name: String,
    path: PathBuf,
    /// Keeps `path` valid if it names a file descriptor.
    _descriptor: Option<OwnedFd>,
}

impl Input {
    /// Opens `name`, or standard input for `-`. The result can be read repeatedly.
    pub fn open(name: &Path) -> Result<Self, ExitError> {
        Self::open_with(name, false)
    }

    /// Works like [`Input::open`], but a pipe in Quorate's format stays a pipe and needs no disk space.
    pub fn open_stream(name: &Path) -> Result<Self, ExitError> {
        Self::open_with(name, true)
    }

    fn open_with(name: &Path, may_stream: bool) -> Result<Self, ExitError> {
        let path = if name == Path::new("-") { Path::new("/dev/stdin") } else { name };
        let name = path.display().to_string();
        let descriptor = prepare(path, may_stream).map_err(|error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::ReadOnlyFilesystem => ExitError {
                text: format!("cannot unpack {name}: {error}; set TMPDIR to a directory with space for the snapshot"),
                code: exit_code::DISK,
            },
            _ => ExitError { text: format!("cannot unpack {name}: {error}"), code: exit_code::WRONG_DATA },
        })?;
        let path = descriptor.as_ref().map_or_else(|| path.to_path_buf(), |fd| format!("/proc/self/fd/{}", fd.as_raw_fd()).into());
        Ok(Self { name, path, _descriptor: descriptor })
    }

    /// Returns the path for messages.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the path to read.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Replaces the path to read with the user's path in `text`.
    pub fn renamed(&self, text: &str) -> String {
        text.replace(&self.path.display().to_string(), &self.name)
    }

    pub fn error(&self, error: impl Into<ExitError>) -> ExitError {
        let ExitError { text, code } = error.into();
        ExitError { text: self.renamed(&text), code }
    }
}

/// Returns the plain snapshot, or `None` if `path` is to be read as it is.
fn prepare(path: &Path, may_stream: bool) -> io::Result<Option<OwnedFd>> {
    let is_pipe = snapshot::is_pipe(path);
    let file = match File::open(path) {
        // Standard input cannot be opened again if it is a socket.
        _ if is_pipe && path == Path::new("/dev/stdin") => Box::new(io::stdin()) as Box<dyn Read + Send>,
        Ok(file) if !path.is_dir() => Box::new(file),
        // The caller reports why the path is no snapshot.
        _ => return Ok(None),
    };
    let (format, mut input) = peek(file)?;
    match format {
        Format::Quorate | Format::Etcd | Format::Unknown if !is_pipe => Ok(None),
        Format::Quorate if may_stream => {
            let (reader, mut writer) = io::pipe()?;
            // After an error, the reader finds the snapshot truncated.
            std::thread::spawn(move || io::copy(&mut input, &mut writer));
            Ok(Some(reader.into()))
        }
        Format::Unknown => Ok(Some(spool(&mut input)?.into())),
        _ => {
            let mut found = None;
            unpack(&mut input, MAX_LAYERS, &mut found)?;
            Ok(Some(found.ok_or_else(|| io::Error::other("it contains no snapshot of etcd or Quorate"))?.into()))
        }
    }
}

/// Stores the snapshot within `input` in `found`. Fails on a second snapshot.
fn unpack(input: &mut dyn Read, layers: usize, found: &mut Option<File>) -> io::Result<()> {
    let (format, mut input) = peek(input)?;
    let mut unpack_inner = |inner: &mut dyn Read| match layers {
        0 => Err(io::Error::other(format!("it has more than {MAX_LAYERS} layers of compression and archives"))),
        _ => unpack(inner, layers - 1, found),
    };
    match format {
        Format::Gzip => unpack_inner(&mut flate2::read::MultiGzDecoder::new(input)),
        Format::Zstd => unpack_inner(&mut zstd::Decoder::new(input)?),
        Format::Tar => tar::Archive::new(input).entries()?.try_for_each(|entry| {
            let mut entry = entry?;
            reject_data_directory(&entry.path()?)?;
            unpack_inner(&mut entry)
        }),
        Format::Zip => {
            // The index is at the end.
            let mut archive = zip::ZipArchive::new(spool(&mut input)?)?;
            (0..archive.len()).try_for_each(|index| {
                let mut entry = archive.by_index(index)?;
                reject_data_directory(Path::new(&*entry.name()?))?;
                unpack_inner(&mut entry)
            })
        }
        Format::Quorate | Format::Etcd if found.is_some() => {
            Err(io::Error::other("it contains several snapshots: extract the one that you need"))
        }
        Format::Quorate | Format::Etcd => spool(&mut input).map(|file| *found = Some(file)),
        Format::Unsupported(command) => Err(io::Error::other(format!(
            "its format is not supported: decode it with `{command}` and pass the result as a file or as -"
        ))),
        Format::Unknown => Ok(()),
    }
}

/// Fails for a log file in an archive. The database beside it lacks the latest writes.
fn reject_data_directory(entry: &Path) -> io::Result<()> {
    if entry.extension().is_some_and(|extension| extension == "wal") || entry.ends_with("member/identity") {
        return Err(io::Error::other("it contains a data directory: extract it, and pass that directory"));
    }
    Ok(())
}

fn spool(input: &mut dyn Read) -> io::Result<File> {
    let dir = std::env::temp_dir();
    let mut file =
        tempfile::tempfile_in(&dir).map_err(|e| io::Error::new(io::ErrorKind::StorageFull, format!("{}: {e}", dir.display())))?;
    io::copy(input, &mut file)?;
    file.rewind()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::tools::tests::damaged_files::saved;

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    fn tar(files: &[&[u8]]) -> Vec<u8> {
        let mut archive = tar::Builder::new(Vec::new());
        for (number, bytes) in files.iter().enumerate() {
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            archive.append_data(&mut header, number.to_string(), *bytes).unwrap();
        }
        archive.into_inner().unwrap()
    }

    /// Writes as k3s does, with the sizes after the data.
    fn zip(bytes: &[u8]) -> Vec<u8> {
        let mut archive = zip::ZipWriter::new_stream(Vec::new());
        archive.start_file("snapshot", zip::write::SimpleFileOptions::default()).unwrap();
        archive.write_all(bytes).unwrap();
        archive.finish().unwrap().into_inner()
    }

    /// Returns the status of `bytes`, which must be the same for a file and a pipe.
    fn status(bytes: &[u8]) -> Result<String, String> {
        let run = |path: &Path| {
            let output = crate::tools::run(vec!["snapshot".into(), "status".into(), path.into()]).unwrap();
            output.map_err(|error| error.text.replace(path.to_str().unwrap(), "NAME"))
        };
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        let ((reader, mut writer), bytes) = (io::pipe().unwrap(), bytes.to_vec());
        std::thread::spawn(move || writer.write_all(&bytes));
        let piped = run(Path::new(&format!("/dev/fd/{}", reader.as_raw_fd())));
        assert_eq!(run(file.path()), piped);
        piped
    }

    #[tokio::test]
    async fn packed_snapshots_read_like_plain_ones() {
        for version in [None, Some("3.7.0")] {
            let plain = saved(1, version).await;
            let expected = status(&plain).unwrap();
            for packed in
                [gzip(&plain), zstd::encode_all(&plain[..], 1).unwrap(), zip(&plain), gzip(&tar(&[b"notes", &plain, b""]))]
            {
                assert_eq!(status(&packed).unwrap(), expected);
            }
        }
    }

    #[tokio::test]
    async fn other_inputs_get_their_own_reason() {
        let plain = saved(1, Some("3.7.0")).await;
        for (bytes, reason) in [
            (tar(&[&plain, &plain]), "several snapshots"),
            (gzip(b"text"), "no snapshot"),
            (b"\xfd7zXZ\0...".to_vec(), "xz -dc"),
            (gzip(&plain)[..2000].to_vec(), "cannot unpack NAME"),
            ((0..=MAX_LAYERS).fold(plain.clone(), |bytes, _| gzip(&bytes)), "layers"),
            (gzip(&plain[..plain.len() / 2]), "damaged snapshot: NAME"),
            (Vec::new(), "empty"),
        ] {
            let error = status(&bytes).unwrap_err();
            assert!(error.contains(reason), "{reason}: {error}");
        }
    }
}
