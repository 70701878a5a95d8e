//! Selects the worst groups, with hysteresis.
//!
//! A group is one value of the label that [`Worst`] names, such as one queue among thousands.
//! Groups are ranked by their most urgent alert, and then by a score computed from a metric.
//!
//! Each selected group keeps its worst rank for the [hold](Worst::hold) time. To replace the group,
//! a candidate must be clearly worse than that rank (see `MARGIN`). This keeps the selection stable
//! when ranks fluctuate.
//!
//! There are two exceptions. First, a candidate with a firing alert is compared with the alerts that the
//! selected groups have now, not with their alerts within the hold time. Otherwise groups whose
//! alerts have resolved would keep out a group whose alert is still firing.
//!
//! Second, a *challenger* is compared with the ranks that the selected groups have now. Otherwise a
//! blip in every group would keep out the one group that did not recover. A challenger has been
//! clearly worse than a selected group in every export for `PERSISTENCE`. Among thousands of similar
//! groups, some always are by chance, so it must also have stood out in each of those exports: as
//! one of the worst `count` groups, or by `WIDE_MARGIN`.

use super::amount::Amount;
use super::rules::Rules;
use crate::aggregate::handle::EngineHandle;
use crate::declaration::Bundle;
use crate::degraded::{Condition, Part};
use crate::logging::{Level, log_message};
use crate::recent::RecentMax;
use crate::worst::{Urgency, Worst, declared_series};
use crate::{Snapshot, Value};
use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tachometer_model::definition::is_cumulative;
use tachometer_model::layout::{FamilyLayout, Layout};
use tachometer_model::snapshot::SnapshotExt as _;

/// The fraction by which a score must exceed another to be clearly worse.
const MARGIN: f64 = 0.25;
/// The fraction by which a score must exceed another for noise to be an unlikely cause.
const WIDE_MARGIN: f64 = 3.0;
/// How long a group must stay clearly worse than a selected group to replace it before the hold time
/// is over. At least [`SHORTEST_WINDOW`], so that it takes two rates or quantiles.
const PERSISTENCE: Duration = SHORTEST_WINDOW;
/// The shortest time over which a rate or a quantile is computed.
const SHORTEST_WINDOW: Duration = Duration::from_secs(10);
/// How long an application has to register its first group before a warning about missing groups is
/// logged.
const STARTUP_GRACE: Duration = Duration::from_secs(60);
/// The quantile by which histograms are ranked.
const QUANTILE: f64 = 0.99;

/// How unhealthy a group is. A greater rank is worse. The score is never NaN.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
struct Rank {
    alert: Option<Urgency>,
    score: Option<f64>,
}

impl Rank {
    fn is_clearly_worse_than(self, other: Rank) -> bool {
        self.is_worse_by(MARGIN, other)
    }

    fn is_worse_by(self, margin: f64, other: Rank) -> bool {
        match (self.score, other.score) {
            (Some(ours), Some(theirs)) if self.alert == other.alert && theirs.is_finite() => {
                ours > theirs + margin * theirs.abs()
            }
            _ => self > other,
        }
    }
}

/// Compares two values, and treats them as equal if they are unordered.
fn compare<T: PartialOrd>(left: T, right: T) -> Ordering {
    left.partial_cmp(&right).unwrap_or(Ordering::Equal)
}

/// The groups that are selected for one reader, such as a listener or a push target.
#[derive(Debug)]
pub(super) struct Ranking {
    /// The ID of the layout that `groups` was collected from.
    layout_id: u64,
    /// All groups, whether selected or not.
    groups: HashSet<String>,
    /// The selected groups, each with its worst rank within the hold time.
    selected: BTreeMap<String, RecentMax<Rank>>,
    /// The groups whose [itemized](crate::declaration::Series::itemized) gauges are exported.
    troubled: HashSet<String>,
    challengers: Challengers,
    scores: Scores,
    /// Raised while the configured ranking metric has no series with the label.
    missing_metric: Condition,
    /// Whether the warning about an incomplete or misspelt setting has been logged.
    has_warned: bool,
}

