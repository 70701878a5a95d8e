//! Adds members (series) to a family with dynamic labels.

use super::key::{Packed, is_key};
use super::{Member, MemberState, Members, Position, hash_of};
use crate::registry::HeldSlot;
use crate::registry::allocation::Allocation;
use crate::registry::held::Flag;
use crate::registry::idle::Idle;
use crate::registry::scope::Scope;
use crate::registry::series_labels::SeriesLabels;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_kernel::lease::Lease;
use tachometer_kernel::locks;
use tachometer_model::Definition;
use tachometer_model::layout::Labels;

/// What the caller of [`Members::join`] does with the member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It makes one update.
    Update,
    /// It creates a handle, which keeps the member from expiring.
    Handle,
    /// It creates a handle, and the member is removed once all its handles are dropped.
    OwningHandle,
}

/// Creates a series in the slots of `allocation`, with its family's `constant` labels and its `own`
/// labels. `constant` must include the labels of `home_scope`, the scope of the family.
pub(super) fn new_series(
    definition: Arc<Definition>,
    allocation: Allocation,
    home_scope: &Arc<Scope>,
    constant: &Labels,
    own: Labels,
) -> HeldSlot {
    // If the scope supplies all the constant labels, the series stores only its own labels.
    if constant.len() == home_scope.labels.len() {
        return HeldSlot::owning(definition, allocation, home_scope, &[own]);
    }
    let held = HeldSlot::owning(definition, allocation, home_scope, &[constant.union(&own)]);
    held.registration().set(Flag::IncludesScope);
    held
}

impl Members {
    /// Returns the slot of `values`, creating the series if necessary. Returns the slot of the
    /// overflow series if the family is full, and `None` if it has ended.
    pub(crate) fn join_or_overflow(
        &self,
        values: &[Packed<'_>],
        purpose: Purpose,
    ) -> Option<HeldSlot> {
        if self.may_join(values)
            && let Some(held) = self.join(values, purpose)
        {
            return Some(held);
        }
        if self.has_ended() {
            return None;
        }
        self.export_overflow();
        self.count_overflow(hash_of(values));
        Some(self.overflow.clone())
    }

    /// Returns the member for `values`. Creates it if the family has capacity, and cancels its
    /// removal if one is pending. Returns `None` if the member cannot be created.
    pub(super) fn join(&self, values: &[Packed<'_>], purpose: Purpose) -> Option<HeldSlot> {
        let creates_handle = purpose != Purpose::Update;
        let is_owned = purpose == Purpose::OwningHandle;
        let registry = self.home_scope.registry()?;
        let mut slots = locks::setup();
        let mut tables = registry.lock();
        if self.has_ended() {
            return None;
        }
        let mut entries = self.lock();
        if is_owned {
            self.request_full_sweep(&mut entries);
        }
        let hash = hash_of(values);
        if let Some(member) = self.table.find(hash, |member| is_key(&member.key, values)) {
            let entry = &mut entries.all[member.position.get()];
            entry.cancel_removal();
            if creates_handle {
                // Restart the idle time here, because updates through the handle will not mark the
                // member as used.
                entry.idle.restart_idle_time();
            } else {
                member.touch();
            }
            entry.had_handle |= creates_handle;
            entry.is_owned |= is_owned;
            return Some(entry.held.clone());
        }
        let texts = values.iter().enumerate().map(|(nth, value)| self.encoding(nth).format(*value));
        let own_labels = tables.interner.intern_pairs(&self.own_labels(&Vec::from_iter(texts)));
        let labels = SeriesLabels::new(&self.constant_labels, &own_labels);
        tables.evict(&self.definition.name, labels);
        let registered = tables.families[&self.definition.name].live_series(labels);
        let is_adopted = registered.is_some();
        let held = match registered {
            _ if entries.all.len() >= self.config.limit => None,
            // A series with these labels was registered outside the family, so make it a member. If
            // it has no slot, as for a callback gauge, return without marking the family as full.
            Some(series) => Some(series.hold()?),
            None => Allocation::new(&mut slots, &self.definition, 1).ok().map(|allocation| {
                new_series(
                    self.definition.clone(),
                    allocation,
                    &self.home_scope,
                    &self.constant_labels,
                    own_labels,
                )
            }),
        };
        // Without a slot, either the family is at its limit or the process has run out of slots.
        let Some(held) = held else {
            self.export_overflow_in(&mut tables);
            self.is_full.store(true, Ordering::Release);
            self.lacks_slots.store(entries.all.len() < self.config.limit, Ordering::Release);
            self.home_scope.request_sweep();
            return None;
        };
        // Clear the flag, which may still be set from a time when the process had no free slots.
        self.is_full.store(false, Ordering::Relaxed);
        let (registration, _) = held.series();
        registration.set(Flag::Member);
        if is_adopted {
            registration.set(Flag::Adopted);
        } else {
            tables.insert(registration);
        }
        let member = Arc::new(Member {
            hash,
            key: tables.member_keys.get_or_insert(hash, values),
            lease: Lease::new(held.slot() as u32),
            registration: Arc::downgrade(held.registration()),
            position: Position::default(),
            is_touched: AtomicBool::new(!creates_handle),
        });
        member.position.set(entries.all.len());
        self.table.insert(member.clone());
        let len = entries.all.len();
        if len == entries.all.capacity() {
            // Grow by half instead of doubling: each scope has its own list, so spare capacity adds
            // up.
            entries.all.reserve_exact((len / 2).max(2));
        }

        entries.all.push(MemberState {
            member,
            held: held.clone(),
            idle: Idle::default(),
            had_handle: creates_handle,
            is_owned,
            is_forgotten: false,
            is_adopted,
            joined_after_overflow: self.is_overflow_exported.load(Ordering::Relaxed),
        });
        Some(held)
    }
}
