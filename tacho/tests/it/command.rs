//! The `tacho` command as a user runs it.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use test_support::loopback::{free_address, wait_for, wait_until};

use crate::common::command::{has_in_order, output, output_until, tacho};
use crate::common::process::Process;
use crate::common::scrape::{ScrapeResponse, get};

fn is_empty(folder: &Path) -> bool {
    std::fs::read_dir(folder).expect("the folder can be read").next().is_none()
}

#[test]
fn a_run_ends_with_a_summary_and_leaves_nothing_behind() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = tacho("raft --clients 8 --for 1200ms --listen off --folder");
    command.arg(folder.path());
    let (output, out, err) = output(command);
    assert!(output.status.success(), "{err}");
    assert!(out.contains("8 clients, log on disk, with metrics"), "{out}");
    assert!(is_empty(folder.path()));
}

#[test]
#[ignore = "slow"]
fn the_summary_can_be_json() {
    let line = "--clients 8 --log memory --for 90s --listen off --json --no-metrics";
    let (output, out, err) = output_until(&mut tacho(line), |err| estimate_writes(err) > 0);
    assert!(output.status.success(), "{err}");
    let summary: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!(summary["metrics"], false);
    assert!(summary["acknowledged"].as_u64().is_some_and(|writes| writes > 0), "{out}");
}

/// Estimates the number of writes so far, by adding up the rates in the progress lines. Each line
/// covers about a second.
fn estimate_writes(progress: &str) -> u64 {
    let rate = |line: &str| -> Option<u64> {
        let (before, _) = line.split_once(" writes/s")?;
        before.split_whitespace().next_back()?.replace(',', "").parse().ok()
    };
    progress.lines().filter_map(rate).sum()
}

#[test]
#[ignore = "slow"]
fn a_measured_run_has_figures_in_its_summary() {
    let line = "--clients 8 --log memory --for 90s --listen off --json";
    let started_at = std::time::Instant::now();
    // Use a long timeout, so that a stalled machine does not cause an incomplete snapshot.
    let (output, out, err) =
        output_until(tacho(line).env("TACHOMETER_ENGINE_CUT_TIMEOUT", "60s"), |err| {
            err.contains("commit p99") && estimate_writes(err) >= 3_000
        });
    let run_time = started_at.elapsed();
    assert!(output.status.success(), "{err}");
    let summary: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    let rows = summary["distributions"].as_array().expect("rows");
    let row = |name: &str| rows.iter().find(|row| row["name"] == name).expect(name);
    let commit = row("proposal to commit, sampled");
    assert_eq!(commit["unit"], "seconds");
    // By default every commit and every append-entries request is timed.
    assert_eq!(
        (&commit["one_in"], &row("append_entries call, sampled")["one_in"]),
        (&1.into(), &1.into())
    );
    // Every write is timed, but the counts match only roughly: a retried proposal can commit twice.
    let acknowledged = summary["acknowledged"].as_f64().expect("a number");
    let ratio = commit["count"].as_f64().expect("a number") / acknowledged;
    assert!((0.7..1.4).contains(&ratio), "{ratio} of {out}");
    let [p50, p99, max] = ["p50", "p99", "max"].map(|name| commit[name].as_f64().expect(name));
    assert!(0.0 < p50 && p50 <= p99 && p99 <= max && max < run_time.as_secs_f64(), "{commit}");
    for name in ["client write", "apply", "log append", "append_entries call"] {
        let name = format!("{name}, sampled");
        assert!(row(&name)["count"].as_u64() > Some(0), "{out}");
    }
    let facts = summary["engine"].as_array().expect("facts");
    let fact = |name| facts.iter().find(|fact| fact["name"] == name).expect(name)["value"].clone();
    assert_eq!((fact("incomplete cuts"), fact("overflow records")), ("0".into(), "0".into()));
}

#[test]
fn metrics_are_served_during_a_run() {
    let line = format!("--clients 8 --log memory --for 90s --listen {}", free_address());
    let mut run = Process::spawn(&mut tacho(&line));
    let address = run.find_line("the listener", parse_listen_address);
    // The listener starts before the cluster, so poll until there is a commit.
    let is_filled =
        |scraped: &ScrapeResponse| scraped.sum("raft_commit_latency_seconds_count") > 0.0;
    let scraped = wait_for("a commit", || Some(ScrapeResponse::fetch(address)).filter(is_filled));
    scraped.assert_histograms_are_consistent();
    assert!(ScrapeResponse::fetch(address).sum("tachometer_generations_total") > 0.0);
    assert!(run.stop_with(libc::SIGINT).success());
    assert!(TcpStream::connect(address).is_err());
}

