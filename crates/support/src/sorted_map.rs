//! An ordered map that adds little code to a program.
//!
//! A `BTreeMap` compiles to about 15 KB for each type of entry, and a program would have dozens of them.
//! This map keeps its entries in short sorted blocks, which takes a fraction of that code. With
//! hundreds of keys it is up to half slower, so large maps on hot paths remain B-trees.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::{iter, ops, slice, vec};

/// The number of entries at which a block is split.
const MAX_ENTRIES: usize = if cfg!(test) { 4 } else { 64 };

/// A map whose methods behave like those of a `BTreeMap`.
#[derive(Clone, Debug)]
pub struct SortedMap<K, V> {
    /// In ascending order of their keys. No block is empty.
    blocks: Vec<Vec<(K, V)>>,
    len: usize,
}

/// The index of a block, and an index in that block.
type Position = (usize, usize);

type Iter<'a, K, V> =
    iter::Map<iter::Flatten<slice::Iter<'a, Vec<(K, V)>>>, fn(&(K, V)) -> (&K, &V)>;

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap::new()
    }
}

#[expect(missing_docs, reason = "see `BTreeMap`")]
impl<K, V> SortedMap<K, V> {
    pub const fn new() -> Self {
        SortedMap { blocks: Vec::new(), len: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        self.blocks.iter().flatten().map(|(key, value)| (key, value))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.blocks.iter_mut().flatten().map(|(key, value)| (&*key, value))
    }

    pub fn keys(&self) -> impl Iterator<Item = &K> + Clone {
        self.blocks.iter().flatten().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.blocks.iter().flatten().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    /// The entries whose keys are at least `first`.
    pub fn starting_at<'a, Q: Ord + ?Sized>(
        &'a self,
        first: &Q,
    ) -> impl DoubleEndedIterator<Item = (&'a K, &'a V)> + use<'a, K, V, Q>
    where
        K: Borrow<Q>,
    {
        let (Ok((block, index)) | Err((block, index))) = self.search(first);
        let mut blocks = self.blocks[block..].iter();
        let head = blocks.next().map_or(&[][..], |entries| &entries[index..]);
        head.iter().chain(blocks.flatten()).map(|(key, value)| (key, value))
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (block, index) = self.search(key).ok()?;
        Some(&self.blocks[block][index].1)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (block, index) = self.search(key).ok()?;
        Some(&mut self.blocks[block][index].1)
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let position = self.search(key).ok()?;
        Some(self.remove_at(position).1)
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        if self.is_empty() { None } else { Some(self.remove_at((0, 0))) }
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.blocks.retain_mut(|entries| {
            entries.retain_mut(|(key, value)| {
                let is_kept = keep(key, value);
                self.len -= usize::from(!is_kept);
                is_kept
            });
            shrink_if_sparse(entries);
            !entries.is_empty()
        });
        shrink_if_sparse(&mut self.blocks);
    }

    /// Returns the position of `key`, or else the position at which to insert it.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let Some(later) = self.blocks.get(1..) else { return Err((0, 0)) };
        let block = match bisect(later, |entries| entries[0].0.borrow().cmp(key)) {
            Ok(index) => return Ok((index + 1, 0)),
            Err(block) => block,
        };
        match bisect(&self.blocks[block], |entry| entry.0.borrow().cmp(key)) {
            Ok(index) => Ok((block, index)),
            Err(index) => Err((block, index)),
        }
    }

    fn insert_at(&mut self, (mut block, mut index): Position, key: K, value: V) -> &mut V {
        const HALF: usize = MAX_ENTRIES / 2;
        if self.blocks.is_empty() {
            self.blocks.insert(0, Vec::new());
        } else if self.blocks[block].len() == MAX_ENTRIES {
            let upper = self.blocks[block].split_off(HALF);
            self.blocks.insert(block + 1, upper);
            if index > HALF {
                (block, index) = (block + 1, index - HALF);
            }
        }
        self.len += 1;
        let entries = &mut self.blocks[block];
        entries.insert(index, (key, value));
        &mut entries[index].1
    }

    fn remove_at(&mut self, (block, index): Position) -> (K, V) {
        self.len -= 1;
        let entries = &mut self.blocks[block];
        let entry = entries.remove(index);
        shrink_if_sparse(entries);
        if entries.is_empty() {
            self.blocks.remove(block);
            shrink_if_sparse(&mut self.blocks);
        }
        entry
    }
}

#[expect(missing_docs, reason = "see `BTreeMap`")]
impl<K: Ord, V> SortedMap<K, V> {
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok((block, index)) => Some(std::mem::replace(&mut self.blocks[block][index].1, value)),
            Err(position) => {
                self.insert_at(position, key, value);
                None
            }
        }
    }

    pub fn get_or_insert_with(&mut self, key: K, create: impl FnOnce() -> V) -> &mut V {
        match self.search(&key) {
            Ok((block, index)) => &mut self.blocks[block][index].1,
            Err(position) => self.insert_at(position, key, create()),
        }
    }

    pub fn get_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.get_or_insert_with(key, V::default)
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other)
    }
}

impl<K: Borrow<Q>, Q: Ord + ?Sized, V> ops::Index<&Q> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        crate::sort::inserted(entries)
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = iter::Flatten<vec::IntoIter<Vec<(K, V)>>>;

    fn into_iter(self) -> Self::IntoIter {
        self.blocks.into_iter().flatten()
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// Like `binary_search_by`, which avoids branches and is therefore slower for strings.
fn bisect<T>(items: &[T], compare: impl Fn(&T) -> Ordering) -> Result<usize, usize> {
    let (mut start, mut end) = (0, items.len());
    while start < end {
        let middle = start + (end - start) / 2;
        match compare(&items[middle]) {
            Ordering::Less => start = middle + 1,
            Ordering::Equal => return Ok(middle),
            Ordering::Greater => end = middle,
        }
    }
    Err(start)
}

fn shrink_if_sparse<T>(items: &mut Vec<T>) {
    if items.len() < items.capacity() / 4 {
        items.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::hash::{DefaultHasher, Hasher as _};

    #[test]
    fn a_sorted_map_behaves_like_a_b_tree() {
        let (mut map, mut model) = (SortedMap::new(), BTreeMap::new());
        let mut hasher = DefaultHasher::new();
        let mut below = |end: u64| {
            hasher.write_u8(0);
            hasher.finish() % end
        };
        for step in 0..10_000_u64 {
            let key = below(40);
            match below(30) {
                0 => {
                    map.retain(|_, value| *value % 40 < key);
                    model.retain(|_, value| *value % 40 < key);
                }
                1..3 => assert_eq!(map.pop_first(), model.pop_first()),
                3..12 => assert_eq!(map.remove(&key), model.remove(&key)),
                12..22 => assert_eq!(map.insert(key, step), model.insert(key, step)),
                _ => assert_eq!(map.get_or_default(key), model.entry(key).or_default()),
            }
            let key = below(40);
            assert_eq!((map.len(), map.get(&key)), (model.len(), model.get(&key)));
            assert!(map.iter().eq(&model) && map.starting_at(&key).eq(model.range(key..)));
            assert!(map.blocks.iter().all(|block| (1..=MAX_ENTRIES).contains(&block.len())));
        }
    }
}
