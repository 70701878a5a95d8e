//! Decides which series to store when they do not all fit.
//!
//! A series that does not fit is refused, and is admitted later if there is capacity again. The
//! [`policy`] has the thresholds, and the order in which series are evicted.

use crate::column::Origin;
use crate::store::columns::Columns;
use crate::store::index::Index;
use crate::store::labels::unshared_bytes;
use crate::store::large::LargeMetrics;
use crate::store::policy::{self, Eviction, Rank};
use crate::store::priority::{Purpose, is_alert};
use crate::store::series::{Key, Series};
use crate::store::storage::SeriesStorage;
use crate::store::table::{GROWTH_DIVISOR, SeriesTable};
use crate::store::{REFUSED, Store};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use tachometer_engine::Definition;
use tachometer_engine::columns::Identity;

/// The number of snapshots between attempts to admit refused series.
const RETRY_SNAPSHOTS: u64 = 60;
/// The same after series were evicted. It is much longer, so that series are not evicted and
/// readmitted in turn.
const RETRY_SNAPSHOTS_AFTER_EVICTION: u64 = 600;

#[derive(Debug, Default)]
pub(super) struct Admission {
    /// The number of series in the engine's layout (its list of series) that are not stored for
    /// lack of capacity.
    pub(super) refused: usize,
    /// The most important purpose of a refused series.
    pub(super) refused_purpose: Purpose,
    /// An upper bound on the memory of the series that have ended since
    /// [`Store::evict_excess_ended`] last counted them.
    newly_ended_bytes: usize,
    /// A reduced memory limit for series without priority, set after some were evicted to make
    /// space for rows.
    reduced_series_limit: Option<usize>,
    /// The earliest snapshot at which refused series are tried again.
    retry_snapshot: u64,
}

impl Store {
    /// The longest range in milliseconds that rules read from the finest tier, or `None` if there
    /// are no rules.
    pub(super) fn longest_rule_lookback_ms(&self) -> Option<i64> {
        self.priorities.longest_lookback_ms(self.tiers[0].span_ms)
    }

    /// The memory of a series whose value has never changed, excluding its labels, in bytes.
    pub(super) fn constant_series_bytes(&self) -> usize {
        // The `u32` is the series' state in the tier's `Staged`.
        let per_tier = size_of::<SeriesStorage>() + size_of::<u32>();
        let tables = SeriesTable::ENTRY_BYTES + self.tiers.len() * per_tier;
        // The final `+ 1` covers the series' bit in each tier's set of changed series.
        tables + tables.div_ceil(GROWTH_DIVISOR) + Index::BYTES + 1
    }

    /// The most that a series with this key can add to [`Store::fixed_bytes`].
    pub(super) fn max_series_bytes(&self, key: &Key) -> usize {
        self.constant_series_bytes()
            + self.tiers.len() * Columns::BYTES
            + unshared_bytes(&key.labels)
    }

    /// The memory of all series without their rows, in bytes.
    pub(crate) fn fixed_bytes(&self) -> usize {
        let columns: usize = self.tiers.iter().map(|tier| tier.storage.with_columns).sum();
        self.series.len() * self.constant_series_bytes()
            + columns * Columns::BYTES
            + self.series.label_bytes()
    }

    /// The memory of the table entries of removed series, which are kept for new series until the
    /// tables are [compacted](super::compaction).
    ///
    /// If the memory limit was lowered after the tables grew, the result is capped at two thirds of
    /// the limit, so that the history can still store something.
    pub(super) fn vacant_bytes(&self) -> usize {
        (self.series.vacant_count() * self.constant_series_bytes())
            .min(policy::SERIES.of(self.memory.max_bytes))
    }

    /// The part of the memory limit that the current series and their rows can use.
    fn usable_bytes(&self) -> usize {
        self.memory.max_bytes - self.vacant_bytes()
    }

