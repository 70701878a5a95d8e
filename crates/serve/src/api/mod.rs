//! The Prometheus HTTP API over a [`Source`], which makes this process a data source for Grafana,
//! `promtool query` and scripts. Requires the `http` and `promql` features.
//!
//! | Path | Parameters | Response |
//! |---|---|---|
//! | `/api/v1/query` | `query`, `time`, `limit`, `timeout`, `lookback_delta`, `stats` | an instant query |
//! | `/api/v1/query_range` | `query`, `start`, `end`, `step`, `limit`, `timeout`, `lookback_delta`, `stats` | a range query |
//! | `/api/v1/query_exemplars` | `query`, `start`, `end` | the latest exemplars of its histograms: see [`exemplars`] |
//! | `/api/v1/slowest` | `start`, `end`, `metric`, `match[]`, `limit` | the slowest operations: see [`slowest`] |
//! | `/api/v1/format_query`, `/api/v1/parse_query` | `query` | the formatted expression, or its syntax tree |
//! | `/api/v1/series` | `match[]` (at least one), `start`, `end`, `limit` | the matching series |
//! | `/api/v1/labels` | `match[]`, `start`, `end`, `limit` | names of labels |
//! | `/api/v1/label/<name>/values` | `match[]`, `start`, `end`, `limit` | values of a label |
//! | `/api/v1/metadata` | `metric`, `limit` | type, help and unit of metrics |
//! | `/api/v1/rules` | `type`, `rule_name[]`, `rule_group[]`, `file[]`, `match[]`, `exclude_alerts`, `group_limit`, `group_next_token` | groups, their rules and alerts, as of the last evaluation; with `ListenerBuilder::rules` |
//! | `/api/v1/alerts` | | the alerts that are pending or firing; with `ListenerBuilder::rules` |
//! | `/api/v1/status/buildinfo` | | [`PROMETHEUS_VERSION`], from which clients infer the supported features |
//! | `/api/v1/status/config`, `…/flags`, `…/runtimeinfo`, `…/tsdb` | `limit` | the sample interval, limits, process information and cardinality |
//! | `/api/v1/bundles` | | bundle declarations: see [`bundles`]; this and the next two require the `page` feature |
//! | `/api/v1/heatmap` | `query`, `start`, `end`, `step`, `quantile` (repeated), `timeout`, `lookback_delta` | a histogram over time: see [`heatmap`] |
//! | `/api/v1/live` | `query`, `heatmap`, `quantile`, each repeated | a stream of the newest values: see [`live`] |
//! | `/metrics/aggregated` | `window`, `by`, `time` | statistics of each series over a window, as Prometheus text: see [`aggregated`] |
//!
//! All endpoints accept `GET`, and those listed in `Endpoint::accepts_post` also accept a form by
//! `POST`. Times are in seconds or RFC 3339, and durations in seconds or with units. Names, errors
//! and annotations (`warnings`, `infos`) follow Prometheus 3. `tests/it/api.rs` compares responses
//! with those of a real Prometheus, and `tests/it/grafana` checks them against Grafana's types. The
//! differences are:
//!
//! - `$window` in a query is replaced by a duration that has enough samples for a rate: see
//!   [`rate_window`](super::rate_window). The dashboard's panels use it.
//! - An undecodable form, a step below a millisecond, and a time that is not finite or is more than
//!   285,000 years away are `bad_data`.
//! - A range has at most 11,000 points, as Prometheus documents. Prometheus accepts 11,001.
//! - `stats` reports only timings and the number of samples read.
//! - `Access-Control-Allow-Origin` is not sent, so pages from other origins cannot read responses.
//!
//! Queries run on [`HTTP_QUERY_THREADS`](tachometer_support::limits::HTTP_QUERY_THREADS) dedicated
//! threads, so they never delay scrapes or probes. `calls` passes each call to this module,
//! `parameters` parses its form, and `answer` and `write` serialize the result.
//!
//! With the `backend` feature, `forward` can send calls to a remote server instead, on
//! [`HTTP_BACKEND_THREADS`](tachometer_support::limits::HTTP_BACKEND_THREADS) threads. `/metrics/aggregated`
//! is always computed locally.

