//! The cumulative counts of all histograms. Snapshots share them.
//!
//! Values arrive from a thread's [bank](crate::bank) in two forms: one by one from its *journal*,
//! or as blocks of bucket counts from its *pool*.

use super::exemplars::{Exemplar, Exemplars};
use crate::bank::{Pool, ReadMode, buckets, exemplars, journal};
use crate::domain::domain;
use crate::histogram::{Counts, Extremes, SharedCounts};
use crate::storage::Cells;
use crate::sync::weaken::{Site, is_weak};
use std::sync::Arc;
use std::time::Duration;

/// The number of histograms that share a *bin*, which is a buffer of values read from journals.
/// Appending to a few bins stays within the CPU's cache, unlike updating each value's histogram.
const HISTOGRAMS_PER_BIN: usize = 64;
/// The values in a bin are added to their histograms when there are this many, and at each cut.
const MAX_BIN_VALUES: usize = 8_192;

#[derive(Debug, Default)]
struct Histogram {
    counts: Option<SharedCounts>,
    /// The extremes since the histogram's engine last took them.
    recent_extremes: Extremes,
    /// The value of [`Histograms::version`] at the last change.
    version: u64,
    exemplars: Option<Box<Exemplars>>,
}

#[derive(Debug)]
pub(super) struct Histograms {
    by_slot: Vec<Histogram>,
    /// Each element of a bin is a value times [`HISTOGRAMS_PER_BIN`], plus the position of its
    /// histogram in the bin.
    bins: Vec<Vec<u64>>,
    scratch: Vec<u64>,
    /// The slot and the earlier counts of each histogram that has *provisional* values: values from
    /// a bank that could not be drained, and so will be read again. The earlier counts are restored
    /// before any other value is added.
    provisional: Vec<(usize, Option<SharedCounts>)>,
    /// The version given to each histogram that changes before the end of the next cut.
    pub(super) version: u64,
}

impl Histograms {
    pub(super) const fn new(version: u64) -> Self {
        Histograms {
            by_slot: Vec::new(),
            bins: Vec::new(),
            scratch: Vec::new(),
            provisional: Vec::new(),
            version,
        }
    }

    fn get_or_insert(&mut self, slot: usize) -> &mut Histogram {
        if slot >= self.by_slot.len() {
            self.by_slot.resize_with(slot + 1, Histogram::default);
        }
        &mut self.by_slot[slot]
    }

    /// Returns the counts of a histogram, so that the caller can add a batch of `values` values
    /// that lie within `extremes`.
    fn counts_mut(&mut self, slot: usize, extremes: Extremes, values: usize) -> &mut SharedCounts {
        self.get_or_insert(slot).recent_extremes.widen(extremes);
        let histogram = &mut self.by_slot[slot];
        histogram.version = self.version;
        let empty = || SharedCounts::for_batches_of(domain().shape(slot), values);
        histogram.counts.get_or_insert_with(empty)
    }

    /// Returns the buckets of a histogram, so that the caller can add values that lie within
    /// `extremes`.
    fn buckets_mut(&mut self, slot: usize, extremes: Extremes) -> &mut Counts {
        // The largest batch size keeps `SharedCounts` from allocating a log for small batches.
        self.counts_mut(slot, extremes, usize::MAX).make_mut()
    }

    /// Ends a cut, so that later changes get a new version.
    pub(super) fn finish_cut(&mut self) {
        self.version += 1;
    }

    /// Removes the values that the last cut added provisionally.
    pub(super) fn roll_back(&mut self) {
        while let Some((slot, counts)) = self.provisional.pop() {
            self.by_slot[slot].counts = counts;
            self.by_slot[slot].version = self.version;
        }
    }

    /// Reads the new entries of a journal. Returns their size in bytes.
    pub(super) fn read_journal(&mut self, bank: Cells) -> usize {
        journal::read(bank, |slot, value, n| {
            // A value that is very large, or that was recorded `n > 1` times, does not fit in an
            // element of a bin, so it is recorded directly.
            let Some(scaled) = value.checked_mul(HISTOGRAMS_PER_BIN as u64).filter(|_| n == 1)
            else {
                return self.buckets_mut(slot, Extremes::new(value, value)).record_n(value, n);
            };
            if slot / HISTOGRAMS_PER_BIN >= self.bins.len() {
                self.bins.resize_with(slot / HISTOGRAMS_PER_BIN + 1, Vec::new);
            }
            let bin = &mut self.bins[slot / HISTOGRAMS_PER_BIN];
            bin.push(scaled + (slot % HISTOGRAMS_PER_BIN) as u64);
            if bin.len() == MAX_BIN_VALUES {
                self.flush_bin(slot / HISTOGRAMS_PER_BIN);
            }
        })
    }

    /// Adds the buffered values to their histograms. Frees the bins that were not used since the
    /// last call.
    pub(super) fn flush(&mut self) {
        for index in 0..self.bins.len() {
            match self.bins[index].is_empty() {
                true => self.bins[index] = Vec::new(),
                false => self.flush_bin(index),
            }
        }
    }

