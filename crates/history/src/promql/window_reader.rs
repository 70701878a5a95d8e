//! Reads the latest value of float series, or their first and last samples in a window ([`Ends`]).
//! Functions such as `rate` need nothing else.
//!
//! Stored values are read in place, under the store's lock. If a series has not changed during the
//! window, only its current value is read. If the write buffer still has the whole window, only that
//! buffer is read.

use super::entries::{SelectedEntry, prefetch_columns};
use super::scrapes::{last_scrape, may_be_scraped};
use crate::column::Origin;
use crate::reading::{ContinuousRange, Rows, SampleRef, continuous_ranges};
use crate::store::Store;
use crate::store::series::Series;
use crate::store::tier::BlockSlice;
use std::ops::Range;
use tachometer_engine::columns::{is_counter, is_histogram};
use tachometer_query::Ends;
use tachometer_query::current::counts_from_zero;

/// The number of series whose columns are prefetched together. Unchanged series are skipped.
pub(super) const PREFETCH_BATCH: usize = 64;

/// Returns the time of the latest snapshot, if that time is in `from_ms..=to_ms` and
/// the store holds the snapshot's values.
pub(super) fn current_time(store: &Store, from_ms: i64, to_ms: i64) -> Option<i64> {
    // The layout's ID is 0 until a snapshot is appended. Until then, the store has only rows
    // that were loaded from disk, and no current values.
    store.timeline().now().filter(|time| store.layout_id() > 0 && (from_ms..=to_ms).contains(time))
}

/// What [`for_each_latest`] does with a histogram.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Histograms {
    FallBack,
    /// It has the value 1.
    Present,
}

/// Calls `each` with the [`SelectedEntry::index`], time and value of each series that is
/// present in the window's last row. Series that are absent from that row have ended, and are
/// skipped.
///
/// Returns whether any series had a value, or `None` if the caller must fall back to
/// `Source::select`.
pub(super) fn for_each_latest(
    store: &Store,
    entries: &[SelectedEntry],
    from_ms: i64,
    to_ms: i64,
    histograms: Histograms,
    mut each: impl FnMut(u32, i64, f64),
) -> Option<bool> {
    let Some(row_ms) = current_time(store, from_ms, to_ms) else {
        // The current values do not apply, so read a window of just the last stored row.
        let rows = Rows::of_one_tier(store, from_ms, to_ms);
        let slice = rows.slices.last().filter(|slice| slice.last_time() >= from_ms)?;
        let window = WindowReader::new(store, vec![(slice, slice.end - 1..slice.end)], None);
        return window.read_all(entries, |index, ends| each(index, ends.last.0, ends.last.1));
    };

    // A histogram has no current value apart from its rows, all of which a full store may have dropped.
    let accepts_histograms =
        histograms == Histograms::Present && store.tiers()[0].oldest_time().is_some();
    let mut has_data = false;
    for (position, entry) in entries.iter().enumerate() {
        if let Some(upcoming) = entries.get(position + PREFETCH_BATCH) {
            store.series().prefetch_value(upcoming.id);
        }
        let is_float = is_float(store, entry);
        if !is_float && !accepts_histograms {
            return None;
        }
        if !entry.is_live {
            continue;
        }
        let time_ms = match scraped_series(store, entry) {
            Some(series) => last_scrape(store, series, row_ms).filter(|time| *time >= from_ms)?,
            None => row_ms,
        };
        let value = if is_float { entry.exported(store.series().value(entry.id)) } else { 1.0 };
        each(entry.index, time_ms, value);
        has_data = true;
    }
    Some(has_data)
}

/// Like [`for_each_latest`], but calls `each` with the first and last samples of each
/// series that has samples in the window.
pub(super) fn for_each_ends(
    store: &Store,
    entries: &[SelectedEntry],
    from_ms: i64,
    to_ms: i64,
    each: impl FnMut(u32, &Ends),
) -> Option<bool> {
    let rows = Rows::of_one_tier(store, from_ms, to_ms);
    WindowReader::of(store, &rows).read_all(entries, each)
}

