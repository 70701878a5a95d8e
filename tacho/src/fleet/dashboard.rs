//! The JSON endpoints under `/api/v1/dashboard`: overview, time series and top entities.
//!
//! The endpoints summarize the scrape targets that are event stores. A target is an event store if
//! it exports the `event_store` bundle, one of the catalogue's ready-made sets of metrics.
//!
//! A counter is found under its own name, or with the `_total` that Prometheus's OTLP receiver adds.
//! Series are read in batches, so the number of event types does not count towards the limits of a
//! query.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tachometer::Kind;
use tachometer::catalogue::event_store::EventStoreMetrics;
use tachometer::config::Span;
use tachometer::declare::{Bundle, Series};
use tachometer::query::{Answer, Query, QueryError, Settings, Source};
use tachometer::serve::{EndpointError, EndpointRequest, rate_window};
use tachometer_catalogue::charts::{count_or_estimate, name_after_otlp};
use tachometer_support::late::WINDOW_INTERVALS;

use super::batches::for_each_batch;
use super::coverage::Coverage;
use crate::time::{now_ms, to_ms};

/// The maximum number of points in a time series.
const MAX_POINTS: u32 = 300;
/// The shortest query range, and the shortest rate window.
const MIN_RANGE: Duration = Duration::from_secs(60);
/// The longest query range.
const MAX_RANGE: Duration = Duration::from_secs(30 * 86_400);
/// The maximum number of entities in a response.
const MAX_ENTITIES: usize = 100;

/// The values of the `by` parameter, each with the counter to rank and the label to group it by.
const ENTITIES_BY: [(&str, &str, &str); 6] = [
    ("event_type", "events_ingested_by_type", "event_type"),
    ("projection", "projection_events_processed", "projection"),
    ("pipeline", "pipeline_events_processed", "pipeline"),
    ("query_type", "queries_total", "query_type"),
    ("endpoint", "http_requests_total", "endpoint"),
    ("node", "events_ingested_total", "instance"),
];

/// The health of one event store.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    pub name: String,
    pub healthy: bool,
}

/// Serves the dashboard endpoints from a query source.
pub struct Dashboard {
    source: Arc<dyn Source>,
    settings: Settings,
    bundle: Bundle,
    /// The scrape interval.
    interval: Duration,
}

impl std::fmt::Debug for Dashboard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dashboard").field("prefix", &self.bundle.prefix()).finish_non_exhaustive()
    }
}

type JsonResult = Result<Value, EndpointError>;

/// Returns the names under which a backend may have `series`.
fn stored_names(series: &Series) -> Vec<String> {
    [series.full_name().to_owned()].into_iter().chain(name_after_otlp(series)).collect()
}

impl Dashboard {
    /// Creates a dashboard over `source`, in which the event stores' series start with `prefix`.
    pub fn new(source: Arc<dyn Source>, prefix: &str, interval: Duration) -> Self {
        let bundle = EventStoreMetrics::declaration_as(prefix);
        Self { source, settings: Settings::default(), bundle, interval }
    }

    /// `/api/v1/dashboard/overview`: totals across all event stores. Unknown values are `null`.
    pub fn overview(&self, nodes: &[Node]) -> JsonResult {
        let prefix = self.bundle.prefix();
        let rate_range = promql_duration(self.min_rate_window());
        let ingestion = format!("{prefix}ingestion_duration_seconds");
        // Use the native histogram if there is one, and otherwise the classic sum and count.
        let mean = format!(
            "histogram_avg(sum(rate({ingestion}[{rate_range}]))) \
             or sum(rate({ingestion}_sum[{rate_range}])) / sum(rate({ingestion}_count[{rate_range}]))"
        );
        let capacity = format!("{prefix}storage_capacity_bytes > 0");
        let usage =
            format!("100 * sum({prefix}storage_size_bytes and {capacity}) / sum({capacity})");
        let query_number = |query: &str| self.query_number(query);
        let milliseconds = |value: Option<f64>| value.map(|seconds| seconds * 1_000.0);
        let healthy = nodes.iter().filter(|node| node.healthy).count();
        let status = match (healthy, nodes.len()) {
            (_, 0) => "unknown",
            (0, _) => "unhealthy",
            (healthy, all) if healthy < all => "degraded",
            _ => "healthy",
        };
        Ok(json!({
            "timestamp": humantime::format_rfc3339_millis(SystemTime::now()).to_string(),
            "cluster": {
                "total_nodes": nodes.len(),
                "healthy_nodes": healthy,
                "total_events": query_number(&format!("sum({prefix}storage_events_total)"))?,
                "ingestion_rate": self.ingestion_rate(Duration::from_secs(300))?,
            },
            "performance": {
                "avg_ingestion_latency_ms": milliseconds(query_number(&mean)?),
                "p95_query_latency_ms": milliseconds(query_number(&self.p95_query("query_duration_seconds", &rate_range))?),
                "events_per_second": self.ingestion_rate(self.min_rate_window())?,
            },
            "health": {
                "status": status,
                "storage_size_bytes": query_number(&format!("sum({prefix}storage_size_bytes)"))?,
                "storage_usage_percent": query_number(&usage)?,
                "wal_segments": query_number(&format!("sum({prefix}wal_segments_total)"))?,
                "nodes": nodes.iter().map(|node| json!({"node": node.name, "healthy": node.healthy})).collect::<Vec<_>>(),
            },
        }))
    }

