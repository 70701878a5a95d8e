//! Grouping alerts by cause and naming the faulty node, with alerts taken from real clusters.
//!
//! An alert accuses the node in its `peer` or `follower` label. A consensus or network alert that
//! accuses no node is a complaint.

use tachometer_alerting::causes::{Cause, RowAlert, causes, causes_by_state, rows};
use tachometer_alerting::rules::AlertState;
use tachometer_diagnosis::{Layout, Naming};
use tachometer_query::{Labels, Settings};
use test_support::promql::memory::MemorySource;

/// Parses `name label=value …`.
fn labels(text: &str) -> Labels {
    let (name, rest) = text.split_once(' ').unwrap_or((text, ""));
    let pairs = rest.split_whitespace().filter_map(|pair| pair.split_once('='));
    Labels::new(pairs.chain([("alertname", name)]))
}

/// Groups alerts of the form `name label=value …`, and returns each cause's node and alert names.
/// Alerts are firing unless they have `alertstate=pending`.
fn causes_of(alerts: &[&str]) -> Vec<(Option<String>, Vec<String>)> {
    let alerts: Vec<Labels> = alerts.iter().copied().map(labels).collect();
    let name = |at: usize| alerts[at].get("alertname").unwrap_or_default().to_owned();
    let state = |alert: &Labels| match alert.get("alertstate") {
        Some("pending") => AlertState::Pending,
        _ => AlertState::Firing,
    };
    let states: Vec<_> = alerts.iter().map(|alert| (alert, state(alert))).collect();
    let causes = causes_by_state(&states);
    let total: usize = causes.iter().map(|cause| cause.alerts.len()).sum();
    assert_eq!(total, alerts.len(), "each alert is in one cause");
    causes
        .into_iter()
        .map(|cause| (cause.node, cause.alerts.into_iter().map(name).collect()))
        .collect()
}

fn cause_of(node: &str, alerts: &[&str]) -> (Option<String>, Vec<String>) {
    (Some(node.to_owned()), alerts.iter().map(|&name| name.to_owned()).collect())
}

#[test]
fn an_isolated_follower_is_the_cause_although_its_alerts_name_all_peers() {
    let alerts = [
        "RaftNoLeader replica=2 component=consensus severity=critical",
        "RaftFollowerLag replica=1 follower=2 component=consensus severity=warning",
        "RaftRpcErrors replica=2 peer=1 component=network severity=warning",
        "RaftRpcErrors replica=2 peer=3 component=network severity=warning",
    ];
    let all = ["RaftNoLeader", "RaftFollowerLag", "RaftRpcErrors", "RaftRpcErrors"];
    assert_eq!(causes_of(&alerts), [cause_of("replica 2", &all)]);
}

#[test]
fn a_node_that_is_cut_off_is_blamed_while_an_accusation_is_still_pending() {
    let alerts = [
        "RaftFollowerSilent replica=1 follower=2 component=consensus severity=critical",
        "RaftRpcErrors replica=2 peer=1 component=network severity=warning",
        "RaftRpcErrors replica=2 peer=3 component=network severity=warning alertstate=pending",
    ];
    let all = ["RaftFollowerSilent", "RaftRpcErrors", "RaftRpcErrors"];
    assert_eq!(causes_of(&alerts), [cause_of("replica 2", &all)]);
}

#[test]
fn a_dead_replica_is_named_instead_of_the_live_ones() {
    let alerts = [
        "NoProgress replica=1 component=consensus",
        "NoProgress replica=2 component=consensus",
        "PeerSilent replica=1 peer=4 component=network",
        "PeerSilent replica=3 peer=4 component=network",
        "StorageFull replica=3 component=storage",
    ];
    let dead = cause_of("replica 4", &["PeerSilent", "PeerSilent", "NoProgress", "NoProgress"]);
    assert_eq!(causes_of(&alerts), [dead, cause_of("replica 3", &["StorageFull"])]);
}

#[test]
fn a_leader_with_two_silent_followers_is_not_blamed() {
    let alerts = ["Silent replica=1 follower=4", "Silent replica=1 follower=5"];
    assert_eq!(
        causes_of(&alerts),
        [cause_of("replica 4", &["Silent"]), cause_of("replica 5", &["Silent"])]
    );
}

#[test]
fn all_alerts_of_a_dead_process_have_one_cause() {
    // Two clusters whose replicas have the same names.
    let alerts = [
        "Stale instance=b replica=1 component=metrics",
        "Stale instance=b replica=2 component=metrics",
        "TargetDown instance=b",
        "TargetProblem source=b",
        "Full instance=a replica=1 component=storage",
    ];
    let target_down = cause_of("b", &["TargetDown", "TargetProblem", "Stale", "Stale"]);
    assert_eq!(causes_of(&alerts), [target_down, cause_of("replica 1", &["Full"])]);
}

