//! Reports the alerts that another process stored in its history, without evaluating whether they
//! should fire.
//!
//! The series `ALERTS` and `ALERTS_FOR_STATE` hold the labels, the state and the start time of each
//! alert. The value and annotations are not stored, so they are derived from a rule of the same
//! name.

use super::evaluate::{ALERTS, ALERTS_FOR_STATE, RuleContext};
use super::file::Group;
use super::template::Template;
use super::text_budget::TextAllowance;
use super::{Alert, AlertState, Rule, RuleFile};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use tachometer_query::{
    Answer, InstantSample, Labels, METRIC_NAME, MatchOp, Matcher, Query, QueryError, Sample,
    Series, Settings, Source, is_stale,
};

/// An alert that was pending or firing according to a history.
#[derive(Clone, Debug)]
pub struct StoredAlert {
    /// The alert's labels, including `alertname`.
    pub labels: Labels,
    /// Pending or firing.
    pub state: AlertState,
    active_at_ms: i64,
    /// When the alert began firing, if the history shows it as pending before.
    fired_at_ms: Option<i64>,
    /// The time for which the history was queried, in milliseconds since the Unix epoch.
    time_ms: i64,
}

impl StoredAlert {
    /// Returns the name of the alert's rule.
    pub fn name(&self) -> &str {
        self.labels.get("alertname").unwrap_or_default()
    }
}

/// Returns the alerts that were pending or firing at `time_ms` according to `source`.
///
/// # Errors
///
/// Returns an error if the source cannot be read.
pub fn stored_alerts(source: &dyn Source, time_ms: i64) -> Result<Vec<StoredAlert>, QueryError> {
    let read = |name| match Query::parse(name)?.instant(source, time_ms, &Settings::default())? {
        Answer::Vector(samples) => Ok::<_, QueryError>(samples),
        _ => Ok(Vec::new()),
    };
    let start = |sample: InstantSample| {
        Some((sample.labels.without_name(), (sample.value.as_float()? * 1_000.0) as i64))
    };
    let starts: HashMap<Labels, i64> =
        read(ALERTS_FOR_STATE)?.into_iter().filter_map(start).collect();
    let alert = |sample: InstantSample| {
        let state = match sample.labels.get("alertstate")? {
            "firing" => AlertState::Firing,
            "pending" => AlertState::Pending,
            _ => return None,
        };
        let labels = alert_labels(&sample.labels);
        let active_at_ms = starts.get(&labels).copied().unwrap_or(time_ms);
        Some(StoredAlert { labels, state, active_at_ms, fired_at_ms: None, time_ms })
    };
    let mut alerts: Vec<_> = read(ALERTS)?.into_iter().filter_map(alert).collect();
    find_firing_times(source, time_ms, &mut alerts)?;
    Ok(alerts)
}

/// Returns the labels of the alert that a series of `ALERTS` belongs to.
fn alert_labels(series: &Labels) -> Labels {
    Labels::new(series.iter().filter(|(name, _)| ![METRIC_NAME, "alertstate"].contains(name)))
}

/// Sets the time at which each firing alert fired: its first firing sample since it was last
/// pending.
fn find_firing_times(
    source: &dyn Source,
    time_ms: i64,
    alerts: &mut [StoredAlert],
) -> Result<(), QueryError> {
    let from_ms = alerts.iter().map(|alert| alert.active_at_ms).min().unwrap_or(time_ms);
    let select = |state| {
        let name = Matcher::new(METRIC_NAME, MatchOp::Equal, ALERTS)?;
        let matchers = [name, Matcher::new("alertstate", MatchOp::Equal, state)?];
        let series = source.select(&matchers, from_ms.saturating_sub(1), time_ms)?.into_iter();
        let by_alert: HashMap<_, _> =
            series.map(|series| (alert_labels(series.labels()), series)).collect();
        Ok::<_, QueryError>(by_alert)
    };
    let (pending, firing) = (select("pending")?, select("firing")?);
    for alert in alerts.iter_mut().filter(|alert| alert.state == AlertState::Firing) {
        let times_since = |series: Option<&Arc<dyn Series>>, from_ms: i64| {
            let mut samples = Vec::new();
            if let Some(series) = series {
                series.floats(from_ms.saturating_sub(1), time_ms, &mut samples);
            }
            samples.into_iter().filter(|(_, value)| !is_stale(*value)).map(|(time_ms, _)| time_ms)
        };
        let last_pending_ms = times_since(pending.get(&alert.labels), alert.active_at_ms).max();
        alert.fired_at_ms =
            last_pending_ms.and_then(|since| times_since(firing.get(&alert.labels), since).min());
    }
    Ok(())
}

