//! Parses times, and converts to the Unix times and milliseconds that queries use.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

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

/// Parses a flag's value as a time, and returns Unix milliseconds.
pub(crate) fn parse_time(text: &str) -> Result<i64, String> {
    let hint =
        "use Unix seconds or milliseconds, now-15m, or a time such as 2026-11-21T18:00+01:00";
    let text = text.trim();
    if let Some(rest) = text.strip_prefix("now") {
        return match rest.trim_start().strip_prefix('-') {
            Some(ago) => Ok(now_ms() - to_ms(crate::text::duration(ago.trim_start())?)),
            None => rest.is_empty().then(now_ms).ok_or_else(|| hint.to_owned()),
        };
    }
    if let Ok(number) = text.parse::<f64>() {
        return match number.abs() {
            2e7..2.1e7 => Err(format!("this could be seconds or a date; {hint}")),
            ..1e11 => Ok((number * 1e3).round() as i64),
            1e11..1e12 => Err(format!("this could be seconds or milliseconds; {hint}")),
            1e12..1e14 => Ok(number.round() as i64),
            _ => Err(hint.to_owned()),
        };
    }
    if crate::text::duration(text).is_ok() {
        return Err(format!("this is a duration; for that long ago, write now-{text}"));
    }

    let invalid = || {
        format!(
            "a time needs both a date and a time of day, and a time zone needs its offset, with no \
             space before it; {hint}"
        )
    };
    let pieces = Pieces::parse(text).map_err(|_| invalid())?;
    let time = pieces.time().filter(|_| pieces.time_zone_annotation().is_none());
    let local = pieces.date().to_datetime(time.ok_or_else(invalid)?);
    let offset = pieces.to_numeric_offset().unwrap_or_else(|| {
        crate::terminal::log_line(format_args!("{text} has no offset, so it is read as UTC"));
        Offset::UTC
    });
    Ok(offset.to_timestamp(local).map_err(|_| hint)?.as_millisecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_forms_of_a_time_agree() {
        for text in [
            "1700000040",
            "1700000040000",
            "2023-11-14T22:14:00.000Z",
            "2023-11-14T22:14Z",
            "2023-11-14 22:14:00",
            "2023-11-14t22:14z",
            "2023-11-14T23:14+01",
            "2023-11-15T03:44:00+05:30",
            "2023-11-14 14:14:00-0800",
        ] {
            assert_eq!(parse_time(text), Ok(1_700_000_040_000), "{text}");
        }
        let (before, parsed) = (now_ms(), parse_time("now-1h30m").unwrap());
        assert!((before..=now_ms()).contains(&(parsed + 5_400_000)));
    }

    #[test]
    fn an_ambiguous_time_is_explained() {
        for (text, reason) in [
            ("170000004000", "could be seconds or milliseconds"),
            ("20m", "now-20m"),
            ("20261231", "seconds or a date"),
            ("17:00", "both a date"),
            ("2023-11-14", "both a date"),
            ("2023-11-14 22:14 IST", "needs its offset"),
            ("2023-11-14T22:14[Asia/Kolkata]", "needs its offset"),
            ("2023-11-14 22:14 UTC+1", "needs its offset"),
            ("2023-11-14 22:14 UTC", "needs its offset"),
            ("2023-11-14 14:14:00 -0800", "no space before it"),
            ("2023-02-30T22:14Z", "use Unix"),
            ("now/d", "use Unix"),
            ("NaN", "use Unix"),
        ] {
            assert!(parse_time(text).unwrap_err().contains(reason), "{text}");
        }
    }
}
