//! The faults, and what may truthfully be said about each.

use serde::{Deserialize, Deserializer, Serialize};

/// Delays are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Kill,
    /// Kills the node this long after each start.
    CrashLoop(u64),
    /// Restarts the node without its files, and again whenever it exits.
    Wipe,
    Pause,
    /// Stops the process for this long, about once a second.
    ShortPauses(u64),
    /// Gives the process this niceness, beside a busy one.
    Starvation(i32),
    Deadlock,
    SlowDisk(u64),
    HungDisk,
    FullDisk,
    SlowApply(u64),
    HungApply,
    HungSnapshot,
    FailingSnapshots,
    /// Adds this much to the round trip to each peer.
    SlowLink(u64),
    Partition,
    CannotSend,
    CannotReceive,
    /// Drops the traffic between this node and the first leader.
    CutLink,
    /// Restarts all nodes with an election timeout that is too short.
    ShortTimeouts,
    /// Moves the leadership again and again.
    RestlessLeaders,
    /// Sends this many writes per second, whether or not they are answered.
    Overload(u32),
    /// The application answers this percentage of the writes with an error, after Raft has applied them.
    FailingHandler(u8),
    /// The same, but it answers them late.
    SlowHandler(u8),
    /// No request of a client arrives. Raft traffic and scrapes still do.
    DeadListener,
}

impl Fault {
    /// The cause that a diagnosis must give.
    pub fn cause(self) -> &'static str {
        use Fault::*;
        match self {
            Kill => "down",
            CrashLoop(_) | Wipe => "restarts",
            Pause | ShortPauses(_) => "paused",
            Starvation(_) => "cpu",
            Deadlock => "stuck_loop",
            SlowDisk(_) | HungDisk | FullDisk => "disk",
            SlowApply(_) | HungApply | HungSnapshot | FailingSnapshots => "state_machine",
            SlowLink(_) | Partition | CannotSend | CannotReceive | CutLink => "network",
            ShortTimeouts | RestlessLeaders => "elections",
            Overload(_) => "overload",
            FailingHandler(_) | SlowHandler(_) | DeadListener => "unknown",
        }
    }

    /// Whether the node can no longer be part of a quorum.
    pub fn disables(self) -> bool {
        use Fault::*;
        matches!(self, Kill | Pause | Deadlock | HungDisk | FullDisk)
            || matches!(self, Partition | CannotSend | CannotReceive)
    }

    /// Whether a write to a file fails, which neither application survives.
    pub fn is_fatal(self) -> bool {
        matches!(self, Self::FullDisk | Self::FailingSnapshots)
    }

    /// Whether the fault, or its effect on clients, shows only if there are writes.
    pub fn needs_writes(self, on_leader: bool) -> bool {
        use Fault::*;
        match self {
            Kill | CrashLoop(_) | Pause | Partition | HungSnapshot => false,
            SlowLink(_) | CannotSend | CannotReceive | ShortPauses(_) => on_leader,
            _ => true,
        }
    }
}

/// What a sentence must name in order to explain a [`Truth`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    Node,
    NoNode,
    NodeOrNone,
    /// Saying it is not wrong, but it is not what the run asks for.
    Aside,
}

/// Something that the drill did or saw happen. It never comes from the monitoring.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Truth {
    pub cause: String,
    /// The nodes that are not healthy because of it.
    pub nodes: Vec<usize>,
    pub answer: Answer,
    pub since: f64,
    /// When it may no longer be said. An injected cause other than `down` has no end, because its
    /// evidence is read from windows of time that outlast a run.
    #[serde(deserialize_with = "null_as_infinity")]
    pub until: f64,
}

fn null_as_infinity<'de, D: Deserializer<'de>>(json: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(json)?.unwrap_or(f64::INFINITY))
}

impl Truth {
    pub fn new(cause: &str, nodes: Vec<usize>, answer: Answer, since: f64) -> Self {
        Self { cause: cause.to_owned(), nodes, answer, since, until: f64::INFINITY }
    }

    /// Whether a sentence that names these nodes says where the fault is.
    pub fn is_located_by(&self, named: &[usize]) -> bool {
        match (self.answer, named) {
            (Answer::NoNode | Answer::NodeOrNone, []) => true,
            (Answer::Node | Answer::NodeOrNone, [node]) => self.nodes.contains(node),
            _ => false,
        }
    }
}
