//! A recorder for the `metrics` crate, which records updates from `counter!`, `gauge!` and
//! `histogram!` in tachometer.
//!
//! One recorder serves versions 0.24 and 0.25. If a program uses both, keys with the same name and
//! labels refer to the same series.
//!
//! ```
//! use std::time::Duration;
//! use tachometer::{Engine, ManualClock, Registry, facade::metrics::Recorder};
//! let registry = Registry::new();
//! let recorder = Recorder::new(&registry)?;
//! metrics::with_local_recorder(&recorder, || {
//!     metrics::counter!("requests.total", "method" => "get").increment(2);
//!     metrics::histogram!("request_seconds").record(0.25);
//! });
//! let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
//! let now = engine.refresh();
//! assert_eq!(now.counter_with("requests_total", &[("method", "get")])?, 2);
//! assert_eq!(now.histogram("request_seconds")?.sum(), 250_000_000); // in nanoseconds
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! To replace `metrics-exporter-prometheus` without changing any series, see [`PrometheusCompat`].
//! The rest of this page describes the default mode.
//!
//! # Metric types
//!
//! | `metrics` | tachometer |
//! |---|---|
//! | Counter | [`Counter`]. `absolute` is [`Counter::advance_to`], which follows a source through its resets, so do not mix it with `increment` on one counter |
//! | Gauge | [`Gauge`] |
//! | Histogram described in seconds, milliseconds, microseconds or nanoseconds, or with a name that ends in `_seconds` | [`Histogram`] in nanoseconds, rounded to the nearest and exported in seconds |
//! | Histogram described in bytes (or kibibytes and so on), or with a name that ends in `_bytes` | [`Histogram`] in bytes |
//! | Histogram described as a count, or with a name that ends in `_ns` or `_nanoseconds` | [`Histogram`] of integers |
//! | Any other histogram | [`Histogram`] in [billionths](tachometer_engine::Unit::Billionths), even if all values are integers. |
//!
//! No value is rounded across a bucket bound, so the count at each bound is exact.
//!
//! A value that does not fit these integers, such as a negative one, NaN, or one that rounding would
//! change by over 0.2 %, is counted too. From then on,
//! snapshots have the metric as a [`FloatHistogram`] with the same bounds.
//!
//! # Names and labels
//!
//! Characters that Prometheus does not allow become `_`, so `http.server` becomes `http_server`. If
//! two names then collide, the second gets a hash of its original name as a suffix. The name of a
//! histogram with a unit ends in the exported unit: `latency_ms`, described in milliseconds,
//! becomes `latency_seconds`. Units do not affect the names or values of counters and gauges.
//!
//! Label names are sanitized in the same way. In addition, leading underscores are collapsed into
//! one, and a histogram's `le` label becomes `exported_le`. If two label names collide, the later
//! label wins. Names and values are truncated to the [limits](tachometer_engine::limits). A label
//! with an empty value is equivalent to no label. A metric's own label overrides a label of the
//! same name in the registry's [scope](Registry::scope). If the two values differ, the series is
//! not part of that scope.
//!
//! Describe a metric before its first use. Later descriptions are ignored.
//!
//! # Unregistering
//!
//! After a series is [unregistered](Registry::unregister_series), the next update registers it
//! again, from zero. That also holds for a handle that the application has kept.
//!
//! # Exemplars
//!
//! After [`exemplars_from`](crate::exemplars_from), histograms link their values to the current
//! trace.
//!
//! # Rejected updates
//!
//! `tachometer_facade_refused_total{facade="metrics"}` counts what could not be recorded as
//! requested, by reason:
//!
//! - `conflict`: an update to a metric whose name is already used by another type, such as a gauge
//!   with the name of a counter. A standard `process_*` counter or gauge that the registry already
//!   exports from another source is ignored without being counted.
//! - `value`: a value that needs a float histogram, while the process has no room for one.
//! - `limit`: a request for a series beyond the metric's [limit](Recorder::limit). The series
//!   `overflow="true"` is used instead. The values of gauges and of `absolute` do not add up, so
//!   they are not exported. A gauge that fits later starts at its true value. If more than 10,000
//!   gauges of a metric have been beyond the limit and not zero, a new one can instead be NaN until
//!   it is set.
//!
//! # Cost
//!
//! If the application keeps a counter's handle, `increment` costs a virtual call and
//! [`Counter::add`](tachometer_engine::Counter::add). A macro call also looks up the handle in a
//! thread-local table, without locking or allocating, and increments and decrements a reference
//! count. A series has up to 16 of those, which threads take in turn, at 128 bytes each. The lookup
//! uses the key's address if the key is a `static`, and its contents otherwise. A thread's first
//! use of a series can allocate, even after
//! [`prepare_thread`](tachometer_engine::prepare_thread). Using a new series, or one beyond the
//! limit, takes a lock.

