//! The diagnosis without alerts, and with Prometheus's `up` in place of a fleet's series.

use super::{Fleet, MS};
use std::time::Duration;
use tachometer::Unregister as _;
use tachometer::catalogue::canary::CanaryMetrics;
use tachometer::catalogue::hotstuff2::Conduct;
use tachometer::catalogue::raft::{
    NodeState, Outcome, RaftConditionMetrics, RaftMetrics, WriteStage,
};
use tachometer::query::{STALE, Settings};
use tachometer::rules::{RuleFile, RuleSettings, Rules};
use tachometer_diagnosis::{Survey, survey};
use test_support::promql::memory::MemorySource;

fn survey_at(fleet: &Fleet, seconds: f64, latency: Option<Duration>) -> Survey {
    survey(&fleet.history, (seconds * 1e3) as i64, &Settings::default(), latency, &[]).unwrap()
}

pub(super) fn faults(survey: &Survey) -> Vec<String> {
    let diagnoses = survey.faults.iter().map(|fault| fault.diagnosis());
    diagnoses.map(|it| format!("{} {}", it.node.unwrap_or("-"), it.cause)).collect()
}

#[test]
fn a_past_fault_is_found_by_the_limits_of_the_expected_latency() {
    let fleet = Fleet::new(3);
    let append = |millis: u64| {
        fleet.run(20, [true; 2], |nodes| nodes[1].raft.log_append_duration.record(millis * MS));
        fleet.unix_seconds()
    };
    let [before, during, after] = [1, 200, 1].map(append);
    for time in [before, after] {
        let healthy = survey_at(&fleet, time, None);
        assert_eq!((healthy.replicas, healthy.faults.len(), healthy.doubts), (3, 0, vec![]));
    }
    let faulty = survey_at(&fleet, during, None);
    assert_eq!(faults(&faulty), ["2 disk"]);
    assert!(faulty.faults[0].evidence.iter().any(|line| line.contains("median append 2")));
    assert_eq!(faults(&survey_at(&fleet, during, Some(Duration::from_secs(1)))), [""; 0]);
    assert_eq!(faults(&survey_at(&fleet, before, Some(Duration::from_millis(1)))), ["2 disk"]);
}

#[test]
#[ignore = "slow"]
fn a_failing_canary_is_a_fault_unless_its_cluster_has_another() {
    for (cluster, result, append_ms, expected) in [
        (None, "ok", 1, &[][..]),
        (None, "error", 1, &["- unknown"]),
        (None, "hanging", 1, &["- unknown"]),
        (None, "error", 400, &["1 disk"]),
        (Some(("cluster", "other")), "error", 400, &["1 disk", "- unknown"]),
    ] {
        let fleet = Fleet::new(3);
        let canary = CanaryMetrics::register(&fleet.registry.scope(cluster).unwrap()).unwrap();
        fleet.run(20, [true; 2], |nodes| {
            canary.requests.at(["write", result]).add(2);
            nodes[0].raft.log_append_duration.record(append_ms * MS);
        });
        let found = survey_at(&fleet, fleet.unix_seconds(), None);
        assert_eq!(faults(&found), expected, "{found:?}");
    }
}

#[test]
fn the_evidence_for_rare_stalls_has_their_length_and_their_stage() {
    let fleet = Fleet::new(1);
    fleet.run(3, [true; 2], |nodes| {
        nodes[0].raft.log_append_duration.record_n(MS, 200);
        nodes[0].raft.log_append_duration.record(300 * MS);
        super::causes::write(&nodes[0], &[(WriteStage::LogWrite, 300), (WriteStage::Apply, 100)]);
    });
    let found = survey_at(&fleet, fleet.unix_seconds(), None);
    assert_eq!(faults(&found), ["1 disk"]);
    let evidence = found.faults[0].evidence.concat();
    for fact in ["longest append 30", "the slowest writes spend 75 % in log_write"] {
        assert!(evidence.contains(fact), "{evidence}");
    }
}

