//! Tests `tacho open` on the history directories of killed, stopped and running processes.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::common::command::{output, tacho};
use crate::common::process::Process;
use serde_json::Value;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::config::Config;
use tachometer::health::{CheckOutcome, Health};
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{
    Engine, History, ManualClock, Monitor, MonitorBuilder, Registry, Snapshot, group,
};
use test_support::loopback::wait_until;
use test_support::run_isolated;

/// Like the built-in rule of the same name, but it fires after one second instead of eight. It
/// keeps firing, so that the process can be killed even after the follower has reconnected.
const SILENT_FOLLOWER_RULE: &str = "
groups:
- name: raft
  rules:
  - alert: RaftFollowerSilent
    expr: timestamp(raft_follower_last_heartbeat_timestamp_seconds)
      - (raft_follower_last_heartbeat_timestamp_seconds > 0) > 1
    keep_firing_for: 1h
";

/// Runs a cluster with an isolated follower, and kills it once the alert for that follower is on
/// disk.
fn run_and_kill_cluster(folder: &Path) {
    let directory = folder.join("node");
    let config = folder.join("tacho.toml");
    let text = format!("[history]\ndirectory = {:?}\n", directory.display().to_string());
    std::fs::write(&config, text).expect("a file");
    let rules = folder.join("rules.yml");
    std::fs::write(&rules, SILENT_FOLLOWER_RULE).expect("a file");
    let line = "raft --log memory --rate 200 --isolate-follower 3s --listen 127.0.0.1:0 --config";
    let mut cluster = Process::spawn(tacho(line).arg(&config).arg("--rules").arg(&rules));
    cluster.wait_for_line("alert firing: RaftFollowerSilent");
    // Another thread writes the history to disk, and may lag behind the alert.
    wait_until("the alert on disk", || {
        let firing = [("alertname", "RaftFollowerSilent"), ("alertstate", "firing")];
        let history = History::builder().directory(&directory).open();
        history
            .and_then(|history| history.window("ALERTS", &firing, Duration::from_secs(60)))
            .is_ok()
    });
    cluster.stop_with(libc::SIGKILL);
}

/// Runs `tacho open`, and returns the process, its URL and its startup message.
fn start_open(arguments: &[&str]) -> (Process, String, String) {
    let mut open = Process::spawn(tacho("open --listen 127.0.0.1:0").args(arguments));
    let url = format!("http://{}", open.wait_for_address());
    let message = open.log().into_iter().take_while(|line| !line.contains(&url)).collect();
    (open, url, message)
}

fn get(url: &str) -> Value {
    let text = ureq::get(url).call().expect("a response").body_mut().read_to_string();
    serde_json::from_str(&text.expect("text")).expect("JSON")
}

fn health(url: &str) -> Value {
    let request = ureq::get(format!("{url}/health")).config().http_status_as_error(false).build();
    let text = request.call().expect("a response").body_mut().read_to_string().expect("text");
    serde_json::from_str(&text).expect("JSON")
}

fn alerts(url: &str) -> Vec<Value> {
    get(&format!("{url}/api/v1/alerts"))["data"]["alerts"].as_array().expect("a list").clone()
}

fn values(url: &str, query: &str) -> Vec<Value> {
    let found = get(&format!("{url}/api/v1/query?query={query}"));
    found["data"]["result"].as_array().expect("a vector").clone()
}

