//! A `static` handle is registered by one thread while another records through it.

use crate::cut::last;
use loom::thread;
use loom_tests::{Process, Site, canary, exhaustively, room};
use std::sync::Arc;
use tachometer_kernel::shard::binding::{Binding, Route};
use tachometer_kernel::shard::layout::head;

/// The recording thread has no shard, so its record needs the shared arena that the registration creates.
fn first_record() {
    let process = Process::without_series(0, room(&[0, 0]));
    let binding = Arc::new(Binding::new(Route::UNBOUND));
    let registration = {
        let (process, binding) = (process.clone(), binding.clone());
        thread::spawn(move || {
            process.register();
            process.open_shared();
            binding.publish(Route::histogram(head(0), 3, 5));
        })
    };
    let route = binding.load();
    if route.is_bound() {
        assert_eq!((route.slot(), route.tag(), route.is_ready()), (head(0), 5, true));
        // Before the record, whose fence would make up for a relaxed load. Setting a gauge has no fence.
        assert!(process.has_shared_arena(), "a gauge's value would be lost");
        process.guest().record(3);
    }
    registration.join().unwrap();
    let expected = if route.is_bound() { (1, 3) } else { (0, 0) };
    let now = last(&mut process.aggregator());
    assert_eq!((now.count, now.sum), expected, "the record was lost");
}

#[test]
fn a_thread_that_sees_the_slot_can_record_in_it() {
    exhaustively(first_record);
}

#[test]
fn canary_binding_publish() {
    canary(Site::BindingPublish, "would be lost", None, first_record);
}

#[test]
fn canary_binding_load() {
    canary(Site::BindingLoad, "would be lost", None, first_record);
}
