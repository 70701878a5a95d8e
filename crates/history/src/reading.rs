//! Reads time windows of series from the store.
//!
//! Timestamps and chunks (the encoded values of one series in one block of rows) are collected
//! under the store's lock. The chunks are decoded after the lock is released.

mod histograms;
mod ranges;
mod scalars;

pub(crate) use ranges::{ContinuousRange, SampleRef, continuous_ranges};

use crate::column::Origin;
use crate::column::chunk::Chunk;
use crate::store::Store;
use crate::store::series::{Key, Series};
use crate::store::tier::BlockSlice;
use crate::store::view::View;
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;
#[cfg(feature = "promql")]
use tachometer_query::current::skipped_ms;

/// The rows of a time range, shared by all series that are read from it.
#[derive(Clone, Debug)]
pub(crate) struct Rows {
    /// The selected rows of each block, oldest first.
    pub(crate) slices: Arc<[BlockSlice]>,
    /// The exclusive start of the window. Rows at or before this time only serve as a baseline.
    pub(crate) after: i64,
    /// The time at which all series were zero, if these rows start with a tier's very first row.
    pub(crate) start: Option<i64>,
}

/// The columns of one series in a set of rows.
#[derive(Clone, Debug)]
pub(crate) struct SeriesData {
    pub(crate) key: Key,
    /// See [`Series::serial`].
    pub(crate) serial: u64,
    pub(crate) rows: Rows,
    /// The series' column in each slice of `rows`, or `None` where it has no data.
    columns: Box<[Option<Chunk>]>,
    /// A histogram's cumulative value in the last row, if that is the newest row of its tier.
    latest: Option<Arc<HistogramSnapshot>>,
    /// See [`Series::has_resumed`].
    has_resumed: bool,
}

impl Rows {
    /// Returns the rows of the metric `name` later than `after`, up to and including `to`. Both are
    /// engine times in milliseconds, which can differ from the stored times; see
    /// [`timeline`](crate::store::timeline).
    pub(crate) fn of_all_tiers(store: &Store, name: &str, after: i64, to: i64) -> Rows {
        // Some series have lost their rows before `trimmed_before_ms`, so start no earlier.
        let trimmed_before_ms = store.trimmed_before_ms().max(store.shortened_before_ms(name));
        let after = trimmed_before_ms.map_or(after, |trimmed_before_ms| {
            after.max(store.timeline().to_engine_time(trimmed_before_ms))
        });
        let slices = store
            .slices(store.timeline().to_stored_time(after), store.timeline().to_stored_time(to));
        Rows::in_engine_time(store, slices, after)
    }

    /// Builds [`Rows`] from `slices`, converting stored times to the times that readers see.
    fn in_engine_time(store: &Store, mut slices: Vec<BlockSlice>, after: i64) -> Rows {
        if store.timeline().ahead_ms > 0 {
            for slice in &mut slices {
                slice.times =
                    slice.times.iter().map(|&time| store.timeline().to_engine_time(time)).collect();
            }
        }
        let first_block = slices.first().filter(|slice| slice.block == 0);
        let zero_time = first_block.and_then(|slice| store.tiers()[slice.tier].zero_time);
        let start = zero_time.map(|time| store.timeline().to_engine_time(time));
        Rows { slices: slices.into(), after, start }
    }

    /// Returns the rows in `from_ms..=to_ms`, but only from the finest tier that reaches back to
    /// the start of the query. PromQL's extrapolation needs evenly spaced rows, so tiers must not
    /// be mixed.
    #[cfg(feature = "promql")]
    pub(crate) fn of_one_tier(store: &Store, from_ms: i64, to_ms: i64) -> Rows {
        let engine_after = from_ms.saturating_sub(1);
        let after = store.timeline().to_stored_time(engine_after);
        let to = store.timeline().to_stored_time(to_ms);

        let oldest = |tier: &usize| store.tiers()[*tier].oldest_time();
        let tiers = || 0..store.tiers().len();
        // If only some of the query's steps are evaluated, choose the tier for the whole query.
        let start = store.timeline().to_stored_time(engine_after.saturating_sub(skipped_ms()));
        let covering_tier = tiers().find(|tier| oldest(tier).is_some_and(|oldest| oldest <= start));
        let oldest_tier = || tiers().min_by_key(|tier| oldest(tier).unwrap_or(i64::MAX));
        let mut slices = Vec::new();
        if let Some(tier) = covering_tier.or_else(oldest_tier) {
            // `true` includes the row before the window, as a baseline.
            store.tiers()[tier].slices(tier, after, to, true, &mut slices);
        }
        slices.reverse();
        Rows::in_engine_time(store, slices, engine_after)
    }
}