#[test]
fn stale_alerts_of_a_dead_leader_accuse_no_node() {
    // A fleet monitor keeps its last scrape of the dead leader, which shows silent followers.
    let alerts = [
        "RaftFollowerSilent instance=n2 replica=2 follower=1 component=consensus severity=critical",
        "RaftFollowerSilent instance=n2 replica=2 follower=3 component=consensus severity=critical",
        "FleetTargetDown instance=n2 component=fleet severity=critical",
    ];
    let all = ["FleetTargetDown", "RaftFollowerSilent", "RaftFollowerSilent"];
    assert_eq!(causes_of(&alerts), [cause_of("n2", &all)]);
    // The leader's accusations still count if the monitor only reports it as slow.
    let slow =
        [alerts[0], alerts[1], "FleetTargetProblem source=n2 component=fleet severity=warning"];
    let silent = |node| cause_of(node, &["RaftFollowerSilent"]);
    let problem = cause_of("n2", &["FleetTargetProblem"]);
    assert_eq!(causes_of(&slow), [silent("replica 1"), silent("replica 3"), problem]);
}

#[test]
fn a_node_is_not_blamed_for_its_own_complaint() {
    // The first of three replicas reports slow views, and the faulty node is still unknown.
    let alone = ["NoProgress replica=2 component=consensus severity=critical"];
    assert_eq!(causes_of(&alone), [(None, vec!["NoProgress".to_owned()])]);
    // The same holds for processes without a node label.
    let alerts =
        ["NoProgress instance=a component=consensus", "NoProgress instance=b component=consensus"];
    assert_eq!(causes_of(&alerts), [(None, vec!["NoProgress".to_owned(); 2])]);
    // Once a node is accused, the complaint is attributed to it.
    let alerts = [alone[0], "PeerSilent replica=1 peer=4 component=network severity=critical"];
    assert_eq!(causes_of(&alerts), [cause_of("replica 4", &["PeerSilent", "NoProgress"])]);
}

#[test]
fn a_pending_alert_does_not_assign_blame_for_a_firing_one() {
    let alerts = [
        "RaftLeaderFlapping replica=3 component=consensus severity=warning",
        "RaftRpcErrors replica=3 peer=1 component=network severity=warning alertstate=pending",
    ];
    let unattributed = (None, vec!["RaftLeaderFlapping".to_owned()]);
    assert_eq!(causes_of(&alerts), [unattributed, cause_of("replica 1", &["RaftRpcErrors"])]);
    // A pending alert joins a firing one, and is listed after it.
    let alerts = [
        "RaftFollowerLag replica=1 follower=2 component=consensus severity=critical alertstate=pending",
        "RaftFollowerSilent replica=1 follower=2 component=consensus severity=warning",
    ];
    assert_eq!(
        causes_of(&alerts),
        [cause_of("replica 2", &["RaftFollowerSilent", "RaftFollowerLag"])]
    );
}

#[test]
fn a_complaint_from_all_nodes_names_no_node() {
    let alerts =
        ["NoProgress replica=1 component=consensus", "NoProgress replica=2 component=consensus"];
    assert_eq!(causes_of(&alerts), [(None, vec!["NoProgress".to_owned(); 2])]);
    assert_eq!(causes_of(&["Watchdog"]), [(None, vec!["Watchdog".to_owned()])]);
    assert_eq!(causes_of(&[]), []);
}

/// Raises `alerts(group)` in each of `groups` consensus groups. Returns the node of each cause, or
/// the empty string if it has none, and the number of groups that the cause affects.
fn causes_across_groups(
    groups: usize,
    alerts: impl Fn(usize) -> Vec<&'static str>,
) -> Vec<(String, usize)> {
    let in_group =
        |group| alerts(group).into_iter().map(move |alert| format!("{alert} group={group}"));
    let alerts: Vec<Labels> = (0..groups).flat_map(in_group).map(|text| labels(&text)).collect();
    let alerts: Vec<&Labels> = alerts.iter().collect();
    let row = |cause: Cause| (cause.node.clone().unwrap_or_default(), cause.group_count(&alerts));
    causes(&alerts).into_iter().map(row).collect()
}

#[test]
fn a_dead_node_is_one_cause_in_any_number_of_groups() {
    let found = causes_across_groups(600, |group| match group % 3 {
        0 => vec!["Silent node=1 follower=3", "RpcErrors node=1 peer=3"],
        1 => vec!["Silent node=2 follower=3", "Flapping node=1 component=consensus"],
        _ => vec![],
    });
    // Two thirds of the groups have alerts.
    assert_eq!(found, [("node 3".to_owned(), 400)]);
}

