//! Keeps the final values of ended series, so that a sum does not fall when one of its series ends.
//!
//! A series ends when it expires or is unregistered. It is then in only one more snapshot, which a
//! reader may never request. A tracker therefore looks at every snapshot.
//!
//! It also adds up the baselines of the series that appear, so that a sum does not jump when a
//! series joins it with an earlier total.
//!
//! A series also leaves or joins a sum if the filter starts or stops omitting it. That can happen
//! when a source changes the form of its histogram.

use super::amount::{Amount, can_add};
use super::bounds::{Bounds, BoundsByHistogram};
use super::filter::{Filter, Selection};
use super::rules::{Rule, Rules, SumOver, accumulates};
use super::unmatched::Unmatched;
use crate::aggregate::handle::EngineHandle;
use crate::aggregate::subscribe::Subscriber;
use crate::degraded::{Condition, Part};
use crate::limits::MAX_ENDED_SUMS;
use crate::logging::Level;
use crate::{Definition, Kind};
use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use tachometer_model::layout::{Baseline, FamilyLayout, Labels, Layout, SeriesLayout, SeriesList};
use tachometer_model::snapshot::outgoing::RemovedSeries;
use tachometer_model::snapshot::{Columns, Snapshot, SnapshotExt as _};
use tachometer_support::sync::Mutex;

/// The final values of the ended series of one metric.
#[derive(Clone, Debug)]
pub(super) struct EndedMetric {
    pub(super) definition: Arc<Definition>,
    pub(super) bounds: Box<[u64]>,
    pub(super) sums: BTreeMap<Labels, EndedSum>,
}

/// The ended series and the baselines that belong to one sum.
#[derive(Clone, Debug)]
pub(super) struct EndedSum {
    /// The first series of this sum that ended or had a baseline. Its start time is replaced by the
    /// earliest start time of all the ended series.
    pub(super) series: SeriesLayout,
    pub(super) total: Amount,
    /// The part of `total` and of the live series that is not an increase.
    pub(super) baseline: Amount,
    /// For a sum of buckets, the bounds that all histograms of the ended series had.
    pub(super) bounds: Option<Bounds>,
}

/// Makes the start time of `sum` account for `part`. A sum starts with its first part, and has no
/// start time unless every part has one.
pub(super) fn add_start_time(sum: &mut SeriesLayout, part: &SeriesLayout) {
    sum.created_ns = sum.created_ns.min(part.created_ns);
    if sum.start_time().is_some() && part.start_time().is_none() {
        *sum = sum.clone().with_start(sum.start().clone().without_time());
    }
}

impl EndedMetric {
    /// Returns the sum that `series` belongs to.
    fn sum_of(&mut self, series: &SeriesLayout, rule: &Rule<'_>) -> &mut EndedSum {
        let labels: Labels = rule.sum_labels(&series.labels).into_iter().cloned().collect();
        self.sums.entry(labels).or_insert_with(|| {
            let total = Amount::zero(&self.definition);
            EndedSum { series: series.clone(), baseline: total.clone(), total, bounds: None }
        })
    }

    fn add(
        &mut self,
        series: &SeriesLayout,
        rule: &Rule<'_>,
        columns: &Columns,
        bounds: &BoundsByHistogram,
    ) {
        let definition = self.definition.clone();
        let sum = self.sum_of(series, rule);
        add_start_time(&mut sum.series, series);
        bounds.restrict(&mut sum.bounds, &series.labels);
        let value = Amount::read(&definition, columns, series.value_index);
        if !value.is_nan() {
            sum.total.add(&value, &definition);
        }
    }

    /// Records that `series` has appeared with a value that includes `baseline`.
    fn add_baseline(&mut self, series: &SeriesLayout, rule: &Rule<'_>, baseline: &Amount) {
        let definition = self.definition.clone();
        let sum = self.sum_of(series, rule);
        // The baseline of a resumed series is its final value, which `total` has if the tracker saw
        // it end. A float can be below it: by rounding, or if it is the sum of a summary.
        let is_float = matches!(baseline, Amount::Float(_)) && !sum.total.is_zero();
        if series.start().resumed_from().is_some()
            && (is_float || sum.total.since(baseline).is_some())
        {
            sum.total.subtract(baseline);
        } else {
            sum.baseline.add(baseline, &definition);
        }
    }
}

