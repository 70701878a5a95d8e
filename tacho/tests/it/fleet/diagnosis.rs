//! The diagnosis of a fleet that reads a Prometheus server, and the series that export it.

use std::fs;
use std::io::{Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use tacho::fleet::{Fleet, FleetArgs};
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics};
use tachometer::{Engine, Listener, Registry};
use test_support::loopback::{refusing_address, wait, wait_until};
use test_support::promql::memory::MemorySource;
use test_support::push::fake::FakeServer;
use test_support::servers::{first_event, unix_time};

use super::fixtures::{Listening as _, args, get_json, get_text, number, wait_for_number};
use crate::diagnose::mock::{Outage, Server, scraped};
use crate::diagnose::{diagnose, faults};

pub(super) fn now() -> i64 {
    unix_time().as_secs() as i64
}

/// Returns the series of a cluster, for ten minutes before and after now, in which the `killed`
/// nodes died two minutes ago.
pub(super) fn cluster(interval: usize, killed: &[usize]) -> MemorySource {
    let now = now();
    let outage = Outage { nodes: killed.to_vec(), during: now - 120..now + 600, is_killed: true };
    scraped(now - 600..now + 600, interval, &outage)
}

/// Starts a fleet without targets.
pub(super) fn reading(url: &str, customize: impl FnOnce(&mut FleetArgs)) -> Fleet {
    let mut args = FleetArgs { backend: Some(url.to_owned()), ..args(&[]) };
    customize(&mut args);
    Fleet::start(&args).expect("the fleet starts")
}

/// Waits until the response to `path` satisfies `is_expected`, and returns it.
pub(super) fn wait_for_json(
    fleet: &Fleet,
    path: &str,
    is_expected: impl Fn(&Value) -> bool,
) -> Value {
    wait(|| {
        let (_, json) = get_json(fleet, path);
        if is_expected(&json) { Ok(json) } else { Err(format!("{path}: {json}")) }
    })
}

/// Waits for a warning about the backend, which turns into a page if this takes long.
pub(super) fn wait_for_warning(fleet: &Fleet, text: &str) {
    wait_for_json(fleet, "/health", |report| {
        let all = report.to_string();
        all.contains(text)
            && (report["status"] == "warning"
                || report["status"] == "critical" && all.contains("FleetBlind"))
    });
}

fn wait_for_health(fleet: &Fleet, status: &str, text: &str) {
    wait_for_json(fleet, "/health", |report| {
        report["status"] == status && report.to_string().contains(text)
    });
}

/// Waits until nothing is wrong with the cluster or the backend. On a busy machine, the fleet may
/// still report that its rules are late.
pub(super) fn wait_until_healthy(fleet: &Fleet) {
    wait_for_json(fleet, "/health", |report| {
        let components = report["components"].as_array().expect("components");
        let mut others = components.iter().filter(|component| component["name"] != "metrics");
        all(&report["components"], "/name").contains(&"consensus".to_owned())
            && others.all(|it| {
                // These nodes lack the series of some components, such as the host.
                it["state"] == "healthy" || it["state"] == "unknown" && it["name"] != "consensus"
            })
            && report["diagnoses"] == json!([])
    });
}

/// Returns the values of `key` in the objects of `list`, sorted.
fn all(list: &Value, key: &str) -> Vec<String> {
    let values =
        list.as_array().into_iter().flatten().filter_map(|item| item.pointer(key)?.as_str());
    let mut values: Vec<_> = values.map(str::to_owned).collect();
    values.sort();
    values
}

/// Waits until the fleet exports exactly these series of `fleet_diagnosis`.
fn wait_for_series(fleet: &Fleet, expected: &[&str]) {
    wait(|| {
        let (_, text) = get_text(fleet, "/metrics");
        let lines: Vec<_> =
            text.lines().filter(|line| line.starts_with("fleet_diagnosis")).collect();
        if lines == expected { Ok(()) } else { Err(format!("{lines:?}")) }
    });
}

