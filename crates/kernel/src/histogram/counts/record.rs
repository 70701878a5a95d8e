//! Adds values and buckets to a histogram. An *octave* is a power-of-two range of values; see
//! [`Shape`].

use super::{Counts, OctaveEntry};
use crate::histogram::cells::{Cell, CellVec, any_width};
use crate::histogram::{Cells, Extremes, Shape};

impl Counts {
    /// Records each value once.
    pub fn record_all(&mut self, mut values: &[u64]) {
        let len = values.len() as u64;
        let max_added_sum = u128::from(len) * u128::from(u64::MAX);
        // `record_in_place` does not check for overflow. If the totals could saturate, record the
        // values one by one instead.
        if self.count.saturating_add(len) == u64::MAX
            || self.sum.checked_add(max_added_sum).is_none()
        {
            for &value in values {
                self.record_n(value, 1);
            }
            return;
        }
        if self.splits.is_some() {
            for &value in values {
                self.count_in_piece(value, 1);
            }
        }
        loop {
            let Counts { shape, entries, extremes, cells, .. } = self;
            let recorded = any_width!(CellVec, cells, cells => {
                record_in_place(*shape, entries, cells, extremes, values)
            });
            self.count += recorded as u64;
            self.sum = self.entries.iter().map(|entry| entry.sum).sum();
            let Some((&value, rest)) = values[recorded..].split_first() else { return };
            // This value needs a new octave, or else wider counts, which this allocates.
            self.insert_octaves_for(&values[recorded..]);
            self.count_in_bucket(value, 1);
            values = rest;
        }
    }

    /// Inserts the missing octaves of `values` with one allocation. The caller must record them all.
    fn insert_octaves_for(&mut self, values: &[u64]) {
        let shape = self.shape;
        let mut missing = 0_u64;
        for &value in values {
            missing |= 1 << shape.octave(value);
        }
        for entry in &self.entries {
            missing &= !(1 << entry.octave);
        }
        let octaves = (0..u64::BITS as usize).filter(|octave| missing >> octave & 1 == 1);
        let buckets = octaves.clone().map(|octave| shape.buckets(octave)).sum();
        any_width!(CellVec, &mut self.cells, cells => cells.reserve_exact(buckets));
        self.entries.reserve_exact(missing.count_ones() as usize);
        for octave in octaves {
            if let Err(position) = self.position(octave) {
                self.insert_octave(position, octave);
            }
        }
    }

    /// Records `value` `n` times.
    pub fn record_n(&mut self, value: u64, n: u64) {
        if let n @ 1.. = n.min(self.room()) {
            self.count_in_piece(value, n);
            self.count_in_bucket(value, n);
        }
    }

    fn count_in_bucket(&mut self, value: u64, n: u64) {
        let (octave, index) = self.shape.locate(value);
        self.add(octave, [(index, n)], u128::from(value) * u128::from(n));
        self.extremes.widen(Extremes::new(value, value));
    }

    /// Adds `n` values that add up to `sum` to the bucket of `value`. The extremes grow to include
    /// the whole bucket.
    pub fn add_bucket(&mut self, value: u64, n: u64, sum: u128) {
        if n == 0 || self.room() == 0 {
            return;
        }
        let (octave, index) = self.shape.locate(value);
        self.add(octave, [(index, n)], sum);
        let (low, high) = self.shape.bounds(octave, index);
        self.extremes.widen(Extremes::new(low, high));
        self.fit_if_full();
    }