#[inline]
pub(super) fn is_float(store: &Store, entry: &SelectedEntry) -> bool {
    debug_assert_eq!(
        Some(*entry),
        store.get(entry.id).map(|series| SelectedEntry::new(series, entry.index))
    );
    !is_histogram(entry.kind)
}

/// Returns the entry's series if it may have been scraped. The samples of a scraped series have
/// the times of their scrapes, not those of their rows.
#[inline]
pub(super) fn scraped_series<'a>(store: &'a Store, entry: &SelectedEntry) -> Option<&'a Series> {
    if !store.series().has_scrapes() {
        return None;
    }
    store.get(entry.id).filter(|series| may_be_scraped(store, series))
}

/// The rows of a window, all from one tier.
pub(super) struct WindowReader<'a> {
    store: &'a Store,
    /// The window's blocks, each with the indices of the rows that are in the window.
    slices: Vec<(&'a BlockSlice, Range<usize>)>,
    /// The rows in which to look for the initial zero of a counter. `None` unless the query treats
    /// that zero as a sample.
    pub(super) zeros: Option<&'a Rows>,
    /// Set if the window has rows, and they are in the finest tier.
    pub(super) extent: Option<Extent>,
    /// The number of the window's first row, if the window is in the finest tier and is known to
    /// have all rows of every series.
    complete_from: Option<u64>,
    /// See [`Store::has_shortened_metrics`].
    may_lack_blocks: bool,
    /// The result of the last call of [`WindowReader::find_ranges`].
    pub(super) ranges: Vec<ContinuousRange<'a>>,
}

/// The position of a window in the finest tier.
#[derive(Clone, Debug)]
pub(super) struct Extent {
    /// The numbers of the window's rows, counted from the first row that the tier ever had.
    pub(super) rows: Range<u64>,
    pub(super) first_block: u32,
    first_ms: i64,
    pub(super) last_ms: i64,
}

impl Extent {
    fn of(slices: &[(&BlockSlice, Range<usize>)]) -> Option<Extent> {
        let has_rows =
            |(slice, rows): &&(&BlockSlice, Range<usize>)| slice.tier == 0 && !rows.is_empty();
        let (first, start) =
            slices.iter().find(has_rows).map(|(slice, rows)| (slice, rows.start))?;
        let (last, end) = slices.iter().rfind(has_rows).map(|(slice, rows)| (slice, rows.end))?;
        let rows = first.first_row + start as u64..last.first_row + end as u64;
        let (first_ms, last_ms) = (first.times[start], last.times[end - 1]);
        Some(Extent { rows, first_block: first.block, first_ms, last_ms })
    }

    /// Returns the ends of a series that is in all rows, and is not reset.
    #[inline]
    fn ends(&self, entry: &SelectedEntry, [first, last]: [f64; 2]) -> Ends {
        Ends {
            first: (self.first_ms, first),
            last: (self.last_ms, last),
            samples: self.rows.end - self.rows.start,
            lost: is_counter(entry.kind).then_some(0.0),
        }
    }
}

