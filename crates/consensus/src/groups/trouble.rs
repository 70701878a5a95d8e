//! The conditions by which a node's groups are counted, and the classes of trouble. A few groups of
//! each class get series of their own, as its *examples*.

use super::nodes::NodeNumber;
use tachometer_catalogue::raft::rows::{EXAMPLES, STATES, TROUBLES};

/// The [`TROUBLES`], followed by the [`STATES`], and by `Unserved`, which has no exported name.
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

    /// The replica has [lacked service](Conditions::lacks_service) for longer than an election
    /// takes.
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

    /// Whether a replica with these conditions would page if it had series, unless another replica
    /// is seen to serve its group.
    pub fn lacks_service(self) -> bool {
        // Without a trouble, a leader that is not seen to serve may just be idle.
        let is_failing_leader = self.has(Condition::Leading)
            && !self.has(Condition::Serving)
            && self.has_any(Conditions::TROUBLED);
        self.has(Condition::NoQuorum) || self.has(Condition::Failed) || is_failing_leader
    }
}

/// A kind of trouble together with whom it is about. The troubles of one class probably have one
/// cause. A few groups of each class get series of their own, so that a fault of thousands of
/// groups does not hide another fault of a single one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    pub trouble: Condition,
    pub subject: Subject,
}

/// Whom a trouble is about.
///
/// The subjects make nodes agree on their examples without talking. A node that is cut off sorts
/// its groups into two classes, by whether it last led them. Their leaders sort the same groups
/// into classes that are at least as fine. Every node takes the groups of the lowest rank in each
/// class, so the leaders promote all groups that the cut-off node promotes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// The replica itself, if it is the last leader that it knows of.
    Leader,
    Clients,
    Replica,
    /// The follower with the first number. The second is the group's former leader, and is set only
    /// if that follower has never answered the present one.
    Follower(NodeNumber, Option<NodeNumber>),
    /// A node that asks for votes, although it is no longer a member.
    FormerMember(NodeNumber),
    /// The replica itself, whose last leader was on the node with this number.
    LedBy(NodeNumber),
}

/// Spare examples get series of their own only until this many groups are examples, in all classes
/// of trouble together.
pub(super) const MAX_WITH_SPARE_EXAMPLES: usize = 32;

impl Subject {
    /// Returns how many groups with a trouble about this subject always get series of their own,
    /// and how many do if there is room.
    pub fn examples(self) -> (usize, usize) {
        match self {
            // Give series to as many groups as there is room for. A leader does not know which
            // former members still exist, and so for which groups their own node has chosen to
            // export series.
            Subject::FormerMember(_) => (EXAMPLES, MAX_WITH_SPARE_EXAMPLES),
            // Give series to one more group for each node that was the last leader, if there is
            // room. Removed replicas also lack a quorum, and can fill all the usual places. But a
            // dead node removes no more replicas, so among the groups that it led, they cannot hide
            // one that was lost with it.
            Subject::LedBy(_) => (0, 1),
            _ => (EXAMPLES, EXAMPLES),
        }
    }
}
