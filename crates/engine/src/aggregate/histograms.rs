//! Brings the histograms of a snapshot up to date.
//!
//! A snapshot stores its values in [`Columns`], with one row for each histogram. The new values
//! come from the [`Cutter`], which holds the process-wide totals of each storage slot.
//!
//! The columns start as a copy of the last complete snapshot. Most histograms have not changed
//! since then, so their rows are reused without reading their buckets.

use super::paired;
use super::sources::{Source, Sources, ValueIndex};
use crate::logging::{Level, log_message};
use crate::registry::omitted::Omitted;
use crate::{Definition, HistogramSnapshot, Kind, Precision, Unit};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::histogram::{Extremes, SharedCounts};
use tachometer_kernel::prefetch;
use tachometer_model::definition::{DefinitionExt as _, are_default_bounds, is_histogram};
use tachometer_model::external::{StoreIndex, StoreReader, VersionedHistogram};
use tachometer_model::histogram::float::{FloatTotals, cells_in_cut};
use tachometer_model::layout::{FamilyLayout, Layout, SeriesLayout, ValueSource};
use tachometer_model::snapshot::bucket_delta::BucketDeltas;
use tachometer_model::snapshot::columns::{Columns, HistogramRow, SpareRows};
use tachometer_model::snapshot::histogram::HistogramExt as _;
use tachometer_support::sync::ForkLock;

/// The version of a row that has not been read yet.
const UNREAD: u64 = u64::MAX;

/// Rearranges the histograms of the last complete snapshot for the layout of `sources`. New series
/// get empty rows.
pub(super) fn adapt_to_layout(sources: &Sources, columns: &mut Columns) {
    let layout = &sources.layout;
    // The empty rows of one family share their allocations. The key is the family's index in the
    // layout, or `None` for the rows that belong to no series.
    let mut empty_rows = HashMap::with_hasher(foldhash::fast::RandomState::default());
    let mut empty_row = |index: usize| {
        let family = sources.histograms[index].as_ref().map(|source| source.family as usize);
        let create = || match family.map(|family| &layout.families[family]) {
            Some(family) => row(Arc::new(HistogramSnapshot::empty_of(&family.definition)), UNREAD),
            None => row(Arc::new(HistogramSnapshot::empty(Precision::One, Unit::None)), 0),
        };
        empty_rows.entry(family).or_insert_with(create).clone()
    };

    if let Some(reassigned) = &sources.reassigned {
        // Existing series kept their indices. Clear only the rows that gained or lost a series.
        for index in columns.histograms.len()..layout.histograms {
            columns.push(empty_row(index));
        }
        for &value_index in reassigned {
            if let ValueIndex::Histogram(index) = value_index {
                columns.set(index as usize, empty_row(index as usize));
            }
        }
    } else {
        // Any series may have moved. Start with empty rows, and copy each old row to its new index.
        let old_columns = std::mem::replace(columns, Columns::with_capacity_for(layout.clone()));
        let old_indices: HashMap<_, _> = histogram_series(&old_columns.layout)
            .map(|(_, series)| (series.identity(), series.value_index))
            .collect();
        for index in 0..layout.histograms {
            columns.push(empty_row(index));
        }
        for (family, series) in histogram_series(layout) {
            if let Some(&index) = old_indices.get(&series.identity()) {
                let mut row = old_columns.histogram_row(index);
                // The metric may have been widened to a float histogram.
                if family.definition.kind == Kind::FloatHistogram
                    && let Some(converted) = row.histogram.converted_for(&family.definition)
                {
                    row.histogram = Arc::new(converted);
                }
                columns.set(series.value_index, row);
            }
        }
    }
    // The minimum and maximum cover only the values since the previous snapshot.
    columns.extremes.fill(Extremes::default());
}

fn histogram_series(layout: &Layout) -> impl Iterator<Item = (&FamilyLayout, &SeriesLayout)> {
    let families = layout.families.iter().filter(|family| is_histogram(family.definition.kind));
    families.flat_map(|family| family.series.iter().map(move |series| (family, series)))
}

fn row(histogram: Arc<HistogramSnapshot>, version: u64) -> HistogramRow {
    HistogramRow { histogram, version, extremes: Extremes::default(), exemplars: None }
}

