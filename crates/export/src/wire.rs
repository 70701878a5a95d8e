//! Writes the subset of protobuf that the encoders need
//! (<https://protobuf.dev/programming-guides/encoding/>).
//!
//! A nested message is length-prefixed. One byte is reserved for the length, and the message is
//! moved if the length needs more. Most messages are shorter than 128 bytes and are never moved.

use tachometer_support::varint;

// The protobuf wire types.
const VARINT: u32 = 0;
pub(crate) const I64: u32 = 1;
pub(crate) const LEN: u32 = 2;

/// Appends protobuf fields to a buffer.
pub trait Wire {
    /// Returns the buffer that fields are appended to.
    fn buffer(&mut self) -> &mut Vec<u8>;

    /// Appends a variable-length integer.
    #[inline]
    fn varint(&mut self, value: u64) {
        varint::put(self.buffer(), value);
    }

    /// Writes an integer field, unless it is zero (as in proto3).
    #[inline]
    fn uint(&mut self, field: u32, value: u64) {
        if value != 0 {
            self.uint_always(field, value);
        }
    }

    /// Writes an integer field even if it is zero, as `oneof` and proto2 require.
    #[inline]
    fn uint_always(&mut self, field: u32, value: u64) {
        self.varint((field << 3 | VARINT).into());
        self.varint(value);
    }

    /// Writes a zigzag-encoded `sint32` or `sint64` field, unless it is zero.
    #[inline]
    fn sint(&mut self, field: u32, value: i64) {
        self.uint(field, zigzag(value));
    }

    /// Writes a `fixed64` field, even if it is zero.
    #[inline]
    fn fixed64(&mut self, field: u32, value: u64) {
        self.varint((field << 3 | I64).into());
        self.buffer().extend_from_slice(&value.to_le_bytes());
    }

    /// Writes a `double` field, even if it is zero.
    #[inline]
    fn double(&mut self, field: u32, value: f64) {
        self.fixed64(field, value.to_bits());
    }

    /// Writes a bytes or string field, unless it is empty.
    #[inline]
    fn bytes(&mut self, field: u32, value: &[u8]) {
        if !value.is_empty() {
            self.length(field, value.len());
            self.buffer().extend_from_slice(value);
        }
    }

    /// Writes the tag and length of a field. The caller appends `len` bytes of payload.
    #[inline]
    fn length(&mut self, field: u32, len: usize) {
        self.varint((field << 3 | LEN).into());
        self.varint(len as u64);
    }

    /// Writes a Prometheus label: a message with strings in fields 1 and 2.
    #[inline]
    fn pair(&mut self, field: u32, name: &[u8], value: &[u8]) {
        self.message(field, |out| {
            out.bytes(1, name);
            out.bytes(2, value);
        });
    }

    /// Writes a message or packed field whose payload `write` produces.
    #[inline]
    fn message(&mut self, field: u32, write: impl FnOnce(&mut Vec<u8>)) {
        self.message_with_hint(field, 0, write);
    }

    /// Like [`Wire::message`], but reserves a length prefix for a payload of about `len` bytes. A
    /// good estimate avoids moving the payload.
    #[inline]
    fn message_with_hint(&mut self, field: u32, len: usize, write: impl FnOnce(&mut Vec<u8>)) {
        self.varint((field << 3 | LEN).into());
        self.delimited_with_hint(len, write);
    }

    /// Writes the output of `write` with a length prefix, and returns the length. `len_hint` is an
    /// estimate of that length.
    #[inline]
    fn delimited_with_hint(&mut self, len_hint: usize, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        let out = self.buffer();
        let offset = out.len();
        let reserved_len = varint::len(len_hint as u64);
        match reserved_len {
            1 => out.push(0),
            reserved_len => out.extend_from_slice(&[0; 10][..reserved_len]),
        }
        write(out);
        let len = out.len() - offset - reserved_len;
        if reserved_len == 1 && len < 0x80 {
            out[offset] = len as u8;
        } else {
            put_length(out, offset, reserved_len, len);
        }
        len
    }
}

impl Wire for Vec<u8> {
    #[inline]
    fn buffer(&mut self) -> &mut Vec<u8> {
        self
    }
}

/// Applies zigzag encoding, which maps integers of small magnitude to small unsigned integers.
#[inline]
pub(crate) fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

