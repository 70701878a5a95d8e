//! Sums counters and histograms over a label, so that a scrape has one series where the process has thousands.
//!
//! A sum must not fall when one of its series ends, so the final values of ended series stay in it. An ended series is in only one
//! more snapshot, which a reader may never request. A subscriber therefore looks at every snapshot and keeps those values.

use crate::aggregate::handle::EngineHandle;
use crate::aggregate::subscribe::Subscriber;
use crate::degraded::{Condition, Part};
use crate::limits::MAX_ENDED_SUMS;
use crate::tell::Level;
use crate::{Definition, Exemplar, HistogramSnapshot, Kind};
use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError};
use tachometer_kernel::histogram::Extremes;
use tachometer_model::definition::{add_scalars, is_counter, is_cumulative, is_histogram};
use tachometer_model::layout::{
    FamilyLayout, Labels, Layout, SeriesLayout, SeriesList, ValueSource,
};
use tachometer_model::snapshot::columns::HistogramRow;
use tachometer_model::snapshot::histogram::HistogramExt as _;
use tachometer_model::snapshot::{Columns, Snapshot, SnapshotExt as _};

/// The metrics to sum, and the labels to sum each of them over.
#[derive(Clone, Debug, Default)]
pub struct SumOver(Vec<(String, String)>);

impl SumOver {
    /// Creates an empty selection.
    pub const fn new() -> SumOver {
        SumOver(Vec::new())
    }

    /// Adds the metrics and labels of `other`.
    pub fn extend(&mut self, other: &SumOver) {
        self.0.extend_from_slice(&other.0);
    }

    /// Sums the metrics that match `pattern` over `label`. A pattern is a name, or a prefix
    /// followed by `*`.
    pub fn add(&mut self, label: &str, pattern: &str) {
        self.0.push((label.to_owned(), pattern.to_owned()));
    }

    /// Returns the labels that `definition` is summed over.
    fn labels(&self, definition: &Definition) -> Vec<&str> {
        let name = &definition.name;
        let matches = |pattern: &str| match pattern.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => name == pattern,
        };
        let rules =
            self.0.iter().filter(|(_, pattern)| is_cumulative(definition.kind) && matches(pattern));
        rules.map(|(label, _)| label.as_str()).collect()
    }

    /// Returns the labels that `family` of `layout` is summed over.
    fn labels_in(&self, layout: &Layout, family: &FamilyLayout) -> Vec<&str> {
        if is_part(layout, family) { Vec::new() } else { self.labels(&family.definition) }
    }
}

/// Whether `counter` holds the counts of a summary, or of a histogram that is exported as separate
/// series. Such a counter keeps its labels, to match the quantiles and the sum, which cannot be
/// aggregated.
fn is_part(layout: &Layout, counter: &FamilyLayout) -> bool {
    let is_external = |family: &FamilyLayout| {
        family.series.iter().any(|series| matches!(series.source, ValueSource::Outside(_)))
    };
    let name = &counter.definition.name;
    let Some(stem) = name.strip_suffix("_count").or(name.strip_suffix("_bucket")) else {
        return false;
    };
    let sibling = |suffix| family(layout, &format!("{stem}{suffix}")).filter(|it| is_external(it));
    let has_buckets = sibling("_bucket").is_some_and(|it| has_any(it, &["le"]));
    let is_summary = sibling("").is_some_and(|it| it.definition.kind == Kind::Summary)
        || sibling("_sum").is_some_and(|it| it.series.iter().any(SeriesLayout::is_summary_sum));
    is_counter(counter.definition.kind)
        && is_external(counter)
        && (has_buckets || is_summary && name.ends_with("_count"))
}

/// The labels of `series` that remain in its sum.
fn remaining<'a>(series: &'a SeriesLayout, over: &[&str]) -> Vec<&'a (String, String)> {
    series.labels.iter().filter(|(name, _)| !over.contains(&name.as_str())).collect()
}

