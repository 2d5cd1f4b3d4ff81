//! What a request's header block says, and whether it may say that (RFC 9113, section 8).

use std::sync::Arc;

use bytes::Bytes;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Method, Request, Uri, Version, request};
use tonic::metadata::MetadataMap;

use super::hpack::{Decoder, Malformed};
use super::{HEADER_LIST, UnaryCalls};

/// Header blocks whose meaning is kept. A client that calls again sends the same bytes as before.
const KEPT: usize = 4;
/// Larger blocks and header lists are not kept.
const MAX_KEPT_BYTES: usize = 2 << 10;

/// Returns true for the content types that grpc-go serves. `application/grpc-web` is not one of them.
pub fn is_grpc_content_type(value: &[u8]) -> bool {
    value.strip_prefix(b"application/grpc").is_some_and(|rest| matches!(rest.first(), None | Some(b'+' | b';')))
}

/// Who answers a request, with what it says.
pub(super) enum RequestHead {
    Unary(Arc<UnaryHead>),
    Routed(Box<RoutedHead>),
}

/// A request for the router.
pub(super) struct RoutedHead {
    pub(super) parts: request::Parts,
    pub(super) is_grpc: bool,
    /// The value of `content-length`.
    pub(super) announced: Option<u64>,
    /// The size of the header list (RFC 9113, section 6.5.2).
    pub(super) size: usize,
}

/// A call for [`UnaryCalls`].
#[derive(Debug)]
pub(super) struct UnaryHead {
    pub(super) method: u8,
    path: PathAndQuery,
    /// The body's length, when the client says it.
    pub(super) announced: Option<u64>,
    /// Without what every call of gRPC says.
    pub(super) metadata: Arc<MetadataMap>,
    /// As [`RoutedHead::size`].
    pub(super) size: usize,
}

impl UnaryHead {
    /// The same call for the router.
    pub(super) fn for_router(&self) -> RoutedHead {
        let mut request = Request::new(());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = Uri::from(self.path.clone());
        *request.version_mut() = Version::HTTP_2;
        *request.headers_mut() = (*self.metadata).clone().into_headers();
        request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        RoutedHead { parts: request.into_parts().0, is_grpc: true, announced: self.announced, size: self.size }
    }
}

/// Why a request is not answered as it should be.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Refused {
    /// It is none: the stream ends with a protocol error.
    Malformed,
    /// Its header fields are too many or too long: it is answered with 431.
    TooLarge,
}

/// Reads header blocks and remembers the last ones.
#[derive(Default)]
pub(super) struct HeadReader {
    decoder: Decoder,
    kept: Vec<(Vec<u8>, Arc<UnaryHead>)>,
    /// The decoder's table when these were decoded.
    generation: u64,
    next: usize,
}

impl HeadReader {
    /// Reads a request's head.
    ///
    /// # Errors
    /// When the block itself cannot be decoded; what is wrong with the request alone is inside.
    pub(super) fn request<C>(
        &mut self,
        block: &[u8],
        unary: Option<&dyn UnaryCalls<C>>,
    ) -> Result<Result<RequestHead, Refused>, Malformed> {
        if self.generation == self.decoder.generation
            && let Some((_, head)) = self.kept.iter().find(|(known, _)| known == block)
        {
            return Ok(Ok(RequestHead::Unary(head.clone())));
        }
        let before = self.decoder.generation;
        let calls = |path: &str| unary?.method(path);
        let mut fields = Fields::new(&calls);
        self.decoder.decode(block, |name, value| fields.add(name, value))?;
        let head = fields.request();
        if let (Ok(RequestHead::Unary(head)), true) = (&head, self.decoder.generation == before)
            && block.len().max(head.size) <= MAX_KEPT_BYTES
        {
            self.keep(block, head.clone());
        }
        Ok(head)
    }

