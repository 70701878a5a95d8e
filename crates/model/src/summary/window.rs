//! The recent values of a summary, and their quantiles.

use super::sketch::{from_ordered_bits, ordered_bits};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The values of one step of a [`Window`].
#[derive(Debug, Default)]
struct Values {
    /// The count of each bucket that is not empty, by the [`ordered_bits`] of its middle.
    buckets: BTreeMap<u64, u64>,
    /// The smallest and the largest value.
    extremes: Option<(f64, f64)>,
}

impl Values {
    fn add(&mut self, middle: u64, count: u64) {
        let total = self.buckets.entry(middle).or_default();
        *total = total.saturating_add(count);
    }
}

/// Returns the smallest range that includes both.
fn union((min, max): (f64, f64), (low, high): (f64, f64)) -> (f64, f64) {
    (min.min(low), max.max(high))
}

/// The recent values of a series, in steps that expire as a whole.
#[derive(Debug, Default)]
pub(super) struct Window {
    /// When each step began, and its values. The oldest comes first.
    steps: VecDeque<(Duration, Values)>,
    /// The values that the next [`Window::advance`] assigns to a step.
    added: Values,
}

impl Window {
    /// Adds `buckets`, which are in ascending order, as their lowest and highest value and their
    /// count. `min` and `max` are the extremes of those values.
    ///
    /// An update can be counted in one reading and change the extremes in another, so an extreme is
    /// used only if it lies in its bucket.
    pub(super) fn add(
        &mut self,
        buckets: impl Iterator<Item = (f64, f64, u64)>,
        (min, max): (f64, f64),
    ) {
        let mut extremes = None;
        for (low, high, count) in buckets {
            let middle = low + (high - low) / 2.0;
            let or_middle =
                |extreme| if (low..=high).contains(&extreme) { extreme } else { middle };
            extremes = Some((extremes.map_or(or_middle(min), |(min, _)| min), or_middle(max)));
            self.added.add(ordered_bits(middle), count);
        }
        self.added.extremes = extremes.into_iter().chain(self.added.extremes).reduce(union);
    }

    /// Drops the steps that began `lifetime` or more before `now`, and assigns the added values to
    /// the step of `now`. Returns whether the values in the window have changed.
    pub(super) fn advance(&mut self, now: Duration, step: Duration, lifetime: Duration) -> bool {
        // The clock of a new engine starts again, and steps of its future would not expire.
        self.steps.iter_mut().for_each(|(began, _)| *began = now.min(*began));
        let len = self.steps.len();
        self.steps.retain(|(began, _)| now.saturating_sub(*began) < lifetime);
        let added = std::mem::take(&mut self.added);
        if added.buckets.is_empty() {
            return self.steps.len() < len;
        }
        match self.steps.back_mut() {
            Some((began, values)) if now.saturating_sub(*began) < step => {
                added.buckets.into_iter().for_each(|(middle, count)| values.add(middle, count));
                values.extremes = values.extremes.into_iter().chain(added.extremes).reduce(union);
            }
            _ => self.steps.push_back((now, added)),
        }
        true
    }

    /// Returns the value of each of `quantiles`, or `None` if the window is empty.
    ///
    /// A quantile is the smallest value that at least that fraction of the values does not exceed,
    /// as in a histogram. With `is_lower`, it is the lower of the two values around that fraction.
    pub(super) fn quantiles(&self, quantiles: &[f64], is_lower: bool) -> Option<Vec<f64>> {
        let steps = || self.steps.iter().map(|(_, values)| values);
        let (min, max) = steps().filter_map(|values| values.extremes).reduce(union)?;
        let buckets = steps().flat_map(|values| &values.buckets);
        let mut cumulative: Vec<(u64, u64)> = buckets.map(|(middle, n)| (*middle, *n)).collect();
        cumulative.sort_unstable();
        let mut count = 0_u64;
        for (_, n) in &mut cumulative {
            count = count.saturating_add(*n);
            *n = count;
        }

        let value = |q: &f64| {
            let position = match is_lower {
                true => ((q * (count - 1) as f64) as u64).min(count - 1),
                false => ((q * count as f64).ceil() as u64).clamp(1, count) - 1,
            };
            let (middle, _) = cumulative[cumulative.partition_point(|(_, n)| *n <= position)];
            match position {
                0 => min,
                _ if position == count - 1 => max,
                _ => from_ordered_bits(middle).max(min).min(max),
            }
        };
        Some(quantiles.iter().map(value).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_expire_after_the_clock_has_started_again() {
        let mut window = Window::default();
        window.add([(1.0, 1.0, 1)].into_iter(), (1.0, 1.0));
        let mut median_at = |second| {
            let [now, step, lifetime] = [second, 20, 60].map(Duration::from_secs);
            window.advance(now, step, lifetime);
            window.quantiles(&[0.5], false)
        };
        assert_eq!([1_000, 0, 60].map(&mut median_at), [Some(vec![1.0]), Some(vec![1.0]), None]);
    }
}
