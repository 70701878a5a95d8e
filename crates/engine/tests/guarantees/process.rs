//! The memory that the engine reserves is excluded from core dumps. It also leaves the application
//! enough room in a small address space.

use std::sync::Barrier;
use std::thread;
use tachometer::Registry;
use test_support::process::virtual_bytes;
use test_support::{manual_engine, run_isolated};

/// The bytes of the process's mappings that a core dump includes, and of those that it leaves out.
fn mapped_bytes() -> (u64, u64) {
    let (mut size, mut dumped, mut excluded) = (0, 0, 0);
    for line in std::fs::read_to_string("/proc/self/smaps").unwrap().lines() {
        let mut words = line.split_whitespace();
        match words.next() {
            Some("Size:") => size = 1024 * words.next().unwrap().parse::<u64>().unwrap(),
            // The flag `dd` means "do not dump".
            Some("VmFlags:") if words.any(|flag| flag == "dd") => excluded += size,
            Some("VmFlags:") => dumped += size,
            _ => {}
        }
    }
    (dumped, excluded)
}

/// Checks that `work` reserves more than 4 MiB that core dumps exclude. The memory that they
/// include must grow by less than 4 MiB, which allows for heap allocations.
fn check_excluded<T>(work: impl FnOnce() -> T) -> T {
    let (dumped_before, excluded_before) = mapped_bytes();
    let result = work();
    let (dumped, excluded) = mapped_bytes();
    assert!(dumped < dumped_before + (4 << 20), "{dumped_before} before, {dumped} after");
    assert!(excluded > excluded_before + (4 << 20), "{excluded_before} before, {excluded} after");
    result
}

#[test]
fn reserved_memory_is_left_out_of_core_dumps() {
    run_isolated(|| {
        let registry = Registry::new();
        let sizes = check_excluded(|| {
            let sizes = registry.histogram("sizes", "Sizes.").unwrap();
            tachometer::prepare_thread().unwrap();
            sizes
        });
        let record = || (0..64).for_each(|bit| sizes.record(1_u64 << bit));
        thread::scope(|scope| scope.spawn(|| check_excluded(record)).join().unwrap());
        // After a few snapshots, the engine returns the exited thread's memory to the system. Its
        // address range must stay excluded from core dumps.
        let engine = manual_engine(&registry);
        let (_, excluded) = mapped_bytes();
        for _ in 0..6 {
            drop(engine.refresh());
        }
        assert_eq!(mapped_bytes().1, excluded);
    });
}

#[test]
#[ignore = "slow"]
fn two_thousand_threads_leave_half_of_a_39_bit_address_space() {
    run_isolated(|| {
        const THREADS: usize = 2_000;
        let before = virtual_bytes();
        let registry = Registry::new();
        let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
        let sizes = registry.histogram("sizes", "Sizes.").unwrap();
        let shared = virtual_bytes().saturating_sub(before);
        let barrier = Barrier::new(THREADS + 1);
        // The main thread measures the address space between each pair of waits: before and after
        // the first update, which gives each thread its own storage (its shard).
        let run = || {
            barrier.wait();
            barrier.wait();
            jobs.inc();
            sizes.record(7);
            barrier.wait();
            barrier.wait();
        };
        let shards = thread::scope(|scope| {
            for _ in 0..THREADS {
                let builder = thread::Builder::new().stack_size(128 << 10);
                if let Err(error) = builder.spawn_scoped(scope, run) {
                    // A panic would hang: the scope would join threads that wait at the barrier.
                    eprintln!("cannot start {THREADS} threads: {error}");
                    std::process::exit(1);
                }
            }
            // The stacks and the C library's arenas exist by now, and are not counted.
            barrier.wait();
            let idle = virtual_bytes();
            barrier.wait();
            barrier.wait();
            let shards = virtual_bytes().saturating_sub(idle);
            barrier.wait();
            shards
        });
        assert!(shared + shards < 1 << 38, "{shared} shared bytes, {shards} for shards");
        let last = manual_engine(&registry).stop();
        assert_eq!(last.counter("jobs_total").unwrap(), THREADS as u64);
        assert_eq!(last.histogram("sizes").unwrap().count(), THREADS as u64);
    });
}
