//! A standalone metric, with one series or with a map of them.

use super::bucketing::shared_buckets;
use super::inclusion::InclusionState;
use super::series::Series;
use crate::Labels as _;
use crate::record::float::buckets::ExactBuckets;
use crate::record::label_values::with_packed;
use crate::registry::dynamic::key::{Packed, are_short, hash_of, is_key, is_short_key};
use crate::registry::standalone::EndReason;
use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use tachometer_kernel::locks;
use tachometer_kernel::record::{Access, FastAccess, InUpdate};
use tachometer_kernel::sync::reentrancy::{BusyMutexGuard, lock};
use tachometer_kernel::table::Table;
use tachometer_model::histogram::float::cell_count;

/// The type of value that the series of a metric store.
#[derive(Clone, Debug, PartialEq)]
pub enum Type {
    /// A `u64` counter.
    Counter,
    /// An `f64` counter.
    FloatCounter,
    /// An `f64` gauge.
    Gauge,
    /// An `i64` gauge.
    SignedGauge,
    /// A `u64` gauge.
    UnsignedGauge,
    /// A histogram with these upper bucket bounds, in ascending order and without `+Inf`.
    Histogram(Vec<f64>),
}

impl Type {
    /// Converts the [bits](Series::bits) of a series to a number.
    #[inline]
    pub fn number(&self, bits: u64) -> f64 {
        match self {
            Type::Counter | Type::UnsignedGauge => bits as f64,
            Type::SignedGauge => bits as i64 as f64,
            Type::FloatCounter | Type::Gauge | Type::Histogram(_) => f64::from_bits(bits),
        }
    }

    #[inline]
    pub(super) fn is_gauge(&self) -> bool {
        matches!(self, Type::Gauge | Type::SignedGauge | Type::UnsignedGauge)
    }

    /// Whether the first slot of a series accumulates an `f64`: a counter's total or a histogram's
    /// sum.
    pub(super) fn has_float_cell(&self) -> bool {
        matches!(self, Type::FloatCounter | Type::Histogram(_))
    }

    /// The number of storage slots of one series. Each slot holds one 64-bit word.
    pub(super) fn slot_count(&self) -> usize {
        match self {
            Type::Histogram(bounds) => cell_count(bounds),
            _ => 1,
        }
    }
}

/// The state that all series of one metric share.
pub(super) struct MetricState {
    pub(super) buckets: Arc<ExactBuckets>,
    /// Whether a registry has ever included one of the series, which may then have HDR buckets.
    /// Relaxed: it is only a hint for handles to reload their series' HDR slot.
    pub(super) is_included: AtomicBool,
    pub(super) value_type: Type,
    /// A value that the creator of the metric supplied; see [`Series::attachment`].
    pub(super) attachment: Box<dyn Any + Send + Sync>,
    /// One entry for each registry that includes the metric. The lock also orders all changes to
    /// the metric's set of series.
    inclusions: Mutex<Vec<Arc<InclusionState>>>,
}

crate::debug! { MetricState { value_type } }

impl MetricState {
    fn new(value_type: Type, attachment: Box<dyn Any + Send + Sync>) -> Arc<MetricState> {
        let bounds = if let Type::Histogram(bounds) = &value_type { &bounds[..] } else { &[] };
        let buckets = shared_buckets(bounds);
        let (is_included, inclusions) = Default::default();
        Arc::new(MetricState { value_type, buckets, is_included, attachment, inclusions })
    }

    /// Locks the list of inclusions.
    pub(super) fn lock_inclusions(&self) -> LockedInclusions<'_> {
        let list = lock(&self.inclusions);
        LockedInclusions {
            _registries: list.iter().filter_map(|inclusion| inclusion.registry.upgrade()).collect(),
            list,
        }
    }
}

/// The locked inclusions of a metric.
pub(super) struct LockedInclusions<'a> {
    pub(super) list: BusyMutexGuard<'a, Vec<Arc<InclusionState>>>,
    /// Keeps the inclusions' registries alive until the lock is released, because the destructor of
    /// a registry takes that lock.
    _registries: Vec<crate::Registry>,
}

/// The series of a metric.
#[derive(Clone, Debug)]
pub enum Metric {
    /// A single series, which may belong to a map.
    One(Arc<Series>),
    /// A series for each combination of label values.
    Many(Arc<SeriesMap>),
}

impl Metric {
    /// Creates a series with the label values `values`. `attachment` is any value that the caller
    /// wants to retrieve later with [`Series::attachment`]. Its destructor must not use tachometer.
    pub fn new_series(
        value_type: Type,
        attachment: impl Any + Send + Sync,
        values: &[impl AsRef<str>],
    ) -> Arc<Series> {
        locks::reclaim_if_due();
        let metric = MetricState::new(value_type, Box::new(attachment));
        with_packed(values, |values| Arc::new(Series::new(&metric, values)))
    }

    /// Returns the series that exist now, in no particular order.
    pub fn series(&self) -> Vec<Arc<Series>> {
        match self {
            Metric::One(series) => vec![series.clone()],
            Metric::Many(map) => map.table.to_vec(),
        }
    }

