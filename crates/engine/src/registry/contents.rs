//! Tracks the registrations of each scope, so that unregistering a scope or expiring its idle
//! series does not scan other scopes.

use super::dynamic::DynamicFamily;
use super::owners::{Holder, Item, Owner, Owners, SparedBy};
use super::registration::{Flag, Registration};
use super::scope::Scope;
use super::side_table::Notes;
use super::sorted_list::{Keyed, SortedList};
use foldhash::fast::FixedState;
use std::any::{Any, TypeId};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hash};
use std::sync::{Arc, Weak};
use tachometer_model::layout::Labels;

/// A value that is [attached](super::attached::attached) to a scope.
#[derive(Debug)]
pub(super) struct AttachedValue {
    pub(super) key: (TypeId, String),
    pub(super) value: Arc<dyn Any + Send + Sync>,
    pub(super) item: Item,
    /// The owner of what is registered on behalf of the value.
    pub(super) owner: Arc<Owner>,
}

/// The key of the [loosely attached](super::attached::loosely_attached) values.
pub(super) const LOOSE_KEY: &str = "(loose)";

/// The current registrations of a scope.
#[derive(Debug)]
pub(super) struct ScopeContents {
    pub(super) scope: Arc<Scope>,
    /// The series that were registered outside any family. This list stays empty for the scope
    /// without labels, because that scope cannot be unregistered.
    pub(super) registrations: SortedList<Weak<Registration>>,
    /// The families with dynamic labels.
    pub(super) families: Vec<Arc<DynamicFamily>>,
    /// By their keys in the registry's list of collectors.
    pub(super) collectors: BTreeMap<u64, Item>,
    /// The gauge callbacks that [stand by](super::displaced_callbacks), oldest first.
    pub(super) standby: Vec<Arc<Registration>>,
    /// Sorted by key.
    pub(super) attached: Vec<AttachedValue>,
    pub(super) owners: Owners,
}

impl ScopeContents {
    fn new(scope: Arc<Scope>) -> ScopeContents {
        let (registrations, families, collectors, standby, attached, owners) = Default::default();
        ScopeContents { scope, registrations, families, collectors, standby, attached, owners }
    }

    fn is_empty(&self) -> bool {
        self.registrations.is_empty()
            && self.families.is_empty()
            && self.collectors.is_empty()
            && self.standby.is_empty()
    }

    /// Removes and returns what is `spared`.
    fn take_spared(&mut self, spared: SparedBy<'_>) -> ScopeContents {
        let mut kept = ScopeContents::new(self.scope.clone());
        let mut owners = std::mem::take(&mut self.owners);
        let mut stays = |item| {
            let is_spared = owners.is_spared(item, spared);
            if !is_spared {
                owners.end(item, None);
            }
            is_spared
        };
        for registration in Vec::from_iter(self.registrations.iter().filter_map(Weak::upgrade)) {
            if stays(Item::of(&registration)) {
                self.unlist(&registration);
                kept.add(&registration);
            }
        }
        kept.families.extend(self.families.extract_if(.., |it| stays(Item::of(it.registration()))));
        kept.standby.extend(self.standby.extract_if(.., |it| stays(Item::of(it))));
        self.collectors.retain(|id, item| {
            let is_spared = stays(*item);
            if is_spared {
                kept.collectors.insert(*id, *item);
            }
            !is_spared
        });
        let keeps_any = !kept.is_empty() || self.attached.iter().any(|it| stays(it.item));
        let is_kept = |it: &mut AttachedValue| stays(it.item) || keeps_any && it.key.1 == LOOSE_KEY;
        kept.attached.extend(self.attached.extract_if(.., is_kept));
        kept.owners = owners;
        kept
    }

    pub(super) fn add(&mut self, registration: &Arc<Registration>) {
        if !self.scope.labels.is_empty() {
            self.registrations.insert(Arc::downgrade(registration));
        }
    }

    /// Removes a registration that has ended, with its claims.
    pub(super) fn remove(&mut self, registration: &Arc<Registration>) {
        self.unlist(registration);
        self.owners.end(Item::of(registration), None);
    }

