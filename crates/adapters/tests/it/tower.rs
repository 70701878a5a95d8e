//! Tests `HttpLayer` with services that respond, fail, panic or are cancelled, and with a real axum
//! router.

use http::{Request, Response};
use std::convert::Infallible;
use std::time::Duration;
use tachometer::facade::TraceContext;
use tachometer::facade::tower::{HttpLayer, traceparent};
use tachometer::{Encoder as _, Engine, OpenMetricsEncoder, Registry, Snapshot};
use test_support::manual_engine;
use test_support::process::{current_test_command, run_isolated_with};
use tower::{Layer as _, ServiceExt as _, service_fn};

fn set_up() -> (Engine, HttpLayer) {
    let registry = Registry::new();
    let layer = HttpLayer::new(&registry).unwrap();
    (manual_engine(&registry), layer)
}

fn in_flight(now: &Snapshot) -> i64 {
    now.up_down_counter("http_requests_in_flight").unwrap()
}

fn request(method: &str, path: &str) -> Request<()> {
    Request::builder().method(method).uri(path).body(()).unwrap()
}

/// A request extension that holds the route template, such as `/users/{id}`.
#[derive(Clone)]
struct Template(String);

#[tokio::test]
async fn responses_are_counted_by_method_template_and_status() {
    let (engine, layer) = set_up();
    let layer = layer.route(|extensions| Some(&extensions.get::<Template>()?.0));
    let service = layer.layer(service_fn(|request: Request<()>| async move {
        let status = if request.uri().path() == "/users/0" { 404 } else { 200 };
        Ok::<_, Infallible>(Response::builder().status(status).body(String::new()).unwrap())
    }));
    for user in 0..10 {
        let mut request = request("GET", &format!("/users/{user}"));
        request.extensions_mut().insert(Template("/users/{id}".to_owned()));
        service.clone().oneshot(request).await.unwrap();
    }
    service.clone().oneshot(request("BREW", "/secret/path")).await.unwrap();
    let now = engine.refresh();
    let users = [("method", "GET"), ("route", "/users/{id}")];
    let labels_for = |status| [&users[..], &[("status", status)]].concat();
    assert_eq!(now.counter_with("http_requests_total", &labels_for("200")).unwrap(), 9);
    assert_eq!(now.counter_with("http_requests_total", &labels_for("404")).unwrap(), 1);
    assert_eq!(now.histogram_with("http_request_duration_seconds", &users).unwrap().count(), 10);
    let other = [("method", "other"), ("route", "unmatched"), ("status", "200")];
    assert_eq!(now.counter_with("http_requests_total", &other).unwrap(), 1);
    assert_eq!(in_flight(&now), 0);
    assert!(!test_support::render_text(&engine).contains("secret"), "a raw path is never a label");
}

#[tokio::test]
async fn requests_without_a_response_are_counted_and_leave_none_in_flight() {
    let (engine, layer) = set_up();
    let service = layer.layer(service_fn(|request: Request<()>| async move {
        match request.uri().path() {
            "/panic" => panic!("on purpose"),
            "/error" => Err("refused"),
            _ => std::future::pending::<Result<Response<String>, _>>().await,
        }
    }));
    let hung: Vec<_> =
        (0..3).map(|_| tokio::spawn(service.clone().oneshot(request("GET", "/hang")))).collect();
    // The runtime has one thread, so each spawned task is polled once before the test continues.
    tokio::task::yield_now().await;
    assert_eq!(in_flight(&engine.refresh()), 3);
    for task in hung {
        task.abort();
        assert!(task.await.unwrap_err().is_cancelled());
    }
    let panicked = tokio::spawn(service.clone().oneshot(request("POST", "/panic"))).await;
    assert!(panicked.unwrap_err().is_panic());
    assert_eq!(service.clone().oneshot(request("GET", "/error")).await.unwrap_err(), "refused");
    let now = engine.refresh();
    assert_eq!(in_flight(&now), 0);
    let dropped = |reason| now.counter_with("http_requests_dropped_total", &[("reason", reason)]);
    assert_eq!(dropped("cancelled").unwrap(), 3);
    assert_eq!(dropped("panicked").unwrap(), 1);
    assert_eq!(now.counter_with("http_requests_total", &[("status", "error")]).unwrap(), 1);
    assert_eq!(now.counter("http_requests_total").unwrap(), 1, "dropped requests are not counted");
}

