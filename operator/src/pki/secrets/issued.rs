//! Secrets of mode CertManager. cert-manager fills those that end in `-issued`; the operator hands their content over to the ones that
//! members and clients read, which have the names of mode SelfSigned (`certificates::issued` decides when).

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client, ResourceExt};

use super::standing::{Flaw, Shown, given};
use super::{CertificateStatus, Error, Failures, SINCE, complete, credentials_of, data_of, leaf_secret, ours, write};
use crate::build::{self, issued_name};
use crate::crd::cluster::BundleReference;
use crate::kubernetes::apply::{Applied, apply};
use crate::kubernetes::write::Write;
use crate::member_client::Identity;
use crate::pki::certificates::bundle::Bundle;
use crate::pki::certificates::issued::{Handed, hand_over};
use crate::pki::certificates::{Rotation, leaves};
use crate::spec::ValidatedCluster;
use crate::view::Seconds;

/// Asks cert-manager for the certificates, and hands over what it has issued.
pub(super) async fn ensure(
    client: &Client,
    (applied, cluster): (&Applied, &ValidatedCluster),
    failures: &mut Failures,
    now: Seconds,
) -> Result<(Identity, Option<CertificateStatus>), Error> {
    for certificate in build::certificates(cluster) {
        let name = certificate["metadata"]["name"].as_str().unwrap_or_default();
        failures.tolerate(name, apply(client, cluster, applied, &certificate).await)?;
    }
    let api: Api<Secret> = Api::namespaced(client.clone(), &cluster.namespace);
    let leaves = leaves(cluster);
    let (mut stored, mut unwritable) = (Vec::new(), Vec::new());
    for leaf in &leaves {
        let (name, issued_name) = (cluster.named(leaf.ending), issued_name(cluster, leaf.ending));
        let issued = failures.tolerate(&issued_name, ours(&api, &issued_name, cluster).await)?.flatten();
        let issued = issued.filter(|secret| secret.metadata.deletion_timestamp.is_none());
        if let Some(issued) = &issued {
            failures.tolerate(&issued_name, own(&api, cluster, issued.clone()).await)?;
        }
        let used = failures.tolerate(&name, ours(&api, &name, cluster).await)?;
        unwritable.extend(used.is_none().then_some(name));
        let used = used.flatten();
        stored.push((used.clone(), used.map(|secret| credentials_of(Some(&secret))), issued.map(|secret| data_of(Some(&secret)))));
    }
    let (more, lacks) = named(client, cluster).await?;
    let handed = leaves.iter().zip(&stored).map(|(leaf, (_, used, issued))| Handed {
        to_clients: leaf.ending == "server-tls",
        used: used.as_ref(),
        issued: issued.as_ref(),
    });
    let since = |secret: &Option<Secret>| secret.as_ref()?.annotations().get(SINCE)?.parse::<Seconds>().ok();
    let known: Option<Vec<Seconds>> = stored.iter().map(|(secret, ..)| since(secret)).collect();
    let known = known.and_then(|times| times.into_iter().max());
    let in_use = hand_over(&handed.collect::<Vec<_>>(), &more, known, now)
        .map_err(|at| Error::Pending(issued_name(cluster, leaves[at].ending)))?;
    let mut identities = Vec::new();
    for ((leaf, data), (known, used, _)) in leaves.iter().zip(&in_use.secrets).zip(&stored) {
        let name = cluster.named(leaf.ending);
        // The newest time counts. It advances while one Secret is rejected, which must not rewrite the others.
        let since = since(known).filter(|_| used.as_ref() == Some(data)).unwrap_or(in_use.since);
        let next = leaf_secret(cluster, leaf, data.clone(), BTreeMap::from([(SINCE.into(), since.to_string())]));
        if !unwritable.contains(&name) {
            failures.tolerate(&name, write(client, known.as_ref(), next).await)?;
        }
        identities.push((complete(&name, data)?, name));
    }
    let shown =
        identities.iter().map(|(identity, name)| Shown { secret: name, identity, reader: name, trusted: &identity.authorities });
    let mut standing = given(&shown.collect::<Vec<_>>(), true, now);
    if let Some(CertificateStatus::Given { handed, flaw, .. }) = &mut standing {
        *flaw = flaw.take().or(lacks);
        *handed = Some((if in_use.waits { Rotation::Announcing } else { Rotation::Steady }, in_use.since, in_use.switch_at));
    }
    let operator = cluster.named("operator-tls");
    let (identity, _) = identities.into_iter().find(|(_, name)| *name == operator).expect("the operator has a certificate");
    Ok((identity, standing))
}

