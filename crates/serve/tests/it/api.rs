//! Compares the query API with a real Prometheus that has the same samples, directly and through
//! `promtool`.

use serde_json::Value;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::{Engine, Listener, ManualClock, Registry};
use test_support::prometheus::server::Prometheus;
use test_support::promql::data;
use test_support::promql::data::{SPAN_MS, START_MS};
use test_support::promql::remote;
use test_support::servers::{http_request, percent_encoded};

const FEATURES: &str =
    "--enable-feature=native-histograms,promql-at-modifier,promql-negative-offset";
/// The time of the listener's manual clock, in milliseconds since the Unix epoch.
const NOW_MS: i64 = START_MS + 3_600_000;
const FORM_HEADER: &str = "Content-Type: application/x-www-form-urlencoded\r\n";

/// A listener and a Prometheus with the same samples.
struct ServerPair {
    _engine: Engine,
    listener: Listener,
    prometheus: Prometheus,
}

impl ServerPair {
    fn new() -> ServerPair {
        let series = data::series();
        let prometheus =
            Prometheus::with_arguments(None, &["--web.enable-remote-write-receiver", FEATURES]);
        remote::Connection::new(prometheus.address()).write(&series);
        let clock = ManualClock::at(Duration::from_millis(NOW_MS as u64));
        let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
        // Match the range semantics of the installed Prometheus, which is version 2.
        let settings = Settings { clock: Arc::new(clock), left_open: false, ..Settings::default() };
        let source = Arc::new(data::memory_source(&series));
        let listener =
            Listener::builder().query(source, settings).bind(&engine, "127.0.0.1:0").unwrap();
        ServerPair { _engine: engine, listener, prometheus }
    }

    /// Returns the address of the listener, and then the address of Prometheus.
    fn addresses(&self) -> [SocketAddr; 2] {
        [self.listener.local_addr(), self.prometheus.address()]
    }

    /// Asserts that both servers respond alike to a GET request. If the endpoint supports POST,
    /// also asserts that the listener responds identically to a POST. Returns the listener's status
    /// and body.
    fn assert_same(&self, path: &str, form: &str) -> (u16, Value) {
        let target = format!("{path}?{form}");
        let [ours, theirs] =
            self.addresses().map(|address| http_request(address, "GET", &target, "", b"").unwrap());
        let response = assert_equivalent(&target, &ours, &theirs);
        let post_endpoints =
            ["query", "query_range", "query_exemplars", "format_query", "series", "labels"];
        if post_endpoints.iter().any(|end| path.ends_with(end)) {
            let posted =
                http_request(self.addresses()[0], "POST", path, FORM_HEADER, form.as_bytes())
                    .unwrap();
            assert_eq!(posted, ours, "POST {target}");
        }
        (ours.0, response)
    }
}

/// Asserts that the responses of the listener (`ours`) and of Prometheus (`theirs`) are equivalent,
/// and returns the listener's body. Each response is a status and a body.
fn assert_equivalent(target: &str, ours: &(u16, String), theirs: &(u16, String)) -> Value {
    assert_eq!(ours.0, theirs.0, "{target}\n{}\n{}", ours.1, theirs.1);
    let [mut ours, mut theirs]: [Value; 2] =
        [&ours.1, &theirs.1].map(|body| serde_json::from_str(body).unwrap());
    for response in [&mut ours, &mut theirs] {
        // Prometheus 2 has no annotations.
        if let Some(response) = response.as_object_mut() {
            response.remove("warnings");
            response.remove("infos");
        }
        // Error messages are worded differently, but must be present.
        if response["status"] == "error" {
            assert!(response["error"].as_str().unwrap().len() > 10, "{response}");
            response["error"] = Value::Null;
        }
        // The order of an instant vector is unspecified.
        if response["data"]["resultType"] == "vector" {
            let all = response["data"]["result"].as_array_mut().unwrap();
            all.sort_by_key(|series| series["metric"].to_string());
        }
    }
    if let Some(difference) = difference(&ours, &theirs, "") {
        panic!("{target}: {difference}");
    }
    ours
}

