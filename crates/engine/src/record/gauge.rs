//! `Gauge`: a value that is set.

use super::handle::scalar_handle;
use tachometer_kernel::record::{self, GaugeChange, Update, try_change_gauge};
use tachometer_kernel::slots::SINK;

scalar_handle! {
    /// A value that is set: a term, a role, a temperature, a size read from elsewhere.
    ///
    /// A gauge is one cell that all threads share. It is part of the snapshot's consistent cut, and of a [`Group`](crate::Group):
    /// if `applied <= committed` holds at every moment in the program, it holds in every complete snapshot.
    ///
    /// `set` is a store to a shared cache line, and `add` is a compare-and-swap loop. If many threads add and subtract in hot
    /// loops, use an [`UpDownCounter`](crate::UpDownCounter).
    ///
    /// ```
    /// use tachometer::Gauge;
    /// static TERM: Gauge = Gauge::new("raft_term", "The current term.");
    /// TERM.set(7.0);
    /// TERM.add(1.0);
    /// assert_eq!(TERM.value(), 8.0);
    /// ```
    Gauge,
    /// A gauge's place: what a family's lookup returns, and what a [`Group`](crate::Group) takes.
    GaugeRef,
    Gauge
}

impl Gauge {
    /// Sets the value.
    #[inline(always)]
    pub fn set(&self, value: f64) {
        if !try_change_gauge(self.place.route().scalar(), GaugeChange::Set(value.to_bits())) {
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

    /// The value now.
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

    /// The value now.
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

/// The bits of a gauge or a state set. The sink is shared by unrelated handles, so it has no value.
pub(crate) fn bits(slot: u32) -> u64 {
    if slot as usize == SINK { 0 } else { record::gauge(slot) }
}
