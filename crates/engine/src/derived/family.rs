//! A family of any type of handle, with any [`Labels`].
//!
//! It uses the same table as a [`TypedFamily`](crate::TypedFamily). Its lookups differ in that they
//! own their labels, which they need to format a value when its series is created.

use super::handles::{
    GaugeGuard, IntGauge, IntHistogram, Integer, Stopwatch, Timed, Timing, TimingStorage,
    timing_kind,
};
use super::labels::Labels;
use crate::declaration::Label;
use crate::options::Encoding;
use crate::record::family::lookup::apply_or_create;
use crate::record::float::bounds::Bounds;
use crate::record::float::cells::BucketCells;
use crate::record::float::handles::warn_invalid;
use crate::record::handle::RawHandle;
use crate::registry::SlotGuard;
use crate::registry::dynamic::{DynamicFamily, Purpose, SeriesReservation, hash_of};
use crate::time::clock;
use crate::{
    BundleField, Counter, Error, FloatCounter, FloatHistogram, Gauge, Histogram, Kind,
    MetricBuilder, UpDownCounter,
};
use std::fmt;
use std::marker::PhantomData;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::record::{Access, FastAccess, GaugeChange, Update};
use tachometer_kernel::sync::reentrancy::Busy;
use tachometer_model::durations::DurationScale;

/// A handle that a [`FamilyOf`] can contain.
#[diagnostic::on_unimplemented(
    message = "a family cannot contain `{Self}`",
    note = "write the handle first and the labels second, as in `FamilyOf<Counter, MyLabels>`"
)]
pub trait Element: BundleField + 'static {
    const IS_TIMING: bool = false;
    /// Other crates cannot call this, because they cannot construct the argument.
    fn from_series(series: FoundSeries) -> Self;
}

