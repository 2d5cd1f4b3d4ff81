//! Secrets of mode SelfSigned: the CA and the four certificates that it signs.
//!
//! A missing CA is a first installation only if no other Secret trusts one and the status records none.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};

use super::{
    CertificateStatus, Error, Failures, Flaw, ROTATE, SINCE, complete, credentials_of, data_of, leaf_secret, ours, revocations,
    secret, write,
};
use crate::crd::QuorateCluster;
use crate::member_client::Identity;
use crate::pki::certificates::{self, Authority, Data, Leaf, Rotation, leaves};
use crate::spec::ValidatedCluster;
use crate::view::Seconds;

/// The annotation of the CA's Secret that lists what deleted Secrets have cost. The user removes it.
pub const LOST: &str = "quorate.io/lost";
/// In [`LOST`]: members present a certificate that running clients do not trust.
const TRUST: &str = "trust";
/// In [`LOST`]: the record of revocations and its copy are gone.
const REVOCATIONS: &str = "revocations";

/// A certificate's Secret as it was read.
struct Stored {
    leaf: Leaf,
    secret: Option<Secret>,
    data: Data,
    /// False if the Secret is foreign or could not be read.
    is_writable: bool,
}

/// Creates, renews and rotates the CA and the certificates.
pub(super) async fn ensure(
    client: &Client,
    (object, cluster): (&QuorateCluster, &ValidatedCluster),
    failures: &mut Failures,
    now: Seconds,
) -> Result<(Identity, Option<CertificateStatus>), Error> {
    let (api, name): (Api<Secret>, _) = (Api::namespaced(client.clone(), &cluster.namespace), cluster.named("ca"));
    let ca = ours(&api, &name, cluster).await?;
    let persisted = read_authority(&name, ca.as_ref(), now)?;
    let mut stored = Vec::new();
    for leaf in leaves(cluster) {
        let name = cluster.named(leaf.ending);
        let found = match ours(&api, &name, cluster).await {
            // This Secret may hold the last copy of the CA's certificate.
            Err(error @ Error::Kube(_)) if persisted.is_none() => return Err(error),
            found => failures.tolerate(&name, found)?,
        };
        let (is_writable, secret) = (found.is_some(), found.flatten());
        stored.push(Stored { leaf, data: credentials_of(secret.as_ref()), secret, is_writable });
    }
    let [server, peer, _, operator] = &stored[..] else { unreachable!("a cluster has four certificates") };
    let asked = object.annotations().get(ROTATE).cloned().unwrap_or_default();
    let known =
        persisted.clone().or_else(|| stored.iter().find_map(|one| Authority::without_key(one.data.get("ca.crt")?, &asked, now)));

    // The next CA must not sign before the members' Secrets have announced it for the whole period.
    let announcing = persisted.as_ref().filter(|known| known.rotation() == Rotation::Announcing && now < known.not_after());
    let lagging: Vec<_> =
        [server, peer].into_iter().filter(|one| announcing.is_some_and(|ca| !ca.is_trusted_by(&one.data))).collect();
    let mut authority = match announcing.filter(|_| !lagging.is_empty()) {
        Some(held) => held.clone(),
        None => {
            let known = known.clone().map(|known| known.skip_useless_wait(cluster, &server.data, now)).transpose()?;
            Authority::advance(known, cluster, &asked, now)?
        }
    };

    // A cluster that comes from mode Secret never had these Secrets.
    let was_installed = object.status.as_ref().is_some_and(|status| status.secrets.is_some());
    let mut lost = losses(ca.as_ref());
    let replaces_server = server.is_writable && authority.has_lost_key() && !authority.accepts(&server.data);
    lost.extend((replaces_server || (known.is_none() && was_installed)).then_some(TRUST));
    if was_installed && operator.is_writable && operator.secret.is_none() && !revocations::is_recorded(&api, cluster).await? {
        lost.insert(REVOCATIONS);
    }
    let to_secret = |authority: &Authority, ca: Option<&Secret>| {
        let mut notes = BTreeMap::from([(SINCE.into(), authority.since().to_string()), (ROTATE.into(), authority.asked().into())]);
        notes.extend((!lost.is_empty()).then(|| (LOST.into(), Vec::from_iter(lost.iter().copied()).join(","))));
        let data = if persisted.as_ref() == Some(authority) { data_of(ca) } else { authority.data() };
        secret(cluster, &name, "Opaque", data, notes)
    };
    let written = write(client, ca.as_ref(), to_secret(&authority, ca.as_ref())).await;
    // A key that is not stored must sign nothing.
    match persisted.as_ref().filter(|persisted| !persisted.signer().1.is_empty()) {
        None => written?,
        Some(persisted) => {
            if failures.tolerate(&name, written)?.is_none() {
                authority = persisted.clone();
            }
        }
    }

    let (mut not_after, mut identity, mut are_members_written) = (authority.not_after(), Data::new(), true);
    for one in &stored {
        let name = cluster.named(one.leaf.ending);
        let (wanted, mut until) =
            authority.leaf(&one.leaf, Seconds::from(cluster.spec.tls.certificate_days), Some(&one.data), now)?;
        let object = leaf_secret(cluster, &one.leaf, wanted.clone(), BTreeMap::new());
        if !one.is_writable || failures.tolerate(&name, write(client, one.secret.as_ref(), object).await)?.is_none() {
            are_members_written &= !one.leaf.server;
            until = one.data.get("tls.crt").and_then(|pem| certificates::serial_and_end(pem)).map_or(until, |(_, end)| end);
        }
        not_after = not_after.min(until);
        if one.leaf == operator.leaf {
            identity = wanted;
        }
    }
    let ca = api.get_opt(&name).await?;
    if are_members_written && lagging.iter().any(|one| one.secret.is_some()) {
        authority.restart_step(now);
        failures.tolerate(&name, write(client, ca.as_ref(), to_secret(&authority, ca.as_ref())).await)?;
    }

    let (flaw, switch_at) = (flaw(cluster, &authority, ca.as_ref()), authority.switches_at(&asked, &server.data));
    Ok((complete(&cluster.named(operator.leaf.ending), &identity)?, Some(status(&authority, not_after, switch_at, false, flaw))))
}

