//! Formats numbers, times and bucket bounds as the Prometheus API does, and computes quantiles.

pub use crate::functions::number::{quantile_of_sorted, sort};

use crate::Bucket;
use std::fmt::Write as _;

/// Appends samples as comma-separated `[time,"value"]` pairs, until `out` has at least `target_len`
/// bytes. Returns the number of samples written, which is at least one unless `samples` is empty.
pub fn write_points(out: &mut String, samples: &[(i64, f64)], target_len: usize) -> usize {
    for (index, &(time_ms, value)) in samples.iter().enumerate() {
        if index > 0 && out.len() >= target_len {
            return index;
        }
        out.push_str(if index > 0 { ",[" } else { "[" });
        write_seconds(out, time_ms);
        out.push_str(",\"");
        number(out, value);
        out.push_str("\"]");
    }
    samples.len()
}

/// Returns Prometheus's code for which bounds of a bucket are inclusive: 0 for the upper (positive
/// buckets), 1 for the lower (negative buckets), and 3 for both (the bucket around zero, or a
/// bucket whose bounds are equal).
pub fn boundary_rule(bucket: &Bucket) -> u64 {
    match (bucket.lower, bucket.upper) {
        (lower, upper) if lower == upper => 3,
        (lower, _) if lower >= 0.0 => 0,
        (_, upper) if upper <= 0.0 => 1,
        _ => 3,
    }
}

/// Appends milliseconds as seconds: 1500 becomes `1.500`, and 2000 becomes `2`.
pub fn write_seconds(out: &mut String, ms: i64) {
    let (whole, rest) = (ms.unsigned_abs() / 1000, ms.unsigned_abs() % 1000);
    out.push_str(if ms < 0 { "-" } else { "" });
    out.push_str(itoa::Buffer::new().format(whole));
    if rest > 0 {
        // Writing to a string does not fail.
        let _ = write!(out, ".{rest:03}");
    }
}

/// Appends the shortest representation of a number. An exponent is used if the magnitude is nonzero
/// and below 1e-6, or is at least 1e21.
pub fn number(out: &mut String, value: f64) {
    let magnitude = value.abs();
    if !value.is_finite() || magnitude == 0.0 || (1e-6..1e21).contains(&magnitude) {
        return write_number(out, value);
    }
    write_scientific(out, value);
}

/// Formats a number like Go's `'f'` format, which has no exponent. The result is `+Inf`, `-Inf`,
/// `NaN`, or the shortest decimal that parses back to the same value.
pub fn number_text(value: f64) -> String {
    let mut text = String::new();
    write_number(&mut text, value);
    text
}

/// Appends a number in the format of [`number_text`].
pub fn write_number(out: &mut String, value: f64) {
    let whole = value as i64;
    // Writing to a string does not fail.
    let _ = match value {
        f64::INFINITY => write!(out, "+Inf"),
        f64::NEG_INFINITY => write!(out, "-Inf"),
        // Most values are integers, which are much faster to format. Zero is excluded because it
        // must keep its sign, and values of 2^53 or more are excluded because their shortest form
        // can have fewer significant digits than the integer.
        _ if whole as f64 == value && whole != 0 && whole.unsigned_abs() < 1 << 53 => {
            out.push_str(itoa::Buffer::new().format(whole));
            Ok(())
        }
        _ => write!(out, "{value}"),
    };
}

/// Appends a finite number in Go's `%e` format, with the fewest digits that represent it.
pub fn write_scientific(out: &mut String, value: f64) {
    let exponent = write_mantissa(out, value, None);
    write_exponent(out, exponent);
}

/// Formats a finite number like Go's `%e`, with `decimals` digits after the point.
pub fn with_exponent(value: f64, decimals: usize) -> String {
    let mut text = String::new();
    let exponent = write_mantissa(&mut text, value, Some(decimals));
    write_exponent(&mut text, exponent);
    text
}

/// Formats a number like Go's `%g`, with at most `precision` significant digits. Scientific
/// notation is used if the exponent is below -4, or is at least the precision.
///
/// If `precision` is `None`, uses the fewest digits that identify the value. Scientific notation is
/// then used if the exponent is below -4, or is at least 6.
pub fn general(value: f64, precision: Option<usize>) -> String {
    let digits = precision.map(|precision| precision.max(1));
    let mut text = String::new();
    let exponent = write_mantissa(&mut text, value, digits.map(|digits| digits - 1));
    if exponent < -4 || exponent >= digits.unwrap_or(6) as i32 {
        trim_zeros(&mut text);
        write_exponent(&mut text, exponent);
        return text;
    }

    text.clear();
    match digits {
        Some(digits) if value.is_finite() => {
            let decimals = (digits as i32 - 1 - exponent) as usize;
            let _ = write!(text, "{value:.decimals$}");
            trim_zeros(&mut text);
        }
        _ => write_number(&mut text, value),
    }
    text
}

/// Appends the mantissa of `value` in scientific notation, and returns the exponent. The exponent
/// is 0 if the value is not finite.
fn write_mantissa(out: &mut String, value: f64, decimals: Option<usize>) -> i32 {
    let start = out.len();
    let _ = match decimals {
        Some(decimals) => write!(out, "{value:.decimals$e}"),
        None => write!(out, "{value:e}"),
    };
    let Some((mantissa, exponent)) = out[start..].split_once('e') else { return 0 };
    let exponent = exponent.parse().unwrap_or(0);
    out.truncate(start + mantissa.len());
    exponent
}

/// Appends an exponent as Go does, with a sign and at least two digits.
fn write_exponent(out: &mut String, exponent: i32) {
    let _ = write!(out, "e{exponent:+03}");
}

/// Removes trailing zeros from the fractional part.
fn trim_zeros(text: &mut String) {
    if text.contains('.') {
        text.truncate(text.trim_end_matches('0').trim_end_matches('.').len());
    }
}
