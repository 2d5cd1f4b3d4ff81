//! QuorateRoles and QuorateUsers: the store of their cluster is brought to what they say, and lets go of them when they are deleted.
//!
//! In: one such object, and its cluster. Out: roles, permissions and users in the store, by its own API; a user's Secret; a condition.
//! Invariants: an object that somebody deletes stays until the store has let go of what it stood for, unless the cluster is gone as well;
//! nothing is written to a store that is asleep, paused, being restored, or not yet this cluster's own.

mod role;
mod store;
mod user;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use kube::api::ListParams;
use kube::core::object::HasStatus;
use kube::{Api, Resource, ResourceExt};
use quorate_client::proto::etcdserverpb::AuthStatusRequest;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::context::ReconcileContext;
use crate::crd::access::AccessStatus;
use crate::crd::{QuorateCluster, import};
use crate::error::Error;
use crate::kubernetes::write::Write;
use crate::kubernetes::{self, has_finalizer, list_readable};
use crate::member_client::{self, CHANGE_PATIENCE, Identity};
use crate::names::Reason;
use crate::pki::secrets;
use crate::pki::secrets::revocations::{self, Revocations};
use crate::spec::{ValidatedCluster, in_effect};
use crate::view::Seconds;
use crate::{conditions, observe};

/// Keeps a deleted object until the store has let go of what it stood for.
const FINALIZER: &str = "quorate.io/store";
/// Until the next look at what is as it should be, or waits for its cluster, whose changes are told. A user's certificates must be renewed
/// well within the time that a step of the authority's change takes.
const PACE: Duration = Duration::from_secs(240);
/// Until the next look at what lacks something.
const SOON: Duration = Duration::from_secs(10);

/// What stands for something in a cluster's store.
pub trait StoreObject:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()>
    + HasStatus<Status = AccessStatus>
    + Clone
    + Debug
    + Serialize
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
    /// It has a Secret, which is made again when somebody deletes it.
    const HAS_SECRET: bool;

    /// Returns true if the object refers to the role with this name in the store.
    fn uses_role(&self, _: &str) -> bool {
        false
    }

    /// Returns true if this Secret has the object's password, or changes with its cluster's URLs.
    fn uses_secret(&self, _: &str) -> bool {
        false
    }

    /// The cluster's name.
    fn cluster(&self) -> &str;

    /// The name in the store.
    fn stored_name(&self) -> String;

    /// Whether it stays in the store when the object is deleted.
    fn is_retained(&self) -> bool;

    /// The names of this kind in the record of revocations.
    fn revoked(revocations: &mut Revocations) -> &mut BTreeSet<String>;

    /// Brings the store to what it says.
    fn keep(&self, context: &ReconcileContext, store: &Store) -> impl Future<Output = Result<Finding, Error>> + Send;

    /// Removes what it stood for.
    fn remove(&self, store: &Store) -> impl Future<Output = Result<(), quorate_client::Error>> + Send;
}

/// A cluster's store that can be asked.
pub struct Store {
    client: quorate_client::Client,
    cluster: ValidatedCluster,
    /// The `status.clusterID`.
    id: String,
    identity: Option<Identity>,
}

/// How an object was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    ready: bool,
    reason: Reason,
    message: String,
    /// The name of a user's Secret or its absence, if that was looked at.
    secret: Option<Option<String>>,
    /// The valid certificates of a user, if they were looked at.
    certificates: Option<BTreeMap<String, Seconds>>,
}

impl Finding {
    fn ready(reason: Reason, message: impl Into<String>) -> Self {
        Self { ready: true, reason, message: message.into(), secret: None, certificates: None }
    }

    fn lacks(reason: Reason, message: impl Into<String>) -> Self {
        Self { ready: false, reason, message: message.into(), secret: None, certificates: None }
    }
}

enum Contact {
    Open(Box<Store>),
    /// The store cannot be asked, or must not be written to, now.
    Closed(Finding),
    /// There is no such cluster, or it is going.
    Gone(Finding),
}

