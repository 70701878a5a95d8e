//! Records the events of a `raft` node, such as requests, commits and elections. The events are
//! derived from the messages and `Ready`s that pass through the wrapper, `ProbedNode`, and from
//! changes in the node's state.

mod elections;
mod gauges;

use super::Probe;
use super::proposals::Proposals;
use super::requests::Requests;
use crate::consensus::append_history::AppendHistory;
use crate::consensus::member::Member;
use crate::consensus::members::{Roles, count_changes};
use crate::consensus::writes::Batches;
use elections::{Campaign, ElectionState, Leadership};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::util::entry_approximate_size;
use raft::{INVALID_ID, LightReady, Raft, Ready, SnapshotStatus, StateRole, Storage};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use tachometer_catalogue::raft::{Direction, Outcome, RaftMetrics, Rejection, Rpc, RpcError};
use tachometer_engine::{Operation, Stamp};

/// The default proposal timeout, in election timeouts.
const ELECTION_TIMEOUTS_PER_PROPOSAL: u64 = 5;

/// The maximum number of batches that are timed while they wait to be applied.
const MAX_UNAPPLIED_BATCHES: usize = 1_024;

/// The state that a [`Probe`] keeps across restarts of its node.
#[derive(Default)]
pub(super) struct RetainedState {
    /// The number of nodes that the probe has followed. A new node may start before its predecessor
    /// is dropped, so an observer uses this number to tell whether its node is still the newest.
    nodes_started: u64,
    /// The index of the last entry that was counted as committed.
    last_counted_commit: u64,
    /// The last term for which a leader change was counted.
    last_leader_term: u64,
    append_history: AppendHistory,
}

/// The series and the pending requests of one member of the group, which can be this node.
struct TrackedMember {
    series: Arc<Member>,
    requests: Requests,
    /// The tick of the member's last response.
    last_response_tick: Option<u64>,
}

/// A `Ready` that is not persisted yet.
struct UnpersistedReady {
    /// The value of `Ready::number`.
    number: u64,
    write: Operation<'static>,
    /// The index of the last entry in the `Ready`, or `None` if the `Ready` has a snapshot.
    last_entry: Option<u64>,
}

/// Records the events of one node, from `Probe::follow` until the node is dropped.
pub(super) struct Observer {
    probe: Probe,
    /// The value of `RetainedState::nodes_started` when this node started.
    start_number: u64,
    id: u64,
    /// The number of ticks since the observer was created.
    tick: u64,
    members: BTreeMap<u64, TrackedMember>,
    roles: Roles<u64>,
    /// The sets of voters that belong to `roles`. During a joint change, the outgoing set is first.
    voter_sets: Vec<BTreeSet<u64>>,
    /// The election state when it was last checked for changes.
    last_election_state: ElectionState,
    campaign: Option<Campaign>,
    leadership: Option<Leadership>,
    proposals: Proposals,
    /// The indexes and proposal times of the uncommitted entries that this node appended as the
    /// leader. Used for the commit latency.
    uncommitted: VecDeque<(Range<u64>, Stamp)>,
    /// The stage times of the proposals that this node appended as the leader. They are kept until
    /// the proposals are applied.
    batches: Batches,
    /// The time of the first proposal that is not in a `Ready` yet.
    proposed_at: Option<Stamp>,
    /// The commit index when commits were last counted.
    commit_index: u64,
    /// The index of the last entry that was removed by compaction or replaced by a snapshot.
    purged_index: u64,
    /// Counts the current `Ready` as in progress until the application advances it.
    current_ready: Option<Operation<'static>>,
    unpersisted: VecDeque<UnpersistedReady>,
    /// The batches of committed entries that are not applied yet, each with its last index and the
    /// operation that times it.
    unapplied: VecDeque<(u64, Operation<'static>)>,
}

fn roles_of<T: Storage>(raft: &Raft<T>) -> Roles<u64> {
    raft.prs().iter().map(|(id, _)| (*id, raft.prs().conf().voters().contains(*id))).collect()
}

fn voter_sets_of<T: Storage>(raft: &Raft<T>) -> Vec<BTreeSet<u64>> {
    let membership = raft.prs().conf().to_conf_state();
    let sets = [membership.voters_outgoing, membership.voters].into_iter();
    sets.filter(|voters| !voters.is_empty()).map(BTreeSet::from_iter).collect()
}

fn bytes_of(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| entry_approximate_size(entry) as u64).sum()
}