    /// `/api/v1/dashboard/timeseries?metric=&range=`: one metric across all nodes. Counters become
    /// rates per second, and histograms their p95.
    pub fn timeseries(&self, request: &EndpointRequest<'_>) -> JsonResult {
        let name = match request.parameter("metric") {
            // This is AllSource's name for the rate, and its default.
            None | Some("ingestion_rate") => "events_ingested_total",
            Some(name) => name,
        };
        let series = self.find_series(name)?;
        let range = parse_range(request, Duration::from_secs(3_600))?;
        let (names, now) = (stored_names(series), now_ms());
        let covered = self.covered(&names, range, now)?;
        let first = covered.map(|(first, _)| first).filter(|first| *first > now - to_ms(range));
        // Spend the points on the time that has data. Halving keeps the step the same for a while.
        let mut shown = range;
        while shown / 2 >= MIN_RANGE && first.is_some_and(|first| now - first <= to_ms(shown / 2)) {
            shown /= 2;
        }
        let step = (shown / MAX_POINTS).max(self.interval).max(Duration::from_secs(1));
        let step_ms = to_ms(step);
        // Round down to a whole step, so that repeated requests use the same points in time.
        let end = now / step_ms * step_ms;
        let start = end - to_ms(shown);

        let mut source_window = step;
        for name in &names {
            for_each_batch(&*self.source, name, |batch| {
                // The window exceeds the step once a batch has had samples to measure.
                if source_window <= step {
                    source_window = rate_window(batch, name, (start, end), step);
                }
                Ok(())
            })?;
        }
        let window = source_window.max(self.min_rate_window());
        let rate_range = promql_duration(window);
        let mut totals: BTreeMap<i64, f64> = BTreeMap::new();
        for name in &names {
            let query = Query::parse(&match series.kind() {
                Kind::Counter => format!("sum(rate({name}[{rate_range}]))"),
                Kind::Histogram => self.p95_query(series.name(), &rate_range),
                _ => format!("sum({name})"),
            })?;
            let mut add = |source: &dyn Source| -> Result<(), QueryError> {
                let answer = query.range(source, (start, end), step_ms, &self.settings)?;
                if let Answer::Matrix(lines) = answer {
                    for &(time, value) in lines.iter().flat_map(|line| &line.floats) {
                        *totals.entry(time).or_default() += value;
                    }
                }
                Ok(())
            };
            if series.kind() == Kind::Histogram {
                // The quantiles of batches do not add up.
                add(&*self.source)?;
            } else {
                for_each_batch(&*self.source, name, add)?;
            }
        }

        let mut points = Vec::new();
        for (time, value) in totals {
            let value = match first {
                Some(first) if series.kind() == Kind::Counter => {
                    rate_since(first, time, window, value)
                }
                _ => value,
            };
            if value.is_finite() {
                points.push(json!({"time": time as f64 / 1e3, "value": value}));
            }
        }
        Ok(json!({
            "metric": series.full_name(),
            "shows": match series.kind() {
                Kind::Counter => "rate",
                Kind::Histogram => "p95",
                _ => "sum",
            },
            "range_seconds": range.as_secs_f64(),
            "covered_seconds": covered_seconds(covered),
            "step_seconds": step.as_secs_f64(),
            "points": points,
        }))
    }

