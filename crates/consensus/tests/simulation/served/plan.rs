//! What a seed selects: the cluster, its application, its clients, its faults and its monitor.

use crate::environment::{Id, Load, NodeFault, Setup, ms};
use std::time::Duration;
use test_support::random::Random;

/// The length of a run.
pub const SECONDS: usize = 210;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Library {
    Raft,
    Openraft0_9,
    Openraft0_10,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Node(NodeFault),
    /// The process is killed, and a new one starts when the fault ends.
    Killed,
    /// The process is replaced by one that can be scraped, but hangs before it has a probe.
    HangsAtStart,
    Paused,
    /// The node is made the leader.
    Promoted,
    /// The application fails this many of a thousand requests, although Raft has served them.
    Errors(u64),
    /// The application takes 400 ms longer for this many of a thousand requests.
    Delays(u64),
    /// The application's handlers block until the fault ends.
    Deadlock,
    /// The application's listener refuses connections, while Raft runs on.
    Deaf,
    /// If the node leads, it hands that over to the next node.
    HandsOver,
}

/// The nodes that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Target {
    Node(Id),
    /// The node that leads when the fault first begins.
    FirstLeader,
    /// The node that leads when a period begins.
    Leader,
    Follower,
    /// Enough followers to leave no quorum.
    Majority,
    All,
}

#[derive(Clone, Copy, Debug)]
pub struct Fault {
    pub kind: Kind,
    pub target: Target,
    pub start_ms: u64,
    pub length_ms: u64,
    /// For how long a periodic fault is present in each period, and that period.
    pub rhythm_ms: Option<(u64, u64)>,
}

impl Fault {
    pub fn is_present(&self, now: Duration) -> bool {
        (now.as_millis() as u64).checked_sub(self.start_ms).is_some_and(|age| {
            age < self.length_ms && self.rhythm_ms.is_none_or(|(on, period)| age % period < on)
        })
    }
}

/// How the clients and the application behave.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub clients: u64,
    /// The requests of all clients, while they are served.
    pub per_minute: u64,
    pub read_percent: u64,
    /// Whether a client sends nothing while it waits.
    pub is_closed_loop: bool,
    /// Whether the times between requests vary.
    pub is_irregular: bool,
    /// How long a client waits for a node before it moves on.
    pub timeout: Duration,
    /// Whether a client repeats a request that has failed.
    pub retries: bool,
    /// Whether a follower forwards requests, instead of redirecting them.
    pub forwards: bool,
    /// Whether a node that knows no leader redirects requests, instead of failing them.
    pub redirects_blindly: bool,
    /// Whether a handler ends when its client leaves.
    pub cancels: bool,
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub library: Library,
    pub setup: Setup,
    pub traffic: Traffic,
    pub faults: Vec<Fault>,
    /// Whether the faults are a single election or a rolling restart.
    pub is_routine: bool,
    /// Whether they are a rolling restart in which each leader first hands over.
    pub hands_over: bool,
    pub has_canary: bool,
    /// The second of the first scrape.
    pub monitor_start: usize,
    /// The only label in which a healthy second cluster differs, if there is one.
    pub neighbor: Option<&'static str>,
    pub has_classic_histograms: bool,
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

fn flip(random: &mut Random) -> bool {
    random.below(2) == 0
}

impl Plan {
    pub fn new(seed: u64) -> Plan {
        use Library::*;
        // These draws must differ from those of the run's `Environment`.
        let random = &mut Random::new(!seed);
        // A run of openraft takes about three times as long.
        let library =
            pick(random, &[Raft, Raft, Raft, Raft, Raft, Raft, Openraft0_9, Openraft0_10]);
        let setup = Setup {
            seed,
            voters: pick(random, &[3, 3, 5]),
            load: Load::None,
            compacts: flip(random),
            writes_in_background: flip(random),
            checks_quorum: flip(random),
        };
        let highest = if library == Raft { 1_200 } else { 300 };
        let traffic = Traffic {
            clients: pick(random, &[1, 2, 4]),
            per_minute: pick(random, &[30, 40, 60, 120, highest / 2, highest]),
            read_percent: pick(random, &[0, 0, 30, 90]),
            is_closed_loop: random.below(3) == 0,
            is_irregular: flip(random),
            timeout: ms(pick(random, &[1_000, 2_000, 5_000])),
            retries: flip(random),
            forwards: flip(random),
            redirects_blindly: flip(random),
            cancels: flip(random),
        };
        let is_routine = random.below(5) == 0;
        let is_from_birth = !is_routine && random.below(10) == 0;
        let start_ms = if is_from_birth { 0 } else { 20_000 + 100 * random.below(450) };
        let faults = if is_routine {
            routine(random, setup.voters, start_ms)
        } else {
            (0..pick(random, &[1, 1, 2, 3])).map(|_| fault(random, library, start_ms)).collect()
        };
        let monitor_start = random.below(5) + pick(random, &[0, 0, 0, 0, start_ms / 1_000]);
        let neighbor = pick(random, &["cluster", "env", "namespace"]);
        let mut plan = Plan {
            library,
            setup,
            traffic,
            faults,
            is_routine,
            monitor_start: 1 + monitor_start as usize,
            neighbor: (random.below(4) == 0).then_some(neighbor),
            has_classic_histograms: random.below(4) == 0,
            has_canary: flip(random),
            hands_over: false,
        };
        for fault in &mut plan.faults {
            if fault.kind == Kind::Deadlock && flip(random) {
                fault.kind = Kind::Deaf;
            }
        }
        // openraft 0.9 cannot transfer the leadership.
        if is_routine && plan.faults.len() > 1 && library != Openraft0_9 && flip(random) {
            plan.hand_over_before_restarts();
        }
        plan
    }

