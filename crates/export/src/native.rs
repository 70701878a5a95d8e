//! Writes Prometheus native histograms: schema, zero bucket, spans of buckets, and deltas.
//!
//! Counts are first added up by exponential bucket ([`Cumulative`]). In blocks of 64 buckets, deltas are then computed and
//! written as varints of the usual two bytes, with a bit for each bucket that has a count. The bits of short gaps are filled;
//! each run of bits becomes a span, whose deltas are copied. Nothing within a block branches on the counts: a mispredicted
//! branch costs more than some superfluous work, and code without branches is vectorized.

use super::exponential::{Cumulative, Sum, schema};
use super::wire::{Scratch, Wire, zigzag};
use tachometer_engine::HistogramSnapshot;

/// The zero bucket is as wide as Prometheus has it by default. Only the value zero is ever in it.
pub(crate) const ZERO_THRESHOLD: f64 = 2.938_735_877_055_719e-39;

/// The longest run of empty buckets that is written: a new span has at least six bytes, an empty bucket one.
const GAP: u32 = 5;

/// The coarsest schema that Prometheus has: each bucket ends at 65,536 times the end of the one before.
const COARSEST: i32 = -4;

/// Buckets in a block: one for each bit of a word.
const BLOCK: usize = u64::BITS as usize;

/// The field numbers of a native histogram in a message of Prometheus.
#[derive(Debug)]
pub(crate) struct Numbers {
    schema: u32,
    zero_threshold: u32,
    zero_count: u32,
    spans: u32,
    deltas: u32,
}

impl Numbers {
    /// Those of `io.prometheus.client.Histogram`.
    pub(crate) const EXPOSITION: Numbers =
        Numbers { schema: 5, zero_threshold: 6, zero_count: 7, spans: 12, deltas: 13 };
    /// Those of `prometheus.Histogram` and `io.prometheus.write.v2.Histogram`.
    #[cfg(feature = "remote-write")]
    pub(crate) const REMOTE_WRITE: Numbers =
        Numbers { schema: 4, zero_threshold: 5, zero_count: 6, spans: 11, deltas: 12 };
}

/// Writes native histograms. Keep one: its memory is used again.
#[derive(Debug, Default)]
pub(crate) struct Native {
    small: Cumulative<u32>,
    large: Cumulative<u64>,
    work: Work,
}

/// The blocks and deltas of one histogram.
#[derive(Debug, Default)]
struct Work {
    /// The difference of each bucket to the one before, zigzag, as a varint of one or two bytes; undefined if it is longer.
    short: Vec<u16>,
    blocks: Vec<Block>,
    deltas: Scratch,
}

/// [`BLOCK`] neighbouring buckets.
#[derive(Clone, Copy, Debug, Default)]
struct Block {
    /// Whether all deltas have at most two bytes.
    is_short: bool,
    /// A bit for each bucket that is written.
    written: u64,
}

impl Native {
    /// Writes schema, zero bucket, spans (which buckets there are) and deltas (their counts, less that of the one before). Buckets
    /// become twice as wide until there are at most `limit`.
    pub(crate) fn write(
        &mut self,
        out: &mut Vec<u8>,
        histogram: &HistogramSnapshot,
        fields: &Numbers,
        limit: usize,
    ) {
        let Native { small, large, work } = self;
        let schema = schema(histogram.precision());
        // Differences of counts below 2^31 are unambiguous modulo 2^32.
        if histogram.count() <= i32::MAX as u64 {
            small.fill(histogram);
            let schema = work.fill(small, schema, limit, Work::fill_short);
            work.write(out, schema, fields, small);
        } else {
            large.fill(histogram);
            let schema = work.fill(large, schema, limit, Work::fill_long);
            work.write(out, schema, fields, large);
        }
    }
}

impl Work {
    /// Works out the blocks of as fine a schema as has at most `limit` buckets, and returns that schema.
    fn fill<T: Sum>(
        &mut self,
        counts: &mut Cumulative<T>,
        mut schema: i32,
        limit: usize,
        blocks: impl Fn(&mut Work, &[T]),
    ) -> i32 {
        loop {
            blocks(self, counts.upto(BLOCK));
            close_gaps(&mut self.blocks);
            let written = self.blocks.iter().map(|block| block.written.count_ones() as usize);
            if written.sum::<usize>() <= limit || schema == COARSEST {
                return schema;
            }
            counts.coarsen();
            schema -= 1;
        }
    }

