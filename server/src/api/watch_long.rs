//! A revision that is too long for memory on its way to a watcher. gRPC tells a message's length first, so unless the watcher takes fragments
//! the revision is read twice: to be measured, and while it is sent.
//!
//! The revision holds back the compaction sweep meanwhile. If a slow client exceeds the limits of
//! that hold, the stream ends as `Unavailable`. The client then resumes its watches, and gets the
//! remaining events or a compaction error.

use bytes::Bytes;
use quorate_proto::etcdserverpb as pb;
use tonic::Status;

use super::{
    ApiContext,
    context::CountingSender,
    watch_frame::{Frames, encoded},
};
use crate::watch::LongRevision;

/// Bytes of events read at once for a single message.
const PART_BYTES: usize = 256 << 10;

/// As [`crate::watch::WatchMessage::Long`].
pub struct LongAnswer {
    pub id: i64,
    pub events: Box<LongRevision>,
    pub revision: i64,
    pub fragment: bool,
}

impl LongAnswer {
    /// Sends it as one message, or as fragments of `fragment_bytes` to a watcher that takes those.
    pub async fn send(self, ctx: &ApiContext, fragment_bytes: usize, out: &mut CountingSender<Frames>) -> Result<(), Status> {
        let Self { id, mut events, revision, fragment } = self;
        let answer = |fragment| pb::WatchResponse { watch_id: id, fragment, ..Default::default() };
        let lost = |why: &str| Status::unavailable(format!("cannot send the events of revision {revision}: {why}; watch again"));
        let read = async |mut events: Box<LongRevision>, bytes| {
            let part = ctx.read(false, move |store| Ok((encoded(&*events.read(store, bytes)?), events))).await;
            part.map_err(|error| lost(error.message()))
        };
        let mut part: Bytes;
        if fragment {
            while !events.is_over() {
                (part, events) = read(events, fragment_bytes).await?;
                let mut frames = Frames::new(ctx.header(0));
                frames.add(revision, &answer(!events.is_over()), part, 0);
                out.send(frames).await;
            }
            return Ok(());
        }
        let (mut measured, mut left) = (events.clone(), 0);
        while !measured.is_over() {
            (part, measured) = read(measured, PART_BYTES).await?;
            left += part.len();
        }
        let Some(beginning) = Frames::beginning(ctx.header(revision), &answer(false), left) else {
            return Err(Status::resource_exhausted(format!(
                "the events of revision {revision} have {left} bytes, more than gRPC can carry; watch with `fragment`"
            )));
        };
        out.send(beginning).await;
        while !events.is_over() {
            (part, events) = read(events, PART_BYTES).await?;
            // The length differs if the hold expired and a sweep removed a previous pair.
            left = left.checked_sub(part.len()).filter(|left| (*left == 0) == events.is_over()).ok_or_else(|| lost(CHANGED))?;
            out.send_many(0, Frames::continuation(part)).await;
        }
        Ok(())
    }
}

const CHANGED: &str = "the pairs before them were compacted meanwhile";
