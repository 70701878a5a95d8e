//! What the alerts of the Raft bundles mean, and which of their recording rules have a limit.

use crate::meaning::{Meaning, Topic};

pub(crate) const MEANINGS: &[Meaning] = &[
    ("RaftClusterDown", Topic::Roster, None),
    ("RaftGroupsDown", Topic::Roster, None),
    ("RaftClientsUnserved", Topic::Clients, None),
    ("RaftClientsDegraded", Topic::Clients, None),
    ("raft:requests*", Topic::Clients, Some(|limits| limits.request)),
    ("RaftWritesSlow", Topic::SlowWrites, Some(|limits| limits.request)),
    ("RaftCommitLatencyHigh", Topic::SlowWrites, Some(|limits| limits.request)),
    ("RaftWritesFailing", Topic::FailingWrites, None),
    ("RaftReadsSlow", Topic::SlowReads, Some(|limits| limits.request)),
    ("RaftReadsFailing", Topic::FailingReads, None),
    ("RaftDiskSlow", Topic::SlowStage("log_write"), Some(|limits| limits.append)),
    ("RaftApplySlow", Topic::SlowStage("apply"), Some(|limits| limits.apply)),
    ("RaftTurnsSlow", Topic::SlowTurns, Some(|limits| limits.append)),
    ("RaftLeaderFlapping", Topic::LeaderChanges, None),
    ("RaftLeaderUnstable", Topic::LeaderChanges, None),
    ("raft:leader_changes_with_slow_writes:*", Topic::LeaderChanges, Some(|limits| limits.request)),
    ("RaftGroupsMixed", Topic::SeveralLeaders, None),
    ("RaftSplitBrain", Topic::SeveralLeaders, None),
    ("RaftCommitsLost", Topic::Safety, None),
    ("RaftNodeRestarting", Topic::NodeProcess, None),
    ("RaftLeaderPaused", Topic::NodeProcess, Some(|limits| limits.request)),
    ("RaftFollowerSlow", Topic::Replica, Some(|limits| limits.round_trip)),
    ("RaftFollowerLag", Topic::Replica, Some(|limits| limits.lag)),
    ("raft:outlying_stage_seconds:p50", Topic::Replica, Some(|limits| limits.noticeable)),
    ("Raft*", Topic::Replica, None),
];