fn is_response(kind: MessageType) -> bool {
    matches!(
        kind,
        MessageType::MsgAppendResponse
            | MessageType::MsgHeartbeatResponse
            | MessageType::MsgRequestVoteResponse
            | MessageType::MsgRequestPreVoteResponse
    )
}

/// Returns the member `id`, whose series are registered if it is new.
fn get_or_insert_member<'a>(
    members: &'a mut BTreeMap<u64, TrackedMember>,
    probe: &Probe,
    id: u64,
) -> &'a mut TrackedMember {
    members.entry(id).or_insert_with(|| TrackedMember {
        series: probe.shared.members.get_or_register(&probe.metrics, &id),
        requests: Requests::default(),
        last_response_tick: None,
    })
}

impl Observer {
    pub(super) fn new<T: Storage>(probe: Probe, raft: &mut Raft<T>) -> Observer {
        let (first, last) = (raft.raft_log.first_index(), raft.raft_log.last_index());
        let start_number = {
            let mut retained = probe.shared.retained.lock();
            if retained.nodes_started == 0 {
                // Commits and leader changes from before the process started are not counted.
                retained.last_counted_commit = last;
                retained.last_leader_term = raft.term;
            }
            let entry_bytes = size_of::<Entry>() as u64;
            retained.append_history.start_with_entries(first..last + 1, entry_bytes, Stamp::now());
            retained.nodes_started += 1;
            retained.nodes_started
        };
        probe.shared.condition.identify(&raft.id);
        let mut observer = Observer {
            probe,
            start_number,
            id: raft.id,
            tick: 0,
            members: BTreeMap::new(),
            roles: roles_of(raft),
            voter_sets: voter_sets_of(raft),
            last_election_state: ElectionState {
                term: raft.term,
                role: StateRole::Follower,
                leader: INVALID_ID,
            },
            campaign: None,
            leadership: None,
            proposals: Proposals::default(),
            uncommitted: VecDeque::new(),
            batches: Batches::default(),
            proposed_at: None,
            commit_index: 0,
            current_ready: None,
            purged_index: first - 1,
            unpersisted: VecDeque::new(),
            unapplied: VecDeque::new(),
        };
        observer.record_changes(raft);
        observer.publish(raft);
        observer
    }

    pub(super) fn metrics(&self) -> &RaftMetrics {
        &self.probe.metrics
    }

    /// Runs a `RawNode` method, and counts it as a `ready` operation in progress. This reveals a
    /// stall if the method hangs while reading the storage.
    pub(super) fn run_tracked<R>(&self, call: impl FnOnce() -> R) -> R {
        let _call = self.probe.shared.readies.start();
        call()
    }

    /// Called after each tick. Times out old proposals and requests, and sets the gauges.
    pub(super) fn on_tick<T: Storage>(&mut self, raft: &mut Raft<T>) {
        self.tick += 1;
        self.record_changes(raft);
        let metrics = &self.probe.metrics;
        let election_ticks = raft.election_timeout() as u64;
        let proposal_timeout =
            self.probe.proposal_timeout.unwrap_or(ELECTION_TIMEOUTS_PER_PROPOSAL * election_ticks);
        self.proposals.expire(metrics, self.tick.saturating_sub(proposal_timeout));
        for TrackedMember { series, requests, .. } in self.members.values_mut() {
            if let Some(peer) = series.peer.get() {
                requests.expire(&peer.metrics, self.tick.saturating_sub(election_ticks));
                if self.leadership.is_some() {
                    peer.response_timer.on_tick();
                }
            }
        }
        self.end_bypassed_operations(raft);
        self.publish(raft);
    }

