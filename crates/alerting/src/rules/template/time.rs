//! Times and durations in templates, formatted as by Go's `time` package. All times are UTC.

use super::functions::wrong_type;
use super::value::Value;
use jiff::SignedDuration;
use jiff::civil::{DateTime, date, datetime};
use tachometer_query::number::general;

const SECOND_NS: i64 = 1_000_000_000;
const EPOCH: DateTime = datetime(1970, 1, 1, 0, 0, 0, 0);

/// The default layout for times.
const DEFAULT_LAYOUT: &str = "2006-01-02 15:04:05.999999999 -0700 MST";

/// The elements of a Go time layout. A layout shows how Go's reference time, 2006-01-02 15:04:05
/// -0700, would be written, so `2006` stands for the year, `01` for the month, and so on.
///
/// An element such as `January` is listed before its prefix `Jan`, so that the longer one matches.
const ELEMENTS: [&str; 32] = [
    "January", "Jan", "Monday", "Mon", "MST", "2006", "_2006", "__2", "_2", "002", "01", "02",
    "03", "04", "05", "06", "15", "PM", "pm", "-07:00", "-0700", "-07", "Z07:00", "Z0700", "Z07",
    "1", "2", "3", "4", "5", ".", ",",
];

/// Converts nanoseconds since the Unix epoch to a date and time.
fn civil(ns: i64) -> DateTime {
    EPOCH + SignedDuration::from_nanos(ns)
}

/// Formats the field of a time that one of the layout [`ELEMENTS`] stands for.
fn format_field(time: DateTime, element: &str) -> String {
    let directive = match element {
        "January" => "%B",
        "Jan" => "%b",
        "Monday" => "%A",
        "Mon" => "%a",
        "MST" => "UTC",
        "2006" => "%Y",
        "_2006" => "_%Y",
        "06" => return format!("{:02}", time.year() % 100),
        "002" => "%j",
        "__2" => "%_j",
        "01" => "%m",
        "1" => "%-m",
        "02" => "%d",
        "_2" => "%e",
        "2" => "%-d",
        "15" => "%H",
        "03" => "%I",
        "3" => "%-I",
        "04" => "%M",
        "4" => "%-M",
        "05" => "%S",
        "5" => "%-S",
        "PM" => "%p",
        "pm" => "%P",
        // The remaining elements are zone offsets, which are `Z` or zero in UTC.
        zone if zone.starts_with('Z') => "Z",
        zone => return zone.replace('-', "+").replace('7', "0"),
    };
    time.strftime(directive).to_string()
}

