//! Makes the names and labels of other libraries valid in Prometheus.

use super::Labels;
use tachometer_engine::columns::is_histogram;
use tachometer_engine::limits::{MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_NAME_BYTES};
use tachometer_engine::{Kind, Unit};
use tachometer_support::input::text::truncate;

/// Sanitizes a metric name as `metrics-exporter-prometheus` does. A leading digit is replaced by an
/// underscore: `2xx` becomes `_xx`, whereas `sanitize_metric_name` returns `_2xx`.
pub(crate) fn exporter_name(raw: &str) -> String {
    let mut name = sanitize_metric_name(raw);
    if raw.starts_with(|first: char| first.is_ascii_digit()) {
        // Remove the digit, which follows the underscore that `sanitize_metric_name` has prepended.
        name.remove(1);
    }
    name
}

/// Removes a suffix such as `_ms` or `_bytes` from `name`, so that the caller can append the suffix
/// of the exported unit. If `unit` is bytes, only `_bytes` is removed. Otherwise, only a time
/// suffix is removed.
pub(super) fn strip_unit_suffix(name: &str, unit: Unit) -> &str {
    let Some((stem, end)) = name.rsplit_once('_').filter(|(stem, _)| !stem.is_empty()) else {
        return name;
    };
    match (unit, end) {
        (Unit::Bytes, "bytes") => stem,
        (Unit::Bytes, _) => name,
        (_, "seconds" | "secs" | "s" | "milliseconds" | "millis" | "ms") => stem,
        (_, "microseconds" | "micros" | "us" | "nanoseconds" | "ns") => stem,
        _ => name,
    }
}

pub(crate) fn sanitize_metric_name(raw: &str) -> String {
    sanitize_name(raw, &['_', ':'])
}

/// Replaces each character other than ASCII letters, digits and `valid_symbols` with `_`. Prepends
/// `_` to a name that is empty or starts with a digit.
fn sanitize_name(raw: &str, valid_symbols: &[char]) -> String {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || valid_symbols.contains(&c);
    let mut sanitized: String = raw.chars().map(|c| if is_valid(c) { c } else { '_' }).collect();
    if sanitized.chars().next().is_none_or(|first| first.is_ascii_digit()) {
        sanitized.insert(0, '_');
    }
    sanitized
}

/// Sanitizes labels, truncates them to the limits, and sorts them by name. Labels with an empty
/// value are dropped. If two labels end up with the same name, the later value wins.
pub(super) fn sanitize_labels<'a>(
    kind: Kind,
    labels: impl Iterator<Item = (&'a str, &'a str)>,
) -> Labels {
    let mut sanitized = Labels::new();
    for (key, value) in labels.filter(|(_, value)| !value.is_empty()) {
        let mut key = sanitize_name(key, &['_']);
        // Prometheus reserves label names that start with two underscores.
        if key.starts_with("__") {
            key = format!("_{}", key.trim_start_matches('_'));
        }
        // Histograms and summaries add these labels themselves.
        if key == "le" && is_histogram(kind) || key == "quantile" && kind == Kind::Summary {
            key = format!("exported_{key}");
        }
        let key = truncate(&key, MAX_NAME_BYTES);
        let value = truncate(value, MAX_LABEL_VALUE_BYTES).to_owned();
        match sanitized.iter().position(|(other, _)| other == key) {
            Some(index) => sanitized[index].1 = value,
            None if sanitized.len() < MAX_LABELS => sanitized.push((key.to_owned(), value)),
            None => {}
        }
    }
    sanitized.sort_unstable();
    sanitized
}

/// Returns the 32-bit FNV-1a hash of `text`. The hash is the same in every process, so exported
/// names that contain it are stable.
pub(super) fn fingerprint(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unit_suffixes_are_removed() {
        assert_eq!(strip_unit_suffix("latency_ms", Unit::Nanoseconds), "latency");
        assert_eq!(strip_unit_suffix("_s", Unit::Nanoseconds), "_s");
        assert_eq!(strip_unit_suffix("latency_ms", Unit::Bytes), "latency_ms");
    }
}
