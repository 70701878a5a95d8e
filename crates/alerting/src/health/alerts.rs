//! Derives component reports from the rules' alerts. This runs on the thread that evaluates rules,
//! so it reads each alert once and builds only the issues that fit in a report.

use super::report::{
    ComponentReport, DiagnosisReport, HealthState, Issue, IssueRule, Threshold, truncate_text,
};
use super::rollup::RuleSummary;
use super::{METRICS, OTHER};
use crate::causes::{RowAlert, rows};
use crate::clusters::Clusters;
use crate::health::limits::{MAX_HEALTH_COMPONENTS, MAX_HEALTH_ISSUES, MAX_HEALTH_NAME_BYTES};
use crate::rules::{Alert, AlertState, Group, GroupState, Rule, Rules};
use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;
use tachometer_catalogue::served;
use tachometer_diagnosis::{Diagnosis, Naming};
use tachometer_engine::limits::MAX_LABELS;
use tachometer_query::syntax::Inspect;

/// The time at which each failing rule began to fail, in Unix milliseconds. The key is the rule's
/// file name, its group name, and its index in the group.
pub(super) type FailingSince = HashMap<(String, String, usize), i64>;

/// A service without a request in this time is not known to serve its clients.
const RECENT_REQUEST_MS: u64 = 60_000;

/// An alert, a diagnosis or a failing rule, which becomes an [`Issue`] if it fits in the report.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    state: HealthState,
    since_ms: i64,
    /// The candidate's index in its list before sorting. It keeps ties in rule order.
    position: usize,
    group: &'a Group,
    rule: &'a Rule,
    kind: CandidateKind<'a>,
}

impl Candidate<'_> {
    /// Returns the key that sorts the worst first, and then the oldest. A diagnosis precedes its alerts.
    fn order(&self) -> (Reverse<HealthState>, i64, bool, usize) {
        let is_diagnosis = matches!(self.kind, CandidateKind::Diagnosis(_));
        (Reverse(self.state), self.since_ms, !is_diagnosis, self.position)
    }
}

#[derive(Clone, Copy)]
enum CandidateKind<'a> {
    Alert(&'a Alert),
    /// The rule's evaluation failed with this error.
    Failure(&'a str),
    /// The sentence of a diagnosis, on behalf of the worst alert that it explains.
    Diagnosis(&'a str),
}

/// The candidates of one component.
#[derive(Default)]
struct Candidates<'a> {
    /// The candidates that affect the component's state: firing alerts that are neither silenced
    /// nor informational, and failing rules.
    issues: Vec<Candidate<'a>>,
    pending: Vec<Candidate<'a>>,
    silenced: Vec<Candidate<'a>>,
    informational: Vec<Candidate<'a>>,
    /// Whether every alerting rule of the component either fails or lacks data. `None` if the
    /// component has no alerting rules.
    has_no_data: Option<bool>,
}

/// The components found so far, up to `MAX_HEALTH_COMPONENTS`.
struct Components<'a, 'b> {
    /// The components that appear in every report.
    declared_components: &'a BTreeSet<String>,
    by_name: BTreeMap<&'b str, Candidates<'b>>,
    /// The number of components in `by_name` that are neither declared nor `other`.
    undeclared_count: usize,
}

impl<'b> Components<'_, 'b> {
    /// Returns the candidates of the component `name`, and whether that component fits in the
    /// report. It does not fit if there are too many components or its name is too long.
    ///
    /// The component named `other` is used instead if `name` is `None` or does not fit.
    fn get_or_insert(&mut self, name: Option<&'b str>) -> (&mut Candidates<'b>, bool) {
        let name = name.unwrap_or(OTHER);
        let exists = self.by_name.contains_key(name) || self.declared_components.contains(name);
        if !exists && name != OTHER {
            // One place within the limit is reserved for `other`.
            let count = self.declared_components.len() + self.undeclared_count + 1;
            if count >= MAX_HEALTH_COMPONENTS || name.len() > MAX_HEALTH_NAME_BYTES {
                return (self.by_name.entry(OTHER).or_default(), false);
            }
            self.undeclared_count += 1;
        }
        (self.by_name.entry(name).or_default(), true)
    }
}

