//! The state shared by handles, check threads and requests. The `rollup` lock is held while a
//! report is prepared, but never while a check or the rules run.

#[cfg(feature = "rules")]
use super::alerts::{FailingSince, summarize};
use super::check::{CheckFn, call_check, unix_ms};
use super::engine_state::EngineState;
use super::metrics::HealthMetrics;
use super::report::{HealthReport, HealthState, RulesReport};
use super::rollup::{PreparedReport, RollUp};
use super::{METRICS, OTHER};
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
    pub(super) failing_since: Mutex<FailingSince>,
}

impl Shared {
    /// Reads the engine's current state.
    ///
    /// Do not call this with a lock held. It briefly holds a strong reference to the engine, so it
    /// runs the engine's destructor if all other references are dropped in the meantime.
    fn engine_state(&self) -> EngineState {
        match self.engine.if_alive() {
            Some(engine) if !engine.is_inherited() => EngineState::new(engine),
            _ => EngineState::stopped(self.engine.now(), self.engine.interval()),
        }
    }

    /// Returns the current report. `changed_at_ms` becomes the start time of any state that has
    /// changed.
    fn prepare(&self, engine: &EngineState, changed_at_ms: i64) -> Arc<PreparedReport> {
        if self.engine.is_inherited() {
            // In a forked child, the `rollup` lock may never be released, so use a new `RollUp`.
            let declared_components = [METRICS.to_owned()].into();
            return RollUp::new(declared_components, Vec::new(), None)
                .prepare(engine, changed_at_ms);
        }
        self.rollup.lock().prepare(engine, changed_at_ms)
    }

    /// Returns the report without its components, and the prepared report that holds them.
    pub(super) fn report_without_components(&self) -> (HealthReport, Arc<PreparedReport>) {
        let engine = self.engine_state();
        let prepared = self.prepare(&engine, unix_ms(engine.now));
        // The prepared report is reused after an evaluation that changes nothing, so its evaluation
        // time may be old. Take the time from the latest evaluation instead.
        let rules = prepared.rule_counts.and_then(|counts| {
            let rollup = self.rollup.lock();
            let latest = rollup.rule_summary.as_ref()?;
            let evaluated_at_ms = latest.counts.evaluated_at_ms;
            Some(RulesReport { age: latest.age(&engine), evaluated_at_ms, ..counts })
        });

        let is_starting = prepared.inputs.startup_reason.is_some();
        let reason = engine.describe_problem().or_else(|| prepared.inputs.startup_reason.clone());
        let report = HealthReport {
            status: prepared.status,
            engine: if is_starting { "starting" } else { engine.status.state() },
            why: reason.or_else(|| describe_unhealthy(&prepared)),
            ready: !is_starting && prepared.readiness < self.unready_from,
            ok: !is_starting && prepared.status < self.unhealthy_from,
            since_ms: prepared.since_ms,
            generated_at_ms: unix_ms(engine.now),
            generation: engine.generation,
            age: engine.age,
            interval: Some(engine.interval),
            rules,
            degraded: prepared.degraded.clone(),
            diagnoses: prepared.diagnoses.clone(),
            unchecked: prepared.unchecked.clone(),
            components: Vec::new(),
        };
        (report, prepared)
    }

    /// Updates the health metrics. Called just before each snapshot.
    pub(super) fn publish_metrics(&self) {
        let engine = self.engine_state();
        // A deliberate stop is not a failure, so the final snapshot keeps the previous states.
        if engine.status != EngineStatus::Stopped
            && let Some(metrics) = &self.metrics
        {
            metrics.publish(&self.prepare(&engine, unix_ms(engine.now)));
        }
    }

    #[cfg(feature = "rules")]
    pub(super) fn begin_evaluation(&self) {
        if !self.engine.is_inherited() {
            let now = self.engine.now().elapsed;
            self.rollup.lock().evaluating_since = Some(now);
        }
    }

    /// Records the result of the rule evaluation at `now_ms`.
    #[cfg(feature = "rules")]
    pub(super) fn record_evaluation(&self, now_ms: i64, rules: &crate::rules::Rules) {
        if self.engine.is_inherited() {
            return;
        }
        let engine = self.engine_state();
        let declared_components = self.rollup.lock().declared_components.clone();
        let mut failing_since = self.failing_since.lock();
        // Do not hold the `rollup` lock here: `summarize` is slow with thousands of alerts.
        let elapsed = engine.now.elapsed;
        let summary = summarize(rules, now_ms, elapsed, &declared_components, &mut failing_since);
        // The previous summary is freed after the lock has been released.
        let previous = self.rollup.lock().set_rule_summary(summary);
        drop(previous);
        // Prepare a report now, so that any state change is dated to this evaluation.
        self.prepare(&engine, now_ms);
    }

    /// Runs the check at `index` and records its result.
    pub(super) fn run_check(&self, index: usize, check_fn: &mut CheckFn) {
        let now = self.engine_state().now;
        self.rollup.lock().checks[index].begin(now);
        let (outcome, panicked) = call_check(check_fn);
        let engine = self.engine_state();
        let mut rollup = self.rollup.lock();
        rollup.checks[index].finish(engine.now, outcome, panicked);
        rollup.invalidate();
        drop(rollup);
        // Prepare a report now, so that any state change is dated to this result.
        self.prepare(&engine, unix_ms(engine.now));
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
    if prepared.inputs.are_rules_behind {
        line.push_str("; rules are behind");
    } else if prepared.inputs.are_rules_late {
        line.push_str("; rules are no longer evaluated");
    }
    (!line.is_empty()).then_some(line)
}