mod compat;
mod descriptions;
mod handle;
mod key;
mod stripes;
mod thread_cache;
mod versions;

pub use compat::{Matcher, PrometheusCompat};

use super::cache::Cache;
use super::registrar::{BeyondLimit, Labels, NativeMetric, Registrar};
use descriptions::Descriptions;
use handle::{Handle, RefusedHandle};
use key::{AnyKey, Key};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use stripes::{Stripe, Stripes};
use tachometer_engine::adapter::{Sweep, SweepContext, add_sweeper};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{
    Counter, Error, FloatHistogram, Gauge, Histogram, Kind, Registry, Summary,
};
use tachometer_support::sync::ForkLock;
use thread_cache::ThreadCached;

/// The most expired counters whose totals from `absolute` a recorder keeps.
const MAX_EXPIRED_TOTALS: usize = 10_000;

/// Records updates from the macros of the `metrics` crate into a [`Registry`]. See the [module
/// documentation](self).
#[derive(Debug)]
pub struct Recorder {
    /// Distinguishes this recorder's entries in the thread-local tables, which all recorders share.
    id: u64,
    series: Arc<SeriesStore>,
}

/// The series of a recorder.
#[derive(Debug)]
struct SeriesStore {
    registrar: Arc<Registrar>,
    descriptions: Descriptions,
    /// Unset if series do not expire.
    idle_timeout: OnceLock<Duration>,
    /// Whether there may be handles whose series were unregistered. Relaxed: a sweep then locks
    /// each handle.
    needs_sweep: Arc<AtomicBool>,
    counters: HandleStore<Counter>,
    gauges: HandleStore<Gauge>,
    histograms: HandleStore<Histogram>,
    /// The histograms for which `compat` configures buckets.
    float_histograms: HandleStore<FloatHistogram>,
    /// The other histograms of `compat`.
    summaries: HandleStore<Summary>,
    /// Set by [`Recorder::prometheus_compat`]. `histograms` is then unused.
    compat: OnceLock<PrometheusCompat>,
}

/// The handles of one type of metric.
#[derive(Debug)]
struct HandleStore<M> {
    /// Maps the key that created each series to the series' stripes. Lookups take no lock.
    cache: Cache<AnyKey, Arc<Stripes<M>>>,
    /// Maps the name and sanitized labels of each series to its handle, so that equivalent keys
    /// share a handle. Locked while a series is created.
    by_series: ForkLock<HashMap<(String, Labels), StoredHandle<M>>>,
    /// Whether [`MAX_EXPIRED_TOTALS`] was exceeded, and whether that has been logged. Accesses are
    /// relaxed, because the flags guard no other data.
    has_forgotten_totals: AtomicBool,
    has_logged: AtomicBool,
}

/// The `StoredHandle::sweeps_kept` of a handle that the current sweep drops.
const FORGOTTEN: u32 = u32::MAX;

#[derive(Debug)]
struct StoredHandle<M> {
    handle: Arc<Handle<M>>,
    /// `Some` while the handle is also in `HandleStore::cache`.
    stripes: Option<Arc<Stripes<M>>>,
    /// The number of sweeps for which the handle has been kept only for its total.
    sweeps_kept: u32,
}

