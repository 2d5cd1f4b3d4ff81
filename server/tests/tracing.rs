//! Traces of real members, as a collector that speaks OTLP's published protocol gets them.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use harness::{Member, Port};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};
use quorate_client::proto::etcdserverpb::kv_client::KvClient;
use quorate_client::proto::etcdserverpb::request_op::Request as Operation;
use quorate_client::proto::etcdserverpb::{PutRequest, RangeRequest, RequestOp, TxnRequest};
use tokio::sync::Notify;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status};

/// How long anything may take on a machine that does other things.
const PATIENCE: Duration = Duration::from_secs(120);

#[derive(Default)]
struct Received {
    spans: Mutex<Vec<ResourceSpans>>,
    more: Notify,
}

/// What was sent to it, whole.
#[derive(Clone, Default)]
struct Collector(Arc<Received>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(&self, request: Request<ExportTraceServiceRequest>) -> Result<Response<ExportTraceServiceResponse>, Status> {
        self.0.spans.lock().unwrap().extend(request.into_inner().resource_spans);
        self.0.more.notify_waiters();
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    async fn start(port: &Port) -> Self {
        let collector = Self::default();
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", port.number())).await.expect("a listener");
        let service = TraceServiceServer::new(collector.clone());
        tokio::spawn(Server::builder().add_service(service).serve_with_incoming(TcpListenerStream::new(listener)));
        collector
    }

    fn spans(&self) -> Vec<Span> {
        let received = self.0.spans.lock().unwrap();
        received.iter().flat_map(|r| &r.scope_spans).flat_map(|s| &s.spans).cloned().collect()
    }

    /// The spans of a trace, once it is there; they come together.
    async fn trace(&self, id: u8) -> Vec<Span> {
        let wait = async {
            loop {
                let more = self.0.more.notified();
                let found: Vec<Span> = self.spans().into_iter().filter(|span| span.trace_id == [id; 16]).collect();
                if !found.is_empty() {
                    return found;
                }
                more.await;
            }
        };
        tokio::time::timeout(PATIENCE, wait).await.expect("the trace comes")
    }
}

/// A client of a member, once that serves.
async fn client(member: &Member) -> KvClient<Channel> {
    let endpoint = Channel::from_shared(member.client.clone()).expect("an address");
    let wait = async {
        loop {
            if let Ok(channel) = endpoint.connect().await {
                let mut client = KvClient::new(channel);
                if client.range(RangeRequest { key: "ready".into(), ..Default::default() }).await.is_ok() {
                    return client;
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.expect("it serves")
}

/// Tells a member to end, and waits until it has.
fn end(mut member: Member) {
    assert!(member.stop().success());
}

/// A request of a caller whose trace has this number.
fn traced<T>(message: T, id: u8, flags: &str) -> Request<T> {
    let mut request = Request::new(message);
    let parent = format!("00-{}-00000000000000aa-{flags}", format!("{id:02x}").repeat(16));
    request.metadata_mut().insert("traceparent", parent.parse().expect("a header"));
    request
}

fn put(key: &str) -> PutRequest {
    PutRequest { key: key.to_owned().into(), value: "v".into(), ..Default::default() }
}

fn get(key: &str) -> RangeRequest {
    RangeRequest { key: key.to_owned().into(), ..Default::default() }
}

fn attribute<'a>(span: &'a Span, key: &str) -> Option<&'a Value> {
    span.attributes.iter().find(|a| a.key == key)?.value.as_ref()?.value.as_ref()
}

/// The tree below a span, as names in brackets. Each span lies within its parent, and there is no other beside the tree.
fn tree(spans: &[Span], caller: &[u8]) -> String {
    fn below(spans: &[Span], parent: &Span, seen: &mut usize) -> String {
        *seen += 1;
        let mut children: Vec<&Span> = spans.iter().filter(|span| span.parent_span_id == parent.span_id).collect();
        children.sort_by_key(|span| (span.start_time_unix_nano, span.end_time_unix_nano));
        for child in &children {
            assert!(child.start_time_unix_nano >= parent.start_time_unix_nano, "{child:?} in {parent:?}");
            assert!(child.end_time_unix_nano <= parent.end_time_unix_nano, "{child:?} in {parent:?}");
            assert!(child.start_time_unix_nano <= child.end_time_unix_nano, "{child:?}");
        }
        let names: BTreeSet<String> = children.into_iter().map(|child| below(spans, child, seen)).collect();
        let inside = names.into_iter().collect::<Vec<_>>().join(" ");
        if inside.is_empty() { parent.name.clone() } else { format!("{}({inside})", parent.name) }
    }
    let roots: Vec<&Span> = spans.iter().filter(|span| span.parent_span_id == caller).collect();
    let mut seen = 0;
    let [root] = roots[..] else { panic!("{} first spans: {spans:#?}", roots.len()) };
    let shown = below(spans, root, &mut seen);
    assert_eq!(seen, spans.len(), "{spans:#?}");
    shown
}

const CALLER: [u8; 8] = [0, 0, 0, 0, 0, 0, 0, 0xaa];
const WRITE: &str = "etcdserverpb.KV/Put(put(apply commit propose wal_fsync wal_write))";

/// Whichever of three members is asked, a write can be followed to its disk and a read to the store; the rate 0 sends nothing but what
/// callers want to be followed.
#[tokio::test(flavor = "multi_thread")]
async fn requests_are_followed_to_the_disk() {
    let port = Port::free();
    let collector = Collector::start(&port).await;
    let address = format!("--distributed-tracing-address=127.0.0.1:{}", port.number());
    let mut members = harness::Cluster::start(env!("CARGO_BIN_EXE_quorate"), 3, &["--enable-distributed-tracing", &address]);
    // A member that becomes ready sends GOAWAY on its earlier connections, and this client does not retry.
    members.iter_mut().for_each(Member::assert_ready);
    let mut wanted = BTreeSet::new();
    for (member, id) in members.iter().zip([1, 3, 5]) {
        let mut client = client(member).await;
        client.put(put("silent")).await.expect("a put");
        client.put(traced(put("unsampled"), 0x99, "00")).await.expect("a put");
        client.put(traced(put("a"), id, "01")).await.expect("a put");
        client.range(traced(get("a"), id + 1, "01")).await.expect("a read");
        client.range(get("a")).await.expect("a read");
        let write = collector.trace(id).await;
        assert_eq!(tree(&write, &CALLER), WRITE);
        let named = |name: &str| write.iter().find(|span| span.name == name).expect("it is there");
        assert_eq!(attribute(named("put"), "key"), Some(&Value::StringValue("a".into())));
        let call = named("etcdserverpb.KV/Put");
        assert_eq!(attribute(call, "rpc.method"), Some(&Value::StringValue("etcdserverpb.KV/Put".into())));
        assert_eq!(attribute(call, "rpc.response.status_code"), Some(&Value::StringValue("OK".into())));
        assert_eq!(tree(&collector.trace(id + 1).await, &CALLER), "etcdserverpb.KV/Range(range(mvcc_read read_index))");
        wanted.extend([vec![id; 16], vec![id + 1; 16]]);
    }
    let mut client = client(&members[0]).await;
    let mut stream = client.range_stream(traced(get("a"), 7, "01")).await.expect("a stream").into_inner();
    while stream.message().await.expect("a part").is_some() {}
    let read_only =
        TxnRequest { success: vec![RequestOp { request: Some(Operation::RequestRange(get("a"))) }], ..Default::default() };
    client.txn(traced(read_only, 8, "01")).await.expect("a transaction");
    for (id, shown) in [
        (7, "etcdserverpb.KV/RangeStream(range_streaming(mvcc_read read_index))"),
        (8, "etcdserverpb.KV/Txn(txn(mvcc_read read_index))"),
    ] {
        assert_eq!(tree(&collector.trace(id).await, &CALLER), shown);
        wanted.insert(vec![id; 16]);
    }
    members.members.into_iter().for_each(end);
    assert_eq!(collector.spans().into_iter().map(|span| span.trace_id).collect::<BTreeSet<_>>(), wanted);
}

/// Where callers say nothing the rate decides, and the last spans leave before the member ends.
#[tokio::test(flavor = "multi_thread")]
async fn a_part_of_the_others_is_followed() {
    let port = Port::free();
    let collector = Collector::start(&port).await;
    let address = format!("--distributed-tracing-address=127.0.0.1:{}", port.number());
    let names = ["--distributed-tracing-service-name=store", "--distributed-tracing-instance-id=m-0"];
    let rate = "--distributed-tracing-sampling-rate=1000000";
    let mut members = harness::Cluster::start(
        env!("CARGO_BIN_EXE_quorate"),
        1,
        &["--enable-distributed-tracing", &address, rate, names[0], names[1]],
    );
    let member = members.remove(0);
    let mut client = client(&member).await;
    client.put(traced(put("unsampled"), 0x99, "00")).await.expect("a put");
    client.put(put("a")).await.expect("a put");
    let refused = client.put(put("")).await.expect_err("a key is needed");
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    drop(client);
    end(member);
    let spans = collector.spans();
    let calls: Vec<&Span> = spans.iter().filter(|span| span.name == "etcdserverpb.KV/Put").collect();
    let outcomes: Vec<_> = calls.iter().map(|call| attribute(call, "rpc.response.status_code").cloned()).collect();
    assert_eq!(outcomes, ["OK", "INVALID_ARGUMENT"].map(|code| Some(Value::StringValue(code.into()))));
    let write: Vec<Span> = spans.iter().filter(|span| span.trace_id == calls[0].trace_id).cloned().collect();
    assert_eq!(tree(&write, &[]), WRITE);
    for received in &*collector.0.spans.lock().unwrap() {
        let resource = received.resource.as_ref().expect("a resource");
        let names: Vec<_> = resource.attributes.iter().map(|a| (a.key.as_str(), a.value.clone().unwrap().value.unwrap())).collect();
        let text = |text: &str| Value::StringValue(text.into());
        assert_eq!(names, [("service.name", text("store")), ("service.instance.id", text("m-0"))]);
    }
}

/// A member starts and serves while its collector is away, and sends what it kept when that comes.
#[tokio::test(flavor = "multi_thread")]
async fn a_collector_may_come_later() {
    let port = Port::free();
    let address = format!("--distributed-tracing-address=127.0.0.1:{}", port.number());
    let members = harness::Cluster::start(env!("CARGO_BIN_EXE_quorate"), 1, &["--enable-distributed-tracing", &address]);
    let mut client = client(&members[0]).await;
    client.put(traced(put("a"), 7, "01")).await.expect("a put");
    assert_eq!(tree(&Collector::start(&port).await.trace(7).await, &CALLER), WRITE);
}

/// Without the flag nothing is dialled, whatever callers want.
#[tokio::test(flavor = "multi_thread")]
async fn off_means_off() {
    let port = Port::free();
    let listener = TcpListener::bind(("127.0.0.1", port.number())).expect("a listener");
    listener.set_nonblocking(true).expect("a listener that does not wait");
    let address = format!("--distributed-tracing-address=127.0.0.1:{}", port.number());
    let mut members =
        harness::Cluster::start(env!("CARGO_BIN_EXE_quorate"), 1, &[&address, "--distributed-tracing-sampling-rate=1000000"]);
    let member = members.remove(0);
    client(&member).await.put(traced(put("a"), 9, "01")).await.expect("a put");
    end(member);
    assert_eq!(listener.accept().expect_err("nobody came").kind(), std::io::ErrorKind::WouldBlock);
}
