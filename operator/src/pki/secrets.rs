//! The cluster's Secrets, and the identity that the operator shows to members in any mode.
//!
//! A Secret that is rejected, foreign or missing is only reported as long as the operator has an identity.

use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::crd::QuorateCluster;
use crate::crd::cluster::TlsMode;
use crate::debounce::ErrorDebounce;
use crate::kubernetes::apply::{self, Applied, put_secret};
use crate::kubernetes::write::Write;
use crate::member_client::Identity;
use crate::names::Reason;
use crate::pki::certificates::{self, Data, Rotation, leaves};
use crate::spec::ValidatedCluster;
use crate::view::Seconds;
use crate::{build, kubernetes};
use self_signed::read_authority;
use standing::{Shown, given};

mod issued;
pub mod revocations;
mod self_signed;
mod standing;
#[cfg(test)]
mod tests;

pub use self_signed::LOST;
pub use standing::{CertificateStatus, Flaw};

/// An annotation of the QuorateCluster. A new value starts a CA rotation. One that begins with `now`
/// also ends its announcement without waiting for clients.
pub const ROTATE: &str = "quorate.io/rotate-authority";
const SINCE: &str = "quorate.io/rotation-since";

/// Why there are no certificates.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refused.
    #[error("{}", crate::kubernetes::message(.0))]
    Kube(#[from] kube::Error),
    /// Making or reading failed.
    #[error(transparent)]
    Certificates(#[from] certificates::Error),
    /// Something is not of this cluster, or could not be written.
    #[error(transparent)]
    Apply(#[from] apply::Error),
    /// cert-manager has not issued a certificate yet.
    #[error("waiting for cert-manager to fill secret {0}: check its Certificate, and that the issuer provides ca.crt")]
    Pending(String),
    /// A request has just failed for a reason that may pass.
    #[error("{0}")]
    Temporary(String),
    /// The CA's Secret is missing or empty.
    #[error("secret {0} holds no CA, so no certificate can be signed")]
    NoAuthority(String),
    /// A Secret of the user's is not there or incomplete.
    #[error("secret {secret} has no {key}: create it as spec.tls.secretRefs says")]
    Missing {
        /// Its name.
        secret: String,
        /// What is missing.
        key: String,
    },
}

impl Error {
    /// Returns true if the request conflicted or got no response, so that the reconcile should start again.
    fn needs_retry(&self) -> bool {
        match self {
            Self::Kube(error) | Self::Apply(apply::Error::Kube(error)) => {
                !matches!(error, kube::Error::Api(status) if status.code != 409)
            }
            _ => false,
        }
    }
}

/// How long a result that is not [steady](SecretState::is_steady) is reused, unless one of the cluster's Secrets changes.
const TRUST: Duration = Duration::from_secs(60);

/// The result of [`ensure`].
#[derive(Clone, Default)]
pub struct SecretState {
    /// What the operator presents to members. `None` without TLS.
    pub identity: Option<Identity>,
    /// The state of the certificates.
    pub standing: Option<CertificateStatus>,
    /// The Secrets and Certificates that could not be maintained.
    pub problems: Vec<(Reason, String)>,
}

impl SecretState {
    /// Returns true if the operator generates all the Secrets, and they need no attention.
    fn is_steady(&self) -> bool {
        self.problems.is_empty()
            && matches!(self.standing, Some(CertificateStatus::Made { rotation: Rotation::Steady, overdue: false, flaw: None, .. }))
    }
}

/// Recent results by the cluster's UID.
#[derive(Default)]
pub struct SecretCache {
    entries: Mutex<HashMap<String, CacheEntry>>,
    failing: ErrorDebounce,
}

struct CacheEntry {
    inputs: String,
    started: Instant,
    /// `None` while the result is computed, so that an invalidation in that time is not lost.
    state: Option<SecretState>,
}

impl CacheEntry {
    /// A steady result lasts as long as an idle cluster, so that a repair need not read every Secret first.
    fn is_fresh(&self, now: Instant) -> bool {
        let is_steady = self.state.as_ref().is_some_and(SecretState::is_steady);
        now - self.started < if is_steady { crate::MAX_IDLE_TIME } else { TRUST }
    }
}

impl SecretCache {
    /// Drops the result of the cluster that owns `secret`, or whose label it has.
    pub fn invalidate(&self, secret: &Secret) {
        let mut results = self.entries.lock().expect("no one panics in there");
        let owners = secret.owner_references().iter().map(|owner| &owner.uid);
        owners.chain(secret.labels().get(build::UID_LABEL)).for_each(|uid| drop(results.remove(uid)));
    }
}

/// Collects the failures that do not stop a reconcile.
#[derive(Default)]
struct Failures {
    /// Secrets whose failure does stop it.
    required: Vec<String>,
    problems: Vec<(Reason, String)>,
}

impl Failures {
    /// Returns `None` and records the problem if the work on the object `name` failed.
    fn tolerate<T>(&mut self, name: &str, result: Result<T, impl Into<Error>>) -> Result<Option<T>, Error> {
        let error = match result.map_err(Into::into) {
            Ok(value) => return Ok(Some(value)),
            Err(error) if error.needs_retry() || self.required.iter().any(|required| required == name) => return Err(error),
            Err(error) => error,
        };
        self.problems.push(match error {
            Error::Kube(error) | Error::Apply(apply::Error::Kube(error)) => {
                let message = format!("cannot maintain {name}: {}", kubernetes::message(&error));
                (if kubernetes::is_rejection(&error) { Reason::Refused } else { Reason::KubernetesFailed }, message)
            }
            Error::Apply(apply::Error::Former { .. }) => (Reason::FormerCluster, error.to_string()),
            Error::Apply(_) => (Reason::ForeignObject, error.to_string()),
            Error::Pending(_) => (Reason::CertificatesPending, error.to_string()),
            _ => (Reason::CertificatesFailed, error.to_string()),
        });
        Ok(None)
    }
}

/// Maintains all Secrets, unless a result for the same inputs is fresh. Only reads those of a paused cluster.
///
/// # Errors
/// If the operator has no usable identity, a request must be retried, or a cluster that has not formed
/// lacks the Secrets of its members.
pub async fn ensure(
    client: &Client,
    (applied, known): (&Applied, &SecretCache),
    object: &QuorateCluster,
    cluster: &ValidatedCluster,
    now: Seconds,
) -> Result<SecretState, Error> {
    if !cluster.tls() {
        return Ok(SecretState::default());
    }
    let metadata = secret(cluster, "", "", Data::new(), BTreeMap::new()).metadata;
    let addresses = (endpoint_entries(cluster), leaves(cluster));
    let inputs = format!("{:?}", (&cluster.spec.tls, cluster.spec.paused, object.annotations().get(ROTATE), metadata, addresses));
    let (entries, started) = (|| known.entries.lock().expect("no one panics in there"), Instant::now());
    {
        let mut entries = entries();
        entries.retain(|_, entry| entry.is_fresh(started));
        if let Some(state) = entries.get(&cluster.uid).filter(|entry| entry.inputs == inputs).and_then(|entry| entry.state.clone())
        {
            return Ok(state);
        }
        entries.insert(cluster.uid.clone(), CacheEntry { inputs, started, state: None });
    }
    let ensured = ensure_now(client, applied, object, cluster, now).await?;
    // A problem stalls the cluster and is cached, which one failed request must not cause.
    match ensured.problems.iter().find(|(reason, _)| *reason == Reason::KubernetesFailed) {
        Some((_, message)) if !known.failing.lasts(&cluster.uid, now) => return Err(Error::Temporary(message.clone())),
        Some(_) => (),
        None => known.failing.over(&cluster.uid),
    }
    if let Some(entry) = entries().get_mut(&cluster.uid).filter(|entry| entry.started == started) {
        entry.state = Some(ensured.clone());
    }
    Ok(ensured)
}

async fn ensure_now(
    client: &Client,
    applied: &Applied,
    object: &QuorateCluster,
    cluster: &ValidatedCluster,
    now: Seconds,
) -> Result<SecretState, Error> {
    let api: Api<Secret> = Api::namespaced(client.clone(), &cluster.namespace);
    let (mode, (server, peer, _)) = (cluster.spec.tls.mode, cluster.secrets());
    let is_formed = object.status.as_ref().is_some_and(|status| status.cluster_id.is_some());
    // New members must not start with another application's certificates.
    let mut failures = Failures {
        required: if is_formed { Vec::new() } else { vec![server, peer, cluster.named(build::REVOKED)] },
        ..Failures::default()
    };
    let maintained = match mode {
        _ if cluster.spec.paused => existing(&api, cluster, now).await,
        TlsMode::SelfSigned => self_signed::ensure(client, (object, cluster), &mut failures, now).await,
        TlsMode::CertManager => issued::ensure(client, (applied, cluster), &mut failures, now).await,
        TlsMode::Secret | TlsMode::Disabled => provided(&api, cluster, now).await,
    };
    let (identity, mut standing) = match maintained {
        Ok(maintained) => {
            if !cluster.spec.paused && mode != TlsMode::Secret {
                failures.tolerate(&cluster.named(build::REVOKED), revocations::ensure(client, cluster).await)?;
            }
            maintained
        }
        Err(error) if !is_formed => return Err(error),
        Err(error) => {
            let Ok(stored) = stored_identity(&api, cluster, now).await else { return Err(error) };
            let name = if mode == TlsMode::SelfSigned { cluster.named("ca") } else { "the certificates".into() };
            failures.tolerate::<()>(&name, Err(error))?;
            stored
        }
    };
    if let (Some(CertificateStatus::Made { flaw, .. } | CertificateStatus::Given { flaw, .. }), Some((_, message))) =
        (&mut standing, failures.problems.first())
    {
        flaw.get_or_insert_with(|| Flaw::Unmaintained(message.clone()));
    }
    Ok(SecretState { identity: Some(identity), standing, problems: failures.problems })
}

/// Returns the identity in the operator's Secret, and the state of that one certificate.
async fn stored_identity(
    api: &Api<Secret>,
    cluster: &ValidatedCluster,
    now: Seconds,
) -> Result<(Identity, Option<CertificateStatus>), Error> {
    let (_, _, name) = cluster.secrets();
    let identity = complete(&name, &data_of(api.get_opt(&name).await?.as_ref()))?;
    let standing =
        given(&[Shown { secret: &name, identity: &identity, reader: &name, trusted: &identity.authorities }], false, now);
    Ok((identity, standing))
}

/// Reads the Secrets of mode Secret.
async fn provided(
    api: &Api<Secret>,
    cluster: &ValidatedCluster,
    now: Seconds,
) -> Result<(Identity, Option<CertificateStatus>), Error> {
    let (server, peer, operator) = cluster.secrets();
    let read = async |name: &str| complete(name, &data_of(api.get_opt(name).await?.as_ref()));
    let (at_server, at_peer, at_operator) = (read(&server).await?, read(&peer).await?, read(&operator).await?);
    let shown = [
        Shown { secret: &server, identity: &at_server, reader: &operator, trusted: &at_operator.authorities },
        Shown { secret: &peer, identity: &at_peer, reader: &peer, trusted: &at_peer.authorities },
        Shown { secret: &operator, identity: &at_operator, reader: &server, trusted: &at_server.authorities },
    ];
    let standing = given(&shown, false, now);
    Ok((at_operator, standing))
}

/// Fails if a Secret that the spec names is missing or incomplete. Changes nothing.
pub(crate) async fn check(client: &Client, cluster: &ValidatedCluster) -> Result<(), Error> {
    if cluster.spec.tls.mode == TlsMode::Secret {
        provided(&Api::namespaced(client.clone(), &cluster.namespace), cluster, crate::now().0.as_second()).await?;
    }
    Ok(())
}

/// What a user of the store needs to be let in by TLS: the authorities, and in mode SelfSigned a certificate that names the user, the stored one
/// while it serves. In the other modes that is for their own issuers to make. Without `user` there is no certificate.
///
/// # Errors
/// When the authority cannot be read, or does not sign.
pub async fn for_user(
    client: &Client,
    cluster: &ValidatedCluster,
    identity: Option<&Identity>,
    (user, stored): (Option<&str>, &Data),
    now: Seconds,
) -> Result<Data, Error> {
    let Some(identity) = identity else { return Ok(Data::new()) };
    let trusted = Data::from([("ca.crt".to_string(), identity.authorities.clone())]);
    let Some(user) = user.filter(|_| cluster.spec.tls.mode == TlsMode::SelfSigned) else { return Ok(trusted) };
    let (api, name): (Api<Secret>, _) = (Api::namespaced(client.clone(), &cluster.namespace), cluster.named("ca"));
    let authority = match read_authority(&name, api.get_opt(&name).await?.as_ref(), now) {
        Ok(Some(authority)) => authority,
        // The cluster's status reports the CA.
        _ if stored.contains_key("tls.crt") => return Ok(stored.clone()),
        unusable => return Err(unusable.err().unwrap_or(Error::NoAuthority(name))),
    };
    let leaf = certificates::Leaf { ending: "user", common_name: user.into(), names: Vec::new(), server: false };
    Ok(authority.leaf(&leaf, Seconds::from(cluster.spec.tls.certificate_days), Some(stored), now)?.0)
}

/// Reads the Secrets of a paused cluster, whose certificates the operator does not renew.
async fn existing(
    api: &Api<Secret>,
    cluster: &ValidatedCluster,
    now: Seconds,
) -> Result<(Identity, Option<CertificateStatus>), Error> {
    let (identity, standing) = stored_identity(api, cluster, now).await?;
    if cluster.spec.tls.mode != TlsMode::SelfSigned {
        return Ok((identity, standing));
    }
    let name = cluster.named("ca");
    let stored = api.get_opt(&name).await?;
    let authority = read_authority(&name, stored.as_ref(), now)?.ok_or_else(|| Error::NoAuthority(name.clone()))?;
    let (mut not_after, mut overdue) = (authority.not_after(), authority.is_due(now));
    for leaf in leaves(cluster) {
        let data = data_of(api.get_opt(&cluster.named(leaf.ending)).await?.as_ref());
        let certificate = data.get("tls.crt").map(|bytes| String::from_utf8_lossy(bytes)).unwrap_or_default();
        not_after = not_after.min(certificates::not_after(&certificate));
        overdue |= certificates::due(&certificate, now);
    }
    let server = data_of(api.get_opt(&cluster.secrets().0).await?.as_ref());
    let (flaw, switch_at) =
        (self_signed::flaw(cluster, &authority, stored.as_ref()), authority.switches_at(authority.asked(), &server));
    Ok((identity, Some(self_signed::status(&authority, not_after, switch_at, overdue, flaw))))
}

/// Creates `wanted`, or replaces `stored` if its data differs or it lacks a label or annotation.
/// Keeps the labels, annotations and finalizers that others have added.
pub async fn write(client: &Client, stored: Option<&Secret>, mut wanted: Secret) -> kube::Result<()> {
    if let Some(stored) = stored {
        let own = json!({"labels": wanted.labels(), "annotations": wanted.annotations()});
        let mut merged = json!({"labels": stored.labels(), "annotations": stored.annotations()});
        // Removes the keys that have left `spec.inheritedMetadata`.
        if let Some(changes) = build::inherited::changes(&stored.metadata, &own) {
            build::merge(&mut merged, &changes);
        }
        build::merge(&mut merged, &own);
        let merged: ObjectMeta = serde_json::from_value(merged).map_err(kube::Error::SerdeError)?;
        (wanted.metadata.labels, wanted.metadata.annotations) = (merged.labels, merged.annotations);
        wanted.metadata.finalizers.clone_from(&stored.metadata.finalizers);
        wanted.metadata.deletion_timestamp.clone_from(&stored.metadata.deletion_timestamp);
        if (&wanted.data, wanted.labels(), wanted.annotations()) == (&stored.data, stored.labels(), stored.annotations()) {
            return Ok(());
        }
    }
    put_secret(client, &wanted.namespace().unwrap_or_default(), stored, wanted).await
}

/// A Secret of this cluster, if it is there. One that a deleted cluster has left for this one is taken over.
async fn ours(api: &Api<Secret>, name: &str, cluster: &ValidatedCluster) -> Result<Option<Secret>, Error> {
    let Some(mut known) = api.get_opt(name).await? else { return Ok(None) };
    apply::is_ours(cluster, "Secret", &known.metadata)?;
    if apply::is_adopted(cluster, &known.metadata) {
        let ours = secret(cluster, name, "", Data::new(), BTreeMap::new()).metadata;
        (known.metadata.labels, known.metadata.owner_references) = (ours.labels, ours.owner_references);
        known.metadata.managed_fields = None;
        known = api.update(name, &known).await?;
    }
    Ok(Some(known))
}

/// The entries in which a Secret for clients lists the URLs.
const ENDPOINT_KEYS: [&str; 2] = ["endpoints", "externalEndpoints"];

/// Returns the entries with the cluster's URLs, which are separated by commas.
pub fn endpoint_entries(cluster: &ValidatedCluster) -> Data {
    let lists = ENDPOINT_KEYS.into_iter().zip([cluster.endpoints(), cluster.external_endpoints()]);
    lists.filter(|(_, urls)| !urls.is_empty()).map(|(key, urls)| (key.into(), urls.join(",").into_bytes())).collect()
}

/// Returns what a certificate's Secret holds besides the URLs.
fn credentials_of(secret: Option<&Secret>) -> Data {
    data_of(secret).into_iter().filter(|(key, _)| !ENDPOINT_KEYS.contains(&key.as_str())).collect()
}

/// Returns the Secret with the `credentials` of `leaf`. That for clients also lists the URLs.
fn leaf_secret(
    cluster: &ValidatedCluster,
    leaf: &build::Leaf,
    mut credentials: Data,
    annotations: BTreeMap<String, String>,
) -> Secret {
    if leaf.ending == "client-tls" {
        credentials.extend(endpoint_entries(cluster));
    }
    secret(cluster, &cluster.named(leaf.ending), "kubernetes.io/tls", credentials, annotations)
}

/// What a Secret holds.
pub fn data_of(secret: Option<&Secret>) -> Data {
    let entries = secret.and_then(|secret| secret.data.as_ref()).into_iter().flatten();
    entries.map(|(key, value)| (key.clone(), value.0.clone())).collect()
}

fn complete(secret: &str, data: &Data) -> Result<Identity, Error> {
    let get = |key: &str| {
        data.get(key)
            .filter(|value| !value.is_empty())
            .cloned()
            .ok_or_else(|| Error::Missing { secret: secret.into(), key: key.into() })
    };
    Ok(Identity { authorities: get("ca.crt")?, certificate: get("tls.crt")?, key: get("tls.key")? })
}

/// A Secret of the cluster's.
pub fn secret(cluster: &ValidatedCluster, name: &str, kind: &str, data: Data, annotations: BTreeMap<String, String>) -> Secret {
    let mut head = json!({
        "metadata": {"name": name, "namespace": cluster.namespace, "labels": build::labels(cluster), "annotations": annotations,
            "ownerReferences": [build::owner(cluster, true)]},
        "type": kind,
    });
    build::inherited::add_and_record(&cluster.spec.inherited_metadata, &mut head["metadata"]);
    let mut secret: Secret = serde_json::from_value(head).expect("the head of a secret is plain data");
    secret.data = Some(data.into_iter().map(|(key, value)| (key, ByteString(value))).collect());
    secret
}
