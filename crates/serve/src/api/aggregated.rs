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
//!
//! A large selection is read in batches. Only the statistics outlive a batch, or with `by` the
//! values of one metric, so the memory does not grow with the product of series and samples.

mod group;
mod page;

use super::parameters::{duration_ns, time};
use super::{ApiError, Form, SET_ENTRY_BYTES, excerpt};
use crate::limits::DEFAULT_AGGREGATION_WINDOW;
use crate::query_string::Filter;
use crate::reply::Body;
use group::Group;
use page::Page;
use std::collections::{BTreeMap, HashSet};
use tachometer_query::bound::any_of;
use tachometer_query::spelling::nearest;
use tachometer_query::{
    Content, Labels, MatchOp, Matcher, QueryError, Request, Series, Source, is_label_name, is_stale,
};

/// The parameters other than filters.
const OPTIONS: [&str; 4] = ["window", "by", "stat", "time"];
/// An unknown parameter whose first word resembles one of these is meant as a filter.
const FILTER_WORDS: [&str; 5] = ["name", "label", "match", "metric", "filter"];

/// A generous estimate of the memory that a selected series needs, without its samples.
const SERIES_BYTES: usize = 2 << 10;
/// The memory that each sample of a selected series needs.
const SAMPLE_BYTES: usize = 32;
/// A series is assumed to have a sample every second, but at most this many. Longer windows read
/// coarser tiers of the history.
const MAX_ASSUMED_SAMPLES: i64 = 86_400;

/// Returns the body of the response, and the bytes of memory that it holds until it is sent.
/// `now_ms` is the default end of the window.
pub(super) fn render(
    source: &dyn Source,
    request: &Request,
    now_ms: i64,
    form: &Form,
) -> Result<(Body, usize), ApiError> {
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

    let (filter, ignored) = read_filter(form)?;
    let matchers = matchers_of(filter)?;
    let mut aggregation = Aggregation {
        request,
        from_ms,
        to_ms,
        by,
        kinds: Kinds::of(source),
        metric: String::new(),
        is_counter: false,
        groups: BTreeMap::new(),
        group_bytes: 0,
        floats: Vec::new(),
        page: Page::new(window_ms, as_label, &ignored),
    };

    // Leave half of the memory for the statistics.
    let samples = (window_ms / 1000).min(MAX_ASSUMED_SAMPLES) as usize;
    let max_series = request.bytes_left() / 2 / (SERIES_BYTES + samples * SAMPLE_BYTES);
    let mut add_batch =
        |batch: &dyn Source, matchers: &[Matcher]| aggregation.add_batch(batch, matchers);
    if !source.for_each_batch(&matchers, max_series, &mut add_batch)? {
        add_batch(source, &matchers)?;
    }
    aggregation.finish_groups();
    Ok(aggregation.page.into_body(request)?)
}

/// Returns the filter that `name[]` and `label[NAME]` form, and the names of unknown parameters.
///
/// An unknown parameter is an error only if it is a misspelt filter, because a proxy may add its own.
fn read_filter(form: &Form) -> Result<(Filter, Vec<&str>), ApiError> {
    let mut filter = Filter::default();
    let mut ignored = Vec::new();
    for (key, value) in form.pairs() {
        if OPTIONS.contains(&key) || filter.add(key, value).map_err(ApiError::bad_data)? {
            continue;
        }
        let first_word = key.split(|c: char| !c.is_alphabetic()).find(|word| !word.is_empty());
        if first_word.is_some_and(|word| nearest(word, FILTER_WORDS).is_some()) {
            return Err(ApiError::bad_data(format!(
                "unknown parameter {}; the filters are name[]=NAME and label[NAME]=VALUE",
                excerpt(key)
            )));
        }
        ignored.push(key);
    }
    Ok((filter, ignored))
}

fn matchers_of(filter: Filter) -> Result<Vec<Matcher>, ApiError> {
    let mut matchers = Vec::new();
    for (label, values) in filter.into_conditions() {
        matchers.push(match values.first() {
            // A source finds the series of an equality matcher faster.
            Some(value) if values.len() == 1 => Matcher::new(&label, MatchOp::Equal, value)?,
            _ => any_of(&label, values),
        });
    }
    Ok(matchers)
}

/// The names in a source's metadata.
struct Kinds {
    counters: HashSet<String>,
    others: HashSet<String>,
}

