//! The [pieces](crate::histogram::Piece) of a histogram, which make its counts at bounds exact.

use super::Counts;
use crate::histogram::{Piece, Split, Splits};

impl Counts {
    /// Creates an empty histogram whose counts at the bounds of `splits` are exact.
    pub fn with_splits(splits: &'static Splits) -> Counts {
        Counts { splits: Some(splits), ..Counts::new(splits.shape()) }
    }

    /// The splits at which new values are counted in pieces.
    #[inline]
    pub fn splits(&self) -> Option<&'static Splits> {
        self.splits
    }

    /// The pieces that have values, in ascending order.
    #[inline]
    pub fn pieces(&self) -> &[Piece] {
        &self.pieces
    }

    /// Adds a piece, whose values the buckets must count too.
    pub fn add_piece(&mut self, piece: Piece) {
        match self.pieces.binary_search_by_key(&piece.above, |known| known.above) {
            Ok(index) => {
                let known = &mut self.pieces[index];
                known.count = known.count.saturating_add(piece.count);
            }
            Err(_) if piece.count == 0 => {}
            Err(index) => {
                self.pieces =
                    [&self.pieces[..index], &[piece], &self.pieces[index..]].concat().into();
            }
        }
    }

    /// Counts `value` `count` times in its piece, if it has one.
    #[inline]
    pub fn count_in_piece(&mut self, value: u64, count: u64) {
        if let Some(above) = self.splits.and_then(|splits| splits.exceeded_by(value)) {
            self.add_piece(Piece { above, count });
        }
    }

    /// Returns the pieces that have grown since `earlier`, with their increases.
    pub fn pieces_since<'a>(&'a self, earlier: &'a Counts) -> impl Iterator<Item = Piece> + 'a {
        self.pieces.iter().filter_map(|&Piece { above, count }| {
            let before = earlier.pieces.binary_search_by_key(&above, |piece| piece.above);
            let count = count.saturating_sub(before.map_or(0, |index| earlier.pieces[index].count));
            (count > 0).then_some(Piece { above, count })
        })
    }

    /// Returns the pieces from `bound` to the end of its bucket.
    #[inline]
    pub fn pieces_from(&self, bound: u64) -> &[Piece] {
        let (_, high) = self.shape.bucket_of(bound);
        let below = |bound| move |piece: &Piece| piece.above.bound < bound;
        let pieces = &self.pieces[self.pieces.partition_point(below(bound))..];
        &pieces[..pieces.partition_point(below(high))]
    }
}

impl Piece {
    /// Returns a piece that is known only by the [index](Split::index) of its split. It affects the
    /// count at no bound, unless `splits` have that index.
    pub fn at_index(splits: &[Split], index: u32, count: u64) -> Piece {
        let known = splits.binary_search_by_key(&index, |split| split.index);
        Piece { above: known.map_or(Split { bound: 0, index }, |found| splits[found]), count }
    }
}
