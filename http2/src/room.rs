//! Memory that the calls of all connections share: long messages wait for each other.
//!
//! In: how long a message says it is. Out: a turn, which is over with the call. Invariants: a client without one sends no more than the first
//! window of a stream, and its call does not begin; turns come in the order in which they were asked for; short messages need none. A
//! client may begin a message and never end it: so no turn lasts longer than [`PATIENCE`], and who has seen no call end for as long goes without.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{FIRST_WINDOW, STREAM_WINDOW};

/// Messages up to this length go at once: what they take is little beside what a connection does.
const SHORT: usize = FIRST_WINDOW as usize;
const PATIENCE: Duration = Duration::from_secs(5);

/// Room for long messages.
pub struct Room {
    /// In KiB.
    free: Arc<Semaphore>,
    all: u32,
    /// Turns that were over in time.
    ended: Arc<AtomicU64>,
    patience: Duration,
}

impl Room {
    /// Room for so many bytes of messages at a time.
    #[must_use]
    pub fn new(bytes: u64) -> Self {
        let all = u32::try_from(bytes >> 10).unwrap_or(u32::MAX).clamp(1, Semaphore::MAX_PERMITS as u32);
        Self { free: Arc::new(Semaphore::new(all as usize)), all, ended: Arc::default(), patience: PATIENCE }
    }

    /// What a client may send of a message before that has its turn.
    pub(super) fn first_window(&self) -> u32 {
        (self.all.saturating_mul(1 << 10) / 64).clamp(FIRST_WINDOW, STREAM_WINDOW)
    }

    /// Asks for room for a message; one that is longer than all of it takes all.
    pub(super) fn ask(&self, length: usize) -> Turn {
        if length <= SHORT {
            return Turn::Begun(None);
        }
        let wanted = u32::try_from(length >> 10).unwrap_or(u32::MAX).min(self.all);
        let (turn, ended, patience) = (self.free.clone().acquire_many_owned(wanted), self.ended.clone(), self.patience);
        Turn::Waiting(Box::pin(async move {
            let mut turn = pin!(turn);
            let taken = loop {
                let before = ended.load(Relaxed);
                match tokio::time::timeout(patience, &mut turn).await {
                    Ok(taken) => break taken.ok()?,
                    Err(_) if ended.load(Relaxed) == before => return None,
                    Err(_) => {}
                }
            };
            let over = CancellationToken::new();
            let held = over.clone().drop_guard();
            tokio::spawn(async move {
                if tokio::time::timeout(patience, over.cancelled()).await.is_ok() {
                    ended.fetch_add(1, Relaxed);
                }
                drop(taken);
            });
            Some(held)
        }))
    }
}

/// What a message has of the room.
#[derive(Default)]
pub(super) enum Turn {
    /// How long it is is not known.
    #[default]
    Unknown,
    Waiting(Pin<Box<dyn Future<Output = Option<DropGuard>> + Send>>),
    Begun(#[cfg_attr(not(test), expect(dead_code, reason = "held until the call is over"))] Option<DropGuard>),
}

impl Turn {
    /// True unless the message has to wait.
    pub(super) fn has_come(&mut self, cx: &mut Context<'_>) -> bool {
        if let Turn::Waiting(turn) = self {
            match turn.as_mut().poll(cx) {
                Poll::Pending => return false,
                Poll::Ready(held) => *self = Turn::Begun(held),
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::time::Instant;

    async fn wait(turn: &mut Turn) {
        poll_fn(|cx| if turn.has_come(cx) { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    /// A client that never ends its message holds the others up for a while, and no longer.
    #[tokio::test]
    async fn a_turn_has_an_end() {
        let patience = Duration::from_millis(100);
        let room = Room { patience, ..Room::new(100 << 10) };
        let began = Instant::now();
        let mut stuck = room.ask(100 << 10);
        wait(&mut stuck).await;
        let mut turns = [room.ask(90 << 10), room.ask(90 << 10)];
        wait(&mut turns[0]).await;
        assert!(began.elapsed() >= patience);
        let [first, mut second] = turns;
        drop(first);
        wait(&mut second).await;
        assert_eq!(room.free.available_permits(), 10, "it has its turn");
    }

    /// Twenty calls of 150 ms ask for all the room at once; how many go without a turn.
    async fn out_of_turn(patience: Duration) -> usize {
        let room = Room { patience, ..Room::new(100 << 10) };
        let call = |mut turn: Turn| async move {
            wait(&mut turn).await;
            tokio::time::sleep(Duration::from_millis(150)).await;
            usize::from(matches!(turn, Turn::Begun(None)))
        };
        let calls: tokio::task::JoinSet<_> = (0..20).map(|_| call(room.ask(100 << 10))).collect();
        calls.join_all().await.into_iter().sum()
    }

    /// On a slow machine the queue takes longer than the patience, and memory is as short as on a fast one.
    #[tokio::test]
    async fn a_queue_that_moves_is_waited_for() {
        assert_eq!(out_of_turn(Duration::from_secs(2)).await, 0);
    }

    /// The turns of clients that do not end their messages in time do not add up.
    #[tokio::test]
    async fn a_queue_that_stands_is_not() {
        assert!(out_of_turn(Duration::from_millis(10)).await > 0);
    }
}
