//! Holds the statistics of a response, and writes them as text.

use super::group::STATISTICS;
use crate::api::excerpt;
use crate::api::serialize::{escape_label, number};
use crate::reply::Body;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use tachometer_query::{Labels, QueryError, Request};

/// A longer response is generated while it is sent. It is then written twice, first to compute its
/// length.
const MAX_BUFFERED_BYTES: usize = 4 << 20;
/// The number of lines that are generated at once.
const PART_ROWS: usize = 512;

pub(super) struct Page {
    /// The lines before the first metric.
    comments: String,
    /// The rows of each metric, by its name.
    metrics: BTreeMap<String, Vec<Row>>,
    window_ms: i64,
    /// Whether the name of a statistic is the label `stat` instead of a suffix.
    as_label: bool,
    /// The memory that `metrics` uses.
    bytes: usize,
}

/// The values of [`STATISTICS`] for one group.
struct Row {
    /// The group's labels in the text format, without braces.
    labels: String,
    statistics: [Option<f64>; 7],
}

/// The lines of one statistic for at most [`PART_ROWS`] rows of one metric.
struct Part {
    metric: String,
    /// An index into [`STATISTICS`].
    statistic: usize,
    first_row: usize,
}

impl Page {
    pub(super) fn new(window_ms: i64, as_label: bool, ignored_parameters: &[&str]) -> Page {
        let mut comments = String::new();
        for name in ignored_parameters {
            let _ = writeln!(comments, "# The unknown parameter {} was ignored.", excerpt(name));
        }
        Page { comments, metrics: BTreeMap::new(), window_ms, as_label, bytes: 0 }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn add(&mut self, metric: &str, labels: &Labels, statistics: [Option<f64>; 7]) {
        let row = Row { labels: format_labels(labels, self.as_label), statistics };
        self.bytes += size_of::<Row>() + row.labels.capacity();
        if let Some(rows) = self.metrics.get_mut(metric) {
            rows.push(row);
        } else {
            self.bytes += size_of::<(String, Vec<Row>)>() + metric.len();
            self.metrics.insert(metric.to_owned(), vec![row]);
        }
    }

    /// Returns the body of the response, and the bytes of memory that it holds until it is sent.
    pub(super) fn into_body(self, request: &Request) -> Result<(Body, usize), QueryError> {
        let parts = self.parts();
        let mut text = self.comments.clone();
        let mut length = text.len();
        for part in &parts {
            request.check()?;
            let (previous_len, previous_capacity) = (text.len(), text.capacity());
            self.write(part, &mut text);
            request.charge(text.capacity() - previous_capacity)?;
            length += text.len() - previous_len;
            if length > MAX_BUFFERED_BYTES {
                text.clear();
            }
        }
        if length <= MAX_BUFFERED_BYTES {
            return Ok((Body::from(text), length));
        }

        let bytes = self.bytes;
        let comments = (!self.comments.is_empty()).then(|| self.comments.clone().into_bytes());
        let chunks = parts.into_iter().filter_map(move |part| {
            let mut chunk = String::new();
            self.write(&part, &mut chunk);
            if chunk.is_empty() { None } else { Some(chunk.into_bytes()) }
        });
        Ok((
            Body::Streaming { length, chunks: Box::new(comments.into_iter().chain(chunks)) },
            bytes,
        ))
    }

    /// Lists the parts of the text in order.
    fn parts(&self) -> Vec<Part> {
        let mut parts = Vec::new();
        for (metric, rows) in &self.metrics {
            for statistic in 0..STATISTICS.len() {
                if rows.iter().all(|row| row.statistics[statistic].is_none()) {
                    continue;
                }
                for first_row in (0..rows.len()).step_by(PART_ROWS) {
                    parts.push(Part { metric: metric.clone(), statistic, first_row });
                }
            }
        }
        parts
    }

    fn write(&self, part: &Part, out: &mut String) {
        let (name, statistic) = (part.metric.as_str(), STATISTICS[part.statistic]);
        let seconds = self.window_ms as f64 / 1000.0;
        // Writing to a string does not fail.
        if part.first_row == 0 && !self.as_label {
            let _ =
                writeln!(out, "# HELP {name}_{statistic} {statistic} of {name} over {seconds} s.");
            let _ = writeln!(out, "# TYPE {name}_{statistic} gauge");
        } else if part.first_row == 0 && part.statistic == 0 {
            // Every row has the first statistic, so this part begins the metric.
            let _ = writeln!(out, "# HELP {name} Statistics of {name} over {seconds} s.");
            let _ = writeln!(out, "# TYPE {name} gauge");
        }
        for row in self.metrics[name][part.first_row..].iter().take(PART_ROWS) {
            let Some(value) = row.statistics[part.statistic] else { continue };
            let labels = row.labels.as_str();
            match (self.as_label, labels.is_empty()) {
                (true, true) => out.extend([name, "{stat=\"", statistic, "\"} "]),
                (true, false) => out.extend([name, "{", labels, ",stat=\"", statistic, "\"} "]),
                (false, true) => out.extend([name, "_", statistic, " "]),
                (false, false) => out.extend([name, "_", statistic, "{", labels, "} "]),
            }
            number(out, value);
            out.push('\n');
        }
    }
}

/// Formats labels for the text format, without braces. With `frees_stat`, a label `stat` is renamed as
/// a scraper would rename it.
fn format_labels(labels: &Labels, frees_stat: bool) -> String {
    let mut text = String::new();
    for (name, value) in labels.iter() {
        if !text.is_empty() {
            text.push(',');
        }
        if frees_stat && name.trim_start_matches("exported_") == "stat" {
            text.push_str("exported_");
        }
        text.extend([name, "=\"", escape_label(value).as_str(), "\""]);
    }
    text
}
