//! Backups: where they are kept, one of them, and when they are made.

// Each printer column has a type, which the lint takes for one attribute given twice.
#![allow(clippy::duplicated_attributes)]

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
pub use quorate_backup_types::{Addressing, Checksum};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::cluster::{NameReference, Resources};
use super::restore_plan::RestoreWindow;
use super::rules::{any_object, any_objects};

/// Location and settings of the backup store. Set exactly one of `s3`, `gcs`, `azure`, `volume` and
/// `volumeSnapshot`.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "QuorateBackupStore",
    plural = "quoratebackupstores",
    shortname = "qbstore",
    category = "quorate",
    namespaced,
    status = "StoreStatus",
    derive = "PartialEq",
    doc = "A storage location for backups of Quorate clusters.",
    printcolumn(name = "Bucket", type_ = "string", json_path = ".spec.s3.bucket"),
    printcolumn(name = "GCS", type_ = "string", json_path = ".spec.gcs.bucket"),
    printcolumn(name = "Azure", type_ = "string", json_path = ".spec.azure.container"),
    printcolumn(name = "Volume", type_ = "string", json_path = ".spec.volume.claimName"),
    printcolumn(name = "Snapshot Class", type_ = "string", json_path = ".spec.volumeSnapshot.className", priority = 1),
    printcolumn(name = "Key", type_ = "string", json_path = ".spec.encryption.secretRef.name", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.s3), has(self.gcs), has(self.azure), has(self.volume), has(self.volumeSnapshot)].filter(x, x).size() == 1")
    .message("set exactly one of s3, gcs, azure, volume and volumeSnapshot"))]
#[x_kube(validation = Rule::new("!has(self.volumeSnapshot) || !has(self.encryption)")
    .message("volume snapshots are encrypted by the storage provider, if at all: remove encryption"))]
#[x_kube(validation = Rule::new("has(self.encryption) || !has(oldSelf.encryption)")
    .message("encryption cannot be removed, because the existing backups need the key: for unencrypted backups, create another store"))]
pub struct QuorateBackupStoreSpec {
    /// A bucket of Amazon S3 or an S3-compatible service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Store>,
    /// A bucket of Google Cloud Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsStore>,
    /// A container of Azure Blob Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureStore>,
    /// A PersistentVolumeClaim in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeStore>,
    /// CSI snapshots of a member's volume. They stay in the same storage system as the volumes, so
    /// keep other backups elsewhere. This type does not support incremental backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_snapshot: Option<VolumeSnapshotStore>,
    /// Encrypt new backups. Backups contain all data of the cluster, including Kubernetes Secrets.
    /// It cannot be removed later. Default: no encryption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// Settings of the pods that take, verify and restore backups with this store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<StorePods>,
}

/// Observed state of a store.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct StoreStatus {
    /// The generation of the spec that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The last request of `kubectl quorate backups` or `restore-object`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listing: Option<ListingStatus>,
    /// Condition Ready, which is True if the referenced Secrets and PersistentVolumeClaim exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// A listing of a store's catalog.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ListingStatus {
    /// Value of the annotation quorate.io/list.
    pub request: String,
    /// The Job that reads the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Why there is no Job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Settings of the pods that work with a store. They run where the cluster's members may run.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct StorePods {
    /// CPU and memory of the pods. A pod that restores to a member's volume requests at least as
    /// much as the member.
    #[serde(default)]
    pub resources: Resources,
    /// Labels of the pods. The operator's own take precedence. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations of the pods. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Environment variables, such as HTTPS_PROXY. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "any_objects")]
    pub env: Vec<Map<String, Value>>,
    /// Scratch volume for verification, which needs twice the backup's size. Default: the node's
    /// disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scratch: Option<ScratchVolume>,
    /// A patch of the pod spec, such as `{nodeSelector: {disk: large}}`, merged like the cluster's
    /// `pod.overrides`. A pod that restores to a member's volume keeps that member's placement.
    /// Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub overrides: Option<Map<String, Value>>,
}

