//! Encodes and decodes the numbers in a row. Decoding never panics: invalid input yields an error
//! with a reason.

use crate::encoding::bits::{unzigzag, zigzag};
use crate::encoding::plain::SmallDelta;
use tachometer_engine::columns::BucketDelta;
use tachometer_engine::naming::Labels;
use tachometer_support::varint;

/// Writes a zigzag varint, so that small values of either sign take few bytes.
pub(super) fn put_signed(out: &mut Vec<u8>, value: i64) {
    varint::put(out, zigzag(value));
}

pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    varint::put(out, text.len() as u64);
    out.extend_from_slice(text.as_bytes());
}

pub(super) fn put_labels(out: &mut Vec<u8>, labels: &Labels) {
    varint::put(out, labels.len() as u64);
    for (name, value) in labels {
        put_text(out, name);
        put_text(out, value);
    }
}

/// Writes the XOR of the bits of two floats, without the leading and trailing zero bytes of the
/// result.
///
/// The first byte holds the number of omitted leading bytes in its high four bits, and the number
/// of omitted trailing bytes in its low four bits.
pub(super) fn put_float(out: &mut Vec<u8>, bits: u64, previous: u64) {
    let differing = bits ^ previous;
    let leading = (differing.leading_zeros() / 8).min(7) as usize;
    let trailing = if differing == 0 { 0 } else { (differing.trailing_zeros() / 8) as usize };
    out.push((leading << 4 | trailing) as u8);
    out.extend_from_slice(&differing.to_be_bytes()[leading..8 - trailing]);
}

/// Writes a histogram's delta: the number of buckets, then each bucket, then the sum. A bucket is
/// written as the number of buckets skipped since the previous one, followed by its count.
pub(super) fn put_delta(out: &mut Vec<u8>, delta: &BucketDelta) {
    varint::put(out, delta.buckets.len() as u64);
    let mut next_bucket = 0;
    for &(bucket_index, count) in &delta.buckets {
        varint::put(out, u64::from(bucket_index - next_bucket));
        varint::put(out, count);
        next_bucket = bucket_index + 1;
    }
    varint::put_wide(out, delta.sum);
}

/// The unread remainder of a row.
#[derive(Debug)]
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    #[inline]
    pub(super) fn byte(&mut self) -> Result<u8, &'static str> {
        let (&byte, rest) =
            self.0.split_first().ok_or("the data ends in the middle of a number")?;
        self.0 = rest;
        Ok(byte)
    }

    #[inline]
    pub(super) fn take(&mut self, bytes: usize) -> Result<&'a [u8], &'static str> {
        let (taken, rest) =
            self.0.split_at_checked(bytes).ok_or("the data ends in the middle of a string")?;
        self.0 = rest;
        Ok(taken)
    }

    /// Reads what [`varint::put`] wrote.
    #[inline(always)]
    pub(super) fn varint(&mut self) -> Result<u64, &'static str> {
        varint::take(&mut self.0)
    }

    /// Reads what [`put_signed`] wrote.
    #[inline(always)]
    pub(super) fn signed(&mut self) -> Result<i64, &'static str> {
        self.varint().map(unzigzag)
    }

    /// Reads the length of a list whose items take at least one byte each.
    #[inline]
    pub(super) fn count(&mut self) -> Result<usize, &'static str> {
        let count = self.varint()?;
        if count > self.0.len() as u64 {
            return Err("a count exceeds the remaining data");
        }
        Ok(count as usize)
    }

    /// Reads what [`put_text`] wrote, which must be at most `limit` bytes long.
    pub(super) fn text(&mut self, limit: usize) -> Result<&'a str, &'static str> {
        let length = self.count()?;
        if length > limit {
            return Err("a string is longer than the limit");
        }
        std::str::from_utf8(self.take(length)?).map_err(|_| "a string is not valid UTF-8")
    }

    /// Reads what [`put_float`] wrote. `previous` and the result are the bits of floats.
    #[inline]
    pub(super) fn float(&mut self, previous: u64) -> Result<u64, &'static str> {
        let header = self.byte()?;
        let (leading, trailing) = (usize::from(header >> 4), usize::from(header & 15));
        if leading + trailing >= 8 {
            return Err("a float has no bytes");
        }
        let bytes = self.take(8 - trailing - leading)?.iter();
        Ok(previous ^ bytes.fold(0, |bits, &byte| bits << 8 | u64::from(byte)) << (8 * trailing))
    }

    /// Reads what [`put_delta`] wrote, if it is a [`SmallDelta`]. Otherwise returns `None` and
    /// reads nothing. The caller must validate all bucket indices, and every count but the first.
    #[inline(always)]
    pub(super) fn small_delta(&mut self) -> Option<SmallDelta<'a>> {
        let mut input = Input(self.0);
        let other_buckets =
            u32::try_from(varint::take_short(&mut input.0)?).ok()?.checked_sub(1)?;
        let first_bucket = u32::try_from(varint::take_short(&mut input.0)?).ok()?;
        let first_count = varint::take_short(&mut input.0)?;
        let rest = input.take((other_buckets as usize).checked_mul(2)?).ok()?;
        // `is_ascii` checks that every remaining gap and count is a one-byte varint.
        if first_count == 0 || !rest.is_ascii() {
            return None;
        }
        let sum = varint::take_short(&mut input.0)?;
        self.0 = input.0;
        Some(SmallDelta { first_bucket, first_count, rest: rest.as_chunks().0, sum })
    }

    /// Reads what [`put_delta`] wrote. Calls `each` with the index and count of every bucket, and
    /// returns the sum. Fails if a bucket index is not below `limit`, or if a count is zero.
    #[inline(always)]
    pub(super) fn delta(
        &mut self,
        limit: u32,
        mut each: impl FnMut(u32, u64),
    ) -> Result<u128, &'static str> {
        let length = self.count()?;
        let mut rest = self.0;
        let mut next_bucket = 0u64;
        for _ in 0..length {
            let (gap, count);
            (gap, count, rest) = match rest {
                [gap, count, rest @ ..] if gap | count < 0x80 => {
                    (u64::from(*gap), u64::from(*count), rest)
                }
                rest => {
                    let mut input = Input(rest);
                    (input.varint()?, input.varint()?, input.0)
                }
            };
            let bucket_index = next_bucket.saturating_add(gap);
            if bucket_index >= u64::from(limit) || count == 0 {
                return Err("a bucket is invalid");
            }
            each(bucket_index as u32, count);
            next_bucket = bucket_index + 1;
        }
        self.0 = rest;
        varint::take_wide(&mut self.0)
    }
}
