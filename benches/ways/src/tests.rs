//! Each way to record has its effect, and allocates exactly as often as the table says.

use crate::{Effect, WARM_UP_CALLS, ways};
use test_support::counting::{CountingAllocator, allocations};
use test_support::manual_engine;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Odd, so that a way that alternates between two states ends in the other one.
const CALLS: u64 = 1_001;

#[test]
fn each_way_records_and_allocates_as_declared() {
    let mut faults = Vec::new();
    for way in ways().unwrap() {
        let (name, engine) = (&way.name, manual_engine(&way.registry));
        let mut caller = way.caller();
        let unused = engine.refresh();
        caller.call(WARM_UP_CALLS);
        let warm = engine.refresh();
        let allocated = allocations(|| caller.call(CALLS));
        let last = engine.refresh();

        let expected = CALLS * way.allocations;
        if allocated != expected {
            faults
                .push(format!("{name}: {CALLS} calls allocated {allocated} times, not {expected}"));
        }
        faults.extend(way.check_total(&warm, &last, CALLS).err());
        if let Effect::Changes(metric) = way.effect {
            let [unused, warm, last] = [unused, warm, last].map(|snapshot| way.values(&snapshot));
            if unused == warm && warm == last {
                faults.push(format!("{name}: {metric} stayed at {last:?}"));
            }
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
