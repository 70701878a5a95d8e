//! The dashboard's HTTP endpoints: its files, bundle declarations, heat maps and the stream of
//! updates (*ticks*). `tacho/tests/browser` tests the dashboard itself in a real browser.

use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::limits::{MAX_HEATMAP_COLUMNS, MAX_HTTP_LIVE_QUERIES, MAX_HTTP_LIVE_STREAMS};
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::serve::Responder;
use tachometer::{
    Engine, Gauge, Histogram, History, Listener, ListenerBuilder, ManualClock, Registry, Unit,
};
use test_support::http::client::{Client, Response, get};
use test_support::loopback;
use test_support::loopback::wait_until;

const START: u64 = 1_700_000_000;
const RULES: &str = "groups: [{name: g, rules: [{alert: High, expr: level > 5}]}]";
const FORM_HEADER: &str = "Content-Type: application/x-www-form-urlencoded\r\n";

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

/// Returns the `data` of a successful call.
fn data(address: SocketAddr, path: &str) -> Value {
    let response = get(address, path);
    assert_eq!(response.status, 200, "{response:?}");
    json(&response)["data"].take()
}

/// A client of the dashboard's stream.
struct Viewer(BufReader<TcpStream>);

impl Viewer {
    fn open(address: SocketAddr, form: &str) -> Result<Viewer, u16> {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(loopback::PATIENCE)).unwrap();
        let len = form.len();
        write!(
            stream,
            "POST /api/v1/live HTTP/1.1\r\nHost: a\r\n{FORM_HEADER}Content-Length: {len}\r\n\r\n{form}"
        )
        .unwrap();
        let mut viewer = Viewer(BufReader::new(stream));
        let head = viewer.line();
        let status = head[9..12].parse().unwrap();
        let mut is_stream = false;
        loop {
            match viewer.line().as_str() {
                "" => break,
                line => is_stream |= line == "Content-Type: text/event-stream",
            }
        }
        if is_stream { Ok(viewer) } else { Err(status) }
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        assert_ne!(self.0.read_line(&mut line).unwrap(), 0, "the stream ended");
        line.trim_end().to_owned()
    }

    /// Reads the next tick.
    fn tick(&mut self) -> Value {
        loop {
            if let Some(text) = self.line().strip_prefix("data: ") {
                let mut tick: Value = serde_json::from_str(text).unwrap();
                assert_eq!(tick["status"], "success", "{tick}");
                return tick["data"].take();
            }
        }
    }

    /// Reads ticks until one meets `condition`.
    fn tick_until(&mut self, condition: impl Fn(&Value) -> bool) -> Value {
        loop {
            let tick = self.tick();
            if condition(&tick) {
                return tick;
            }
        }
    }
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
    // A cached file gets no body, and the connection stays open.
    let etag = script.header("ETag").unwrap();
    for if_none_match in [etag, &format!("\"other\", W/{etag}"), "*"] {
        client.send(format!(
            "GET /page/app.js HTTP/1.1\r\nHost: a\r\nIf-None-Match: {if_none_match}\r\n\r\n"
        ));
        let cached = client.bare_answer();
        assert_eq!(
            (cached.status, cached.header("Content-Length"), cached.header("ETag")),
            (304, None, Some(etag))
        );
    }
    // The compressed file has a different ETag.
    let compressed = format!("Accept-Encoding: gzip\r\nIf-None-Match: {etag}\r\n");
    client.send(format!("GET /page/app.js HTTP/1.1\r\nHost: a\r\n{compressed}\r\n"));
    assert_eq!(client.answer_bytes().0.status, 200);
    client.send("GET /page/uplot.js HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\n\r\n");
    let (compressed, bytes) = client.answer_bytes();
    assert_eq!(
        (compressed.header("Content-Encoding"), &bytes[..2]),
        (Some("gzip"), &[0x1f, 0x8b][..])
    );
    client.send("HEAD /page/page.css HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!(client.bare_answer().status, 200);
    assert_eq!((client.get("/page/none.js").status, client.get("/page/").status), (404, 404));
    let not_found = client.get("/nothing");
    assert!(
        not_found.status == 404 && not_found.body.contains("/ (the dashboard)"),
        "{not_found:?}"
    );
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n");
    assert_eq!(client.answer().status, 405);

    let dashboard_disabled =
        fixture.builder().page(false).bind(&fixture.engine, "127.0.0.1:0").unwrap();
    let without_queries = Listener::bind(&fixture.engine, "127.0.0.1:0").unwrap();
    for listener in [dashboard_disabled, without_queries] {
        let index = get(listener.local_addr(), "/");
        assert!(
            index.status == 200 && index.body.contains("the metrics of this process"),
            "{index:?}"
        );
        for path in ["/page/app.js", "/api/v1/bundles", "/api/v1/live", "/api/v1/heatmap?query=x"] {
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
    for path in ["", "/", "/page/app.js", "/api/v1/bundles", "/api/v1/live"] {
        let response = get(address, &format!("/deep/internal{path}"));
        let challenge = response.header("WWW-Authenticate");
        assert!(
            response.status == 401 && challenge.is_some_and(|value| value.starts_with("Basic")),
            "{path}: {response:?}"
        );
    }
    let get_authorized = |path: &str| {
        let mut client = Client::connect(address);
        client.send(format!(
            "GET {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Basic YW5uYTpzZWNyZXQ=\r\n\r\n"
        ));
        client.answer()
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
fn each_snapshot_produces_a_tick_with_current_values() {
    let fixture = Fixture::new();
    fixture.step(1.0);
    let listener = fixture.listener();
    let form =
        "query=level&query=level%20%2B&query=1%2B1&heatmap=increase(wait_seconds[3s])&quantile=0.5";
    let mut viewer = Viewer::open(listener.local_addr(), form).unwrap();
    let first = viewer.tick();
    assert_eq!((&first["time"], &first["interval"]), (&json!(START + 1), &json!(1)));
    assert_eq!(first["health"]["status"], "healthy");
    assert_eq!(first["alerts"], json!([]));
    let value = |tick: &Value| tick["values"][0]["result"][0]["value"][1].clone();
    assert_eq!(value(&first), "1");
    assert!(
        first["values"][1]["error"].as_str().is_some_and(|error| error.contains("invalid query")),
        "{first}"
    );
    assert_eq!(first["values"][2]["result"][1], "2");

    fixture.wait.record(1_000_000);
    fixture.step(9.0);
    let fired = viewer.tick_until(|tick| tick["time"] == json!(START + 2));
    assert_eq!(value(&fired), "9");
    assert_eq!(
        (&fired["alerts"][0]["labels"]["alertname"], &fired["alerts"][0]["state"]),
        (&json!("High"), &json!("firing"))
    );
    assert_eq!(fired["run"], first["run"]);
    assert!(fired["generation"].as_u64() > first["generation"].as_u64());
    fixture.step(2.0);
    let resolved = viewer.tick_until(|tick| tick["time"] == json!(START + 3));
    assert_eq!((value(&resolved), &resolved["alerts"]), (json!("2"), &json!([])));
    assert_eq!(
        resolved["heatmaps"][0]["columns"][0]["counts"].as_array().map(Vec::len),
        Some(1),
        "{resolved}"
    );

    // The stream continues after the engine stops, and reports that state.
    fixture.engine.stop();
    let ended = viewer.tick_until(|tick| tick["health"]["status"] == "failing");
    assert_eq!(ended["health"]["state"], "stopped", "{ended}");
}

#[test]
fn viewers_are_limited_and_slots_are_reused() {
    let fixture = Fixture::new();
    fixture.step(1.0);
    let listener = fixture.listener();
    let address = listener.local_addr();
    // Check this first, because the status is 503 once all slots are taken.
    let too_many_queries = "query=1&".repeat(MAX_HTTP_LIVE_QUERIES + 1);
    assert_eq!(Viewer::open(address, &too_many_queries).err(), Some(400));
    let open = || Viewer::open(address, "query=level");
    let mut viewers: Vec<Viewer> = (0..MAX_HTTP_LIVE_STREAMS).map(|_| open().unwrap()).collect();
    for viewer in &mut viewers {
        drop(viewer.tick());
    }
    assert_eq!(open().err(), Some(503));
    // Other requests are still served.
    assert_eq!(get(address, "/api/v1/query?query=level").status, 200);
    drop(viewers.pop());
    wait_until("a free slot", || {
        // A disconnect is detected by the next tick.
        fixture.step(1.0);
        open().is_ok()
    });
    let metrics = get(address, "/metrics");
    let counts_rejection = |line: &str| {
        let has_label = |label: &str| line.contains(label);
        line.starts_with("tachometer_http_requests_total{")
            && has_label("path=\"/api/v1\"")
            && has_label("code=\"503\"")
            && !line.ends_with(" 0")
    };
    assert!(metrics.body.lines().any(counts_rejection), "{metrics:?}");
}

#[test]
fn stalled_viewer_blocks_neither_other_viewers_nor_stopping() {
    let fixture = Fixture::new();
    fixture.step(1.0);
    let listener = fixture.listener();
    let mut viewer = Viewer::open(listener.local_addr(), "query=level").unwrap();
    // This viewer never reads, unlike the first.
    let stalled =
        Viewer::open(listener.local_addr(), &"query=rate(level[1m])&".repeat(100)).unwrap();
    viewer.tick();
    for time in 2..5 {
        fixture.step(time as f64);
        viewer.tick_until(|tick| tick["time"] == json!(START + time));
    }
    drop(stalled);
    listener.stop();
    let mut rest = Vec::new();
    assert!(std::io::Read::read_to_end(&mut viewer.0, &mut rest).is_ok());
}

#[test]
fn responder_returns_a_single_tick() {
    let fixture = Fixture::new();
    fixture.step(3.0);
    let responder: Responder = fixture.builder().responder(&fixture.engine).unwrap();
    let headers = [("Content-Type", &b"application/x-www-form-urlencoded"[..])];
    let tick = responder.respond_with("POST", "/api/v1/live", headers, b"query=level".to_vec());
    assert_eq!(tick.status(), 200);
    let tick: Value = serde_json::from_slice(tick.body()).unwrap();
    assert_eq!(tick["data"]["values"][0]["result"][0]["value"][1], "3");
    let script = responder.respond("GET", "/page/app.js", []);
    assert!(script.status() == 200 && script.body().starts_with(b"//"));
}

#[test]
fn rule_with_a_missing_metric_has_unknown_health_and_a_note() {
    let fixture = Fixture::new();
    let rules = "groups: [{name: g, rules: [{alert: High, expr: level > 5}, {alert: Odd, expr: levle > 5}]}]";
    fixture.manager.replace([RuleFile::parse("rules.yml", rules).unwrap()]);
    fixture.step(3.0);
    let responder: Responder = fixture.builder().responder(&fixture.engine).unwrap();
    let data = |path: &str| {
        let response = responder.respond("GET", path, []);
        serde_json::from_slice::<Value>(response.body()).unwrap()["data"].take()
    };
    let listed_rules = data("/api/v1/rules")["groups"][0]["rules"].take();
    let health = |at: usize| (listed_rules[at]["health"].clone(), listed_rules[at]["note"].clone());
    let note = "there is no metric levle so far, the nearest is level";
    assert_eq!(health(0), (json!("ok"), Value::Null));
    assert_eq!(health(1), (json!("unknown"), json!(note)));
    assert_eq!(data("/api/v1/live")["notes"], json!([["Odd", note]]));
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
    runtime.spawn(async move { axum::serve(socket, router).await });
    assert!(get(address, "/internal").body.contains("src=\"internal/page/app.js\""));
    assert!(get(address, "/internal/").body.contains("src=\"./page/app.js\""));
    assert_eq!(get(address, "/internal/page/page.css").status, 200);
    assert_eq!(get(address, "/internal/page/none.css").status, 404);
    assert_eq!(
        data(address, "/internal/api/v1/live?query=level")["values"][0]["result"][0]["value"][1],
        "3"
    );
}

#[test]
fn tick_groups_alerts_by_cause_and_lists_the_worst() {
    let fixture = Fixture::new();
    let rules = "groups: [{name: g, rules: [{alert: Lag, expr: lag > 0, labels: {severity: critical}}, \
                 {alert: Room, expr: 100 - lag < 100, for: 1h}]}]";
    fixture.manager.replace([RuleFile::parse("rules.yml", rules).unwrap()]);
    let lag = |group: u32| {
        let labels = [("group", &*group.to_string()), ("follower", "3")];
        let lag = fixture.engine.registry().scope(labels).unwrap().gauge("lag", "Lag.").unwrap();
        lag.set(group.into());
        lag
    };
    let _gauges: Vec<Gauge> = (1..=50).map(lag).collect();
    fixture.step(0.0);
    let responder: Responder = fixture.builder().responder(&fixture.engine).unwrap();
    let tick = |form: &str| {
        let response = responder.respond("GET", &format!("/api/v1/live?{form}"), []);
        serde_json::from_slice::<Value>(response.body()).unwrap()["data"].take()
    };
    let listed = |tick: &Value| -> Vec<Value> {
        let alerts = tick["alerts"].as_array().unwrap().iter();
        alerts.map(|alert| alert["labels"]["group"].clone()).collect()
    };
    let worst = tick("limit=2");
    assert_eq!(listed(&worst), ["50", "49", "50", "49"]);
    let expected = json!([{
        "node": "node 3", "state": "firing", "severity": "critical", "groups": 50,
        "since": "2023-11-14T22:13:21Z", "alerts": [0, 1, 2, 3],
        "rules": [{"name": "Lag", "firing": 50, "pending": 0}, {"name": "Room", "firing": 0, "pending": 50}],
    }]);
    assert_eq!(worst["causes"], expected);
    assert_eq!(listed(&tick("")).len(), 100);
    let filtered = tick("limit=2&group=7");
    assert_eq!(
        (listed(&filtered), &filtered["causes"][0]["groups"]),
        (vec![json!("7"); 2], &json!(50))
    );
}
