//! `/api/v1/rules`, `/api/v1/alerts` and the serialization of alert events. Responses reflect the
//! last evaluation and never wait for the next evaluation.

use super::causes::{AlertEntry, summarize};
use super::parameters::{matches_any, selectors, time_range};
use super::serialize::{decimal_number, quoted, to_json};
use super::{ActiveAlerts, AlertFilter, ApiError, Form, JsonResult, LabelRoles, RulesProvider};
use crate::events::{EventLog, LazyEvent};
use crate::json::{self, Json, Value, list, object, omit_if_none};
use crate::query_string::excerpt;
use tachometer_alerting::built_in::{
    bound_expecting, expected_latency, limit_in_force, recorded_roles,
};
use tachometer_alerting::rules::status::{
    EvaluationEvent, EvaluationSubscriber, Evaluator, GroupState, RuleState, formatted,
};
use tachometer_alerting::rules::{Alert, AlertState, Rule, Transition};
use tachometer_engine::declare::Bound;
use tachometer_query::calendar::rfc3339;
use tachometer_query::number::write_scientific;
use tachometer_query::syntax::Inspect;
use tachometer_query::{Labels, Matcher};

impl RulesProvider for Evaluator {
    fn set_url(&self, url: &str) {
        self.set_default_external_url(url);
    }

    fn rules(&self, form: &Form) -> JsonResult {
        let filter = RuleFilter::parse(form)?;
        let view = self.view();
        let mut groups: Vec<&GroupState> =
            view.iter().filter(|group| filter.matches_group(group)).collect();
        groups.sort_by(|a, b| (&a.file, a.group.name()).cmp(&(&b.file, b.group.name())));
        let next_token = filter.paginate(&mut groups)?;
        let groups = list(groups.into_iter().map(|group| group_json(group, &filter)));
        to_json(object! { "groups": groups, "groupNextToken": omit_if_none(next_token) })
    }

    fn evaluated_ms(&self) -> Option<i64> {
        let (time_ms, _) = self.view().iter().filter_map(|group| group.last_evaluation).max()?;
        Some(time_ms)
    }

    fn bound(&self, alert: &str, declared: Bound) -> Bound {
        let view = self.view();
        let expected = || Some(bound_expecting(alert, declared, expected_latency(&view)?));
        limit_in_force(&view, alert).or_else(expected).unwrap_or(declared)
    }

    fn label_roles(&self) -> Vec<(String, String)> {
        recorded_roles(&self.view()).map(|(name, role)| (name.into(), role.into())).collect()
    }

    fn warnings(&self) -> JsonResult {
        let view = self.view();
        let rules = view.iter().flat_map(rules_of);
        let warnings = rules.filter_map(|(rule, state)| Some([rule.name(), state.note()?]));
        to_json(list(warnings.map(list)))
    }

    fn alerts(&self) -> JsonResult {
        let view = self.view();
        let alerts = view.iter().flat_map(|group| &group.rules).flat_map(active_alerts);
        to_json(object! { "alerts": list(alerts.map(alert_json)) })
    }

    fn alerts_by_cause(
        &self,
        alert_filter: AlertFilter<'_>,
        roles: &LabelRoles,
    ) -> Result<ActiveAlerts, ApiError> {
        let view = self.view();
        let mut alerts = Vec::new();
        let mut entries = Vec::new();
        for (rule, state) in view.iter().flat_map(rules_of) {
            // If the rule fires below a threshold, its alert with the lowest value is the worst.
            let low_is_worse = matches!(rule.query().threshold(), Some(("<" | "<=", _)));
            for alert in active_alerts(state) {
                alerts.push(alert);
                entries.push(AlertEntry {
                    labels: &alert.labels,
                    annotations: &alert.annotations,
                    state: alert.state,
                    since_ms: alert.fired_at_ms.unwrap_or(alert.active_at_ms),
                    badness: if low_is_worse { -alert.value } else { alert.value },
                });
            }
        }
        summarize(&entries, alert_filter, roles, |index| alert_json(alerts[index]))
    }
}

