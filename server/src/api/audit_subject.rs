//! Selects the fields of a request that the audit log shows.
//!
//! Only the fields listed here reach the log, so a value, password or token cannot.

use std::any::Any;
use std::fmt::Display;
use std::io::Write;

use base64::Engine;
use quorate_proto::etcdserverpb::{self as pb, request_op::Request};
use quorate_proto::{v3electionpb as election, v3lockpb as lock};

use super::key_answer::KeyAnswer;

/// Longer keys and names are cut, and the object gets `"truncated":true`.
const MAX_TEXT_BYTES: usize = 1024;
/// Entries are omitted from `keys` once a record has this size, so that one call cannot fill the log's buffer.
const MAX_RECORD_BYTES: usize = 256 << 10;

/// A JSON object that is written field by field.
#[derive(Clone)]
pub(super) struct JsonObject {
    bytes: Vec<u8>,
    is_truncated: bool,
    /// The entries of `keys`, including the omitted ones.
    keys: usize,
    omitted_keys: usize,
    /// The length of `bytes` after the first entry of `keys`.
    first_key_end: usize,
    /// The length of `bytes` from which entries are omitted.
    limit: usize,
}

impl Default for JsonObject {
    fn default() -> Self {
        let mut bytes = Vec::with_capacity(512);
        bytes.push(b'{');
        Self { bytes, is_truncated: false, keys: 0, omitted_keys: 0, first_key_end: 0, limit: MAX_RECORD_BYTES }
    }
}

impl JsonObject {
    fn name(&mut self, name: &str, suffix: &str) -> &mut Vec<u8> {
        let comma = if self.bytes.ends_with(b"{") { "" } else { "," };
        [comma, "\"", name, suffix, "\":"].iter().for_each(|part| self.bytes.extend_from_slice(part.as_bytes()));
        &mut self.bytes
    }

    /// Adds a number or a boolean.
    pub fn literal(&mut self, name: &str, value: impl Display) -> &mut Self {
        let _ = write!(self.name(name, ""), "{value}");
        self
    }

    /// Adds a string that needs no escaping.
    pub fn plain(&mut self, name: &str, value: impl Display) -> &mut Self {
        self.literal(name, format_args!("\"{value}\""))
    }

    pub fn text(&mut self, name: &str, text: &str) -> &mut Self {
        self.is_truncated |= text.len() > MAX_TEXT_BYTES;
        let _ = serde_json::to_writer(self.name(name, ""), &text[..text.floor_char_boundary(MAX_TEXT_BYTES)]);
        self
    }

    /// Adds `key` as text, or under `NAMEBase64` if it is not UTF-8.
    fn key(&mut self, name: &str, key: &[u8]) {
        if let Ok(text) = std::str::from_utf8(key) {
            self.text(name, text);
            return;
        }
        self.is_truncated |= key.len() > MAX_TEXT_BYTES;
        let encoded = base64::engine::general_purpose::STANDARD.encode(&key[..key.len().min(MAX_TEXT_BYTES)]);
        let _ = write!(self.name(name, "Base64"), "\"{encoded}\"");
    }

    /// Adds an entry to the array `keys`. No other field may come between two entries.
    fn access(&mut self, operation: &str, key: &[u8], range_end: &[u8], branch: Option<&str>) -> &mut Self {
        self.leased_access(operation, key, range_end, branch, 0)
    }

    fn put(&mut self, key: &[u8], lease: i64, branch: Option<&str>) -> &mut Self {
        self.leased_access("put", key, &[], branch, lease)
    }

    fn leased_access(&mut self, operation: &str, key: &[u8], range_end: &[u8], branch: Option<&str>, lease: i64) -> &mut Self {
        self.keys += 1;
        if self.bytes.len() >= self.limit {
            self.omitted_keys += 1;
            return self;
        }
        if self.keys == 1 {
            self.name("keys", "").extend_from_slice(b"[{");
        } else {
            self.bytes.pop();
            self.bytes.extend_from_slice(b",{");
        }
        self.text("op", operation).key("key", key);
        if !range_end.is_empty() {
            self.key("rangeEnd", range_end);
        }
        if lease != 0 {
            self.id("lease", lease);
        }
        if let Some(branch) = branch {
            self.text("branch", branch);
        }
        self.bytes.extend_from_slice(b"}]");
        if self.keys == 1 {
            self.first_key_end = self.bytes.len();
        }
        self
    }

    /// Omits all entries of `keys` but the first. `keys` must be the last field.
    pub fn keep_first_key(&mut self) {
        if self.keys > 1 {
            self.bytes.truncate(self.first_key_end - 1);
            self.bytes.push(b']');
            self.omitted_keys = self.keys - 1;
        }
    }

    /// Adds a lease or member ID, in the hexadecimal form of the command line.
    pub fn id(&mut self, name: &str, id: impl std::fmt::LowerHex) -> &mut Self {
        self.plain(name, format_args!("{id:x}"))
    }

    pub fn into_line(mut self) -> Vec<u8> {
        if let omitted @ 1.. = self.omitted_keys {
            self.literal("omittedKeys", omitted);
        }
        if self.is_truncated {
            self.literal("truncated", true);
        }
        self.bytes.extend_from_slice(b"}\n");
        self.bytes
    }
}

