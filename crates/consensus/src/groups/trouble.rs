//! The conditions by which rows are counted, and the classes of trouble that each get their own examples.

use super::nodes::NodeNumber;
use tachometer_catalogue::raft::rows::{EXAMPLES, STATES, TROUBLES};

/// The [`TROUBLES`], followed by the [`STATES`], and one without a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    NoQuorum,
    Failed,
    LoopStalled,
    LogStalled,
    ApplyStalled,
    CommitsStalled,
    Hanging,
    Failing,
    Late,
    FollowerSilent,
    LogSlow,
    ApplySlow,
    FollowerSlow,
    FollowerBehind,
    Flapping,

    Leading,
    Serving,
    Idle,
    Stopped,
    Promoted,

    /// The replica has [lacked service](Conditions::lacks_service) for longer than an election takes.
    Unserved,
}

const _: () = assert!(Condition::Leading as usize == TROUBLES.len());
const _: () = assert!(Condition::Promoted as usize + 1 == TROUBLES.len() + STATES.len());

/// Returns the name of each [`Condition`].
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    TROUBLES.into_iter().chain(STATES)
}

/// A set of [`Condition`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Conditions(u32);

impl Conditions {
    pub const TROUBLED: Conditions = Conditions((1 << TROUBLES.len()) - 1);

    /// Returns the conditions that a search for `name` finds.
    pub fn named(name: &str) -> Conditions {
        match names().position(|known| known == name) {
            Some(position) => Conditions(1 << position),
            None if name == "troubled" => Conditions::TROUBLED,
            None => Conditions(0),
        }
    }

    #[inline]
    pub fn set(&mut self, condition: Condition, holds: bool) {
        self.0 = self.0 & !(1 << condition as u32) | u32::from(holds) << condition as u32;
    }

    #[inline]
    pub fn has(self, condition: Condition) -> bool {
        self.has_at(condition as usize)
    }

    #[inline]
    pub fn has_at(self, position: usize) -> bool {
        self.0 & 1 << position != 0
    }

    #[inline]
    pub fn has_any(self, others: Conditions) -> bool {
        self.0 & others.0 != 0
    }

    /// Returns the position of the most urgent trouble.
    pub fn worst(self) -> Option<usize> {
        self.has_any(Conditions::TROUBLED).then(|| self.0.trailing_zeros() as usize)
    }

    /// Whether the series of such a replica page, unless another one is seen to serve its group.
    pub fn lacks_service(self) -> bool {
        // Without a trouble, a leader that is not seen to serve may just be idle.
        let is_failing_leader = self.has(Condition::Leading)
            && !self.has(Condition::Serving)
            && self.has_any(Conditions::TROUBLED);
        self.has(Condition::NoQuorum) || self.has(Condition::Failed) || is_failing_leader
    }
}

/// Troubles that probably have one cause. Each class has its own examples, so that a fault of thousands of groups
/// does not hide another of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    pub trouble: Condition,
    pub subject: Subject,
}

/// Whom a trouble is about.
///
/// A node that is cut off divides its groups by whether it has led them, and their leaders divide them at least as
/// finely. Each takes the groups of the lowest rank, so the node's examples are among those of the leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// The replica, which is the last leader that it knows of.
    Leader,
    Clients,
    Replica,
    /// A follower, and the former leader if it has never answered this one.
    Follower(NodeNumber, Option<NodeNumber>),
    /// A node that asks for votes, although it is no longer a member.
    FormerMember(NodeNumber),
    /// The replica, whose last leader was on this node.
    LedBy(NodeNumber),
}

/// There is room for spare examples while all examples are fewer than this.
pub(super) const MAX_WITH_SPARE_EXAMPLES: usize = 32;

impl Subject {
    /// Returns the number of examples that a class always gets, and the number that it gets if there is room.
    pub fn examples(self) -> (usize, usize) {
        match self {
            // A leader does not know which of these replicas still exist, and so which are their node's examples.
            Subject::FormerMember(_) => (EXAMPLES, MAX_WITH_SPARE_EXAMPLES),
            // Replicas that were removed can take all of the usual places. But those of a leader's node that has
            // since died do not keep coming, so they cannot hide a group that was lost with that node.
            Subject::LedBy(_) => (0, 1),
            _ => (EXAMPLES, EXAMPLES),
        }
    }
}
