//! Adds members (series) to a family with dynamic labels.

use super::format::{Format, with_texts};
use super::key::{Packed, hash_of_texts};
use super::{DynamicFamily, Member, MemberList, MemberState, Position, hash_of};
use crate::Kind;
use crate::limits::MAX_LABEL_VALUE_BYTES;
use crate::logging::{Level, log_message};
use crate::options::Encoding;
use crate::registry::SlotGuard;
use crate::registry::allocation::Allocation;
use crate::registry::idle::IdleState;
use crate::registry::registration::Flag;
use crate::registry::scope::Scope;
use crate::registry::series_labels::SeriesLabels;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_kernel::lease::Lease;
use tachometer_kernel::locks;
use tachometer_kernel::record::{GaugeChange, Update, apply};
use tachometer_kernel::sync::reentrancy::Busy;
use tachometer_model::Definition;
use tachometer_model::layout::Labels;

/// What the caller of [`DynamicFamily::get_or_insert`] does with the member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The caller makes one update.
    Update,
    /// The caller adds the float with these bits to a gauge.
    Add(u64),
    /// The member is a gauge that is set to these bits. That happens before a snapshot can list it.
    Set(u64),
    /// The caller makes a counter follow a total.
    Total,
    /// The caller creates a timer or a guard, and later lookups may do so without the lock.
    Reference,
    /// The caller creates a handle, which keeps the member from expiring.
    Handle,
    /// The caller creates a handle, and the member is removed once all its handles are dropped.
    OwningHandle,
}

/// Creates a series in the slots of `allocation`. `constant_labels` are those of its family, and
/// must include the labels of `scope`.
pub(super) fn new_series(
    definition: Arc<Definition>,
    allocation: Allocation,
    scope: &Arc<Scope>,
    constant_labels: &Labels,
    own_labels: Labels,
) -> SlotGuard {
    // If the scope supplies all the constant labels, the series stores only its own labels.
    if constant_labels.len() == scope.labels.len() {
        return SlotGuard::owning(definition, allocation, scope, &[own_labels]);
    }
    let guard =
        SlotGuard::owning(definition, allocation, scope, &[constant_labels.union(&own_labels)]);
    guard.registration().set(Flag::IncludesScope);
    guard
}

