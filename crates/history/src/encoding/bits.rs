//! A writer and a reader of single bits, varints and Rice codes.
//!
//! A Rice code with parameter `k` stores the quotient `value >> k` in unary (that many ones, then a
//! zero), followed by the lowest `k` bits of the value.
//!
//! A reader returns zeros past the end of its input, so no input can make it panic.

/// A Rice code whose quotient is at least this large is escaped: it is written as this many ones,
/// followed by the full 64-bit value.
const UNARY_LIMIT: u64 = 24;

/// Writes bits, lowest first.
#[derive(Debug, Default)]
pub(crate) struct BitWriter {
    out: Vec<u8>,
    /// Buffered bits. Only the lowest `valid_bits` (always fewer than 64) are in use.
    buffer: u64,
    valid_bits: u32,
}

impl BitWriter {
    /// A writer that appends to `out`.
    pub(crate) fn appending(out: Vec<u8>) -> Self {
        BitWriter { out, buffer: 0, valid_bits: 0 }
    }

    /// Writes the lowest `width` bits of `value`. `width` is at most 64.
    pub(crate) fn put(&mut self, value: u64, width: u32) {
        debug_assert!(width <= 64 && (width == 64 || value >> width == 0));
        self.buffer |= value << self.valid_bits;
        let total_bits = self.valid_bits + width;
        if total_bits >= 64 {
            self.out.extend_from_slice(&self.buffer.to_le_bytes());
            self.buffer = value.checked_shr(64 - self.valid_bits).unwrap_or(0);
        }
        self.valid_bits = total_bits % 64;
    }

    /// Writes a varint, in groups of seven bits.
    pub(crate) fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.put(value & 0x7f | 0x80, 8);
            value >>= 7;
        }
        self.put(value, 8);
    }

    /// Writes a Rice code with parameter `k`.
    pub(crate) fn rice(&mut self, value: u64, k: u32) {
        let quotient = value >> k;
        if quotient >= UNARY_LIMIT {
            self.put(mask(UNARY_LIMIT as u32), UNARY_LIMIT as u32);
            self.put(value, 64);
            return;
        }
        let (ones, rest) = (mask(quotient as u32), value & mask(k));
        if quotient as u32 + k < 64 {
            self.put(ones | rest << (quotient + 1), quotient as u32 + 1 + k);
        } else {
            self.put(ones, quotient as u32 + 1);
            self.put(rest, k);
        }
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        let bytes = self.valid_bits.div_ceil(8) as usize;
        self.out.extend_from_slice(&self.buffer.to_le_bytes()[..bytes]);
        self.out
    }
}

/// Reads what a [`BitWriter`] wrote. It buffers a word, so that one load serves several codes.
#[derive(Clone, Debug)]
pub(crate) struct BitReader<'a> {
    /// The next bits, lowest first, of which `valid_bits` are valid. Higher bits are zero or match
    /// the start of `rest`.
    word: u64,
    /// Always less than 64.
    valid_bits: u32,
    /// The bytes that are not yet fully buffered.
    rest: &'a [u8],
}

/// The minimum number of valid bits after a refill.
const MIN_FILLED_BITS: u32 = 56;

impl<'a> BitReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        BitReader { word: 0, valid_bits: 0, rest: bytes }
    }

    /// Refills the buffer to at least [`MIN_FILLED_BITS`] bits, with zeros past the end of the
    /// input.
    #[inline]
    fn fill(&mut self) {
        let Some(bytes) = self.rest.first_chunk::<8>() else { return self.fill_from_tail() };
        self.word |= u64::from_le_bytes(*bytes) << self.valid_bits;
        self.rest = &self.rest[(63 - self.valid_bits) as usize / 8..];
        // Only the bytes that fit entirely are consumed. The `|` adds exactly their bits: it keeps
        // `valid_bits % 8`, and raises `valid_bits` to between 56 and 63.
        self.valid_bits |= MIN_FILLED_BITS;
    }

    /// Like [`BitReader::fill`], for when fewer than eight bytes remain.
    #[cold]
    fn fill_from_tail(&mut self) {
        while self.valid_bits < MIN_FILLED_BITS {
            let (byte, rest) = self.rest.split_first().unwrap_or((&0, &[]));
            self.word |= u64::from(*byte) << self.valid_bits;
            self.valid_bits += 8;
            self.rest = rest;
        }
    }

    /// Drops the lowest `bits` bits from the buffer. `bits` must be less than 64.
    #[inline]
    fn consume(&mut self, bits: u32) {
        self.word >>= bits;
        self.valid_bits -= bits;
    }

    /// Reads `width` bits, up to 64.
    #[inline]
    pub(crate) fn take(&mut self, width: u32) -> u64 {
        if width > self.valid_bits {
            if width > MIN_FILLED_BITS {
                let low = self.take(32);
                return low | self.take(width - 32) << 32;
            }
            self.fill();
        }
        let value = self.word & mask(width);
        self.consume(width);
        value
    }

    pub(crate) fn varint(&mut self) -> u64 {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(8);
            value |= (byte & 0x7f) << shift;
            if byte < 0x80 {
                break;
            }
        }
        value
    }

    /// Reads a Rice code with parameter `k`.
    #[inline]
    pub(crate) fn rice(&mut self, k: u32) -> u64 {
        if self.valid_bits < MIN_FILLED_BITS / 2 {
            self.fill();
        }
        let quotient = self.word.trailing_ones();
        if quotient < UNARY_LIMIT as u32 && quotient + 1 + k <= self.valid_bits {
            let value = u64::from(quotient) << k | self.word >> (quotient + 1) & mask(k);
            self.consume(quotient + 1 + k);
            return value;
        }
        self.long_rice(k)
    }

    /// Reads a Rice code that is escaped or not fully buffered.
    #[cold]
    fn long_rice(&mut self, k: u32) -> u64 {
        self.fill();
        let quotient = self.word.trailing_ones();
        if quotient >= UNARY_LIMIT as u32 {
            self.consume(UNARY_LIMIT as u32);
            return self.take(64);
        }
        self.consume(quotient + 1);
        u64::from(quotient) << k | self.take(k)
    }
}

/// The length of the Rice code of `value` with parameter `k`, in bits.
pub(crate) fn rice_bits(value: u64, k: u32) -> usize {
    let quotient = value >> k;
    if quotient >= UNARY_LIMIT {
        UNARY_LIMIT as usize + 64
    } else {
        quotient as usize + 1 + k as usize
    }
}

/// A mask of the lowest `width` bits, up to 64.
pub(crate) fn mask(width: u32) -> u64 {
    if width >= 64 { u64::MAX } else { (1 << width) - 1 }
}

/// Maps signed integers to unsigned ones, so that small magnitudes stay small.
pub(crate) fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

/// The inverse of [`zigzag`].
pub(crate) fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}
