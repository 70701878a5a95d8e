//! `/metrics/aggregated`: statistics of each series over a recent window, in the Prometheus text
//! format 0.0.4.
//!
//! Each metric produces seven gauges: `…_avg`, `…_min`, `…_max`, `…_sum`, `…_p50`, `…_p95` and
//! `…_p99`. With `stat=label`, it produces one gauge of its own name, with the label `stat`.
//!
//! | Series | The statistics describe |
//! |---|---|
//! | floats | The samples in the window, selected as in `avg_over_time`. |
//! | histograms | The values recorded in the window. The minimum and maximum are the bounds of the outermost buckets, and are omitted if the application chose the bucket bounds (explicit buckets). |
//! | counters (by metadata or a `_total` suffix) | The per-second rates between consecutive samples. `…_sum` is the total increase. |
//!
//! A decrease in a counter is a reset to zero. With `by=label`, series that have the same value of
//! that label are pooled. Series without samples in the window are omitted.

use super::parameters::{duration_ns, time};
use super::serialize::{escape_label, number, response_too_large};
use super::{ApiError, Form, excerpt};
use std::collections::{BTreeMap, HashSet};
use std::fmt::Write as _;
use tachometer_query::current::charge;
use tachometer_query::number::{quantile_of_sorted, sort};
use tachometer_query::{
    Content, Distribution, Labels, Layout, QueryError, Request, Source, is_label_name, is_stale,
};
use tachometer_support::limits::{DEFAULT_AGGREGATION_WINDOW, MAX_HTTP_ANSWER_BYTES};

const STATISTICS: [&str; 7] = ["avg", "min", "max", "sum", "p50", "p95", "p99"];
const QUANTILES: [f64; 3] = [0.5, 0.95, 0.99];

/// Returns the response text. `now_ms` is the default end of the window.
pub(super) fn render(
    source: &dyn Source,
    request: &Request,
    now_ms: i64,
    form: &Form,
) -> Result<String, ApiError> {
    let window_ms = match duration_ns(form, "window")? {
        Some(ns) => ns / 1_000_000,
        None => DEFAULT_AGGREGATION_WINDOW.as_millis() as i64,
    };
    if window_ms <= 0 {
        return Err(ApiError::parameter("window", "the value must be at least a millisecond"));
    }

    let by = form.first("by");
    if let Some(name) = by.filter(|name| !is_label_name(name)) {
        let reason = format!("{} is not a valid label name", excerpt(name));
        return Err(ApiError::parameter("by", reason));
    }

    let as_label = match form.first("stat") {
        None | Some("suffix") => false,
        Some("label") => true,
        Some(_) => return Err(ApiError::parameter("stat", "expected `suffix` or `label`")),
    };

    let to_ms = time(form, "time")?.unwrap_or(now_ms);
    // `from_ms` is inclusive, so a window that excludes its start begins one millisecond later.
    let from_ms =
        to_ms.saturating_sub(window_ms).saturating_add(i64::from(request.settings().left_open));

    let metadata = source.metadata(None);
    let counters = metadata.iter().filter(|entry| entry.kind == "counter");
    let counters: HashSet<&str> = counters.map(|entry| &*entry.metric).collect();
    let with_metadata: HashSet<&str> = metadata.iter().map(|entry| &*entry.metric).collect();

    // Metadata may list a counter with or without its `_total` suffix. A metric with that suffix
    // and no metadata under its full name is assumed to be a counter.
    let is_counter = |name: &str| {
        let family = name.strip_suffix("_total");
        counters.contains(name)
            || family.is_some_and(|family| counters.contains(family))
            || (family.is_some() && !with_metadata.contains(name))
    };

    let mut groups: BTreeMap<(String, Labels), Group> = BTreeMap::new();
    let mut floats = Vec::new();
    for series in source.select(&[], from_ms, to_ms)? {
        let Some(name) = series.labels().metric() else { continue };
        let labels = match by {
            None => series.labels().without_name(),
            Some(label) => Labels::new(series.labels().get(label).map(|value| (label, value))),
        };
        let group_bytes = labels.bytes() + name.len() + size_of::<Group>();
        let previous_len = groups.len();
        let group = groups.entry((name.to_owned(), labels)).or_default();
        let previous_bytes = group.bytes();

        floats.clear();
        // Skip the floats of a histogram series, because they are all staleness markers.
        if series.content() != Content::Histograms {
            series.floats(from_ms, to_ms, &mut floats);
            floats.retain(|(_, value)| !is_stale(*value));
        }
        group.add_floats(&floats, is_counter(name));

        let mut samples_read = floats.len();
        if series.content() != Content::Floats
            && let Some(increase) = series.increase(from_ms, to_ms)
        {
            // Each bucket counts as one sample, and so does the histogram itself.
            samples_read += increase.delta.buckets().len() + 1;
            group.histogram.add(&increase.delta);
        }

        request.charge(group.bytes().saturating_sub(previous_bytes))?;
        request.count_samples(samples_read)?;
        request.check()?;
        // If the group is new, count it towards the request's memory limit.
        request.charge((groups.len() - previous_len) * group_bytes)?;
    }

    let mut out = String::new();
    let rows = groups.iter_mut().filter_map(|((name, labels), group)| {
        Some(Row { name, labels, statistics: group.statistics()? })
    });
    for metric_rows in rows.collect::<Vec<_>>().chunk_by(|a, b| a.name == b.name) {
        write_metric(&mut out, metric_rows, window_ms, as_label)?;
    }
    Ok(out)
}

