//! A series in the tables of a registry.

#[cfg(feature = "standalone")]
use super::borrowed_slots::BorrowedSlots;
use super::registration::{Registration, SlotGuard};
use super::series_labels::{Labelled, SeriesLabels};
use super::sorted_list::Keyed;
use std::sync::Arc;
use tachometer_model::layout::ValueSource;
use tachometer_model::summary::Part;

/// One series of a [`MetricFamily`](super::family::MetricFamily).
#[derive(Debug)]
pub(super) struct Series {
    /// Keeps the series' storage slots allocated. The handles of the series share this reference.
    pub(super) registration: Arc<Registration>,
    /// The [key](SeriesLabels::key) of its labels.
    key: u32,
    /// Its index among the series of `registration`. Three bytes keep this type at two words.
    index: [u8; 3],
    /// The registry's build number when the series was registered. A [layout](super::layout) build
    /// compares it with its own number, to skip the series that were registered after it began.
    pub(super) build_number: u8,
}

impl Keyed for Series {
    fn key(&self) -> usize {
        self.key as usize
    }
}

impl Labelled for Series {
    fn labels(&self) -> SeriesLabels<'_> {
        self.registration.labels_at(self.index())
    }
}

impl Series {
    pub(super) fn new(registration: &Arc<Registration>, index: usize, build_number: u8) -> Series {
        assert!(index < 1 << 24, "a registration has fewer than 2^24 series");
        let key = registration.labels_at(index).key();
        let [index @ .., _] = (index as u32).to_le_bytes();
        Series { registration: registration.clone(), key, index, build_number }
    }

    fn index(&self) -> usize {
        let [low, middle, high] = self.index;
        u32::from_le_bytes([low, middle, high, 0]) as usize
    }

    /// Replaces this series with `next`, which has the same labels. Keeps the old build number, so
    /// that a layout build in progress does not skip these labels as new.
    pub(super) fn replace(&mut self, next: Series) {
        *self = Series { build_number: self.build_number, ..next };
    }

    pub(super) fn belongs_to(&self, registration: &Arc<Registration>) -> bool {
        Arc::ptr_eq(&self.registration, registration)
    }

    pub(super) fn source(&self) -> ValueSource {
        self.registration.source(self.index())
    }

    /// Returns the slots of a [standalone](crate::standalone) series, if they begin at `slot`.
    #[cfg(feature = "standalone")]
    pub(super) fn borrowed_at(&self, slot: usize) -> Option<&BorrowedSlots> {
        self.registration.borrowed().filter(|borrowed| borrowed.source().slot() == Some(slot))
    }

    /// Whether it is an [external](super::external) series.
    pub(super) fn is_external(&self) -> bool {
        matches!(self.source(), ValueSource::External(..))
    }

    /// Returns where snapshots find the value of the series.
    ///
    /// A histogram in a unit such as seconds has two slots, one for integers and one for durations.
    /// If the metric has recorded a duration (`has_durations`), the source is the sum of both.
    /// The source of a summary stands for all of its parts.
    pub(super) fn layout_source(&self, has_durations: bool) -> ValueSource {
        if let Some(summary) = self.registration.summary() {
            return ValueSource::Summary(summary.clone(), Part::Count);
        }
        match self.source() {
            ValueSource::Histogram(slot) if has_durations => ValueSource::Pair(slot),
            source => source,
        }
    }

    /// Returns a value that keeps the series' slot allocated, or `None` if the series has no slot.
    pub(super) fn acquire(&self) -> Option<SlotGuard> {
        Some(SlotGuard::sharing(self.source().slot()?, &[&self.registration]))
    }
}

#[cfg(all(test, target_pointer_width = "64"))]
mod tests {
    #[test]
    fn a_series_takes_two_words() {
        assert_eq!(size_of::<super::Series>(), 16);
    }
}
