//! The stream of updates, or *ticks*, to one open dashboard. A tick holds everything that the
//! dashboard shows for one snapshot.
//!
//! The thread pool evaluates one tick of a stream at a time, and each tick is sent as a server-sent
//! event. A slow client gets the next tick only after reading the previous one, so it may skip
//! snapshots. That loses nothing, because no tick depends on an earlier one.

use crate::calls::Call;
use crate::events::Events;
use crate::service::Service;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_support::limits::{HTTP_LIVE_BACKEND_GAP, HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE};

/// The time between ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pace {
    /// The minimum time between ticks.
    pub(super) min_gap: Duration,
    /// The maximum time between ticks, even without a new snapshot.
    pub(super) max_gap: Duration,
}

impl Pace {
    /// Returns the pace for an engine's snapshot `interval`. If the listener serves rules, each
    /// rule evaluation wakes the stream. Without rules, the stream polls once per `interval`, or
    /// once per `HTTP_LIVE_PATIENCE` if that is shorter. Ticks are further apart if queries are
    /// forwarded to a remote server (`has_backend`).
    pub(super) fn new(interval: Option<Duration>, has_rules: bool, has_backend: bool) -> Pace {
        let min_gap = if has_backend { HTTP_LIVE_BACKEND_GAP } else { HTTP_LIVE_GAP };
        let poll_interval = interval.unwrap_or(HTTP_LIVE_PATIENCE).min(HTTP_LIVE_PATIENCE);
        let max_gap = if has_rules { HTTP_LIVE_PATIENCE } else { poll_interval };
        Pace { min_gap, max_gap: max_gap.max(min_gap) }
    }
}

pub(super) struct LiveStream {
    /// The request that is repeated to produce each tick. `None` while the pool is evaluating it.
    pub(super) next_call: Option<Call>,
    /// When the last tick was requested.
    pub(super) last_tick: Instant,
    /// The sequence number of the engine's latest snapshot at `last_tick`.
    pub(super) generation: Option<u64>,
    /// Makes each rule evaluation wake the listener.
    _dashboard_guard: Option<Arc<()>>,
}

impl LiveStream {
    pub(super) fn new(call: Call, now: Instant, service: &Service) -> LiveStream {
        LiveStream {
            next_call: Some(call),
            last_tick: now,
            _dashboard_guard: service.events.as_deref().map(Events::dashboard_guard),
            generation: service.generation(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stream_without_rules_polls_at_the_snapshot_interval() {
        let pace = |ms, has_rules, has_backend| {
            let pace = Pace::new(Some(Duration::from_millis(ms)), has_rules, has_backend);
            (pace.min_gap, pace.max_gap)
        };
        assert_eq!(pace(1_000, true, false), (HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE));
        assert_eq!(pace(1_000, false, false), (HTTP_LIVE_GAP, Duration::from_secs(1)));
        assert_eq!(pace(10, false, false), (HTTP_LIVE_GAP, HTTP_LIVE_GAP));
        assert_eq!(pace(60_000, false, false), (HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE));
        assert_eq!(pace(1_000, true, true), (HTTP_LIVE_BACKEND_GAP, HTTP_LIVE_BACKEND_GAP));
    }
}
