//! Makes large metrics give way first, so that a label without bounds does not evict the history of
//! other metrics.
//!
//! A metric is large if it has more than [`LARGE_FAMILY_SERIES`] series, whether they are stored or
//! refused. It gives way in three ways:
//!
//! - While large metrics take more than [`policy::LARGE`] of a full store, only they lose their
//!   oldest blocks. They keep their series and the recent rows that rules read, so no sum lacks a
//!   part.
//! - If that is not enough, they lose the series that no page reads.
//! - A new series of a small metric displaces theirs, and only those that pages read displace a small
//!   metric's.

use crate::store::columns::Columns;
use crate::store::policy::Eviction;
use crate::store::priority::Purpose;
use crate::store::series::{Key, Series};
use crate::store::tier::Tier;
use crate::store::{MIN_RETENTION_MS, Store, policy};
use foldhash::fast::RandomState;
use std::collections::{HashMap, HashSet};
use tachometer_engine::limits::LARGE_FAMILY_SERIES;

/// The names of the large metrics of a store.
#[derive(Debug, Default)]
pub(crate) struct LargeMetrics(HashSet<String, RandomState>);

impl LargeMetrics {
    /// Adds up `counts`, which are numbers of series with the name of their metric.
    pub(crate) fn of<'a>(counts: impl Iterator<Item = (&'a str, usize)>) -> LargeMetrics {
        let mut totals = HashMap::<&str, usize, RandomState>::default();
        for (name, count) in counts {
            *totals.entry(name).or_default() += count;
        }
        let large = totals.into_iter().filter(|(_, count)| *count > LARGE_FAMILY_SERIES);
        LargeMetrics(large.map(|(name, _)| name.to_owned()).collect())
    }

    pub(crate) fn union(mut self, other: LargeMetrics) -> LargeMetrics {
        self.0.extend(other.0);
        self
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.0.contains(name)
    }

    pub(crate) fn contains(&self, series: &Series) -> bool {
        self.has_name(&series.key.definition.name)
    }
}

impl Tier {
    /// The oldest block in which the metric `name` has rows.
    #[inline]
    fn first_block_of(&self, name: &str) -> u32 {
        self.shortened.get(name).map_or(self.first_block, |&block| block.max(self.first_block))
    }

    /// Whether the metric of `series` has lost its rows in `block`. Readers must ask, because a
    /// constant series has no columns that could be dropped.
    #[inline]
    pub(crate) fn has_dropped(&self, series: &Series, block: u32) -> bool {
        block < self.first_block_of(&series.key.definition.name)
    }
}

impl Store {
    pub(super) fn large_metrics(&self) -> LargeMetrics {
        self.large_metrics_with(std::iter::empty())
    }

