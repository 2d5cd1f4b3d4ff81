//! Clears the NOSPACE alarm once the store is well below its quota again. An alarm that a client
//! raised stays until a client clears it.

use crate::node::{NodeHandle, ProposeError};
use quorate_proto::entry::{Alarm, AlarmAction, AlarmKind, Command, command::Op};
use std::time::Duration;

/// How often the usage is looked at.
const EVERY: Duration = Duration::from_secs(1);
/// Part of the quota, in percent, at or below which the alarm is cleared: far enough below it not to come back with the next write.
const LOW_WATER: u64 = 90;

/// Every member tracks the usage, because any of them may become the leader.
struct Watch {
    quota: u64,
    /// The highest usage since the alarm was last off. An alarm from before the start has the maximum.
    peak: u64,
}

impl Watch {
    /// Records `usage`. Returns true if the `alarm` is on and space has become free since it was raised.
    fn look(&mut self, usage: u64, alarm: bool) -> bool {
        self.peak = if alarm { self.peak.max(usage) } else { usage };
        usage < self.peak && usage <= self.quota / 100 * LOW_WATER
    }
}

/// Runs until the node stops.
pub async fn run(node: NodeHandle, quota: Option<u64>, protection: Option<bool>) {
    let quota = quota.unwrap_or(u64::MAX);
    let (mut watch, mut ticks) = (Watch { quota, peak: u64::MAX }, tokio::time::interval(EVERY));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let usage = node.store().quota_usage();
        let has_alarm = node.shared().has_automatic_nospace_alarm();
        // Quota protection replaces the alarm, which an older build or a restored backup may have left.
        let is_due = watch.look(usage, has_alarm) || (has_alarm && crate::quota_protection::is_on(protection, node.store()));
        if !is_due || !node.status().is_leader {
            continue;
        }
        let mut alarm = Alarm { member: 0, ..Default::default() };
        alarm.set_action(AlarmAction::Clear);
        alarm.set_kind(AlarmKind::Nospace);
        match node.propose(Command { op: Some(Op::Alarm(alarm)) }).await {
            Ok(_) => tracing::info!(
                usage,
                quota,
                "{}",
                if usage < quota {
                    "disk space is available again; cleared the no-space alarm"
                } else {
                    "cleared the no-space alarm"
                }
            ),
            Err(ProposeError::Stopped) => return,
            Err(e) => tracing::warn!(error = %e, "cannot clear the no-space alarm"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarm_is_cleared_after_space_became_free_or_a_restart() {
        let mut watch = Watch { quota: 1000, peak: u64::MAX };
        for (usage, alarm, clears) in [
            (100, true, true),
            (100, false, false),
            (950, false, false),
            (1000, true, false),
            (901, true, false),
            (900, true, true),
            (900, true, true),
            (800, false, false),
            // One large write did not fit.
            (800, true, false),
            (700, true, true),
        ] {
            assert_eq!(watch.look(usage, alarm), clears, "{usage} {alarm}");
        }
    }
}
