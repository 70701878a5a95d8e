//! Caches the increase of histograms over recently queried windows.
//!
//! A rule queries a window of the same length repeatedly, each time a second later, and a graph
//! queries many overlapping windows. Nearly all rows of such a window were already summed for the
//! previous window. The total is therefore cached, and only the rows at the window's
//! [edges](super::edges) are read. Unlike a [`SlidingWindow`](super::sliding::SlidingWindow), this
//! works for any histogram and tier, keeps the sum, and needs no lock on the store.

use super::distribution::distribution;
use super::edges::{Edge, Edges};
use crate::column::ALLOCATION_OVERHEAD;
use crate::reading::SeriesData;
use crate::store::tier::{BlockRows, BlockSlice};
use crate::store::view::View;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use tachometer_engine::columns::BucketDelta;
use tachometer_query::Distribution;
use tachometer_support::sync::Mutex;

/// A handle to the cache of one store.
#[derive(Clone, Debug, Default)]
pub(crate) struct WindowCache {
    cache: Arc<Mutex<Cache>>,
    pub(super) max_bytes: usize,
}

#[derive(Debug, Default)]
struct Cache {
    /// Keyed by the series' serial number and the window's length in milliseconds.
    windows: HashMap<(u64, i64), CachedWindow, foldhash::fast::RandomState>,
    bytes: usize,
    /// The end time of the last window whose insertion found the cache full. That insertion evicted
    /// the idle windows, so evicting again for the same end time would free nothing.
    full_at_ms: Option<i64>,
    /// The number of windows that remained after the last eviction.
    len_after_eviction: usize,
}

/// The rows of a window, and their total delta.
#[derive(Debug, Default)]
struct CachedWindow {
    tier: usize,
    /// The numbers of the rows in that tier.
    rows: Range<u64>,
    edges: Edges,
    /// The total delta. Unlike other deltas, it may contain empty buckets.
    increase: BucketDelta,
    /// The end time, in milliseconds.
    to: i64,
}

/// A window that ends more than this many milliseconds before the current one is *idle*.
const MAX_IDLE_MS: i64 = 60_000;

impl WindowCache {
    /// Returns the result of [`SeriesData::histogram_increase`] for the rows later than `after`, up
    /// to and including `to`. `span_ms` is the length of the query's window in milliseconds, and is
    /// part of the cache key.
    pub(crate) fn increase(
        &self,
        data: &SeriesData,
        span_ms: i64,
        after: i64,
        to: i64,
    ) -> Distribution {
        let key = (data.serial, span_ms);
        let cached = self.cache.lock().remove(key);
        let (tier, rows) = data.counted_rows(after, to).unwrap_or_default();
        let cached = cached.filter(|cached| cached.tier == tier);
        let read_all = || (data.histogram_increase(after, to).to_delta(), Edges::default());
        let (increase, edges) =
            cached.and_then(|cached| cached.slide(data, rows.clone())).unwrap_or_else(read_all);

        // Filter out the empty buckets. The loop avoids an `if`, which would often be mispredicted.
        let (mut populated, mut len) = (vec![(0, 0); increase.buckets.len()], 0);
        for &(bucket_index, count) in &increase.buckets {
            populated[len] = (bucket_index, count);
            len += usize::from(count > 0);
        }
        let sum = data.sum_increase(increase.sum, after, to);
        let distribution = distribution(&populated[..len], sum, &data.key.definition);
        let window = CachedWindow { tier, rows, edges, increase, to };
        self.cache.lock().insert(key, window, self.max_bytes);
        distribution
    }

    pub(crate) fn bytes(&self) -> usize {
        self.cache.lock().bytes
    }
}

impl Cache {
    fn remove(&mut self, key: (u64, i64)) -> Option<CachedWindow> {
        let window = self.windows.remove(&key)?;
        self.bytes -= window.bytes();
        Some(window)
    }

    fn insert(&mut self, key: (u64, i64), window: CachedWindow, max_bytes: usize) {
        let window_bytes = window.bytes();
        if self.bytes + window_bytes > max_bytes && self.full_at_ms != Some(window.to) {
            self.evict_idle(window.to);
            self.full_at_ms = Some(window.to);
        } else if self.windows.len() > 2 * self.len_after_eviction {
            // The windows of series that have ended must not pile up until the cache is full.
            self.evict_idle(window.to);
        }
        if self.bytes + window_bytes <= max_bytes {
            self.bytes += window_bytes;
            let replaced = self.windows.insert(key, window);
            self.bytes -= replaced.map_or(0, |replaced| replaced.bytes());
        }
    }

    fn evict_idle(&mut self, now: i64) {
        self.windows.retain(|_, cached| cached.to >= now - MAX_IDLE_MS);
        self.bytes = self.windows.values().map(CachedWindow::bytes).sum();
        self.len_after_eviction = self.windows.len();
        self.windows.shrink_to(2 * self.len_after_eviction);
    }
}

