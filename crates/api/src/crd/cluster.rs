//! QuorateCluster: what a user wants of a cluster. Intent only; what was done about it is in [`super::status`].

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Affinity, Toleration, TopologySpreadConstraint};
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::amount::Amount;
use super::import::ImportSource;
pub use super::inherited_metadata::InheritedMetadata;
use super::kubernetes_types;
use super::maintenance::MaintenanceSpec;
use super::member_services::MemberServices;
use super::prefix_quota::PrefixQuota;
pub use super::reference::NameReference;
use super::rules::{OWN_FLAGS, TAG, amounts, any_object, byte_count, keeps_revocations, quota_within_volume, request_within_limit};
use super::status::ClusterStatus;
pub use super::tls::{BundleReference, IssuerReference, TlsMode, TlsSecrets, TlsSpec};
pub use super::update::{RepairMode, RepairSpec, UpdateSpec, UpdateStrategy, UpdateWindow};

/// Desired state of the cluster.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "QuorateCluster",
    plural = "quorateclusters",
    shortname = "qc",
    category = "quorate",
    namespaced,
    status = "ClusterStatus",
    derive = "PartialEq",
    derive = "Default",
    doc = "A Quorate cluster: a replicated key-value store that implements etcd's v3 API.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Members", type_ = "string", json_path = ".status.summary"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "DB", type_ = "string", json_path = ".status.dbSize", priority = 1),
    printcolumn(name = "Operation", type_ = "string", json_path = ".status.operation.stepID", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("!has(self.spec.auth) || !self.spec.auth.enabled || !has(self.spec.tls) || !has(self.spec.tls.mode) || self.spec.tls.mode != 'Disabled'")
        .message("auth needs TLS: the operator authenticates with its certificate"),
    validation = quota_within_volume(),
    validation = keeps_revocations(),
    validation = Rule::new("self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
        .message("metadata.name becomes part of host names: use at most 40 lower-case letters, digits and dashes, a letter first"),
    validation = Rule::new("quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 || (has(self.status) && has(self.status.volumeSize) && quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0) || (has(self.status) && has(self.status.phase) && !has(self.status.volumeSize) && !has(self.status.clusterID))")
        .message("size cannot be reduced below status.volumeSize: volumes only grow").field_path(".spec.storage.size"),
    validation = Rule::new("!has(self.status) || (!has(self.status.clusterID) && (!has(self.status.replicas) || self.status.replicas == 0)) || !has(self.spec.bootstrap) || !has(oldSelf.spec.bootstrap) || (has(self.spec.bootstrap.importFrom) ? has(oldSelf.spec.bootstrap.importFrom) : has(self.spec.bootstrap.auto) ? (has(oldSelf.spec.bootstrap.auto) ? self.spec.bootstrap.auto.storeRef == oldSelf.spec.bootstrap.auto.storeRef : has(self.status.clusterID) && (!has(self.status.__import__) || self.status.__import__.phase == 'HandedOver')) : self.spec.bootstrap == oldSelf.spec.bootstrap)")
        .message("bootstrap cannot be changed after the members were created: create a new cluster, or use a QuorateRestore if this one has formed").field_path(".spec.bootstrap"),
    validation = Rule::new("has(self.spec.bootstrap) || !has(oldSelf.spec.bootstrap) || !has(self.status) || !has(self.status.clusterID) || !has(self.status.__import__) || self.status.__import__.phase == 'HandedOver'")
        .message("bootstrap cannot be removed during an import: cut over or fail over first").field_path(".spec.bootstrap"),
    validation = Rule::new("!has(self.status) || !has(self.status.__import__) || !(self.status.__import__.phase in ['CuttingOver', 'HandedOver']) || !has(self.spec.bootstrap) || !has(self.spec.bootstrap.importFrom) || (has(oldSelf.spec.bootstrap) && has(oldSelf.spec.bootstrap.importFrom) && self.spec.bootstrap.importFrom.endpoints == oldSelf.spec.bootstrap.importFrom.endpoints)")
        .message("the source cannot change once the cutover has begun").field_path(".spec.bootstrap")
)]
#[serde(rename_all = "camelCase")]
pub struct QuorateClusterSpec {
    /// Number of voting members: 1, 3, 5 or 7. 0 hibernates the cluster: the pods stop and the
    /// volumes are kept. Default: 3.
    #[serde(default = "three")]
    #[x_kube(validation = Rule::new("self in [0, 1, 3, 5, 7]")
        .message("use 1, 3, 5 or 7 members (an even number survives no more failures than one member less), or 0 to hibernate"))]
    pub replicas: i32,
    /// If true, the cluster hibernates as with `replicas: 0`, and `replicas` keeps its size. The members
    /// first wait for the backups. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hibernated: Option<bool>,
    /// The server's version, used as the image's tag unless `image` sets another; upgrade by one minor version at a time. Default: the
    /// operator's version when the cluster was created. A newer operator does not change it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = TAG))]
    pub version: Option<String>,
    /// The server's container image.
    #[serde(default)]
    pub image: ImageSpec,
    /// The members' volumes.
    #[serde(default)]
    pub storage: StorageSpec,
    /// CPU and memory of each member. The operator resizes pods in place if possible. Changing the
    /// memory limit or removing an entry restarts them.
    #[serde(default)]
    pub resources: Resources,
    /// Placement of the members. By default they prefer different nodes and zones.
    #[serde(default)]
    pub scheduling: SchedulingSpec,
    /// Labels and annotations of every object that the operator creates for the cluster. More
    /// specific fields, such as `pod.labels`, take precedence. A change restarts no member. Jobs that
    /// have started, QuorateBackups and VolumeSnapshots keep their entries. Default: none.
    #[serde(default, skip_serializing_if = "InheritedMetadata::is_empty")]
    pub inherited_metadata: InheritedMetadata,
    /// Labels, annotations and other settings of the pods.
    #[serde(default)]
    pub pod: PodSpec,
    /// A pod template that is merged into the members and into the pods for backups, restores and
    /// imports. Containers, variables and volumes are matched by name. The container `quorate` is
    /// the server, `agent` is the container of the other pods, and any further container is a
    /// sidecar of the members. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "kubernetes_types::pod_template")]
    pub pod_template: Option<Map<String, Value>>,
    /// Settings of the server. A change restarts the members one by one, the leader last.
    #[serde(default)]
    pub config: ConfigSpec,
    /// Size limits for key prefixes. Adding the first or removing the last one restarts the members
    /// one by one. Other changes take effect within about a minute, without a restart. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["prefix"]))]
    pub prefix_quotas: Vec<PrefixQuota>,
    /// The zone that should have the leader, as in the node label `topology.kubernetes.io/zone`.
    /// Members in other zones vote, and lead only while no member in this zone is healthy. Adding
    /// or removing the field restarts the members one by one.
    /// Default: no preference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = "^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$"))]
    pub preferred_leader_zone: Option<String>,
    /// TLS certificates of the members, clients and operator.
    #[serde(default)]
    pub tls: TlsSpec,
    /// Authentication of clients. If omitted, the operator does not change the cluster's
    /// authentication setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<AuthSpec>,
    /// The Service that clients use, NAME-client, port 2379.
    #[serde(default)]
    pub service: ServiceSpec,
    /// A NetworkPolicy for the members.
    #[serde(default)]
    pub network_policy: NetworkPolicySpec,
    /// The PodDisruptionBudget of the members. Default: enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disruption_budget: Option<DisruptionBudgetSpec>,
    /// How pod changes are rolled out.
    #[serde(default)]
    pub update: UpdateSpec,
    /// Replacement of members that have lost their data.
    #[serde(default)]
    pub repair: RepairSpec,
    /// Scheduled compaction and defragmentation, and what to do when the quota is exceeded.
    #[serde(default)]
    pub maintenance: MaintenanceSpec,
    /// Source of the initial data. Once members have started, only the fields of `importFrom` can change. Default: the
    /// cluster starts empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapSpec>,
    /// If true, the operator only updates the status. It does not repair members or renew
    /// certificates; the condition CertificatesReady reports an overdue renewal. Default: false.
    #[serde(default)]
    pub paused: bool,
}

