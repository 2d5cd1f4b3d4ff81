//! Serves RangeStream: a range in chunks, in the memory of at most two chunks.
//!
//! All chunks are read at the revision with which the stream began, even if it is compacted meanwhile. The header, `more` and
//! `count` come with the last chunk.

use std::sync::Arc;

use bytes::Bytes;
use quorate_http2::{Charge, admission};
use quorate_proto::{RawKv, entry, etcdserverpb as pb, mvccpb::KeyValue};
use tokio_stream::StreamExt;
use tonic::Status;

use super::context::CountingSender;
use super::key_answer::send_chunk;
use super::status::{ApiError, read_status};
use super::stream::{GeneratorStream, generate};
use super::{ApiContext, authz::Caller, decode};
use crate::mvcc::{Page, Store, repeated_len};
use crate::telemetry::trace::within;
use crate::types::KeyRange;

/// Keys in the first chunk, as in etcd.
const FIRST_CHUNK_KEYS: i64 = 10;

/// A message, and the charge for its pairs.
pub(super) type Chunk = (pb::RangeResponse, Charge);

/// Encodes `chunks` in pieces. Whatever ends their stream early, it does so between two messages, so the client can read the status.
pub(super) fn encode(ctx: Arc<ApiContext>, mut chunks: GeneratorStream<Chunk>) -> GeneratorStream<Bytes> {
    generate(|mut out| async move {
        while let Some((chunk, memory)) = chunks.next().await.transpose()? {
            send_chunk(&ctx, chunk, memory, &mut out).await?;
        }
        Ok(())
    })
}

pub(super) async fn serve(
    ctx: Arc<ApiContext>,
    caller: Caller,
    request: pb::RangeRequest,
    out: CountingSender<Chunk>,
) -> Result<(), Status> {
    out.received();
    match out.trace() {
        None => send_range(&ctx, caller, request, out).await,
        Some(trace) => within(trace, send_range(&ctx, caller, request, out)).await,
    }
}

async fn send_range(
    ctx: &ApiContext,
    caller: Caller,
    request: pb::RangeRequest,
    mut out: CountingSender<Chunk>,
) -> Result<(), Status> {
    let mut query = decode::range_stream(request)?;
    let _span = ctx.range_span("range_streaming", &query);
    if !query.serializable {
        ctx.barrier().await?;
        query.serializable = true;
    }
    let allowed = ctx.allow_reads(&caller, [(&query.key[..], &query.range_end[..])]).await?;
    if query.count_only {
        let result = ctx.range(&caller, query).await?;
        let chunk = pb::RangeResponse { header: Some(ctx.header(result.revision)), count: result.count, ..Default::default() };
        out.send((chunk, Charge::current())).await;
        return Ok(());
    }
    let reader = ctx.context.store.reader_at(query.revision).map_err(read_status)?;
    let header_revision = if query.revision > 0 { ctx.context.store.revision() } else { reader.revision() };
    let limit = if query.limit > 0 { query.limit } else { i64::MAX };
    let target = ctx.limits.max_request_bytes;
    // Values that decide the order are read even when only keys are sent.
    let keys_only = query.keys_only && query.sort_target() == entry::SortTarget::Key;
    let read = |range: KeyRange, keys: i64| {
        // Without an estimate, a burst of streams would all start to read before the first chunk is charged.
        let (reader, mut memory) = (reader.clone(), Charge::current());
        memory.try_add(target);
        ctx.read(keys <= FIRST_CHUNK_KEYS, move |store: &Store| {
            let page = reader.page(store, &range, keys as usize, 2 * target, keys_only)?;
            memory.set(repeated_len(&page.kvs) as usize + page.kvs.capacity() * size_of::<RawKv>());
            Ok((page, memory))
        })
    };
    let mut range = KeyRange::from_request(&query.key, &query.range_end);
    let (mut chunk_keys, mut count, mut read_ahead) = (FIRST_CHUNK_KEYS.min(limit), 0, None);
    loop {
        let _turn = admission::pace_response().await;
        let (Page { kvs, next }, memory) = match read_ahead.take() {
            Some(_) if ctx.context.node.is_fenced() => return Err(ApiError::Corrupt.into()),
            Some(result) => result?,
            None => read(range, chunk_keys).await?,
        };
        ctx.still_allowed(&allowed)?;
        let kvs = sorted_chunk(kvs, query.sort_target(), query.keys_only)?;
        count += kvs.len() as i64;
        chunk_keys = next_chunk_keys(chunk_keys, kvs.iter().map(|kv| kv.0.len()).sum(), target).min(limit - count);
        range = match next.map(|key| KeyRange::from_request(&key, &query.range_end)) {
            Some(rest) if count < limit => rest,
            rest => {
                let more = rest.is_some();
                if let Some(rest) = rest {
                    let reader = reader.clone();
                    count += ctx.read(false, move |store| reader.count(store, &rest)).await?;
                }
                let chunk = pb::RangeResponse { header: Some(ctx.header(header_revision)), kvs, more, count };
                out.send((chunk, memory)).await;
                return Ok(());
            }
        };
        let send = out.send((pb::RangeResponse { kvs, ..Default::default() }, memory));
        let read_next = async { if admission::may_read_ahead() { Some(read(range.clone(), chunk_keys).await) } else { None } };
        ((), read_ahead) = tokio::join!(biased; send, read_next);
    }
}

/// As in etcd, a target other than the key sorts each chunk by itself, even without a sort order.
fn sorted_chunk(kvs: Vec<RawKv>, target: entry::SortTarget, keys_only: bool) -> Result<Vec<RawKv>, Status> {
    if target == entry::SortTarget::Key {
        return Ok(kvs);
    }
    let decoded: Result<Vec<_>, _> = kvs.into_iter().map(|raw| raw.decode().map(|kv| (kv, raw))).collect();
    let mut rows = decoded.map_err(|error| Status::data_loss(format!("a stored key-value pair cannot be read: {error}")))?;
    rows.sort_by(|(a, _), (b, _)| match target {
        entry::SortTarget::Version => a.version.cmp(&b.version),
        entry::SortTarget::Create => a.create_revision.cmp(&b.create_revision),
        entry::SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
        entry::SortTarget::Value => a.value.cmp(&b.value),
        entry::SortTarget::Key => a.key.cmp(&b.key),
    });
    let strip = |(mut kv, raw): (KeyValue, RawKv)| {
        if !keys_only {
            return raw;
        }
        (kv.value, kv.lease) = (Bytes::new(), 0);
        RawKv::from(&kv)
    };
    Ok(rows.into_iter().map(strip).collect())
}

/// Keys for the next chunk, so that chunks come near `target` bytes: twice as many below half of it, half as many above twice.
fn next_chunk_keys(keys: i64, bytes: usize, target: usize) -> i64 {
    if bytes < target / 2 {
        keys.saturating_mul(2)
    } else if bytes > target * 2 {
        (keys / 2).max(1)
    } else {
        keys
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Chunks grow while they are small, shrink while they are large, rest between, and never reach zero keys.
    #[test]
    fn chunk_size_follows_bytes() {
        let target = 1000;
        assert_eq!(next_chunk_keys(10, 499, target), 20);
        assert_eq!(next_chunk_keys(10, 500, target), 10);
        assert_eq!(next_chunk_keys(10, 2000, target), 10);
        assert_eq!(next_chunk_keys(10, 2001, target), 5);
        assert_eq!(next_chunk_keys(1, 5000, target), 1);
    }
}
