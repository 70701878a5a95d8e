//! `/api/v1/live`: everything that the dashboard shows for one snapshot, in one response.
//!
//! - `query` (repeated): expressions to evaluate at the snapshot's time.
//! - `heatmap` (repeated): histogram expressions, each returned as one [`heatmap`](super::heatmap)
//!   column.
//! - `range` and `step`: the dashboard's time range and resolution, which determine `$window`.
//! - `limit` and `group`: select the alerts to list (see [`Listing`]).
//!
//! The response is called a *tick*:
//!
//! ```json
//! {"time":1700000000.5,"generation":7,"age":0.01,"interval":1,"gap":null,"spacing":null,"run":"18bcfe56800","whose":"orders",
//!  "health":{…},"alerts":[…],"notes":[["SlowCommits","there is no metric …"]],"values":[{"resultType":"vector","result":[…]},{"error":"…"}],"heatmaps":[{"resolution":4,"columns":[…]}]}
//! ```
//!
//! A listener streams one tick per snapshot as server-sent events (`event: tick`). A
//! [`Responder`](crate::Responder) returns a single tick, so its clients poll.
//!
//! Viewers share the results for a snapshot, so two viewers of the same panels cost one evaluation.
//! With a backend (a remote server that answers the queries), evaluation times are aligned so that
//! viewers can share results too. `gap` is then the time between ticks, and `spacing` the time
//! between the backend's samples, once it is known.

use super::heatmap::{self, quantiles};
use super::parameters::limit;
use super::{ActiveAlerts, Api, ApiError, Data, Form, Listing, answer, write};
use crate::json::{Json, list, object, raw};
use crate::service::NodeHealth;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::{EngineHandle, EngineStatus};
use tachometer_query::{Context, Request};
use tachometer_query::{Query, QueryError, Settings};
use tachometer_support::limits::{
    HTTP_LIVE_BACKEND_GAP, MAX_HTTP_LIVE_QUERIES, MAX_HTTP_LIVE_SHARED,
};
use tachometer_support::sync::Mutex;

/// The state and caches from which ticks are built.
pub(super) struct Dashboard {
    pub(super) engine: EngineHandle,
    /// Bundles that the application supplied in addition to the registered ones.
    pub(super) bundles: Vec<Arc<Bundle>>,
    pub(super) health: Option<Arc<dyn NodeHealth>>,
    /// When the listener started, in milliseconds since the Unix epoch. Clients detect a restart
    /// when it changes.
    pub(super) started_ms: i64,
    pub(super) results: Mutex<ResultCache>,
    /// Parsed expressions. A dashboard sends the same ones for every tick.
    pub(super) queries: Mutex<HashMap<String, Arc<Query>>>,
}

/// Results for one evaluation time, shared by all viewers.
#[derive(Debug, Default)]
pub(super) struct ResultCache {
    time_ms: i64,
    texts: HashMap<CacheKey, Arc<str>>,
}

/// Identifies a cached result: the quantiles of a heat map as `f64` bits (`None` for a query), and
/// the expression.
type CacheKey = (Option<Vec<u64>>, String);

impl Dashboard {
    /// Returns all bundles without duplicates, starting with those of the engine's registry.
    pub(super) fn bundles(&self) -> Vec<Arc<Bundle>> {
        let registered =
            self.engine.registry().map(|registry| registry.bundles()).unwrap_or_default();
        let mut seen = BTreeSet::new();
        let bundles = registered.into_iter().chain(self.bundles.iter().cloned());
        bundles.filter(|bundle| seen.insert((bundle.name(), bundle.prefix().to_owned()))).collect()
    }

    /// Returns the service and instance from the engine's labels, separated by a space, or an empty
    /// string.
    fn instance_name(&self) -> String {
        let labels = self.engine.labels();
        let label = |name: &str| labels.iter().find(|(label, _)| label == name);
        let program = label("service").or_else(|| label("job"));
        let parts = program.into_iter().chain(label("instance")).map(|(_, value)| &**value);
        parts.collect::<Vec<_>>().join(" ")
    }

