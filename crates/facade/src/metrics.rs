//! A recorder for the `metrics` crate: every crate that uses `counter!`, `gauge!` and `histogram!` records into the engine.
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
//! # What becomes what
//!
//! | there | here |
//! |---|---|
//! | counter | [`Counter`]; `absolute` adds what is missing to the largest value so far, so use it or `increment` on a counter, not both |
//! | gauge | [`Gauge`] |
//! | histogram described in seconds, milli-, micro- or nanoseconds, or that ends in `_seconds` | [`Histogram`] in nanoseconds, rounded to the nearest, exported in seconds |
//! | histogram described in bytes (kibibytes and so on), or that ends in `_bytes` | in bytes |
//! | histogram described as a count, or that ends in `_ns` or `_nanoseconds` | in whole numbers |
//! | any other histogram | in billionths, up to 18 billion; larger values are refused. Snapshots have it in [billionths](tachometer_engine::Unit::Billionths) even if all values are whole |
//!
//! Names: characters that Prometheus does not know become `_` (`http.server` is `http_server`); of two names that then read
//! the same the second gets a hash of its own text behind it; a histogram with a unit ends in that unit (`latency_ms`, in
//! milliseconds, is `latency_seconds`). Labels: likewise; leading underscores become one, `le` of a histogram becomes
//! `exported_le`, of two that read the same the later wins, values and names are cut at the [limits](tachometer_limits). A
//! label with an empty value is the same as no label. A counter's or a gauge's name and value stay as they are, whatever the unit.
//!
//! A metric is described before its first use; what is said later changes nothing.
//!
//! # What cannot be recorded
//!
//! `tachometer_facade_refused_total{facade="metrics"}` counts it, by reason: `conflict`, each record of a metric that is
//! something else already (a gauge under a counter's name); `value`, each that a histogram cannot hold (below zero,
//! infinite, not a number, too large); `limit`, each time that a series was asked for beyond a metric's [limit](Recorder::limit), which
//! then is its series `overflow="true"`.
//!
//! # Cost
//!
//! A handle that is kept: a counter's `increment` is [`Counter::add`](tachometer_engine::Counter::add) behind a virtual call. A macro
//! looks the handle up in a table of the thread's own, by the address of its key where that is a `static`, else by its text,
//! without lock or allocation, and raises and lowers the handle's number of owners. A series beyond the limit takes a lock.

mod handle;
mod table;

use super::cache::Cache;
use super::names::{Measure, Names, clean_labels};
use handle::{Handle, Refused};
use metrics::{Key, KeyName, Label, Metadata, SharedString, Unit};
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, TryLockError};
use std::time::Duration;
use table::Remembered;
use tachometer_engine::inside::{Generation, Sweep};
use tachometer_engine::{Counter, Error, Gauge, Histogram, Kind, Registry};

/// Records into a [`Registry`] what the macros of the `metrics` crate are told; see the [module](self).
#[derive(Debug)]
pub struct Recorder {
    /// Unique in the process.
    id: u64,
    series: Arc<Series>,
}

/// The series of a recorder.
#[derive(Debug)]
struct Series {
    names: Arc<Names>,
    idle: OnceLock<Duration>,
    counters: Shelf<Counter>,
    gauges: Shelf<Gauge>,
    histograms: Shelf<Histogram>,
}

/// The handles of one type of metric.
#[derive(Debug)]
struct Shelf<M> {
    /// Each series by the key that created it.
    cache: Cache<Key, Arc<Handle<M>>>,
    /// Each series by its canonical key, so that all ways of writing it share a handle. Locked to make a series.
    kept: Mutex<HashMap<Key, Kept<M>>>,
}

#[derive(Debug)]
struct Kept<M> {
    /// `None` only during a sweep.
    handle: Option<Arc<Handle<M>>>,
    cached: bool,
}

