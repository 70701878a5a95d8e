//! Ownership of slots, shared between a registry's series and their handles.
//!
//! A slot is the position of a series in each thread's storage. A [`Registration`] owns the slots
//! of the series that were registered together, and each handle keeps its registration alive
//! through a [`SlotGuard`]. Handles that could not get a slot all write to one shared sink slot.

use super::allocation::{
    Allocation, NO_HDR_SLOT, Place, class_of, retire_hdr_slot, slot_to_u32, width_of,
};
use super::borrowed_slots::BorrowedSlots;
use super::scope::Scope;
use super::series_labels::SeriesLabels;
use crate::{Definition, Kind};
use std::mem::ManuallyDrop;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU16, Ordering};
use tachometer_kernel::binding::Route;
use tachometer_kernel::refs::{Slot, SlotRef};
use tachometer_kernel::retire;
use tachometer_kernel::slots::{SINK, SlotRange};
use tachometer_model::durations::DurationScale;
use tachometer_model::layout::{Labels, ValueSource, next_id};
use tachometer_model::summary::SummarySeries;

/// The state that the series of one registration share. When the last series and the last handle
/// are dropped, the slots are handed back to the slot allocator for reuse.
#[derive(Debug)]
pub(crate) struct Registration {
    /// See [`Registration::id`]. Seven bytes let it share a word with `flags`.
    id: [u8; 7],
    /// The definition that the slots were allocated for. It determines how they are written.
    pub(super) definition: Arc<Definition>,
    /// The scope that the series were registered through. `None` for external, standalone and
    /// rejected series, and for a registration whose content is [`RareContent::Owners`].
    pub(super) scope: Option<Arc<Scope>>,
    /// A set of [`Flag`]s. Relaxed: they are set and read under the registry's lock, and the cut
    /// orders the read of [`Flag::Ended`] inside an update.
    flags: AtomicU8,
    content: Content,
}

/// The first slot of a [`Registration`], and the series that use its slots. The labels stored here
/// omit the labels of the scope, unless [`Flag::IncludesScope`] is set. Each variant has room for
/// [`Registration::memberships`] in what would be padding.
#[derive(Debug)]
enum Content {
    /// One series. The registration owns its slots. For `notifies_scope`, see
    /// [`Registration::notify_scope_of_drops`].
    Series { slot: u32, memberships: AtomicU16, notifies_scope: AtomicBool, labels: Labels },
    /// Any other case. It is boxed to keep the common case small.
    Rare { slot: u32, memberships: AtomicU16, content: Box<RareContent> },
}

/// A property of a [`Registration`]. A flag is never cleared.
#[derive(Clone, Copy, Debug)]
pub(super) enum Flag {
    /// Its series were unregistered.
    Ended = 1,
    /// The series cannot be unregistered, because a `static` handle records in it or because it is
    /// the overflow series of a family.
    Pinned = 2,
    /// A family with dynamic labels has created the series as its member.
    CreatedByFamily = 4,
    /// The series is a member of a family that did not create it.
    Adopted = 8,
    /// A standalone series has [ended](super::standalone::EndReason) because its metric was
    /// cleared.
    Cleared = 16,
    /// A standalone series has ended because its metric was unregistered.
    Excluded = 32,
    /// A later registration [continues](super::resume) the series, so this registration has no
    /// final value.
    Superseded = 64,
    /// Its labels already include those of its scope.
    IncludesScope = 128,
}

