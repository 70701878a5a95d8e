//! Describes the changes between two snapshots, for assertion messages.

use crate::limits::MAX_TEST_LINES;
use std::fmt;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{HistogramSnapshot, SeriesView, Snapshot, Value};

/// The change of one series between two snapshots.
pub(super) struct SeriesChange {
    pub(super) name: String,
    pub(super) labels: Vec<(String, String)>,
    /// The end of a sentence, such as "increased by 3", or `None` if the series did not change.
    change: Option<String>,
}

/// The increase of a counter.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Increase {
    Integer(u64),
    Float(f64),
}

impl Increase {
    pub(super) fn as_float(self) -> f64 {
        match self {
            Increase::Integer(value) => value as f64,
            Increase::Float(value) => value,
        }
    }

    pub(super) fn equals(self, expected: u64) -> bool {
        match self {
            Increase::Integer(value) => value == expected,
            Increase::Float(value) => value == expected as f64,
        }
    }
}

impl fmt::Display for Increase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Increase::Integer(value) => value.fmt(f),
            Increase::Float(value) => value.fmt(f),
        }
    }
}

/// Formats a histogram's sum in the unit of its recorded values. A float histogram keeps its exact
/// sum in its explicit buckets.
pub(super) fn sum_text(histogram: &HistogramSnapshot) -> String {
    histogram.explicit().map_or(histogram.sum().to_string(), |buckets| buckets.sum().to_string())
}

impl SeriesChange {
    /// Compares `series` with the same series in the snapshot `earlier`.
    pub(super) fn new(earlier: &Snapshot, series: &SeriesView<'_>) -> SeriesChange {
        let change = describe_change(earlier.value_before(series), series.value);
        Self::with_change(series, change)
    }

    fn with_change(series: &SeriesView<'_>, change: Option<String>) -> SeriesChange {
        let name = series.definition.name.clone();
        SeriesChange { name, labels: series.labels.to_vec(), change }
    }
}

/// Describes how a series changed, if it did. `before` is `None` for a new series.
fn describe_change(before: Option<Value<'_>>, now: Value<'_>) -> Option<String> {
    use Value::{Counter, FloatCounter, Gauge, Histogram, UpDownCounter};
    let increased = |by: Increase| (!by.equals(0)).then(|| format!("increased by {by}"));
    let recorded = |values: &HistogramSnapshot| {
        let count = values.count();
        (count > 0).then(|| format!("recorded {count} values with a sum of {}", sum_text(values)))
    };
    match (before, now) {
        // A counter that decreased was reset, so its whole value is its increase.
        (Some(Counter(from)), Counter(to)) if to >= from => increased(Increase::Integer(to - from)),
        (_, Counter(to)) => increased(Increase::Integer(to)),
        (Some(FloatCounter(from)), FloatCounter(to)) if to.to_bits() == from.to_bits() => None,
        (Some(FloatCounter(from)), FloatCounter(to)) if to >= from => {
            increased(Increase::Float(to - from))
        }
        (_, FloatCounter(to)) => increased(Increase::Float(to)),
        (Some(Histogram(from)), Histogram(to)) => recorded(to.since(from).as_ref().unwrap_or(to)),
        (_, Histogram(to)) => recorded(to),
        (Some(UpDownCounter(from)), UpDownCounter(to)) => {
            (from != to).then(|| format!("went from {from} to {to}"))
        }
        (_, UpDownCounter(to)) => (to != 0).then(|| format!("is new, at {to}")),
        (Some(Gauge(from)), Gauge(to)) if from == to || (from.is_nan() && to.is_nan()) => None,
        (Some(Gauge(from)), Gauge(to)) => Some(format!("went from {from} to {to}")),
        (_, Gauge(to)) => (to != 0.0).then(|| format!("is new, at {to}")),
        _ => None,
    }
}

impl fmt::Display for SeriesChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels: Vec<_> = self.labels.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        let change = self.change.as_deref().unwrap_or("did not change");
        write!(f, "{} {change}", series_text(&self.name, &labels))
    }
}

/// Returns all series that changed: first the series in `later`, then the removed series.
pub(super) fn changed_series(earlier: &Snapshot, later: &Snapshot) -> Vec<SeriesChange> {
    let present = later.series().map(|series| SeriesChange::new(earlier, &series));
    let removed = earlier.series().filter(|series| {
        let mut family = later.select(&series.definition.name, &[]);
        !family.any(|other| other.labels == series.labels)
    });
    let removed =
        removed.map(|series| SeriesChange::with_change(&series, Some("was removed".to_owned())));
    present.filter(|series| series.change.is_some()).chain(removed).collect()
}

/// Formats a series as `name{key="value"}`.
pub(super) fn series_text(name: &str, labels: &[(&str, &str)]) -> String {
    let labels: Vec<String> =
        labels.iter().map(|(key, value)| format!("{key}={value:?}")).collect();
    if labels.is_empty() { name.to_owned() } else { format!("{name}{{{}}}", labels.join(",")) }
}

/// Formats up to [`MAX_TEST_LINES`] items as indented lines. A last line gives the number of
/// omitted items.
pub(super) fn format_list(lines: impl Iterator<Item = String>) -> String {
    let mut lines = lines.fuse();
    let mut text: String =
        lines.by_ref().take(MAX_TEST_LINES).map(|line| format!("\n  {line}")).collect();
    match lines.count() {
        0 => {}
        more => text += &format!("\n  and {more} more"),
    }
    text
}

/// Returns the message for a series that does not exist. It lists the existing series, with the
/// most similar name first.
pub(super) fn missing_series_message(
    earlier: &Snapshot,
    later: &Snapshot,
    name: &str,
    labels: &[(&str, &str)],
) -> String {
    let series_name = series_text(name, labels);
    let similarity = |series: &SeriesView<'_>| {
        strsim::normalized_damerau_levenshtein(name, &series.definition.name)
    };
    let mut all: Vec<_> = later.series().map(|series| (similarity(&series), series)).collect();
    // The sort is stable, so the series of one metric stay in label order.
    all.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    let advice = match all.first() {
        None => return format!("there is no {series_name}: no metrics are registered"),
        Some((_, best)) if best.definition.name == name => {
            "the metric exists, but none of its series has these labels.".to_owned()
        }
        // A name that is less than 50% similar is unlikely to be a typo.
        Some((0.5.., best)) => format!("did you mean {}?", best.definition.name),
        Some(_) => "no metric has a similar name.".to_owned(),
    };
    let lines = all.iter().map(|(_, series)| {
        format!("{} ({})", SeriesChange::new(earlier, series), series.definition.kind.name())
    });
    format!("there is no {series_name}: {advice} Available series:{}", format_list(lines))
}
