//! A listener (the `Proxy`) that forwards queries to a real Prometheus or VictoriaMetrics server.

use crate::backend::{Proxy, assert_same};
use serde_json::Value;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::{
    Answer, MatchOp, Matcher, Query, QueryError, Sample, Series, Settings, Source,
};
use tachometer::{Backend, Engine, Listener, ManualClock, Registry, Target};
use test_support::prometheus::server::Prometheus;
use test_support::promql::data;
use test_support::promql::remote;
use test_support::push::fixture::{PushFixture, wait_until_delivered, with_short_intervals};
use test_support::servers::{self, http_request};

/// The flags with which Prometheus accepts remote writes, including native histograms.
pub const RECEIVER_FLAGS: [&str; 2] =
    ["--web.enable-remote-write-receiver", "--enable-feature=native-histograms"];

/// Sends forty snapshots, one second apart, to `address` by remote write. Each snapshot records one
/// more commit. Histograms are sent as classic buckets if `classic` is set, and otherwise as native
/// histograms.
pub fn push_snapshots(address: SocketAddr, classic: bool) -> PushFixture {
    let fixture = PushFixture::new();
    let target = Target::remote_write(format!("http://{address}/api/v1/write"));
    let target = target.grouping("instance", "");
    let pusher = fixture
        .start_pusher(with_short_intervals(target).classic_histograms(classic).end_series(false));
    for _ in 1..=40 {
        fixture.step(&pusher);
    }
    wait_until_delivered(&pusher);
    assert!(pusher.stop().is_complete());
    fixture
}

