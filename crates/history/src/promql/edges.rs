//! Moves a window over the rows of a histogram, by reading only the rows that enter and leave it.
//!
//! The caller keeps the window's counts. A [`SlidingWindow`](super::sliding::SlidingWindow) keeps
//! them in blocks, and the [`WindowCache`](super::window_cache::WindowCache) in a sparse list.

use crate::encoding::plain::{self, Cursor};
use crate::store::tier::BlockRows;
use crate::store::view::View;
use std::ops::Range;
use tachometer_engine::Precision;
use tachometer_engine::columns::BucketDelta;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edge {
    Entering,
    Leaving,
}

/// The positions of the next rows to enter and to leave a window.
#[derive(Clone, Debug, Default)]
pub(super) struct Edges {
    entering: ReadPosition,
    leaving: ReadPosition,
}

#[derive(Clone, Debug, Default)]
struct ReadPosition {
    block: u32,
    cursor: Cursor,
}

impl Edges {
    /// Moves the window from the rows `old` to the rows `new`, which are numbered within one tier.
    /// Calls `each` with the delta of every row that enters, and then of every row that leaves.
    /// `column` returns the first rows of a range that are in one block, and their column.
    ///
    /// Returns `None` if the window moves backwards or skips rows, or if a row is not available.
    /// The caller must then discard its counts.
    #[inline]
    pub(super) fn slide<'a>(
        &mut self,
        old: Range<u64>,
        new: Range<u64>,
        precision: Precision,
        column: impl Fn(Range<u64>) -> Option<(BlockRows, View<'a>)>,
        mut each: impl FnMut(Edge, &BucketDelta),
    ) -> Option<()> {
        if !(old.start..=old.end).contains(&new.start) || new.end < old.end {
            return None;
        }
        let enter = |delta: &BucketDelta| each(Edge::Entering, delta);
        self.entering.read(old.end..new.end, precision, &column, enter)?;
        let leave = |delta: &BucketDelta| each(Edge::Leaving, delta);
        self.leaving.read(old.start..new.start, precision, &column, leave)
    }

    /// Returns the byte offsets of the next rows to leave and to enter the window.
    pub(super) fn offsets(&self) -> [usize; 2] {
        [self.leaving.cursor.offset, self.entering.cursor.offset]
    }
}

impl ReadPosition {
    /// Calls `each` with the delta of each of `rows`. Returns `None` if a row is not available.
    fn read<'a>(
        &mut self,
        mut rows: Range<u64>,
        precision: Precision,
        column: impl Fn(Range<u64>) -> Option<(BlockRows, View<'a>)>,
        mut each: impl FnMut(&BucketDelta),
    ) -> Option<()> {
        while !rows.is_empty() {
            let (block_rows, view) = column(rows.clone())?;
            if block_rows.rows.start != rows.start {
                return None;
            }
            if self.block != block_rows.block {
                *self = ReadPosition { block: block_rows.block, cursor: Cursor::default() };
            }

            let cursor = &mut self.cursor;
            let (start, end) = (block_rows.index, block_rows.index + block_rows.len());
            let each = |_: u32, delta: &BucketDelta| each(delta);
            match view {
                View::Closed(chunk) => {
                    chunk.for_each_delta_from(cursor, precision, start.into()..end.into(), each);
                }
                View::Open(Some(head), _) => {
                    plain::rows_from(head.encoded(), cursor, start.into()..end.into(), each);
                }
                View::Open(None, _) | View::Constant { .. } => {}
            }
            rows.start = block_rows.rows.end;
        }
        Some(())
    }
}
