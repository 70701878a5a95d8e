//! Writes Prometheus native histograms.
//!
//! A native histogram has a *schema* (its resolution), a bucket for zeros, *spans* (runs of
//! consecutive buckets) and *deltas* (each bucket's count minus the previous bucket's count).
//!
//! Counts are first accumulated by exponential bucket ([`Cumulative`]). Then, in blocks of 64
//! buckets, deltas are encoded as varints of up to two bytes (the common case), and a bitmap marks
//! the non-empty buckets. After short gaps in the bitmap are filled, each run of set bits becomes a
//! span, and its deltas are copied to the output.
//!
//! Nothing within a block branches on the counts: a mispredicted branch costs more than a little
//! redundant work, and branch-free code can be vectorized.

use super::exponential::{Cumulative, WrappingCount, schema};
use super::wire::{PaddedBuffer, Wire, zigzag};
use tachometer_engine::HistogramSnapshot;

/// Prometheus' default width of the zero bucket. Only the value zero ever falls in it.
pub(crate) const ZERO_THRESHOLD: f64 = 2.938_735_877_055_719e-39;

/// The longest run of empty buckets within a span. A new span costs at least six bytes and an empty
/// bucket costs one byte, so writing up to five empty buckets is cheaper than starting a new span.
const MAX_GAP: u32 = 5;

/// The coarsest Prometheus schema, in which each bucket bound is 65,536 times the previous one.
const COARSEST_SCHEMA: i32 = -4;

/// The number of buckets in a block: one per bit of a word.
const BLOCK_LEN: usize = u64::BITS as usize;

/// The protobuf field numbers of a native histogram.
#[derive(Debug)]
pub(crate) struct FieldNumbers {
    schema: u32,
    zero_threshold: u32,
    zero_count: u32,
    spans: u32,
    deltas: u32,
}

impl FieldNumbers {
    /// The fields of `io.prometheus.client.Histogram`.
    pub(crate) const EXPOSITION: FieldNumbers =
        FieldNumbers { schema: 5, zero_threshold: 6, zero_count: 7, spans: 12, deltas: 13 };
    /// The fields of `prometheus.Histogram` and `io.prometheus.write.v2.Histogram`.
    #[cfg(feature = "remote-write")]
    pub(crate) const REMOTE_WRITE: FieldNumbers =
        FieldNumbers { schema: 4, zero_threshold: 5, zero_count: 6, spans: 11, deltas: 12 };
}

/// Writes native histograms. Reuse it to avoid allocations.
#[derive(Debug, Default)]
pub(crate) struct NativeWriter {
    /// The counts of a histogram with fewer than 2^31 observations.
    narrow: Cumulative<u32>,
    /// The counts of any larger histogram.
    wide: Cumulative<u64>,
    workspace: Workspace,
}

/// The blocks and deltas of one histogram.
#[derive(Debug, Default)]
struct Workspace {
    /// The difference between each bucket's count and the previous bucket's, as a zigzag varint of
    /// one or two bytes. The entry is meaningless if the delta needs more than two bytes.
    short_varints: Vec<u16>,
    blocks: Vec<Block>,
    /// The encoded deltas of the buckets in all spans.
    deltas: PaddedBuffer,
}

/// [`BLOCK_LEN`] adjacent buckets.
#[derive(Clone, Copy, Debug, Default)]
struct Block {
    /// Whether all deltas have at most two bytes.
    has_short_deltas: bool,
    /// A bitmap of the buckets to write.
    bitmap: u64,
}

