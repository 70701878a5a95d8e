//! A `tower` layer that records request counts, durations and in-flight requests for HTTP services,
//! including axum's.
//!
//! ```
//! use tachometer::{Registry, facade::tower::HttpLayer};
//! let registry = Registry::new();
//! // The template, never the path: what the router has left in the request's extensions.
//! struct Route(&'static str);
//! let layer = HttpLayer::new(&registry)?.route(|extensions| Some(extensions.get::<Route>()?.0));
//! # let _ = layer;
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! With the `axum` feature, the route template defaults to axum's `MatchedPath`, so
//! `Router::new().route(…).layer(layer)` is enough.
//!
//! | Series | Meaning |
//! |---|---|
//! | `http_requests_total{method, route, status}` | Completed requests; `status="error"` if the service returned an error instead of a response |
//! | `http_request_duration_seconds{method, route, status}` | The time from the call until the response head is ready, recorded in nanoseconds |
//! | `http_requests_in_flight` | Requests that have started and not finished |
//! | `http_requests_dropped_total{method, route, reason}` | Futures dropped before they completed: `reason="cancelled"` after a client disconnect or a timeout, `reason="panicked"` after a panic |
//!
//! The raw path is never used as a label. A request without a route template has
//! `route="unmatched"`, and a non-standard method has `method="other"`. Templates beyond the
//! [family limit](tachometer_engine::limits::DEFAULT_FAMILY_LIMIT) share the series
//! `overflow="true"`.
//!
//! [`HttpLayer::exemplars`] records each duration with the request's trace, which links a slow
//! bucket to one of its requests: `HttpLayer::new(registry)?.exemplars(traceparent)`.
//!
//! To record into existing series, such as those of a bundle, use [`HttpLayer::recording`].
//! [`HttpLayer::event_store`] and [`HttpLayer::control_plane`] record into the catalogue's bundles,
//! under those bundles' metric names.
//!
//! # Cost
//!
//! A request costs two clock reads, an allocation for the route template, and lookups of about ten
//! nanoseconds each. Exemplars add the parsing of a header and a few nanoseconds for recording.

use super::TraceContext;
use http::{Extensions, HeaderMap, Method, Request, Response};
use pin_project_lite::pin_project;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tachometer_catalogue::event_store::{ControlPlaneMetrics, EventStoreMetrics};
use tachometer_engine::{Counter, Error, Family, Histogram, Lookup, Registry, Unit, UpDownCounter};

/// A function that finds a request's route template in its extensions.
pub type RouteOf = for<'a> fn(&'a Extensions) -> Option<&'a str>;

/// A function that returns the trace that a request belongs to.
pub type TraceOf = fn(&HeaderMap, &Extensions) -> Option<TraceContext>;

/// Returns the trace in a request's `traceparent` header, for use with [`HttpLayer::exemplars`].
///
/// Returns `None` if the header is missing, repeated or invalid. See
/// [`TraceContext::from_traceparent`].
pub fn traceparent(headers: &HeaderMap, _: &Extensions) -> Option<TraceContext> {
    let mut all = headers.get_all("traceparent").iter();
    let header = all.next().filter(|_| all.next().is_none())?;
    TraceContext::from_traceparent(header)
}

/// A layer that records HTTP metrics. See the [module documentation](self).
///
/// Clones record into the same series.
#[derive(Clone)]
pub struct HttpLayer {
    metrics: Arc<HttpMetrics>,
    route: RouteOf,
    trace: Option<TraceOf>,
}

tachometer_engine::debug! { HttpLayer {} }

#[derive(Clone)]
struct HttpMetrics {
    requests: Family<Counter, 3>,
    durations: Durations,
    in_flight: Option<UpDownCounter>,
    dropped: Family<Counter, 3>,
}

#[derive(Clone)]
enum Durations {
    ByStatus(Family<Histogram, 3>),
    ByRoute(Family<Histogram, 2>),
}

