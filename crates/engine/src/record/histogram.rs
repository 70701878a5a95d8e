//! `Histogram`: a distribution, in HDR buckets.

use super::handle::{RawHandle, histogram_setters, single_series, targets, update_handle};
use super::methods::prelude::*;
use super::target::{Change, update_at};
use super::timer::TimerTarget;
use crate::registry::allocation::Place;
use crate::{Buckets, Error, Kind};
use tachometer_kernel::binding::Route;
use tachometer_kernel::record::{apply, record_all};
use tachometer_model::durations::DurationScale;

/// A distribution of values, such as latencies or sizes.
///
/// A histogram records integers over the whole 64-bit range, without clamping. It uses the bucket
/// layout of the `hdrhistogram` crate, with a [`Precision`](crate::Precision) of 1 to 3 significant
/// figures. By default, buckets are at most 0.8 % wide. The count, sum, minimum and maximum are
/// exact, and describe the same observations in every complete snapshot.
///
/// Each thread appends values to a buffer of its own, or counts them in buckets of its own if the
/// histogram is updated frequently. Every complete snapshot taken after an observation includes it.
///
/// ```
/// use tachometer::{Histogram, Unit};
/// static LATENCY: Histogram =
///     Histogram::new("commit_latency_seconds", "From proposal to commit.").unit(Unit::Nanoseconds);
/// LATENCY.record(48_211);
/// let sum: u64 = LATENCY.time(|| (0..100).sum());
/// # assert_eq!(sum, 4950);
/// ```
///
/// # Durations
///
/// For a histogram of nothing but durations, prefer a [`Timing`](crate::Timing).
/// [`Histogram::record_duration`] and timers convert a duration to the histogram's unit:
///
/// | Histogram | 250 ms is exported as | Snapshots are in |
/// |---|---|---|
/// | [`Unit::Nanoseconds`](crate::Unit::Nanoseconds) | 0.25 | nanoseconds |
/// | [`Unit::Seconds`](crate::Unit::Seconds), or no unit and a name that ends in `_seconds` | 0.25 | nanoseconds, from the first duration on |
/// | no unit and a name that ends in `_milliseconds`, `_microseconds`, `_minutes`, `_hours`, `_days`, `_secs`, `_millis`, `_ms`, `_micros` or `_us` | that unit: 250 for milliseconds | [billionths](crate::Unit::Billionths) of that unit, from the first duration on |
/// | no unit and any other name | 250000000 | nanoseconds, without a unit |
/// | [`Unit::Bytes`](crate::Unit::Bytes), [`Unit::Ratio`](crate::Unit::Ratio) | 250000000, and a warning is logged | the declared unit |
///
/// In the second and third rows of the table, [`Histogram::record`] still takes whole units,
/// and snapshots use whole units until the first duration is recorded. At that point, the
/// snapshot's [unit](crate::HistogramSnapshot::unit) and the [default buckets](Buckets::Auto)
/// change once. Prefer `Unit::Nanoseconds`, for which they never change.
///
/// Each series of such a histogram also counts as two histograms towards the process's limit,
/// and `histogram_quantile` over its classic buckets is inaccurate while the range includes the
/// first duration.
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
#[repr(C)]
pub struct Histogram {
    raw: RawHandle,
    buckets: Buckets,
}

/// A borrowed reference to a histogram. Family lookups return it, and [`Group`](crate::Group)
/// methods accept it.
#[derive(Clone, Copy, Debug)]
pub struct HistogramRef<'a> {
    /// The index of the series' storage.
    pub(crate) slot: u32,
    /// How durations are converted, and whether they are stored in a second slot.
    pub(crate) scale: DurationScale,
    /// What keeps the slot allocated, unless the creator of the reference does that.
    pub(crate) handle: Option<&'a RawHandle>,
}

impl Histogram {
    /// Creates a handle for use in a `static`. It registers itself in
    /// [`Registry::global`](crate::Registry::global) on first use.
    ///
    /// If the registry rejects the definition,
    /// [`Registry::rejected`](crate::Registry::rejected) reports it. Call [`Histogram::register`]
    /// at startup to receive the error directly.
    ///
    /// # Panics
    /// See [`Counter::new`](crate::Counter::new).
    #[track_caller]
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        Histogram::from_raw(RawHandle::unbound(name, help))
    }

    histogram_setters!();

    /// Registers a `static` handle immediately, so that its series is exported before its first
    /// use.
    ///
    /// # Errors
    /// Returns an error if the name is invalid or is already registered with a different
    /// definition.
    pub fn register(&self) -> Result<(), Error> {
        self.raw.register(Kind::Histogram, &self.buckets, single_series)
    }

    #[inline(always)]
    pub(crate) fn raw(&self) -> &RawHandle {
        &self.raw
    }

    pub(crate) const fn from_raw(raw: RawHandle) -> Self {
        Histogram { raw, buckets: Buckets::Auto }
    }

    #[inline(always)]
    pub(crate) fn as_ref(&self) -> HistogramRef<'_> {
        let route = match self.raw.route() {
            route if route.is_ready() => route,
            _ => self.raw.resolve(Kind::Histogram, &self.buckets, single_series),
        };
        HistogramRef::new(&self.raw, route, 0)
    }

    #[inline(always)]
    fn shared_target(&self) -> HistogramRef<'_> {
        self.as_ref()
    }

    histogram_methods!([&] &Self, use<>);
}

