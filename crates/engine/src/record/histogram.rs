//! `Histogram`: a distribution, in HDR buckets.

use super::handle::{HandleSlot, Text};
use super::ignored::Setter;
use super::timer::{SampledTimer, Timer};
use crate::registry::durations::DurationScale;
use crate::registry::{Buckets, Definition, Kind, Precision, Registry};
use crate::{Error, Unit};
use std::marker::PhantomData;
use std::num::NonZeroU32;
use std::time::Duration;
use tachometer_kernel::shard::binding::Route;
use tachometer_kernel::shard::exemplar::Traced;
use tachometer_kernel::shard::find::{Common, Counting, Find};
use tachometer_kernel::shard::layout::Shape;
use tachometer_kernel::shard::local::{Record, fast, perform, perform_all, perform_traced};
use tachometer_kernel::shard::{DOMAIN, entry, octave};

/// A distribution of values: latencies, sizes, counts.
///
/// Records integers of a base unit over the whole 64-bit range, without clamping, in the bucket layout of the
/// `hdrhistogram` crate at 1 to 3 significant figures ([`Precision`]; by default buckets at most 0.8 % wide). Count, sum,
/// minimum and maximum are exact, and belong together in every complete snapshot.
///
/// A thread's first value in each power-of-two range takes buckets from the thread's shard, which can require a system call.
/// A value is in every complete snapshot taken after it.
///
/// ```
/// use tachometer::{Histogram, Unit};
/// static LATENCY: Histogram =
///     Histogram::new("commit_latency_seconds", "From proposal to commit.").unit(Unit::Nanoseconds);
/// LATENCY.record(48_211);
/// let sum: u64 = LATENCY.time(|| (0..100).sum());
/// # assert_eq!(sum, 4950);
/// ```
// Aligned, so that the route, which every record loads, shares no cache line with the application's data.
#[repr(C, align(64))]
pub struct Histogram {
    place: HandleSlot,
    text: Text,
    /// What the program says; the registry has the last word.
    precision: Option<Precision>,
    buckets: Buckets,
}

/// A histogram's place: what a family's look-up gives, and what a [`Group`](crate::Group) takes.
#[derive(Clone, Copy, Debug)]
pub struct HistogramRef<'a> {
    pub(crate) slot: usize,
    pub(crate) shape: Shape,
    /// If the shape is that, and it is known.
    pub(crate) common: Option<Common>,
    pub(crate) scale: DurationScale,
    pub(crate) handle: PhantomData<&'a ()>,
}

