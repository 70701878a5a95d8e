//! The parts of a handle that updates do not read, packed into 20 bytes.
//!
//! An update reads only one word of its handle, which locates the series' storage. Everything else
//! is kept as small as possible, so that more handles fit in each cache line.

use super::ignored::{IgnoredSetters, Setter};
use crate::limits::{MAX_HELP_BYTES, MAX_NAME_BYTES};
use crate::registry::{Holder, SlotGuard};
use crate::{Precision, Unit};
use std::mem::ManuallyDrop;
use std::ops::Deref;
use std::panic::Location;
use std::sync::Arc;
use tachometer_model::definition::UNITS;

/// A bit field in [`Metadata`].
#[derive(Clone, Copy)]
struct BitField {
    shift: u32,
    width: u32,
}

impl BitField {
    const fn max(self) -> u32 {
        (1 << self.width) - 1
    }
}

const NAME_LEN: BitField = BitField { shift: 0, width: 10 };
const HELP_LEN: BitField = BitField { shift: 10, width: 13 };
const UNIT: BitField = BitField { shift: 23, width: 3 };
/// Significant figures, or zero for the registry's default.
const FIGURES: BitField = BitField { shift: 26, width: 2 };
/// One bit for each [`Setter`] that had no effect.
const IGNORED: BitField = BitField { shift: 28, width: 3 };
/// Whether the handle owns a [`SlotGuard`], which keeps its slot allocated.
const HAS_GUARD: BitField = BitField { shift: 31, width: 1 };
/// With [`HAS_GUARD`], whether the handle has a [`Holder`]. Such a handle has no help text, so this
/// is a bit of [`HELP_LEN`].
const HAS_HOLDER: BitField = BitField { shift: HELP_LEN.shift, width: 1 };

// A name or help text whose length does not fit its field is truncated. The truncated text must
// still be too long for the registry, so that the registry rejects it. Truncating at a character
// boundary can remove up to three more bytes.
const _: () = assert!(NAME_LEN.max() as usize > MAX_NAME_BYTES + 4);
const _: () = assert!(HELP_LEN.max() as usize > MAX_HELP_BYTES + 4);

/// Holds the declaration of a `static` handle, or the [`SlotGuard`] of any other handle. It also
/// records which setters were ignored because the handle was already registered.
#[repr(C, packed(4))]
pub(super) struct Metadata {
    /// The bit fields, from [`NAME_LEN`] to [`HAS_GUARD`].
    bits: u32,
    /// If [`HAS_GUARD`] is set, an owning pointer from [`SlotGuard::into_raw`]. Otherwise the
    /// metric's name, a `&'static str` of [`NAME_LEN`] bytes.
    name_or_guard: *const u8,
    /// If any setter is [`IGNORED`], the `&'static Location` of the last ignored call. If
    /// [`HAS_HOLDER`] is set, an owning pointer from `Arc::<Holder>::into_raw`. Otherwise the
    /// help text, a `&'static str` of [`HELP_LEN`] bytes, or null if there is none.
    help_or_location: *const u8,
}

// SAFETY: the pointers stand for `&'static` references, a `SlotGuard` and an `Arc<Holder>`, all of which
// are `Send` and `Sync`.
unsafe impl Send for Metadata {}
// SAFETY: as above.
unsafe impl Sync for Metadata {}

/// Returns the length of `text` in bytes, cut back to a character boundary if it exceeds the
/// maximum value of `field`.
const fn fitting_len(text: &str, field: BitField) -> u32 {
    let mut len = if text.len() < field.max() as usize { text.len() } else { field.max() as usize };
    while !text.is_char_boundary(len) {
        len -= 1;
    }
    len as u32
}

impl Metadata {
    pub(super) const fn declared(name: &'static str, help: &'static str) -> Metadata {
        let mut metadata =
            Metadata { bits: 0, name_or_guard: name.as_ptr(), help_or_location: help.as_ptr() };
        metadata.set(NAME_LEN, fitting_len(name, NAME_LEN));
        metadata.set(HELP_LEN, fitting_len(help, HELP_LEN));
        metadata
    }

    #[inline]
    pub(super) fn with_guard(guard: SlotGuard) -> Metadata {
        Metadata {
            bits: 1 << HAS_GUARD.shift,
            name_or_guard: guard.into_raw().cast(),
            help_or_location: "".as_ptr(),
        }
    }

