//! Histories of a lease with a TTL of 10 s that was granted at time 0.

use super::assert_reports;
use crate::history::Book;
use crate::renewals::{KEY_PREFIX, Renewal, StreamProgress, record_renewal};
use quorate::mvcc::{Event, RevisionEvents};
use quorate::types::Revision;
use quorate_proto::RawKv;
use quorate_proto::entry::Put;
use quorate_proto::entry::command::Op;
use quorate_proto::mvccpb::KeyValue;
use sim::Time;
use sim::leases::Lease;
use sim::ops::value_of;
use sim::simulation::{MS, SECOND};

const ID: i64 = 9;
const TTL: i64 = 10;

fn granted() -> Lease {
    Lease { ttl: TTL, ..Lease::default() }
}

/// Returns a lease whose renewal was sent at 5 s and acknowledged at 9 s.
fn renewed() -> Lease {
    let mut lease = granted();
    record_renewal(&mut lease, Renewal { id: ID, sent: 5 * SECOND, received: 9 * SECOND, ttl: TTL }).unwrap();
    lease
}

/// Returns the violations of a history in which a watch reports the lease's expiry at `expired_at`.
fn check_expiry(lease: Lease, expired_at: Time) -> Vec<String> {
    let book = Book::new();
    let put = Put { key: format!("{KEY_PREFIX}0").into(), value: value_of(0).into(), lease: ID, ..Default::default() };
    book.begin(0, |_| Op::Put(put.clone()));
    let Put { key, value, .. } = put;
    let created = KeyValue { key: key.clone(), value, lease: ID, create_revision: 2, mod_revision: 2, version: 1 };
    let tombstone = KeyValue { key, mod_revision: 3, ..Default::default() };
    for (at, pair) in [(SECOND, created), (expired_at, tombstone)] {
        let (revision, delete) = (pair.mod_revision, pair.version == 0);
        let event = Event {
            kv: RawKv::from(&pair),
            key: pair.key,
            delete,
            create: !delete,
            revision: Revision::new(revision, 0),
            prev: None,
            has_prev: true,
            lease: 0,
        };
        book.with(|pages| pages.history.observe(at, &RevisionEvents { revision, events: vec![event] })).unwrap();
    }
    book.with(|pages| pages.leases.insert(ID, lease));
    book.check();
    book.violations()
}

/// Checks a stream that gets 400 requests at `sent`, answers one every `gap`, and reports the last
/// lease as expired. `later_by` delays the send time of the other requests.
fn check_queue(sent: Time, gap: Time, later_by: Time) -> Result<(), String> {
    let mut progress = StreamProgress::default();
    for id in 1..400 {
        let renewal = Renewal { id, sent: sent + later_by, received: sent + id as Time * gap, ttl: TTL };
        progress.record_response(&granted(), renewal)?;
    }
    progress.record_response(&granted(), Renewal { id: 400, sent, received: sent + 400 * gap, ttl: 0 })
}

#[test]
fn expired_response_is_accepted_only_one_ttl_after_the_last_acknowledged_send() {
    let expired = |received| record_renewal(&mut renewed(), Renewal { id: ID, sent: 10 * SECOND, received, ttl: 0 });
    assert!(expired(14 * SECOND).unwrap_err().contains("was reported as expired"));
    assert_eq!(expired(15 * SECOND), Ok(()));
}

#[test]
fn deletion_of_the_key_is_accepted_only_one_ttl_after_the_last_acknowledged_send() {
    assert_reports(&check_expiry(renewed(), 14 * SECOND), "shows the end of lease 9");
    assert_eq!(check_expiry(renewed(), 15 * SECOND), Vec::<String>::new());
}

#[test]
fn acknowledged_renewal_of_an_expired_lease_is_rejected() {
    let mut lease = granted();
    record_renewal(&mut lease, Renewal { id: ID, sent: 12 * SECOND, received: 13 * SECOND, ttl: TTL }).unwrap();
    assert_reports(&check_expiry(lease, 11 * SECOND), "was acknowledged");
}

#[test]
fn renewal_with_a_shorter_ttl_is_rejected() {
    let renewal = Renewal { id: ID, sent: SECOND, received: SECOND, ttl: TTL - 1 };
    assert!(record_renewal(&mut granted(), renewal).unwrap_err().contains("renewed for 9 s"));
}

#[test]
fn lease_that_expires_behind_a_steady_trickle_of_responses_is_rejected() {
    assert!(check_queue(3 * SECOND, 100 * MS, 0).unwrap_err().contains("queued for"));
}

#[test]
fn expiry_is_not_starvation_if_the_stream_stalled_or_the_renewal_was_late_or_overtaken() {
    assert_eq!(check_queue(3 * SECOND, 2 * SECOND, 0), Ok(()));
    assert_eq!(check_queue(11 * SECOND, 100 * MS, 0), Ok(()));
    assert_eq!(check_queue(3 * SECOND, 100 * MS, MS), Ok(()));
}
