//! Inserts many items into a list at once.

/// Inserts each item into `list` at its position. Positions are indices in the list as it was
/// before any insertion, and must not decrease. No element is moved more than once.
pub fn insert_all<T: Clone>(list: &mut Vec<T>, items: Vec<(usize, T)>) {
    let Some((_, placeholder)) = items.first() else { return };
    let mut end = list.len();
    if list.capacity() < end + items.len() {
        // Grow by an extra eighth instead of doubling, to limit unused capacity.
        list.reserve_exact(items.len() + end / 8);
    }
    list.resize(end + items.len(), placeholder.clone());
    // Work from the back. The elements in `position..end` move up by one place for this item, and
    // by one place for each earlier item.
    for (earlier_items, (position, item)) in items.into_iter().enumerate().rev() {
        for from in (position..end).rev() {
            list.swap(from, from + earlier_items + 1);
        }
        list[position + earlier_items] = item;
        end = position;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn inserting_at_sorted_positions_merges_two_lists(mut list: Vec<u8>, mut added: Vec<u8>) {
            list.sort_unstable();
            added.sort_unstable();
            let mut expected = [&list[..], &added].concat();
            expected.sort_unstable();
            let items = added.iter().map(|new| (list.partition_point(|old| old < new), *new));
            let items = items.collect();
            insert_all(&mut list, items);
            prop_assert_eq!(list, expected);
        }
    }
}
