//! Long answers to calls on keys that came by the router. tonic encodes whole messages only, so it is given an empty one, and the pieces take its
//! place afterwards.

use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use futures::{FutureExt, future::Map};
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use http_body_util::StreamBody;
use parking_lot::Mutex;
use quorate_http2::UnaryAnswer;
use tokio_stream::StreamExt;
use tonic::{Code, Status, body::Body, server::NamedService};
use tower::Service;

/// An extension of a response: what is sent instead of its message.
#[derive(Clone)]
struct Instead(Arc<Mutex<Option<UnaryAnswer>>>);

/// What a handler behind [`LongAnswers`] returns for `answer` to be sent.
pub fn stand_in<R: Default>(answer: UnaryAnswer) -> tonic::Response<R> {
    let mut response = tonic::Response::new(R::default());
    response.extensions_mut().insert(Instead(Arc::new(Mutex::new(Some(answer)))));
    response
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
    let answer = response.extensions_mut().remove::<Instead>().and_then(|instead| instead.0.lock().take());
    let Some(UnaryAnswer { first, rest }) = answer else { return response };
    let pieces = tokio_stream::once(Ok(first)).chain(rest.unwrap_or_else(|| Box::pin(tokio_stream::empty())));
    let ok = HeaderMap::from_iter([(Status::GRPC_STATUS, (Code::Ok as i32).into())]);
    let frames = pieces.map(|piece| piece.map(Frame::data)).chain(tokio_stream::once(Ok(Frame::trailers(ok))));
    response.map(|_| Body::new(StreamBody::new(frames)))
}
