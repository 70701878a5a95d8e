//! A sorted collection for the tables that have an entry for each series.
//!
//! The nodes of a `BTreeMap` are often half empty, and store keys apart from values. This
//! collection needs less memory: it reads the key from the item, and keeps its items in short
//! blocks with little spare capacity.

use std::ops::Range;

/// The number of items at which a block is split.
const MAX_ITEMS: usize = if cfg!(test) { 4 } else { 128 };
/// A block grows by at most this many items at a time.
const GROWTH_STEP: usize = MAX_ITEMS.div_ceil(16);

/// An item of a [`SortedList`].
pub(super) trait Keyed {
    /// Returns the item's key, which must not change. Several items may have the same key.
    fn key(&self) -> usize;
}

/// Items in ascending order of their [keys](Keyed::key).
#[derive(Debug)]
pub(super) struct SortedList<T> {
    /// In ascending order. No block is empty, and items with the same key are in the same block.
    blocks: Vec<Block<T>>,
    len: usize,
}

#[derive(Debug)]
struct Block<T> {
    /// The lowest key that belongs to this block. Unused in the first block.
    start: usize,
    items: Vec<T>,
}

impl<T> Default for SortedList<T> {
    fn default() -> Self {
        SortedList { blocks: Vec::new(), len: 0 }
    }
}

impl<T: Keyed> Block<T> {
    /// The positions of the items that have `key`. The search begins at the position `near`.
    fn range_of(&self, key: usize, near: usize) -> Range<usize> {
        let (before, after) = self.items.split_at(near);
        let start = near - before.iter().rev().take_while(|item| item.key() >= key).count()
            + after.iter().take_while(|item| item.key() < key).count();
        start..start + self.items[start..].iter().take_while(|item| item.key() == key).count()
    }

    /// Moves roughly the upper half of the items to a new block, keeping equal keys together.
    /// Returns `None` if that would leave this block empty.
    fn split(&mut self) -> Option<Block<T>> {
        let middle = self.items.len() / 2;
        let start = self.items[middle].key();
        let position = Some(self.range_of(start, middle).start).filter(|position| *position > 0)?;
        let items = self.items.split_off(position);
        self.items.shrink_to_fit();
        Some(Block { start, items })
    }
}

impl<T: Keyed> SortedList<T> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The index of the block that `key` belongs to.
    fn block_of(&self, key: usize) -> usize {
        self.blocks.get(1..).map_or(0, |rest| rest.partition_point(|block| block.start <= key))
    }

    /// Returns the index of the block that `key` belongs to, and the positions of its items there.
    fn find(&self, key: usize) -> Option<(usize, Range<usize>)> {
        let index = self.block_of(key);
        let block = self.blocks.get(index)?;
        // A block is rarely in the CPU's cache. Keys are spread evenly, so guess the position.
        let share = match self.blocks.get(index + 1) {
            Some(next) if index > 0 => {
                (key - block.start) as f32 / (next.start - block.start) as f32
            }
            _ => 0.5,
        };
        Some((index, block.range_of(key, (share * block.items.len() as f32) as usize)))
    }

    /// The items that have `key`.
    pub(super) fn with_key(&self, key: usize) -> &[T] {
        self.find(key).map_or(&[], |(index, range)| &self.blocks[index].items[range])
    }

    pub(super) fn with_key_mut(&mut self, key: usize) -> &mut [T] {
        self.find(key).map_or(&mut [], |(index, range)| &mut self.blocks[index].items[range])
    }

    /// Adds `item` after any existing items with the same key.
    pub(super) fn insert(&mut self, item: T) {
        if self.blocks.is_empty() {
            self.blocks = vec![Block { start: 0, items: Vec::new() }];
        }
        let (index, range) = self.find(item.key()).expect("there is a block");
        let block = &mut self.blocks[index];
        if block.items.len() == block.items.capacity() {
            block.items.reserve_exact(block.items.len().clamp(1, GROWTH_STEP));
        }
        block.items.insert(range.end, item);
        self.len += 1;
        if block.items.len() >= MAX_ITEMS
            && let Some(upper) = block.split()
        {
            self.blocks.insert(index + 1, upper);
        }
    }

    /// Removes the first item that has `key` and for which `is_match` returns `true`.
    pub(super) fn remove(&mut self, key: usize, is_match: impl Fn(&T) -> bool) -> Option<T> {
        let (index, mut range) = self.find(key)?;
        let block = &mut self.blocks[index];
        let position = range.find(|position| is_match(&block.items[*position]))?;
        let item = block.items.remove(position);
        if block.items.is_empty() {
            self.blocks.remove(index);
        } else if block.items.capacity() - block.items.len() > GROWTH_STEP {
            block.items.shrink_to_fit();
        }
        if self.blocks.len() < self.blocks.capacity() / 4 {
            self.blocks.shrink_to_fit();
        }
        self.len -= 1;
        Some(item)
    }

    /// The items in the order of their keys.
    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.blocks.iter().flat_map(|block| &block.items)
    }

    /// Returns one slice of items for each key that is at least `min_key`, in ascending order.
    pub(super) fn groups_from(&mut self, min_key: usize) -> impl Iterator<Item = &mut [T]> {
        let index = self.block_of(min_key);
        self.blocks[index..]
            .iter_mut()
            .flat_map(|block| block.items.chunk_by_mut(|a, b| a.key() == b.key()))
            .skip_while(move |group| group[0].key() < min_key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    impl Keyed for (usize, usize) {
        fn key(&self) -> usize {
            self.0
        }
    }

    proptest! {
        #[test]
        fn a_sorted_list_behaves_like_a_sorted_vector(
            steps in prop::collection::vec((0..3, 0..30_usize, 0..30_usize), 0..200),
        ) {
            let (mut list, mut model) = (SortedList::default(), Vec::new());
            for (serial, (operation, key, other)) in steps.into_iter().enumerate() {
                // Two in three steps insert. `other` picks the item to remove and the key to query.
                if operation > 0 {
                    list.insert((key, serial));
                    model.push((key, serial));
                    model.sort_unstable();
                } else {
                    let is_match = |item: &(usize, usize)| item.1 % 2 == other % 2;
                    let position = model.iter().position(|item| item.0 == key && is_match(item));
                    let expected = position.map(|position| model.remove(position));
                    prop_assert_eq!(list.remove(key, is_match), expected);
                }
                prop_assert!(list.len() == model.len() && list.iter().eq(&model));
                prop_assert!(list.with_key(other).iter().eq(model.iter().filter(|item| item.0 == other)));
                let later = model.chunk_by(|a, b| a.0 == b.0).filter(|group| group[0].0 >= other);
                prop_assert!(list.groups_from(other).map(|group| &*group).eq(later));
            }
        }
    }

    #[test]
    fn blocks_of_distinct_keys_stay_short() {
        let mut list = SortedList::default();
        for serial in 0..101 {
            // 37 and 101 are coprime, so this inserts each key below 101 once, in shuffled order.
            list.insert((serial * 37 % 101, serial));
            assert!(list.blocks.iter().all(|block| block.items.len() < MAX_ITEMS));
        }
    }
}