/// Updates the histograms in `columns` that have changed, and adds their increases to `increases`.
/// `now` is the time since the Unix epoch.
pub(super) fn read(
    sources: &Sources,
    cutter: &mut Cutter,
    external_values: &mut StoreReader,
    omitted: &Omitted,
    now: Duration,
    columns: &mut Columns,
    mut increases: Option<&mut BucketDeltas>,
) {
    let mut changed = Vec::new();
    for (index, source) in sources.histograms.iter().enumerate() {
        let Some(Source { family, source }) = source else { continue };
        let family = &sources.layout.families[*family as usize];
        let last_version = columns.versions[index];
        let mut check = |hdr_slot, first_cell| {
            let row = ChangedRow { index, hdr_slot, first_cell, family };
            if row.version(cutter) != last_version {
                cutter.prefetch_histogram(hdr_slot);
                changed.push(row);
            }
        };
        match source {
            &ValueSource::Histogram(hdr_slot) => {
                // Cells that are newer than the layout have no values in this cut.
                let is_widened = family.definition.kind == Kind::FloatHistogram;
                let cells = omitted.get(hdr_slot).filter(|_| is_widened);
                check(hdr_slot, cells.map(|cells| cells.0.slot));
            }
            &ValueSource::Buckets { slot, hdr_slot } => {
                if let Some(Some(upcoming)) = sources.histograms.get(index + prefetch::BATCH)
                    && let ValueSource::Buckets { slot, .. } = upcoming.source
                {
                    prefetch::slice(cells_in_cut(cutter, slot, family.definition.bounds()));
                }
                check(hdr_slot as usize, Some(slot));
            }
            // A histogram that records integers in one slot and durations in a second slot.
            ValueSource::Pair(slot) if paired::version(cutter, *slot) != last_version => {
                let time = exemplar_time(columns, index, now);
                columns.set(index, paired::row(cutter, family, *slot, time));
            }
            ValueSource::External(external) => {
                if let StoreIndex::Histogram(external_index) = external.index {
                    let histogram = &external_values.values(external).histograms[external_index];
                    read_external(family, histogram, index, columns);
                }
            }
            _ => {}
        }
        if changed.len() == prefetch::BATCH {
            read_changed(&mut changed, cutter, now, columns, increases.as_deref_mut());
        }
    }
    read_changed(&mut changed, cutter, now, columns, increases);
    columns.spare_rows = SpareRows::default();
}

/// Returns the number of values that the HDR buckets of `histogram` omit.
fn omitted_count(histogram: &HistogramSnapshot) -> u64 {
    histogram.count().wrapping_sub(histogram.counts().count())
}

/// A row that has new values.
struct ChangedRow<'a> {
    index: usize,
    /// The slot of its HDR buckets.
    hdr_slot: usize,
    /// The slot of its first [cell](tachometer_model::histogram::float), if it has any.
    first_cell: Option<usize>,
    family: &'a FamilyLayout,
}

impl ChangedRow<'_> {
    fn cells<'a>(&self, cutter: &'a Cutter) -> &'a [u64] {
        self.first_cell
            .map_or(&[], |slot| cells_in_cut(cutter, slot, self.family.definition.bounds()))
    }

    /// Returns the version of the row's values in the last cut. Cells have no version of their own.
    fn version(&self, cutter: &Cutter) -> u64 {
        let omitted = FloatTotals { counts: None, cells: self.cells(cutter) }.omitted();
        cutter.version(self.hdr_slot).wrapping_add(omitted.rotate_left(32))
    }
}

