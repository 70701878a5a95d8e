//! Allocates the slots of a series, which are its positions in each thread's storage.
//!
//! A float histogram has its [cells](tachometer_model::histogram::float) in neighbouring slots, and
//! its HDR buckets in a separate one.

use tachometer_kernel::slots::{AllocError, Class, SlotRange, Slots};
use tachometer_kernel::{retire, retire_with_keeper};
use tachometer_model::definition::DefinitionExt as _;
use tachometer_model::durations::DurationScale;
use tachometer_model::histogram::float::cell_count;
use tachometer_model::splits::splits_of;
use tachometer_model::summary::settings_of;
use tachometer_model::{Definition, Kind, Precision};

/// Stands in for the HDR slot of a series that has none, either because the series is not a float
/// histogram or because no slot was available.
pub(crate) const NO_HDR_SLOT: u32 = u32::MAX;

/// Where one series records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    /// The first slot.
    pub(crate) slot: u32,
    /// The slot of a float histogram's HDR buckets, or [`NO_HDR_SLOT`].
    pub(crate) hdr_slot: u32,
}

impl Place {
    /// The place of a series that is not a float histogram.
    #[inline(always)]
    pub(crate) const fn of(slot: u32) -> Place {
        Place { slot, hdr_slot: NO_HDR_SLOT }
    }
}

/// The class of slots that a metric needs.
pub(super) fn class_of(definition: &Definition) -> Class {
    match definition.kind {
        Kind::Histogram => Class::Histogram(definition.precision.figures()),
        _ => Class::Scalar,
    }
}

/// The number of neighbouring slots that one series of a metric takes.
pub(super) fn width_of(definition: &Definition) -> usize {
    match definition.kind {
        Kind::FloatHistogram => cell_count(definition.bounds()),
        _ => DurationScale::of(definition).width(),
    }
}

/// Whether the first slot of a series of `kind` holds the bits of an `f64`.
pub(crate) fn is_float(kind: Kind) -> bool {
    matches!(kind, Kind::FloatCounter | Kind::FloatHistogram)
}

/// Slots that were just allocated, and that a [`SlotGuard`](super::SlotGuard) is about to own.
#[derive(Clone, Copy, Debug)]
pub(super) struct Allocation {
    pub(super) range: SlotRange,
    /// The HDR slot, or [`NO_HDR_SLOT`].
    pub(super) hdr_slot: u32,
}

impl Allocation {
    /// Allocates the slots of `series_count` series. For a float metric, `series_count` must be 1,
    /// because only the first slot is set up to hold an `f64`.
    pub(super) fn new(
        slots: &mut Slots,
        definition: &Definition,
        series_count: usize,
    ) -> Result<Self, AllocError> {
        // All series of a state set share one slot, which holds the index of the active state.
        let len =
            if definition.kind == Kind::StateSet { 1 } else { series_count * width_of(definition) };
        let range = match class_of(definition) {
            Class::Histogram(figures) => {
                let range = slots.allocate_with_splits(figures, splits_of(definition), len);
                range.inspect(|range| slots.prepare_for(*range))
            }
            Class::Scalar if is_float(definition.kind) => slots.allocate_float(len),
            Class::Scalar => slots.allocate(Class::Scalar, len),
        }?;
        if definition.kind != Kind::FloatHistogram {
            return Ok(Allocation { range, hdr_slot: NO_HDR_SLOT });
        }

        let hdr_slot = match allocate_hdr_slot(slots, definition) {
            // A summary exports no buckets, so its cells would be of no use.
            Err(error) if settings_of(definition).is_some() => {
                retire(range);
                return Err(error);
            }
            result => result.unwrap_or(NO_HDR_SLOT),
        };
        // Allocating `range` prepared the calling thread's memory for updates, but the HDR slot did
        // not exist yet. Prepare the memory again.
        if hdr_slot != NO_HDR_SLOT {
            slots.prepare_for(range);
        }
        Ok(Allocation { range, hdr_slot })
    }
}

/// Allocates the slot for the HDR buckets of a float histogram. Without one, the histogram's cells
/// count all of its values.
pub(crate) fn allocate_hdr_slot(
    slots: &mut Slots,
    definition: &Definition,
) -> Result<u32, AllocError> {
    let range =
        slots.allocate_with_splits(definition.precision.figures(), splits_of(definition), 1);
    range.map(|range| slot_to_u32(range.slot))
}

/// Releases a slot from [`allocate_hdr_slot`]. `cells` are the other slots of its series, if timers
/// can hold a reference to them.
pub(crate) fn retire_hdr_slot(hdr_slot: u32, precision: Precision, cells: Option<SlotRange>) {
    if hdr_slot != NO_HDR_SLOT {
        let class = Class::Histogram(precision.figures());
        let range = SlotRange { class, slot: hdr_slot as usize, len: 1 };
        retire_with_keeper(range, cells.unwrap_or(range));
    }
}

pub(super) fn slot_to_u32(slot: usize) -> u32 {
    u32::try_from(slot).expect("slots fit 32 bits")
}
