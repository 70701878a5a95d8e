//! When notifications are sent: on state changes, after silences, on rule removal and after
//! restarts.
//!
//! `node.step(&notifier, &["a", "b"])` advances one second and evaluates the rules. The alert's
//! condition then holds for exactly the series whose `group` label is `a` or `b`.

use super::node::{Node, RULES, Received, node, recording_callback, rules};
use serde_json::Value;
use tachometer::notify::{Alertmanager, Callback, Notice, Notifier};
use tachometer::query::{MatchOp, Matcher};
use tachometer::rules::AlertState::{self, Firing, Inactive, Pending, Resolved};
use tachometer::rules::{RuleFile, RuleSettings, Rules, Silence};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::push::fake::FakeServer;

/// Silences the alerts with the given `group` label for the next `seconds`.
pub fn silence(node: &mut Node, group: &str, seconds: i64) {
    let silence = Silence {
        matchers: vec![Matcher::new("group", MatchOp::Equal, group).unwrap()],
        starts_ms: node.now_ms,
        ends_ms: node.now_ms + seconds * 1_000,
        created_by: "test".to_owned(),
        comment: String::new(),
    };
    node.rules.silence(silence, node.now_ms).unwrap();
}

/// Flushes the notifier and returns everything that the callback received.
fn flush(notifier: &Notifier, received: &Received) -> Vec<(String, AlertState)> {
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    received.lock().unwrap().clone()
}

fn to_owned_changes(changes: &[(&str, AlertState)]) -> Vec<(String, AlertState)> {
    changes.iter().map(|(group, state)| ((*group).to_owned(), *state)).collect()
}

#[test]
fn each_change_is_reported_once() {
    let mut node = node();
    let (callback, received) = recording_callback();
    let notifier = node.notifier().handler("mine", callback).start().unwrap();
    for without_leader in [&[][..], &["a"], &["a"], &["a", "b"], &["b"], &["a", "b"], &[]] {
        node.step(&notifier, without_leader);
    }
    let expected = [
        ("a", Firing),
        ("b", Firing),
        ("a", Resolved),
        ("a", Firing),
        ("a", Resolved),
        ("b", Resolved),
    ];
    assert_eq!(flush(&notifier, &received), to_owned_changes(&expected));
}

#[test]
fn pending_alerts_are_reported_only_on_request() {
    let mut node = crate::notify::node::node_with(
        &RULES.replace("expr:", "for: 2s\n    expr:"),
        RuleSettings::default(),
    );
    let (plain, received) = recording_callback();
    let (pending, received_with_pending) = recording_callback();
    let notifier = node.notifier().handler("plain", plain);
    let notifier = notifier.handler("pending", pending.pending(true)).start().unwrap();
    for without_leader in [&["a"][..], &[], &["a"], &["a"], &["a"], &[]] {
        node.step(&notifier, without_leader);
    }
    assert_eq!(flush(&notifier, &received), to_owned_changes(&[("a", Firing), ("a", Resolved)]));
    let expected = [Pending, Inactive, Pending, Firing, Resolved].map(|state| ("a", state));
    assert_eq!(flush(&notifier, &received_with_pending), to_owned_changes(&expected));
}

#[test]
fn pending_notices_name_the_right_file_when_groups_share_a_name() {
    let other = "groups:\n- name: raft\n  rules:\n  - {alert: Other, expr: leader > 7}\n";
    let with_delay = RULES.replace("expr:", "for: 2s\n    expr:");
    let files = [
        RuleFile::parse("other.yml", other).unwrap(),
        RuleFile::parse("raft.yml", &with_delay).unwrap(),
    ];
    let mut node = node();
    node.rules = Rules::new(files, RuleSettings::default());
    let received = Received::default();
    let sink = received.clone();
    let callback = Callback::new(move |notice: &Notice| {
        sink.lock().unwrap().push((notice.file.clone(), notice.to));
    });
    let notifier = node.notifier().handler("mine", callback.pending(true)).start().unwrap();
    node.step(&notifier, &["a"]);
    node.step(&notifier, &[]);
    let expected = [("raft.yml", Pending), ("raft.yml", Inactive)];
    assert_eq!(flush(&notifier, &received), to_owned_changes(&expected));
}

#[test]
fn silenced_alerts_are_reported_when_the_silence_ends() {
    let server = FakeServer::always_ok("127.0.0.1:0");
    let mut node = node();
    let (callback, received) = recording_callback();
    let alertmanager_handler = Alertmanager::new([format!("http://{}", server.address)]);
    let notifier = node
        .notifier()
        .handler("mine", callback)
        .handler("am", alertmanager_handler)
        .start()
        .unwrap();
    silence(&mut node, "a", 5);
    silence(&mut node, "b", 5);
    node.step(&notifier, &["a", "b"]);
    node.step(&notifier, &["a"]);
    assert_eq!(notifier.status().iter().map(|status| status.sent).sum::<u64>(), 0);
    for _ in 0..4 {
        node.step(&notifier, &["a"]);
    }
    // Only Alertmanager ends an alert without being told.
    silence(&mut node, "a", 5);
    node.step(&notifier, &[]);
    assert_eq!(flush(&notifier, &received), to_owned_changes(&[("a", Firing), ("a", Resolved)]));
    let bodies: Vec<Value> =
        server.requests().iter().map(|r| serde_json::from_str(&r.body).unwrap()).collect();
    assert_eq!(bodies.len(), 1, "{bodies:?}");
    assert_eq!(bodies[0][0]["labels"]["group"], "a");
}

