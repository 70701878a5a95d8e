//! An HTTP listener that serves metrics to scrapers, health probes and browsers. Requires the
//! `http` feature.
//!
//! Most programs should call `tachometer::start` (feature `start`), which starts a listener
//! together with everything that it serves. Use this module to serve only some endpoints, or to
//! serve them from your own HTTP server.
//!
//! | Path | Response |
//! |---|---|
//! | `/metrics` | A fresh snapshot in the client's preferred format and content encoding (`Accept`, `Accept-Encoding`). Falls back to the text format 0.0.4 if the client accepts no supported format. |
//! | `/metrics?refresh=0` | The latest snapshot, without taking a new one. |
//! | `/metrics?name[]=a&label[peer]=b` | Only the metrics with these names and the series with these labels. Both parameters can be repeated. |
//! | `/health`, `/health/ready` | 200 if the engine has taken a snapshot and is on schedule, otherwise 503 with the reason. |
//! | `/health/live` | 503 if the thread that takes snapshots has died or is more than three intervals late. |
//! | `/health`, `/health/ready`, with `ListenerBuilder::health` (feature `health`) | The health of all components as JSON, or a summary of it. The status is 503 if health is critical or failing, or if the node is not ready. |
//! | `/stats` | The engine's resource usage and size, as JSON. |
//! | `/api/v1/…`, `/metrics/aggregated` | Results of queries against a `query::Source`, in the format of the Prometheus API. Requires `ListenerBuilder::query` (feature `promql`). |
//! | `/api/v1/rules`, `/api/v1/alerts`, `/api/v1/events` | Rules and alerts in the format of the Prometheus API, and a stream of alert state changes. Requires `ListenerBuilder::rules` (features `rules` and `history`). |
//! | Custom paths | The response of a handler added with `ListenerBuilder::endpoint`. |
//! | `/` | An index page, or the dashboard if the `page` feature is enabled and the listener serves queries. See [`ListenerBuilder::page`]. |
//! | `/api/v1/bundles`, `/api/v1/live`, `/api/v1/heatmap` | Data for the dashboard: bundle declarations, a stream of the latest values, and histograms over time. Requires the `page` feature. |
//!
//! An engine with a manual clock is always considered on schedule. Health endpoints never wait for
//! the engine. However, a scrape waits for its snapshot on the listener thread, so a gauge callback
//! that blocks can delay probes by up to [`CALLBACK_TIMEOUT`](crate::limits::CALLBACK_TIMEOUT).
//!
//! A single dedicated thread serves all connections using non-blocking sockets. A slow client
//! therefore costs a buffer and a deadline rather than a thread, and does not delay other clients.
//! The listener does not interfere with recording threads: it requests fresh snapshots like any
//! other reader, and holds only a weak reference to the engine.
//!
//! An application that already has an HTTP server can serve the same endpoints from it, using a
//! [`Responder`] or, with the `axum` feature, a router.

#[cfg(feature = "promql")]
#[doc(inline)]
pub use tachometer_serve::rate_window;
#[cfg(feature = "axum")]
#[doc(inline)]
pub use tachometer_serve::router;
#[doc(inline)]
pub use tachometer_serve::{
    Address, Answer, EndpointAnswer, EndpointError, EndpointRequest, InvalidNetwork, Listener,
    ListenerBuilder, Network, Responder,
};
