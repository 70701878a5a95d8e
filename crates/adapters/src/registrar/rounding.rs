//! Keeps a float on its side of each bucket bound while it is rounded to an integer.
//!
//! The nearest integer can be beyond a bound: 2/3 rounds up to 666,666,667 billionths, which exceed
//! the bound 2/3. So the bucket is chosen from the float, and the integer from that bucket.

use super::Conversion;
use std::collections::BTreeMap;
use tachometer_engine::adapter::Bounds;
use tachometer_engine::columns::recorded_bounds;
use tachometer_engine::{Definition, Kind};
use tachometer_support::sync::ForkLock;

/// [`Conversion::to_integer_fast`] returns no greater integer.
const MAX_EXACT: u64 = 1 << 52;

/// A [`Conversion`] for one list of bounds.
#[derive(Debug)]
pub(crate) struct Rounding {
    pub(crate) conversion: Conversion,
    /// The conversion's scale, if each integer is in the bucket of its quotient by that scale.
    /// Otherwise NaN, so that no quotient equals a value.
    exact_scale: f64,
    /// In the caller's unit.
    bounds: Bounds,
    exported_bounds: &'static [f64],
    /// The lowest and the highest integer of each bucket. A bucket without any has them reversed.
    integers: Box<[(u64, u64)]>,
}

impl Rounding {
    /// Returns the rounding for the metric `definition`. Like a list of bounds, it is stored once
    /// and never freed.
    pub(crate) fn of(definition: &Definition, conversion: Conversion) -> &'static Rounding {
        static ALL: ForkLock<BTreeMap<[u64; 6], &'static Rounding>> =
            ForkLock::new(BTreeMap::new());
        let Definition { kind, unit, buckets, .. } = *definition;
        let bounds = if kind == Kind::Histogram { buckets.bounds(unit) } else { &[] };
        let key = [
            bounds.as_ptr().addr() as u64,
            bounds.len() as u64,
            unit.divisor(),
            conversion.unit as u64,
            conversion.scale.to_bits(),
            conversion.tolerance.to_bits(),
        ];
        ALL.lock().entry(key).or_insert_with(|| {
            Box::leak(Box::new(Rounding::new(conversion, bounds, &recorded_bounds(definition))))
        })
    }

    fn new(conversion: Conversion, exported_bounds: &'static [f64], recorded: &[u64]) -> Rounding {
        const EMPTY: (u64, u64) = (1, 0);
        let mut low = Some(0);
        let mut integers = Vec::new();
        for (&bound, &high) in exported_bounds.iter().zip(recorded) {
            if bound < 0.0 {
                integers.push(EMPTY);
            } else {
                integers.push(low.map_or(EMPTY, |low| (low, high)));
                low = high.checked_add(1);
            }
        }
        integers.push(low.map_or(EMPTY, |low| (low, u64::MAX)));
        let bounds = exported_bounds.iter().map(|bound| to_callers_unit(*bound, conversion));
        let bounds = Bounds::new(&Vec::from_iter(bounds));
        // Quotients rise with their integers, so the ends of each bucket vouch for the rest.
        let is_exact = integers.iter().enumerate().all(|(bucket, &(low, high))| {
            let bucket_of = |integer: u64| bounds.bucket(integer as f64 / conversion.scale);
            let high = high.min(MAX_EXACT);
            low > high || [low, high].map(bucket_of) == [bucket; 2]
        });
        let exact_scale = if is_exact { conversion.scale } else { f64::NAN };
        Rounding { conversion, exact_scale, bounds, exported_bounds, integers: integers.into() }
    }

    /// Returns the `nearest` integer to `value`, which is from [`Conversion::to_integer_fast`], if it
    /// is in the bucket of `value`. A duration or a whole number needs no search of the bounds.
    #[inline(always)]
    pub(crate) fn accept(&self, nearest: u64, value: f64) -> Option<u64> {
        let is_quotient = nearest as i64 as f64 / self.exact_scale == value;
        (is_quotient || self.is_in_bucket_of(nearest, value)).then_some(nearest)
    }

    /// Whether `integer` is in the bucket of `value`.
    #[inline(never)]
    fn is_in_bucket_of(&self, integer: u64, value: f64) -> bool {
        let bucket = self.integers.get(self.bounds.bucket(value));
        bucket.is_some_and(|&(low, high)| low <= integer && integer <= high)
    }

    /// Returns the nearest integer in the bucket of `value`. Returns `None` if there is none, or if
    /// [`Conversion::to_integer`] does.
    #[inline(always)]
    pub(crate) fn to_integer(&self, value: f64) -> Option<u64> {
        let quick = self.conversion.to_integer_fast(value).and_then(|it| self.accept(it, value));
        quick.or_else(|| self.to_any_integer(value))
    }

    #[cold]
    fn to_any_integer(&self, value: f64) -> Option<u64> {
        let nearest = self.conversion.to_integer(value)?;
        if self.is_in_bucket_of(nearest, value) {
            return Some(nearest);
        }
        let (low, high) = self.integers[self.bounds.bucket(value)];
        // A step of one must be a small share of the value.
        (low <= high && nearest >= 512).then(|| nearest.clamp(low, high))
    }

    /// Converts `value` to the nearest float of the exported unit that is in its bucket.
    pub(crate) fn to_exported(&self, value: f64) -> f64 {
        let exported = self.conversion.to_exported(value);
        if !exported.is_finite() {
            return exported;
        }
        let (below, above) = self.exported_bounds.split_at(self.bounds.bucket(value));
        let exported = below.last().map_or(exported, |bound| exported.max(bound.next_up()));
        above.first().map_or(exported, |bound| exported.min(*bound))
    }
}