impl Histogram {
    /// A handle for a `static`: registered in [`Registry::global`] on its first use.
    ///
    /// A name or definition that the registry refuses is reported by [`Registry::rejected`]; call
    /// [`Histogram::register`] early to get the error itself.
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        let (text, buckets) = (Text::new(name, help), Buckets::Auto);
        Histogram { place: HandleSlot::unbound(), text, precision: None, buckets }
    }

    /// Sets the unit; see [`Unit`] for the suffix that the name must have.
    ///
    /// Has no effect on a registered handle, whose next use then logs a warning.
    #[track_caller]
    pub const fn unit(mut self, unit: Unit) -> Self {
        if self.place.accepts(Setter::Unit) {
            self.text.unit = unit;
        }
        self
    }

    /// Sets how finely values are told apart; else the [registry's default](crate::RegistrySettings) holds.
    ///
    /// Has no effect on a registered handle, whose next use then logs a warning.
    #[track_caller]
    pub const fn precision(mut self, precision: Precision) -> Self {
        if self.place.accepts(Setter::Precision) {
            self.precision = Some(precision);
        }
        self
    }

    /// Sets the bounds that a page shows.
    ///
    /// Has no effect on a registered handle, whose next use then logs a warning.
    #[track_caller]
    pub const fn buckets(mut self, buckets: Buckets) -> Self {
        if self.place.accepts(Setter::Buckets) {
            self.buckets = buckets;
        }
        self
    }

    /// Registers a `static` handle now, so that its series is on the page before its first use.
    ///
    /// # Errors
    /// The name is invalid, or registered with another definition.
    pub fn register(&self) -> Result<(), Error> {
        if !self.text.name.is_empty() {
            Registry::global().bind(&self.definition(), &[vec![]])?;
            self.as_ref();
        }
        Ok(())
    }

    pub(crate) fn from_slot(place: HandleSlot) -> Self {
        Histogram { place, text: Text::new("", ""), precision: None, buckets: Buckets::Auto }
    }

    /// The definition of a `static`.
    fn definition(&self) -> Definition {
        let (kind, name) = (Kind::Histogram, self.text.name);
        let precision = Registry::global().precision_of(kind, name, self.precision);
        Definition { precision, buckets: self.buckets, ..self.text.definition(kind) }
    }

    #[inline(always)]
    pub(crate) fn as_ref(&self) -> HistogramRef<'_> {
        match self.place.route() {
            route if route.common_slot().is_some() => HistogramRef::new(route, 0),
            route if route.is_ready() => HistogramRef::new(route, 0),
            _ => HistogramRef::new(self.resolve(), 0),
        }
    }

    #[cold]
    #[inline(never)]
    extern "C" fn resolve(&self) -> Route {
        self.place.resolve(Kind::Histogram, &self.text, || (self.definition(), vec![vec![]]))
    }

    /// Records `value`, in the histogram's recorded unit.
    #[inline(always)]
    pub fn record(&self, value: u64) {
        let route = self.place.route();
        match route.common_slot() {
            // SAFETY: `Route::histogram` makes a route with a common slot only if `Common::of` succeeds.
            Some(slot) => record(slot, unsafe { Common::known() }, Shape::COMMON, value, 1),
            None => self.record_uncommon::<1>(route, value),
        }
    }

    /// Records `value` `n` times.
    #[inline(always)]
    pub fn record_n(&self, value: u64, n: u64) {
        self.as_ref().record_n(value, n);
    }

    /// Records in a histogram of another shape, or for the first time.
    ///
    /// Generic, so that it is compiled with the program: in a library, the thread's cells are found by a call.
    #[inline(never)]
    fn record_uncommon<const N: u64>(&self, route: Route, value: u64) {
        if !route.is_ready() {
            return HistogramRef::new(self.resolve(), 0).record_n(value, N);
        }
        let (slot, shape) = (route.slot(), route.shape());
        match route.is_portable() {
            true => record(slot, shape, shape, value, N),
            // SAFETY: `Route::histogram` makes a route that is not portable only if `Counting::of` succeeds.
            false => record(slot, unsafe { Counting::known(shape) }, shape, value, N),
        }
    }

    /// Records each of `values` once: of a program that has many at hand, as of a batch of requests. It takes little more than half
    /// the time of as many calls of [`Histogram::record`].
    ///
    /// Up to [`BATCH_VALUES`](crate::limits::BATCH_VALUES) of them are in one snapshot together; of more, each so many are.
    ///
    /// ```
    /// # let registry = tachometer::Registry::new();
    /// let sizes = registry.histogram("entry_size", "Size of entries.")?;
    /// sizes.record_all(&[1_500, 320, 64]);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn record_all(&self, values: &[u64]) {
        self.as_ref().record_all(values);
    }

    /// Records `value` once, and keeps the trace and span it came from as an [exemplar](crate::Exemplar).
    ///
    /// Of each thread's values the last one in each factor of two is kept for the next snapshot. A trace of all zeros is
    /// none: only the value is recorded. It takes no lock and does not allocate on the heap;
    /// a thread's first exemplar of a histogram takes 2 KiB in each bank of memory that its shard already reserved. Where
    /// there is no room, or the thread has no shard of its own, the value is recorded and the exemplar dropped, which
    /// `tachometer_dropped_exemplars_total` counts.
    ///
    /// ```
    /// # let registry = tachometer::Registry::new();
    /// let latency = registry.histogram("request_size", "Size of requests.")?;
    /// latency.record_with_exemplar(1_500, *b"a trace, 16 byte", *b"8 a span");
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn record_with_exemplar(&self, value: u64, trace_id: [u8; 16], span_id: [u8; 8]) {
        self.as_ref().record_with_exemplar(value, trace_id, span_id);
    }

    /// Records a duration, converted to the histogram's unit. Timers record in the same way.
    ///
    /// | Histogram | 250 ms is exported as | Snapshots are in |
    /// |---|---|---|
    /// | [`Unit::Nanoseconds`] | 0.25 | nanoseconds |
    /// | [`Unit::Seconds`], or no unit and a name that ends in `_seconds` | 0.25 | nanoseconds, from the first duration on |
    /// | no unit and a name that ends in `_milliseconds`, `_microseconds`, `_minutes`, `_hours`, `_days`, `_secs`, `_millis`, `_ms`, `_micros` or `_us` | that unit: 250 for milliseconds | [billionths](Unit::Billionths) of that unit, from the first duration on |
    /// | no unit and any other name | 250000000 | nanoseconds, without a unit |
    /// | [`Unit::Bytes`], [`Unit::Ratio`] | 250000000, and a warning is logged | the declared unit |
    ///
    /// In the second and third case [`Histogram::record`] still takes whole units, and snapshots are in whole units as long as the
    /// metric has no duration. With its first duration, their [unit](crate::HistogramSnapshot::unit) and the
    /// [default buckets](Buckets::Auto) change, once. Prefer `Unit::Nanoseconds`, where they never change.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # let registry = tachometer::Registry::new();
    /// # let engine = tachometer::Engine::builder().registry(&registry).start()?;
    /// let wait = registry.histogram("wait_seconds", "Time in the queue.")?;
    /// wait.record_duration(Duration::from_millis(250));
    /// assert_eq!(engine.refresh().histogram("wait_seconds")?.sum_exported(), 0.25);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    #[inline(always)]
    pub fn record_duration(&self, duration: Duration) {
        self.as_ref().record_duration(duration);
    }

    /// Starts a timer that records its [duration](Histogram::record_duration) when it is stopped or dropped.
    #[inline(always)]
    pub fn start(&self) -> Timer<'_> {
        self.as_ref().start()
    }

    /// Runs `f` and records its [duration](Histogram::record_duration).
    #[inline(always)]
    pub fn time<T>(&self, f: impl FnOnce() -> T) -> T {
        self.as_ref().time(f)
    }

    /// Starts a timer on one call in `one_in` on average, which then records with that weight; see [`SampledTimer`].
    #[inline(always)]
    pub fn start_sampled(&self, one_in: NonZeroU32) -> SampledTimer<'_> {
        self.as_ref().start_sampled(one_in)
    }
}

