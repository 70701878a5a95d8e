//! The Prometheus HTTP API over a [`Source`], which makes this process a data source for Grafana,
//! `promtool query` and scripts. Requires the `http` and `promql` features.
//!
//! | Path | Parameters | Response |
//! |---|---|---|
//! | `/api/v1/query` | `query`, `time`, `limit`, `timeout`, `lookback_delta`, `stats` | an instant query |
//! | `/api/v1/query_range` | `query`, `start`, `end`, `step`, `limit`, `timeout`, `lookback_delta`, `stats` | a range query |
//! | `/api/v1/query_exemplars` | `query`, `start`, `end` | the latest exemplars of the selected histograms: see [`exemplars`] |
//! | `/api/v1/slowest` | `start`, `end`, `metric`, `match[]`, `limit`, `notes` | the slowest operations: see [`slowest`] |
//! | `/api/v1/groups` | `group`, `name`, `condition`, `limit` | the rows of Raft groups: see [`groups`] |
//! | `/api/v1/format_query`, `/api/v1/parse_query` | `query` | the formatted expression, or its syntax tree |
//! | `/api/v1/series` | `match[]` (at least one), `start`, `end`, `limit` | the matching series |
//! | `/api/v1/labels` | `match[]`, `start`, `end`, `limit` | names of labels |
//! | `/api/v1/label/<name>/values` | `match[]`, `start`, `end`, `limit` | values of a label |
//! | `/api/v1/metadata` | `metric`, `limit`, `limit_per_metric` | type, help and unit of metrics |
//! | `/api/v1/rules` | `type`, `rule_name[]`, `rule_group[]`, `file[]`, `match[]`, `exclude_alerts`, `group_limit`, `group_next_token` | groups, their rules and alerts, as of the last evaluation; with `ListenerBuilder::rules` |
//! | `/api/v1/alerts` | | the alerts that are pending or firing; with `ListenerBuilder::rules` |
//! | `/api/v1/status/buildinfo` | | [`PROMETHEUS_VERSION`], from which clients infer the supported features |
//! | `/api/v1/status/config`, `…/flags`, `…/runtimeinfo`, `…/tsdb` | `limit` | the sample interval, limits, process information and cardinality |
//! | `/api/v1/bundles` | | bundle declarations: see [`bundles`]; this endpoint and the next two require the `page` feature |
//! | `/api/v1/heatmap` | `query`, `start`, `end`, `step`, `quantile` (repeated), `timeout`, `lookback_delta` | a histogram over time: see [`heatmap`] |
//! | `/api/v1/live` | `query`, `heatmap`, `quantile`, each repeated | a stream of the newest values: see [`live`] |
//! | `/metrics/aggregated` | `window`, `by`, `time`, `stat`, `name[]`, `label[NAME]` | statistics of each series over a window, as Prometheus text: see [`aggregated`] |
//!
//! All endpoints accept `GET`, and the ones in `Endpoint::accepts_post` also accept a form by
//! `POST`. Times are in seconds or RFC 3339, and durations in seconds or with units. Names, errors
//! and annotations (`warnings`, `infos`) follow Prometheus 3. `tests/it/api.rs` compares responses
//! with those of a real Prometheus, and `tests/it/grafana` checks them against Grafana's types. The
//! differences from Prometheus are:
//!
//! - `$window` in a query is replaced by a duration that has enough samples for a rate: see
//!   [`rate_window`](super::rate_window). The dashboard's panels use it.
//! - An undecodable form, a step below a millisecond, and a time that is not finite or is more than
//!   285,000 years away are `bad_data`.
//! - A range has at most 11,000 points, as Prometheus documents. Prometheus accepts 11,001.
//! - `stats` reports only timings and the number of samples read.
//! - `Access-Control-Allow-Origin` is not sent, so pages from other origins cannot read responses.
//!
//! Queries run on [`HTTP_QUERY_THREADS`](crate::limits::HTTP_QUERY_THREADS) dedicated
//! threads, so they never delay scrapes or probes. The `dispatch` module passes each API call to
//! this module. `parameters` parses its form, and `evaluate` and `serialize` write the result.
//!
//! With the `backend` feature, `forward` can send calls to a remote server instead, on
//! [`HTTP_BACKEND_THREADS`](crate::limits::HTTP_BACKEND_THREADS) threads.
//! `/metrics/aggregated` is always computed locally.
//!
//! `/api/v1/status/buildinfo` is also served if only rules are enabled, because clients infer the
//! supported features from it.

