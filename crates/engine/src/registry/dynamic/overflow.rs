//! What a family does with label values that cannot become members.
//!
//! | Update | Goes to |
//! |---|---|
//! | Of a gauge, or a total for `advance_to` | Nowhere, because such values do not add up. It is counted as refused. |
//! | Any other | The overflow series that has the same values of the *kept* labels |
//!
//! The kept labels are those with few values: enums, booleans, and those that an adapter names.
//! Errors tend to begin when a family is already full, so they must not lose their `outcome`. The
//! *plain* overflow series keeps no label. It is allocated with the family, so it can take any
//! update for which no other overflow series can be created.
//!
//! A label value that overflows at first can get a series of its own later. An up-down counter can
//! then have an increment in an overflow series, and the matching decrement in the new series.
//! [`DynamicFamily::balance`] moves such increments to the label value's own series during each
//! snapshot. A gauge's refused changes are gone, so its label values
//! [get a series](DynamicFamily::has_lost_changes) only once those cancel out and its
//! [refused guards](super::refused_guards) are dropped, or the gauge is set.

use super::bloom_filter::BloomFilter;
use super::format::{Format, may_add_series, with_texts};
use super::insert::{Purpose, new_series};
use super::key::{Field, Packed, hash_of_texts, is_key, key_of};
use super::{DynamicFamily, MemberList, MemberState, hash_of};
use crate::Kind;
use crate::limits::{DEFAULT_FAMILY_LIMIT, MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_OVERFLOW_SERIES};
use crate::options::Encoding;
use crate::registry::allocation::Allocation;
use crate::registry::pruning::Pruning;
use crate::registry::registration::{Flag, Registration};
use crate::registry::series_labels::SeriesLabels;
use crate::registry::{RegistryInner, SlotGuard, Tables};
use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::record::Access;
use tachometer_kernel::refusals::{Creation, Refusals, make_unknown};
use tachometer_kernel::sync::reentrancy::lock;
use tachometer_kernel::table::{Hashed, Table};
use tachometer_kernel::{Statistic, locks};

const _: () = assert!(MAX_LABELS <= u32::BITS as usize, "the kept labels are the bits of a word");

/// The number of heirs of refused guards that are kept without looking for those whose series has gone.
const MIN_HEIRS_TO_PRUNE: usize = 1_024;

/// The state of a family that has overflowed.
#[derive(Debug)]
pub(super) struct Overflowed {
    /// The overflow series by their kept values. Entries stay until the family is dropped.
    series: Table<OverflowSeries>,
    /// The number of entries in `series`. It is stored with `Release` after each insertion, so that
    /// [`DynamicFamily::find_overflow`] finds the entry that made the table full.
    len: AtomicUsize,
    /// For up-down counters, the hashes of the label values that have overflowed.
    hashes: Option<BloomFilter>,
    /// For gauges.
    refusals: Option<Refusals<Registration>>,
    heir_pruning: Mutex<Pruning<MIN_HEIRS_TO_PRUNE>>,
}

#[derive(Debug)]
struct OverflowSeries {
    hash: u64,
    key: Box<[Field]>,
    /// The plain overflow series, if this one could not be created.
    guard: SlotGuard,
}

impl Hashed for OverflowSeries {
    fn hash(&self) -> u64 {
        self.hash
    }
}

/// Returns the set of labels that are enums or booleans, also optional ones, with one bit for each
/// index.
pub(super) fn enum_labels(encodings: &[Encoding]) -> u32 {
    let is_enum = |encoding: &Encoding| u32::from(encoding.has_few_values());
    encodings.iter().rev().fold(0, |labels, encoding| labels << 1 | is_enum(encoding))
}

impl DynamicFamily {
    /// Makes later overflow series keep the label at `index`, if it is a string.
    pub(crate) fn keep_in_overflow(&self, index: usize) {
        if index < self.config.label_names.len() && self.encoding(index) == Encoding::Text {
            // Relaxed, here and in `kept_values`: a stale set only selects a coarser series.
            self.kept_labels.fetch_or(1 << index, Ordering::Relaxed);
        }
    }

    /// Whether `guard` holds an overflow series.
    pub(crate) fn is_overflow(&self, guard: &SlotGuard) -> bool {
        guard.slot() == self.overflow.slot() || guard.is_overflow_series()
    }

