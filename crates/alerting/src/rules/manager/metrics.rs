//! The manager's self-monitoring metrics, which are registered if the engine has self-monitoring
//! enabled. Where Prometheus has an equivalent, the metric has the same name, but with the prefix
//! `tachometer`.

use crate::rules::{AlertState, Evaluation, Rules};
use std::time::Duration;
use tachometer_engine::declare::Bundle;
use tachometer_engine::{Counter, EnumFamily, Gauge, Histogram, Unit};

tachometer_engine::labels! {
    /// The state of an active alert, as in the `ALERTS` series.
    enum ActiveState("alertstate") {
        Pending = "pending",
        Firing = "firing",
    }
}

tachometer_engine::bundle! {
    /// Metrics of a rule manager.
    pub(super) struct Manager("tachometer_rule_") {
        "Rules":
        /// Rule evaluations.
        evaluations: Counter = "evaluations_total";
        /// Failed rule evaluations; see /api/v1/rules for the errors.
        failures: Counter = "evaluation_failures_total";
        /// Time to evaluate all due rules and notify their observers.
        duration: Histogram = "evaluation_duration_seconds", unit(Unit::Nanoseconds),
            buckets(tachometer_engine::runtime::WORK_BUCKETS);
        /// Snapshots for which rules were not evaluated because the previous evaluation took too
        /// long.
        pub(super) skipped: Counter = "skipped_generations_total";
        /// Evaluations triggered by the clock because no snapshot arrived.
        pub(super) overdue: Counter = "overdue_evaluations_total";
        /// Pending and firing alerts.
        alerts: EnumFamily<Gauge, ActiveState> = "alerts";
        /// Alerts omitted because their rules reached their limits.
        left_out: Gauge = "left_out_alerts";
        /// Panics in rule evaluations and their observers.
        pub(super) panics: Counter = "panics_total";
        /// Samples from rules that were dropped because of the series limit or an out-of-order
        /// timestamp.
        dropped: Gauge = "dropped_samples";
        /// Failed attempts to write or read the rule state.
        pub(super) state_failures: Counter = "state_failures_total";
    }
}

/// Returns the declarations of the rule manager's self-monitoring metrics.
pub fn self_monitoring_declarations() -> Vec<Bundle> {
    vec![Manager::declaration()]
}

impl Manager {
    /// Updates the metrics after an evaluation of `rule_count` rules that took `elapsed`.
    pub(super) fn record_evaluation(
        &self,
        evaluation: &Evaluation,
        rules: &Rules,
        rule_count: u64,
        elapsed: Duration,
    ) {
        self.evaluations.add(rule_count);
        self.failures.add(evaluation.failures);
        self.duration.record_duration(elapsed);
        self.alerts.at(ActiveState::Pending).set(rules.count(AlertState::Pending) as f64);
        self.alerts.at(ActiveState::Firing).set(rules.count(AlertState::Firing) as f64);
        self.left_out
            .set(rules.iter().map(|(_, _, state)| state.omitted_alerts).sum::<usize>() as f64);
        self.dropped.set(rules.dropped() as f64);
    }
}
