//! The cells of a float histogram, and how a value is added to them.
//!
//! A series has consecutive one-word cells: an `f64` for the sum, and a counter for each bucket.
//! The index of a cell is called its slot.
//!
//! The series also has an HDR histogram of the same values, which gives accurate quantiles. One
//! update writes both the cells and the HDR histogram, so a complete snapshot has each value in
//! both or in neither. Exemplars are stored with the HDR histogram.

use super::bounds::Bounds;
use crate::Definition;
use crate::record::current_trace::TraceIds;
use crate::record::target::Change;
use crate::registry::allocation::{NO_HDR_SLOT, Place};
use std::collections::BTreeMap;
use std::iter::once;
use std::time::Duration;
use tachometer_kernel::record::{
    FastAccess, SparseAccess, TracedValue, Update, try_observe, try_observe_with_hdr,
};
use tachometer_kernel::sync::fork_lock::ForkLock;
use tachometer_model::definition::DefinitionExt as _;

const NANOS_PER_SECOND: f64 = 1e9;
/// A product with this is never above the quotient by [`NANOS_PER_SECOND`], however it is rounded.
const LESS_THAN_A_NANOSECOND: f64 = 1e-9_f64.next_down();

/// What all series of a float histogram have in common.
#[derive(Debug)]
pub(crate) struct ExactBuckets {
    bounds: Bounds,
    /// See [`BucketCells::scale`].
    scale: f64,
}

impl ExactBuckets {
    /// Returns the buckets of a float histogram. They are stored once for each distinct list of
    /// bounds and unit, and never freed.
    pub(crate) fn of(definition: &Definition) -> &'static ExactBuckets {
        // Keyed by the address and the length of the bounds, which are `'static`, and by the scale.
        static ALL: ForkLock<BTreeMap<(usize, usize, u64), &'static ExactBuckets>> =
            ForkLock::new(BTreeMap::new());
        let (bounds, scale) = (definition.bounds(), definition.unit.divisor());
        ALL.lock().entry((bounds.as_ptr().addr(), bounds.len(), scale)).or_insert_with(|| {
            Box::leak(Box::new(ExactBuckets { bounds: Bounds::new(bounds), scale: scale as f64 }))
        })
    }

    /// Returns the writes that record `value` `n` times at `place`, and keep it as an exemplar.
    #[inline]
    pub(crate) fn traced_updates(
        &self,
        place: Place,
        value: f64,
        n: u64,
        ids: TraceIds,
    ) -> impl Iterator<Item = Update> {
        self.cells(place).traced_updates(&self.bounds, value, n, ids)
    }

    /// Returns a value of the HDR buckets that is close to `value` and in the same exported bucket,
    /// and what is left of `value` without it.
    pub(super) fn split(&self, place: Place, value: f64) -> Option<(u64, f64)> {
        let whole = self.cells(place).round_within_bucket(&self.bounds, value)?;
        Some((whole, value - whole as f64 / self.scale))
    }

    /// Returns the upper bounds, without `+Inf`.
    #[inline]
    pub(crate) fn bounds(&self) -> &[f64] {
        self.bounds.as_slice()
    }

    #[inline(always)]
    fn cells(&self, Place { slot, hdr_slot }: Place) -> BucketCells {
        BucketCells { slot, hdr_slot, scale: self.scale }
    }
}

/// Records `value` `n` times in a float histogram.
pub(crate) struct Observation {
    buckets: &'static ExactBuckets,
    value: f64,
    /// At most `value`, and close to it; see [`Bounds::bucket_near`].
    estimate: f64,
    /// `value` in the unit of the HDR histogram, if that can hold it.
    rounded: Option<u64>,
    n: u64,
}

impl Observation {
    #[inline(always)]
    pub(crate) fn new(buckets: &'static ExactBuckets, value: f64, n: u64) -> Observation {
        Observation { buckets, value, estimate: value, rounded: round(value * buckets.scale), n }
    }

    /// Records `duration` in seconds.
    #[inline(always)]
    pub(crate) fn of_duration(buckets: &'static ExactBuckets, duration: Duration, n: u64) -> Self {
        if let Some(nanos) = whole_nanos(duration) {
            return Observation::of_nanos(buckets, nanos, n);
        }
        let value = duration.as_secs_f64();
        let rounded = round_slowly(value * buckets.scale);
        Observation { buckets, value, estimate: value, rounded, n }
    }

