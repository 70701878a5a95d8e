//! A family whose label values are only known at run time, and the lookup of its member series.
//!
//! Updates find a [`Member`] in a lock-free table. The rest of a member's state is in a
//! [`MemberState`], under a mutex. [`register`] creates a family, [`insert`] adds members,
//! [`sweep`] removes idle members during each snapshot, and [`remove`] removes members on request.
//!
//! Label values beyond the family's limit are counted in [`overflow`] series, or refused. A flag
//! marks the family as full, so that even a flood of new label values takes no lock. The exceptions
//! are a family of gauges that [may share series](DynamicFamily::expect_shared_series), and a gauge
//! that is refused [while its series is created](DynamicFamily::find_after_refusal).

mod acquire;
mod aliases;
mod bloom_filter;
mod by_label;
mod derived;
mod encoding;
mod format;
mod insert;
pub(crate) mod key;
mod overflow;
mod refused_guards;
mod register;
mod removals;
mod remove;
pub(crate) mod size;
mod sweep;

pub(crate) use acquire::SeriesReservation;
pub(crate) use format::{Format, may_add_series};
pub(crate) use insert::Purpose;
pub(super) use key::RecentKeys;
pub(crate) use key::hash_of;
pub(crate) use refused_guards::RefusedGuard;

use super::allocation::{Place, is_float};
use super::idle::IdleState;
use super::registration::{Registration, SlotGuard};
use super::scope::Scope;
use super::series_labels::SeriesLabels;
use crate::Kind;
use crate::options::Encoding;
use aliases::Aliases;
use by_label::LabelIndex;
use key::{Field, Packed, are_short, is_key};
use once_cell::race::OnceBox;
use overflow::Overflowed;
use removals::Removals;
use size::FamilySize;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tachometer_kernel::lease::Lease;
use tachometer_kernel::locks;
use tachometer_kernel::record::{Access, InUpdate};
use tachometer_kernel::sync::reentrancy::{BusyMutexGuard, lock};
use tachometer_kernel::table::{Hashed, Table};
use tachometer_model::Definition;
use tachometer_model::durations::DurationScale;
use tachometer_model::layout::Labels;

/// A family with dynamic labels.
#[derive(Debug)]
pub(crate) struct DynamicFamily {
    table: Table<Member>,
    definition: Arc<Definition>,
    config: Arc<Config>,
    /// The constant labels: those of `scope`, and any others that the family was registered with.
    constant_labels: Labels,
    /// How durations are converted for a histogram.
    pub(crate) scale: DurationScale,
    /// The scope that the family was registered through.
    scope: Arc<Scope>,
    /// Tracks the members that were [forgotten](DynamicFamily::forget) or are [owned by their
    /// handles](Purpose::OwningHandle). Sweeps must remove such members even if the family has no
    /// expiry.
    ///
    /// - [`NO_REMOVALS`]: there is no such member.
    /// - [`MUST_SWEEP`]: such a member may be due for removal.
    /// - Any other value: all such members had handles when [`Scope::dropped_handles`] had this
    ///   value, so no sweep is needed until that count changes.
    pending_removals: AtomicU64,
    /// [`Scope::dropped_handles`] when [`DynamicFamily::sweep_without_engine`] was last due, less one
    /// for each `forget` since. Relaxed: it only decides when to sweep.
    departures_at_sweep: AtomicU64,
    /// The members that the application has removed. A timer checks this list when it stops, so
    /// that it does not recreate a series that was removed while it was running.
    removals: Removals,
    /// Whether the family has no capacity for new members. Stored with `Release` after the last
    /// member was inserted.
    is_full: AtomicBool,
    /// The family became full below its limit, because the process had no free slot. Stored with
    /// `Release` after `is_full` was set.
    lacks_slots: AtomicBool,
    /// See [`DynamicFamily::expect_shared_series`]. Relaxed: a lookup has to find only the series
    /// whose creation happened before it.
    may_share_gauges: AtomicBool,
    /// The maximum number of members, or `u32::MAX` if none was chosen. Relaxed: it changes under
    /// [`locks::setup`].
    limit: AtomicU32,
    /// The labels that overflow series keep, with one bit for each index.
    kept_labels: AtomicU32,
    /// Whether `overflow` is exported.
    is_overflow_exported: AtomicBool,
    /// Updates went to `overflow` before it was exported.
    is_export_pending: AtomicBool,
    /// Whether an update was [refused](DynamicFamily::refuses) since the last sweep.
    has_refused: AtomicBool,
    /// Whether the warning about a registration with different options was logged.
    has_warned: AtomicBool,
    /// Whether a lookup with the wrong number of label values was logged.
    has_logged_label_count: AtomicBool,
    /// Whether two keys with the same text were logged.
    has_logged_shared_text: AtomicBool,
    members: Mutex<MemberList>,
    /// The plain [`overflow`] series. It receives all updates if the family was rejected. In a
    /// family of gauges, it receives the refused updates and is never exported.
    overflow: SlotGuard,
    /// Set under the registry's lock, when the first overflow series is exported.
    overflowed: OnceBox<Overflowed>,
    /// The family was unregistered, and discards all updates. Set under the registry's lock.
    has_ended: AtomicBool,
    /// A `static` refers to the family, so the family cannot be unregistered.
    is_pinned: AtomicBool,
    /// The registry rejected the family, so all its updates go to `overflow`.
    is_rejected: bool,
}

