//! `/api/v1/live`: all that the live page shows, once for each generation, in one answer.
//!
//! Parameters: `query`, repeated: expressions whose values at the generation's time are wanted; `heatmap`, repeated: expressions
//! of histograms, of which a column is wanted ([`heatmap`](super::heatmap)); `range` and `step`: how long before that time the page begins,
//! and how far apart its values are, so that `$window` is what it is there; `limit` and `group`: which alerts are listed (see
//! [`Listing`]). The answer, a *tick*:
//!
//! ```json
//! {"time":1700000000.5,"generation":7,"age":0.01,"interval":1,"gap":null,"spacing":null,"run":"18bcfe56800","whose":"orders",
//!  "health":{…},"alerts":[…],"notes":[["SlowCommits","there is no metric …"]],"values":[{"resultType":"vector","result":[…]},{"error":"…"}],"heatmaps":[{"resolution":4,"columns":[…]}]}
//! ```
//!
//! A listener makes a stream of server-sent events of it (`event: tick`), one for each generation; a [`Responder`](crate::Responder)
//! gives one tick, and whoever asked asks again. Where a backend answers, it is asked for times that all viewers share; `gap` says how far ticks are
//! apart, and `spacing` how far the samples are that it has, once that is known. Ticks of one generation share what they evaluate: two viewers of a page
//! cost one evaluation.

use super::heatmap::{self, quantiles};
use super::parameters::limit;
use super::{Active, Api, Data, Failure, Form, Listing, answer, write};
use crate::json::{Json, list, object, raw};
use crate::site::NodeHealth;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::{EngineHandle, Vital};
use tachometer_limits::{HTTP_LIVE_BACKEND_GAP, MAX_HTTP_LIVE_QUERIES, MAX_HTTP_LIVE_SHARED};
use tachometer_query::{Context, Request};
use tachometer_query::{Query, QueryError, Settings};

/// What a tick has beside the results of queries.
pub(super) struct Shown {
    pub(super) engine: EngineHandle,
    /// Given by the host, in addition to the registered ones.
    pub(super) bundles: Vec<Arc<Bundle>>,
    pub(super) health: Option<Arc<dyn NodeHealth>>,
    /// When this began, which tells a client that the process was restarted.
    pub(super) started_ms: i64,
    pub(super) evaluated: Mutex<Evaluated>,
    /// Parsed expressions: a page asks the same each time.
    pub(super) queries: Mutex<HashMap<String, Arc<Query>>>,
}

/// Results of one moment, shared by all viewers.
#[derive(Debug, Default)]
pub(super) struct Evaluated {
    time_ms: i64,
    texts: HashMap<Key, Arc<str>>,
}

/// An expression; of a heat map, with its quantiles.
type Key = (Option<Vec<u64>>, String);

impl Shown {
    /// All bundles, those of the engine's registry first; none twice.
    pub(super) fn bundles(&self) -> Vec<Arc<Bundle>> {
        let registered =
            self.engine.registry().map(|registry| registry.bundles()).unwrap_or_default();
        let mut seen = BTreeSet::new();
        let all = registered.into_iter().chain(self.bundles.iter().cloned());
        all.filter(|bundle| seen.insert((bundle.name(), bundle.prefix().to_owned()))).collect()
    }

    /// Whose page it is, as the engine's labels say; empty if they do not.
    fn whose(&self) -> String {
        let labels = self.engine.labels();
        let named = |name: &str| labels.iter().find(|(label, _)| label == name);
        let program = named("service").or_else(|| named("job"));
        let parts = program.into_iter().chain(named("instance")).map(|(_, value)| &**value);
        parts.collect::<Vec<_>>().join(" ")
    }

    fn health(&self) -> String {
        if let Some(health) = &self.health {
            return health.answer(true).2;
        }
        let vital = self.engine.vital();
        let well = matches!(vital, Vital::Running | Vital::ByHand);
        let why = vital.why(self.engine.interval());
        let degraded = self.engine.degradations();
        let status = match well {
            true if degraded.is_empty() => "healthy",
            true => "degraded",
            false => "failing",
        };
        let degraded = degraded.iter().map(|one| object(|out| out.field("what", &*one.what)));
        Json::of(object(|out| {
            out.field("status", status)
                .field("degraded", list(degraded))
                .field("state", vital.state())
                .field("why", why.as_deref())
        }))
        .text
    }

    fn known(&self, time_ms: i64, key: &Key) -> Option<Arc<str>> {
        let evaluated = self.evaluated.lock().unwrap_or_else(PoisonError::into_inner);
        (evaluated.time_ms == time_ms).then(|| evaluated.texts.get(key).cloned())?
    }

    fn keep(&self, time_ms: i64, key: Key, text: Arc<str>) {
        let mut evaluated = self.evaluated.lock().unwrap_or_else(PoisonError::into_inner);
        if evaluated.time_ms != time_ms {
            *evaluated = Evaluated { time_ms, texts: HashMap::new() };
        }
        // More are evaluated for each who asks: what a single tick of somebody's wants must not fill the memory.
        if evaluated.texts.len() < MAX_HTTP_LIVE_SHARED {
            evaluated.texts.insert(key, text);
        }
    }

