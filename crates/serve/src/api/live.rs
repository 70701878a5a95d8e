//! `/api/v1/live`: everything that the dashboard shows for one snapshot, in one response.
//!
//! - `query` (repeated): expressions to evaluate at the snapshot's time.
//! - `heatmap` (repeated): histogram expressions, each returned as one [`heatmap`](super::heatmap)
//!   column.
//! - `range` and `step`: the dashboard's time range and resolution. They determine the duration
//!   that replaces `$window` in the expressions.
//! - `limit`, `group` and `label` (repeated, as `NAME=VALUE`): select the alerts to list (see
//!   [`AlertFilter`]).
//!
//! The response is one dashboard update:
//!
//! ```json
//! {"time":1700000000.5,"now":1700000000.51,"generation":7,"age":0.01,"interval":1,"gap":null,"spacing":null,"run":"18bcfe56800","whose":"orders",
//!  "health":{…},"alerts":[…],"causes":[…],"notes":[["SlowCommits","there is no metric …"]],"values":[{"resultType":"vector","result":[…]},{"error":"…"}],"heatmaps":[{"resolution":4,"columns":[…]}]}
//! ```
//!
//! Times are in seconds.
//!
//! - `time`, `now`: the evaluation time and the current time.
//! - `generation`, `age`: the snapshot's sequence number and age.
//! - `interval`: the time between snapshots.
//! - `run`: an ID that changes when the listener restarts.
//! - `whose`: the names of the service and the instance.
//! - `causes`: the `alerts`, grouped by the node at fault.
//! - `notes`: warnings about rules that may have no result.
//!
//! A listener streams one update per snapshot as server-sent events (`event: tick`). A
//! [`Responder`](crate::Responder) returns a single update, so its clients poll.
//!
//! Viewers share the results for a snapshot, so two viewers of the same panels cost one evaluation.
//! With a backend (a remote server that answers the queries), evaluation times are rounded down to
//! a common step, so that viewers can share results too. `gap` is then the minimum time between
//! updates, and `spacing` is the time between the backend's samples, or `null` until it is known.

use super::heatmap::{self, quantiles};
use super::parameters::limit;
use super::serialize::{timestamp, to_json};
use super::{ActiveAlerts, AlertFilter, Api, ApiError, Form, JsonResult, evaluate};
use crate::health::latest_snapshot;
use crate::json::{self, list, object, raw};
use crate::limits::{HTTP_LIVE_BACKEND_GAP, MAX_HTTP_LIVE_QUERIES, MAX_HTTP_LIVE_SHARED};
use crate::request::Probe;
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_engine::runtime::EngineStatus;
use tachometer_query::{Context, Query, QueryError, Request, Settings};
use tachometer_support::sync::Mutex;

/// The results and parsed expressions that all viewers of the dashboard share.
#[derive(Default)]
pub(super) struct DashboardCache {
    results: Mutex<Results>,
    /// Parsed expressions. A dashboard sends the same ones for every update.
    queries: Mutex<HashMap<String, Arc<Query>>>,
}

/// Identifies the data that an update reads.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Version {
    time_ms: i64,
    /// When the rules last ran. A snapshot is visible before they have recorded their series for it.
    rules_ms: Option<i64>,
}

/// The JSON results for one version of the data.
#[derive(Default)]
struct Results {
    version: Version,
    texts: HashMap<CacheKey, Arc<str>>,
}

#[derive(PartialEq, Eq, Hash)]
enum CacheKey {
    /// `quantile_bits` is set only for a heat map. It holds the requested quantiles as bit
    /// patterns, because floats cannot be hashed.
    Expression {
        text: String,
        quantile_bits: Option<Vec<u64>>,
    },
    BackendAlerts,
}

