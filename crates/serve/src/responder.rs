//! Serves the endpoints from an application's own HTTP server.

use super::ListenerBuilder;
use super::calls::{Calls, Requester};
use super::metrics::ListenerMetrics;
use super::request::{Request, Route, route_request};
use super::scrape::{Scrape, ScrapeRenderer};
use super::service::{Body, Reply, Service};
use std::fmt;
use std::sync::Arc;
use std::time::Instant;
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::{Engine, Error};
use tachometer_support::sync::Mutex;

/// Handles requests like a [`Listener`](crate::Listener), for use in an existing HTTP server.
/// Requires the `http` feature.
///
/// Clones share the same state. The listener settings that do not concern connections also apply to
/// a responder: the prefix, formats, [sums](ListenerBuilder::sum_over) and credentials.
///
/// [`Responder::respond`] takes and encodes a snapshot on the calling thread, which takes
/// microseconds to milliseconds. In an async runtime, call it where blocking is allowed. Concurrent
/// calls share snapshots and encoded responses.
///
/// Unless the endpoints must be part of your own server, prefer `tachometer::start`, which runs a
/// listener and the other components.
///
/// ```
/// use tachometer::{Engine, Registry, serve::Responder};
/// let registry = Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let engine = Engine::builder().registry(&registry).start()?;
/// let responder = Responder::new(&engine)?;
/// let headers = [("Accept", &b"text/plain"[..])];
/// let answer = responder.respond("GET", "/metrics?name[]=requests_total", headers);
/// assert_eq!(answer.status(), 200);
/// assert!(answer.body().ends_with(b"\nrequests_total 3\n"));
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone)]
pub struct Responder(Arc<Shared>);

struct Shared {
    service: Service,
    /// Locked during encoding, so that a concurrent scrape can reuse the result.
    renderer: Mutex<ScrapeRenderer>,
}

/// An HTTP response produced by a [`Responder`]. Clones share the body.
///
/// ```
/// # use tachometer::{Engine, Registry, serve::Responder};
/// # let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let answer = Responder::new(&engine)?.respond("GET", "/stats", []);
/// assert!(answer.headers().any(|header| header == ("Content-Type", "application/json")));
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Answer {
    head: Reply,
    body: Arc<Vec<u8>>,
}

impl Answer {
    fn from_reply(mut reply: Reply) -> Answer {
        let body = std::mem::replace(&mut reply.body, Body::Text(String::new()));
        Answer { head: reply, body: body.into_bytes() }
    }

    /// Returns the HTTP status code.
    pub fn status(&self) -> u16 {
        self.head.code.number()
    }

    /// Returns the header names and values, except for `Content-Length` and `Date`, which the
    /// server is expected to add.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.head.headers.iter().map(|(name, value)| (*name, &**value))
    }

    /// Returns the body. It is also present for a `HEAD` request, in which case the server must not
    /// send it.
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    /// Converts the response into its body, which is shared with other responses to the same
    /// scrape.
    pub fn into_body(self) -> Arc<Vec<u8>> {
        self.body
    }
}

impl fmt::Debug for Responder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responder").finish_non_exhaustive()
    }
}

impl Responder {
    /// Creates a responder for `engine`, with no path prefix and no authentication.
    ///
    /// If `engine` records its own metrics, the responder adds its `tachometer_http_…` metrics to
    /// the same registry. The responder does not keep the engine running. Once the engine is
    /// stopped or dropped, scrapes receive status 503.
    ///
    /// # Errors
    ///
    /// Returns an error if the engine is not running, or if one of the responder's own metrics is
    /// already registered with a different definition.
    pub fn new(engine: &Engine) -> Result<Responder, Error> {
        ListenerBuilder::default().responder(engine)
    }

    pub(super) fn from_service(service: Service) -> Responder {
        let renderer = Mutex::new(ScrapeRenderer::new(&service));
        Responder(Arc::new(Shared { service, renderer }))
    }

    /// Handles a request, given its method, its target (path and query string) and its headers.
    pub fn respond<'a>(
        &self,
        method: &str,
        target: &str,
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    ) -> Answer {
        self.respond_with(method, target, headers, Vec::new())
    }

    /// Like [`Responder::respond`], but for a request with a body.
    ///
    /// The query endpoints (`ListenerBuilder::query`) read the body as a form; other endpoints
    /// ignore it. Queries are evaluated on the calling thread and can block it until their timeout.
    /// The caller is responsible for limiting how much of the body it reads. A form larger than
    /// [`MAX_HTTP_FORM_BYTES`](tachometer_support::limits::MAX_HTTP_FORM_BYTES) results in status 413.
    pub fn respond_with<'a>(
        &self,
        method: &str,
        target: &str,
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        body: Vec<u8>,
    ) -> Answer {
        self.respond_to(method, target, headers, body, None)
    }

    /// Like `respond_with`, but cancels a query soon after `requester` is dropped.
    pub(super) fn respond_to<'a>(
        &self,
        method: &str,
        target: &str,
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        body: Vec<u8>,
        requester: Requester,
    ) -> Answer {
        let headers: Vec<_> = headers.into_iter().collect();
        let service = &self.0.service;
        let started = Instant::now();
        let request = route_request(method, target, &headers, &service.config).with_body(body);
        let scrape = self.scrape(&request);
        let is_scrape = scrape.is_some();
        let reply = service.reply(&request, scrape, requester, Instant::now());
        if is_scrape {
            service.metrics.record_scrape(started.elapsed());
        }
        Answer::from_reply(reply)
    }

    /// Opens an event stream and returns it with the response head. If the request is refused or
    /// its method is `HEAD`, returns the complete response as `Err`.
    #[cfg(feature = "axum")]
    pub(super) fn stream(
        &self,
        method: &str,
        target: &str,
        headers: &super::request::Headers<'_>,
    ) -> Result<(super::events::EventStream, Answer), Answer> {
        let service = &self.0.service;
        let request = route_request(method, target, headers, &service.config);
        let stream = match &request.route {
            Route::Events(last_id) if !request.is_head => service.events(last_id.as_deref()),
            _ => Err(service.reply(&request, None, None, Instant::now())),
        };
        stream.map(|(stream, head)| (stream, Answer::from_reply(head))).map_err(Answer::from_reply)
    }

    /// Counts a client that read its event stream too slowly.
    #[cfg(feature = "axum")]
    pub(super) fn record_slow_client(&self) {
        self.0.service.metrics.record_closed(super::metrics::Limit::Slow);
    }

    fn scrape(&self, request: &Request) -> Option<Scrape> {
        let Route::Scrape(key) = &request.route else { return None };
        // Take the snapshot before locking, so that concurrent scrapes can share it.
        let snapshot = self.0.service.snapshot(key.query.latest)?;
        let mut renderer = self.0.renderer.lock();
        Some(renderer.render(&snapshot, key))
    }
}

/// Creates the service behind a listener, responder or router.
pub(super) fn service(engine: &Engine, mut builder: ListenerBuilder) -> Result<Service, Error> {
    builder.config.sum_over.extend(&super::configure::process_sums());
    let metrics = ListenerMetrics::register(engine)?;
    #[cfg(feature = "promql")]
    let (api, events) = builder.queries.start(engine, builder.health.clone())?;
    #[cfg(not(feature = "promql"))]
    let (api, events) = (None, None);
    Ok(Service {
        engine: engine.handle(),
        metrics,
        calls: Arc::new(Calls::new(api, builder.config.custom.clone())),
        config: builder.config,
        events,
        health: builder.health,
        limits: builder.limits,
    })
}