    /// Works out the blocks of small counts; `written` is then set for the buckets that have a count.
    fn fill_short(&mut self, upto: &[u32]) {
        let buckets = upto.len() - 1;
        if self.short.len() < buckets {
            self.short.resize(buckets, 0);
        }
        self.blocks.clear();
        let mut last = 0;
        for (at, short) in (0..buckets).step_by(BLOCK).zip(self.short.chunks_mut(BLOCK)) {
            let mut counts = [last; BLOCK + 1];
            subtract(&mut counts[1..], &upto[at + 1..at + 1 + BLOCK], &upto[at..at + BLOCK]);
            last = counts[BLOCK];
            let is_short = short_deltas(short, &counts[1..], &counts[..BLOCK]);
            self.blocks.push(Block { is_short, written: which(&counts[1..]) });
        }
    }

    /// As [`Work::fill_short`], for counts that are not small.
    fn fill_long(&mut self, upto: &[u64]) {
        self.blocks.clear();
        for at in (0..upto.len() - 1).step_by(BLOCK) {
            let counts = upto[at..at + BLOCK + 1].windows(2).enumerate();
            let written =
                counts.fold(0, |bits, (bit, pair)| bits | u64::from(pair[0] != pair[1]) << bit);
            self.blocks.push(Block { is_short: false, written });
        }
    }

    fn write<T: Sum>(
        &mut self,
        out: &mut Vec<u8>,
        schema: i32,
        fields: &Numbers,
        counts: &mut Cumulative<T>,
    ) {
        out.sint(fields.schema, schema.into());
        out.double(fields.zero_threshold, ZERO_THRESHOLD);
        out.uint_always(fields.zero_count, counts.zeros);
        let first = counts.first;
        self.write_runs(out, fields, first, counts.upto(BLOCK));
        out.bytes(fields.deltas, self.deltas.as_slice());
    }

    /// Writes a span for each run of buckets, and its deltas into `deltas`.
    fn write_runs<T: Sum>(&mut self, out: &mut Vec<u8>, fields: &Numbers, first: i32, upto: &[T]) {
        let Work { short, blocks, deltas } = self;
        deltas.clear();
        let count = |at: usize| upto[at + 1].minus(upto[at]).count();
        let (mut index, mut at, mut before) = (0, 0, 0);
        while let Some(from) = find(blocks, at, |written| written) {
            let to = find(blocks, from, |written| !written).unwrap_or(upto.len() - 1);
            let run = first + from as i32;
            out.message(fields.spans, |out| {
                out.sint(1, (run - index).into());
                out.uint(2, (to - from) as u64);
            });
            (index, at) = (run + (to - from) as i32, to);
            // The first delta is to the last bucket of the run before, not to the gap.
            deltas.varint(zigzag(count(from).wrapping_sub(before) as i64));
            before = count(to - 1);
            let mut from = from + 1;
            while from < to {
                let end = to.min(from - from % BLOCK + BLOCK);
                if blocks[from / BLOCK].is_short {
                    deltas.short_varints(&short[from..end]);
                } else {
                    for at in from..end {
                        deltas.varint(zigzag(count(at).wrapping_sub(count(at - 1)) as i64));
                    }
                }
                from = end;
            }
        }
    }
}

// Functions of their own, over slices of unknown length, so that the compiler vectorizes them.

/// Sets `counts` to the differences of `upto` and `below`.
#[inline(never)]
fn subtract(counts: &mut [u32], upto: &[u32], below: &[u32]) {
    for ((count, upto), below) in counts.iter_mut().zip(upto).zip(below) {
        *count = upto.wrapping_sub(*below);
    }
}

/// Sets `short` to the zigzag varints of the differences of `counts` and `before`. Returns whether all fit into two bytes.
#[inline(never)]
fn short_deltas(short: &mut [u16], counts: &[u32], before: &[u32]) -> bool {
    let mut longest = 0;
    for ((short, count), before) in short.iter_mut().zip(counts).zip(before) {
        let delta = count.wrapping_sub(*before) as i32;
        let delta = delta.clamp(i16::MIN.into(), i16::MAX.into()) as i16;
        let zigzag = (delta << 1 ^ delta >> 15) as u16;
        longest |= zigzag;
        // Seven bits and seven bits, and a bit for whether there is a second byte. The comparison is of what is not negative.
        let two = zigzag.wrapping_add(zigzag & 0x3F80);
        *short = two | u16::from(zigzag as i16 > 0x7F) << 7;
    }
    longest < 1 << 14
}