/// A snapshot, and the series that ended before it.
#[derive(Clone, Debug)]
pub struct SumState {
    pub(super) latest: Arc<Snapshot>,
    pub(super) ended: Arc<BTreeMap<String, EndedMetric>>,
    /// When `ended` has more sums than this limit, the sums without a live series are dropped.
    limit: usize,
}

impl SumState {
    pub(super) fn ended_metric(&self, definition: &Definition) -> Option<&EndedMetric> {
        self.ended.get(&definition.name).filter(|ended| can_add(&ended.definition, definition))
    }

    /// Whether the sums of `family` keep final values and baselines. The `_sum` of a summary still
    /// does after its source has stopped declaring its type.
    pub(super) fn accumulates(&self, family: &FamilyLayout) -> bool {
        accumulates(family) || self.ended_metric(&family.definition).is_some()
    }

    /// Returns the entry of `family`, which replaces that of an incompatible metric.
    fn ended_metric_mut(&mut self, family: &FamilyLayout) -> &mut EndedMetric {
        let FamilyLayout { definition, bounds, .. } = family;
        let is_new = self.ended_metric(definition).is_none();
        let all = Arc::make_mut(&mut self.ended);
        if is_new {
            let (definition, bounds) = (definition.clone(), bounds.clone());
            let name = definition.name.clone();
            all.insert(name, EndedMetric { definition, bounds, sums: BTreeMap::new() });
        }
        all.get_mut(&definition.name).expect("the entry exists, or was just inserted")
    }

    /// Whether series of `family` are exported through sums.
    fn has_sums(&self, family: &FamilyLayout, rule: &Rule<'_>) -> bool {
        self.ended.contains_key(&family.definition.name) || rule.affects(family)
    }
}

/// Converts the ended sums of integer counters whose metric has become a float counter.
fn widen_ended(state: &mut SumState) {
    let families = &state.latest.columns().layout.families;
    for FamilyLayout { definition, .. } in families {
        let was_integer = |ended: &EndedMetric| ended.definition.kind == Kind::Counter;
        if definition.kind == Kind::FloatCounter
            && state.ended.get(&definition.name).is_some_and(was_integer)
            && let Some(ended) = Arc::make_mut(&mut state.ended).get_mut(&definition.name)
        {
            for sum in ended.sums.values_mut() {
                sum.total.convert(&ended.definition, definition);
                sum.baseline.convert(&ended.definition, definition);
            }
            ended.definition = definition.clone();
        }
    }
}

/// Tracks the ended series of an engine. It must [advance](SumTracker::advance) to every snapshot.
#[derive(Debug)]
pub struct SumTracker {
    pub(super) engine: EngineHandle,
    pub(super) rules: Rules,
    state: Mutex<SumState>,
    unmatched: Mutex<Unmatched>,
    limit_reached: Condition,
}

impl Subscriber for SumTracker {
    fn published(&self, _: &Snapshot) {
        self.advance(self.engine.latest());
    }
}

impl SumTracker {
    /// Creates a tracker that starts at `latest` and combines series as `sum_over`, `filter` and
    /// the engine's [`Worst`](crate::Worst) setting specify. Warnings are reported under `part`.
    pub fn new(
        engine: &EngineHandle,
        latest: Arc<Snapshot>,
        sum_over: &SumOver,
        filter: Filter,
        part: Part,
    ) -> Arc<SumTracker> {
        let recovery_message = "all sums of ended series are kept again";
        let tracker = SumTracker {
            unmatched: Mutex::new(Unmatched::new(&filter, latest.elapsed() + engine.age(&latest))),
            rules: Rules::new(sum_over, filter, engine),
            engine: engine.clone(),
            state: Mutex::new(SumState { latest, ended: Arc::default(), limit: MAX_ENDED_SUMS }),
            limit_reached: engine.condition(part, recovery_message),
        };
        tracker.rules.follow_declaration(&Layout::default());
        tracker.add_baselines(&mut tracker.state.lock(), &Layout::default());
        Arc::new(tracker)
    }

