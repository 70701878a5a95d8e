//! The metrics of each member of the group, from the first contact until it leaves the membership.

use crate::consensus::member::Member;
use openraft::RaftTypeConfig;
use std::sync::{Arc, PoisonError, RwLock};
use tachometer_catalogue::raft::RaftMetrics;

/// A list, as a group has few members, and every call of a leader looks one up.
pub(super) struct Members<C: RaftTypeConfig>(RwLock<Vec<(C::NodeId, Arc<Member>)>>);

impl<C: RaftTypeConfig> Default for Members<C> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<C: RaftTypeConfig> Members<C> {
    /// Calls `look` with the member `id`, which is registered if it is new.
    pub fn with<T>(
        &self,
        metrics: &RaftMetrics,
        id: &C::NodeId,
        look: impl FnOnce(&Arc<Member>) -> T,
    ) -> T {
        let is_it = |(known, _): &(C::NodeId, _)| known == id;
        let members = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, member)) = members.iter().find(|one| is_it(one)) {
            return look(member);
        }
        drop(members);
        let mut members = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let at = members.iter().position(is_it).unwrap_or_else(|| {
            members.push((id.clone(), Arc::new(Member::new(metrics, &id.to_string()))));
            members.len() - 1
        });
        look(&members[at].1)
    }

    /// All of them.
    pub fn all(&self) -> Vec<(C::NodeId, Arc<Member>)> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Removes members that have left and to whom no connection is open: one may be there before the membership tells of it.
    pub fn retain(&self, stays: impl Fn(&C::NodeId) -> bool) {
        let is_gone = |(id, member): &(_, _)| !stays(id) && Arc::strong_count(member) == 1;
        // Every call reads the map, so it is only locked for writing if needed.
        let members = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if members.iter().any(is_gone) {
            drop(members);
            let mut members = self.0.write().unwrap_or_else(PoisonError::into_inner);
            members.retain(|one| !is_gone(one));
        }
    }
}
