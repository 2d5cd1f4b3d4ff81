//! Reconciles against a fake API server: rejected objects, and the claims of an earlier installation.

use serde_json::{Value, json};

use super::*;
use crate::kubernetes::fake::Fake;
use crate::member_client::ClusterProbe;
use crate::observe::{ObserveInput, ObservedObjects};
use crate::plan::Step;
use crate::spec::tests::sample;
use crate::spec::validate;

const CLAIMS: &str = "/api/v1/namespaces/ns/persistentvolumeclaims";
const SET: &str = "/apis/apps/v1/namespaces/ns/statefulsets/kv";

struct Setup {
    fake: Fake,
    context: ReconcileContext,
    cluster: ValidatedCluster,
    status: ClusterStatus,
}

impl Setup {
    async fn new(spec: Value, claims: Vec<Value>) -> Self {
        let (fake, mut object) = (Fake::default(), sample());
        object.spec = serde_json::from_value(spec).unwrap();
        for path in ["/api/v1/namespaces/ns/pods", "/api/v1/namespaces/ns/services", "/apis/batch/v1/namespaces/ns/jobs"] {
            fake.put(path, json!({"metadata": {}, "items": []}));
        }
        fake.put(CLAIMS, json!({"metadata": {}, "items": claims}));
        Self {
            context: fake.context().await,
            cluster: validate(&object, Some("q:1")).unwrap(),
            fake,
            status: ClusterStatus::default(),
        }
    }

    async fn observe(&self) -> (ObservedObjects, view::ClusterView) {
        let (cluster, status) = (&self.cluster, &self.status);
        let objects = ObservedObjects::read(&self.context.client, cluster, &[]).await.unwrap();
        let (survey, asked, template) =
            (&ClusterProbe::default(), &requests::PendingRequests::default(), &build::hashes(cluster).0);
        let observed =
            observe::observed(&ObserveInput { cluster, objects: &objects, survey, status, asked, outside: None, template, now: 0 });
        (objects, observed)
    }

    async fn keep_up(&self) -> Result<Upkeep, Error> {
        let (objects, observed) = self.observe().await;
        keep_up(&self.context, &self.cluster, &objects, &observed, (&requests::PendingRequests::default(), &self.status)).await
    }
}

#[tokio::test]
async fn rejected_object_of_a_formed_cluster_is_reported_and_the_others_are_applied() {
    let objects = [
        ("services/kv-peer", true),
        ("services/kv-client", false),
        ("configmaps/kv-boot", true),
        ("serviceaccounts/kv", true),
        ("poddisruptionbudgets/kv", false),
    ];
    for ((path, is_for_pods), code) in objects.into_iter().flat_map(|object| [(object, 403), (object, 500)]) {
        let mut setup = Setup::new(json!({}), Vec::new()).await;
        setup.status.cluster_id = Some("1".into());
        setup.fake.reject(path, code);
        let failures = setup.keep_up().await.unwrap().failures;
        assert_eq!((failures.errors.len(), failures.lacks_pod_dependency), (1, is_for_pods), "{path}");
        assert_eq!(failures.is_bootstrap_config_stale, path.starts_with("configmaps"));
        assert_eq!(failures.lacks_client_service, path.ends_with("client"));
        assert!(setup.fake.get(SET).is_some(), "{path}");
    }
}

#[tokio::test]
async fn rejected_update_of_an_existing_service_holds_up_no_restart() {
    let mut setup = Setup::new(json!({}), Vec::new()).await;
    setup.status.cluster_id = Some("1".into());
    setup.keep_up().await.unwrap();
    setup.context = setup.fake.context().await;
    setup.fake.reject("services", 422);
    let failures = setup.keep_up().await.unwrap().failures;
    assert_eq!((failures.errors.len(), failures.lacks_pod_dependency), (2, false));
}

#[tokio::test]
async fn no_pod_restarts_while_the_bootstrap_config_has_its_old_names() {
    const BOOT: &str = "/api/v1/namespaces/ns/configmaps/kv-boot";
    for (name, is_held) in [("allowNewCluster", false), ("form", true)] {
        let mut setup = Setup::new(json!({}), Vec::new()).await;
        setup.status.cluster_id = Some("1".into());
        setup.keep_up().await.unwrap();
        setup.fake.put(BOOT, setup.fake.get(BOOT).unwrap().to_string().replace("allowNewCluster", name).parse().unwrap());
        setup.context = setup.fake.context().await;
        setup.fake.reject("configmaps", 403);
        setup.cluster.image = "q:next".into();
        assert_eq!(setup.keep_up().await.unwrap().failures.lacks_pod_dependency, is_held, "{name}");
        assert_eq!(setup.fake.get(SET).unwrap().to_string().contains("q:next"), !is_held, "{name}");
    }
}

