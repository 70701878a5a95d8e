//! `/api/v1/status/…`: information about the server. Field names follow Prometheus 3, and fields
//! that are specific to Go are empty or 0.

use super::parameters::limit;
use super::serialize::to_json;
use super::{Api, Form, JsonResult, PROMETHEUS_VERSION, SET_ENTRY_BYTES};
use crate::json::{self, Value, list, object};
use crate::limits::HTTP_QUERY_THREADS;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use tachometer_engine::resources::MemoryUsage;
use tachometer_net::identity::hostname;
use tachometer_query::calendar::rfc3339;
use tachometer_query::{METRIC_NAME, Request, duration};

/// The default length of each cardinality list.
const DEFAULT_LIMIT: usize = 10;

impl Api {
    /// Returns an equivalent Prometheus configuration, with the sample interval and the external
    /// labels.
    pub(super) fn config(&self) -> impl Value {
        let interval = duration::format(self.interval().unwrap_or_default()).unwrap_or_default();
        let mut yaml =
            format!("global:\n  scrape_interval: {interval}\n  evaluation_interval: {interval}\n");
        for (index, (name, value)) in self.engine.labels().iter().enumerate() {
            if index == 0 {
                yaml += "  external_labels:\n";
            }
            // A JSON string is also valid YAML.
            yaml += &format!("    {name}: {}\n", json::to_string(&**value));
        }
        object! { "yaml": yaml }
    }

    pub(super) fn flags(&self) -> impl Value {
        object! {
            "query.lookback-delta": duration::format(self.settings.lookback).unwrap_or_default(),
            "query.max-concurrency": HTTP_QUERY_THREADS.to_string(),
            "query.max-samples": self.settings.max_samples.to_string(),
            "query.timeout": duration::format(self.settings.time_limit).unwrap_or_default(),
        }
    }

    pub(super) fn runtime_info(&self) -> impl Value {
        object! {
            "startTime": rfc3339(self.started_ms),
            "CWD": &*std::env::current_dir().unwrap_or_default().to_string_lossy(),
            "hostname": hostname(),
            "serverTime": rfc3339(self.now_ms()),
            "reloadConfigSuccess": true,
            "lastConfigTime": rfc3339(self.started_ms),
            "corruptionCount": 0,
            "goroutineCount": 0,
            "GOMAXPROCS": std::thread::available_parallelism().map_or(1, usize::from),
            "GOMEMLIMIT": MemoryUsage::now().limit,
            "GOGC": "",
            "GODEBUG": "",
            "storageRetention": "",
        }
    }

    /// Returns the `data` of `/api/v1/status/tsdb`: the metrics and labels with the most series.
    /// Only series that have a sample within the query lookback period are counted.
    pub(super) fn cardinality(&self, request: &Request, form: &Form) -> JsonResult {
        let limit = match limit(form)? {
            usize::MAX => DEFAULT_LIMIT,
            limit => limit,
        };
        let to_ms = self.now_ms();
        let from_ms = to_ms.saturating_sub(self.settings.lookback.as_millis() as i64);
        let bytes_before = request.bytes();
        let series = self.source.select(&[], from_ms, to_ms)?;

        // The number of series that have each pair of a label name and a value.
        let mut pairs: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for pair in series.iter().flat_map(|series| series.labels().iter()) {
            *pairs.entry(pair).or_default() += 1;
        }

        // Count `pairs` towards the memory limit, in place of the memory that `select` counted.
        request.set_bytes_since(bytes_before, pairs.len() * SET_ENTRY_BYTES)?;
        let mut series_by_metric = Vec::<Count<'_>>::new();
        let mut series_by_pair = Vec::<Count<'_>>::new();
        let mut values_by_label = BTreeMap::<Cow<'_, str>, usize>::new();
        let mut bytes_by_label = BTreeMap::<Cow<'_, str>, usize>::new();
        for (&(name, value), &count) in &pairs {
            if name == METRIC_NAME {
                series_by_metric.push((value.into(), count));
            }
            series_by_pair.push((format!("{name}={value}").into(), count));
            *values_by_label.entry(name.into()).or_default() += 1;
            *bytes_by_label.entry(name.into()).or_default() += value.len();
        }

        let (series_count, pair_count) = (series.len(), pairs.len());
        to_json(object! {
            "headStats": object! {
                "numSeries": series_count,
                "numLabelPairs": pair_count,
                "chunkCount": 0,
                "minTime": from_ms,
                "maxTime": to_ms,
            },
            "seriesCountByMetricName": top(series_by_metric, limit),
            "labelValueCountByLabelName": top(values_by_label, limit),
            "memoryInBytesByLabelName": top(bytes_by_label, limit),
            "seriesCountByLabelValuePair": top(series_by_pair, limit),
        })
    }
}

/// A name and its count.
type Count<'a> = (Cow<'a, str>, usize);

/// A closure in [`top`] would compile the sort again for each type of iterator.
fn highest_first<'a>(a: &Count<'a>, b: &Count<'a>) -> Ordering {
    b.1.cmp(&a.1).then_with(|| a.0.cmp(&b.0))
}

/// Lists the `limit` names with the highest counts.
fn top<'a>(counts: impl IntoIterator<Item = Count<'a>>, limit: usize) -> impl Value {
    let mut counts: Vec<Count<'a>> = counts.into_iter().collect();
    counts.sort_by(highest_first);
    list(
        counts
            .into_iter()
            .take(limit)
            .map(|(name, count)| object! { "name": &*name, "value": count }),
    )
}

pub(super) fn build_info() -> impl Value {
    object! {
        "version": PROMETHEUS_VERSION,
        "revision": concat!("tachometer ", env!("CARGO_PKG_VERSION")),
        "branch": "",
        "buildUser": "",
        "buildDate": "",
        "goVersion": "",
    }
}
