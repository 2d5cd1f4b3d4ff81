use std::fs;

use tempfile::TempDir;

use super::*;
use crate::kubernetes::fake::Fake;

const RECORD: &str = "/api/v1/namespaces/default/configmaps/kv-formed";
const PASSWORD: &str = "/api/v1/namespaces/default/secrets/kv-root-password";
const CLAIM: &str = "/api/v1/namespaces/default/persistentvolumeclaims/data-kv-0";

/// A pod with an empty volume and the chart's default values.
struct Pod {
    dir: TempDir,
    settings: PrepareMember,
}

impl Pod {
    fn new(ordinal: u8) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let settings = PrepareMember {
            statefulset: "kv".into(),
            pod: format!("kv-{ordinal}"),
            data_dir: dir.path().join("data"),
            new_cluster_permit: Some(dir.path().join("permit")),
            password_dir: Some(dir.path().into()),
            peer_tls_dir: Some(dir.path().into()),
        };
        Self { dir, settings }
    }

    fn with_data(self) -> Self {
        fs::create_dir_all(self.settings.data_dir.join("member")).unwrap();
        self
    }

    fn without_credentials(self) -> Self {
        Self { settings: PrepareMember { password_dir: None, peer_tls_dir: None, ..self.settings }, ..self }
    }

    /// Runs the init container, and returns true if the volume has the permit.
    async fn start(&self, api: &Fake) -> Result<bool, String> {
        prepare(&self.settings, api.client().await).await.map(|()| self.dir.path().join("permit").exists())
    }

    fn credentials(&self) -> [String; 4] {
        ["password", "tls.crt", "tls.key", "ca.crt"].map(|name| fs::read_to_string(self.dir.path().join(name)).unwrap())
    }
}

#[tokio::test]
async fn only_the_first_volume_of_member_0_gets_a_permit_and_only_once() {
    let (api, first) = (Fake::default(), Pod::new(0));
    assert_eq!(Pod::new(1).start(&api).await, Ok(false));
    assert_eq!(first.start(&api).await, Ok(true));
    assert_eq!(first.start(&api).await, Ok(true), "the pod restarted before the cluster formed");
    assert_eq!(Pod::new(0).start(&api).await, Ok(false), "a new volume");
    fs::remove_file(first.dir.path().join("permit")).unwrap();
    assert_eq!(first.start(&api).await, Ok(false), "the server used the permit, and then lost its data");
}

#[tokio::test]
async fn permit_survives_a_crash_after_the_record_was_created() {
    let (api, pod) = (Fake::default(), Pod::new(0));
    pod.start(&api).await.unwrap();
    fs::rename(pod.dir.path().join("permit"), pod.dir.path().join("permit.requested")).unwrap();
    assert_eq!(pod.start(&api).await, Ok(true));
}

#[tokio::test]
async fn unused_permit_ends_when_another_volume_is_recorded() {
    let (api, first) = (Fake::default(), Pod::new(0));
    first.start(&api).await.unwrap();
    api.remove(RECORD);
    assert_eq!(Pod::new(0).start(&api).await, Ok(true));
    assert_eq!(first.start(&api).await, Ok(false));
}

#[tokio::test]
async fn any_member_with_data_records_the_cluster() {
    for ordinal in [0, 2] {
        let api = Fake::default();
        assert_eq!(Pod::new(ordinal).without_credentials().with_data().start(&api).await, Ok(false));
        assert_eq!(Pod::new(0).without_credentials().start(&api).await, Ok(false));
    }
}

#[tokio::test]
async fn unreadable_record_gives_no_permit_but_keeps_no_data_from_serving() {
    let api = Fake::default();
    api.fail_reads("configmaps");
    assert!(Pod::new(0).without_credentials().start(&api).await.unwrap_err().contains("cannot read the ConfigMap kv-formed"));
    assert_eq!(Pod::new(0).without_credentials().with_data().start(&api).await, Ok(false));
}

#[tokio::test]
async fn members_share_credentials_that_differ_between_clusters() {
    let (api, pods) = (Fake::default(), [Pod::new(1), Pod::new(0), Pod::new(2).with_data(), Pod::new(0)]);
    for pod in &pods[..3] {
        pod.start(&api).await.unwrap();
        assert_eq!(pod.credentials(), pods[0].credentials());
    }
    pods[3].start(&Fake::default()).await.unwrap();
    assert!(pods[3].credentials().iter().zip(pods[0].credentials()).all(|(other, first)| *other != first));
}

#[tokio::test]
async fn existing_cluster_never_gets_a_new_password() {
    let api = Fake::default();
    Pod::new(0).start(&api).await.unwrap();
    api.remove(PASSWORD);
    assert!(Pod::new(1).start(&api).await.unwrap_err().contains("kv-root-password is missing"), "the cluster is recorded");
    api.remove(RECORD);
    assert!(Pod::new(1).with_data().start(&api).await.unwrap_err().contains("kv-root-password is missing"));
    let mut restoring = Pod::new(0);
    restoring.settings.new_cluster_permit = None;
    assert!(restoring.start(&api).await.unwrap_err().contains("kv-root-password is missing"));
    assert_eq!(api.get(PASSWORD), None);
}

#[tokio::test]
async fn volume_with_an_unused_permit_may_still_generate_the_password() {
    let (api, mut pod) = (Fake::default(), Pod::new(0).without_credentials());
    pod.start(&api).await.unwrap();
    pod.settings.password_dir = Some(pod.dir.path().into());
    assert_eq!(pod.start(&api).await, Ok(true));
    assert!(api.get(PASSWORD).is_some());
}

#[tokio::test]
async fn restarted_pod_with_data_needs_no_api_server() {
    let (api, pod) = (Fake::default(), Pod::new(1));
    pod.start(&api).await.unwrap();
    api.fail_reads("/");
    assert_eq!(pod.with_data().start(&api).await, Ok(false));
}

#[tokio::test]
async fn claim_is_protected_from_pruning() {
    let api = Fake::default();
    api.put(CLAIM, serde_json::json!({"metadata": {"name": "data-kv-0"}}));
    Pod::new(0).start(&api).await.unwrap();
    assert_eq!(api.get(CLAIM).unwrap()["metadata"]["annotations"]["argocd.argoproj.io/sync-options"], "Prune=false,Delete=false");
}
