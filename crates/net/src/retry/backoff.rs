//! Exponential backoff. Jitter keeps clients that lost a server at the same time from retrying at
//! the same time.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

/// The delays between the attempts of one sender.
#[derive(Clone, Debug)]
pub struct Backoff {
    initial_delay: Duration,
    max_delay: Duration,
    failures: u32,
    /// The state of a xorshift generator, which must not be zero.
    random: u64,
}

impl Backoff {
    /// Creates a backoff that doubles from `initial_delay` up to `max_delay`.
    pub fn new(initial_delay: Duration, max_delay: Duration) -> Backoff {
        // `RandomState` gives each backoff a different seed.
        let random = RandomState::new().hash_one(0) | 1;
        Backoff { initial_delay, max_delay, failures: 0, random }
    }

    /// Records a failure and returns the delay before the next attempt, without jitter.
    fn next_max_delay(&mut self) -> Duration {
        let doubled = self.initial_delay.saturating_mul(1 << self.failures.min(30));
        self.failures = self.failures.saturating_add(1);
        doubled.min(self.max_delay)
    }

    /// Records a failure and returns the delay before the next attempt, with jitter.
    pub fn next_delay(&mut self) -> Duration {
        let max = self.next_max_delay();
        self.with_jitter(max)
    }

    /// Returns a random duration between half of `max` and `max`.
    pub fn with_jitter(&mut self, max: Duration) -> Duration {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        let fraction = (self.random >> 40) as f64 / (1 << 24) as f64;
        max.mul_f64(0.5 + fraction / 2.0)
    }

    /// Resets the delay after a successful attempt.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_the_maximum_and_resets() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
        for max in [100, 200, 400, 800, 1000, 1000] {
            let delay = backoff.next_delay();
            let max = Duration::from_millis(max);
            assert!(max / 2 <= delay && delay <= max, "{delay:?} {max:?}");
        }
        for _ in 0..100 {
            assert!(backoff.next_delay() <= Duration::from_secs(1));
        }
        backoff.reset();
        assert!(backoff.next_delay() <= Duration::from_millis(100));
    }

    #[test]
    fn jitter_differs_between_instances() {
        let mut delays: Vec<Duration> = (0..20)
            .map(|_| Backoff::new(Duration::from_secs(1), Duration::from_secs(9)).next_delay())
            .collect();
        delays.sort();
        delays.dedup();
        assert!(delays.len() > 10, "{delays:?}");
    }
}
