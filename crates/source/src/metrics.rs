//! Self-monitoring metrics for sources, recorded if the engine records its own metrics.

use super::SourceError;
use super::series::DropReason;
use std::time::Duration;
use tachometer_engine::declare::Bundle;
use tachometer_engine::limits::MAX_LABEL_VALUE_BYTES;
use tachometer_engine::{Counter, Family, Gauge, Histogram, LabelEnum as _, Precision, Unit};
use tachometer_support::input::text::truncate;
use tachometer_support::limits::{MAX_SOURCES, SOURCE_SERIES_IDLE};
use tachometer_support::sync::Mutex;

/// The series limit for a family with one series per source. It is twice the number of sources,
/// because the series of removed sources take a while to expire.
const MAX_SERIES: usize = 2 * MAX_SOURCES;

tachometer_engine::bundle! {
    /// Metrics about sources.
    pub(super) struct Sources("tachometer_source_") {
        "Sources":
        /// Whether the last poll of a source succeeded: 1 or 0.
        up: Family<Gauge, 1> = "up", keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Time since the last successful poll of a source.
        age: Family<Gauge, 1> = "age_seconds",
            unit(Unit::Seconds), keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Series that a source currently exports.
        series: Family<Gauge, 1> = "series", keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Duration of a poll, from the request to the end of the response.
        duration: Family<Histogram, 1> = "poll_duration_seconds",
            unit(Unit::Nanoseconds), precision(Precision::One),
            keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Polls of a source.
        polls: Family<Counter, 1> = "polls_total", keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Failed polls, by reason.
        failures: Family<Counter, 2> = "failures_total",
            keys(["source", "reason"]), limit(MAX_SERIES * REASONS.len()), expire_after(SOURCE_SERIES_IDLE);
        /// 1 while the last poll of a source failed or was partly invalid; a label has the error.
        problem: Family<Gauge, 2> = "problem", keys(["source", "problem"]), limit(MAX_SERIES);
        /// Dropped series and unparsable families, by reason.
        left_out: Family<Counter, 2> = "left_out_total",
            keys(["source", "reason"]), limit(MAX_SERIES * DropReason::VALUES.len()), expire_after(SOURCE_SERIES_IDLE);
    }
}

/// Returns the declarations of this crate's own metrics.
pub fn own_declarations() -> Vec<Bundle> {
    vec![Sources::declaration()]
}

/// The metrics of one source. They expire some time after the source is removed.
#[derive(Debug, Default)]
pub(super) struct SourceMetrics(Option<Handles>);

#[derive(Debug)]
struct Handles {
    up: Gauge,
    age: Gauge,
    series: Gauge,
    duration: Histogram,
    polls: Counter,
    failures: Vec<(&'static str, Counter)>,
    /// Indexed by [`DropReason`].
    left_out: Vec<Counter>,
    /// The name of the source.
    name: String,
    problems: Family<Gauge, 2>,
    /// The message and the gauge of the current problem. Dropping the gauge removes its series.
    problem: Mutex<Option<(String, Gauge)>>,
}

/// The values of the `reason` label of a failure: those of [`SourceError::reason`], and
/// `RECEIVER_PANIC_REASON`.
const REASONS: [&str; 9] = [
    "timeout",
    "unreachable",
    "denied",
    "too_large",
    "too_many_series",
    "malformed",
    "failed",
    "panicked",
    RECEIVER_PANIC_REASON,
];
/// The reason that is recorded when a receiver of poll results panics.
pub(super) const RECEIVER_PANIC_REASON: &str = "receiver";

impl SourceMetrics {
    /// Creates the handles for `source`. If `metrics` is `None`, nothing is recorded.
    pub(super) fn new(metrics: Option<&Sources>, source: &str) -> SourceMetrics {
        SourceMetrics(metrics.map(|metrics| {
            Handles {
                up: metrics.up.handle([source]),
                age: metrics.age.handle([source]),
                series: metrics.series.handle([source]),
                duration: metrics.duration.handle([source]),
                polls: metrics.polls.handle([source]),
                failures: REASONS
                    .map(|reason| (reason, metrics.failures.handle([source, reason])))
                    .into(),
                left_out: DropReason::VALUES
                    .iter()
                    .map(|reason| metrics.left_out.handle([source, reason]))
                    .collect(),
                name: source.to_owned(),
                problems: metrics.problem.clone(),
                problem: Mutex::default(),
            }
        }))
    }

    /// Records a poll that completed or timed out.
    pub(super) fn record_poll(&self, took: Duration, error: Option<&SourceError>) {
        let Some(metrics) = &self.0 else { return };
        metrics.duration.record_duration(took);
        metrics.polls.inc();
        if let Some(error) = error {
            self.record_failure(error.reason());
        }
    }

    /// Sets or clears the current problem.
    pub(super) fn set_problem(&self, message: Option<&str>) {
        let Some(metrics) = &self.0 else { return };
        let mut problem = metrics.problem.lock();
        if problem.as_ref().map(|(current, _)| current.as_str()) != message {
            *problem = message.map(|message| {
                let truncated = truncate(message, MAX_LABEL_VALUE_BYTES);
                let gauge = metrics.problems.member([&metrics.name, truncated]);
                gauge.set(1.0);
                (message.to_owned(), gauge)
            });
        }
    }

    pub(super) fn record_failure(&self, reason: &str) {
        let Some(metrics) = &self.0 else { return };
        if let Some((_, counter)) =
            metrics.failures.iter().find(|(label_value, _)| *label_value == reason)
        {
            counter.inc();
        }
    }

    /// Counts dropped series. `series` yields one count for each `DropReason`, in order.
    pub(super) fn record_left_out(&self, series: impl Iterator<Item = u64>) {
        let counters = self.0.iter().flat_map(|metrics| &metrics.left_out);
        for (counter, count) in counters.zip(series) {
            counter.add(count);
        }
    }

    /// Updates the gauges before a snapshot. The age is NaN until a poll succeeds.
    pub(super) fn set_gauges(&self, up: bool, age: Option<Duration>, series: usize) {
        let Some(metrics) = &self.0 else { return };
        metrics.up.set(f64::from(u8::from(up)));
        metrics.age.set(age.map_or(f64::NAN, |age| age.as_secs_f64()));
        metrics.series.set(series as f64);
    }
}
