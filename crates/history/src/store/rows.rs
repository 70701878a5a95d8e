//! Adds rows (stored snapshots) to a tier. The work is proportional to the number of series that
//! changed, because new values are first buffered, or *staged*:
//!
//! - A series that *follows* the tier is implicitly in every new row.
//! - A scalar that changes gets a *slot*, which buffers its recent values.
//! - A histogram that changes may be *held*, which defers writing it to its column.
//!
//! See [`staged`](super::staged) for the details.

use crate::column::Origin;
use crate::column::chunk::scalars_work;
use crate::explicit;
use crate::limits::HISTORY_STAGED_ROWS;
use crate::log::Value;
use crate::store::columns::staged_end;
use crate::store::memory::Packing;
use crate::store::series::Series;
use crate::store::staged::State;
use crate::store::tier::Tier;
use crate::store::track::Class;
use crate::store::{PREFETCH_BATCH, Store};
use tachometer_engine::columns::{Gains, HistogramExt as _, prefetch};

/// Staged rows take at most the memory limit divided by this number, but [`MIN_STAGED_ROWS`] rows
/// are always allowed.
const STAGED_DIVISOR: usize = 16;
const MIN_STAGED_ROWS: usize = 2;

impl Store {
    /// Adds a row with the current values of all live series, and of the ended series whose final
    /// value the tier has not stored yet. `precomputed` has the histogram increases (*gains*) that
    /// the engine computed. Returns `true` if the histograms are held instead of written at once.
    pub(crate) fn push_row(&mut self, tier: usize, time: i64, precomputed: &Gains) -> bool {
        let stored_generation = self.tiers[tier].stored_generation;
        for index in 0..self.ending.len() {
            let id = self.ending[index];
            if self.get(id).is_some_and(|series| series.has_ended_by(stored_generation)) {
                self.end_in_tier(tier, id);
            }
        }
        self.begin_row(tier, time);
        self.tiers[tier].snapshots_per_row =
            self.counts.generations.saturating_sub(stored_generation).max(1);
        // Logging a row and closing a block both need the row to be complete, so histograms cannot
        // be held in those cases.
        let closes_block = self.tiers[tier].is_full(self.max_bytes);
        let holds_histograms =
            self.tiers[tier].should_defer_histograms() && self.log.is_none() && !closes_block;
        let begins_segment = self.log.as_mut().is_some_and(|log| log.begin(tier, time));

        let mut changed = std::mem::take(&mut self.tiers[tier].changed);
        let mut unstaged_ids = Vec::new();
        for id in changed.drain() {
            let (class, value) = (self.classes[id as usize], self.values[id as usize]);
            if class == Class::Histogram || !self.stage(tier, id, value) {
                unstaged_ids.push(id);
            } else if let Some(log) = &mut self.log {
                let key = || Some(&self.series[id as usize].as_ref()?.key);
                let value = Value::Scalar { bits: value, is_float: class.is_float() };
                log.encoders[tier].add_series(id, key, value, Some(Origin::Continues));
            }
        }
        self.tiers[tier].changed = changed;
        if holds_histograms {
            unstaged_ids.retain(|&id| !self.hold(tier, id));
        }
        for ids in unstaged_ids.chunks(PREFETCH_BATCH) {
            self.prefetch(tier, ids.iter().copied(), precomputed.is_empty());
            for &id in ids {
                self.push_series(tier, id, precomputed);
            }
        }
        if begins_segment {
            self.log_unchanged(tier);
        }
        let slowest = std::mem::take(&mut self.tiers[tier].slowest.pending);
        if let Some(log) = &mut self.log {
            log.end(tier, self.axis.without_gaps(time), &slowest);
        }
        self.keep_slowest(tier, time, slowest);
        self.end_row(tier);
        self.tiers[tier].stored_generation = self.counts.generations;
        if closes_block {
            self.close_block(tier);
        }
        holds_histograms
    }

    /// Starts a row, which has all series that [follow](super::staged) the tier.
    pub(crate) fn begin_row(&mut self, tier: usize, time: i64) {
        self.flush_held(tier, usize::MAX);
        self.tiers[tier].push(time);
    }

    /// Sets the value of a scalar in the row that was started. Returns `false` if the series does
    /// not follow the tier.
    #[inline]
    fn stage(&mut self, tier: usize, id: u32, value: u64) -> bool {
        let slot = match self.tiers[tier].staged.state(id) {
            State::Slot(slot) => slot,
            State::Stopped => return false,
            State::Idle => {
                self.tiers[tier].create_columns(id, self.classes[id as usize]);
                self.catch_up(tier, id);
                self.tiers[tier].staged.assign_slot(id)
            }
        };
        self.tiers[tier].staged.set(slot, value);
        true
    }