impl EvaluationSubscriber for EventLog {
    /// Publishes an `alert` event for each state change in one evaluation of the rules, and a
    /// `generation` event with the sequence number of the evaluated snapshot, if there was one.
    fn on_evaluation(&self, evaluated: &EvaluationEvent<'_>) {
        let now_ms = evaluated.now_ms;
        let generation = evaluated.generation.map(|number| -> LazyEvent {
            Box::new(move || {
                event("generation", object! { "generation": number, "at": rfc3339(now_ms) })
            })
        });
        self.publish(&evaluated.evaluation.transitions, alert_event, generation);
    }
}

/// Formats a server-sent event, without its ID.
fn event(kind: &str, data: impl Value) -> String {
    format!("event: {kind}\ndata: {}\n\n", json::to_string(data))
}

fn alert_event(change: &Transition) -> String {
    let data = object! {
        "at": rfc3339(change.time_ms),
        "group": &*change.group,
        "rule": &*change.rule,
        "from": change.from.as_str(),
        "to": change.to.as_str(),
        "silenced": change.is_silenced;
        ..alert_fields(&change.alert)
    };
    event("alert", data)
}

/// The filters of a rules request. An empty list matches everything.
struct RuleFilter<'a> {
    /// Selects only alerting rules (`true`), only recording rules (`false`), or both (`None`).
    is_alert: Option<bool>,
    names: Vec<&'a str>,
    groups: Vec<&'a str>,
    files: Vec<&'a str>,
    /// A rule's labels must match one of these selectors.
    labels: Vec<Vec<Matcher>>,
    exclude_alerts: bool,
    /// The page size, in groups.
    limit: usize,
    /// Identifies the first group of the page, as `FILE;GROUP`.
    page_token: Option<&'a str>,
}

