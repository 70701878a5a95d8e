//! Storage for external series, whose values come from another library or process.
//!
//! The values of one source, such as one scrape target, are stored together in a [`ValueStore`].

use crate::HistogramSnapshot;
pub use crate::layout::Baseline;
use crate::layout::Start;
use once_cell::race::OnceBox;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_kernel::sync::ArcSwap;
use tachometer_support::sync::{ForkLock, Mutex};

/// The name of the gauge that holds the time of a source's last scrape, in seconds since the Unix
/// epoch. The history uses that time as the timestamp of the source's samples.
pub const SCRAPE_TIME: &str = "scrape_timestamp_seconds";
/// The label of [`SCRAPE_TIME`] that names the source. The gauge's other labels are those that the
/// source adds to all of its series.
pub const SCRAPE_TIME_SOURCE: &str = "scrape_source";

/// The value of [`ExternalSeries::last_read_fingerprint`] until a snapshot has read the series. A
/// real fingerprint is unlikely to equal it: no histogram has this version, and as an `f64` these
/// bits are an unusual NaN.
pub const UNREAD: u64 = u64::MAX;

/// The position of a value in a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreIndex {
    /// An index in [`Values::scalars`].
    Scalar(usize),
    /// An index in [`Values::histograms`].
    Histogram(usize),
}

/// The special meaning of an external series, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// An ordinary series.
    Plain,
    /// The `_sum` of a summary or histogram, which is cumulative although it can fall.
    SummarySum,
    /// The gauge [`SCRAPE_TIME`].
    ScrapeTime,
}

/// The location and state of an external series' value.
#[derive(Debug)]
pub struct ExternalSeries {
    /// The store that holds the value.
    pub store: Arc<ValueStore>,
    /// A copy of `store` from when the series was removed from its source. Once set, the copy is
    /// read instead of `store`, so later updates of the source do not change the final value.
    pub frozen_store: OnceBox<ValueStore>,
    /// The scalar bits or the histogram version that the latest snapshot read, or [`UNREAD`].
    pub last_read_fingerprint: AtomicU64,
    /// The histogram that the latest snapshot read.
    last_read_histogram: Mutex<Option<Arc<HistogramSnapshot>>>,
    /// The position of the value in the store.
    pub index: StoreIndex,
    /// The special meaning of the series, if any.
    pub role: Role,
    /// How the series began.
    pub start: Start,
    /// If the series resumes, the ID of its registration before the first interruption.
    pub resumed_id: Option<u64>,
}

impl ExternalSeries {
    /// Creates a series that no snapshot has read yet.
    pub fn new(
        store: Arc<ValueStore>,
        index: StoreIndex,
        role: Role,
        start: Start,
    ) -> ExternalSeries {
        ExternalSeries {
            store,
            frozen_store: OnceBox::new(),
            last_read_fingerprint: AtomicU64::new(UNREAD),
            last_read_histogram: Mutex::default(),
            index,
            role,
            start,
            resumed_id: None,
        }
    }
}

/// The values of the external series of one source, which are replaced all at once.
pub struct ValueStore {
    values: Current,
}

enum Current {
    Local(ArcSwap<Values>),
    /// A store to an `ArcSwap` visits every thread that has used one, and each source has a thread, so the
    /// cost of polling would be quadratic. The lock is held only to copy or replace the pointer.
    Scraped(ForkLock<Arc<Values>>),
}

/// The contents of a store. An update must not shorten either list.
#[derive(Clone, Debug, Default)]
pub struct Values {
    /// The values of counters and gauges, in the exported unit.
    pub scalars: Vec<f64>,
    /// The histograms, each with its version.
    pub histograms: Vec<VersionedHistogram>,
}

impl Values {
    /// Returns the value at `index`.
    pub fn get(&self, index: StoreIndex) -> Baseline {
        match index {
            StoreIndex::Scalar(index) => Baseline::Float(self.scalars[index]),
            StoreIndex::Histogram(index) => {
                Baseline::Histogram(self.histograms[index].histogram.clone())
            }
        }
    }
}

/// A histogram with a version number, which is unique among all states of all histograms.
#[derive(Clone, Debug)]
pub struct VersionedHistogram {
    /// The values.
    pub histogram: Arc<HistogramSnapshot>,
    /// Changes whenever the values do.
    pub version: u64,
}

impl VersionedHistogram {
    /// Gives `histogram` a new version.
    pub fn new(histogram: Arc<HistogramSnapshot>) -> VersionedHistogram {
        // Start at 2⁶³ to avoid the versions of the histograms that the engine records itself,
        // which count up from zero.
        static NEXT_VERSION: AtomicU64 = AtomicU64::new(1 << 63);
        // Relaxed: the version only has to be unique.
        VersionedHistogram { histogram, version: NEXT_VERSION.fetch_add(1, Ordering::Relaxed) }
    }
}

impl std::fmt::Debug for ValueStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ValueStore").finish_non_exhaustive()
    }
}

impl ValueStore {
    /// Creates an empty store. `is_scraped` is `true` if its values come from another process.
    pub fn new(is_scraped: bool) -> ValueStore {
        if is_scraped {
            ValueStore { values: Current::Scraped(ForkLock::default()) }
        } else {
            ValueStore { values: Current::Local(ArcSwap::default()) }
        }
    }

