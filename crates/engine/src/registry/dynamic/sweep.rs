//! Removes the idle members (series) of a family. A sweep runs during a snapshot, and takes each
//! member through one of the steps that [`expiry`](crate::registry::expiry) describes.
//!
//! A member is removed when no handle or timer holds it and it has been idle for the expiry time. A
//! member that is [owned by its handles](super::Purpose::OwningHandle) or was
//! [forgotten](DynamicFamily::forget) is removed without waiting for that time.
//!
//! Without an engine, the calls that leave such members behind
//! [sweep the family themselves](DynamicFamily::sweep_without_engine).
//!
//! A gauge's value stays valid however long ago it was set. A gauge can therefore expire only if
//! nothing but handles have changed it, and they have all been dropped. Any other gauge stays until
//! it is forgotten, or until it is zero after it has had a guard.

use super::aliases::Aliases;
use super::{DynamicFamily, MUST_SWEEP, Member, MemberList, MemberState, NO_REMOVALS};
use crate::Kind;
use crate::registry::Tables;
use crate::registry::allocation::is_float;
use crate::registry::idle::{ExpiryAction, SweepContext, count_or_value};
use crate::registry::registration::Flag;
use crate::registry::scan::CHUNK_LEN;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tachometer_kernel::sync::reentrancy::Busy;
use tachometer_kernel::{census, locks};

/// Without an engine, a family is swept when about one in this many of its members may have left.
const MEMBERS_PER_DEPARTURE: usize = 8;
/// A smaller family counts as this large, unless its limit is lower, because each sweep needs a cut.
const MIN_MEMBERS_PER_CUT: usize = 1_024;
/// Short, because the caller may have a group of updates open, which the cut would wait for in vain.
const CUT_TIMEOUT: Duration = Duration::from_millis(1);

impl DynamicFamily {
    /// Sweeps the family, and requests another sweep if members may be due for removal later.
    /// Called only if a sweep was requested for the family's scope.
    pub(in crate::registry) fn sweep(&self, context: &SweepContext<'_>) {
        self.report_overflow();
        self.sweep_members(context);
        if self.config.expire_after.is_some()
            || self.pending_removals.load(Ordering::Relaxed) == MUST_SWEEP
        {
            self.scope.request_sweep();
        }
    }

    /// Makes a cut and sweeps the family, if no engine does so and enough members have been forgotten
    /// or have lost a handle. This takes constant time for each of those on average.
    pub(crate) fn sweep_without_engine(&self) {
        let dropped_handles = self.scope.dropped_handles();
        let departures =
            dropped_handles.wrapping_sub(self.departures_at_sweep.load(Ordering::Relaxed));
        let is_due = |members: usize| departures >= (members / MEMBERS_PER_DEPARTURE) as u64;
        if !is_due(self.limit().min(MIN_MEMBERS_PER_CUT)) {
            return;
        }
        let (Some(_busy), Some(registry)) = (Busy::begin(), self.scope.registry()) else { return };
        let (has_engine, len) =
            registry.with_tables(|it| (it.has_engine(), self.lock().states.len()));
        if !has_engine && !is_due(len) {
            return;
        }
        self.departures_at_sweep.store(dropped_handles, Ordering::Relaxed);
        if has_engine {
            return;
        }
        let mut cutter = locks::cutter();
        // An engine that has started meanwhile must get the final values.
        if registry.lock().has_engine() {
            return;
        }
        let cut = locks::cut(&mut cutter, CUT_TIMEOUT);
        let _census = census::share();
        self.sweep_members(&SweepContext {
            // Only an engine has a clock, so no idle time passes.
            now: Duration::ZERO,
            is_settled: cut.is_settled(),
            read_total: &|slot, kind| count_or_value(&cutter, slot, kind),
            take_extremes: &|_| unreachable!("the sweep of a family reads no extremes"),
            peak_window: Duration::ZERO,
        });
        while registry.lock().interner.prune() {}
    }