    /// Ends the operations whose completion the application reported directly to the `RawNode`,
    /// bypassing the wrapper. These operations would otherwise look stalled.
    fn end_bypassed_operations<T: Storage>(&mut self, raft: &Raft<T>) {
        let log = &raft.raft_log;
        self.current_ready = None;
        let is_done = |ready: &UnpersistedReady| match ready.last_entry {
            Some(last) => last <= log.persisted,
            // The `Ready` has a snapshot, which ends at the index `self.purged_index`. If a later
            // entry has been persisted, then so has the snapshot.
            None => self.purged_index < log.persisted,
        };
        let done_count = self.unpersisted.iter().take_while(|ready| is_done(ready)).count();
        self.unpersisted.drain(..done_count);
        self.unapplied.drain(..self.unapplied.partition_point(|(last, _)| *last <= log.applied));
        self.batches.drain_applied(log.applied, |_, _| ());
    }

    /// Records elections, leader changes and commits. Called after every method that can cause such
    /// an event, because a leader can commit entries and be deposed between two `Ready`s.
    pub(super) fn record_changes<T: Storage>(&mut self, raft: &mut Raft<T>) {
        self.count_elections(raft);
        if raft.raft_log.committed > self.commit_index {
            self.count_commits(raft);
        }
    }

    /// Called before `message` is passed to `RawNode::step`.
    pub(super) fn on_message_received<T: Storage>(&mut self, raft: &Raft<T>, message: &Message) {
        let metrics = &self.probe.metrics;
        let kind = message.get_msg_type();
        let from = message.from;
        let is_append = matches!(kind, MessageType::MsgAppend | MessageType::MsgHeartbeat);
        if is_append && message.term != 0 && message.term < raft.term {
            metrics.append_entries_rejected.at(Rejection::StaleTerm).inc();
        }
        // Also accept an append from an unknown sender if its term is current, because a node that
        // has just joined receives appends from its leader before it learns the membership.
        let is_tracked_sender =
            self.members.contains_key(&from) || is_append && message.term >= raft.term;
        if !is_tracked_sender || from == self.id {
            return;
        }
        let member = get_or_insert_member(&mut self.members, &self.probe, from);
        let peer = member.series.peer(metrics, &from);
        // Only a response proves that the peer is reachable. A peer that cannot receive anything
        // still sends requests, such as vote requests.
        if is_response(kind) {
            member.last_response_tick = Some(self.tick);
            peer.response_timer.on_response();
        }
        if is_append {
            return peer.metrics.append_entries_received.inc();
        }
        if let Some(duration_ns) = member.requests.on_received(message, metrics, &peer.metrics) {
            peer.link.on_round_trip(duration_ns);
        }
        if kind == MessageType::MsgAppendResponse && !message.reject && message.term == raft.term {
            peer.link.on_acknowledged(message.index);
        }
        if let Some(campaign) = &mut self.campaign
            && kind == MessageType::MsgRequestVoteResponse
            && message.term == campaign.term
            && !message.reject
        {
            campaign.voters.insert(from);
            metrics.votes_received.set(campaign.voters.len() as f64);
        }
    }

    /// Called after `raft` accepted a proposal. Tracks the entries that were appended after
    /// `previous_last_index`. A follower only forwards proposals, so it has no such entries.
    pub(super) fn on_proposal_accepted<T: Storage>(
        &mut self,
        raft: &Raft<T>,
        previous_last_index: u64,
    ) {
        let last_index = raft.raft_log.last_index();
        if last_index > previous_last_index {
            self.proposals.add(previous_last_index + 1..last_index + 1, raft.term, self.tick);
            self.proposed_at.get_or_insert_with(Stamp::now);
        }
    }

    pub(super) fn on_proposal_refused(&self, entries: u64) {
        self.metrics().proposals.at(Outcome::Error).add(entries);
    }

    /// Called when the membership may have changed.
    pub(super) fn on_reconfigured<T: Storage>(&mut self, raft: &mut Raft<T>) {
        let old_roles = std::mem::replace(&mut self.roles, roles_of(raft));
        self.voter_sets = voter_sets_of(raft);
        count_changes(&self.probe.metrics, &old_roles, &self.roles);
        self.record_changes(raft);
        self.publish(raft);
    }

