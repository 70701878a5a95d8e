//! The update that records a value in a float histogram.
//!
//! A value is counted once: in the HDR buckets, like that of any other histogram, or else in the
//! series' [cells](tachometer_model::histogram::float). If the HDR buckets get a rounded value, the
//! same update adds the difference to the first cell, so that the sum stays exact. Exemplars are
//! stored with the HDR buckets.

use super::buckets::{ExactBuckets, Rounded};
use crate::record::current_trace::TraceIds;
use crate::record::target::Change;
use crate::registry::allocation::{NO_HDR_SLOT, Place};
use std::iter::once;
use std::time::Duration;
use tachometer_kernel::record::{FastAccess, TracedValue, Update, try_record};

const NANOS_PER_SECOND: f64 = 1e9;

/// Records `value` `n` times in a float histogram.
#[derive(Clone, Copy)]
pub(crate) struct Observation<'a> {
    buckets: &'a ExactBuckets,
    value: f64,
    /// The result of [`ExactBuckets::round_quickly`].
    whole: Option<u64>,
    n: u64,
}

impl<'a> Observation<'a> {
    #[inline(always)]
    pub(crate) fn new(buckets: &'a ExactBuckets, value: f64, n: u64) -> Self {
        Observation { buckets, value, whole: buckets.round_quickly(value), n }
    }

    /// Like [`Observation::new`], for a caller that has already tried the fast path.
    #[inline(always)]
    pub(crate) fn unrounded(buckets: &'a ExactBuckets, value: f64, n: u64) -> Self {
        Observation { buckets, value, whole: None, n }
    }

    /// Records `duration` in seconds.
    #[inline(always)]
    pub(crate) fn of_duration(buckets: &'a ExactBuckets, duration: Duration, n: u64) -> Self {
        if let Some(nanos) = whole_nanos(duration) {
            return Observation::of_nanos(buckets, nanos, n);
        }
        Observation::unrounded(buckets, duration.as_secs_f64(), n)
    }

    /// Records the reading of a timer, in seconds.
    #[inline(always)]
    pub(crate) fn of_nanos(buckets: &'a ExactBuckets, nanos: u64, n: u64) -> Self {
        let value = nanos as f64 / NANOS_PER_SECOND;
        let whole = (buckets.scale == NANOS_PER_SECOND).then_some(nanos);
        Observation { buckets, value, whole, n }
    }

    #[inline(always)]
    fn rounded(&self) -> Option<Rounded> {
        match self.whole {
            Some(whole) => Some(Rounded { whole, is_exact: true }),
            None => self.buckets.round(self.value),
        }
    }

    /// Whether the HDR buckets can hold the value.
    #[inline(always)]
    pub(crate) fn fits_hdr_buckets(&self) -> bool {
        self.whole.is_some() || can_round(self.buckets, self.value)
    }

    /// Returns the write that counts the value at `place`, and what the first cell must add.
    #[inline(always)]
    fn count_and_rest(&self, Place { slot, hdr_slot }: Place) -> (Update, Option<f64>) {
        let Observation { buckets, value, n, .. } = *self;
        let Some(Rounded { whole, is_exact }) = self.rounded().filter(|_| hdr_slot != NO_HDR_SLOT)
        else {
            let cell = slot.saturating_add(buckets.cell_of(value));
            return (Update::Add { slot: cell, n }, Some(value * n as f64));
        };
        let rest = (!is_exact).then(|| (value - whole as f64 / buckets.scale) * n as f64);
        (Update::Record { slot: hdr_slot, value: whole, n }, rest)
    }

    /// Returns the writes for the series at `place`. With `ids`, a value that the HDR buckets hold
    /// is also kept as an exemplar.
    #[inline]
    pub(crate) fn updates(
        self,
        place: Place,
        ids: Option<TraceIds>,
    ) -> impl Iterator<Item = Update> + use<> {
        let (mut count, rest) = self.count_and_rest(place);
        let mut exemplar = None;
        if let (Update::Record { slot, value, n: n @ 1.. }, Some(ids)) = (&mut count, ids) {
            // The exemplar's update records one of the values.
            *n -= 1;
            let traced = TracedValue::new(*value, ids.0, ids.1);
            exemplar = Some(Update::Traced { slot: *slot, traced });
        }
        // An infinite value times zero would make the sum NaN.
        let rest = rest.filter(|_| self.n > 0);
        let rest = rest.map(|value| Update::AddFloat { slot: place.slot, value });
        once(count).chain(rest).chain(exemplar)
    }

    /// Makes the change on the fast path if it is a single write to the HDR buckets in `hdr_slot`.
    #[inline(always)]
    pub(crate) fn try_record_whole(&self, hdr_slot: u32) -> bool {
        // No gate admits `NO_HDR_SLOT`.
        self.whole.is_some_and(|whole| try_record(hdr_slot, whole, self.n))
    }

    /// Like [`Change::try_apply`], for any value. Call this from a function that is not inlined.
    #[inline(always)]
    pub(crate) fn try_apply_any(self, place: Place) -> bool {
        let Some(access) = FastAccess::try_enter() else { return false };
        self.try_apply_any_in(&access, place)
    }

