//! What a node's own series, and the scrapes of its process, show to be wrong with it.
//!
//! Each check holds the evidence for one cause. The first check that finds something decides, so a
//! fault comes before those that it can mimic.

use super::cause::{CPU, DISK, DOWN, PAUSED, RESTARTS, STATE_MACHINE, STUCK_LOOP, UNKNOWN};
use super::evidence::{Evidence, Operations, Process, Replica, ScrapeFailure, mean};
use super::finding::Strength::{Gone, Recovered, Slow, Stuck, Undecided, Unreachable};
use super::finding::{Finding, Node, Verdict, duration, percent};
use super::queries::FREQUENT_SHARE;
use tachometer_support::thresholds::{
    AWAITED_SHARE, PAUSED_SHARE, PEER_RATIO, STARVED_SHARE, WAITED_SHARE,
};

/// A snapshot that takes more seconds to build is stuck.
const LONGEST_SNAPSHOT_BUILD: f64 = 30.0;
/// The most seconds for which a lack of CPU time holds up one operation of a process that still runs.
const LONGEST_STARVATION: f64 = 30.0;

const NOT_RUNNING: &str = "is down: its process is running, but its Raft node is not";

enum Check {
    Process(fn(&Evidence, &Process) -> Option<Verdict>),
    Replica(fn(&Evidence, &Replica) -> Option<Verdict>),
}

const CHECKS: [Check; 14] = [
    Check::Replica(has_stopped),
    Check::Replica(hangs_while_starved),
    // A process that does not run makes the operations that it interrupts look slow or stuck.
    Check::Process(is_starved),
    Check::Process(is_paused),
    // A loop that has stopped cannot report that a log write or an apply is done.
    Check::Replica(has_stuck_loop),
    Check::Replica(has_stuck_operation),
    Check::Replica(exceeds_limits),
    Check::Replica(has_many_slow_turns),
    Check::Replica(has_slow_snapshot),
    Check::Process(keeps_restarting),
    Check::Replica(is_slower_than_peers),
    Check::Process(was_down),
    Check::Process(was_paused),
    Check::Process(was_lost),
];

/// Returns what a replica's own series, and those of its process, show to be wrong with it.
pub(crate) fn of_replica(evidence: &Evidence, replica: &Replica) -> Option<Finding> {
    Some(Node::of(evidence, replica).finding(judge_replica(evidence, replica)?))
}

/// Like [`of_replica`], for a caller that completes the sentence.
pub(super) fn judge_replica(evidence: &Evidence, replica: &Replica) -> Option<Verdict> {
    let process = evidence.process_of(replica);
    // The series of a process outlast its first failed scrapes.
    let lost = process.and_then(|process| cannot_be_scraped(evidence, process, &replica.id));
    let own = || {
        CHECKS.iter().find_map(|check| match check {
            Check::Process(check) => check(evidence, process?),
            Check::Replica(check) => check(evidence, replica),
        })
    };
    match lost {
        Some((_, Undecided, _)) => own().or(lost),
        _ => lost.or_else(own),
    }
}

/// Returns what is wrong with a process as a whole. `member` is
/// a peer that knows that node, with the node's ID.
pub(crate) fn of_process(
    evidence: &Evidence,
    process: &Process,
    member: Option<(&Replica, &str)>,
) -> Option<Finding> {
    let (node, verdict) = judge_process(evidence, process, member)?;
    Some(node.finding(verdict))
}

/// Like [`of_process`], for a caller that completes the sentence.
pub(super) fn judge_process(
    evidence: &Evidence,
    process: &Process,
    member: Option<(&Replica, &str)>,
) -> Option<(Node, Verdict)> {
    let (cluster, id) = match member {
        Some((peer, id)) => (&peer.cluster, id),
        None => (&process.cluster, process.ids.first()?.as_str()),
    };
    let verdict = cannot_be_scraped(evidence, process, id).or_else(|| {
        CHECKS.iter().find_map(|check| match check {
            Check::Process(check) => check(evidence, process),
            Check::Replica(_) => None,
        })
    })?;
    // A peer may know the cluster of a process whose own labels do not show it.
    let key = Node::new(evidence, &process.cluster, id, &process.instance).key;
    let mut node = Node::new(evidence, cluster, id, &process.instance);
    node.key = key;
    Some((node, verdict))
}

