//! The cost of a snapshot is proportional to the changes, and memory is released when series expire
//! and threads exit.
//!
//! A *shard* is the storage in which one thread records. A *cut* is the step of taking a snapshot
//! that reads the shards.

use crate::support::allocator::heap_bytes;
use std::sync::{Barrier, mpsc};
use std::thread;
use std::time::Duration;
use tachometer::{Engine, FamilyOf, Histogram, ManualClock, Registry};
use test_support::counting::allocations;
use test_support::process::resident_bytes;
use test_support::{
    manual_engine, manual_engine_with_clock, manual_engine_with_own_metrics, run_isolated,
};

fn histograms(registry: &Registry, count: usize) -> Vec<Histogram> {
    let metric = |id: usize| registry.metric("values", "Values.").label("id", id.to_string());
    (0..count).map(|id| metric(id).histogram().unwrap()).collect()
}

/// Takes enough snapshots for the engine to detect idle series and threads.
fn refresh_until_idle(engine: &Engine) {
    for _ in 0..6 {
        drop(engine.refresh());
    }
}

/// Returns resident memory, excluding free memory that the C library retains.
fn resident() -> u64 {
    #[cfg(target_env = "gnu")]
    // SAFETY: takes no pointers.
    unsafe {
        libc::malloc_trim(0);
    }
    resident_bytes()
}

#[test]
fn one_update_on_an_idle_thread_makes_one_cut_read_one_shard() {
    run_isolated(|| {
        const THREADS: usize = 16;
        let registry = Registry::new();
        let series = histograms(&registry, 100);
        let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
        let engine = manual_engine_with_own_metrics(&registry);
        // Takes a snapshot, and returns the number of shards that the previous snapshot read.
        let shards_read = || engine.refresh().gauge("tachometer_shards_read").unwrap();
        thread::scope(|scope| {
            let (done, is_done) = mpsc::channel();
            let spawn = |_| {
                let (wake, woken) = mpsc::channel();
                let (done, series, jobs) = (done.clone(), &series, &jobs);
                scope.spawn(move || {
                    for histogram in series.iter() {
                        histogram.record(1_000);
                    }
                    done.send(()).unwrap();
                    for () in woken {
                        jobs.inc();
                        done.send(()).unwrap();
                    }
                });
                is_done.recv().unwrap();
                wake
            };
            let threads: Vec<_> = (0..THREADS).map(spawn).collect();
            engine.refresh();
            assert!(shards_read() >= THREADS as f64);
            refresh_until_idle(&engine);
            // This thread's shard is always read, because it records the engine's own metrics.
            assert_eq!(shards_read(), 1.0);
            for thread in &threads[..3] {
                thread.send(()).unwrap();
                is_done.recv().unwrap();
                // Only the first cut reads the woken thread's shard. The gauge lags by a snapshot.
                assert_eq!([(); 4].map(|()| shards_read()), [1.0, 2.0, 1.0, 1.0]);
            }
        });
        thread::scope(|scope| scope.spawn(|| jobs.inc()).join().unwrap());
        assert_eq!([(); 4].map(|()| shards_read()), [1.0, 2.0, 1.0, 1.0], "an ended thread");
        assert_eq!(engine.refresh().counter("jobs_total").unwrap(), 4);
    });
}

#[test]
fn a_snapshot_does_not_allocate_for_unchanged_series() {
    run_isolated(|| {
        let [few, many] = [10, 2_000].map(|count| {
            let registry = Registry::new();
            let series = histograms(&registry, count);
            let engine = manual_engine(&registry);
            for histogram in series.iter() {
                histogram.record(1_000);
            }
            refresh_until_idle(&engine);
            series[0].record(1_000);
            allocations(|| refresh_until_idle(&engine))
        });
        assert!(many <= 2 * few, "{few} allocations with 10 histograms, {many} with 2,000");
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "storage is never freed")]
fn expiry_lowers_memory() {
    run_isolated(|| {
        const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
        const SERIES: usize = 2_000;
        let (registry, clock) = (Registry::new(), ManualClock::at(IDLE_TIMEOUT));
        let engine = manual_engine_with_clock(&registry, &clock);
        let metric = registry.metric("sizes", "Sizes.").limit(SERIES).expire_after(IDLE_TIMEOUT);
        let sizes: FamilyOf<Histogram, [String; 1]> = metric.keys(["client"]).family_of().unwrap();
        refresh_until_idle(&engine);
        let usage = || [heap_bytes() as u64, resident()];
        let before = usage();
        for round in 0..2 {
            for client in (0..SERIES).map(|client| format!("{round}-{client}")) {
                for bit in 8..24 {
                    sizes.at([&client]).record(1 << bit);
                }
            }
            assert_eq!(engine.refresh().len(), SERIES);
            let full = usage();
            clock.advance(2 * IDLE_TIMEOUT);
            refresh_until_idle(&engine);
            assert_eq!(engine.refresh().len(), 0);
            let after = usage();
            for (index, what) in ["heap", "resident"].into_iter().enumerate() {
                let (before, full, after) = (before[index], full[index], after[index]);
                eprintln!("{what} bytes: {before} before, {full} with all series, {after} after");
                assert!(after < before.midpoint(full), "at least half must be returned");
            }
        }
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "storage is never freed")]
fn the_memory_of_ended_threads_is_returned() {
    run_isolated(|| {
        const THREADS: usize = 32;
        let registry = Registry::new();
        let series = histograms(&registry, 200);
        let engine = manual_engine(&registry);
        // Records 64 values, of eight magnitudes, in each histogram.
        let record = || {
            series
                .iter()
                .for_each(|histogram| (0..64).for_each(|bit| histogram.record(1 << (bit % 8 + 16))))
        };
        record();
        refresh_until_idle(&engine);
        let before = resident();
        let barrier = Barrier::new(THREADS + 1);
        let full = thread::scope(|scope| {
            // A shard has two buffers, and each cut switches between them. Each thread records
            // twice, with a cut between the two waits, so that it uses both buffers.
            let run = || {
                for _ in 0..2 {
                    record();
                    barrier.wait();
                    barrier.wait();
                }
            };
            let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(run)).collect();
            let mut full = 0;
            for _ in 0..2 {
                barrier.wait();
                full = resident();
                engine.refresh();
                barrier.wait();
            }
            for thread in threads {
                thread.join().unwrap();
            }
            full
        });
        refresh_until_idle(&engine);
        let after = resident();
        eprintln!("resident bytes: {before} before, {full} with all threads, {after} after");
        assert!(after < before.midpoint(full), "at least half must be returned");
        let count = engine.refresh().histogram("values").unwrap().count();
        // Each spawned thread called `record` twice, and this thread called it once.
        assert_eq!(count, (2 * THREADS as u64 + 1) * 200 * 64);
    });
}
