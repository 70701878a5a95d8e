//! Keeps the series of each member of a Raft group registered, from the first contact with the
//! member until the member leaves the group.

use super::NO_LEADER;
use super::leader::publish_no_followers;
use super::member::{Member, Peer};
use super::timeline::{MIN_QUORUM_WAIT_NS, QuorumWait};
use arc_swap::ArcSwap;
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_catalogue::raft::{ConfigChange, NodeState, RaftMetrics};
use tachometer_engine::Stamp;
use tachometer_engine::adapter::wall_time;
use tachometer_support::sync::Mutex;

/// The known members of this node's Raft group.
pub(crate) struct Members<Id> {
    /// Searched linearly, because a group has few members. Reading it takes no lock.
    list: ArcSwap<Vec<(Id, Arc<Member>)>>,
    /// Held while `list` is replaced.
    changing: Mutex<()>,
}

impl<Id> Default for Members<Id> {
    fn default() -> Self {
        Self { list: ArcSwap::default(), changing: Mutex::default() }
    }
}

impl<Id: Clone + PartialEq + ToString> Members<Id> {
    /// Returns the member `id`, and registers its series if it is new.
    pub fn get_or_register(&self, metrics: &RaftMetrics, id: &Id) -> Arc<Member> {
        let _changing = self.changing.lock();
        let list = self.list.load();
        if let Some((_, member)) = list.iter().find(|(other, _)| other == id) {
            return member.clone();
        }
        let member = Arc::new(Member::new(metrics, &id.to_string()));
        self.list.store(Arc::new([&list[..], &[(id.clone(), member.clone())]].concat()));
        member
    }

    /// Counts an append-entries request from `sender`.
    #[inline]
    pub fn count_append_from(&self, metrics: &RaftMetrics, sender: &Id) {
        let list = self.list.load();
        match list.iter().find(|(id, _)| id == sender).and_then(|(_, member)| member.peer.get()) {
            Some(peer) => peer.metrics.append_entries_received.inc(),
            None => self.count_first_append_from(metrics, sender),
        }
    }

    #[cold]
    fn count_first_append_from(&self, metrics: &RaftMetrics, id: &Id) {
        self.get_or_register(metrics, id).peer(metrics, id).metrics.append_entries_received.inc();
    }

    /// Returns all members.
    pub fn all(&self) -> Vec<(Id, Arc<Member>)> {
        self.list.load().to_vec()
    }

    /// Calls `f` with each member that this node has had contact with.
    pub fn for_each_peer(&self, f: impl Fn(&Peer)) {
        for peer in self.list.load().iter().filter_map(|(_, member)| member.peer.get()) {
            f(peer);
        }
    }

    /// Charges the wait for the commit of `index` to the follower whose acknowledgement completed
    /// the quorum.
    #[cold]
    pub fn charge_quorum_wait(&self, index: u64, QuorumWait { since, duration_ns }: QuorumWait) {
        let members = self.list.load();
        let peers = members.iter().filter_map(|(_, member)| member.peer.get());
        let voters = peers.filter(|peer| peer.is_voter());
        let needed = voters.clone().count().div_ceil(2);
        let acks = voters.filter_map(|peer| Some((peer.link.acknowledged_at(index)?, peer)));
        let is_needed = |(at, _): &(Stamp, &Peer)| {
            acks.clone().filter(|(other, _)| other < at).count() < needed
        };
        // The commit can be much later than the acknowledgement, if the leader itself was busy.
        if let Some((at, peer)) = acks.clone().filter(is_needed).max_by_key(|(at, _)| *at)
            && at.ns_since(since) >= MIN_QUORUM_WAIT_NS
        {
            peer.link.add_quorum_wait(at.ns_since(since).min(duration_ns));
        }
    }

    /// Sets the gauges of a node that is not running.
    pub fn publish_stopped(&self, metrics: &RaftMetrics) {
        metrics.running.set(0.0);
        metrics.current_leader.set(NO_LEADER);
        let members = self.all();
        for (_, member) in &members {
            member.publish(NodeState::None);
        }
        publish_no_followers(metrics, members.iter().filter_map(|(_, member)| member.peer.get()));
        // These gauges are normally set by a callback before each metrics snapshot. Set them now,
        // because the callback stops if the adapter is dropped before the next snapshot.
        self.publish_last_responses();
    }