impl CachedWindow {
    fn bytes(&self) -> usize {
        let increase = self.increase.buckets.capacity() * size_of::<(u32, u64)>();
        size_of::<CachedWindow>() + increase + 2 * ALLOCATION_OVERHEAD
    }

    /// Returns the delta and the edges of the window over `rows`. Returns `None` if the window
    /// cannot slide there, or if that would read more than half as many rows as the new window has.
    fn slide(self, data: &SeriesData, rows: Range<u64>) -> Option<(BucketDelta, Edges)> {
        let CachedWindow { rows: old, mut edges, mut increase, .. } = self;
        if 2 * (rows.start.abs_diff(old.start) + rows.end.abs_diff(old.end)) > rows.end - rows.start
        {
            return None;
        }

        let mut new_buckets = Vec::new();
        let apply = |edge: Edge, delta: &BucketDelta| {
            let is_added = edge == Edge::Entering;
            // A linear search is faster than a binary one here, because the list is not in the
            // CPU's cache.
            let mut buckets = increase.buckets.iter_mut().peekable();
            for &(bucket_index, count) in &delta.buckets {
                let count = if is_added { count } else { count.wrapping_neg() };
                while buckets.next_if(|bucket| bucket.0 < bucket_index).is_some() {}
                match buckets.next_if(|bucket| bucket.0 == bucket_index) {
                    Some(bucket) => bucket.1 = bucket.1.wrapping_add(count),
                    None => new_buckets.push((bucket_index, count)),
                }
            }
            let sum = if is_added { delta.sum } else { delta.sum.wrapping_neg() };
            increase.sum = increase.sum.wrapping_add(sum);
        };
        let column = |rows| data.first_block_rows(rows);
        edges.slide(old, rows, data.key.definition.precision, column, apply)?;

        // Merge in the new buckets. Empty buckets are removed only once they exceed a quarter of
        // the list, because most are soon filled again.
        if !new_buckets.is_empty() {
            increase.buckets.reserve_exact(new_buckets.len());
            increase.buckets.append(&mut new_buckets);
            increase.buckets.sort_by_key(|bucket| bucket.0);
            increase.buckets.dedup_by(|later, earlier| {
                let is_same = later.0 == earlier.0;
                if is_same {
                    earlier.1 = earlier.1.wrapping_add(later.1);
                }
                is_same
            });
            let empty = increase.buckets.iter().filter(|bucket| bucket.1 == 0).count();
            if empty > increase.buckets.len() / 4 {
                increase.buckets.retain(|bucket| bucket.1 > 0);
            }
        }
        Some((increase, edges))
    }
}

/// The rows of a query are all in one tier.
impl SeriesData {
    /// The tier and the numbers of the rows that [`SeriesData::histogram_increase`] sums for this
    /// time range, if there are any.
    fn counted_rows(&self, after: i64, to: i64) -> Option<(usize, Range<u64>)> {
        let mut counted: Option<(usize, Range<u64>)> = None;
        for (index, (slice, chunk)) in self.slices().enumerate() {
            let [start, end] = [self.first_counted_row(index, after), slice.end_at(to)]
                .map(|row| slice.first_row + row as u64);
            if chunk.is_some() && start < end {
                counted.get_or_insert((slice.tier, start..end)).1.end = end;
            }
        }
        counted
    }

    /// Returns the part of `rows` that is in the block of its first row, and that block's column.
    fn first_block_rows(&self, rows: Range<u64>) -> Option<(BlockRows, View<'_>)> {
        let end = |slice: &BlockSlice| slice.first_row + slice.times.len() as u64;
        let (slice, chunk) = self.slices().find(|(slice, _)| rows.start < end(slice))?;
        let index = rows.start.checked_sub(slice.first_row)? as u16;
        let rows = rows.start..rows.end.min(end(slice));
        Some((BlockRows { block: slice.block, index, rows }, View::Closed(chunk?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_windows_of_series_that_ended_are_dropped_before_the_cache_is_full() {
        let mut cache = Cache::default();
        // In each second, one series is read for the last time.
        let recent = MAX_IDLE_MS as usize / 1_000 + 1;
        for serial in 0..10_000 {
            let window = CachedWindow { to: 1_000 * serial, ..CachedWindow::default() };
            cache.insert((serial as u64, 60_000), window, usize::MAX);
            assert!(cache.windows.len() <= 2 * recent, "{} windows", cache.windows.len());
        }
        assert!((9_940..10_000).all(|serial| cache.windows.contains_key(&(serial, 60_000))));
        assert_eq!(cache.bytes, cache.windows.values().map(CachedWindow::bytes).sum::<usize>());
    }
}
