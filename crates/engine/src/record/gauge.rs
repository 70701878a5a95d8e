//! `Gauge`: a value that is set.

use super::handle::scalar_handle;
use tachometer_kernel::record::{self, GaugeChange, Update, try_change_gauge};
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
    /// Sets the value.
    #[inline(always)]
    pub fn set(&self, value: f64) {
        if !try_change_gauge(self.raw.route().scalar(), GaugeChange::Set(value.to_bits())) {
            self.set_slowly(value);
        }
    }

    #[cold]
    #[inline(never)]
    fn set_slowly(&self, value: f64) {
        change_slowly(self.as_ref().slot, GaugeChange::Set(value.to_bits()));
    }

    /// Adds `value`, which may be negative.
    #[inline]
    pub fn add(&self, value: f64) {
        self.as_ref().add(value);
    }

    /// Returns the current value.
    pub fn value(&self) -> f64 {
        self.as_ref().value()
    }
}

impl GaugeRef<'_> {
    /// Sets the value.
    #[inline(always)]
    pub fn set(self, value: f64) {
        change(self.slot, GaugeChange::Set(value.to_bits()));
    }

    /// Adds `value`, which may be negative.
    #[inline]
    pub fn add(self, value: f64) {
        change(self.slot, GaugeChange::Add(value));
    }

    /// Returns the current value.
    pub fn value(self) -> f64 {
        f64::from_bits(bits(self.slot))
    }
}

/// Changes a gauge or a state set.
#[inline(always)]
pub(crate) fn change(slot: u32, change: GaugeChange) {
    if !try_change_gauge(slot, change) {
        change_slowly(slot, change);
    }
}

#[cold]
#[inline(never)]
fn change_slowly(slot: u32, change: GaugeChange) {
    record::apply(Update::Gauge { slot, change });
}

/// Returns the bits of the gauge or state set that is stored in `slot`.
///
/// Returns zero for the slot [`SINK`]. All handles that have no storage of their own write to that
/// slot, so its contents are meaningless.
pub(crate) fn bits(slot: u32) -> u64 {
    if slot as usize == SINK { 0 } else { record::gauge(slot) }
}
