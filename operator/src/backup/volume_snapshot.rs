//! A backup that is a snapshot of a member's volume, made by the storage provider: it takes seconds, whatever the size.
//!
//! In: a QuorateBackup whose store is `volumeSnapshot`. Out: a VolumeSnapshot that holds at least what was acknowledged before it was asked for.
//! Invariants: it is of a member that has just read through a quorum, so that its log has everything; only VolumeSnapshots of a schedule's own
//! backups are deleted.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{DeleteParams, DynamicObject};
use kube::{Api, ResourceExt};
use quorate_client::proto::etcdserverpb as pb;
use serde_json::json;

use super::Outcome;
use crate::context::ReconcileContext;
use crate::crd::backup::{BackupStatus, VolumeSnapshotStore};
use crate::crd::{QuorateBackup, QuorateCluster};
use crate::error::Error;
use crate::kubernetes::volume_snapshot::{DRIVER, REVISION, ReadySnapshot, SnapshotState, api, resource, state};
use crate::kubernetes::write::Write;
use crate::member_client::connect;
use crate::observe::{self, volumes};
use crate::pki::secrets;
use crate::spec::ValidatedCluster;
use crate::types::Ordinal;
use crate::{build, now};

/// The label with the UID of the QuorateBackup.
const BACKUP: &str = "quorate.io/backup-uid";
/// A provider that has not managed it for so long is given up, seconds.
const DEADLINE: i64 = 3600;

/// The VolumeSnapshot's name: no two backups meet in one.
fn name(backup: &QuorateBackup) -> String {
    let uid = backup.uid().unwrap_or_default();
    format!("{}-{}", backup.name_any(), &uid[..uid.len().min(8)])
}

/// What is backed up: the cluster as it is written down, and worked out, and the slot of a healthy member.
pub(super) struct Subject<'a> {
    pub object: &'a QuorateCluster,
    pub cluster: &'a ValidatedCluster,
    pub slot: Ordinal,
}

/// Looks at the VolumeSnapshot of this backup, if it was asked for. None: it was not.
pub(super) async fn follow(
    context: &ReconcileContext,
    backup: &QuorateBackup,
    status: &mut BackupStatus,
) -> Result<Option<Outcome>, Error> {
    let api = api(&context.client, &backup.namespace().unwrap_or_default());
    let name = name(backup);
    let Some(found) = api.get_opt(&name).await? else { return Ok(None) };
    if found.labels().get(BACKUP) != backup.metadata.uid.as_ref() {
        return Ok(Some(Outcome::Waits(format!(
            "VolumeSnapshot {name} is not managed by this backup: delete it, or use another name"
        ))));
    }
    Ok(Some(match state(&found) {
        SnapshotState::Ready(ready) => {
            record(status, &found, ready);
            Outcome::Done
        }
        SnapshotState::Pending(why) if is_late(&found) => {
            let why =
                why.as_deref().unwrap_or("no progress within an hour; check that the snapshot controller and the CSI driver run");
            api.remove(&name, None, DeleteParams::default()).await?;
            Outcome::Failed(format!("the storage provider cannot take VolumeSnapshot {name}: {why}"))
        }
        SnapshotState::Pending(why) => Outcome::Runs(why),
    }))
}

fn is_late(snapshot: &DynamicObject) -> bool {
    snapshot.creation_timestamp().is_some_and(|made| now().0.as_second() - made.0.as_second() > DEADLINE)
}

/// What is known of one that is complete. Its hash and keys are known once it was verified.
fn record(status: &mut BackupStatus, found: &DynamicObject, ready: ReadySnapshot) {
    let told = |name: &str| found.annotations().get(name).cloned();
    status.location = Some(found.name_any());
    status.revision = ready.revision;
    status.taken_at = ready.taken_at;
    status.size = ready.size.as_deref().and_then(crate::quantity).and_then(|size| i64::try_from(size / 1000).ok());
    (status.cluster_id, status.server_version) = (told(CLUSTER), told(VERSION));
}

/// Annotations with what else is known of the member.
const CLUSTER: &str = "quorate.io/cluster-id";
const VERSION: &str = "quorate.io/server-version";

