//! Recognizes the store of a Kubernetes API server, whatever its `--etcd-prefix` is.

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use quorate_proto::entry;

use crate::mvcc::Store;

/// The key through which API servers coordinate their compactions.
pub const COMPACTION_KEY: &[u8] = b"compact_rev_key";
/// Every API server creates these keys under its prefix.
const SYSTEM_NAMESPACE: &[u8] = b"/namespaces/kube-system";
const API_SERVICE: &[u8] = b"/services/specs/default/kubernetes";
/// The most segments of a prefix that is recognized.
const MAX_PREFIX_SEGMENTS: usize = 8;

fn exists(store: &Store, key: Bytes) -> bool {
    store.range(&entry::Range { key, count_only: true, ..Default::default() }).is_ok_and(|found| found.count > 0)
}

/// Returns true if `prefix` is an API server's `--etcd-prefix`, and not a resource under one.
pub fn is_etcd_prefix(store: &Store, prefix: &[u8]) -> bool {
    // No choice of a namespace and a name can produce this key under a resource.
    !prefix.iter().skip(1).any(|byte| *byte == b'/') || exists(store, [prefix, API_SERVICE].concat().into())
}

/// Remembers the key by which an API server was last recognized.
#[derive(Default)]
pub(super) struct Detector(ArcSwapOption<Bytes>);

impl Detector {
    /// Returns true if an API server uses `store`. A custom prefix is found if `hint` is a key under it.
    pub fn detect(&self, store: &Store, hint: &[u8]) -> bool {
        let ends = (1..hint.len()).filter(|at| hint[*at] == b'/').take(MAX_PREFIX_SEGMENTS);
        let prefixes = [&b"/registry"[..]].into_iter().chain(ends.map(|end| &hint[..end]));
        let markers = prefixes.flat_map(|prefix| [SYSTEM_NAMESPACE, API_SERVICE].map(|marker| [prefix, marker].concat().into()));
        let known = self.0.load().as_deref().cloned();
        let found =
            known.into_iter().chain([Bytes::from_static(COMPACTION_KEY)]).chain(markers).find(|key| exists(store, key.clone()));
        self.0.store(found.clone().map(Into::into));
        found.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_server_is_recognized_under_the_prefix_of_a_written_key() {
        for (marker, hint, expected) in [
            ("/registry/namespaces/kube-system", "", true),
            ("compact_rev_key", "", true),
            ("/team_one/namespaces/kube-system", "/team_one/configmaps/a/b", true),
            ("/tenants/a/services/specs/default/kubernetes", "/tenants/a/masterleases/10.0.0.1", true),
            ("/team_one/namespaces/kube-system", "/other/key", false),
            ("/service/batman/leader", "/service/batman/leader", false),
        ] {
            let policy = crate::mvcc::FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
            let store = Store::open(std::sync::Arc::new(quorate_core::engine::MemEngine::new()), policy).unwrap();
            let mut write = store.write();
            write.put(marker.as_bytes(), b"", 0).unwrap();
            write.finish();
            let detector = Detector::default();
            assert_eq!([hint, ""].map(|hint| detector.detect(&store, hint.as_bytes())), [expected; 2], "{marker}");
        }
    }
}
