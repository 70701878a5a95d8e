//! The series of a metric that is recorded as floats in shared atomics, and published before each snapshot.

use super::sketch::{Sketch, Window};
use super::{Summary, SummarySettings};
use crate::adapter::{add_collector_of, add_sweeper, attached};
use crate::degraded::{Condition, Part};
use crate::diagnostics::registry_condition;
use crate::external::{Collected, CollectedFamily, CollectedValue, LabelPairs};
use crate::registry::checked_labels;
use crate::registry::expiry::{Generation, Sweep};
use crate::tell::Level;
use crate::{Definition, Error, Kind, Precision, Registry, Unit};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, Once, PoisonError};
use std::time::Duration;
use tachometer_kernel::locks;

/// The number of slices in the window of a summary.
const SLICES: u32 = 3;

/// How a distribution is exported.
#[derive(Clone, Debug, PartialEq)]
pub enum Exported {
    /// As a summary.
    Summary {
        /// Its quantiles and window.
        settings: SummarySettings,
        /// Whether to follow `metrics-exporter-prometheus`: the quantiles of an empty window are 0 instead of NaN, and a name
        /// that ends in `sum` or `count` does not get that suffix again.
        like_exporter: bool,
    },
    /// As a histogram with exact counts at these ascending bounds.
    Histogram(Arc<[f64]>),
}

/// All series of one metric.
#[derive(Debug)]
pub struct Distributions {
    name: String,
    help: String,
    exported: Exported,
    precision: Precision,
    expire_after: Option<Duration>,
    scope: LabelPairs,
    time: Arc<SnapshotTime>,
    hooked: Once,
    /// Locked only under [`locks::external`], which `fork` waits for.
    state: Mutex<State>,
    conflict: Condition,
}

/// The time of the last snapshot on the engine's clock, in nanoseconds, or [`NEVER`].
// Apart from the family, which a sweep must not be the last to hold: dropping it waits for the snapshot.
#[derive(Debug)]
struct SnapshotTime(AtomicU64);

const NEVER: u64 = u64::MAX;

#[derive(Debug)]
struct State {
    series: BTreeMap<LabelPairs, Series>,
    collected: Collected,
    /// Whether `collected` lacks a change.
    is_stale: bool,
}

#[derive(Debug)]
struct Series {
    recorded: Arc<Recorded>,
    window: Window,
    count: u64,
    updated_at: Duration,
    /// `None` if the series has expired.
    value: Option<CollectedValue>,
}

/// What handles write to.
#[derive(Debug)]
pub(super) struct Recorded {
    cells: Cells,
    /// The bits of a float.
    sum: AtomicU64,
    /// Set after each update and cleared before the cells are read, all sequentially consistent, so no update stays unread.
    is_dirty: AtomicBool,
    pub(super) is_expired: AtomicBool,
}

#[derive(Debug)]
enum Cells {
    Sketch(Sketch),
    /// A count for each bound, and one for `+Inf`.
    Buckets(Arc<[f64]>, Box<[AtomicU64]>),
}

impl Recorded {
    pub(super) fn record(&self, value: f64, n: u64) {
        let add = |sum| Some((f64::from_bits(sum) + value * n as f64).to_bits());
        let _ = self.sum.fetch_update(SeqCst, SeqCst, add);
        match &self.cells {
            Cells::Sketch(sketch) => sketch.record(value, n),
            Cells::Buckets(bounds, counts) => {
                counts[bounds.partition_point(|bound| *bound < value)].fetch_add(n, SeqCst);
            }
        }
        if !self.is_dirty.load(SeqCst) {
            self.is_dirty.store(true, SeqCst);
        }
    }
}

