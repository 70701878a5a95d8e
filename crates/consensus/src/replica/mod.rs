//! The series of one replica, and the collector that sets its gauges from its [`Status`].

pub(crate) mod clients;
pub(crate) mod condition;
pub(crate) mod members;
pub(crate) mod operations;
pub(crate) mod registration;
pub(crate) mod requests;

use crate::primitives::append_history::SharedHistory;
use crate::recording::link::Link;
use crate::recording::member::{Member, Membership, Peer};
use crate::series::summary::{Ages, Clients, Failure, Service};
use crate::series::{NO_LEADER, Series, id_as_gauge_value};
use crate::time::{RunningTime, now};
use crate::timeline::Timeline;
use arc_swap::Guard;
use clients::{ReadState, Reads, WriteState, Writes};
use condition::{Activity, Condition, GroupView, LeaderView};
use members::{Members, Roles};
use operations::NodeOperations;
use registration::Registration;
use requests::Requests;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_catalogue::raft::{ElectionResult, NodeState};
use tachometer_engine::adapter::refs::Owner;
use tachometer_engine::adapter::{giving_way, wall_time, with_new_owner};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Error, Registry, Stamp};
use tachometer_support::sync::Mutex;

/// A follower that is missing more entries than this is not in sync.
const MAX_IN_SYNC_LAG: u64 = 1_000;

/// A replica in `Groups` keeps fewer append times by this factor, to save memory.
const ROW_COARSENESS: usize = 4;

/// The state of a running node. An index is 0 if there is no such entry.
pub(crate) struct Status<Id> {
    pub state: NodeState,
    pub term: u64,
    pub leader: Option<Id>,
    pub last_index: u64,
    /// The last index that counts towards a quorum on this node itself.
    pub durable: u64,
    /// `None` if commits are not reported.
    pub committed: Option<u64>,
    /// If entries wait to be committed, the index of the last entry that no longer waits. Commits
    /// are stalled if it stays the same.
    pub waiting_at: Option<u64>,
    pub last_applied: u64,
    pub purged_index: u64,
    pub roles: Roles<Id>,
    /// The sets of voters. There are two during a joint membership change, the outgoing one first,
    /// and a quorum then needs a majority of each.
    pub voter_sets: Vec<BTreeSet<Id>>,
    /// On a leader, the index of the last entry that each member has confirmed.
    pub replication: Option<BTreeMap<Id, Option<u64>>>,
    /// Whether the confirmed indexes are reported at all.
    pub knows_progress: bool,
    pub accepts_proposals: bool,
    /// Whether the group is declared idle, and no client waits.
    pub is_idle: bool,
}

/// Decides whether a leader considers a follower to be up.
#[derive(Clone, Copy)]
pub(crate) struct Liveness<'a> {
    /// How long after an election the followers have to report their progress.
    pub timeout: Duration,
    /// Returns whether a follower is up, given its link and its silence.
    pub is_responsive: &'a dyn Fn(&Link, Duration) -> bool,
}

/// A term in which the node leads.
#[derive(Clone, Copy)]
struct Leadership {
    term: u64,
    /// The last index of the node's log when it was first observed as the leader.
    last_index_at_election: u64,
    elected_at: Stamp,
}

/// The series of one replica, which outlive a restart of its node.
#[repr(C)]
pub(crate) struct Replica<Id> {
    pub timeline: Arc<Timeline>,
    /// Whether the sizes of entries can be known.
    pub has_sizes: bool,
    pub members: Members<Id>,
    /// Set once the application reports its writes.
    pub writes: OnceLock<Arc<Owner<WriteState>>>,
    reads: OnceLock<Reads>,
    pub append_history: SharedHistory,

    pub operations: NodeOperations,
    pub condition: Condition,

    requests: OnceLock<Requests>,
    pub registration: Registration,
    leadership: Mutex<Option<Leadership>>,
    elections: Mutex<Elections<Id>>,
}

impl<Id> Replica<Id> {
    /// Returns the series that the replica records into. Drop the result soon: if the replica moves
    /// to other series, these cannot be unregistered while it is held.
    pub fn series(&self) -> Guard<Arc<Series>> {
        self.timeline.series()
    }

    /// Sets the node's own gauges and its summary to those of a stopped node. The members' gauges
    /// are left to the caller.
    fn publish_not_running(&self) {
        self.timeline.summarize(|summary| {
            summary.is_running = false;
            summary.state = None;
            summary.has_leader = false;
            summary.is_idle = false;
            summary.service = Service::default();
            summary.ages = Ages::default();
            summary.reads = Clients::default();
            let series = self.series();
            series.raft.running.set(0.0);
            series.raft.current_leader.set(NO_LEADER);
        });
        self.condition.on_stopped(&self.series().condition);
    }
}

