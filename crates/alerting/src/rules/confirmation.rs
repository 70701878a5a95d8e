//! Decides whether a pending alert has the samples that it needs in order to fire.
//!
//! An expression sees a sample for five minutes, so time alone would fire an alert whose condition
//! was observed once: while a snapshot is late, or between two scrapes. An alert with a `for`
//! therefore fires only if both of these hold:
//!
//! - The latest snapshot was taken at least `for` after the alert became pending.
//! - One of the alert's series has a sample that is newer than the alert. A series belongs to an
//!   alert if they agree on the labels that both have. A recording rule produces new samples even
//!   from old ones, so the same must hold for the series that recorded series were computed from.
//!
//! Rules about missing samples are exempt, and so are rules that select no series.

use super::alert::Alert;
use super::evaluate::{RuleContext, duration_to_ms};
use super::file::{Group, Rule};
use super::own_series::OwnSeries;
use super::presence::{latest_times, reads_any};
use super::rule_state::GroupState;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use tachometer_query::syntax::{Inspect, Node};
use tachometer_query::{Labels, Matcher, Query};

/// The functions whose result changes when samples stop arriving.
const ABSENCE_FUNCTIONS: [&str; 5] =
    ["absent", "absent_over_time", "count_over_time", "present_over_time", "time"];

/// What the alerts of one evaluation are confirmed by.
pub(crate) struct Evidence {
    /// The time of the latest snapshot.
    snapshot_ms: i64,
    /// The outputs of the recording rules that are about missing samples.
    absence_outputs: HashSet<Labels>,
    groups: Vec<Arc<Group>>,
}

impl Evidence {
    pub(crate) fn new(snapshot_ms: i64, now_ms: i64, groups: &[GroupState]) -> Evidence {
        let mut evidence = Evidence {
            snapshot_ms,
            absence_outputs: HashSet::new(),
            groups: groups.iter().map(|state| state.group.clone()).collect(),
        };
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

    /// Returns the recorded metrics by name, except those about missing samples.
    fn recorded_metrics(&self) -> HashMap<&str, RecordedMetric<'_>> {
        let mut metrics = HashMap::<_, RecordedMetric<'_>>::new();
        let rules = self.groups.iter().flat_map(|group| &group.rules).enumerate();
        for (position, rule) in rules.filter(|(_, rule)| !rule.is_alert) {
            let metric = metrics.entry(rule.name()).or_default();
            metric.last_position = position;
            metric.unread.push((position, &rule.query));
        }
        metrics.retain(|_, metric| {
            !metric.unread.iter().any(|(_, query)| calls_absence_function(query.root()))
        });
        metrics
    }
}

/// The rules that record one metric. A position is a rule's place in the order of evaluation.
#[derive(Default)]
struct RecordedMetric<'a> {
    last_position: usize,
    /// The expressions whose series have not been read yet, with their positions.
    unread: Vec<(usize, &'a Query)>,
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

impl RuleContext<'_> {
    /// Returns the labels of the alerts among `due` that must stay pending. `due` has the pending
    /// alerts of `rule` whose `for` has elapsed.
    pub(crate) fn unconfirmed(&self, rule: &Rule, due: &[&Alert]) -> HashSet<Labels> {
        let needs_evidence = |evidence: &&Evidence| {
            !due.is_empty() && !rule.hold.is_zero() && !evidence.is_about_absence(&rule.query)
        };
        let Some(evidence) = self.evidence.filter(needs_evidence) else { return HashSet::new() };
        let [all, observed] = self.newest_samples(&rule.query, due, evidence);

        let must_wait = |alert: &Alert| {
            let is_old = |time_ms| time_ms <= self.first_query_ms(alert);
            evidence.snapshot_ms.saturating_sub(alert.active_at_ms) < duration_to_ms(rule.hold)
                || all.of(&alert.labels).is_some_and(is_old)
                || observed.of(&alert.labels).is_some_and(is_old)
        };
        let unconfirmed = due.iter().filter(|alert| !all.is_empty() && must_wait(alert));
        unconfirmed.map(|alert| alert.labels.clone()).collect()
    }

    fn first_query_ms(&self, alert: &Alert) -> i64 {
        alert.active_at_ms.saturating_sub(self.now_ms.saturating_sub(self.query_time_ms))
    }

    /// Finds the newest samples of the series that `query` reads, directly or through recording
    /// rules. Returns those of all series, and those of the series that are not recorded. The search ends
    /// once those confirm all `alerts`.
    fn newest_samples(
        &self,
        query: &Query,
        alerts: &[&Alert],
        evidence: &Evidence,
    ) -> [OwnSeries<i64>; 2] {
        let names: BTreeSet<&str> =
            alerts.iter().flat_map(|alert| alert.labels.iter().map(|(name, _)| name)).collect();
        let (mut all, mut observed) = (OwnSeries::default(), OwnSeries::default());
        let mut recorded_metrics = evidence.recorded_metrics();
        let mut unread = vec![((usize::MAX, query), self.query_time_ms)];
        while let Some(((position, query), to_ms)) = unread.pop() {
            for (matchers, _) in query.selectors() {
                let mut times = self.latest_times(matchers, to_ms);
                // A rule did not see what later rules recorded in the same evaluation.
                let is_recorded_later = |(series, _): &(Labels, i64)| {
                    let metric = recorded_metrics.get(series.metric().unwrap_or_default());
                    metric.is_some_and(|metric| metric.last_position >= position)
                };
                if times.iter().any(is_recorded_later) {
                    times = self.latest_times(matchers, to_ms.saturating_sub(1));
                }
                for (series, time_ms) in times {
                    all.add(&series, &names, time_ms);
                    match recorded_metrics.get_mut(series.metric().unwrap_or_default()) {
                        // Read each expression once, at the time at which it recorded this sample.
                        Some(metric) => {
                            unread.extend(metric.unread.drain(..).map(|rule| (rule, time_ms)));
                        }
                        None => observed.add(&series, &names, time_ms),
                    }
                }
                if alerts
                    .iter()
                    .all(|alert| observed.of(&alert.labels) > Some(self.first_query_ms(alert)))
                {
                    return [all, observed];
                }
            }
        }
        [all, observed]
    }

    /// Returns the selected series with the time of their latest sample up to `to_ms`, the newest
    /// first. A selector that cannot be read has none.
    fn latest_times(&self, matchers: &[Matcher], to_ms: i64) -> Vec<(Labels, i64)> {
        let from_ms = to_ms.saturating_sub(duration_to_ms(self.settings.query.lookback));
        let mut times = latest_times(self.source, matchers, from_ms, to_ms);
        times.sort_unstable_by_key(|(_, time_ms)| std::cmp::Reverse(*time_ms));
        times
    }
}