    /// If the series leave less than a quarter of the usable memory for rows, returns the
    /// [`Store::fixed_bytes`] to which they must be reduced. Admitted series can come to use this
    /// much because a series grows when its value first changes, and because the limit can shrink
    /// with the process's memory budget.
    pub(crate) fn eviction_target(&self) -> Option<usize> {
        let usable = self.usable_bytes();
        (self.fixed_bytes() > policy::GROWN_SERIES.of(usable)).then_some(policy::SERIES.of(usable))
    }

    /// The limit of [`Store::fixed_bytes`] for admitting a series.
    pub(super) fn series_limit(&self, has_priority: bool) -> usize {
        let limit = policy::SERIES.of(self.memory.max_bytes);
        match self.admission.reduced_series_limit {
            Some(reduced) if !has_priority => reduced.min(limit),
            _ => limit,
        }
    }

    /// Returns the extra bytes that are allowed when a series of this metric is admitted. Only
    /// alerts get any, so that a full history still records them.
    pub(super) fn alert_reserve_bytes(&self, definition: &Definition) -> usize {
        if is_alert(definition) { policy::ALERT_RESERVE.of(self.memory.max_bytes) } else { 0 }
    }

    /// The number of current series that are not stored.
    pub(crate) fn refused_count(&self) -> usize {
        self.admission.refused + self.recordings.refused
    }

    /// The most important purpose of a refused series.
    pub(crate) fn refused_purpose(&self) -> Purpose {
        self.admission.refused_purpose
    }

    /// Returns whether the refused series of the layout should be tried again, because rules have
    /// changed or there is capacity. Also applies the rule changes, schedules the next attempt, and
    /// marks the refused output of recording rules for a retry.
    pub(super) fn should_readmit(&mut self) -> bool {
        let rules_changed = self.priorities.take_change();
        if rules_changed {
            for series in self.series.iter_mut() {
                let Key { definition, labels, .. } = &series.key;
                let need = self.priorities.need(definition, labels);
                (series.lookback_ms, series.purpose) = (need.lookback_ms, need.purpose);
            }
        }
        if self.refused_count() == 0 {
            self.admission.reduced_series_limit = None;
            return false;
        }

        let is_due = self.stats.snapshots >= self.admission.retry_snapshot;
        if is_due {
            self.admission.retry_snapshot = self.stats.snapshots + RETRY_SNAPSHOTS;
            let (used, usable) = (self.bytes() - self.vacant_bytes(), self.usable_bytes());
            if self.admission.reduced_series_limit.is_some()
                && used < policy::RELAXING_USE.of(usable)
            {
                self.admission.reduced_series_limit =
                    Some(self.fixed_bytes() + policy::RELAXING_STEP.of(self.memory.max_bytes));
            }
        }

        let needed = policy::WORTH_A_RETRY.of(self.memory.max_bytes);
        let has_capacity = is_due && self.fixed_bytes() + needed < self.series_limit(false);
        self.recordings.should_retry |= rules_changed || has_capacity;
        (rules_changed || has_capacity) && self.admission.refused > 0
    }

    /// Reserves capacity for `count` series in an empty store, because growing its index later
    /// would hash all labels again.
    pub(super) fn reserve_index(&mut self, count: usize) {
        if self.series.len() == 0 {
            let max_count = self.series_limit(false) / self.constant_series_bytes();
            self.series.reserve_index(count.min(max_count));
        }
    }

    /// Adds a series that is not in the engine's layout, such as the output of a recording rule.
    /// Returns its ID, or [`REFUSED`] if it does not fit.
    pub(super) fn admit(&mut self, key: Key, origin: Origin) -> u32 {
        let cost = self.max_series_bytes(&key);
        let limit = self.series_limit(is_alert(&key.definition))
            + self.alert_reserve_bytes(&key.definition);
        if self.fixed_bytes() + self.series.definition_bytes + cost > limit {
            self.stats.refused += 1;
            return REFUSED;
        }
        let id = self.insert(key, Identity::NONE, origin);
        self.series.set_owns_labels(id, true);
        id
    }