impl Distributions {
    /// Finds or registers the metric `name` in this scope of `registry`. Its series expire after they were idle for `expire_after`.
    ///
    /// # Errors
    /// The name is invalid, or the metric is registered with other settings.
    pub fn register(
        registry: &Registry,
        (name, help): (&str, &str),
        exported: Exported,
        expire_after: Option<Duration>,
    ) -> Result<Arc<Distributions>, Error> {
        Definition::new(name, help, Kind::Gauge, Unit::None).check()?;
        let collected = || {
            let mut collected = Collected::new(registry);
            collected.omits_repeated_suffixes =
                matches!(exported, Exported::Summary { like_exporter: true, .. });
            collected
        };
        let family = attached(registry, name, || Distributions {
            name: name.to_owned(),
            help: help.to_owned(),
            exported: exported.clone(),
            precision: registry.precision_of(Kind::Histogram, name, None),
            expire_after,
            scope: registry.constant_labels().to_vec(),
            time: Arc::new(SnapshotTime(AtomicU64::new(NEVER))),
            hooked: Once::new(),
            state: Mutex::new(State {
                series: BTreeMap::new(),
                collected: collected(),
                is_stale: false,
            }),
            conflict: registry_condition(
                registry,
                Part::Engine,
                format!("{name} is exported again"),
            ),
        });
        if (&family.exported, family.expire_after) != (&exported, expire_after) {
            let existing = format!("{name:?} as {:?}", family.exported);
            return Err(Error::Conflict { existing, refused: format!("{name:?} as {exported:?}") });
        }
        family.hooked.call_once(|| {
            add_collector_of(registry, &family, Distributions::collect);
            let sweep: Arc<dyn Sweep> = family.time.clone();
            add_sweeper(registry, Arc::downgrade(&sweep));
        });
        Ok(family)
    }

