//! Derives a run with any combination of faults, and the labels of its targets, from a seed.

mod play;

pub use play::play;

use crate::fault::Fault;
use crate::plan::{Application, Kind, LEADER, Plan, chooses_canary, name_nodes};
use fastrand::Rng;
use std::fmt;
use test_support::oracle;

/// The nodes that get a fault.
#[derive(Clone, Debug, PartialEq)]
enum Victims {
    Nodes(Vec<usize>),
    /// Whichever node accepted the last write before each onset.
    Leader,
}

/// A fault with its nodes and its times, in seconds since the warm-up.
#[derive(Debug)]
struct Strike {
    fault: Fault,
    victims: Victims,
    onset: f64,
    /// The length and the period of a fault that comes and goes.
    rhythm: Option<(f64, f64)>,
    /// Whether the nodes restart with the fault in place. They sync their files before they register a probe.
    from_start: bool,
}

impl Strike {
    fn new(voters: usize, application: Application, random: &mut Rng) -> Self {
        use Fault::*;
        let (delay, percent) =
            (50 * random.u64(2..=16), [3, 12, 15, 25, 50, 100][random.usize(..6)]);
        // Only `tests/raft-node` has the hooks for the last three.
        let choice = random.u8(..if application == Application::Openraft { 13 } else { 18 });
        let fault = match choice {
            0 | 1 => Kill,
            2 | 3 => Pause,
            4 => SlowDisk(delay),
            5 | 6 => HungDisk,
            7 => FullDisk,
            8 => SlowApply(delay),
            9 => HungApply,
            10 => SlowLink(delay),
            11 => Partition,
            12 => [CannotSend, CannotReceive][random.usize(..2)],
            13..=15 => FailingHandler(percent),
            16 => SlowHandler(percent),
            _ => Overload(random.u32(1_200..=2_400) / WORK_MS),
        };
        let mut nodes = Vec::from_iter(0..voters);
        random.shuffle(&mut nodes);
        let victims = match (fault, random.u8(..10)) {
            (Overload(_), _) | (_, 0..=2) => Victims::Leader,
            (FailingHandler(_) | SlowHandler(_), _) | (_, 3 | 4) => Victims::Nodes(nodes),
            (_, 5) => Victims::Nodes(nodes.split_off(voters / 2)),
            _ => Victims::Nodes(vec![random.usize(1..voters)]),
        };
        let period = f64::from(random.u8(3..=25));
        let length = (period * f64::from(random.u8(1..=5))) / 10.0;
        let rhythm = (random.u8(..5) < 2).then_some((length, period));
        let from_start = rhythm.is_none()
            && !matches!(fault, Kill | Overload(_))
            && random.u8(..4) < if fault == HungDisk { 3 } else { 1 };
        Self { fault, victims, onset: f64::from(random.u8(..=5)), rhythm, from_start }
    }

    fn is_on(&self, at: f64) -> bool {
        at >= self.onset
            && self.rhythm.is_none_or(|(length, period)| (at - self.onset) % period < length)
    }

    /// Whether the nodes serve metrics, but never register a probe.
    fn hides_probe(&self) -> bool {
        self.from_start && matches!(self.fault, Fault::HungDisk | Fault::HungApply)
    }
}

/// The time that a command takes in a run with an overload.
const WORK_MS: u32 = 40;

/// Outlasts the time for which the oracle allows a page after the clients have recovered.
const LONG_RECOVERY: f64 = oracle::MEMORY.as_secs_f64() + 15.0;

/// The value of [`Scenario::cluster_label`] on the second cluster.
pub const NEIGHBOUR: &str = "green";
/// Its value on the cluster that has the faults, and on its canary.
pub const DRILLED: &str = "blue";

/// What a generated run adds to its [`Plan`]. Times are in seconds.
#[derive(Debug)]
pub struct Scenario {
    strikes: Vec<Strike>,
    pub warm_up: f64,
    /// When all faults end, unless the oracle needs more of them, and for how long the run then goes on.
    length: f64,
    recovery: f64,
    /// When the fleet starts, if that is after the faults.
    pub fleet_start: Option<f64>,
    /// The label in which a second, healthy cluster differs.
    pub cluster_label: Option<&'static str>,
    /// A label with a value for each node, and one with three values that the nodes take in turn.
    node_labels: [Option<&'static str>; 2],
}

impl Scenario {
    fn new(voters: usize, application: Application, random: &mut Rng) -> Self {
        let count = [1, 1, 2, 3][random.usize(..4)];
        let strikes = Vec::from_iter((0..count).map(|_| Strike::new(voters, application, random)));
        // No monitor can know that a process runs Raft if it never saw a probe.
        let is_late = random.u8(..5) == 0 && !strikes.iter().any(Strike::hides_probe);
        let fleet_start = is_late.then(|| f64::from(random.u8(6..=12)));
        let warm_up = match random.u8(..6) {
            _ if is_late => 0.0,
            // A whole minute of good requests dilutes the first bad ones.
            0 => 60.0,
            _ => 10.0,
        };
        let mut label = |one_in: u8, names: &[&'static str]| {
            random.choice(names).copied().filter(|_| random.u8(..one_in) == 0)
        };
        Self {
            cluster_label: label(4, &["env", "cluster", "tier", "tenant", "colour", "owner"]),
            node_labels: [
                label(3, &["pod", "hostname", "machine", "serial"]),
                label(3, &["zone", "region", "datacenter", "cell"]),
            ],
            length: fleet_start.unwrap_or(0.0) + f64::from(random.u8(40..=55)),
            // Only a long recovery shows a page that does not end.
            recovery: if random.u8(..12) == 0 { LONG_RECOVERY } else { 30.0 },
            strikes,
            warm_up,
            fleet_start,
        }
    }