impl<'a> HistogramRef<'a> {
    /// The series that is `offset` bytes after the slot of `route`, which must be a histogram's bound route.
    #[inline(always)]
    pub(crate) fn new(route: Route, offset: usize) -> Self {
        let (slot, shape, common) = match route.common_slot() {
            // SAFETY: `Route::histogram` makes a route with a common slot only if `Common::of` succeeds.
            Some(slot) => (slot, Shape::COMMON, Some(unsafe { Common::known() })),
            None => (route.slot(), route.shape(), None),
        };
        let scale = DurationScale(route.tag());
        HistogramRef { slot: slot + offset, shape, common, scale, handle: PhantomData }
    }

    /// The slot that holds the series' durations, and the value to record there for `duration`.
    #[inline(always)]
    pub(crate) fn convert(self, duration: Duration) -> (Self, u64) {
        (HistogramRef { slot: self.scale.slot(self.slot), ..self }, self.scale.value(duration))
    }

    /// Records a duration of `nanos` nanoseconds `n` times.
    #[inline(always)]
    pub(crate) fn record_nanos(self, nanos: u64, n: u64) {
        match self.scale {
            DurationScale::NANOSECONDS => self.record_n(nanos, n),
            scale => record_converted(self.slot, self.shape, scale, Duration::from_nanos(nanos), n),
        }
    }