/// The less common contents of a [`Registration`].
#[derive(Debug)]
enum RareContent {
    /// The labels and the source of a series that has no slot.
    WithoutSlot(Labels, ValueSource),
    /// The labels and the HDR slot of a float histogram, and its recent values if it is a summary.
    /// The registration owns its slots.
    FloatHistogram(Labels, u32, Option<Arc<SummarySeries>>),
    /// The labels of a [standalone](crate::standalone) series, and the slots that it lends to the
    /// registration.
    #[cfg(feature = "standalone")]
    Borrowed(Labels, BorrowedSlots),
    /// The labels of several series, in the order of their slots or of their states in a state set.
    /// The registration owns their slots.
    MultipleSeries(Box<[Labels]>),
    /// The registration owns this many slots, which belong to no series.
    WithoutSeries(usize),
    /// The shared sink slot, which needs no owner.
    Sink,
    /// The owners of the slots, for a handle whose slots start inside another registration's range,
    /// or span several ranges.
    Owners(Box<[SlotGuard]>),
}

// A panic cannot leave a registration inconsistent: only its flags change, and a handle never calls
// the gauge callback that a registration may hold.
impl UnwindSafe for Registration {}
impl RefUnwindSafe for Registration {}

impl Content {
    fn rare(slot: usize, content: RareContent) -> Content {
        let memberships = AtomicU16::new(0);
        Content::Rare { slot: slot_to_u32(slot), memberships, content: Box::new(content) }
    }
}

impl Registration {
    fn new(
        definition: Arc<Definition>,
        scope: Option<Arc<Scope>>,
        content: Content,
    ) -> Arc<Registration> {
        // At ten million IDs per second, 56 bits last for two centuries.
        let [id @ .., _] = next_id().to_le_bytes();
        Arc::new(Registration { id, definition, scope, flags: AtomicU8::new(0), content })
    }

    /// The registration of a series whose value does not come from a slot.
    pub(super) fn without_slot(
        definition: Arc<Definition>,
        source: ValueSource,
        scope: Option<Arc<Scope>>,
        labels: Labels,
    ) -> Arc<Registration> {
        Registration::new(
            definition,
            scope,
            Content::rare(0, RareContent::WithoutSlot(labels, source)),
        )
    }

    /// The registration of a standalone series in one registry.
    #[cfg(feature = "standalone")]
    pub(super) fn borrowing(
        definition: Arc<Definition>,
        borrowed: BorrowedSlots,
        labels: Labels,
    ) -> Arc<Registration> {
        let content = Content::rare(0, RareContent::Borrowed(labels, borrowed));
        Registration::new(definition, None, content)
    }

    /// The slots of a standalone series.
    pub(super) fn borrowed(&self) -> Option<&BorrowedSlots> {
        match self.rare_content()? {
            #[cfg(feature = "standalone")]
            RareContent::Borrowed(_, borrowed) => Some(borrowed),
            _ => None,
        }
    }

    /// Returns a non-zero ID that is unique in the process. A standalone counter gets a new ID when
    /// its value decreases.
    pub(super) fn id(&self) -> u64 {
        let state = self.borrowed().and_then(BorrowedSlots::existing_state);
        state.and_then(|state| state.restarted_id).unwrap_or(self.serial_number())
    }

    /// Returns the first [ID](Registration::id). Series are created and inserted under their
    /// registry's lock, so a newer one has a higher number.
    pub(super) fn serial_number(&self) -> u64 {
        let mut bytes = [0; 8];
        bytes[..self.id.len()].copy_from_slice(&self.id);
        u64::from_le_bytes(bytes)
    }

    #[inline]
    fn slot(&self) -> usize {
        let (Content::Series { slot, .. } | Content::Rare { slot, .. }) = self.content;
        slot as usize
    }

    /// Counts the members of families that hold this registration. A single series has one in each
    /// of its families. Relaxed: it changes under the registry's lock.
    pub(super) fn memberships(&self) -> &AtomicU16 {
        let (Content::Series { memberships, .. } | Content::Rare { memberships, .. }) =
            &self.content;
        memberships
    }

    /// Counts the references other than those of the registry and of families.
    pub(super) fn handle_count(self: &Arc<Self>) -> usize {
        // In this order, so that a family that leaves in between cannot hide a handle. One that
        // joins in between keeps the series itself.
        let references = Arc::strong_count(self);
        let memberships = usize::from(self.memberships().load(Ordering::Relaxed));
        references.saturating_sub(self.labels().len() + memberships)
    }