    fn health(&self) -> String {
        if let Some(health) = &self.health {
            return health.report(true).json;
        }
        let engine_status = self.engine.current_status();
        let is_healthy = matches!(engine_status, EngineStatus::Running | EngineStatus::Manual);
        let reason = engine_status.why(self.engine.interval());
        let degraded = self.engine.degradations();
        let status = if !is_healthy {
            "failing"
        } else if degraded.is_empty() {
            "healthy"
        } else {
            "degraded"
        };
        let degraded =
            degraded.iter().map(|problem| object(|out| out.field("what", &*problem.what)));
        Json::from_value(object(|out| {
            out.field("status", status)
                .field("degraded", list(degraded))
                .field("state", engine_status.state())
                .field("why", reason.as_deref())
        }))
        .text
    }

    fn cached(&self, time_ms: i64, key: &CacheKey) -> Option<Arc<str>> {
        let results = self.results.lock();
        (results.time_ms == time_ms).then(|| results.texts.get(key).cloned())?
    }

    fn cache(&self, time_ms: i64, key: CacheKey, text: Arc<str>) {
        let mut results = self.results.lock();
        if results.time_ms != time_ms {
            *results = ResultCache { time_ms, texts: HashMap::new() };
        }
        // Once the cache is full, further expressions are evaluated separately for each viewer.
        if results.texts.len() < MAX_HTTP_LIVE_SHARED {
            results.texts.insert(key, text);
        }
    }

    fn query(&self, text: &str) -> Result<Arc<Query>, QueryError> {
        let lock = || self.queries.lock();
        if let Some(cached) = lock().get(text) {
            return Ok(cached.clone());
        }
        let query = Arc::new(Query::parse(text)?);
        let mut queries = lock();
        if queries.len() >= MAX_HTTP_LIVE_SHARED {
            queries.clear();
        }
        queries.insert(text.to_owned(), query.clone());
        Ok(query)
    }
}

impl Api {
    pub(super) fn tick(&self, request: &Request, context: &Context, form: &Form) -> Data {
        let dashboard = &self.dashboard;
        let queries: Vec<&str> = form.all("query").collect();
        let heatmaps: Vec<&str> = form.all("heatmap").collect();
        if queries.len() + heatmaps.len() > MAX_HTTP_LIVE_QUERIES {
            let reason = format!(
                "a dashboard can have at most {MAX_HTTP_LIVE_QUERIES} queries and heat maps"
            );
            return Err(ApiError::bad_data(reason));
        }
        let quantiles = quantiles(form)?;
        let engine = dashboard.engine.if_alive();
        let latest = engine.map(EngineHandle::latest).filter(|latest| latest.generation() > 0);
        let snapshot_ms =
            latest.as_ref().and_then(|latest| i64::try_from(latest.unix_time().as_millis()).ok());
        let now = self.now();
        let spacing =
            self.remote.as_ref().and_then(|remote| remote.spacing(&dashboard.engine, now));
        let time_ms = if self.remote.is_some() {
            // Align the time so that viewers share results, but use steps that are short enough for
            // new samples to appear promptly.
            let gap = HTTP_LIVE_BACKEND_GAP.max(spacing.unwrap_or_default() / 3).as_millis() as i64;
            now.div_euclid(gap) * gap
        } else {
            snapshot_ms.unwrap_or(now)
        };
        let listing = Listing { per_rule: limit(form)?, group: form.first("group") };
        let ActiveAlerts { alerts, causes } = match &self.rules {
            Some(rules) => rules.active(listing)?,
            None => self.remote_alerts_with_causes(time_ms, listing)?,
        };
        let notes = self.rules.as_ref().map(|rules| rules.notes()).transpose()?;
        let evaluate_all = |texts: Vec<_>, quantiles: Option<_>| {
            list(texts.into_iter().map(move |text| {
                let bytes_before = request.bytes();
                let settings =
                    Settings { time_limit: request.time_left(), ..context.settings().clone() };
                let json = self.evaluate_cached(
                    text,
                    quantiles,
                    time_ms,
                    request,
                    &context.with_settings(settings),
                );
                // Only the JSON remains allocated, whether or not the evaluation succeeded, so
                // return the rest to the request's memory limit.
                request.recover(bytes_before, json.len());
                raw(json)
            }))
        };
        let tick = object(|out| {
            out.field("time", |out: &mut Json| write::seconds(&mut out.text, time_ms))
                .field("now", self.now() as f64 / 1_000.0)
                .field("generation", latest.as_ref().map(|latest| latest.generation()))
                .field("age", latest.as_ref().map(|latest| dashboard.engine.age(latest)))
                .field("interval", engine.map(EngineHandle::interval))
                .field("gap", self.remote.as_ref().map(|_| HTTP_LIVE_BACKEND_GAP))
                .field("spacing", spacing)
                .field("run", &*format!("{:x}", dashboard.started_ms))
                .field("whose", &*dashboard.instance_name())
                .field("health", raw(dashboard.health()))
                .field("alerts", raw(alerts))
                .field("causes", raw(causes))
                .field("notes", raw(notes.as_deref().unwrap_or("[]")))
                .field("values", evaluate_all(queries, None))
                .field("heatmaps", evaluate_all(heatmaps, Some(&quantiles)))
        });
        Ok(write::to_json(tick)?)
    }