impl NativeWriter {
    /// Writes the schema, the zero bucket, the spans of buckets and the deltas between their
    /// counts. The bucket width is doubled until there are at most `max_buckets` buckets.
    pub(crate) fn write(
        &mut self,
        out: &mut Vec<u8>,
        histogram: &HistogramSnapshot,
        fields: &FieldNumbers,
        max_buckets: usize,
    ) {
        let NativeWriter { narrow, wide, workspace } = self;
        let schema = schema(histogram.precision());
        // If the total is below 2^31, the difference of any two counts fits in an `i32`, so 32-bit
        // arithmetic is exact.
        if histogram.count() <= i32::MAX as u64 {
            narrow.fill(histogram);
            let schema = workspace.fill(narrow, schema, max_buckets, Workspace::fill_narrow);
            workspace.write(out, schema, fields, narrow);
        } else {
            wide.fill(histogram);
            let schema = workspace.fill(wide, schema, max_buckets, Workspace::fill_wide);
            workspace.write(out, schema, fields, wide);
        }
    }
}

impl Workspace {
    /// Computes the blocks at the finest schema that has at most `max_buckets` buckets, and returns
    /// that schema. `fill_blocks` is `fill_narrow` or `fill_wide`, whichever matches `T`.
    fn fill<T: WrappingCount>(
        &mut self,
        counts: &mut Cumulative<T>,
        mut schema: i32,
        max_buckets: usize,
        fill_blocks: impl Fn(&mut Workspace, &[T]),
    ) -> i32 {
        loop {
            fill_blocks(self, counts.padded(BLOCK_LEN));
            close_gaps(&mut self.blocks);
            let buckets = self.blocks.iter().map(|block| block.bitmap.count_ones() as usize);
            if buckets.sum::<usize>() <= max_buckets || schema == COARSEST_SCHEMA {
                return schema;
            }
            counts.coarsen();
            schema -= 1;
        }
    }

    /// Computes the blocks for 32-bit counts, and marks the non-empty buckets in `bitmap`.
    fn fill_narrow(&mut self, cumulative: &[u32]) {
        let buckets = cumulative.len() - 1;
        if self.short_varints.len() < buckets {
            self.short_varints.resize(buckets, 0);
        }
        self.blocks.clear();
        let mut last_count = 0;
        let starts = (0..buckets).step_by(BLOCK_LEN);
        for (start, varints) in starts.zip(self.short_varints.chunks_mut(BLOCK_LEN)) {
            // `counts[0]` keeps the last count of the previous block, for the first delta.
            let mut counts = [last_count; BLOCK_LEN + 1];
            let block = &cumulative[start..=start + BLOCK_LEN];
            subtract(&mut counts[1..], &block[1..], &block[..BLOCK_LEN]);
            last_count = counts[BLOCK_LEN];
            let has_short_deltas = encode_short_deltas(varints, &counts[1..], &counts[..BLOCK_LEN]);
            self.blocks.push(Block { has_short_deltas, bitmap: nonzero_bitmap(&counts[1..]) });
        }
    }

    /// Like [`Workspace::fill_narrow`], but for 64-bit counts.
    fn fill_wide(&mut self, cumulative: &[u64]) {
        self.blocks.clear();
        for index in (0..cumulative.len() - 1).step_by(BLOCK_LEN) {
            let counts = cumulative[index..index + BLOCK_LEN + 1].windows(2).enumerate();
            let bitmap =
                counts.fold(0, |bits, (bit, pair)| bits | u64::from(pair[0] != pair[1]) << bit);
            self.blocks.push(Block { has_short_deltas: false, bitmap });
        }
    }