impl QuorateClusterSpec {
    /// Returns the number of members that should run.
    pub fn desired_replicas(&self) -> i32 {
        if self.hibernated == Some(true) { 0 } else { self.replicas }
    }
}

fn three() -> i32 {
    3
}

/// Where the initial data comes from.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.auto), has(self.restore), has(self.importFrom), has(self.fromVolumes) && self.fromVolumes].exists_one(given, given)")
    .message("set exactly one of restore, importFrom and fromVolumes: true, or set only auto"))]
pub struct BootstrapSpec {
    /// Adopt the volumes of a deleted cluster with the same name. If there are none, restore the newest
    /// backup of that name. Start empty only if the backup store has nothing under that name. If the
    /// cluster later loses all its volumes, restore its newest backup, unless `repair.mode` is Manual.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto: Option<AutoBootstrap>,
    /// Start from a backup. The restore raises the revision far above the backup's, so that clients
    /// detect the change and list again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreSource>,
    /// Adopt the volumes of a deleted cluster with the same name (`storage.whenDeleted: Retain`).
    /// The cluster keeps its ID, members and revisions. `tls.mode` must be the same as before.
    /// Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_volumes: bool,
    /// Import a running etcd or Quorate cluster with its revisions, leases and users. Writes pause
    /// at the cutover for a few seconds and one HashKV, which grows with the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub import_from: Option<ImportSource>,
}

