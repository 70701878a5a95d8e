//! The `humanize` family of template functions.

use super::time;
use super::value::Value;
use tachometer_query::number::general;

/// The number of significant digits in humanized values, as in Go's `%.4g`.
const PRECISION: Option<usize> = Some(4);

/// Converts a number, a duration or a numeric string to a float. A duration becomes seconds.
pub(super) fn to_float(value: &Value) -> Result<f64, String> {
    match value {
        Value::Float(value) => Ok(*value),
        Value::Int(value) => Ok(*value as f64),
        Value::Duration(ns) => Ok(*ns as f64 / 1e9),
        Value::Text(text) => {
            let parsed = text.parse::<f64>();
            parsed.map_err(|_| format!("strconv.ParseFloat: parsing {text:?}: invalid syntax"))
        }
        other => Err(format!("can't convert {} to float", other.type_name())),
    }
}

/// Calls the function `name` of the `humanize` family.
pub(super) fn humanize(name: &str, value: f64) -> Result<String, String> {
    let unscaled = || general(value, PRECISION);
    Ok(match name {
        "humanizePercentage" => format!("{}%", general(value * 100.0, PRECISION)),
        _ if !value.is_finite() => unscaled(),
        "humanize" if value == 0.0 => unscaled(),
        "humanize" => with_si_prefix(value),
        "humanize1024" => {
            scale_down(value, 1024.0, ["ki", "Mi", "Gi", "Ti", "Pi", "Ei", "Zi", "Yi"])
        }
        "humanizeDuration" if value == 0.0 => unscaled() + "s",
        "humanizeDuration" if value.abs() < 1.0 => with_si_prefix(value) + "s",
        "humanizeDuration" => {
            let sign = if value < 0.0 { "-" } else { "" };
            let total_seconds = value.abs() as i64;
            let seconds = total_seconds % 60;
            let minutes = total_seconds / 60 % 60;
            let hours = total_seconds / 3_600 % 24;
            let days = total_seconds / 86_400;
            match (days, hours, minutes) {
                (0, 0, 0) => unscaled() + "s",
                (0, 0, _) => format!("{sign}{minutes}m {seconds}s"),
                (0, ..) => format!("{sign}{hours}h {minutes}m {seconds}s"),
                _ => format!("{sign}{days}d {hours}h {minutes}m {seconds}s"),
            }
        }

        // The only remaining function is `humanizeTimestamp`.
        _ => time::format_default(time::from_seconds(value)?),
    })
}

/// Formats a value with an SI prefix.
fn with_si_prefix(mut value: f64) -> String {
    if value.abs() >= 1.0 {
        return scale_down(value, 1000.0, ["k", "M", "G", "T", "P", "E", "Z", "Y"]);
    }
    let mut prefix = "";
    for next in ["m", "u", "n", "p", "f", "a", "z", "y"] {
        if value.abs() >= 1.0 {
            break;
        }
        prefix = next;
        value *= 1000.0;
    }
    general(value, PRECISION) + prefix
}

/// Divides `value` by `base` until it is less than `base`, and appends the matching prefix.
fn scale_down(mut value: f64, base: f64, prefixes: [&str; 8]) -> String {
    let mut prefix = "";
    for next in prefixes {
        if value.abs() < base {
            break;
        }
        prefix = next;
        value /= base;
    }
    general(value, PRECISION) + prefix
}