/// Returns the most urgent problem of `authority`, which is stored in the Secret `ca`.
pub(super) fn flaw(cluster: &ValidatedCluster, authority: &Authority, ca: Option<&Secret>) -> Option<Flaw> {
    let (secret, lost) = (cluster.named("ca"), losses(ca));
    if !lost.is_empty() {
        Some(Flaw::Lost { secret, trust: lost.contains(TRUST), revocations: lost.contains(REVOCATIONS) })
    } else if authority.has_lost_key() {
        Some(Flaw::KeyLost { secret })
    } else {
        ca?.metadata.deletion_timestamp.as_ref().map(|_| Flaw::Deleting { secret })
    }
}

fn losses(ca: Option<&Secret>) -> BTreeSet<&'static str> {
    let noted = ca.and_then(|ca| ca.annotations().get(LOST)).map_or("", String::as_str);
    [TRUST, REVOCATIONS].into_iter().filter(|loss| noted.split(',').any(|noted| noted == *loss)).collect()
}

/// Returns the CA in the Secret `stored`, unless that is missing or empty.
pub(super) fn read_authority(name: &str, stored: Option<&Secret>, now: Seconds) -> Result<Option<Authority>, Error> {
    let note = |key: &str| stored.and_then(|secret| secret.annotations().get(key)).cloned().unwrap_or_default();
    Ok(Authority::read(name, Some(&data_of(stored)), note(SINCE).parse().unwrap_or(now), &note(ROTATE))?)
}

pub(super) fn status(
    authority: &Authority,
    not_after: Seconds,
    switch_at: Option<Seconds>,
    overdue: bool,
    flaw: Option<Flaw>,
) -> CertificateStatus {
    let (authority_not_after, rotation) = (authority.not_after(), authority.rotation());
    CertificateStatus::Made { not_after, authority_not_after, rotation, since: authority.since(), switch_at, overdue, flaw }
}
