//! The one maker of pods in which the agent works. Pure: a cluster, a store and what is to be done in, a pod's template out.
//!
//! Such a pod may run where members may and carries what the store's `pods` say. Where the store is a volume for one node, it keeps to the
//! node of the others that use it. Invariant: credentials and keys come from Secrets, never as arguments.

use clap::ValueEnum;
use quorate_backup::restore::{ACCEPT_LOSS_VARIABLE, PLAN_VARIABLE};
use serde_json::{Map, Value, json};

use super::references::{AZURE_KEYS, GCS_KEYS, ReferencedObjects, S3_KEYS, Sharing};
use crate::build::{self, merge, pod_template};
use crate::container::AGENT;
use crate::crd::backup::{QuorateBackupStoreSpec, StorePods};
use crate::crd::cluster::{NameReference, PullPolicy};
use crate::crd::restore_plan::RestorePlan;
use crate::kubernetes::volume_snapshot::{ReadySnapshot, begin_with};
use crate::spec::ValidatedCluster;
pub use quorate_api::store::object_name;

/// What a pod is made from.
#[derive(Clone)]
pub struct AgentJob<'a> {
    /// Its name, or that of the Job around it.
    pub name: &'a str,
    /// Its labels.
    pub labels: Map<String, Value>,
    /// Who owns it.
    pub owner: Value,
    /// The cluster that it works for.
    pub cluster: &'a ValidatedCluster,
    /// The operator's image. See [`super::image::choose`].
    pub image: Option<&'a str>,
    /// The store.
    pub store: &'a QuorateBackupStoreSpec,
    /// Who may use the store's volume at the same time.
    pub sharing: Sharing,
    /// The object's name, where the work is on one.
    pub object: Option<&'a str>,
    /// What the agent does, and its flags besides those of the store.
    pub arguments: Vec<String>,
    /// Whether it talks to members, and is given what is shown to them.
    pub members: bool,
    /// The client URLs that a full backup tries if its member fails.
    pub fallback_endpoints: Vec<String>,
    /// The backup precedes a restore.
    pub is_safety_backup: bool,
    /// The plan that a restore executes.
    pub plan: Option<&'a RestorePlan>,
    /// The restore proceeds despite a shortfall.
    pub accepts_loss: bool,
    /// The volume claim of the member whose data is restored, mounted where members have it.
    pub data: Option<&'a str>,
    /// The VolumeSnapshot that a volume of its own begins with, mounted in the same place, which goes with the pod.
    pub copy_of: Option<(&'a str, &'a ReadySnapshot)>,
    /// The room of its own that it needs, which goes with the pod, bytes.
    pub scratch: Option<u64>,
}

