//! Only voters can lead, so only their series show whether a group is served.

use tachometer::catalogue;
use tachometer::catalogue::raft::NodeState::{self, Follower, Learner};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use test_support::promql::memory::MemorySource;

const SECONDS: i64 = 100;
const INTERVAL: usize = 5;
const ELECTION_AT: i64 = 80;

/// Returns whether `RaftOftenUnavailable` fires after an election among three voters. Only the replicas with these
/// `states` have series of the group, and none of them serves. One without a state has been removed.
fn pages(states: &[NodeState], is_promoted: bool) -> bool {
    let seconds = Vec::from_iter((0..SECONDS).step_by(INTERVAL));
    let samples = |before: f64, after: f64| {
        let value = |second| if second < ELECTION_AT { before } else { after };
        Vec::from_iter(seconds.iter().map(|&second| (second * 1_000, value(second))))
    };
    let constant = |value: f64| samples(value, value);
    let mut source = MemorySource(Vec::new());
    for (state, id) in states.iter().zip(["1", "2", "3", "4"]) {
        let own = |name| vec![("__name__", name), ("instance", id), ("group", "example")];
        let about = |name, node| [own(name), vec![("node", node)]].concat();
        source = source
            .with(&own("raft_serving_seconds_total"), &constant(0.0))
            .with(&own("raft_member"), &constant((*state != NodeState::None).into()))
            .with(&own("raft_current_term"), &samples(1.0, 2.0))
            .with(&own("raft_cluster_size"), &constant(3.0))
            .with(&about("raft_node_info", id), &constant(1.0))
            .with(&about("raft_node_state", id), &constant(state.value()))
            // Each replica also reports the role of a learner that is not visible.
            .with(&about("raft_node_state", "9"), &constant(Learner.value()));
        if is_promoted {
            let mut labels = vec![("__name__", "raft_groups_promoted"), ("instance", id)];
            labels.extend([("group", "(other)"), ("remainder", "true"), ("promoted", "example")]);
            source = source.with(&labels, &constant(1.0));
        }
    }

    let file = RuleFile::of_bundles("raft.yml", &catalogue::declarations()[..4]).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    for second in seconds {
        assert_eq!(rules.evaluate(second * 1_000, &source).failures, 0);
        let mut firing = rules.alerts().filter(|it| it.2.state == AlertState::Firing);
        if firing.any(|(_, name, _)| name == "RaftOftenUnavailable") {
            return true;
        }
    }
    false
}

#[test]
fn a_promoted_learner_does_not_stand_for_a_voter_that_shares_its_series() {
    assert!(pages(&[Follower, Follower, Follower, Learner], true));
    assert!(!pages(&[Follower, Follower, Learner], true));
}

#[test]
fn a_removed_replica_does_not_stand_for_a_voter_that_shares_its_series() {
    assert!(!pages(&[Follower, Follower, NodeState::None], true));
}

#[test]
fn a_learner_does_not_complete_a_visible_majority() {
    assert!(pages(&[Follower, Follower, Learner], false));
    assert!(!pages(&[Follower, Learner], false));
}
