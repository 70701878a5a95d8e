//! What the HTTP layer, the `tracing` layer, canaries and soak tests gained after c2d01f54.

use http::{Request, Response};
use released::server::{Server, wait_until};
use std::convert::Infallible;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tachometer::config::Config;
use tachometer::facade::{tower::HttpLayer, tracing::MetricsLayer};
use tachometer::testing::{Collector, Soak};
use tachometer::{ManualClock, Monitor, Registry, Unit};
use tower_layer::Layer as _;
use tower_service::Service as _;
use tracing_subscriber::layer::SubscriberExt as _;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const SECOND: Duration = Duration::from_secs(1);

/// Passes `request` through `layer`. Its body is the status of the response, or `None` if the
/// client leaves first.
fn send(layer: &HttpLayer, request: Request<Option<u16>>) {
    let mut service = layer.layer(tower::service_fn(|request: Request<Option<u16>>| async move {
        let Some(status) = *request.body() else { return std::future::pending().await };
        let mut response = Response::builder().status(status);
        if let Some(content_type) = request.headers().get("content-type") {
            response = response.header("content-type", content_type).header("grpc-status", "0");
        }
        Ok::<_, Infallible>(response.body(String::new()).unwrap())
    }));
    let context = &mut Context::from_waker(Waker::noop());
    assert_eq!(service.poll_ready(context), Poll::Ready(Ok(())));
    let is_answered = request.body().is_some();
    assert_eq!(pin!(service.call(request)).poll(context).is_ready(), is_answered);
}

fn routes(test: &Collector) -> Result {
    let layer = HttpLayer::new(test.registry())?.grpc_methods(true).without_alerts("/ready");
    let layer = layer.route(|extensions| extensions.get::<&'static str>().copied());
    for (route, status) in
        [("/ready", Some(503)), ("/users", Some(200)), ("/users", None), ("/users", Some(404))]
    {
        send(&layer, Request::builder().extension(route).body(status)?);
    }
    let call = Request::post("/shop.Shop/Order").header("content-type", "application/grpc");
    send(&layer, call.body(Some(200))?);

    let now = test.total();
    now.assert_counter("http_requests_total", &[("route", "/ready"), ("status", "503")], 1);
    for result in ["ok", "cancelled", "ignored"] {
        let labels = [("route", "/users"), ("result", result)];
        now.assert_counter("http_route_outcomes_total", &labels, 1);
    }
    let method = ("route", "/shop.Shop/Order");
    now.assert_counter("http_grpc_responses_total", &[method, ("code", "OK")], 1);
    now.assert_counter("http_route_outcomes_total", &[method, ("result", "ok")], 1);
    now.assert_counter("http_route_outcomes_total", &[], 4);
    Ok(())
}

fn span_targets() -> Result {
    let test = Collector::new();
    let layer = MetricsLayer::builder().span_targets(true).build(test.registry())?;
    tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), || {
        tracing::info_span!(target: "store", "query").in_scope(|| ());
        tracing::info_span!(target: "cache", "query").in_scope(|| ());
    });
    let labels = [("span", "query"), ("target", "store")];
    test.total().assert_histogram("tracing_span_duration_seconds", &labels).count(1);
    Ok(())
}

fn expected_text() -> Result {
    let server = Server::start(|_| (200, "", b"it is alive".to_vec()))?;
    let canary = |text| {
        let (url, limits) = (server.url("/kv"), "timeout = '1m'\nlatency = '1m'");
        format!("[canary.{text}]\nurls = ['{url}']\nexpected_text = '{text}'\n{limits}\n")
    };
    let (config, shared) = Config::parse_all(&(canary("alive") + &canary("absent")))?;
    let clock = ManualClock::at(1_700_000_000 * SECOND);
    let monitor = Monitor::builder().config(config, shared).registry(&Registry::new());
    let monitor = monitor.manual(&clock).process_metrics(false).start_without_listener()?;
    let count = |canary, result| {
        let labels = [("canary", canary), ("result", result)];
        monitor.engine().refresh().counter_with("canary_requests_total", &labels).unwrap_or(0)
    };
    wait_until("both results", || count("alive", "ok") > 0 && count("absent", "error") > 0);
    assert_eq!([count("alive", "error"), count("absent", "ok")], [0, 0]);
    Ok(())
}

fn followed_soak() -> Result {
    let test = Collector::new();
    let durations = |scope: &Registry| {
        scope.metric("request_duration_seconds", "Requests.").unit(Unit::Nanoseconds).histogram()
    };
    let lasting = durations(&test.registry().scope([("shard", "lasting")])?)?;
    let mut soak = Soak::builder("request_duration_seconds", &[])
        .window(20 * SECOND)
        .warm_up(20 * SECOND)
        .max_p99(SECOND)
        .max_memory_growth(0.2)
        .start(&test.engine().refresh())?;
    soak.follow(test.engine());
    for second in 0..120 {
        lasting.record(1_000);
        if second == 50 {
            // This series begins and ends between two observations.
            let scope = test.registry().scope([("shard", "brief")])?;
            durations(&scope)?.record_n(1_000, 7);
            scope.unregister();
            (0..3).for_each(|_| drop(test.engine().refresh()));
        }
        test.advance(SECOND);
        soak.observe(&test.engine().refresh(), Some(64 << 20));
    }
    let report = soak.report();
    report.assert_passed();
    assert_eq!(report.windows().iter().map(|window| window.succeeded).sum::<u64>(), 127);
    assert_eq!(report.memory_growth_bytes(), Some(0));
    assert!(report.figures().iter().any(|(name, _)| *name == "p99 limit"));
    assert!(report.to_string().contains("p99"), "{report}");
    Ok(())
}

fn main() -> Result {
    let test = Collector::new();
    test.advance(SECOND);
    test.clock().drive_timers(|| routes(&test))?;
    span_targets()?;
    expected_text()?;
    followed_soak()
}
