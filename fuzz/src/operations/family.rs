//! A model of a family with dynamic labels, following the documented rules. A *member* is the
//! family's series for one set of label values.
//!
//! A member is added on its first lookup, if the family has capacity. The member is idle while its
//! value is unchanged between snapshots and no handle to it exists. A member that has been idle for
//! `expire_after` is marked as expiring. It is removed after the next snapshot, unless a lookup
//! clears the mark first.

use super::metrics::FamilySpec;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The label values of a member.
type Labels = Vec<&'static str>;

#[derive(Debug)]
pub struct FamilyModel {
    /// The maximum number of members.
    limit: usize,
    expire_after: Option<Duration>,
    members: BTreeMap<Labels, Member>,
    /// The series that were registered directly, not through the family. They never expire, because
    /// their handles are never dropped.
    registered_individually: BTreeSet<Labels>,
}

#[derive(Debug, Default)]
struct Member {
    /// The number of handles to the member.
    handles: usize,
    /// The number of lookups, which is the only sign that a gauge is in use.
    lookups: u64,
    /// The member's value in the last snapshot or, for a gauge, its number of lookups at that time.
    last_activity: u64,
    /// When a snapshot last found the member active, or `None` before the first snapshot.
    active_at: Option<Duration>,
    is_expiring: bool,
}

/// The series that a lookup resolves to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookup {
    Member,
    /// The series that all new label values share once the family is full.
    Overflow,
}

impl FamilyModel {
    pub fn new(spec: &FamilySpec) -> Self {
        let FamilySpec { limit, expire_after, .. } = *spec;
        FamilyModel {
            limit,
            expire_after,
            members: BTreeMap::new(),
            registered_individually: BTreeSet::new(),
        }
    }

    /// Looks up the series for `values`, and adds it if there is capacity.
    pub fn look_up(&mut self, values: &Labels) -> Lookup {
        if let Some(member) = self.members.get_mut(values) {
            member.is_expiring = false;
            return Lookup::Member;
        }
        if self.members.len() >= self.limit {
            return Lookup::Overflow;
        }
        self.members.insert(values.clone(), Member::default());
        Lookup::Member
    }

    /// Registers the series for `values` individually.
    pub fn register(&mut self, values: Labels) {
        self.registered_individually.insert(values);
    }

    /// Counts a lookup of the member, which must exist.
    pub fn count_lookup(&mut self, values: &Labels) {
        self.members.get_mut(values).expect("the member was just looked up").lookups += 1;
    }

    /// Counts a new handle to the member, which keeps the member from expiring.
    pub fn add_handle(&mut self, values: &Labels) {
        self.members.get_mut(values).expect("the member was just looked up").handles += 1;
    }

    /// Counts a dropped handle to the member.
    pub fn remove_handle(&mut self, values: &Labels) {
        self.members.get_mut(values).expect("a member with a handle exists").handles -= 1;
    }

    /// Updates the members after a snapshot at `now`, and returns those that expired. `activity`
    /// returns a member's value in the snapshot, or `None` for a gauge.
    pub fn expire(
        &mut self,
        now: Duration,
        activity: impl Fn(&Labels) -> Option<u64>,
    ) -> Vec<Labels> {
        let Some(expire_after) = self.expire_after else { return Vec::new() };
        // Use at least 1 ns, as the engine does. The engine reserves zero to mean "not set".
        let now = now.max(Duration::from_nanos(1));
        let mut expired = Vec::new();
        for (values, member) in &mut self.members {
            let current_activity = activity(values).unwrap_or(member.lookups);
            let has_handle = member.handles > 0 || self.registered_individually.contains(values);
            match member.active_at {
                Some(active_at) if current_activity == member.last_activity && !has_handle => {
                    if member.is_expiring {
                        expired.push(values.clone());
                    } else if now.saturating_sub(active_at) >= expire_after {
                        member.is_expiring = true;
                    }
                }
                _ => {
                    *member = Member {
                        last_activity: current_activity,
                        active_at: Some(now),
                        is_expiring: false,
                        ..*member
                    }
                }
            }
        }
        self.members.retain(|values, _| !expired.contains(values));
        expired
    }
}
