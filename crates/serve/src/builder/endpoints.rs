//! Settings for the endpoints other than `/metrics`: queries, rules, health, the dashboard and
//! custom endpoints.

use super::ListenerBuilder;
#[cfg(doc)]
use crate::Responder;
use crate::dispatch::{EndpointAnswer, EndpointError, EndpointRequest};
use std::sync::Arc;
#[cfg(feature = "health")]
use tachometer_alerting::health::Health;
#[cfg(feature = "promql")]
use tachometer_query::{Settings, Source};
#[cfg(all(feature = "history", feature = "rules"))]
use {crate::events::EventLog, tachometer_alerting::rules::RuleManager};

impl ListenerBuilder {
    /// Serves PromQL queries against `source`. Requires the `promql` feature.
    ///
    /// This enables `/metrics/aggregated` and the Prometheus query API (`/api/v1/query` and related
    /// endpoints), as used by Grafana, `promtool query` and scripts. Any client that may read
    /// `/metrics` can use these endpoints.
    ///
    /// `settings` limits each query; a client can request lower limits. Queries run on
    /// [`HTTP_QUERY_THREADS`](crate::limits::HTTP_QUERY_THREADS) separate threads, so
    /// they never delay scrapes. Each listener accepts up to
    /// [`MAX_HTTP_QUERIES`](crate::limits::MAX_HTTP_QUERIES) queries at a time. When
    /// the listener stops, a running query is cancelled at its next deadline check and then
    /// releases `source`.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use tachometer::query::{Matcher, QueryError, Series, Settings, Source};
    /// use tachometer::{Engine, Listener, Registry};
    ///
    /// struct Nothing;
    /// impl Source for Nothing {
    ///     fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<Arc<dyn Series>>, QueryError> {
    ///         Ok(Vec::new())
    ///     }
    /// }
    ///
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let builder = Listener::builder().query(Arc::new(Nothing), Settings::default());
    /// let listener = builder.clone().bind(&engine, "127.0.0.1:0")?;
    /// // The same without a socket.
    /// let responder = builder.responder(&engine)?.for_peer([127, 0, 0, 1].into());
    /// let response = responder.respond("GET", "/api/v1/query?query=1%2B1&time=5", []);
    /// assert_eq!(response.body(), br#"{"status":"success","data":{"resultType":"scalar","result":[5,"2"]}}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[cfg(feature = "promql")]
    pub fn query(mut self, source: Arc<dyn Source>, settings: Settings) -> Self {
        self.queries.source = Some((source, settings));
        self.config.serves_api = true;
        self.config.has_backend = false;
        self
    }

    /// Sets the memory limit for one API request, in bytes. Requires the `promql` feature.
    ///
    /// The limit covers the selected series, the intermediate results and the response text. A
    /// request that exceeds it receives an error that names the limit. Defaults to the value in the
    /// process-wide [`Bounds`](tachometer_query::Bounds).
    #[cfg(feature = "promql")]
    pub fn query_bytes(mut self, max: usize) -> Self {
        self.queries.max_bytes = Some(max);
        self
    }

