//! Turns cumulative counts at explicit bounds into engine histograms that export the same counts and the same sum.
//!
//! The values within a bucket are unknown. Those that were added since the last update are placed at the same relative position in
//! each of their buckets, chosen so that they add up to the increase of the sum. A single new value thus gets its true position.

use super::table::Update;
use super::{CollectedFamily, CollectedValue};
use crate::{Buckets, Definition, HistogramSnapshot, Kind, Precision, Registry, Unit};
use std::sync::Arc;
use tachometer_kernel::histogram::Counts;

/// Fractions are stored in billionths if no bound is above this.
const LARGEST_FRACTIONAL_BOUND: f64 = 1e10;

/// Sets all series of `family`. Returns `false` without an effect if engine histograms cannot represent them.
pub(super) fn put(update: &mut Update<'_>, family: &CollectedFamily) -> bool {
    let Some(grid) = update.registry().and_then(|registry| Grid::of(&registry, family)) else {
        return false;
    };
    let next =
        |(labels, value): &(Vec<_>, _)| grid.next(update.last(&grid.definition, labels), value);
    let Some(all) = family.series.iter().map(next).collect::<Option<Vec<_>>>() else {
        return false;
    };
    for ((labels, _), (histogram, continues)) in family.series.iter().zip(all) {
        update.histogram(&grid.definition, labels, histogram, continues);
    }
    true
}

/// The buckets of a family.
struct Grid {
    definition: Definition,
    /// The upper bounds, in the recorded unit.
    bounds: Box<[u64]>,
    /// The lowest recorded value that is exported in each bucket, including `+Inf`.
    lows: Vec<u64>,
}

impl Grid {
    /// Uses the registry's precision, or a finer one if that is needed to tell the bounds apart.
    fn of(registry: &Registry, family: &CollectedFamily) -> Option<Grid> {
        let (_, CollectedValue::Histogram { buckets, .. }) = family.series.first()? else {
            return None;
        };
        let exported: Vec<f64> = buckets.iter().map(|bucket| bucket.0).collect();
        let is_fractional = exported.iter().all(|bound| *bound <= LARGEST_FRACTIONAL_BOUND);
        let unit = if is_fractional { family.fractional_unit() } else { Unit::None };
        let mut definition = family.definition("", Kind::Histogram, unit);
        definition.buckets = Buckets::computed(&exported);
        definition.check().ok()?;
        let bounds = definition.recorded_bounds();
        let least = registry.precision_of(Kind::Histogram, &family.name, None).figures();
        let (precision, lows) = (least..=3).map(Precision::of).find_map(|precision| {
            let shape = precision.shape();
            let above = |bound: &u64| {
                let (octave, index) = shape.locate(*bound);
                shape.bounds(octave, index).1.checked_add(1)
            };
            let lows: Vec<_> =
                [Some(0)].into_iter().chain(bounds.iter().map(above)).collect::<Option<_>>()?;
            lows.iter().zip(&bounds).all(|(low, high)| low <= high).then_some((precision, lows))
        })?;
        Some(Grid { definition: Definition { precision, ..definition }, bounds, lows })
    }

    /// The histogram that shows `value`, and whether it continues `last`.
    fn next(
        &self,
        last: Option<&Arc<HistogramSnapshot>>,
        value: &CollectedValue,
    ) -> Option<(Arc<HistogramSnapshot>, bool)> {
        let CollectedValue::Histogram { buckets, sum, count } = value else { return None };
        let Definition { unit, precision, .. } = self.definition;
        let exported = self.definition.buckets.bounds(unit).iter().copied();
        if !buckets.iter().map(|bucket| bucket.0).eq(exported) || !(0.0..1e28).contains(sum) {
            return None;
        }
        let counts = per_bucket(buckets.iter().map(|bucket| bucket.1), *count)?;
        let exact = sum * unit.divisor() as f64;
        // Rounding to whole units must not change the sum by more than a billionth of it.
        if unit == Unit::None && (exact.round() - exact).abs() > exact * 1e-9 {
            return None;
        }
        let sum = exact.round() as u128;
        let continued = last.and_then(|last| {
            let before = per_bucket(last.cumulative(&self.bounds).iter().copied(), last.count())?;
            let added = counts.iter().zip(before).map(|(now, before)| now.checked_sub(before));
            Some((last, added.collect::<Option<Vec<_>>>()?))
        });
        let (mut all, added, added_sum) = match &continued {
            Some((last, _)) if last.count() == *count => return Some(((*last).clone(), true)),
            // A sum that falls has a negative value in it.
            Some((last, added)) => {
                (Counts::clone(last.counts()), added, sum.checked_sub(last.sum())?)
            }
            None => (Counts::new(precision.shape()), &counts, sum),
        };
        self.add(&mut all, added, added_sum);
        let histogram = HistogramSnapshot::from_counts(&self.definition, Arc::new(all));
        Some((Arc::new(histogram), continued.is_some()))
    }

    /// Adds `added[i]` values to each bucket `i`, with a total of `sum`.
    fn add(&self, counts: &mut Counts, added: &[u64], sum: u128) {
        let used: Vec<usize> = (0..added.len()).filter(|at| added[*at] > 0).collect();
        let width = |at: usize| self.bounds.get(at).map_or(0, |high| high - self.lows[at]) as f64;
        let least: f64 = used.iter().map(|&at| added[at] as f64 * self.lows[at] as f64).sum();
        let room: f64 = used.iter().map(|&at| added[at] as f64 * width(at)).sum();
        // The values above the last bound take up what remains, so the others are put in the middle.
        let furthest = if added[self.bounds.len()] > 0 { 0.5 } else { 1.0 };
        let position = ((sum as f64 - least) / room.max(1.0)).clamp(0.0, furthest);
        let mut rest = sum;
        for &at in &used {
            let (low, n) = (self.lows[at], u128::from(added[at]));
            let high = self.bounds.get(at).copied().unwrap_or(u64::MAX);
            let share = match Some(&at) == used.last() {
                true => rest,
                false => rest.min(n * (u128::from(low) + (position * width(at)) as u128)),
            };
            let value = (share / n).clamp(low.into(), high.into());
            counts.add_bucket(value as u64, added[at], share);
            rest -= share;
        }
    }
}

/// The count of each bucket, including `+Inf`. `None` if the cumulative counts fall.
fn per_bucket(cumulative: impl Iterator<Item = u64>, count: u64) -> Option<Vec<u64>> {
    let mut below = 0;
    let own = |upto: u64| upto.checked_sub(std::mem::replace(&mut below, upto));
    cumulative.chain([count]).map(own).collect()
}
