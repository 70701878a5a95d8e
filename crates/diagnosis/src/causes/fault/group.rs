//! What can be wrong with a Raft group without being the fault of one node, and the words for it.

use super::{LinkProblem, Starvation};
use crate::causes::cause::{
    CPU, DOWN, ELECTIONS, FaultCause, NETWORK, OVERLOAD, RESTARTS, UNKNOWN,
};
use crate::causes::evidence::Work;
use crate::causes::finding::{duration, percent};
use crate::pace::Pace;
use std::fmt::{self, Display, Formatter};

/// The most targets that a sentence lists.
const MAX_TARGETS: usize = 5;

/// Displays as a sentence.
#[derive(Clone, Debug)]
pub(crate) enum GroupFault {
    // It has no steady leader.
    NodesKeepStopping { stops: f64, pace: Pace },
    Elections { elections: Elections, lost_appends: f64 },
    UnseenMembers { members: Vec<String>, targets: Vec<String>, all_refuse: bool },
    SilentLoops,
    AloneWithoutQuorum,

    // Its leader has trouble with its followers.
    CutLink { leader: String, follower: String, reached: String },
    AlwaysSlowLinks(LinkProblem),
    FailingNetwork { leader: String, followers: Vec<String> },
    TroubleReaching { leader: String, followers: Vec<String> },
    TroubleAfterStall { leader: String, followers: Vec<String> },

    // All of its nodes are short of something.
    Starved { on_leader: Starvation },
    Overload { commit_rate: f64, saturation: Saturation, harm: Harm },
    Collapse { commit_rate: f64, busy_share: f64, error_share: f64 },
    RisenLoad(Unit, Work),
    LargeBatches(Unit, Work),
    Surge { rate: f64 },

    Unexplained(Unexplained),
}

/// The elections of the last minute.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Elections {
    Won(f64, Pace),
    Failed(f64, Pace),
}

/// What shows that a leader can take no more.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Saturation {
    Storage { busy_share: f64 },
    Queue { writes: f64 },
    Cpus(f64),
}

/// How requests suffer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Harm {
    Fail { share: f64 },
    Late(f64),
}

/// What the work of a state machine is counted in.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Unit {
    Entries,
    Writes,
}

/// What is known of a problem without a known cause.
#[derive(Clone, Debug)]
pub(crate) enum Unexplained {
    ActiveAlert,
    TroubleWithFollower,
    FollowersBehind {
        leader: String,
    },
    SlowTurns,
    AppendsStall {
        longest: f64,
    },
    LeaderChanges,
    NoProgress,
    NoLogs,
    LostLeader,
    NoLeader,
    WritesFail {
        node: String,
    },
    WritesLate {
        node: String,
    },
    /// `stage` is the one that takes most of their time.
    WritesSlow {
        node: String,
        stage: Option<String>,
    },
    ReadsFail {
        node: String,
    },
    ReadsSlow {
        node: String,
        stage: Option<String>,
    },
    Requests {
        nodes: Vec<String>,
        harm: Harm,
    },
    PastRequests,
    Canary,
}

impl GroupFault {
    pub fn cause(&self) -> FaultCause {
        match self {
            Self::NodesKeepStopping { .. } => RESTARTS,
            Self::Elections { lost_appends: 0.0, .. } => ELECTIONS,
            // Any further target may be another service, and then so may each of them.
            Self::UnseenMembers { members, targets, all_refuse: true }
                if targets.len() == members.len() =>
            {
                DOWN
            }
            Self::CutLink { .. } | Self::AlwaysSlowLinks(_) | Self::FailingNetwork { .. } => {
                NETWORK
            }
            Self::Starved { .. } => CPU,
            Self::Overload { .. } | Self::Collapse { .. } | Self::RisenLoad(..) => OVERLOAD,
            Self::Elections { .. }
            | Self::UnseenMembers { .. }
            | Self::SilentLoops
            | Self::AloneWithoutQuorum
            | Self::TroubleReaching { .. }
            | Self::TroubleAfterStall { .. }
            | Self::LargeBatches(..)
            | Self::Surge { .. }
            | Self::Unexplained(_) => UNKNOWN,
        }
    }
}