    /// Adds a custom endpoint that handles `GET` and `HEAD` requests for `path` by calling
    /// `handler`.
    ///
    /// The path is relative to the [prefix](ListenerBuilder::prefix). Any client that may read
    /// `/metrics` can use the endpoint.
    ///
    /// The handler runs on the query threads, never on the listener thread. A slow handler delays
    /// queries and other custom endpoints, but not scrapes or probes. Up to
    /// [`MAX_HTTP_QUERIES`](crate::limits::MAX_HTTP_QUERIES) queries and custom
    /// requests in total can be queued or running, and a client waits no longer than it would for a
    /// query. An axum router or a [`Responder`] has no query threads, so it runs both queries and
    /// handlers on the thread that handles the request.
    ///
    /// A panic in the handler results in status 500, and a response larger than
    /// [`MAX_HTTP_ANSWER_BYTES`](crate::limits::MAX_HTTP_ANSWER_BYTES) in status 422.
    /// Errors use the JSON format of the Prometheus API. All custom requests are counted with the
    /// label `path="host"` in `tachometer_http_requests_total`.
    ///
    /// `bind` fails if a path is added twice, if there are more than
    /// [`MAX_HTTP_ENDPOINTS`](crate::limits::MAX_HTTP_ENDPOINTS) endpoints, or if a
    /// path is reserved. The listener reserves its built-in paths such as `/metrics` and `/health`,
    /// everything below `/page/`, and the paths below `/api/v1/` that any of its features serves.
    ///
    /// ```
    /// use tachometer::serve::{EndpointAnswer, EndpointError};
    /// use tachometer::{Engine, Listener, Registry};
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let responder = Listener::builder()
    ///     .endpoint("/api/v1/double", |request| {
    ///         let number = request.parameter("number").and_then(|text| text.parse::<i32>().ok());
    ///         let number = number.ok_or_else(|| EndpointError::BadRequest("`number` is not an integer".to_owned()))?;
    ///         Ok(EndpointAnswer::json(format!("{}", i64::from(number) * 2)))
    ///     })
    ///     .responder(&engine)?
    ///     .for_peer([127, 0, 0, 1].into());
    /// assert_eq!(responder.respond("GET", "/api/v1/double?number=21", []).body(), b"42");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn endpoint(
        mut self,
        path: impl Into<String>,
        handler: impl Fn(&EndpointRequest<'_>) -> Result<EndpointAnswer, EndpointError>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        let result = self.config.custom_endpoints.add(path.into(), Arc::new(handler));
        self.keep_first_error(result)
    }

    /// Serves the rules and alerts of `manager`. Requires the `rules` and `history` features.
    ///
    /// `/api/v1/rules` and `/api/v1/alerts` follow the Prometheus API, and `/api/v1/events` streams
    /// alert state changes as server-sent events. Any client that may read `/metrics` can use them.
    ///
    /// Responses reflect the most recent evaluation and never wait for one in progress. To make the
    /// results of recording rules available to queries, also pass
    /// [`RuleManager::source`](tachometer_alerting::rules::RuleManager::source) to
    /// [`ListenerBuilder::query`].
    ///
    /// # Events
    ///
    /// | Event | Has an ID | Data |
    /// |---|---|---|
    /// | `alert` | yes | A state change: `at`, `group`, `rule`, `from` and `to` (`inactive`, `pending`, `firing`, `resolved`), `silenced`, and the alert's `labels`, `annotations`, `activeAt`, `keepFiringSince` and `value`. |
    /// | `generation` | no | `generation` and `at`, sent after the rules were evaluated for that snapshot. A client that falls behind receives only the latest one. |
    /// | `missed` | no | `missed`: the number of changes that the client will not receive, or `null` if unknown, for example after a restart. |
    ///
    /// A client that reconnects with `Last-Event-ID` receives the changes since that event. Only
    /// the last [`MAX_RULE_EVENTS`](crate::limits::MAX_RULE_EVENTS) changes are
    /// retained. A client without that header receives only new changes, so it should connect
    /// first and then fetch `/api/v1/alerts`.
    ///
    /// The listener sends a heartbeat comment after
    /// [`HTTP_EVENT_HEARTBEAT`](crate::limits::HTTP_EVENT_HEARTBEAT) without an event;
    /// an axum router sends no heartbeats. At most
    /// [`MAX_HTTP_EVENT_STREAMS`](crate::limits::MAX_HTTP_EVENT_STREAMS) streams can
    /// be open at a time. A client is disconnected if it reads nothing for
    /// [`HTTP_WRITE_TIMEOUT`](crate::limits::HTTP_WRITE_TIMEOUT) or falls behind the
    /// retained changes, and the listener's metrics count the disconnection. Slow clients never
    /// block rule evaluation or the listener thread.
    ///
    /// ```
    /// use std::io::{BufRead, BufReader, Write};
    /// use tachometer::rules::{RuleFile, RuleManager};
    /// use tachometer::{Engine, History, Listener, ManualClock, Registry};
    /// let clock = ManualClock::at(std::time::Duration::from_secs(1_700_000_000));
    /// let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start()?;
    /// let history = History::builder().start(&engine)?;
    /// let file = RuleFile::parse("a.yml", "groups: [{name: g, rules: [{alert: Always, expr: vector(1)}]}]")?;
    /// let manager = RuleManager::builder().file(file).start(&engine, &history)?;
    /// let listener = Listener::builder().rules(&manager).bind(&engine, "127.0.0.1:0")?;
    ///
    /// let mut client = std::net::TcpStream::connect(listener.local_addr())?;
    /// client.write_all(b"GET /api/v1/events HTTP/1.0\r\n\r\n")?;
    /// let mut lines = BufReader::new(client).lines();
    /// while !lines.next().unwrap()?.starts_with("retry: ") {} // the stream is open
    /// engine.refresh();
    /// let data = lines.find(|line| line.as_ref().is_ok_and(|line| line.starts_with("data: "))).unwrap()?;
    /// assert!(data.contains(r#""from":"inactive","to":"pending""#), "{data}");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[cfg(all(feature = "history", feature = "rules"))]
    pub fn rules(mut self, manager: &RuleManager) -> Self {
        let evaluator = tachometer_alerting::rules::status::evaluator(manager);
        let events = Arc::new(EventLog::new());
        evaluator.subscribe(Arc::<EventLog>::downgrade(&events));

        self.config.events = Some(events);
        self.queries.rules = Some(evaluator.clone());
        self.queries.rules_source = Some(manager.source());
        self
    }

