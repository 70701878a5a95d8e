//! Makes the count at each exported bound exact.
//!
//! Only a bucket that has a bound inside it is in doubt. Each such bound is a [`Split`]. A histogram
//! counts a value in its bucket as usual. If the value exceeds a split of that bucket, it is also
//! counted in the [`Piece`] above the greatest such split. The count at a bound is then the count up
//! to the end of its bucket, less the bucket's pieces from that bound on.

use super::Shape;
use std::fmt;

/// A bound whose bucket also holds greater values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Split {
    /// The greatest value that the bound includes.
    pub bound: u64,
    /// The ordinal of the bound's bucket, or the next number that no lower split has. A history
    /// stores pieces by this number, which keeps its meaning when other bounds come and go.
    pub index: u32,
}

impl Split {
    /// Returns the splits among the ascending `bounds`.
    pub fn among(shape: Shape, bounds: &[u64]) -> impl Iterator<Item = Split> {
        let mut next_index = 0;
        let distinct = bounds.chunk_by(|a, b| a == b).map(|equal| equal[0]);
        distinct.filter(move |&bound| bound < shape.bucket_of(bound).1).map(move |bound| {
            let index = next_index.max(shape.ordinal(bound) as u32);
            next_index = index + 1;
            Split { bound, index }
        })
    }
}

/// The values of a bucket that exceed one split, and no later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The split that the values exceed.
    pub above: Split,
    /// The number of values.
    pub count: u64,
}

/// The bounds of a metric, with tables that find the splits near a value.
pub struct Splits {
    shape: Shape,
    bounds: Box<[u64]>,
    list: Box<[Split]>,
    /// By ordinal: one bit for each bucket that has a split.
    marks: Box<[u64]>,
    /// For each power of two, the number of splits below it.
    below_power: [u16; 65],
}

impl fmt::Debug for Splits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Splits").field(&self.list).finish()
    }
}

impl Splits {
    /// Builds the tables for `bounds`, which are ascending and fewer than 2¹⁶.
    pub fn new(shape: Shape, bounds: Box<[u64]>) -> Splits {
        let list: Box<[Split]> = Split::among(shape, &bounds).collect();
        let mut marks = vec![0; list.last().map_or(0, |last| shape.ordinal(last.bound) / 64 + 1)];
        for ordinal in list.iter().map(|split| shape.ordinal(split.bound)) {
            marks[ordinal / 64] |= 1 << (ordinal % 64);
        }
        let below_power = std::array::from_fn(|power| {
            let below = list.partition_point(|split| u128::from(split.bound) < 1 << power);
            u16::try_from(below).expect("there are fewer than 2¹⁶ bounds")
        });
        Splits { shape, bounds, list, marks: marks.into(), below_power }
    }

    /// The bucket layout.
    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// All bounds, including those that split no bucket.
    pub fn bounds(&self) -> &[u64] {
        &self.bounds
    }

    /// The number of splits.
    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    /// The splits from `2^power` up to the next power of two.
    #[inline]
    pub(crate) fn in_power(&self, power: u32) -> &[Split] {
        let [start, end] = [power, power + 1].map(|power| self.below_power[power as usize]);
        &self.list[start.into()..end.into()]
    }

    /// Whether the bucket of `value` has a split.
    #[inline]
    pub(crate) fn is_in_split_bucket(&self, value: u64) -> bool {
        let ordinal = self.shape.ordinal(value);
        self.marks.get(ordinal / 64).is_some_and(|bits| bits >> (ordinal % 64) & 1 == 1)
    }

    /// Returns the split whose piece counts `value`, if any does.
    #[inline]
    pub fn exceeded_by(&self, value: u64) -> Option<Split> {
        if !self.is_in_split_bucket(value) {
            return None;
        }
        let splits = self.in_power(value.ilog2());
        let exceeded = splits[..splits.partition_point(|split| split.bound < value)].last();
        exceeded.copied().filter(|split| split.bound >= self.shape.bucket_of(value).0)
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests {
    use super::*;

    #[test]
    fn each_bound_inside_a_bucket_is_one_split_with_an_index_of_its_own() {
        // The buckets are 1,000 to 1,003, 1,004 to 1,007, and so on.
        let bounds = [0, 7, 1_000, 1_000, 1_002, 1_003, 1_005, 2_000, u64::MAX];
        let splits = Splits::new(Shape::DEFAULT, bounds.into());
        let expected = [(1_000, 506), (1_002, 507), (1_005, 508), (2_000, 634)];
        assert_eq!(*splits.list, expected.map(|(bound, index)| Split { bound, index }));
        let exceeded = (999..1_009).map(|value| splits.exceeded_by(value).map_or(0, |it| it.bound));
        assert!(exceeded.eq([0, 0, 1_000, 1_000, 1_002, 0, 0, 1_005, 1_005, 0]));
    }
}
