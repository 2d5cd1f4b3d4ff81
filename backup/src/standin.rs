//! A stand-in for object stores: takes, gives and forgets objects as all three services do when they are small, and large ones by the S3
//! protocol; and has the habits that real ones have.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;

/// What it insists on, and what goes wrong.
#[derive(Debug, Default)]
pub(super) struct Habits {
    /// Objects are locked by default, so uploads must bring a checksum.
    pub locked: bool,
    /// Who asks for what is not there is told that it is forbidden, as without the right to list.
    pub hides: bool,
    /// It takes so many parts and no more; 0: any number.
    pub most_parts: usize,
    /// Answers that are cut after so many bytes, as by who takes a slow line for a dead one; 0: none.
    pub longest_answer: usize,
    /// So many requests more are asked for patience.
    pub busy: AtomicUsize,
    /// So many parts more are cut off on their way.
    pub cut_parts: AtomicUsize,
    /// So many answers more are lost of those that say that parts were joined.
    pub lost_joins: AtomicUsize,
    /// The number of further aborts that fail, as they can while a part is still being written.
    pub failed_aborts: AtomicUsize,
    /// The number of further HEAD requests that fail.
    pub failed_heads: AtomicUsize,
}

/// A service on the loopback.
#[derive(Clone, Default)]
pub(super) struct Standin {
    pub habits: Arc<Habits>,
    shelf: Arc<Mutex<MockObjectStore>>,
}

#[derive(Default)]
struct MockObjectStore {
    /// By host, path and, in a bucket, key.
    objects: BTreeMap<String, Bytes>,
    parts: BTreeMap<usize, Bytes>,
    open_uploads: usize,
    asked: Vec<HeaderMap>,
}

const ABOUT: [(&str, &str); 2] = [("etag", "\"1\""), ("last-modified", "Sat, 21 Nov 2026 17:00:00 GMT")];

/// Takes one off, if there is one.
fn once(count: &AtomicUsize) -> bool {
    count.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_ok()
}

