//! Parses `inventory.txt`, which lists the metrics that the bundles must provide, one per line.
//!
//! A line has a system, an area, a type, a name and any labels. A label may list its values:
//!
//! ```text
//! raft elections C raft_elections_total result=won|lost
//! ```

use std::collections::BTreeMap;
use std::sync::LazyLock;
use tachometer::Kind;

pub struct Line {
    /// The line itself, for messages.
    pub text: &'static str,
    /// `C` for a counter, `G` for a gauge or an up-down counter, and `H` for a histogram.
    pub kind: &'static str,
    pub name: &'static str,
    /// The fixed values of each label. The list is empty if any value is allowed.
    pub labels: BTreeMap<&'static str, Vec<&'static str>>,
}

impl Line {
    /// Returns whether `kind` matches the line's metric type.
    pub fn has_kind(&self, kind: Kind) -> bool {
        match self.kind {
            "C" => kind == Kind::Counter,
            "G" => matches!(kind, Kind::Gauge | Kind::UpDownCounter),
            "H" => kind == Kind::Histogram,
            other => panic!("{}: unknown type {other}", self.text),
        }
    }
}

/// Parses every line of the inventory that is not a comment.
pub fn lines() -> Vec<Line> {
    let lines = include_str!("inventory.txt").lines().filter(|line| !line.starts_with('#'));
    let parsed = lines.map(|text| {
        // Skip the system and the area.
        let mut parts = text.split(' ').skip(2);
        let (kind, name) = (parts.next().unwrap(), parts.next().unwrap());
        let parse_label = |part: &'static str| match part.split_once('=') {
            Some((label, values)) => (label, values.split('|').collect()),
            None => (part, Vec::new()),
        };
        Line { text, kind, name, labels: parts.map(parse_label).collect() }
    });
    parsed.collect()
}

/// Returns the fixed values that the inventory lists for a label of a series.
pub fn listed_values(name: &str, label: &str) -> Vec<String> {
    static LINES: LazyLock<Vec<Line>> = LazyLock::new(lines);
    let line = LINES.iter().find(|line| line.name == name);
    let values = line.and_then(|line| line.labels.get(label));
    values.into_iter().flatten().map(|value| (*value).to_owned()).collect()
}