    /// Whether the values were read from another process.
    pub fn is_scraped(&self) -> bool {
        matches!(self.values, Current::Scraped(_))
    }

    /// Returns the store that holds the value of a series.
    pub fn of(external: &ExternalSeries) -> &ValueStore {
        external.frozen_store.get().unwrap_or(&external.store)
    }

    /// Returns the current values.
    pub fn values(&self) -> Arc<Values> {
        match &self.values {
            Current::Local(current) => current.load_full(),
            Current::Scraped(current) => Arc::clone(&current.lock()),
        }
    }

    /// Replaces all values.
    pub fn set(&self, values: Values) {
        let mut values = Arc::new(values);
        match &self.values {
            Current::Local(current) => current.store(values),
            // The old values are freed after the lock is released.
            Current::Scraped(current) => std::mem::swap(&mut *current.lock(), &mut values),
        }
    }
}

// Accesses to `last_read_fingerprint` are `Relaxed`. At worst, a stale value keeps an ended series
// for one more snapshot. A thread that holds the lock under which snapshots are taken never sees a
// stale value.
impl ExternalSeries {
    /// Returns a number that changes whenever the series' value does.
    fn fingerprint_in(&self, values: &Values) -> u64 {
        match self.index {
            StoreIndex::Scalar(index) => values.scalars[index].to_bits(),
            StoreIndex::Histogram(index) => values.histograms[index].version,
        }
    }

    /// For a series that has ended, returns the last value that snapshots have of it, or of the
    /// series that it resumes. A later value that no snapshot read has not been counted by anyone.
    pub fn last_value_in_snapshots(&self) -> Option<Baseline> {
        if let Some(frozen) = self.frozen_store.get() {
            // One more snapshot reads this value.
            return Some(frozen.values().get(self.index));
        }
        match (self.last_read_fingerprint.load(Ordering::Relaxed), self.index) {
            (UNREAD, _) => self.start.resumed_from().cloned(),
            (bits, StoreIndex::Scalar(_)) => Some(Baseline::Float(f64::from_bits(bits))),
            _ => self.last_read_histogram.lock().clone().map(Baseline::Histogram),
        }
    }

    /// If no snapshot has read the current value, keeps that value in
    /// [`frozen_store`](ExternalSeries::frozen_store) and returns `true`.
    pub fn freeze_if_unread(&self) -> bool {
        let values = self.store.values();
        let is_unread =
            self.last_read_fingerprint.load(Ordering::Relaxed) != self.fingerprint_in(&values);
        if is_unread {
            let copy = || Box::new(ValueStore { values: Current::Local(ArcSwap::new(values)) });
            self.frozen_store.get_or_init(copy);
        }
        is_unread
    }

    /// Returns the value of a counter or a gauge.
    pub fn scalar(&self) -> Option<f64> {
        let StoreIndex::Scalar(index) = self.index else { return None };
        Some(ValueStore::of(self).values().scalars[index])
    }

    /// Replaces the value of a counter or a gauge. The series must have ended, so that its store
    /// has no other writer.
    pub fn set_scalar(&self, value: f64) {
        let StoreIndex::Scalar(index) = self.index else { return };
        let store = ValueStore::of(self);
        let mut values = Values::clone(&store.values());
        values.scalars[index] = value;
        store.set(values);
    }

    /// Adds the value of `other` to that of this series. Both series must have ended, so that their
    /// stores have no other writer.
    pub fn add(&self, other: &ExternalSeries) {
        let store = ValueStore::of(self);
        let other_values = ValueStore::of(other).values();
        let mut values = Values::clone(&store.values());
        match (self.index, other.index) {
            (StoreIndex::Scalar(to), StoreIndex::Scalar(from)) => {
                values.scalars[to] += other_values.scalars[from]
            }
            (StoreIndex::Histogram(to), StoreIndex::Histogram(from)) => {
                let mut sum = HistogramSnapshot::clone(&values.histograms[to].histogram);
                // Cannot fail: the series of a family have the same precision and unit.
                let _ = sum.merge(&other_values.histograms[from].histogram);
                values.histograms[to] = VersionedHistogram::new(Arc::new(sum));
            }
            _ => {}
        }
        store.set(values);
    }
}

/// Reads stores for one snapshot. Each store is loaded only once, so that the snapshot never mixes
/// values from before and after an update of the store.
#[derive(Debug, Default)]
pub struct StoreReader(HashMap<*const ValueStore, Arc<Values>>);

impl StoreReader {
    /// Returns the values of the series' store, and marks the series as read.
    pub fn values(&mut self, external: &ExternalSeries) -> &Values {
        let store = ValueStore::of(external);
        let values = self.0.entry(std::ptr::from_ref(store)).or_insert_with(|| store.values());
        let fingerprint = external.fingerprint_in(values);
        if let StoreIndex::Histogram(index) = external.index
            && external.last_read_fingerprint.load(Ordering::Relaxed) != fingerprint
        {
            *external.last_read_histogram.lock() = Some(values.histograms[index].histogram.clone());
        }
        external.last_read_fingerprint.store(fingerprint, Ordering::Relaxed);
        values
    }
}