    /// Sets the time of each follower's last response. Called before each metrics snapshot.
    ///
    /// The exported time is the current time minus the time spent waiting for the follower. An idle
    /// leader sends no requests and so is not waiting. Its exported times therefore advance even
    /// without new responses.
    pub fn publish_last_responses(&self) {
        let now = wall_time();
        self.for_each_peer(|peer| peer.publish_last_response(now));
    }

    /// Removes each node for which `is_member` returns `false`, unless there is an open connection
    /// to that node. Such a node may be about to join, because a connection can be opened before
    /// the node appears in the membership.
    pub fn retain(&self, is_member: impl Fn(&Id) -> bool) {
        // An open connection holds a clone of the `Arc`, so a count of 1 means no connection.
        let has_left = |(id, member): &(_, _)| !is_member(id) && Arc::strong_count(member) == 1;
        let _changing = self.changing.lock();
        let list = self.list.load();
        if list.iter().any(has_left) {
            self.list
                .store(Arc::new(list.iter().filter(|entry| !has_left(entry)).cloned().collect()));
        }
    }
}

/// Maps each member of a group to `true` if it is a voter, or to `false` if it is a learner.
pub(crate) type Roles<Id> = BTreeMap<Id, bool>;

/// Counts the members that joined or were promoted, and those that left or were demoted.
pub(crate) fn count_changes<Id: Ord>(metrics: &RaftMetrics, before: &Roles<Id>, after: &Roles<Id>) {
    // Roles compare as absent (`None`) < learner (`Some(false)`) < voter (`Some(true)`), so joining
    // is a promotion too. Swapping the arguments counts the demotions.
    let count_promotions = |from: &Roles<Id>, to: &Roles<Id>| {
        to.iter().filter(|(id, is_voter)| from.get(id) < Some(is_voter)).count() as u64
    };
    metrics.config_changes.at(ConfigChange::AddNode).add(count_promotions(before, after));
    metrics.config_changes.at(ConfigChange::RemoveNode).add(count_promotions(after, before));
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_catalogue::raft::RaftConditionMetrics;
    use tachometer_engine::{Engine, ManualClock, Registry};

    #[test]
    fn a_commit_is_charged_to_the_follower_that_completed_its_quorum() {
        test_support::run_isolated(|| {
            let (registry, clock) = (Registry::new(), ManualClock::at(std::time::Duration::ZERO));
            let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
            let metrics = RaftMetrics::register(&registry).unwrap();
            let condition = RaftConditionMetrics::register(&registry).unwrap();
            let members = Members::default();
            clock.drive_timers(|| {
                let since = Stamp::now();
                // Five voters and the learner 6, whose acknowledgements arrive 10 ms apart.
                for id in [6, 4, 2, 5, 3] {
                    let member = members.get_or_register(&metrics, &id);
                    let peer = member.peer(&metrics, &id);
                    peer.set_voter(id != 6);
                    clock.advance(std::time::Duration::from_millis(10));
                    peer.link.on_acknowledged(7, Stamp::now());
                }
                members
                    .charge_quorum_wait(7, QuorumWait { since, duration_ns: since.elapsed_ns() });
                for (id, member) in members.all() {
                    member.peer.get().unwrap().link.publish(&condition, &id.to_string(), true);
                }
            });
            let snapshot = engine.refresh();
            let waits = ["2", "3", "4", "5", "6"].map(|id| {
                snapshot
                    .counter_with("raft_quorum_wait_seconds_total", &[("follower", id)])
                    .unwrap()
            });
            assert_eq!(waits, [30_000_000, 0, 0, 0, 0]);
        });
    }

    #[test]
    fn requests_are_counted_by_sender_until_the_sender_is_removed() {
        let (registry, clock) = (Registry::new(), ManualClock::at(std::time::Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let (metrics, members) = (RaftMetrics::register(&registry).unwrap(), Members::default());
        let received = |peer| {
            // A series takes several snapshots to expire.
            for _ in 0..3 {
                engine.refresh();
            }
            let snapshot = engine.refresh();
            snapshot.counter_with("raft_append_entries_received_total", &[("peer", peer)]).ok()
        };
        for sender in [2, 2, 3, 2] {
            members.count_append_from(&metrics, &sender);
        }
        assert_eq!([received("2"), received("3")], [Some(3), Some(1)]);
        members.retain(|id| *id != 2);
        assert_eq!([received("2"), received("3")], [None, Some(1)]);
        members.count_append_from(&metrics, &2);
        assert_eq!(received("2"), Some(1));
    }
}
