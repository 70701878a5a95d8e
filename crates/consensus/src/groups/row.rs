//! One group's row in its node's table of groups. The table is *scanned* before each metrics
//! snapshot. The row holds what the last scan saw of the group's probe, and derives the group's
//! conditions from that.
//!
//! With many groups, a scan's cost is its cache misses. So a row points directly to the few words
//! that can change without any work: the watchdog of the loop, and the links. All else comes from
//! the probe's own collectors.

use super::group::Group;
use super::nodes::{NodeNumber, Nodes};
use super::outcomes::{RecentOutcomes, ScanInterval};
use super::replica_state::{LONG_WAIT, ReplicaState};
use super::totals::ScanTotals;
use super::trouble::{self, Class, Condition, Conditions, Subject};
use crate::primitives::arrivals::Arrivals;
use crate::primitives::watchdog::Expectation;
use crate::recording::link::Link;
use crate::recording::member::Membership;
use crate::recording::symptoms::Symptoms;
use crate::time::{Instant, STALL_LIMIT, Span, now};
use crate::timeline::Timeline;
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::{NodeState, rows};
use tachometer_catalogue::thresholds::Latencies;
use tachometer_engine::adapter::prefetch;
use tachometer_support::sync::Mutex;

/// A replica counts as unserved once it has had no serving leader for this long. If it had series
/// of its own, it would page by then.
const UNSERVED_AFTER: Duration = Duration::from_millis(3_500);
/// A group flaps after this many changes of its leader, each within `FLAPPING_GAP` of the next.
const FLAPPING_CHANGES: u32 = 3;
const FLAPPING_GAP: Duration = Duration::from_secs(100);
/// A group that has series of its own as an example of a trouble keeps that place until another
/// group's trouble is this many times as severe.
const HYSTERESIS: f32 = 1.5;

/// The time, the limits and the totals that all rows share during one scan of the table of groups.
pub(super) struct Scan<'a> {
    now: Instant,
    interval: ScanInterval,
    limits: Latencies,
    long_wait: Span,
    stall: Span,
    lag: Span,
    nodes: &'a Mutex<Nodes>,
    pub totals: ScanTotals,
}

impl Scan<'_> {
    pub fn new(now: Instant, elapsed: Span, limits: Latencies, nodes: &Mutex<Nodes>) -> Scan<'_> {
        Scan {
            now,
            interval: ScanInterval::of(elapsed.duration().as_secs_f32()),
            limits,
            long_wait: Span::of(LONG_WAIT),
            stall: Span::of(STALL_LIMIT),
            lag: Span::of(Duration::from_secs_f64(limits.lag)),
            nodes,
            totals: ScanTotals::default(),
        }
    }
}

pub(super) struct Row {
    pub group: Arc<Group>,
    /// A hash of the group's name, which is the same on every node.
    hash: u64,
    timeline: Arc<Timeline>,
    symptoms: Arc<Symptoms>,
    pub conditions: Conditions,
    /// A digest of the probe's progress before its collectors last ran.
    progress: Option<u64>,
    state: ReplicaState,
    peers: Vec<PeerRow>,
    /// The members that are not in `peers`, because the replica has no link to them. A follower of
    /// openraft has a link only to its leader.
    unlinked: Vec<NodeNumber>,
    /// The nodes that were removed from the group, but may still expect it to serve them. This is
    /// empty unless the replica leads, or stands in for a leader that those nodes do not know.
    former_members: Vec<FormerMemberRow>,
    outcomes: Option<Box<RecentOutcomes>>,
    /// The number of recent changes of the leader, and the time of the last.
    changes: (u32, Instant),
    /// Since when the replica has lacked service, or [`Instant::NEVER`].
    unserved_since: Instant,
}

struct PeerRow {
    link: Arc<Link>,
    node: NodeNumber,
    membership: Membership,
    is_silent: bool,
    /// The sum of the link's traffic when it was last counted.
    traffic: u64,
    /// The append time of the oldest entry that the follower lacks, or [`Instant::NEVER`].
    behind_since: Instant,
}

/// A node whose replica was removed from the group, and may not know it. That node still expects
/// the group to be served, and finds no quorum. To keep that from paging, the leader goes on
/// counting it, like a member that does not respond.
struct FormerMemberRow {
    node: NodeNumber,
    /// How often it has asked for a vote.
    requests: u32,
    expires_at: Instant,
}

