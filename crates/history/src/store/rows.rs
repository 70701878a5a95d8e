//! Adds rows to a tier.
//!
//! New values first go to the tier's [write buffer](super::staged), so the work is proportional to
//! the number of series that changed. Rows in that buffer are called staged. Each scalar that
//! changes gets a slot there, which holds its staged values until they are flushed to its column.

use crate::column::Origin;
use crate::column::chunk::scalars_work;
use crate::float_histogram;
use crate::limits::MAX_STAGED_ROWS;
use crate::store::columns::staged_end;
use crate::store::compression::CompressionJob;
use crate::store::series::Series;
use crate::store::sink::Value;
use crate::store::staged::State;
use crate::store::storage::ValueType;
use crate::store::tier::Tier;
use crate::store::{PREFETCH_BATCH, Store};
use tachometer_engine::columns::{BucketDeltas, HistogramExt as _, prefetch};

/// Staged rows take at most the memory limit divided by this number, but [`MIN_STAGED_ROWS`] rows
/// are always allowed.
const STAGED_DIVISOR: usize = 16;
const MIN_STAGED_ROWS: usize = 2;

impl Store {
    /// Adds a row with the current values of all live series, and of the ended series whose final
    /// value the tier has not stored yet. `precomputed` has the histogram deltas that the engine
    /// computed. Returns `true` if the histograms are not written at once.
    pub(super) fn push_row(&mut self, tier: usize, time: i64, precomputed: &BucketDeltas) -> bool {
        if self.skips_row(tier, time) {
            return true;
        }
        let last_snapshot = self.tiers[tier].last_snapshot;
        for index in 0..self.series.ending.len() {
            let id = self.series.ending[index];
            if self.get(id).is_some_and(|series| series.has_ended_by(last_snapshot)) {
                self.end_in_tier(tier, id);
            }
        }

        self.begin_row(tier, time);
        self.tiers[tier].snapshots_per_row =
            self.stats.snapshots.saturating_sub(last_snapshot).max(1);
        // The sink and closing a block both need the row to be complete, so histograms cannot be
        // deferred in those cases.
        let closes_block = self.tiers[tier].is_full(self.memory.max_bytes);
        let defers_histograms =
            self.tiers[tier].should_defer_histograms() && self.sink.is_none() && !closes_block;
        let zero_time = self.tiers[tier].zero_time.filter(|_| self.tiers[tier].rows == 1);
        let needs_all =
            self.sink.as_mut().is_some_and(|sink| sink.begin_row(tier, time, zero_time));

        let mut changed = std::mem::take(&mut self.tiers[tier].changed);
        let mut unstaged_ids = Vec::new();
        for id in changed.drain() {
            let value_type = self.series.value_types[id as usize];
            let value = self.series.values[id as usize];
            if value_type == ValueType::Histogram || !self.stage(tier, id, value) {
                unstaged_ids.push(id);
            } else if let Some(sink) = &mut self.sink {
                let value = Value::Scalar { bits: value, is_float: value_type.is_float() };
                sink.add_series(tier, &self.series, id, value, Some(Origin::Continues));
            }
        }
        self.tiers[tier].changed = changed;

        if defers_histograms {
            unstaged_ids.retain(|&id| !self.defer(tier, id));
        }
        for ids in unstaged_ids.chunks(PREFETCH_BATCH) {
            self.prefetch(tier, ids.iter().copied(), precomputed.is_empty());
            for &id in ids {
                self.push_series(tier, id, precomputed);
            }
        }

        if needs_all {
            self.pass_unchanged(tier);
        }
        let slowest = std::mem::take(&mut self.tiers[tier].slowest.pending);
        if let Some(sink) = &mut self.sink {
            sink.end_row(tier, self.timeline.without_gaps(time), &slowest);
        }
        self.store_slowest(tier, time, slowest);

        self.end_row(tier);
        self.tiers[tier].last_snapshot = self.stats.snapshots;
        if closes_block {
            self.close_block(tier);
        }
        defers_histograms
    }

