//! Caches the label sets of the series that a rule records. They usually equal those of the
//! previous evaluation, and then need not be rebuilt.

use super::alert::{Alert, AlertState};
use super::evaluate::{ALERTS, ALERTS_FOR_STATE};
use super::file::Rule;
use foldhash::fast::RandomState;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tachometer_query::bound::{Outcome, SeriesKey};
use tachometer_query::{InstantSample, Labels, METRIC_NAME, Sample, SharedLabel, clone_labels};

type LabelSet<'a> = HashSet<&'a Labels, RandomState>;

/// The label sets of a recording rule's last evaluation. The expression returned `results[i]`, and
/// that series was recorded as `recorded[i]`.
#[derive(Clone, Debug, Default)]
pub(crate) struct OutputLabels {
    results: Arc<[Labels]>,
    recorded: Arc<[Labels]>,
    /// Identifies `results`.
    key: SeriesKey,
}

impl OutputLabels {
    /// Returns the samples to record, if `outcome` is known to have the cached series.
    pub(crate) fn samples_of_same_series(
        &self,
        outcome: &Outcome,
    ) -> Option<Vec<(Labels, Sample)>> {
        let values = outcome.values_of(&self.key)?.map(Sample::Float);
        Some(clone_labels(self.recorded.iter()).zip(values).collect())
    }

    /// Returns the labels under which each sample is recorded, and updates the cache. Returns
    /// `None` if two samples would get the same labels. `key` identifies the series of `samples`.
    pub(crate) fn series(
        &mut self,
        rule: &Rule,
        samples: &[InstantSample],
        key: SeriesKey,
    ) -> Option<&[Labels]> {
        let results = samples.iter().map(|sample| &sample.labels);
        if !results.clone().eq(&*self.results) {
            let added = [(METRIC_NAME, rule.name.as_str())].into_iter().chain(rule.labels());
            let added: Vec<_> =
                added.map(|(name, value)| SharedLabel::new(name.into(), value.into())).collect();
            let positions = find_positions(&self.results, results.clone());
            let output = |(result, position): (&Labels, &Option<usize>)| match position {
                Some(position) => self.recorded[*position].clone(),
                None => SharedLabel::add_to(result, &added),
            };
            let recorded: Arc<[Labels]> = results.clone().zip(&positions).map(output).collect();
            // The cached label sets are distinct, so any duplicate involves a set that was not
            // cached.
            let mut uncached = LabelSet::default();
            let pairs = || recorded.iter().zip(&positions);
            if pairs().any(|(labels, position)| position.is_none() && !uncached.insert(labels))
                || pairs().any(|(labels, position)| position.is_some() && uncached.contains(labels))
            {
                return None;
            }
            (self.results, self.recorded) = (clone_labels(results).collect(), recorded);
        }
        self.key = key;
        Some(&self.recorded)
    }
}

/// The labels and the state of each active alert in the last evaluation, and its two series.
#[derive(Clone, Debug, Default)]
pub(crate) struct AlertSeries(Arc<[(Labels, AlertState, [Labels; 2])]>);

impl AlertSeries {
    /// Returns the samples of `ALERTS` and `ALERTS_FOR_STATE` for the `active` alerts of `rule`, which are
    /// sorted by their labels.
    pub(crate) fn samples<'a>(
        &mut self,
        rule: &Rule,
        active: impl Iterator<Item = &'a Alert> + Clone,
    ) -> Vec<(Labels, Sample)> {
        let known = self.0.iter().map(|(labels, state, _)| (labels, *state));
        if !known.eq(active.clone().map(|alert| (&alert.labels, alert.state))) {
            let label = |name: &str, value: &str| SharedLabel::new(name.into(), value.into());
            let [pending, firing] = [AlertState::Pending, AlertState::Firing]
                .map(|state| [label(METRIC_NAME, ALERTS), label("alertstate", state.as_str())]);
            let for_state = [label(METRIC_NAME, ALERTS_FOR_STATE)];
            let mut known = self.0.iter().peekable();
            let entry = |alert: &Alert| {
                while let Some(entry) = known.next_if(|entry| entry.0 <= alert.labels) {
                    if (&entry.0, entry.1) == (&alert.labels, alert.state) {
                        return entry.clone();
                    }
                }
                // As in Prometheus, a label that expanded to an empty string has its template's text here.
                let missing = rule.labels().filter(|(name, _)| alert.labels.get(name).is_none());
                let base =
                    missing.fold(alert.labels.clone(), |base, (name, text)| base.with(name, text));
                let of_state = if alert.state == AlertState::Firing { &firing } else { &pending };
                let series =
                    [&of_state[..], &for_state].map(|added| SharedLabel::add_to(&base, added));
                (alert.labels.clone(), alert.state, series)
            };
            self.0 = active.clone().map(entry).collect();
        }
        let values = active.flat_map(|alert| [1.0, alert.active_at_ms.div_euclid(1_000) as f64]);
        clone_labels(self.0.iter().flat_map(|entry| &entry.2))
            .zip(values.map(Sample::Float))
            .collect()
    }
}

