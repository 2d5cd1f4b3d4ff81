//! Traces: the way of a sampled request through this server, as spans of OpenTelemetry.
//!
//! In: what a request says of its trace, and the spans that are opened while it is answered. Out: whole traces for the exporter.
//! Invariant: a request that is not sampled has no [`Trace`]; whoever would open a span finds none and does nothing.

mod context;
mod export;
mod messages;

pub use export::{Exporter, Settings, start};
pub use messages::KeyValue;

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::futures::TaskLocalFuture;

use self::context::TraceParent;
use self::messages::{Span, SpanKind, Status, StatusCode};
use super::Metrics;

/// Spans below one call; what is opened after them is left out.
const MAX_SPANS: usize = 256;
/// Flags of a span: its trace is sampled, and whether its parent is another program's is known.
const SAMPLED: u32 = 0x101;
const REMOTE_PARENT: u32 = 0x200;

tokio::task_local! {
    /// The trace of the request that is being answered.
    static CURRENT: Arc<Trace>;
}

/// Decides which requests are followed, and takes their traces when they are whole.
pub struct Tracer {
    /// Of all traces that begin here, those whose number of 63 bits is below it.
    threshold: u64,
    finished: mpsc::Sender<Vec<Span>>,
    metrics: Arc<Metrics>,
}

impl Tracer {
    /// Begins the span of a call, if it is to be followed: its caller decides, and chance where that one says nothing.
    pub fn call(self: &Arc<Self>, name: impl FnOnce() -> String, parent: Option<&[u8]>, state: Option<&[u8]>) -> Option<CallSpan> {
        let parent = parent.and_then(TraceParent::parse);
        let trace_id = match &parent {
            Some(parent) if !parent.sampled => return None,
            Some(parent) => parent.trace_id,
            None if self.threshold == 0 => return None,
            None => Some(rand::random::<u128>()).filter(|id| ((*id as u64) >> 1) < self.threshold)?.to_be_bytes(),
        };
        let state = state.filter(|_| parent.is_some()).map(|state| String::from_utf8_lossy(state).into_owned());
        let (began, wall) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
        let id = new_id();
        let spans = Mutex::new(Spans { open: vec![id], done: Vec::new() });
        let trace = Arc::new(Trace { trace_id, state: state.unwrap_or_default(), began, wall, spans });
        let mut span = trace.span(name(), id, parent.map(|parent| parent.span_id));
        span.kind = SpanKind::Server.into();
        if parent.is_some() {
            span.flags |= REMOTE_PARENT;
        }
        Some(CallSpan { trace, tracer: self.clone(), span })
    }

    /// Hands a trace over; it is dropped, and counted, when the collector does not keep pace.
    fn finish(&self, spans: Vec<Span>) {
        if let Err(mpsc::error::TrySendError::Full(spans) | mpsc::error::TrySendError::Closed(spans)) =
            self.finished.try_send(spans)
        {
            self.metrics.trace_spans_dropped.inc_by(spans.len() as u64);
        }
    }
}

fn new_id() -> [u8; 8] {
    rand::random::<u64>().max(1).to_be_bytes()
}

/// One call that is followed.
pub struct Trace {
    trace_id: [u8; 16],
    state: String,
    /// The same moment by both clocks: spans are timed by the one that never goes back.
    began: Instant,
    wall: Duration,
    spans: Mutex<Spans>,
}

struct Spans {
    /// The ids of spans that are open, the innermost last.
    open: Vec<[u8; 8]>,
    done: Vec<Span>,
}

impl Trace {
    fn unix_nanos(&self, at: Instant) -> u64 {
        (self.wall + at.saturating_duration_since(self.began)).as_nanos() as u64
    }

    fn span(&self, name: String, id: [u8; 8], parent: Option<[u8; 8]>) -> Span {
        Span {
            trace_id: self.trace_id.to_vec(),
            span_id: id.to_vec(),
            trace_state: self.state.clone(),
            parent_span_id: parent.map(|id| id.to_vec()).unwrap_or_default(),
            name,
            kind: SpanKind::Internal.into(),
            start_time_unix_nano: self.unix_nanos(Instant::now()),
            flags: SAMPLED,
            ..Default::default()
        }
    }
}

/// The span of a call. With its end the trace is whole and leaves.
pub struct CallSpan {
    trace: Arc<Trace>,
    tracer: Arc<Tracer>,
    span: Span,
}

impl CallSpan {
    pub fn trace(&self) -> Arc<Trace> {
        self.trace.clone()
    }

    pub fn set(&mut self, attribute: KeyValue) {
        self.span.attributes.push(attribute);
    }

    /// Ends it; `error` is what went wrong on this side.
    pub fn end(mut self, error: Option<&str>) {
        self.span.end_time_unix_nano = self.trace.unix_nanos(Instant::now());
        self.span.status = error.map(|text| Status { message: text.to_owned(), code: StatusCode::Error.into() });
        let mut spans = std::mem::take(&mut self.trace.spans.lock().done);
        spans.push(self.span);
        self.tracer.finish(spans);
    }
}

/// Runs `work` as a part of `trace`: the spans that it opens belong there.
pub fn within<F: Future>(trace: Arc<Trace>, work: F) -> TaskLocalFuture<Arc<Trace>, F> {
    CURRENT.scope(trace, work)
}

