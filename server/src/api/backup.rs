//! `quorate.backup.v1.Backup`: the history as it grows, for agents that keep it elsewhere.
//!
//! In: from which revision on. Out: the rows of the log as they are, the rows beside it that a restore needs (leases, alarms, auth), the
//! compaction mark and the entry clock; after that the same again whenever something changed. A word that says nothing new comes at
//! least every second, and only from a member that has just agreed with a quorum: what it does not hold has not happened.
//! A `local` stream needs no quorum, so it has no such heartbeat and ends after the last change.
//!
//! Invariants: rows come in order, each once; a message's `revision` never runs ahead of its rows; a gap ends the call with
//! `OUT_OF_RANGE`, before any row after the gap is sent. A message's `position` is read after its content, and never decreases.

use std::{sync::Arc, time::Duration};

use quorate_proto::{backup as pb, state::Epoch};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use super::{
    ApiContext, Method,
    backup_times::{split, time_of},
    context::{CountingSender, LearnerPolicy},
    stream::GeneratorStream,
};
use crate::mvcc::{MetaChangeCursor, ReadError, Store};
use crate::state::{Shared, backup_side, predecessors, time_marks};
use crate::types::Revision;

/// How often a member looks for something new.
const PACE: Duration = Duration::from_millis(250);
/// The longest silence.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// KeyValue bytes in one message, give or take a row.
const PAGE: usize = 1 << 20;
/// A page of this many leases has at most about 1 MiB. Tests use small pages.
const MAX_PAGE_LEASES: usize = if cfg!(test) { 4 } else { 20_000 };
/// Bytes of a caller's name.
const NAME: usize = 64;

/// The service.
pub struct Backup(pub Arc<ApiContext>);

#[tonic::async_trait]
impl pb::backup_server::Backup for Backup {
    type DeltasStream = GeneratorStream<pb::Delta>;

    async fn deltas(&self, request: Request<pb::DeltasRequest>) -> Result<Response<Self::DeltasStream>, Status> {
        self.0
            .stream(Method::Deltas, request, LearnerPolicy::Refuses, |ctx, _, request, out| async move {
                out.received();
                deltas(&ctx, request, out).await
            })
            .await
    }

    async fn ancestry(&self, request: Request<pb::AncestryRequest>) -> Result<Response<pb::AncestryResponse>, Status> {
        self.0
            .unary(
                Method::Ancestry,
                request,
                |_| LearnerPolicy::Refuses,
                |request, _| async move {
                    catch_up(&self.0, request.local).await?;
                    let revision = self.0.read(true, |store| Ok(store.revision())).await?;
                    let predecessors = self.0.read(false, |store| Ok(predecessors::of(store)?)).await?;
                    Ok(pb::AncestryResponse { epochs: epochs(&self.0.context.shared)?, revision, predecessors })
                },
            )
            .await
    }

    async fn stored(&self, request: Request<pb::StoredRequest>) -> Result<Response<pb::StoredResponse>, Status> {
        self.0
            .unary(
                Method::Stored,
                request,
                |_| LearnerPolicy::Refuses,
                |request, _| async move {
                    named(&request.holder)?;
                    let store = &self.0.context.store;
                    if request.revision > store.revision() {
                        return Err(Status::out_of_range("the revision is newer than the store's newest"));
                    }
                    Ok(pb::StoredResponse { held: self.0.context.node.hold_for_backup(&request.holder, request.revision) })
                },
            )
            .await
    }
}

