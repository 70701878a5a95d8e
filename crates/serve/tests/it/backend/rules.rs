//! Rules that are evaluated locally over series in a real Prometheus.

use crate::backend::real::{RECEIVER_FLAGS, push_snapshots};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tachometer::Backend;
use tachometer::query::{Labels, STALE};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use test_support::prometheus::server::Prometheus;
use test_support::promql::data::TestSeries;
use test_support::promql::remote::Connection;
use test_support::push::fake::{FakeServer, send_text};
use test_support::servers;

/// Rules over the series `thing`, which ends during the test. They cover its presence, its absence,
/// a join with a recording rule, and a template query. `Always` fires at every evaluation, so its
/// samples show when Prometheus evaluated the rules.
const ENDING_SERIES_RULES: &str = r#"
groups:
- name: ending
  interval: 1s
  rules:
  - record: recorded
    expr: vector(1)
  - alert: Always
    expr: vector(1)
    annotations: {thing: '{{ range query "thing" }}{{ .Labels.name }} is {{ .Value }}{{ else }}gone{{ end }}'}
  - alert: There
    expr: thing > 0
  - alert: Gone
    expr: absent(thing)
  - alert: ThereBesideRecorded
    expr: thing > 0 and on() recorded
  - alert: Rises
    expr: rate(thing[10s]) > 0.5
"#;

/// Returns the total number of failed rule evaluations.
fn failures(rules: &Rules) -> u64 {
    rules.status().flat_map(|(_, _, statuses)| statuses).map(|status| status.failures).sum()
}

#[test]
#[ignore = "needs Prometheus"]
fn rules_fire_over_series_of_the_backend() {
    let prometheus = Prometheus::with_arguments(None, &RECEIVER_FLAGS);
    let fixture = push_snapshots(prometheus.address(), false);
    let backend = Backend::new(format!("http://{}", prometheus.address())).unwrap();
    let text = "groups:\n- name: g\n  rules:\n  - alert: Busy\n    expr: rate(raft_commits_total[20s]) > 0.5\n";
    let file = RuleFile::parse("rules.yml", text).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    let now = fixture.start_time + Duration::from_secs(40);
    rules.evaluate(now.as_millis() as i64, &backend);
    assert_eq!(rules.count(AlertState::Firing), 1);
    assert_eq!(failures(&rules), 0);
    drop(prometheus);
    rules.evaluate(now.as_millis() as i64 + 60_000, &backend);
    assert_eq!(failures(&rules), 1, "an unreachable backend must fail the rule");
}

