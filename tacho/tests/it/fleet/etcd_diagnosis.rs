//! Faults of a real etcd cluster are diagnosed without any rule or setting about etcd: by a fleet
//! that scrapes it, by a fleet on a Prometheus that scrapes it, and by `tacho diagnose`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::loopback::{wait, wait_for, wait_until};
use test_support::servers::{Server, http_request, unix_time};

use super::etcd_cluster::{INTERVAL, Member, start_members, start_prometheus};
use super::fixtures::{get_json, get_text, wait_for_number};
use crate::common::command::{output, tacho};
use crate::common::process::Process;

/// The ID, the instance and the cause of each member that is blamed.
type Blamed = BTreeSet<[String; 3]>;

/// `fields` are the keys of the ID, the instance and the cause in each of `items`.
fn blamed<'a>(items: impl IntoIterator<Item = &'a Value>, fields: [&str; 3]) -> Blamed {
    let named = items.into_iter().filter(|item| item[fields[0]].is_string());
    named.map(|item| fields.map(|key| item[key].as_str().unwrap_or("").to_owned())).collect()
}

/// Runs `tacho diagnose`, and returns its exit code, whom it blames, and its report.
fn diagnose(arguments: &str) -> (Option<i32>, Blamed, Value) {
    let (output, text, errors) = output(tacho(&format!("diagnose --json {arguments}")));
    let report: Value = serde_json::from_str(&text).expect(&errors);
    let faults = report["faults"].as_array().expect("a list");
    (output.status.code(), blamed(faults, ["node", "instance", "cause"]), report)
}

fn firing(fleet: SocketAddr) -> Vec<Value> {
    let (_, response) = get_json(&fleet, "/api/v1/alerts");
    let alerts = response["data"]["alerts"].as_array().expect("a list").iter();
    alerts.filter(|alert| alert["state"] == "firing").cloned().collect()
}

struct Cluster {
    /// The fleet that scrapes the members, and the fleet that reads Prometheus.
    fleets: [(Process, SocketAddr); 2],
    prometheus: Server,
    members: [Member; 3],
    ids: [String; 3],
    /// The times that `tacho diagnose` has reported on, and whom it blamed.
    past: Vec<(f64, Blamed)>,
    folder: TempDir,
}

impl Cluster {
    fn start() -> Cluster {
        let folder = tempfile::tempdir().expect("a folder");
        let members = start_members(folder.path());
        let prometheus = start_prometheus(folder.path(), &members, "");
        let ids = members.each_ref().map(Member::wait_until_joined);
        std::fs::write(folder.path().join("fleet.toml"), "history.directory = 'history'")
            .expect("the file is written");
        let targets =
            members.each_ref().map(|one| format!("--target {}={}", one.name, one.metrics));
        let backend = format!("--backend http://{}", prometheus.address);
        let fleets = [targets.join(" ") + " --config fleet.toml", backend].map(|arguments| {
            let line = format!("fleet --interval {INTERVAL}s --listen 127.0.0.1:0 {arguments}");
            let mut process = Process::spawn(tacho(&line).current_dir(folder.path()));
            let address = process.wait_for_address();
            (process, address)
        });
        for (_, fleet) in &fleets {
            wait_until("the Raft rules are loaded", || {
                get_text(fleet, "/api/v1/rules").1.contains("RaftNoQuorum")
            });
        }
        let mut cluster = Cluster { fleets, prometheus, members, ids, past: Vec::new(), folder };
        cluster.expect(&[], "");
        cluster
    }

    fn leader(&self) -> usize {
        let leads = |member: &Member| member.page().contains("\netcd_server_is_leader 1");
        wait_for("a leader", || self.members.iter().position(leads))
    }

