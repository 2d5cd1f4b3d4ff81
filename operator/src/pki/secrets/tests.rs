//! Secrets that are deleted, emptied, foreign or rejected, against the fake API server.

use super::*;
use crate::crd::status::{ClusterStatus, SecretsStatus};
use crate::kubernetes::fake::Fake;
use crate::pki::certificates::Rotation;
use crate::pki::certificates::bundle::Bundle;
use crate::spec::tests::sample;
use crate::spec::validate;

const DAY: Seconds = 86_400;
const START: Seconds = 1_800_000_000;
const ALL: [&str; 6] = ["ca", "server-tls", "peer-tls", "client-tls", "operator-tls", "revoked"];

/// A formed cluster in mode SelfSigned.
struct Installed {
    fake: Fake,
    client: Client,
    object: QuorateCluster,
    now: Seconds,
}

fn path(ending: &str) -> String {
    format!("/api/v1/namespaces/ns/secrets/kv-{ending}")
}

fn trusts(reader: &Data, shown: &[u8]) -> bool {
    Bundle::read(&reader["ca.crt"]).vouches(shown).is_some()
}

fn flaw(state: &SecretState) -> Option<&Flaw> {
    let (CertificateStatus::Made { flaw, .. } | CertificateStatus::Given { flaw, .. }) = state.standing.as_ref().unwrap();
    flaw.as_ref()
}

fn rotation(state: &SecretState) -> Option<Rotation> {
    if let Some(CertificateStatus::Made { rotation, .. }) = state.standing { Some(rotation) } else { None }
}

fn switch_at(state: &SecretState) -> Option<Seconds> {
    if let Some(CertificateStatus::Made { switch_at, .. }) = state.standing { switch_at } else { None }
}

impl Installed {
    async fn new() -> Self {
        let fake = Fake::default();
        let mut cluster = Self { client: fake.client().await, fake, object: sample(), now: START };
        let first = cluster.after(0).await;
        assert_eq!((flaw(&first), first.problems.len()), (None, 0));
        let secrets = Some(SecretsStatus { client: "kv-client-tls".into() });
        cluster.object.status = Some(ClusterStatus { cluster_id: Some("1".into()), secrets, ..ClusterStatus::default() });
        cluster
    }

    fn validated(&self) -> ValidatedCluster {
        validate(&self.object, Some("q:1")).unwrap()
    }

    async fn try_after(&mut self, seconds: Seconds) -> Result<SecretState, Error> {
        self.now += seconds;
        let (cluster, cache) = (self.validated(), SecretCache::default());
        // Every failure counts as lasting.
        cache.failing.lasts(&cluster.uid, 0);
        ensure(&self.client, (&Applied::default(), &cache), &self.object, &cluster, self.now).await
    }

    async fn after(&mut self, seconds: Seconds) -> SecretState {
        self.try_after(seconds).await.unwrap()
    }

    fn data(&self, ending: &str) -> Data {
        data_of(Some(&serde_json::from_value(self.fake.get(&path(ending)).unwrap()).unwrap()))
    }

    fn edit(&self, ending: &str, patch: &serde_json::Value) {
        let mut secret = self.fake.get(&path(ending)).unwrap();
        build::merge(&mut secret, patch);
        self.fake.put(&path(ending), secret);
    }

    fn rotate(&mut self, request: &str) {
        self.object.annotations_mut().insert(ROTATE.into(), request.into());
    }

    /// Returns true if a client with the files `client` and the members accept each other.
    fn connects(&self, client: &Data) -> bool {
        let server = self.data("server-tls");
        trusts(client, &server["tls.crt"]) && trusts(&server, &client["tls.crt"])
    }

    async fn revoked(&self, change: impl FnOnce(&mut revocations::Revocations)) -> revocations::Revocations {
        revocations::update(&self.client, &self.validated(), change).await.unwrap()
    }
}