/// Parses the address from the line that announces the listener.
fn parse_listen_address(line: &str) -> Option<SocketAddr> {
    let address = line.strip_prefix("metrics at http://")?.strip_suffix("/metrics")?;
    Some(address.parse().expect("an address"))
}

#[test]
#[ignore = "slow"]
fn rules_fire_and_resolve_while_a_follower_is_cut_off() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rules.yml");
    let rules = "groups: [{name: test, rules: [{alert: Lonely, \
                 expr: raft_current_leader < 0 and raft_running == 1, labels: {severity: page}}]}]";
    std::fs::write(&file, rules).expect("the file is written");
    let line = "--clients 8 --rate 200 --log memory --for 90s --isolate-follower 2500ms \
                --listen off --json --rules";
    // After a pause of the machine, nodes that were not cut off can be without a leader too.
    let recovered_node = |err: &str| {
        (1..=3).find(|node| {
            let alert = |state| format!("{state}: Lonely{{group=\"demo/0\",replica=\"{node}\"");
            let cut_off = format!("node {node}, a follower, was cut off");
            has_in_order(err, &[&cut_off, &alert("firing"), &alert("resolved")])
        })
    };
    let mut command = tacho(line);
    command.arg(&file).env("TACHOMETER_RULES_KEEP_BUILT_IN", "false");
    let (output, out, err) = output_until(&mut command, |err| recovered_node(err).is_some());
    assert!(output.status.success(), "{err}");
    let summary: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    let events = summary["events"].as_array().expect("events");
    // Returns the index of the first matching event at or after `from`. Panics if there is none.
    let find_event = |from: usize, predicate: &dyn Fn(&serde_json::Value) -> bool| {
        let found = events.iter().skip(from).position(predicate);
        from + found.unwrap_or_else(|| panic!("{out}"))
    };
    let node = recovered_node(&err).expect("a node");
    let isolated =
        find_event(0, &|event| event["event"] == "follower_isolated" && event["node"] == node);
    let alert = |event: &serde_json::Value, state: &str| {
        let replica_label = format!("replica=\"{node}\"");
        let labels = event["labels"].as_str().unwrap_or_default();
        event["event"] == "alert" && event["state"] == state && labels.contains(&replica_label)
    };
    // Search from the isolation, because the alert may also have fired before the first election.
    let firing = find_event(isolated, &|event| alert(event, "firing"));
    find_event(firing, &|event| alert(event, "resolved"));
    assert_eq!(
        (&events[firing]["name"], &events[firing]["severity"]),
        (&"Lonely".into(), &"page".into())
    );
    assert!(
        err.contains("alert firing: Lonely{") && err.contains("alert resolved: Lonely{"),
        "{err}"
    );
}

#[test]
#[ignore = "slow"]
fn a_running_cluster_serves_queries() {
    let line = "--clients 8 --log memory --for 90s --listen 127.0.0.1:0";
    let mut run = Process::spawn(&mut tacho(line));
    let address = run.find_line("the listener", parse_listen_address);
    let query = |expression: &str| {
        let mut command = tacho(&format!("query --url http://{address} --json"));
        command.arg(expression);
        let (output, out, err) = output(command);
        assert!(output.status.success(), "{err}");
        serde_json::from_str::<serde_json::Value>(&out).expect("JSON").to_string()
    };
    // Wait for the first evaluation of this recording rule, which gives one series per node.
    wait_until("the recorded series", || {
        query("count(raft:leader_changes:increase5m)").contains("\"3\"")
    });
    assert!(query("sum(raft_running)").contains("\"3\""));
    let fetch = |path: &str| get(address, path).expect("the listener is running");
    assert!(fetch("/api/v1/rules").1.contains("RaftNoLeader"));
    assert!(fetch("/api/v1/alerts").1.contains("\"alerts\":"));
    // Retry, because an election or a late snapshot makes the cluster unhealthy for a moment.
    // The component appears with the first report after an evaluation of the rules.
    wait_until("a healthy component for consensus", || {
        let (status, health) = fetch("/health");
        status == 200 && health.contains("\"consensus\"")
    });
    assert!(run.stop_with(libc::SIGINT).success());
}

#[test]
fn an_invalid_rule_file_is_reported() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rules.yml");
    std::fs::write(&file, "groups:\n- name: x\n  rules:\n  - alert: A\n")
        .expect("the file is written");
    let mut command = tacho("--listen off --rules");
    command.arg(&file);
    let (output, _, err) = output(command);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        err.contains("rules.yml") && err.contains("expr") && !err.contains("panicked"),
        "{err}"
    );
}

