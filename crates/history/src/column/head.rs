//! The values of one series in the open block.

use crate::column::chunk::{Chunk, ChunkData, Deltas, deltas_work};
use crate::column::{Base, Origin, Run, Runs, allocated};
use crate::encoding::frames::FrameList;
use crate::encoding::plain;
use crate::store::tier::{BlockRows, RowPosition};
use std::sync::Arc;
use tachometer_engine::columns::{BucketDelta, prefetch};

/// A column that is still growing. Its block is usually the open (newest) one. After the block
/// closes, the column remains a `Head` until [`Head::finish`] converts it to a [`Chunk`].
#[derive(Clone, Debug)]
pub(crate) struct Head {
    /// The number of the column's block. Valid once the column has a row.
    pub(crate) block: u32,
    /// The last row in which a histogram has an increase, or 0.
    pub(crate) last_delta_row: u16,
    pub(crate) runs: Runs,
    data: HeadData,
}

/// The values of a [`Head`].
#[derive(Clone, Debug)]
enum HeadData {
    /// The same scalar in every row.
    Constant(u64),
    /// One scalar per row.
    Frames(FrameList),
    /// A histogram's cumulative value before the first row, and its deltas in the [`plain`]
    /// encoding.
    Deltas { base: Base, rows: Vec<u8> },
}

impl Head {
    pub(crate) const EMPTY: Head =
        Head { block: 0, last_delta_row: 0, runs: Runs::NONE, data: HeadData::Constant(0) };

    pub(crate) fn is_empty(&self) -> bool {
        self.runs.first.len == 0
    }

    /// Returns the value at `index`, counting only the rows in which the series is present.
    pub(crate) fn value(&self, index: usize) -> u64 {
        match &self.data {
            HeadData::Constant(value) => *value,
            HeadData::Frames(values) => values.value(index).unwrap_or_default(),
            HeadData::Deltas { .. } => 0,
        }
    }

    /// The encoded rows: a histogram's deltas, or the compressed scalars.
    pub(crate) fn encoded(&self) -> &[u8] {
        match &self.data {
            HeadData::Deltas { rows, .. } => rows,
            HeadData::Frames(values) => &values.compressed,
            HeadData::Constant(_) => &[],
        }
    }

    /// Adds a row with a scalar value. Here and in the other methods, `is_float` is whether the
    /// column's scalars are the bits of floats.
    pub(crate) fn push_scalar(
        &mut self,
        row: RowPosition,
        value: u64,
        origin: Origin,
        is_float: bool,
    ) {
        if let Some(frames) = self.prepare_frames(&[value], is_float) {
            frames.extend(&[value], is_float);
        }
        self.block = row.block;
        self.runs.push(row.index, origin);
    }

    /// Adds a row for each of `values`, starting at index `row` of `block`. The rows continue the
    /// last run. Set `is_read_only` if the column will only be read afterwards, so that the values
    /// need not be compressed.
    pub(crate) fn extend_scalars(
        &mut self,
        block: u32,
        row: u16,
        values: &[u64],
        is_float: bool,
        is_read_only: bool,
    ) {
        match self.prepare_frames(values, is_float) {
            Some(frames) if is_read_only => frames.extend_uncompressed(values),
            Some(frames) => frames.extend(values, is_float),
            None => {}
        }
        self.block = block;
        self.runs.extend(row, values.len() as u16);
    }

    /// Extends the last run by `rows`, which all hold `value`.
    pub(crate) fn repeat_scalar(&mut self, rows: &BlockRows, value: u64, is_float: bool) {
        if let Some(frames) = self.prepare_frames(&[value], is_float) {
            frames.repeat(value, rows.len().into(), is_float);
        }
        self.block = rows.block;
        self.runs.extend(rows.index, rows.len());
    }

    /// Adds a run to a column that has the same value in all of its rows: `scalar`, or an empty
    /// histogram if `scalar` is `None`.
    pub(crate) fn push_constant(&mut self, block: u32, run: Run, scalar: Option<u64>) {
        self.block = block;
        self.data = match scalar {
            Some(value) => HeadData::Constant(value),
            None => HeadData::Deltas { base: Base::None, rows: Vec::new() },
        };
        self.runs.push(run.start, run.origin);
        self.runs.last().len += run.len - 1;
    }

    /// Prepares the column for `values`, and returns the [`FrameList`] to which the caller must add
    /// them. A constant column is converted to `FrameList` if any of the values differs. Returns
    /// `None` if the column stays constant.
    fn prepare_frames(&mut self, values: &[u64], is_float: bool) -> Option<&mut FrameList> {
        if self.is_empty() {
            self.data = HeadData::Constant(values[0]);
        }
        if let HeadData::Constant(constant) = self.data
            && values.iter().any(|value| *value != constant)
        {
            let mut frames = FrameList::default();
            frames.repeat(constant, self.runs.row_count(), is_float);
            self.data = HeadData::Frames(frames);
        }
        match &mut self.data {
            HeadData::Frames(frames) => Some(frames),
            HeadData::Constant(_) | HeadData::Deltas { .. } => None,
        }
    }