/// Asks for it.
pub(super) async fn take(
    context: &ReconcileContext,
    backup: &QuorateBackup,
    store: &VolumeSnapshotStore,
    subject: &Subject<'_>,
) -> Result<Outcome, Error> {
    let Subject { object, cluster, slot } = subject;
    let now = now().0.as_second();
    let identity = secrets::ensure(&context.client, (&context.applied, &context.secrets), object, cluster, now).await?.identity;
    let targets = observe::targets(&context.client, cluster).await?;
    let Some(target) = targets.into_iter().find(|target| target.slot == *slot) else {
        return Ok(Outcome::Waits(format!("member {slot} is not running")));
    };
    let member = connect(&[target], identity.as_ref(), cluster.extra_election_time())?;
    // Answered once the member has applied, and so has in its log, all that was acknowledged before.
    let read = pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), limit: 1, keys_only: true, ..Default::default() };
    let header = member.range(read).await?.header.unwrap_or_default();
    let version = member.status(pb::StatusRequest {}).await?.version;
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &cluster.namespace);
    let claim = claims.get(&cluster.claim(*slot)).await?;
    let mut metadata = json!({
        "name": name(backup),
        "labels": {BACKUP: backup.uid(), "app.kubernetes.io/managed-by": "quorate-operator", "app.kubernetes.io/instance": cluster.name},
        "annotations": {REVISION: header.revision.to_string(), CLUSTER: format!("{:016x}", header.cluster_id), VERSION: version},
    });
    if let Some(driver) = volumes::driver_of(&claim) {
        metadata["annotations"][DRIVER] = json!(driver);
    }
    build::inherited::add(&cluster.spec.inherited_metadata, &mut metadata);
    let mut spec = json!({"source": {"persistentVolumeClaimName": cluster.claim(*slot)}});
    if let Some(class) = &store.class_name {
        spec["volumeSnapshotClassName"] = json!(class);
    }
    let (resource, api) = (resource(), api(&context.client, &cluster.namespace));
    let wanted = json!({"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, "spec": spec});
    let wanted: DynamicObject = serde_json::from_value(wanted).expect("it is well formed");
    match api.ensure(&wanted).await {
        Err(kube::Error::Api(status)) if status.is_not_found() => {
            let why = "this Kubernetes has no VolumeSnapshots: install the CSI snapshot controller and its CRDs";
            return Ok(Outcome::Waits(why.into()));
        }
        other => other?,
    }
    Ok(Outcome::Runs(None))
}

/// Deletes those of older backups, by their names; the status says what came of it.
pub(super) async fn prune(api: &Api<DynamicObject>, outdated: &[String], status: &mut BackupStatus) {
    for name in outdated {
        let gone = match api.get_opt(name).await {
            // Somebody else's stays.
            Ok(found) if found.as_ref().is_none_or(|found| !found.labels().contains_key(BACKUP)) => continue,
            Ok(_) => api.remove(name, None, DeleteParams::default()).await,
            Err(error) => Err(error),
        };
        match gone {
            Ok(()) => status.deleted.push(name.clone()),
            Err(error) => status.not_deleted = Some(format!("VolumeSnapshot {name}: {}", crate::kubernetes::message(&error))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::backup::QuorateBackupSpec;
    use crate::kubernetes::fake::Fake;
    use serde_json::Value;

    const PATH: &str = "/apis/snapshot.storage.k8s.io/v1/namespaces/ns/volumesnapshots";

    fn snapshot(name: &str, uid: Option<&str>, status: Value) -> Value {
        let labels = uid.map_or_else(|| json!({}), |uid| json!({BACKUP: uid}));
        let annotations = json!({REVISION: "41", CLUSTER: "00c1", VERSION: "3.7.3"});
        json!({
            "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot",
            "metadata": {"name": name, "namespace": "ns", "labels": labels, "annotations": annotations}, "status": status,
        })
    }

    /// What a complete one says is what the backup tells; its size in bytes.
    #[test]
    fn what_is_recorded() {
        let found =
            snapshot("b-1", Some("1"), json!({"readyToUse": true, "restoreSize": "1Gi", "creationTime": "2026-12-22T10:00:00Z"}));
        let found: DynamicObject = serde_json::from_value(found).unwrap();
        let SnapshotState::Ready(ready) = state(&found) else { panic!("it is ready") };
        let mut status = BackupStatus::default();
        record(&mut status, &found, ready);
        assert_eq!((status.revision, status.size, status.location.as_deref()), (Some(41), Some(1 << 30), Some("b-1")));
        assert_eq!((status.cluster_id.as_deref(), status.server_version.as_deref()), (Some("00c1"), Some("3.7.3")));
        let mut backup = QuorateBackup::new(&"b".repeat(52), QuorateBackupSpec::default());
        backup.metadata.uid = Some("12345678-9".into());
        assert!(name(&backup).len() <= 63 && name(&backup).ends_with("-12345678"));
    }

    /// Retention takes snapshots that backups made, and nobody else's.
    #[tokio::test]
    async fn what_is_deleted() {
        let fake = Fake::default();
        fake.put(&format!("{PATH}/old"), snapshot("old", Some("1"), Value::Null));
        fake.put(&format!("{PATH}/theirs"), snapshot("theirs", None, Value::Null));
        let api = api(&fake.client().await, "ns");
        let mut status = BackupStatus::default();
        prune(&api, &["old".into(), "gone".into(), "theirs".into()], &mut status).await;
        assert_eq!((status.deleted, status.not_deleted), (vec!["old".to_string()], None));
        assert!(api.get_opt("old").await.unwrap().is_none() && api.get_opt("theirs").await.unwrap().is_some());
    }
}