    /// Starts a row, which implicitly contains all [active](super::staged) series.
    pub(super) fn begin_row(&mut self, tier: usize, time: i64) {
        self.flush_deferred(tier, usize::MAX);
        self.tiers[tier].push(time);
    }

    /// Sets the value of a scalar in the row that was started. Returns `false` if the series is
    /// inactive.
    #[inline]
    fn stage(&mut self, tier: usize, id: u32, value: u64) -> bool {
        let slot = match self.tiers[tier].staged.state(id) {
            State::Slot(slot) => slot,
            State::Inactive => return false,
            State::Idle => {
                self.tiers[tier].create_columns(id, self.series.value_types[id as usize]);
                self.flush_staged(tier, id);
                self.tiers[tier].staged.assign_slot(id)
            }
        };
        self.tiers[tier].staged.set(slot, value);
        true
    }

    /// Defers writing the current value of a histogram. Returns `false` unless the series is an
    /// active histogram with columns.
    fn defer(&mut self, tier: usize, id: u32) -> bool {
        let Tier { staged, storage, .. } = &mut self.tiers[tier];
        let Some(Series { histogram: Some(now), .. }) = self.series.get(id) else {
            return false;
        };
        let can_defer = staged.state(id) == State::Idle && storage.columns(id).is_some();
        if can_defer {
            staged.defer(id, now.clone());
        }
        can_defer
    }

    /// Adds the current value of a series directly to its column and to the sink. The series is
    /// active from then on.
    fn push_series(&mut self, tier_index: usize, id: u32, precomputed: &BucketDeltas) {
        self.flush_staged(tier_index, id);
        let Store { series: table, tiers, delta, sink, .. } = self;
        let Some(series) = table.get(id) else { return };
        let tier = &mut tiers[tier_index];
        let value_type = series.value_type;
        let (mut origin, should_log_origin) = tier.storage.take_origin(id, tier.rows - 1);

        let value = if let Some(now) = &series.histogram {
            let is_empty = tier.storage.columns(id).is_none() && float_histogram::is_zero(now);
            if is_empty && tier.push_constant(id, origin, 0) {
                delta.clear();
            } else {
                tier.append(id, value_type, |columns, tier| {
                    let precomputed = Some((precomputed, series.snapshot_index as usize));
                    origin = columns.compute_delta(origin, now, delta, precomputed);
                    columns.push_histogram(tier, id, origin, now.clone(), delta);
                });
            }
            Value::Histogram(now, delta)
        } else {
            tier.push_scalar(id, value_type, origin, table.value(id));
            Value::Scalar { bits: table.value(id), is_float: value_type.is_float() }
        };

        if let Some(sink) = sink {
            sink.add_series(tier_index, table, id, value, should_log_origin.then_some(origin));
        }
        tier.staged.set_active(id, true);
    }

    /// Passes the series that did not change to the sink.
    fn pass_unchanged(&mut self, tier: usize) {
        let Some(sink) = &mut self.sink else { return };
        self.delta.clear();
        for series in self.series.iter() {
            let id = series.id;
            if self.tiers[tier].staged.state(id) != State::Inactive && !sink.has_series(tier, id) {
                let is_float = series.value_type.is_float();
                let value = match &series.histogram {
                    Some(now) => Value::Histogram(now, &self.delta),
                    None => Value::Scalar { bits: self.series.values[id as usize], is_float },
                };
                sink.add_series(tier, &self.series, id, value, Some(Origin::Continues));
            }
        }
    }

