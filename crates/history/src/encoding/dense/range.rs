//! A binary range coder with adaptive probabilities.
//!
//! The output is one long binary fraction. Each coded symbol narrows the range in which that
//! fraction must lie, in proportion to the symbol's probability.
//!
//! The writer and the reader both implement [`Coder`]. One function can therefore encode or decode,
//! depending on which of the two it is given, so decoding mirrors encoding step by step. Only
//! integer arithmetic is used, so the result is the same on every machine. A reader returns zeros
//! past the end of its input, so no input can make it panic.

use crate::encoding::bits::mask;

/// An adaptive estimate of the probability that a coded bit is set. The upper 22 bits of the word
/// hold the probability, and the lower 10 hold the number of observations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Probability(u32);

/// The number of observations after which the adaptation rate stops decreasing.
const MAX_OBSERVATIONS: u32 = 160;
/// The adaptation rate after `n` earlier observations, `1 / (n + 1.5)`, in units of 2⁻¹⁶.
const ADAPTATION_RATES: [u32; MAX_OBSERVATIONS as usize + 1] = {
    let mut all = [0; MAX_OBSERVATIONS as usize + 1];
    let mut index = 0;
    while index < all.len() {
        all[index] = (2 << 16) / (2 * index as u32 + 3);
        index += 1;
    }
    all
};
/// The minimum probability of either outcome, in units of 2⁻¹⁶. Coding one bit therefore adds
/// between 0.0007 and 11 bits to the output.
const MIN_PROBABILITY: u32 = 32;

impl Probability {
    /// A probability of one half, with no observations.
    pub(crate) const EVEN: Probability = Probability(1 << 31);

    /// Creates an estimate from a `probability` in units of 2⁻¹⁶. The higher `observations` is, the
    /// more slowly the estimate adapts.
    pub(crate) const fn new(probability: u32, observations: u32) -> Probability {
        let probability = if probability > 0xffff { 0xffff } else { probability };
        Probability(probability << 16 | observations)
    }

    /// Returns the probability of a set bit, in units of 2⁻¹⁶.
    fn of_set_bit(self) -> u32 {
        (self.0 >> 16).clamp(MIN_PROBABILITY, 0x1_0000 - MIN_PROBABILITY)
    }

    /// Moves the estimate towards the bit that was just coded.
    fn update(&mut self, is_set: bool) {
        // Lower the probability of the outcome that did not occur. For a set bit, `flip_mask`
        // inverts the probability before and after that step. A branch would be slower, because the
        // CPU cannot predict the bit.
        let flip_mask = 0x3f_ffff & 0u32.wrapping_sub(is_set.into());
        let (probability, observations) = (self.0 >> 10 ^ flip_mask, self.0 & 0x3ff);
        let rate = u64::from(ADAPTATION_RATES[observations.min(MAX_OBSERVATIONS) as usize]);
        let probability = probability - ((u64::from(probability) * rate) >> 16) as u32;
        self.0 = (probability ^ flip_mask) << 10 | (observations + 1).min(MAX_OBSERVATIONS);
    }
}

/// Encodes or decodes symbols. A writer encodes the given value and returns it; a reader ignores
/// the given value and returns the decoded one.
pub(crate) trait Coder {
    /// Codes one bit, and adapts `probability` to it.
    fn bit(&mut self, probability: &mut Probability, is_set: bool) -> bool;

    /// Codes one of `choices` (1 to 65,536) equally likely values.
    fn one_of(&mut self, choices: u32, choice: u32) -> u32;

    /// Codes up to 64 uniformly distributed bits.
    fn bits(&mut self, width: u32, value: u64) -> u64 {
        let mut coded = 0;
        for shift in (0..width).step_by(16) {
            let part = (width - shift).min(16);
            let input = (value >> shift) as u32 & ((1 << part) - 1);
            coded |= u64::from(self.one_of(1 << part, input)) << shift;
        }
        coded
    }

