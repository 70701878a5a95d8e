//! The alerts and the health that processes recorded at the end of their histories.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;
use tachometer::declare::Bundle;
use tachometer::health::{CheckOutcome, HealthBuilder, HealthState};
use tachometer::limits::MAX_HEALTH_COMPONENTS;
use tachometer::query::{Answer, InstantSample, Labels, MatchOp, Matcher, Query, Settings, Source};
use tachometer::rules::{AlertState, RuleFile};
use tachometer::{Health, generate};
use tachometer_alerting::built_in::expect_latency;
use tachometer_alerting::health::probe::state_of_severity;
use tachometer_alerting::rules::status::{StoredAlert, file_of_stored_alerts, stored_alerts};
use tachometer_catalogue::thresholds::EXPECTED_LATENCY_SERIES;

use super::{HistoryEnd, rule_file};
use crate::time::to_ms;

/// The name of the rule group that shows the stored alerts, and of the checks that show the stored
/// health.
const NAME: &str = "recorded";
/// The `action` annotation of a stored alert whose rule is not known.
pub(super) const UNKNOWN_RULE_ADVICE: &str =
    "The program's rules were not stored; load them with --rules FILE";
/// The health component for tachometer itself.
const METRICS_COMPONENT: &str = "metrics";
/// The query for each component's health. The value 3 means that the component is failing.
///
/// Earlier releases recorded a deliberate stop as a failure of [`METRICS_COMPONENT`], in the final
/// snapshot only. This query therefore counts that component as failing only if it was also failing
/// in the previous snapshot, which `offset 1ms` selects.
const HEALTH_QUERY: &str = "tachometer_health_state{component!=\"metrics\"} \
    or tachometer_health_state != 3 or tachometer_health_state offset 1ms";
/// The query for the number of firing alerts.
const FIRING_QUERY: &str = "tachometer_rule_alerts{alertstate=\"firing\"}";

/// The last recorded alerts and health of all the opened processes together.
#[derive(Debug, Default)]
pub(super) struct RecordedState {
    alerts: Vec<StoredAlert>,
    /// The worst state of each component, or `None` if it was unknown.
    health: BTreeMap<String, Option<HealthState>>,
    /// The number of firing alerts that the processes counted.
    firing_count: f64,
    /// Whether any process evaluated rules or recorded its health.
    was_monitored: bool,
    /// The longest latency that any process expected, if one did not use the default.
    expected_latency: Option<Duration>,
}

impl RecordedState {
    /// Reads what each process recorded last. If `has_instances` is set, each process's series have
    /// its name as their `instance` label.
    pub(super) fn read(
        source: &dyn Source,
        ends: &[HistoryEnd],
        has_instances: bool,
    ) -> anyhow::Result<RecordedState> {
        let mut recorded = RecordedState::default();
        for HistoryEnd { name, time: end } in ends {
            let belongs_to_process =
                |labels: &Labels| !has_instances || labels.get("instance") == Some(name);
            let read = |query: &str| -> anyhow::Result<Vec<InstantSample>> {
                let result =
                    Query::parse(query)?.instant(source, to_ms(*end), &Settings::default())?;
                let Answer::Vector(mut samples) = result else { return Ok(Vec::new()) };
                samples.retain(|sample| belongs_to_process(&sample.labels));
                Ok(samples)
            };

            let mut alerts = stored_alerts(source, to_ms(*end))?;
            alerts.retain(|alert| belongs_to_process(&alert.labels));
            recorded.alerts.extend(alerts);
            for sample in read(HEALTH_QUERY)? {
                let component =
                    sample.labels.get("component").unwrap_or(METRICS_COMPONENT).to_owned();
                let worst = recorded.health.entry(component).or_default();
                *worst = sample.value.as_float().and_then(state_of_level).max(*worst);
            }
            for sample in read(&format!("{EXPECTED_LATENCY_SERIES} > 0"))? {
                let seconds = sample.value.as_float();
                let latency = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
                recorded.expected_latency = recorded.expected_latency.max(latency);
            }
            let counts = read(FIRING_QUERY)?;
            recorded.firing_count +=
                counts.iter().filter_map(|sample| sample.value.as_float()).sum::<f64>();
            recorded.was_monitored |= !counts.is_empty();
        }
        recorded.was_monitored |= !recorded.alerts.is_empty() || !recorded.health.is_empty();
        Ok(recorded)
    }

    /// Adapts `files` to the latency that the processes expected. This adds the rule from which the
    /// dashboard takes its limits.
    pub(super) fn apply_expected_latency(&self, files: &mut Vec<RuleFile>) {
        if let Some(latency) = self.expected_latency {
            expect_latency(files, latency);
        }
    }