    pub fn seconds(&self) -> f64 {
        self.warm_up + self.length + self.recovery
    }

    pub fn disturbs_links(&self, node: usize) -> bool {
        let mut strikes = self.strikes.iter().filter(|strike| strike.fault.cause() == "network");
        strikes.any(|strike| match &strike.victims {
            Victims::Nodes(nodes) => nodes.contains(&node),
            Victims::Leader => true,
        })
    }

    /// Returns the labels of a node's target.
    pub fn labels(&self, node: usize, is_neighbour: bool) -> Vec<(&'static str, String)> {
        let cluster = if is_neighbour { NEIGHBOUR } else { DRILLED };
        let labels = [
            (self.cluster_label, cluster.to_owned()),
            (self.node_labels[0], format!("{cluster}-{node}")),
            (self.node_labels[1], ["north", "east", "west"][node % 3].to_owned()),
        ];
        labels.into_iter().filter_map(|(name, value)| Some((name?, value))).collect()
    }

    pub fn describe(&self, plan: &Plan, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Strike { fault, victims, onset, rhythm, from_start } in &self.strikes {
            let victims = match victims {
                Victims::Leader => "leader".to_owned(),
                Victims::Nodes(nodes) if nodes.len() == plan.voters => "all".to_owned(),
                Victims::Nodes(nodes) => {
                    Vec::from_iter(nodes.iter().map(|node| plan.describe(*node))).join("+")
                }
            };
            write!(f, " {fault:?}@{victims} at {onset} s")?;
            rhythm.iter().try_for_each(|(on, period)| write!(f, " for {on} s in {period}"))?;
            write!(f, "{},", if *from_start { " with a restart" } else { "" })?;
        }
        write!(f, " until {} s, {} clients", self.length, plan.clients)?;
        self.fleet_start.iter().try_for_each(|at| write!(f, ", fleet at {at} s"))?;
        self.cluster_label.iter().try_for_each(|name| write!(f, ", clusters by {name}"))?;
        self.node_labels.iter().flatten().try_for_each(|name| write!(f, ", nodes by {name}"))
    }
}

impl Plan {
    pub fn generate(seed: u64) -> Self {
        use Application::*;
        let mut random = Rng::with_seed(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(31));
        let voters = if random.u8(..3) == 0 { 5 } else { 3 };
        let application = [Openraft, RaftBasic, RaftFull][(seed % 3) as usize];
        let scenario = Scenario::new(voters, application, &mut random);
        let overloads = scenario.strikes.iter().any(|it| matches!(it.fault, Fault::Overload(_)));
        Self {
            work_ms: if overloads { WORK_MS } else { 0 },
            scenario: Some(scenario),
            has_canary: chooses_canary(seed),
            ..Self::healthy(seed, voters, application, random)
        }
    }

    /// Returns the plan of the second cluster, if there is one. Its nodes often have the same IDs.
    pub fn neighbour(&self) -> Option<Self> {
        self.scenario.as_ref()?.cluster_label?;
        let mut plan = Self::healthy(self.seed, 3, Application::RaftBasic, self.random.clone());
        plan.nodes.iter_mut().for_each(|node| node.name = None);
        Some(plan)
    }

    fn healthy(seed: u64, voters: usize, application: Application, mut random: Rng) -> Self {
        let writes_per_second = [1, 2, 4, 8][random.usize(..4)];
        let heartbeat_ms = 50 * random.u64(4..=6);
        Self {
            seed,
            kind: Kind::Generated,
            application,
            nodes: name_nodes(voters, application, &mut random),
            voters,
            learner: None,
            newcomer: None,
            subject: LEADER,
            faults: Vec::new(),
            scenario: None,
            is_long: false,
            has_canary: false,
            wrong_clock: None,
            work_ms: 0,
            writes_per_second,
            // A few clients send less while they wait. Many keep up their rate.
            clients: match random.u8(..3) {
                0 => writes_per_second.min(4),
                _ => 3 * writes_per_second,
            },
            heartbeat_ms,
            election_ms: 4 * heartbeat_ms + 200,
            rpc_timeout_ms: 1_000 * random.u64(2..=5),
            pre_vote: random.bool(),
            plain_raft: random.u8(..4) == 0 && application == Application::Openraft,
            variant: false,
            random,
        }
    }
}
