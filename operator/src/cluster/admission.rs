//! Chooses the spec that a reconcile works with.
//!
//! A changed spec takes effect only if it is valid and the API server accepts its objects in a dry
//! run. Otherwise the last valid spec, `status.appliedSpec`, stays in effect, so that repair,
//! certificate renewal and backups continue.

use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::{Api, ResourceExt};

use crate::act::{adoption, bootstrap};
use crate::build::{self, TEMPLATE_ANNOTATION};
use crate::context::ReconcileContext;
use crate::crd::QuorateCluster;
use crate::error::{self, Error};
use crate::kubernetes::{apply, dry_run};
use crate::names::Reason;
use crate::observe::{ObservedObjects, inherit};
use crate::pki::secrets;
use crate::spec::{ValidatedCluster, ValidationError, check_supported, last_valid, step, validate, version_of};
use crate::view::Seconds;

/// The spec in effect, and the objects that exist.
pub(crate) struct Admitted {
    pub cluster: ValidatedCluster,
    pub objects: ObservedObjects,
    /// Why the current spec is not in effect.
    pub rejection: Option<(Reason, String)>,
}

pub(crate) async fn admit(context: &ReconcileContext, object: &QuorateCluster, now: Seconds) -> Result<Admitted, Error> {
    let fallback = last_valid(object).filter(|valid| valid.spec != object.spec);
    let attempt = async {
        let (cluster, objects) = resolve(context, object).await?;
        if let Some(valid) = fallback.as_ref().filter(|_| !object.spec.paused) {
            let (operator_namespace, open_ports) = (cluster.operator_namespace.clone(), cluster.open_ports.clone());
            let previous = validate(valid, context.default_image.as_deref()).ok();
            let previous = previous.map(|previous| ValidatedCluster { operator_namespace, open_ports, ..previous });
            rehearse(context, &cluster, previous.as_ref(), &objects).await?;
        }
        Ok(Admitted { cluster, objects, rejection: None })
    };
    let (result, uid) = (attempt.await, object.uid().unwrap_or_default());
    if result.is_ok() {
        context.admission_failing.over(&uid);
    }
    // An unreachable webhook rejects nothing for good, but must not hold up repairs either.
    let has_lasted = |failure: &Error| !failure.is_conflict() && context.admission_failing.lasts(&uid, now);
    match (result, &fallback) {
        (Err(failure), Some(valid)) if error::reason_of(&failure).1 || has_lasted(&failure) => {
            let (cluster, objects) = resolve(context, valid).await?;
            let message = format!("{failure}. The last valid spec stays in effect");
            Ok(Admitted { cluster, objects, rejection: Some((error::reason_of(&failure).0, message)) })
        }
        (result, _) => result,
    }
}

/// Validates `object`, reads its objects, and fills in what the spec leaves open.
pub(crate) async fn resolve(
    context: &ReconcileContext,
    object: &QuorateCluster,
) -> Result<(ValidatedCluster, ObservedObjects), Error> {
    let client = &context.client;
    let status = object.status.clone().unwrap_or_default();
    let mut cluster = validate(object, context.default_image.as_deref())?;
    cluster.listen = context.listen;
    cluster.volume_node_labels.clone_from(&context.volume_node_labels);
    cluster.operator_namespace.clone_from(&context.operator_namespace);
    if cluster.spec.network_policy.enabled {
        let policy = Api::<NetworkPolicy>::namespaced(client.clone(), &cluster.namespace).get_opt(&cluster.name).await?;
        let policy = policy.filter(|policy| apply::is_ours(&cluster, "NetworkPolicy", &policy.metadata).is_ok());
        cluster.open_ports = policy.map(build::open_ports).unwrap_or_default();
    }
    if !build::has_server(&cluster) {
        return Err(ValidationError::NoServer.into());
    }
    let mut objects = ObservedObjects::read(client, &cluster, &status.volumes).await?;
    if let Some(mut spec) = cluster.spec.bootstrap.clone().filter(|spec| spec.auto.is_some()) {
        bootstrap::expand_auto(&mut spec, &status, objects.has_earlier_data(&cluster));
        cluster.spec.bootstrap = Some(spec);
    }
    let adopts = cluster.adopts_volumes();
    if adopts && !cluster.spec.paused && status.cluster_id.is_none() {
        adoption::adopt_pods(client, &cluster).await?;
        objects = ObservedObjects::read(client, &cluster, &status.volumes).await?;
    }
    inherit::unset_fields(&mut cluster, &objects, status.cluster_id.is_some());
    check_supported(&version_of(&cluster.image))?;
    // A cluster that has data keeps the user that owns its files.
    if objects.set.is_none() && status.cluster_id.is_none() && !cluster.has_assigned_user_ids {
        cluster.has_assigned_user_ids = is_openshift(client).await?;
    }
    if status.cluster_id.is_some() || adopts {
        step(objects.versions(&status).iter().map(String::as_str), &cluster.image)?;
    }
    Ok((cluster, objects))
}

async fn is_openshift(client: &kube::Client) -> kube::Result<bool> {
    Ok(client.list_api_groups().await?.groups.iter().any(|group| group.name == "security.openshift.io"))
}

/// Fails if an object that the spec changes would be rejected. A policy against another object must not block the change.
async fn rehearse(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    previous: Option<&ValidatedCluster>,
    objects: &ObservedObjects,
) -> Result<(), Error> {
    let client = &context.client;
    secrets::check(client, cluster).await?;
    let ticket = build::ticket(cluster, false, 0..cluster.replicas());
    let unchanged = previous.map(|previous| build::surroundings(previous, &ticket, None)).unwrap_or_default();
    for object in build::surroundings(cluster, &ticket, None).into_iter().filter(|object| !unchanged.contains(object)) {
        match object["kind"].as_str() {
            // Kubernetes rejects a pod whose account does not exist.
            Some("ServiceAccount") => drop(apply::apply(client, cluster, &context.applied, &object).await?),
            _ => apply::rehearse(client, cluster, &object).await?,
        }
    }
    let (set, hash) = objects.applicable_set(cluster, 0);
    apply::rehearse(client, cluster, &set).await?;
    let claim = objects.claims.values().next();
    if let Some(claim) = claim.filter(|_| !objects.has_claim_template(cluster)) {
        let new = build::claim(cluster, "", &objects.claim_size(cluster));
        dry_run::create(client, cluster, new, dry_run::Replaces::Claim(claim)).await?;
    }
    let metadata = &set["spec"]["template"]["metadata"];
    if let Some(pod) = objects.pods.values().find(|pod| {
        pod.annotations().get(TEMPLATE_ANNOTATION) != Some(&hash) || build::inherited::changes(&pod.metadata, metadata).is_some()
    }) {
        dry_run::member(client, cluster, Some(pod)).await?;
    }
    Ok(())
}
