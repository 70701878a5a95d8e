//! Combines the results of rules and checks, and their freshness, into a state for each component.
//! This module reads no clock: the caller passes in the current time, as part of [`EngineState`].
//!
//! A [`PreparedReport`] is built after a change and shared by all requests until the next change.
//! It omits the values that differ for each request, such as the current time and ages.

use super::METRICS;
use super::check::{Check, unix_ms};
use super::engine_state::{EngineState, is_late};
use super::report::{
    ComponentReport, DegradationReport, DiagnosisReport, HealthState, Issue, RulesReport,
};
use crate::health::limits::MAX_HEALTH_ISSUES;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_engine::diagnostics::Degradation;

/// Rules whose evaluation has taken longer are stuck, rather than behind.
const LONGEST_EVALUATION: Duration = Duration::from_secs(60);

/// The latest results of rules and checks, and the report that was last prepared from them.
#[derive(Debug, Default)]
pub(super) struct RollUp {
    /// The components that appear in every report.
    pub(super) declared_components: Arc<BTreeSet<String>>,
    pub(super) checks: Vec<Check>,
    pub(super) rule_summary: Option<RuleSummary>,
    /// Says which built-in rules are not evaluated, if any.
    pub(super) rules_off: Option<String>,
    /// The expected interval between rule evaluations, if the application declared one.
    pub(super) rules_interval: Option<Duration>,
    /// The start of the evaluation in progress, on the monotonic clock.
    pub(super) evaluating_since: Option<Duration>,
    /// The state of each component and the time at which that state began, in Unix milliseconds.
    /// The entry with the empty name holds the overall status.
    state_since: HashMap<String, (HealthState, i64)>,
    /// The last report. It is dropped when the results of rules or checks change.
    cached_report: Option<Arc<PreparedReport>>,
}

/// The result of the latest rule evaluation.
#[cfg_attr(not(feature = "rules"), allow(dead_code, reason = "only rules create a summary"))]
#[derive(Debug, Default)]
pub(super) struct RuleSummary {
    /// The components that rules refer to, whether or not they have alerts.
    pub(super) components: Vec<ComponentReport>,
    pub(super) diagnoses: Vec<DiagnosisReport>,
    pub(super) unchecked: Vec<String>,
    /// The counts for the report. The field `age` is left at zero, and filled in for each request.
    pub(super) counts: RulesReport,
    /// The state of the worst firing alert.
    pub(super) worst_alert: HealthState,
    /// The time of the evaluation on the monotonic clock.
    pub(super) elapsed: Duration,
}

impl RuleSummary {
    pub(super) fn age(&self, engine: &EngineState) -> Duration {
        engine.now.elapsed.saturating_sub(self.elapsed)
    }
}

/// The inputs of a prepared report, apart from the results of rules and checks. The report is
/// reused while these inputs stay equal.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ReportInputs {
    engine_state: &'static str,
    /// The reason the node is still starting, if it is.
    pub(super) startup_reason: Option<String>,
    pub(super) are_rules_late: bool,
    /// Whether the rules are overdue only because an evaluation takes long.
    pub(super) are_rules_behind: bool,
    degradations: Vec<Degradation>,
}

/// The part of a report that requests share.
#[derive(Debug)]
pub(super) struct PreparedReport {
    pub(super) status: HealthState,
    /// The status that decides readiness. It ignores degraded monitoring, and rules that fail or
    /// are overdue.
    pub(super) readiness: HealthState,
    pub(super) degraded: Vec<DegradationReport>,
    pub(super) diagnoses: Vec<DiagnosisReport>,
    pub(super) unchecked: Vec<String>,
    pub(super) since_ms: i64,
    pub(super) inputs: ReportInputs,
    pub(super) rule_counts: Option<RulesReport>,
    pub(super) components: Vec<ComponentReport>,
    /// The JSON of `components`, serialized on first use.
    json: OnceLock<String>,
}

impl PreparedReport {
    pub(super) fn components_json(&self) -> &str {
        // Cannot fail: the components hold only strings and numbers.
        self.json.get_or_init(|| serde_json::to_string(&self.components).unwrap_or_default())
    }

    /// Returns the total number of issues omitted from the components' lists.
    pub(super) fn issues_left_out(&self) -> usize {
        let omitted = |component: &ComponentReport| {
            component.issues_left_out
                + component.pending_left_out
                + component.silenced_left_out
                + component.informational_left_out
        };
        self.components.iter().map(omitted).sum()
    }
}

