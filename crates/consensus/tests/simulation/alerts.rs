//! The alerts that a fault must fire, and those that it may fire.

use crate::environment::Id;
use crate::episode::Episode::{self, *};
use tachometer::query::Labels;

/// An alert that must fire during a fault.
#[derive(Debug)]
pub struct ExpectedAlert {
    pub name: &'static str,
    /// The alert must have all of these labels.
    pub labels: Vec<(&'static str, String)>,
    /// The deadline, counted from the start of the fault.
    pub seconds: u64,
}

impl ExpectedAlert {
    pub fn matches(&self, name: &str, labels: &Labels) -> bool {
        name == self.name
            && self.labels.iter().all(|(label, value)| labels.get(label) == Some(value))
    }
}

/// Expects the alert `name`, with `label` set to the node `id`, within `seconds`.
pub fn expect(name: &'static str, label: &'static str, id: Id, seconds: u64) -> ExpectedAlert {
    ExpectedAlert { name, labels: vec![(label, id.to_string())], seconds }
}

/// Expects the alert `name`, with any labels, within `seconds`.
pub fn expect_anywhere(name: &'static str, seconds: u64) -> ExpectedAlert {
    ExpectedAlert { name, labels: Vec::new(), seconds }
}

/// Returns `true` if the fault of `episode` is a reason for the alert `name`.
pub fn explains(episode: Episode, name: &str) -> bool {
    // What a leader reports about a follower that does not respond. Clients do not notice the loss
    // of one node, so none of these alerts pages.
    const UNRESPONSIVE: &[&str] = &["RaftFollowerSilent", "RaftFollowerLag", "RaftRpcErrors"];
    // What a group reports if it cannot commit.
    const STUCK: &[&str] =
        &["RaftCommitsStalled", "RaftWritesFailing", "RaftReadsFailing", "RaftOftenUnavailable"];
    // These nodes report no requests, so their writes stand in. Only these faults keep writes waiting.
    if ["RaftClientsUnserved", "RaftClientsDegraded"].contains(&name) {
        return matches!(
            episode,
            QuorumLost | LongOutage | SlowDisks | SlowApply | HungDisk | HungApply | SlowReads
        );
    }
    let alerts: &[&[&str]] = match episode {
        FollowerDown | LeaderDown | MemberNeverStarts => &[UNRESPONSIVE],
        FollowerFarBehind => &[UNRESPONSIVE, &["RaftFollowerLagEntries"]],
        FollowerIsolated | FollowerCannotReceive | LeaderIsolated => {
            &[UNRESPONSIVE, &["RaftNodeIsolated"]]
        }
        BrokenDisk | BrokenApply => &[UNRESPONSIVE, &["RaftNodeFailed"]],
        DistantFollower => &[&["RaftFollowerSlow"]],
        // A run of lost requests can keep the follower behind. `truth` checks the lag that is reported.
        HeavyLoss => &[&["RaftRpcErrors", "RaftFollowerLag"]],
        QuorumLost | LongOutage => {
            &[UNRESPONSIVE, STUCK, &["RaftNoQuorum", "RaftNoLeader", "RaftLeaderIsolated"]]
        }
        // A follower responds only after it has written the entries.
        SlowDisks => {
            &[&["RaftDiskSlow", "RaftCommitLatencyHigh", "RaftWritesSlow", "RaftFollowerSlow"]]
        }
        SlowApply => &[&["RaftApplySlow", "RaftWritesSlow", "RaftNodeSlowerThanPeers"]],
        HungDisk => &[UNRESPONSIVE, STUCK, &["RaftOperationStalled", "RaftDiskSlow"]],
        HungApply => &[&["RaftOperationStalled", "RaftWritesFailing", "RaftReadsFailing"]],
        StoppedLoop => &[UNRESPONSIVE, &["RaftLoopStalled"]],
        SlowReads => {
            &[&["RaftReadsSlow", "RaftFollowerSlow", "RaftWritesSlow", "RaftCommitLatencyHigh"]]
        }
        RemoveLeader => &[STUCK],
        UnlabeledGroup => &[&["RaftGroupsMixed"]],
        EngineStops => &[&["RaftDataStale", "RaftDataAbsent"]],
        // Each election can delay writes. `RaftLeaderFlapping` is justified by the number of leader
        // changes, whatever caused them.
        Flapping => &[&["RaftCommitLatencyHigh", "RaftWritesSlow"]],
        Steady | Unobserved(_) | SlowFollower | OccasionalLoss | ShortOutage | DiskStall | Idle
        | RestartFollower | RestartLeader | TransferLeadership | RequestSnapshot
        | ReplaceMember | Burst => &[],
    };
    alerts.iter().any(|names| names.contains(&name))
}

/// Returns `true` if an alert with `labels` is about the node `id`, or about the whole group.
pub fn is_about(labels: &Labels, id: Id) -> bool {
    let nodes = ["replica", "follower", "peer"].map(|label| labels.get(label));
    nodes == [None; 3] || nodes.contains(&Some(&id.to_string()))
}
