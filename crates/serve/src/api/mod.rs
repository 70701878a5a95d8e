//! Prometheus's HTTP API over a [`Source`], so that Grafana, `promtool query` and scripts take this process as their data
//! source. Features `http` and `promql`.
//!
//! | path | parameters | answer |
//! |---|---|---|
//! | `/api/v1/query` | `query`, `time`, `limit`, `timeout`, `lookback_delta`, `stats` | the query at one moment |
//! | `/api/v1/query_range` | `query`, `start`, `end`, `step`, `limit`, `timeout`, `lookback_delta`, `stats` | the query at steps |
//! | `/api/v1/query_exemplars` | `query`, `start`, `end` | the latest exemplars of its histograms: see [`exemplars`] |
//! | `/api/v1/format_query`, `/api/v1/parse_query` | `query` | the expression as people read it, and as a tree |
//! | `/api/v1/series` | `match[]` (at least one), `start`, `end`, `limit` | the series that a selector takes |
//! | `/api/v1/labels` | `match[]`, `start`, `end`, `limit` | names of labels |
//! | `/api/v1/label/<name>/values` | `match[]`, `start`, `end`, `limit` | values of a label |
//! | `/api/v1/metadata` | `metric`, `limit` | type, help and unit of metrics |
//! | `/api/v1/rules` | `type`, `rule_name[]`, `rule_group[]`, `file[]`, `match[]`, `exclude_alerts`, `group_limit`, `group_next_token` | groups, their rules and alerts, as of the last evaluation; with `ListenerBuilder::rules` |
//! | `/api/v1/alerts` | | the alerts that are pending or fire; likewise |
//! | `/api/v1/status/buildinfo` | | [`PROMETHEUS_VERSION`], by which clients know what they can ask |
//! | `/api/v1/status/config`, `…/flags`, `…/runtimeinfo`, `…/tsdb` | `limit` | how often there are samples, limits, the process, and what has the most series |
//! | `/api/v1/bundles` | | what the bundles in use declare: see [`bundles`]; feature `page`, as the following |
//! | `/api/v1/heatmap` | `query`, `start`, `end`, `step`, `quantile` (repeated), `timeout`, `lookback_delta` | a histogram over time: see [`heatmap`] |
//! | `/api/v1/live` | `query`, `heatmap`, `quantile`, each repeated | a stream of the newest values: see [`live`] |
//! | `/metrics/aggregated` | `window`, `by`, `time` | statistics of each series over a window, as Prometheus text: see [`aggregated`] |
//!
//! All take `GET`; those that ask for more than what is known, but the last two, `POST` as well, with a form as its body. Times are
//! seconds or RFC 3339, durations seconds or units. Names, errors and notes (`warnings`, `infos`) are those of Prometheus 3;
//! `tests/it/api.rs` compares answers with those of a real Prometheus, and `tests/it/grafana` with what Grafana's data source reads. What
//! differs:
//!
//! - `$window` in a query stands for a time over which there are samples for a rate: see [`rate_window`](super::rate_window). Our own panels
//!   ask so.
//! - A form that cannot be decoded, a time that is not finite or further than 285,000 years away, and a step below a millisecond
//!   are `bad_data`.
//! - A range has at most 11,000 points, as the documentation says; theirs takes 11,001.
//! - `stats` has times, and how many samples were read.
//! - No `Access-Control-Allow-Origin` is sent: pages of other origins cannot read here.
//!
//! Queries run on [`HTTP_QUERY_THREADS`](tachometer_limits::HTTP_QUERY_THREADS) threads of their own, never on the one that
//! serves: scrapes and probes are answered meanwhile. `calls` reads a call and has it answered here: `parameters` says what its form means, `mod` asks the
//! source, `answer` and `write` make the JSON. With feature `backend` a server elsewhere can be asked instead (`forward`), on
//! [`HTTP_BACKEND_THREADS`](tachometer_limits::HTTP_BACKEND_THREADS) threads; `/metrics/aggregated` is computed here all the same.

mod aggregated;
mod answer;
mod bundles;
#[cfg(all(feature = "history", feature = "rules"))]
mod causes;
#[cfg(feature = "backend")]
mod elsewhere;
mod exemplars;
#[cfg(feature = "backend")]
mod forward;
mod heatmap;
mod live;
mod lookup;
mod parameters;
#[cfg(all(feature = "history", feature = "rules"))]
pub(super) mod rules;
mod stats;
mod status;
mod syntax;
mod times;
mod windows;
mod write;

#[cfg(feature = "backend")]
use super::backend::Backend;
use super::calls::{Answers, Asker, Call, Endpoint, EndpointError, Failure, Form};
use super::events::Events;
use super::json::{Json, list};
use super::own::Code;
use super::query::shown;
use super::site::{Body, NodeHealth, Reply};
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::runtime::{EngineHandle, unix_now};
use tachometer_engine::{Engine, Error};
use tachometer_query::current::{self, warn};
use tachometer_query::{Answer, Bounds, Notes, QueryError, Settings, Source};
use tachometer_query::{Context, Request};

