//! Serves the endpoints from an application's own HTTP server.

use crate::ListenerBuilder;
use crate::access::Peer;
use crate::dispatch::CancelToken;
use crate::metrics::{Code, PathLabel};
use crate::reply::Reply;
use crate::request::{Request, Route};
use crate::scrape::Charge;
use crate::service::Service;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use tachometer_engine::resources::Reservation;
use tachometer_engine::{Engine, Error};

/// Handles requests like a [`Listener`](crate::Listener), for use in an existing HTTP server.
/// Requires the `http` feature.
///
/// Clones share the same state. The listener settings that do not concern connections also apply to
/// a responder: the prefix, formats, sums over labels and credentials.
///
/// Without credentials, a client counts as another machine, and gets only the public routes, unless
/// you pass its address to [`Responder::for_peer`]. If your server authenticates its clients itself,
/// [allow](ListenerBuilder::allow) `0.0.0.0/0` and `::/0`.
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
/// let response = responder.respond("GET", "/metrics?name[]=requests_total", headers);
/// assert_eq!(response.status(), 200);
/// assert!(response.body().ends_with(b"\nrequests_total 3\n"));
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone)]
pub struct Responder {
    pub(crate) service: Arc<Service>,
    pub(crate) peer: Peer,
}

tachometer_engine::debug! { Responder {} }

/// An HTTP response produced by a [`Responder`]. Clones share the body.
///
/// ```
/// # use tachometer::{Engine, Registry, serve::Responder};
/// # let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let responder = Responder::new(&engine)?.for_peer([127, 0, 0, 1].into());
/// let response = responder.respond("GET", "/stats", []);
/// assert!(response.headers().any(|header| header == ("Content-Type", "application/json")));
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Answer {
    code: Code,
    headers: Vec<(&'static str, String)>,
    body: Arc<Vec<u8>>,
    /// The body's share of the memory budget for requests.
    _reservation: Option<Arc<Reservation>>,
    _charge: Option<Arc<Charge>>,
}

impl Answer {
    pub(crate) fn new(Reply { code, headers, body, reservation, charge, .. }: Reply) -> Answer {
        Answer {
            code,
            headers,
            body: body.into_bytes(),
            _reservation: reservation,
            _charge: charge,
        }
    }

    /// Returns the HTTP status code.
    pub fn status(&self) -> u16 {
        self.code.number()
    }

    /// Returns the header names and values, except for `Content-Length` and `Date`, which the
    /// server is expected to add.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.headers.iter().map(|(name, value)| (*name, &**value))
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

    /// Returns a responder for the requests of the client at `address`. It shares the state of this
    /// one.
    ///
    /// Without credentials, a client that is neither at a loopback address nor in the
    /// [allow list](ListenerBuilder::allow) gets only `/metrics`, the health summary and
    /// `/api/v1/slowest`. A browser gets nothing under an [unknown name](ListenerBuilder::host).
    ///
    /// ```
    /// # use tachometer::{Engine, Registry, serve::Responder};
    /// # let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let responder = Responder::new(&engine)?.for_peer([192, 0, 2, 7].into());
    /// assert_eq!(responder.respond("GET", "/metrics", []).status(), 200);
    /// assert_eq!(responder.respond("GET", "/stats", []).status(), 403);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn for_peer(&self, address: IpAddr) -> Responder {
        Responder { service: self.service.clone(), peer: Peer::at(address, None) }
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
    /// [`MAX_HTTP_FORM_BYTES`](crate::limits::MAX_HTTP_FORM_BYTES) results in status
    /// 413.
    pub fn respond_with<'a>(
        &self,
        method: &str,
        target: &str,
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        body: Vec<u8>,
    ) -> Answer {
        let headers: Vec<_> = headers.into_iter().collect();
        let (request_info, mut route) =
            Request { peer: self.peer, method, target, headers }.route(&self.service.config);
        route.set_body(body);
        self.handle(request_info.path_label, route, None)
    }

    /// Handles a routed request, and records it in the metrics under the label `path`.
    pub(crate) fn handle(
        &self,
        path: PathLabel,
        route: Route,
        cancel_token: CancelToken,
    ) -> Answer {
        let started = Instant::now();
        let reply = self.service.reply(route, cancel_token);
        self.service.metrics.record_response(path, reply.code);
        if reply.scrape_id.is_some() {
            self.service.metrics.record_scrape(started.elapsed());
        }
        Answer::new(reply)
    }
}
