//! Decides which series to store when they do not all fit.
//!
//! Series, excluding their rows, may use two thirds of the memory limit. Ended series are evicted
//! first, followed by live series that no rule reads. A series that does not fit is refused, and is
//! admitted later if there is capacity again. The series of alerts have an additional reserve.

use crate::column::Origin;
#[cfg(feature = "promql")]
use crate::promql::rule_inputs::RuleInputs;
use crate::store::columns::Columns;
use crate::store::index::Index;
use crate::store::labels::unshared_bytes;
use crate::store::series::{Key, Series};
use crate::store::storage::{SeriesStorage, ValueType};
use crate::store::{REFUSED, Store};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use tachometer_engine::Definition;
use tachometer_engine::columns::Identity;
use tachometer_engine::external::SCRAPE_TIME;
use tachometer_engine::naming::Labels;

/// The number of snapshots between attempts to admit refused series.
const RETRY_SNAPSHOTS: u64 = 60;
/// Ended series may take a quarter of the memory limit, or this many bytes if that is more.
const MIN_ENDED_BYTES: usize = 1 << 20;
/// The reserve for alerts is the memory limit divided by this number.
///
/// Series may use two thirds of the limit, plus this reserve. That sum must stay below three
/// quarters of the limit, because beyond that point series are evicted to leave space for rows.
const ALERT_RESERVE_DIVISOR: usize = 16;
/// The tables that are indexed by ID grow by their length divided by this number.
const GROWTH_DIVISOR: usize = 32;

fn is_alert(definition: &Definition) -> bool {
    matches!(definition.name.as_str(), "ALERTS" | "ALERTS_FOR_STATE")
}

#[derive(Debug, Default)]
pub(crate) struct Admission {
    #[cfg(feature = "promql")]
    pub(crate) rule_inputs: RuleInputs,
    /// The number of series in the engine's layout (its list of series) that are not stored for
    /// lack of capacity.
    pub(crate) refused: usize,
    /// Whether rules read any of the refused series.
    pub(crate) refuses_rule_inputs: bool,
    /// The number of series that were ever inserted.
    pub(crate) inserted: u64,
    /// The IDs of the series that were inserted or removed, or that started or ended.
    #[cfg(feature = "promql")]
    pub(crate) changes: tachometer_query::bound::ChangeLog,
    /// An upper bound on the memory of the series that have ended since
    /// [`Store::evict_excess_ended`] last counted them.
    newly_ended_bytes: usize,
    /// A reduced memory limit for series that no rule reads, set after some were evicted to make
    /// space for rows.
    reduced_series_limit: Option<usize>,
    /// The earliest snapshot at which refused series are tried again.
    retry_snapshot: u64,
}

/// Which series an eviction may remove. Each variant also includes the series of the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Eviction {
    /// Series that ended so long ago that no rule reads them.
    Ended,
    /// Live series that no rule reads, and then ended series that rules still read.
    NotReadByRules,
    /// Any series.
    All,
}

impl Store {
    /// The series whose metric name satisfies `accepts`.
    pub(crate) fn series_named(
        &self,
        accepts: impl Fn(&str) -> bool,
    ) -> impl Iterator<Item = &Series> {
        // The series of one metric share its definition, and most of them are adjacent. `accepts`
        // is therefore called only when the definition differs from that of the previous series.
        let mut last = std::ptr::null();
        let mut is_accepted = false;
        self.iter().filter(move |series| {
            let definition = &series.key.definition;
            if last != Arc::as_ptr(definition) {
                last = Arc::as_ptr(definition);
                is_accepted = accepts(&definition.name);
            }
            is_accepted
        })
    }