impl RollUp {
    pub(super) fn new(
        declared_components: BTreeSet<String>,
        checks: Vec<Check>,
        rules_interval: Option<Duration>,
    ) -> RollUp {
        let declared_components = Arc::new(declared_components);
        RollUp { declared_components, checks, rules_interval, ..RollUp::default() }
    }

    pub(super) fn invalidate(&mut self) {
        self.cached_report = None;
    }

    /// Stores a new rule summary and returns the previous one. The prepared report stays valid if
    /// only the evaluation time differs.
    #[cfg(feature = "rules")]
    pub(super) fn set_rule_summary(&mut self, summary: RuleSummary) -> Option<RuleSummary> {
        let evaluated_at_ms = summary.counts.evaluated_at_ms;
        let is_unchanged = self.rule_summary.as_ref().is_some_and(|previous| {
            previous.components == summary.components
                && previous.diagnoses == summary.diagnoses
                && previous.unchecked == summary.unchecked
                && previous.worst_alert == summary.worst_alert
                && RulesReport { evaluated_at_ms, ..previous.counts } == summary.counts
        });
        if !is_unchanged {
            self.invalidate();
        }
        self.evaluating_since = None;
        self.rule_summary.replace(summary)
    }

    /// Returns the current report. `changed_at_ms` becomes the start time of any state that has
    /// changed.
    pub(super) fn prepare(
        &mut self,
        engine: &EngineState,
        changed_at_ms: i64,
    ) -> Arc<PreparedReport> {
        for check in &mut self.checks {
            if check.poll_timeout(engine.now) {
                self.cached_report = None;
            }
        }

        let interval =
            self.rules_interval.unwrap_or(engine.interval).max(engine.min_rules_interval);
        let is_overdue = |summary: &RuleSummary| is_late(summary.age(engine), interval);
        let evaluating =
            self.evaluating_since.map(|since| engine.now.elapsed.saturating_sub(since));
        let are_rules_behind = !engine.is_stale()
            && evaluating.is_some_and(|span| {
                span < LONGEST_EVALUATION
                    && self.rule_summary.as_ref().map_or(span > interval, is_overdue)
            });
        let inputs = ReportInputs {
            are_rules_behind,
            engine_state: engine.status.state(),
            startup_reason: self.startup_reason(engine, are_rules_behind),
            // An engine that is late or has stopped also delays the rules. In that case, report
            // only the engine.
            are_rules_late: !engine.is_stale()
                && self.rule_summary.as_ref().is_some_and(is_overdue),
            degradations: engine.degradations.clone(),
        };

        let report = match self.cached_report.take() {
            Some(report) if report.inputs == inputs => report,
            _ => Arc::new(self.build(inputs, interval, engine, changed_at_ms)),
        };
        self.cached_report = Some(report.clone());
        report
    }

    /// Returns why the node is still starting: the engine, the rules or a check has no result yet.
    /// An engine that is late or has stopped does not count as starting.
    fn startup_reason(&self, engine: &EngineState, are_rules_behind: bool) -> Option<String> {
        if engine.is_stale() {
            return None;
        }
        if engine.generation.is_none() {
            return Some("the first snapshot has not been taken yet".to_owned());
        }
        if self.rules_interval.is_some() && self.rule_summary.is_none() && !are_rules_behind {
            return Some("rules have not been evaluated yet".to_owned());
        }
        let check = self.checks.iter().find(|check| check.report.state.is_none())?;
        let Check { component, report, .. } = check;
        Some(format!("the check {:?} of {component:?} has not returned yet", report.name))
    }

