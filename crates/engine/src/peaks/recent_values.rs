//! The values that a histogram has recorded within a sliding window, for its recent quantiles.

use crate::HistogramSnapshot;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The number of steps in which the window moves by its length.
const STEPS: u32 = 3;

/// The snapshots of one step.
#[derive(Debug)]
struct Step {
    first_at: Duration,
    last_at: Duration,
    /// The histogram without the values of this step and later ones. `None` if it was empty.
    before: Option<Arc<HistogramSnapshot>>,
}

/// The steps in which a histogram had new values, oldest first. A value stays for the length of the
/// window, plus at most one step.
#[derive(Debug, Default)]
pub(super) struct RecentValues(VecDeque<Step>);

impl RecentValues {
    /// Notes that the snapshot at `now` has values that the histogram `before` lacks.
    pub(super) fn add(
        &mut self,
        now: Duration,
        window: Duration,
        before: Option<Arc<HistogramSnapshot>>,
    ) {
        match self.0.back_mut() {
            Some(step) if now.saturating_sub(step.first_at) < window / STEPS => step.last_at = now,
            _ => self.0.push_back(Step { first_at: now, last_at: now, before }),
        }
    }

    /// Moves the window to `now`, and returns whether values have left it.
    pub(super) fn expire(&mut self, now: Duration, window: Duration) -> bool {
        let len = self.0.len();
        self.0.retain(|step| now.saturating_sub(step.last_at) <= window);
        self.0.len() < len
    }

    /// Returns the values of the histogram `current` that are in the window. Returns `None` if there
    /// are none.
    pub(super) fn of(&self, current: &HistogramSnapshot) -> Option<HistogramSnapshot> {
        match &self.0.front()?.before {
            Some(before) => current.since(before).ok(),
            None => Some(current.clone()),
        }
    }
}