impl Recorder {
    /// Creates a recorder that records into `registry`.
    ///
    /// # Errors
    /// Returns an error if the recorder's self-monitoring metrics cannot be registered.
    pub fn new(registry: &Registry) -> Result<Recorder, Error> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let series = Arc::new(SeriesStore {
            registrar: Arc::new(Registrar::new(registry, "metrics")?),
            descriptions: Descriptions::new(),
            idle_timeout: OnceLock::new(),
            needs_sweep: Arc::default(),
            counters: HandleStore::new(),
            gauges: HandleStore::new(),
            histograms: HandleStore::new(),
            float_histograms: HandleStore::new(),
            summaries: HandleStore::new(),
            compat: OnceLock::new(),
        });
        let sweeper: Arc<dyn Sweep> = series.clone();
        add_sweeper(registry, Arc::downgrade(&sweeper));
        // Relaxed: the ID only has to be unique.
        Ok(Recorder { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), series })
    }

    /// Sets the maximum number of series per metric. The default is
    /// the registry's [family limit](tachometer_engine::RegistrySettings::family_limit).
    pub fn limit(self, series: usize) -> Self {
        self.series.registrar.set_limit(series);
        self
    }

    /// Exports the series of `metrics-exporter-prometheus`, so that existing dashboards keep
    /// working. See [`PrometheusCompat`].
    ///
    /// # Errors
    /// Returns an error if a setting is invalid, or if the recorder has been used or this method
    /// has been called before.
    pub fn prometheus_compat(self, settings: PrometheusCompat) -> Result<Self, Error> {
        settings.check()?;
        let SeriesStore { registrar, counters, gauges, histograms, compat, .. } = &*self.series;
        let is_used = counters.cache.len() + gauges.cache.len() + histograms.cache.len() > 0;
        if is_used || compat.set(settings).is_err() {
            let reason = "set it once, before the first metric is recorded".to_owned();
            return Err(Error::InvalidSetting { setting: "prometheus_compat", reason });
        }
        registrar.enable_exporter_names();
        Ok(self)
    }

    /// Expires counters and histograms that have not been updated for `timeout`, measured by the
    /// engine's clock.
    ///
    /// Call this once, before the first metric is recorded. Gauges do not expire, because a gauge's
    /// value, such as a limit or the number of open connections, is valid until it is changed.
    ///
    /// The next update recreates an expired series from zero, even through a handle that was
    /// obtained before it expired, so no update is lost. An expired series no longer counts toward
    /// the [limit](Recorder::limit).
    ///
    /// A counter that is set with `absolute` continues from its last total instead, unless the new
    /// total is lower. That is the total of its source, without what it had before a reset.
    /// The recorder keeps the totals of the 10,000 counters that expired last.
    ///
    /// A series disappears two to three snapshots after its timeout, so the timeout should be
    /// several engine intervals long. A series does not expire while the application holds a native
    /// handle to it (from [`Registry::counter`], for example) or another recorder uses it.
    ///
    /// Expiry adds no cost to updates of active series. Every series is checked once per snapshot.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Engine, ManualClock, Registry, facade::metrics::Recorder};
    /// let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    /// let recorder = Recorder::new(&registry)?.idle_timeout(Duration::from_secs(60));
    /// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    /// let jobs = metrics::with_local_recorder(&recorder, || metrics::counter!("jobs_total"));
    /// jobs.increment(5);
    /// for _ in 0..5 {
    ///     engine.refresh();
    ///     clock.advance(Duration::from_secs(60));
    /// }
    /// assert!(engine.refresh().counter("jobs_total").is_err(), "expired");
    /// jobs.increment(1);
    /// assert_eq!(engine.refresh().counter("jobs_total")?, 1);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn idle_timeout(self, timeout: Duration) -> Self {
        let _ = self.series.idle_timeout.set(timeout);
        self
    }

    /// Installs this recorder as the global recorder of `metrics` 0.24 and 0.25. This cannot be
    /// undone.
    ///
    /// If 0.25 already has a global recorder but 0.24 does not, 0.25 keeps its recorder and a
    /// warning is logged.
    ///
    /// # Errors
    /// Returns an error if `metrics` 0.24 already has a global recorder, as it does after an
    /// earlier call.
    #[inline]
    pub fn install(self) -> Result<(), Error> {
        let for_0_25 = Recorder { id: self.id, series: self.series.clone() };
        metrics::set_global_recorder(self).map_err(|_| Error::InvalidSetting {
            setting: "recorder",
            reason: "the process already has a recorder; install only one, at the start of main()"
                .to_owned(),
        })?;
        if metrics_0_25::set_global_recorder(for_0_25).is_err() {
            log_message(
                Level::Warn,
                "`metrics` 0.25 already has another recorder, so only `metrics` 0.24 is recorded",
            );
        }
        Ok(())
    }

    /// Returns the handle of `key`, and creates the series if it is new.
    ///
    /// Returns `None` if the name is registered with another type. In `prometheus_compat` mode,
    /// also returns `None` if `M` is `Histogram`, because that mode does not use that type.
    #[inline(always)]
    fn handle<M: ThreadCached<K>, K: Key>(
        &self,
        store: &HandleStore<M>,
        key: &K,
    ) -> Option<Arc<Stripe<M>>> {
        thread_cache::find(self.id, key).or_else(|| self.find_or_create(store, key))
    }

    /// Like `handle`, for a key that is not in the thread-local table.
    #[cold]
    #[inline(never)]
    fn find_or_create<M: ThreadCached<K>, K: Key>(
        &self,
        store: &HandleStore<M>,
        key: &K,
    ) -> Option<Arc<Stripe<M>>> {
        if M::KIND == Kind::Histogram && self.series.compat.get().is_some() {
            return None;
        }
        let (handle, is_overflow) = match store.find(key) {
            Some(handle) => (handle, false),
            None => self.series.find_or_register(store, key)?,
        };
        store.log_forgotten_totals();
        if !is_overflow {
            thread_cache::insert(self.id, key, &handle);
        }
        Some(handle)
    }

    /// Returns a handle that counts the updates of a metric that cannot be registered. Returns
    /// `None` for a duplicate process metric, whose updates are ignored without being counted.
    #[cold]
    fn refused_handle(&self, kind: Kind, name: &str) -> Option<Arc<RefusedHandle>> {
        let registrar = &self.series.registrar;
        let is_ignored = kind != Kind::Histogram && registrar.is_duplicate_process_metric(name);
        (!is_ignored).then(|| Arc::new(RefusedHandle(registrar.clone())))
    }
}

