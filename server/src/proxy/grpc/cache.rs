//! Answers to serializable reads, kept for whoever asks the same again.
//!
//! In: questions, answers, and what was written through this proxy. Out: an answer, and whether it is young enough to be given.
//! Invariants: an answer is given only to who got it before, told by the token; one that is older than a write through this proxy that
//! touches it is gone, and does not come back, however late it arrives; answers and bytes are bounded.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message;
use quorate_proto::etcdserverpb::{RangeRequest, RangeResponse};

use super::caller::Identity;
use crate::types::KeyRange;

/// How many answers are kept, as in etcd.
const ANSWERS: usize = 2048;
/// The largest size of the cache. One response may take an eighth of the size.
const BYTES: usize = 64 << 20;
/// How long an answer stands for what others may have written past this proxy.
const FRESH: Duration = Duration::from_secs(5);
/// How many writes are remembered for answers that were under way meanwhile.
const WRITES: usize = 1024;
/// A write with longer bounds is remembered only by its revision.
const MAX_WRITE_BOUND_BYTES: usize = 1 << 10;

/// A read and who asks: what makes two of them the same.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Question {
    asker: Identity,
    request: Bytes,
}

impl Question {
    /// A linearizable read answers the same serializable one, too.
    pub fn new(asker: Identity, request: &RangeRequest) -> Self {
        Self { asker, request: RangeRequest { serializable: true, ..request.clone() }.encode_to_vec().into() }
    }
}

struct Kept {
    answer: RangeResponse,
    range: KeyRange,
    /// The revision that was asked for; 0 for the newest.
    pinned: i64,
    bytes: usize,
    at: Instant,
    used: u64,
}

/// The answers.
#[derive(Default)]
pub struct RangeCache {
    kept: HashMap<Question, Kept>,
    bytes: usize,
    max_bytes: usize,
    uses: u64,
    /// Ranges that were written, with the revisions that did it, oldest first.
    writes: VecDeque<(KeyRange, i64)>,
    /// Of writes that are forgotten, the newest.
    forgotten: i64,
    compacted: i64,
}

fn revision(answer: &RangeResponse) -> i64 {
    answer.header.as_ref().map_or(0, |header| header.revision)
}

fn meet(a: &KeyRange, b: &KeyRange) -> bool {
    let before = |a: &KeyRange, b: &KeyRange| b.upper().is_none_or(|end| a.start < end);
    before(a, b) && before(b, a)
}

impl RangeCache {
    /// Creates a cache of `max_bytes`, or of [`BYTES`] if that is less.
    pub fn new(max_bytes: usize) -> Self {
        Self { max_bytes: max_bytes.min(BYTES), ..Self::default() }
    }

    /// An answer, and whether it may be given while members answer; else it is for the time when none does.
    pub fn get(&mut self, question: &Question, now: Instant) -> Option<(RangeResponse, bool)> {
        let kept = self.kept.get_mut(question)?;
        self.uses += 1;
        kept.used = self.uses;
        let fresh = kept.pinned != 0 || now.saturating_duration_since(kept.at) < FRESH;
        Some((kept.answer.clone(), fresh))
    }

    /// Keeps an answer, unless a write went over it.
    pub fn add(&mut self, question: Question, request: &RangeRequest, answer: &RangeResponse, now: Instant) {
        let range = KeyRange::from_request(&request.key, &request.range_end);
        let (seen, bytes) =
            (revision(answer), question.asker.token_bytes() + question.request.len() + range.bound_bytes() + answer.encoded_len());
        let passed = request.revision == 0
            && (seen < self.forgotten || self.writes.iter().any(|(written, revision)| seen < *revision && meet(written, &range)));
        if passed || (request.revision != 0 && request.revision < self.compacted) || bytes > self.max_bytes / 8 {
            return;
        }
        self.remove(&question);
        while self.kept.len() >= ANSWERS || self.bytes + bytes > self.max_bytes {
            let Some(oldest) = self.kept.iter().min_by_key(|(_, kept)| kept.used).map(|(question, _)| question.clone()) else {
                break;
            };
            self.remove(&oldest);
        }
        self.uses += 1;
        self.bytes += bytes;
        let kept =
            Kept { answer: answer.clone(), range: range.detached(), pinned: request.revision, bytes, at: now, used: self.uses };
        self.kept.insert(question, kept);
    }

    /// A range was written at a revision; None when nobody knows whether it was.
    pub fn wrote(&mut self, range: KeyRange, at: Option<i64>) {
        self.retain(|kept| kept.pinned != 0 || at.is_some_and(|at| revision(&kept.answer) >= at) || !meet(&kept.range, &range));
        let Some(at) = at else { return };
        if range.bound_bytes() > MAX_WRITE_BOUND_BYTES {
            self.forgotten = self.forgotten.max(at);
            return;
        }
        self.writes.push_back((range.detached(), at));
        if self.writes.len() > WRITES
            && let Some((_, at)) = self.writes.pop_front()
        {
            self.forgotten = self.forgotten.max(at);
        }
    }

    /// What lies before the revision is no longer to be had.
    pub fn compacted(&mut self, revision: i64) {
        self.compacted = self.compacted.max(revision);
        let compacted = self.compacted;
        self.retain(|kept| kept.pinned == 0 || kept.pinned >= compacted);
    }

    pub fn len(&self) -> usize {
        self.kept.len()
    }

    fn remove(&mut self, question: &Question) {
        if let Some(kept) = self.kept.remove(question) {
            self.bytes -= kept.bytes;
        }
    }

