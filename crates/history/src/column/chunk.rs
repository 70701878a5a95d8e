//! Columns of closed blocks. They never change, are packed a few at a time, and are shared with readers.

use crate::column::{ALLOCATION, Base, Origin, Run, Runs, SHARED};
use crate::packing::dense::{self, Dense};
use crate::packing::pieces::{self, Pieces};
use crate::packing::{numbers, plain};
use std::ops::Range;
use std::sync::Arc;
use tachometer_engine::Precision;
use tachometer_engine::columns::Gain;
use tachometer_limits::HISTORY_BLOCK_ROWS;

/// Fixed work of a histogram's column. The unit of work is packing one byte of numbers.
const GAINS_WORK: usize = 512;
/// As much for each byte of its rows, where they are packed to the fewest.
const DENSE_WORK: usize = 10;
/// As much for a column of numbers that stay in pieces.
const SETTLING_WORK: usize = 128;

#[derive(Clone, Debug)]
pub(crate) enum Body {
    /// In all rows the same number.
    Same(u64),
    /// A number for each row, not packed as a whole.
    Raw(Arc<Pieces>),
    /// The same in one allocation, as the finest tier keeps it.
    Pieces(Arc<[u8]>),
    /// Numbers, packed. There are most of these, and what would count who shares them is a part of their bytes.
    Packed(Box<[u8]>),
    /// A histogram's, as it grew.
    Gains(Arc<Gains>),
    /// The same without room for more rows: as the finest tier keeps it.
    Settled(Arc<Gains>),
    /// The same in the fewest bytes, which take more time.
    DenseGains(Arc<[u8]>),
}

/// What a histogram had before the first row, and [rows](plain) of what it gained.
#[derive(Clone, Debug)]
pub(crate) struct Gains {
    pub(crate) base: Base,
    pub(crate) rows: Vec<u8>,
}

impl Gains {
    fn heap(&self) -> usize {
        let rows = if self.rows.capacity() > 0 { self.rows.capacity() + ALLOCATION } else { 0 };
        self.base.heap() + rows + size_of::<Gains>() + SHARED
    }
}

/// The work of packing so many numbers.
pub(crate) fn scalars_work(rows: usize, dense: bool) -> usize {
    if dense { 8 * rows } else { SETTLING_WORK }
}

/// The work of packing so many bytes of so many rows of a histogram.
pub(crate) fn gains_work(bytes: usize, rows: usize, dense: bool) -> usize {
    GAINS_WORK + if dense { DENSE_WORK * (bytes + rows * dense::ROW_WORK) } else { 0 }
}

/// A closed column of a histogram that is being packed to the fewest bytes.
#[derive(Debug)]
pub(crate) struct DensePacking {
    gains: Arc<Gains>,
    packer: Box<dense::Packer>,
}

impl DensePacking {
    /// Does about so much of it; how much it was: nothing when all is packed.
    pub(crate) fn advance(&mut self, work: usize) -> usize {
        DENSE_WORK * self.packer.advance(&self.gains.rows, work.div_ceil(DENSE_WORK))
    }

    /// Bytes that it takes until it is over.
    pub(crate) fn heap(&self) -> usize {
        self.packer.heap() + ALLOCATION
    }
}

/// A column of a closed block; or of several, one after the other, in which nothing changed.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    pub(crate) first: u32,
    pub(crate) last: u32,
    /// Of the first block; in the others the series was there in all rows.
    runs: Runs,
    body: Body,
}

impl Chunk {
    /// A column of one block.
    pub(crate) fn new(block: u32, runs: Runs, body: Body) -> Chunk {
        Chunk { first: block, last: block, runs, body }
    }

    /// A histogram's rows, unless they take the fewest bytes.
    fn grown(&self) -> Option<&Arc<Gains>> {
        match &self.body {
            Body::Gains(gains) | Body::Settled(gains) => Some(gains),
            _ => None,
        }
    }

    /// Takes in the chunk of the next block, if nothing changed in it. That block has `rows` rows.
    pub(crate) fn extend(&mut self, next: &Chunk, rows: usize) -> bool {
        let quiet = match (&self.body, &next.body) {
            (Body::Same(mine), Body::Same(next)) => mine == next,
            _ => {
                let both = self.grown().zip(next.grown());
                // A histogram that restarted in the first block no longer has that block's base.
                usize::from(self.runs.first.len) == self.runs.len()
                    && both.is_some_and(|(mine, next)| mine.rows.is_empty() && next.rows.is_empty())
            }
        };
        // A whole block continues from the last row of the block before.
        let joins = quiet && self.last + 1 == next.first && next.runs.is_whole(rows);
        self.last += u32::from(joins);
        joins
    }

    /// Leaves out the blocks before `block`.
    pub(crate) fn advance(&mut self, block: u32, rows: usize) {
        if self.first < block {
            self.first = block;
            self.runs = Runs::whole(rows);
        }
    }

    /// Whether it waits to be packed.
    pub(crate) fn is_loose(&self) -> bool {
        matches!(self.body, Body::Raw(_) | Body::Gains(_))
    }

    /// About how many bytes of numbers are packed in the time that packing it takes.
    pub(crate) fn work(&self, dense: bool) -> usize {
        match &self.body {
            Body::Raw(values) => scalars_work(values.len(), dense),
            Body::Gains(gains) => gains_work(gains.rows.len(), self.runs.len(), dense),
            _ => 0,
        }
    }

    /// The packing of it to the fewest bytes, some rows at a time; `None` if it is not for that.
    pub(crate) fn dense_packing(&self, precision: Precision) -> Option<DensePacking> {
        let Body::Gains(gains) = &self.body else { return None };
        let base = (!gains.rows.is_empty()).then(|| gains.base.gain())?;
        let packer = dense::Packer::new(precision, base.as_ref(), &gains.rows)?;
        Some(DensePacking { gains: gains.clone(), packer: Box::new(packer) })
    }

