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
        let is_copy = cluster.spec.bootstrap.as_ref().is_some_and(|from| from.restore.is_some() || from.import_from.is_some());
        let size = &cluster.spec.storage.size;
        let has_data = adopts || is_copy || (objects.set.is_some() && may_have_data(size, cluster.default_quota_bytes));
        cluster.default_quota_bytes = default_quota(size, has_data);
    }
}

/// Returns true if a StatefulSet that exists before its cluster has formed may hold data: the status
/// was lost, or an earlier reconcile found that and recorded the quota for existing data.
fn may_have_data(volume_size: &str, recorded_quota: Option<i64>) -> bool {
    recorded_quota.is_none() || recorded_quota == default_quota(volume_size, true)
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
    use super::*;

    #[test]
    fn default_quota_is_a_quarter_of_the_volume_and_never_shrinks_for_existing_data() {
        let cases = [("8Gi", false), ("1Gi", false), ("10Gi", true), ("1Gi", true)];
        assert_eq!(cases.map(|(size, has_data)| default_quota(size, has_data)), [2 << 30, 1 << 28, 5 << 30, 2 << 30].map(Some));
    }

    #[test]
    fn cluster_that_lost_its_status_keeps_the_quota_for_existing_data_until_it_has_formed() {
        for size in ["1Gi", "8Gi"] {
            let recorded = [None, default_quota(size, true), default_quota(size, false)];
            assert_eq!(recorded.map(|quota| may_have_data(size, quota)), [true, true, false]);
        }
    }
}
