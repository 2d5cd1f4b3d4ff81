//! A client that renews many leases on time and must never lose one.
//!
//! Like clientv3, it renews each lease after a third of its TTL and retries until a leader
//! acknowledges the renewal. It reaches every member that is running and not paused, so crashes,
//! elections and partitions between the members are no excuse for an expiry.

use crate::Time;
use crate::simulation::{Event, MS, SECOND, Simulation};
use quorate::node::Renewal;
use quorate_proto::entry::{Command, LeaseGrant, command::Op};
use std::collections::BTreeMap;

const LEASES: usize = 30;
const TTL_SECONDS: i64 = 4;
const TTL: Time = TTL_SECONDS as Time * SECOND;
const RETRY_INTERVAL: Time = 100 * MS;
const FIRST_ID: i64 = 1_000_000;

struct HeldLease {
    renew_at: Time,
    /// A leader has acknowledged a renewal, and no pause of the leader has excused an expiry since.
    must_exist: bool,
}

/// The leases of the client.
#[derive(Default)]
pub struct LeaseHolder {
    leases: BTreeMap<i64, HeldLease>,
    grants: i64,
    pub renewals: u64,
}

impl Simulation {
    /// Sends the due renewals to every member that considers itself the leader.
    pub fn hold_leases(&mut self) {
        if self.now >= self.settings.seconds * SECOND {
            return;
        }
        self.after(RETRY_INTERVAL, Event::HoldLeases);
        for at in 0..self.members.len() {
            if self.considers_itself_leader(at) && self.members[at].paused_until.is_none() {
                self.renew_held_leases(at);
            }
        }
    }

    /// A leader that resumes without a successor counts its pause against the leases, as etcd's does.
    /// Each lease may then expire, until its next renewal is acknowledged.
    pub fn excuse_expiry_after_pause(&mut self, at: usize) {
        if self.considers_itself_leader(at) && self.leaders.values().next_back() == Some(&at) {
            self.holder.leases.values_mut().for_each(|lease| lease.must_exist = false);
        }
    }

    fn considers_itself_leader(&self, at: usize) -> bool {
        self.members[at].running.as_ref().is_some_and(|running| running.node.handle().status().is_leader)
    }

    fn renew_held_leases(&mut self, at: usize) {
        let now = self.now;
        let mut holder = std::mem::take(&mut self.holder);
        let due: Vec<i64> = holder.leases.iter().filter(|(_, lease)| lease.renew_at <= now).map(|(id, _)| *id).collect();
        let mut renewals = Vec::new();
        self.inside(at, self.members[at].life, |node| {
            if holder.leases.len() < LEASES {
                let id = FIRST_ID + holder.grants;
                holder.grants += 1;
                holder.leases.insert(id, HeldLease { renew_at: now + TTL / 3, must_exist: false });
                let _ = node.propose(Command { op: Some(Op::LeaseGrant(LeaseGrant { id, ttl: TTL_SECONDS })) });
            }
            match (!due.is_empty()).then(|| node.handle().try_renew(&due)) {
                Some(Ok(Some(results))) => renewals = results,
                // The ReadIndex round confirms the leader for the next attempt.
                Some(Ok(None)) => drop(node.read()),
                Some(Err(_)) | None => {}
            }
        });
        for (id, renewal) in due.into_iter().zip(renewals) {
            match renewal {
                Renewal::Full(_) => {
                    holder.renewals += 1;
                    holder.leases.insert(id, HeldLease { renew_at: now + TTL / 3, must_exist: true });
                }
                Renewal::Gone => {
                    if holder.leases.remove(&id).is_some_and(|lease| lease.must_exist) {
                        self.violation(format!("lease {id} expired although its client kept renewing it"));
                    }
                }
                Renewal::Pending => {}
            }
        }
        self.holder = holder;
    }
}
