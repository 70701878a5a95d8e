//! The dashboard's HTTP endpoints: its files, bundle declarations, heat maps and the stream of
//! updates. `tacho/tests/it/browser` tests the dashboard itself in a real browser.
//!
//! A *bundle*, such as `RaftMetrics`, declares a set of metrics with their panels and alerts.

mod updates;

use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::limits::MAX_HEATMAP_COLUMNS;
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{
    Engine, Gauge, Histogram, History, Listener, ListenerBuilder, ManualClock, Registry, Unit,
};
use test_support::http::client::{Client, Response, get};

/// The time at which the engine's clock starts, in seconds since the Unix epoch.
const START: u64 = 1_700_000_000;
const RULES: &str = "groups: [{name: g, rules: [{alert: High, expr: level > 5}]}]";

/// An engine with a manual clock, a history, and rules over a gauge.
struct Fixture {
    clock: ManualClock,
    engine: Engine,
    level: Gauge,
    wait: Histogram,
    manager: RuleManager,
}

impl Fixture {
    fn new() -> Fixture {
        let registry = Registry::new();
        let level = registry.gauge("level", "A level.").unwrap();
        let wait =
            registry.metric("wait_seconds", "A wait.").unit(Unit::Nanoseconds).histogram().unwrap();
        RaftMetrics::register(&registry).unwrap();
        let clock = ManualClock::at(Duration::from_secs(START));
        let builder = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
        let engine = builder.start().unwrap();
        let history = History::builder().start(&engine).unwrap();
        let file = RuleFile::parse("rules.yml", RULES).unwrap();
        let manager = RuleManager::builder().file(file).start(&engine, &history).unwrap();
        Fixture { clock, engine, level, wait, manager }
    }

    fn builder(&self) -> ListenerBuilder {
        let settings =
            Settings { clock: std::sync::Arc::new(self.clock.clone()), ..Settings::default() };
        Listener::builder().query(self.manager.source(), settings).rules(&self.manager)
    }

    fn listener(&self) -> Listener {
        self.builder().bind(&self.engine, "127.0.0.1:0").unwrap()
    }

    /// Sets the gauge, advances the clock by a second and takes a snapshot.
    fn step(&self, level: f64) {
        self.level.set(level);
        self.clock.advance(Duration::from_secs(1));
        self.engine.refresh();
    }
}

fn json(response: &Response) -> Value {
    serde_json::from_str(&response.body).unwrap_or_else(|_| panic!("{response:?}"))
}

/// Asserts that a GET request for `path` succeeds, and returns the `data` field of its response.
fn data(address: SocketAddr, path: &str) -> Value {
    let response = get(address, path);
    assert_eq!(response.status, 200, "{response:?}");
    json(&response)["data"].take()
}

