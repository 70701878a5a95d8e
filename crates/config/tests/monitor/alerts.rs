//! The selection of rules, and the delivery of their alerts.

use super::{advance, body, config_file, manual_builder};
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::config::Config;
use tachometer::declare::Alert;
use tachometer::health::HealthState;
use tachometer::limits::MAX_PUSH_GONE_SERIES;
use tachometer::rules::RuleFile;
use tachometer::{Counter, Gauge, Monitor, Registry};
use test_support::http::client::Client;
use test_support::process::isolated_stderr;
use test_support::push::fake::FakeServer;

const RULES: &str =
    "groups:\n- name: queue\n  rules:\n  - {alert: QueueLong, expr: queue_length > 10}\n";

fn has_alert(monitor: &Monitor, name: &str) -> bool {
    body(monitor, "/api/v1/alerts").contains(&format!("\"{name}\""))
}

/// Registers the metrics of a running Raft node without a leader, which raises `RaftNoLeader`.
fn register_leaderless_raft(registry: &Registry) -> RaftMetrics {
    let raft = RaftMetrics::register(registry).unwrap();
    raft.running.set(1.0);
    raft.current_leader.set(-1.0);
    raft
}

#[test]
fn bundle_registered_after_startup_has_its_alerts_evaluated() {
    let registry = Registry::new();
    registry.gauge("queue_length", "Queued jobs.").unwrap().set(11.0);
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.rules(RuleFile::parse("queue.yml", RULES).unwrap()).start().unwrap();
    advance(&monitor, &clock, 2);
    assert!(!has_alert(&monitor, "RaftNoLeader"));
    let _raft = register_leaderless_raft(&registry);
    advance(&monitor, &clock, 8);
    assert!(has_alert(&monitor, "RaftNoLeader") && has_alert(&monitor, "QueueLong"));
}

#[test]
fn a_running_engine_picks_up_a_new_bundle() {
    let registry = Registry::new();
    let monitor = Monitor::builder().registry(&registry).listen("127.0.0.1:0").start().unwrap();
    let _raft = register_leaderless_raft(&registry);
    test_support::push::fake::wait_until("the bundle's rules", || {
        monitor.engine().refresh();
        body(&monitor, "/api/v1/rules").contains("RaftNoLeader")
    });
}

#[test]
fn configured_rules_add_to_those_of_bundles_and_reach_a_webhook() {
    let hook = FakeServer::always_ok("127.0.0.1:0");
    let text = format!(
        "rules.files = ['queue.yml']\n[notify.hook]\ntype = 'webhook'\nurls = ['{}']",
        hook.url()
    );
    let file = config_file("webhook", &text);
    std::fs::write(file.with_file_name("queue.yml"), RULES).unwrap();
    let registry = Registry::new();
    let _raft = register_leaderless_raft(&registry);
    registry.gauge("queue_length", "Queued jobs.").unwrap().set(11.0);
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.config_file(file).start().unwrap();
    advance(&monitor, &clock, 8);
    assert!(has_alert(&monitor, "QueueLong") && has_alert(&monitor, "RaftNoLeader"));
    test_support::push::fake::wait_until("the configured alert is sent", || {
        hook.requests().iter().any(|request| request.body.contains("QueueLong"))
    });
}

#[test]
fn rule_files_that_replace_the_built_in_alerts_are_reported_and_logged_once() {
    // `isolated_stderr` runs the closure in a child process, and returns `None` in that child.
    let Some(log) = isolated_stderr(|| {
        let text = "rules.files = ['queue.yml']\nrules.keep_built_in = false";
        let file = config_file("replaced", text);
        let rules = file.with_file_name("queue.yml");
        std::fs::write(&rules, RULES).unwrap();
        let registry = Registry::new();
        let (builder, clock) = manual_builder(&registry);
        let monitor = builder.config_file(&file).start().unwrap();
        let _raft = register_leaderless_raft(&registry);
        std::fs::write(&rules, RULES.replace("10", "20")).unwrap();
        advance(&monitor, &clock, 8);
        assert!(!has_alert(&monitor, "RaftNoLeader"));
        let unchecked = monitor.health().report().unchecked;
        assert!(unchecked[0].contains("`keep_built_in = false`"), "{unchecked:?}");
    }) else {
        return;
    };
    assert_eq!(log.matches("The built-in alerts are off").count(), 1, "{log}");
}

