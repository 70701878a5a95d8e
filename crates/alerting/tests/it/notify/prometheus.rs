//! Checks that we send Alertmanager the same alerts as a real Prometheus does for the same rules.

use super::changes::parse_time_ms;
use super::node::{node_with, wall_ms};
use serde_json::{Map, Value};
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use tachometer::notify::Alertmanager;
use tachometer::query::Labels;
use tachometer::rules::RuleSettings;
use test_support::loopback::{WAIT_TIMEOUT, wait, wait_until};
use test_support::push::fake::FakeServer;
use test_support::servers::Server;

/// Returns two alerting rules. The condition of `Always` is always true. The condition of `Ends` is
/// true until the time `end_seconds`, in Unix seconds.
fn rules(end_seconds: i64) -> String {
    format!(
        r#"
groups:
- name: raft
  interval: 500ms
  rules:
  - alert: Always
    expr: vector(7) > 3
    labels: {{severity: critical, node: its own}}
    annotations: {{summary: 'the value is {{{{ $value }}}} on {{{{ $externalLabels.zone }}}}', text: "two\nlines"}}
  - alert: Ends
    expr: vector(time()) < {end_seconds}
    keep_firing_for: 1s
"#
    )
}

/// Returns the alerts with this name from all requests, in order.
fn alerts(server: &FakeServer, name: &str) -> Vec<Map<String, Value>> {
    let requests = server.requests();
    for request in &requests {
        let line = request.head.lines().next().unwrap();
        assert_eq!(line, "POST /am/api/v2/alerts HTTP/1.1");
        assert_eq!(request.header("content-type"), Some("application/json"));
    }
    let all = requests.iter().flat_map(|request| {
        serde_json::from_str::<Vec<Map<String, Value>>>(&request.body).unwrap()
    });
    all.filter(|alert| alert["labels"]["alertname"] == name).collect()
}

/// Returns an alert's `startsAt` in Unix milliseconds.
fn starts_at_ms(alert: &Map<String, Value>) -> i64 {
    parse_time_ms(alert["startsAt"].as_str().unwrap())
}

/// Returns an alert's `endsAt` in Unix milliseconds.
fn ends_at_ms(alert: &Map<String, Value>) -> i64 {
    parse_time_ms(alert["endsAt"].as_str().unwrap())
}

/// Returns the first `Always` alert, its first resend, the first `Ends` alert and its resolution.
/// Fails if `server` has not yet received all four.
fn sample_alerts(server: &FakeServer) -> Result<[Map<String, Value>; 4], String> {
    let (always, ending) = (alerts(server, "Always"), alerts(server, "Ends"));
    // While an alert is firing, its end time increases with each resend. The end time decreases
    // only when the alert resolves.
    let resolved = ending.windows(2).find(|pair| ends_at_ms(&pair[1]) < ends_at_ms(&pair[0]));
    match (&always[..], resolved) {
        ([first, resent, ..], Some([_, resolved])) => {
            Ok([first, resent, &ending[0], resolved].map(Clone::clone))
        }
        _ => Err(format!("{} and {} alerts", always.len(), ending.len())),
    }
}

/// Starts a Prometheus that evaluates `rules(end)` and sends its alerts to `target`.
fn prometheus(target: SocketAddr, end: i64) -> Server {
    Server::start_with_ready_path("prometheus", 1, "/-/ready", |folder, ports| {
        let file = folder.join("prometheus.yml");
        let config = format!(
            "global: {{external_labels: {{zone: east, node: n1}}}}\n\
             rule_files: [rules.yml]\n\
             alerting: {{alertmanagers: [{{path_prefix: /am, static_configs: [{{targets: ['{target}']}}]}}]}}\n"
        );
        std::fs::write(&file, config).unwrap();
        std::fs::write(folder.join("rules.yml"), rules(end)).unwrap();
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", folder.join("data").display()))
            .arg(format!("--web.listen-address={}", ports[0]))
            .args(["--web.external-url=http://node:9464/", "--rules.alert.resend-delay=1s"]);
        command
    })
}

