//! Save: a state as a snapshot of etcd. `etcdutl snapshot restore` takes it as it takes etcd's own.
//!
//! What the file adds to etcd's own is [`schema::ORIGIN`]: whose state it is, so that files of deltas can follow it.

use super::cluster::EtcdCluster;
use super::schema::{self, Alarm, Lease};
use super::{SnapshotError, users};
use crate::bolt::{Layout, Writer};
use crate::engine::EngineError;
use crate::engine::schema::{log, sys};
use crate::mvcc::{ReadError, Store};
use crate::types::Revision;
use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use prost::Message;
use quorate_proto::entry::AlarmKind;
use quorate_proto::state::{LeaseRow, SnapshotHeader};
use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::path::Path;

/// What a file for etcd 3.6 and later says; later ones bring it up to date themselves.
const OFFLINE_VERSION: &str = "3.6.0";

/// Is given a row's key and value.
pub(super) type Visitor<'a> = dyn FnMut(&[u8], &[u8]) -> Result<(), SnapshotError> + 'a;

/// A state that stays as it is while it is walked, as often as is wished.
pub(super) trait SavedState {
    fn revision(&self) -> i64;
    fn compacted(&self) -> i64;
    /// Gives each row of the history to `visit` that a compaction at the mark keeps, in order, as etcd has it.
    fn history(&self, visit: &mut Visitor) -> Result<(), SnapshotError>;
    /// Gives each row of `sys` that has this tag to `visit`, in order.
    fn side(&self, tag: u8, visit: &mut Visitor) -> Result<(), SnapshotError>;
}

/// What a file says beside the state's own rows.
#[derive(Clone, Debug, Default)]
pub struct SaveOptions {
    /// Which version's rules it follows, `major.minor.patch`.
    pub storage_version: String,
    /// Whose state it is; nothing when no deltas can follow.
    pub origin: Option<SnapshotHeader>,
    /// Leaves users and roles behind.
    pub without_auth: bool,
    /// The members and the applied position, if the database goes into a data directory.
    pub cluster: Option<EtcdCluster>,
}

/// Writes a store, which nobody changes meanwhile, into a new file; durable on return, which says of which revision it is.
///
/// # Errors
/// When the file is there already or cannot be written, or the store cannot be read. With `without_auth` users and roles are left behind.
pub fn save(store: &Store, path: &Path, without_auth: bool) -> Result<i64, SnapshotError> {
    let options = SaveOptions { without_auth, ..offline_options(None) };
    save_file(store, path, &options, measure(store, &options)?)
}

pub(super) fn offline_options(cluster: Option<&EtcdCluster>) -> SaveOptions {
    SaveOptions { storage_version: OFFLINE_VERSION.into(), cluster: cluster.cloned(), ..SaveOptions::default() }
}

/// Reads all of `store`, to find the layout of its file.
pub(super) fn measure(store: &Store, options: &SaveOptions) -> Result<Layout, SnapshotError> {
    let fail = |error: io::Error| EngineError::Io(error.to_string()).into();
    Ok(write(&StillStore(store), options, io::sink(), Layout::default(), &fail)?.1)
}

/// Writes the file whose `layout` [`measure`] has returned.
pub(super) fn save_file(store: &Store, path: &Path, options: &SaveOptions, layout: Layout) -> Result<i64, SnapshotError> {
    let fail = |error| SnapshotError::Io { path: path.to_path_buf(), error };
    let state = StillStore(store);
    let file = quorate_cli::private::create_file(path).map_err(fail)?;
    let out = Hashing { out: BufWriter::with_capacity(1 << 20, file), hash: Context::new(&SHA256) };
    let Hashing { mut out, hash } = write(&state, options, out, layout, &fail)?.0;
    if options.cluster.is_none() {
        out.write_all(hash.finish().as_ref()).map_err(fail)?;
    }
    let file = out.into_inner().map_err(|e| fail(e.into_error()))?;
    file.sync_all().map_err(fail)?;
    Ok(state.revision())
}

