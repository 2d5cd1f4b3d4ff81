//! `etcdserverpb.Maintenance`: alarms, status, hashes, snapshots, leadership.
//!
//! In: client messages. Out: entries for the node, questions for the other modules.
//! `Defragment` frees space in the background while reads and writes go on, and waits only briefly for it. `Downgrade` is
//! etcd's dance of versions: the cluster shows the version before until it is cancelled, or until every member's program is of it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use quorate_http2::admission;
use quorate_proto::{entry, etcdserverpb as pb};
use tonic::{Request, Response, Status};

use super::authz::Caller;
use super::context::{CountingSender, LearnerPolicy, mismatched};
use super::snapshot::{SnapshotError, SnapshotFormat};
use super::status::{ApiError, propose_status, read_status};
use super::stream::GeneratorStream;
use super::{ApiContext, Method, age};
use crate::mvcc::HashKv;
use crate::state::{AlarmEntry, ApplyResult};
use crate::telemetry::Read;

/// Shorter than the default timeout of etcdctl, which callers of earlier releases did not have to raise.
const MAX_DEFRAGMENT_WAIT: Duration = Duration::from_secs(3);
const RECLAIM_FAILED: &str = "cannot free the disk space of compacted history";

/// The service.
pub struct Maintenance(pub Arc<ApiContext>);

fn refuses<M>(_: &M) -> LearnerPolicy {
    LearnerPolicy::Refuses
}

#[tonic::async_trait]
impl pb::maintenance_server::Maintenance for Maintenance {
    async fn alarm(&self, request: Request<pb::AlarmRequest>) -> Result<Response<pb::AlarmResponse>, Status> {
        self.0.unary(Method::Alarm, request, refuses, |request, caller| alarm(&self.0, caller, request)).await
    }

    async fn status(&self, request: Request<pb::StatusRequest>) -> Result<Response<pb::StatusResponse>, Status> {
        self.0.unary(Method::MaintenanceStatus, request, |_| LearnerPolicy::Serves, |_, _| async { Ok(status(&self.0)) }).await
    }

    async fn defragment(&self, request: Request<pb::DefragmentRequest>) -> Result<Response<pb::DefragmentResponse>, Status> {
        self.0.unary(Method::Defragment, request, refuses, |_, _| defragment(&self.0)).await
    }

    async fn hash(&self, request: Request<pb::HashRequest>) -> Result<Response<pb::HashResponse>, Status> {
        self.0
            .unary(Method::Hash, request, refuses, |_, _| async {
                let began = Instant::now();
                let found = hash(&self.0, 0).await?;
                self.0.context.metrics.hash_seconds.observe(began.elapsed().as_secs_f64());
                Ok(pb::HashResponse { header: Some(self.0.header(found.current_revision)), hash: found.hash })
            })
            .await
    }

    async fn hash_kv(&self, request: Request<pb::HashKvRequest>) -> Result<Response<pb::HashKvResponse>, Status> {
        self.0.unary(Method::HashKv, request, refuses, |request, _| hash_kv(&self.0, request)).await
    }

    type SnapshotStream = GeneratorStream<pb::SnapshotResponse>;

    async fn snapshot(&self, request: Request<pb::SnapshotRequest>) -> Result<Response<Self::SnapshotStream>, Status> {
        let format = SnapshotFormat::asked(request.metadata());
        self.0
            .stream(Method::Snapshot, request, LearnerPolicy::Serves, |ctx, _, _, out| async move {
                out.received();
                snapshot(&ctx, format?, out).await
            })
            .await
    }

    async fn move_leader(&self, request: Request<pb::MoveLeaderRequest>) -> Result<Response<pb::MoveLeaderResponse>, Status> {
        self.0.unary(Method::MoveLeader, request, refuses, |request, _| move_leader(&self.0, request)).await
    }

    async fn downgrade(&self, request: Request<pb::DowngradeRequest>) -> Result<Response<pb::DowngradeResponse>, Status> {
        self.0.unary(Method::Downgrade, request, refuses, |request, caller| downgrade(&self.0, caller, request)).await
    }
}

