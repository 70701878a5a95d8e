//! Tracks the registrations of each scope, so that unregistering a scope or expiring its idle
//! series does not scan other scopes.

use super::dynamic::DynamicFamily;
use super::owners::{self, Owner, Owners};
use super::registration::Registration;
use super::scope::Scope;
use super::sorted_list::{Keyed, SortedList};
use foldhash::fast::FixedState;
use std::any::{Any, TypeId};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hash};
use std::sync::{Arc, Weak};
use tachometer_model::layout::Labels;
use tachometer_support::sorted_map::SortedMap;

/// The values that are [attached](super::attached::attached) to one scope. Each entry is
/// `((type, key), value)`, and the entries are sorted by type and key.
pub(super) type AttachedValues = Vec<((TypeId, String), Arc<dyn Any + Send + Sync>)>;

/// The key of the [loosely attached](super::attached::loosely_attached) values.
pub(super) const LOOSE_KEY: &str = "(loose)";

/// The current registrations of a scope.
#[derive(Debug)]
pub(super) struct ScopeContents {
    pub(super) scope: Arc<Scope>,
    /// The registrations, except for the series in `families`. This list stays empty for the scope
    /// without labels, because that scope cannot be unregistered.
    pub(super) registrations: SortedList<Weak<Registration>>,
    /// The families with dynamic labels.
    pub(super) families: Vec<Arc<DynamicFamily>>,
    /// Keys in the registry's list of collectors.
    pub(super) collectors: SortedMap<u64, ()>,
    pub(super) attached: AttachedValues,
    pub(super) owners: Owners,
}

impl ScopeContents {
    fn new(scope: Arc<Scope>) -> ScopeContents {
        let (registrations, families, collectors, attached, owners) = Default::default();
        ScopeContents { scope, registrations, families, collectors, attached, owners }
    }

    fn is_empty(&self) -> bool {
        self.registrations.is_empty() && self.families.is_empty() && self.collectors.is_empty()
    }

    /// Removes and returns what any of `peers` claims.
    fn take_claimed(&mut self, peers: &[Arc<Owner>]) -> ScopeContents {
        let mut claimed = ScopeContents::new(self.scope.clone());
        // An adapter that finds its attached state relies on the series and the collector of its
        // first registration, and nothing says which those are.
        if peers.iter().any(|peer| self.owners.uses_attached(peer)) {
            return std::mem::replace(self, claimed);
        }
        let is_claimed = |registration: &Arc<Registration>| {
            peers.iter().any(|peer| peer.has_claimed(registration))
        };
        let registrations = self.registrations.iter().filter_map(Weak::upgrade);
        for registration in Vec::from_iter(registrations.filter(is_claimed)) {
            self.remove(&registration);
            claimed.add(&registration);
        }
        let families = std::mem::take(&mut self.families).into_iter();
        (claimed.families, self.families) =
            families.partition(|family| is_claimed(family.registration()));
        claimed.owners = std::mem::take(&mut self.owners);
        for id in Vec::from_iter(self.collectors.keys().copied()) {
            if peers.iter().any(|peer| claimed.owners.has_collector(peer, id)) {
                self.collectors.remove(&id);
                claimed.collectors.insert(id, ());
            }
        }
        if !claimed.is_empty() {
            let attached = std::mem::take(&mut self.attached).into_iter();
            (claimed.attached, self.attached) =
                attached.partition(|((_, key), _)| key == LOOSE_KEY);
        }
        claimed
    }

    pub(super) fn add(&mut self, registration: &Arc<Registration>) {
        if !self.scope.labels.is_empty() {
            self.registrations.insert(Arc::downgrade(registration));
        }
    }

    pub(super) fn remove(&mut self, registration: &Arc<Registration>) {
        self.registrations.remove(Arc::as_ptr(registration).addr(), |_| true);
    }
}

impl Keyed for Weak<Registration> {
    fn key(&self) -> usize {
        self.as_ptr().addr()
    }
}

/// The scopes of a registry that have any contents.
#[derive(Debug, Default)]
pub(super) struct Scopes {
    /// Keyed by the hash of a scope's labels, and by the labels. The hash comes first, so that a
    /// search compares strings only at its last step.
    pub(super) by_labels: BTreeMap<(u64, Labels), ScopeContents>,
    /// An index with one entry for each label of each scope: the hash of that label, and all labels
    /// of the scope.
    label_index: BTreeSet<(u64, Labels)>,
}

