//! Tracks the registrations of each scope, so that unregistering or sweeping one scope does not
//! scan the others.

use super::attached::Attached;
use super::members::Members;
use super::scan::CHUNK;
use super::sorted_map::SortedMap;
use super::{Inner, Registration, Registry};
use foldhash::fast::FixedState;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hash};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use tachometer_model::layout::Labels;

/// The state that the series and handles of one scope share.
#[derive(Debug)]
pub(super) struct Scope {
    pub(super) registry: Weak<Inner>,
    pub(super) labels: Labels,
    /// Rises whenever a handle of the scope is dropped. Never zero.
    releases: AtomicU64,
    /// Whether its families must be swept after the next cut.
    is_due: AtomicBool,
}

impl Scope {
    /// A scope that is in no registry's index.
    pub(super) fn new(view: &Registry) -> Arc<Scope> {
        Arc::new(Scope {
            registry: Arc::downgrade(&view.inner),
            labels: view.scope.clone(),
            releases: AtomicU64::new(1),
            is_due: AtomicBool::new(false),
        })
    }

    /// Notes that a handle was dropped, which a member of a family may be waiting for.
    pub(super) fn note_release(&self) {
        // Release: a thread that sees the new count also sees that the slot has one holder fewer.
        self.releases.fetch_add(1, Ordering::Release);
        self.request_sweep();
    }

    pub(super) fn releases(&self) -> u64 {
        self.releases.load(Ordering::Acquire)
    }

    /// Has the families of the scope swept after the next cut.
    pub(super) fn request_sweep(&self) {
        // A swap, so that the sweep acquires the reasons of all threads that asked for it.
        self.is_due.swap(true, Ordering::Release);
    }

    fn take_request(&self) -> bool {
        self.is_due.load(Ordering::Relaxed) && self.is_due.swap(false, Ordering::Acquire)
    }
}

/// The current registrations of a scope.
#[derive(Debug)]
pub(super) struct Contents {
    pub(super) scope: Arc<Scope>,
    /// By ID. Members of families are not listed, and neither is anything in the scope without
    /// labels, which cannot end.
    pub(super) registrations: SortedMap<u64, Weak<Registration>>,
    pub(super) families: Vec<Arc<Members>>,
    /// Keys in the registry's list of collectors.
    pub(super) collectors: Vec<u64>,
    pub(super) attached: Attached,
}

impl Contents {
    pub(super) fn add(&mut self, registration: &Arc<Registration>) {
        if !self.scope.labels.is_empty() {
            self.registrations.insert(registration.id(), Arc::downgrade(registration));
        }
    }
}

/// The scopes of a registry that have any contents.
#[derive(Debug, Default)]
pub(super) struct Scopes {
    /// The hash comes first, so that a search compares no strings on its way.
    by_labels: BTreeMap<(u64, Labels), Contents>,
    /// Each scope under the hash of each of its labels.
    by_label: BTreeSet<(u64, Labels)>,
}

fn hash_of(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

fn key_of(labels: &Labels) -> (u64, Labels) {
    (hash_of(labels), labels.clone())
}

impl Scopes {
    /// The contents of `view`, which are created if necessary.
    pub(super) fn enter(&mut self, view: &Registry) -> &mut Contents {
        self.by_labels.entry(key_of(&view.scope)).or_insert_with(|| {
            let labels = &view.scope;
            self.by_label.extend(labels.iter().map(|label| (hash_of(label), labels.clone())));
            let (registrations, families, collectors, attached) = Default::default();
            Contents { scope: Scope::new(view), registrations, families, collectors, attached }
        })
    }

    /// Lets `remove` take something out of a scope. If that empties the scope, removes it and
    /// returns it.
    ///
    /// The result must be dropped outside the locks, because attached values have destructors of
    /// their own.
    #[must_use]
    pub(super) fn leave(
        &mut self,
        labels: &Labels,
        remove: impl FnOnce(&mut Contents),
    ) -> Option<Contents> {
        let contents = self.by_labels.get_mut(&key_of(labels))?;
        remove(contents);
        let Contents { registrations, families, collectors, .. } = contents;
        let is_empty = registrations.is_empty() && families.is_empty() && collectors.is_empty();
        (is_empty && !labels.is_empty()).then(|| self.remove(labels))?
    }

    /// Takes a series that has expired out of its scope, which stays.
    pub(super) fn forget(&mut self, registration: &Registration) {
        if let Some(contents) =
            registration.scope.as_ref().and_then(|it| self.by_labels.get_mut(&key_of(&it.labels)))
        {
            contents.registrations.remove(&registration.id());
        }
    }

    fn remove(&mut self, labels: &Labels) -> Option<Contents> {
        for label in labels.iter() {
            self.by_label.remove(&(hash_of(label), labels.clone()));
        }
        self.by_labels.remove(&key_of(labels))
    }

    /// Removes and returns the scopes that have all of `labels`, which is not empty.
    pub(super) fn remove_within(&mut self, labels: &Labels) -> Vec<Contents> {
        let with = |label: &(String, String)| {
            let hash = hash_of(label);
            let from = self.by_label.range((hash, Labels::default())..);
            from.take_while(move |entry| entry.0 == hash).map(|entry| &entry.1)
        };
        // Advancing all lists together finds the shortest without reading the long ones.
        let mut lists: Vec<_> = labels.iter().map(with).collect();
        let rarest = (0..lists.len()).cycle().find(|&at| lists[at].next().is_none());
        let candidates = rarest.into_iter().flat_map(|at| with(&labels[at]));
        let has_all = |scope: &&Labels| labels.iter().all(|label| scope.contains(label));
        let within: Vec<Labels> = candidates.filter(has_all).cloned().collect();
        within.iter().filter_map(|scope| self.remove(scope)).collect()
    }
}

impl Inner {
    /// Calls `visit`, outside the lock, with the families of each scope that has asked for a sweep.
    pub(super) fn for_each_due_family(&self, mut visit: impl FnMut(&Members)) {
        let (mut start, mut due) = (Unbounded, Vec::new());
        loop {
            let tables = self.lock();
            let chunk =
                tables.scopes.by_labels.range::<(u64, Labels), _>((start, Unbounded)).take(CHUNK);
            let last = chunk.fold(None, |_, (key, contents)| {
                if contents.scope.take_request() {
                    due.extend_from_slice(&contents.families);
                }
                Some(key)
            });
            let Some(last) = last else { return };
            start = Excluded(last.clone());
            drop(tables);
            for members in due.drain(..) {
                visit(&members);
            }
        }
    }
}
