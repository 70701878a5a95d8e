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
//! `Router::new().route(…).layer(layer)` is enough.
//!
//! | Series | Meaning |
//! |---|---|
//! | `http_requests_total{method, route, status}` | Completed requests; `status="error"` if the service returned an error instead of a response, or if the body failed or ended before its `Content-Length` |
//! | `http_request_duration_seconds{method, route, status}` | The time from the call until the request ends, recorded in nanoseconds. A dropped request has its reason as the status |
//! | `http_requests_in_flight` | Requests that have started and not ended |
//! | `http_requests_dropped_total{method, route, reason}` | Requests whose future or body was dropped before it completed: `reason="cancelled"` after a client disconnect or a timeout, `reason="panicked"` after a panic |
//! | `http_grpc_responses_total{route, code}` | Completed gRPC calls by the name of their status code, such as `UNAVAILABLE` |
//! | `http_route_outcomes_total{method, route, result}` | Requests by what they meant for their clients. See [Alerts](#alerts) |
//! | `http_route_requests_overdue{method, route}` | Requests that still have no response after their route's latency |
//!
//! The raw path is not used as a label. A request without a route template has
//! `route="unmatched"`, and a non-standard method has `method="other"`. Templates beyond the
//! [family limit](tachometer_engine::limits::DEFAULT_FAMILY_LIMIT) share the series
//! `overflow="true"`.
//!
//! An error from the service's `poll_ready` counts as a failed request without a duration. The
//! request is not known yet, so it has `method="other"` and `route="unready"`.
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
//! The last two series form the [HTTP bundle](tachometer_catalogue::http). Each method and route
//! pages if a large share of its requests fail, are late or hang, and warns if a small share lasts.
//! A request has the first of these results that applies:
//!
//! | `result` | Request |
//! |---|---|
//! | `error` | It has a 5xx status, or the service or the body fails or panics |
//! | `late` | The head of its response, or its cancellation, comes after the route's [latency](HttpLayer::latency). It stays late if its body fails afterwards |
//! | not counted | It has a 4xx status, calls an unknown gRPC method, or is cancelled before the head |
//! | `ok` | Any other, including a stream that its client closes |
//!
//! # Bodies
//!
//! A request ends when its response body ends. [`HttpLayer`] tracks a body to its end if the body
//! has axum's type (with the `axum` feature) or tonic's type (with the `tonic` feature). For any
//! other type, use [`HttpLayer::follow_bodies`]; otherwise the request ends when the response head
//! (the status and headers) is ready. If a body is dropped without having been read, an HTTP
//! request is counted with the status of its response, and a gRPC call is counted as cancelled.
//!
//! # gRPC
//!
//! The layer reads `grpc-status` from the headers and the trailers. The `status` label is the HTTP
//! equivalent of the code, such as 503 for `UNAVAILABLE` and 404 for `NOT_FOUND`, so an alert on
//! `status=~"5.."` covers gRPC too. A gRPC response that ends without a status counts as `UNKNOWN`.
//! [`HttpLayer::grpc_routes`] labels calls with their method.
//!
//! # Cost
//!
//! A request costs two clock reads, an allocation for the route template, and lookups of about ten
//! nanoseconds each. A route's latency adds a clock read and a reference count, but no lock.
//! Tracking an axum or tonic body adds one allocation. Exemplars add the parsing of a header and a
//! few nanoseconds for recording.

mod body;
#[cfg(any(feature = "axum", feature = "tonic"))]
mod boxed;
mod grpc;
mod request;
mod routes;
mod service;

pub use body::{BodyFuture, BodyLayer, BodyService, FollowedBody};
pub use service::{HttpFuture, HttpService};

use super::TraceContext;
use http::{Extensions, HeaderMap, Method};
use request::method_label;
use routes::Routes;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::event_store::{ControlPlaneMetrics, EventStoreMetrics};
use tachometer_engine::adapter::origin_of;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Counter, Error, Family, Histogram, Registry, Unit, UpDownCounter};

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
/// Clones record into the same series.
#[derive(Clone)]
pub struct HttpLayer {
    metrics: Arc<HttpMetrics>,
    route: RouteOf,
    trace: Option<TraceOf>,
    grpc_routes: bool,
}

tachometer_engine::debug! { HttpLayer {} }

#[derive(Clone)]
struct HttpMetrics {
    /// Labelled by method, route and status.
    requests: Family<Counter, 3>,
    durations: Durations,
    in_flight: Option<UpDownCounter>,
    /// Labelled by method, route and the reason for the drop.
    dropped: Family<Counter, 3>,
    /// Labelled by route and gRPC status code.
    grpc: Option<Family<Counter, 2>>,
    /// The series that alerts read.
    routes: Option<Routes>,
}