    /// Whether nothing is combined or omitted so far. That changes if the program
    /// [declares a remainder](crate::adapter::declare_remainder).
    pub fn is_idle(&self) -> bool {
        self.rules.is_empty()
    }

    /// Adds the series that `snapshot` no longer has to `removed`, if their final values need an
    /// export of their own. Call this before the tracker [advances](SumTracker::advance) to
    /// `snapshot`. `limit` is that of [`RemovedSeries::add`].
    #[inline]
    pub fn collect_removed(&self, snapshot: &Snapshot, removed: &mut RemovedSeries, limit: usize) {
        let state = self.state.lock().clone();
        if self.is_idle() {
            return removed.add(&state.latest, snapshot, limit);
        }
        // The selection and the rule of each metric that has lost series.
        let decisions = RefCell::new(HashMap::new());
        removed.add_except(&state.latest, snapshot, limit, |layout, family, series| {
            let mut decisions = decisions.borrow_mut();
            let (selection, rule) =
                decisions.entry(Arc::as_ptr(&family.definition)).or_insert_with(|| {
                    let rule = self.rules.for_family(layout, family);
                    let rule = state.has_sums(family, &rule).then_some(rule);
                    (self.rules.filter.selection(layout, family), rule)
                });
            !selection.contains(&series.labels)
                || rule.as_ref().is_some_and(|rule| rule.keeps_final_value(&series.labels))
        });
    }

    /// Logs the selectors that have matched no series, because the export ends.
    pub fn log_unmatched(&self) {
        self.unmatched.lock().log();
    }

    /// Advances to `snapshot`, unless that or a later snapshot has already been processed.
    pub fn advance(&self, snapshot: Arc<Snapshot>) -> SumState {
        let mut state = self.state.lock();
        if snapshot.generation() > state.latest.generation() {
            self.move_to(&mut state, snapshot);
        }
        state.clone()
    }

    /// Advances to `snapshot` whatever its generation, because it was made up and not published.
    pub fn pass_through(&self, snapshot: Arc<Snapshot>) {
        self.move_to(&mut self.state.lock(), snapshot);
    }

    fn move_to(&self, state: &mut SumState, snapshot: Arc<Snapshot>) {
        let previous = std::mem::replace(&mut state.latest, snapshot.clone());
        self.rules.follow_declaration(&previous.columns().layout);
        if !self.is_idle() && previous.columns().layout.id != snapshot.columns().layout.id {
            self.add_final_values(state, previous.columns());
            widen_ended(state);
            self.add_baselines(state, &previous.columns().layout);
            self.enforce_limit(state);
        }
        self.unmatched.lock().update(&snapshot);
    }

    /// Adds the final values of the series that are in `previous`, but not in the latest snapshot,
    /// to their sums.
    fn add_final_values(&self, state: &mut SumState, previous: &Columns) {
        for old in &previous.layout.families {
            if !state.accumulates(old) {
                continue;
            }
            let definition = &old.definition;
            let rule = self.rules.for_family(&previous.layout, old);
            if !state.has_sums(old, &rule) {
                continue;
            }
            let selection = self.rules.filter.selection(&previous.layout, old);
            let live =
                self.series_to_compare(&state.latest.columns().layout, definition, &selection);
            let mut removed = series_not_in(&old.series, live);
            removed.retain(|series| {
                rule.keeps_final_value(&series.labels) && selection.contains(&series.labels)
            });
            if removed.is_empty() {
                continue;
            }

            let ended_metrics = Arc::make_mut(&mut state.ended);
            let existing = ended_metrics
                .remove(&definition.name)
                .filter(|existing| can_add(&existing.definition, definition));
            let sums = existing.map(|existing| existing.sums).unwrap_or_default();
            let mut ended =
                EndedMetric { definition: definition.clone(), bounds: old.bounds.clone(), sums };
            let bounds = BoundsByHistogram::new(old, &rule);
            for series in removed {
                ended.add(series, &rule, previous, &bounds);
            }
            ended_metrics.insert(definition.name.clone(), ended);
        }
    }

