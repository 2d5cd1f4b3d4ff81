//! Leases: those of the source are at the destination, too, under their ids, for as long as they live there.
//!
//! Their owners renew them at the source. A destination of Quorate holds them meanwhile; at any other they are renewed from here.
//! Invariant: a lease is revoked only when no key hangs on it any more, so that this changes no revision.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::proto::etcdserverpb::{LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest};
use quorate_client::{Client, Error};
use tokio::task::AbortHandle;

use super::cluster::{answered, revision};

/// Seconds that a lease gets which is gone at the source by now: what hangs on it goes with a revision that is on its way.
const PASSING: i64 = 3600;

/// The leases of the destination.
pub struct Leases {
    from: Client,
    to: Client,
    /// With what renews each; nothing does where the destination holds them.
    known: BTreeMap<i64, Option<AbortHandle>>,
    held: bool,
}

/// The leases that there are, and a revision by which the ended ones had lost their keys.
async fn ids(client: &Client) -> Result<(BTreeSet<i64>, i64), Error> {
    // A member of etcd tells what it knows; after this it knows everything up to now.
    revision(client).await?;
    let answer = answered(async || client.lease_leases(LeaseLeasesRequest {}).await).await?;
    Ok((answer.leases.iter().map(|lease| lease.id).collect(), answer.header.map_or(0, |header| header.revision)))
}

impl Leases {
    /// Takes note of those that are there.
    pub async fn open(from: Client, to: Client, held: bool) -> Result<Self, Error> {
        let mut leases = Self { from, to, known: BTreeMap::new(), held };
        for id in ids(&leases.to).await?.0 {
            leases.keep(id);
        }
        Ok(leases)
    }

    pub fn knows(&self, id: i64) -> bool {
        self.known.contains_key(&id)
    }

    fn keep(&mut self, id: i64) {
        let renewals = (!self.held).then(|| {
            let to = self.to.clone();
            tokio::spawn(async move {
                let mut renewals = to.keep_alive(id);
                while renewals.next().await.is_ok() {}
            })
            .abort_handle()
        });
        self.known.insert(id, renewals);
    }

    /// Grants a lease of the source.
    pub async fn grant(&mut self, id: i64) -> Result<(), Error> {
        let wanted = LeaseTimeToLiveRequest { id, keys: false };
        let found = answered(async || self.from.lease_time_to_live(wanted).await).await?;
        let ttl = if found.granted_ttl > 0 { found.granted_ttl } else { PASSING };
        match answered(async || self.to.lease_grant(LeaseGrantRequest { id, ttl }).await).await {
            Err(error) if !error.is_etcd("lease already exists") => return Err(error),
            _ => self.keep(id),
        }
        Ok(())
    }

    /// Grants what is new at the source and revokes what ended there. `confirmed` is the revision up to which the destination has everything.
    pub async fn follow(&mut self, confirmed: i64) -> Result<(), Error> {
        let (alive, revision) = ids(&self.from).await?;
        for id in &alive {
            if !self.knows(*id) {
                self.grant(*id).await?;
            }
        }
        if confirmed < revision {
            return Ok(());
        }
        let ended: Vec<i64> = self.known.keys().copied().filter(|id| !alive.contains(id)).collect();
        for id in ended {
            let asked = LeaseTimeToLiveRequest { id, keys: true };
            if answered(async || self.to.lease_time_to_live(asked).await).await?.keys.is_empty() {
                match answered(async || self.to.lease_revoke(LeaseRevokeRequest { id }).await).await {
                    Err(error) if !error.is_etcd("requested lease not found") => return Err(error),
                    _ => self.forget(id),
                }
            }
        }
        Ok(())
    }

    /// Forgets a lease that was revoked at the destination.
    pub fn forget(&mut self, id: i64) {
        if let Some(Some(renewals)) = self.known.remove(&id) {
            renewals.abort();
        }
    }
}