#[test]
#[ignore = "slow"]
fn without_metrics_nothing_is_served() {
    let address = free_address();
    let line = format!("--clients 8 --log memory --for 90s --no-metrics --listen {address}");
    let mut run = Process::spawn(&mut tacho(&line));
    let line = run.wait_for_line("writes/s");
    assert!(!line.contains("commit p99"), "{line}");
    assert!(TcpStream::connect(address).is_err());
    assert!(run.stop_with(libc::SIGINT).success());
}

#[test]
#[ignore = "slow"]
fn an_interrupt_ends_a_run_cleanly() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = tacho("--clients 8 --for 90s --listen off --folder");
    let (output, out, err) = output_until(command.arg(folder.path()), |err| {
        err.matches("writes/s  leader").count() >= 2
    });
    assert!(output.status.success(), "{err}");
    assert!(out.contains("writes acknowledged"), "{out}");
    assert!(is_empty(folder.path()));
}

#[test]
fn a_busy_port_fails_at_startup() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("its address");
    let (output, _, err) = output(tacho(&format!("--listen {address}")));
    assert_eq!(output.status.code(), Some(1));
    assert!(err.contains(&address.to_string()) && err.contains("--listen off"), "{err}");
    assert!(!err.contains("panicked") && !err.contains("backtrace"), "{err}");
}

#[test]
fn an_unusable_folder_is_reported() {
    let (output, _, err) = output(tacho("--listen off --folder /nowhere/at/all"));
    assert_eq!(output.status.code(), Some(1));
    assert!(err.contains("/nowhere/at/all") && err.contains("--folder"), "{err}");
}

#[test]
fn the_help_fits_one_screen_and_raft_lists_its_own_flags() {
    for line in ["--help", "-h", "help"] {
        let (_, help, _) = output(tacho(line));
        // The shell's prompt takes the last of 24 lines.
        assert!(help.lines().count() < 24, "{help}");
        assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
        assert!(help.contains("\n  raft ") && help.contains("\n  config "), "{help}");
    }
    let (_, help, _) = output(tacho("raft --help"));
    assert!(help.contains("--clients <N>") && help.contains("--stall <WHAT>"), "{help}");
    // Errors still name the flags that the help leaves out.
    for (line, flag) in [("--rounds 2", "--compare"), ("--client 2", "--clients")] {
        let (_, _, err) = output(tacho(line));
        assert!(err.contains(flag), "{err}");
    }
}

#[test]
fn an_invalid_flag_is_reported() {
    let (output, _, err) = output(tacho("--clients many"));
    assert_eq!(output.status.code(), Some(2));
    assert!(err.contains("--clients"), "{err}");
}

#[test]
#[ignore = "slow"]
fn a_configuration_is_checked_printed_and_used() {
    let (output, example, err) = output(tacho("config example"));
    assert!(output.status.success(), "{err}");
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("engine.toml");
    let with_file = |line: &str| {
        let mut command = tacho(line);
        command.arg(&file);
        command
    };
    std::fs::write(&file, &example).expect("the file is written");
    let (output, out, err) = self::output(with_file("config check"));
    assert!(output.status.success() && out.contains("engine.toml is valid"), "{out}{err}");

    std::fs::write(&file, "[engine]\nintervall = \"1s\"\n").expect("the file is written");
    let (output, _, err) = self::output(with_file("config check"));
    assert!(!output.status.success());
    assert!(err.contains("engine.toml, line 2, column 1: unknown field `intervall`"), "{err}");

    std::fs::write(&file, "[canary.a]\ncommand = ['/bin/echo -p hunter2']")
        .expect("the file is written");
    let (output, _, err) = self::output(with_file("config check"));
    assert!(!output.status.success() && err.contains("/bin/echo… cannot be run"), "{err}");

    let settings = "[engine]\ninterval = \"1h\"\n[listener]\nenabled = false\n";
    std::fs::write(&file, settings).expect("the file is written");
    let line = "raft --clients 8 --log memory --for 1500ms --json --config";
    let (output, out, err) = self::output(with_file(line));
    assert!(output.status.success(), "{err}");
    assert!(!err.contains("metrics at"), "{err}");
    let summary: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    let facts = summary["engine"].as_array().expect("facts");
    // A cut is the step in which the engine collects the values for a snapshot.
    let cuts = facts.iter().find(|fact| fact["name"] == "cuts").expect("cuts");
    assert_eq!(cuts["value"], "0", "the default interval would have caused a cut");
}