    /// Serves the component health tracked by [`Health`] at `/health` and `/health/ready`. Requires
    /// the `health` feature.
    ///
    /// - `/health` returns the full report. The status is 200, or 503 if health is at
    ///   [`unhealthy_from`](tachometer_alerting::health::HealthBuilder::unhealthy_from) or worse.
    /// - `/health/ready` returns a summary. The status is 503 unless the node is
    ///   [ready](tachometer_alerting::health::HealthReport::ready).
    /// - `/health/live` is unaffected, and reports only whether the engine is working.
    ///
    /// If the listener requires credentials and [health is not
    /// protected](ListenerBuilder::protect_health), unauthenticated clients receive only a summary
    /// from `/health`, so alert details are limited to clients that may read `/metrics`. These
    /// endpoints never block, because reports are prepared whenever rules or checks produce
    /// results.
    #[cfg(feature = "health")]
    pub fn health(mut self, health: &Health) -> Self {
        self.config.health = Some(Arc::new(health.clone()));
        self
    }

    /// Serves PromQL queries like [`ListenerBuilder::query`], but forwards them to `backend`.
    /// Requires the `backend` feature.
    ///
    /// Use this when the history does not fit in the memory of the process. Send the series to a
    /// server through remote write, and that server evaluates the queries. Clients still query the
    /// listener. If both this method and `query` are called, the last call takes effect.
    ///
    /// Request parameters are validated as usual. The backend's data, errors and version (in
    /// `status/buildinfo`) are passed through. If the backend is down, is too slow or sends an
    /// invalid response, the client receives the API error `unavailable`, `timeout` or `internal`,
    /// respectively.
    ///
    /// Up to [`HTTP_BACKEND_THREADS`](crate::limits::HTTP_BACKEND_THREADS) requests
    /// wait for the backend at a time, without blocking anything else. If a client disconnects, its
    /// request continues until the backend responds or its timeout expires. Requests are counted in
    /// `tachometer_backend_calls_total`.
    ///
    /// `/metrics/aggregated` is computed locally from fetched samples. If the listener has no
    /// [rules](ListenerBuilder::rules), `/api/v1/rules` and `/api/v1/alerts` return those of the
    /// backend.
    #[cfg(feature = "backend")]
    pub fn query_backend(mut self, backend: crate::backend::Backend) -> Self {
        self.queries.backend = Some(backend);
        self.config.serves_api = true;
        self.config.has_backend = true;
        self
    }