impl Kinds {
    fn of(source: &dyn Source) -> Kinds {
        let mut kinds = Kinds { counters: HashSet::new(), others: HashSet::new() };
        for entry in source.metadata(None) {
            if entry.kind == "counter" {
                kinds.counters.insert(entry.metric);
            } else {
                kinds.others.insert(entry.metric);
            }
        }
        kinds
    }

    /// Metadata may list a counter with or without its `_total` suffix. A metric with that suffix
    /// and no metadata under its full name is assumed to be a counter.
    fn is_counter(&self, name: &str) -> bool {
        if self.counters.contains(name) {
            return true;
        }
        let Some(family) = name.strip_suffix("_total") else { return false };
        self.counters.contains(family) || !self.others.contains(name)
    }
}

/// Turns series into the rows of a page, one metric after the other.
struct Aggregation<'a> {
    request: &'a Request,
    from_ms: i64,
    to_ms: i64,
    by: Option<&'a str>,
    kinds: Kinds,
    /// The name of the metric that is being read.
    metric: String,
    is_counter: bool,
    /// The groups of that metric that may get more series.
    groups: BTreeMap<Labels, Group>,
    /// The memory that `groups` uses.
    group_bytes: usize,
    /// A buffer for the samples of one series.
    floats: Vec<(i64, f64)>,
    page: Page,
}

impl Aggregation<'_> {
    /// Reads the series of one batch. The batches of a metric must be consecutive.
    fn add_batch(&mut self, source: &dyn Source, matchers: &[Matcher]) -> Result<(), QueryError> {
        let before_selection = self.request.bytes().saturating_sub(self.bytes());
        let mut selection = source.select(matchers, self.from_ms, self.to_ms)?;
        let with_selection = self.request.bytes().saturating_sub(self.bytes());
        selection.sort_by(|a, b| a.labels().metric().cmp(&b.labels().metric()));
        for series in selection {
            let Some(name) = series.labels().metric() else { continue };
            if name != self.metric {
                self.finish_groups();
                self.metric = name.to_owned();
                self.is_counter = self.kinds.is_counter(name);
            }
            self.add_series(&*series)?;
            self.request.set_bytes_since(with_selection, self.bytes())?;
            self.request.check()?;
        }
        if self.by.is_none() {
            self.finish_groups();
        }
        self.request.set_bytes_since(before_selection, self.bytes())
    }

    fn add_series(&mut self, series: &dyn Series) -> Result<(), QueryError> {
        let labels = match self.by {
            None => series.labels().without_name(),
            Some(label) => Labels::new(series.labels().get(label).map(|value| (label, value))),
        };
        let entry_bytes = labels.bytes() + size_of::<Group>() + SET_ENTRY_BYTES;
        let group = self.groups.entry(labels).or_insert_with(|| {
            self.group_bytes += entry_bytes;
            Group::default()
        });
        let previous_bytes = group.bytes();

        self.floats.clear();
        // Skip the floats of a histogram series, because they are all staleness markers.
        if series.content() != Content::Histograms {
            series.floats(self.from_ms, self.to_ms, &mut self.floats);
            self.floats.retain(|(_, value)| !is_stale(*value));
        }
        group.add_floats(&self.floats, self.is_counter);

        let mut samples = self.floats.len();
        if series.content() != Content::Floats
            && let Some(increase) = series.increase(self.from_ms, self.to_ms)
        {
            // Each bucket counts as one sample, and so does the histogram itself.
            samples += increase.delta.buckets().len() + 1;
            group.add_histogram(&increase.delta);
        }
        self.group_bytes += group.bytes().saturating_sub(previous_bytes);

        // Each series is a query of its own. The timeout limits the work for all of them.
        let limit = self.request.settings().max_samples;
        if samples as u64 > limit {
            let advice = "use a shorter window, or raise max_samples";
            return Err(QueryError::TooMany { what: "samples in one series", limit, advice });
        }
        Ok(())
    }

    /// Replaces the values of the groups with their statistics.
    fn finish_groups(&mut self) {
        for (labels, mut group) in std::mem::take(&mut self.groups) {
            if let Some(statistics) = group.statistics() {
                self.page.add(&self.metric, &labels, statistics);
            }
        }
        self.group_bytes = 0;
    }

    /// Returns the memory that outlives a batch.
    fn bytes(&self) -> usize {
        self.group_bytes + self.page.bytes()
    }
}