/// The authorities that the user names, or what is wrong with that.
async fn named(client: &Client, cluster: &ValidatedCluster) -> Result<(Bundle, Option<Flaw>), Error> {
    let Some(BundleReference { name, key }) = &cluster.spec.tls.ca_bundle_ref else { return Ok((Bundle::default(), None)) };
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), &cluster.namespace);
    let text = maps.get_opt(name).await?.and_then(|map| map.data?.remove(key)).unwrap_or_default();
    let bundle = Bundle::read(text.as_bytes());
    let lacks = (bundle == Bundle::default()).then(|| Flaw::NoBundle { map: name.clone(), key: key.clone() });
    Ok((bundle, lacks))
}

/// Makes a Secret that cert-manager has made go with the cluster: by itself it leaves it, and the keys in it, behind.
async fn own(api: &Api<Secret>, cluster: &ValidatedCluster, mut secret: Secret) -> kube::Result<()> {
    if secret.owner_references().iter().any(|owner| owner.uid == cluster.uid) {
        return Ok(());
    }
    let owner = serde_json::from_value(build::owner(cluster, false)).expect("an owner reference is plain data");
    secret.owner_references_mut().push(owner);
    secret.metadata.managed_fields = None;
    api.update(&secret.name_any(), &secret).await.map(drop)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};

    use super::*;
    use crate::kubernetes::fake::Fake;
    use crate::pki::certificates::Data;
    use crate::pki::certificates::bundle::tests::Signer;
    use crate::spec::tests::sample;
    use crate::spec::validate;

    const DAY: Seconds = 86_400;
    const NOW: Seconds = 1_800_000_000;
    const PATH: &str = "/api/v1/namespaces/ns/secrets/";

    /// As cert-manager makes it: with the labels that it was given, and nobody's.
    fn put(fake: &Fake, cluster: &ValidatedCluster, name: &str, signer: &Signer) {
        let (certificate, key) = signer.leaf(&["a"], NOW - DAY, NOW + 89 * DAY);
        let parts = [("tls.crt", certificate), ("tls.key", key), ("ca.crt", signer.pem.clone())];
        let data: Data = parts.into_iter().map(|(key, text)| (key.to_string(), text.into_bytes())).collect();
        let mut made = crate::pki::secrets::secret(cluster, name, "kubernetes.io/tls", data, BTreeMap::new());
        made.metadata.owner_references = None;
        fake.put(&format!("{PATH}{name}"), serde_json::to_value(made).unwrap());
    }

    fn get(fake: &Fake, name: &str) -> Secret {
        serde_json::from_value(fake.get(&format!("{PATH}{name}")).unwrap()).unwrap()
    }

    /// A cluster whose Secrets cert-manager filled itself, as 2790dfe had it, one of them since the issuer's authority was renewed. It
    /// keeps its certificates, everybody trusts both authorities at once, and private keys go with the cluster.
    #[tokio::test]
    async fn secrets_of_before_are_taken_over() {
        let (fake, mut object) = (Fake::default(), sample());
        object.spec.tls = serde_json::from_value(json!({"mode": "CertManager", "issuerRef": {"name": "own"}})).unwrap();
        let cluster = validate(&object, Some("q:1")).unwrap();
        let (client, applied) = (fake.client().await, Applied::default());
        let pending = ensure(&client, (&applied, &cluster), &mut Failures::default(), NOW).await.err();
        assert!(matches!(&pending, Some(Error::Pending(name)) if name == "kv-server-tls-issued"), "{pending:?}");
        let (old, new) = (Signer::new(NOW - 60 * DAY, NOW + 300 * DAY), Signer::new(NOW - DAY, NOW + 360 * DAY));
        let names = ["kv-server-tls", "kv-peer-tls", "kv-client-tls", "kv-operator-tls"];
        names.into_iter().zip([&new, &old, &old, &old]).for_each(|(name, signer)| put(&fake, &cluster, name, signer));
        let before = names.map(|name| get(&fake, name));
        let (identity, standing) = ensure(&client, (&applied, &cluster), &mut Failures::default(), NOW).await.unwrap();
        assert_eq!(identity.certificate, before[3].data.as_ref().unwrap()["tls.crt"].0);
        assert!(
            matches!(standing, Some(CertificateStatus::Given { flaw: None, handed: Some((Rotation::Steady, NOW, None)), .. })),
            "{standing:?}"
        );
        for (name, before) in names.into_iter().zip(&before) {
            let now = get(&fake, name);
            let (data, was) = (now.data.clone().unwrap(), before.data.as_ref().unwrap());
            assert_eq!((&data["tls.crt"], &data["tls.key"]), (&was["tls.crt"], &was["tls.key"]));
            let trusted = Bundle::read(&data["ca.crt"].0);
            assert!([&old, &new].into_iter().all(|signer| trusted.covers(&Bundle::read(signer.pem.as_bytes()))));
            assert_eq!(now.owner_references()[0].uid, cluster.uid);
        }
        // What cert-manager issues from now on: by the old authority it is used at once, by the new one it waits.
        put(&fake, &cluster, "kv-client-tls-issued", &old);
        put(&fake, &cluster, "kv-peer-tls-issued", &new);
        let (_, standing) = ensure(&client, (&applied, &cluster), &mut Failures::default(), NOW + 60).await.unwrap();
        assert!(
            matches!(standing, Some(CertificateStatus::Given { handed: Some((Rotation::Announcing, NOW, None)), .. })),
            "{standing:?}"
        );
        let pair = |name: &str| get(&fake, name).data.unwrap()["tls.key"].clone();
        assert_eq!(pair("kv-client-tls"), pair("kv-client-tls-issued"));
        assert_ne!(pair("kv-peer-tls"), pair("kv-peer-tls-issued"));
        assert_eq!(get(&fake, "kv-peer-tls-issued").owner_references()[0].uid, cluster.uid);
        // Authorities that the user names are trusted, and missed when they are not there.
        object.spec.tls.ca_bundle_ref = Some(serde_json::from_value(json!({"name": "roots"})).unwrap());
        let cluster = validate(&object, Some("q:1")).unwrap();
        let (_, standing) = ensure(&client, (&applied, &cluster), &mut Failures::default(), NOW + 120).await.unwrap();
        assert!(matches!(standing, Some(CertificateStatus::Given { flaw: Some(Flaw::NoBundle { .. }), .. })), "{standing:?}");
        let root = Signer::new(NOW - DAY, NOW + 300 * DAY);
        fake.put("/api/v1/namespaces/ns/configmaps/roots", json!({"metadata": {"name": "roots"}, "data": {"ca.crt": root.pem}}));
        let (_, standing) = ensure(&client, (&applied, &cluster), &mut Failures::default(), NOW + 180).await.unwrap();
        assert!(matches!(standing, Some(CertificateStatus::Given { flaw: None, .. })), "{standing:?}");
        assert!(Bundle::read(&get(&fake, "kv-client-tls").data.unwrap()["ca.crt"].0).covers(&Bundle::read(root.pem.as_bytes())));
        let certificate: Value = fake.get("/apis/cert-manager.io/v1/namespaces/ns/certificates/kv-peer-tls").unwrap();
        assert_eq!(certificate["spec"]["secretName"], json!("kv-peer-tls-issued"));
    }
}