mod aggregated;
mod bundles;
#[cfg(all(feature = "history", feature = "rules"))]
mod causes;
mod evaluate;
mod exemplars;
#[cfg(feature = "backend")]
mod forward;
mod groups;
mod heatmap;
mod live;
mod lookup;
#[cfg(all(feature = "backend", feature = "history", feature = "rules"))]
pub(super) mod merged;
mod parameters;
#[cfg(feature = "backend")]
mod remote;
#[cfg(all(feature = "history", feature = "rules"))]
mod roles;
#[cfg(all(feature = "history", feature = "rules"))]
mod rules;
pub(super) mod serialize;
mod slowest;
mod stats;
mod status;
mod syntax;
mod times;
mod windows;

#[cfg(feature = "backend")]
use super::backend::Backend;
use super::config::Config;
use super::dispatch::{
    ApiCall, ApiError, CancelToken, Endpoint, EndpointError, Form, QueryHandler, label_in_path,
};
use super::health::HealthProvider;
use super::json::{self, fields, list};
use super::metrics::Code;
use super::query_string::excerpt;
use super::reply::{Body, Reply};
use serialize::to_json;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::declare::{Bound, Bundle};
use tachometer_engine::runtime::{EngineExt as _, EngineHandle, unix_now};
use tachometer_engine::{Engine, Error};
use tachometer_export::TextEncoder;
use tachometer_query::current::{self, warn};
use tachometer_query::{Bounds, Context, Notes, QueryError, Request, Settings, Source};

/// The Prometheus version whose API is implemented.
pub(super) const PROMETHEUS_VERSION: &str = "3.14.0";

/// The estimated overhead in bytes of one entry in a set, excluding the data that it points to.
const SET_ENTRY_BYTES: usize = 64;

/// Serialized JSON, usually the `data` field of a response.
type JsonResult = Result<String, ApiError>;

/// A listener's query API settings.
#[derive(Clone, Default)]
pub(super) struct QueryConfig {
    /// The source that queries read, and the settings (such as limits) of those queries.
    pub(super) source: Option<(Arc<dyn Source>, Settings)>,
    /// The memory limit for one call, if it overrides the default.
    pub(super) max_bytes: Option<usize>,
    /// Replaces `source` if [`Config::has_backend`] is set.
    #[cfg(feature = "backend")]
    pub(super) backend: Option<Backend>,
    pub(super) rules: Option<Arc<dyn RulesProvider>>,
    /// The series that the rules read and record. Queries use them if there is no other source.
    pub(super) rules_source: Option<Arc<dyn Source>>,
    /// Bundles for the dashboard, in addition to the bundles in the engine's registry.
    pub(super) bundles: Vec<Arc<Bundle>>,
}

/// This process's rules as of their last evaluation. The `rules` module implements it if the
/// `history` and `rules` features are enabled.
pub(super) trait RulesProvider: Send + Sync {
    /// The `data` of `/api/v1/rules`.
    fn rules(&self, form: &Form) -> JsonResult;

    /// The `data` of `/api/v1/alerts`.
    fn alerts(&self) -> JsonResult;

    /// The alerts that are pending or firing, grouped by cause.
    fn alerts_by_cause(
        &self,
        alert_filter: AlertFilter<'_>,
        roles: &LabelRoles,
    ) -> Result<ActiveAlerts, ApiError>;

    /// Returns a JSON array of `[name, explanation]` for each rule that reads a missing metric or
    /// reads further back than the history's retention.
    fn warnings(&self) -> JsonResult;

