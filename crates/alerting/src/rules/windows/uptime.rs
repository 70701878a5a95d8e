//! Tracks when the evaluation of rules began, and when it resumed after downtime, such as a stopped
//! process, a suspended machine or an engine that took no snapshots.

use crate::rules::evaluate::duration_to_ms;
use std::collections::VecDeque;
use std::time::Duration;

/// Up to this time between evaluations, a snapshot is merely late.
const MIN_DOWNTIME_MS: i64 = 3_000;
/// The number of resumptions that are remembered. Only the latest few matter to any window.
const MAX_RESUMPTIONS: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Uptime {
    /// The times of the first evaluation and of each one that followed downtime, in order.
    resumptions_ms: VecDeque<i64>,
    /// The time of the last evaluation, and the last two distances between evaluations.
    last: Option<(i64, [i64; 2])>,
    interval_ms: i64,
}

impl Uptime {
    /// Records an evaluation with new data, by a caller that evaluates about once per `interval`.
    pub(crate) fn advance_to(&mut self, now_ms: i64, interval: Duration) {
        // This interval only makes every group due for the final evaluation.
        if interval != Duration::MAX {
            self.interval_ms = duration_to_ms(interval);
        }
        let (last_ms, [last_step_ms, earlier_step_ms]) = self.last.unwrap_or((now_ms, [0; 2]));
        let step_ms = now_ms.saturating_sub(last_ms);
        // One pause does not make the next one usual. Without a stated interval, one step must do.
        let is_stated = self.interval_ms > 0;
        let usual_ms = if is_stated {
            last_step_ms.min(earlier_step_ms).max(self.interval_ms)
        } else {
            last_step_ms
        };
        if self.last.is_none() || step_ms > usual_ms.saturating_mul(2).max(MIN_DOWNTIME_MS) {
            if self.resumptions_ms.len() == MAX_RESUMPTIONS {
                self.resumptions_ms.pop_front();
            }
            self.resumptions_ms.push_back(now_ms);
        } else if step_ms < 0 {
            // The clock was set back.
            for time_ms in &mut self.resumptions_ms {
                *time_ms = time_ms.saturating_add(step_ms);
            }
        }
        self.last = Some((now_ms, [step_ms, last_step_ms]));
    }

    /// The time between evaluations, or 0 if the caller has not stated it.
    pub(super) fn interval_ms(&self) -> i64 {
        self.interval_ms
    }

    /// Returns the end of the latest downtime that counts for a window of `length_ms`.
    ///
    /// A process that pauses again and again never fills the window. After twice its length, the
    /// pauses therefore count as the way in which the process runs, and no longer delay alerts.
    pub(super) fn resumed_ms(&self, length_ms: i64) -> i64 {
        let Some(&latest_ms) = self.resumptions_ms.back() else { return i64::MAX };
        let mut first_ms = latest_ms;
        for &time_ms in self.resumptions_ms.iter().rev() {
            if first_ms.saturating_sub(time_ms) > length_ms {
                break;
            }
            first_ms = time_ms;
        }
        let is_habit = latest_ms.saturating_sub(first_ms) > length_ms.saturating_mul(2);
        if is_habit { first_ms } else { latest_ms }
    }
}