/// Returns the largest float of the caller's unit that would be exported as at most `bound`.
fn to_callers_unit(bound: f64, conversion: Conversion) -> f64 {
    let estimate = (bound / conversion.to_exported(1.0)).clamp(f64::MIN, f64::MAX);
    if bound == 0.0 {
        return bound;
    }
    // The estimate has been rounded twice, and `bound` up to twice.
    let highest = (0..4).fold(estimate, |value, _| value.next_up());
    let mut near = std::iter::successors(Some(highest), |value| Some(value.next_down())).take(9);
    near.find(|value| conversion.to_exported_bound(*value) <= bound).unwrap_or(estimate)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_engine::{Buckets, Precision};

    #[test]
    fn an_integer_that_is_accepted_is_in_the_bucket_of_its_value() {
        let mut inexact = 0;
        for conversion in [1e9, 1e6, 6e10].map(Conversion::time).into_iter().chain([
            Conversion::size(1e3),
            Conversion::size(1024.0),
            Conversion::INTEGERS,
        ]) {
            for declared in (1..300).map(|n| f64::from(n) / 100.0) {
                let bounds = [-1.0, declared, declared * 7.0, 1e9];
                let buckets = Buckets::computed(&bounds.map(|it| conversion.to_exported_bound(it)));
                let definition = Definition {
                    name: "size".to_owned(),
                    help: String::new(),
                    kind: Kind::Histogram,
                    unit: conversion.unit,
                    precision: Precision::Two,
                    buckets,
                };
                let rounding = Rounding::of(&definition, conversion);
                inexact += usize::from(rounding.exact_scale.is_nan());
                let integers = bounds[1..3].iter().map(|it| (it * conversion.scale) as u64);
                for integer in integers.flat_map(|it| it.saturating_sub(1)..=it + 2) {
                    let value = integer as f64 / conversion.scale;
                    let expected = rounding.is_in_bucket_of(integer, value).then_some(integer);
                    assert_eq!(rounding.accept(integer, value), expected, "{value} {declared}");
                }
            }
        }
        // Both kinds of list must have been tried.
        assert!((1..600).contains(&inexact), "{inexact}");
    }
}
