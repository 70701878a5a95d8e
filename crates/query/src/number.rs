//! Formats numbers and times as the Prometheus API does, and computes quantiles.

pub use crate::functions::number::{number_text, quantile_of_sorted, sort, write_number};

use std::fmt::Write as _;

/// Appends samples as comma-separated `[time,"value"]` pairs, until `out` has at least `target_len`
/// bytes. Returns the number of samples written, which is at least one unless `samples` is empty.
pub fn points(out: &mut String, samples: &[(i64, f64)], target_len: usize) -> usize {
    for (index, &(time_ms, value)) in samples.iter().enumerate() {
        if index > 0 && out.len() >= target_len {
            return index;
        }
        out.push_str(if index > 0 { ",[" } else { "[" });
        seconds(out, time_ms);
        out.push_str(",\"");
        number(out, value);
        out.push_str("\"]");
    }
    samples.len()
}

/// Appends milliseconds as seconds, with three decimals unless the result is a whole number.
pub fn seconds(out: &mut String, ms: i64) {
    let (whole, rest) = (ms.unsigned_abs() / 1000, ms.unsigned_abs() % 1000);
    out.push_str(if ms < 0 { "-" } else { "" });
    out.push_str(itoa::Buffer::new().format(whole));
    if rest > 0 {
        // Writing to a string does not fail.
        let _ = write!(out, ".{rest:03}");
    }
}

/// Appends the shortest representation of a number. It has an exponent if the magnitude is below
/// 1e-6 (except for zero) or at least 1e21.
pub fn number(out: &mut String, value: f64) {
    let magnitude = value.abs();
    if !value.is_finite() || magnitude == 0.0 || (1e-6..1e21).contains(&magnitude) {
        return write_number(out, value);
    }
    scientific(out, value);
}

/// Appends a finite number in Go's `%e` format, with the fewest digits that represent it.
pub fn scientific(out: &mut String, value: f64) {
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let (sign, exponent) = exponent.strip_prefix('-').map_or(('+', exponent), |rest| ('-', rest));
    // Writing to a string does not fail.
    let _ = write!(out, "{digits}e{sign}{exponent:0>2}");
}
