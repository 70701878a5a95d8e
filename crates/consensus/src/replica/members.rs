//! Keeps the series of each member of a Raft group registered, from the first contact with the
//! member until the member leaves the group.

use crate::recording::link::{QuorumWait, charge_quorum_wait};
use crate::recording::member::{Member, Peer};
use crate::timeline::Timeline;
use arc_swap::ArcSwap;
use std::collections::BTreeMap;
use std::sync::{Arc, Once};
use tachometer_catalogue::raft::{ConfigChange, RaftMetrics};

use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_support::sync::Mutex;

/// The most nodes that keep their series although no membership lists them. Beyond this number, the
/// series of the earliest ones end, and a warning is logged.
pub(crate) const MAX_UNLISTED: usize = 16;

/// The known members of this node's Raft group.
pub(crate) struct Members<Id> {
    /// Searched linearly, because a group has few members. Reading it takes no lock.
    list: ArcSwap<Vec<(Id, Arc<Member>)>>,
    /// Held while `list` is replaced.
    changing: Mutex<()>,
    warning: Once,
}

impl<Id> Default for Members<Id> {
    fn default() -> Self {
        Self { list: ArcSwap::default(), changing: Mutex::default(), warning: Once::new() }
    }
}

impl<Id: Clone + PartialEq + ToString> Members<Id> {
    /// Returns the member `id`, and registers its series if it is new.
    pub fn get_or_register(&self, timeline: &Timeline, id: &Id) -> Arc<Member> {
        let _changing = self.changing.lock();
        let list = self.list.load();
        if let Some((_, member)) = list.iter().find(|(other, _)| other == id) {
            return member.clone();
        }
        let member = timeline.binding.add_member(&id.to_string());
        self.list.store(Arc::new([&list[..], &[(id.clone(), member.clone())]].concat()));
        member
    }

    /// Returns the member `id` without locking, if its peer is registered.
    pub fn peer(&self, id: &Id) -> Option<Arc<Member>> {
        self.list
            .load()
            .iter()
            .find(|it| it.0 == *id && it.1.peer.get().is_some())
            .map(|it| it.1.clone())
    }

    /// Returns all members.
    pub fn all(&self) -> Arc<Vec<(Id, Arc<Member>)>> {
        self.list.load_full()
    }

    /// Calls `f` with each member that this node has had contact with.
    pub fn for_each_peer(&self, mut f: impl FnMut(&Peer)) {
        for peer in self.list.load().iter().filter_map(|(_, member)| member.peer.get()) {
            f(peer);
        }
    }

    #[cold]
    pub fn charge_quorum_wait(&self, wait: QuorumWait) {
        let members = self.list.load();
        let peers = members.iter().filter_map(|(_, member)| member.peer.get());
        charge_quorum_wait(peers.map(|peer| &*peer.link), wait);
    }

    /// Removes all but the latest [`MAX_UNLISTED`] nodes other than `own`, like
    /// [`Members::retain`].
    pub fn retain_latest(&self, own: &Id) {
        let mut others = Vec::from_iter(self.list.load().iter().map(|(id, _)| id.clone()));
        others.retain(|id| id != own);
        others.truncate(others.len().saturating_sub(MAX_UNLISTED));
        if !others.is_empty() && self.retain(|id| !others.contains(id)) {
            self.warning.call_once(|| {
                let message = format!(
                    "Raft node {} has heard from over {MAX_UNLISTED} nodes without knowing its group, and \
                     keeps only the series of the latest; report its members and its role",
                    own.to_string()
                );
                log_message(Level::Warn, message);
            });
        }
    }

    /// Removes each node for which `is_member` returns `false`, unless there is an open connection
    /// to that node. Such a node may be about to join, because a connection can be opened before
    /// the node appears in the membership. Returns `true` if a node was removed.
    pub fn retain(&self, is_member: impl Fn(&Id) -> bool) -> bool {
        // An open connection holds a clone of the `Arc`, so a count of 1 means no connection.
        let has_left = |(id, member): &(_, _)| !is_member(id) && Arc::strong_count(member) == 1;
        let _changing = self.changing.lock();
        let list = self.list.load();
        let is_changed = list.iter().any(has_left);
        if is_changed {
            self.list
                .store(Arc::new(list.iter().filter(|entry| !has_left(entry)).cloned().collect()));
        }
        is_changed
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
