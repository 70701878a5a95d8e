//! A random number generator whose output depends only on the seed, and not on the machine, the
//! compiler or the version.
//!
//! The generator is xoshiro256++ (Blackman and Vigna, 2019), seeded through SplitMix64 as its
//! authors recommend. Distributions need logarithms and exponentials, and the system's math library
//! may differ in the last digit between machines. So this module computes both functions itself,
//! using only addition, multiplication, division and square roots, which IEEE 754 defines exactly.

/// A random number generator. The same seed gives the same numbers on every machine and in every
/// version.
///
/// It is not cryptographically secure. Generating a number takes about a nanosecond.
///
/// ```
/// use tachometer::testing::Random;
/// let mut random = Random::new(42);
/// assert_eq!(random.next_u64(), 15_021_278_609_987_233_951);
/// assert_eq!(random.below(6) + 1, 2, "a die");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Random {
    state: [u64; 4],
}

impl Random {
    /// Creates a generator from `seed`.
    pub fn new(seed: u64) -> Random {
        let mut split_mix_state = seed;
        Random { state: std::array::from_fn(|_| split_mix(&mut split_mix_state)) }
    }

    /// Creates an independent generator identified by `seed`, `purpose` and `number`.
    ///
    /// Give each client, link or thread its own stream, so that its numbers do not depend on how
    /// many numbers are drawn from other streams.
    ///
    /// ```
    /// use tachometer::testing::Random;
    /// let first = Random::stream(42, "client", 0).next_u64();
    /// assert_ne!(first, Random::stream(42, "client", 1).next_u64());
    /// assert_ne!(first, Random::stream(42, "faults", 0).next_u64());
    /// ```
    pub fn stream(seed: u64, purpose: &str, number: u64) -> Random {
        let purpose_hash = tachometer_support::fnv::hash(purpose.as_bytes());
        let mixed = [seed, purpose_hash, number].into_iter().fold(0, |mut state: u64, part| {
            state ^= part;
            split_mix(&mut state)
        });
        Random::new(mixed)
    }

    /// Returns the next 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        let [a, b, c, d] = self.state;
        let (mixed_c, mixed_d) = (c ^ a, d ^ b);
        self.state = [a ^ mixed_d, b ^ mixed_c, mixed_c ^ (b << 17), mixed_d.rotate_left(45)];
        a.wrapping_add(d).rotate_left(23).wrapping_add(a)
    }

    /// Returns a uniformly distributed integer in `0..below`, or 0 if `below` is 0.
    pub fn below(&mut self, below: u64) -> u64 {
        // Lemire's method (2019): the result is the high half of a draw times `below`. To avoid
        // bias, a draw is rejected if the low half is less than 2⁶⁴ mod `below`.
        let threshold = below.wrapping_neg() % below.max(1);
        loop {
            let wide = u128::from(self.next_u64()) * u128::from(below);
            if wide as u64 >= threshold {
                return (wide >> 64) as u64;
            }
        }
    }

    /// Returns a uniformly distributed multiple of 2⁻⁵³ in `0.0..1.0`.
    pub fn unit(&mut self) -> f64 {
        (self.next_u64() >> 11) as f64 / (1u64 << 53) as f64
    }

    /// Returns `true` with the given probability. This draws exactly one number, regardless of the
    /// probability.
    pub fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// Returns a sample from the exponential distribution with mean 1.
    pub fn exponential(&mut self) -> f64 {
        // `unit` can return zero, which has no logarithm, but `1 - unit` is always positive.
        -ln(1.0 - self.unit())
    }

    /// Returns a sample from the normal distribution with mean 0 and standard deviation 1, using
    /// Marsaglia's polar method.
    pub fn normal(&mut self) -> f64 {
        loop {
            let (x, y) = (2.0 * self.unit() - 1.0, 2.0 * self.unit() - 1.0);
            let square = x * x + y * y;
            if square > 0.0 && square < 1.0 {
                return x * (-2.0 * ln(square) / square).sqrt();
            }
        }
    }
}

