//! Ownership of slots, shared between a registry's series and their handles.

use super::bind::class_of;
use super::durations::DurationScale;
use super::layout::{Labels, ValueSource};
use super::scope::Scope;
use super::{Definition, Kind};
use std::mem::ManuallyDrop;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use tachometer_kernel::binding::Route;
use tachometer_kernel::retire;
use tachometer_kernel::slots::{Range, SINK};

/// What the series of one registration share. Retires their slots when the last series and the last handle are gone.
#[derive(Debug)]
pub(crate) struct Life {
    /// Unique in the process, and never zero.
    pub(super) id: u64,
    /// What the slots were allocated for. It decides how they are written.
    pub(super) definition: Arc<Definition>,
    /// The scope that it was registered through; `None` if it is not a registration of its own.
    pub(super) scope: Option<Arc<Scope>>,
    /// The labels of its first series.
    labels: Option<Labels>,
    /// The first slot.
    slot: u32,
    /// Whether this owns the slots of its series.
    owns_slots: bool,
    /// A set of [`Flag`]s. Relaxed: they are set and read under the registry's lock.
    flags: AtomicU8,
    extra: Option<Box<Extra>>,
}

/// A fact about a [`Life`] that holds from some time on.
#[derive(Clone, Copy, Debug)]
pub(super) enum Flag {
    /// Its series were unregistered.
    Ended = 1,
    /// A `static` handle records in it, so it cannot be unregistered.
    Pinned = 2,
    /// A family with dynamic labels has one of its series as a member.
    Member = 4,
    /// So has a family that did not create it.
    Adopted = 8,
}

/// The less common parts of a [`Life`].
#[derive(Debug)]
enum Extra {
    /// The source of a series that has no slot.
    Source(ValueSource),
    /// The labels of the series after the first, in the order of their slots or states.
    MoreLabels(Box<[Labels]>),
    /// The number of slots, if they have no labels.
    Slots(usize),
    /// The owners of the slots, for a handle that starts inside a range or spans several.
    Owners(Box<[HeldSlot]>),
}

// Only the flags of a life change, and a handle cannot reach the callback in one.
impl UnwindSafe for Life {}
impl RefUnwindSafe for Life {}

impl Life {
    /// A life that owns no slot and is in no scope.
    fn new(definition: Arc<Definition>, slot: usize, extra: Option<Extra>) -> Life {
        static IDS: AtomicU64 = AtomicU64::new(1);
        Life {
            // Relaxed: only unique.
            id: IDS.fetch_add(1, Ordering::Relaxed),
            definition,
            scope: None,
            labels: None,
            slot: u32::try_from(slot).expect("slots fit 32 bits"),
            owns_slots: false,
            flags: AtomicU8::new(0),
            extra: extra.map(Box::new),
        }
    }

    /// The life of a series whose value does not come from a slot.
    pub(super) fn without_slot(
        definition: Arc<Definition>,
        source: ValueSource,
        scope: Option<Arc<Scope>>,
        labels: Labels,
    ) -> Arc<Life> {
        let mut life = Life::new(definition, 0, Some(Extra::Source(source)));
        (life.scope, life.labels) = (scope, Some(labels));
        Arc::new(life)
    }

    pub(super) fn is(&self, flag: Flag) -> bool {
        self.flags.load(Ordering::Relaxed) & flag as u8 != 0
    }

    pub(super) fn set(&self, flag: Flag) {
        self.flags.fetch_or(flag as u8, Ordering::Relaxed);
    }

    /// The labels of its series.
    pub(super) fn labels(&self) -> impl Iterator<Item = &Labels> {
        let more = match self.extra.as_deref() {
            Some(Extra::MoreLabels(more)) => &more[..],
            _ => &[],
        };
        self.labels.iter().chain(more)
    }

    /// The source of the series at `index`.
    pub(super) fn source(&self, index: usize) -> ValueSource {
        if let Some(Extra::Source(source)) = self.extra.as_deref() {
            return source.clone();
        }
        ValueSource::nth(
            self.definition.kind,
            self.slot as usize,
            index * DurationScale::of(&self.definition).width(),
        )
    }

    fn range(&self) -> Option<Range> {
        let width = || DurationScale::of(&self.definition).width();
        let len = match self.extra.as_deref() {
            _ if !self.owns_slots => return None,
            Some(Extra::Slots(len)) => *len,
            _ if self.definition.kind == Kind::StateSet => 1,
            _ => self.labels().count() * width(),
        };
        Some(Range { class: class_of(&self.definition), slot: self.slot as usize, len })
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        // Each allocated range has one owning `Life`, and whatever records in the range keeps it.
        if let Some(range) = self.range() {
            retire(range);
        }
    }
}

/// Keeps the storage slot that a handle records in allocated. It is one pointer wide.
#[derive(Clone, Debug)]
pub struct HeldSlot {
    life: ManuallyDrop<Arc<Life>>,
}

impl Drop for HeldSlot {
    #[allow(unsafe_code)]
    fn drop(&mut self) {
        let scope = self.life.scope.clone();
        // SAFETY: the field is not used again.
        unsafe { ManuallyDrop::drop(&mut self.life) };
        // Afterwards, so that the sweep which this causes sees one holder less.
        scope.inspect(|scope| scope.note_release());
    }
}

impl HeldSlot {
    fn of(life: Arc<Life>) -> HeldSlot {
        HeldSlot { life: ManuallyDrop::new(life) }
    }