fn cannot_be_scraped(evidence: &Evidence, process: &Process, id: &str) -> Option<Verdict> {
    if process.lacks_node && !process.keeps_restarting() {
        return Some((DOWN, Gone, NOT_RUNNING.to_owned()));
    }
    let failure = process.failure?;
    let is_noticed = |other: &Replica| {
        // A new leader counts the silence from its election.
        let is_heard = other
            .followers
            .get(id)
            .is_some_and(|it| !it.is_silent() && (it.round_trip > 0.0 || !other.has_new_leader));
        // A replica of another cluster may have a visible peer with the same ID.
        let is_own = |peer: &Replica| peer.id == id && !evidence.is_lost(peer);
        (is_heard || (other.follows(id) && other.id != id && !other.is_learner))
            && process.may_know(other)
            && !evidence.is_lost(other)
            && !evidence.members(other.group).any(is_own)
    };
    // Only a fleet says how old its last scrape is.
    let unscraped = match process.age {
        0.0 => "cannot be scraped".to_owned(),
        age => format!("has not been scraped for {}", duration(age)),
    };
    // A node that stays down has stopped restarting.
    let restarts = keeps_restarting(evidence, process).filter(|_| process.age < 30.0);
    Some(match failure {
        ScrapeFailure::Refused if restarts.is_some() => restarts?,
        ScrapeFailure::NoResponse | ScrapeFailure::Other
            if is_starved(evidence, process).is_some() =>
        {
            is_starved(evidence, process)?
        }
        _ if evidence.replicas.iter().any(is_noticed) => {
            (UNKNOWN, Undecided, format!("{unscraped}, but its peers have not missed it"))
        }
        ScrapeFailure::Refused => {
            (DOWN, Gone, format!("is down: it refuses connections, and {unscraped}"))
        }
        ScrapeFailure::NoResponse => {
            (PAUSED, Gone, format!("is paused: it accepts connections, but {unscraped}"))
        }
        ScrapeFailure::Other => (
            UNKNOWN,
            Unreachable,
            format!(
                "{unscraped}, and the evidence does not show whether it is down, paused or cut off"
            ),
        ),
    })
}

fn has_stopped(evidence: &Evidence, replica: &Replica) -> Option<Verdict> {
    // A scrape can come between the start of a process and that of its node.
    let restarting = evidence.process_of(replica).filter(|process| process.keeps_restarting());
    let (cause, predicate) = match replica.failure {
        0 if !replica.is_stopped || evidence.is_removed(replica.group) => return None,
        0 if restarting.is_some() => return keeps_restarting(evidence, restarting?),
        // Groups come and go, so any other fault of the node says more.
        0 if replica.runs_elsewhere => {
            let predicate = "has stopped in at least one of its groups, and runs in others";
            return Some((DOWN, Undecided, predicate.to_owned()));
        }
        0 => (DOWN, NOT_RUNNING),
        1 if !replica.is_stopped => (DISK, "refuses writes because its group has run out of space"),
        1 => (DISK, "has stopped because its disk failed or is full"),
        2 if !replica.is_stopped => {
            (STATE_MACHINE, "refuses writes because its group has found corrupt data")
        }
        2 => (STATE_MACHINE, "has stopped after an error in its state machine"),
        _ => (UNKNOWN, "has stopped after a fatal error, whose cause only its log shows"),
    };
    Some((cause, Gone, predicate.to_owned()))
}

/// The kernel sums the throttled time over the CPUs, so it is compared with the CPUs in use.
fn is_throttled(process: &Process) -> bool {
    process.throttled > STARVED_SHARE * process.cpu.max(1.0)
}

/// Finds a hang in a starved process that has lasted too long for the starvation to explain it.
fn hangs_while_starved(evidence: &Evidence, replica: &Replica) -> Option<Verdict> {
    let process = evidence.process_of(replica).filter(|it| is_starved(evidence, it).is_some())?;
    let ages = ["log_write", "apply"].into_iter().filter_map(|it| replica.stalled.get(it).copied());
    let age = ages.fold(replica.loop_stalled, f64::max) - 60.0 * process.paused_in_minute;
    let hang = has_stuck_loop(evidence, replica).or_else(|| has_stuck_operation(evidence, replica));
    hang.filter(|_| age > LONGEST_STARVATION)
}

/// Returns how a process is kept from the CPUs, whatever its peers get.
pub(crate) fn starvation(process: &Process) -> Option<String> {
    if is_throttled(process) {
        Some(format!(
            "its CPU limit holds its threads back for {} per second",
            duration(process.throttled)
        ))
    } else if process.cpu_wait > STARVED_SHARE.max(process.cpu) {
        let (waiting, running) = (duration(process.cpu_wait), duration(process.cpu));
        Some(format!("in each second, its threads wait {waiting} for a CPU and run for {running}"))
    } else {
        None
    }
}