impl<Id> Drop for Replica<Id> {
    /// Marks a replica in `Groups` as stopped, if that has not happened yet. A probe that only
    /// follows an openraft node can be dropped before it has seen the node stop. Its row in the
    /// table of groups stays, and must count as stopped before the members are dropped.
    fn drop(&mut self) {
        if self.registration.is_row() && self.timeline.summarize(|summary| summary.is_running) {
            self.publish_not_running();
            self.series().publish_no_followers();
        }
    }
}

impl<Id: Clone + Ord + ToString> Replica<Id> {
    /// Registers a replica's series. `operation` is the kind of operation that only this adapter
    /// reports, besides those that all do. `is_polled` says that the node does not tell the probe
    /// of each change.
    pub fn register(
        registry: &Registry,
        operation: &'static str,
        is_polled: bool,
    ) -> Result<Self, Error> {
        let (registration, timeline) = Registration::register(registry, is_polled)?;
        let operations = NodeOperations::register(&registration, &timeline, operation);
        let condition = Condition::new(&registration);
        Ok(Replica {
            timeline,
            writes: OnceLock::new(),
            append_history: SharedHistory::smaller_by(if registration.is_row() {
                ROW_COARSENESS
            } else {
                1
            }),
            members: Members::default(),
            operations,
            condition,
            has_sizes: true,
            reads: OnceLock::new(),
            requests: OnceLock::new(),
            registration,
            leadership: Mutex::default(),
            elections: Mutex::default(),
        })
    }

    /// Enables [sampled timing](crate::recording::sampling).
    pub fn sample_timing(&self) {
        let Some(registry) = self.registration.registry() else { return };
        let sampling = &self.timeline.sampling;
        let help = "Observations in the histograms whose values sampled timing has estimated.";
        match with_new_owner(&giving_way(&registry))
            .counter("raft_estimated_observations_total", help)
            .map(|it| sampling.enable(it))
        {
            Ok(true) => {
                let collect = |it: &Timeline| {
                    // A replica in `Groups` moves its peers' tallied requests into their counters
                    // now. Others do so after the snapshot is taken, but the series that groups
                    // share are not corrected then.
                    if it.sampling.symptoms.is_some() {
                        it.peers.count(|_| ());
                    }
                    it.sampling.collect();
                    true
                };
                self.registration.add_amending_collector(
                    &self.timeline,
                    collect,
                    |it, amendments| it.peers.count(|counter| amendments.counter(counter)),
                );
            }
            Ok(false) => return,
            Err(error) => {
                return log_message(
                    Level::Warn,
                    format!(
                        "a Raft probe records every duration, because it cannot enable sampled timing: {error}"
                    ),
                );
            }
        }
        self.timeline.connect(|_| ());
    }

    pub fn unregister(&self) {
        self.timeline.peers.count(|_| ());
        self.timeline.sampling.unregister();
        if self.registration.is_replaced() {
            return self.registration.unregister();
        }
        self.operations.reset();
        self.condition.on_stopped(&self.series().condition);
        self.set_failure(None);
        self.registration.unregister();
        self.condition.keep_identity(None);
    }

    pub fn writes(&self) -> Writes {
        let new = || Arc::new(Owner::new(WriteState::new(&self.timeline)));
        Writes(Some(self.writes.get_or_init(new).clone()))
    }

    pub fn reads(&self) -> &Reads {
        self.reads.get_or_init(|| Reads(Some(Arc::new(ReadState::new(&self.timeline)))))
    }

    pub fn requests(&self) -> Requests {
        self.requests.get_or_init(|| Requests::new(&self.registration, &self.timeline)).clone()
    }

    /// Returns the node's [running time](crate::primitives::watchdog), a clock that stands still
    /// while its loop is stalled.
    pub fn running(&self) -> RunningTime {
        self.timeline.watchdog.running(now())
    }

    /// Returns the member `id` with its peer, and registers their series if they are new.
    pub fn peer(&self, id: &Id) -> Arc<Member> {
        let member = self.members.get_or_register(&self.timeline, id);
        self.timeline.binding.add_peer(&member, self.running(), &self.timeline.sampling);
        member
    }