    fn rare_content(&self) -> Option<&RareContent> {
        match &self.content {
            Content::Series { .. } => None,
            Content::Rare { content, .. } => Some(content),
        }
    }

    pub(super) fn has(&self, flag: Flag) -> bool {
        self.flags.load(Ordering::Relaxed) & flag as u8 != 0
    }

    pub(super) fn set(&self, flag: Flag) {
        self.flags.fetch_or(flag as u8, Ordering::Relaxed);
    }

    /// Makes each drop of a handle notify the scope, which then requests a sweep (a search for
    /// series to remove). This must precede the first handle, or a drop could miss it.
    ///
    /// A notification writes memory that the whole scope shares, so it is only for a series that
    /// its handles own. Sweeps poll any other series that waits for its handles.
    pub(super) fn notify_scope_of_drops(&self) {
        if let Content::Series { notifies_scope, .. } = &self.content {
            // Relaxed, here and below: whatever passes a handle on orders the two.
            notifies_scope.store(true, Ordering::Relaxed);
        }
    }

    #[inline]
    pub(super) fn notifies_scope(&self) -> bool {
        match &self.content {
            Content::Series { notifies_scope, .. } => notifies_scope.load(Ordering::Relaxed),
            Content::Rare { .. } => false,
        }
    }

    /// The labels of its series.
    pub(super) fn labels(&self) -> impl ExactSizeIterator<Item = SeriesLabels<'_>> {
        (0..self.own_labels().len()).map(|index| self.labels_at(index))
    }

    /// The labels of the series at `index`.
    pub(super) fn labels_at(&self, index: usize) -> SeriesLabels<'_> {
        let scope = if self.has(Flag::IncludesScope) { None } else { self.scope.as_ref() };
        SeriesLabels { scope: scope.map(|scope| &scope.labels), own: &self.own_labels()[index] }
    }

    /// The labels of each series, as they are stored in [`Content`].
    fn own_labels(&self) -> &[Labels] {
        match &self.content {
            Content::Series { labels, .. } => std::slice::from_ref(labels),
            Content::Rare { content, .. } => match &**content {
                RareContent::WithoutSlot(labels, _) | RareContent::FloatHistogram(labels, ..) => {
                    std::slice::from_ref(labels)
                }
                #[cfg(feature = "standalone")]
                RareContent::Borrowed(labels, _) => std::slice::from_ref(labels),
                RareContent::MultipleSeries(label_sets) => label_sets,
                _ => &[],
            },
        }
    }

    /// Where snapshots find the value of the series at `index`.
    pub(super) fn source(&self, index: usize) -> ValueSource {
        let slot = self.slot();
        match self.rare_content() {
            Some(RareContent::WithoutSlot(_, source)) => source.clone(),
            #[cfg(feature = "standalone")]
            Some(RareContent::Borrowed(_, borrowed)) => borrowed.source(),
            Some(&RareContent::FloatHistogram(_, hdr_slot, _)) => {
                ValueSource::Buckets { slot, hdr_slot }
            }
            _ => ValueSource::nth(self.definition.kind, slot, index * width_of(&self.definition)),
        }
    }

    /// The recent values of its series, if that belongs to a summary.
    pub(super) fn summary(&self) -> Option<&Arc<SummarySeries>> {
        match self.rare_content()? {
            RareContent::FloatHistogram(_, _, summary) => summary.as_ref(),
            _ => None,
        }
    }

    /// The slots that this registration owns, if any.
    fn range(&self) -> Option<SlotRange> {
        let len = match self.rare_content() {
            Some(RareContent::WithoutSlot(..) | RareContent::Sink) => return None,
            // These slots have another owner.
            Some(RareContent::Owners(_)) => return None,
            #[cfg(feature = "standalone")]
            Some(RareContent::Borrowed(..)) => return None,
            Some(RareContent::WithoutSeries(len)) => *len,
            _ if self.definition.kind == Kind::StateSet => 1,
            _ => self.own_labels().len() * width_of(&self.definition),
        };
        Some(SlotRange { class: class_of(&self.definition), slot: self.slot(), len })
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        // The slots can be retired now: only this `Registration` owns them, and everything that
        // records in them has kept it alive, or has a `SlotRef`.
        if let Some(range) = self.range() {
            retire(range);
        }
        if let Some(&RareContent::FloatHistogram(_, hdr_slot, _)) = self.rare_content() {
            retire_hdr_slot(hdr_slot, self.definition.precision, self.range());
        }
        // If a standalone series is dropped without having ended, the registry has evicted it.
        if let Some(borrowed) = self.borrowed()
            && !self.has(Flag::Ended)
        {
            borrowed.mark_evicted();
        }
    }
}