    /// Like [`Metadata::with_guard`], for a handle whose series belongs to `holder`.
    pub(super) fn with_holder(guard: SlotGuard, holder: Arc<Holder>) -> Metadata {
        let mut metadata = Metadata::with_guard(guard);
        metadata.set(HAS_HOLDER, 1);
        metadata.help_or_location = Arc::into_raw(holder).cast();
        metadata
    }

    /// Returns the metadata for one series of this handle's family. It has no help text, so the
    /// series is not registered as a metric of its own.
    pub(super) fn for_series(&self) -> Metadata {
        let mut metadata = self.clone();
        metadata.set(IGNORED, 0);
        if !self.has_holder() {
            metadata.help_or_location = std::ptr::null();
        }
        metadata
    }

    #[inline(always)]
    const fn get(&self, field: BitField) -> u32 {
        self.bits >> field.shift & field.max()
    }

    const fn set(&mut self, field: BitField, value: u32) {
        self.bits =
            self.bits & !(field.max() << field.shift) | (value & field.max()) << field.shift;
    }

    pub(super) const fn set_unit(&mut self, unit: Unit) {
        self.set(UNIT, unit as u32);
    }

    pub(super) const fn set_precision(&mut self, precision: Precision) {
        self.set(FIGURES, precision.figures() as u32);
    }

    /// Records that `setter`, which must be `Unit`, `Precision` or `Buckets`, had no effect. This
    /// overwrites the help text or the holder, which is leaked because a `const fn` cannot drop it.
    #[track_caller]
    pub(super) const fn ignore(&mut self, setter: Setter) {
        assert!((setter as u32) < IGNORED.width);
        if self.has_holder() {
            self.set(HAS_HOLDER, 0);
        }
        self.set(IGNORED, self.get(IGNORED) | 1 << setter as u32);
        self.help_or_location = std::ptr::from_ref(Location::caller()).cast();
    }

    pub(super) fn unit(&self) -> Unit {
        UNITS[self.get(UNIT) as usize]
    }

    pub(super) fn precision(&self) -> Option<Precision> {
        let by_figures = [None, Some(Precision::One), Some(Precision::Two), Some(Precision::Three)];
        by_figures[self.get(FIGURES) as usize]
    }

    pub(super) fn ignored(&self) -> IgnoredSetters {
        match self.get(IGNORED) {
            0 => IgnoredSetters::NONE,
            setters => {
                // SAFETY: a setter was ignored, so `help_or_location` is a `&'static Location`.
                IgnoredSetters::new(setters as u8, unsafe { &*self.help_or_location.cast() })
            }
        }
    }

    /// The declared name; empty for a handle from a registry.
    pub(super) const fn name(&self) -> &'static str {
        // SAFETY: without a slot guard, `name_or_guard` points to the name. With a slot guard, the
        // length is zero and the pointer is not null.
        unsafe { text(self.name_or_guard, self.get(NAME_LEN)) }
    }

    /// The declared help text, unless a setter was ignored or this is one series of a family.
    pub(super) fn help(&self) -> Option<&'static str> {
        let has_help =
            self.get(IGNORED) == 0 && !self.has_holder() && !self.help_or_location.is_null();
        // SAFETY: without an ignored setter or a holder, `help_or_location` is null or the help text.
        has_help.then(|| unsafe { text(self.help_or_location, self.get(HELP_LEN)) })
    }

    #[inline(always)]
    const fn has_guard(&self) -> bool {
        self.get(HAS_GUARD) == 1
    }

    #[inline(always)]
    const fn has_holder(&self) -> bool {
        self.has_guard() && self.get(HAS_HOLDER) == 1
    }

    /// Returns the owner of the handle's series, if it has one.
    pub(super) fn holder(&self) -> Option<&Holder> {
        // SAFETY: `HAS_HOLDER` is set, so `self` owns a strong reference to the holder.
        self.has_holder().then(|| unsafe { &*self.help_or_location.cast() })
    }

    /// Returns a clone of the slot guard, if there is one.
    #[inline]
    pub(super) fn guard(&self) -> Option<SlotGuard> {
        self.borrow_guard().as_deref().cloned()
    }

    /// Returns the slot guard, if there is one.
    #[inline(always)]
    pub(super) fn borrow_guard(&self) -> Option<impl Deref<Target = SlotGuard>> {
        // SAFETY: `borrow` is called only if `HAS_GUARD` is set, so `name_or_guard` comes from
        // `SlotGuard::into_raw`. The value that is rebuilt from the pointer is not dropped, and the
        // opaque return type keeps `self` borrowed.
        let borrow =
            || ManuallyDrop::new(unsafe { SlotGuard::from_raw(self.name_or_guard.cast()) });
        self.has_guard().then(borrow)
    }
}

