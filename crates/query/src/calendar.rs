//! Dates in UTC and RFC 3339 timestamps. Times are milliseconds since the Unix epoch.

use jiff::SignedDuration;
use jiff::civil::{DateTime, Time, datetime};

const EPOCH: DateTime = datetime(1970, 1, 1, 0, 0, 0, 0);
/// The length of 400 years, which have 146,097 days. After that time the Gregorian calendar
/// repeats, including the days of the week.
const CYCLE_MS: i64 = 146_097 * 86_400_000;

/// Converts a time to its year and its calendar date and time.
///
/// PromQL accepts times beyond the ±9999 years that jiff supports. The `DateTime` is therefore
/// shifted by a multiple of 400 years, which changes only its year. The true year is returned
/// separately.
pub(crate) fn civil(time_ms: i64) -> (i64, DateTime) {
    let within_cycle = EPOCH + SignedDuration::from_millis(time_ms.rem_euclid(CYCLE_MS));
    (i64::from(within_cycle.year()) + 400 * time_ms.div_euclid(CYCLE_MS), within_cycle)
}

/// Formats a time with three decimals: `2023-11-14T22:13:20.500Z`.
pub fn rfc3339_millis(time_ms: i64) -> String {
    let (year, time) = civil(time_ms);
    format!("{year:04}-{:02}-{:02}T{:.3}Z", time.month(), time.day(), time.time())
}

/// Formats a time with as many decimals as it needs: `2023-11-14T22:13:20.5Z`.
pub fn rfc3339(time_ms: i64) -> String {
    let text = rfc3339_millis(time_ms);
    text.trim_end_matches('Z').trim_end_matches('0').trim_end_matches('.').to_owned() + "Z"
}

/// Parses a time with any offset and any number of decimals, truncated to milliseconds.
pub fn parse_rfc3339(text: &str) -> Option<i64> {
    // Check the format here, because jiff also accepts leap seconds and other forms of ISO 8601,
    // which Prometheus rejects. The date and the time, up to the whole seconds, take 19 bytes.
    let (local, rest) = text.split_at_checked(19)?;
    let (decimals, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let decimals = if decimals.is_empty() { "0" } else { decimals.strip_prefix('.')? };
    let is_number = !decimals.is_empty() && decimals.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number || !matches_pattern(local, "9999-99-99T99:99:59") {
        return None;
    }
    let offset = match zone.split_at(1) {
        ("Z", "") => SignedDuration::ZERO,
        (sign @ ("+" | "-"), offset) if matches_pattern(offset, "99:99") => {
            let offset = offset.parse::<Time>().ok()?.duration_since(Time::midnight());
            if sign == "-" { -offset } else { offset }
        }
        _ => return None,
    };
    let local: DateTime = format!("{local}.{decimals:.3}").parse().ok()?;
    (local.duration_since(EPOCH) - offset).as_millis().try_into().ok()
}

/// Returns whether `text` matches `pattern`, in which a digit is an upper limit: `5` matches `0` to
/// `5`. Any other character matches only itself.
fn matches_pattern(text: &str, pattern: &str) -> bool {
    let matches = |(byte, expected): (u8, u8)| {
        byte == expected || (expected.is_ascii_digit() && (b'0'..expected).contains(&byte))
    };
    text.len() == pattern.len() && text.bytes().zip(pattern.bytes()).all(matches)
}
