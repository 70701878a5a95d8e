//! The cumulative counts of all histograms. Snapshots share them.
//!
//! Values arrive from a thread's [buffer](crate::buffer) in two forms: one by one from its journal,
//! or as blocks of bucket counts from its pool.

use super::exemplars::{Exemplar, Exemplars};
use crate::buffer::{Pool, ReadMode, buckets, exemplars, journal};
use crate::domain::domain;
use crate::histogram::{Counts, Extremes, Piece, SharedCounts};
use crate::prefetch;
use crate::storage::ArenaPtr;
use crate::sync::weaken::{Site, is_weakened};
use std::sync::Arc;
use std::time::Duration;

/// The number of histograms that share a bin, which collects the values read from journals.
/// Appending to a few bins stays within the CPU's cache, unlike updating each value's histogram.
const HISTOGRAMS_PER_BIN: usize = 64;
/// The values in a bin are added to their histograms when there are this many, and at each cut.
const MAX_BIN_VALUES: usize = 8_192;

#[derive(Debug, Default)]
struct Histogram {
    counts: Option<SharedCounts>,
    /// The extremes since the histogram's engine last took them.
    recent_extremes: Extremes,
    exemplars: Option<Box<Exemplars>>,
}

#[derive(Debug)]
pub(super) struct Histograms {
    by_slot: Vec<Histogram>,
    /// By slot: the value of [`Histograms::version`] at the last change. Each snapshot reads all of
    /// these, so they are stored apart from the histograms.
    versions: Vec<u64>,
    /// Each element of a bin is a value times [`HISTOGRAMS_PER_BIN`], plus the position of its
    /// histogram in the bin.
    bins: Vec<Vec<u64>>,
    scratch: Vec<u64>,
    /// The slot and the earlier counts of each histogram that has *provisional* values: values from
    /// a buffer that could not be drained, and so will be read again. The earlier counts are
    /// restored before any other value is added.
    provisional: Vec<(usize, Option<SharedCounts>)>,
    /// The version given to each histogram that changes before the end of the next cut.
    pub(super) version: u64,
}

impl Histograms {
    pub(super) const fn new(version: u64) -> Self {
        Histograms {
            by_slot: Vec::new(),
            versions: Vec::new(),
            bins: Vec::new(),
            scratch: Vec::new(),
            provisional: Vec::new(),
            version,
        }
    }

    fn get_or_insert(&mut self, slot: usize) -> &mut Histogram {
        if slot >= self.by_slot.len() {
            self.by_slot.resize_with(slot + 1, Histogram::default);
            self.versions.resize(slot + 1, 0);
        }
        &mut self.by_slot[slot]
    }

    /// Returns the counts of a histogram, so that the caller can add a batch of `len` values that
    /// lie within `extremes`.
    fn counts_mut(&mut self, slot: usize, extremes: Extremes, len: usize) -> &mut SharedCounts {
        self.get_or_insert(slot).recent_extremes.widen(extremes);
        let histogram = &mut self.by_slot[slot];
        self.versions[slot] = self.version;
        let empty = || SharedCounts::for_batches_of(domain().scheme(slot).empty(), len);
        histogram.counts.get_or_insert_with(empty)
    }

    /// Returns the buckets of a histogram, so that the caller can add values that lie within
    /// `extremes`.
    fn buckets_mut(&mut self, slot: usize, extremes: Extremes) -> &mut Counts {
        // If `SharedCounts` expects small batches, it allocates a log in which to buffer their
        // values. The caller writes to the buckets directly and needs no log, so pass the largest
        // batch size.
        self.counts_mut(slot, extremes, usize::MAX).make_mut()
    }

    /// Removes the values that the last cut added provisionally.
    pub(super) fn roll_back(&mut self) {
        while let Some((slot, counts)) = self.provisional.pop() {
            self.by_slot[slot].counts = counts;
            self.versions[slot] = self.version;
        }
    }

    /// Reads the new entries of a journal. Returns their size in bytes.
    pub(super) fn read_journal(&mut self, buffer: ArenaPtr) -> usize {
        journal::read(buffer, |slot, value, n| {
            // A value that is very large, or that was recorded `n > 1` times, does not fit in an
            // element of a bin, so it is recorded directly.
            if n != 1 || value > u64::MAX / HISTOGRAMS_PER_BIN as u64 {
                return self.buckets_mut(slot, Extremes::new(value, value)).record_n(value, n);
            }
            let index = slot / HISTOGRAMS_PER_BIN;
            if index >= self.bins.len() {
                self.bins.resize_with(index + 1, Vec::new);
            }
            let bin = &mut self.bins[index];
            bin.push(value * HISTOGRAMS_PER_BIN as u64 + (slot % HISTOGRAMS_PER_BIN) as u64);
            prefetch::beyond(bin);
            if bin.len() == MAX_BIN_VALUES {
                self.flush_bin(index);
            }
        })
    }

    /// Adds the values in all bins to their histograms. Frees the bins that were not used since the
    /// last call.
    pub(super) fn flush(&mut self) {
        for index in 0..self.bins.len() {
            if self.bins[index].is_empty() {
                self.bins[index] = Vec::new();
            } else {
                self.flush_bin(index);
            }
        }
    }