impl<'a> AgentJob<'a> {
    /// One that needs nothing but the store.
    pub fn new(
        name: &'a str,
        owner: Value,
        cluster: &'a ValidatedCluster,
        (store, inputs): (&'a QuorateBackupStoreSpec, &ReferencedObjects),
        arguments: Vec<String>,
    ) -> Self {
        let (labels, sharing) = (super::labels(), inputs.sharing);
        let (image, object, members, data, copy_of, scratch) = (None, None, false, None, None, None);
        Self {
            name,
            labels,
            owner,
            cluster,
            image,
            store,
            sharing,
            object,
            arguments,
            members,
            fallback_endpoints: Vec::new(),
            is_safety_backup: false,
            plan: None,
            accepts_loss: false,
            data,
            copy_of,
            scratch,
        }
    }
}

/// A session's token, which goes with the keys where there is one.
const S3_SESSION: &str = "AWS_SESSION_TOKEN";
/// The entry with authorities that vouch for the service, and the variable that the agent looks for them in.
const AUTHORITIES: (&str, &str) = ("ca.crt", "QUORATE_STORE_CA");

/// Entries of a Secret as environment: those that must be there, and those that may.
fn environment(secret: Option<&NameReference>, keys: &[&str], optional: &[&str]) -> Vec<Value> {
    let Some(secret) = secret else { return Vec::new() };
    let must = keys.iter().map(|key| json!({"name": key, "valueFrom": {"secretKeyRef": {"name": secret.name, "key": key}}}));
    let may = optional.iter().map(|key| (*key, *key)).chain([AUTHORITIES]);
    let may = may.map(|(key, variable)| {
        json!({"name": variable, "valueFrom": {"secretKeyRef": {"name": secret.name, "key": key, "optional": true}}})
    });
    must.chain(may).collect()
}

/// The label of pods that use a store's volume, by its claim.
const CLAIM: &str = "quorate.io/store-claim";
/// Azure's webhook gives an identity to pods with this label alone; where it is not installed, or the account names none, it says nothing.
const AZURE_IDENTITY: &str = "azure.workload.identity/use";
/// Room that the agent needs besides what it is told, bytes.
const SPARE: u64 = 256 << 20;

/// The pod's template; a Job's pod is not started again.
pub fn template(worker: &AgentJob<'_>, restart: &str) -> Value {
    let default = StorePods::default();
    let pods = worker.store.pods.as_ref().unwrap_or(&default);
    let text = |map: &std::collections::BTreeMap<String, String>| -> Map<String, Value> {
        map.iter().map(|(key, value)| (key.clone(), json!(value))).collect()
    };
    let shared = pod_template::for_agents(worker.cluster);
    let of_template = |part: &str| shared["metadata"][part].as_object().cloned().unwrap_or_default();
    let mut labels = of_template("labels");
    // A mesh's proxy does not know the members' certificates. Only the store can override the opt-outs.
    labels.insert("sidecar.istio.io/inject".into(), "false".into());
    labels.extend(text(&pods.labels));
    labels.extend(worker.labels.clone());
    if worker.store.azure.as_ref().is_some_and(|azure| azure.credentials_secret_ref.is_none()) {
        labels.insert(AZURE_IDENTITY.into(), "true".into());
    }
    if let Some(volume) = &worker.store.volume {
        labels.insert(CLAIM.into(), crate::short_hash(volume.claim_name.as_bytes()).into());
    }
    // Hours of work are not begun anew for a node less; what else lies in a pod may go.
    let evicted = match worker.data.is_some() || worker.copy_of.is_some() || worker.scratch.is_some() {
        true => ("cluster-autoscaler.kubernetes.io/safe-to-evict", "false"),
        false => (build::EVICTABLE, "tmp"),
    };
    let mut annotations = Map::from_iter([(evicted.0.to_string(), json!(evicted.1))]);
    annotations.extend(of_template("annotations"));
    annotations.insert("linkerd.io/inject".into(), "disabled".into());
    annotations.insert("kubectl.kubernetes.io/default-container".into(), AGENT.into());
    annotations.extend(text(&pods.annotations));
    let mut spec = pod(worker, pods, restart);
    merge(&mut spec, &shared["spec"]);
    let resources = resources(worker, pods, &shared["spec"]["containers"][0]["resources"]);
    spec["containers"][0]["resources"] = resources;
    merge(&mut spec["containers"][0], &json!({"env": pods.env}));
    // A volume that is made for this pod has to be one that the member reaches, so nothing overrides that.
    let is_bound = worker.data.is_some();
    if !is_bound {
        placement(worker, &mut spec);
    }
    if let Some(overrides) = &pods.overrides {
        merge(&mut spec, &Value::Object(overrides.clone()));
    }
    if is_bound {
        placement(worker, &mut spec);
    }
    json!({"metadata": {"labels": labels, "annotations": annotations}, "spec": spec})
}

/// Where it may run: where members may. One that stands in for a member avoids the others as that would; the others may share its node.
fn placement(worker: &AgentJob<'_>, spec: &mut Value) {
    let mut fields = build::whereabouts(worker.cluster);
    if worker.data.is_none() {
        fields.remove("topologySpreadConstraints");
        let nodes = fields.remove("affinity").and_then(|mut affinity| affinity.get_mut("nodeAffinity").map(Value::take));
        fields.extend(nodes.map(|nodes| ("affinity".to_string(), json!({"nodeAffinity": nodes}))));
    }
    if let (Some(volume), Sharing::OneNode) = (&worker.store.volume, worker.sharing) {
        let own = json!({"matchLabels": {CLAIM: crate::short_hash(volume.claim_name.as_bytes())}});
        let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": own});
        let together = json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
        merge(fields.entry("affinity").or_insert_with(|| json!({})), &together);
    }
    if let Some(spec) = spec.as_object_mut() {
        spec.extend(fields);
    }
}

/// What it may use. One that a volume is made for asks for as much as the member will, or that may find no room beside its volume.
fn resources(worker: &AgentJob<'_>, pods: &StorePods, of_template: &Value) -> Value {
    let given = pods.resources.for_container().or_else(|| of_template.is_object().then(|| of_template.clone()));
    let mut all = given.unwrap_or_else(|| json!({"requests": {"cpu": "50m", "memory": "128Mi"}}));
    let size = |value: &Value| value.as_str().map_or_else(|| crate::quantity(&value.to_string()), crate::quantity);
    if worker.data.is_some() {
        for (kind, amounts) in build::resources(worker.cluster).as_object().into_iter().flatten() {
            for (name, amount) in amounts.as_object().into_iter().flatten() {
                let known = &mut all[kind][name];
                if size(known) < size(amount) {
                    *known = amount.clone();
                }
            }
        }
    }
    if let Some(bytes) = worker.scratch.filter(|_| pods.scratch.is_none()) {
        all["requests"]["ephemeral-storage"] = json!((bytes + SPARE).to_string());
    }
    // Kubernetes rejects a request above its limit.
    for (name, request) in all["requests"].as_object().cloned().unwrap_or_default() {
        if let Some(limit) =
            all.get_mut("limits").and_then(|limits| limits.get_mut(&name)).filter(|limit| size(limit) < size(&request))
        {
            *limit = request;
        }
    }
    all.as_object_mut().into_iter().for_each(|all| all.retain(|_, amounts| !amounts.is_null()));
    all
}

/// A flag whose value is one of a few, if there is one.
fn flag(name: &str, value: Option<impl ValueEnum>) -> Option<String> {
    Some(format!("{name}={}", value?.to_possible_value()?.get_name()))
}

fn pod(worker: &AgentJob<'_>, pods: &StorePods, restart: &str) -> Value {
    let (cluster, store) = (worker.cluster, worker.store);
    let mut arguments = vec!["agent".to_string()];
    arguments.extend(worker.arguments.iter().cloned());
    let mut volumes = vec![json!({"name": "tmp", "emptyDir": {}})];
    let mut mounts = vec![json!({"name": "tmp", "mountPath": "/tmp"})];
    let mut variables = Vec::new();
    if let Some(volume) = &store.volume {
        volumes.push(json!({"name": "store", "persistentVolumeClaim": {"claimName": volume.claim_name}}));
        mounts.push(json!({"name": "store", "mountPath": "/store"}));
        arguments.push("--folder=/store".into());
    }
    if let Some(s3) = &store.s3 {
        arguments.push(format!("--bucket={}", s3.bucket));
        // Without the flag, a variable that the platform injects would override the documented default.
        arguments.push(format!("--region={}", s3.region.as_deref().unwrap_or("us-east-1")));
        arguments.extend(s3.endpoint.iter().map(|endpoint| format!("--s3-endpoint={endpoint}")));
        arguments.extend(flag("--s3-addressing", s3.addressing));
        arguments.extend(flag("--s3-checksum", s3.checksum));
        arguments.extend(s3.kms_key_id.iter().map(|key| format!("--s3-kms-key={key}")));
        variables = environment(s3.credentials_secret_ref.as_ref(), &S3_KEYS, &[S3_SESSION]);
    }
    if let Some(gcs) = &store.gcs {
        arguments.push(format!("--gcs-bucket={}", gcs.bucket));
        arguments.extend(gcs.endpoint.iter().map(|endpoint| format!("--gcs-endpoint={endpoint}")));
        variables = environment(gcs.credentials_secret_ref.as_ref(), &GCS_KEYS, &[]);
    }
    if let Some(azure) = &store.azure {
        arguments.push(format!("--azure-container={}", azure.container));
        arguments.push(format!("--azure-account={}", azure.account));
        arguments.extend(azure.endpoint.iter().map(|endpoint| format!("--azure-endpoint={endpoint}")));
        variables = environment(azure.credentials_secret_ref.as_ref(), &[], &AZURE_KEYS);
    }
    arguments.extend(worker.fallback_endpoints.iter().map(|endpoint| format!("--fallback-endpoints={endpoint}")));
    arguments.extend(worker.is_safety_backup.then(|| "--safety".into()));
    variables.extend(worker.accepts_loss.then(|| json!({"name": ACCEPT_LOSS_VARIABLE, "value": "true"})));
    if let Some(plan) = worker.plan {
        // Kubernetes would expand `$(NAME)` in an object's name.
        variables.push(json!({"name": PLAN_VARIABLE, "value": json!(plan).to_string().replace('$', "$$")}));
    }
    if let Some(encryption) = &store.encryption {
        volumes.push(json!({"name": "keys", "secret": {"secretName": encryption.secret_ref.name, "defaultMode": 0o440}}));
        mounts.push(json!({"name": "keys", "mountPath": "/etc/quorate/keys", "readOnly": true}));
        arguments.push("--keys=/etc/quorate/keys".into());
    }
    arguments.extend(worker.object.iter().map(|object| format!("--object={}", object.replace('$', "$$"))));
    if worker.members && cluster.tls() {
        let (_, _, secret) = cluster.secrets();
        volumes.push(json!({"name": "tls", "secret": {"secretName": secret, "defaultMode": 0o440}}));
        mounts.push(json!({"name": "tls", "mountPath": "/etc/quorate/tls", "readOnly": true}));
        arguments.push("--tls=/etc/quorate/tls".into());
    }
    if let Some(claim) = worker.data {
        volumes.push(json!({"name": "data", "persistentVolumeClaim": {"claimName": claim}}));
        mounts.push(json!({"name": "data", "mountPath": "/var/lib/quorate"}));
    }
    if let Some((snapshot, ready)) = worker.copy_of {
        let mut claim = build::claim(cluster, "", &cluster.spec.storage.size)["spec"].take();
        begin_with(&mut claim, snapshot, ready);
        volumes.push(json!({"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}));
        mounts.push(json!({"name": "data", "mountPath": "/var/lib/quorate"}));
    }
    if let Some(bytes) = worker.scratch {
        volumes.push(scratch(bytes + SPARE, pods));
        mounts.push(json!({"name": "scratch", "mountPath": "/scratch"}));
    }
    let image = super::image::choose(cluster, worker.image);
    // Images of 0.4.0 and earlier lack `quorate agent`. In later ones, this program runs it.
    let mut container = json!({
        "name": AGENT, "image": image, "command": ["/usr/bin/quorate-operator"], "args": arguments,
        "env": variables, "volumeMounts": mounts,
        "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
        "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "FallbackToLogsOnError",
    });
    // The policy Never promises only that the members' image is on the nodes.
    if let Some(policy) = cluster.spec.image.pull_policy.filter(|policy| *policy != PullPolicy::Never || image == cluster.image) {
        container["imagePullPolicy"] = json!(policy);
    }
    let pull_secrets = build::member_template(cluster)["spec"]["imagePullSecrets"].as_array().cloned().unwrap_or_default();
    json!({
        "restartPolicy": restart, "serviceAccountName": cluster.spec.pod.service_account_name.as_deref().unwrap_or(&cluster.name),
        "automountServiceAccountToken": false, "enableServiceLinks": false, "imagePullSecrets": pull_secrets,
        "securityContext": pod_template::security_context(cluster),
        "containers": [container], "volumes": volumes,
    })
}

/// Room on the node's own disk, which the kubelet takes back from this pod before any other is hurt; or a volume that goes with the pod.
fn scratch(bytes: u64, pods: &StorePods) -> Value {
    let Some(volume) = &pods.scratch else {
        return json!({"name": "scratch", "emptyDir": {"sizeLimit": (bytes * 2).to_string()}});
    };
    let mut claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": (bytes * 2).to_string()}}});
    if let Some(class) = &volume.storage_class_name {
        claim["storageClassName"] = json!(class);
    }
    json!({"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}})
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::batch::v1::Job;

    use super::super::job;
    use super::*;
    use crate::build::tests::is_known;
    use crate::crd::backup::{Addressing, AzureStore, Checksum, Encryption, GcsStore, S3Store, VolumeStore};
    use crate::spec::tests::sample;
    use crate::spec::validate;

    fn cluster(spec: Value) -> ValidatedCluster {
        let mut object = sample();
        object.spec = serde_json::from_value(spec).unwrap();
        validate(&object, Some("q:1")).unwrap()
    }

    fn worker(store: &QuorateBackupStoreSpec) -> Value {
        made(store, &cluster(json!({"image": {"pullSecrets": [{"name": "registry"}]}, "storage": {"size": "1Gi"}})), |worker| {
            worker
        })
    }

    /// The Job of one that talks to members and needs room, and is as the test wants it.
    fn made(store: &QuorateBackupStoreSpec, cluster: &ValidatedCluster, change: impl Fn(AgentJob<'_>) -> AgentJob<'_>) -> Value {
        let owner =
            json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateBackup", "name": "first", "uid": "u", "controller": true});
        let new = AgentJob::new("first-backup", owner, cluster, (store, &ReferencedObjects::default()), vec!["backup".into()]);
        job(&change(AgentJob { object: Some("lab/ns/kv/u/x.snapshot"), members: true, scratch: Some(3 << 30), ..new }))
    }

    #[test]
    fn only_the_store_overrides_the_mesh_opt_outs() {
        let metadata = json!({"labels": {"sidecar.istio.io/inject": "true"}, "annotations": {"linkerd.io/inject": "enabled"}});
        let cluster = cluster(json!({"podTemplate": {"metadata": metadata}}));
        let injection = |store: QuorateBackupStoreSpec| {
            let metadata = made(&store, &cluster, |worker| worker)["spec"]["template"]["metadata"].take();
            json!([metadata["labels"]["sidecar.istio.io/inject"], metadata["annotations"]["linkerd.io/inject"]])
        };
        assert_eq!(injection(QuorateBackupStoreSpec::default()), json!(["false", "disabled"]));
        let pods = serde_json::from_value(metadata.clone()).unwrap();
        assert_eq!(injection(QuorateBackupStoreSpec { pods, ..Default::default() }), json!(["true", "enabled"]));
    }

    #[test]
    fn agent_pulls_its_image_as_the_members_do() {
        let cluster = cluster(json!({
            "image": {"repository": "mirror/q", "pullPolicy": "Never"}, "pod": {"overrides": {"imagePullSecrets": [{"name": "r"}]}},
        }));
        let job = made(&QuorateBackupStoreSpec::default(), &cluster, |worker| AgentJob { image: Some("q:1"), ..worker });
        let pod = &job["spec"]["template"]["spec"];
        let pull = json!([pod["containers"][0]["image"], pod["containers"][0]["imagePullPolicy"], pod["imagePullSecrets"]]);
        assert_eq!(pull, json!(["mirror/q:1", "Never", [{"name": "r"}]]));
    }

    #[test]
    fn fallback_endpoints_are_passed_in_a_variable() {
        let (store, cluster) = (QuorateBackupStoreSpec::default(), cluster(json!({"storage": {"size": "1Gi"}})));
        let job = made(&store, &cluster, |worker| AgentJob { fallback_endpoints: vec!["a".into(), "b".into()], ..worker });
        let arguments = job["spec"]["template"]["spec"]["containers"][0]["args"].to_string();
        assert!(arguments.contains(r#""--fallback-endpoints=a","--fallback-endpoints=b""#), "{arguments}");
    }

    /// Who goes by the identity of its workload has the label that Azure asks for; who brings credentials has not.
    #[test]
    fn identities_of_azure() {
        let of = |credentials: Option<NameReference>| {
            let azure = AzureStore { credentials_secret_ref: credentials, ..AzureStore::default() };
            let store = QuorateBackupStoreSpec { azure: Some(azure), ..Default::default() };
            worker(&store)["spec"]["template"]["metadata"]["labels"]["azure.workload.identity/use"].clone()
        };
        assert_eq!(of(None), json!("true"));
        assert_eq!(of(Some(NameReference { name: "keys".into() })), Value::Null);
    }

    /// A Job for each kind of store is known to Kubernetes; keys come from the Secret and never as arguments.
    #[test]
    fn jobs_are_known_to_kubernetes() {
        let keys = || Some(NameReference { name: "keys".into() });
        let stores: [(QuorateBackupStoreSpec, &[&str]); 4] = [
            (
                QuorateBackupStoreSpec {
                    volume: Some(VolumeStore { claim_name: "backups".into(), prefix: None }),
                    ..Default::default()
                },
                &["--folder=/store", "backups"],
            ),
            (
                QuorateBackupStoreSpec {
                    s3: Some(S3Store {
                        bucket: "b".into(),
                        endpoint: Some("http://s3:9000".into()),
                        addressing: Some(Addressing::VirtualHost),
                        checksum: Some(Checksum::SHA256),
                        credentials_secret_ref: keys(),
                        ..S3Store::default()
                    }),
                    ..Default::default()
                },
                &[
                    "--bucket=b",
                    "--s3-endpoint=http://s3:9000",
                    "--s3-addressing=virtual-host",
                    "--s3-checksum=sha256",
                    "secretKeyRef",
                    "AWS_SECRET_ACCESS_KEY",
                    "AWS_SESSION_TOKEN",
                    "ca.crt",
                ],
            ),
            (
                QuorateBackupStoreSpec {
                    gcs: Some(GcsStore { bucket: "b".into(), credentials_secret_ref: keys(), ..GcsStore::default() }),
                    ..Default::default()
                },
                &["--gcs-bucket=b", "GOOGLE_SERVICE_ACCOUNT_KEY"],
            ),
            (
                QuorateBackupStoreSpec {
                    azure: Some(AzureStore {
                        account: "a".into(),
                        container: "c".into(),
                        credentials_secret_ref: keys(),
                        ..AzureStore::default()
                    }),
                    encryption: Some(Encryption { secret_ref: NameReference { name: "sealing".into() } }),
                    ..Default::default()
                },
                &["--azure-container=c", "--azure-account=a", "AZURE_STORAGE_SAS_TOKEN", "--keys=/etc/quorate/keys", "sealing"],
            ),
        ];
        for (store, expected) in &stores {
            let job = worker(store);
            is_known::<Job>(&job);
            let text = job.to_string();
            // Without this a pod that is told to end and the one in its place work at the same time.
            assert_eq!(job["spec"]["podReplacementPolicy"], "Failed");
            for word in *expected {
                assert!(text.contains(word), "{word}: {text}");
            }
            assert_eq!(text.contains("/store"), store.volume.is_some(), "{text}");
        }
    }

    /// Prefixes are joined with one slash, whatever was written.
    #[test]
    fn names() {
        let store = |prefix: Option<&str>| QuorateBackupStoreSpec {
            volume: Some(VolumeStore { claim_name: "c".into(), prefix: prefix.map(str::to_string) }),
            ..Default::default()
        };
        assert_eq!(object_name(&store(None), "x"), "x");
        assert_eq!(object_name(&store(Some("/")), "x"), "x");
        assert_eq!(object_name(&store(Some("/a/b/")), "x"), "a/b/x");
    }

    /// Whoever works with a store runs where members may, avoids no member's node, and carries what the store says.
    #[test]
    fn shaped_by_the_store() {
        let cluster = cluster(json!({
            "storage": {"size": "1Gi"},
            "scheduling": {"antiAffinity": "Required", "nodeSelector": {"pool": "stores"}, "tolerations": [{"key": "stores", "operator": "Exists"}]},
        }));
        let mut store =
            QuorateBackupStoreSpec { volume: Some(VolumeStore { claim_name: "c".into(), prefix: None }), ..Default::default() };
        let plain = made(&store, &cluster, |worker| worker);
        let pod = &plain["spec"]["template"]["spec"];
        assert_eq!((&pod["nodeSelector"]["pool"], &pod["tolerations"][0]["key"]), (&json!("stores"), &json!("stores")));
        assert_eq!(pod["affinity"], Value::Null);
        let room =
            |job: &Value| job["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["ephemeral-storage"].clone();
        assert_eq!(room(&plain), json!((SPARE + (3 << 30)).to_string()));
        // A volume for one node brings all who use it together there.
        let one_node = made(&store, &cluster, |worker| AgentJob { sharing: Sharing::OneNode, ..worker });
        let (labels, pod) = (&one_node["spec"]["template"]["metadata"]["labels"], &one_node["spec"]["template"]["spec"]);
        let term = &pod["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
        assert_eq!(term["labelSelector"]["matchLabels"][CLAIM], labels[CLAIM]);
        store.pods = Some(
            serde_json::from_value(json!({
                "resources": {"limits": {"cpu": "1", "memory": "1Gi"}},
                "labels": {"team": "x", "sidecar.istio.io/inject": "true"},
                "env": [{"name": "HTTPS_PROXY", "value": "http://proxy:3128"}],
                "scratch": {"storageClassName": "fast"},
                "overrides": {"nodeSelector": {"pool": "batch"}, "dnsPolicy": "Default"},
            }))
            .unwrap(),
        );
        let shaped = made(&store, &cluster, |worker| worker);
        is_known::<Job>(&shaped);
        let (labels, pod) = (&shaped["spec"]["template"]["metadata"]["labels"], &shaped["spec"]["template"]["spec"]);
        assert_eq!((&labels["team"], &labels["sidecar.istio.io/inject"]), (&json!("x"), &json!("true")));
        assert_eq!((&pod["nodeSelector"]["pool"], &pod["dnsPolicy"]), (&json!("batch"), &json!("Default")));
        assert_eq!(pod["containers"][0]["resources"]["limits"]["memory"], json!("1Gi"));
        assert!(pod["containers"][0]["env"].as_array().unwrap().iter().any(|variable| variable["name"] == "HTTPS_PROXY"));
        assert_eq!(room(&shaped), Value::Null);
        assert!(pod["volumes"].to_string().contains("\"storageClassName\":\"fast\""));
    }

    #[test]
    fn limit_of_the_store_is_raised_to_the_request_of_the_member() {
        let cluster = cluster(json!({"resources": {"requests": {"cpu": 2, "memory": "2Gi"}}}));
        let pods = serde_json::from_value(json!({"resources": {"limits": {"cpu": "1", "memory": "4Gi"}}})).unwrap();
        let store = QuorateBackupStoreSpec { pods, ..Default::default() };
        let job = made(&store, &cluster, |worker| AgentJob { data: Some("data-kv-0"), scratch: None, ..worker });
        let resources = &job["spec"]["template"]["spec"]["containers"][0]["resources"];
        assert_eq!(resources, &json!({"requests": {"cpu": "2", "memory": "2Gi"}, "limits": {"cpu": "2", "memory": "4Gi"}}));
    }

    /// A volume that waits for its first pod is made where the member that it is for may run and finds room: that pod asks for whatever
    /// decides about a place as the member does.
    #[test]
    fn volumes_are_filled_where_members_run() {
        let cluster = cluster(json!({
            "storage": {"size": "1Gi"}, "resources": {"requests": {"cpu": "4", "memory": "16Gi"}, "limits": {"memory": "16Gi"}},
            "scheduling": {"nodeSelector": {"pool": "stores"}, "tolerations": [{"key": "stores", "operator": "Exists"}]},
            "pod": {"overrides": {"schedulerName": "own"}},
        }));
        let pods = serde_json::from_value(
            json!({"resources": {"requests": {"cpu": "8"}}, "overrides": {"nodeSelector": {"pool": "batch"}}}),
        );
        let store = QuorateBackupStoreSpec {
            volume: Some(VolumeStore { claim_name: "c".into(), prefix: None }),
            pods: pods.unwrap(),
            ..Default::default()
        };
        let job = made(&store, &cluster, |worker| AgentJob { data: Some("data-kv-0"), scratch: None, ..worker });
        is_known::<Job>(&job);
        let (pod, member) =
            (&job["spec"]["template"]["spec"], &build::stateful_set(&cluster, 3, "1Gi").0["spec"]["template"]["spec"]);
        for field in ["nodeSelector", "tolerations", "affinity", "topologySpreadConstraints", "schedulerName"] {
            assert!(!member[field].is_null() && pod[field] == member[field], "{field}");
        }
        let resources = &pod["containers"][0]["resources"];
        assert_eq!(resources, &json!({"requests": {"cpu": "8", "memory": "16Gi"}, "limits": {"memory": "16Gi"}}));
    }
}