/// The duration histograms. Both variants have the method and the route as labels, and `ByStatus`
/// also has the status.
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
        let help = "Time from the request to the end of the response.";
        let durations = registry.metric("http_request_duration_seconds", help);
        let help = "Requests in progress.";
        let in_flight = registry.up_down_counter("http_requests_in_flight", help)?;
        let help = "Requests whose future was dropped before it produced a response.";
        let dropped = registry.metric("http_requests_dropped_total", help);
        let grpc = registry.metric("http_grpc_responses_total", "gRPC calls by status code.");
        Ok(Self::with_metrics(HttpMetrics {
            requests: registry.metric("http_requests_total", "Completed requests.").family(keys)?,
            durations: Durations::ByStatus(durations.unit(Unit::Nanoseconds).family(keys)?),
            in_flight: Some(in_flight),
            dropped: dropped.family(["method", "route", "reason"])?,
            grpc: Some(grpc.family(["route", "code"])?),
            routes: Some(Routes::of_service(registry)?),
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
    ///     .family(["verb", "page", "code"])?;
    /// let durations = registry
    ///     .metric("shop_request_seconds", "Time to respond.")
    ///     .unit(Unit::Nanoseconds)
    ///     .family(["verb", "page"])?;
    /// let in_flight = registry.up_down_counter("shop_requests", "Requests in progress.")?;
    /// let layer = HttpLayer::recording(&requests, &durations).in_flight(&in_flight);
    /// # let _ = layer;
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn recording(requests: &Family<Counter, 3>, durations: &Family<Histogram, 2>) -> HttpLayer {
        Self::with_metrics(HttpMetrics {
            requests: requests.clone(),
            durations: Durations::ByRoute(durations.clone()),
            in_flight: None,
            dropped: requests.clone(),
            grpc: None,
            routes: None,
        })
    }

    /// Uses `in_flight` to count the requests that have started and not finished.
    pub fn in_flight(mut self, in_flight: &UpDownCounter) -> HttpLayer {
        Arc::make_mut(&mut self.metrics).in_flight = Some(in_flight.clone());
        self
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
            .with_routes("http_requests_total", Routes::of_event_store)
    }

    /// Like [`HttpLayer::event_store`], for a control plane. No route has a latency by default.
    pub fn control_plane(control: &ControlPlaneMetrics) -> HttpLayer {
        Self::recording(&control.http_requests, &control.http_request_duration)
            .with_routes("control_plane_http_requests_total", Routes::of_control_plane)
    }

    /// Calls `register` with the registry and the prefix of the requests, which their bundle declares
    /// as `declared_name`.
    fn with_routes(
        mut self,
        declared_name: &str,
        register: fn(&Registry, &str) -> Result<Routes, Error>,
    ) -> HttpLayer {
        let metrics = Arc::make_mut(&mut self.metrics);
        if let Some((registry, name)) = origin_of(&metrics.requests)
            && let Some(prefix) = name.strip_suffix(declared_name)
        {
            match register(&registry, prefix) {
                Ok(routes) => metrics.routes = Some(routes),
                Err(error) => {
                    let message = format!("the late requests of {name} are not counted: {error}");
                    log_message(Level::Warn, message);
                }
            }
        }
        self
    }

    /// States within which time `route` responds to `method`. A request is late if the head of its
    /// response takes longer, and hangs while it waits beyond that time. The body of the response may
    /// take any time.
    ///
    /// `route` is the exact value of the label, such as `/users/{id}`. Only the ingests of an event
    /// store have a latency by default, which `None` removes. Give none to a long poll or a large upload.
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
        mut self,
        method: Method,
        route: &str,
        latency: impl Into<Option<Duration>>,
    ) -> HttpLayer {
        if let Some(routes) = &mut Arc::make_mut(&mut self.metrics).routes {
            routes.set_latency(method_label(&method), route, latency.into());
        } else {
            let message = format!(
                "the latency of {method} {route} has no effect, because its layer has no series for \
                 late requests; create the layer with HttpLayer::new, event_store or control_plane"
            );
            log_message(Level::Warn, message);
        }
        self
    }

    fn with_metrics(metrics: HttpMetrics) -> HttpLayer {
        HttpLayer {
            metrics: Arc::new(metrics),
            route: default_route,
            trace: None,
            grpc_routes: false,
        }
    }

    /// Returns a layer that tracks response bodies of any type to their end. It changes the body
    /// type `B` to [`FollowedBody<B>`]. See [Bodies](self#bodies).
    pub fn follow_bodies(self) -> BodyLayer {
        BodyLayer(self)
    }

    tachometer_engine::setters! {
        /// Sets the function that finds a request's route template, such as `/users/{id}`. The
        /// function must return values from a fixed set, because each value creates series.
        route(route: RouteOf) => route;
        /// Uses the path of a gRPC call, `/package.Service/Method`, as its route if it has no
        /// template. Off by default.
        ///
        /// A call to an unknown path normally ends with `UNIMPLEMENTED`, and then keeps the route
        /// `unmatched`. A call that fails before routing, such as in authentication, has another
        /// status. If your service can fail in this way, a client can create a series for any path
        /// that it sends, up to the family limit.
        grpc_routes(enabled: bool) => grpc_routes;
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
