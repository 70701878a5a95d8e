//! Adds and subtracts histograms, and checks that they are compatible.

use super::{Explicit, ExplicitBuckets, HistogramSnapshot};
use crate::definition::to_recorded_unit;
use crate::histogram::HistogramExt as _;
use crate::{Error, Unit};
use tachometer_kernel::histogram::Counts;

impl HistogramSnapshot {
    /// Adds another histogram's values.
    ///
    /// The units must be compatible. Two different units are compatible if they have the same
    /// [divisor](Unit::divisor) and one of them is dimensionless. For example, [`Unit::None`] is
    /// compatible with [`Unit::Bytes`], but not with [`Unit::Nanoseconds`]. An empty histogram of
    /// [`Unit::None`] is compatible with any unit and adopts the unit of `other`, so it can serve
    /// as an accumulator.
    ///
    /// The [explicit buckets](HistogramSnapshot::explicit) of float histograms are added if both
    /// have the same bounds. Otherwise there are two cases:
    ///
    /// - If the HDR buckets hold all values, the explicit buckets are dropped.
    /// - If some values are counted only in explicit buckets, the result has no minimum or maximum.
    ///   It keeps only the bounds at which both histograms have a known count. Such a count may be
    ///   derived from HDR buckets, and is then only as accurate as their precision.
    ///
    /// # Errors
    /// Returns [`Error::ShapeMismatch`] if the precisions differ, and [`Error::UnitMismatch`] if
    /// the units are incompatible. `self` is then unchanged.
    pub fn merge(&mut self, other: &HistogramSnapshot) -> Result<(), Error> {
        // A histogram of seconds switches to nanoseconds when it records its first duration. An
        // empty histogram of seconds is therefore compatible with a histogram of nanoseconds.
        match (self.unit, other.unit) {
            // `check_compatible` fails below, and `self` must then be unchanged.
            _ if self.precision != other.precision => {}
            (Unit::Seconds, Unit::Nanoseconds) if self.is_empty() => self.unit = other.unit,
            (Unit::Nanoseconds, Unit::Seconds) if other.is_empty() => return Ok(()),
            _ => {}
        }
        self.check_compatible(other)?;
        if self.is_empty_and_unitless() {
            self.unit = other.unit;
        }

        if other.is_empty() && self.has_explicit() {
            return Ok(());
        }
        if self.is_empty() {
            self.scale = other.scale;
            self.counts = other.counts.clone();
            self.explicit.clone_from(&other.explicit);
        } else if let Some((left, right)) = self.explicit_pair(other) {
            self.explicit = Explicit::Stored(left.plus(right));
            self.counts.make_mut().merge(&other.counts.to_counts());
        } else if !other.is_empty() {
            self.explicit =
                self.plus_at_common_bounds(other).map_or(Explicit::None, Explicit::Stored);
            self.counts.make_mut().merge(&other.counts.to_counts());
        }
        Ok(())
    }

    /// Adds the cumulative counts of the two histograms at each bound where both counts are known.
    /// Returns `None` if all values are in HDR buckets.
    fn plus_at_common_bounds(&self, other: &Self) -> Option<ExplicitBuckets> {
        let explicit = self.explicit_if_hdr_incomplete().or(other.explicit_if_hdr_incomplete())?;
        let (mut bounds, mut cumulative) = (Vec::new(), Vec::<u64>::new());
        for &bound in explicit.bounds() {
            if let (Some(left), Some(right)) = (self.count_up_to(bound), other.count_up_to(bound)) {
                // A count from HDR buckets is approximate, and can exceed the exact count at the
                // next bound. Cumulative counts must not decrease.
                let previous_count = cumulative.last().copied().unwrap_or(0);
                bounds.push(bound);
                cumulative.push(left.saturating_add(right).max(previous_count));
            }
        }
        let count = self.count().saturating_add(other.count());
        let sum = self.sum_exported() + other.sum_exported();
        Some(ExplicitBuckets::new(bounds.into(), cumulative.into(), count, sum))
    }

