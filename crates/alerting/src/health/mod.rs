//! Derives the health of a node's components from alerts, health checks and the engine's state.
//!
//! Applications use this module through `tachometer::health`, which has the overview.
//!
//! That module omits three items. [`probe`] is for the HTTP listener and `tacho open`,
//! [`set_rules_off`] is for the `Monitor` and `tacho`, and [`self_monitoring_declarations`] is for
//! generating the reference documentation of the metrics.

#[cfg(feature = "rules")]
mod alerts;
mod builder;
mod check;
mod engine_state;
pub mod limits;
mod metrics;
pub mod probe;
mod report;
mod rollup;
mod shared;

pub use builder::HealthBuilder;
pub use check::CheckOutcome;
pub use metrics::self_monitoring_declarations;
pub use report::{
    CheckReport, ComponentReport, DegradationReport, DiagnosisReport, HealthReport, HealthState,
    Issue, IssueRule, RulesReport, Threshold,
};

#[cfg(feature = "rules")]
use crate::rules::{Evaluation, RuleObserver, Rules};
use shared::Shared;
use std::fmt;
use std::sync::Arc;
use tachometer_net::caller::Caller;

/// The name of the component that covers the engine itself and the rules that fail to evaluate.
const METRICS: &str = "metrics";
/// The name of the component for alerts that have no `component` label, or whose component would
/// exceed the limits.
const OTHER: &str = "other";

/// Tracks the health of a node. See the documentation of `tachometer::health`.
///
/// Clones share the same state. The checks stop when the last clone is dropped, including any
/// clones held by a listener or a rule manager.
#[derive(Clone)]
#[must_use = "health checks stop when the last clone is dropped"]
pub struct Health {
    shared: Arc<Shared>,
    /// The check threads, which stop when the last clone is dropped.
    _check_threads: Arc<Vec<Caller>>,
}

impl Health {
    /// Returns a builder for a new health tracker.
    pub fn builder() -> HealthBuilder {
        HealthBuilder::new()
    }

    /// Returns the current report, without waiting for the engine or for a check.
    pub fn report(&self) -> HealthReport {
        let (report, prepared) = self.shared.report_without_components();
        HealthReport { components: prepared.components.clone(), ..report }
    }

    /// Returns the current state of the worst component.
    pub fn status(&self) -> HealthState {
        let (report, _) = self.shared.report_without_components();
        report.status
    }

    /// Runs all checks in sequence on the calling thread.
    ///
    /// Use this with an engine that has a manual clock, where checks have no threads of their own.
    /// It does nothing with other engines, or while another call is in progress.
    ///
    /// If a check never returns, neither does this method. A check that exceeds its timeout
    /// according to the engine's clock is failing, as usual.
    pub fn run_checks(&self) {
        // In a forked child process, a lock may be held by a thread that no longer exists.
        if self.shared.engine.is_inherited() {
            return;
        }

        // Return at once if the checks are already running. Waiting would deadlock if a check
        // itself calls this method.
        let Some(mut check_fns) = self.shared.check_fns.try_lock() else { return };
        for (index, check_fn) in check_fns.iter_mut().enumerate() {
            self.shared.run_check(index, check_fn);
        }
    }

    /// Returns the current report as a single line of JSON, as served at `/health`. This is useful
    /// for an application with its own HTTP server.
    ///
    /// The result is the same as that of [`HealthReport::to_json`], but parts that have not changed
    /// since the last request are not serialized again.
    pub fn to_json(&self) -> String {
        let with_details = true;
        let (_, json) = probe::report_with_json(self, with_details);
        json
    }
}

/// Sets the entry of [`HealthReport::unchecked`] that says which built-in rules are not evaluated.
pub fn set_rules_off(health: &Health, sentence: Option<&str>) {
    // In a forked child process, a lock may be held by a thread that no longer exists.
    if health.shared.engine.is_inherited() {
        return;
    }
    let mut rollup = health.shared.rollup.lock();
    rollup.rules_off = sentence.map(report::truncate_text);
    rollup.invalidate();
}

/// Updates health from each rule evaluation, copying the data that it needs.
#[cfg(feature = "rules")]
impl RuleObserver for Health {
    fn evaluated(&self, now_ms: i64, _: &Evaluation, rules: &Rules) {
        self.shared.record_evaluation(now_ms, rules);
    }

    fn evaluation_began(&self) {
        self.shared.begin_evaluation();
    }
}

impl fmt::Debug for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Health").field("status", &self.status()).finish_non_exhaustive()
    }
}