/// Summarizes the state of `rules` at `now_ms`. `elapsed` is the same time on the monotonic clock.
/// `declared_components` has the components that appear in every report. `failing_since` is carried
/// over from the previous evaluation, and is updated.
pub(super) fn summarize(
    rules: &Rules,
    now_ms: i64,
    elapsed: Duration,
    declared_components: &BTreeSet<String>,
    failing_since: &mut FailingSince,
) -> RuleSummary {
    let mut summary = RuleSummary { elapsed, ..RuleSummary::default() };
    let counts = &mut summary.counts;
    counts.evaluated_at_ms = now_ms;
    let mut components =
        Components { declared_components, by_name: BTreeMap::new(), undeclared_count: 0 };
    let mut still_failing = FailingSince::new();
    // The worst alert of each diagnosis that names a component, separately for pending alerts.
    let mut diagnosed: BTreeMap<_, Candidate<'_>> = BTreeMap::new();
    let has_silences = rules.silences().next().is_some();

    for group_state in &rules.groups {
        let group = &*group_state.group;
        let services = services_with_requests(group_state, now_ms);
        for (index, (rule, rule_state)) in group.rules().iter().zip(&group_state.rules).enumerate()
        {
            let status = &rule_state.status;
            // List the rule's component even if it has no alerts. If the label is a template, the
            // component's name is not known here, so it is listed only through its alerts.
            let component_label = rule.labels().find(|(name, _)| *name == "component");
            if let Some((_, name)) = component_label.filter(|(_, name)| !name.contains("{{")) {
                let (component, _) =
                    components.get_or_insert(Some(name).filter(|name| !name.is_empty()));
                if rule.is_alert() {
                    let is_measured = || services.iter().any(|name| rule.formatted.contains(name));
                    let lacks_data = (rule_state.has_no_data && !is_measured())
                        || rule_state.beyond_retention.is_some()
                        || status.last_error.is_some();
                    *component.has_no_data.get_or_insert(true) &= lacks_data;
                }
            }

            if let Some(error) = &status.last_error {
                counts.failing_rules += 1;
                let key = (group_state.file.clone(), group.name().to_owned(), index);
                let since_ms =
                    failing_since.get(&key).copied().or(status.last_ms).unwrap_or(now_ms);
                still_failing.insert(key, since_ms);
                let kind = CandidateKind::Failure(error);
                let state = HealthState::Warning;
                let (component, _) = components.get_or_insert(Some(METRICS));
                let position = component.issues.len();
                component.issues.push(Candidate { state, since_ms, position, group, rule, kind });
            }

            for alert in rule_state.alerts.values() {
                let (component, fits) = components.get_or_insert(component_of(alert));
                counts.components_left_out += usize::from(!fits);
                let severity_state = state_for_severity(alert.labels.get("severity"));
                let state = severity_state.unwrap_or(HealthState::Warning);
                let is_silenced = || has_silences && rules.is_silenced(alert, now_ms);
                let (list, count) = match alert.state {
                    // A resolved alert is not an issue. Its component was inserted above, and so
                    // stays listed for as long as the rules keep the alert.
                    AlertState::Inactive | AlertState::Resolved => continue,
                    AlertState::Pending => (&mut component.pending, &mut counts.pending),
                    AlertState::Firing if is_silenced() => {
                        (&mut component.silenced, &mut counts.silenced)
                    }
                    AlertState::Firing if severity_state == Some(HealthState::Healthy) => {
                        (&mut component.informational, &mut counts.informational)
                    }
                    AlertState::Firing => {
                        summary.worst_alert = summary.worst_alert.max(state);
                        (&mut component.issues, &mut counts.firing)
                    }
                };

                *count += 1;
                counts.unknown_severities += usize::from(severity_state.is_none());
                let since_ms = alert.active_at_ms;
                let is_pending = alert.state == AlertState::Pending;
                if let Some(diagnosis) = Diagnosis::of(&alert.annotations)
                    && let Some(name) = diagnosis.component()
                    && state != HealthState::Healthy
                    && !is_silenced()
                {
                    let kind = CandidateKind::Diagnosis(diagnosis.text);
                    let candidate = Candidate { state, since_ms, position: 0, group, rule, kind };
                    let worst =
                        diagnosed.entry((name, diagnosis.text, is_pending)).or_insert(candidate);
                    if candidate.order() < worst.order() {
                        *worst = candidate;
                    }
                }
                let kind = CandidateKind::Alert(alert);
                list.push(Candidate { state, since_ms, position: list.len(), group, rule, kind });
            }
        }
    }

    for ((name, _, is_pending), candidate) in diagnosed {
        let (component, _) = components.get_or_insert(Some(name));
        let list = if is_pending { &mut component.pending } else { &mut component.issues };
        list.push(candidate);
    }

    *failing_since = still_failing;
    summary.diagnoses = diagnoses(rules, now_ms);
    summary.unchecked =
        Clusters::of(rules).verdict.unchecked().iter().map(|text| truncate_text(text)).collect();
    for (name, candidates) in components.by_name {
        summary.components.push(candidates.into_report(name));
    }
    summary
}