impl Recorder {
    /// A recorder into `registry`.
    ///
    /// # Errors
    /// The recorder's own metrics cannot be registered there.
    pub fn new(registry: &Registry) -> Result<Recorder, Error> {
        static IDS: AtomicU64 = AtomicU64::new(0);
        let series = Series {
            names: Arc::new(Names::new(registry, "metrics")?),
            idle: OnceLock::new(),
            counters: Shelf::new(),
            gauges: Shelf::new(),
            histograms: Shelf::new(),
        };
        // Relaxed: only unique.
        Ok(Recorder { id: IDS.fetch_add(1, Ordering::Relaxed), series: Arc::new(series) })
    }

    /// Sets how many series each metric may have; [`DEFAULT_FAMILY_LIMIT`](tachometer_engine::limits::DEFAULT_FAMILY_LIMIT) unless
    /// set.
    pub fn limit(self, series: usize) -> Self {
        self.series.names.set_limit(series);
        self
    }

    /// Lets counters and histograms go from the pages that nothing was recorded in for this long, by the engine's clock. To be
    /// called before the first metric is recorded, and once. Gauges stay: what one shows, a limit or open connections, holds
    /// until it is told otherwise.
    ///
    /// The next record brings the series back, from zero, also through a handle that somebody kept all the while: no record
    /// is lost. A series that is gone makes room under the [limit](Recorder::limit). It goes between two and three
    /// generations after its time, so the timeout should be several intervals of the engine. One that has a handle of the
    /// program's own too ([`Registry::counter`]), or that another recorder has, stays.
    ///
    /// Cost: none for series that are in use. Each generation looks at each of them.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Engine, ManualClock, Registry, facade::metrics::Recorder};
    /// let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    /// let recorder = Recorder::new(&registry)?.idle_timeout(Duration::from_secs(60));
    /// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    /// let kept = metrics::with_local_recorder(&recorder, || metrics::counter!("jobs_total"));
    /// kept.increment(5);
    /// for _ in 0..5 {
    ///     engine.refresh();
    ///     clock.advance(Duration::from_secs(60));
    /// }
    /// assert!(engine.refresh().counter("jobs_total").is_err(), "gone");
    /// kept.increment(1);
    /// assert_eq!(engine.refresh().counter("jobs_total")?, 1);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn idle_timeout(self, idle: Duration) -> Self {
        let registry = self.series.names.registry.upgrade();
        if let Some(registry) = registry.filter(|_| self.series.idle.set(idle).is_ok()) {
            let series: Arc<dyn Sweep> = self.series.clone();
            registry.sweep_by(Arc::downgrade(&series));
        }
        self
    }

    /// Makes this the recorder of the whole process, for good.
    ///
    /// # Errors
    /// The process has one already.
    #[inline]
    pub fn install(self) -> Result<(), Error> {
        metrics::set_global_recorder(self).map_err(|_| Error::InvalidSetting {
            setting: "recorder",
            reason: "the process has a recorder already; install one, and first thing in main()"
                .to_owned(),
        })
    }

    /// The handle of `key`; `None` if its name has another type.
    #[inline(always)]
    fn handle<M: Remembered>(&self, shelf: &Shelf<M>, key: &Key) -> Option<Arc<Handle<M>>> {
        table::find(self.id, key).or_else(|| self.learn(shelf, key))
    }

    /// As `handle`, for a key that is not in the thread's table.
    #[cold]
    #[inline(never)]
    fn learn<M: Remembered>(&self, shelf: &Shelf<M>, key: &Key) -> Option<Arc<Handle<M>>> {
        let known = shelf.cache.with(key.get_hash(), |other| other == key, Arc::clone);
        let (handle, overflow) = match known {
            Some(handle) => (handle, false),
            None => self.series.make(shelf, key)?,
        };
        if !overflow {
            table::remember(self.id, key, &handle);
        }
        Some(handle)
    }
}

