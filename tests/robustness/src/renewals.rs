//! Checks the leases of the keep-alive client.
//!
//! The server resets a lease's deadline after the client sent the renewal. An acknowledged renewal
//! therefore guarantees the lease until its send time plus the TTL, however slow the machine is.
//! A lease that expires later is not a violation, unless its renewal starved: see [`StreamProgress`].

use crate::history::Pages;
use sim::Time;
use sim::leases::Lease;
use sim::simulation::{MS, SECOND};

/// The prefix of the keys that are attached to these leases. Only an expiry deletes such a key.
pub const KEY_PREFIX: &str = "l/";
/// A longer pause between two responses counts as a fault or as overload.
const MAX_RESPONSE_GAP: Time = SECOND;
const MIN_STARVATION: Time = 5 * SECOND;

/// One keep-alive request and its response.
#[derive(Clone, Copy)]
pub struct Renewal {
    pub id: i64,
    pub sent: Time,
    pub received: Time,
    /// Seconds; 0 if the server reported that the lease does not exist.
    pub ttl: i64,
}

/// Returns the time until which the last acknowledged renewal guarantees `lease`. Allows the same
/// clock drift as the simulator.
fn guaranteed_until(lease: &Lease) -> Time {
    let ttl = lease.ttl.max(1) as u64 * SECOND;
    lease.full_at + ttl - ttl / 1000 - MS
}

/// Records an acknowledged `renewal` in `lease`, which the model compares with the expiry of its
/// key. Fails if the response has a wrong TTL or reports the lease as expired too early.
pub fn record_renewal(lease: &mut Lease, renewal: Renewal) -> Result<(), String> {
    let Renewal { id, sent, received, ttl } = renewal;
    if ttl > 0 {
        lease.full_at = lease.full_at.max(sent);
        lease.renewals += 1;
        if ttl != lease.ttl {
            return Err(format!("lease {id} was granted for {} s but renewed for {ttl} s", lease.ttl));
        }
        return Ok(());
    }
    lease.gone = true;
    if received < guaranteed_until(lease) {
        return Err(format!(
            "lease {id} was reported as expired at {} ms, but a request sent at {} ms gave it {} s",
            received / MS,
            lease.full_at / MS,
            lease.ttl
        ));
    }
    Ok(())
}

/// Returns a violation for each lease with an acknowledged renewal that was sent after a watch had
/// reported the lease's expiry.
pub fn check_renewals_after_expiry(pages: &Pages) -> Vec<String> {
    let mut violations = Vec::new();
    for revision in 2..=pages.history.head() {
        let Some(recorded) = pages.history.at(revision) else { continue };
        for event in recorded.events.iter().filter(|event| event.delete && event.key.starts_with(KEY_PREFIX.as_bytes())) {
            let id = pages.history.get(&event.key, revision - 1).map_or(0, |pair| pair.lease);
            if let Some(lease) = pages.leases.get(&id).filter(|lease| lease.full_at > recorded.at) {
                violations.push(format!(
                    "lease {id} expired in revision {revision} before {} ms, but a renewal sent at {} ms was acknowledged",
                    recorded.at / MS,
                    lease.full_at / MS
                ));
            }
        }
    }
    violations
}

/// Detects a lease that expired because its renewal queued behind others on a working stream.
///
/// The server renews all requests that have arrived as one batch, so a request waits for at most two
/// batches. Overload makes the gaps between batches longer. It cannot produce a steady trickle of
/// responses to earlier requests for `MIN_STARVATION`; only waiting for each lease in turn does.
#[derive(Default)]
pub struct StreamProgress {
    /// The start of the current series of responses without a gap above `MAX_RESPONSE_GAP`.
    steady_since: Time,
    last_received: Option<Time>,
    /// The latest send time of a request that has a response.
    newest_answered: Time,
}

impl StreamProgress {
    /// Records the stream's next response. Fails if `renewal` was sent in time for `lease` and starved.
    pub fn record_response(&mut self, lease: &Lease, renewal: Renewal) -> Result<(), String> {
        let Renewal { id, sent, received, ttl } = renewal;
        if self.last_received.is_none_or(|last| received - last > MAX_RESPONSE_GAP) {
            self.steady_since = received;
        }
        self.last_received = Some(received);
        let was_overtaken = self.newest_answered > sent;
        self.newest_answered = self.newest_answered.max(sent);
        let queued_for = received - sent.max(self.steady_since);
        if ttl <= 0 && !was_overtaken && sent < guaranteed_until(lease) && queued_for >= MIN_STARVATION {
            return Err(format!(
                "lease {id} expired while its renewal, sent at {} ms, queued for {} ms behind others on a responsive stream",
                sent / MS,
                queued_for / MS
            ));
        }
        Ok(())
    }
}