    /// Returns the time of the latest evaluation, whose recorded series can be queried.
    fn evaluated_ms(&self) -> Option<i64>;

    /// Returns the bound that a bundle's `alert` has under the expected latency of these rules.
    fn bound(&self, alert: &str, declared: Bound) -> Bound;

    /// Returns the labels to which the operator has given a role, each with that role.
    #[cfg(all(feature = "history", feature = "rules"))]
    fn label_roles(&self) -> Vec<(String, String)>;

    /// Sets the listener's URL as the base for links to the rules.
    fn set_url(&self, url: &str);
}

/// Alerts and their causes, each as a JSON array.
pub(super) struct ActiveAlerts {
    pub(super) alerts: String,
    /// Each cause refers to its alerts by their positions in `alerts`.
    pub(super) causes: String,
}

/// Selects the alerts that a dashboard update lists. Causes always account for all alerts.
#[derive(Clone, Copy)]
#[cfg_attr(
    not(all(feature = "history", feature = "rules")),
    allow(dead_code, reason = "only rules have alerts")
)]
pub(super) struct AlertFilter<'a> {
    /// The maximum number of alerts of one rule in each cause.
    max_per_rule: usize,
    /// Omits the alerts that have another value for one of these labels.
    labels: &'a [(&'a str, &'a str)],
}

/// The roles of labels by which alerts are grouped. Without these features, they are not.
#[derive(Default)]
pub(super) struct LabelRoles {
    /// The labels that separate clusters.
    #[cfg(all(feature = "history", feature = "rules"))]
    clusters: Vec<String>,
    #[cfg(all(feature = "history", feature = "rules"))]
    naming: tachometer_diagnosis::Naming,
}

/// The response of a remote server, or `None` if the call is handled locally.
type RemoteResult = Result<Option<Reply>, ApiError>;

/// A remote server that handles calls for this process. The `remote` module implements it if the
/// `backend` feature is enabled.
trait Remote: Send + Sync {
    fn forward(&self, call: &ApiCall, settings: &Settings, form: &Form) -> RemoteResult;

    /// Returns the time between the server's samples, if it is known.
    fn spacing(&self, engine: &EngineHandle, now_ms: i64) -> Option<Duration>;

    /// Returns the server's alerts as a JSON array, or `None` if the request fails.
    fn alerts(&self) -> Option<String>;
}

/// Handles calls to the query API.
struct Api {
    engine: EngineHandle,
    source: Arc<dyn Source>,
    settings: Settings,
    /// The memory limit for one call.
    max_bytes: usize,
    rules: Option<Arc<dyn RulesProvider>>,
    remote: Option<Box<dyn Remote>>,
    /// Bundles that the application supplied in addition to the registered ones.
    bundles: Vec<Arc<Bundle>>,
    health: Option<Arc<dyn HealthProvider>>,
    /// When the listener started, in milliseconds since the Unix epoch. Clients detect a restart
    /// when it changes.
    started_ms: i64,
    dashboard_cache: live::DashboardCache,
    /// What the last call of `/page/roles` found, which all viewers share.
    #[cfg(all(feature = "history", feature = "rules"))]
    layout: tachometer_support::sync::Mutex<tachometer_diagnosis::Layout>,
}

tachometer_engine::debug! { QueryConfig {} }

