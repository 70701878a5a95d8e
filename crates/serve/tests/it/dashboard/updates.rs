//! `/api/v1/live`: the stream of dashboard updates.

use super::{Fixture, START};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use tachometer::Gauge;
use tachometer::limits::{MAX_HTTP_LIVE_QUERIES, MAX_HTTP_LIVE_STREAMS};
use tachometer::rules::RuleFile;
use tachometer::serve::Responder;
use tachometer_alerting::built_in::record_roles;
use test_support::http::client::get;
use test_support::loopback::{self, wait_until};

const FORM_HEADER: &str = "Content-Type: application/x-www-form-urlencoded\r\n";

/// A client of the dashboard's stream.
struct Viewer(BufReader<TcpStream>);

impl Viewer {
    /// Opens a stream with the parameters in `form`. If the response is not a stream, returns its
    /// status as the error.
    fn open(address: SocketAddr, form: &str) -> Result<Viewer, u16> {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(loopback::WAIT_TIMEOUT)).unwrap();
        let len = form.len();
        write!(
            stream,
            "POST /api/v1/live HTTP/1.1\r\nHost: a\r\n{FORM_HEADER}Content-Length: {len}\r\n\r\n{form}"
        )
        .unwrap();
        let mut viewer = Viewer(BufReader::new(stream));
        let status_line = viewer.line();
        let status = status_line["HTTP/1.1 ".len()..][..3].parse().unwrap();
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

    /// Reads the next update.
    fn next_update(&mut self) -> Value {
        loop {
            if let Some(text) = self.line().strip_prefix("data: ") {
                let mut update: Value = serde_json::from_str(text).unwrap();
                assert_eq!(update["status"], "success", "{update}");
                return update["data"].take();
            }
        }
    }

    /// Reads updates until one meets `condition`.
    fn wait_for_update(&mut self, condition: impl Fn(&Value) -> bool) -> Value {
        loop {
            let update = self.next_update();
            if condition(&update) {
                return update;
            }
        }
    }
}

#[test]
fn each_snapshot_produces_an_update_with_current_values() {
    let fixture = Fixture::new();
    fixture.step(1.0);
    let listener = fixture.listener();
    let form =
        "query=level&query=level%20%2B&query=1%2B1&heatmap=increase(wait_seconds[3s])&quantile=0.5";
    let mut viewer = Viewer::open(listener.local_addr(), form).unwrap();
    let first = viewer.next_update();
    assert_eq!((&first["time"], &first["interval"]), (&json!(START + 1), &json!(1)));
    assert_eq!(first["health"]["status"], "healthy");
    assert_eq!(first["alerts"], json!([]));
    let value = |update: &Value| update["values"][0]["result"][0]["value"][1].clone();
    assert_eq!(value(&first), "1");
    assert!(
        first["values"][1]["error"].as_str().is_some_and(|error| error.contains("invalid query")),
        "{first}"
    );
    assert_eq!(first["values"][2]["result"][1], "2");

    fixture.wait.record(1_000_000);
    fixture.step(9.0);
    let fired = viewer.wait_for_update(|update| update["time"] == json!(START + 2));
    assert_eq!(value(&fired), "9");
    assert_eq!(
        (&fired["alerts"][0]["labels"]["alertname"], &fired["alerts"][0]["state"]),
        (&json!("High"), &json!("firing"))
    );
    assert_eq!(fired["run"], first["run"]);
    assert!(fired["generation"].as_u64() > first["generation"].as_u64());
    fixture.step(2.0);
    let resolved = viewer.wait_for_update(|update| update["time"] == json!(START + 3));
    assert_eq!((value(&resolved), &resolved["alerts"]), (json!("2"), &json!([])));
    assert_eq!(
        resolved["heatmaps"][0]["columns"][0]["counts"].as_array().map(Vec::len),
        Some(1),
        "{resolved}"
    );

    // The stream continues after the engine stops, and reports that state.
    fixture.engine.stop();
    let ended = viewer.wait_for_update(|update| update["health"]["status"] == "failing");
    assert_eq!(ended["health"]["state"], "stopped", "{ended}");
}

#[test]
fn values_that_were_read_before_the_rules_ran_are_read_again() {
    let fixture = Fixture::new();
    fixture.step(1.0);
    // The listener's engine is one snapshot ahead of the rules.
    let ahead = Fixture::new();
    ahead.step(1.0);
    ahead.step(9.0);
    let listener = fixture.builder().bind(&ahead.engine, "127.0.0.1:0").unwrap();
    let update = || Viewer::open(listener.local_addr(), "query=ALERTS").unwrap().next_update();
    assert_eq!(update()["values"][0]["result"], json!([]));
    fixture.step(9.0);
    assert_eq!(update()["values"][0]["result"][0]["metric"]["alertname"], "High");
}

