//! Formats the values shown in panels.

use std::time::Duration;

use crate::text::{decimals_for_three_figures, format_duration, format_whole_seconds};

const SI_PREFIXES: [&str; 5] = ["", "k", "M", "G", "T"];
const BYTE_UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];

/// Formats a value in its panel's unit.
pub fn format_value(value: f64, unit: &str) -> String {
    if value.is_nan() {
        return "NaN".to_owned();
    }
    if value.is_infinite() {
        return if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    match unit {
        "seconds" => format_signed_seconds(value),
        "bytes" => format_scaled(value, 1024.0, &BYTE_UNITS),
        "bytes_per_second" => format_scaled(value, 1024.0, &BYTE_UNITS) + "/s",
        "ratio" => format!("{:.1} %", value * 100.0),
        "per_second" => format_scaled(value, 1000.0, &SI_PREFIXES) + "/s",
        _ => format_scaled(value, 1000.0, &SI_PREFIXES),
    }
}

/// Formats a finite number of seconds, which may be negative.
fn format_signed_seconds(value: f64) -> String {
    if value == 0.0 {
        return "0 s".to_owned();
    }
    let sign = if value < 0.0 { "-" } else { "" };
    match Duration::try_from_secs_f64(value.abs()) {
        Ok(duration) if duration < Duration::from_secs(600) => {
            format!("{sign}{}", format_duration(duration))
        }
        Ok(duration) => format!("{sign}{}", format_whole_seconds(duration)),
        // The value is too large for a `Duration`.
        Err(_) => format!("{value:.2e} s"),
    }
}

/// Formats `value` in the largest of `units` that fits. Each unit is `base` times the one before.
fn format_scaled(value: f64, base: f64, units: &[&str]) -> String {
    let mut scaled = value;
    let mut unit = 0;
    // Compare the rounded value, so that 999.7 becomes `1.00k` rather than `1000`.
    while scaled.abs().round() >= base && unit + 1 < units.len() {
        scaled /= base;
        unit += 1;
    }
    let is_unscaled_integer = unit == 0 && scaled.fract() == 0.0;
    let decimals = if is_unscaled_integer { 0 } else { decimals_for_three_figures(scaled) };
    // Put a space before a byte unit (`1.50 KiB`), but not before a bare prefix (`1.50k`).
    let gap = if units[unit].len() > 1 || units[unit] == "B" { " " } else { "" };
    format!("{scaled:.decimals$}{gap}{}", units[unit])
}