#[tokio::test]
async fn deleted_or_emptied_ca_starts_a_rotation_with_the_full_overlap() {
    let emptied = [json!({"data": null}), json!({"data": {"ca.key": null}}), json!({"data": {"ca.crt": "", "ca.key": ""}})];
    for patch in emptied.iter().map(Some).chain([None]) {
        let mut cluster = Installed::new().await;
        // An old request to hurry has been served, and must not shorten this rotation.
        cluster.rotate("now-1");
        cluster.edit("ca", &json!({"metadata": {"annotations": {ROTATE: "now-1"}}}));
        let old = cluster.data("client-tls");
        patch.map_or_else(|| cluster.fake.remove(&path("ca")), |patch| cluster.edit("ca", patch));
        let state = cluster.after(DAY).await;
        assert_eq!((flaw(&state), switch_at(&state)), (Some(&Flaw::KeyLost { secret: "kv-ca".into() }), Some(START + 83 * DAY)));
        let (restarted, writes) = (cluster.data("client-tls"), cluster.fake.writes().len());
        assert_eq!(rotation(&cluster.after(82 * DAY - 1).await), Some(Rotation::Announcing));
        assert!(cluster.connects(&old) && cluster.fake.writes().len() == writes);
        // One pass replaces the certificates, and the next ends the announcement.
        cluster.after(1).await;
        let state = cluster.after(1).await;
        assert_eq!((rotation(&state), flaw(&state)), (Some(Rotation::Retiring), None));
        assert!(cluster.connects(&restarted) && !cluster.connects(&old));
        assert_eq!(rotation(&cluster.after(91 * DAY).await), Some(Rotation::Steady));
    }
}

#[tokio::test]
async fn certificates_of_a_lost_ca_are_replaced_before_they_expire() {
    let mut cluster = Installed::new().await;
    let old = cluster.data("client-tls");
    cluster.fake.remove(&path("ca"));
    let state = cluster.after(59 * DAY).await;
    assert_eq!((flaw(&state), switch_at(&state)), (Some(&Flaw::KeyLost { secret: "kv-ca".into() }), Some(START + 83 * DAY)));
    cluster.after(24 * DAY - 1).await;
    assert!(cluster.connects(&old));
    cluster.after(1).await;
    assert!(!cluster.connects(&old) && cluster.connects(&cluster.data("client-tls")));
    assert_eq!(flaw(&cluster.after(60).await), None);
}

/// Deletes every set of Secrets in every step of a rotation.
#[tokio::test]
async fn any_deletion_keeps_clients_and_revocations_or_reports_the_loss() {
    for steps in 0..3 {
        let mut cluster = Installed::new().await;
        cluster.revoked(|revoked| _ = revoked.users.insert("gone".into())).await;
        cluster.rotate(if steps > 0 { "now" } else { "" });
        let mut client = Data::new();
        for step in 0..steps.max(1) {
            cluster.after(600).await;
            if step == 0 {
                client = cluster.data("client-tls");
            }
        }
        let saved = ALL.map(|ending| cluster.fake.get(&path(ending)).unwrap());
        for set in 1..1 << ALL.len() {
            let deleted: Vec<_> = ALL.into_iter().enumerate().filter(|(at, _)| set >> at & 1 == 1).map(|(_, name)| name).collect();
            ALL.iter().zip(&saved).for_each(|(ending, secret)| cluster.fake.put(&path(ending), secret.clone()));
            deleted.iter().for_each(|ending| cluster.fake.remove(&path(ending)));
            let state = cluster.after(1).await;
            let has = |ending| deleted.contains(&ending);
            let (trust, revocations) = (has("ca") && has("server-tls"), has("revoked") && has("operator-tls"));
            let context = format!("{deleted:?} after {steps} steps: {:?}", flaw(&state));
            match flaw(&state) {
                Some(lost @ Flaw::Lost { .. }) => assert_eq!(*lost, Flaw::Lost { secret: "kv-ca".into(), trust, revocations }),
                other => assert!(!trust && !revocations && other.is_some() == has("ca"), "{context}"),
            }
            assert_eq!(cluster.connects(&client), !trust, "{context}");
            assert_eq!(cluster.revoked(|_| ()).await.users.is_empty(), revocations, "{context}");
            assert!(
                ["client-tls", "operator-tls", "peer-tls"].iter().all(|name| cluster.connects(&cluster.data(name))),
                "{context}"
            );
            assert!(state.problems.is_empty() && cluster.data("revoked").contains_key(build::CRL), "{context}");
        }
    }
}

#[tokio::test]
async fn lost_trust_is_reported_until_the_annotation_is_removed() {
    let mut cluster = Installed::new().await;
    cluster.fake.remove(&path("ca"));
    cluster.fake.remove(&path("server-tls"));
    for wait in [1, 600, 40 * DAY] {
        assert!(matches!(flaw(&cluster.after(wait).await), Some(Flaw::Lost { trust: true, .. })));
    }
    cluster.edit("ca", &json!({"metadata": {"annotations": {LOST: null}}}));
    assert_eq!(flaw(&cluster.after(1).await), None);
}

