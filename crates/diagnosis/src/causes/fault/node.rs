//! What can be wrong with one node, and the words for it.

use crate::causes::cause::{
    CPU, DISK, DOWN, FaultCause, NETWORK, PAUSED, RESTARTS, SPLIT_BRAIN, STATE_MACHINE, STUCK_LOOP,
    UNKNOWN,
};
use crate::causes::evidence::ScrapeFailure;
use crate::causes::finding::{Strength, duration, percent};
use crate::pace::Pace;
use std::fmt::{self, Display, Formatter};

const DISK_OR_STATE_MACHINE: &str =
    "the evidence does not show whether its disk or its state machine is slow";

/// The part of a node's storage that takes the time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Storage {
    Log,
    StateMachine,
    /// A `Ready` loop does not time them apart.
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

/// What was timed of a node that is seen to run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Running {
    Untimed,
    Appends { median: f64, includes_flush: bool },
}

/// Displays as the rest of a sentence that begins with the node's name.
#[derive(Clone, Debug)]
pub(crate) enum NodeFault {
    // What the scrapes and the series of its process show. An `age` is 0 if it is unknown.
    Unscraped { failure: ScrapeFailure, age: f64 },
    UnscrapedButHeard { age: f64 },
    Restarts { count: f64, pace: Pace },
    Starved(Starvation),
    Paused { share: f64 },
    WasStarved(f64),
    WasPaused(f64),
    WasDown,
    WasUnscraped,

    // What its own series show.
    NotRunning,
    StoppedInSomeGroups,
    OutOfSpace,
    DiskFailed,
    CorruptData,
    StateMachineFailed,
    FatalError,
    StoppedLoop(f64),
    Stuck(Storage, f64),
    ExceedsLimit(Storage, f64),
    SlowerThanPeers { storage: Storage, own: f64, usual: f64 },
    SlowTurns(f64),
    BuildsSnapshot(f64),
    InstallsSnapshot(f64),
    SomeSlowAppends(f64),
    WritesWaitForLog,
    WritesWaitForApply,

    // What shows between it and the other nodes.
    NotInMembership { leader: String },
    LeadsAnotherMembership { leader: String },
    CutOff { running: Running, leader: String, time: f64 },
    BadLink { running: Running, leader: String, problem: LinkProblem },
    BadLinksToFollowers { followers: Vec<String>, problem: LinkProblem },
    SilentLoop { silence: f64, leader: String, problem: LinkProblem },
    HadSilentLoop,
    NotKeepingUp { leader: String, problem: LinkProblem, is_visible: bool },
    Behind(f64),
    NeedsSnapshot { lag: f64, failed_transfers: f64, pace: Pace },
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
            // Groups come and go, so any other fault of the node says more.
            Self::StoppedInSomeGroups => (DOWN, Undecided),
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
            | Self::BadLinksToFollowers { .. } => (NETWORK, Unreachable),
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
            Self::Restarts { count, pace } => write!(
                f,
                "keeps restarting: it has done so at least {count} times in {}",
                pace.minutes(2)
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
            Self::ExceedsLimit(storage, time) => write_slow(f, *storage, *time),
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
            Self::BadLinksToFollowers { followers, problem } => write!(
                f,
                "has a network problem: its followers ({}) are healthy, but from all of them \
                 it sees {problem}",
                followers.join(", ")
            ),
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
            Self::NeedsSnapshot { lag, failed_transfers, pace } => write!(
                f,
                "is {} behind its leader, and needs a snapshot, but {failed_transfers} \
                 transfers have failed in the last {}",
                duration(*lag),
                pace.minutes(1)
            ),
        }
    }
}

/// Only a fleet says how old its last scrape is.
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

fn write_slow(f: &mut Formatter<'_>, storage: Storage, time: f64) -> fmt::Result {
    let time = duration(time);
    match storage {
        Storage::Log => write!(f, "has a slow disk: log appends take up to {time}"),
        Storage::StateMachine => {
            write!(f, "has a slow state machine: applying a batch takes up to {time}")
        }
        Storage::Either => write!(f, "takes up to {time} for a Ready, and {DISK_OR_STATE_MACHINE}"),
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