impl Ranking {
    pub(super) fn new(engine: &EngineHandle) -> Ranking {
        Ranking {
            layout_id: 0,
            groups: HashSet::new(),
            selected: BTreeMap::new(),
            troubled: HashSet::new(),
            challengers: Challengers::default(),
            scores: Scores::default(),
            has_warned: false,
            // The message is logged on recovery.
            missing_metric: engine
                .condition(Part::Engine, "the worst groups are ranked by a metric again"),
        }
    }

    pub(super) fn is_selected(&self, group: &str) -> bool {
        self.selected.contains_key(group)
    }

    pub(super) fn is_troubled(&self, group: &str) -> bool {
        self.troubled.contains(group) && self.groups.contains(group)
    }

    /// Selects the groups to export with `snapshot`.
    pub(super) fn update(
        &mut self,
        worst: &Worst,
        rules: &Rules,
        engine: &EngineHandle,
        bundles: &[Arc<Bundle>],
        snapshot: &Snapshot,
    ) {
        let layout = &snapshot.columns().layout;
        if self.layout_id != layout.id {
            self.layout_id = layout.id;
            self.groups = groups_of(layout, rules);
            self.selected.retain(|group, _| self.groups.contains(group));
        }
        self.update_scores(worst, bundles, snapshot);
        let mut alerts: HashMap<String, Urgency> = HashMap::new();
        if worst.alerts_first {
            for source in engine.active_alerts() {
                source.visit(&worst.label, &mut |group, urgency| {
                    let highest = alerts.entry(group.to_owned()).or_insert(urgency);
                    *highest = urgency.max(*highest);
                });
            }
        }
        self.select(worst, &alerts, snapshot.elapsed());
        self.troubled = groups_above_limits(&worst.label, bundles, snapshot);
        alerts.retain(|_, urgency| *urgency == Urgency::Critical);
        self.troubled.extend(alerts.into_keys());
    }

    /// Scores the groups by the ranking metric, and warns if the setting cannot work as intended.
    fn update_scores(&mut self, worst: &Worst, bundles: &[Arc<Bundle>], snapshot: &Snapshot) {
        let label = &worst.label;
        let labelled_family = |name: &str| {
            snapshot.columns().layout.family(name).filter(|family| {
                family.series.iter().any(|series| series.labels.get(label).is_some())
            })
        };
        let metric = worst.ranked_by(bundles, |name| labelled_family(name).is_some());
        let warning = match self.groups.len() {
            0 if snapshot.elapsed() >= STARTUP_GRACE => Some(
                "are not selected, because no series has that label; check `label` and `metrics`",
            ),
            groups if groups > worst.count && metric.is_none() => {
                Some("are ranked only by alerts, and then by name; set a metric in `by`")
            }
            _ => None,
        };
        if !self.has_warned
            && let Some(warning) = warning
        {
            self.has_warned = true;
            log_message(Level::Warn, format!("the worst values of {label:?} {warning}"));
        }

        if let Some((name, is_low_worse)) = metric
            && let Some(family) = labelled_family(name)
        {
            self.missing_metric.clear();
            let sign = if is_low_worse { -1.0 } else { 1.0 };
            self.scores.update(family, label, sign, snapshot);
        } else if self.groups.len() <= worst.count {
            // All groups are selected, so they need no scores.
            self.missing_metric.clear();
        } else {
            self.scores = Scores::default();
            if let Some((name, _)) = metric {
                let description = format!(
                    "the worst values of {label:?} cannot be ranked by {name}, which has no series \
                     with that label; correct the setting `by`"
                );
                self.missing_metric.raise(Level::Warn, description);
            }
        }
    }