    /// The backend's alerts, with their causes if this build can derive them.
    #[cfg_attr(not(all(feature = "history", feature = "rules")), allow(unused_variables))]
    fn remote_alerts_with_causes(
        &self,
        time_ms: i64,
        listing: Listing<'_>,
    ) -> Result<ActiveAlerts, ApiError> {
        let alerts = self.remote_alerts(time_ms);
        #[cfg(all(feature = "history", feature = "rules"))]
        if let Some(active) = super::causes::summarize_json(&alerts, listing) {
            return active;
        }
        Ok(ActiveAlerts { alerts: alerts.to_string(), causes: "null".to_owned() })
    }

    /// Returns the backend's alerts as a JSON array, or `null` if the request fails.
    fn remote_alerts(&self, time_ms: i64) -> Arc<str> {
        let Some(remote) = &self.remote else { return "[]".into() };
        // This key is not valid PromQL, so it cannot collide with a query.
        let key = (None, "/api/v1/alerts".to_owned());
        if let Some(cached) = self.dashboard.cached(time_ms, &key) {
            return cached;
        }
        let Some(alerts) = remote.alerts() else { return "null".into() };
        let alerts: Arc<str> = alerts.into();
        self.dashboard.cache(time_ms, key, alerts.clone());
        alerts
    }

    /// Returns the JSON result of the expression `text`, or an object with its error. If `heatmap`
    /// holds quantiles, the result is a heat map column.
    fn evaluate_cached(
        &self,
        text: &str,
        heatmap: Option<&[f64]>,
        time_ms: i64,
        request: &Request,
        context: &Context,
    ) -> Arc<str> {
        let dashboard = &self.dashboard;
        let key = (
            heatmap.map(|quantiles| quantiles.iter().map(|q| q.to_bits()).collect()),
            text.to_owned(),
        );
        if let Some(cached) = dashboard.cached(time_ms, &key) {
            return cached;
        }
        let evaluate = || -> Result<String, QueryError> {
            request.check()?;
            let answer = dashboard.query(text)?.instant_in(&*self.source, time_ms, context)?;
            match heatmap {
                Some(quantiles) => heatmap::render(&heatmap::columns(&answer)?, quantiles),
                None => answer::data(&answer),
            }
        };
        match evaluate() {
            Ok(json) => {
                let json: Arc<str> = json.into();
                dashboard.cache(time_ms, key, json.clone());
                json
            }
            Err(error) => {
                let error = error.to_string();
                Json::from_value(object(|out| out.field("error", &*error))).text.into()
            }
        }
    }
}