fn has_any(family: &FamilyLayout, labels: &[&str]) -> bool {
    let has =
        |series: &SeriesLayout| series.labels.iter().any(|(name, _)| labels.contains(&&**name));
    !labels.is_empty() && family.series.iter().any(has)
}

fn family<'a>(layout: &'a Layout, name: &str) -> Option<&'a FamilyLayout> {
    let at = layout.families.binary_search_by(|family| family.definition.name.as_str().cmp(name));
    Some(&layout.families[at.ok()?])
}

/// Adds `part` to `sum`, in the unit of `definition`. A histogram changes its unit when it records its first duration.
fn merge(sum: &mut HistogramSnapshot, part: &HistogramSnapshot, definition: &Definition) {
    if let Some(converted) = sum.to_billionths(definition.unit) {
        *sum = converted;
    }
    // This fails only if the name was registered again as another metric, to which the old values do not belong.
    let _ = sum.merge(part.to_billionths(definition.unit).as_ref().unwrap_or(part));
}

/// The final values of the ended series of one metric.
#[derive(Clone, Debug)]
struct Ended {
    definition: Arc<Definition>,
    bounds: Box<[u64]>,
    sums: BTreeMap<Labels, EndedSum>,
}

#[derive(Clone, Debug)]
struct EndedSum {
    /// The oldest of the series.
    series: SeriesLayout,
    /// The bits of a counter.
    count: u64,
    histogram: HistogramSnapshot,
}

impl Ended {
    /// Returns `true` if these values can be added to those of `other`.
    fn belongs_to(&self, other: &Definition) -> bool {
        let own = &self.definition;
        (own.kind, own.precision) == (other.kind, other.precision)
            && (own.kind == Kind::Histogram || own.unit == other.unit)
            && (own.kind != Kind::FloatHistogram || own.buckets == other.buckets)
    }

    fn add(&mut self, series: &SeriesLayout, over: &[&str], columns: &Columns) {
        let labels: Labels = remaining(series, over).into_iter().cloned().collect();
        let sum = self.sums.entry(labels).or_insert_with(|| EndedSum {
            series: series.clone(),
            count: 0,
            histogram: HistogramSnapshot::empty_of(&self.definition),
        });
        sum.series.created_ns = sum.series.created_ns.min(series.created_ns);
        match self.definition.kind {
            Kind::Histogram | Kind::FloatHistogram => {
                merge(&mut sum.histogram, &columns.histograms[series.value], &self.definition);
            }
            kind => sum.count = add_scalars(kind, sum.count, columns.scalars[series.value]),
        }
    }

    fn subtract_baseline(&mut self, series: &SeriesLayout, over: &[&str]) {
        let labels: Labels = remaining(series, over).into_iter().cloned().collect();
        let Some(sum) = self.sums.get_mut(&labels) else { return };
        if let Some(Ok(rest)) = series.baseline_histogram().map(|it| sum.histogram.since(it)) {
            sum.histogram = rest;
        } else if let Some(baseline) = series.baseline_count(&self.definition) {
            sum.count = match self.definition.kind {
                Kind::Counter => sum.count.saturating_sub(baseline),
                _ => (f64::from_bits(sum.count) - f64::from_bits(baseline)).max(0.0).to_bits(),
            };
        }
    }
}

/// A snapshot, and the series that ended before it.
#[derive(Clone, Debug)]
struct Seen {
    latest: Arc<Snapshot>,
    ended: Arc<BTreeMap<String, Ended>>,
    /// The number of sums in `ended` at which those without a live series are forgotten.
    limit: usize,
}