    /// Removes a registration, but keeps its claims.
    pub(super) fn unlist(&mut self, registration: &Arc<Registration>) {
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
    /// The result of [`Scopes::homes_of`], for a series that has gained or lost a home since it was
    /// created.
    homes: Notes<Vec<Labels>>,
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

    /// Returns the labels of the *homes* of `registration`: the scopes that it was registered through.
    /// Each lists it, and has the claims of its own owners. A series that only families have has none.
    pub(super) fn homes_of<'a>(&'a self, registration: &'a Registration) -> &'a [Labels] {
        match (self.homes.get(registration.serial_number()), &registration.scope) {
            (Some(homes), _) => homes,
            (None, Some(scope)) if !registration.has(Flag::CreatedByFamily) => {
                std::slice::from_ref(&scope.labels)
            }
            _ => &[],
        }
    }

    /// Makes `scope` a home of the existing `registration`, and `owner` one of its owners.
    pub(super) fn join(
        &mut self,
        registration: &Arc<Registration>,
        scope: &Arc<Scope>,
        owner: Option<&Arc<Owner>>,
    ) {
        let homes = self.homes_of(registration);
        let is_new = !homes.contains(&scope.labels);
        if is_new {
            let homes = [homes, std::slice::from_ref(&scope.labels)].concat();
            self.homes.insert(registration, homes);
        }
        let contents = self.get_or_insert(&scope.labels, || scope.clone());
        if is_new {
            contents.add(registration);
        }
        contents.owners.claim(owner, registration);
    }

    /// Removes `registration` and its claims from the homes in `leaving`. Adds the results of
    /// [`Scopes::remove_from`] to `emptied`.
    pub(super) fn leave(
        &mut self,
        registration: &Arc<Registration>,
        leaving: impl Fn(&Labels) -> bool,
        emptied: &mut Vec<ScopeContents>,
    ) {
        let (left, kept): (Vec<_>, _) =
            self.homes_of(registration).iter().cloned().partition(leaving);
        if registration.has(Flag::Ended) {
            self.homes.remove(registration);
        } else {
            self.homes.insert(registration, kept);
        }
        for home in left {
            emptied.extend(self.remove_from(&home, |contents| contents.remove(registration)));
        }
    }

    /// Makes `owner` an owner of the family with `registration`, whose home may be another scope.
    pub(super) fn claim(&mut self, owner: Option<&Arc<Owner>>, registration: &Arc<Registration>) {
        if let Some(contents) = registration.scope.as_ref().and_then(|it| self.get_mut(&it.labels))
        {
            contents.owners.claim(owner, registration);
        }
    }

    pub(super) fn get_mut(&mut self, labels: &Labels) -> Option<&mut ScopeContents> {
        self.by_labels.get_mut(&key_of(labels))
    }

    /// Releases the claim that `holder` has of `registration` in `home`, and returns whether that
    /// must leave it.
    pub(super) fn release(
        &mut self,
        home: &Labels,
        holder: Option<&Holder>,
        registration: &Registration,
    ) -> bool {
        self.get_mut(home).is_none_or(|it| it.owners.release(Item::of(registration), holder))
    }

    /// Removes and returns everything that has `labels` and is not `spared`. `labels` must not be
    /// empty.
    pub(super) fn take_unspared(
        &mut self,
        labels: &Labels,
        spared: Option<SparedBy<'_>>,
    ) -> Vec<ScopeContents> {
        let mut ending = self.remove_within(labels);
        let Some(spared) = spared else { return ending };
        // A value that ends releases its own claims, which can be those of another value.
        let mut values = Vec::new();
        for contents in &ending {
            values.extend(contents.attached.iter().map(|value| (&contents.owners, value)));
        }
        let mut earlier_len = usize::MAX;
        while values.len() < std::mem::replace(&mut earlier_len, values.len()) {
            let is_unspared = |(owners, value): &mut (&Owners, &AttachedValue)| {
                !owners.is_spared(value.item, spared)
            };
            values.extract_if(.., is_unspared).for_each(|(_, value)| value.owner.release());
        }
        for contents in &mut ending {
            let kept = contents.take_spared(spared);
            if !kept.is_empty() || !kept.attached.is_empty() {
                let scope = kept.scope.clone();
                *self.get_or_insert(&scope.labels, || scope.clone()) = kept;
            }
        }
        ending
    }

    /// Returns the families that were registered through `scope`.
    pub(super) fn families_of(&self, scope: &Scope) -> &[Arc<DynamicFamily>] {
        self.by_labels.get(&key_of(&scope.labels)).map_or(&[], |contents| &contents.families)
    }

    /// Calls `remove` on the contents of the scope with `labels`. If that empties the scope,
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
        // A scope that has only attached values keeps them when something of a former peer ends.
        let was_empty = contents.is_empty();
        remove(contents);
        if was_empty { None } else { self.remove_if_unused(labels) }
    }

    /// Like [`Scopes::remove_from`], for a scope from which something was just removed.
    #[must_use]
    pub(super) fn remove_if_unused(&mut self, labels: &Labels) -> Option<ScopeContents> {
        let is_unused = !labels.is_empty() && self.get_mut(labels)?.is_empty();
        if is_unused { self.remove(labels) } else { None }
    }

    /// Removes an expired series from its scopes. A scope is kept even if it becomes empty.
    pub(super) fn remove_expired(&mut self, registration: &Arc<Registration>) {
        for home in self.homes_of(registration).to_vec() {
            if let Some(contents) = self.get_mut(&home) {
                contents.remove(registration);
            }
        }
        self.homes.remove(registration);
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
