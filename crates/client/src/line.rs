//! The way to one member.
//!
//! A stream outlives the call that opened it, so how it ends is looked at here, below gRPC. One that breaks, or that the member ends
//! because it cannot serve, makes later calls and streams go to another member, as a failed call does.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use http_body_util::BodyExt;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::Service;

use crate::error::Error;
use crate::members::{MemberEndpoint, Shared};

/// How long a member that could not serve is passed over while others are left.
const AVOID: Duration = Duration::from_millis(500);

/// The member that one attempt went to, and the turn that led to it.
#[derive(Clone)]
pub(crate) struct Line {
    pub shared: Arc<Shared>,
    /// Index into the shared nodes.
    pub node: usize,
    pub turn: usize,
    /// The turn that leads to the member after it; none when there is no other.
    pub next: Option<usize>,
}

impl Line {
    pub fn node(&self) -> &MemberEndpoint {
        &self.shared.nodes[self.node]
    }

    /// Later calls go elsewhere, if there is an elsewhere. Of many that failed at one node only the first moves the turn on:
    /// otherwise they could lead round to that very node again.
    pub fn pass_over(&self) {
        self.node().trouble.lock().avoid_until = Some(Instant::now() + AVOID);
        if let Some(next) = self.next {
            let _ = self.shared.turn.compare_exchange(self.turn, next, Ordering::Relaxed, Ordering::Relaxed);
        }
    }

    /// What a stream to this member runs on.
    pub fn channel(&self) -> LineChannel {
        LineChannel { channel: self.node().channel.clone(), line: self.clone() }
    }
}

impl std::fmt::Debug for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Line").field(&self.node().address).finish()
    }
}

/// A channel whose answers are watched for the end of their stream.
#[derive(Clone)]
pub(crate) struct LineChannel {
    channel: Channel,
    line: Line,
}

impl Service<http::Request<Body>> for LineChannel {
    type Response = http::Response<Body>;
    type Error = tonic::transport::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.channel.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let answer = self.channel.call(request);
        let (broken, ended) = (self.line.clone(), self.line.clone());
        Box::pin(async move {
            let body = |body: Body| {
                body.inspect_err(move |_| broken.pass_over()).map_frame(move |frame| {
                    if frame
                        .trailers_ref()
                        .and_then(Status::from_header_map)
                        .is_some_and(|status| Error::from(status).is_transient())
                    {
                        ended.pass_over();
                    }
                    frame
                })
            };
            Ok(answer.await?.map(|answer| Body::new(body(answer))))
        })
    }
}