#[test]
#[ignore = "slow"]
fn a_killed_cluster_opens_with_its_last_state() {
    let folder = tempfile::tempdir().expect("a folder");
    run_and_kill_cluster(folder.path());
    let node = folder.path().join("node").display().to_string();
    let (_open, url, message) = start_open(&[&node]);
    assert!(message.starts_with("node: ") && message.contains(" series, "), "{message}");
    assert_eq!(values(&url, "raft_current_term").len(), 3);
    let alerts = alerts(&url);
    let silent = alerts.iter().find(|alert| alert["labels"]["alertname"] == "RaftFollowerSilent");
    assert_eq!(silent.expect("the alert is stored")["state"], "firing");
    assert_eq!(get(&format!("{url}/api/v1/bundles"))["data"][0]["id"], "raft");

    // Pack the directory, and open both the directory and the archive together.
    let packed = folder.path().join("node.tar.gz").display().to_string();
    let (_, out, err) = output(tacho("artifact pack").args([&node, &packed]));
    assert!(out.contains("tacho open") && err.is_empty(), "{out}{err}");
    let (_open, url, _) = start_open(&[&node, &format!("copy={packed}")]);
    let both = values(&url, "raft_current_term");
    let count_of =
        |name: &str| both.iter().filter(|series| series["metric"]["instance"] == name).count();
    assert_eq!((both.len(), count_of("node"), count_of("copy")), (6, 3, 3));
    let sum_of_copy = values(&url, "sum(raft_current_term{instance=~%22c.*%22})");
    assert_eq!(sum_of_copy.len(), 1);
}

#[test]
fn a_thread_that_delayed_snapshots_is_named() {
    // A thread below holds a `group()` guard, which makes snapshots wait for it. Use a separate
    // process, because the guard would also delay the snapshots of other tests' engines, some of
    // which have a long timeout.
    run_isolated(|| {
        let folder = tempfile::tempdir().expect("a folder");
        let engine =
            Engine::builder().registry(&Registry::new()).interval(Duration::from_millis(100));
        let engine = engine.start().expect("an engine");
        let history =
            History::builder().directory(folder.path()).start(&engine).expect("a history");
        let directory = folder.path().display().to_string();
        let assert_names_thread = |is_named: bool| {
            // The process is still running, but a dead process would leave the same directory.
            history.sync(Duration::from_secs(60)).expect("the file is written");
            let (_open, _, message) = start_open(&[&directory]);
            assert_eq!(
                message.contains("thread \"applier\" was inside an update or a group"),
                is_named,
                "{message}"
            );
        };
        // This gauge shows for how long a thread has been delaying snapshots.
        let straggler_seconds =
            |now: &Snapshot| now.gauge("tachometer_straggler_seconds").unwrap_or(f64::NAN);
        let wait = |condition: &dyn Fn(f64) -> bool| {
            let found =
                engine.wait_for(Duration::from_secs(60), |now| condition(straggler_seconds(now)));
            found.expect("the engine keeps taking snapshots");
        };
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let applier = std::thread::Builder::new().name("applier".to_owned()).spawn(move || {
            let _group = group();
            let _ = ended.recv();
        });
        wait(&|seconds| seconds > 0.5);
        assert_names_thread(true);
        drop(end);
        applier.expect("a thread").join().expect("no panic");
        wait(&|seconds| seconds == 0.0);
        assert_names_thread(false);
    });
}

#[test]
fn paths_without_a_history_are_rejected() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().display().to_string();
    let (ended, _, err) = output(tacho("open").arg(&path));
    assert!(!ended.status.success() && err.contains("contains no history"), "{err}");
    let file = folder.path().join("notes.txt");
    std::fs::write(&file, "not packed").expect("a file");
    let (_, _, err) = output(tacho("open").arg(&file));
    assert!(err.contains("tacho artifact pack"), "{err}");
    let (_, _, err) = output(tacho("artifact pack").args([&path, &format!("{path}/x.tar.gz")]));
    assert!(err.contains("has no history"), "{err}");
}