    /// Records the reading of a timer, in seconds.
    ///
    /// The CPU cannot begin this before the clock is read, and the next read waits for it. So as
    /// little as possible depends on the division.
    #[inline(always)]
    pub(crate) fn of_nanos(buckets: &'static ExactBuckets, nanos: u64, n: u64) -> Observation {
        // A signed integer is quicker to convert, and holds 292 years.
        let signed = nanos as i64;
        if buckets.scale != NANOS_PER_SECOND || signed < 0 {
            let value = seconds_slowly(nanos);
            let rounded = round_slowly(value * buckets.scale);
            return Observation { buckets, value, estimate: value, rounded, n };
        }
        let value = signed as f64 / NANOS_PER_SECOND;
        let estimate = signed as f64 * LESS_THAN_A_NANOSECOND;
        Observation { buckets, value, estimate, rounded: Some(nanos), n }
    }

    /// Whether the HDR buckets can hold the value.
    #[inline(always)]
    pub(crate) fn fits_hdr_buckets(&self) -> bool {
        self.rounded.is_some()
    }

    /// Returns the offset of the value's bucket from the first slot, and the value for the HDR
    /// histogram at `place`.
    #[inline(always)]
    fn offset_and_rounded(&self, place: Place) -> (u16, Option<u64>) {
        let rounded = self.rounded.filter(|_| place.hdr_slot != NO_HDR_SLOT);
        (offset_of(self.buckets.bounds.bucket_near(self.estimate, self.value)), rounded)
    }
}

impl Change for Observation {
    #[inline]
    fn write(&self, place: Place, write: &dyn Fn(Update)) {
        // An infinite value times zero would make the sum NaN.
        if self.n > 0 {
            let Observation { buckets, value, n, .. } = *self;
            buckets.cells(place).updates(&buckets.bounds, value, n).for_each(write);
        }
    }

    #[inline(always)]
    fn try_apply_in(&self, access: &FastAccess, place: Place) -> bool {
        let (offset, rounded) = self.offset_and_rounded(place);
        let hdr = rounded.map(|rounded| (place.hdr_slot, rounded));
        self.n > 0 && access.try_observe(place.slot, offset, self.value, self.n, hdr)
    }

    #[inline(always)]
    fn try_apply(&self, place: Place) -> bool {
        if self.n != 1 {
            // A closure might not be inlined, and would then force the observation into memory.
            let Some(access) = FastAccess::try_enter() else { return false };
            return self.try_apply_in(&access, place);
        }
        let (offset, rounded) = self.offset_and_rounded(place);
        self.buckets.cells(place).try_add(offset, self.value, rounded)
    }
}

/// Records `value` in a float histogram, and keeps it as an exemplar.
pub(crate) struct TracedObservation {
    pub(crate) buckets: &'static ExactBuckets,
    pub(crate) value: f64,
    pub(crate) ids: TraceIds,
}

impl Change for TracedObservation {
    #[inline]
    fn write(&self, place: Place, write: &dyn Fn(Update)) {
        let TracedObservation { buckets, value, ids } = *self;
        buckets.traced_updates(place, value, 1, ids).for_each(write);
    }
}

/// Where a float histogram records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BucketCells {
    /// The slot of the sum. The buckets follow it.
    pub(crate) slot: u32,
    /// The slot of the HDR histogram, or [`NO_HDR_SLOT`].
    pub(crate) hdr_slot: u32,
    /// The factor that converts a value to the integer that the HDR histogram stores, such as 10⁹.
    pub(crate) scale: f64,
}

impl BucketCells {
    /// Records `value` on the fast path. If this method returns `false`, nothing was recorded and
    /// the caller must apply the [updates](Self::updates).
    #[inline(always)]
    pub(crate) fn try_observe(self, bounds: &Bounds, value: f64) -> bool {
        self.try_add(offset_of(bounds.bucket(value)), value, self.to_hdr_value(value))
    }

    #[inline(always)]
    fn try_add(self, offset: u16, value: f64, rounded: Option<u64>) -> bool {
        match rounded {
            Some(rounded) => try_observe_with_hdr(self.slot, offset, value, self.hdr_slot, rounded),
            None => try_observe(self.slot, offset, value),
        }
    }

