//! The alerts about one cluster are one webhook message, which begins with the diagnosis.
//!
//! The rules write the annotations of a diagnosis themselves. A series named `disk`, `down` or
//! `unknown` sets the cause of node 3, and `nobody` removes the node. The other series fire the rule
//! whose name they begin with.

use super::changes::silence;
use super::node::{Node, node_with};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, pipe};
use tachometer::notify::{Alertmanager, Log, Notifier, Webhook};
use tachometer::rules::RuleSettings;
use test_support::loopback::WAIT_TIMEOUT;
use test_support::push::fake::FakeServer;

const RULES: &str = r#"
groups:
- name: followers
  rules:
  - alert: Lag
    expr: leader{group=~"lag.*"} == 0
    labels: {severity: warning}
    annotations: &node_3
      summary: Follower 1 is slow
      diagnosis: '{{ range query "leader{group=~\"disk|down|unknown\"} == 0" }}Node 3: {{ .Labels.group }}.{{ end }}'
      diagnosis_cause: '{{ range query "leader{group=~\"disk|down|unknown\"} == 0" }}{{ .Labels.group }}{{ end }}'
      diagnosis_node: '{{ if not (query "leader{group=\"nobody\"} == 0") }}3{{ end }}'
  - {alert: Plain, expr: 'leader{group="plain"} == 0'}
  - {alert: RaftRpcErrors, expr: 'leader{group="rpc"} == 0', labels: {component: network}}
  - {alert: HotStuffPeerSilent, expr: 'leader{group="peer"} == 0', labels: {component: network, peer: v2}}
  - {alert: RaftSplitBrain, expr: 'leader{group="split"} == 0', labels: {severity: critical, component: consensus}}
  - {alert: RaftLogsLost, expr: 'leader{group="logs"} == 0', labels: {severity: critical, component: consensus}}
  - {alert: RaftReadsFailing, expr: 'leader{group="reads"} == 0', labels: &page_a {severity: critical, component: consensus, group: a}}
  - {alert: RaftWritesFailing, expr: 'leader{group="failing"} == 0', labels: *page_a}
  - {alert: RaftNoQuorum, expr: 'leader{group="quorum"} == 0', labels: *page_a}
  - {alert: RaftNoLeader, expr: 'leader{group="b"} == 0', labels: {severity: critical, component: consensus}}
  - alert: RaftNoLeader
    expr: max without (group) (label_replace(leader{group=~"topic.*"} == 0, "topic", "$1", "group", "(.*)"))
    labels: {severity: critical, component: consensus, partition: '1'}
- name: storage
  rules:
  - {alert: Sync, expr: 'leader{group=~"sync.*"} == 0', labels: {severity: warning}, annotations: *node_3}
  - {alert: Writes, expr: 'leader{group=~"writes.*"} == 0', labels: {severity: critical}, annotations: *node_3}
  - alert: Second
    expr: leader{group="second"} == 0
    annotations: {diagnosis: 'Node 2: disk.', diagnosis_cause: disk, diagnosis_node: '2'}
  - alert: Lost
    expr: leader{group=~"lost.*"} == 0
    labels: {severity: critical, cluster: '{{ $labels.group }}'}
    annotations: {diagnosis: '{{ $labels.group }} has no quorum.', diagnosis_cause: unknown}
"#;

const MINUTE_MS: i64 = 60_000;

struct Channel {
    node: Node,
    notifier: Notifier,
    server: FakeServer,
}

impl Channel {
    fn new() -> Channel {
        let server = FakeServer::always_ok("127.0.0.1:0");
        let node = node_with(RULES, RuleSettings::default());
        let notifier = node.notifier().handler("slack", Webhook::new(server.url()));
        Channel { notifier: notifier.start().unwrap(), node, server }
    }

    fn step(&mut self, series: &[&str]) {
        self.node.step(&self.notifier, series);
    }

    fn stay(&mut self, seconds: usize, series: &[&str]) {
        for _ in 0..seconds {
            self.step(series);
        }
    }

    fn finish(self) -> Vec<Value> {
        assert!(self.notifier.shutdown(WAIT_TIMEOUT).is_complete());
        self.server.requests().iter().map(|one| serde_json::from_str(&one.body).unwrap()).collect()
    }
}

fn first_lines(messages: &[Value]) -> Vec<&str> {
    messages.iter().map(|one| one["text"].as_str().unwrap().lines().next().unwrap()).collect()
}

