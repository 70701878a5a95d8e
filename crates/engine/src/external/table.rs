//! Keeps track of which external series exist, and where their values are stored.
//!
//! An external series is counted in another library or process. A table shares the values of its
//! series with the snapshots, and each update replaces all of the values at once.

use super::value::ReportedBuckets;
use super::{SeriesKey, Update};
use crate::logging::{Level, log_message};
use crate::registry::external::{Cause, ExternalHandle, Refusal};
use crate::{Definition, Kind, Registry, WeakRegistry};
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_model::external::{Baseline, StoreIndex, ValueStore, Values};
use tachometer_model::layout::Start;

/// The number of successful updates that may omit a series, which then still resumes.
pub(super) const MAX_MISSED_UPDATES: u32 = 240;
/// The lowest value of [`Table::absent_limit`].
const MIN_ABSENT_LIMIT: usize = 10_000;

/// A map keyed by the bytes of a [`SeriesKey`].
pub(super) type ByKey<T> = HashMap<Box<[u8]>, T, foldhash::fast::RandomState>;

/// Where the values of a [`Table`] come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The values were counted from zero in this process. After a series ends, it is kept until a
    /// snapshot has included its last value.
    Collected,
    /// A callback of this process reports totals, which may include counts from before the series
    /// existed.
    Observed,
    /// The values were reported by another process.
    Scraped,
}

/// A set of external series whose values are replaced as a whole. Dropping the table removes its
/// series.
///
/// A change to the set of series waits for a snapshot that is in progress, so a
/// [`Sweep`](crate::adapter::Sweep) must not update or drop a table.
#[derive(Debug)]
pub struct Table {
    pub(super) registry: WeakRegistry,
    pub(super) origin: Origin,
    /// The values that snapshots read.
    pub(super) published: Arc<ValueStore>,
    pub(super) series: ByKey<Entry>,
    /// The cumulative series that were omitted, and that resume if they return.
    pub(super) interrupted: ByKey<InterruptedSeries>,
    /// The series of [earlier collectors](super::succession) that this update may resume.
    pub(super) inherited: ByKey<InterruptedSeries>,
    /// Whether a series can still resume after a successful update has omitted it. Another process
    /// or library may omit a series that it is still counting, for example if a collector fails.
    pub(super) resumes_omitted: bool,
    /// The most series that `interrupted` keeps after an update. It is at least the highest number
    /// of series so far, so that all of them can resume after an empty page.
    absent_limit: usize,
    has_logged_absent_limit: bool,
    /// The float histograms that are published as `_bucket`, `_sum` and `_count` series. Maps each
    /// name to the number of the last update that set the histogram.
    pub(super) split_histograms: HashMap<String, u64>,
    /// The histograms that are [converted](super::reshape) to the buckets of an existing metric.
    /// Maps each name to that metric's definition and the number of the last update that set the
    /// histogram.
    pub(super) reshaped_histograms: HashMap<String, (Arc<Definition>, u64)>,
    /// The unused indices among the published scalars.
    pub(super) free_scalars: Vec<usize>,
    /// The unused indices among the published histograms.
    pub(super) free_histograms: Vec<usize>,
    /// The number of updates that have begun.
    pub(super) update_number: u64,
    /// Whether the series that are added now may have been counting before the last snapshot.
    pub(super) has_earlier_totals: bool,
}

/// The state of one series of a table.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) kind: Kind,
    pub(super) reported: ReportedBuckets,
    pub(super) store_index: StoreIndex,
    /// The registry's handle for the series. `None` until the registry has accepted the series.
    pub(super) handle: Option<ExternalHandle>,
    /// The number of the last update that set the series.
    pub(super) update_number: u64,
    /// For a scalar that accumulates, the highest [total](super::ExternalValue::total) so far.
    pub(super) total: Option<f64>,
}

