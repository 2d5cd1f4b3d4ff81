//! Level: what the entries and rows of the cluster may hold, and what happens to a build that does not know it.
//!
//! In: the level an entry carries, the rows' own. Out: the level written down, or the reason why this build must not go on. Nothing of
//! a level that is not known is ever passed over: the members that know it would have done it.

use super::Shared;
use crate::engine::EngineError;
use crate::engine::schema::sys;
use crate::mvcc::Store;
use bytes::Bytes;
use std::sync::atomic::Ordering;

/// The highest feature level this build knows: what entries may hold, and rows. An entry or rows of a higher one stop the member.
///
/// 1: the first. 2: downgrades of the API's version, fences, comparisons of hashes, the digest's second beginning. 3: users and roles.
/// 4: imports, and holds of leases. 5: takeovers. 6: permanent standbys, and copies of their sources' users.
/// A cluster's level is that of its newest entries. Nothing above [`BASE_LEVEL`] is written before the leader has raised the level,
/// so that an older program never skips what it does not know.
pub const FEATURE_LEVEL: u32 = 6;
/// The least level of a new entry. Every supported peer knows it.
pub const BASE_LEVEL: u32 = 5;
/// The level from which an entry may change users and roles, or sign somebody in.
pub const AUTH_LEVEL: u32 = 3;
/// The level from which every member of a standby rejects clients' writes, and an entry may replace its users and roles.
pub const STANDBY_LEVEL: u32 = 6;
/// Version of the durable rows' format that this build writes; it reads no later one.
pub(super) const ROWS_FORMAT: u32 = 1;

fn newer(what: &str, found: u32, known: u32) -> EngineError {
    EngineError::Newer(format!("{what} {found}, but this version knows only {known}: start the member with a newer version"))
}

/// Refuses rows of a later format.
pub(super) fn check_format(found: u32) -> Result<(), EngineError> {
    if found > ROWS_FORMAT {
        return Err(newer("the database has format", found, ROWS_FORMAT));
    }
    Ok(())
}

/// The level that the rows are at; 1 where none was ever written down.
pub(super) fn load(store: &Store) -> Result<u32, EngineError> {
    let Some(row) = store.sys_get(&sys::single(sys::FEATURE_LEVEL))? else { return Ok(1) };
    let bytes = row.as_ref().try_into().map_err(|_| EngineError::Corrupt("the feature level's row".into()))?;
    match u32::from_be_bytes(bytes) {
        level if level > FEATURE_LEVEL => Err(newer("the cluster is at feature level", level, FEATURE_LEVEL)),
        level => Ok(level.max(1)),
    }
}

/// Takes the level that an entry carries: a higher one is the cluster's from here on.
pub(super) fn take(store: &Store, shared: &Shared, index: u64, level: u32) -> Result<(), EngineError> {
    if level > FEATURE_LEVEL {
        return Err(newer(&format!("entry {index} has feature level"), level, FEATURE_LEVEL));
    }
    if level > shared.feature_level() {
        store.put_sys(sys::single(sys::FEATURE_LEVEL), Some(Bytes::copy_from_slice(&level.to_be_bytes())));
        shared.feature_level.store(level, Ordering::Release);
        shared.cluster_changes.send_replace(());
    }
    Ok(())
}

/// What a command is that this build does not know.
pub(super) fn unknown_command(index: u64) -> EngineError {
    EngineError::Newer(format!(
        "entry {index} holds a command that this version does not know: start the member with a newer version"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::MemEngine;
    use crate::mvcc::FlushPolicy;
    use crate::state::StateMachine;
    use prost::Message;
    use quorate_proto::entry::{Batch, ClusterVersion, Command, Proposal, command::Op};
    use quorate_proto::state::Applied;
    use std::sync::Arc;

    fn machine(base: &Arc<MemEngine>) -> Result<StateMachine, EngineError> {
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        StateMachine::open(Arc::new(Store::open(base.clone(), policy)?))
    }

    fn entry(version: u32, command: Command) -> Bytes {
        let proposals = vec![Proposal { command: Some(command), ..Default::default() }];
        Batch { version, time_ms: 1, proposals }.encode_to_vec().into()
    }

    fn known() -> Command {
        Command { op: Some(Op::ClusterVersion(ClusterVersion { version: "3.7.0".into() })) }
    }

    fn stops(result: Result<impl Sized, EngineError>, why: &str) {
        match result.err() {
            Some(EngineError::Newer(text)) => assert!(text.contains(why), "{text}"),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn pending_raise_stops_older_releases_until_the_first_entry_completes_it() {
        let base = Arc::new(MemEngine::default());
        let stored_format = |machine: StateMachine| {
            machine.settle(true);
            machine.store().checkpoint(true).unwrap();
            Applied::decode(machine.store().sys_get(&sys::single(sys::APPLIED)).unwrap().unwrap()).unwrap().format
        };
        let restored = machine(&base).unwrap();
        restored.store().defer_raise();
        stored_format(restored);
        stops(check_format(stored_format(machine(&base).unwrap())), "the database has format");

        let mut member = machine(&base).unwrap();
        let compacted = [1, 2].map(|index| member.apply(index, 1, entry(1, known()), &()).unwrap().compacted);
        assert_eq!(compacted, [quorate_cli::revision::raised_revision(1, 1), None]);
        assert_eq!(stored_format(member), ROWS_FORMAT);
    }

    /// The level follows the entries upwards and is found again; what is beyond this build stops the member, at the entry and at the
    /// next start.
    #[test]
    fn what_a_newer_build_wrote_stops_the_member() {
        let base = Arc::new(MemEngine::default());
        let mut m = machine(&base).unwrap();
        assert_eq!(m.shared().feature_level(), 1);
        m.apply(1, 1, entry(1, known()), &()).unwrap();
        assert_eq!(m.shared().feature_level(), 1);
        m.apply(2, 1, entry(2, known()), &()).unwrap();
        m.apply(3, 1, entry(1, known()), &()).unwrap();
        assert_eq!(m.shared().feature_level(), 2, "it never falls");
        let beyond = format!("entry 4 has feature level {}", FEATURE_LEVEL + 1);
        stops(m.apply(4, 1, entry(FEATURE_LEVEL + 1, known()), &()), &beyond);
        stops(m.apply(4, 1, entry(2, Command::default()), &()), "entry 4 holds a command");
        m.settle(true);
        m.store().checkpoint(true).unwrap();
        assert_eq!(machine(&base).unwrap().shared().feature_level(), 2);

        m.store().put_sys(sys::single(sys::FEATURE_LEVEL), Some(Bytes::copy_from_slice(&9u32.to_be_bytes())));
        m.settle(true);
        m.store().checkpoint(true).unwrap();
        stops(machine(&base), "the cluster is at feature level 9");
        let later = Applied { index: 4, format: ROWS_FORMAT + 1, revision: 1, ..Default::default() };
        m.store().put_sys(sys::single(sys::APPLIED), Some(later.encode_to_vec().into()));
        m.store().freeze();
        m.store().checkpoint(true).unwrap();
        stops(machine(&base), "the database has format 2");
    }
}
