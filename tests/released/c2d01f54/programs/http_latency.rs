//! The outcomes of a route's requests, and its stated latency. All responses are empty.

use http::{Method, Request, Response};
use std::convert::Infallible;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tachometer::facade::tower::HttpLayer;
use tachometer::testing::Collector;
use tower_layer::Layer as _;
use tower_service::Service as _;

const MS: Duration = Duration::from_millis(1);

fn run(test: &Collector) -> Result<(), Box<dyn std::error::Error>> {
    let layer = HttpLayer::new(test.registry())?.route(|_| Some("/users"));
    let layer = layer.latency(Method::GET, "/users", 200 * MS);
    let layer = layer.latency(Method::PUT, "/users", MS).latency(Method::PUT, "/users", None);
    // The request's body is the status of its response.
    let mut service = layer.layer(tower::service_fn(|request: Request<u16>| {
        let response = Response::builder().status(*request.body()).body(String::new());
        std::future::ready(Ok::<_, Infallible>(response.unwrap()))
    }));
    let context = &mut Context::from_waker(Waker::noop());
    let get = [("method", "GET"), ("route", "/users")];
    let overdue =
        || test.engine().refresh().up_down_counter_with("http_route_requests_overdue", &get);

    for (method, status, seconds) in
        [("GET", 200, 0), ("GET", 500, 0), ("GET", 404, 0), ("PUT", 200, 5), ("GET", 200, 5)]
    {
        assert_eq!(service.poll_ready(context), Poll::Ready(Ok(())));
        let response = pin!(service.call(Request::builder().method(method).body(status)?));
        for _ in 0..seconds {
            test.advance(1_000 * MS);
            test.cut();
        }
        assert_eq!(overdue()?, i64::from(method == "GET" && seconds > 0));
        assert!(response.poll(context).is_ready());
    }
    assert_eq!(overdue()?, 0);
    let now = test.total();
    for (method, result) in [("GET", "ok"), ("GET", "error"), ("GET", "late"), ("PUT", "ok")] {
        let labels = [("method", method), ("route", "/users"), ("result", result)];
        now.assert_counter("http_route_outcomes_total", &labels, 1);
    }
    now.assert_counter("http_route_outcomes_total", &[], 4);
    Ok(())
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let test = Collector::new();
    test.advance(1_000 * MS);
    test.clock().drive_timers(|| run(&test))
}