impl<'a> HistogramRef<'a> {
    /// Creates a reference to the series that is `offset` slots after the slot of `route`. `route`
    /// must be the bound route of a histogram that `handle` keeps allocated.
    #[inline(always)]
    pub(crate) fn new(handle: &'a RawHandle, route: Route, offset: u32) -> Self {
        let (slot, scale) = (route.slot() + offset, DurationScale(route.tag()));
        HistogramRef { slot, scale, handle: Some(handle) }
    }

    #[inline(always)]
    fn shared_target(self) -> Self {
        self
    }

    histogram_methods!([] Self, use<>);
}

targets!(Histogram, HistogramRef);

impl Record for &Histogram {
    #[inline(always)]
    fn update(self, change: impl Change) {
        update_handle(self, self.raw.route().histogram(), change);
    }

    #[inline(always)]
    fn storage(&self) -> Storage {
        self.as_ref().storage()
    }

    #[inline(always)]
    fn record_duration(self, duration: Duration, n: u64) {
        Record::record_duration(self.as_ref(), duration, n);
    }
}

impl Record for HistogramRef<'_> {
    #[inline(always)]
    fn update(self, change: impl Change) {
        update_at(self.place(), change);
    }

    #[inline(always)]
    fn storage(&self) -> Storage {
        Storage::Hdr(self.scale)
    }

    #[inline]
    fn record_all(self, values: &[u64]) {
        record_all(self.slot, values);
    }

    #[inline(always)]
    fn record_duration(self, duration: Duration, n: u64) {
        match self.scale {
            DurationScale::NANOSECONDS => self.record_n(self.scale.value(duration), n),
            scale => record_converted(self.slot, scale, duration, n),
        }
    }

    #[inline(always)]
    fn record_nanos(self, nanos: u64, n: u64) {
        match self.scale {
            DurationScale::NANOSECONDS => self.record_n(nanos, n),
            scale => record_converted(self.slot, scale, Duration::from_nanos(nanos), n),
        }
    }
}

impl TimerTarget for HistogramRef<'_> {
    #[inline(always)]
    fn recorder(&self) -> impl Record {
        *self
    }

    #[inline(always)]
    fn sampling_slot(&self) -> u32 {
        self.slot
    }
}

impl TimerTarget for &Histogram {
    #[inline(always)]
    fn recorder(&self) -> impl Record {
        self.as_ref()
    }

    #[inline(always)]
    fn sampling_slot(&self) -> u32 {
        self.as_ref().slot
    }
}

/// Records a duration that must be converted to another unit, or stored in the series' second slot.
///
/// `slot` and `scale` are separate arguments, because passing a whole [`HistogramRef`] would force
/// callers to spill it to the stack.
#[cold]
#[inline]
fn record_converted(slot: u32, scale: DurationScale, duration: Duration, n: u64) {
    let value = scale.value(duration);
    update_at(Place::of(scale.slot(slot)), move |slot| Update::Record { slot, value, n });
}

/// Records `value` `n` times in the histogram in `slot`, on the slow path.
///
/// `extern "C"` guarantees that this function does not unwind. A caller with an open
/// [`Group`](crate::Group) then needs no cleanup code to drop the group, so the compiler can keep
/// the group in registers.
#[cold]
#[inline(never)]
pub(crate) extern "C" fn record_slowly(slot: u32, value: u64, n: u64) {
    apply(Update::Record { slot, value, n });
}

impl Clone for Histogram {
    /// Returns another handle to the same series. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        self.as_ref();
        Histogram { raw: self.raw.duplicate(), buckets: self.buckets }
    }
}

crate::debug! { Histogram { raw } }

impl<'a> From<&'a Histogram> for HistogramRef<'a> {
    #[inline(always)]
    fn from(handle: &'a Histogram) -> Self {
        handle.as_ref()
    }
}
