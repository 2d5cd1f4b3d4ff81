//! `quorate.backup.v1.Backup`: the history as it grows, for agents that keep it elsewhere.
//!
//! In: from which revision on. Out: the rows of the log as they are, the rows beside it that a restore needs (leases, alarms, auth), the
//! compaction mark and the entry clock; after that the same again whenever something changed. A word that says nothing new comes at
//! least every second, and only from a member that has just agreed with a quorum: what it does not hold has not happened.
//!
//! Invariants: rows come in order, each once; a message's `revision` never runs ahead of its rows; a gap ends the call with
//! `OUT_OF_RANGE`, before any row after the gap is sent.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_proto::backup as pb;
use tonic::{Request, Response, Status};

use super::{
    ApiContext, Method,
    backup_times::{GrantedLeases, split},
    context::{CountingSender, LearnerPolicy},
    stream::GeneratorStream,
};
use crate::state::time_marks;
use crate::types::Revision;

/// How often a member looks for something new.
const PACE: Duration = Duration::from_millis(250);
/// The longest silence.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// KeyValue bytes in one message, give or take a row.
const PAGE: usize = 1 << 20;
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

    async fn ancestry(&self, _: Request<pb::AncestryRequest>) -> Result<Response<pb::AncestryResponse>, Status> {
        Err(Status::unimplemented("this member does not report its ancestry"))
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

fn named(holder: &str) -> Result<(), Status> {
    if (1..=NAME).contains(&holder.len()) {
        return Ok(());
    }
    Err(Status::invalid_argument(format!("the holder's name must have 1 to {NAME} bytes, but has {}", holder.len())))
}

fn gap(from: i64) -> Status {
    Status::out_of_range(format!("the history from revision {from} on is incomplete: part of it was compacted"))
}

async fn deltas(ctx: &ApiContext, request: pb::DeltasRequest, mut out: CountingSender<pb::Delta>) -> Result<(), Status> {
    named(&request.holder)?;
    let cluster = ctx.context.node.status().cluster_id;
    if request.cluster != 0 && request.cluster != cluster {
        return Err(Status::failed_precondition(format!("this is cluster {cluster:016x}, not {:016x}", request.cluster)));
    }
    ctx.barrier().await?;
    let newest = ctx.context.store.revision();
    let from = if request.from_revision == 0 { newest + 1 } else { request.from_revision };
    if from < 1 || from > newest + 1 {
        return Err(Status::out_of_range(format!("cannot start at revision {from}: the newest is {newest}")));
    }
    if !ctx.context.node.hold_for_backup(&request.holder, from - 1) {
        return Err(gap(from));
    }
    let mut next = Revision::new(from, 0);
    let copier = Arc::new(ctx.context.store.side_copier());
    let (mut compacted, mut was_delayed) = (0, false);
    loop {
        let began = tokio::time::Instant::now();
        let (applied, upto) = (ctx.context.shared.applied_index(), ctx.context.store.revision());
        // Read after the revision, so that it is not older than that.
        let time_ms = ctx.context.shared.time_ms();
        let copied = copier.clone();
        let ((whole, side), mark, later) = ctx
            .read(false, move |store| {
                Ok((store.side_news(&copied)?, store.compact_revision(), time_marks::read(store, upto + 1, upto + 1)?))
            })
            .await?;
        // The clock may have advanced past the next revisions meanwhile.
        let time_ms = later.first().map_or(time_ms, |later| later.until_ms.min(time_ms));
        let side: Vec<_> = side.into_iter().map(side_row).collect();
        let mut leases = GrantedLeases::of(&side);
        let has_undated_auth = (whole || was_delayed) && quorate_proto::segment::has_auth_rows(&side);
        let mut message = pb::Delta { revision: upto, time_ms, compacted, cluster, has_undated_auth, ..pb::Delta::default() };
        while next.main <= upto {
            let page = ctx.read(false, move |store| store.history(next, upto, PAGE)).await?.ok_or_else(|| gap(next.main))?;
            let Some(last) = page.rows.last().map(|row| row.revision) else { break };
            let marks = ctx.read(false, move |store| Ok(time_marks::read(store, next.main - 1, last.main)?)).await?;
            next = Revision::new(last.main, last.sub + 1);
            // A revision that ends with the page must not wait for a later delta, which has a later time.
            let following = match page.more {
                true => ctx.read(false, move |store| store.history(next, upto, 1)).await?.ok_or_else(|| gap(next.main))?.rows,
                false => Vec::new(),
            };
            let end = pb::Delta { revision: following.first().map_or(upto, |row| row.revision.main - 1), ..message.clone() };
            let mut deltas = split(page.rows.into_iter().map(row), &marks, &end);
            if let Some(newest) = deltas.pop_if(|delta| (delta.revision, delta.time_ms) == (upto, time_ms)) {
                message = newest;
            }
            for delta in deltas {
                out.send(pb::Delta { side: leases.take_until(delta.time_ms), ..delta }).await;
            }
            if !page.more {
                break;
            }
        }
        next = next.max(Revision::new(upto + 1, 0));
        (message.side, message.side_whole) = (side, whole);
        // A mark may be newer than the revision that was read first; the next message tells of it.
        let new_mark = mark <= upto && mark != compacted;
        if new_mark {
            compacted = mark;
        }
        message.compacted = compacted;
        let news = !message.rows.is_empty() || !message.side.is_empty() || whole || new_mark;
        if news {
            out.send(message).await;
        }
        was_delayed = began.elapsed() >= HEARTBEAT;
        let mut silent = Duration::ZERO;
        loop {
            tokio::time::sleep(PACE).await;
            silent += PACE;
            let context = &ctx.context;
            if context.store.revision() != upto
                || context.shared.applied_index() != applied
                || context.store.compact_revision() != mark
            {
                break;
            }
            if silent >= HEARTBEAT {
                ctx.barrier().await?;
                silent = Duration::ZERO;
                // What the quorum knew may have been applied just now; then it is news.
                if context.store.revision() == upto {
                    out.send(pb::Delta { revision: upto, time_ms, compacted, cluster, ..pb::Delta::default() }).await;
                }
            }
        }
    }
}

fn row(row: crate::mvcc::HistoryRow) -> pb::Row {
    pb::Row { main: row.revision.main, sub: row.revision.sub, deletion: row.tombstone, kv: row.kv }
}

fn side_row((key, value): (Bytes, Option<Bytes>)) -> pb::SideRow {
    pb::SideRow { key, gone: value.is_none(), value: value.unwrap_or_default() }
}