/// Returns how the recorded series of each [service](served) in a group begin, if it has
/// lately counted a request. Its alerts read only those series that exist while requests suffer.
fn services_with_requests(state: &GroupState, now_ms: i64) -> Vec<&str> {
    let mut services = Vec::new();
    for (rule, state) in state.group.rules().iter().zip(&state.rules) {
        let is_recent = state.positive_ms.is_some_and(|ms| now_ms.abs_diff(ms) < RECENT_REQUEST_MS);
        if is_recent && state.status.series > 0 && state.status.last_error.is_none() {
            services.extend(served::counted_by(rule.name()));
        }
    }
    services
}

/// Returns the component of an alert. A peer's late or missing responses are the network's fault
/// only until a diagnosis names another component.
fn component_of(alert: &Alert) -> Option<&str> {
    let own = alert.labels.get("component");
    let is_about_peer = || ["peer", "follower"].iter().any(|name| alert.labels.get(name).is_some());
    if own == Some("network") && alert.is_active() && is_about_peer() {
        return Diagnosis::of(&alert.annotations).and_then(|found| found.component()).or(own);
    }
    own
}

/// Returns the diagnoses of the firing alerts that are not silenced, as many as fit in a report.
fn diagnoses(rules: &Rules, now_ms: i64) -> Vec<DiagnosisReport> {
    let firing = rules.alerts().map(|(.., alert)| alert).filter(|alert| {
        alert.state == AlertState::Firing
            && Diagnosis::of(&alert.annotations).is_some()
            && !rules.is_silenced(alert, now_ms)
    });
    let firing = Vec::from_iter(firing);
    let mut groups = affected_groups(rules, &firing);
    // Of many alerts in a row that are alike, one is enough to rank their diagnosis.
    let mut last = None;
    let firing = firing.into_iter().filter(|alert| {
        let key = Some((Diagnosis::of(&alert.annotations), alert.labels.get("severity")));
        std::mem::replace(&mut last, key) != key
    });
    let alerts: Vec<_> = firing
        .map(|alert| RowAlert {
            labels: &alert.labels,
            annotations: &alert.annotations,
            state: alert.state,
        })
        .collect();
    // All of these alerts have a diagnosis, so the roles of their labels do not matter.
    let rows = rows(&alerts, &[], &Naming::default());
    let diagnoses = rows.into_iter().filter_map(|(_, diagnosis)| diagnosis);
    let report = |diagnosis| {
        let (groups, has_more_groups) = groups.remove(&diagnosis).unwrap_or_default();
        let Diagnosis { node, instance, cause, text } = diagnosis;
        DiagnosisReport {
            node: node.map(truncate_text),
            instance: instance.map(truncate_text),
            cause: truncate_text(cause),
            text: truncate_text(text),
            groups,
            has_more_groups,
        }
    };
    diagnoses.take(MAX_HEALTH_ISSUES).map(report).collect()
}

/// Returns the first groups that the `alerts` of each diagnosis name, and whether there are more.
fn affected_groups<'a>(
    rules: &Rules,
    alerts: &[&'a Alert],
) -> HashMap<Diagnosis<'a>, (Vec<String>, bool)> {
    let naming = LazyCell::new(|| Clusters::of(rules).verdict.naming());
    let mut affected: HashMap<_, (Vec<String>, bool)> = HashMap::new();
    for alert in alerts {
        let Some(diagnosis) = Diagnosis::of(&alert.annotations) else { continue };
        let (names, has_more) = affected.entry(diagnosis).or_default();
        if *has_more && names.len() == MAX_HEALTH_ISSUES {
            continue;
        }
        *has_more |= alert.labels.get("remainder").is_some();
        match naming.group_of(&alert.labels).map(|name| truncate_text(&name)) {
            Some(name) if names.contains(&name) => {}
            Some(_) if names.len() == MAX_HEALTH_ISSUES => *has_more = true,
            name => names.extend(name),
        }
    }
    affected
}

