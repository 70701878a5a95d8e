//! Reserved memory costs nothing until it is used, even if the application locks its memory, limits
//! its address space or runs without overcommit.

#![cfg(target_os = "linux")]

use std::sync::Barrier;
use tachometer::{Counter, Registry};
use tachometer_engine::resources::ShardUse;
use test_support::loopback::wait_until;
use test_support::process::{resident_bytes, run_isolated, virtual_bytes};

const KIB: u64 = 1 << 10;
const GIB: u64 = 1 << 30;

/// Returns the size of the private writable mappings, which is what `mlockall` and strict
/// overcommit count.
fn writable_bytes() -> u64 {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    let size = |line: &str| {
        let (range, rest) = line.split_once(' ')?;
        let (from, to) = range.split_once('-')?;
        let address = |text| u64::from_str_radix(text, 16).unwrap();
        rest.starts_with("rw-p").then(|| address(to) - address(from))
    };
    maps.lines().filter_map(size).sum()
}

/// Registers and updates ten counters, and then updates them on `threads` more threads that are all
/// alive at the same time. Returns by how many bytes `measure` grew on the calling thread, and on
/// each of the other threads.
fn measure_ten_counters(threads: usize, measure: fn() -> u64) -> (u64, Vec<u64>) {
    let tasks = || std::fs::read_dir("/proc/self/task").unwrap().count();
    let initial_tasks = tasks();
    let registry = Registry::new();
    let before = measure();
    let counters: Vec<Counter> = (0..10)
        .map(|index| registry.counter(&format!("counted_{index}_total"), "Counted.").unwrap())
        .collect();
    counters.iter().for_each(Counter::inc);
    let initial_bytes = measure() - before;
    let end = Barrier::new(threads + 1);
    let used = std::thread::scope(|scope| {
        let measure_on_new_thread = |_| {
            let (counters, end, (sender, receiver)) = (&counters, &end, std::sync::mpsc::channel());
            scope.spawn(move || {
                // Exclude the thread's stack and allocator arena from the measurement.
                drop(std::hint::black_box(vec![0_u8; 100]));
                let before = measure();
                counters.iter().for_each(Counter::inc);
                sender.send(measure() - before).unwrap();
                end.wait();
            });
            receiver.recv().unwrap()
        };
        let used = (0..threads).map(measure_on_new_thread).collect();
        end.wait();
        used
    });
    // A thread's memory is released only when the operating system has reaped the thread.
    // `thread::scope` does not wait for that.
    wait_until("the threads have exited", || tasks() <= initial_tasks);
    let engine = test_support::manual_engine(&registry);
    let counted = engine.refresh().counter("counted_9_total").unwrap();
    assert_eq!(counted, threads as u64 + 1);
    (initial_bytes, used)
}

fn assert_small_footprint(initial_bytes: u64, threads: &[u64]) {
    assert!(initial_bytes <= 1024 * KIB, "{initial_bytes} bytes at the start");
    assert!(threads.iter().all(|&used| used <= 64 * KIB), "{threads:?} bytes per thread");
}

#[test]
fn reserved_memory_is_not_writable() {
    run_isolated(|| {
        let (initial_bytes, threads) = measure_ten_counters(20, writable_bytes);
        assert_small_footprint(initial_bytes, &threads);
    });
}

/// Locking makes all writable memory resident, whether it happens before or after the engine
/// starts.
#[test]
#[ignore = "needs permission to lock memory"]
fn locked_memory_stays_small() {
    let lock = || {
        // SAFETY: this changes only how memory is paged, not its contents.
        let locked = unsafe { libc::mlockall(libc::MCL_CURRENT | libc::MCL_FUTURE) };
        assert_eq!(locked, 0, "mlockall: {}", std::io::Error::last_os_error());
    };
    run_isolated(|| {
        lock();
        let (initial_bytes, threads) = measure_ten_counters(20, resident_bytes);
        assert_small_footprint(initial_bytes, &threads);
        lock();
        let before = resident_bytes();
        let (initial_bytes, threads) = measure_ten_counters(20, resident_bytes);
        assert_small_footprint(initial_bytes, &threads);
        assert!(resident_bytes() - before <= 4096 * KIB);
    });
}

#[test]
fn recording_works_in_a_small_address_space() {
    run_isolated(|| {
        let limit = libc::rlimit { rlim_cur: 8 * GIB, rlim_max: 8 * GIB };
        // A single malloc arena keeps the allocator's own reservations out of the test.
        // SAFETY: `limit` is a valid `rlimit`, and `mallopt` takes no pointers.
        unsafe {
            assert_eq!(libc::setrlimit(libc::RLIMIT_AS, &limit), 0);
            libc::mallopt(libc::M_ARENA_MAX, 1);
        }
        const THREADS: usize = 300;
        let registry = Registry::new();
        let counter = registry.counter("count_total", "Counted.").unwrap();
        let values = registry.histogram("values", "Values.").unwrap();
        let (recorded, checked) = (Barrier::new(THREADS + 1), Barrier::new(THREADS + 1));
        std::thread::scope(|scope| {
            for thread in 0..THREADS {
                let (counter, values, recorded, checked) = (&counter, &values, &recorded, &checked);
                let stack = std::thread::Builder::new().stack_size(256 << 10);
                let body = move || {
                    counter.inc();
                    values.record(thread as u64);
                    recorded.wait();
                    checked.wait();
                };
                stack.spawn_scoped(scope, body).expect("address space for a thread");
            }
            recorded.wait();
            let allocation = Vec::<u8>::new().try_reserve_exact((4 * GIB) as usize);
            assert!(
                allocation.is_ok(),
                "cannot allocate 4 GiB with {} bytes mapped",
                virtual_bytes()
            );
            checked.wait();
        });
        let now = test_support::manual_engine(&registry).refresh();
        assert_eq!(now.counter("count_total").unwrap(), THREADS as u64);
        assert_eq!(now.histogram("values").unwrap().count(), THREADS as u64);
        // The number of updates that went to shared storage instead of the thread's own.
        let overflow = ShardUse::now().overflow_records;
        assert_eq!(overflow, 0, "each thread has its own cells");
    });
}