    /// Like [`Change::try_apply_in`], for any value.
    #[inline(always)]
    fn try_apply_any_in(self, access: &FastAccess, place: Place) -> bool {
        let (count, rest) = self.count_and_rest(place);
        let is_counted = self.n > 0 && access.admits_scalar(place.slot) && access.try_apply(count);
        if is_counted && let Some(value) = rest {
            let rest = Update::AddFloat { slot: place.slot, value };
            // A cut may have closed the gate since the first write, but it waits for this update.
            if !access.try_apply(rest) {
                access.apply(rest);
            }
        }
        is_counted
    }
}

impl Change for Observation<'_> {
    #[inline]
    fn write(&self, place: Place, write: &dyn Fn(Update)) {
        self.updates(place, None).for_each(write);
    }

    #[inline(always)]
    fn try_apply_in(&self, access: &FastAccess, place: Place) -> bool {
        #[inline(never)]
        fn any(observation: Observation<'_>, access: &FastAccess, place: Place) -> bool {
            observation.try_apply_any_in(access, place)
        }
        let record = |value| Update::Record { slot: place.hdr_slot, value, n: self.n };
        // A lease that has ended invalidates only the first slot.
        self.whole
            .is_some_and(|it| access.admits_scalar(place.slot) && access.try_apply(record(it)))
            || any(*self, access, place)
    }

    #[inline(always)]
    fn try_apply(&self, place: Place) -> bool {
        #[inline(never)]
        fn any(observation: Observation<'_>, place: Place) -> bool {
            observation.try_apply_any(place)
        }
        self.try_record_whole(place.hdr_slot) || any(*self, place)
    }
}

/// Makes an observation, and keeps its value as an exemplar.
pub(crate) struct TracedObservation<'a>(pub(crate) Observation<'a>, pub(crate) TraceIds);

impl Change for TracedObservation<'_> {
    #[inline]
    fn write(&self, place: Place, write: &dyn Fn(Update)) {
        self.0.updates(place, Some(self.1)).for_each(write);
    }
}

#[inline(never)]
fn can_round(buckets: &ExactBuckets, value: f64) -> bool {
    buckets.round(value).is_some()
}

/// Converts `duration` to seconds as [`Observation::of_duration`] does. `as_secs_f64` rounds twice,
/// which puts 1,140 ms above the bound 1.14.
#[inline(always)]
pub(crate) fn seconds_of(duration: Duration) -> f64 {
    match whole_nanos(duration) {
        Some(nanos) => nanos as i64 as f64 / NANOS_PER_SECOND,
        None => duration.as_secs_f64(),
    }
}

/// Returns the nanoseconds of `duration`, if it is short enough for them to fit in an `i64`.
#[inline(always)]
fn whole_nanos(duration: Duration) -> Option<u64> {
    (duration.as_secs() <= u32::MAX.into()).then_some(duration.as_nanos() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Unit;
    use tachometer_model::definition::to_recorded_unit;

    #[test]
    fn a_duration_is_recorded_like_its_seconds() {
        // A float holds every number of nanoseconds up to several days.
        let powers = (-9..20).map(|exponent| 2_f64.powi(exponent));
        let bounds = Vec::from_iter(powers.flat_map(|power| [power.next_down(), power]));
        for unit in [Unit::Nanoseconds, Unit::None] {
            let buckets = ExactBuckets::new(&bounds, unit);
            for at_bound in bounds.iter().map(|bound| (bound * NANOS_PER_SECOND) as u64) {
                for nanos in [at_bound - 1, at_bound, at_bound + 1] {
                    let duration = Duration::from_nanos(nanos);
                    let seconds = seconds_of(duration);
                    for observation in [
                        Observation::of_nanos(&buckets, nanos, 1),
                        Observation::of_duration(&buckets, duration, 1),
                    ] {
                        assert_eq!(observation.value, seconds);
                        assert_eq!(observation.rounded(), buckets.round(seconds), "{nanos}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_long_duration_is_on_its_side_of_each_bound() {
        let bounds = Vec::from_iter((20..35).map(|exponent| 2_f64.powi(exponent)));
        for unit in [Unit::Nanoseconds, Unit::None] {
            let buckets = ExactBuckets::new(&bounds, unit);
            for &bound in &bounds {
                // The float that follows a bound of 2³⁴ s is 4 µs longer.
                let at_bound = bound as u64 * 1_000_000_000;
                for nanos in [at_bound - 10_000, at_bound, at_bound + 10_000] {
                    for observation in [
                        Observation::of_nanos(&buckets, nanos, 1),
                        Observation::of_duration(&buckets, Duration::from_nanos(nanos), 1),
                    ] {
                        let is_counted = match observation.rounded() {
                            Some(rounded) => rounded.whole <= to_recorded_unit(bound, unit),
                            None => observation.value <= bound,
                        };
                        assert_eq!(is_counted, nanos <= at_bound, "{nanos}");
                    }
                }
            }
        }
    }
}
