//! A byte-aligned encoding of histogram deltas: the populated buckets and the exact sum of each
//! row.
//!
//! Rows without an increase are omitted. A stored row starts with its distance from the previous
//! stored row and its length in bytes, so that a reader can skip the rows that it does not need.
//!
//! Most buckets take one byte. The upper bits hold the gap (the number of empty buckets) since the
//! previous bucket. The lower bits hold the count inline, if it is small.

use std::ops::Range;
use tachometer_engine::columns::BucketDelta;
use tachometer_support::varint;

/// The number of bits for an inline count in a row. It is small because a row adds few values to
/// each bucket.
const ROW_COUNT_BITS: u32 = 2;
/// The number of bits for an inline count in a cumulative histogram.
const CUMULATIVE_COUNT_BITS: u32 = 11;
/// The size of the stack buffer in which [`put`] collects buckets before it appends them.
const BUFFER_BYTES: usize = 64;

/// A delta in which every bucket except the first has a small gap and a small count. Nearly all
/// rows have this form. It borrows its bytes from a record of the on-disk log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SmallDelta<'a> {
    /// The index of the first bucket.
    pub(crate) first_bucket: u32,
    pub(crate) first_count: u64,
    /// The gap before each further bucket, and its count. Both are below 128.
    pub(crate) rest: &'a [[u8; 2]],
    pub(crate) sum: u64,
}

/// Appends the increase `delta`, which comes `distance` rows after the previous non-empty row.
pub(crate) fn push(out: &mut Vec<u8>, distance: u32, delta: &BucketDelta) {
    push_with(out, distance, |out| put::<ROW_COUNT_BITS>(out, delta));
}

/// Like [`push`], but faster for a [`SmallDelta`]. Both functions write the same bytes.
#[inline]
pub(crate) fn push_small(out: &mut Vec<u8>, distance: u32, delta: &SmallDelta<'_>) {
    const MAX_INLINE: u8 = (1 << ROW_COUNT_BITS) - 1;
    push_with(out, distance, |out| {
        varint::put(out, delta.sum);
        put_bucket::<ROW_COUNT_BITS>(out, delta.first_bucket, delta.first_count);
        let mut used = out.len();
        // A bucket takes at most three bytes: two for the gap and inline count, and one for the
        // rest of the count.
        out.resize(used + 3 * delta.rest.len(), 0);
        let bytes = out.as_mut_slice();
        for &[gap, count] in delta.rest {
            let inline_count = u32::from((count - 1).min(MAX_INLINE));
            let (encoded, length) =
                two_byte_varint(u32::from(gap) << ROW_COUNT_BITS | inline_count);
            bytes[used..used + 2].copy_from_slice(&encoded);
            used += length;
            if count > MAX_INLINE {
                bytes[used] = count - 1 - MAX_INLINE;
                used += 1;
            }
        }
        out.truncate(used);
    });
}

/// Appends a row, calling `write` to encode its sum and buckets.
#[inline]
fn push_with(out: &mut Vec<u8>, distance: u32, write: impl FnOnce(&mut Vec<u8>)) {
    varint::put(out, distance.into());
    let start = out.len();
    // A placeholder for the length, which is known only after the row is written.
    out.push(0);
    write(out);
    let length = out.len() - start - 1;
    if length < 0x80 {
        out[start] = length as u8;
        return;
    }

    // The length needs more than one byte, so write it after the row and move it to the front.
    let end = out.len();
    varint::put(out, length as u64);
    out[start] = out.remove(end);
    let extra_bytes = out.len() - end;
    out[start + 1..].rotate_right(extra_bytes);
}

/// A position between two rows. It stays valid when rows are appended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cursor {
    pub(crate) offset: usize,
    /// The index of the last non-empty row before this position.
    row: u32,
}

