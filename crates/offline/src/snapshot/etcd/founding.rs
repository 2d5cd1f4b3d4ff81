//! Founding: for whom `etcdutl snapshot restore` made a data directory. Its log names the cluster and its members, and nothing else: once
//! an etcd has run on it there is more.

use super::log::{self, CHANGE, ENTRY, Entry, METADATA, MemberChange, Metadata};
use prost::Message;
use std::fs::File;
use std::path::Path;

/// A member of a cluster that is to begin with a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Founding {
    pub cluster: u64,
    pub member: u64,
    /// Ids and peer URLs of all members.
    pub members: Vec<(u64, Vec<String>)>,
}

#[derive(serde::Deserialize)]
struct Context {
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
}

/// What a data directory of etcd was made for; nothing when there is none, or an etcd has run on it.
pub fn founding(data_dir: &Path) -> Option<Founding> {
    // A running etcd keeps others from it.
    File::open(data_dir.join("member/snap/db")).ok()?.try_lock_shared().ok()?;
    let files = log::files(&data_dir.join("member/wal")).ok()?;
    let [(0, path)] = &files[..] else { return None };
    let (mut found, mut has_run) = (Founding::default(), false);
    let read = log::records(path, true, &mut log::Cursor::default(), |kind, data| {
        match kind {
            METADATA => {
                let Metadata { node, cluster } = Metadata::decode(data)?;
                (found.member, found.cluster) = (node, cluster);
            }
            ENTRY => {
                let entry = Entry::decode(data)?;
                let change = (entry.kind == CHANGE).then(|| MemberChange::decode(entry.data)).transpose()?;
                let member = change.and_then(|change| {
                    let context: Context = serde_json::from_slice(&change.context).ok()?;
                    Some((change.node, context.peer_urls))
                });
                has_run |= member.is_none();
                found.members.extend(member);
            }
            _ => {}
        }
        Ok(())
    });
    read.ok()?;
    Some(found).filter(|found| !has_run && found.cluster != 0 && found.members.iter().any(|(id, _)| *id == found.member))
}
