//! A list that can be read in chunks while it changes. A reader continues from the key at which it
//! stopped, because insertions and removals do not change the keys of other values.

use std::collections::BTreeMap;

/// Values in the order of their insertion, each under a key that is never reused.
#[derive(Debug)]
pub(super) struct List<T> {
    pub(super) entries: BTreeMap<u64, T>,
    /// The key of the next value to be inserted.
    pub(super) next_key: u64,
}

impl<T> Default for List<T> {
    fn default() -> Self {
        List { entries: BTreeMap::new(), next_key: 0 }
    }
}

impl<T> List<T> {
    /// Appends `value` and returns its key.
    pub(super) fn push(&mut self, value: T) -> u64 {
        self.entries.insert(self.next_key, value);
        self.next_key += 1;
        self.next_key - 1
    }
}
