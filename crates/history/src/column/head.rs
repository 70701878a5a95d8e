//! A column that is still growing.
//!
//! A column holds the values of one series in one block of rows. A histogram's column stores a
//! *gain* per row: the increase of its buckets and sum since the previous row. See the
//! [crate documentation](crate) for the other terms.

use crate::column::chunk::{Body, Chunk, Gains, gains_work};
use crate::column::{Base, Origin, Run, Runs, allocated};
use crate::packing::pieces::Pieces;
use crate::packing::plain;
use crate::store::tier::{BlockRows, RowPosition};
use std::sync::Arc;
use tachometer_engine::columns::{Gain, prefetch};

/// A column that is still growing. Its block is usually the open (newest) one. After the block
/// closes, the column remains a `Head` until [`Head::finish`] converts it to a [`Chunk`].
#[derive(Clone, Debug)]
pub(crate) struct Head {
    /// The number of the column's block. Valid once the column has a row.
    pub(crate) block: u32,
    /// The last row in which a histogram has an increase, or 0.
    pub(crate) last_gain_row: u16,
    pub(crate) runs: Runs,
    body: OpenBody,
}

/// The values of a [`Head`].
#[derive(Clone, Debug)]
enum OpenBody {
    /// The same scalar in every row.
    Same(u64),
    /// One scalar per row.
    Values(Pieces),
    /// A histogram's cumulative value before the first row, and its gains in the [`plain`]
    /// encoding.
    Gains { base: Base, rows: Vec<u8> },
}

impl Head {
    pub(crate) const EMPTY: Head =
        Head { block: 0, last_gain_row: 0, runs: Runs::NONE, body: OpenBody::Same(0) };

    pub(crate) fn is_empty(&self) -> bool {
        self.runs.first.len == 0
    }

    /// Returns the value at `index`, counting only the rows in which the series is present.
    pub(crate) fn value(&self, index: usize) -> u64 {
        match &self.body {
            OpenBody::Same(value) => *value,
            OpenBody::Values(values) => values.value(index).unwrap_or_default(),
            OpenBody::Gains { .. } => 0,
        }
    }