/// The label names and the expiry of a family. If a metric is registered in several scopes, its
/// families usually share one `Config`.
#[derive(Debug, PartialEq)]
struct Config {
    label_names: Box<[String]>,
    /// The encoding of each label in `label_names`, or empty if all labels are strings.
    encodings: &'static [Encoding],
    expire_after: Option<Duration>,
}

/// The part of a series' state that is needed to record an update.
#[derive(Debug)]
pub(crate) struct Member {
    hash: u64,
    /// The label values, in the form that [`key`] describes.
    key: Arc<[Field]>,
    /// A revocable claim on the series' storage slot. Updates obtain the slot from this lease,
    /// until the series expires.
    pub(crate) lease: Lease,
    /// See [`Place::hdr_slot`].
    hdr_slot: u32,
    /// The owner of the series' slots. The reference is weak, because a strong reference would
    /// count as a handle and keep the series from expiring.
    registration: Weak<Registration>,
    /// The index of its [`MemberState`] in the family's [`MemberList`].
    position: Position,
    /// Whether the series was looked up since the last sweep, for a handle or for
    /// [some updates](DynamicFamily::updates_touch). Comparing values is not enough, because a gauge can be set to the same value
    /// repeatedly.
    is_touched: AtomicBool,
    /// Whether the series was used since the last sweep in a way that its value may not show, such
    /// as for a timer. Unlike `is_touched`, this never cancels [`DynamicFamily::forget`].
    is_visited: AtomicBool,
    /// Whether lookups may take references to the series' slots; see [`acquire`]. It is set under
    /// the family's `members` lock, and never cleared.
    lends_slots: AtomicBool,
}

/// An index in a [`MemberList`]. Each member has a slot and a process has fewer than 2^24 slots, so
/// three bytes are enough. Relaxed: all accesses hold the family's `members` lock.
#[derive(Debug, Default)]
struct Position([AtomicU8; 3]);

impl Position {
    fn get(&self) -> usize {
        let [low, middle, high] = self.0.each_ref().map(|byte| byte.load(Ordering::Relaxed));
        u32::from_le_bytes([low, middle, high, 0]) as usize
    }

    fn set(&self, index: usize) {
        assert!(index < 1 << 24, "a process has fewer than 2^24 slots");
        for (byte, value) in self.0.iter().zip(index.to_le_bytes()) {
            byte.store(value, Ordering::Relaxed);
        }
    }
}

impl Hashed for Member {
    #[inline(always)]
    fn hash(&self) -> u64 {
        self.hash
    }
}

impl Member {
    /// Returns the place of the series. `slot` comes from its lease.
    #[inline(always)]
    pub(crate) fn place(&self, slot: u32) -> Place {
        Place { slot, hdr_slot: self.hdr_slot }
    }

