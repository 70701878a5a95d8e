//! Reads time windows of series from the store. The times of the *rows* (stored snapshots) and the
//! *columns* (the values of one series in one block of rows) are collected under the store's lock.
//! The columns are decoded after the lock is released.

mod histograms;
mod scalars;
mod stretches;

pub(crate) use stretches::{Cell, Stretch, stretches};

use crate::column::Origin;
use crate::column::chunk::Chunk;
use crate::store::series::{Key, Series};
use crate::store::tier::Part;
use crate::store::view::View;
use crate::store::{StartTime, Store};
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;
#[cfg(feature = "promql")]
use tachometer_query::current::skipped_ms;

/// The rows of a time range, shared by all series that are read from it.
#[derive(Clone, Debug)]
pub(crate) struct Rows {
    /// The selected rows of each block, oldest first.
    pub(crate) parts: Arc<[Part]>,
    /// The exclusive start of the window. Rows at or before this time only serve as a baseline.
    pub(crate) after: i64,
    /// The time at which all series were zero, if these rows start with the store's very first row.
    pub(crate) start: Option<i64>,
}

/// The columns of one series in a set of rows.
#[derive(Clone, Debug)]
pub(crate) struct SeriesData {
    pub(crate) key: Key,
    /// See [`Series::serial`].
    pub(crate) serial: u64,
    pub(crate) rows: Rows,
    /// The series' column in each part of `rows`, or `None` where it has no data.
    columns: Box<[Option<Chunk>]>,
    /// A histogram's cumulative value in the last row, if that is the newest row of its tier.
    latest: Option<Arc<HistogramSnapshot>>,
    /// See [`Series::has_resumed`].
    has_resumed: bool,
}

impl Store {
    /// Returns the rows later than `after`, up to and including `to`. Both are *reader times* in
    /// milliseconds, which can differ from the stored times; see [`axis`](crate::store::axis).
    pub(crate) fn rows(&self, after: i64, to: i64) -> Rows {
        // Leave out the time for which some series have lost their rows.
        let after = self.trimmed_before_ms.map_or(after, |trimmed_before_ms| {
            after.max(self.axis.to_reader_time(trimmed_before_ms))
        });
        let parts = self.parts(self.axis.to_axis_time(after), self.axis.to_axis_time(to));
        self.reader_rows(parts, after)
    }

    /// Builds [`Rows`] from `parts`, converting stored times to the times that readers see.
    fn reader_rows(&self, mut parts: Vec<Part>, after: i64) -> Rows {
        if self.axis.ahead_ms > 0 {
            for part in &mut parts {
                part.times =
                    part.times.iter().map(|&time| self.axis.to_reader_time(time)).collect();
            }
        }
        let start = match (self.start_time, parts.first()) {
            (Some(StartTime::At(start)), Some(Part { block: 0, .. })) => Some(start),
            _ => None,
        };
        Rows { parts: parts.into(), after, start }
    }

    /// Returns the rows in `from_ms..=to_ms`, but only from the finest tier that reaches back to the start of the
    /// query. PromQL's extrapolation needs evenly spaced rows, so tiers must not be mixed.
    #[cfg(feature = "promql")]
    pub(crate) fn single_tier_rows(&self, from_ms: i64, to_ms: i64) -> Rows {
        let reader_after = from_ms.saturating_sub(1);
        let after = self.axis.to_axis_time(reader_after);
        let to = self.axis.to_axis_time(to_ms);

        let oldest = |tier: &usize| self.tiers[*tier].oldest_time();
        let tiers = || 0..self.tiers.len();
        // If only some of the query's steps are evaluated, choose the tier for the whole query.
        let start = self.axis.to_axis_time(reader_after.saturating_sub(skipped_ms()));
        let covering_tier = tiers().find(|tier| oldest(tier).is_some_and(|oldest| oldest <= start));
        let oldest_tier = || tiers().min_by_key(|tier| oldest(tier).unwrap_or(i64::MAX));
        let mut parts = Vec::new();
        if let Some(tier) = covering_tier.or_else(oldest_tier) {
            // `true` includes the row before the window, as a baseline.
            self.tiers[tier].parts(tier, after, to, true, &mut parts);
        }
        parts.reverse();
        self.reader_rows(parts, reader_after)
    }

    /// Returns the columns of `series`, or `None` if it has no data in `rows`.
    pub(crate) fn read(&self, series: &Series, rows: &Rows) -> Option<SeriesData> {
        let column =
            |part: &Part| self.tiers[part.tier].column(series.id, series.class, part.block);
        let columns: Box<[_]> = rows.parts.iter().map(column).collect();
        columns.iter().any(Option::is_some).then(|| SeriesData {
            key: series.key.clone(),
            serial: series.serial,
            rows: rows.clone(),
            columns,
            latest: self.latest(series, rows),
            has_resumed: series.has_resumed,
        })
    }

    /// Returns a histogram's cumulative value in the last of `rows`, if that is the newest row of
    /// its tier.
    fn latest(&self, series: &Series, rows: &Rows) -> Option<Arc<HistogramSnapshot>> {
        let part = rows.parts.last().filter(|part| part.hi == part.times.len())?;
        let tier = &self.tiers[part.tier];
        let newest = tier.newest_time().map(|time| self.axis.to_reader_time(time));
        if newest == part.times.last().copied() { series.latest(tier) } else { None }
    }
}

impl SeriesData {
    /// Returns the memory use in bytes, counting shared data in full.
    pub(crate) fn heap_bytes(&self) -> usize {
        let columns: usize = self.columns.iter().flatten().map(Chunk::heap_bytes).sum();
        size_of::<SeriesData>() + self.columns.len() * size_of::<Option<Chunk>>() + columns
    }

    pub(crate) fn parts(&self) -> impl Iterator<Item = (&Part, Option<&Chunk>)> {
        self.rows.parts.iter().zip(self.columns.iter().map(Option::as_ref))
    }

    /// Divides the rows later than `after`, up to and including `to`, at each reset of the series.
    pub(crate) fn stretches(&self, after: i64, to: i64) -> Vec<Stretch<'_>> {
        let mut found = Vec::new();
        let parts = self
            .parts()
            .filter_map(|(part, chunk)| Some((part, part.within(after, to), View::Closed(chunk?))));
        stretches(parts, &mut found);
        found
    }

    /// Returns the rows just before and after each interruption that ends later than `after`. An
    /// interruption is a time during which the history did not observe the series.
    fn interruptions(&self, after: i64) -> impl Iterator<Item = (Cell<'_>, Cell<'_>)> {
        let stretches = if self.has_resumed { self.stretches(after, i64::MAX) } else { Vec::new() };
        let resumed = stretches.into_iter().filter(|stretch| stretch.origin == Origin::Unknown);
        resumed.filter_map(|stretch| Some((stretch.before?, stretch.first)))
    }

    /// Returns the increase of a cumulative `value` over the rows later than `after`, up to and
    /// including `to`.
    fn cumulative_increase(&self, after: i64, to: i64, value: impl Fn(Cell<'_>) -> f64) -> f64 {
        let mut increase = 0.0;
        for stretch in self.stretches(after, to) {
            increase += value(stretch.last) - stretch.baseline().map_or(0.0, &value);
        }
        increase
    }
}
