//! A binary range coder with adaptive probabilities.
//!
//! The writer and the reader both implement [`Coder`], and the same code traverses a column with
//! either, so decoding mirrors encoding step by step. Only integer arithmetic is used, so the
//! result is the same on every machine. A reader returns zeros past the end of its input, so no
//! input can make it panic.

use crate::packing::bits::mask;

/// An adaptive estimate of the probability that a coded bit is set. The upper 22 bits of the word
/// hold the probability, and the lower 10 hold the number of observations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Probability(u32);

/// The number of observations after which the adaptation rate stops decreasing.
const MAX_OBSERVATIONS: u32 = 160;
/// The adaptation rate by number of earlier observations, in units of 2⁻¹⁶.
const ADAPTATION_RATES: [u32; MAX_OBSERVATIONS as usize + 1] = {
    let mut all = [0; MAX_OBSERVATIONS as usize + 1];
    let mut index = 0;
    while index < all.len() {
        all[index] = (2 << 16) / (2 * index as u32 + 3);
        index += 1;
    }
    all
};
/// The minimum probability of either outcome, in units of 2⁻¹⁶. A decision therefore costs between
/// 0.0007 and 11 bits.
const MIN_PROBABILITY: u32 = 32;

impl Probability {
    /// A probability of one half, with no observations.
    pub(crate) const EVEN: Probability = Probability(1 << 31);

    /// A probability in units of 2⁻¹⁶, with the confidence of `observations` observations.
    pub(crate) const fn of(probability: u32, observations: u32) -> Probability {
        let probability = if probability > 0xffff { 0xffff } else { probability };
        Probability(probability << 16 | observations)
    }

    /// Returns the probability of a set bit, in units of 2⁻¹⁶.
    fn yes(self) -> u32 {
        (self.0 >> 16).clamp(MIN_PROBABILITY, 0x1_0000 - MIN_PROBABILITY)
    }

    fn update(&mut self, yes: bool) {
        // Lower the probability of the other outcome. This avoids a branch, which would be
        // mispredicted whenever the bit is.
        let flip_mask = 0x3f_ffff & 0u32.wrapping_sub(yes.into());
        let (probability, observations) = (self.0 >> 10 ^ flip_mask, self.0 & 0x3ff);
        let rate = u64::from(ADAPTATION_RATES[observations.min(MAX_OBSERVATIONS) as usize]);
        let probability = probability - ((u64::from(probability) * rate) >> 16) as u32;
        self.0 = (probability ^ flip_mask) << 10 | (observations + 1).min(MAX_OBSERVATIONS);
    }
}

/// Encodes or decodes symbols. A writer encodes the given value and returns it; a reader ignores it
/// and returns the decoded value.
pub(crate) trait Coder {
    fn bit(&mut self, probability: &mut Probability, yes: bool) -> bool;

    /// Codes one of `choices` (1 to 65,536) equally likely values.
    fn one_of(&mut self, choices: u32, choice: u32) -> u32;

    /// Codes up to 64 uniformly distributed bits.
    fn bits(&mut self, width: u32, value: u64) -> u64 {
        let mut read = 0;
        for shift in (0..width).step_by(16) {
            let part = (width - shift).min(16);
            let input = (value >> shift) as u32 & ((1 << part) - 1);
            read |= u64::from(self.one_of(1 << part, input)) << shift;
        }
        read
    }

    /// Codes a uniformly distributed number in `0..=most`. A reader may return a larger one.
    fn up_to(&mut self, most: u128, value: u128) -> u128 {
        let shift = (128 - most.leading_zeros()).saturating_sub(16);
        let high = self.one_of((most >> shift) as u32 + 1, (value >> shift) as u32);
        let low = self.bits(shift.min(64), value as u64 & mask(shift.min(64)));
        let width = shift.saturating_sub(64);
        let above = (value >> 64) as u64 & mask(width);
        let middle = self.bits(width, above);
        u128::from(high) << shift | u128::from(middle) << 64 | u128::from(low)
    }
}

/// When the range falls below this, it is widened by shifting out whole bytes.
const TOP: u32 = 1 << 24;
/// The maximum number of *pending* bytes: those that are shifted out, but not yet written.
const MAX_PENDING: u32 = 3;

#[derive(Debug)]
pub(crate) struct RangeWriter {
    out: Vec<u8>,
    /// From the lowest bit: the 32-bit lower end of the range, the pending bytes, and a carry.
    low: u64,
    pending: u32,
    range: u32,
}

impl RangeWriter {
    pub(crate) fn new() -> Self {
        RangeWriter { out: Vec::new(), low: 0, pending: 0, range: u32::MAX }
    }