impl<'a> RuleFilter<'a> {
    fn parse(form: &'a Form) -> Result<RuleFilter<'a>, ApiError> {
        let is_alert = match form.first("type") {
            None => None,
            Some(kind) if kind.eq_ignore_ascii_case("alert") => Some(true),
            Some(kind) if kind.eq_ignore_ascii_case("record") => Some(false),
            Some(kind) => {
                let reason = format!("not supported value {}", excerpt(kind));
                return Err(ApiError::parameter("type", reason));
            }
        };

        let exclude_alerts = form.first("exclude_alerts").unwrap_or("false").to_ascii_lowercase();
        let exclude_alerts = match &*exclude_alerts {
            "false" | "f" | "0" => false,
            "true" | "t" | "1" => true,
            other => {
                let reason = format!("{} must be true or false", excerpt(other));
                return Err(ApiError::parameter("exclude_alerts", reason));
            }
        };

        let page_token = form.first("group_next_token");
        let limit = match form.first("group_limit").map(str::parse) {
            Some(Ok(limit @ 1..)) => Ok(limit),
            Some(_) => Err("the value must be a number greater than 0"),
            None if page_token.is_some() => Err("the parameter is required with group_next_token"),
            None => Ok(usize::MAX),
        };
        let limit = limit.map_err(|reason| ApiError::parameter("group_limit", reason))?;

        // `start` and `end` are validated, but do not affect the response.
        time_range(form)?;
        let labels = selectors(form)?;
        let names = form.all("rule_name[]").collect();
        let groups = form.all("rule_group[]").collect();
        let files = form.all("file[]").collect();
        Ok(RuleFilter { is_alert, names, groups, files, labels, exclude_alerts, limit, page_token })
    }

    /// Reduces `groups` to the requested page, and returns the token of the next page, if any.
    fn paginate(&self, groups: &mut Vec<&GroupState>) -> Result<Option<String>, ApiError> {
        let token = |group: &GroupState| format!("{};{}", group.file, group.group.name());
        if let Some(page_token) = self.page_token {
            let index = groups.iter().position(|group| token(group) == page_token);
            let missing = || ApiError::parameter("group_next_token", "the group no longer exists");
            groups.drain(..index.ok_or_else(missing)?);
        }
        let next = groups.get(self.limit).map(|next| token(next));
        groups.truncate(self.limit);
        Ok(next)
    }

    fn matches_group(&self, group: &GroupState) -> bool {
        let allows = |list: &[&str], name: &str| list.is_empty() || list.contains(&name);
        allows(&self.groups, group.group.name())
            && allows(&self.files, &group.file)
            // As in Prometheus 3, name and label filters omit groups without a matching rule,
            // whereas a type filter alone leaves such groups with an empty list.
            && (self.names.is_empty() && self.labels.is_empty()
                || group.group.rules().iter().any(|rule| self.matches_rule(rule)))
    }

    fn matches_rule(&self, rule: &Rule) -> bool {
        self.is_alert.is_none_or(|is_alert| is_alert == rule.is_alert())
            && (self.names.is_empty() || self.names.contains(&rule.name()))
            && (self.labels.is_empty() || matches_any(&self.labels, &Labels::new(rule.labels())))
    }
}

/// Returns each rule of `group` with its state.
fn rules_of(group: &GroupState) -> impl Iterator<Item = (&Rule, &RuleState)> {
    group.group.rules().iter().zip(&group.rules)
}

fn active_alerts(rule: &RuleState) -> impl Iterator<Item = &Alert> {
    let alerts = rule.alerts.values();
    alerts.filter(|alert| matches!(alert.state, AlertState::Pending | AlertState::Firing))
}

/// Formats the time of the last evaluation. If there has been none, returns Go's zero time, as
/// Prometheus does.
fn evaluation_time(last_ms: Option<i64>) -> String {
    last_ms.map_or("0001-01-01T00:00:00Z".to_owned(), rfc3339)
}

fn group_json(group: &GroupState, filter: &RuleFilter<'_>) -> impl Value {
    let rules = rules_of(group).filter(|(rule, _)| filter.matches_rule(rule));
    let (last_ms, elapsed) = group.last_evaluation.unzip();
    object! {
        "name": group.group.name(),
        "file": &*group.file,
        "rules": list(rules.map(|(rule, state)| rule_json(rule, state, filter))),
        "interval": group.interval,
        "limit": group.group.limit(),
        "evaluationTime": elapsed.unwrap_or_default(),
        "lastEvaluation": evaluation_time(last_ms),
    }
}

fn rule_json(rule: &Rule, state: &RuleState, filter: &RuleFilter<'_>) -> impl Value {
    let is_alert = rule.is_alert();
    let has_labels = is_alert || rule.labels().next().is_some();
    let max_alerts = if filter.exclude_alerts { 0 } else { usize::MAX };
    let alerts = active_alerts(state).take(max_alerts);
    let alert_states = active_alerts(state).map(|alert| alert.state);
    let worst_state = alert_states.max_by_key(|state| *state == AlertState::Firing);
    let status = &state.status;
    let health = match (status.last_ms, &status.last_error) {
        (Some(_), Some(_)) => "err",
        // A note warns that the rule may have no result, for example because it reads a missing
        // metric. Such a rule is "unknown" rather than "ok".
        (Some(_), None) if state.note().is_none() => "ok",
        _ => "unknown",
    };

    object! {
        "state": omit_if_none(is_alert.then_some(worst_state.unwrap_or(AlertState::Inactive).as_str())),
        "name": rule.name(),
        "query": formatted(rule),
        "duration": omit_if_none(is_alert.then_some(rule.hold())),
        "keepFiringFor": omit_if_none(is_alert.then_some(rule.keep_firing())),
        "labels": omit_if_none(has_labels.then_some(&Labels::new(rule.labels()))),
        "annotations": omit_if_none(is_alert.then_some(&Labels::new(rule.annotations()))),
        "alerts": omit_if_none(is_alert.then_some(list(alerts.map(alert_json)))),
        "health": health,
        "note": omit_if_none(state.note()),
        "lastError": omit_if_none(status.last_error.as_deref()),
        "evaluationTime": status.duration,
        "lastEvaluation": evaluation_time(status.last_ms),
        "type": if is_alert { "alerting" } else { "recording" },
    }
}

/// Serializes an alert for `/api/v1/rules` and `/api/v1/alerts`.
fn alert_json(alert: &Alert) -> impl Value {
    object! { "state": alert.state.as_str(); ..alert_fields(alert) }
}

/// Writes the fields of an alert except `state`, because an event has `from` and `to` instead.
fn alert_fields(alert: &Alert) -> impl Value {
    let write_number = if alert.value.is_finite() { write_scientific } else { decimal_number };
    move |out: &mut Json| {
        out.field("labels", &alert.labels);
        out.field("annotations", &alert.annotations);
        out.field("activeAt", rfc3339(alert.active_at_ms));
        out.field("keepFiringSince", omit_if_none(alert.keep_firing_since_ms.map(rfc3339)));
        out.field("value", quoted(write_number, alert.value));
    }
}
