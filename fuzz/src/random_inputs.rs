//! Generates reproducible inputs, so that `cargo test` exercises a target without libFuzzer.

use arbitrary::{Arbitrary, Unstructured};

/// A xorshift generator with a fixed seed.
pub struct RandomBytes(u64);

impl RandomBytes {
    pub fn new() -> Self {
        Self(0x9E37_79B9_7F4A_7C15)
    }

    /// Returns the next `len` bytes.
    pub fn take(&mut self, len: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(len);
        for _ in 0..len {
            self.0 ^= self.0 << 13;
            self.0 ^= self.0 >> 7;
            self.0 ^= self.0 << 17;
            bytes.push((self.0 >> 32) as u8);
        }
        bytes
    }
}

/// Calls `run` with `count` inputs, each decoded from fewer than `max_len` bytes.
pub fn run_random_inputs<T: for<'a> Arbitrary<'a>>(count: usize, max_len: usize, run: impl Fn(&T)) {
    let mut random = RandomBytes::new();
    for round in 0..count {
        let bytes = random.take(round % max_len);
        if let Ok(input) = T::arbitrary_take_rest(Unstructured::new(&bytes)) {
            run(&input);
        }
    }
}