fn refuse(status: StatusCode, code: &str, message: &str) -> Response {
    (status, format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>")).into_response()
}

impl Standin {
    pub(super) fn with(habits: Habits) -> Self {
        Self { habits: Arc::new(habits), shelf: Arc::default() }
    }

    /// Listens; the URL.
    pub(super) async fn serve(&self) -> String {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let standin = self.clone();
        let router = axum::Router::new().fallback(move |request| {
            let standin = standin.clone();
            async move { standin.answer(request).await }
        });
        tokio::spawn(async move { axum::serve(listener, router).await });
        url
    }

    pub(super) fn put(&self, place: &str, content: Bytes) {
        self.shelf.lock().unwrap().objects.insert(place.into(), content);
    }

    /// What it holds, by host and path.
    pub(super) fn objects(&self) -> BTreeMap<String, Bytes> {
        self.shelf.lock().unwrap().objects.clone()
    }

    /// Returns the number of multipart uploads that are neither complete nor aborted.
    pub(super) fn open_uploads(&self) -> usize {
        self.shelf.lock().unwrap().open_uploads
    }

    /// The headers of what was asked since the last look.
    pub(super) fn asked(&self) -> Vec<HeaderMap> {
        std::mem::take(&mut self.shelf.lock().unwrap().asked)
    }

    async fn answer(&self, request: Request) -> Response {
        let (method, uri, headers) = (request.method().clone(), request.uri().clone(), request.headers().clone());
        let query = uri.query().unwrap_or_default().to_string();
        let is_part = query.contains("partNumber=");
        if is_part && once(&self.habits.cut_parts) {
            // Whoever serves it ends in the middle of it, and the connection with him.
            std::panic::resume_unwind(Box::new(()));
        }
        let body = axum::body::to_bytes(request.into_body(), usize::MAX).await.unwrap();
        self.shelf.lock().unwrap().asked.push(headers.clone());
        if once(&self.habits.busy) || (method == Method::HEAD && once(&self.habits.failed_heads)) {
            return refuse(StatusCode::SERVICE_UNAVAILABLE, "SlowDown", "Please reduce your request rate");
        }
        let place = format!("{}{}", uri.host().unwrap_or_default(), uri.path());
        match method {
            Method::PUT if self.habits.locked && !headers.contains_key("x-amz-checksum-sha256") => refuse(
                StatusCode::BAD_REQUEST,
                "InvalidRequest",
                "a checksum is required for Put Object requests with Object Lock parameters",
            ),
            Method::PUT if is_part => self.take_part(&query, body),
            Method::PUT => {
                self.put(&place, body);
                (StatusCode::CREATED, ABOUT).into_response()
            }
            Method::GET if query.contains("list-type=2") => self.list(&place),
            Method::GET | Method::HEAD => match self.objects().get(&place) {
                Some(object) => self.give(object, &headers),
                None if self.habits.hides => refuse(StatusCode::FORBIDDEN, "AccessDenied", "Access Denied"),
                None => refuse(StatusCode::NOT_FOUND, "NoSuchKey", "there is none"),
            },
            Method::POST if query.starts_with("uploads") => {
                self.shelf.lock().unwrap().open_uploads += 1;
                "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>".into_response()
            }
            Method::POST if query.contains("uploadId=") => self.join(&place),
            Method::DELETE if query.contains("uploadId=") && once(&self.habits.failed_aborts) => {
                refuse(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", "try again")
            }
            Method::DELETE if query.contains("uploadId=") => {
                let mut shelf = self.shelf.lock().unwrap();
                shelf.parts.clear();
                shelf.open_uploads = shelf.open_uploads.saturating_sub(1);
                StatusCode::NO_CONTENT.into_response()
            }
            Method::DELETE => match self.shelf.lock().unwrap().objects.remove(&place) {
                Some(_) => StatusCode::NO_CONTENT.into_response(),
                None => StatusCode::NOT_FOUND.into_response(),
            },
            // Such as the deletion of many objects at once.
            _ => refuse(StatusCode::NOT_IMPLEMENTED, "NotImplemented", "this service does not know that"),
        }
    }

    fn take_part(&self, query: &str, body: Bytes) -> Response {
        let number = query.split('&').find_map(|pair| pair.strip_prefix("partNumber=")).unwrap().parse().unwrap();
        if self.habits.most_parts > 0 && number > self.habits.most_parts {
            return refuse(
                StatusCode::BAD_REQUEST,
                "InvalidArgument",
                "Part number must be an integer between 1 and 10000, inclusive",
            );
        }
        self.shelf.lock().unwrap().parts.insert(number, body);
        ABOUT.into_response()
    }

    fn join(&self, place: &str) -> Response {
        let parts = std::mem::take(&mut self.shelf.lock().unwrap().parts);
        if parts.is_empty() {
            return refuse(StatusCode::NOT_FOUND, "NoSuchUpload", "there is none");
        }
        self.shelf.lock().unwrap().open_uploads -= 1;
        self.put(place, parts.into_values().flatten().collect());
        if once(&self.habits.lost_joins) {
            std::panic::resume_unwind(Box::new(()));
        }
        "<CompleteMultipartUploadResult><ETag>\"1\"</ETag></CompleteMultipartUploadResult>".into_response()
    }

    fn list(&self, bucket: &str) -> Response {
        let objects = self.objects();
        let keys =
            objects.iter().filter_map(|(place, object)| Some((place.strip_prefix(bucket)?.trim_start_matches('/'), object.len())));
        let one = |(key, size)| {
            format!(
                "<Contents><Key>{key}</Key><LastModified>2026-11-21T17:00:00Z</LastModified><ETag>\"1\"</ETag><Size>{size}</Size></Contents>"
            )
        };
        let all: String = keys.map(one).collect();
        format!("<ListBucketResult><IsTruncated>false</IsTruncated>{all}</ListBucketResult>").into_response()
    }

    /// An object or a range of it, cut short where that is its habit.
    fn give(&self, object: &Bytes, headers: &HeaderMap) -> Response {
        let range = headers.get("range").and_then(|range| {
            let (from, to) = range.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
            Some((from.parse::<usize>().ok()?, to.parse::<usize>().ok()? + 1))
        });
        let (from, to) = range.unwrap_or((0, object.len()));
        let part = object.slice(from..to.min(object.len()));
        let most = self.habits.longest_answer;
        let whole = most == 0 || part.len() <= most;
        let answer = axum::http::Response::builder()
            .status(if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK })
            .header("content-length", part.len())
            .header("content-range", format!("bytes {from}-{}/{}", to.saturating_sub(1), object.len()));
        let answer = ABOUT.into_iter().fold(answer, |answer, (name, value)| answer.header(name, value));
        let pieces = part.chunks(64 << 10).scan(0, |sent, piece| {
            *sent += piece.len();
            Some(if whole || *sent <= most { Ok(Bytes::copy_from_slice(piece)) } else { Err(std::io::Error::other("cut")) })
        });
        answer.body(Body::from_stream(futures::stream::iter(pieces.collect::<Vec<_>>()))).unwrap()
    }
}
