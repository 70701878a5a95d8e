//! The increase of a histogram's buckets between two snapshots.

use super::HistogramSnapshot;
use crate::histogram::HistogramExt as _;
use crate::histogram::parts::{HistogramCells, bucket_count_of};
use std::sync::Arc;
use tachometer_kernel::histogram::{LOG_VALUES, Piece, Shape};

/// The observations that were added to a histogram's HDR buckets between two points in time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketDelta {
    /// The ordinal and the increase of each bucket whose count rose, in ascending order. An
    /// *ordinal* is a bucket's index among all buckets of the histogram.
    ///
    /// The [pieces](Piece) of an integer histogram follow its buckets, which count the same values.
    /// Each is numbered by the histogram's number of buckets plus the index of its split.
    pub buckets: Vec<(u32, u64)>,
    /// The sum of the added values. It wraps modulo 2¹²⁸, because a histogram's sum can decrease
    /// after an [incomplete](super::Snapshot::is_complete) snapshot.
    pub sum: u128,
}

impl BucketDelta {
    /// Returns `true` if nothing was added.
    pub fn is_empty(&self) -> bool {
        self.buckets.is_empty() && self.sum == 0
    }

    /// Returns the heap memory in use, in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.buckets.capacity() * size_of::<(u32, u64)>()
    }

    /// Clears the delta, keeping its allocation.
    pub fn clear(&mut self) {
        self.buckets.clear();
        self.sum = 0;
    }

    /// Returns all observations of a histogram as a delta.
    pub fn whole(histogram: &HistogramSnapshot) -> BucketDelta {
        let counts = histogram.counts().to_counts();
        let buckets = HistogramCells(&counts).ordinals().map(|(ordinal, n)| (ordinal as u32, n));
        let mut buckets = buckets.collect();
        append_pieces(histogram, counts.pieces().iter().copied(), &mut buckets);
        BucketDelta { buckets, sum: counts.sum() }
    }

    /// Sets the delta to the difference between `later` and `earlier`. If any count decreased, sets
    /// the delta to all of `later` instead and returns `false`.
    pub fn set(&mut self, later: &HistogramSnapshot, earlier: &HistogramSnapshot) -> bool {
        self.buckets.clear();
        let sum = append_increases(later, earlier, &mut self.buckets);
        match sum {
            Some(sum) => self.sum = sum,
            None => *self = BucketDelta::whole(later),
        }
        sum.is_some()
    }
}

/// Appends the increase of each bucket to `buckets`, and returns the increase of the sum. Returns
/// `None` if a count decreased, in which case the appended entries are invalid.
fn append_increases(
    later: &HistogramSnapshot,
    earlier: &HistogramSnapshot,
    buckets: &mut Vec<(u32, u64)>,
) -> Option<u128> {
    if later.precision() != earlier.precision() || later.count() < earlier.count() {
        return None;
    }
    let shape = later.counts().shape();
    // A histogram keeps a short log of its most recent values. If that log has all of the new
    // values, no buckets need to be compared.
    if let Some(values) = later.counts().logged_since(earlier.counts()) {
        append_values(shape, values.clone(), buckets);
        if let Some(splits) = later.counts().parts().0.splits() {
            let exceeded = values.clone().filter_map(|value| splits.exceeded_by(value));
            append_pieces(later, exceeded.map(|above| Piece { above, count: 1 }), buckets);
        }
        return Some(values.map(u128::from).sum());
    }

    let histogram = later;
    let later = later.counts().to_counts();
    let earlier = earlier.counts().to_counts();
    let mut earlier_octaves = earlier.octaves().peekable();
    let mut has_decreased = false;
    for now in later.octaves() {
        let first = shape.first_ordinal(now.index);
        let mut push = |index: usize, count| buckets.push(((first + index) as u32, count));
        match earlier_octaves.next_if(|old| old.index == now.index) {
            // Counts only rise, so an octave (a power-of-two range of buckets) with the same totals
            // has not changed.
            Some(old) if (old.count, old.sum) == (now.count, now.sum) => {}
            Some(old) => now.cells.for_each_change(old.cells, |index, new_count, old_count| {
                has_decreased |= new_count < old_count;
                push(index, new_count.wrapping_sub(old_count));
            }),
            None => {
                for (index, count) in now.cells.non_empty() {
                    push(index, count);
                }
            }
        }
    }
    append_pieces(histogram, later.pieces_since(&earlier), buckets);
    // An octave that `earlier` has and `later` lacks also indicates a reset.
    let was_reset = has_decreased || earlier_octaves.next().is_some();
    (!was_reset).then(|| later.sum().wrapping_sub(earlier.sum()))
}

/// Appends `pieces` of `histogram`, which may repeat, in ascending order. A float histogram needs
/// none, because its exact counts are stored.
fn append_pieces(
    histogram: &HistogramSnapshot,
    pieces: impl Iterator<Item = Piece>,
    buckets: &mut Vec<(u32, u64)>,
) {
    if histogram.has_explicit() {
        return;
    }
    let (start, first) = (buckets.len(), bucket_count_of(histogram.precision()) as u32);
    for Piece { above, count } in pieces {
        let number = first + above.index;
        match buckets[start..].binary_search_by_key(&number, |entry| entry.0) {
            Ok(index) => buckets[start + index].1 = buckets[start + index].1.saturating_add(count),
            Err(index) => buckets.insert(start + index, (number, count)),
        }
    }
}

