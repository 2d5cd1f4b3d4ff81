//! Unary and streaming requests to the JSON gateway.
//!
//! Input: two chunk sizes, the path, a newline and the body.

use crate::{block_on, gateway, input, memory};
use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Buf;
use http::{StatusCode, Uri};
use http_body_util::BodyExt;
use prost_reflect::DynamicMessage;
use quorate::gateway::ROUTES;
use serde_json::Value;
use std::cell::RefCell;
use std::convert::Infallible;
use std::sync::LazyLock;
use tower::ServiceExt;

/// The gateway never ends the request stream of a watch. The mock therefore stops reading when
/// nothing has arrived for this many scheduler rounds.
const MAX_IDLE_ROUNDS: usize = 8;

/// A call that the gRPC router received.
#[derive(Debug, PartialEq)]
struct Call {
    path: String,
    body: Vec<u8>,
}

thread_local! {
    static CALL: RefCell<Option<Call>> = const { RefCell::new(None) };
}

static ROUTER: LazyLock<Router> = LazyLock::new(|| {
    let router = gateway::client_routes(Router::new().fallback(record_call));
    // The first request loads the descriptors, which must not count towards a memory limit.
    block_on(router.clone().oneshot(Request::post("/v3/kv/put").body(Body::empty()).unwrap())).unwrap();
    CALL.take();
    router
});

async fn record_call(request: Request) -> Response {
    let mut call = Call { path: request.uri().path().into(), body: Vec::new() };
    let mut body = request.into_body();
    loop {
        let idle = async {
            for _ in 0..MAX_IDLE_ROUNDS {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            biased;
            frame = body.frame() => match frame {
                Some(Ok(frame)) => call.body.extend(frame.into_data().unwrap_or_default()),
                _ => break,
            },
            () = idle => break,
        }
    }
    assert!(CALL.replace(Some(call)).is_none(), "one request caused two calls");
    gateway::grpc_response(vec![gateway::grpc_frame(&[]).into()])
}

fn post(uri: &Uri, body: &[u8], sizes: &[usize]) -> (StatusCode, Option<Call>) {
    let chunks = futures::stream::iter(input::chunks(body, sizes).into_iter().map(Ok::<_, Infallible>));
    let (router, request) = (ROUTER.clone(), Request::post(uri).body(Body::from_stream(chunks)).unwrap());
    let exchange = async {
        let (head, body) = router.oneshot(request).await.unwrap().into_parts();
        (head, body.collect().await.unwrap().to_bytes())
    };
    let (head, text) = memory::bounded((1 << 20) + 512 * (body.len() + uri.path().len()), || block_on(exchange));
    if head.headers.get("content-type").is_some_and(|value| value == "application/json") {
        let values = serde_json::Deserializer::from_slice(&text).into_iter::<Value>().collect::<Result<Vec<_>, _>>();
        assert!(values.is_ok(), "the response is not JSON: {text:?}");
    }
    (head.status, CALL.take())
}

pub fn run(mut data: &[u8]) {
    let sizes = input::take::<2>(&mut data).map(usize::from);
    let mut parts = data.splitn(2, |byte| *byte == b'\n');
    let (Some(Ok(uri)), Some(body)) = (parts.next().map(Uri::try_from), parts.next()) else { return };
    let whole = post(&uri, body, &[body.len()]);
    assert_eq!(post(&uri, body, &sizes), whole, "the result depends on how the body is split");
    let (status, Some(call)) = whole else {
        let is_route = ROUTES.iter().any(|route| route.path == uri.path());
        return assert!(!is_route || whole.0 == StatusCode::BAD_REQUEST, "an invalid body got the status {}", whole.0);
    };

    let method = gateway::method(&call.path);
    let (mut rest, mut requests) = (&call.body[..], Vec::new());
    while !rest.is_empty() {
        assert_eq!(rest.get_u8(), 0);
        let length = rest.get_u32() as usize;
        requests.push(gateway::to_json(&DynamicMessage::decode(method.input(), rest.copy_to_bytes(length)).unwrap()));
    }
    if !method.is_client_streaming() {
        assert_eq!((status, requests.len()), (StatusCode::OK, 1));
        let is_json = body.trim_ascii().is_empty() || serde_json::from_slice::<serde::de::IgnoredAny>(body).is_ok();
        assert!(is_json, "a body that is not JSON was executed");
    }
    let canonical = requests.concat();
    assert_eq!(post(&uri, canonical.as_bytes(), &sizes), (StatusCode::OK, Some(call)), "{canonical} does not round trip");
}

pub fn seeds() -> Vec<Vec<u8>> {
    let requests = [
        ("/v3/kv/put", r#"{"key":"YQ==","value":"_-8","lease":"-7","prevKv":true,"unknown":[{"a":null},1.5e3]}"#),
        ("/v3beta/kv/range", r#"{"key":"YQ==","range_end":"AA==","limit":1e2,"sort_order":"DESCEND","sort_target":2}"#),
        (
            "/v3/kv/txn",
            r#"{"compare":[{"key":"YQ==","target":"MOD","mod_revision":3}],"success":[{"requestPut":{"key":"YQ=="}},
               {"request_txn":{"failure":[{"request_delete_range":{"key":"Yg=="}}]}}]}"#,
        ),
        ("/v3/watch", r#"{"create_request":{"key":"YQ==","filters":["NOPUT",1],"x":"}\"{\\"}} {"cancel_request":{"watch_id":1}}"#),
        ("/v3/lease/keepalive", "{\"ID\":1}\n{\"ID\":\"9223372036854775807\"}{}\n"),
        ("/v3/cluster/member/add", r#"{"peerURLs":["http://\u00e4\ud83d\ude00:2380"],"isLearner":true}"#),
        ("/v3/auth/role/grant", r#"{"name":"reader","perm":{"permType":"READWRITE","key":"YQ=="}}"#),
        ("/v3/election/observe", r#"{"name":"YQ=="}"#),
        ("/v3/maintenance/status?a=%20", ""),
    ];
    requests.iter().map(|(path, body)| format!("\0\x09{path}\n{body}").into_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_reach_the_grpc_router() {
        for seed in seeds() {
            let (path, body) = std::str::from_utf8(&seed[2..]).unwrap().split_once('\n').unwrap();
            let (status, call) = post(&path.parse().unwrap(), body.as_bytes(), &[0]);
            assert!(status == StatusCode::OK && !call.unwrap().body.is_empty(), "{path}");
        }
    }

    #[test]
    fn mutated_requests_have_the_same_result_however_they_are_split() {
        crate::mutation::check(run, &seeds(), 2000);
    }
}