impl Row {
    pub fn new(group: &Arc<Group>, hash: u64) -> Row {
        Row {
            group: group.clone(),
            hash,
            timeline: group.timeline.clone(),
            symptoms: group.symptoms.clone(),
            conditions: Conditions::default(),
            progress: None,
            state: ReplicaState::default(),
            peers: Vec::new(),
            unlinked: Vec::new(),
            former_members: Vec::new(),
            outcomes: None,
            unserved_since: Instant::NEVER,
            changes: (0, Instant::ZERO),
        }
    }

    /// Prefetches what the row points to.
    #[inline]
    pub fn prefetch(&self) {
        self.timeline.prefetch_progress();
        prefetch::value(&self.symptoms.changes);
        prefetch::slice(&self.peers);
    }

    /// Prefetches what its peers point to.
    #[inline]
    pub fn prefetch_links(&self) {
        for peer in &self.peers {
            peer.link.prefetch();
        }
    }

    /// Brings the row and the group's counters up to date, and adds it to the totals. Returns
    /// `false` instead if the replica has left its group, and its probe is gone.
    #[inline]
    pub fn scan(&mut self, scan: &mut Scan<'_>) -> bool {
        let arrivals = self.symptoms.arrivals.each_ref().map(Arrivals::take);
        let has_clients = arrivals.iter().any(|count| *count > 0);
        let has_changed = self.symptoms.changes.take() > 0;
        let progress = self.read_progress();
        let silence = self.loop_silence(scan);
        let mut hears_quorum = self.read_links(scan);

        // The collectors are the expensive part of a scan, so they run only if they may find
        // something new. `progress` is `None` while work is in progress, whose age keeps growing.
        let has_worked = progress.is_none() || progress != self.progress;
        let has_news = has_changed || has_clients || has_worked;
        let mut commits = 0;
        if has_news || self.changes_with_time() || self.may_have_recovered(hears_quorum, silence) {
            self.progress = progress;
            commits = self.examine(scan);
            if self.state.is_gone {
                return false;
            }
            // The count of open requests may miss those that arrived during this snapshot. The next
            // scan must look again, because a request that hangs brings no further news.
            self.state.is_settled &= !has_clients;
            hears_quorum = self.read_links(scan);
        }

        let has_bad_outcomes = self.symptoms.bad_outcomes.take() > 0;
        let has_load = has_clients || commits > 0;
        // Update existing counts even if there is nothing to add, so that they decay.
        if has_bad_outcomes || has_load || self.outcomes.is_some() {
            let outcomes = self.outcomes.get_or_insert_default();
            let symptoms = has_bad_outcomes.then_some(&*self.symptoms);
            let is_leader = self.state.conditions.has(Condition::Leading);
            outcomes.add(scan.interval, arrivals, commits, symptoms, is_leader);
            if !has_load && outcomes.has_faded() {
                self.outcomes = None;
            }
        }
        if !self.former_members.is_empty() {
            self.former_members.retain(|former| former.expires_at > scan.now);
        }
        self.conditions = self.classify(silence, hears_quorum, scan);
        if self.conditions.lacks_service() {
            self.unserved_since = self.unserved_since.min(scan.now);
            let is_long = (scan.now - self.unserved_since).duration() > UNSERVED_AFTER;
            self.conditions.set(Condition::Unserved, is_long);
        } else {
            self.unserved_since = Instant::NEVER;
        }
        self.count(&mut scan.totals);
        true
    }

    /// Whether the collectors have to run even if the probe has done nothing. A replica that is not
    /// settled may have waits that grow, and only the collectors set the gauges of a promoted
    /// group.
    #[inline]
    fn changes_with_time(&self) -> bool {
        !self.state.is_settled || self.conditions.has(Condition::Promoted)
    }

    /// Whether a leader that did not serve has a quorum and a running loop again. Such a recovery
    /// changes no index, so the probe's progress does not show it.
    #[inline]
    fn may_have_recovered(&self, hears_quorum: bool, silence: Option<Expectation>) -> bool {
        let last = self.state.conditions;
        let was_not_serving = last.has(Condition::Leading) && !last.has(Condition::Serving);
        let is_loop_stalled = silence == Some(Expectation::Ticks);
        was_not_serving && hears_quorum && !is_loop_stalled
    }

    #[inline]
    fn read_progress(&self) -> Option<u64> {
        let mut progress = self.timeline.progress()?;
        for peer in &self.peers {
            progress = progress.wrapping_add(peer.link.acknowledged());
        }
        Some(progress)
    }