impl Series {
    /// Finds or makes the handle of `key`. Also returns whether it is the overflow series.
    fn make<M: Remembered>(&self, shelf: &Shelf<M>, key: &Key) -> Option<(Arc<Handle<M>>, bool)> {
        let mut kept = shelf.kept.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(made) = shelf.cache.with(key.get_hash(), |other| other == key, Arc::clone) {
            return Some((made, false));
        }
        let labels = key.labels().map(|label| (label.key(), label.value()));
        let clean = clean_labels(M::KIND, labels.clone()).into_iter();
        let clean: Vec<_> = clean.map(|(name, value)| Label::new(name, value)).collect();
        let canonical = Key::from_parts(key.name().to_owned(), clean);
        if let Some(Kept { handle: Some(handle), cached }) = kept.get_mut(&canonical) {
            if !std::mem::replace(cached, true) {
                shelf.cache.insert(handle.key.get_hash(), handle.key.clone(), handle.clone());
            }
            return Some((handle.clone(), false));
        }
        let made = self.names.bound(M::KIND, key.name(), labels)?;
        let overflow = made.overflow;
        let key = key.to_retained();
        let handle = Arc::new(Handle::new(key.clone(), made, self.names.clone()));
        if !overflow {
            shelf.cache.insert(key.get_hash(), key, handle.clone());
            kept.insert(canonical, Kept { handle: Some(handle.clone()), cached: true });
        }
        Some((handle, overflow))
    }
}

impl<M: Remembered> Shelf<M> {
    fn new() -> Self {
        Shelf { cache: Cache::new(), kept: Mutex::default() }
    }

    /// Releases idle series, and drops those that are gone and have no other owner.
    fn sweep(&self, idle: Duration, generation: &Generation<'_>) {
        let mut kept = match self.kept.try_lock() {
            Ok(kept) => kept,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            // The owner of the lock may be waiting for the cutter, which runs this: try again after the next generation.
            Err(TryLockError::WouldBlock) => return,
        };
        kept.retain(|_, known| {
            let Some(handle) = known.handle.take() else { return false };
            if !handle.step(idle, generation) {
                known.handle = Some(handle);
            } else if std::mem::take(&mut known.cached) {
                self.cache.remove(handle.key.get_hash(), &handle.key);
                known.handle = Some(handle);
            } else {
                // No longer in the cache, so no thread's table can get it again.
                known.handle = match Arc::try_unwrap(handle) {
                    Ok(last) => (!last.is_gone()).then(|| Arc::new(last)),
                    Err(handle) => Some(handle),
                };
            }
            known.handle.is_some()
        });
    }
}

impl Sweep for Series {
    fn sweep(&self, generation: &Generation<'_>) {
        let Some(&idle) = self.idle.get() else { return };
        self.counters.sweep(idle, generation);
        self.histograms.sweep(idle, generation);
    }
}

/// The methods of one type of metric. Only histograms make use of a unit.
macro_rules! methods {
    ($describe:ident $register:ident $metric:ident $shelf:ident) => {
        fn $describe(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
            let names = &self.series.names;
            names.describe(Kind::$metric, name.as_str(), &help, unit.map(measure));
        }

        #[inline]
        fn $register(&self, key: &Key, _: &Metadata<'_>) -> metrics::$metric {
            match self.handle(&self.series.$shelf, key) {
                Some(handle) => metrics::$metric::from_arc(handle),
                None => {
                    let conflict = self.series.names.refused.conflict.clone();
                    metrics::$metric::from_arc(Arc::new(Refused(conflict)))
                }
            }
        }
    };
}

impl metrics::Recorder for Recorder {
    methods! { describe_counter register_counter Counter counters }
    methods! { describe_gauge register_gauge Gauge gauges }
    methods! { describe_histogram register_histogram Histogram histograms }
}

fn measure(unit: Unit) -> Measure {
    match unit {
        Unit::Seconds => Measure::time(1e9),
        Unit::Milliseconds => Measure::time(1e6),
        Unit::Microseconds => Measure::time(1e3),
        Unit::Nanoseconds => Measure::time(1.0),
        Unit::Tebibytes => Measure::size((1_u64 << 40) as f64),
        Unit::Gibibytes => Measure::size((1_u64 << 30) as f64),
        Unit::Mebibytes => Measure::size((1_u64 << 20) as f64),
        Unit::Kibibytes => Measure::size(1024.0),
        Unit::Bytes => Measure::size(1.0),
        Unit::Count => Measure::PLAIN,
        _ => Measure::FRACTION,
    }
}