/// Writes the history of a service that runs for `seconds`, and dies while an alert is firing. The
/// service has its own rule and metrics.
fn write_dead_service(folder: &Path, seconds: u64) {
    let registry = Registry::new();
    let slow = registry.gauge("kv_wait_seconds", "How long clients wait.").expect("a gauge");
    registry.counter("kv_requests_total", "Requests.").expect("a counter").add(7);
    let clock = ManualClock::at(Duration::from_secs(START));
    let engine = Engine::builder().registry(&registry).label("service", "kv").manual(&clock);
    let engine = engine.own_metrics(true).start().expect("an engine");
    let history = History::builder().directory(folder).start(&engine).expect("a history");
    let health = Health::builder().start(&engine).expect("its health");
    let rules = RuleManager::builder().file(RuleFile::parse("kv.yml", RULES).expect("a rule"));
    let rules = rules.observer(Arc::new(health)).start(&engine, &history).expect("its rules");
    slow.set(1.0);
    for _ in 0..seconds {
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    assert_eq!(rules.read(|rules| rules.count(AlertState::Firing)), 1);
    history.sync(Duration::from_secs(60)).expect("the file is written");
}

/// The Unix time at which the histories start: 2023-11-14T22:13:20Z.
const START: u64 = 1_700_000_000;
const RULES: &str = "
groups:
- name: kv
  rules:
  - {alert: KvSlow, expr: kv_wait_seconds > 0.5, for: 3s, labels: {severity: critical, component: kv}}
";

#[test]
fn a_service_that_died_with_a_firing_alert_is_critical() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = folder.path().join("kv");
    write_dead_service(&directory, 60);
    let directory = directory.display().to_string();
    let (_open, url, message) = start_open(&[&directory]);
    assert!(
        message.contains("alert firing: KvSlow{")
            && message.contains("rules were not stored; load them with --rules"),
        "{message}"
    );
    assert_eq!(health(&url)["status"], "critical", "{}", health(&url));
    let [alert] = &alerts(&url)[..] else { panic!("{:?}", alerts(&url)) };
    assert_eq!(alert["labels"]["alertname"], "KvSlow");
    assert!(alert["activeAt"].to_string().contains("2023-11-14T22:13:21"), "{alert}");
    assert_eq!(values(&url, "ALERTS").len(), 1);
    // The service's own metrics get panels that appear in the overview.
    let bundles = get(&format!("{url}/api/v1/bundles"));
    let service_bundle =
        bundles["data"].as_array().expect("a list").iter().find(|bundle| bundle["id"] == "kv");
    let panels = service_bundle.expect("a bundle")["sections"][0]["panels"].clone();
    assert_eq!((&panels[0]["title"], &panels[0]["headline"]), (&"Requests".into(), &true.into()));

    // Queries without a time are evaluated at the end of the data.
    let (_, out, err) = output(tacho("query kv_wait_seconds --url").arg(&url));
    assert!(out.contains(" 1 ") && err.is_empty(), "{out}{err}");
    let (_, out, _) = output(tacho("top --once").arg(&url));
    assert!(
        out.contains(" as of 2023-11-14T22:14:20Z, ") && !out.contains("data 0 s old"),
        "{out}"
    );

    // With the rule file, the alert is evaluated again and the hint to use `--rules` disappears.
    let file = folder.path().join("kv.yml");
    std::fs::write(&file, RULES).expect("a file");
    let (_open, url, message) = start_open(&[&directory, "--rules", &file.display().to_string()]);
    assert!(
        message.contains("alert firing: KvSlow{") && !message.contains("not stored"),
        "{message}"
    );
    let alerts = alerts(&url);
    assert_eq!(alerts.len(), 1, "{alerts:?}");
    assert_eq!(
        (&alerts[0]["labels"]["alertname"], &alerts[0]["state"]),
        (&"KvSlow".into(), &"firing".into())
    );
}

#[test]
fn the_node_that_died_first_is_named() {
    let folder = tempfile::tempdir().expect("a folder");
    // Each pair is a node and its lifetime in seconds. `n3` ends only one second before `n1`, which
    // is too little to be reported.
    let nodes = [("n1", 180), ("n2", 60), ("n3", 179)];
    let write_history = |(name, seconds): (&str, u64)| {
        let directory = folder.path().join(name);
        write_dead_service(&directory, seconds);
        directory.display().to_string()
    };
    let directories = nodes.map(write_history);
    let (_open, url, message) = start_open(&directories.each_ref().map(|path| &**path));
    let first =
        "DataEnded{instance=\"n2\"}, critical, The data ends first, at 2023-11-14T22:14:20Z";
    assert!(message.contains(first) && message.matches("DataEnded").count() == 1, "{message}");
    let ended = values(&url, "ALERTS{alertname=%22DataEnded%22}");
    assert_eq!((ended.len(), &ended[0]["metric"]["instance"]), (1, &"n2".into()));
    assert_eq!(message.matches("alert firing: KvSlow{").count(), 3, "{message}");
}