    pub(super) fn state(&self) -> &MetricState {
        match self {
            Metric::One(series) => &series.metric,
            Metric::Many(map) => &map.metric,
        }
    }
}

/// A map from label values to series. There is no limit on the number of series.
#[derive(Debug)]
pub struct SeriesMap {
    table: Table<Series>,
    metric: Arc<MetricState>,
}

// A panic cannot leave the map half changed, because no application code runs during a change.
impl std::panic::UnwindSafe for SeriesMap {}
impl std::panic::RefUnwindSafe for SeriesMap {}

impl SeriesMap {
    /// Creates an empty map. See [`Metric::new_series`] for `attachment`.
    pub fn new(value_type: Type, attachment: impl Any + Send + Sync) -> SeriesMap {
        SeriesMap {
            table: Table::new(),
            metric: MetricState::new(value_type, Box::new(attachment)),
        }
    }

    /// Returns the series of `values`, if it exists. This takes no lock.
    #[inline(always)]
    pub fn get(&self, values: &[impl AsRef<str>]) -> Option<Arc<Series>> {
        // Use arrays for the common lengths, so that the lookup can keep the values in registers.
        // The length is nearly always a constant, which leaves one call.
        match values.len() {
            1 => self.get_array::<1>(values.first_chunk()?),
            2 => self.get_array::<2>(values.first_chunk()?),
            3 => self.get_array::<3>(values.first_chunk()?),
            4 => self.get_array::<4>(values.first_chunk()?),
            5 => self.get_array::<5>(values.first_chunk()?),
            6 => self.get_array::<6>(values.first_chunk()?),
            _ => self.get_slice(values),
        }
    }

    /// Looks up short values itself. That path makes no call, so it saves few registers.
    #[inline(never)]
    fn get_array<const N: usize>(&self, values: &[impl AsRef<str>; N]) -> Option<Arc<Series>> {
        let texts = values.each_ref().map(AsRef::as_ref);
        if are_short(texts)
            && let Some(access) = FastAccess::try_enter()
        {
            let mut values = [Packed::short_text(""); N];
            for (value, text) in values.iter_mut().zip(&texts) {
                *value = Packed::short_text(text);
            }
            return self.table.get_arc(
                &access,
                hash_of(&values),
                #[inline(always)]
                |series| is_short_key(&series.key, &values),
            );
        }
        self.get_any_array(texts)
    }

    #[inline(never)]
    fn get_any_array<const N: usize>(&self, texts: [&str; N]) -> Option<Arc<Series>> {
        let values = <[&str; N]>::key(&texts);
        match FastAccess::try_enter() {
            Some(access) => self.find(&access, hash_of(values.as_ref()), values.as_ref()),
            None => self.get_slice(&texts),
        }
    }

    #[inline(never)]
    fn get_slice(&self, values: &[impl AsRef<str>]) -> Option<Arc<Series>> {
        with_packed(values, |values| match FastAccess::try_enter() {
            Some(access) => self.find(&access, hash_of(values), values),
            None => self.find(&Access::enter(), hash_of(values), values),
        })
    }

    #[inline(always)]
    fn find(
        &self,
        access: &impl InUpdate,
        hash: u64,
        values: &[Packed<'_>],
    ) -> Option<Arc<Series>> {
        self.table.get_arc(
            access,
            hash,
            #[inline(always)]
            |series| is_key(&series.key, values),
        )
    }

    /// Returns the series of `values`. The caller holds the lock of the metric's inclusions.
    fn find_locked(&self, values: &[&str]) -> Option<Arc<Series>> {
        with_packed(values, |values| {
            self.table.find(hash_of(values), |series| is_key(&series.key, values))
        })
    }

    /// Returns the series of `values`, and creates it if necessary.
    pub fn get_or_create(&self, values: &[&str]) -> Arc<Series> {
        locks::reclaim_if_due();
        let inclusions = self.metric.lock_inclusions();
        self.find_locked(values).unwrap_or_else(|| {
            let series = Arc::new(with_packed(values, |values| Series::new(&self.metric, values)));
            // Register the series first, so that no snapshot contains an update of an unregistered
            // series.
            for inclusion in inclusions.list.iter() {
                inclusion.add(&series, false);
            }
            self.table.insert(series.clone());
            series
        })
    }

    /// Removes the series of `values`, and returns whether it existed. Its handles keep working.
    pub fn remove(&self, values: &[&str]) -> bool {
        self.remove_found(EndReason::Removed, || Vec::from_iter(self.find_locked(values))) > 0
    }

    /// Removes all series.
    pub fn clear(&self) {
        self.remove_found(EndReason::Cleared, || self.table.to_vec());
    }

    /// Removes the series that `find` returns, ends them in each registry, and returns how many
    /// there were.
    fn remove_found(&self, reason: EndReason, find: impl FnOnce() -> Vec<Arc<Series>>) -> usize {
        let inclusions = self.metric.lock_inclusions();
        let removed = find();
        for series in &removed {
            self.table.remove(series);
            series.is_removed.store(true, Ordering::Relaxed);
            for inclusion in inclusions.list.iter() {
                inclusion.end(series, reason);
            }
        }
        drop(inclusions);
        locks::reclaim_if_due();
        removed.len()
    }
}
