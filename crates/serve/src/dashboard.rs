//! The stream of updates to one open dashboard. An update holds everything that the
//! dashboard shows for one snapshot.
//!
//! The thread pool evaluates one update of a stream at a time, and each update is sent as a
//! server-sent event. A slow client gets the next update only after reading the previous one, so it
//! may skip snapshots. That loses nothing, because no update depends on an earlier one.

use crate::dispatch::ApiCall;
use crate::limits::{HTTP_LIVE_BACKEND_GAP, HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often a dashboard is updated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UpdateSchedule {
    /// The minimum time between updates.
    pub(super) min_gap: Duration,
    /// The maximum time between updates, even without a new snapshot.
    pub(super) max_gap: Duration,
}

impl UpdateSchedule {
    /// Returns the schedule for an engine's snapshot `interval`.
    ///
    /// If the listener serves rules, each rule evaluation wakes the stream. Without rules, the
    /// stream polls once per `interval`. In both cases, it waits at most `HTTP_LIVE_PATIENCE` for a
    /// new snapshot. However, updates are further apart if queries are forwarded to a remote server
    /// (`has_backend`).
    pub(super) fn new(interval: Option<Duration>, has_rules: bool, has_backend: bool) -> Self {
        let min_gap = if has_backend { HTTP_LIVE_BACKEND_GAP } else { HTTP_LIVE_GAP };
        let poll_interval = interval.unwrap_or(HTTP_LIVE_PATIENCE).min(HTTP_LIVE_PATIENCE);
        let max_gap = if has_rules { HTTP_LIVE_PATIENCE } else { poll_interval };
        UpdateSchedule { min_gap, max_gap: max_gap.max(min_gap) }
    }
}

pub(super) struct DashboardStream {
    /// The request that is repeated to produce each update. `None` while the pool is evaluating it.
    pub(super) next_call: Option<ApiCall>,
    /// When the last update was requested.
    pub(super) last_update_at: Instant,
    /// The sequence number of the engine's latest snapshot at `last_update_at`.
    pub(super) generation: Option<u64>,
    /// While this guard is held, each rule evaluation wakes the listener. `None` without rules.
    pub(super) _guard: Option<Arc<()>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stream_without_rules_polls_at_the_snapshot_interval() {
        let schedule = |ms, has_rules, has_backend| {
            let schedule =
                UpdateSchedule::new(Some(Duration::from_millis(ms)), has_rules, has_backend);
            (schedule.min_gap, schedule.max_gap)
        };
        assert_eq!(schedule(1_000, true, false), (HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE));
        assert_eq!(schedule(1_000, false, false), (HTTP_LIVE_GAP, Duration::from_secs(1)));
        assert_eq!(schedule(10, false, false), (HTTP_LIVE_GAP, HTTP_LIVE_GAP));
        assert_eq!(schedule(60_000, false, false), (HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE));
        assert_eq!(schedule(1_000, true, true), (HTTP_LIVE_BACKEND_GAP, HTTP_LIVE_BACKEND_GAP));
    }
}
