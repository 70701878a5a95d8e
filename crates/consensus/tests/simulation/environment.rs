//! The environment of the nodes: the clients' load, the network and the disks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::{Clock as _, ManualClock, Registry};
use test_support::random::Random;

/// The ID of a node.
pub type Id = u64;

pub const SECOND: Duration = Duration::from_secs(1);

pub const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub seed: u64,
    /// The number of voters at the start.
    pub voters: u64,
    pub load: Load,
    /// Whether nodes take snapshots and purge their logs.
    pub compacts: bool,
    /// Whether a node keeps working while a write to its log is in progress.
    pub writes_in_background: bool,
    /// In tikv's `raft`, whether a leader without a quorum steps down. In openraft 0.10, whether
    /// pre-votes are enabled. openraft 0.9 ignores this setting.
    pub checks_quorum: bool,
}

/// The requests that clients send.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Load {
    None,
    /// Two writes per second.
    Light,
    /// Bursts that add up to 60 writes per second.
    Heavy,
    /// Two writes and 40 linearizable reads per second.
    Reads,
    /// 1,100 writes at once, shortly before each snapshot.
    Bursts,
}

impl Load {
    /// The offsets into each second at which clients act, in milliseconds. The last offset is
    /// shortly before the metrics snapshot that ends each second.
    pub const TIMES: [u64; 4] = [247, 497, 747, 997];

    /// Returns the number of writes and of reads at one of the [`Load::TIMES`].
    pub fn at(self, offset_ms: u64) -> (u64, u64) {
        // One write at 497 ms and one at 997 ms.
        let light_writes = u64::from(offset_ms % 500 == 497);
        match self {
            Load::None => (0, 0),
            Load::Light => (light_writes, 0),
            Load::Heavy => (15, 0),
            Load::Reads => (light_writes, 10),
            Load::Bursts => (if offset_ms == 997 { 1_100 } else { 0 }, 0),
        }
    }
}

/// A problem of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeFault {
    /// All messages to and from the node are lost.
    Isolated,
    /// All messages to the node are lost, but its outgoing messages arrive.
    CannotReceive,
    /// The node loses this many of every thousand messages that it sends.
    Lossy(u64),
    /// Messages to the node take 40 ms longer.
    SlowLink,
    /// Messages to the node take 210 ms longer.
    DistantLink,
    /// Each write takes 260 ms.
    SlowDisk,
    /// Applying a batch takes 300 ms.
    SlowApply,
    /// Writes do not finish until the fault ends.
    HungDisk,
    /// The state machine does not finish a batch until the fault ends.
    HungApply,
    /// The node's loop does nothing until the fault ends.
    StoppedLoop,
    /// Appends fail.
    BrokenDisk,
    /// Applies fail.
    BrokenApply,
}

/// The clock, load and faults that all nodes of a run share.
pub struct Environment {
    pub clock: ManualClock,
    pub random: Random,
    pub load: Load,
    pub faults: BTreeSet<(Id, NodeFault)>,
    /// The registries of the nodes whose next start is in a new process, and so with a new probe.
    pub new_processes: BTreeMap<Id, Registry>,
    /// The time of the last *disturbance*: an event, such as a lost message or a stopped node, that
    /// may leave a request without a response.
    disturbed_at: Option<Duration>,
}

impl Environment {
    /// The shortest time that a message takes.
    const MIN_DELAY: Duration = Duration::from_micros(200);

    pub fn new(setup: Setup, clock: &ManualClock) -> Environment {
        let (clock, random) = (clock.clone(), Random::new(setup.seed));
        let (faults, new_processes) = Default::default();
        Environment { clock, random, load: setup.load, faults, new_processes, disturbed_at: None }
    }

    pub fn now(&self) -> Duration {
        self.clock.elapsed()
    }

    pub fn has(&self, id: Id, fault: NodeFault) -> bool {
        self.faults.contains(&(id, fault))
    }

    /// Records a disturbance at the current time.
    pub fn disturb(&mut self) {
        self.disturbed_at = Some(self.now());
    }

    /// Returns `true` if there was no disturbance during the last `span`.
    pub fn is_undisturbed_for(&self, span: Duration) -> bool {
        self.disturbed_at.is_none_or(|at| self.now() - at > span)
    }

    /// Draws the delay of a message. If the message is lost, this records a disturbance and returns
    /// `None`.
    pub fn transit(&mut self, from: Id, to: Id) -> Option<Duration> {
        let is_lost = self.faults.iter().any(|&(id, fault)| {
            id == from
                && match fault {
                    NodeFault::Lossy(per_thousand) => self.random.below(1_000) < per_thousand,
                    _ => fault == NodeFault::Isolated,
                }
        });
        if is_lost || self.has(to, NodeFault::Isolated) || self.has(to, NodeFault::CannotReceive) {
            self.disturb();
            return None;
        }
        let extra = ms(40) * self.has(to, NodeFault::SlowLink).into()
            + ms(210) * self.has(to, NodeFault::DistantLink).into();
        Some(Self::MIN_DELAY + self.random_duration_below(ms(2)) + extra)
    }

    /// Draws the duration of a write. The caller handles [`NodeFault::HungDisk`].
    pub fn write_time(&mut self, id: Id) -> Duration {
        if self.has(id, NodeFault::SlowDisk) {
            ms(260)
        } else {
            ms(1) + self.random_duration_below(ms(3))
        }
    }

    /// Draws the time to apply a batch. The caller handles [`NodeFault::HungApply`].
    pub fn apply_time(&mut self, id: Id) -> Duration {
        if self.has(id, NodeFault::SlowApply) {
            ms(300)
        } else {
            Duration::from_micros(100) + self.random_duration_below(ms(1))
        }
    }

    fn random_duration_below(&mut self, limit: Duration) -> Duration {
        Duration::from_micros(self.random.below(limit.as_micros() as u64))
    }
}