/// Returns the last status that a receiver has of each alert, by its `group` label.
fn statuses(messages: &[Value]) -> BTreeMap<&str, &str> {
    let alerts = messages.iter().flat_map(|message| message["alerts"].as_array().unwrap());
    let status = |alert| (text(alert, "/labels/group"), text(alert, "/status"));
    alerts.map(status).collect()
}

fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap()
}

#[test]
#[ignore = "slow"]
fn a_fault_in_many_groups_is_sent_when_it_begins_worsens_and_ends() {
    let mut channel = Channel::new();
    let names = ["lag", "sync", "writes"].map(|rule| (0..50).map(move |at| format!("{rule}{at}")));
    let names: Vec<String> = names.into_iter().flatten().collect();
    for count in (10..=150).step_by(10).chain((0..150).step_by(10).rev()) {
        let series: Vec<_> = names[..count].iter().map(String::as_str).chain(["disk"]).collect();
        channel.step(&series);
    }
    let messages = channel.finish();
    assert_eq!(
        first_lines(&messages),
        ["Node 3: disk.", "Node 3: disk.", "[RESOLVED] Node 3: disk."]
    );
    let lines: Vec<_> = text(&messages[1], "/text").lines().collect();
    assert!(lines[1].starts_with("Check the disk"), "{lines:#?}");
    assert_eq!(
        lines[2..],
        [
            "[FIRING] Writes: Follower 1 is slow (group=writes0, severity=critical) and 9 more",
            "[FIRING] Lag: Follower 1 is slow (group=lag10, severity=warning) and 49 more",
            "[FIRING] Sync: Follower 1 is slow (group=sync0, severity=warning) and 49 more",
        ]
    );
    assert!(messages.iter().all(|message| message["groupKey"] == messages[0]["groupKey"]));
    assert_eq!(messages[2]["status"], "resolved");
    assert_eq!(statuses(&messages), names.iter().map(|name| (&**name, "resolved")).collect());
}

#[test]
fn a_late_diagnosis_and_a_new_cause_are_sent_but_a_loss_of_evidence_is_not() {
    let mut channel = Channel::new();
    for cause in ["", "unknown", "disk", "unknown", "disk", "down", "", "down", ""] {
        channel.step(&["lag", cause]);
    }
    channel.step(&["lag", "unknown", "nobody"]);
    channel.step(&[]);
    let messages = channel.finish();
    assert_eq!(
        first_lines(&messages),
        [
            "[FIRING] Lag: Follower 1 is slow (group=lag, severity=warning)",
            "Node 3: unknown.",
            "Node 3: disk.",
            "Node 3: down.",
            "[RESOLVED] Node 3: down.",
        ]
    );
    assert_eq!(messages[3]["alerts"][0]["annotations"]["diagnosis_cause"], "down");
}

#[test]
fn a_cause_that_swings_is_announced_once() {
    let mut channel = Channel::new();
    for _ in 0..30 {
        channel.stay(20, &["writes", "disk"]);
        channel.stay(4, &["writes", "down"]);
    }
    assert_eq!(first_lines(&channel.finish()), ["Node 3: disk.", "Node 3: down."]);
}

#[test]
fn a_fault_that_comes_and_goes_ends_after_a_calm_minute() {
    let mut channel = Channel::new();
    for calm_seconds in [5, 59, 60, 0] {
        channel.step(&["writes", "disk"]);
        channel.stay(calm_seconds, &[]);
    }
    let expected = ["Node 3: disk.", "[RESOLVED] Node 3: disk.", "Node 3: disk."];
    assert_eq!(first_lines(&channel.finish()), expected);
}

#[test]
fn the_steps_of_a_recovery_are_not_news() {
    let mut channel = Channel::new();
    channel.stay(30, &["writes", "disk", "nobody"]);
    channel.stay(20, &["sync", "disk"]);
    channel.stay(5, &["lag", "down"]);
    channel.stay(20, &["rpc"]);
    channel.step(&[]);
    assert_eq!(first_lines(&channel.finish()), ["Node 3: disk.", "[RESOLVED] Node 3: disk."]);
}

#[test]
fn a_second_fault_of_a_cluster_is_announced_and_closed_during_the_first() {
    let mut channel = Channel::new();
    channel.stay(30, &["writes", "disk"]);
    channel.stay(11, &["writes", "disk", "second"]);
    channel.stay(301, &["writes", "disk"]);
    channel.step(&[]);
    let messages = channel.finish();
    let expected = ["Node 3: disk.", "Node 2: disk.", "Node 3: disk.", "[RESOLVED] Node 3: disk."];
    assert_eq!(first_lines(&messages), expected);
    assert_eq!(statuses(&messages[..3]), [("second", "resolved"), ("writes", "firing")].into());
}

