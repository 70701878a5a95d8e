//! Replaces the rules when files are reloaded, without interrupting their alerts.
//!
//! A rule with the same file, group, name, labels and expression keeps its state. The alerts of any
//! other rule become [orphans](super::orphans), and its series end unless another rule records
//! them.

use super::engine::Rules;
use super::evaluate::duration_to_ms;
use super::file::{Group, Rule, RuleFile};
use super::handover::Tenure;
use super::orphans::{Origin, Orphan, Position};
use super::rule_state::{GroupState, RuleState};
use super::windows;
use std::collections::{HashMap, HashSet, VecDeque};
use std::mem;
use tachometer_query::Labels;

/// The series of removed rules, each with the `query_offset` of its group in milliseconds.
pub(crate) type RemovedSeries = Vec<(Labels, i64)>;

/// Decides when the series of removed rules end, during the first evaluation after a reload.
///
/// If a recording rule's labels were edited, its old series end as soon as it has recorded the new
/// ones. Other rules therefore never see both, or neither.
#[derive(Default)]
pub(crate) struct EndingSeries {
    /// The series that no rule can record, by metric name.
    superseded: HashMap<String, RemovedSeries>,
    /// The series that a rule may record again.
    uncertain: RemovedSeries,
}

impl EndingSeries {
    pub(crate) fn new(series: RemovedSeries, groups: &[GroupState]) -> EndingSeries {
        let mut ending = EndingSeries::default();
        if series.is_empty() {
            return ending;
        }
        let mut recording_rules = HashMap::<&str, Vec<&Rule>>::new();
        for rule in groups.iter().flat_map(|group| &group.group.rules) {
            if !rule.is_alert {
                recording_rules.entry(&rule.name).or_default().push(rule);
            }
        }
        // Duplicate rules have the same series, which end only once.
        for (labels, offset_ms) in HashMap::<Labels, i64>::from_iter(series) {
            let name = labels.metric().unwrap_or_default();
            let has_label = |(name, value): (&str, &str)| labels.get(name).unwrap_or("") == value;
            let series = match recording_rules.get(name) {
                Some(rules) if !rules.iter().any(|rule| rule.labels().all(has_label)) => {
                    ending.superseded.entry(name.to_owned()).or_default()
                }
                _ => &mut ending.uncertain,
            };
            series.push((labels, offset_ms));
        }
        ending
    }

    /// Takes the series that end once `rule` has been evaluated.
    pub(crate) fn take_after(&mut self, rule: &Rule) -> RemovedSeries {
        self.superseded.remove(&rule.name).unwrap_or_default()
    }

    /// Returns the remaining series that no rule in `groups` records.
    pub(crate) fn into_rest(self, groups: &[GroupState]) -> RemovedSeries {
        let mut series = self.uncertain;
        if !series.is_empty() {
            let rules = groups.iter().flat_map(|group| &group.rules);
            let recorded: HashSet<_> = rules.flat_map(|state| &*state.last_series).collect();
            series.retain(|(labels, _)| !recorded.contains(labels));
        }
        series.extend(self.superseded.into_values().flatten());
        series
    }
}

/// Returns each rule of `groups` with its position.
pub(super) fn rules_of(
    groups: &[GroupState],
) -> impl Iterator<Item = (Position, &GroupState, &Rule)> {
    groups.iter().enumerate().flat_map(|(group_index, group)| {
        let rules = group.group.rules.iter().enumerate();
        rules.map(move |(index, rule)| ((group_index, index), group, rule))
    })
}

/// Returns the position in `new` of each rule in `old` that has the same file, group, name and
/// labels there. Rules with the same expression are paired first, and then the others, in order.
fn successors(old: &[GroupState], new: &[GroupState]) -> HashMap<Position, Position> {
    fn key<'a>(group: &'a GroupState, rule: &'a Rule, with_expr: bool) -> (bool, Vec<&'a str>) {
        let expr = if with_expr { rule.query.text() } else { "" };
        let texts = [group.file.as_str(), group.group.name(), rule.name(), expr];
        let labels = rule.labels().flat_map(|(name, value)| [name, value]);
        (rule.is_alert, texts.into_iter().chain(labels).collect())
    }

    let mut successors = HashMap::new();
    for with_expr in [true, false] {
        let paired: HashSet<Position> = successors.values().copied().collect();
        let mut free = HashMap::<_, VecDeque<Position>>::new();
        for (position, group, rule) in rules_of(new) {
            if !paired.contains(&position) {
                free.entry(key(group, rule, with_expr)).or_default().push_back(position);
            }
        }
        for (position, group, rule) in rules_of(old) {
            if !successors.contains_key(&position) {
                let found =
                    free.get_mut(&key(group, rule, with_expr)).and_then(VecDeque::pop_front);
                successors.extend(found.map(|successor| (position, successor)));
            }
        }
    }
    successors
}