impl SeriesStore {
    /// Finds or creates the handle of `key`. The `bool` is `true` if the metric is at its series
    /// limit, so that the handle belongs to a series that other keys share.
    fn find_or_register<M: NativeMetric>(
        &self,
        store: &HandleStore<M>,
        key: &impl Key,
    ) -> Option<(Arc<Stripe<M>>, bool)> {
        let bounds = match M::KIND {
            Kind::FloatHistogram | Kind::Summary => {
                let registry = self.registrar.registry.upgrade()?;
                let name = self.registrar.normalized_name(key.name());
                Some(self.compat.get()?.buckets_of(M::KIND, &registry, &name)?)
            }
            _ => None,
        };
        let mut by_series = store.by_series.lock();
        // Another thread may have created the series while this thread waited for the lock.
        if let Some(handle) = store.find(key) {
            return Some((handle, false));
        }

        // A different key can name the same series, for example with its labels in another order.
        let name_and_labels =
            (key.name().to_owned(), self.registrar.sanitized_labels(M::KIND, key.labels()));
        if let Some(stored) = by_series.get_mut(&name_and_labels) {
            return Some((store.cached_stripe(stored), false));
        }

        let (name, labels, beyond_limit) = (key.name(), key.labels(), BeyondLimit::of(M::KIND));
        let resolved = self.registrar.find_or_register_slot(
            M::KIND,
            name,
            labels,
            &[],
            bounds,
            beyond_limit,
        )?;
        let is_overflow = resolved.is_overflow;
        let key = key.retained().into_any();
        let handle = Handle::new(key, resolved, self.registrar.clone(), self.needs_sweep.clone());
        if is_overflow {
            return Some((Arc::new(Stripe(handle)), true));
        }
        let stored = StoredHandle { handle, stripes: None, sweeps_kept: 0 };
        Some((store.cached_stripe(by_series.entry(name_and_labels).or_insert(stored)), false))
    }
}

impl<M: NativeMetric> HandleStore<M> {
    fn new() -> Self {
        HandleStore {
            cache: Cache::new(),
            by_series: ForkLock::default(),
            has_forgotten_totals: AtomicBool::new(false),
            has_logged: AtomicBool::new(false),
        }
    }