/// Replaces `previous` with the label sets of `samples`. Returns the series that have ended: the
/// label sets that were in `previous` but are not in `samples`.
pub(crate) fn replace_series(
    previous: &mut Arc<[Labels]>,
    samples: &[(Labels, Sample)],
) -> Vec<Labels> {
    let current = samples.iter().map(|(labels, _)| labels);
    if current.clone().eq(&**previous) {
        return Vec::new();
    }
    let mut is_found = vec![false; previous.len()];
    for position in find_positions(previous, current.clone()).into_iter().flatten() {
        is_found[position] = true;
    }
    let missing = previous.iter().zip(is_found).filter(|(_, is_found)| !is_found);
    let mut ended: LabelSet<'_> = missing.map(|(labels, _)| labels).collect();
    // Two alerts can record the same series, so a label set may occur twice in `previous`. The
    // series has not ended if either alert still records it.
    for labels in current.clone() {
        ended.remove(labels);
    }
    let ended = ended.into_iter().cloned().collect();
    *previous = clone_labels(current).collect();
    ended
}

/// Returns the position in `old` of each label set in `new`, or `None` if `old` lacks it. No
/// position is returned twice.
///
/// The lists are usually sorted and nearly equal, so a first pass walks both in step and pairs the
/// equal sets. Only the sets that remain unpaired are matched through a hash table.
fn find_positions<'a>(
    old: &[Labels],
    new: impl Iterator<Item = &'a Labels> + Clone,
) -> Vec<Option<usize>> {
    let mut remaining = old.iter().zip(0..).peekable();
    let mut unpaired = HashMap::<_, _, RandomState>::default();
    let mut pair = |labels: &Labels| {
        while let Some((old, position)) = remaining.next_if(|(old, _)| *old <= labels) {
            if old == labels {
                return Some(position);
            }
            unpaired.insert(old, position);
        }
        None
    };
    let mut positions: Vec<_> = new.clone().map(&mut pair).collect();
    unpaired.extend(remaining);
    for (labels, position) in new.zip(&mut positions).filter(|(_, position)| position.is_none()) {
        *position = unpaired.remove(labels);
    }
    positions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::RuleFile;

    /// Parses a recording rule named `r`, with the extra YAML fields in `text`.
    fn rule(text: &str) -> Rule {
        let text = format!("groups: [{{name: g, rules: [{{record: r, expr: up, {text}}}]}}]");
        RuleFile::parse("f.yml", &text).unwrap().groups()[0].rules()[0].clone()
    }

    fn results(nodes: &[&str]) -> Vec<InstantSample> {
        let sample = |node: &&str| InstantSample {
            labels: Labels::new([("node", *node), (METRIC_NAME, "up")]),
            time_ms: 0,
            value: Sample::Float(1.0),
        };
        nodes.iter().map(sample).collect()
    }

    #[test]
    fn cached_labels_match_a_fresh_evaluation() {
        let rule = rule("labels: {team: a}");
        let mut output = OutputLabels::default();
        let rounds: [&[&str]; 7] = [
            &["1", "2"],
            &["1", "2"],
            &["2", "1"],
            &["1"],
            &[],
            &["1", "2", "3"],
            &["1", "2", "4"],
        ];
        for nodes in rounds {
            let current = results(nodes);
            let fresh = OutputLabels::default()
                .series(&rule, &current, SeriesKey::default())
                .unwrap()
                .to_vec();
            assert_eq!(output.series(&rule, &current, SeriesKey::default()).unwrap(), fresh);
            let written: Vec<_> = fresh.iter().map(ToString::to_string).collect();
            let expected = nodes.iter().map(|node| format!("r{{node={node:?}, team=\"a\"}}"));
            assert_eq!(written, expected.collect::<Vec<_>>());
        }
    }

    #[test]
    fn results_with_duplicate_labels_are_rejected_in_every_evaluation() {
        let rule = rule("labels: {node: ''}");
        let mut output = OutputLabels::default();
        assert_eq!(output.series(&rule, &results(&["1"]), SeriesKey::default()).unwrap().len(), 1);
        for _ in 0..2 {
            assert!(output.series(&rule, &results(&["1", "2"]), SeriesKey::default()).is_none());
        }
        assert_eq!(
            output.series(&rule, &results(&["2"]), SeriesKey::default()).unwrap()[0].to_string(),
            "r"
        );
    }

    #[test]
    fn a_series_ends_once() {
        let samples = |nodes: &[&str]| -> Vec<_> {
            results(nodes).into_iter().map(|sample| (sample.labels, sample.value)).collect()
        };
        let mut previous = Arc::default();
        let mut ended = |nodes: &[&str]| -> Vec<_> {
            let ended = replace_series(&mut previous, &samples(nodes));
            ended.iter().map(|labels| labels.get("node").unwrap().to_owned()).collect()
        };
        assert!(ended(&["1", "2"]).is_empty());
        assert!(ended(&["1", "2"]).is_empty());
        assert!(ended(&["2", "1"]).is_empty(), "reordering ends no series");
        assert_eq!(ended(&["2", "3"]), ["1"]);
        assert!(ended(&["2", "3"]).is_empty());
        assert_eq!(ended(&[]).len(), 2);
    }
}