/// Keeps a handle's storage slot allocated. This type is one pointer wide.
#[derive(Clone, Debug)]
pub struct SlotGuard {
    registration: ManuallyDrop<Arc<Registration>>,
}

impl Drop for SlotGuard {
    #[allow(unsafe_code)]
    #[inline]
    fn drop(&mut self) {
        // SAFETY: the field is not used again.
        let registration = unsafe { ManuallyDrop::take(&mut self.registration) };
        if registration.notifies_scope() {
            drop_and_notify(registration);
        }
    }
}

/// Drops a handle's reference, and tells its scope. Out of line, so that the code of other drops
/// stays small.
#[inline(never)]
fn drop_and_notify(registration: Arc<Registration>) {
    let scope = registration.scope.clone();
    drop(registration);
    // Notify the scope after the drop, so that the resulting sweep sees one holder fewer.
    if let Some(scope) = scope {
        scope.notify_handle_dropped();
    }
}

impl SlotGuard {
    #[inline]
    pub(super) fn new(registration: Arc<Registration>) -> SlotGuard {
        SlotGuard { registration: ManuallyDrop::new(registration) }
    }

    pub(super) fn registration(&self) -> &Arc<Registration> {
        &self.registration
    }

    /// Takes ownership of the slots that were just allocated for the series of `labels`.
    pub(super) fn owning(
        definition: Arc<Definition>,
        Allocation { range, hdr_slot }: Allocation,
        scope: &Arc<Scope>,
        labels: &[Labels],
    ) -> SlotGuard {
        let content = match labels {
            [single] if definition.kind == Kind::FloatHistogram => {
                let summary = SummarySeries::new(&definition, range.slot, hdr_slot);
                let content = RareContent::FloatHistogram(single.clone(), hdr_slot, summary);
                Content::rare(range.slot, content)
            }
            [single] => Content::Series {
                slot: slot_to_u32(range.slot),
                memberships: AtomicU16::new(0),
                notifies_scope: AtomicBool::new(false),
                labels: single.clone(),
            },
            _ => Content::rare(range.slot, RareContent::MultipleSeries(labels.into())),
        };
        let registration =
            ManuallyDrop::new(Registration::new(definition, Some(scope.clone()), content));
        assert_eq!(registration.range(), Some(range));
        SlotGuard { registration }
    }

    /// Like [`SlotGuard::owning`], for slots that belong to no series, such as those of a rejected
    /// handle.
    pub(super) fn unlabelled(definition: Arc<Definition>, range: SlotRange) -> SlotGuard {
        assert_eq!(range.class, class_of(&definition));
        let content = Content::rare(range.slot, RareContent::WithoutSeries(range.len));
        SlotGuard::new(Registration::new(definition, None, content))
    }

    /// Returns a `SlotGuard` for the shared sink slot.
    pub(super) fn sink(definition: Arc<Definition>) -> SlotGuard {
        SlotGuard::new(Registration::new(definition, None, Content::rare(SINK, RareContent::Sink)))
    }