/// Lists alarms, raises one or clears one. Listing agrees with the cluster first, as etcd's does.
pub async fn alarm(ctx: &ApiContext, caller: Caller, request: pb::AlarmRequest) -> Result<pb::AlarmResponse, Status> {
    use pb::alarm_request::AlarmAction;
    let action = AlarmAction::try_from(request.action).map_err(|_| ApiError::UnknownMethod)?;
    match action {
        AlarmAction::Get => ctx.require_user(&caller).await.map(drop)?,
        _ => ctx.require_root(&caller).await?,
    }
    let kind = alarm_kind(request.alarm)?;
    if action == AlarmAction::Get || kind == entry::AlarmKind::None {
        // To etcd this is a command like any other, and is counted and given up as one.
        ctx.timed(Read::Alarm, ctx.barrier_as_proposal()).await?;
        let listed = action == AlarmAction::Get;
        let found = |alarm: &AlarmEntry| listed && (kind == entry::AlarmKind::None || alarm.kind == kind);
        let alarms = ctx.context.shared.alarms().iter().copied().filter(found).map(alarm_member).collect();
        return Ok(pb::AlarmResponse { header: Some(ctx.header_now()), alarms });
    }
    let action = match action {
        AlarmAction::Activate => entry::AlarmAction::Raise,
        _ => entry::AlarmAction::Clear,
    };
    let command = entry::Alarm { action: action.into(), member: request.member_id, kind: kind.into(), is_manual: true };
    match ctx.propose(&caller, entry::command::Op::Alarm(command)).await? {
        (ApplyResult::Alarm(alarms), header) => {
            Ok(pb::AlarmResponse { header: Some(header), alarms: alarms.into_iter().map(alarm_member).collect() })
        }
        _ => Err(mismatched(Method::Alarm)),
    }
}

fn alarm_kind(kind: i32) -> Result<entry::AlarmKind, ApiError> {
    entry::AlarmKind::try_from(kind).map_err(|_| ApiError::UnknownAlarm)
}

fn alarm_member(alarm: AlarmEntry) -> pb::AlarmMember {
    pb::AlarmMember { member_id: alarm.member, alarm: alarm.kind.into() }
}

fn alarm_name(kind: entry::AlarmKind) -> &'static str {
    match kind {
        entry::AlarmKind::None => "NONE",
        entry::AlarmKind::Nospace => "NOSPACE",
        entry::AlarmKind::Corrupt => "CORRUPT",
    }
}

/// How this member is. Its size is what the quota is held against, as in etcd, and all of that is in use: deleted rows do not count. It is
/// never zero, since etcdctl divides by it.
pub fn status(ctx: &ApiContext) -> pb::StatusResponse {
    let node = ctx.context.node.status();
    let size = i64::try_from(ctx.context.store.quota_usage()).unwrap_or(i64::MAX).max(1);
    let mut errors = Vec::new();
    if node.leader == 0 {
        errors.push(ApiError::NoLeader.text().to_string());
        errors.extend(age::of(&ctx.context.node));
    }
    for alarm in ctx.context.shared.alarms().iter() {
        errors.push(format!("memberID:{} alarm:{}", alarm.member, alarm_name(alarm.kind)));
    }
    errors.extend(ctx.context.store.reclaim_error().map(|error| format!("{RECLAIM_FAILED}: {error}")));
    if ctx.context.node.waits_for_space() {
        errors.push(format!("{}: this member cannot write; free disk space or enlarge its volume", quorate_proto::DISK_FULL));
    }
    if ctx.context.node.lacks_space_for_snapshot() {
        errors.push(format!(
            "{}: this member cannot catch up; enlarge its volume, or replace the member",
            quorate_proto::SNAPSHOT_DOES_NOT_FIT
        ));
    }
    for conflict in ctx.context.node.history_conflicts().iter() {
        errors.push(format!("{}: {conflict}", quorate_proto::HISTORY_CONFLICT));
    }
    if let Some(outage) = ctx.context.node.outage().filter(|outage| outage.is_confirmed() && node.leader != 0) {
        errors.push(format!("{}: {}", quorate_proto::NOT_SERVING, outage.cause));
    }
    pb::StatusResponse {
        header: Some(ctx.header_now()),
        version: ctx.limits.etcd_version.clone(),
        db_size: size,
        db_size_in_use: size,
        db_size_quota: ctx.limits.quota_bytes,
        leader: node.leader,
        // The two are read one after the other, and what is applied is committed.
        raft_index: node.raft_index.max(node.applied_index),
        raft_term: node.term,
        raft_applied_index: node.applied_index,
        errors,
        is_learner: node.is_learner,
        storage_version: storage_version(ctx),
        downgrade_info: Some(downgrade_info(ctx)),
    }
}

