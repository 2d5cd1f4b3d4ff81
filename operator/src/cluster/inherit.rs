//! The image, the storage class and the quota of a cluster whose spec names none.
//!
//! The image and the class are taken from what has worked, and that is recorded on the volume claims, which outlive the
//! StatefulSet and the QuorateCluster. Removing a mistyped field therefore reverts it.

use kube::ResourceExt;

use super::build::IMAGE_ANNOTATION;
use super::observe::ObservedObjects;
use super::validate::ValidatedCluster;
use super::volumes;

pub(super) fn unset_fields(cluster: &mut ValidatedCluster, objects: &ObservedObjects, is_formed: bool) {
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
/// It follows the spec until a member has a volume. From then on there may be data, so the recorded quota stays.
fn unformed_quota(cluster: &ValidatedCluster, objects: &ObservedObjects) -> Option<i64> {
    let is_copy = cluster.spec.bootstrap.as_ref().is_some_and(|from| from.restore.is_some() || from.import_from.is_some());
    let owns_claims = objects.set.is_some() || !objects.claims_are_anothers(cluster);
    let has_volume = owns_claims && !objects.claims.values().all(volumes::is_unused);
    let has_data = cluster.adopts_volumes() || is_copy;
    let recorded = cluster.default_quota_bytes.filter(|_| has_volume && !has_data);
    recorded.or_else(|| default_quota(&cluster.spec.storage.size, has_data || has_volume))
}

/// Returns 25% of the volume's size. A lagging member holds its database, a received snapshot and the
/// WAL, and each of them can exceed the quota.
///
/// Existing data must not start above its quota. It may have been written under the server's default,
/// or under that of earlier operators, which is half of the volume.
fn default_quota(volume_size: &str, has_data: bool) -> Option<i64> {
    const SERVER_DEFAULT: i64 = 2 << 30;
    let volume = i64::try_from(crate::quantity(volume_size)? / 1000).ok()?;
    Some(if has_data { (volume / 2).max(SERVER_DEFAULT) } else { volume / 4 }).filter(|bytes| *bytes > 0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster::build::UID_LABEL;
    use crate::cluster::validate::{tests::sample, validate};

    #[test]
    fn default_quota_is_a_quarter_of_the_volume_and_never_shrinks_for_existing_data() {
        let cases = [("8Gi", false), ("1Gi", false), ("10Gi", true), ("1Gi", true)];
        assert_eq!(cases.map(|(size, has_data)| default_quota(size, has_data)), [2 << 30, 1 << 28, 5 << 30, 2 << 30].map(Some));
    }

    /// Returns the default quota in MiB after each reconcile, given the volume size and the claim's phase.
    fn quotas<const N: usize>(reconciles: [(&str, &str); N], has_set: bool) -> [i64; N] {
        let mut cluster = validate(&sample(), Some("q:1")).unwrap();
        reconciles.map(|(size, phase)| {
            let claim = json!({"metadata": {"labels": {UID_LABEL: cluster.uid}}, "spec": {}, "status": {"phase": phase}});
            let objects = ObservedObjects {
                set: has_set.then(Default::default),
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
        assert_eq!(quotas([("8Gi", "Pending"), ("1Gi", "Pending"), ("1Gi", "Bound")], true), [2048, 256, 256]);
    }

    #[test]
    fn quota_does_not_shrink_after_the_status_was_lost() {
        for has_set in [true, false] {
            assert_eq!(quotas([("10Gi", "Bound"), ("10Gi", "Bound"), ("12Gi", "Bound")], has_set), [5120; 3]);
        }
    }
}