    /// Empties a bin: groups its values by histogram with a counting sort, and records each group.
    #[inline(never)]
    fn flush_bin(&mut self, index: usize) {
        let mut sorted = std::mem::take(&mut self.scratch);
        let bin = &mut self.bins[index];
        // Count the values of each histogram, and turn the counts into start positions in `sorted`.
        // After the values are placed, `offsets` holds the end positions.
        let mut offsets = [0; HISTOGRAMS_PER_BIN];
        for &word in bin.iter() {
            offsets[word as usize % HISTOGRAMS_PER_BIN] += 1;
        }
        let mut start = 0;
        for offset in &mut offsets {
            let count = std::mem::replace(offset, start);
            start += count;
        }
        sorted.resize(bin.len(), 0);
        for word in bin.drain(..) {
            let position = &mut offsets[word as usize % HISTOGRAMS_PER_BIN];
            sorted[*position] = word / HISTOGRAMS_PER_BIN as u64;
            *position += 1;
        }

        // The slot and the values of each histogram that receives any.
        let batches = (0..HISTOGRAMS_PER_BIN).filter_map(|position| {
            let start = if position == 0 { 0 } else { offsets[position - 1] };
            let end = offsets[position];
            (start < end).then(|| (index * HISTOGRAMS_PER_BIN + position, &sorted[start..end]))
        });

        // Prefetch the histograms, so that their cache misses overlap.
        let histograms = batches.clone().filter_map(|(slot, _)| self.counts(slot));
        histograms.clone().for_each(SharedCounts::prefetch);
        histograms.for_each(SharedCounts::prefetch_buckets);

        for (slot, values) in batches {
            let widen = |(max, min): (u64, u64), &value| (max.max(value), min.min(value));
            let (max, min) = values.iter().fold((0, u64::MAX), widen);
            self.counts_mut(slot, Extremes::new(min, max), values.len()).record_all(values);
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
        let is_draining = read_mode == ReadMode::Drain;
        let scheme_of = |slot| domain().scheme(slot);
        let blocks_and_values = buckets::read(pool, read_mode, scheme_of, &mut scratch, |block| {
            if block.buckets.iter().all(|count| *count == 0) {
                return;
            }
            if !is_draining && self.provisional.last().is_none_or(|(slot, _)| *slot != block.slot) {
                let counts = self.get_or_insert(block.slot).counts.clone();
                self.provisional.push((block.slot, counts));
            }
            let counts = self.buckets_mut(block.slot, block.extremes);
            let room = counts.room();
            counts.add_block(block.lowest, block.buckets, block.sum, block.extremes, is_draining);
            for &piece in block.pieces {
                counts.add_piece(Piece { count: piece.count.min(room), ..piece });
            }
        });
        self.scratch = scratch;
        if is_draining {
            exemplars::drain(pool, |slot, traced| {
                self.get_or_insert(slot).exemplars.get_or_insert_default().add(traced);
            });
        }
        blocks_and_values
    }

    /// Adds the values of one histogram to another of the same shape.
    pub(super) fn merge(&mut self, from: usize, to: usize) {
        let Some(counts) = self.counts(from).cloned() else { return };
        let extremes = self.take_recent_extremes(from);
        self.buckets_mut(to, extremes).merge(&counts);
        // Also add the values to the counts that `roll_back` restores, or it would lose them.
        for (slot, saved) in &mut self.provisional {
            if *slot == to && !is_weakened(Site::MergeSaved) {
                let empty = || domain().scheme(to).empty().into();
                saved.get_or_insert_with(empty).make_mut().merge(&counts);
            }
        }
    }

    /// Clears a histogram whose slot is about to be reused.
    pub(super) fn reset(&mut self, slot: usize) {
        if let Some(histogram) = self.by_slot.get_mut(slot) {
            *histogram = Histogram::default();
            self.versions[slot] = self.version;
        }
    }

    /// The number of slots up to the last one that has ever had values.
    pub(super) fn slot_count(&self) -> usize {
        self.by_slot.len()
    }

    pub(super) fn counts(&self, slot: usize) -> Option<&SharedCounts> {
        self.by_slot.get(slot)?.counts.as_ref()
    }

    #[inline]
    pub(super) fn prefetch(&self, slot: usize) {
        if let Some(histogram) = self.by_slot.get(slot) {
            prefetch::value(histogram);
        }
    }

    #[inline]
    pub(super) fn version_of(&self, slot: usize) -> u64 {
        self.versions.get(slot).copied().unwrap_or(0)
    }

    pub(super) fn take_recent_extremes(&mut self, slot: usize) -> Extremes {
        self.by_slot
            .get_mut(slot)
            .map(|histogram| std::mem::take(&mut histogram.recent_extremes))
            .unwrap_or_default()
    }

    pub(super) fn move_exemplars(&mut self, from: usize, to: usize, scale: impl Fn(u64) -> u64) {
        if let Some(moved) = self.by_slot.get_mut(from).and_then(|source| source.exemplars.take()) {
            self.get_or_insert(to).exemplars.get_or_insert_default().absorb(*moved, scale);
        }
    }

    pub(super) fn exemplars(
        &mut self,
        slot: usize,
        now: Duration,
        bucket_of: impl Fn(u64) -> usize,
    ) -> Option<Arc<[Exemplar]>> {
        self.by_slot.get_mut(slot)?.exemplars.as_mut()?.latest(now, &bucket_of)
    }
}
