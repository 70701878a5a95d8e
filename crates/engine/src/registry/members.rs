//! The series (*members*) of a family with dynamic labels: look-up, joining, expiry. How a family begins is in [`register`].
//!
//! A member goes as [`expiry`](super::expiry) says, when no handle holds it and it was idle for the family's time. Taking its
//! slot back revokes the family's tenancy: every thread must ask for its slots again. A member that belongs to its handles
//! ([`Members::own`]), or was forgotten ([`Members::forget`]), need not be idle for any time.
//!
//! What a gauge shows holds until somebody says otherwise, however long ago it was written. So it is idle only once the handles are
//! gone that somebody had of it; one that never had any stays until it is forgotten.
//!
//! Once a family is full its keys are frozen into a map that every thread can read without a lock, so that a flood of
//! label values finds its way to the overflow series at the cost of a look-up.

mod register;

pub(crate) use register::Options;

use super::durations::{DurationScale, second_of_pair};
use super::expiry::{Generation, Idle, Step};
use super::layout::Labels;
use super::{Definition, HeldSlot, Inner, Kind, Series, Tables, class_of, let_go};
use crate::limits::MAX_LABEL_VALUE_BYTES;
use arc_swap::ArcSwapOption;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tachometer_kernel::locks;
use tachometer_kernel::shard::DOMAIN;
use tachometer_kernel::shard::find::Common;
use tachometer_kernel::shard::layout::{Class, Shape};
use tachometer_kernel::shard::tenancy::Tenancy;
use tachometer_kernel::slots::{Slots, is_scalar_sink};
use tachometer_kernel::sync::Ordering;
use tachometer_kernel::sync::held::{Held, lock};

/// See the module.
#[derive(Debug)]
pub(crate) struct Members {
    /// Its number among the families of the process: what threads key their tables by. See `tachometer_kernel::locks::numbers`.
    pub(crate) id: usize,
    pub(crate) tenancy: Tenancy,
    definition: Arc<Definition>,
    /// Shared between the scopes of a metric.
    keys: Arc<[String]>,
    scope: Labels,
    /// That of the definition, where every record finds it.
    shape: Shape,
    /// The same, if records can find their cells faster by it.
    pub(crate) common: Option<Common>,
    pub(crate) scale: DurationScale,
    limit: usize,
    expire_after: Option<Duration>,
    registry: Weak<Inner>,
    frozen: ArcSwapOption<Frozen>,
    /// When a member may have to go though the family has no expiry: [`NONE`], [`SOME`], or, as all that may are held, once
    /// [`let_go`] is another number than this.
    departures: AtomicU64,
    /// Records went to the overflow series before it was shown.
    unsettled: AtomicBool,
    /// A registration with other options was logged.
    warned: AtomicBool,
    table: Mutex<Table>,
    /// Where records go that find no room; the whole family's, if it was refused.
    overflow: HeldSlot,
    /// Set for a family that the registry refused: its records are counted apart.
    refused: bool,
}

#[derive(Debug, Default)]
struct Table {
    members: HashMap<Box<[u8]>, Member>,
    overflow_shown: bool,
}

#[derive(Debug)]
struct Member {
    labels: Labels,
    bound: HeldSlot,
    /// By its value, or count, or number of touches.
    idle: Idle,
    /// Somebody had a handle of it.
    had_handle: bool,
    /// It goes with its last handle.
    owned: bool,
    /// It goes as soon as it has no handle and no new record; asking for it again ends that.
    forgotten: bool,
    /// A gauge that was registered outside the family. It has no slot that counts its updates, so it never expires.
    untracked: bool,
}

impl Member {
    fn new(labels: Labels, bound: HeldSlot) -> Member {
        let (had_handle, owned, forgotten) = (false, false, false);
        let idle = Idle::default();
        Member { labels, bound, idle, had_handle, owned, forgotten, untracked: false }
    }

    /// The slot that lookups return; see [`gauge_slots`].
    fn lookup_slot(&self) -> usize {
        if self.untracked { self.bound.slot() | UNTRACKED } else { self.bound.slot() }
    }

    fn resolved(&self, version: u64) -> Resolved {
        Resolved { slot: self.lookup_slot(), version, overflow: false }
    }
}