    /// Records `value` in the cells that all threads share.
    #[inline(always)]
    pub(crate) fn observe_sparsely(self, access: &SparseAccess, bounds: &Bounds, value: f64) {
        let bucket = self.slot + bounds.bucket(value) as u32 + 1;
        access.prefetch(bucket);
        if let Some(value) = self.to_hdr_value(value) {
            access.apply(Update::Record { slot: self.hdr_slot, value, n: 1 });
        }
        access.apply(Update::AddFloat { slot: self.slot, value });
        access.apply(Update::Add { slot: bucket, n: 1 });
    }

    /// The updates that add `value` `n` times.
    #[inline(always)]
    pub(crate) fn updates(
        self,
        bounds: &Bounds,
        value: f64,
        n: u64,
    ) -> impl Iterator<Item = Update> {
        let sum = Update::AddFloat { slot: self.slot, value: value * n as f64 };
        let bucket = Update::Add { slot: self.slot + bounds.bucket(value) as u32 + 1, n };
        let hdr =
            self.to_hdr_value(value).map(|value| Update::Record { slot: self.hdr_slot, value, n });
        once(sum).chain(once(bucket)).chain(hdr)
    }

    /// Like [`BucketCells::updates`], but also keeps `value` as an exemplar if
    /// [possible](Self::round_within_bucket).
    pub(crate) fn traced_updates(
        self,
        bounds: &Bounds,
        value: f64,
        n: u64,
        (trace_id, span_id): TraceIds,
    ) -> impl Iterator<Item = Update> {
        let exemplar = self.round_within_bucket(bounds, value).filter(|_| n > 0).map(|value| {
            let traced = TracedValue::new(value, trace_id, span_id);
            Update::Traced { slot: self.hdr_slot, traced }
        });
        let others = self.updates(bounds, value, n).filter_map(move |update| match update {
            // The exemplar's update records one of the values.
            Update::Record { slot, value, n } if exemplar.is_some() => {
                (n > 1).then_some(Update::Record { slot, value, n: n - 1 })
            }
            update => Some(update),
        });
        others.chain(exemplar)
    }

    /// Like [`BucketCells::to_hdr_value`], but rounds in the other direction if the nearest whole
    /// number is beyond a bound. An exemplar is then exported with the bucket that counts it.
    fn round_within_bucket(self, bounds: &Bounds, value: f64) -> Option<u64> {
        let nearest = self.to_hdr_value(value)?;
        let exact = value * self.scale;
        // Large floats are more than one apart.
        let step = 1 + (nearest >> 52);
        [nearest, nearest + step, nearest.saturating_sub(step)].into_iter().find(|&rounded| {
            (rounded as f64 - exact).abs() <= exact / 512.0
                && bounds.bucket(rounded as f64 / self.scale) == bounds.bucket(value)
        })
    }

    /// Converts `value` to the unit of the HDR histogram. Returns `None` if there is no HDR
    /// histogram, or if it cannot hold the value.
    ///
    /// The HDR histogram stores whole numbers, and a value is rejected if rounding would change it
    /// by more than 0.2 %. HDR buckets are 0.8 % wide, so the total error of a quantile is at most
    /// 1 %.
    #[inline(always)]
    pub(crate) fn to_hdr_value(self, value: f64) -> Option<u64> {
        if self.hdr_slot == NO_HDR_SLOT {
            return None;
        }
        round(value * self.scale)
    }
}

/// Returns the distance from the slot of the sum to that of the bucket with this index.
#[inline(always)]
fn offset_of(bucket: usize) -> u16 {
    // The cast is lossless, because a histogram with too many buckets for a `u16` is never given
    // slots.
    (bucket + 1) as u16
}

/// Rounds `exact` for an HDR histogram; see [`BucketCells::to_hdr_value`].
#[inline(always)]
fn round(exact: f64) -> Option<u64> {
    // The allowed relative error is 1/512. Rounding changes a value by at most 0.5, so values
    // of at least 2⁸ are always accurate enough. They are rounded in integers, because each
    // float constant would be another cache line to load.
    let bits = exact.to_bits();
    // The sign bit makes the exponent of a negative value too large.
    let exponent = (bits >> 52).wrapping_sub(1023);
    if !(8..63).contains(&exponent) {
        return round_small(exact);
    }
    let doubled = (bits << 11 | 1 << 63) >> (62 - exponent);
    Some(doubled.div_ceil(2))
}