    /// Adds the baselines of the series that are in the latest snapshot, but not in `previous`, to
    /// their sums.
    fn add_baselines(&self, state: &mut SumState, previous: &Layout) {
        let layout = state.latest.columns().layout.clone();
        for new in &layout.families {
            if !state.accumulates(new) {
                continue;
            }
            let definition = &new.definition;
            let rule = self.rules.for_family(&layout, new);
            if !state.has_sums(new, &rule) {
                continue;
            }
            // If the metric had no sums so far, all of its series are new to them.
            let had_sums =
                previous.family(&definition.name).is_none_or(|old| state.has_sums(old, &rule));
            let previous = if had_sums { previous } else { &Layout::default() };
            let old = previous.family(&definition.name);
            let selection = self.rules.filter.selection(&layout, new);
            let compared = self.series_to_compare(previous, definition, &selection);
            for series in series_not_in(&new.series, compared) {
                let earlier = old.and_then(|old| old.find(&series.labels));
                let baseline = if earlier.is_some_and(|old| old.identity() == series.identity()) {
                    // The filter has omitted the series so far.
                    Some(Baseline::read(
                        definition.kind,
                        state.latest.columns(),
                        series.value_index,
                    ))
                } else {
                    series.baseline_after(previous).cloned()
                };
                if let Some(baseline) = baseline
                    && let Some(baseline) = Amount::of_baseline(definition, &baseline)
                    && !baseline.is_zero()
                    && rule.keeps_final_value(&series.labels)
                    && selection.contains(&series.labels)
                {
                    state.ended_metric_mut(new).add_baseline(series, &rule, &baseline);
                }
            }
        }
    }

    /// Returns the series that `layout` has of a metric, for comparison with another layout in
    /// which the metric has the selection `other`. Omits those that only `other` may select.
    fn series_to_compare<'a>(
        &'a self,
        layout: &'a Layout,
        metric: &Definition,
        other: &Selection<'_>,
    ) -> impl Iterator<Item = &'a SeriesLayout> + use<'a> {
        let family = layout.family(&metric.name);
        let selection = family.map(|family| self.rules.filter.selection(layout, family));
        let changed = selection.filter(|selection| !selection.is_same(other));
        let series = family.into_iter().flat_map(|family| &family.series);
        series.filter(move |series| changed.as_ref().is_none_or(|own| own.contains(&series.labels)))
    }

    /// Drops the sums without a live series once there are too many sums. This bounds memory use if
    /// the labels that remain in a sum keep getting new values.
    fn enforce_limit(&self, state: &mut SumState) {
        let count = |metrics: &BTreeMap<_, EndedMetric>| {
            metrics.values().map(|ended| ended.sums.len()).sum::<usize>()
        };
        let count_before = count(&state.ended);
        if count_before <= state.limit {
            return;
        }

        Arc::make_mut(&mut state.ended).retain(|name, ended| {
            let layout = &state.latest.columns().layout;
            let Some(family) = layout.family(name) else { return false };
            let rule = self.rules.for_family(layout, family);
            let selection = self.rules.filter.selection(layout, family);
            let live = family.series.iter().filter(|series| selection.contains(&series.labels));
            let live: HashSet<_> = live.map(|series| rule.sum_labels(&series.labels)).collect();
            ended.sums.retain(|labels, _| live.contains(&labels.iter().collect::<Vec<_>>()));
            !ended.sums.is_empty()
        });
        let count_after = count(&state.ended);
        state.limit = count_after + MAX_ENDED_SUMS;
        if count_after < count_before {
            let description = format!(
                "more than {MAX_ENDED_SUMS} sums contain ended series, so those without a live \
                 series are no longer exported; also sum over the labels whose values change"
            );
            self.limit_reached.occurred(Level::Warn, description);
        }
    }
}

/// Returns the series of `list` that are not in `others`. Both are sorted by their labels.
fn series_not_in<'a, 'n>(
    list: &'a SeriesList,
    others: impl Iterator<Item = &'n SeriesLayout>,
) -> Vec<&'a SeriesLayout> {
    let mut others = others.peekable();
    let is_missing = |series: &&SeriesLayout| {
        let is_same = |other: &&SeriesLayout| other.identity() == series.identity();
        while others.next_if(|other| !is_same(other) && other.labels < series.labels).is_some() {}
        others.next_if(is_same).is_none()
    };
    list.iter().filter(is_missing).collect()
}
