//! Counts the skipped operations by their value, so that a burst between two windows keeps its weight.
//!
//! There are 16 buckets for each power of two. The middle of one is within 3.2 % of all its values.

use crate::consensus::STALL_NS;
use crate::consensus::tally::Tally;
use tachometer_engine::{Group, Histogram};

const fn bucket_of(value: u64) -> usize {
    let shift = (value | 16).ilog2() - 4;
    (16 * shift as u64 + (value >> shift)) as usize
}

fn middle(bucket: usize) -> u64 {
    let shift = (bucket / 16).saturating_sub(1);
    (2 * (bucket - 16 * shift) as u64 + 1) << shift >> 1
}

#[derive(Debug)]
pub(super) struct Skipped([Tally; bucket_of(STALL_NS) + 1]);

impl Default for Skipped {
    fn default() -> Skipped {
        Skipped(std::array::from_fn(|_| Tally::default()))
    }
}

impl Skipped {
    /// `value` is below [`STALL_NS`].
    #[inline(always)]
    pub fn add(&self, value: u64, count: u64) {
        self.0[bucket_of(value)].add(count);
    }

    /// Moves the operations into `histogram`, and returns their count and their sum.
    pub fn record(&self, histogram: &Histogram, group: &Group) -> (u64, u64) {
        let counts = self.0.iter().map(Tally::take).enumerate().filter(|(_, count)| *count > 0);
        counts.fold((0, 0), |(all, sum): (u64, u64), (bucket, count)| {
            group.record_n(histogram, middle(bucket), count);
            (all.wrapping_add(count), sum.wrapping_add(middle(bucket).wrapping_mul(count)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_middle_of_a_bucket_is_close_to_its_values() {
        for value in (0..5_000).chain((5_000..STALL_NS).step_by(997)) {
            assert!(middle(bucket_of(value)).abs_diff(value) <= value / 32, "{value}");
        }
    }
}