#[test]
#[ignore = "slow"]
fn an_unexplained_symptom_waits_five_minutes_unless_it_names_a_node_or_is_about_safety() {
    for (name, seconds, is_sent) in [
        ("rpc", 290, false),
        ("rpc", 301, true),
        ("peer", 11, true),
        ("split", 1, true),
        ("logs", 1, true),
    ] {
        let mut channel = Channel::new();
        channel.step(&["writes", "disk"]);
        channel.stay(seconds, &["writes", "disk", name]);
        channel.step(&[]);
        let messages = channel.finish();
        assert_eq!(statuses(&messages[..2])[name] == "firing", is_sent, "{name} for {seconds} s");
    }
}

#[test]
fn more_harm_is_news_even_without_a_cause() {
    for (first, seconds, second, is_news) in [
        ("reads", 20, "quorum", true),
        ("reads", 5, "quorum", false),
        ("reads", 70, "failing", true),
        ("quorum", 2, "b", true),
        ("reads", 20, "failing", false),
        ("quorum", 70, "failing", false),
    ] {
        let mut channel = Channel::new();
        channel.stay(seconds, &[first]);
        channel.stay(10, &[first, second]);
        channel.step(&[]);
        assert_eq!(channel.finish().len(), 2 + usize::from(is_news), "{second} after {first}");
    }
}

#[test]
fn a_relapse_is_news_after_a_minute_although_a_warning_remains() {
    for (seconds, is_news) in [(50, false), (70, true)] {
        let mut channel = Channel::new();
        channel.step(&["down", "lag", "writes"]);
        channel.stay(seconds, &["down", "lag"]);
        channel.step(&["down", "lag", "writes"]);
        channel.step(&[]);
        assert_eq!(channel.finish().len(), 2 + usize::from(is_news), "after {seconds} s");
    }
}

#[test]
fn a_page_that_has_ended_is_closed_although_a_warning_remains() {
    let mut channel = Channel::new();
    channel.step(&["down", "lag", "writes"]);
    // The receiver still has the page open, so this is not news.
    channel.step(&["down", "lag"]);
    channel.step(&["down", "lag", "writes"]);
    channel.step(&["down", "lag"]);
    channel.node.step_by(5 * MINUTE_MS, &channel.notifier, &["down", "lag"]);
    channel.node.step_by(60 * MINUTE_MS, &channel.notifier, &["down", "lag"]);
    channel.step(&["down", "lag", "writes"]);
    let messages = channel.finish();
    let writes: Vec<_> = messages.chunks(1).map(|message| statuses(message)["writes"]).collect();
    assert_eq!(writes, ["firing", "resolved", "firing"]);
}

#[test]
fn a_page_is_sent_again_once_another_message_has_closed_it() {
    let mut channel = Channel::new();
    channel.step(&["down", "lag", "writes"]);
    channel.step(&["down", "lag", "plain"]);
    channel.step(&["down", "lag", "plain", "writes"]);
    let messages = channel.finish();
    let writes: Vec<_> = messages.chunks(1).map(|message| statuses(message)["writes"]).collect();
    assert_eq!(writes, ["firing", "resolved", "firing"]);
}

#[test]
fn an_alert_that_outlives_its_diagnosis_does_not_hide_the_next_fault() {
    let mut channel = Channel::new();
    channel.step(&["down", "lag"]);
    channel.node.step_by(5 * MINUTE_MS, &channel.notifier, &["lag"]);
    channel.step(&["down", "lag"]);
    assert_eq!(first_lines(&channel.finish()), ["Node 3: down."; 2]);
}

#[test]
fn other_faults_and_alerts_are_not_held_back() {
    let mut channel = Channel::new();
    let series = ["down", "writes", "lost_a", "lost_b", "plain"];
    for count in 2..=series.len() {
        channel.step(&series[..count]);
    }
    let expected = [
        "Node 3: down.",
        "lost_a has no quorum.",
        "lost_b has no quorum.",
        "[FIRING] Plain (group=plain)",
    ];
    assert_eq!(first_lines(&channel.finish()), expected);
}

