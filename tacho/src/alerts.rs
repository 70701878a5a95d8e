//! Loads the rules of a run, and turns their alerts and diagnoses into timeline events.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use tachometer::catalogue::raft::RaftGroupsMetrics;
use tachometer::catalogue::served::raft_group_bundles;
use tachometer::config::{Config, RulesConfig, Span};
use tachometer::rules::{Alert, AlertState, Evaluation, RuleFile, RuleObserver, Rules, Transition};
use tachometer_diagnosis::Diagnosis;

use crate::timeline::{AlertChange, Event};

/// The value of `--rules` that disables all rules.
const OFF: &str = "off";

/// The maximum number of events that wait for `Alerts::take_events`. Later ones are dropped.
const MAX_EVENTS: usize = 1_000;

/// Returns the built-in Raft rules.
pub fn built_in_rules() -> anyhow::Result<Vec<RuleFile>> {
    Ok(vec![RuleFile::of_bundles("raft.yml", &raft_group_bundles())?])
}

/// Returns the built-in rules for Raft groups that share their series.
pub(crate) fn shared_series_rules() -> anyhow::Result<Vec<RuleFile>> {
    let mut files = built_in_rules()?;
    files.push(RuleFile::of_bundles("raft_group_counts.yml", &[RaftGroupsMetrics::declaration()])?);
    Ok(files)
}

/// Loads the rule files. Returns an empty list if one path is `off`, and `None` if there are no
/// paths.
pub fn rule_files(paths: &[PathBuf]) -> anyhow::Result<Option<Vec<RuleFile>>> {
    if paths.is_empty() {
        return Ok(None);
    }
    if is_off(paths) {
        return Ok(Some(Vec::new()));
    }
    let mut rules = RulesConfig::default();
    rules.files = paths.to_vec();
    Ok(Some(rules.load()?))
}

fn is_off(paths: &[PathBuf]) -> bool {
    paths.iter().any(|path| path == Path::new(OFF))
}

/// Applies the `--rules` flag. Returns rules that replace the configured files, or `None` if the
/// monitor should load its rules from `config`.
///
/// If possible, this function stores `paths` in `config` and returns `None`. The monitor then loads
/// the files itself, and reloads them when they change.
pub fn configure_rules(
    config: &mut Config,
    paths: &[PathBuf],
) -> anyhow::Result<Option<Vec<RuleFile>>> {
    let Some(files) = rule_files(paths)? else { return Ok(None) };
    // Only regular files can be reloaded, because a pipe can be read only once.
    let are_regular = files.iter().all(|file| Path::new(file.name()).is_file());
    if is_off(paths) || !are_regular || !config.history.enabled {
        return Ok(Some(files));
    }
    config.rules.files = paths.to_vec();
    Ok(None)
}

/// Parses the value of `--expected-latency`.
pub(crate) fn expected_latency(text: &str) -> Result<Duration, String> {
    let latency: Span = text.parse()?;
    tachometer_alerting::check_expected_latency(latency).map(|()| latency.0)
}

/// How long to wait before warning that a rule reads a missing metric. The delay avoids warnings
/// about the many metrics that only appear shortly after a run starts.
const MISSING_METRIC_GRACE_MS: i64 = 10_000;

/// Buffers alert transitions, diagnoses and missing-metric warnings until the next status line.
#[derive(Debug, Default)]
pub struct Alerts(Mutex<Buffer>);

#[derive(Debug, Default)]
struct Buffer {
    events: Vec<Event>,
    /// The rules that read a missing metric, by name.
    missing_metrics: BTreeMap<String, MissingMetric>,
    /// The node and the cause of each diagnosis that the firing alerts had at the last evaluation.
    faults: BTreeSet<(Option<String>, String)>,
}

