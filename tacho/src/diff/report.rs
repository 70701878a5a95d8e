//! The differences between two scrapes, and their text.

use std::fmt;

use crate::terminal::escape;
use crate::text::format_integer;

/// The maximum number of values on one line. The line says how many more there are.
const MAX_LISTED: usize = 20;

/// What a difference means for queries. The worst is printed last, where it does not scroll away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    New,
    /// It matters only in some setups, or the scrapes cannot show whether it does.
    Note,
    Changed,
    Gone,
}

impl Verdict {
    fn name(self) -> &'static str {
        match self {
            Verdict::New => "new",
            Verdict::Note => "note",
            Verdict::Changed => "changed",
            Verdict::Gone => "gone",
        }
    }
}

/// The differences of one metric, each with its description.
pub(super) type Findings = Vec<(Verdict, String)>;

/// The differences between two scrapes. It is displayed as a line for each, and a summary.
#[derive(Debug)]
pub struct Report {
    /// Sorted by verdict.
    lines: Findings,
    /// The number of metrics in the old scrape.
    metrics: usize,
}

impl Report {
    pub(super) fn new(mut lines: Findings, metrics: usize) -> Report {
        lines.sort_by_key(|(verdict, _)| *verdict);
        Report { lines, metrics }
    }

    /// Whether there is no difference at all, not even a new series or another spelling of a bound.
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// Whether anything is gone or changed.
    pub fn is_breaking(&self) -> bool {
        self.lines.iter().any(|(verdict, _)| *verdict >= Verdict::Changed)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (verdict, text) in &self.lines {
            writeln!(f, "{:<8} {}", verdict.name(), escape(text))?;
        }
        let metrics = counted(self.metrics, "metric", "metrics");
        if self.is_empty() {
            return writeln!(f, "No difference in {metrics}.");
        }
        if !self.is_breaking() {
            return writeln!(f, "\nNothing is gone or changed in {metrics}.");
        }
        let [gone, changed, new] = [Verdict::Gone, Verdict::Changed, Verdict::New]
            .map(|verdict| self.lines.iter().filter(|line| line.0 == verdict).count() as u64)
            .map(format_integer);
        writeln!(f, "\nDifferences from {metrics}: {gone} gone, {changed} changed, {new} new.")
    }
}

pub(super) fn counted(count: usize, one: &str, many: &str) -> String {
    format!("{} {}", format_integer(count as u64), if count == 1 { one } else { many })
}

/// Joins the texts of the first [`MAX_LISTED`] items.
pub(super) fn list<T>(items: &[T], text: impl Fn(&T) -> String) -> String {
    let listed = Vec::from_iter(items.iter().take(MAX_LISTED).map(text)).join(", ");
    match items.len().saturating_sub(MAX_LISTED) {
        0 => listed,
        more => format!("{listed} and {} more", format_integer(more as u64)),
    }
}

/// Writes a label as in a query.
pub(super) fn label(name: &str, value: &str) -> String {
    format!("{name}=\"{}\"", value.replace('\\', r"\\").replace('"', "\\\""))
}