    /// Whether it is the one that is packed there.
    pub(crate) fn is_of(&self, packing: &DensePacking) -> bool {
        matches!(&self.body, Body::Gains(gains) if Arc::ptr_eq(gains, &packing.gains))
    }

    /// Takes over what was packed.
    pub(crate) fn take_dense(&mut self, packing: DensePacking) {
        self.body = Body::DenseGains(packing.packer.finish().into());
        self.runs.settle();
    }

    /// Packs it at once: numbers to the fewest bytes, if that is asked for; else so that nothing takes room for more.
    pub(crate) fn pack(&mut self, floats: bool, dense: bool) {
        self.body = match &self.body {
            Body::Raw(values) if !dense => Body::Pieces(values.settled(floats)),
            Body::Raw(values) => Body::Packed(numbers::pack(&values.values(), floats).into()),
            Body::Gains(gains) => {
                let rows = gains.rows.as_slice().to_vec();
                Body::Settled(Arc::new(Gains { base: gains.base.packed(), rows }))
            }
            _ => return,
        };
        self.runs.settle();
    }

    pub(crate) fn heap(&self) -> usize {
        let body = match &self.body {
            Body::Same(_) => 0,
            Body::Raw(values) => values.heap() + size_of::<Pieces>() + SHARED,
            Body::Gains(gains) | Body::Settled(gains) => gains.heap(),
            Body::Packed(bytes) => bytes.len() + ALLOCATION,
            Body::Pieces(bytes) | Body::DenseGains(bytes) => bytes.len() + SHARED,
        };
        body + self.runs.heap()
    }

    /// In which of the `rows` of `block` the series was there.
    pub(crate) fn runs(&self, block: u32, rows: usize) -> impl Iterator<Item = Run> + '_ {
        let whole = Runs::whole(rows).first;
        let own = (block == self.first).then(|| self.runs.iter());
        let later = (block != self.first).then_some(whole);
        own.into_iter().flatten().chain(later)
    }

    /// Whether the series was there before the block, and goes on in its first row.
    pub(crate) fn continues(&self, block: u32) -> bool {
        let first = self.runs.first;
        block != self.first
            || (first.len > 0 && first.start == 0 && first.origin == Origin::Continues)
    }

    /// The numbers, one for each row in which the series was there. A histogram has zeros.
    pub(crate) fn values(&self) -> Vec<u64> {
        match &self.body {
            Body::Raw(values) => values.values(),
            Body::Pieces(bytes) => pieces::values(bytes, self.runs.len()),
            Body::Packed(bytes) => numbers::unpack(bytes, self.runs.len()),
            Body::Same(value) => vec![*value; HISTORY_BLOCK_ROWS],
            _ => vec![0; HISTORY_BLOCK_ROWS],
        }
    }

    /// One of the [numbers](Chunk::values).
    pub(crate) fn value(&self, index: usize) -> u64 {
        let value = match &self.body {
            Body::Same(value) => Some(*value),
            Body::Raw(values) => values.value(index),
            Body::Pieces(bytes) => pieces::value(bytes, index),
            Body::Packed(bytes) => {
                numbers::unpack_some(bytes, self.runs.len(), index + 1).get(index).copied()
            }
            _ => None,
        };
        value.unwrap_or_default()
    }

    /// What a histogram had before the first row.
    pub(crate) fn base(&self, precision: Precision) -> Option<Gain> {
        match &self.body {
            Body::Gains(gains) | Body::Settled(gains) => gains.base.gain(),
            Body::DenseGains(bytes) => Dense::open(bytes, precision).base,
            _ => None,
        }
    }

    /// What a histogram had before the gain of `row`, in which a run with this origin starts.
    pub(crate) fn base_at(&self, row: usize, origin: Origin, precision: Precision) -> Option<Gain> {
        match (origin, self.runs.base(row)) {
            (Origin::New, _) => None,
            (_, Some(base)) => base.gain(),
            (_, None) => self.base(precision),
        }
    }

    /// Calls `each` with these rows of `block` in which a histogram gained something; some as one, if they may be `joined`.
    pub(crate) fn gained(
        &self,
        block: u32,
        precision: Precision,
        rows: (Range<usize>, bool),
        each: impl FnMut(u32, &Gain),
    ) {
        self.gained_from(&mut plain::Cursor::default(), block, precision, rows, each);
    }

    /// The total of the sums that a histogram gained in these rows of `block`.
    pub(crate) fn gained_sum(&self, block: u32, precision: Precision, rows: Range<usize>) -> u128 {
        if let Some(gains) = self.grown().filter(|_| block == self.first) {
            return plain::sum(&gains.rows, rows.start as u32..rows.end as u32);
        }
        let mut sum = 0_u128;
        self.gained(block, precision, (rows, true), |_, gain| sum = sum.wrapping_add(gain.sum));
        sum
    }

    /// Like [`Chunk::gained`], but continues where an earlier call for this block left `cursor`.
    pub(crate) fn gained_from(
        &self,
        cursor: &mut plain::Cursor,
        block: u32,
        precision: Precision,
        (rows, joined): (Range<usize>, bool),
        each: impl FnMut(u32, &Gain),
    ) {
        let rows = rows.start as u32..rows.end as u32;
        match &self.body {
            _ if block != self.first => {}
            Body::Gains(gains) | Body::Settled(gains) => {
                plain::rows_from(&gains.rows, cursor, rows, each)
            }
            Body::DenseGains(bytes) => Dense::open(bytes, precision).rows(rows, joined, each),
            _ => {}
        }
    }
}