    /// Called with each new `Ready`. Records its entries, snapshot and messages, and starts timing
    /// the work that the application has to do.
    pub(super) fn on_ready<T: Storage>(&mut self, raft: &mut Raft<T>, ready: &Ready) {
        self.record_changes(raft);
        let now = Stamp::now();
        let entries = ready.entries();

        let has_snapshot = !ready.snapshot().is_empty();
        if has_snapshot {
            let index = ready.snapshot().get_metadata().index;
            // The snapshot replaces the whole log, so the log is now empty.
            self.probe.shared.retained.lock().append_history.start_with_entries(0..0, 0, now);
            self.purged_index = index;
            self.metrics().snapshot_index.set(index as f64);
            self.on_reconfigured(raft);
        }

        let has_proposals = self.proposed_at.is_some();
        let proposed_at = self.proposed_at.take().unwrap_or(now);
        if let Some(first) = entries.first() {
            let history = &mut self.probe.shared.retained.lock().append_history;
            history.truncate(first.index);
            history.append(first.index, entries.len() as u64, bytes_of(entries), proposed_at);
            if raft.state == StateRole::Leader {
                let indexes = first.index..first.index + entries.len() as u64;
                if has_proposals {
                    self.batches.append(ready.number(), indexes.clone(), proposed_at, now);
                }
                self.uncommitted.push_back((indexes, proposed_at));
            }
        }

        let shared = &self.probe.shared;
        if has_snapshot || !entries.is_empty() {
            let writes = if has_snapshot { &shared.snapshot_installs } else { &shared.log_writes };
            let last_entry =
                if has_snapshot { None } else { entries.last().map(|entry| entry.index) };
            let number = ready.number();
            let write = writes.start().into_owned();
            self.unpersisted.push_back(UnpersistedReady { number, write, last_entry });
        }
        // Do not count a `Ready` with a snapshot as a `ready` operation. It may take much longer
        // than other `Ready`s, and would look stalled.
        self.current_ready = (!has_snapshot).then(|| shared.readies.start().into_owned());
        self.on_messages_sent(ready.messages(), now);
        self.on_messages_sent(ready.persisted_messages(), now);
        self.record_entries_to_apply(raft, ready.committed_entries());
    }

    pub(super) fn on_light_ready<T: Storage>(&mut self, raft: &Raft<T>, ready: &LightReady) {
        self.on_messages_sent(ready.messages(), Stamp::now());
        self.record_entries_to_apply(raft, ready.committed_entries());
    }

    /// Counts outgoing messages, and adds the requests among them to the pending requests.
    fn on_messages_sent(&mut self, messages: &[Message], now: Stamp) {
        let metrics = &self.probe.metrics;
        for message in messages {
            let kind = message.get_msg_type();
            // A follower also sets `reject` when it requests a snapshot, which is not a rejection.
            let is_rejection = message.reject && message.request_snapshot == raft::INVALID_INDEX;
            if kind == MessageType::MsgAppendResponse && is_rejection {
                metrics.append_entries_rejected.at(Rejection::LogInconsistency).inc();
            }
            let Some(member) = self.members.get_mut(&message.to) else { continue };
            let peer = member.series.peer(metrics, &message.to);
            if matches!(kind, MessageType::MsgAppend | MessageType::MsgHeartbeat) {
                peer.metrics.append_entries_sent.inc();
                peer.metrics.append_entries_sent_bytes.add(bytes_of(message.get_entries()));
            }
            member.requests.on_sent(message, &peer.metrics, self.tick, now);
        }
    }

    /// Records committed entries that the application is given to apply.
    fn record_entries_to_apply<T: Storage>(&mut self, raft: &Raft<T>, entries: &[Entry]) {
        self.count_commits(raft);
        self.publish_indexes(raft);
        let Some(last) = entries.last() else { return };
        // The queue must stay bounded even if the application never reports what it has applied.
        if self.unapplied.len() < MAX_UNAPPLIED_BATCHES {
            self.unapplied.push_back((last.index, self.probe.shared.applies.start().into_owned()));
        }
        // Only the leader records batch sizes, so that each commit is counted once in the cluster.
        if raft.state == StateRole::Leader {
            self.metrics().commit_batch.record(entries.len() as u64);
        }
    }

