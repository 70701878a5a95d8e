//! Decides when a fleet takes a snapshot before the next periodic one, so that alerts fire on time.
//!
//! A snapshot and its evaluation of the rules cost time for every target, and in a large fleet some
//! target is always changing. Extra snapshots are therefore further apart the more targets there are.

use std::collections::BTreeMap;
use std::time::Duration;

use tachometer::source::SourceStatus;

/// The least time between a snapshot and an extra one, for each target.
const GAP_PER_TARGET: Duration = Duration::from_millis(15);
/// The first snapshot shows a change. The second has the series and rules that the fleet derives from it.
const SNAPSHOTS_PER_CHANGE: u8 = 2;
/// A target's alerts change up to this many failed scrapes in a row, after which it is stale.
const TELLING_FAILURES: u64 = 4;

#[derive(Debug, Default)]
pub(super) struct Pacing {
    targets: BTreeMap<String, Failures>,
    owed_snapshots: u8,
}

#[derive(Clone, Copy, Debug)]
struct Failures {
    /// The target's total when it was last up.
    earlier: u64,
    /// At most [`TELLING_FAILURES`].
    in_a_row: u64,
}

impl Pacing {
    /// Notes the state of the `targets`.
    pub(super) fn update(&mut self, targets: &[SourceStatus]) {
        let mut previous = std::mem::take(&mut self.targets);
        let mut has_changed = false;
        for target in targets.iter().filter(|target| target.polls > 0) {
            let last = previous.remove(&target.name);
            let earlier = if target.up { target.failures } else { last.map_or(0, |it| it.earlier) };
            let in_a_row = target.failures.saturating_sub(earlier).min(TELLING_FAILURES);
            has_changed |= last.is_none_or(|last| last.in_a_row != in_a_row);
            self.targets.insert(target.name.clone(), Failures { earlier, in_a_row });
        }
        if has_changed || !previous.is_empty() {
            self.owed_snapshots = SNAPSHOTS_PER_CHANGE;
        }
    }

    /// Returns whether to take a snapshot now, when the latest is `age` old. One is wanted after a
    /// change, and while a target is down and `has_due_alert`.
    pub(super) fn takes_snapshot(
        &mut self,
        age: Duration,
        has_due_alert: impl FnOnce() -> bool,
    ) -> bool {
        let gap = GAP_PER_TARGET * self.targets.len() as u32;
        // Updates are further apart than the gap of a small fleet anyway.
        if gap > super::watcher::UPDATE_INTERVAL && age < gap {
            return false;
        }
        if self.owed_snapshots > 0 {
            self.owed_snapshots -= 1;
            return true;
        }
        self.targets.values().any(|failures| failures.in_a_row > 0) && has_due_alert()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds of the extra snapshots in a minute with a periodic one every 15 s. Of
    /// `count` targets, the first fails once in each second for which `fails` is true.
    fn extra_snapshots(count: usize, fails: impl Fn(u64) -> bool) -> Vec<u64> {
        let mut targets = vec![SourceStatus::default(); count];
        for (index, target) in targets.iter_mut().enumerate() {
            (target.name, target.polls, target.up) = (index.to_string(), 1, true);
        }
        let (mut pacing, mut latest, mut seconds) = (Pacing::default(), 0, Vec::new());
        for second in 0..60_u64 {
            if second.is_multiple_of(15) {
                latest = second;
            }
            targets[0].up = !fails(second);
            targets[0].failures += u64::from(fails(second));
            pacing.update(&targets);
            if pacing.takes_snapshot(Duration::from_secs(second - latest), || false) {
                latest = second;
                seconds.push(second);
            }
        }
        seconds
    }

    #[test]
    fn a_small_fleet_shows_each_step_of_a_failure_at_once() {
        assert_eq!(extra_snapshots(3, |second| second >= 20), [0, 1, 20, 21, 22, 23, 24]);
    }

    #[test]
    fn flapping_costs_a_large_fleet_few_snapshots() {
        let flaps = |second: u64| second.is_multiple_of(2);
        assert_eq!(extra_snapshots(600, flaps), [9, 24, 39, 54]);
        assert!(extra_snapshots(1_000, flaps).is_empty());
    }
}