    /// Extends the last run by `rows`, in which a histogram did not change. `base` returns the
    /// histogram's cumulative value.
    pub(crate) fn repeat_histogram(&mut self, rows: &BlockRows, base: impl FnOnce() -> Base) {
        if self.is_empty() {
            self.data = HeadData::Deltas { base: base(), rows: Vec::new() };
        }
        self.block = rows.block;
        self.runs.extend(rows.index, rows.len());
    }

    /// Adds a row of the histogram `id`. `delta` is the increase since the previous row, or the
    /// whole value of a new series. `base` returns the cumulative value in the previous row, or in
    /// this row if the origin is unknown.
    pub(crate) fn push_histogram(
        &mut self,
        row: RowPosition,
        id: u32,
        delta: &BucketDelta,
        origin: Origin,
        base: impl FnOnce() -> Base,
    ) {
        if self.is_empty() {
            let base = if origin == Origin::New { Base::None } else { base() };
            self.data = HeadData::Deltas { base, rows: Vec::new() };
        } else if origin == Origin::Unknown {
            self.runs.push_base(row.index, base());
        }
        self.block = row.block;
        self.runs.push(row.index, origin);

        if let HeadData::Deltas { rows, .. } = &mut self.data
            && !delta.is_empty()
        {
            // An estimate of the encoded size, which is almost never exceeded.
            let needed_bytes = 4 * delta.buckets.len() + 24;
            let min_growth = if delta.buckets.len() > 2 { 256 } else { 64 };
            if rows.capacity() - rows.len() < needed_bytes {
                // Grow by between a quarter and a half. The amount depends on the ID, so that the
                // series do not all reallocate in the same row.
                let growth = rows.len() / 4 + rows.len() * (id as usize % 64) / 256;
                rows.reserve_exact(needed_bytes.max(growth).max(min_growth));
            }
            plain::push(rows, u32::from(row.index - self.last_delta_row), delta);
            self.last_delta_row = row.index;
        }
    }

    /// Appends deltas that are already in the [`plain`] encoding. The first delta's row must be
    /// encoded relative to [`Head::last_delta_row`], and the last delta's row is `last_row`.
    pub(crate) fn extend_deltas(&mut self, encoded: &[u8], last_row: u16) {
        if let HeadData::Deltas { rows, .. } = &mut self.data {
            rows.reserve_exact(encoded.len());
            rows.extend_from_slice(encoded);
            self.last_delta_row = last_row;
        }
    }

    /// Prefetches the memory to which the next row is appended.
    pub(crate) fn prefetch(&self) {
        match &self.data {
            HeadData::Constant(_) => {}
            HeadData::Frames(values) => values.prefetch(),
            HeadData::Deltas { rows, .. } => prefetch::slice(&rows[rows.len().saturating_sub(1)..]),
        }
    }

    /// The heap memory that the column uses, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        let data = match &self.data {
            HeadData::Constant(_) => 0,
            HeadData::Frames(values) => values.heap_bytes(),
            HeadData::Deltas { base, rows } => base.heap_bytes() + allocated(rows.capacity()),
        };
        data + self.runs.heap_bytes()
    }

    /// Compresses the histogram's cumulative value at the start of the block.
    pub(crate) fn compress_base(&mut self) {
        if let HeadData::Deltas { base: base @ Base::Uncompressed(_), .. } = &mut self.data {
            *base = base.compressed();
        }
    }

    /// Converts the column to an immutable [`Chunk`], or returns `None` if it is empty.
    pub(crate) fn finish(self) -> Option<Chunk> {
        let data = match self.data {
            _ if self.runs.first.len == 0 => return None,
            HeadData::Constant(value) => ChunkData::Constant(value),
            HeadData::Frames(values) => ChunkData::Frames(Arc::new(values)),
            HeadData::Deltas { base, rows, .. } => {
                ChunkData::Deltas(Arc::new(Deltas { base, rows }))
            }
        };
        Some(Chunk::new(self.block, self.runs, data))
    }

    /// Estimates the work of compressing a histogram's column. See [`deltas_work`].
    pub(crate) fn histogram_work(&self, is_dense: bool) -> usize {
        let HeadData::Deltas { rows, .. } = &self.data else { return 0 };
        deltas_work(rows.len(), self.runs.row_count(), is_dense)
    }
}
