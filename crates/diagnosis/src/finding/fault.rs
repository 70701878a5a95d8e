//! What can be wrong with a node or with a Raft group. The checks return these types, and only this
//! module puts them into words. Times are in seconds, and rates are per second.

use super::cause::{
    CPU, DISK, DOWN, ELECTIONS, FaultCause, NETWORK, OVERLOAD, PAUSED, RESTARTS, SPLIT_BRAIN,
    STATE_MACHINE, STUCK_LOOP, UNKNOWN,
};
use crate::evidence::{ScrapeFailure, Work};
use crate::interval::Interval;
use std::fmt::{self, Display, Formatter};

const DISK_OR_STATE_MACHINE: &str =
    "the evidence does not show whether its disk or its state machine is slow";

/// The most targets that a sentence lists.
const MAX_TARGETS: usize = 5;

/// How severe a finding is, in ascending order. Of several findings about one node, the strongest
/// is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Strength {
    Undecided,
    Recovered,
    Slow,
    Unreachable,
    Stuck,
    Gone,
}

/// The part of a node's storage that takes the time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Storage {
    Log,
    StateMachine,
    /// The log or the state machine: a `Ready` loop does not time them separately.
    Either,
}

/// How a process is kept from the CPUs, in seconds per second.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Starvation {
    Throttled(f64),
    Waits { waiting: f64, running: f64 },
}

/// What a leader sees on its link to a follower.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LinkProblem {
    Silent(f64),
    Slow(f64),
    SlowerThanOthers {
        own: f64,
        usual: f64,
    },
    /// This share of the requests fails.
    Errors(f64),
}

/// What a leader sees on its links to several followers, with the ID of each.
#[derive(Clone, Debug)]
pub(crate) struct LinkProblems(pub(crate) Vec<(String, LinkProblem)>);

/// How long slow operations take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slowness {
    /// A time that some of them reach, such as a percentile or a mean.
    pub(crate) reached: f64,
    /// The longest time, or 0 if that is unknown.
    pub(crate) longest: f64,
}

/// The timing of a running node's appends, which a sentence cites to show that its disk works.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Running {
    Untimed,
    Appends { median: f64, includes_flush: bool },
}

/// What is wrong with one node. Displays as the rest of a sentence that begins with the node's
/// name.
#[derive(Clone, Debug)]
pub(crate) enum NodeFault {
    // Faults that show in the scrapes and the series of the node's process. An `age` is 0 if it is
    // unknown.
    Unscraped { failure: ScrapeFailure, age: f64 },
    UnscrapedButHeard { age: f64 },
    Restarts { count: f64, interval: Interval },
    Starved(Starvation),
    Paused { share: f64 },
    WasStarved(f64),
    WasPaused(f64),
    WasDown,
    WasUnscraped,

    // Faults that show in the node's own Raft series.
    NotRunning,
    StoppedInSomeGroups,
    NotStartedInSomeGroups,
    OutOfSpace,
    DiskFailed,
    CorruptData,
    StateMachineFailed,
    FatalError,
    StoppedLoop(f64),
    Stuck(Storage, f64),
    ExceedsLimit(Storage, Slowness),
    SlowerThanPeers { storage: Storage, own: f64, usual: f64 },
    SlowTurns(f64),
    BuildsSnapshot(f64),
    InstallsSnapshot(f64),
    SomeSlowAppends(f64),
    WritesWaitForLog,
    WritesWaitForApply,

    // Faults that show between the node and its peers.
    NotInMembership { leader: String },
    LeadsAnotherMembership { leader: String },
    CutOff { running: Running, leader: String, time: f64 },
    BadLink { running: Running, leader: String, problem: LinkProblem },
    BadLinksToFollowers(LinkProblems),
    SilentLoop { silence: f64, leader: String, problem: LinkProblem },
    HadSilentLoop,
    NotKeepingUp { leader: String, problem: LinkProblem, is_visible: bool },
    Behind(f64),
    NeedsSnapshot { lag: f64, failed_transfers: f64, interval: Interval },
}

impl Storage {
    fn cause(self) -> FaultCause {
        match self {
            Storage::Log => DISK,
            Storage::StateMachine => STATE_MACHINE,
            Storage::Either => UNKNOWN,
        }
    }
}