#[test]
fn a_node_less_than_one_snapshot_behind_is_not_reported_as_ended() {
    let folder = tempfile::tempdir().expect("a folder");
    let write_history = |(name, first_second): (&str, u64)| {
        let (registry, directory) = (Registry::new(), folder.path().join(name));
        let requests = registry.counter("kv_requests_total", "Requests.").expect("a counter");
        let clock = ManualClock::at(Duration::from_secs(START + first_second));
        let engine = test_support::manual_engine_with_clock(&registry, &clock);
        let history = History::builder().directory(&directory).start(&engine).expect("a history");
        for _ in 0..10 {
            requests.inc();
            clock.advance(Duration::from_secs(30));
            engine.refresh();
        }
        history.sync(Duration::from_secs(60)).expect("the file is written");
        directory.display().to_string()
    };
    // Snapshots are 30 s apart. `n2` ends 25 s before `n1`, which is less than one interval, but
    // `n3` ends 100 s before `n1`.
    let directories = [("n1", 100), ("n2", 75), ("n3", 0)].map(write_history);
    let (_open, url, message) = start_open(&directories.each_ref().map(|path| &**path));
    let ended = values(&url, "ALERTS{alertname=%22DataEnded%22}");
    let names: Vec<_> = ended.iter().map(|series| &series["metric"]["instance"]).collect();
    assert_eq!(names, ["n3"], "{message}");
}

/// Runs a Raft node for a minute with `leader` as its current leader, stops it, and opens its
/// history.
fn run_and_open(leader: f64, builder: MonitorBuilder) -> (Process, String, String) {
    let folder = tempfile::tempdir().expect("a folder");
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(START)));
    let raft = RaftMetrics::register(&registry).expect("its own registry");
    raft.running.set(1.0);
    raft.current_leader.set(leader);
    let text = format!("push.flush_within = '2m'\nhistory.directory = {:?}", folder.path());
    let config = Config::parse(&text).expect("settings");
    // A pause of the machine would fire `ProcessPaused`.
    let builder = builder.config(config).process_metrics(false);
    let monitor = builder.registry(&registry).manual(&clock).start_without_listener();
    let monitor = monitor.expect("the monitor starts");
    for _ in 0..60 {
        clock.advance(Duration::from_secs(1));
        monitor.health().run_checks();
        monitor.engine().refresh();
    }
    assert!(monitor.stop());
    start_open(&[&folder.path().display().to_string()])
}

#[test]
fn only_alerts_that_fired_are_shown() {
    // A leader of -1 means that there is none. That raises no alert if the process has no rules.
    for (leader, builder) in
        [(1.0, Monitor::builder()), (-1.0, Monitor::builder().default_rules([]))]
    {
        let (_open, url, message) = run_and_open(leader, builder);
        assert_eq!(
            (alerts(&url), &health(&url)["status"]),
            (vec![], &"healthy".into()),
            "{message}"
        );
        let derived = values(&url, "raft:leader_changes:increase5m");
        assert_eq!(derived.len(), 1, "panels have their series, stored or not");
    }
    let (_open, url, message) = run_and_open(-1.0, Monitor::builder());
    let [alert] = &alerts(&url)[..] else { panic!("{message}") };
    assert_eq!(alert["labels"]["alertname"], "RaftNoLeader");
    assert_eq!(alert["value"], "-1e+00");
    assert!(
        alert["annotations"]["summary"].is_string() && !message.contains("--rules"),
        "{message}"
    );
}

