//! `/api/v1/rules`, `/api/v1/alerts` and the serialization of alert events. Responses reflect the
//! last evaluation and never wait for the next.

use super::causes::{Entry, summarize};
use super::parameters::{matches_any, selection};
use super::write::{plain, quoted, to_json};
use super::{ActiveAlerts, ApiError, Data, Form, Listing, RulesProvider};
use crate::events::{Events, LazyEvent};
use crate::json::{Json, Value, list, object};
use crate::query::excerpt;
use std::sync::Arc;
use std::time::Duration;
use tachometer_query::calendar::rfc3339;
use tachometer_query::number::scientific;
use tachometer_query::syntax::Inspect;
use tachometer_query::{Labels, Matcher};
use tachometer_rules::status::{Evaluator, Follower, GroupState, Round, RuleState, formatted};
use tachometer_rules::{Alert, AlertState, Rule, Transition};

pub(crate) struct RulesApi {
    rules: Arc<Evaluator>,
    events: Arc<Events>,
}

impl RulesApi {
    pub(crate) fn new(rules: Arc<Evaluator>) -> RulesApi {
        let events = Arc::new(Events::new());
        let follower: Arc<dyn Follower> = events.clone();
        rules.follow(Arc::downgrade(&follower));
        RulesApi { rules, events }
    }
}

impl RulesProvider for RulesApi {
    fn events(&self) -> &Arc<Events> {
        &self.events
    }

    fn set_url(&self, url: &str) {
        self.rules.served_at(url);
    }

    fn rules(&self, form: &Form) -> Data {
        let filter = RuleFilter::parse(form)?;
        let view = self.rules.view();
        let mut groups: Vec<&GroupState> =
            view.iter().filter(|group| filter.matches_group(group)).collect();
        groups.sort_by(|a, b| (&a.file, a.group.name()).cmp(&(&b.file, b.group.name())));
        let next = filter.paginate(&mut groups)?;
        let groups = list(groups.into_iter().map(|group| group_json(group, &filter)));
        let text = to_json(object(|out| {
            let out = out.field("groups", groups);
            match &next {
                Some(next) => out.field("groupNextToken", &**next),
                None => out,
            }
        }))?;
        Ok(text)
    }

    fn notes(&self) -> Result<String, ApiError> {
        let view = self.rules.view();
        let rules = view.iter().flat_map(|group| group.group.rules().iter().zip(&group.rules));
        let notes = rules.filter_map(|(rule, state)| Some([rule.name(), state.note()?]));
        Ok(to_json(list(notes.map(list)))?)
    }

    fn alerts(&self) -> Data {
        let view = self.rules.view();
        let rules = view.iter().flat_map(|group| &group.rules);
        Ok(to_json(list(rules.flat_map(active_alerts).map(alert_json)))?)
    }

    fn active(&self, listing: Listing<'_>) -> Result<ActiveAlerts, ApiError> {
        let view = self.rules.view();
        let (mut alerts, mut entries) = (Vec::new(), Vec::new());
        for (rule, state) in
            view.iter().flat_map(|group| group.group.rules().iter().zip(&group.rules))
        {
            let low_is_worse = matches!(rule.query().threshold(), Some(("<" | "<=", _)));
            for alert in active_alerts(state) {
                alerts.push(alert);
                entries.push(Entry {
                    labels: &alert.labels,
                    state: alert.state,
                    since_ms: alert.fired_at_ms.unwrap_or(alert.active_at_ms),
                    badness: if low_is_worse { -alert.value } else { alert.value },
                });
            }
        }
        summarize(&entries, listing, |index| alert_json(alerts[index]))
    }
}

impl Follower for Events {
    fn followed(&self, round: &Round<'_>) {
        let changes = round.evaluation.transitions.iter().map(alert_event).collect();
        let now_ms = round.now_ms;
        let generation = round.generation.map(|number| -> LazyEvent {
            Box::new(move || {
                let time = rfc3339(now_ms);
                event("generation", |out| out.field("generation", number).field("at", &*time))
            })
        });
        self.publish(changes, generation);
    }
}

/// Formats a server-sent event, without its ID.
fn event(kind: &str, fields: impl FnOnce(&mut Json) -> &mut Json) -> String {
    format!("event: {kind}\ndata: {}\n\n", Json::from_value(object(fields)).text)
}

fn alert_event(change: &Transition) -> String {
    event("alert", |out| {
        out.field("at", &*rfc3339(change.time_ms))
            .field("group", &*change.group)
            .field("rule", &*change.rule)
            .field("from", change.from.as_str())
            .field("to", change.to.as_str())
            .field("silenced", change.is_silenced);
        write_alert(out, &change.alert)
    })
}