#[tokio::test]
async fn new_cluster_starts_without_its_budget_but_not_without_its_bootstrap_config() {
    for (path, starts) in [("poddisruptionbudgets", true), ("configmaps", false)] {
        let setup = Setup::new(json!({}), Vec::new()).await;
        setup.fake.reject(path, 403);
        assert_eq!((setup.keep_up().await.is_ok(), setup.fake.get(SET).is_some()), (starts, starts));
    }
}

/// Returns a bound claim of an earlier cluster.
fn earlier_claim(slot: u32, contents: Option<&str>) -> Value {
    let mut claim = json!({
        "metadata": {"name": format!("data-kv-{slot}"), "uid": format!("c{slot}"), "labels": {build::UID_LABEL: "earlier"}},
        "spec": {"volumeName": format!("pv{slot}")},
        "status": {"phase": "Bound"},
    });
    build::merge(&mut claim["metadata"], &json!({"annotations": {"quorate.io/contents": contents}}));
    claim
}

#[tokio::test]
async fn earlier_claims_are_reused_or_replaced_only_if_none_holds_data() {
    let restore = json!({"restore": {"backupRef": {"name": "b"}}});
    let import = json!({"importFrom": {"endpoints": ["http://a:2379"]}});
    let (reused, replaced, foreign) = ((true, false), (false, true), (false, false));
    let cases = [
        (json!({}), [Some("Empty"), Some("Empty")], reused),
        (import.clone(), [Some("Empty"), Some("Empty")], reused),
        (restore.clone(), [Some("Empty"), Some("Empty")], replaced),
        (restore, [Some("Incomplete"), Some("Empty")], replaced),
        (import, [Some("Incomplete"), Some("Incomplete")], replaced),
        (json!({}), [Some("Empty"), Some("Data")], foreign),
        (json!({}), [Some("Empty"), None], foreign),
        (json!({"fromVolumes": true}), [Some("Incomplete"), Some("Incomplete")], foreign),
    ];
    for (bootstrap, contents, expected) in cases {
        let claims = (0..).zip(contents).map(|(slot, contents)| earlier_claim(slot, contents)).collect();
        let setup = Setup::new(json!({"bootstrap": bootstrap}), claims).await;
        let (objects, mut observed) = setup.observe().await;
        let first = observed.volume(0).unwrap();
        assert_eq!((first.ours, first.is_abandoned), expected, "{bootstrap} on {contents:?}");
        assert_eq!(objects.has_earlier_data(&setup.cluster), contents[1].is_none_or(|contents| contents == "Data"));
        if expected == replaced {
            setup.keep_up().await.unwrap();
            assert!(setup.fake.get(SET).is_none(), "no member starts on an abandoned claim");
            observed.operation = plan::plan(&observed).operation;
            assert_eq!(plan::plan(&observed).step, Step::RetireVolume { slot: 0, uid: "c0".into(), keep: true });
        }
    }
}

#[tokio::test]
async fn claim_is_marked_empty_until_the_cluster_forms() {
    let mut setup = Setup::new(json!({}), Vec::new()).await;
    let (path, mut claim) = (format!("{CLAIMS}/data-kv-0"), earlier_claim(0, None));
    claim["metadata"]["labels"][build::UID_LABEL] = json!(setup.cluster.uid);
    setup.fake.put(&path, claim);
    for (cluster_id, contents) in [(None, "Empty"), (Some("1".to_string()), "Data"), (None, "Data")] {
        setup.fake.put(CLAIMS, json!({"metadata": {}, "items": [setup.fake.get(&path)]}));
        setup.status.cluster_id = cluster_id;
        setup.keep_up().await.unwrap();
        assert_eq!(setup.fake.get(&path).unwrap()["metadata"]["annotations"]["quorate.io/contents"], contents);
    }
}

#[tokio::test]
async fn last_valid_spec_stays_in_effect_while_a_webhook_is_down() {
    let setup = Setup::new(json!({}), Vec::new()).await;
    let mut object = sample();
    let applied_spec = Some(json!(object.spec));
    object.status = Some(ClusterStatus { cluster_id: Some("1".into()), applied_spec, ..ClusterStatus::default() });
    object.spec.service.annotations.insert("team".into(), "a".into());
    setup.fake.reject("services", 500);
    let admit = async |now| crate::cluster::admission::admit(&setup.context, &object, now).await;
    assert!(admit(0).await.is_err(), "a brief failure is only retried");
    for now in [30, 32] {
        let admitted = admit(now).await.unwrap();
        assert!(admitted.rejection.is_some() && admitted.cluster.spec.service.annotations.is_empty());
    }
    setup.fake.accept_all();
    assert!(admit(34).await.unwrap().rejection.is_none());
}