impl Drop for Members {
    fn drop(&mut self) {
        locks::numbers().give_back(self.id, self.tenancy.version() + 1);
    }
}

/// Of [`Members::departures`].
const NONE: u64 = u64::MAX;
const SOME: u64 = 0;

/// The keys of a full family.
#[derive(Debug)]
struct Frozen {
    version: u64,
    slots: HashMap<Box<[u8]>, usize>,
}

/// What a look-up found.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Resolved {
    pub(crate) slot: usize,
    pub(crate) version: u64,
    /// The slot is that of the overflow series, which never expires.
    pub(crate) overflow: bool,
}

impl Members {
    pub(crate) fn name(&self) -> &str {
        &self.definition.name
    }

    #[inline(always)]
    pub(crate) fn shape(&self) -> Shape {
        self.shape
    }

    /// The overflow series, for a record that must not wait for a lock; [`Members::settle`] puts it on the page.
    pub(crate) fn overflow(&self) -> &HeldSlot {
        // Relaxed: the same thread settles it.
        self.unsettled.store(true, Ordering::Relaxed);
        &self.overflow
    }

    pub(crate) fn settle(&self) {
        // Relaxed: as above.
        if self.unsettled.swap(false, Ordering::Relaxed) {
            self.show_overflow();
        }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// The slot of `values`, joining the family if there is room.
    #[cold]
    pub(crate) fn resolve(&self, values: &[&str]) -> Resolved {
        let too_long = values.iter().any(|value| value.len() > MAX_LABEL_VALUE_BYTES);
        if too_long || self.refused {
            return self.to_overflow();
        }
        if let Some(frozen) = &*self.frozen.load() {
            return match frozen.slots.get(&key_of(values)) {
                Some(&slot) => Resolved { slot, version: frozen.version, overflow: false },
                None => self.to_overflow(),
            };
        }
        match self.join(values, None) {
            Some((_, resolved)) => resolved,
            None => self.to_overflow(),
        }
    }

    /// A place in the series of `values` that keeps it from expiring; the overflow series if the family is full.
    pub(crate) fn handle(&self, values: &[&str]) -> HeldSlot {
        self.keep(values, false)
    }

    /// As [`Members::handle`]; the series goes with the last such place.
    pub(crate) fn own(&self, values: &[&str]) -> HeldSlot {
        self.keep(values, true)
    }

    fn keep(&self, values: &[&str], owned: bool) -> HeldSlot {
        let too_long = values.iter().any(|value| value.len() > MAX_LABEL_VALUE_BYTES);
        let may_join = !too_long && !self.refused;
        let joined = may_join.then(|| self.join(values, Some(owned))).flatten();
        joined.map_or_else(
            || {
                self.to_overflow();
                self.overflow.clone()
            },
            |(bound, _)| bound,
        )
    }

    fn to_overflow(&self) -> Resolved {
        DOMAIN.count_overflow_series();
        self.show_overflow();
        Resolved { slot: self.overflow.slot(), version: 0, overflow: true }
    }

    /// Puts the overflow series on the page, when it is first needed.
    fn show_overflow(&self) {
        if self.refused || self.frozen.load().is_some() {
            return;
        }
        let Some(registry) = self.registry.upgrade() else { return };
        let _setup = locks::setup();
        let mut state = registry.lock();
        self.show_overflow_in(&mut state, &mut self.lock());
    }

    fn show_overflow_in(&self, state: &mut Tables, table: &mut Table) {
        if !std::mem::replace(&mut table.overflow_shown, true) {
            let label = [("overflow".to_owned(), "true".to_owned())];
            self.show(state, &label, &self.overflow);
        }
    }

    /// All labels of the member whose own are `own`.
    fn labels(&self, own: &[(String, String)]) -> Labels {
        let mut labels = [&self.scope[..], own].concat();
        // The canonical form: see `checked_labels`.
        labels.retain(|(_, value)| !value.is_empty());
        labels.sort_by(|a, b| a.0.cmp(&b.0));
        labels.into()
    }

    /// A series that was registered by itself with the labels of a member.
    fn registered<'a>(&self, state: &'a Tables, own: &[(String, String)]) -> Option<&'a Series> {
        state.families.get(&self.definition.name)?.series.get(&self.labels(own))
    }

    fn allot(&self, slots: &mut Slots) -> Option<HeldSlot> {
        let len = width(self.definition.kind) * self.scale.width();
        let range = slots.allot(class_of(&self.definition), len, DOMAIN.shared()?).ok()?;
        Some(HeldSlot::owning(self.definition.clone(), range))
    }

    fn show(&self, state: &mut Tables, own: &[(String, String)], bound: &HeldSlot) -> Labels {
        state.insert_held(self.labels(own), bound)
    }

    fn lock(&self) -> Held<'_, Table> {
        lock(&self.table)
    }

    /// Lets the members go whose label `key` is `value`, as soon as nobody has a handle of them or records in them.
    pub(crate) fn forget(&self, key: &str, value: &str) {
        let Some(nth) = self.keys.iter().position(|own| own == key) else { return };
        let _setup = locks::setup();
        let mut table = self.lock();
        for (own, member) in &mut table.members {
            member.forgotten |= nth_value(own, nth) == Some(value.as_bytes());
        }
        // Relaxed: read under the same locks; see `sweep` for who reads it before.
        self.departures.store(SOME, Ordering::Relaxed);
    }

    /// The member of `values`, which joins now if there is room and comes back if it was leaving. For a `handle`, it is said
    /// whether the member belongs to it.
    fn join(&self, values: &[&str], handle: Option<bool>) -> Option<(HeldSlot, Resolved)> {
        let (had_handle, owned) = (handle.is_some(), handle == Some(true));
        let registry = self.registry.upgrade()?;
        let mut slots = locks::setup();
        let mut state = registry.lock();
        let mut table = self.lock();
        if owned {
            // Relaxed: as in `forget`.
            self.departures.store(SOME, Ordering::Relaxed);
        }
        let version = self.tenancy.version();
        let key = key_of(values);
        if let Some(member) = table.members.get_mut(&key) {
            member.idle.keep();
            if had_handle {
                // A handle's records are not seen as uses.
                member.idle.renew();
            }
            member.forgotten = false;
            member.had_handle |= had_handle;
            member.owned |= owned;
            return Some((member.bound.clone(), member.resolved(version)));
        }
        let own: Vec<_> =
            self.keys.iter().zip(values).map(|(k, v)| (k.clone(), v.to_string())).collect();
        let room = table.members.len() < self.limit;
        state.evict(&self.definition.name, &self.labels(&own));
        let registered = self.registered(&state, &own);
        let untracked = registered.is_some() && self.definition.kind == Kind::Gauge;
        let bound = match registered {
            _ if !room => None,
            // A series that cannot be adopted does not make the family full.
            Some(series) => Some(series.hold()?),
            None => self.allot(&mut slots),
        };
        let Some(bound) = bound else {
            self.freeze(&mut state, &mut table, version);
            return None;
        };
        // It may have been full for want of slots alone, which others have given back.
        self.frozen.store(None);
        let labels = self.show(&mut state, &own, &bound);
        let member = Member { had_handle, owned, untracked, ..Member::new(labels, bound.clone()) };
        let resolved = member.resolved(version);
        table.members.insert(key, member);
        Some((bound, resolved))
    }

    /// No more may join: from now on a stranger is told so without a lock.
    fn freeze(&self, state: &mut Tables, table: &mut Table, version: u64) {
        self.show_overflow_in(state, table);
        // Whoever changes the table takes the map away.
        if self.frozen.load().is_some() {
            return;
        }
        // A member that is leaving may come back, which needs the lock: leave the map open while there is one.
        if table.members.values().all(|member| !member.idle.is_leaving()) {
            let slots = table.members.iter().map(|(k, m)| (k.clone(), m.lookup_slot())).collect();
            self.frozen.store(Some(Arc::new(Frozen { version, slots })));
        }
    }

    /// Lets idle members go: called after each generation.
    pub(super) fn sweep(&self, generation: &Generation<'_>) {
        // Relaxed: whoever sets it later is served by the next generation.
        let (departures, let_go) = (self.departures.load(Ordering::Relaxed), let_go());
        if self.expire_after.is_none() && [NONE, let_go].contains(&departures) {
            return;
        }
        let Some(registry) = self.registry.upgrade() else { return };
        let _setup = locks::setup();
        let mut state = registry.lock();
        let mut table = self.lock();
        // What was counted then was not looked at since: that it is more now says nothing.
        let was_quiet = self.expire_after.is_none() && departures != SOME;
        let (mut gone, mut revoke, mut all_held) = (Vec::new(), false, true);
        for (key, member) in table.members.iter_mut().filter(|(_, member)| !member.untracked) {
            let kind = self.definition.kind;
            let count = |slot| (generation.value)(slot, kind);
            let mut value = count(touched_slot(kind, member.bound.slot()));
            if self.scale.is_paired() {
                value = value.wrapping_add(count(second_of_pair(member.bound.slot())));
            }
            let held = member.bound.has_other_holders();
            let used = member.idle.count(value) && !was_quiet || held;
            let open = match kind {
                // What was added and not taken off yet is in use: began it from zero, it would fall below.
                Kind::UpDownCounter => value != 0,
                Kind::Gauge => !member.had_handle,
                _ => false,
            };
            let after = self.expire_after.filter(|_| !open);
            let at_once = member.owned || member.forgotten;
            all_held &= held || !at_once;
            let is_due = |idle| at_once || after.is_some_and(|limit| idle >= limit);
            match member.idle.step(generation, used, is_due) {
                Step::Goes => gone.push(key.clone()),
                Step::Leaves => revoke = true,
                Step::Returns | Step::Stays => {}
            }
        }
        if departures != NONE {
            // Relaxed: as in `forget`.
            self.departures.store(if all_held { let_go } else { SOME }, Ordering::Relaxed);
        }
        if revoke || !gone.is_empty() {
            self.frozen.store(None);
        }
        if revoke {
            self.tenancy.revoke();
        }
        for key in gone {
            let member = table.members.remove(&key).expect("listed above");
            let family = state.families.get_mut(&self.definition.name).expect("it has members");
            family.series.remove(&member.labels);
            state.version += 1;
            // Dropping the member's and the series' hold on the slots retires them.
        }
    }
}