    /// Holds the current value of a histogram. Returns `false` if the series is not a histogram
    /// that has columns and follows the tier.
    fn hold(&mut self, tier: usize, id: u32) -> bool {
        let Tier { staged, tracks, .. } = &mut self.tiers[tier];
        let Some(Series { histogram: Some(now), .. }) = &self.series[id as usize] else {
            return false;
        };
        let can_hold = staged.state(id) == State::Idle && tracks.columns(id).is_some();
        if can_hold {
            staged.hold(id, now.clone());
        }
        can_hold
    }

    /// Adds the current value of a series directly to its column and to the log. The series follows
    /// the tier from then on.
    fn push_series(&mut self, tier_index: usize, id: u32, precomputed: &Gains) {
        self.catch_up(tier_index, id);
        let Store { series, tiers, gain, log, .. } = self;
        let Some(series) = &series[id as usize] else { return };
        let (tier, class) = (&mut tiers[tier_index], series.class);
        let (mut origin, should_log_origin) = tier.tracks.take_origin(id, tier.rows - 1);
        let value = if let Some(now) = &series.histogram {
            let is_empty = tier.tracks.columns(id).is_none() && explicit::is_zero(now);
            if is_empty && tier.push_constant(id, origin, 0) {
                gain.clear();
            } else {
                tier.append(id, class, |columns, tier| {
                    let precomputed = Some((precomputed, series.snapshot_index as usize));
                    origin = columns.compute_gain(origin, now, gain, precomputed);
                    columns.push_histogram(tier, id, origin, now.clone(), gain);
                });
            }
            Value::Histogram(now, gain)
        } else {
            tier.push_scalar(id, class, origin, self.values[id as usize]);
            Value::Scalar { bits: self.values[id as usize], is_float: class.is_float() }
        };
        if let Some(log) = log {
            let logged_origin = should_log_origin.then_some(origin);
            log.encoders[tier_index].add_series(id, || Some(&series.key), value, logged_origin);
        }
        tier.staged.set_follows(id, true);
    }

    /// Logs the series that did not change. The first row of a log segment must list them too.
    fn log_unchanged(&mut self, tier: usize) {
        let Some(log) = &mut self.log else { return };
        self.gain.clear();
        for series in self.series.iter().flatten() {
            let (id, encoder) = (series.id, &mut log.encoders[tier]);
            if self.tiers[tier].staged.state(id) != State::Stopped && !encoder.has(id) {
                let value = match &series.histogram {
                    Some(now) => Value::Histogram(now, &self.gain),
                    None => Value::Scalar {
                        bits: self.values[id as usize],
                        is_float: series.class.is_float(),
                    },
                };
                encoder.add_series(id, || Some(&series.key), value, Some(Origin::Continues));
            }
        }
    }