    /// Reads the trailers of a request.
    ///
    /// # Errors
    /// As [`HeadReader::request`].
    pub(super) fn trailers(&mut self, block: &[u8]) -> Result<Result<HeaderMap, Refused>, Malformed> {
        let mut fields = Fields::new(&|_| None);
        fields.regular = true;
        self.decoder.decode(block, |name, value| fields.add(name, value))?;
        Ok(match fields.refused {
            None if fields.has_invalid_te => Err(Refused::Malformed),
            None => Ok(fields.headers),
            Some(refused) => Err(refused),
        })
    }

    fn keep(&mut self, block: &[u8], head: Arc<UnaryHead>) {
        if self.generation != self.decoder.generation {
            self.generation = self.decoder.generation;
            self.kept.clear();
        }
        let entry = (block.to_vec(), head);
        self.next = (self.next + 1) % KEPT;
        match self.kept.get_mut(self.next) {
            Some(old) => *old = entry,
            None => self.kept.push(entry),
        }
    }
}

/// The fields of a block so far.
struct Fields<'a> {
    /// [`UnaryCalls::method`].
    calls: &'a dyn Fn(&str) -> Option<u8>,
    method: Option<Bytes>,
    scheme: Option<Bytes>,
    authority: Option<Bytes>,
    path: Option<Bytes>,
    /// The method of `unary`, once the path is known to be one.
    call: Option<u8>,
    headers: HeaderMap,
    announced: Option<u64>,
    /// A field that is no pseudo-header was there: none of those may follow.
    regular: bool,
    is_grpc: bool,
    has_invalid_te: bool,
    size: usize,
    refused: Option<Refused>,
}

impl<'a> Fields<'a> {
    fn new(calls: &'a dyn Fn(&str) -> Option<u8>) -> Self {
        Self {
            calls,
            method: None,
            scheme: None,
            authority: None,
            path: None,
            call: None,
            headers: HeaderMap::new(),
            announced: None,
            regular: false,
            is_grpc: false,
            has_invalid_te: false,
            size: 0,
            refused: None,
        }
    }

    fn add(&mut self, name: Bytes, value: Bytes) {
        self.size += name.len() + value.len() + 32;
        if self.refused.is_none() {
            let added = if self.size > HEADER_LIST as usize { Err(Refused::TooLarge) } else { self.take(name, value) };
            self.refused = added.err();
        }
    }

    fn take(&mut self, name: Bytes, value: Bytes) -> Result<(), Refused> {
        if name.starts_with(b":") {
            let place = match &name[..] {
                b":method" => &mut self.method,
                b":scheme" => &mut self.scheme,
                b":authority" => &mut self.authority,
                b":path" => &mut self.path,
                _ => return Err(Refused::Malformed),
            };
            let is_new = place.replace(value).is_none();
            return if is_new && !self.regular { Ok(()) } else { Err(Refused::Malformed) };
        }
        if !self.regular {
            self.regular = true;
            self.call = self.find_call();
        }
        match &name[..] {
            b"content-type" => self.is_grpc |= is_grpc_content_type(&value),
            b"te" => self.has_invalid_te |= &value[..] != b"trailers",
            _ => {}
        }
        if self.call.is_some() {
            match &name[..] {
                b"te" | b"grpc-accept-encoding" => return Ok(()),
                b"content-type" if self.is_grpc => return Ok(()),
                // Not gRPC after all: the router's.
                b"content-type" => self.call = None,
                _ => {}
            }
        }
        let name = HeaderName::from_lowercase(&name).map_err(|_| Refused::Malformed)?;
        let of_connection = [header::CONNECTION, header::TRANSFER_ENCODING, header::UPGRADE];
        if of_connection.contains(&name) || ["keep-alive", "proxy-connection"].contains(&name.as_str()) {
            return Err(Refused::Malformed);
        }
        if name == header::CONTENT_LENGTH {
            self.announced = Some(length(&value).ok_or(Refused::Malformed)?);
        }
        let value = HeaderValue::from_maybe_shared(value).map_err(|_| Refused::Malformed)?;
        self.headers.append(name, value);
        Ok(())
    }

