//! From rules to what they say of components. Called on the thread that evaluates: it reads all alerts once, and makes
//! issues only of as many as a report shows.

use super::report::{ComponentReport, HealthState, Issue, IssueRule, Threshold, cut};
use super::rollup::Told;
use super::{METRICS, OTHER};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;
use tachometer_engine::limits::MAX_LABELS;
use tachometer_limits::{MAX_HEALTH_COMPONENTS, MAX_HEALTH_ISSUES, MAX_HEALTH_NAME_BYTES};
use tachometer_rules::{Alert, AlertState, Group, Rule, Rules};

/// Since when rules have failed: by file, group, and number within the group.
pub(super) type Failing = HashMap<(String, String, usize), i64>;

struct Candidate<'a> {
    state: HealthState,
    since_ms: i64,
    /// Its position in the rules' order, which decides between equals.
    number: usize,
    group: &'a Group,
    rule: &'a Rule,
    kind: Kind<'a>,
}

#[derive(Clone, Copy)]
enum Kind<'a> {
    Alert(&'a Alert),
    /// The rule cannot be evaluated, and why.
    Failure(&'a str),
}

#[derive(Default)]
struct Candidates<'a> {
    issues: Vec<Candidate<'a>>,
    pending: Vec<Candidate<'a>>,
    silenced: Vec<Candidate<'a>>,
    informational: Vec<Candidate<'a>>,
    /// Whether all its alerting rules fail or lack data. `None` if it has no such rules.
    has_no_data: Option<bool>,
}

/// The components found so far, within the limit.
struct Names<'a, 'b> {
    /// Components that always exist.
    declared: &'a BTreeSet<String>,
    found: BTreeMap<&'b str, Candidates<'b>>,
    /// Those of `found` that are not declared.
    further: usize,
}

impl<'b> Names<'_, 'b> {
    /// The component `name`, or `other` if there are too many; and whether it is the one asked for.
    fn at(&mut self, name: Option<&'b str>) -> (&mut Candidates<'b>, bool) {
        let name = name.unwrap_or(OTHER);
        let known = self.found.contains_key(name) || self.declared.contains(name);
        // `other` always has a place.
        let room = self.declared.len() + self.further + 1 < MAX_HEALTH_COMPONENTS;
        let fits = known || name == OTHER || (room && name.len() <= MAX_HEALTH_NAME_BYTES);
        let name = if fits { name } else { OTHER };
        if !known && fits && name != OTHER {
            self.further += 1;
        }
        (self.found.entry(name).or_default(), fits)
    }
}

/// What `rules` say at `now_ms`; `at` is the same moment on the monotonic clock.
pub(super) fn read(
    rules: &Rules,
    now_ms: i64,
    at: Duration,
    declared: &BTreeSet<String>,
    failing: &mut Failing,
) -> Told {
    let mut told = Told { at, ..Told::default() };
    let counts = &mut told.counts;
    counts.evaluated_at_ms = now_ms;
    let mut names = Names { declared, found: BTreeMap::new(), further: 0 };
    let mut still_failing = Failing::new();
    let has_silences = rules.silences().next().is_some();
    let mut number = 0;
    let worst_alert = &mut told.worst_alert;
    for (running, (file, group, statuses)) in
        tachometer_rules::status::groups(rules).iter().zip(rules.status())
    {
        let states = running.rules.iter().zip(statuses);
        for (index, (rule, (state, status))) in group.rules().iter().zip(states).enumerate() {
            // One that is a template is known only by its alerts.
            let named = rule.labels().find(|(name, _)| *name == "component");
            if let Some((_, name)) = named.filter(|(_, name)| !name.contains("{{")) {
                let (component, _) = names.at(Some(name).filter(|name| !name.is_empty()));
                if rule.is_alert() {
                    let is_blind = state.has_no_data
                        || state.beyond_retention.is_some()
                        || status.last_error.is_some();
                    *component.has_no_data.get_or_insert(true) &= is_blind;
                }
            }
            if let Some(error) = &status.last_error {
                counts.failing_rules += 1;
                let key = (file.to_owned(), group.name().to_owned(), index);
                let since_ms = failing.get(&key).copied().or(status.last_ms).unwrap_or(now_ms);
                still_failing.insert(key, since_ms);
                let kind = Kind::Failure(error);
                let state = HealthState::Warning;
                let issue = Candidate { state, since_ms, number, group, rule, kind };
                names.at(Some(METRICS)).0.issues.push(issue);
                number += 1;
            }
            for alert in state.alerts.values() {
                let (component, fits) = names.at(alert.labels.get("component"));
                counts.components_left_out += usize::from(!fits);
                let severity = state_of(alert.labels.get("severity"));
                let state = severity.unwrap_or(HealthState::Warning);
                let is_silenced = || has_silences && rules.is_silenced(alert, now_ms);
                let (list, count) = match alert.state {
                    // Remembered for a while, and so is their component.
                    AlertState::Inactive | AlertState::Resolved => continue,
                    AlertState::Pending => (&mut component.pending, &mut counts.pending),
                    AlertState::Firing if is_silenced() => {
                        (&mut component.silenced, &mut counts.silenced)
                    }
                    AlertState::Firing if severity == Some(HealthState::Healthy) => {
                        (&mut component.informational, &mut counts.informational)
                    }
                    AlertState::Firing => {
                        *worst_alert = state.max(*worst_alert);
                        (&mut component.issues, &mut counts.firing)
                    }
                };
                *count += 1;
                counts.unknown_severities += usize::from(severity.is_none());
                let (since_ms, kind) = (alert.active_at_ms, Kind::Alert(alert));
                list.push(Candidate { state, since_ms, number, group, rule, kind });
                number += 1;
            }
        }
    }
    *failing = still_failing;
    told.components = names.found.into_iter().map(|(name, all)| all.report(name)).collect();
    told
}

