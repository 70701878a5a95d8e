//! Evaluates one rule: its query, the series it records, its alerts.

use super::alert::{self, Alert, AlertState, Results, StateChanges};
use super::confirmation::Evidence;
use super::diagnoser::Diagnoser;
use super::engine::RuleSettings;
use super::file::Rule;
use super::max_age::DROPPED_SAMPLES;
use super::refresh::Refresh;
use super::rule_state::RuleState;
use super::template::{Template, TemplateInputs};
use super::text_budget::TextAllowance;
use super::windows::{Interruption, WindowCheck};
use crate::rules::limits::MAX_RULE_ALERTS;
use std::collections::HashSet;
use std::time::Duration;
use tachometer_query::bound::{BindingBudget, Inputs, Laziness, Outcome};
use tachometer_query::{
    Answer, InstantSample, Labels, METRIC_NAME, MatchOp, Matcher, Query, QueryError, Sample,
    SharedLabel, Source, clone_labels,
};

/// The name of the series for pending and firing alerts.
pub(crate) const ALERTS: &str = "ALERTS";
/// The name of the series that holds the time at which each alert became active.
pub(crate) const ALERTS_FOR_STATE: &str = "ALERTS_FOR_STATE";

/// A remote source has a [latest](Source::latest) sample of this name while its results may lack series.
/// Those can fire an alert, but not resolve one.
pub const PARTIAL_RESULT: &str = "tachometer:partial_result";

/// The start of the error message. Callers append "rule labels" or "alert labels".
const DUPLICATE_LABELS_ERROR: &str =
    "vector contains metrics with the same labelset after applying ";

/// The inputs and settings for evaluating one rule.
pub(crate) struct RuleContext<'a> {
    pub(crate) source: &'a dyn Source,
    pub(crate) settings: &'a RuleSettings,
    pub(crate) now_ms: i64,
    /// The time at which the expression is evaluated and its results are recorded: `now_ms` minus
    /// the group's `query_offset`.
    pub(crate) query_time_ms: i64,
    /// The group's limit on series or alerts per rule, or 0 for no limit.
    pub(crate) limit: u64,
    /// Whether input data is missing, in which case no alert may resolve.
    pub(crate) lacks_input: bool,
    /// Whether the rule comes from a bundle, which need not report the errors that Prometheus would.
    pub(crate) is_from_bundle: bool,
    pub(crate) refresh: Refresh,
    /// What confirms pending alerts. With `None`, time alone fires them, as in Prometheus.
    pub(crate) evidence: Option<&'a Evidence>,
    /// What keeps a page whose nodes send no samples. With `None`, it ends as in Prometheus.
    pub(crate) diagnoser: Option<&'a dyn Diagnoser>,
    /// Checks the windows that end at `query_time_ms`.
    pub(crate) windows: WindowCheck<'a>,
}

/// The samples that a rule records.
pub(crate) type Samples = Vec<(Labels, Sample)>;

/// The result of evaluating one rule.
#[derive(Default)]
pub(crate) struct RuleOutput {
    pub(crate) samples: Samples,
    pub(crate) changes: StateChanges,
    /// The number of alerts that were omitted because of the limit.
    pub(crate) omitted: usize,
    /// Describes anything else that the result lacks.
    pub(crate) problem: Option<String>,
}

