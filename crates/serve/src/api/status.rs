//! `/api/v1/status/…`: information about the server. Field names follow Prometheus 3, and fields
//! that are specific to Go are empty or 0.

use super::parameters::limit;
use super::write::to_json;
use super::{Api, ApiError, Data, Form, PROMETHEUS_VERSION, SET_ENTRY_BYTES};
use crate::json::raw;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tachometer_engine::resources::Memory;
use tachometer_engine::runtime::EngineHandle;
use tachometer_query::METRIC_NAME;
use tachometer_query::calendar::rfc3339;
use tachometer_query::{Request, duration};
use tachometer_support::limits::HTTP_QUERY_THREADS;

/// The default length of each cardinality list.
const DEFAULT_LIMIT: usize = 10;

impl Api {
    pub(super) fn status(&self, endpoint: &str, request: &Request, form: &Form) -> Data {
        let status = match endpoint {
            "config" => self.config(),
            "flags" => self.flags(),
            "runtimeinfo" => self.runtime(),
            "tsdb" => self.series_status(request, form)?,
            _ => build_info(),
        };
        Ok(to_json(raw(status.to_string()))?)
    }

    /// Returns an equivalent Prometheus configuration, with the sample interval and the external
    /// labels.
    fn config(&self) -> Value {
        let interval =
            self.dashboard.engine.if_alive().map(EngineHandle::interval).unwrap_or_default();
        let interval = duration::format(interval).unwrap_or_default();
        let mut yaml =
            format!("global:\n  scrape_interval: {interval}\n  evaluation_interval: {interval}\n");
        let labels = self.dashboard.engine.labels();
        for (index, (name, value)) in labels.iter().enumerate() {
            yaml += if index == 0 { "  external_labels:\n" } else { "" };
            // A JSON string is also valid YAML.
            yaml += &format!("    {name}: {}\n", Value::from(&**value));
        }
        json!({ "yaml": yaml })
    }

    fn flags(&self) -> Value {
        let format_duration = |span| duration::format(span).unwrap_or_default();
        json!({
            "query.lookback-delta": format_duration(self.settings.lookback),
            "query.max-concurrency": HTTP_QUERY_THREADS.to_string(),
            "query.max-samples": self.settings.max_samples.to_string(),
            "query.timeout": format_duration(self.settings.time_limit),
        })
    }

    fn runtime(&self) -> Value {
        let started = rfc3339(self.dashboard.started_ms);
        let directory = std::env::current_dir().unwrap_or_default();
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        json!({
            "startTime": started, "CWD": directory.to_string_lossy(), "hostname": host.trim(), "serverTime": rfc3339(self.now()),
            "reloadConfigSuccess": true, "lastConfigTime": started, "corruptionCount": 0, "goroutineCount": 0,
            "GOMAXPROCS": std::thread::available_parallelism().map_or(1, usize::from), "GOMEMLIMIT": Memory::now().limit,
            "GOGC": "", "GODEBUG": "", "storageRetention": "",
        })
    }

    /// Returns the metrics and labels with the most series. Only the series within the lookback
    /// window are counted.
    fn series_status(&self, request: &Request, form: &Form) -> Result<Value, ApiError> {
        let max = Some(limit(form)?).filter(|max| *max < usize::MAX).unwrap_or(DEFAULT_LIMIT);
        let (to, lookback) = (self.now(), self.settings.lookback.as_millis() as i64);
        let (from, bytes_before) = (to.saturating_sub(lookback), request.bytes());
        let series = self.source.select(&[], from, to)?;
        // The number of series that have each pair of a label name and a value.
        let mut pairs: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for pair in series.iter().flat_map(|series| series.labels().iter()) {
            *pairs.entry(pair).or_default() += 1;
        }
        request.release_since(bytes_before, pairs.len() * SET_ENTRY_BYTES)?;
        // For each label name, the number of values and their total length.
        let mut labels: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for (name, value) in pairs.keys() {
            let (values, bytes) = labels.entry(name).or_default();
            (*values, *bytes) = (*values + 1, *bytes + value.len());
        }
        let top = |mut entries: Vec<(String, usize)>| -> Value {
            entries.sort_by(|a, b| b.1.cmp(&a.1).then_with(|| a.0.cmp(&b.0)));
            entries
                .iter()
                .take(max)
                .map(|(name, value)| json!({ "name": name, "value": value }))
                .collect()
        };
        let metrics = pairs.iter().filter(|((name, _), _)| *name == METRIC_NAME);
        let metrics = metrics.map(|((_, metric), count)| ((*metric).to_owned(), *count));
        let entries =
            pairs.iter().map(|((name, value), count)| (format!("{name}={value}"), *count));
        let top_labels = |field: fn(&(usize, usize)) -> usize| {
            top(labels.iter().map(|(name, totals)| ((*name).to_owned(), field(totals))).collect())
        };
        Ok(json!({
            "headStats": {
                "numSeries": series.len(), "numLabelPairs": pairs.len(), "chunkCount": 0, "minTime": from, "maxTime": to,
            },
            "seriesCountByMetricName": top(metrics.collect()),
            "labelValueCountByLabelName": top_labels(|&(values, _)| values),
            "memoryInBytesByLabelName": top_labels(|&(_, bytes)| bytes),
            "seriesCountByLabelValuePair": top(entries.collect()),
        }))
    }
}

fn build_info() -> Value {
    json!({
        "version": PROMETHEUS_VERSION, "revision": concat!("tachometer ", env!("CARGO_PKG_VERSION")),
        "branch": "", "buildUser": "", "buildDate": "", "goVersion": "",
    })
}
