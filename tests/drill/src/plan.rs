//! Derives a run's cluster, load and faults from its seed.

use crate::fault::Fault;
use crate::generated::Scenario;
use clap::ValueEnum;
use fastrand::Rng;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// The number of kinds that take turns. Another number would change what every seed does.
const KINDS_IN_TURN: u64 = Kind::Distant as u64 + 1;
const DEAD_LISTENER_SEEDS: Range<u64> = 10_000..10_100;

/// What happens in a run. Consecutive seeds take the kinds in turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Kill,
    KillMinority,
    KillMajority,
    Pause,
    SlowDisk,
    HungDisk,
    FullDisk,
    SlowApply,
    HungApply,
    HungSnapshot,
    SlowLink,
    Partition,
    OneWay,
    TwoFaults,
    KillAll,
    CrashLoop,
    Wipe,
    ElectionStorm,
    Deadlock,
    DeadlockAll,
    Overload,
    ShortPauses,
    Starvation,
    CutLink,
    FailingSnapshots,
    ClockAndKill,
    AllDisksSlow,
    SlowerDisk,
    // Routine operations.
    RollingRestart,
    Join,
    Removal,
    SnapshotTransfer,
    LeaderTransfer,
    FailedScrape,
    LateSnapshot,
    FleetRestart,
    // Controls.
    WrongClock,
    UnequalDisks,
    Distant,
    // These have seeds of their own.
    DeadListeners,
    #[value(skip)]
    Generated,
}

impl Kind {
    pub fn of(seed: u64) -> Self {
        if DEAD_LISTENER_SEEDS.contains(&seed) {
            return Self::DeadListeners;
        }
        Self::value_variants()[(seed % KINDS_IN_TURN) as usize]
    }

    /// Whether all nodes have the same fault.
    pub fn strikes_all(self) -> bool {
        matches!(self, Self::KillAll | Self::DeadlockAll | Self::AllDisksSlow | Self::DeadListeners)
    }

    /// Whether a run can be completed, and its fault shows, however slow the machine is.
    pub fn suits_smoke(self) -> bool {
        use Kind::*;
        matches!(self, Kill | KillMinority | KillMajority | KillAll | Pause | HungDisk | Partition)
            || matches!(self, RollingRestart | Join | Removal | LeaderTransfer | FleetRestart)
    }

    /// Whether the operation is on the fleet or on its scrapes.
    pub fn needs_fleet(self) -> bool {
        matches!(self, Self::FailedScrape | Self::LateSnapshot | Self::FleetRestart)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().as_ref().map_or("generated", |value| value.get_name()))
    }
}

/// The program that the nodes run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Application {
    /// `examples/cluster`, whose probe sees everything by itself.
    Openraft,
    /// `tests/raft-node`, without the probe's optional calls.
    RaftBasic,
    /// `tests/raft-node`, with them.
    RaftFull,
}