/// Series that are aggregated together.
#[derive(Default)]
struct Group {
    /// The float samples or, for counters, the per-second rates between consecutive samples.
    values: Vec<f64>,
    /// The total increase of the counters. `None` if the group has no counter rates.
    counter_increase: Option<f64>,
    /// The values that the histograms recorded in the window.
    histogram: Distribution,
}

impl Group {
    fn add_floats(&mut self, floats: &[(i64, f64)], is_counter: bool) {
        self.values.reserve(floats.len());
        if is_counter {
            for (&(old_ms, old), &(new_ms, new)) in floats.iter().zip(floats.iter().skip(1)) {
                let delta = if new < old { new } else { new - old };
                self.values.push(delta / ((new_ms - old_ms) as f64 / 1000.0));
                *self.counter_increase.get_or_insert(0.0) += delta;
            }
        } else {
            self.values.extend(floats.iter().map(|(_, value)| *value));
        }
    }

    fn bytes(&self) -> usize {
        self.values.capacity() * size_of::<f64>() + self.histogram.bytes()
    }

    /// Returns the values of [`STATISTICS`] in order, or `None` if the group is empty. If the group
    /// has both histogram values and floats, the floats are ignored.
    fn statistics(&mut self) -> Option<[Option<f64>; 7]> {
        let histogram = &self.histogram;
        if histogram.count() > 0.0 {
            let is_explicit = matches!(histogram.layout(), Layout::Custom(_));
            let buckets = if is_explicit { &[] } else { histogram.buckets() };
            let low = buckets.first().map(|bucket| bucket.lower);
            let high = buckets.last().map(|bucket| bucket.upper);
            let [p50, p95, p99] = QUANTILES.map(|q| Some(histogram.quantile(q)));
            let average = histogram.sum() / histogram.count();
            return Some([Some(average), low, high, Some(histogram.sum()), p50, p95, p99]);
        }

        if self.values.is_empty() {
            return None;
        }

        let total: f64 = self.values.iter().sum();
        sort(&mut self.values);
        let [p50, p95, p99] = QUANTILES.map(|q| quantile_of_sorted(q, &self.values));
        // As in `min_over_time`, the result is NaN only if all values are NaN.
        let low = self.values.iter().copied().fold(f64::NAN, f64::min);
        let high = self.values.iter().copied().fold(f64::NAN, f64::max);
        let average = total / self.values.len() as f64;
        let sum = self.counter_increase.unwrap_or(total);
        Some([average, low, high, sum, p50, p95, p99].map(Some))
    }
}

/// The values of [`STATISTICS`] for one group.
struct Row<'a> {
    name: &'a str,
    labels: &'a Labels,
    statistics: [Option<f64>; 7],
}

/// Writes the gauges of one metric, and counts the text towards the request's memory limit. All
/// `rows` must have the same metric name.
fn write_metric(
    out: &mut String,
    rows: &[Row<'_>],
    window_ms: i64,
    as_label: bool,
) -> Result<(), QueryError> {
    let Some(&Row { name, .. }) = rows.first() else { return Ok(()) };
    let seconds = window_ms as f64 / 1000.0;
    let label_texts = Vec::from_iter(rows.iter().map(|row| format_labels(row.labels, as_label)));
    let previous_bytes = out.capacity();
    // Writing to a string does not fail.
    if as_label {
        let _ = writeln!(out, "# HELP {name} Statistics of {name} over {seconds} s.");
        let _ = writeln!(out, "# TYPE {name} gauge");
    }
    for (index, statistic) in STATISTICS.iter().enumerate() {
        if rows.iter().all(|row| row.statistics[index].is_none()) {
            continue;
        }
        if !as_label {
            let _ =
                writeln!(out, "# HELP {name}_{statistic} {statistic} of {name} over {seconds} s.");
            let _ = writeln!(out, "# TYPE {name}_{statistic} gauge");
        }
        for (row, labels) in rows.iter().zip(&label_texts) {
            let Some(value) = row.statistics[index] else { continue };
            match (as_label, labels.is_empty()) {
                (true, true) => out.extend([name, "{stat=\"", statistic, "\"} "]),
                (true, false) => out.extend([name, "{", labels, ",stat=\"", statistic, "\"} "]),
                (false, true) => out.extend([name, "_", statistic, " "]),
                (false, false) => out.extend([name, "_", statistic, "{", labels, "} "]),
            }
            number(out, value);
            out.push('\n');
            if out.len() > MAX_HTTP_ANSWER_BYTES {
                return Err(response_too_large(MAX_HTTP_ANSWER_BYTES));
            }
        }
    }
    charge(out.capacity() - previous_bytes)
}

/// Formats labels for the text format, without braces. With `frees_stat`, a label `stat` is renamed as
/// a scraper would rename it.
fn format_labels(labels: &Labels, frees_stat: bool) -> String {
    let pairs = labels.iter().map(|(name, value)| {
        let is_taken = frees_stat && name.trim_start_matches("exported_") == "stat";
        format!("{}{name}=\"{}\"", if is_taken { "exported_" } else { "" }, escape_label(value))
    });
    pairs.collect::<Vec<_>>().join(",")
}
