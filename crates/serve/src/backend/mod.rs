//! A client for servers that implement the Prometheus query API, such as Prometheus, Mimir, Thanos
//! and VictoriaMetrics. Requires the `backend` feature, and `tls` for `https://` URLs.
//!
//! A process that cannot keep its history in memory can query such a server instead, for example
//! one that it feeds through remote write. There are two ways to use a [`Backend`]:
//!
//! - [`ListenerBuilder::query_backend`](crate::ListenerBuilder::query_backend) forwards
//!   `/api/v1/query` and related requests to the backend, which evaluates them with its own PromQL
//!   dialect and limits. Its responses are passed through unchanged.
//! - `Backend` implements [`Source`](tachometer_query::Source) for the rules and queries of this
//!   process. The backend evaluates each expression as a whole, so a rule gives the same result as
//!   it would in Prometheus at that evaluation time, even for series that have gone stale.
//!
//! Three things are evaluated locally, from fetched samples: `/metrics/aggregated`, expressions
//! that also need the results of local recording rules, and expressions that the backend rejects as
//! invalid (for example, a function from a later PromQL version). The fetched samples do not
//! include staleness markers. Local evaluation therefore detects that a series is stale at the end
//! of the fetched time range, but not that it was temporarily stale earlier.
//!
//! If one of the backend's stores does not respond, the backend may send a partial response. The
//! rules and queries of this process treat that as an error, because the missing series would
//! otherwise appear to have ended.
//!
//! Metadata (type, help and unit) comes from the backend, which has no metadata for most series
//! that it received through remote write.
//!
//! # Implementation
//!
//! `client` sends requests and enforces limits, `parse` reads the JSON responses, `source`
//! evaluates queries and selects series, `spacing` measures the time between samples, and `metrics`
//! counts and times the requests.

mod builder;
mod client;
mod error;
pub(crate) mod metrics;
pub(crate) mod parse;
mod source;
mod spacing;

pub use builder::BackendBuilder;
pub(crate) use client::describe_body;
pub use error::{BackendError, log_server_text};

use client::Server;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::runtime::register_self_metrics;
use tachometer_engine::{Error, Registry};
use tachometer_net::client::Method;
use tachometer_query::{Answer, Times};

/// Parses a JSON response from `/api/v1/query` or `/api/v1/query_range` that was obtained without a
/// [`Backend`].
///
/// ```
/// use tachometer::query::Answer;
/// let text = r#"{"status":"success","data":{"resultType":"scalar","result":[1700000000.25,"42"]}}"#;
/// let answer = tachometer::backend::parse_answer(text).unwrap();
/// assert_eq!(answer, Answer::Scalar { time_ms: 1_700_000_000_250, value: 42.0 });
/// assert!(tachometer::backend::parse_answer("<html>").is_err());
/// ```
///
/// # Errors
///
/// Returns a description of the problem if `text` is not a successful query response.
pub fn parse_answer(text: &str) -> Result<Answer, String> {
    parse::query_result(text).map(|(result, _)| result)
}

/// A client for a server that implements the Prometheus query API. Requires the `backend` feature.
///
/// Each call sends a request and blocks the calling thread until the response arrives, for at most
/// [`Backend::time_limit`]. Nothing runs in the background. Connections are reused between calls
/// and shared between clones. A request is retried once if its reused connection turns out to be
/// closed. After a status of 429 or 503 with `Retry-After`, requests to the API wait for that time and
/// are sent again, or fail at once if that would exceed their timeout.
///
/// ```
/// use tachometer::{Backend, Engine, Listener, Registry};
/// let backend = Backend::builder("http://127.0.0.1:9090/prometheus")
///     .header("X-Scope-OrgID", "orders")
///     .bearer_token("secret")
///     .build()?;
/// let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let listener = Listener::builder().query_backend(backend).bind(&engine, "127.0.0.1:0")?;
/// // The listener now forwards /api/v1/query to the backend.
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone)]
pub struct Backend {
    server: Arc<Server>,
    metrics: Option<metrics::Calls>,
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backend").field("address", &self.address()).finish_non_exhaustive()
    }
}

