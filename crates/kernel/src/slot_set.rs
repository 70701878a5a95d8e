//! Sets of scalar slots. A *scalar slot* is the index of a counter or a gauge.

use crate::limits::MAX_SCALARS;
use crate::storage::layout::SLOTS_PER_LINE;
use std::sync::atomic::{AtomicU64, Ordering};

/// The gauges whose values a forked child keeps.
pub(crate) static INHERITED_GAUGES: SlotSet = SlotSet::new();

/// The sums and buckets of float histograms. They can fill most lines, which then have no gauge.
pub(crate) static HISTOGRAM_CELLS: SlotSet = SlotSet::new();

/// A bit set with one bit for each scalar slot.
///
/// Relaxed ordering is enough for all accesses. A bit is set before its slot is handed out, so
/// setting it happens before every update of the slot, and thus before the [cut](crate::cut) that
/// reads the update. The cut clears the bit before the slot can be allocated again.
#[derive(Debug)]
pub(crate) struct SlotSet([AtomicU64; MAX_SCALARS.div_ceil(64)]);

impl SlotSet {
    pub(crate) const fn new() -> SlotSet {
        SlotSet([const { AtomicU64::new(0) }; MAX_SCALARS.div_ceil(64)])
    }

    #[inline]
    pub(crate) fn contains(&self, slot: usize) -> bool {
        self.0
            .get(slot / 64)
            .is_some_and(|word| word.load(Ordering::Relaxed) >> (slot % 64) & 1 == 1)
    }

    /// Whether the set has all slots of the line that begins at the slot `first`.
    #[inline]
    pub(crate) fn contains_line(&self, first: usize) -> bool {
        const LINE: u64 = (1 << SLOTS_PER_LINE) - 1;
        self.0
            .get(first / 64)
            .is_some_and(|word| word.load(Ordering::Relaxed) >> (first % 64) & LINE == LINE)
    }

    /// Adds or removes a slot. No series may be using the slot.
    pub(crate) fn set(&self, slot: usize, is_member: bool) {
        if self.contains(slot) != is_member {
            self.0[slot / 64].fetch_xor(1 << (slot % 64), Ordering::Relaxed);
        }
    }

    /// The members below `end`, in ascending order.
    pub(crate) fn members_below(&self, end: usize) -> impl Iterator<Item = usize> {
        let words = self.0.iter().take(end.div_ceil(64)).enumerate();
        let nonzero_words = words.filter(|(_, word)| word.load(Ordering::Relaxed) != 0);
        let slots = nonzero_words.flat_map(|(index, _)| index * 64..(index + 1) * 64);
        slots.filter(move |&slot| slot < end && self.contains(slot))
    }
}