impl NodeFault {
    pub fn cause(&self) -> FaultCause {
        self.class().0
    }

    pub fn strength(&self) -> Strength {
        self.class().1
    }

    fn class(&self) -> (FaultCause, Strength) {
        use Strength::{Gone, Recovered, Slow, Stuck, Undecided, Unreachable};
        match self {
            Self::Unscraped { failure: ScrapeFailure::Refused, .. } | Self::NotRunning => {
                (DOWN, Gone)
            }
            Self::Unscraped { failure: ScrapeFailure::NoResponse, .. } => (PAUSED, Gone),
            Self::Unscraped { failure: ScrapeFailure::Other, .. } => (UNKNOWN, Unreachable),
            Self::Restarts { .. } => (RESTARTS, Unreachable),
            Self::Starved(_) => (CPU, Slow),
            Self::Paused { .. } => (PAUSED, Slow),
            Self::WasStarved(_) => (CPU, Recovered),
            Self::WasPaused(_) => (PAUSED, Recovered),
            Self::WasDown => (DOWN, Recovered),
            Self::WasUnscraped | Self::HadSilentLoop => (UNKNOWN, Recovered),
            // Groups are stopped routinely, so rank this below any other fault of the node.
            Self::StoppedInSomeGroups | Self::NotStartedInSomeGroups => (DOWN, Undecided),
            Self::OutOfSpace | Self::DiskFailed => (DISK, Gone),
            Self::CorruptData | Self::StateMachineFailed => (STATE_MACHINE, Gone),
            Self::FatalError => (UNKNOWN, Gone),
            Self::StoppedLoop(_) => (STUCK_LOOP, Stuck),
            Self::Stuck(storage, _) => (storage.cause(), Stuck),
            Self::ExceedsLimit(storage, _) | Self::SlowerThanPeers { storage, .. } => {
                (storage.cause(), Slow)
            }
            Self::SlowTurns(_) => (UNKNOWN, Slow),
            Self::BuildsSnapshot(_) | Self::InstallsSnapshot(_) | Self::WritesWaitForApply => {
                (STATE_MACHINE, Slow)
            }
            Self::SomeSlowAppends(_) | Self::WritesWaitForLog => (DISK, Slow),
            Self::LeadsAnotherMembership { .. } => (SPLIT_BRAIN, Gone),
            Self::CutOff { .. }
            | Self::BadLink { problem: LinkProblem::Silent(_), .. }
            | Self::BadLinksToFollowers(_) => (NETWORK, Unreachable),
            Self::BadLink { .. } => (NETWORK, Slow),
            Self::SilentLoop { .. } => (UNKNOWN, Stuck),
            Self::UnscrapedButHeard { .. }
            | Self::NotInMembership { .. }
            | Self::NotKeepingUp { .. }
            | Self::Behind(_)
            | Self::NeedsSnapshot { .. } => (UNKNOWN, Undecided),
        }
    }
}

