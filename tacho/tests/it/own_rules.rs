//! How `tacho` combines a user's rules and expected latency with the built-in alerts.

use std::fs;

use tachometer::catalogue::raft::RaftMetrics;
use tachometer::{Engine, Listener, Registry};
use test_support::http::client::get;
use test_support::loopback::wait_until;

use crate::common::command::tacho;
use crate::common::process::Process;

const ALL_OFF: &str = "The built-in alerts are off";

/// Calls `test` with the command lines of a run and of a fleet, which both have the Raft bundle.
fn with_each_command(test: impl Fn(&str)) {
    let registry = Registry::new();
    let _raft = RaftMetrics::register(&registry).expect("a registry of its own");
    let engine = Engine::builder().registry(&registry).start().expect("an engine");
    let node = Listener::bind(&engine, "127.0.0.1:0").expect("a port");
    test("raft --clients 1 --rate 10 --log memory --listen 127.0.0.1:0");
    test(&format!("fleet --interval 1s --listen 127.0.0.1:0 --target {}", node.local_addr()));
}

fn rule(name: &str) -> String {
    format!("groups: [{{name: g, rules: [{{alert: {name}, expr: vector(0) > 1}}]}}]")
}

#[test]
#[ignore = "slow"]
fn own_rules_add_to_the_built_in_alerts_unless_those_are_turned_off() {
    with_each_command(|line| {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("rules.yml");
        fs::write(&file, rule("Before")).expect("the file is written");
        let start = |keep: &str| {
            let mut command = tacho(&format!("{line} --rules"));
            command.arg(&file).env("TACHOMETER_RULES_KEEP_BUILT_IN", keep);
            let mut process = Process::spawn(command.env("TACHOMETER_ALERTS_DISK", "0.5"));
            let address = process.wait_for_address();
            (process, address, move |name: &str| get(address, "/api/v1/rules").body.contains(name))
        };

        let (process, address, has_rule) = start("false");
        wait_until("the user's rules", || has_rule("Before") && has_rule("NodeDiskFull"));
        assert!(!has_rule("RaftNoLeader"), "{line}");
        assert!(get(address, "/health").body.contains(ALL_OFF), "{line}");
        drop(process);

        // An empty variable leaves the default.
        let (_process, address, has_rule) = start("");
        wait_until("both rules", || has_rule("Before") && has_rule("RaftNoLeader"));
        fs::write(&file, rule("After")).expect("the file is written");
        wait_until("the reload", || has_rule("After"));
        assert!(has_rule("RaftNoLeader") && !has_rule("Before"), "{line}");
        assert!(!get(address, "/health").body.contains(ALL_OFF), "{line}");
    });
}

#[test]
fn the_health_report_says_that_the_rules_are_off() {
    with_each_command(|line| {
        let mut process = Process::spawn(&mut tacho(&format!("{line} --rules off")));
        let health = get(process.wait_for_address(), "/health").body;
        assert!(health.contains(ALL_OFF), "{line}: {health}");
    });
}

#[test]
fn the_expected_latency_is_configured_and_the_flag_overrides_it() {
    with_each_command(|line| {
        let (flag, seconds) = match line.starts_with("fleet") {
            true => ("--expected-latency 3s", 3),
            false => ("", 2),
        };
        let mut command = tacho(&format!("{line} {flag}"));
        let mut process = Process::spawn(command.env("TACHOMETER_RULES_EXPECTED_LATENCY", "2s"));
        let address = process.wait_for_address();
        let has = |path: &str, text: String| get(address, path).body.contains(&text);
        wait_until("the limit and the series", || {
            has(
                "/api/v1/rules?rule_name%5B%5D=RaftCommitLatencyHigh",
                format!("> {seconds} unless"),
            ) && has("/api/v1/query?query=raft:expected_latency:seconds", format!("\"{seconds}\"]"))
        });
    });
}