impl Buffer {
    /// Returns an event for each fault that is new since the last evaluation. The sentence does not
    /// identify a fault, because its figures change.
    fn new_diagnoses(&mut self, rules: &Rules) -> Vec<Event> {
        let mut sentences = BTreeMap::new();
        for (_group, _rule, alert) in rules.alerts() {
            if alert.state == AlertState::Firing
                && let Some(diagnosis) = Diagnosis::of(&alert.annotations)
            {
                sentences.entry((diagnosis.node, diagnosis.cause)).or_insert(diagnosis.text);
            }
        }
        let earlier = std::mem::take(&mut self.faults);
        let mut events = Vec::new();
        for ((node, cause), text) in sentences {
            let fault = (node.map(str::to_owned), cause.to_owned());
            if !earlier.contains(&fault) {
                let (node, cause) = fault.clone();
                events.push(Event::Diagnosis { node, cause, text: text.to_owned() });
            }
            self.faults.insert(fault);
        }
        events
    }
}

#[derive(Clone, Copy, Debug)]
struct MissingMetric {
    /// The Unix time in milliseconds since which the metric has been missing.
    since_ms: i64,
    is_reported: bool,
}

impl Alerts {
    /// Takes the events since the last call, in order.
    pub fn take_events(&self) -> Vec<Event> {
        std::mem::take(&mut self.0.lock().events)
    }
}

impl RuleObserver for Alerts {
    fn evaluated(&self, now_ms: i64, evaluation: &Evaluation, rules: &Rules) {
        let mut buffer = self.0.lock();
        let changes = evaluation.transitions.iter().filter_map(to_change).map(Event::Alert);
        let mut missing_metrics = BTreeMap::new();
        let mut warnings = Vec::new();
        // There is one note for each rule that reads a missing metric.
        for (_group, rule, note) in rules.notes() {
            let newly_missing = MissingMetric { since_ms: now_ms, is_reported: false };
            let previous = buffer.missing_metrics.get(rule).copied().unwrap_or(newly_missing);
            let is_due = now_ms - previous.since_ms >= MISSING_METRIC_GRACE_MS;
            missing_metrics
                .insert(rule.to_owned(), MissingMetric { is_reported: is_due, ..previous });
            if is_due && !previous.is_reported {
                let (rule, note) = (rule.to_owned(), note.to_owned());
                warnings.push(Event::RuleMetricMissing { rule, note });
            }
        }
        buffer.missing_metrics = missing_metrics;
        let diagnoses = buffer.new_diagnoses(rules);
        let capacity = MAX_EVENTS.saturating_sub(buffer.events.len());
        buffer.events.extend(changes.chain(diagnoses).chain(warnings).take(capacity));
    }
}

/// Returns an event if an alert fired or resolved. Pending alerts are not reported.
fn to_change(transition: &Transition) -> Option<AlertChange> {
    let state = match transition.to {
        AlertState::Firing => "firing",
        AlertState::Resolved => "resolved",
        // A longer `for` has stopped the alert.
        AlertState::Pending if transition.from == AlertState::Firing => "resolved",
        AlertState::Pending | AlertState::Inactive => return None,
    };
    Some(alert_change(state, &transition.rule, &transition.alert))
}

/// Builds the event for an alert of `rule` in `state`.
pub fn alert_change(state: &'static str, rule: &str, alert: &Alert) -> AlertChange {
    let Alert { labels, annotations, .. } = alert;
    let text = |value: Option<&str>| value.unwrap_or_default().to_owned();
    // Leave out the labels that are the same for all alerts of a rule.
    let is_identifying =
        |name: &str| !["alertname", "severity", "component", "cluster"].contains(&name);
    let pairs = labels.iter().filter(|(name, _)| is_identifying(name));
    let pairs: Vec<String> = pairs.map(|(name, value)| format!("{name}={value:?}")).collect();
    AlertChange {
        state,
        name: rule.to_owned(),
        severity: text(labels.get("severity")),
        labels: pairs.join(","),
        summary: text(annotations.get("summary")),
    }
}

