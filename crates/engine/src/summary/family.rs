//! The series of a summary, which are recorded in shared atomics and published before each
//! snapshot.

use super::{Summary, SummarySettings};
use crate::degraded::{Condition, Part, registry_condition};
use crate::external::{Collected, CollectedFamily, CollectedValue, LabelPairs, SeriesKey};
use crate::logging::Level;
use crate::registry::attached::attached;
use crate::registry::collectors::add_weak_collector;
use crate::registry::expiry::add_sweeper;
use crate::registry::idle::{Sweep, SweepContext};
use crate::registry::{checked_labels, inherited_labels};
use crate::sketch::{FinalQuantile, Rank, Sketch, Window};
use crate::{Definition, Error, Kind, Precision, Registry, Unit, WeakRegistry};
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Once, Weak};
use std::time::Duration;
use tachometer_kernel::sync::forking::{ResetInChild, reset_in_children};
use tachometer_kernel::sync::reentrancy::{Busy, BusyMutexGuard};
use tachometer_model::definition::DefinitionExt as _;
use tachometer_support::sync::ForkLock;

/// The number of time slices into which a summary's sliding window is divided.
const SLICES: u32 = 3;

/// All series of one metric.
#[derive(Debug)]
pub struct Summaries {
    pub(super) name: String,
    help: String,
    /// The scope that owns the metric.
    pub(super) registry: WeakRegistry,
    config: Config,
    precision: Precision,
    /// The labels of the scope that the metric was registered through.
    scope: LabelPairs,
    time: Arc<SnapshotTime>,
    /// Ensures that `collect` and `time` are added to the registry's callbacks only once.
    hooks_added: Once,
    /// Do not log while this is locked, because a logger that records metrics could deadlock.
    state: ForkLock<State>,
    /// Raised while the registry refuses to publish a series.
    conflict: Condition,
}

/// The settings on which all registrations of one metric must agree.
#[derive(Clone, Debug, PartialEq)]
struct Config {
    settings: SummarySettings,
    /// Whether to follow `metrics-exporter-prometheus`: the quantiles of an empty window are 0
    /// instead of NaN, other quantiles use [`Rank::Lower`], and a name that ends in `sum` or
    /// `count` does not get that suffix again.
    like_exporter: bool,
    expire_after: Option<Duration>,
}

impl Config {
    #[inline]
    fn rank(&self) -> Rank {
        if self.like_exporter { Rank::Lower } else { Rank::Nearest }
    }
}

/// The time of the last snapshot on the engine's clock, in nanoseconds, or [`NEVER`].
// This is allocated separately from `Summaries`, because the registry holds a strong reference
// while it updates the time during a snapshot. If the registry dropped the last reference to a
// `Summaries` there, the destructor would wait for that same snapshot and deadlock.
#[derive(Debug)]
struct SnapshotTime(AtomicU64);

/// The [`SnapshotTime`] before the first snapshot.
const NEVER: u64 = u64::MAX;

#[derive(Debug)]
struct State {
    series: BTreeMap<LabelPairs, Series>,
    /// Publishes the values of `series` in the registry.
    collected: Collected,
    /// Whether `series` has changed since `collected` was updated.
    is_stale: bool,
    /// Whether the windows and totals are still those of the parent of this forked process.
    is_inherited: bool,
}

#[derive(Debug)]
struct Series {
    shared: Arc<SharedState>,
    window: Window,
    /// The totals since the series was created or last expired.
    sum: f64,
    count: u64,
    /// The [`SnapshotTime`] at which new values were last collected.
    updated_at: Duration,
    /// The value to publish, or `None` if the series has expired.
    value: Option<CollectedValue>,
}