#[test]
fn the_loss_of_the_same_partition_of_another_topic_is_news() {
    let mut channel = Channel::new();
    channel.stay(90, &["topic_a"]);
    channel.stay(90, &["topic_a", "topic_b"]);
    channel.step(&["topic_a"]);
    let messages = channel.finish();
    let alerts = messages.iter().flat_map(|message| message["alerts"].as_array().unwrap());
    let of_b = alerts.filter(|alert| text(alert, "/labels/topic") == "topic_b");
    assert_eq!(of_b.map(|alert| text(alert, "/status")).next(), Some("firing"));
}

#[test]
fn a_silenced_alert_is_not_sent_with_the_others() {
    let mut channel = Channel::new();
    channel.step(&["disk", "lag"]);
    channel.step(&["disk", "lag", "sync"]);
    silence(&mut channel.node, "sync", 60);
    channel.step(&["down", "lag", "sync"]);
    let messages = channel.finish();
    assert_eq!((messages.len(), statuses(&messages)), (2, [("lag", "firing")].into()));
}

#[test]
fn a_silence_leaves_no_incident_open() {
    let mut channel = Channel::new();
    channel.step(&["disk", "lag", "plain"]);
    for group in ["lag", "plain", "sync"] {
        silence(&mut channel.node, group, 3_600);
    }
    channel.step(&["disk", "lag", "plain", "sync"]);
    channel.step(&[]);
    assert_eq!(statuses(&channel.finish()), [("lag", "resolved"), ("plain", "resolved")].into());
}

#[test]
fn a_silenced_outage_holds_no_other_page_of_its_cluster_back() {
    let mut channel = Channel::new();
    silence(&mut channel.node, "a", 600);
    channel.stay(20, &["quorum"]);
    channel.step(&["quorum", "b"]);
    channel.step(&["quorum"]);
    let messages = channel.finish();
    assert_eq!(statuses(&messages[..1]), [("b", "firing")].into());
}

/// Checks each sequence of four states against a receiver that tracks alerts and groups.
#[test]
#[ignore = "slow"]
fn a_receiver_learns_of_every_alert_and_is_left_with_none_that_has_resolved() {
    let states: [&[&str]; 4] =
        [&["sync"], &["disk", "lag"], &["disk", "lag", "sync"], &["lag", "writes"]];
    for sequence in 0..4_usize.pow(4) {
        let steps = [0, 2, 4, 6].map(|shift| states[(sequence >> shift) % 4]);
        let mut channel = Channel::new();
        for series in steps {
            channel.step(series);
        }
        let ends = sequence.count_ones() % 2 == 0;
        if ends {
            channel.step(&[]);
        }
        let messages = channel.finish();
        let told = statuses(&messages);
        let fired: BTreeSet<_> = steps.concat().into_iter().filter(|one| *one != "disk").collect();
        for name in fired {
            let is_firing = !ends && steps[3].contains(&name);
            let status = if is_firing { "firing" } else { "resolved" };
            assert_eq!(told.get(name), Some(&status), "{name} in {steps:?}");
        }
        let groups = messages.iter().map(|one| (text(one, "/groupKey"), text(one, "/status")));
        let groups: BTreeMap<_, _> = groups.collect();
        assert_eq!(groups.values().all(|status| *status == "resolved"), ends, "{steps:?}");
    }
}

#[test]
fn alertmanager_and_logs_get_each_alert_with_the_diagnosis_first() {
    let server = FakeServer::always_ok("127.0.0.1:0");
    let (mut reader, writer) = pipe().unwrap();
    let mut node = node_with(RULES, RuleSettings::default());
    let notifier = node.notifier().handler("log", Log::to(writer));
    let notifier = notifier.handler("am", Alertmanager::new([server.url()])).start().unwrap();
    node.step(&notifier, &["lag"]);
    // Alertmanager gets the diagnosis of `Lag` long before the resend delay has passed.
    node.step(&notifier, &["disk", "lag", "sync"]);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());

    let mut summaries = BTreeMap::new();
    for request in server.requests() {
        for alert in serde_json::from_str::<Vec<Value>>(&request.body).unwrap() {
            let [name, summary] = ["/labels/alertname", "/annotations/summary"];
            summaries.insert(text(&alert, name).to_owned(), text(&alert, summary).to_owned());
        }
    }
    assert_eq!(
        summaries.into_values().collect::<Vec<_>>(),
        ["Node 3: disk.\nFollower 1 is slow"; 2]
    );
    drop(notifier);
    let mut log = String::new();
    reader.read_to_string(&mut log).unwrap();
    let (_time, fields) = log.lines().nth(1).unwrap().split_once(' ').unwrap();
    assert!(fields.starts_with("diagnosis=\"Node 3: disk.\" alert=Sync "), "{log}");
}