/// The storage of a series, and the bounds of its family.
#[derive(Debug)]
pub struct FoundSeries(SlotGuard, &'static Bounds);

macro_rules! elements {
    ($($handle:ident),+) => {$(
        impl Element for $handle {
            fn from_series(series: FoundSeries) -> Self {
                $handle::from_raw(RawHandle::bound(series.0))
            }
        }
    )+};
}
elements!(Counter, UpDownCounter, Gauge, Histogram);

impl Element for IntGauge {
    fn from_series(series: FoundSeries) -> Self {
        IntGauge(Gauge::from_series(series))
    }
}

impl Element for FloatCounter {
    fn from_series(series: FoundSeries) -> Self {
        FloatCounter::new(series.0)
    }
}

impl Element for FloatHistogram {
    fn from_series(series: FoundSeries) -> Self {
        FloatHistogram::new(series.0, series.1)
    }
}

impl Element for IntHistogram {
    fn from_series(series: FoundSeries) -> Self {
        IntHistogram(FloatHistogram::from_series(series))
    }
}

impl Element for Timing {
    const IS_TIMING: bool = true;
    fn from_series(series: FoundSeries) -> Self {
        Timing(match series.0.definition().kind {
            Kind::Histogram => TimingStorage::Nanoseconds(Histogram::from_series(series)),
            _ => TimingStorage::Exact(FloatHistogram::from_series(series)),
        })
    }
}

/// A field with one series of the type `M` for each value of the [`Labels`] `L`.
///
/// `M` is a [`Counter`], [`IntGauge`], [`Gauge`], [`UpDownCounter`], [`Timing`], [`Histogram`],
/// [`IntHistogram`], [`FloatCounter`] or [`FloatHistogram`]. Updating an existing series takes no
/// lock, formats nothing and does not allocate. The limit, the overflow series and expiry are those
/// of a [`Family`](crate::Family).
///
/// If all labels are enums or booleans, every series is exported at zero from the registration on,
/// unless they would exceed the limit, the family has an expiry, or the struct of labels has
/// `#[metrics(start_at_zero = false)]`. Otherwise a series appears when it is first used.
///
/// ```
/// use tachometer::{Counter, FamilyOf, Labels, Metrics, Registry};
///
/// #[derive(Labels, Clone, Copy)]
/// enum Kind { Vote, Append }
///
/// #[derive(Labels)]
/// struct Message { peer: u64, kind: Kind }
///
/// #[derive(Metrics)]
/// struct PeerMetrics {
///     /// Messages sent.
///     sent: FamilyOf<Counter, Message>,
/// }
///
/// let peers = PeerMetrics::register(Registry::global())?;
/// peers.sent.at(Message { peer: 2, kind: Kind::Vote }).inc();
/// assert_eq!(peers.sent.handle(Message { peer: 2, kind: Kind::Vote }).value(), 1);
/// # Ok::<(), tachometer::Error>(())
/// ```
pub struct FamilyOf<M: Element, L: Labels> {
    table: SeriesTable,
    types: PhantomData<fn() -> (M, L)>,
}

/// The part of a [`FamilyOf`] that does not depend on its types.
#[derive(Clone)]
struct SeriesTable {
    family: Arc<DynamicFamily>,
    /// Empty unless the series are float histograms.
    bounds: &'static Bounds,
    kind: Kind,
}

// No application code runs while the family changes, so a panic cannot corrupt it.
impl UnwindSafe for SeriesTable {}
impl RefUnwindSafe for SeriesTable {}

impl SeriesTable {
    fn register(
        mut metric: MetricBuilder<'_>,
        kind: Kind,
        names: &[&str],
        encodings: &'static [Encoding],
    ) -> Result<SeriesTable, Error> {
        metric.keys = names_or(&metric.keys, names);
        metric.options.encodings = encodings;
        match kind {
            Kind::FloatCounter => metric = metric.check_float_settings(&[])?,
            Kind::FloatHistogram => {
                let bounds = metric.take_bounds();
                metric = metric.with_bounds(bounds)?;
            }
            // Calibrate the clock now, so that the first stopwatch is not delayed.
            Kind::Histogram => clock::calibrate(),
            _ => {}
        }
        let family = metric.register_dynamic(kind, encodings.len())?;
        Ok(SeriesTable { bounds: Bounds::for_definition(family.definition()), family, kind })
    }
}

/// Returns the `stated` names of the labels, or else those of their type.
fn names_or(stated: &[String], of_type: &[&str]) -> Vec<String> {
    if stated.is_empty() {
        return of_type.iter().map(|name| (*name).to_owned()).collect();
    }
    stated.to_vec()
}

impl<M: Element, L: Labels> BundleField for FamilyOf<M, L> {
    const KIND: Kind = M::KIND;

    fn labels(keys: &[String]) -> Vec<Label> {
        names_or(keys, L::NAMES).into_iter().map(|name| Label { name, values: None }).collect()
    }

    fn register(mut metric: MetricBuilder<'_>) -> Result<Self, Error> {
        let kind = if M::IS_TIMING { timing_kind(&mut metric.options) } else { M::KIND };
        let table = SeriesTable::register(metric, kind, L::NAMES, L::ENCODINGS)?;
        if L::STARTS_AT_ZERO {
            table.family.create_all_members();
        }
        Ok(FamilyOf { table, types: PhantomData })
    }

    fn forget(&self, label: &str, value: &str) {
        FamilyOf::forget(self, label, value);
    }

    fn unregister_field(&self) {
        self.table.family.unregister();
    }
}

impl<M: Element, L: Labels> FamilyOf<M, L> {
    /// Selects the series with `labels`, for an immediate update.
    ///
    /// To avoid cloning strings, give the struct of [`Labels`] `&'a str` fields, or declare the
    /// family with `&'static MyLabels`, so that this takes a reference.
    #[inline(always)]
    pub fn at<'a>(&'a self, labels: L::Values<'a>) -> LookupOf<'a, M, L> {
        let reservation = SeriesReservation::NONE;
        LookupOf { table: &self.table, labels, reservation, metric: PhantomData }
    }

    /// Returns a handle to the series with `labels`, which saves the lookup. This takes a lock. The
    /// series does not expire while a handle exists.
    pub fn handle(&self, labels: L::Values<'_>) -> M {
        let SeriesTable { family, bounds, .. } = &self.table;
        let (key, format) = (L::key(&labels), || L::texts(&labels));
        if let Some(guard) = family.try_acquire(key.as_ref()) {
            return M::from_series(FoundSeries(guard, bounds));
        }
        let guard = Busy::begin().and_then(|_busy| {
            let guard = family.get_or_overflow(key.as_ref(), Some(&format), Purpose::Handle);
            family.export_pending_overflow();
            guard
        });
        // If the thread is inside the engine or the family has ended, this adds no series.
        let guard = guard.unwrap_or_else(|| family.acquire(key.as_ref(), None));
        M::from_series(FoundSeries(guard, bounds))
    }

    /// Removes a series, and returns whether it existed; see
    /// [`Family::remove`](crate::Family::remove).
    pub fn remove(&self, labels: L::Values<'_>) -> bool {
        self.table.family.remove_formatted(L::key(&labels).as_ref(), &|| L::texts(&labels))
    }

    /// Removes all series whose label `label` is exported as `value`; see
    /// [`Family::forget`](crate::Family::forget).
    pub fn forget(&self, label: &str, value: &str) {
        self.table.family.forget(label, value);
    }

    /// Removes every series except the overflow series. The family stays registered.
    pub fn clear(&self) {
        self.table.family.clear();
    }
}

impl<M: Element, L: Labels> Clone for FamilyOf<M, L> {
    fn clone(&self) -> Self {
        FamilyOf { table: self.table.clone(), types: PhantomData }
    }
}

impl<M: Element, L: Labels> fmt::Debug for FamilyOf<M, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FamilyOf").field(&self.table.family.name()).finish()
    }
}

