//! Tests the alerts on HTTP routes, with the real layer and a `Monitor` on a manual clock.

use axum::body::{Body, Bytes};
use futures_util::{FutureExt as _, stream};
use http::{Method, Request, Response};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tachometer::catalogue::canary::CanaryMetrics;
use tachometer::catalogue::event_store::{
    ControlPlaneMetrics, EventStoreConditionMetrics, EventStoreMetrics, Validation,
};
use tachometer::catalogue::fleet::FleetMetrics;
use tachometer::facade::tower::HttpLayer;
use tachometer::rules::AlertState;
use tachometer::{ManualClock, Monitor, Registry};
use test_support::run_isolated;
use tokio::sync::oneshot;
use tower::{Layer as _, Service as _, service_fn};

pub const SECOND: Duration = Duration::from_secs(1);
/// The seconds within which an outage must page.
const TIME_TO_PAGE: u32 = 45;
const INGEST: &str = "/api/v1/events";

/// What happens to a request after it has waited.
#[derive(Clone, Copy, Debug)]
enum Fate {
    Status(u16),
    Error,
    Panic,
    Cancelled,
    EndlessBody,
    BrokenBody,
    GrpcSuccess,
    UnknownGrpcMethod,
}

fn respond(fate: Fate) -> Result<Response<Body>, ()> {
    let head = Response::builder();
    let response = match fate {
        Fate::Status(status) => head.status(status).body(Body::from("text")),
        Fate::Error | Fate::Cancelled => return Err(()),
        Fate::Panic => resume_unwind(Box::new(())),
        Fate::EndlessBody => {
            head.body(Body::from_stream(stream::pending::<Result<Bytes, String>>()))
        }
        Fate::BrokenBody => head.body(Body::from_stream(stream::iter([Err::<Bytes, _>("broken")]))),
        Fate::GrpcSuccess => head.header("grpc-status", 0).body(Body::empty()),
        Fate::UnknownGrpcMethod => head.header("grpc-status", 12).body(Body::empty()),
    };
    Ok(response.unwrap())
}

/// A client that waits for a response, and then reads its body.
pub type Client = Pin<Box<dyn Future<Output = ()>>>;

struct Call {
    client: Client,
    fate: oneshot::Sender<Fate>,
}

impl Call {
    fn start(layer: &HttpLayer, method: Method, route: &'static str) -> Call {
        let (fate, decided) = oneshot::channel();
        let mut handler = Some(async { respond(decided.await.unwrap()) });
        let layer = layer.clone().route(|extensions| extensions.get::<&str>().copied());
        let request = Request::builder().method(method).extension(route).body(()).unwrap();
        let response = layer.layer(service_fn(move |_| handler.take().unwrap())).call(request);
        let client = Box::pin(async {
            if let Ok(response) = response.await {
                let _ = axum::body::to_bytes(Body::new(response.into_body()), usize::MAX).await;
            }
        });
        Call { client, fate }
    }

    /// Returns the client if it still reads the body.
    fn meet(mut self, fate: Fate) -> Option<Client> {
        if matches!(fate, Fate::Cancelled) {
            return None;
        }
        self.fate.send(fate).unwrap();
        let polled = catch_unwind(AssertUnwindSafe(|| self.client.as_mut().now_or_never()));
        matches!(polled, Ok(None)).then_some(self.client)
    }
}

/// The last description of each alert that has fired.
type Fired = BTreeMap<String, String>;

fn only(alert: &str, description: &str) -> Fired {
    Fired::from([(alert.to_owned(), description.to_owned())])
}

pub struct Process {
    pub registry: Registry,
    pub clock: ManualClock,
    pub monitor: Monitor,
}

pub fn with_process(test: impl FnOnce(&Process)) {
    let (registry, clock) = (Registry::new(), ManualClock::at(1_700_000_000 * SECOND));
    let builder = Monitor::builder().registry(&registry).manual(&clock).process_metrics(false);
    let monitor = builder.start_without_listener().unwrap();
    let process = Process { registry, clock, monitor };
    process.clock.drive_timers(|| test(&process));
}

impl Process {
    fn store_layer(&self) -> HttpLayer {
        HttpLayer::event_store(&EventStoreMetrics::register(&self.registry).unwrap())
    }