impl DynamicFamily {
    /// Returns the slot of `values`, creating the series if necessary. Returns the slot of an
    /// overflow series if the family is full, and `None` if the family has ended.
    pub(crate) fn get_or_overflow(
        &self,
        values: &[Packed<'_>],
        format: Format<'_>,
        purpose: Purpose,
    ) -> Option<SlotGuard> {
        if let Some(guard) = self.get_or_create(values, format, purpose) {
            return Some(guard);
        }
        if self.has_ended() {
            return None;
        }
        Some(self.create_overflow(values, format, purpose))
    }

    /// Like [`Self::get_or_overflow`], but returns `None` instead of the overflow series.
    pub(super) fn get_or_create(
        &self,
        values: &[Packed<'_>],
        format: Format<'_>,
        purpose: Purpose,
    ) -> Option<SlotGuard> {
        self.get_under_lock(values, format, purpose, /* may_create */ true)
    }

    /// Like [`Self::get_or_create`]. Unless `may_create` is set, it only finds or adopts a series.
    pub(super) fn get_under_lock(
        &self,
        values: &[Packed<'_>],
        format: Format<'_>,
        purpose: Purpose,
        may_create: bool,
    ) -> Option<SlotGuard> {
        if !self.are_valid(values) {
            return None;
        }
        if let Some(guard) = self.get_or_insert(values, &[], purpose, may_create) {
            return Some(guard);
        }
        with_texts(format.filter(|_| self.has_digests())?, |texts| {
            let are_valid = texts.iter().all(|text| text.len() <= MAX_LABEL_VALUE_BYTES);
            are_valid.then(|| self.get_or_insert(values, texts, purpose, may_create))?
        })
    }

    /// Logs an error, once, if a lookup does not have one value for each label.
    pub(crate) fn check_label_count(&self, values: &[Packed<'_>]) {
        let names = &self.config.label_names;
        // Relaxed: the flag publishes no other data.
        if values.len() != names.len()
            && !self.is_rejected
            && let Some(_busy) = Busy::begin()
            && !self.has_logged_label_count.swap(true, Ordering::Relaxed)
        {
            let message = format!(
                "the family {:?} has the labels {names:?}, but a lookup gave the values \
                 {values:?}; its updates go to the series overflow=\"true\", or are dropped if it \
                 has gauges; give one value for each label",
                self.name()
            );
            log_message(Level::Error, message);
        }
    }

    /// Returns the member for `values`. If the member exists, a pending expiry is cancelled.
    /// Otherwise it is created if the family has capacity, and if its series exists or `may_create`
    /// is set. Returns `None` if the member cannot be created.
    ///
    /// Creating a member whose key has digests needs the `texts` of its values.
    pub(super) fn get_or_insert(
        &self,
        values: &[Packed<'_>],
        texts: &[String],
        purpose: Purpose,
        may_create: bool,
    ) -> Option<SlotGuard> {
        let creates_handle = matches!(purpose, Purpose::Handle | Purpose::OwningHandle);
        let set_gauge = |guard: &SlotGuard| {
            if let Purpose::Set(bits) = purpose {
                apply(Update::Gauge { slot: guard.slot() as u32, change: GaugeChange::Set(bits) });
            }
        };
        let is_owned_by_handles = purpose == Purpose::OwningHandle;
        let registry = self.scope.registry()?;
        let mut slots = locks::setup();
        let mut tables = registry.lock();
        if self.has_ended() {
            return None;
        }
        let mut members = self.lock();
        if is_owned_by_handles {
            self.request_full_sweep(&mut members);
        }

        let hash = hash_of(values);
        if let Some(member) = self.find(hash, values) {
            let entry = &mut members.states[member.position.get()];
            entry.postpone_removal();
            if creates_handle {
                // Restart the idle time here, because updates through the handle will not mark the
                // member as used.
                entry.idle.restart_idle_time();
                entry.is_forgotten = false;
            } else {
                self.mark_use(&member, purpose);
            }
            if purpose == Purpose::Reference {
                // Relaxed: the lock orders this before the removal of the series. That looks only
                // at its first key, and `member` can be an alias.
                entry.member.lends_slots.store(true, Ordering::Relaxed);
                member.lends_slots.store(true, Ordering::Relaxed);
            }
            entry.had_handle |= creates_handle;
            entry.is_owned_by_handles |= is_owned_by_handles;
            set_gauge(&entry.guard);
            return Some(entry.guard.clone());
        }

        if self.has_digests() && texts.len() != values.len() {
            return None;
        }
        let shown = values.iter().enumerate().map(|(index, value)| match self.encoding(index) {
            Encoding::Digest(_) => texts[index].as_str().into(),
            encoding => encoding.format(*value),
        });
        let own_labels = tables.interner.intern_pairs(&self.own_labels(&Vec::from_iter(shown)));
        let labels = SeriesLabels::new(&self.constant_labels, &own_labels);
        tables.evict(&self.definition.name, labels);
        let existing = tables.families[&self.definition.name].live_series(labels);
        if existing.is_some_and(|series| self.add_alias(&mut members, series, values)) {
            drop((members, tables, slots));
            self.log_alias(texts);
            return self.get_or_insert(values, texts, purpose, may_create);
        }
        let is_adopted = existing.is_some();
        // If the texts are their own key, as those of an `Option<&str>` are, one hash is enough.
        let text_hash = self.counts_guards_by_text().then(|| hash_of_texts(texts));
        let text_hash = text_hash.filter(|text_hash| *text_hash != hash);
        let has_lost_changes = |hash| self.has_lost_changes(hash, purpose);
        if !is_adopted
            && (!may_create || has_lost_changes(hash) || text_hash.is_some_and(has_lost_changes))
        {
            return None;
        }
        let has_room_for_key = members.has_room_for_key(self.limit());
        let is_at_limit = members.size.is_full(self.chosen_limit()) || !has_room_for_key;
        // The limit does not apply to a gauge that is exported anyway, which would keep an old value.
        // With digests, it can be a member already, under another key.
        let is_exempt = self.definition.kind == Kind::Gauge
            && existing.is_some_and(|it| !self.has_digests() || members.position_of(it).is_none());
        let guard = if is_at_limit && !is_exempt {
            None
        } else if let Some(series) = existing {
            // A series with these labels was registered outside the family, so make it a member. If
            // it has no slot, as for a callback gauge, return without marking the family as full.
            Some(series.acquire()?)
        } else {
            Allocation::new(&mut slots, &self.definition, 1).ok().map(|allocation| {
                let definition = self.definition.clone();
                new_series(definition, allocation, &self.scope, &self.constant_labels, own_labels)
            })
        };
        // Without a slot, either the family is at its limit or the process has run out of slots.
        let Some(guard) = guard else {
            if self.definition.kind == Kind::Gauge {
                // Refusals take no lock, so the record of them must exist first.
                self.begin_overflowing(&mut tables, &members);
            }
            // While there is room for aliases, only its text shows whether a value has a series.
            let may_be_alias = is_at_limit && has_room_for_key && self.has_digests();
            self.is_full.store(!may_be_alias, Ordering::Release);
            self.lacks_slots.store(!is_at_limit, Ordering::Release);
            self.scope.request_sweep();
            return None;
        };

        // Clear the flag, which may still be set from a time when the process had no free slots.
        self.is_full.store(false, Ordering::Relaxed);
        // Refused changes do not keep a handle or a guard from its series, which may be set later.
        if !is_adopted && let Some(text_hash) = text_hash {
            _ = self.pass_refusals_to(text_hash, &guard);
        }
        let creation = if is_adopted { None } else { self.pass_refusals_to(hash, &guard) };
        if !is_adopted && self.may_share_gauges.load(Ordering::Relaxed) {
            tables.families[self.name()].pass_refusals_to(guard.registration(), Some(self));
        }
        set_gauge(&guard);
        let (registration, _) = guard.series();
        if is_adopted {
            registration.set(Flag::Adopted);
            let mut adopters = tables.adopters.remove(registration).unwrap_or_default();
            if !adopters.contains(&self.constant_labels) {
                adopters.push(self.constant_labels.clone());
            }
            tables.adopters.insert(registration, adopters);
        } else {
            registration.set(Flag::CreatedByFamily);
            if is_owned_by_handles {
                registration.notify_scope_of_drops();
            }
            tables.insert(registration);
        }

        let member = Arc::new(Member {
            hash,
            key: tables.member_keys.get_or_insert(hash, values),
            lease: Lease::new(guard.slot() as u32),
            hdr_slot: guard.hdr_slot(),
            registration: Arc::downgrade(guard.registration()),
            position: Position::default(),
            is_touched: AtomicBool::new(!creates_handle && self.updates_touch()),
            is_visited: AtomicBool::new(false),
            lends_slots: AtomicBool::new(purpose == Purpose::Reference),
        });
        member.position.set(members.states.len());
        self.table.insert(member.clone());
        drop(creation);

        members.push(MemberState {
            member,
            guard: guard.clone(),
            idle: IdleState::default(),
            had_handle: creates_handle,
            was_changed_by_lookup: false,
            is_owned_by_handles,
            is_forgotten: false,
            has_timers: false,
            was_added_after_overflow: self.overflowed.get().is_some(),
        });
        let MemberList { states, size, .. } = &mut *members;
        // A label of this family can be a label of the scope that has created the series.
        let labels = states.iter().map(|entry| entry.guard.series().1);
        let mut labels =
            labels.flat_map(|it| it.scope.into_iter().chain([it.own])).map(|it| &it[..]);
        size.warn_if_large(self.name(), self.chosen_limit(), &mut labels);
        Some(guard)
    }
}