/// Describes the first difference between two JSON values, ignoring rounding errors. `path` is the
/// position of the values within their responses.
fn difference(ours: &Value, theirs: &Value, path: &str) -> Option<String> {
    let describe_mismatch = || Some(format!("{path}: {ours:.300}, not {theirs:.300}"));
    let is_close = |a: f64, b: f64| (a - b).abs() <= 1e-9 * a.abs().max(b.abs());
    match (ours, theirs) {
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
            let mut pairs = a.iter().zip(b).enumerate();
            pairs.find_map(|(index, (a, b))| difference(a, b, &format!("{path}/{index}")))
        }
        (Value::Object(a), Value::Object(b)) if a.keys().eq(b.keys()) => {
            a.iter().find_map(|(key, a)| difference(a, &b[key], &format!("{path}/{key}")))
        }
        (Value::Number(a), Value::Number(b)) if a.as_f64() == b.as_f64() => None,
        (Value::String(a), Value::String(b)) if a != b => {
            match (a.parse::<f64>(), b.parse::<f64>()) {
                // Accept numbers that differ by a rounding error. Reject equal numbers that are
                // formatted differently, such as `1` and `1.0`.
                (Ok(a), Ok(b)) if a != b && is_close(a, b) => None,
                _ => describe_mismatch(),
            }
        }
        (a, b) if a == b => None,
        _ => describe_mismatch(),
    }
}

fn form(parameters: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| {
        format!("{}={}", percent_encoded(name), percent_encoded(value))
    };
    parameters.iter().map(pair).collect::<Vec<_>>().join("&")
}