/// Go's `Time.AddDate`, where `amounts` is years, months and days. Days beyond the end of a month
/// carry over into the next month. The result saturates.
fn add_date(ns: i64, amounts: [i64; 3]) -> i64 {
    // Clamp the amounts, and then the year, so that the date arithmetic cannot overflow. Both
    // limits are far beyond the years 1677 to 2262 that the result can represent.
    let [years, months, days] = amounts.map(|amount| amount.clamp(-200_000, 200_000));
    let time = civil(ns);
    let months = i64::from(time.month()) - 1 + months;
    let year = (i64::from(time.year()) + years + months.div_euclid(12)).clamp(0, 9_999);
    let first = date(year as i16, months.rem_euclid(12) as i8 + 1, 1).to_datetime(time.time());
    let days = SignedDuration::from_hours(24 * (i64::from(time.day()) - 1 + days));
    (first.duration_since(EPOCH) + days).as_nanos().clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

/// Go's `Time.Format`.
fn format(ns: i64, layout: &str) -> String {
    let time = civil(ns);
    let mut out = String::new();
    let mut rest = layout;
    while let Some(first) = rest.chars().next() {
        let element = ELEMENTS.iter().find(|element| rest.starts_with(**element)).copied();
        let after = &rest[element.map_or(first.len_utf8(), str::len)..];
        // Look for fractional seconds. `.000` always prints three digits, while `.999` prints up to
        // three and omits trailing zeros.
        let digit = after.chars().next().filter(|digit| matches!(digit, '0' | '9'));
        let count = after.chars().take_while(|c| Some(*c) == digit).count();
        let is_fraction = count > 0 && !after[count..].starts_with(|c: char| c.is_ascii_digit());
        rest = after;
        match element {
            Some("." | ",") if is_fraction => {
                let decimals = format!("{:09}", time.subsec_nanosecond());
                let digits = &decimals[..count.min(9)];
                let digits = if digit == Some('9') { digits.trim_end_matches('0') } else { digits };
                if !digits.is_empty() {
                    out.push(first);
                    out += digits;
                }
                rest = &after[count..];
            }
            // Words that merely start with a layout element, such as `Month` and `Janet`, are
            // literal text.
            Some("Jan" | "Mon") if after.starts_with(|c: char| c.is_ascii_lowercase()) => {
                out += element.unwrap_or_default();
            }
            None | Some("." | ",") => out.push(first),
            Some(element) => out += &format_field(time, element),
        }
    }
    out
}

/// Go's `Time.String`.
pub(crate) fn format_default(ns: i64) -> String {
    format(ns, DEFAULT_LAYOUT)
}

/// Go's `Duration.String`, such as `1h0m3.5s` or `1.5ms`.
pub(crate) fn format_duration(ns: i64) -> String {
    let sign = if ns < 0 { "-" } else { "" };
    let ns = ns.unsigned_abs();
    let in_unit = |unit: u64| ns as f64 / unit as f64;
    let minutes = ns / 60_000_000_000;
    let seconds = (ns % 60_000_000_000) as f64 / 1e9;
    let text = match ns {
        0 => "0s".to_owned(),
        1..1_000 => format!("{ns}ns"),
        1_000..1_000_000 => format!("{}µs", in_unit(1_000)),
        1_000_000..1_000_000_000 => format!("{}ms", in_unit(1_000_000)),
        _ if minutes == 0 => format!("{seconds}s"),
        _ if minutes < 60 => format!("{minutes}m{seconds}s"),
        _ => format!("{}h{}m{seconds}s", minutes / 60, minutes % 60),
    };
    sign.to_owned() + &text
}

/// Converts seconds since the Unix epoch to nanoseconds, truncated to milliseconds as in
/// Prometheus.
pub(crate) fn from_seconds(seconds: f64) -> Result<i64, String> {
    let ns = seconds * 1e9;
    if !ns.is_finite() {
        return Err("value is NaN or Inf".to_owned());
    }
    if ns.abs() >= i64::MAX as f64 {
        let problem = "cannot be represented as a nanoseconds timestamp since it overflows int64";
        return Err(format!("{} {problem}", general(seconds, None)));
    }
    Ok(ns as i64 / 1_000_000 * 1_000_000)
}

/// Calls a method of a time or a duration. Returns `None` if there is no such method.
pub(crate) fn call_method(
    value: &Value,
    name: &str,
    args: &[Value],
) -> Option<Result<Value, String>> {
    let result = match (value, name) {
        (Value::Time(ns), "AddDate") => check_arity(name, args, 3).and_then(|()| {
            let amount = |arg: &Value| match arg {
                Value::Int(amount) => Ok(*amount),
                other => Err(wrong_type("int", other)),
            };
            let amounts = [amount(&args[0])?, amount(&args[1])?, amount(&args[2])?];
            Ok(Value::Time(add_date(*ns, amounts)))
        }),
        (Value::Time(ns), "Add" | "After" | "Before" | "Equal" | "Format" | "Sub") => {
            check_arity(name, args, 1).and_then(|()| unary_method(*ns, name, &args[0]))
        }
        _ => {
            let result = nullary_method(value, name)?;
            check_arity(name, args, 0).map(|()| result)
        }
    };
    Some(result)
}

fn check_arity(name: &str, args: &[Value], expected: usize) -> Result<(), String> {
    if args.len() == expected {
        return Ok(());
    }
    Err(format!("wrong number of args for {name}: want {expected} got {}", args.len()))
}

/// Calls a one-argument method on the time `ns`, which is in nanoseconds since the Unix epoch.
fn unary_method(ns: i64, name: &str, arg: &Value) -> Result<Value, String> {
    match (name, arg) {
        ("Format", Value::Text(layout)) => Ok(Value::Text(format(ns, layout))),
        ("Format", other) => Err(format!("expected string; found {}", other.to_text())),
        ("Add", Value::Duration(span) | Value::DurationPointer(span) | Value::Int(span)) => {
            let overflow = "error calling Add: the result is not between 1677 and 2262";
            Ok(Value::Time(ns.checked_add(*span).ok_or(overflow)?))
        }
        ("Add", other) => Err(wrong_type("time.Duration", other)),
        ("Sub", Value::Time(other)) => Ok(Value::Duration(ns.saturating_sub(*other))),
        ("After", Value::Time(other)) => Ok(Value::Bool(ns > *other)),
        ("Before", Value::Time(other)) => Ok(Value::Bool(ns < *other)),
        ("Equal", Value::Time(other)) => Ok(Value::Bool(ns == *other)),
        (_, other) => Err(wrong_type("time.Time", other)),
    }
}

/// Calls a method that takes no arguments.
fn nullary_method(value: &Value, name: &str) -> Option<Value> {
    Some(match value {
        Value::Time(ns) => {
            let time = civil(*ns);
            let month = time.month();
            let weekday = time.weekday().to_sunday_zero_offset();
            match name {
                "Year" => Value::Int(time.year().into()),
                "Month" => Value::MonthOrWeekday(month.into(), format_field(time, "January")),
                "Day" => Value::Int(time.day().into()),
                "YearDay" => Value::Int(time.day_of_year().into()),
                "Weekday" => Value::MonthOrWeekday(weekday.into(), format_field(time, "Monday")),
                "Hour" => Value::Int(time.hour().into()),
                "Minute" => Value::Int(time.minute().into()),
                "Second" => Value::Int(time.second().into()),
                "Nanosecond" => Value::Int(time.subsec_nanosecond().into()),
                "Unix" => Value::Int(ns.div_euclid(SECOND_NS)),
                "UnixMilli" => Value::Int(ns.div_euclid(1_000_000)),
                "UnixMicro" => Value::Int(ns.div_euclid(1_000)),
                "UnixNano" => Value::Int(*ns),
                "UTC" => Value::Time(*ns),
                "String" => Value::Text(format_default(*ns)),
                _ => return None,
            }
        }
        Value::Duration(ns) | Value::DurationPointer(ns) => match name {
            "Hours" => Value::Float(*ns as f64 / 3.6e12),
            "Minutes" => Value::Float(*ns as f64 / 6e10),
            "Seconds" => Value::Float(*ns as f64 / 1e9),
            "Milliseconds" => Value::Int(ns / 1_000_000),
            "Microseconds" => Value::Int(ns / 1_000),
            "Nanoseconds" => Value::Int(*ns),
            "Abs" => Value::Duration(ns.saturating_abs()),
            "String" => Value::Text(format_duration(*ns)),
            _ => return None,
        },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_field_of_a_layout_is_formatted() {
        let layout = "January Jan Monday Mon MST 2006 _2006 06 002 __2 01 1 02 _2 2 15 03 3 04 4 05 5 PM pm -07:00 Z07 .000";
        // The time is 2001-02-03 04:05:06.007 UTC.
        assert_eq!(
            format(981_173_106_007_000_000, layout),
            "February Feb Saturday Sat UTC 2001 _2001 01 034  34 02 2 03  3 3 04 04 4 05 5 06 6 AM am +00:00 Z .007"
        );
        assert_eq!(format(0, "03 3 4 5 PM"), "12 12 0 0 AM");
        assert_eq!(format_default(-1), "1969-12-31 23:59:59.999999999 +0000 UTC");
        assert_eq!(format(i64::MIN, "2006-01-02 06"), "1677-09-21 77");
        assert_eq!(format(i64::MAX, "2006-01-02 3pm"), "2262-04-11 11pm");
    }

    #[test]
    fn adding_a_date_carries_over_and_saturates() {
        let january_31 = (30 * 86_400 + 1) * SECOND_NS;
        let added = |amounts| format(add_date(january_31, amounts), "2006-01-02 15:04:05");
        assert_eq!(added([0, 1, 0]), "1970-03-03 00:00:01");
        assert_eq!(added([2, 1, 0]), "1972-03-02 00:00:01");
        assert_eq!(added([0, -1, -31]), "1969-11-30 00:00:01");
        assert_eq!(added([10_000, -120_000, 0]), "1970-01-31 00:00:01");
        assert_eq!(add_date(0, [i64::MAX, 0, i64::MIN]), i64::MAX);
        assert_eq!(add_date(0, [i64::MIN, 0, i64::MAX]), i64::MIN);
    }
}
