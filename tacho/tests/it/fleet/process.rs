//! `tacho fleet` as a process: its command line, and a configuration that changes while it runs.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::Command;

use test_support::loopback::wait_until;

use crate::common::command::{output, tacho};
use crate::common::process::Process;
use crate::fleet::fixtures::{Node, get_json, get_text, wait_for_number};

/// Runs `tacho fleet`, and returns the process and its address.
fn start_fleet(arguments: &[&str]) -> (Process, SocketAddr) {
    let mut process =
        Process::spawn(tacho("fleet --interval 1s --listen 127.0.0.1:0").args(arguments));
    let address = process.wait_for_address();
    assert!(process.log()[0].contains(&address.to_string()), "{:?}", process.log());
    (process, address)
}

#[test]
#[ignore = "slow"]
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
    let (mut process, fleet) =
        start_fleet(&["--target", &targets[0], "--target", &targets[1], "--config", path]);
    let node_count = "count(raft_commit_latency_seconds)";
    wait_for_number(&fleet, "sum(fleet_target_up)", 2.0);
    wait_for_number(&fleet, node_count, 2.0);
    wait_until("the rules of the targets' bundles are loaded", || {
        let rules = get_json(&fleet, "/api/v1/rules").1.to_string();
        ["RaftNoLeader", "FleetTargetDown"].iter().all(|name| rules.contains(name))
    });
    let rules = get_json(&fleet, "/api/v1/rules").1.to_string();
    assert!(!rules.contains("HotStuff"), "rules for unused bundles must not be loaded");
    assert!(get_text(&fleet, "/").1.contains("<html"), "the fleet serves the dashboard");

    // Add a target, change it, break the file, and remove the target.
    write(&source(&added, ""));
    process.wait_for_line("3 targets");
    wait_for_number(&fleet, node_count, 3.0);
    write(&source(&added, "labels = { zone = \"b\" }\n"));
    wait_for_number(&fleet, "count(raft_commit_latency_seconds{zone=\"b\"})", 1.0);
    wait_for_number(&fleet, "up{instance=\"comes\",zone=\"b\"}", 1.0);
    wait_for_number(&fleet, node_count, 3.0);
    write("[sources.comes\n");
    process.wait_for_line("was not applied");
    wait_for_number(&fleet, "fleet_targets", 3.0);
    write("");
    process.wait_for_line("2 targets");
    wait_for_number(&fleet, "fleet_targets", 2.0);
    wait_for_number(&fleet, node_count, 2.0);
    wait_for_number(&fleet, "count(fleet_target_up)", 2.0);

    // A process-wide section is not reloaded.
    write("[formats]\ncreated = true\n");
    process.wait_for_line("only after a restart");

    // Stop one of the command line's targets.
    drop(two);
    wait_for_number(&fleet, "fleet_target_up{instance=\"two\"}", 0.0);
    wait_for_number(&fleet, "fleet_target_up{instance=\"one\"}", 1.0);
    let status = process.stop_with(libc::SIGTERM);
    assert!(status.success(), "{status:?}");
}

#[test]
#[ignore = "slow"]
fn a_dead_event_store_is_remembered_after_a_restart() {
    let node = Node::start();
    let target = node.target("store");
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("fleet.toml");
    let directory = folder.path().join("history");
    let text = format!("engine.interval = '2s'\nhistory.directory = '{}'\n", directory.display());
    std::fs::write(&file, text).expect("the file is written");
    let start = |interval: &str| {
        let mut command = tacho(&format!("fleet --listen 127.0.0.1:0 --interval {interval}"));
        let mut process =
            Process::spawn(command.args(["--target", &target, "--config"]).arg(&file));
        let address = process.wait_for_address();
        (process, address)
    };
    let (mut process, fleet) = start("1s");
    wait_for_number(&fleet, "allsource_control_plane_core_health_status", 1.0);
    drop(node);
    wait_for_number(&fleet, "fleet_target_stale", 1.0);
    assert!(process.stop_with(libc::SIGTERM).success());

    // One failed scrape would not make an unknown target stale.
    let (_process, fleet) = start("10m");
    wait_until("the target is stale", || {
        get_text(&fleet, "/metrics").1.contains("fleet_target_stale{instance=\"store\"} 1")
    });
    wait_until("it is an event store", || {
        get_json(&fleet, "/api/v1/dashboard/overview").1["health"]["status"] == "unhealthy"
    });
}

/// The configuration is a named pipe that is written once. If the fleet opened it a second time at
/// startup, the fleet would block, because the pipe has no writer any more.
#[test]
fn configuration_is_loaded_once_at_startup() {
    let folder = tempfile::tempdir().expect("a folder");
    let pipe = folder.path().join("fleet.toml");
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo runs").success());
    let node = Node::start();
    let address = node.listener.local_addr();
    let text = format!("[sources.one]\ntype = 'page'\nurl = 'http://{address}/metrics'\n");
    let path = pipe.to_str().expect("text").to_owned();
    std::thread::spawn(move || std::fs::write(pipe, text));
    let (_process, fleet) = start_fleet(&["--config", &path]);
    wait_for_number(&fleet, "sum(fleet_target_up)", 1.0);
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
    let (mut process, fleet) = start_fleet(&["--target", &target]);
    process.wait_for_line("target pages: line 3: expected a number, found \"age\"");
    wait_for_number(&fleet, "energy_kwh_total", 0.37);
    wait_for_number(&fleet, "tachometer_source_problem{problem=\"line 3 is invalid\"}", 1.0);
    wait_until("the alert is there", || {
        let (_, alerts) = get_json(&fleet, "/api/v1/alerts");
        alerts.to_string().contains("pages: line 3 is invalid")
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
#[ignore = "slow"]
fn more_targets_are_scraped_than_the_soft_limit_on_open_files_allows() {
    // The fleet keeps a connection to each node open.
    let nodes: Vec<_> = (0..20).map(|_| Node::start()).collect();
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -Sn 20; exec \"$@\"", "sh", env!("CARGO_BIN_EXE_tacho")]);
    command.args(["fleet", "--listen", "127.0.0.1:0"]);
    for (index, node) in nodes.iter().enumerate() {
        command.arg("--target").arg(node.target(&format!("n{index}")));
    }
    let mut process = Process::spawn(&mut command);
    wait_for_number(&process.wait_for_address(), "sum(up)", 20.0);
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
        let (output, _, text) = output(tacho(&format!("fleet --listen 127.0.0.1:0 {line}")));
        assert!(!output.status.success() && text.contains(word), "{line}: {text}");
        assert!(!text.contains("panicked"), "{line}: {text}");
    }
}

#[test]
fn an_invalid_configuration_is_read_once_and_reported_once() {
    let folder = tempfile::tempdir().expect("a folder");
    let pipe = folder.path().join("fleet.toml");
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo runs").success());
    for (text, problem) in [
        ("peaks.window = '0s'", "`peaks.window`"),
        ("rules.files = ['missing.yml']", "missing.yml cannot be read"),
        ("history.directory = 'fleet.toml/history'", "cannot create the directory"),
    ] {
        let pipe = pipe.clone();
        std::thread::spawn(move || std::fs::write(pipe, text));
        let mut command = tacho("fleet --listen off --config fleet.toml");
        command.current_dir(folder.path());
        let (output, _, log) = output(command);
        assert!(!output.status.success() && log.matches(problem).count() == 1, "{text}: {log}");
    }
}