#[test]
fn alerts_are_logged_if_nothing_else_receives_them() {
    let Some(log) = isolated_stderr(|| {
        let registry = Registry::new();
        let _raft = register_leaderless_raft(&registry);
        let (builder, clock) = manual_builder(&registry);
        advance(&builder.start().unwrap(), &clock, 8);
    }) else {
        return;
    };
    assert!(log.contains("RaftNoLeader"), "{log}");
}

#[test]
fn the_rules_section_applies_without_rule_files() {
    let state = config_file("state", "").with_file_name("alerts.state");
    let file = config_file("state-config", &format!("rules.state_file = {state:?}"));
    let (builder, _) = manual_builder(&Registry::new());
    drop(builder.config_file(file).start().unwrap());
    assert!(state.is_file());
}

#[test]
fn the_first_increment_of_a_float_counter_raises_an_alert() {
    let rules =
        "groups: [{name: a, rules: [{alert: Errors, expr: 'increase(errors_total[1m]) > 0'}]}]";
    let registry = Registry::new();
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.rules(RuleFile::parse("errors.yml", rules).unwrap()).start().unwrap();
    advance(&monitor, &clock, 3);
    let errors = registry.metric("errors_total", "Errors.").float_counter().unwrap();
    errors.add(2.0);
    advance(&monitor, &clock, 3);
    assert!(has_alert(&monitor, "Errors"));
}

#[test]
fn the_alerts_of_an_unregistered_group_resolve() {
    let registry = Registry::new();
    let group = registry.scope([("group", "orders")]).unwrap();
    let _raft = register_leaderless_raft(&group);
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.start().unwrap();
    advance(&monitor, &clock, 8);
    assert!(has_alert(&monitor, "RaftNoLeader"));
    group.unregister();
    advance(&monitor, &clock, 2);
    assert!(!has_alert(&monitor, "RaftNoLeader"));
}

#[test]
fn targets_receive_the_final_value_of_an_unregistered_series() {
    let receiver = FakeServer::always_ok("127.0.0.1:0");
    let text = format!(
        "push.flush_within = '2m'\n[targets.t]\ntype = 'http'\nformat = 'text'\ninterval = '1h'\nurl = '{}'",
        receiver.url()
    );
    let registry = Registry::new();
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.config_file(config_file("ended", &text)).start().unwrap();
    let events = registry.counter("events_total", "Events.").unwrap();
    advance(&monitor, &clock, 2);
    events.add(7);
    events.unregister();
    advance(&monitor, &clock, 5);
    drop(monitor);
    assert_eq!(receiver.values("events_total").last(), Some(&7));
}

#[test]
fn aggregated_alerts_identify_their_process() {
    let labels_with = |name: &str, extra_config: &str| {
        let alertmanager = FakeServer::always_ok("127.0.0.1:0");
        let text = format!(
            "engine.labels.cluster = 'production'\nrules.files = ['sum.yml']\n{extra_config}\n\
             [notify.am]\ntype = 'alertmanager'\nurls = ['{}']",
            alertmanager.url()
        );
        let file = config_file(name, &text);
        let rules = RULES.replace("queue_length", "sum(queue_length)");
        std::fs::write(file.with_file_name("sum.yml"), rules).unwrap();
        let registry = Registry::new();
        registry.gauge("queue_length", "Queued jobs.").unwrap().set(11.0);
        let (builder, clock) = manual_builder(&registry);
        let monitor = builder.config_file(file).start().unwrap();
        advance(&monitor, &clock, 2);
        alertmanager.wait_for(1);
        let body = alertmanager.requests().remove(0).body;
        // The body starts with `[{"labels":{…}`. Return the text in the inner braces, unquoted.
        body.split(['{', '}']).nth(2).unwrap().replace('"', "")
    };
    let labels = labels_with("identity", "");
    assert!(labels.starts_with("alertname:QueueLong,cluster:production,instance:"), "{labels}");
    assert!(labels.ends_with(&format!(":{}", std::process::id())), "{labels}");
    let external = "rules.external_labels = { cluster = 'eu', instance = '', team = 'db' }";
    assert_eq!(labels_with("external", external), "alertname:QueueLong,cluster:eu,team:db");
}

