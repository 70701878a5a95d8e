//! Compresses the columns of closed blocks, a share with each snapshot.

use crate::column::chunk::{Chunk, DenseCompression};
use crate::limits::{MAX_COMPRESSION_SNAPSHOTS, MIN_COMPRESSION_SNAPSHOTS, MIN_COMPRESSION_WORK};
use crate::store::Store;

/// The pending compression of a closed block.
#[derive(Debug)]
pub(super) struct CompressionJob {
    pub(super) tier: usize,
    block: u32,
    /// The ID of the next series to compress. All series with lower IDs are done.
    pub(super) next_id: usize,
    /// The partly compressed column of the next series.
    pub(super) dense: Option<DenseCompression>,
    /// The work per snapshot. One unit is about the time to compress one byte.
    quota: usize,
}

impl CompressionJob {
    /// The work of visiting a series that has nothing to compress.
    pub(super) const VISIT: usize = 64;

    /// Schedules `work` for a block. `snapshots` is the number of snapshots that it took to fill
    /// the block. The work is spread over about five sixths as many snapshots, so that it is done
    /// before the next block closes.
    pub(super) fn new(tier: usize, block: u32, work: usize, snapshots: u64) -> Self {
        let spread_over =
            (snapshots * 5 / 6).clamp(MIN_COMPRESSION_SNAPSHOTS, MAX_COMPRESSION_SNAPSHOTS);
        let quota = (work / spread_over as usize).max(MIN_COMPRESSION_WORK);
        CompressionJob { tier, block, next_id: 0, dense: None, quota }
    }

    /// The memory used for the partly compressed column, in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        self.dense.as_ref().map_or(0, DenseCompression::heap_bytes)
    }

    /// Raises the quota. Called if the next block closes before this job is done, which happens
    /// when snapshots become less frequent.
    pub(super) fn raise_quota(&mut self) {
        let factor = MAX_COMPRESSION_SNAPSHOTS.div_ceil(MIN_COMPRESSION_SNAPSHOTS);
        self.quota = self.quota.saturating_mul(factor as usize);
    }
}

impl Store {
    /// Does one snapshot's share of the pending compression.
    pub(super) fn compress(&mut self) {
        for index in 0..self.memory.compression_jobs.len() {
            let mut remaining = self.memory.compression_jobs[index].quota;
            while remaining > 0
                && self.memory.compression_jobs[index].next_id < self.series.id_count()
            {
                remaining = remaining.saturating_sub(self.compress_next(index, remaining));
            }
        }
        self.memory.compression_jobs.retain(|job| job.next_id < self.series.id_count());
    }

    /// Does about `max_work` units of work on the next column of the job at `index`.
    /// Returns the work done. See [`CompressionJob::quota`] for the unit.
    pub(super) fn compress_next(&mut self, index: usize, max_work: usize) -> usize {
        let CompressionJob { tier, block, next_id, .. } = self.memory.compression_jobs[index];
        let id = next_id as u32;
        let is_float = self.series.value_types[next_id].is_float();
        let mut work = None;
        if self.tiers[tier].storage.columns(id).is_some() {
            self.flush_staged(tier, id);
            let progress = &mut self.memory.compression_jobs[index].dense;
            self.tiers[tier].edit_columns(id, |columns, tier| {
                columns.close_before(block + 1, tier);
                columns.head.compress_base();
                let Some(position) = columns.chunks.iter().position(Chunk::needs_compression)
                else {
                    return;
                };
                // A dense tier uses the smallest encoding. Passing a precision selects it.
                let series = if tier.is_dense { self.series.get(id) } else { None };
                let dense = series.map(|series| series.key.definition.precision);
                let compress =
                    |chunk: &mut Chunk| chunk.compress(is_float, dense, progress, max_work);
                work = Some(columns.edit_chunk(position, compress));
            });
        }

        // Move to the next series once this one has nothing left to compress.
        if work.is_none() {
            self.memory.compression_jobs[index].next_id += 1;
            self.memory.compression_jobs[index].dense = None;
        }
        CompressionJob::VISIT + work.unwrap_or(0)
    }
}