impl DashboardCache {
    /// Returns the cached result for `key`, or computes and caches it. Errors are not cached.
    /// Caching a result for a different `version` discards the earlier results.
    fn get_or_compute<E>(
        &self,
        version: Version,
        key: CacheKey,
        compute: impl FnOnce() -> Result<String, E>,
    ) -> Result<Arc<str>, E> {
        let results = self.results.lock();
        if let Some(cached) = results.texts.get(&key)
            && results.version == version
        {
            return Ok(cached.clone());
        }
        drop(results);
        let text: Arc<str> = compute()?.into();
        let mut results = self.results.lock();
        if results.version != version {
            *results = Results { version, texts: HashMap::new() };
        }
        // Once the cache is full, further expressions are evaluated separately for each viewer.
        if results.texts.len() < MAX_HTTP_LIVE_SHARED {
            results.texts.insert(key, text.clone());
        }
        Ok(text)
    }

    /// Returns the parsed expression `text`, from the cache if possible.
    fn get_or_parse(&self, text: &str) -> Result<Arc<Query>, QueryError> {
        if let Some(cached) = self.queries.lock().get(text) {
            return Ok(cached.clone());
        }
        let query = Arc::new(Query::parse(text)?);
        let mut queries = self.queries.lock();
        if queries.len() >= MAX_HTTP_LIVE_SHARED {
            queries.clear();
        }
        queries.insert(text.to_owned(), query.clone());
        Ok(query)
    }
}

impl Api {
    /// Returns one update: the `data` of a response to `/api/v1/live`.
    pub(super) fn dashboard_update(
        &self,
        request: &Request,
        context: &Context,
        form: &Form,
    ) -> JsonResult {
        if form.all("query").chain(form.all("heatmap")).count() > MAX_HTTP_LIVE_QUERIES {
            return Err(ApiError::bad_data(format!(
                "a dashboard can have at most {MAX_HTTP_LIVE_QUERIES} queries and heat maps"
            )));
        }

        let quantiles = &quantiles(form)?;
        let latest = latest_snapshot(&self.engine);
        let latest = latest.as_ref();
        let now = self.now_ms();
        let spacing = self.remote.as_ref().and_then(|remote| remote.spacing(&self.engine, now));
        let time_ms = if self.remote.is_some() {
            // Round the time down to a multiple of `step`, so that viewers share results. The step
            // is a third of the sample spacing, so that new samples appear promptly, but it is
            // never shorter than the minimum time between updates.
            let step = HTTP_LIVE_BACKEND_GAP.max(spacing.unwrap_or_default() / 3);
            let step_ms = step.as_millis() as i64;
            now.div_euclid(step_ms) * step_ms
        } else {
            latest.and_then(|latest| latest.unix_time().as_millis().try_into().ok()).unwrap_or(now)
        };

        let mut labels = Vec::from_iter(form.all("label").filter_map(|pair| pair.split_once('=')));
        labels.extend(form.first("group").map(|group| ("group", group)));
        let alert_filter = AlertFilter { max_per_rule: limit(form)?, labels: &labels };
        let (active, rule_warnings) = match &self.rules {
            Some(rules) => {
                (rules.alerts_by_cause(alert_filter, &self.label_roles())?, rules.warnings()?)
            }
            None => (self.remote_alerts(time_ms, alert_filter)?, "[]".to_owned()),
        };

        // This is read after the alerts, so that the values are not older than those.
        let rules_ms = match &self.rules {
            Some(rules) if self.remote.is_none() => rules.evaluated_ms(),
            _ => None,
        };
        let version = Version { time_ms, rules_ms };

        // Returns the JSON result of an expression, or an object with its error.
        let evaluate = |text: &str, quantiles: Option<&[f64]>| {
            let bytes_before = request.bytes();
            let quantile_bits = quantiles.map(|list| list.iter().map(|q| q.to_bits()).collect());
            let key = CacheKey::Expression { text: text.to_owned(), quantile_bits };
            let compute = || self.evaluate(text, quantiles, time_ms, request, context);
            let result = self.dashboard_cache.get_or_compute(version, key, compute);
            let json = result
                .unwrap_or_else(|error| json::to_string(object! { "error": error.reason }).into());
            // Only the JSON remains allocated, whether or not the evaluation succeeded, so stop
            // counting the evaluation's other memory towards the request's limit.
            request.recover(bytes_before, json.len());
            raw(json)
        };

        to_json(object! {
            "time": timestamp(time_ms),
            "now": self.now_ms() as f64 / 1_000.0,
            "generation": latest.map(|latest| latest.generation()),
            "age": latest.map(|latest| self.engine.age(latest)),
            "interval": self.interval(),
            "gap": self.remote.as_ref().map(|_| HTTP_LIVE_BACKEND_GAP),
            "spacing": spacing,
            "run": format!("{:x}", self.started_ms),
            "whose": self.instance_name(),
            "health": raw(self.health()),
            "alerts": raw(active.alerts),
            "causes": raw(active.causes),
            "notes": raw(rule_warnings),
            "values": list(form.all("query").map(|text| evaluate(text, None))),
            "heatmaps": list(form.all("heatmap").map(|text| evaluate(text, Some(quantiles)))),
        })
    }