    /// Holds the slots of existing series, starting at `slot`. `owners` is not empty.
    pub(super) fn sharing(slot: usize, owners: &[&Arc<Registration>]) -> SlotGuard {
        match owners {
            [owner] if owner.slot() == slot => SlotGuard::new(Arc::clone(owner)),
            _ => {
                let definition = owners[0].definition.clone();
                let owners = owners.iter().map(|owner| SlotGuard::new(Arc::clone(owner)));
                let owners = Content::rare(slot, RareContent::Owners(owners.collect()));
                SlotGuard::new(Registration::new(definition, None, owners))
            }
        }
    }

    /// The registration and the labels of the series in the first slot. The slot must not belong to
    /// a rejected metric.
    pub(super) fn series(&self) -> (&Arc<Registration>, SeriesLabels<'_>) {
        let owner = self.owners().next().expect("a slot guard has an owner");
        let index = (self.slot() - owner.slot()) / width_of(&owner.definition);
        (owner, owner.labels_at(index))
    }

    /// The registrations whose slots this guard holds.
    pub(super) fn owners(&self) -> impl Iterator<Item = &Arc<Registration>> {
        let owners = match self.registration.rare_content() {
            Some(RareContent::Owners(owners)) => owners,
            _ => std::slice::from_ref(self),
        };
        owners.iter().map(SlotGuard::registration)
    }

    /// The registration that owns `slot`, among those whose slots this guard holds.
    pub(crate) fn owner_of(&self, slot: usize) -> Option<&Arc<Registration>> {
        let has_slot = |range: SlotRange| (range.slot..range.slot + range.len).contains(&slot);
        self.owners().find(|owner| owner.range().is_some_and(has_slot))
    }

    /// Whether the series was unregistered.
    pub(crate) fn is_unregistered(&self) -> bool {
        self.owners().any(|registration| registration.has(Flag::Ended))
    }

    /// Returns the first slot.
    #[inline]
    pub fn slot(&self) -> usize {
        self.registration.slot()
    }

    /// The slot of a float histogram's HDR buckets, or [`NO_HDR_SLOT`].
    #[inline]
    pub(crate) fn hdr_slot(&self) -> u32 {
        match self.registration.rare_content() {
            Some(&RareContent::FloatHistogram(_, hdr_slot, _)) => hdr_slot,
            _ => NO_HDR_SLOT,
        }
    }

    #[inline]
    pub(crate) fn place(&self) -> Place {
        Place { slot: self.slot() as u32, hdr_slot: self.hdr_slot() }
    }

    /// If this is a summary, gives its quantiles a value that the HDR buckets omit; see
    /// [`SummarySeries::add_omitted`].
    pub fn add_omitted(&self, value: f64, n: u64) {
        if let Some(summary) = self.registration.summary() {
            summary.add_omitted(value, n);
        }
    }

    /// Whether this is the overflow series of a family.
    #[inline]
    pub(crate) fn is_overflow_series(&self) -> bool {
        self.registration.has(Flag::Pinned)
            && self.registration.labels().any(|labels| labels.get("overflow") == Some("true"))
    }

    /// Returns the definition that the slot was allocated for.
    #[inline]
    pub fn definition(&self) -> &Arc<Definition> {
        &self.registration.definition
    }

    /// Returns the slots that this guard's registration owns. Returns `None` for the sink, and if
    /// the slots belong to other registrations.
    pub(crate) fn range(&self) -> Option<SlotRange> {
        self.registration.range()
    }

    /// Whether another handle, a series or a timer holds the slot. This guard and the registry's
    /// entry for its series do not count.
    ///
    /// A result of `false` remains valid while the caller holds the registry's lock and does not
    /// clone this guard.
    pub(crate) fn has_other_holders(&self) -> bool {
        // In this order, because a handle can start a timer just before it is dropped.
        self.has_other_handles() || self.has_timers()
    }