/// Where an automatic bootstrap looks for backups.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AutoBootstrap {
    /// The QuorateBackupStore that the cluster's schedule writes to. Volume snapshots are not supported.
    pub store_ref: NameReference,
    /// Restore even if the backups lack a part of the newest state, which the condition
    /// `TargetCovered` then describes. Remove it once the cluster has formed, or it also applies to
    /// the next restore. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_data_loss: bool,
}

impl BootstrapSpec {
    /// The first member's volume holds data before it starts.
    pub fn fills_a_volume(&self) -> bool {
        self.restore.is_some() || self.from_volumes
    }
}

/// A backup.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.backupRef), has(self.location), has(self.clusterName), has(self.time), has(self.revision)].exists(given, given)")
    .message("set time, revision or clusterName, or set either backupRef, or storeRef and location"))]
#[x_kube(validation = Rule::new("!has(self.backupRef) || !has(self.storeRef)").message("set either backupRef, or storeRef and location"))]
#[x_kube(validation = Rule::new("!has(self.location) || has(self.storeRef)").message("set either backupRef, or storeRef and location"))]
#[x_kube(validation = Rule::new("!has(self.clusterName) || !has(self.backupRef)").message("set either clusterName or backupRef"))]
#[x_kube(validation = Rule::new("!has(self.clusterName) || !has(self.location)").message("set either clusterName or location"))]
#[x_kube(validation = Rule::new("!has(self.revision) || !has(self.time)").message("set either revision or time"))]
pub struct RestoreSource {
    /// The cluster in the same namespace whose backups to restore. It need not exist any more. Default:
    /// the restored cluster's own name, unless `backupRef` or `location` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 40), pattern(r"^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub cluster_name: Option<String>,
    /// A QuorateBackup in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_ref: Option<NameReference>,
    /// A QuorateBackupStore in the same namespace. Default: the store of the cluster's schedule, or the
    /// namespace's only store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_ref: Option<NameReference>,
    /// Name of the backup object in the store, as in a QuorateBackup's `status.location`. A
    /// directory that ends in a slash, such as `NAMESPACE/NAME/`, selects its newest state. Requires `storeRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub location: Option<String>,
    /// Restore the state at this revision. The restore uses the newest full backup at or below it
    /// in the same directory, and the incremental backups after that. Default: the state that
    /// `backupRef` or `location` selects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub revision: Option<i64>,
    /// Restore the state that the cluster had at this time (RFC 3339, by the cluster's clock).
    /// Cannot be combined with `revision`. Default: the state that `backupRef` or `location`
    /// selects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// Restore even if the backups lack a part of the requested state, which the condition
    /// `TargetCovered` then describes. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_data_loss: bool,
}

impl RestoreSource {
    /// The agent's flags for the revision or time to restore.
    pub fn arguments(&self) -> Vec<String> {
        let revision = self.revision.map(|revision| format!("--revision={revision}"));
        revision.into_iter().chain(self.time.as_ref().map(|time| format!("--time={}", time.0))).collect()
    }
}

/// Where the server's image comes from. Defaults are taken from the operator's image when the cluster is created; without a version, tag or
/// digest the cluster keeps those it was created with.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ImageSpec {
    /// Registry and path, without a tag. Default: the repository of the operator's `--image` when
    /// the cluster was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// Tag. Default: `spec.version`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = TAG))]
    pub tag: Option<String>,
    /// Image digest, such as `sha256:...`. Takes precedence over the tag. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self.matches('^sha256:[0-9a-f]{64}$')").message("a digest is sha256: and 64 hexadecimal digits"))]
    pub digest: Option<String>,
    /// Image pull policy. Default: the Kubernetes default for the tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_policy: Option<PullPolicy>,
    /// Secrets with registry credentials. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pull_secrets: Vec<NameReference>,
}

