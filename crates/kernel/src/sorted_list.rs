//! A map that is one sorted list. With few keys, or with keys that rarely change, it is as fast as a
//! `BTreeMap` and compiles to far less code.

/// A map whose methods behave like those of a `BTreeMap`.
#[derive(Debug)]
pub(crate) struct SortedList<K, V>(Vec<(K, V)>);

impl<K: Ord, V> SortedList<K, V> {
    pub(crate) const fn new() -> Self {
        SortedList(Vec::new())
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let index = self.search(key).ok()?;
        Some(&mut self.0[index].1)
    }

    pub(crate) fn get_or_insert_with(&mut self, key: K, create: impl FnOnce() -> V) -> &mut V {
        let index = self.search(&key).unwrap_or_else(|index| {
            self.0.insert(index, (key, create()));
            index
        });
        &mut self.0[index].1
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.0.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|(key, value)| keep(key, value));
    }

    fn search(&self, key: &K) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(key))
    }
}
