//! What etcd keeps in its log, as commands of our own: for whoever takes over the data of an etcd whose log is ahead of its database.

use crate::request::{self as decode, InvalidRequest};
use bytes::Bytes;
use prost::Message;
use quorate_proto::entry::{self, Command, Proposal, command::Op};
use quorate_proto::etcdserverpb as pb;

/// A request as etcd's log has it; one of the fields is set. What concerns the cluster and not its data is not named here.
#[derive(Clone, PartialEq, prost::Message)]
struct Request {
    #[prost(message, optional, tag = "4")]
    put: Option<pb::PutRequest>,
    #[prost(message, optional, tag = "5")]
    delete_range: Option<pb::DeleteRangeRequest>,
    #[prost(message, optional, tag = "6")]
    txn: Option<pb::TxnRequest>,
    #[prost(message, optional, tag = "7")]
    compaction: Option<pb::CompactionRequest>,
    #[prost(message, optional, tag = "8")]
    lease_grant: Option<pb::LeaseGrantRequest>,
    #[prost(message, optional, tag = "9")]
    lease_revoke: Option<pb::LeaseRevokeRequest>,
    #[prost(message, optional, tag = "10")]
    alarm: Option<pb::AlarmRequest>,
    #[prost(message, optional, tag = "11")]
    lease_checkpoint: Option<pb::LeaseCheckpointRequest>,
    #[prost(message, optional, tag = "100")]
    header: Option<Header>,
    #[prost(bytes = "bytes", optional, tag = "1000")]
    auth_enable: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1011")]
    auth_disable: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1100")]
    user_add: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1101")]
    user_delete: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1103")]
    user_change_password: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1104")]
    user_grant_role: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1105")]
    user_revoke_role: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1200")]
    role_add: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1201")]
    role_delete: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1203")]
    role_grant_permission: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1204")]
    role_revoke_permission: Option<Bytes>,
}

/// The sender of a request.
#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(string, tag = "2")]
    user: String,
    #[prost(uint64, tag = "3")]
    auth_revision: u64,
}

impl Request {
    /// Whether users, roles or what they may do change.
    fn is_of_auth(&self) -> bool {
        let users = [&self.user_add, &self.user_delete, &self.user_change_password, &self.user_grant_role, &self.user_revoke_role];
        let roles = [&self.role_add, &self.role_delete, &self.role_grant_permission, &self.role_revoke_permission];
        [&self.auth_enable, &self.auth_disable].into_iter().chain(users).chain(roles).any(Option::is_some)
    }
}

/// A request of the API before this one, which etcd up to 3.5 keeps its members' names by: `PUT` or the like stands where a
/// [`Request`] has nothing.
#[derive(Clone, PartialEq, prost::Message)]
struct PreviousValue {
    #[prost(bytes = "bytes", tag = "2")]
    method: Bytes,
}

/// Returns the proposal that an entry of etcd's log stands for, or `None` for one that changes no data.
///
/// # Errors
/// When the bytes are no request, or one that is not done here.
pub fn proposal(data: Bytes) -> Result<Option<Proposal>, String> {
    let old = PreviousValue::decode(data.clone()).map_err(|e| e.to_string())?.method;
    if old.first().is_some_and(u8::is_ascii_uppercase) {
        return Ok(None);
    }
    let request = Request::decode(data).map_err(|e| e.to_string())?;
    if request.is_of_auth() {
        return Err("users, roles or authentication changed there".into());
    }
    let refused = |invalid: InvalidRequest| invalid.to_string();
    let op = if let Some(put) = request.put {
        Op::Put(decode::put(put).map_err(refused)?)
    } else if let Some(delete) = request.delete_range {
        Op::DeleteRange(decode::delete_range(delete).map_err(refused)?)
    } else if let Some(txn) = request.txn {
        Op::Txn(decode::accepted_txn(txn).map_err(refused)?)
    } else if let Some(compaction) = request.compaction {
        Op::Compact(entry::Compact { revision: compaction.revision })
    } else if let Some(grant) = request.lease_grant {
        Op::LeaseGrant(entry::LeaseGrant { id: grant.id, ttl: grant.ttl })
    } else if let Some(revoke) = request.lease_revoke {
        Op::LeaseRevoke(entry::LeaseRevoke { ids: vec![revoke.id] })
    } else if let Some(checkpoint) = request.lease_checkpoint {
        let remaining = |c: pb::LeaseCheckpoint| entry::LeaseRemaining { id: c.id, remaining_ttl: c.remaining_ttl, left: 0 };
        Op::LeaseCheckpoint(entry::LeaseCheckpoint { leases: checkpoint.checkpoints.into_iter().map(remaining).collect() })
    } else if let Some(alarm) = request.alarm {
        let action = match alarm.action() {
            pb::alarm_request::AlarmAction::Get => return Ok(None),
            pb::alarm_request::AlarmAction::Activate => entry::AlarmAction::Raise,
            pb::alarm_request::AlarmAction::Deactivate => entry::AlarmAction::Clear,
        };
        Op::Alarm(entry::Alarm { action: action.into(), member: alarm.member_id, kind: alarm.alarm, is_manual: false })
    } else {
        return Ok(None);
    };
    // etcd checks permissions when it applies an entry, so its log also has the writes that it denied.
    // A proposal is checked if it has an origin.
    let Header { user, auth_revision } = request.header.unwrap_or_default();
    let is_checked = match op {
        Op::Put(_) | Op::DeleteRange(_) | Op::Txn(_) => true,
        Op::LeaseRevoke(_) => !user.is_empty(),
        _ => false,
    };
    Ok(Some(Proposal { origin: is_checked.into(), sequence: 0, command: Some(Command { op: Some(op) }), user, auth_revision }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request becomes the command that a client's would be; what changes no data is passed over, and users are not dropped silently.
    #[test]
    fn requests_of_the_log() {
        let read = |request: Request| proposal(request.encode_to_vec().into());
        let put = pb::PutRequest { key: "k".into(), value: "v".into(), lease: 7, ..Default::default() };
        let found = read(Request { put: Some(put), ..Default::default() }).unwrap().unwrap();
        let wanted = entry::Put { key: "k".into(), value: "v".into(), lease: 7, ..Default::default() };
        assert_eq!(found.command.unwrap().op, Some(Op::Put(wanted)));
        assert_eq!(read(Request::default()), Ok(None));
        assert!(read(Request { put: Some(pb::PutRequest::default()), ..Default::default() }).is_err(), "a put without a key");
        assert!(read(Request { auth_enable: Some(Bytes::new()), ..Default::default() }).is_err());
        assert!(read(Request { user_revoke_role: Some(Bytes::new()), ..Default::default() }).is_err());
        // As etcd 3.4 keeps its members' names: method, path and value stand where a range and a put have their places.
        let old = b"\x12\x03PUT\x1a\x02/0\x22\x02{}";
        assert_eq!(proposal(Bytes::from_static(old)), Ok(None));
        assert!(proposal(Bytes::from_static(b"\x22")).is_err());
    }
}
