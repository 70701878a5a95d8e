//! Making a generation: from what all threads recorded to a snapshot.
//!
//! Call what the host wants called before a cut; lock the process's cutter; cut; read the registry's layout; take the totals;
//! release the cutter; call the gauges' callbacks. The engine decides when, and publishes what comes of it.

use super::callbacks::{Callback, Callbacks};
use super::paired;
use super::time::{Clock, Moment};
use crate::page::{Page, Values, Versioned};
use crate::registry::layout::{
    Changes, FamilyLayout, Identity, Labels, Layout, NO_CELL, SeriesLayout, ValueSource,
};
use crate::registry::outside::Place;
use crate::registry::{Kind, Registry, Rejected, expiry};
use crate::snapshot::Straggler;
use crate::snapshot::columns::{Columns, HistogramRow};
use crate::snapshot::gain::Gains;
use crate::{Error, HistogramSnapshot, Snapshot};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::cut::{Cut, Cutter};
use tachometer_kernel::histogram::Extremes;
use tachometer_kernel::{locks, statistic};

/// A registry's generations, one after the other.
#[derive(Debug)]
pub(super) struct Generations {
    pub(super) registry: Registry,
    pub(super) callbacks: Callbacks,
    pub(super) constant: Labels,
    pub(super) cut_timeout: Duration,
    /// When the engine was started.
    pub(super) started: Moment,
    pub(super) layout: Option<Arc<Layout>>,
    /// The last complete snapshot, this engine's or that of the one before it.
    pub(super) base: Option<Arc<Snapshot>>,
    /// The complete snapshot before that: the next one reuses its columns, if it has no readers by then.
    pub(super) spare: Option<Arc<Snapshot>>,
    /// Whether snapshots tell what histograms gained: from the first subscriber on.
    pub(super) tells: bool,
}

/// A snapshot, and what making it was like.
pub struct Generation {
    pub(super) snapshot: Arc<Snapshot>,
    pub(super) cut: Cut,
    /// How many of the host's callbacks panicked.
    pub(super) panics: u64,
}

impl Generations {
    /// Makes the generation after `last`.
    pub(super) fn next(&mut self, clock: &dyn Clock, last: &Snapshot) -> Generation {
        let failed = self.callbacks.collect(self.registry.inner.collectors());
        let spare = self.spare.take().and_then(Arc::into_inner);
        let moment = clock.now();
        let mut cutter = locks::cutter();
        let registry = self.registry.inner.clone();
        let ended = registry.ended();
        let cut = locks::cut(&mut cutter, self.cut_timeout);
        // The series that ended before the cut have their final values, unless a thread is stuck in an update.
        let ended = if cut.is_settled() { ended } else { 0 };
        registry.merge_ended(ended, &mut cutter);
        if cut.is_complete() {
            registry.balance_overflows(&mut cutter);
        }
        let since = if last.generation == 0 { self.started } else { last.moment };
        let none = Snapshot::none(moment);
        let base = self.base.as_deref().unwrap_or(&none);
        // Where time stepped back, no series can have begun later than now.
        let newest = self.layout.as_ref().filter(|_| since.unix <= moment.unix);
        let known = self.layout.as_ref().unwrap_or(&base.columns.layout);
        let since = since.unix.min(moment.unix);
        self.registry.inner.find_first_durations(|slot| count(&cutter, slot, Kind::Histogram) > 0);
        let layout = Layout::of(&self.registry.inner, newest, &self.constant, known, since);
        let mut outdated = spare;
        let spare = outdated.take_if(|spare| spare.columns.layout.id == layout.id);
        let mut spare = spare.map_or_else(Columns::default, |spare| spare.columns);
        if spare.turn == 0 && base.columns.layout.id == layout.id {
            spare.scalars.clone_from(&base.columns.scalars);
            spare.turn = base.columns.turn;
        }
        let (mut snapshot, callbacks) =
            self.take(&mut cutter, (&cut, moment), &layout, (base, spare));
        snapshot.generation = last.generation + 1;
        let removed = registry.remove_ended(ended);
        drop(cutter);
        // Both may own callbacks, whose destructors may use the registry.
        drop((removed, outdated));
        snapshot.stragglers = Straggler::of(&cut, moment.elapsed, &last.stragglers);
        let (snapshot, panics) = self.call_back(snapshot, callbacks);
        let snapshot = Arc::new(snapshot);
        self.layout = Some(layout);
        if cut.is_complete() {
            self.spare = self.base.replace(snapshot.clone());
        }
        Generation { snapshot, cut, panics: panics + failed }
    }

    /// Brings the histograms of the spare snapshot up to date, if it has no readers, so that it keeps no old counts in memory.
    pub(super) fn release_old_counts(&mut self) {
        if let (Some(spare), Some(base)) = (self.spare.as_mut().and_then(Arc::get_mut), &self.base)
        {
            if spare.columns.layout.id == base.columns.layout.id {
                return spare.columns.copy_histograms(&base.columns);
            }
            self.spare = None;
        }
    }

