//! The maximum of a sliding time window, in bounded memory.

use std::collections::VecDeque;
use std::time::Duration;

/// The number of steps into which the window is divided. Expiry times are rounded up to a whole
/// step, which limits the number of entries.
const STEPS: u128 = 16;

/// The largest of the values that were recorded recently. A value is kept for the length of the
/// window, plus up to 1/16 of that length.
///
/// Each entry is a value and its expiry time in nanoseconds. From front to back, the values descend
/// and the times ascend. There is at most one entry for each step.
#[derive(Clone, Debug)]
pub(crate) struct RecentMax<T>(VecDeque<(T, u128)>);

impl<T> Default for RecentMax<T> {
    fn default() -> Self {
        RecentMax(VecDeque::new())
    }
}

impl<T: Copy + PartialOrd> RecentMax<T> {
    /// Moves the window to `now` and records `values`, which must not be NaN.
    pub(crate) fn advance(
        &mut self,
        now: Duration,
        window: Duration,
        values: impl IntoIterator<Item = T>,
    ) {
        let (now, window) = (now.as_nanos(), window.as_nanos());
        let expiry = (now + window).next_multiple_of((window / STEPS).max(1));
        // Drop expired entries. Also drop entries that expire later than a new entry would, which
        // can happen if the entries were recorded under an earlier engine whose clock was ahead.
        self.0.retain(|(_, entry_expiry)| (now..=expiry + window / STEPS).contains(entry_expiry));
        for value in values {
            // An older value that is not larger than `value` can never be the maximum again.
            while self.0.back().is_some_and(|last| last.0 <= value) {
                self.0.pop_back();
            }
            // Skip `value` if a larger value stays in the window at least as long.
            if self.0.back().is_none_or(|last| last.1 < expiry) {
                self.0.push_back((value, expiry));
            }
        }
    }

    /// Forgets all values.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns the largest value in the window.
    pub(crate) fn get(&self) -> Option<T> {
        self.0.front().map(|entry| entry.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use test_support::random::Random;

    #[test]
    fn the_maximum_covers_the_window_and_at_most_one_more_step() {
        let (mut random, window) = (Random::new(1), 1_600);
        let (mut recent, mut all, mut now) = (RecentMax::default(), Vec::new(), 0);
        for round in 0..2_000 {
            now += random.magnitude(if round % 50 == 0 { 12 } else { 6 });
            // Mostly falling values, which need the most entries.
            let value = (random.below(4) > 0).then(|| 10_000 - round + random.magnitude(6));
            all.extend(value.map(|value| (now, value)));
            recent.advance(Duration::from_millis(now), Duration::from_millis(window), value);
            let max_within = |span| {
                all.iter().filter(|sample| sample.0 + span >= now).map(|sample| sample.1).max()
            };
            // One step is 1,600 / 16 = 100 ms.
            let expected = max_within(window)..=max_within(window + 100);
            assert!(expected.contains(&recent.get()), "{round}");
            assert!(recent.0.len() <= STEPS as usize + 1);
        }
    }
}