#[test]
fn a_remainder_is_not_counted_as_a_group() {
    for label in ["group", "shard", "partition"] {
        let alerts = ["a", "(other)"].map(|name| Labels::new([(label, name)]));
        let cause = Cause { node: None, alerts: vec![0, 1] };
        assert_eq!(cause.group_count(&alerts.each_ref()), 1, "{label}");
    }
}

#[test]
fn partitions_of_different_topics_are_different_groups() {
    let alerts = [
        "RaftFollowerSilent topic=a partition=1 node=1 follower=3 hostname=x",
        "RaftFollowerSilent topic=b partition=1 node=2 follower=3 hostname=y",
        "OwnRule topic=b partition=1 node=1 follower=3 hostname=x",
        "RaftLeaderUnstable topic=c partition=1 node=2 component=consensus",
    ];
    let alerts = alerts.map(labels);
    let alerts = alerts.each_ref();
    let row = |cause: Cause| (cause.group_count(&alerts), cause.node);
    let found = Vec::from_iter(causes(&alerts).into_iter().map(row));
    assert_eq!(found, [(2, Some("node 3".to_owned())), (1, None)]);
}

#[test]
fn any_label_in_which_the_replicas_differ_separates_the_groups_of_undiagnosed_alerts() {
    let mut source = MemorySource::default();
    for tenant in ["a", "b"] {
        let info = [("__name__", "raft_node_info"), ("node", "1"), ("tenant", tenant)];
        source = source.with(&info, &[(0, 1.0)]);
    }
    let layout = Layout::default().next(&source, 0, &Settings::default(), &[]).unwrap();
    let alerts = [
        "Silent tenant=a node=1 follower=3",
        "Flapping tenant=b node=1 component=consensus",
        "Stale tenant=a",
        "Stale tenant=b",
    ];
    let (alerts, annotations) = (alerts.map(labels), &Labels::empty());
    let state = AlertState::Firing;
    let alerts = alerts.each_ref().map(|labels| RowAlert { labels, annotations, state });
    let found = rows(&alerts, &layout.clusters(), &layout.naming());
    let found = Vec::from_iter(found.into_iter().map(|(cause, _)| cause.alerts));
    assert_eq!(found, [vec![0], vec![1], vec![2, 3]]);
}

#[test]
fn a_faulty_validator_comes_before_the_unexplained_trouble_of_its_own_clients() {
    let unexplained =
        Labels::new([("diagnosis", "Requests fail."), ("diagnosis_cause", "unknown")]);
    let named = Labels::new([
        ("diagnosis", "It is down."),
        ("diagnosis_cause", "down"),
        ("diagnosis_node", "4"),
    ]);
    let clients = labels("RaftClientsUnserved severity=critical cluster=a");
    for (fault, state, is_first) in [
        ("HotStuffValidatorAbsent severity=warning cluster=a", AlertState::Firing, true),
        ("HotStuffValidatorAbsent severity=warning cluster=a", AlertState::Pending, false),
        ("HotStuffValidatorAbsent severity=warning cluster=b", AlertState::Firing, false),
        ("RaftFollowerLag severity=warning cluster=a", AlertState::Firing, false),
    ] {
        let alerts = [
            RowAlert { labels: &clients, annotations: &unexplained, state: AlertState::Firing },
            RowAlert { labels: &labels(fault), annotations: &named, state },
        ];
        let found = rows(&alerts, &["cluster".to_owned()], &Naming::default());
        assert_eq!(found[0].0.node.is_some(), is_first, "{fault} {state:?}");
    }
}

#[test]
fn alerts_that_name_no_node_are_merged_across_groups() {
    let alerts = |_| vec!["Flapping node=1 component=consensus", "Stale", "Full node=2"];
    let unnamed = (String::new(), 50);
    assert_eq!(
        causes_across_groups(50, alerts),
        [unnamed.clone(), unnamed, ("node 2".to_owned(), 50)]
    );
    // The same report from every node of a group singles out none of them.
    assert_eq!(
        causes_across_groups(50, |_| vec!["Stale node=1", "Stale node=2"]),
        [(String::new(), 50)]
    );
}

#[test]
fn nodes_of_different_clusters_or_processes_stay_apart() {
    let clusters = ["Silent cluster=a node=1 follower=3", "Silent cluster=b node=1 follower=3"];
    assert_eq!(causes_of(&clusters).len(), 2);
    let processes = ["Full replica=1 group=x instance=a", "Full replica=1 group=y instance=b"];
    assert_eq!(causes_of(&processes).len(), 2);
}