    /// Whether label values without a series get nothing that is exported, for `purpose`.
    pub(crate) fn refuses(&self, purpose: Purpose) -> bool {
        !self.is_rejected && (self.definition.kind == Kind::Gauge || purpose == Purpose::Total)
    }

    /// Whether an update for `purpose` is refused although there may be room, because it changes a
    /// gauge whose earlier changes were refused. The gauge would be wrong by their sum.
    pub(super) fn has_lost_changes(&self, hash: u64, purpose: Purpose) -> bool {
        match purpose {
            Purpose::Add(_) => self.is_unknown(hash),
            Purpose::Reference => self.refusals().is_some_and(|it| it.guards.contains(hash)),
            _ => false,
        }
    }

    /// Whether the gauge with `hash`, which has no series, may differ from zero.
    fn is_unknown(&self, hash: u64) -> bool {
        self.refusals().is_some_and(|refusals| refusals.is_unknown(hash))
    }

    /// Makes the new `series` of the label values with `hash` NaN if it lacks refused updates, and
    /// gives it their guards. The caller holds the registry's lock, and keeps the result until
    /// lookups find the series.
    #[must_use]
    pub(super) fn pass_refusals_to(&self, hash: u64, series: &SlotGuard) -> Option<Creation<'_>> {
        let Overflowed { refusals, heir_pruning, .. } = self.overflowed.get()?;
        let refusals = refusals.as_ref()?;
        lock(heir_pruning).run_if_due(refusals.guards.heir_count(), || refusals.guards.prune());
        Some(refusals.pass_to(hash, series.series().0, series.slot() as u32))
    }

    /// Like [`Self::pass_refusals_to`], for a `series` that something else has created.
    pub(in crate::registry) fn pass_refusals_to_shared(&self, series: &SlotGuard) {
        let (_, labels) = series.series();
        if !self.has_digests() {
            // The mark is not needed, because `may_share_gauges` sends each refusal to the lock.
            self.with_values_of(labels, |values| {
                _ = self.pass_refusals_to(hash_of(values), series)
            });
        } else if self.overflowed.get().is_some()
            && let Some(texts) = self.texts_of(labels)
        {
            // The key cannot be computed from the labels, so it may be any that was refused.
            make_unknown(series.slot() as u32);
            _ = self.pass_refusals_to(hash_of_texts(&texts), series);
        }
    }

    /// Whether refused guards are counted by the hash of their texts instead of that of their key,
    /// which something else that creates their series could not compute. Each refusal of such a
    /// family formats its labels anyway.
    pub(super) fn counts_guards_by_text(&self) -> bool {
        self.has_digests() && self.may_share_gauges.load(Ordering::Relaxed)
    }

    pub(super) fn refusals(&self) -> Option<&Refusals<Registration>> {
        self.overflowed.get()?.refusals.as_ref()
    }

    /// Completes the refusal of a gauge's `values`, after it was recorded. If another thread has
    /// created their series meanwhile, it may have missed the record. This then returns the series,
    /// which it sets or makes NaN if `purpose` is a change.
    pub(crate) fn find_after_refusal(
        &self,
        hash: u64,
        values: &[Packed<'_>],
        format: Format<'_>,
        purpose: Purpose,
    ) -> Option<SlotGuard> {
        let refusals = self.refusals()?;
        // Relaxed: another creator stores the flag before the fence of its `pass_refusals_to`.
        let may_exist = || {
            self.may_share_gauges.load(Ordering::Relaxed)
                || self.get(&Access::enter(), hash, values).is_some()
        };
        if !refusals.may_have_missed(hash, may_exist) || !may_add_series() {
            return None;
        }
        let series = self.get_under_lock(values, format, purpose, /* may_create */ false)?;
        if let Purpose::Add(_) = purpose {
            refusals.spoil(hash, series.slot() as u32);
        }
        Some(series)
    }

    /// Whether `slot` is that of the plain overflow series, which takes the refused updates.
    pub(crate) fn is_plain_overflow(&self, slot: u32) -> bool {
        slot as usize == self.overflow.slot()
    }

    /// Returns `values` with an empty text in place of each label that is not kept. Returns `None`
    /// if they belong in the plain overflow series.
    fn kept_values<'a, 'v>(
        &self,
        values: &[Packed<'v>],
        buffer: &'a mut Option<[Packed<'v>; MAX_LABELS]>,
    ) -> Option<&'a [Packed<'v>]> {
        let kept_labels = self.kept_labels.load(Ordering::Relaxed);
        if kept_labels == 0 || self.is_rejected || values.len() != self.config.label_names.len() {
            return None;
        }
        let kept = &mut buffer.insert([Packed::text(""); MAX_LABELS])[..values.len()];
        for (index, value) in values.iter().enumerate() {
            if kept_labels & 1 << index != 0 {
                kept[index] = Some(*value).filter(|value| self.encoding(index).is_valid(*value))?;
            }
        }
        Some(kept)
    }

    /// Returns the storage for `values`, which cannot become a member, and counts that. It takes no
    /// lock, and returns `None` if [`Self::create_overflow`] is needed.
    pub(super) fn find_overflow<'a>(
        &'a self,
        access: &'a Access,
        hash: u64,
        values: &[Packed<'_>],
        purpose: Purpose,
    ) -> Option<&'a SlotGuard> {
        let guard = if self.is_rejected || self.refuses(purpose) {
            &self.overflow
        } else {
            self.exported_overflow(access, values)?
        };
        self.count_overflow(hash, values, purpose);
        Some(guard)
    }

    fn exported_overflow<'a>(
        &'a self,
        access: &'a Access,
        values: &[Packed<'_>],
    ) -> Option<&'a SlotGuard> {
        let overflowed = self.overflowed.get()?;
        if let Some(kept) = self.kept_values(values, &mut None) {
            let has_room = overflowed.len.load(Ordering::Acquire) < MAX_OVERFLOW_SERIES;
            match overflowed.series.get(access, hash_of(kept), |series| is_key(&series.key, kept)) {
                Some(series) => return Some(&series.guard),
                None if has_room => return None,
                None => {}
            }
        }
        // Acquire: pairs with the store in `export_plain_overflow`.
        self.is_overflow_exported.load(Ordering::Acquire).then_some(&self.overflow)
    }

    /// Like [`Self::find_overflow`], but creates the series if necessary.
    pub(super) fn create_overflow(
        &self,
        values: &[Packed<'_>],
        format: Format<'_>,
        purpose: Purpose,
    ) -> SlotGuard {
        let hash = hash_of(values);
        if let Some(guard) = self.find_overflow(&Access::enter(), hash, values, purpose) {
            return guard.clone();
        }
        let mut buffer = None;
        let kept = self.kept_values(values, &mut buffer);
        let insert = |kept| match format.filter(|_| self.has_digests()) {
            Some(format) => with_texts(format, |texts| self.insert_overflow(kept, texts)),
            None => self.insert_overflow(kept, &[]),
        };
        let guard = kept.and_then(insert).unwrap_or_else(|| {
            self.export_overflow();
            self.overflow.clone()
        });
        self.count_overflow(hash, values, purpose);
        guard
    }

    /// Finds or creates the overflow series of the `kept` values. Returns `None` if the family has
    /// ended, or has no room for another. A value that is a digest needs its entry in `texts`.
    fn insert_overflow(&self, kept: &[Packed<'_>], texts: &[String]) -> Option<SlotGuard> {
        let registry = self.scope.registry()?;
        let mut slots = locks::setup();
        let mut tables = registry.lock();
        if self.has_ended() {
            return None;
        }
        let overflowed = self.begin_overflowing(&mut tables, &self.lock());
        let hash = hash_of(kept);
        if let Some(series) = overflowed.series.find(hash, |series| is_key(&series.key, kept)) {
            return Some(series.guard.clone());
        }
        // Relaxed: it changes under the registry's lock.
        let len = overflowed.len.load(Ordering::Relaxed);
        if len == MAX_OVERFLOW_SERIES {
            return None;
        }

        let kept_labels = self.kept_labels.load(Ordering::Relaxed);
        let texts = kept.iter().enumerate().map(|(index, value)| match self.encoding(index) {
            encoding @ Encoding::OneOf(..) => Some(encoding.format(*value)),
            Encoding::Digest(_) if kept_labels & 1 << index != 0 => {
                let text = texts.get(index).filter(|text| text.len() <= MAX_LABEL_VALUE_BYTES)?;
                Some(text.into())
            }
            _ => Some(value.as_text().into()),
        });
        let texts = texts.collect::<Option<Vec<_>>>()?;
        let mut pairs = self.own_labels(&texts);
        pairs.insert(pairs.partition_point(|(name, _)| *name < "overflow"), ("overflow", "true"));
        let own_labels = tables.interner.intern_pairs(&pairs);
        let labels = SeriesLabels::new(&self.constant_labels, &own_labels);
        // If all kept values are empty, these are the labels of the plain series.
        let is_free = pairs.len() > 1 && tables.families[self.name()].live_series(labels).is_none();
        let guard = if is_free && let Ok(slot) = Allocation::new(&mut slots, &self.definition, 1) {
            let definition = self.definition.clone();
            let guard =
                new_series(definition, slot, &self.scope, &self.constant_labels, own_labels);
            guard.registration().set(Flag::Pinned);
            tables.insert(guard.registration());
            guard
        } else {
            self.export_plain_overflow(&mut tables);
            self.overflow.clone()
        };
        let series = OverflowSeries { hash, key: key_of(kept), guard: guard.clone() };
        overflowed.series.insert(Arc::new(series));
        overflowed.len.store(len + 1, Ordering::Release);
        Some(guard)
    }

    /// Returns the state of a family that has overflowed, and creates it on the first call.
    pub(super) fn begin_overflowing(
        &self,
        tables: &mut Tables,
        members: &MemberList,
    ) -> &Overflowed {
        self.overflowed.get_or_init(|| {
            let needs_balancing = self.definition.kind == Kind::UpDownCounter;
            if needs_balancing {
                let families = &tables.families[self.name()].dynamic_families;
                let entry = families.get(self.constant_labels()).expect("it has not ended");
                tables.overflowed_families.push(Arc::downgrade(&entry.family));
            }
            let is_gauge = self.definition.kind == Kind::Gauge;
            if is_gauge && let Some(metric) = tables.families.get_mut(self.name()) {
                metric.add_refusing(self);
            }
            // An invalid label value overflows long before the family is full.
            let capacity = members.states.len().max(self.limit().min(DEFAULT_FAMILY_LIMIT));
            Box::new(Overflowed {
                series: Table::new(),
                len: AtomicUsize::new(0),
                hashes: needs_balancing.then(|| BloomFilter::new(capacity)),
                refusals: is_gauge.then(|| Refusals::new(capacity)),
                heir_pruning: Mutex::default(),
            })
        })
    }

    /// Records that the label `values` with `hash` have found no series of their own.
    fn count_overflow(&self, hash: u64, values: &[Packed<'_>], purpose: Purpose) {
        // This is a mistake in the program. Counting it would report that a limit was reached.
        if values.len() != self.config.label_names.len() {
            return;
        }
        tachometer_kernel::count(Statistic::OverflowSeries);
        // Relaxed: the request for a sweep publishes the flag.
        if self.refuses(purpose) && !self.has_refused.load(Ordering::Relaxed) {
            self.has_refused.store(true, Ordering::Relaxed);
            self.scope.request_sweep();
        }
        let Some(Overflowed { hashes, refusals, .. }) = self.overflowed.get() else { return };
        match (hashes, refusals.as_ref().map(|it| &it.changes), purpose) {
            (Some(hashes), _, _) => hashes.insert(hash),
            (_, Some(changes), Purpose::Add(bits)) => changes.add(hash, f64::from_bits(bits)),
            // Setting zero changes nothing, unless this or another family has refused more.
            (_, _, Purpose::Set(0))
                if !self.is_unknown(hash) && !self.may_share_gauges.load(Ordering::Relaxed) => {}
            (_, Some(changes), Purpose::Set(_) | Purpose::Handle | Purpose::OwningHandle) => {
                changes.give_up(hash);
            }
            _ => {}
        }
    }

    /// Does what updates have left for a sweep, because they must not take a lock.
    pub(super) fn report_overflow(&self) {
        self.export_pending_overflow();
        // Relaxed: a store that this misses comes with a request for another sweep.
        if self.has_refused.swap(false, Ordering::Relaxed)
            && let Some(registry) = self.scope.registry()
        {
            registry.with_tables(|tables| tables.refusing_families.insert(self.name().to_owned()));
        }
    }

    /// Returns the plain overflow series without exporting it, for an update that must not wait for
    /// a lock. A later call of [`DynamicFamily::export_pending_overflow`] exports the series.
    pub(crate) fn overflow_with_pending_export(&self) -> &SlotGuard {
        // Relaxed: the request for a sweep publishes the flag.
        if !self.is_export_pending.load(Ordering::Relaxed) {
            self.is_export_pending.store(true, Ordering::Relaxed);
            self.scope.request_sweep();
        }
        &self.overflow
    }

    /// Exports the plain overflow series if [`DynamicFamily::overflow_with_pending_export`] has
    /// handed it out.
    pub(crate) fn export_pending_overflow(&self) {
        // Relaxed: as in `report_overflow`.
        if self.is_export_pending.load(Ordering::Relaxed)
            && self.is_export_pending.swap(false, Ordering::Relaxed)
        {
            self.export_overflow();
        }
    }

    /// Exports the plain overflow series, unless it is exported or only takes refused updates.
    fn export_overflow(&self) {
        if self.is_rejected
            || self.refuses(Purpose::Update)
            || self.is_overflow_exported.load(Ordering::Acquire)
        {
            return;
        }
        let Some(registry) = self.scope.registry() else { return };
        registry.with_tables(|tables| self.export_plain_overflow(tables));
    }

    fn export_plain_overflow(&self, tables: &mut Tables) {
        if self.is_overflow_exported.load(Ordering::Relaxed) || self.has_ended() {
            return;
        }
        self.begin_overflowing(tables, &self.lock());
        let (registration, labels) = self.overflow.series();
        // The overflow series replaces any series that was registered with the same labels.
        let other = tables.families[self.name()].live_series(labels);
        if let Some(other) = other.map(|series| series.registration.clone()) {
            tables.remove(&other, labels);
        }
        tables.insert(registration);
        self.is_overflow_exported.store(true, Ordering::Release);
    }

    /// Ends all overflow series, because the family has ended.
    pub(super) fn end_overflow(&self, tables: &mut Tables) {
        let Some(overflowed) = self.overflowed.get() else { return };
        for series in overflowed.series.to_vec() {
            if series.guard.slot() != self.overflow.slot() {
                tables.push_ended(series.guard.registration());
            }
        }
        // Relaxed: it changes under the registry's lock.
        if self.is_overflow_exported.load(Ordering::Relaxed) {
            tables.push_ended(self.overflow.registration());
        }
    }

    /// Returns the slot of the one of `all` overflow series that has had the updates of `entry`.
    fn overflow_slot_of(&self, all: &[Arc<OverflowSeries>], entry: &MemberState) -> usize {
        let kept_labels = self.kept_labels.load(Ordering::Relaxed);
        let is_its_series = |series: &&Arc<OverflowSeries>| {
            let (member, overflow) = (entry.guard.series().1, series.guard.series().1);
            self.config.label_names.iter().enumerate().all(|(index, name)| {
                overflow.get(name) == member.get(name).filter(|_| kept_labels & 1 << index != 0)
            })
        };
        let series = all.iter().find(is_its_series);
        series.map_or(self.overflow.slot(), |series| series.guard.slot())
    }

    /// Transfers counts from the overflow series to members whose value is negative because their
    /// increments were counted there.
    fn balance(&self, cutter: &mut Cutter) {
        let value_of = |cutter: &Cutter, slot| cutter.scalar(slot) as i64;
        let Some(overflowed @ Overflowed { hashes: Some(hashes), .. }) = self.overflowed.get()
        else {
            return;
        };
        let members = self.lock();
        let all = LazyCell::new(|| overflowed.series.to_vec());
        for entry in members.states.iter().filter(|entry| entry.was_added_after_overflow) {
            let slot = entry.guard.slot();
            if value_of(cutter, slot) >= 0
                || !members.aliases.keys_of(entry).any(|member| hashes.contains(member.hash))
            {
                continue;
            }
            let overflow = self.overflow_slot_of(&all, entry);
            let deficit = value_of(cutter, slot).saturating_neg().min(value_of(cutter, overflow));
            if deficit > 0 {
                cutter.transfer(overflow, slot, deficit as u64);
            }
        }
    }
}

impl RegistryInner {
    /// [Balances](DynamicFamily::balance) each family of up-down counters that has overflowed.
    /// Called during a snapshot, and only if `cutter` has collected the updates of all threads.
    pub(crate) fn balance_overflows(&self, cutter: &mut Cutter) {
        self.visit_in_chunks(
            |tables| &mut tables.overflowed_families,
            |_, family| family.upgrade(),
            |family| family.balance(cutter),
        );
    }

    /// Returns the names of the families that have refused updates since the last call.
    pub(crate) fn take_refusing_families(&self) -> BTreeSet<String> {
        self.with_tables(|tables| std::mem::take(&mut tables.refusing_families))
    }
}
