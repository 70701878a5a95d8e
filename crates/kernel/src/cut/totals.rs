//! Reads and adjusts the totals that a [`Cutter`] has collected.

use super::cutter::Cutter;
use super::exemplars::Exemplar;
use super::scalars::drained_total;
use crate::histogram::{Extremes, SharedCounts};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

impl Cutter {
    /// The total of a counter, or the bits of a gauge.
    #[inline]
    pub fn scalar(&self, slot: usize) -> u64 {
        self.scalars.value(slot)
    }

    /// Moves `n` from the total of one counter to that of another. Call it right after a cut.
    pub fn transfer(&mut self, from: usize, to: usize, n: u64) {
        let scalars = &mut self.scalars;
        scalars.set_drained_total(from, drained_total(from).wrapping_sub(n));
        scalars.set_drained_total(to, drained_total(to).wrapping_add(n));
    }

    /// Adds the values of one histogram to another of the same shape. Call it right after a cut.
    pub fn merge(&mut self, from: usize, to: usize) {
        self.histograms.merge(from, to);
    }

    /// The scalars that have changed after the cut numbered `since` (see [`Cutter::cuts`]), or
    /// `None` if those changes are no longer tracked.
    pub fn changed_scalars(&self, since: u64) -> Option<impl Iterator<Item = usize>> {
        self.scalars.changes.changed_in_last(self.cuts().checked_sub(since)?)
    }

    /// Makes the next cut list `slots` as changed, because a copy of the totals has other values for them.
    pub fn invalidate(&mut self, slots: impl IntoIterator<Item = u32>) {
        self.scalars.changes.upcoming.extend(slots);
    }

    /// Returns the cumulative counts of a histogram, or `None` if they have not been allocated.
    pub fn counts(&self, slot: usize) -> Option<&SharedCounts> {
        self.histograms.counts(slot)
    }

    /// Returns the [counts](Cutter::counts) in `slots`. Trailing slots that have never been updated
    /// may be omitted.
    pub fn counts_in(&self, slots: Range<usize>) -> Vec<Option<SharedCounts>> {
        let end = slots.end.min(self.histograms.slot_count());
        (slots.start..end).map(|slot| self.counts(slot).cloned()).collect()
    }

    /// [Prefetches](crate::prefetch) what the methods for one histogram read first.
    #[inline]
    pub fn prefetch_histogram(&self, slot: usize) {
        self.histograms.prefetch(slot);
    }

    /// A number that rises whenever a histogram changes.
    #[inline]
    pub fn version(&self, slot: usize) -> u64 {
        self.histograms.version_of(slot)
    }

    /// The extremes of a histogram since the last call.
    pub fn take_extremes(&mut self, slot: usize) -> Extremes {
        self.histograms.take_recent_extremes(slot)
    }

    /// Moves the exemplars of one histogram to another, and converts their values with `scale`.
    pub fn move_exemplars(&mut self, from: usize, to: usize, scale: impl Fn(u64) -> u64) {
        self.histograms.move_exemplars(from, to, scale);
    }

    /// The latest exemplars of a histogram. Exemplars added since the last call get the timestamp
    /// `now`. `bucket_of` returns the index of a value's exported bucket.
    pub fn exemplars(
        &mut self,
        slot: usize,
        now: Duration,
        bucket_of: impl Fn(u64) -> usize,
    ) -> Option<Arc<[Exemplar]>> {
        self.histograms.exemplars(slot, now, bucket_of)
    }
}
