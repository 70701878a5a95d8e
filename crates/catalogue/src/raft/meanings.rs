//! What the alerts of the Raft bundles mean, and which of their recording rules have a limit.

use crate::meaning::{Meaning, Pattern, Role, Topic};

#[rustfmt::skip]
pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("RaftNoQuorum", Role::Outage).about(Topic::Replica),
    Meaning::new("RaftSplitBrain", Role::Damage).about(Topic::SeveralLeaders),
    Meaning::new("RaftLogsLost", Role::Damage).about(Topic::Replica),
    Meaning::new("RaftCommitsLost", Role::Damage).about(Topic::Safety),
    Meaning::new("RaftClientsUnserved", Role::Consequence).about(Topic::Clients),
    Meaning::new("RaftCommitsStalled", Role::Consequence).about(Topic::Replica),
    Meaning::new("RaftLeaderIsolated", Role::Consequence).about(Topic::Isolation),
    Meaning::new("RaftNoLeader", Role::Consequence).about(Topic::Isolation),
    Meaning::new("RaftOftenUnavailable", Role::Consequence).about(Topic::Replica),
    Meaning::new("RaftReadsFailing", Role::Consequence).about(Topic::FailingReads),
    Meaning::new("RaftReadsSlow", Role::Consequence).about(Topic::SlowReads).limited(|limits| limits.request),
    Meaning::new("RaftWritesFailing", Role::Consequence).about(Topic::FailingWrites),
    Meaning::new("RaftWritesSlow", Role::Consequence).about(Topic::SlowWrites).limited(|limits| limits.request),
    Meaning::new("RaftClientsDegraded", Role::Symptom).about(Topic::Clients),
    Meaning::new("RaftCommitLatencyHigh", Role::Symptom).about(Topic::SlowWrites).limited(|limits| limits.request),
    Meaning::new("RaftFollowerLag", Role::Symptom).about(Topic::Replica).limited(|limits| limits.lag),
    Meaning::new("RaftFollowerLagEntries", Role::Symptom).about(Topic::Replica),
    Meaning::new("RaftLeaderFlapping", Role::Symptom).about(Topic::LeaderChanges),
    Meaning::new("RaftRpcErrors", Role::Symptom).about(Topic::Replica),
    Meaning::new("RaftApplySlow", Role::Cluster).about(Topic::SlowStage("apply")).limited(|limits| limits.apply),
    Meaning::new("RaftDataAbsent", Role::Cluster).about(Topic::Replica),
    Meaning::new("RaftDataStale", Role::Cluster).about(Topic::Replica),
    Meaning::new("RaftDiskSlow", Role::Cluster).about(Topic::SlowStage("log_write")).limited(|limits| limits.append),
    Meaning::new("RaftFollowerSilent", Role::Cluster).about(Topic::Replica),
    Meaning::new("RaftFollowerSlow", Role::Cluster).about(Topic::Replica).limited(|limits| limits.round_trip),
    Meaning::new("RaftGroupsDown", Role::Cluster).about(Topic::Roster),
    Meaning::new("RaftGroupsMixed", Role::Cluster).about(Topic::SeveralLeaders),
    Meaning::new("RaftGroupsUnserved", Role::Cluster).about(Topic::Replica),
    Meaning::new("RaftLeaderPaused", Role::Cluster).about(Topic::NodeProcess).limited(|limits| limits.request),
    Meaning::new("RaftLeaderUnstable", Role::Cluster).about(Topic::LeaderChanges),
    Meaning::new("RaftLoopStalled", Role::Cluster).about(Topic::Replica),
    Meaning::new("RaftNodeFailed", Role::Cluster).about(Topic::Replica),
    Meaning::new("RaftNodeIsolated", Role::Cluster).about(Topic::Isolation),
    Meaning::new("RaftNodeRestarting", Role::Cluster).about(Topic::NodeProcess),
    Meaning::new("RaftNodeSlowerThanPeers", Role::Cluster).about(Topic::Replica),
    Meaning::new("RaftOperationStalled", Role::Cluster).about(Topic::Replica),
    Meaning::new("RaftTurnsSlow", Role::Cluster).about(Topic::SlowTurns).limited(|limits| limits.append),
];

pub(crate) const PATTERNS: &[Pattern] = &[
    ("raft:requests*", Topic::Clients, Some(|limits| limits.request)),
    ("raft:timed_writes_late:*", Topic::Clients, Some(|limits| limits.request)),
    ("raft:leader_changes_with_slow_writes:*", Topic::LeaderChanges, Some(|limits| limits.request)),
    ("raft:outlying_stage_seconds:p50", Topic::Replica, Some(|limits| limits.noticeable)),
    ("Raft*", Topic::Replica, None),
];
