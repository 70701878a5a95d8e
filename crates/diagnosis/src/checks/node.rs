//! What a node's own series, and the scrapes of its process, show to be wrong with it.
//!
//! Each check looks for one cause, and the first check that finds something decides. A fault is
//! therefore checked before those whose symptoms it can produce.

use crate::evidence::queries::FREQUENT_SHARE;
use crate::evidence::{Evidence, Follower, Operations, Process, Replica, ScrapeFailure, mean};
use crate::finding::fault::{NodeFault, Slowness, Starvation, Storage, Strength};
use crate::finding::{Finding, Node};
use tachometer_catalogue::thresholds::{
    AWAITED_SHARE, PAUSED_SHARE, PEER_RATIO, STARVED_SHARE, WAITED_SHARE,
};

/// A snapshot that takes more seconds to build is stuck.
const LONGEST_SNAPSHOT_BUILD: f64 = 30.0;
/// The most seconds for which a lack of CPU time holds up one operation of a process that still
/// runs.
const LONGEST_STARVATION: f64 = 30.0;
/// A process that has been down for this many seconds has stopped restarting.
const LONGEST_RESTART: f64 = 30.0;
/// A process's pauses are blamed on a lack of CPU time if it waits for a CPU this many times as
/// long as it is paused, and this many times as long as its peers wait.
const WAIT_RATIO: f64 = 2.0;
/// A raft-rs `Ready` loop that does not mark its appends and applies can report a whole turn as the
/// duration of both. If the two durations differ by less than this factor, it is therefore unknown
/// which operation is the slow one.
const ALIKE_RATIO: f64 = 2.0;
/// If late commits take this many times as long as a follower's slow append or apply, that follower
/// is not blamed for them.
const COMMIT_RATIO: f64 = 2.0 * PEER_RATIO;
const MINUTE: f64 = 60.0;

// The values of `raft_failure_cause`.
const NO_FAILURE: u8 = 0;
const DISK_FAILURE: u8 = 1;
const STATE_MACHINE_FAILURE: u8 = 2;

enum Check {
    Process(fn(&Evidence, &Process) -> Option<NodeFault>),
    Replica(fn(&Evidence, &Replica) -> Option<NodeFault>),
}

const CHECKS: [Check; 14] = [
    Check::Replica(has_stopped),
    Check::Replica(hangs_while_starved),
    // Check the process before its operations: a pause makes those that it interrupts look slow or
    // stuck.
    Check::Process(is_starved),
    Check::Process(is_paused),
    // Check the loop before its operations: a stopped loop cannot report that a log write or an
    // apply is done.
    Check::Replica(has_stuck_loop),
    Check::Replica(has_stuck_operation),
    Check::Replica(exceeds_limits),
    Check::Replica(has_many_slow_turns),
    Check::Replica(has_slow_snapshot),
    Check::Process(keeps_restarting),
    Check::Replica(is_slower_than_peers),
    Check::Process(was_down),
    Check::Process(was_paused),
    Check::Process(was_unscraped),
];

/// Returns what a replica's own series, and those of its process, show to be wrong with it.
pub(crate) fn of_replica(evidence: &Evidence, replica: &Replica) -> Option<Finding> {
    Some(Node::of(evidence, replica).finding(judge_replica(evidence, replica)?))
}

/// Returns what is wrong with a replica or its process. Unlike [`of_replica`], it returns the bare
/// fault, for a caller that words its own finding.
pub(super) fn judge_replica(evidence: &Evidence, replica: &Replica) -> Option<NodeFault> {
    let process = evidence.process_of(replica);
    // Check the scrapes first. A lost process's series stay visible through its first failed
    // scrapes.
    let lost = process.and_then(|process| cannot_be_scraped(evidence, process, &replica.id));
    let own = || {
        CHECKS.iter().find_map(|check| match check {
            Check::Process(check) => check(evidence, process?),
            Check::Replica(check) => check(evidence, replica),
        })
    };
    match &lost {
        Some(fault) if fault.strength() == Strength::Undecided => own().or(lost),
        _ => lost.or_else(own),
    }
}

/// Returns what is wrong with a process as a whole. `member`, if given, holds a replica whose group
/// includes the process's node, and the ID that the node has in that group.
pub(crate) fn of_process(
    evidence: &Evidence,
    process: &Process,
    member: Option<(&Replica, &str)>,
) -> Option<Finding> {
    let (node, fault) = judge_process(evidence, process, member)?;
    Some(node.finding(fault))
}