impl<'a> WindowReader<'a> {
    pub(super) fn of(store: &'a Store, rows: &'a Rows) -> WindowReader<'a> {
        let slices = rows.slices.iter().map(|slice| (slice, slice.within(rows.after, i64::MAX)));
        WindowReader::new(store, slices.collect(), counts_from_zero().then_some(rows))
    }

    fn new(
        store: &'a Store,
        slices: Vec<(&'a BlockSlice, Range<usize>)>,
        zeros: Option<&'a Rows>,
    ) -> WindowReader<'a> {
        let extent = Extent::of(&slices);
        // A store at its memory limit drops the older rows of some series. Only a window that
        // starts at or after `trimmed_before_ms` is known to have all rows of every series.
        let trimmed_before_ms = store
            .trimmed_before_ms()
            .map_or(i64::MIN, |time| store.timeline().to_engine_time(time));
        let complete = extent.as_ref().filter(|extent| trimmed_before_ms <= extent.first_ms);
        let complete_from = complete.map(|extent| extent.rows.start);
        let may_lack_blocks = store.has_shortened_metrics();
        WindowReader {
            store,
            extent,
            slices,
            zeros,
            complete_from,
            may_lack_blocks,
            ranges: Vec::new(),
        }
    }

    /// Returns `true` if a series is known to have had its current value since before the window,
    /// so that its columns need not be read. The series of recording rules (which are not
    /// `in_layout`) never qualify, because their current value is not in a row yet.
    #[inline]
    pub(super) fn is_unchanged(&self, entry: &SelectedEntry) -> bool {
        let (tier, Some(extent)) = (&self.store.tiers()[0], &self.extent) else { return false };
        // A series without columns has none that the memory limit could have dropped.
        entry.in_layout
            && tier.staged.is_idle_before(entry.id, extent.rows.start)
            && (self.complete_from.is_some() || tier.storage.columns(entry.id).is_none())
            && !self.has_dropped_rows(entry)
    }

    /// Whether the metric of `entry` has lost rows of the window that other metrics still have.
    #[inline]
    fn has_dropped_rows(&self, entry: &SelectedEntry) -> bool {
        let tier = &self.store.tiers()[0];
        self.may_lack_blocks
            && (self.extent.as_ref().zip(self.store.get(entry.id)))
                .is_some_and(|(extent, series)| tier.has_dropped(series, extent.first_block))
    }

    /// Writes the index and the value of a series' rows to `out`, leaving out those that are known to
    /// repeat a value. Returns `false` if its columns must be read instead.
    #[inline]
    pub(super) fn recent_steps(&self, entry: &SelectedEntry, out: &mut Vec<(usize, u64)>) -> bool {
        let exported = |bits| entry.exported(bits).to_bits();
        if self.is_unchanged(entry) {
            out.push((0, exported(self.store.series().value(entry.id))));
        } else if let Some((extent, slot)) = self.extent.as_ref().zip(self.slot(entry)) {
            let value = |row| exported(self.store.tiers()[0].staged.value(slot, row));
            out.extend(extent.rows.clone().map(value).enumerate());
        }
        !out.is_empty()
    }

    /// Returns the times of the window's rows.
    pub(super) fn times(&self) -> Vec<i64> {
        let times = self.slices.iter().filter_map(|(slice, rows)| slice.times.get(rows.clone()));
        times.flatten().copied().collect()
    }

    /// Returns the slot of the write buffer that has all of a float series' rows in the window.
    #[inline]
    fn slot(&self, entry: &SelectedEntry) -> Option<usize> {
        self.store.tiers()[0].staged.slot_from(entry.id, self.complete_from?)
    }

    /// Prefetches the columns that must be read for `batch`, apart from those of an entry that `is_known`.
    pub(super) fn prefetch(
        &self,
        batch: &[SelectedEntry],
        is_known: impl Fn(&SelectedEntry) -> bool,
    ) {
        let skips = |entry: &SelectedEntry| {
            self.is_unchanged(entry) || self.slot(entry).is_some() || is_known(entry)
        };
        let Some(extent) = &self.extent else { return };
        let (mut changed, mut len) = ([0; PREFETCH_BATCH], 0);
        for entry in batch {
            self.store.series().prefetch_value(entry.id);
            if !skips(entry) {
                changed[len] = entry.id;
                len += 1;
            }
        }
        // The read positions are not known yet, so prefetch from offset 0.
        let series = changed[..len].iter().map(|&id| (id, [0; 2]));
        prefetch_columns(self.store, extent.first_block, series);
    }

    /// Calls `each` with the index and the ends of each entry that has samples. Returns whether any
    /// entry had samples, or `None` if the caller must fall back to `Source::select`.
    fn read_all(
        mut self,
        entries: &[SelectedEntry],
        mut each: impl FnMut(u32, &Ends),
    ) -> Option<bool> {
        let store = self.store;
        let extent = self.extent.clone();
        let mut previous_index = None;
        for batch in entries.chunks(PREFETCH_BATCH) {
            self.prefetch(batch, |_| false);
            for entry in batch {
                // Fall back for histograms, for scraped series, and for a series that has samples
                // under both an old and a new definition (two entries with the same index).
                if !is_float(store, entry)
                    || scraped_series(store, entry).is_some()
                    || previous_index == Some(entry.index)
                {
                    return None;
                }
                let ends =
                    if let Some(extent) = extent.as_ref().filter(|_| self.is_unchanged(entry)) {
                        extent.ends(entry, [entry.exported(store.series().value(entry.id)); 2])
                    } else if let Some((extent, slot)) = extent.as_ref().zip(self.slot(entry)) {
                        let value = |row| entry.exported(store.tiers()[0].staged.value(slot, row));
                        extent.ends(entry, [value(extent.rows.start), value(extent.rows.end - 1)])
                    } else {
                        let Some(ends) = self.read(store.get(entry.id)?) else { continue };
                        ends
                    };
                each(entry.index, &ends);
                previous_index = Some(entry.index);
            }
        }
        Some(previous_index.is_some())
    }

    /// Sets `self.ranges` to the ranges of rows in which `series` is present and is not reset.
    fn find_ranges(&mut self, series: &'a Series) {
        let tiers = &self.store.tiers();
        let slices = self.slices.iter().filter_map(|(slice, rows)| {
            Some((*slice, rows.clone(), series.view(slice.block, &tiers[slice.tier])?))
        });
        self.ranges.clear();
        continuous_ranges(slices, &mut self.ranges);
    }

    /// Like [`WindowReader::find_ranges`], but also returns whether the series is in the window's
    /// last row.
    pub(super) fn find_ranges_to_end(&mut self, series: &'a Series) -> bool {
        self.find_ranges(series);
        let ends = self.ranges.last().zip(self.extent.as_ref());
        ends.is_some_and(|(range, extent)| range.last.time == extent.last_ms)
    }

    /// Reads the ends of a series from its columns, in the exported unit. Returns `None` if it has
    /// no samples.
    fn read(&mut self, series: &'a Series) -> Option<Ends> {
        self.find_ranges(series);
        let WindowReader { ranges, zeros, .. } = &*self;
        let exported = |sample: SampleRef<'_>| series.key.exported(sample.value());
        let zero_before = |range: &ContinuousRange<'a>| {
            let zero = zeros.as_ref()?.zero_before(range)?;
            (series.has_zero_samples() && series.key.needs_zero(range.first.value()))
                .then_some(zero)
        };
        // The time and value of a range's first sample, which may be a synthetic zero.
        let first_sample = |range: &ContinuousRange<'a>| match zero_before(range) {
            Some(zero) => (zero, 0.0),
            None => (range.first.time, exported(range.first)),
        };
        let (first, last) = (first_sample(ranges.first()?), ranges.last()?.last);

        // Only the samples account for a lower first reading; see `first_readings`.
        let may_be_raised = |pair: &[ContinuousRange<'a>]| {
            let has_grown = exported(pair[1].first) >= exported(pair[0].last);
            pair[1].origin == Origin::Unknown && !has_grown
        };
        let is_known =
            is_counter(series.key.definition.kind) && !ranges.windows(2).any(may_be_raised);
        // The total of the counter's values just before each of its resets.
        let lost = is_known.then(|| {
            ranges.windows(2).fold(0.0, |lost, pair| {
                let before_gap = exported(pair[0].last);
                if first_sample(&pair[1]).1 < before_gap { lost + before_gap } else { lost }
            })
        });

        let samples = |range| u64::from(zero_before(range).is_some()) + range.rows as u64;
        let samples = ranges.iter().map(samples).sum();
        let last = if samples == 1 { first } else { (last.time, exported(last)) };
        Some(Ends { first, last, samples, lost })
    }
}
