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
/// The most entries in the `keys` of one record: a transaction at the default `--max-txn-ops`.
const MAX_KEYS: usize = 3 * 128;

/// A JSON object that is written field by field.
#[derive(Clone)]
pub(super) struct JsonObject {
    bytes: Vec<u8>,
    is_truncated: bool,
    /// The entries of `keys`, including the omitted ones.
    keys: usize,
}

impl Default for JsonObject {
    fn default() -> Self {
        let mut bytes = Vec::with_capacity(512);
        bytes.push(b'{');
        Self { bytes, is_truncated: false, keys: 0 }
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
        self.keys += 1;
        if self.keys > MAX_KEYS {
            self.is_truncated = true;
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
        if let Some(branch) = branch {
            self.text("branch", branch);
        }
        self.bytes.extend_from_slice(b"}]");
        self
    }

    /// Adds a lease or member ID, in the hexadecimal form of the command line.
    fn id(&mut self, name: &str, id: impl std::fmt::LowerHex) -> &mut Self {
        self.plain(name, format_args!("{id:x}"))
    }

    pub fn into_line(mut self) -> Vec<u8> {
        if self.is_truncated {
            self.literal("truncated", true);
        }
        self.bytes.extend_from_slice(b"}\n");
        self.bytes
    }
}

/// Adds the keys of `txn`. `outer` is the branch of the outermost transaction that contains it.
fn add_txn<'a>(txn: &pb::TxnRequest, outer: Option<&str>, out: &'a mut JsonObject) -> &'a mut JsonObject {
    for compare in &txn.compare {
        out.access("compare", &compare.key, &compare.range_end, outer);
    }
    for (branch, operations) in [("success", &txn.success), ("failure", &txn.failure)] {
        let branch = outer.or(Some(branch));
        for request in operations.iter().filter_map(|operation| operation.request.as_ref()) {
            match request {
                Request::RequestRange(range) => out.access("get", &range.key, &range.range_end, branch),
                Request::RequestPut(put) => out.access("put", &put.key, &[], branch),
                Request::RequestDeleteRange(delete) => out.access("delete", &delete.key, &delete.range_end, branch),
                Request::RequestTxn(nested) => add_txn(nested, branch, out),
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
        pb::PutRequest => out.access("put", &r.key, &[], None),
        pb::TxnRequest => add_txn(r, None, out),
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
        lock::LockRequest => out.access("put", &r.name, &[], None),
        lock::UnlockRequest => out.access("delete", &r.key, &[], None),
        election::CampaignRequest => out.access("put", &r.name, &[], None),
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
