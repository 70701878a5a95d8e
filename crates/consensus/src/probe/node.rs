//! The writer that a consensus loop calls.
//!
//! This file has the [`Node`]'s clock, its ticks and what holds it up. Each submodule has the calls
//! about one subject, and `state` has the fields that they share.

mod cluster;
mod entries;
mod log;
mod peers;
mod state;

#[cfg(feature = "raft-base")]
pub(crate) use cluster::Leaderless;
pub use peers::Request;
pub use state::Role;

use self::state::{ClusterState, Entries, Log, PeerState};
use super::accounting::{Blocker, LoopTime};
use super::collector::{Running, Shared};
use crate::primitives::watchdog::{Expectation, paused};
use crate::replica::Status;
use crate::series::summary::Failure;
use crate::time::{Instant, MS, Span, now};
use crate::timeline::Timeline;
use crate::timeline::progress::UNKNOWN;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tachometer_catalogue::raft::NodeState;
use tachometer_engine::{Registry, Stamp};

/// The length of each queue at which further work is no longer timed on its own. It bounds memory
/// even if the application never reports that work as done.
const MAX_QUEUED: usize = 16_384;

/// A call that may read the log is taken to have waited for it if it takes this long.
const MIN_LOG_WAIT_NS: u64 = MS;

/// Whether calls share one reading of the clock. With `EACH`, every call reads it. Within
/// [`Node::together`], the state is `UNREAD` until the first call has read it, and then `READ`.
#[derive(Clone, Copy, PartialEq)]
struct Reading(u8);

impl Reading {
    const EACH: Reading = Reading(0);
    const UNREAD: Reading = Reading(1);
    const READ: Reading = Reading(2);
}

/// Tells a [`Probe`](super::Probe) what happens in the loop of one node. Created by
/// [`Probe::start`](super::Probe::start).
///
/// Log indexes start at 1, and an index of 0 means that there is no such entry. The node counts as
/// stopped when this is dropped.
///
/// If a library calls your storage, as a vendored openraft does, share the node with the storage in
/// an `Arc<Mutex<Node>>`, and lock it for each call.
#[repr(C)]
pub struct Node {
    timeline: Arc<Timeline>,
    shared: Arc<Shared>,
    reading: Reading,
    is_leader: bool,
    /// Whether the application is known to report the responses of peers.
    knows_responses: bool,
    time: LoopTime,
    peers: Vec<PeerState>,
    log: Log,
    entries: Entries,
    always_ticks: bool,
    /// Which start of the probe created this node. If `Words::starts` differs, a newer node has
    /// replaced it.
    number: u64,
    cluster: ClusterState,
}

tachometer_engine::debug! { Node { is_leader } }

impl Node {
    pub(super) fn start(shared: Arc<Shared>, id: u64, always_ticks: bool) -> Node {
        let now = now();
        let (words, replica) = (&shared.replica.timeline.words, &shared.replica);
        let mut state = shared.state.lock();
        shared.stop(&mut state);
        let number = words.starts.fetch_add(1, Relaxed) + 1;
        let status = Status {
            state: NodeState::None,
            term: 0,
            leader: None,
            last_index: 0,
            durable: 0,
            committed: None,
            waiting_at: None,
            last_applied: 0,
            purged_index: 0,
            roles: Default::default(),
            voter_sets: Vec::new(),
            replication: None,
            knows_progress: false,
            accepts_proposals: true,
            is_idle: false,
        };

        state.running = Some(Running { id, status, counts_ticks: false });
        for word in [&words.log_end, &words.inherited_end, &words.durable, &words.applied] {
            word.set(0);
        }
        words.committed.set(UNKNOWN);
        replica.identify(&id);
        replica.publish_running();
        replica.set_failure(None);
        let timeline = replica.timeline.clone();
        drop(state);
        let mut node = Node {
            timeline,
            shared,
            reading: Reading::EACH,
            is_leader: false,
            knows_responses: false,
            time: LoopTime::new(now, Span::of(Duration::from_millis(1))),
            peers: Vec::new(),
            log: Log::default(),
            entries: Entries::default(),
            always_ticks,
            number,
            cluster: ClusterState::new(id),
        };
        node.check(now);
        node.timeline.watchdog.expect(Expectation::NoTicks);
        node
    }

    /// Reports a tick of the loop's timer. Ticks show that the loop runs, so that time in which it
    /// does not is never charged to a peer.
    pub fn tick(&mut self) {
        let now = self.show_tick();
        self.keep_append_times(now);
        if self.cluster.is_stale | self.find_late_peers() {
            self.publish_cluster_state();
        }
    }

    /// Records a tick, without the parts of [`tick`](Self::tick) that may lock. A node without
    /// peers needs no more than this.
    #[inline]
    pub(crate) fn show_tick(&mut self) -> Instant {
        self.on_event();
        let now = self.now();
        self.time.on_tick();
        let expectation = if self.always_ticks { Expectation::Ticks } else { Expectation::MayIdle };
        self.timeline.watchdog.expect(expectation);
        self.timeline.words.is_idle.store(false, Relaxed);
        now
    }

    /// Reports that the group is idle, and that the loop stops ticking until it has work. An idle
    /// group fires no alert. Once this has been called, a loop that stops otherwise is stuck, as
    /// with [`Probe::always_ticks`](super::Probe::always_ticks).
    pub fn idle(&mut self) {
        self.always_ticks = true;
        self.timeline.words.is_idle.store(true, Relaxed);
        let now = self.now();
        let running = self.time.running(now);
        self.peers.iter().for_each(|peer| peer.link.on_cancelled(running));
        if self.time.ticks() > 0 {
            self.timeline.watchdog.expect(Expectation::MayIdle);
        }
    }