impl fmt::Display for Application {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// The seconds within which clients expect a write, unless the nodes are far apart.
pub const DEFAULT_LATENCY: f64 = 0.25;

#[derive(Clone, Debug)]
pub struct Node {
    pub id: u64,
    /// The name of the fleet's target. By default, the fleet uses the address.
    pub name: Option<String>,
}

/// The index of the node that leads when the faults or the operation begin.
pub const LEADER: usize = 0;

/// Nodes are referred to by their index in `nodes`.
#[derive(Debug)]
pub struct Plan {
    pub seed: u64,
    pub kind: Kind,
    pub application: Application,
    /// The voters, then the learner, then the newcomer.
    pub nodes: Vec<Node>,
    pub voters: usize,
    pub learner: Option<usize>,
    /// A node that runs from the start, but is not a member yet.
    pub newcomer: Option<usize>,
    /// The node of the first fault, or of the routine operation.
    pub subject: usize,
    /// Empty for a routine operation, and if there is a scenario.
    pub faults: Vec<(usize, Fault)>,
    pub scenario: Option<Scenario>,
    /// Whether the faults last for three minutes, however soon they are diagnosed.
    pub is_long: bool,
    /// A node whose wall clock is wrong from the start, and by how many seconds.
    pub wrong_clock: Option<(usize, i64)>,
    /// The time that each node takes to apply a command.
    pub work_ms: u32,
    pub writes_per_second: u32,
    /// The clients that share those writes. Each has one in flight at most.
    pub clients: u32,
    pub has_canary: bool,
    pub heartbeat_ms: u64,
    pub election_ms: u64,
    pub rpc_timeout_ms: u64,
    pub pre_vote: bool,
    pub plain_raft: bool,
    /// Selects between the two forms that some kinds have.
    pub variant: bool,
    /// For the choices that are made during the run.
    pub random: Rng,
}

/// What a report says about a plan. A recording stores it, so the meaning of a seed may change.
#[derive(Debug, Deserialize, Serialize)]
pub struct Title {
    pub seed: u64,
    pub kind: Kind,
    pub application: Application,
    pub plan: String,
}

impl Title {
    /// Names the run's recording, and its line in the list of wrong causes.
    pub fn name(&self) -> String {
        format!("{}-{}", self.kind, self.seed)
    }
}

/// Gives half of the seeds a canary, independently of their other choices.
pub fn chooses_canary(seed: u64) -> bool {
    Rng::with_seed(seed.wrapping_mul(0xbf58_476d_1ce4_e5b9).rotate_left(27)).bool()
}

impl Plan {
    pub fn new(seed: u64) -> Self {
        use Kind::*;
        let kind = Kind::of(seed);
        let mut random = Rng::with_seed(seed.wrapping_mul(0xd6e8_feb8_6659_fd93).rotate_left(29));
        let voters = if kind == Kind::KillMinority || random.u8(..3) == 0 { 5 } else { 3 };
        let learner = (random.u8(..4) == 0).then_some(voters);
        let members = voters + usize::from(learner.is_some());
        let variant = random.bool();
        let has_newcomer = kind == Kind::Join || (kind == Kind::SnapshotTransfer && random.bool());
        let newcomer = has_newcomer.then_some(members);

        // Each kind strikes the leader in every other round of seeds, and takes the applications in
        // turn. So six rounds have every combination.
        let turn = if kind == DeadListeners { seed } else { seed / KINDS_IN_TURN + kind as u64 };
        // Only `tests/raft-node` has the hooks for these. A wiped follower stops openraft's leader.
        let needs_raft = matches!(kind, Deadlock | DeadlockAll | Overload | Wipe)
            || (kind == ElectionStorm && !variant);
        let application = match turn % 3 {
            // To the other application, this is only another way to exit.
            _ if kind == FailingSnapshots => Application::Openraft,
            0 if !needs_raft => Application::Openraft,
            1 => Application::RaftBasic,
            _ => Application::RaftFull,
        };
        let needs_follower = matches!(kind, SnapshotTransfer | LeaderTransfer | LateSnapshot)
            || matches!(kind, Wipe | CutLink | ClockAndKill | UnequalDisks);
        let needs_leader = matches!(kind, Overload | SlowerDisk | ElectionStorm);
        let needs_voter = matches!(kind, KillMajority | Removal | LeaderTransfer | LateSnapshot)
            || kind == UnequalDisks;
        let subject = match (newcomer, learner) {
            (Some(newcomer), _) => newcomer,
            _ if needs_leader || (turn.is_multiple_of(2) && !needs_follower) => LEADER,
            (_, Some(learner)) if !needs_voter && random.bool() => learner,
            _ => random.usize(1..voters),
        };
        let mut victims: Vec<usize> = (0..voters).filter(|node| *node != subject).collect();
        random.shuffle(&mut victims);
        // The leader comes last, so that it survives a majority's death unless it is the subject.
        victims.sort_by_key(|node| *node == LEADER && kind != Kind::TwoFaults);
        victims.insert(0, subject);
        // The wrong clock is the leader's, or that of a follower that stays healthy.
        let bystander = if turn.is_multiple_of(2) { LEADER } else { victims[1] };
        let offset = [-3_600, -120, -20, 20, 120, 3_600][random.usize(..6)];
        let work_ms = if kind == Overload { 10 * random.u32(2..=4) } else { 0 };
        let faults = match kind {
            Overload => vec![Fault::Overload(random.u32(2_000..=3_000) / work_ms)],
            ElectionStorm if variant => vec![Fault::RestlessLeaders],
            _ => faults_of(kind, voters, &mut random),
        };
        let faults: Vec<_> = if kind.strikes_all() {
            (0..members).map(|node| (node, faults[0])).collect()
        } else {
            victims.into_iter().zip(faults).collect()
        };

        let needs_writes = matches!(kind, SnapshotTransfer | TwoFaults | UnequalDisks | Distant)
            || faults.iter().any(|(node, fault)| fault.needs_writes(*node == LEADER));
        let writes_per_second = match random.u8(..5) {
            _ if matches!(kind, Overload | Starvation) || (kind == ElectionStorm && !variant) => 2,
            _ if matches!(kind, SlowerDisk | UnequalDisks | ElectionStorm) => random.u32(10..=20),
            0 | 1 => random.u32(10..=20),
            2 | 3 if !needs_writes => 0,
            _ => 2,
        };
        let heartbeat_ms = if kind == Distant { 400 } else { 50 * random.u64(2..=5) };
        let plan = Self {
            seed,
            kind,
            application,
            nodes: name_nodes(members + usize::from(has_newcomer), application, &mut random),
            voters,
            learner,
            newcomer,
            subject,
            is_long: !faults.is_empty() && random.u8(..10) == 0,
            faults,
            scenario: None,
            wrong_clock: matches!(kind, ClockAndKill | WrongClock).then_some((bystander, offset)),
            work_ms,
            writes_per_second,
            clients: writes_per_second.min(4),
            heartbeat_ms,
            election_ms: 4 * heartbeat_ms + 100 * random.u64(2..=4),
            rpc_timeout_ms: 1_000 * random.u64(2..=5),
            pre_vote: random.bool(),
            plain_raft: random.u8(..4) == 0 && application == Application::Openraft,
            variant,
            has_canary: false,
            random,
        };
        plan.with_canary(kind == DeadListeners || chooses_canary(seed))
    }