#[test]
#[ignore = "slow"]
fn stalls_that_move_with_the_lead_are_never_healthy() {
    let fleet = Fleet::new(3);
    // One write in 50 is late, so that only the 99th percentile shows it.
    let stall = |leader: &super::Node| {
        leader.operations.write_duration.record_n(Duration::from_millis(1), 49);
        leader.raft.log_append_duration.record_n(MS, 200);
        leader.raft.log_append_duration.record(300 * MS);
        super::causes::write(leader, &[(WriteStage::LogWrite, 300)]);
    };
    fleet.run(20, [true; 2], |nodes| stall(&nodes[0]));
    assert_eq!(faults(&survey_at(&fleet, fleet.unix_seconds(), None)), ["1 disk"]);

    fleet.followers.iter().for_each(|follower| follower.last_heartbeat.set(0.0));
    let followers = ["1", "3"].map(|id| fleet.nodes[1].raft.peer(id));
    for (id, node) in (1..).zip(&fleet.nodes) {
        node.condition.serving.set((id == 2).into());
        node.raft.current_leader.set(2.0);
        node.raft.leader_changes.inc();
    }
    let run = |seconds, work: &dyn Fn(&super::Node)| {
        fleet.run(seconds, [false; 2], |nodes| {
            followers.iter().for_each(|it| it.last_heartbeat.set(fleet.unix_seconds()));
            work(&nodes[1]);
        });
        survey_at(&fleet, fleet.unix_seconds(), None)
    };
    let moved = run(2, &stall);
    assert!(moved.doubts.concat().contains("change of leader"), "{moved:?}");
    let later = run(12, &stall);
    assert!(later.doubts.concat().contains("change of leader"), "{later:?}");
    assert_eq!(faults(&run(4, &stall)), ["2 disk"]);
    let mended =
        run(16, &|leader| leader.operations.write_duration.record(Duration::from_millis(1)));
    assert_eq!((mended.faults.len(), mended.doubts), (0, vec![]));
}

#[test]
fn a_fault_that_keeps_a_node_from_learning_of_its_membership_is_found() {
    let fleet = Fleet::new(3);
    fleet.nodes[2].condition.member.set(0.0);
    fleet.followers[1].lag_seconds.set(5.0);
    fleet.run(20, [true; 2], |_| super::causes::lose_requests(&fleet, 1));
    assert_eq!(faults(&survey_at(&fleet, fleet.unix_seconds(), None)), ["3 network"]);
}

#[test]
fn groups_that_fail_in_different_unknown_ways_are_not_one_fault() {
    let fleet = Fleet::new(1);
    fleet.nodes[0].raft.unregister();
    fleet.nodes[0].condition.unregister();
    let groups = ["failing", "lost/1", "lost/2"].map(|group| {
        let scope = fleet.registry.scope([("instance", "n1"), ("group", group)]).unwrap();
        let raft = RaftMetrics::register(&scope).unwrap();
        let condition = RaftConditionMetrics::register(&scope).unwrap();
        condition.node_info.at(["1"]).set(1.0);
        condition.member.set(1.0);
        raft.running.set(1.0);
        raft.last_log_index.set(1.0);
        raft.cluster_size.set(3.0);
        if group == "failing" {
            condition.serving.set(1.0);
            raft.isr_size.set(3.0);
            raft.current_leader.set(1.0);
        } else {
            condition.quorum_absent.set(30.0);
            raft.current_leader.set(-1.0);
        }
        raft
    });
    fleet.run(40, [false; 2], |_| groups[0].proposals.at(Outcome::Error).add(10));

    let expected = [&["failing"][..], &["lost/1", "lost/2"]];
    let faults = survey_at(&fleet, fleet.unix_seconds(), None).faults;
    let mut found = Vec::from_iter(faults.iter().map(|fault| fault.groups.clone()));
    found.sort();
    assert_eq!(found, expected, "{faults:?}");
    let diagnoses = fleet.health.report().diagnoses;
    let mut found = Vec::from_iter(diagnoses.iter().map(|diagnosis| diagnosis.groups.clone()));
    found.sort();
    assert_eq!(found, expected, "{diagnoses:?}");
}

#[test]
fn nodes_that_have_lost_their_logs_are_not_healthy() {
    for (lag, expected) in [(5.0, &[][..]), (120.0, &["3 unknown"])] {
        let fleet = Fleet::new(3);
        fleet.nodes[2].condition.member.set(0.0);
        fleet.followers[1].lag_seconds.set(lag);
        fleet.run(2, [true; 2], |_| {});
        assert_eq!(faults(&survey_at(&fleet, fleet.unix_seconds(), None)), expected);
    }

    let fleet = Fleet::new(3);
    fleet.run(2, [true; 2], |nodes| nodes.iter().for_each(|node| node.condition.member.set(0.0)));
    let doubts = survey_at(&fleet, fleet.unix_seconds(), None).doubts;
    assert!(doubts.iter().any(|doubt| doubt.contains("have lost their logs")), "{doubts:?}");
}