impl Display for NodeFault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unscraped { failure, age } => write_failed_scrape(f, *failure, *age),
            Self::UnscrapedButHeard { age } => {
                write!(f, "{}, but its peers have not missed it", unscraped(*age))
            }
            Self::Restarts { count, interval } => write!(
                f,
                "keeps restarting: it has done so at least {count} times in {}",
                interval.minutes(2)
            ),
            Self::Starved(how) => write!(f, "is starved of CPU: {how}"),
            Self::Paused { share } => write!(
                f,
                "is being paused: its process recently did not run for {} of the time",
                percent(*share)
            ),
            Self::WasStarved(time) | Self::WasPaused(time) => {
                write!(f, "recently did not run for {}, and is running again", duration(*time))
            }
            Self::WasDown => write!(f, "was down until a few seconds ago, and is running again"),
            Self::WasUnscraped => {
                write!(f, "could not be scraped until a few seconds ago, and responds again")
            }

            Self::NotRunning => {
                write!(f, "is down: its process is running, but its Raft node is not")
            }
            Self::StoppedInSomeGroups => {
                write!(f, "has stopped in at least one of its groups, and runs in others")
            }
            Self::NotStartedInSomeGroups => {
                write!(f, "has not started in at least one of its groups, and runs in others")
            }
            Self::OutOfSpace => write!(f, "refuses writes because its group has run out of space"),
            Self::DiskFailed => write!(f, "has stopped because its disk failed or is full"),
            Self::CorruptData => {
                write!(f, "refuses writes because its group has found corrupt data")
            }
            Self::StateMachineFailed => {
                write!(f, "has stopped after an error in its state machine")
            }
            Self::FatalError => {
                write!(f, "has stopped after a fatal error, whose cause only its log shows")
            }
            Self::StoppedLoop(age) => write!(
                f,
                "has a stopped loop: it has not run for {}, although it has work or should tick",
                duration(*age)
            ),
            Self::Stuck(storage, age) => write_stuck(f, *storage, *age),
            Self::ExceedsLimit(storage, slowness) => write_slow(f, *storage, *slowness),
            Self::SlowerThanPeers { storage, own, usual } => {
                write_slower(f, *storage, *own, *usual)
            }
            Self::SlowTurns(time) => write!(
                f,
                "takes {} for its slow turns, and {DISK_OR_STATE_MACHINE}; to find out, call \
                 ProbedNode::appending and applying in its loop",
                duration(*time)
            ),
            Self::BuildsSnapshot(age) => write!(
                f,
                "is stuck in its state machine: a snapshot build has been in progress for {}",
                duration(*age)
            ),
            Self::InstallsSnapshot(age) => write!(
                f,
                "is busy in its state machine: it has been installing a snapshot for {}",
                duration(*age)
            ),
            Self::SomeSlowAppends(time) => {
                write!(f, "has a slow disk: some log appends take up to {}", duration(*time))
            }
            Self::WritesWaitForLog => {
                write!(f, "has a slow disk: its slowest writes wait for the log")
            }
            Self::WritesWaitForApply => {
                write!(f, "has a slow state machine: its slowest writes wait to be applied")
            }

            Self::NotInMembership { leader } => write!(
                f,
                "acts as a voter, but is not in the membership of the leader, node {leader}"
            ),
            Self::LeadsAnotherMembership { leader } => write!(
                f,
                "leads another membership, without node {leader}, which leads too and counts \
                 it as a member: both accept writes"
            ),
            Self::CutOff { running, leader, time } => write!(
                f,
                "has a network problem: {running}, but it has been cut off from its leader, \
                 node {leader}, for {}",
                duration(*time)
            ),
            Self::BadLink { running, leader, problem } => write!(
                f,
                "has a network problem: {running}, but its leader, node {leader}, sees {problem}"
            ),
            Self::BadLinksToFollowers(problems) => {
                write!(
                    f,
                    "has a network problem: its followers are healthy, but it sees {problems}"
                )
            }
            Self::SilentLoop { silence, leader, problem } => write!(
                f,
                "has a silent loop: it has not run for {}, while its leader, node {leader}, \
                 sees {problem}; it is stuck, unless it is idle and cut off",
                duration(*silence)
            ),
            Self::HadSilentLoop => {
                write!(f, "had a loop that did not run until a few seconds ago, and runs again")
            }
            Self::NotKeepingUp { leader, problem, is_visible } => {
                let missing = if *is_visible {
                    "its own metrics do not show why"
                } else {
                    "without its own metrics the cause is unknown"
                };
                write!(
                    f,
                    "is not keeping up: its leader, node {leader}, sees {problem}, and {missing}"
                )
            }
            Self::Behind(lag) => write!(
                f,
                "is {} behind its leader, and the evidence does not show why",
                duration(*lag)
            ),
            Self::NeedsSnapshot { lag, failed_transfers: 0.0, .. } => write!(
                f,
                "is {} behind its leader, and needs a snapshot to catch up",
                duration(*lag)
            ),
            Self::NeedsSnapshot { lag, failed_transfers, interval } => write!(
                f,
                "is {} behind its leader, and needs a snapshot, but {failed_transfers} \
                 transfers have failed in the last {}",
                duration(*lag),
                interval.minutes(1)
            ),
        }
    }
}

/// Returns the words that say that a node cannot be scraped, and for how long. `age` is 0 if that
/// is unknown, which it is unless a fleet, tachometer's own scraper, reports it.
fn unscraped(age: f64) -> String {
    if age == 0.0 {
        return "cannot be scraped".to_owned();
    }
    format!("has not been scraped for {}", duration(age))
}

