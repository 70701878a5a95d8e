//! Counts the operations that sampled timing skips, by their value. A burst that falls between two
//! sampling windows therefore keeps its weight in the histogram.
//!
//! There are 16 buckets for each power of two. The middle of one is within 3.2 % of all its values.

use crate::primitives::tally::Tally;
use crate::time::STALL_NS;
use tachometer_engine::{Group, Histogram};

type Buckets = super::buckets::Buckets<16>;

#[derive(Debug)]
pub(super) struct Skipped([Tally; Buckets::of(STALL_NS) + 1]);

impl Default for Skipped {
    fn default() -> Skipped {
        Skipped(std::array::from_fn(|_| Tally::default()))
    }
}

impl Skipped {
    /// Counts `count` operations. `value` must be below [`STALL_NS`].
    #[inline(always)]
    pub fn add(&self, value: u64, count: u64) {
        self.0[Buckets::of(value)].add(count);
    }

    /// Moves the operations into `histogram`, and returns their count and their sum.
    pub fn record(&self, histogram: &Histogram, group: &Group) -> (u64, u64) {
        let counts = self.0.iter().map(Tally::take).enumerate().filter(|(_, count)| *count > 0);
        counts.fold((0, 0), |(all, sum): (u64, u64), (bucket, count)| {
            group.record_n(histogram, Buckets::middle(bucket), count);
            (all.wrapping_add(count), sum.wrapping_add(Buckets::middle(bucket).wrapping_mul(count)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_middle_of_a_bucket_is_close_to_its_values() {
        for value in (0..5_000).chain((5_000..STALL_NS).step_by(997)) {
            assert!(Buckets::middle(Buckets::of(value)).abs_diff(value) <= value / 32, "{value}");
        }
    }
}
