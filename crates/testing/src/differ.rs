//! Describes the changes between two snapshots, for assertion messages.

use std::fmt;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{HistogramSnapshot, SeriesView, Snapshot, Value};
use tachometer_support::limits::MAX_TEST_LINES;

/// The change of one series between two snapshots.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct SeriesChange {
    pub(super) name: String,
    pub(super) labels: Vec<(String, String)>,
    change: Change,
}

#[derive(Clone, Debug, PartialEq)]
enum Change {
    Unchanged,
    /// A counter increased.
    Increased(Increase),
    /// A gauge or up-down counter has a new value. `from` is `None` for a new series.
    Set {
        from: Option<String>,
        to: String,
    },
    /// A histogram recorded values.
    Recorded {
        count: u64,
        sum: String,
    },
    /// The series no longer exists.
    Removed,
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

/// Formats a histogram's sum in the unit of its recorded values.
pub(super) fn sum_text(histogram: &HistogramSnapshot) -> String {
    histogram.explicit().map_or(histogram.sum().to_string(), |buckets| buckets.sum().to_string())
}

impl SeriesChange {
    pub(super) fn new(earlier: &Snapshot, series: &SeriesView<'_>) -> SeriesChange {
        let change = match (series.value, earlier.same(series)) {
            (Value::Counter(current), previous) => {
                let previous = if let Some(Value::Counter(value)) = previous { value } else { 0 };
                match current.checked_sub(previous).unwrap_or(current) {
                    0 => Change::Unchanged,
                    increase => Change::Increased(Increase::Integer(increase)),
                }
            }
            (Value::FloatCounter(current), previous) => {
                let previous =
                    if let Some(Value::FloatCounter(value)) = previous { value } else { 0.0 };
                let increase = if current >= previous { current - previous } else { current };
                let is_same = increase == 0.0 || current.to_bits() == previous.to_bits();
                if is_same {
                    Change::Unchanged
                } else {
                    Change::Increased(Increase::Float(increase))
                }
            }
            (Value::Histogram(current), previous) => {
                let since = match previous {
                    Some(Value::Histogram(previous)) => current.since(previous).ok(),
                    _ => None,
                };
                let since = since.as_ref().unwrap_or(current);
                match since.count() {
                    0 => Change::Unchanged,
                    count => Change::Recorded { count, sum: sum_text(since) },
                }
            }
            (Value::UpDownCounter(current), previous) => {
                let previous = if let Some(Value::UpDownCounter(value)) = previous {
                    Some(value)
                } else {
                    None
                };
                value_change(
                    previous.unwrap_or(0) == current,
                    previous.map(|value| value.to_string()),
                    current.to_string(),
                )
            }
            (Value::Gauge(current), previous) => {
                let previous =
                    if let Some(Value::Gauge(value)) = previous { Some(value) } else { None };
                let before = previous.unwrap_or(0.0);
                let is_same = before == current || (before.is_nan() && current.is_nan());
                value_change(is_same, previous.map(|value| value.to_string()), current.to_string())
            }
            _ => Change::Unchanged,
        };
        SeriesChange {
            name: series.definition.name.clone(),
            labels: series.labels.to_vec(),
            change,
        }
    }
}

fn value_change(is_same: bool, from: Option<String>, to: String) -> Change {
    if is_same { Change::Unchanged } else { Change::Set { from, to } }
}

impl fmt::Display for SeriesChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels: Vec<_> = self.labels.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        f.write_str(&series_text(&self.name, &labels))?;
        match &self.change {
            Change::Unchanged => f.write_str(" did not change"),
            Change::Increased(by) => write!(f, " increased by {by}"),
            Change::Set { from: Some(from), to } => write!(f, " went from {from} to {to}"),
            Change::Set { from: None, to } => write!(f, " is new, at {to}"),
            Change::Recorded { count, sum } => {
                write!(f, " recorded {count} values with a sum of {sum}")
            }
            Change::Removed => f.write_str(" was removed"),
        }
    }
}

/// Returns all series that changed: first those in `later`, then the removed ones.
pub(super) fn changed_series(earlier: &Snapshot, later: &Snapshot) -> Vec<SeriesChange> {
    let present = later.series().map(|series| SeriesChange::new(earlier, &series));
    let mut all: Vec<SeriesChange> =
        present.filter(|series| series.change != Change::Unchanged).collect();
    let removed = earlier.series().filter(|series| {
        let mut family = later.select(&series.definition.name, &[]);
        !family.any(|other| other.labels == series.labels)
    });
    all.extend(removed.map(|series| {
        let (name, labels) = (series.definition.name.clone(), series.labels.to_vec());
        SeriesChange { name, labels, change: Change::Removed }
    }));
    all
}

/// Formats a series as `name{key="value"}`.
pub(super) fn series_text(name: &str, labels: &[(&str, &str)]) -> String {
    let labels: Vec<String> =
        labels.iter().map(|(key, value)| format!("{key}={value:?}")).collect();
    if labels.is_empty() { name.to_owned() } else { format!("{name}{{{}}}", labels.join(",")) }
}

/// Formats up to [`MAX_TEST_LINES`] items as indented lines, and counts the rest.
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

/// An existing series to suggest for a missing one, with the similarity of their names.
struct Suggestion {
    /// Whether the name is the requested one, so that only the labels differ.
    is_exact: bool,
    similarity: f64,
    name: String,
    line: String,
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
    let describe = |series: SeriesView<'_>| {
        let (other, kind) = (&series.definition.name, series.definition.kind.name());
        let similarity = strsim::normalized_damerau_levenshtein(name, other);
        let line = format!("{} ({kind})", SeriesChange::new(earlier, &series));
        Suggestion { is_exact: other == name, similarity, name: other.clone(), line }
    };
    let mut all: Vec<Suggestion> = later.series().map(describe).collect();
    // The sort is stable, so the series of one metric stay in label order.
    all.sort_by(|a, b| b.is_exact.cmp(&a.is_exact).then(b.similarity.total_cmp(&a.similarity)));
    let advice = match all.first() {
        None => return format!("there is no {series_name}: no metrics are registered"),
        Some(best) if best.is_exact => {
            "the metric exists, but none of its series has these labels.".to_owned()
        }
        // A name that is less than 50% similar is unlikely to be a typo.
        Some(best) if best.similarity >= 0.5 => format!("did you mean {}?", best.name),
        Some(_) => "no metric has a similar name.".to_owned(),
    };
    let lines = all.into_iter().map(|suggestion| suggestion.line);
    format!("there is no {series_name}: {advice} Available series:{}", format_list(lines))
}
