//! Makes large metrics give way first, so that a label without bounds does not evict the history of
//! other metrics.
//!
//! A metric is large if the store has more than [`LARGE_FAMILY_SERIES`] of its series. While such
//! metrics take more than [`policy::LARGE`] of a full store, only they lose their oldest blocks.
//! They keep their series and the recent rows that rules read, so no sum lacks a part.

use crate::store::columns::Columns;
use crate::store::series::Series;
use crate::store::tier::Tier;
use crate::store::{MIN_RETENTION_MS, Store, policy};
use foldhash::fast::RandomState;
use std::collections::{HashMap, HashSet};
use tachometer_engine::limits::LARGE_FAMILY_SERIES;

/// The names of the large metrics of a store.
#[derive(Debug, Default)]
pub(super) struct LargeMetrics(HashSet<String, RandomState>);

impl LargeMetrics {
    pub(super) fn contains(&self, series: &Series) -> bool {
        self.0.contains(&series.key.definition.name)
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
        if self.series.len() <= LARGE_FAMILY_SERIES {
            return LargeMetrics::default();
        }
        let mut counts = HashMap::<&str, usize, RandomState>::default();
        for series in self.iter() {
            *counts.entry(&series.key.definition.name).or_default() += 1;
        }
        let large = counts.into_iter().filter(|(_, count)| *count > LARGE_FAMILY_SERIES);
        LargeMetrics(large.map(|(name, _)| name.to_owned()).collect())
    }

    /// Set if the metric `name` has lost rows that other metrics still have. From this stored time
    /// on, it has all of them.
    pub(crate) fn shortened_before_ms(&self, name: &str) -> Option<i64> {
        // A tier is read only for the time that no finer one covers.
        let mut finer_oldest_ms = i64::MAX;
        for tier in &self.tiers {
            let block = tier.first_block_of(name);
            if block > tier.first_block {
                let start_ms = tier.block_start(block).or(tier.newest_time())?;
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

    /// Drops the oldest blocks of the large metrics until the store fits, they are within their
    /// share, or only their recent rows are left.
    pub(super) fn shorten_large_metrics(&mut self, now: i64) {
        let large = self.large_metrics();
        if large.0.is_empty() {
            return;
        }
        let all = || self.iter().filter(|series| large.contains(series));
        let ids = Vec::from_iter(all().map(|series| series.id));
        let lookback_ms = all().map(|series| i64::from(series.lookback_ms)).max();
        let lookback_ms = lookback_ms.min(self.longest_rule_lookback_ms()).unwrap_or(0);

        let truncations_before = self.stats.truncations;
        while self.bytes() > self.max_bytes()
            && self.bytes_of(&ids) > policy::LARGE.of(self.max_bytes())
            && let Some((tier, block)) = self.oldest_block_of(&large, now, lookback_ms)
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