/// A volume that exists only as long as its pod.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ScratchVolume {
    /// Storage class of the scratch volume. Default: the default StorageClass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class_name: Option<String>,
}

/// Encryption with AES-256-GCM, with a key derived for each object.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Encryption {
    /// A Secret whose entry `key` is 32 random bytes, or 64 hexadecimal digits. To rotate the key, keep the old one under another name in
    /// the same Secret: all entries are tried for decryption. Without the key the data cannot be recovered.
    pub secret_ref: NameReference,
}

/// A bucket of Google Cloud Storage.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct GcsStore {
    /// Name of the bucket.
    pub bucket: String,
    /// Prefix of all object names, without a leading or trailing slash. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// HTTP or HTTPS URL of a compatible service. Default: Google Cloud Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// A Secret with the key GOOGLE_SERVICE_ACCOUNT_KEY, a service account's JSON; and optionally ca.crt, the CA of the endpoint as PEM.
    /// Default: workload identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<NameReference>,
}

/// A container of Azure Blob Storage.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AzureStore {
    /// Name of the storage account.
    pub account: String,
    /// Name of the container.
    pub container: String,
    /// Prefix of all object names, without a leading or trailing slash. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// HTTP or HTTPS URL of a compatible service. Default: Azure Blob Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// A Secret with the key AZURE_STORAGE_ACCOUNT_KEY or AZURE_STORAGE_SAS_TOKEN; and optionally ca.crt, the CA of the endpoint as PEM.
    /// Default: workload identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<NameReference>,
}

/// A bucket of a service that speaks the S3 protocol.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct S3Store {
    /// Name of the bucket.
    pub bucket: String,
    /// Prefix of all object names, without a leading or trailing slash. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Region. Default: us-east-1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// HTTP or HTTPS URL of an S3-compatible service. Default: Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Addressing style: `Path` (`https://HOST/BUCKET`) or `VirtualHost` (`https://BUCKET.HOST`).
    /// Services such as Alibaba's and Huawei's require `VirtualHost`. The endpoint may include the
    /// bucket. Default: Path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addressing: Option<Addressing>,
    /// Checksum sent with uploads: `SHA256` or `None`. Buckets with default Object Lock require one; some services reject it. Default:
    /// SHA256 without an endpoint, else None.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<Checksum>,
    /// The id or ARN of the AWS KMS key for encryption. Default: the bucket's setting.
    #[serde(default, rename = "kmsKeyID", skip_serializing_if = "Option::is_none")]
    pub kms_key_id: Option<String>,
    /// A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; optionally AWS_SESSION_TOKEN, and ca.crt, the CA of the endpoint
    /// as PEM. Default: the credentials of the pod's environment, such as IRSA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<NameReference>,
}

/// A volume of this namespace.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct VolumeStore {
    /// Name of the PersistentVolumeClaim. Backup and restore pods mount it from several nodes if
    /// its access mode allows that.
    pub claim_name: String,
    /// Prefix of all object names, without a leading or trailing slash. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
}

/// VolumeSnapshots of this namespace.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct VolumeSnapshotStore {
    /// The VolumeSnapshotClass. Default: the default class for the volumes' driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class_name: Option<String>,
}