    /// Completes the row that was started, and flushes the slots that are due.
    pub(crate) fn end_row(&mut self, tier: usize) {
        let staged = &self.tiers[tier].staged;
        // The finest tier has the most rows, so it benefits the most from flushing rarely. It gets
        // three quarters of the budget, and the other tiers share the rest.
        let budget = self.max_bytes / STAGED_DIVISOR;
        let budget = match (tier, self.tiers.len()) {
            (_, 1) => budget,
            (0, _) => budget / 4 * 3,
            (_, tiers) => budget / 4 / (tiers - 1),
        };
        let rows = budget / (size_of::<u64>() * staged.slot_count()).max(1);
        // Each slot is flushed once in `flush_period` rows. Round that down to a power of two.
        let flush_period = 1 << rows.clamp(MIN_STAGED_ROWS, HISTORY_STAGED_ROWS).ilog2();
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
        let Tier { staged, tracks, .. } = &self.tiers[tier];
        let histogram_ids = ids.clone().filter(|&id| self.classes[id as usize] == Class::Histogram);
        for id in ids.clone() {
            tracks.prefetch(id);
        }
        for id in histogram_ids.clone() {
            prefetch::value(&self.series[id as usize]);
        }
        let all_columns = ids.filter_map(|id| tracks.columns(id));
        for columns in all_columns.clone() {
            prefetch::value(columns);
        }
        for columns in all_columns {
            columns.head.prefetch();
        }
        let histograms = histogram_ids.flat_map(|id| {
            let next = staged.held(id).or_else(|| self.get(id)?.histogram.as_ref());
            let last = tracks.columns(id).and_then(|columns| columns.last_histogram.as_ref());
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
        let Tier { staged, tracks, .. } = &self.tiers[tier];
        let Some(id) = staged.owner(slot) else { return };
        let is_idle = tracks.columns(id).is_some_and(|columns| {
            columns.end < staged.end
                && (columns.end..staged.end).all(|row| staged.value(slot, row) == columns.value)
        });
        if is_idle {
            self.tiers[tier].staged.release(id);
        } else {
            self.catch_up(tier, id);
        }
    }

    /// Flushes and frees all slots of a tier. Series that keep changing get new ones.
    fn release_slots(&mut self, tier: usize) {
        for slot in 0..self.tiers[tier].staged.slot_count() {
            if let Some(id) = self.tiers[tier].staged.owner(slot) {
                self.catch_up(tier, id);
                self.tiers[tier].staged.release(id);
            }
        }
        self.tiers[tier].staged.drop_slots();
    }

    /// Adds up to `max_count` held histograms to their columns.
    pub(super) fn flush_held(&mut self, tier: usize, max_count: usize) {
        let held: Vec<u32> = self.tiers[tier].staged.held_ids().take(max_count).collect();
        for ids in held.chunks(PREFETCH_BATCH) {
            self.prefetch(tier, ids.iter().copied(), true);
            for &id in ids {
                self.catch_up(tier, id);
            }
        }
    }

    /// Writes all of a series' completed staged rows to its columns. For a
    /// [constant](super::constant) series, only records that the rows contain the series.
    #[inline]
    pub(crate) fn catch_up(&mut self, tier_index: usize, id: u32) {
        let Store { classes, tiers, gain, .. } = self;
        let tier = &mut tiers[tier_index];
        let Some(columns) = tier.tracks.columns(id) else { return tier.catch_up_constant(id) };
        if columns.end >= tier.staged.end {
            return;
        }
        let (class, state) = (classes[id as usize], tier.staged.state(id));
        let held = tier.staged.take_held(id);
        tier.append(id, class, |columns, tier| {
            columns.catch_up(staged_end(tier, class, state), tier, class, state);
            if let Some(now) = held {
                let origin = columns.compute_gain(Origin::Continues, &now, gain, None);
                columns.push_histogram(tier, id, origin, now, gain);
            }
        });
    }

    /// Brings the columns of a series up to date, and stops it from following the tier.
    pub(crate) fn stop_following(&mut self, tier: usize, id: u32) {
        if self.tiers[tier].staged.state(id) != State::Stopped {
            self.catch_up(tier, id);
            self.tiers[tier].staged.release(id);
            self.tiers[tier].staged.set_follows(id, false);
        }
    }

    /// Leaves a series out of the next rows of a tier.
    pub(super) fn end_in_tier(&mut self, tier: usize, id: u32) {
        self.stop_following(tier, id);
        self.tiers[tier].changed.remove(id);
        if let Some(log) = &mut self.log {
            log.encoders[tier].remove(id);
        }
    }

    /// Restarts a series in the next row of each tier. `origin` states whether the series starts
    /// from zero there.
    pub(crate) fn restart(&mut self, id: u32, origin: Origin) {
        for tier in 0..self.tiers.len() {
            self.stop_following(tier, id);
            self.tiers[tier].changed.insert(id);
            self.tiers[tier].tracks.restart(id, origin);
        }
    }

    /// Makes sure that a series is in the next row of each tier.
    pub(super) fn include_in_next_row(&mut self, id: u32) {
        for tier in self.tiers.iter_mut().filter(|tier| tier.staged.state(id) == State::Stopped) {
            tier.changed.insert(id);
        }
    }

    /// Sets the current value of a series.
    #[inline]
    pub(crate) fn set_value(&mut self, id: u32, value: u64) {
        if std::mem::replace(&mut self.values[id as usize], value) != value {
            for tier in &mut self.tiers {
                tier.changed.insert(id);
            }
        }
    }

    /// Closes the open block of a tier. Its columns are closed when they get their next row, or
    /// when they are packed.
    pub(crate) fn close_block(&mut self, tier_index: usize) {
        let tier = &mut self.tiers[tier_index];
        let block = tier.close();
        let scalar_work = scalars_work(tier.block_len(block), tier.is_dense);
        // Estimate the work of compressing the block, so that it can be spread evenly.
        let mut work = Packing::VISIT * self.series.len();
        for (id, &class) in (0..).zip(&self.classes) {
            work += match tier.tracks.columns(id) {
                Some(columns) if class == Class::Histogram => {
                    columns.head.histogram_work(tier.is_dense)
                }
                Some(_) => scalar_work,
                None => 0,
            };
        }
        let generations = self.counts.generations - tier.closed_generation;
        tier.closed_generation = self.counts.generations;
        for packing in self.packing.iter_mut().filter(|packing| packing.tier == tier_index) {
            packing.raise_quota();
        }
        self.packing.push_back(Packing::new(tier_index, block, work, generations));
    }
}