/// When an image is pulled.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum PullPolicy {
    Always,
    IfNotPresent,
    Never,
}

/// The members' volumes, one each.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct StorageSpec {
    /// Size of each volume, as a quantity. You can increase it if the storage class allows
    /// expansion, and revert an increase that failed. Default: 8Gi.
    #[serde(default = "default_size")]
    #[x_kube(validation = Rule::new("isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))")
        .message("size is a quantity above zero, such as 8Gi"))]
    #[schemars(length(max = 32))]
    pub size: String,
    /// Storage class. When it changes, a spare member joins with a volume of the new class, and the
    /// operator then replaces the members one by one. Scale a single-member cluster to three first.
    /// Default: the default StorageClass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class_name: Option<String>,
    /// Whether to retain or delete the volumes when the QuorateCluster is deleted. With a backup
    /// schedule, `Delete` first waits for the backups, and retains the volumes if they fail. Default: Retain.
    #[serde(default)]
    pub when_deleted: VolumePolicy,
    /// Whether to retain or delete the volume of a member that a scale-in removes. You must delete
    /// a retained volume before you scale out again, because a removed member cannot rejoin.
    /// Default: Delete.
    #[serde(default = "delete_volumes")]
    pub when_scaled: VolumePolicy,
    /// False changes the storage class without a spare member. The cluster then lacks one voter during each replacement, and until the
    /// change is reverted if the class does not work. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spare_member: Option<bool>,
    /// Labels of the PersistentVolumeClaims. The operator's own take precedence. Existing claims
    /// keep labels that you remove here. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations of the PersistentVolumeClaims. Existing claims keep annotations that you remove
    /// here. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Access modes of new claims. Default: ReadWriteOnce.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub access_modes: Vec<AccessMode>,
    /// Selects the PersistentVolumes that new claims may bind to. Default: any volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "kubernetes_types::of::<LabelSelector>")]
    pub selector: Option<LabelSelector>,
    /// The VolumeAttributesClass of new claims. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_attributes_class_name: Option<String>,
}

/// How a volume can be mounted.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, clippy::enum_variant_names)]
pub enum AccessMode {
    ReadWriteOnce,
    ReadWriteOncePod,
    ReadWriteMany,
}

impl Default for StorageSpec {
    fn default() -> Self {
        let (when_deleted, when_scaled) = (VolumePolicy::Retain, VolumePolicy::Delete);
        Self {
            size: default_size(),
            storage_class_name: None,
            when_deleted,
            when_scaled,
            spare_member: None,
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            access_modes: Vec::new(),
            selector: None,
            volume_attributes_class_name: None,
        }
    }
}

fn default_size() -> String {
    "8Gi".to_string()
}

fn delete_volumes() -> VolumePolicy {
    VolumePolicy::Delete
}

/// Whether unused volumes are kept.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum VolumePolicy {
    #[default]
    Retain,
    Delete,
}

/// CPU and memory, as in any container.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = request_within_limit("cpu"), validation = request_within_limit("memory"))]
pub struct Resources {
    /// Resource requests, as quantities. Default: 100m CPU and 256Mi memory for a member; 50m CPU
    /// and 128Mi memory for a backup pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "amounts")]
    pub requests: BTreeMap<String, Amount>,
    /// Resource limits, as quantities. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "amounts")]
    pub limits: BTreeMap<String, Amount>,
}

impl Resources {
    /// Returns the resources of a container, or `None` if nothing is set.
    pub fn for_container(&self) -> Option<Value> {
        let kinds = [("requests", &self.requests), ("limits", &self.limits)].into_iter().filter(|(_, amounts)| !amounts.is_empty());
        let texts =
            |amounts: &BTreeMap<String, Amount>| amounts.iter().map(|(name, amount)| (name, amount.to_string())).collect::<Value>();
        let resources: Map<_, _> = kinds.map(|(kind, amounts)| (kind.to_string(), texts(amounts))).collect();
        (!resources.is_empty()).then(|| resources.into())
    }
}