    /// If the loop has not run for over `STALL_LIMIT`, and is not declared idle, returns whether it
    /// was expected to tick meanwhile.
    #[inline]
    fn loop_silence(&self, scan: &Scan<'_>) -> Option<Expectation> {
        let watchdog = &self.timeline.watchdog;
        if scan.now - watchdog.seen_at() <= scan.stall || self.timeline.words.is_idle() {
            return None;
        }
        let silence = watchdog.silence(scan.now)?;
        (silence.duration > STALL_LIMIT).then_some(silence.expectation)
    }

    /// Publishes the traffic of each link, and marks the silent followers. Returns `false` if too
    /// many are silent for a quorum.
    #[inline]
    fn read_links(&mut self, scan: &Scan<'_>) -> bool {
        let is_leader = self.state.conditions.has(Condition::Leading);
        let running = self.timeline.watchdog.running(scan.now);
        let mut is_any_silent = false;
        for peer in &mut self.peers {
            let traffic = peer.link.traffic();
            let sum = traffic.into_iter().fold(0, u64::wrapping_add);
            if std::mem::replace(&mut peer.traffic, sum) != sum {
                peer.link.publish_traffic(traffic);
            }
            peer.is_silent = is_leader
                && peer.membership.is_listed()
                && peer.link.silent_for(running) > scan.long_wait;
            is_any_silent |= peer.is_silent;
        }
        !is_any_silent || (0..Membership::VOTER_SETS).all(|set| self.hears_majority_of(set))
    }

    #[inline]
    fn hears_majority_of(&self, set: usize) -> bool {
        let mut voters = u32::from(self.state.membership.votes_in(set));
        let mut silent = 0;
        for peer in self.peers.iter().filter(|peer| peer.membership.votes_in(set)) {
            voters += 1;
            silent += u32::from(peer.is_silent);
        }
        // The second set is empty outside a joint change, and then needs no majority.
        silent == 0 || 2 * silent < voters
    }

    /// Runs the probe's collectors, and copies what they found into the row. Returns the number of
    /// new commits.
    #[inline(never)]
    fn examine(&mut self, scan: &Scan<'_>) -> u64 {
        self.timeline.sampling.expect(&scan.limits);
        self.group.collect();
        // Read the members before the summary. A node stops before its members are dropped, so the
        // list is complete if the summary still shows the node running.
        let members = self.timeline.binding.members();
        let summary = self.timeline.summarize(|summary| summary.clone());
        let nodes = &mut *scan.nodes.lock();
        let before =
            std::mem::replace(&mut self.state, ReplicaState::new(&summary, nodes, scan.now));
        // Run the collectors again in the next scan in two cases. A polled replica does not report
        // its changes, so only they see those. And only they record the operations that sampled
        // timing has skipped.
        self.state.is_settled &= !self.group.is_polled && !self.timeline.sampling.is_skipping();
        if summary.refuses_proposals && self.state.conditions.has(Condition::Leading) {
            let since =
                *self.state.refusing_since.insert(before.refusing_since.unwrap_or(scan.now));
            if scan.now - since > scan.long_wait {
                self.state.conditions.set(Condition::CommitsStalled, true);
            }
        }

        if self.state.is_stopped_member {
            // Keep the last known members of a stopped replica. The probe drops its members, but
            // the group still has them.
            self.state.membership = before.membership;
            for peer in self.peers.iter().filter(|peer| peer.membership.is_listed()) {
                self.unlinked.push(peer.node);
            }
        } else {
            self.unlinked.clear();
        }
        self.peers.clear();
        self.peers.reserve_exact(members.len().saturating_sub(1));
        for member in &members {
            let node = nodes.number(&member.name);
            self.unlinked.retain(|other| *other != node);
            if Some(node) == self.state.node {
                self.state.membership = member.membership();
            } else if let Some(peer) = member.peer.get() {
                self.peers.push(PeerRow {
                    link: peer.link.clone(),
                    node,
                    membership: member.membership(),
                    is_silent: false,
                    traffic: 0,
                    behind_since: peer.behind_since().map_or(Instant::NEVER, Instant::of),
                });
            } else if member.membership().is_listed() {
                self.unlinked.push(node);
            }
        }

        self.former_members.clear();
        for former in &summary.former_members {
            let has_returned =
                members.iter().any(|it| it.name == former.name && it.membership().is_listed());
            let is_current = former.expires_at > scan.now && !has_returned;
            let stands_in = summary.is_running
                && summary.leader().is_some_and(|it| former.unasked.contains(it));
            if is_current && (self.state.conditions.has(Condition::Leading) || stands_in) {
                self.former_members.push(FormerMemberRow {
                    node: nodes.number(&former.name),
                    requests: former.requests,
                    expires_at: former.expires_at,
                });
            }
        }

        let changes = summary.leader_changes.wrapping_sub(before.leader_changes);
        if changes > 0 {
            self.changes = (self.recent_changes(scan.now).saturating_add(changes), scan.now);
        }
        summary.committed.zip(before.committed).map_or(0, |(new, old)| new.saturating_sub(old))
    }

