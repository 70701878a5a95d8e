//! Sends the requests that Grafana 12 sends to Prometheus, and checks the responses against the
//! TypeScript types of its data source.

use serde_json::Value;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Engine, History, Listener, ManualClock, Registry, Unit};
use test_support::http::client::{Client, get};

const TYPES: &str = include_str!("types.ts");
/// The time at which the engine's clock starts, in seconds since the Unix epoch.
const START: u64 = 1_700_000_000;
const RULES: &str = "groups: [{name: g, rules: [{record: 'a:b', expr: level, labels: {x: y}}, {alert: High, expr: level > 1}]}]";

/// Returns the directory in which Grafana's type definitions and the TypeScript compiler are
/// installed.
fn types_directory() -> std::path::PathBuf {
    test_support::folders::tool("grafana-prometheus")
}

/// Compiles the TypeScript file `{name}.ts`, and returns the compiler's errors.
///
/// Each of the `responses` is a type name and a JSON body. The file contains [`TYPES`], and then
/// one line per response that declares the body as a constant of that type.
fn type_errors(types_dir: &Path, name: &str, responses: &[(&str, String)]) -> String {
    let mut program = TYPES.to_owned();
    for (index, (type_name, response)) in responses.iter().enumerate() {
        writeln!(program, "export const answer{index}: {type_name} = {response};").unwrap();
    }
    let file = types_dir.join(format!("{name}.ts"));
    std::fs::write(&file, program).unwrap();
    let options = "--noEmit --strict --skipLibCheck --module esnext --moduleResolution bundler";
    let output = Command::new("node")
        .arg(types_dir.join("node_modules/typescript/lib/tsc.js"))
        .args(options.split(' '))
        .arg(&file)
        .current_dir(types_dir)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success() || text.contains("error TS"), "{output:?}");
    text
}

