//! Transposes the rows of a log into columns.
//!
//! A row of the log has the changes of all series: the new values of scalars, and the deltas of
//! histograms. In memory, each series has its own column.
//!
//! Visiting a series for each of its changes would cost several cache misses. Changes are therefore
//! appended to a bin that adjacent series share. Rows mostly list their series in order, so these
//! writes are sequential. A whole bin fits in the CPU's cache while it is being sorted by series.

use tachometer_engine::columns::prefetch;

/// The number of series that share a bin. Each series has a bit in [`Bin::changed_series`].
const BIN_SERIES: usize = u64::BITS as usize;
/// A bin is full once it has this many changes.
const BIN_CHANGES: usize = 128 * BIN_SERIES;
/// A bin is also full once it has this many bytes of encoded deltas.
const BIN_DELTA_BYTES: usize = 256 << 10;

/// How many bytes past the end of a `Vec` to prefetch. There are too many bins for the hardware
/// prefetcher to track.
const PREFETCH_BYTES: usize = 256;

/// Prefetches the spare capacity of `list` that will soon be written.
#[inline]
fn prefetch_spare<T>(list: &mut Vec<T>) {
    if let Some(spare) = list.spare_capacity_mut().get(PREFETCH_BYTES / size_of::<T>()) {
        prefetch::value(spare);
    }
}

/// The change of a series in one row of the block that is being filled.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Change {
    /// Stored as bytes, because the alignment of a `u64` would pad the struct from 12 to 16 bytes.
    value: [u8; 8],
    /// The index of the row in its block.
    pub(super) row: u16,
    /// The index of the series in its bin.
    series: u8,
}

impl Change {
    /// The new value of a scalar, or the offset of a histogram's encoded delta.
    #[inline]
    pub(super) fn value(self) -> u64 {
        u64::from_ne_bytes(self.value)
    }
}

#[derive(Debug, Default)]
struct Bin {
    /// One bit for each series that has changes.
    changed_series: u64,
    changes: Vec<Change>,
    /// The encoded deltas. A histogram's `Change` holds an offset into this buffer.
    deltas: Vec<u8>,
}

impl Bin {
    #[inline]
    fn allocated_bytes(&self) -> usize {
        self.changes.capacity() * size_of::<Change>() + self.deltas.capacity()
    }
}

/// The changes that have been read, but are not in their columns yet.
#[derive(Debug, Default)]
pub(super) struct PendingChanges {
    bins: Vec<Bin>,
    /// The memory that all bins have allocated.
    pub(super) bytes: usize,
    /// A scratch buffer, kept to reuse its allocation.
    sorted: Vec<Change>,
}

impl PendingChanges {
    /// Creates the bins for all series IDs below `series_count`.
    pub(super) fn grow(&mut self, series_count: usize) {
        self.bins.resize_with(series_count.div_ceil(BIN_SERIES), Bin::default);
    }

    /// Whether a series has changes.
    #[inline]
    pub(super) fn contains(&self, id: u32) -> bool {
        self.bins[id as usize / BIN_SERIES].changed_series >> (id as usize % BIN_SERIES) & 1 == 1
    }

    /// Adds the new value of a scalar. Returns `true` if its bin is now full.
    #[inline]
    pub(super) fn push_scalar(&mut self, id: u32, row: u16, value: u64) -> bool {
        let bin = &mut self.bins[id as usize / BIN_SERIES];
        let series = id as usize % BIN_SERIES;
        let bytes_before = bin.allocated_bytes();
        bin.changed_series |= 1 << series;
        bin.changes.push(Change { value: value.to_ne_bytes(), row, series: series as u8 });
        prefetch_spare(&mut bin.changes);
        self.bytes += bin.allocated_bytes() - bytes_before;
        bin.changes.len() >= BIN_CHANGES
    }

    /// Adds the encoded delta of a histogram. Returns `true` if its bin is now full.
    #[inline]
    pub(super) fn push_delta(&mut self, id: u32, row: u16, delta: &[u8]) -> bool {
        let deltas = &mut self.bins[id as usize / BIN_SERIES].deltas;
        let (offset, capacity) = (deltas.len(), deltas.capacity());
        deltas.extend_from_slice(delta);
        prefetch_spare(deltas);
        self.bytes += deltas.capacity() - capacity;
        self.push_scalar(id, row, offset as u64) || offset >= BIN_DELTA_BYTES
    }

    /// Empties the bin that contains the series `id`. Calls `each` once per changed series in the
    /// bin, with the series' ID, its changes in row order, and the bin's encoded deltas.
    pub(super) fn drain(&mut self, id: u32, mut each: impl FnMut(u32, &[Change], &[u8])) {
        // The bin's memory is freed, because its series may never change again.
        let bin = std::mem::take(&mut self.bins[id as usize / BIN_SERIES]);
        self.bytes -= bin.allocated_bytes();
        // The deltas are not read in the order in which they were written, so prefetch them all.
        for part in bin.deltas.chunks(PREFETCH_BYTES) {
            prefetch::slice(part);
        }

        // Group the changes by series with a counting sort. First, count each series' changes.
        let mut positions = [0; BIN_SERIES];
        for change in &bin.changes {
            positions[usize::from(change.series) % BIN_SERIES] += 1;
        }

        // Replace each series' count with the index at which its changes start.
        let mut start = 0;
        for count in &mut positions {
            start += std::mem::replace(count, start);
        }
        self.sorted.resize(self.sorted.len().max(bin.changes.len()), Change::default());
        let sorted = self.sorted.as_mut_slice();
        for change in &bin.changes {
            let position = &mut positions[usize::from(change.series) % BIN_SERIES];
            sorted[*position] = *change;
            *position += 1;
        }

        // Each position has now advanced to the end of its series' changes.
        let mut start = 0;
        for (end, id) in positions.into_iter().zip(id - id % BIN_SERIES as u32..) {
            if start < end {
                each(id, &sorted[start..end], &bin.deltas);
            }
            start = end;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_allocated_memory_is_counted_and_freed_by_draining() {
        let allocated =
            |pending: &PendingChanges| pending.bins.iter().map(Bin::allocated_bytes).sum::<usize>();
        let mut pending = PendingChanges::default();
        pending.grow(4 * BIN_SERIES);
        for id in (0..4).map(|bin| bin * BIN_SERIES as u32) {
            for row in 0..100 {
                pending.push_scalar(id, row, row.into());
                pending.push_delta(id + 1, row, &[1, 2, 3]);
                assert_eq!(pending.bytes, allocated(&pending));
            }
            let mut drained = Vec::new();
            pending.drain(id, |id, changes, _| drained.push((id, changes.len())));
            assert_eq!(drained, [(id, 100), (id + 1, 100)]);
            assert_eq!((pending.bytes, allocated(&pending)), (0, 0));
        }
    }
}
