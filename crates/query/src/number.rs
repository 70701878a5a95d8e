//! Formats numbers and times as the Prometheus API does, and computes quantiles.

pub use crate::functions::number::{number_text, quantile_of_sorted, sort, write_number};

use std::fmt::Write as _;

/// Appends samples as a list has them, with commas between, until the text has `size` bytes. Returns how many, at least one.
pub fn points(out: &mut String, samples: &[(i64, f64)], size: usize) -> usize {
    for (nth, &(time_ms, value)) in samples.iter().enumerate() {
        if nth > 0 && out.len() >= size {
            return nth;
        }
        out.push_str(if nth > 0 { ",[" } else { "[" });
        seconds(out, time_ms);
        out.push_str(",\"");
        number(out, value);
        out.push_str("\"]");
    }
    samples.len()
}

/// Milliseconds as seconds, with as many digits as there are.
pub fn seconds(out: &mut String, ms: i64) {
    let (whole, rest) = (ms.unsigned_abs() / 1000, ms.unsigned_abs() % 1000);
    out.push_str(if ms < 0 { "-" } else { "" });
    out.push_str(itoa::Buffer::new().format(whole));
    if rest > 0 {
        // Writing to a string does not fail.
        let _ = write!(out, ".{rest:03}");
    }
}

/// A number in the fewest digits that mean it: with an exponent below a millionth and from 1e21 on.
pub fn number(out: &mut String, value: f64) {
    let size = value.abs();
    if !value.is_finite() || size == 0.0 || (1e-6..1e21).contains(&size) {
        return write_number(out, value);
    }
    scientific(out, value);
}

/// A finite number as Go's `%e`, with as many digits as it has.
pub fn scientific(out: &mut String, value: f64) {
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let (sign, exponent) = exponent.strip_prefix('-').map_or(('+', exponent), |rest| ('-', rest));
    // Writing to a string does not fail.
    let _ = write!(out, "{digits}e{sign}{exponent:0>2}");
}