/// One reconcile.
///
/// # Errors
/// When the API server, or a member, does not answer.
pub async fn reconcile<K: StoreObject>(context: &ReconcileContext, name: &str, namespace: &str) -> Result<Duration, Error> {
    let api: Api<K> = Api::namespaced(context.client.clone(), namespace);
    let Some(object) = api.get_opt(name).await? else { return Ok(PACE) };
    let going = object.meta().deletion_timestamp.is_some();
    if going && !has_finalizer(&object, FINALIZER) {
        return Ok(PACE);
    }
    let release = async |object: &K| Ok(api.set_finalizer(object, FINALIZER, false).await.map(|_| PACE)?);
    if going && object.is_retained() {
        return release(&object).await;
    }
    let mut contact = contact(context, namespace, object.cluster()).await?;
    // What is in the store must be found again when the object is deleted.
    let mut object = object;
    if has_finalizer(&object, FINALIZER) == object.is_retained() {
        match api.set_finalizer(&object, FINALIZER, !object.is_retained()).await {
            Ok(updated) => object = updated,
            Err(error) if kubernetes::is_denial(&error) => {
                let why = format!("cannot update the finalizer: {}", kubernetes::message(&error));
                contact = Contact::Closed(Finding::lacks(Reason::Refused, why));
            }
            Err(error) => return Err(error.into()),
        }
    }
    let conflict = conflicting_object(context, &object).await?;
    let uid = object.uid().unwrap_or_default();
    let (finding, id) = match &contact {
        Contact::Gone(_) if going => return release(&object).await,
        Contact::Gone(finding) | Contact::Closed(finding) => (finding.clone(), None),
        Contact::Open(store) if going => match revoke(context, store, &object, conflict.is_none()).await {
            Ok(()) => return release(&object).await,
            Err(error) => (refusal(context, &uid, error)?, None),
        },
        Contact::Open(_) if conflict.is_some() => {
            let why =
                format!("{} {} already manages the name {}", K::kind(&()), conflict.unwrap_or_default(), object.stored_name());
            (Finding::lacks(Reason::NameConflict, why), None)
        }
        Contact::Open(store) => match keep(context, store, &object).await {
            Ok(finding) => {
                context.failing.over(&uid);
                (finding, Some(store.id.clone()))
            }
            Err(error) => (refusal(context, &uid, error)?, None),
        },
    };
    let mut status = object.status().cloned().unwrap_or_default();
    let generation = object.meta().generation;
    let (reason, message) = (finding.reason.as_str(), &finding.message);
    conditions::set_condition(&mut status.conditions, "Ready", finding.ready, reason, message, generation, crate::now());
    let is_stalled = matches!(finding.reason, Reason::NameConflict | Reason::ForeignObject | Reason::Refused);
    conditions::set_condition(&mut status.conditions, "Stalled", is_stalled, reason, message, generation, crate::now());
    status.observed_generation = generation;
    status.certificates = finding.certificates.unwrap_or(status.certificates);
    status.cluster_id = id.filter(|_| finding.ready);
    status.secret_name = finding.secret.unwrap_or(status.secret_name);
    conditions::write(&api, &object, status).await?;
    Ok(if finding.ready || !matches!(contact, Contact::Open(_)) { PACE } else { SOON })
}

/// Returns the oldest object of the same kind that claims the same name, unless that is `object`.
async fn conflicting_object<K: StoreObject>(context: &ReconcileContext, object: &K) -> kube::Result<Option<String>> {
    let api = Api::namespaced(context.client.clone(), &object.namespace().unwrap_or_default());
    let all: Vec<K> = list_readable(api, &ListParams::default()).await?;
    let claims = all.iter().filter(|other| other.cluster() == object.cluster() && other.stored_name() == object.stored_name());
    let oldest = claims.min_by_key(|other| (other.creation_timestamp(), other.name_any()));
    Ok(oldest.map(ResourceExt::name_any).filter(|name| *name != object.name_any()))
}

async fn keep<K: StoreObject>(context: &ReconcileContext, store: &Store, object: &K) -> Result<Finding, Error> {
    let recorded =
        revocations::update(&context.client, &store.cluster, |revoked| _ = K::revoked(revoked).remove(&object.stored_name())).await;
    // A rejected record is reported, but does not block the change to the store.
    let finding = object.keep(context, store).await?;
    Ok(match recorded {
        Ok(_) => finding,
        Err(error) => Finding { secret: finding.secret, certificates: finding.certificates, ..rejection(error.into())? },
    })
}

/// Records the revocation, and then removes the user or role if `object` owns its name.
async fn revoke<K: StoreObject>(context: &ReconcileContext, store: &Store, object: &K, owns_name: bool) -> Result<(), Error> {
    let record = |revoked: &mut Revocations| {
        K::revoked(revoked).extend(owns_name.then(|| object.stored_name()));
        revoked.certificates.extend(object.status().into_iter().flat_map(|status| status.certificates.clone()));
    };
    let recorded = revocations::update(&context.client, &store.cluster, record).await;
    // A rejected record keeps the object, but must not keep its permissions.
    if owns_name {
        object.remove(store).await?;
    }
    Ok(recorded.map(drop)?)
}

