//! Self-monitoring metrics for sources.

use super::SourceError;
use super::series::{LeftOutReason, LeftOutSeries};
use crate::limits::{MAX_SOURCES, SOURCE_SERIES_IDLE};
use std::sync::OnceLock;
use std::time::Duration;
use tachometer_engine::declare::Bundle;
use tachometer_engine::limits::MAX_LABEL_VALUE_BYTES;
use tachometer_engine::{
    Combine, Counter, FamilyOf, Gauge, Histogram, LabelEnum as _, Precision, Unit,
};
use tachometer_support::input::text::truncate;

/// The series limit for a family with one series per source. The series of removed sources take a
/// while to expire, so this leaves room for all sources to be replaced several times meanwhile.
const MAX_SERIES: usize = 10 * MAX_SOURCES;

tachometer_engine::bundle! {
    /// Metrics about sources.
    pub(super) struct Sources("tachometer_source_") {
        "Sources":
        /// Whether the last poll of a source succeeded: 1 or 0.
        up: FamilyOf<Gauge, [String; 1]> = "up", keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE)
            => combined(Combine::Min);
        /// Time since the last successful poll of a source.
        age: FamilyOf<Gauge, [String; 1]> = "age_seconds",
            unit(Unit::Seconds), keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Series that a source currently exports.
        series: FamilyOf<Gauge, [String; 1]> = "series", keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Duration of a poll, from the request to the end of the response.
        duration: FamilyOf<Histogram, [String; 1]> = "poll_duration_seconds",
            unit(Unit::Nanoseconds), precision(Precision::One),
            keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE),
            buckets(tachometer_engine::runtime::EXCHANGE_BUCKETS);
        /// Polls of a source.
        polls: FamilyOf<Counter, [String; 1]> = "polls_total", keys(["source"]), limit(MAX_SERIES), expire_after(SOURCE_SERIES_IDLE);
        /// Failed polls, by reason.
        failures: FamilyOf<Counter, [String; 2]> = "failures_total",
            keys(["source", "reason"]), limit(MAX_SERIES * REASONS.len()), expire_after(SOURCE_SERIES_IDLE);
        /// 1 while the last poll of a source failed or was partly invalid; a label has the kind of error.
        problem: FamilyOf<Gauge, [String; 2]> = "problem", keys(["source", "problem"]), limit(MAX_SERIES);
        /// Dropped series and unparsable families, by reason.
        left_out: FamilyOf<Counter, [String; 2]> = "left_out_total",
            keys(["source", "reason"]), limit(MAX_SERIES * LeftOutReason::VALUES.len()), expire_after(SOURCE_SERIES_IDLE);
    }
}

/// Returns the declarations of this crate's self-monitoring metrics.
pub fn self_monitoring_declarations() -> Vec<Bundle> {
    vec![Sources::declaration()]
}

/// The metrics of one source. They expire some time after the source is removed.
#[derive(Debug)]
pub(super) struct SourceMetrics {
    up: Gauge,
    age: Gauge,
    series: Gauge,
    duration: Histogram,
    polls: Counter,
    /// In the order of [`REASONS`].
    failures: [OnceLock<Counter>; REASONS.len()],
    failure_family: FamilyOf<Counter, [String; 2]>,
    /// Indexed by [`LeftOutReason`].
    left_out: [OnceLock<Counter>; LeftOutReason::VALUES.len()],
    left_out_family: FamilyOf<Counter, [String; 2]>,
    /// The name of the source.
    name: String,
    problem_family: FamilyOf<Gauge, [String; 2]>,
    /// The message and the gauge of the current problem. Dropping the gauge removes its series.
    problem: Option<(String, Gauge)>,
}

/// The values of a failure's `reason` label: every result of [`SourceError::reason`], and
/// [`RECEIVER_PANIC_REASON`].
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
    pub(super) fn new(metrics: &Sources, source: &str) -> SourceMetrics {
        SourceMetrics {
            up: metrics.up.handle([source]),
            age: metrics.age.handle([source]),
            series: metrics.series.handle([source]),
            duration: metrics.duration.handle([source]),
            polls: metrics.polls.handle([source]),
            failures: Default::default(),
            failure_family: metrics.failures.clone(),
            left_out: Default::default(),
            left_out_family: metrics.left_out.clone(),
            name: source.to_owned(),
            problem_family: metrics.problem.clone(),
            problem: None,
        }
    }

    /// Exports the counter of every reason now. Otherwise each appears when its reason first occurs.
    pub(super) fn export_all_reasons(&self) {
        for index in 0..self.failures.len() {
            self.failure_counter(index);
        }
        for index in 0..self.left_out.len() {
            self.left_out_counter(index);
        }
    }

    fn failure_counter(&self, index: usize) -> &Counter {
        let labels = [self.name.as_str(), REASONS[index]];
        self.failures[index].get_or_init(|| self.failure_family.handle(labels))
    }

    fn left_out_counter(&self, index: usize) -> &Counter {
        let labels = [self.name.as_str(), LeftOutReason::VALUES[index]];
        self.left_out[index].get_or_init(|| self.left_out_family.handle(labels))
    }

    /// Records a poll that completed or timed out.
    pub(super) fn record_poll(&self, duration: Duration, error: Option<&SourceError>) {
        self.duration.record_duration(duration);
        self.polls.inc();
        if let Some(error) = error {
            self.record_failure(error.reason());
        }
    }

    /// Sets or clears the current problem.
    pub(super) fn set_problem(&mut self, problem: Option<&SourceError>) {
        let summary = problem.map(SourceError::summary);
        let message = summary.as_deref();
        if self.problem.as_ref().map(|(current, _)| current.as_str()) != message {
            self.problem = message.map(|message| {
                let truncated = truncate(message, MAX_LABEL_VALUE_BYTES);
                let gauge = self.problem_family.member([&self.name, truncated]);
                gauge.set(1.0);
                (message.to_owned(), gauge)
            });
        }
    }

    pub(super) fn record_failure(&self, reason: &str) {
        if let Some(index) = REASONS.iter().position(|candidate| *candidate == reason) {
            self.failure_counter(index).inc();
        }
    }

    pub(super) fn record_left_out(&self, left_out: &LeftOutSeries) {
        for (index, (count, _)) in left_out.by_reason.iter().enumerate() {
            if *count > 0 {
                self.left_out_counter(index).add(*count);
            }
        }
    }

    /// Updates the gauges before a snapshot. The age is NaN until a poll succeeds.
    pub(super) fn set_gauges(&self, up: bool, age: Option<Duration>, series: usize) {
        self.up.set(f64::from(up));
        self.age.set(age.map_or(f64::NAN, |age| age.as_secs_f64()));
        self.series.set(series as f64);
    }
}
