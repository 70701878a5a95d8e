//! Removes members (series) of a family at the application's request, and unregisters a family.
//!
//! A member leaves the lookup table at once, and its series then
//! [ends](crate::registry::unregister) like any other series. The next snapshot waits for any
//! update that has already found the member, so the series' final value includes that update.

use super::key::Packed;
use super::removals::ALL_MEMBERS;
use super::{DynamicFamily, MemberList, MemberState, hash_of};
use crate::Kind;
use crate::registry::contents::ScopeContents;
use crate::registry::series_labels::SeriesLabels;
use crate::registry::unregister::RemovedItems;
use crate::registry::{Holder, Registration, Tables};
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl DynamicFamily {
    /// Removes the member whose label values are `values`. Returns `false` if there is none.
    pub(crate) fn remove(&self, values: &[Packed<'_>]) -> bool {
        let Some(registry) = self.scope.registry() else { return false };
        registry.unregister_with(|tables, removed| {
            let Some(entry) = self.take_member(values) else { return false };
            entry.end(tables, removed);
            true
        })
    }

    /// Removes all members.
    pub(crate) fn clear(&self) {
        let Some(registry) = self.scope.registry() else { return };
        registry.unregister_with(|tables, removed| {
            for entry in self.take_all_members() {
                entry.end(tables, removed);
            }
        });
    }

    /// Whether anything but its metric and its scope refers to the family. A sweep does for a moment.
    pub(in crate::registry) fn is_held(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > 2
    }

    /// Keeps the family from being unregistered. Returns `false` if it was unregistered in the
    /// meantime.
    pub(super) fn pin(&self) -> bool {
        let Some(registry) = self.scope.registry() else { return true };
        let _setup = tachometer_kernel::locks::setup();
        let _tables = registry.lock();
        self.is_pinned.store(true, Ordering::Relaxed);
        !self.has_ended()
    }

    /// Unregisters the family, unless another owner than `holder` has it too. A family that a
    /// `static` refers to is only cleared.
    pub(crate) fn unregister(&self, holder: Option<&Holder>) {
        let Some(registry) = self.scope.registry() else { return };
        registry.unregister_with(|tables, removed| {
            if !tables.scopes.release(&self.scope.labels, holder, self.registration()) {
                return;
            }
            self.end(tables, removed);
            let remove_ended = |contents: &mut ScopeContents| {
                contents.families.retain(|family| !family.has_ended());
                contents.remove(self.registration());
            };
            removed.scopes.extend(tables.scopes.remove_from(&self.scope.labels, remove_ended));
        });
    }

    /// Ends the family and its series, except those that another family has or that were registered
    /// outside any family. A [pinned](DynamicFamily::pin) family only loses its members.
    pub(in crate::registry) fn end(&self, tables: &mut Tables, removed: &mut RemovedItems) {
        if self.is_rejected || self.has_ended() {
            return;
        }
        let is_pinned = self.is_pinned.load(Ordering::Relaxed);
        self.has_ended.store(!is_pinned, Ordering::Release);
        for entry in self.take_all_members() {
            entry.end(tables, removed);
        }
        if is_pinned {
            return;
        }
        self.end_overflow(tables);
        if let Some(family) = tables.families.get_mut(&self.definition.name) {
            family.dynamic_families.take(self.constant_labels());
        }
        tables.remove_family_if_unused(&self.definition.name);
    }

    /// Drops the members whose series belong to `registration`, which is about to end.
    pub(in crate::registry) fn remove_members_of(&self, registration: &Arc<Registration>) {
        if self.has_digests() {
            // The keys cannot be computed from the labels. Search backwards, because a removal
            // moves the last member into the gap.
            let mut members = self.lock();
            for position in (0..members.states.len()).rev() {
                let entry = &members.states[position];
                if Arc::ptr_eq(entry.registration(), registration) {
                    self.take_at(&mut members, position);
                }
            }
            return;
        }
        for labels in registration.labels() {
            self.with_values_of(labels, |values| self.take_member(values));
        }
    }

    /// Returns the texts of the label values of the member that has `labels`. Returns `None` if no
    /// member of this family can have them.
    pub(super) fn texts_of<'a>(&self, labels: SeriesLabels<'a>) -> Option<Vec<&'a str>> {
        if !labels.includes(self.constant_labels()) {
            return None;
        }
        let value = |name: &String| labels.get(name).unwrap_or_default();
        let texts: Vec<&str> = self.config.label_names.iter().map(value).collect();
        // A series that has further labels cannot be a member of this family.
        (self.constant_labels.len() + self.own_labels(&texts).len() == labels.len())
            .then_some(texts)
    }

    /// Like [`Self::texts_of`], but calls `f` with the label values.
    pub(super) fn with_values_of<T>(
        &self,
        labels: SeriesLabels<'_>,
        f: impl FnOnce(&[Packed<'_>]) -> T,
    ) -> Option<T> {
        let texts = self.texts_of(labels)?;
        let values = texts.iter().enumerate().map(|(index, text)| self.encoding(index).parse(text));
        Some(f(&values.collect::<Option<Vec<_>>>()?))
    }

    /// Returns the number of explicit removals. It rises before a member leaves the table.
    #[inline]
    pub(crate) fn removal_count(&self) -> u32 {
        self.removals.count()
    }

    /// Like [`Self::removal_count`], but waits until those members have left the table.
    pub(crate) fn finished_removals(&self) -> u32 {
        let _setup = tachometer_kernel::locks::setup();
        let _members = self.lock();
        self.removals.count()
    }

    /// Whether all label values so far have their own series, which does not expire.
    pub(crate) fn keeps_all_members(&self) -> bool {
        self.config.expire_after.is_none() && self.overflowed.get().is_none()
    }

    /// Records an explicit removal. Call this before removing the member from the table.
    pub(super) fn count_removal(&self, hash: u64) {
        self.removals.push(hash, self.keeps_removed_hashes());
    }

    /// Whether a running timer needs the hashes of removed members, to find out if its series was
    /// removed or has expired. Only histograms have timers, and without expiry a missing series can
    /// only have been removed.
    pub(super) fn keeps_removed_hashes(&self) -> bool {
        matches!(self.definition.kind, Kind::Histogram | Kind::FloatHistogram)
            && self.config.expire_after.is_some()
    }

    /// Removes and returns the member whose label values are `values`, without ending its series.
    fn take_member(&self, values: &[Packed<'_>]) -> Option<MemberState> {
        let mut members = self.lock();
        let member = self.find(hash_of(values), values)?;
        Some(self.take_at(&mut members, member.position.get()))
    }

    /// Like [`DynamicFamily::take_member`], for the member at `position`.
    pub(super) fn take_at(&self, members: &mut MemberList, position: usize) -> MemberState {
        self.is_full.store(false, Ordering::Relaxed);
        for member in members.aliases.keys_of(&members.states[position]) {
            self.count_removal(member.hash);
        }
        members.remove(position, &self.table)
    }

    /// Like [`DynamicFamily::take_member`], for all members.
    fn take_all_members(&self) -> Vec<MemberState> {
        let mut members = self.lock();
        self.is_full.store(false, Ordering::Relaxed);
        self.count_removal(ALL_MEMBERS);
        self.refusals().inspect(|refusals| refusals.clear());
        let states = std::mem::take(&mut members.states);
        members.by_label = None;
        for entry in &states {
            self.table.remove(&entry.member);
            members.size.remove(entry.own_labels());
            members.aliases.remove(entry, None, &self.table);
        }
        states
    }
}

impl MemberState {
    /// Ends the series of a member that has left its family, unless something else has it.
    pub(super) fn end(self, tables: &mut Tables, removed: &mut RemovedItems) {
        if self.family_count() == 1 && tables.scopes.homes_of(self.registration()).is_empty() {
            tables.end_non_member(self.registration(), removed);
        }
    }
}