/// Returns the finding for a Secret that is rejected, foreign or unusable. Passes on errors that need only a retry.
fn rejection(error: Error) -> Result<Finding, Error> {
    let reason = match &error {
        Error::Kube(cause) | Error::Secrets(secrets::Error::Kube(cause)) => match cause {
            _ if kubernetes::is_rejection(cause) => Reason::Refused,
            _ if kubernetes::is_denial(cause) => Reason::KubernetesFailed,
            _ => return Err(error),
        },
        Error::Secrets(secrets::Error::Apply(_)) => Reason::ForeignObject,
        Error::Secrets(_) => Reason::CertificatesFailed,
        _ => return Err(error),
    };
    Ok(Finding::lacks(reason, format!("cannot maintain a Secret: {error}")))
}

/// What the status says of an error. One that may pass is none until it has lasted.
fn refusal(context: &ReconcileContext, uid: &str, error: Error) -> Result<Finding, Error> {
    let Error::Member(told) = &error else { return rejection(error) };
    if !told.is_transient() {
        return Ok(Finding::lacks(Reason::Refused, format!("the cluster rejected the change: {told}")));
    }
    match context.failing.lasts(uid, crate::now().0.as_second()) {
        true => Ok(Finding::lacks(Reason::MemberFailed, format!("no member accepted the change: {told}"))),
        false => Err(error),
    }
}

/// Looks whether a cluster's store can be asked.
async fn contact(context: &ReconcileContext, namespace: &str, name: &str) -> Result<Contact, Error> {
    let clusters: Api<QuorateCluster> = Api::namespaced(context.client.clone(), namespace);
    let gone = || Contact::Gone(Finding::lacks(Reason::NoCluster, format!("there is no QuorateCluster {name}")));
    let Some(object) = clusters.get_opt(name).await? else { return Ok(gone()) };
    if object.metadata.deletion_timestamp.is_some() {
        return Ok(gone());
    }
    let id = match store_id(&object) {
        Ok(id) => id,
        Err(why) => return Ok(Contact::Closed(why)),
    };
    let cluster = in_effect(&object, context.default_image.as_deref())?;
    let now: Seconds = crate::now().0.as_second();
    let identity = secrets::ensure(&context.client, (&context.applied, &context.secrets), &object, &cluster, now).await?.identity;
    let targets = observe::targets(&context.client, &cluster).await?;
    if targets.is_empty() {
        return Ok(Contact::Closed(Finding::lacks(Reason::PodsNotReady, format!("no member of cluster {name} runs"))));
    }
    let extra_time = cluster.extra_election_time();
    let client = member_client::connect(&targets, identity.as_ref(), extra_time)?.timeout(Some(CHANGE_PATIENCE + extra_time));
    Ok(Contact::Open(Box::new(Store { client, cluster, id, identity })))
}

/// Returns true only if a member says so, because authentication can be enabled without the spec.
pub(crate) async fn is_auth_disabled(context: &ReconcileContext, cluster: &ValidatedCluster) -> bool {
    if cluster.spec.auth.is_some_and(|auth| auth.enabled) {
        return false;
    }
    let Ok(Contact::Open(store)) = contact(context, &cluster.namespace, &cluster.name).await else { return false };
    store.client.auth_status(AuthStatusRequest {}).await.is_ok_and(|status| !status.enabled)
}

/// The id of a cluster's store, or why nothing may be written to it now.
///
/// # Errors
/// The reason, as a finding.
pub fn store_id(cluster: &QuorateCluster) -> Result<String, Finding> {
    let status = cluster.status.clone().unwrap_or_default();
    let closed = |reason, why: &str| Err(Finding::lacks(reason, format!("cluster {} {why}", cluster.name_any())));
    let is_busy = status.active_task.is_some();
    match status.cluster_id {
        None => closed(Reason::Forming, "has no data yet"),
        Some(_) if cluster.spec.paused => closed(Reason::SpecPaused, "is paused (spec.paused)"),
        Some(_) if cluster.spec.desired_replicas() == 0 => closed(Reason::Hibernated, "is hibernated"),
        Some(_) if import::is_open(status.import.as_ref()) => closed(Reason::Importing, "is still importing from its source"),
        Some(_) if is_busy => closed(Reason::Recovering, "is being recovered or restored"),
        Some(id) => Ok(id),
    }
}

#[cfg(test)]
mod tests;
