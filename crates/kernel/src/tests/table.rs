//! Tests of the hash table whose lookups take no lock.

use super::*;
use crate::table::{Hashed, Table};
use std::sync::Arc;

struct Key(usize);

impl Hashed for Key {
    /// A poor hash, so that keys often collide and probes wrap around the end of the array.
    fn hash(&self) -> u64 {
        (self.0 as u64 / 3 * 5).wrapping_sub(11)
    }
}

#[test]
fn a_table_behaves_like_a_set() {
    in_new_process(|| {
        let (table, mut random, mut is_present) = (Table::<Key>::new(), Random(2), [false; 24]);
        let keys: Vec<_> = (0..is_present.len()).map(|key| Arc::new(Key(key))).collect();
        for _ in 0..200 {
            let access = Access::enter();
            for (key, is_present) in keys.iter().zip(is_present) {
                let (is_match, expected) =
                    (|entry: &Key| entry.0 == key.0, is_present.then_some(key.0));
                assert_eq!(table.get(&access, key.hash(), is_match).map(|entry| entry.0), expected);
                assert_eq!(table.find(key.hash(), is_match).map(|entry| entry.0), expected);
            }
            let index = random.below(is_present.len());
            // `remove` compares addresses, so an equal key removes nothing.
            table.remove(&Key(index));
            if is_present[index] {
                table.remove(&keys[index])
            } else {
                table.insert(keys[index].clone())
            }
            is_present[index] = !is_present[index];
        }
        // The table drops the entries that it still has, and the cut drops the removed ones.
        drop(table);
        cut();
        assert!(keys.iter().all(|key| Arc::strong_count(key) == 1));
    });
}

#[test]
fn a_removed_entry_outlives_the_updates_in_progress() {
    in_new_process(|| {
        let (table, key) = (Table::new(), Arc::new(Key(1)));
        let (slot, reader) = (new_scalar(), Worker::new());
        table.insert(key.clone());
        reader.run(begin_update);
        table.remove(&key);
        // A cut is *settled* if no update that began before it is still in progress. Only a settled
        // cut drops removed entries.
        assert!(!cut().is_settled());
        assert_eq!(Arc::strong_count(&key), 2);
        reader.run(move || end_update(Update::Add { slot, n: 1 }));
        assert!(cut().is_settled());
        assert_eq!(Arc::strong_count(&key), 1);
    });
}

#[test]
fn an_empty_table_has_nothing_to_find_or_to_free() {
    assert!(Table::<Key>::new().find(0, |_| true).is_none());
}