#[test]
fn viewers_are_limited_and_a_disconnect_makes_room() {
    let fixture = Fixture::new();
    fixture.step(1.0);
    let listener = fixture.listener();
    let address = listener.local_addr();
    // Check this first, because every request gets 503 once the viewer limit is reached.
    let too_many_queries = "query=1&".repeat(MAX_HTTP_LIVE_QUERIES + 1);
    assert_eq!(Viewer::open(address, &too_many_queries).err(), Some(400));
    let open = || Viewer::open(address, "query=level");
    let mut viewers: Vec<Viewer> = (0..MAX_HTTP_LIVE_STREAMS).map(|_| open().unwrap()).collect();
    for viewer in &mut viewers {
        drop(viewer.next_update());
    }
    assert_eq!(open().err(), Some(503));
    // Other requests are still served.
    assert_eq!(get(address, "/api/v1/query?query=level").status, 200);
    drop(viewers.pop());
    wait_until("a free slot", || {
        // The listener notices a disconnect only when it sends the next update.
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
    viewer.next_update();
    for time in 2..5 {
        fixture.step(time as f64);
        viewer.wait_for_update(|update| update["time"] == json!(START + time));
    }
    drop(stalled);
    listener.stop();
    let mut rest = Vec::new();
    assert!(std::io::Read::read_to_end(&mut viewer.0, &mut rest).is_ok());
}

#[test]
fn responder_returns_a_single_update() {
    let fixture = Fixture::new();
    fixture.step(3.0);
    let responder: Responder =
        fixture.builder().responder(&fixture.engine).unwrap().for_peer([127, 0, 0, 1].into());
    let headers = [("Content-Type", &b"application/x-www-form-urlencoded"[..])];
    let update = responder.respond_with("POST", "/api/v1/live", headers, b"query=level".to_vec());
    assert_eq!(update.status(), 200);
    let update: Value = serde_json::from_slice(update.body()).unwrap();
    assert_eq!(update["data"]["values"][0]["result"][0]["value"][1], "3");
    let script = responder.respond("GET", "/page/app.js", []);
    assert!(script.status() == 200 && script.body().trim_ascii_start().starts_with(b"import "));
}

#[test]
fn rule_with_a_missing_metric_has_unknown_health_and_a_note() {
    let fixture = Fixture::new();
    let rules = "groups: [{name: g, rules: [{alert: High, expr: level > 5}, {alert: Odd, expr: levle > 5}]}]";
    fixture.manager.replace([RuleFile::parse("rules.yml", rules).unwrap()]);
    fixture.step(3.0);
    let responder: Responder =
        fixture.builder().responder(&fixture.engine).unwrap().for_peer([127, 0, 0, 1].into());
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

/// Follower 3 lags in one place, and writes are slow in another.
#[test]
fn causes_follow_the_roles_of_labels() {
    let rules = "groups: [{name: g, rules: [{alert: Lag, expr: lag == 0}, \
                 {alert: Slow, expr: slow == 0, labels: {component: consensus}}]}]";
    let (together, apart) = (json!(["node 3"]), json!(["node 3", null]));
    for (label, role, expected) in [
        ("site", "cluster", &apart),
        ("site", "node", &together),
        ("region", "cluster", &apart),
        ("region", "node", &together),
    ] {
        let fixture = Fixture::new();
        let mut files = vec![RuleFile::parse("rules.yml", rules).unwrap()];
        record_roles(&mut files, &[(label.to_owned(), role.to_owned())].into());
        fixture.manager.replace(files);
        let registry = fixture.engine.registry();
        let here = registry.scope([(label, "a"), ("follower", "3")]).unwrap();
        let there = registry.scope([(label, "b")]).unwrap();
        let _gauges = [here.gauge("lag", "Lag.").unwrap(), there.gauge("slow", "Slow.").unwrap()];
        fixture.step(0.0);
        let responder: Responder =
            fixture.builder().responder(&fixture.engine).unwrap().for_peer([127, 0, 0, 1].into());
        let response = responder.respond("GET", "/api/v1/live", []);
        let update: Value = serde_json::from_slice(response.body()).unwrap();
        let causes = update["data"]["causes"].as_array().unwrap();
        let nodes = Value::from_iter(causes.iter().map(|cause| cause["node"].clone()));
        assert_eq!(&nodes, expected, "{label}={role}");
    }
}

/// A *cause* is the node that is at fault. Here, follower 3 lags in all 50 groups.
#[test]
fn update_groups_alerts_by_cause_and_lists_the_worst() {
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
    let responder: Responder =
        fixture.builder().responder(&fixture.engine).unwrap().for_peer([127, 0, 0, 1].into());
    let update = |form: &str| {
        let response = responder.respond("GET", &format!("/api/v1/live?{form}"), []);
        serde_json::from_slice::<Value>(response.body()).unwrap()["data"].take()
    };
    let listed_groups = |update: &Value| -> Vec<Value> {
        let alerts = update["alerts"].as_array().unwrap().iter();
        alerts.map(|alert| alert["labels"]["group"].clone()).collect()
    };
    // The limit applies to each of the two rules.
    let worst = update("limit=2");
    assert_eq!(listed_groups(&worst), ["50", "49", "50", "49"]);
    let expected = json!([{
        "node": "node 3", "state": "firing", "severity": "critical", "groups": 50, "diagnosis": null,
        "since": "2023-11-14T22:13:21Z", "alerts": [0, 1, 2, 3],
        "rules": [{"name": "Lag", "firing": 50, "pending": 0}, {"name": "Room", "firing": 0, "pending": 50}],
    }]);
    assert_eq!(worst["causes"], expected);
    assert_eq!(listed_groups(&update("")).len(), 100);
    let filtered = update("limit=2&group=7");
    assert_eq!(
        (listed_groups(&filtered), &filtered["causes"][0]["groups"]),
        (vec![json!("7"); 2], &json!(50))
    );
}