    /// Sets the gauges that follow from the `status` of the node `id`. The caller has set the last
    /// index and the commit index.
    pub fn update(&self, id: &Id, status: &Status<Id>, liveness: Liveness<'_>) {
        let series = self.series();
        let metrics = &series.raft;
        // Export NaN until the node has reported its role. With a term of 0, it would look like a
        // node that has lost its log.
        let is_known = status.state != NodeState::None || status.term > 0;
        metrics.current_term.set(if is_known { status.term as f64 } else { f64::NAN });
        let leader = status.leader.as_ref().map(Id::to_string);
        metrics.current_leader.set(leader.as_deref().map_or(NO_LEADER, id_as_gauge_value));
        metrics.last_applied.set(status.last_applied as f64);
        metrics.purged_index.set(status.purged_index as f64);
        let (_, log_bytes) = self.append_history.lock().entries_and_bytes();
        if self.has_sizes {
            metrics.log_bytes.set(log_bytes.map_or(f64::NAN, |bytes| bytes as f64));
        }
        let roles = &status.roles;
        let voters = roles.values().filter(|is_voter| **is_voter).count();
        metrics.cluster_size.set(voters as f64);

        for member in roles.keys() {
            self.members.get_or_register(&self.timeline, member);
        }
        // While the membership is unknown, keep the series of the nodes that have most recently
        // sent requests. A new node hears from its leader before it learns the membership.
        if roles.is_empty() {
            self.members.retain_latest(id);
        } else {
            self.members.retain(|member| member == id || roles.contains_key(member));
        }
        let (members, running) = (self.members.all(), self.running());
        // Returns how long the leader has waited for a member that is down.
        let silence = |member: &Id| {
            let peer =
                members.iter().find(|(it, _)| it == member).and_then(|(_, it)| it.peer.get());
            let Some(link) = peer.map(|peer| &peer.link) else { return Some(Duration::ZERO) };
            Some(link.silence(running)).filter(|silence| !(liveness.is_responsive)(link, *silence))
        };
        for (member, series) in members.iter() {
            let votes = status.voter_sets.iter().map(|voters| voters.contains(member));
            series.set_membership(Membership::new(roles.contains_key(member), votes));
            series.publish(match roles.get(member) {
                None => NodeState::None,
                _ if member == id => status.state,
                _ if status.state == NodeState::Leader && silence(member).is_some() => {
                    NodeState::None
                }
                _ if Some(member) == status.leader.as_ref() => NodeState::Leader,
                Some(true) => NodeState::Follower,
                Some(false) => NodeState::Learner,
            });
        }
        let peers = members.iter().filter(|(member, _)| member != id);
        let peers = peers.filter_map(|(member, series)| Some((member, &**series.peer.get()?)));
        self.publish_followers(id, status, liveness.timeout, peers, &silence);
        let view = GroupView {
            id,
            is_listed: roles.contains_key(id),
            voter_sets: &status.voter_sets,
            has_leader: status.leader.is_some(),
            is_idle: status.is_idle,
            leading: status.replication.is_some().then_some(LeaderView {
                silence: &silence,
                waiting_at: status.waiting_at,
                accepts_proposals: status.accepts_proposals,
                indexes: (status.last_applied, status.last_index),
            }),
        };
        self.condition.update(&view);
        let is_member = view.is_member();
        series.condition.member.set(is_member.into());
        self.timeline.summarize(|summary| {
            summary.state = Some(status.state);
            summary.term = status.term;
            summary.set_leader(leader.as_deref());
            summary.is_member = is_member;
            summary.voters = voters;
            summary.is_idle = status.is_idle;
            summary.refuses_proposals = !status.accepts_proposals;
            summary.last_index = status.last_index;
            summary.committed = status.committed;
            summary.last_applied = status.last_applied;
        });
    }

