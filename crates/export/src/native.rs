//! Writes Prometheus native histograms.
//!
//! A native histogram has a *schema* (its resolution), a bucket for zeros, *spans* (runs of
//! consecutive buckets) and *deltas* (each bucket's count minus the previous bucket's count).
//!
//! Counts are first accumulated by exponential bucket ([`Buckets`]). In each block of 64 buckets, a
//! bitmap marks the non-empty ones. If they lie close together, the deltas of the whole block
//! are encoded at once, in loops that can be vectorized. Otherwise only the non-empty buckets are
//! visited.
//!
//! Neither way branches on the gaps between buckets, because a mispredicted branch costs more than
//! a little redundant work.

use super::exponential::{BLOCK_LEN, Buckets, WrappingCount, schema};
use super::wire::{LEN, PaddedBuffer, Wire, zigzag};
use std::hint::select_unpredictable;
use tachometer_engine::HistogramSnapshot;

/// Prometheus' default width of the zero bucket. Only the value zero ever falls in it.
pub(crate) const ZERO_THRESHOLD: f64 = 2.938_735_877_055_719e-39;

/// The longest run of empty buckets within a span. A new span costs at least six bytes and an empty
/// bucket costs one byte, so writing up to five empty buckets is cheaper than starting a new span.
const MAX_GAP: i32 = 5;

/// The coarsest Prometheus schema, in which each bucket bound is 65,536 times the previous one.
const COARSEST_SCHEMA: i32 = -4;

/// A block with fewer non-empty buckets than this is not worth encoding at once.
const MIN_DENSE_BUCKETS: u32 = 32;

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
    narrow: Buckets<u32>,
    /// The counts of any larger histogram.
    wide: Buckets<u64>,
    spans: Spans,
}

/// The spans and deltas of one histogram. Buckets are identified by their positions in
/// [`Buckets::counts`].
#[derive(Debug, Default)]
struct Spans {
    /// For each span, the end of the previous span and its own start. One more entry has the end of
    /// the last span. The rest is spare space.
    gaps: Vec<(i32, i32)>,
    /// The number of spans.
    len: usize,
    /// The encoded deltas of the buckets in all spans.
    deltas: PaddedBuffer,
}

impl NativeWriter {
    /// Writes the schema, the zero bucket, the spans of buckets and the deltas between their
    /// counts. The bucket width is doubled until there are at most `max_buckets` buckets.
    #[inline]
    pub(crate) fn write(
        &mut self,
        out: &mut Vec<u8>,
        histogram: &HistogramSnapshot,
        fields: &FieldNumbers,
        max_buckets: usize,
    ) {
        let NativeWriter { narrow, wide, spans } = self;
        // If the total is below 2^31, the difference of any two counts fits in an `i32`, so 32-bit
        // arithmetic is exact.
        if histogram.count() <= i32::MAX as u64 {
            spans.write(out, histogram, fields, max_buckets, narrow);
        } else {
            spans.write(out, histogram, fields, max_buckets, wide);
        }
    }
}

impl Spans {
    /// See [`NativeWriter::write`].
    #[inline]
    fn write<T: WrappingCount>(
        &mut self,
        out: &mut Vec<u8>,
        histogram: &HistogramSnapshot,
        fields: &FieldNumbers,
        max_buckets: usize,
        buckets: &mut Buckets<T>,
    ) {
        let mut schema = schema(histogram.precision());
        buckets.fill(histogram);
        self.fill(buckets);
        while schema > COARSEST_SCHEMA
            && buckets.counts.len() > max_buckets
            && self.iter().map(|(start, end)| (end - start) as usize).sum::<usize>() > max_buckets
        {
            buckets.coarsen();
            schema -= 1;
            self.fill(buckets);
        }

        out.sint(fields.schema, schema.into());
        out.double(fields.zero_threshold, ZERO_THRESHOLD);
        out.uint_always(fields.zero_count, buckets.zero_count);
        // The first span's offset is relative to the index zero.
        let mut previous_end = -buckets.first_index;
        for (start, end) in self.iter() {
            write_span(
                out,
                fields.spans,
                zigzag((start - previous_end).into()),
                (end - start) as u64,
            );
            previous_end = end;
        }
        out.bytes(fields.deltas, self.deltas.as_slice());
    }

    /// Returns the start and the end of each span.
    #[inline]
    fn iter(&self) -> impl Iterator<Item = (i32, i32)> {
        self.gaps[..=self.len].windows(2).map(|pair| (pair[0].1, pair[1].0))
    }

