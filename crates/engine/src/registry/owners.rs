//! Who has registered what, so that a component's scope can be unregistered while its replacement,
//! which has the same labels, lives on.
//!
//! Each call of [`Registry::scope`](super::Registry::scope) makes an [`Owner`], which the clones of
//! that scope share. An owner claims what is registered through it or its nested scopes, whether
//! that is new or not. The claims last until it is unregistered or dropped. Owners with equal
//! labels are *peers*, and unregistering a scope ends everything that has its labels, except what a
//! peer claims.
//!
//! A scope that has never registered anything spares nothing, because it can only have been made
//! to name the labels. A dropped scope claims nothing, because nobody could release its claims.
//!
//! Claims are read and written only under the registry's lock.

use super::registration::Registration;
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::sync::reentrancy::lock;
use tachometer_model::layout::Labels;
use tachometer_support::sorted_map::SortedMap;

/// The number of dead entries that a collection may have beyond one for each live entry.
const SPARE_ENTRIES: usize = 8;

/// The identity of one scope and its clones.
#[derive(Debug)]
pub(super) struct Owner {
    labels: Labels,
    /// The scope that this one was made from, which has fewer labels.
    parent: Option<Arc<Owner>>,
    /// `None` until something is registered.
    claims: Mutex<Option<WeakSet<Registration>>>,
}

impl Owner {
    pub(super) fn new(labels: Labels, parent: Option<Arc<Owner>>) -> Arc<Owner> {
        Arc::new(Owner { labels, parent, claims: Mutex::new(None) })
    }

    pub(super) fn has_registered(&self) -> bool {
        lock(&self.claims).is_some()
    }

    pub(super) fn has_claimed(&self, registration: &Arc<Registration>) -> bool {
        lock(&self.claims).as_ref().is_some_and(|claims| claims.contains(registration))
    }
}

/// Returns `owner` and the scopes that it is nested in.
fn lineage(owner: &Arc<Owner>) -> impl Iterator<Item = &Arc<Owner>> {
    std::iter::successors(Some(owner), |owner| owner.parent.as_ref())
}

fn is_within(owner: &Arc<Owner>, outer: &Arc<Owner>) -> bool {
    lineage(owner).any(|other| Arc::ptr_eq(other, outer))
}

/// Releases the claims of `owner` and its nested scopes, also those that outer scopes have through
/// it, and returns its peers. `all` are the owners of the contents that have its labels.
pub(super) fn release<'a>(
    owner: &Arc<Owner>,
    all: impl Iterator<Item = &'a mut Owners>,
) -> Vec<Arc<Owner>> {
    if let Some(claims) = &*lock(&owner.claims) {
        for outer in lineage(owner).skip(1) {
            lock(&outer.claims).get_or_insert_default().subtract(claims);
        }
    }
    let mut peers = WeakSet::new();
    let stays = |other: &Weak<Owner>| other.upgrade().is_some_and(|it| !is_within(&it, owner));
    for owners in all {
        for other in owners.all.iter() {
            if is_within(&other, owner) {
                *lock(&other.claims) = Some(WeakSet::new());
            } else if other.labels == owner.labels {
                peers.insert(&other);
            }
        }
        owners.of_attached.by_address.retain(|_, (other, _)| stays(other));
        for of_collector in owners.of_collectors.values_mut() {
            if of_collector.iter().any(|other| std::ptr::eq(other.as_ptr(), Arc::as_ptr(owner))) {
                of_collector.clear();
            }
        }
    }
    Vec::from_iter(peers.iter())
}

/// The owners of the [contents](super::contents::ScopeContents) that have one set of labels.
#[derive(Debug, Default)]
pub(super) struct Owners {
    all: WeakSet<Owner>,
    /// Those that use an [attached](super::attached) value.
    of_attached: WeakSet<Owner>,
    /// The owners of each collector whose ID is below `next_collector`.
    of_collectors: SortedMap<u64, Vec<Weak<Owner>>>,
    next_collector: u64,
    /// The lineage of the scope that used the contents last. It owns the remaining collectors.
    latest: Vec<Weak<Owner>>,
}

impl Owners {
    /// Records that `owner` is about to add to the contents, which have these `collectors` so far.
    pub(super) fn enter(&mut self, owner: Option<&Arc<Owner>>, collectors: &SortedMap<u64, ()>) {
        self.assign_collectors(collectors);
        self.latest.clear();
        for owner in owner.into_iter().flat_map(lineage) {
            lock(&owner.claims).get_or_insert_default();
            self.all.insert(owner);
            self.latest.push(Arc::downgrade(owner));
        }
    }