    /// Sets the replication gauges of each follower, or resets them if this node is not the leader.
    fn publish_followers<'a>(
        &self,
        id: &Id,
        status: &Status<Id>,
        timeout: Duration,
        peers: impl Iterator<Item = (&'a Id, &'a Peer)>,
        silence: &dyn Fn(&Id) -> Option<Duration>,
    ) where
        Id: 'a,
    {
        let Some(replication) = &status.replication else {
            return self.publish_no_followers();
        };
        let Status { term, last_index, knows_progress, .. } = *status;
        let leadership = {
            let mut leadership = self.leadership.lock();
            leadership.take_if(|leadership| leadership.term != term);
            let elected_at = Stamp::now();
            *leadership.get_or_insert(Leadership {
                term,
                last_index_at_election: last_index,
                elected_at,
            })
        };
        let is_newly_elected = Duration::from_nanos(leadership.elected_at.elapsed_ns()) <= timeout;
        let is_voter = |member: &Id| status.roles.get(member) == Some(&true);
        let (mut largest_lag, mut in_sync) =
            (0, u32::from(is_voter(id) || status.roles.is_empty()));
        let history = self.append_history.lock();
        for (member, peer) in peers {
            let Some(&matched) = replication.get(member) else {
                peer.publish_no_progress();
                continue;
            };
            // Right after the election, or before its first response, a follower is assumed to be
            // missing only the entries appended since the election. One that then confirms no entry
            // is assumed to have an empty log, as a new member does.
            let replicated = matched.unwrap_or(match () {
                _ if !knows_progress => last_index,
                _ if is_newly_elected || !peer.link.has_responded() => {
                    leadership.last_index_at_election
                }
                _ => 0,
            });
            let lag = last_index.saturating_sub(replicated);
            peer.count_replicated(matched, term, leadership.last_index_at_election);
            peer.publish_progress(matched, replicated.saturating_add(1), lag, &history);
            peer.link.is_voter.store(is_voter(member), Relaxed);
            largest_lag = largest_lag.max(lag);
            let keeps_up = (matched.is_some() || !knows_progress) && lag <= MAX_IN_SYNC_LAG;
            in_sync += u32::from(is_voter(member) && keeps_up && silence(member).is_none());
        }
        let acked = quorum_index(&status.voter_sets, |member| match member == id {
            true => status.durable,
            false => replication.get(member).copied().flatten().unwrap_or(0),
        });
        let acked = acked.min(last_index);
        let series = self.series();
        series.raft.max_follower_lag_entries.set(largest_lag as f64);
        series.raft.isr_size.set(in_sync.into());
        series.raft.last_quorum_acked_index.set(acked as f64);
    }

    fn publish_no_followers(&self) {
        self.members.for_each_peer(Peer::publish_no_progress);
        self.series().publish_no_followers();
    }

    /// Sets the series that depend on time. Called before each metrics snapshot, after `update`.
    /// `is_blocked` says whether the node's loop is in one of its operations.
    pub fn publish(&self, is_blocked: bool) {
        let ages = self.operations.oldest_ages();
        let activity = Activity {
            log_write: ages.log_write,
            other_operation: ages.apply.max(ages.turn),
            silence: self.timeline.watchdog.silence(now()),
            is_blocked,
            open_writes: self.writes.get().and_then(|writes| writes.open()),
            unanswered: self.writes.get().map_or(Duration::ZERO, |writes| writes.unanswered()),
        };
        let service = self.condition.publish(&self.series().condition, &activity);
        self.timeline.summarize(|summary| (summary.service, summary.ages) = (service, ages));
        self.publish_reads();
        self.publish_links();
    }

    pub fn publish_reads(&self) {
        if let Some(Reads(Some(reads))) = self.reads.get() {
            let clients = reads.count_overdue();
            self.series().condition.reads_overdue.set(clients.overdue as f64);
            self.timeline.summarize(|summary| summary.reads = clients);
        }
    }

    pub fn publish_links(&self) {
        let running = self.running();
        let wall_time = wall_time();
        self.members.for_each_peer(|peer| peer.publish_link(running, wall_time));
    }

    /// Exports what has stopped the node, if anything.
    pub fn set_failure(&self, failure: Option<Failure>) {
        self.timeline.summarize(|summary| {
            summary.failure = failure;
            summary.publish_failure(&self.series());
        });
    }

    /// Exports the node's Raft ID.
    pub fn identify(&self, id: &Id) {
        self.members.get_or_register(&self.timeline, id);
        let identity =
            self.timeline.binding.identify(self.condition.name.get().unwrap_or(&id.to_string()));
        self.condition.keep_identity(identity);
    }

    pub fn publish_running(&self) {
        self.timeline.summarize(|summary| {
            summary.is_running = true;
            self.series().raft.running.set(1.0);
        });
    }

    /// Sets the gauges of a node that is not running.
    pub fn publish_stopped(&self) {
        self.discard_campaign();
        self.publish_not_running();
        for (_, member) in self.members.all().iter() {
            member.publish(NodeState::None);
        }
        self.publish_no_followers();
        // Set the links' gauges now, because the collector will not run again if the probe is
        // dropped before the next snapshot.
        self.publish_links();
    }
}

/// Counts a replica's elections and its changes of leader.
///
/// A campaign begins when the node becomes a candidate. It is won if the node next leads in the
/// same term. Any other change loses it, and a node that stops leaves it uncounted.
struct Elections<Id> {
    /// The last known term, with its leader if that is known. Hearing of the same term and leader
    /// again is not a change.
    known: Option<(u64, Option<Id>)>,
    campaign: Option<Campaign>,
}

struct Campaign {
    term: u64,
    votes: u64,
    started: Stamp,
}