impl Candidates<'_> {
    fn into_report(self, name: &str) -> ComponentReport {
        let state = self.issues.iter().map(|candidate| candidate.state).max().unwrap_or_default();
        let mut report =
            ComponentReport { name: name.to_owned(), state, ..ComponentReport::default() };
        let alerts = [&self.issues, &self.pending, &self.silenced, &self.informational];
        report.no_data =
            self.has_no_data == Some(true) && alerts.iter().all(|list| list.is_empty());
        (report.issues, report.issues_left_out) = worst_issues(self.issues);
        (report.pending, report.pending_left_out) = worst_issues(self.pending);
        (report.silenced, report.silenced_left_out) = worst_issues(self.silenced);
        (report.informational, report.informational_left_out) = worst_issues(self.informational);
        report
    }
}

/// Returns the issues that fit in a report, worst first and then oldest first, and the number
/// omitted.
fn worst_issues(mut candidates: Vec<Candidate<'_>>) -> (Vec<Issue>, usize) {
    let omitted = candidates.len().saturating_sub(MAX_HEALTH_ISSUES);
    if omitted > 0 {
        candidates.select_nth_unstable_by_key(MAX_HEALTH_ISSUES, Candidate::order);
        candidates.truncate(MAX_HEALTH_ISSUES);
    }
    candidates.sort_by_key(Candidate::order);
    (candidates.iter().map(build_issue).collect(), omitted)
}

fn build_issue(candidate: &Candidate<'_>) -> Issue {
    let Candidate { group, rule, .. } = candidate;
    let mut issue_rule = IssueRule {
        group: truncate_text(group.name()),
        name: truncate_text(rule.name()),
        expression: truncate_text(rule.query().text()),
        severity: None,
    };
    let alert = match candidate.kind {
        CandidateKind::Alert(alert) => alert,
        CandidateKind::Diagnosis(text) => {
            return Issue::new(text, candidate.state, candidate.since_ms);
        }
        CandidateKind::Failure(error) => {
            let (rule, group) = (rule.name(), group.name());
            let description =
                format!("rule {rule:?} of group {group:?} cannot be evaluated: {error}");
            let issue = Issue::new(&description, candidate.state, candidate.since_ms);
            return Issue { rule: Some(issue_rule), ..issue };
        }
    };

    issue_rule.severity = alert.labels.get("severity").map(truncate_text);
    let annotation = |name: &str| alert.annotations.get(name);
    let description =
        annotation("summary").or_else(|| annotation("description")).unwrap_or(rule.name());
    let is_user_label = |name: &str| !["alertname", "component", "severity"].contains(&name);
    let labels = alert.labels.iter().filter(|(name, _)| is_user_label(name)).take(MAX_LABELS);
    let labels = labels.map(|(name, value)| (truncate_text(name), truncate_text(value)));
    let threshold = rule.query().threshold();
    Issue {
        value: Some(alert.value),
        threshold: threshold.map(|(operator, value)| Threshold { operator, value }),
        labels: labels.collect(),
        rule: Some(issue_rule),
        ..Issue::new(description, candidate.state, candidate.since_ms)
    }
}

/// Returns the state that an alert of this severity gives its component, or `None` for an unknown
/// severity, which callers treat as a warning. Informational alerts, such as a dead man's switch
/// that always fires, leave the component healthy.
pub(super) fn state_for_severity(severity: Option<&str>) -> Option<HealthState> {
    use tachometer_engine::declare::Severity;
    Some(match severity.map_or(Some(Severity::Warning), crate::severity::parse)? {
        Severity::None => HealthState::Healthy,
        Severity::Warning => HealthState::Warning,
        Severity::Critical => HealthState::Critical,
        Severity::Page => HealthState::Failing,
    })
}