    /// The number of values up to `bound`, if that number is known. `bound` is in the exported
    /// unit.
    fn count_up_to(&self, bound: f64) -> Option<u64> {
        if let Some(explicit) = self.explicit() {
            let index = explicit.bounds().partition_point(|other| *other < bound);
            if explicit.bounds().get(index) == Some(&bound) {
                return Some(explicit.cumulative()[index]);
            }
        }
        // Without an exact count, fall back to the HDR buckets, provided that they hold all values.
        if !self.is_hdr_complete() {
            None
        } else if bound < 0.0 {
            Some(0)
        } else {
            let mut count = [0];
            self.counts.write_cumulative(&[to_recorded_unit(bound, self.unit)], &mut count);
            Some(count[0])
        }
    }

    /// Returns the values recorded since `earlier`, an older snapshot of the same series. The
    /// result's minimum and maximum are bucket bounds. If the series was reset in between, so that
    /// its counts decreased, the result has all of the current values.
    ///
    /// # Errors
    /// Returns an error if the precisions or the units differ, as for [`HistogramSnapshot::merge`].
    /// A histogram may switch to a finer unit when it records its first duration, or to a float
    /// histogram when an adapter records its first negative value. Neither is an error.
    pub fn since(&self, earlier: &HistogramSnapshot) -> Result<HistogramSnapshot, Error> {
        if let Some((now, then)) = self.explicit_pair(earlier) {
            self.check_compatible(earlier)?;
            let Some(added) = now.since(then) else { return Ok(self.clone()) };
            let added_hdr = self.counts.to_counts().since(&earlier.counts.to_counts());
            let counts = added_hdr.unwrap_or_else(|| Counts::new(self.precision.shape())).into();
            return Ok(HistogramSnapshot { counts, explicit: Explicit::Stored(added), ..*self });
        }
        if self.has_explicit()
            && self.counts.count() >= earlier.counts.count()
            && let Some(widened) = earlier.converted_like(self).filter(Self::has_explicit)
        {
            return self.since(&widened);
        }
        if self.has_explicit() || earlier.has_explicit() {
            // Different bounds mean that the series was replaced.
            return self.check_compatible(earlier).map(|()| self.clone());
        }

        // If the series recorded its first duration between the snapshots, it switched to a finer
        // unit. Convert `earlier` to that unit before subtracting.
        let converted = earlier.converted_like(self);
        let (added, earlier) = if let Some(converted) = &converted
            && converted.precision == self.precision
            && let Some(added) = self.counts.since(&converted.counts)
        {
            self.check_compatible(converted)?;
            (Some(added), converted)
        } else {
            self.check_compatible(earlier)?;
            (self.counts.to_counts().since(&earlier.counts.to_counts()), earlier)
        };
        let Some(added) = added else { return Ok(self.clone()) };
        let scale = if self.is_empty() { earlier.scale } else { self.scale };
        Ok(HistogramSnapshot { scale, counts: added.into(), explicit: Explicit::None, ..*self })
    }

    /// Returns the explicit buckets of both histograms, if they have the same bounds.
    fn explicit_pair<'a>(
        &'a self,
        other: &'a Self,
    ) -> Option<(&'a ExplicitBuckets, &'a ExplicitBuckets)> {
        let pair = self.explicit().zip(other.explicit());
        pair.filter(|(left, right)| left.bounds() == right.bounds())
    }

    /// Whether the histogram has neither values nor a unit.
    fn is_empty_and_unitless(&self) -> bool {
        self.is_empty() && self.unit == Unit::None
    }

    fn check_compatible(&self, other: &HistogramSnapshot) -> Result<(), Error> {
        let left = self.precision.figures();
        let right = other.precision.figures();
        if left != right {
            return Err(Error::ShapeMismatch { left, right });
        }
        // Two histograms of `Unit::Billionths` are still incompatible if, for example, one counts
        // billionths of a millisecond and the other billionths of an hour.
        let has_same_time_unit =
            self.is_empty() || other.is_empty() || self.scale.has_time_unit_of(other.scale);
        let are_compatible = units_agree(self.unit, other.unit) && has_same_time_unit;
        if !(self.is_empty_and_unitless() || other.is_empty_and_unitless() || are_compatible) {
            return Err(Error::UnitMismatch { left: self.unit, right: other.unit });
        }
        Ok(())
    }
}

/// Whether a recorded value means the same in both units: they are equal, or have the same divisor
/// and one is dimensionless.
fn units_agree(left: Unit, right: Unit) -> bool {
    let is_dimensionless = left.suffix().is_none() || right.suffix().is_none();
    left == right || is_dimensionless && left.divisor() == right.divisor()
}
