//! Whether the engine makes snapshots on time, by the monotonic clock.

use super::check::millis;
use std::time::Duration;
use tachometer_engine::Moment;
use tachometer_engine::diagnostics::Degradation;
use tachometer_engine::resources::Processor;
use tachometer_engine::runtime::{EngineHandle, LATE_INTERVALS, Vital};

#[derive(Clone, Debug)]
pub(super) struct Vitals {
    pub(super) now: Moment,
    pub(super) vital: Vital,
    pub(super) interval: Duration,
    /// The latest generation; `None` before the first, and once the engine is gone.
    pub(super) generation: Option<u64>,
    pub(super) age: Option<Duration>,
    by_hand: bool,
    pub(super) degradations: Vec<Degradation>,
    /// The time between rule evaluations that the CPU budget imposes, or zero.
    pub(super) rules_step: Duration,
}

impl Vitals {
    pub(super) fn of(engine: &EngineHandle) -> Vitals {
        let (now, latest, interval) = (engine.now(), engine.latest(), engine.interval());
        let shown = latest.generation() > 0;
        let cut_at = latest.elapsed();
        let mut vital = engine.vital();
        let by_hand = vital == Vital::ByHand;
        // An engine that is driven by hand is on time for as long as somebody drives it.
        if by_hand && shown && Vitals::is_late(now.elapsed, cut_at, interval) {
            vital = Vital::Late(now.elapsed.saturating_sub(cut_at).saturating_sub(interval));
        }
        Vitals {
            now,
            vital,
            interval,
            generation: shown.then(|| latest.generation()),
            age: shown.then(|| now.elapsed.saturating_sub(cut_at)),
            by_hand,
            degradations: engine.degradations(),
            rules_step: if by_hand { Duration::ZERO } else { Processor::now().rules_step },
        }
    }

    pub(super) fn gone(now: Moment, interval: Duration) -> Vitals {
        let vital = Vital::Stopped;
        let (degradations, rules_step) = (Vec::new(), Duration::ZERO);
        Vitals {
            now,
            vital,
            interval,
            generation: None,
            age: None,
            by_hand: false,
            degradations,
            rules_step,
        }
    }

    /// Whether what happens `every` so often, and did so last at `last`, is overdue by so much that it counts as ill. All
    /// times are the monotonic clock's.
    pub(super) fn is_late(now: Duration, last: Duration, every: Duration) -> bool {
        now.saturating_sub(last).saturating_sub(every) > every.saturating_mul(LATE_INTERVALS)
    }

    /// Whether its data are stale.
    pub(super) fn is_ill(&self) -> bool {
        matches!(self.vital, Vital::Late(_) | Vital::Died | Vital::Stopped)
    }

    pub(super) fn why(&self) -> Option<String> {
        match (self.vital, self.age) {
            (Vital::Late(_), Some(age)) if self.by_hand => Some(format!(
                "the latest snapshot is {:.3} s old (the interval is {:.3} s); the engine has a \
                 manual clock and is not being refreshed",
                age.as_secs_f64(),
                self.interval.as_secs_f64()
            )),
            _ => self.vital.why(self.interval),
        }
    }

    /// What is wrong with it, in words that do not change with time.
    pub(super) fn issue(&self) -> Option<String> {
        match self.vital {
            Vital::Late(_) => Some(format!(
                "the data is stale: no snapshot for more than three intervals of {:?}",
                self.interval
            )),
            Vital::Died | Vital::Stopped => {
                self.vital.why(self.interval).map(|why| format!("the data is stale: {why}"))
            }
            Vital::Running | Vital::ByHand => None,
        }
    }

    /// Since when its data are stale: since the latest generation, or if there is none, since `or_ms`.
    pub(super) fn since_ms(&self, or_ms: i64) -> i64 {
        let age = self.age.map(|age| i64::try_from(age.as_millis()).unwrap_or(i64::MAX));
        age.map_or(or_ms, |age| millis(self.now).saturating_sub(age))
    }
}