mod aggregated;
mod answer;
mod bundles;
#[cfg(all(feature = "history", feature = "rules"))]
mod causes;

mod exemplars;
#[cfg(feature = "backend")]
mod forward;
mod heatmap;
mod live;
mod lookup;
mod parameters;
#[cfg(feature = "backend")]
mod remote;
#[cfg(all(feature = "history", feature = "rules"))]
pub(super) mod rules;
mod slowest;
mod stats;
mod status;
mod syntax;
mod times;
mod windows;
mod write;

#[cfg(feature = "backend")]
use super::backend::Backend;
use super::calls::{ApiError, Call, Endpoint, EndpointError, Form, QueryHandler, Requester};
use super::events::Events;
use super::json::{Json, list};
use super::metrics::Code;
use super::query::excerpt;
use super::service::{Body, NodeHealth, Reply};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::runtime::{EngineHandle, unix_now};
use tachometer_engine::{Engine, Error};
use tachometer_query::current::{self, warn};
use tachometer_query::{Answer, Bounds, Notes, QueryError, Settings, Source};
use tachometer_query::{Context, Request};
use tachometer_support::sync::Mutex;

/// The Prometheus version whose API is implemented.
pub(super) const PROMETHEUS_VERSION: &str = "3.14.0";

/// The estimated overhead in bytes of one entry in a set, excluding the data that it points to.
const SET_ENTRY_BYTES: usize = 64;

/// The `data` field of a response, as JSON.
type Data = Result<String, ApiError>;

/// The result of a call: serialized `data`, or a query result that has yet to be serialized.
enum Output {
    Data(String),
    Answer(Answer),
}

/// A listener's query API settings.
#[derive(Clone, Default)]
pub(super) struct QueryConfig {
    /// The source that queries read, and their limits.
    pub(super) source: Option<(Arc<dyn Source>, Settings)>,
    /// The memory limit for one call, if it overrides the default.
    pub(super) max_bytes: Option<usize>,
    /// Takes precedence over `source`.
    #[cfg(feature = "backend")]
    pub(super) backend: Option<Backend>,
    /// The rules to serve, and their data source, which queries use if `source` is `None`.
    pub(super) rules: Option<(Arc<dyn RulesProvider>, Arc<dyn Source>)>,
    /// Bundles for the dashboard, in addition to those of the registry.
    pub(super) bundles: Vec<Arc<Bundle>>,
}

/// This process's rules as of their last evaluation. The `rules` module implements it if the
/// `history` and `rules` features are enabled.
pub(super) trait RulesProvider: Send + Sync {
    /// The `data` of `/api/v1/rules`.
    fn rules(&self, form: &Form) -> Data;

    /// The alerts that are pending or firing.
    fn alerts(&self) -> Data;

    /// The alerts that are pending or firing, grouped by cause.
    fn active(&self, listing: Listing<'_>) -> Result<ActiveAlerts, ApiError>;

    /// Returns a JSON array of `[name, explanation]` for each rule that reads a missing metric or
    /// reads further back than the history's retention.
    fn notes(&self) -> Result<String, ApiError>;

    fn events(&self) -> &Arc<Events>;

    /// Records the URL at which the rules are served.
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
#[cfg_attr(not(all(feature = "history", feature = "rules")), allow(dead_code))]
pub(super) struct Listing<'a> {
    /// The maximum number of alerts of one rule in each cause.
    per_rule: usize,
    /// Omits the alerts whose `group` label has another value.
    group: Option<&'a str>,
}

type RemoteResult = Result<Option<Reply>, ApiError>;

/// A remote server that handles calls for this process. The `remote` module implements it if the
/// `backend` feature is enabled.
trait Remote: Send + Sync {
    /// Returns the server's response, or `None` if the call is handled locally.
    fn answer(&self, call: &Call, settings: &Settings, form: &Form) -> RemoteResult;

