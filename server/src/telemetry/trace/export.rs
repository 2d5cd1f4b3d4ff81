//! Export: a task that sends finished traces to an OTLP collector over gRPC, in batches.
//!
//! In: traces, by a queue with a bound; nobody waits for room in it. Out: calls of `TraceService/Export`.
//! Nothing is dialled before there is a span to send. What a collector does not take in time is dropped, counted and told now and then.

use std::sync::Arc;
use std::time::Duration;

use http::uri::PathAndQuery;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;

use super::Tracer;
use super::messages::{
    ExportTraceServiceRequest, ExportTraceServiceResponse, InstrumentationScope, KeyValue, Resource, ResourceSpans, ScopeSpans,
    Span,
};
use crate::telemetry::Metrics;

const EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
/// Traces that wait for the exporter.
const QUEUE: usize = 2048;
/// Spans in one call, but for the last trace, which stays whole.
const BATCH: usize = 512;
/// How long a span may wait for others.
const GATHER: Duration = Duration::from_secs(1);
const CONNECT: Duration = Duration::from_secs(5);
const CALL: Duration = Duration::from_secs(10);
/// Pauses between attempts to send a batch.
const PAUSES: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(4)];
/// Least time between two lines of the log about a collector that does not answer.
const SILENCE: Duration = Duration::from_secs(60);
/// How long the end of the server waits for the last spans.
const FLUSH: Duration = Duration::from_secs(1);

/// Where traces go, which of them, and under which names.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The collector's host and port.
    pub address: String,
    pub service_name: String,
    pub instance_id: Option<String>,
    pub samples_per_million: u32,
}

/// The task, while the server runs.
pub struct Exporter {
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

/// Starts the exporter on the calling thread's runtime.
///
/// # Errors
/// When the address cannot be one.
pub fn start(settings: &Settings, metrics: &Arc<Metrics>) -> Result<(Arc<Tracer>, Exporter), String> {
    let endpoint = Endpoint::from_shared(format!("http://{}", settings.address)).map_err(|e| e.to_string())?;
    let connector = tower::service_fn(|uri: http::Uri| async move {
        let (host, port) = (uri.host().unwrap_or_default().trim_matches(['[', ']']), uri.port_u16().unwrap_or(80));
        quorate_client::proxy::connect(host, port, None, quorate_client::proxy::Route::Client)
            .await
            .map(hyper_util::rt::TokioIo::new)
    });
    let channel = endpoint.connect_timeout(CONNECT).timeout(CALL).connect_with_connector_lazy(connector);
    let (finished, queue) = mpsc::channel(QUEUE);
    let (stop, stopped) = watch::channel(false);
    let threshold = (u128::from(settings.samples_per_million) << 63) / 1_000_000;
    let tracer = Arc::new(Tracer { threshold: threshold as u64, finished, metrics: metrics.clone() });
    let mut attributes = vec![KeyValue::new("service.name", settings.service_name.as_str())];
    attributes.extend(settings.instance_id.as_deref().map(|id| KeyValue::new("service.instance.id", id)));
    let sender = BatchSender {
        collector: Grpc::new(channel),
        address: settings.address.clone(),
        resource: Resource { attributes },
        queue,
        stopped,
        metrics: metrics.clone(),
        told: None,
    };
    Ok((tracer, Exporter { stop, task: tokio::spawn(sender.run()) }))
}

impl Exporter {
    /// Sends what is left, as far as the collector takes it at once.
    pub async fn finish(mut self) {
        self.stop.send_replace(true);
        if timeout(FLUSH, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}

struct BatchSender {
    collector: Grpc<Channel>,
    address: String,
    resource: Resource,
    queue: mpsc::Receiver<Vec<Span>>,
    stopped: watch::Receiver<bool>,
    metrics: Arc<Metrics>,
    /// When the log was told that the collector takes nothing; `None` while it does.
    told: Option<Instant>,
}

impl BatchSender {
    async fn run(mut self) {
        while let Some(spans) = self.gather().await {
            self.deliver(spans).await;
        }
    }

    /// The next batch; `None` when there will be none.
    async fn gather(&mut self) -> Option<Vec<Span>> {
        let mut spans = Vec::new();
        let mut until = Instant::now();
        while spans.len() < BATCH {
            let trace = tokio::select! {
                biased;
                trace = self.queue.recv() => trace,
                _ = self.stopped.wait_for(|stopped| *stopped) => None,
                () = sleep_until(until), if !spans.is_empty() => return Some(spans),
            };
            let Some(trace) = trace else { break };
            if spans.is_empty() {
                until = Instant::now() + GATHER;
            }
            spans.extend(trace);
        }
        Some(spans).filter(|spans| !spans.is_empty())
    }

    async fn deliver(&mut self, spans: Vec<Span>) {
        let count = spans.len();
        let scope = InstrumentationScope { name: "quorate".into(), version: env!("CARGO_PKG_VERSION").into() };
        let scope_spans = vec![ScopeSpans { scope: Some(scope), spans }];
        let batch = ExportTraceServiceRequest {
            resource_spans: vec![ResourceSpans { resource: Some(self.resource.clone()), scope_spans }],
        };
        let mut pauses = PAUSES.iter();
        loop {
            let error = match self.send(batch.clone()).await {
                Ok(()) => return,
                Err(error) => error,
            };
            let pause = pauses.next().filter(|_| may_pass(error.code()) && !*self.stopped.borrow());
            let Some(pause) = pause else {
                self.metrics.trace_spans_dropped.inc_by(count as u64);
                return self.tell(&error);
            };
            self.tell(&error);
            // The end of the server cuts the pause short: there is one more attempt then.
            let _ = timeout(*pause, self.stopped.wait_for(|stopped| *stopped)).await;
        }
    }

    async fn send(&mut self, batch: ExportTraceServiceRequest) -> Result<(), Status> {
        self.collector.ready().await.map_err(|e| Status::unavailable(e.to_string()))?;
        let codec = ProstCodec::<_, ExportTraceServiceResponse>::default();
        let answer = self.collector.unary(Request::new(batch), PathAndQuery::from_static(EXPORT), codec).await?;
        if self.told.take().is_some() {
            tracing::info!(address = self.address, "sending traces to the collector works again");
        }
        if let Some(refused) = answer.into_inner().partial_success.filter(|partial| partial.rejected_spans > 0) {
            self.metrics.trace_spans_dropped.inc_by(refused.rejected_spans as u64);
            tracing::warn!(
                spans = refused.rejected_spans,
                reason = refused.error_message,
                "the collector rejected some of the traces"
            );
        }
        Ok(())
    }

    fn tell(&mut self, error: &Status) {
        if self.told.is_none_or(|told| told.elapsed() >= SILENCE) {
            self.told = Some(Instant::now());
            let dropped = self.metrics.trace_spans_dropped.get();
            tracing::warn!(address = self.address, error = %error, "dropped-spans" = dropped, "cannot send traces to the collector");
        }
    }
}

/// Whether a later attempt may succeed, by OTLP's list.
fn may_pass(code: Code) -> bool {
    matches!(
        code,
        Code::Cancelled
            | Code::DeadlineExceeded
            | Code::ResourceExhausted
            | Code::Aborted
            | Code::OutOfRange
            | Code::Unavailable
            | Code::DataLoss
    )
}
