//! Compares the values that a histogram gained between two snapshots with the true ones.
//!
//! The count, the sum and the extremes are exact. The buckets are compared one by one, so each
//! quantile is right within the histogram's precision.

use crate::truth::Check;
use std::ops::RangeInclusive;
use std::time::Duration;
use tachometer::HistogramSnapshot;

/// The true values of one histogram in one interval.
#[derive(Debug, Default)]
pub struct Samples {
    required: Vec<u64>,
    /// The values that the histogram may have in addition, and how often it may have each.
    optional: Vec<(RangeInclusive<u64>, u64)>,
}

impl Samples {
    pub fn require(&mut self, value: u64) {
        self.required.push(value);
    }

    /// Allows one duration in `range`, which may be counted up to `times` times.
    pub fn allow(&mut self, range: RangeInclusive<Duration>, times: u64) {
        let [low, high] = [range.start(), range.end()].map(|time| time.as_nanos() as u64);
        self.optional.push((low..=high, times));
    }

    /// Returns how many values must and may be in `low..=high`.
    fn count_in(&self, low: u64, high: u64) -> RangeInclusive<u64> {
        let required = self.required.iter().filter(|value| low <= **value && **value <= high);
        let required = required.count() as u64;
        let optional =
            self.optional.iter().filter(|(range, _)| *range.start() <= high && low <= *range.end());
        required..=required + optional.map(|(_, times)| times).sum::<u64>()
    }

    /// Describes how the growth from `before` to `after` differs from these values.
    fn compare(&self, before: &HistogramSnapshot, after: &HistogramSnapshot) -> Result<(), String> {
        let within = |what: &str, value: u64, range: RangeInclusive<u64>| {
            let is_right = range.contains(&value);
            if is_right { Ok(()) } else { Err(format!("{what} is {value}, not {range:?}")) }
        };
        let count = after.count() - before.count();
        within("the count", count, self.count_in(0, u64::MAX))?;
        let sum: u64 = self.required.iter().sum();
        let optional: u64 = self.optional.iter().map(|(range, times)| range.end() * times).sum();
        within("the sum", (after.sum() - before.sum()) as u64, sum..=sum + optional)?;
        if count == 0 {
            return Ok(());
        }
        let mut required = 0;
        for (low, high, count) in after.since(before).unwrap().buckets() {
            let expected = self.count_in(low, high);
            required += expected.start();
            within("a bucket's count", count, expected)
                .map_err(|error| format!("{error}, for {low}..={high}"))?;
        }
        let all = self.required.len() as u64;
        within("the number of true values in the buckets", required, all..=all)?;
        // The extremes are those of the whole run.
        let required = || self.required.iter().copied();
        let ranges = || self.optional.iter().map(|(range, _)| range);
        let min = required().chain(before.min()).fold(u64::MAX, u64::min);
        let lowest = ranges().map(|range| *range.start()).fold(min, u64::min);
        within("the minimum", after.min().unwrap(), lowest..=min)?;
        let max = required().chain(before.max()).fold(0, u64::max);
        let highest = ranges().map(|range| *range.end()).fold(max, u64::max);
        within("the maximum", after.max().unwrap(), max..=highest)
    }
}

impl Check<'_> {
    /// Checks the values that a histogram gained since the previous snapshot.
    pub fn histogram(&mut self, name: &'static str, labels: &str, samples: Samples) {
        self.compared.insert(name);
        let result = match [self.previous, self.exported].map(|all| all.histogram(name, labels)) {
            [_, None] if samples.required.is_empty() => Ok(()),
            [_, None] => Err("it does not exist".to_owned()),
            [Some(before), Some(after)] => samples.compare(before, after),
            [None, Some(after)] => {
                samples.compare(&HistogramSnapshot::empty(after.precision(), after.unit()), after)
            }
        };
        if let Err(error) = result {
            self.fail(name, || format!("{{{labels}}}: {error}: {:.400}", format!("{samples:?}")));
        }
    }
}