/// Appends varints. Most take one or two bytes, in no predictable pattern, so the loop does not
/// branch on the length.
#[inline]
pub(crate) fn write_varints(out: &mut Vec<u8>, values: &[u64]) {
    const BLOCK_LEN: usize = 128;
    let mut block = [0u8; 2 * BLOCK_LEN + 1];
    for values in values.chunks(BLOCK_LEN) {
        // A value of more than 14 bits needs more than two bytes, so its block takes the slow path.
        if values.iter().fold(0, |all, value| all | value) >= 1 << 14 {
            for &value in values.iter() {
                out.varint(value);
            }
            continue;
        }
        let mut len = 0;
        for &value in values {
            let is_long = value >= 0x80;
            // Each value takes at most two bytes, so the mask never changes `len`. It lets the
            // compiler omit a bounds check.
            let offset = len & (2 * BLOCK_LEN - 1);
            block[offset] = value as u8 | u8::from(is_long) << 7;
            block[offset + 1] = (value >> 7) as u8;
            len += 1 + usize::from(is_long);
        }
        out.extend_from_slice(&block[..len]);
    }
}

/// Writes `len` as a varint into the `reserved_len` bytes at `offset`. If the varint has a
/// different size, this moves the payload that follows.
#[inline(never)]
fn put_length(buffer: &mut Vec<u8>, offset: usize, reserved_len: usize, len: usize) {
    let needed_len = varint::len(len as u64);
    if needed_len != reserved_len {
        let end = buffer.len();
        buffer.resize(end + needed_len, 0);
        buffer.copy_within(offset + reserved_len..end, offset + needed_len);
        buffer.truncate(end + needed_len - reserved_len);
    }
    fill_with_varint(&mut buffer[offset..offset + needed_len], len);
}

/// Writes `value` as a varint of exactly `bytes.len()` bytes. Decoders accept the padding.
#[inline]
pub(crate) fn fill_with_varint(bytes: &mut [u8], mut value: usize) {
    for byte in &mut *bytes {
        *byte = value as u8 | 0x80;
        value >>= 7;
    }
    debug_assert_eq!(value, 0, "the value needs more than {} bytes", bytes.len());
    bytes[bytes.len() - 1] &= 0x7F;
}

/// A reusable buffer that appends values without branching on their length. It copies a fixed
/// number of bytes, and then advances only by the value's real length.
#[derive(Debug, Default)]
pub(crate) struct PaddedBuffer {
    /// The first `len` bytes are the contents. The rest is spare space for fixed-size copies.
    bytes: Vec<u8>,
    len: usize,
}

impl PaddedBuffer {
    /// The maximum number of values per call to [`PaddedBuffer::short_varints`].
    const MAX_SHORT_VARINTS: usize = 64;

    #[inline]
    pub(crate) fn clear(&mut self) {
        self.len = 0;
    }

    /// Appends the first `len` bytes of `bytes`.
    #[inline]
    pub(crate) fn put<const N: usize>(&mut self, bytes: &[u8; N], len: usize) {
        *self.spare() = *bytes;
        self.len += len;
    }

    /// Lets `write` fill `N` spare bytes, and appends as many of them as it returns.
    #[inline]
    pub(crate) fn put_with<const N: usize>(&mut self, write: impl FnOnce(&mut [u8; N]) -> usize) {
        self.len += write(self.spare());
    }

