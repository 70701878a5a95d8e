//! The in-memory store of all series. See the [data model](crate#data-model).
//!
//! Values arrive in three ways: as the snapshots of an engine ([`feed`]), as single values between
//! snapshots ([`recordings`]), and as earlier rows ([`loading`]).
//!
//! The store does not know who reads it, or where else its rows are written. Readers get shared
//! references to its series and tiers. They can give series [`priority`], and follow the list of
//! [changes](SeriesTable::changes). Each new row is also passed to a [`sink`], if there is one.

mod admission;
pub(crate) mod columns;
pub(crate) mod compaction;
mod compression;
mod constant;
pub(crate) mod feed;
mod index;
mod labels;
pub(crate) mod large;
mod layouts;
pub(crate) mod loading;
#[cfg(feature = "promql")]
pub(crate) mod losses;
mod memory;
pub(crate) mod policy;
pub(crate) mod priority;
pub(crate) mod recordings;
mod rows;
pub(crate) mod series;
pub(crate) mod sink;
pub(crate) mod slowest;
pub(crate) mod staged;
pub(crate) mod storage;
pub(crate) mod table;
pub(crate) mod tier;
pub(crate) mod timeline;
pub(crate) mod view;

use admission::Admission;
use feed::Feed;
use memory::Memory;
use priority::Priorities;
use recordings::Recordings;
use series::Series;
use sink::RowSink;
use table::SeriesTable;
use tachometer_engine::columns::BucketDelta;
use tier::{BlockSlice, Tier};
use timeline::Timeline;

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

#[derive(Debug, Default)]
pub(crate) struct Store {
    /// The series and their current values.
    series: SeriesTable,
    /// Their rows, finest tier first.
    tiers: Vec<Tier>,
    timeline: Timeline,
    feed: Feed,
    recordings: Recordings,
    priorities: Priorities,
    admission: Admission,
    memory: Memory,
    sink: Option<Box<dyn RowSink>>,
    stats: StoreStats,
    /// A scratch buffer, kept to reuse its allocation.
    delta: BucketDelta,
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
        Store { tiers, timeline, memory: Memory::new(max_bytes), ..Store::default() }
    }

    pub(crate) fn series(&self) -> &SeriesTable {
        &self.series
    }

    /// The tiers, finest first.
    pub(crate) fn tiers(&self) -> &[Tier] {
        &self.tiers
    }

    pub(crate) fn timeline(&self) -> &Timeline {
        &self.timeline
    }

    pub(crate) fn priorities(&self) -> &Priorities {
        &self.priorities
    }

    pub(crate) fn priorities_mut(&mut self) -> &mut Priorities {
        &mut self.priorities
    }

    pub(crate) fn stats(&self) -> StoreStats {
        self.stats
    }

    pub(crate) fn has_sink(&self) -> bool {
        self.sink.is_some()
    }

    /// See [`RowSink::kept_tiers`]. It is 0 without a sink.
    pub(crate) fn kept_tiers(&self) -> usize {
        self.sink.as_ref().map_or(0, |sink| sink.kept_tiers())
    }

    /// Passes all rows from now on to `sink`.
    pub(crate) fn set_sink(&mut self, sink: Box<dyn RowSink>) {
        self.sink = Some(sink);
    }

    /// Takes over the sink of `other`, whose series have different IDs and values.
    pub(crate) fn take_sink_from(&mut self, other: &mut Store) {
        self.sink = other.sink.take();
        if let Some(sink) = &mut self.sink {
            sink.forget_all();
        }
    }

    /// Lets this store's sink continue after that of `other`, which has had the same snapshots up to
    /// now, or more of them.
    pub(crate) fn take_over_from(&mut self, other: &mut Store) {
        for tier in 1..other.kept_tiers() {
            // The next row of a tier holds the changes since its last one. If the stores differ in
            // that row, give both a row for the last snapshot.
            if self.tiers[tier].newest_time() != other.tiers[tier].newest_time() {
                for store in [&mut *self, &mut *other] {
                    if let Some(now) = store.timeline.last() {
                        store.pass_unstored_values(tier..tier + 1, now);
                    }
                }
            }
        }
        if let Some(sink) = &mut self.sink {
            sink.take_over();
        }
        self.enforce_memory_limit();
    }

    /// Gives the sink the row that each coarser tier lacks for its unfinished step.
    pub(crate) fn finish_steps(&mut self) {
        if let Some(last) = self.tiers[0].newest_time() {
            self.pass_unstored_values(1..self.tiers.len(), last);
        }
    }

    /// The sequence number of the last snapshot that all tiers have stored.
    fn last_common_snapshot(&self) -> u64 {
        self.tiers.iter().map(|tier| tier.last_snapshot).min().unwrap_or_default()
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

    #[inline]
    pub(crate) fn get(&self, id: u32) -> Option<&Series> {
        self.series.get(id)
    }

    /// Iterates over all series, including those that have ended.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Series> {
        self.series.iter()
    }
}