/// A series of a [`FamilyOf`], which is looked up when it is updated. It has the methods with which
/// `M` records. Leave out the parameter `V`.
///
/// ```
/// # fn example(calls: &tachometer::FamilyOf<tachometer::Timing, &'static str>) {
/// let _stopwatch = calls.at("append").start();
/// # }
/// ```
// The labels have a type parameter, because the compiler forgets that `L` is `'static` when it
// checks whether a future is `Send`. It could then not resolve a field of the type `L::Values`.
#[must_use = "the series is not looked up until a value is recorded"]
pub struct LookupOf<'a, M, L: Labels, V = <L as Labels>::Values<'a>> {
    table: &'a SeriesTable,
    labels: V,
    /// Keeps a stopwatch from bringing back a series that was removed while it ran.
    reservation: SeriesReservation,
    metric: PhantomData<fn() -> (M, L)>,
}

impl<M, L: Labels> fmt::Debug for LookupOf<'_, M, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, values) = (self.table.family.name(), L::texts(&self.labels));
        f.debug_struct("LookupOf").field("family", &name).field("values", &values).finish()
    }
}

impl<M: Element, L: Labels> LookupOf<'_, M, L> {
    /// Updates a series that is not a float metric. `update` takes the series' slot.
    #[inline(always)]
    fn apply(self, update: impl Fn(u32) -> Update) {
        let family = &*self.table.family;
        {
            // Computing the key runs application code, so it comes before the update begins.
            let key = L::key(&self.labels);
            let values = key.as_ref();
            let hash = hash_of(values);
            if let Some(access) = FastAccess::try_enter()
                && let Some(member) = family.get_inlined(&access, hash, values)
                && access.try_apply(update(member.lease.peek(&access)))
            {
                // A gauge's value cannot show whether it is idle.
                if M::KIND == Kind::Gauge {
                    member.touch();
                }
                return;
            }
        }
        // Pass copies, so that the fast path can keep the originals in registers.
        let (labels, update) = (self.labels, update);
        apply_slowly::<L>(family, &labels, self.reservation, &update);
    }

    /// Returns the series, and creates it if necessary.
    #[inline]
    fn acquire(&self) -> SlotGuard {
        self.table.family.acquire(L::key(&self.labels).as_ref(), Some(&|| L::texts(&self.labels)))
    }

    /// Updates a float metric, whose slots only its registration knows.
    #[inline]
    fn apply_float<I: IntoIterator<Item = Update>>(self, updates: impl Fn(&SlotGuard) -> I) {
        // A series can be removed after it was found. Its final value includes the update if the
        // update began before the removal, and otherwise the series is looked up again.
        while !self.is_removed_since_reservation() {
            let guard = self.acquire();
            if let Some(access) = FastAccess::try_enter()
                && !guard.is_unregistered()
            {
                return updates(&guard).into_iter().for_each(|update| access.apply(update));
            }
            let access = Access::enter();
            if !guard.is_unregistered() {
                return updates(&guard).into_iter().for_each(|update| access.apply(update));
            }
            if self.table.family.has_ended() {
                return;
            }
        }
    }

    #[inline]
    fn is_removed_since_reservation(&self) -> bool {
        if !self.reservation.is_reserved() {
            return false;
        }
        let (family, key) = (&self.table.family, L::key(&self.labels));
        let values = key.as_ref();
        let hash = hash_of(values);
        !family.may_create(self.reservation, hash)
            && family.get(&Access::enter(), hash, values).is_none()
    }

    #[inline(never)]
    fn record_float(self, value: f64) {
        let bounds = self.table.bounds;
        self.apply_float(|guard| {
            let scale = guard.definition().unit.divisor() as f64;
            let cells =
                BucketCells { slot: guard.slot() as u32, hdr_slot: guard.hdr_slot(), scale };
            cells.updates(bounds, value, 1)
        });
    }

    #[inline(always)]
    fn change_gauge(self, change: GaugeChange) {
        self.apply(move |slot| Update::Gauge { slot, change });
    }
}

#[cold]
#[inline(never)]
fn apply_slowly<L: Labels>(
    family: &DynamicFamily,
    labels: &L::Values<'_>,
    reservation: SeriesReservation,
    update: &dyn Fn(u32) -> Update,
) {
    let (key, format) = (L::key(labels), || L::texts(labels));
    let values = key.as_ref();
    apply_or_create(family, hash_of(values), values, Some(&format), reservation, update);
}

