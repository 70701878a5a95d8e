//! Sorting that adds little code to a program.
//!
//! Each call of a slice's sorting methods compiles a sort of its own, which takes about 8 KB. So does
//! each `collect` into a `BTreeMap`. Most functions here share one sort, at the price of an allocation and
//! of an indirect call for each comparison. Use them wherever sorting takes a negligible part of the time.

use std::cmp::Ordering;

/// Like [`slice::sort`].
pub fn sort<T: Ord>(items: &mut [T]) {
    sort_by(items, T::cmp);
}

/// Like [`slice::sort_by_key`].
pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |a, b| key(a).cmp(&key(b)));
}

/// Like [`slice::sort_by`].
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    if items.is_sorted_by(|a, b| compare(a, b).is_le()) {
        return;
    }
    let order = sorted_indices(items.len(), &|a, b| compare(&items[a], &items[b]));
    permute(order, &mut |a, b| items.swap(a, b));
}

/// Like [`slice::sort`], for a few dozen items at most, such as the labels of a series. It does not
/// allocate, and is the algorithm that the standard sorts use for short lists.
pub fn insertion_sort<T: Ord>(items: &mut [T]) {
    for mut index in 1..items.len() {
        while index > 0 && items[index] < items[index - 1] {
            items.swap(index - 1, index);
            index -= 1;
        }
    }
}

/// Returns the indices below `len` in a stable order.
#[inline(never)]
fn sorted_indices(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order = Vec::from_iter(0..len);
    order.sort_by(|a, b| compare(*a, *b));
    order
}

/// Moves the item at `order[index]` to each `index`, one cycle of the permutation at a time.
#[inline(never)]
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut index = start;
        loop {
            let source = std::mem::replace(&mut order[index], index);
            if source == start {
                break;
            }
            swap(index, source);
            index = source;
        }
    }
}

/// Like [`Iterator::collect`], but inserts the items one by one, so an ordered map or set needs no sort.
pub fn inserted<T, C: Default + Extend<T>>(items: impl IntoIterator<Item = T>) -> C {
    let mut collection = C::default();
    collection.extend(items);
    collection
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_short_list_is_sorted_as_by_the_standard_stable_sort() {
        const KEYS: u32 = 4;
        for len in 0..=6 {
            for number in 0..KEYS.pow(len) {
                let item = |position| (number / KEYS.pow(position) % KEYS, position);
                let mut items = Vec::from_iter((0..len).map(item));
                let mut expected = items.clone();
                expected.sort_by_key(|(key, _)| *key);
                let mut inserted = items.clone();
                super::insertion_sort(&mut inserted);
                assert_eq!(inserted, expected);
                super::sort_by_key(&mut items, |(key, _)| *key);
                assert_eq!(items, expected);
            }
        }
    }
}