/// Returns the node of a process, and what is wrong with that process. Unlike [`of_process`], it
/// leaves the wording of the finding to the caller.
pub(super) fn judge_process(
    evidence: &Evidence,
    process: &Process,
    member: Option<(&Replica, &str)>,
) -> Option<(Node, NodeFault)> {
    let (cluster, id) = match member {
        Some((peer, id)) => (&peer.cluster, id),
        None => (&process.cluster, process.ids.first()?.as_str()),
    };
    let fault = cannot_be_scraped(evidence, process, id).or_else(|| {
        CHECKS.iter().find_map(|check| match check {
            Check::Process(check) => check(evidence, process),
            Check::Replica(_) => None,
        })
    })?;
    // Name the cluster as the peer knows it, since the process's own labels may lack it. But derive
    // `key` from the process's own labels, so that all findings about the process share it and are
    // merged.
    let key = Node::new(evidence, &process.cluster, id, &process.instance).key;
    let mut node = Node::new(evidence, cluster, id, &process.instance);
    node.key = key;
    Some((node, fault))
}

fn cannot_be_scraped(evidence: &Evidence, process: &Process, id: &str) -> Option<NodeFault> {
    if process.lacks_node && !process.keeps_restarting() {
        return Some(NodeFault::NotRunning);
    }
    let failure = process.failure?;
    let age = process.age;
    let reason = match failure {
        ScrapeFailure::Refused if age < LONGEST_RESTART => keeps_restarting(evidence, process),
        ScrapeFailure::Refused => None,
        ScrapeFailure::NoResponse | ScrapeFailure::Other => is_starved(evidence, process),
    };
    if reason.is_some() {
        reason
    } else if is_in_touch(evidence, process, id) {
        Some(NodeFault::UnscrapedButHeard { age })
    } else {
        Some(NodeFault::Unscraped { failure, age })
    }
}

/// Whether its peers still hear the node `id` of `process`, so that only its scrapes fail.
fn is_in_touch(evidence: &Evidence, process: &Process, id: &str) -> bool {
    // Ignore the groups in which a visible replica has this ID. That is another node, in another
    // cluster.
    let is_namesake = |peer: &Replica| peer.id == id && !evidence.is_unscraped(peer);
    // Ignore the observers that cannot be scraped. Their old series stay visible for a while.
    let any_peer = |sees: &dyn Fn(&Replica) -> bool| {
        let mut all = evidence.replicas.iter().filter(|it| sees(it) && !evidence.is_unscraped(it));
        all.any(|it| process.may_know(it) && !evidence.members(it.group).any(is_namesake))
    };
    let hears = |observer: &Replica| {
        // Trust a new leader only if it has measured a round trip. It counts a follower's silence
        // from its own election, so a short silence does not prove a response.
        let responds =
            |it: &Follower| !it.is_silent() && (it.round_trip > 0.0 || !observer.has_new_leader);
        observer.followers.get(id).is_some_and(responds)
            || observer.counts.as_ref().is_some_and(|counts| counts.hears(id))
    };
    // A replica that still has `id` as its leader shows that this node is alive. That does not hold
    // for the node itself, nor for a learner, which keeps following a dead leader.
    let follows = |it: &Replica| it.follows(id) && it.id != id && !it.is_learner;
    // A voter also follows a dead leader until its election timeout. So check whether the leader of
    // another group, which notices sooner, misses the node.
    let misses = |it: &Replica| {
        it.followers.get(id).is_some_and(Follower::is_silent)
            && !evidence.members(it.group).any(follows)
    };
    // Where groups share their series, only counts are known. The node `id` counts as missed if it
    // is silent in over half of the groups that a peer leads with it. Requiring all would fail,
    // because among many groups some leader is always too new to have noticed.
    let mostly_misses = |it: &Replica| {
        let counts = it.counts.as_ref().and_then(|it| it.served.get(id).zip(it.awaiting.get(id)));
        counts.is_some_and(|(served, awaiting)| (1.0..2.0 * awaiting).contains(served))
    };
    (any_peer(&hears) || any_peer(&follows) && !any_peer(&misses)) && !any_peer(&mostly_misses)
}

fn has_stopped(evidence: &Evidence, replica: &Replica) -> Option<NodeFault> {
    // A stopped node in a process that keeps restarting is reported as a restart. The scrape may
    // have come between the start of the process and that of its node.
    let restarting = evidence.process_of(replica).filter(|process| process.keeps_restarting());
    match replica.failure {
        NO_FAILURE if !replica.is_stopped => None,
        NO_FAILURE if replica.runs_elsewhere && evidence.is_removed(replica.group) => None,
        NO_FAILURE if restarting.is_some() => keeps_restarting(evidence, restarting?),
        NO_FAILURE if replica.runs_elsewhere && replica.never_started() => {
            Some(NodeFault::NotStartedInSomeGroups)
        }
        NO_FAILURE if replica.runs_elsewhere => Some(NodeFault::StoppedInSomeGroups),
        NO_FAILURE => Some(NodeFault::NotRunning),
        DISK_FAILURE if replica.is_stopped => Some(NodeFault::DiskFailed),
        DISK_FAILURE => Some(NodeFault::OutOfSpace),
        STATE_MACHINE_FAILURE if replica.is_stopped => Some(NodeFault::StateMachineFailed),
        STATE_MACHINE_FAILURE => Some(NodeFault::CorruptData),
        _ => Some(NodeFault::FatalError),
    }
}

