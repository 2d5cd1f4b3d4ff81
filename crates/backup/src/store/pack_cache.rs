//! Remembers the packs that listings have shown. Packs are immutable, so only a deletion outdates an entry.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use tokio::sync::OnceCell;

use super::pack::PackIndex;
use crate::catalog::{self, PackName, Segment};

/// A replay reads files in order, and each of its calls keeps its own pack alive.
const MAX_OPEN_PACKS: usize = 2;

/// A pack from which files are being read.
pub(super) struct OpenPack {
    pub object: String,
    pub index: PackIndex,
    /// One download serves all readers. `None` if the pack was deleted.
    pub content: OnceCell<Option<Vec<u8>>>,
}

#[derive(Default)]
pub(super) struct PackCache {
    state: Mutex<State>,
    /// Held by a reader that lists packs, so that concurrent readers use its result.
    pub search: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// The valid heads, by object name. They stay compressed, at about 25 bytes for each file.
    heads: BTreeMap<String, (PackName, Bytes)>,
    /// The least recently used pack is first.
    open: VecDeque<Arc<OpenPack>>,
}

impl PackCache {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }

    /// Returns the object names of all known packs.
    pub fn objects(&self) -> Vec<String> {
        self.lock().heads.keys().cloned().collect()
    }

    pub fn index(&self, object: &str) -> Option<PackIndex> {
        let (_, head) = self.lock().heads.get(object)?.clone();
        PackIndex::decode(&head).ok()
    }

    pub fn insert(&self, object: &str, name: PackName, head: &[u8]) {
        self.lock().heads.insert(object.into(), (name, Bytes::copy_from_slice(head)));
    }

    pub fn remove(&self, object: &str) {
        let mut state = self.lock();
        state.heads.remove(object);
        state.open.retain(|pack| pack.object != object);
    }

    /// Frees the downloaded packs.
    pub fn close_all(&self) {
        self.lock().open.clear();
    }

    /// Returns the known packs that hold `file` of `directory`. Two agents may each have written one.
    pub fn holders(&self, directory: &str, file: &Segment) -> Vec<Arc<OpenPack>> {
        let State { heads, open } = &mut *self.lock();
        let later = heads.range(format!("{directory}{:019}", file.after)..).take_while(|(object, _)| object.starts_with(directory));
        let mut holders = Vec::new();
        for (object, (_, head)) in later.filter(|(object, (name, _))| name.may_hold(file) && catalog::folder(object) == directory) {
            let decode = || {
                let index = PackIndex::decode(head).ok()?;
                Some(Arc::new(OpenPack { object: object.clone(), index, content: OnceCell::new() }))
            };
            let pack = open.iter().find(|pack| pack.object == *object).cloned().or_else(decode);
            holders.extend(pack.filter(|pack| pack.index.range(file).is_some()));
        }
        open.retain(|pack| holders.iter().all(|holder| holder.object != pack.object));
        open.drain(..open.len().saturating_sub(MAX_OPEN_PACKS.saturating_sub(holders.len())));
        open.extend(holders.iter().cloned());
        holders
    }
}
