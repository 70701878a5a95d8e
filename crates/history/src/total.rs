//! Sums of histogram gains, and their conversion to the histograms that readers see.

use tachometer_engine::columns::{Gain, Parts, Sums, ends, most_ordinals};
use tachometer_engine::{Definition, HistogramSnapshot, Precision};
#[cfg(feature = "promql")]
use tachometer_query::{Bucket, Distribution};

/// What was gained as queries see it, in the exported unit. `counted` are the buckets that have counts, by ordinal.
#[cfg(feature = "promql")]
pub(crate) fn distribution(
    counted: impl Iterator<Item = (usize, u64)>,
    sum: u128,
    of: &Definition,
) -> Distribution {
    let (divisor, mut count) = (of.unit.divisor() as f64, 0);
    let bucket = |(ordinal, many): (usize, u64)| {
        count += many;
        let (low, high) = ends(of.precision, ordinal);
        let [lower, upper] = [low, high].map(|end| end as f64 / divisor);
        Bucket { lower, upper, count: many as f64 }
    };
    let buckets: Vec<Bucket> = counted.map(bucket).collect();
    let sum = if count == 0 { 0.0 } else { sum as f64 / divisor };
    Distribution::new(count as f64, sum, buckets)
}

/// Gains, added up.
#[derive(Clone, Debug, Default)]
pub(crate) struct Total {
    /// By ordinal. Wraps, as differences are added one side after the other.
    counts: Vec<u64>,
    sum: u128,
}

impl Total {
    pub(crate) fn add(&mut self, gain: &Gain) {
        self.combine(gain, u64::wrapping_add);
        self.sum = self.sum.wrapping_add(gain.sum);
    }

    pub(crate) fn sub(&mut self, gain: &Gain) {
        self.combine(gain, u64::wrapping_sub);
        self.sum = self.sum.wrapping_sub(gain.sum);
    }

    fn combine(&mut self, gain: &Gain, with: impl Fn(u64, u64) -> u64) {
        let most = most_ordinals(Precision::Three);
        let needed = gain.buckets.last().map_or(0, |bucket| (bucket.0 as usize + 1).min(most));
        if self.counts.len() < needed {
            self.counts.resize(needed, 0);
        }
        for &(ordinal, count) in &gain.buckets {
            let cell = &mut self.counts[ordinal as usize];
            *cell = with(*cell, count);
        }
    }

    /// The buckets that have counts, by ordinal.
    fn counted(&self) -> impl Iterator<Item = (usize, u64)> {
        const TOGETHER: usize = 16;
        // Nearly all have none, and are passed over together.
        let groups = self.counts.chunks(TOGETHER).enumerate();
        let groups = groups.filter(|(_, counts)| counts.iter().fold(0, |all, one| all | one) > 0);
        let all = groups.flat_map(|(at, counts)| (at * TOGETHER..).zip(counts.iter().copied()));
        all.filter(|(_, count)| *count > 0)
    }

    /// The same, with the buckets that have counts alone.
    pub(crate) fn to_gain(&self) -> Gain {
        let mut buckets = Vec::new();
        // `collect` would advance the nested iterators one item at a time, which is several times slower.
        self.counted().for_each(|(ordinal, count)| buckets.push((ordinal as u32, count)));
        Gain { buckets, sum: self.sum }
    }

    /// See [`distribution`].
    #[cfg(feature = "promql")]
    pub(crate) fn distribution(&self, of: &Definition) -> Distribution {
        distribution(self.counted(), self.sum, of)
    }

    /// What a histogram of one precision and unit had, as one of another's. Values move by no more than either's precision.
    pub(crate) fn converted(&self, from: &Definition, to: &Definition) -> Total {
        let [had, has] = [from, to].map(|one| one.unit.divisor());
        let (whole, rest) = (self.sum / u128::from(had), self.sum % u128::from(had));
        let rest = rest * u128::from(has) / u128::from(had);
        let sum = whole.saturating_mul(has.into()).saturating_add(rest);
        let counts = vec![0u64; most_ordinals(to.precision)];
        let mut total = Total { counts, sum };
        for (ordinal, count) in self.counted() {
            let (low, high) = ends(from.precision, ordinal);
            let value = (low as f64 + high as f64) / 2.0 * (has as f64 / had as f64);
            let (mut at, mut after) = (0, total.counts.len() - 1);
            while at < after {
                let middle = (at + after) / 2;
                let is_before = (ends(to.precision, middle).1 as f64) < value.floor();
                if is_before { at = middle + 1 } else { after = middle }
            }
            total.counts[at] = total.counts[at].wrapping_add(count);
        }
        total
    }

    /// As a histogram. Its minimum and maximum are those of its buckets.
    pub(crate) fn histogram(&self, of: &Definition) -> HistogramSnapshot {
        let (buckets, sums) = (&self.counted().collect::<Vec<_>>(), Sums::Total(self.sum));
        Parts { precision: of.precision, unit: of.unit, buckets, sums, extremes: None }.assemble()
    }
}