/// The state that handles write to.
#[derive(Debug)]
pub(super) struct SharedState {
    sketch: Sketch,
    /// The bits of the sum of the values that have not been collected for a snapshot yet.
    sum: AtomicU64,
    /// Set after each update, and cleared before `sketch` and `sum` are read. All of these accesses
    /// are sequentially consistent, so no update stays unread.
    is_dirty: AtomicBool,
    pub(super) is_expired: AtomicBool,
    /// The metric that has this series.
    pub(super) family: AssertUnwindSafe<Weak<Summaries>>,
}

impl SharedState {
    #[inline]
    pub(super) fn new(precision: Precision, family: Weak<Summaries>) -> Arc<SharedState> {
        Arc::new(SharedState {
            sketch: Sketch::new(precision),
            sum: AtomicU64::new(0),
            is_dirty: AtomicBool::new(true),
            is_expired: AtomicBool::new(false),
            family: AssertUnwindSafe(family),
        })
    }

    #[inline]
    pub(super) fn record(&self, value: f64, n: u64) {
        let add = |sum| Some((f64::from_bits(sum) + value * n as f64).to_bits());
        let _ = self.sum.fetch_update(SeqCst, SeqCst, add);
        self.sketch.record(value, n);
        if !self.is_dirty.load(SeqCst) {
            self.is_dirty.store(true, SeqCst);
        }
    }
}

impl Summaries {
    /// Finds or registers the metric `name` in this scope of `registry`. Its series expire after
    /// being idle for `expire_after`, and restart from zero. With `like_exporter`, they behave like
    /// those of `metrics-exporter-prometheus`.
    ///
    /// # Errors
    /// The name is invalid, or the metric is registered with other settings.
    #[inline]
    pub fn register(
        registry: &Registry,
        name: &str,
        help: &str,
        settings: SummarySettings,
        like_exporter: bool,
        expire_after: Option<Duration>,
    ) -> Result<Arc<Summaries>, Error> {
        Definition::new(name, help, Kind::Gauge, Unit::None).check()?;
        let config = Config { settings, like_exporter, expire_after };
        let family = attached(registry, name, || {
            let mut collected = Collected::new(registry);
            collected.omits_repeated_suffixes = like_exporter;
            let recovery = format!("{name} is exported again");
            Summaries {
                name: name.to_owned(),
                help: help.to_owned(),
                registry: registry.downgrade(),
                config: config.clone(),
                precision: registry.precision_of(Kind::Histogram, name, None),
                scope: registry.constant_labels().to_vec(),
                time: Arc::new(SnapshotTime(AtomicU64::new(NEVER))),
                hooks_added: Once::new(),
                state: ForkLock::new(State {
                    series: BTreeMap::new(),
                    collected,
                    is_stale: false,
                    is_inherited: false,
                }),
                conflict: registry_condition(registry, Part::Engine, recovery),
            }
        });
        family.check_same(config.settings, like_exporter, expire_after)?;

        let _no_fork = Busy::enter();
        family.hooks_added.call_once(|| {
            reset_in_children(&family);
            add_weak_collector(registry, &family, Summaries::collect);
            let sweep: Arc<dyn Sweep> = family.time.clone();
            add_sweeper(registry, Arc::downgrade(&sweep));
        });
        Ok(family)
    }

    /// Checks that a later registration has the same settings.
    #[inline]
    pub(super) fn check_same(
        &self,
        settings: SummarySettings,
        like_exporter: bool,
        expire_after: Option<Duration>,
    ) -> Result<(), Error> {
        let config = Config { settings, like_exporter, expire_after };
        if self.config != config {
            let existing = describe(&self.name, &self.config);
            return Err(Error::Conflict { existing, refused: describe(&self.name, &config) });
        }
        Ok(())
    }

