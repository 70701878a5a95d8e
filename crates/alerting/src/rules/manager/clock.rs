//! Chooses the time of each evaluation on the rule thread.
//!
//! While a snapshot is overdue, rules are evaluated at the current time. When the snapshot arrives,
//! it carries the earlier time at which the engine began to take it. An evaluation at that earlier
//! time would be mistaken for a backward step of the clock, and the times of all alerts would be
//! shifted. Such a snapshot is evaluated one millisecond after the previous evaluation instead.

use crate::rules::evaluate::duration_to_ms;
use tachometer_support::defaults::HISTORY_GAP;

#[derive(Debug, Default)]
pub(super) struct EvaluationClock {
    /// The time of the last evaluation, if it is later than the time of the last snapshot.
    time_ahead_of_snapshot_ms: Option<i64>,
}

impl EvaluationClock {
    /// Records an evaluation at `now_ms` for which no snapshot arrived, and returns `now_ms`.
    pub(super) fn without_snapshot(&mut self, now_ms: i64) -> i64 {
        *self.time_ahead_of_snapshot_ms.insert(now_ms)
    }

    /// Returns the time at which to evaluate a snapshot that was taken at `time_ms`.
    pub(super) fn with_snapshot(&mut self, time_ms: i64) -> i64 {
        // If the snapshot precedes the last evaluation by `HISTORY_GAP` or more, assume that the
        // clock really was set back, and use the snapshot's time.
        let is_late =
            |last: &i64| (0..duration_to_ms(HISTORY_GAP)).contains(&last.saturating_sub(time_ms));
        self.time_ahead_of_snapshot_ms =
            self.time_ahead_of_snapshot_ms.filter(is_late).map(|last| last + 1);
        self.time_ahead_of_snapshot_ms.unwrap_or(time_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_snapshots_do_not_move_the_evaluation_time_backwards() {
        let mut clock = EvaluationClock::default();
        assert_eq!(clock.with_snapshot(1_000), 1_000);
        assert_eq!(clock.without_snapshot(5_000), 5_000);
        let evaluated = [2_000, 4_990, 6_000, 5_900].map(|time| clock.with_snapshot(time));
        assert_eq!(evaluated, [5_001, 5_002, 6_000, 5_900]);
    }

    #[test]
    fn the_evaluation_time_follows_a_clock_change() {
        let mut clock = EvaluationClock::default();
        clock.without_snapshot(1_000 + duration_to_ms(HISTORY_GAP));
        assert_eq!([1_000, 2_000].map(|time| clock.with_snapshot(time)), [1_000, 2_000]);
    }
}
