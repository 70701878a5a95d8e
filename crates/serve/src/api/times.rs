//! Parses untrusted time and duration parameters, following the Prometheus API.

use tachometer_query::{calendar, duration};

/// The start of the range of accepted times, in milliseconds since the Unix epoch. The range is
/// wide enough for any clock, and narrow enough that adding a window cannot overflow.
pub(super) const EARLIEST_MS: i64 = -(1 << 53);
/// The end of the range of accepted times.
pub(super) const LATEST_MS: i64 = 1 << 53;

/// The values that Prometheus clients send for an unbounded start and end.
const UNBOUNDED_START: &str = "-292273086-05-16T16:47:06Z";
const UNBOUNDED_END: &str = "292277025-08-18T07:12:54.999999999Z";

/// Parses seconds (`1700000000.5`) or RFC 3339 (`2023-11-14T22:13:20Z`) into milliseconds since the
/// Unix epoch, between [`EARLIEST_MS`] and [`LATEST_MS`].
pub(super) fn parse_time_ms(text: &str) -> Result<i64, String> {
    let ms = match text {
        UNBOUNDED_START => Some(EARLIEST_MS),
        UNBOUNDED_END => Some(LATEST_MS),
        _ => match text.parse::<f64>() {
            Ok(seconds) => seconds_to_ms(seconds),
            Err(_) => calendar::parse_rfc3339(text),
        },
    };
    let ms = ms.filter(|ms| (EARLIEST_MS..=LATEST_MS).contains(ms));
    ms.ok_or_else(|| format!("cannot parse {} to a valid timestamp", super::excerpt(text)))
}

fn seconds_to_ms(seconds: f64) -> Option<i64> {
    // Reject infinity, NaN and values that could overflow the multiplication below. A magnitude
    // above 1e15 seconds is outside the accepted range anyway.
    if !seconds.is_finite() || seconds.abs() > 1e15 {
        return None;
    }
    let fraction_ms = (seconds.fract() * 1000.0).round() as i64;
    Some(seconds.trunc() as i64 * 1000 + fraction_ms)
}

/// Parses seconds (`0.5`) or a duration with units (`1h30m`) into nanoseconds, up to 292 years.
pub(super) fn parse_duration_ns(text: &str) -> Result<i64, String> {
    let ns = match text.parse::<f64>() {
        Ok(seconds) if seconds.abs() * 1e9 < i64::MAX as f64 => Some((seconds * 1e9) as i64),
        Ok(_) => None,
        Err(_) => duration::parse(text).ok().and_then(|span| span.as_nanos().try_into().ok()),
    };
    ns.ok_or_else(|| format!("cannot parse {} to a valid duration", super::excerpt(text)))
}
