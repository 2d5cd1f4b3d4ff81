//! Records whether a cluster ever formed on a volume claim, so that an installation can be retried.
//!
//! Claims outlive their QuorateCluster. The operator annotates the claims of a new cluster with
//! their contents. The next cluster of that name reuses empty claims and replaces incomplete copies.
//! A claim without the annotation may hold data, unless it never had a volume.
//!
//! The annotation is outdated if a cluster formed while no operator ran. A server rejects the data
//! of another cluster, and a replaced volume is retained, so that mistake destroys nothing.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;

use super::volumes;
use crate::build::{IMAGE_ANNOTATION, RESTORE_ANNOTATION, STAMP_LABEL, UID_LABEL};
use crate::crd::ClusterStatus;
use crate::names;
use crate::names::ImportPhase;
use crate::spec::ValidatedCluster;
use crate::view::Ordinal;

pub(crate) const CONTENTS_ANNOTATION: &str = "quorate.io/contents";

names! {
    /// The contents of a claim.
    Contents {
        /// No cluster has formed on the claim.
        Empty,
        /// The claim holds a restore or an import that never served clients.
        Incomplete,
        /// A cluster may have accepted writes on the claim.
        Data,
    }
}

pub(crate) fn annotated(claim: &PersistentVolumeClaim) -> Option<Contents> {
    Contents::parse(claim.annotations().get(CONTENTS_ANNOTATION)?)
}

fn known(claim: &PersistentVolumeClaim) -> Option<Contents> {
    // With a selector or a history, an unbound claim may be waiting for a tool that restores its volume.
    let is_awaited = claim.spec.as_ref().is_some_and(|spec| spec.selector.is_some())
        || claim.annotations().contains_key(IMAGE_ANNOTATION)
        || claim.labels().contains_key(STAMP_LABEL);
    annotated(claim).or((volumes::is_unused(claim) && !is_awaited).then_some(Contents::Empty))
}

/// Returns the claims that earlier clusters of this name left, if none of them holds data.
pub fn find(cluster: &ValidatedCluster, claims: &BTreeMap<Ordinal, PersistentVolumeClaim>) -> BTreeMap<Ordinal, Contents> {
    let foreign = claims.iter().filter(|(_, claim)| claim.labels().get(UID_LABEL).is_some_and(|uid| *uid != cluster.uid));
    let without_data = |claim| known(claim).filter(|contents| *contents != Contents::Data);
    foreign.map(|(slot, claim)| Some((*slot, without_data(claim)?))).collect::<Option<_>>().unwrap_or_default()
}

/// Returns true if Kubernetes deletes `claim`, now or together with the cluster that owned it.
pub fn is_leaving(cluster: &ValidatedCluster, claim: &PersistentVolumeClaim) -> bool {
    let has_other_owner = claim.owner_references().iter().any(|owner| owner.kind == "QuorateCluster" && owner.uid != cluster.uid);
    claim.metadata.deletion_timestamp.is_some() || has_other_owner
}

/// Returns the annotation that one of this cluster's claims needs. `has_formed`: a member serves, or has served.
pub(crate) fn current(
    cluster: &ValidatedCluster,
    claim: &PersistentVolumeClaim,
    status: &ClusterStatus,
    has_formed: bool,
) -> Option<Contents> {
    let has = |key: &str| claim.annotations().contains_key(key);
    let phase = status.import.as_ref().and_then(|import| ImportPhase::parse(&import.phase));
    match annotated(claim) {
        _ if has_formed && matches!(phase, Some(ImportPhase::Waiting | ImportPhase::Copying)) => Some(Contents::Incomplete),
        known if has_formed || cluster.stamp != cluster.uid => known.map(|_| Contents::Data),
        None if has(IMAGE_ANNOTATION) => None,
        None if has(RESTORE_ANNOTATION) => Some(Contents::Incomplete),
        known => known.or(Some(Contents::Empty)),
    }
}