    /// A storm of short timeouts never has a canary, whose writes would keep the followers from campaigning.
    pub fn with_canary(self, is_wanted: bool) -> Self {
        let is_storm = self.faults.iter().any(|(_, fault)| *fault == Fault::ShortTimeouts);
        Self { has_canary: is_wanted && !is_storm, ..self }
    }

    pub fn title(&self) -> Title {
        let Self { seed, kind, application, .. } = *self;
        Title { seed, kind, application, plan: self.to_string() }
    }

    /// Whether the operation stops a thread of the fleet, which a replay cannot repeat.
    pub fn stalls_fleet(&self) -> bool {
        self.kind == Kind::LateSnapshot && !self.variant
    }

    /// Whether the faults leave no majority of the voters.
    pub fn loses_quorum(&self) -> bool {
        let lost = self.faults.iter().filter(|(node, f)| *node < self.voters && f.disables());
        2 * lost.count() > self.voters
    }

    /// Whether the nodes' own dashboards are judged. They take much of a run's CPU time, and few checks
    /// need them. Only the monitoring is told an expected latency.
    pub fn watches_nodes(&self) -> bool {
        self.loses_quorum()
            || (self.faults.is_empty()
                && self.scenario.is_none()
                && self.expected_latency() == DEFAULT_LATENCY)
    }

    /// The seconds after which clients call a write slow.
    pub fn expected_latency(&self) -> f64 {
        if self.kind == Kind::Distant { 1.0 } else { DEFAULT_LATENCY }
    }

    /// Whether the node's Raft traffic must go through proxies.
    pub fn has_proxied_links(&self, node: usize) -> bool {
        let is_subject = matches!(self.kind, Kind::SnapshotTransfer | Kind::LateSnapshot);
        (is_subject && node == self.subject)
            || self.kind == Kind::Distant
            || self.scenario.as_ref().is_some_and(|scenario| scenario.disturbs_links(node))
            || self.faults.iter().any(|(victim, f)| *victim == node && f.cause() == "network")
    }