    /// Completes the row that was started, and flushes the slots that are due.
    pub(super) fn end_row(&mut self, tier: usize) {
        let staged = &self.tiers[tier].staged;
        // The finest tier has the most rows, so it benefits the most from flushing rarely. It gets
        // three quarters of the budget, and the other tiers share the rest.
        let budget = self.memory.max_bytes / STAGED_DIVISOR;
        let budget = match (tier, self.tiers.len()) {
            (_, 1) => budget,
            (0, _) => budget / 4 * 3,
            (_, tiers) => budget / 4 / (tiers - 1),
        };
        let rows = budget / (size_of::<u64>() * staged.slot_count()).max(1);
        // Each slot is flushed once in `flush_period` rows. Round that down to a power of two.
        let flush_period = 1 << rows.clamp(MIN_STAGED_ROWS, MAX_STAGED_ROWS).ilog2();

        let staged = &mut self.tiers[tier].staged;
        staged.complete_row();
        if staged.is_sparse() {
            self.release_slots(tier);
        } else if staged.flush_period != flush_period {
            staged.flush_period = flush_period;
            for slot in 0..staged.slot_count() {
                self.flush_slot(tier, slot);
            }
        } else {
            for slots in Vec::from_iter(staged.due_slots()).chunks(PREFETCH_BATCH) {
                let staged = &self.tiers[tier].staged;
                self.prefetch(tier, slots.iter().filter_map(|&slot| staged.owner(slot)), false);
                for &slot in slots {
                    self.flush_slot(tier, slot);
                }
            }
        }
    }

    /// Prefetches the memory that is needed to add rows to the series `ids`. Each pass follows one
    /// more pointer, so that the cache misses of all series overlap. Set `with_buckets` if the
    /// increases of histograms will be computed, which reads their buckets.
    fn prefetch(&self, tier: usize, ids: impl Iterator<Item = u32> + Clone, with_buckets: bool) {
        let Tier { staged, storage, .. } = &self.tiers[tier];
        let histogram_ids =
            ids.clone().filter(|&id| self.series.value_types[id as usize] == ValueType::Histogram);
        for id in ids.clone() {
            storage.prefetch(id);
        }
        for id in histogram_ids.clone() {
            self.series.prefetch(id);
        }

        let all_columns = ids.filter_map(|id| storage.columns(id));
        for columns in all_columns.clone() {
            prefetch::value(columns);
        }
        for columns in all_columns {
            columns.head.prefetch();
        }

        let histograms = histogram_ids.flat_map(|id| {
            let next = staged.deferred(id).or_else(|| self.get(id)?.histogram.as_ref());
            let last = storage.columns(id).and_then(|columns| columns.last_histogram.as_ref());
            next.into_iter().chain(last)
        });
        for histogram in histograms.clone() {
            prefetch::shared(histogram);
        }
        for histogram in histograms.clone() {
            prefetch::slice(histogram.explicit().map_or(&[], |explicit| explicit.cumulative()));
            if with_buckets {
                histogram.counts().prefetch();
            }
        }
        if with_buckets {
            for histogram in histograms {
                histogram.counts().prefetch_buckets();
            }
        }
    }

    /// Adds the rows of a slot to its series' column, and releases the slot if the value did not
    /// change in those rows.
    fn flush_slot(&mut self, tier: usize, slot: usize) {
        let Tier { staged, storage, .. } = &self.tiers[tier];
        let Some(id) = staged.owner(slot) else { return };
        let is_idle = storage.columns(id).is_some_and(|columns| {
            columns.end < staged.end
                && (columns.end..staged.end).all(|row| staged.value(slot, row) == columns.value)
        });
        if is_idle {
            self.tiers[tier].staged.release(id);
        } else {
            self.flush_staged(tier, id);
        }
    }

    /// Flushes and frees all slots of a tier. Series that keep changing get new ones.
    fn release_slots(&mut self, tier: usize) {
        for slot in 0..self.tiers[tier].staged.slot_count() {
            if let Some(id) = self.tiers[tier].staged.owner(slot) {
                self.flush_staged(tier, id);
                self.tiers[tier].staged.release(id);
            }
        }
        self.tiers[tier].staged.drop_slots();
    }

    /// Adds up to `max_count` deferred histograms to their columns.
    pub(super) fn flush_deferred(&mut self, tier: usize, max_count: usize) {
        let deferred: Vec<u32> = self.tiers[tier].staged.deferred_ids().take(max_count).collect();
        for ids in deferred.chunks(PREFETCH_BATCH) {
            self.prefetch(tier, ids.iter().copied(), true);
            for &id in ids {
                self.flush_staged(tier, id);
            }
        }
    }

