//! The in-memory store of all series. See the [data model](crate#data-model).
//!
//! Each snapshot is a row of the finest tier. A coarser tier stores the last snapshot of each step,
//! once the first snapshot of the next step arrives. If a series is reset within a step (it expired
//! and reappeared, or a counter decreased), the step gets an extra row before the reset, so that
//! every tier has the series' final value.

pub(crate) mod admission;
pub(crate) mod columns;
pub(crate) mod compaction;
mod constant;
mod index;
mod labels;
mod layouts;
mod memory;
mod rows;
pub(crate) mod series;
pub(crate) mod slowest;
pub(crate) mod staged;
pub(crate) mod storage;
pub(crate) mod tier;
pub(crate) mod timeline;
pub(crate) mod view;

use crate::column::Origin;
use crate::limits::{MAX_DEFERRAL_SNAPSHOTS, MIN_DEFERRAL_SNAPSHOTS};
use crate::log::Log;
use crate::owner::Backlog;
#[cfg(feature = "promql")]
use crate::promql::recorded::RecordedSeries;
use crate::store::admission::Admission;
use crate::store::index::Index;
use crate::store::labels::OwnedLabels;
use crate::store::layouts::LayoutIds;
use crate::store::memory::CompressionJob;
use crate::store::series::Series;
use crate::store::storage::ValueType;
use crate::store::tier::{BlockSlice, Tier};
use crate::store::timeline::{Timeline, millis};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::columns::{BucketDelta, BucketDeltas, Layout, SnapshotExt as _, prefetch};
use tachometer_engine::{HistogramSnapshot, Snapshot};

/// The number of series whose memory is loaded together, so that their cache misses overlap.
pub(crate) const PREFETCH_BATCH: usize = 16;

/// The minimum retention while there are rules, in milliseconds. The history evicts series rather
/// than keep rows for less time.
pub(crate) const MIN_RETENTION_MS: i64 = 60_000;

/// Used in place of an ID for a series that is not stored, usually because of the memory limit.
pub(crate) const REFUSED: u32 = u32::MAX;

/// Running totals of what the store has appended and dropped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoreStats {
    /// The number of snapshots appended, which is also the sequence number of the last one.
    pub(crate) snapshots: u64,
    /// Rows of coarser tiers added before the end of their step, because of a reset or the memory
    /// limit.
    pub(crate) early_rows: u64,
    /// Chunks (the columns of closed blocks) dropped because they expired.
    pub(crate) expired_chunks: u64,
    /// Chunks dropped because of the memory limit. A growing column counts as one chunk, and so do
    /// the rows of a constant series in one tier.
    pub(crate) evicted_chunks: u64,
    /// Times that the memory limit shortened the retention. Removing ended series that no rule
    /// reads does not count, because it does not degrade monitoring.
    pub(crate) truncations: u64,
    /// Series refused because of the memory limit.
    pub(crate) refused: u64,
    /// Times that the engine's clock fell behind the last snapshot.
    pub(crate) clock_steps: u64,
}

/// The time at which the series of the first snapshot were zero.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StartTime {
    /// At the engine's start, whose time is taken from the first snapshot.
    EngineStart,
    /// At this time, in milliseconds.
    At(i64),
}

