//! Only voters can lead, so only their series show whether a group is served.

use super::unavailable::{firing_seconds, rule_file};
use tachometer::catalogue::raft::NodeState::{self, Follower, Learner};
use tachometer::query::STALE;
use test_support::promql::memory::MemorySource;

const SECONDS: i64 = 100;
const INTERVAL: usize = 5;
const ELECTION_AT: i64 = 80;

/// Returns whether `RaftOftenUnavailable` fires after an election among three voters. Only the replicas with these
/// `states` have series of the group, and none of them serves. One without a state has been removed.
fn pages(states: &[NodeState], is_promoted: bool) -> bool {
    pages_after_a_death(states, is_promoted, None)
}

/// Like [`pages`], but the series of the replica in the state `dying` end at the election.
fn pages_after_a_death(states: &[NodeState], is_promoted: bool, dying: Option<NodeState>) -> bool {
    let seconds = Vec::from_iter((0..SECONDS).step_by(INTERVAL));
    let samples = |before: f64, after: f64| {
        let value = |second| if second < ELECTION_AT { before } else { after };
        Vec::from_iter(seconds.iter().map(|&second| (second * 1_000, value(second))))
    };
    let mut source = MemorySource(Vec::new());
    for (state, id) in states.iter().zip(["1", "2", "3", "4"]) {
        let samples =
            |before, after| samples(before, if dying == Some(*state) { STALE } else { after });
        let constant = |value: f64| samples(value, value);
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

    !firing_seconds(rule_file(), &seconds, &source).is_empty()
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
    assert!(!pages_after_a_death(&[Follower, Learner], false, Some(Learner)));
}