#[test]
fn dashboard_is_served_at_the_root_if_queries_are_enabled() {
    let fixture = Fixture::new();
    let listener = fixture.listener();
    let mut client = Client::connect(listener.local_addr());
    let page = client.get("/");
    assert!(
        page.body.starts_with("<!DOCTYPE html>") && page.body.contains("./page/app.js"),
        "{page:?}"
    );
    let policy = page.header("Content-Security-Policy").unwrap();
    assert!(
        policy.starts_with("default-src 'none'; script-src 'self';") && !policy.contains("unsafe"),
        "{policy}"
    );
    assert_eq!(page.header("Cache-Control"), Some("no-cache"));
    let script = client.get("/page/app.js");
    assert_eq!(
        (script.status, script.header("Content-Type")),
        (200, Some("text/javascript; charset=utf-8"))
    );
    // If the client has the file cached, the response has no body, and the connection stays open.
    let etag = script.header("ETag").unwrap();
    for if_none_match in [etag, &format!("\"other\", W/{etag}"), "*"] {
        client.send(format!(
            "GET /page/app.js HTTP/1.1\r\nHost: a\r\nIf-None-Match: {if_none_match}\r\n\r\n"
        ));
        let cached = client.read_head();
        assert_eq!(
            (cached.status, cached.header("Content-Length"), cached.header("ETag")),
            (304, None, Some(etag))
        );
    }
    // The compressed file has a different ETag.
    let compressed = format!("Accept-Encoding: gzip\r\nIf-None-Match: {etag}\r\n");
    client.send(format!("GET /page/app.js HTTP/1.1\r\nHost: a\r\n{compressed}\r\n"));
    assert_eq!(client.read_binary_response().0.status, 200);
    client.send("GET /page/uplot.js HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\n\r\n");
    // Every gzip stream starts with the bytes 0x1f 0x8b.
    let (compressed, bytes) = client.read_binary_response();
    assert_eq!(
        (compressed.header("Content-Encoding"), &bytes[..2]),
        (Some("gzip"), &[0x1f, 0x8b][..])
    );
    client.send("HEAD /page/page.css HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!(client.read_head().status, 200);
    assert_eq!((client.get("/page/none.js").status, client.get("/page/").status), (404, 404));
    let not_found = client.get("/nothing");
    assert!(
        not_found.status == 404 && not_found.body.contains("/ (the dashboard)"),
        "{not_found:?}"
    );
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n");
    assert_eq!(client.read_response().status, 405);

    let dashboard_disabled =
        fixture.builder().page(false).bind(&fixture.engine, "127.0.0.1:0").unwrap();
    let without_queries = Listener::bind(&fixture.engine, "127.0.0.1:0").unwrap();
    for listener in [dashboard_disabled, without_queries] {
        let index = get(listener.local_addr(), "/");
        assert!(
            index.status == 200 && index.body.contains("the metrics of this process"),
            "{index:?}"
        );
        for path in [
            "/page/app.js",
            "/page/roles",
            "/api/v1/bundles",
            "/api/v1/live",
            "/api/v1/heatmap?query=x",
        ] {
            assert_eq!(get(listener.local_addr(), path).status, 404, "{path}");
        }
    }
}

#[test]
fn prefix_and_credentials_apply_to_the_dashboard() {
    let fixture = Fixture::new();
    let builder = fixture.builder().prefix("/deep/internal").basic_auth("anna", "secret");
    let listener = builder.bind(&fixture.engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    for path in ["", "/", "/page/app.js", "/page/roles", "/api/v1/bundles", "/api/v1/live"] {
        let response = get(address, &format!("/deep/internal{path}"));
        let challenge = response.header("WWW-Authenticate");
        assert!(
            response.status == 401 && challenge.is_some_and(|value| value.starts_with("Basic")),
            "{path}: {response:?}"
        );
    }
    // The header has `anna:secret` in Base64.
    let get_authorized = |path: &str| {
        let mut client = Client::connect(address);
        client.send(format!(
            "GET {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Basic YW5uYTpzZWNyZXQ=\r\n\r\n"
        ));
        client.read_response()
    };
    // Without a trailing slash, relative URLs resolve against the parent directory.
    assert!(get_authorized("/deep/internal").body.contains("src=\"internal/page/app.js\""));
    assert!(get_authorized("/deep/internal/").body.contains("src=\"./page/app.js\""));
    assert_eq!(get_authorized("/deep/internal/page/app.js").status, 200);
    assert_eq!((get_authorized("/page/app.js").status, get_authorized("/").status), (404, 404));
}

#[test]
fn lists_registered_and_configured_bundles() {
    let fixture = Fixture::new();
    let bundles = [RaftMetrics::declaration(), RaftMetrics::declaration_as("other_")];
    let listener = fixture.builder().bundles(bundles).bind(&fixture.engine, "127.0.0.1:0").unwrap();
    let all = data(listener.local_addr(), "/api/v1/bundles");
    let prefixes: Vec<&Value> =
        all.as_array().unwrap().iter().map(|bundle| &bundle["prefix"]).collect();
    assert_eq!(prefixes, ["raft_", "other_"]);
    let sections = all[0]["sections"].as_array().unwrap();
    let panels: Vec<&Value> =
        sections.iter().flat_map(|section| section["panels"].as_array().unwrap()).collect();
    let declared = RaftMetrics::declaration();
    let expected: usize = declared.series().iter().map(|series| series.panels().len()).sum();
    assert!(panels.len() == expected && expected > declared.series().len());
    let role = panels.iter().find(|panel| panel["metric"] == "raft_node_state").unwrap();
    assert_eq!((&role["kind"], &role["headline"]), (&json!("timeline"), &json!(true)));
    assert_eq!(role["states"][1], json!([1.0, "leader"]));
    let thresholds: Vec<&Value> =
        panels.iter().flat_map(|panel| panel["thresholds"].as_array().unwrap()).collect();
    assert!(
        thresholds
            .iter()
            .any(|threshold| threshold["operator"] == ">" && threshold["value"].is_f64())
    );
    let alerts = all[0]["alerts"].as_array().unwrap();
    assert!(alerts.iter().any(|alert| alert["name"] == "RaftNoLeader"), "{alerts:?}");
}

#[test]
fn the_earliest_timestamp_is_the_worst_also_as_an_age() {
    tachometer::bundle! {
        /// Metrics of backups.
        struct BackupMetrics("backup_", "Backups") {
            "Backups":
            /// When the last one ended.
            ended: Gauge = "end_timestamp_seconds" => low_is_worse();
            /// The copies that exist.
            copies: Gauge = "copies" => low_is_worse();
        }
    }
    let fixture = Fixture::new();
    let builder = fixture.builder().bundles([BackupMetrics::declaration()]);
    let listener = builder.bind(&fixture.engine, "127.0.0.1:0").unwrap();
    let all = data(listener.local_addr(), "/api/v1/bundles");
    let panels = &all.as_array().unwrap().last().unwrap()["sections"][0]["panels"];
    assert_eq!(
        panels[0]["targets"][0]["expression"],
        "time() - (backup_end_timestamp_seconds > 0)"
    );
    assert_eq!([&panels[0]["low_is_worse"], &panels[1]["low_is_worse"]], [false, true]);
}

#[test]
fn heat_map_has_one_column_per_step() {
    let fixture = Fixture::new();
    fixture.step(0.0);
    for values in [[1_000, 1_000, 4_000], [1_000_000, 1_000_000, 1_000_000]] {
        for value in values {
            fixture.wait.record(value);
        }
        fixture.step(0.0);
    }
    let listener = fixture.listener();
    let address = listener.local_addr();
    let (start, end) = (START + 2, START + 3);
    let span = format!("start={start}&end={end}&step=1");
    let heatmap = data(
        address,
        &format!("/api/v1/heatmap?query=increase(wait_seconds[2s])&quantile=0.5&quantile=1&{span}"),
    );
    assert_eq!(
        (&heatmap["resolution"], heatmap["columns"].as_array().unwrap().len()),
        (&json!(4), 2)
    );
    let column = &heatmap["columns"][0];
    assert_eq!(
        (&column["time"], &column["count"], &column["zero"]),
        (&json!(start), &json!(3), &json!(0))
    );
    // Each power of two has 4 rows, and `first` is the row of the lowest value, 1 µs. The values up
    // to 4 µs span two powers of two, and so 9 rows.
    let first = (1e-6_f64.log2() * 4.0).floor();
    assert_eq!(column["first"], json!(first as i64));
    let counts: Vec<f64> =
        column["counts"].as_array().unwrap().iter().map(|count| count.as_f64().unwrap()).collect();
    assert_eq!((counts[0], counts.iter().sum::<f64>(), counts.len()), (2.0, 3.0, 9));
    let quantile = |index: usize| column["quantiles"][index].as_f64().unwrap();
    assert!(
        (0.99e-6..1.02e-6).contains(&quantile(0)) && (3.9e-6..4.1e-6).contains(&quantile(1)),
        "{column}"
    );

    let request_error = |query: &str| {
        let response = get(address, &format!("/api/v1/heatmap?{query}"));
        let error = json(&response)["error"].as_str().unwrap().to_owned();
        (response.status, error)
    };
    let (status, reason) = request_error(&format!("query=level&{span}"));
    assert!(status == 400 && reason.contains("histograms"), "{reason}");
    let end = START + MAX_HEATMAP_COLUMNS as u64;
    let (status, reason) =
        request_error(&format!("query=wait_seconds&start={START}&end={end}&step=1"));
    assert!(status == 400 && reason.contains("can have at most"), "{reason}");
    let (status, reason) = request_error(&format!("query=wait_seconds&quantile=2&{span}"));
    assert!(status == 400 && reason.contains("from 0 to 1"), "{reason}");
    assert_eq!(request_error(&format!("query=wait_seconds[&{span}")).0, 400);
}

#[test]
fn router_serves_the_dashboard() {
    let fixture = Fixture::new();
    fixture.step(3.0);
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_io().build().unwrap();
    let socket = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = socket.local_addr().unwrap();
    let router = fixture.builder().prefix("/internal").router(&fixture.engine).unwrap();
    let service = router.into_make_service_with_connect_info::<std::net::SocketAddr>();
    runtime.spawn(async move { axum::serve(socket, service).await });
    assert!(get(address, "/internal").body.contains("src=\"internal/page/app.js\""));
    assert!(get(address, "/internal/").body.contains("src=\"./page/app.js\""));
    assert_eq!(get(address, "/internal/page/page.css").status, 200);
    assert_eq!(get(address, "/internal/page/none.css").status, 404);
    assert_eq!(
        data(address, "/internal/api/v1/live?query=level")["values"][0]["result"][0]["value"][1],
        "3"
    );
}