    /// Writes the fields of the histogram whose blocks [`Workspace::fill`] has computed.
    fn write<T: WrappingCount>(
        &mut self,
        out: &mut Vec<u8>,
        schema: i32,
        fields: &FieldNumbers,
        counts: &mut Cumulative<T>,
    ) {
        out.sint(fields.schema, schema.into());
        out.double(fields.zero_threshold, ZERO_THRESHOLD);
        out.uint_always(fields.zero_count, counts.zero_count);

        // Write a span for each run of buckets, and collect the deltas of all spans.
        let first_index = counts.first_index;
        let cumulative = counts.padded(BLOCK_LEN);
        let Workspace { short_varints, blocks, deltas } = self;
        deltas.clear();
        let count = |index: usize| cumulative[index + 1].minus(cumulative[index]);
        // The first span's offset and the first delta are relative to zero.
        let mut previous_end_index = 0;
        let mut previous_count = 0;
        let mut end = 0;
        while let Some(start) = find_bucket(blocks, end, |bitmap| bitmap) {
            end = find_bucket(blocks, start, |bitmap| !bitmap).unwrap_or(cumulative.len() - 1);
            // Field 1 of a span is its offset from the end of the previous span, and field 2 is its
            // length.
            out.message(fields.spans, |out| {
                out.sint(1, (first_index + start as i32 - previous_end_index).into());
                out.uint(2, (end - start) as u64);
            });
            previous_end_index = first_index + end as i32;

            // The first delta is relative to the last bucket of the previous run, not to the gap.
            deltas.varint(zigzag(count(start).wrapping_sub(previous_count) as i64));
            previous_count = count(end - 1);

            // Write the remaining deltas one block at a time.
            let mut position = start + 1;
            while position < end {
                let block_end = end.min(position - position % BLOCK_LEN + BLOCK_LEN);
                if blocks[position / BLOCK_LEN].has_short_deltas {
                    deltas.short_varints(&short_varints[position..block_end]);
                } else {
                    for index in position..block_end {
                        deltas.varint(zigzag(count(index).wrapping_sub(count(index - 1)) as i64));
                    }
                }
                position = block_end;
            }
        }
        out.bytes(fields.deltas, deltas.as_slice());
    }
}

// The next three functions take slices of unknown length and are never inlined, so that the
// compiler vectorizes their loops.

/// Sets each `counts[i]` to `cumulative[i] - below[i]`.
#[inline(never)]
fn subtract(counts: &mut [u32], cumulative: &[u32], below: &[u32]) {
    for ((count, cumulative), below) in counts.iter_mut().zip(cumulative).zip(below) {
        *count = cumulative.wrapping_sub(*below);
    }
}

/// Sets each `varints[i]` to the zigzag varint of `counts[i] - previous[i]`. Returns whether every
/// varint fits into two bytes.
#[inline(never)]
fn encode_short_deltas(varints: &mut [u16], counts: &[u32], previous: &[u32]) -> bool {
    let mut all_bits = 0;
    for ((varint, count), previous) in varints.iter_mut().zip(counts).zip(previous) {
        let delta = count.wrapping_sub(*previous) as i32;
        let delta = delta.clamp(i16::MIN.into(), i16::MAX.into()) as i16;
        let zigzag = (delta << 1 ^ delta >> 15) as u16;
        all_bits |= zigzag;
        // Split into two 7-bit groups: doubling the upper group shifts it left by one bit. Then
        // set the continuation bit if the upper group is needed. The signed comparison is valid
        // because a delta that fits into two bytes has at most 14 bits, so its sign bit is clear.
        let groups = zigzag.wrapping_add(zigzag & 0x3F80);
        *varint = groups | u16::from(zigzag as i16 > 0x7F) << 7;
    }
    all_bits < 1 << 14
}

/// Returns a bitmap of the non-zero counts.
#[inline(never)]
fn nonzero_bitmap(counts: &[u32]) -> u64 {
    let mut flags = [0u8; BLOCK_LEN];
    for (flag, count) in flags.iter_mut().zip(counts) {
        *flag = u8::from(*count != 0);
    }
    let mut bits = 0;
    for (index, group) in flags.as_chunks::<8>().0.iter().enumerate() {
        // Gather the lowest bit of each byte into the highest byte.
        let group = u64::from_le_bytes(*group).wrapping_mul(0x0102_0408_1020_4080) >> 56;
        bits |= group << (8 * index);
    }
    bits
}