/// Ends each value of a key.
pub(crate) const SEPARATOR: u8 = 0xFF;

/// The key of `values`.
pub(crate) fn key_of<S: AsRef<str>>(values: &[S]) -> Box<[u8]> {
    let mut key = Vec::with_capacity(values.iter().map(|v| v.as_ref().len() + 1).sum());
    for value in values {
        key.extend_from_slice(value.as_ref().as_bytes());
        key.push(SEPARATOR);
    }
    key.into()
}

/// The value of the label at `nth`, out of a member's key.
fn nth_value(key: &[u8], nth: usize) -> Option<&[u8]> {
    // Each value ends with a byte that no text has.
    key.split(|&byte| byte == SEPARATOR).nth(nth)
}

/// Slots of a member: a gauge has a second one, which counts how often it was touched.
fn width(kind: Kind) -> usize {
    if kind == Kind::Gauge { 2 } else { 1 }
}

/// Set in the slot that a lookup returns for an [untracked](Member::untracked) gauge. Slots are multiples of eight.
const UNTRACKED: usize = 1;

/// Splits the slot that a lookup of a gauge returned into that of its value and, if it has one, that which counts updates.
#[inline(always)]
pub(crate) fn gauge_slots(slot: usize) -> (usize, Option<usize>) {
    (slot & !UNTRACKED, (slot & UNTRACKED == 0).then(|| touched_slot(Kind::Gauge, slot)))
}

/// The slot that tells whether a member is in use.
fn touched_slot(kind: Kind, slot: usize) -> usize {
    let second = kind == Kind::Gauge && !is_scalar_sink(slot);
    if second { slot + Class::Scalar.stride() } else { slot }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_is_found_in_a_members_key() {
        let key = key_of(&["a", "", "bc"]);
        let values: Vec<_> = (0..3).map(|nth| nth_value(&key, nth).unwrap()).collect();
        assert_eq!(values, [&b"a"[..], b"", b"bc"]);
    }

    #[test]
    fn only_gauges_need_a_second_slot() {
        assert_eq!((width(Kind::Counter), width(Kind::Gauge), width(Kind::Histogram)), (1, 2, 1));
        assert_eq!(touched_slot(Kind::Gauge, 512), 520);
        assert_eq!(touched_slot(Kind::Counter, 512), 512);
    }
}
