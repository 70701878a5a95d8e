//! `Gauge` and `IntGauge`: a value that is set.

use super::handle::scalar_handle;
use super::methods::prelude::*;
use super::target::update_at;
use crate::registry::allocation::Place;
use crate::{Error, Unit};
use tachometer_kernel::record::{self, GaugeChange};
use tachometer_kernel::slots::SINK;

scalar_handle! {
    /// A value that can be set, such as a term, a temperature or a size.
    ///
    /// A gauge is a single value that all threads share. It can be updated in a
    /// [`Group`](crate::Group), and is consistent with the other metrics in a snapshot. For
    /// example, if two gauges always satisfy `applied <= committed` in the program, they also do so
    /// in every complete snapshot.
    ///
    /// `set` is a store to a shared cache line, and `add` is a compare-and-swap loop. If many
    /// threads add and subtract in hot loops, use an [`UpDownCounter`](crate::UpDownCounter).
    ///
    /// ```
    /// use tachometer::Gauge;
    /// static TERM: Gauge = Gauge::new("raft_term", "The current term.");
    /// TERM.set(7.0);
    /// TERM.add(1.0);
    /// assert_eq!(TERM.value(), 8.0);
    /// ```
    Gauge,
    /// A borrowed reference to a gauge. Family lookups return it, and [`Group`](crate::Group)
    /// methods accept it.
    GaugeRef
}

impl Gauge {
    gauge_methods!([&]);
}

impl GaugeRef<'_> {
    gauge_methods!([]);
}

/// A [`Gauge`] that takes any primitive integer, without a cast.
///
/// Like every value in Prometheus, it is exact up to 2⁵³. All threads update the same word, so
/// [`value`](IntGauge::value) is exact too. To count work in progress, use an
/// [`UpDownCounter`](crate::UpDownCounter), which is faster.
///
/// ```
/// use tachometer::IntGauge;
/// static QUEUED: IntGauge = IntGauge::new("jobs_queued", "Jobs in the queue.");
/// QUEUED.set(["a", "b"].len());
/// QUEUED.dec();
/// assert_eq!(QUEUED.value(), 1);
/// ```
#[derive(Clone, Debug)]
pub struct IntGauge(pub(crate) Gauge);

impl IntGauge {
    /// Creates a handle for use in a `static`; see [`Gauge::new`].
    #[track_caller]
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        IntGauge(Gauge::new(name, help))
    }

    /// Sets the unit; see [`Gauge::unit`].
    #[track_caller]
    pub const fn unit(mut self, unit: Unit) -> Self {
        self.0.raw.set_unit(unit);
        self
    }

    /// Registers a `static` handle immediately.
    ///
    /// # Errors
    /// See [`Gauge::register`].
    #[inline]
    pub fn register(&self) -> Result<(), Error> {
        self.0.register()
    }

    #[inline(always)]
    fn target(&self) -> &Gauge {
        &self.0
    }

    int_gauge_methods!([&]);
}

impl<'a> From<&'a IntGauge> for GaugeRef<'a> {
    #[inline(always)]
    fn from(gauge: &'a IntGauge) -> Self {
        gauge.0.as_ref()
    }
}

/// The change that sets a gauge to `value`.
#[inline(always)]
pub(crate) fn set_to(value: f64) -> impl Fn(u32) -> Update {
    move |slot| Update::Gauge { slot, change: GaugeChange::Set(value.to_bits()) }
}

/// The change that adds `value` to a gauge.
#[inline(always)]
pub(crate) fn add(value: f64) -> impl Fn(u32) -> Update {
    move |slot| Update::Gauge { slot, change: GaugeChange::Add(value) }
}

/// Changes the gauge or state set in `slot`.
#[inline(always)]
pub(crate) fn change(slot: u32, change: GaugeChange) {
    update_at(Place::of(slot), move |slot| Update::Gauge { slot, change });
}

#[cold]
#[inline(never)]
pub(super) fn change_slowly(slot: u32, change: GaugeChange) {
    record::apply(Update::Gauge { slot, change });
}

/// Returns the bits of the gauge or state set that is stored in `slot`.
///
/// Returns zero for the slot [`SINK`]. All handles that have no storage of their own write to that
/// slot, so its contents are meaningless.
pub(crate) fn bits(slot: u32) -> u64 {
    if slot as usize == SINK { 0 } else { record::gauge(slot) }
}