/// Fills gaps of at most [`MAX_GAP`] bits, by extending every run of set bits upwards by `MAX_GAP`
/// bits and then shortening each resulting run by the same amount.
fn close_gaps(blocks: &mut [Block]) {
    let extend = |bits, shift| bits | bits << shift;
    let mut previous = 0;
    for block in &mut *blocks {
        let adjacent_bitmaps = u128::from(block.bitmap) << 64 | u128::from(previous);
        previous = block.bitmap;
        block.bitmap = (combine_shifted(adjacent_bitmaps, extend) >> 64) as u64;
    }
    // Shrinking the last block needs the bits that were extended past its end.
    let mut next = (combine_shifted(previous.into(), extend) >> 64) as u64;
    for block in blocks.iter_mut().rev() {
        let adjacent_bitmaps = u128::from(next) << 64 | u128::from(block.bitmap);
        next = block.bitmap;
        block.bitmap = combine_shifted(adjacent_bitmaps, |bits, shift| bits & bits >> shift) as u64;
    }
}

/// Combines `bits` with copies of itself that are shifted by 1 to [`MAX_GAP`] bits.
/// `step(bits, shift)` combines `bits` with one copy that is shifted by `shift`.
fn combine_shifted(bits: u128, step: impl Fn(u128, u32) -> u128) -> u128 {
    const { assert!(MAX_GAP == 5) };
    // The steps cover the distances 0 to 1, 0 to 3 and 0 to 5.
    step(step(step(bits, 1), 2), 2)
}

/// Returns the first bucket at or after `index` whose bit is set in `select(block.bitmap)`.
fn find_bucket(blocks: &[Block], index: usize, select: impl Fn(u64) -> u64) -> Option<usize> {
    let mut mask = u64::MAX << (index % BLOCK_LEN);
    for (block_index, block) in blocks.iter().enumerate().skip(index / BLOCK_LEN) {
        let bits = select(block.bitmap) & mask;
        if bits != 0 {
            return Some(block_index * BLOCK_LEN + bits.trailing_zeros() as usize);
        }
        mask = u64::MAX;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A bit-by-bit reference implementation of `close_gaps`.
    fn close_gaps_reference(bits: &[bool]) -> Vec<bool> {
        let mut closed = bits.to_vec();
        let set: Vec<usize> = (0..bits.len()).filter(|&index| bits[index]).collect();
        for pair in set.windows(2).filter(|pair| pair[1] - pair[0] <= MAX_GAP as usize + 1) {
            closed[pair[0]..pair[1]].fill(true);
        }
        closed
    }

    fn assert_gaps_closed(bits: &[bool]) {
        let word = |bits: &[bool]| {
            (0..).zip(bits).fold(0, |word, (index, bit)| word | u64::from(*bit) << index)
        };
        let words = |bits: &[bool]| -> Vec<u64> { bits.chunks(BLOCK_LEN).map(word).collect() };
        let to_block = |bitmap| Block { has_short_deltas: true, bitmap };
        let mut blocks: Vec<Block> = words(bits).into_iter().map(to_block).collect();
        close_gaps(&mut blocks);
        let bitmaps: Vec<u64> = blocks.iter().map(|block| block.bitmap).collect();
        assert_eq!(bitmaps, words(&close_gaps_reference(bits)));
    }

    #[test]
    fn short_gaps_are_closed_at_every_position() {
        for len in [BLOCK_LEN, 3 * BLOCK_LEN] {
            for first in 0..len {
                for second in first..len.min(first + 9) {
                    let bits = (0..len).map(|index| index == first || index == second);
                    assert_gaps_closed(&bits.collect::<Vec<_>>());
                }
            }
        }
        // Random bitmaps of varying density, from a xorshift generator.
        let mut state = 0x9E37_79B9_7F4A_7C15u64;
        for round in 0..2_000 {
            let bit = |_| {
                state ^= state << 13;
                state ^= state >> 7;
                state ^= state << 17;
                state.is_multiple_of(2 + round % 9)
            };
            assert_gaps_closed(&(0..4 * BLOCK_LEN).map(bit).collect::<Vec<_>>());
        }
    }
}
