//! Health over HTTP: status codes, JSON and authentication, through the listener and the axum
//! router.

use super::fixture::Fixture;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::health::{CheckOutcome, HealthBuilder, HealthState};
use tachometer::{Engine, Health, Listener, ManualClock, Registry};
use test_support::http::client::{Client, Response, get};
use test_support::manual_engine_with_clock;

const HOUR: Duration = Duration::from_secs(3_600);

fn parse_json(response: &Response) -> Value {
    assert_eq!(response.header("Content-Type"), Some("application/json"));
    serde_json::from_str(&response.body)
        .unwrap_or_else(|error| panic!("{error}: {}", response.body))
}

/// The status codes of `/health`, `/health/ready` and `/health/live`.
fn status_codes(address: SocketAddr) -> [u16; 3] {
    ["/health", "/health/ready", "/health/live"].map(|path| get(address, path).status)
}

/// An application with one check, whose outcome the test sets.
struct App {
    clock: ManualClock,
    engine: Engine,
    health: Health,
    next_outcome: Arc<Mutex<CheckOutcome>>,
}

impl App {
    fn new(settings: impl FnOnce(HealthBuilder) -> HealthBuilder) -> App {
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = manual_engine_with_clock(&Registry::new(), &clock);
        let next_outcome = Arc::new(Mutex::new(CheckOutcome::healthy()));
        let shared = next_outcome.clone();
        let builder = settings(Health::builder());
        let builder =
            builder.check("ledger", "books", HOUR, HOUR, move || shared.lock().unwrap().clone());
        let health = builder.start(&engine).unwrap();
        App { clock, engine, health, next_outcome }
    }

    fn set_outcome(&self, outcome: CheckOutcome) {
        *self.next_outcome.lock().unwrap() = outcome;
        self.engine.refresh();
        self.health.run_checks();
    }

    fn listener(&self) -> Listener {
        Listener::builder().health(&self.health).bind(&self.engine, "127.0.0.1:0").unwrap()
    }
}

#[test]
fn status_codes_follow_the_health_state() {
    let app = App::new(|builder| builder);
    let listener = app.listener();
    let address = listener.local_addr();
    assert_eq!(status_codes(address), [503, 503, 200], "no check has run yet");
    let codes_by_state = |app: &App, address| {
        let outcomes = [
            CheckOutcome::healthy(),
            CheckOutcome::warning("w"),
            CheckOutcome::critical("c"),
            CheckOutcome::failing("f"),
        ];
        outcomes.map(|outcome| {
            app.set_outcome(outcome);
            status_codes(address)
        })
    };
    // The rows are for the states healthy, warning, critical and failing.
    let expected = [[200, 200, 200], [200, 200, 200], [503, 200, 200], [503, 503, 200]];
    assert_eq!(codes_by_state(&app, address), expected);
    app.set_outcome(CheckOutcome::healthy());
    app.engine.stop();
    assert_eq!(status_codes(address), [503, 503, 200]);

    let strict = |builder: HealthBuilder| {
        builder.unhealthy_from(HealthState::Warning).unready_from(HealthState::Critical)
    };
    let app = App::new(strict);
    let listener = app.listener();
    let expected = [[200, 200, 200], [503, 200, 200], [503, 503, 200], [503, 503, 200]];
    assert_eq!(codes_by_state(&app, listener.local_addr()), expected);
}

#[test]
fn json_report_contains_every_field() {
    let mut fixture = Fixture::with_builder(
        "groups: [{name: raft, rules: [{alert: Slow, expr: latency > 0.25, labels: {severity: warning, component: consensus}, annotations: {summary: slow}}]}]",
        Health::builder().check("storage", "disk", HOUR, HOUR, || {
            CheckOutcome::critical("full").value(0.99).threshold(">=", 0.95)
        }),
    )
    .series("latency", &[0.1, 0.5, 0.5]);
    fixture.health.run_checks();
    fixture.step_until(2);
    let listener =
        Listener::builder().health(&fixture.health).bind(&fixture.engine, "127.0.0.1:0").unwrap();
    fixture.clock.advance(Duration::from_millis(250));
    let response = get(listener.local_addr(), "/health");
    assert_eq!(response.status, 503);
    assert!(response.body.starts_with("{\"status\":\"critical\",\"state\":\"by hand\",\"why\":"));
    let lists = |issues: Value| {
        json!({
            "issues": issues, "issues_left_out": 0, "pending": [], "pending_left_out": 0,
            "silenced": [], "silenced_left_out": 0, "informational": [],
            "informational_left_out": 0, "checks": [],
        })
    };
    let component = |name: &str, state: &str, since: f64, issues: Value| {
        let mut fields = lists(issues);
        fields["name"] = name.into();
        fields["state"] = state.into();
        fields["since"] = since.into();
        fields
    };
    let threshold = json!({"operator": ">=", "value": 0.95});
    let mut storage = component(
        "storage",
        "critical",
        1_700_000_000.0,
        json!([{
            "what": "full", "state": "critical", "since": 1_700_000_000.0, "value": 0.99,
            "threshold": threshold, "check": "disk",
        }]),
    );
    storage["checks"] = json!([{
        "name": "disk", "state": "critical", "what": "full", "since": 1_700_000_000.0, "value": 0.99,
        "threshold": threshold, "answered_at": 1_700_000_000.0, "took_seconds": 0.0, "runs": 1,
        "timeouts": 0, "panics": 0,
    }]);
    let slow = json!([{
        "what": "slow", "state": "warning", "since": 1_700_000_001.0, "value": 0.5,
        "threshold": {"operator": ">", "value": 0.25}, "labels": {"node": "n1"},
        "rule": {
            "group": "raft", "name": "Slow", "expression": "latency > 0.25", "severity": "warning",
        },
    }]);
    let expected = json!({
        "diagnoses": [], "status": "critical", "state": "by hand", "why": "consensus has a warning, storage has a critical problem",
        "ready": true, "since": 1_700_000_000.0, "generated_at": 1_700_000_002.25, "generation": 3,
        "age_seconds": 0.25, "interval_seconds": 1.0,
        "rules": {
            "evaluated_at": 1_700_000_002.0, "age_seconds": 0.25, "firing": 1, "pending": 0,
            "silenced": 0, "informational": 0, "failing_rules": 0, "unknown_severities": 0,
            "components_left_out": 0,
        },
        "components": [
            component("consensus", "warning", 1_700_000_001.0, slow),
            component("metrics", "healthy", 1_700_000_000.0, json!([])),
            storage,
        ],
    });
    assert_eq!(parse_json(&response), expected);
    // The in-process API returns the same report.
    for text in [fixture.health.report().to_json(), fixture.health.to_json()] {
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), expected);
    }
    let mut summary = expected;
    summary.as_object_mut().unwrap().remove("components");
    assert_eq!(parse_json(&get(listener.local_addr(), "/health/ready")), summary);
    let live = parse_json(&get(listener.local_addr(), "/health/live"));
    assert_eq!(
        (&live["status"], live.get("since")),
        (&"ok".into(), None),
        "liveness covers only the aggregator"
    );
}

