//! The operations that were seen in the sampling windows of one interval: their stages, and their
//! values in eight buckets for each power of two.

use crate::primitives::sync::Published;
use crate::primitives::tally::Tally;
use crate::series::STAGES;
use crate::time::{MS, STALL_NS};
use std::sync::OnceLock;
use tachometer_engine::{Counter, Group, Histogram};

const BUCKETS: usize = Buckets::of(STALL_NS) + 1;

/// The limit below which operations may be skipped is at least this many buckets, or about a fifth,
/// above the 98th percentile. It also rises by at most this many in each interval, because one
/// sampling window can catch all the writes that waited for a stall.
const MARGIN: usize = 2;

/// The limit below which operations may be skipped is at most this multiple of the median, or
/// [`HARMLESS_NS`] if that is higher.
const MEDIANS: u64 = 4;
const HARMLESS_NS: u64 = MS;

type Buckets = super::buckets::Buckets<8>;

/// Returns `value * part / whole`.
fn scale(value: u64, part: u64, whole: u64) -> u64 {
    (u128::from(value) * u128::from(part) / u128::from(whole.max(1))) as u64
}

#[derive(Debug, Default)]
pub(super) struct Sample {
    last_window: Published,
    /// The number of sampling windows in which an operation ended. Threads that race can count one
    /// twice.
    windows: Tally,
    /// The count of each bucket. The collector allocates them once the rate is high.
    buckets: OnceLock<Box<[Tally]>>,
    /// The time in each stage, and the time of those operations that is in no stage.
    stages: [Tally; STAGES + 1],
}

impl Sample {
    /// Adds `count` operations from the window that began at `window`. `value` must be below
    /// [`STALL_NS`].
    pub fn add(&self, window: u64, value: u64, count: u64) {
        if self.last_window.get() != window {
            self.last_window.set(window);
            self.windows.add(1);
        }
        if let Some(buckets) = self.buckets.get() {
            buckets[Buckets::of(value)].add(count);
        }
    }

    pub fn add_stages(&self, value: u64, stages: &[u64], count: u64) {
        let rest = stages.iter().fold(value, |rest, nanos| rest.saturating_sub(*nanos));
        for (sum, nanos) in
            self.stages.iter().zip(stages.iter().chain([&rest])).filter(|it| *it.1 > 0)
        {
            sum.add(nanos.wrapping_mul(count));
        }
    }

    pub fn keep_values(&self) {
        self.buckets.get_or_init(|| (0..BUCKETS).map(|_| Tally::default()).collect());
    }

    fn buckets(&self) -> impl Iterator<Item = &Tally> {
        self.buckets.get().into_iter().flatten()
    }

    pub fn read(&self) -> Distribution {
        let values = (0..BUCKETS)
            .map(Buckets::least_value)
            .zip(self.buckets().map(Tally::peek))
            .filter(|it| it.1 > 0);
        Distribution { values: values.collect(), stages: self.stages.each_ref().map(Tally::peek) }
    }

    /// Empties the sample, and returns its number of windows.
    pub fn restart(&self) -> u64 {
        self.buckets().chain(&self.stages).for_each(|word| _ = word.take());
        self.windows.take()
    }
}

/// The series into which the skipped operations of one kind are recorded, and what the collector
/// remembers about that kind.
#[derive(Debug)]
pub(super) struct Target {
    pub histogram: Histogram,
    /// The counters of the time in each stage. Together they equal the histogram's sum.
    pub stages: Vec<Counter>,
    /// The sample from which the last limit for skipping was derived. Its stages are used to divide
    /// the skipped time if the current sample has none.
    pub earlier: Distribution,
}

/// One reading of a [`Sample`].
#[derive(Debug, Default)]
pub(super) struct Distribution {
    /// Ascending values, with their counts.
    values: Vec<(u64, u64)>,
    stages: [u64; STAGES + 1],
}

impl Distribution {
    /// Returns each value below `limit`, with the count up to it.
    fn ranks(&self, limit: u64) -> impl Iterator<Item = (u64, u64)> {
        self.values.iter().take_while(move |it| it.0 < limit).scan(0_u64, |rank, (value, count)| {
            *rank = rank.saturating_add(*count);
            Some((*value, *rank))
        })
    }

    fn count_below(&self, limit: u64) -> u64 {
        self.ranks(limit).last().map_or(0, |(_, rank)| rank)
    }

    fn percentile(&self, percent: u64) -> Option<u64> {
        let wanted = scale(self.count_below(u64::MAX), percent, 100);
        self.ranks(u64::MAX).find(|(_, rank)| *rank > wanted).map(|(value, _)| value)
    }

    /// Returns the value below which operations may be skipped in the next interval. `current` is
    /// that limit now, or 0 if nothing is skipped. Returns `None` if the sample has no value below
    /// `current`, or below [`STALL_NS`] if that is 0.
    pub fn limit(&self, current: u64) -> Option<u64> {
        // Lower the limit by at most one bucket, because a sample seldom includes the highest
        // ordinary values.
        let lowest = Buckets::of(current).saturating_sub(1);
        let current = if current == 0 { STALL_NS } else { current };
        let bucket = (Buckets::of(self.percentile(98)?) + 1 + MARGIN)
            .max(lowest)
            .min(Buckets::of((MEDIANS * self.percentile(50)?).max(HARMLESS_NS)))
            .min(Buckets::of(current) + MARGIN);
        (self.count_below(current) > 0).then(|| Buckets::least_value(bucket).min(STALL_NS))
    }

    /// Divides `sum`, the total time of the skipped operations, among the stage counters of
    /// `target`, in the proportions of this sample.
    pub fn divide(&self, sum: u64, target: &Target, group: &Group) {
        // Fall back on the earlier stages if this sample has none, as when it was read during its
        // first operation.
        let stages =
            if self.stages == [0; STAGES + 1] { target.earlier.stages } else { self.stages };
        let (all, mut so_far, mut added) =
            (stages.into_iter().fold(0, u64::saturating_add), 0_u64, 0);
        for (counter, nanos) in target.stages.iter().zip(stages) {
            so_far = so_far.saturating_add(nanos);
            let total = scale(sum, so_far, all);
            group.add(counter, total - std::mem::replace(&mut added, total));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bucket_ends_where_the_next_begins() {
        for bucket in 1..BUCKETS {
            let least = Buckets::least_value(bucket);
            assert_eq!([least - 1, least].map(Buckets::of), [bucket - 1, bucket]);
        }
    }
}