    pub(super) fn life(&self) -> &Arc<Life> {
        &self.life
    }

    /// Takes ownership of `range`, which was just allocated for the series of `labels`.
    pub(super) fn owning(
        definition: Arc<Definition>,
        range: Range,
        scope: &Arc<Scope>,
        labels: &[Labels],
    ) -> HeldSlot {
        let more = (labels.len() > 1).then(|| Extra::MoreLabels(labels[1..].into()));
        let mut life = Life::new(definition, range.slot, more);
        (life.scope, life.labels) = (Some(scope.clone()), labels.first().cloned());
        life.owns_slots = true;
        assert_eq!(life.range(), Some(range));
        HeldSlot::of(Arc::new(life))
    }

    /// Like [`HeldSlot::owning`], for slots that are not series.
    pub(super) fn unlabelled(definition: Arc<Definition>, range: Range) -> HeldSlot {
        assert_eq!(range.class, class_of(&definition));
        let mut life = Life::new(definition, range.slot, Some(Extra::Slots(range.len)));
        life.owns_slots = true;
        HeldSlot::of(Arc::new(life))
    }

    /// A sink, which needs no owner.
    pub(super) fn sink(definition: Arc<Definition>) -> HeldSlot {
        HeldSlot::of(Arc::new(Life::new(definition, SINK, None)))
    }

    /// Holds the slots of existing series, starting at `slot`. `owners` is not empty.
    pub(super) fn sharing(slot: usize, owners: &[&Arc<Life>]) -> HeldSlot {
        match owners {
            [owner] if owner.slot as usize == slot => HeldSlot::of(Arc::clone(owner)),
            _ => {
                let definition = owners[0].definition.clone();
                let owners = owners.iter().map(|owner| HeldSlot::of(Arc::clone(owner)));
                let owners = Some(Extra::Owners(owners.collect()));
                HeldSlot::of(Arc::new(Life::new(definition, slot, owners)))
            }
        }
    }

    /// The registration and the labels of the series in the first slot, which is not that of a rejected metric.
    pub(super) fn series(&self) -> (&Arc<Life>, &Labels) {
        let owner = self.owners().next().expect("there is at least one");
        let index =
            (self.slot() - owner.slot as usize) / DurationScale::of(&owner.definition).width();
        (owner, owner.labels().nth(index).expect("each slot has a series"))
    }

    /// The registrations whose slots this holds.
    pub(super) fn owners(&self) -> impl Iterator<Item = &Arc<Life>> {
        let owners = match self.life.extra.as_deref() {
            Some(Extra::Owners(owners)) => owners,
            _ => std::slice::from_ref(self),
        };
        owners.iter().map(HeldSlot::life)
    }

    /// Returns the first slot.
    #[inline]
    pub fn slot(&self) -> usize {
        self.life.slot as usize
    }

    /// What the slot was allocated for.
    pub(crate) fn definition(&self) -> &Arc<Definition> {
        &self.life.definition
    }

    /// The slots that were allocated for this; `None` for a sink and for slots of other registrations.
    pub(crate) fn range(&self) -> Option<Range> {
        self.life.range()
    }

    /// Whether anything holds the slot besides this value and its series in the registry: a handle, or another series.
    ///
    /// A result of `false` remains valid while the caller holds the registry's lock and does not clone this value.
    pub(crate) fn has_other_holders(&self) -> bool {
        let is_shared = |owner: &HeldSlot| Arc::strong_count(&owner.life) > 2;
        match self.life.extra.as_deref() {
            Some(Extra::Owners(owners)) => {
                Arc::strong_count(&self.life) > 1 || owners.iter().any(is_shared)
            }
            _ => is_shared(self),
        }
    }

    /// How a handle records in the slot.
    pub(crate) fn route(&self) -> Route {
        let route = Route::new(self.slot(), DurationScale::of(self.definition()).0);
        if self.slot() == SINK { route.into_sink() } else { route }
    }

    /// Converts this into a non-null pointer, aligned like a `usize`, that keeps holding the slot.
    pub fn into_raw(self) -> *const () {
        Arc::as_ptr(&ManuallyDrop::new(self).life).cast()
    }

    /// The inverse of [`HeldSlot::into_raw`].
    ///
    /// # Safety
    /// `raw` comes from `into_raw`. At most one of the values made from it is dropped, and none is used after that.
    #[allow(unsafe_code)]
    pub unsafe fn from_raw(raw: *const ()) -> HeldSlot {
        // SAFETY: `into_raw` leaked one strong reference, which the caller passes on.
        HeldSlot::of(unsafe { Arc::from_raw(raw.cast()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Registry, Unit};

    #[test]
    #[allow(unsafe_code)]
    fn a_raw_pointer_keeps_holding_the_slot() {
        assert_eq!(size_of::<Option<HeldSlot>>(), size_of::<usize>());
        let (registry, definition) =
            (Registry::new(), Definition::new("level", "Level.", Kind::Gauge, Unit::None));
        let bind = || registry.bind(&definition, &[vec![]]).unwrap();
        let (held, raw) = (bind(), bind().into_raw());
        assert!(held.has_other_holders());
        // SAFETY: from `into_raw`, and used once.
        assert_eq!(unsafe { HeldSlot::from_raw(raw) }.slot(), held.slot());
        assert!(!held.has_other_holders());
    }
}