impl Display for GroupFault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NodesKeepStopping { stops, pace } => write!(
                f,
                "The group keeps losing its leader: its Raft nodes have stopped {stops} times \
                 in the last {}, while their processes ran on.",
                pace.minutes(1)
            ),
            Self::Elections { elections, lost_appends: 0.0 } => write!(
                f,
                "The group keeps holding elections: {elections}, and no node shows a fault."
            ),
            Self::Elections { elections, lost_appends } => write!(
                f,
                "The group keeps holding elections: {elections}, and the evidence does not \
                 show why {} of the appends to a follower have failed.",
                percent(*lost_appends)
            ),
            Self::UnseenMembers { members, targets, all_refuse } => write!(
                f,
                "The group has no quorum: it has members that are not visible ({}), and \
                 targets whose Raft IDs are not known {} ({}{}).",
                members.join(", "),
                if *all_refuse { "refuse connections" } else { "cannot be scraped" },
                targets[..targets.len().min(MAX_TARGETS)].join(", "),
                if targets.len() > MAX_TARGETS { " and others" } else { "" },
            ),
            Self::SilentLoops => write!(
                f,
                "No visible node's loop is running, and the evidence does not show whether \
                 they are idle or stuck."
            ),
            Self::AloneWithoutQuorum => write!(
                f,
                "This node has no quorum, and its own metrics do not show whether it is cut \
                 off or its peers are down."
            ),

            Self::CutLink { leader, follower, reached } => write!(
                f,
                "The link between nodes {leader} and {follower} is failing: both are running, \
                 and both reach node {reached}."
            ),
            Self::AlwaysSlowLinks(problem) => write!(
                f,
                "The links between the nodes have always been slow: the leader sees \
                 {problem}; if that is normal, raise the expected latency."
            ),
            Self::FailingNetwork { leader, followers } => write!(
                f,
                "The network between node {leader} and {} is failing, and the evidence does \
                 not show on which side.",
                list(followers)
            ),
            Self::TroubleReaching { leader, followers } => write!(
                f,
                "Node {leader} has trouble reaching {}, and the evidence does not show which \
                 side is at fault.",
                list(followers)
            ),
            Self::TroubleAfterStall { leader, followers } => write!(
                f,
                "Node {leader} has just been held up by its own storage or loop, and the \
                 evidence does not show whether that is why it has trouble reaching {}.",
                list(followers)
            ),

            Self::Starved { on_leader } => {
                write!(f, "The nodes are starved of CPU. On the leader, {on_leader}.")
            }
            Self::Overload { commit_rate, saturation, harm } => {
                let effect = match *harm {
                    Harm::Fail { share } => format!("{} of the writes fail", percent(share)),
                    Harm::Late(time) => format!("writes take up to {}", duration(time)),
                };
                write!(
                    f,
                    "The group is overloaded: its leader commits {commit_rate:.0} entries per \
                 second and {saturation}, but {effect}."
                )
            }
            Self::Collapse { commit_rate, busy_share, error_share } => write!(
                f,
                "The group is overloaded: no leader serves it steadily and {} of the writes \
                 fail, while a node without a fault commits {commit_rate:.0} entries per \
                 second and appends or applies for {} of the time.",
                percent(*error_share),
                percent(*busy_share)
            ),
            Self::RisenLoad(unit, work) => write!(
                f,
                "The group is overloaded: {} still takes only {} to apply, but the load has \
                 risen to {:.0} {} per second, so its batches are large and slow.",
                unit.one(),
                duration(work.time_each),
                work.rate,
                unit.many()
            ),
            Self::LargeBatches(unit, work) => write!(
                f,
                "The group applies {:.0} {} per second in large, slow batches, at {} each, \
                 and the evidence does not show whether it is overloaded or its state machine \
                 has become slower.",
                work.rate,
                unit.many(),
                duration(work.time_each)
            ),
            Self::Surge { rate } => write!(
                f,
                "Requests pile up at {rate:.0} per second, several times as many as were \
                 served before, and the evidence does not show whether they block the \
                 executor or the storage has become slow."
            ),

            Self::Unexplained(known) => write!(f, "{known}, and the evidence does not show why."),
        }
    }
}

