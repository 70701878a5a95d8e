//! Cuts the buckets of an integer histogram at its exported bounds, so that queries are exact there.
//!
//! A bucket that has bounds inside it becomes several *parts*: one for each of its
//! [pieces](crate::pieces), and one for the rest of its values. Any other bucket is one part. The
//! parts depend only on the definition, so those of different rows and series line up when a query
//! adds or subtracts them. They are numbered in ascending order.

use std::cell::RefCell;
use std::sync::Arc;
use tachometer_engine::columns::{Split, bucket_count_of, bucket_range, recorded_bounds, shape_of};
use tachometer_engine::{Definition, Precision, Unit};

/// The parts of the histograms that have the same precision, unit and bounds.
#[derive(Debug)]
pub(super) struct PartLayout {
    precision: Precision,
    unit: Unit,
    bounds: &'static [f64],
    /// Ascending. Cut `n` precedes the part with the number `bucket + n + 1`.
    cuts: Box<[Cut]>,
    /// For each cut, the number of the part above it.
    parts_above: Box<[u32]>,
}

/// A bound inside a bucket.
#[derive(Debug)]
struct Cut {
    /// In the recorded unit.
    bound: u64,
    /// The index in a delta of the bucket, and of the piece above the bound.
    bucket: u32,
    piece: u32,
}

/// A bucket, or the section of one between its cuts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part {
    bucket: u32,
    cuts_below: usize,
}

impl Part {
    pub(super) fn number(self) -> u32 {
        self.bucket + self.cuts_below as u32
    }
}

impl PartLayout {
    /// Returns the layout of the integer histogram `definition`.
    pub(super) fn of(definition: &Definition) -> Arc<PartLayout> {
        thread_local! {
            /// A query reads the series of a metric in a row, so they share the latest layout.
            static LATEST: RefCell<Option<Arc<PartLayout>>> = const { RefCell::new(None) };
        }
        let new = || Arc::new(PartLayout::new(definition));
        let shared = LATEST.try_with(|latest| {
            let mut latest = latest.borrow_mut();
            latest.take_if(|layout| !layout.is_of(definition));
            latest.get_or_insert_with(new).clone()
        });
        shared.unwrap_or_else(|_| new())
    }

    fn new(definition: &Definition) -> PartLayout {
        let Definition { precision, unit, buckets, .. } = *definition;
        let (shape, first_piece) = (shape_of(precision), bucket_count_of(precision) as u32);
        let cut = |Split { bound, index }| Cut {
            bound,
            bucket: shape.ordinal(bound) as u32,
            piece: first_piece + index,
        };
        let cuts: Box<[Cut]> = Split::among(shape, &recorded_bounds(definition)).map(cut).collect();
        let parts_above = cuts.iter().zip(1..).map(|(cut, count)| cut.bucket + count).collect();
        PartLayout { precision, unit, bounds: buckets.bounds(unit), cuts, parts_above }
    }

    /// Returns `true` if this is known to be the layout of `definition`.
    pub(super) fn is_of(&self, definition: &Definition) -> bool {
        let bounds = definition.buckets.bounds(definition.unit);
        (self.precision, self.unit) == (definition.precision, definition.unit)
            && (std::ptr::eq(self.bounds, bounds) || self.bounds == bounds)
    }

    /// Calls `each` with the populated parts of a delta and their counts, in ascending order.
    /// `entries` are the buckets and the pieces of the delta.
    #[inline]
    pub(super) fn for_each(&self, entries: &[(u32, u64)], mut each: impl FnMut(Part, u64)) {
        let first_piece = bucket_count_of(self.precision) as u32;
        let piece_count = entries.iter().rev().take_while(|entry| entry.0 >= first_piece).count();
        let (buckets, pieces) = entries.split_at(entries.len() - piece_count);
        let count_above = |cut: &Cut| {
            let found = pieces.binary_search_by_key(&cut.piece, |piece| piece.0);
            found.map_or(0, |position| pieces[position].1)
        };
        let mut cuts_below = 0;
        for &(bucket, mut rest) in buckets {
            while self.cuts.get(cuts_below).is_some_and(|cut| cut.bucket < bucket) {
                cuts_below += 1;
            }
            while self.cuts.get(cuts_below).is_some_and(|cut| cut.bucket == bucket) {
                let cuts = self.cuts[cuts_below..].iter().take_while(|cut| cut.bucket == bucket);
                // Pieces that were counted with other bounds can exceed their bucket.
                let above = cuts.map(count_above).fold(0, u64::saturating_add).min(rest);
                if above < rest {
                    each(Part { bucket, cuts_below }, rest - above);
                }
                rest = above;
                cuts_below += 1;
            }
            if rest > 0 {
                each(Part { bucket, cuts_below }, rest);
            }
        }
    }

    /// Returns the part with this [number](Part::number).
    #[inline]
    pub(super) fn part(&self, number: u32) -> Part {
        let cuts_below = self.parts_above.partition_point(|above| *above <= number);
        Part { bucket: number - cuts_below as u32, cuts_below }
    }

    /// Returns the least and the greatest value of `part`, in the exported unit.
    #[inline]
    pub(super) fn exported_bounds(&self, Part { bucket, cuts_below }: Part) -> [f64; 2] {
        let (low, high) = bucket_range(self.precision, bucket as usize);
        let (below, above) = self.cuts.split_at(cuts_below);
        let is_inside = |cut: &&Cut| cut.bucket == bucket;
        let low = below.last().filter(is_inside).map_or(low, |cut| cut.bound + 1);
        let high = above.first().filter(is_inside).map_or(high, |cut| cut.bound);
        [low, high].map(|end| end as f64 / self.unit.divisor() as f64)
    }
}
