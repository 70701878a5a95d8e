//! Tests of the references that each thread counts for itself.

use super::*;
use crate::limits::MAX_THREAD_REFS;
use crate::refs::{Owner, Ref, Slot, SlotRef, drop_after_lookups, drop_orphans, has_overflowed};
use crate::retire;
use crate::slots::SlotRange;
use std::sync::Arc;

#[test]
fn a_value_is_dropped_after_its_owner_and_its_last_reference() {
    in_new_process(|| {
        let value = Arc::new(7);
        let owner = Owner::new(value.clone());
        let [here, elsewhere] = [owner.take_ref(), owner.take_ref()];
        assert_eq!(owner.ref_count(), 2);
        drop((owner, here));
        drop_orphans();
        assert_eq!((**elsewhere, Arc::strong_count(&value)), (7, 2));
        Worker::new().run(|| drop(elsewhere));
        drop_orphans();
        assert_eq!(Arc::strong_count(&value), 1);
        // Without a reference, the value does not wait for a snapshot.
        drop(Owner::new(value.clone()));
        assert_eq!(Arc::strong_count(&value), 1);
    });
}

#[test]
fn orphans_do_not_accumulate_without_snapshots() {
    in_new_process(|| {
        let value = Arc::new(());
        for _ in 0..10_000 {
            let reference = Owner::new(value.clone()).take_ref();
            drop(reference);
            assert!(Arc::strong_count(&value) <= 3);
        }
    });
}

#[test]
fn references_outlive_their_thread_and_need_no_shard() {
    in_new_process(|| {
        let owner = Arc::new(Owner::new(7));
        let (send, references) = channel();
        for worker in [Worker::shardless, Worker::new, Worker::new] {
            let (owner, send) = (owner.clone(), send.clone());
            worker().run(move || send.send(owner.take_ref()).unwrap());
        }
        assert_eq!((owner.ref_count(), has_overflowed()), (3, false));
        assert!(references.try_iter().all(|reference| *reference == 7));
        assert_eq!(owner.ref_count(), 0);
    });
}

/// Far more owners have references at once than a table has entries.
#[test]
fn counts_are_exact_beyond_the_capacity_of_a_table() {
    in_new_process(|| {
        let owners = Vec::from_iter((0..3 * MAX_THREAD_REFS).map(Owner::new));
        let (mut random, worker) = (Random(1), Worker::new());
        let mut references: Vec<Ref<usize>> = Vec::new();
        for _ in 0..20 {
            references.extend((0..2_000).map(|_| owners[random.below(owners.len())].take_ref()));
            let mut remove = |_| references.swap_remove(random.below(references.len()));
            let [here, elsewhere] = [(); 2].map(|()| Vec::from_iter((0..900).map(&mut remove)));
            drop(here);
            worker.run(|| drop(elsewhere));
            let mut expected = vec![0; owners.len()];
            references.iter().for_each(|reference| expected[**reference] += 1);
            assert_eq!(Vec::from_iter(owners.iter().map(Owner::ref_count)), expected);
        }
        assert!(has_overflowed());
    });
}

#[test]
fn a_retired_slot_is_reused_only_after_its_last_reference() {
    in_new_process(|| {
        let class = Class::Histogram(2);
        let first = allocate(class, 3);
        let reference = SlotRef::new(Slot::Histogram(first + 2)).unwrap();
        retire(SlotRange { class, slot: first as usize, len: 3 });
        assert!(cut().is_complete() && !locks::reclaim(FOREVER));
        assert_ne!(allocate(class, 3), first);
        observe(first + 2, 5);
        drop(reference);
        assert!(locks::reclaim(FOREVER));
        assert_eq!(allocate(class, 3), first);
        cut();
        assert_eq!(count_and_sum(first + 2), (0, 0));
    });
}

#[test]
fn a_slot_whose_owner_waits_for_lookups_can_be_reclaimed() {
    struct SlotOwner(SlotRange);
    impl Drop for SlotOwner {
        fn drop(&mut self) {
            retire(self.0);
        }
    }
    in_new_process(|| {
        let class = Class::Histogram(2);
        let slot = allocate(class, 1);
        drop_after_lookups(Box::new(SlotOwner(SlotRange { class, slot: slot as usize, len: 1 })));
        assert!(locks::reclaim(FOREVER) && !locks::reclaim(FOREVER));
        assert_eq!(allocate(class, 1), slot);
    });
}