    /// Adds the counts of consecutive `buckets` of one octave, the first of which has the lower
    /// bound `first`.
    ///
    /// `sum` is the sum of their values, either whole or modulo 2⁶⁴. The bucket counts confine the
    /// true sum to a range, whose size is at most the number of values times the width of a bucket.
    /// If that size is below 2⁶⁴, only one sum in the range matches modulo 2⁶⁴. A sum that is
    /// inconsistent with the buckets is replaced by the nearest consistent sum.
    ///
    /// If `has_exact_extremes`, `extremes` are the exact smallest and largest value. Otherwise the
    /// buckets may have been read in the middle of an update, and `extremes` are adjusted to lie in
    /// the first and the last bucket that is not empty.
    pub fn add_block(
        &mut self,
        first: u64,
        buckets: &[u64],
        sum: u128,
        extremes: Extremes,
        has_exact_extremes: bool,
    ) {
        let shape = self.shape;
        let (octave, offset) = shape.locate(first);
        debug_assert!(offset + buckets.len() <= shape.buckets(octave), "a block is in one octave");
        let counts = || Cells::U64(buckets).non_empty().map(|(index, n)| (offset + index, n));
        let (Some((lowest, _)), 1..) = (counts().next(), self.room()) else { return };

        let mut highest = lowest;
        let (mut count, mut min_sum) = (0u64, 0u128);
        for (index, n) in counts() {
            let (low, _) = shape.bounds(octave, index);
            min_sum = min_sum.saturating_add(u128::from(low) * u128::from(n));
            count = count.saturating_add(n);
            highest = index;
        }
        // Each value exceeds the lower bound of its bucket by at most the bucket's width minus one.
        let slack = u128::from(count) * ((1 << octave) - 1);
        let is_whole = sum.checked_sub(min_sum).is_some_and(|excess| excess <= slack);
        let slack = u64::try_from(slack).unwrap_or(u64::MAX);
        let sum = if is_whole { sum } else { recover_sum(sum as u64, min_sum, slack) };
        self.add(octave, counts(), sum);
        self.extremes.widen(if has_exact_extremes {
            extremes
        } else {
            fit_extremes(extremes, shape.bounds(octave, lowest), shape.bounds(octave, highest))
        });
        self.fit_if_full();
    }
}

/// Records values until one needs a new octave or wider cells. Returns how many were recorded.
///
/// The caller has checked that the totals cannot overflow.
fn record_in_place<T: Cell>(
    shape: Shape,
    entries: &mut [OctaveEntry],
    cells: &mut [T],
    extremes: &mut Extremes,
    values: &[u64],
) -> usize {
    // For each octave: its position in `entries` (`u8::MAX` if it has none), and what to add to
    // `value >> octave` to get the index of the value's count in `cells`.
    let mut positions = [u8::MAX; 64];
    let mut offsets = [0u32; 64];
    for (position, entry) in entries.iter().enumerate() {
        let octave = usize::from(entry.octave);
        positions[octave] = position as u8;
        offsets[octave] = entry.start.wrapping_sub((shape.low(octave) >> octave) as u32);
    }
    let (mut min, mut max) = (!extremes.not_min, extremes.max);
    let stopped_at = values.iter().position(|&value| {
        let octave = shape.octave(value) as usize;
        let Some(entry) = entries.get_mut(usize::from(positions[octave])) else { return true };
        let cell = offsets[octave].wrapping_add((value >> octave) as u32);
        if !cells[cell as usize].try_add(1) {
            return true;
        }
        entry.count += 1;
        entry.sum += u128::from(value);
        (min, max) = (min.min(value), max.max(value));
        false
    });
    *extremes = Extremes::new(min, max);
    stopped_at.unwrap_or(values.len())
}

/// Returns the number in `min_sum..=min_sum + slack` that is nearest to `sum` modulo 2⁶⁴.
fn recover_sum(sum: u64, min_sum: u128, slack: u64) -> u128 {
    let excess = sum.wrapping_sub(min_sum as u64);
    // Modulo 2⁶⁴, `sum` is `-excess` below the start of the range and `excess - slack` above its
    // end. The second distance is zero if `sum` is in the range.
    let is_nearer_to_min = excess.wrapping_neg() < excess.saturating_sub(slack);
    min_sum.saturating_add(if is_nearer_to_min { 0 } else { excess.min(slack).into() })
}

/// Moves the minimum into the `first` bucket and the maximum into the `last` bucket. Each bucket is
/// given as its lower and upper bound.
///
/// A maximum outside its bucket is clamped, and a minimum outside its bucket becomes the bucket's
/// lower bound. If `extremes` is empty, both become the lower bounds of their buckets.
pub(super) fn fit_extremes(extremes: Extremes, first: (u64, u64), last: (u64, u64)) -> Extremes {
    let min = !extremes.not_min;
    let is_min_valid = !extremes.is_empty() && (first.0..=first.1).contains(&min);
    let min = if is_min_valid { min } else { first.0 };
    Extremes::new(min, extremes.max.clamp(last.0, last.1).max(min))
}