/// Reads the `changed` rows, and empties the list.
fn read_changed(
    changed: &mut Vec<ChangedRow<'_>>,
    cutter: &mut Cutter,
    now: Duration,
    columns: &mut Columns,
    mut increases: Option<&mut BucketDeltas>,
) {
    // Prefetch one level of pointers at a time, so that the cache misses of all rows overlap.
    for row in &*changed {
        prefetch::shared(&columns.histograms[row.index]);
        let Some(counts) = cutter.counts(row.hdr_slot) else { continue };
        if increases.is_some() {
            counts.prefetch();
        } else {
            counts.prefetch_reference_counts();
        }
    }
    columns.spare_rows.prefetch(changed.len());
    if increases.is_some() {
        // Computing an increase reads both the old and the new buckets.
        let earlier = || changed.iter().map(|row| columns.histograms[row.index].counts());
        earlier().for_each(SharedCounts::prefetch);
        let later = changed.iter().filter_map(|row| cutter.counts(row.hdr_slot));
        earlier().chain(later).for_each(SharedCounts::prefetch_buckets);
    }

    for row in changed.drain(..) {
        let version = row.version(cutter);
        let ChangedRow { index, hdr_slot, first_cell, family } = row;
        let definition = &*family.definition;
        let last = &columns.histograms[index];
        let mut extremes = cutter.take_extremes(hdr_slot);
        let totals = FloatTotals { counts: cutter.counts(hdr_slot), cells: row.cells(cutter) };
        // Skip an HDR histogram whose counts are the ones that the row already has.
        let has_changed = first_cell.is_some()
            || totals.counts.is_some_and(|counts| !counts.is_clone_of(last.counts()));
        let next = has_changed.then(|| HistogramSnapshot::from_totals(definition, totals));

        let mut is_beyond_bounds = family.bounds.last().is_some_and(|last| extremes.max > *last);
        if totals.omitted() > 0
            && let Some(next) = next.as_ref().filter(|it| omitted_count(it) != omitted_count(last))
        {
            // The extremes come from the HDR buckets, so they are unknown if those omit a new value.
            extremes = Extremes::default();
            // NaN also counts above the last bound, but other bounds would not help.
            is_beyond_bounds |= next.explicit().is_some_and(|all| {
                !all.sum().is_nan() && all.cumulative().last().is_some_and(|n| *n < all.count())
            });
        }
        if is_beyond_bounds {
            warn_if_beyond_default_bounds(definition);
        }
        if let (Some(increases), Some(next)) = (&mut increases, &next) {
            increases.push(index, next, last);
        }
        let histogram =
            next.map_or_else(|| last.clone(), |next| columns.spare_rows.histogram(next));
        let time = exemplar_time(columns, index, now);
        let exemplars = cutter.exemplars(hdr_slot, time, |value| family.bucket_of(value));
        columns.set(index, HistogramRow { histogram, version, extremes, exemplars });
    }
}

/// Logs a warning, once for each metric, if a histogram that has a value beyond its last bound has
/// the default bounds. Whoever chooses bounds expects such values.
#[cold]
fn warn_if_beyond_default_bounds(definition: &Definition) {
    static WARNED: ForkLock<BTreeSet<String>> = ForkLock::new(BTreeSet::new());
    let Definition { name, .. } = definition;
    let bounds = definition.bounds();
    if are_default_bounds(bounds) && WARNED.lock().insert(name.clone()) {
        let message = format!(
            "the histogram {name:?} has a value above its last bound, {}, so `histogram_quantile` \
             over its buckets cannot be greater than that; give it buckets that reach further",
            bounds[bounds.len() - 1]
        );
        log_message(Level::Warn, message);
    }
}

/// Returns the time for the new exemplars of the row at `index`, which is in a later millisecond
/// than its old ones. Receivers order the exemplars of one millisecond by value, and reject one that
/// is before the last. If the clock has gone back by a second or more, the result follows it.
fn exemplar_time(columns: &Columns, index: usize, now: Duration) -> Duration {
    let Some(exemplars) = &columns.exemplars[index] else { return now };
    let last = exemplars.iter().map(|exemplar| exemplar.unix_time).max().unwrap_or_default();
    let is_taken = (now.as_millis()..now.as_millis() + 1_000).contains(&last.as_millis());
    if is_taken { last + Duration::from_millis(1) } else { now }
}

/// Updates the row at `index` from a histogram that was recorded outside the engine.
fn read_external(
    family: &FamilyLayout,
    external: &VersionedHistogram,
    index: usize,
    columns: &mut Columns,
) {
    // The row can be stale even if its version is unchanged: the metric's unit changes when one of
    // its in-process series records a duration, and another source may have added bucket bounds to
    // the metric.
    let is_up_to_date = columns.versions[index] == external.version
        && columns.histograms[index].unit() == family.definition.unit
        && columns.cumulative[index].get().is_none_or(|counts| counts.len() == family.bounds.len());
    if !is_up_to_date {
        let scaled = external.histogram.converted_for(&family.definition);
        let histogram = scaled.map_or_else(|| external.histogram.clone(), Arc::new);
        columns.set(index, row(histogram, external.version));
    }
}
