//! The rows of a series whose value has not changed: a scalar, or an empty histogram.
//!
//! Most series of a large application never change. Such a series has a single value, and a
//! [`RowSet`] with the ranges of rows that contain the series. Its memory use thus does not grow
//! over time. Series that appear and end together share one row set.

use crate::column::{ALLOCATION_OVERHEAD, Origin, Run};
use crate::store::tier::{BlockRows, Tier};
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use std::hash::BuildHasher;

/// A series that has more [`TierRun`]s than this in the retained rows of a tier is stored in
/// columns instead, even if its value is constant.
const MAX_RUNS: usize = 8;

/// Consecutive rows that contain a series, by their numbers in the tier. They can span blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct TierRun {
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) origin: Origin,
}

impl TierRun {
    /// Converts `block_rows`, which must be within this run, to a [`Run`] of its block.
    pub(super) fn to_block_run(self, block_rows: &BlockRows) -> Run {
        let origin =
            if block_rows.rows.start == self.start { self.origin } else { Origin::Continues };
        Run { start: block_rows.index, len: block_rows.len(), origin }
    }
}

/// The rows of a tier that contain a constant series, excluding the rows that are
/// [staged](super::staged).
#[derive(Debug, Default)]
pub(crate) struct RowSet {
    /// The runs in ascending order. They may include rows that the tier has already dropped.
    runs: Vec<TierRun>,
    /// The number of series that share this row set.
    ref_count: u32,
}

impl RowSet {
    pub(super) fn runs(&self) -> impl Iterator<Item = TierRun> {
        self.runs.iter().copied()
    }

    /// One more than the number of the last row, or 0.
    pub(super) fn end(&self) -> u64 {
        self.runs.last().map_or(0, |run| run.end)
    }

    /// Returns the runs in `block`. Set `is_active` if the series is in every new row of the tier;
    /// its last run then extends over the [staged](super::staged) rows.
    pub(super) fn in_block(
        &self,
        tier: &Tier,
        block: u32,
        is_active: bool,
    ) -> impl Iterator<Item = Run> {
        self.runs().enumerate().filter_map(move |(index, run)| {
            let is_open = is_active && index + 1 == self.runs.len();
            let end = if is_open { run.end.max(tier.staged.end) } else { run.end };
            Some(run.to_block_run(&tier.rows_in_block(block, run.start..end)?))
        })
    }
}

/// The distinct row sets of a tier's series. The empty set, [`ABSENT`], is not stored.
#[derive(Debug, Default)]
pub(super) struct RowSets {
    /// By ID. Unused entries have no runs.
    all: Vec<RowSet>,
    /// The IDs of the unused entries.
    free: Vec<u32>,
    /// The IDs that are in use, hashed by their runs.
    index: HashTable<u32>,
    hasher: RandomState,
    /// The memory of all runs, in bytes.
    run_bytes: usize,
}

/// The ID of the row set without rows.
pub(super) const ABSENT: u32 = u32::MAX;

impl RowSets {
    #[inline]
    pub(super) fn get(&self, id: u32) -> &RowSet {
        static NO_ROWS: RowSet = RowSet { runs: Vec::new(), ref_count: 0 };
        self.all.get(id as usize).unwrap_or(&NO_ROWS)
    }

    /// Returns the ID of the row set with these runs, and increments its reference count.
    pub(super) fn acquire(&mut self, runs: &[TierRun]) -> u32 {
        let RowSets { all, free, index, hasher, run_bytes } = self;
        let hash = hasher.hash_one(runs);
        if let Some(&id) = index.find(hash, |&id| all[id as usize].runs == runs) {
            all[id as usize].ref_count += 1;
            return id;
        }

        let id = free.pop().unwrap_or_else(|| {
            all.push(RowSet::default());
            all.len() as u32 - 1
        });
        all[id as usize] = RowSet { runs: runs.to_vec(), ref_count: 1 };
        index.insert_unique(hash, id, |&id| hasher.hash_one(&all[id as usize].runs[..]));
        *run_bytes += size_of_val(runs) + ALLOCATION_OVERHEAD;
        id
    }

    /// Decrements the reference count of a row set, and frees the set if it is no longer used.
    pub(super) fn release(&mut self, id: u32) {
        let Some(row_set) = self.all.get_mut(id as usize) else { return };
        row_set.ref_count -= 1;
        if row_set.ref_count == 0 {
            let runs = &std::mem::take(&mut row_set.runs)[..];
            let hash = self.hasher.hash_one(runs);
            if let Ok(entry) = self.index.find_entry(hash, |&other| other == id) {
                entry.remove();
            }
            self.run_bytes -= size_of_val(runs) + ALLOCATION_OVERHEAD;
            self.free.push(id);
        }
    }

    /// Moves one series from the row set `id` to a row set that also has the rows of `next`, and
    /// returns the new ID. Leaves out the runs that lie before `first_row`. Returns `None`, and
    /// changes nothing, if there would be more than [`MAX_RUNS`] runs.
    pub(super) fn append(&mut self, id: u32, next: TierRun, first_row: u64) -> Option<u32> {
        let (mut runs, mut len) = ([TierRun::default(); MAX_RUNS], 0);
        for run in self.get(id).runs().filter(|run| run.end > first_row) {
            runs[len] = run;
            len += 1;
        }
        match runs[..len].last_mut() {
            Some(last) if next.origin == Origin::Continues && last.end == next.start => {
                last.end = next.end;
            }
            _ => {
                *runs.get_mut(len)? = next;
                len += 1;
            }
        }

        let appended = self.acquire(&runs[..len]);
        self.release(id);
        Some(appended)
    }

    /// The number of series that have a row set.
    #[cfg(test)]
    pub(super) fn ref_count(&self) -> usize {
        self.all.iter().map(|row_set| row_set.ref_count as usize).sum()
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.all.capacity() * size_of::<RowSet>()
            + self.free.capacity() * size_of::<u32>()
            + self.index.allocation_size()
            + self.run_bytes
    }
}
