//! Reads the values of standalone series without an engine.
//!
//! The values come from a cut, which adds a consistent set of updates from all threads to the
//! totals of the process. The totals have a word or the HDR buckets for each storage slot.

use super::metric::Type;
use super::series::{HistogramValue, Series};
use crate::record::read::with_cut;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::histogram::SharedCounts;
use tachometer_model::histogram::float::FloatTotals;

/// Up to this many counters are read one by one instead of through a cut, which would interrupt
/// other threads.
const MAX_DIRECT_READS: usize = 256;

/// The number of series created so far. Relaxed: a series is counted before its first update, and
/// therefore before any cut that contains an update of it.
static CREATED_SERIES: AtomicU64 = AtomicU64::new(0);

/// Counts a series whose slots or HDR buckets were just allocated, and returns the number of series
/// that were counted before it.
pub(super) fn next_creation_number() -> u64 {
    CREATED_SERIES.fetch_add(1, Ordering::Relaxed)
}

/// A copy of the totals of one cut.
///
/// A series that was created after the cut reads as zero, so read only the series that were listed
/// before it, or those of [`Totals::series_at_cut`].
#[derive(Debug, Default)]
pub struct Totals {
    /// The slot whose total is `words[0]`.
    first_slot: usize,
    words: Vec<u64>,
    /// The HDR slot whose buckets are `counts[0]`.
    first_hdr_slot: usize,
    counts: Vec<Option<SharedCounts>>,
    /// The number of series that were created before the copy. A later series must not be read from
    /// the copy, because it may have reused the slots of an earlier series.
    created_series: u64,
    /// Whether each series is read directly instead of from the copy.
    reads_directly: bool,
}

impl Totals {
    /// Makes a cut, and keeps the values of all series.
    pub fn of_all() -> Totals {
        with_cut(|cutter, _| Totals::copy(cutter, 0..usize::MAX, 0..usize::MAX))
    }

    /// Prepares to read `series`, which must belong to one metric. The values that are read may not
    /// be consistent with each other.
    ///
    /// This makes a cut only for histograms, whose sum must match their buckets, and for large
    /// numbers of counters, where a cut is faster than reading each counter.
    pub fn of(series: &[Arc<Series>]) -> Totals {
        let needs_cut = series.first().is_some_and(|first| match first.value_type() {
            Type::Histogram(_) => true,
            other => !other.is_gauge() && series.len() > MAX_DIRECT_READS,
        });
        if !needs_cut {
            return Totals { reads_directly: true, ..Totals::default() };
        }
        let slots = span(series.iter().map(|series| series.slots()));
        with_cut(|cutter, _| {
            // A series can get its HDR buckets until the cut.
            let hdr_slots = series.iter().filter_map(|series| series.hdr_slot());
            Totals::copy(cutter, slots, span(hdr_slots.map(|slot| slot..slot + 1)))
        })
    }

    fn copy(cutter: &Cutter, slots: Range<usize>, hdr_slots: Range<usize>) -> Totals {
        Totals {
            first_slot: slots.start,
            words: cutter.scalars(slots).to_vec(),
            first_hdr_slot: hdr_slots.start,
            counts: cutter.counts_in(hdr_slots),
            created_series: CREATED_SERIES.load(Ordering::Relaxed),
            reads_directly: false,
        }
    }

    /// Returns the series that one metric had at the cut, given its series from just before and
    /// from after the cut.
    ///
    /// A series that is only in `later` is included if the cut has an update of it, and then
    /// replaces an earlier series with its labels. Otherwise it would show a zero that it may have
    /// had for only a moment.
    pub fn series_at_cut(
        &self,
        earlier: Vec<Arc<Series>>,
        mut later: Vec<Arc<Series>>,
    ) -> Vec<Arc<Series>> {
        if earlier.iter().map(Arc::as_ptr).eq(later.iter().map(Arc::as_ptr)) {
            return earlier;
        }
        later.retain(|series| {
            // A series without slots is not part of the cut, and is read directly.
            series.slots().is_empty()
                || series.slots().any(|slot| self.word(series, slot) != 0)
                || self.counts(series).is_some()
        });
        later.extend(earlier);
        // The sort is stable, so the later of two series with the same labels comes first.
        later.sort_by(|a, b| a.cmp_labels(b));
        later.dedup_by(|a, b| a.cmp_labels(b).is_eq());
        later
    }

    /// Returns the bits in `slot`, which is one of the slots of `series`.
    fn word(&self, series: &Series, slot: usize) -> u64 {
        if self.reads_directly {
            return if series.value_type().is_gauge() {
                series.bits()
            } else {
                series.latest(slot..slot + 1)
            };
        }
        if series.creation_number >= self.created_series {
            return 0;
        }
        self.words.get(slot.wrapping_sub(self.first_slot)).copied().unwrap_or(0)
    }

    /// Returns the HDR buckets of `series`, if they have values.
    fn counts(&self, series: &Series) -> Option<&SharedCounts> {
        let counts = self.counts.get(series.hdr_slot()?.wrapping_sub(self.first_hdr_slot))?;
        let is_in_copy = series.hdr_creation_number.load(Ordering::Relaxed) < self.created_series;
        counts.as_ref().filter(|_| is_in_copy)
    }

    /// Returns the value of a counter or a gauge.
    pub fn number(&self, series: &Series) -> f64 {
        let bits =
            series.slots().next().map_or_else(|| series.bits(), |slot| self.word(series, slot));
        series.value_type().number(bits)
    }

    /// Returns the contents of a histogram.
    pub fn histogram(&self, series: &Series) -> HistogramValue {
        if series.slots().is_empty() {
            return series.histogram();
        }
        let first = (series.slot as usize).wrapping_sub(self.first_slot);
        let is_in_copy = series.creation_number < self.created_series;
        let words = self.words.get(first..).filter(|_| is_in_copy).unwrap_or_default();
        let cells = &words[..words.len().min(series.slots().len())];
        series.value_of(FloatTotals { counts: self.counts(series), cells })
    }
}

/// Returns the smallest range that includes all `ranges`.
fn span(ranges: impl Iterator<Item = Range<usize>>) -> Range<usize> {
    let non_empty = ranges.filter(|range| !range.is_empty());
    non_empty.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end)).unwrap_or_default()
}