    fn run(&self, seconds: u32, mut each_second: impl FnMut(u32)) -> Fired {
        let mut fired = Fired::new();
        for second in 0..seconds {
            each_second(second);
            self.clock.advance(SECOND);
            self.monitor.engine().refresh();
            self.monitor.rules().unwrap().read(|rules| {
                for (.., alert) in rules.alerts() {
                    if alert.state == AlertState::Firing {
                        let name = alert.labels.get("alertname").unwrap();
                        let description = alert.annotations.get("description").unwrap();
                        fired.insert(name.to_owned(), description.to_owned());
                    }
                }
            });
        }
        fired
    }

    /// Posts to `route` once a second, beside many healthy reads. Each post meets `fate` after `wait` seconds.
    fn post(&self, layer: &HttpLayer, route: &'static str, wait: u32, fate: Fate) -> Fired {
        let (mut waiting, mut reading) = (Vec::new(), Vec::new());
        self.run(TIME_TO_PAGE, |second| {
            waiting.push(Call::start(layer, Method::POST, route));
            if second >= wait {
                reading.extend(waiting.remove(0).meet(fate));
            }
            for _ in 0..30 {
                Call::start(layer, Method::GET, route).meet(Fate::Status(200));
            }
        })
    }

    fn unchecked(&self) -> String {
        self.run(12, |_| {});
        self.monitor.health().report().unchecked.join("\n")
    }
}

#[test]
fn each_request_counts_as_its_client_experiences_it() {
    run_isolated(|| {
        with_process(|process| {
            let (in_time, late) = (SECOND, SECOND + Duration::from_nanos(1));
            let cases = [
                (in_time, Fate::Status(200), "ok"),
                (in_time, Fate::EndlessBody, "ok"),
                (in_time, Fate::Status(404), "none"),
                (in_time, Fate::Status(408), "late"),
                (in_time, Fate::Status(429), "none"),
                (in_time, Fate::Cancelled, "cancelled"),
                (in_time, Fate::UnknownGrpcMethod, "none"),
                (in_time, Fate::Status(503), "error"),
                (in_time, Fate::Error, "error"),
                (in_time, Fate::Panic, "error"),
                (in_time, Fate::BrokenBody, "error"),
                (late, Fate::Status(503), "error"),
                (late, Fate::Status(200), "late"),
                (late, Fate::Status(204), "late"),
                (late, Fate::Status(408), "late"),
                (late, Fate::Cancelled, "late"),
                (late, Fate::EndlessBody, "late"),
                (late, Fate::BrokenBody, "late"),
            ];
            for (wait, fate, expected) in cases {
                let case = format!("{fate:?} after {wait:?}");
                let scope = process.registry.scope([("case", &case)]).unwrap();
                let layer =
                    HttpLayer::new(&scope).unwrap().latency(Method::GET, "unmatched", SECOND);
                let call = Call::start(&layer, Method::GET, "unmatched");
                process.clock.advance(wait);
                let reading = call.meet(fate);
                process.clock.advance(2 * SECOND);
                drop(reading);
                let snapshot = process.monitor.engine().refresh();
                for result in ["ok", "error", "late", "cancelled"] {
                    let labels = [("case", &*case), ("result", result)];
                    let count = snapshot.counter_with("http_route_outcomes_total", &labels);
                    assert_eq!(count, Ok(u64::from(expected == result)), "{labels:?}");
                }
            }
        });
    });
}