    /// Returns the calling thread's stripe, if `key` is in the cache.
    fn find(&self, key: &impl Key) -> Option<Arc<Stripe<M>>> {
        self.cache.with(key.hash(), |other| key.matches(other), |stripes| stripes.for_thread())
    }

    /// Adds a handle to the cache unless it is there, and returns the calling thread's stripe.
    fn cached_stripe(&self, stored: &mut StoredHandle<M>) -> Arc<Stripe<M>> {
        let StoredHandle { handle, stripes, .. } = stored;
        let stripes = stripes.get_or_insert_with(|| {
            let stripes = Stripes::new(handle.clone());
            self.cache.insert(handle.key.hash(), handle.key.clone(), stripes.clone());
            stripes
        });
        stripes.for_thread()
    }

    /// Logs once that totals were forgotten. A sweep cannot, because a logger may record metrics.
    fn log_forgotten_totals(&self) {
        if self.has_forgotten_totals.load(Ordering::Relaxed)
            && !self.has_logged.swap(true, Ordering::Relaxed)
        {
            let message = format!(
                "more than {MAX_EXPIRED_TOTALS} counters that are set with `absolute` have expired, \
                 so the oldest are forgotten, and lose an increase if they return; raise \
                 `idle_timeout`, or remove the labels whose values keep changing"
            );
            log_message(Level::Warn, message);
        }
    }

    /// Expires the series that have not been updated for `timeout`. Returns whether handles without
    /// a series may be left.
    ///
    /// The handle of a series that has expired or was unregistered is first removed from `cache`. A
    /// later sweep drops the handle if it has no other owner, and no total to continue from.
    fn sweep(&self, timeout: Option<Duration>, context: &SweepContext<'_>) -> bool {
        // The thread that holds the lock may be waiting for the current snapshot, so skip this
        // sweep instead of blocking.
        let Some(mut by_series) = self.by_series.try_lock() else { return true };
        let (mut kept_count, mut has_leftovers) = (0, false);
        by_series.retain(|_, stored| {
            let sweeps_kept = std::mem::take(&mut stored.sweeps_kept);
            if !stored.handle.advance_expiry(timeout, context) {
                return true;
            }
            if stored.stripes.take().is_some() {
                self.cache.remove(stored.handle.key.hash(), &stored.handle.key);
            } else if stored.handle.has_total() {
                stored.sweeps_kept = (sweeps_kept + 1).min(FORGOTTEN - 1);
                kept_count += 1;
            } else if stored.is_unused() {
                return false;
            }
            has_leftovers = true;
            true
        });

        if kept_count > MAX_EXPIRED_TOTALS {
            let mut kept =
                Vec::from_iter(by_series.values_mut().filter(|stored| stored.sweeps_kept > 0));
            kept.select_nth_unstable_by_key(MAX_EXPIRED_TOTALS, |stored| stored.sweeps_kept);
            for oldest in &mut kept[MAX_EXPIRED_TOTALS..] {
                if oldest.is_unused() {
                    oldest.sweeps_kept = FORGOTTEN;
                    self.has_forgotten_totals.store(true, Ordering::Relaxed);
                }
            }
            by_series.retain(|_, stored| stored.sweeps_kept != FORGOTTEN);
        }
        has_leftovers
    }
}

impl<M: NativeMetric> StoredHandle<M> {
    /// Whether the handle has neither another owner nor a series. The owners are counted first,
    /// because one of them could restore the series just before it lets go.
    fn is_unused(&self) -> bool {
        Arc::strong_count(&self.handle) == 1 && self.handle.is_expired()
    }
}

impl Sweep for SeriesStore {
    fn sweep(&self, context: &SweepContext<'_>) {
        let timeout = self.idle_timeout.get().copied();
        let is_due = self.needs_sweep.swap(false, Ordering::Relaxed);
        let mut is_due_again = is_due && self.gauges.sweep(None, context);
        if is_due || timeout.is_some() {
            let has_leftovers = self.counters.sweep(timeout, context)
                | self.histograms.sweep(timeout, context)
                | self.float_histograms.sweep(timeout, context)
                | self.summaries.sweep(timeout, context);
            is_due_again |= has_leftovers && timeout.is_none();
        }
        self.needs_sweep.fetch_or(is_due_again, Ordering::Relaxed);
    }
}
