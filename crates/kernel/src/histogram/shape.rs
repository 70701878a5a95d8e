//! Maps values to octaves and buckets.

/// The bucket layout of a histogram: that of the `hdrhistogram` crate, divided into *octaves*,
/// which are power-of-two ranges of values.
///
/// Octave 0 has `2^(half_bits + 1)` buckets, each of width 1. Octave `o > 0` covers
/// `[2^(half_bits + o), 2^(half_bits + o + 1))` with `2^half_bits` buckets of width `2^o`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(C)]
pub struct Shape {
    half_bits: u32,
    /// Derived from `half_bits`, and cached because every update needs it. See
    /// [`Shape::linear_max`].
    linear_max: u32,
}

impl Shape {
    /// The shape for two significant figures, which is the default precision.
    pub const DEFAULT: Shape = Shape::new(2);

    /// The shape for 1 to 3 significant figures.
    #[inline]
    pub const fn new(figures: u8) -> Self {
        // `2^half_bits` is half of the smallest power of two that is at least 2 * 10^figures: 16,
        // 128 or 1024.
        let half_bits = match figures {
            1 => 4,
            2 => 7,
            _ => 10,
        };
        // Loom models use very few buckets, because each word slows down every execution.
        let half_bits = if cfg!(tachometer_loom) { 1 } else { half_bits };
        Shape { half_bits, linear_max: (2 << half_bits) - 1 }
    }

    /// The base-2 logarithm of the number of buckets in each octave except octave 0, which has
    /// twice as many.
    #[inline]
    pub const fn half_bits(self) -> u32 {
        self.half_bits
    }

    /// The largest value in octave 0, where each value has its own bucket.
    #[inline]
    pub const fn linear_max(self) -> u64 {
        self.linear_max as u64
    }

    /// The number of octaves needed to cover all `u64` values.
    #[inline]
    pub const fn octaves(self) -> usize {
        if cfg!(tachometer_loom) { 2 } else { (64 - self.half_bits) as usize }
    }

    /// The octave of `value`.
    #[inline(always)]
    pub const fn octave(self, value: u64) -> u32 {
        // `leading_zeros() ^ 63` compiles to one instruction that finds the highest set bit. With
        // `63 - leading_zeros()`, the optimizer reorders the subtractions and loses that pattern.
        ((value | self.linear_max()).leading_zeros() ^ 63) - self.half_bits
    }

    /// The number of buckets in `octave`.
    #[inline]
    pub const fn buckets(self, octave: usize) -> usize {
        if octave == 0 { 2 << self.half_bits } else { 1 << self.half_bits }
    }

    /// The smallest value of the first bucket of an octave.
    #[inline]
    pub const fn low(self, octave: usize) -> u64 {
        if octave == 0 { 0 } else { 1 << (self.half_bits + octave as u32) }
    }

    /// The octave of `value` and the index of its bucket in that octave.
    #[inline]
    pub const fn locate(self, value: u64) -> (usize, usize) {
        let octave = self.octave(value) as usize;
        (octave, ((value - self.low(octave)) >> octave) as usize)
    }

    /// The smallest and the largest value of bucket `index` of an octave.
    #[inline]
    pub const fn bounds(self, octave: usize, index: usize) -> (u64, u64) {
        let low = self.low(octave) + ((index as u64) << octave);
        (low, low + ((1 << octave) - 1))
    }

    /// The smallest and the largest value of the bucket of `value`.
    #[inline]
    pub const fn bucket_of(self, value: u64) -> (u64, u64) {
        let within = (1 << self.octave(value)) - 1;
        (value & !within, value | within)
    }

    /// The [ordinal](Shape::first_ordinal) of the bucket of `value`.
    #[inline]
    pub const fn ordinal(self, value: u64) -> usize {
        let octave = self.octave(value);
        ((octave as usize) << self.half_bits) + (value >> octave) as usize
    }

    /// The *ordinal* of the first bucket of `octave`: its position among the buckets of all
    /// octaves, counted from zero.
    #[inline]
    pub const fn first_ordinal(self, octave: usize) -> usize {
        if octave == 0 { 0 } else { (octave + 1) << self.half_bits }
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests {
    use super::*;

    #[test]
    fn buckets_cover_all_values_without_gaps() {
        for (figures, half_bits) in [(1, 4), (2, 7), (3, 10)] {
            let shape = Shape::new(figures);
            assert_eq!((shape.half_bits(), shape.linear_max()), (half_bits, (2 << half_bits) - 1));
            let (mut next_low, mut ordinal) = (0, 0);
            for octave in 0..shape.octaves() {
                assert_eq!(shape.first_ordinal(octave), ordinal);
                for index in 0..shape.buckets(octave) {
                    let (low, high) = shape.bounds(octave, index);
                    assert_eq!(u128::from(low), next_low);
                    assert_eq!([low, high].map(|end| shape.locate(end)), [(octave, index); 2]);
                    assert_eq!(
                        (shape.ordinal(high), shape.bucket_of(high)),
                        (ordinal, (low, high))
                    );
                    next_low = u128::from(high) + 1;
                    ordinal += 1;
                }
            }
            assert_eq!(next_low, 1 << 64);
        }
    }
}