    /// `/api/v1/dashboard/top_entities?by=&limit=&range=`: the label values, such as event types or
    /// nodes, that have the most events.
    pub fn top_entities(&self, request: &EndpointRequest<'_>) -> JsonResult {
        let by = request.parameter("by").unwrap_or("event_type");
        let entry = ENTITIES_BY.iter().find(|(name, ..)| *name == by);
        let Some((_, counter, label)) = entry else {
            let names: Vec<_> = ENTITIES_BY.iter().map(|(name, ..)| *name).collect();
            return Err(bad_request(format!(
                "`by` is {by:?}; expected one of {}",
                names.join(", ")
            )));
        };
        let limit = request.parameter("limit").unwrap_or("10");
        let limit = limit.parse::<usize>().ok().filter(|limit| (1..=MAX_ENTITIES).contains(limit));
        let limit = limit.ok_or_else(|| {
            bad_request(format!("`limit` must be a number from 1 to {MAX_ENTITIES}"))
        })?;
        let range = parse_range(request, Duration::from_secs(300))?;
        let (names, now) = (stored_names(self.find_series(counter)?), now_ms());
        let mut totals = self.increases(&names, label, range, now)?;
        // A store counts the entities beyond its limit of series in one series without the label.
        let unnamed = totals.remove("").unwrap_or(0.0);
        let mut entities: Vec<(&str, f64)> =
            totals.iter().map(|(entity, events)| (entity.as_str(), *events)).collect();
        // Sort by descending number of events, and then by name.
        entities.sort_by(|a, b| b.1.total_cmp(&a.1).then_with(|| a.0.cmp(b.0)));
        let (listed, unlisted) = entities.split_at(entities.len().min(limit));
        let remainder = unnamed + unlisted.iter().map(|(_, events)| events).sum::<f64>();

        let seconds = covered_seconds(self.covered(&names, range, now)?);
        let rows = listed.iter().map(|&(entity, events)| {
            json!({"entity": entity, "events": events, "events_per_second": events / seconds})
        });
        let rows: Vec<Value> = rows.collect();
        Ok(json!({
            "by": by,
            "range_seconds": range.as_secs_f64(),
            "covered_seconds": seconds,
            "entities": rows,
            "remainder": {
                "events": remainder,
                "events_per_second": remainder / seconds,
                "unnamed_events": unnamed,
            },
        }))
    }

    /// Returns the increase of the `counters` within `range` before `now`, for each value of `label`
    /// that has one.
    fn increases(
        &self,
        counters: &[String],
        label: &str,
        range: Duration,
        now: i64,
    ) -> Result<BTreeMap<String, f64>, QueryError> {
        let range = promql_duration(range);
        let mut totals: BTreeMap<String, f64> = BTreeMap::new();
        for name in counters {
            let count = count_or_estimate(name, &range);
            let query = Query::parse(&format!("sum by ({label}) ({count}) > 0"))?;
            for_each_batch(&*self.source, name, |batch| {
                if let Answer::Vector(samples) = query.instant(batch, now, &self.settings)? {
                    for sample in &samples {
                        let Some(events) = sample.value.as_float() else { continue };
                        let entity = sample.labels.get(label).unwrap_or_default();
                        *totals.entry(entity.to_owned()).or_default() += events;
                    }
                }
                Ok(())
            })?;
        }
        Ok(totals)
    }

    /// Returns the start and the end of the time that has data, within `range` before `now`.
    ///
    /// That is the time for which the stores were watched, as their total of ingested events shows.
    /// Only if they have no such total are the `metrics` searched, which may have thousands of series.
    fn covered(
        &self,
        metrics: &[String],
        range: Duration,
        now: i64,
    ) -> Result<Option<(i64, i64)>, EndpointError> {
        let (coverage, times) = (self.coverage(), (now - to_ms(range), now));
        let total = format!("{}events_ingested_total", self.bundle.prefix());
        for metric in [&total].into_iter().chain(metrics.iter().filter(|name| **name != total)) {
            if let Some(covered) = coverage.of(metric, times)? {
                return Ok(Some(covered));
            }
        }
        Ok(None)
    }

