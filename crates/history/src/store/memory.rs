//! Keeps the store within its memory limit: drops old blocks, and at the limit also newer ones.
//!
//! A block expires after its tier's retention period, and its columns are freed over several
//! snapshots. At the memory limit, these steps are taken in order until the store fits:
//!
//! 1. Drop the oldest closed block of the coarsest tier that has one. In the finest tier, this step
//!    spares the blocks that rules read. [Large](super::large) metrics take this step first.
//! 2. If there are rules, drop what no rule reads: ended series, the open blocks of the
//!    coarser tiers, each series' older blocks, and finally live series. A coarser tier that was
//!    emptied [pauses](Store::skips_row).
//! 3. If rules page, drop the older chunks that only others read, and then the series that they
//!    do not read.
//! 4. Drop the remaining closed blocks, and then all rows. The store restarts with the next
//!    snapshot.
//! 5. Evict series.

use crate::column::Origin;
use crate::limits::EXPIRY_SNAPSHOTS;
use crate::store::compression::CompressionJob;
use crate::store::policy::{AFTER_EVICTION_STEP, Eviction};
use crate::store::priority::Purpose;
use crate::store::series::Series;
use crate::store::tier::{Pause, Tier};
use crate::store::{MIN_RETENTION_MS, Store};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use tachometer_engine::columns::{BucketDelta, BucketDeltas};

/// For how long a loss of rows that pages read is reported. A store that is too small loses the next
/// ones sooner.
const PAGE_LOSS_MS: i64 = 300_000;

/// The memory limit, and the state of the work that keeps the store within it.
#[derive(Debug, Default)]
pub(super) struct Memory {
    pub(super) max_bytes: usize,
    /// Closed blocks whose columns are not all compressed yet.
    pub(super) compression_jobs: VecDeque<CompressionJob>,
    /// See [`Store::trimmed_before_ms`].
    trimmed_before_ms: Option<i64>,
    /// The stored time of the oldest row when the store first had to drop rows.
    pub(super) full_from_ms: Option<i64>,
    /// The metrics that have lost rows which rules read but pages do not, each with the stored time
    /// from which it has all of them.
    pub(super) trimmed_for_pages: BTreeMap<String, i64>,
    /// The stored time at which rows that pages read were last dropped.
    page_rows_lost_ms: Option<i64>,
}

impl Memory {
    pub(super) fn new(max_bytes: usize) -> Memory {
        Memory { max_bytes, ..Memory::default() }
    }
}

impl Store {
    pub(crate) fn max_bytes(&self) -> usize {
        self.memory.max_bytes
    }

    /// Sets the limit for the next [`Store::enforce_memory_limit`].
    pub(crate) fn set_max_bytes(&mut self, max_bytes: usize) {
        self.memory.max_bytes = max_bytes;
    }

    /// Set if the memory limit made some series lose their older rows in the finest tier. From this
    /// stored time on, that tier is complete for every series.
    pub(crate) fn trimmed_before_ms(&self) -> Option<i64> {
        self.memory.trimmed_before_ms
    }

    /// The most important purpose for which the store lacks series or, in the case of pages, recent rows.
    pub(crate) fn starved_purpose(&self) -> Purpose {
        match self.memory.page_rows_lost_ms.zip(self.timeline.last()) {
            Some((lost, now)) if now - lost < PAGE_LOSS_MS => Purpose::Pages,
            _ => self.refused_purpose(),
        }
    }