    /// Marks the member as used. Relaxed: a snapshot waits for the updates in progress before it
    /// sweeps, which makes the flag visible to the sweep.
    #[inline(always)]
    pub(crate) fn touch(&self) {
        if !self.is_touched.load(Ordering::Relaxed) {
            self.is_touched.store(true, Ordering::Relaxed);
        }
    }

    /// Like [`Member::touch`], for `is_visited`.
    #[inline(always)]
    fn visit(&self) {
        if !self.is_visited.load(Ordering::Relaxed) {
            self.is_visited.store(true, Ordering::Relaxed);
        }
    }

    /// Returns whether the member was [visited](Member::visit), and clears the mark.
    fn take_visited(&self) -> bool {
        self.is_visited.load(Ordering::Relaxed) && self.is_visited.swap(false, Ordering::Relaxed)
    }

    /// Returns whether the member was [touched](Member::touch), and clears the mark.
    fn take_touched(&self) -> bool {
        self.is_touched.load(Ordering::Relaxed) && self.is_touched.swap(false, Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
struct MemberList {
    states: Vec<MemberState>,
    aliases: Aliases,
    size: FamilySize,
    by_label: Option<Box<LabelIndex>>,
    /// Counts the calls of [`DynamicFamily::request_full_sweep`], so that a sweep can detect a
    /// request that arrives while it runs.
    sweep_requests: u64,
}

/// The part of a series' state that is needed for registration and expiry.
///
/// A series can be a member of several families. It leaves each by that family's rules, and ends
/// when it leaves the last, unless it is also registered outside any family.
#[derive(Debug)]
struct MemberState {
    member: Arc<Member>,
    guard: SlotGuard,
    idle: IdleState,
    /// Whether a handle to the series was ever created.
    had_handle: bool,
    /// Whether the series is a gauge that a lookup has changed. Its value then outlasts its handles.
    was_changed_by_lookup: bool,
    /// Whether the series is removed when its last handle is dropped.
    is_owned_by_handles: bool,
    /// Set by [`DynamicFamily::forget`]. The series is then removed as soon as it has no handle and
    /// no new update. Only a new handle, or a lookup that changes a gauge, clears this flag.
    is_forgotten: bool,
    /// Whether a timer has kept the series from expiring, and was still running at the last sweep.
    has_timers: bool,
    /// The series was added after the family had overflowed, so the overflow series may have some
    /// of its updates.
    was_added_after_overflow: bool,
}

/// A value of [`DynamicFamily::pending_removals`]: no member waits for removal.
const NO_REMOVALS: u64 = u64::MAX;
/// A value of [`DynamicFamily::pending_removals`]: the next sweep must look at every member.
const MUST_SWEEP: u64 = 0;

impl DynamicFamily {
    pub(crate) fn name(&self) -> &str {
        &self.definition.name
    }

    pub(crate) fn definition(&self) -> &Definition {
        &self.definition
    }

    /// Returns a view of the family's registry that adds its constant labels.
    pub(crate) fn registry_view(&self) -> Option<super::Registry> {
        let (inner, scope) = (self.scope.registry()?, self.constant_labels.clone());
        let gives_way = Default::default();
        Some(super::Registry { inner, scope, owner: None, gives_way, carried: None })
    }

    pub(super) fn constant_labels(&self) -> SeriesLabels<'_> {
        (&self.constant_labels).into()
    }

    pub(super) fn constant_names(&self) -> Box<[String]> {
        self.constant_labels.iter().map(|(name, _)| name.clone()).collect()
    }

    /// Makes a family of gauges look for a series under the registry's lock before it refuses an
    /// update. If something else has created that series, a refusal would leave an old value in it.
    pub(super) fn expect_shared_series(&self) {
        self.may_share_gauges.store(true, Ordering::Relaxed);
    }

    /// Whether the registry rejected the family, so that one slot counts all of its updates.
    pub(crate) fn is_rejected(&self) -> bool {
        self.is_rejected
    }

    /// Whether the family was unregistered.
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }

    /// Returns the member with the label values `values`. `hash` is the hash of those values.
    #[inline(always)]
    pub(crate) fn get<'a>(
        &'a self,
        access: &'a impl InUpdate,
        hash: u64,
        values: &[Packed<'_>],
    ) -> Option<&'a Member> {
        self.table.get(
            access,
            hash,
            #[inline(always)]
            |member| is_key(&member.key, values),
        )
    }