/// The last state of a cumulative series, from which it can be resumed.
#[derive(Debug)]
pub(super) struct InterruptedSeries {
    pub(super) kind: Kind,
    pub(super) reported: ReportedBuckets,
    pub(super) total: Option<f64>,
    /// The value of the last update, with which a reset is detected.
    pub(super) value: Baseline,
    /// The start of the series if it resumes, with the part of `value` that snapshots have had.
    pub(super) start: Start,
    /// See [`ExternalHandle::first_id`].
    pub(super) first_id: Option<u64>,
    /// The number of the last update that set the series.
    pub(super) update_number: u64,
    /// The number of successful updates that have not had the series.
    pub(super) missed_updates: u32,
}

impl InterruptedSeries {
    /// Returns the value up to which snapshots have counted the series. It is older than
    /// [`value`](InterruptedSeries::value) if the series was removed before the next snapshot.
    #[inline]
    pub(super) fn counted(&self) -> &Baseline {
        self.start.baseline().unwrap_or(&self.value)
    }
}

impl Entry {
    /// See [`ExternalHandle::is_evicted`].
    #[inline]
    pub(super) fn is_evicted(&self) -> bool {
        self.handle.as_ref().is_some_and(ExternalHandle::is_evicted)
    }

    /// Returns the state from which a later series can resume, or `None` if this series is not
    /// cumulative. The registry must have removed or ended the series.
    #[inline]
    pub(super) fn to_interrupted(&self, values: &Values) -> Option<InterruptedSeries> {
        let Entry { kind, reported, total, store_index, update_number, .. } = *self;
        if total.is_none() && matches!(store_index, StoreIndex::Scalar(_)) {
            return None;
        }
        let handle = self.handle.as_ref()?;
        let external = handle.value();
        let start = external.start.clone().without_time();
        let (start, first_id) = match external.last_value_in_snapshots() {
            // No snapshot has had a newer value, so what another form has counted still applies.
            Some(last) if start.resumed_from().is_some_and(|from| is_same(from, &last)) => {
                (start, Some(handle.first_id()))
            }
            Some(last) => (start.resumed(last), Some(handle.first_id())),
            None => (start, None),
        };
        let value = values.get(store_index);
        Some(InterruptedSeries {
            kind,
            reported,
            total,
            value,
            start,
            first_id,
            update_number,
            missed_updates: 0,
        })
    }
}

#[inline]
fn is_same(left: &Baseline, right: &Baseline) -> bool {
    match (left, right) {
        (Baseline::Float(left), Baseline::Float(right)) => left == right,
        (Baseline::Histogram(left), Baseline::Histogram(right)) => left == right,
        _ => false,
    }
}

impl Table {
    /// Creates an empty table in `registry`. The table does not keep the registry alive.
    #[inline]
    pub fn new(registry: &Registry, origin: Origin) -> Table {
        Table {
            registry: registry.downgrade(),
            origin,
            published: Arc::new(ValueStore::new(origin == Origin::Scraped)),
            series: ByKey::default(),
            interrupted: ByKey::default(),
            inherited: ByKey::default(),
            resumes_omitted: origin != Origin::Collected,
            absent_limit: MIN_ABSENT_LIMIT,
            has_logged_absent_limit: false,
            split_histograms: HashMap::new(),
            reshaped_histograms: HashMap::new(),
            free_scalars: Vec::new(),
            free_histograms: Vec::new(),
            update_number: 0,
            has_earlier_totals: false,
        }
    }