#[tokio::test]
async fn durations_have_exemplars_of_the_request_trace() {
    const SAMPLED: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let respond =
        service_fn(|_: Request<()>| async { Ok::<_, Infallible>(Response::new(String::new())) });
    let exemplar = "{trace_id=\"4bf92f3577b34da6a3ce929d0e0e4736\",span_id=\"00f067aa0ba902b7\"} ";
    // An exemplar needs exactly one valid header with the "sampled" flag, which is the final `01`.
    for (headers, has_exemplar) in [
        (&[SAMPLED][..], true),
        (&[SAMPLED, SAMPLED], false),
        (&["00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00"], false),
        (&["garbage"], false),
        (&[], false),
    ] {
        let (engine, layer) = set_up();
        let service = layer.clone().exemplars(traceparent).layer(respond);
        let mut traced = request("GET", "/");
        for header in headers {
            traced.headers_mut().append("traceparent", header.parse().unwrap());
        }
        service.oneshot(traced.clone()).await.unwrap();
        let render_open_metrics = |engine: &Engine| {
            let mut scrape_text = Vec::new();
            OpenMetricsEncoder::new().encode(&engine.refresh(), &mut scrape_text);
            String::from_utf8(scrape_text).unwrap()
        };
        assert_eq!(render_open_metrics(&engine).contains(exemplar), has_exemplar, "{headers:?}");
        let now = engine.refresh();
        assert_eq!(now.histogram("http_request_duration_seconds").unwrap().count(), 1);
        // Exemplars are off by default.
        let (engine, layer) = set_up();
        layer.layer(respond).oneshot(traced).await.unwrap();
        assert!(!render_open_metrics(&engine).contains("trace_id"));
    }
    // The application's own function reads the trace from the request's extensions.
    let (engine, layer) = set_up();
    let layer = layer.exemplars(|_, extensions| extensions.get::<TraceContext>().copied());
    let mut traced = request("GET", "/");
    traced.extensions_mut().insert(TraceContext::from_traceparent(SAMPLED).unwrap());
    layer.layer(respond).oneshot(traced).await.unwrap();
    let now = engine.refresh();
    let series = now.select("http_request_duration_seconds", &[]).next().unwrap();
    assert_eq!(series.exemplars().len(), 1);
    assert_eq!(series.exemplars()[0].span_id, 0x00f0_67aa_0ba9_02b7_u64.to_be_bytes());
}

#[tokio::test]
async fn the_route_label_is_the_template_of_an_axum_router() {
    use axum::{Router, body::Body, extract::Path, routing::get};
    let (engine, layer) = set_up();
    let api = Router::new()
        .route("/items/{id}", get(|Path(id): Path<u32>| async move { id.to_string() }));
    let app = Router::new()
        .route("/users/{id}", get(|| async { "a user" }))
        .nest("/api", api)
        .layer(layer);
    let call = async |path: &str| {
        let request = Request::builder().uri(path).body(Body::empty()).unwrap();
        app.clone().oneshot(request).await.unwrap().status().as_u16()
    };
    for id in 0..20 {
        assert_eq!(call(&format!("/users/{id}")).await, 200);
        assert_eq!(call(&format!("/api/items/{id}")).await, 200);
        assert_eq!(call(&format!("/wp-admin/{id}")).await, 404);
    }
    assert_eq!(call("/api/items/x").await, 400);
    let now = engine.refresh();
    let count = |route, status| {
        now.counter_with("http_requests_total", &[("route", route), ("status", status)]).unwrap()
    };
    assert_eq!(count("/users/{id}", "200"), 20);
    assert_eq!(count("/api/items/{id}", "200"), 20);
    assert_eq!(count("/api/items/{id}", "400"), 1);
    assert_eq!(count("unmatched", "404"), 20);
    assert_eq!(now.select("http_requests_total", &[]).count(), 4);
    assert_eq!(in_flight(&now), 0);
}

#[tokio::test]
async fn nested_layers_count_once_and_keep_the_latency_that_either_has() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let layer = |registry| HttpLayer::new(registry).unwrap();
    let scope = registry.scope([("server", "b")]).unwrap();
    let timed = layer(&registry).latency(http::Method::GET, "unmatched", Duration::ZERO);
    let respond = service_fn(async |_: Request<()>| {
        tokio::time::sleep(Duration::from_millis(1)).await;
        Ok::<_, Infallible>(Response::new(String::new()))
    });
    let service = (layer(&scope), layer(&registry), timed).layer(respond);
    service.oneshot(request("GET", "/")).await.unwrap();
    let now = engine.refresh();
    assert_eq!(now.counter("http_requests_total"), Ok(2));
    let count = |result| now.counter_with("http_route_outcomes_total", &[("result", result)]);
    assert_eq!(["ok", "late"].map(count), [Ok(1), Ok(1)]);
}

#[tokio::test]
async fn own_routes_are_not_judged_even_if_cancelled_or_spawned() {
    use axum::{body::Body, middleware::Next, middleware::from_fn};
    use futures_util::{FutureExt as _, stream};
    let (engine, layer) = set_up();
    // With this prefix, the endpoints wait for the body of a POST.
    let own = tachometer::Listener::builder().prefix("/api/v1/own").router(&engine).unwrap();
    let post = |body| Request::post("/api/v1/own/health").body(body).unwrap();
    let endless = Body::from_stream(stream::pending::<Result<String, String>>());
    assert!(own.clone().layer(layer.clone()).oneshot(post(endless)).now_or_never().is_none());

    let spawn = from_fn(async |request, next: Next| tokio::spawn(next.run(request)).await.unwrap());
    let health = Request::get("/api/v1/own/health").body(Body::empty()).unwrap();
    own.layer(spawn).layer(layer).oneshot(health).await.unwrap();
    let now = engine.refresh();
    assert_eq!(now.histogram("http_request_duration_seconds").unwrap().count(), 2);
    assert_eq!(now.counter("http_route_outcomes_total"), Ok(0));
}