    /// Returns how far back rules read a series, in milliseconds, or 0 if it has no priority.
    /// Self-monitoring metrics and alerts get at least 1, and thus priority, because they explain
    /// missing data and incidents.
    #[cfg_attr(not(feature = "promql"), allow(unused_variables, clippy::let_and_return))]
    pub(crate) fn lookback_ms(&self, definition: &Definition, labels: &Labels) -> u32 {
        let lookback_ms =
            u32::from(definition.name.starts_with("tachometer_") || is_alert(definition));
        #[cfg(feature = "promql")]
        let lookback_ms =
            lookback_ms.max(self.admission.rule_inputs.lookback_ms(definition, labels));
        lookback_ms
    }

    /// The longest range in milliseconds that rules read from the finest tier, or `None` if there
    /// are no rules.
    pub(crate) fn longest_rule_lookback_ms(&self) -> Option<i64> {
        #[cfg(feature = "promql")]
        return self.admission.rule_inputs.longest_lookback_ms(self.tiers[0].span_ms);
        #[cfg(not(feature = "promql"))]
        None
    }

    /// The memory of a series whose value has never changed, excluding its labels, in bytes.
    pub(crate) fn constant_series_bytes(&self) -> usize {
        // The `u32` is the series' state in the tier's `Staged`.
        let per_tier = size_of::<SeriesStorage>() + size_of::<u32>();
        let value = size_of::<u64>() + size_of::<ValueType>();
        let tables = size_of::<Option<Series>>() + value + self.tiers.len() * per_tier;
        // The final `+ 1` covers the series' bit in each tier's set of changed series.
        tables + tables.div_ceil(GROWTH_DIVISOR) + Index::BYTES + 1
    }

    /// The most that a series with this key can add to [`Store::fixed_bytes`].
    pub(crate) fn max_series_bytes(&self, key: &Key) -> usize {
        self.constant_series_bytes()
            + self.tiers.len() * Columns::BYTES
            + unshared_bytes(&key.labels)
    }

    /// The memory of all series without their rows, in bytes.
    pub(crate) fn fixed_bytes(&self) -> usize {
        let columns: usize = self.tiers.iter().map(|tier| tier.storage.with_columns).sum();
        self.by_key.len() * self.constant_series_bytes()
            + columns * Columns::BYTES
            + self.owned_labels.bytes()
    }

    /// The memory of the table entries of removed series, which are kept for new series until the
    /// tables are [compacted](super::compaction).
    ///
    /// If the memory limit was lowered after the tables grew, the result is capped at two thirds of
    /// the limit, so that the history can still store something.
    pub(crate) fn vacant_bytes(&self) -> usize {
        (self.free_ids.len() * self.constant_series_bytes()).min(self.max_bytes / 3 * 2)
    }

    /// The part of the memory limit that the current series and their rows can use.
    fn usable_bytes(&self) -> usize {
        self.max_bytes - self.vacant_bytes()
    }

    /// If the series leave less than a quarter of the usable memory for rows, returns the
    /// [`Store::fixed_bytes`] to which they must be reduced. Admitted series can come to use this
    /// much because a series grows when its value first changes, and because the limit can shrink
    /// with the process's memory budget.
    pub(crate) fn eviction_target(&self) -> Option<usize> {
        let usable = self.usable_bytes();
        (self.fixed_bytes() > usable / 4 * 3).then_some(usable / 3 * 2)
    }

    /// The limit of [`Store::fixed_bytes`] for admitting a series.
    pub(crate) fn series_limit(&self, is_read_by_rules: bool) -> usize {
        let limit = self.max_bytes / 3 * 2;
        match self.admission.reduced_series_limit {
            Some(reduced) if !is_read_by_rules => reduced.min(limit),
            _ => limit,
        }
    }

    /// Returns the extra bytes that are allowed when a series of this metric is admitted. Only
    /// alerts get any, so that a full history still records them.
    pub(crate) fn alert_reserve_bytes(&self, definition: &Definition) -> usize {
        if is_alert(definition) { self.max_bytes / ALERT_RESERVE_DIVISOR } else { 0 }
    }

    /// The number of current series that are not stored.
    pub(crate) fn refused_count(&self) -> usize {
        #[cfg(feature = "promql")]
        return self.admission.refused + self.recorded.refused;
        #[cfg(not(feature = "promql"))]
        self.admission.refused
    }