fn write_failed_scrape(f: &mut Formatter<'_>, failure: ScrapeFailure, age: f64) -> fmt::Result {
    let unscraped = unscraped(age);
    match failure {
        ScrapeFailure::Refused => write!(f, "is down: it refuses connections, and {unscraped}"),
        ScrapeFailure::NoResponse => {
            write!(f, "is paused: it accepts connections, but {unscraped}")
        }
        ScrapeFailure::Other => write!(
            f,
            "{unscraped}, and the evidence does not show whether it is down, paused or cut off"
        ),
    }
}

fn write_stuck(f: &mut Formatter<'_>, storage: Storage, age: f64) -> fmt::Result {
    let age = duration(age);
    match storage {
        Storage::Log => {
            write!(f, "is stuck on its disk: a log write has been in progress for {age}")
        }
        Storage::StateMachine => {
            write!(f, "is stuck in its state machine: an apply has been in progress for {age}")
        }
        Storage::Either => write!(
            f,
            "has been stuck in its Ready loop for {age}, and the evidence does not show \
                 whether on its disk, in its state machine or elsewhere"
        ),
    }
}

fn write_slow(f: &mut Formatter<'_>, storage: Storage, slowness: Slowness) -> fmt::Result {
    let time = if slowness.longest >= slowness.reached {
        format!("up to {}", duration(slowness.longest))
    } else {
        format!("{} or more at times", duration(slowness.reached))
    };
    match storage {
        Storage::Log => write!(f, "has a slow disk: log appends take {time}"),
        Storage::StateMachine => {
            write!(f, "has a slow state machine: applying a batch takes {time}")
        }
        Storage::Either => write!(f, "takes {time} for a Ready, and {DISK_OR_STATE_MACHINE}"),
    }
}

fn write_slower(f: &mut Formatter<'_>, storage: Storage, own: f64, usual: f64) -> fmt::Result {
    let times = format!(
        "{}, against {} on its peers, and writes wait for that",
        duration(own),
        duration(usual)
    );
    match storage {
        Storage::Log => write!(f, "has a slow disk: a typical log append takes {times}"),
        Storage::StateMachine => {
            write!(f, "has a slow state machine: applying a typical batch takes {times}")
        }
        Storage::Either => {
            write!(f, "is slow: a turn of its loop takes {times}; {DISK_OR_STATE_MACHINE}")
        }
    }
}

impl Display for Starvation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Throttled(time) => {
                write!(f, "its CPU limit holds its threads back for {} per second", duration(time))
            }
            Self::Waits { waiting, running } => write!(
                f,
                "in each second, its threads wait {} for a CPU and run for {}",
                duration(waiting),
                duration(running)
            ),
        }
    }
}

impl Display for LinkProblem {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Silent(time) => write!(f, "no response for {}", duration(time)),
            Self::Slow(time) => write!(f, "round trips of at least {}", duration(time)),
            Self::SlowerThanOthers { own, usual } => write!(
                f,
                "round trips of at least {}, against {} to the others",
                duration(own),
                duration(usual)
            ),
            Self::Errors(share) => write!(f, "errors for {} of its requests", percent(share)),
        }
    }
}

impl Display for LinkProblems {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        // Followers share a phrase only if it has the same figures for each.
        let mut phrases: Vec<(String, Vec<&str>)> = Vec::new();
        for (follower, problem) in &self.0 {
            let problem = problem.to_string();
            match phrases.iter_mut().find(|(other, _)| *other == problem) {
                Some((_, followers)) => followers.push(follower),
                None => phrases.push((problem, vec![follower])),
            }
        }
        for (index, (problem, followers)) in phrases.iter().enumerate() {
            let separator = if index == 0 { "" } else { ", and " };
            let nodes = if followers.len() == 1 { "node" } else { "nodes" };
            write!(f, "{separator}{problem} ({nodes} {})", followers.join(", "))?;
        }
        Ok(())
    }
}

impl Display for Running {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Untimed => write!(f, "it is running"),
            Self::Appends { median, includes_flush } => {
                let caveat = if includes_flush { "" } else { " (without any untimed flush)" };
                write!(f, "it is running and its appends take {}{caveat}", duration(median))
            }
        }
    }
}

