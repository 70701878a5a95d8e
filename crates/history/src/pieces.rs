//! Reads the [pieces](Piece) of an integer histogram, which make its counts at bounds exact.
//!
//! In a [`BucketDelta`](tachometer_engine::columns::BucketDelta), they follow the buckets, and count
//! some of the same values. The log does not store the bounds of such a histogram, so a piece is
//! numbered after the bucket that it is part of. If the bounds have changed since a row was written,
//! its pieces are ignored or stay in that bucket, and the row is as accurate as its buckets.

use tachometer_engine::Definition;
use tachometer_engine::columns::{Piece, Split, bucket_count_of, recorded_bounds, shape_of};
use tachometer_engine::limits::MAX_BUCKETS;

/// The number of indices that the buckets and the pieces of the integer histogram `definition` can
/// have. One that records both integers and durations has two lists of bounds.
pub(crate) fn index_count(definition: &Definition) -> usize {
    2 * (bucket_count_of(definition.precision) + MAX_BUCKETS)
}

/// Turns the entries of an integer histogram into pieces.
pub(crate) struct PieceReader {
    splits: Vec<Split>,
    first_index: usize,
}

impl PieceReader {
    pub(crate) fn new(definition: &Definition) -> PieceReader {
        let bounds = recorded_bounds(definition);
        let splits = Split::among(shape_of(definition.precision), &bounds).collect();
        PieceReader { splits, first_index: bucket_count_of(definition.precision) }
    }

    /// Returns the piece that has this index in a delta, or `None` for a bucket.
    pub(crate) fn read(&self, index: usize, count: u64) -> Option<Piece> {
        let index = index.checked_sub(self.first_index)?;
        Some(Piece::at_index(&self.splits, index as u32, count))
    }
}
