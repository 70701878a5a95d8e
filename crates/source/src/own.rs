//! What is counted of sources: in the engine's registry, if the engine records its own metrics.

use super::SourceError;
use super::series::DropReason;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tachometer_engine::declare::Bundle;
use tachometer_engine::limits::MAX_LABEL_VALUE_BYTES;
use tachometer_engine::{Counter, Family, Gauge, Histogram, LabelEnum as _, Precision, Unit};
use tachometer_input::text::truncate;
use tachometer_limits::{MAX_SOURCES, SOURCE_SERIES_IDLE};

/// Series of a family with one for each source: those that were removed are still there for a while.
const SERIES: usize = 2 * MAX_SOURCES;

tachometer_engine::bundle! {
    /// What is recorded of sources.
    pub(super) struct Sources("tachometer_source_") {
        "Sources":
        /// Whether the last poll of a source gave its samples: 1 or 0.
        up: Family<Gauge, 1> = "up", keys(["source"]), limit(SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// How long ago the last good samples of a source were read.
        age: Family<Gauge, 1> = "age_seconds",
            unit(Unit::Seconds), keys(["source"]), limit(SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Series of a source that are shown now.
        series: Family<Gauge, 1> = "series", keys(["source"]), limit(SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Polling a source, from the question to the end of the answer.
        duration: Family<Histogram, 1> = "poll_duration_seconds",
            unit(Unit::Nanoseconds), precision(Precision::One),
            keys(["source"]), limit(SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Polls of a source.
        polls: Family<Counter, 1> = "polls_total", keys(["source"]), limit(SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Polls that gave nothing, by reason.
        failures: Family<Counter, 2> = "failures_total",
            keys(["source", "reason"]), limit(SERIES * REASONS.len()), expire_after(SOURCE_SERIES_IDLE);
        /// 1 while something is wrong with a source, in words: why its last poll failed, or which part of its page is left out.
        problem: Family<Gauge, 2> = "problem", keys(["source", "problem"]), limit(SERIES);
        /// Series of polls that could not be shown, and families that could not be read, by reason.
        left_out: Family<Counter, 2> = "left_out_total",
            keys(["source", "reason"]), limit(SERIES * DropReason::VALUES.len()), expire_after(SOURCE_SERIES_IDLE);
    }
}

/// Returns the declarations of this crate's own metrics.
pub fn own_declarations() -> Vec<Bundle> {
    vec![Sources::declaration()]
}

/// Those of one source. They go a while after it.
#[derive(Debug, Default)]
pub(super) struct OwnSource(Option<Handles>);

#[derive(Debug)]
struct Handles {
    up: Gauge,
    age: Gauge,
    series: Gauge,
    duration: Histogram,
    polls: Counter,
    failures: Vec<(&'static str, Counter)>,
    /// By [`DropReason`].
    left_out: Vec<Counter>,
    name: String,
    problems: Family<Gauge, 2>,
    /// What is wrong now. The series lives as long as its handle.
    problem: Mutex<Option<(String, Gauge)>>,
}

/// What [`SourceError::reason`] gives, and `receiver`.
const REASONS: [&str; 9] = [
    "timeout",
    "unreachable",
    "denied",
    "too_large",
    "too_many_series",
    "malformed",
    "failed",
    "panicked",
    RECEIVER,
];
pub(super) const RECEIVER: &str = "receiver";

impl OwnSource {
    /// Those of `source`, if the engine records its own metrics.
    pub(super) fn new(own: Option<&Sources>, source: &str) -> OwnSource {
        OwnSource(own.map(|own| Handles {
            up: own.up.handle([source]),
            age: own.age.handle([source]),
            series: own.series.handle([source]),
            duration: own.duration.handle([source]),
            polls: own.polls.handle([source]),
            failures: REASONS.map(|why| (why, own.failures.handle([source, why]))).into(),
            left_out:
                DropReason::VALUES.iter().map(|why| own.left_out.handle([source, why])).collect(),
            name: source.to_owned(),
            problems: own.problem.clone(),
            problem: Mutex::default(),
        }))
    }

    /// A poll is over, or its time.
    pub(super) fn polled(&self, took: Duration, error: Option<&SourceError>) {
        let Some(own) = &self.0 else { return };
        own.duration.record_duration(took);
        own.polls.inc();
        if let Some(error) = error {
            self.failed(error.reason());
        }
    }

    /// Shows what is wrong now, if anything is.
    pub(super) fn tell(&self, said: Option<&str>) {
        let Some(own) = &self.0 else { return };
        let mut problem = own.problem.lock().unwrap_or_else(PoisonError::into_inner);
        if problem.as_ref().map(|(told, _)| told.as_str()) != said {
            *problem = said.map(|said| {
                let short = truncate(said, MAX_LABEL_VALUE_BYTES);
                let gauge = own.problems.member([&own.name, short]);
                gauge.set(1.0);
                (said.to_owned(), gauge)
            });
        }
    }

    pub(super) fn failed(&self, reason: &str) {
        let Some(own) = &self.0 else { return };
        if let Some((_, counter)) = own.failures.iter().find(|(known, _)| *known == reason) {
            counter.inc();
        }
    }

    pub(super) fn left_out(&self, series: impl Iterator<Item = u64>) {
        let counters = self.0.iter().flat_map(|own| &own.left_out);
        counters.zip(series).for_each(|(counter, series)| counter.add(series));
    }

    /// Before a generation. Without good samples yet there is no age.
    pub(super) fn show(&self, up: bool, age: Option<Duration>, series: usize) {
        let Some(own) = &self.0 else { return };
        own.up.set(f64::from(u8::from(up)));
        own.age.set(age.map_or(f64::NAN, |age| age.as_secs_f64()));
        own.series.set(series as f64);
    }
}