/// Formats a Unix time as a query parameter.
fn seconds(time: Duration) -> String {
    time.as_secs().to_string()
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_responses_pass_through_unchanged() {
    let prometheus = Prometheus::with_arguments(None, &RECEIVER_FLAGS);
    let fixture = push_snapshots(prometheus.address(), false);
    let proxy = Proxy::for_address(prometheus.address());
    let assert_same =
        |path: &str, form: &[(&str, &str)]| assert_same(&proxy, prometheus.address(), path, form);
    let (start, now) =
        (seconds(fixture.start_time), seconds(fixture.start_time + Duration::from_secs(40)));
    let mut result_count = 0;
    for query in [
        "raft_commits_total",
        "rate(raft_commits_total[30s])",
        "sum(increase(raft_commits_total[20s])) by (job)",
        "histogram_quantile(0.9, rate(raft_commit_latency_seconds[30s]))",
        "raft_commit_latency_seconds",
        "raft_commits_total[5s]",
        "scalar(raft_commits_total)",
        "\"a \\\"text\\\"\"",
        "nothing",
        "absent(nothing{a=\"b\"})",
        "0/0",
    ] {
        let (status, response) = assert_same("query", &[("query", query), ("time", &now)]);
        assert_eq!(status, 200, "{query}: {response}");
        result_count += response["data"]["result"].as_array().unwrap().len();
        assert_same(
            "query_range",
            &[("query", query), ("start", &start), ("end", &now), ("step", "7")],
        );
    }
    assert!(result_count >= 12, "{result_count} series and points");
    let (_, all) = assert_same("query", &[("query", "raft_commits_total[1m]"), ("time", &now)]);
    assert_eq!(all["data"]["result"][0]["values"].as_array().unwrap().len(), 40);
    let selector = ("match[]", "{__name__=~\"raft_.*\"}");
    for form in [&[selector][..], &[selector, ("start", &start), ("end", &now)]] {
        let (_, series) = assert_same("series", form);
        assert_eq!(series["data"].as_array().unwrap().len(), 2, "{series}");
        assert_same("labels", form);
        assert_same("label/__name__/values", form);
    }
    assert_same("labels", &[]);
    assert_same("metadata", &[]);
    assert_same("status/buildinfo", &[]);
    // The listener rejects the same requests as Prometheus.
    for (path, form, expected) in [
        ("query", &[("query", "sum(")][..], 400),
        ("query", &[], 400),
        ("query", &[("query", "1"), ("time", "x")], 400),
        ("query", &[("query", "1"), ("timeout", "x")], 400),
        ("query", &[("query", "raft_commits_total"), ("timeout", "0")], 503),
        ("query", &[("query", "label_replace(raft_commits_total, \"1\", \"\", \"\", \"\")")], 422),
        ("query_range", &[("query", "1"), ("start", "2"), ("end", "1"), ("step", "1")], 400),
        ("query_range", &[("query", "1"), ("start", "0"), ("end", "11001"), ("step", "1")], 400),
        ("query_range", &[("query", "a[1m]"), ("start", "0"), ("end", "1"), ("step", "1")], 400),
        ("series", &[], 400),
        ("series", &[("match[]", "sum(a)")], 400),
        ("label/a-b/values", &[], 400),
        ("metadata", &[("limit", "x")], 400),
    ] {
        let (path, form): (&str, &[(&str, &str)]) = (path, form);
        // The listener has its own error messages, so compare only the status and error type.
        let target = format!("/api/v1/{path}?{}", crate::backend::form(form));
        let (status, body) = proxy.get(&target);
        let (their_status, their_body) =
            http_request(prometheus.address(), "GET", &target, "", b"").unwrap();
        let [our_json, their_json]: [Value; 2] =
            [&body, &their_body].map(|text| serde_json::from_str(text).unwrap());
        assert_eq!((status, their_status), (expected, expected), "{target}: {body} {their_body}");
        assert_eq!(our_json["errorType"], their_json["errorType"], "{target}");
    }
    assert!(proxy.call_count("answered") > 40);
    assert!(proxy.call_count("error") > 3);
    assert_eq!(proxy.call_count("unreachable") + proxy.call_count("malformed"), 0);
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_responses_pass_through_unchanged() {
    let victoria = servers::victoria_metrics();
    let fixture = push_snapshots(victoria.address, true);
    let proxy = Proxy::for_address(victoria.address);
    let now = seconds(fixture.start_time + Duration::from_secs(40));
    let count = |address| {
        let form = crate::backend::form(&[
            ("query", "count_over_time(raft_commits_total[1m])"),
            ("time", &now),
        ]);
        let (_, body) =
            http_request(address, "GET", &format!("/api/v1/query?{form}"), "", b"").unwrap();
        let response: Value = serde_json::from_str(&body).unwrap();
        response["data"]["result"][0]["value"][1].as_str().map(str::to_owned)
    };
    // Samples become queryable shortly after they are ingested.
    servers::wait_for("the samples", || {
        victoria.http_request("GET", "/internal/force_flush", "", b"");
        (count(victoria.address).as_deref() == Some("40")).then_some(())
    });
    let assert_same =
        |path: &str, form: &[(&str, &str)]| assert_same(&proxy, victoria.address, path, form);
    for query in [
        "raft_commits_total",
        "rate(raft_commits_total[30s])",
        "histogram_quantile(0.9, sum by (le) (rate(raft_commit_latency_seconds_bucket[30s])))",
        "raft_commits_total[5s]",
        "scalar(raft_commits_total)",
        "nothing",
        // This function exists only in MetricsQL.
        "median_over_time(raft_commits_total[30s])",
    ] {
        let (status, response) = assert_same("query", &[("query", query), ("time", &now)]);
        assert_eq!(status, 200, "{response}");
    }
    let selector = ("match[]", "{__name__=~\"raft_commits.*\"}");
    let start = seconds(fixture.start_time);
    let range_parameters = [selector, ("start", &*start), ("end", &*now)];
    assert_eq!(assert_same("series", &range_parameters).1["data"].as_array().unwrap().len(), 1);
    assert_same("labels", &range_parameters);
    assert_same("label/__name__/values", &range_parameters);
    assert_same("status/buildinfo", &[]);
    assert_eq!(assert_same("query", &[("query", "sum("), ("time", &now)]).0, 422);
    let (status, exposition) = proxy.get(&format!("/metrics/aggregated?time={now}&window=30s"));
    assert!(status == 200, "{exposition}");
    // The counter increases by one per second from second 11 to second 40.
    assert!(exposition.contains("raft_commits_total_sum 29\n"), "{exposition}");
    assert!(exposition.contains("raft_commits_total_avg 1\n"), "{exposition}");
}

#[test]
#[ignore = "needs Prometheus"]
fn promtool_output_is_the_same_through_the_listener() {
    let prometheus = Prometheus::with_arguments(None, &RECEIVER_FLAGS);
    let fixture = push_snapshots(prometheus.address(), false);
    let proxy = Proxy::for_address(prometheus.address());
    let (start, end) =
        (seconds(fixture.start_time), seconds(fixture.start_time + Duration::from_secs(40)));
    let (time, from, to) =
        (format!("--time={end}"), format!("--start={start}"), format!("--end={end}"));
    // The arguments before the URL, the arguments after it, and whether promtool should succeed.
    let cases: [(&[&str], &[&str], bool); 5] = [
        (&["instant", &time], &["rate(raft_commits_total[20s])"], true),
        (&["instant", &time], &["sum("], false),
        (&["range", &from, &to, "--step=5s"], &["raft_commits_total"], true),
        (&["series", "--match=raft_commits_total", &from, &to], &[], true),
        (&["labels", &from, &to], &["__name__"], true),
    ];
    for (arguments, rest, expected) in cases {
        let [ours, theirs] = [proxy.address(), prometheus.address()].map(|address| {
            let mut command = Command::new("promtool");
            command.arg("query").args(arguments).arg(format!("http://{address}")).args(rest);
            let output = command.output().unwrap();
            (output.status.success(), String::from_utf8(output.stdout).unwrap())
        });
        assert_eq!(ours, theirs, "{arguments:?} {rest:?}");
        assert_eq!((ours.0, !ours.1.is_empty()), (expected, expected), "{arguments:?}: {}", ours.1);
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn fetched_samples_match_a_local_source() {
    let sent = data::series();
    let prometheus = Prometheus::with_arguments(None, &RECEIVER_FLAGS);
    remote::Connection::new(prometheus.address()).write(&sent);
    let memory = Arc::new(data::memory_source(&sent));
    let backend = Backend::new(format!("http://{}", prometheus.address())).unwrap();
    // `/metrics/aggregated` gives the same response over the backend as over a local source with
    // the same samples.
    let clock = ManualClock::at(Duration::from_millis(data::START_MS as u64));
    let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
    let builder = Listener::builder().query(memory.clone(), Settings::default());
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let proxy = Proxy::for_address(prometheus.address());
    let time_ms = data::START_MS + 3_600_000;
    for parameters in ["", "&window=1h", "&by=job"] {
        let target = format!("/metrics/aggregated?time={}{parameters}", time_ms / 1000);
        let (status, theirs) = proxy.get(&target);
        assert_eq!(status, 200, "{theirs}");
        let (_, ours) = http_request(listener.local_addr(), "GET", &target, "", b"").unwrap();
        let (ours, theirs): (Vec<_>, Vec<_>) = (ours.lines().collect(), theirs.lines().collect());
        assert!(ours.len() > 100 && ours.len() == theirs.len(), "{} {}", ours.len(), theirs.len());
        for (ours, theirs) in ours.into_iter().zip(theirs) {
            let split =
                |line: &str| line.rsplit_once(' ').map(|(a, b)| (a.to_owned(), b.parse::<f64>()));
            let (Some((a, Ok(x))), Some((b, Ok(y)))) = (split(ours), split(theirs)) else {
                assert_eq!(ours, theirs);
                continue;
            };
            assert!(a == b && is_close(x, y), "{ours}, not {theirs}");
        }
    }
    // Local evaluation over fetched samples matches evaluation by Prometheus 2, whose time ranges
    // include their start.
    let settings = Settings { left_open: false, ..Settings::default() };
    for text in [
        "sum by (job) (rate(http_requests_total[5m]))",
        "histogram_quantile(0.9, sum by (job) (rate(native_seconds[5m])))",
        "max_over_time(temperature{room!=\"attic\"}[10m])",
        "build_info{job=~\"api|db\"}",
    ] {
        let query = Query::parse(text).unwrap();
        let local =
            sorted_samples(query.instant(&SamplesOnly(&backend), time_ms, &settings).unwrap());
        let remote = sorted_samples(backend.instant(text, Some(time_ms)).unwrap());
        assert!(!local.is_empty() && local.len() == remote.len(), "{text}: {local:?} {remote:?}");
        for (local, remote) in local.into_iter().zip(remote) {
            assert!(
                local.0 == remote.0 && is_close(local.1, remote.1),
                "{text}: {local:?} {remote:?}"
            );
        }
    }
    let step_ms = 60_000;
    let from_ms = time_ms - 600_000;
    let Answer::Matrix(range) = backend.range("temperature", (from_ms, time_ms), step_ms).unwrap()
    else {
        panic!("no matrix")
    };
    assert!(range.len() == 5 && range.iter().all(|series| series.floats.len() == 11));
    let rooms = Matcher::new("room", MatchOp::Regex, "h.*|kitchen").unwrap();
    let values = backend.label_values("room", &[rooms], from_ms, time_ms).unwrap();
    assert_eq!(values, ["hall", "kitchen"]);
    let names = backend.label_names(&[], from_ms, time_ms).unwrap();
    assert!(names.iter().any(|name| name == "room"), "{names:?}");
    assert!(backend.label_values("a/b", &[], 0, time_ms).is_err());
}

#[test]
#[ignore = "needs Prometheus"]
fn serves_the_backends_rules_if_there_are_no_local_ones() {
    let rules = "groups:\n- name: g\n  rules:\n  - {record: one, expr: vector(1)}\n  \
                 - {alert: Always, expr: vector(1), labels: {severity: page}}\n  \
                 - {alert: Never, expr: vector(1) > 2}\n";
    let unused_address = SocketAddr::from(([127, 0, 0, 1], 9));
    let prometheus = Prometheus::with_rules(unused_address, "", rules);
    let proxy = Proxy::for_address(prometheus.address());
    let get_json = |path: &str| -> Value { serde_json::from_str(&proxy.get(path).1).unwrap() };
    test_support::loopback::wait_until("an alert", || {
        get_json("/api/v1/alerts")["data"]["alerts"]
            .as_array()
            .is_some_and(|alerts| !alerts.is_empty())
    });
    assert_same(&proxy, prometheus.address(), "alerts", &[]);
    let names = |parameters: &str| -> Vec<String> {
        let response = get_json(&format!("/api/v1/rules?{parameters}"));
        let groups = response["data"]["groups"].as_array().unwrap_or_else(|| panic!("{response}"));
        let rules = groups.iter().flat_map(|group| group["rules"].as_array().unwrap());
        rules.map(|rule| rule["name"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(names(""), ["one", "Always", "Never"]);
    assert_eq!(names("type=record"), ["one"]);
    assert_eq!(proxy.get("/api/v1/rules?type=x").0, 400);
    assert_eq!(proxy.get("/api/v1/events").0, 404, "only local rules have an event stream");
    {
        let tick = first_update(proxy.address());
        assert_eq!(tick["data"]["alerts"][0]["labels"]["alertname"], "Always", "{tick}");
        drop(prometheus);
        // The alerts of an unreachable backend are `null`, not an empty list. Wait for that,
        // because the listener caches the last list for a few seconds.
        servers::wait_for("a tick whose alerts are null", || {
            first_update(proxy.address())["data"]["alerts"].is_null().then_some(())
        });
    }
}

/// Exposes only a backend's samples, which forces local evaluation.
struct SamplesOnly<'a>(&'a Backend);

impl Source for SamplesOnly<'_> {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        self.0.select(matchers, from_ms, to_ms)
    }
}

/// Returns the first update of a dashboard stream.
fn first_update(address: SocketAddr) -> Value {
    serde_json::from_str(&servers::first_event(address, "/api/v1/live?query=1")).unwrap()
}

/// Compares with a tolerance, because sums are computed in a different order.
fn is_close(a: f64, b: f64) -> bool {
    a == b || (a - b).abs() <= 1e-9 * a.abs().max(b.abs()) || (a.is_nan() && b.is_nan())
}

/// Returns the labels and the value of each sample of an instant vector, sorted by labels.
fn sorted_samples(response: Answer) -> Vec<(String, f64)> {
    let Answer::Vector(samples) = response else { panic!("{response:?}") };
    let pair = |sample: tachometer::query::InstantSample| {
        let Sample::Float(value) = sample.value else { panic!("{sample:?}") };
        (sample.labels.to_string(), value)
    };
    let mut all: Vec<_> = samples.into_iter().map(pair).collect();
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all
}