/// A bit for each count that is not zero.
#[inline(never)]
fn which(counts: &[u32]) -> u64 {
    let mut has = [0u8; BLOCK];
    for (has, count) in has.iter_mut().zip(counts) {
        *has = u8::from(*count != 0);
    }
    let mut bits = 0;
    for (at, eight) in has.as_chunks::<8>().0.iter().enumerate() {
        // The lowest bit of each byte into the highest byte, side by side.
        let eight = u64::from_le_bytes(*eight).wrapping_mul(0x0102_0408_1020_4080) >> 56;
        bits |= eight << (8 * at);
    }
    bits
}

/// Sets the bits in gaps of at most [`GAP`]: by spreading every bit that far up, and shrinking the result again.
fn close_gaps(blocks: &mut [Block]) {
    let mut before = 0;
    for block in &mut *blocks {
        let both = u128::from(block.written) << 64 | u128::from(before);
        before = block.written;
        block.written = (spread(both, |bits, by| bits | bits << by) >> 64) as u64;
    }
    // Bits that were spread beyond the last block are needed to shrink it.
    let mut behind = (spread(before.into(), |bits, by| bits | bits << by) >> 64) as u64;
    for block in blocks.iter_mut().rev() {
        let both = u128::from(behind) << 64 | u128::from(block.written);
        behind = block.written;
        block.written = spread(both, |bits, by| bits & bits >> by) as u64;
    }
}

/// Applies `step` to `bits` for all distances up to [`GAP`].
fn spread(bits: u128, step: impl Fn(u128, u32) -> u128) -> u128 {
    const { assert!(GAP == 5) };
    // By 0 to 1, by 0 to 3, by 0 to 5.
    step(step(step(bits, 1), 2), 2)
}

/// The first bucket from `at` on whose bit is set in `of(block's bits)`.
fn find(blocks: &[Block], at: usize, of: impl Fn(u64) -> u64) -> Option<usize> {
    let mut mask = u64::MAX << (at % BLOCK);
    for (number, block) in blocks.iter().enumerate().skip(at / BLOCK) {
        let bits = of(block.written) & mask;
        if bits != 0 {
            return Some(number * BLOCK + bits.trailing_zeros() as usize);
        }
        mask = u64::MAX;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The same, bit by bit.
    fn closed(bits: &[bool]) -> Vec<bool> {
        let mut closed = bits.to_vec();
        let set: Vec<usize> = (0..bits.len()).filter(|&at| bits[at]).collect();
        for pair in set.windows(2).filter(|pair| pair[1] - pair[0] <= GAP as usize + 1) {
            closed[pair[0]..pair[1]].fill(true);
        }
        closed
    }

    fn check(bits: &[bool]) {
        let word =
            |bits: &[bool]| (0..).zip(bits).fold(0, |word, (at, bit)| word | u64::from(*bit) << at);
        let of = |bits: &[bool]| -> Vec<u64> { bits.chunks(BLOCK).map(word).collect() };
        let mut blocks: Vec<Block> =
            of(bits).into_iter().map(|written| Block { is_short: true, written }).collect();
        close_gaps(&mut blocks);
        let written: Vec<u64> = blocks.iter().map(|block| block.written).collect();
        assert_eq!(written, of(&closed(bits)));
    }

    #[test]
    fn gaps_are_closed_wherever_they_are() {
        for len in [BLOCK, 3 * BLOCK] {
            for one in 0..len {
                for other in one..len.min(one + 9) {
                    check(&(0..len).map(|at| at == one || at == other).collect::<Vec<_>>());
                }
            }
        }
        let mut state = 0x9E37_79B9_7F4A_7C15u64;
        for round in 0..2_000 {
            let bit = |_| {
                state ^= state << 13;
                state ^= state >> 7;
                state ^= state << 17;
                state.is_multiple_of(2 + round % 9)
            };
            check(&(0..4 * BLOCK).map(bit).collect::<Vec<_>>());
        }
    }
}