    /// Adds a series and returns its ID.
    pub(super) fn insert(&mut self, key: Key, identity: Identity, origin: Origin) -> u32 {
        let need = self.priorities.need(&key.definition, &key.labels);
        let capacity = self.series.capacity();
        let id = self.series.insert(key, identity, need);
        if self.series.capacity() > capacity {
            self.grow_tiers();
        }
        for tier in &mut self.tiers {
            tier.storage.restart(id, origin);
        }
        id
    }

    /// Grows the tiers' tables that are indexed by ID to the capacity of the table of series.
    pub(super) fn grow_tiers(&mut self) {
        let capacity = self.series.capacity();
        for tier in &mut self.tiers {
            tier.storage.grow(capacity);
            tier.staged.grow(capacity);
            tier.changed.grow(capacity);
        }
    }

    /// Counts the memory of a series that is no longer live, for [`Store::evict_excess_ended`].
    pub(super) fn add_ended_bytes(&mut self, id: u32) {
        let bytes = self.get(id).map_or(0, |series| self.max_series_bytes(&series.key));
        self.admission.newly_ended_bytes = self.admission.newly_ended_bytes.saturating_add(bytes);
    }

    /// Removes a series with all of its rows, and returns the number of its chunks.
    pub(super) fn remove(&mut self, id: u32) -> u64 {
        if !self.series.remove(id) {
            return 0;
        }
        let mut chunks = 0;
        for index in 0..self.tiers.len() {
            let tier = &mut self.tiers[index];
            tier.staged.release(id);
            tier.staged.set_active(id, false);
            chunks += tier.storage.remove(id);
            self.end_in_tier(index, id);
        }
        if let Some(sink) = &mut self.sink {
            sink.forget(id);
        }
        chunks
    }

    /// Removes ended series that no rule reads, until [`Store::fixed_bytes`] is at most `target`.
    fn evict_ended(&mut self, target: usize) {
        self.evict_if(target, &self.large_metrics(), |_, _, eviction| eviction == Eviction::Ended);
    }

    /// Removes all series that have ended and that no rule reads.
    #[cfg(test)]
    pub(crate) fn evict_all_ended(&mut self) {
        self.evict_ended(0);
    }

    /// Removes series in the order of their [`Rank`], until [`Store::fixed_bytes`] is at most
    /// `target`. `may_evict` gets each series, with the mildest eviction that may remove it. If live
    /// series were removed, [`Store::recount_refused`] must be called afterwards.
    pub(super) fn evict_if(
        &mut self,
        target: usize,
        large: &LargeMetrics,
        may_evict: impl Fn(&Store, &Series, Eviction) -> bool,
    ) {
        if self.fixed_bytes() <= target {
            return;
        }
        let now = self.stats.snapshots;
        let step_ms = self.tiers[0].step_ms as u64;

        let ranked = self.iter().map(|series| (Rank::of(series, large, now, step_ms), series));
        let candidates = ranked.filter(|(rank, series)| may_evict(self, series, rank.eviction()));
        // Usually only a few series are evicted, so a heap is faster than sorting all of them.
        let mut victims: BinaryHeap<_> =
            candidates.map(|(rank, series)| Reverse((rank, series.id))).collect();

        let mut evicted_live = 0;
        while self.fixed_bytes() > target
            && let Some(Reverse((rank, id))) = victims.pop()
        {
            match rank {
                Rank::LargeLiveUnread(_)
                | Rank::LiveUnread(_)
                | Rank::LargeLiveRead(..)
                | Rank::LiveRead(..)
                | Rank::LivePaging(_) => evicted_live += 1,
                Rank::LargeEndedRead { .. } | Rank::EndedRead { .. } | Rank::EndedPaging { .. } => {
                    self.stats.truncations += 1;
                }
                Rank::LargeEndedUnread { .. } | Rank::EndedUnread { .. } => {}
            }
            self.stats.evicted_chunks += self.remove(id);
        }
        self.stats.refused += evicted_live;

        self.series.prune_ending();
        let is_removed = |id: u32| self.series.get(id).is_none();
        if evicted_live > 0 {
            let ids = self.feed.ids.scalars.iter_mut().chain(&mut self.feed.ids.histograms);
            for id in ids.filter(|id| is_removed(**id)) {
                *id = REFUSED;
            }
        }
        // A recording can also have the ID of an ended series, if the application had the same key.
        self.recordings.refuse(is_removed);
    }