/// Returns the alerts that Prometheus sends, and the end time of the second rule in Unix seconds.
fn wait_for_prometheus() -> ([Map<String, Value>; 4], i64) {
    // Prometheus discovers its Alertmanagers after five seconds. On a busy machine it may miss the
    // alert altogether, so retry with a later end time.
    for seconds in [8, 25, 60] {
        let end = wall_ms() / 1_000 + seconds;
        let server = FakeServer::always_ok("127.0.0.1:0");
        let _prometheus = prometheus(server.address, end);
        let has_fired = wait(|| {
            if !alerts(&server, "Ends").is_empty() {
                Ok(true)
            } else if wall_ms() / 1_000 > end {
                Ok(false)
            } else {
                Err(format!("no alert {seconds} s before its end"))
            }
        });
        if has_fired {
            return (wait(|| sample_alerts(&server)), end);
        }
    }
    panic!("Prometheus evaluates no rules");
}

#[test]
#[ignore = "needs Prometheus"]
fn alerts_match_those_of_prometheus() {
    let (theirs, end) = wait_for_prometheus();
    let ours = FakeServer::always_ok("127.0.0.1:0");
    let settings = RuleSettings {
        external_labels: Labels::new([("zone", "east"), ("node", "n1")]),
        external_url: "http://node:9464/".to_owned(),
        ..RuleSettings::default()
    };
    let mut node = node_with(&rules(end), settings);
    node.now_ms = (end - 5) * 1_000;
    let alertmanager_handler = Alertmanager::new([format!("http://{}/am", ours.address)]);
    let alertmanager_handler = alertmanager_handler.resend_delay(Duration::from_secs(1));
    let notifier = node.notifier().handler("am", alertmanager_handler).start().unwrap();
    for _ in 0..20 {
        node.step_by(500, &notifier, &[]);
        // Wait for delivery, or the next resend would replace the queued copy.
        wait_until("delivery", || notifier.status()[0].waiting == 0);
    }
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let ours = sample_alerts(&ours).expect("all four alerts were sent");
    for (theirs, ours) in theirs.iter().zip(&ours) {
        let names = |alert: &Map<String, Value>| alert.keys().cloned().collect::<Vec<_>>();
        assert_eq!(names(theirs), names(ours));
        assert_eq!(theirs["labels"], ours["labels"]);
        // The field is omitted if there are no annotations.
        assert_eq!(theirs.get("annotations"), ours.get("annotations"));
        // Prometheus reformats the expression. Only the first rule is already in that format.
        if theirs["labels"]["alertname"] == "Always" {
            assert_eq!(theirs["generatorURL"], ours["generatorURL"]);
        }
    }
    for [first, resent, firing, resolved] in [&theirs, &ours] {
        // An alert expires four resend delays (4 s) after the evaluation that sent it. Prometheus
        // sends nothing until it has discovered its Alertmanagers, so that evaluation may come
        // several 500 ms intervals after the alert started.
        for sent in [first, firing] {
            let extra_ms = ends_at_ms(sent) - starts_at_ms(sent) - 4_000;
            assert!(extra_ms >= 0 && extra_ms % 500 == 0, "{extra_ms}");
        }
        assert_eq!(starts_at_ms(resent), starts_at_ms(first));
        // The resend follows at the first evaluation after one second, or later on a busy machine.
        let resend_gap_ms = ends_at_ms(resent) - ends_at_ms(first);
        assert!(resend_gap_ms > 1_000 && resend_gap_ms % 500 == 0, "{resend_gap_ms}");
        assert_eq!(starts_at_ms(resolved), starts_at_ms(firing));
        // `keep_firing_for` delays the resolution by one second.
        assert!(ends_at_ms(resolved) >= (end + 1) * 1_000, "{} {end}", ends_at_ms(resolved));
    }
    assert_eq!([&ours[0], &ours[2]].map(|sent| ends_at_ms(sent) - starts_at_ms(sent)), [4_000; 2]);
    assert_eq!(ends_at_ms(&ours[3]), (end + 1) * 1_000);
}
