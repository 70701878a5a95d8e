//! What the built-in alerts mean to the notifier, Alertmanager, the diagnosis and the setting of
//! the expected latency. This module is only for the other tachometer crates.
//!
//! An alert that is scraped or loaded from a rule file is known only by its name. Each bundle
//! therefore has a table of meanings beside its alerts. The functions that search the tables are
//! not `#[inline]`, so that a program has only one copy of the tables.

mod table;

pub use table::{
    all, is_about_isolation, is_about_routes, is_about_safety, is_target_down, limit, names, role,
    topic,
};

use crate::thresholds::Latencies;

/// A regular expression for the alerts whose role is not [`Role::Separate`]. It also matches the
/// operator's own alerts whose names begin like those.
pub const CLUSTER_ALERTS: &str =
    "(Raft|HotStuff|Canary|FleetTarget|Process).*|FleetOutage|Service(Unheard|DataStale|Gone)";

/// How an alert relates to the others that one fault causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A page which says that a group commits nothing.
    Outage,
    /// A page which says that data is lost or may have diverged. It must not wait behind another
    /// page.
    Damage,
    /// A page that follows from an outage.
    Consequence,
    /// A warning that accompanies many pages, and points to no cause.
    Symptom,
    /// Any other alert that a fault of a cluster may cause.
    Cluster,
    /// An alert about something else than a cluster.
    Separate,
}

/// What an alert reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// All nodes of a cluster or of a group are gone.
    Roster,
    /// The clients of a group suffer, in whichever way.
    Clients,
    /// A canary's requests suffer. They may never reach a node.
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
    /// A replica is cut off from its quorum.
    Isolation,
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

/// Picks an alert's threshold, in seconds, from those that the expected latency implies.
pub type Limit = fn(Latencies) -> f64;

/// What a built-in alert means.
#[derive(Clone, Copy, Debug)]
pub struct Meaning {
    /// The alert's name.
    pub name: &'static str,
    /// How it relates to other alerts.
    pub role: Role,
    /// What the alert reports, which tells the diagnosis how to explain it. `None` if the diagnosis
    /// does not know the alert.
    topic: Option<Topic>,
    /// Picks the alert's threshold, if that depends on the latency that clients expect.
    limit: Option<Limit>,
    /// Whether the alert pages when the clients of a server's routes are not served. Such an alert
    /// has no diagnosis, but the diagnosis still reports if the series that it needs are missing.
    judges_routes: bool,
}

impl Meaning {
    pub(crate) const fn new(name: &'static str, role: Role) -> Meaning {
        Meaning { name, role, topic: None, limit: None, judges_routes: false }
    }

    pub(crate) const fn about(self, topic: Topic) -> Meaning {
        Meaning { topic: Some(topic), ..self }
    }

    pub(crate) const fn of_routes(self) -> Meaning {
        Meaning { judges_routes: true, ..self }
    }

    pub(crate) const fn limited(self, limit: Limit) -> Meaning {
        Meaning { limit: Some(limit), ..self }
    }
}

/// The name, topic and limit for rules that are not built-in alerts: recording rules, and the
/// operator's own alerts. A name that ends with `*` matches every rule with that prefix.
pub(crate) type Pattern = (&'static str, Topic, Option<Limit>);
