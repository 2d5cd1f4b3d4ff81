//! Builds the JSON gateway's public router on top of a mock gRPC router.

use axum::Router;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use http_body::Frame;
use http_body_util::StreamBody;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor, SerializeOptions};
use quorate::gateway::{self, Access, Alarm, ClusterSource, HealthSource, JsonTranscoder, StatusSources, Versions};
use quorate::telemetry::Metrics;
use std::convert::Infallible;
use std::sync::{Arc, LazyLock};

struct HealthyMember;

impl HealthSource for HealthyMember {
    fn alarms(&self) -> Vec<Alarm> {
        Vec::new()
    }

    fn has_leader(&self) -> bool {
        true
    }

    fn waits_for_space(&self) -> bool {
        false
    }

    fn is_learner(&self) -> bool {
        false
    }

    fn read(&self, _: bool) -> gateway::ReadFuture<'_> {
        Box::pin(std::future::ready(Ok(())))
    }
}

impl ClusterSource for HealthyMember {
    fn view(&self) -> gateway::ViewFuture<'_> {
        Box::pin(std::future::ready(Arc::default()))
    }
}

/// Returns the HTTP routes of the client port. The gateway sends its calls to `grpc`.
pub fn client_routes(grpc: Router) -> Router {
    static PAGES: LazyLock<StatusSources> = LazyLock::new(|| StatusSources {
        health: Arc::new(HealthyMember),
        metrics: Metrics::new(false),
        versions: Arc::new(|| Versions { server: "3.7.0".into(), cluster: None, storage: None }),
        live: Arc::new(|| serde_json::json!({})),
        cluster: Arc::new(HealthyMember),
    });
    gateway::client_routes(&PAGES, Some(JsonTranscoder::new(grpc, 1 << 20)), None, Access::default())
}

/// Returns the method with the gRPC path `/package.Service/Method`.
pub fn method(path: &str) -> MethodDescriptor {
    static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| DescriptorPool::decode(quorate_proto::DESCRIPTORS).unwrap());
    let (service, name) = path[1..].split_once('/').unwrap();
    POOL.get_service_by_name(service).unwrap().methods().find(|method| method.name() == name).unwrap()
}

/// Serializes `message` in etcd's JSON format.
pub fn to_json(message: &DynamicMessage) -> String {
    let mut out = serde_json::Serializer::new(Vec::new());
    message.serialize_with_options(&mut out, &SerializeOptions::new().use_proto_field_name(true)).unwrap();
    String::from_utf8(out.into_inner()).unwrap()
}

/// Adds the gRPC length prefix to `message`.
pub fn grpc_frame(message: &[u8]) -> Vec<u8> {
    [&[0], &(message.len() as u32).to_be_bytes()[..], message].concat()
}

/// Returns a gRPC response that consists of `chunks` and the status OK.
pub fn grpc_response(chunks: Vec<Bytes>) -> Response {
    let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), HeaderValue::from(0))]);
    let frames = chunks.into_iter().map(Frame::data).chain([Frame::trailers(trailers)]);
    Response::new(Body::new(StreamBody::new(futures::stream::iter(frames.map(Ok::<_, Infallible>)))))
}