#[test]
fn alert_of_a_removed_rule_becomes_inactive_not_resolved() {
    let mut node = node();
    let (callback, received) = recording_callback();
    let notifier = node.notifier().handler("mine", callback).start().unwrap();
    node.step(&notifier, &["a"]);
    // Reload with another group ahead of the alert's rule. The alert is not reported a second time.
    let state = node.rules.state(node.now_ms);
    let other_group = "groups:\n- name: other\n  rules:\n  - {alert: Other, expr: leader > 7}\n";
    node.rules = rules(&RULES.replace("groups:\n", other_group), RuleSettings::default());
    node.rules.restore(state, node.now_ms);
    node.step(&notifier, &["a"]);
    let status = notifier.status().remove(0);
    assert_eq!(status.waiting + status.sent as usize, 1);
    // Reload without the rule.
    node.rules = rules(other_group, RuleSettings::default());
    node.step(&notifier, &["a"]);
    assert_eq!(flush(&notifier, &received), to_owned_changes(&[("a", Firing), ("a", Inactive)]));
}

#[test]
fn alerts_are_reported_again_after_a_restart() {
    let mut node = node();
    let (old_callback, _) = recording_callback();
    let (new_callback, received) = recording_callback();
    let old_notifier = node.notifier().handler("before", old_callback).start().unwrap();
    node.step(&old_notifier, &["a", "b"]);
    let state = node.rules.state(node.now_ms);
    node.rules = rules(RULES, RuleSettings::default());
    node.rules.restore(state, node.now_ms);
    let notifier = node.notifier().handler("after", new_callback).start().unwrap();
    // Alert `a` is still firing, so it is reported again. Alert `b` is reported as resolved,
    // because the old notifier may have reported it as firing.
    node.step(&notifier, &["a"]);
    node.step(&notifier, &["a"]);
    assert_eq!(flush(&notifier, &received), to_owned_changes(&[("a", Firing), ("b", Resolved)]));
}

#[test]
fn alerts_are_resent_to_alertmanager_after_the_delay() {
    let server = FakeServer::always_ok("127.0.0.1:0");
    let mut node = node();
    let alertmanager_handler = Alertmanager::new([format!("http://{}/am/", server.address)]);
    let notifier = node.notifier().handler("am", alertmanager_handler).start().unwrap();
    let mut sent = Vec::new();
    let start_ms = node.now_ms;
    let mut record_request = |node: &Node, expected: usize| {
        server.wait_for(expected);
        let request = server.requests().pop().unwrap();
        assert!(request.head.starts_with("POST /am/api/v2/alerts HTTP/1.1"), "{}", request.head);
        assert_eq!(request.header("content-type"), Some("application/json"));
        let body: Value = serde_json::from_str(&request.body).unwrap();
        let at = |field: &str| parse_time_ms(body[0][field].as_str().unwrap());
        sent.push((node.now_ms - start_ms, at("startsAt") - start_ms, at("endsAt") - start_ms));
    };
    node.step(&notifier, &["a"]);
    record_request(&node, 1);
    // As in Prometheus, an alert is not resent until the delay has been exceeded.
    node.step_by(60_000, &notifier, &["a"]);
    node.step(&notifier, &["a"]);
    record_request(&node, 2);
    node.step(&notifier, &[]);
    record_request(&node, 3);
    node.step_by(61_000, &notifier, &[]);
    record_request(&node, 4);
    // After 15 minutes, the resolved alert is discarded and no longer resent.
    node.step_by(840_000, &notifier, &[]);
    node.step_by(61_000, &notifier, &[]);
    node.step_by(61_000, &notifier, &["z"]);
    record_request(&node, 5);
    // The send time, `startsAt` and `endsAt` of each request, in milliseconds since the start. A
    // firing alert ends four resend delays (240 s) after it is sent.
    let expected = [
        (1_000, 1_000, 241_000),
        (62_000, 1_000, 302_000),
        (63_000, 1_000, 63_000),
        (124_000, 1_000, 63_000),
        // The alert for group `z`.
        (1_086_000, 1_086_000, 1_326_000),
    ];
    assert_eq!(sent, expected);
}

/// Parses an RFC 3339 time as Unix milliseconds.
pub fn parse_time_ms(text: &str) -> i64 {
    (parse_time_seconds(text) * 1_000.0).round() as i64
}

/// Parses a time such as `2026-11-21T16:47:01.250Z` as Unix seconds. The days are simply added up,
/// so that the result does not depend on the calendar code under test.
fn parse_time_seconds(text: &str) -> f64 {
    let number = |from: usize, to: usize| text[from..to].parse::<u32>().unwrap();
    assert!(text.ends_with('Z'), "{text}");
    let is_leap_year = |year: u32| {
        year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
    };
    let (year, month) = (number(0, 4), number(5, 7));
    let month_lengths =
        [31, if is_leap_year(year) { 29 } else { 28 }, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let year_days: u32 = (1970..year).map(|year| if is_leap_year(year) { 366 } else { 365 }).sum();
    let month_days: u32 = month_lengths[..month as usize - 1].iter().sum();
    let days = year_days + month_days + number(8, 10) - 1;
    let seconds_of_day = number(11, 13) * 3_600 + number(14, 16) * 60 + number(17, 19);
    let fraction: f64 = format!("0{}", &text[19..text.len() - 1]).parse().unwrap();
    f64::from(days) * 86_400.0 + f64::from(seconds_of_day) + fraction
}
