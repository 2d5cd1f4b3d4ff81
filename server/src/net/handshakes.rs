//! Where TLS handshakes are done: on threads of their own, so that a storm of them holds up neither open connections nor the consensus loop.
//!
//! Each set of listeners has its own: peers do not queue behind clients. A socket stays registered with its net thread meanwhile.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::NetThreads;
use crate::env::scheduling;

/// ClientHellos that are queued on the threads. Further ones wait, and their timeout has not started.
pub(super) const HANDSHAKES: usize = if cfg!(test) { 16 } else { 512 };
/// Bounds a handshake, as etcd does.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Handshakes {
    threads: Vec<Handle>,
    next: AtomicUsize,
    turns: Arc<Semaphore>,
}

impl Handshakes {
    /// Handshakes on these threads, which are to do nothing else.
    pub fn on(threads: &NetThreads) -> Self {
        let threads = threads.handles();
        for thread in &threads {
            thread.spawn(async { scheduling::run_as_batch() });
        }
        Self { threads, next: AtomicUsize::new(0), turns: Arc::new(Semaphore::new(HANDSHAKES)) }
    }

    /// Each of the threads in turn.
    pub fn thread(&self) -> &Handle {
        &self.threads[self.next.fetch_add(1, Ordering::Relaxed) % self.threads.len()]
    }

    /// Does a handshake in its turn. It ends when the caller stops waiting.
    pub async fn run<T: Send + 'static>(&self, handshake: impl Future<Output = io::Result<T>> + Send + 'static) -> io::Result<T> {
        let mut turn = self.turns.clone().acquire_owned().await.ok();
        let (mut done, outcome) = oneshot::channel();
        self.thread().spawn(async move {
            let mut handshake = pin!(scheduling::giving_way(handshake));
            // The turn ends with the first step, before the handshake waits for its client.
            let handshake = poll_fn(|cx| {
                let _turn = turn.take();
                handshake.as_mut().poll(cx)
            });
            tokio::select! {
                () = done.closed() => {}
                outcome = handshake => drop(done.send(outcome)),
            }
        });
        let outcome = timeout(HANDSHAKE_TIMEOUT, outcome).await;
        let in_time = outcome.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "tls: handshake took too long"))?;
        in_time.map_err(|_| io::Error::from(io::ErrorKind::ConnectionAborted))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A handshake that keeps its thread busy leaves that of its connection free.
    #[tokio::test]
    async fn the_caller_goes_on() {
        let threads = NetThreads::start("tls", 1).expect("threads");
        let handshakes = Handshakes::on(&threads);
        let ((began, has_begun), (release, released)) = (oneshot::channel(), std::sync::mpsc::channel());
        let busy = handshakes.run(async move {
            began.send(()).expect("it is awaited");
            released.recv_timeout(HANDSHAKE_TIMEOUT).map_err(io::Error::other)
        });
        let (outcome, _) = tokio::join!(busy, async { has_begun.await.map(|()| release.send(7)) });
        assert_eq!(outcome.expect("released"), 7);
    }

    /// A handshake that nobody waits for lets go of its socket and its turn.
    #[tokio::test]
    async fn given_up() {
        let threads = NetThreads::start("tls", 1).expect("threads");
        let handshakes = Handshakes::on(&threads);
        let (socket, closed) = oneshot::channel::<()>();
        let endless = handshakes.run(async move {
            let _socket = socket;
            std::future::pending::<io::Result<()>>().await
        });
        assert!(timeout(Duration::from_millis(10), endless).await.is_err());
        assert!(timeout(HANDSHAKE_TIMEOUT, closed).await.is_ok());
        assert_eq!(handshakes.turns.available_permits(), HANDSHAKES);
    }
}