    /// Evaluates the expression `text`. With `quantiles`, the result is a heat map column.
    fn evaluate(
        &self,
        text: &str,
        quantiles: Option<&[f64]>,
        time_ms: i64,
        request: &Request,
        context: &Context,
    ) -> JsonResult {
        request.check()?;
        let settings = Settings { time_limit: request.time_left(), ..context.settings().clone() };
        let context = context.with_settings(settings);
        let query = self.dashboard_cache.get_or_parse(text)?;
        let result = query.instant_in(&*self.source, time_ms, &context)?;
        match quantiles {
            Some(quantiles) => heatmap::render(&heatmap::columns(&result)?, quantiles),
            None => evaluate::data_json(&result),
        }
    }

    /// Without these features, alerts are not grouped.
    #[cfg(not(all(feature = "history", feature = "rules")))]
    fn label_roles(&self) -> super::LabelRoles {
        super::LabelRoles::default()
    }

    /// Returns the backend's alerts, or an empty list if there is no backend. The alerts are `null`
    /// if the request to the backend fails. The causes are `null` in that case too, and whenever
    /// the `history` or `rules` feature is disabled.
    #[cfg_attr(not(all(feature = "history", feature = "rules")), allow(unused_variables))]
    fn remote_alerts(
        &self,
        time_ms: i64,
        alert_filter: AlertFilter<'_>,
    ) -> Result<ActiveAlerts, ApiError> {
        let alerts = match &self.remote {
            Some(remote) => {
                let fetch = || remote.alerts().ok_or("null");
                let version = Version { time_ms, rules_ms: None };
                self.dashboard_cache
                    .get_or_compute(version, CacheKey::BackendAlerts, fetch)
                    .unwrap_or_else(Arc::from)
            }
            None => Arc::from("[]"),
        };
        #[cfg(all(feature = "history", feature = "rules"))]
        if let Some(active) =
            super::causes::summarize_json(&alerts, alert_filter, &self.label_roles())
        {
            return active;
        }
        Ok(ActiveAlerts { alerts: alerts.to_string(), causes: "null".to_owned() })
    }

    /// Returns the service and instance from the engine's labels, separated by a space. Missing
    /// labels are left out, so the result can be empty.
    fn instance_name(&self) -> String {
        let labels = self.engine.labels();
        let label = |name: &str| labels.iter().find(|(label, _)| label == name);
        let program = label("service").or_else(|| label("job"));
        let parts = program.into_iter().chain(label("instance")).map(|(_, value)| &**value);
        parts.collect::<Vec<_>>().join(" ")
    }

    /// Returns the health report as JSON. Without a health monitor, the report describes only the
    /// engine.
    fn health(&self) -> String {
        if let Some(health) = &self.health {
            let (_, report) = health.probe(Probe::Report);
            return report;
        }
        let engine_status = self.engine.current_status();
        let degraded = self.engine.degradations();
        let status = match engine_status {
            EngineStatus::Running | EngineStatus::Manual if degraded.is_empty() => "healthy",
            EngineStatus::Running | EngineStatus::Manual => "degraded",
            _ => "failing",
        };
        json::to_string(object! {
            "status": status,
            "degraded": list(degraded.iter().map(|problem| object! { "what": &*problem.what })),
            "state": engine_status.state(),
            "why": engine_status.problem(self.engine.interval()),
        })
    }
}
