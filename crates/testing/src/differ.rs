//! Describes in words what changed between two snapshots.

use std::fmt;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{HistogramSnapshot, SeriesView, Snapshot, Value};
use tachometer_limits::MAX_TEST_LINES;

/// What a series did between two snapshots.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Changed {
    pub(super) name: String,
    pub(super) labels: Vec<(String, String)>,
    did: Did,
}

#[derive(Clone, Debug, PartialEq)]
enum Did {
    Nothing,
    /// A counter rose by so much.
    Rose(Increase),
    /// From, if it was there, to.
    Went(Option<String>, String),
    /// A histogram recorded so many values that add up to so much.
    Counted(u64, String),
    /// The series was there, and is no more.
    Gone,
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

/// The sum of a histogram as its values were recorded.
pub(super) fn sum_text(histogram: &HistogramSnapshot) -> String {
    histogram.explicit().map_or(histogram.sum().to_string(), |buckets| buckets.sum().to_string())
}

impl Changed {
    pub(super) fn of(earlier: &Snapshot, series: &SeriesView<'_>) -> Changed {
        let did = match (series.value, earlier.same(series)) {
            (Value::Counter(now), then) => {
                let then = if let Some(Value::Counter(then)) = then { then } else { 0 };
                match now.checked_sub(then).unwrap_or(now) {
                    0 => Did::Nothing,
                    rise => Did::Rose(Increase::Integer(rise)),
                }
            }
            (Value::FloatCounter(now), then) => {
                let then = if let Some(Value::FloatCounter(then)) = then { then } else { 0.0 };
                let rise = if now >= then { now - then } else { now };
                let is_same = rise == 0.0 || now.to_bits() == then.to_bits();
                if is_same { Did::Nothing } else { Did::Rose(Increase::Float(rise)) }
            }
            (Value::Histogram(now), then) => {
                let since = match then {
                    Some(Value::Histogram(then)) => now.since(then).ok(),
                    _ => None,
                };
                let since = since.as_ref().unwrap_or(now);
                match since.count() {
                    0 => Did::Nothing,
                    count => Did::Counted(count, sum_text(since)),
                }
            }
            (Value::UpDownCounter(now), then) => {
                let then =
                    if let Some(Value::UpDownCounter(then)) = then { Some(then) } else { None };
                went(then.unwrap_or(0) == now, then.map(|then| then.to_string()), now.to_string())
            }
            (Value::Gauge(now), then) => {
                let then = if let Some(Value::Gauge(then)) = then { Some(then) } else { None };
                let before = then.unwrap_or(0.0);
                let same = before == now || (before.is_nan() && now.is_nan());
                went(same, then.map(|then| then.to_string()), now.to_string())
            }
            _ => Did::Nothing,
        };
        Changed { name: series.definition.name.clone(), labels: series.labels.to_vec(), did }
    }
}

fn went(same: bool, from: Option<String>, to: String) -> Did {
    if same { Did::Nothing } else { Did::Went(from, to) }
}

impl fmt::Display for Changed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels: Vec<_> = self.labels.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        f.write_str(&series_text(&self.name, &labels))?;
        match &self.did {
            Did::Nothing => f.write_str(" did not change"),
            Did::Rose(by) => write!(f, " increased by {by}"),
            Did::Went(Some(from), to) => write!(f, " went from {from} to {to}"),
            Did::Went(None, to) => write!(f, " is new, at {to}"),
            Did::Counted(count, sum) => write!(f, " recorded {count} values with a sum of {sum}"),
            Did::Gone => f.write_str(" went"),
        }
    }
}

/// All series that changed, by name and labels.
pub(super) fn changed(earlier: &Snapshot, later: &Snapshot) -> Vec<Changed> {
    let there = later.series().map(|series| Changed::of(earlier, &series));
    let mut all: Vec<Changed> = there.filter(|one| one.did != Did::Nothing).collect();
    let gone = earlier.series().filter(|series| {
        let mut same = later.select(&series.definition.name, &[]);
        !same.any(|other| other.labels == series.labels)
    });
    all.extend(gone.map(|series| {
        let (name, labels) = (series.definition.name.clone(), series.labels.to_vec());
        Changed { name, labels, did: Did::Gone }
    }));
    all
}

/// `name{key="value"}`, as on a page.
pub(super) fn series_text(name: &str, labels: &[(&str, &str)]) -> String {
    let labels: Vec<String> =
        labels.iter().map(|(key, value)| format!("{key}={value:?}")).collect();
    if labels.is_empty() { name.to_owned() } else { format!("{name}{{{}}}", labels.join(",")) }
}

/// Each on a line of its own, at most [`MAX_TEST_LINES`].
pub(super) fn list(lines: impl Iterator<Item = String>) -> String {
    let mut lines = lines.fuse();
    let mut text: String =
        lines.by_ref().take(MAX_TEST_LINES).map(|line| format!("\n  {line}")).collect();
    match lines.count() {
        0 => {}
        more => text += &format!("\n  and {more} more"),
    }
    text
}

/// The message for a series that does not exist: lists those that do, the nearest name first.
pub(super) fn missing(
    earlier: &Snapshot,
    later: &Snapshot,
    name: &str,
    labels: &[(&str, &str)],
) -> String {
    let what = series_text(name, labels);
    let described = |series: SeriesView<'_>| {
        let (other, kind) = (&series.definition.name, series.definition.kind.name());
        let alike = strsim::normalized_damerau_levenshtein(name, other);
        let line = format!("{} ({kind})", Changed::of(earlier, &series));
        (other == name, alike, other.clone(), line)
    };
    let mut all: Vec<(bool, f64, String, String)> = later.series().map(described).collect();
    // Stable: series of one name stay in the order of their labels.
    all.sort_by(|a, b| b.0.cmp(&a.0).then(b.1.total_cmp(&a.1)));
    let advice = match all.first() {
        None => return format!("there is no {what}: no metrics are registered"),
        Some((true, ..)) => {
            "the metric exists, but none of its series has these labels.".to_owned()
        }
        // A name that is less than half alike is no typing error.
        Some((false, alike, nearest, _)) if *alike >= 0.5 => format!("did you mean {nearest}?"),
        Some(_) => "no metric has a similar name.".to_owned(),
    };
    let lines = all.into_iter().map(|(_, _, _, line)| line);
    format!("there is no {what}: {advice} Available series:{}", list(lines))
}
