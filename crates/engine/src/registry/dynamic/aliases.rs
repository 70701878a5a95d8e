//! The further keys of a series that several label values share.
//!
//! A [digest](Encoding::Digest) does not show its text, so values with different keys can turn out
//! to have the same labels: they are of different types, or differ in something that their
//! `Display` omits. Each such key after the first is an *alias*. An alias is a [`Member`] of the
//! lookup table, and has the position of the series' only [`MemberState`]. The series is therefore
//! used, forgotten and removed as a whole, through any of its keys.
//!
//! Each key has a lease of its own. A sweep revokes them together, and removes the series only if
//! it can end them all. Otherwise it renews them all before it unlocks the family. The argument in
//! [`tachometer_kernel::lease`] thus holds for each key.

use super::key::{Packed, key_of};
use super::{DynamicFamily, Member, MemberList, MemberState, Position, hash_of};
use crate::logging::{Level, log_message};
use crate::options::Encoding;
use crate::registry::series::Series;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_kernel::lease::Lease;
use tachometer_kernel::table::Table;
use tachometer_support::map::Map;

/// The aliases of a family. Most families have none, and allocate nothing for them.
#[derive(Debug, Default)]
pub(super) struct Aliases(Option<Box<AliasTables>>);

#[derive(Debug, Default)]
struct AliasTables {
    /// The aliases of each series that has any, by its slot.
    by_slot: Map<usize, Vec<Arc<Member>>>,
    /// The number of aliases.
    count: usize,
    /// The position of each of the first `positions.len()` states, by its slot.
    /// [`MemberList::position_of`] adds the later states when it needs them.
    positions: Map<usize, usize>,
    /// The types of labels that the family was registered with, apart from the first.
    other_types: Vec<&'static [Encoding]>,
}

impl Aliases {
    /// Returns every key of the series of `entry`.
    pub(super) fn keys_of<'a>(
        &'a self,
        entry: &'a MemberState,
    ) -> impl Iterator<Item = &'a Arc<Member>> {
        let aliases = self.0.as_ref().and_then(|tables| tables.by_slot.get(&entry.guard.slot()));
        std::iter::once(&entry.member).chain(aliases.map_or(&[][..], Vec::as_slice))
    }

    /// Removes the aliases of `entry`, also from `table`. The state `moved` has taken its position.
    pub(super) fn remove(
        &mut self,
        entry: &MemberState,
        moved: Option<&MemberState>,
        table: &Table<Member>,
    ) {
        let Some(tables) = &mut self.0 else { return };
        for alias in tables.by_slot.remove(&entry.guard.slot()).unwrap_or_default() {
            table.remove(&alias);
            tables.count -= 1;
        }
        let was_indexed = tables.positions.remove(&entry.guard.slot()).is_some();
        let Some(moved) = moved else { return };
        let position = moved.member.position.get();
        if was_indexed {
            tables.positions.insert(moved.guard.slot(), position);
        }
        for alias in tables.by_slot.get(&moved.guard.slot()).into_iter().flatten() {
            alias.position.set(position);
        }
    }

    fn other_type_count(&self) -> usize {
        self.0.as_ref().map_or(0, |tables| tables.other_types.len())
    }
}

impl MemberList {
    /// Whether the family can have another key. It has `limit` keys for each type of labels, so
    /// that each type can reach all series.
    pub(super) fn has_room_for_key(&self, limit: usize) -> bool {
        let alias_count = self.aliases.0.as_ref().map_or(0, |tables| tables.count);
        self.states.len() + alias_count < limit.saturating_mul(1 + self.aliases.other_type_count())
    }

    /// Returns the position of the state of `series`, if the series is in this family.
    pub(super) fn position_of(&mut self, series: &Series) -> Option<usize> {
        if series.registration.memberships().load(Ordering::Relaxed) == 0 {
            return None;
        }
        let positions = &mut self.aliases.0.get_or_insert_default().positions;
        for (position, entry) in self.states.iter().enumerate().skip(positions.len()) {
            positions.insert(entry.guard.slot(), position);
        }
        positions.get(&series.source().slot()?).copied()
    }
}

impl DynamicFamily {
    /// Notes that the family was registered again, with labels of the types `encodings`.
    pub(super) fn add_label_type(&self, encodings: &'static [Encoding]) {
        if !self.has_digests() || encodings == self.config.encodings {
            return;
        }
        let mut members = self.lock();
        let other_types = &mut members.aliases.0.get_or_insert_default().other_types;
        if !other_types.contains(&encodings) {
            other_types.push(encodings);
            // Relaxed: a lookup with the new type follows its registration.
            self.is_full.store(false, Ordering::Relaxed);
        }
    }

    /// Makes `values` another key of `series`. Returns `false` if the series is not in this family,
    /// or the family has no room for a key.
    pub(super) fn add_alias(
        &self,
        members: &mut MemberList,
        series: &Series,
        values: &[Packed<'_>],
    ) -> bool {
        if !self.has_digests() || !members.has_room_for_key(self.limit()) {
            return false;
        }
        let Some(position) = members.position_of(series) else { return false };
        let entry = &mut members.states[position];
        entry.was_added_after_overflow |= self.overflowed.get().is_some();
        let slot = entry.guard.slot();
        let alias = Arc::new(Member {
            hash: hash_of(values),
            key: key_of(values).into(),
            lease: Lease::new(slot as u32),
            hdr_slot: entry.member.hdr_slot,
            registration: entry.member.registration.clone(),
            position: Position::default(),
            is_touched: AtomicBool::new(false),
            is_visited: AtomicBool::new(false),
            lends_slots: AtomicBool::new(false),
        });
        alias.position.set(position);
        self.table.insert(alias.clone());
        let tables = members.aliases.0.get_or_insert_default();
        tables.by_slot.entry(slot).or_default().push(alias);
        tables.count += 1;
        true
    }

    /// Logs, once, that values with the `texts` have an alias. Aliases are expected, and not
    /// logged, in a family with several types of labels.
    pub(super) fn log_alias(&self, texts: &[String]) {
        let has_one_type = {
            let _setup = tachometer_kernel::locks::setup();
            self.lock().aliases.other_type_count() == 0
        };
        // Relaxed: the flag publishes no other data.
        if has_one_type && !self.has_logged_shared_text.swap(true, Ordering::Relaxed) {
            let message = format!(
                "different label values of the family {:?} are all exported as {texts:?}; they \
                 share a series, but each counts towards the limit of {}; make the labels' `Hash` \
                 cover only what their `Display` shows, and use `None` for an empty value",
                self.name(),
                self.limit()
            );
            log_message(Level::Warn, message);
        }
    }
}
