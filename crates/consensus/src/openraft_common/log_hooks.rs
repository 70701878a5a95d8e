//! Records the operations of openraft's log, whose wrapper calls these hooks.

use super::NodeId;
use super::end_guard::EndGuard;
use super::state::{ProbeState, state_if_recording};
use super::votes::Vote;
use crate::recording::stages::Moment;
use crate::series::Kind;
use crate::time::{Instant, now};
use crate::timeline::LogWriter;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tachometer_engine::Stamp;

/// The hooks that a log wrapper calls. They do nothing if the probe is off. `K` is the
/// application's implementation of `Contents`.
pub(crate) struct LogHooks<Id: NodeId, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    /// Whether `on_state_read` has been called.
    is_state_read: bool,
    writer: LogWriter,
    /// Tells the node's [ticker](super::ticker) that the node has appended as the leader.
    is_busy: Arc<AtomicBool>,
    has_ticker: bool,
    end: EndGuard<Id, K>,
}

impl<Id: NodeId, K> LogHooks<Id, K> {
    pub fn new(shared: Option<Arc<ProbeState<Id, K>>>) -> Self {
        if let Some(shared) = &shared {
            // Forget the log of an earlier node.
            shared.flushes.set_timed_by_log(false);
            shared.flushes.on_append(None);
        }
        Self {
            end: EndGuard::new(shared.clone()),
            shared,
            is_state_read: false,
            writer: LogWriter::default(),
            is_busy: Arc::default(),
            has_ticker: false,
        }
    }

    /// Called at startup with the indexes of the last purged entry and the last entry. Later calls
    /// are ignored.
    pub fn on_state_read(&mut self, purged: Option<u64>, last: Option<u64>) {
        if self.is_state_read {
            return;
        }
        self.is_state_read = true;
        self.end.on_started();
        let Some(shared) = &self.shared else { return };
        *shared.next_ticker.lock() = Some(Arc::downgrade(&self.is_busy));
        shared.exclude_existing_entries(last);
        shared.flushes.forget_dropped();
        shared.indexes.on_started(last.unwrap_or(0));
        let [start, end] = [purged, last].map(|index| index.map_or(0, |index| index + 1));
        shared.replica.append_history.lock().start_with_entries(start..end, Stamp::now());
        shared.own_entries.on_unseen_append();
        shared.own_entries.on_applied(0);
        shared.direct_writes.forget_cancelled();
        // A former leader can resume leading without an election.
        self.prepare_to_lead();
    }

    /// If the node leads, prepares to time the stages of its writes. That includes the uncommitted
    /// entries from earlier terms, because it will commit those too.
    fn prepare_to_lead(&mut self) {
        let Some(shared) = self.shared.as_ref().filter(|shared| shared.votes.is_leader()) else {
            return;
        };
        let timeline = &shared.replica.timeline;
        timeline.prepare_to_lead();
        if self.writer.is_marking() {
            return;
        }
        let (first, moment) = (shared.indexes.highest_committed() + 1, timeline.moment(now()));
        for (indexes, at) in shared.replica.append_history.lock().appends_from(first) {
            let at = Instant::of(at);
            self.writer.on_appended(timeline, indexes, at, Moment { at, ..moment });
        }
    }

    /// Returns `true` if the probe is on and `on_state_read` has not been called yet.
    pub fn is_starting(&self) -> bool {
        self.shared.is_some() && !self.is_state_read
    }