impl<Id> Default for Elections<Id> {
    fn default() -> Self {
        Elections { known: None, campaign: None }
    }
}

impl<Id: Clone + Ord + ToString> Replica<Id> {
    /// Sets the term and the `leader` from before the node started, so that they do not count as a
    /// change.
    pub fn restore_term(&self, term: u64, leader: Option<Id>) {
        self.elections.lock().known = Some((term, leader));
    }

    pub fn knows_a_term(&self) -> bool {
        self.elections.lock().known.is_some()
    }

    /// Called when the node asks for votes in `term`. Returns `true` if that begins a campaign.
    pub fn on_candidate(&self, term: u64) -> bool {
        let is_new = self.elections.lock().campaign.as_ref().is_none_or(|it| it.term != term);
        if is_new {
            self.end_campaign(None);
            self.elections.lock().campaign =
                Some(Campaign { term, votes: 0, started: Stamp::now() });
        }
        is_new
    }

    /// Called when a member votes for this node in `term`.
    pub fn on_vote_granted(&self, term: u64) {
        if let Some(campaign) = self.elections.lock().campaign.as_mut().filter(|it| it.term == term)
        {
            campaign.votes += 1;
            self.timeline.binding.set_votes_received(campaign.votes);
        }
    }

    /// Called when the node neither knows a leader nor asks for votes.
    pub fn on_leaderless(&self) {
        self.end_campaign(None);
    }

    /// Called when the node learns of a `leader`, before it appends any entry of that leader.
    /// Returns `true` if the node has won its campaign.
    pub fn on_leader(&self, term: u64, leader: &Id, is_this_node: bool) -> bool {
        let is_won = self.end_campaign(is_this_node.then_some(term));
        let known = self.elections.lock().known.replace((term, Some(leader.clone())));
        // A restored term may lack its leader. Learning the leader of that term is not a change.
        let is_change =
            known.is_none_or(|(known, id)| known != term || id.is_some_and(|id| id != *leader));
        if is_change {
            let interruption_ns = self.append_history.lock().take_interruption_ns(Stamp::now());
            self.timeline.summarize(|it| it.leader_changes = it.leader_changes.wrapping_add(1));
            let series = self.series();
            let group = tachometer_engine::group();
            group.add(&series.raft.leader_changes, 1);
            group.add(&series.condition.leaderless_time, interruption_ns);
        }
        if is_this_node {
            self.members.for_each_peer(|peer| peer.reset_for_new_leader(self.running()));
            // Stop counting the writes from before the election as unanswered. Even a good leader
            // may never answer them.
            if let Some(writes) = self.writes.get() {
                writes.clear_unanswered();
            }
        }
        is_won
    }

    pub fn discard_campaign(&self) {
        self.elections.lock().campaign = None;
    }

    /// Records the campaign, if there is one, and returns whether it was for `led_term`.
    fn end_campaign(&self, led_term: Option<u64>) -> bool {
        let Some(campaign) = self.elections.lock().campaign.take() else { return false };
        let is_won = led_term == Some(campaign.term);
        let result = if is_won { ElectionResult::Won } else { ElectionResult::Lost };
        let series = self.series();
        let group = tachometer_engine::group();
        group.add(series.raft.elections.at(result), 1);
        group.record(&series.raft.election_duration, campaign.started.elapsed_ns());
        is_won
    }
}

/// Returns the highest index that is replicated to a majority of every set in `voter_sets`.
fn quorum_index<N>(voter_sets: &[BTreeSet<N>], matched: impl Fn(&N) -> u64) -> u64 {
    let majority_index = |voters: &BTreeSet<N>| {
        let mut indexes: Vec<u64> = voters.iter().map(&matched).collect();
        indexes.sort_unstable_by(|a, b| b.cmp(a));
        // In descending order, a majority of the voters has reached the middle index.
        indexes.get(indexes.len() / 2).copied().unwrap_or(0)
    };
    voter_sets.iter().map(majority_index).min().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quorum_index_needs_a_majority_of_every_config() {
        let matched = |id: &u64| id * 10;
        let config = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        assert_eq!(quorum_index(&[config(&[9])], matched), 90);
        assert_eq!(quorum_index(&[config(&[9, 3])], matched), 30);
        assert_eq!(quorum_index(&[config(&[9, 3, 7])], matched), 70);
        assert_eq!(quorum_index(&[config(&[9, 1, 2, 8, 5])], matched), 50);
        assert_eq!(quorum_index(&[config(&[9, 3, 7]), config(&[1, 2, 4])], matched), 20);
        assert_eq!(quorum_index::<u64>(&[], matched), 0);
    }
}