/// What is wrong with a group without being the fault of one node. Displays as a sentence.
#[derive(Clone, Debug)]
pub(crate) enum GroupFault {
    // The group has no steady leader.
    NodesKeepStopping { stops: f64, interval: Interval },
    Elections { elections: Elections, lost_appends: f64 },
    UnseenMembers { members: Vec<String>, targets: Vec<String>, all_refuse: bool },
    SilentLoops,
    AloneWithoutQuorum,

    // The group's leader has trouble with its followers.
    CutLink { leader: String, follower: String, reached: String },
    AlwaysSlowLinks(LinkProblems),
    FailingNetwork { leader: String, followers: Vec<String> },
    TroubleReaching { leader: String, followers: Vec<String> },
    TroubleAfterStall { leader: String, followers: Vec<String> },

    // All of the group's nodes are short of capacity.
    Starved { on_leader: Starvation },
    Overload { commit_rate: f64, saturation: Saturation, harm: Harm },
    Collapse { commit_rate: f64, busy_share: f64, error_share: f64 },
    RisenLoad(Unit, Work),
    LargeBatches(Unit, Work),
    Surge { rate: f64 },

    Unexplained(Unexplained),
}

/// The elections of the last minute.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Elections {
    Won(f64, Interval),
    Failed(f64, Interval),
}

/// What shows that a leader can take no more.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Saturation {
    Storage { busy_share: f64 },
    Queue { writes: f64 },
    Cpus(f64),
}

/// How requests suffer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Harm {
    Fail { share: f64 },
    Late(f64),
}

/// What the work of a state machine is counted in.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Unit {
    Entries,
    Writes,
}

/// What is known of a problem without a known cause.
#[derive(Clone, Debug)]
pub(crate) enum Unexplained {
    ActiveAlert,
    TroubleWithFollower,
    FollowersBehind {
        leader: String,
    },
    SlowTurns,
    AppendsStall {
        longest: f64,
    },
    LeaderChanges,
    NoProgress,
    NoLogs,
    LostLeader,
    NoLeader,
    WritesFail {
        node: String,
    },
    WritesLate {
        node: String,
    },
    /// A node's writes are slow. `stage` is the one in which they spend most of their time.
    WritesSlow {
        node: String,
        stage: Option<String>,
    },
    ReadsFail {
        node: String,
    },
    ReadsSlow {
        node: String,
        stage: Option<String>,
    },
    Requests {
        nodes: Vec<String>,
        harm: Harm,
    },
    PastRequests,
    Canary,
}

impl GroupFault {
    pub fn cause(&self) -> FaultCause {
        match self {
            Self::NodesKeepStopping { .. } => RESTARTS,
            Self::Elections { lost_appends: 0.0, .. } => ELECTIONS,
            // Give the cause `down` only if there are as many dead scrape targets as missing
            // members. With more targets, some belong to another service, and it is not known
            // which.
            Self::UnseenMembers { members, targets, all_refuse: true }
                if targets.len() == members.len() =>
            {
                DOWN
            }
            Self::CutLink { .. } | Self::AlwaysSlowLinks(_) | Self::FailingNetwork { .. } => {
                NETWORK
            }
            Self::Starved { .. } => CPU,
            Self::Overload { .. } | Self::Collapse { .. } | Self::RisenLoad(..) => OVERLOAD,
            Self::Elections { .. }
            | Self::UnseenMembers { .. }
            | Self::SilentLoops
            | Self::AloneWithoutQuorum
            | Self::TroubleReaching { .. }
            | Self::TroubleAfterStall { .. }
            | Self::LargeBatches(..)
            | Self::Surge { .. }
            | Self::Unexplained(_) => UNKNOWN,
        }
    }
}

