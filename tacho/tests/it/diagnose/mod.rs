//! Tests `tacho diagnose` against servers with known series, broken servers and history directories.

pub mod mock;
pub mod proxy;
mod servers;

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics};
use tachometer::{Engine, History, ManualClock, Registry};
use test_support::loopback::{hang, refusing_address};
use test_support::promql::memory::MemorySource;
use test_support::push::fake::{FakeServer, send_text};

use crate::common::command::{has_in_order, output, tacho};
use mock::{Outage, Server, scraped};

/// The start of the data, years before the time at which the tests run.
const START: i64 = 1_700_000_000;

/// Returns the exit code and the JSON result.
pub fn diagnose(arguments: &str) -> (i32, Value) {
    let (output, out, err) = output(tacho(&format!("diagnose --json {arguments}")));
    let result = serde_json::from_str(&out).unwrap_or_else(|_| panic!("{out}{err}"));
    (output.status.code().expect("an exit code"), result)
}

/// Returns each fault as `NODE INSTANCE CAUSE`.
pub fn faults(result: &Value) -> Vec<String> {
    let describe = |fault: &Value| {
        ["node", "instance", "cause"].map(|key| fault[key].as_str().unwrap_or("-")).join(" ")
    };
    result["faults"].as_array().expect("a list").iter().map(describe).collect()
}

fn assert_healthy(arguments: &str, time: i64) {
    let (code, result) = diagnose(arguments);
    let verdict = json!([code, result["status"], result["time"], result["faults"]]);
    assert_eq!(verdict, json!([0, "healthy", time as f64, []]), "{result}");
}

/// Checks that the command cannot tell, in text and in JSON, and that its message has `reason`.
fn assert_unknown(arguments: &str, reason: &str) {
    let (code, result) = diagnose(arguments);
    assert_eq!((code, &result["status"]), (2, &json!("unknown")), "{result}");
    assert!(result["doubts"].to_string().contains(reason), "{result}");
    let (output, out, err) = output(tacho(&format!("diagnose {arguments}")));
    assert_eq!((output.status.code(), &*out), (Some(2), ""));
    assert!(has_in_order(&err, &["could not tell", reason]) && !err.contains("healthy"), "{err}");
}

#[test]
#[ignore = "slow"]
fn a_past_fault_is_found_at_its_time_only() {
    let outage = Outage { nodes: vec![3], during: START + 600..START + 900, is_killed: false };
    let server = Server::at(START + 1_800, scraped(START..START + 1_801, 15, &outage));
    let url = &server.url;
    // Without `--at`, only the server's time finds any series.
    for source in [format!("--prometheus {url}"), format!("--url {url}"), url.clone()] {
        assert_healthy(&source, START + 1_800);
    }
    assert_healthy(&format!("--prometheus {url} --at {}", START + 590), START + 590);

    let arguments = format!("--prometheus {url} --at 2023-11-14T22:25:00Z");
    let (code, result) = diagnose(&arguments);
    assert_eq!(json!([code, result["status"]]), json!([1, "faulty"]), "{result}");
    assert_eq!(faults(&result), ["3 n3 down"]);
    let (output, out, _) = output(tacho(&format!("diagnose {arguments}")));
    assert_eq!(output.status.code(), Some(1));
    let part = |key: &str| result["faults"][0][key].as_str().expect("text");
    assert!(has_in_order(&out, &["faulty at 2023-11-14T22:25:00Z", part("text"), part("advice")]));
}

#[test]
fn a_time_outside_the_data_is_not_healthy() {
    let server = Server::at(START + 600, scraped(START..START + 601, 15, &Outage::default()));
    let at = |time: i64| format!("--prometheus {} --at {time}", server.url);
    assert_unknown(&at(START - 60), "no series of a Raft node");
    // A query at this time would still find the last samples.
    assert_unknown(&at(START + 660), "ends earlier, at 2023-11-14T22:23:20Z");
    let empty = Server::at(START, MemorySource::default());
    assert_unknown(&format!("--prometheus {}", empty.url), "no series of a Raft node");
}

