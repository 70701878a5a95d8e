//! What the alerts of the bundles mean, for the diagnosis and for the setting of the expected latency.
//! Each bundle declares that beside its alerts. This module is only for the other tachometer crates.

use crate::thresholds::Latencies;

/// The alerts which say that a group commits nothing.
pub const OUTAGES: [&str; 3] = ["RaftClusterDown", "RaftNoQuorum", "HotStuffChainHalted"];

/// What an alert reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// All nodes of a cluster or of a group are gone.
    Roster,
    /// The clients of a group suffer, in whichever way.
    Clients,
    /// A canary suffers, whose requests may never reach a node.
    Canary,
    /// A replica's writes are slow.
    SlowWrites,
    /// A replica's writes fail.
    FailingWrites,
    /// A replica's reads are slow.
    SlowReads,
    /// A replica's reads fail.
    FailingReads,
    /// A replica's operations in this stage of a write are slow.
    SlowStage(&'static str),
    /// The turns of a replica's loop are slow.
    SlowTurns,
    /// The leader changes often.
    LeaderChanges,
    /// A group has several leaders.
    SeveralLeaders,
    /// Another problem of a replica, which its labels describe.
    Replica,
    /// A chain or a group has violated safety.
    Safety,
    /// A visible validator fails its duties.
    OwnValidator,
    /// Failed views or lost messages, which any absent validator causes.
    Absence,
    /// Another problem of a chain or a validator, which its labels describe.
    Chain,
    /// A problem of a node's process.
    NodeProcess,
    /// A problem of a fleet's target.
    Target,
    /// A problem of any process.
    Process,
}

impl Topic {
    /// Whether such alerts are diagnosed only for a BFT chain.
    pub fn is_of_chain(self) -> bool {
        matches!(self, Topic::Safety | Topic::OwnValidator | Topic::Absence | Topic::Chain)
    }
}

/// Selects the limit of an alert.
pub type Limit = fn(Latencies) -> f64;

/// The name of an alert, its topic, and its limit if that follows from the expected latency. A name that
/// ends with `*` stands for all others with that beginning, including the operator's own.
pub(crate) type Meaning = (&'static str, Topic, Option<Limit>);

fn find(alert: &str) -> Option<&'static Meaning> {
    let all = [
        crate::raft::MEANINGS,
        crate::hotstuff2::MEANINGS,
        crate::fleet::MEANINGS,
        crate::process::MEANINGS,
        crate::canary::MEANINGS,
    ];
    all.into_iter().flatten().find(|(name, ..)| match name.strip_suffix('*') {
        Some(beginning) => alert.starts_with(beginning),
        None => alert == *name,
    })
}

/// Returns the topic of the alert with this name.
pub fn topic(alert: &str) -> Option<Topic> {
    Some(find(alert)?.1)
}

/// Returns the limit of the alert with this name, if it follows from the expected latency.
pub fn limit(alert: &str) -> Option<Limit> {
    find(alert)?.2
}

/// Whether the alert with this name reports that replicas may disagree. No threshold affects such an alert.
pub fn is_about_safety(alert: &str) -> bool {
    matches!(topic(alert), Some(Topic::Safety | Topic::SeveralLeaders))
}
