//! Exponential backoff with jitter, and the delay that a server requests.

use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// The upper bound of a delay, which keeps the time of a retry from overflowing an `Instant`.
const MAX_DELAY: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Decides when one sender makes its next attempt.
#[derive(Clone, Debug)]
pub struct Backoff {
    initial_delay: Duration,
    max_delay: Duration,
    max_retry_after: Duration,
    /// The number of failed attempts since the last reset.
    failure_count: u32,
    /// The end of the exponential backoff.
    backoff_until: Option<Instant>,
    /// The end of the delay that the server requested.
    retry_after_until: Option<Instant>,
}

impl Backoff {
    /// Creates a backoff that doubles from `initial_delay` up to `max_delay`, and lets a server
    /// request a delay of up to `max_retry_after`.
    pub fn new(initial_delay: Duration, max_delay: Duration, max_retry_after: Duration) -> Backoff {
        Backoff {
            initial_delay,
            max_delay: max_delay.min(MAX_DELAY),
            max_retry_after,
            failure_count: 0,
            backoff_until: None,
            retry_after_until: None,
        }
    }

    /// Records a failed attempt. The next attempt is due after the backoff, or after the server's
    /// `retry_after` if that is longer.
    pub(super) fn record_failure(&mut self, retry_after: Option<Duration>, now: Instant) {
        let doubled = self.initial_delay.saturating_mul(1 << self.failure_count.min(30));
        self.failure_count = self.failure_count.saturating_add(1);
        self.backoff_until = Some(now + with_jitter(doubled.min(self.max_delay)));
        self.retry_after_until = retry_after.map(|delay| now + delay.min(self.max_retry_after));
    }

    /// Returns the earliest time of the next attempt, or `None` if no delay is pending.
    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.backoff_until.max(self.retry_after_until)
    }

    /// Clears the backoff and the requested delay, but keeps the number of failures.
    pub(super) fn clear_delays(&mut self) {
        self.backoff_until = None;
        self.retry_after_until = None;
    }

    /// Cancels the exponential backoff, so that the next failure starts from `initial_delay` again.
    /// A delay that the server requested still applies.
    pub(super) fn reset(&mut self) {
        self.failure_count = 0;
        self.backoff_until = None;
    }
}

/// Returns a random duration between half of `max` and `max`, so that clients that start or fail at
/// the same time do not stay synchronized.
pub fn with_jitter(max: Duration) -> Duration {
    // Each `RandomState` has different keys, so its hash of a constant serves as a random number.
    // The top 24 bits are scaled to the range from 0 to 1.
    let fraction = (RandomState::new().hash_one(0) >> 40) as f64 / (1 << 24) as f64;
    max.mul_f64(0.5 + fraction / 2.0)
}

/// Parses a `Retry-After` value, which is a number of seconds or a date, into a delay. Returns
/// `None` if it is neither. `now` is the time since the Unix epoch.
pub fn parse_retry_after(value: &str, now: Duration) -> Option<Duration> {
    if !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit()) {
        // Saturate if the number overflows.
        return Some(Duration::from_secs(value.parse().unwrap_or(u64::MAX)));
    }
    let until = httpdate::parse_http_date(value).ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(until.saturating_sub(now))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Records a failure and returns the delay before the next attempt.
    fn fail(backoff: &mut Backoff, retry_after: Option<Duration>) -> Duration {
        let now = Instant::now();
        backoff.record_failure(retry_after, now);
        backoff.retry_at().unwrap() - now
    }

    #[test]
    fn the_delay_doubles_up_to_the_maximum_and_resets() {
        let mut backoff = Backoff::new(SECOND, 10 * SECOND, SECOND);
        for max in [1, 2, 4, 8].into_iter().chain([10; 100]) {
            let (delay, max) = (fail(&mut backoff, None), max * SECOND);
            assert!(max / 2 <= delay && delay <= max, "{delay:?} {max:?}");
        }
        backoff.reset();
        assert_eq!(backoff.retry_at(), None);
        assert!(fail(&mut backoff, None) <= SECOND);
    }

    #[test]
    fn a_requested_delay_is_capped_and_never_shortens_the_backoff() {
        let mut backoff = Backoff::new(10 * SECOND, 10 * SECOND, 60 * SECOND);
        assert!(fail(&mut backoff, Some(SECOND)) >= 5 * SECOND);
        assert_eq!(fail(&mut backoff, Some(30 * SECOND)), 30 * SECOND);
        assert_eq!(fail(&mut backoff, Some(Duration::MAX)), 60 * SECOND);
    }

    #[test]
    fn reset_keeps_only_the_requested_delay() {
        let (mut backoff, now) = (Backoff::new(10 * SECOND, 10 * SECOND, SECOND), Instant::now());
        backoff.record_failure(Some(SECOND), now);
        backoff.reset();
        assert_eq!(backoff.retry_at(), Some(now + SECOND));
        backoff.clear_delays();
        assert_eq!(backoff.retry_at(), None);
    }

    #[test]
    fn an_unbounded_backoff_does_not_overflow() {
        let mut backoff = Backoff::new(Duration::MAX, Duration::MAX, SECOND);
        assert!(fail(&mut backoff, None) >= MAX_DELAY / 2);
    }

    #[test]
    fn retry_after_accepts_seconds_and_dates() {
        // Sun, 06 Nov 1994 08:49:37 GMT, which is 23 seconds before `date`.
        let now = Duration::from_secs(784_111_777);
        assert_eq!(parse_retry_after("120", now), Some(Duration::from_secs(120)));
        let date = "Sun, 06 Nov 1994 08:50:00 GMT";
        assert_eq!(parse_retry_after(date, now), Some(Duration::from_secs(23)));
        assert_eq!(parse_retry_after(date, now + now), Some(Duration::ZERO));
        assert_eq!(parse_retry_after("9".repeat(40).as_str(), now).unwrap().as_secs(), u64::MAX);
        for bad in ["", "-1", "1.5", "soon", "Wed, 31 Dec 1969 23:59:59 GMT"] {
            assert_eq!(parse_retry_after(bad, now), None);
        }
    }

    #[test]
    fn jitter_differs_between_calls() {
        let mut delays: Vec<Duration> = (0..20).map(|_| with_jitter(SECOND)).collect();
        delays.sort();
        delays.dedup();
        assert!(delays.len() > 10, "{delays:?}");
    }
}