    fn query(&self, text: &str) -> Result<Arc<Query>, QueryError> {
        let lock = || self.queries.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = lock().get(text) {
            return Ok(known.clone());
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
        let shown = &self.shown;
        let queries: Vec<&str> = form.all("query").collect();
        let heatmaps: Vec<&str> = form.all("heatmap").collect();
        if queries.len() + heatmaps.len() > MAX_HTTP_LIVE_QUERIES {
            let why =
                format!("more than {MAX_HTTP_LIVE_QUERIES} queries and heat maps in one dashboard");
            return Err(Failure::bad_data(why));
        }
        let quantiles = quantiles(form)?;
        let engine = shown.engine.there();
        let latest = engine.map(EngineHandle::latest).filter(|latest| latest.generation() > 0);
        let of_generation =
            latest.as_ref().and_then(|latest| i64::try_from(latest.unix_time().as_millis()).ok());
        let now = self.now();
        let spacing = self.remote.as_ref().and_then(|remote| remote.spacing(&shown.engine, now));
        let time_ms = if self.remote.is_some() {
            // A time that all viewers share, often enough that a new sample is soon seen.
            let gap = HTTP_LIVE_BACKEND_GAP.max(spacing.unwrap_or_default() / 3).as_millis() as i64;
            now.div_euclid(gap) * gap
        } else {
            of_generation.unwrap_or(now)
        };
        let listing = Listing { per_rule: limit(form)?, group: form.first("group") };
        let Active { alerts, causes } = match &self.rules {
            Some(rules) => rules.active(listing)?,
            None => self.remote_active(time_ms, listing)?,
        };
        let notes = self.rules.as_ref().map(|rules| rules.notes()).transpose()?;
        let evaluated = |texts: Vec<_>, quantiles: Option<_>| {
            list(texts.into_iter().map(move |text| {
                let before = request.bytes();
                let settings =
                    Settings { time_limit: request.time_left(), ..context.settings().clone() };
                let text = self.evaluated(
                    text,
                    quantiles,
                    time_ms,
                    (request, &context.with_settings(settings)),
                );
                // Of what was evaluated, or failed, only the text is left.
                request.forgive(before, text.len());
                raw(text)
            }))
        };
        let tick = object(|out| {
            out.field("time", |out: &mut Json| write::seconds(&mut out.text, time_ms))
                .field("now", self.now() as f64 / 1_000.0)
                .field("generation", latest.as_ref().map(|latest| latest.generation()))
                .field("age", latest.as_ref().map(|latest| shown.engine.age(latest)))
                .field("interval", engine.map(EngineHandle::interval))
                .field("gap", self.remote.as_ref().map(|_| HTTP_LIVE_BACKEND_GAP))
                .field("spacing", spacing)
                .field("run", &*format!("{:x}", shown.started_ms))
                .field("whose", &*shown.whose())
                .field("health", raw(shown.health()))
                .field("alerts", raw(alerts))
                .field("causes", raw(causes))
                .field("notes", raw(notes.as_deref().unwrap_or("[]")))
                .field("values", evaluated(queries, None))
                .field("heatmaps", evaluated(heatmaps, Some(&quantiles)))
        });
        Ok(write::written(tick)?)
    }

    /// The backend's alerts, with their causes if this build can derive them.
    #[cfg_attr(not(all(feature = "history", feature = "rules")), allow(unused_variables))]
    fn remote_active(&self, time_ms: i64, listing: Listing<'_>) -> Result<Active, Failure> {
        let alerts = self.remote_alerts(time_ms);
        #[cfg(all(feature = "history", feature = "rules"))]
        if let Some(active) = super::causes::summarize_json(&alerts, listing) {
            return active;
        }
        Ok(Active { alerts: alerts.to_string(), causes: "null".to_owned() })
    }

    /// The alerts of a server that answers in the place of this process, as a list; `null` if it does not tell.
    fn remote_alerts(&self, time_ms: i64) -> Arc<str> {
        let Some(remote) = &self.remote else { return "[]".into() };
        // No query reads so.
        let key = (None, "/api/v1/alerts".to_owned());
        if let Some(known) = self.shown.known(time_ms, &key) {
            return known;
        }
        let Some(alerts) = remote.alerts() else { return "null".into() };
        let alerts: Arc<str> = alerts.into();
        self.shown.keep(time_ms, key, alerts.clone());
        alerts
    }

    fn evaluated(
        &self,
        text: &str,
        heatmap: Option<&[f64]>,
        time_ms: i64,
        (request, context): (&Request, &Context),
    ) -> Arc<str> {
        let shown = &self.shown;
        let key = (heatmap.map(|all| all.iter().map(|q| q.to_bits()).collect()), text.to_owned());
        if let Some(known) = shown.known(time_ms, &key) {
            return known;
        }
        let evaluate = || -> Result<String, QueryError> {
            request.check()?;
            let answer = shown.query(text)?.instant_in(&*self.source, time_ms, context)?;
            match heatmap {
                Some(quantiles) => heatmap::shown(&heatmap::columns(&answer)?, quantiles),
                None => answer::data(&answer),
            }
        };
        match evaluate() {
            Ok(found) => {
                let found: Arc<str> = found.into();
                shown.keep(time_ms, key, found.clone());
                found
            }
            Err(error) => {
                let error = error.to_string();
                Json::of(object(|out| out.field("error", &*error))).text.into()
            }
        }
    }
}
