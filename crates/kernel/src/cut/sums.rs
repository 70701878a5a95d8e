//! Cells of one bank, summed over shards: plain memory of the cutter's own.

pub use crate::histogram::{Extremes, octaves};
use crate::shard::arena::{Arena, Cells};
use crate::shard::entry::Bank;
use crate::shard::layout::{DIRECTORY, LOWEST, MASK, MAX, NOT_MIN, Shape, WIDTH, head};
use crate::sync::Ordering;

/// The sums of one bank over a set of shards.
#[derive(Debug, Default)]
pub struct Sums {
    pub scalars: Vec<u64>,
    pub heads: Vec<HeadSums>,
}

/// One histogram's cells, as sparse as in a shard: blocks of buckets with the octave's sum behind them.
#[derive(Clone, Debug)]
pub struct HeadSums {
    /// Octaves that have a block here.
    pub mask: u64,
    /// Where each octave's block begins in `cells`.
    at: [u32; 64],
    cells: Vec<u64>,
}

impl Default for HeadSums {
    fn default() -> Self {
        HeadSums { mask: 0, at: [0; 64], cells: Vec::new() }
    }
}

impl HeadSums {
    /// The buckets of `octave`, and behind them its sum.
    #[inline]
    pub fn block(&self, shape: Shape, octave: usize) -> Option<&[u64]> {
        (self.mask >> octave & 1 == 1).then(|| {
            let at = self.at[octave] as usize;
            &self.cells[at..at + shape.cells(octave)]
        })
    }

    fn block_mut(&mut self, shape: Shape, octave: usize) -> &mut [u64] {
        if self.mask >> octave & 1 == 0 {
            self.mask |= 1 << octave;
            self.at[octave] = self.cells.len() as u32;
            self.cells.resize(self.cells.len() + shape.cells(octave), 0);
        }
        let at = self.at[octave] as usize;
        &mut self.cells[at..at + shape.cells(octave)]
    }

    /// Takes memory for all octaves of `mask` in one piece.
    fn make_room(&mut self, shape: Shape, mask: u64) {
        let more: usize = octaves(mask & !self.mask).map(|octave| shape.cells(octave)).sum();
        self.cells.reserve_exact(more);
    }

    /// One bucket's count alone, for tests.
    pub fn of(shape: Shape, octave: usize, bucket: usize, count: u64) -> HeadSums {
        let mut sums = HeadSums::default();
        sums.block_mut(shape, octave)[bucket] = count;
        sums
    }

    fn zero(&mut self) {
        self.cells.fill(0);
    }

    fn copy_from(&mut self, other: &HeadSums) {
        self.mask = other.mask;
        self.at = other.at;
        self.cells.clone_from(&other.cells);
    }
}

impl Sums {
    pub const fn new() -> Self {
        Sums { scalars: Vec::new(), heads: Vec::new() }
    }

    /// Makes room for all slots that were ever allotted.
    pub fn fit(&mut self, scalars: usize, heads: usize) {
        self.scalars.resize(scalars, 0);
        self.heads.resize_with(heads, HeadSums::default);
    }

    /// The `changed` histograms become those of `idle`, or zero.
    pub(crate) fn begin_heads(&mut self, idle: Option<&Sums>, changed: &[bool]) {
        for (at, head) in self.heads.iter_mut().enumerate().filter(|(at, _)| changed[*at]) {
            match idle {
                Some(idle) => head.copy_from(&idle.heads[at]),
                None => head.zero(),
            }
        }
    }

    /// Adds one arena's cells of `bank` of the histograms that are `wanted`.
    pub(crate) fn add_heads(
        &mut self,
        arena: &Arena,
        bank: Bank,
        shapes: &[Shape],
        wanted: &[bool],
        still: bool,
    ) {
        let (cells, open) = (arena.cells, arena.extent().heads);
        let heads = self.heads.iter_mut().zip(shapes).zip(wanted).take(open).enumerate();
        for (index, ((sums, &shape), _)) in heads.filter(|(_, (_, wanted))| **wanted) {
            let at = head(index) + bank;
            // Acquire, partner the releases in `octave`, for a moving shard: these octaves' entries are set.
            let mask = cells.cell(at + MASK).load(Ordering::Acquire);
            sums.make_room(shape, mask);
            for octave in octaves(mask) {
                // Relaxed: as above.
                let entry = cells.entry(at + DIRECTORY + 4 * octave).load(Ordering::Relaxed);
                let block = entry as usize * arena.unit + shape.bias(octave);
                cells.add_run(block, sums.block_mut(shape, octave), still);
            }
        }
    }

    /// Zeroes one slot's sums.
    pub(crate) fn clear_scalar(&mut self, index: usize) {
        if let Some(scalar) = self.scalars.get_mut(index) {
            *scalar = 0;
        }
    }

    /// Zeroes one histogram's sums.
    pub(crate) fn clear_head(&mut self, index: usize) {
        if let Some(head) = self.heads.get_mut(index) {
            head.zero();
        }
    }
}

/// Reads a generation's extremes of one histogram from one shard.
pub(crate) fn extremes(cells: Cells, at: usize) -> Extremes {
    // Relaxed: the bank stands still, or the cut says that it did not.
    let load = |offset| cells.cell(at + offset).load(Ordering::Relaxed);
    Extremes { max: load(MAX), not_min: load(NOT_MIN) }
}

/// Resets them, in a bank that stands still, for the generation that will be recorded there next.
pub(crate) fn reset_extremes(cells: Cells, at: usize) {
    for offset in [MAX, NOT_MIN, LOWEST, WIDTH] {
        // Relaxed: released to the writers by the next flip (`Domain::flip`), acquired by `entry::enter`.
        cells.cell(at + offset).store(0, Ordering::Relaxed);
    }
}