impl RuleContext<'_> {
    /// Evaluates `rule` and updates its alerts.
    ///
    /// If there are `binding_inputs`, the query uses the rule's bindings, which cache the selected
    /// series from one evaluation to the next. Pass `None` if the source does not support bindings.
    pub(crate) fn evaluate(
        &self,
        rule: &Rule,
        state: &mut RuleState,
        binding_inputs: Option<Inputs<'_>>,
        budget: &mut BindingBudget,
        allowance: &mut TextAllowance,
    ) -> Result<RuleOutput, String> {
        // Alerts that were read from another process's history take the place of the query result.
        if let Some(stored) = &rule.stored {
            self.load_stored(rule, stored, &mut state.alerts, allowance);
            return Ok(RuleOutput::default());
        }
        // The rules of bundles must page with a short history too, as they do after each start.
        if state.reads_dropped_samples && (!self.is_from_bundle || state.serves_no_page) {
            return Err(DROPPED_SAMPLES.to_owned());
        }
        let (time_ms, settings) = (self.query_time_ms, &self.settings.query);
        let was_partial = self.is_partial();
        let outcome = match binding_inputs {
            Some(inputs) => budget.with_bindings(&mut state.bindings, |bindings| {
                bindings.set_laziness(self.laziness(rule));
                bindings.evaluate(&rule.query, inputs, time_ms, settings)
            }),
            None => rule.query.instant(self.source, time_ms, settings).map(Outcome::from),
        };
        state.is_unavailable = matches!(outcome, Err(QueryError::Unavailable { .. }));
        let outcome = outcome.map_err(|error| error.to_string())?;
        if rule.is_alert {
            let results = into_samples(outcome.into_answer())?;
            let lacks_input = self.lacks_input || was_partial || self.is_partial();
            return RuleContext { lacks_input, ..*self }
                .update_alerts(rule, state, results, allowance);
        }

        let samples = match state.output_labels.samples_of_same_series(&outcome) {
            Some(samples) => samples,
            None => {
                let key = outcome.key();
                let results = into_samples(outcome.into_answer())?;
                let Some(series) = state.output_labels.series(rule, &results, key) else {
                    return Err(DUPLICATE_LABELS_ERROR.to_owned() + "rule labels");
                };
                let values = results.into_iter().map(|sample| sample.value);
                clone_labels(series.iter()).zip(values).collect()
            }
        };
        if self.limit > 0 && samples.len() as u64 > self.limit {
            return Err(format!("exceeded limit of {} with {} series", self.limit, samples.len()));
        }
        Ok(RuleOutput { samples, ..RuleOutput::default() })
    }

    /// Only an alerting rule reports that it has no data.
    fn laziness(&self, rule: &Rule) -> Laziness {
        match (self.is_from_bundle, rule.is_alert) {
            (false, _) => Laziness::Strict,
            (true, true) => Laziness::AfterData,
            (true, false) => Laziness::Always,
        }
    }

    fn is_partial(&self) -> bool {
        let (source, time_ms) = (self.windows.source, self.query_time_ms);
        let latest = |name: Matcher| source.latest(&[name], time_ms, time_ms);
        source.evaluates()
            && (Matcher::new(METRIC_NAME, MatchOp::Equal, PARTIAL_RESULT).and_then(latest))
                .is_ok_and(|found| found.is_some_and(|samples| !samples.is_empty()))
    }

    /// Evaluates `query` at `time_ms`, without bindings.
    pub(crate) fn query_at(
        &self,
        query: &Query,
        time_ms: i64,
    ) -> Result<Vec<InstantSample>, String> {
        let answer = query.instant(self.source, time_ms, &self.settings.query);
        into_samples(answer.map_err(|error| error.to_string())?)
    }

    /// Updates the alerts of an alerting rule from the `results` of its expression.
    fn update_alerts(
        &self,
        rule: &Rule,
        state: &mut RuleState,
        results: Vec<InstantSample>,
        allowance: &mut TextAllowance,
    ) -> Result<RuleOutput, String> {
        if results.is_empty() && state.alerts.is_empty() && state.undecided.is_empty() {
            return Ok(RuleOutput::default());
        }
        let (count, name) = (results.len(), name_label(rule));
        let mut current_alerts = Results::with_capacity_and_hasher(count, Default::default());
        for sample in results {
            let labels = self.labels_with_name(rule, &name, &sample, allowance)?;
            if current_alerts.insert(labels, sample).is_some() {
                return Err(DUPLICATE_LABELS_ERROR.to_owned() + "alert labels");
            }
        }

        let undecided = self.undecided(rule, state, &current_alerts);
        let unproven = self.unproven(rule, state, &current_alerts);
        let alerts = &mut state.alerts;
        let has_cleared = |alert: &Alert| !self.lacks_input && !undecided.contains(&alert.labels);
        let is_due = |alert: &&Alert| {
            alert.state == AlertState::Pending
                && self.now_ms.saturating_sub(alert.active_at_ms) >= duration_to_ms(rule.hold)
        };
        let unconfirmed = self.unconfirmed(rule, &Vec::from_iter(alerts.values().filter(is_due)));
        let is_confirmed = |alert: &Alert| {
            !unconfirmed.contains(&alert.labels) && !unproven.contains(&alert.labels)
        };
        let max_alerts = self.max_alerts();
        let mut problem = None;
        let texts = &mut state.kept_texts;
        texts.begin(self.refresh, &current_alerts);
        let annotate = |alert: &mut Alert, sample: &InstantSample, changes_state: bool| {
            let kept = match self.refresh {
                Refresh::Later => Some(&alert.annotations),
                _ => texts.get(alert, self.now_ms),
            };
            if let Some(kept) = kept.filter(|kept| !changes_state && !kept.is_empty()) {
                alert.annotations = kept.clone();
                return allowance.keep(&alert.annotations);
            }
            let expand = |template: &Template| self.expand(template, rule, sample);
            alert.annotations =
                allowance.annotations(&rule.annotations, expand).unwrap_or_else(|error| {
                    problem = Some(error);
                    Labels::empty()
                });
            texts.insert(alert, self.now_ms);
        };
        let (changes, omitted) = alert::advance(
            alerts,
            current_alerts,
            self.now_ms,
            rule,
            max_alerts,
            has_cleared,
            is_confirmed,
            annotate,
        );

        let samples =
            state.alert_series.samples(rule, alerts.values().filter(|alert| alert.is_active()));
        Ok(RuleOutput { samples, changes, omitted, problem })
    }

    /// Returns the labels of the alerts that must not end, although they are not among `current`.
    fn undecided(&self, rule: &Rule, state: &mut RuleState, current: &Results) -> HashSet<Labels> {
        let is_missing = |alert: &&Alert| alert.is_active() && !current.contains_key(&alert.labels);
        let missing = state.alerts.values().filter(is_missing);
        let alerts = Vec::from_iter(missing.chain(state.undecided.values()));
        let mut undecided =
            self.windows.undecided(&state.windows, Interruption::of(state), &alerts);
        if let Some(diagnoser) = self.diagnoser
            && rule.pages()
        {
            undecided.extend(diagnoser.undecided(&alerts));
        }
        state.undecided.retain(|labels, _| self.lacks_input || undecided.contains(labels));
        undecided
    }

    /// Returns the labels of the alerts among `current` that must not start firing. Their `for`
    /// does not begin until their windows are full.
    fn unproven(&self, rule: &Rule, state: &mut RuleState, current: &Results) -> HashSet<Labels> {
        // An alert that is older than the last evaluation, also that of an earlier process, has been
        // proven before.
        let is_new = |began_ms| {
            Some(began_ms) == state.status.last_ms
                || state
                    .restored_ms
                    .is_some_and(|time_ms| self.windows.is_just_before(began_ms, time_ms))
        };
        let needs_proof = |alert: &Alert| match alert.state {
            AlertState::Pending => {
                is_new(alert.active_at_ms)
                    || self.now_ms.saturating_sub(alert.active_at_ms) >= duration_to_ms(rule.hold)
            }
            state => state != AlertState::Firing,
        };
        let others = || {
            current.iter().filter(|(labels, _)| state.alerts.get(*labels).is_none_or(needs_proof))
        };
        let results = others().map(|(_, sample)| sample.labels.without_name());
        let results = self.windows.unproven(&state.windows, results);
        if results.is_empty() {
            return results;
        }
        let unproven = others().filter(|(_, one)| results.contains(&one.labels.without_name()));
        let unproven: HashSet<_> = unproven.map(|(labels, _)| labels.clone()).collect();
        for alert in state.alerts.values_mut().filter(|alert| alert.state == AlertState::Pending) {
            if is_new(alert.active_at_ms) && unproven.contains(&alert.labels) {
                alert.active_at_ms = self.now_ms;
            }
        }
        unproven
    }

    /// Returns the error of a rule that has omitted alerts.
    pub(crate) fn limit_error(&self, state: &RuleState, omitted: usize) -> String {
        let total = state.alerts.values().filter(|alert| alert.is_active()).count() + omitted;
        format!(
            "exceeded limit of {} with {total} alerts: existing alerts are kept, and {omitted} are \
             omitted",
            self.max_alerts()
        )
    }

    /// Returns the maximum number of alerts for one rule.
    fn max_alerts(&self) -> usize {
        let group_limit = usize::try_from(self.limit).ok().filter(|limit| *limit > 0);
        group_limit.map_or(MAX_RULE_ALERTS, |limit| limit.min(MAX_RULE_ALERTS))
    }

    /// Returns the labels of the alert for one result of `rule`.
    pub(crate) fn alert_labels(
        &self,
        rule: &Rule,
        sample: &InstantSample,
        allowance: &mut TextAllowance,
    ) -> Result<Labels, String> {
        self.labels_with_name(rule, &name_label(rule), sample, allowance)
    }

    fn labels_with_name(
        &self,
        rule: &Rule,
        name: &SharedLabel,
        sample: &InstantSample,
        allowance: &mut TextAllowance,
    ) -> Result<Labels, String> {
        let mut added =
            allowance.labels(&rule.labels, |template| self.expand(template, rule, sample))?;
        added.push(name.clone());
        Ok(SharedLabel::add_to(&sample.labels.without_name(), &added))
    }

    /// Expands a label or annotation template for one result of `rule`.
    pub(crate) fn expand(
        &self,
        template: &Template,
        rule: &Rule,
        sample: &InstantSample,
    ) -> String {
        // Prometheus gives the template this name, which appears in error messages.
        let name = &["__alert_", &rule.name].concat();
        let query = |text: &str| {
            let query = Query::parse(text).map_err(|error| error.to_string())?;
            self.query_at(&query, self.now_ms)
        };
        template.expand(&TemplateInputs {
            name,
            labels: &sample.labels,
            value: &sample.value,
            now_ms: self.now_ms,
            external_labels: &self.settings.external_labels,
            external_url: &self.settings.external_url,
            query: &query,
        })
    }
}

fn name_label(rule: &Rule) -> SharedLabel {
    SharedLabel::new("alertname".into(), rule.name.as_str().into())
}

fn into_samples(answer: Answer) -> Result<Vec<InstantSample>, String> {
    match answer {
        Answer::Vector(samples) => Ok(samples),
        Answer::Scalar { time_ms, value } => {
            let value = Sample::Float(value);
            Ok(vec![InstantSample { labels: Labels::empty(), time_ms, value }])
        }
        _ => Err("rule result is not a vector or scalar".to_owned()),
    }
}

/// Converts a duration to milliseconds, saturating at `i64::MAX`.
pub(crate) fn duration_to_ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
