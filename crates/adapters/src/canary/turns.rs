//! Counts the turns of a canary. A turn opens an attempt, unless one is still open.

// The functions are `#[inline]` so that only a crate that starts a canary compiles them.

use super::latency::Latency;
use std::sync::Arc;
use std::time::Instant;
use tachometer_catalogue::canary::CanaryMetrics;
use tachometer_engine::{Counter, Error, Histogram, Registry};

/// Dropping this ends the canary's series.
#[derive(Debug)]
pub(super) struct Turns {
    latency: Arc<Latency>,
    open_since: Option<Instant>,
    ok: Counter,
    error: Counter,
    late: Counter,
    hanging: Counter,
    duration: Histogram,
}

impl Turns {
    #[inline]
    pub(super) fn register(
        registry: &Registry,
        name: &str,
        latency: Arc<Latency>,
    ) -> Result<Turns, Error> {
        let metrics = CanaryMetrics::register(registry)?;
        Ok(Turns {
            latency,
            open_since: None,
            ok: metrics.requests.member([name, "ok"]),
            error: metrics.requests.member([name, "error"]),
            late: metrics.requests.member([name, "late"]),
            hanging: metrics.requests.member([name, "hanging"]),
            duration: metrics.request_duration.member([name]),
        })
    }

    #[inline]
    pub(super) fn is_idle(&self) -> bool {
        self.open_since.is_none()
    }

    /// Begins a turn.
    #[inline]
    pub(super) fn begin(&mut self, now: Instant) {
        match self.open_since {
            None => self.open_since = Some(now),
            Some(start) if now - start > self.latency.get() => self.hanging.inc(),
            Some(_) => {}
        }
    }

    #[inline]
    pub(super) fn end_attempt(&mut self, now: Instant, is_served: bool) {
        let Some(start) = self.open_since.take() else { return };
        if !is_served {
            self.error.inc();
            return;
        }
        let duration = now - start;
        self.duration.record_duration(duration);
        if duration > self.latency.get() {
            self.late.inc();
        } else {
            self.ok.inc();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::canary::expect_latency;
    use std::time::Duration;

    /// Plays attempts that each take some milliseconds and are served or not, with a turn each 500 ms.
    /// Returns the counts of `ok`, `error`, `late` and `hanging`.
    fn play(latency: &Arc<Latency>, attempts: &[(u64, bool)]) -> [u64; 4] {
        let registry = Registry::new();
        let mut turns = Turns::register(&registry, "write", latency.clone()).unwrap();
        let mut now = Instant::now();
        for &(millis, is_served) in attempts {
            let end = now + Duration::from_millis(millis);
            while now < end {
                turns.begin(now);
                now += Duration::from_millis(500);
            }
            turns.end_attempt(end, is_served);
            assert!(turns.is_idle(), "no missed turn is made up for");
        }
        let snapshot = test_support::manual_engine(&registry).refresh();
        ["ok", "error", "late", "hanging"].map(|result| {
            let labels = [("canary", "write"), ("result", result)];
            snapshot.counter_with("canary_requests_total", &labels).unwrap()
        })
    }

    #[test]
    fn each_turn_counts_once() {
        let latency = Latency::new(&Registry::new(), None);
        assert_eq!(play(&latency, &[]), [0; 4]);
        assert_eq!(play(&latency, &[(250, true), (251, true), (1, false)]), [1, 1, 1, 0]);
        assert_eq!(play(&latency, &[(10_000, true), (1, true)]), [1, 0, 1, 19]);
        assert_eq!(play(&latency, &[(10_000, false)]), [0, 1, 0, 19]);
    }

    #[test]
    fn the_expected_latency_applies_in_every_scope_unless_a_canary_has_its_own() {
        let registry = Registry::new();
        let shared = Latency::new(&registry.scope([("group", "7")]).unwrap(), None);
        let own = Latency::new(&registry, Some(Duration::from_millis(1_200)));
        expect_latency(&registry, Duration::from_secs(2));
        assert_eq!(play(&shared, &[(1_900, true)]), [1, 0, 0, 0]);
        assert_eq!(play(&own, &[(1_900, true)]), [0, 0, 1, 1]);
    }
}
