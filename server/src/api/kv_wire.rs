//! Sends large responses through tonic, which encodes only complete messages. A handler returns an empty message, and
//! [`LongAnswers`] replaces the response's body with the encoded pieces.

use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures::{FutureExt, future::Map};
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use http_body_util::StreamBody;
use parking_lot::Mutex;
use quorate_http2::UnaryAnswer;
use tokio_stream::StreamExt;
use tonic::{Status, body::Body, server::NamedService};
use tower::Service;

use super::stream::GeneratorStream;

/// An extension of a response: the body that is sent instead of its messages.
#[derive(Clone)]
struct ReplacementBody(Arc<Mutex<Option<Body>>>);

fn with_body<R>(mut response: tonic::Response<R>, body: Body) -> tonic::Response<R> {
    response.extensions_mut().insert(ReplacementBody(Arc::new(Mutex::new(Some(body)))));
    response
}

/// Returns a placeholder response, which [`LongAnswers`] replaces with the given one. An error in the middle of the message resets the stream.
pub fn stand_in<R: Default>(UnaryAnswer { first, rest }: UnaryAnswer) -> tonic::Response<R> {
    let pieces = tokio_stream::once(Ok(first)).chain(rest.unwrap_or_else(|| Box::pin(tokio_stream::empty())));
    let frames = pieces.map(|piece| piece.map(Frame::data)).chain(tokio_stream::once(Ok(trailers(&Status::ok("")))));
    with_body(tonic::Response::new(R::default()), Body::new(StreamBody::new(frames)))
}

/// Works like [`stand_in`] for a stream. `pieces` are encoded messages, and may fail only between two of them.
pub fn stand_in_stream<R: Send + 'static>(pieces: GeneratorStream<Bytes>) -> tonic::Response<GeneratorStream<R>> {
    let frames = futures::stream::unfold(Some(pieces), async |pieces| {
        let mut pieces = pieces?;
        let (frame, rest) = match pieces.next().await {
            Some(Ok(piece)) => (Frame::data(piece), Some(pieces)),
            Some(Err(status)) => (trailers(&status), None),
            None => (trailers(&Status::ok("")), None),
        };
        Some((Ok::<_, Infallible>(frame), rest))
    });
    with_body(tonic::Response::new(Box::pin(tokio_stream::empty())), Body::new(StreamBody::new(futures::StreamExt::fuse(frames))))
}

/// Returns the frame that ends a response with `status`.
pub(super) fn trailers(status: &Status) -> Frame<Bytes> {
    let mut trailers = HeaderMap::new();
    if status.add_header(&mut trailers).is_err() {
        trailers.insert(Status::GRPC_STATUS, (status.code() as i32).into());
    }
    Frame::trailers(trailers)
}

/// A service whose handlers may answer with [`stand_in`].
#[derive(Clone)]
pub struct LongAnswers<S>(pub S);

impl<S: NamedService> NamedService for LongAnswers<S> {
    const NAME: &'static str = S::NAME;
}

type Answered = Result<Response<Body>, Infallible>;

impl<S: Service<Request<B>, Response = Response<Body>, Error = Infallible>, B> Service<Request<B>> for LongAnswers<S> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Map<S::Future, fn(Answered) -> Answered>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        self.0.call(request).map(|answered| answered.map(replace))
    }
}

fn replace(mut response: Response<Body>) -> Response<Body> {
    match response.extensions_mut().remove::<ReplacementBody>().and_then(|body| body.0.lock().take()) {
        Some(body) => response.map(|_| body),
        None => response,
    }
}