/// Marks the recording rules in `new` that are not `known`, and makes their groups due.
fn mark_changed(new: &mut [GroupState], known: &HashSet<(Labels, String)>) {
    for GroupState { group, rules, interval_number, .. } in new {
        for (rule, state) in group.rules.iter().zip(rules) {
            state.is_changed = !rule.is_alert && !known.contains(&recording_key(rule));
            interval_number.take_if(|_| state.is_changed);
        }
    }
}

fn recording_key(rule: &Rule) -> (Labels, String) {
    (rule.common_labels(), rule.query.text().to_owned())
}

impl Rules {
    /// Returns the rules as they were written, with one file for each group.
    pub(crate) fn files(&self) -> Vec<RuleFile> {
        Vec::from_iter(self.groups.iter().map(|GroupState { file, group, written, .. }| {
            let groups = vec![Group::clone(written.as_ref().unwrap_or(group))];
            RuleFile { name: file.clone(), groups, expanded_bytes: 0 }
        }))
    }

    /// Replaces all rules with those in `files`.
    ///
    /// An alert continues if any of the new rules has its name and can produce its labels, even if
    /// that rule was edited or is in another file or group. For removed rules, the next evaluation
    /// reports firing alerts as resolved and pending alerts as inactive, and marks their series as
    /// stale. A rule with the same file, group, name and labels keeps its status. Silences are
    /// kept.
    ///
    /// ```
    /// # use tachometer::{Engine, History, Registry};
    /// # let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// # let history = History::builder().start(&engine)?;
    /// use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
    /// let file = |text| RuleFile::parse("raft.yml", text);
    /// let rule = "groups: [{name: g, rules: [{alert: A, expr: vector(1)}]}]";
    /// let mut rules = Rules::new([file(rule)?], RuleSettings::default());
    /// rules.evaluate(1_000, &history);
    /// rules.replace([file(&rule.replace("vector(1)", "vector(2)"))?]);
    /// assert!(rules.evaluate(2_000, &history).transitions.is_empty(), "the alert keeps firing");
    /// rules.replace([]);
    /// assert_eq!(rules.evaluate(3_000, &history).transitions[0].to, AlertState::Resolved);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn replace(&mut self, files: impl IntoIterator<Item = RuleFile>) {
        self.replace_files(files.into_iter().collect());
    }

    fn replace_files(&mut self, files: Vec<RuleFile>) {
        let unchanged = self.iter().filter(|(_, rule, state)| !rule.is_alert && !state.is_changed);
        let known = unchanged.map(|(_, rule, _)| recording_key(rule)).collect();
        let mut new_groups = GroupState::from_files(files, &self.settings);
        self.diagnoser.load(&mut new_groups);
        let keys = |groups: &[GroupState]| {
            rules_of(groups).map(|(.., rule)| recording_key(rule)).collect::<HashSet<_>>()
        };
        let only_adds = keys(&self.groups).is_subset(&keys(&new_groups));
        let old_groups = mem::replace(&mut self.groups, new_groups);
        let successors = successors(&old_groups, &self.groups);
        for (group_index, mut old) in old_groups.into_iter().enumerate() {
            let mut kept = Vec::new();
            for (index, mut state) in mem::take(&mut old.rules).into_iter().enumerate() {
                let successor = successors.get(&(group_index, index)).copied();
                let has_same_expr = |&(group, new_index): &Position| {
                    let new_rule = &self.groups[group].group.rules[new_index];
                    new_rule.query.text() == old.group.rules[index].query.text()
                };
                let is_orphaned =
                    !successor.as_ref().is_some_and(has_same_expr) && !state.alerts.is_empty();
                if is_orphaned || successor.is_none() {
                    let offset_ms = duration_to_ms(old.group.query_offset());
                    let series = mem::take(&mut state.last_series);
                    self.removed_series.extend(series.iter().map(|one| (one.clone(), offset_ms)));
                }
                if is_orphaned {
                    self.orphans.0.push(Orphan {
                        origin: Origin::new(&old, index),
                        alerts: mem::take(&mut state.alerts),
                        restored_ms: state.restored_ms,
                        wait_until_ms: None,
                    });
                }

                if let Some((group, new_index)) = successor {
                    // Reset the state that depends on the expression and the texts, which may have changed.
                    let (metrics, bindings, kept_texts) = Default::default();
                    self.groups[group].rules[new_index] =
                        RuleState { metrics, bindings, kept_texts, ..state };
                    kept.push(group);
                }
            }

            if let Some(&group) = kept.first() {
                let new = &mut self.groups[group];
                new.last_evaluation = old.last_evaluation;
                // A group with a new rule is due at once, because that rule may replace another.
                new.interval_number = old.interval_number.filter(|_| kept.len() == new.rules.len());
            }
        }
        // If rules are only added, no alert has lost an input that it would have to wait for.
        if !only_adds || !self.orphans.0.is_empty() {
            mark_changed(&mut self.groups, &known);
        }
        windows::assign(&mut self.groups);
        self.orphans.place(&mut self.groups);
        // A rule that has received alerts continues their series at once.
        for group in &mut self.groups {
            if group.rules.iter().any(|state| state.tenure != Tenure::Certain) {
                group.interval_number = None;
            }
        }
    }
}