    fn recent_changes(&self, now: Instant) -> u32 {
        let (count, last_at) = self.changes;
        if (now - last_at).duration() <= FLAPPING_GAP { count } else { 0 }
    }

    /// Returns the group's conditions. For each trouble among them, it also nominates the group as
    /// an example, which may get it series of its own.
    #[inline]
    fn classify(
        &self,
        silence: Option<Expectation>,
        hears_quorum: bool,
        scan: &mut Scan<'_>,
    ) -> Conditions {
        use Condition::*;
        let state = &self.state;
        let is_promoted = self.conditions.has(Promoted);
        let lacks_quorum =
            !hears_quorum || state.quorum_lost_at.is_some_and(|at| scan.now - at > scan.long_wait);
        let mut found = state.conditions;
        found.set(Promoted, is_promoted);
        found.set(NoQuorum, lacks_quorum);
        found.set(Serving, found.has(Serving) && hears_quorum && silence.is_none());
        match silence {
            // A stalled append or apply blocks the loop, and is already reported as the trouble.
            Some(Expectation::Ticks) if found.has(LogStalled) || found.has(ApplyStalled) => {}
            Some(Expectation::Ticks) => found.set(LoopStalled, true),
            Some(_) if !found.has_any(Conditions::TROUBLED) => found.set(Idle, true),
            _ => {}
        }

        let mut all = found;
        let mut report = |trouble, subject, severity: f32| {
            all.set(trouble, true);
            // Nominate a replica without a quorum for that trouble alone. Series of its own would
            // page, unless its leader has given the group series too. Both nodes choose the same
            // groups only if they use the rank of this trouble.
            if trouble == NoQuorum || !lacks_quorum {
                let severity = if is_promoted { severity * HYSTERESIS } else { severity };
                // Rank by the float's bits, which for numbers that are not negative have the same
                // order.
                let rank = (Reverse(severity.to_bits()), self.hash);
                scan.totals.offer(Class { trouble, subject }, rank, &self.group);
            }
        };
        let own = if state.is_last_leader { Subject::Leader } else { Subject::Replica };
        if found.has_any(Conditions::TROUBLED) {
            for trouble in [NoQuorum, Failed, LoopStalled, LogStalled, ApplyStalled, CommitsStalled]
            {
                if found.has(trouble) {
                    report(trouble, own, 0.0);
                }
            }
        }
        if let Some(leader) = state.last_leader.filter(|_| lacks_quorum && !state.is_last_leader) {
            report(NoQuorum, Subject::LedBy(leader), 0.0);
        }
        if state.hanging > 0 {
            let share =
                RecentOutcomes::hanging_share(self.outcomes.as_deref(), state.hanging as f32);
            report(Hanging, Subject::Clients, share);
        }
        if let Some(outcomes) = &self.outcomes {
            for (trouble, subject, share) in outcomes.troubles(own) {
                if share > 0.0 {
                    report(trouble, subject, share);
                }
            }
        }
        for peer in &self.peers {
            if peer.is_silent {
                let former = if peer.link.has_responded() { None } else { state.former_leader };
                report(FollowerSilent, Subject::Follower(peer.node, former), 0.0);
            } else if scan.now - peer.behind_since > scan.lag {
                report(FollowerBehind, Subject::Follower(peer.node, None), 0.0);
            }
        }
        for former in &self.former_members {
            // Once a removed member asks for votes, nominate the group for series of its own on the
            // leader. Only those series show that the group is served, and so keep the removed
            // member from paging.
            if former.requests > 0 && found.has(Leading) {
                report(FollowerSilent, Subject::FormerMember(former.node), 0.0);
            }
        }
        if self.changes.0 >= FLAPPING_CHANGES && self.recent_changes(scan.now) > 0 {
            report(Flapping, Subject::Replica, self.changes.0 as f32);
        }
        all
    }