/// Converts the ended sums of integer counters whose metric has become a float counter.
fn widen_ended(seen: &mut Seen) {
    let families = &seen.latest.columns().layout.families;
    for FamilyLayout { definition, .. } in families {
        let was_integer = |ended: &Ended| ended.definition.kind == Kind::Counter;
        if definition.kind == Kind::FloatCounter
            && seen.ended.get(&definition.name).is_some_and(was_integer)
            && let Some(ended) = Arc::make_mut(&mut seen.ended).get_mut(&definition.name)
        {
            let divisor = ended.definition.unit.divisor() as f64;
            for sum in ended.sums.values_mut() {
                sum.count = (sum.count as f64 / divisor).to_bits();
            }
            ended.definition = definition.clone();
        }
    }
}

/// Follows the snapshots of an engine.
#[derive(Debug)]
struct Follower {
    engine: EngineHandle,
    over: SumOver,
    seen: Mutex<Seen>,
    forgetting: Condition,
}

impl Subscriber for Follower {
    fn published(&self, _: &Snapshot) {
        self.see(self.engine.latest());
    }
}

impl Follower {
    /// Advances to `now`, unless that or a later snapshot has been seen.
    fn see(&self, now: Arc<Snapshot>) -> Seen {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if now.generation() > seen.latest.generation() {
            let before = std::mem::replace(&mut seen.latest, now.clone());
            if before.columns().layout.id != now.columns().layout.id {
                self.keep_ended(&mut seen, before.columns());
                widen_ended(&mut seen);
                self.release_resumed(&mut seen, before.columns());
                self.limit_ended(&mut seen);
            }
        }
        seen.clone()
    }

    fn keep_ended(&self, seen: &mut Seen, before: &Columns) {
        for old in &before.layout.families {
            let (definition, over) = (&old.definition, self.over.labels_in(&before.layout, old));
            if !seen.ended.contains_key(&definition.name) && !has_any(old, &over) {
                continue;
            }
            let live = family(&seen.latest.columns().layout, &definition.name);
            let gone = missing(&old.series, live.into_iter().flat_map(|live| &live.series));
            if gone.is_empty() {
                continue;
            }
            let all = Arc::make_mut(&mut seen.ended);
            let known = all.remove(&definition.name).filter(|known| known.belongs_to(definition));
            let sums = known.map(|known| known.sums).unwrap_or_default();
            let mut ended =
                Ended { definition: definition.clone(), bounds: old.bounds.clone(), sums };
            gone.into_iter().for_each(|series| ended.add(series, &over, before));
            all.insert(definition.name.clone(), ended);
        }
    }

    /// Subtracts the baseline of each resumed series from its sum, because the series' own value
    /// includes that baseline again.
    fn release_resumed(&self, seen: &mut Seen, before: &Columns) {
        for new in &seen.latest.columns().layout.families {
            let definition = &new.definition;
            if seen.ended_of(definition).is_none() {
                continue;
            }
            let old = family(&before.layout, &definition.name).into_iter();
            let started = missing(&new.series, old.flat_map(|old| &old.series));
            for series in started.into_iter().filter(|series| series.baseline().is_some()) {
                if let Some(ended) = Arc::make_mut(&mut seen.ended).get_mut(&definition.name) {
                    ended.subtract_baseline(series, &self.over.labels(definition));
                }
            }
        }
    }

    /// Bounds memory if the labels that remain change all the time, too.
    fn limit_ended(&self, seen: &mut Seen) {
        let count =
            |all: &BTreeMap<_, Ended>| all.values().map(|one| one.sums.len()).sum::<usize>();
        let before = count(&seen.ended);
        if before <= seen.limit {
            return;
        }
        Arc::make_mut(&mut seen.ended).retain(|name, ended| {
            let over = self.over.labels(&ended.definition);
            let live = family(&seen.latest.columns().layout, name).into_iter();
            let live = live.flat_map(|family| &family.series);
            let live: HashSet<_> = live.map(|series| remaining(series, &over)).collect();
            ended.sums.retain(|labels, _| live.contains(&labels.iter().collect::<Vec<_>>()));
            !ended.sums.is_empty()
        });
        let after = count(&seen.ended);
        seen.limit = after + MAX_ENDED_SUMS;
        if after < before {
            let what = format!(
                "more than {MAX_ENDED_SUMS} sums contain ended series, so those without a live \
                 series are no longer exported; also sum over the labels whose values change"
            );
            self.forgetting.occurred(Level::Warn, what);
        }
    }
}

