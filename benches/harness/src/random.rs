//! Random input that is the same in every run.

/// A xorshift generator. Its state must not be zero.
#[derive(Debug)]
pub struct XorShift(pub u64);

impl XorShift {
    /// Returns 64 random bits.
    #[inline]
    pub fn bits(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    /// Returns a number from 0 to 1.
    pub fn uniform(&mut self) -> f64 {
        self.bits() as f64 / u64::MAX as f64
    }

    /// Returns an approximately standard normal number.
    pub fn normal(&mut self) -> f64 {
        (0..12).map(|_| self.uniform()).sum::<f64>() - 6.0
    }

    /// Returns a lognormal latency with a median of 50 µs and a sigma of 0.8.
    pub fn latency_ns(&mut self) -> u64 {
        (50_000.0 * (0.8 * self.normal()).exp()) as u64
    }
}