/// The version of Prometheus whose API this is.
pub(super) const PROMETHEUS_VERSION: &str = "3.14.0";

/// What a text or a reference takes in a set, beside what it refers to.
const ENTRY: usize = 64;

/// The `data` of an answer, as JSON.
type Data = Result<String, Failure>;

/// What a call comes to.
enum Found {
    Data(String),
    Answer(Answer),
}

/// What a listener's settings say of the API.
#[derive(Clone, Default)]
pub(super) struct Queries {
    /// Answers queries, within these settings.
    pub(super) source: Option<(Arc<dyn Source>, Settings)>,
    /// Bytes of memory that a call may take, if that is set.
    pub(super) max_bytes: Option<usize>,
    /// Answers in the place of `source`.
    #[cfg(feature = "backend")]
    pub(super) backend: Option<Backend>,
    /// Rules to show, and their source, for the live page where there is no other.
    pub(super) rules: Option<(Arc<dyn ShownRules>, Arc<dyn Source>)>,
    /// What the live page shows beside the registry's.
    pub(super) bundles: Vec<Arc<Bundle>>,
}

/// The rules of this process, as of their last evaluation: see `rules`, which only builds with features `history` and `rules` have.
pub(super) trait ShownRules: Send + Sync {
    /// The `data` of `/api/v1/rules`.
    fn rules(&self, form: &Form) -> Data;

    /// The alerts that are pending or firing.
    fn alerts(&self) -> Data;

    /// The same alerts, grouped by cause.
    fn active(&self, listing: Listing<'_>) -> Result<Active, Failure>;

    /// The rules that read metrics which are not there, each with what is missing, as a list.
    fn notes(&self) -> Result<String, Failure>;

    fn events(&self) -> &Arc<Events>;

    /// They are served there, from now on.
    fn served_at(&self, url: &str);
}

/// Alerts and their causes, each as a list.
pub(super) struct Active {
    pub(super) alerts: String,
    /// Each cause refers to its alerts by their positions in the other list.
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

type RemoteAnswer = Result<Option<Reply>, Failure>;

/// A server that answers calls in the place of this process: see `elsewhere`, which only builds with feature `backend` have.
trait Remote: Send + Sync {
    /// Its answer; nothing to calls that are answered here.
    fn answer(&self, call: &Call, settings: &Settings, form: &Form) -> RemoteAnswer;

    /// How far apart its samples are, as far as is known.
    fn spacing(&self, engine: &EngineHandle, now_ms: i64) -> Option<Duration>;

    /// Its alerts, as a list, if it tells.
    fn alerts(&self) -> Option<String>;
}

/// Answers the query API.
struct Api {
    source: Arc<dyn Source>,
    settings: Settings,
    max_bytes: usize,
    rules: Option<Arc<dyn ShownRules>>,
    shown: live::Shown,
    remote: Option<Box<dyn Remote>>,
}

type Started = (Option<Box<dyn Answers>>, Option<Arc<Events>>);

impl fmt::Debug for Queries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queries").finish_non_exhaustive()
    }
}

impl Queries {
    /// What answers the API for `engine`, if anything is to; and the events of the rules.
    pub(super) fn start(
        self,
        engine: &Engine,
        health: Option<Arc<dyn NodeHealth>>,
    ) -> Result<Started, Error> {
        let (rules, recorded) = self.rules.unzip();
        let events = rules.as_ref().map(|rules| rules.events().clone());
        let asked = self.source.or(recorded.map(|source| (source, Settings::default())));
        let remote: Option<Box<dyn Remote>> = None;
        #[cfg(feature = "backend")]
        let (asked, remote) = match self.backend {
            Some(backend) => {
                let backend = backend.counted_by(engine.registry())?;
                let settings = Settings { time_limit: backend.time_limit(), ..Settings::default() };
                let source: Arc<dyn Source> = Arc::new(backend.clone());
                let remote: Box<dyn Remote> = Box::new(elsewhere::Elsewhere::new(backend));
                (Some((source, settings)), Some(remote))
            }
            None => (asked, remote),
        };
        let shown = live::Shown {
            engine: engine.handle(),
            bundles: self.bundles,
            health,
            started_ms: unix_now().as_millis() as i64,
            evaluated: Mutex::default(),
            queries: Mutex::default(),
        };
        let max_bytes = self.max_bytes.unwrap_or_else(|| Bounds::now().bytes);
        let api = asked.map(|(source, settings)| -> Box<dyn Answers> {
            Box::new(Api { source, settings, max_bytes, rules, shown, remote })
        });
        Ok((api, events))
    }
}

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Failure {
        Failure { kind: error.kind(), why: error.to_string() }
    }
}

/// With the status that the query API has for it.
impl From<QueryError> for EndpointError {
    fn from(error: QueryError) -> EndpointError {
        let why = error.to_string();
        match error.kind() {
            "bad_data" => EndpointError::BadRequest(why),
            "execution" => EndpointError::Unprocessable(why),
            "internal" => EndpointError::Internal(why),
            _ => EndpointError::Unavailable(why),
        }
    }
}