/// Work for another task, which belongs to the request that is being answered here, if that is followed.
pub fn followed<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let trace = CURRENT.try_with(Arc::clone).ok();
    async move {
        match trace {
            Some(trace) => within(trace, work).await,
            None => work.await,
        }
    }
}

/// A span inside a call; it ends when it is dropped.
pub struct OpenSpan(Box<Opened>);

struct Opened {
    trace: Arc<Trace>,
    began: Instant,
    id: [u8; 8],
    span: Span,
}

/// Opens a span below the innermost that is open, when the request under way is followed.
pub fn open(name: &'static str) -> Option<OpenSpan> {
    let trace = CURRENT.try_with(Arc::clone).ok()?;
    let id = new_id();
    let parent = {
        let mut spans = trace.spans.lock();
        if spans.done.len() + spans.open.len() > MAX_SPANS {
            return None;
        }
        let parent = spans.open.last().copied();
        spans.open.push(id);
        parent
    };
    let span = trace.span(name.to_owned(), id, parent);
    Some(OpenSpan(Box::new(Opened { trace, began: Instant::now(), id, span })))
}

impl OpenSpan {
    #[must_use]
    pub fn with(mut self, attributes: impl IntoIterator<Item = KeyValue>) -> Self {
        self.0.span.attributes.extend(attributes);
        self
    }

    /// Adds a span below this one that is over already; its times count from this one's start.
    pub fn part(&self, name: &str, began: Duration, ended: Duration) {
        let Opened { trace, began: start, id, .. } = &*self.0;
        let mut part = trace.span(name.to_owned(), new_id(), Some(*id));
        part.start_time_unix_nano = trace.unix_nanos(*start + began);
        part.end_time_unix_nano = trace.unix_nanos(*start + ended);
        trace.spans.lock().done.push(part);
    }
}

impl Drop for OpenSpan {
    fn drop(&mut self) {
        let Opened { trace, id, span, .. } = &mut *self.0;
        span.end_time_unix_nano = trace.unix_nanos(Instant::now());
        let mut spans = trace.spans.lock();
        spans.open.retain(|open| open != id);
        spans.done.push(std::mem::take(span));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tracer(threshold: u64, room: usize) -> (Arc<Tracer>, mpsc::Receiver<Vec<Span>>) {
        let (finished, traces) = mpsc::channel(room);
        (Arc::new(Tracer { threshold, finished, metrics: Metrics::new(false) }), traces)
    }

    const PARENT: &[u8] = b"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    const UNSAMPLED: &[u8] = b"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00";

    /// The caller decides; chance does where the caller says nothing, or nothing valid.
    #[test]
    fn whom_to_follow() {
        let name = || "call".to_owned();
        for (threshold, parent, followed) in [
            (0, None, false),
            (0, Some(PARENT), true),
            (0, Some(&b"junk"[..]), false),
            (1 << 63, None, true),
            (1 << 63, Some(&b"junk"[..]), true),
            (1 << 63, Some(UNSAMPLED), false),
        ] {
            let (tracer, _traces) = tracer(threshold, 1);
            assert_eq!(tracer.call(name, parent, None).is_some(), followed, "{threshold} {parent:?}");
        }
        let (half, _traces) = tracer(1 << 62, 1);
        let followed = (0..10_000).filter(|_| half.call(name, None, None).is_some()).count();
        assert!((4_000..6_000).contains(&followed), "{followed}");
    }

    /// Spans nest as they were opened, lie within each other in time, and leave together with the call's.
    #[tokio::test]
    async fn spans_nest() {
        let (tracer, mut traces) = tracer(0, 1);
        assert!(open("outside").is_none());
        let call = tracer.call(|| "call".into(), Some(PARENT), Some(b"a=b")).unwrap();
        within(call.trace(), async {
            let outer = open("outer").unwrap().with([KeyValue::new("key", "k")]);
            drop(open("first"));
            tokio::task::yield_now().await;
            drop(open("second"));
            outer.part("part", Duration::ZERO, Duration::ZERO);
        })
        .await;
        call.end(Some("it broke"));
        let spans = traces.try_recv().unwrap();
        let named = |name: &str| spans.iter().find(|span| span.name == name).unwrap();
        let call = named("call");
        assert_eq!(call.parent_span_id, 0x00f0_67aa_0ba9_02b7_u64.to_be_bytes());
        assert_eq!((call.flags, call.status.as_ref().unwrap().message.as_str()), (0x301, "it broke"));
        for (name, parent) in [("outer", "call"), ("first", "outer"), ("second", "outer"), ("part", "outer")] {
            let (span, parent) = (named(name), named(parent));
            assert_eq!(span.parent_span_id, parent.span_id, "{name}");
            assert_eq!((span.trace_id[0], span.trace_state.as_str(), span.flags), (0x4b, "a=b", 0x101));
            assert!(
                parent.start_time_unix_nano <= span.start_time_unix_nano && span.start_time_unix_nano <= span.end_time_unix_nano
            );
            assert!(span.end_time_unix_nano <= parent.end_time_unix_nano, "{name}");
        }
        assert_eq!(spans.len(), 5);
    }

    /// Where there is no room for a trace it is dropped and counted, and nobody waits.
    #[test]
    fn full_queues_drop() {
        let (tracer, _traces) = tracer(0, 1);
        for _ in 0..3 {
            tracer.call(|| "call".into(), Some(PARENT), None).unwrap().end(None);
        }
        assert_eq!(tracer.metrics.trace_spans_dropped.get(), 2);
    }
}
