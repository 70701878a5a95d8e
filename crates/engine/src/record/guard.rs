//! `GaugeGuard`: an amount that is subtracted again when some work ends.

use super::gauge;
use super::owned::{Hold, OwnedSeries};
use super::target::update_at;
use crate::registry::allocation::Place;
use tachometer_kernel::locks::forks;
use tachometer_kernel::record::Update;

/// Subtracts from an [`UpDownCounter`](crate::UpDownCounter) or an [`IntGauge`](crate::IntGauge)
/// when it is dropped. It borrows nothing, so it can be stored with the thing that it counts.
///
/// The guard keeps its series from expiring. A forked child starts from zero, so a guard that it
/// has inherited subtracts nothing there.
///
/// ```
/// use tachometer::UpDownCounter;
/// static OPEN: UpDownCounter = UpDownCounter::new("connections_open", "Connections now open.");
/// let connection = OPEN.track(1);
/// assert_eq!(OPEN.value(), 1);
/// drop(connection);
/// assert_eq!(OPEN.value(), 0);
/// ```
#[derive(Debug)]
#[must_use = "the value decreases when the guard is dropped"]
pub struct GaugeGuard {
    slot: u32,
    /// The value of [`forks`] in the process that has added the amount.
    forks: u32,
    amount: Amount,
    hold: Hold,
}

#[derive(Clone, Copy, Debug)]
enum Amount {
    Gauge(f64),
    /// In two's complement.
    UpDownCounter(u64),
}

impl GaugeGuard {
    #[inline(always)]
    pub(crate) fn of_gauge(series: OwnedSeries, amount: f64) -> GaugeGuard {
        update_at(series.place, gauge::add(amount));
        GaugeGuard::new(series, Amount::Gauge(amount))
    }

    #[inline(always)]
    pub(crate) fn of_up_down_counter(series: OwnedSeries, n: u64) -> GaugeGuard {
        update_at(series.place, move |slot| Update::Add { slot, n });
        GaugeGuard::new(series, Amount::UpDownCounter(n))
    }

    #[inline(always)]
    fn new(series: OwnedSeries, amount: Amount) -> GaugeGuard {
        GaugeGuard { slot: series.place.slot, forks: forks() as u32, amount, hold: series.hold }
    }
}

impl Drop for GaugeGuard {
    #[inline(always)]
    fn drop(&mut self) {
        if self.forks != forks() as u32 {
            return;
        }
        let place = Place::of(self.slot);
        match self.amount {
            Amount::Gauge(amount) => match &self.hold {
                Hold::Refused(guard) => guard.subtract(amount),
                _ => update_at(place, gauge::add(-amount)),
            },
            Amount::UpDownCounter(n) => {
                update_at(place, move |slot| Update::Add { slot, n: n.wrapping_neg() });
            }
        }
    }
}
