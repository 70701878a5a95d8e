//! One method and route: what the user has stated about it, and how its outcomes are counted.

use super::series::{Durations, JudgedSeries, Outcome, Series};
use crate::overdue::Open;
use std::hash::BuildHasher as _;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_engine::adapter::refs::Ref;
use tachometer_engine::adapter::{Kept, add_weak_collector, forks};
use tachometer_engine::{Counter, Histogram, UpDownCounter};

/// The `route` label of a request that has no route template, such as `/users/{id}`.
pub(super) const UNMATCHED: &str = "unmatched";

/// The `route` label of a request that the layer never sees, because `poll_ready` has failed.
pub(super) const UNREADY: &str = "unready";

/// The label of a method that is not standard or not known, and of a route that gets no series.
pub(super) const OTHER: &str = "other";

/// The statuses for which a route keeps handles. Requests with others look their series up.
const KEPT_STATUSES: usize = 4;

/// The route of a request.
#[derive(Clone, Copy)]
pub(super) struct Key<'a> {
    pub(super) method: &'static str,
    pub(super) name: &'a str,
    /// Whether `name` is the path of a gRPC call, which the client has chosen.
    pub(super) is_path: bool,
}

impl Key<'_> {
    #[inline]
    pub(super) fn hash(self, series: &Series) -> u64 {
        series.identity.hasher.hash_one((self.method, self.name))
    }
}

/// What the user has stated about a route.
#[derive(Clone)]
pub(super) enum Stated {
    Latency(Arc<TimedRoute>),
    /// It may take any time, so a client that gives up has not suffered.
    AnyTime,
    Unjudged,
}

/// Its atomics are relaxed, because they publish nothing.
pub(super) struct Route {
    pub(super) series: Arc<Series>,
    pub(super) method: &'static str,
    pub(super) name: Box<str>,
    pub(super) is_path: bool,
    pub(super) is_unmatched: bool,
    /// Whether it is unmatched or has a wildcard, so that it may stand for several routes.
    pub(super) is_catch_all: bool,
    pub(super) hash: u64,
    pub(super) stated: Option<Stated>,
    has_outcome_series: AtomicBool,
    has_cancellations: AtomicBool,
    /// Only a route that outlives its request has these.
    handles: Option<Handles>,
}

#[derive(Default)]
struct Handles {
    served: OnceLock<Option<Kept<Counter>>>,
    statuses: [OnceLock<Box<StatusHandles>>; KEPT_STATUSES],
}

struct StatusHandles {
    status: [u8; 3],
    requests: Option<Kept<Counter>>,
    durations: Option<Kept<Histogram>>,
}

impl Route {
    pub(super) fn new(series: &Arc<Series>, key: Key<'_>, stated: Option<Stated>) -> Route {
        Route {
            series: series.clone(),
            method: key.method,
            name: key.name.into(),
            is_path: key.is_path,
            is_unmatched: key.name == UNMATCHED,
            is_catch_all: key.name == UNMATCHED || has_wildcard(key.name),
            hash: key.hash(series),
            stated,
            has_outcome_series: AtomicBool::new(false),
            has_cancellations: AtomicBool::new(false),
            handles: None,
        }
    }

    pub(super) fn keeping_handles(self) -> Route {
        Route { handles: Some(Handles::default()), ..self }
    }

    /// Starts a request, which can be overdue until the result is dropped.
    #[inline]
    pub(super) fn start_waiting(&self) -> Option<Ref<()>> {
        let Some(Stated::Latency(timed)) = &self.stated else { return None };
        Some(timed.open.start())
    }

    /// Returns the series of the requests with `status` and of their durations, if it keeps them.
    #[inline]
    pub(super) fn handles(&self, status: &str) -> Option<(&Counter, &Histogram)> {
        // The other kind belongs to the application, and a handle would keep it from forgetting a series.
        let Durations::ByStatus(durations) = &self.series.durations else { return None };
        let digits: [u8; 3] = status.as_bytes().try_into().ok()?;
        for place in &self.handles.as_ref()?.statuses {
            let kept = place.get_or_init(|| {
                let labels = [self.method, &self.name, status];
                let requests = Kept::new(&self.series.requests, labels);
                let durations = Kept::new(durations, labels);
                Box::new(StatusHandles { status: digits, requests, durations })
            });
            if kept.status == digits {
                let requests = kept.requests.as_ref()?.get(&self.series.requests)?;
                return Some((requests, kept.durations.as_ref()?.get(durations)?));
            }
        }
        None
    }

