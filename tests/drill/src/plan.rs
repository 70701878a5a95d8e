//! Derives a run's cluster, load and faults from its seed.

use clap::ValueEnum;
use fastrand::Rng;
use std::fmt;

/// What happens in a run. Consecutive seeds take the kinds in turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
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
    // Routine operations.
    RollingRestart,
    Join,
    Removal,
    SnapshotTransfer,
    LeaderTransfer,
    FailedScrape,
    LateSnapshot,
    FleetRestart,
}

impl Kind {
    pub fn of(seed: u64) -> Self {
        Self::value_variants()[seed as usize % Self::value_variants().len()]
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// A fault of one node. Delays are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Kill,
    Pause,
    SlowDisk(u64),
    HungDisk,
    FullDisk,
    SlowApply(u64),
    HungApply,
    HungSnapshot,
    /// Adds this much to the round trip to each peer.
    SlowLink(u64),
    Partition,
    CannotSend,
    CannotReceive,
}

impl Fault {
    /// The cause that a diagnosis must give.
    pub fn cause(self) -> &'static str {
        match self {
            Self::Kill => "down",
            Self::Pause => "paused",
            Self::SlowDisk(_) | Self::HungDisk | Self::FullDisk => "disk",
            Self::SlowApply(_) | Self::HungApply | Self::HungSnapshot => "state_machine",
            Self::SlowLink(_) | Self::Partition | Self::CannotSend | Self::CannotReceive => {
                "network"
            }
        }
    }

    /// Whether the node can no longer be part of a quorum.
    fn disables(self) -> bool {
        use Fault::*;
        matches!(self, Kill | Pause | HungDisk | FullDisk | Partition | CannotSend | CannotReceive)
    }

    /// Whether the fault, or its effect on clients, shows only if there are writes.
    fn needs_writes(self, on_leader: bool) -> bool {
        match self {
            Self::Kill | Self::Pause | Self::Partition | Self::HungSnapshot => false,
            Self::SlowLink(_) | Self::CannotSend | Self::CannotReceive => on_leader,
            _ => true,
        }
    }
}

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
    /// The voters, then the learner, then the newcomer.
    pub nodes: Vec<Node>,
    pub voters: usize,
    pub learner: Option<usize>,
    /// A node that runs from the start, but is not a member yet.
    pub newcomer: Option<usize>,
    /// The node of the first fault, or of the routine operation.
    pub subject: usize,
    /// Empty for a routine operation.
    pub faults: Vec<(usize, Fault)>,
    pub writes_per_second: u32,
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

impl Plan {
    pub fn new(seed: u64) -> Self {
        let kind = Kind::of(seed);
        let mut random = Rng::with_seed(seed.wrapping_mul(0xd6e8_feb8_6659_fd93).rotate_left(29));
        let voters = if kind == Kind::KillMinority || random.u8(..3) == 0 { 5 } else { 3 };
        let learner = (random.u8(..4) == 0).then_some(voters);
        let members = voters + usize::from(learner.is_some());
        let variant = random.bool();
        let has_newcomer = kind == Kind::Join || (kind == Kind::SnapshotTransfer && random.bool());
        let newcomer = has_newcomer.then_some(members);

        // Each kind strikes the leader in every other round of seeds.
        let round = seed / Kind::value_variants().len() as u64;
        let needs_voter = matches!(
            kind,
            Kind::KillMajority | Kind::Removal | Kind::LeaderTransfer | Kind::LateSnapshot
        );
        let needs_follower =
            matches!(kind, Kind::SnapshotTransfer | Kind::LeaderTransfer | Kind::LateSnapshot);
        let subject = match (newcomer, learner) {
            (Some(newcomer), _) => newcomer,
            _ if (round + kind as u64).is_multiple_of(2) && !needs_follower => LEADER,
            (_, Some(learner)) if !needs_voter && random.bool() => learner,
            _ => random.usize(1..voters),
        };
        let mut victims: Vec<usize> = (0..voters).filter(|node| *node != subject).collect();
        random.shuffle(&mut victims);
        // The leader comes last, so that it survives a majority's death unless it is the subject.
        victims.sort_by_key(|node| *node == LEADER && kind != Kind::TwoFaults);
        victims.insert(0, subject);
        let faults = faults_of(kind, voters, &mut random);
        let faults: Vec<_> = victims.into_iter().zip(faults).collect();

        let needs_writes = matches!(kind, Kind::SnapshotTransfer | Kind::TwoFaults)
            || faults.iter().any(|(node, fault)| fault.needs_writes(*node == LEADER));
        let writes_per_second = match random.u8(..5) {
            0 | 1 => random.u32(20..=30),
            2 | 3 if !needs_writes => 0,
            _ => 2,
        };
        let heartbeat_ms = 50 * random.u64(2..=5);
        Self {
            seed,
            kind,
            nodes: name_nodes(members + usize::from(has_newcomer), &mut random),
            voters,
            learner,
            newcomer,
            subject,
            faults,
            writes_per_second,
            heartbeat_ms,
            election_ms: 4 * heartbeat_ms + 100 * random.u64(2..=4),
            rpc_timeout_ms: 1_000 * random.u64(2..=5),
            pre_vote: random.bool(),
            plain_raft: random.u8(..4) == 0,
            variant,
            random,
        }
    }

    /// Whether the faults leave no majority of the voters.
    pub fn loses_quorum(&self) -> bool {
        let lost = self.faults.iter().filter(|(node, f)| *node < self.voters && f.disables());
        2 * lost.count() > self.voters
    }

    /// Whether the node's Raft traffic must go through proxies.
    pub fn has_proxied_links(&self, node: usize) -> bool {
        let is_subject = matches!(self.kind, Kind::SnapshotTransfer | Kind::LateSnapshot);
        (is_subject && node == self.subject)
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
        Kind::Kill => Fault::Kill,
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
fn name_nodes(count: usize, random: &mut Rng) -> Vec<Node> {
    const WORDS: [&str; 7] = ["ash", "beech", "cedar", "elm", "fir", "oak", "pine"];
    let (first, step) = [(1, 1), (1, 1), (0, 1), (101, 17)][random.usize(..4)];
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
            "{:>4} {:<17} {}{} {}/s {}/{}ms{}{} |",
            self.seed,
            self.kind,
            self.voters,
            flag(self.learner.is_some(), "+1"),
            self.writes_per_second,
            self.heartbeat_ms,
            self.election_ms,
            flag(self.pre_vote, " pre-vote"),
            flag(self.plain_raft, " plain"),
        )?;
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
            assert_eq!(plan.loses_quorum(), plan.kind == Kind::KillMajority, "{plan}");
            assert_eq!(plan.faults.is_empty(), plan.kind >= Kind::RollingRestart, "{plan}");
        }
    }
}
