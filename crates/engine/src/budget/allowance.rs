//! A claim on the part of the memory budget that is reserved for histories. The claim grows on
//! demand, so that a small consumer leaves more memory for the others.

use super::memory::{Claim, MemoryPart};

/// Up to this many bytes need no claim.
const BYTES_WITHOUT_CLAIM: usize = 256 << 10;

/// Memory for recorded samples or query caches.
#[derive(Debug, Default)]
pub struct Allowance {
    claim: Option<Claim>,
    /// The size that `claim` requested, in bytes. The budget may have granted less.
    requested_bytes: usize,
}

impl Allowance {
    /// Requests `needed_bytes` and returns how many may be used, which is at most `max_bytes`.
    pub fn request(&mut self, needed_bytes: usize, max_bytes: usize) -> usize {
        // Under a budget, a claim may be granted only a fraction of its size, so double the claim
        // until the grant is enough.
        while self.limit() < needed_bytes && self.requested_bytes < max_bytes {
            self.requested_bytes =
                (2 * self.requested_bytes.max(BYTES_WITHOUT_CLAIM)).min(max_bytes);
            // Release the old claim first, so that it does not compete with the new one.
            self.claim = None;
            self.claim = Some(Claim::new(MemoryPart::History, self.requested_bytes));
        }
        self.limit().min(max_bytes)
    }

    /// Reports how many bytes are in use.
    pub fn set_used(&self, bytes: usize) {
        if let Some(claim) = &self.claim {
            claim.set_used(bytes);
        }
    }

    fn limit(&self) -> usize {
        self.claim.as_ref().map_or(0, Claim::limit).max(BYTES_WITHOUT_CLAIM)
    }
}