    /// Returns the time between the server's samples, if it is known.
    fn spacing(&self, engine: &EngineHandle, now_ms: i64) -> Option<Duration>;

    /// Returns the server's alerts as a JSON array, or `None` if the request fails.
    fn alerts(&self) -> Option<String>;
}

/// Handles calls to the query API.
struct Api {
    source: Arc<dyn Source>,
    settings: Settings,
    max_bytes: usize,
    rules: Option<Arc<dyn RulesProvider>>,
    dashboard: live::Dashboard,
    remote: Option<Box<dyn Remote>>,
}

/// The API handler and the event log.
type ApiParts = (Option<Box<dyn QueryHandler>>, Option<Arc<Events>>);

impl fmt::Debug for QueryConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueryConfig").finish_non_exhaustive()
    }
}

impl QueryConfig {
    /// Creates the API handler if there is a source, and the event log if there are rules.
    pub(super) fn start(
        self,
        engine: &Engine,
        health: Option<Arc<dyn NodeHealth>>,
    ) -> Result<ApiParts, Error> {
        let (rules, rules_source) = self.rules.unzip();
        let events = rules.as_ref().map(|rules| rules.events().clone());
        let source = self.source.or(rules_source.map(|source| (source, Settings::default())));
        let remote: Option<Box<dyn Remote>> = None;
        #[cfg(feature = "backend")]
        let (source, remote) = match self.backend {
            Some(backend) => {
                let backend = backend.with_metrics(engine.registry())?;
                let settings = Settings { time_limit: backend.time_limit(), ..Settings::default() };
                let source: Arc<dyn Source> = Arc::new(backend.clone());
                let remote: Box<dyn Remote> = Box::new(remote::RemoteBackend::new(backend));
                (Some((source, settings)), Some(remote))
            }
            None => (source, remote),
        };
        let dashboard = live::Dashboard {
            engine: engine.handle(),
            bundles: self.bundles,
            health,
            started_ms: unix_now().as_millis() as i64,
            results: Mutex::default(),
            queries: Mutex::default(),
        };
        let max_bytes = self.max_bytes.unwrap_or_else(|| Bounds::now().bytes);
        let api = source.map(|(source, settings)| -> Box<dyn QueryHandler> {
            Box::new(Api { source, settings, max_bytes, rules, dashboard, remote })
        });
        Ok((api, events))
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> ApiError {
        ApiError { kind: error.kind(), reason: error.to_string() }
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
    fn time_limit(&self) -> Duration {
        self.settings.time_limit
    }

    fn uses_backend(&self) -> bool {
        self.remote.is_some()
    }

    fn answer(
        &self,
        call: &Call,
        form: &Form,
        requester: Requester,
        timeout: Duration,
    ) -> Result<Reply, ApiError> {
        let time_limit = self.settings.time_limit.min(timeout);
        let settings = Settings { time_limit, ..self.settings.clone() };
        // The memory for parsing, evaluating and serializing this call counts towards the limit of
        // `request`.
        let request = Request::new(settings.clone(), self.max_bytes, requester);
        let mut context = request.clone().context();
        // Dashboard updates omit PromQL warnings, because the dashboard already receives them with
        // its range queries.
        if call.endpoint != Endpoint::Live {
            context = context.collect_notes();
        }
        let _entered = current::enter(&context);
        let (expanded, _) = request.without_waiting(|| self.expand_windows(call, form));
        let expanded = expanded?;
        // The memory that was used to expand `$window` does not count towards the query's limit.
        request.recover(0, 0);
        let form = expanded.as_ref().unwrap_or(form);
        if call.endpoint == Endpoint::Aggregated {
            let text = aggregated::render(&*self.source, &request, self.now(), form)?;
            return Ok(Reply::text(Code::Ok, tachometer_export::TextEncoder::CONTENT_TYPE, text));
        }
        // Local rules take precedence over the backend's.
        let is_rules_call = matches!(call.endpoint, Endpoint::Rules | Endpoint::Alerts);
        if let Some(remote) =
            self.remote.as_ref().filter(|_| self.rules.is_none() || !is_rules_call)
            && let Some(answer) = remote.answer(call, &settings, form)?
        {
            return Ok(answer);
        }
        let started = Instant::now();
        let counting = form.first("stats").map(|_| stats::CountingSource::new(self.source.clone()));
        let source = counting.as_ref().map_or(&*self.source, |counting| counting);
        // Do not wait for the persisted history to load.
        let (output, is_loading) = request.without_waiting(|| match &call.endpoint {
            Endpoint::Query => self.instant(source, &context, form).map(Output::Answer),
            Endpoint::QueryRange => self.range(source, &context, form).map(Output::Answer),
            other => self.data(other, &request, &context, form).map(Output::Data),
        });
        let mut notes = context.take_notes();
        if is_loading {
            let reason = "the persisted history is still being loaded from disk";
            notes.warnings.push(reason.to_owned());
        }
        let (body, bytes) = match output? {
            Output::Answer(answer) => {
                let stats = counting.as_ref().map(|counting| counting.stats(started.elapsed()));
                let suffix = stats.unwrap_or_default() + "}" + &suffix(&notes);
                answer::body(answer, suffix, &request)?
            }
            Output::Data(mut text) => {
                text.insert_str(0, answer::SUCCESS_PREFIX);
                text += &suffix(&notes);
                let bytes = text.len();
                (Body::Text(text), bytes)
            }
        };
        let reservation = Some(Arc::new(request.reserve_response(bytes)?));
        let empty_reply = Reply::text(Code::Ok, "application/json", String::new());
        Ok(Reply { reservation, body, ..empty_reply })
    }
}

/// Returns the text that follows the `data` of a successful response.
fn suffix(notes: &Notes) -> String {
    let text = Json::from_value(|out: &mut Json| {
        for (name, messages) in [("warnings", &notes.warnings), ("infos", &notes.infos)] {
            if !messages.is_empty() {
                out.field(name, list(messages.iter().map(|note| &**note)));
            }
        }
    });
    text.text + "}"
}

impl Api {
    fn data(&self, endpoint: &Endpoint, request: &Request, context: &Context, form: &Form) -> Data {
        match endpoint {
            Endpoint::Series => self.series(request, form),
            Endpoint::Labels => self.labels(request, None, form),
            Endpoint::LabelValues(name) => self.labels(request, Some(name), form),
            Endpoint::Metadata => self.metadata(form),
            Endpoint::Exemplars => self.exemplars(form),
            Endpoint::Slowest => self.slowest(request, form),
            Endpoint::FormatQuery => syntax::format(form),
            Endpoint::ParseQuery => syntax::parse(form),
            Endpoint::Rules => self.rules_provider()?.rules(form),
            Endpoint::Alerts => Ok(format!("{{\"alerts\":{}}}", self.rules_provider()?.alerts()?)),
            Endpoint::Bundles => Ok(bundles::data(&self.dashboard.bundles())),
            Endpoint::Heatmap => self.heatmap(context, form),
            Endpoint::Live => self.tick(request, context, form),
            Endpoint::Status(name) => self.status(name, request, form),
            other => Err(ApiError::bad_data(format!("{other:?} is served by another handler"))),
        }
    }

    fn rules_provider(&self) -> Result<&dyn RulesProvider, ApiError> {
        // These calls are routed here only if the listener has rules.
        self.rules.as_deref().ok_or_else(|| ApiError::bad_data("this listener has no rules"))
    }

    /// Returns the current time, in milliseconds since the Unix epoch.
    fn now(&self) -> i64 {
        // A backend's timestamps are unrelated to the engine's clock, which may be manual.
        let now = match self.remote {
            Some(_) => self.settings.clock.now(),
            None => self.dashboard.engine.now(),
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
