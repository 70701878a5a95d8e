//! Records how each route serves its clients: the outcomes of its requests, and how many are overdue.

use crate::overdue::Open;
use foldhash::fast::RandomState;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_catalogue::event_store::{RouteMetrics, stated_latency};
use tachometer_catalogue::http::HttpMetrics;
use tachometer_engine::adapter::refs::Ref;
use tachometer_engine::adapter::{add_weak_collector, giving_way};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Counter, Error, Family, Registry, UpDownCounter, WeakRegistry};

type HashMap<K, V> = std::collections::HashMap<K, V, RandomState>;

/// The number of routes that can get their latency from the event store's bundle.
const MAX_INGEST_ROUTES: usize = 16;

/// What a request has meant for its client.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Outcome {
    Served,
    Failed,
    Late,
    /// The client has made a mistake, or has given up early.
    Ignored,
}

/// The outcomes that are counted, with their label `result`.
const RESULTS: [(Outcome, &str); 3] =
    [(Outcome::Served, "ok"), (Outcome::Failed, "error"), (Outcome::Late, "late")];

impl Outcome {
    /// Returns the outcome of a request that was within its route's latency, from its label `status`.
    pub(super) fn of_status(status: &str) -> Outcome {
        match status.as_bytes() {
            [b'5', ..] | b"error" | b"panicked" => Outcome::Failed,
            // A timeout layer answers with this, so it is seldom the client's mistake.
            b"408" => Outcome::Late,
            [b'4', ..] | b"cancelled" => Outcome::Ignored,
            _ => Outcome::Served,
        }
    }
}

/// The series and the latencies of a layer's routes.
#[derive(Clone)]
pub(super) struct Routes {
    registry: WeakRegistry,
    outcomes: Family<Counter, 3>,
    overdue: Family<UpDownCounter, 2>,
    /// What the user has stated, by method and route.
    stated: HashMap<&'static str, HashMap<String, Option<Arc<TimedRoute>>>>,
    /// Only an event store has these.
    ingests: Option<Arc<Ingests>>,
}

/// The routes on which an event store ingests. Each takes the first free place at its first request.
#[derive(Default)]
struct Ingests {
    routes: [OnceLock<(String, Arc<TimedRoute>)>; MAX_INGEST_ROUTES],
    has_warned: AtomicBool,
}

impl Routes {
    fn new(
        registry: &Registry,
        outcomes: Family<Counter, 3>,
        overdue: Family<UpDownCounter, 2>,
    ) -> Routes {
        let registry = registry.downgrade();
        Routes { registry, outcomes, overdue, stated: HashMap::default(), ingests: None }
    }

    pub(super) fn of_service(registry: &Registry) -> Result<Routes, Error> {
        let metrics = HttpMetrics::register(&giving_way(registry))?;
        Ok(Routes::new(registry, metrics.outcomes, metrics.overdue))
    }

    pub(super) fn of_event_store(registry: &Registry, prefix: &str) -> Result<Routes, Error> {
        let metrics = RouteMetrics::register_as(&giving_way(registry), prefix, |metric| metric)?;
        let routes = Routes::new(registry, metrics.outcomes, metrics.overdue);
        Ok(Routes { ingests: Some(Arc::default()), ..routes })
    }

    pub(super) fn of_control_plane(registry: &Registry, prefix: &str) -> Result<Routes, Error> {
        let metrics = RouteMetrics::register_as(&giving_way(registry), prefix, |metric| metric)?;
        Ok(Routes::new(registry, metrics.control_plane_outcomes, metrics.control_plane_overdue))
    }

    pub(super) fn set_latency(
        &mut self,
        method: &'static str,
        route: &str,
        latency: Option<Duration>,
    ) {
        let timed = latency.map(|latency| self.timed_route(method, route, latency));
        self.stated.entry(method).or_default().insert(route.to_owned(), timed);
    }

    /// Starts a request. Returns `None` if its route has no latency.
    pub(super) fn start(&self, method: &str, route: &str) -> Option<Deadline> {
        let timed = match self.stated.get(method).and_then(|routes| routes.get(route)) {
            Some(stated) => stated.as_deref()?,
            None => self.ingest_route(method, route)?,
        };
        Some(Deadline { latency: timed.latency, _open: timed.open.start() })
    }

    /// Counts a request. The route gets all of its series, because a rule cannot see the increase that
    /// creates one.
    pub(super) fn count(&self, method: &str, route: &str, outcome: Outcome) {
        for (counted, result) in RESULTS {
            self.outcomes.at([method, route, result]).add(u64::from(outcome == counted));
        }
    }

    fn ingest_route(&self, method: &str, route: &str) -> Option<&TimedRoute> {
        let ingests = self.ingests.as_ref()?;
        let latency = stated_latency(method, route)?;
        for place in &ingests.routes {
            let (owner, timed) =
                place.get_or_init(|| (route.to_owned(), self.timed_route(method, route, latency)));
            if owner == route {
                return Some(timed);
            }
        }
        if !ingests.has_warned.swap(true, Ordering::Relaxed) {
            let message = format!(
                "the event store ingests on over {MAX_INGEST_ROUTES} routes, so {route:?} and further \
                 ones have no latency; use route templates, or state it with HttpLayer::latency"
            );
            log_message(Level::Warn, message);
        }
        None
    }

    fn timed_route(&self, method: &str, route: &str, latency: Duration) -> Arc<TimedRoute> {
        self.count(method, route, Outcome::Ignored);
        let timed = Arc::new(TimedRoute {
            latency,
            open: Open::new(()),
            overdue: self.overdue.member([method, route]),
            reported: AtomicI64::new(0),
        });
        if let Some(registry) = self.registry.upgrade() {
            let _ = add_weak_collector(&registry, &timed, |timed| {
                timed.report(timed.open.overdue(timed.latency).count as i64);
            });
        }
        timed
    }
}

/// A route that has a latency.
struct TimedRoute {
    latency: Duration,
    open: Open<()>,
    /// Other layers may add their requests to the same series.
    overdue: UpDownCounter,
    /// This route's part of `overdue`.
    reported: AtomicI64,
}

impl TimedRoute {
    fn report(&self, overdue: i64) {
        self.overdue.add(overdue - self.reported.swap(overdue, Ordering::Relaxed));
    }
}

impl Drop for TimedRoute {
    fn drop(&mut self) {
        self.report(0);
    }
}

/// A request that waits for the head of its response. It can be overdue until this is dropped.
pub(super) struct Deadline {
    pub(super) latency: Duration,
    _open: Ref<()>,
}