    /// Waits until every diagnosis blames exactly the `faulty` members, for `cause`.
    fn expect(&mut self, faulty: &[usize], cause: &str) {
        let entry = |&at: &usize| [&self.ids[at], &self.members[at].name, cause].map(str::to_owned);
        let expected: Blamed = faulty.iter().map(entry).collect();
        self.wait_for_alerts(&format!("{expected:?}"), |alerts| {
            let annotations = alerts.iter().map(|alert| &alert["annotations"]);
            let fields = ["diagnosis_node", "diagnosis_instance", "diagnosis_cause"];
            blamed(annotations, fields) == expected
        });
        let servers = [
            format!("--prometheus http://{}", self.prometheus.address),
            format!("--url http://{}", self.fleets[0].1),
        ];
        // One time serves for both, so that it can be asked of each again.
        let time = wait(|| {
            sleep(Duration::from_secs(1));
            let time = unix_time().as_secs_f64().floor() - INTERVAL;
            super::fixtures::wait_for_scrapes_after(&self.prometheus.address, time);
            for server in &servers {
                let (code, blamed, report) = diagnose(&format!("{server} --at {time}"));
                if code != Some(i32::from(!faulty.is_empty())) || blamed != expected {
                    return Err(format!("{server}: not {expected:?}: {report:#}"));
                }
            }
            Ok(time)
        });
        self.past.push((time, expected));
    }

    /// Waits until the alert `name` fires in both fleets, with `severity`.
    fn expect_alert(&self, name: &str, severity: &str) {
        self.wait_for_alerts(name, |alerts| {
            let mut labels = alerts.iter().map(|alert| &alert["labels"]);
            labels.any(|one| one["alertname"] == name && one["severity"] == severity)
        });
    }

    /// Waits until the firing alerts of each fleet satisfy `is_expected`, which `what` describes.
    fn wait_for_alerts(&self, what: &str, is_expected: impl Fn(&[Value]) -> bool) {
        for ((process, fleet), flag) in self.fleets.iter().zip(["--target", "--backend"]) {
            wait(|| {
                let alerts = firing(*fleet);
                if is_expected(&alerts) {
                    return Ok(());
                }
                let (health, log) = (get_text(fleet, "/health").1, process.log().join("\n"));
                // Each request for the alerts also goes to the backend.
                sleep(Duration::from_millis(100));
                Err(format!(
                    "the fleet with {flag} lacks {what}: {alerts:#?}\n/health: {health}\n{log}"
                ))
            });
        }
    }

    /// Asserts that the fleets have logged a warning, and no critical alert.
    fn assert_only_warned(&mut self) {
        for (process, _) in &mut self.fleets {
            process.wait_for_line("labels.severity=warning");
            let log = process.log().join("\n");
            assert!(!log.contains("labels.severity=critical"), "{log}");
        }
    }

    /// Stops everything, and asks Prometheus and the fleet's history about each earlier time.
    fn assert_past_is_unchanged(mut self) {
        assert!(self.fleets[0].0.stop_with(libc::SIGTERM).success());
        drop(self.members);
        let history = self.folder.path().join("history").display().to_string();
        for source in [format!("--prometheus http://{}", self.prometheus.address), history] {
            for (time, expected) in &self.past {
                let (_, blamed, report) = diagnose(&format!("{source} --at {time}"));
                assert_eq!(&blamed, expected, "{source}: {report:#}");
            }
        }
    }
}

#[test]
#[ignore = "needs etcd and Prometheus"]
fn a_dead_member_warns_and_a_lost_quorum_pages() {
    let mut cluster = Cluster::start();
    let first = cluster.leader();
    cluster.members[first].process = None;
    cluster.expect(&[first], "down");
    // This alert is later than any that would page for the dead member.
    cluster.expect_alert("RaftFollowerSilent", "warning");
    cluster.assert_only_warned();

    // The leader is left alone, so it has to notice that its quorum is gone.
    let second = 3 - first - cluster.leader();
    cluster.members[second].process = None;
    cluster.expect_alert("RaftNoQuorum", "critical");
    cluster.expect(&[first, second], "down");
    cluster.assert_past_is_unchanged();
}

