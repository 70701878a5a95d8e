//! The listener's self-monitoring metrics.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer_engine::declare::Bundle;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::{EngineExt as _, register_self_metrics};
use tachometer_engine::{Counter, Engine, EnumFamily, Error, Histogram, Unit};

tachometer_engine::labels! {
    /// The endpoint of a request. The set is fixed, so clients cannot create series.
    pub(super) enum PathLabel("path") {
        Root = "/",
        Metrics = "/metrics",
        /// Includes `/health/live` and `/health/ready`.
        Health = "/health",
        Stats = "/stats",
        /// A dashboard file.
        Dashboard = "/page",
        /// Any built-in endpoint under `/api/v1`, except for the event stream.
        Api = "/api/v1",
        /// A request for the event stream, whether or not it was accepted.
        Events = "/api/v1/events",
        Aggregated = "/metrics/aggregated",
        /// Any custom endpoint.
        Custom = "host",
        /// An unknown path or an invalid request.
        Other = "other",
    }

    /// The status code of a response.
    pub(super) enum Code("code") {
        Ok = "200",
        /// The client's cached copy is current.
        NotModified = "304",
        BadRequest = "400",
        Unauthorized = "401",
        Forbidden = "403",
        NotFound = "404",
        MethodNotAllowed = "405",
        NotAcceptable = "406",
        RequestTimeout = "408",
        LengthRequired = "411",
        ContentTooLarge = "413",
        Unprocessable = "422",
        HeaderTooLarge = "431",
        Internal = "500",
        NotImplemented = "501",
        Unavailable = "503",
    }

    /// The limit that made the listener close a connection.
    pub(super) enum CloseReason("limit") {
        /// The connection was idle for too long.
        Idle = "idle",
        /// The response was not sent in time.
        Write = "write",
        /// Too many scrape responses were being sent, and this connection had the oldest response.
        Scrapes = "pages",
        /// The connection had served the maximum number of requests.
        Requests = "requests",
        /// The client's address is not in the allow list.
        Network = "network",
        /// The client read its event stream too slowly.
        Slow = "slow",
    }
}

/// The listener's metrics. `handles` is `None` if self-monitoring is off, but `totals` is always
/// updated for `/stats`.
pub(super) struct ListenerMetrics {
    handles: Option<Handles>,
    pub(super) totals: Totals,
    /// Reports failed scrapes in the log and in health reports.
    scrape_failures: Condition,
}

/// Totals since the listener started. All accesses are relaxed, because they publish no other data.
#[derive(Debug, Default)]
pub(super) struct Totals {
    pub(super) requests: AtomicU64,
    pub(super) errors: AtomicU64,
    pub(super) scrapes: AtomicU64,
    /// Connections refused because of the connection limit.
    pub(super) refused: AtomicU64,
    /// Connections that the listener closed, for any [`CloseReason`].
    pub(super) closed: AtomicU64,
    /// The number of open connections.
    pub(super) open: AtomicU64,
}

tachometer_engine::bundle! {
    /// Metrics of the HTTP listener.
    struct Handles("tachometer_http_") {
        "Listener":
        /// Requests by path and status code.
        requests: EnumFamily<Counter, (PathLabel, Code)> = "requests_total";
        /// Time from a scrape request to the last byte of its response.
        scrape: Histogram = "scrape_duration_seconds", unit(Unit::Nanoseconds),
            buckets(tachometer_engine::runtime::EXCHANGE_BUCKETS);
        /// Connections refused because of the connection limit.
        refused: Counter = "connections_refused_total";
        /// Connections closed because they reached a limit.
        closed: EnumFamily<Counter, CloseReason> = "connections_closed_total";
    }
}

/// Returns the declarations of this crate's self-monitoring metrics.
pub fn self_monitoring_declarations() -> Vec<Bundle> {
    vec![
        Handles::declaration(),
        #[cfg(feature = "backend")]
        crate::backend::metrics::Calls::declaration(),
    ]
}

impl ListenerMetrics {
    pub(super) fn register(engine: &Engine) -> Result<ListenerMetrics, Error> {
        let handles = register_self_metrics(engine.registry(), Handles::register)?;
        let scrape_failures = engine.handle().condition(Part::Http, "scrapes no longer fail");
        Ok(ListenerMetrics { handles, totals: Totals::default(), scrape_failures })
    }

    /// Reports a failed scrape in the log and in health reports.
    pub(super) fn report_failed_scrape(&self, reason: &str) {
        self.scrape_failures.occurred(Level::Warn, format_args!("scrapes fail: {reason}"));
    }

    pub(super) fn record_response(&self, path: PathLabel, code: Code) {
        self.totals.requests.fetch_add(1, Ordering::Relaxed);
        if !matches!(code, Code::Ok | Code::NotModified) {
            self.totals.errors.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(handles) = &self.handles {
            handles.requests.at((path, code)).inc();
        }
    }

    pub(super) fn record_scrape(&self, elapsed: Duration) {
        if let Some(handles) = &self.handles {
            handles.scrape.record_duration(elapsed);
        }
    }

    pub(super) fn record_refused(&self) {
        let reason = "the listener has reached its connection limit; raise `connections`";
        self.report_failed_scrape(reason);
        self.totals.refused.fetch_add(1, Ordering::Relaxed);
        if let Some(handles) = &self.handles {
            handles.refused.inc();
        }
    }

    pub(super) fn record_closed(&self, limit: CloseReason) {
        self.totals.closed.fetch_add(1, Ordering::Relaxed);
        if let Some(handles) = &self.handles {
            handles.closed.at(limit).inc();
        }
    }
}
