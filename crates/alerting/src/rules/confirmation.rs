//! Decides whether a pending alert has the samples that it needs in order to fire.
//!
//! An expression sees a sample for five minutes, so time alone would fire an alert whose condition
//! was observed once: while a snapshot is late, or between two scrapes. An alert with a `for`
//! therefore fires only if both of these hold:
//!
//! - The latest snapshot was taken at least `for` after the alert became pending.
//! - One of the alert's series has a sample that is newer than the alert. A series belongs to an
//!   alert if they agree on the labels that both have.
//!
//! Rules about missing samples are exempt, and so are rules that select no series.

use super::alert::Alert;
use super::engine::GroupState;
use super::evaluate::{RuleContext, duration_to_ms};
use super::file::Rule;
use super::resolution::{latest_sample_ms, reads_any};
use std::collections::{BTreeSet, HashMap, HashSet};
use tachometer_query::syntax::{Inspect, Node};
use tachometer_query::{Labels, Query};

/// The functions whose result changes when samples stop arriving.
const ABSENCE_FUNCTIONS: [&str; 5] =
    ["absent", "absent_over_time", "count_over_time", "present_over_time", "time"];

/// What the alerts of one evaluation are confirmed by.
pub(crate) struct Evidence {
    /// The time of the latest snapshot.
    snapshot_ms: i64,
    /// The outputs of the recording rules that are about missing samples.
    absence_outputs: HashSet<Labels>,
}

impl Evidence {
    pub(crate) fn new(snapshot_ms: i64, now_ms: i64, groups: &[GroupState]) -> Evidence {
        let mut evidence = Evidence { snapshot_ms, absence_outputs: HashSet::new() };
        // While snapshots are on time, these outputs have new samples like any other series.
        if snapshot_ms < now_ms {
            let rules = || groups.iter().flat_map(|state| &state.group.rules);
            // A rule may read the output of a later rule, so repeat until nothing is added.
            while let Some(rule) = rules().find(|rule| {
                !rule.is_alert
                    && !evidence.absence_outputs.contains(&rule.common_labels())
                    && evidence.is_about_absence(&rule.query)
            }) {
                evidence.absence_outputs.insert(rule.common_labels());
            }
        }
        evidence
    }

    fn is_about_absence(&self, query: &Query) -> bool {
        calls_absence_function(query.root()) || reads_any(query, &self.absence_outputs)
    }
}

fn calls_absence_function(node: &Node) -> bool {
    match node {
        Node::Number(_) | Node::Text(_) | Node::Selector(_) | Node::Matrix(..) => false,
        Node::Subquery(subquery) => calls_absence_function(&subquery.inner),
        Node::Paren(inner) | Node::Negate(inner) => calls_absence_function(inner),
        Node::Binary(binary) => [&binary.lhs, &binary.rhs].into_iter().any(calls_absence_function),
        Node::Aggregate(aggregate) => calls_absence_function(&aggregate.inner),
        Node::Call(name, _, arguments) => {
            ABSENCE_FUNCTIONS.contains(&name.as_str())
                || arguments.iter().any(calls_absence_function)
        }
    }
}

/// The time of the newest sample for each label set. The sets have only the labels that occur in
/// alerts, and are grouped by their label names.
type NewestSamples = HashMap<Vec<String>, HashMap<Labels, i64>>;

impl RuleContext<'_> {
    /// Returns the labels of the alerts among `due` that must stay pending. `due` has the pending
    /// alerts of `rule` whose `for` has elapsed.
    pub(crate) fn unconfirmed(&self, rule: &Rule, due: &[&Alert]) -> HashSet<Labels> {
        let needs_evidence = |evidence: &&Evidence| {
            !due.is_empty() && !rule.hold.is_zero() && !evidence.is_about_absence(&rule.query)
        };
        let Some(evidence) = self.evidence.filter(needs_evidence) else { return HashSet::new() };
        let newest = self.newest_samples(&rule.query, due);
        let query_offset_ms = self.now_ms.saturating_sub(self.query_time_ms);
        let is_confirmed = |alert: &Alert| {
            let times = newest.iter().filter_map(|(names, times)| {
                let labels = names.iter().map(|name| (name, alert.labels.get(name).unwrap_or("")));
                times.get(&Labels::new(labels))
            });
            let observed_ms = evidence.snapshot_ms.saturating_sub(alert.active_at_ms);
            let first_query_ms = alert.active_at_ms.saturating_sub(query_offset_ms);
            observed_ms >= duration_to_ms(rule.hold)
                && times.max().is_none_or(|time_ms| *time_ms > first_query_ms)
        };
        let unconfirmed = due.iter().filter(|alert| !newest.is_empty() && !is_confirmed(alert));
        unconfirmed.map(|alert| alert.labels.clone()).collect()
    }

    /// Finds the newest samples of the series that `query` selects. A selector that cannot be read
    /// has none.
    fn newest_samples(&self, query: &Query, alerts: &[&Alert]) -> NewestSamples {
        let names: BTreeSet<&str> =
            alerts.iter().flat_map(|alert| alert.labels.iter().map(|(name, _)| name)).collect();
        let mut newest = NewestSamples::new();
        let mut add = |labels: &Labels, time_ms: i64| {
            let labels = Labels::new(labels.iter().filter(|(name, _)| names.contains(name)));
            let label_names = labels.iter().map(|(name, _)| name.to_owned()).collect();
            let entry = newest.entry(label_names).or_default().entry(labels).or_insert(time_ms);
            *entry = time_ms.max(*entry);
        };
        let to_ms = self.query_time_ms;
        let from_ms = to_ms.saturating_sub(duration_to_ms(self.settings.query.lookback));
        for (matchers, _) in query.selectors() {
            if let Ok(Some(samples)) = self.source.latest(matchers, from_ms, to_ms) {
                for sample in samples {
                    add(&sample.labels, sample.time_ms);
                }
                continue;
            }
            for series in self.source.select(matchers, from_ms, to_ms).unwrap_or_default() {
                if let Some(time_ms) = latest_sample_ms(&*series, from_ms, to_ms) {
                    add(series.labels(), time_ms);
                }
            }
        }
        newest
    }
}
