//! Reads the engine's state, including whether it takes snapshots on time according to the
//! monotonic clock.

use super::check::unix_ms;
use std::time::Duration;
use tachometer_engine::Moment;
use tachometer_engine::diagnostics::Degradation;
use tachometer_engine::resources::CpuUsage;
use tachometer_engine::runtime::{EngineHandle, EngineStatus, LATE_INTERVALS};

/// The state of the engine at one moment.
#[derive(Clone, Debug)]
pub(super) struct EngineState {
    pub(super) now: Moment,
    pub(super) status: EngineStatus,
    pub(super) interval: Duration,
    /// The latest snapshot's sequence number. `None` before the first snapshot and after the engine
    /// is dropped.
    pub(super) generation: Option<u64>,
    /// The age of the latest snapshot.
    pub(super) age: Option<Duration>,
    has_manual_clock: bool,
    /// The current problems that degrade monitoring, such as dropped data.
    pub(super) degradations: Vec<Degradation>,
    /// The minimum time between rule evaluations that the CPU budget allows, or zero if there is no
    /// minimum.
    pub(super) min_rules_interval: Duration,
}

impl EngineState {
    pub(super) fn new(engine: &EngineHandle) -> EngineState {
        let now = engine.now();
        let latest = engine.latest();
        let interval = engine.interval();
        let generation = (latest.generation() > 0).then_some(latest.generation());
        let age = generation.map(|_| now.elapsed.saturating_sub(latest.elapsed()));
        let mut status = engine.current_status();
        let has_manual_clock = status == EngineStatus::Manual;

        // An engine with a manual clock is late if the clock has advanced too far without a
        // refresh.
        if has_manual_clock
            && let Some(age) = age
            && is_late(age, interval)
        {
            status = EngineStatus::Late(age - interval);
        }

        let min_rules_interval =
            if has_manual_clock { Duration::ZERO } else { CpuUsage::now().rules_step };
        EngineState {
            now,
            status,
            interval,
            generation,
            age,
            has_manual_clock,
            degradations: engine.degradations(),
            min_rules_interval,
        }
    }

    /// Returns the state of an engine that was dropped, or that belongs to a parent process.
    pub(super) fn stopped(now: Moment, interval: Duration) -> EngineState {
        EngineState {
            now,
            status: EngineStatus::Stopped,
            interval,
            generation: None,
            age: None,
            has_manual_clock: false,
            degradations: Vec::new(),
            min_rules_interval: Duration::ZERO,
        }
    }

    /// Returns `true` if the engine is late, has died or was stopped.
    pub(super) fn is_stale(&self) -> bool {
        matches!(self.status, EngineStatus::Late(_) | EngineStatus::Died | EngineStatus::Stopped)
    }

    /// Describes why the engine is not taking snapshots on time. Returns `None` if it is on time.
    pub(super) fn describe_problem(&self) -> Option<String> {
        match (self.status, self.age) {
            (EngineStatus::Late(_), Some(age)) if self.has_manual_clock => Some(format!(
                "the latest snapshot is {:.3} s old (the interval is {:.3} s); the engine has a \
                 manual clock and is not being refreshed",
                age.as_secs_f64(),
                self.interval.as_secs_f64()
            )),
            _ => self.status.problem(self.interval),
        }
    }

    /// Describes why the data is stale, or returns `None` if it is fresh. Unlike the text of
    /// [`Self::describe_problem`], this text does not vary with time, so a cached report can
    /// contain it.
    pub(super) fn stale_reason(&self) -> Option<String> {
        match self.status {
            EngineStatus::Late(_) => Some(format!(
                "the data is stale: no snapshot for more than three intervals of {:?}",
                self.interval
            )),
            EngineStatus::Died | EngineStatus::Stopped => self
                .status
                .problem(self.interval)
                .map(|reason| format!("the data is stale: {reason}")),
            EngineStatus::Running | EngineStatus::Manual => None,
        }
    }

    /// Returns the time at which the data became stale: the time of the latest snapshot, or
    /// `default_ms` if there is none.
    pub(super) fn stale_since_ms(&self, default_ms: i64) -> i64 {
        let age = self.age.map(|age| i64::try_from(age.as_millis()).unwrap_or(i64::MAX));
        age.map_or(default_ms, |age| unix_ms(self.now).saturating_sub(age))
    }
}

/// Returns `true` if a periodic event that was last seen `age` ago is overdue by more than
/// `LATE_INTERVALS` intervals.
pub(super) fn is_late(age: Duration, interval: Duration) -> bool {
    age.saturating_sub(interval) > interval.saturating_mul(LATE_INTERVALS)
}