impl QueryConfig {
    /// Creates the API handler, if there is anything to query.
    pub(super) fn start(
        self,
        engine: &Engine,
        config: &Config,
    ) -> Result<Option<Box<dyn QueryHandler>>, Error> {
        let source = self.source.or(self.rules_source.map(|source| (source, Settings::default())));
        let remote: Option<Box<dyn Remote>> = None;
        #[cfg(feature = "backend")]
        let (source, remote) = match self.backend {
            Some(backend) if config.has_backend => {
                let backend = backend.with_metrics(engine.registry())?;
                let settings = Settings { time_limit: backend.time_limit(), ..Settings::default() };
                let source: Arc<dyn Source> = Arc::new(backend.clone());
                let remote: Box<dyn Remote> = Box::new(remote::RemoteBackend::new(backend));
                (Some((source, settings)), Some(remote))
            }
            _ => (source, remote),
        };

        let Some((source, settings)) = source else { return Ok(None) };
        Ok(Some(Box::new(Api {
            engine: engine.handle(),
            source,
            settings,
            max_bytes: self.max_bytes.unwrap_or_else(|| Bounds::now().bytes),
            rules: self.rules,
            remote,
            bundles: self.bundles,
            health: config.health.clone(),
            started_ms: unix_now().as_millis() as i64,
            dashboard_cache: live::DashboardCache::default(),
            #[cfg(all(feature = "history", feature = "rules"))]
            layout: Default::default(),
        })))
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> ApiError {
        ApiError::new(error.kind(), error)
    }
}

/// Preserves the status code that the query API uses for the error.
impl From<QueryError> for EndpointError {
    fn from(error: QueryError) -> EndpointError {
        let reason = error.to_string();
        match error.kind() {
            "bad_data" => EndpointError::BadRequest(reason),
            "execution" => EndpointError::Unprocessable(reason),
            "internal" => EndpointError::Internal(reason),
            _ => EndpointError::Unavailable(reason),
        }
    }
}

impl QueryHandler for Api {
    fn query_timeout(&self) -> Duration {
        self.settings.time_limit
    }