    pub fn describe(&self, node: usize) -> String {
        let role = match node {
            LEADER => "leader",
            _ if Some(node) == self.learner => "learner",
            _ if Some(node) == self.newcomer => "newcomer",
            _ => "follower",
        };
        let Node { id, name } = &self.nodes[node];
        format!("{role} {id}/{}", name.as_deref().unwrap_or("-"))
    }
}

fn faults_of(kind: Kind, voters: usize, random: &mut Rng) -> Vec<Fault> {
    let delay = 50 * random.u64(6..=16);
    vec![match kind {
        Kind::Kill | Kind::KillAll | Kind::ClockAndKill => Fault::Kill,
        Kind::CrashLoop => Fault::CrashLoop(1_000 * random.u64(5..=10)),
        Kind::Wipe => Fault::Wipe,
        Kind::DeadListeners => Fault::DeadListener,
        Kind::ElectionStorm => Fault::ShortTimeouts,
        Kind::Deadlock | Kind::DeadlockAll => Fault::Deadlock,
        Kind::ShortPauses => Fault::ShortPauses(50 * random.u64(6..=9)),
        // With less CPU time, the node could not even answer a scrape.
        Kind::Starvation => Fault::Starvation(random.i32(16..=17)),
        Kind::CutLink => Fault::CutLink,
        Kind::FailingSnapshots => Fault::FailingSnapshots,
        Kind::SlowerDisk => Fault::SlowDisk(random.u64(18..=25)),
        // Longer delays would also be too long for the election timeouts.
        Kind::AllDisksSlow => Fault::SlowDisk(delay.min(400) - 100),
        Kind::KillMinority => return vec![Fault::Kill; voters / 2],
        Kind::KillMajority => return vec![Fault::Kill; voters / 2 + 1],
        Kind::Pause => Fault::Pause,
        Kind::SlowDisk => Fault::SlowDisk(delay),
        Kind::HungDisk => Fault::HungDisk,
        Kind::FullDisk => Fault::FullDisk,
        Kind::SlowApply => Fault::SlowApply(delay),
        Kind::HungApply => Fault::HungApply,
        Kind::HungSnapshot => Fault::HungSnapshot,
        Kind::SlowLink => Fault::SlowLink(delay),
        Kind::Partition => Fault::Partition,
        Kind::OneWay if random.bool() => Fault::CannotSend,
        Kind::OneWay => Fault::CannotReceive,
        Kind::TwoFaults => {
            use Kind::*;
            let mut kinds = [
                Kill, Pause, SlowDisk, HungDisk, FullDisk, SlowApply, HungApply, SlowLink,
                Partition, OneWay,
            ];
            random.shuffle(&mut kinds);
            return kinds[..2].iter().flat_map(|kind| faults_of(*kind, voters, random)).collect();
        }
        _ => return Vec::new(),
    }]
}

/// Chooses IDs and target names. In some clusters, a name contains another node's ID.
pub fn name_nodes(count: usize, application: Application, random: &mut Rng) -> Vec<Node> {
    const WORDS: [&str; 7] = ["ash", "beech", "cedar", "elm", "fir", "oak", "pine"];
    let (first, step): (u64, u64) = [(1, 1), (1, 1), (0, 1), (101, 17)][random.usize(..4)];
    // `raft` reserves the ID 0.
    let first = if application == Application::Openraft { first } else { first.max(1) };
    let mut ids: Vec<u64> = (0..count as u64).map(|index| first + step * index).collect();
    random.shuffle(&mut ids);
    let style = random.u8(..4);
    let name = |index: usize| match style {
        0 => Some(format!("n{}", ids[index])),
        1 => Some(format!("n{}", ids[(index + 1) % count])),
        2 => Some(WORDS[index].to_owned()),
        _ => None,
    };
    (0..count).map(|index| Node { id: ids[index], name: name(index) }).collect()
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flag = |is_set, text| if is_set { text } else { "" };
        write!(
            f,
            "{:>4} {:<17} {:<10} {}{} {}/s {}/{}ms{}{}{}{} |",
            self.seed,
            self.kind,
            self.application,
            self.voters,
            flag(self.learner.is_some(), "+1"),
            self.writes_per_second,
            self.heartbeat_ms,
            self.election_ms,
            flag(self.pre_vote, " pre-vote"),
            flag(self.plain_raft, " plain"),
            flag(self.is_long, " long"),
            flag(self.has_canary, " canary"),
        )?;
        if let Some(scenario) = &self.scenario {
            return scenario.describe(self, f);
        }
        if let Some((node, offset)) = self.wrong_clock {
            write!(f, " Clock({offset:+})@{}", self.describe(node))?;
        }
        if self.kind.strikes_all() {
            return write!(f, " {:?}@all", self.faults[0].1);
        }
        if self.faults.is_empty() {
            write!(f, " {}{}", self.describe(self.subject), flag(self.variant, " variant"))?;
        }
        self.faults
            .iter()
            .try_for_each(|(node, fault)| write!(f, " {fault:?}@{}", self.describe(*node)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_of_the_voters_loses_the_quorum() {
        for plan in (0..2_000).map(Plan::new).filter(|plan| plan.kind != Kind::TwoFaults) {
            let loses = matches!(plan.kind, Kind::KillMajority | Kind::KillAll | Kind::DeadlockAll);
            assert_eq!(plan.loses_quorum(), loses, "{plan}");
            assert_eq!(plan.faults.is_empty(), plan.kind >= Kind::RollingRestart, "{plan}");
        }
    }

    #[test]
    fn a_wrong_clock_is_never_on_the_faulty_node() {
        for plan in (0..2_000).map(Plan::new).filter(|plan| plan.kind == Kind::ClockAndKill) {
            assert_ne!(plan.wrong_clock.unwrap().0, plan.faults[0].0, "{plan}");
        }
    }
}