    /// Updates the selection. After the challengers, candidates are tried worst first: each fills a
    /// free place, or replaces the healthiest selected group. Ties are broken by name.
    fn select(&mut self, worst: &Worst, alerts: &HashMap<String, Urgency>, now: Duration) {
        let rank = |group: &str| Rank {
            alert: alerts.get(group).copied(),
            score: self.scores.current.get(group).copied(),
        };
        for (group, recent_rank) in self.selected.iter_mut() {
            recent_rank.advance(now, worst.hold, [rank(group)]);
        }

        let candidates = self.groups.iter().filter(|group| !self.selected.contains_key(*group));
        let mut candidates: Vec<_> = candidates.map(|group| (rank(group), group)).collect();
        candidates.sort_unstable_by(|a, b| compare(b.0, a.0).then_with(|| a.1.cmp(b.1)));
        let current = self.selected.keys().map(|group| (rank(group), group.clone())).collect();
        for (replaced, rank, group) in self.challengers.update(current, &candidates, now) {
            self.selected.remove(&replaced);
            self.selected.entry(group.clone()).or_default().advance(now, worst.hold, [rank]);
        }

        candidates.retain(|(_, group)| !self.selected.contains_key(*group));
        for (rank, group) in candidates {
            if self.selected.len() >= worst.count {
                let is_firing = rank.alert >= Some(Urgency::Firing);
                let selected_ranks = self.selected.iter().filter_map(|(name, recent_rank)| {
                    let recent_rank = recent_rank.get()?;
                    let alert =
                        if is_firing { alerts.get(name).copied() } else { recent_rank.alert };
                    Some((Rank { alert, ..recent_rank }, name))
                });
                let healthiest =
                    selected_ranks.min_by(|a, b| compare(a.0, b.0).then_with(|| b.1.cmp(a.1)));
                let outranked = healthiest.filter(|(other, _)| rank.is_clearly_worse_than(*other));
                let Some(replaced) = outranked.map(|(_, name)| name.clone()) else { break };
                self.selected.remove(&replaced);
            }
            self.selected.entry(group.clone()).or_default().advance(now, worst.hold, [rank]);
        }
    }
}

/// The groups that may become challengers, each with the time since which it has qualified.
#[derive(Debug, Default)]
struct Challengers(HashMap<String, Duration>);

