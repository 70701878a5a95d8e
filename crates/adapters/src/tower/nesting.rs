//! Counts a request once if it passes two layers with the same series, as on a nested router and its parent.
//!
//! The outer layer counts it, because that one sees what the client gets. The inner layer hands over its
//! route if it knows more. They meet through the thread that runs both, because a mark in the request's
//! extensions would make each request allocate.

use super::route::Route;
use super::routes::RouteRef;
use std::cell::Cell;
use std::sync::Arc;

/// The request whose service is running on this thread.
#[derive(Clone, Copy)]
struct Outer {
    series: usize,
    route: u64,
    is_catch_all: bool,
    is_stated: bool,
    /// Whether [`HANDED_OVER`] has a route for it.
    has_better_route: bool,
}

thread_local! {
    static OUTER: Cell<Option<Outer>> = const { Cell::new(None) };
    static HANDED_OVER: Cell<Option<RouteRef>> = const { Cell::new(None) };
}

#[inline]
fn series_of(route: &Route) -> usize {
    Arc::as_ptr(&route.series.identity).addr()
}

/// Returns `route`, unless an outer layer counts its request.
#[inline(always)]
pub(super) fn unless_counted(route: RouteRef) -> Option<RouteRef> {
    let Some(outer) = OUTER.get() else { return Some(route) };
    // With another route, this is a request that the handler makes itself.
    if outer.series != series_of(&route) || (outer.route != route.hash && !outer.is_catch_all) {
        return Some(route);
    }
    let is_more_exact = outer.route != route.hash && !route.is_unmatched;
    if is_more_exact || (route.stated.is_some() && !outer.is_stated) {
        OUTER.set(Some(Outer { has_better_route: true, ..outer }));
        let _ = HANDED_OVER.try_with(|place| place.set(Some(route)));
    }
    None
}

/// Whether this thread runs the code that produces the head of a response.
#[cfg(any(feature = "axum", feature = "tonic"))]
#[inline]
pub(super) fn is_in_service() -> bool {
    OUTER.get().is_some()
}

/// Exists while the service of a request is running, and holds the request around that one.
pub(super) struct Running(Option<Outer>);

impl Running {
    #[inline]
    pub(super) fn begin(route: &Route) -> Running {
        Running(OUTER.replace(Some(Outer {
            series: series_of(route),
            route: route.hash,
            is_catch_all: route.is_catch_all,
            is_stated: route.stated.is_some(),
            has_better_route: false,
        })))
    }

    /// Returns whether an inner layer has handed over a route.
    #[inline]
    pub(super) fn end(self) -> bool {
        OUTER.get().is_some_and(|outer| outer.has_better_route)
    }
}

pub(super) fn take_handed_over() -> Option<RouteRef> {
    HANDED_OVER.try_with(Cell::take).ok()?
}

impl Drop for Running {
    #[inline]
    fn drop(&mut self) {
        OUTER.set(self.0);
    }
}