/// One full backup.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "QuorateBackup",
    plural = "quoratebackups",
    shortname = "qb",
    category = "quorate",
    namespaced,
    status = "BackupStatus",
    derive = "PartialEq",
    doc = "One full backup of a Quorate cluster. Deleting it does not delete the object in the store.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Revision", type_ = "integer", json_path = ".status.revision"),
    printcolumn(name = "Bytes", type_ = "integer", json_path = ".status.size", priority = 1),
    printcolumn(name = "Finished", type_ = "date", json_path = ".status.finishedAt"),
    printcolumn(name = "Verified", type_ = "date", json_path = ".status.verifiedAt", priority = 1),
    printcolumn(name = "Location", type_ = "string", json_path = ".status.location", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Verification", type_ = "string", json_path = ".status.conditions[?(@.type==\"Verified\")].reason"),
    validation = Rule::new("self.metadata.name.size() <= 52").message("the name becomes part of a Job's name: use at most 52 characters")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self == oldSelf").message("a backup cannot be changed: create another one"))]
pub struct QuorateBackupSpec {
    /// The QuorateCluster in the same namespace.
    pub cluster_ref: NameReference,
    /// The QuorateBackupStore in the same namespace.
    pub store_ref: NameReference,
    /// Verify the backup: restore it to a temporary server, and compare revision, number of keys
    /// and HashKV with those recorded. With incremental backups, also restore their newest state,
    /// and compare the state reached from the previous full backup. Set the annotation
    /// quorate.io/verify to a new value to verify again. Default: false.
    #[serde(default)]
    pub verify: bool,
}

/// Observed state of a backup.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// The generation of the spec that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Pending, Running, Succeeded or Failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// Revision of the backup. For an unverified volume snapshot, this is a lower bound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Time of the backup's revision, by the cluster's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_at: Option<Time>,
    /// HashKV at the backup's revision.
    #[serde(default, rename = "hashKV", skip_serializing_if = "Option::is_none")]
    pub hash_kv: Option<i64>,
    /// Compaction revision at which `hashKV` was computed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compact_revision: Option<i64>,
    /// Number of live keys at the backup's revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<i64>,
    /// ID of the source cluster, in hexadecimal.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Version of the member that supplied the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_version: Option<String>,
    /// Size of the backup, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<i64>,
    /// SHA-256 of the content, hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// Name of the object in the store, or of the VolumeSnapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// Number of retries because the backup pod's node stopped reporting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<i32>,
    /// The id of the encryption key.
    #[serde(default, rename = "keyID", skip_serializing_if = "Option::is_none")]
    pub key_id: Option<String>,
    /// Objects of older backups that were deleted after this one was complete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<String>,
    /// For a scheduled backup: the newest eight restorable periods in its directory when it finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<RestoreWindow>,
    /// Why older backups could not be deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_deleted: Option<String>,
    /// Value of the annotation quorate.io/verify that requested the last verification.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification_request: Option<String>,
    /// Time of the last successful verification.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified_at: Option<Time>,
    /// Start time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// End time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
    /// Conditions Complete, Ready, Failed and Stalled, and Verified if a verification was
    /// requested. Verified is Unknown while the verification cannot run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// When to take backups, and how many to keep.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "QuorateBackupSchedule",
    plural = "quoratebackupschedules",
    shortname = "qbs",
    category = "quorate",
    namespaced,
    status = "ScheduleStatus",
    derive = "PartialEq",
    doc = "A schedule and retention policy for backups of a Quorate cluster.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Suspend", type_ = "boolean", json_path = ".spec.suspend"),
    printcolumn(name = "Last", type_ = "date", json_path = ".status.lastScheduledAt"),
    printcolumn(name = "Next", type_ = "string", json_path = ".status.nextAt", priority = 1),
    printcolumn(name = "Covered", type_ = "date", json_path = ".status.incremental.coveredUntil"),
    printcolumn(name = "Verified", type_ = "date", json_path = ".status.lastVerifiedAt", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Succeeded", type_ = "date", json_path = ".status.lastSuccessAt"),
    validation = Rule::new("self.metadata.name.size() <= 40").message("the name becomes part of backups' names: use at most 40 characters")
)]
#[serde(rename_all = "camelCase")]
pub struct QuorateBackupScheduleSpec {
    /// The QuorateCluster in the same namespace.
    pub cluster_ref: NameReference,
    /// The QuorateBackupStore in the same namespace.
    pub store_ref: NameReference,
    /// Cron schedule with five fields (minute, hour, day of month, month, day of week), or a macro
    /// such as @daily. Each run starts with a fixed delay of up to ten minutes. Backups of one
    /// schedule never overlap.
    #[schemars(length(max = 128))]
    pub schedule: String,
    /// Time zone of the schedules and retention rules, such as Europe/Berlin. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
    /// If true, the schedule starts no new backups. Default: false.
    #[serde(default)]
    pub suspend: bool,
    /// Number of most recent successful backups to keep. After a successful backup, the operator
    /// deletes older QuorateBackups with their data and incremental backups. It always keeps the
    /// newest verified backup and the last five failed QuorateBackups. Backups that failed
    /// verification do not count. Default: all backups are kept if no keep rule is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub keep_last: Option<i32>,
    /// How long to keep successful backups, such as 12h or 30d. A backup is kept if any keep rule
    /// matches it, and the newest backup is always kept. Default: no rule by age.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub keep_for: Option<String>,
    /// Number of days for which to keep the day's newest successful backup. Days without a backup
    /// do not count. Default: no daily rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub keep_daily: Option<i32>,
    /// Number of weeks for which to keep the week's newest successful backup. Weeks start on
    /// Monday. Default: no weekly rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub keep_weekly: Option<i32>,
    /// Number of months for which to keep the month's newest successful backup. Default: no monthly
    /// rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub keep_monthly: Option<i32>,
    /// Verify backups by restoring them. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify: Option<Verify>,
    /// Incremental backups between the full ones, so that any revision and time can be restored. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incremental: Option<IncrementalSpec>,
    /// See [`super::renamed`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deltas: Option<IncrementalSpec>,
}