impl Answers for Api {
    fn time_limit(&self) -> Duration {
        self.settings.time_limit
    }

    fn is_elsewhere(&self) -> bool {
        self.remote.is_some()
    }

    fn answer(
        &self,
        call: &Call,
        form: &Form,
        asker: Asker,
        patience: Duration,
    ) -> Result<Reply, Failure> {
        let time_limit = self.settings.time_limit.min(patience);
        let settings = Settings { time_limit, ..self.settings.clone() };
        // All that is parsed, read, evaluated and written for this call counts there.
        let request = Request::new(settings.clone(), self.max_bytes, asker);
        let mut context = request.clone().context();
        // The dashboard has already received the annotations with its range queries.
        if call.endpoint != Endpoint::Live {
            context = context.collect_notes();
        }
        let _entered = current::enter(&context);
        let (filled, _) = request.without_waiting(|| self.with_windows(call, form));
        let filled = filled?;
        request.forgive(0, 0);
        let form = filled.as_ref().unwrap_or(form);
        if call.endpoint == Endpoint::Aggregated {
            let page = aggregated::page(&*self.source, &request, self.now(), form)?;
            return Ok(Reply::text(Code::Ok, tachometer_export::TextEncoder::CONTENT_TYPE, page));
        }
        // Where rules are evaluated here, those are shown, and not the server's.
        let is_of_rules = matches!(call.endpoint, Endpoint::Rules | Endpoint::Alerts);
        if let Some(remote) = self.remote.as_ref().filter(|_| self.rules.is_none() || !is_of_rules)
            && let Some(answer) = remote.answer(call, &settings, form)?
        {
            return Ok(answer);
        }
        let began = Instant::now();
        let counted = form.first("stats").map(|_| stats::Counted::new(self.source.clone()));
        let source = counted.as_ref().map_or(&*self.source, |counted| counted);
        // A page does not wait until a history has read its past.
        let (found, is_early) = request.without_waiting(|| match &call.endpoint {
            Endpoint::Query => self.instant(source, &context, form).map(Found::Answer),
            Endpoint::QueryRange => self.range(source, &context, form).map(Found::Answer),
            other => self.data(other, &request, &context, form).map(Found::Data),
        });
        let mut notes = context.take_notes();
        if is_early {
            let why = "the persisted history is still being loaded from disk";
            notes.warnings.push(why.to_owned());
        }
        let (body, bytes) = match found? {
            Found::Answer(answer) => {
                let stats = counted.as_ref().map(|counted| counted.stats(began.elapsed()));
                let ending = stats.unwrap_or_default() + "}" + &ending(&notes);
                answer::body(answer, ending, &request)?
            }
            Found::Data(mut text) => {
                text.insert_str(0, answer::BEGINNING);
                text += &ending(&notes);
                let bytes = text.len();
                (Body::Text(text), bytes)
            }
        };
        let room = Some(Arc::new(request.keep(bytes)?));
        let head = Reply::text(Code::Ok, "application/json", String::new());
        Ok(Reply { room, body, ..head })
    }
}

/// What follows the `data` of a success.
fn ending(notes: &Notes) -> String {
    let text = Json::of(|out: &mut Json| {
        for (name, all) in [("warnings", &notes.warnings), ("infos", &notes.infos)] {
            if !all.is_empty() {
                out.field(name, list(all.iter().map(|note| &**note)));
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
            Endpoint::FormatQuery => syntax::format(form),
            Endpoint::ParseQuery => syntax::parse(form),
            Endpoint::Rules => self.shown_rules()?.rules(form),
            Endpoint::Alerts => Ok(format!("{{\"alerts\":{}}}", self.shown_rules()?.alerts()?)),
            Endpoint::Bundles => bundles::data(&self.shown.bundles()),
            Endpoint::Heatmap => self.heatmap(context, form),
            Endpoint::Live => self.tick(request, context, form),
            Endpoint::Status(of) => self.status(of, request, form),
            other => Err(Failure::bad_data(format!("{other:?} is served by another handler"))),
        }
    }

    fn shown_rules(&self) -> Result<&dyn ShownRules, Failure> {
        // There are such calls only where there are rules.
        self.rules.as_deref().ok_or_else(|| Failure::bad_data("this listener has no rules"))
    }

    fn now(&self) -> i64 {
        // A backend has others' samples, of whose time an engine on a clock of its own knows nothing.
        let now = match self.remote {
            Some(_) => self.settings.clock.now(),
            None => self.shown.engine.now(),
        };
        i64::try_from(now.unix.as_millis()).unwrap_or(times::LATEST_MS)
    }
}

/// Says so if a limit left something out.
fn warn_of_limit(all: usize, limit: usize) {
    if all > limit {
        warn(|| "results truncated due to limit".to_owned());
    }
}
