//! A fleet of nodes that run a `Monitor`, as an application's nodes do.

use std::io::{Read, Write};
use std::time::Duration;

use serde_json::{Value, json};
use tacho::fleet::Fleet;
use tachometer::catalogue::raft::{RaftOperationMetrics, WriteStage};
use tachometer::{Monitor, Registry, StageTimer, Stages};
use test_support::loopback::{wait, wait_for, wait_until};

use super::fixtures::{args, get_json, get_text, wait_for_number};

fn start_node() -> (Monitor, RaftOperationMetrics) {
    let registry = Registry::new();
    let metrics = RaftOperationMetrics::register(&registry).expect("a registry of its own");
    let monitor = Monitor::builder().registry(&registry).listen("127.0.0.1:0").start();
    (monitor.expect("a monitor"), metrics)
}

fn address_of(node: &Monitor) -> std::net::SocketAddr {
    node.listener().expect("a listener").local_addr()
}

#[test]
fn nothing_is_left_out_of_a_node_that_is_scraped_as_text() {
    let (node, metrics) = start_node();
    metrics.write_duration.record(Duration::from_nanos(1_000));
    let address = address_of(&node);
    let as_text = super::server(move |mut stream| {
        let _ = stream.read(&mut [0; 4_096]);
        let (_, text) = get_text(&address, "/metrics");
        let _ = write!(stream, "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\n{text}");
    });
    let targets = [format!("text={as_text}"), format!("json={address}")];
    let fleet = Fleet::start(&args(&targets)).expect("the fleet starts");
    wait_for_number(&fleet, "sum(raft_write_duration_seconds_count)", 2.0);
    wait(|| {
        let all = fleet.sources().status();
        let is_whole = all.iter().all(|one| one.up && one.polls > 2 && one.left_out.is_empty());
        if is_whole { Ok(()) } else { Err(format!("{all:?}")) }
    });
    fleet.stop();
    node.stop();
}

#[test]
#[ignore = "slow"]
fn each_slow_operation_of_a_node_is_listed_once_and_outlives_the_node() {
    let nodes = [start_node(), start_node()];
    let write = |node: usize, id: u64| {
        let RaftOperationMetrics { write_duration, write_stages, .. } = &nodes[node].1;
        let mut timer = StageTimer::start();
        std::thread::sleep(Duration::from_millis(1));
        timer.end_stage(WriteStage::LogWrite);
        Stages::with_timing(write_duration, write_stages).expect("stages").finish(timer, id);
    };
    // This write precedes the fleet.
    write(0, 1);
    let targets = [0, 1].map(|node| format!("n{node}={}", address_of(&nodes[node].0)));
    let fleet = Fleet::start(&args(&targets)).expect("the fleet starts");
    let listed = || {
        let (_, response) = get_json(&fleet, "/api/v1/slowest");
        let mut all = response["data"].as_array().expect("a list").clone();
        all.sort_by_key(|operation| operation["id"].to_string());
        all
    };
    // Each round needs a further request to the node, whose response repeats the earlier writes.
    for (node, id) in [(1, 2), (0, 3), (0, 4)] {
        write(node, id);
        let id = json!(id.to_string());
        wait_until("the write is listed", || listed().iter().any(|write| write["id"] == id));
    }
    let original = wait_for("the node's own entry", || {
        get_json(&address_of(&nodes[1].0), "/api/v1/slowest").1["data"].get(0).cloned()
    });
    for (node, _) in &nodes {
        node.stop();
    }
    wait_for_number(&fleet, "sum(fleet_target_up)", 0.0);

    let all = listed();
    let summary = |write: &Value| json!([write["id"], write["labels"]["instance"]]);
    let expected = json!([["1", "n0"], ["2", "n1"], ["3", "n0"], ["4", "n0"]]);
    assert_eq!(Value::from_iter(all.iter().map(summary)), expected);
    for key in ["metric", "duration", "stages"] {
        assert_eq!(all[1][key], original[key], "{key}");
    }
    let start = |write: &Value| write["start"].as_f64().expect("a time");
    assert!((start(&all[1]) - start(&original)).abs() < 1e-3);
    fleet.stop();
}
