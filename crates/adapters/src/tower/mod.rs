//! A `tower` layer that records request counts, durations and in-flight requests for HTTP services,
//! including axum's.
//!
//! ```
//! use tachometer::{Registry, facade::tower::HttpLayer};
//! let registry = Registry::new();
//! // Use the route template that the router put into the request's extensions, never the path.
//! struct Route(&'static str);
//! let layer = HttpLayer::new(&registry)?.route(|extensions| Some(extensions.get::<Route>()?.0));
//! # let _ = layer;
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! With the `axum` feature, the route template defaults to axum's `MatchedPath`, so
//! `Router::new().route(…).layer(layer)` is enough. Add it [outside timeouts and load shedders](HttpLayer).
//!
//! | Series | Meaning |
//! |---|---|
//! | `http_requests_total{method, route, status}` | Completed requests; `status="error"` if the service returned an error instead of a response, or if the body failed or ended before its `Content-Length` |
//! | `http_request_duration_seconds{method, route, status}` | The time from the call, or from the start of its [wait](#limits), until the request ends, recorded in nanoseconds. A dropped request has its reason as the status |
//! | `http_requests_in_flight` | Requests that have started and not ended |
//! | `http_requests_dropped_total{method, route, reason}` | Requests whose future or body was dropped before it completed: `reason="cancelled"` after a client disconnect or a timeout, `reason="panicked"` after a panic |
//! | `http_grpc_responses_total{route, code}` | Completed gRPC calls by the name of their status code, such as `UNAVAILABLE` |
//! | `http_route_outcomes_total{method, route, result}` | Requests by what they meant for their clients. See [Alerts](#alerts) |
//! | `http_route_requests_overdue{method, route}` | Requests that still have no response after their route's latency |
//! | `http_route_streams_total{method, route, event}` | Good responses whose body was not ready at once: `event="opened"` at its first wait, and `event="closed"` at its end |
//!
//! The raw path is not used as a label. A request without a route template has
//! `route="unmatched"`, and a non-standard method has `method="other"`. Templates beyond the
//! [family limit](tachometer_engine::limits::DEFAULT_FAMILY_LIMIT) share series that have
//! `overflow="true"` in place of the route, and keep their other labels. At most 200 routes that have
//! only had 4xx responses get series, and at most a fifth of that limit. Further ones have
//! `method="other"` and `route="other"` until they get another status.
//!
//! [`HttpLayer::exemplars`] records each duration with the request's trace, which links a slow
//! bucket to one of its requests: `HttpLayer::new(registry)?.exemplars(traceparent)`.
//!
//! To record into existing series, such as those of a bundle (a struct of metrics that are declared
//! together), use [`HttpLayer::recording`]. [`HttpLayer::event_store`] and
//! [`HttpLayer::control_plane`] record into the catalogue's bundles, under those bundles' metric
//! names.
//!
//! # Alerts
//!
//! The last three series form the [HTTP bundle](tachometer_catalogue::http). Each method and route
//! pages if a large share of its requests fail, are late or hang, or if nearly all are cancelled. It warns
//! if a small share lasts. A request is counted once, with the first of these results that applies:
//!
//! | `result` | Request |
//! |---|---|
//! | not counted | It is for a route [without alerts](HttpLayer::without_alerts) or for tachometer's own router, comes from a canary, or calls an unknown gRPC method. Or it fails after its upload has broken off, or is dropped or gets 408 or 504 while the handler waits for the [upload](#uploads) |
//! | `error` | It has a 5xx status, or the service fails or panics. Or its head was good and in time, and its body fails |
//! | `late` | It has the status 408, or its head or its cancellation comes after the route's [latency](HttpLayer::latency) or at its `grpc-timeout`. Or it is a stream that has no message by its `grpc-timeout` |
//! | `cancelled` | It is dropped before the head |
//! | not counted | It has the status 401, 403, 405 or 429, which middleware can answer for a route that hangs |
//! | `ignored` | It has another 4xx status. This shows that the route answers, and is only counted once it has had a cancellation |
//! | `ok` | Any other, even if its client leaves during the body |
//!
//! If the head is good and in time, the request gets its result when the body ends. Until then, the alerts
//! count an open stream as served.
//!
//! If a request passes two layers with the same series, the outer one counts it. That needs both to run
//! in one task.
//!
//! # Bodies
//!
//! A request ends when its response body ends. The layer wraps each body in a [`FollowedBody`] to see
//! that, as tower-http's layers wrap theirs. axum's `Router::layer` and tonic's server accept any body.
//!
//! If a body is dropped without having been read, an HTTP request is counted with the status of its
//! response, and a gRPC call is counted as cancelled.
//!
//! # Limits
//!
//! The time in which a request waits for a concurrency or rate limit below the layer is part of its
//! duration, and can make it late. This needs a clone of the service for each request, which axum, tonic
//! and hyper-util make. One service that takes many requests, as below a buffer, logs a warning instead.
//!
//! The layer gets a request only after that wait, so until then it is neither in flight nor overdue. If it
//! is dropped meanwhile, or `poll_ready` fails, it counts as cancelled or failed with `method="other"` and
//! `route="unready"`, and has no duration.
//!
//! # Uploads
//!
//! The time in which a handler waits for the body of its request is the client's. It is part of the
//! duration, but does not make the request late or overdue. A call that misses its `grpc-timeout` is
//! not counted if its upload has taken most of the time. The layer sees this only if the request's body
//! has axum's or tonic's type. If another task reads the body, a slow upload still makes a request late.
//!
//! A wait includes any time in which the runtime is blocked, just as a request that a blocked runtime has
//! not yet read is not seen at all. A [canary](crate::canary) detects such a runtime. A timeout (408, 504 or a
//! drop at the `grpc-timeout`) does count if a last poll of the body finds that the client's data was there.
//! Data that arrives just as the timeout passes looks the same. A blocked runtime is not detected
//! in this way if the upload has broken off, or if another task reads the body.
//!
//! A gRPC client that has sent a message may be waiting for an answer with its input open. Such a call
//! can be overdue, and its timeouts count. It is left out only if it is dropped while the handler itself
//! waits for the next message and has not returned its response: that is how a stalled upload looks.
//!
//! # gRPC
//!
//! The layer reads `grpc-status` from the headers and the trailers. The `status` label is the HTTP
//! equivalent of the code, such as 503 for `UNAVAILABLE` and 404 for `NOT_FOUND`, so an alert on
//! `status=~"5.."` covers gRPC too. A gRPC response that ends without a status counts as `UNKNOWN`.
//! A call that is dropped after nine tenths of its `grpc-timeout` counts as `DEADLINE_EXCEEDED`. A stream
//! that has had a message and is dropped after eleven tenths counts as cancelled, because its client has not
//! enforced the deadline. With the `tonic` feature, an error that is a `tonic::Status`, also in a `BoxError`,
//! counts with its code.
//! [`HttpLayer::grpc_methods`] labels calls with their method.
//!
//! # Cost
//!
//! A request costs two clock reads and the lookup of its route. It takes a lock only to create a series.
//! axum and tonic box the response's body again, which is one allocation. A request with a body of theirs adds two.
//! If a request can be late, a response with a body adds one clock read, and each wait for its upload adds two.
//! A body that is not ready at once adds three lookups of a series.
//! Exemplars add the parsing of a header and a few nanoseconds for recording.