    #[inline]
    pub(crate) fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.len]
    }

    /// Returns `N` bytes of spare capacity.
    #[inline]
    fn spare<const N: usize>(&mut self) -> &mut [u8; N] {
        if self.bytes.len() - self.len < N {
            self.grow(N);
        }
        self.bytes[self.len..].first_chunk_mut().expect("the buffer has `N` spare bytes")
    }

    #[cold]
    fn grow(&mut self, additional: usize) {
        self.bytes.resize((self.bytes.len() * 2).max(self.len + additional), 0);
    }

    /// Writes a varint, without branching on its length if it fits in 32 bits.
    #[inline]
    pub(crate) fn varint(&mut self, value: u64) {
        let Ok(small) = u32::try_from(value) else { return self.long_varint(value) };
        let (bytes, len) = varint_as_word(small);
        self.put(&bytes.to_le_bytes(), len);
    }

    #[cold]
    fn long_varint(&mut self, value: u64) {
        let mut bytes = Vec::with_capacity(10);
        bytes.varint(value);
        self.spare::<10>()[..bytes.len()].copy_from_slice(&bytes);
        self.len += bytes.len();
    }

    /// Appends up to [`PaddedBuffer::MAX_SHORT_VARINTS`] varints of one or two bytes. Each is
    /// already encoded, in little-endian order.
    #[inline]
    pub(crate) fn short_varints(&mut self, varints: &[u16]) {
        debug_assert!(varints.len() <= Self::MAX_SHORT_VARINTS);
        // With 257 elements, neither an 8-bit index nor the index after it needs a bounds check.
        let spare: &mut [u8; 257] = self.spare();
        let mut len = 0;
        for &varint in varints {
            let [first, second] = varint.to_le_bytes();
            let offset = len & 0xFF;
            spare[offset] = first;
            spare[offset + 1] = second;
            len += 1 + usize::from(first >> 7);
        }
        self.len += len;
    }
}

/// Returns the bytes of a varint, packed into a little-endian word, and its length.
#[inline]
pub(crate) fn varint_as_word(value: u32) -> (u64, usize) {
    let value = u64::from(value);
    let group_bits = |group: u32| (value >> (7 * group) & 0x7F) << (8 * group);
    let groups = group_bits(0) | group_bits(1) | group_bits(2) | group_bits(3) | group_bits(4);
    // Divides the bit length by seven, rounding up. This is exact for up to 35 bits.
    let len = ((64 - (value | 1).leading_zeros()) * 37 + 222) >> 8;
    let continuation_bits = 0x8080_8080_8080_8080 & ((1u64 << (8 * (len - 1))) - 1);
    (groups | continuation_bits, len as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_padded_buffer_encodes_the_same_varints_as_wire() {
        let values = || (0..64).flat_map(|bit| [1u64 << bit, (1 << bit) - 1, u64::MAX >> bit]);
        let (mut single, mut padded) = (Vec::new(), PaddedBuffer::default());
        for value in values() {
            single.varint(value);
            padded.varint(value);
        }
        assert!(single.len() > 500);
        assert_eq!(single, padded.as_slice());
        let short = |value: u32| varint_as_word(value).0 as u16;
        single.clear();
        padded.clear();
        for values in (0..1u32 << 14).collect::<Vec<_>>().chunks(PaddedBuffer::MAX_SHORT_VARINTS) {
            for &value in values.iter() {
                single.varint(value.into());
            }
            padded.short_varints(&values.iter().map(|&value| short(value)).collect::<Vec<_>>());
        }
        assert_eq!(single, padded.as_slice());
    }

    #[test]
    fn length_prefixes_are_correct_for_any_size_and_estimate() {
        for len in [0, 1, 127, 128, 16_383, 16_384, 3_000_000] {
            let mut out = vec![0xAA];
            out.message(5, |out| out.resize(out.len() + len, 7));
            // 0xAA was already in the buffer, and 0x2A is the tag of the length-delimited field 5.
            let mut expected = vec![0xAA, 0x2A];
            expected.varint(len as u64);
            expected.resize(expected.len() + len, 7);
            assert_eq!(out, expected, "{len}");
            for guess in [0, 200, 20_000, 4_000_000] {
                let mut out = vec![0xAA, 0x2A];
                let written_len =
                    out.delimited_with_hint(guess, |out| out.resize(out.len() + len, 7));
                assert_eq!((out, written_len), (expected.clone(), len), "{guess}");
            }
        }
    }

    #[test]
    fn varint_len_and_batch_encoding_match_single_varints() {
        let small = (0..1_000).map(|value| value * 16);
        let large = (0..64).flat_map(|bit| [1u64 << bit, (1 << bit) - 1, u64::MAX >> bit]);
        let full = std::iter::repeat_n((1 << 14) - 1, 256);
        for values in [small.collect::<Vec<u64>>(), large.collect(), full.collect(), vec![]] {
            let (mut single, mut many) = (vec![7], vec![7]);
            for &value in &values {
                let from = single.len();
                single.varint(value);
                assert_eq!(varint::len(value), single.len() - from, "{value}");
            }
            write_varints(&mut many, &values);
            assert_eq!(single, many);
        }
    }
}
