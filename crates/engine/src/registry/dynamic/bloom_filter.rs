//! Remembers which label values were counted in an [overflow series](super::overflow).

use std::sync::atomic::{AtomicU64, Ordering};

/// A Bloom filter that sets one bit for each inserted hash. It can have false positives, but no
/// false negatives.
#[derive(Debug)]
pub(super) struct BloomFilter([AtomicU64; BloomFilter::WORDS]);

// Relaxed is enough: an update inserts its hash before it changes the overflow series, so a
// snapshot that includes the update also sees the insertion.
impl BloomFilter {
    const WORDS: usize = 128;

    pub(super) fn new() -> BloomFilter {
        BloomFilter([const { AtomicU64::new(0) }; BloomFilter::WORDS])
    }

    /// Returns the word that holds the bit for `hash`, and the mask of that bit.
    fn bit(&self, hash: u64) -> (&AtomicU64, u64) {
        (&self.0[(hash / 64) as usize % Self::WORDS], 1 << (hash % 64))
    }

    pub(super) fn contains(&self, hash: u64) -> bool {
        let (word, bit) = self.bit(hash);
        word.load(Ordering::Relaxed) & bit != 0
    }

    pub(super) fn insert(&self, hash: u64) {
        if !self.contains(hash) {
            let (word, bit) = self.bit(hash);
            word.fetch_or(bit, Ordering::Relaxed);
        }
    }
}