/// Calls `each` with the index and the delta of every non-empty row in `rows`.
pub(crate) fn rows(bytes: &[u8], rows: Range<u32>, each: impl FnMut(u32, &BucketDelta)) {
    rows_from(bytes, &mut Cursor::default(), rows, each);
}

/// Like [`rows`], but resumes at `cursor`, and moves the cursor past the last row that was read.
/// Restarts from the beginning if the cursor is already past the first requested row.
pub(crate) fn rows_from(
    bytes: &[u8],
    cursor: &mut Cursor,
    rows: Range<u32>,
    mut each: impl FnMut(u32, &BucketDelta),
) {
    if cursor.row >= rows.start || cursor.offset > bytes.len() {
        *cursor = Cursor::default();
    }
    let mut rest = &bytes[cursor.offset..];
    let mut delta = BucketDelta::default();
    while !rest.is_empty() {
        let (distance, body) = take_row(&mut rest);
        let row = cursor.row.wrapping_add(distance);
        if row >= rows.end {
            return;
        }
        *cursor = Cursor { offset: bytes.len() - rest.len(), row };
        if row >= rows.start {
            take_delta(body, ROW_COUNT_BITS, &mut delta);
            each(row, &delta);
        }
    }
}

/// Adds up the sums of the rows in `rows`, without decoding their buckets.
pub(crate) fn sum(mut bytes: &[u8], rows: Range<u32>) -> u128 {
    let mut row = 0_u32;
    let mut sum = 0_u128;
    while !bytes.is_empty() {
        let (distance, mut body) = take_row(&mut bytes);
        row = row.wrapping_add(distance);
        if row >= rows.end {
            break;
        }
        if row >= rows.start {
            sum = sum.wrapping_add(take_varint(&mut body));
        }
    }
    sum
}

/// Reads the next row into `delta`, and returns its distance from the previous row.
pub(crate) fn take_next_row(bytes: &mut &[u8], delta: &mut BucketDelta) -> u32 {
    let (distance, body) = take_row(bytes);
    take_delta(body, ROW_COUNT_BITS, delta);
    distance
}

/// Encodes a histogram's cumulative value before its first row.
pub(crate) fn encode_cumulative(delta: &BucketDelta) -> Vec<u8> {
    let mut out = Vec::with_capacity(16 + 2 * delta.buckets.len());
    put::<CUMULATIVE_COUNT_BITS>(&mut out, delta);
    out.shrink_to_fit();
    out
}

/// Decodes the output of [`encode_cumulative`].
pub(crate) fn decode_cumulative(bytes: &[u8]) -> BucketDelta {
    // A bucket mostly takes two bytes.
    let mut delta = BucketDelta { buckets: Vec::with_capacity(bytes.len() / 2), sum: 0 };
    take_delta(bytes, CUMULATIVE_COUNT_BITS, &mut delta);
    delta
}

/// Removes the next row from `bytes`. Returns its distance from the previous row, and its encoded
/// sum and buckets.
fn take_row<'a>(bytes: &mut &'a [u8]) -> (u32, &'a [u8]) {
    let distance = take_short_varint(bytes) as u32;
    let length = take_short_varint(bytes).min(bytes.len() as u64) as usize;
    let (body, rest) = bytes.split_at(length);
    *bytes = rest;
    (distance, body)
}

