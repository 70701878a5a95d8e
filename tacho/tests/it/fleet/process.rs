//! `tacho fleet` as a process: its command line, and a configuration that changes while it runs.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use test_support::loopback::wait_until;

use crate::fleet::fixtures::{Listening, Node, TIMEOUT, get_json, get_text, wait_for_number};

/// A `tacho fleet` process, which is killed on drop.
struct Process {
    child: Child,
    address: SocketAddr,
    /// The lines of standard error after the one with the address.
    log: Receiver<String>,
}

impl Process {
    fn start(arguments: &[&str]) -> Process {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
        command.args(["fleet", "--interval", "1s", "--listen", "127.0.0.1:0"]).args(arguments);
        let spawned = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
        let mut child = spawned.expect("the command runs");
        let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
        let first = lines.next().expect("a line").expect("text");
        let authority = first.split("http://").nth(1).and_then(|rest| rest.split('/').next());
        let address = authority.and_then(|authority| authority.parse().ok());
        let address = address.unwrap_or_else(|| panic!("no address was printed: {first}"));
        let (log_tx, log) = mpsc::channel();
        std::thread::spawn(move || {
            lines.map_while(Result::ok).try_for_each(|line| log_tx.send(line))
        });
        Process { child, address, log }
    }

    /// Waits for a line that contains `text`.
    fn wait_for_line(&self, text: &str) {
        let mut seen = Vec::new();
        while !seen.last().is_some_and(|line: &String| line.contains(text)) {
            let line = self.log.recv_timeout(TIMEOUT);
            seen.push(line.unwrap_or_else(|_| panic!("{text:?} is not in {seen:?}")));
        }
    }

    fn signal(&self, signal: libc::c_int) {
        test_support::process::signal(&self.child, signal);
    }
}

impl Listening for Process {
    fn listen_address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn configuration_is_reloaded_until_sigterm() {
    let (one, two, added) = (Node::start(), Node::start(), Node::start());
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("fleet.toml");
    let write = |text: &str| std::fs::write(&file, text).expect("the file is written");
    let source = |node: &Node, labels: &str| {
        let address = node.listener.local_addr();
        format!("[sources.comes]\ntype = \"page\"\nurl = \"http://{address}/metrics\"\n{labels}")
    };
    write("");
    let path = file.to_str().expect("text");
    let targets = [one.target("one"), two.target("two")];
    let mut fleet =
        Process::start(&["--target", &targets[0], "--target", &targets[1], "--config", path]);
    let series = "count(raft_commit_latency_seconds)";
    wait_for_number(&fleet, "sum(fleet_target_up)", 2.0);
    wait_for_number(&fleet, series, 2.0);
    wait_until("the rules of the targets' bundles are loaded", || {
        let rules = get_json(&fleet, "/api/v1/rules").1.to_string();
        ["RaftNoLeader", "FleetTargetDown"].iter().all(|name| rules.contains(name))
    });
    let rules = get_json(&fleet, "/api/v1/rules").1.to_string();
    assert!(!rules.contains("HotStuff"), "rules for unused bundles must not be loaded");
    assert!(get_text(&fleet, "/").1.contains("<html"), "the fleet serves the dashboard");

    // Add a target, change it, break the file, and remove the target.
    write(&source(&added, ""));
    fleet.wait_for_line("3 targets");
    wait_for_number(&fleet, series, 3.0);
    write(&source(&added, "labels = { zone = \"b\" }\n"));
    wait_for_number(&fleet, "count(raft_commit_latency_seconds{zone=\"b\"})", 1.0);
    wait_for_number(&fleet, "up{instance=\"comes\",zone=\"b\"}", 1.0);
    wait_for_number(&fleet, series, 3.0);
    write("[sources.comes\n");
    fleet.wait_for_line("was not applied");
    wait_for_number(&fleet, "fleet_targets", 3.0);
    write("");
    fleet.wait_for_line("2 targets");
    wait_for_number(&fleet, "fleet_targets", 2.0);
    wait_for_number(&fleet, series, 2.0);
    wait_for_number(&fleet, "count(fleet_target_up)", 2.0);

    // A process-wide section is not reloaded.
    write("[formats]\ncreated = false\n");
    fleet.wait_for_line("only after a restart");

    // Stop one of the command line's targets.
    drop(two);
    wait_for_number(&fleet, "fleet_target_up{instance=\"two\"}", 0.0);
    wait_for_number(&fleet, "fleet_target_up{instance=\"one\"}", 1.0);
    fleet.signal(libc::SIGTERM);
    let mut status = None;
    wait_until("the fleet exits", || {
        status = fleet.child.try_wait().expect("the child can be polled");
        status.is_some()
    });
    assert!(status.is_some_and(|status| status.success()), "{status:?}");
}

/// Valid samples are stored as in Prometheus. An invalid line is reported on standard error, in a
/// series and as an alert.
#[test]
fn invalid_lines_are_reported_and_valid_ones_stored() {
    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    let target = format!("pages={}", server.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for mut stream in server.incoming().map_while(Result::ok) {
            let _ = stream.read(&mut [0; 4096]);
            let body = "# TYPE energy_kwh_total counter\nenergy_kwh_total 0.37\nbackup age 5\n";
            let head = "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\n";
            let _ = stream.write_all(format!("{head}{body}").as_bytes());
        }
    });
    let fleet = Process::start(&["--target", &target]);
    fleet.wait_for_line("target pages: line 3: expected a number, found \"age\"");
    wait_for_number(&fleet, "energy_kwh_total", 0.37);
    wait_for_number(&fleet, "tachometer_source_problem{problem=~\"line 3: .*\"}", 1.0);
    wait_until("the alert is there", || {
        let (_, alerts) = get_json(&fleet, "/api/v1/alerts");
        alerts.to_string().contains("pages: line 3: expected a number")
    });
}

#[test]
fn an_invalid_command_line_is_reported() {
    for (line, word) in [
        ("", "--target"),
        ("--target a=127.0.0.1:1 --target a=127.0.0.1:2", "\"a\""),
        ("--target ftp://a", "--target"),
        ("--target 21499", "127.0.0.1:21499"),
        ("--target 127.0.0.1:1 --config /nowhere/fleet.toml", "/nowhere/fleet.toml"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
        command.args(["fleet", "--listen", "127.0.0.1:0"]).args(line.split_whitespace());
        let output = command.output().expect("the command runs");
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && text.contains(word), "{line}: {text}");
        assert!(!text.contains("panicked"), "{line}: {text}");
    }
}