/// Starts a server that tells its time, and sends `status` and `body` for all other queries. Without
/// a body, it does not respond to those.
fn failing_server(status: u16, body: Option<&'static str>) -> proxy::Proxy {
    proxy::Proxy::start(Server::at(START, MemorySource::default()), move |request, response| {
        if !request.contains("query=time") {
            *response = format!("HTTP/1.0 {status} X\r\n\r\n{}", body.unwrap_or_default());
            if body.is_none() {
                hang();
            }
        }
    })
}

#[test]
fn a_failing_server_is_not_healthy() {
    let refusing = refusing_address();
    assert_unknown(&format!("--prometheus {refusing}"), "cannot connect");
    assert_unknown(
        &format!("--prometheus {refusing} --token-file /nowhere/token"),
        "/nowhere/token",
    );
    let no_series = r#"{"status":"success","data":{"resultType":"vector","result":[]}}"#;
    for (status, body, reason) in [
        (200, "<html><title>Grafana</title></html>", "did not send a Prometheus API response"),
        (200, no_series, "did not answer the query time()"),
        (404, "", "does not serve queries"),
        (401, "", "requires credentials"),
    ] {
        let server = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
            send_text(stream, &format!("HTTP/1.0 {status} X\r\n\r\n{body}"));
        });
        assert_unknown(&format!("--prometheus {}", server.address), reason);
    }

    let partial = r#"{"status":"success","warnings":["a store is down"],"data":{"resultType":"vector","result":[]}}"#;
    let error = r#"{"status":"error","errorType":"execution","error":"too many samples"}"#;
    for (status, body, reason) in
        [(200, partial, "partial result"), (422, error, "too many samples")]
    {
        let server = failing_server(status, Some(body));
        assert_unknown(&format!("--prometheus {}", server.address), reason);
    }
    let slow = failing_server(200, None);
    assert_unknown(
        &format!("--prometheus {} --timeout 1s", slow.address),
        "did not respond within 1s",
    );
}

/// Writes the history of node `id` for `seconds`. Its Raft node stops after `running_seconds`.
fn write_history(directory: &Path, id: u8, seconds: u32, running_seconds: u32) {
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry).expect("a registry of its own");
    let condition = RaftConditionMetrics::register(&registry).expect("a registry of its own");
    condition.node_info.at([&id.to_string()]).set(1.0);
    condition.member.set(1.0);
    condition.serving.set(f64::from(id == 1));
    raft.current_leader.set(1.0);
    raft.cluster_size.set(1.0);
    let clock = ManualClock::at(Duration::from_secs(START.unsigned_abs()));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().expect("an engine");
    let _history = History::builder().directory(directory).start(&engine).expect("a history");
    for second in 0..seconds {
        raft.running.set(f64::from(second < running_seconds));
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    assert!(engine.shutdown(Duration::from_secs(60)));
}

#[test]
fn history_directories_are_diagnosed_at_their_end() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    write_history(&folder.path().join("stopped"), 1, 120, 60);
    let (code, result) = diagnose(&path("stopped"));
    assert_eq!((code, faults(&result)), (1, vec!["1 - down".to_owned()]), "{result}");
    assert_healthy(&format!("{} --at {}", path("stopped"), START + 50), START + 50);
    assert_unknown(&format!("{} --at {}", path("stopped"), START + 180), "ends earlier");
    assert_unknown(&format!("{} --at {}", path("stopped"), START - 10), "begins later");
    assert_unknown(&path("missing"), "missing");

    write_history(&folder.path().join("n1"), 1, 120, 120);
    write_history(&folder.path().join("n2"), 2, 60, 60);
    let (code, result) = diagnose(&format!("{} {}", path("n1"), path("n2")));
    assert_ne!(code, 0, "{result}");
    assert!(result["doubts"].to_string().contains("the data of n2 ends earlier"), "{result}");
}