    fn retain(&mut self, stays: impl Fn(&Kept) -> bool) {
        self.kept.retain(|_, kept| stays(kept));
        self.bytes = self.kept.values().map(|kept| kept.bytes).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::etcdserverpb::ResponseHeader;
    use tonic::metadata::MetadataMap;

    fn read(key: &str, end: &str) -> RangeRequest {
        RangeRequest { key: key.to_owned().into(), range_end: end.to_owned().into(), ..Default::default() }
    }

    fn seen(revision: i64) -> RangeResponse {
        RangeResponse { header: Some(ResponseHeader { revision, ..Default::default() }), ..Default::default() }
    }

    fn ask(request: &RangeRequest) -> Question {
        Question::new(Identity::default(), request)
    }

    /// A write takes away what it touches and is newer than; an answer that was under way meanwhile is not kept.
    #[test]
    fn writes_go_over_answers() {
        let (mut cache, now) = (RangeCache::new(BYTES), Instant::now());
        for (key, end) in [("a", ""), ("b", "d"), ("x", "\0")] {
            cache.add(ask(&read(key, end)), &read(key, end), &seen(5), now);
        }
        cache.wrote(KeyRange::from_request(&"c".into(), &Bytes::new()), Some(6));
        let mut there = |key, end| cache.get(&ask(&read(key, end)), now).is_some();
        assert_eq!([there("a", ""), there("b", "d"), there("x", "\0")], [true, false, true]);
        cache.add(ask(&read("b", "d")), &read("b", "d"), &seen(5), now);
        assert!(cache.get(&ask(&read("b", "d")), now).is_none(), "older than the write");
        cache.add(ask(&read("b", "d")), &read("b", "d"), &seen(6), now);
        assert!(cache.get(&ask(&read("b", "d")), now).is_some());
        cache.wrote(KeyRange::all(), None);
        assert_eq!(cache.len(), 0);
    }

    #[test]
    fn cache_does_not_retain_requests() {
        let (mut cache, message) = (RangeCache::new(BYTES), Bytes::from(b"az".to_vec()));
        let request = RangeRequest { key: message.slice(..1), range_end: message.slice(1..), ..Default::default() };
        cache.wrote(KeyRange::from_request(&request.key, &request.range_end), Some(5));
        cache.add(ask(&request), &request, &seen(5), Instant::now());
        drop(request);
        assert!(cache.len() == 1 && message.is_unique());
    }

    #[test]
    fn write_with_a_long_key_is_not_stored_but_rejects_older_responses() {
        let (mut cache, request) = (RangeCache::new(BYTES), read(&"k".repeat(MAX_WRITE_BOUND_BYTES + 1), ""));
        cache.wrote(KeyRange::from_request(&request.key, &Bytes::new()), Some(6));
        cache.add(ask(&request), &request, &seen(5), Instant::now());
        assert_eq!((cache.len(), cache.writes.len()), (0, 0));
    }

    /// An answer is young for a while only, but one of a past revision stays true until that is compacted.
    #[test]
    fn answers_age() {
        let (mut cache, now) = (RangeCache::new(BYTES), Instant::now());
        let past = RangeRequest { revision: 3, ..read("a", "") };
        cache.add(ask(&read("a", "")), &read("a", ""), &seen(5), now);
        cache.add(ask(&past), &past, &seen(5), now);
        let fresh =
            |cache: &mut RangeCache, request: &RangeRequest, after| cache.get(&ask(request), now + after).map(|(_, fresh)| fresh);
        assert_eq!(fresh(&mut cache, &read("a", ""), Duration::ZERO), Some(true));
        assert_eq!(fresh(&mut cache, &read("a", ""), FRESH), Some(false));
        cache.wrote(KeyRange::all(), Some(9));
        assert_eq!(fresh(&mut cache, &past, FRESH), Some(true));
        cache.compacted(4);
        assert_eq!(fresh(&mut cache, &past, FRESH), None);
    }

    /// Nobody is given what another user's token got.
    #[test]
    fn users_do_not_share() {
        let (mut cache, now, request) = (RangeCache::new(BYTES), Instant::now(), read("a", ""));
        let user = |token: &str| {
            let mut metadata = MetadataMap::new();
            metadata.insert("token", token.parse().unwrap());
            Question::new(Identity::of(&metadata), &request)
        };
        cache.add(user("alice"), &request, &seen(5), now);
        assert!(cache.get(&user("alice"), now).is_some());
        assert!(cache.get(&user("bob"), now).is_none() && cache.get(&ask(&request), now).is_none());
    }

    /// The oldest answers make room, by number and by size.
    #[test]
    fn room_is_bounded() {
        let (mut cache, now) = (RangeCache::new(BYTES), Instant::now());
        let request = |at: usize| read(&format!("k{at}"), "");
        for at in 0..=ANSWERS {
            cache.add(ask(&request(at)), &request(at), &seen(1), now);
            cache.get(&ask(&request(0)), now);
        }
        assert_eq!(cache.len(), ANSWERS);
        assert!(cache.get(&ask(&request(0)), now).is_some() && cache.get(&ask(&request(1)), now).is_none());
        let large = RangeResponse { kvs: vec![quorate_proto::RawKv(vec![0; BYTES / 9].into())], ..seen(1) };
        for at in 0..20 {
            cache.add(ask(&request(at)), &request(at), &large, now);
            assert!(cache.bytes <= BYTES);
        }
    }
}
