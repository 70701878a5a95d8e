//! A `static` handle is registered by one thread while another records through it.
//!
//! Registration allocates the series' slot, and commits the slot's memory in each thread's shard.
//! It then publishes the slot in the handle's [`Binding`].

use crate::{models, mutation_tests};
use loom_tests::Kind::{self, Counter, Histogram, SetGauge};
use loom_tests::Start::{self, Cold, Shardless, Warm};
use loom_tests::{JOURNAL, Process, Series, Thread, assert_reachable};
use std::sync::Arc;
use tachometer_kernel::binding::{Binding, Route};
use tachometer_kernel::record::gauge;

/// A thread that sees the published slot must be able to record in it. This is the first
/// registration, so it also creates the shared storage, and commits the slot in the existing
/// shards.
fn first_use(kind: Kind, start: Start) {
    let (mut process, []) = Process::new(JOURNAL, []);
    let thread = Thread::new(&mut process, start);
    let binding = Arc::new(Binding::new(Route::UNBOUND));
    let handle = binding.clone();
    let thread = thread.spawn(move || {
        if start == Cold {
            // The thread's shard is created while the slot is being committed.
            drop(tachometer_kernel::record::Access::enter());
        }
        let route = handle.load();
        if route.is_ready() {
            Series { kind, slot: route.slot() }.increment();
        }
        route.is_ready()
    });
    let series = Series::register(&mut process.slots, kind);
    binding.publish(Route::new(series.slot as usize, 0));
    let has_recorded = thread.join().unwrap();
    assert_reachable("the thread sees the slot", has_recorded);
    if start != Shardless {
        // A thread with a shard must not have fallen back to the shared storage.
        let overflow = tachometer_kernel::statistic(tachometer_kernel::Statistic::OverflowRecords);
        assert_eq!(overflow, 0, "the slot is not committed in the shard");
    }
    process.assert_totals(&[(series, has_recorded.into())]);
}

/// A thread that sees a gauge's slot must also see the value that was set before the slot was
/// published. This model reads instead of updating, because a read passes no fence. A fence would
/// hide a missing ordering in the binding.
fn read_gauge() {
    let (mut process, []) = Process::new(JOURNAL, []);
    let binding = Arc::new(Binding::new(Route::UNBOUND));
    let handle = binding.clone();
    let thread = Thread::new(&mut process, Cold).spawn(move || {
        let route = handle.load();
        if route.is_ready() {
            assert_eq!(f64::from_bits(gauge(route.slot())), 1.0, "the registration is not visible");
        }
    });
    let series = Series::register(&mut process.slots, SetGauge);
    series.increment();
    binding.publish(Route::new(series.slot as usize, 0));
    thread.join().unwrap();
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    a_counter_is_usable_in_an_older_shard: 3, first_use(Counter, Warm);
    a_histogram_is_usable_in_a_new_shard: 3, first_use(Histogram, Cold);
    a_gauge_is_usable_by_a_shardless_writer: 3, first_use(SetGauge, Shardless);
    a_reader_sees_the_registered_gauge: 3, read_gauge();
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_if_publishing_the_slot_is_relaxed: BindingPublish, "not visible", 3, read_gauge();
    fails_if_loading_the_slot_is_relaxed: BindingLoad, "not visible", 3, read_gauge();
}
