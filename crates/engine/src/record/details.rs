//! A handle's data other than its route, packed into 20 bytes.
//!
//! An update reads only the *route*: a word with flags and the *slot*, which is the index of the
//! series' storage. Smaller handles put more routes in each cache line, so everything else is kept
//! as small as possible.

use super::ignored::{IgnoredSetters, Setter};
use crate::limits::{MAX_HELP_BYTES, MAX_NAME_BYTES};
use crate::registry::HeldSlot;
use crate::{Precision, Unit};
use std::mem::ManuallyDrop;
use std::panic::Location;
use tachometer_model::definition::UNITS;

/// A bit field in [`Details`].
#[derive(Clone, Copy)]
struct Field {
    shift: u32,
    width: u32,
}

impl Field {
    const fn max(self) -> u32 {
        (1 << self.width) - 1
    }
}

const NAME_LEN: Field = Field { shift: 0, width: 10 };
const HELP_LEN: Field = Field { shift: 10, width: 13 };
const UNIT: Field = Field { shift: 23, width: 3 };
/// Significant figures, or zero for the registry's default.
const FIGURES: Field = Field { shift: 26, width: 2 };
/// One bit for each [`Setter`] that had no effect.
const IGNORED: Field = Field { shift: 28, width: 3 };
/// Whether the handle owns a [`HeldSlot`], which keeps its slot allocated.
const IS_HELD: Field = Field { shift: 31, width: 1 };

// A name or help text whose length does not fit its field is truncated. The truncated text must
// still be too long for the registry, so that the registry rejects it. Truncating at a character
// boundary can remove up to three more bytes.
const _: () = assert!(NAME_LEN.max() as usize > MAX_NAME_BYTES + 4);
const _: () = assert!(HELP_LEN.max() as usize > MAX_HELP_BYTES + 4);

/// Holds the declaration of a `static` handle, or the [`HeldSlot`] of any other handle. It also
/// records which setters were ignored because the handle was already registered.
#[repr(C, packed(4))]
pub(super) struct Details {
    /// The bit fields, from [`NAME_LEN`] to [`IS_HELD`].
    bits: u32,
    /// If [`IS_HELD`] is set, an owning pointer from [`HeldSlot::into_raw`]. Otherwise the metric's
    /// name, a `&'static str` of [`NAME_LEN`] bytes.
    name_or_slot: *const u8,
    /// If any setter is [`IGNORED`], the `&'static Location` of the last ignored call. Otherwise
    /// the help text, a `&'static str` of [`HELP_LEN`] bytes.
    help_or_location: *const u8,
}

// SAFETY: the pointers stand for `&'static` references and a `HeldSlot`, all of which are `Send`
// and `Sync`.
unsafe impl Send for Details {}
// SAFETY: as above.
unsafe impl Sync for Details {}

/// Returns the length of the longest prefix of `text` whose length fits in `field`.
const fn fitting_len(text: &str, field: Field) -> u32 {
    let mut len = if text.len() < field.max() as usize { text.len() } else { field.max() as usize };
    while !text.is_char_boundary(len) {
        len -= 1;
    }
    len as u32
}

impl Details {
    pub(super) const fn declared(name: &'static str, help: &'static str) -> Details {
        let mut details =
            Details { bits: 0, name_or_slot: name.as_ptr(), help_or_location: help.as_ptr() };
        details.set(NAME_LEN, fitting_len(name, NAME_LEN));
        details.set(HELP_LEN, fitting_len(help, HELP_LEN));
        details
    }

    pub(super) fn holding(held: HeldSlot) -> Details {
        Details {
            bits: 1 << IS_HELD.shift,
            name_or_slot: held.into_raw().cast(),
            help_or_location: "".as_ptr(),
        }
    }

    const fn get(&self, field: Field) -> u32 {
        self.bits >> field.shift & field.max()
    }

