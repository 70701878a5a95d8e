//! Retry delays for push targets, notifications and sources: exponential backoff and `Retry-After`.

mod backoff;

pub use backoff::{Backoff, with_jitter};

use std::time::{Duration, UNIX_EPOCH};

/// Parses a `Retry-After` value, which is a number of seconds or a date, into a delay. Returns
/// `None` if it is neither. `now` is the time since the Unix epoch.
pub fn retry_after(value: &str, now: Duration) -> Option<Duration> {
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

    #[test]
    fn retry_after_accepts_seconds_and_dates() {
        let now = Duration::from_secs(784_111_777);
        assert_eq!(retry_after("120", now), Some(Duration::from_secs(120)));
        let date = "Sun, 06 Nov 1994 08:50:00 GMT";
        assert_eq!(retry_after(date, now), Some(Duration::from_secs(23)));
        assert_eq!(retry_after(date, now + now), Some(Duration::ZERO));
        assert_eq!(retry_after("9".repeat(40).as_str(), now).unwrap().as_secs(), u64::MAX);
        for bad in ["", "-1", "1.5", "soon", "Wed, 31 Dec 1969 23:59:59 GMT"] {
            assert_eq!(retry_after(bad, now), None);
        }
    }
}