    /// Whether an owned timer, a timed future or a gauge's guard holds the slot. This asks each
    /// thread, so it is slower than [`SlotGuard::has_other_handles`].
    pub(super) fn has_timers(&self) -> bool {
        let definition = self.definition();
        !matches!(definition.kind, Kind::Counter | Kind::FloatCounter)
            && SlotRef::exists(Slot::of(class_of(definition), self.slot()))
    }

    /// Like [`SlotGuard::has_other_holders`], without the timers.
    fn has_other_handles(&self) -> bool {
        // Two references are expected: this guard, and the series in the registry.
        let is_shared = |owner: &SlotGuard| Arc::strong_count(&owner.registration) > 2;
        match self.registration.rare_content() {
            Some(RareContent::Owners(owners)) => {
                Arc::strong_count(&self.registration) > 1 || owners.iter().any(is_shared)
            }
            _ => is_shared(self),
        }
    }

    /// Returns the route for a handle: the slot, with the flags that control how it is updated.
    pub(crate) fn route(&self) -> Route {
        let route = Route::new(self.slot(), DurationScale::of(self.definition()).0);
        if self.slot() == SINK { route.into_sink() } else { route }
    }

    /// Converts this into a non-null pointer, aligned like a `usize`, that keeps holding the slot.
    #[inline]
    pub fn into_raw(self) -> *const () {
        Arc::as_ptr(&ManuallyDrop::new(self).registration).cast()
    }

    /// The inverse of [`SlotGuard::into_raw`].
    ///
    /// # Safety
    /// `raw` comes from `into_raw`. At most one of the values made from it is dropped, and none is
    /// used after that.
    #[allow(unsafe_code)]
    #[inline]
    pub unsafe fn from_raw(raw: *const ()) -> SlotGuard {
        // SAFETY: `into_raw` leaked one strong reference, which the caller passes on.
        SlotGuard::new(unsafe { Arc::from_raw(raw.cast()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Registry, Unit};
    use tachometer_model::definition::DefinitionExt as _;

    #[test]
    #[cfg(target_pointer_width = "64")]
    fn a_registration_takes_five_words() {
        assert_eq!(size_of::<Registration>(), 40);
    }

    #[test]
    #[allow(unsafe_code)]
    fn a_raw_pointer_keeps_holding_the_slot() {
        assert_eq!(size_of::<Option<SlotGuard>>(), size_of::<usize>());
        let registry = Registry::new();
        let definition = Definition::new("level", "Level.", Kind::Gauge, Unit::None);
        let bind = || registry.bind(&definition, &[vec![]]).unwrap();
        let (guard, raw) = (bind(), bind().into_raw());
        assert!(guard.has_other_holders());
        // SAFETY: from `into_raw`, and used once.
        assert_eq!(unsafe { SlotGuard::from_raw(raw) }.slot(), guard.slot());
        assert!(!guard.has_other_holders());
    }

    #[test]
    fn only_the_handles_that_own_a_series_notify_their_scope() {
        let registry = Registry::new();
        let plain = registry.histogram("wait", "Waits.").unwrap();
        let family = registry.metric("size", "Sizes.").keys(["kind"]).family_of();
        let family: crate::FamilyOf<crate::Histogram, [String; 1]> = family.unwrap();
        let (found, member) = (family.handle(["small"]), family.member(["large"]));
        let notifications = |handle: &crate::Histogram, drop_one: fn(&crate::Histogram)| {
            let guard = handle.raw().with_guard(|guard| guard.cloned()).unwrap();
            let scope = guard.registration.scope.as_ref().unwrap();
            let before = scope.dropped_handles();
            drop_one(handle);
            scope.dropped_handles() - before
        };
        assert_eq!(notifications(&plain, |handle| drop(handle.clone())), 0);
        assert_eq!(notifications(&found, |handle| drop(handle.clone())), 0);
        assert_eq!(notifications(&member, |handle| drop(handle.clone())), 1);
        assert_eq!(notifications(&member, |handle| drop(handle.start_owned())), 0);
    }
}