/// Like [`round`], for a caller that rarely needs it.
#[cold]
#[inline(never)]
fn round_slowly(exact: f64) -> Option<u64> {
    round(exact)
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

/// Converts `nanos` to seconds. If this were inlined, the compiler would use its slower conversion
/// for signed integers too.
#[cold]
#[inline(never)]
fn seconds_slowly(nanos: u64) -> f64 {
    nanos as f64 / NANOS_PER_SECOND
}

/// Rounds `exact`, if it is less than 2⁸ and changes by at most 0.2 %.
#[cold]
#[inline(never)]
fn round_small(exact: f64) -> Option<u64> {
    let rounded = (exact + 0.5) as u64;
    (exact < 256.0 && (rounded as f64 - exact).abs() <= exact / 512.0).then_some(rounded)
}

/// Converts bucket counts, which end with the `+Inf` bucket, to cumulative counts. Returns the
/// number of values.
pub(crate) fn accumulate(buckets: &mut [u64]) -> u64 {
    let mut count = 0_u64;
    for bucket in buckets {
        count = count.wrapping_add(*bucket);
        *bucket = count;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hdr_histogram_takes_only_values_that_it_can_represent() {
        let cells = BucketCells { slot: 0, hdr_slot: 2, scale: 1e9 };
        let converted =
            [0.0, -0.0, 37e-9, 0.49, 9e9].map(|value| cells.to_hdr_value(value).unwrap());
        assert_eq!(converted, [0, 0, 37, 490_000_000, 9_000_000_000_000_000_000]);
        // These values are negative, too small to round accurately, too large, or not finite.
        for value in [-1e-12, -3.0, 1e-12, 1.5e-9, 1e10, f64::INFINITY, f64::NAN] {
            assert_eq!(cells.to_hdr_value(value), None, "{value}");
        }
    }

    #[test]
    fn a_duration_is_recorded_like_its_seconds() {
        // Powers of two are where the key of a value changes, and a wrong estimate would show.
        let powers = (-9..35).map(|exponent| 2_f64.powi(exponent));
        let bounds = Vec::from_iter(powers.flat_map(|power| [power.next_down(), power]));
        for scale in [NANOS_PER_SECOND, 1.0] {
            let buckets = Box::leak(Box::new(ExactBuckets { bounds: Bounds::new(&bounds), scale }));
            let recorded = |it: Observation| it.offset_and_rounded(Place { slot: 0, hdr_slot: 2 });
            for at_bound in bounds.iter().map(|bound| (bound * NANOS_PER_SECOND) as u64) {
                for nanos in [at_bound - 1, at_bound, at_bound + 1, at_bound - at_bound / (1 << 53)]
                {
                    let duration = Duration::from_nanos(nanos);
                    for (observation, seconds) in [
                        (Observation::of_nanos(buckets, nanos, 1), nanos as f64 / NANOS_PER_SECOND),
                        (Observation::of_duration(buckets, duration, 1), seconds_of(duration)),
                    ] {
                        assert_eq!(observation.value, seconds);
                        let (offset, rounded) = recorded(observation);
                        let below = bounds.iter().filter(|bound| **bound < seconds).count();
                        assert_eq!(usize::from(offset), below + 1, "{nanos}");
                        // A float holds every number of nanoseconds up to several days.
                        if nanos < 1 << 50 {
                            assert_eq!(rounded, round(seconds * scale), "{nanos}");
                        }
                    }
                }
            }
        }
    }

    #[test]
    fn values_of_every_magnitude_are_rounded_to_the_nearest_whole_number() {
        let cells = BucketCells { slot: 0, hdr_slot: 2, scale: 1.0 };
        for power in (0..66).map(|exponent| 2_f64.powi(exponent)) {
            for base in [power, power + 0.5, power * 1.37, power * 1.5] {
                for value in [base.next_down(), base, base.next_up()] {
                    let nearest = value.round();
                    let fits = (nearest - value).abs() <= value / 512.0 && value < 2_f64.powi(63);
                    let expected = fits.then_some(nearest as u64);
                    assert_eq!(cells.to_hdr_value(value), expected, "{value}");
                    assert_eq!(cells.to_hdr_value(-value), None, "-{value}");
                }
            }
        }
    }
}
