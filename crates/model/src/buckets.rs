//! The bounds that a histogram exports.

use crate::Unit;
use crate::summary::SummarySettings;
use std::collections::BTreeMap;
use tachometer_support::sync::ForkLock;

/// The `le` bounds that a histogram exports, in the exported unit and in ascending order. `+Inf` is
/// always added.
///
/// The count at each bound is exact. The bounds do not affect the finer buckets from which
/// quantiles are computed; see [`Precision`](crate::Precision).
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Buckets {
    /// Bounds that depend on the unit, at most a factor of four apart:
    ///
    /// | Unit | Range | Bounds |
    /// |---|---|---|
    /// | nanoseconds | 1 µs to an hour | 29 |
    /// | bytes | 64 B to 64 GiB | 16 |
    /// | billionths | 0.001 to 10¹² | 32 |
    /// | any other | 1 to 10¹² | 30 |
    ///
    /// The first value beyond the last bound logs a warning that names the metric.
    Auto,
    /// Fewer bounds that depend on the unit, for a metric with many series: [`Buckets::LATENCY`] for
    /// nanoseconds, [`Buckets::SIZE`] for bytes, [`Buckets::FRACTION`] for billionths, and
    /// [`Buckets::COUNT`] otherwise. The built-in bundles use these.
    Compact,
    /// The given bounds.
    Fixed(&'static [f64]),
    /// The given bounds, for a histogram that is exported like one of the crate `prometheus`. In
    /// snapshots it is a [`Kind::FloatHistogram`](crate::Kind::FloatHistogram), so every format has
    /// these bounds instead of a native or exponential histogram. A `Timing` with buckets has these.
    Explicit(&'static [f64]),
    /// No bounds, for a float histogram that is exported as a summary. Snapshots never have these.
    #[doc(hidden)]
    Summary(&'static SummarySettings),
}

const WIDE_LATENCY: &[f64] = &[
    1e-6, 2.5e-6, 5e-6, 1e-5, 2.5e-5, 5e-5, 1e-4, 2.5e-4, 5e-4, 1e-3, 2.5e-3, 5e-3, 1e-2, 2.5e-2,
    5e-2, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0, 3600.0,
];
const WIDE_SIZE: &[f64] = &{
    let mut bounds = [64.0; 16];
    let mut index = 1;
    while index < bounds.len() {
        bounds[index] = 4.0 * bounds[index - 1];
        index += 1;
    }
    bounds
};
const WIDE_COUNT: &[f64] = &[
    1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1e3, 2e3, 5e3, 1e4, 2e4, 5e4, 1e5, 3e5,
    1e6, 3e6, 1e7, 3e7, 1e8, 3e8, 1e9, 3e9, 1e10, 3e10, 1e11, 3e11, 1e12,
];
const WIDE_FRACTION: &[f64] = &[
    1e-3, 3e-3, 1e-2, 3e-2, 0.1, 0.2, 0.5, 1.0, 3.0, 10.0, 30.0, 100.0, 300.0, 1e3, 3e3, 1e4, 3e4,
    1e5, 3e5, 1e6, 3e6, 1e7, 3e7, 1e8, 3e8, 1e9, 3e9, 1e10, 3e10, 1e11, 3e11, 1e12,
];

impl Buckets {
    /// From 1 µs to 10 s, three per decade: 22 bounds.
    pub const LATENCY: &'static [f64] = WIDE_LATENCY.split_at(22).0;
    /// From 5 ms to 10 s: the 11 default bounds of the crate `prometheus`.
    pub const PROMETHEUS: &'static [f64] =
        &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
    /// From 64 B to 1 GiB, by factors of four: 13 bounds.
    pub const SIZE: &'static [f64] = WIDE_SIZE.split_at(13).0;
    /// From 1 to 100,000, three per decade: 16 bounds.
    pub const COUNT: &'static [f64] = WIDE_COUNT.split_at(16).0;
    /// From 0.001 to 100,000, three per decade: 25 bounds.
    pub const FRACTION: &'static [f64] = &[
        1e-3, 2e-3, 5e-3, 1e-2, 2e-2, 5e-2, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0,
        200.0, 500.0, 1e3, 2e3, 5e3, 1e4, 2e4, 5e4, 1e5,
    ];

    /// Returns [`Buckets::Fixed`] with a copy of `bounds`, for bounds that are computed at run
    /// time.
    ///
    /// Each distinct list is stored once and never freed.
    pub fn computed(bounds: &[f64]) -> Buckets {
        static LISTS: ForkLock<BTreeMap<Vec<u64>, &'static [f64]>> = ForkLock::new(BTreeMap::new());
        let bits = bounds.iter().map(|bound| bound.to_bits()).collect();
        let mut lists = LISTS.lock();
        Buckets::Fixed(lists.entry(bits).or_insert_with(|| bounds.to_vec().leak()))
    }

    /// Like [`Buckets::computed`], for bounds that any kind of histogram may be given. Only a float
    /// histogram can have a negative bound, so with one the result is [`Buckets::Explicit`].
    #[doc(hidden)]
    pub fn of_any_sign(bounds: &[f64]) -> Buckets {
        let fixed = Buckets::computed(bounds);
        let has_negative = bounds.iter().any(|bound| *bound < 0.0);
        if has_negative { Buckets::Explicit(fixed.bounds(Unit::None)) } else { fixed }
    }

    /// Returns the bounds for a histogram of `unit`.
    pub fn bounds(self, unit: Unit) -> &'static [f64] {
        let (wide, compact) = match unit {
            Unit::Nanoseconds => (WIDE_LATENCY, Self::LATENCY),
            Unit::Bytes => (WIDE_SIZE, Self::SIZE),
            Unit::Billionths => (WIDE_FRACTION, Self::FRACTION),
            _ => (WIDE_COUNT, Self::COUNT),
        };
        match self {
            Buckets::Auto => wide,
            Buckets::Compact => compact,
            Buckets::Fixed(bounds) | Buckets::Explicit(bounds) => bounds,
            Buckets::Summary(_) => &[],
        }
    }
}

/// Whether `bounds` are those that [`Buckets::Auto`] has for some unit.
pub fn are_default_bounds(bounds: &[f64]) -> bool {
    [WIDE_LATENCY, WIDE_SIZE, WIDE_COUNT, WIDE_FRACTION].contains(&bounds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_bounds_are_few_close_together_and_reach_far() {
        for (unit, len, last) in [
            (Unit::Nanoseconds, 29, 3_600.0),
            (Unit::Bytes, 16, (64_u64 << 30) as f64),
            (Unit::Billionths, 32, 1e12),
            (Unit::None, 30, 1e12),
        ] {
            let bounds = Buckets::Auto.bounds(unit);
            assert_eq!((bounds.len(), bounds.last()), (len, Some(&last)));
            assert!(bounds.is_sorted_by(|low, high| low < high && *high <= 4.0 * low), "{unit:?}");
        }
    }
}