#[tokio::test]
async fn switch_from_provided_secrets_reports_no_loss() {
    let mut cluster = Installed::new().await;
    ALL.iter().for_each(|ending| cluster.fake.remove(&path(ending)));
    cluster.object.status.as_mut().unwrap().secrets = None;
    assert_eq!(flaw(&cluster.after(1).await), None);
}

#[tokio::test]
async fn missing_ca_is_not_replaced_while_the_other_secrets_are_unreadable() {
    let mut cluster = Installed::new().await;
    let old = cluster.data("client-tls");
    cluster.fake.remove(&path("ca"));
    cluster.fake.fail_reads("-tls");
    let failed = cluster.try_after(1).await;
    cluster.fake.accept_all();
    assert!(matches!(flaw(&cluster.after(1).await), Some(Flaw::KeyLost { .. })));
    assert!(failed.is_err() && cluster.connects(&old));
}

#[tokio::test]
async fn failed_request_is_reported_only_once_it_has_lasted() {
    let cluster = Installed::new().await;
    let (applied, cache, validated) = (Applied::default(), SecretCache::default(), cluster.validated());
    let run = async |seconds| ensure(&cluster.client, (&applied, &cache), &cluster.object, &validated, START + seconds).await;
    cluster.fake.fail_reads("kv-client-tls");
    let error = run(0).await.err().expect("the first failure is retried");
    assert_eq!(crate::error::reason_of(&error.into()), (Reason::KubernetesFailed, false));
    assert_eq!(run(30).await.unwrap().problems[0].0, Reason::KubernetesFailed);
}

#[tokio::test]
async fn terminating_ca_is_reported_and_keeps_its_finalizer() {
    let mut cluster = Installed::new().await;
    let held = json!({"deletionTimestamp": "2027-01-01T00:00:00Z", "finalizers": ["x/hold"], "labels": {"team": "a"}});
    cluster.edit("ca", &json!({"metadata": held}));
    cluster.rotate("please");
    assert_eq!(flaw(&cluster.after(1).await), Some(&Flaw::Deleting { secret: "kv-ca".into() }));
    let metadata = cluster.fake.get(&path("ca")).unwrap()["metadata"].take();
    assert!(
        cluster.data("ca").contains_key("next.key") && metadata["finalizers"][0] == "x/hold" && metadata["labels"]["team"] == "a"
    );
}

#[tokio::test]
async fn user_keeps_its_certificate_while_the_ca_is_missing_and_through_the_overlap() {
    let mut cluster = Installed::new().await;
    let identity = cluster.after(0).await.identity;
    let user = async |cluster: &Installed, stored: &Data| {
        for_user(&cluster.client, &cluster.validated(), identity.as_ref(), (Some("app"), stored), cluster.now).await
    };
    let old = user(&cluster, &Data::new()).await.unwrap();
    cluster.fake.remove(&path("ca"));
    assert_eq!(user(&cluster, &old).await.unwrap(), old);
    assert!(user(&cluster, &Data::new()).await.is_err());
    cluster.after(1).await;
    assert_eq!(user(&cluster, &old).await.unwrap()["tls.crt"], old["tls.crt"]);
    assert!(cluster.connects(&user(&cluster, &Data::new()).await.unwrap()));
}

#[tokio::test]
async fn rejected_or_foreign_secret_is_reported_and_the_operator_keeps_its_identity() {
    for (ending, code) in ALL.into_iter().flat_map(|ending| [(ending, Some(403)), (ending, Some(500)), (ending, None)]) {
        let mut cluster = Installed::new().await;
        let server = cluster.data("server-tls");
        match code {
            Some(code) => (cluster.fake.remove(&path(ending)), cluster.fake.reject("secrets", code)).0,
            None => cluster.edit(ending, &json!({"metadata": {"labels": null, "ownerReferences": null}})),
        }
        let state = cluster.after(1).await;
        let [(reason, message)] = &state.problems[..] else { panic!("{ending} {code:?}: {:?}", state.problems) };
        assert!(message.contains(&format!("kv-{ending}")), "{message}");
        assert_eq!(*reason == Reason::ForeignObject, code.is_none());
        assert!(matches!(flaw(&state), Some(Flaw::Unmaintained(_))) && trusts(&server, &state.identity.unwrap().certificate));
    }
}

