//! Leases as their owners ask for them: only the leader's answers count.

use super::*;

/// The interval at which a renewal checks whether a quorum has confirmed this leader.
const CONFIRMATION_POLL: Duration = Duration::from_millis(5);

impl NodeHandle {
    /// Waits until what is committed now is applied here. A follower may have applied, and its client been told of, what its leader
    /// has committed and not applied yet.
    pub async fn caught_up(&self) -> Result<(), ProposeError> {
        let committed = self.0.gauges.committed.load(Ordering::Acquire);
        let applied = async {
            while self.0.shared.applied_index() < committed {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(self.0.limits.timeout, applied).await.map_err(|_| self.timed_out())
    }

    /// Renews the leases `ids` and returns one result for each.
    ///
    /// Waits only until a quorum has confirmed this member as the leader. A deposed leader must not
    /// respond, because its successor may have granted or renewed a lease.
    ///
    /// # Errors
    /// `NotLeader` if the caller must retry, possibly at another member.
    pub async fn renew(&self, ids: &[LeaseId]) -> Result<Vec<Renewal>, ProposeError> {
        let begun = self.0.time.now();
        loop {
            if let Some(renewals) = self.try_renew(ids)? {
                return Ok(renewals);
            }
            self.confirm_leadership().await?;
            self.still_time(begun)?;
        }
    }

    /// Runs a ReadIndex round. Unlike a read, this does not have to wait for apply.
    async fn confirm_leadership(&self) -> Result<(), ProposeError> {
        let mut round = std::pin::pin!(self.read_barrier());
        loop {
            match tokio::time::timeout(CONFIRMATION_POLL, &mut round).await {
                Ok(result) => return result,
                Err(_) if self.surely_leads() => return Ok(()),
                Err(_) => {}
            }
        }
    }

    /// A lease's times; `Ok(None)` when there is no such lease. As careful as [`NodeHandle::renew`].
    ///
    /// # Errors
    /// `NotLeader` when another member is to be asked.
    pub async fn lease(&self, id: LeaseId) -> Result<Option<LeaderLeaseState>, ProposeError> {
        let begun = self.0.time.now();
        loop {
            self.caught_up().await?;
            let view = self.lease_here(id)?;
            if self.surely_leads() {
                return Ok(view);
            }
            self.read_barrier().await?;
            self.still_time(begun)?;
        }
    }

    pub(super) fn still_time(&self, begun: Duration) -> Result<(), ProposeError> {
        if self.0.time.now().saturating_sub(begun) < self.0.limits.timeout { Ok(()) } else { Err(self.timed_out()) }
    }

    /// True while no other member can lead.
    pub(super) fn surely_leads(&self) -> bool {
        let gauges = &self.0.gauges;
        let until = Duration::from_nanos(gauges.sure_until.load(Ordering::Acquire));
        gauges.reads_are_fresh.load(Ordering::Acquire) || self.0.time.now() < until || mutation::is(Mutation::UnprovenLeader)
    }

    /// Resets the deadlines of the leases `ids` and returns one result for each, without waiting.
    ///
    /// Returns `None` if no quorum has recently confirmed this leader. The deadlines are reset even
    /// then, so that a lease does not expire while its renewal waits.
    ///
    /// # Errors
    /// `NotLeader` if this member does not lead or its lease table is not ready.
    pub fn try_renew(&self, ids: &[LeaseId]) -> Result<Option<Vec<Renewal>>, ProposeError> {
        let inner = &self.0;
        let mut clock = inner.clock.lock();
        let unapplied = inner.unapplied_leases.lock();
        // Both are read before the lease table, which then reflects at least `applied`.
        let (committed, applied) = (inner.gauges.committed.load(Ordering::Acquire), inner.shared.applied_index());
        // True if another member may have applied the entry at `index` and this one has not.
        let is_ahead = |index: u64| index.min(committed) > applied && !mutation::is(Mutation::RenewBeforeApply);
        if !clock.leading() || is_ahead(unapplied.import_index()) {
            return Err(ProposeError::NotLeader);
        }
        let is_confirmed = self.surely_leads();
        let (now, is_held, had_stale_records) = (inner.time.now(), clock.is_held(inner.time.wall()), clock.has_stale_records());
        let renew = |&id: &LeaseId| {
            // The table decides whether a lease exists, because apply updates the clock afterwards.
            let lease = inner.shared.lease(id);
            lease.inspect(|lease| clock.inherit_now(lease, now));
            let is_renewed = clock.renew(id, now, is_held);
            match lease {
                None if is_ahead(unapplied.grant_index(id)) => Renewal::Pending,
                None => Renewal::Gone,
                Some(_) if !is_renewed || clock.has_record(id) || is_ahead(unapplied.revocation_index(id)) => Renewal::Pending,
                Some(lease) => Renewal::Full(lease.ttl),
            }
        };
        let renewals: Vec<_> = ids.iter().map(renew).collect();
        if !had_stale_records && clock.has_stale_records() {
            // If the inbox is full, the next tick clears the records.
            let _ = self.send(LoopEvent::ClearLeaseRecords);
        }
        if !is_confirmed {
            return Ok(None);
        }
        renewals.iter().filter(|renewal| matches!(renewal, Renewal::Full(_))).for_each(|_| inner.meter.lease_renewed());
        Ok(Some(renewals))
    }

    /// Seconds a lease has left, as far as this member knows.
    pub(super) fn lease_here(&self, id: LeaseId) -> Result<Option<LeaderLeaseState>, ProposeError> {
        let clock = self.0.clock.lock();
        if !clock.leading() {
            return Err(ProposeError::NotLeader);
        }
        let Some(lease) = self.0.shared.lease(id) else { return Ok(None) };
        let remaining = clock.remaining(&lease, self.0.time.now());
        Ok(Some(LeaderLeaseState { granted: lease.ttl, remaining }))
    }
}