    fn hand_over_before_restarts(&mut self) {
        self.hands_over = true;
        for restart in self.faults.clone() {
            let start_ms = restart.start_ms - 1_000;
            self.faults.push(Fault { kind: Kind::HandsOver, start_ms, length_ms: 500, ..restart });
        }
    }
}

/// Returns a rolling restart, or a fault that causes a single election.
fn routine(random: &mut Random, voters: u64, start_ms: u64) -> Vec<Fault> {
    let once = |kind, target, start_ms, length_ms| Fault {
        kind,
        target,
        start_ms,
        length_ms,
        rhythm_ms: None,
    };
    if flip(random) {
        let (down_ms, up_ms) =
            (pick(random, &[500, 2_000, 6_000]), pick(random, &[5_000, 10_000, 20_000]));
        let first = random.below(voters);
        let restart = |nth: u64| {
            let node = Target::Node((first + nth) % voters + 1);
            once(Kind::Killed, node, start_ms + nth * (down_ms + up_ms), down_ms)
        };
        return (0..voters).map(restart).collect();
    }
    let kind = pick(
        random,
        &[Kind::Killed, Kind::Paused, Kind::Node(NodeFault::Isolated), Kind::Promoted],
    );
    let target = if kind == Kind::Promoted { Target::Follower } else { Target::Leader };
    vec![once(kind, target, start_ms, pick(random, &[4_000, 30_000, u64::MAX]))]
}

fn fault(random: &mut Random, library: Library, start_ms: u64) -> Fault {
    use {
        Kind::*,
        NodeFault::*,
        Target::{All, FirstLeader, Follower, Leader, Majority},
    };
    let share = pick(random, &[5, 50, 150, 400, 1_000]);
    // An application of `raft` ends its process after an error of its storage.
    let broken = if library == Library::Raft {
        Killed
    } else {
        Node(pick(random, &[BrokenDisk, BrokenApply]))
    };
    let kinds = [
        Killed,
        Killed,
        HangsAtStart,
        Paused,
        Paused,
        Promoted,
        Errors(share),
        Errors(share),
        Delays(share),
        Deadlock,
        broken,
        Node(Isolated),
        Node(CannotReceive),
        Node(Lossy(share)),
        Node(DistantLink),
        Node(SlowDisk),
        Node(SlowApply),
        Node(HungDisk),
        Node(HungApply),
        Node(StoppedLoop),
    ];
    let kind = pick(random, &kinds);
    let target = pick(
        random,
        &[FirstLeader, FirstLeader, Leader, Leader, Follower, Follower, Majority, All],
    );
    let rhythms = [
        (600, 2_100),
        (400, 7_300),
        (2_000, 8_200),
        (4_000, 15_300),
        (3_000, 24_100),
        (10_000, 33_700),
    ];
    // No supervisor restarts a process every two seconds for long.
    let restarts = [Killed, HangsAtStart, broken].contains(&kind);
    let rhythm_ms = flip(random).then(|| pick(random, &rhythms[restarts.into()..]));
    let lengths = [3_000, 8_000, 20_000, 60_000, u64::MAX, u64::MAX];
    Fault {
        kind,
        target: if kind == Promoted { Follower } else { target },
        start_ms: start_ms + if start_ms == 0 { 0 } else { 100 * random.below(30) },
        length_ms: pick(random, &lengths[if rhythm_ms.is_some() { 3 } else { 0 }..]),
        rhythm_ms,
    }
}
