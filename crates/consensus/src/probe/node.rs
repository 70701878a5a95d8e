//! The writer that a consensus loop calls.
//!
//! The file begins with the [`Node`]'s clock, its ticks and what holds it up. Sections on the role
//! and the membership, the peers, the log and the entries follow, each with its part of the state.

use super::accounting::{Blocker, LoopTime};
use super::collector::{Running, Shared, State};
use crate::primitives::queue::Queue;
use crate::primitives::watchdog::{Expectation, paused};
use crate::recording::link::{Link, Traffic, charge_quorum_wait};
use crate::recording::member::Member;
use crate::recording::stages::Timing;
use crate::replica::members::{MAX_UNLISTED, Roles, count_changes};
use crate::replica::operations::SNAPSHOT_INSTALL;
use crate::replica::{Replica, Status};
use crate::series::Kind;
use crate::series::summary::Failure;
use crate::time::{Instant, MS, STALL_NS, Span, now};
use crate::timeline::progress::UNKNOWN;
use crate::timeline::{AppendNumber, LogWriter, Timeline};
use std::collections::{BTreeSet, VecDeque};
use std::ops::{Deref, DerefMut, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tachometer_catalogue::raft::{Direction, NodeState, Outcome, Rpc, RpcError};
use tachometer_engine::{Operation, Registry, Stamp};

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

/// What a node does while it has no leader.
#[cfg(feature = "raft-base")]
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Leaderless {
    /// Its election is still an ordinary one.
    Electing,
    /// Its election has failed, and it keeps asking for votes.
    Campaigning,
    /// Its election has failed, and it cannot campaign because it is no voter.
    Waiting,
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

// Section: the role and the membership, and the elections and changes that they imply.

/// What a node does in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// The node leads.
    Leader,
    /// The node follows the leader with this ID.
    Follower(u64),
    /// The node knows no leader.
    Leaderless,
    /// The node knows no leader, and tests whether it could win an election.
    PreCandidate,
    /// The node asks for votes.
    Candidate,
}

/// The node's role and its group's membership, as the loop has last reported them.
struct ClusterState {
    id: u64,
    /// The term and the role, once they are reported.
    role: Option<(u64, Role)>,
    /// `None` until the membership is reported.
    roles: Option<Roles<u64>>,
    voter_sets: Vec<BTreeSet<u64>>,
    accepts_proposals: bool,
    /// After how many ticks without a response a peer is down, if ticks decide that.
    peer_timeout: Option<u64>,
    /// Whether the loop has run without the probe's calls, and has not reported a tick yet.
    is_bypassed: bool,
    /// Whether the next tick has to call [`Node::publish_cluster_state`].
    is_stale: bool,
}

impl ClusterState {
    pub fn new(id: u64) -> ClusterState {
        let (role, roles, voter_sets, peer_timeout) = Default::default();
        ClusterState {
            id,
            role,
            roles,
            voter_sets,
            accepts_proposals: true,
            peer_timeout,
            is_bypassed: false,
            is_stale: false,
        }
    }

    pub fn lists(&self, id: u64) -> bool {
        self.roles.as_ref().is_some_and(|roles| roles.contains_key(&id))
    }

    fn leader(&self) -> Option<u64> {
        match self.role? {
            (_, Role::Leader) => Some(self.id),
            (_, Role::Follower(leader)) => Some(leader),
            _ => None,
        }
    }
}

impl Node {
    /// Reports the node's term, or its view or ballot, and its role. This is cheap if neither has
    /// changed, so it can be called in every turn. The probe's first term is not counted as a
    /// change.
    #[inline]
    pub fn set_role(&mut self, term: u64, role: Role) {
        if self.cluster.role != Some((term, role)) {
            self.change_role(term, role);
        }
    }

    #[cold]
    fn change_role(&mut self, term: u64, role: Role) {
        if role == Role::Leader {
            self.now();
            self.timeline.prepare_to_lead();
        }
        (self.cluster.role, self.is_leader) = (Some((term, role)), role == Role::Leader);
        self.update_peers();
        self.with_state(|state| {
            self.count_election(term, role);
            let words = &self.timeline.words;
            if self.entries.unappended_since.is_some() {
                words.log_end.set(self.log.appended_end.max(self.entries.committed_end));
            }
            words.inherited_end.set(words.log_end.get());
            words.is_idle.store(false, Relaxed);
            self.update_status(state);
        });
        // Stop timing the writes of an earlier leadership, because another leader may replace their
        // entries.
        self.entries.abandon_writes();
    }

    fn count_election(&self, term: u64, role: Role) {
        let (replica, cluster) = (&self.shared.replica, &self.cluster);
        if !replica.knows_a_term() {
            replica.restore_term(term, None);
        }
        // Count a campaign for a sole voter too, which wins before it can be seen as a candidate.
        let is_sole_voter = cluster.voter_sets == [BTreeSet::from([cluster.id])];
        if role == Role::Candidate || self.is_leader && is_sole_voter {
            replica.on_candidate(term);
        }
        if let Some(leader) = cluster.leader() {
            replica.on_leader(term, &leader, self.is_leader);
        } else if role != Role::Candidate {
            replica.on_leaderless();
        }
    }

    /// Reports the members of the group, this node among them. `voters` has one set, or two during
    /// a joint change: first the outgoing, then the incoming. Each call after the first counts the
    /// changes.
    pub fn set_members(&mut self, voters: &[&[u64]], learners: &[u64]) {
        let before = self.cluster.roles.take();
        self.restore_members(voters, learners);
        if let (Some(before), Some(after)) = (&before, &self.cluster.roles) {
            count_changes(&self.timeline.series().raft, before, after);
        }
    }

    /// Like [`set_members`](Self::set_members), but counts no change. Use it while the node replays
    /// its log after a restart.
    pub fn restore_members(&mut self, voters: &[&[u64]], learners: &[u64]) {
        let sets = voters.iter().filter(|ids| !ids.is_empty());
        self.cluster.voter_sets = sets.map(|ids| ids.iter().copied().collect()).collect();
        let voters = self.cluster.voter_sets.iter().flatten().map(|id| (*id, true));
        self.cluster.roles = Some(learners.iter().map(|id| (*id, false)).chain(voters).collect());
        self.publish_cluster_state();
    }

    /// Reports whether the node accepts proposals if it leads, which is the default. A leader that
    /// refuses them, such as one that hands over or has been removed, does not serve.
    #[inline]
    pub fn set_accepting(&mut self, accepts_proposals: bool) {
        if std::mem::replace(&mut self.cluster.accepts_proposals, accepts_proposals)
            != accepts_proposals
        {
            self.publish_cluster_state();
        }
    }

    /// Sets the number of ticks without a response after which a leader considers a peer down. By
    /// default, a peer is down once it has left a request unanswered for 3 s.
    ///
    /// This declares that the loop reports each response with [`answered`](Self::answered).
    pub fn set_peer_timeout(&mut self, ticks: u64) {
        self.knows_responses = true;
        self.cluster.peer_timeout = Some(ticks);
        self.publish_cluster_state();
    }

    /// Reports that the loop has run without the probe's calls. The responses of its peers may have
    /// been missed too, so no peer counts as down until the loop reports a tick.
    #[cfg(feature = "raft-base")]
    pub(crate) fn bypassed(&mut self) {
        if !std::mem::replace(&mut self.cluster.is_bypassed, true) {
            self.publish_cluster_state();
        }
    }

    /// Reports what the node does until it has a leader.
    ///
    /// An ordinary election excuses the lack of a quorum only for one of many groups. With a single
    /// group, the whole service is down during the election.
    #[cfg(feature = "raft-base")]
    pub(crate) fn set_leaderless(&mut self, state: Leaderless) {
        let replica = &self.shared.replica;
        if !replica.registration.is_row() {
            return;
        }
        self.with_state(|_| replica.condition.set_electing(state == Leaderless::Electing));
        let since = (state == Leaderless::Campaigning).then(now);
        self.timeline.summarize(|summary| summary.campaigning_since = since);
        self.timeline.on_changed();
    }

    /// Reports a former member `id`: one that has just been removed or, if `has_campaigned`, one
    /// that asks for votes although it is no member.
    ///
    /// This matters only in `Groups`, where a node pages if it expects more groups than leaders
    /// serve for it. So for this many `ticks`, the leader still counts its group as served for
    /// `id`. If the leader is among the `unasked`, the members that `id` does not know, a follower
    /// counts it instead.
    #[cfg(feature = "raft-base")]
    #[cold]
    pub(crate) fn note_former_member(
        &mut self,
        id: u64,
        has_campaigned: bool,
        unasked: &[u64],
        ticks: u64,
    ) {
        use crate::series::summary::FormerMember;
        if !self.shared.replica.registration.is_row() {
            return;
        }
        let (name, now) = (Arc::<str>::from(id.to_string()), now());
        let expires_at = now + self.time.tick_length() * ticks;
        self.timeline.summarize(|summary| {
            let all = &mut summary.former_members;
            all.retain(|other| other.expires_at > now);
            let earlier = all.iter().position(|other| other.name == name).map(|at| all.remove(at));
            let requests =
                earlier.map_or(0, |it| it.requests).saturating_add(has_campaigned.into());
            let unasked = unasked.iter().map(|id| id.to_string().into()).collect();
            // At the limit, forget the oldest former member. It then counts as unserved and pages,
            // so the limit hides no outage.
            if all.len() == MAX_UNLISTED {
                all.remove(0);
            }
            all.push(FormerMember { name, requests, unasked, expires_at });
        });
        self.timeline.on_changed();
    }

    /// Runs `change` on the probe's state, unless a newer node has started.
    fn with_state(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.shared.state.lock();
        if self.timeline.words.starts.load(Relaxed) == self.number {
            self.shared.wake(&mut state);
            change(&mut state);
        }
    }

    /// Updates the peers and the gauges. A quorum can be lost and found between two snapshots, so
    /// this does not wait for the collector.
    #[cold]
    fn publish_cluster_state(&mut self) {
        self.update_peers();
        self.with_state(|state| self.update_status(state));
    }

    fn update_peers(&mut self) {
        let cluster = &mut self.cluster;
        cluster.is_bypassed &= self.time.ticks() == 0;
        cluster.is_stale = cluster.is_bypassed;
        let (id, leader) = (cluster.id, cluster.leader());
        let roles = cluster.roles.clone().unwrap_or_default();
        self.peers.retain(|peer| roles.contains_key(&peer.id) || Some(peer.id) == leader);
        for (&member, &is_voter) in roles.iter().filter(|(member, _)| **member != id) {
            let position =
                self.peers.iter().position(|peer| peer.id == member).unwrap_or_else(|| {
                    self.peers.push(PeerState::new(&self.shared.replica, member));
                    self.peers.len() - 1
                });
            self.peers[position].link.is_voter.store(is_voter, Relaxed);
        }
    }

    fn update_status(&self, state: &mut State) {
        let cluster = &self.cluster;
        let (id, leader) = (cluster.id, cluster.leader());
        let roles = cluster.roles.clone().unwrap_or_default();
        // Leave the status alone until the loop has reported a role, so that the node does not look
        // as if it had lost its leader.
        if let (Some(running), Some((term, role))) = (&mut state.running, cluster.role) {
            let status = &mut running.status;
            status.state = match role {
                Role::Leader => NodeState::Leader,
                Role::PreCandidate | Role::Candidate => NodeState::Candidate,
                _ if roles.get(&id) == Some(&false) => NodeState::Learner,
                _ => NodeState::Follower,
            };
            let followers = roles.keys().filter(|member| **member != id);
            status.replication = self.is_leader.then(|| followers.map(|it| (*it, None)).collect());
            (status.term, status.leader, status.roles) = (term, leader, roles);
            status.voter_sets.clone_from(&cluster.voter_sets);
            status.accepts_proposals = cluster.accepts_proposals;
            running.counts_ticks = cluster.peer_timeout.is_some() && !cluster.is_bypassed;
        }
        self.shared.update(state);
    }
}

// Section: requests to peers, and their responses.

/// A request that was sent to a peer. Created by [`Node::sent`].
#[derive(Clone, Copy, Debug)]
pub struct Request {
    rpc: Rpc,
    /// Zero if the request is not timed.
    sent_at: Instant,
}

impl Request {
    /// Returns a request that is counted but not timed, such as one that a response may not belong
    /// to.
    #[inline]
    pub fn untimed(rpc: Rpc) -> Request {
        Request { rpc, sent_at: Instant::ZERO }
    }
}

struct PeerState {
    id: u64,
    link: Arc<Link>,
    /// The node's tick count at the peer's last response.
    answered_tick: u64,
    /// Keeps the series registered.
    member: Arc<Member>,
}

impl PeerState {
    pub fn new(replica: &Replica<u64>, id: u64) -> PeerState {
        let member = replica.peer(&id);
        let link = member.as_peer().link.clone();
        link.is_late.store(true, Relaxed);
        PeerState { id, link, answered_tick: 0, member }
    }
}

impl Node {
    #[inline(always)]
    fn peer(&self, id: u64) -> Option<&PeerState> {
        self.peers.iter().find(|peer| peer.id == id)
    }

    /// Reports a request that `peer` must answer, with `bytes` of entries. A heartbeat is an
    /// [`Rpc::AppendEntries`]. The peer is silent from now until it answers. Peers that are not
    /// [members](Self::set_members) are ignored, here and in the other calls.
    ///
    /// No peer is judged without [`set_members`](Self::set_members) and
    /// [`set_role`](Self::set_role), or before the first [`answered`](Self::answered) or
    /// [`set_peer_timeout`](Self::set_peer_timeout).
    #[inline(always)]
    pub fn sent(&mut self, peer: u64, rpc: Rpc, bytes: u64) -> Request {
        let sent_at = self.now();
        if let Some(link) = self.peer(peer).map(|peer| &*peer.link) {
            if rpc == Rpc::AppendEntries {
                link.count(Traffic::Sent, 1);
                link.count(Traffic::SentBytes, bytes);
            }
            // An application that never reports a response must not make its peers look silent.
            if self.knows_responses {
                link.on_request(self.time.running(sent_at));
            }
        }
        Request { rpc, sent_at }
    }

    /// Reports a response of `peer`, which shows that it is up. With the `request` that it belongs
    /// to, that request is also counted as successful, and timed.
    #[inline(always)]
    pub fn answered(&mut self, peer: u64, request: Option<Request>) {
        self.on_response(peer, request, 0);
    }

    /// Like [`answered`](Self::answered) and [`matched`](Self::matched) together.
    #[inline(always)]
    pub fn accepted(&mut self, peer: u64, request: Option<Request>, index: u64) {
        self.timeline.words.knows_progress.store(true, Relaxed);
        self.on_response(peer, request, index);
    }

    #[inline(always)]
    fn on_response(&mut self, peer: u64, request: Option<Request>, index: u64) {
        let now = self.now();
        self.on_event();
        self.knows_responses = true;
        let Some(peer) = self.peers.iter_mut().find(|it| it.id == peer) else { return };
        let link = &*peer.link;
        link.on_acknowledged(index, || now);
        link.on_response(self.time.running(now));
        if link.is_late.load(Relaxed) {
            link.is_late.store(false, Relaxed);
            self.cluster.is_stale = true;
        }
        peer.answered_tick = self.time.ticks();
        let Some(Request { rpc, sent_at }) = request else { return };
        if rpc != Rpc::AppendEntries || self.time.has_stalled_since(sent_at) {
            return count_rare_response(
                &self.shared.replica,
                peer,
                Request { rpc, sent_at },
                &self.time,
            );
        }
        let duration_ns = (now - sent_at).ns();
        link.count(Traffic::Succeeded, 1);
        link.on_round_trip(duration_ns);
        self.timeline.sampling.record(Kind::RoundTrip, duration_ns, 1, now);
    }

    /// Reports that a request to `peer` has failed.
    pub fn failed(&mut self, peer: u64, rpc: Rpc, error: RpcError) {
        if let Some(peer) = self.peer(peer) {
            peer.member.as_peer().series().peer().requests(rpc).failed(error);
            self.timeline.sampling.on_trouble();
        }
    }

    /// Reports that `peer` has confirmed the leader's entries up to `index`.
    pub fn matched(&mut self, peer: u64, index: u64) {
        self.timeline.words.knows_progress.store(true, Relaxed);
        if self.peer(peer).is_some_and(|peer| index > peer.link.acknowledged()) {
            let now = self.now();
            self.peer(peer).into_iter().for_each(|peer| peer.link.on_acknowledged(index, || now));
        }
    }

    /// Reports entries or a heartbeat from `leader`, which need not be a known member yet. Of the
    /// senders that are not, only the latest 16 keep their series.
    #[inline(always)]
    pub fn received(&mut self, leader: u64) {
        self.on_event();
        match self.peer(leader) {
            Some(peer) => peer.link.count(Traffic::Received, 1),
            None => self.add_sender(leader),
        }
    }

    #[cold]
    fn add_sender(&mut self, id: u64) {
        if id != self.cluster.id {
            // At the limit, forget the earlier senders now. The next tick would do that, but a loop
            // need not tick.
            if self.peers.iter().filter(|peer| !self.cluster.lists(peer.id)).count() >= MAX_UNLISTED
            {
                self.publish_cluster_state();
            }
            let peer = PeerState::new(&self.shared.replica, id);
            peer.link.count(Traffic::Received, 1);
            self.peers.push(peer);
            // Wake the collector. While the group is idle, it looks only at the peers that it
            // already knows.
            self.with_state(|_| ());
            self.cluster.is_stale = true;
        }
    }

    /// Marks the peers that have not answered for too many ticks. Returns `true` if there are new
    /// ones.
    fn find_late_peers(&self) -> bool {
        let Some(timeout) = self.cluster.peer_timeout else { return false };
        let late = self.peers.iter().filter(|peer| {
            self.time.ticks() - peer.answered_tick > timeout && !peer.link.is_late.load(Relaxed)
        });
        late.map(|peer| peer.link.is_late.store(true, Relaxed)).count() > 0
    }
}

/// Counts the response to a vote, to an untimed request, or to a request that was open while the
/// loop was stalled. Its duration is not used as the link's round trip, because what is left after
/// subtracting a stall says nothing about the link.
#[cold]
#[inline(never)]
fn count_rare_response(
    replica: &Replica<u64>,
    peer: &PeerState,
    Request { rpc, sent_at }: Request,
    time: &LoopTime,
) {
    match rpc {
        Rpc::AppendEntries => peer.link.count(Traffic::Succeeded, 1),
        _ => peer.member.as_peer().series().peer().requests(rpc).ok.inc(),
    }
    if sent_at != Instant::ZERO {
        replica.series().raft.rpc_duration.at(rpc).record(time.unstalled_since(sent_at).ns());
    }
}

// Section: the log, with its appends, its snapshots and its purges.

/// How often a tick moves the times of the recent appends into the append history. Until then they
/// are in ring buffers, which cover only a second.
const KEEP_INTERVAL_NS: u64 = 500 * MS;

#[derive(Default)]
#[repr(C)]
struct Log {
    /// The index after the last entry that has been passed to the log, or 0 before the log is
    /// known.
    appended_end: u64,
    appends: Queue<Append>,
    /// The ID, the last index and the operation of each snapshot that is being installed.
    installs: VecDeque<(u64, u64, Operation<'static>)>,
    /// The last index that is being applied while the loop appends and applies in one step
    /// ([`Blocker::LogOrApply`]).
    applying_too: u64,
    first_index: u64,
    /// The values of `appended_end` and of the clock when the append times were last saved.
    kept: (u64, Instant),
}

struct Append {
    /// The application's ID of a background append, and otherwise `u64::MAX`.
    id: u64,
    last_index: u64,
    started: Instant,
    is_timed: bool,
    mark: Option<AppendNumber>,
}

impl Node {
    /// Reports the entries in the log, and the last one that is `durable`. Call it at the start,
    /// and after a purge. Appends up to `durable` that are still in progress end without being
    /// timed.
    #[inline]
    pub fn set_log(&mut self, entries: Range<u64>, durable: u64) {
        self.timeline.words.log_end.set(entries.end);
        if entries.start != self.log.first_index || self.log.appended_end == 0 {
            self.move_log_start(&entries);
        }
        self.timeline.words.durable.set(durable);
        self.cut_inherited(entries.end);
        let installs = &mut self.log.installs;
        // If an entry after a snapshot is durable, then so is the snapshot.
        if !installs.is_empty() && entries.start <= durable {
            installs.clear();
        }
        while self.log.appends.front().is_some_and(|append| append.last_index <= durable) {
            self.log.appends.remove_front();
            self.publish_appends();
        }
    }

    #[cold]
    fn move_log_start(&mut self, entries: &Range<u64>) {
        let (replica, purged) = (&self.shared.replica, entries.start.saturating_sub(1));
        if self.log.appended_end == 0 {
            self.log.appended_end = entries.end.max(1);
            self.timeline.words.inherited_end.set(entries.end);
            replica.append_history.lock().start_with_entries(entries.clone(), Stamp::now());
            self.count_commits_after(entries.end.saturating_sub(1));
        } else if entries.start > self.log.first_index.max(1) {
            replica.append_history.lock().purge(purged);
            replica.series().raft.log_compactions.inc();
        }
        self.set_first_index(entries.start);
    }

    fn set_first_index(&mut self, first_index: u64) {
        self.log.first_index = first_index;
        let purged = first_index.saturating_sub(1);
        // A snapshot covers the purged entries, even if the application has not reported it.
        let registration = &self.shared.replica.registration;
        let reported = if registration.is_row() {
            self.timeline.summarize(|summary| summary.snapshot_index)
        } else {
            registration.series.raft.snapshot_index.value() as u64
        };
        self.timeline.binding.set_snapshot_index(reported.max(purged));
        self.with_state(|state| {
            state.running.iter_mut().for_each(|running| running.status.purged_index = purged);
        });
    }

    fn keep_append_times(&mut self, now: Instant) {
        let Log { appended_end, kept, .. } = &mut self.log;
        if kept.0 != *appended_end && now.abs_diff(kept.1).ns() >= KEEP_INTERVAL_NS {
            *kept = (*appended_end, now);
            drop(self.shared.replica.append_history.lock());
        }
    }

    /// Reports that the loop begins to write the entries at `indexes` to its log, and that they
    /// have `bytes` in all, or 0 if that is unknown. They replace any entries from their first
    /// index on.
    ///
    /// If one sync writes the entries of many groups, call this on each of their nodes before the
    /// write. After the sync, call [`append_ended`](Self::append_ended) on all of them before you
    /// apply anything.
    #[inline]
    pub fn append_began(&mut self, indexes: Range<u64>, bytes: u64) {
        if let Some(now) = self.push_append(indexes, bytes) {
            self.publish_appends();
            if self.is_leader {
                self.timeline.log.start(now);
            }
            self.block(Blocker::Log, now);
        }
    }

    /// Reports that the loop begins to append the entries at `indexes` and to apply those at
    /// `committed`, without showing when it does which. End it with
    /// [`append_ended`](Self::append_ended) and [`apply_ended`](Self::apply_ended).
    ///
    /// Up to 50 ms, the time counts for both. A longer time is blamed on neither.
    pub fn append_and_apply_began(
        &mut self,
        indexes: Range<u64>,
        bytes: u64,
        committed: Range<u64>,
    ) {
        if committed.is_empty() {
            return self.append_began(indexes, bytes);
        }
        let Some(now) = self.push_append(indexes, bytes) else {
            return self.apply_began(committed);
        };
        self.count_batch(&committed);
        self.log.applying_too = committed.end - 1;
        self.timeline.turn.set(1, Some(now));
        self.block(Blocker::LogOrApply, now);
    }

    #[inline(never)]
    fn leave_log_or_apply(&mut self) {
        let (since, now) = (self.time.blocked_since(), self.now());
        let duration_ns = (now - since).ns();
        if duration_ns < STALL_NS {
            self.timeline.log.add(now - since);
            self.push_apply(self.log.applying_too, since, now);
        } else {
            self.time.count_block_as_delay(&self.timeline.watchdog);
            self.timeline.sampling.on_trouble();
            self.log.appends.back_mut().into_iter().for_each(|it| it.is_timed = false);
            self.timeline.sampling.note(Kind::Append, duration_ns, 1);
            let series = self.timeline.series();
            let (metrics, group) = (&series.condition, tachometer_engine::group());
            group.add(&metrics.append_or_apply, 1);
            group.add(&metrics.append_or_apply_time, duration_ns);
        }
        self.timeline.turn.set(0, None);
        self.publish_appends();
        self.unblock();
    }

    /// Adds an append to the log and to the queue. Returns its start, or `None` if it is empty.
    #[inline(always)]
    fn push_append(&mut self, indexes: Range<u64>, bytes: u64) -> Option<Instant> {
        if indexes.is_empty() {
            return None;
        }
        if self.time.blocker() != Blocker::None {
            self.resume();
        }
        let (started, last_index) = (self.now(), indexes.end - 1);
        let began = self.entries.unappended_since.take().unwrap_or(started);
        self.extend_log(&indexes, bytes, began);
        let (log, timeline) = (&mut self.log, &*self.timeline);
        let mut mark = None;
        if self.is_leader {
            mark = mark_append(&mut self.entries.log, timeline, indexes, began, started);
        }
        if log.appends.len() < MAX_QUEUED {
            log.appends.push_back(Append {
                id: u64::MAX,
                last_index,
                started,
                is_timed: true,
                mark,
            });
        } else {
            timeline.recorder.dropped_timings.inc();
        }
        Some(started)
    }

    #[inline(always)]
    fn extend_log(&mut self, indexes: &Range<u64>, bytes: u64, at: Instant) {
        if indexes.start != self.log.appended_end {
            self.cut_log(indexes.start);
        }
        self.log.appended_end = indexes.end;
        self.timeline.words.log_end.set(indexes.end);
        let history = &self.shared.replica.append_history;
        history.append(indexes.start, indexes.end - indexes.start, bytes, at.stamp());
    }

    #[inline]
    fn cut_inherited(&self, end: u64) {
        let inherited_end = &self.timeline.words.inherited_end;
        inherited_end.set(inherited_end.get().min(end));
    }

    #[cold]
    fn cut_log(&mut self, end: u64) {
        self.cut_inherited(end);
        self.count_commits_after(end.saturating_sub(1));
        self.shared.replica.append_history.lock().truncate(end);
    }

    /// Reports that the loop begins to install a snapshot, which replaces the log and is followed
    /// by the entries at `indexes`. Those may be none, but `indexes` starts after the snapshot's
    /// last index. It ends like an append, and may take much longer before it counts as stalled.
    #[cold]
    pub fn install_began(&mut self, indexes: Range<u64>, bytes: u64) {
        self.resume();
        let (now, shared) = (self.now(), self.shared.clone());
        let empty = indexes.start..indexes.start;
        shared.replica.append_history.lock().start_with_entries(empty, now.stamp());
        self.log.appended_end = indexes.start;
        self.timeline.words.log_end.set(indexes.start);
        self.set_first_index(indexes.start);
        if !indexes.is_empty() {
            self.extend_log(&indexes, bytes, now);
        }
        let install = shared.replica.operations.tracker(SNAPSHOT_INSTALL).start().into_owned();
        if self.log.installs.len() < MAX_QUEUED {
            self.log.installs.push_back((u64::MAX, indexes.end.saturating_sub(1), install));
        }
        self.timeline.on_changed();
        self.block(Blocker::Log, now);
    }

    /// Reports that the loop goes on, while the append that it has begun continues in the
    /// background. End it with [`appends_ended`](Self::appends_ended) and this `id`, which must
    /// rise.
    #[inline]
    pub fn append_continues(&mut self, id: u64) {
        if matches!(self.time.blocker(), Blocker::Log | Blocker::LogOrApply) {
            self.resume();
        }
        if let Some(append) = self.log.appends.back_mut().filter(|it| it.id == u64::MAX) {
            append.id = id;
            append.mark.into_iter().for_each(|mark| self.timeline.on_flush_started(mark));
        }
        if let Some(install) = self.log.installs.back_mut().filter(|it| it.0 == u64::MAX) {
            install.0 = id;
        }
    }

    /// Reports that all entries so far are durable.
    #[inline(always)]
    pub fn append_ended(&mut self) {
        self.appends_ended(u64::MAX);
    }

    /// Reports that the background appends up to the one with this `id` are durable.
    #[inline(always)]
    pub fn appends_ended(&mut self, id: u64) {
        if !self.log.appends.is_empty()
            || self.time.blocker() == Blocker::Log
            || !self.log.installs.is_empty()
        {
            self.end_appends(id);
        }
    }

    #[inline(never)]
    fn end_appends(&mut self, id: u64) {
        let now = self.now();
        match self.time.blocker() {
            Blocker::Log if id == u64::MAX => self.leave_log(),
            Blocker::LogOrApply if id == u64::MAX => self.leave_log_or_apply(),
            _ => {}
        }
        let timeline = &*self.timeline;
        while let Some(&Append { id: own, last_index, started, is_timed, mark }) =
            self.log.appends.front()
            && own <= id
        {
            self.log.appends.remove_front();
            timeline.words.durable.set(last_index);
            if is_timed {
                let duration_ns = timeline.recorder.on_durable(started, now);
                timeline.sampling.record(Kind::Append, duration_ns, 1, now);
            }
            if let Some(mark) = mark {
                timeline.on_durable(mark, now);
            }
        }
        self.publish_appends();
        if !self.log.installs.is_empty() {
            self.end_installs(id);
        }
    }

    #[cold]
    fn end_installs(&mut self, id: u64) {
        let series = self.timeline.series();
        let (installs, metrics) = (&mut self.log.installs, &series.raft);
        let done = installs.iter().take_while(|(own, ..)| *own <= id).count();
        for (_, last_index, install) in installs.drain(..done) {
            self.timeline.words.durable.set(last_index);
            metrics.snapshot_transfers.at((Direction::Receive, Outcome::Ok)).inc();
            metrics.snapshot_apply_duration.record_duration(install.stop());
        }
    }

    #[inline(always)]
    fn publish_appends(&self) {
        let appends = &self.log.appends;
        self.timeline.log_writes.set(appends.len(), appends.front().map(|append| append.started));
    }
}

/// Records an append in the leader's timeline, from which the stages of writes are computed. This
/// is not inlined, so that a follower's append does not pay for the registers that it needs.
#[inline(never)]
fn mark_append(
    log: &mut LogWriter,
    timeline: &Timeline,
    indexes: Range<u64>,
    began: Instant,
    now: Instant,
) -> Option<AppendNumber> {
    log.on_appended(timeline, indexes, began, timeline.moment(now))
}

// Section: proposing, committing and applying entries.

/// The length of each queue at which further work is no longer timed on its own. It bounds memory
/// even if the application never reports that work as done.
const MAX_QUEUED: usize = 16_384;

/// Proposals that are this close together are timed as one.
const PROPOSAL_RESOLUTION_NS: u64 = 10_000;

#[derive(Default)]
#[repr(C)]
struct Entries {
    /// The commit index plus one, or 0 before it is reported.
    committed_end: u64,
    applied: u64,
    /// The last index and the start of each apply in progress.
    applies: Queue<(u64, Instant)>,
    /// The proposals that are not applied yet.
    proposals: VecDeque<Proposal>,
    /// The time of the oldest proposal that has not been appended yet.
    unappended_since: Option<Instant>,
    log: LogWriter,
}

struct Proposal {
    indexes: Range<u64>,
    arrived: Instant,
    /// The time of the proposal, and the total time that the log had been busy by then.
    at: Instant,
    log: Span,
}

impl Entries {
    pub fn abandon_writes(&mut self) {
        self.log.forget_from(0);
        (self.proposals, self.unappended_since) = Default::default();
    }
}

impl Node {
    /// On the probe's first start, leaves the entries up to `index` out of the count of commits.
    #[cold]
    fn count_commits_after(&self, index: u64) {
        self.with_state(|state| _ = state.counted_commit.get_or_insert(index));
    }

    /// Reports that the leader has accepted a proposal for each of `indexes`, whose requests had
    /// already `waited`. Each is timed as a write until it is applied, but not counted. To count
    /// writes, and to see those that fail, use [`Probe::writes`](crate::consensus::Probe::writes).
    #[inline(always)]
    pub fn proposed(&mut self, indexes: Range<u64>, waited: Duration) {
        let at = self.now();
        self.on_event();
        if indexes.end > self.log.appended_end {
            // Extend the log's end at once. If the loop stops now, no append will show that a write
            // is waiting.
            self.timeline.words.log_end.set(indexes.end);
            self.entries.unappended_since.get_or_insert(at);
        }
        if self.timeline.has_clients() || indexes.is_empty() {
            return;
        }
        let (arrived, proposals) = (at.before(waited), &mut self.entries.proposals);
        let is_full = proposals.len() == MAX_QUEUED;
        let is_close = |last: &Proposal| {
            last.indexes.end == indexes.start
                && arrived.abs_diff(last.arrived).ns() < PROPOSAL_RESOLUTION_NS
        };
        match proposals.back_mut() {
            Some(last) if is_close(last) => last.indexes.end = indexes.end,
            Some(last) if is_full => {
                last.indexes.end = indexes.end;
                self.timeline.recorder.dropped_timings.inc();
            }
            _ => proposals.push_back(Proposal {
                indexes,
                arrived,
                at,
                log: self.timeline.log.read(at),
            }),
        }
    }

    /// Reports the commit index. This is cheap if it has not risen.
    #[inline(always)]
    pub fn committed(&mut self, index: u64) {
        if index >= self.entries.committed_end && index != UNKNOWN {
            if std::mem::replace(&mut self.entries.committed_end, index + 1) == 0 {
                self.count_commits_after(index);
            }
            self.timeline.words.committed.set(index);
            if self.entries.log.awaits(index) {
                self.time_commit(index);
            }
        }
    }

    #[inline(never)]
    fn time_commit(&mut self, index: u64) {
        let now = self.now();
        let record = |latency_ns, entries| {
            self.timeline.sampling.record(Kind::Commit, latency_ns, entries, now)
        };
        if let Some(wait) = self.entries.log.on_committed(&self.timeline, index, now, record) {
            charge_quorum_wait(self.peers.iter().map(|peer| &*peer.link), wait);
        }
    }

    /// Reports that the loop begins to apply the entries at `indexes`, or passes them to another
    /// thread that does.
    #[inline]
    pub fn apply_began(&mut self, indexes: Range<u64>) {
        if indexes.is_empty() {
            return;
        }
        if matches!(self.time.blocker(), Blocker::Log | Blocker::LogOrApply) {
            self.resume();
        }
        let now = self.now();
        self.count_batch(&indexes);
        self.push_apply(indexes.end - 1, now, now);
        if self.time.blocker() == Blocker::None {
            self.block(Blocker::Apply, now);
        }
    }

    /// Records the size of a committed batch. Only the leader does, so that each batch is counted
    /// once in the cluster.
    #[inline(always)]
    fn count_batch(&self, indexes: &Range<u64>) {
        if self.is_leader {
            let size = indexes.end - indexes.start;
            self.timeline.sampling.record(Kind::Batch, size, 1, self.time.now());
        }
    }

    #[inline(always)]
    fn push_apply(&mut self, last_index: u64, started: Instant, now: Instant) {
        // If the apply ends at the index that is already recorded, such as 0, lower that.
        // `apply_ended` would otherwise ignore the end as a repeated report.
        if last_index == self.entries.applied {
            self.entries.applied = last_index.wrapping_sub(1);
        }
        if self.entries.applies.len() < MAX_QUEUED {
            self.entries.applies.push_back((last_index, started));
            self.publish_applies(now);
        } else {
            self.timeline.recorder.dropped_timings.inc();
        }
    }

    #[inline(always)]
    fn publish_applies(&self, now: Instant) {
        let oldest = self.entries.applies.front().map(|(_, started)| *started);
        self.timeline.applies.set(self.entries.applies.len(), oldest);
        match oldest {
            Some(_) if self.is_leader => self.timeline.machine.start(now),
            Some(_) => {}
            None => self.timeline.machine.stop(|| now),
        }
    }

    /// Reports that the entries up to `index` are applied. This is cheap if that is not new.
    #[inline(always)]
    pub fn apply_ended(&mut self, index: u64) {
        if index != self.entries.applied {
            self.end_applies(index, true);
        }
    }

    /// Reports the last applied index without timing anything, as at the start. Applies and writes
    /// up to it that are still in progress end.
    #[inline(always)]
    pub fn set_applied(&mut self, index: u64) {
        if index != self.entries.applied {
            self.end_applies(index, false);
        }
    }

    #[inline(never)]
    fn end_applies(&mut self, index: u64, is_timed: bool) {
        if self.time.blocker() == Blocker::LogOrApply {
            self.leave_log_or_apply();
        }
        let now = self.now();
        let first = std::mem::replace(&mut self.entries.applied, index).saturating_add(1);
        self.timeline.words.applied.set(index);
        while let Some(&(last_index, started)) = self.entries.applies.front()
            && last_index <= index
        {
            self.entries.applies.remove_front();
            if is_timed {
                self.timeline.sampling.record(Kind::Apply, (now - started).ns(), 1, now);
            }
        }
        self.publish_applies(now);
        if self.time.blocker() == Blocker::Apply {
            self.time.count_block_as_delay(&self.timeline.watchdog);
            if self.entries.applies.is_empty() {
                self.unblock()
            } else {
                self.block(Blocker::Apply, now)
            }
        }
        if self.timeline.has_led() {
            let indexes = first..index.saturating_add(1);
            if is_timed && self.timeline.sampling.is_enabled() {
                self.end_writes::<true>(indexes, now, true);
            } else {
                self.end_writes::<false>(indexes, now, is_timed);
            }
        }
    }

    /// Ends the proposals up to the end of `indexes`, which have just been applied.
    #[inline(never)]
    fn end_writes<const IS_SAMPLED: bool>(
        &mut self,
        indexes: Range<u64>,
        now: Instant,
        is_timed: bool,
    ) {
        let (timeline, proposals, applied_end) =
            (&*self.timeline, &mut self.entries.proposals, indexes.end);
        let mut parts = timeline.on_applied(indexes, now);
        if proposals.front().is_none_or(|proposal| proposal.indexes.start >= applied_end) {
            return;
        }
        let (recorder, mut part_end, mut part) = (&timeline.recorder, 0, Timing::default());
        let mut recording = recorder.record(&timeline.sampling);
        while let Some(Proposal { indexes, arrived, at, log }) = proposals.front_mut()
            && indexes.start < applied_end
        {
            let applied = indexes.end.min(applied_end) - indexes.start;
            if IS_SAMPLED
                && timeline.sampling.skip(Kind::Write, (now - *arrived).ns(), applied, now)
            {
                indexes.start += applied;
                if indexes.is_empty() {
                    proposals.pop_front();
                }
                continue;
            }
            while part_end <= indexes.start {
                let next = parts.as_mut().and_then(Iterator::next);
                (part_end, part) =
                    next.map_or((applied_end, Timing::default()), |(it, part)| (it.end, part));
            }
            let end = indexes.end.min(part_end);
            if is_timed {
                // If too many batches were pending, the timeline has not recorded this entry's
                // append and commit, and its stages are unknown.
                let timing = part.proposed(*at, *log).unwrap_or_else(|| Timing::unknown(*at, now));
                let timing = recorder.since(*arrived, timing);
                if !IS_SAMPLED || timing.must_record(&timeline.sampling, end - indexes.start, now) {
                    recording.add(&timing, end - indexes.start);
                }
                recorder.list(&timing, end - 1);
            }
            indexes.start = end;
            if indexes.is_empty() {
                proposals.pop_front();
            }
        }
    }
}
