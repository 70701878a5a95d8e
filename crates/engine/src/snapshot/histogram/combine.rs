//! Adding and subtracting histograms, and when two of them can be combined.

use super::totals::total;
use super::{Block, HistogramSnapshot};
use crate::{Error, Unit};
use tachometer_kernel::cut::sums::{Extremes, octaves};

impl HistogramSnapshot {
    /// Adds another histogram's values.
    ///
    /// The units must be equal, or have the same [divisor](Unit::divisor) while one of them names no quantity: [`Unit::None`] goes
    /// with [`Unit::Bytes`], but not with [`Unit::Nanoseconds`]. An empty histogram of [`Unit::None`] goes with any unit and takes
    /// that of `other`, so it can serve as an accumulator.
    ///
    /// # Errors
    /// [`Error::ShapeMismatch`] if the precisions differ, [`Error::UnitMismatch`] if the units do. `self` is then unchanged.
    pub fn merge(&mut self, other: &HistogramSnapshot) -> Result<(), Error> {
        // A histogram of seconds that has no durations yet is in a coarser unit than one that has.
        match (self.unit, other.unit) {
            _ if self.precision != other.precision => {}
            (Unit::Seconds, Unit::Nanoseconds) if self.is_empty() => self.unit = other.unit,
            (Unit::Nanoseconds, Unit::Seconds) if other.is_empty() => return Ok(()),
            _ => {}
        }
        self.check_compatible(other)?;
        if self.is_blank() {
            self.unit = other.unit;
        }
        *self = self.combine(other, u64::saturating_add, u128::saturating_add);
        self.extremes.widen(other.extremes);
        Ok(())
    }

    /// What was recorded since `earlier`, an older snapshot of the same series. Minimum and maximum are then those of the
    /// buckets, within the precision. A series that began anew in between (its counts fell) counts as a whole.
    ///
    /// # Errors
    /// The precisions or the units differ, as for [`HistogramSnapshot::merge`]. The change of unit that a histogram's first
    /// [duration](crate::Histogram::record_duration) causes is not an error.
    pub fn since(&self, earlier: &HistogramSnapshot) -> Result<HistogramSnapshot, Error> {
        // The series may have had its first duration in between.
        let converted = earlier.to_billionths(self.unit);
        let converted = converted.filter(|it| it.precision == self.precision && self.contains(it));
        let earlier = converted.as_ref().unwrap_or(earlier);
        self.check_compatible(earlier)?;
        if !self.contains(earlier) {
            return Ok(self.clone());
        }
        let mut since = self.combine(earlier, |a, b| a - b, |a, b| a.saturating_sub(b));
        since.extremes = Extremes::default();
        let ends = since.buckets().next().zip(since.buckets().last());
        if let Some(((low, _, _), (_, high, _))) = ends {
            // The exact extremes of all time bound those of any part of it.
            let min = low.max(!self.extremes.not_min);
            since.extremes = Extremes { max: high.min(self.extremes.max), not_min: !min };
        }
        Ok(since)
    }

    /// Whether no bucket has fewer values than that of `other`, which has the same precision.
    fn contains(&self, other: &HistogramSnapshot) -> bool {
        other.blocks.iter().all(|&block| {
            let (own, theirs) = (self.octave(block.octave.into()), other.buckets_of(block));
            own.is_some_and(|(_, own)| own.iter().zip(theirs).all(|(own, theirs)| own >= theirs))
        })
    }

    /// Whether it has neither values nor a unit.
    fn is_blank(&self) -> bool {
        self.is_empty() && self.unit == Unit::None
    }

    fn check_compatible(&self, other: &HistogramSnapshot) -> Result<(), Error> {
        let (left, right) = (self.precision.figures(), other.precision.figures());
        if left != right {
            return Err(Error::ShapeMismatch { left, right });
        }
        // Billionths of a millisecond are not billionths of a microsecond.
        let same_time_unit =
            self.is_empty() || other.is_empty() || self.scale.has_time_unit_of(other.scale);
        let agree = units_agree(self.unit, other.unit) && same_time_unit;
        if !(self.is_blank() || other.is_blank() || agree) {
            return Err(Error::UnitMismatch { left: self.unit, right: other.unit });
        }
        Ok(())
    }

    fn combine(
        &self,
        other: &HistogramSnapshot,
        count: impl Fn(u64, u64) -> u64,
        sum: impl Fn(u128, u128) -> u128,
    ) -> HistogramSnapshot {
        let shape = self.precision.shape();
        let mask = |h: &Self| h.blocks.iter().fold(0u64, |mask, block| mask | 1 << block.octave);
        let mut out = HistogramSnapshot::empty(self.precision, self.unit);
        out.extremes = self.extremes;
        out.scale = if self.is_empty() { other.scale } else { self.scale };
        let zero = vec![0; shape.buckets(0)];
        for octave in octaves(mask(self) | mask(other)) {
            let (mine, theirs) = (self.octave(octave), other.octave(octave));
            let buckets =
                |found: Option<(Block, _)>| found.map_or(&zero[..], |(_, buckets)| buckets);
            let at = out.cells.len();
            let pairs = buckets(mine).iter().zip(buckets(theirs)).take(shape.buckets(octave));
            out.cells.extend(pairs.map(|(a, b)| count(*a, *b)));
            let total = total(&out.cells[at..]);
            if total == 0 {
                out.cells.truncate(at);
                continue;
            }
            let sums = [mine, theirs].map(|found| found.map_or(0, |(block, _)| block.sum));
            let sum = sum(sums[0], sums[1]);
            out.blocks.push(Block { octave: octave as u8, at: at as u32, count: total, sum });
            out.count = out.count.saturating_add(total);
            out.sum = out.sum.saturating_add(sum);
        }
        out.fit_counts();
        out
    }
}

/// Whether a recorded value means the same in both units: they are equal, or have the same scale and one names no quantity.
fn units_agree(left: Unit, right: Unit) -> bool {
    let is_unnamed = left.suffix().is_none() || right.suffix().is_none();
    left == right || is_unnamed && left.divisor() == right.divisor()
}