    /// Advances the expiry of each member, holding the locks for one chunk of members at a time.
    fn sweep_members(&self, context: &SweepContext<'_>) {
        if self.lacks_slots.load(Ordering::Relaxed)
            && self.lacks_slots.swap(false, Ordering::Acquire)
        {
            // Other metrics may have freed slots, so let the family try to add members again.
            self.is_full.store(false, Ordering::Relaxed);
        }

        // Relaxed: a store that this load misses is handled after the next snapshot.
        let pending_removals = self.pending_removals.load(Ordering::Relaxed);
        let dropped_handles = self.scope.dropped_handles();
        // Without expiry, skip the sweep if no member waits for removal, or if all waiting members
        // had handles at the last sweep and no handle has been dropped since. In the second case,
        // the last sweep stored `dropped_handles` in `pending_removals`, and the two still match.
        if self.config.expire_after.is_none()
            && [NO_REMOVALS, dropped_handles].contains(&pending_removals)
        {
            return;
        }
        let Some(registry) = self.scope.registry() else { return };
        // If earlier sweeps skipped the members, their stored counts are out of date, and a changed
        // count does not imply recent use.
        let was_skipped = self.config.expire_after.is_none() && pending_removals != MUST_SWEEP;

        // Visit the members backwards, because a removal moves the last member into the gap. The
        // members below `end` have not been visited yet.
        let mut end = usize::MAX;
        let mut initial_requests = None;
        // Stays `true` if every member that waits for removal has a handle whose drop will request
        // a sweep.
        let mut all_await_handle_drop = true;
        while end > 0 {
            let mut members = self.lock();
            let initial_requests = *initial_requests.get_or_insert(members.sweep_requests);
            end = end.min(members.states.len());
            let start = end.saturating_sub(CHUNK_LEN);
            let mut expired = Vec::new();
            let MemberList { states, aliases, .. } = &mut *members;
            for entry in states[start..end].iter_mut().rev() {
                let has_handle = entry.has_handles();
                if entry.is_owned_by_handles || entry.is_forgotten {
                    // An adopted series notifies its own scope, which may not be the family's.
                    let registration = entry.registration();
                    let will_notify =
                        !registration.has(Flag::Adopted) && registration.notifies_scope();
                    all_await_handle_drop &= has_handle && will_notify;
                }
                match self.step(entry, aliases, context, has_handle, was_skipped) {
                    ExpiryAction::Keep => {}
                    ExpiryAction::Revoke => {
                        aliases.keys_of(entry).for_each(|member| member.lease.revoke());
                    }
                    ExpiryAction::Renew => renew(entry, aliases),
                    ExpiryAction::Unregister => expired.push(entry.member.clone()),
                }
                if self.must_watch_for_updates(entry) {
                    aliases.keys_of(entry).for_each(|member| member.lease.revoke());
                }
            }
            end = start;

            // After the last chunk, record when the next sweep is needed. Leave the value alone if
            // a full sweep was requested in the meantime.
            if end == 0
                && pending_removals != NO_REMOVALS
                && members.sweep_requests == initial_requests
            {
                let next_state = if all_await_handle_drop { dropped_handles } else { MUST_SWEEP };
                self.pending_removals.store(next_state, Ordering::Relaxed);
            }
            drop(members);
            if !expired.is_empty() {
                registry.with_tables(|tables| self.remove_idle(tables, &mut self.lock(), &expired));
            }
        }
    }

    /// Whether the next update of `entry` must take the slow path, which marks the member as used.
    /// An up-down counter at zero can be raised and lowered between two snapshots, which its value
    /// does not show. Marking it on the fast path would cost every update instead of one.
    fn must_watch_for_updates(&self, entry: &MemberState) -> bool {
        self.definition.kind == Kind::UpDownCounter
            && self.config.expire_after.is_some()
            && entry.idle.last_count() == 0
            && !entry.idle.is_expiring()
    }

