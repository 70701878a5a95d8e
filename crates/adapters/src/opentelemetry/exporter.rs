//! The names and default bounds that OpenTelemetry's SDK and Prometheus exporter give to
//! instruments. `tests/it/opentelemetry_compat.rs` compares them with those of the real exporter.

use crate::registrar::sanitize::sanitize_metric_name;
use tachometer_engine::Kind;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::limits::MAX_ADAPTER_BUCKETS;
use tachometer_engine::naming::check_float_bounds;

/// The bounds of a histogram that states none, whatever its unit.
pub(super) const DEFAULT_BOUNDS: &[f64] =
    &[0.0, 5.0, 10.0, 25.0, 50.0, 75.0, 100.0, 250.0, 500.0, 750.0, 1e3, 2.5e3, 5e3, 7.5e3, 1e4];

/// Returns the exported name of an instrument. Like the exporter, this appends each suffix even if
/// the name already ends in it.
pub(super) fn metric_name(kind: Kind, name: &str, unit: &str) -> String {
    let mut words = Vec::new();
    match unit.split_once('/') {
        None => words.extend(time_word(unit).or(quantity_word(unit))),
        Some((amount, period)) => {
            if let Some(period) = period_word(period) {
                // A rate of time or of plain numbers, such as `1/s`, is just "per second".
                words.extend(quantity_word(amount).filter(|_| amount != "1"));
                words.extend(["per", period]);
            }
        }
    }
    if matches!(kind, Kind::Counter | Kind::FloatCounter) {
        words.push("total");
    }
    let stem = sanitize_metric_name(name);
    words.insert(0, &stem);
    words.join("_")
}

/// Returns `bounds` if they are valid. Otherwise logs a warning.
pub(super) fn valid_bounds<'a>(name: &str, bounds: &'a [f64]) -> &'a [f64] {
    match check_float_bounds(bounds, name, MAX_ADAPTER_BUCKETS) {
        Ok(()) => bounds,
        Err(error) => {
            log_message(Level::Warn, format_args!("{error}; using the default bounds"));
            DEFAULT_BOUNDS
        }
    }
}

fn time_word(unit: &str) -> Option<&'static str> {
    Some(match unit {
        "ns" => "nanoseconds",
        "us" => "microseconds",
        "ms" => "milliseconds",
        "s" => "seconds",
        "min" => "minutes",
        "h" => "hours",
        "d" => "days",
        _ => return None,
    })
}

fn quantity_word(unit: &str) -> Option<&'static str> {
    Some(match unit {
        "1" => "ratio",
        "%" => "percent",
        "By" | "B" => "bytes",
        "KBy" | "KB" => "kilobytes",
        "MBy" | "MB" => "megabytes",
        "GBy" | "GB" => "gigabytes",
        "TBy" | "TB" => "terabytes",
        "KiBy" => "kibibytes",
        "MiBy" => "mebibytes",
        "GiBy" => "gibibytes",
        "TiBy" => "tibibytes",
        "A" => "amperes",
        "Cel" => "celsius",
        "g" => "grams",
        "Hz" => "hertz",
        "J" => "joules",
        "m" => "meters",
        "V" => "volts",
        "W" => "watts",
        _ => return None,
    })
}

/// The word for what follows the `/` of a rate.
fn period_word(unit: &str) -> Option<&'static str> {
    Some(match unit {
        "s" => "second",
        "m" => "minute",
        "h" => "hour",
        "d" => "day",
        "w" => "week",
        "mo" => "month",
        "y" => "year",
        _ => return None,
    })
}
