//! The streams of a connection: where each of them is.

use std::cell::Cell;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::Waker;

use axum::body::Body;
use bytes::Bytes;
use rustc_hash::FxHashMap;

use super::body::Incoming;
use super::memory::RequestAccount;
use super::ready::{PlaceWaker, ReadyQueue};
use super::request::UnaryHead;
use super::{Answering, Pieces, UnaryFuture};

/// The memory of a place, which stays allocated after its stream has closed.
const PLACE_BYTES: usize = size_of::<Stream>() + 128;

thread_local! {
    static VISITS: Cell<u64> = const { Cell::new(0) };
}

/// Returns how often this thread's connections have accessed a stream. Tests bound the work for each
/// frame with it.
pub fn stream_visits() -> u64 {
    VISITS.get()
}

/// What a stream does next.
#[derive(Default)]
pub(super) enum Work {
    /// Nothing: all that is left of the answer waits to be sent.
    #[default]
    None,
    /// A unary call and its body so far. It starts at END_STREAM or after the frames of this read.
    Buffering(Arc<UnaryHead>, Vec<u8>),
    Unary(UnaryFuture),
    Routed(Answering),
    Body(Body),
    /// The rest of an answer to a unary call.
    Pieces(Pieces),
}

/// What follows the data that wait to be sent.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Then {
    #[default]
    More,
    /// The trailers of a call that went well.
    GrpcOk,
    /// Nothing: the last of the data ends the stream.
    End,
}

pub(super) struct Stream {
    pub(super) number: u32,
    pub(super) work: Work,
    /// Set when the handler starts.
    pub(super) account: Option<Arc<RequestAccount>>,
    pub(super) is_grpc: bool,
    /// See [`super::Answers::is_endless`].
    pub(super) is_endless: bool,
    /// The response headers were sent.
    pub(super) has_responded: bool,
    /// The client has sent all that it has to say.
    pub(super) all_received: bool,
    /// Where its data go when they are read while they come.
    pub(super) incoming: Option<Incoming>,
    /// Bytes given to `incoming` that were not read yet.
    pub(super) unread: usize,
    /// What the client announced and has not sent yet.
    pub(super) announced: Option<u64>,
    /// What the client may still send.
    pub(super) receive_window: i64,
    /// The send window minus the client's initial window, so that SETTINGS need not visit the streams.
    pub(super) send_credit: i64,
    /// The key under which the stream is in [`Streams::blocked`].
    blocked_at: Option<i64>,
    /// The tick since which the response has waited for the client without enough progress.
    pub(super) waiting_since: Option<u32>,
    /// Bytes sent since `waiting_since` was set.
    pub(super) progress: usize,
    pub(super) unsent: Bytes,
    pub(super) then: Then,
    /// The place is in [`Streams::held`]. This outlasts the stream, so a place is never there twice.
    is_held: bool,
    pub(super) place: usize,
    pub(super) noted: Arc<PlaceWaker>,
    pub(super) waker: Waker,
}

impl Stream {
    /// Returns true if the response waits for the stream's own window.
    pub(super) fn is_blocked(&self) -> bool {
        self.blocked_at.is_some()
    }

    pub(super) fn charged_bytes(&self) -> usize {
        self.account.as_ref().map_or(0, |account| account.used())
    }
}

/// How a stream ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    /// Both sides had said all.
    Whole,
    ByClient,
    ByUs,
}

/// Streams that ended last, whose frames may still arrive.
const REMEMBERED: usize = 32;

pub(super) struct Streams {
    /// What the client may send on each before it hears more.
    window: i64,
    places: Vec<Option<Box<Stream>>>,
    free: Vec<usize>,
    by_number: FxHashMap<u32, usize>,
    ended: VecDeque<(u32, Ended)>,
    /// Places that wait for the connection's window or for room in the output.
    held: VecDeque<usize>,
    /// The send credit and place of each stream that waits for its own window.
    blocked: BTreeSet<(i64, usize)>,
}

impl Streams {
    pub(super) fn new(window: u32) -> Self {
        let (places, free, by_number, ended, held, blocked) = Default::default();
        Self { window: i64::from(window), places, free, by_number, ended, held, blocked }
    }

    /// Returns the memory of the places, without what their requests are charged.
    pub(super) fn allocated_bytes(&self) -> usize {
        self.places.len() * PLACE_BYTES
    }

    /// Queues a stream that waits for the connection.
    pub(super) fn hold(&mut self, stream: &mut Stream) {
        if !std::mem::replace(&mut stream.is_held, true) {
            self.held.push_back(stream.place);
        }
    }

    /// Records that a stream waits for its own window.
    pub(super) fn block(&mut self, stream: &mut Stream) {
        self.unblock(stream);
        stream.blocked_at = Some(stream.send_credit);
        self.blocked.insert((stream.send_credit, stream.place));
    }

    pub(super) fn unblock(&mut self, stream: &mut Stream) {
        if let Some(credit) = stream.blocked_at.take() {
            self.blocked.remove(&(credit, stream.place));
        }
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.held.is_empty() || !self.blocked.is_empty()
    }

