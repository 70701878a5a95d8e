//! The increase of an HDR histogram in a window that moves forward.
//!
//! A bound selection keeps the counts of the buckets' [parts](super::parts) between evaluations, in
//! blocks that the query reads in place. The rows at the window's [edges](super::edges) are read in
//! place too.

use super::edges::{Edge, Edges};
use super::parts::PartLayout;
use super::window_reader::WindowReader;
use crate::column::ALLOCATION_OVERHEAD;
use crate::reading::{Rows, SeriesData};
use crate::store::Store;
use crate::store::series::Series;
use std::ops::Range;
use std::sync::Arc;
use tachometer_engine::Kind;
use tachometer_engine::columns::{BucketDelta, prefetch};
use tachometer_query::bound::{BucketBlock, BucketIncreases};

/// The most blocks of one window. At the default precision, this is enough for all buckets between
/// observations that differ by a factor of 2³².
const MAX_BLOCKS: usize = 256;

/// The window of one histogram, in the finest tier.
#[derive(Clone, Debug, Default)]
pub(super) struct SlidingWindow {
    /// The numbers of the tier's rows that are in the window and contain the series. Empty before
    /// the first read.
    rows: Range<u64>,
    /// The times of the first and last of `rows`.
    first_row_ms: i64,
    last_row_ms: i64,
    /// The time of the synthetic zero sample at the start of the series, if it is in the window.
    zero_ms: Option<i64>,
    /// Whether the synthetic zero is the window's first sample. This is the case if `zero_ms` is
    /// set and the first row already has observations.
    starts_at_zero: bool,
    /// The histogram's cumulative count at the first sample.
    initial: u64,
    /// The increase from the first sample to the last.
    buckets: Buckets,
    /// The layout that numbers `buckets`. `None` before the first read.
    layout: Option<Arc<PartLayout>>,
    edges: Edges,
    /// The value of `rows.end` when the counts last exceeded the capacity of [`Buckets`]. The
    /// counts are not computed again until the window starts at or after that row.
    overflow_end: u64,
}

impl SlidingWindow {
    /// Advances to `window`. Returns `false` if the caller must read the series without a sliding
    /// window. The caller must have called [`WindowReader::find_ranges_to_end`], and the series must be
    /// present in the window's last row.
    pub(super) fn advance(
        &mut self,
        store: &Store,
        series: &Series,
        rows: &Rows,
        window: &WindowReader<'_>,
    ) -> bool {
        // The series must have no gap or reset in the window, and the window must be in the finest
        // tier.
        let ([range], Some(extent)) = (&window.ranges[..], &window.extent) else {
            return false;
        };
        let row_numbers = extent.rows.end - range.rows as u64..extent.rows.end;
        if row_numbers.start < self.overflow_end || series.key.definition.kind != Kind::Histogram {
            return false;
        }

        let zeros = if series.has_zero_samples() { window.zeros } else { None };
        let zero_ms = zeros.and_then(|rows| rows.zero_before(range));
        self.first_row_ms = range.first.time;
        self.last_row_ms = range.last.time;
        let has_slid = self.slide(store, series, &row_numbers, zero_ms).is_some();
        self.rows = row_numbers;
        self.zero_ms = zero_ms;
        has_slid || self.fill(store, series, rows).is_some()
    }

    /// Adds the rows that have entered the window and subtracts those that have left. Returns
    /// `None` if that is not possible, in which case the counts are invalid.
    fn slide(
        &mut self,
        store: &Store,
        series: &Series,
        rows: &Range<u64>,
        zero_ms: Option<i64>,
    ) -> Option<()> {
        // The series has no gap or reset in the old window, nor in the new one. If the two windows
        // share a row, there is none between them either.
        let overlaps = self.rows.contains(&rows.start);
        // A new window that contains the zero sample must have the same start as the old window.
        if !overlaps
            || zero_ms.is_some() && (zero_ms, rows.start) != (self.zero_ms, self.rows.start)
        {
            return None;
        }

        // The first row's increase is included only if the window starts with the zero sample.
        let old_start = self.rows.start + u64::from(!self.starts_at_zero);
        self.starts_at_zero &= zero_ms.is_some();
        let start = rows.start + u64::from(!self.starts_at_zero);

        let SlidingWindow { buckets, layout, edges, initial, .. } = self;
        let definition = &series.key.definition;
        let layout = layout.as_deref().filter(|layout| layout.is_of(definition))?;
        let tier = &store.tiers()[0];
        let column = |rows| {
            let block_rows = tier.first_block_rows(rows)?;
            let view = series.view(block_rows.block, tier)?;
            Some((block_rows, view))
        };
        let mut is_valid = true;
        let apply = |edge: Edge, delta: &BucketDelta| match edge {
            Edge::Entering => is_valid &= buckets.apply(layout, delta, Buckets::add),
            Edge::Leaving => {
                let total_before = buckets.total;
                is_valid &= buckets.apply(layout, delta, Buckets::subtract);
                // These observations now belong to the count at the first sample.
                *initial = initial.wrapping_add(u64::from(total_before - buckets.total));
            }
        };
        let precision = definition.precision;
        edges.slide(old_start..self.rows.end, start..rows.end, precision, column, apply)?;
        buckets.shrink();
        is_valid.then_some(())
    }

