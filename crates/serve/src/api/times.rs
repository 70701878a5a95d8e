//! Times and durations as parameters have them: pure functions over text from outside, by the rules of Prometheus's API.

use tachometer_query::{calendar, duration as units};

/// The earliest and the latest time that is taken, in milliseconds since 1970: far enough that no clock shows it, and near
/// enough that windows around it do not overflow.
pub(super) const EARLIEST_MS: i64 = -(1 << 53);
pub(super) const LATEST_MS: i64 = 1 << 53;

/// What Prometheus's clients write for an open beginning and end.
const NO_BEGINNING: &str = "-292273086-05-16T16:47:06Z";
const NO_END: &str = "292277025-08-18T07:12:54.999999999Z";

/// A moment in milliseconds since 1970, from seconds (`1700000000.5`) or RFC 3339 (`2023-11-14T22:13:20Z`);
/// from [`EARLIEST_MS`] to [`LATEST_MS`].
pub(super) fn time(text: &str) -> Result<i64, String> {
    let ms = match text {
        NO_BEGINNING => Some(EARLIEST_MS),
        NO_END => Some(LATEST_MS),
        _ => match text.parse::<f64>() {
            Ok(seconds) => of_seconds(seconds),
            Err(_) => calendar::parse_rfc3339(text),
        },
    };
    let ms = ms.filter(|ms| (EARLIEST_MS..=LATEST_MS).contains(ms));
    ms.ok_or_else(|| format!("cannot parse {} to a valid timestamp", super::shown(text)))
}

fn of_seconds(seconds: f64) -> Option<i64> {
    // Infinity and NaN are no times, and larger ones are beyond the limits anyway.
    if !seconds.is_finite() || seconds.abs() > 1e15 {
        return None;
    }
    let milliseconds = (seconds.fract() * 1000.0).round() as i64;
    Some(seconds.trunc() as i64 * 1000 + milliseconds)
}

/// A duration in nanoseconds, from seconds (`0.5`) or units (`1h30m`); up to 292 years.
pub(super) fn duration(text: &str) -> Result<i64, String> {
    let ns = match text.parse::<f64>() {
        Ok(seconds) => {
            Some(seconds * 1e9).filter(|ns| ns.abs() < i64::MAX as f64).map(|ns| ns as i64)
        }
        Err(_) => {
            let span = units::parse(text).ok();
            span.and_then(|span| i64::try_from(span.as_nanos()).ok())
        }
    };
    ns.ok_or_else(|| format!("cannot parse {} to a valid duration", super::shown(text)))
}
