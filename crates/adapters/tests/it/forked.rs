//! Tests the HTTP layer in a forked child.

use http::{Method, Request, Response};
use std::future::pending;
use std::time::Duration;
use tachometer::facade::tower::HttpLayer;
use tachometer::{Engine, ManualClock, Registry};
use test_support::forked::{ChildExit, run_forked};
use test_support::{manual_engine_with_clock, run_isolated};
use tower::{Layer as _, Service as _, service_fn};

#[test]
fn only_its_own_requests_are_overdue_in_a_child() {
    run_isolated(|| {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let layer = HttpLayer::new(&registry).unwrap().route(|_| Some("/"));
        let layer = layer.latency(Method::GET, "/", Duration::from_secs(1));
        let mut service = layer.layer(service_fn(|_| pending::<Result<Response<String>, ()>>()));
        let overdue = |engine: &Engine| {
            engine.refresh();
            clock.advance(Duration::from_secs(10));
            engine.refresh().up_down_counter("http_route_requests_overdue").unwrap()
        };
        clock.drive_timers(|| {
            let engine = manual_engine_with_clock(&registry, &clock);
            let _hung = [(); 3].map(|()| service.call(Request::new(())));
            assert_eq!(overdue(&engine), 3);
            let _new = service.call(Request::new(()));
            for own in [0, 2] {
                let exit = run_forked(|| {
                    let _own = Vec::from_iter((0..own).map(|_| service.call(Request::new(()))));
                    assert_eq!(overdue(&manual_engine_with_clock(&registry, &clock)), own);
                });
                assert_eq!(exit, ChildExit::Returned);
            }
            assert_eq!(overdue(&engine), 4);
        });
    });
}