    /// Like [`Self::get`], outside an update. This locks the table.
    fn find(&self, hash: u64, values: &[Packed<'_>]) -> Option<Arc<Member>> {
        self.table.find(hash, |member| is_key(&member.key, values))
    }

    /// Like [`Self::get`], but faster for short values whose number is known after inlining.
    #[inline(always)]
    pub(crate) fn get_inlined<'a>(
        &'a self,
        access: &'a impl InUpdate,
        hash: u64,
        values: &[Packed<'_>],
    ) -> Option<&'a Member> {
        if !are_short(values.iter().map(|value| value.as_text())) {
            return self.get(access, hash, values);
        }
        self.table.get(
            access,
            hash,
            #[inline(always)]
            |member| {
                if member.key.len() != values.len() {
                    return false;
                }
                for (value, field) in values.iter().zip(&*member.key) {
                    if !value.has_field(field) {
                        return false;
                    }
                }
                true
            },
        )
    }

    /// Returns the place in which `access` can update the series of `values`, and cancels a pending
    /// expiry of that series. Returns the place of an overflow series if `values` cannot become a
    /// member, and `None` if the series must be created first.
    pub(crate) fn place_for_update(
        &self,
        access: &Access,
        hash: u64,
        values: &[Packed<'_>],
        purpose: Purpose,
    ) -> Option<Place> {
        if let Some(member) = self.get(access, hash, values) {
            let slot = member.lease.claim()?;
            self.mark_use(member, Purpose::Update);
            return Some(member.place(slot));
        }
        self.overflow_if_no_room(access, hash, values, purpose).map(SlotGuard::place)
    }

    /// Returns the [`overflow`] storage of `values`, if that exists and they cannot become a member.
    fn overflow_if_no_room<'a>(
        &'a self,
        access: &'a Access,
        hash: u64,
        values: &[Packed<'_>],
        purpose: Purpose,
    ) -> Option<&'a SlotGuard> {
        // Load the flag before the lookup, so that the lookup finds the member that made the family
        // full.
        let has_room =
            !self.is_full.load(Ordering::Acquire) && !self.has_lost_changes(hash, purpose);
        let may_join = has_room || self.may_share_gauges.load(Ordering::Relaxed);
        if may_join && self.are_valid(values)
            || self.has_ended()
            || self.get(access, hash, values).is_some()
        {
            return None;
        }
        self.find_overflow(access, hash, values, purpose)
    }

    /// Whether `values` are valid label values for a member. This does not check the limit.
    fn are_valid(&self, values: &[Packed<'_>]) -> bool {
        !self.is_rejected
            && values.len() == self.config.label_names.len()
            && values.iter().enumerate().all(|(index, value)| self.encoding(index).is_valid(*value))
    }

    /// Whether the text of some label cannot be recovered from a key.
    fn has_digests(&self) -> bool {
        self.config.encodings.iter().any(|encoding| encoding.is_digest())
    }

    fn encoding(&self, index: usize) -> Encoding {
        Encoding::nth(self.config.encodings, index)
    }

    /// The labels of a member apart from the constant ones, in the canonical form: see
    /// [`checked_labels`](super::checked_labels).
    fn own_labels<'a>(&'a self, texts: &'a [impl AsRef<str>]) -> Vec<(&'a str, &'a str)> {
        let names = self.config.label_names.iter().map(String::as_str);
        let labels = names.zip(texts.iter().map(AsRef::as_ref));
        let mut labels: Vec<_> = labels.filter(|(_, value)| !value.is_empty()).collect();
        labels.sort_unstable();
        labels
    }

    /// Whether an update [touches](Member::touch) its member. The other kinds of metric show their
    /// updates in a count, so only a lookup for a handle touches them.
    fn updates_touch(&self) -> bool {
        self.definition.kind == Kind::Gauge || is_float(self.definition.kind)
    }