    /// Locks the state. The first call in a forked child discards what the parent has collected.
    #[inline]
    fn lock_state(&self) -> BusyMutexGuard<'_, State> {
        let mut state = self.state.lock();
        if std::mem::take(&mut state.is_inherited) {
            for series in state.series.values_mut() {
                (series.window, series.sum, series.count) = (Window::default(), 0.0, 0);
                series.value = series.value.is_some().then(|| self.compute_value(series));
            }
            state.collected.table.discard();
            state.is_stale = true;
        }
        state
    }

    /// Finds or creates the series with these sorted `labels`, and returns its handle and whether
    /// it is new. Returns `None` if the series does not exist and the metric already has `limit`
    /// series.
    ///
    /// # Errors
    /// A label is invalid, or another metric has the name.
    #[inline]
    pub fn series(
        self: &Arc<Self>,
        labels: LabelPairs,
        limit: usize,
    ) -> Result<Option<(Summary, bool)>, Error> {
        let state = &mut *self.lock_state();
        if let Some(current) = state.series.get(&labels) {
            return Ok(Some((Summary(current.shared.clone()), false)));
        }
        if state.series.len() >= limit {
            return Ok(None);
        }

        // Validate the labels as they will be exported, with a `quantile` label of any value.
        let quantile = ("quantile".to_owned(), "1".to_owned());
        let all = inherited_labels(&self.scope, &labels).chain(&labels).cloned().chain([quantile]);
        checked_labels(all.collect(), Kind::Summary)?;
        let shared = SharedState::new(self.precision, Arc::downgrade(self));
        let mut series = Series {
            shared: shared.clone(),
            window: Window::default(),
            sum: 0.0,
            count: 0,
            updated_at: Duration::ZERO,
            value: None,
        };
        series.value = Some(self.compute_value(&series));
        state.series.insert(labels.clone(), series);
        state.is_stale = true;

        // The first series is published at once, to find out whether the name is free.
        if state.series.len() == 1
            && let Some(error) = self.publish(state)
        {
            state.series.remove(&labels);
            state.collected.table.discard();
            return Err(error);
        }
        Ok(Some((Summary(shared), true)))
    }

    /// Updates and publishes all series, and drops the expired series that have no handles. Called
    /// before each snapshot.
    #[inline]
    fn collect(&self) {
        let now = self.time.get();
        let error = {
            let state = &mut *self.lock_state();
            state.series.retain(|_, series| {
                // Check for handles before reading the dirty flag: without handles, nothing can set
                // the flag afterwards.
                let has_handles = Arc::get_mut(&mut series.shared).is_none();
                state.is_stale |= self.update(series, now);
                has_handles || series.value.is_some()
            });
            if state.is_stale { self.publish(state) } else { None }
        };
        match error {
            Some(error) => self.conflict.raise(Level::Error, error),
            None => self.conflict.clear(),
        }
    }

    /// Brings the value of `series` up to date, and returns whether it has changed.
    #[inline]
    fn update(&self, series: &mut Series, now: Option<Duration>) -> bool {
        let shared = &*series.shared;
        // Before the first snapshot, `now` is `None`. Leave the flag set in that case, so that the
        // next call assigns a time to these values.
        let is_dirty = shared.is_dirty.swap(now.is_none(), SeqCst);
        let window = self.config.settings.window;
        // The last value of a slice must also stay for the whole window, or scrapes that are a
        // window apart would miss it. The exporter that is imitated does not ensure that.
        let lifetime =
            if self.config.like_exporter { window } else { window.saturating_add(window / SLICES) };
        let has_changed = is_dirty | now.is_some_and(|now| series.window.expire(now, lifetime));
        if is_dirty {
            let added = series.window.drain_from(&shared.sketch, now, window / SLICES);
            series.count = series.count.wrapping_add(added);
            series.sum += f64::from_bits(shared.sum.swap(0, SeqCst));
            series.updated_at = now.unwrap_or_default();
        }

        let idle_for = now.unwrap_or_default().saturating_sub(series.updated_at);
        let is_expired =
            !is_dirty && self.config.expire_after.is_some_and(|limit| idle_for >= limit);
        // Relaxed: only a hint to drop cached handles.
        shared.is_expired.store(is_expired, Relaxed);
        if is_expired {
            series.window = Window::default();
            series.sum = 0.0;
            series.count = 0;
            return series.value.take().is_some();
        }
        if has_changed {
            series.value = Some(self.compute_value(series));
        }
        has_changed
    }

    #[inline]
    fn compute_value(&self, series: &Series) -> CollectedValue {
        let requested = &self.config.settings.quantiles;
        let bucket_bits = series.shared.sketch.bucket_bits;
        let values = series.window.quantiles(bucket_bits, self.config.rank(), requested);
        let if_empty = std::iter::repeat(if self.config.like_exporter { 0.0 } else { f64::NAN });
        let values = values.into_iter().flatten().chain(if_empty);
        let quantiles = requested.iter().copied().zip(values).collect();
        CollectedValue::Summary { quantiles, sum: series.sum, count: series.count }
    }

    /// Publishes all series. Returns the first error if a series was refused. Publishing is then
    /// retried before the next snapshot.
    #[inline]
    fn publish(&self, state: &mut State) -> Option<Error> {
        let error = state.collected.update(&[self.to_collected(&state.series)]).into_iter().next();
        let error = error.map(|refusal| refusal.error);
        state.is_stale = error.is_some();
        error
    }

    #[inline]
    fn to_collected(&self, all: &BTreeMap<LabelPairs, Series>) -> CollectedFamily {
        let to_exported = |(labels, series): (&LabelPairs, &Series)| {
            series.value.clone().map(|value| (labels.clone(), value))
        };
        let series = all.iter().filter_map(to_exported).collect();
        CollectedFamily { name: self.name.clone(), help: self.help.clone(), series }
    }
}