    /// Returns rules that show the stored alerts. A stored alert is omitted if one of `user_rules`
    /// has the same name.
    pub(super) fn alert_rules(
        &self,
        bundles: &[Bundle],
        user_rules: &[RuleFile],
    ) -> anyhow::Result<RuleFile> {
        let rules = || user_rules.iter().flat_map(RuleFile::groups).flat_map(|group| group.rules());
        let mut alerts = self.alerts.clone();
        alerts.retain(|alert| rules().all(|rule| rule.name() != alert.name()));
        // An alert is shown only if a rule has its name, and the first such rule is used. So append
        // a placeholder rule for each name, which takes effect only if no bundle defines that
        // alert.
        let placeholder = |name: &str| -> anyhow::Result<_> {
            let expression =
                format!("ALERTS{{{:?}}}", Matcher::new("alertname", MatchOp::Equal, name)?);
            let annotations = json!({ "action": UNKNOWN_RULE_ADVICE });
            Ok(json!({ "alert": name, "expr": expression, "annotations": annotations }))
        };
        let names: BTreeSet<&str> = alerts.iter().map(StoredAlert::name).collect();
        let placeholders = names.into_iter().map(placeholder).collect::<anyhow::Result<_>>()?;
        let mut definitions = generate::rules(bundles)?;
        self.apply_expected_latency(&mut definitions);
        definitions.extend(rule_file(NAME, placeholders)?);
        Ok(file_of_stored_alerts(NAME, &alerts, &definitions))
    }

    /// Returns a builder with health checks that reproduce the recorded state of each component
    /// (see [`Self::outcome`]). A further check warns if the history lacks the alerts.
    /// `replays_alerts` is true if the user's rules are evaluated over the data.
    pub(super) fn health_builder(&self, replays_alerts: bool) -> HealthBuilder {
        let mut builder = Health::builder();
        let mut outcomes = Vec::new();
        // Reserve two components: `metrics`, and `other` for alerts without a component.
        for (component, state) in self.health.iter().take(MAX_HEALTH_COMPONENTS - 2) {
            builder = builder.component(component);
            if let Some(state) = *state {
                outcomes.push((component.as_str(), self.outcome(component, state)));
            }
        }
        let has_stored_firing_alert =
            self.alerts.iter().any(|alert| alert.state == AlertState::Firing);
        if self.health.is_empty() && self.firing_count > 0.0 && !has_stored_firing_alert {
            let message =
                format!("{} alerts were firing. {UNKNOWN_RULE_ADVICE}", self.firing_count);
            outcomes.push((METRICS_COMPONENT, CheckOutcome::warning(message)));
        } else if !self.was_monitored && !replays_alerts {
            let message = "The history has no record of alerts; assess it with --rules FILE";
            outcomes.push((METRICS_COMPONENT, CheckOutcome::warning(message)));
        }

        // The period is arbitrary. The engine has a manual clock, so the checks run only once, in
        // `Health::run_checks`.
        let period = Duration::from_secs(1);
        for (component, outcome) in outcomes {
            builder = builder.check(component, NAME, period, period, move || outcome.clone());
        }
        builder
    }

    /// Returns the result of the check for `component`, whose recorded state is `state`. The check
    /// passes if a stored alert explains the state, because that alert already reports it.
    fn outcome(&self, component: &str, state: HealthState) -> CheckOutcome {
        let explains = |alert: &StoredAlert| {
            alert.state == AlertState::Firing
                && alert.labels.get("component").unwrap_or("other") == component
                && state_of_severity(alert.labels.get("severity")) >= state
        };
        let message = format!("{component} was {state}, and no stored alert explains why");
        match state {
            _ if self.alerts.iter().any(explains) => CheckOutcome::healthy(),
            HealthState::Healthy => CheckOutcome::healthy(),
            HealthState::Warning => CheckOutcome::warning(message),
            HealthState::Critical => CheckOutcome::critical(message),
            HealthState::Failing => CheckOutcome::failing(message),
        }
    }
}

/// Returns a recording rule for each derived series of `bundles` that the history lacks. The
/// bundles' panels need those series.
pub(super) fn rules_for_missing_series(
    bundles: &[Bundle],
    stored_names: &[String],
) -> anyhow::Result<Option<RuleFile>> {
    let mut rules = Vec::new();
    for series in bundles.iter().flat_map(Bundle::series) {
        if let Some(expression) = series.expression()
            && !stored_names.iter().any(|name| name == series.full_name())
        {
            rules.push(json!({ "record": series.full_name(), "expr": expression }));
        }
    }
    rule_file("derived", rules)
}

/// Converts a value of `tachometer_health_state` to a state, or `None` if no state has that level.
fn state_of_level(level: f64) -> Option<HealthState> {
    use HealthState::{Critical, Failing, Healthy, Warning};
    [Healthy, Warning, Critical, Failing]
        .into_iter()
        .find(|state| f64::from(state.level()) == level)
}
