//! One viewer's stream of *ticks*. A tick holds everything that the dashboard shows for one
//! snapshot.
//!
//! The pool evaluates one tick at a time, and each is sent as a server-sent event. A slow viewer
//! gets the next tick only after reading the previous one. Every tick is complete, so skipping
//! snapshots loses nothing.

use super::calls::Call;
use super::response::Outbox;
use super::service::{Body, Reply};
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
    /// rule evaluation wakes the stream. Without rules, the stream polls once per `interval`.
    pub(super) fn new(interval: Option<Duration>, has_rules: bool, uses_backend: bool) -> Pace {
        let min_gap = if uses_backend { HTTP_LIVE_BACKEND_GAP } else { HTTP_LIVE_GAP };
        let poll_interval = interval.unwrap_or(HTTP_LIVE_PATIENCE).min(HTTP_LIVE_PATIENCE);
        let max_gap = if has_rules { HTTP_LIVE_PATIENCE } else { poll_interval };
        Pace { min_gap, max_gap: max_gap.max(min_gap) }
    }
}

pub(super) struct LiveStream {
    pub(super) call: Call,
    pub(super) out: Outbox,
    /// Set while a tick is being evaluated. Dropping it cancels the evaluation.
    pub(super) in_flight: Option<Arc<()>>,
    /// When the last tick was requested, and for which snapshot generation.
    pub(super) last_tick: (Instant, Option<u64>),
}

impl LiveStream {
    /// Queues a tick, or an error response in its place, for sending.
    pub(super) fn push(&mut self, tick: &Reply) {
        self.in_flight = None;
        let out = self.out.text();
        out.extend_from_slice(b"event: tick\ndata: ");
        // The JSON is a single line, because newlines in strings are escaped.
        if let Body::Text(text) = &tick.body {
            out.extend_from_slice(text.as_bytes());
        }
        out.extend_from_slice(b"\n\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stream_without_rules_polls_at_the_snapshot_interval() {
        let pace = |ms, has_rules, uses_backend| {
            let pace = Pace::new(Some(Duration::from_millis(ms)), has_rules, uses_backend);
            (pace.min_gap, pace.max_gap)
        };
        assert_eq!(pace(1_000, true, false), (HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE));
        assert_eq!(pace(1_000, false, false), (HTTP_LIVE_GAP, Duration::from_secs(1)));
        assert_eq!(pace(10, false, false), (HTTP_LIVE_GAP, HTTP_LIVE_GAP));
        assert_eq!(pace(60_000, false, false), (HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE));
        assert_eq!(pace(1_000, true, true), (HTTP_LIVE_BACKEND_GAP, HTTP_LIVE_BACKEND_GAP));
    }
}
