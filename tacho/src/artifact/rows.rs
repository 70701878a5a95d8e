//! Converts a run's metrics to rows, one per metric or one per series.

use std::borrow::Cow;
use std::collections::BTreeMap;

use tachometer::testing::artifact::Run;
use tachometer::{HistogramSnapshot, JsonValue, Kind, Unit};

use crate::terminal::escape;

/// The value in one row.
#[derive(Clone, Debug, PartialEq)]
pub enum Row<'a> {
    /// A counter's total, in the recorded unit.
    Counter(u64),
    FloatCounter(f64),
    /// The minimum and maximum of a gauge or up-down counter across its series.
    GaugeRange(f64, f64),
    Histogram(Cow<'a, HistogramSnapshot>),
}

/// Returns a run's rows by name, with their units.
///
/// The series of a metric are combined into one row: counters are summed and histograms are merged
/// losslessly. For gauges, the row holds the lowest and highest value, because a sum of values such
/// as Raft terms, timestamps or log indices is meaningless.
///
/// With `by_series`, each series gets its own row instead, and info metrics, state sets and the
/// engine's self-monitoring metrics are included.
pub fn rows(run: &Run, by_series: bool) -> BTreeMap<String, (Unit, Row<'_>)> {
    let mut rows: BTreeMap<String, (Unit, Row<'_>)> = BTreeMap::new();
    let families = run.metrics.iter().flat_map(|metrics| &metrics.families);
    for family in families.filter(|family| by_series || !family.name.starts_with("tachometer_")) {
        if matches!(family.kind, Kind::Info | Kind::StateSet) && !by_series {
            continue;
        }
        for series in &family.series {
            let labels: Vec<String> =
                series.labels.iter().map(|(key, value)| format!("{key}={value:?}")).collect();
            let name = if by_series && !labels.is_empty() {
                format!("{}{{{}}}", family.name, labels.join(","))
            } else {
                family.name.clone()
            };
            let name = escape(&name).into_owned();
            let row = match &series.value {
                JsonValue::Counter(count) => Row::Counter(*count),
                JsonValue::FloatCounter(total) => Row::FloatCounter(*total),
                JsonValue::UpDownCounter(count) => Row::GaugeRange(*count as f64, *count as f64),
                JsonValue::Gauge(value) => Row::GaugeRange(*value, *value),
                JsonValue::Histogram(histogram) => Row::Histogram(Cow::Borrowed(histogram)),
                // Skip value types added by later versions.
                _ => continue,
            };
            match rows.get_mut(&name) {
                Some((_, existing)) => merge_into(existing, row),
                None => {
                    rows.insert(name, (family.unit, row));
                }
            }
        }
    }
    rows
}

/// Returns quantile `q` in the recorded unit.
///
/// If the histogram has only explicit buckets (those whose bounds the application chose), the
/// quantile is interpolated as in PromQL, and the maximum (`q` = 1) is `None`.
pub fn quantile(histogram: &HistogramSnapshot, q: f64) -> Option<f64> {
    if let Some(explicit) = histogram.explicit()
        && histogram.max().is_none()
    {
        if q >= 1.0 {
            return None;
        }
        return Some(explicit.quantile(q)? * histogram.unit().divisor() as f64);
    }
    Some(histogram.quantile(q)? as f64)
}

/// Returns `total` per second of `run`.
pub fn per_second(total: f64, run: &Run) -> f64 {
    // The lower bound avoids a division by zero.
    total / run.duration.as_secs_f64().max(1e-9)
}

/// Merges another series of the same metric into its row.
fn merge_into(existing: &mut Row<'_>, row: Row<'_>) {
    match (existing, row) {
        (Row::Counter(total), Row::Counter(value)) => *total = total.saturating_add(value),
        (Row::FloatCounter(total), Row::FloatCounter(value)) => *total += value,
        (Row::GaugeRange(min_value, max_value), Row::GaugeRange(low, high)) => {
            *min_value = min_value.min(low);
            *max_value = max_value.max(high);
        }
        (Row::Histogram(total), Row::Histogram(value)) => {
            // Merging fails only if the precisions differ, which can only happen in a file that was
            // edited by hand. The row then keeps its value.
            let _ = total.to_mut().merge(&value);
        }
        // If the types differ, the row also keeps its value.
        _ => {}
    }
}