/// `major.minor` of `major.minor.patch`.
fn minor_version(version: &str) -> String {
    let mut parts = version.split('.');
    format!("{}.{}", parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

/// Hashes the history up to `revision`. Stops when the client leaves.
async fn hash(ctx: &ApiContext, revision: i64) -> Result<HashKv, Status> {
    let store = ctx.context.store.clone();
    let hashed = admission::run_cancellable(move |is_cancelled| store.hash_kv_until(revision, is_cancelled)).await;
    hashed.map_err(|error| Status::unknown(format!("read did not finish: {error}")))?.map_err(read_status)
}

/// Starts to free the space of compacted history, and waits up to [`MAX_DEFRAGMENT_WAIT`] for the result.
async fn defragment(ctx: &ApiContext) -> Result<pb::DefragmentResponse, Status> {
    let (store, metrics, began) = (&ctx.context.store, ctx.context.metrics.clone(), Instant::now());
    store.begin_reclaim(move |took| metrics.backend_defrag.observe(took.as_secs_f64()));
    while store.is_reclaiming() && began.elapsed() < MAX_DEFRAGMENT_WAIT {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    match store.defragment_error() {
        Some(error) => Err(Status::unknown(format!("{RECLAIM_FAILED}: {error}"))),
        None => Ok(pb::DefragmentResponse { header: None }),
    }
}

/// The checksum of the history up to a revision, to compare members by.
pub async fn hash_kv(ctx: &ApiContext, request: pb::HashKvRequest) -> Result<pb::HashKvResponse, Status> {
    let began = Instant::now();
    let found = hash(ctx, request.revision).await?;
    ctx.context.metrics.hash_rev_seconds.observe(began.elapsed().as_secs_f64());
    Ok(pb::HashKvResponse {
        header: Some(ctx.header(found.current_revision)),
        hash: found.hash,
        compact_revision: found.compact_revision,
        hash_revision: found.hash_revision,
    })
}

/// Streams a snapshot, and after it the SHA-256 of its bytes.
async fn snapshot(ctx: &ApiContext, format: SnapshotFormat, mut out: CountingSender<pb::SnapshotResponse>) -> Result<(), Status> {
    let failed = |error: SnapshotError| Status::unknown(error.to_string());
    let began = Instant::now();
    let version = storage_version(ctx);
    let mut open = ctx.context.snapshots.open(format, version.clone()).await.map_err(failed)?;
    let mut remaining_bytes = open.total_bytes;
    let mut checksum = Context::new(&SHA256);
    while let Some(blob) = open.blobs.recv().await {
        let blob = blob.map_err(|error| failed(SnapshotError(error)))?;
        remaining_bytes = remaining_bytes
            .checked_sub(blob.len() as u64)
            .ok_or_else(|| Status::internal("snapshot is longer than it said it would be"))?;
        checksum.update(&blob);
        out.send(pb::SnapshotResponse { header: None, remaining_bytes, blob, version: version.clone() }).await;
    }
    if remaining_bytes > 0 {
        return Err(Status::unknown(format!("snapshot ended {remaining_bytes} bytes early")));
    }
    ctx.context.metrics.backend_snapshot.observe(began.elapsed().as_secs_f64());
    let blob = Bytes::copy_from_slice(checksum.finish().as_ref());
    out.send(pb::SnapshotResponse { header: None, remaining_bytes: 0, blob, version }).await;
    Ok(())
}

/// Hands leadership to another voter. Only the leader can.
pub async fn move_leader(ctx: &ApiContext, request: pb::MoveLeaderRequest) -> Result<pb::MoveLeaderResponse, Status> {
    use crate::node::ProposeError;
    if !ctx.context.node.status().is_leader {
        return Err(ApiError::NotLeader.into());
    }
    let voter = |member: &quorate_proto::state::Member| member.id == request.target_id && !member.learner;
    if !ctx.context.shared.members().iter().any(voter) {
        return Err(ApiError::BadLeaderTransferee.into());
    }
    ctx.context.node.transfer_leader(request.target_id).await.map_err(|error| match error {
        ProposeError::TimedOut => ApiError::TimedOutLeaderTransfer.into(),
        error => propose_status(error),
    })?;
    Ok(pb::MoveLeaderResponse { header: None })
}

/// The agreed version, `major.minor`; this server's own before one is agreed on.
fn cluster_version(ctx: &ApiContext) -> Option<String> {
    Some(ctx.context.shared.cluster_version()).filter(|v| !v.is_empty()).map(|v| minor_version(&v))
}

fn storage_version(ctx: &ApiContext) -> String {
    cluster_version(ctx).unwrap_or_else(|| minor_version(&ctx.limits.etcd_version)) + ".0"
}

fn downgrade_info(ctx: &ApiContext) -> pb::DowngradeInfo {
    let target = ctx.context.shared.downgrade();
    pb::DowngradeInfo { enabled: target.is_some(), target_version: target.as_ref().clone().unwrap_or_default() }
}

/// Checks, starts and cancels a downgrade as etcd does: one minor version down, one at a time. Cancelling where none is under way
/// changes nothing and is no error.
pub async fn downgrade(ctx: &ApiContext, caller: Caller, request: pb::DowngradeRequest) -> Result<pb::DowngradeResponse, Status> {
    use pb::downgrade_request::DowngradeAction;
    let action = DowngradeAction::try_from(request.action).map_err(|_| ApiError::UnknownMethod)?;
    let agreed = cluster_version(ctx).ok_or(ApiError::ClusterVersionUnavailable);
    let target = match action {
        DowngradeAction::Validate | DowngradeAction::Enable => {
            if !is_version(&request.version) {
                return Err(ApiError::DowngradeVersionFormat.into());
            }
            let agreed = agreed.clone()?;
            ctx.barrier().await?;
            let target = minor_version(&request.version);
            if Some(&target) != version_before(&agreed).as_ref() {
                return Err(ApiError::DowngradeTargetInvalid.into());
            }
            if ctx.context.shared.downgrade().is_some() {
                return Err(ApiError::DowngradeInProcess.into());
            }
            target + ".0"
        }
        DowngradeAction::Cancel => {
            ctx.barrier().await?;
            String::new()
        }
    };
    let changes = match action {
        DowngradeAction::Validate => false,
        DowngradeAction::Enable => true,
        DowngradeAction::Cancel => ctx.context.shared.downgrade().is_some(),
    };
    if changes {
        ctx.propose(&caller, entry::command::Op::Downgrade(entry::Downgrade { target })).await?;
    }
    let version = agreed.unwrap_or_else(|_| minor_version(&ctx.limits.etcd_version));
    Ok(pb::DowngradeResponse { header: Some(ctx.header_now()), version })
}

/// The minor version before one, within the same major one.
fn version_before(version: &str) -> Option<String> {
    let (major, minor) = version.split_once('.')?;
    let before = minor.parse::<u64>().ok()?.checked_sub(1)?;
    Some(format!("{major}.{before}"))
}

/// `major.minor`, or a semantic version.
fn is_version(version: &str) -> bool {
    let core = version.split(['-', '+']).next().unwrap_or_default();
    let parts: Vec<&str> = core.split('.').collect();
    let number = |part: &&str| !part.is_empty() && part.len() < 10 && part.bytes().all(|byte| byte.is_ascii_digit());
    parts.iter().all(number) && (parts.len() == 3 || (parts.len() == 2 && core == version))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A downgrade target may be `major.minor` or a semantic version, nothing else.
    #[test]
    fn downgrade_target_forms() {
        for (version, good) in [
            ("3.6", true),
            ("3.6.0", true),
            ("3.6.0-rc.1", true),
            ("", false),
            ("3", false),
            ("3.6.", false),
            ("v3.6", false),
            ("3.x", false),
        ] {
            assert_eq!(is_version(version), good, "{version}");
        }
        assert_eq!(minor_version("3.7.3"), "3.7");
        assert_eq!(version_before("3.7").as_deref(), Some("3.6"));
        assert_eq!(version_before("4.0"), None);
    }
}
