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
    /// Overwrites and deletions are rejected, as under a retention policy.
    pub is_write_once: bool,
    /// Objects with this text in their names cannot be read, as in an archive storage class.
    pub archived: Mutex<Option<&'static str>>,
    /// A request for a range gets the whole object.
    pub ignores_ranges: bool,
    /// The response to every listing request, instead of the objects.
    pub page: Option<&'static str>,
    /// The number of further whole objects that are stored without a response.
    pub lost_puts: AtomicUsize,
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
    count.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_ok()
}

fn parameter(query: &str, name: &str) -> Option<String> {
    form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value.into())
}

fn percent_decode(path: &str) -> String {
    parameter(&format!("path={}", path.replace('&', "%26")), "path").unwrap()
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
        let is_part = query.contains("partNumber=") || parameter(&query, "comp").as_deref() == Some("block");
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
            Method::PUT if query.contains("comp=blocklist") => self.join(&place, StatusCode::BAD_REQUEST, "InvalidBlockList"),
            Method::PUT | Method::POST | Method::DELETE
                if self.habits.is_write_once
                    && self.objects().contains_key(&place)
                    && (query.is_empty() || (method == Method::POST && query.contains("uploadId="))) =>
            {
                refuse(StatusCode::FORBIDDEN, "RetentionPolicyNotMet", "the object is retained")
            }
            Method::PUT => {
                self.put(&place, body);
                if once(&self.habits.lost_puts) {
                    std::panic::resume_unwind(Box::new(()));
                }
                (StatusCode::CREATED, ABOUT).into_response()
            }
            Method::GET if query.contains("list-type=2") || query.contains("comp=list") => match self.habits.page {
                Some(page) => page.into_response(),
                None => self.list(&place, &query),
            },
            Method::GET if self.habits.archived.lock().unwrap().is_some_and(|text| place.contains(text)) => {
                refuse(StatusCode::FORBIDDEN, "InvalidObjectState", "the object is archived")
            }
            Method::GET | Method::HEAD => match self.objects().get(&place) {
                Some(object) => self.give(object, &headers),
                None if self.habits.hides => refuse(StatusCode::FORBIDDEN, "AccessDenied", "Access Denied"),
                None => refuse(StatusCode::NOT_FOUND, "NoSuchKey", "there is none"),
            },
            Method::POST if query.starts_with("uploads") => {
                self.shelf.lock().unwrap().open_uploads += 1;
                "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>".into_response()
            }
            Method::POST if query.contains("uploadId=") => self.join(&place, StatusCode::NOT_FOUND, "NoSuchUpload"),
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
        // Azure's blocks have no numbers, so tests send them in order.
        let next = || self.shelf.lock().unwrap().parts.len() + 1;
        let number = parameter(query, "partNumber").map_or_else(next, |number| number.parse().unwrap());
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

    /// Completes an upload. Responds with `status` and `code` if there are no parts.
    fn join(&self, place: &str, status: StatusCode, code: &str) -> Response {
        let parts = std::mem::take(&mut self.shelf.lock().unwrap().parts);
        if parts.is_empty() {
            return refuse(status, code, "there is none");
        }
        let open = self.open_uploads();
        self.shelf.lock().unwrap().open_uploads = open.saturating_sub(1);
        self.put(place, parts.into_values().flatten().collect());
        if once(&self.habits.lost_joins) {
            std::panic::resume_unwind(Box::new(()));
        }
        (ABOUT, "<CompleteMultipartUploadResult><ETag>\"1\"</ETag></CompleteMultipartUploadResult>").into_response()
    }

    /// Lists a bucket in one page, in the format of S3 or Azure.
    fn list(&self, bucket: &str, query: &str) -> Response {
        let (is_azure, prefix) = (query.contains("comp=list"), parameter(query, "prefix").unwrap_or_default());
        let mut entries = BTreeMap::new();
        for (place, object) in self.objects() {
            let place = percent_decode(&place);
            let Some(rest) = place.strip_prefix(&format!("{}/{prefix}", bucket.trim_end_matches('/'))) else { continue };
            let directory = rest.find('/').filter(|_| query.contains("delimiter=")).map(|slash| &rest[..=slash]);
            let escape = |c: char| if c.is_control() || "<&".contains(c) { format!("&#{};", u32::from(c)) } else { c.into() };
            let (name, size) =
                (prefix.chars().chain(directory.unwrap_or(rest).chars()).map(escape).collect::<String>(), object.len());
            let entry = match (is_azure, directory) {
                (false, Some(_)) => format!("<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>"),
                (true, Some(_)) => format!("<BlobPrefix><Name>{name}</Name></BlobPrefix>"),
                (false, None) => format!(
                    "<Contents><Key>{name}</Key><LastModified>2026-11-21T17:00:00Z</LastModified><Size>{size}</Size></Contents>"
                ),
                (true, None) => format!(
                    "<Blob><Name>{name}</Name><Properties><Last-Modified>{}</Last-Modified><Content-Length>{size}</Content-Length>\
                     <Content-Type>a/b</Content-Type></Properties></Blob>",
                    ABOUT[1].1
                ),
            };
            entries.insert((directory.is_some(), name), entry);
        }
        let all: String = entries.into_values().collect();
        if is_azure {
            format!("\u{feff}<?xml version=\"1.0\"?><EnumerationResults><Blobs>{all}</Blobs><NextMarker/></EnumerationResults>")
                .into_response()
        } else {
            format!("<ListBucketResult><IsTruncated>false</IsTruncated>{all}</ListBucketResult>").into_response()
        }
    }

    /// An object or a range of it, cut short where that is its habit.
    fn give(&self, object: &Bytes, headers: &HeaderMap) -> Response {
        let range = headers.get("range").filter(|_| !self.habits.ignores_ranges).and_then(|range| {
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
