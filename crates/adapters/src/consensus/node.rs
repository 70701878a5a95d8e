//! The writer of a consensus loop: its clock, its ticks, and what holds it up.

mod entries;
mod log;
mod peers;
mod standing;

pub use peers::Request;
pub use standing::Role;

use super::condition::Failure;
use super::presence::{Expectation, paused};
use super::probe::{Probe, Running, Shared, UNKNOWN};
use super::replica::Status;
use super::timeline::Timeline;
use super::{MS, STALL_NS, now, to_ns, to_ticks};
use entries::Entries;
use log::Log;
use peers::PeerState;
use standing::Standing;
use std::ops::{Deref, DerefMut, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tachometer_catalogue::raft::{NodeState, Rpc};
use tachometer_engine::{Histogram, Registry, Stamp};

/// How often a busy loop shows its presence.
const CHECK_NS: u64 = 20 * MS;

/// The longest interval between ticks that is expected, and the one before the first tick. Two of these
/// with their checks, and a second without requests, must be too short for a peer to count as down.
const MAX_TICK_NS: u64 = 960 * MS;

/// The number of intervals from which the period of the loop's timer is known.
const MIN_TICKS: u64 = 8;

/// A call that may read the log is taken to have waited for it if it takes this long.
const MIN_LOG_WAIT_NS: u64 = MS;

/// A loop that has had no event for a shorter time may well be idle while another thread applies.
const MIN_INLINE_APPLY_NS: u64 = 20 * MS;

/// Whether the calls share a reading of the clock.
#[derive(Clone, Copy, PartialEq)]
enum Reading {
    Each,
    Unread,
    Read,
}

/// The work that blocks the loop.
#[derive(Clone, Copy, PartialEq)]
enum Hold {
    None,
    Log,
    Apply,
    LogOrApply,
}

/// Tells a [`Probe`] what happens in the loop of one node. Created by [`Probe::start`].
///
/// Log indexes start at 1, and an index of 0 means that there is no such entry. The node counts as
/// stopped when this is dropped.
#[repr(C)]
pub struct Node {
    /// The last reading of the clock. All times are in ticks of that clock.
    now: u64,
    /// When the loop last showed its presence, and how soon it will again.
    checked_at: u64,
    check_interval: u64,
    /// The difference between the time and the [running time](super::presence).
    away: u64,
    timeline: Arc<Timeline>,
    shared: Arc<Shared>,
    reading: Reading,
    hold: Hold,
    /// Whether the loop has looked for messages since the end of `excused`.
    has_polled: bool,
    is_leader: bool,
    /// Whether the application is known to report the responses of peers.
    knows_responses: bool,
    /// When `hold` began, and the value of `held` by then.
    hold_since: u64,
    held_before: u64,
    /// The time for which something other than the log has held up the loop.
    held: u64,
    /// The last long period in which the loop could not see responses. It ends after 0, the time of an
    /// untimed request.
    excused: Range<u64>,
    peers: Vec<PeerState>,
    round_trips: Histogram,
    ticks: u64,
    log: Log,
    entries: Entries,
    ticked_at: u64,
    /// The usual time between two ticks. It rises when the loop is slow in every turn, so that such a loop
    /// still counts as running, and notices a silent peer.
    tick_interval: u64,
    /// The lowest mean of all intervals since the first tick. It does not rise, so that slow turns are not
    /// charged to round trips. It is 0 before the first tick, when any gap may be a stall.
    tick_period: u64,
    first_ticked_at: u64,
    always_ticks: bool,
    /// The value of `Words::starts` when this node started.
    number: u64,
    standing: Standing,
}

tachometer_engine::debug! { Node { is_leader, ticks } }

impl Node {
    pub(super) fn start(probe: &Probe, id: u64) -> Node {
        let (shared, now) = (probe.shared.clone(), now());
        let (words, replica) = (&shared.words, &shared.replica);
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
            word.store(0, Relaxed);
        }
        words.committed.store(UNKNOWN, Relaxed);
        replica.members.get_or_register(&replica.metrics, &id);
        replica.condition.identify(&id);
        replica.metrics.running.set(1.0);
        replica.set_failure(None);
        let timeline = replica.timeline.clone();
        drop(state);
        let round_trips = replica.metrics.rpc_duration.handle(Rpc::AppendEntries);
        let mut node = Node {
            now,
            checked_at: now,
            check_interval: to_ticks(CHECK_NS),
            away: 0,
            timeline,
            shared,
            reading: Reading::Each,
            hold: Hold::None,
            has_polled: true,
            is_leader: false,
            knows_responses: false,
            hold_since: now,
            held_before: 0,
            held: 0,
            excused: 1..1,
            peers: Vec::new(),
            round_trips,
            log: Log::default(),
            entries: Entries::default(),
            ticks: 0,
            ticked_at: now,
            tick_interval: to_ticks(MAX_TICK_NS),
            tick_period: 0,
            first_ticked_at: now,
            always_ticks: probe.always_ticks,
            number,
            standing: Standing::new(id),
        };
        node.check(now);
        node.timeline.presence.expect(Expectation::NoTicks);
        node
    }

    /// Reports a tick of the loop's timer. Ticks show that the loop runs, so that time in which it
    /// does not is never charged to a peer.
    pub fn tick(&mut self) {
        self.on_event();
        let now = self.now();
        // One late tick must not hide the next.
        let longest = (2 * self.tick_interval + self.check_interval)
            .min(MAX_TICK_NS / CHECK_NS * self.check_interval);
        let interval = now.saturating_sub(self.ticked_at).min(longest);
        self.tick_interval = (3 * self.tick_interval + interval) / 4;
        if self.ticks == 0 {
            (self.first_ticked_at, self.tick_period) = (now, u64::MAX);
        } else if self.ticks >= MIN_TICKS {
            let mean = now.saturating_sub(self.first_ticked_at) / self.ticks;
            self.tick_period = self.tick_period.min(mean);
        }
        (self.ticks, self.ticked_at) = (self.ticks + 1, now);
        let expectation = if self.always_ticks { Expectation::Ticks } else { Expectation::MayIdle };
        self.timeline.presence.expect(expectation);
        self.shared.words.is_idle.store(false, Relaxed);
        self.keep_append_times(now);
        if self.standing.is_stale | self.find_late_peers() {
            self.publish_standing();
        }
    }

    /// Reports that the group is idle, and that the loop stops ticking until it has work. An idle
    /// group fires no alert. Once this has been called, a loop that stops otherwise is stuck, as with
    /// [`Probe::always_ticks`].
    pub fn idle(&mut self) {
        self.always_ticks = true;
        self.shared.words.is_idle.store(true, Relaxed);
        let running = self.now().wrapping_sub(self.away);
        self.peers.iter().for_each(|peer| peer.link.on_cancelled(running));
        if self.ticks > 0 {
            self.timeline.presence.expect(Expectation::MayIdle);
        }
    }

    /// Reports that the loop begins a turn of its work, and returns the time. Until
    /// [`turn_ended`](Self::turn_ended), the turn is an operation in progress, which shows a hang.
    #[inline]
    pub fn turn_began(&mut self) -> Stamp {
        let now = self.now();
        self.timeline.turn.set(1, Some(now));
        Stamp::from_bits(now)
    }

    /// Reports that the turn has ended.
    #[inline]
    pub fn turn_ended(&mut self) {
        self.timeline.turn.set(0, None);
    }

    /// Reports a call into the library, until the result is dropped. A call that hangs shows like a turn.
    ///
    /// This reads the clock only if the call `may_read_log`. If it then takes over 1 ms, the writes that
    /// it delays have waited for the log.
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
        let ended = now();
        if to_ns(ended.saturating_sub(self.now)) >= MIN_LOG_WAIT_NS {
            self.on_log_wait(self.now..ended);
        }
        self.now = ended;
    }

    #[cold]
    fn on_log_wait(&mut self, wait: Range<u64>) {
        self.timeline.log.add(wait.start, wait.end);
        self.now = wait.end;
        self.check(wait.end);
        self.excuse(wait);
    }

    /// Returns this node for calls that report things that happen at the same time. They read the clock
    /// at most once, so none of them may end what another one begins.
    #[inline(always)]
    #[must_use = "only calls through the result share a reading of the clock"]
    pub fn together(&mut self) -> impl DerefMut<Target = Node> + '_ {
        self.reading = Reading::Unread;
        Together(self)
    }

    #[inline(always)]
    fn now(&mut self) -> u64 {
        if self.reading != Reading::Read {
            self.read_clock();
        }
        self.now
    }

    #[inline(never)]
    fn read_clock(&mut self) {
        if self.reading == Reading::Unread {
            self.reading = Reading::Read;
        }
        let now = now();
        if now.wrapping_sub(self.checked_at) >= self.check_interval {
            return self.check(now);
        }
        self.now = now;
    }

    /// Shows the loop's presence, and accounts for the time since it last read the clock.
    #[cold]
    #[inline(never)]
    fn check(&mut self, now: u64) {
        if self.shared.words.starts.load(Relaxed) != self.number {
            self.detach();
        }
        let (presence, gap) = (&self.timeline.presence, now.saturating_sub(self.now));
        let period = self.tick_period.min(self.tick_interval);
        let is_late = presence.overdue(now) > 0 || gap > 2 * (period + self.check_interval);
        let late = if is_late { gap.saturating_sub(period) } else { 0 };
        presence.on_seen(now, 2 * (self.tick_interval + self.check_interval));
        (self.checked_at, self.away) = (now, now - presence.running(now));
        self.now = now;
        let absent = late.max(paused(gap));
        if absent > 0 && self.hold != Hold::Log {
            self.add_held(absent);
            self.excuse(now - absent..now);
        }
    }

    /// Moves a node that has a successor to a probe of its own, which nothing exports.
    fn detach(&mut self) {
        let probe = Probe::register(&Registry::new()).expect("a new registry has no conflicts");
        *self = probe.start(self.standing.id);
    }

    fn add_held(&mut self, ticks: u64) {
        self.held += ticks;
        self.timeline.presence.add_held(ticks);
    }

    /// Takes note of a period in which responses had to wait for the loop.
    #[inline]
    fn excuse(&mut self, period: Range<u64>) {
        if to_ns(period.end.saturating_sub(period.start)) >= STALL_NS {
            let continues = !std::mem::take(&mut self.has_polled);
            let start = if continues { self.excused.start.min(period.start) } else { period.start };
            self.excused = start..period.end;
        }
    }

    /// Called when the loop handles a message, a tick or a proposal. Any append or apply in progress
    /// is therefore on another thread.
    #[inline(always)]
    fn on_event(&mut self) {
        if self.hold != Hold::None {
            self.resume();
        }
        self.has_polled = true;
    }

    #[inline(always)]
    fn block(&mut self, hold: Hold, now: u64) {
        (self.hold, self.hold_since, self.held_before) = (hold, now, self.held);
        self.shared.words.is_blocked.store(true, Relaxed);
    }

    #[inline(always)]
    fn unblock(&mut self) {
        self.hold = Hold::None;
        self.shared.words.is_blocked.store(false, Relaxed);
    }

    /// Ends the hold, whose work may go on in the background.
    fn resume(&mut self) {
        match self.hold {
            Hold::Log => self.leave_log(),
            Hold::LogOrApply => self.leave_log_or_apply(),
            Hold::None | Hold::Apply => self.unblock(),
        }
    }

    #[inline(always)]
    fn leave_log(&mut self) {
        let now = self.now();
        self.timeline.log.stop(|| now);
        self.excuse(self.hold_since..now);
        self.unblock();
    }

    /// Counts the whole hold as time for which the loop was held up.
    #[cold]
    fn count_hold(&mut self, now: u64) {
        let counted = self.held - self.held_before;
        self.add_held(now.saturating_sub(self.hold_since).saturating_sub(counted));
        self.excuse(self.hold_since..now);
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
        self.0.reading = Reading::Each;
    }
}

impl Shared {
    /// Sets the gauges of the running node for the last time, and forgets its work.
    fn stop(&self, state: &mut super::probe::State) {
        self.update(state);
        if state.running.take().is_some() {
            let (timeline, now) = (&self.replica.timeline, now());
            for work in [&timeline.log_writes, &timeline.applies, &timeline.turn] {
                work.set(0, None);
            }
            timeline.log.stop(|| now);
            timeline.machine.stop(|| now);
            timeline.presence.on_stopped(now);
            self.words.is_blocked.store(false, Relaxed);
            self.replica.publish_stopped();
            timeline.recorder.publish_slowest();
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        // If the probe has started a newer node, the gauges belong to that node.
        if self.shared.words.starts.load(Relaxed) == self.number {
            self.shared.stop(&mut state);
            self.shared.replica.set_failure(std::thread::panicking().then_some(Failure::Other));
        }
    }
}