    /// Builds a report. `interval` is the expected time between rule evaluations.
    fn build(
        &mut self,
        inputs: ReportInputs,
        interval: Duration,
        engine: &EngineState,
        changed_at_ms: i64,
    ) -> PreparedReport {
        let mut by_name = BTreeMap::new();
        let from_rules = self.rule_summary.iter().flat_map(|summary| &summary.components);
        for component in from_rules {
            by_name.insert(&*component.name, component.clone());
        }
        for name in self.declared_components.iter() {
            get_or_insert(&mut by_name, name);
        }

        let mut readiness =
            self.rule_summary.as_ref().map(|summary| summary.worst_alert).unwrap_or_default();
        for check in &self.checks {
            readiness = readiness.max(check.report.state.unwrap_or_default());
            let component = get_or_insert(&mut by_name, &check.component);
            component.checks.push(check.report.clone());
            component.issues.extend(check.issue());
        }

        let issues = &mut get_or_insert(&mut by_name, METRICS).issues;
        if let Some(what) = engine.stale_reason() {
            readiness = HealthState::Failing;
            issues.push(Issue::new(
                &what,
                HealthState::Failing,
                engine.stale_since_ms(changed_at_ms),
            ));
        }

        for Degradation { what, since, .. } in &inputs.degradations {
            issues.push(Issue::new(what, HealthState::Warning, unix_ms(*since)));
        }

        let counts = self.rule_summary.as_ref().map(|summary| summary.counts);
        if inputs.are_rules_behind {
            let since_ms = counts.map_or(changed_at_ms, |counts| counts.evaluated_at_ms);
            issues.push(Issue::new(
                "an evaluation of the rules takes long, so alerts are late",
                HealthState::Warning,
                since_ms,
            ));
        } else if inputs.are_rules_late
            && let Some(counts) = counts
        {
            let what = format!(
                "rules have not been evaluated for more than three intervals of {interval:?}"
            );
            issues.push(Issue::new(&what, HealthState::Failing, counts.evaluated_at_ms));
        }

        let mut components: Vec<_> = by_name.into_values().collect();
        let mut status = HealthState::Healthy;
        for component in &mut components {
            finalize(component);
            // A component with a check has data, and so does the component for the engine itself.
            component.no_data &= component.checks.is_empty() && component.name != METRICS;
            status = status.max(component.state);
        }

        if inputs.startup_reason.is_some() {
            status = HealthState::Failing;
        }

        let since_ms = self.update_since(&mut components, status, changed_at_ms);
        let degradations = inputs.degradations.iter().take(MAX_HEALTH_ISSUES);
        let unchecked = self.rule_summary.iter().flat_map(|summary| &summary.unchecked);
        PreparedReport {
            unchecked: self.rules_off.iter().chain(unchecked).cloned().collect(),
            diagnoses: self
                .rule_summary
                .iter()
                .flat_map(|summary| summary.diagnoses.clone())
                .collect(),
            status,
            readiness,
            degraded: degradations.map(DegradationReport::new).collect(),
            since_ms,
            inputs,
            rule_counts: counts,
            components,
            json: OnceLock::new(),
        }
    }

    /// Sets the time at which each component entered its state, and returns the time at which the
    /// overall status began.
    fn update_since(
        &mut self,
        components: &mut [ComponentReport],
        status: HealthState,
        changed_at_ms: i64,
    ) -> i64 {
        let previous = std::mem::take(&mut self.state_since);
        let mut update = |name: &str, state: HealthState| {
            let since_ms = match previous.get(name) {
                Some(&(previous_state, since_ms)) if previous_state == state => since_ms,
                _ => changed_at_ms,
            };
            self.state_since.insert(name.to_owned(), (state, since_ms));
            since_ms
        };
        for component in components {
            component.since_ms = update(&component.name, component.state);
        }
        // The empty name is the key of the overall status.
        update("", status)
    }
}

/// Returns the component `name`. If it is missing, it is inserted with `no_data` set.
fn get_or_insert<'a, 'b>(
    by_name: &'a mut BTreeMap<&'b str, ComponentReport>,
    name: &'b str,
) -> &'a mut ComponentReport {
    let unknown_component =
        || ComponentReport { name: name.to_owned(), no_data: true, ..ComponentReport::default() };
    by_name.entry(name).or_insert_with(unknown_component)
}

/// Updates a component's state, and sorts and truncates its issues. Call this once the component
/// has all of its issues: those from rules, from checks and from the state of the engine.
fn finalize(component: &mut ComponentReport) {
    let issues = &mut component.issues;
    let worst = issues.iter().map(|issue| issue.state).max().unwrap_or_default();
    component.state = component.state.max(worst);
    // The sort is stable, so ties stay in rule order.
    issues.sort_by_key(|issue| (Reverse(issue.state), issue.since_ms));
    component.issues_left_out += issues.len().saturating_sub(MAX_HEALTH_ISSUES);
    issues.truncate(MAX_HEALTH_ISSUES);
}