#[tokio::test]
async fn ensure_fails_without_an_identity_or_before_a_new_cluster_mounts_a_foreign_secret() {
    let mut cluster = Installed::new().await;
    cluster.edit("server-tls", &json!({"metadata": {"labels": null}}));
    let status = cluster.object.status.take();
    assert!(matches!(cluster.try_after(1).await, Err(Error::Apply(apply::Error::Foreign { .. }))));
    cluster.object.status = status;
    ["ca", "operator-tls"].iter().for_each(|ending| cluster.fake.remove(&path(ending)));
    cluster.fake.reject("secrets", 403);
    assert!(cluster.try_after(1).await.is_err());
}

#[tokio::test]
async fn rotation_waits_while_the_members_secret_is_rejected() {
    let mut cluster = Installed::new().await;
    cluster.fake.reject("kv-server-tls", 403);
    cluster.rotate("now");
    for _ in 0..3 {
        let state = cluster.after(600).await;
        assert!(rotation(&state) == Some(Rotation::Announcing) && cluster.connects(&cluster.data("operator-tls")));
    }
    cluster.fake.accept_all();
    for (wait, expected) in [(600, Rotation::Announcing), (599, Rotation::Announcing), (1, Rotation::Retiring)] {
        assert_eq!(rotation(&cluster.after(wait).await), Some(expected));
    }
}

#[tokio::test]
async fn rejected_certificate_or_missing_provided_secret_is_only_reported() {
    let reference = |ending: &str| json!({"name": format!("kv-{ending}")});
    let references = json!({"server": reference("missing"), "peer": reference("peer-tls"), "client": reference("operator-tls")});
    for (tls, reason) in [
        (json!({"mode": "CertManager", "issuerRef": {"name": "own"}}), Reason::Refused),
        (json!({"mode": "Secret", "secretRefs": references}), Reason::CertificatesFailed),
    ] {
        let mut cluster = Installed::new().await;
        cluster.object.spec.tls = serde_json::from_value(tls).unwrap();
        cluster.fake.reject("/certificates/", 403);
        let state = cluster.after(1).await;
        assert_eq!(state.problems[0].0, reason);
        assert_eq!(state.identity.unwrap().certificate, cluster.data("operator-tls")["tls.crt"]);
    }
}

#[tokio::test]
async fn cached_result_is_dropped_when_a_secret_changes() {
    let cluster = Installed::new().await;
    let (applied, cache, validated) = (Applied::default(), SecretCache::default(), cluster.validated());
    let run = async || ensure(&cluster.client, (&applied, &cache), &cluster.object, &validated, START + 1).await.unwrap();
    run().await;
    let deleted = serde_json::from_value(cluster.fake.get(&path("peer-tls")).unwrap()).unwrap();
    cluster.fake.remove(&path("peer-tls"));
    run().await;
    assert!(cluster.fake.get(&path("peer-tls")).is_none());
    cache.invalidate(&deleted);
    run().await;
    assert!(cluster.fake.get(&path("peer-tls")).is_some());
}

#[tokio::test]
async fn secrets_gain_and_lose_inherited_labels() {
    let mut cluster = Installed::new().await;
    for label in ["team", "tier"] {
        cluster.object.spec.inherited_metadata = serde_json::from_value(json!({"labels": {label: "a"}})).unwrap();
        cluster.after(1).await;
    }
    for ending in ALL {
        let labels = cluster.fake.get(&path(ending)).unwrap()["metadata"]["labels"].take();
        assert!(labels["team"].is_null() && labels["tier"] == "a", "{ending}: {labels}");
    }
}

#[test]
fn only_a_steady_result_is_reused_for_longer_than_a_minute() {
    let started = Instant::now();
    let is_fresh = |rotation, flaw, age| {
        let standing = CertificateStatus::Made {
            not_after: 0,
            authority_not_after: 0,
            rotation,
            since: 0,
            switch_at: None,
            overdue: false,
            flaw,
        };
        let state = Some(SecretState { standing: Some(standing), ..SecretState::default() });
        CacheEntry { inputs: String::new(), started, state }.is_fresh(started + age)
    };
    assert!(is_fresh(Rotation::Steady, None, TRUST) && !is_fresh(Rotation::Steady, None, crate::MAX_IDLE_TIME));
    assert!(is_fresh(Rotation::Announcing, None, TRUST / 2) && !is_fresh(Rotation::Announcing, None, TRUST));
    assert!(!is_fresh(Rotation::Steady, Some(Flaw::Unmaintained(String::new())), TRUST));
}
