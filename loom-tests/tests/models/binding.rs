//! A `static` handle is registered by one thread while another records through it.

use crate::{models, mutation_tests};
use loom_tests::Kind::{self, Counter, Histogram, SetGauge};
use loom_tests::Start::{self, Cold, Guest, Warm};
use loom_tests::{JOURNAL, Process, Series, Thread, assert_reachable};
use std::sync::Arc;
use tachometer_kernel::binding::{Binding, Route};
use tachometer_kernel::record::gauge;

/// The first registration creates the shared storage, and opens the slot in the shards that exist.
fn first_use(kind: Kind, start: Start) {
    let (mut process, []) = Process::new(JOURNAL, []);
    let thread = Thread::new(&mut process, start);
    let binding = Arc::new(Binding::new(Route::UNBOUND));
    let handle = binding.clone();
    let thread = thread.spawn(move || {
        if start == Cold {
            // The thread's shard is created while the slot is being opened.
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
    if start != Guest {
        let overflow = tachometer_kernel::statistic(tachometer_kernel::Statistic::OverflowRecords);
        assert_eq!(overflow, 0, "the slot is not open in the shard");
    }
    process.assert_totals(&[(series, has_recorded.into())]);
}

/// A thread reads a gauge. That path has no fence, which would otherwise hide a weakened binding.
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

models! {
    counter_in_an_older_shard: 3, first_use(Counter, Warm);
    histogram_in_a_new_shard: 3, first_use(Histogram, Cold);
    gauge_of_a_guest: 3, first_use(SetGauge, Guest);
    a_gauge_is_read: 3, read_gauge();
}

mutation_tests! {
    weakened_binding_publish: BindingPublish, "not visible", 3, read_gauge();
    weakened_binding_load: BindingLoad, "not visible", 3, read_gauge();
}
