//! Models of the ring in which the Raft adapters keep the times of recent batches.
//!
//! One thread writes records and overwrites old ones, while another reads. The reader gets a whole
//! record or none.

use crate::{models, mutation_tests};
use loom::thread;
use loom_tests::assert_reachable;
use std::sync::Arc;
use tachometer_kernel::ring::Ring;

/// The third record overwrites the first.
fn overwriting() {
    let ring = Arc::new(Ring::new(2));
    let reader = thread::spawn({
        let ring = ring.clone();
        move || (ring.next_number(), ring.get(0))
    });
    (1..=3).for_each(|value| ring.push([value; 2]));
    let (written, first) = reader.join().unwrap();
    assert!(matches!(first, None | Some([1, 1])), "a torn record: {first:?}");
    assert_reachable("the record is read", first.is_some());
    assert_reachable("the record is gone", first.is_none() && written > 0);
    assert_eq!(Vec::from_iter(ring.newest()), [[3, 3]]);
}

models! {
    a_record_is_read_whole_or_not_at_all: 3, overwriting();
}

mutation_tests! {
    fails_if_a_record_is_published_without_release: RingPublish, "a torn record", 3, overwriting();
    fails_if_a_slot_is_reused_without_a_fence: RingReuse, "a torn record", 3, overwriting();
}
