//! Sends responses whose key-values stay in the store, a few pairs at a time.
//!
//! The member keeps applying, compacting and sweeping between two reads. The completed response is
//! checked like any other. A read may fail only if a read hold has expired in the meantime.

use crate::ops::Response;
use crate::simulation::{Event, MS, Simulation};
use quorate::env::paths::{self, Path};
use quorate::mvcc::{ReadError, StoredPairs, repeated_len};
use quorate::state::{ApplyResponse, ApplyResult, TxnOpOutcome};
use quorate_proto::RawKv;

/// A response that is being sent.
pub struct Transit {
    member: usize,
    life: u32,
    /// The count of [`Path::ReadHoldExpired`] when the member produced the response.
    expired_holds: u64,
    /// The measured length of the pairs that are not read yet. `None` before the measurement.
    unread_bytes: Option<u64>,
}

/// A function that appends to the pairs of a list that are in memory, and the pairs that follow them.
type List<'a> = (Box<dyn FnMut(Vec<RawKv>) + 'a>, &'a mut Option<Box<StoredPairs>>);

/// Returns the lists of `response` that have unread pairs.
fn stored_lists(response: &mut Response) -> Vec<List<'_>> {
    fn list<'a>(held: &'a mut Vec<RawKv>, stored: &'a mut Option<Box<StoredPairs>>) -> List<'a> {
        (Box::new(|pairs| held.extend(pairs)), stored)
    }
    fn single<'a>(held: &'a mut Option<RawKv>, stored: &'a mut Option<Box<StoredPairs>>) -> List<'a> {
        (Box::new(|mut pairs| *held = pairs.pop().or(held.take())), stored)
    }
    fn of_op(op: &mut TxnOpOutcome) -> Vec<List<'_>> {
        match op {
            TxnOpOutcome::Range(range) => vec![list(&mut range.kvs, &mut range.stored)],
            TxnOpOutcome::Put { prev, stored, .. } => vec![single(prev, stored)],
            TxnOpOutcome::DeleteRange(deleted, _) => vec![list(&mut deleted.prev, &mut deleted.stored)],
            TxnOpOutcome::Txn(nested, _) => nested.ops.iter_mut().flat_map(of_op).collect(),
        }
    }
    let mut lists = match response {
        Response::Read(Ok(range)) => vec![list(&mut range.kvs, &mut range.stored)],
        Response::Answer(ApplyResponse { result: Ok(result), .. }) => match result {
            ApplyResult::Put { prev, stored } => vec![single(prev, stored)],
            ApplyResult::DeleteRange(deleted) => vec![list(&mut deleted.prev, &mut deleted.stored)],
            ApplyResult::Txn(txn) => txn.ops.iter_mut().flat_map(of_op).collect(),
            _ => Vec::new(),
        },
        _ => Vec::new(),
    };
    lists.retain(|(_, stored)| stored.is_some());
    lists
}

impl Transit {
    /// Measures the response on the first call, and reads the next pairs on each later one.
    fn advance(&mut self, response: &mut Response, has_memory: bool) -> Result<(), ReadError> {
        let is_write = matches!(response, Response::Answer(_));
        let mut lists = stored_lists(response);
        let Some(unread_bytes) = &mut self.unread_bytes else {
            let mut total = 0;
            for stored in lists.into_iter().flat_map(|(_, stored)| stored) {
                if is_write {
                    stored.buffer_or_measure(&mut |_| has_memory)?;
                }
                total += stored.encoded_len();
            }
            self.unread_bytes = Some(total);
            return Ok(());
        };
        let (mut append, stored) = lists.remove(0);
        let next = stored.as_mut().expect("stored_lists returns only stored lists").read(40)?;
        *unread_bytes = unread_bytes.wrapping_sub(repeated_len(&next));
        if next.is_empty() {
            *stored = None;
        }
        append(next);
        Ok(())
    }
}

impl Simulation {
    /// Starts the transit of `response` if some of its pairs are still in the store.
    pub fn begin_transit(&mut self, operation: usize, response: &mut Response) {
        if !stored_lists(response).is_empty() {
            let member = self.clients[self.operations[operation].client].asked_member();
            let (life, expired_holds) = (self.members[member].life, paths::hits(Path::ReadHoldExpired));
            self.transits.insert(operation, Transit { member, life, expired_holds, unread_bytes: None });
        }
    }

    /// Advances the transit of `response`. Returns the response once it is complete.
    pub fn continue_transit(&mut self, operation: usize, mut response: Response) -> Option<Response> {
        let Some(mut transit) = self.transits.remove(&operation) else { return Some(response) };
        let member = &self.members[transit.member];
        if member.life != transit.life || member.running.is_none() {
            return None;
        }
        match transit.advance(&mut response, self.chance.chance(30)) {
            Ok(()) => {}
            Err(ReadError::Compacted) if paths::hits(Path::ReadHoldExpired) > transit.expired_holds => return None,
            Err(error) => {
                self.violation(format!("the response to operation {operation} failed in transit: {error}"));
                return None;
            }
        }
        if stored_lists(&mut response).is_empty() {
            if transit.unread_bytes != Some(0) {
                self.violation(format!("the response to operation {operation} differs from its measured length"));
            }
            return Some(response);
        }
        let pause = if self.chance.chance(15) { self.chance.between(50 * MS, 700 * MS) } else { self.chance.between(100, 5 * MS) };
        self.transits.insert(operation, transit);
        self.answers.insert(operation, response);
        self.after(pause, Event::Response { operation });
        None
    }
}