    /// Gives the collectors that were added since [`Owners::enter`] to the scope that entered.
    pub(super) fn assign_collectors(&mut self, collectors: &SortedMap<u64, ()>) {
        let first = self.next_collector;
        for (&id, _) in collectors.starting_at(&first) {
            self.next_collector = id + 1;
            if !self.latest.is_empty() {
                self.of_collectors.insert(id, self.latest.clone());
            }
        }
        if self.of_collectors.len() > 2 * collectors.len() + SPARE_ENTRIES {
            self.of_collectors.retain(|id, _| collectors.contains_key(id));
        }
    }

    pub(super) fn claim(&mut self, owner: Option<&Arc<Owner>>, registration: &Arc<Registration>) {
        for owner in owner.into_iter().flat_map(lineage) {
            lock(&owner.claims).get_or_insert_default().insert(registration);
            self.all.insert(owner);
        }
    }

    pub(super) fn claim_attached(&mut self, owner: Option<&Arc<Owner>>) {
        for owner in owner.into_iter().flat_map(lineage) {
            self.of_attached.insert(owner);
        }
    }

    pub(super) fn uses_attached(&self, owner: &Arc<Owner>) -> bool {
        self.of_attached.contains(owner)
    }

    pub(super) fn has_collector(&self, owner: &Arc<Owner>, id: u64) -> bool {
        let is_owner = |other: &Weak<Owner>| std::ptr::eq(other.as_ptr(), Arc::as_ptr(owner));
        self.of_collectors.get(&id).is_some_and(|owners| owners.iter().any(is_owner))
    }
}

/// A set that does not keep its members alive, and drops the dead ones whenever it has doubled.
#[derive(Debug)]
struct WeakSet<T> {
    /// Each member, and how often it was inserted. A weak reference keeps its address from being
    /// reused.
    by_address: SortedMap<usize, (Weak<T>, u64)>,
    len_after_pruning: usize,
}

impl<T> Default for WeakSet<T> {
    fn default() -> Self {
        WeakSet::new()
    }
}

impl<T> WeakSet<T> {
    fn new() -> Self {
        WeakSet { by_address: SortedMap::new(), len_after_pruning: 0 }
    }

    fn contains(&self, member: &Arc<T>) -> bool {
        self.by_address.contains_key(&Arc::as_ptr(member).addr())
    }

    fn insert(&mut self, member: &Arc<T>) {
        let address = Arc::as_ptr(member).addr();
        self.by_address.get_or_insert_with(address, || (Arc::downgrade(member), 0)).1 += 1;
        if self.by_address.len() > 2 * self.len_after_pruning + SPARE_ENTRIES {
            self.by_address.retain(|_, (member, _)| member.strong_count() > 0);
            self.len_after_pruning = self.by_address.len();
        }
    }

    /// Takes back the insertions that `other` has too.
    fn subtract(&mut self, other: &WeakSet<T>) {
        for (address, (_, insertions)) in other.by_address.iter() {
            let Some((_, count)) = self.by_address.get_mut(address) else { continue };
            *count = count.saturating_sub(*insertions);
            if *count == 0 {
                self.by_address.remove(address);
            }
        }
    }

    fn iter(&self) -> impl Iterator<Item = Arc<T>> {
        self.by_address.values().filter_map(|(member, _)| member.upgrade())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Engine, ManualClock, Registry};

    #[test]
    fn an_outer_scope_keeps_no_claim_of_an_unregistered_inner_one() {
        let registry = Registry::new();
        let clock = ManualClock::at(std::time::Duration::ZERO);
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let [(old, old_shard, _old_reads), (new, _new_shard, _new_reads)] = [(); 2].map(|()| {
            let node = registry.scope([("node", "1")]).unwrap();
            let shard = node.scope([("shard", "1")]).unwrap();
            let reads = shard.counter("reads_total", "Reads.").unwrap();
            (node, shard, reads)
        });
        let is_exported = || {
            engine.refresh();
            engine.refresh().counter("reads_total").is_ok()
        };
        old_shard.unregister();
        assert!(is_exported());
        new.unregister();
        assert!(!is_exported());
        drop(old);
    }

    #[test]
    fn dead_members_do_not_accumulate() {
        let (mut set, kept) = (WeakSet::new(), Arc::new(0));
        set.insert(&kept);
        for number in 1..1_000 {
            set.insert(&Arc::new(number));
            assert!(set.by_address.len() <= 4 + SPARE_ENTRIES);
        }
        assert_eq!(Vec::from_iter(set.iter()), [kept]);
    }
}
