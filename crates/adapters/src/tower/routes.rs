//! The routes that a layer knows. A request refers to one of them, so it copies no label and writes no
//! shared count.
//!
//! A route is listed once its first request is answered or ends. Clients choose the method of a request and the
//! path of a gRPC call, so only some routes can be listed for a mistake.

use super::route::{Key, OTHER, Route, Stated, TimedRoute, UNREADY};
use super::series::{Outcome, Series};
use crate::limits::MAX_MISTAKEN_ROUTES;
use foldhash::fast::RandomState;
use std::collections::HashMap;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use tachometer_catalogue::event_store::stated_latency;
use tachometer_engine::adapter::refs::{Owner, Ref};
use tachometer_engine::diagnostics::{Level, log_message};

/// The routes that are listed for a mistake number at most the family limit divided by this.
const MISTAKEN_DIVISOR: usize = 5;

/// The bits of a hash that choose a branch of the tree.
const BRANCH_BITS: u32 = 3;

/// What the routes of a layer are made from.
#[derive(Clone)]
pub(super) struct Settings {
    pub(super) series: Arc<Series>,
    /// By route, and then by method. `None` stands for each method.
    pub(super) stated: HashMap<String, Vec<(Option<&'static str>, Stated)>, RandomState>,
    /// Whether the ingests of an event store have a latency by default.
    pub(super) has_ingests: bool,
}

impl Settings {
    /// The last statement that applies wins.
    fn stated(&self, key: Key<'_>) -> Option<Stated> {
        let mut statements = self.stated.get(key.name)?.iter().rev();
        let found = statements.find(|(method, _)| method.is_none_or(|it| it == key.method))?;
        Some(found.1.clone())
    }

    /// Replaces what was stated about `method`, or about each method, of `route`.
    pub(super) fn state(&mut self, method: Option<&'static str>, route: &str, stated: Stated) {
        let statements = self.stated.entry(route.to_owned()).or_default();
        statements.retain(|(earlier, _)| method.is_some() && *earlier != method);
        statements.push((method, stated));
    }
}

/// A tree that only grows. A route takes the first free place on the path that its hash spells.
#[derive(Default)]
struct Tree([Place; 1 << BRANCH_BITS]);

type Place = OnceLock<Box<(Owner<Route>, Tree)>>;

impl Tree {
    /// Returns the route of `key`, or else the free place for it.
    #[inline]
    fn search(&self, hash: u64, key: Key<'_>) -> Result<&Owner<Route>, &Place> {
        let (mut tree, mut path) = (self, hash);
        loop {
            let place = &tree.0[path as usize % tree.0.len()];
            let Some((route, branches)) = place.get().map(Box::deref) else { return Err(place) };
            if route.hash == hash && route.method == key.method && *route.name == *key.name {
                return Ok(route);
            }
            (tree, path) = (branches, path.rotate_right(BRANCH_BITS));
        }
    }
}

/// Room for a number of routes. Its atomics are relaxed, because they publish nothing.
#[derive(Default)]
struct Room {
    taken: AtomicUsize,
    has_warned: AtomicBool,
}

impl Room {
    /// Takes one of `limit` places. If there is none, logs `warning` once.
    fn take(&self, limit: usize, warning: impl FnOnce() -> String) -> bool {
        let next = |taken| (taken < limit).then_some(taken + 1);
        let is_taken = self.taken.fetch_update(Relaxed, Relaxed, next).is_ok();
        if !is_taken && !self.has_warned.swap(true, Relaxed) {
            log_message(Level::Warn, warning());
        }
        is_taken
    }
}

pub(super) struct Routes {
    pub(super) settings: Settings,
    listed: Tree,
    mistaken: Room,
    /// For all other routes, except those that the user has named.
    others: Room,
}

impl Routes {
    pub(super) fn new(settings: Settings) -> Arc<Routes> {
        settings.series.keep_bounded_labels();
        let (listed, mistaken, others) = Default::default();
        Arc::new(Routes { settings, listed, mistaken, others })
    }