#[test]
fn a_failed_check_is_shown_in_health_and_not_as_an_alert() {
    let minute = Duration::from_secs(60);
    let full = || CheckOutcome::critical("full");
    let builder = Monitor::builder()
        .health(move |health| health.check("disk", "space", minute, minute, full));
    let (_open, url, message) = run_and_open(1.0, builder);
    assert_eq!((alerts(&url), &health(&url)["status"]), (vec![], &"critical".into()));
    assert!(message.contains("disk was critical"), "{message}");
}

#[test]
fn a_stop_that_an_earlier_release_recorded_as_a_failure_is_ignored() {
    // State 3 means failing. Earlier releases recorded it in the last snapshot of a clean stop.
    for (states, status) in [([0.0, 0.0, 3.0], "healthy"), ([0.0, 3.0, 3.0], "failing")] {
        let folder = tempfile::tempdir().expect("a folder");
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(START)));
        let engine = test_support::manual_engine_with_clock(&registry, &clock);
        let history =
            History::builder().directory(folder.path()).start(&engine).expect("a history");
        let metric = registry.metric("tachometer_health_state", "Health.");
        let gauge = metric.label("component", "metrics").gauge().expect("a gauge");
        for state in states {
            gauge.set(state);
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
        history.sync(Duration::from_secs(60)).expect("the file is written");
        let (_open, url, _) = start_open(&[&folder.path().display().to_string()]);
        assert_eq!((alerts(&url), &health(&url)["status"]), (vec![], &status.into()));
    }
}

#[test]
#[ignore = "slow"]
fn limits_follow_the_latency_that_the_process_expected() {
    let folder = tempfile::tempdir().expect("a folder");
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(START)));
    let raft = RaftMetrics::register(&registry).expect("its own registry");
    raft.running.set(1.0);
    let text = format!(
        "push.flush_within = '2m'\nrules.expected_latency = '20ms'\nhistory.directory = {:?}",
        folder.path()
    );
    let config = Config::parse(&text).expect("settings");
    let builder = Monitor::builder().config(config).registry(&registry).manual(&clock);
    let monitor = builder.start_without_listener().expect("the monitor starts");
    for _ in 0..400 {
        // Slower than expected, but within the default limit.
        (0..100).for_each(|_| raft.commit_latency.record(100_000_000));
        clock.advance(Duration::from_secs(1));
        monitor.engine().refresh();
    }
    assert!(monitor.stop());

    let directory = folder.path().display().to_string();
    let copy = format!("copy={directory}");
    let cases: [&[&str]; 3] =
        [&[&directory], &[&directory, "--rules", "off"], &[&directory, &copy]];
    for arguments in cases {
        let (_open, url, message) = start_open(arguments);
        let list = |value: &Value| value.as_array().expect("a list").clone();
        let sections = list(&get(&format!("{url}/api/v1/bundles"))["data"][0]["sections"]);
        let panels = sections.iter().flat_map(|section| list(&section["panels"]));
        let mut limits = panels.flat_map(|panel| list(&panel["thresholds"]));
        let limit = limits.find(|limit| limit["alert"] == "RaftCommitLatencyHigh");
        assert_eq!(limit.expect("a limit")["value"], 0.02, "{arguments:?}");
        // The stored alert's value is computed again, which needs the same limit.
        let alerts = alerts(&url);
        let slow =
            alerts.iter().find(|alert| alert["labels"]["alertname"] == "RaftCommitLatencyHigh");
        let value = slow.and_then(|alert| alert["value"].as_str()?.parse::<f64>().ok());
        assert!(
            value.is_some_and(|seconds| (0.09..0.11).contains(&seconds)),
            "{message}{alerts:?}"
        );
        // The rule that the dashboard reads does not clash with the stored series.
        assert_eq!(values(&url, "max(raft:expected_latency:seconds)")[0]["value"][1], "0.02");
    }
}