/// Whether a CPU quota holds the process back. The kernel sums the throttled time over the CPUs, so
/// the limit grows with the CPUs in use.
fn is_throttled(process: &Process) -> bool {
    process.throttled > STARVED_SHARE * process.cpu.max(1.0)
}

/// Finds a hang in a starved process that has lasted too long for the starvation to explain it.
fn hangs_while_starved(evidence: &Evidence, replica: &Replica) -> Option<NodeFault> {
    let process = evidence.process_of(replica).filter(|it| is_starved(evidence, it).is_some())?;
    let ages = ["log_write", "apply"].into_iter().filter_map(|it| replica.stalled.get(it).copied());
    let age = ages.fold(replica.loop_stalled, f64::max) - MINUTE * process.paused_in_minute;
    if age <= LONGEST_STARVATION {
        return None;
    }
    has_stuck_loop(evidence, replica).or_else(|| has_stuck_operation(evidence, replica))
}

/// Returns how a process is kept from the CPUs, without comparing it with its peers.
pub(crate) fn starvation(process: &Process) -> Option<Starvation> {
    if is_throttled(process) {
        Some(Starvation::Throttled(process.throttled))
    } else if process.cpu_wait > STARVED_SHARE.max(process.cpu) {
        Some(Starvation::Waits { waiting: process.cpu_wait, running: process.cpu })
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

/// Returns the `wait` of a peer for a CPU if it has done that peer no harm, or 0 if the peer is
/// `paused` too. The result is a baseline for judging the waits of another process.
fn harmless_wait(wait: f64, paused: f64) -> f64 {
    if paused > PAUSED_SHARE { 0.0 } else { wait }
}

fn is_starved(evidence: &Evidence, process: &Process) -> Option<NodeFault> {
    let how = starvation(process)?;
    // On a busy machine all threads wait a little, so the waits must stand out from those of the
    // peers, or else explain pauses.
    let of_peers = usual(evidence, process, |other| other.cpu_wait);
    let stands_out = of_peers.is_some_and(|usual| process.cpu_wait > PEER_RATIO * usual);
    // Blame pauses on the CPU only if the waits are long enough to explain them. A process that a
    // signal has stopped does not wait for a CPU.
    let harmless = usual(evidence, process, |other| harmless_wait(other.cpu_wait, other.paused));
    let explains_pauses = process.paused > PAUSED_SHARE
        && process.cpu_wait > WAIT_RATIO * process.paused.max(harmless.unwrap_or_default());
    (is_throttled(process) || stands_out || explains_pauses).then_some(NodeFault::Starved(how))
}

fn is_paused(_: &Evidence, process: &Process) -> Option<NodeFault> {
    (process.paused > PAUSED_SHARE).then_some(NodeFault::Paused { share: process.paused })
}

fn was_paused(evidence: &Evidence, process: &Process) -> Option<NodeFault> {
    if process.paused_in_minute <= PAUSED_SHARE {
        return None;
    }
    let time = MINUTE * process.paused_in_minute;
    let usual = usual(evidence, process, |other| {
        harmless_wait(other.cpu_wait_in_minute, other.paused_in_minute)
    });
    let waited = process.cpu_wait_in_minute
        > WAIT_RATIO * process.paused_in_minute.max(usual.unwrap_or_default());
    Some(if waited { NodeFault::WasStarved(time) } else { NodeFault::WasPaused(time) })
}

fn keeps_restarting(evidence: &Evidence, process: &Process) -> Option<NodeFault> {
    let fault = NodeFault::Restarts { count: process.restarts, interval: evidence.interval };
    process.keeps_restarting().then_some(fault)
}

fn was_down(_: &Evidence, process: &Process) -> Option<NodeFault> {
    // Rule out a pause, which also makes scrapes fail.
    (process.was_down && process.paused_in_minute <= PAUSED_SHARE).then_some(NodeFault::WasDown)
}

fn was_unscraped(_: &Evidence, process: &Process) -> Option<NodeFault> {
    process.was_unscraped.then_some(NodeFault::WasUnscraped)
}

fn has_stuck_loop(_: &Evidence, replica: &Replica) -> Option<NodeFault> {
    (replica.loop_stalled > 0.0).then_some(NodeFault::StoppedLoop(replica.loop_stalled))
}

fn has_stuck_operation(_: &Evidence, replica: &Replica) -> Option<NodeFault> {
    if let Some(&age) = replica.stalled.get("log_write") {
        Some(NodeFault::Stuck(Storage::Log, age))
    } else if replica.appends.slow > 0.0 {
        // The disk is slow, and a stalled apply may just be waiting for it. A later check blames
        // the disk.
        None
    } else if let Some(&age) = replica.stalled.get("apply") {
        Some(NodeFault::Stuck(Storage::StateMachine, age))
    } else {
        Some(NodeFault::Stuck(Storage::Either, *replica.stalled.get("ready")?))
    }
}

fn are_alike(append: f64, apply: f64) -> bool {
    append > 0.0 && (1.0 / ALIKE_RATIO..ALIKE_RATIO).contains(&(apply / append))
}

fn exceeds_limits(_: &Evidence, replica: &Replica) -> Option<NodeFault> {
    let (append, apply) = (replica.appends.slow, replica.applies.slow);
    let may_mix = replica.has_ready_loop && !replica.counts_slow_turns;
    let (longest_append, longest_apply) = (replica.appends.longest, replica.applies.longest);
    let exceeds = |storage, reached, longest| {
        Some(NodeFault::ExceedsLimit(storage, Slowness { reached, longest }))
    };
    if may_mix && are_alike(append, apply) {
        exceeds(Storage::Either, append.max(apply), longest_append.max(longest_apply))
    } else if append > 0.0 && !(may_mix && apply > append) {
        exceeds(Storage::Log, append, longest_append)
    } else if apply > 0.0 {
        exceeds(Storage::StateMachine, apply, longest_apply)
    } else {
        None
    }
}

/// Returns the fault of a loop that has slow turns in which it both appends and applies.
pub(crate) fn has_slow_turns(replica: &Replica) -> Option<NodeFault> {
    (replica.slow_turn > 0.0).then_some(NodeFault::SlowTurns(replica.slow_turn))
}

fn has_many_slow_turns(_: &Evidence, replica: &Replica) -> Option<NodeFault> {
    if replica.slow_turn_share > FREQUENT_SHARE { has_slow_turns(replica) } else { None }
}

fn has_slow_snapshot(_: &Evidence, replica: &Replica) -> Option<NodeFault> {
    match replica.stalled.get("snapshot_build") {
        Some(&age) if age > LONGEST_SNAPSHOT_BUILD => Some(NodeFault::BuildsSnapshot(age)),
        _ => Some(NodeFault::InstallsSnapshot(*replica.stalled.get("snapshot_install")?)),
    }
}

/// Whether a typical commit of `leader` waits for the follower `id`, which takes `seconds`.
pub(crate) fn waits_for(leader: &Replica, id: &str, seconds: f64) -> bool {
    let all: f64 = leader.followers.values().map(|follower| follower.quorum_wait).sum();
    let is_awaited = leader.followers.get(id).is_some_and(|it| it.quorum_wait > WAITED_SHARE * all);
    is_awaited && leader.median_commit > AWAITED_SHARE * seconds
}

/// Finds appends or applies that take several times as long as those of the node's peers, and in
/// which writes spend their time. This is stricter than the alert `RaftNodeSlowerThanPeers`.
fn is_slower_than_peers(evidence: &Evidence, replica: &Replica) -> Option<NodeFault> {
    let members = evidence.members(replica.group);
    let may_mix =
        replica.has_ready_loop && are_alike(replica.appends.median, replica.applies.median);
    let compare = |stage: &str, storage: Storage, of: fn(&Replica) -> &Operations| {
        let own = of(replica).steady_median;
        // Leave out the peers that were stalled, because their batches have had other sizes.
        let peers = members.clone().filter(|peer| peer.id != replica.id && !peer.was_stalled);
        let usual = mean(peers.map(|peer| of(peer).median).filter(|median| *median > 0.0))?;
        let time = |stage: &str| replica.writes.stages.get(stage).copied().unwrap_or_default();
        let all = time("log_write") + time("replication") + time("apply");
        let may_explain = |leader: &&Replica| {
            leader.median_commit < evidence.limits.request.max(COMMIT_RATIO * own)
        };
        let is_waited_for = time(stage) > WAITED_SHARE * all
            || members
                .clone()
                .filter(may_explain)
                .any(|leader| waits_for(leader, &replica.id, own));
        let storage = if may_mix { Storage::Either } else { storage };
        (own > PEER_RATIO * usual && is_waited_for).then_some(NodeFault::SlowerThanPeers {
            storage,
            own,
            usual,
        })
    };
    compare("log_write", Storage::Log, |replica| &replica.appends)
        .or_else(|| compare("apply", Storage::StateMachine, |replica| &replica.applies))
}