impl SeriesData {
    /// Returns the columns of `series`, or `None` if it has no data in `rows`.
    pub(crate) fn read(store: &Store, series: &Series, rows: &Rows) -> Option<SeriesData> {
        let column = |slice: &BlockSlice| {
            let tier = &store.tiers()[slice.tier];
            if tier.has_dropped(series, slice.block) {
                return None;
            }
            tier.column(series.id, series.value_type, slice.block)
        };
        let columns: Box<[_]> = rows.slices.iter().map(column).collect();
        columns.iter().any(Option::is_some).then(|| SeriesData {
            key: series.key.clone(),
            serial: series.serial,
            rows: rows.clone(),
            columns,
            latest: SeriesData::latest_of(store, series, rows),
            has_resumed: series.has_resumed,
        })
    }

    /// Returns a histogram's cumulative value in the last of `rows`, if that is the newest row of
    /// its tier.
    fn latest_of(store: &Store, series: &Series, rows: &Rows) -> Option<Arc<HistogramSnapshot>> {
        let slice = rows.slices.last().filter(|slice| slice.end == slice.times.len())?;
        let tier = &store.tiers()[slice.tier];
        let newest = tier.newest_time().map(|time| store.timeline().to_engine_time(time));
        if newest == slice.times.last().copied() { series.latest(tier) } else { None }
    }

    /// Returns the memory use in bytes, counting shared data in full.
    pub(crate) fn heap_bytes(&self) -> usize {
        let columns: usize = self.columns.iter().flatten().map(Chunk::heap_bytes).sum();
        size_of::<SeriesData>() + self.columns.len() * size_of::<Option<Chunk>>() + columns
    }

    pub(crate) fn slices(&self) -> impl Iterator<Item = (&BlockSlice, Option<&Chunk>)> {
        self.rows.slices.iter().zip(self.columns.iter().map(Option::as_ref))
    }

    /// Divides the rows later than `after`, up to and including `to`, at each reset of the series.
    pub(crate) fn continuous_ranges(&self, after: i64, to: i64) -> Vec<ContinuousRange<'_>> {
        let mut found = Vec::new();
        let slices = self.slices().filter_map(|(slice, chunk)| {
            Some((slice, slice.within(after, to), View::Closed(chunk?)))
        });
        continuous_ranges(slices, &mut found);
        found
    }

    /// Returns the rows just before and after each interruption that ends later than `after`. An
    /// interruption is a time during which the history did not observe the series.
    fn interruptions(&self, after: i64) -> impl Iterator<Item = (SampleRef<'_>, SampleRef<'_>)> {
        let ranges =
            if self.has_resumed { self.continuous_ranges(after, i64::MAX) } else { Vec::new() };
        let resumed = ranges.into_iter().filter(|range| range.origin == Origin::Unknown);
        resumed.filter_map(|range| Some((range.before?, range.first)))
    }

    /// Returns the increase of a cumulative `value` over the rows later than `after`, up to and
    /// including `to`.
    fn cumulative_increase(
        &self,
        after: i64,
        to: i64,
        value: impl Fn(SampleRef<'_>) -> f64,
    ) -> f64 {
        let mut increase = 0.0;
        for range in self.continuous_ranges(after, to) {
            increase += value(range.last) - range.baseline().map_or(0.0, &value);
        }
        increase
    }
}