impl Candidates<'_> {
    fn report(self, name: &str) -> ComponentReport {
        let state = self.issues.iter().map(|one| one.state).max().unwrap_or_default();
        let mut report =
            ComponentReport { name: name.to_owned(), state, ..ComponentReport::default() };
        let alerts = [&self.issues, &self.pending, &self.silenced, &self.informational];
        report.no_data = self.has_no_data == Some(true) && alerts.iter().all(|all| all.is_empty());
        (report.issues, report.issues_left_out) = listed(self.issues);
        (report.pending, report.pending_left_out) = listed(self.pending);
        (report.silenced, report.silenced_left_out) = listed(self.silenced);
        (report.informational, report.informational_left_out) = listed(self.informational);
        report
    }
}

/// The worst first, of these the oldest, up to the limit of a report; and how many were left out.
fn listed(mut all: Vec<Candidate<'_>>) -> (Vec<Issue>, usize) {
    let order = |one: &Candidate<'_>| (Reverse(one.state), one.since_ms, one.number);
    let left_out = all.len().saturating_sub(MAX_HEALTH_ISSUES);
    if left_out > 0 {
        all.select_nth_unstable_by_key(MAX_HEALTH_ISSUES, order);
        all.truncate(MAX_HEALTH_ISSUES);
    }
    all.sort_unstable_by_key(order);
    (all.iter().map(issue).collect(), left_out)
}

fn issue(one: &Candidate<'_>) -> Issue {
    let (group, rule) = (one.group, one.rule);
    let mut behind = IssueRule {
        group: cut(group.name()),
        name: cut(rule.name()),
        expression: cut(rule.query().text()),
        severity: None,
    };
    let alert = match one.kind {
        Kind::Alert(alert) => alert,
        Kind::Failure(error) => {
            let name = (rule.name(), group.name());
            let what =
                format!("rule {:?} of group {:?} cannot be evaluated: {error}", name.0, name.1);
            let issue = Issue::new(&what, one.state, one.since_ms);
            return Issue { rule: Some(behind), ..issue };
        }
    };
    behind.severity = alert.labels.get("severity").map(cut);
    let text = |name: &str| alert.annotations.get(name);
    let what = text("summary").or_else(|| text("description")).unwrap_or(rule.name());
    let own = |name: &str| !["alertname", "component", "severity"].contains(&name);
    let labels = alert.labels.iter().filter(|(name, _)| own(name)).take(MAX_LABELS);
    let threshold = tachometer_rules::status::threshold(rule);
    Issue {
        value: Some(alert.value),
        threshold: threshold.map(|(operator, value)| Threshold { operator, value }),
        labels: labels.map(|(name, value)| (cut(name), cut(value))).collect(),
        rule: Some(behind),
        ..Issue::new(what, one.state, one.since_ms)
    }
}

/// What an alert of a severity makes of its component: healthy if it is no issue (a dead man's switch always fires); `None` if
/// the severity is not known, which counts as a warning.
pub(super) fn state_of(severity: Option<&str>) -> Option<HealthState> {
    Some(match severity.map(str::to_ascii_lowercase).as_deref() {
        None | Some("warning" | "warn") => HealthState::Warning,
        Some("critical" | "error") => HealthState::Critical,
        Some("page" | "failing") => HealthState::Failing,
        Some("info" | "none") => HealthState::Healthy,
        Some(_) => return None,
    })
}