impl Display for GroupFault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NodesKeepStopping { stops, interval } => write!(
                f,
                "The group keeps losing its leader: its Raft nodes have stopped {stops} times \
                 in the last {}, while their processes ran on.",
                interval.minutes(1)
            ),
            Self::Elections { elections, lost_appends: 0.0 } => write!(
                f,
                "The group keeps holding elections: {elections}, and no node shows a fault."
            ),
            Self::Elections { elections, lost_appends } => write!(
                f,
                "The group keeps holding elections: {elections}, and the evidence does not \
                 show why {} of the appends to a follower have failed.",
                percent(*lost_appends)
            ),
            Self::UnseenMembers { members, targets, all_refuse } => write!(
                f,
                "The group has no quorum: it has members that are not visible ({}), and \
                 targets whose Raft IDs are not known {} ({}{}).",
                members.join(", "),
                if *all_refuse { "refuse connections" } else { "cannot be scraped" },
                targets[..targets.len().min(MAX_TARGETS)].join(", "),
                if targets.len() > MAX_TARGETS { " and others" } else { "" },
            ),
            Self::SilentLoops => write!(
                f,
                "No visible node's loop is running, and the evidence does not show whether \
                 they are idle or stuck."
            ),
            Self::AloneWithoutQuorum => write!(
                f,
                "This node has no quorum, and its own metrics do not show whether it is cut \
                 off or its peers are down."
            ),

            Self::CutLink { leader, follower, reached } => write!(
                f,
                "The link between nodes {leader} and {follower} is failing: both are running, \
                 and both reach node {reached}."
            ),
            Self::AlwaysSlowLinks(problems) => write!(
                f,
                "The links between the nodes have always been slow: the leader sees \
                 {problems}; if that is normal, raise the expected latency."
            ),
            Self::FailingNetwork { leader, followers } => write!(
                f,
                "The network between node {leader} and {} is failing, and the evidence does \
                 not show on which side.",
                list(followers)
            ),
            Self::TroubleReaching { leader, followers } => write!(
                f,
                "Node {leader} has trouble reaching {}, and the evidence does not show which \
                 side is at fault.",
                list(followers)
            ),
            Self::TroubleAfterStall { leader, followers } => write!(
                f,
                "Node {leader} has just been held up by its own storage or loop, and the \
                 evidence does not show whether that is why it has trouble reaching {}.",
                list(followers)
            ),

            Self::Starved { on_leader } => {
                write!(f, "The nodes are starved of CPU. On the leader, {on_leader}.")
            }
            Self::Overload { commit_rate, saturation, harm } => {
                let effect = match *harm {
                    Harm::Fail { share } => format!("{} of the writes fail", percent(share)),
                    Harm::Late(time) => format!("some writes take {} or more", duration(time)),
                };
                write!(
                    f,
                    "The group is overloaded: its leader commits {commit_rate:.0} entries per \
                 second and {saturation}, but {effect}."
                )
            }
            Self::Collapse { commit_rate, busy_share, error_share } => write!(
                f,
                "The group is overloaded: no leader serves it steadily and {} of the writes \
                 fail, while a node without a fault commits {commit_rate:.0} entries per \
                 second and appends or applies for {} of the time.",
                percent(*error_share),
                percent(*busy_share)
            ),
            Self::RisenLoad(unit, work) => write!(
                f,
                "The group is overloaded: {} still takes only {} to apply, but the load has \
                 risen to {:.0} {} per second, so its batches are large and slow.",
                unit.one(),
                duration(work.time_each),
                work.rate,
                unit.many()
            ),
            Self::LargeBatches(unit, work) => write!(
                f,
                "The group applies {:.0} {} per second in large, slow batches, at {} each, \
                 and the evidence does not show whether it is overloaded or its state machine \
                 has become slower.",
                work.rate,
                unit.many(),
                duration(work.time_each)
            ),
            Self::Surge { rate } => write!(
                f,
                "Requests pile up at {rate:.0} per second, several times as many as were \
                 served before, and the evidence does not show whether they block the \
                 executor or the storage has become slow."
            ),

            Self::Unexplained(known) => write!(f, "{known}, and the evidence does not show why."),
        }
    }
}