    /// Returns the place of the next stream that can send, given the client's `initial_window`.
    pub(super) fn next_to_resume(&mut self, initial_window: i64) -> Option<usize> {
        if self.blocked.last().is_some_and(|(credit, _)| initial_window + credit > 0) {
            return self.blocked.pop_last().map(|(_, place)| place);
        }
        let place = self.held.pop_front()?;
        if let Some(stream) = &mut self.places[place] {
            stream.is_held = false;
        }
        Some(place)
    }

    pub(super) fn len(&self) -> usize {
        self.by_number.len()
    }

    /// Opens a stream. Places are used again, with their wakers; the first belongs to the connection.
    pub(super) fn open(&mut self, number: u32, queue: &Arc<ReadyQueue>) -> Box<Stream> {
        let place = self.free.pop();
        let mut stream = match place.and_then(|at| self.places[at].take()) {
            Some(stream) => stream,
            None => {
                let place = self.places.len();
                self.places.push(None);
                let noted = PlaceWaker::new(place + 1, queue.clone());
                Box::new(Stream {
                    number,
                    work: Work::None,
                    account: None,
                    is_grpc: false,
                    is_endless: false,
                    has_responded: false,
                    all_received: false,
                    incoming: None,
                    unread: 0,
                    announced: None,
                    receive_window: 0,
                    send_credit: 0,
                    blocked_at: None,
                    waiting_since: None,
                    progress: 0,
                    unsent: Bytes::new(),
                    then: Then::More,
                    is_held: false,
                    place,
                    waker: Waker::from(noted.clone()),
                    noted,
                })
            }
        };
        stream.number = number;
        (stream.send_credit, stream.receive_window) = (0, self.window);
        self.by_number.insert(number, stream.place);
        stream
    }

    /// As [`Streams::take`], by its number.
    pub(super) fn take_number(&mut self, number: u32) -> Option<Box<Stream>> {
        let place = *self.by_number.get(&number)?;
        self.take(place)
    }

    /// As [`Streams::take`], for a place that was noted. What happens there from here on is to be noted again, be it for the next stream.
    pub(super) fn look(&mut self, place: usize) -> Option<Box<Stream>> {
        if let Some(stream) = self.places.get(place).and_then(Option::as_ref) {
            stream.noted.looking();
        }
        self.take(place)
    }

    /// Takes an open stream out, to work on it beside the connection; [`Streams::put_back`] or [`Streams::close`] follows.
    pub(super) fn take(&mut self, place: usize) -> Option<Box<Stream>> {
        VISITS.set(VISITS.get() + 1);
        let slot = self.places.get_mut(place)?;
        slot.take_if(|stream| stream.number != 0)
    }

    pub(super) fn put_back(&mut self, stream: Box<Stream>) {
        let place = stream.place;
        self.places[place] = Some(stream);
    }

    /// Ends a stream; what it was doing is dropped.
    pub(super) fn close(&mut self, mut stream: Box<Stream>, how: Ended) {
        self.by_number.remove(&stream.number);
        if self.ended.len() == REMEMBERED {
            self.ended.pop_front();
        }
        self.ended.push_back((stream.number, how));
        stream.number = 0;
        stream.work = Work::None;
        stream.account = None;
        stream.incoming = None;
        stream.announced = None;
        stream.unsent = Bytes::new();
        stream.then = Then::More;
        (stream.all_received, stream.is_grpc, stream.is_endless, stream.has_responded) = (false, false, false, false);
        (stream.unread, stream.waiting_since, stream.progress) = (0, None, 0);
        self.unblock(&mut stream);
        self.free.push(stream.place);
        self.put_back(stream);
    }

    /// The client has ended a stream after we did: what it sends from here on is wrong.
    pub(super) fn client_heard(&mut self, number: u32) {
        if let Some((_, how)) = self.ended.iter_mut().find(|(ended, _)| *ended == number) {
            *how = Ended::ByClient;
        }
    }

    pub(super) fn how_ended(&self, number: u32) -> Option<Ended> {
        self.ended.iter().rev().find(|(ended, _)| *ended == number).map(|(_, how)| *how)
    }

    /// All that are open.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Stream> {
        VISITS.set(VISITS.get() + self.places.len() as u64);
        self.places.iter().filter_map(|slot| slot.as_deref()).filter(|stream| stream.number != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Context;

    /// A stream that ends with something noted does not make its place deaf.
    #[test]
    fn places_are_used_again() {
        let (mut streams, queue, mut due) = (Streams::new(0), Arc::<ReadyQueue>::default(), Vec::new());
        let cx = Context::from_waker(Waker::noop());
        for number in [1, 3] {
            let stream = streams.open(number, &queue);
            let (place, waker) = (stream.place, stream.waker.clone());
            streams.put_back(stream);
            waker.wake_by_ref();
            waker.wake_by_ref();
            let stream = streams.take(place).expect("open");
            streams.close(stream, Ended::Whole);
            queue.take(&mut due, &cx);
            assert_eq!((std::mem::take(&mut due), place), (vec![1], 0), "stream {number}");
            assert!(streams.look(place).is_none());
        }
    }
}