    #[inline]
    pub(super) fn find(self: &Arc<Self>, key: Key<'_>) -> RouteRef {
        match self.listed.search(key.hash(&self.settings.series), key) {
            Ok(route) => RouteRef::Listed(route.take_ref()),
            Err(_) => self.find_unlisted(key),
        }
    }

    #[cold]
    fn find_unlisted(self: &Arc<Self>, key: Key<'_>) -> RouteRef {
        let Settings { series, has_ingests, .. } = &self.settings;
        if let Some(stated) = self.settings.stated(key) {
            return self.list(key, || Some(stated.clone()));
        }
        if *has_ingests
            && let Some(judged) = &series.judged
            && let Some(latency) = stated_latency(key.method, key.name)
            && self.has_room(key)
        {
            let register = || TimedRoute::register(judged, key.method, key.name, latency);
            return self.list(key, || Some(Stated::Latency(register())));
        }
        RouteRef::Unlisted(Box::new(Route::new(series, key, None)), Some(self.clone()))
    }

    fn has_room(&self, key: Key<'_>) -> bool {
        let limit = self.settings.series.family_limit;
        self.others.take(limit, || {
            format!(
                "an HTTP layer has over {limit} routes, so {} {:?} and further ones cost more and have \
                 no latency by default; use route templates, or raise family_limit",
                key.method, key.name
            )
        })
    }

    fn list(&self, key: Key<'_>, stated: impl Fn() -> Option<Stated>) -> RouteRef {
        let series = &self.settings.series;
        // Another thread can take the free place first.
        loop {
            match self.listed.search(key.hash(series), key) {
                Ok(route) => return RouteRef::Listed(route.take_ref()),
                Err(place) => place.get_or_init(|| {
                    let route = Route::new(series, key, stated()).keeping_handles();
                    Box::new((Owner::new(route), Tree::default()))
                }),
            };
        }
    }

    /// Returns the route under which a request to an unlisted one is recorded, if that is another.
    #[cold]
    fn admit(&self, route: &Route, outcome: Outcome) -> Option<RouteRef> {
        let (key, series) = (route.key(), &self.settings.series);
        if let Ok(listed) = self.listed.search(route.hash, key) {
            return Some(RouteRef::Listed(listed.take_ref()));
        }
        if !outcome.is_fault_of_client() {
            return self.has_room(key).then(|| self.list(key, || None));
        }
        // Without any outcome, the layer would look like one that brings no alerts.
        if let Some(judged) = &series.judged {
            judged.create(OTHER, UNREADY);
        }
        let limit = (series.family_limit / MISTAKEN_DIVISOR).min(MAX_MISTAKEN_ROUTES);
        let warning = || {
            format!(
                "over {limit} routes of an HTTP layer have only had the mistakes of clients, so such \
                 requests to {} {:?} and further routes have the method and the route \"{OTHER}\"",
                key.method, key.name
            )
        };
        let has_room = route.is_unmatched || self.mistaken.take(limit, warning);
        let other = Key { method: OTHER, name: OTHER, is_path: false };
        Some(self.list(if has_room { key } else { other }, || None))
    }
}

/// The route of one request.
pub(super) enum RouteRef {
    Listed(Ref<Route>),
    /// With the routes that have yet to decide whether to list it.
    Unlisted(Box<Route>, Option<Arc<Routes>>),
}

impl RouteRef {
    /// Decides under which route the request is recorded, once its head is judged.
    #[inline]
    pub(super) fn settle(&mut self, outcome: Outcome) {
        if let RouteRef::Unlisted(route, routes) = self
            && let Some(admitted) = routes.take().and_then(|routes| routes.admit(route, outcome))
        {
            *self = admitted;
        }
    }

    /// Gives the request another route, which is not listed.
    pub(super) fn rename(&mut self, name: &str) {
        let key = Key { method: self.method, name, is_path: false };
        *self = RouteRef::Unlisted(Box::new(Route::new(&self.series, key, None)), None);
    }
}

impl Deref for RouteRef {
    type Target = Route;

    #[inline]
    fn deref(&self) -> &Route {
        match self {
            RouteRef::Listed(route) => route,
            RouteRef::Unlisted(route, _) => route,
        }
    }
}