#[test]
#[ignore = "slow"]
fn a_suffering_route_pages_beside_a_busy_one_and_says_how() {
    run_isolated(|| {
        let faults = [
            (0, Fate::Panic, "failing"),
            (0, Fate::Cancelled, "cancelled"),
            (2, Fate::Cancelled, "late"),
            (u32::MAX, Fate::Status(200), "hanging"),
        ];
        for (wait, fate, how) in faults {
            for page in ["HttpClientsUnserved", "HttpErrors", "ControlPlaneClientsUnserved"] {
                with_process(|process| {
                    let registry = &process.registry;
                    let timed = |layer: HttpLayer| layer.latency(Method::POST, INGEST, SECOND);
                    let layer = match page {
                        "HttpClientsUnserved" => timed(HttpLayer::new(registry).unwrap()),
                        "HttpErrors" => process.store_layer(),
                        _ => timed(HttpLayer::control_plane(
                            &ControlPlaneMetrics::register(registry).unwrap(),
                        )),
                    };
                    let text = format!("100% of the recent requests to POST {INGEST} were {how}.");
                    assert_eq!(process.post(&layer, INGEST, wait, fate), only(page, &text));
                });
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn broken_bodies_are_their_share_of_all_requests_and_open_streams() {
    run_isolated(|| {
        for (open, share) in [(0, "100%"), (3, "25%")] {
            for page in ["HttpClientsUnserved", "HttpErrors", "ControlPlaneClientsUnserved"] {
                with_process(|process| {
                    let registry = &process.registry;
                    let layer = match page {
                        "HttpClientsUnserved" => HttpLayer::new(registry).unwrap(),
                        "HttpErrors" => process.store_layer(),
                        _ => HttpLayer::control_plane(
                            &ControlPlaneMetrics::register(registry).unwrap(),
                        ),
                    };
                    let get = |fate| Call::start(&layer, Method::GET, "/").meet(fate);
                    let mut reading = Vec::new();
                    let fired = process.run(TIME_TO_PAGE, |_| {
                        get(Fate::BrokenBody);
                        reading.extend((0..open).map(|_| get(Fate::EndlessBody)));
                    });
                    let text = format!("{share} of the recent requests to GET / were failing.");
                    assert_eq!(fired, only(page, &text));
                });
            }
        }
    });
}

#[test]
fn an_open_stream_is_an_answer_and_counts_once_at_its_end() {
    run_isolated(|| {
        with_process(|process| {
            let layer = HttpLayer::new(&process.registry).unwrap();
            let layer = layer.latency(Method::GET, "/", SECOND);
            let get = |fate| Call::start(&layer, Method::GET, "/").meet(fate);
            let mut reading = Vec::new();
            // Each client hedges, and cancels two copies of its request.
            let fired = process.run(TIME_TO_PAGE, |_| {
                reading.extend([Fate::EndlessBody, Fate::Cancelled, Fate::Cancelled].map(get));
            });
            assert_eq!((fired, process.unchecked()), (Fired::new(), String::new()));
            let counts = || {
                let now = process.monitor.engine().refresh();
                let streams = |it| now.counter_with("http_route_streams_total", &[("event", it)]);
                let ok = now.counter_with("http_route_outcomes_total", &[("result", "ok")]);
                [streams("opened"), streams("closed"), ok].map(Result::unwrap)
            };
            let all = u64::from(TIME_TO_PAGE);
            assert_eq!(counts(), [all, 0, 0]);
            drop(reading);
            assert_eq!(counts(), [all; 3]);
        });
    });
}

/// A service whose `poll_ready` always returns this.
struct Readiness(Poll<Result<(), ()>>);

impl tower::Service<Request<()>> for Readiness {
    type Response = Response<Body>;
    type Error = ();
    type Future = std::future::Ready<Result<Response<Body>, ()>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ()>> {
        self.0
    }

    fn call(&mut self, _: Request<()>) -> Self::Future {
        std::future::ready(respond(Fate::Status(200)))
    }
}

#[test]
fn a_service_that_fails_to_become_ready_pages() {
    run_isolated(|| {
        with_process(|process| {
            let layer = HttpLayer::new(&process.registry).unwrap();
            let mut context = Context::from_waker(Waker::noop());
            let fired = process.run(TIME_TO_PAGE, |_| {
                for state in [Poll::Pending, Poll::Ready(Ok(())), Poll::Ready(Err(()))] {
                    assert_eq!(layer.layer(Readiness(state)).poll_ready(&mut context), state);
                }
            });
            let text = "100% of the recent requests to other unready were failing.";
            assert_eq!(fired, only("HttpClientsUnserved", text));
            let snapshot = process.monitor.engine().refresh();
            let errors = snapshot.counter_with("http_requests_total", &[("status", "error")]);
            assert_eq!(errors, Ok(u64::from(TIME_TO_PAGE)));
        });
    });
}

#[test]
#[ignore = "slow"]
fn mistakes_streams_long_polls_and_health_checks_are_quiet() {
    run_isolated(|| {
        for (route, wait, fate) in [
            (INGEST, 0, Fate::Status(422)),
            ("/ready", 0, Fate::Status(503)),
            ("/ready", 10, Fate::Cancelled),
            (INGEST, 0, Fate::EndlessBody),
            ("/api/v1/compactions", 10, Fate::Status(200)),
            ("/poll/events", 10, Fate::Cancelled),
        ] {
            with_process(|process| {
                let layer = process.store_layer().latency(Method::POST, "/poll/events", None);
                let layer = layer.without_alerts("/ready");
                assert_eq!(
                    process.post(&layer, route, wait, fate),
                    Fired::new(),
                    "{route} {fate:?}"
                );
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn cancellations_are_quiet_if_they_are_few_or_others_are_answered() {
    run_isolated(|| {
        for case in ["hedged", "beside mistakes", "in batches", "few", "one burst"] {
            with_process(|process| {
                let [losing, winning] = ["a", "b"].map(|node| {
                    HttpLayer::new(&process.registry.scope([("node", node)]).unwrap()).unwrap()
                });
                let fired = process.run(130, |second| {
                    let (cancelled, answer) = match case {
                        "hedged" => (4, Some((&winning, 200))),
                        "beside mistakes" => (4, Some((&losing, 404))),
                        "in batches" => (50, Some((&losing, 404))),
                        "few" => (u32::from(second % 4 == 0), None),
                        _ => (if second == 20 { 100 } else { 0 }, None),
                    };
                    for _ in 0..cancelled {
                        Call::start(&losing, Method::GET, "/").meet(Fate::Cancelled);
                    }
                    if let Some((layer, status)) = answer {
                        for _ in 0..if case == "in batches" { 50 } else { 1 } {
                            Call::start(layer, Method::GET, "/").meet(Fate::Status(status));
                        }
                    }
                });
                assert_eq!(fired, Fired::new(), "{case}");
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn cancellations_hide_no_errors_and_middleware_hides_no_cancellations() {
    run_isolated(|| {
        let cases: [(&[(u16, u32)], _, _); 2] = [
            (&[(200, 5), (500, 4), (404, 3)], 44, "failing"),
            (&[(401, 5), (403, 5), (405, 5), (429, 5)], 100, "cancelled"),
        ];
        for (answers, share, how) in cases {
            for page in ["HttpClientsUnserved", "HttpErrors", "ControlPlaneClientsUnserved"] {
                with_process(|process| {
                    let registry = &process.registry;
                    let layer = match page {
                        "HttpClientsUnserved" => HttpLayer::new(registry).unwrap(),
                        "HttpErrors" => process.store_layer(),
                        _ => HttpLayer::control_plane(
                            &ControlPlaneMetrics::register(registry).unwrap(),
                        ),
                    };
                    let get = |fate, count| {
                        for _ in 0..count {
                            Call::start(&layer, Method::GET, "/").meet(fate);
                        }
                    };
                    let fired = process.run(TIME_TO_PAGE, |_| {
                        for &(status, count) in answers {
                            get(Fate::Status(status), count);
                        }
                        get(Fate::Cancelled, 91);
                    });
                    let (said, rest) = fired[page].split_once('%').unwrap();
                    assert_eq!(said.split('.').next(), Some(&*share.to_string()), "{fired:?}");
                    assert_eq!(rest, format!(" of the recent requests to GET / were {how}."));
                });
            }
        }
    });
}

#[test]
fn mistakes_leave_room_for_real_routes() {
    run_isolated(|| {
        with_process(|process| {
            let layer = HttpLayer::new(&process.registry).unwrap();
            for page in 0..1_100 {
                let route = format!("/{page}").leak();
                Call::start(&layer, Method::PUT, route).meet(Fate::Status(405));
            }
            assert!(process.unchecked().starts_with("In 1 HTTP service, no route is seen"));
            let fired = process.post(&layer, "/orders", 0, Fate::Status(500));
            let text = "100% of the recent requests to POST /orders were failing.";
            assert_eq!(fired, only("HttpClientsUnserved", text));
            Call::start(&layer, Method::POST, "/orders").meet(Fate::Status(404));
            let snapshot = process.monitor.engine().refresh();
            let count = |route| snapshot.counter_with("http_requests_total", &[("route", route)]);
            assert_eq!(["/199", "other", "/orders"].map(count), [Ok(1), Ok(900), Ok(31 * 45 + 1)]);
        });
    });
}

#[test]
#[ignore = "slow"]
fn a_small_share_that_lasts_warns() {
    run_isolated(|| {
        with_process(|process| {
            let layer = process.store_layer();
            let fired = process.run(120, |_| {
                for status in [200; 24].into_iter().chain([500, 404]) {
                    Call::start(&layer, Method::GET, "/query").meet(Fate::Status(status));
                }
            });
            let text = "4% of the recent requests to GET /query were failing.";
            assert_eq!(fired, only("EventStoreClientsDegraded", text));
        });
    });
}

#[test]
fn layers_add_up_their_overdue_requests_under_the_prefix_and_scope_of_their_store() {
    run_isolated(|| {
        with_process(|process| {
            let scope = process.registry.scope([("shard", "7")]).unwrap();
            let store = EventStoreMetrics::register_as(&scope, "shop_", |metric| metric).unwrap();
            let [first, _second] = [(); 2]
                .map(|()| Call::start(&HttpLayer::event_store(&store), Method::POST, INGEST));
            let overdue = || {
                let snapshot = process.monitor.engine().refresh();
                snapshot.up_down_counter_with("shop_http_route_requests_overdue", &[("shard", "7")])
            };
            assert_eq!(overdue(), Ok(0));
            assert!(process.run(TIME_TO_PAGE, |_| {})["HttpErrors"].ends_with("were hanging."));
            assert_eq!(overdue(), Ok(2));
            drop(first);
            assert_eq!(overdue(), Ok(1));
        });
    });
}

#[test]
#[ignore = "slow"]
fn a_store_without_the_layer_is_judged_by_status() {
    run_isolated(|| {
        for (route, status, how) in [
            ("/query", "500", Some("failing")),
            ("/query", "error", Some("failing")),
            ("/query", "panicked", Some("failing")),
            ("/events/batch", "cancelled", Some("late")),
            ("/query", "cancelled", None),
            ("/events", "422", None),
        ] {
            with_process(|process| {
                let store = EventStoreMetrics::register(&process.registry).unwrap();
                let fired = process.run(TIME_TO_PAGE, |_| {
                    store.http_requests.at(["POST", route, status]).inc();
                    store.http_requests.at(["GET", route, "200"]).add(1_000);
                });
                let text = how
                    .map(|how| format!("100% of the recent requests to POST {route} were {how}."));
                assert_eq!(fired, text.map(|text| only("HttpErrors", &text)).unwrap_or_default());
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn rejected_events_page_only_if_they_are_many_last_and_are_not_the_fault_of_clients() {
    run_isolated(|| {
        for case in ["full disk", "burst", "trickle", "invalid", "malformed"] {
            with_process(|process| {
                let store = EventStoreMetrics::register(&process.registry).unwrap();
                let fired = process.run(110, |second| {
                    match case {
                        "burst" if !(5..9).contains(&second) => return,
                        "trickle" => store.events_ingested.add(5_000),
                        "invalid" => store.validated("orders", Validation::Invalid),
                        "malformed" => store.http_requests.at(["POST", INGEST, "400"]).inc(),
                        _ => {}
                    }
                    store.ingestion_errors.inc();
                });
                assert_eq!(fired.contains_key("HighErrorRate"), case == "full disk", "{case}");
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn what_cannot_be_judged_is_unchecked() {
    run_isolated(|| {
        with_process(|process| {
            let store = EventStoreMetrics::register(&process.registry).unwrap();
            assert_eq!(process.unchecked(), "");
            store.events_ingested.inc();
            assert!(process.unchecked().starts_with("In 1 event store, the routes are not"));
            store.http_requests.at(["POST", INGEST, "201"]).inc();
            assert!(process.unchecked().starts_with("In 1 event store, no route is seen"));
            let of_store = process.store_layer();
            Call::start(&of_store, Method::POST, INGEST).meet(Fate::Status(201));
            assert_eq!(process.unchecked(), "");

            store.projection("orders").events_processed.inc();
            assert!(process.unchecked().starts_with("In 1 event store, a projection that stops"));
            let condition = EventStoreConditionMetrics::register(&process.registry).unwrap();
            condition.projection_position.at(["orders"]).set(0.0);
            assert_eq!(process.unchecked(), "");
            store.storage_size.set(5e11);
            assert!(process.unchecked().starts_with("In 1 event store, storage that is nearly"));
            condition.storage_capacity.set(1e12);
            assert_eq!(process.unchecked(), "");
        });
        with_process(|process| {
            let layer = HttpLayer::new(&process.registry).unwrap();
            Call::start(&layer, Method::GET, "/").meet(Fate::Status(200));
            assert!(process.unchecked().starts_with("In 1 HTTP service, no route is seen"));
            let layer = layer.latency(Method::GET, "/", SECOND);
            assert_eq!(process.unchecked(), "");
            let _layer = layer.latency(Method::GET, "/misspelt", SECOND);
            assert!(process.unchecked().starts_with("In 1 HTTP service, a route has a latency"));
        });
        for (route, is_shared) in [("unmatched", true), ("/a.B/{*rest}", true), ("/a.B/C", false)] {
            with_process(|process| {
                let layer = HttpLayer::new(&process.registry).unwrap();
                Call::start(&layer, Method::POST, route).meet(Fate::UnknownGrpcMethod);
                assert!(!process.unchecked().contains("grpc_methods"));
                Call::start(&layer, Method::POST, route).meet(Fate::GrpcSuccess);
                assert_eq!(process.unchecked().contains("grpc_methods"), is_shared, "{route}");
            });
        }
        with_process(|process| {
            let control = ControlPlaneMetrics::register(&process.registry).unwrap();
            let layer = HttpLayer::control_plane(&control);
            Call::start(&layer, Method::GET, "/").meet(Fate::Status(200));
            assert!(process.unchecked().starts_with("In 1 control plane, no route is seen"));
            let _layer = layer.latency(Method::GET, "/", SECOND);
            assert_eq!(process.unchecked(), "");
        });
        with_process(|process| {
            let control = ControlPlaneMetrics::register(&process.registry).unwrap();
            FleetMetrics::register(&process.registry).unwrap().targets.set(0.0);
            let dashboard = HttpLayer::control_plane(&control);
            Call::start(&dashboard, Method::GET, "/").meet(Fate::Status(200));
            assert_eq!(process.unchecked(), "");
        });
        with_process(|process| {
            let _layer = HttpLayer::new(&process.registry).unwrap();
            let summed = process.registry.scope([("canary", "write")]).unwrap();
            let _requests = summed.counter("canary_requests_total", "Of all results.").unwrap();
            assert!(process.unchecked().starts_with("In 1 service, the canary is not checked"));
        });
    });
}

#[test]
#[ignore = "slow"]
fn requests_that_cease_are_unchecked_unless_there_is_a_canary() {
    run_isolated(|| {
        for service in ["HTTP service", "event store"] {
            with_process(|process| {
                let layer = match service {
                    "event store" => process.store_layer(),
                    _ => HttpLayer::new(&process.registry).unwrap(),
                };
                let layer = layer.latency(Method::GET, "/", SECOND);
                process.run(30, |_| {
                    for _ in 0..10 {
                        Call::start(&layer, Method::GET, "/").meet(Fate::Status(200));
                    }
                });
                assert_eq!(process.unchecked(), "");
                process.run(60, |_| {});
                let ceased = format!("In 1 {service}, steady requests have ceased");
                assert!(process.unchecked().starts_with(&ceased));
                let canary = CanaryMetrics::register(&process.registry).unwrap();
                canary.requests.at(["get", "ok"]).inc();
                assert_eq!(process.unchecked(), "");
            });
        }
    });
}

#[test]
fn the_series_of_routes_give_way_to_those_of_the_program() {
    run_isolated(|| {
        with_process(|process| {
            let names = ["http_route_outcomes_total", "allsource_http_route_requests_overdue"];
            let before = process.registry.counter(names[0], "The program's own.").unwrap();
            let layers = [HttpLayer::new(&process.registry).unwrap(), process.store_layer()];
            let after = process.registry.counter(names[1], "The program's own.").unwrap();
            for (layer, own) in layers.iter().zip([before, after]) {
                Call::start(layer, Method::POST, INGEST).meet(Fate::Status(200));
                own.add(7);
            }
            let snapshot = process.monitor.engine().refresh();
            assert_eq!(names.map(|name| snapshot.counter(name)), [Ok(7), Ok(7)]);
            assert!(process.unchecked().starts_with("In 1 HTTP service, the routes are not"));
        });
    });
}

#[test]
fn failures_keep_their_method_and_status_beyond_the_limit() {
    let registry = Registry::new();
    registry.configure(tachometer::RegistrySettings::new().family_limit(3)).unwrap();
    let layer = HttpLayer::new(&registry).unwrap();
    for status in [200, 500] {
        for route in ["/a", "/b", "/c", "/d"] {
            Call::start(&layer, Method::GET, route).meet(Fate::Status(status));
        }
    }
    let now = test_support::manual_engine(&registry).refresh();
    let failed = [("method", "GET"), ("status", "500")];
    assert_eq!(now.counter_with("http_requests_total", &failed), Ok(4));
    assert_eq!(now.histogram_with("http_request_duration_seconds", &failed).unwrap().count(), 4);
    assert_eq!(now.counter_with("http_route_outcomes_total", &[("result", "error")]), Ok(4));
}
