//! The condition CertificatesReady, and the validity that the status tells.

use super::{ConditionUpdate, StatusInput, finding, time};
use crate::crd::cluster::TlsMode;
use crate::crd::status::{ClusterStatus, TlsStatus};
use crate::names::Reason;
use crate::pki::secrets::{CertificateStatus, Flaw, LOST, ROTATE};

/// How certificates stand that the operator makes or hands over.
pub(super) fn validity(standing: Option<&CertificateStatus>) -> Option<TlsStatus> {
    let (not_after, authority_not_after, rotation, since, switch_at) = match standing? {
        CertificateStatus::Made { not_after, authority_not_after, rotation, since, switch_at, .. } => {
            (not_after, authority_not_after, rotation, since, switch_at)
        }
        CertificateStatus::Given { not_after, authority_not_after, handed: Some((rotation, since, switch_at)), .. } => {
            (not_after, authority_not_after, rotation, since, switch_at)
        }
        CertificateStatus::Given { .. } => return None,
    };
    Some(TlsStatus {
        not_after: time(*not_after),
        authority_not_after: time(*authority_not_after),
        rotation: rotation.as_str().into(),
        rotation_since: time(*since),
        rotation_deadline: switch_at.map(time),
    })
}

/// Returns the condition CertificatesReady. During a CA rotation, it gives the action and the deadline.
pub(super) fn ready(seen: &StatusInput<'_>) -> ConditionUpdate {
    let condition = health(seen);
    let Some((since, deadline)) = validity(seen.standing).and_then(|tls| Some((tls.rotation_since.0, tls.rotation_deadline?.0)))
    else {
        return condition;
    };
    let completion = match seen.cluster.spec.tls.mode {
        TlsMode::CertManager => format!("delete secret {}", seen.cluster.secrets().0),
        _ => format!("set the annotation {ROTATE} to a new value with the prefix \"now\""),
    };
    let action = format!(
        "members switch to a new CA at {deadline}. Before then, restart the clients that have not loaded ca.crt since {since}, such \
        as kube-apiserver. Afterwards, {completion} to switch at once"
    );
    match condition.status {
        Some(true) => finding(condition.kind, true, Reason::Announcing, action),
        _ => ConditionUpdate { message: format!("{}. Also, {action}", condition.message), ..condition },
    }
}

/// Returns the warning event for a new or changed deadline of a CA rotation.
pub(super) fn news(old: &ClusterStatus, new: &ClusterStatus) -> Option<(bool, String, String)> {
    let deadline = |status: &ClusterStatus| status.tls.as_ref()?.rotation_deadline.clone();
    deadline(new).filter(|_| deadline(new) != deadline(old))?;
    let condition = new.conditions.iter().find(|condition| condition.type_ == "CertificatesReady")?;
    Some((true, Reason::Announcing.as_str().into(), condition.message.clone()))
}

fn health(seen: &StatusInput<'_>) -> ConditionUpdate {
    let found = |status, reason: Reason, message: String| finding("CertificatesReady", status, reason, message);
    match (seen.cluster.spec.tls.mode, seen.standing) {
        (TlsMode::Disabled, _) => found(true, Reason::Disabled, "the cluster uses no certificates".into()),
        (_, Some(CertificateStatus::Given { flaw: Some(flaw), .. } | CertificateStatus::Made { flaw: Some(flaw), .. })) => {
            let (reason, message) = words(flaw, seen.observed.now);
            found(false, reason, message)
        }
        (TlsMode::Secret, _) => found(true, Reason::Provided, "the cluster uses the certificates in spec.tls.secretRefs".into()),
        (TlsMode::CertManager, _) => found(true, Reason::Issued, "cert-manager has issued all certificates".into()),
        (TlsMode::SelfSigned, Some(CertificateStatus::Made { not_after, overdue: true, .. })) => {
            let until = time(*not_after).0;
            let message = format!(
                "certificates expire at {until} and are not renewed while spec.paused is true: set it to false before then"
            );
            found(false, Reason::RenewalPaused, message)
        }
        (TlsMode::SelfSigned, Some(CertificateStatus::Made { not_after, authority_not_after, .. }))
            if *not_after.min(authority_not_after) <= seen.observed.now =>
        {
            let at = time(*not_after.min(authority_not_after)).0;
            found(false, Reason::Expired, format!("the certificates expired at {at}: wait while the operator replaces them"))
        }
        (TlsMode::SelfSigned, standing) => {
            let step = if let Some(CertificateStatus::Made { rotation, .. }) = standing { rotation.as_str() } else { "Steady" };
            finding("CertificatesReady", true, step, "certificates are valid and renewed automatically")
        }
    }
}

fn words(flaw: &Flaw, now: i64) -> (Reason, String) {
    match flaw {
        Flaw::Unmaintained(why) => (Reason::CertificatesFailed, why.clone()),
        Flaw::Deleting { secret } => {
            let message = format!(
                "secret {secret}, which holds the CA's key, is being deleted. Once it is gone, a rotation to a new CA starts: to keep \
                    this CA, save the Secret now and restore it afterwards"
            );
            (Reason::AuthorityLost, message)
        }
        Flaw::KeyLost { secret } => {
            (Reason::AuthorityLost, format!("the CA's key in secret {secret} was lost, so a rotation to a new CA has started"))
        }
        Flaw::Lost { secret, trust, revocations } => {
            let trust = trust.then_some(
                "the CA's key and the members' certificate were lost, and a new CA replaced them without an overlap. Running clients \
                    cannot connect: restart them with the files of their current Secrets.",
            );
            let revocations = revocations.then_some(
                "the record of revocations was lost, so revoked certificates may be accepted, and a restore brings back deleted \
                    users: check the cluster's users.",
            );
            let losses = Vec::from_iter(trust.into_iter().chain(revocations));
            let message =
                format!("Secrets were deleted: {} Then run `kubectl annotate secret {secret} {LOST}-`", losses.join(" Also, "));
            (Reason::SecretsLost, message)
        }
        Flaw::Ends { secret, at, by_authority } => {
            let (word, reason) = if *at <= now { ("expired", Reason::Expired) } else { ("expires", Reason::Expiring) };
            let at = time(*at).0;
            let message = match by_authority {
                false => format!("the certificate in secret {secret} {word} at {at}: check why it is not renewed"),
                true => format!(
                    "the CA of the certificate in secret {secret} {word} at {at}, and the certificate with it: renew the CA, then the \
                        certificate"
                ),
            };
            (reason, message)
        }
        Flaw::Unknown { secret, reader } => {
            let message = format!(
                "the certificate in secret {secret} is rejected by pods that use secret {reader}: add the CA that signed it to ca.crt \
                    there"
            );
            (Reason::AuthorityUnknown, message)
        }
        Flaw::NoBundle { map, key } => {
            let message = format!("configmap {map} has no certificates in its entry {key}: check spec.tls.caBundleRef");
            (Reason::BundleMissing, message)
        }
        Flaw::Outlives { secret, at } => {
            let message = format!(
                "the CA of the certificate in secret {secret} expires at {}, before the certificate is renewed: once the issuer has its \
                    next CA, renew the certificate (cmctl renew)",
                time(*at).0
            );
            (Reason::AuthorityEndsFirst, message)
        }
    }
}