    fn find_call(&self) -> Option<u8> {
        let path = std::str::from_utf8(self.path.as_deref()?).ok()?;
        if self.method.as_deref() == Some(b"POST") { (self.calls)(path) } else { None }
    }

    fn request(self) -> Result<RequestHead, Refused> {
        if let Some(refused) = self.refused {
            return Err(refused);
        }
        let (is_grpc, announced, size) = (self.is_grpc, self.announced, self.size);
        if let (Some(method), Some(path), true) = (self.call, &self.path, is_grpc) {
            let path = PathAndQuery::from_maybe_shared(path.clone()).map_err(|_| Refused::Malformed)?;
            let metadata = Arc::new(MetadataMap::from_headers(self.headers));
            return Ok(RequestHead::Unary(Arc::new(UnaryHead { method, path, announced, metadata, size })));
        }
        let malformed = |_| Refused::Malformed;
        let method = Method::from_bytes(&self.method.ok_or(Refused::Malformed)?).map_err(|_| Refused::Malformed)?;
        let mut uri = http::uri::Parts::default();
        // grpc-go ignores `:authority`, `:scheme` and `te`. Several clients send an invalid authority
        // (etcd-io/etcd#13192).
        if !is_grpc {
            if self.has_invalid_te {
                return Err(Refused::Malformed);
            }
            uri.authority =
                self.authority.filter(|a| !a.is_empty()).map(Authority::from_maybe_shared).transpose().map_err(malformed)?;
            if method != Method::CONNECT {
                let scheme = self.scheme.ok_or(Refused::Malformed)?;
                // Without an authority an URI has a path alone.
                uri.scheme = uri.authority.as_ref().map(|_| Scheme::try_from(&scheme[..])).transpose().map_err(malformed)?;
            }
        }
        if method != Method::CONNECT {
            let path = self.path.filter(|path| !path.is_empty()).ok_or(Refused::Malformed)?;
            uri.path_and_query = Some(PathAndQuery::from_maybe_shared(path).map_err(malformed)?);
        }
        let mut request = Request::new(());
        *request.method_mut() = method;
        *request.uri_mut() = Uri::from_parts(uri).map_err(|_| Refused::Malformed)?;
        *request.version_mut() = Version::HTTP_2;
        *request.headers_mut() = self.headers;
        Ok(RequestHead::Routed(Box::new(RoutedHead { parts: request.into_parts().0, is_grpc, announced, size })))
    }
}

