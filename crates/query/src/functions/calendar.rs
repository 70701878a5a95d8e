//! The date and time functions, in UTC.

use crate::calendar::civil;
use jiff::civil::DateTime;

/// 100,000 years, in seconds. Timestamps that are further from 1970 than this are out of range.
const MAX_SECONDS: f64 = 100_000.0 * 365.0 * 86_400.0;

/// Extracts a calendar field, such as the month. The arguments are the two results of [`civil`]:
/// the actual year, and a `DateTime` whose fields are correct except for its year.
pub(crate) type Field = fn(i64, DateTime) -> i64;

/// Looks up a date or time function by its PromQL name.
pub(crate) fn from_name(name: &str) -> Option<Field> {
    Some(match name {
        "days_in_month" => |_, time| time.days_in_month().into(),
        "day_of_month" => |_, time| time.day().into(),
        "day_of_week" => |_, time| time.weekday().to_sunday_zero_offset().into(),
        "day_of_year" => |_, time| time.day_of_year().into(),
        "hour" => |_, time| time.hour().into(),
        "minute" => |_, time| time.minute().into(),
        "month" => |_, time| time.month().into(),
        "year" => |year, _| year,
        _ => return None,
    })
}

/// Returns a calendar field of a Unix timestamp, or NaN if the timestamp is out of range.
pub(crate) fn extract(field: Field, seconds: f64) -> f64 {
    if !(-MAX_SECONDS..MAX_SECONDS).contains(&seconds) {
        return f64::NAN;
    }
    let (year, time) = civil(seconds as i64 * 1_000);
    field(year, time) as f64
}
