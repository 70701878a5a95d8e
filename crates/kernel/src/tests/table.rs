use super::*;
use crate::table::{Hashed, Table};
use std::sync::Arc;

struct Key(usize);

impl Hashed for Key {
    /// Collides often, also at the end of the array.
    fn hash(&self) -> u64 {
        (self.0 as u64 / 3 * 5).wrapping_sub(11)
    }
}

#[test]
fn matches_a_set() {
    fresh(|| {
        let (table, mut random, mut has) = (Table::<Key>::new(), Random(2), [false; 24]);
        let keys: Vec<_> = (0..has.len()).map(|key| Arc::new(Key(key))).collect();
        for _ in 0..200 {
            let inside = Access::enter();
            for (key, has) in keys.iter().zip(has) {
                let (is_it, expected) = (|it: &Key| it.0 == key.0, has.then_some(key.0));
                assert_eq!(table.get(&inside, key.hash(), is_it).map(|it| it.0), expected);
                assert_eq!(table.find(key.hash(), is_it).map(|it| it.0), expected);
            }
            let at = random.below(has.len());
            // An equal entry is not the same one.
            table.remove(&Key(at));
            if has[at] {
                table.remove(&keys[at])
            } else {
                table.insert(keys[at].clone())
            }
            has[at] = !has[at];
        }
        drop(table);
        cut();
        assert!(keys.iter().all(|key| Arc::strong_count(key) == 1));
    });
}

#[test]
fn a_removed_entry_outlives_the_updates_in_progress() {
    fresh(|| {
        let (table, key, slot, reader) = (Table::new(), Arc::new(Key(1)), scalar(), Worker::new());
        table.insert(key.clone());
        reader.run(begin_update);
        table.remove(&key);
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