impl<L: Labels> LookupOf<'_, Counter, L> {
    /// Adds one.
    #[inline(always)]
    pub fn inc(self) {
        self.add(1);
    }

    /// Adds `n`.
    #[inline(always)]
    pub fn add(self, n: u64) {
        self.apply(move |slot| Update::Add { slot, n });
    }
}

impl<L: Labels> LookupOf<'_, UpDownCounter, L> {
    /// Adds one.
    #[inline(always)]
    pub fn inc(self) {
        self.add(1);
    }

    /// Subtracts one.
    #[inline(always)]
    pub fn dec(self) {
        self.add(-1);
    }

    /// Adds `n`, which may be negative.
    #[inline(always)]
    pub fn add(self, n: i64) {
        self.apply(move |slot| Update::Add { slot, n: n as u64 });
    }
}

impl<L: Labels> LookupOf<'_, Gauge, L> {
    /// Sets the value.
    #[inline(always)]
    pub fn set(self, value: f64) {
        self.change_gauge(GaugeChange::Set(value.to_bits()));
    }

    /// Adds `value`, which may be negative.
    #[inline]
    pub fn add(self, value: f64) {
        self.change_gauge(GaugeChange::Add(value));
    }
}

impl<L: Labels> LookupOf<'_, IntGauge, L> {
    /// Sets the value.
    #[inline(always)]
    pub fn set(self, value: impl Integer) {
        self.change_gauge(GaugeChange::Set(value.to_f64().to_bits()));
    }

    /// Adds one.
    #[inline]
    pub fn inc(self) {
        self.add(1);
    }

    /// Subtracts one.
    #[inline]
    pub fn dec(self) {
        self.sub(1);
    }

    /// Adds `n`.
    #[inline]
    pub fn add(self, n: impl Integer) {
        self.change_gauge(GaugeChange::Add(n.to_f64()));
    }

    /// Subtracts `n`.
    #[inline]
    pub fn sub(self, n: impl Integer) {
        self.change_gauge(GaugeChange::Add(-n.to_f64()));
    }

    /// Adds `n`, and returns a guard that subtracts it from the same series when it is dropped.
    pub fn track(self, n: impl Integer) -> GaugeGuard {
        GaugeGuard::new(Gauge::from_raw(RawHandle::bound(self.acquire())), n.to_f64())
    }
}

impl<L: Labels> LookupOf<'_, Histogram, L> {
    /// Records `value`, in the histogram's recorded unit.
    #[inline(always)]
    pub fn record(self, value: u64) {
        self.apply(move |slot| Update::Record { slot, value, n: 1 });
    }
}

impl<L: Labels> LookupOf<'_, FloatCounter, L> {
    /// Adds `value`; see [`FloatCounter::add`].
    #[inline]
    pub fn add(self, value: f64) {
        if !(0.0..f64::INFINITY).contains(&value) {
            return warn_invalid(value);
        }
        self.apply_float(|guard| [Update::AddFloat { slot: guard.slot() as u32, value }]);
    }
}

impl<L: Labels> LookupOf<'_, FloatHistogram, L> {
    /// Records `value`; see [`FloatHistogram::record`].
    #[inline]
    pub fn record(self, value: f64) {
        self.record_float(value);
    }
}

impl<L: Labels> LookupOf<'_, IntHistogram, L> {
    /// Records `value`.
    #[inline]
    pub fn record(self, value: impl Integer) {
        self.record_float(value.to_f64());
    }
}

impl<L: Labels> LookupOf<'_, Timing, L> {
    /// Records a duration.
    #[inline(always)]
    pub fn record(self, duration: Duration) {
        if self.table.kind == Kind::FloatHistogram {
            return self.record_float(duration.as_secs_f64());
        }
        let value = DurationScale::NANOSECONDS.value(duration);
        self.apply(move |slot| Update::Record { slot, value, n: 1 });
    }

    /// Starts a stopwatch, which records its time when it is stopped or dropped. It does not bring
    /// back a series that existed at its start, and was removed since.
    #[inline]
    pub fn start(mut self) -> Stopwatch<Self> {
        self.reservation = {
            let key = L::key(&self.labels);
            let values = key.as_ref();
            self.table.family.reserve(hash_of(values), values)
        };
        Stopwatch::start(self)
    }

    /// Runs `f` and records its duration, even if it panics.
    #[inline]
    pub fn time<T>(self, f: impl FnOnce() -> T) -> T {
        let _stopwatch = self.start();
        f()
    }
}

impl<L: Labels> Timed for LookupOf<'_, Timing, L> {
    #[inline]
    fn record_nanos(self, nanos: u64) {
        self.record(Duration::from_nanos(nanos));
    }
}