    const fn set(&mut self, field: Field, value: u32) {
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
    /// overwrites the help text.
    #[track_caller]
    pub(super) const fn ignore(&mut self, setter: Setter) {
        assert!((setter as u32) < IGNORED.width);
        self.set(IGNORED, self.get(IGNORED) | 1 << setter as u32);
        self.help_or_location = std::ptr::from_ref(Location::caller()).cast();
    }

    pub(super) fn unit(&self) -> Unit {
        UNITS[self.get(UNIT) as usize]
    }

    pub(super) fn precision(&self) -> Option<Precision> {
        let all = [None, Some(Precision::One), Some(Precision::Two), Some(Precision::Three)];
        all[self.get(FIGURES) as usize]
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
    pub(super) fn name(&self) -> &'static str {
        // SAFETY: without a held slot, `name_or_slot` points to the name. With a held slot, the
        // length is zero and the pointer is not null.
        unsafe { text(self.name_or_slot, self.get(NAME_LEN)) }
    }

    /// The declared help text, unless a setter was ignored.
    pub(super) fn help(&self) -> Option<&'static str> {
        let has_help = self.get(IGNORED) == 0;
        // SAFETY: if no setter was ignored, `help_or_location` points to the help text.
        has_help.then(|| unsafe { text(self.help_or_location, self.get(HELP_LEN)) })
    }

    /// Returns a clone of the held slot, if there is one.
    pub(super) fn held(&self) -> Option<HeldSlot> {
        // SAFETY: `borrow` is called only if `IS_HELD` is set, so `name_or_slot` comes from
        // `HeldSlot::into_raw`. The value that is rebuilt from the pointer is not dropped.
        let borrow = || ManuallyDrop::new(unsafe { HeldSlot::from_raw(self.name_or_slot.cast()) });
        (self.get(IS_HELD) == 1).then(|| HeldSlot::clone(&borrow()))
    }
}

/// # Safety
/// `start` must be non-null and point to `len` bytes of static UTF-8.
unsafe fn text(start: *const u8, len: u32) -> &'static str {
    // SAFETY: guaranteed by the caller.
    unsafe { std::str::from_utf8_unchecked(std::slice::from_raw_parts(start, len as usize)) }
}

impl Clone for Details {
    fn clone(&self) -> Details {
        let name_or_slot = self.held().map_or(self.name_or_slot, |held| held.into_raw().cast());
        Details { bits: self.bits, name_or_slot, help_or_location: self.help_or_location }
    }
}

impl Drop for Details {
    fn drop(&mut self) {
        if self.get(IS_HELD) == 1 {
            // SAFETY: `IS_HELD` is set, so `name_or_slot` comes from `HeldSlot::into_raw`. The
            // pointer is not used again.
            drop(unsafe { HeldSlot::from_raw(self.name_or_slot.cast()) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Counter, Histogram, Kind, Registry};

    #[test]
    fn handles_are_small() {
        let sizes = (size_of::<Counter>(), size_of::<Histogram>());
        if cfg!(target_pointer_width = "64") {
            // A route takes 4 bytes and `Details` takes 20. A histogram adds 16 for its `Buckets`.
            assert_eq!(sizes, (24, 40));
        } else {
            assert!(sizes.0 <= 24 && sizes.1 <= 40, "{sizes:?}");
        }
    }

    #[test]
    fn fields_do_not_overlap() {
        for unit in UNITS {
            let mut details = Details::declared("name", "Help.");
            assert_eq!(details.precision(), None);
            details.set_precision(Precision::Three);
            details.set_unit(unit);
            assert_eq!((details.name(), details.help()), ("name", Some("Help.")));
            details.ignore(Setter::Buckets);
            assert_eq!((details.unit(), details.precision()), (unit, Some(Precision::Three)));
            assert_eq!((details.name(), details.help()), ("name", None));
            assert!(details.held().is_none() && !details.ignored().is_empty());
        }
    }

    #[test]
    fn long_text_is_truncated_at_a_character_boundary() {
        let text = "é".repeat(5_000).leak();
        let details = Details::declared(text, text);
        // The length fields hold at most 1,023 and 8,191, and each `é` takes two bytes.
        assert_eq!((details.name(), details.help()), (&text[..1_022], Some(&text[..8_190])));
    }

    #[test]
    fn each_clone_holds_the_slot() {
        let registry = Registry::new();
        let held =
            crate::adapter::register_slot(registry.metric("level", "Level."), Kind::Gauge).unwrap();
        let details = Details::holding(held.clone());
        let clone = details.clone();
        drop(details);
        assert!(held.has_other_holders());
        drop(clone);
        assert!(!held.has_other_holders());
    }
}