    /// Codes a uniformly distributed number in `0..=max`. If the input is damaged, a reader may
    /// return a number above `max`.
    fn up_to(&mut self, max: u128, value: u128) -> u128 {
        // Code the top 16 bits as one choice, and the `shift` bits below them in two words.
        let shift = (128 - max.leading_zeros()).saturating_sub(16);
        let high = self.one_of((max >> shift) as u32 + 1, (value >> shift) as u32);
        let low = self.bits(shift.min(64), value as u64 & mask(shift.min(64)));
        let width = shift.saturating_sub(64);
        let middle = self.bits(width, (value >> 64) as u64 & mask(width));
        u128::from(high) << shift | u128::from(middle) << 64 | u128::from(low)
    }
}

/// When the range falls below this, it is widened by shifting out whole bytes.
const MIN_RANGE: u32 = 1 << 24;
/// The maximum number of pending bytes: those that are shifted out, but not yet written.
const MAX_PENDING: u32 = 3;

#[derive(Debug)]
pub(crate) struct RangeWriter {
    out: Vec<u8>,
    /// From the lowest bit: the 32-bit lower end of the range, the pending bytes, and a carry.
    low: u64,
    /// The number of pending bytes in `low`.
    pending: u32,
    /// The width of the range.
    range: u32,
}

impl RangeWriter {
    pub(crate) fn new() -> Self {
        RangeWriter { out: Vec::new(), low: 0, pending: 0, range: u32::MAX }
    }

    /// The heap memory used, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        self.out.capacity()
    }

    /// Widens the range if it has fallen below [`MIN_RANGE`].
    fn normalize(&mut self) {
        if self.range < MIN_RANGE {
            // A symbol leaves at least 9 bits of the range, so at most 2 bytes are shifted out.
            let bytes = self.range.leading_zeros() / 8;
            self.shift(bytes);
            self.range <<= 8 * bytes;
        }
    }

    /// Shifts the top `bytes` bytes (at most 2) out of the range's lower end. They become pending,
    /// and only a carry can still change them.
    fn shift(&mut self, bytes: u32) {
        if self.pending + bytes > MAX_PENDING {
            self.write_pending();
        }
        self.low <<= 8 * bytes;
        self.pending += bytes;
    }

    /// Writes the pending bytes.
    fn write_pending(&mut self) {
        let bytes = self.low >> 32;
        if bytes >> (8 * self.pending) != 0 {
            // Add the carry to the bytes that are already written. The output represents a fraction
            // below one, so the carry never runs past the first byte.
            for byte in self.out.iter_mut().rev() {
                *byte = byte.wrapping_add(1);
                if *byte != 0 {
                    break;
                }
            }
        }
        let bytes = ((bytes << (32 - 8 * self.pending)) as u32).to_be_bytes();
        match self.pending {
            // A copy of constant length is faster.
            MAX_PENDING => self.out.extend_from_slice(&bytes[..MAX_PENDING as usize]),
            pending => self.out.extend_from_slice(&bytes[..pending as usize]),
        }
        self.low &= 0xffff_ffff;
        self.pending = 0;
    }

    /// Returns the output. Trailing zeros are omitted, because a reader supplies them.
    pub(crate) fn finish(mut self) -> Vec<u8> {
        // Choose the number in the final range that has the most trailing zeros.
        let max = self.low + u64::from(self.range) - 1;
        let zeros = (0..=32).rev().find(|bits| max >> bits << bits >= self.low).unwrap_or(0);
        self.low = max >> zeros << zeros;
        self.write_pending();
        // Write the four bytes of that number by making all of them pending.
        self.low <<= 32;
        self.pending = 4;
        self.write_pending();
        while self.out.last() == Some(&0) {
            self.out.pop();
        }
        self.out
    }
}

impl Coder for RangeWriter {
    fn bit(&mut self, probability: &mut Probability, is_set: bool) -> bool {
        let bound = (self.range >> 16) * probability.of_set_bit();
        // All ones if the bit is clear, and zero otherwise. Masking avoids a branch.
        let clear_mask = 0u32.wrapping_sub((!is_set).into());
        self.low += u64::from(bound & clear_mask);
        self.range = (bound & !clear_mask) | (self.range - bound) & clear_mask;
        probability.update(is_set);
        self.normalize();
        is_set
    }