impl HttpLayer {
    /// Creates a layer that records into `registry`.
    ///
    /// # Errors
    /// Returns an error if one of the layer's metrics is already registered with a different
    /// definition, or if there are too many series.
    pub fn new(registry: &Registry) -> Result<HttpLayer, Error> {
        let keys = ["method", "route", "status"];
        let durations = "From the call to the head of the response.";
        let durations = registry.metric("http_request_duration_seconds", durations);
        let in_flight = "Requests begun and not ended.";
        let in_flight = registry.up_down_counter("http_requests_in_flight", in_flight)?;
        let dropped = "Requests whose future was dropped before it answered.";
        let dropped = registry.metric("http_requests_dropped_total", dropped);
        Ok(Self::of(HttpMetrics {
            requests: registry.metric("http_requests_total", "Requests answered.").family(keys)?,
            durations: Durations::ByStatus(durations.unit(Unit::Nanoseconds).family(keys)?),
            in_flight: Some(in_flight),
            dropped: dropped.family(["method", "route", "reason"])?,
        }))
    }

    /// Creates a layer that records into existing families.
    ///
    /// The labels of `requests` are the method, route template and status, in that order. The
    /// labels of `durations` are the method and route template, and its values are nanoseconds.
    ///
    /// If a request's future is dropped before it completes, the request is counted with the status
    /// `cancelled` or `panicked`.
    ///
    /// ```
    /// use tachometer::{Registry, Unit, facade::tower::HttpLayer};
    /// let registry = Registry::new();
    /// let requests = registry.metric("shop_requests_total", "Answered.").family(["verb", "page", "code"])?;
    /// let durations = registry.metric("shop_request_seconds", "To the answer.").unit(Unit::Nanoseconds);
    /// let in_flight = registry.up_down_counter("shop_requests", "Begun and not ended.")?;
    /// let layer = HttpLayer::recording(&requests, &durations.family(["verb", "page"])?).in_flight(&in_flight);
    /// # let _ = layer;
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn recording(requests: &Family<Counter, 3>, durations: &Family<Histogram, 2>) -> HttpLayer {
        Self::of(HttpMetrics {
            requests: requests.clone(),
            durations: Durations::ByRoute(durations.clone()),
            in_flight: None,
            dropped: requests.clone(),
        })
    }

    /// Tracks the number of requests that have started and not finished in `in_flight`.
    pub fn in_flight(mut self, in_flight: &UpDownCounter) -> HttpLayer {
        Arc::make_mut(&mut self.metrics).in_flight = Some(in_flight.clone());
        self
    }

    /// Creates a layer that records into the HTTP series of an event store. See
    /// [`HttpLayer::recording`].
    pub fn event_store(store: &EventStoreMetrics) -> HttpLayer {
        Self::recording(&store.http_requests, &store.http_request_duration)
            .in_flight(&store.http_requests_in_flight)
    }

    /// Creates a layer that records into the HTTP series of a control plane. See
    /// [`HttpLayer::recording`].
    pub fn control_plane(control: &ControlPlaneMetrics) -> HttpLayer {
        Self::recording(&control.http_requests, &control.http_request_duration)
    }

    fn of(metrics: HttpMetrics) -> HttpLayer {
        HttpLayer { metrics: Arc::new(metrics), route: default_route, trace: None }
    }

    tachometer_engine::setters! {
        /// Sets the function that finds a request's route template. It must return values from a
        /// fixed set, because each value creates series.
        route(route: RouteOf) => route;
        /// Records each request's duration with its trace as an
        /// [exemplar](tachometer_engine::Exemplar), if the trace is sampled. Off by default.
        ///
        /// Pass [`traceparent`] to use the client's span, or your own function that finds the
        /// server's span in the request's extensions.
        ///
        /// ```
        /// use tachometer::{Registry, facade::tower::{HttpLayer, traceparent}};
        /// let layer = HttpLayer::new(&Registry::new())?.exemplars(traceparent);
        /// # let _ = layer;
        /// # Ok::<(), tachometer::Error>(())
        /// ```
        exemplars(trace: TraceOf) => trace;
    }
}

