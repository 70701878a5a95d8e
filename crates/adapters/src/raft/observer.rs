//! Records the events of a `raft` node, such as requests, commits and elections. The events are
//! derived from the messages and `Ready`s that pass through the wrapper, `ProbedNode`, and from
//! changes in the node's state.

mod elections;
mod gauges;
mod work;

use super::Probe;
use super::proposals::Proposals;
use super::requests::Requests;
use crate::consensus::member::Member;
use crate::consensus::members::{Roles, count_changes};
use crate::consensus::running_ns;
use crate::consensus::stages::Moment;
use crate::consensus::timeline::Timeline;
use elections::{Campaign, ElectionState, Leadership};
use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use raft::util::entry_approximate_size;
use raft::{INVALID_ID, LightReady, Raft, Ready, SnapshotStatus, StateRole, Storage};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tachometer_catalogue::raft::{Direction, Outcome, RaftMetrics, Rejection, Rpc, RpcError};
use tachometer_engine::Stamp;
use work::Work;

/// The default proposal timeout, in election timeouts.
const ELECTION_TIMEOUTS_PER_PROPOSAL: u64 = 5;

/// The state that a [`Probe`] keeps across restarts of its node.
#[derive(Default)]
pub(super) struct RetainedState {
    /// The number of nodes that the probe has followed. A new node may start before its predecessor
    /// is dropped, so an observer uses this number to tell whether its node is still the newest.
    nodes_started: u64,
    /// The last term for which a leader change was counted.
    last_leader_term: u64,
    /// The membership changes up to this index were applied before the current node started.
    last_applied_before: u64,
}

/// The series and the pending requests of one member of the group, which can be this node.
struct TrackedMember {
    series: Arc<Member>,
    requests: Requests,
    /// The tick of the member's last response.
    last_response_tick: Option<u64>,
    /// When the Raft snapshot that is on its way to the member was handed to the application.
    snapshot_sent_at: Option<Stamp>,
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
    timeline: Arc<Timeline>,
    work: Work,
    /// The moment of the first proposal that is not in a `Ready` yet.
    proposed: Option<Moment>,
    /// The index after the last entry that a `Ready` has had.
    log_end: u64,
    /// The index of the last entry that the application has reported as applied.
    applied_index: u64,
    /// The membership changes up to this index are only replayed.
    replayed_index: u64,
    /// The number of replayed membership changes that the application has yet to apply.
    replayed_changes: usize,
    /// The commit index when commits were last counted.
    commit_index: u64,
    /// The index of the last entry that was removed by compaction or replaced by a snapshot.
    purged_index: u64,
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
        snapshot_sent_at: None,
    })
}