    /// Empties a bin: groups its values by histogram with a counting sort, and records each group.
    #[inline(never)]
    fn flush_bin(&mut self, index: usize) {
        let mut sorted = std::mem::take(&mut self.scratch);
        let bin = &mut self.bins[index];
        // Count the values of each histogram, and turn the counts into start positions in `sorted`.
        // After the values are placed, `next` holds the end positions.
        let mut next = [0; HISTOGRAMS_PER_BIN];
        bin.iter().for_each(|&word| next[word as usize % HISTOGRAMS_PER_BIN] += 1);
        next.iter_mut().fold(0, |start, next| start + std::mem::replace(next, start));
        sorted.resize(bin.len(), 0);
        for word in bin.drain(..) {
            let at = &mut next[word as usize % HISTOGRAMS_PER_BIN];
            sorted[*at] = word / HISTOGRAMS_PER_BIN as u64;
            *at += 1;
        }
        // Prefetch the histograms that receive values, so that their cache misses overlap.
        let changing = (index * HISTOGRAMS_PER_BIN..).zip(next).scan(0, |start, (slot, end)| {
            Some(self.by_slot.get(slot).filter(|_| std::mem::replace(start, end) < end))
        });
        let changing = changing.flatten().filter_map(|histogram| histogram.counts.as_ref());
        changing.clone().for_each(SharedCounts::prefetch);
        changing.for_each(SharedCounts::prefetch_buckets);
        let mut start = 0;
        for (slot, end) in (index * HISTOGRAMS_PER_BIN..).zip(next) {
            let values = &sorted[std::mem::replace(&mut start, end)..end];
            if !values.is_empty() {
                let widen = |(max, min): (u64, u64), &value| (max.max(value), min.min(value));
                let (max, min) = values.iter().fold((0, u64::MAX), widen);
                self.counts_mut(slot, Extremes::new(min, max), values.len()).record_all(values);
            }
        }
        self.scratch = sorted;
    }

    /// Reads the buckets of a pool. Draining also takes its exemplars. Returns the number of blocks
    /// and the number of values in them.
    ///
    /// A cut may use [`ReadMode::Peek`] only after its last call of [`Histograms::flush`],
    /// because [`Histograms::roll_back`] would discard the values of a later flush.
    pub(super) fn read_pool(&mut self, pool: Pool<'_>, read_mode: ReadMode) -> (u64, u64) {
        let mut scratch = std::mem::take(&mut self.scratch);
        let blocks_and_values = buckets::read(pool, read_mode, &mut scratch, |block| {
            if block.buckets.iter().all(|count| *count == 0) {
                return;
            }
            if read_mode == ReadMode::Peek
                && self.provisional.last().is_none_or(|last| last.0 != block.slot)
            {
                let counts = self.get_or_insert(block.slot).counts.clone();
                self.provisional.push((block.slot, counts));
            }
            let counts = self.buckets_mut(block.slot, block.extremes);
            counts.add_block(
                block.lowest,
                block.buckets,
                block.sum,
                block.extremes,
                read_mode == ReadMode::Drain,
            );
        });
        self.scratch = scratch;
        if read_mode == ReadMode::Drain {
            exemplars::drain(pool, |slot, traced| {
                self.get_or_insert(slot).exemplars.get_or_insert_default().add(traced);
            });
        }
        blocks_and_values
    }

    /// Adds the values of one histogram to another of the same shape.
    pub(super) fn merge(&mut self, from: usize, to: usize) {
        if let Some(counts) = self.counts(from).cloned() {
            let extremes = self.take_recent_extremes(from);
            self.buckets_mut(to, extremes).merge(&counts);
            // Also add the values to the counts that `roll_back` restores, or it would lose them.
            let saved = self.provisional.iter_mut().filter(|(slot, _)| *slot == to);
            for (_, saved) in saved.filter(|_| !is_weak(Site::MergeSaved)) {
                let empty = || Counts::new(domain().shape(to)).into();
                saved.get_or_insert_with(empty).make_mut().merge(&counts);
            }
        }
    }

    /// Clears a histogram whose slot is about to be reused.
    pub(super) fn reset(&mut self, slot: usize) {
        if let Some(histogram) = self.by_slot.get_mut(slot) {
            *histogram = Histogram { version: self.version, ..Histogram::default() };
        }
    }

    pub(super) fn counts(&self, slot: usize) -> Option<&SharedCounts> {
        self.by_slot.get(slot)?.counts.as_ref()
    }

    #[inline]
    pub(super) fn version_of(&self, slot: usize) -> u64 {
        self.by_slot.get(slot).map_or(0, |histogram| histogram.version)
    }

    pub(super) fn take_recent_extremes(&mut self, slot: usize) -> Extremes {
        self.by_slot
            .get_mut(slot)
            .map(|histogram| std::mem::take(&mut histogram.recent_extremes))
            .unwrap_or_default()
    }

    pub(super) fn exemplars(&mut self, slot: usize, now: Duration) -> Option<Arc<[Exemplar]>> {
        self.by_slot.get_mut(slot)?.exemplars.as_mut()?.latest(now)
    }
}