#[test]
#[ignore = "slow"]
fn a_dead_node_in_the_backend_is_diagnosed_everywhere_until_it_returns() {
    let backend = Server::live(cluster(1, &[3]), None);
    let webhook = FakeServer::always_ok("127.0.0.1:0");
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("fleet.toml");
    let text = format!("[notify.chat]\ntype = 'webhook'\nurls = ['{}']\n", webhook.url());
    fs::write(&config, text).expect("the file is written");
    let fleet = reading(&backend.url, |args| args.config = Some(config));

    let report = wait_for_json(&fleet, "/health", |report| {
        report.to_string().contains("RaftNodeDown")
            && all(&report["diagnoses"], "/cause") == ["down"]
    });
    let diagnosis = &report["diagnoses"][0];
    assert_eq!(json!([diagnosis["node"], diagnosis["instance"]]), json!(["3", "n3"]));
    wait_for_series(&fleet, &[r#"fleet_diagnosis{cause="down",instance="n3",node="3"} 1"#]);
    wait_until("a notification", || {
        webhook.requests().iter().any(|request| request.body.contains("Node 3 (n3) is down"))
    });
    let update = first_event(fleet.listen_address(), "/api/v1/live");
    assert!(
        update.contains(r#""diagnosis":{"node":"3","instance":"n3","cause":"down""#),
        "{update}"
    );
    assert!(get_text(&fleet, "/api/v1/bundles").1.contains("Raft condition"));

    backend.replace(cluster(1, &[]));
    wait_for_series(&fleet, &[]);
    wait_until_healthy(&fleet);
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn a_cluster_that_died_before_the_fleet_started_pages() {
    let backend = Server::live(cluster(1, &[1, 2, 3]), None);
    let fleet = reading(&backend.url, |_| {});
    wait_for_health(&fleet, "critical", "RaftClusterDown");
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn rules_follow_the_scrape_interval_of_the_backend() {
    let backend = Server::live(cluster(30, &[]), None);
    let fleet = reading(&backend.url, |_| {});
    // One and a half intervals.
    wait_for_json(&fleet, "/api/v1/rules?rule_name[]=RaftNoQuorum", |response| {
        response["data"]["groups"][0]["rules"][0]["duration"] == 45
    });
    wait_until_healthy(&fleet);
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn a_backend_that_shows_nothing_is_not_healthy() {
    let fleet = reading(&format!("http://{}", refusing_address()), |_| {});
    wait_for_health(&fleet, "critical", "cannot be reached");
    wait_for_json(&fleet, "/api/v1/alerts", |response| {
        all(&response["data"]["alerts"], "/labels/alertname") == ["FleetBackendDown"]
            && response["warnings"].to_string().contains("cannot be reached")
    });
    fleet.stop();

    let empty = Server::live(MemorySource::default(), None);
    let behind = Server::at(now() - 60, cluster(1, &[]));
    for (backend, reason) in [(empty, "no recent series"), (behind, "the clocks of")] {
        let fleet = reading(&backend.url, |_| {});
        wait_for_warning(&fleet, reason);
        if reason == "no recent series" {
            wait_for_json(&fleet, "/api/v1/alerts", |response| {
                all(&response["data"]["alerts"], "/labels/alertname") == ["FleetBlind"]
            });
        }
        fleet.stop();
    }
}

#[test]
fn the_rules_and_alerts_of_the_backend_stay_visible() {
    let group = |name: &str, alert: &str, severity: &str| {
        let labels = json!({ "severity": severity });
        json!({ "name": name, "rules": [{ "alert": alert, "expr": "vector(1)", "labels": labels }] })
    };
    let theirs = [group("a", "Theirs", "critical"), group("b", "Shared", "none")];
    let backend = Server::live(cluster(1, &[]), Some(&json!({ "groups": theirs }).to_string()));
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rules.yml");
    let ours = [group("c", "Ours", "none"), group("d", "Shared", "none")];
    fs::write(&file, json!({ "groups": ours }).to_string()).expect("the file is written");
    let config = folder.path().join("fleet.toml");
    fs::write(&config, "rules.keep_built_in = false").expect("the file is written");
    let fleet =
        reading(&backend.url, |args| (args.config, args.rules) = (Some(config), vec![file]));

    wait_for_health(&fleet, "warning", "Theirs is firing");
    assert_eq!(get_text(&fleet, "/health").0, 200);
    let expected = ["Ours", "Shared", "Theirs"];
    wait_for_json(&fleet, "/api/v1/alerts", |response| {
        all(&response["data"]["alerts"], "/labels/alertname") == expected
    });
    let update = first_event(fleet.listen_address(), "/api/v1/live");
    let update: Value = serde_json::from_str(&update).expect("JSON");
    assert_eq!(all(&update["data"]["alerts"], "/labels/alertname"), expected);

    let groups = |query: &str| get_json(&fleet, &format!("/api/v1/rules?{query}")).1["data"].take();
    assert_eq!(all(&groups("")["groups"], "/name"), ["a", "b", "c", "d", "fleet_backend"]);
    assert_eq!(all(&groups("rule_name[]=Shared")["groups"], "/name"), ["b", "d"]);
    let (mut pages, mut token) = (Vec::new(), Some(String::new()));
    while let Some(current) = token {
        let page = groups(&format!(
            "group_limit=1&group_next_token={}",
            super::fixtures::encoded(&current)
        ));
        pages.push(all(&page["groups"], "/name").join(" "));
        token = page["groupNextToken"].as_str().map(str::to_owned);
    }
    pages.sort();
    assert_eq!(pages, ["a", "b", "c", "d", "fleet_backend"]);
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn a_built_in_alert_of_the_backend_keeps_its_severity() {
    for name in ["RaftNoQuorum", "RaftClusterDown"] {
        let rules = ["Before", name, "Unrelated"].map(
            |name| json!({ "alert": name, "expr": "vector(1)", "labels": { "severity": "critical" } }),
        );
        let file = json!({ "groups": [{ "name": "a", "rules": rules }] }).to_string();
        let backend = Server::live(cluster(1, &[]), Some(&file));
        let fleet = reading(&backend.url, |_| {});
        wait_for_health(&fleet, "critical", &format!("{name} and 2 more are firing"));
        assert_eq!(get_text(&fleet, "/health").0, 503);
        fleet.stop();
    }
}

/// Starts a target whose response is `text()`, and returns its address.
pub(super) fn target(text: impl Fn() -> String + Clone + Send + 'static) -> String {
    let address = super::server(move |mut stream| {
        let _ = stream.read(&mut [0; 4_096]);
        let _ = write!(stream, "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\n{}", text());
    });
    address.to_string()
}

#[test]
#[ignore = "slow"]
fn the_exported_diagnosis_gives_way_to_a_scraped_metric() {
    let has_own_metric = Arc::new(AtomicBool::new(false));
    let flag = has_own_metric.clone();
    let stopped_node = target(move || {
        let own = "# TYPE fleet_diagnosis counter\nfleet_diagnosis 7\n";
        let own = if flag.load(Ordering::Relaxed) { own } else { "" };
        format!(
            "raft_node_info{{node=\"1\"}} 1\nraft_member 1\nraft_running 0\nraft_failed 1\nraft_serving 0\n{own}"
        )
    });
    let fleet = Fleet::start(&args(&[format!("n1={stopped_node}")])).expect("the fleet starts");
    wait_for_number(&fleet, r#"fleet_diagnosis{node="1", instance="n1", cause="down"}"#, 1.0);
    has_own_metric.store(true, Ordering::Relaxed);
    wait_for_number(&fleet, "sum(fleet_diagnosis)", 7.0);
    assert_eq!(get_json(&fleet, "/health").1["diagnoses"][0]["node"], "1");
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn the_age_of_a_scrape_counts_once() {
    let stopped_node = target(|| {
        "raft_node_info{node=\"1\"} 1\nraft_member 1\nraft_running 0\nraft_failed 1\nraft_serving 0\n"
            .to_owned()
    });
    let fleet = Fleet::start(&args(&[format!("n1={stopped_node}")])).expect("the fleet starts");
    wait_for_number(&fleet, "count_over_time(fleet_target_age_seconds[1m]) > bool 2", 1.0);
    // A snapshot in the same millisecond as a scrape looks like part of it, so try the next one.
    wait(|| {
        let time = number(&fleet, "timestamp(raft_node_info)").expect("a scrape") + 0.002;
        let (_, result) =
            diagnose(&format!("--url http://{} --at {time:.3}", fleet.listen_address()));
        let is_expected = result["faults"][0]["evidence"] == json!(["node 1, 2.0 ms ago"]);
        is_expected.then_some(()).ok_or_else(|| format!("{result:#}"))
    });
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn federated_samples_keep_their_age() {
    let start_ms = now() * 1_000;
    let federate = target(move || {
        // Node 1 is scraped every 4 s. Node 2 is dead, so only its `up` is renewed.
        let recent_ms = start_ms + (now() * 1_000 - start_ms) / 4_000 * 4_000;
        let labels = |id: u8| format!("instance=\"n{id}\",job=\"raft\"");
        format!(
            "raft_member{{{0}}} 1 {recent_ms}\nraft_member{{{1}}} 1 {2}\nup{{{1}}} 0 {recent_ms}\n",
            labels(1),
            labels(2),
            start_ms - 100_000,
        )
    });
    let fleet = Fleet::start(&args(&[format!("prometheus={federate}")])).expect("the fleet starts");
    let age =
        |instance: &str| format!("fleet_target_age_seconds{{exported_instance=\"{instance}\"}}");
    wait_for_number(
        &fleet,
        &format!("{} - ignoring (exported_instance) {} >= bool 99.9", age("n2"), age("n1")),
        1.0,
    );
    wait_for_number(&fleet, "count(fleet_target_age_seconds)", 3.0);
    wait_for_json(&fleet, "/api/v1/rules?rule_name[]=RaftNoQuorum", |response| {
        response["data"]["groups"][0]["rules"][0]["duration"] == 6
    });
    fleet.stop();
}

#[test]
#[ignore = "slow"]
fn only_the_dead_node_behind_a_federation_is_blamed() {
    let is_killed = Arc::new(AtomicBool::new(false));
    let flag = is_killed.clone();
    let federate = target(move || {
        let mut text = String::new();
        let is_killed = flag.load(Ordering::Relaxed);
        for id in 1..=3 {
            let mut add = |name: &str, own: &str, value: f64| {
                let time_ms = (now() - id) * 1_000;
                text +=
                    &format!("{name}{{{own}instance=\"n{id}\",job=\"raft\"}} {value} {time_ms}\n");
            };
            add("up", "", f64::from(!(is_killed && id == 3)));
            add("scrape_duration_seconds", "", 0.002);
            if is_killed && id == 3 {
                continue;
            }
            add("raft_node_info", &format!("node=\"{id}\","), 1.0);
            add("raft_serving", "", f64::from(id == 1));
            for name in ["raft_member", "raft_running", "raft_current_leader"] {
                add(name, "", 1.0);
            }
            for follower in (2..=3).filter(|_| id == 1) {
                let silence = if is_killed && follower == 3 { 60.0 } else { 0.0 };
                let label = format!("follower=\"{follower}\",");
                add("raft_follower_last_heartbeat_timestamp_seconds", &label, 1.0);
                add("raft_follower_silence_seconds", &label, silence);
            }
        }
        text
    });
    let fleet = Fleet::start(&args(&[format!("prometheus={federate}")])).expect("the fleet starts");
    wait_for_number(&fleet, "count(raft_node_info)", 3.0);
    is_killed.store(true, Ordering::Relaxed);
    wait_for_series(&fleet, &[r#"fleet_diagnosis{cause="down",instance="n3",node="3"} 1"#]);
    assert_eq!(faults(&diagnose(&format!("--url {}", fleet.listen_address())).1), ["3 n3 down"]);
    assert_eq!(number(&fleet, "count(fleet_target_node)"), None);
    // The fleet's own target stays up when all nodes die.
    wait_until("a rule pages for the whole cluster", || {
        get_text(&fleet, "/api/v1/rules").1.contains("RaftClusterDown")
    });
    fleet.stop();
}

/// Starts a process that exports the series of an idle node in a cluster that node 1 leads.
pub(super) fn start_node(id: u8) -> (Listener, Engine, RaftConditionMetrics) {
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry).expect("a registry of its own");
    let condition = RaftConditionMetrics::register(&registry).expect("a registry of its own");
    condition.node_info.at([&id.to_string()]).set(1.0);
    condition.member.set(1.0);
    condition.serving.set(f64::from(id == 1));
    raft.log_append_duration.record(1_000);
    raft.running.set(1.0);
    raft.current_leader.set(1.0);
    raft.cluster_size.set(3.0);
    raft.isr_size.set(if id == 1 { 3.0 } else { 0.0 });
    for follower in ["2", "3"].into_iter().filter(|_| id == 1) {
        raft.follower_last_heartbeat.at([follower]).set(now() as f64);
        condition.follower_silence.at([follower]).set(0.0);
    }
    let engine = Engine::builder().registry(&registry).start().expect("an engine");
    (Listener::bind(&engine, "127.0.0.1:0").expect("a port"), engine, condition)
}

#[test]
#[ignore = "needs Prometheus"]
fn dead_nodes_are_diagnosed_through_a_real_prometheus() {
    let [n1, n2, n3] = [1, 2, 3].map(start_node);
    let server = super::backend::prometheus(&[&n1.0, &n2.0, &n3.0], false);
    let url = format!("http://{}", server.address);
    let fleet = reading(&url, |_| {});
    let at = |time: &Value| diagnose(&format!("--prometheus {url} --at {time}"));
    let wait_for_result = |is_expected: &dyn Fn(i32, &Value) -> bool| {
        wait(|| {
            let (code, result) = diagnose(&format!("--prometheus {url}"));
            super::fixtures::wait_for_scrapes_after(&server.address, now() as f64 + 1.0);
            let is_final = || {
                let (code, result) = at(&result["time"]);
                is_expected(code, &result)
            };
            (is_expected(code, &result) && is_final())
                .then(|| result["time"].clone())
                .ok_or_else(|| result.to_string())
        })
    };
    let before = wait_for_result(&|code, result| code == 0 && result["replicas"] == 3);
    wait_until_healthy(&fleet);

    let instance = n3.0.local_addr().to_string();
    let expected = [format!("3 {instance} down")];
    drop(n3);
    n1.2.follower_silence.at(["3"]).set(60.0);
    let during = wait_for_result(&|code, result| code == 1 && faults(result) == expected);
    wait_for_series(
        &fleet,
        &[&format!("fleet_diagnosis{{cause=\"down\",instance=\"{instance}\",node=\"3\"}} 1")],
    );

    drop((n1, n2));
    wait_for_health(&fleet, "critical", "RaftClusterDown");
    assert_eq!(diagnose(&format!("--prometheus {url}")).0, 1);
    assert_eq!(at(&before).0, 0);
    assert_eq!(faults(&at(&during).1), expected);
    fleet.stop();
}