#[tokio::test]
async fn pending_scale_out_does_not_keep_the_old_image_on_record() {
    let mut setup = Setup::new(json!({}), Vec::new()).await;
    let (path, mut claim) = (format!("{CLAIMS}/data-kv-0"), earlier_claim(0, None));
    claim["metadata"]["labels"][build::UID_LABEL] = json!(setup.cluster.uid);
    claim["metadata"]["annotations"][IMAGE_ANNOTATION] = json!("q:0");
    setup.fake.put(&path, claim);
    setup.fake.put(CLAIMS, json!({"metadata": {}, "items": [setup.fake.get(&path)]}));
    setup.status.cluster_id = Some("1".into());
    let (objects, mut observed) = setup.observe().await;
    observed.set = Some(view::StatefulSetState { replicas: 3, observed: true });
    observed.members = Some(vec![view::Member { slot: Some(0), healthy: true, ..Default::default() }]);
    observed.slots.get_mut(&0).unwrap().pod = Some(view::Pod { is_server_ready: true, current: true, ..Default::default() });
    tend_pods_and_volumes(&setup.context, &setup.cluster, &objects, &observed, &setup.status).await;
    assert_eq!(setup.fake.get(&path).unwrap()["metadata"]["annotations"][IMAGE_ANNOTATION], "q:1");
}

#[tokio::test]
async fn import_is_on_record_before_members_start_in_place_of_deleted_claims() {
    let spec = json!({"bootstrap": {"importFrom": {"endpoints": ["http://a:2379"]}}});
    let setup = Setup::new(spec, vec![earlier_claim(0, Some("Data"))]).await;
    let is_importing = async || {
        let (objects, survey) = (&setup.observe().await.0, &ClusterProbe::default());
        let view = crate::observe::import::ImportView { cluster: &setup.cluster, objects, survey, status: &setup.status, now: 0 };
        crate::observe::import::observe(&setup.context.client, &view).await.unwrap().0.is_some()
    };
    assert!(!is_importing().await);
    setup.keep_up().await.unwrap();
    setup.fake.put(CLAIMS, json!({"metadata": {}, "items": []}));
    assert!(is_importing().await);
}

#[tokio::test]
async fn changed_bootstrap_deletes_no_claim_under_a_pod_without_a_stateful_set() {
    let mut setup = Setup::new(json!({}), Vec::new()).await;
    let (path, mut claim) = (format!("{CLAIMS}/data-kv-0"), earlier_claim(0, None));
    claim["metadata"]["labels"][build::UID_LABEL] = json!(setup.cluster.uid);
    let pod = json!({"metadata": {"name": "kv-0", "labels": claim["metadata"]["labels"]}});
    setup.fake.put("/api/v1/namespaces/ns/pods", json!({"metadata": {}, "items": [pod]}));
    setup.fake.put(&path, claim);
    setup.fake.put(CLAIMS, json!({"metadata": {}, "items": [setup.fake.get(&path)]}));
    setup.status.bootstrap = Some(BootstrapStatus { request: "earlier".into(), ..BootstrapStatus::default() });
    setup.keep_up().await.unwrap();
    assert!(!setup.fake.writes().contains(&format!("DELETE {path}")));
}

#[tokio::test]
async fn new_and_existing_claims_are_protected_from_pruning_without_a_new_stateful_set() {
    const OPTIONS: &str = "argocd.argoproj.io/sync-options";
    let metadata = json!({"name": "data-kv-0", "uid": "c", "labels": {build::UID_LABEL: "6f0c"}});
    let mut setup = Setup::new(json!({}), vec![json!({"metadata": metadata})]).await;
    setup.status.cluster_id = Some("1".into());
    setup.keep_up().await.unwrap();
    let claim = setup.fake.get(&format!("{CLAIMS}/data-kv-0")).unwrap();
    assert_eq!(claim["metadata"]["annotations"][OPTIONS], "Prune=false,Delete=false");
    let mut set = setup.fake.get(SET).unwrap();
    let annotations = set["spec"]["volumeClaimTemplates"][0]["metadata"].as_object_mut().unwrap().remove("annotations");
    assert_eq!(annotations.unwrap()[OPTIONS], "Prune=false,Delete=false");
    // The template is immutable, so one without the annotations must stay as it is.
    setup.fake.put(SET, set.clone());
    setup.context = setup.fake.context().await;
    setup.keep_up().await.unwrap();
    assert_eq!(setup.fake.get(SET).unwrap()["spec"]["volumeClaimTemplates"], set["spec"]["volumeClaimTemplates"]);
}