    fn handle(
        &self,
        call: &ApiCall,
        form: &Form,
        cancel_token: CancelToken,
        timeout: Duration,
    ) -> Result<Reply, ApiError> {
        let time_limit = self.settings.time_limit.min(timeout);
        let settings = Settings { time_limit, ..self.settings.clone() };
        // `request` applies one memory limit to the parsing, evaluation and serialization of this
        // call.
        let request = Request::new(settings, self.max_bytes, cancel_token);
        let mut context = request.clone().context();
        // Dashboard updates omit PromQL warnings, because the dashboard already receives them with
        // its range queries.
        if call.endpoint != Endpoint::Live {
            context = context.collect_notes();
        }

        // Until this function returns, code on this thread can reach the request and its warnings
        // through the `current` module.
        let _entered = current::enter(&context);
        // Expanding `$window` reads samples. Do not wait for the persisted history to load.
        let (expanded_form, _) =
            request.without_waiting(|| self.expand_windows(call.endpoint, form));
        let expanded_form = expanded_form?;
        // Reset the request's memory use to zero, so that the memory for expanding `$window` does
        // not count towards the query's limit.
        request.recover(0, 0);
        let form = expanded_form.as_ref().unwrap_or(form);
        if call.endpoint == Endpoint::Aggregated {
            let (body, bytes) = aggregated::render(&*self.source, &request, self.now_ms(), form)?;
            let reservation = Some(Arc::new(request.reserve_response(bytes)?));
            let reply = Reply::uncached(Code::Ok, TextEncoder::CONTENT_TYPE, body);
            return Ok(Reply { reservation, ..reply });
        }

        // Local rules take precedence over the backend's.
        let is_rules_call = matches!(call.endpoint, Endpoint::Rules | Endpoint::Alerts);
        if !(is_rules_call && self.rules.is_some())
            && let Some(remote) = &self.remote
            && let Some(reply) = remote.forward(call, request.settings(), form)?
        {
            return Ok(reply);
        }

        let started = Instant::now();
        let counter = form.first("stats").map(|_| stats::CountingSource::new(self.source.clone()));
        let source = counter.as_ref().map_or(&*self.source, |counter| counter);
        // Do not wait for the persisted history to load. The response gets a warning instead.
        let (body, bytes) = if matches!(call.endpoint, Endpoint::Query | Endpoint::QueryRange) {
            let (result, is_loading) = request
                .without_waiting(|| self.evaluate_query(call.endpoint, source, &context, form));
            let stats = counter.as_ref().map(|counter| counter.stats(started.elapsed()));
            // `stats` is the last field of the `data` object, which the brace closes.
            let suffix = stats.unwrap_or_default() + "}" + &response_end(&context, is_loading);
            evaluate::body(result?, suffix, &request)?
        } else {
            let (data, is_loading) =
                request.without_waiting(|| self.endpoint_data(call, &request, &context, form));
            let mut text = data? + &response_end(&context, is_loading);
            text.insert_str(0, evaluate::SUCCESS_PREFIX);
            let bytes = text.len();
            (Body::from(text), bytes)
        };

        // The body outlives `request`, so reserve its memory separately until it has been sent.
        let reservation = Some(Arc::new(request.reserve_response(bytes)?));
        Ok(Reply { reservation, ..Reply::json(Code::Ok, body) })
    }
}

/// Returns the text that follows the `data` of a successful response: the warnings, the infos and
/// the closing brace.
fn response_end(context: &Context, is_history_loading: bool) -> String {
    let Notes { mut warnings, infos, .. } = context.take_notes();
    if is_history_loading {
        warnings.push("the persisted history is still being loaded from disk".to_owned());
    }
    let annotations = [("warnings", warnings), ("infos", infos)];
    let non_empty = annotations.into_iter().filter(|(_, texts)| !texts.is_empty());
    json::to_string(fields(non_empty.map(|(name, texts)| (name, list(texts))))) + "}"
}

impl Api {
    /// Returns the `data` of an endpoint other than the instant and range queries.
    fn endpoint_data(
        &self,
        call: &ApiCall,
        request: &Request,
        context: &Context,
        form: &Form,
    ) -> JsonResult {
        match (call.endpoint, &self.rules) {
            (Endpoint::Series, _) => self.series(request, form),
            (Endpoint::Labels | Endpoint::LabelValues, _) => {
                self.labels(request, label_in_path(&call.path), form)
            }
            (Endpoint::Metadata, _) => self.metadata(form),
            (Endpoint::Exemplars, _) => self.exemplars(form),
            (Endpoint::Slowest, _) => self.slowest(request, form),
            (Endpoint::Groups, _) => self.groups(form),
            (Endpoint::FormatQuery, _) => syntax::format(form),
            (Endpoint::ParseQuery, _) => syntax::parse(form),
            (Endpoint::Rules, Some(rules)) => rules.rules(form),
            (Endpoint::Alerts, Some(rules)) => rules.alerts(),
            (Endpoint::Bundles, _) => Ok(self.bundles().to_string()),
            (Endpoint::Heatmap, _) => self.heatmap(context, form),
            (Endpoint::Live, _) => self.dashboard_update(request, context, form),
            #[cfg(all(feature = "history", feature = "rules"))]
            (Endpoint::Roles, _) => self.roles(context, form),
            (Endpoint::BuildInfo, _) => to_json(status::build_info()),
            (Endpoint::Config, _) => to_json(self.config()),
            (Endpoint::Flags, _) => to_json(self.flags()),
            (Endpoint::RuntimeInfo, _) => to_json(self.runtime_info()),
            (Endpoint::Tsdb, _) => self.cardinality(request, form),
            (other, _) => {
                Err(ApiError::bad_data(format!("{other:?} is served by another handler")))
            }
        }
    }

    /// Returns the engine's snapshot interval, or `None` if the engine was dropped.
    fn interval(&self) -> Option<Duration> {
        self.engine.if_alive().map(EngineHandle::interval)
    }

    /// Returns the current time, in milliseconds since the Unix epoch.
    fn now_ms(&self) -> i64 {
        // With a backend, use the clock of the query settings. The backend's timestamps are
        // unrelated to the engine's clock, which may be a manual one.
        let now = match self.remote {
            Some(_) => self.settings.clock.now(),
            None => self.engine.now(),
        };
        i64::try_from(now.unix.as_millis()).unwrap_or(times::LATEST_MS)
    }
}

/// Adds a warning if `limit` truncated the results.
fn warn_if_truncated(total: usize, limit: usize) {
    if total > limit {
        warn(|| "results truncated due to limit".to_owned());
    }
}