/// Returns the series of `old` that are not in `new`. Both are sorted by their labels.
fn missing<'a, 'n>(
    old: &'a SeriesList,
    new: impl Iterator<Item = &'n SeriesLayout>,
) -> Vec<&'a SeriesLayout> {
    let mut new = new.peekable();
    let is_missing = |old: &&SeriesLayout| {
        let is_same = |new: &&SeriesLayout| new.identity() == old.identity();
        while new.next_if(|new| !is_same(new) && new.labels < old.labels).is_some() {}
        new.next_if(is_same).is_none()
    };
    old.iter().filter(is_missing).collect()
}

/// Where each series of a layout goes in the summed layout.
#[derive(Debug, Default)]
struct Plan {
    /// The ID of the layout that this was made for.
    source: u64,
    layout: Arc<Layout>,
    /// The index of each scalar's sum.
    scalars: Vec<usize>,
    /// For each summed histogram, the indices of its parts.
    histograms: Vec<Vec<usize>>,
}

impl Plan {
    fn new(over: &SumOver, seen: &Seen) -> Plan {
        let all = &seen.latest.columns().layout;
        let mut plan = Plan { source: all.id, scalars: vec![0; all.scalars], ..Plan::default() };
        let mut layout = Layout::unique();
        let only_ended = seen.ended.iter().filter(|(name, _)| family(all, name).is_none());
        let only_ended: Vec<_> = only_ended
            .map(|(_, Ended { definition, bounds, .. })| FamilyLayout {
                definition: definition.clone(),
                bounds: bounds.clone(),
                series: SeriesList::default(),
            })
            .collect();
        let mut families: Vec<_> = all.families.iter().chain(&only_ended).collect();
        families.sort_by_key(|family| &family.definition.name);
        for family in families {
            let (definition, over) = (&family.definition, over.labels_in(all, family));
            let mut series = Vec::new();
            let mut place = |mut sum: SeriesLayout, parts: &[usize]| {
                if is_histogram(definition.kind) {
                    sum.value = plan.histograms.len();
                    plan.histograms.push(parts.to_vec());
                } else {
                    sum.value = layout.scalars;
                    layout.scalars += 1;
                    parts.iter().for_each(|part| plan.scalars[*part] = sum.value);
                }
                series.push(sum);
            };
            let ended = seen.ended_of(definition);
            if ended.is_none() && !has_any(family, &over) {
                family.series.iter().for_each(|one| place(one.clone(), &[one.value]));
            } else {
                let mut sums = BTreeMap::new();
                for (labels, sum) in ended.into_iter().flat_map(|ended| &ended.sums) {
                    sums.insert(labels.iter().collect(), (&sum.series, Vec::new()));
                }
                for one in &family.series {
                    let (oldest, parts) =
                        sums.entry(remaining(one, &over)).or_insert((one, vec![]));
                    if one.created_ns < oldest.created_ns {
                        *oldest = one;
                    }
                    parts.push(one.value);
                }
                for (labels, (oldest, parts)) in sums {
                    let labels = labels.into_iter().cloned().collect();
                    place(SeriesLayout { labels, ..oldest.clone() }, &parts);
                }
            }
            let (definition, bounds) = (definition.clone(), family.bounds.clone());
            layout.families.push(FamilyLayout { definition, bounds, series: series.into() });
        }
        layout.histograms = plan.histograms.len();
        Plan { layout: Arc::new(layout), ..plan }
    }