/// Returns the mean of a value over the other processes of the cluster that can be scraped.
fn usual(evidence: &Evidence, process: &Process, value: fn(&Process) -> f64) -> Option<f64> {
    let is_peer = |other: &&Process| {
        !std::ptr::eq(*other, process)
            && other.cluster == process.cluster
            && other.failure.is_none()
    };
    mean(evidence.processes.values().filter(is_peer).map(value))
}

fn is_starved(evidence: &Evidence, process: &Process) -> Option<Verdict> {
    let how = starvation(process)?;
    // On a busy machine, all threads wait a little. That matters only if it pauses them.
    let usual = usual(evidence, process, |other| other.cpu_wait);
    let stands_out = usual.is_some_and(|usual| process.cpu_wait > PEER_RATIO * usual);
    // A process that is stopped does not wait for a CPU.
    let explains_pauses = process.paused > PAUSED_SHARE
        && process.cpu_wait > 2.0 * process.paused.max(usual.unwrap_or_default());
    (is_throttled(process) || stands_out || explains_pauses)
        .then(|| (CPU, Slow, format!("is starved of CPU: {how}")))
}

fn is_paused(_: &Evidence, process: &Process) -> Option<Verdict> {
    let share = percent(process.paused);
    (process.paused > PAUSED_SHARE).then(|| {
        (
            PAUSED,
            Slow,
            format!("is being paused: its process recently did not run for {share} of the time"),
        )
    })
}

fn was_paused(evidence: &Evidence, process: &Process) -> Option<Verdict> {
    let time = duration(60.0 * process.paused_in_minute);
    let usual = usual(evidence, process, |other| other.cpu_wait_in_minute).unwrap_or_default();
    let waited = process.cpu_wait_in_minute > 2.0 * process.paused_in_minute.max(usual);
    let cause = if waited { CPU } else { PAUSED };
    (process.paused_in_minute > PAUSED_SHARE).then(|| {
        (cause, Recovered, format!("recently did not run for {time}, and is running again"))
    })
}

fn keeps_restarting(evidence: &Evidence, process: &Process) -> Option<Verdict> {
    let (restarts, minutes) = (process.restarts, evidence.pace.minutes(2));
    process.keeps_restarting().then(|| {
        (
            RESTARTS,
            Unreachable,
            format!("keeps restarting: it has done so at least {restarts} times in {minutes}"),
        )
    })
}

/// The verdict on a process that has just started.
pub(crate) fn is_back() -> Verdict {
    (DOWN, Recovered, "was down until a few seconds ago, and is running again".to_owned())
}

fn was_down(_: &Evidence, process: &Process) -> Option<Verdict> {
    // Scrapes of a paused process fail too.
    (process.was_down && process.paused_in_minute <= PAUSED_SHARE).then(is_back)
}

fn was_lost(_: &Evidence, process: &Process) -> Option<Verdict> {
    let predicate = "could not be scraped until a few seconds ago, and responds again";
    process.was_lost.then(|| (UNKNOWN, Recovered, predicate.to_owned()))
}

fn has_stuck_loop(_: &Evidence, replica: &Replica) -> Option<Verdict> {
    let age = duration(replica.loop_stalled);
    (replica.loop_stalled > 0.0).then(|| {
        (
            STUCK_LOOP,
            Stuck,
            format!(
                "has a stopped loop: it has not run for {age}, although it has work or should tick"
            ),
        )
    })
}

fn has_stuck_operation(_: &Evidence, replica: &Replica) -> Option<Verdict> {
    let age = |operation: &str| replica.stalled.get(operation).copied().map(duration);
    let (cause, predicate) = if let Some(age) = age("log_write") {
        (DISK, format!("is stuck on its disk: a log write has been in progress for {age}"))
    } else if replica.appends.slow > 0.0 {
        // A slow disk delays whatever waits for it.
        return None;
    } else if let Some(age) = age("apply") {
        (
            STATE_MACHINE,
            format!("is stuck in its state machine: an apply has been in progress for {age}"),
        )
    } else {
        let unknown =
            "the evidence does not show whether on its disk, in its state machine or elsewhere";
        (UNKNOWN, format!("has been stuck in its Ready loop for {}, and {unknown}", age("ready")?))
    };
    Some((cause, Stuck, predicate))
}

const DISK_OR_STATE_MACHINE: &str =
    "the evidence does not show whether its disk or its state machine is slow";

/// Whether two durations are so similar that they may be those of the same turns of a loop.
fn are_alike(append: f64, apply: f64) -> bool {
    append > 0.0 && (0.5..2.0).contains(&(apply / append))
}

