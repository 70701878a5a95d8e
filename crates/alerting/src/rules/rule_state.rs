//! What the evaluator keeps for each rule and each group between evaluations.

use super::alert::Alert;
use super::engine::{RuleSettings, RuleStatus};
use super::file::{Group, RuleFile};
use super::handover::Tenure;
use super::max_age::DROPPED_SAMPLES;
use super::missing_metrics::MetricCheck;
use super::output::{AlertSeries, OutputLabels};
use super::refresh::KeptTexts;
use super::windows::Windows;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer_query::Labels;
use tachometer_query::bound::BindingSlot;

/// The alerts and the status of a rule.
#[derive(Clone, Debug, Default)]
pub struct RuleState {
    /// The rule's alerts, by their labels.
    pub alerts: BTreeMap<Labels, Alert>,
    /// The number of alerts that the last evaluation omitted because of a limit.
    pub(crate) omitted_alerts: usize,
    /// Whether the last evaluation of an alerting rule found none of the series that it selects.
    pub has_no_data: bool,
    /// When a recording rule of a bundle last recorded a value above zero.
    pub positive_ms: Option<i64>,
    /// Whether the last evaluation failed because its samples cannot be read yet.
    pub(crate) is_unavailable: bool,
    /// The start of the rule's grace period, after its alerts were restored from an earlier process
    /// or a recording rule that it reads has [changed](super::changed).
    pub(crate) restored_ms: Option<i64>,
    /// Until this time, the rule may read series that were computed before such a change.
    pub(crate) outdated_until_ms: Option<i64>,
    /// Whether this is a recording rule that a reload has added or edited, and that has not run yet.
    pub(crate) is_changed: bool,
    /// The windows that an alerting rule reads.
    pub(crate) windows: Arc<Windows>,
    /// Stand-ins for the incidents that an earlier process left open without an alert that could be
    /// restored, for as long as the rule lacks the samples to tell whether they continue.
    pub(crate) undecided: BTreeMap<Labels, Alert>,
    pub(crate) tenure: Tenure,
    /// The series that the last evaluation recorded. A series is marked stale if the next
    /// evaluation does not record it again.
    pub(crate) last_series: Arc<[Labels]>,
    /// The cached output series of a recording rule.
    pub(crate) output_labels: OutputLabels,
    /// The cached output series of an alerting rule.
    pub(crate) alert_series: AlertSeries,
    pub(crate) kept_texts: KeptTexts,
    /// Caches which series the rule's expression selects, and how they are grouped.
    pub(crate) bindings: BindingSlot,
    /// The evaluation statistics, including the error of the last evaluation.
    pub status: RuleStatus,
    /// The result of checking whether the rule's input metrics exist.
    pub(crate) metrics: MetricCheck,
    /// A warning, if the rule reads further back than the history's retention.
    pub(crate) beyond_retention: Option<Arc<str>>,
    /// Whether a full history has dropped samples that the rule reads.
    pub(crate) reads_dropped_samples: bool,
    /// Whether it is known that the rule does not page, and that no page depends on it.
    pub(crate) serves_no_page: bool,
}

impl RuleState {
    /// Returns a warning if the rule reads a metric that does not exist, or reads further back than
    /// the history's retention. Neither problem is an error, but either may leave the result empty.
    pub fn note(&self) -> Option<&str> {
        self.metrics.note.as_deref().or(self.retention_problem())
    }

    /// Describes the problem if the rule reads older samples than the history has.
    pub(crate) fn retention_problem(&self) -> Option<&str> {
        self.beyond_retention.as_deref().or(self.reads_dropped_samples.then_some(DROPPED_SAMPLES))
    }
}

/// A group and the state of its rules. Cloning is cheap, so readers that must not block use a clone
/// that was made after the previous evaluation.
#[derive(Clone, Debug)]
pub struct GroupState {
    /// The name of the group's file.
    pub file: String,
    /// The group that is evaluated.
    pub group: Arc<Group>,
    /// The group as it was written, if the diagnoser has rewritten it.
    pub(crate) written: Option<Arc<Group>>,
    /// The group's evaluation interval, or the default from the settings.
    pub interval: Duration,
    /// The state of each rule in the group.
    pub rules: Vec<RuleState>,
    /// The number of whole intervals between the Unix epoch and the last evaluation. The group is
    /// due again when this number changes.
    pub(crate) interval_number: Option<i64>,
    /// The time of the last evaluation, in milliseconds since the Unix epoch, and its duration.
    pub last_evaluation: Option<(i64, Duration)>,
}

impl GroupState {
    /// Creates the initial state for the groups of `files`.
    pub(crate) fn from_files(
        files: impl IntoIterator<Item = RuleFile>,
        settings: &RuleSettings,
    ) -> Vec<GroupState> {
        let groups_in = |RuleFile { name, groups, .. }: RuleFile| {
            groups.into_iter().map(move |group| GroupState {
                written: None,
                file: name.clone(),
                interval: group.interval.unwrap_or(settings.interval),
                rules: vec![RuleState::default(); group.rules.len()],
                group: Arc::new(group),
                interval_number: None,
                last_evaluation: None,
            })
        };
        files.into_iter().flat_map(groups_in).collect()
    }
}