    /// Calls `change` under the locks. It must not log, because a logger may record metrics.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let _no_fork = locks::external();
        change(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Finds or creates the series with these sorted `labels`, and returns whether it is new. Returns `None` for a new series if
    /// there are `limit` already.
    ///
    /// # Errors
    /// A label is invalid, or another metric has the name.
    pub fn series(
        &self,
        labels: LabelPairs,
        limit: usize,
    ) -> Result<Option<(Summary, bool)>, Error> {
        self.change(|state| self.find_or_add(state, labels, limit))
    }

    fn find_or_add(
        &self,
        state: &mut State,
        labels: LabelPairs,
        limit: usize,
    ) -> Result<Option<(Summary, bool)>, Error> {
        if let Some(known) = state.series.get(&labels) {
            return Ok(Some((Summary(known.recorded.clone()), false)));
        }
        if state.series.len() >= limit {
            return Ok(None);
        }
        let (cells, reserved) = match &self.exported {
            Exported::Summary { .. } => (Cells::Sketch(Sketch::new(self.precision)), "quantile"),
            Exported::Histogram(bounds) => {
                let counts = (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
                (Cells::Buckets(bounds.clone(), counts), "le")
            }
        };
        let own = [(reserved.to_owned(), "1".to_owned())];
        checked_labels([&self.scope[..], &labels, &own].concat(), Kind::Gauge)?;
        let (is_dirty, is_expired) = (AtomicBool::new(true), AtomicBool::new(false));
        let recorded = Arc::new(Recorded { cells, sum: AtomicU64::new(0), is_dirty, is_expired });
        let (window, updated_at) = (Window::default(), Duration::ZERO);
        let mut series =
            Series { recorded: recorded.clone(), window, count: 0, updated_at, value: None };
        series.value = Some(self.value(&series));
        state.series.insert(labels.clone(), series);
        state.is_stale = true;
        // The first series is published at once, to find out whether the name is free.
        if state.series.len() == 1
            && let Some(error) = self.publish(state)
        {
            state.series.remove(&labels);
            state.collected.discard();
            return Err(error);
        }
        Ok(Some((Summary(recorded), true)))
    }

    fn collect(&self) {
        let now = self.time.get();
        let error = self.change(|state| {
            let State { series, is_stale, .. } = state;
            series.retain(|_, series| {
                // Before the dirty flag is read: without handles, nothing can set it afterwards.
                let has_handles = Arc::get_mut(&mut series.recorded).is_none();
                *is_stale |= self.update(series, now);
                has_handles || series.value.is_some()
            });
            state.is_stale.then(|| self.publish(state)).flatten()
        });
        match error {
            Some(error) => self.conflict.raise(Level::Error, error),
            None => self.conflict.clear(),
        }
    }

    /// Brings the value of `series` up to date, and returns whether it has changed.
    fn update(&self, series: &mut Series, now: Option<Duration>) -> bool {
        let recorded = &*series.recorded;
        // Until the time is known, the series stays dirty, so that its values are dated by the next snapshot.
        let is_dirty = recorded.is_dirty.swap(now.is_none(), SeqCst);
        let mut has_changed = is_dirty;
        if let (Cells::Sketch(sketch), Exported::Summary { settings, .. }) =
            (&recorded.cells, &self.exported)
        {
            has_changed |= now.is_some_and(|now| series.window.expire(now, settings.window));
            if is_dirty {
                let taken = series.window.take(sketch, now, settings.window / SLICES);
                series.count = series.count.wrapping_add(taken);
            }
        }
        if is_dirty {
            series.updated_at = now.unwrap_or_default();
        }
        let idle_for = now.unwrap_or_default().saturating_sub(series.updated_at);
        let is_expired = !is_dirty && self.expire_after.is_some_and(|limit| idle_for >= limit);
        // Relaxed: only a hint to drop cached handles.
        recorded.is_expired.store(is_expired, Relaxed);
        if is_expired {
            return series.value.take().is_some();
        }
        if has_changed {
            series.value = Some(self.value(series));
        }
        has_changed
    }

    fn value(&self, series: &Series) -> CollectedValue {
        let sum = || f64::from_bits(series.recorded.sum.load(SeqCst));
        match (&series.recorded.cells, &self.exported) {
            (Cells::Sketch(sketch), Exported::Summary { settings, like_exporter }) => {
                let values = series.window.quantiles(sketch, &settings.quantiles);
                let values = values.into_iter().flatten();
                let values =
                    values.chain(std::iter::repeat(if *like_exporter { 0.0 } else { f64::NAN }));
                let quantiles = settings.quantiles.iter().copied().zip(values).collect();
                CollectedValue::Summary { quantiles, sum: sum(), count: series.count }
            }
            (Cells::Buckets(bounds, counts), _) => {
                let mut count = 0_u64;
                let cumulative = counts.iter().map(|cell| {
                    count = count.wrapping_add(cell.load(SeqCst));
                    count
                });
                let cumulative: Vec<u64> = cumulative.collect();
                let buckets = bounds.iter().copied().zip(cumulative).collect();
                CollectedValue::Histogram { buckets, sum: sum(), count }
            }
            (Cells::Sketch(_), Exported::Histogram(_)) => unreachable!("cells follow the export"),
        }
    }

    /// Returns the first error, if a series was left out. It is tried again before the next snapshot.
    fn publish(&self, state: &mut State) -> Option<Error> {
        let error = state.collected.update(&[self.read(&state.series)]).into_iter().next();
        let error = error.map(|refusal| refusal.error);
        state.is_stale = error.is_some();
        error
    }

    fn read(&self, all: &BTreeMap<LabelPairs, Series>) -> CollectedFamily {
        let shown = |(labels, series): (&LabelPairs, &Series)| {
            series.value.clone().map(|value| (labels.clone(), value))
        };
        let series = all.iter().filter_map(shown).collect();
        CollectedFamily { name: self.name.clone(), help: self.help.clone(), series }
    }
}

/// This runs when the scope is unregistered.
impl Drop for Distributions {
    fn drop(&mut self) {
        // No other thread can reach the lock any more, so `fork` need not wait for it.
        let State { series, collected, .. } =
            &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        series.values_mut().for_each(|series| _ = self.update(series, self.time.get()));
        collected.update(&[self.read(series)]);
        collected.end();
    }
}

impl SnapshotTime {
    fn get(&self) -> Option<Duration> {
        // Relaxed: a time that publishes nothing else.
        Some(self.0.load(Relaxed)).filter(|now| *now != NEVER).map(Duration::from_nanos)
    }
}

impl Sweep for SnapshotTime {
    fn sweep(&self, generation: &Generation<'_>) {
        // Relaxed: see `SnapshotTime::get`.
        self.0.store(generation.now.as_nanos() as u64, Relaxed);
    }
}
