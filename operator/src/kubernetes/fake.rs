//! A small API server for tests: objects by their path, a new version with each write, preconditions as the real one has them.

use crate::build::merge;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use kube::{Client, Config};
use serde_json::{Value, json};

/// What it holds.
#[derive(Clone, Default)]
pub(crate) struct Fake(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// So many requests more are never answered.
    hangs: u64,
    objects: BTreeMap<String, Value>,
    /// Parts of paths whose writes fail, and the status code.
    rejected: Vec<(String, u16)>,
    /// Parts of paths whose reads fail.
    unreadable: Vec<String>,
    version: u64,
    writes: Vec<String>,
}

impl Fake {
    /// Listens.
    pub(crate) async fn client(&self) -> Client {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let fake = self.clone();
        let router = Router::new().fallback(move |method: Method, uri: Uri, body: Bytes| {
            let hangs = fake.hangs();
            let answer = (!hangs).then(|| fake.answer(&method, uri.path(), &body));
            async move {
                match answer {
                    Some(answer) => answer,
                    None => std::future::pending().await,
                }
            }
        });
        tokio::spawn(async move { axum::serve(listener, router).await });
        Client::try_from(Config::new(url.parse().unwrap())).unwrap()
    }

    /// Listens, and returns a context whose default image is `q:1`.
    pub(crate) async fn context(&self) -> crate::context::ReconcileContext {
        let client = self.client().await;
        let recorder = kube::runtime::events::Recorder::new(client.clone(), "quorate-operator".into());
        crate::context::ReconcileContext::new(client, Some("q:1".into()), recorder, Arc::default())
    }

    /// Leaves the next so many requests without an answer.
    pub(crate) fn hang(&self, requests: u64) {
        self.0.lock().unwrap().hangs = requests;
    }

    fn hangs(&self) -> bool {
        let mut state = self.0.lock().unwrap();
        let hangs = state.hangs > 0;
        state.hangs = state.hangs.saturating_sub(1);
        hangs
    }

    /// Puts an object there.
    pub(crate) fn put(&self, path: &str, mut object: Value) {
        let mut state = self.0.lock().unwrap();
        state.version += 1;
        object["metadata"]["resourceVersion"] = json!(state.version.to_string());
        state.objects.insert(path.into(), object);
    }

    /// Deletes an object.
    pub(crate) fn remove(&self, path: &str) {
        self.0.lock().unwrap().objects.remove(path);
    }

    /// Fails every write to an object whose path contains `part`, with the HTTP status `code`.
    pub(crate) fn reject(&self, part: &str, code: u16) {
        self.0.lock().unwrap().rejected.push((part.into(), code));
    }

    /// Fails every read of an object whose path contains `part`, with the HTTP status 500.
    pub(crate) fn fail_reads(&self, part: &str) {
        self.0.lock().unwrap().unreadable.push(part.into());
    }

    /// Undoes all calls of [`Self::reject`] and [`Self::fail_reads`].
    pub(crate) fn accept_all(&self) {
        self.0.lock().unwrap().rejected.clear();
        self.0.lock().unwrap().unreadable.clear();
    }

    /// The object as it is.
    pub(crate) fn get(&self, path: &str) -> Option<Value> {
        self.0.lock().unwrap().objects.get(path).cloned()
    }

    /// Methods and paths of the writes so far.
    pub(crate) fn writes(&self) -> Vec<String> {
        self.0.lock().unwrap().writes.clone()
    }

    fn answer(&self, method: &Method, path: &str, body: &[u8]) -> Response {
        let body: Value = serde_json::from_slice(body).unwrap_or(Value::Null);
        if method == Method::GET {
            if self.0.lock().unwrap().unreadable.iter().any(|part| path.contains(part)) {
                return refuse(StatusCode::INTERNAL_SERVER_ERROR, "InternalError");
            }
            return self.get(path).map_or_else(|| refuse(StatusCode::NOT_FOUND, "NotFound"), |object| Json(object).into_response());
        }
        self.0.lock().unwrap().writes.push(format!("{method} {path}"));
        let target = format!("{path}/{}", body["metadata"]["name"].as_str().unwrap_or_default());
        if let Some((_, code)) = self.0.lock().unwrap().rejected.iter().find(|(part, _)| target.contains(part)) {
            return refuse(StatusCode::from_u16(*code).unwrap(), "denied by a policy");
        }
        let path = match (method, body["metadata"]["name"].as_str()) {
            (&Method::POST, Some(name)) => format!("{path}/{name}"),
            // A status is a part of its object.
            _ => path.strip_suffix("/status").unwrap_or(path).to_string(),
        };
        let known = self.get(&path);
        let asked = &body["metadata"]["resourceVersion"];
        let stale = known.as_ref().is_some_and(|known| !asked.is_null() && *asked != known["metadata"]["resourceVersion"]);
        match (method, known) {
            (&Method::POST, Some(_)) => refuse(StatusCode::CONFLICT, "AlreadyExists"),
            (&Method::DELETE, None) => refuse(StatusCode::NOT_FOUND, "NotFound"),
            _ if stale => refuse(StatusCode::CONFLICT, "Conflict"),
            (&Method::DELETE, Some(known)) => {
                self.0.lock().unwrap().objects.remove(&path);
                Json(known).into_response()
            }
            (_, known) => {
                let mut next = known.filter(|_| method != Method::PUT).unwrap_or_else(|| json!({}));
                merge(&mut next, &body);
                self.put(&path, next);
                Json(self.get(&path)).into_response()
            }
        }
    }
}

fn refuse(code: StatusCode, reason: &str) -> Response {
    let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": reason, "message": reason, "code": code.as_u16()});
    (code, Json(status)).into_response()
}

/// Returns the journal entry of a restore that fills its first volume.
pub fn task_progress(uid: &str) -> crate::crd::status::TaskProgress {
    let task = json!({"type": "Restore", "name": "r", "uid": uid, "slot": 0, "stage": "Filling", "keep": true, "revision": 0, "startedAt": crate::now()});
    serde_json::from_value(task).unwrap()
}
