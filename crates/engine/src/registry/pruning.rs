//! Decides when to search a map for dead entries.

/// Prunes a map of more than `MIN` entries whenever it has doubled, which takes constant time for
/// each insertion on average.
#[derive(Debug, Default)]
pub(crate) struct Pruning<const MIN: usize> {
    len_after_pruning: usize,
}

impl<const MIN: usize> Pruning<MIN> {
    pub(crate) const fn new() -> Self {
        Pruning { len_after_pruning: 0 }
    }

    /// `len` is the length of the map, and `prune` returns its new length.
    pub(crate) fn run_if_due(&mut self, len: usize, prune: impl FnOnce() -> usize) {
        if len > MIN.max(2 * self.len_after_pruning) {
            self.len_after_pruning = prune();
        }
    }
}