    /// Takes this registry's totals out of the cutter's. `base` is the last complete snapshot, and `spare` are columns of the same
    /// series that have no readers.
    fn take(
        &self,
        cutter: &mut Cutter,
        (cut, moment): (&Cut, Moment),
        layout: &Arc<Layout>,
        (base, mut spare): (&Snapshot, Columns),
    ) -> (Snapshot, Vec<(usize, Callback)>) {
        let mut all = Columns::with_room_for(layout.clone());
        let mut callbacks = Vec::new();
        // Read once for all series of a page: a snapshot has all of one reading.
        let mut pages: HashMap<*const Page, Arc<Values>> = HashMap::new();
        (all.scalars, all.turn) = (std::mem::take(&mut spare.scalars), cutter.cuts());
        read_scalars(cutter, layout, spare.turn, &mut all.scalars);
        let (mut before, mut spare) = (Before::new(&base.columns, layout), spare.into_histograms());
        let gains = || Gains::with_capacity(layout.histograms, &base.columns.gains);
        let mut gains = self.tells.then(gains);
        for other in &layout.others {
            if other.head != NO_CELL {
                let version = cutter.version(other.head as usize);
                // Most did not change, and are passed on without a look at their memory.
                if let Some(same) = spare.next().filter(|row| row.version == version) {
                    all.push(same);
                    gains.iter_mut().for_each(Gains::skip);
                    continue;
                }
            }
            let family = &layout.families[other.family as usize];
            let series = &family.series[other.at as usize];
            let scalar = match &series.source {
                // Taken above, with all others.
                ValueSource::Cells(_) => continue,
                ValueSource::Process(which) => statistic(*which),
                ValueSource::State(slot, index) => {
                    f64::from(cutter.scalar(*slot) == u64::from(*index)).to_bits()
                }
                ValueSource::One => 1f64.to_bits(),
                ValueSource::Callback(read) => {
                    let gauge = Callback::Gauge(family.definition.clone(), Arc::clone(&**read));
                    callbacks.push((series.value, gauge));
                    0
                }
                ValueSource::Outside(foreign) => {
                    let page = Page::of(foreign);
                    let values =
                        pages.entry(std::ptr::from_ref(page)).or_insert_with(|| page.values());
                    match foreign.place {
                        Place::Scalar(at) => family.definition.bits_of(values.scalars[at]),
                        Place::Histogram(at) => {
                            spare.next();
                            let Versioned { histogram, version } = &values.histograms[at];
                            let known = before.histogram(family, series);
                            // The program's own series of this metric may have durations.
                            let scaled = histogram.to_billionths(family.definition.unit);
                            let histogram = scaled.map_or_else(|| histogram.clone(), Arc::new);
                            let is_same = known.last.unit() == histogram.unit();
                            let same =
                                known.counts.filter(|_| is_same && known.version == Some(*version));
                            // Another source may have added bounds to the family.
                            let same = same.filter(|counts| counts.len() == family.bounds.len());
                            let counts = || histogram.cumulative(&family.bounds);
                            all.push(HistogramRow {
                                cumulative: same.unwrap_or_else(counts),
                                histogram,
                                version: *version,
                                extremes: Extremes::default(),
                                exemplars: None,
                            });
                            gains.iter_mut().for_each(Gains::skip);
                            continue;
                        }
                    }
                }
                ValueSource::Pair(slot) => {
                    let version = paired::version(cutter, *slot);
                    let row = spare.next().filter(|same| same.version == version);
                    all.push(
                        row.unwrap_or_else(|| paired::row(cutter, family, *slot, moment.unix)),
                    );
                    gains.iter_mut().for_each(Gains::skip);
                    continue;
                }
                ValueSource::Head(slot) => {
                    let (version, extremes) = (cutter.version(*slot), cutter.take_extremes(*slot));
                    let known = before.histogram(family, series);
                    let next = match cutter.counts(*slot) {
                        Some(counts) if !Arc::ptr_eq(counts, known.last.counts()) => Arc::new(
                            HistogramSnapshot::from_counts(&family.definition, counts.clone()),
                        ),
                        _ => known.last.clone(),
                    };
                    gains.iter_mut().for_each(|gains| gains.push(&next, &known.last));
                    let same = known.counts.filter(|_| Arc::ptr_eq(&known.last, &next));
                    all.push(HistogramRow {
                        cumulative: same.unwrap_or_else(|| next.cumulative(&family.bounds)),
                        histogram: next,
                        version,
                        extremes,
                        exemplars: cutter.exemplars(*slot, moment.unix),
                    });
                    continue;
                }
            };
            all.scalars[series.value] = scalar;
        }
        all.gains = gains.unwrap_or_default();
        let (rejected, reasons) = self.rejected(cutter);
        let snapshot = Snapshot {
            moving: cut.moving,
            deferred: cut.deferred,
            columns: all,
            rejected,
            reasons,
            ..Snapshot::none(moment)
        };
        self.registry.inner.expire(&expiry::Generation {
            now: moment.elapsed,
            settled: cut.is_settled(),
            value: &|slot, kind| count(cutter, slot, kind),
        });
        (snapshot, callbacks)
    }