/// Adds the writes of `txn`, or its other operations. `outer` is the path of branches that leads to `txn`.
fn add_txn<'a>(txn: &pb::TxnRequest, outer: Option<&str>, adds_writes: bool, out: &'a mut JsonObject) -> &'a mut JsonObject {
    for compare in txn.compare.iter().filter(|_| !adds_writes) {
        out.access("compare", &compare.key, &compare.range_end, outer);
    }
    for (name, operations) in [("success", &txn.success), ("failure", &txn.failure)] {
        if outer.is_none() {
            // Either branch may run, so the writes of the first leave room for those of the second.
            out.limit = if adds_writes && name == "success" { MAX_RECORD_BYTES / 2 } else { MAX_RECORD_BYTES };
        }
        let path = outer.map(|outer| format!("{outer}/{name}"));
        let branch = Some(path.as_deref().unwrap_or(name));
        for request in operations.iter().filter_map(|operation| operation.request.as_ref()) {
            match request {
                Request::RequestRange(range) if !adds_writes => out.access("get", &range.key, &range.range_end, branch),
                Request::RequestPut(put) if adds_writes => out.put(&put.key, put.lease, branch),
                Request::RequestDeleteRange(delete) if adds_writes => out.access("delete", &delete.key, &delete.range_end, branch),
                Request::RequestTxn(nested) => add_txn(nested, branch, adds_writes, out),
                _ => continue,
            };
        }
    }
    out
}

/// Adds what `request` acts on to `out`.
pub(super) fn describe(request: &dyn Any, out: &mut JsonObject) {
    macro_rules! by_type {
        ($r:ident: $($kind:ty => $fields:expr,)*) => {
            $(if let Some($r) = request.downcast_ref::<$kind>() {
                $fields;
                return;
            })*
        };
    }
    let leader_key = |leader: &Option<election::LeaderKey>| leader.as_ref().map(|leader| leader.key.clone()).unwrap_or_default();
    by_type! { r:
        pb::PutRequest => out.put(&r.key, r.lease, None),
        // Writes come first, so that reads cannot push them out of the record.
        pb::TxnRequest => add_txn(r, None, false, add_txn(r, None, true, out)),
        pb::RangeRequest => out.access("get", &r.key, &r.range_end, None),
        pb::DeleteRangeRequest => out.access("delete", &r.key, &r.range_end, None),
        pb::WatchCreateRequest => out.access("watch", &r.key, &r.range_end, None),
        pb::CompactionRequest => out.literal("compactRevision", r.revision),
        pb::LeaseRevokeRequest => out.id("lease", r.id),
        pb::LeaseTimeToLiveRequest => out.id("lease", r.id),
        pb::MemberAddRequest => out.text("peerURLs", &r.peer_urls.join(",")),
        pb::MemberUpdateRequest => out.id("member", r.id).text("peerURLs", &r.peer_urls.join(",")),
        pb::MemberRemoveRequest => out.id("member", r.id),
        pb::MemberPromoteRequest => out.id("member", r.id),
        pb::MoveLeaderRequest => out.id("member", r.target_id),
        pb::AlarmRequest => out.text("action", r.action().as_str_name()).text("alarm", r.alarm().as_str_name()),
        pb::DowngradeRequest => out.text("action", r.action().as_str_name()),
        pb::AuthenticateRequest => out.text("targetUser", &r.name),
        pb::AuthUserAddRequest => out.text("targetUser", &r.name),
        pb::AuthUserGetRequest => out.text("targetUser", &r.name),
        pb::AuthUserDeleteRequest => out.text("targetUser", &r.name),
        pb::AuthUserChangePasswordRequest => out.text("targetUser", &r.name),
        pb::AuthUserGrantRoleRequest => out.text("targetUser", &r.user).text("role", &r.role),
        pb::AuthUserRevokeRoleRequest => out.text("targetUser", &r.name).text("role", &r.role),
        pb::AuthRoleAddRequest => out.text("role", &r.name),
        pb::AuthRoleGetRequest => out.text("role", &r.role),
        pb::AuthRoleDeleteRequest => out.text("role", &r.role),
        pb::AuthRoleGrantPermissionRequest => {
            let granted = r.perm.clone().unwrap_or_default();
            out.text("role", &r.name).text("permission", granted.perm_type().as_str_name()).access("grant", &granted.key, &granted.range_end, None)
        },
        pb::AuthRoleRevokePermissionRequest => out.text("role", &r.role).access("revoke", &r.key, &r.range_end, None),
        lock::LockRequest => out.put(&r.name, r.lease, None),
        lock::UnlockRequest => out.access("delete", &r.key, &[], None),
        election::CampaignRequest => out.put(&r.name, r.lease, None),
        election::ProclaimRequest => out.access("put", &leader_key(&r.leader), &[], None),
        election::LeaderRequest => out.access("get", &r.name, &[], None),
        election::ResignRequest => out.access("delete", &leader_key(&r.leader), &[], None),
    }
}

/// Returns the revision of a KV response and, for a transaction, whether its comparisons succeeded.
pub(super) fn revision_and_branch(response: &dyn Any) -> (Option<i64>, Option<bool>) {
    fn message<R: 'static>(response: &dyn Any) -> Option<&R> {
        response.downcast_ref::<KeyAnswer<R>>().map(|answer| &answer.message)
    }
    let txn = message::<pb::TxnResponse>(response);
    let header = (txn.map(|txn| txn.header))
        .or_else(|| message::<pb::PutResponse>(response).map(|put| put.header))
        .or_else(|| message::<pb::RangeResponse>(response).map(|range| range.header))
        .or_else(|| message::<pb::DeleteRangeResponse>(response).map(|delete| delete.header));
    (header.flatten().map(|header| header.revision), txn.map(|txn| txn.succeeded))
}
