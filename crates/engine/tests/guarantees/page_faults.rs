//! A thread that was not prepared takes few page faults, also in a burst after a pause.

use std::time::Duration;
use tachometer::{Engine, Histogram, ManualClock, Registry};
use tachometer_engine::standalone::{Handle, SeriesMap, Type};
use tachometer_kernel::locks;
use test_support::loopback::wait_until;
use test_support::process::resident_bytes;
use test_support::{manual_engine_with_clock, run_isolated};

/// Returns the page faults of the calling thread so far.
fn faults() -> i64 {
    // SAFETY: `rusage` consists of integers, and the call writes only to it.
    unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        assert_eq!(libc::getrusage(libc::RUSAGE_THREAD, &mut usage), 0);
        usage.ru_minflt
    }
}

/// Records `values` values, of which 512 fill a page, and returns the thread's page faults.
fn faults_of_burst(histogram: &Histogram, values: u64) -> i64 {
    let before = faults();
    (0..values).for_each(|_| histogram.record(1_000));
    faults() - before
}

#[test]
fn a_thread_that_becomes_busy_wakes_the_aggregator_which_prepares_its_pages() {
    run_isolated(|| {
        let registry = Registry::new();
        let histogram = registry.histogram("values", "Values.").unwrap();
        let a_day = Duration::from_secs(86_400);
        let engine = Engine::builder().registry(&registry).interval(a_day).start().unwrap();
        faults_of_burst(&histogram, 1_100);
        wait_until("the aggregator reads the journal", || locks::cutter().journals_read() > 0.0);
        let faults = faults_of_burst(&histogram, 15_000);
        assert!(faults <= 5, "{faults} faults in 29 pages");
        engine.stop();
    });
}

#[test]
fn a_thread_keeps_its_memory_for_seconds_of_idleness_but_not_for_minutes() {
    run_isolated(|| {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1)));
        let histogram = registry.histogram("values", "Values.").unwrap();
        let engine = manual_engine_with_clock(&registry, &clock);
        let pause = |seconds| {
            for _ in 0..seconds {
                clock.advance(Duration::from_secs(1));
                engine.refresh();
            }
        };
        faults_of_burst(&histogram, 60_000);
        pause(60);
        let faults = faults_of_burst(&histogram, 60_000);
        assert!(faults <= 5, "{faults} faults in 117 pages");

        pause(60);
        let kept = resident_bytes();
        pause(60);
        assert!(resident_bytes() + (256 << 10) < kept, "the journal took 468 KiB");
    });
}

#[test]
fn standalone_gauges_and_counters_that_become_busy_find_their_pages() {
    run_isolated(|| {
        let [counters, gauges] = [Type::Counter, Type::Gauge].map(|value_type| {
            let map = SeriesMap::new(value_type, ());
            Vec::from_iter(
                (0..30_000).map(|id| Handle::from(map.get_or_create(&[&id.to_string()]))),
            )
        });
        let update = |index: usize| {
            (0..500).for_each(|_| counters[index].add(1));
            gauges[index].set(1);
        };
        // These bring in the code.
        update(0);
        update(counters.len() - 1);
        let before = faults();
        (0..counters.len()).step_by(256).for_each(update);
        let faults = faults() - before;
        assert!(faults <= 5, "{faults} faults in 117 pages");
    });
}