/// Writes a state to `out`, which gets a file of this layout; a first time, to nobody, gives the layout. `fail` says what `out` is.
pub(super) fn write<W: Write>(
    state: &dyn SavedState,
    options: &SaveOptions,
    out: W,
    layout: Layout,
    fail: &dyn Fn(io::Error) -> SnapshotError,
) -> Result<(W, Layout), SnapshotError> {
    let mut out = Writer::new(out, layout).map_err(fail)?;
    history(state, &mut out, fail)?;
    out.bucket(schema::KEY).map_err(fail)?;
    state.side(sys::LEASE, &mut |key, row| {
        let LeaseRow { id, ttl, remaining_ttl, .. } = LeaseRow::decode(row).map_err(|e| corrupt("a lease row", e))?;
        out.row(&key[1..], &Lease { id, ttl, remaining_ttl }.encode_to_vec()).map_err(fail)
    })?;
    out.bucket(schema::LEASE).map_err(fail)?;
    let mut alarms = Vec::new();
    state.side(sys::ALARM, &mut |key, _| {
        // One of a member that differs would stop all of etcd; one for want of space stays true.
        let alarm = sys::alarm_of(key).filter(|(kind, _)| *kind == AlarmKind::Nospace as i32);
        alarms.extend(alarm.map(|(kind, member)| Alarm { member, kind }.encode_to_vec()));
        Ok(())
    })?;
    alarms.sort();
    alarms.iter().try_for_each(|alarm| out.row(alarm, &[])).map_err(fail)?;
    out.bucket(schema::ALARM).map_err(fail)?;
    for (name, value) in meta(state.compacted(), options) {
        out.row(name.as_bytes(), &value).map_err(fail)?;
    }
    out.bucket(schema::META).map_err(fail)?;
    for name in schema::OF_CLUSTER {
        if let (schema::CLUSTER, Some(version)) = (name, cluster_version(options)) {
            out.row(schema::CLUSTER_VERSION.as_bytes(), version.as_bytes()).map_err(fail)?;
        }
        if let (schema::MEMBERS, Some(cluster)) = (name, &options.cluster) {
            let rows: BTreeMap<_, _> =
                cluster.members.iter().map(|member| (format!("{:x}", member.id), member.to_json())).collect();
            rows.iter().try_for_each(|(id, json)| out.row(id.as_bytes(), json)).map_err(fail)?;
        }
        out.bucket(name).map_err(fail)?;
    }
    let mut users = BTreeMap::new();
    if !options.without_auth {
        state.side(sys::AUTH, &mut |key, row| {
            users.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(row));
            Ok(())
        })?;
    }
    for (name, rows) in users::buckets(&users).map_err(|e| corrupt("a row of users and roles", e))? {
        rows.iter().try_for_each(|(key, value)| out.row(key, value)).map_err(fail)?;
        out.bucket(name).map_err(fail)?;
    }
    out.end().map_err(fail)
}

fn history<W: Write>(
    state: &dyn SavedState,
    out: &mut Writer<W>,
    fail: &dyn Fn(io::Error) -> SnapshotError,
) -> Result<(), SnapshotError> {
    let mut last = state.compacted();
    state.history(&mut |key, kv| {
        last = last.max(i64::from_be_bytes(key[..8].try_into().expect("a revision begins with eight bytes")));
        out.row(key, kv).map_err(fail)
    })?;
    if last < state.revision() {
        // What etcd's tools do where they raise the revision.
        out.row(&start(state.revision()), &[]).map_err(fail)?;
    }
    Ok(())
}

/// Returns the version of the oldest etcd that may open the file. etcd raises it once all members have
/// responded. Without one, it would report 3.0.0 until then.
fn cluster_version(options: &SaveOptions) -> Option<&'static str> {
    match &options.cluster {
        None => Some("3.5.0"),
        // A single member waits for nobody, and may run etcd 3.4.
        Some(cluster) if cluster.is_single_member() => None,
        Some(_) => Some(OFFLINE_VERSION),
    }
}

fn start(revision: i64) -> Bytes {
    log::key(Revision::new(revision, 0), false)
}

fn meta(compacted: i64, options: &SaveOptions) -> BTreeMap<&'static str, Vec<u8>> {
    // `etcdutl snapshot restore` replaces this position with that of its own Raft snapshot.
    let position = options.cluster.as_ref().map_or([1, 1], |cluster| [cluster.index, cluster.term]);
    let [index, term] = position.map(|number| number.to_be_bytes().to_vec());
    let version = options.storage_version.clone().into_bytes();
    let mut meta = BTreeMap::from([(schema::INDEX, index), (schema::TERM, term), (schema::VERSION, version)]);
    if let Some(cluster) = &options.cluster {
        let voters: Vec<_> = cluster.members.iter().map(|member| member.id).collect();
        meta.insert(schema::CONF_STATE, serde_json::json!({"voters": voters}).to_string().into_bytes());
    }
    if compacted > 0 {
        meta.extend([schema::SCHEDULED, schema::FINISHED].map(|name| (name, start(compacted).to_vec())));
    }
    meta.extend(options.origin.as_ref().map(|origin| (schema::ORIGIN, origin.encode_to_vec())));
    meta
}

/// A store that nobody changes.
pub(super) struct StillStore<'a>(pub &'a Store);

impl SavedState for StillStore<'_> {
    fn revision(&self) -> i64 {
        self.0.revision()
    }

    fn compacted(&self) -> i64 {
        self.0.compact_revision()
    }

    fn history(&self, visit: &mut Visitor) -> Result<(), SnapshotError> {
        let mut stopped = None;
        let walked = self.0.each_kept(|at, tombstone, kv| {
            visit(&log::key(at, tombstone), kv).map_err(|e| {
                let text = e.to_string();
                stopped = Some(e);
                ReadError::Io(text)
            })
        });
        stopped.map_or_else(|| walked.map_err(unread), Err)
    }

    fn side(&self, tag: u8, visit: &mut Visitor) -> Result<(), SnapshotError> {
        self.0.for_each_sys(sys::tag_range(tag), |key, row| visit(&key, &row))
    }
}

/// Hashes what is written through it.
struct Hashing<W> {
    out: W,
    hash: Context,
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.hash.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

pub(super) fn corrupt(what: &str, e: impl std::fmt::Display) -> SnapshotError {
    EngineError::Corrupt(format!("{what}: {e}")).into()
}

fn unread(e: ReadError) -> SnapshotError {
    match e {
        ReadError::Corrupt(text) => EngineError::Corrupt(text).into(),
        e => EngineError::Io(e.to_string()).into(),
    }
}