impl Display for Unexplained {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::ActiveAlert => write!(f, "An alert about a node is still active"),
            Self::TroubleWithFollower => write!(f, "A leader has had trouble with a follower"),
            Self::FollowersBehind { leader } => {
                write!(f, "The followers of node {leader} are behind")
            }
            Self::SlowTurns => write!(f, "A loop has had slow turns"),
            Self::AppendsStall { longest } => write!(
                f,
                "Log appends have lately stalled on all visible nodes, for up to {}",
                duration(*longest)
            ),
            Self::LeaderChanges => write!(f, "The leader has changed often in the last minutes"),
            Self::NoProgress => write!(f, "The group has not been making steady progress"),
            Self::NoLogs => {
                write!(f, "The nodes have started without their logs and wait to be added")
            }
            Self::LostLeader => write!(f, "A node has lost its leader"),
            Self::NoLeader => {
                write!(f, "The group has no leader although no visible node reports a fault")
            }
            Self::WritesFail { node } => write!(f, "Writes fail on node {node}"),
            Self::WritesLate { node } => write!(f, "The slowest writes of node {node} are late"),
            Self::WritesSlow { node, stage } => {
                write!(f, "The slowest writes of node {node} ")?;
                match stage.as_deref() {
                    Some("replication") => write!(f, "wait for replication"),
                    Some(stage) => write!(f, "spend their time in the stage {stage}"),
                    None => write!(f, "are slow in no single stage"),
                }
            }
            Self::ReadsFail { node } => write!(f, "Reads fail on node {node}"),
            Self::ReadsSlow { node, stage } => {
                let how = match stage.as_deref() {
                    Some("quorum") => "wait mostly for the quorum to confirm the leader",
                    Some("apply") => "wait mostly for committed entries to be applied",
                    _ => "are slow",
                };
                write!(f, "The reads of node {node} {how}")
            }
            Self::Requests { nodes, harm } => {
                let effect = match *harm {
                    Harm::Fail { share } => format!("fails up to {} of", percent(share)),
                    Harm::Late(time) => format!("takes {} or more for some of", duration(time)),
                };
                write!(
                    f,
                    "The application {effect} its writes or reads on {}, although the group has a \
                 leader with a quorum",
                    list(nodes)
                )
            }
            Self::PastRequests => {
                write!(f, "Requests have lately failed or been late, or nearly all were cancelled")
            }
            Self::Canary => write!(
                f,
                "A canary has lately not been served, although the group now has a leader \
                 with a quorum"
            ),
        }
    }
}

impl Display for Elections {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Won(count, pace) => {
                write!(f, "its leader has changed {count} times in the last {}", pace.minutes(1))
            }
            Self::Failed(count, pace) => write!(
                f,
                "its nodes reach each other, but have begun {count} elections each in the \
                 last {} without a winner",
                pace.minutes(1)
            ),
        }
    }
}

impl Display for Saturation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Storage { busy_share } => {
                write!(f, "appends or applies for {} of the time", percent(busy_share))
            }
            Self::Queue { writes } => write!(f, "has about {writes:.0} writes in its queue"),
            Self::Cpus(count) => write!(f, "uses {count:.1} CPUs"),
        }
    }
}

impl Unit {
    fn one(self) -> &'static str {
        match self {
            Unit::Entries => "an entry",
            Unit::Writes => "a write",
        }
    }

    fn many(self) -> &'static str {
        match self {
            Unit::Entries => "entries",
            Unit::Writes => "writes",
        }
    }
}

/// Names nodes, as in "nodes 2, 3".
fn list(ids: &[String]) -> String {
    let noun = if ids.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", ids.join(", "))
}