impl Backend {
    /// Creates a client for the backend at `url` with default settings. See [`Backend::builder`].
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`BackendBuilder::build`].
    pub fn new(url: impl Into<String>) -> Result<Backend, Error> {
        Backend::builder(url).build()
    }

    /// Returns a builder for a client of the backend at `url`.
    ///
    /// The URL has the form `http://host:port`, or starts with `https://` if the `tls` feature is
    /// enabled. It includes any path that precedes `/api/v1`, such as `/prometheus` for Mimir. For
    /// a Unix socket, use `unix:` followed by the socket's path.
    pub fn builder(url: impl Into<String>) -> BackendBuilder {
        BackendBuilder::new(url.into())
    }

    /// Returns the backend's URL, without any secrets.
    pub fn address(&self) -> &str {
        &self.server.address
    }

    /// Returns the timeout for each request.
    pub fn time_limit(&self) -> Duration {
        self.server.timeout
    }

    /// Runs an instant query at `time_ms` (milliseconds since the Unix epoch), or at the current
    /// time if it is `None`.
    ///
    /// ```no_run
    /// use tachometer::Backend;
    /// use tachometer::query::Answer;
    /// let backend = Backend::new("http://127.0.0.1:9090")?;
    /// if let Answer::Vector(samples) = backend.instant("up == 0", None)? {
    ///     for sample in &samples {
    ///         println!("{} is down", sample.labels);
    ///     }
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error if the backend is unreachable, times out or rejects the query.
    pub fn instant(&self, query: &str, time_ms: Option<i64>) -> Result<Answer, BackendError> {
        Ok(self.run_query(query, time_ms.map(Times::Instant), self.time_limit(), None)?.0)
    }

    /// Runs a range query from `start_ms` to `end_ms` inclusive, in steps of `step_ms`, and returns
    /// an [`Answer::Matrix`].
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Backend::instant`].
    pub fn range(
        &self,
        query: &str,
        (start_ms, end_ms): (i64, i64),
        step_ms: i64,
    ) -> Result<Answer, BackendError> {
        let times = Times::Range { start_ms, end_ms, step_ms };
        Ok(self.run_query(query, Some(times), self.time_limit(), None)?.0)
    }

    /// Evaluates a query on the backend. `times` defaults to now, and `lookback` to the backend's
    /// setting. If the result is partial, also returns the backend's warning.
    fn run_query(
        &self,
        query: &str,
        times: Option<Times>,
        timeout: Duration,
        lookback: Option<Duration>,
    ) -> Result<(Answer, Option<String>), BackendError> {
        let seconds = client::seconds;
        let (path, mut form) = match times {
            None => ("/api/v1/query", vec![]),
            Some(Times::Instant(time)) => ("/api/v1/query", vec![("time", seconds(time))]),
            Some(Times::Range { start_ms, end_ms, step_ms }) => {
                let range = [("start", start_ms), ("end", end_ms), ("step", step_ms)];
                ("/api/v1/query_range", range.map(|(name, ms)| (name, seconds(ms))).into())
            }
        };

        let timeout = timeout.min(self.time_limit());
        // Make the backend time out when this request does.
        form.push(("timeout", format!("{}ms", timeout.as_millis().max(1))));
        let lookback = lookback.map(|lookback| format!("{}ms", lookback.as_millis()));
        form.extend(lookback.map(|text| ("lookback_delta", text)));
        let form = form.iter().map(|(name, value)| (*name, &**value));
        let form: Vec<_> = [("query", query)].into_iter().chain(form).collect();
        let response = self.fetch(path, &form, timeout, |body| parse::query_result(&body));
        response.map_err(|failure| failure.error)
    }

    /// Sends a GET request for an arbitrary path on the server, and returns the status code and the
    /// body. An HTTP error status is not treated as an error.
    ///
    /// ```no_run
    /// let backend = tachometer::Backend::new("http://127.0.0.1:9464")?;
    /// let (status, report) = backend.get("/health", &[])?;
    /// println!("{status}: {report}");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error if the backend is unreachable or times out, or if the response is too large
    /// or is not valid UTF-8.
    pub fn get(
        &self,
        path: &str,
        parameters: &[(&str, &str)],
    ) -> Result<(u16, String), BackendError> {
        let (status, body) = self.server.send(Method::GET, path, parameters, self.time_limit())?;
        let text = String::from_utf8(body);
        Ok((status, text.map_err(|_| self.server.malformed(format!("{path} is not UTF-8")))?))
    }

    /// Returns a client that records its calls in `registry`, if self-monitoring is enabled.
    pub(crate) fn with_metrics(self, registry: &Registry) -> Result<Backend, Error> {
        Ok(Backend { metrics: register_self_metrics(registry, metrics::Calls::register)?, ..self })
    }
}