    /// Reports that the loop begins a turn of its work, and returns the time. Until
    /// [`turn_ended`](Self::turn_ended), the turn is an operation in progress, which shows a hang.
    #[inline]
    pub fn turn_began(&mut self) -> Stamp {
        let now = self.now();
        self.timeline.turn.set(1, Some(now));
        now.stamp()
    }

    /// Reports that the turn has ended.
    #[inline]
    pub fn turn_ended(&mut self) {
        self.timeline.turn.set(0, None);
    }

    /// Reports a call into the consensus library, which lasts until the result is dropped. A call
    /// that hangs is reported like a turn that hangs.
    ///
    /// This reads the clock only if `may_read_log` is set. If such a call takes over 1 ms, the
    /// writes that it delays count as having waited for the log.
    #[inline(always)]
    #[must_use = "the call ends when this is dropped"]
    pub fn call(&mut self, may_read_log: bool) -> impl Sized + '_ {
        if may_read_log {
            self.now();
        }
        self.timeline.calls.begin();
        Call { node: self, may_read_log }
    }

    #[inline(never)]
    fn end_log_call(&mut self) {
        let (ended, began) = (now(), self.time.now());
        self.time.advance(ended);
        if (ended - began).ns() >= MIN_LOG_WAIT_NS {
            self.on_log_wait(began, ended);
        }
    }

    #[cold]
    fn on_log_wait(&mut self, began: Instant, ended: Instant) {
        self.timeline.log.add(ended - began);
        self.check(ended);
        self.time.on_busy_since(began);
    }

    /// Returns this node for calls that report things that happen at the same time. They read the
    /// clock at most once, so none of them may end what another one begins.
    #[inline(always)]
    #[must_use = "only calls through the result share a reading of the clock"]
    pub fn together(&mut self) -> impl DerefMut<Target = Node> + '_ {
        self.reading = Reading::UNREAD;
        Together(self)
    }

    #[inline(always)]
    fn now(&mut self) -> Instant {
        if self.reading != Reading::READ {
            self.read_clock();
        }
        self.time.now()
    }

    #[inline(never)]
    fn read_clock(&mut self) {
        // This turns `UNREAD` into `READ` without a branch.
        self.reading.0 *= 2;
        let now = now();
        if self.time.is_check_due(now) {
            return self.check(now);
        }
        self.time.advance(now);
    }

    /// Tells the watchdog that the loop runs, and counts any delay since the clock was last read.
    #[cold]
    #[inline(never)]
    fn check(&mut self, now: Instant) {
        if self.timeline.words.starts.load(Relaxed) != self.number {
            self.detach();
        }
        self.time.check(now, paused(now - self.time.now()), &self.timeline.watchdog);
    }

    /// Moves this node to a private probe that nothing exports, because its probe has started a
    /// newer node.
    fn detach(&mut self) {
        let (shared, _) =
            Shared::register(&Registry::new()).expect("a new registry has no conflicts");
        *self = Node::start(shared, self.cluster.id, false);
    }

    /// Called when the loop handles a message, a tick or a proposal. Any append or apply in
    /// progress is therefore on another thread.
    #[inline(always)]
    fn on_event(&mut self) {
        if self.time.blocker() != Blocker::None {
            self.resume();
        }
        self.time.on_polled();
    }

    #[inline(always)]
    fn block(&mut self, blocker: Blocker, now: Instant) {
        self.time.block(blocker, now);
        self.timeline.words.is_blocked.store(true, Relaxed);
    }

    #[inline(always)]
    fn unblock(&mut self) {
        self.time.unblock();
        self.timeline.words.is_blocked.store(false, Relaxed);
    }

    /// Records that an append or an apply no longer blocks the loop. The operation itself may go on
    /// in the background.
    #[inline(never)]
    fn resume(&mut self) {
        match self.time.blocker() {
            Blocker::Log => self.leave_log(),
            Blocker::LogOrApply => self.leave_log_or_apply(),
            Blocker::None | Blocker::Apply => self.unblock(),
        }
    }

    #[inline(always)]
    fn leave_log(&mut self) {
        let now = self.now();
        self.timeline.log.stop(|| now);
        self.time.on_busy_since(self.time.blocked_since());
        self.unblock();
    }
}

struct Call<'a> {
    node: &'a mut Node,
    may_read_log: bool,
}

impl Drop for Call<'_> {
    #[inline(always)]
    fn drop(&mut self) {
        self.node.timeline.calls.end();
        if self.may_read_log {
            self.node.end_log_call();
        }
    }
}

struct Together<'a>(&'a mut Node);

impl Deref for Together<'_> {
    type Target = Node;

    #[inline(always)]
    fn deref(&self) -> &Node {
        self.0
    }
}

impl DerefMut for Together<'_> {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut Node {
        self.0
    }
}

impl Drop for Together<'_> {
    #[inline(always)]
    fn drop(&mut self) {
        self.0.reading = Reading::EACH;
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        // If the probe has started a newer node, the gauges belong to that node.
        if self.timeline.words.starts.load(Relaxed) == self.number {
            self.shared.stop(&mut state);
            self.shared.replica.set_failure(std::thread::panicking().then_some(Failure::Other));
        }
    }
}