/// The filters of a rules request. An empty list matches everything.
struct RuleFilter<'a> {
    /// Selects only alerting rules (`true`) or only recording rules (`false`).
    is_alert: Option<bool>,
    names: Vec<&'a str>,
    groups: Vec<&'a str>,
    files: Vec<&'a str>,
    /// A rule's labels must match one of these selectors.
    labels: Vec<Vec<Matcher>>,
    exclude_alerts: bool,
    /// The page size, in groups.
    limit: Option<usize>,
    /// The token of the page's first group.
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
        let all = |name| form.all(name).collect();
        let (names, groups, files) = (all("rule_name[]"), all("rule_group[]"), all("file[]"));
        let exclude_alerts =
            match form.first("exclude_alerts").map(str::to_ascii_lowercase).as_deref() {
                None | Some("false" | "f" | "0") => false,
                Some("true" | "t" | "1") => true,
                Some(other) => {
                    let reason = format!("{} must be true or false", excerpt(other));
                    return Err(ApiError::parameter("exclude_alerts", reason));
                }
            };
        let limit = form.first("group_limit").map(|text| {
            let limit = text.parse().ok().filter(|limit| *limit > 0);
            limit.ok_or_else(|| {
                ApiError::parameter("group_limit", "the value must be a number greater than 0")
            })
        });
        let (limit, page_token) = (limit.transpose()?, form.first("group_next_token"));
        if page_token.is_some() && limit.is_none() {
            return Err(ApiError::parameter(
                "group_limit",
                "the parameter is required with group_next_token",
            ));
        }
        let (labels, _time_range) = selection(form)?;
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
        let next = self.limit.and_then(|limit| groups.get(limit)).map(|next| token(next));
        groups.truncate(self.limit.unwrap_or(usize::MAX));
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

fn active_alerts(rule: &RuleState) -> impl Iterator<Item = &Alert> {
    rule.alerts
        .values()
        .filter(|alert| matches!(alert.state, AlertState::Pending | AlertState::Firing))
}

fn write_evaluation(out: &mut Json, last_ms: Option<i64>, elapsed: Duration) -> &mut Json {
    // Prometheus reports Go's zero time if there has been no evaluation yet.
    let last = last_ms.map_or("0001-01-01T00:00:00Z".to_owned(), rfc3339);
    out.field("evaluationTime", elapsed).field("lastEvaluation", &*last)
}

fn group_json(group: &GroupState, filter: &RuleFilter<'_>) -> impl Value {
    object(|out| {
        let rules = group.group.rules().iter().zip(&group.rules);
        let rules = rules.filter(|(rule, _)| filter.matches_rule(rule));
        out.field("name", group.group.name())
            .field("file", &*group.file)
            .field("rules", list(rules.map(|(rule, state)| rule_json(rule, state, filter))))
            .field("interval", group.interval)
            .field("limit", group.group.limit());
        let (last, elapsed) = group.last.unzip();
        write_evaluation(out, last, elapsed.unwrap_or_default())
    })
}

fn rule_json(rule: &Rule, rule_state: &RuleState, filter: &RuleFilter<'_>) -> impl Value {
    let alerts = active_alerts(rule_state).filter(|_| !filter.exclude_alerts);
    object(|out| {
        if rule.is_alert() {
            let states = active_alerts(rule_state).map(|alert| alert.state);
            let state = states.max_by_key(|state| *state == AlertState::Firing);
            out.field("state", state.unwrap_or(AlertState::Inactive).as_str());
        }
        out.field("name", rule.name()).field("query", formatted(rule));
        if rule.is_alert() {
            out.field("duration", rule.hold()).field("keepFiringFor", rule.keep_firing());
        }
        if rule.is_alert() || rule.labels().next().is_some() {
            out.field("labels", &Labels::new(rule.labels()));
        }
        if rule.is_alert() {
            out.field("annotations", &Labels::new(rule.annotations()))
                .field("alerts", list(alerts.map(alert_json)));
        }
        let status = &rule_state.status;
        out.field(
            "health",
            match (status.last_ms, &status.last_error) {
                (Some(_), Some(_)) => "err",
                // A rule that reads a missing metric may never fire, so it is not "ok".
                (Some(_), None) if rule_state.note().is_none() => "ok",
                _ => "unknown",
            },
        );
        if let Some(note) = rule_state.note() {
            out.field("note", note);
        }
        if let Some(error) = &status.last_error {
            out.field("lastError", &**error);
        }
        let out = write_evaluation(out, status.last_ms, status.duration);
        out.field("type", if rule.is_alert() { "alerting" } else { "recording" })
    })
}

/// Serializes an alert for `/api/v1/rules` and `/api/v1/alerts`.
fn alert_json(alert: &Alert) -> impl Value {
    object(|out| write_alert(out, alert).field("state", alert.state.as_str()))
}

/// Writes the fields of an alert except its state, which events write differently.
fn write_alert<'a>(out: &'a mut Json, alert: &Alert) -> &'a mut Json {
    out.field("labels", &alert.labels)
        .field("annotations", &alert.annotations)
        .field("activeAt", &*rfc3339(alert.active_at_ms));
    if let Some(since) = alert.keep_firing_since_ms {
        out.field("keepFiringSince", &*rfc3339(since));
    }
    let write = if alert.value.is_finite() { scientific } else { plain };
    out.field("value", quoted(write, alert.value))
}
