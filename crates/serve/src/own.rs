//! What the listener counts about itself: in the engine's registry, if the engine records its own
//! metrics.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer_engine::declare::Bundle;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::runtime::register_own_metrics;
use tachometer_engine::{Counter, Engine, EnumFamily, Error, Histogram, Unit};

tachometer_engine::labels! {
    /// The endpoint. A closed set: clients cannot add series.
    pub(super) enum Path("path") {
        Root = "/",
        Metrics = "/metrics",
        /// And what is below it.
        Health = "/health",
        Stats = "/stats",
        /// A file of the live page.
        Page = "/page",
        /// And what is below it.
        Api = "/api/v1",
        /// A stream that began, or could not.
        Events = "/api/v1/events",
        Aggregated = "/metrics/aggregated",
        /// Any endpoint of the host's own.
        Host = "host",
        /// Another path, or a request that could not be read.
        Other = "other",
    }

    /// How it was answered.
    pub(super) enum Code("code") {
        Ok = "200",
        /// A file that the client has already.
        NotModified = "304",
        BadRequest = "400",
        Unauthorized = "401",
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

    /// The limit at which the listener closed a connection.
    pub(super) enum Limit("limit") {
        Idle = "idle",
        Write = "write",
        Pages = "pages",
        Requests = "requests",
        /// Its address is not on the list of those that are let in.
        Network = "network",
        /// It did not take the events that it asked for.
        Slow = "slow",
    }
}

/// The listener's own metrics. Registered ones record nothing if they are off; the tally is always kept, for `/stats`.
#[derive(Debug, Default)]
pub(super) struct OwnMetrics {
    handles: Option<Handles>,
    pub(super) tally: Tally,
    scrapes: Option<Condition>,
}

/// Counts since the listener began. All relaxed: they publish nothing else.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) requests: AtomicU64,
    pub(super) errors: AtomicU64,
    pub(super) pages: AtomicU64,
    pub(super) refused: AtomicU64,
    pub(super) closed: AtomicU64,
    /// Connections that are open now.
    pub(super) open: AtomicU64,
}

tachometer_engine::bundle! {
    /// Metrics of the HTTP listener.
    struct Handles("tachometer_http_") {
        "Listener":
        /// Requests by path and status code.
        requests: EnumFamily<Counter, (Path, Code)> = "requests_total";
        /// Time from a scrape request to the last byte of its response.
        scrape: Histogram = "scrape_duration_seconds", unit(Unit::Nanoseconds);
        /// Connections refused because of the connection limit.
        refused: Counter = "connections_refused_total";
        /// Connections closed because they reached a limit.
        closed: EnumFamily<Counter, Limit> = "connections_closed_total";
    }
}

/// Returns the declarations of this crate's own metrics.
pub fn own_declarations() -> Vec<Bundle> {
    vec![
        Handles::declaration(),
        #[cfg(feature = "backend")]
        crate::backend::own::Calls::declaration(),
    ]
}

impl OwnMetrics {
    pub(super) fn register(engine: &Engine) -> Result<OwnMetrics, Error> {
        let handles = register_own_metrics(engine.registry(), Handles::register)?;
        let scrapes = engine.handle().condition(Part::Http, "scrapes no longer fail");
        Ok(OwnMetrics { handles, tally: Tally::default(), scrapes: Some(scrapes) })
    }

    /// Reports that a limit keeps a scraper from getting its data.
    pub(super) fn scrape_failed(&self, why: &str) {
        if let Some(scrapes) = &self.scrapes {
            scrapes.occurred(Level::Warn, format_args!("scrapes fail: {why}"));
        }
    }

    pub(super) fn answered(&self, path: Path, code: Code) {
        self.tally.requests.fetch_add(1, Ordering::Relaxed);
        self.tally
            .errors
            .fetch_add(u64::from(!matches!(code, Code::Ok | Code::NotModified)), Ordering::Relaxed);
        if let Some(own) = &self.handles {
            own.requests.at((path, code)).inc();
        }
    }

    pub(super) fn scraped(&self, took: Duration) {
        if let Some(own) = &self.handles {
            own.scrape.record_duration(took);
        }
    }

    pub(super) fn refused(&self) {
        self.scrape_failed("the listener has reached its connection limit; raise `connections`");
        self.tally.refused.fetch_add(1, Ordering::Relaxed);
        if let Some(own) = &self.handles {
            own.refused.inc();
        }
    }

    pub(super) fn closed(&self, limit: Limit) {
        self.tally.closed.fetch_add(1, Ordering::Relaxed);
        if let Some(own) = &self.handles {
            own.closed.at(limit).inc();
        }
    }
}
