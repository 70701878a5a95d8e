//! Compares `/api/v1/rules` and `/api/v1/alerts` with a real Prometheus, field by field.

use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Engine, History, Listener, Registry};
use test_support::loopback::wait;
use test_support::prometheus::server::Prometheus;
use test_support::servers::http_request;

/// Rules that use every field, with deliberately badly formatted expressions.
const RULES: &str = r#"
groups:
- name: b
  interval: 1s
  limit: 7
  rules:
  - {record: 'level:sum', expr: 'sum(level)by(job)', labels: {kind: total}}
  - {record: plain, expr: '2*level'}
  - alert: Fires
    expr: level>5
    labels: {severity: critical, by: '{{ $labels.peer }}'}
    annotations: {summary: '{{ $labels.peer }} is at {{ $value }}, "high" & <odd>'}
  - alert: Waits
    expr: level>=1 and  on(peer)level
    for: 1h30m
  - alert: Kept
    expr: (falling>0)
    keep_firing_for: 10m
  - {alert: Quiet, expr: level>100, annotations: {a: b}}
  - {alert: Fails, expr: level*on()level}
- name: a
  interval: 1s
  rules: []
- name: c
  interval: 1s
  rules: [{alert: Other, expr: 'vector(0.25)', for: 0s}]
"#;

/// A listener, and a Prometheus that scrapes the listener. Both evaluate [`RULES`].
struct ServerPair {
    registry: Registry,
    _engine: Engine,
    manager: RuleManager,
    listener: Listener,
    prometheus: Prometheus,
}

impl ServerPair {
    fn new() -> ServerPair {
        let registry = Registry::new();
        for (peer, value) in [("n1", 6.0), ("n 2", 2.0)] {
            let metric = registry.metric("level", "A level.").label("peer", peer);
            metric.gauge().unwrap().set(value);
        }
        registry.gauge("falling", "It falls.").unwrap().set(1.0);
        // Add the labels that Prometheus attaches to scraped series.
        let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(200));
        let engine = engine.label("job", "j").label("instance", "i").own_metrics(false);
        let engine = engine.start().unwrap();
        let history = History::builder().start(&engine).unwrap();
        let manager = RuleManager::builder().start(&engine, &history).unwrap();
        let listener = Listener::builder().rules(&manager).bind(&engine, "127.0.0.1:0").unwrap();
        let settings = ", honor_labels: true";
        let prometheus = Prometheus::with_rules(listener.local_addr(), settings, RULES);
        manager.replace([RuleFile::parse(&prometheus.rule_file(), RULES).unwrap()]);
        ServerPair { registry, _engine: engine, manager, listener, prometheus }
    }

    /// Waits until both servers give the same normalized response to `path`, and returns it.
    fn assert_same(&self, path: &str) -> Value {
        let get = |address: SocketAddr| {
            let (status, body) = http_request(address, "GET", path, "", b"").unwrap();
            let mut response: Value = serde_json::from_str(&body).unwrap();
            normalize(&mut response, "");
            (status, response)
        };
        wait(|| {
            let (ours, theirs) = (get(self.listener.local_addr()), get(self.prometheus.address()));
            if ours == theirs {
                Ok(ours.1)
            } else {
                Err(format!(
                    "{path}\n{}: {:#}\nPrometheus\n{}: {:#}",
                    ours.0, ours.1, theirs.0, theirs.1
                ))
            }
        })
    }
}