impl Challengers {
    /// Compares the `candidates`, which are sorted worst first, with the current ranks of the
    /// `selected` groups. Returns each group to replace, with the rank and name of its challenger.
    fn update<'a>(
        &mut self,
        mut selected: Vec<(Rank, String)>,
        candidates: &[(Rank, &'a String)],
        now: Duration,
    ) -> Vec<(String, Rank, &'a String)> {
        selected.sort_by(|a, b| compare(b.0, a.0));
        let (count, earlier) = (selected.len(), std::mem::take(&mut self.0));
        let mut replacements = Vec::new();
        for (worse_candidates, &(rank, group)) in candidates.iter().enumerate() {
            let place = worse_candidates + selected.partition_point(|other| other.0 >= rank);
            let margin = if place < count { MARGIN } else { WIDE_MARGIN };
            if !selected.last().is_some_and(|healthiest| rank.is_worse_by(margin, healthiest.0)) {
                break;
            }
            let since = earlier.get(group).copied().unwrap_or(now);
            if now.saturating_sub(since) < PERSISTENCE {
                self.0.insert(group.clone(), since);
            } else {
                replacements.extend(selected.pop().map(|(_, replaced)| (replaced, rank, group)));
            }
        }
        replacements
    }
}

/// Returns the values of `label` for which a gauge exceeds the limit that its bundle declares.
fn groups_above_limits(
    label: &str,
    bundles: &[Arc<Bundle>],
    snapshot: &Snapshot,
) -> HashSet<String> {
    let mut groups = HashSet::new();
    for declared in declared_series(bundles) {
        let Some(limit) = declared.itemizing_limit() else { continue };
        let Some(family) = snapshot.columns().layout.family(declared.full_name()) else { continue };
        for entry in &family.series {
            if let Value::Gauge(value) = snapshot.value(&family.definition, entry)
                && value > limit
            {
                groups.extend(entry.labels.get(label).map(str::to_owned));
            }
        }
    }
    groups
}

fn groups_of(layout: &Layout, rules: &Rules) -> HashSet<String> {
    let mut groups = HashSet::new();
    for family in &layout.families {
        let rule = rules.for_family(layout, family);
        if rule.worst.is_none() {
            continue;
        }
        let selection = rules.filter.selection(layout, family);
        let exported = family.series.iter().filter(|series| selection.contains(&series.labels));
        // What the application has already combined stays in the remainder.
        let exported = exported.filter(|series| !rule.is_remainder(&series.labels));
        groups.extend(exported.filter_map(|series| rule.group(&series.labels)));
    }
    groups.into_iter().map(str::to_owned).collect()
}

/// The value of the ranking metric in each group. A greater score is worse.
#[derive(Debug, Default)]
struct Scores {
    current: HashMap<String, f64>,
    /// For a counter or histogram, the start of the window that is being measured.
    window_start: Option<Duration>,
    /// Each group's cumulative value at `window_start`.
    totals: HashMap<String, Amount>,
}

impl Scores {
    /// Scores each group by its series of `family`, multiplied by `sign`.
    fn update(&mut self, family: &FamilyLayout, label: &str, sign: f64, snapshot: &Snapshot) {
        let definition = &*family.definition;
        let series =
            family.series.iter().filter_map(|entry| Some((entry.labels.get(label)?, entry)));
        if !is_cumulative(definition.kind) {
            self.current.clear();
            for (group, entry) in series {
                let score = match snapshot.value(definition, entry) {
                    Value::Gauge(value) if !value.is_nan() => sign * value,
                    Value::UpDownCounter(value) => sign * value as f64,
                    _ => continue,
                };
                let highest = self.current.entry(group.to_owned()).or_insert(score);
                *highest = score.max(*highest);
            }
            return;
        }

        let window = snapshot.elapsed().saturating_sub(self.window_start.unwrap_or_default());
        if self.window_start.is_some() && window < SHORTEST_WINDOW {
            return;
        }
        // Each group's increase since its series began, and since they last appeared.
        let mut totals: HashMap<String, [Amount; 2]> = HashMap::new();
        for (group, entry) in series {
            let zero = || [(); 2].map(|()| Amount::zero(definition));
            let totals = totals.entry(group.to_owned()).or_insert_with(zero);
            let baselines = [entry.start().first_reading(), entry.start().baseline()];
            for (total, baseline) in totals.iter_mut().zip(baselines) {
                let mut amount = Amount::read(definition, snapshot.columns(), entry.value_index);
                if let Some(baseline) =
                    baseline.and_then(|from| Amount::of_baseline(definition, from))
                {
                    amount.subtract(&baseline);
                }
                total.add(&amount, definition);
            }
        }

        // The first window begins when the engine starts, so it may be very short. Compute its
        // rates as if it had lasted `SHORTEST_WINDOW`.
        let seconds = window.max(SHORTEST_WINDOW).as_secs_f64();
        let divisor = definition.unit.divisor() as f64;
        let score = |(group, [total, recent]): (&String, &[Amount; 2])| {
            let increase = match self.totals.get(group) {
                Some(earlier) => total.since(earlier)?,
                None => recent.clone(),
            };
            let value = match increase {
                Amount::Integer(count) => count as f64 / divisor / seconds,
                Amount::Float(total) => total / seconds,
                Amount::Histogram(values) => {
                    let estimate = || values.explicit()?.quantile(QUANTILE);
                    values.quantile_exported(QUANTILE).or_else(estimate)?
                }
            };
            (!value.is_nan()).then(|| (group.clone(), sign * value))
        };
        self.current = totals.iter().filter_map(score).collect();
        self.window_start = Some(snapshot.elapsed());
        self.totals = totals.into_iter().map(|(group, [total, _])| (group, total)).collect();
    }
}
