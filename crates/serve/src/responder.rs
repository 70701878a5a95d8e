//! The endpoints without the sockets: for a host that has an HTTP server of its own.

use super::ListenerBuilder;
use super::calls::{Asker, Calls};
use super::own::OwnMetrics;
use super::page::{Page, Pages};
use super::request::{Asks, Request, read};
use super::site::{Body, Reply, Site};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::{Engine, Error};

/// Handles requests like a [`Listener`](crate::Listener), for use in an existing HTTP server.
/// Requires the `http` feature.
///
/// Clones share the same state. Listener settings that do not concern connections apply: the
/// prefix, formats, sums and credentials.
///
/// [`Responder::respond`] takes and encodes a snapshot on the calling thread, which takes
/// microseconds to milliseconds. In an async runtime, call it where blocking is allowed. Concurrent
/// calls share snapshots and encoded responses.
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
pub struct Responder(Arc<Endpoints>);

struct Endpoints {
    site: Site,
    /// Locked while a page is made, so that a second request for it finds it done.
    pages: Mutex<Pages>,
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
    fn of(mut reply: Reply) -> Answer {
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

    pub(super) fn of(site: Site) -> Responder {
        let pages = Mutex::new(Pages::new(&site));
        Responder(Arc::new(Endpoints { site, pages }))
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
    /// [`MAX_HTTP_FORM_BYTES`](tachometer_limits::MAX_HTTP_FORM_BYTES) results in status 413.
    pub fn respond_with<'a>(
        &self,
        method: &str,
        target: &str,
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        body: Vec<u8>,
    ) -> Answer {
        self.respond_to(method, target, headers, body, None)
    }

    /// The same; soon with an error, if it is a query, once `asker` is gone.
    pub(super) fn respond_to<'a>(
        &self,
        method: &str,
        target: &str,
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        body: Vec<u8>,
        asker: Asker,
    ) -> Answer {
        let headers: Vec<_> = headers.into_iter().collect();
        let site = &self.0.site;
        let began = Instant::now();
        let request = read(method, target, &headers, &site.rules).with_body(body);
        let page = self.page(&request);
        let scraped = page.is_some();
        let reply = site.reply(&request, page, asker, Instant::now());
        if scraped {
            site.own.scraped(began.elapsed());
        }
        Answer::of(reply)
    }

    /// A stream of events and its head, or the answer that there is none.
    #[cfg(feature = "axum")]
    pub(super) fn stream(
        &self,
        method: &str,
        target: &str,
        headers: &super::request::Headers<'_>,
    ) -> Result<(super::events::EventStream, Answer), Answer> {
        let site = &self.0.site;
        let request = read(method, target, headers, &site.rules);
        let stream = match &request.asks {
            Asks::Events(last) if !request.bare => site.events(last.as_deref()),
            _ => Err(site.reply(&request, None, None, Instant::now())),
        };
        stream.map(|(stream, head)| (stream, Answer::of(head))).map_err(Answer::of)
    }

    /// Counts a client that did not take its events in time.
    #[cfg(feature = "axum")]
    pub(super) fn was_slow(&self) {
        self.0.site.own.closed(super::own::Limit::Slow);
    }

    fn page(&self, request: &Request) -> Option<Page> {
        let Asks::Page(key) = &request.asks else { return None };
        // Before the lock: those who wait for it have asked, and take the snapshot that has them all.
        let cut = self.0.site.snapshot(key.query.latest)?;
        let mut pages = self.0.pages.lock().unwrap_or_else(PoisonError::into_inner);
        Some(pages.page(&cut, key))
    }
}

/// What a builder's listener, responder or router serves of `engine`.
pub(super) fn site(engine: &Engine, mut builder: ListenerBuilder) -> Result<Site, Error> {
    builder.rules.sum_over.extend(&super::configure::process_sums());
    let own = OwnMetrics::register(engine)?;
    #[cfg(feature = "promql")]
    let (api, events) = builder.queries.start(engine, builder.health.clone())?;
    #[cfg(not(feature = "promql"))]
    let (api, events) = (None, None);
    Ok(Site {
        engine: engine.handle(),
        own,
        calls: Arc::new(Calls::new(api, builder.rules.hosts.clone())),
        rules: builder.rules,
        events,
        health: builder.health,
        limits: builder.limits,
    })
}
