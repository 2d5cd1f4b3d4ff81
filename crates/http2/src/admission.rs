//! Bounds the expensive work that requests start: large uploads, large writes and responses, logins and blocking calls.
//!
//! A shared permit is never held while waiting for a client. A connection does not poll the handler of a
//! client that has stopped reading, so every permit is acquired and released in a task of its own.
//! Cancelling a request removes it from the queue. Work that has started keeps its permit until it
//! ends. Outside a handler, work starts at once.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use crate::memory::{ConnectionAccount, RequestAccount};

/// Larger writes must pass through [`run_write`].
pub const MAX_SMALL_WRITE_BYTES: usize = 16 << 10;
/// A large write fails if the writes before it take longer.
pub const MAX_WRITE_WAIT: Duration = Duration::from_secs(30);
const MAX_TURN: Duration = Duration::from_secs(1);
const PACED_BYTES_PER_SECOND: f64 = 200e6;
/// The pace while the account is exhausted: the earlier uploads are still arriving.
const EXHAUSTED_BYTES_PER_SECOND: f64 = 25e6;

fn current_connection() -> Option<Arc<ConnectionAccount>> {
    RequestAccount::current().map(|request| request.connection().clone())
}

async fn in_task<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Result<T, JoinError> {
    AbortOnDropHandle::new(tokio::spawn(work)).await
}

/// Waits for the turn of an upload of `bytes`. Uploads start one after another, each when the large
/// writes before it leave room. The next one does not wait for this one to arrive.
pub async fn pace_upload(bytes: usize) {
    let Some(connection) = current_connection() else { return };
    let turn = async move {
        let shared = &connection.total().gates;
        let _turns = (connection.gates.uploads.lock().await, shared.uploads.lock().await);
        drop(shared.admit_write(bytes).await);
        let rate = if connection.total().is_exhausted() { EXHAUSTED_BYTES_PER_SECOND } else { PACED_BYTES_PER_SECOND };
        tokio::time::sleep(Duration::from_secs_f64(bytes as f64 / rate)).await;
    };
    // The task fails only if the runtime stops.
    let _ = in_task(turn).await;
}

/// Runs `write`, a write of `bytes`, when the earlier large writes leave room for it. Returns `None`
/// if it has not started after `max_wait`.
pub async fn run_write<T: Send + 'static>(
    bytes: usize,
    max_wait: Duration,
    write: impl Future<Output = T> + Send + 'static,
) -> Result<Option<T>, JoinError> {
    let Some(connection) = current_connection() else { return Ok(Some(write.await)) };
    in_task(async move {
        let Ok(permit) = tokio::time::timeout(max_wait, connection.total().gates.admit_write(bytes)).await else { return Ok(None) };
        let write = async move {
            let _permit = permit;
            Some(write.await)
        };
        tokio::spawn(write).await
    })
    .await?
}

/// Runs `hashing` when few other logins of the connection are in progress, so that one connection cannot
/// queue many hashes ahead of the others.
pub async fn run_login<T: Send + 'static>(hashing: impl Future<Output = T> + Send + 'static) -> Result<T, JoinError> {
    let Some(connection) = current_connection() else { return Ok(hashing.await) };
    in_task(async move {
        let _permit = connection.gates.logins.acquire().await;
        hashing.await
    })
    .await
}

/// A response's turn to load its next part. Drop it when that part has been sent.
#[must_use]
pub struct ResponseTurn {
    _holder: Option<AbortOnDropHandle<()>>,
}

fn is_filling(connection: &Arc<ConnectionAccount>) -> bool {
    connection.total().used() > connection.total().limit() / 4
}

/// Returns true if a response may load a further part without a turn.
pub fn may_read_ahead() -> bool {
    current_connection().filter(is_filling).is_none()
}

/// Makes the large responses of a connection load their parts in turn, if the account is filling up.
/// A turn lapses after [`MAX_TURN`], so a stream that the client does not read only delays the others.
/// In an exhausted account it does not lapse, and such a stream is rejected instead.
pub async fn pace_response() -> ResponseTurn {
    while let Some(connection) = current_connection().filter(is_filling) {
        let (start, started) = tokio::sync::oneshot::channel();
        let holder = AbortOnDropHandle::new(tokio::spawn(async move {
            let _permit = connection.gates.responses.acquire().await;
            let _ = start.send(());
            tokio::time::sleep(MAX_TURN).await;
            while connection.total().is_exhausted() {
                tokio::time::sleep(MAX_TURN).await;
            }
        }));
        // The task fails only if the runtime stops. A turn lapses unused only while the connection's output is full.
        if started.await.is_err() || !holder.is_finished() {
            return ResponseTurn { _holder: Some(holder) };
        }
    }
    ResponseTurn { _holder: None }
}

/// A queue for the blocking pool. Each has its own slots, so a small get never waits for lists.
#[derive(Clone, Copy)]
pub enum Lane {
    Short,
    Long,
}