    /// Records `value`, in the histogram's recorded unit.
    #[inline(always)]
    pub fn record(self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records `value` `n` times.
    #[inline(always)]
    pub fn record_n(self, value: u64, n: u64) {
        match self.common {
            Some(common) => record(self.slot, common, Shape::COMMON, value, n),
            None => record(self.slot, self.shape, self.shape, value, n),
        }
    }

    /// Records each of `values` once; see [`Histogram::record_all`].
    pub fn record_all(self, values: &[u64]) {
        // SAFETY: the handle invariant; see the parent module.
        unsafe { perform_all(self.slot, self.shape, values) };
    }

    /// Records `value` once, with where it came from; see [`Histogram::record_with_exemplar`].
    pub fn record_with_exemplar(self, value: u64, trace_id: [u8; 16], span_id: [u8; 8]) {
        // SAFETY: the handle invariant; see the parent module.
        unsafe { perform_traced(self.slot, self.shape, Traced::new(value, trace_id, span_id)) };
    }

    /// Records a duration; see [`Histogram::record_duration`].
    #[inline(always)]
    pub fn record_duration(self, duration: Duration) {
        match self.scale {
            DurationScale::NANOSECONDS => self.record(self.scale.value(duration)),
            scale => record_converted(self.slot, self.shape, scale, duration, 1),
        }
    }

    /// Starts a timer that records its [duration](Histogram::record_duration) when it is stopped or dropped.
    #[inline(always)]
    pub fn start(self) -> Timer<'a> {
        Timer::start(self)
    }

    /// Runs `f` and records its [duration](Histogram::record_duration).
    #[inline(always)]
    pub fn time<T>(self, f: impl FnOnce() -> T) -> T {
        let timer = self.start();
        let result = f();
        timer.stop();
        result
    }

    /// Starts a timer on one call in `one_in` on average; see [`SampledTimer`].
    #[inline(always)]
    pub fn start_sampled(self, one_in: NonZeroU32) -> SampledTimer<'a> {
        SampledTimer::start(self, one_in)
    }
}

/// Records `value` `n` times at `slot`, whose cells `find` finds.
#[inline(always)]
fn record(slot: usize, find: impl Find, shape: Shape, value: u64, n: u64) {
    if let Some(cells) = fast() {
        let bank = entry::enter(cells, &DOMAIN.epoch);
        // SAFETY: the handle invariant; see the parent module.
        let recorded = unsafe { octave::record_own(cells, slot + bank, find, value, n) };
        entry::leave(cells, bank);
        if recorded {
            return;
        }
    }
    // One cold call, at the end: so the hot path saves no registers for it.
    record_slow(slot, shape, value, n);
}

/// Records a duration that is not stored as nanoseconds in `slot`. Takes no [`HistogramRef`], which callers would have to keep in memory.
#[cold]
#[inline]
fn record_converted(slot: usize, shape: Shape, scale: DurationScale, duration: Duration, n: u64) {
    record(scale.slot(slot), shape, shape, scale.value(duration), n);
}

#[cold]
#[inline(never)]
fn record_slow(slot: usize, shape: Shape, value: u64, n: u64) {
    // SAFETY: the handle invariant; see the parent module.
    unsafe { perform(Record::Histogram { slot, shape, value, n }) };
}

impl Clone for Histogram {
    /// The same series; a `static` is registered if it was not.
    fn clone(&self) -> Self {
        self.as_ref();
        Histogram { place: self.place.duplicate(), ..*self }
    }
}

crate::debug! { Histogram { place } }

impl<'a> From<&'a Histogram> for HistogramRef<'a> {
    #[inline(always)]
    fn from(handle: &'a Histogram) -> Self {
        handle.as_ref()
    }
}