#[test]
fn series_can_be_removed_and_can_expire_under_a_layer() {
    use futures_util::FutureExt as _;
    use tachometer::{Counter, FamilyOf, ManualClock};
    for expires in [false, true] {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = test_support::manual_engine_with_clock(&registry, &clock);
        let metric = registry.metric("http_requests_total", "Completed requests.");
        let metric = if expires { metric.expire_after(Duration::from_secs(1)) } else { metric };
        let requests: FamilyOf<Counter, [String; 3]> =
            metric.keys(["method", "route", "status"]).family_of().unwrap();
        let respond =
            service_fn(async |_: Request<()>| Ok::<_, Infallible>(Response::new(String::new())));
        let service = HttpLayer::new(&registry).unwrap().layer(respond);
        for _ in 0..2 {
            service.clone().oneshot(request("GET", "/")).now_or_never().unwrap().unwrap();
            assert_eq!(engine.refresh().counter("http_requests_total"), Ok(1));
            if !expires {
                requests.clear();
            }
            for _ in 0..10 {
                clock.advance(Duration::from_secs(1));
                engine.refresh();
            }
            assert!(engine.refresh().counter("http_requests_total").is_err(), "{expires}");
        }
    }
}

#[test]
fn a_request_to_a_known_route_does_not_allocate() {
    use futures_util::FutureExt as _;
    let layer = set_up().1.latency(http::Method::GET, "unmatched", Duration::from_secs(60));
    let respond =
        |_: Request<()>| std::future::ready(Ok::<_, Infallible>(Response::new(String::new())));
    let service = layer.layer(service_fn(respond));
    for method in ["GET", "PUT"] {
        let [first, second] = [(); 2].map(|()| service.clone().oneshot(request(method, "/")));
        first.now_or_never().unwrap().unwrap();
        assert_eq!(test_support::counting::allocations(|| drop(second.now_or_never())), 0);
    }
}

/// The layer can record into the HTTP metrics of a ready-made bundle, even though that bundle calls
/// the route label `endpoint`.
#[tokio::test]
async fn the_layer_records_into_a_bundle() {
    use tachometer::catalogue::event_store::{ControlPlaneMetrics, EventStoreMetrics};
    let registry = Registry::new();
    let store = EventStoreMetrics::register(&registry).unwrap();
    let control = ControlPlaneMetrics::register(&registry).unwrap();
    let engine = manual_engine(&registry);
    let route: tachometer::facade::tower::RouteOf =
        |extensions| Some(&extensions.get::<Template>()?.0);
    let users_request = |method: &str| {
        let mut request = request(method, "/users/7");
        request.extensions_mut().insert(Template("/users/{id}".to_owned()));
        request
    };
    for layer in [HttpLayer::event_store(&store), HttpLayer::control_plane(&control)] {
        let service = layer.route(route).layer(service_fn(|request: Request<()>| async move {
            if request.method() == "PUT" {
                std::future::pending::<()>().await;
            }
            Ok::<_, Infallible>(Response::builder().status(204).body(String::new()).unwrap())
        }));
        service.clone().oneshot(users_request("GET")).await.unwrap();
        service.clone().oneshot(users_request("GET")).await.unwrap();
        service.clone().oneshot(request("BREW", "/secret/path")).await.unwrap();
        // A request that is cancelled before its response is counted too.
        let pending_request = service.clone().oneshot(users_request("PUT"));
        assert!(tokio::time::timeout(Duration::from_millis(1), pending_request).await.is_err());
    }
    let now = engine.refresh();
    for prefix in ["allsource_", "allsource_control_plane_"] {
        let requests = |method, endpoint, status| {
            let labels = [("method", method), ("endpoint", endpoint), ("status", status)];
            now.counter_with(&format!("{prefix}http_requests_total"), &labels).unwrap()
        };
        assert_eq!(requests("GET", "/users/{id}", "204"), 2);
        assert_eq!(requests("other", "unmatched", "204"), 1);
        assert_eq!(requests("PUT", "/users/{id}", "cancelled"), 1);
        let labels = [("method", "GET"), ("endpoint", "/users/{id}")];
        let durations = format!("{prefix}http_request_duration_seconds");
        assert_eq!(now.histogram_with(&durations, &labels).unwrap().count(), 2);
    }
    assert_eq!(now.up_down_counter("allsource_http_requests_in_flight").unwrap(), 0);
    assert!(!test_support::render_text(&engine).contains("secret"), "a raw path is never a label");
}

#[test]
fn a_layer_around_a_router_warns_although_another_server_has_one_inside() {
    let stderr = run_isolated_with(current_test_command(), || {
        let (_engine, layer) = set_up();
        let router = || axum::Router::new().route("/", axum::routing::get(async || "text"));
        let request = || Request::new(axum::body::Body::empty());
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(router().layer(layer.clone()).oneshot(request())).unwrap();
        runtime.block_on(layer.layer(router()).oneshot(request())).unwrap();
    });
    if let Some(stderr) = stderr {
        assert!(stderr.contains("router.layer("), "{stderr}");
    }
}