#[test]
#[ignore = "needs etcd, Prometheus and strace"]
fn a_rolling_restart_does_not_page_and_a_slow_disk_is_named() {
    let mut cluster = Cluster::start();
    // Without writes, etcd does not sync its log.
    let is_running = Arc::new(());
    let (test, client) = (Arc::downgrade(&is_running), cluster.members[0].client);
    std::thread::spawn(move || {
        while test.strong_count() > 0 {
            let _ = http_request(client, "POST", "/v3/kv/put", "", br#"{"key":"YQ=="}"#);
            sleep(Duration::from_millis(300));
        }
    });

    // The leader goes first. The last member comes back with a slow disk.
    let leader = cluster.leader();
    let order = [0, 1, 2].map(|step| (leader + step) % 3);
    for index in order {
        let member = &mut cluster.members[index];
        member.process.take().expect("it runs").stop();
        let up = format!(r#"up{{instance="{}"}}"#, member.name);
        for server in [cluster.fleets[0].1, cluster.prometheus.address] {
            wait_for_number(&server, &up, 0.0);
        }
        if index == order[2] {
            member.start_with_slow_disk();
        } else {
            member.start();
        }
        member.wait_until_joined();
    }
    cluster.expect(&[order[2]], "disk");
    cluster.assert_only_warned();
    cluster.assert_past_is_unchanged();
}

#[test]
#[ignore = "needs etcd and Prometheus"]
fn an_exceeded_quota_pages_until_writes_work_again() {
    let mut cluster = Cluster::start();
    // A second Prometheus evaluates the mapping and the generated rules itself.
    let folder = cluster.folder.path().join("standalone");
    let line = format!("generate rules --bundle raft --interval {INTERVAL}s --out");
    assert!(output(tacho(&line).arg(&folder)).0.status.success());
    std::fs::write(folder.join("etcd.yml"), include_str!("../../../src/mapping/etcd.yml"))
        .expect("the file is written");
    let standalone = start_prometheus(&folder, &cluster.members, "etcd.yml, 'raft*.yml'");
    let servers = [cluster.fleets[0].1, cluster.fleets[1].1, standalone.address];
    let expect_pages = |expected: &[&str]| {
        for server in servers {
            wait(|| {
                let alerts = firing(server);
                let labels = alerts.iter().map(|alert| &alert["labels"]);
                let pages = labels.filter(|labels| labels["severity"] == "critical");
                let is_expected = pages.map(|labels| &labels["alertname"]).eq(expected);
                is_expected.then_some(()).ok_or_else(|| format!("not {expected:?}: {alerts:#?}"))
            });
        }
    };
    wait_for_number(&standalone.address, "count(raft_serving)", 3.0);

    // Only a follower gets requests.
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let put = |member: &Member, bytes: usize| {
        let response = member.call("kv/put", &json!({ "key": "YQ==", "value": "A".repeat(bytes) }));
        response["error"].is_null()
    };
    wait_until("the database is full", || !put(&cluster.members[follower], 100_000));
    // A query over a backend looks for refusals every 10 s.
    for _ in 0..24 {
        assert!(!put(&cluster.members[follower], 4));
        sleep(Duration::from_millis(500));
    }
    expect_pages(&["RaftWritesFailing"]);

    // The alarm outlasts the lack of space, and the page outlasts the clients' attempts.
    let member = &cluster.members[follower];
    let deleted = member.call("kv/deleterange", &json!({ "key": "YQ==" }));
    let revision = &deleted["header"]["revision"];
    member.call("kv/compaction", &json!({ "revision": revision, "physical": true }));
    for member in &cluster.members {
        wait_until("the database has shrunk", || {
            member.call("maintenance/defragment", &json!({}));
            let status = member.call("maintenance/status", &json!({}));
            status["dbSize"].as_str().is_some_and(|bytes| bytes.len() < "1000000".len())
        });
    }
    for server in servers {
        wait_for_number(&server, "count(etcd_mvcc_db_total_size_in_bytes offset 5s < 1e6)", 3.0);
    }
    cluster.expect(&[cluster.leader()], "disk");
    expect_pages(&["RaftWritesFailing"]);
    wait(|| {
        let (_, _, report) = diagnose(&format!("--prometheus http://{}", standalone.address));
        let text = report["faults"][0]["text"].as_str().unwrap_or_default();
        let is_expected = text.ends_with("refuses writes because its group has run out of space.");
        is_expected.then_some(()).ok_or_else(|| report.to_string())
    });

    let member = &cluster.members[follower];
    let mut has_seen_alarm = false;
    wait_until("the alarm is disarmed", || {
        let mut alarms = member.call("maintenance/alarm", &json!({}));
        for alarm in alarms["alarms"].as_array_mut().into_iter().flatten() {
            has_seen_alarm = true;
            alarm["action"] = json!("DEACTIVATE");
            member.call("maintenance/alarm", alarm);
        }
        has_seen_alarm && put(member, 4)
    });
    expect_pages(&[]);
    cluster.expect(&[], "");
    cluster.assert_past_is_unchanged();
}