    /// Calls the gauges' callbacks, outside every lock of the process; returns how many panicked.
    fn call_back(
        &mut self,
        mut snapshot: Snapshot,
        gauges: Vec<(usize, Callback)>,
    ) -> (Snapshot, u64) {
        let (places, gauges): (Vec<_>, Vec<_>) = gauges.into_iter().unzip();
        let results = self.callbacks.read(gauges);
        for (at, value) in places.into_iter().zip(results.values) {
            snapshot.columns.scalars[at] = value.to_bits();
        }
        (snapshot, results.panics)
    }

    fn rejected(&self, cutter: &Cutter) -> (Vec<(String, u64)>, Vec<Error>) {
        let state = self.registry.inner.lock();
        let one = |r: &Rejected| ((r.name.clone(), recorded(cutter, r)), r.error.clone());
        state.rejected.iter().map(one).unzip()
    }
}

/// Brings `values`, which are as of the cutter's cut number `since`, up to date. Zero stands for no values.
fn read_scalars(cutter: &Cutter, layout: &Layout, since: u64, values: &mut Vec<u64>) {
    let Some(changed) = cutter.changed_scalars(since).filter(|_| since > 0) else {
        values.clear();
        return values.extend(layout.cells.iter().map(|&slot| cutter.scalar(slot as usize)));
    };
    for slot in changed {
        if let Some(&place) = layout.places.get(slot).filter(|place| **place != NO_CELL) {
            values[place as usize] = cutter.scalar(slot);
        }
    }
}

/// How often something was recorded at `slot` (or, for a scalar, its value).
fn count(cutter: &Cutter, slot: usize, kind: Kind) -> u64 {
    match kind {
        Kind::Histogram => cutter.counts(slot).map_or(0, |counts| counts.count()),
        _ => cutter.scalar(slot),
    }
}

/// How often something was recorded through a refused handle, over all of its series. What goes up and down keeps no count.
fn recorded(cutter: &Cutter, rejected: &Rejected) -> u64 {
    let Rejected { bound, kind, .. } = rejected;
    match bound.range() {
        _ if matches!(kind, Kind::Gauge | Kind::StateSet | Kind::UpDownCounter) => 0,
        Some(range) => (0..range.len)
            .map(|at| count(cutter, range.slot + at, *kind))
            .fold(0, u64::wrapping_add),
        None => count(cutter, bound.slot(), *kind),
    }
}

/// Finds a series' histogram in the snapshot before, and its counts up to the exported bounds.
struct Before<'a> {
    last: &'a Columns,
    places: Places<'a>,
    /// What the new histograms of the latest family start from.
    empty: Option<(&'a FamilyLayout, Known)>,
}

/// How to find a histogram's index in the snapshot before.
enum Places<'a> {
    Same,
    Changed(&'a Changes),
    ByIdentity(HashMap<Identity, usize>),
}

impl<'a> Before<'a> {
    fn new(last: &'a Columns, layout: &'a Layout) -> Self {
        let places = match &layout.changes {
            _ if last.layout.id == layout.id => Places::Same,
            Some(changes) if changes.since == last.layout.id => Places::Changed(changes),
            _ => {
                let histograms = last.layout.series().filter(|(of, _)| of.kind == Kind::Histogram);
                Places::ByIdentity(histograms.map(|(_, it)| (it.identity(), it.value)).collect())
            }
        };
        Before { last, places, empty: None }
    }

    fn histogram(&mut self, family: &'a FamilyLayout, series: &SeriesLayout) -> Known {
        let at = match &self.places {
            Places::Same => Some(series.value),
            Places::Changed(changes) => changes.earlier_histogram(series.value),
            Places::ByIdentity(places) => places.get(&series.identity()).copied(),
        };
        let Some(at) = at else { return self.empty(family) };
        Known {
            last: self.last.histograms[at].clone(),
            counts: Some(self.last.cumulative[at].clone()),
            version: Some(self.last.versions[at]),
        }
    }

    /// The histograms of a family that have no values share one allocation.
    fn empty(&mut self, family: &'a FamilyLayout) -> Known {
        self.empty.take_if(|(of, _)| !std::ptr::eq(*of, family));
        let (_, empty) = self.empty.get_or_insert_with(|| {
            let last = Arc::new(HistogramSnapshot::empty_of(&family.definition));
            (family, Known { counts: Some(last.cumulative(&family.bounds)), last, version: None })
        });
        empty.clone()
    }
}

/// What the snapshot before knew of a histogram.
#[derive(Clone)]
struct Known {
    last: Arc<HistogramSnapshot>,
    counts: Option<Arc<[u64]>>,
    version: Option<u64>,
}
