//! Conversions to the Unix times and milliseconds that queries use.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the time since the Unix epoch.
pub fn unix_now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the current Unix time in milliseconds.
pub fn now_ms() -> i64 {
    to_ms(unix_now())
}

/// Converts a duration to milliseconds, saturating at `i64::MAX`.
pub fn to_ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
