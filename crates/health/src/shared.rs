//! The state shared by handles, check threads and requests. The `rollup` lock is held while a
//! report is prepared, but never while a check or the rules run.

use super::check::{CheckFn, call_check, unix_ms};
use super::metrics::HealthMetrics;
use super::report::{HealthReport, HealthState, RulesReport};
use super::rollup::{PreparedReport, RollUp};
use super::vitals::Vitals;
use super::{METRICS, OTHER};
use std::collections::BTreeSet;
use std::sync::Arc;
use tachometer_engine::runtime::{EngineHandle, EngineStatus};
use tachometer_support::sync::Mutex;

pub(super) struct Shared {
    /// The monitored engine. Its `is_inherited` method detects a forked child process, where a lock
    /// may be held by a thread that no longer exists.
    pub(super) engine: EngineHandle,
    pub(super) rollup: Mutex<RollUp>,
    /// The check functions, if the engine has a manual clock. Otherwise this is empty, and each
    /// function is owned by its thread.
    pub(super) check_fns: Mutex<Vec<CheckFn>>,
    /// `None` if self-monitoring is disabled.
    pub(super) metrics: Option<HealthMetrics>,
    pub(super) unhealthy_from: HealthState,
    pub(super) unready_from: HealthState,
    /// The rules that failed in the last evaluation, and when each began to fail.
    #[cfg(feature = "rules")]
    pub(super) failing_since: Mutex<super::alerts::FailingSince>,
}

impl Shared {
    /// Reads the engine's current state. Do not call this with a lock held: it briefly holds a
    /// reference to the engine, and drops the engine if that reference is the last.
    fn vitals(&self) -> Vitals {
        match self.engine.if_alive().filter(|_| !self.engine.is_inherited()) {
            Some(engine) => Vitals::new(engine),
            None => Vitals::stopped(self.engine.now(), self.engine.interval()),
        }
    }

    /// Returns the current report. `onset_ms`, which defaults to the current time, becomes the
    /// start time of any state that has changed.
    fn prepare(&self, vitals: &Vitals, onset_ms: Option<i64>) -> Arc<PreparedReport> {
        let onset_ms = onset_ms.unwrap_or_else(|| unix_ms(vitals.now));
        if self.engine.is_inherited() {
            // In a forked child, the `rollup` lock may never be released, so use a new `RollUp`.
            let declared_components = BTreeSet::from([METRICS.to_owned()]);
            return RollUp::new(declared_components, Vec::new(), None).prepare(vitals, onset_ms);
        }
        self.rollup.lock().prepare(vitals, onset_ms)
    }

    /// Returns the report without its components, and the prepared report that holds them.
    pub(super) fn report_without_components(&self) -> (HealthReport, Arc<PreparedReport>) {
        let vitals = self.vitals();
        let prepared = self.prepare(&vitals, None);
        // The prepared report is reused after an evaluation that changes nothing, so its evaluation
        // time may be old. Take the time from the latest evaluation instead.
        let rules = prepared.rule_counts.and_then(|counts| {
            let rollup = self.rollup.lock();
            let latest = rollup.rule_summary.as_ref()?;
            let evaluated_at_ms = latest.counts.evaluated_at_ms;
            Some(RulesReport { age: latest.age(&vitals), evaluated_at_ms, ..counts })
        });
        let why = vitals
            .why()
            .or_else(|| prepared.startup_reason.clone())
            .or_else(|| describe_unhealthy(&prepared));
        let engine_state =
            if prepared.startup_reason.is_some() { "starting" } else { vitals.status.state() };
        let report = HealthReport {
            status: prepared.status,
            engine: engine_state,
            why,
            ready: prepared.startup_reason.is_none() && prepared.readiness < self.unready_from,
            ok: prepared.startup_reason.is_none() && prepared.status < self.unhealthy_from,
            since_ms: prepared.since_ms,
            generated_at_ms: unix_ms(vitals.now),
            generation: vitals.generation,
            age: vitals.age,
            interval: Some(vitals.interval),
            rules,
            degraded: prepared.degraded.clone(),
            components: Vec::new(),
        };
        (report, prepared)
    }

