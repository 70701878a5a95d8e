//! Ownership of slots, shared between a registry's series and their handles.

use super::Definition;
use super::bind::class_of;
use super::durations::DurationScale;
use super::layout::ValueSource;
use std::mem::ManuallyDrop;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_kernel::binding::Route;
use tachometer_kernel::retire;
use tachometer_kernel::slots::{Range, SINK};

/// What the series of one registration share. Retires their slots when the last series and the last handle are gone.
#[derive(Debug)]
pub(crate) struct Life {
    /// What the slots were allocated for. It decides how they are written.
    definition: Arc<Definition>,
    /// The first slot.
    slot: u32,
    /// The number of slots that this owns, which may be zero.
    len: u32,
    extra: Option<Box<Extra>>,
}

/// The less common parts of a [`Life`].
#[derive(Debug)]
enum Extra {
    /// The source of a series that has no slot.
    Source(ValueSource),
    /// The number of states in a state set.
    States(usize),
    /// The owners of the slots, for a handle that starts inside a range or spans several.
    Owners(Box<[Arc<Life>]>),
}

// A life is immutable, and a handle cannot reach the callback in one.
impl UnwindSafe for Life {}
impl RefUnwindSafe for Life {}

fn narrow(number: usize) -> u32 {
    u32::try_from(number).expect("slots fit 32 bits")
}

impl Life {
    fn new(
        definition: Arc<Definition>,
        slot: usize,
        len: usize,
        extra: Option<Extra>,
    ) -> Arc<Life> {
        let (slot, len) = (narrow(slot), narrow(len));
        Arc::new(Life { definition, slot, len, extra: extra.map(Box::new) })
    }

    /// The life of a series whose value does not come from a slot.
    pub(super) fn without_slot(definition: Arc<Definition>, source: ValueSource) -> Arc<Life> {
        Life::new(definition, 0, 0, Some(Extra::Source(source)))
    }

    /// The source of the series that is `offset` slots, or states, after the first.
    pub(super) fn source(&self, offset: usize) -> ValueSource {
        if let Some(Extra::Source(source)) = self.extra.as_deref() {
            return source.clone();
        }
        ValueSource::nth(self.definition.kind, self.slot as usize, offset)
    }

    /// The number of states, if this is a state set.
    pub(super) fn states(&self) -> Option<usize> {
        match self.extra.as_deref() {
            Some(Extra::States(states)) => Some(*states),
            _ => None,
        }
    }

    fn range(&self) -> Option<Range> {
        let (slot, len) = (self.slot as usize, self.len as usize);
        (len > 0).then(|| Range { class: class_of(&self.definition), slot, len })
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

/// The slot in which a handle records, kept allocated for as long as this exists. It is one pointer wide.
#[derive(Clone, Debug)]
pub struct HeldSlot {
    pub(super) life: Arc<Life>,
    /// Dropped after `life`.
    _let_go: LetGo,
}

impl HeldSlot {
    fn of(life: Arc<Life>) -> HeldSlot {
        HeldSlot { life, _let_go: LetGo }
    }

    /// Takes ownership of `range`, which was just allocated for `definition`.
    pub(crate) fn owning(definition: Arc<Definition>, range: Range) -> HeldSlot {
        assert_eq!(range.class, class_of(&definition));
        HeldSlot::of(Life::new(definition, range.slot, range.len, None))
    }

    /// Like [`HeldSlot::owning`], for a state set.
    pub(super) fn state_set(definition: Arc<Definition>, range: Range, states: usize) -> HeldSlot {
        assert_eq!(range.class, class_of(&definition));
        HeldSlot::of(Life::new(definition, range.slot, range.len, Some(Extra::States(states))))
    }

    /// A sink, which needs no owner.
    pub(super) fn sink(definition: Arc<Definition>) -> HeldSlot {
        HeldSlot::of(Life::new(definition, SINK, 0, None))
    }

    /// Holds the slots of existing series, starting at `slot`. `owners` is not empty.
    pub(super) fn sharing(slot: usize, owners: &[&Arc<Life>]) -> HeldSlot {
        match owners {
            [owner] if owner.slot as usize == slot => HeldSlot::of(Arc::clone(owner)),
            _ => {
                let definition = owners[0].definition.clone();
                let owners = Extra::Owners(owners.iter().copied().cloned().collect());
                HeldSlot::of(Life::new(definition, slot, 0, Some(owners)))
            }
        }
    }

    #[doc(hidden)]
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
        let is_shared = |owner: &Arc<Life>| Arc::strong_count(owner) > 2;
        match self.life.extra.as_deref() {
            Some(Extra::Owners(owners)) => {
                Arc::strong_count(&self.life) > 1 || owners.iter().any(is_shared)
            }
            _ => is_shared(&self.life),
        }
    }

    /// How a handle records in the slot.
    pub(crate) fn route(&self) -> Route {
        let route = Route::new(self.slot(), DurationScale::of(self.definition()).0);
        if self.slot() == SINK { route.into_sink() } else { route }
    }

    /// Converts this into a non-null pointer, aligned like a `usize`, that keeps holding the slot.
    #[doc(hidden)]
    pub fn into_raw(self) -> *const () {
        Arc::as_ptr(&ManuallyDrop::new(self).life).cast()
    }

    /// The inverse of [`HeldSlot::into_raw`].
    ///
    /// # Safety
    /// `raw` comes from `into_raw`. At most one of the values made from it is dropped, and none is used after that.
    #[doc(hidden)]
    #[allow(unsafe_code)]
    pub unsafe fn from_raw(raw: *const ()) -> HeldSlot {
        // SAFETY: `into_raw` leaked one strong reference, which the caller passes on.
        HeldSlot::of(unsafe { Arc::from_raw(raw.cast()) })
    }
}

/// Counts how often a slot was let go in this process, so that series which wait for that are looked at only then.
#[derive(Clone, Debug)]
struct LetGo;

static LET_GO: AtomicU64 = AtomicU64::new(1);

impl Drop for LetGo {
    fn drop(&mut self) {
        // Release: whoever sees the number sees that the slot has a hold less.
        LET_GO.fetch_add(1, Ordering::Release);
    }
}

/// A number that changes whenever a slot is let go. Never 0.
pub(crate) fn let_go() -> u64 {
    // Acquire: see `LetGo`.
    LET_GO.load(Ordering::Acquire)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kind, Registry, Unit};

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