/// Rebuilds a `&'static str` from its pointer and length.
///
/// # Safety
/// `start` must be non-null and point to `len` bytes of static UTF-8.
const unsafe fn text(start: *const u8, len: u32) -> &'static str {
    // SAFETY: guaranteed by the caller.
    unsafe { std::str::from_utf8_unchecked(std::slice::from_raw_parts(start, len as usize)) }
}

impl Clone for Metadata {
    #[inline]
    fn clone(&self) -> Metadata {
        let Metadata { bits, name_or_guard, help_or_location } = *self;
        // The clone owns this reference, which has the same pointer.
        std::mem::forget(self.guard());
        if self.has_holder() {
            // SAFETY: `HAS_HOLDER` is set, so the pointer comes from `Arc::into_raw`.
            unsafe { Arc::increment_strong_count(help_or_location.cast::<Holder>()) };
        }
        Metadata { bits, name_or_guard, help_or_location }
    }
}

impl Drop for Metadata {
    #[inline]
    fn drop(&mut self) {
        if self.has_guard() {
            // SAFETY: `HAS_GUARD` is set, so `name_or_guard` comes from `SlotGuard::into_raw`. The
            // pointer is not used again.
            drop(unsafe { SlotGuard::from_raw(self.name_or_guard.cast()) });
            if self.has_holder() {
                // SAFETY: `HAS_HOLDER` is set, and the pointer is not used again.
                unsafe { drop_holder(self.help_or_location.cast()) };
            }
        }
    }
}

/// Out of line, so that the code that drops a handle stays small.
///
/// # Safety
/// `holder` comes from `Arc::into_raw`, and the caller gives up its reference.
#[inline(never)]
unsafe fn drop_holder(holder: *const Holder) {
    // SAFETY: guaranteed by the caller.
    unsafe { Arc::decrement_strong_count(holder) };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Counter, Histogram, Kind, Registry};

    #[test]
    fn handles_are_small() {
        let sizes = (size_of::<Counter>(), size_of::<Histogram>());
        if cfg!(target_pointer_width = "64") {
            // A route takes 4 bytes and `Metadata` takes 20. A histogram adds 24 for its `Buckets`.
            assert_eq!(sizes, (24, 48));
        } else {
            assert!(sizes.0 <= 24 && sizes.1 <= 40, "{sizes:?}");
        }
    }

    #[test]
    fn fields_do_not_overlap() {
        for unit in UNITS {
            let mut metadata = Metadata::declared("name", "Help.");
            assert_eq!(metadata.precision(), None);
            metadata.set_precision(Precision::Three);
            metadata.set_unit(unit);
            assert_eq!((metadata.name(), metadata.help()), ("name", Some("Help.")));
            metadata.ignore(Setter::Buckets);
            assert_eq!((metadata.unit(), metadata.precision()), (unit, Some(Precision::Three)));
            assert_eq!((metadata.name(), metadata.help()), ("name", None));
            assert!(metadata.guard().is_none() && !metadata.ignored().is_empty());
        }
    }

    #[test]
    fn long_text_is_truncated_at_a_character_boundary() {
        let text = "é".repeat(5_000).leak();
        let metadata = Metadata::declared(text, text);
        // The length fields hold at most 1,023 and 8,191, and each `é` takes two bytes.
        assert_eq!((metadata.name(), metadata.help()), (&text[..1_022], Some(&text[..8_190])));
    }

    #[test]
    fn each_clone_holds_the_slot() {
        let registry = Registry::new();
        let guard =
            crate::adapter::register_slot(registry.metric("level", "Level."), Kind::Gauge).unwrap();
        let metadata = Metadata::with_guard(guard.clone());
        let clone = metadata.clone();
        drop(metadata);
        assert!(guard.has_other_holders());
        drop(clone);
        assert!(!guard.has_other_holders());
    }
}
