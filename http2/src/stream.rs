//! The streams of a connection: where each of them is.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Waker};

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use rustc_hash::FxHashMap;
use tonic::Status;

use super::body::Incoming;
use super::ready::{PlaceWaker, ReadyQueue};
use super::request::UnaryHead;
use super::room::Turn;
use super::{Answering, Pieces, UnaryFuture};

/// What a stream does next.
#[derive(Default)]
pub(super) enum Work {
    /// Nothing: all that is left of the answer waits to be sent.
    #[default]
    None,
    Collecting(Collected),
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
    /// Of a unary call's message.
    pub(super) turn: Turn,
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
    /// What we may still send.
    pub(super) send_window: i64,
    pub(super) unsent: Bytes,
    pub(super) then: Then,
    /// It is among those that wait for the connection.
    pub(super) is_held: bool,
    pub(super) place: usize,
    pub(super) noted: Arc<PlaceWaker>,
    pub(super) waker: Waker,
}

impl Stream {
    /// True unless it brings a long message that waits for its turn; the stream is noted when that comes.
    pub(super) fn may_go_on(&mut self) -> bool {
        let is_unknown = matches!((&self.work, &self.turn), (Work::Collecting(_), Turn::Unknown));
        !is_unknown && self.turn.has_come(&mut Context::from_waker(&self.waker))
    }
}

/// The message of a unary call as far as it is there, with the five bytes before it.
pub(super) struct Collected {
    pub(super) head: Arc<UnaryHead>,
    first: Bytes,
    /// All of it, when it comes in more than one piece.
    joined: BytesMut,
}

/// Bytes before a message of gRPC: whether it is compressed, and its length.
pub(super) const PREFIX: usize = 5;

impl Collected {
    pub(super) fn new(head: Arc<UnaryHead>) -> Self {
        Self { head, first: Bytes::new(), joined: BytesMut::new() }
    }

    /// Adds a piece; gives the length that the message says it has, once that is there.
    ///
    /// # Errors
    /// When the message says that it is longer than `limit`.
    pub(super) fn add(&mut self, data: Bytes, limit: usize) -> Result<Option<usize>, Status> {
        if self.first.is_empty() {
            self.first = data;
        } else {
            if self.joined.is_empty() {
                self.joined.extend_from_slice(&self.first);
            }
            self.joined.extend_from_slice(&data);
        }
        match self.announced() {
            Some(length) if length > limit => {
                Err(Status::resource_exhausted(format!("grpc: received message larger than max ({length} vs. {limit})")))
            }
            announced => Ok(announced),
        }
    }

    fn bytes(&self) -> &[u8] {
        if self.joined.is_empty() { &self.first } else { &self.joined }
    }

    fn announced(&self) -> Option<usize> {
        let length = self.bytes().get(1..PREFIX)?;
        Some(u32::from_be_bytes(length.try_into().ok()?) as usize)
    }

    /// The message, if it is one that is whole and not compressed; else all that came.
    pub(super) fn message(self) -> Result<Bytes, Bytes> {
        let is_plain = self.bytes().first() == Some(&0) && self.announced() == Some(self.bytes().len() - PREFIX);
        let all = if self.joined.is_empty() { self.first } else { self.joined.freeze() };
        if is_plain { Ok(all.slice(PREFIX..)) } else { Err(all) }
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
}

impl Streams {
    pub(super) fn new(window: u32) -> Self {
        let (places, free, by_number, ended) = Default::default();
        Self { window: i64::from(window), places, free, by_number, ended }
    }

    pub(super) fn len(&self) -> usize {
        self.by_number.len()
    }

    /// Opens a stream. Places are used again, with their wakers; the first belongs to the connection.
    pub(super) fn open(&mut self, number: u32, send_window: i64, queue: &Arc<ReadyQueue>) -> Box<Stream> {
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
                    turn: Turn::Unknown,
                    all_received: false,
                    incoming: None,
                    unread: 0,
                    announced: None,
                    receive_window: 0,
                    send_window,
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
        (stream.send_window, stream.receive_window) = (send_window, self.window);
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
        stream.turn = Turn::Unknown;
        stream.incoming = None;
        stream.announced = None;
        stream.unsent = Bytes::new();
        stream.then = Then::More;
        (stream.all_received, stream.is_held, stream.unread) = (false, false, 0);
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
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Stream> {
        self.places.iter_mut().filter_map(|slot| slot.as_deref_mut()).filter(|stream| stream.number != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A stream that ends with something noted does not make its place deaf.
    #[test]
    fn places_are_used_again() {
        let (mut streams, queue, mut due) = (Streams::new(0), Arc::<ReadyQueue>::default(), Vec::new());
        let cx = Context::from_waker(Waker::noop());
        for number in [1, 3] {
            let stream = streams.open(number, 0, &queue);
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