/// Parses the value of `--label-role`.
pub(crate) fn label_role(text: &str) -> Result<(String, String), String> {
    let (name, role) = text.split_once('=').ok_or("expected LABEL=node or LABEL=cluster")?;
    tachometer_alerting::check_label_role(name, role).map(|()| (name.to_owned(), role.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tachometer::query::{Labels, Matcher, QueryError, Series, Source};
    use tachometer::rules::RuleSettings;

    use super::*;

    struct EmptySource;

    impl Source for EmptySource {
        fn select(
            &self,
            _: &[Matcher],
            _: i64,
            _: i64,
        ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
            Ok(Vec::new())
        }
    }

    fn transition(to: AlertState) -> Transition {
        let labels = [("alertname", "RaftNoLeader"), ("node", "2"), ("severity", "critical")];
        let alert = Alert {
            labels: Labels::new(labels),
            annotations: Labels::new([("summary", "Raft has no leader")]),
            state: to,
            value: -1.0,
            active_at_ms: 0,
            fired_at_ms: None,
            resolved_at_ms: None,
            keep_firing_since_ms: None,
        };
        let (group, rule) = ("raft".to_owned(), "RaftNoLeader".to_owned());
        let from = AlertState::Pending;
        Transition { time_ms: 5_000, group, rule, from, to, alert, is_silenced: false }
    }

    #[test]
    fn an_alert_change_names_the_alert_and_its_labels() {
        let firing = to_change(&transition(AlertState::Firing)).unwrap();
        let text = r#"alert firing: RaftNoLeader{node="2"}, critical, Raft has no leader"#;
        assert_eq!(firing.to_string(), text);
        assert_eq!(to_change(&transition(AlertState::Resolved)).unwrap().state, "resolved");
        assert_eq!(to_change(&transition(AlertState::Pending)), None);
    }

    #[test]
    fn a_missing_metric_is_reported_once_after_a_grace_period() {
        let file = "groups: [{name: g, rules: [{alert: Odd, expr: nope > 5}]}]";
        let file = RuleFile::parse("f", file).unwrap();
        let mut rules = Rules::new([file], RuleSettings::default());
        let alerts = Alerts::default();
        let mut reported = Vec::new();
        for second in 0..40 {
            let evaluation = rules.evaluate(second * 1_000, &EmptySource);
            alerts.evaluated(second * 1_000, &evaluation, &rules);
            reported.extend(alerts.take_events().iter().map(|event| (second, event.to_string())));
        }
        assert_eq!(reported, [(10, "rule Odd: there is no metric nope so far".to_owned())]);
    }

    #[test]
    fn a_diagnosis_is_reported_once_for_each_change_of_its_node_or_cause() {
        let file = "
groups:
- name: g
  rules:
  - alert: Slow
    expr: vector(time()) != 15
    for: 2s
    annotations: &diagnosis
      diagnosis: It takes {{ $value }} s.
      diagnosis_node: '{{ if lt $value 5.0 }}1{{ else }}2{{ end }}'
      diagnosis_cause: '{{ if lt $value 10.0 }}disk{{ else }}network{{ end }}'
  - {alert: AlsoSlow, expr: vector(time()) != 15, for: 3s, annotations: *diagnosis}
";
        let mut rules = Rules::new([RuleFile::parse("f", file).unwrap()], RuleSettings::default());
        let alerts = Alerts::default();
        for second in 0..25 {
            let evaluation = rules.evaluate(second * 1_000, &EmptySource);
            alerts.evaluated(second * 1_000, &evaluation, &rules);
        }
        let mut events = alerts.take_events();
        events.retain(|event| event.name() == "diagnosis");
        let lines: Vec<_> = events.iter().map(Event::to_string).collect();
        // It fires, has another node, has another cause, and returns after a recovery.
        assert_eq!(lines, [2, 5, 10, 18].map(|second| format!("diagnosis: It takes {second} s.")));
    }

    #[test]
    fn rules_come_from_files_or_are_built_in() {
        assert_eq!(built_in_rules().unwrap()[0].groups()[0].name(), "raft");
        assert!(rule_files(&[]).unwrap().is_none());
        assert!(rule_files(&[OFF.into()]).unwrap().is_some_and(|files| files.is_empty()));
        let error = rule_files(&["/nowhere/rules.yml".into()]).unwrap_err();
        assert!(format!("{error:#}").contains("/nowhere/rules.yml"), "{error:#}");
    }

    #[test]
    fn a_wildcard_without_a_match_is_watched_and_leaves_the_thresholds() {
        let mut config = Config::default();
        config.alerts.disk = Some(0.5);
        let paths = [PathBuf::from("/nowhere/*.yml")];
        assert!(configure_rules(&mut config, &paths).unwrap().is_none());
        assert_eq!(config.rules.files, paths);
        assert_eq!(config.alerts.disk, Some(0.5));
    }
}
