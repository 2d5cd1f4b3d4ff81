//! Splits the rows of the backup stream by the time of their writes.

use quorate_proto::backup::{Delta, Row};
use quorate_proto::segment::TIME_RESOLUTION_MS;

use crate::state::time_marks::TimeMark;

/// Returns one delta for the rows between each two `marks`. `end` is the delta that would hold all `rows`.
pub(super) fn split(rows: impl Iterator<Item = Row>, marks: &[TimeMark], end: &Delta) -> Vec<Delta> {
    let (mut deltas, mut current) = (Vec::<Delta>::new(), None);
    for row in rows {
        let next = marks.partition_point(|mark| mark.revision < row.main);
        match deltas.last_mut() {
            Some(delta) if current == Some(next) => delta.rows.push(row),
            _ => deltas.push(Delta {
                revision: marks.get(next).map_or(end.revision, |mark| mark.revision.min(end.revision)),
                time_ms: marks.get(next).map_or(end.time_ms, |mark| time_of(mark, end.time_ms)),
                earliest_ms: Some(marks[..next].last().map_or(0, |mark| mark.next_ms)),
                rows: vec![row],
                ..end.clone()
            }),
        }
        current = Some(next);
    }
    deltas
}

/// Returns the time of the revisions that end at `mark`. `clock_ms` is the entry clock, read after those revisions.
///
/// The clock is the tighter bound if it is in the mark's interval. If it is further behind, it has stepped back.
pub(super) fn time_of(mark: &TimeMark, clock_ms: i64) -> i64 {
    if mark.until_ms.saturating_sub(clock_ms) < TIME_RESOLUTION_MS { mark.until_ms.min(clock_ms) } else { mark.until_ms }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_keep_their_own_times_after_the_clock_stepped_back() {
        const YEAR: i64 = 31_536_000_000;
        let marks = [(2, 10_000, 20_000), (3, 20_000, YEAR), (4, YEAR, 30_000), (5, 30_100, 40_000)];
        let marks = marks.map(|(revision, until_ms, next_ms)| TimeMark { revision, until_ms, next_ms });
        let rows = (2..=5).map(|main| Row { main, ..Row::default() });
        let deltas = split(rows, &marks, &Delta { revision: 5, time_ms: 30_050, ..Delta::default() });
        let times: Vec<_> = deltas.iter().map(|delta| (delta.revision, delta.earliest_ms.unwrap(), delta.time_ms)).collect();
        assert_eq!(times, [(2, 0, 10_000), (3, 20_000, 20_000), (4, YEAR, YEAR), (5, 30_000, 30_050)]);
    }
}
