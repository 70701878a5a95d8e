//! `/api/v1/status/…`: what clients of a Prometheus ask about it. The names are Prometheus 3's; what only a program in Go has is empty or 0.

use super::parameters::limit;
use super::write::written;
use super::{Api, Data, ENTRY, Failure, Form, PROMETHEUS_VERSION};
use crate::json::raw;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tachometer_engine::resources::Memory;
use tachometer_engine::runtime::EngineHandle;
use tachometer_limits::HTTP_QUERY_THREADS;
use tachometer_query::METRIC_NAME;
use tachometer_query::calendar::rfc3339;
use tachometer_query::{Request, duration};

/// Entries of each list about series, unless a limit is given.
const MOST: usize = 10;

impl Api {
    pub(super) fn status(&self, of: &str, request: &Request, form: &Form) -> Data {
        let status = match of {
            "config" => self.config(),
            "flags" => self.flags(),
            "runtimeinfo" => self.runtime(),
            "tsdb" => self.series_status(request, form)?,
            _ => build(),
        };
        Ok(written(raw(status.to_string()))?)
    }

    /// What a Prometheus that did the same would be configured to: how often there are samples, and the labels that all of them have
    /// elsewhere.
    fn config(&self) -> Value {
        let interval = self.shown.engine.there().map(EngineHandle::interval).unwrap_or_default();
        let interval = duration::format(interval).unwrap_or_default();
        let mut yaml =
            format!("global:\n  scrape_interval: {interval}\n  evaluation_interval: {interval}\n");
        let labels = self.shown.engine.labels();
        for (nth, (name, value)) in labels.iter().enumerate() {
            yaml += if nth == 0 { "  external_labels:\n" } else { "" };
            // A text in JSON is one in YAML.
            yaml += &format!("    {name}: {}\n", Value::from(&**value));
        }
        json!({ "yaml": yaml })
    }

    fn flags(&self) -> Value {
        let time = |time| duration::format(time).unwrap_or_default();
        json!({
            "query.lookback-delta": time(self.settings.lookback),
            "query.max-concurrency": HTTP_QUERY_THREADS.to_string(),
            "query.max-samples": self.settings.max_samples.to_string(),
            "query.timeout": time(self.settings.time_limit),
        })
    }

    fn runtime(&self) -> Value {
        let started = rfc3339(self.shown.started_ms);
        let folder = std::env::current_dir().unwrap_or_default();
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        json!({
            "startTime": started, "CWD": folder.to_string_lossy(), "hostname": host.trim(), "serverTime": rfc3339(self.now()),
            "reloadConfigSuccess": true, "lastConfigTime": started, "corruptionCount": 0, "goroutineCount": 0,
            "GOMAXPROCS": std::thread::available_parallelism().map_or(1, usize::from), "GOMEMLIMIT": Memory::now().limit,
            "GOGC": "", "GODEBUG": "", "storageRetention": "",
        })
    }

    /// Which metrics and labels have the most series, of those that there were within the look-back.
    fn series_status(&self, request: &Request, form: &Form) -> Result<Value, Failure> {
        let most = Some(limit(form)?).filter(|most| *most < usize::MAX).unwrap_or(MOST);
        let (to, lookback) = (self.now(), self.settings.lookback.as_millis() as i64);
        let (from, before) = (to.saturating_sub(lookback), request.bytes());
        let series = self.source.select(&[], from, to)?;
        let mut pairs: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for pair in series.iter().flat_map(|series| series.labels().iter()) {
            *pairs.entry(pair).or_default() += 1;
        }
        request.settle(before, pairs.len() * ENTRY)?;
        let mut labels: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for (name, value) in pairs.keys() {
            let (values, bytes) = labels.entry(name).or_default();
            (*values, *bytes) = (*values + 1, *bytes + value.len());
        }
        let top = |mut all: Vec<(String, usize)>| -> Value {
            all.sort_by(|a, b| b.1.cmp(&a.1).then_with(|| a.0.cmp(&b.0)));
            let shown = all.iter().take(most);
            shown.map(|(name, value)| json!({ "name": name, "value": value })).collect()
        };
        let metrics = pairs.iter().filter(|((name, _), _)| *name == METRIC_NAME);
        let metrics = metrics.map(|((_, metric), count)| ((*metric).to_owned(), *count));
        let all = pairs.iter().map(|((name, value), count)| (format!("{name}={value}"), *count));
        let of_labels = |of: fn(&(usize, usize)) -> usize| {
            top(labels.iter().map(|(name, known)| ((*name).to_owned(), of(known))).collect())
        };
        Ok(json!({
            "headStats": {
                "numSeries": series.len(), "numLabelPairs": pairs.len(), "chunkCount": 0, "minTime": from, "maxTime": to,
            },
            "seriesCountByMetricName": top(metrics.collect()),
            "labelValueCountByLabelName": of_labels(|known| known.0),
            "memoryInBytesByLabelName": of_labels(|known| known.1),
            "seriesCountByLabelValuePair": top(all.collect()),
        }))
    }
}

fn build() -> Value {
    json!({
        "version": PROMETHEUS_VERSION, "revision": concat!("tachometer ", env!("CARGO_PKG_VERSION")),
        "branch": "", "buildUser": "", "buildDate": "", "goVersion": "",
    })
}
