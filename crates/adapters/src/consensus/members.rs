//! The metrics of each member of the group, from the first contact until it leaves the membership.

use super::member::Member;
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_catalogue::raft::{ConfigChange, RaftMetrics};
use tachometer_engine::adapter::wall_time;
use tachometer_support::sync::RwLock;

/// A list, because a group has few members and every request looks one up.
pub(crate) struct Members<Id>(RwLock<Vec<(Id, Arc<Member>)>>);

impl<Id> Default for Members<Id> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<Id: Clone + PartialEq + ToString> Members<Id> {
    /// Calls `f` with the member `id`, which is registered if it is new.
    pub fn with<T>(&self, metrics: &RaftMetrics, id: &Id, f: impl FnOnce(&Arc<Member>) -> T) -> T {
        let has_id = |(known, _): &(Id, _)| known == id;
        let members = self.0.read();
        if let Some((_, member)) = members.iter().find(|one| has_id(one)) {
            return f(member);
        }
        drop(members);
        let mut members = self.0.write();
        let at = members.iter().position(has_id).unwrap_or_else(|| {
            members.push((id.clone(), Arc::new(Member::new(metrics, &id.to_string()))));
            members.len() - 1
        });
        f(&members[at].1)
    }

    /// Returns all members.
    pub fn all(&self) -> Vec<(Id, Arc<Member>)> {
        self.0.read().clone()
    }

    /// Sets the time of each follower's last response. Called before each snapshot, because it also
    /// advances while the node is idle.
    pub fn publish_last_responses(&self) {
        let (now, members) = (wall_time(), self.0.read());
        let peers = members.iter().filter_map(|(_, member)| member.peer.get());
        for peer in peers {
            peer.publish_last_response(now);
        }
    }

    /// Removes members that have left and have no open connection. A connection can precede the
    /// membership that includes its peer.
    pub fn retain(&self, stays: impl Fn(&Id) -> bool) {
        let has_left = |(id, member): &(_, _)| !stays(id) && Arc::strong_count(member) == 1;
        // Every call reads the map, so it is only locked for writing if needed.
        let members = self.0.read();
        if members.iter().any(has_left) {
            drop(members);
            let mut members = self.0.write();
            members.retain(|one| !has_left(one));
        }
    }
}

/// The members of a group, and whether each votes.
pub(crate) type Roles<Id> = BTreeMap<Id, bool>;

/// Counts the members that joined or were promoted, and those that left or were demoted.
pub(crate) fn count_changes<Id: Ord>(metrics: &RaftMetrics, before: &Roles<Id>, after: &Roles<Id>) {
    // No role is less than a learner's, which is less than a voter's.
    let raised = |from: &Roles<Id>, to: &Roles<Id>| {
        to.iter().filter(|(id, votes)| from.get(id) < Some(votes)).count() as u64
    };
    metrics.config_changes.at(ConfigChange::AddNode).add(raised(before, after));
    metrics.config_changes.at(ConfigChange::RemoveNode).add(raised(after, before));
}