/// Writes the sum, followed by one varint per bucket. The varint's upper bits hold the gap to the
/// previous bucket, and its lower `BITS` bits hold the count minus one. If the lower bits are all
/// ones, a second varint holds the rest of the count.
fn put<const BITS: u32>(out: &mut Vec<u8>, delta: &BucketDelta) {
    varint::put_wide(out, delta.sum);
    let mut next_bucket = 0;
    let max_inline = (1 << BITS) - 1;
    let mut rest = delta.buckets.as_slice();
    while !rest.is_empty() {
        // Collect buckets in the buffer for as long as each fits a varint of two bytes (14 bits).
        let mut buffer = [0; BUFFER_BYTES + 1];
        let (mut used_bytes, mut buckets_done) = (0, 0);
        for &(bucket_index, count) in rest.iter().take(BUFFER_BYTES / 2) {
            let gap = bucket_index - next_bucket;
            let count_minus_one = count - 1;
            if count_minus_one >= max_inline || gap >= 1 << (14 - BITS) {
                break;
            }
            let (bytes, length) = two_byte_varint(gap << BITS | count_minus_one as u32);
            // The modulo never changes the index, but it eliminates the bounds check.
            buffer[used_bytes % BUFFER_BYTES..][..2].copy_from_slice(&bytes);
            used_bytes += length;
            buckets_done += 1;
            next_bucket = bucket_index + 1;
        }
        out.extend_from_slice(&buffer[..used_bytes]);

        // If the loop stopped early, the next bucket needs the general encoding.
        let stopped_early = buckets_done < BUFFER_BYTES / 2;
        if stopped_early && let Some(&(bucket_index, count)) = rest.get(buckets_done) {
            put_bucket::<BITS>(out, bucket_index - next_bucket, count);
            buckets_done += 1;
            next_bucket = bucket_index + 1;
        }
        rest = &rest[buckets_done..];
    }
}

/// Writes one bucket in the format of [`put`], for any gap and count.
#[inline]
fn put_bucket<const BITS: u32>(out: &mut Vec<u8>, gap: u32, count: u64) {
    let count_minus_one = count - 1;
    let max_inline = (1 << BITS) - 1;
    varint::put(out, u64::from(gap) << BITS | count_minus_one.min(max_inline));
    if count_minus_one >= max_inline {
        varint::put(out, count_minus_one - max_inline);
    }
}

/// Returns the varint of a value below 2¹⁴, and its length. One code path handles both lengths,
/// because a branch would be mispredicted half of the time.
#[inline(always)]
fn two_byte_varint(value: u32) -> ([u8; 2], usize) {
    let is_long = u32::from(value >= 0x80);
    // Adding `value & !0x7f` doubles the upper seven bits, which shifts them into the second byte.
    (((value + (value & !0x7f) + (is_long << 7)) as u16).to_le_bytes(), 1 + is_long as usize)
}

/// Decodes the output of [`put`] into `delta`. `bits` is the number of bits for an inline count.
fn take_delta(mut bytes: &[u8], bits: u32, delta: &mut BucketDelta) {
    delta.buckets.clear();
    delta.sum = take_varint(&mut bytes);
    if bits == ROW_COUNT_BITS {
        // Most buckets take one byte. Reserve one per byte, so that the list grows at most once.
        delta.buckets.reserve(bytes.len());
    }
    let mut next_bucket = 0u32;
    let max_inline = (1 << bits) - 1;
    while !bytes.is_empty() {
        let combined = take_short_varint(&mut bytes);
        let bucket_index = next_bucket.wrapping_add((combined >> bits) as u32);
        let mut count_minus_one = combined & max_inline;
        if count_minus_one == max_inline {
            count_minus_one = count_minus_one.wrapping_add(take_short_varint(&mut bytes));
        }
        delta.buckets.push((bucket_index, count_minus_one.wrapping_add(1)));
        next_bucket = bucket_index.wrapping_add(1);
    }
}

/// Reads a varint that usually has one or two bytes, without branching between those cases.
#[inline]
fn take_short_varint(bytes: &mut &[u8]) -> u64 {
    match **bytes {
        [first, second, ..] if first & second < 0x80 => {
            let is_long = first >> 7;
            *bytes = &bytes[1 + usize::from(is_long)..];
            u64::from(first & 0x7f) | u64::from(second & is_long.wrapping_neg()) << 7
        }
        _ => take_varint(bytes) as u64,
    }
}

/// Reads a varint of up to 128 bits. An invalid one is read as 0.
pub(crate) fn take_varint(bytes: &mut &[u8]) -> u128 {
    varint::take_wide(bytes).unwrap_or(0)
}