/// Returns a file whose rules report exactly `alerts`, regardless of what their expressions return.
///
/// Each alert is assigned to the first alerting rule with the same name in `definitions`, and is
/// omitted if there is none.
pub fn file_of_stored_alerts(
    name: &str,
    alerts: &[StoredAlert],
    definitions: &[RuleFile],
) -> RuleFile {
    let all_rules = definitions.iter().flat_map(RuleFile::groups).flat_map(Group::rules);
    // A name is removed from this set once a rule matches, so later rules of that name are skipped.
    let mut names: HashSet<&str> = alerts.iter().map(StoredAlert::name).collect();
    let rules = all_rules.filter(|rule| rule.is_alert && names.remove(rule.name())).map(|rule| {
        let rule_alerts = alerts.iter().filter(|alert| alert.name() == rule.name);
        Rule { stored: Some(rule_alerts.cloned().collect::<Arc<[_]>>()), ..rule.clone() }
    });
    let rules: Vec<Rule> = rules.collect();
    let groups =
        if rules.is_empty() { Vec::new() } else { vec![Group::new(name.to_owned(), rules)] };
    RuleFile { name: name.to_owned(), groups, expanded_bytes: 0 }
}

impl RuleContext<'_> {
    /// On the first evaluation of `rule`, fills `alerts` with the `stored` alerts.
    pub(crate) fn load_stored(
        &self,
        rule: &Rule,
        stored: &[StoredAlert],
        alerts: &mut BTreeMap<Labels, Alert>,
        allowance: &mut TextAllowance,
    ) {
        if !alerts.is_empty() {
            return;
        }

        // The results of the rule's expression, by query time and then by alert labels.
        let mut results: HashMap<i64, HashMap<Labels, InstantSample>> = HashMap::new();
        for &StoredAlert { ref labels, state, active_at_ms, fired_at_ms, time_ms } in stored {
            let context = RuleContext { now_ms: time_ms, query_time_ms: time_ms, ..*self };
            let results = results.entry(time_ms).or_insert_with(|| {
                let samples = context.query_at(&rule.query, time_ms).unwrap_or_default();
                let labelled =
                    |sample| Some((context.alert_labels(rule, &sample, allowance).ok()?, sample));
                samples.into_iter().filter_map(labelled).collect()
            });
            // The other process may have used a different expression, so this rule may have no
            // result for the alert. The value is then NaN, and annotations that use it are omitted.
            let placeholder =
                InstantSample { labels: labels.clone(), time_ms, value: Sample::Float(f64::NAN) };
            let result = results.get(labels);
            let needs_value = |text: &str| text.contains("$value") || text.contains(".Value");
            let templates = rule.annotations.iter();
            let templates =
                templates.filter(|(_, template)| result.is_some() || !needs_value(template.text()));
            let sample = result.unwrap_or(&placeholder);
            let expand = |template: &Template| context.expand(template, rule, sample);
            let mut alert = Alert::new(labels.clone(), state, active_at_ms);
            alert.fired_at_ms = fired_at_ms;
            alert.annotations =
                allowance.annotations(templates, expand).unwrap_or_else(|_| Labels::empty());
            alert.value = sample.value.as_float().unwrap_or(0.0);
            alerts.insert(labels.clone(), alert);
        }
    }
}
