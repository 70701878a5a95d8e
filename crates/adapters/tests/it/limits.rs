//! Tests how the HTTP layer records requests that wait for a limit below it.

use axum::{Router, body::Body, routing::get};
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use http::{Method, Request, Response};
use std::convert::Infallible;
use std::task::{Context, Waker};
use std::time::Duration;
use tachometer::facade::tower::HttpLayer;
use tachometer::{Engine, Registry, TimerClock};
use test_support::process::isolated_stderr;
use test_support::{manual_engine, run_isolated};
use tokio::time::{Instant, sleep, timeout};
use tower::limit::ConcurrencyLimitLayer;
use tower::{Layer as _, Service as _, ServiceExt as _, service_fn};

const SECOND: Duration = Duration::from_secs(1);
const DURATION: &str = "http_request_duration_seconds";

/// Runs `test` in paused time, with a layer whose route `/` has a latency of 2.5 seconds.
fn run(test: impl AsyncFnOnce(&Engine, HttpLayer)) {
    let registry = Registry::new();
    let layer = HttpLayer::new(&registry).unwrap().latency(Method::GET, "/", SECOND * 5 / 2);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let start = Instant::now();
        let _clock = TimerClock::install(move || start.elapsed());
        test(&manual_engine(&registry), layer).await;
    });
}

#[test]
fn the_wait_for_a_limit_is_part_of_the_duration() {
    let stderr = isolated_stderr(|| {
        run(async |engine, layer| {
            let app = Router::new().route("/", get(|| sleep(SECOND)));
            let app: Router = app.layer((layer, ConcurrencyLimitLayer::new(1))).with_state(());
            let fetch =
                |patience| timeout(patience, app.clone().oneshot(Request::new(Body::empty())));
            let responses =
                join_all([60, 60, 60, 60, 2].map(|seconds| fetch(seconds * SECOND))).await;
            assert_eq!(responses.iter().filter(|response| response.is_ok()).count(), 4);

            let now = engine.refresh();
            let durations = now.histogram(DURATION).unwrap();
            assert_eq!((durations.count(), durations.sum()), (4, (1 + 2 + 3 + 4) * 1_000_000_000));
            let count =
                |result| now.counter_with("http_route_outcomes_total", &[("result", result)]);
            assert_eq!(["ok", "late"].map(count), [Ok(2), Ok(2)]);
            let left = [("route", "unready"), ("reason", "cancelled")];
            assert_eq!(now.counter_with("http_requests_dropped_total", &left), Ok(1));
        });
    });
    assert_eq!(stderr.unwrap_or_default(), "");
}

#[test]
fn a_request_whose_wait_is_unknown_is_counted_without_a_duration() {
    run_isolated(|| {
        run(async |engine, layer| {
            let respond = async |_: Request<()>| Ok::<_, Infallible>(Response::new(String::new()));
            let mut service = (layer, ConcurrencyLimitLayer::new(1)).layer(service_fn(respond));
            let first = service.ready().await.unwrap().call(Request::new(()));
            // This may be a load shedder, which refuses its request, or a buffer, which keeps it.
            assert!(service.poll_ready(&mut Context::from_waker(Waker::noop())).is_pending());
            first.now_or_never().unwrap().unwrap();
            sleep(60 * SECOND).await;
            service.oneshot(Request::new(())).await.unwrap();

            let now = engine.refresh();
            let durations = now.histogram(DURATION).unwrap();
            assert_eq!((durations.count(), durations.sum()), (1, 0));
            assert_eq!(now.counter_with("http_requests_total", &[("status", "200")]), Ok(2));
        });
    });
}