fn hash_of(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

fn key_of(labels: &Labels) -> (u64, Labels) {
    (hash_of(labels), labels.clone())
}

impl Scopes {
    /// Returns the contents of the scope with `labels`. If there is no such scope, adds the one
    /// that `create` returns.
    pub(super) fn get_or_insert(
        &mut self,
        labels: &Labels,
        create: impl FnOnce() -> Arc<Scope>,
    ) -> &mut ScopeContents {
        self.by_labels.entry(key_of(labels)).or_insert_with(|| {
            self.label_index.extend(labels.iter().map(|label| (hash_of(label), labels.clone())));
            ScopeContents::new(create())
        })
    }

    /// Makes `owner` an owner of `registration`, which may have been created through another scope.
    pub(super) fn claim(&mut self, owner: Option<&Arc<Owner>>, registration: &Arc<Registration>) {
        if owner.is_some()
            && let Some(scope) = &registration.scope
            && let Some(contents) = self.by_labels.get_mut(&key_of(&scope.labels))
        {
            contents.owners.claim(owner, registration);
        }
    }

    /// Removes and returns what ends when the scope with these `labels` and this `owner` is
    /// unregistered; see [`owners`]. `labels` must not be empty.
    pub(super) fn release(
        &mut self,
        labels: &Labels,
        owner: Option<&Arc<Owner>>,
    ) -> Vec<ScopeContents> {
        let mut ending = self.remove_within(labels);
        let Some(owner) = owner.filter(|owner| owner.has_registered()) else { return ending };
        for contents in &mut ending {
            contents.owners.assign_collectors(&contents.collectors);
        }
        let peers = owners::release(owner, ending.iter_mut().map(|contents| &mut contents.owners));
        if peers.is_empty() {
            return ending;
        }
        for contents in &mut ending {
            let claimed = contents.take_claimed(&peers);
            // Attached values stay too, because they must not be dropped under the lock.
            if !claimed.is_empty() || !claimed.attached.is_empty() {
                let scope = claimed.scope.clone();
                *self.get_or_insert(&scope.labels, || scope.clone()) = claimed;
            }
        }
        ending
    }

    /// Returns the families that were registered through `scope`.
    pub(super) fn families_of(&self, scope: &Scope) -> &[Arc<DynamicFamily>] {
        self.by_labels.get(&key_of(&scope.labels)).map_or(&[], |contents| &contents.families)
    }

    /// Calls `remove` on the contents of the scope with `labels`. If the scope is then empty,
    /// removes the scope and returns its contents. The scope without labels is never removed.
    ///
    /// The result must be dropped after the registry's locks are released, because the destructor
    /// of an attached value may use the registry.
    #[must_use]
    pub(super) fn remove_from(
        &mut self,
        labels: &Labels,
        remove: impl FnOnce(&mut ScopeContents),
    ) -> Option<ScopeContents> {
        let contents = self.by_labels.get_mut(&key_of(labels))?;
        remove(contents);
        if contents.is_empty() && !labels.is_empty() { self.remove(labels) } else { None }
    }

    /// Removes an expired series from its scope. The scope is kept even if it becomes empty.
    pub(super) fn remove_expired(&mut self, registration: &Arc<Registration>) {
        if let Some(scope) = &registration.scope
            && let Some(contents) = self.by_labels.get_mut(&key_of(&scope.labels))
        {
            contents.remove(registration);
        }
    }

    fn remove(&mut self, labels: &Labels) -> Option<ScopeContents> {
        for label in labels.iter() {
            self.label_index.remove(&(hash_of(label), labels.clone()));
        }
        self.by_labels.remove(&key_of(labels))
    }

    /// Removes and returns the scopes that have all of `labels`. `labels` must not be empty.
    fn remove_within(&mut self, labels: &Labels) -> Vec<ScopeContents> {
        let scopes_with = |label: &(String, String)| {
            let hash = hash_of(label);
            let entries = self.label_index.range((hash, Labels::default())..);
            entries.take_while(move |entry| entry.0 == hash).map(|entry| &entry.1)
        };
        // A matching scope has every label, so it is enough to check the scopes that have the
        // rarest label. To find that label, advance the list of scopes of each label in turn until
        // one list ends. This avoids reading the longer lists to their end.
        let mut lists: Vec<_> = labels.iter().map(scopes_with).collect();
        let rarest = (0..lists.len()).cycle().find(|&index| lists[index].next().is_none());
        let candidates = rarest.into_iter().flat_map(|index| scopes_with(&labels[index]));
        let has_all = |scope: &&Labels| labels.iter().all(|label| scope.contains(label));
        let matching: Vec<Labels> = candidates.filter(has_all).cloned().collect();
        matching.iter().filter_map(|scope| self.remove(scope)).collect()
    }
}