/// Replaces plausible timestamps, durations and messages with placeholders, and sorts alerts.
/// `key` is the name of the field that holds `value`, or empty if there is none.
fn normalize(value: &mut Value, key: &str) {
    match (key, &mut *value) {
        ("activeAt" | "lastEvaluation" | "keepFiringSince", Value::String(time)) => {
            let is_plausible = time.starts_with("20") && time.ends_with('Z') && time.contains('T');
            *value = if is_plausible { json!("a time") } else { json!(time) };
        }
        ("evaluationTime", Value::Number(time))
            if time.as_f64().is_some_and(|time| time >= 0.0) =>
        {
            *value = json!("a duration");
        }
        // The two servers word their error messages differently.
        ("lastError" | "error", Value::String(text)) if text.len() > 10 => *value = json!("why"),
        // Compare 1 and 1.0 as equal.
        (_, Value::Number(number)) => *value = json!(number.as_f64()),
        (_, Value::Array(items)) => {
            for item in items.iter_mut() {
                normalize(item, "");
            }
            if key == "alerts" {
                items.sort_by_key(|alert| alert["labels"].to_string());
            }
        }
        (_, Value::Object(fields)) => {
            for (key, field) in fields {
                normalize(field, key);
            }
        }
        _ => {}
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn rules_and_alerts_match_prometheus() {
    let servers = ServerPair::new();
    // Both servers reject an invalid parameter.
    servers.assert_same("/api/v1/rules?type=x");
    // `Kept` fires while the value is positive, and then for its `keep_firing_for`.
    wait(|| match servers.prometheus.query("ALERTS{alertname=\"Kept\",alertstate=\"firing\"}") {
        Some(_) => Ok(()),
        None => Err("not firing in Prometheus".to_owned()),
    });
    let has_kept_alert =
        || servers.manager.read(|rules| rules.alerts().any(|(_, rule, _)| rule == "Kept"));
    wait(|| has_kept_alert().then_some(()).ok_or_else(|| "not firing locally".to_owned()));
    servers.registry.gauge("falling", "It falls.").unwrap().set(0.0);
    wait(|| {
        let (_, body) =
            http_request(servers.listener.local_addr(), "GET", "/api/v1/alerts", "", b"").unwrap();
        body.contains("keepFiringSince").then_some(()).ok_or(body)
    });
    for path in [
        "rules",
        "alerts",
        "rules?type=alert",
        "rules?type=record",
        "rules?type=RECORD&type=alert",
        "rules?unknown=1",
    ] {
        let response = servers.assert_same(&format!("/api/v1/{path}"));
        assert_eq!(response["status"], "success");
        if path == "rules" {
            let rules = response["data"]["groups"][1]["rules"].as_array().unwrap();
            let states: Vec<_> =
                rules.iter().map(|rule| rule["state"].as_str().unwrap_or("-")).collect();
            assert_eq!(states, ["-", "-", "firing", "pending", "firing", "inactive", "inactive"]);
            let errors = rules.iter().filter(|rule| rule["health"] == "err").count();
            assert_eq!(errors, 1, "{response:#}");
        }
    }
    let posted = [servers.listener.local_addr(), servers.prometheus.address()]
        .map(|address| http_request(address, "POST", "/api/v1/rules", "", b"").unwrap().0);
    assert_eq!(posted, [405, 405]);
    // These filters behave as in Prometheus 3, so they are not compared with the server above.
    // Each case has the expected numbers of groups and rules.
    for (path, groups, rules) in [
        ("rules?rule_name[]=Fires&rule_name[]=Other", 2, 2),
        ("rules?rule_group[]=b", 1, 7),
        ("rules?rule_group[]=a&rule_group[]=c", 2, 1),
        ("rules?rule_group[]=b&rule_name[]=Other", 0, 0),
        ("rules?file[]=none", 0, 0),
    ] {
        let path = format!("/api/v1/{path}");
        let (_, body) = http_request(servers.listener.local_addr(), "GET", &path, "", b"").unwrap();
        let response: Value = serde_json::from_str(&body).unwrap();
        let listed = response["data"]["groups"].as_array().unwrap();
        let count: usize =
            listed.iter().map(|group| group["rules"].as_array().unwrap().len()).sum();
        assert_eq!((listed.len(), count), (groups, rules), "{path}");
    }
    // The listener has rules but no data source, so it does not serve queries.
    let query =
        http_request(servers.listener.local_addr(), "GET", "/api/v1/query?query=1", "", b"")
            .unwrap();
    assert_eq!(query.0, 404);
}
