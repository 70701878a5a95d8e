//! A writer and a reader of single bits, varints and Rice codes.
//!
//! Behind the end a reader finds zeros, so no content can make it panic.

/// The largest quotient that a Rice code writes in unary; what is larger follows in full.
const UNARY_MOST: u64 = 24;

/// Writes bits, lowest first.
#[derive(Debug, Default)]
pub(crate) struct BitWriter {
    out: Vec<u8>,
    /// Bits that are not yet a whole word: the lowest `used`, fewer than 64.
    held: u64,
    used: u32,
}

impl BitWriter {
    /// A writer that appends to `out`.
    pub(crate) fn appending(out: Vec<u8>) -> Self {
        BitWriter { out, held: 0, used: 0 }
    }

    /// The lowest `width` bits of `value`, 64 at most.
    pub(crate) fn put(&mut self, value: u64, width: u32) {
        debug_assert!(width <= 64 && (width == 64 || value >> width == 0));
        self.held |= value << self.used;
        let used = self.used + width;
        if used >= 64 {
            self.out.extend_from_slice(&self.held.to_le_bytes());
            self.held = value.checked_shr(64 - self.used).unwrap_or(0);
        }
        self.used = used % 64;
    }

    /// A number that is small more often than not, by seven bits.
    pub(crate) fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.put(value & 0x7f | 0x80, 8);
            value >>= 7;
        }
        self.put(value, 8);
    }

    /// A number in the Rice code of parameter `k`.
    pub(crate) fn rice(&mut self, value: u64, k: u32) {
        let quotient = value >> k;
        if quotient >= UNARY_MOST {
            self.put(mask(UNARY_MOST as u32), UNARY_MOST as u32);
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
        let bytes = self.used.div_ceil(8) as usize;
        self.out.extend_from_slice(&self.held.to_le_bytes()[..bytes]);
        self.out
    }
}

/// Reads what a [`BitWriter`] wrote. Bits stand ready in a word, so that memory is looked at once for several codes.
#[derive(Clone, Debug)]
pub(crate) struct BitReader<'a> {
    /// The next bits, lowest first: as many as `ready` for certain. What stands above them is what `rest` begins with, or zero.
    word: u64,
    /// Fewer than 64.
    ready: u32,
    /// Bytes of which not all bits are ready.
    rest: &'a [u8],
}

/// So many bits are ready once the word has been filled.
const FILLED: u32 = 56;

impl<'a> BitReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        BitReader { word: 0, ready: 0, rest: bytes }
    }

    /// Has [`FILLED`] bits ready, or more; zeros behind the end.
    #[inline]
    fn fill(&mut self) {
        let Some(eight) = self.rest.first_chunk::<8>() else { return self.fill_from_few() };
        self.word |= u64::from_le_bytes(*eight) << self.ready;
        self.rest = &self.rest[(63 - self.ready) as usize / 8..];
        // As many bytes more as there is room for.
        self.ready |= FILLED;
    }

    #[cold]
    fn fill_from_few(&mut self) {
        while self.ready < FILLED {
            let (byte, rest) = self.rest.split_first().unwrap_or((&0, &[]));
            self.word |= u64::from(*byte) << self.ready;
            (self.ready, self.rest) = (self.ready + 8, rest);
        }
    }

    /// Leaves the next bits behind, fewer than 64, all of which are ready.
    #[inline]
    fn pass(&mut self, bits: u32) {
        self.word >>= bits;
        self.ready -= bits;
    }

    #[inline]
    pub(crate) fn take(&mut self, width: u32) -> u64 {
        if width > self.ready {
            if width > FILLED {
                let low = self.take(32);
                return low | self.take(width - 32) << 32;
            }
            self.fill();
        }
        let value = self.word & mask(width);
        self.pass(width);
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

    #[inline]
    pub(crate) fn rice(&mut self, k: u32) -> u64 {
        if self.ready < FILLED / 2 {
            self.fill();
        }
        let quotient = self.word.trailing_ones();
        if quotient < UNARY_MOST as u32 && quotient + 1 + k <= self.ready {
            let value = u64::from(quotient) << k | self.word >> (quotient + 1) & mask(k);
            self.pass(quotient + 1 + k);
            return value;
        }
        self.long_rice(k)
    }

    /// One that was not ready as a whole, or that follows in full.
    #[cold]
    fn long_rice(&mut self, k: u32) -> u64 {
        self.fill();
        let quotient = self.word.trailing_ones();
        if quotient >= UNARY_MOST as u32 {
            self.pass(UNARY_MOST as u32);
            return self.take(64);
        }
        self.pass(quotient + 1);
        u64::from(quotient) << k | self.take(k)
    }
}

/// How many bits a number takes in the Rice code of parameter `k`.
pub(crate) fn rice_bits(value: u64, k: u32) -> usize {
    let quotient = value >> k;
    if quotient >= UNARY_MOST {
        UNARY_MOST as usize + 64
    } else {
        quotient as usize + 1 + k as usize
    }
}

/// As many ones as `width`, 64 at most.
pub(crate) fn mask(width: u32) -> u64 {
    if width >= 64 { u64::MAX } else { (1 << width) - 1 }
}

/// Signed numbers as unsigned ones, small ones small.
pub(crate) fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

pub(crate) fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}
