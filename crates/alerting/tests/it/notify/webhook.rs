//! Webhook messages use Alertmanager's format and include every firing alert of the rule group.
//!
//! `node.step(&notifier, &["a", "b"])` advances one second and evaluates the rules, so that alerts
//! fire for exactly the series whose `group` label is `a` or `b`. That label is not the rule group.

use super::node::{RULES, node, node_with};
use serde_json::{Value, json};
use tachometer::limits::MAX_WEBHOOK_ALERTS;
use tachometer::notify::Webhook;
use tachometer::query::Labels;
use tachometer::rules::RuleSettings;
use test_support::loopback::WAIT_TIMEOUT;
use test_support::push::fake::{FakeServer, send_text};

fn bodies(server: &FakeServer) -> Vec<Value> {
    server.requests().iter().map(|r| serde_json::from_str(&r.body).unwrap()).collect()
}

#[test]
fn message_contains_changed_and_firing_alerts() {
    let server = FakeServer::always_ok("127.0.0.1:0");
    let settings = RuleSettings {
        external_labels: Labels::new([("node", "n1"), ("severity", "other")]),
        external_url: "http://node:9464/".to_owned(),
        ..RuleSettings::default()
    };
    let rules = RULES.replace(
        "  rules:",
        "  rules:\n  - {alert: Any, expr: leader < 1, annotations: {summary: any}}",
    );
    let mut node = node_with(&rules, settings);
    let hook = Webhook::new(format!("{}?key=1", server.url()));
    let notifier = node.notifier().handler("pager", hook).start().unwrap();
    // 2023-11-14T22:13:20.250Z.
    node.now_ms = 1_700_000_000_250;
    node.step(&notifier, &["a"]);
    node.step(&notifier, &["a", "b"]);
    node.step(&notifier, &["b"]);
    node.step(&notifier, &["b"]);
    node.step(&notifier, &[]);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let requests = server.requests();
    assert!(requests[0].head.starts_with("POST /push?key=1 HTTP/1.1\r\n"), "{}", requests[0].head);
    let bodies = bodies(&server);
    let mut first = bodies[0].clone();
    for alert in first["alerts"].as_array_mut().unwrap() {
        // The `alertmanager` tests compare fingerprints with a real Alertmanager's.
        let fingerprint = alert.as_object_mut().unwrap().remove("fingerprint").unwrap();
        assert_eq!(fingerprint.as_str().unwrap().len(), 16);
    }
    let link = |expr: &str| format!("http://node:9464/graph?g0.expr={expr}&g0.tab=1");
    assert_eq!(
        first,
        json!({
            "receiver": "pager",
            "status": "firing",
            "alerts": [
                {
                    "status": "firing",
                    "labels": {"alertname": "Any", "group": "a", "node": "n1", "severity": "other"},
                    "annotations": {"summary": "any"},
                    "startsAt": "2023-11-14T22:13:21.250Z",
                    "endsAt": "0001-01-01T00:00:00Z",
                    "generatorURL": link("leader+%3C+1"),
                },
                {
                    "status": "firing",
                    "labels":
                        {"alertname": "NoLeader", "group": "a", "node": "n1", "severity": "critical"},
                    "annotations": {"summary": "no leader in a"},
                    "startsAt": "2023-11-14T22:13:21.250Z",
                    "endsAt": "0001-01-01T00:00:00Z",
                    "generatorURL": link("leader+%3D%3D+0"),
                },
            ],
            "groupLabels": {"rule_file": "raft.yml", "rule_group": "raft"},
            "commonLabels": {"group": "a", "node": "n1"},
            "commonAnnotations": {},
            "externalURL": "http://node:9464",
            "version": "4",
            "groupKey": "{}:{rule_file=\"raft.yml\", rule_group=\"raft\"}",
            "truncatedAlerts": 0,
            "text": "[FIRING] Any: any (group=a, node=n1, severity=other)\n\
                     [FIRING] NoLeader: no leader in a (group=a, node=n1, severity=critical)",
        })
    );
    let summarize = |body: &Value| {
        let alert = |alert: &Value| {
            format!(
                "{} {} {}",
                alert["labels"]["alertname"].as_str().unwrap(),
                alert["labels"]["group"].as_str().unwrap(),
                alert["status"].as_str().unwrap()
            )
        };
        let mut alerts: Vec<_> = body["alerts"].as_array().unwrap().iter().map(alert).collect();
        alerts.sort();
        (body["status"].as_str().unwrap().to_owned(), alerts.join(", "))
    };
    let expected = [
        ("firing", "Any a firing, NoLeader a firing"),
        ("firing", "Any a firing, Any b firing, NoLeader a firing, NoLeader b firing"),
        ("firing", "Any a resolved, Any b firing, NoLeader a resolved, NoLeader b firing"),
        ("resolved", "Any b resolved, NoLeader b resolved"),
    ];
    let expected = expected.map(|(status, alerts)| (status.to_owned(), alerts.to_owned()));
    assert_eq!(bodies.iter().map(summarize).collect::<Vec<_>>(), expected);
    assert_eq!(bodies[3]["alerts"][0]["endsAt"], "2023-11-14T22:13:25.250Z");
}