/// Appends the ordinal and the count of each bucket that holds any of `values`, in ascending order.
/// There are at most [`LOG_VALUES`] values.
fn append_values(shape: Shape, values: impl Iterator<Item = u64>, buckets: &mut Vec<(u32, u64)>) {
    let mut ordinals = [0; LOG_VALUES];
    let mut len = 0;
    for value in values {
        let (octave, index) = shape.locate(value);
        ordinals[len] = (shape.first_ordinal(octave) + index) as u32;
        len += 1;
    }

    // Each ordinal is placed at its rank, which is the number of smaller ordinals. Unlike a sort,
    // this takes no unpredictable branch.
    let ordinals = &ordinals[..len];
    let start = buckets.len();
    buckets.resize(start + len, (0, 0));
    for &ordinal in ordinals {
        let rank: u32 = ordinals.iter().map(|&other| u32::from(other < ordinal)).sum();
        let bucket = &mut buckets[start + rank as usize];
        *bucket = (ordinal, bucket.1 + 1);
    }

    // Equal ordinals have the same rank, which leaves empty entries. Remove them.
    let mut end = start;
    for index in start..start + len {
        buckets[end] = buckets[index];
        end += usize::from(buckets[index].1 > 0);
    }
    buckets.truncate(end);
}

/// The delta of each histogram since the previous snapshot. It is computed while the snapshot is
/// taken, when the buckets are in the CPU cache.
#[derive(Debug, Default)]
pub struct BucketDeltas {
    /// One word for each bucket that rose, with the ordinal in its upper half and the increase in
    /// its lower half. If either does not fit, the word is zero, and the next three words hold the
    /// ordinal and the increase.
    words: Vec<u32>,
    /// One entry for each histogram, by its index in the snapshot.
    entries: Vec<DeltaEntry>,
    /// Scratch space for the histogram that [`BucketDeltas::push`] is adding.
    buckets: Vec<(u32, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct DeltaEntry {
    /// The address of the earlier histogram that the delta was computed from, or 0 if the delta is
    /// unknown. No other histogram can have that address while a reader holds the earlier one.
    earlier_address: usize,
    /// The end of this histogram's words in `BucketDeltas::words`.
    end: usize,
    sum: u128,
}

impl BucketDeltas {
    /// Removes all deltas. Keeps or reserves capacity for `histograms` histograms, and for slightly
    /// more changed buckets than the `previous` snapshot's deltas have.
    pub fn reset(&mut self, histograms: usize, previous: &BucketDeltas) {
        clear_for(&mut self.words, previous.words.len());
        clear_for(&mut self.entries, histograms);
    }

    /// Computes and stores the delta from `before` to `now`, which are two states of the histogram
    /// at `index`. The index must increase from call to call.
    pub fn push(&mut self, index: usize, now: &HistogramSnapshot, before: &Arc<HistogramSnapshot>) {
        let unknown = DeltaEntry { earlier_address: 0, end: self.words.len(), sum: 0 };
        self.entries.resize(index + 1, unknown);
        // Skip a histogram that is unchanged or was empty. Readers can work out its delta
        // themselves: it is nothing, or the whole histogram.
        if std::ptr::eq(now, &**before) || before.is_empty() {
            return;
        }

        self.buckets.clear();
        let Some(sum) = append_increases(now, before, &mut self.buckets) else { return };
        for &(ordinal, count) in &self.buckets {
            match (ordinal, count) {
                (..=0xFFFF, 1..=0xFFFF) => self.words.push(ordinal << 16 | count as u32),
                _ => self.words.extend([0, ordinal, (count >> 32) as u32, count as u32]),
            }
        }
        let earlier_address = Arc::as_ptr(before).addr();
        self.entries[index] = DeltaEntry { earlier_address, end: self.words.len(), sum };
    }

    /// Sets `delta` to the delta of histogram `index` since its earlier state `before`. Returns
    /// `false` if that delta was not computed.
    pub fn copy_into(
        &self,
        index: usize,
        before: &Arc<HistogramSnapshot>,
        delta: &mut BucketDelta,
    ) -> bool {
        let Some(entry) = self.entries.get(index) else { return false };
        if entry.earlier_address != Arc::as_ptr(before).addr() {
            return false;
        }

        let begin = if index == 0 { 0 } else { self.entries[index - 1].end };
        delta.buckets.clear();
        let mut words = self.words[begin..entry.end].iter().copied();
        while let Some(word) = words.next() {
            delta.buckets.push(match word {
                0 => (
                    words.next().unwrap_or_default(),
                    words.by_ref().take(2).fold(0, |high, low| high << 32 | u64::from(low)),
                ),
                _ => (word >> 16, u64::from(word & 0xFFFF)),
            });
        }
        delta.sum = entry.sum;
        true
    }

    /// Returns `true` if no deltas were computed.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

/// Empties `list` and prepares it for about `len` elements. The allocation is kept if its capacity
/// exceeds `len` by between 1/16 and 1/2. Otherwise, the new capacity exceeds `len` by 1/8.
fn clear_for<T>(list: &mut Vec<T>, len: usize) {
    list.clear();
    if !(len + len / 16..=len + len / 2).contains(&list.capacity()) {
        *list = Vec::with_capacity(len + len / 8);
    }
}

#[cfg(test)]
pub(crate) mod tests;