    /// Adds the rules and alerts of the backend to those of an earlier call to `rules`. This is for
    /// `tacho fleet`, and is not part of the public API.
    #[cfg(all(feature = "backend", feature = "history", feature = "rules"))]
    #[doc(hidden)]
    pub fn with_backend_rules(mut self) -> Self {
        if let (Some(rules), Some(backend)) = (&mut self.queries.rules, &self.queries.backend) {
            *rules = Arc::new(crate::api::merged::MergedRules::new(rules.clone(), backend.clone()));
        }
        self
    }

    /// Sets whether the dashboard is served at `/`. Requires the `page` feature.
    ///
    /// The dashboard is served by default if the listener serves queries or rules
    /// ([`query`](ListenerBuilder::query), [`query_backend`](ListenerBuilder::query_backend),
    /// [`rules`](ListenerBuilder::rules)). Otherwise `/` is a plain index page.
    ///
    /// The dashboard shows health, firing alerts, and the panels declared by the bundles in the
    /// engine's registry (see [`declare`](tachometer_engine::declare)). Latencies appear as
    /// heatmaps of their HDR buckets, roles and terms as timelines, and other values as line charts
    /// with their alert thresholds. It can also plot any other metric by name, or a PromQL
    /// expression.
    ///
    /// Any client that may read `/metrics` can open the dashboard. It loads no external resources
    /// and uses only the HTTP API: the Prometheus endpoints, plus `/api/v1/bundles`,
    /// `/api/v1/heatmap` and `/api/v1/live`.
    ///
    /// # Performance
    ///
    /// The initial download is 92 kB. After that, each viewer receives one event per snapshot, with
    /// the values of the visible expressions. These are evaluated off the listener thread, and
    /// viewers of the same panels share one evaluation. Up to
    /// [`MAX_HTTP_LIVE_STREAMS`](crate::limits::MAX_HTTP_LIVE_STREAMS) viewers can be
    /// connected at a time; further viewers receive an error. With a [`Responder`] or a router, the
    /// dashboard polls once per second instead of using a stream.
    ///
    /// # Examples
    ///
    /// ```
    /// use tachometer::catalogue::raft::RaftMetrics;
    /// use tachometer::rules::{RuleFile, RuleManager};
    /// use tachometer::{Engine, History, Listener, Registry};
    /// let registry = Registry::new();
    /// RaftMetrics::register(&registry)?; // the dashboard shows its panels
    /// let engine = Engine::builder().registry(&registry).start()?;
    /// let history = History::builder().start(&engine)?;
    /// let alerts = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()])?;
    /// let manager = RuleManager::builder().file(alerts).start(&engine, &history)?;
    /// let listener = Listener::builder()
    ///     .query(manager.source(), Default::default())
    ///     .rules(&manager)
    ///     .bind(&engine, "127.0.0.1:0")?;
    /// println!("look at http://{}/", listener.local_addr());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[cfg(feature = "page")]
    pub fn page(mut self, enabled: bool) -> Self {
        self.config.is_dashboard_disabled = !enabled;
        self
    }

    /// Adds the panels of `bundles` to the dashboard. Requires the `page` feature.
    ///
    /// Use this for series that are not in the engine's registry, such as series from other
    /// processes that are available through [`query`](ListenerBuilder::query).
    ///
    /// ```
    /// use tachometer::{Listener, catalogue};
    /// let builder = Listener::builder().bundles(catalogue::declarations());
    /// ```
    #[cfg(feature = "page")]
    pub fn bundles(
        mut self,
        bundles: impl IntoIterator<Item = tachometer_engine::declare::Bundle>,
    ) -> Self {
        self.queries.bundles.extend(bundles.into_iter().map(Arc::new));
        self
    }
}