    /// Returns the report without its components, and its JSON. The JSON includes the components
    /// only if `with_details` is set.
    pub(super) fn report_with_json(&self, with_details: bool) -> (HealthReport, String) {
        let (mut report, prepared) = self.report_without_components();
        if !with_details {
            // Remove the descriptions, which can contain paths and addresses, because a summary is
            // served without authentication.
            for degradation in &mut report.degraded {
                degradation.what.clear();
            }
        }
        let mut json = report.to_json();
        if with_details {
            // Insert the cached JSON of the components before the closing brace.
            json.pop();
            json = [json.as_str(), ",\"components\":", prepared.components_json(), "}"].concat();
        }
        (report, json)
    }

    /// Updates the health metrics. Called just before each snapshot.
    pub(super) fn publish_metrics(&self) {
        let vitals = self.vitals();
        // A deliberate stop is not a failure, so the final snapshot keeps the previous states.
        if vitals.status != EngineStatus::Stopped
            && let Some(metrics) = &self.metrics
        {
            metrics.publish(&self.prepare(&vitals, None));
        }
    }

    /// Records the result of the rule evaluation at `now_ms`.
    #[cfg(feature = "rules")]
    pub(super) fn record_evaluation(&self, now_ms: i64, rules: &tachometer_rules::Rules) {
        if self.engine.is_inherited() {
            return;
        }
        let vitals = self.vitals();
        let declared_components = self.rollup.lock().declared_components.clone();
        let mut failing_since = self.failing_since.lock();
        // Do not hold the `rollup` lock here, because this is slow with thousands of alerts.
        let summary = super::alerts::summarize(
            rules,
            now_ms,
            vitals.now.elapsed,
            &declared_components,
            &mut failing_since,
        );
        // The previous summary is freed after the lock has been released.
        let previous = self.rollup.lock().set_rule_summary(summary);
        drop(previous);
        // Prepare a report now, so that any state change is dated to this evaluation.
        self.prepare(&vitals, Some(now_ms));
    }

    /// Runs the check at `index` and records its result.
    pub(super) fn run_check(&self, index: usize, check_fn: &mut CheckFn) {
        let now = self.vitals().now;
        self.rollup.lock().checks[index].begin(now);
        let (outcome, panicked) = call_check(check_fn);
        let vitals = self.vitals();
        let mut rollup = self.rollup.lock();
        rollup.checks[index].finish(vitals.now, outcome, panicked);
        rollup.invalidate();
        drop(rollup);
        // Prepare a report now, so that any state change is dated to this result.
        self.prepare(&vitals, None);
    }

    /// Runs the checks that have no threads of their own.
    pub(super) fn run_checks(&self) {
        if self.engine.is_inherited() {
            return;
        }
        // Return at once if the checks are already running. Waiting would deadlock if a check
        // itself calls this method.
        let Some(mut check_fns) = self.check_fns.try_lock() else { return };
        for (index, check_fn) in check_fns.iter_mut().enumerate() {
            self.run_check(index, check_fn);
        }
    }
}

/// Lists the unhealthy components in one line.
fn describe_unhealthy(prepared: &PreparedReport) -> Option<String> {
    let unhealthy = prepared.components.iter().filter_map(|component| {
        let problem = match component.state {
            HealthState::Healthy => return None,
            HealthState::Warning => "has a warning",
            HealthState::Critical => "has a critical problem",
            HealthState::Failing => "is failing",
        };
        let name = if component.name == OTHER { "an unnamed component" } else { &component.name };
        Some(format!("{name} {problem}"))
    });
    let mut line = unhealthy.collect::<Vec<_>>().join(", ");
    if prepared.rules_late {
        line.push_str("; rules are no longer evaluated");
    }
    (!line.is_empty()).then_some(line)
}