#[derive(Debug, Default)]
pub(crate) struct Store {
    pub(crate) tiers: Vec<Tier>,
    /// The series, by ID.
    pub(crate) series: Vec<Option<Series>>,
    /// The IDs that can be reused.
    pub(crate) free_ids: Vec<u32>,
    pub(crate) by_key: Index,
    /// The layout of the last snapshot: the engine's list of series. Its ID is 0 before the first
    /// snapshot.
    pub(crate) layout: Arc<Layout>,
    /// The store's ID for each series of `layout`.
    ids: LayoutIds,
    /// The time of the last snapshot, since the Unix epoch.
    last_unix: Duration,
    pub(crate) admission: Admission,
    /// The time at which the series of the first snapshot were zero, if it is known. Appending that
    /// snapshot moves the time to [`Tier::zero_time`].
    pub(crate) start_time: Option<StartTime>,
    /// Set if the memory limit made some series lose their older rows in the finest tier. From this
    /// time on, that tier is complete for every series.
    pub(crate) trimmed_before_ms: Option<i64>,
    /// The current value of each series, by ID. For a histogram, it is the address of
    /// [`Series::histogram`].
    pub(crate) values: Vec<u64>,
    /// The [`Series::value_type`] of each series, by ID.
    pub(crate) value_types: Vec<ValueType>,
    /// Series that are absent from the last snapshot, and whose final value some tier has yet to
    /// store.
    pub(crate) ending: Vec<u32>,
    /// Series that rules record. They are not part of any layout.
    #[cfg(feature = "promql")]
    pub(crate) recorded: RecordedSeries,
    /// Whether the store has ever had a [`SCRAPE_TIME`](tachometer_engine::external::SCRAPE_TIME)
    /// series, which holds a source's timestamps.
    pub(crate) has_scrapes: bool,
    pub(crate) timeline: Timeline,
    /// Whether series that first appear in the next snapshot started from zero (`Origin::New`) or
    /// have unknown earlier values. It is `Origin::New` for all snapshots but the first.
    pub(crate) new_series_origin: Origin,
    /// The origin of loaded series that reappear in the next snapshot: new if another process wrote
    /// the log, and unknown otherwise.
    pub(crate) resumed_origin: Origin,
    /// Whether the last snapshot includes updates from before the history started. Every tier needs
    /// that snapshot as a baseline.
    is_baseline: bool,
    /// The time of the last row loaded from a log.
    pub(crate) last_replayed_ms: Option<i64>,
    /// The snapshots and rule results that arrive while the history is loading from disk.
    pub(crate) backlog: Option<Backlog>,
    /// The on-disk log to which rows are also written.
    pub(crate) log: Option<Log>,
    pub(crate) max_bytes: usize,
    /// The labels of the series that are not in the engine's layout.
    owned_labels: OwnedLabels,
    /// The size in bytes of the definitions of series that are not in the engine's layout.
    pub(crate) definition_bytes: usize,
    /// Closed blocks whose columns are not all compressed yet.
    pub(crate) compression_jobs: VecDeque<CompressionJob>,
    pub(crate) stats: StoreStats,
    /// A scratch buffer, kept to reuse its allocation.
    pub(crate) delta: BucketDelta,
}

impl Store {
    /// Creates a store. `tiers` holds the step and the retention of each tier in milliseconds,
    /// finest tier first.
    pub(crate) fn new(tiers: &[(i64, i64)], max_bytes: usize) -> Self {
        // The finest tier is only lightly compressed, unless it is the only tier.
        let is_dense = |index: usize| index > 0 || tiers.len() == 1;
        let new_tier = |(index, &(step, span))| Tier::new(step, span, index > 0, is_dense(index));
        let timeline = Timeline::new(tiers.last().map_or(0, |tier| tier.0));
        let tiers = tiers.iter().enumerate().map(new_tier).collect();
        Store { tiers, timeline, max_bytes, ..Store::default() }
    }