impl Observer {
    pub(super) fn new<T: Storage>(probe: Probe, raft: &mut Raft<T>) -> Observer {
        let (first, last) = (raft.raft_log.first_index(), raft.raft_log.last_index());
        let shared = &probe.shared;
        let (start_number, replayed_index) = {
            let mut retained = shared.retained.lock();
            if retained.nodes_started == 0 {
                // Commits and changes from before the process started are not counted.
                shared.last_counted_commit.store(last, Relaxed);
                retained.last_leader_term = raft.term;
                retained.last_applied_before = raft.raft_log.committed;
            }
            retained.nodes_started += 1;
            (retained.nodes_started, retained.last_applied_before)
        };
        shared.append_history.lock().start_with_entries(first..last + 1, Stamp::now());
        let timeline = shared.operations.new_timeline(shared.condition.writes.clone());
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
            work: Work::new(timeline.clone()),
            timeline,
            proposed: None,
            log_end: last + 1,
            applied_index: raft.raft_log.applied,
            replayed_index,
            replayed_changes: 0,
            commit_index: 0,
            purged_index: first - 1,
        };
        observer.record_changes(raft, Stamp::now());
        observer.publish(raft);
        observer
    }

    pub(super) fn metrics(&self) -> &RaftMetrics {
        &self.probe.metrics
    }

    /// Runs a `RawNode` method, and counts it as a `ready` operation in progress from `now` on. This
    /// reveals a stall if the method hangs while reading the storage. Also returns when the method ended.
    #[inline]
    pub(super) fn run_tracked<R>(&self, now: Stamp, call: impl FnOnce() -> R) -> (R, Stamp) {
        self.work.run_call(now, call)
    }

    /// Called after each tick. Times out old proposals and requests, and sets the gauges.
    pub(super) fn on_tick<T: Storage>(&mut self, raft: &mut Raft<T>, now: Stamp) {
        self.tick += 1;
        self.record_changes(raft, now);
        let metrics = &self.probe.metrics;
        let election_ticks = raft.election_timeout() as u64;
        let proposal_timeout =
            self.probe.proposal_timeout.unwrap_or(ELECTION_TIMEOUTS_PER_PROPOSAL * election_ticks);
        self.proposals.expire(metrics, self.tick.saturating_sub(proposal_timeout));
        for TrackedMember { series, requests, .. } in self.members.values_mut() {
            if let Some(peer) = series.peer.get() {
                requests.expire(&peer.metrics, self.tick.saturating_sub(election_ticks));
                if self.leadership.is_some() {
                    peer.link.timer.on_tick();
                }
            }
        }
        self.applied_index = raft.raft_log.applied;
        self.work.end_bypassed(raft.raft_log.persisted, self.purged_index, self.applied_index, now);
        self.probe.shared.condition.on_tick(now);
        self.publish(raft);
    }

    /// Records elections, leader changes and commits. Called after every method that can cause such
    /// an event, because a leader can commit entries and be deposed between two `Ready`s.
    pub(super) fn record_changes<T: Storage>(&mut self, raft: &mut Raft<T>, now: Stamp) {
        self.work.on_event();
        self.count_elections(raft);
        if raft.raft_log.committed > self.commit_index {
            self.count_commits(raft, now);
        }
    }

    /// Called before `message` is passed to `RawNode::step`.
    pub(super) fn on_message_received<T: Storage>(
        &mut self,
        raft: &Raft<T>,
        message: &Message,
        now: Stamp,
    ) {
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
            peer.link.timer.on_response(now);
        }
        if is_append {
            return peer.metrics.append_entries_received.inc();
        }
        if let Some(duration_ns) = member.requests.on_received(message, metrics, &peer.metrics, now)
        {
            peer.link.on_round_trip(duration_ns);
        }
        if kind == MessageType::MsgAppendResponse && !message.reject && message.term == raft.term {
            peer.link.on_acknowledged(message.index, now);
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
        now: Stamp,
    ) {
        self.work.on_event();
        let last_index = raft.raft_log.last_index();
        if last_index > previous_last_index {
            self.proposals.add(previous_last_index + 1..last_index + 1, raft.term, self.tick);
            if self.proposed.is_none() {
                self.proposed = Some(self.timeline.moment(now));
                // If the loop has stopped, no `Ready` will show that a write is waiting.
                self.probe.metrics.last_log_index.set(last_index as f64);
            }
        }
    }

    pub(super) fn on_proposal_refused(&self, entries: u64) {
        self.metrics().proposals.at(Outcome::Error).add(entries);
    }

    /// Called when the application has applied a committed change of the membership.
    pub(super) fn on_change_applied<T: Storage>(&mut self, raft: &mut Raft<T>) {
        if self.replayed_changes > 0 {
            self.replayed_changes -= 1;
            self.roles = roles_of(raft);
        }
        self.on_reconfigured(raft);
    }

    /// Called when the membership may have changed.
    fn on_reconfigured<T: Storage>(&mut self, raft: &mut Raft<T>) {
        let old_roles = std::mem::replace(&mut self.roles, roles_of(raft));
        self.voter_sets = voter_sets_of(raft);
        count_changes(&self.probe.metrics, &old_roles, &self.roles);
        self.record_changes(raft, Stamp::now());
        self.publish(raft);
    }

    /// Called with each new `Ready`. Records its entries, snapshot and messages, and starts timing
    /// the work that the application has to do.
    pub(super) fn on_ready<T: Storage>(&mut self, raft: &mut Raft<T>, ready: &Ready, now: Stamp) {
        self.record_changes(raft, now);
        let entries = ready.entries();

        let has_snapshot = !ready.snapshot().is_empty();
        if has_snapshot {
            let index = ready.snapshot().get_metadata().index;
            // The snapshot replaces the whole log, so the log is now empty.
            self.log_end = index + 1;
            self.probe.shared.append_history.lock().start_with_entries(index + 1..index + 1, now);
            self.purged_index = index;
            self.metrics().snapshot_index.set(index as f64);
            self.on_reconfigured(raft);
        }

        let proposed = self.proposed.take();
        let mut append = None;
        if let Some(first) = entries.first() {
            let history = &self.probe.shared.append_history;
            if first.index < self.log_end {
                history.lock().truncate(first.index);
            }
            self.log_end = first.index + entries.len() as u64;
            let proposed_at = proposed.map_or(now, |proposed| Stamp::from_bits(proposed.at));
            history.append(first.index, entries.len() as u64, bytes_of(entries), proposed_at);
            if raft.state == StateRole::Leader {
                let appended = self.timeline.moment(now);
                append = self.timeline.on_appended(first.index..self.log_end, proposed, appended);
            }
        }

        if has_snapshot {
            let install = self.probe.shared.snapshot_installs.start().into_owned();
            self.work.start_install(ready.number(), install);
        } else {
            let last_index = entries.last().map(|entry| entry.index);
            self.work.start_ready(ready.number(), last_index, append, now);
        }
        self.on_messages_sent(ready.messages(), now);
        self.on_messages_sent(ready.persisted_messages(), now);
        self.record_entries_to_apply(raft, ready.committed_entries(), now);
    }

    pub(super) fn on_light_ready<T: Storage>(
        &mut self,
        raft: &Raft<T>,
        ready: &LightReady,
        now: Stamp,
    ) {
        self.on_messages_sent(ready.messages(), now);
        self.record_entries_to_apply(raft, ready.committed_entries(), now);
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
            } else if kind == MessageType::MsgSnapshot {
                member.snapshot_sent_at = Some(now);
            }
            member.requests.on_sent(message, &peer.metrics, self.tick, now);
        }
    }

    /// Records committed entries that the application is given to apply.
    fn record_entries_to_apply<T: Storage>(
        &mut self,
        raft: &Raft<T>,
        entries: &[Entry],
        now: Stamp,
    ) {
        self.count_commits(raft, now);
        self.publish_indexes(raft);
        let Some(last) = entries.last() else { return };
        self.work.start_apply(last.index, now);
        let replayed = entries.iter().take_while(|entry| entry.index <= self.replayed_index);
        self.replayed_changes +=
            replayed.filter(|entry| entry.get_entry_type() != EntryType::EntryNormal).count();
        // Only the leader records batch sizes, so that each commit is counted once in the cluster.
        if raft.state == StateRole::Leader {
            self.metrics().commit_batch.record(entries.len() as u64);
        }
    }

    /// Counts the newly committed entries, and records the outcome and latency of their proposals.
    fn count_commits<T: Storage>(&mut self, raft: &Raft<T>, now: Stamp) {
        let Probe { metrics, shared, .. } = &self.probe;
        let log = &raft.raft_log;
        if log.committed > self.commit_index {
            let counted = shared.last_counted_commit.load(Relaxed);
            metrics.entries_committed.add(log.committed.saturating_sub(counted));
            shared.last_counted_commit.store(log.committed.max(counted), Relaxed);
            let record = |latency_ns, entries| metrics.commit_latency.record_n(latency_ns, entries);
            if let Some(wait) = self.timeline.on_committed(log.committed, now, record) {
                shared.members.charge_quorum_wait(log.committed, wait);
            }
            self.proposals.count_outcomes(metrics, log.committed, |index| log.term(index).ok());
        }
        self.commit_index = log.committed;
    }

    /// Called when the application passes a `Ready` to one of the `advance` methods.
    pub(super) fn on_advanced(&mut self, now: impl FnOnce() -> Stamp) {
        self.work.end_ready(now);
    }

    /// Called when the `Ready`s up to `number` are persisted.
    pub(super) fn on_persisted(&mut self, number: u64, now: Stamp) {
        self.work.on_persisted(number, now, &self.probe.metrics);
    }

    /// Called after the application reported entries as applied.
    pub(super) fn on_applied<T: Storage>(&mut self, raft: &Raft<T>, now: impl FnOnce() -> Stamp) {
        if raft.raft_log.applied != self.applied_index {
            self.applied_index = raft.raft_log.applied;
            self.work.on_applied(self.applied_index, now(), Some(&self.probe.metrics));
        }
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
            if is_ok {
                counters.ok.inc()
            } else {
                counters.failed(RpcError::Other)
            }
            if let Some(sent_at) = member.snapshot_sent_at.take().filter(|_| is_ok) {
                let durations = metrics.rpc_duration.at(Rpc::InstallSnapshot);
                durations.record(running_ns(sent_at, Stamp::now()));
            }
        }
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        // Count all outstanding proposals as errors.
        self.proposals.expire(&self.probe.metrics, u64::MAX);
        // If the probe already follows a newer node, the gauges belong to that node.
        let mut retained = self.probe.shared.retained.lock();
        retained.last_applied_before = retained.last_applied_before.max(self.applied_index);
        if retained.nodes_started == self.start_number {
            self.probe.shared.members.publish_stopped(&self.probe.metrics);
            self.probe.shared.condition.on_stopped();
            self.probe.shared.publish();
        }
    }
}
