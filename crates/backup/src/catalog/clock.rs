//! Finds the times that a wrong clock produced, from the steps backward in a sequence of times.

use quorate_client::proto::segment::MAX_CLOCK_SKEW_MS;

/// Replaces with 0 each of `times` that may come from a wrong clock. `times` are in the order of their events,
/// and 0 means undated.
///
/// After a step backward, either the overlapping times before the step were ahead, or those after it are behind.
/// A wrong clock still ticks at the right rate, so the wrong side must fit between its right neighbours. If only one
/// side fits, the other one is kept. Otherwise both are discarded, unless the sequence ends before the clock has
/// caught up: then the earlier side is kept in doubt, and the result is the time that the clock stepped back to.
pub(super) fn discard_wrong_times(times: &mut [i64]) -> Option<i64> {
    let dated: Vec<usize> = (0..times.len()).filter(|at| times[*at] != 0).collect();
    let is_behind = |time: i64, reference: i64| time < reference.saturating_sub(MAX_CLOCK_SKEW_MS);
    let (mut kept, mut next) = (Vec::<usize>::new(), 0);
    while let Some(&at) = dated.get(next) {
        let (low, high) = (times[at], kept.last().map_or(0, |last| times[*last]));
        if !is_behind(low, high) {
            kept.push(at);
            next += 1;
            continue;
        }
        let cut = kept.iter().rposition(|earlier| !is_behind(low, times[*earlier])).map_or(0, |right| right + 1);
        let overlaps = |pair: &&[usize]| is_behind(times[pair[1]], high) && !is_behind(times[pair[1]], times[pair[0]]);
        let end = next + 1 + dated[next..].windows(2).take_while(overlaps).count();
        let (earlier_ms, later_ms) = (high - times[kept[cut]], times[dated[end - 1]] - low);
        let later_fits = dated.get(end).is_some_and(|after| !is_behind(times[*after] - high, later_ms));
        let earlier_fits = match kept[..cut].last() {
            Some(before) => !is_behind(low - times[*before], earlier_ms),
            // The sequence may have begun with a wrong clock.
            None => !later_fits && earlier_ms <= later_ms,
        };
        if !earlier_fits && end == dated.len() {
            dated[next..].iter().for_each(|wrong| times[*wrong] = 0);
            return Some(low);
        }
        if earlier_fits || !later_fits {
            kept.drain(cut..).for_each(|wrong| times[wrong] = 0);
        }
        if later_fits || !earlier_fits {
            dated[next..end].iter().for_each(|wrong| times[*wrong] = 0);
            next = end;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_side_that_can_be_wrong_is_discarded() {
        for (seconds, expected) in [
            (&[10, 20, 19, 0, 30][..], &[10, 20, 19, 0, 30][..]),
            (&[10, 20, 1000, 1005, 30], &[10, 20, 0, 0, 30]),
            (&[10, 20, 1000, 30, 500, 998, 1003], &[10, 20, 0, 30, 500, 998, 1003]),
            (&[100, 110, 20, 25, 120], &[100, 110, 0, 0, 120]),
            (&[1000, 1005, 30, 40], &[0, 0, 30, 40]),
            (&[10, 1000, 20, 500, 30], &[10, 0, 20, 0, 30]),
            // Both sides fit, or neither does.
            (&[10, 100, 110, 50, 120], &[10, 0, 0, 0, 120]),
            (&[10, 20, 30, 40, 21, 31, 41], &[10, 20, 0, 0, 0, 0, 41]),
            (&[100, 110, 20], &[100, 110, 0]),
        ] {
            let mut times: Vec<i64> = seconds.iter().map(|second| second * 1000).collect();
            let doubt = super::discard_wrong_times(&mut times);
            assert_eq!(doubt, (seconds == [100, 110, 20]).then_some(20_000), "{seconds:?}");
            assert_eq!(times.iter().map(|time| time / 1000).collect::<Vec<_>>(), expected, "{seconds:?}");
        }
    }
}