mod body;
#[cfg(any(feature = "axum", feature = "tonic"))]
mod boxed;
mod grpc;
mod head;
mod nesting;
mod placement;
mod readiness;
mod request;
mod route;
mod routes;
mod series;
mod service;
mod upload;

pub use body::FollowedBody;
pub use service::{HttpFuture, HttpService};

use super::TraceContext;
use http::{Extensions, HeaderMap, Method};
use request::method_label;
use route::{Stated, TimedRoute};
use routes::{Routes, Settings};
use series::{Durations, JudgedSeries, Series};
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::event_store::{ControlPlaneMetrics, EventStoreMetrics};
use tachometer_engine::adapter::origin_of;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Counter, Error, FamilyOf, Histogram, Registry, Unit, UpDownCounter};

/// A function that finds a request's route template in its extensions.
pub type RouteOf = for<'a> fn(&'a Extensions) -> Option<&'a str>;

/// A function that returns the trace that a request belongs to.
pub type TraceOf = fn(&HeaderMap, &Extensions) -> Option<TraceContext>;

/// Returns the trace in a request's `traceparent` header, for use with [`HttpLayer::exemplars`].
///
/// Returns `None` if the header is missing, repeated or invalid. See
/// [`TraceContext::from_traceparent`].
pub fn traceparent(headers: &HeaderMap, _: &Extensions) -> Option<TraceContext> {
    let mut values = headers.get_all("traceparent").iter();
    let (Some(header), None) = (values.next(), values.next()) else { return None };
    TraceContext::from_traceparent(header)
}