/// Starts a listener with a history, rules and exemplars.
fn listener() -> (Engine, Listener) {
    let registry = Registry::new();
    let level = registry.gauge("level", "A level.").unwrap();
    let done = registry.counter("done_total", "What was done.").unwrap();
    let wait =
        registry.metric("wait_seconds", "A wait.").unit(Unit::Nanoseconds).histogram().unwrap();
    let clock = ManualClock::at(Duration::from_secs(START));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    let file = RuleFile::parse("rules.yml", RULES).unwrap();
    let manager = RuleManager::builder().file(file).start(&engine, &history).unwrap();
    for second in 1..=60 {
        level.set(second as f64);
        done.add(second);
        wait.record_with_exemplar(second * 1_000_000, [7; 16], [9; 8]);
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    let settings = Settings { clock: std::sync::Arc::new(clock), ..Settings::default() };
    let builder = Listener::builder().query(manager.source(), settings).rules(&manager);
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    (engine, listener)
}

fn post(address: SocketAddr, path: &str, form: &str) -> String {
    let mut client = Client::connect(address);
    let content_type = "Content-Type: application/x-www-form-urlencoded";
    let length = form.len();
    client.send(format!(
        "POST {path} HTTP/1.1\r\nHost: t\r\n{content_type}\r\nContent-Length: {length}\r\n\r\n{form}"
    ));
    let response = client.read_response();
    assert_eq!(response.status, 200, "{path} {response:?}");
    response.body
}

#[test]
#[ignore = "needs TypeScript and Grafana's types"]
fn responses_match_the_data_source_types() {
    let types_dir = &types_directory();
    let (_engine, listener) = listener();
    let address = listener.local_addr();
    let (from, now) = (START, START + 60);
    let time_range = format!("start={from}&end={now}");
    let range = format!("{time_range}&step=15");
    // The response type, endpoint and form of each request that Grafana sends by both GET and POST.
    let requests = [
        ("Query", "query", format!("query=done_total&time={now}")),
        ("Query", "query", format!("query=wait_seconds&time={now}&stats=all")),
        ("Query", "query", format!("query=1%2B1&time={now}.5&timeout=5s")),
        ("Query", "query", format!("query=%22text%22&time={now}")),
        ("Query", "query", format!("query=level%5B10s%5D&time={now}&limit=1")),
        ("Query", "query_range", format!("query=rate(done_total%5B30s%5D)&{range}&stats=all")),
        ("Query", "query_range", format!("query=increase(wait_seconds%5B30s%5D)&{range}")),
        ("Query", "query_range", format!("query=%7B__name__!=%22%22%7D&{range}&limit=1")),
        // Grafana probes for exemplars with times in milliseconds. The API reads them as seconds,
        // so they are far in the future.
        ("Exemplars", "query_exemplars", format!("query=test&start={from}000&end={now}000")),
        (
            "Exemplars",
            "query_exemplars",
            format!("query=rate(wait_seconds_bucket%5B1m%5D)&{time_range}"),
        ),
        (
            "Series",
            "series",
            format!("{time_range}&match%5B%5D=%7B__name__!=%22%22%7D&limit=40000"),
        ),
        ("Labels", "labels", format!("{time_range}&limit=40000&match%5B%5D=done_total")),
        ("Labels", "labels", format!("{time_range}&limit=1")),
    ];
    let mut responses = Vec::new();
    for (type_name, path, form) in &requests {
        let path = format!("/api/v1/{path}");
        let posted = post(address, &path, form);
        let response = get(address, &format!("{path}?{form}"));
        // The timings in `stats` vary.
        assert!(form.contains("stats") || response.body == posted, "{path} {response:?} {posted}");
        // Only the query for an unknown metric has an empty result.
        let is_empty = posted.contains("\"data\":[]") || posted.contains("\"result\":[]");
        assert_eq!(is_empty, form.contains("query=test"), "{path} {form} {posted}");
        responses.push((*type_name, posted));
    }
    for (type_name, path) in [
        ("Labels", format!("label/__name__/values?{time_range}&limit=40000")),
        ("Labels", format!("label/U____name__/values?{time_range}")),
        ("Metadata", "metadata".to_owned()),
        ("Metadata", "metadata?metric=done_total&limit=1&limit_per_metric=1".to_owned()),
        ("Rules", "rules".to_owned()),
        ("Rules", "rules?type=alert&exclude_alerts=true&group_limit=1".to_owned()),
        ("BuildInfo", "status/buildinfo".to_owned()),
    ] {
        let response = get(address, &format!("/api/v1/{path}"));
        assert_eq!(response.status, 200, "{path} {response:?}");
        responses.push((type_name, response.body));
    }
    let refused = get(address, "/api/v1/query?query=sum(");
    assert_eq!(refused.status, 400);
    responses.push(("Failure", refused.body));
    assert_eq!(type_errors(types_dir, "answers", &responses), "");

    // Response 9 is that of the second exemplar query.
    let exemplars: Value = serde_json::from_str(&responses[9].1).unwrap();
    let labels = &exemplars["data"][0]["seriesLabels"];
    assert_eq!(labels["__name__"], "wait_seconds_bucket", "{exemplars}");
    let exemplar = &exemplars["data"][0]["exemplars"][0];
    assert_eq!(exemplar["labels"]["trace_id"], "07".repeat(16), "{exemplars}");
}

/// Shows that the type check can fail: each response is rejected for its own defect.
#[test]
#[ignore = "needs TypeScript and Grafana's types"]
fn type_check_rejects_wrong_responses() {
    let types_dir = &types_directory();
    let cases = [
        (
            "Query",
            r#"{"status":"success","data":{"resultType":"vector","result":[{"metric":{},"value":[1,2]}]}}"#,
            "Type 'number' is not assignable to type 'string'",
        ),
        (
            "Metadata",
            r#"{"status":"success","data":{"a":{"type":"counter","help":""}}}"#,
            "does not exist in type 'PromMetricsMetadataItem[]'",
        ),
        (
            "Labels",
            r#"{"status":"success","data":[1]}"#,
            "Type 'number' is not assignable to type 'string'",
        ),
        (
            "BuildInfo",
            r#"{"status":"success","data":{"version":"3.14.0"}}"#,
            "Property 'revision' is missing",
        ),
        (
            "Rules",
            r#"{"status":"success","data":{"groups":[{"name":"g"}]}}"#,
            "Property 'file' is missing",
        ),
    ];
    let responses = cases.map(|(type_name, response, _)| (type_name, response.to_owned()));
    let output = type_errors(types_dir, "wrong", &responses);
    // Each error starts with `wrong.ts(LINE,COLUMN)`, and may continue on further lines.
    let errors: Vec<&str> = output.split("wrong.ts(").skip(1).collect();
    assert_eq!(errors.len(), cases.len(), "{output}");
    let first_line = TYPES.lines().count() + 1;
    for (index, (type_name, _, reason)) in cases.into_iter().enumerate() {
        let error = errors[index];
        assert!(error.starts_with(&format!("{},", first_line + index)), "{type_name}: {output}");
        assert!(error.contains(reason), "{type_name}: {output}");
    }
}