#[test]
#[ignore = "slow"]
fn targets_that_are_not_up_are_down_only_if_they_fail_at_once() {
    for (dead, seconds, expected) in
        [(2.., 0.001, "3 down"), (2.., 10.0, "3 unknown"), (0.., 0.001, "- down")]
    {
        let fleet = Fleet::new(3);
        let mut gauges = Vec::new();
        for index in dead.take_while(|index| *index < 3) {
            fleet.nodes[index].raft.unregister();
            fleet.nodes[index].condition.unregister();
            let scope = fleet.registry.scope([("instance", format!("n{}", index + 1))]).unwrap();
            gauges.push(
                ["up", "scrape_duration_seconds"]
                    .map(|name| scope.gauge(name, "Of a target.").unwrap()),
            );
        }
        gauges.iter().for_each(|[_, duration]| duration.set(seconds));
        fleet.run(20, [true, false], |_| {});
        assert_eq!(faults(&survey_at(&fleet, fleet.unix_seconds(), None)), [expected]);
    }
}

#[test]
fn a_group_without_a_visible_leader_is_not_known_to_be_healthy() {
    let fleet = Fleet::new(3);
    fleet.run(5, [true; 2], |nodes| {
        nodes[0].raft.log_append_duration.record(MS);
        nodes[0].condition.serving.set(f64::NAN);
    });
    let survey = survey_at(&fleet, fleet.unix_seconds(), None);
    assert_eq!((survey.faults.len(), survey.doubts.len()), (0, 1));
}

/// Adds to `source` three targets with these `labels`, as Prometheus has them every 15 s until 300 s.
/// Node 1 leads. The nodes from `first_dead` on refuse connections after 200 s.
fn scraped(mut source: MemorySource, labels: &[(&str, &str)], first_dead: u8) -> MemorySource {
    let id_label =
        if labels.iter().any(|(name, _)| *name == "node") { "exported_node" } else { "node" };
    for id in 1..=3 {
        let (instance, node) = (format!("n{id}"), id.to_string());
        let mut add = |name: &str, own: &[(&str, &str)], value: &dyn Fn(bool) -> f64| {
            let all = [&[("__name__", name), ("instance", &instance)], labels, own].concat();
            let samples = (0..=20).map(|step| (step * 15_000, value(step * 15 > 200)));
            source = std::mem::take(&mut source).with(&all, &Vec::from_iter(samples));
        };
        let unless_dead = |value: f64| {
            move |is_late: bool| if is_late && id >= first_dead { STALE } else { value }
        };
        add("up", &[], &|is_late| f64::from(!is_late || id < first_dead));
        add("scrape_duration_seconds", &[], &|_| 0.002);
        add("raft_node_info", &[(id_label, &node)], &unless_dead(1.0));
        add("raft_serving", &[], &unless_dead(f64::from(id == 1)));
        add("raft_current_leader", &[], &unless_dead(1.0));
        for (follower, name) in [(2, "2"), (3, "3")].into_iter().filter(|_| id == 1) {
            let silence = if follower >= first_dead { 60.0 } else { 0.0 };
            add(
                "raft_follower_last_heartbeat_timestamp_seconds",
                &[("follower", name)],
                &unless_dead(1.0),
            );
            add("raft_follower_silence_seconds", &[("follower", name)], &unless_dead(silence));
        }
    }
    source
}

#[test]
fn requests_without_their_result_or_without_the_bound_of_their_latency_are_a_doubt() {
    let doubts = |result: &[(&str, &str)], bound: &str, latency_ms| {
        let mut source = scraped(MemorySource::default(), &[], 4);
        let buckets = "raft_request_duration_seconds_bucket";
        for (name, own) in [
            ("raft_requests_total", result),
            ("raft_requests_overdue", &[][..]),
            (buckets, &[("le", bound)][..]),
            (buckets, &[("le", "+Inf")][..]),
        ] {
            let labels = [&[("__name__", name), ("instance", "n1"), ("operation", "write")], own];
            source = source.with(&labels.concat(), &[(285_000, 1.0), (300_000, 1.0)]);
        }
        let latency = Some(Duration::from_millis(latency_ms));
        let survey = survey(&source, 300_000, &Settings::default(), latency, &[]).unwrap();
        ["no label result", "bucket bound"].map(|words| survey.doubts.concat().contains(words))
    };
    let result = [("result", "error")];
    assert_eq!(doubts(&result, "0.25", 250), [false, false]);
    assert_eq!(doubts(&[], "0.25", 250), [true, false]);
    assert_eq!(doubts(&result, "0.2", 250), [false, true]);
    assert_eq!(doubts(&result, "0.25", 700), [false, true]);
    assert_eq!(doubts(&result, "1.0", 700), [false, false]);
}