impl Display for Unexplained {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::ActiveAlert => write!(f, "An alert about a node is still active"),
            Self::TroubleWithFollower => write!(f, "A leader has had trouble with a follower"),
            Self::FollowersBehind { leader } => {
                write!(f, "The followers of node {leader} are behind")
            }
            Self::SlowTurns => write!(f, "A loop has had slow turns"),
            Self::AppendsStall { longest } => write!(
                f,
                "Log appends have lately stalled on all visible nodes, for up to {}",
                duration(*longest)
            ),
            Self::LeaderChanges => write!(f, "The leader has changed often in the last minutes"),
            Self::NoProgress => write!(f, "The group has not been making steady progress"),
            Self::NoLogs => {
                write!(f, "The nodes have started without their logs and wait to be added")
            }
            Self::LostLeader => write!(f, "A node has lost its leader"),
            Self::NoLeader => {
                write!(f, "The group has no leader although no visible node reports a fault")
            }
            Self::WritesFail { node } => write!(f, "Writes fail on node {node}"),
            Self::WritesLate { node } => write!(f, "The slowest writes of node {node} are late"),
            Self::WritesSlow { node, stage } => {
                write!(f, "The slowest writes of node {node} ")?;
                match stage.as_deref() {
                    Some("replication") => write!(f, "wait for replication"),
                    Some(stage) => write!(f, "spend their time in the stage {stage}"),
                    None => write!(f, "are slow in no single stage"),
                }
            }
            Self::ReadsFail { node } => write!(f, "Reads fail on node {node}"),
            Self::ReadsSlow { node, stage } => {
                let how = match stage.as_deref() {
                    Some("quorum") => "wait mostly for the quorum to confirm the leader",
                    Some("apply") => "wait mostly for committed entries to be applied",
                    _ => "are slow",
                };
                write!(f, "The reads of node {node} {how}")
            }
            Self::Requests { nodes, harm } => {
                let effect = match *harm {
                    Harm::Fail { share } => format!("fails up to {} of", percent(share)),
                    Harm::Late(time) => format!("takes {} or more for some of", duration(time)),
                };
                write!(
                    f,
                    "The application {effect} its writes or reads on {}, although the group has a \
                 leader with a quorum",
                    list(nodes)
                )
            }
            Self::PastRequests => {
                write!(f, "Requests have lately failed or been late, or nearly all were cancelled")
            }
            Self::Canary => write!(
                f,
                "A canary has lately not been served, although the group now has a leader \
                 with a quorum"
            ),
        }
    }
}

impl Display for Elections {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Won(count, interval) => {
                write!(
                    f,
                    "its leader has changed {count} times in the last {}",
                    interval.minutes(1)
                )
            }
            Self::Failed(count, interval) => write!(
                f,
                "its nodes reach each other, but have begun {count} elections each in the \
                 last {} without a winner",
                interval.minutes(1)
            ),
        }
    }
}

impl Display for Saturation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Storage { busy_share } => {
                write!(f, "appends or applies for {} of the time", percent(busy_share))
            }
            Self::Queue { writes } => write!(f, "has about {writes:.0} writes in its queue"),
            Self::Cpus(count) => write!(f, "uses {count:.1} CPUs"),
        }
    }
}

impl Unit {
    fn one(self) -> &'static str {
        match self {
            Unit::Entries => "an entry",
            Unit::Writes => "a write",
        }
    }

    fn many(self) -> &'static str {
        match self {
            Unit::Entries => "entries",
            Unit::Writes => "writes",
        }
    }
}

/// Names nodes, as in "nodes 2, 3".
fn list(ids: &[String]) -> String {
    let noun = if ids.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", ids.join(", "))
}

pub(crate) fn duration(seconds: f64) -> String {
    match seconds {
        ..0.000_999_5 => format!("{:.0} µs", seconds * 1e6),
        ..0.009_95 => format!("{:.1} ms", seconds * 1e3),
        ..0.9995 => format!("{:.0} ms", seconds * 1e3),
        ..9.95 => format!("{seconds:.1} s"),
        _ => format!("{seconds:.0} s"),
    }
}

pub(crate) fn percent(share: f64) -> String {
    format!("{:.0} %", share.min(1.0) * 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_longest_time_follows_up_to() {
        let sentence = |longest| {
            NodeFault::ExceedsLimit(Storage::Log, Slowness { reached: 0.107, longest }).to_string()
        };
        assert_eq!(sentence(0.394), "has a slow disk: log appends take up to 394 ms");
        assert_eq!(sentence(0.0), "has a slow disk: log appends take 107 ms or more at times");
    }

    #[test]
    fn each_link_has_its_own_problem() {
        let (slow, failing) = (LinkProblem::Slow(0.2), LinkProblem::Errors(0.5));
        let links = [("2", slow), ("3", failing), ("4", slow)];
        let links = LinkProblems(links.map(|(id, problem)| (id.to_owned(), problem)).into());
        assert_eq!(
            NodeFault::BadLinksToFollowers(links).to_string(),
            "has a network problem: its followers are healthy, but it sees round trips of at least \
             200 ms (nodes 2, 4), and errors for 50 % of its requests (node 3)"
        );
    }
}
