//! The watch service as the router sees it. What a client sends is read by tonic; what it is sent are whole messages of gRPC, many at a time.

use std::{
    convert::Infallible,
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use http::{Request, Response};
use http_body::Frame;
use parking_lot::Mutex;
use quorate_proto::etcdserverpb as pb;
use tokio_stream::Empty;
use tonic::{
    Code, Status,
    body::Body,
    server::{Grpc, NamedService, StreamingService},
};
use tonic_prost::ProstCodec;
use tower::Service;

use super::{kv_wire::trailers, stream::GeneratorStream, watch::Watch, watch_frame::Frames};

/// The watch service for the router. It stands where a generated one would, for the sake of the codec.
#[derive(Clone)]
pub struct WatchServer {
    watch: Arc<Watch>,
    max_decoding_message_size: usize,
}

impl WatchServer {
    /// Serves `watch`, taking requests of up to `max_decoding_message_size` bytes.
    pub fn new(watch: Watch, max_decoding_message_size: usize) -> WatchServer {
        WatchServer { watch: Arc::new(watch), max_decoding_message_size }
    }
}

impl NamedService for WatchServer {
    const NAME: &'static str = "etcdserverpb.Watch";
}

/// Opens a stream. Its answers are left aside: to tonic it has none.
struct Opening {
    watch: Arc<Watch>,
    answers: Arc<Mutex<Option<GeneratorStream<Frames>>>>,
}

impl StreamingService<pb::WatchRequest> for Opening {
    type Response = pb::WatchResponse;
    type ResponseStream = Empty<Result<pb::WatchResponse, Status>>;
    type Future = Pin<Box<dyn Future<Output = Result<tonic::Response<Self::ResponseStream>, Status>> + Send>>;

    fn call(&mut self, request: tonic::Request<tonic::Streaming<pb::WatchRequest>>) -> Self::Future {
        let (watch, answers) = (self.watch.clone(), self.answers.clone());
        Box::pin(async move {
            let response = watch.watch(request).await?;
            Ok(response.map(|stream| {
                *answers.lock() = Some(stream);
                tokio_stream::empty()
            }))
        })
    }
}

/// The answers of a stream, and how it ended.
struct Answers {
    stream: Option<GeneratorStream<Frames>>,
    /// What is left of a message.
    rest: Option<Bytes>,
}

impl http_body::Body for Answers {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if let Some(rest) = self.rest.take() {
            return Poll::Ready(Some(Ok(Frame::data(rest))));
        }
        let Some(stream) = &mut self.stream else { return Poll::Ready(None) };
        let end = match ready!(stream.as_mut().poll_next(cx)) {
            Some(Ok(frames)) => {
                let (bytes, rest) = frames.into_parts();
                self.rest = rest;
                return Poll::Ready(Some(Ok(Frame::data(bytes))));
            }
            Some(Err(status)) => status,
            None => Status::ok(""),
        };
        self.stream = None;
        Poll::Ready(Some(Ok(trailers(&end))))
    }
}

impl Service<Request<Body>> for WatchServer {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let server = self.clone();
        Box::pin(async move {
            if request.uri().path() != "/etcdserverpb.Watch/Watch" {
                return Ok(Status::new(Code::Unimplemented, "").into_http());
            }
            let mut grpc = Grpc::new(ProstCodec::default())
                .apply_max_message_size_config(Some(server.max_decoding_message_size), Some(usize::MAX));
            let answers = Arc::<Mutex<_>>::default();
            let response = grpc.streaming(Opening { watch: server.watch, answers: answers.clone() }, request).await;
            let opened = answers.lock().take();
            Ok(match opened {
                Some(stream) => response.map(|_| Body::new(Answers { stream: Some(stream), rest: None })),
                None => response,
            })
        })
    }
}