    /// Replaces all series by those that `fill` [sets](Update::set), and returns the refused
    /// series. A snapshot has all of the new values or none.
    ///
    /// All series of a float histogram have the same bounds. If the series of one metric have
    /// different bounds, in this table or between tables, the metric is published as `_bucket`,
    /// `_sum` and `_count` series instead.
    ///
    /// A histogram may have the same name as an existing histogram that is of another kind, or that
    /// the application registered. It is then converted to the existing histogram's buckets, or
    /// refused if it does not know its counts in those.
    ///
    /// The first update that has to split or convert a histogram in this way calls `fill` twice.
    pub fn update(&mut self, fill: impl Fn(&mut Update<'_>)) -> Vec<Refusal> {
        let mut refusals = self.run_update(&fill);
        if refusals
            .iter()
            .any(|refusal| matches!(refusal.cause, Cause::Bounds | Cause::BucketLayout))
        {
            refusals = self.run_update(&fill);
        }
        self.forget_absent_series();
        self.split_histograms.retain(|_, update_number| *update_number == self.update_number);
        self.reshaped_histograms
            .retain(|_, (_, update_number)| *update_number == self.update_number);
        refusals
    }

    /// Forgets the interrupted series that can no longer resume after a successful update.
    #[inline]
    fn forget_absent_series(&mut self) {
        if !self.resumes_omitted {
            self.interrupted = ByKey::default();
            return;
        }
        self.interrupted.retain(|_, series| {
            series.missed_updates += 1;
            series.missed_updates <= MAX_MISSED_UPDATES
        });
        self.absent_limit = self.absent_limit.max(self.series.len());
        let limit = self.absent_limit;
        if self.interrupted.len() > limit {
            let mut absent = Vec::from_iter(self.interrupted.drain());
            absent.select_nth_unstable_by_key(limit, |(_, series)| series.missed_updates);
            self.interrupted.extend(absent.into_iter().take(limit));
            if !std::mem::replace(&mut self.has_logged_absent_limit, true) {
                let message = format!(
                    "more than {limit} series have disappeared from a source or collector recently, \
                     so the oldest are forgotten, and are new series if they return; remove \
                     the labels whose values keep changing"
                );
                log_message(Level::Warn, message);
            }
        }
        self.interrupted.shrink_to(2 * self.interrupted.len());
    }

    /// Removes all series except those that `fill` sets, for use when the other values cannot be
    /// read. The next update resumes the counters and histograms, so that their earlier values are
    /// not counted again.
    pub fn interrupt(&mut self, fill: impl Fn(&mut Update<'_>)) {
        self.run_update(&fill);
    }

    /// Returns the number of series.
    #[inline]
    pub fn len(&self) -> usize {
        self.series.len()
    }

    /// Returns `true` if there are no series.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.series.is_empty()
    }

    /// Returns `true` if the last update has set this series, and the registry has accepted it.
    #[inline]
    pub fn contains(&self, key: SeriesKey<'_>) -> bool {
        let mut bytes = Vec::new();
        key.encode_into(&mut bytes);
        self.series.contains_key(&bytes[..])
    }

    #[inline]
    fn run_update(&mut self, fill: &dyn Fn(&mut Update<'_>)) -> Vec<Refusal> {
        let mut update = Update::begin(self);
        fill(&mut update);
        update.finish()
    }

    /// Ends all series. The next snapshot is the last to include them, and the table must not be
    /// updated again.
    #[inline]
    pub(crate) fn end(&mut self) {
        let handles: Vec<_> = self.series.drain().filter_map(|(_, entry)| entry.handle).collect();
        if let Some(registry) = self.registry.upgrade() {
            registry.end_external(&Vec::from_iter(&handles));
        }
    }

    /// Removes all series at once, even if no snapshot has included their values.
    #[inline]
    pub(crate) fn discard(&mut self) {
        let mut handles = Vec::new();
        for entry in std::mem::take(&mut self.series).into_values() {
            self.free(entry.store_index);
            handles.extend(entry.handle);
        }
        if !handles.is_empty()
            && let Some(registry) = self.registry.upgrade()
        {
            registry.replace_external(&Vec::from_iter(&handles), Vec::new(), || ());
        }
    }

    /// Makes `store_index` available to a new series.
    #[inline]
    pub(super) fn free(&mut self, store_index: StoreIndex) {
        match store_index {
            StoreIndex::Scalar(index) => self.free_scalars.push(index),
            StoreIndex::Histogram(index) => self.free_histograms.push(index),
        }
    }
}

impl Drop for Table {
    #[inline]
    fn drop(&mut self) {
        self.discard();
    }
}
