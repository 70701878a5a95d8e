//! Tracks the registrations of each scope, so that unregistering a scope or expiring its idle
//! series does not scan other scopes.

use super::dynamic::DynamicFamily;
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
}

impl ScopeContents {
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
            let (registrations, families, collectors, attached) = Default::default();
            ScopeContents { scope: create(), registrations, families, collectors, attached }
        })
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
        let ScopeContents { registrations, families, collectors, .. } = contents;
        let is_empty = registrations.is_empty() && families.is_empty() && collectors.is_empty();
        if is_empty && !labels.is_empty() { self.remove(labels) } else { None }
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
    pub(super) fn remove_within(&mut self, labels: &Labels) -> Vec<ScopeContents> {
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