    /// Computes the spans and the deltas of `buckets`.
    #[inline]
    fn fill<T: WrappingCount>(&mut self, buckets: &Buckets<T>) {
        let Buckets { counts, bitmaps, .. } = buckets;
        let Spans { gaps, deltas, .. } = self;
        let max_gaps = counts.len() / MAX_GAP as usize + 2;
        if gaps.len() < max_gaps {
            gaps.resize(max_gaps.next_power_of_two(), (0, 0));
        }
        deltas.clear();
        let gaps = &mut gaps[..];
        let mut len = 0;
        let mut varints = [0; BLOCK_LEN];
        // The position after the last bucket that was written, and that bucket's count.
        let (mut end, mut previous) = (-MAX_GAP - 1, 0);
        let blocks = counts.as_chunks::<BLOCK_LEN>().0.iter().zip(bitmaps.iter().copied());
        for ((block, mut bitmap), start) in blocks.zip((0..).step_by(BLOCK_LEN)) {
            let is_dense = is_one_dense_span(bitmap)
                && T::as_narrow(&counts[start as usize..])
                    .is_some_and(|rest| encode_short_deltas(&mut varints, &rest[1..], rest));
            // In a dense block, only the first bucket is visited. Its delta depends on the gap.
            let rest = if is_dense { bitmap & (bitmap - 1) } else { 0 };
            bitmap ^= rest;
            while bitmap != 0 {
                let bit = bitmap.trailing_zeros() as usize % BLOCK_LEN;
                bitmap &= bitmap - 1;
                let (position, count) = (start + bit as i32, block[bit].into());
                let starts_span = position - end > MAX_GAP;
                gaps[len] = (end, position);
                len += usize::from(starts_span);
                let empty = select_unpredictable(starts_span, 0, position - end);
                write_deltas(deltas, previous, empty as usize, count);
                (end, previous) = (position + 1, count);
            }
            if rest != 0 {
                let last = rest.ilog2() as usize;
                deltas.short_varints(&varints[(end - start) as usize - 1..last]);
                (end, previous) = (start + last as i32 + 1, block[last].into());
            }
        }
        gaps[len] = (end, end);
        self.len = len;
    }
}

/// Writes the deltas that lead from the count `previous`, through `empty` empty buckets, to `count`.
#[inline(always)]
fn write_deltas(deltas: &mut PaddedBuffer, previous: u64, empty: usize, count: u64) {
    let next = select_unpredictable(empty == 0, count, 0);
    let first = zigzag(next.wrapping_sub(previous) as i64);
    if previous | count < 64 {
        // Each delta takes one byte, and those between two empty buckets are zero.
        let bytes = first | (2 * (count - next)) << (8 * empty);
        return deltas.put(&bytes.to_le_bytes(), empty + 1);
    }
    deltas.varint(first);
    if empty > 0 {
        deltas.put(&[0; MAX_GAP as usize], empty - 1);
        deltas.varint(zigzag(count as i64));
    }
}

/// Writes a span as the field `number`. Its field 1 is the zigzag-encoded `offset` from the end of
/// the previous span, and its field 2 is its length.
#[inline(always)]
fn write_span(out: &mut Vec<u8>, number: u32, offset: u64, len: u64) {
    if offset != 0 && (offset | len | u64::from(number << 3)) < 0x80 {
        let tag = (number << 3 | LEN) as u8;
        return out.extend_from_slice(&[tag, 4, 1 << 3, offset as u8, 2 << 3, len as u8]);
    }
    out.message(number, |out| {
        out.uint(1, offset);
        out.uint(2, len);
    });
}

/// Returns `true` if `bitmap` has at least [`MIN_DENSE_BUCKETS`] set bits, and no gap between them
/// is longer than [`MAX_GAP`].
#[inline]
fn is_one_dense_span(bitmap: u64) -> bool {
    if bitmap.count_ones() < MIN_DENSE_BUCKETS {
        return false;
    }
    let empty = !bitmap & u64::MAX << bitmap.trailing_zeros() & u64::MAX >> bitmap.leading_zeros();
    (1..=MAX_GAP).fold(empty, |starts, shift| starts & empty >> shift) == 0
}

/// Sets each `varints[i]` to the zigzag varint of `counts[i] - previous[i]`. Returns whether every
/// varint fits into two bytes.
///
/// It takes slices of unknown length and is never inlined, so that the compiler vectorizes its loop.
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

#[cfg(test)]
mod tests;