/// Advances a SplitMix64 generator and returns its next output.
fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let mixed = (*state ^ (*state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}

/// Returns the natural logarithm of a positive, normal number.
pub(super) fn ln(x: f64) -> f64 {
    // Split `x` into `mantissa * 2^exponent`. An `f64` has 52 fraction bits and an exponent bias of
    // 1023.
    const FRACTION: u64 = (1 << 52) - 1;
    let bits = x.to_bits();
    let mut exponent = (bits >> 52) as i64 - 1023;
    let mut mantissa = f64::from_bits(bits & FRACTION | 1023 << 52);
    if mantissa > std::f64::consts::SQRT_2 {
        mantissa /= 2.0;
        exponent += 1;
    }
    // ln(mantissa) = 2 artanh(s) = 2 (s + s³/3 + s⁵/5 + …), where |s| is below 0.172. The terms
    // up to s²⁵ are summed, and the first omitted term is below 2⁻⁶⁰.
    let s = (mantissa - 1.0) / (mantissa + 1.0);
    let square = s * s;
    let series = (0..=12).rev().fold(0.0, |sum, k| sum * square + 1.0 / f64::from(2 * k + 1));
    exponent as f64 * std::f64::consts::LN_2 + 2.0 * s * series
}

/// Returns e to the power of `x`, clamped to the range of normal numbers.
pub(super) fn exp(x: f64) -> f64 {
    // Between these limits, e^x is a normal `f64`.
    let x = x.clamp(-708.0, 709.0);
    // Write `x` as `power * ln 2 + rest`, so that the result is `2^power * e^rest`.
    let power = (x / std::f64::consts::LN_2).round();
    // Split ln 2 into two parts, so that the subtraction keeps its precision.
    let (high, low) = (0.693_147_180_369_123_8, 1.908_214_929_270_587_7e-10);
    let rest = x - power * high - power * low;
    // With r = `rest`, e^r = 1 + r (1 + r/2 (1 + r/3 …)), where |r| is below 0.347. The terms up to
    // r¹⁴ are summed, and the first omitted term is below 2⁻⁵⁸.
    let series = (1..=14).rev().fold(1.0, |sum, k| 1.0 + sum * rest / f64::from(k));
    // Build `2^power` by writing the biased exponent into the bits of an `f64`.
    series * f64::from_bits(((power as i64 + 1023) as u64) << 52)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_matches_the_reference_implementation() {
        // The output of the reference implementation of xoshiro256++ for this state.
        let mut random = Random { state: [1, 2, 3, 4] };
        let expected = [
            41_943_041,
            58_720_359,
            3_588_806_011_781_223,
            3_591_011_842_654_386,
            9_228_616_714_210_784_205,
            9_973_669_472_204_895_162,
            14_011_001_112_246_962_877,
            12_406_186_145_184_390_807,
            15_849_039_046_786_891_736,
            10_450_023_813_501_588_000,
        ];
        assert_eq!(expected.map(|_| random.next_u64()), expected);
        // The output of the reference implementation of SplitMix64 for the seed 0.
        let mut state = 0;
        let split = [(); 3].map(|()| split_mix(&mut state));
        let expected = [0xE220_A839_7B1D_CDAF, 0x6E78_9E6A_A1B9_65F4, 0x06C4_5D18_8009_454F];
        assert_eq!(split, expected);
    }

    #[test]
    fn ln_and_exp_are_accurate_to_fifteen_digits() {
        let mut random = Random::new(1);
        for _ in 0..100_000 {
            let x = exp(1_400.0 * random.unit() - 700.0);
            assert!((ln(x) - x.ln()).abs() <= 4e-15 * x.ln().abs().max(0.1), "{x}");
            let y = 1_400.0 * random.unit() - 700.0;
            assert!((exp(y) / y.exp() - 1.0).abs() < 4e-15, "{y}: {} {}", exp(y), y.exp());
        }
        assert_eq!((ln(1.0), exp(0.0)), (0.0, 1.0));
        assert!(exp(1e9).is_finite() && exp(-1e9) > 0.0);
    }
}