#[test]
fn unregistering_the_last_group_raises_no_alert() {
    let registry = Registry::new();
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.start().unwrap();
    let group = registry.scope([("group", "orders")]).unwrap();
    for _ in 0..2 {
        let _raft = register_leaderless_raft(&group);
        advance(&monitor, &clock, 8);
        assert!(has_alert(&monitor, "RaftNoLeader"));
        assert!(body(&monitor, "/api/v1/rules").contains("RaftDataAbsent"));
        group.unregister();
        advance(&monitor, &clock, 20);
        assert!(body(&monitor, "/api/v1/alerts").contains("\"alerts\":[]"));
        assert_eq!(monitor.health().status(), HealthState::Healthy);
    }
}

tachometer::bundle! {
    /// Has a rule that does not parse.
    struct Invalid("invalid_", "Invalid") {
        "Levels":
        /// A level.
        level: Gauge = "level" => asks("How high?"), alert(Alert::when("High", "invalid_level >"));
    }
}

#[test]
fn a_bundle_with_an_invalid_rule_degrades_monitoring() {
    let registry = Registry::new();
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.start().unwrap();
    Invalid::register(&registry).unwrap().level.set(1.0);
    advance(&monitor, &clock, 2);
    let report = monitor.health().report();
    assert_eq!((report.status, report.ready), (HealthState::Warning, true));
    assert!(report.degraded[0].what.starts_with("the rules of invalid are not evaluated"));
}

/// Calls `record` with a registry that adds the label `job="a"`, and with a function that takes
/// three snapshots. Then drops the monitor, and returns the concatenated bodies of all requests
/// that its push target received.
fn final_push(name: &str, record: impl FnOnce(&Registry, &dyn Fn())) -> String {
    let receiver = FakeServer::always_ok("127.0.0.1:0");
    let text = format!(
        "history.enabled = false\npush.flush_within = '2m'\n\
         [targets.t]\ntype = 'http'\nformat = 'text'\ninterval = '1h'\nurl = '{}'",
        receiver.url()
    );
    let registry = Registry::new();
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.config_file(config_file(name, &text)).start().unwrap();
    let job = registry.scope([("job", "a")]).unwrap();
    record(&job, &|| advance(&monitor, &clock, 3));
    advance(&monitor, &clock, 3);
    drop(monitor);
    receiver.requests().into_iter().map(|request| request.body).collect()
}

#[test]
fn targets_receive_the_final_value_of_an_unregistered_gauge() {
    let pushed = final_push("gauges", |job, advance| {
        for value in [1.0, 2.0] {
            job.gauge("result", "Result.").unwrap().set(value);
            job.up_down_counter("open", "Open.").unwrap().add(-3);
            job.gauge("level", "Level.").unwrap().set(value);
            job.unregister();
            advance();
        }
        job.gauge("level", "Level.").unwrap().set(7.0);
    });
    let lines: Vec<_> = pushed.lines().filter(|line| line.contains("job=\"a\"")).collect();
    assert_eq!(lines, ["level{job=\"a\"} 7", "open{job=\"a\"} -3", "result{job=\"a\"} 2"]);
}

#[test]
#[ignore = "slow"]
fn targets_receive_all_final_values_when_many_series_end_at_once() {
    // End more than `MAX_PUSH_GONE_SERIES` series. None may be lost, because the pusher raises that
    // limit to the number of series in the largest snapshot.
    let count = MAX_PUSH_GONE_SERIES + 100;
    let pushed = final_push("many", |job, _| {
        let events = job.metric("events_total", "Events.").limit(count);
        let events = events.keys(["id"]).family_of::<Counter, [String; 1]>().unwrap();
        for id in 0..count {
            events.at([&id.to_string()]).inc();
        }
        job.unregister();
    });
    assert_eq!(pushed.lines().filter(|line| line.starts_with("events_total{")).count(), count);
}

#[test]
fn a_browser_can_follow_the_link_of_a_notification() {
    let config = Config::parse("rules.external_url = 'http://node1.example.com:9464/'").unwrap();
    let monitor = manual_builder(&Registry::new()).0.config(config).start().unwrap();
    let status = |host: &str| {
        let mut browser = Client::connect(monitor.listener().unwrap().local_addr());
        browser.send(format!("GET / HTTP/1.1\r\nHost: {host}\r\nAccept-Language: en\r\n\r\n"));
        browser.read_head().status
    };
    assert_eq!(["node1.example.com:9464", "other.example.com:9464"].map(status), [200, 403]);
}