/// Which backups to verify, and when.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Verify {
    /// Verify every n-th backup as soon as it is complete. While a verification is running, the next one is postponed to a later backup. Default: 1, unless there is a schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub every: Option<i32>,
    /// Cron schedule on which to verify the newest backup. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub schedule: Option<String>,
}

impl Verify {
    /// Every so many-th backup is proved when it is taken. None: none is.
    pub fn every(&self) -> Option<i32> {
        self.every.or_else(|| self.schedule.is_none().then_some(1))
    }
}

/// Incremental backups, written by a Deployment of one pod that follows the cluster.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct IncrementalSpec {
    /// Interval at which the backup agent uploads changes, such as 5s or 1m.
    /// Changes since the last upload can be lost. Default: 5s.
    #[serde(default = "five_seconds")]
    #[schemars(length(max = 16))]
    pub interval: String,
    /// How long point-in-time restores remain possible, such as 7d. Older states can be restored
    /// only from full backups. Default: back to the oldest scheduled full backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub keep_for: Option<String>,
}

fn five_seconds() -> String {
    "5s".into()
}

impl Default for IncrementalSpec {
    fn default() -> Self {
        Self { interval: five_seconds(), keep_for: None }
    }
}

impl IncrementalSpec {
    /// The interval in seconds.
    pub fn seconds(&self) -> u64 {
        quorate_cli::scalar::parse_seconds(&self.interval).map_or(5, i64::unsigned_abs).max(1)
    }
}

/// Observed state of a schedule.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleStatus {
    /// The generation of the spec that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The last time a scheduled backup was started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_scheduled_at: Option<Time>,
    /// The next scheduled time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Time>,
    /// Name of the newest successful QuorateBackup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success: Option<String>,
    /// Completion time of the newest successful backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success_at: Option<Time>,
    /// The last time a scheduled verification was started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verification_due_at: Option<Time>,
    /// When a backup of this schedule was last verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified_at: Option<Time>,
    /// Progress of the incremental backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incremental: Option<IncrementalStatus>,
    /// The newest eight restorable periods, as of the last full backup. Incremental backups extend the last one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<RestoreWindow>,
    /// Conditions Ready, Stalled, Valid and LastBackupSucceeded. Depending on the spec, also ContinuousBackup,
    /// Verified and Pruned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// Progress of the incremental backups.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct IncrementalStatus {
    /// ID of the cluster that the revisions belong to.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// First revision of the range that the backups cover without a gap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_revision: Option<i64>,
    /// Newest revision in the backup store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// All writes acknowledged before this time are in the backup store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub covered_until: Option<Time>,
}
