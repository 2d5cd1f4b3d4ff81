//! The image, the storage class and the quota of a cluster whose spec names none.
//!
//! The image and the class are taken from what has worked, and that is recorded on the volume claims, which outlive the
//! StatefulSet and the QuorateCluster. Removing a mistyped field therefore reverts it.

use kube::ResourceExt;

use super::{ObservedObjects, volumes};
use crate::build::IMAGE_ANNOTATION;
use crate::spec::ValidatedCluster;

pub(crate) fn unset_fields(cluster: &mut ValidatedCluster, objects: &ObservedObjects, is_formed: bool) {
    let adopts = cluster.adopts_volumes();
    let claims = || objects.claims.values().filter(|_| is_formed || adopts || !objects.claims_are_anothers(cluster));
    let proven = claims().find_map(|claim| claim.annotations().get(IMAGE_ANNOTATION).cloned());
    let running = || objects.image().or_else(|| objects.images().next().map(str::to_string)).filter(|_| is_formed || adopts);
    let image = proven.or_else(running).map(|image| cluster.kept_image(&image));

    let bound: Vec<_> = claims().filter(|claim| !volumes::is_unused(claim)).filter_map(volumes::class_of).collect();
    let class = match objects.claim_template().map(|template| template.storage_class_name.as_ref()) {
        Some(None) => None,
        // A restore leaves a cluster of one without a bound claim for a while.
        Some(Some(class)) if bound.contains(&class) || (bound.is_empty() && is_formed) => Some(class.clone()),
        // Choosing one of several classes would move members.
        _ => bound.first().filter(|first| bound.iter().all(|class| class == *first)).map(|class| (*class).clone()),
    };
    cluster.image = image.unwrap_or_else(|| cluster.image.clone());
    cluster.spec.storage.storage_class_name = cluster.spec.storage.storage_class_name.take().or(class);
    if !is_formed {
        cluster.default_quota_bytes = unformed_quota(cluster, objects);
    }
}

/// Returns the default quota of a cluster that has not formed, or whose status was lost.
///
/// It follows the spec until a member has a volume. From then on there may be data, so the quota stays.
fn unformed_quota(cluster: &ValidatedCluster, objects: &ObservedObjects) -> Option<i64> {
    let has_volume = !objects.claims.values().all(volumes::is_unused);
    let is_owner = objects.set.is_some() || !objects.claims_are_anothers(cluster);
    let running = objects.quota().filter(|_| cluster.spec.config.quota_backend_bytes.is_none());
    let kept = cluster.default_quota_bytes.filter(|_| is_owner).or(running).filter(|_| has_volume);
    kept.or_else(|| default_quota(&cluster.spec.storage.size))
}

/// Returns 25% of the volume's size. A lagging member holds its database, a received snapshot and the
/// WAL, and each of them can exceed the quota.
fn default_quota(volume_size: &str) -> Option<i64> {
    i64::try_from(crate::quantity(volume_size)? / 1000 / 4).ok().filter(|bytes| *bytes > 0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::build::tests::with_spec;
    use crate::build::{UID_LABEL, stateful_set};
    use crate::spec::tests::sample;
    use crate::spec::validate;

    #[test]
    fn default_quota_is_a_quarter_of_the_volume_whatever_the_source_of_the_data() {
        let import = json!({"importFrom": {"endpoints": ["http://a:2379"]}});
        for bootstrap in [json!(null), json!({"restore": {"clusterName": "kv"}}), json!({"fromVolumes": true}), import] {
            let mut cluster = with_spec(json!({"storage": {"size": "1Gi"}, "bootstrap": bootstrap}));
            let claim = json!({"metadata": {"labels": {UID_LABEL: cluster.uid}}, "status": {"phase": "Bound"}});
            let objects = ObservedObjects { claims: [(0, serde_json::from_value(claim).unwrap())].into(), ..Default::default() };
            unset_fields(&mut cluster, &objects, false);
            assert_eq!(cluster.default_quota_bytes, Some(256 << 20), "{bootstrap}");
        }
    }

    /// Returns the default quota in MiB after each reconcile, given the volume size and the claim's phase.
    /// The StatefulSet has a quota of 5 GiB.
    fn quotas<const N: usize>(reconciles: [(&str, &str); N]) -> [i64; N] {
        let mut cluster = validate(&sample(), Some("q:1")).unwrap();
        let (set, _) = stateful_set(&ValidatedCluster { default_quota_bytes: Some(5 << 30), ..cluster.clone() }, 1, "1Gi");
        reconciles.map(|(size, phase)| {
            let claim = json!({"metadata": {"labels": {UID_LABEL: cluster.uid}}, "spec": {}, "status": {"phase": phase}});
            let objects = ObservedObjects {
                set: serde_json::from_value(set.clone()).unwrap(),
                claims: [(0, serde_json::from_value(claim).unwrap())].into(),
                ..ObservedObjects::default()
            };
            cluster.spec.storage.size = size.into();
            unset_fields(&mut cluster, &objects, false);
            cluster.default_quota_bytes.unwrap() >> 20
        })
    }

    #[test]
    fn new_cluster_gets_a_quarter_even_if_its_stateful_set_precedes_its_status() {
        assert_eq!(quotas([("8Gi", "Pending"), ("1Gi", "Pending"), ("1Gi", "Bound")]), [2048, 256, 256]);
    }

    #[test]
    fn quota_does_not_shrink_after_the_status_was_lost() {
        assert_eq!(quotas([("10Gi", "Bound"), ("10Gi", "Bound"), ("12Gi", "Bound")]), [5120; 3]);
    }
}
