//! The v2 API: etcd's keys of before v3, over HTTP, on v3 data.
//!
//! In: requests below `/v2/keys`. Out: calls of the v3 API in this process, and v2's answers. Nothing else of the server knows of it: the
//! nodes are v3's keys below one prefix, an index is a revision, a TTL a lease, and v3's users and roles decide who may do what.

mod error;
pub mod members;
mod node;
mod plan;
mod request;
mod sign_in;
mod store;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use futures::StreamExt;
use http::{HeaderName, HeaderValue, Method, StatusCode, header};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;

use self::error::{Error, ErrorCode};
use self::node::Event;
use self::request::KeyRequest;
use self::sign_in::{Credentials, SignIns};
use self::store::{Outcome, Store};
use self::watch::Wait;
use crate::gateway::{form_fields, unescape};
use crate::net::{BodyReader, ConnInfo, Origin};

const KEYS: &str = "/v2/keys";
const FLUSH_DELAY: Duration = Duration::from_millis(100);

/// Where this member stands, for the headers of answers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Position {
    pub cluster_id: u64,
    pub raft_index: u64,
    pub raft_term: u64,
}

/// The API over the gRPC router.
pub struct KeysApi {
    pub grpc: Router,
    pub position: Arc<dyn Fn() -> Position + Send + Sync>,
    pub max_request_bytes: usize,
    sign_ins: SignIns,
}

impl KeysApi {
    pub fn new(grpc: Router, position: Arc<dyn Fn() -> Position + Send + Sync>, max_request_bytes: usize) -> Self {
        Self { grpc, position, max_request_bytes, sign_ins: SignIns::default() }
    }

    /// Its paths.
    pub fn routes(self) -> Router {
        let router = Router::new().route(KEYS, any(serve)).route("/v2/keys/", any(serve)).route("/v2/keys/{*path}", any(serve));
        router.with_state(Arc::new(self))
    }

    async fn answer(&self, request: Request) -> Result<Response, Error> {
        let (parts, body) = request.into_parts();
        let credentials = Credentials::read(&parts.headers)?;
        let is_form =
            parts.headers.get(header::CONTENT_TYPE).is_some_and(|t| t.as_bytes().starts_with(b"application/x-www-form-urlencoded"));
        let (mut fields, mut body) = (Vec::new(), BodyReader::new(Bytes::new(), Some(body)));
        if is_form && [Method::PUT, Method::POST].contains(&parts.method) {
            // Each byte of a value may take three.
            let limit = self.max_request_bytes.saturating_mul(3);
            let too_large = || Error::of_request(ErrorCode::InvalidForm, "length limit exceeded");
            let form = match body.read_to_end(limit).await {
                Ok(form) => form.ok_or_else(too_large)?,
                Err(status) if status.code() == Code::Unavailable => {
                    return Ok((StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", status.message())).into_response());
                }
                Err(status) => return Err(Error::of_request(ErrorCode::InvalidForm, status.message())),
            };
            if !body.cover_decoded(form.len(), form.iter().filter(|byte| **byte == b'&').count()) {
                return Err(too_large());
            }
            fields = form_fields(&String::from_utf8_lossy(&form));
        }
        fields.extend(form_fields(parts.uri.query().unwrap_or_default()));
        // In a path a plus is a plus.
        let path = unescape(&parts.uri.path()[KEYS.len()..].replace('+', "%2B"));
        let request = KeyRequest::read(&parts.method, &path, &fields)?;
        let origin = parts.extensions.get::<Arc<ConnInfo>>().map(|client| Origin { api: "v2", client: client.clone() });
        let store = Store { router: self.grpc.clone(), token: None, origin };
        let answer = self.carry_out(store.clone(), &parts.method, &request, credentials.as_ref()).await;
        match (answer, &credentials) {
            (Err(refusal), Some(credentials)) if refusal.is_stale => {
                self.sign_ins.forget(credentials);
                self.carry_out(store, &parts.method, &request, Some(credentials)).await
            }
            (answer, _) => answer,
        }
    }

    async fn carry_out(
        &self,
        mut store: Store,
        method: &Method,
        request: &KeyRequest,
        who: Option<&Credentials>,
    ) -> Result<Response, Error> {
        if let Some(credentials) = who {
            store.token = self.sign_ins.token(&store, credentials).await?;
        }
        if request.wait {
            return Ok(self.waiting(store.wait(request.clone()).await?));
        }
        let reads = [Method::GET, Method::HEAD].contains(method);
        let Outcome { mut event, index } = if reads { store.get(request).await? } else { store.change(method, request).await? };
        let is_new = event.action == "create" || (event.action == "set" && event.prev_node.is_none());
        if request.no_value_on_success && !reads && *method != Method::DELETE {
            (event.node, event.prev_node) = (None, None);
        }
        let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
        Ok(self.framed(status, index, Body::from(line(&event))))
    }

    fn waiting(&self, wait: Wait) -> Response {
        // The status is sent already, and clients would decode a complete body as an event.
        let parts = |event: Result<Event, Error>| match event {
            Ok(event) => vec![Ok(line(&event))],
            Err(error) => vec![Ok(error.body()), Err(std::io::Error::other(error.cause))],
        };
        let lines = ReceiverStream::new(wait.events).flat_map(move |event| tokio_stream::iter(parts(event)));
        // hyper discards what it has not flushed when a body fails.
        let lines = lines.then(async |line| {
            if line.is_err() {
                tokio::time::sleep(FLUSH_DELAY).await;
            }
            line
        });
        self.framed(StatusCode::OK, wait.index, Body::from_stream(lines))
    }

    fn framed(&self, status: StatusCode, index: i64, body: Body) -> Response {
        let mut response = (status, body).into_response();
        let Position { cluster_id, raft_index, raft_term } = (self.position)();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(HeaderName::from_static("x-etcd-index"), index.into());
        headers.insert(HeaderName::from_static("x-raft-index"), raft_index.into());
        headers.insert(HeaderName::from_static("x-raft-term"), raft_term.into());
        if let Ok(id) = HeaderValue::from_str(&format!("{cluster_id:x}")) {
            headers.insert(HeaderName::from_static("x-etcd-cluster-id"), id);
        }
        response
    }
}

fn line(event: &Event) -> String {
    serde_json::to_string(event).unwrap_or_default() + "\n"
}

async fn serve(State(api): State<Arc<KeysApi>>, request: Request) -> Response {
    if ![Method::HEAD, Method::GET, Method::PUT, Method::POST, Method::DELETE].contains(request.method()) {
        let allow = [(header::ALLOW, "HEAD,GET,PUT,POST,DELETE")];
        return (StatusCode::METHOD_NOT_ALLOWED, allow, "Method Not Allowed\n").into_response();
    }
    api.answer(request).await.unwrap_or_else(|refusal| api.framed(refusal.code.status(), refusal.index, refusal.body().into()))
}
