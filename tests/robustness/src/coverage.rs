//! Counts the reads at older revisions, large deletions and lease renewals of a run.

use crate::history::Pages;
use crate::key_groups::{GROUP_SIZE, is_grouped};
use crate::large_deletions::{self, LARGE_WRITE_KEYS};
use crate::{group_reads, keep_alive};
use quorate::mvcc::ReadError;
use quorate_proto::entry::command::Op;
use sim::Time;
use sim::ops::{Operation, Response};
use std::collections::BTreeMap;
use std::fmt;

/// Reads that named a revision.
#[derive(Default)]
struct Reads {
    sent: usize,
    /// Responses with data. The model checked each of them.
    checked: usize,
    /// Checked responses whose revision was below the store's revision.
    older: usize,
    compacted: usize,
}

/// Revisions that deleted key groups.
#[derive(Default)]
struct Deletions {
    all: usize,
    large: usize,
}

#[derive(Default)]
pub struct Coverage {
    single_key_reads: Reads,
    range_reads: Reads,
    deletions_sent: usize,
    /// By the kind of request whose response named the revision.
    deletions: BTreeMap<&'static str, Deletions>,
    deleted_keys: usize,
    compactions_after_deletions: usize,
    reads_during_deletions: usize,
    leases_granted: usize,
    leases_expired: usize,
    renewals_sent: usize,
    renewals_acknowledged: usize,
}

impl Coverage {
    pub fn count(pages: &Pages) -> Self {
        let mut coverage = Self { renewals_sent: pages.renewals_sent, ..Self::default() };
        for operation in &pages.operations {
            coverage.count_read(operation);
            if let (keep_alive::CLIENT, Op::LeaseGrant(grant), Response::Answer(_)) =
                (operation.client, &operation.op, &operation.told)
                && let Some(lease) = pages.leases.get(&grant.id)
            {
                coverage.leases_granted += 1;
                coverage.leases_expired += usize::from(lease.gone);
                coverage.renewals_acknowledged += lease.renewals as usize;
            }
        }
        coverage.count_deletions(pages);
        coverage
    }

    fn count_read(&mut self, operation: &Operation) {
        let Op::Range(range) = &operation.op else { return };
        if range.revision == 0 {
            return;
        }
        let reads = if range.range_end.is_empty() { &mut self.single_key_reads } else { &mut self.range_reads };
        reads.sent += 1;
        match &operation.told {
            Response::Read(Ok(read)) => {
                reads.checked += 1;
                reads.older += usize::from(range.revision < read.revision);
            }
            Response::Read(Err(ReadError::Compacted)) => reads.compacted += 1,
            _ => {}
        }
    }

    fn count_deletions(&mut self, pages: &Pages) {
        let mut kinds = BTreeMap::new();
        let mut intervals: Vec<(Time, Time)> = Vec::new();
        for operation in pages.operations.iter().filter(|operation| operation.client == large_deletions::CLIENT) {
            let kind = match (&operation.op, &operation.told) {
                (Op::DeleteRange(_), _) => "DeleteRange",
                (Op::Txn(_), _) => "Txn",
                (Op::LeaseRevoke(_), _) => "LeaseRevoke",
                (Op::Compact(_), Response::Answer(answer)) if answer.result.is_ok() => {
                    self.compactions_after_deletions += 1;
                    continue;
                }
                _ => continue,
            };
            self.deletions_sent += 1;
            if let Response::Answer(answer) = &operation.told {
                kinds.insert(answer.revision, kind);
                intervals.push((operation.invoked, operation.returned));
            }
        }
        for revision in 2..=pages.history.head() {
            let events = pages.history.at(revision).map_or(&[][..], |recorded| &recorded.events);
            let keys = GROUP_SIZE * events.iter().filter(|event| event.delete && is_grouped(&event.key)).count();
            if keys > 0 {
                let deletions = self.deletions.entry(kinds.get(&revision).copied().unwrap_or("response lost")).or_default();
                deletions.all += 1;
                deletions.large += usize::from(keys > LARGE_WRITE_KEYS);
                self.deleted_keys += keys;
            }
        }
        let is_concurrent = |read: &&Operation| intervals.iter().any(|(from, to)| read.invoked < *to && *from < read.returned);
        let is_checked = |read: &&Operation| read.client == group_reads::CLIENT && matches!(read.told, Response::Read(Ok(_)));
        self.reads_during_deletions = pages.operations.iter().filter(is_checked).filter(is_concurrent).count();
    }

    /// Returns the name of each kind of traffic of which the run checked nothing.
    pub fn missing(&self) -> Vec<&'static str> {
        let counts = [
            ("single-key read at an older revision", self.single_key_reads.older),
            ("range read at an older revision", self.range_reads.older),
            ("large deletion", self.deletions.values().map(|deletions| deletions.large).sum()),
            ("lease renewal", self.renewals_acknowledged),
        ];
        counts.into_iter().filter(|(_, count)| *count == 0).map(|(name, _)| name).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, reads) in [("single-key reads", &self.single_key_reads), ("range reads", &self.range_reads)] {
            let Reads { sent, checked, older, compacted } = reads;
            writeln!(
                f,
                "- {name} at a revision: {sent} sent, {checked} checked ({older} below the current revision), \
                 {compacted} rejected as compacted"
            )?;
        }
        let applied: usize = self.deletions.values().map(|deletions| deletions.all).sum();
        writeln!(
            f,
            "- bulk deletions: {} sent, {applied} applied and checked ({} keys), {} followed by a compaction, \
             {} concurrent reads checked",
            self.deletions_sent, self.deleted_keys, self.compactions_after_deletions, self.reads_during_deletions
        )?;
        for (kind, Deletions { all, large }) in &self.deletions {
            writeln!(f, "  - {kind}: {all}, of which {large} above {LARGE_WRITE_KEYS} keys")?;
        }
        writeln!(
            f,
            "- leases on one stream: {} granted, {} renewals sent, {} acknowledged and checked, {} leases expired",
            self.leases_granted, self.renewals_sent, self.renewals_acknowledged, self.leases_expired
        )
    }
}