    /// Returns whether the refused series of the layout should be tried again, because rules have
    /// changed or there is capacity. Also applies the rule changes, schedules the next attempt, and
    /// marks the refused output of recording rules for a retry.
    pub(crate) fn should_readmit(&mut self) -> bool {
        #[cfg(feature = "promql")]
        let rules_changed = self.apply_rule_changes();
        #[cfg(not(feature = "promql"))]
        let rules_changed = false;
        if self.refused_count() == 0 {
            self.admission.reduced_series_limit = None;
            return false;
        }

        let is_due = self.stats.snapshots >= self.admission.retry_snapshot;
        if is_due {
            self.admission.retry_snapshot = self.stats.snapshots + RETRY_SNAPSHOTS;
            let (used, usable) = (self.bytes() - self.vacant_bytes(), self.usable_bytes());
            // If less than half of the memory is in use, allow series another eighth of the limit.
            if self.admission.reduced_series_limit.is_some() && used < usable / 2 {
                self.admission.reduced_series_limit = Some(self.fixed_bytes() + self.max_bytes / 8);
            }
        }

        // A retry is worthwhile only if more than 1/64 of the memory limit is free for series.
        let has_capacity =
            is_due && self.fixed_bytes() + self.max_bytes / 64 < self.series_limit(false);
        #[cfg(feature = "promql")]
        if rules_changed || has_capacity {
            self.recorded.should_retry_refused = true;
        }
        (rules_changed || has_capacity) && self.admission.refused > 0
    }

    /// Reserves capacity for `count` series in an empty store, because growing its index later
    /// would hash all labels again.
    pub(crate) fn reserve_index(&mut self, count: usize) {
        if self.by_key.len() == 0 {
            let max_count = self.series_limit(false) / self.constant_series_bytes();
            self.by_key.reserve(count.min(max_count), &self.series);
        }
    }

    /// Adds a series that is not in the engine's layout, such as the output of a recording rule.
    /// Returns its ID, or [`REFUSED`] if it does not fit.
    pub(crate) fn admit(&mut self, key: Key, origin: Origin) -> u32 {
        let cost = self.max_series_bytes(&key);
        let limit = self.series_limit(is_alert(&key.definition))
            + self.alert_reserve_bytes(&key.definition);
        if self.fixed_bytes() + self.definition_bytes + cost > limit {
            self.stats.refused += 1;
            return REFUSED;
        }
        let id = self.insert(key, Identity::NONE, origin);
        self.set_owns_labels(id, true);
        id
    }

    /// Adds a series and returns its ID.
    pub(crate) fn insert(&mut self, key: Key, identity: Identity, origin: Origin) -> u32 {
        let id = self.free_ids.pop().unwrap_or_else(|| {
            if self.series.len() == self.series.capacity() {
                self.series.reserve_exact(1 + self.series.len() / GROWTH_DIVISOR);
                self.grow_tables(self.series.capacity());
            }
            self.series.push(None);
            (self.series.len() - 1) as u32
        });

        self.has_scrapes |= key.definition.name == SCRAPE_TIME;
        self.admission.inserted += 1;
        let series = Series {
            id,
            serial: self.admission.inserted,
            lookback_ms: self.lookback_ms(&key.definition, &key.labels),
            value_type: ValueType::of(key.definition.kind),
            key,
            identity,
            owns_labels: false,
            starts_at_zero: true,
            has_resumed: false,
            #[cfg(feature = "promql")]
            clock: crate::promql::scrapes::ClockId::UNKNOWN,
            in_layout: false,
            is_live: false,
            last_seen: 0,
            histogram: None,
            snapshot_index: 0,
        };

        self.by_key.insert(&series, &self.series);
        for tier in &mut self.tiers {
            tier.storage.restart(id, origin);
        }
        self.values[id as usize] = 0;
        self.value_types[id as usize] = series.value_type;
        self.series[id as usize] = Some(series);
        self.notify_queries(id);
        id
    }