    /// Tells the next sweep that `member` was looked up for `purpose`.
    #[inline(always)]
    fn mark_use(&self, member: &Member, purpose: Purpose) {
        match purpose {
            Purpose::Handle | Purpose::OwningHandle => member.touch(),
            Purpose::Update | Purpose::Add(_) | Purpose::Set(_) if self.updates_touch() => {
                member.touch()
            }
            _ => member.visit(),
        }
    }

    fn lock(&self) -> BusyMutexGuard<'_, MemberList> {
        lock(&self.members)
    }

    /// Marks the members whose `label` has `value` for removal. A sweep removes them once they have
    /// no handles and are no longer updated.
    pub(crate) fn forget(&self, label: &str, value: &str) {
        if !self.config.label_names.iter().any(|name| name == label) {
            return;
        }
        let setup = locks::setup();
        let mut members = self.lock();
        for position in self.positions_with(&mut members, label, value) {
            members.states[position].is_forgotten = true;
            // Clear `is_touched`, so that a sweep can tell if it is used after this call.
            let mut was_touched = false;
            for member in members.aliases.keys_of(&members.states[position]) {
                was_touched |= member.take_touched();
            }
            // A gauge must keep its value if a handle cancels the removal.
            members.states[position].was_changed_by_lookup |= was_touched;
        }
        self.request_full_sweep(&mut members);
        drop((members, setup));
        self.departures_at_sweep.fetch_sub(1, Ordering::Relaxed);
        self.sweep_without_engine();
    }

    /// Makes the next sweep look at every member.
    fn request_full_sweep(&self, members: &mut MemberList) {
        members.sweep_requests += 1;
        // Relaxed: if a sweep misses this store, the next sweep sees it.
        self.pending_removals.store(MUST_SWEEP, Ordering::Relaxed);
        self.scope.request_sweep();
    }
}

impl MemberList {
    fn push(&mut self, entry: MemberState) {
        let len = self.states.len();
        if len == self.states.capacity() {
            // Grow by half instead of doubling: each scope has its own list, so spare capacity adds
            // up.
            self.states.reserve_exact((len / 2).max(2));
        }
        entry.registration().memberships().fetch_add(1, Ordering::Relaxed);
        self.size.add(entry.own_labels());
        if let Some(index) = &mut self.by_label {
            index.insert(&entry);
        }
        self.states.push(entry);
    }

    /// Removes the entry at `position`, and removes its member from `table`.
    fn remove(&mut self, position: usize, table: &Table<Member>) -> MemberState {
        let entry = self.states.swap_remove(position);
        self.size.remove(entry.own_labels());
        if let Some(index) = &mut self.by_label {
            index.remove(&entry);
        }
        if let Some(moved) = self.states.get(position) {
            moved.member.position.set(position);
        }
        table.remove(&entry.member);
        self.aliases.remove(&entry, self.states.get(position), table);
        if self.states.len() < self.states.capacity() / 4 {
            self.states.shrink_to_fit();
        }
        entry
    }
}

impl MemberState {
    /// The labels of the series, without those that it shares with its scope.
    fn own_labels(&self) -> &[(String, String)] {
        self.guard.series().1.own
    }

    fn registration(&self) -> &Arc<Registration> {
        self.guard.series().0
    }

    /// Returns the number of families that have the series, including this one.
    fn family_count(&self) -> usize {
        self.registration().memberships().load(Ordering::Relaxed).into()
    }

    /// Whether anything but the registry and its families holds the series.
    fn has_handles(&self) -> bool {
        self.registration().handle_count() > 0
    }

    /// Keeps the series from being removed at the next sweep, because it was looked up.
    fn postpone_removal(&mut self) {
        self.idle.cancel_expiry();
        self.member.lease.renew(self.guard.slot() as u32);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_pointer_width = "64")]
    fn a_member_takes_six_words_and_its_state_five() {
        assert_eq!([size_of::<Member>(), size_of::<MemberState>()], [48, 40]);
    }

    #[test]
    fn a_position_holds_any_24_bit_index() {
        let position = Position::default();
        for index in [0, 0xFF, 0x100, 0x01_0203, (1 << 24) - 1] {
            position.set(index);
            assert_eq!(position.get(), index);
        }
    }
}
