//! A claim on the histories' share of the budget that grows on demand, so that a part which needs little takes little from
//! the others.

use super::memory::{Claim, Kept};

/// Up to this many bytes need no claim.
const UNCLAIMED: usize = 256 << 10;

/// Memory for recorded samples or query caches.
#[derive(Debug, Default)]
pub struct Allowance {
    claim: Option<Claim>,
    claimed: usize,
}

impl Allowance {
    /// Asks for `wanted` bytes and returns how many may be used, which is at most `most`.
    pub fn ask(&mut self, wanted: usize, most: usize) -> usize {
        // Under a budget, claims are granted in proportion to their size.
        while self.limit() < wanted && self.claimed < most {
            self.claimed = (2 * self.claimed.max(UNCLAIMED)).min(most);
            self.claim = None;
            self.claim = Some(Claim::new(Kept::History, self.claimed));
        }
        self.limit().min(most)
    }

    /// Reports how many bytes are in use.
    pub fn hold(&self, bytes: usize) {
        self.claim.iter().for_each(|claim| claim.hold(bytes));
    }

    fn limit(&self) -> usize {
        self.claim.as_ref().map_or(0, Claim::limit).max(UNCLAIMED)
    }
}