    /// Notifies queries that a series was inserted or removed, or that it started or ended.
    pub(crate) fn notify_queries(&mut self, id: u32) {
        #[cfg(feature = "promql")]
        self.admission.changes.push(id, self.series.len());
        #[cfg(not(feature = "promql"))]
        let _ = id;
    }

    /// Grows the tables that are indexed by ID, apart from `self.series`, to `series` entries.
    pub(super) fn grow_tables(&mut self, series: usize) {
        self.values.reserve_exact(series - self.values.len());
        self.values.resize(series, 0);
        self.value_types.reserve_exact(series - self.value_types.len());
        self.value_types.resize(series, ValueType::Integer);
        for tier in &mut self.tiers {
            tier.storage.grow(series);
            tier.staged.grow(series);
            tier.changed.grow(series);
        }
    }

    /// Sets whether a series' labels count toward the history's memory. They do not count while the
    /// series is in the engine's layout, because the engine keeps them allocated anyway.
    pub(crate) fn set_owns_labels(&mut self, id: u32, owns_labels: bool) {
        let series = self.series[id as usize].as_mut();
        if let Some(series) = series.filter(|series| series.owns_labels != owns_labels) {
            series.owns_labels = owns_labels;
            if owns_labels {
                self.owned_labels.add(&series.key.labels);
            } else {
                self.owned_labels.remove(&series.key.labels);
            }
        }
    }

    /// Counts the memory of a series that is no longer live, for [`Store::evict_excess_ended`].
    pub(crate) fn add_ended_bytes(&mut self, id: u32) {
        let bytes = self.get(id).map_or(0, |series| self.max_series_bytes(&series.key));
        self.admission.newly_ended_bytes = self.admission.newly_ended_bytes.saturating_add(bytes);
    }

    /// Removes a series with all of its rows, and returns the number of its chunks.
    pub(crate) fn remove(&mut self, id: u32) -> u64 {
        self.set_owns_labels(id, false);
        let Some(series) = self.series[id as usize].take() else { return 0 };
        let mut chunks = 0;
        for index in 0..self.tiers.len() {
            let tier = &mut self.tiers[index];
            tier.staged.release(id);
            tier.staged.set_active(id, false);
            chunks += tier.storage.remove(id);
            self.end_in_tier(index, id);
        }
        self.by_key.remove(&series);
        self.free_ids.push(id);
        self.notify_queries(id);
        if let Some(log) = &mut self.log {
            log.forget(id);
        }
        chunks
    }

    /// Removes series, as far as `max_eviction` allows, until [`Store::fixed_bytes`] is at most
    /// `target`. If live series were removed, [`Store::recount_refused`] must be called afterwards.
    pub(crate) fn evict(&mut self, target: usize, max_eviction: Eviction) {
        self.evict_if(target, max_eviction, |_, _| true);
    }