#[test]
fn unauthenticated_health_omits_details() {
    let app = App::new(|builder| builder);
    app.set_outcome(CheckOutcome::warning("a secret"));
    let builder = || Listener::builder().health(&app.health).bearer_token("t0ken");
    let listener = builder().bind(&app.engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    let response = get(address, "/health");
    assert_eq!((response.status, parse_json(&response)["status"].as_str()), (200, Some("warning")));
    assert!(!response.body.contains("a secret") && !response.body.contains("components"));
    let get_authenticated = |address| {
        let mut client = Client::connect(address);
        client.send("GET /health HTTP/1.1\r\nHost: test\r\nAuthorization: Bearer t0ken\r\n\r\n");
        client.read_response()
    };
    assert!(get_authenticated(address).body.contains("a secret"));
    let listener = builder().protect_health(true).bind(&app.engine, "127.0.0.1:0").unwrap();
    assert_eq!(status_codes(listener.local_addr()), [401; 3]);
    assert!(get_authenticated(listener.local_addr()).body.contains("a secret"));
}

#[test]
fn stale_data_returns_503_even_if_checks_pass() {
    let app = App::new(|builder| builder);
    app.set_outcome(CheckOutcome::healthy());
    let listener = app.listener();
    assert_eq!(status_codes(listener.local_addr()), [200; 3]);
    app.clock.advance(Duration::from_secs(5));
    app.health.run_checks();
    let response = get(listener.local_addr(), "/health/ready");
    assert_eq!((response.status, parse_json(&response)["state"].as_str()), (503, Some("late")));
    app.engine.refresh();
    assert_eq!(status_codes(listener.local_addr()), [200; 3]);
}

#[test]
fn health_of_another_engine_is_rejected() {
    let (app, other) = (App::new(|builder| builder), App::new(|builder| builder));
    let builder = Listener::builder().health(&other.health);
    let error = builder.bind(&app.engine, "127.0.0.1:0").unwrap_err().to_string();
    assert!(error.contains("belong to different engines"), "{error}");
}

#[test]
fn concurrent_requests_during_evaluations_get_complete_reports() {
    let mut fixture = Fixture::new(
        "groups: [{name: g, rules: [{alert: A, expr: up == 0, labels: {component: network}}]}]",
    )
    .series("up", &[0.0; 100]);
    fixture.step();
    let listener =
        Listener::builder().health(&fixture.health).bind(&fixture.engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..4)
            .map(|_| {
                scope.spawn(move || {
                    let mut client = Client::connect(address);
                    (0..50).map(|_| parse_json(&client.get("/health"))).collect::<Vec<_>>()
                })
            })
            .collect();
        fixture.step_until(50);
        for report in clients.into_iter().flat_map(|thread| thread.join().unwrap()) {
            // The components are sorted by name: `metrics`, then `network`.
            assert_eq!(report["components"][1]["issues"][0]["rule"]["name"], "A");
        }
    });
}

#[test]
fn router_and_listener_respond_identically() {
    let app = App::new(|builder| builder);
    app.set_outcome(CheckOutcome::critical("c"));
    let listener = app.listener();
    let builder = Listener::builder().health(&app.health);
    let router = builder.router(&app.engine).unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_io().build();
    let runtime = runtime.unwrap();
    let socket = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = socket.local_addr().unwrap();
    let service = router.into_make_service_with_connect_info::<std::net::SocketAddr>();
    runtime.spawn(async move { axum::serve(socket, service).await });
    assert_eq!(status_codes(address), [503, 200, 200]);
    for path in ["/health", "/health/ready", "/health/live"] {
        assert_eq!(
            get(address, path).body.trim_end(),
            get(listener.local_addr(), path).body.trim_end()
        );
    }
}