#[cfg(feature = "axum")]
fn default_route(extensions: &Extensions) -> Option<&str> {
    extensions.get::<axum::extract::MatchedPath>().map(|path| path.as_str())
}

#[cfg(not(feature = "axum"))]
fn default_route(_: &Extensions) -> Option<&str> {
    None
}

fn method_of(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::PATCH => "PATCH",
        Method::DELETE => "DELETE",
        Method::OPTIONS => "OPTIONS",
        Method::CONNECT => "CONNECT",
        Method::TRACE => "TRACE",
        _ => "other",
    }
}

impl<S> tower_layer::Layer<S> for HttpLayer {
    type Service = HttpService<S>;

    fn layer(&self, inner: S) -> HttpService<S> {
        HttpService { inner, layer: self.clone() }
    }
}

/// A service wrapped by [`HttpLayer`].
#[derive(Clone, Debug)]
pub struct HttpService<S> {
    inner: S,
    layer: HttpLayer,
}

impl<S, B, R> tower_service::Service<Request<B>> for HttpService<S>
where
    S: tower_service::Service<Request<B>, Response = Response<R>>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = HttpFuture<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let route = (self.layer.route)(request.extensions()).unwrap_or("unmatched").into();
        let trace = self.layer.trace.and_then(|of| of(request.headers(), request.extensions()));
        let metrics = self.layer.metrics.clone();
        metrics.in_flight.iter().for_each(UpDownCounter::inc);
        let (method, began) = (method_of(request.method()), Instant::now());
        // Inside a call of the service, until it has returned.
        let mut open = Open { metrics, method, route, trace, began, phase: Phase::Inside };
        let inner = self.inner.call(request);
        open.phase = Phase::Waiting;
        HttpFuture { inner, open }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Phase {
    /// The service's own code runs: to be dropped now is to be unwound.
    Inside,
    Waiting,
    Answered,
}

/// A request in flight. What ends it, ends here.
struct Open {
    metrics: Arc<HttpMetrics>,
    method: &'static str,
    route: Box<str>,
    trace: Option<TraceContext>,
    began: Instant,
    phase: Phase,
}

impl Open {
    fn answered(&mut self, status: &str) {
        let labels = [self.method, &self.route, status];
        let took = self.began.elapsed();
        match &self.metrics.durations {
            Durations::ByStatus(durations) => self.record(durations.at(labels), took),
            Durations::ByRoute(durations) => {
                self.record(durations.at([self.method, &self.route]), took);
            }
        }
        self.metrics.requests.at(labels).inc();
        self.phase = Phase::Answered;
        self.metrics.in_flight.iter().for_each(UpDownCounter::dec);
    }

    fn record<const N: usize>(&self, durations: Lookup<'_, Histogram, N>, took: Duration) {
        match self.trace.and_then(TraceContext::exemplar) {
            Some((trace, span)) => durations.record_duration_with_exemplar(took, trace, span),
            None => durations.record_duration(took),
        }
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        let reason = match self.phase {
            Phase::Answered => return,
            Phase::Inside => "panicked",
            Phase::Waiting => "cancelled",
        };
        self.metrics.dropped.at([self.method, &self.route, reason]).inc();
        self.metrics.in_flight.iter().for_each(UpDownCounter::dec);
    }
}

pin_project! {
    /// The response future of an [`HttpService`].
    pub struct HttpFuture<F> {
        #[pin]
        inner: F,
        open: Open,
    }
}

impl<F> fmt::Debug for HttpFuture<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpFuture").field("state", &self.open.phase).finish_non_exhaustive()
    }
}

impl<F, R, E> Future for HttpFuture<F>
where
    F: Future<Output = Result<Response<R>, E>>,
{
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        this.open.phase = Phase::Inside;
        let polled = this.inner.poll(context);
        this.open.phase = Phase::Waiting;
        let result = ready!(polled);
        match &result {
            Ok(response) => this.open.answered(response.status().as_str()),
            Err(_) => this.open.answered("error"),
        }
        Poll::Ready(result)
    }
}