#[test]
fn a_dead_node_is_found_in_its_own_cluster_whatever_the_names_of_the_others() {
    for label in ["job", "cluster", "namespace"] {
        for (first_dead, expected) in [(3, "3 down"), (1, "- down")] {
            let with =
                |source, value, dead| scraped(source, &[(label, value), ("node", "host")], dead);
            let source = with(with(MemorySource::default(), "prod", 4), "staging", first_dead);
            let survey = survey(&source, 300_000, &Settings::default(), None, &[]).unwrap();
            assert_eq!(faults(&survey), [expected], "{label}");
            assert_eq!(survey.faults[0].cluster, [(label.to_owned(), "staging".to_owned())]);
        }
    }
}

#[test]
fn dead_voters_are_found_beside_a_learner_or_a_spare() {
    let learner = ("raft_node_state", "4", NodeState::Learner.value());
    for role in [learner, ("raft_member", "", 0.0)] {
        let mut source = scraped(MemorySource::default(), &[], 1);
        for (name, node, value) in [("up", "", 1.0), ("raft_node_info", "4", 1.0), role] {
            let samples = Vec::from_iter((0..=20).map(|step| (step * 15_000, value)));
            source =
                source.with(&[("__name__", name), ("instance", "n4"), ("node", node)], &samples);
        }
        let survey = survey(&source, 300_000, &Settings::default(), None, &[]).unwrap();
        assert_eq!(faults(&survey), ["1 down", "2 down", "3 down"], "{role:?}");
    }
}

#[test]
fn a_dead_validator_is_not_also_reported_as_a_node() {
    let mut source = scraped(MemorySource::default(), &[], 3);
    let zeros = Vec::from_iter((0..=20).map(|step| (step * 15_000, 0.0)));
    for instance in ["n1", "n2"] {
        for name in ["hotstuff_own_state", "raft_member"] {
            source = source.with(&[("__name__", name), ("instance", instance)], &zeros);
        }
    }
    let survey = survey(&source, 300_000, &Settings::default(), None, &[]).unwrap();
    assert_eq!(faults(&survey), ["3 down"]);
    let text = survey.faults[0].diagnosis().text;
    assert!(text.starts_with("Validator 3"), "{text}");
}

#[test]
fn a_proof_of_misbehaviour_explains_a_validator_that_does_not_vote() {
    let mut source = scraped(MemorySource::default(), &[], 4);
    let mut add = |labels: &[(&str, &str)], value: f64| {
        source = std::mem::take(&mut source).with(labels, &[(285_000, value), (300_000, value)]);
    };
    for (instance, conduct) in
        [("n1", Conduct::Active), ("n2", Conduct::Active), ("n3", Conduct::DoesNotVote)]
    {
        add(&[("__name__", "hotstuff_own_state"), ("instance", instance)], conduct.value());
    }
    let name = ("__name__", "hotstuff_byzantine_behaviors_total");
    add(&[name, ("instance", "n1"), ("validator", "3"), ("kind", "invalid_signature")], 5.0);
    let survey = survey(&source, 300_000, &Settings::default(), None, &[]).unwrap();
    assert_eq!(faults(&survey), ["3 byzantine"]);
    assert_eq!(
        survey.faults[0].diagnosis().text,
        "Validator 3 (n3) has violated the protocol: invalid signature; it does not vote."
    );
}

#[test]
fn an_alert_says_why_its_diagnosis_failed() {
    let text = "groups: [{name: a, rules: [{record: other, expr: 'vector(1)'}]}, {name: b, interval: 1h, \
                rules: [{alert: RaftStuck, expr: 'vector(1)', annotations: {description: Stuck.}}]}]";
    let query = Settings { max_samples: 10, ..Settings::default() };
    let source = scraped(MemorySource::default(), &[], 3);
    let error = survey(&source, 300_000, &query, None, &[]).unwrap_err();
    let file = RuleFile::parse("rules.yml", text).unwrap();
    let mut rules = Rules::new([file], RuleSettings { query, ..RuleSettings::default() });
    for time_ms in [300_000, 301_000] {
        assert_eq!(rules.evaluate(time_ms, &source).failures, 0);
        let annotations = Vec::from_iter(rules.alerts().next().unwrap().2.annotations.iter());
        assert_eq!(
            annotations,
            [("description", &*format!("Stuck. The diagnosis failed: {error}"))]
        );
    }
}