/// A layer that records HTTP metrics. See the [module documentation](self).
///
/// **Put it outside every layer that can answer a request**, such as a timeout, a load shedder or an
/// interceptor. That is the last call of axum's `Router::layer`, or the first layer of a `ServiceBuilder` or
/// of tonic's server. Otherwise a timeout counts as a cancellation, and a refused request is not counted.
/// There is no warning, because the layer cannot tell these from a client that leaves or stays away.
///
/// Clones record into the same series.
#[derive(Clone)]
pub struct HttpLayer {
    routes: Arc<Routes>,
    route: RouteOf,
    trace: Option<TraceOf>,
    grpc_methods: bool,
}

tachometer_engine::debug! { HttpLayer {} }

impl HttpLayer {
    /// Creates a layer that records into `registry`.
    ///
    /// # Errors
    /// Returns an error if one of the layer's metrics is already registered with a different
    /// definition, or if there are too many series.
    pub fn new(registry: &Registry) -> Result<HttpLayer, Error> {
        let keys = ["method", "route", "status"];
        let help = "Time from the request to the end of the response.";
        let durations = registry.metric("http_request_duration_seconds", help);
        let help = "Requests in progress.";
        let in_flight = registry.up_down_counter("http_requests_in_flight", help)?;
        let help = "Requests whose future or body was dropped before it completed.";
        let dropped = registry.metric("http_requests_dropped_total", help);
        let grpc = registry.metric("http_grpc_responses_total", "gRPC calls by status code.");
        let requests =
            registry.metric("http_requests_total", "Completed requests.").keys(keys).family_of()?;
        let durations =
            Durations::ByStatus(durations.unit(Unit::Nanoseconds).keys(keys).family_of()?);
        Ok(Self::with_series(Series {
            in_flight: Some(in_flight),
            dropped: dropped.keys(["method", "route", "reason"]).family_of()?,
            grpc: Some(grpc.keys(["route", "code"]).family_of()?),
            judged: Some(JudgedSeries::of_service(registry)?),
            ..Series::new(requests, durations)
        }))
    }

    /// Creates a layer that records into existing families.
    ///
    /// The labels of `requests` are the method, route template and status, in that order. The
    /// labels of `durations` are the method and route template, and its values are nanoseconds.
    ///
    /// If a request's future is dropped before it completes, the request is counted with the status
    /// `cancelled` or `panicked`. The layer records no other series, so it brings no alerts.
    ///
    /// ```
    /// use tachometer::{Registry, Unit, facade::tower::HttpLayer};
    /// let registry = Registry::new();
    /// let requests = registry
    ///     .metric("shop_requests_total", "Completed requests.")
    ///     .keys(["verb", "page", "code"]).family_of()?;
    /// let durations = registry
    ///     .metric("shop_request_seconds", "Time to respond.")
    ///     .unit(Unit::Nanoseconds)
    ///     .keys(["verb", "page"]).family_of()?;
    /// let in_flight = registry.up_down_counter("shop_requests", "Requests in progress.")?;
    /// let layer = HttpLayer::recording(&requests, &durations).in_flight(&in_flight);
    /// # let _ = layer;
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn recording(
        requests: &FamilyOf<Counter, [String; 3]>,
        durations: &FamilyOf<Histogram, [String; 2]>,
    ) -> HttpLayer {
        Self::with_series(Series::new(requests.clone(), Durations::ByRoute(durations.clone())))
    }

    /// Uses `in_flight` to count the requests that have started and not finished.
    pub fn in_flight(self, in_flight: &UpDownCounter) -> HttpLayer {
        self.with(|settings| {
            Arc::make_mut(&mut settings.series).in_flight = Some(in_flight.clone())
        })
    }

    /// Creates a layer that records into the HTTP series of an event store, as
    /// [`HttpLayer::recording`] does. For the store's [alerts](self#alerts), it also registers
    /// [`RouteMetrics`](tachometer_catalogue::event_store::RouteMetrics) beside them.
    ///
    /// A `POST` to a route that ends in `/events` or `/events/batch` has a
    /// [latency](HttpLayer::latency) of one second.
    pub fn event_store(store: &EventStoreMetrics) -> HttpLayer {
        Self::recording(&store.http_requests, &store.http_request_duration)
            .in_flight(&store.http_requests_in_flight)
            .judged("http_requests_total", JudgedSeries::of_event_store)
            .with(|settings| settings.has_ingests = true)
    }