impl ResetInChild for Summaries {
    #[inline]
    fn reset_in_child(&self) {
        let mut state = self.state.lock();
        state.is_inherited = true;
        for Series { shared, .. } in state.series.values() {
            shared.sketch.clear();
            shared.sum.store(0, SeqCst);
        }
    }
}

/// Describes a summary for an error message.
#[inline]
fn describe(name: &str, Config { settings, like_exporter, expire_after }: &Config) -> String {
    let mut text = format!("summary {name:?} with {settings:?}");
    if *like_exporter {
        text += ", as in metrics-exporter-prometheus";
    }
    if let Some(idle) = expire_after {
        text += &format!(", which expires after {idle:?}");
    }
    text
}

/// Publishes the final values and ends the series. This runs when the scope is unregistered.
impl Drop for Summaries {
    #[inline]
    fn drop(&mut self) {
        let State { series, collected, .. } = &mut *self.lock_state();
        for series in series.values_mut() {
            _ = self.update(series, self.time.get());
        }
        collected.update(&[self.to_collected(series)]);
        // Give the registry the values behind each quantile. If the scope is used and unregistered
        // again before the next snapshot, the registry computes the quantiles over both uses.
        for (labels, series) in series {
            let window = Arc::new(std::mem::take(&mut series.window));
            for &quantile in &self.config.settings.quantiles {
                let key = SeriesKey { bound: Some(quantile), ..SeriesKey::new(&self.name, labels) };
                let bucket_bits = series.shared.sketch.bucket_bits;
                let (window, rank) = (window.clone(), self.config.rank());
                let values = FinalQuantile { window, bucket_bits, rank, quantile };
                collected.table.keep_quantile_values(key, values);
            }
        }
        collected.table.end();
    }
}

impl SnapshotTime {
    #[inline]
    fn get(&self) -> Option<Duration> {
        // Relaxed: the timestamp does not synchronize any other data.
        Some(self.0.load(Relaxed)).filter(|now| *now != NEVER).map(Duration::from_nanos)
    }
}

impl Sweep for SnapshotTime {
    #[inline]
    fn sweep(&self, context: &SweepContext<'_>) {
        // Relaxed: see `SnapshotTime::get`.
        self.0.store(context.now.as_nanos() as u64, Relaxed);
    }
}
