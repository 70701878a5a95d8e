//! Writes Protocol buffers (<https://protobuf.dev/programming-guides/encoding/>), as far as encoders here need it.
//!
//! A nested message carries its length in front. Room for one byte of length is left before the message is written, and the
//! message is moved if its length needs more: most are shorter than 128 bytes, and for those nothing moves.

const VARINT: u32 = 0;
const I64: u32 = 1;
const LEN: u32 = 2;

/// Appends protobuf fields to a buffer.
pub trait Wire {
    /// Returns the output.
    fn buffer(&mut self) -> &mut Vec<u8>;

    /// Appends a variable-length integer.
    #[inline]
    fn varint(&mut self, mut value: u64) {
        let out = self.buffer();
        while value >= 0x80 {
            out.push(value as u8 | 0x80);
            value >>= 7;
        }
        out.push(value as u8);
    }

    /// Field `number`, an integer; nothing if it is zero, as in proto3.
    #[inline]
    fn uint(&mut self, number: u32, value: u64) {
        if value != 0 {
            self.uint_always(number, value);
        }
    }

    /// As [`Wire::uint`], also if it is zero: inside a `oneof`, or in proto2.
    #[inline]
    fn uint_always(&mut self, number: u32, value: u64) {
        self.varint((number << 3 | VARINT).into());
        self.varint(value);
    }

    /// Field `number`, a `sint32` or `sint64`: zigzag.
    #[inline]
    fn sint(&mut self, number: u32, value: i64) {
        self.uint(number, zigzag(value));
    }

    /// Field `number`, a `fixed64`, also if it is zero.
    #[inline]
    fn fixed64(&mut self, number: u32, value: u64) {
        self.varint((number << 3 | I64).into());
        self.buffer().extend_from_slice(&value.to_le_bytes());
    }

    /// Field `number`, a `double`, also if it is zero.
    #[inline]
    fn double(&mut self, number: u32, value: f64) {
        self.fixed64(number, value.to_bits());
    }

    /// Field `number`, bytes or a string; nothing if it is empty.
    #[inline]
    fn bytes(&mut self, number: u32, value: &[u8]) {
        if !value.is_empty() {
            self.length(number, value.len());
            self.buffer().extend_from_slice(value);
        }
    }

    /// Tag and length of field `number`, a message or a string of `len` bytes that follow.
    #[inline]
    fn length(&mut self, number: u32, len: usize) {
        self.varint((number << 3 | LEN).into());
        self.varint(len as u64);
    }

    /// Field `number`, a message with a string in each of its first two fields: how Prometheus has labels.
    fn pair(&mut self, number: u32, name: &[u8], value: &[u8]) {
        self.message(number, |out| {
            out.bytes(1, name);
            out.bytes(2, value);
        });
    }

    /// Field `number`, a message or packed numbers that `write` writes.
    #[inline]
    fn message(&mut self, number: u32, write: impl FnOnce(&mut Vec<u8>)) {
        self.message_like(number, 0, write);
    }

    /// As [`Wire::message`], if the length is likely to be about `len`.
    #[inline]
    fn message_like(&mut self, number: u32, len: usize, write: impl FnOnce(&mut Vec<u8>)) {
        self.varint((number << 3 | LEN).into());
        self.delimited_like(len, write);
    }

