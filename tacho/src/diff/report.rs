//! The differences between two scrapes, and their text.

use std::fmt;
use std::ops::Range;

use crate::terminal::escape;
use crate::text::format_integer;

/// The maximum number of values on one line. The line says how many more there are.
const MAX_LISTED: usize = 20;
/// The maximum number of lines with one verdict. A further line says how many more there are.
const MAX_LINES: usize = 10_000;
/// The beginning of the names of the metrics that tachometer records about itself.
pub(super) const OWN_PREFIX: &str = "tachometer_";

/// What a difference means for queries. The worst is printed last, where it does not scroll away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    New,
    /// The scrapes cannot show whether it matters.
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
    /// The texts of all lines, one after the other.
    text: String,
    lines: Vec<Line>,
    /// The number of lines in the sections that have ended.
    sorted_lines: usize,
    /// The number of metrics in the old scrape.
    metrics: usize,
    /// The number of tachometer's own metrics that only the new scrape has. They have no lines.
    own_metrics: usize,
    /// The number of differences with each verdict, including those beyond [`MAX_LINES`].
    counts: [usize; 4],
}

/// A line, as positions in the text of its report.
#[derive(Debug)]
struct Line {
    verdict: Verdict,
    subject: Range<usize>,
    end: usize,
}

impl Report {
    pub(super) fn new(metrics: usize, own_metrics: usize) -> Report {
        let (text, lines) = Default::default();
        Report { text, lines, sorted_lines: 0, metrics, own_metrics, counts: [0; 4] }
    }

    /// Adds a line about `subject`. The `description` may be empty.
    pub(super) fn add(&mut self, verdict: Verdict, subject: &str, description: &str) {
        self.counts[verdict as usize] += 1;
        if self.counts[verdict as usize] > MAX_LINES {
            return;
        }
        let start = self.text.len();
        self.text.push_str(subject);
        let subject = start..self.text.len();
        if !description.is_empty() {
            self.text.push_str(": ");
            self.text.push_str(description);
        }
        self.lines.push(Line { verdict, subject, end: self.text.len() });
    }

    /// Sorts the lines since the last call by their subjects, with tachometer's own metrics last.
    /// Among the lines of one verdict, they follow those of earlier sections.
    pub(super) fn end_section(&mut self) {
        let text = self.text.as_bytes();
        self.lines[self.sorted_lines..].sort_by_key(|line| {
            let subject = &text[line.subject.clone()];
            (subject.starts_with(OWN_PREFIX.as_bytes()), subject)
        });
        self.sorted_lines = self.lines.len();
    }

    fn lines_with(&self, verdict: Verdict) -> impl Iterator<Item = &str> {
        let lines = self.lines.iter().filter(move |line| line.verdict == verdict);
        lines.map(|line| &self.text[line.subject.start..line.end])
    }

    /// Whether there is no difference at all, not even a new series, apart from tachometer's own.
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// Whether anything is gone or changed.
    pub fn is_breaking(&self) -> bool {
        self.lines.iter().any(|line| line.verdict >= Verdict::Changed)
    }

    fn write_summary(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let metrics = counted(self.metrics, "metric", "metrics");
        if self.is_empty() {
            return writeln!(f, "No difference in {metrics}.");
        }
        if !self.is_breaking() {
            return writeln!(f, "\nNothing is gone or changed in {metrics}.");
        }
        let [gone, changed, new] = [Verdict::Gone, Verdict::Changed, Verdict::New]
            .map(|verdict| self.counts[verdict as usize] as u64)
            .map(format_integer);
        writeln!(f, "\nDifferences from {metrics}: {gone} gone, {changed} changed, {new} new.")
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Checking the bytes once is much quicker than escaping each line.
        let is_plain = self.text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        for verdict in [Verdict::New, Verdict::Note, Verdict::Changed, Verdict::Gone] {
            let start = format!("{:<8} ", verdict.name());
            for line in self.lines_with(verdict) {
                writeln!(f, "{start}{}", if is_plain { line.into() } else { escape(line) })?;
            }
            if let more @ 1.. = self.counts[verdict as usize].saturating_sub(MAX_LINES) {
                writeln!(f, "{start}and {} more", format_integer(more as u64))?;
            }
        }
        self.write_summary(f)?;
        if self.own_metrics > 0 {
            let count = counted(self.own_metrics, "metric", "metrics");
            writeln!(f, "The new scrape also has {count} about tachometer itself.")?;
        }
        Ok(())
    }
}

pub(super) fn counted(count: usize, one: &str, many: &str) -> String {
    format_integer(count as u64) + " " + if count == 1 { one } else { many }
}

/// Joins the texts of the first [`MAX_LISTED`] items.
pub(super) fn list<T>(items: &[T], text: impl Fn(&T) -> String) -> String {
    let mut listed = items.first().map(&text).unwrap_or_default();
    for item in items.iter().take(MAX_LISTED).skip(1) {
        listed.push_str(", ");
        listed.push_str(&text(item));
    }
    match items.len().saturating_sub(MAX_LISTED) {
        0 => listed,
        more => format!("{listed} and {} more", format_integer(more as u64)),
    }
}

/// Writes a label as in a query.
pub(super) fn label(name: &str, value: &str) -> String {
    if !value.contains(['\\', '"']) {
        return [name, "=\"", value, "\""].concat();
    }
    format!("{name}=\"{}\"", value.replace('\\', r"\\").replace('"', "\\\""))
}