    pub(crate) fn append(&mut self, snapshot: &Snapshot) {
        let columns = snapshot.columns();
        let previous_ms = self.timeline.last();
        let was_ahead = self.timeline.ahead_ms > 0;
        let time = self.timeline.assign(snapshot.moment());
        self.stats.clock_steps += u64::from(!was_ahead && self.timeline.ahead_ms > 0);
        #[cfg(feature = "promql")]
        self.end_stale_recorded(previous_ms, time);
        if let Some(start_time) = self.start_time.take() {
            let zero_time = match start_time {
                StartTime::EngineStart => {
                    columns.layout.series().next().map(|(_, series)| millis(series.created()))
                }
                StartTime::At(time) => Some(time),
            };
            for tier in &mut self.tiers {
                tier.zero_time = zero_time;
            }
        }

        let should_readmit = self.should_readmit();
        let needs_diff = should_readmit || columns.layout.id != self.layout.id;
        let diff = needs_diff.then(|| self.diff_layout(&columns.layout, should_readmit));
        let ids = diff.as_ref().map_or(&self.ids, |diff| &diff.ids);
        let mut changed = self.changed_scalars(ids, snapshot);
        let is_reset = |&index: &u32| {
            self.is_reset(ids.scalars[index as usize], columns.scalars[index as usize])
        };
        let has_restart = diff.as_ref().is_some_and(|diff| self.has_restart(diff));
        let has_reset = has_restart || changed.iter().any(is_reset);

        let origin = std::mem::replace(&mut self.new_series_origin, Origin::New);
        let is_baseline = std::mem::replace(&mut self.is_baseline, origin == Origin::Unknown);
        let mut skips_compression = false;
        // The current values are still those of the previous snapshot. Add them to each coarser
        // tier that needs them as a row, before they are replaced.
        for tier in 1..self.tiers.len() {
            let Some(previous_ms) = previous_ms else { break };
            let step_ended =
                self.tiers[tier].step_of(previous_ms) != self.tiers[tier].step_of(time);
            if self.tiers[tier].last_snapshot < self.stats.snapshots
                && (step_ended || has_reset || is_baseline)
            {
                self.stats.early_rows += u64::from(!step_ended && has_reset);
                let has_deferred = self.push_row(tier, previous_ms, &BucketDeltas::default());
                skips_compression |= !has_deferred && self.tiers[tier].should_defer_histograms();
            }
        }

        self.stats.snapshots += 1;
        if let Some(diff) = diff {
            // Adopting the layout can assign an ID to an added series, or reset its value.
            changed.extend(diff.added_scalars());
            self.adopt_layout(&columns.layout, diff, origin);
        }
        self.resumed_origin = Origin::New;
        self.last_unix = snapshot.unix_time();

        self.set_current_values(snapshot, &changed);
        self.add_slowest(snapshot.slowest());
        self.push_row(0, time, &columns.bucket_deltas);
        self.release_ended();

        // A coarser tier defers writing the histograms of its last row to their columns. That work
        // is spread over several snapshots, so do this snapshot's share.
        for tier in 1..self.tiers.len() {
            let spread_over = self.tiers[tier].snapshots_per_row.saturating_sub(1) as usize;
            let spread_over = spread_over.clamp(MIN_DEFERRAL_SNAPSHOTS, MAX_DEFERRAL_SNAPSHOTS);
            self.flush_deferred(tier, self.ids.histograms.len().div_ceil(spread_over));
        }

        // If a coarser tier could not defer its histograms, this snapshot has already done a lot of
        // work. Skip compression to compensate.
        if !skips_compression {
            self.compress();
        }
        self.evict_excess_ended();
        self.expire(time);
        self.enforce_memory_limit();
        self.compact_if_sparse();
        self.timeline.forget_gaps_before(self.retained_times().map_or(time, |(oldest, _)| oldest));
    }

    /// Returns the indices in `snapshot` of the scalars that differ from their current values in
    /// the store. Refused series are left out.
    fn changed_scalars(&self, ids: &LayoutIds, snapshot: &Snapshot) -> Vec<u32> {
        let mut changed = Vec::new();
        for (index, (&id, now)) in (0..).zip(ids.scalars.iter().zip(&snapshot.columns().scalars)) {
            if self.values.get(id as usize).is_some_and(|last| last != now) {
                changed.push(index);
            }
        }
        changed
    }

    /// Whether the series is a counter and `value` is below its current value.
    fn is_reset(&self, id: u32, value: u64) -> bool {
        let last = self.values[id as usize];
        match self.value_types[id as usize] {
            ValueType::Counter => value < last,
            // `last` is zero if the series has no value yet.
            ValueType::FloatCounter => last != 0 && f64::from_bits(value) < f64::from_bits(last),
            _ => false,
        }
    }

    /// Makes the values of a snapshot the current ones. `changed` must include the index of every
    /// scalar that changed.
    fn set_current_values(&mut self, snapshot: &Snapshot, changed: &[u32]) {
        let columns = snapshot.columns();
        for &index in changed {
            let id = self.ids.scalars[index as usize];
            let value = columns.scalars[index as usize];
            if id == REFUSED {
                continue;
            }
            if self.is_reset(id, value) {
                self.restart(id, Origin::New);
            }
            self.set_value(id, value);
        }
        self.set_current_histograms(&columns.histograms);
    }