#[test]
#[ignore = "needs Prometheus"]
fn query_results_match_prometheus() {
    let servers = ServerPair::new();
    let seconds = |ms: i64| (ms as f64 / 1000.0).to_string();
    let (start, end, now) = (seconds(START_MS), seconds(START_MS + SPAN_MS), seconds(NOW_MS));
    let mut result_count = 0;
    for query in [
        "1",
        "-1e300",
        "1e-7",
        "0/0",
        "1/0",
        "-1/0",
        "\"a text with \\\"quotes\\\", \\\\ and \\n <lines> ü\"",
        "time()",
        "temperature",
        "temperature{room=\"none\"}",
        "constant",
        "constant / 3e7",
        "nothing",
        "irregular",
        "sort_desc(queue_length)",
        "sum by (job) (rate(http_requests_total[5m]))",
        "native_seconds",
        "rate(native_seconds[5m])",
        "histogram_quantile(0.9, native_seconds)",
        "temperature[2m]",
        "native_seconds{job=\"web\"}[1m]",
        "pod_restarts_total",
        "http_requests_total and on (job) build_info",
    ] {
        let instant_form = form(&[("query", query), ("time", &now)]);
        let (status, response) = servers.assert_same("/api/v1/query", &instant_form);
        assert_eq!(status, 200, "{query}");
        result_count += response["data"]["result"].as_array().unwrap().len();
        let range = [("query", query), ("start", &start), ("end", &end), ("step", "1m30s")];
        let (_, response) = servers.assert_same("/api/v1/query_range", &form(&range));
        result_count += response["data"]["result"].as_array().map_or(0, Vec::len);
    }
    assert!(result_count > 100, "too little to compare: {result_count}");
    for time in ["2023-11-14T23:40:00Z", "2023-11-15T01:40:00.5+02:00", &now] {
        let instant_form = [("query", "rare"), ("time", time), ("timeout", "5s")];
        assert_eq!(servers.assert_same("/api/v1/query", &form(&instant_form)).0, 200);
    }
    for step in ["1", "0.5", "1m", "1h1m1s1ms", "2d"] {
        let range = [("query", "temperature"), ("start", &now), ("end", &end), ("step", step)];
        assert_eq!(servers.assert_same("/api/v1/query_range", &form(&range)).0, 200);
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn series_and_labels_match_prometheus() {
    let servers = ServerPair::new();
    for matchers in [
        &["temperature"][..],
        &["{job=\"api\"}"],
        &["{__name__=~\"n.*|rare\"}", "build_info{job!=\"db\"}", "rare"],
        &["nothing"],
        &["irregular"],
    ] {
        let matchers: Vec<_> = matchers.iter().map(|matcher| ("match[]", *matcher)).collect();
        let time_range = [("start", "2023-11-14T00:00:00Z"), ("end", "2023-11-16T00:00:00Z")];
        for form in [form(&matchers), form(&[&matchers[..], &time_range].concat())] {
            for path in [
                "series",
                "labels",
                "label/__name__/values",
                "label/job/values",
                "label/none/values",
            ] {
                assert_eq!(servers.assert_same(&format!("/api/v1/{path}"), &form).0, 200);
            }
        }
    }
    let (_, response) = servers.assert_same("/api/v1/label/__name__/values", "");
    assert!(response["data"].as_array().unwrap().len() > 10, "{response}");
    servers.assert_same("/api/v1/labels", "");
    // Neither server has metadata for these series.
    for form in ["", "limit=3", "metric=temperature", "metric=temperature&limit=0"] {
        assert_eq!(servers.assert_same("/api/v1/metadata", form).0, 200);
    }
    let [ours, theirs] = servers.addresses().map(|address| {
        let (status, body) =
            http_request(address, "GET", "/api/v1/status/buildinfo", "", b"").unwrap();
        assert_eq!(status, 200, "{body}");
        serde_json::from_str::<Value>(&body).unwrap()
    });
    let keys = |response: &Value| {
        response["data"].as_object().unwrap().keys().cloned().collect::<Vec<_>>()
    };
    assert_eq!(keys(&ours), keys(&theirs));
    assert!(theirs["data"]["version"].as_str().unwrap().starts_with("2."), "{theirs}");
    // The listener reports the version of Prometheus whose API it implements.
    assert_eq!(ours["data"]["version"], "3.14.0");
}

#[test]
#[ignore = "needs Prometheus"]
fn formatted_expressions_match_prometheus() {
    let servers = ServerPair::new();
    let long =
        "some_metric_with_a_long_name_total{job=\"a job that has a long name\",code=~\"5..\"}";
    for query in [
        "sum(rate(a[5m]))by(job,code)".to_owned(),
        "a+b*on(x)group_left(y)c".to_owned(),
        format!("sum without (code) (rate({long}[5m]))"),
        format!("topk(5, sum by (code) (rate({long}[5m])))"),
        format!("(rate({long}[5m])) / ignoring (code) group_right () (rate({long}[5m]))"),
        format!("-histogram_quantile(0.9, rate({long}[5m])) > bool 1"),
        format!("max_over_time((rate({long}[5m]))[1h:1m] offset 5m)"),
        format!("label_replace({long}, \"a\", \"$1\", \"b\", \"(.*)\") or {long} @ end()"),
    ] {
        let (_, response) =
            servers.assert_same("/api/v1/format_query", &form(&[("query", &query)]));
        assert!(
            response["data"].as_str().is_some_and(|text| text.len() >= query.len()),
            "{response}"
        );
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn errors_match_prometheus() {
    let servers = ServerPair::new();
    let duplicate_series_query = "label_replace(temperature, \"room\", \"x\", \"\", \"\")";
    // The endpoint, its parameters and the expected status.
    type Case<'a> = (&'a str, &'a [(&'a str, &'a str)], u16);
    let cases: [Case; 38] = [
        ("query", &[], 400),
        ("query", &[("query", "")], 400),
        ("query", &[("query", "sum(")], 400),
        ("query", &[("query", "no_function(up)")], 400),
        ("query", &[("query", "{}")], 400),
        ("query", &[("query", "rate(temperature)")], 400),
        ("query", &[("query", "a{b=~\"(\"}")], 400),
        ("query", &[("query", "1"), ("time", "yesterday")], 400),
        ("query", &[("query", "1"), ("time", "2023-11-14")], 400),
        ("query", &[("query", "1"), ("timeout", "long")], 400),
        ("query", &[("query", duplicate_series_query), ("time", "1700006400")], 422),
        ("query", &[("query", "queue_length + on (job) build_info"), ("time", "1700006400")], 422),
        ("query", &[("query", "temperature"), ("timeout", "0")], 503),
        ("query_range", &[], 400),
        ("query_range", &[("query", "1"), ("start", "1"), ("end", "2")], 400),
        ("query_range", &[("query", "1"), ("start", "1"), ("step", "1")], 400),
        ("query_range", &[("query", "1"), ("end", "1"), ("step", "1")], 400),
        ("query_range", &[("query", "1"), ("start", "2"), ("end", "1"), ("step", "1")], 400),
        ("query_range", &[("query", "1"), ("start", "1"), ("end", "2"), ("step", "0")], 400),
        ("query_range", &[("query", "1"), ("start", "1"), ("end", "2"), ("step", "-1")], 400),
        ("query_range", &[("query", "1"), ("start", "1"), ("end", "2"), ("step", "1x")], 400),
        ("query_range", &[("query", "1"), ("start", "0"), ("end", "11001"), ("step", "1")], 400),
        ("query_range", &[("query", "a[1m]"), ("start", "1"), ("end", "2"), ("step", "1")], 400),
        ("query_range", &[("query", "\"a\""), ("start", "1"), ("end", "2"), ("step", "1")], 400),
        ("query_range", &[("query", "su("), ("start", "1"), ("end", "2"), ("step", "1")], 400),
        ("series", &[], 400),
        ("series", &[("match[]", "")], 400),
        ("series", &[("match[]", "{a=\"\"}")], 400),
        ("series", &[("match[]", "{a=~\".*\"}")], 400),
        ("series", &[("match[]", "sum(a)")], 400),
        ("series", &[("match[]", "(a)")], 400),
        ("series", &[("match[]", "a[5m]")], 400),
        ("series", &[("match[]", "a"), ("start", "x")], 400),
        ("labels", &[("match[]", "{")], 400),
        ("labels", &[("end", "x")], 400),
        ("format_query", &[("query", "sum(")], 400),
        ("query_exemplars", &[("query", "a"), ("start", "2"), ("end", "1")], 400),
        ("metadata", &[("limit", "x")], 400),
    ];
    for (path, parameters, expected) in cases {
        let (status, response) = servers.assert_same(&format!("/api/v1/{path}"), &form(parameters));
        assert_eq!(status, expected, "{path} {parameters:?}: {response}");
        assert_eq!(response["status"], "error");
    }
}

/// Runs `promtool query ARGUMENTS URL REST` against a server. Returns whether the command
/// succeeded, and its sorted output lines.
fn promtool(address: SocketAddr, arguments: &[&str], rest: &[&str]) -> (bool, Vec<String>) {
    let mut command = Command::new("promtool");
    command.arg("query").args(arguments).arg(format!("http://{address}")).args(rest);
    let output = command.output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
    lines.sort();
    (output.status.success(), lines)
}

#[test]
#[ignore = "needs Prometheus"]
fn promtool_output_matches_prometheus() {
    let servers = ServerPair::new();
    let (now, start, end) = (
        (NOW_MS / 1000).to_string(),
        (START_MS / 1000).to_string(),
        (START_MS / 1000 + 600).to_string(),
    );
    let (time, from, to) =
        (format!("--time={now}"), format!("--start={start}"), format!("--end={end}"));
    // The arguments before the URL, the arguments after it, and whether the command succeeds.
    let cases: [(&[&str], &[&str], bool); 7] = [
        (&["instant", &time], &["temperature"], true),
        (&["instant", &time], &["max by (job) (queue_length)"], true),
        (&["instant", &time], &["sum("], false),
        (&["range", &from, &to, "--step=1m"], &["queue_length"], true),
        (&["series", "--match=temperature", "--match=rare", &from, &to], &[], true),
        (&["labels", &from, &to], &["__name__"], true),
        (&["labels", &from, &to], &["room"], true),
    ];
    for (arguments, rest, expected) in cases {
        let [ours, theirs] = servers.addresses().map(|address| promtool(address, arguments, rest));
        assert_eq!(ours, theirs, "{arguments:?} {rest:?}");
        assert_eq!(ours.0, expected, "{arguments:?} {rest:?}");
        assert_eq!(!ours.1.is_empty(), expected, "{arguments:?} {rest:?}");
    }
}

/// Returns the value of `series` in a text exposition.
fn sample_value(exposition: &str, series: &str) -> f64 {
    let line = exposition.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("no {series} in {exposition}")).parse().unwrap()
}

#[test]
#[ignore = "needs Prometheus"]
fn aggregated_statistics_match_prometheus() {
    let servers = ServerPair::new();
    let exposition = |parameters: &str| {
        let path = format!("/metrics/aggregated?{parameters}");
        let (status, exposition) =
            http_request(servers.addresses()[0], "GET", &path, "", b"").unwrap();
        assert_eq!(status, 200, "{exposition}");
        exposition
    };
    // In `query`, `$` stands for the window that ends at the listener's current time.
    let assert_matches_query = |exposition: &str, window: &str, series: &str, query: &str| {
        let query = query.replace('$', &format!("[{window}] @ {}", NOW_MS / 1000));
        let (ours, theirs) =
            (sample_value(exposition, series), servers.prometheus.query(&query).unwrap());
        let is_close = ours == theirs || (ours - theirs).abs() <= 1e-9 * ours.abs();
        assert!(
            is_close || (ours.is_nan() && theirs.is_nan()),
            "{series}: {ours}; {query}: {theirs}"
        );
    };
    for (parameters, window) in [("", "5m"), ("window=1h", "1h"), ("window=90", "90s")] {
        let exposition = exposition(parameters);
        for room in ["kitchen", "hall", "attic"] {
            for (name, function) in [
                ("avg", "avg_over_time("),
                ("min", "min_over_time("),
                ("max", "max_over_time("),
                ("sum", "sum_over_time("),
                ("p50", "quantile_over_time(0.5, "),
                ("p95", "quantile_over_time(0.95, "),
                ("p99", "quantile_over_time(0.99, "),
            ] {
                let series = format!("temperature_{name}{{room=\"{room}\"}}");
                assert_matches_query(
                    &exposition,
                    window,
                    &series,
                    &format!("{function}temperature{{room=\"{room}\"}}$)"),
                );
            }
        }
        // `increase` extrapolates to the edges of the window. That changes neither the mean nor the
        // quantiles, so both can still be compared.
        let native = "native_seconds{job=\"web\"}";
        let increase = format!("increase({native}$)");
        let mean = format!("histogram_sum({increase}) / histogram_count({increase})");
        assert_matches_query(&exposition, window, "native_seconds_avg{job=\"web\"}", &mean);
        for (name, q) in [("p50", 0.5), ("p95", 0.95), ("p99", 0.99)] {
            let quantile = format!("histogram_quantile({q}, {increase})");
            assert_matches_query(
                &exposition,
                window,
                &format!("native_seconds_{name}{{job=\"web\"}}"),
                &quantile,
            );
        }
    }
    let by_job = exposition("by=job");
    assert_matches_query(
        &by_job,
        "5m",
        "queue_length_sum{job=\"api\"}",
        "sum(sum_over_time(queue_length{job=\"api\"}$))",
    );
    assert_matches_query(
        &by_job,
        "5m",
        "queue_length_max{job=\"api\"}",
        "max(max_over_time(queue_length{job=\"api\"}$))",
    );
    assert_matches_query(&by_job, "5m", "temperature_min", "min(min_over_time(temperature$))");
    let counter = "http_requests_total{job=\"db\",instance=\"a\",code=\"500\"}";
    // This computes the increase without extrapolation. The divisor is 1 unless the counter was
    // reset, in which case the formula does not apply and the division by zero fails the test.
    let increase = format!(
        "(max_over_time({counter}$) - min_over_time({counter}$)) / (resets({counter}$) == bool 0)"
    );
    assert_matches_query(
        &exposition("window=2m"),
        "2m",
        "http_requests_total_sum{code=\"500\",instance=\"a\",job=\"db\"}",
        &increase,
    );
    for bad in ["window=0", "window=x", "by=a-b", "time=x", "window=%zz"] {
        let path = format!("/metrics/aggregated?{bad}");
        let (status, body) = http_request(servers.addresses()[0], "GET", &path, "", b"").unwrap();
        assert!(status == 400 && body.contains("bad_data"), "{bad}: {status} {body}");
    }
    // promtool must be able to parse the output. Exit code 3 only reports naming lints.
    let folder = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"));
    let file = folder.join(format!("aggregated-{}", std::process::id()));
    std::fs::write(&file, exposition("")).unwrap();
    let mut command = Command::new("promtool");
    let input = std::fs::File::open(&file).unwrap();
    let output = command.args(["check", "metrics"]).stdin(input).output().unwrap();
    std::fs::remove_file(&file).unwrap();
    assert!(matches!(output.status.code(), Some(0 | 3)), "{output:?}");
}