    fn columns(&self, seen: &Seen) -> Columns {
        let all = &seen.latest.columns();
        let mut columns = Columns::with_room_for(self.layout.clone());
        columns.scalars = vec![0; self.layout.scalars];
        // A scalar that is not summed is added to zero, which copies its bits.
        for (of, series) in all.layout.series().filter(|(of, _)| !is_histogram(of.kind)) {
            let sum = &mut columns.scalars[self.scalars[series.value]];
            *sum = add_scalars(of.kind, *sum, all.scalars[series.value]);
        }
        for family in &self.layout.families {
            let ended = seen.ended_of(&family.definition);
            for series in &family.series {
                let ended = ended.and_then(|ended| ended.sums.get(&series.labels));
                if is_histogram(family.definition.kind) {
                    columns.push(sum_of(family, all, &self.histograms[series.value], ended));
                } else if let Some(ended) = ended {
                    let sum = &mut columns.scalars[series.value];
                    *sum = add_scalars(family.definition.kind, *sum, ended.count);
                }
            }
        }
        columns
    }
}

impl Seen {
    fn ended_of(&self, definition: &Definition) -> Option<&Ended> {
        self.ended.get(&definition.name).filter(|ended| ended.belongs_to(definition))
    }
}

/// Adds the histograms at `parts` to those that have ended. The sum has the exemplars of the part with the latest one.
fn sum_of(
    family: &FamilyLayout,
    all: &Columns,
    parts: &[usize],
    ended: Option<&EndedSum>,
) -> HistogramRow {
    if let ([only], None) = (parts, ended) {
        return all.histogram(*only);
    }
    let mut sum = HistogramSnapshot::empty_of(&family.definition);
    let live = parts.iter().map(|part| &*all.histograms[*part]);
    for part in live.chain(ended.map(|ended| &ended.histogram)).filter(|part| !part.is_empty()) {
        merge(&mut sum, part, &family.definition);
    }
    let latest = |all: &&Arc<[Exemplar]>| all.iter().map(|one| one.unix_time).max();
    let exemplars =
        parts.iter().filter_map(|part| all.exemplars[*part].as_ref()).max_by_key(latest);
    HistogramRow {
        histogram: Arc::new(sum),
        // Ended series only change together with the layout.
        version: parts.iter().fold(0, |sum: u64, part| sum.wrapping_add(all.versions[*part])),
        extremes: Extremes::default(),
        exemplars: exemplars.cloned(),
    }
}

/// Derives snapshots in which metrics are summed over labels, for one reader.
#[derive(Debug)]
pub struct LabelSums {
    follower: Arc<Follower>,
    plan: Plan,
    last: Option<Arc<Snapshot>>,
}

impl LabelSums {
    /// Starts following `engine`. Returns `None` if nothing is to be summed.
    pub fn new(engine: &EngineHandle, over: &SumOver) -> Option<LabelSums> {
        if over.0.is_empty() {
            return None;
        }
        let seen = Seen { latest: engine.latest(), ended: Arc::default(), limit: MAX_ENDED_SUMS };
        let follower = Arc::new(Follower {
            engine: engine.clone(),
            over: over.clone(),
            seen: Mutex::new(seen),
            forgetting: engine.condition(Part::Http, "all sums of ended series are kept again"),
        });
        let subscriber = Arc::downgrade(&follower);
        engine.finish_with(subscriber);
        Some(LabelSums { follower, plan: Plan::default(), last: None })
    }

    /// Returns `now`, or a later snapshot, with the chosen metrics summed.
    pub fn of(&mut self, now: &Arc<Snapshot>) -> Arc<Snapshot> {
        if let Some(last) = self.last.as_ref().filter(|last| last.generation() >= now.generation())
        {
            return last.clone();
        }
        let seen = self.follower.see(now.clone());
        let now = &*seen.latest;
        if self.plan.source != now.columns().layout.id {
            self.plan = Plan::new(&self.follower.over, &seen);
        }
        let summed = now.with_columns(self.plan.columns(&seen));
        self.last.insert(Arc::new(summed)).clone()
    }
}