    /// Starts the call that saves a vote.
    pub fn start_vote(&self) -> Option<LogCall<'_, Id, K>> {
        self.shared.as_ref()?.on_saving_vote();
        self.start_call()
    }

    pub fn on_vote_saved(&mut self, vote: Vote<Id>) {
        if let Some(shared) = &self.shared {
            // A log completes its writes in order, so the earlier appends are durable too.
            shared.replica.append_history.lock().mark_durable();
            shared.on_vote_saved(vote);
            self.has_ticker = self.has_ticker || shared.start_ticker();
        }
        self.prepare_to_lead();
    }

    pub fn on_vote_read(&mut self, vote: Vote<Id>) {
        if let Some(shared) = &self.shared {
            shared.on_vote_restored(vote);
        }
        self.prepare_to_lead();
    }

    /// Called at startup with the commit index that the log has saved.
    pub fn on_commit_index_read(&self, index: u64) {
        if let Some(shared) = &self.shared {
            shared.indexes.restore_committed(index);
        }
    }

    /// Called when the commit index advances. Also starts the call that saves it.
    #[inline]
    pub fn on_committed(&mut self, index: u64) -> Option<LogCall<'_, Id, K>> {
        let shared = self.shared.as_deref()?;
        shared.replica.timeline.commit_index.set(index);
        if shared.is_paused() {
            self.writer.forget_from(0);
            return None;
        }
        let (replica, now) = (&shared.replica, now());
        // If the entries carry no proposal time, the leader records the time from append to commit.
        let record = |latency_ns, entries| {
            if !shared.has_proposal_times && shared.votes.is_leader() {
                replica.timeline.sampling.record(Kind::Commit, latency_ns, entries, now);
            }
        };
        if self.writer.awaits(index)
            && let Some(wait) = self.writer.on_committed(&replica.timeline, index, now, record)
        {
            replica.members.charge_quorum_wait(wait);
        }
        Some(LogCall::start(shared, now))
    }

    /// Starts a call of the log other than an append.
    #[inline]
    pub fn start_call(&self) -> Option<LogCall<'_, Id, K>> {
        Some(LogCall::start(state_if_recording(&self.shared)?, now()))
    }

    /// Starts an append. Returns `None` if nothing is being recorded.
    #[inline]
    pub fn start_append(&mut self) -> Option<Append<'_, Id, K>> {
        let shared = self.shared.as_deref()?;
        if shared.is_paused() {
            shared.own_entries.on_unseen_append();
            return None;
        }
        // End any pre-vote. Only a leader sends entries, so a node that appends has a leader.
        shared.votes.end_pre_vote();
        let (timeline, is_leader) = (&shared.replica.timeline, shared.votes.is_leader());
        if !self.has_ticker {
            self.has_ticker = shared.start_ticker();
        } else if is_leader {
            self.is_busy.store(true, Relaxed);
        }
        if shared.flushes.is_timed_by_log() {
            shared
                .flushes
                .on_append(is_leader.then(|| self.writer.next_append(timeline)).flatten());
        }
        let now = now();
        Some(Append {
            call: LogCall::start(shared, now),
            writer: &mut self.writer,
            started: if is_leader {
                timeline.moment(now)
            } else {
                Moment { at: now, ..Moment::default() }
            },
            is_leader,
            first_index: None,
            entry_count: 0,
            bytes: 0,
        })
    }

    pub fn on_truncated(&mut self, from: u64) {
        if let Some(shared) = &self.shared {
            shared.replica.append_history.lock().truncate(from);
            let last = &shared.replica.timeline.last_index;
            last.set(last.get().min(from.saturating_sub(1)));
            self.writer.forget_from(from);
        }
    }

    pub fn on_purged(&self, upto: u64) {
        if let Some(shared) = &self.shared {
            shared.replica.append_history.lock().purge(upto);
            shared.replica.series().raft.log_compactions.inc();
        }
    }
}

/// A call of the log in progress. The node is blocked in its log until this is dropped.
pub(crate) struct LogCall<'a, Id, K>(&'a ProbeState<Id, K>);

impl<'a, Id, K> LogCall<'a, Id, K> {
    #[inline]
    fn start(shared: &'a ProbeState<Id, K>, now: Instant) -> Self {
        shared.replica.timeline.log_writes.set(1, Some(now));
        // Measure the time spent in the log on any node that has ever led, not only on the leader.
        // The writes of a deposed leader can still be waiting, and their stages need that time.
        if shared.replica.timeline.has_led() {
            shared.replica.timeline.log.start(now);
        }
        LogCall(shared)
    }
}

impl<Id, K> Drop for LogCall<'_, Id, K> {
    #[inline]
    fn drop(&mut self) {
        self.0.replica.timeline.log_writes.set(0, None);
        self.0.replica.timeline.log.stop(now);
    }
}

/// An append in progress.
pub(crate) struct Append<'a, Id, K> {
    call: LogCall<'a, Id, K>,
    writer: &'a mut LogWriter,
    started: Moment,
    is_leader: bool,
    first_index: Option<u64>,
    entry_count: u64,
    bytes: u64,
}

impl<Id: NodeId, K> Append<'_, Id, K> {
    #[inline]
    pub fn started(&self) -> Instant {
        self.started.at
    }

    #[inline]
    pub fn is_timed_by_log(&self) -> bool {
        self.call.0.flushes.is_timed_by_log()
    }

    /// Adds the entry at `index`. `bytes` returns its size.
    #[inline]
    pub fn add_entry(&mut self, index: u64, bytes: impl FnOnce(&K) -> u64) {
        self.first_index.get_or_insert(index);
        self.entry_count += 1;
        self.bytes += self.call.0.size(bytes);
    }

    #[inline]
    pub fn finish(self) {
        let Append { call: LogCall(shared), started, entry_count, is_leader, .. } = self;
        let (replica, timeline) = (&shared.replica, &shared.replica.timeline);
        if let Some(first) = self.first_index {
            timeline.last_index.set(first + entry_count - 1);
        }
        let durable_at = (!shared.flushes.is_timed_by_log()).then(now);
        if let Some(durable_at) = durable_at {
            timeline.log.stop(|| durable_at);
            let duration_ns = timeline.recorder.on_durable(started.at, durable_at);
            timeline.sampling.record(Kind::Append, duration_ns, 1, durable_at);
        }
        let Some(first) = self.first_index else { return };
        replica.append_history.append(first, entry_count, self.bytes, started.at.stamp());
        shared.own_entries.on_appended(first, is_leader);
        if !is_leader {
            return self.writer.on_following();
        }
        let number =
            self.writer.on_appended(timeline, first..first + entry_count, started.at, started);
        if let Some((number, durable_at)) = number.zip(durable_at) {
            timeline.on_durable(number, durable_at);
        }
    }
}