    /// Makes the histograms of a snapshot the current ones.
    fn set_current_histograms(&mut self, histograms: &[Arc<HistogramSnapshot>]) {
        // A histogram that has not changed is the same allocation, so compare addresses.
        let address = |index: usize| Arc::as_ptr(&histograms[index]).addr() as u64;
        let differs = |&(index, id): &(usize, u32)| {
            self.values.get(id as usize).is_some_and(|last| *last != address(index))
        };
        let all = self.ids.histograms.iter().copied().take(histograms.len()).enumerate();

        // A cache miss stalls the update of a reference count, so prefetch the counts in batches.
        for batch in Vec::from_iter(all.filter(differs)).chunks(PREFETCH_BATCH) {
            for &(index, id) in batch {
                prefetch::reference_counts(&histograms[index]);
                prefetch::value(&self.series[id as usize]);
            }
            for last in batch.iter().filter_map(|&(_, id)| self.get(id)?.histogram.as_ref()) {
                prefetch::reference_counts(last);
            }
            for &(index, id) in batch {
                if let Some(series) = &mut self.series[id as usize] {
                    series.histogram = Some(histograms[index].clone());
                    series.snapshot_index = index as u32;
                    self.set_value(id, address(index));
                }
            }
        }
    }

    /// The sequence number of the last snapshot that all tiers have stored.
    pub(crate) fn last_common_snapshot(&self) -> u64 {
        self.tiers.iter().map(|tier| tier.last_snapshot).min().unwrap_or_default()
    }

    /// Ends the series whose final value all tiers have stored.
    pub(crate) fn release_ended(&mut self) {
        let last_snapshot = self.last_common_snapshot();
        let mut ending = std::mem::take(&mut self.ending);
        ending.retain(|&id| {
            let Some(series) = self.get(id).filter(|series| !series.is_live) else { return false };
            if series.last_seen > last_snapshot {
                return true;
            }
            if series.value_type == ValueType::Histogram {
                self.values[id as usize] = 0;
            }
            for tier in 0..self.tiers.len() {
                self.end_in_tier(tier, id);
                self.tiers[tier].edit_columns(id, |columns, _| columns.last_histogram = None);
            }
            if let Some(series) = &mut self.series[id as usize] {
                series.histogram = None;
            }
            false
        });
        self.ending = ending;
    }

    /// Returns the rows from `after` (exclusive) to `to` (inclusive) and the preceding row, in time
    /// order. They come from the finest tier as far back as it reaches, and from coarser tiers
    /// before that.
    pub(crate) fn slices(&self, after: i64, mut to: i64) -> Vec<BlockSlice> {
        let mut newest_first = Vec::new();
        for (index, tier) in self.tiers.iter().enumerate() {
            let Some(oldest) = tier.oldest_time() else { continue };
            let coarser = self.tiers.get(index + 1);
            let coarser_oldest = coarser.and_then(Tier::oldest_time);
            // This is the last tier to read if it reaches back to `after`, or if the next coarser
            // tier reaches back no further. Passing `true` includes the preceding row.
            if oldest <= after || coarser_oldest.is_none_or(|time| time >= oldest) {
                tier.slices(index, after, to, true, &mut newest_first);
                break;
            }

            // Switch to the coarser tier at a row that both tiers have, so that nothing is counted
            // twice. That row must be searched for, because a damaged log can leave rows missing.
            let boundary = coarser.and_then(|coarser| tier.first_common_time(coarser, oldest));
            if boundary.is_none_or(|boundary| boundary < to) {
                let from = boundary.unwrap_or(oldest - 1).max(after);
                tier.slices(index, from, to, false, &mut newest_first);
                to = boundary.unwrap_or(oldest - 1);
            }
        }
        newest_first.reverse();
        newest_first
    }

    /// The times of the oldest and newest retained rows, on the store's [timeline](mod@timeline).
    pub(crate) fn retained_times(&self) -> Option<(i64, i64)> {
        let oldest = self.tiers.iter().filter_map(Tier::oldest_time).min()?;
        let newest = self.tiers.iter().filter_map(Tier::newest_time).max()?;
        Some((oldest, newest))
    }

    pub(crate) fn get(&self, id: u32) -> Option<&Series> {
        self.series.get(id as usize)?.as_ref()
    }

    pub(crate) fn get_mut(&mut self, id: u32) -> Option<&mut Series> {
        self.series.get_mut(id as usize)?.as_mut()
    }

    /// Iterates over all series, including those that have ended.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Series> {
        self.series.iter().flatten()
    }
}
