//! The faults of a run. Node 1 is the faulty one, and the seed decides which groups it has and leads.

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum NodeFault {
    Dead,
    /// Nodes 1 to 3 are dead.
    ThreeDead,
    CutOff,
    /// It sends, but receives nothing.
    Deaf,
    /// It receives, but nothing that it sends arrives.
    Mute,
    /// Only what it sends to node 2 is lost.
    OneWayLink,
    SlowDisk,
    HungDisk,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum GroupFault {
    /// Its first leader hangs in an apply.
    Stuck,
    Failing,
    Late,
    /// All of its messages are lost.
    Leaderless,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    pub node: Option<NodeFault>,
    pub group: Option<GroupFault>,
    /// The number of the group with that fault, and the tick at which that begins.
    pub victim: usize,
    pub group_since: u64,
    /// Whether a leader stays in office without a quorum.
    pub keeps_stale_leaders: bool,
    /// A bit for the ID of each node that an event has killed.
    pub killed: u32,
}

impl Faults {
    pub fn of_group(&self, number: usize) -> Option<GroupFault> {
        self.group.filter(|_| number == self.victim)
    }

    pub fn is_dead(&self, id: u64) -> bool {
        match self.node {
            Some(NodeFault::Dead) => id == 1,
            Some(NodeFault::ThreeDead) => id <= 3,
            _ => self.killed >> id & 1 == 1,
        }
    }

    pub fn reaches(&self, from: u64, to: u64) -> bool {
        match self.node {
            Some(NodeFault::CutOff) => from != 1 && to != 1,
            Some(NodeFault::Deaf) => to != 1,
            Some(NodeFault::Mute) => from != 1,
            Some(NodeFault::OneWayLink) => (from, to) != (1, 2),
            _ => !self.is_dead(from) && !self.is_dead(to),
        }
    }

    pub fn ticks_to_append(&self, id: u64) -> u64 {
        match self.node {
            Some(NodeFault::SlowDisk) if id == 1 => 1,
            Some(NodeFault::HungDisk) if id == 1 => u64::MAX,
            _ => 0,
        }
    }
}
