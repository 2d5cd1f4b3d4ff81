//! Ranks the writes that keep Kubernetes operable when its store is at the quota.
//!
//! A reserve of 10% above the quota is open to writes by their priority. No alarm is raised, because
//! an alarm rejects every put.

use quorate_proto::{entry, etcdserverpb as pb};

use crate::mvcc::Store;
use crate::space::kubernetes::{COMPACTION_KEY, is_etcd_prefix};

/// The growth of an object that still counts as an update. Deleting a namespace adds about 2 KiB to it.
const MAX_GROWTH_BYTES: usize = 4096;

/// A write's priority, as the usage up to which it is admitted, in percent of the quota. A class that
/// exhausts its part of the reserve leaves room for the higher ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    Growth = 100,
    SmallGrowth = 105,
    NoGrowth = 108,
    Renewal = 110,
}

impl Priority {
    pub(super) const COUNT: usize = 4;

    /// Returns an index below [`Priority::COUNT`].
    pub(super) fn rank(self) -> usize {
        [Self::SmallGrowth, Self::NoGrowth, Self::Renewal].into_iter().filter(|lower| *lower <= self).count()
    }

    /// Returns the usage up to which a write of this priority is admitted under `quota`.
    pub(super) fn limit(self, quota: u64) -> u64 {
        quota.saturating_add(quota / 100 * (self as u64 - 100))
    }
}

/// Returns the priority of `put`. `stored_bytes` is the size of the key's current value.
pub(super) fn priority(store: &Store, put: &pb::PutRequest, stored_bytes: Option<usize>) -> Priority {
    let is_small = put.value.len() <= MAX_GROWTH_BYTES;
    // A `*` in `pattern` matches one segment of the key.
    let is_small_at = |pattern: &[&str]| {
        let mut parts = put.key.rsplitn(pattern.len() + 1, |byte| *byte == b'/');
        is_small
            && pattern.iter().rev().all(|wanted| parts.next().is_some_and(|part| *wanted == "*" || part == wanted.as_bytes()))
            && parts.next().is_some_and(|prefix| is_etcd_prefix(store, prefix))
    };
    match stored_bytes {
        _ if (is_small && put.key == COMPACTION_KEY) || is_small_at(&["masterleases", "*"]) => Priority::Renewal,
        Some(_) if is_small_at(&["leases", "*", "*"]) => Priority::Renewal,
        Some(bytes) if put.value.len() <= bytes => Priority::NoGrowth,
        Some(bytes) if put.value.len() <= bytes + MAX_GROWTH_BYTES => Priority::SmallGrowth,
        // An API server creates its own Lease when it starts.
        None if is_small_at(&["leases", "kube-system", "*"]) => Priority::NoGrowth,
        None if is_small_at(&["leases", "*", "*"]) => Priority::SmallGrowth,
        _ => Priority::Growth,
    }
}

pub(super) fn stored_bytes(store: &Store, put: &pb::PutRequest) -> Option<usize> {
    let found = store.range(&entry::Range { key: put.key.clone(), ..Default::default() }).ok()?;
    Some(found.kvs.first()?.decode().ok()?.value.len())
}

/// Returns the puts in all branches of `txn`.
pub(super) fn puts_of(txn: &pb::TxnRequest) -> Vec<&pb::PutRequest> {
    use pb::request_op::Request;
    let requests = txn.success.iter().chain(&txn.failure).filter_map(|op| op.request.as_ref());
    requests
        .flat_map(|request| match request {
            Request::RequestPut(put) => vec![put],
            Request::RequestTxn(nested) => puts_of(nested),
            _ => Vec::new(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewals_rank_above_updates_and_updates_above_growth() {
        let policy = crate::mvcc::FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let store = Store::open(std::sync::Arc::new(crate::engine::MemEngine::new()), policy).unwrap();
        let mut write = store.write();
        write.put(b"/tenants/a/services/specs/default/kubernetes", b"", 0).unwrap();
        write.finish();
        for (key, bytes, stored, expected) in [
            ("compact_rev_key", 5, None, Priority::Renewal),
            ("/registry/masterleases/10.0.0.1", 150, None, Priority::Renewal),
            ("/tenant/leases/kube-node-lease/n1", 510, Some(500), Priority::Renewal),
            ("/registry/leases/kube-system/apiserver-x", 500, None, Priority::NoGrowth),
            ("/registry/pods/a/p", 90_000, Some(90_000), Priority::NoGrowth),
            ("/registry/pods/a/p", 94_096, Some(90_000), Priority::SmallGrowth),
            ("/registry/leases/kube-node-lease/n2", 500, None, Priority::SmallGrowth),
            ("/registry/pods/a/p", 94_097, Some(90_000), Priority::Growth),
            ("/registry/leases/a/large", 90_000, Some(500), Priority::Growth),
            ("/registry/pods/a/q", 10, None, Priority::Growth),
            ("/tenants/a/masterleases/10.0.0.1", 150, None, Priority::Renewal),
            ("/tenants/a/leases/kube-node-lease/n1", 510, Some(500), Priority::Renewal),
            ("/registry/configmaps/masterleases/10.0.0.1", 150, None, Priority::Growth),
            ("/registry/configmaps/leases/x", 150, None, Priority::Growth),
            ("/registry/example.com/leases/kube-system/x", 150, None, Priority::Growth),
            ("/registry/roles/a/compact_rev_key", 150, None, Priority::Growth),
        ] {
            let put = pb::PutRequest { key: key.into(), value: vec![0; bytes].into(), ..Default::default() };
            assert_eq!(priority(&store, &put, stored), expected, "{key} {bytes}");
        }
    }
}