    /// Counts the newly committed entries, and records the outcome and latency of their proposals.
    fn count_commits<T: Storage>(&mut self, raft: &Raft<T>) {
        let metrics = &self.probe.metrics;
        let log = &raft.raft_log;
        if log.committed > self.commit_index {
            let last_counted_commit = &mut self.probe.shared.retained.lock().last_counted_commit;
            metrics.entries_committed.add(log.committed.saturating_sub(*last_counted_commit));
            *last_counted_commit = log.committed.max(*last_counted_commit);
            if !self.batches.is_empty() {
                let now = Stamp::now();
                if let Some(since) = self.batches.on_committed(log.committed, now) {
                    self.probe.shared.members.charge_quorum_wait(log.committed, since, now);
                }
            }
        }
        self.commit_index = log.committed;

        self.proposals.count_outcomes(metrics, log.committed, |index| log.term(index).ok());
        while let Some((indexes, proposed_at)) = self.uncommitted.front_mut()
            && indexes.start <= log.committed
        {
            let end = indexes.end.min(log.committed + 1);
            metrics.commit_latency.record_n(proposed_at.elapsed_ns(), end - indexes.start);
            indexes.start = end;
            if indexes.is_empty() {
                self.uncommitted.pop_front();
            }
        }
    }

    /// Called when the application passes a `Ready` to one of the `advance` methods.
    pub(super) fn on_advanced(&mut self) {
        self.current_ready = None;
    }

    /// Called when the `Ready`s up to `number` are persisted.
    pub(super) fn on_persisted(&mut self, number: u64) {
        if !self.batches.is_empty() {
            self.batches.on_durable(number, Stamp::now());
        }
        let metrics = &self.probe.metrics;
        let done_count = self.unpersisted.partition_point(|ready| ready.number <= number);
        for ready in self.unpersisted.drain(..done_count) {
            let duration = ready.write.stop();
            if ready.last_entry.is_none() {
                metrics.snapshot_transfers.at((Direction::Receive, Outcome::Ok)).inc();
                metrics.snapshot_apply_duration.record_duration(duration);
            } else {
                metrics.log_append_duration.record_duration(duration);
            }
        }
    }

    /// Called after the application reported entries as applied.
    pub(super) fn on_applied<T: Storage>(&mut self, raft: &Raft<T>) {
        let done_count = self.unapplied.partition_point(|(last, _)| *last <= raft.raft_log.applied);
        for (_, apply) in self.unapplied.drain(..done_count) {
            self.probe.metrics.apply_duration.record_duration(apply.stop());
        }
        let writes = &self.probe.shared.writes;
        self.batches
            .drain_applied(raft.raft_log.applied, |times, index| writes.record(times, index));
        self.publish_indexes(raft);
    }

    pub(super) fn on_unreachable(&mut self, id: u64) {
        if id != self.id
            && let Some(member) = self.members.get_mut(&id)
        {
            let peer = member.series.peer(&self.probe.metrics, &id);
            member.requests.on_unreachable(&peer.metrics);
        }
    }

    pub(super) fn on_snapshot_sent(&mut self, id: u64, status: SnapshotStatus) {
        let metrics = &self.probe.metrics;
        let is_ok = status == SnapshotStatus::Finish;
        let outcome = if is_ok { Outcome::Ok } else { Outcome::Error };
        metrics.snapshot_transfers.at((Direction::Send, outcome)).inc();
        if let Some(member) = self.members.get_mut(&id) {
            let counters = member.series.peer(metrics, &id).metrics.requests(Rpc::InstallSnapshot);
            if is_ok { counters.ok.inc() } else { counters.failed(RpcError::Other) }
        }
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        // Count all outstanding proposals as errors.
        self.proposals.expire(&self.probe.metrics, u64::MAX);
        // If the probe already follows a newer node, the gauges belong to that node.
        if self.probe.shared.retained.lock().nodes_started == self.start_number {
            self.probe.shared.members.publish_stopped(&self.probe.metrics);
            self.probe.shared.condition.on_stopped();
            self.probe.shared.publish();
        }
    }
}
