//! The image and the storage class of a cluster whose spec names none.
//!
//! Both are taken from what has worked, and that is recorded on the volume claims, which outlive the
//! StatefulSet and the QuorateCluster. Removing a mistyped field therefore reverts it.

use kube::ResourceExt;

use super::build::IMAGE_ANNOTATION;
use super::observe::ObservedObjects;
use super::validate::ValidatedCluster;
use super::volumes;

pub(super) fn unset_fields(cluster: &mut ValidatedCluster, objects: &ObservedObjects, is_formed: bool) {
    let adopts = cluster.spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.from_volumes);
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
}