    /// The memory that counts against the limit, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let tier_bytes: usize =
            self.tiers.iter().map(|tier| size_of::<Tier>() + tier.heap_bytes()).sum();
        let sink_bytes = self.sink.as_ref().map_or(0, |sink| sink.heap_bytes());
        let job_bytes: usize =
            self.memory.compression_jobs.iter().map(CompressionJob::heap_bytes).sum();
        let other_bytes =
            self.delta.heap_bytes() + self.timeline.heap_bytes() + self.recordings.heap_bytes();
        let series_bytes = self.fixed_bytes() + self.vacant_bytes() + self.series.definition_bytes;
        size_of::<Store>() + series_bytes + tier_bytes + job_bytes + sink_bytes + other_bytes
    }

    /// The number of chunks in all tiers.
    pub(crate) fn chunks(&self) -> usize {
        self.tiers.iter().map(|tier| tier.storage.chunks).sum()
    }

    /// Drops the blocks that are too old at `now`. A window over a tier's whole span also needs the
    /// last row before the span, so a block stays until a later block has such a row.
    pub(super) fn expire(&mut self, now: i64) {
        for tier in 0..self.tiers.len() {
            let cutoff = self.timeline.without_gaps(now).saturating_sub(self.tiers[tier].span_ms);
            let is_expired = |next| self.timeline.without_gaps(next) <= cutoff;
            while self.tiers[tier].second_block_start().is_some_and(is_expired) {
                self.tiers[tier].drop_oldest(self.series.id_count());
            }
            let limit = self.series.id_count().div_ceil(EXPIRY_SNAPSHOTS);
            self.stats.expired_chunks += self.drop_expired_chunks(tier, limit);
        }
    }

    /// Does all expiry and compression that is due at `now`, instead of one snapshot's share. Used
    /// while the store is being loaded.
    pub(super) fn finish_expiry_and_compression(&mut self, now: i64) {
        self.expire(now);
        for tier in 0..self.tiers.len() {
            self.stats.expired_chunks += self.drop_expired_chunks(tier, usize::MAX);
        }
        for index in 0..self.memory.compression_jobs.len() {
            while self.memory.compression_jobs[index].next_id < self.series.id_count() {
                self.compress_next(index, usize::MAX);
            }
        }
        self.memory.compression_jobs.clear();
    }

    /// Drops rows and series until the store is within its memory limit. Call it after anything
    /// that takes memory.
    pub(crate) fn enforce_memory_limit(&mut self) {
        let now = self.timeline.last().max(self.timeline.last_loaded_ms).unwrap_or_default();
        if !self.make_space(now, true) || self.bytes() <= self.memory.max_bytes {
            return;
        }
        self.timeline.forget_gaps_before(now);
        self.release_buffers();

        // Step 5 in the module documentation. Evicting series cannot help if the rest of the store
        // (`overhead`) alone exceeds the limit.
        let overhead =
            |store: &Store| store.bytes() - store.fixed_bytes() - store.series.definition_bytes;
        while self.bytes() > self.memory.max_bytes
            && overhead(self) < self.memory.max_bytes
            && self.evict_toward(self.next_eviction_target(), Eviction::ALL)
        {
            self.series.recount_definition_bytes();
        }
    }

    /// If the store exceeds its memory limit, evicts series until they leave enough space for rows,
    /// and then drops rows. Returns `false` if the store fits without losing any data.
    ///
    /// While a store is being loaded, this is used instead of [`Store::enforce_memory_limit`].
    /// The series must then keep their IDs, so `may_renumber` is `false`.
    pub(super) fn make_space(&mut self, now: i64, may_renumber: bool) -> bool {
        if self.try_fit_losslessly() {
            return false;
        }
        let page_window_ms = self.priorities.page_window_ms().filter(|_| may_renumber);
        // If rules page, the series that they read must outlast the coarser tiers, whose columns count here.
        let eviction = if page_window_ms.is_some() { Eviction::NOT_READ } else { Eviction::ALL };
        while let Some(target) = self.eviction_target() {
            let large = self.large_metrics();
            if !self.evict_large_excess(&large) && !self.evict_toward(target, eviction) {
                break;
            }
        }
        self.drop_rows(now, page_window_ms);
        true
    }

    /// Takes one part of step 3 in the [module documentation](self). Returns `false` if none is left.
    fn make_space_for_pages(&mut self, now: i64, window_ms: i64) -> bool {
        if self.tiers[0].oldest_block_end().is_some_and(|last| last < now - window_ms) {
            self.drop_block(0, now);
            return true;
        }
        if self.drop_chunks_not_read(now, true) {
            return true;
        }
        self.evict_toward(self.next_eviction_target(), Eviction::UpTo(Purpose::Rules));
        let has_space = self.series.vacant_count() > 0;
        if has_space {
            self.compact();
        } else if window_ms > 1 {
            // A rule without a range needs no rows.
            self.memory.page_rows_lost_ms = Some(now);
        }
        has_space
    }

    /// If the store exceeds its memory limit, frees the memory that can be freed without losing
    /// data. Returns `true` if the store is then within the limit.
    fn try_fit_losslessly(&mut self) -> bool {
        if self.bytes() <= self.memory.max_bytes {
            return true;
        }
        for tier in 0..self.tiers.len() {
            self.stats.expired_chunks += self.drop_expired_chunks(tier, usize::MAX);
        }
        for index in 0..self.memory.compression_jobs.len() {
            while self.memory.compression_jobs[index].dense.is_some() {
                self.compress_next(index, usize::MAX);
            }
        }
        self.release_buffers();
        self.bytes() <= self.memory.max_bytes
    }

    /// The target for one step of eviction.
    pub(super) fn next_eviction_target(&self) -> usize {
        AFTER_EVICTION_STEP.of(self.fixed_bytes())
    }

    /// Frees the buffers that are only kept for the next row.
    fn release_buffers(&mut self) {
        self.delta = BucketDelta::default();
        if let Some(sink) = &mut self.sink {
            sink.release_buffers();
        }
    }

    /// Performs steps 1 to 4 in the [module documentation](self).
    fn drop_rows(&mut self, now: i64, page_window_ms: Option<i64>) {
        // The earliest time that rules read, or `None` if there are no rules.
        let lookback_ms = self.longest_rule_lookback_ms();
        let read_from = lookback_ms.map(|lookback_ms| now - lookback_ms.max(MIN_RETENTION_MS));
        let has_rules = read_from.is_some();
        let oldest_ms = self.retained_times().map(|(oldest, _)| oldest);
        self.memory.full_from_ms = self.memory.full_from_ms.or(oldest_ms);
        self.memory.trimmed_for_pages.retain(|_, kept_ms| Some(*kept_ms) > oldest_ms);
        self.shrink_large_metrics(now);
        while self.bytes() > self.memory.max_bytes {
            let is_droppable = |&index: &usize| {
                let last = self.tiers[index].oldest_block_end();
                last.is_some_and(|last| index > 0 || read_from.is_none_or(|from| last < from))
            };
            let has_rows = |&index: &usize| has_rules && self.tiers[index].oldest_time().is_some();
            let coarsest_with_rows = (1..self.tiers.len()).rfind(has_rows);

            if let Some(tier) = (0..self.tiers.len()).rfind(is_droppable) {
                self.drop_block(tier, now);
            } else if has_rules && self.evict_some_ended(now) {
                continue;
            } else if let Some(tier) = coarsest_with_rows {
                self.pass_unstored_values(tier..tier + 1, now);
                self.clear_tier(tier);
                let until_ms = now.saturating_add(self.tiers[tier - 1].span_ms / 2);
                self.tiers[tier].pause = Some(Pause { until_ms, has_skipped_rows: false });
                self.remove_expired_series();
            } else if has_rules
                && (self.drop_chunks_not_read(now, false)
                    || self.evict_toward(self.next_eviction_target(), Eviction::NOT_READ)
                    || page_window_ms.is_some_and(|ms| self.make_space_for_pages(now, ms)))
            {
                continue;
            } else if self.tiers[0].oldest_block_end().is_some() {
                self.drop_block(0, now);
            } else {
                self.pass_unstored_values(1..self.tiers.len(), now);
                for tier in 0..self.tiers.len() {
                    self.clear_tier(tier);
                }
                // No tier is waiting to store the final values of ended series any more.
                self.release_ended();
                self.remove_expired_series();
                break;
            }
        }
    }

    /// Returns `true` if `tier` leaves out its row at `time`, because it was emptied recently.
    ///
    /// A tier's first row is its most expensive, and would only be dropped again. The pause lasts
    /// for half of the finer tier's retention, so that tier covers it if memory is freed meanwhile.
    /// A sink needs every row, so there is no pause if the store has one.
    pub(super) fn skips_row(&mut self, tier: usize, time: i64) -> bool {
        let tier = &mut self.tiers[tier];
        let Some(pause) = tier.pause.take() else { return false };
        if time < pause.until_ms && self.sink.is_none() && tier.oldest_time().is_none() {
            tier.pause = Some(Pause { has_skipped_rows: true, ..pause });
            tier.last_snapshot = self.stats.snapshots;
            tier.slowest.pending.clear();
            self.stats.truncations += 1;
            return true;
        }
        if pause.has_skipped_rows {
            // A series that started during the pause must not count from zero in the next row.
            for series in self.series.iter().filter(|series| series.is_live) {
                tier.storage.restart(series.id, Origin::Unknown);
            }
        }
        false
    }

    /// Evicts some of the ended series that no rule reads. Returns `true` if there were any.
    fn evict_some_ended(&mut self, now: i64) -> bool {
        self.pass_unstored_values(1..self.tiers.len(), now);
        self.evict_toward(self.next_eviction_target(), Eviction::Ended)
    }

    /// Drops the oldest closed block of a tier.
    fn drop_block(&mut self, tier: usize, now: i64) {
        // The dropped block may contain a reset that coarser tiers would not store until their next
        // row. Add that row now, so that the reset is not lost.
        for coarser in tier + 1..self.tiers.len() {
            if self.tiers[coarser].last_snapshot < self.stats.snapshots {
                self.stats.early_rows += 1;
                self.push_row(coarser, now, &BucketDeltas::default());
            }
        }
        self.tiers[tier].drop_oldest(self.series.id_count());
        self.stats.truncations += 1;
        self.stats.evicted_chunks += self.drop_expired_chunks(tier, usize::MAX);
    }

    /// If there is a sink, adds a row with the values that each of `tiers` has not stored yet.
    /// Otherwise the final values of ended series would never reach it, because no later row
    /// contains them.
    pub(super) fn pass_unstored_values(&mut self, tiers: Range<usize>, now: i64) {
        for tier in tiers {
            if self.sink.is_some() && self.tiers[tier].last_snapshot < self.stats.snapshots {
                self.push_row(tier, now, &BucketDeltas::default());
            }
        }
    }

    /// For each series, drops the chunks of the finest tier that are older than anything that rules
    /// read from that series, or with `only_pages`, that pages read. Returns `true` if any chunk was dropped.
    fn drop_chunks_not_read(&mut self, now: i64, only_pages: bool) -> bool {
        let tier = &mut self.tiers[0];
        let mut dropped = 0;
        for series in self.series.iter() {
            if tier.storage.columns(series.id).is_none() {
                continue;
            }
            let lookback_ms = match only_pages && i64::from(series.lookback_ms) > MIN_RETENTION_MS {
                true => self.priorities.need(&series.key.definition, &series.key.labels).page_ms,
                false => series.lookback_ms,
            };
            let (block, kept_ms) = tier.block_from(now - MIN_RETENTION_MS.max(lookback_ms.into()));
            let dropped_before = dropped;
            tier.edit_columns(series.id, |columns, _| dropped += columns.drop_before(block));
            if dropped > dropped_before && lookback_ms < series.lookback_ms {
                let name = series.key.definition.name.clone();
                let time = self.memory.trimmed_for_pages.entry(name).or_insert(i64::MIN);
                *time = kept_ms.unwrap_or(now).max(*time);
            }
        }
        if dropped > 0 {
            self.memory.trimmed_before_ms = tier.block_from(now - MIN_RETENTION_MS).1.or(Some(now));
            self.stats.truncations += 1;
            self.stats.evicted_chunks += dropped;
        }
        dropped > 0
    }

    /// Visits up to `max_series` series and drops their chunks before the tier's oldest block.
    /// Returns the number of chunks dropped.
    fn drop_expired_chunks(&mut self, tier: usize, max_series: usize) -> u64 {
        let remaining = self.tiers[tier].expiry.remaining;
        let mut dropped = 0;
        for _ in 0..max_series.min(remaining) {
            let sweep = &mut self.tiers[tier].expiry;
            let id = (sweep.next_id % self.series.id_count()) as u32;
            sweep.next_id = id as usize + 1;
            sweep.remaining -= 1;
            dropped += self.drop_chunks_before(tier, id, self.tiers[tier].first_block);
        }

        let has_finished_sweep = remaining > 0 && remaining <= max_series;
        if has_finished_sweep {
            self.remove_expired_series();
        }
        dropped
    }

    /// Drops the chunks of a series before the block `first`, and returns their number.
    pub(super) fn drop_chunks_before(&mut self, tier: usize, id: u32, first: u32) -> u64 {
        if self.tiers[tier].storage.columns(id).is_none() {
            return 0;
        }
        // Write the buffered rows now, so that no row of a dropped block is added later.
        self.flush_staged(tier, id);
        let mut dropped = 0;
        self.tiers[tier].edit_columns(id, |columns, tier| {
            columns.close_before(tier.open_block(), tier);
            dropped = columns.drop_before(first);
            if !columns.chunks.is_empty() {
                columns
                    .edit_chunk(0, |chunk| chunk.drop_blocks_before(first, tier.block_len(first)));
            }
        });
        self.tiers[tier].drop_unneeded_columns(id, self.series.value_types[id as usize]);
        dropped
    }

    /// Makes the pending expiry and compression visit all series again, because their IDs are about
    /// to change.
    pub(super) fn restart_sweeps(&mut self) {
        for tier in self.tiers.iter_mut().filter(|tier| tier.expiry.remaining > 0) {
            tier.expiry.remaining = self.series.id_count();
        }
        for index in 0..self.memory.compression_jobs.len() {
            while self.memory.compression_jobs[index].dense.is_some() {
                self.compress_next(index, usize::MAX);
            }
            self.memory.compression_jobs[index].next_id = 0;
        }
    }

    /// Drops all rows of a tier.
    fn clear_tier(&mut self, tier: usize) {
        for series in self.series.iter().filter(|series| series.is_live) {
            self.tiers[tier].changed.insert(series.id);
        }
        self.stats.truncations += u64::from(self.series.len() > 0);
        self.stats.evicted_chunks += self.tiers[tier].storage.clear();
        self.tiers[tier].clear();
        // The last snapshot was dropped too, so it must not become a row later.
        self.tiers[tier].last_snapshot = self.stats.snapshots;
        self.memory.compression_jobs.retain(|job| job.tier != tier);
    }

    /// Removes series that have no rows and will get no more.
    pub(super) fn remove_expired_series(&mut self) {
        let last_snapshot = self.last_common_snapshot();
        for id in 0..self.series.id_count() as u32 {
            let has_ended = |series: &Series| series.has_ended_by(last_snapshot);
            if self.get(id).is_some_and(has_ended)
                && !self.tiers.iter().any(|tier| tier.contains(id))
            {
                self.remove(id);
            }
        }
        self.series.prune_ending();
        self.recordings.refuse(|id| self.series.get(id).is_none());
        self.series.recount_definition_bytes();
    }

    /// Returns, for each block that is being compressed, whether a column is partly compressed.
    #[cfg(test)]
    pub(crate) fn compression_states(&self) -> Vec<bool> {
        self.memory.compression_jobs.iter().map(|job| job.dense.is_some()).collect()
    }

    /// Checks the running totals of labels, series, bytes and chunks against a recount.
    #[cfg(test)]
    pub(crate) fn check_counts(&self) {
        self.series.check_counts();
        for tier in &self.tiers {
            tier.storage.check_counts();
        }
    }
}