/// Runs `work` in [`Lane::Long`].
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    run_in_lane(Lane::Long, work).await
}

/// Runs `work` on the blocking pool when a slot of `lane` is free.
pub async fn run_in_lane<T: Send + 'static>(lane: Lane, work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    let Some(connection) = current_connection() else { return tokio::task::spawn_blocking(work).await };
    in_task(async move {
        let own = connection.gates.slots[lane as usize].clone().acquire_owned().await;
        let shared = connection.total().gates.slots[lane as usize].clone().acquire_owned().await;
        tokio::task::spawn_blocking(move || {
            let _permits = (own, shared);
            work()
        })
        .await
    })
    .await?
}

/// Works like [`run_blocking`]. The argument of `work` returns true once the caller has dropped this future.
pub async fn run_cancellable<T: Send + 'static>(
    work: impl FnOnce(&dyn Fn() -> bool) -> T + Send + 'static,
) -> Result<T, JoinError> {
    let (sender, _caller) = tokio::sync::oneshot::channel::<()>();
    run_blocking(move || work(&|| sender.is_closed())).await
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;
    use crate::MemoryAccount;
    use crate::gates::{CONNECTION_SLOTS, RESPONSE_TURNS};

    const LONG: Duration = Duration::from_secs(60);
    const BRIEF: Duration = Duration::from_millis(5);

    #[tokio::test]
    async fn cancelled_calls_keep_their_slots_and_leave_other_connections_theirs() {
        let account = MemoryAccount::new(1 << 20, || false);
        let [busy, other] = [(); 2].map(|()| account.open(None).request(0));
        let (started, mut releases) = (Arc::new(AtomicUsize::new(0)), Vec::new());
        for _ in 0..*CONNECTION_SLOTS + 20 {
            let (started, (release, released)) = (started.clone(), oneshot::channel::<()>());
            releases.push(release);
            let call = run_blocking(move || (started.fetch_add(1, SeqCst), released.blocking_recv()));
            assert!(timeout(BRIEF, busy.scope(call)).await.is_err());
        }
        assert_eq!(other.scope(run_blocking(|| 7)).await.unwrap(), 7);
        assert_eq!(busy.scope(run_in_lane(Lane::Short, || 8)).await.unwrap(), 8);
        drop(releases);
        // A queued call that was cancelled never starts.
        busy.scope(run_blocking(|| ())).await.unwrap();
        assert!(started.load(SeqCst) <= *CONNECTION_SLOTS);
    }

    #[tokio::test]
    async fn unsent_responses_delay_only_their_own_connection_and_only_for_one_turn() {
        let account = MemoryAccount::new(1 << 20, || false);
        let [busy, other] = [(); 2].map(|()| account.open(None).request(1 << 18));
        let mut turns = Vec::new();
        for _ in 0..RESPONSE_TURNS {
            turns.push(busy.scope(pace_response()).await);
        }
        assert!(timeout(BRIEF, busy.scope(pace_response())).await.is_err());
        assert!(timeout(MAX_TURN / 2, other.scope(pace_response())).await.is_ok());
        turns.pop();
        turns.push(timeout(MAX_TURN / 2, busy.scope(pace_response())).await.unwrap());
        assert!(timeout(LONG, busy.scope(pace_response())).await.is_ok());
    }

    #[tokio::test]
    async fn waiting_logins_block_no_read() {
        let account = MemoryAccount::new(1 << 20, || false);
        let requests: Vec<_> = (0..5 * *CONNECTION_SLOTS).map(|_| account.open(None).request(0)).collect();
        let login = |request: &Arc<RequestAccount>| tokio::spawn(request.scope(run_login(std::future::pending::<()>())));
        let _logins: Vec<_> = requests.iter().cycle().take(requests.len() * *CONNECTION_SLOTS).map(login).collect();
        tokio::time::sleep(BRIEF).await;
        timeout(LONG, requests[0].scope(run_blocking(|| ()))).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn cancelled_write_keeps_its_permit_until_it_ends() {
        let request = MemoryAccount::new(1 << 20, || false).open(None).request(0);
        let (release, released) = oneshot::channel::<()>();
        assert!(timeout(BRIEF, request.scope(run_write(1 << 20, LONG, released))).await.is_err());
        assert_eq!(request.scope(run_write(1 << 20, BRIEF, async {})).await.unwrap(), None);
        drop(release);
        assert_eq!(request.scope(run_write(1 << 20, LONG, async {})).await.unwrap(), Some(()));
    }

    #[tokio::test]
    async fn handler_that_is_no_longer_polled_blocks_no_other_upload() {
        let account = MemoryAccount::new(1 << 20, || false);
        let mut suspended = Box::pin(account.open(None).request(0).scope(pace_upload(10 << 20)));
        assert!(timeout(Duration::ZERO, suspended.as_mut()).await.is_err());
        timeout(LONG, account.open(None).request(0).scope(pace_upload(1 << 20))).await.unwrap();
    }
}