    /// Advances the expiry of one member. `was_skipped` is whether earlier sweeps skipped the
    /// member, so that its stored count is out of date.
    fn step(
        &self,
        entry: &mut MemberState,
        aliases: &Aliases,
        context: &SweepContext<'_>,
        has_handle: bool,
        was_skipped: bool,
    ) -> ExpiryAction {
        let kind = self.definition.kind;
        let value = context.count_of(&entry.guard);
        let (mut is_touched, mut is_visited) = (false, false);
        for member in aliases.keys_of(entry) {
            is_touched |= member.take_touched();
            is_visited |= member.take_visited();
        }
        let is_updated = match kind {
            Kind::Gauge => is_touched,
            _ if is_float(kind) => is_touched | entry.idle.update_count(value),
            _ => entry.idle.update_count(value),
        };
        // A handle may have come and gone since the last sweep, with updates that are too late for
        // this snapshot.
        let had_handle = has_handle || is_touched && !self.updates_touch();
        if is_touched && !is_float(kind) {
            // The series has got a handle after it was forgotten, or is a gauge that was set since.
            entry.is_forgotten = false;
        }

        let must_keep_value = match kind {
            // Keep a non-zero up-down counter. If it expired and restarted from zero, the
            // outstanding decrements would make it negative.
            Kind::UpDownCounter => value != 0,
            Kind::Gauge => {
                entry.was_changed_by_lookup |= is_touched || is_visited;
                let belongs_to_handles = entry.had_handle && !entry.was_changed_by_lookup;
                // A gauge that guards count in is idle at zero, like an up-down counter. One that
                // began as NaN never gets there.
                let is_at_rest = value == 0 || f64::from_bits(value).is_nan();
                !(belongs_to_handles || entry.member.lends_slots() && is_at_rest)
            }
            _ => false,
        };
        let expire_after = if must_keep_value { None } else { self.config.expire_after };
        let awaits_decrements = kind == Kind::UpDownCounter && must_keep_value;
        let is_immediate = entry.is_owned_by_handles || entry.is_forgotten && !awaits_decrements;
        // Looking for timers asks each thread, so it begins only when the series is due. From then
        // on, a timer counts as a handle.
        entry.has_timers = entry.has_timers && entry.guard.has_timers();
        let was_used = is_updated && !was_skipped || had_handle || is_visited || entry.has_timers;
        entry.idle.step(context, was_used, |idle| {
            let is_due = is_immediate || expire_after.is_some_and(|limit| idle >= limit);
            entry.has_timers = is_due && entry.guard.has_timers();
            is_due && !entry.has_timers
        })
    }

    /// Removes the `expired` members, unless they were looked up or removed since they were found
    /// idle.
    fn remove_idle(&self, tables: &mut Tables, members: &mut MemberList, expired: &[Arc<Member>]) {
        for member in expired {
            let position = member.position.get();
            let entry = members.states.get_mut(position);
            let Some(entry) = entry.filter(|entry| Arc::ptr_eq(&entry.member, member)) else {
                continue;
            };
            let (_, labels) = entry.guard.series();
            // Whether a newer series with the same labels is waiting to take the place of this one.
            let has_successor =
                tables.families[&self.definition.name].waiting.newest(labels).is_some();
            if has_successor
                // In this order, because a handle can start a timer just before it is dropped.
                || entry.has_handles() || entry.guard.has_timers()
                || !members.aliases.keys_of(entry).all(|member| member.lease.end())
            {
                renew(entry, &members.aliases);
                continue;
            }

            self.is_full.store(false, Ordering::Relaxed);
            if entry.is_owned_by_handles || entry.is_forgotten {
                members.aliases.keys_of(entry).for_each(|member| self.count_removal(member.hash));
            }
            // The series' slots are freed once both the entry and the series have been dropped.
            let entry = members.remove(position, &self.table);
            let registration = entry.registration();
            // If the family's own scope has registered the series after the family, it has only taken
            // a handle to it, as far as expiry goes. `forget` leaves it to that scope, like `remove`.
            let is_registered_elsewhere = tables.scopes.homes_of(registration).iter().any(|home| {
                entry.is_forgotten
                    || *home != self.scope.labels
                    || !registration.has(Flag::CreatedByFamily)
            });
            if entry.family_count() == 1 && !is_registered_elsewhere {
                registration.labels().for_each(|labels| tables.remove(registration, labels));
                tables.scopes.remove_expired(registration);
                tables.adopters.remove(registration);
            }
        }
    }
}

/// Postpones the removal of a series, and renews the leases of all its keys.
fn renew(entry: &mut MemberState, aliases: &Aliases) {
    entry.postpone_removal();
    for member in aliases.keys_of(entry) {
        member.lease.renew(entry.guard.slot() as u32);
    }
}