    pub(crate) fn heap(&self) -> usize {
        self.out.capacity()
    }

    fn normalize(&mut self) {
        if self.range < TOP {
            // One decision leaves at least 9 bits of the range.
            let bytes = self.range.leading_zeros() / 8;
            self.shift(bytes);
            self.range <<= 8 * bytes;
        }
    }

    /// Makes the top `bytes` bytes (at most 2) of the range's lower end pending. Only a carry can
    /// still change them.
    fn shift(&mut self, bytes: u32) {
        if self.pending + bytes > MAX_PENDING {
            self.write();
        }
        self.low <<= 8 * bytes;
        self.pending += bytes;
    }

    /// Writes the pending bytes.
    fn write(&mut self) {
        let bytes = self.low >> 32;
        if bytes >> (8 * self.pending) != 0 {
            // The output represents a fraction below one, so the carry always stops.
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
        let most = self.low + u64::from(self.range) - 1;
        let zeros = (0..=32).rev().find(|bits| most >> bits << bits >= self.low).unwrap_or(0);
        self.low = most >> zeros << zeros;
        self.write();
        self.low <<= 32;
        self.pending = 4;
        self.write();
        while self.out.last() == Some(&0) {
            self.out.pop();
        }
        self.out
    }
}

impl Coder for RangeWriter {
    fn bit(&mut self, probability: &mut Probability, yes: bool) -> bool {
        let bound = (self.range >> 16) * probability.yes();
        // All ones if the bit is clear, and zero otherwise. Masking avoids a branch.
        let no = 0u32.wrapping_sub((!yes).into());
        self.low += u64::from(bound & no);
        self.range = (bound & !no) | (self.range - bound) & no;
        probability.update(yes);
        self.normalize();
        yes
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
            reader.next();
        }
        reader
    }

    fn next(&mut self) {
        self.code = self.code << 8 | u32::from(self.bytes.get(self.index).copied().unwrap_or(0));
        self.index += 1;
    }

    fn normalize(&mut self) {
        while self.range < TOP {
            self.range <<= 8;
            self.next();
        }
    }
}

impl Coder for RangeReader<'_> {
    fn bit(&mut self, probability: &mut Probability, _: bool) -> bool {
        let bound = (self.range >> 16) * probability.yes();
        let yes = self.code < bound;
        if yes {
            self.range = bound;
        } else {
            self.code -= bound;
            self.range -= bound;
        }
        probability.update(yes);
        self.normalize();
        yes
    }

    fn one_of(&mut self, choices: u32, _: u32) -> u32 {
        self.range /= choices;
        let choice = (self.code / self.range).min(choices - 1);
        // Damaged input can lie beyond the last choice.
        self.code = self.code.wrapping_sub(choice * self.range);
        self.normalize();
        choice
    }
}

/// An adaptive code for mostly small numbers. It models their bit length and the two bits after the
/// leading one.
#[derive(Clone, Debug)]
pub(crate) struct Numbers {
    lengths: [Probability; 65],
    heads: [[Probability; 3]; 65],
}

impl Numbers {
    pub(crate) const NEW: Numbers =
        Numbers { lengths: [Probability::EVEN; 65], heads: [[Probability::EVEN; 3]; 65] };

    pub(crate) fn code(&mut self, coder: &mut impl Coder, value: u64) -> u64 {
        let length = length(coder, &mut self.lengths, value);
        mantissa(coder, &mut self.heads[length as usize], length, value)
    }
}

/// Codes the bit length of `value` in unary. Lengths beyond `probabilities` share its last entry.
pub(crate) fn length(coder: &mut impl Coder, probabilities: &mut [Probability], value: u64) -> u32 {
    let length = 64 - value.leading_zeros();
    let mut index = 0;
    while index < 64
        && coder
            .bit(&mut probabilities[(index as usize).min(probabilities.len() - 1)], length > index)
    {
        index += 1;
    }
    index
}

/// Codes a number that is known to have `length` bits. `heads` holds the probabilities of the two
/// bits after the leading one.
pub(crate) fn mantissa(
    coder: &mut impl Coder,
    heads: &mut [Probability; 3],
    length: u32,
    value: u64,
) -> u64 {
    if length < 2 {
        return u64::from(length);
    }
    let first = coder.bit(&mut heads[0], value >> (length - 2) & 1 == 1);
    let mut read = 2 | u64::from(first);
    if length > 2 {
        let second = coder.bit(&mut heads[1 + usize::from(first)], value >> (length - 3) & 1 == 1);
        read = read << 1 | u64::from(second);
        let rest = length - 3;
        read = read << rest | coder.bits(rest, value & mask(rest));
    }
    read
}