    /// The metrics that are large if each of `names` gets one more series.
    fn large_metrics_with<'a>(&'a self, names: impl Iterator<Item = &'a str>) -> LargeMetrics {
        let families = self.feed.layout.families.iter();
        let in_layout = families.map(|family| (&*family.definition.name, family.series.len()));
        let others = self.iter().filter(|series| !series.in_layout);
        let others = others.map(|series| &*series.key.definition.name).chain(names);
        LargeMetrics::of(in_layout.chain(others.map(|name| (name, 1))))
    }

    /// Evicts series of large metrics that no page reads, as far as the small metrics among `keys`
    /// need their space.
    pub(super) fn displace_large_metrics(&mut self, keys: &[&Key], max_bytes: usize) {
        let limit = self.series_limit(false).saturating_sub(self.series.definition_bytes);
        let cost = |key: &&Key| self.max_series_bytes(key);
        if self.fixed_bytes() + keys.iter().map(cost).sum::<usize>() <= limit {
            return;
        }
        let large = self.large_metrics_with(keys.iter().map(|key| &*key.definition.name));
        let small = keys.iter().filter(|key| !large.has_name(&key.definition.name));
        let needed = small.map(cost).sum::<usize>().min(max_bytes);
        if needed > 0 && self.evict_large(limit.saturating_sub(needed), &large) {
            self.recount_refused();
        }
    }

    /// Evicts series of `large` that no page reads, until [`Store::fixed_bytes`] is at most
    /// `target`. Returns `true` if there were any.
    fn evict_large(&mut self, target: usize, large: &LargeMetrics) -> bool {
        let len_before = self.series.len();
        self.evict_if(target, large, |_, series, eviction| {
            (series.purpose < Purpose::Pages || eviction == Eviction::Ended)
                && large.contains(series)
        });
        self.series.len() < len_before
    }

    /// Set if the metric `name` has lost rows that other metrics still have. From this stored time
    /// on, it has all of them.
    pub(crate) fn shortened_before_ms(&self, name: &str) -> Option<i64> {
        // A tier is read only for the time that no finer one covers.
        let mut finer_oldest_ms = i64::MAX;
        for tier in &self.tiers {
            let block = tier.first_block_of(name);
            let dropped = (block > tier.first_block).then_some(block);
            let kept_ms = dropped.and_then(|block| tier.block_start(block).or(tier.newest_time()));
            let loaded_ms = tier.loaded_from_ms.get(name).copied();
            let loaded_ms = loaded_ms.filter(|time| Some(*time) > tier.oldest_time());
            if let Some(start_ms) = kept_ms.max(loaded_ms) {
                return Some(start_ms.min(finer_oldest_ms));
            }
            finer_oldest_ms = finer_oldest_ms.min(tier.oldest_time().unwrap_or(i64::MAX));
        }
        None
    }

    /// Whether any metric has lost rows that others still have.
    pub(crate) fn has_shortened_metrics(&self) -> bool {
        self.tiers.iter().any(|tier| tier.shortened.values().any(|&block| block > tier.first_block))
    }

    /// Takes rows and then series from the large metrics, until the store fits or they are within
    /// their share.
    pub(super) fn shrink_large_metrics(&mut self, now: i64) {
        let large = self.large_metrics();
        if large.is_empty() {
            return;
        }
        self.shorten(&large, now);
        while self.evict_large_excess(&large) {}
    }

    /// Takes one step of eviction from the metrics `large`, if they exceed their share of a full
    /// store. Returns `true` if it removed any.
    pub(super) fn evict_large_excess(&mut self, large: &LargeMetrics) -> bool {
        // A store that is being loaded has no layout, and its series must keep their IDs.
        let has_evicted = !self.feed.layout.families.is_empty()
            && self.should_shrink(&self.ids_of(large))
            && self.evict_large(self.next_eviction_target(), large);
        if has_evicted {
            self.delay_readmission();
            self.compact();
        }
        has_evicted
    }

    fn ids_of(&self, large: &LargeMetrics) -> Vec<u32> {
        self.iter().filter(|series| large.contains(series)).map(|series| series.id).collect()
    }

    /// Whether the store is too full, and the series `ids` exceed the share of large metrics.
    fn should_shrink(&self, ids: &[u32]) -> bool {
        self.bytes() > self.max_bytes() && self.bytes_of(ids) > policy::LARGE.of(self.max_bytes())
    }

    /// Drops the oldest blocks of the large metrics, at most until only their recent rows are left.
    fn shorten(&mut self, large: &LargeMetrics, now: i64) {
        let ids = self.ids_of(large);
        let all = ids.iter().filter_map(|&id| self.get(id));
        let lookback_ms = all.map(|series| i64::from(series.lookback_ms)).max();
        let lookback_ms = lookback_ms.min(self.longest_rule_lookback_ms()).unwrap_or(0);

        let truncations_before = self.stats.truncations;
        while self.should_shrink(&ids)
            && let Some((tier, block)) = self.oldest_block_of(large, now, lookback_ms)
        {
            for &id in &ids {
                self.stats.evicted_chunks += self.drop_chunks_before(tier, id, block + 1);
            }
            let Tier { shortened, first_block, .. } = &mut self.tiers[tier];
            shortened.retain(|_, first| *first > *first_block);
            for name in &large.0 {
                let first = shortened.entry(name.clone()).or_default();
                *first = (block + 1).max(*first);
            }
            self.stats.truncations += 1;
        }
        if self.stats.truncations > truncations_before {
            self.remove_expired_series();
        }
    }

    /// Returns the tier and the number of the next block that the large metrics can spare, starting
    /// with the coarsest tier. Rules read them for `lookback_ms` in the finest tier.
    fn oldest_block_of(
        &self,
        large: &LargeMetrics,
        now: i64,
        lookback_ms: i64,
    ) -> Option<(usize, u32)> {
        self.tiers.iter().enumerate().rev().find_map(|(index, tier)| {
            // A query that exceeds the finer tier reads only this one, and must not get less.
            let spared_ms = index.checked_sub(1).map_or(lookback_ms, |it| self.tiers[it].span_ms);
            let (first_spared, _) = tier.block_from(now - spared_ms.max(MIN_RETENTION_MS));
            let oldest = large.0.iter().map(|name| tier.first_block_of(name)).min()?;
            (oldest < first_spared).then_some((index, oldest))
        })
    }

    /// The memory of these series and their columns, in bytes.
    fn bytes_of(&self, ids: &[u32]) -> usize {
        let in_tier = |tier: &Tier| -> usize {
            let columns = ids.iter().filter_map(|&id| tier.storage.columns(id));
            columns.map(|columns| Columns::BYTES + columns.bytes(tier.storage.is_coarse)).sum()
        };
        ids.len() * self.constant_series_bytes() + self.tiers.iter().map(in_tier).sum::<usize>()
    }
}
