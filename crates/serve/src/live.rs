//! A viewer's stream of the live page. The pool evaluates its ticks, one at a time, and they are sent as server-sent events. A viewer who
//! reads slowly gets the next tick after the last was read: a tick has all values, so none is missed.

use super::calls::Call;
use super::response::Outbox;
use super::site::{Body, Reply};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_limits::{HTTP_LIVE_BACKEND_GAP, HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE};

/// The time between ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pace {
    /// Not more often than this.
    pub(super) gap: Duration,
    /// Not less often than this, whether there is a new generation or not.
    pub(super) patience: Duration,
}

impl Pace {
    /// For an engine with this interval. Without evaluations to wake it, a stream looks as often as there should be generations.
    pub(super) fn of(interval: Option<Duration>, is_woken: bool, is_elsewhere: bool) -> Pace {
        let gap = if is_elsewhere { HTTP_LIVE_BACKEND_GAP } else { HTTP_LIVE_GAP };
        let by_itself = interval.unwrap_or(HTTP_LIVE_PATIENCE).min(HTTP_LIVE_PATIENCE);
        let patience = if is_woken { HTTP_LIVE_PATIENCE } else { by_itself };
        Pace { gap, patience: patience.max(gap) }
    }
}

pub(super) struct LiveStream {
    pub(super) call: Call,
    pub(super) out: Outbox,
    /// While a tick is being made: without it, whoever makes it stops.
    pub(super) asked: Option<Arc<()>>,
    /// When the last tick was asked for, and for which generation.
    pub(super) last: (Instant, Option<u64>),
}

impl LiveStream {
    /// Adds a tick, or the error in its place, to what is sent.
    pub(super) fn push(&mut self, tick: &Reply) {
        self.asked = None;
        let out = self.out.text();
        out.extend_from_slice(b"event: tick\ndata: ");
        // JSON of one line: line ends within texts are escaped.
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
    fn a_stream_without_rules_looks_as_often_as_there_are_generations() {
        let pace = |ms, woken, elsewhere| {
            let pace = Pace::of(Some(Duration::from_millis(ms)), woken, elsewhere);
            (pace.gap, pace.patience)
        };
        assert_eq!(pace(1_000, true, false), (HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE));
        assert_eq!(pace(1_000, false, false), (HTTP_LIVE_GAP, Duration::from_secs(1)));
        assert_eq!(pace(10, false, false), (HTTP_LIVE_GAP, HTTP_LIVE_GAP));
        assert_eq!(pace(60_000, false, false), (HTTP_LIVE_GAP, HTTP_LIVE_PATIENCE));
        assert_eq!(pace(1_000, true, true), (HTTP_LIVE_BACKEND_GAP, HTTP_LIVE_BACKEND_GAP));
    }
}
