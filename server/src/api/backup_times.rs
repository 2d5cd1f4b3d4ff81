//! Splits the rows of the backup stream by the time of their writes.

use quorate_proto::backup::{Delta, Row, SideRow};

use crate::state::time_marks::{TimeMark, lease_granted_ms};

/// Returns one delta for the rows between each two `marks`. `end` is the delta that would hold all `rows`.
pub(super) fn split(rows: impl Iterator<Item = Row>, marks: &[TimeMark], end: &Delta) -> Vec<Delta> {
    let (mut deltas, mut current) = (Vec::<Delta>::new(), None);
    for row in rows {
        let next = marks.partition_point(|mark| mark.revision < row.main);
        match deltas.last_mut() {
            Some(delta) if current == Some(next) => delta.rows.push(row),
            _ => deltas.push(Delta {
                revision: marks.get(next).map_or(end.revision, |mark| mark.revision.min(end.revision)),
                time_ms: marks.get(next).map_or(end.time_ms, |mark| mark.until_ms.min(end.time_ms)),
                earliest_ms: Some(marks[..next].last().map_or(0, |mark| mark.next_ms)),
                rows: vec![row],
                ..end.clone()
            }),
        }
        current = Some(next);
    }
    deltas
}

/// The leases among the side rows that follow a backlog. A restore to a point inside the backlog needs them earlier.
pub(super) struct GrantedLeases(Vec<(i64, SideRow)>);

impl GrantedLeases {
    pub fn of(side: &[SideRow]) -> Self {
        let leases = side.iter().filter(|row| !row.gone);
        let mut leases: Vec<_> = leases.filter_map(|row| Some((lease_granted_ms(&row.key, &row.value)?, row.clone()))).collect();
        leases.sort_by_key(|(granted_at_ms, _)| std::cmp::Reverse(*granted_at_ms));
        Self(leases)
    }

    /// Removes and returns the leases that were granted by `time_ms`.
    pub fn take_until(&mut self, time_ms: i64) -> Vec<SideRow> {
        std::iter::from_fn(|| self.0.pop_if(|(granted_at_ms, _)| *granted_at_ms <= time_ms)).map(|(_, row)| row).collect()
    }
}
