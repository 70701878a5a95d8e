//! Decides when to search a map for dead entries.

use std::collections::BTreeMap;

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

    pub(crate) fn run_if_due<K, V>(
        &mut self,
        map: &mut BTreeMap<K, V>,
        prune: impl FnOnce(&mut BTreeMap<K, V>),
    ) {
        if map.len() > MIN.max(2 * self.len_after_pruning) {
            prune(map);
            self.len_after_pruning = map.len();
        }
    }
}