/// Where members may run. By default they prefer different nodes and zones.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SchedulingSpec {
    /// Pod anti-affinity between the members. `Required` never puts two members on one node,
    /// `Preferred` avoids it, and `None` sets no rule. Default: Preferred.
    #[serde(default)]
    pub anti_affinity: AntiAffinity,
    /// Topology key of `antiAffinity`. Default: kubernetes.io/hostname.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topology_key: Option<String>,
    /// Labels that nodes must have. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    /// Tolerations of the pods. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "kubernetes_types::of::<Vec<Toleration>>")]
    pub tolerations: Vec<Map<String, Value>>,
    /// Affinity of the pods, to which `antiAffinity` adds its rule. A `podAntiAffinity` term that
    /// selects the members replaces the rule `Preferred`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "kubernetes_types::of::<Affinity>")]
    pub affinity: Option<Map<String, Value>>,
    /// Topology spread constraints of the pods, instead of the default. Default: one constraint
    /// that spreads the members over zones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "kubernetes_types::of::<Vec<TopologySpreadConstraint>>")]
    pub spread: Option<Vec<Map<String, Value>>>,
    /// PriorityClass of the pods. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
}

/// Whether two members may share a node.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum AntiAffinity {
    #[default]
    Preferred,
    Required,
    None,
}

/// Labels, annotations and other settings of the pods.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PodSpec {
    /// Labels of the members' pods. The operator's own take precedence. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations of the members' pods. The operator's own take precedence. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Service account. Default: one created for the cluster, without permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// Seconds that a member has to transfer leadership and stop. Default: 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 3600))]
    pub termination_grace_period_seconds: Option<i64>,
    /// An untyped patch of the members' pod spec, merged after `podTemplate` and in the same way. A
    /// null removes a field, which needs `kubectl apply --server-side`, and `$patch: delete`
    /// removes an item of a list. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub overrides: Option<Map<String, Value>>,
}

/// Settings of the server.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(has(self.electionTimeout) ? self.electionTimeout : 1000) >= 5 * (has(self.heartbeatInterval) ? self.heartbeatInterval : 100)")
    .message("electionTimeout (default 1000) must be at least five times heartbeatInterval (default 100)"))]
pub struct ConfigSpec {
    /// The store's quota, in bytes or as a quantity such as 8Gi. Writes that add data beyond it are rejected. It
    /// must not exceed `storage.size`. Default:
    /// `status.defaultQuotaBytes`, or 2Gi if that is not set.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "super::amount::bytes")]
    #[schemars(schema_with = "byte_count")]
    pub quota_backend_bytes: Option<i64>,
    /// Automatic compaction by the server. Not needed for kube-apiserver, which runs its own
    /// compactions. Default: disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_compaction: Option<AutoCompaction>,
    /// Maximum request size, in bytes or as a quantity. Default: 1572864 (1.5Mi).
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "super::amount::bytes")]
    #[schemars(schema_with = "byte_count")]
    pub max_request_bytes: Option<i64>,
    /// Interval between Raft heartbeats, in milliseconds. Default: 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 60000))]
    pub heartbeat_interval: Option<i32>,
    /// Time without a leader after which members start an election, in milliseconds. Must be at
    /// least five times `heartbeatInterval`. Default: 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 50, max = 50000))]
    pub election_timeout: Option<i32>,
    /// Log level of the server. Default: info.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_level: Option<LogLevel>,
    /// Additional server flags, each as one argument (`--flag=value`). Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 512)))]
    #[x_kube(validation = Rule::new(OWN_FLAGS)
        .message("this flag is set by the operator: use its field in spec instead"))]
    pub extra_args: Vec<String>,
}

impl ConfigSpec {
    /// Returns how much longer an election can take than with the default timeout of 1 s. Members wait
    /// for up to two timeouts. The operator adds this to every wait that depends on a quorum.
    pub fn extra_election_seconds(&self) -> i64 {
        (2 * i64::from(self.election_timeout.unwrap_or(0)) / 1000 - 2).max(0)
    }
}

/// Compaction by the server itself.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AutoCompaction {
    /// `periodic` retains history by age, and `revision` by number of revisions.
    pub mode: CompactionMode,
    /// History to keep: a duration such as `1h`, or a number of revisions.
    #[schemars(length(max = 32))]
    #[x_kube(validation = Rule::new("self.matches('^([0-9]+|([0-9]+([.][0-9]+)?[smhd])+)$')").message("retention is a duration such as 1h, or a number"))]
    pub retention: String,
}

/// By time or by number of revisions.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum CompactionMode {
    Periodic,
    Revision,
}

/// Log level of the server.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum LogLevel {
    Debug,
    Info,
    Warn,
    Error,
}