    /// Computes the counts from all rows of the window. Returns `None` if the series has no data,
    /// or if the counts exceed the capacity of [`Buckets`].
    fn fill(&mut self, store: &Store, series: &Series, rows: &Rows) -> Option<()> {
        let data = SeriesData::read(store, series, rows)?;
        let first_count = data.count_at(self.first_row_ms, u64::MAX);
        self.starts_at_zero = self.zero_ms.is_some() && first_count > 0;
        self.initial = if self.starts_at_zero { 0 } else { first_count };
        (self.buckets, self.edges) = Default::default();
        let increase = data.histogram_increase(self.first_ms(), self.last_row_ms);
        let layout = self.layout.insert(PartLayout::of(&series.key.definition));
        let is_added = self.buckets.apply(layout, &increase.to_delta(), Buckets::add);
        if !is_added {
            self.overflow_end = self.rows.end;
        }
        is_added.then_some(())
    }

    /// The time of the first sample, which may be the synthetic zero.
    fn first_ms(&self) -> i64 {
        match self.zero_ms {
            Some(zero_ms) if self.starts_at_zero => zero_ms,
            _ => self.first_row_ms,
        }
    }

    /// Calls `read` with the increase, unless the window has fewer than two samples.
    pub(super) fn read(&self, read: impl FnOnce(BucketIncreases<'_>)) {
        let samples = self.rows.end - self.rows.start + u64::from(self.starts_at_zero);
        let Buckets { blocks, total } = &self.buckets;
        if samples >= 2
            && let Some(layout) = &self.layout
        {
            read(BucketIncreases {
                first_ms: self.first_ms(),
                last_ms: self.last_row_ms,
                samples,
                initial: self.initial,
                total: u64::from(*total),
                blocks,
                bounds: &|number| layout.exported_bounds(layout.part(number as u32)),
            });
        }
    }

    /// Returns the byte offsets of the next rows to leave and to enter the window.
    pub(super) fn offsets(&self) -> [usize; 2] {
        self.edges.offsets()
    }

    /// Prefetches the counts.
    pub(super) fn prefetch(&self) {
        prefetch::slice(&self.buckets.blocks);
    }

    /// Discards the counts, so that the next read recomputes them.
    pub(super) fn clear(&mut self) {
        *self = SlidingWindow { overflow_end: self.overflow_end, ..SlidingWindow::default() };
    }

    pub(super) fn bytes(&self) -> usize {
        size_of::<SlidingWindow>()
            + self.buckets.blocks.capacity() * size_of::<BucketBlock>()
            + ALLOCATION_OVERHEAD
    }
}

/// The blocks that have observations. When latency jumps, the gap between the old and the new values
/// therefore takes no memory.
#[derive(Clone, Debug, Default)]
struct Buckets {
    blocks: Vec<BucketBlock>,
    total: u32,
}

impl Buckets {
    /// Calls `change`, which is [`Buckets::add`] or [`Buckets::subtract`], for each part of `delta`.
    /// Returns `false` if that fails, in which case the counts are invalid.
    fn apply(
        &mut self,
        layout: &PartLayout,
        delta: &BucketDelta,
        change: impl Fn(&mut Buckets, &mut usize, u32, u32) -> Option<()>,
    ) -> bool {
        let (mut position, mut is_valid) = (0, true);
        layout.for_each(&delta.buckets, |part, count| {
            let change = |count| change(self, &mut position, part.number(), count);
            is_valid = is_valid && u32::try_from(count).ok().and_then(change).is_some();
        });
        is_valid
    }

    /// Adds to the count at `index`. Returns `None` if the blocks would become too many, or the total
    /// too large.
    fn add(&mut self, position: &mut usize, index: u32, count: u32) -> Option<()> {
        self.total = self.total.checked_add(count)?;
        if self.seek(position, index).is_none() {
            if self.blocks.len() == MAX_BLOCKS {
                return None;
            }
            if self.blocks.len() == self.blocks.capacity() {
                self.blocks.reserve_exact(1 + self.blocks.len() / 4);
            }
            let first = index - index % BucketBlock::LEN;
            self.blocks.insert(*position, BucketBlock { first, ..BucketBlock::default() });
        }
        *self.seek(position, index)? += count;
        Some(())
    }

    /// Subtracts from the count at `index`. Returns `None` if it would become negative.
    fn subtract(&mut self, position: &mut usize, index: u32, count: u32) -> Option<()> {
        let bucket = self.seek(position, index)?;
        *bucket = bucket.checked_sub(count)?;
        self.total -= count;
        Some(())
    }

    /// Advances `position` to where the block of the bucket at `index` belongs, and returns that bucket.
    fn seek(&mut self, position: &mut usize, index: u32) -> Option<&mut u32> {
        while self.blocks.get(*position)?.first + BucketBlock::LEN <= index {
            *position += 1;
        }
        let block = &mut self.blocks[*position];
        block.counts.get_mut(index.checked_sub(block.first)? as usize)
    }

    /// Drops the empty blocks.
    fn shrink(&mut self) {
        self.blocks.retain(|block| block.counts.iter().fold(0, |bits, count| bits | count) != 0);
        if self.blocks.capacity() > 2 * self.blocks.len() + 2 {
            self.blocks.shrink_to_fit();
        }
    }
}