fn length(value: &[u8]) -> Option<u64> {
    let digits = Some(value).filter(|value| value.iter().all(u8::is_ascii_digit))?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::super::UnaryFuture;
    use super::*;
    use bytes::BufMut;

    struct One;

    impl UnaryCalls<()> for One {
        fn method(&self, path: &str) -> Option<u8> {
            (path == "/a.B/C").then_some(3)
        }

        fn accepts(&self, _: &MetadataMap) -> bool {
            true
        }

        fn call(&self, _: u8, _: Arc<MetadataMap>, _: Arc<()>, message: Bytes, _: Option<axum::body::Body>) -> UnaryFuture {
            Box::pin(std::future::ready(Ok(message.into())))
        }
    }

    fn block(fields: &[(&str, &str)]) -> Vec<u8> {
        let mut out = Vec::new();
        for (name, value) in fields {
            out.put_u8(0);
            for text in [name, value] {
                assert!(text.len() < 127);
                out.put_u8(text.len() as u8);
                out.put_slice(text.as_bytes());
            }
        }
        out
    }

    fn read(reader: &mut HeadReader, fields: &[(&str, &str)]) -> Result<RequestHead, Refused> {
        reader.request(&block(fields), Some(&One)).expect("a block")
    }

    const POST: [(&str, &str); 4] = [(":method", "POST"), (":scheme", "http"), (":path", "/a.B/C"), (":authority", "host:1")];

    fn post(more: &[(&'static str, &'static str)]) -> Vec<(&'static str, &'static str)> {
        POST.iter().chain(more).copied().collect()
    }

    /// A call of gRPC with a known path goes the short way, the same block without a look inside; anything odd about it goes to the router.
    #[test]
    fn who_answers() {
        let mut reader = HeadReader::default();
        let grpc = post(&[("content-type", "application/grpc+proto"), ("te", "trailers"), ("token", "t")]);
        let Ok(RequestHead::Unary(first)) = read(&mut reader, &grpc) else { panic!("a call") };
        assert_eq!((first.method, first.metadata.len()), (3, 1));
        assert!(matches!(read(&mut reader, &grpc), Ok(RequestHead::Unary(again)) if Arc::ptr_eq(&first, &again)));
        let routed = first.for_router().parts;
        assert_eq!((routed.uri.path(), routed.headers.len()), ("/a.B/C", 2));
        let json = post(&[("content-type", "application/json"), ("content-length", "3")]);
        let Ok(RequestHead::Routed(head)) = read(&mut reader, &json) else { panic!("not gRPC") };
        let RoutedHead { parts, announced, .. } = *head;
        assert_eq!((parts.uri.to_string(), parts.headers.len(), announced), ("http://host:1/a.B/C".into(), 2, Some(3)));
        // An entry in the table changes what the same bytes may mean.
        reader.decoder.decode(&[0x40, 1, b'a', 1, b'1'], |_, _| {}).expect("a block");
        assert!(matches!(read(&mut reader, &grpc), Ok(RequestHead::Unary(again)) if !Arc::ptr_eq(&first, &again)));
    }

    #[test]
    fn invalid_authority_is_accepted_only_for_grpc() {
        for authority in ["#initially=[http://127.0.0.1:2379]", "127.0.0.1:2379,127.0.0.2:2379", "tmp%2Fstore.sock"] {
            for (content_type, is_accepted) in [("application/grpc", true), ("application/json", false)] {
                let fields =
                    [POST[0], POST[1], (":path", "/a.B/Routed"), (":authority", authority), ("content-type", content_type)];
                assert_eq!(read(&mut HeadReader::default(), &fields).is_ok(), is_accepted, "{authority} {content_type}");
            }
        }
    }

    #[test]
    fn call_without_a_grpc_content_type_is_not_grpc() {
        for more in [("te", "trailers"), ("content-type", "application/grpc-web"), ("content-type", "application/grpcx")] {
            let head = read(&mut HeadReader::default(), &post(&[more]));
            assert!(matches!(head, Ok(RequestHead::Routed(head)) if !head.is_grpc), "{more:?}");
        }
    }

    /// What the protocol forbids is refused.
    #[test]
    fn malformed_requests() {
        let mut reader = HeadReader::default();
        for more in [
            (":method", "POST"),
            (":status", "200"),
            ("Upper", "case"),
            ("connection", "close"),
            ("keep-alive", "1"),
            ("te", "gzip"),
            ("a b", "c"),
            ("a", "\n"),
            ("content-length", "+1"),
        ] {
            // A path that nobody answers by the short way: there the fields that nobody reads are not looked at.
            let fields: Vec<_> = post(&[more]).into_iter().map(|f| if f.0 == ":path" { (":path", "/") } else { f }).collect();
            assert_eq!(read(&mut reader, &fields).err(), Some(Refused::Malformed), "{more:?}");
        }
        for (missing, field) in POST.iter().enumerate().take(3) {
            let fields: Vec<_> = POST.iter().enumerate().filter(|(at, _)| *at != missing).map(|(_, f)| *f).collect();
            assert_eq!(read(&mut reader, &fields).err(), Some(Refused::Malformed), "without {field:?}");
        }
        let late = [("a", "1"), POST[0], POST[1], POST[2]];
        assert_eq!(read(&mut reader, &late).err(), Some(Refused::Malformed));
        assert_eq!(reader.trailers(&block(&[POST[0]])), Ok(Err(Refused::Malformed)));
        let long = "x".repeat(120);
        let many: Vec<_> = POST.into_iter().chain((0..600).map(|_| ("a", &long[..]))).collect();
        assert_eq!(read(&mut reader, &many).err(), Some(Refused::TooLarge));
    }
}