fn exceeds_limits(_: &Evidence, replica: &Replica) -> Option<Verdict> {
    let (append, apply) = (replica.appends.slow, replica.applies.slow);
    let may_mix = replica.has_ready_loop && !replica.counts_slow_turns;
    let (cause, predicate) = if may_mix && are_alike(append, apply) {
        (
            UNKNOWN,
            format!(
                "takes up to {} for a Ready, and {DISK_OR_STATE_MACHINE}",
                duration(append.max(apply))
            ),
        )
    } else if append > 0.0 && !(may_mix && apply > append) {
        (DISK, format!("has a slow disk: log appends take up to {}", duration(append)))
    } else if apply > 0.0 {
        (
            STATE_MACHINE,
            format!("has a slow state machine: applying a batch takes up to {}", duration(apply)),
        )
    } else {
        return None;
    };
    Some((cause, Slow, predicate))
}

/// Returns the verdict on a loop that has slow turns in which it both appends and applies.
pub(crate) fn has_slow_turns(replica: &Replica) -> Option<Verdict> {
    let time = duration(replica.slow_turn);
    let advice = "to find out, call ProbedNode::appending and applying in its loop";
    (replica.slow_turn > 0.0).then(|| {
        (
            UNKNOWN,
            Slow,
            format!("takes {time} for its slow turns, and {DISK_OR_STATE_MACHINE}; {advice}"),
        )
    })
}

fn has_many_slow_turns(_: &Evidence, replica: &Replica) -> Option<Verdict> {
    has_slow_turns(replica).filter(|_| replica.slow_turn_share > FREQUENT_SHARE)
}

fn has_slow_snapshot(_: &Evidence, replica: &Replica) -> Option<Verdict> {
    let build = replica.stalled.get("snapshot_build").filter(|age| **age > LONGEST_SNAPSHOT_BUILD);
    let predicate = match build {
        Some(age) => format!(
            "is stuck in its state machine: a snapshot build has been in progress for {}",
            duration(*age)
        ),
        None => {
            let age = duration(*replica.stalled.get("snapshot_install")?);
            format!("is busy in its state machine: it has been installing a snapshot for {age}")
        }
    };
    Some((STATE_MACHINE, Slow, predicate))
}

/// Whether a typical commit of `leader` waits for the follower `id`, which takes `seconds`.
pub(crate) fn waits_for(leader: &Replica, id: &str, seconds: f64) -> bool {
    let all: f64 = leader.followers.values().map(|follower| follower.quorum_wait).sum();
    let is_awaited = leader.followers.get(id).is_some_and(|it| it.quorum_wait > WAITED_SHARE * all);
    is_awaited && leader.median_commit > AWAITED_SHARE * seconds
}

/// Finds appends or applies that take several times as long as those of the node's peers, and in which
/// writes spend their time. This is stricter than the alert `RaftNodeSlowerThanPeers`.
fn is_slower_than_peers(evidence: &Evidence, replica: &Replica) -> Option<Verdict> {
    let members = evidence.members(replica.group);
    let compare = |stage: &str, of: fn(&Replica) -> &Operations| {
        let own = of(replica).steady_median;
        // A peer that was stuck has had other batches.
        let peers = members.clone().filter(|peer| peer.id != replica.id && !peer.was_stalled);
        let usual = mean(peers.map(|peer| of(peer).median).filter(|median| *median > 0.0))?;
        let time = |stage: &str| replica.writes.stages.get(stage).copied().unwrap_or_default();
        let all = time("log_write") + time("replication") + time("apply");
        // A few milliseconds do not explain commits that are late.
        let may_explain = |leader: &&Replica| {
            leader.median_commit < evidence.limits.request.max(2.0 * PEER_RATIO * own)
        };
        let is_waited_for = time(stage) > WAITED_SHARE * all
            || members
                .clone()
                .filter(may_explain)
                .any(|leader| waits_for(leader, &replica.id, own));
        (own > PEER_RATIO * usual && is_waited_for).then(|| {
            format!(
                "{}, against {} on its peers, and writes wait for that",
                duration(own),
                duration(usual)
            )
        })
    };
    let appends = compare("log_write", |replica| &replica.appends);
    let applies = compare("apply", |replica| &replica.applies);
    let may_mix =
        replica.has_ready_loop && are_alike(replica.appends.median, replica.applies.median);
    let (cause, predicate) = match (appends, applies) {
        (Some(times), _) | (_, Some(times)) if may_mix => {
            (UNKNOWN, format!("is slow: a turn of its loop takes {times}; {DISK_OR_STATE_MACHINE}"))
        }
        (Some(times), _) => (DISK, format!("has a slow disk: a typical log append takes {times}")),
        (_, times) => (
            STATE_MACHINE,
            format!("has a slow state machine: applying a typical batch takes {}", times?),
        ),
    };
    Some((cause, Slow, predicate))
}