    /// Like [`Store::evict`], but considers only the series that satisfy `is_candidate`.
    fn evict_if(
        &mut self,
        target: usize,
        max_eviction: Eviction,
        is_candidate: impl Fn(&Store, &Series) -> bool,
    ) {
        if self.fixed_bytes() <= target {
            return;
        }
        let now = self.stats.snapshots;
        let step_ms = self.tiers[0].step_ms as u64;

        // Series with lower ranks are evicted first. A rank is the `Eviction` that covers the
        // series, then 0 or 1 to put live series before ended ones, and then a tiebreaker.
        let rank = |series: &Series| {
            let is_still_read =
                now.saturating_sub(series.last_seen) * step_ms < u64::from(series.lookback_ms);
            // Among live series, histograms go first, because they have the largest rows. Then the
            // newest series go first, which keeps older metrics complete.
            let live_order = (!series.key.is_histogram(), u64::MAX - series.serial);
            match (series.is_live, series.lookback_ms) {
                (false, _) if !is_still_read => (Eviction::Ended, 0, (false, series.last_seen)),
                (true, 0) => (Eviction::NotReadByRules, 0, live_order),
                (false, _) => (Eviction::NotReadByRules, 1, (false, series.last_seen)),
                (true, _) => (Eviction::All, 0, live_order),
            }
        };
        let candidates = self.iter().filter(|series| is_candidate(self, series));
        let ranked = candidates.map(|series| (rank(series), series.id));
        // Usually only a few series are evicted, so a heap is faster than sorting all of them.
        let mut victims: BinaryHeap<_> =
            ranked.filter(|(rank, _)| rank.0 <= max_eviction).map(Reverse).collect();

        let mut evicted_live = 0;
        while self.fixed_bytes() > target
            && let Some(Reverse(((eviction, ..), id))) = victims.pop()
        {
            if self.get(id).is_some_and(|series| series.is_live) {
                evicted_live += 1;
            } else if eviction != Eviction::Ended {
                self.stats.truncations += 1;
            }
            self.stats.evicted_chunks += self.remove(id);
        }
        self.stats.refused += evicted_live;

        let is_removed = |id: u32| self.series.get(id as usize).is_none_or(Option::is_none);
        self.ending.retain(|&id| !is_removed(id));
        if evicted_live > 0 {
            let ids = self.ids.scalars.iter_mut().chain(&mut self.ids.histograms);
            for id in ids.filter(|id| is_removed(**id)) {
                *id = REFUSED;
            }
            #[cfg(feature = "promql")]
            self.recorded.refuse(is_removed);
        }
    }

    /// Evicts series to bring [`Store::fixed_bytes`] closer to `target`. Returns `true` if a series
    /// was removed.
    ///
    /// If there are ended series that no rule reads, only those are evicted. Otherwise this evicts
    /// other series as far as `max_eviction` allows, recounts the refused series and delays their
    /// readmission.
    pub(crate) fn evict_toward(&mut self, target: usize, max_eviction: Eviction) -> bool {
        let bytes_before = self.fixed_bytes();
        self.evict(target, Eviction::Ended);

        // A live series without columns has never changed. Evicting it makes no space for rows,
        // because its table entry remains, so it is spared. `Eviction::All` is the exception: such
        // a series must then go before the live series that rules read.
        let is_candidate = |store: &Store, series: &Series| {
            max_eviction == Eviction::All
                || !series.is_live
                || store.tiers.iter().any(|tier| tier.storage.columns(series.id).is_some())
        };
        let is_removable = |series: &Series| match max_eviction {
            Eviction::Ended => false,
            Eviction::NotReadByRules => series.lookback_ms == 0 && is_candidate(self, series),
            Eviction::All => true,
        };

        if self.fixed_bytes() == bytes_before
            && bytes_before > target
            && self.iter().any(is_removable)
        {
            self.evict_if(target, max_eviction, is_candidate);
            self.recount_refused();
            self.admission.reduced_series_limit = Some(self.fixed_bytes());
            // Wait much longer than usual, so that series are not evicted and readmitted in turn.
            self.admission.retry_snapshot = self.stats.snapshots + 10 * RETRY_SNAPSHOTS;
        }
        self.fixed_bytes() < bytes_before
    }

    /// If ended series use too much memory, removes those that ended earliest, so that churn does
    /// not displace all rows.
    pub(crate) fn evict_excess_ended(&mut self) {
        let limit = (self.max_bytes / 4).max(MIN_ENDED_BYTES);
        // Counting visits all series, so wait until enough of them have ended.
        if self.admission.newly_ended_bytes < limit / 16 || self.fixed_bytes() <= limit {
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

        // Ended series can grow by `limit / 16` bytes before the next count, so start evicting at
        // 15/16 of the limit. Evicting down to 7/8 leaves some slack.
        if self.fixed_bytes() > live_bytes + limit / 16 * 15 {
            self.evict(live_bytes + limit / 8 * 7, Eviction::Ended);
        }
    }
}