    #[inline]
    fn served(&self, judged: &JudgedSeries) -> Option<&Counter> {
        let keep = || Kept::new(&judged.outcomes, [self.method, &self.name, "ok"]);
        self.handles.as_ref()?.served.get_or_init(keep).as_ref()?.get(&judged.outcomes)
    }

    pub(super) fn key(&self) -> Key<'_> {
        Key { method: self.method, name: &self.name, is_path: self.is_path }
    }

    #[inline]
    pub(super) fn count(&self, outcome: Outcome) {
        if self.is_unmatched && outcome == Outcome::Served {
            self.series.identity.placement.note_unmatched();
        }
        let Some(judged) = &self.series.judged else { return };
        // The rule only needs mistakes to explain cancellations. Until there is one, they take no series.
        if outcome.is_fault_of_client() {
            if self.has_cancellations.load(Relaxed) {
                judged.count(self.method, &self.name, outcome);
            }
            return;
        }
        // A request that is not judged creates them too. Otherwise the rule of an event store would judge
        // its route by status.
        self.create_outcome_series(judged);
        if outcome == Outcome::Served
            && let Some(served) = self.served(judged)
        {
            return served.inc();
        }
        if outcome == Outcome::Cancelled && !self.has_cancellations.load(Relaxed) {
            judged.create_ignored(self.method, &self.name);
            self.has_cancellations.store(true, Relaxed);
        }
        judged.count(self.method, &self.name, outcome);
    }

    #[inline]
    fn create_outcome_series(&self, judged: &JudgedSeries) {
        if !self.has_outcome_series.load(Relaxed) {
            judged.create(self.method, &self.name);
            self.has_outcome_series.store(true, Relaxed);
        }
    }

    pub(super) fn open_stream(&self) {
        let Some(judged) = &self.series.judged else { return };
        self.create_outcome_series(judged);
        // The rules subtract one series from the other, so they need both.
        judged.streams.at([self.method, &self.name, "closed"]).add(0);
        judged.streams.at([self.method, &self.name, "opened"]).inc();
    }

    pub(super) fn close_stream(&self) {
        if let Some(judged) = &self.series.judged {
            judged.streams.at([self.method, &self.name, "closed"]).inc();
        }
    }
}

/// Whether a route template matches any rest of a path, as that of a gRPC service in axum does.
pub(super) fn has_wildcard(template: &str) -> bool {
    template.contains("{*")
}

/// The latency of a route, and the requests that wait for the head of their response.
pub(super) struct TimedRoute {
    pub(super) latency: Duration,
    pub(super) open: Open<()>,
    /// Other layers may add their requests to the same series.
    overdue: UpDownCounter,
    /// This route's part of `overdue`.
    reported: AtomicI64,
    /// The value of [`forks`] in the process that `reported` is about.
    forks: AtomicU64,
}

impl TimedRoute {
    pub(super) fn register(
        judged: &JudgedSeries,
        method: &str,
        route: &str,
        latency: Duration,
    ) -> Arc<TimedRoute> {
        judged.create(method, route);
        let timed = Arc::new(TimedRoute {
            latency,
            open: Open::new(()),
            overdue: judged.overdue.member([method, route]),
            reported: AtomicI64::new(0),
            forks: AtomicU64::new(forks()),
        });
        if let Some(registry) = judged.registry.upgrade() {
            let _ = add_weak_collector(&registry, &timed, |timed| {
                timed.report(timed.open.overdue(timed.latency).count as i64);
            });
        }
        timed
    }

    fn report(&self, overdue: i64) {
        // In a forked child, the series has started again from zero.
        if self.forks.swap(forks(), Relaxed) != forks() {
            self.reported.store(0, Relaxed);
        }
        self.overdue.add(overdue - self.reported.swap(overdue, Relaxed));
    }
}

impl Drop for TimedRoute {
    fn drop(&mut self) {
        self.report(0);
    }
}