    /// Evicts series to bring [`Store::fixed_bytes`] closer to `target`. Returns `true` if a series
    /// was removed.
    ///
    /// If ended series that no rule reads come first in the order of eviction, only those are
    /// evicted. Otherwise this evicts other series as far as `max_eviction` allows, and delays their
    /// readmission.
    pub(super) fn evict_toward(&mut self, target: usize, max_eviction: Eviction) -> bool {
        let bytes_before = self.fixed_bytes();
        let large = self.large_metrics();
        let spares_small = max_eviction > Eviction::Ended
            && self
                .iter()
                .any(|series| series.purpose == Purpose::Queries && large.contains(series));
        self.evict_if(target, &large, |_, series, eviction| {
            eviction == Eviction::Ended && (!spares_small || large.contains(series))
        });

        // A live series without columns has never changed. Evicting it makes no space for rows,
        // because its table entry remains, so it is spared. It must still go before any live series
        // that rules read.
        let is_candidate = |store: &Store, series: &Series| {
            max_eviction > Eviction::NOT_READ
                || !series.is_live
                || store.tiers.iter().any(|tier| tier.storage.columns(series.id).is_some())
        };
        let is_removable = |series: &Series| {
            let is_outranked = Eviction::UpTo(series.purpose) <= max_eviction
                || (!series.is_live && max_eviction > Eviction::NOT_READ);
            is_outranked && is_candidate(self, series)
        };
        if self.fixed_bytes() == bytes_before
            && bytes_before > target
            && self.iter().any(is_removable)
        {
            self.evict_if(target, &large, |store, series, eviction| {
                eviction <= max_eviction && is_candidate(store, series)
            });
            self.delay_readmission();
        }
        self.fixed_bytes() < bytes_before
    }

    /// Recounts the refused series after an eviction that made space for rows, and keeps them from
    /// taking that space again.
    pub(super) fn delay_readmission(&mut self) {
        self.recount_refused();
        self.admission.reduced_series_limit = Some(self.fixed_bytes());
        self.admission.retry_snapshot = self.stats.snapshots + RETRY_SNAPSHOTS_AFTER_EVICTION;
    }

    /// If ended series use too much memory, removes those that ended earliest, so that churn does
    /// not displace all rows.
    pub(super) fn evict_excess_ended(&mut self) {
        let limit = policy::ENDED.of(self.memory.max_bytes).max(policy::MIN_ENDED_BYTES);
        let slack = policy::ENDED_SLACK.of(limit);
        // Counting visits all series, so wait until enough of them have ended.
        if self.admission.newly_ended_bytes < slack || self.fixed_bytes() <= limit {
            return;
        }
        self.admission.newly_ended_bytes = 0;

        let live_series_bytes = |series: &Series| {
            let columns = self.tiers.iter().filter_map(|tier| tier.storage.columns(series.id));
            // A live series owns its labels only if it is the output of a recording rule. Such
            // labels are not shared.
            let labels = if series.owns_labels { unshared_bytes(&series.key.labels) } else { 0 };
            self.constant_series_bytes() + columns.count() * Columns::BYTES + labels
        };
        let live = self.iter().filter(|series| series.is_live);
        let live_bytes: usize = live.map(live_series_bytes).sum();

        // Ended series can grow by `slack` before the next count, so start that far below the limit,
        // and make space for as much again.
        if self.fixed_bytes() > live_bytes + limit - slack {
            self.evict_ended(live_bytes + limit - 2 * slack);
        }
    }
}