#[test]
fn the_fault_of_one_environment_explains_no_alert_of_another() {
    for label in ["env", "environment"] {
        let silent = |stage| format!("Silent {label}={stage} node=1 follower=3");
        let own = cause_of("node 3", &["Silent"]);
        assert_eq!(causes_of(&[&silent("prod"), &silent("staging")]), [own.clone(), own.clone()]);
        let symptom = format!("Flapping {label}=prod component=consensus");
        let unexplained = (None, vec!["Flapping".to_owned()]);
        assert_eq!(causes_of(&[&silent("staging"), &symptom]), [own, unexplained], "{label}");
    }
}

#[test]
fn a_node_that_is_cut_off_names_itself() {
    let no_leader = "RaftNoLeader node=2 component=consensus";
    let calls = ["RaftRpcErrors node=2 peer=1", "RaftRpcErrors node=2 peer=3"];
    let names = ["RaftNoLeader", "RaftRpcErrors", "RaftRpcErrors"];
    assert_eq!(causes_of(&[no_leader, calls[0], calls[1]]), [cause_of("node 2", &names)]);
    let pending = calls.map(|alert| format!("{alert} alertstate=pending"));
    assert_eq!(causes_of(&[no_leader, &pending[0], &pending[1]]), [cause_of("node 2", &names)]);
    // In the groups that the node leads, its only alerts are about silent followers.
    let found = causes_across_groups(30, |group| match group % 3 {
        0 => vec!["Silent node=2 follower=1", "Silent node=2 follower=3"],
        _ => vec![no_leader, calls[0], calls[1]],
    });
    assert_eq!(found, [("node 2".to_owned(), 30)]);
}

#[test]
fn a_node_with_two_dead_peers_is_not_cut_off_if_it_reaches_others() {
    let cause_names = |causes: Vec<(String, usize)>| -> Vec<String> {
        causes.into_iter().map(|(node, _)| node).filter(|node| !node.is_empty()).collect()
    };
    let both =
        ["NoLeader node=1 component=consensus", "Calls node=1 peer=4", "Calls node=1 peer=5"];
    let mostly_one_peer_per_group =
        causes_across_groups(
            9,
            |group| if group == 0 { both.into() } else { vec![both[1 + group % 2]] },
        );
    assert_eq!(cause_names(mostly_one_peer_per_group), ["node 4", "node 5"]);
    let confirmed = causes_across_groups(1, |_| {
        [&both[..], &["Calls node=2 peer=4", "Calls node=2 peer=5"]].concat()
    });
    assert_eq!(cause_names(confirmed), ["node 4", "node 5"]);
}

#[test]
fn a_node_without_a_label_names_itself_when_it_is_cut_off() {
    let alerts =
        ["RpcErrors peer=1", "RpcErrors peer=3", "NoLeader component=consensus", "Watchdog"];
    let names = ["NoLeader", "RpcErrors", "RpcErrors"];
    assert_eq!(
        causes_of(&alerts),
        [cause_of("this node", &names), (None, vec!["Watchdog".to_owned()])]
    );
    let scraped = alerts.map(|alert| format!("{alert} instance=n2"));
    assert_eq!(causes_of(&[&scraped[0], &scraped[1], &scraped[2]]), [cause_of("n2", &names)]);
    assert_eq!(causes_of(&alerts[1..3]), [cause_of("node 3", &["RpcErrors", "NoLeader"])]);
}

#[test]
fn a_leader_whose_followers_are_known_to_be_down_is_not_cut_off() {
    let causes = causes_of(&[
        "LeaderIsolated instance=n2 node=2 component=consensus severity=critical",
        "Silent instance=n2 node=2 follower=1",
        "Silent instance=n2 node=2 follower=3",
        "TargetDown instance=n1 component=fleet severity=critical",
        "TargetDown instance=n3 component=fleet severity=critical",
        "Stale instance=n1 node=1",
        "Stale instance=n3 node=3",
    ]);
    let down = |node| cause_of(node, &["TargetDown", "Silent", "Stale"]);
    assert_eq!(causes, [(None, vec!["LeaderIsolated".to_owned()]), down("n1"), down("n3")]);
}

#[test]
fn the_alerts_of_a_cause_are_ordered_by_any_spelling_of_their_severity() {
    let alerts = [
        "Unknown replica=1 follower=2 severity=urgent",
        "Quiet replica=1 follower=2 severity=none",
        "Slow replica=1 follower=2 severity=warn",
        "Broken replica=1 follower=2 severity=Critical",
        "Down replica=1 follower=2 severity=failing",
    ];
    let ordered = ["Down", "Broken", "Slow", "Quiet", "Unknown"];
    assert_eq!(causes_of(&alerts), [cause_of("replica 2", &ordered)]);
}