/// Thanos marks a partial result with `warnings`, and VictoriaMetrics with `isPartial`. A PromQL
/// warning does not make a result partial.
#[test]
fn alerts_keep_firing_on_a_partial_result() {
    let result = |series: &str| format!(r#""data":{{"resultType":"vector","result":[{series}]}}"#);
    let down = result(r#"{"metric":{"job":"a"},"value":[1,"0"]}"#);
    let none = result("");
    // Each response, then the expected totals of failures and firing alerts.
    let cases = [
        (down.clone(), 0, 1),
        (format!(r#"{none},"warnings":["receive series from 10.0.0.1: Unavailable"]"#), 1, 1),
        (format!(r#"{none},"isPartial":true"#), 2, 1),
        (format!(r#"{down},"isPartial":false,"warnings":null"#), 2, 1),
        (format!(r#"{none},"warnings":["PromQL warning: a label is missing"]"#), 2, 0),
    ];
    let current_response = Arc::new(Mutex::new(String::new()));
    let served = current_response.clone();
    let fake = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
        let body = format!(r#"{{"status":"success",{}}}"#, served.lock().unwrap());
        let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n", body.len());
        send_text(stream, &format!("{head}Connection: close\r\n\r\n{body}"));
    });
    let backend = Backend::new(format!("http://{}", fake.address)).unwrap();
    let text = "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]";
    let mut rules = Rules::new([RuleFile::parse("a.yml", text).unwrap()], RuleSettings::default());
    for (second, (response, failed, firing)) in (1..).zip(cases) {
        current_response.lock().unwrap().clone_from(&response);
        rules.evaluate(second * 1_000, &backend);
        assert_eq!(
            (failures(&rules), rules.count(AlertState::Firing)),
            (failed, firing),
            "{response}"
        );
        // A direct query returns the partial result.
        assert!(backend.instant("up == 0", None).is_ok());
    }
}

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

/// Returns the times, in milliseconds, at which `alert` was firing in Prometheus.
fn firing_times(prometheus: &Prometheus, alert: &str) -> BTreeSet<i64> {
    let query = format!("ALERTS{{alertname=\"{alert}\",alertstate=\"firing\"}}[5m]");
    let path = format!("/api/v1/query?query={}", servers::percent_encoded(&query));
    let (_, body) = servers::http_request(prometheus.address(), "GET", &path, "", b"").unwrap();
    let response: Value = serde_json::from_str(&body).unwrap();
    let series = response["data"]["result"].as_array().unwrap_or_else(|| panic!("{body}"));
    let samples = series.iter().flat_map(|series| series["values"].as_array().unwrap());
    samples.map(|sample| (sample[0].as_f64().unwrap() * 1_000.0).round() as i64).collect()
}

/// Makes the series `thing` increase for a few seconds and then end. Returns the start and the end
/// of the experiment, in Unix milliseconds.
///
/// Returns `None` if Prometheus evaluated the rules between a sample's timestamp and its arrival,
/// because that evaluation may or may not have seen that sample.
fn rise_and_end(prometheus: &Prometheus, name: &str) -> Option<(i64, i64)> {
    let mut connection = Connection::new(prometheus.address());
    // The timestamp of each sample, and the time by which it had arrived.
    let mut in_flight = Vec::new();
    let mut write = |value: f64| {
        let labels = Labels::new([("__name__", "thing"), ("name", name)]);
        let time = now_ms();
        connection.write(&[TestSeries {
            labels,
            floats: vec![(time, value)],
            natives: Vec::new(),
        }]);
        in_flight.push((time, now_ms()));
        time
    };
    let start_ms = write(1.0);
    for value in [2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 8.0, STALE] {
        std::thread::sleep(Duration::from_millis(500));
        write(value);
    }
    // Wait for a few more evaluations.
    let evaluations = || firing_times(prometheus, "Always");
    let enough = evaluations().len() + 4;
    servers::wait_for("evaluations", || (evaluations().len() >= enough).then_some(()));
    let end_ms = now_ms();
    let is_unambiguous =
        |time: &i64| !in_flight.iter().any(|(from, to)| (*from..=*to).contains(time));
    evaluations().iter().all(is_unambiguous).then_some((start_ms, end_ms))
}

#[test]
#[ignore = "needs Prometheus"]
fn alerts_on_an_ending_series_match_prometheus() {
    let prometheus = Prometheus::receiving(ENDING_SERIES_RULES);
    servers::wait_for("evaluations", || {
        (!firing_times(&prometheus, "Always").is_empty()).then_some(())
    });
    // Repeat the experiment with a new series until its timing is unambiguous.
    let mut names = ["a", "b", "c", "d", "e"].into_iter();
    let (began, ended) = names.find_map(|name| rise_and_end(&prometheus, name)).unwrap();
    let times: Vec<i64> =
        firing_times(&prometheus, "Always").range(began..=ended).copied().collect();
    assert!(times.len() >= 6, "{times:?}");

    // Evaluate the same rules locally at the same times.
    let backend = Backend::new(format!("http://{}", prometheus.address())).unwrap();
    let file = RuleFile::parse("rules.yml", ENDING_SERIES_RULES).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    let alerts = ["There", "Gone", "ThereBesideRecorded", "Rises"];
    let theirs = alerts.map(|alert| firing_times(&prometheus, alert));
    let mut firing_patterns = BTreeSet::new();
    for time in times {
        rules.evaluate(time, &backend);
        assert_eq!(failures(&rules), 0, "{:?}", rules.status().collect::<Vec<_>>());
        let firing: Vec<_> = rules
            .alerts()
            .filter(|(_, _, alert)| alert.state == AlertState::Firing)
            .map(|(_, rule, alert)| (rule, alert))
            .collect();
        let ours = alerts.map(|alert| firing.iter().any(|(rule, _)| *rule == alert));
        assert_eq!(ours, theirs.each_ref().map(|times| times.contains(&time)), "at {time}");
        let always = firing.iter().find(|(rule, _)| *rule == "Always").unwrap().1;
        let thing = always.annotations.get("thing").unwrap();
        assert_eq!(thing == "gone", ours[1], "{thing}");
        firing_patterns.insert(ours);
    }
    // A pattern says which of the `alerts` fire. The first pattern occurs while the series exists,
    // and the second just after it has ended.
    assert!(firing_patterns.contains(&[true, false, true, true]), "{firing_patterns:?}");
    assert!(firing_patterns.contains(&[false, true, false, true]), "{firing_patterns:?}");
}