#[test]
fn large_changes_are_split_into_several_messages() {
    let server = FakeServer::always_ok("127.0.0.1:0");
    let mut node = node();
    let hook = Webhook::new(server.url());
    let notifier = node.notifier().handler("pager", hook).start().unwrap();
    let groups: Vec<String> = (0..MAX_WEBHOOK_ALERTS + 200).map(|n| format!("g{n:04}")).collect();
    let mut groups: Vec<&str> = groups.iter().map(String::as_str).collect();
    node.step(&notifier, &groups);
    groups.push("one more");
    node.step(&notifier, &groups);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let lengths: Vec<_> = bodies(&server)
        .iter()
        .map(|body| (body["alerts"].as_array().unwrap().len(), body["truncatedAlerts"].clone()))
        .collect();
    // The first 1,200 alerts need two messages. The third message has the new alert and 999 of the
    // 1,200 unchanged alerts, which leaves 201 truncated.
    assert_eq!(lengths, [(1_000, json!(0)), (200, json!(0)), (1_000, json!(201))]);
    assert_eq!(bodies(&server)[2]["alerts"][0]["labels"]["group"], "one more");
}

#[test]
fn the_text_for_slack_is_escaped_and_short() {
    let server = FakeServer::always_ok("127.0.0.1:0");
    let mut node = node();
    let notifier = node.notifier().handler("slack", Webhook::new(server.url())).start().unwrap();
    let groups: Vec<_> = (0..25).map(|index| format!("<!channel> & {index}")).collect();
    node.step(&notifier, &groups.iter().map(String::as_str).collect::<Vec<_>>());
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let body = bodies(&server).remove(0);
    let text = body["text"].as_str().unwrap();
    assert!(text.contains("&lt;!channel&gt; &amp; ") && !text.contains('<'), "{text}");
    // The text lists 20 of the 25 alerts.
    assert_eq!((text.lines().count(), text.lines().last()), (21, Some("and 5 more")));
}

#[test]
fn a_rejected_token_from_a_file_is_retried_until_it_is_replaced() {
    let token = test_support::http::tools::folder("notify-token").join("token");
    std::fs::write(&token, "expired").unwrap();
    let file = token.clone();
    let server = FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
        std::fs::write(&file, "renewed").unwrap();
        send_text(
            stream,
            if number == 0 { "HTTP/1.1 401 No\r\n\r\n" } else { "HTTP/1.1 200 OK\r\n\r\n" },
        );
    });
    let mut node = node();
    let hook = Webhook::new(server.url()).bearer_token_file(token);
    let notifier = node.notifier().handler("pager", hook).start().unwrap();
    node.step(&notifier, &["a"]);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let requests = server.requests();
    let sent: Vec<_> =
        requests.iter().filter_map(|request| request.header("authorization")).collect();
    assert_eq!(sent, ["Bearer expired", "Bearer renewed"]);
}
