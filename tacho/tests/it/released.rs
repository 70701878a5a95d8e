//! The histories and archives of each release still open: see `tests/released/README.md`. A release
//! is named by its commit hash, such as `018ab02`.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};

use serde_json::Value;

use crate::common::command::{output, tacho};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/released");

/// `readers/incident.rs` in `tests/released` describes the history.
#[test]
fn an_incident_recorded_by_01cf7474_is_diagnosed() {
    let history = format!("{RELEASED}/01cf7474/data/incident/history");
    let (result, out, err) = output(tacho("diagnose --json").arg(history));
    assert_eq!(result.status.code(), Some(1), "{out}{err}");
    let report: Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!(report["status"], "faulty", "{out}");
    assert_eq!(report["replicas"], 3, "{out}");
    assert_eq!(report["groups"], 1, "{out}");
    assert_eq!(report["faults"][0]["node"], "1", "{out}");
    assert_eq!(report["faults"][0]["cause"], "disk", "{out}");
}

/// `readers/unserved.rs` in `tests/released` describes the history.
#[test]
fn failed_requests_recorded_by_f51e27e1_are_a_fault() {
    let history = format!("{RELEASED}/f51e27e1/data/unserved/history");
    let (result, out, err) = output(tacho("diagnose --json").arg(history));
    assert_eq!(result.status.code(), Some(1), "{out}{err}");
    let report: Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!(report["status"], "faulty", "{out}");
}

/// A child process that is killed on drop.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // An error means that the child has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn an_archive_packed_by_018ab02_opens() {
    assert_archive_opens("018ab02");
}

#[test]
fn an_archive_packed_by_7362652c_opens() {
    assert_archive_opens("7362652c");
}

#[test]
fn an_archive_packed_by_8fec224c_opens() {
    assert_archive_opens("8fec224c");
}

#[test]
fn an_archive_packed_by_041370af_opens() {
    assert_archive_opens("041370af");
}

#[test]
fn an_archive_packed_by_01cf7474_opens() {
    assert_archive_opens("01cf7474");
}

#[test]
fn an_archive_packed_by_f51e27e1_opens() {
    assert_archive_opens("f51e27e1");
}

#[test]
fn an_archive_packed_by_c2d01f54_opens() {
    assert_archive_opens("c2d01f54");
}

#[test]
fn an_archive_packed_by_90aa8470_opens() {
    assert_archive_opens("90aa8470");
}

#[test]
fn an_archive_packed_by_1dbe49791_opens() {
    assert_archive_opens("1dbe49791");
}

/// Opens the archive that `release` packed, and queries it. `readers/files.rs` in `tests/released`
/// describes its contents.
fn assert_archive_opens(release: &str) {
    let mut command = tacho("open --listen 127.0.0.1:0 --rules off");
    command.arg(format!("{RELEASED}/{release}/data/history.tar.gz"));
    let mut open = KillOnDrop(command.stderr(Stdio::piped()).spawn().expect("tacho starts"));
    let mut lines = BufReader::new(open.0.stderr.take().expect("a pipe")).lines();
    let mut log = String::new();
    let url = loop {
        let line = lines.next().unwrap_or_else(|| panic!("tacho exited:\n{log}")).expect("text");
        if let Some(start) = line.find("http://") {
            break line[start..].trim_end_matches('/').to_owned();
        }
        log += &format!("{line}\n");
    };

    let value = |query: &str, second: u64| {
        let request = ureq::get(format!("{url}/api/v1/query")).query("query", query);
        let response = request.query("time", (1_700_000_000 + second).to_string()).call();
        let body = response.expect("a response").body_mut().read_to_string().expect("text");
        let body: Value = serde_json::from_str(&body).expect("JSON");
        body["data"]["result"][0]["value"][1].clone()
    };
    // Three processes wrote the history in turn. Their last snapshots were taken 90, 7,510 and
    // 7,645 seconds after the Unix time 1,700,000,000.
    assert_eq!(value("level{node='n1'}", 90), "900");
    assert_eq!(value("level{node='n1'}", 7_510), "3100");
    assert_eq!(value("level{node='n1'}", 7_645), "450");
    assert_eq!(value("work_total", 7_645), "1035");
    assert_eq!(value("histogram_count(commit_latency_seconds)", 7_645), "1035");
    assert_eq!(value("sent_bytes_total{peer='always'}", 7_645), "4500");
}