    /// Writes all of a series' completed staged rows to its columns. For a
    /// [constant](super::constant) series, only records that the rows contain the series.
    #[inline]
    pub(super) fn flush_staged(&mut self, tier_index: usize, id: u32) {
        let Store { series, tiers, delta, .. } = self;
        let tier = &mut tiers[tier_index];
        let Some(columns) = tier.storage.columns(id) else { return tier.flush_constant(id) };
        if columns.end >= tier.staged.end {
            return;
        }
        let value_type = series.value_type(id);
        let state = tier.staged.state(id);
        let deferred = tier.staged.take_deferred(id);
        tier.append(id, value_type, |columns, tier| {
            columns.flush_staged(staged_end(tier, value_type, state), tier, value_type, state);
            if let Some(now) = deferred {
                let origin = columns.compute_delta(Origin::Continues, &now, delta, None);
                columns.push_histogram(tier, id, origin, now, delta);
            }
        });
    }

    /// Brings the columns of a series up to date, and leaves it out of the next rows.
    pub(super) fn deactivate(&mut self, tier: usize, id: u32) {
        if self.tiers[tier].staged.state(id) != State::Inactive {
            self.flush_staged(tier, id);
            self.tiers[tier].staged.release(id);
            self.tiers[tier].staged.set_active(id, false);
        }
    }

    /// Leaves a series out of the next rows of a tier.
    pub(super) fn end_in_tier(&mut self, tier: usize, id: u32) {
        self.deactivate(tier, id);
        self.tiers[tier].changed.remove(id);
        if let Some(sink) = &mut self.sink {
            sink.end_series(tier, id);
        }
    }

    /// Restarts a series in the next row of each tier. `origin` states whether the series starts
    /// from zero there.
    pub(super) fn restart(&mut self, id: u32, origin: Origin) {
        for tier in 0..self.tiers.len() {
            self.deactivate(tier, id);
            self.tiers[tier].changed.insert(id);
            self.tiers[tier].storage.restart(id, origin);
        }
    }

    /// Makes sure that a series is in the next row of each tier.
    pub(super) fn include_in_next_row(&mut self, id: u32) {
        for tier in self.tiers.iter_mut().filter(|tier| tier.staged.state(id) == State::Inactive) {
            tier.changed.insert(id);
        }
    }

    /// Sets the current value of a series.
    #[inline]
    pub(super) fn set_value(&mut self, id: u32, value: u64) {
        if std::mem::replace(&mut self.series.values[id as usize], value) != value {
            for tier in &mut self.tiers {
                tier.changed.insert(id);
            }
        }
    }

    /// Closes the open block of a tier. Its columns are closed when they get their next row, or
    /// when they are compressed.
    pub(super) fn close_block(&mut self, tier_index: usize) {
        let tier = &mut self.tiers[tier_index];
        let block = tier.close();
        let scalar_work = scalars_work(tier.block_len(block), tier.is_dense);

        // Estimate the work of compressing the block, so that it can be spread evenly.
        let mut work = CompressionJob::VISIT * self.series.id_count();
        for (id, &value_type) in (0..).zip(&self.series.value_types) {
            work += match tier.storage.columns(id) {
                Some(columns) if value_type == ValueType::Histogram => {
                    columns.head.histogram_work(tier.is_dense)
                }
                Some(_) => scalar_work,
                None => 0,
            };
        }

        let snapshots = self.stats.snapshots - tier.last_close_snapshot;
        tier.last_close_snapshot = self.stats.snapshots;
        for job in self.memory.compression_jobs.iter_mut().filter(|job| job.tier == tier_index) {
            job.raise_quota();
        }
        self.memory
            .compression_jobs
            .push_back(CompressionJob::new(tier_index, block, work, snapshots));
    }
}