    /// A length, which is likely to be about `len`, and what `write` writes. Returns the length.
    #[inline]
    fn delimited_like(&mut self, len: usize, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        let out = self.buffer();
        let (at, room) = (out.len(), varint_len(len as u64));
        match room {
            1 => out.push(0),
            room => out.extend_from_slice(&[0; 10][..room]),
        }
        write(out);
        let len = out.len() - at - room;
        if room == 1 && len < 0x80 {
            out[at] = len as u8;
        } else {
            put_length(out, at, room, len);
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

/// Maps small negative numbers to small positive ones.
pub(crate) fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

/// How many bytes a varint has.
#[inline]
pub(crate) const fn varint_len(value: u64) -> usize {
    // Seven bits a byte, without a division.
    ((63 - (value | 1).leading_zeros()) as usize * 9 + 73) / 64
}

/// Appends variable-length integers. Most have one or two bytes in no predictable order, so no branch depends on it.
pub(crate) fn varints(out: &mut Vec<u8>, values: &[u64]) {
    const BLOCK: usize = 128;
    let mut block = [0u8; 2 * BLOCK + 1];
    for values in values.chunks(BLOCK) {
        if values.iter().fold(0, |all, value| all | value) >= 1 << 14 {
            values.iter().for_each(|&value| out.varint(value));
            continue;
        }
        let mut len = 0;
        for &value in values {
            let is_long = value >= 0x80;
            // Never more than two bytes each: the mask spares a bounds check.
            let at = len & (2 * BLOCK - 1);
            block[at] = value as u8 | u8::from(is_long) << 7;
            block[at + 1] = (value >> 7) as u8;
            len += 1 + usize::from(is_long);
        }
        out.extend_from_slice(&block[..len]);
    }
}

/// Puts a length at `at`, where there is room for one of `room` bytes.
#[cold]
fn put_length(buffer: &mut Vec<u8>, at: usize, room: usize, len: usize) {
    let end = buffer.len();
    buffer.varint(len as u64);
    let mut length = [0; 10];
    let needed = buffer.len() - end;
    length[..needed].copy_from_slice(&buffer[end..]);
    if needed != room {
        buffer.copy_within(at + room..end, at + needed);
    }
    buffer.truncate(end + needed - room);
    buffer[at..at + needed].copy_from_slice(&length[..needed]);
}

/// A buffer that is written in whole words, so that no branch depends on how long a value is. Its memory is used again.
#[derive(Debug, Default)]
pub(crate) struct Scratch {
    /// Longer than `len`.
    bytes: Vec<u8>,
    len: usize,
}

impl Scratch {
    /// The most integers of [`Scratch::short_varints`], each of at most two bytes.
    const MANY: usize = 64;

    pub(crate) fn clear(&mut self) {
        self.len = 0;
    }

    /// Writes `bytes`, of which `len` count.
    #[inline]
    pub(crate) fn put<const N: usize>(&mut self, bytes: &[u8; N], len: usize) {
        *self.room() = *bytes;
        self.len += len;
    }

    pub(crate) fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.len]
    }

    /// Room for `N` bytes behind what counts.
    #[inline]
    fn room<const N: usize>(&mut self) -> &mut [u8; N] {
        if self.bytes.len() - self.len < N {
            self.grow(N);
        }
        self.bytes[self.len..].first_chunk_mut().expect("grown above")
    }

    #[cold]
    fn grow(&mut self, by: usize) {
        self.bytes.resize((self.bytes.len() * 2).max(self.len + by), 0);
    }

    /// Writes a variable-length integer; one of up to five bytes without a branch.
    #[inline]
    pub(crate) fn varint(&mut self, value: u64) {
        let Ok(small) = u32::try_from(value) else { return self.long_varint(value) };
        let (bytes, len) = short_varint(small);
        *self.room() = bytes.to_le_bytes();
        self.len += len;
    }

    #[cold]
    fn long_varint(&mut self, value: u64) {
        let mut bytes = Vec::with_capacity(10);
        bytes.varint(value);
        self.room::<10>()[..bytes.len()].copy_from_slice(&bytes);
        self.len += bytes.len();
    }

    /// Writes varints of one or two bytes, at most [`Scratch::MANY`].
    #[inline]
    pub(crate) fn short_varints(&mut self, varints: &[u16]) {
        debug_assert!(varints.len() <= Self::MANY);
        // An index of eight bits needs no bounds check here.
        let room: &mut [u8; 257] = self.room();
        let mut len = 0;
        for &varint in varints {
            let [first, second] = varint.to_le_bytes();
            let at = len & 0xFF;
            room[at] = first;
            room[at + 1] = second;
            len += 1 + usize::from(first >> 7);
        }
        self.len += len;
    }
}

/// The bytes of a varint, and how many they are.
#[inline]
pub(crate) fn short_varint(value: u32) -> (u64, usize) {
    let value = u64::from(value);
    let at = |group: u32| (value >> (7 * group) & 0x7F) << (8 * group);
    let groups = at(0) | at(1) | at(2) | at(3) | at(4);
    // Seven bits a byte: the division by seven, for up to 35.
    let len = ((64 - (value | 1).leading_zeros()) * 37 + 222) >> 8;
    let more = 0x8080_8080_8080_8080 & ((1u64 << (8 * (len - 1))) - 1);
    (groups | more, len as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_the_same_by_way_of_words() {
        let values = || (0..64).flat_map(|bit| [1u64 << bit, (1 << bit) - 1, u64::MAX >> bit]);
        let (mut single, mut words) = (Vec::new(), Scratch::default());
        values().for_each(|value| single.varint(value));
        values().for_each(|value| words.varint(value));
        assert!(single.len() > 500);
        assert_eq!(single, words.as_slice());
        let short = |value: u32| short_varint(value).0 as u16;
        single.clear();
        words.clear();
        for values in (0..1u32 << 14).collect::<Vec<_>>().chunks(Scratch::MANY) {
            values.iter().for_each(|&value| single.varint(value.into()));
            words.short_varints(&values.iter().map(|&value| short(value)).collect::<Vec<_>>());
        }
        assert_eq!(single, words.as_slice());
    }

    #[test]
    fn lengths_of_every_size() {
        for len in [0, 1, 127, 128, 16_383, 16_384, 3_000_000] {
            let mut out = vec![0xAA];
            out.message(5, |out| out.resize(out.len() + len, 7));
            let mut expected = vec![0xAA, 0x2A];
            expected.varint(len as u64);
            expected.resize(expected.len() + len, 7);
            assert_eq!(out, expected, "{len}");
            for guess in [0, 200, 20_000, 4_000_000] {
                let mut out = vec![0xAA, 0x2A];
                let seen = out.delimited_like(guess, |out| out.resize(out.len() + len, 7));
                assert_eq!((out, seen), (expected.clone(), len), "{guess}");
            }
        }
    }

    #[test]
    fn lengths_of_integers_and_many_at_once() {
        let small = (0..1_000).map(|value| value * 16);
        let large = (0..64).flat_map(|bit| [1u64 << bit, (1 << bit) - 1, u64::MAX >> bit]);
        let full = std::iter::repeat_n((1 << 14) - 1, 256);
        for values in [small.collect::<Vec<u64>>(), large.collect(), full.collect(), vec![]] {
            let (mut single, mut many) = (vec![7], vec![7]);
            for &value in &values {
                let from = single.len();
                single.varint(value);
                assert_eq!(varint_len(value), single.len() - from, "{value}");
            }
            varints(&mut many, &values);
            assert_eq!(single, many);
        }
    }
}
