//! What Grafana 12 asks of a Prometheus, as it asks it, and the answers against the types of its data source, by the TypeScript compiler.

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

const START: u64 = 1_700_000_000;
const RULES: &str = "groups: [{name: g, rules: [{record: 'a:b', expr: level, labels: {x: y}}, {alert: High, expr: level > 1}]}]";

/// The directory with the types and their compiler.
fn place() -> std::path::PathBuf {
    test_support::folders::tool("grafana-prometheus")
}

/// What the compiler has to say about answers, each a constant of its type.
fn complaints(place: &Path, name: &str, answers: &[(&str, String)]) -> String {
    let mut program = include_str!("types.ts").to_owned();
    for (nth, (of, answer)) in answers.iter().enumerate() {
        writeln!(program, "export const answer{nth}: {of} = {answer};").unwrap();
    }
    let file = place.join(format!("{name}.ts"));
    std::fs::write(&file, program).unwrap();
    let options = "--noEmit --strict --skipLibCheck --module esnext --moduleResolution bundler";
    let said = Command::new("node")
        .arg(place.join("node_modules/typescript/lib/tsc.js"))
        .args(options.split(' '))
        .arg(&file)
        .current_dir(place)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&said.stdout).into_owned();
    assert!(said.status.success() || text.contains("error TS"), "{said:?}");
    text
}

/// A process with a history, rules and exemplars.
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
    let kind = "Content-Type: application/x-www-form-urlencoded";
    let length = form.len();
    client.send(format!(
        "POST {path} HTTP/1.1\r\nHost: t\r\n{kind}\r\nContent-Length: {length}\r\n\r\n{form}"
    ));
    let answer = client.answer();
    assert_eq!(answer.status, 200, "{path} {answer:?}");
    answer.body
}

#[test]
#[ignore = "needs TypeScript and Grafana's types"]
fn answers_are_what_the_data_source_reads() {
    let place = &place();
    let (_engine, listener) = listener();
    let address = listener.local_addr();
    let (from, now) = (START, START + 60);
    let between = format!("start={from}&end={now}");
    let range = format!("{between}&step=15");
    // By GET and by POST, as far as Grafana does.
    let both = [
        ("Query", "query", format!("query=done_total&time={now}")),
        ("Query", "query", format!("query=wait_seconds&time={now}&stats=all")),
        ("Query", "query", format!("query=1%2B1&time={now}.5&timeout=5s")),
        ("Query", "query", format!("query=%22text%22&time={now}")),
        ("Query", "query", format!("query=level%5B10s%5D&time={now}&limit=1")),
        ("Query", "query_range", format!("query=rate(done_total%5B30s%5D)&{range}&stats=all")),
        ("Query", "query_range", format!("query=increase(wait_seconds%5B30s%5D)&{range}")),
        ("Query", "query_range", format!("query=%7B__name__!=%22%22%7D&{range}&limit=1")),
        // Whether there are exemplars is asked with milliseconds, which are years from now in seconds.
        ("Exemplars", "query_exemplars", format!("query=test&start={from}000&end={now}000")),
        (
            "Exemplars",
            "query_exemplars",
            format!("query=rate(wait_seconds_bucket%5B1m%5D)&{between}"),
        ),
        ("Series", "series", format!("{between}&match%5B%5D=%7B__name__!=%22%22%7D&limit=40000")),
        ("Labels", "labels", format!("{between}&limit=40000&match%5B%5D=done_total")),
        ("Labels", "labels", format!("{between}&limit=1")),
    ];
    let mut answers = Vec::new();
    for (of, path, form) in &both {
        let path = format!("/api/v1/{path}");
        let posted = post(address, &path, form);
        let answer = get(address, &format!("{path}?{form}"));
        // How long it took differs.
        assert!(form.contains("stats") || answer.body == posted, "{path} {answer:?} {posted}");
        // None is empty, but that of a metric that there is not.
        let is_empty = posted.contains("\"data\":[]") || posted.contains("\"result\":[]");
        assert_eq!(is_empty, form.contains("query=test"), "{path} {form} {posted}");
        answers.push((*of, posted));
    }
    for (of, path) in [
        ("Labels", format!("label/__name__/values?{between}&limit=40000")),
        ("Labels", format!("label/U____name__/values?{between}")),
        ("Metadata", "metadata".to_owned()),
        ("Metadata", "metadata?metric=done_total&limit=1&limit_per_metric=1".to_owned()),
        ("Rules", "rules".to_owned()),
        ("Rules", "rules?type=alert&exclude_alerts=true&group_limit=1".to_owned()),
        ("BuildInfo", "status/buildinfo".to_owned()),
    ] {
        let answer = get(address, &format!("/api/v1/{path}"));
        assert_eq!(answer.status, 200, "{path} {answer:?}");
        answers.push((of, answer.body));
    }
    let refused = get(address, "/api/v1/query?query=sum(");
    assert_eq!(refused.status, 400);
    answers.push(("Failure", refused.body));
    assert_eq!(complaints(place, "answers", &answers), "");

    let exemplars: Value = serde_json::from_str(&answers[9].1).unwrap();
    let labels = &exemplars["data"][0]["seriesLabels"];
    assert_eq!(labels["__name__"], "wait_seconds_bucket", "{exemplars}");
    let one = &exemplars["data"][0]["exemplars"][0];
    assert_eq!(one["labels"]["trace_id"], "07".repeat(16), "{exemplars}");
}

/// The types would notice.
#[test]
#[ignore = "needs TypeScript and Grafana's types"]
fn a_wrong_answer_is_found_out() {
    let place = &place();
    let cases = [
        (
            "Query",
            r#"{"status":"success","data":{"resultType":"vector","result":[{"metric":{},"value":[1,2]}]}}"#,
        ),
        ("Metadata", r#"{"status":"success","data":{"a":{"type":"counter","help":""}}}"#),
        ("Labels", r#"{"status":"success","data":[1]}"#),
        ("BuildInfo", r#"{"status":"success","data":{"version":"3.14.0"}}"#),
        ("Rules", r#"{"status":"success","data":{"groups":[{"name":"g"}]}}"#),
    ];
    let said = complaints(place, "wrong", &cases.map(|(of, answer)| (of, answer.to_owned())));
    for nth in 0..cases.len() {
        assert!(
            said.contains(&format!("answer{nth}"))
                || said.matches("error TS").count() >= cases.len(),
            "{said}"
        );
    }
}