/// Authentication of clients.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AuthSpec {
    /// If true, clients must authenticate and have only the permissions of their roles. A client
    /// authenticates with a password, or else with its certificate's common name. The common name
    /// in the Secret NAME-client-tls is `client`.
    pub enabled: bool,
    /// Enable authentication on a cluster in use even though it has no user `client`. This locks
    /// out the clients that use NAME-client-tls. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_missing_client_user: Option<bool>,
}

/// The Service that clients use.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.ipFamilies) || size(self.ipFamilies) < 2 || !has(self.ipFamilyPolicy) || self.ipFamilyPolicy != 'SingleStack'")
    .message("two ipFamilies need the ipFamilyPolicy PreferDualStack or RequireDualStack"))]
pub struct ServiceSpec {
    /// Type of the Service. Default: ClusterIP.
    #[serde(default, rename = "type")]
    pub kind: ServiceKind,
    /// Labels of the Service. The operator's own take precedence. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Load balancer implementation, for the type LoadBalancer. Default: the platform's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_balancer_class: Option<String>,
    /// Client CIDR ranges that the load balancer accepts. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub load_balancer_source_ranges: Vec<String>,
    /// Cluster or Local, for the types NodePort and LoadBalancer. Default: Cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^(Cluster|Local)$"))]
    pub external_traffic_policy: Option<String>,
    /// The port on each node, for the types NodePort and LoadBalancer. Default: Kubernetes chooses one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub node_port: Option<i32>,
    /// Annotations of the Service, for example to configure a load balancer. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// IP family policy of the client and peer Services. Default: the Kubernetes default, which is
    /// single-stack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,
    /// IP families of the Service. The first entry cannot change. Default: chosen by Kubernetes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 2))]
    pub ip_families: Vec<IpFamily>,
    /// Routing preference of the Service. `PreferClose` and `PreferSameZone` prefer members in the
    /// client's zone, and `PreferSameNode` members on its node. Default: no preference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic_distribution: Option<TrafficDistribution>,
    /// One more Service for each member, NAME-client-N, with the same settings. A change of the
    /// address restarts the members. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<MemberServices>,
}

impl ServiceSpec {
    /// Clients come by IPv6 as well, or by it alone.
    pub fn asks_for_ipv6(&self) -> bool {
        self.ip_families.contains(&IpFamily::Ipv6)
            || matches!(self.ip_family_policy, Some(IpFamilyPolicy::PreferDualStack | IpFamilyPolicy::RequireDualStack))
    }
}

/// One family of addresses, or both.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum IpFamilyPolicy {
    SingleStack,
    PreferDualStack,
    RequireDualStack,
}

/// A family of addresses.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum IpFamily {
    #[serde(rename = "IPv4")]
    Ipv4,
    #[serde(rename = "IPv6")]
    Ipv6,
}

/// Routing preference of the Service. `PreferClose` and `PreferSameZone` prefer members in the
/// client's zone, and `PreferSameNode` members on its node. Default: no preference.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::enum_variant_names)]
pub enum TrafficDistribution {
    /// Members in the client's zone.
    PreferClose,
    /// The newer name of `PreferClose`.
    PreferSameZone,
    /// Members on the client's node, then members in its zone.
    PreferSameNode,
}

/// Type of a Service.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(clippy::enum_variant_names, missing_docs)]
pub enum ServiceKind {
    #[default]
    #[serde(rename = "ClusterIP")]
    ClusterIp,
    NodePort,
    LoadBalancer,
}

/// The PodDisruptionBudget of the members.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct DisruptionBudgetSpec {
    /// If false, the operator deletes its budget, and node drains can then cost the quorum. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
}

/// A NetworkPolicy for the members.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPolicySpec {
    /// If true, only members can reach the peer port. The other ports admit the operator, its pods in
    /// the namespace, and their peers. Default: false.
    #[serde(default)]
    pub enabled: bool,
    /// The sources that may reach the client port, as in a NetworkPolicy's `from`. Default: all pods
    /// in the namespace; all sources if an operator up to 0.4.0 created the policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "kubernetes_types::of::<Vec<NetworkPolicyPeer>>")]
    pub client_peers: Option<Vec<Map<String, Value>>>,
    /// The sources that may reach the metrics port, such as Prometheus. It has the same default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "kubernetes_types::of::<Vec<NetworkPolicyPeer>>")]
    pub metrics_peers: Option<Vec<Map<String, Value>>>,
}
