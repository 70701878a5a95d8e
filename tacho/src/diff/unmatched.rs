//! Pairs the items of two scrapes, and keeps those that are left.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::hash::Hash;

use foldhash::fast::RandomState;

/// The items that only one of two scrapes has.
#[derive(Debug)]
pub(super) struct Unmatched<T> {
    pub gone: Vec<T>,
    pub new: Vec<T>,
}

/// The items of one list that have a certain key.
#[derive(Clone, Copy, PartialEq)]
enum Owners {
    None,
    /// Holds the index of the item.
    One(usize),
    Several,
}

impl Owners {
    fn add(&mut self, index: usize) {
        *self = if *self == Owners::None { Owners::One(index) } else { Owners::Several };
    }
}

impl<T: Copy> Unmatched<T> {
    /// Returns the items that are in only one of two lists, and calls `matched` for each pair of the
    /// others. Both lists must ascend in `order`.
    pub fn of_sorted(
        old: impl IntoIterator<Item = T>,
        new: impl IntoIterator<Item = T>,
        order: impl Fn(&T, &T) -> Ordering,
        mut matched: impl FnMut(T, T),
    ) -> Unmatched<T> {
        let (mut old, mut new) = (old.into_iter().peekable(), new.into_iter().peekable());
        let mut unmatched = Unmatched { gone: Vec::new(), new: Vec::new() };
        loop {
            match (old.peek(), new.peek()) {
                (Some(before), Some(after)) => match order(before, after) {
                    Ordering::Less => unmatched.gone.extend(old.next()),
                    Ordering::Greater => unmatched.new.extend(new.next()),
                    Ordering::Equal => {
                        matched(*before, *after);
                        old.next();
                        new.next();
                    }
                },
                (Some(_), None) => unmatched.gone.extend(old.next()),
                (None, Some(_)) => unmatched.new.extend(new.next()),
                (None, None) => return unmatched,
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.gone.is_empty() && self.new.is_empty()
    }

    /// Removes and returns the pairs that share a key which no other item has.
    pub fn take_pairs<K: Eq + Hash>(
        &mut self,
        gone_key: impl Fn(T) -> Option<K>,
        new_key: impl Fn(T) -> Option<K>,
    ) -> Vec<(T, T)> {
        if self.gone.is_empty() || self.new.is_empty() {
            return Vec::new();
        }
        let mut by_key = HashMap::with_capacity_and_hasher(self.gone.len(), RandomState::default());
        for (index, &item) in self.gone.iter().enumerate() {
            if let Some(key) = gone_key(item) {
                by_key.entry(key).or_insert(Owners::None).add(index);
            }
        }
        // For each item that is gone, the new items that have its key.
        let mut partners = vec![Owners::None; self.gone.len()];
        for (index, &item) in self.new.iter().enumerate() {
            if let Some(&Owners::One(gone_index)) = new_key(item).and_then(|key| by_key.get(&key)) {
                partners[gone_index].add(index);
            }
        }

        let mut pairs = Vec::new();
        let mut is_taken = vec![false; self.new.len()];
        let mut partners = partners.into_iter();
        self.gone.retain(|&item| {
            let Some(Owners::One(index)) = partners.next() else { return true };
            pairs.push((item, self.new[index]));
            is_taken[index] = true;
            false
        });
        let mut is_taken = is_taken.into_iter();
        self.new.retain(|_| is_taken.next() == Some(false));
        pairs
    }
}
