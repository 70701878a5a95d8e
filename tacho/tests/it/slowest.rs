//! `tacho raft --stall` and `tacho slowest`: a stalled write is listed with its node and stage, in
//! the running process and in `tacho open` after the process was killed.

use std::time::Duration;

use serde_json::Value;
use tachometer::History;
use test_support::loopback::{wait_for, wait_until};

use crate::common::command::{has_in_order, output, tacho};
use crate::common::process::Process;

/// Returns the slowest writes of the process at `url`.
fn slowest(url: &str) -> Vec<Value> {
    let url = format!("{url}/api/v1/slowest?metric=raft_write_duration_seconds&limit=0");
    let text = ureq::get(url).call().expect("a response").body_mut().read_to_string();
    let response: Value = serde_json::from_str(&text.expect("text")).expect("JSON");
    response["data"].as_array().expect("a list").clone()
}

/// Returns the duration of a write or of one of its stages, in seconds.
fn seconds(json: &Value) -> f64 {
    json["duration"].as_f64().expect("a duration")
}

/// Runs `tacho raft` with `flags`, and expects a write that stalled in `stage`.
///
/// A stall takes 300 ms. The threshold is 0.29 s, to allow for the difference between the clock of
/// the stall's timer and the engine's clock.
fn check_stall_is_found(flags: &str, stage: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let (directory, config) = (folder.path().join("history"), folder.path().join("tacho.toml"));
    let text = format!("[history]\ndirectory = {:?}\n", directory.display().to_string());
    std::fs::write(&config, text).expect("a file");
    let mut command = tacho(&format!("raft {flags} --clients 2 --rate 100 --listen 127.0.0.1:0"));
    let mut cluster =
        Process::spawn(command.arg("--folder").arg(folder.path()).arg("--config").arg(&config));
    let url = format!("http://{}", cluster.wait_for_address());

    // Look for a write on any node that the log reports as stalled. On a busy machine, leaders can
    // change and other writes can be slow too.
    let write = wait_for("a stalled write", || {
        let node = |line: String| {
            let (before, _) = line.split_once(", the leader of demo/0, stalls")?;
            Some(before.rsplit(' ').next()?.to_owned())
        };
        let stalled: Vec<_> = cluster.log().into_iter().filter_map(node).collect();
        slowest(&url).into_iter().find(|write| {
            let mut stages = write["stages"].as_array().expect("a list").iter();
            write["labels"]["group"] == "demo/0"
                && stalled.iter().any(|node| write["labels"]["replica"] == **node)
                && stages.any(|item| item["name"] == stage && seconds(item) > 0.29)
        })
    });
    let stages = write["stages"].as_array().expect("a list");
    let names: Vec<_> = stages.iter().map(|item| &item["name"]).collect();
    assert_eq!(names, ["waiting", "log_write", "replication", "apply", "response"]);
    assert!((stages.iter().map(seconds).sum::<f64>() - seconds(&write)).abs() < 1e-9, "{write}");

    let id = write["id"].as_str().expect("a string");
    // Another thread writes the history to disk, so wait for that before killing the process.
    wait_until("the write on disk", || {
        History::builder().directory(&directory).open().is_ok_and(|history| {
            let all = history.slowest(Duration::ZERO, Duration::MAX);
            let duration = |item: &tachometer::SlowOperation| item.duration().as_secs_f64();
            all.iter().any(|item| item.id().to_string() == id && duration(item) > 0.29)
        })
    });
    drop(cluster);

    let mut opened = Process::spawn(tacho("open --listen 127.0.0.1:0").arg(&directory));
    let url = format!("http://{}", opened.wait_for_address());
    assert!(slowest(&url).contains(&write), "{write}");
    let list = |selector| output(tacho(&format!("slowest --limit 0 --url {url} {selector}")));
    let (_, out, err) = list("{group=\"demo/0\"}");
    assert!(has_in_order(&out, &["group=\"demo/0\"", &format!("id {id}\n"), stage]), "{out}{err}");
    assert!(list("{group=\"none\"}").1.starts_with("no operations"));
    let (result, _, err) = list("1+1");
    assert!(!result.status.success() && err.contains("not a series selector"), "{err}");
}

#[test]
fn a_stalled_disk_is_found() {
    check_stall_is_found("--stall disk", "log_write");
}

#[test]
#[ignore = "slow"]
fn a_stalled_log_in_memory_is_found_among_groups() {
    check_stall_is_found("--stall disk --log memory --groups 5", "log_write");
}

#[test]
#[ignore = "slow"]
fn a_stalled_state_machine_is_found_among_groups() {
    check_stall_is_found("--stall apply --log memory --groups 5", "apply");
}