    fn coverage(&self) -> Coverage<'_> {
        Coverage { source: &*self.source, settings: &self.settings, interval: self.interval }
    }

    /// Returns the events per second over the last `window`, or since the data began.
    fn ingestion_rate(&self, window: Duration) -> Result<Option<f64>, EndpointError> {
        let total = format!("{}events_ingested_total", self.bundle.prefix());
        let query = format!("sum(rate({total}[{}]))", promql_duration(window));
        let Some(rate) = self.query_number(&query)? else { return Ok(None) };
        let now = now_ms();
        let covered = self.coverage().of(&total, (now - to_ms(window), now))?;
        Ok(covered.map(|(first, _)| rate_since(first, now, window, rate)))
    }

    /// Finds a series of the bundle by name, with or without the prefix. Series that a recording
    /// rule derives from an expression are excluded.
    fn find_series(&self, name: &str) -> Result<&Series, EndpointError> {
        let candidates =
            || self.bundle.series().iter().filter(|series| series.expression().is_none());
        let series = candidates()
            .find(|series| series.full_name() == name)
            .or_else(|| candidates().find(|series| series.name() == name));
        series.ok_or_else(|| {
            let names: Vec<_> = candidates().map(Series::name).collect();
            let truncated: String = name.chars().take(80).collect();
            EndpointError::NotFound(format!(
                "there is no metric {truncated:?}; expected one of {}",
                names.join(", ")
            ))
        })
    }

    /// Returns a query for the p95 across all nodes. It merges HDR and native histograms, and falls
    /// back to classic buckets.
    fn p95_query(&self, histogram: &str, window: &str) -> String {
        let prefix = self.bundle.prefix();
        format!(
            "histogram_quantile(0.95, sum(rate({prefix}{histogram}[{window}]))) \
             or histogram_quantile(0.95, sum by (le) (rate({prefix}{histogram}_bucket[{window}])))"
        )
    }

    /// The shortest window for `rate()`: a minute, or four scrape intervals if that is longer.
    fn min_rate_window(&self) -> Duration {
        MIN_RANGE.max(self.interval * WINDOW_INTERVALS)
    }

    fn instant_query(&self, query: &str) -> Result<Answer, EndpointError> {
        Ok(Query::parse(query)?.instant(&*self.source, now_ms(), &self.settings)?)
    }

    /// Evaluates a query to a single finite number, or `None` if there is no data.
    fn query_number(&self, query: &str) -> Result<Option<f64>, EndpointError> {
        let number = match self.instant_query(query)? {
            Answer::Vector(samples) => samples.first().and_then(|sample| sample.value.as_float()),
            Answer::Scalar { value, .. } => Some(value),
            _ => None,
        };
        Ok(number.filter(|value| value.is_finite()))
    }
}

fn covered_seconds(covered: Option<(i64, i64)>) -> f64 {
    covered.map_or(0.0, |(start, end)| (end - start) as f64 / 1e3)
}

/// Corrects a `rate` over the `window` before `time` for data that began only at `first`. PromQL
/// divides by the whole window.
fn rate_since(first: i64, time: i64, window: Duration, rate: f64) -> f64 {
    let (covered_ms, window_ms) = (time - first, to_ms(window));
    if (1..window_ms).contains(&covered_ms) {
        rate * window_ms as f64 / covered_ms as f64
    } else {
        rate
    }
}

fn bad_request(reason: impl Into<String>) -> EndpointError {
    EndpointError::BadRequest(reason.into())
}

/// Formats a duration for PromQL, in whole seconds.
fn promql_duration(duration: Duration) -> String {
    format!("{}s", duration.as_secs().max(1))
}

/// Parses the request's `range` parameter.
fn parse_range(
    request: &EndpointRequest<'_>,
    default: Duration,
) -> Result<Duration, EndpointError> {
    let Some(text) = request.parameter("range") else { return Ok(default) };
    let invalid =
        |reason: String| bad_request(format!("`range`: {reason}; write it as 15m, 1h or 7d"));
    let range = text.parse::<Span>().map_err(invalid)?.0;
    if (MIN_RANGE..=MAX_RANGE).contains(&range) {
        Ok(range)
    } else {
        Err(invalid("the range must be from 1m to 30d".to_owned()))
    }
}

#[cfg(test)]
mod tests;
