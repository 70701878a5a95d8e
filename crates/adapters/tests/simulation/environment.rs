//! The environment of the nodes: the clients' load, the network and the disks.

use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::{Clock as _, ManualClock};
use test_support::random::Random;

pub type Id = u64;

pub const SECOND: Duration = Duration::from_secs(1);

pub const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub seed: u64,
    pub voters: u64,
    pub load: Load,
    /// Whether nodes take snapshots and purge their logs.
    pub compacts: bool,
    /// Whether a node continues while its log is written.
    pub writes_in_background: bool,
    /// Whether a leader without a quorum steps down. Only tikv's `raft` supports this. openraft
    /// 0.10 uses pre-votes instead.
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
}

impl Load {
    /// The offsets into each second at which clients act, in milliseconds. The last is shortly
    /// before a snapshot.
    pub const TIMES: [u64; 4] = [247, 497, 747, 997];

    /// Returns the number of writes and of reads at one of the [`Load::TIMES`].
    pub fn at(self, time: u64) -> (u64, u64) {
        let light = u64::from(time % 500 == 497);
        match self {
            Load::None => (0, 0),
            Load::Light => (light, 0),
            Load::Heavy => (15, 0),
            Load::Reads => (light, 10),
        }
    }
}

/// A problem of one node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum NodeFault {
    /// All messages to and from the node are lost.
    Isolated,
    /// All messages to the node are lost, but its outgoing messages arrive.
    CannotReceive,
    /// This many in a thousand of the node's outgoing messages are lost.
    Lossy(u64),
    /// Messages to the node take 40 ms longer.
    SlowLink,
    /// Each write takes 260 ms.
    SlowDisk,
    HungDisk,
    HungApply,
}

pub struct Environment {
    pub clock: ManualClock,
    pub random: Random,
    pub load: Load,
    pub faults: BTreeMap<Id, NodeFault>,
    /// The last time at which a request could go unanswered.
    disturbed_at: Option<Duration>,
}

impl Environment {
    /// The shortest time that a message takes.
    pub const MIN_DELAY: Duration = Duration::from_micros(200);

    pub fn new(setup: Setup, clock: &ManualClock) -> Environment {
        let (clock, random) = (clock.clone(), Random::new(setup.seed));
        Environment { clock, random, load: setup.load, faults: BTreeMap::new(), disturbed_at: None }
    }

    pub fn now(&self) -> Duration {
        self.clock.elapsed()
    }

    pub fn has(&self, id: Id, fault: NodeFault) -> bool {
        self.faults.get(&id) == Some(&fault)
    }

    /// Notes that a request could go unanswered now.
    pub fn disturb(&mut self) {
        self.disturbed_at = Some(self.now());
    }

    /// Returns `true` if no request could be lost during the last `span`.
    pub fn is_undisturbed_for(&self, span: Duration) -> bool {
        self.disturbed_at.is_none_or(|at| self.now() - at > span)
    }

    /// Returns how long a message takes, or `None` if it is lost.
    pub fn transit(&mut self, from: Id, to: Id) -> Option<Duration> {
        let is_lost = match self.faults.get(&from) {
            Some(NodeFault::Lossy(per_thousand)) => self.random.below(1_000) < *per_thousand,
            fault => fault == Some(&NodeFault::Isolated),
        };
        if is_lost || self.has(to, NodeFault::Isolated) || self.has(to, NodeFault::CannotReceive) {
            self.disturb();
            return None;
        }
        let extra = if self.has(to, NodeFault::SlowLink) { ms(40) } else { Duration::ZERO };
        Some(Self::MIN_DELAY + self.random_duration_below(ms(2)) + extra)
    }

    /// Returns how long a write takes, unless the disk hangs.
    pub fn write_time(&mut self, id: Id) -> Duration {
        if self.has(id, NodeFault::SlowDisk) {
            ms(260)
        } else {
            ms(1) + self.random_duration_below(ms(3))
        }
    }

    /// Returns how long it takes to apply a batch, unless the state machine hangs.
    pub fn apply_time(&mut self) -> Duration {
        Duration::from_micros(100) + self.random_duration_below(ms(1))
    }

    fn random_duration_below(&mut self, limit: Duration) -> Duration {
        Duration::from_micros(self.random.below(limit.as_micros() as u64))
    }
}