/// Waits until this member has applied what the cluster has committed, or with `is_local`, what it knows to be committed.
async fn catch_up(ctx: &ApiContext, is_local: bool) -> Result<(), Status> {
    if !is_local {
        return Ok(ctx.barrier().await?);
    }
    let node = &ctx.context.node;
    let (committed, deadline) = (node.status().raft_index, Instant::now() + node.request_timeout());
    while ctx.context.shared.applied_index() < committed {
        if Instant::now() >= deadline {
            return Err(Status::unavailable("this member has not applied its committed entries"));
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

fn named(holder: &str) -> Result<(), Status> {
    if (1..=NAME).contains(&holder.len()) {
        return Ok(());
    }
    Err(Status::invalid_argument(format!("the holder's name must have 1 to {NAME} bytes, but has {}", holder.len())))
}

fn gap(from: i64) -> Status {
    Status::out_of_range(format!("the history from revision {from} on is incomplete: part of it was compacted"))
}

fn epochs(shared: &Shared) -> Result<Vec<Epoch>, Status> {
    shared.epochs().ok_or_else(|| Status::unavailable("this member is installing a snapshot: try again"))
}

async fn deltas(ctx: &ApiContext, request: pb::DeltasRequest, out: CountingSender<pb::Delta>) -> Result<(), Status> {
    named(&request.holder)?;
    let cluster = ctx.context.node.status().cluster_id;
    if request.cluster != 0 && request.cluster != cluster {
        return Err(Status::failed_precondition(format!("this is cluster {cluster:016x}, not {:016x}", request.cluster)));
    }
    catch_up(ctx, request.local).await?;
    let newest = ctx.context.store.revision();
    let from = if request.from_revision == 0 { newest + 1 } else { request.from_revision };
    if from < 1 || from > newest + 1 {
        return Err(Status::out_of_range(format!("cannot start at revision {from}: the newest is {newest}")));
    }
    if !ctx.context.node.hold_for_backup(&request.holder, from - 1) {
        return Err(gap(from));
    }
    let mut stream = DeltaStream {
        ctx,
        out,
        copier: Arc::new(ctx.context.store.side_copier()),
        cluster,
        next: Revision::new(from, 0),
        compacted: 0,
        position: None,
        sent: Instant::now(),
        side_checked: Instant::now(),
    };
    if request.local {
        return stream.send_changes(false).await;
    }
    let progress = || (ctx.context.shared.applied_index(), ctx.context.store.revision(), ctx.context.store.compact_revision());
    let mut seen = None;
    loop {
        let is_heartbeat = stream.sent.elapsed() >= HEARTBEAT;
        if is_heartbeat {
            ctx.barrier().await?;
        }
        let current = Some(progress());
        if is_heartbeat || current != seen {
            seen = current;
            stream.send_changes(is_heartbeat).await?;
        } else {
            stream.side_checked = Instant::now();
        }
        tokio::time::sleep(PACE).await;
    }
}

struct DeltaStream<'a> {
    ctx: &'a ApiContext,
    out: CountingSender<pb::Delta>,
    copier: Arc<MetaChangeCursor>,
    cluster: u64,
    /// The first row that has not been sent.
    next: Revision,
    /// The compaction mark and the position of the last message.
    compacted: i64,
    position: Option<Epoch>,
    sent: Instant,
    /// When the stream last had every change of the side rows.
    side_checked: Instant,
}

impl DeltaStream<'_> {
    /// Sends all that has changed. With `is_heartbeat`, sends a message even if nothing has.
    async fn send_changes(&mut self, is_heartbeat: bool) -> Result<(), Status> {
        let (mut last, mut epochs) = loop {
            let (copier, shared, next) = (self.copier.clone(), self.ctx.context.shared.clone(), self.next);
            let mut base = pb::Delta { compacted: self.compacted, cluster: self.cluster, ..pb::Delta::default() };
            let side_checked = self.side_checked;
            let read = move |store: &Store| {
                base.has_undated_auth = backup_side::has_undated_auth(store, &copier, side_checked.elapsed() >= HEARTBEAT + PACE)?;
                if base.has_undated_auth {
                    base.auth_version = backup_side::auth_version(store.sys_get(&backup_side::auth_state_key())?);
                }
                read_page(store, &shared, &copier, next, base)
            };
            let Page { backlog, last, next } = self.ctx.read(false, read).await?.ok_or_else(|| gap(next.main))?;
            let epochs = epochs(&self.ctx.context.shared)?;
            self.next = next;
            if last.is_some() {
                self.side_checked = Instant::now();
            }
            for delta in backlog {
                self.send(delta, &epochs).await;
            }
            if let Some(last) = last {
                break (last, epochs);
            }
        };
        if !is_heartbeat && last.rows.is_empty() && last.side.is_empty() && !last.side_whole && last.compacted == self.compacted {
            return Ok(());
        }
        let pb::Delta { revision, time_ms, compacted, cluster, .. } = last;
        self.compacted = compacted;
        loop {
            let leases_from = last.leases_until.clone();
            self.send(last, &epochs).await;
            if leases_from.is_empty() {
                return Ok(());
            }
            let from = leases_from.clone();
            let (side, leases_until) =
                self.ctx.read(false, move |store| Ok(backup_side::lease_page(store, &from, MAX_PAGE_LEASES)?)).await?;
            epochs = self::epochs(&self.ctx.context.shared)?;
            last = pb::Delta { revision, time_ms, compacted, cluster, side, leases_from, leases_until, ..pb::Delta::default() };
        }
    }

    /// Sends `delta` with its position. `epochs` must have been loaded after its content.
    async fn send(&mut self, mut delta: pb::Delta, epochs: &[Epoch]) {
        delta.position = epochs.last().copied();
        let identity = |position: Option<Epoch>| position.map(|epoch| (epoch.term, epoch.id));
        if identity(delta.position) != identity(self.position) {
            delta.ancestry = epochs.to_vec();
        }
        self.position = delta.position;
        self.out.send(delta).await;
        self.sent = Instant::now();
    }
}

/// About [`PAGE`] bytes of the history, as messages.
struct Page {
    backlog: Vec<pb::Delta>,
    /// The message with the newest revision and the side rows. `None` if more rows follow.
    last: Option<pb::Delta>,
    /// The first row of the next page.
    next: Revision,
}

/// Reads the page that starts at `from`. Each message is built on `base`. Returns `None` at a gap.
fn read_page(
    store: &Store,
    shared: &Shared,
    copier: &MetaChangeCursor,
    from: Revision,
    base: pb::Delta,
) -> Result<Option<Page>, ReadError> {
    let upto = store.revision();
    // Read after the revision, so that it is not older than that.
    let clock_ms = shared.time_ms();
    // The clock may have moved on with the next revisions meanwhile.
    let time_ms = time_marks::read(store, upto + 1, upto + 1)?.first().map_or(clock_ms, |later| time_of(later, clock_ms));
    let mut end = pb::Delta { revision: upto, time_ms, ..base };
    let (mut backlog, mut next) = (Vec::new(), from.max(Revision::new(upto + 1, 0)));
    if from.main <= upto {
        let Some(history) = store.history(from, upto, PAGE)? else { return Ok(None) };
        if let Some(last) = history.rows.last().map(|row| row.revision) {
            if history.more {
                // A revision that ends with the page must not wait for a later delta, which has a later time.
                let after = Revision::new(last.main, last.sub + 1);
                let Some(following) = store.history(after, upto, 1)? else { return Ok(None) };
                if let Some(row) = following.rows.first() {
                    (end.revision, next) = (row.revision.main - 1, after);
                }
            }
            backlog = split(history.rows.into_iter().map(row), &time_marks::read(store, from.main - 1, last.main)?, &end);
        }
    }
    let is_last = |delta: &mut pb::Delta| (delta.revision, delta.time_ms) == (upto, time_ms);
    let mut last = (end.revision == upto).then(|| backlog.pop_if(is_last).unwrap_or(end));
    for delta in &mut backlog {
        backup_side::add_named_leases(store, copier, delta)?;
    }
    if let Some(delta) = &mut last {
        backup_side::add_changes(store, copier, delta, MAX_PAGE_LEASES)?;
        // A mark may be newer than the revision that was read first; the next message has it.
        delta.compacted = Some(store.compact_revision()).filter(|mark| *mark <= upto).unwrap_or(delta.compacted);
    }
    copier.forget_revoked_before(next.main);
    Ok(Some(Page { backlog, last, next }))
}

fn row(row: crate::mvcc::HistoryRow) -> pb::Row {
    pb::Row { main: row.revision.main, sub: row.revision.sub, deletion: row.tombstone, kv: row.kv }
}