    fn one_of(&mut self, choices: u32, choice: u32) -> u32 {
        self.range /= choices;
        self.low += u64::from(choice) * u64::from(self.range);
        self.normalize();
        choice
    }
}

#[derive(Clone, Debug)]
pub(crate) struct RangeReader<'a> {
    /// The whole input, of which `index` bytes have been read.
    bytes: &'a [u8],
    index: usize,
    range: u32,
    /// The offset of the encoded number from the lower end of the range.
    code: u32,
}

impl<'a> RangeReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        let mut reader = RangeReader { bytes, index: 0, range: u32::MAX, code: 0 };
        for _ in 0..4 {
            reader.read_byte();
        }
        reader
    }

    fn read_byte(&mut self) {
        self.code = self.code << 8 | u32::from(self.bytes.get(self.index).copied().unwrap_or(0));
        self.index += 1;
    }

    fn normalize(&mut self) {
        while self.range < MIN_RANGE {
            self.range <<= 8;
            self.read_byte();
        }
    }
}

impl Coder for RangeReader<'_> {
    fn bit(&mut self, probability: &mut Probability, _: bool) -> bool {
        let bound = (self.range >> 16) * probability.of_set_bit();
        let is_set = self.code < bound;
        if is_set {
            self.range = bound;
        } else {
            self.code -= bound;
            self.range -= bound;
        }
        probability.update(is_set);
        self.normalize();
        is_set
    }

    fn one_of(&mut self, choices: u32, _: u32) -> u32 {
        self.range /= choices;
        // Damaged input can lie beyond the last choice, so clamp the result.
        let choice = (self.code / self.range).min(choices - 1);
        self.code = self.code.wrapping_sub(choice * self.range);
        self.normalize();
        choice
    }
}

/// An adaptive code for mostly small numbers. It models their bit length and the two bits after the
/// leading 1 bit.
#[derive(Clone, Debug)]
pub(crate) struct NumberModel {
    /// The probabilities of the unary code of the bit length, which is 0 to 64.
    lengths: [Probability; 65],
    /// For each bit length, the probabilities of the two bits after the leading 1 bit.
    top_bits: [[Probability; 3]; 65],
}

impl NumberModel {
    pub(crate) const NEW: NumberModel =
        NumberModel { lengths: [Probability::EVEN; 65], top_bits: [[Probability::EVEN; 3]; 65] };

    pub(crate) fn code(&mut self, coder: &mut impl Coder, value: u64) -> u64 {
        let length = code_length(coder, &mut self.lengths, value);
        code_mantissa(coder, &mut self.top_bits[length as usize], length, value)
    }
}

/// Codes the bit length of `value` in unary. Lengths beyond `probabilities` share its last entry.
pub(crate) fn code_length(
    coder: &mut impl Coder,
    probabilities: &mut [Probability],
    value: u64,
) -> u32 {
    let length = 64 - value.leading_zeros();
    for index in 0..64 {
        let probability = &mut probabilities[(index as usize).min(probabilities.len() - 1)];
        if !coder.bit(probability, length > index) {
            return index;
        }
    }
    64
}

/// Codes a number that is known to have `length` bits. `top_bits` holds the probabilities of the
/// two bits after the leading 1 bit. Entry 0 is for the first of those bits. The second bit uses
/// entry 1 if the first is clear, and entry 2 if it is set.
pub(crate) fn code_mantissa(
    coder: &mut impl Coder,
    top_bits: &mut [Probability; 3],
    length: u32,
    value: u64,
) -> u64 {
    if length < 2 {
        return u64::from(length);
    }
    let first = coder.bit(&mut top_bits[0], value >> (length - 2) & 1 == 1);
    let mut coded = 2 | u64::from(first);
    if length > 2 {
        let second =
            coder.bit(&mut top_bits[1 + usize::from(first)], value >> (length - 3) & 1 == 1);
        coded = coded << 1 | u64::from(second);
        let rest = length - 3;
        coded = coded << rest | coder.bits(rest, value & mask(rest));
    }
    coded
}