    #[inline]
    fn count(&self, totals: &mut ScanTotals) {
        let Row { state, conditions, .. } = self;
        *totals.with_conditions(*conditions) += 1;
        let Some(node) = state.node else { return };
        // A leader whose loop is silent but not stalled counts as serving, like one that is
        // declared idle.
        let is_idle_leader = conditions.has(Condition::Idle)
            && state.conditions.has(Condition::Serving)
            && !conditions.has(Condition::NoQuorum);
        let served = u32::from(conditions.has(Condition::Serving) || is_idle_leader);
        let is_leader = conditions.has(Condition::Leading);
        let own = totals.node(node);
        own.own += 1;
        own.expected += u32::from(state.needs_leader);
        own.served += served;
        // Leave out a promoted group, which exports these gauges in its own series.
        if !conditions.has(Condition::Promoted) {
            own.led += u32::from(is_leader);
            own.followed += u32::from(!is_leader && state.needs_leader);
            totals.commit_indexes += state.committed.unwrap_or(0) as f64;
        }
        if state.needs_leader && state.membership.is_voter() {
            *totals.with_voters(state.voters as usize) += 1;
        }
        if (state.needs_leader || state.is_stopped_member) && state.membership.is_voter() {
            totals.lower_fewest_voters(state.voters);
        }
        for peer in self.peers.iter().filter(|peer| peer.membership.is_listed()) {
            let counts = totals.node(peer.node);
            counts.listed += 1;
            counts.served += served;
            counts.awaiting += u32::from(peer.is_silent);
        }
        for former in &self.former_members {
            let counts = totals.node(former.node);
            counts.listed += 1;
            // A follower gets here only if it counts the former member in its leader's place. It
            // always counts the group as served, because the leader's own node reports it if the
            // leader does not serve.
            counts.served += if is_leader { served } else { 1 };
            // Count a former member in `raft_groups_awaiting` only from its second request for
            // votes, because only then does it lack a quorum. Many are unregistered after their
            // first, and counting them would cancel out a group that is really lost.
            counts.awaiting += u32::from(former.requests > 1);
        }
        for node in &self.unlinked {
            totals.node(*node).listed += 1;
        }
    }

    /// Marks each node number that the row refers to as in use, so that `nodes` does not free it.
    pub fn keep_nodes(&self, nodes: &mut Nodes) {
        let state = &self.state;
        for node in [state.node, state.last_leader, state.former_leader].into_iter().flatten() {
            nodes.keep(node);
        }
        for former in &self.former_members {
            nodes.keep(former.node);
        }
        for peer in &self.peers {
            nodes.keep(peer.node);
        }
        for node in &self.unlinked {
            nodes.keep(*node);
        }
    }

    /// Returns the row as an operator sees it.
    pub fn describe(&self, labels: &[(String, String)], nodes: &Mutex<Nodes>) -> rows::Row {
        let summary = self.timeline.summarize(|summary| summary.clone());
        let running = self.timeline.watchdog.running(now());
        let mut followers = Vec::new();
        if self.conditions.has(Condition::Leading) {
            for peer in self.peers.iter().filter(|peer| peer.membership.is_listed()) {
                followers.push(rows::Follower {
                    node: nodes.lock().name(peer.node).unwrap_or_default().to_owned(),
                    matched_index: peer.link.acknowledged(),
                    silence: peer.link.silence(running),
                });
            }
        }
        let conditions = trouble::names().enumerate().filter(|(at, _)| self.conditions.has_at(*at));
        rows::Row {
            group: self.group.name.to_string(),
            labels: labels.to_vec(),
            node: summary.node.as_deref().map(str::to_owned),
            role: match summary.state {
                None | Some(NodeState::None) => "none",
                Some(NodeState::Leader) => "leader",
                Some(NodeState::Candidate) => "candidate",
                Some(NodeState::Follower) => "follower",
                Some(NodeState::Learner) => "learner",
            },
            term: summary.term,
            leader: summary.leader().map(|leader| leader.to_string()),
            last_index: summary.last_index,
            commit_index: summary.committed,
            last_applied: summary.last_applied,
            conditions: conditions.map(|(_, name)| name).collect(),
            followers,
        }
    }
}