    /// The encoded rows: a histogram's gains, or the packed scalars.
    pub(crate) fn encoded(&self) -> &[u8] {
        match &self.body {
            OpenBody::Gains { rows, .. } => rows,
            OpenBody::Values(values) => &values.packed,
            OpenBody::Same(_) => &[],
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
        if let Some(pieces) = self.prepare_pieces(&[value], is_float) {
            pieces.extend(&[value], is_float);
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
        match self.prepare_pieces(values, is_float) {
            Some(pieces) if is_read_only => pieces.extend_uncompressed(values),
            Some(pieces) => pieces.extend(values, is_float),
            None => {}
        }
        self.block = block;
        self.runs.extend(row, values.len() as u16);
    }

    /// Extends the last run by `rows`, which all hold `value`.
    pub(crate) fn repeat_scalar(&mut self, rows: &BlockRows, value: u64, is_float: bool) {
        if let Some(pieces) = self.prepare_pieces(&[value], is_float) {
            pieces.repeat(value, rows.len().into(), is_float);
        }
        self.block = rows.block;
        self.runs.extend(rows.index, rows.len());
    }

    /// Adds a run to a column that has the same value in all of its rows: `scalar`, or an empty
    /// histogram if that is `None`.
    pub(crate) fn push_constant(&mut self, block: u32, run: Run, scalar: Option<u64>) {
        self.block = block;
        self.body = match scalar {
            Some(value) => OpenBody::Same(value),
            None => OpenBody::Gains { base: Base::None, rows: Vec::new() },
        };
        self.runs.push(run.start, run.origin);
        self.runs.last().len += run.len - 1;
    }

    /// Prepares the column for `values`, and returns the [`Pieces`] to which the caller must add
    /// them. A constant column is converted to `Pieces` if any of the values differs. Returns
    /// `None` if the column stays constant.
    fn prepare_pieces(&mut self, values: &[u64], is_float: bool) -> Option<&mut Pieces> {
        if self.is_empty() {
            self.body = OpenBody::Same(values[0]);
        }
        if let OpenBody::Same(same) = self.body
            && values.iter().any(|value| *value != same)
        {
            let mut pieces = Pieces::default();
            pieces.repeat(same, self.runs.row_count(), is_float);
            self.body = OpenBody::Values(pieces);
        }
        match &mut self.body {
            OpenBody::Values(pieces) => Some(pieces),
            OpenBody::Same(_) | OpenBody::Gains { .. } => None,
        }
    }

    /// Extends the last run by `rows`, in which a histogram did not change. `base` returns the
    /// histogram's cumulative value.
    pub(crate) fn repeat_histogram(&mut self, rows: &BlockRows, base: impl FnOnce() -> Base) {
        if self.is_empty() {
            self.body = OpenBody::Gains { base: base(), rows: Vec::new() };
        }
        self.block = rows.block;
        self.runs.extend(rows.index, rows.len());
    }

    /// Adds a row of the histogram `id`. `gain` is the increase since the previous row, or the
    /// whole value of a new series. `base` returns the cumulative value in the previous row, or in
    /// this row if the origin is unknown.
    pub(crate) fn push_histogram(
        &mut self,
        row: RowPosition,
        id: u32,
        gain: &Gain,
        origin: Origin,
        base: impl FnOnce() -> Base,
    ) {
        if self.is_empty() {
            let base = if origin == Origin::New { Base::None } else { base() };
            self.body = OpenBody::Gains { base, rows: Vec::new() };
        } else if origin == Origin::Unknown {
            self.runs.push_base(row.index, base());
        }
        self.block = row.block;
        self.runs.push(row.index, origin);

        if let OpenBody::Gains { rows, .. } = &mut self.body
            && !gain.is_empty()
        {
            // An estimate of the encoded size, which is almost never exceeded.
            let needed_bytes = 4 * gain.buckets.len() + 24;
            let min_growth = if gain.buckets.len() > 2 { 256 } else { 64 };
            if rows.capacity() - rows.len() < needed_bytes {
                // Grow by between a quarter and a half. The amount depends on the ID, so that the
                // series do not all reallocate in the same row.
                let growth = rows.len() / 4 + rows.len() * (id as usize % 64) / 256;
                rows.reserve_exact(needed_bytes.max(growth).max(min_growth));
            }
            plain::push(rows, u32::from(row.index - self.last_gain_row), gain);
            self.last_gain_row = row.index;
        }
    }

    /// Appends gains that are already in the [`plain`] encoding. The first gain's row must be
    /// encoded relative to [`Head::last_gain_row`], and the last gain's row is `last_row`.
    pub(crate) fn extend_gains(&mut self, encoded: &[u8], last_row: u16) {
        if let OpenBody::Gains { rows, .. } = &mut self.body {
            rows.reserve_exact(encoded.len());
            rows.extend_from_slice(encoded);
            self.last_gain_row = last_row;
        }
    }

    /// Prefetches the memory to which the next row is appended.
    pub(crate) fn prefetch(&self) {
        match &self.body {
            OpenBody::Same(_) => {}
            OpenBody::Values(values) => values.prefetch(),
            OpenBody::Gains { rows, .. } => prefetch::slice(&rows[rows.len().saturating_sub(1)..]),
        }
    }

    /// The heap memory that the column uses, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        let body = match &self.body {
            OpenBody::Same(_) => 0,
            OpenBody::Values(values) => values.heap_bytes(),
            OpenBody::Gains { base, rows } => base.heap_bytes() + allocated(rows.capacity()),
        };
        body + self.runs.heap_bytes()
    }

    /// Compresses the histogram's cumulative value at the start of the block.
    pub(crate) fn compact(&mut self) {
        if let OpenBody::Gains { base: base @ Base::Live(_), .. } = &mut self.body {
            *base = base.packed();
        }
    }

    /// Converts the column to an immutable [`Chunk`], or returns `None` if it is empty.
    pub(crate) fn finish(self) -> Option<Chunk> {
        let body = match self.body {
            _ if self.runs.first.len == 0 => return None,
            OpenBody::Same(value) => Body::Same(value),
            OpenBody::Values(values) => Body::Raw(Arc::new(values)),
            OpenBody::Gains { base, rows, .. } => Body::Gains(Arc::new(Gains { base, rows })),
        };
        Some(Chunk::new(self.block, self.runs, body))
    }

    /// Estimates the work of compressing a histogram's column. See [`gains_work`].
    pub(crate) fn histogram_work(&self, is_dense: bool) -> usize {
        let OpenBody::Gains { rows, .. } = &self.body else { return 0 };
        gains_work(rows.len(), self.runs.row_count(), is_dense)
    }
}