    /// Like [`HttpLayer::event_store`], for a control plane. No route has a latency by default.
    pub fn control_plane(control: &ControlPlaneMetrics) -> HttpLayer {
        Self::recording(&control.http_requests, &control.http_request_duration)
            .judged("control_plane_http_requests_total", JudgedSeries::of_control_plane)
    }

    /// Calls `register` with the registry and the prefix of the requests, which their bundle declares
    /// as `declared_name`.
    fn judged(
        self,
        declared_name: &str,
        register: fn(&Registry, &str) -> Result<JudgedSeries, Error>,
    ) -> HttpLayer {
        self.with(|settings| {
            let series = Arc::make_mut(&mut settings.series);
            if let Some((registry, name)) = origin_of(&series.requests)
                && let Some(prefix) = name.strip_suffix(declared_name)
            {
                match register(&registry, prefix) {
                    Ok(judged) => series.judged = Some(judged),
                    Err(error) => {
                        let message =
                            format!("the late requests of {name} are not counted: {error}");
                        log_message(Level::Warn, message);
                    }
                }
            }
        })
    }

    /// States within which time `route` responds to `method`. A request is late if the head of its
    /// response takes longer, and hangs while it waits beyond that time. The [upload](self#uploads)
    /// and the body of the response may take any time.
    ///
    /// `route` is the exact value of the label, such as `/users/{id}`. Only the ingests of an event
    /// store have a latency by default. `None` states that the route may take any time, as a long poll or a
    /// gRPC client's stream does. Its errors still count, but its cancellations and deadlines do not.
    ///
    /// ```
    /// use http::Method;
    /// use std::time::Duration;
    /// use tachometer::{Registry, facade::tower::HttpLayer};
    /// let layer = HttpLayer::new(&Registry::new())?
    ///     .latency(Method::GET, "/users/{id}", Duration::from_millis(200))
    ///     .latency(Method::POST, "/users", Duration::from_secs(1));
    /// # let _ = layer;
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn latency(
        self,
        method: Method,
        route: &str,
        latency: impl Into<Option<Duration>>,
    ) -> HttpLayer {
        let Some(judged) = &self.routes.settings.series.judged else {
            let message = format!(
                "the latency of {method} {route} has no effect, because its layer has no series for \
                 late requests; create the layer with HttpLayer::new, event_store or control_plane"
            );
            log_message(Level::Warn, message);
            return self;
        };
        let method = method_label(&method);
        let stated = match latency.into() {
            Some(latency) => Stated::Latency(TimedRoute::register(judged, method, route, latency)),
            None => Stated::AnyTime,
        };
        self.with(|settings| settings.state(Some(method), route, stated))
    }

    /// Leaves each method of `route` out of the [alerts](self#alerts). Its requests are still counted
    /// and timed. Use this for a health check, whose 503 would otherwise page, or for a long poll.
    ///
    /// `route` is the exact value of the label. The routes of tachometer's own router need no such call.
    ///
    /// ```
    /// use tachometer::{Registry, facade::tower::HttpLayer};
    /// let layer = HttpLayer::new(&Registry::new())?.without_alerts("/ready");
    /// # let _ = layer;
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn without_alerts(self, route: &str) -> HttpLayer {
        self.with(|settings| settings.state(None, route, Stated::Unjudged))
    }

    fn with_series(series: Series) -> HttpLayer {
        let settings =
            Settings { series: Arc::new(series), stated: Default::default(), has_ingests: false };
        HttpLayer {
            routes: Routes::new(settings),
            route: default_route,
            trace: None,
            grpc_methods: false,
        }
    }

    /// Changes the settings, and forgets the routes that were made from the old ones.
    fn with(self, change: impl FnOnce(&mut Settings)) -> HttpLayer {
        let mut settings = match Arc::try_unwrap(self.routes) {
            Ok(routes) => routes.settings,
            Err(shared) => shared.settings.clone(),
        };
        change(&mut settings);
        HttpLayer { routes: Routes::new(settings), ..self }
    }

    tachometer_engine::setters! {
        /// Sets the function that finds a request's route template, such as `/users/{id}`. The
        /// function must return values from a fixed set, because each value creates series.
        route(route: RouteOf) => route;
        /// Makes each gRPC method a route, under tonic's server and in an axum router. The route is the
        /// path of the call, `/package.Service/Method`, also with gRPC-Web. Off by default.
        ///
        /// A call to an unknown path ends with `UNIMPLEMENTED`, and has the route `unmatched`.
        grpc_methods(enabled: bool) => grpc_methods;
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
