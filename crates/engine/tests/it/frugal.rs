//! What the engine reserves costs its host nothing until it is used: a host may lock its memory, limit its address space, or run
//! where the system promises no more memory than it has.

#![cfg(target_os = "linux")]

use std::sync::Barrier;
use tachometer::{Counter, Registry};
use tachometer_engine::resources::ShardUse;
use test_support::loopback::wait_until;
use test_support::process::{own_process, virtual_bytes};

const KIB: u64 = 1 << 10;
const GIB: u64 = 1 << 30;

/// Bytes that the process has resident, counted page by page: what `/proc/self/statm` says may be some hundred pages old.
fn resident() -> u64 {
    let pages = std::fs::read_to_string("/proc/self/smaps_rollup").unwrap();
    let line = pages.lines().find_map(|line| line.strip_prefix("Rss:")).unwrap();
    KIB * line.trim().trim_end_matches(" kB").parse::<u64>().unwrap()
}

/// Bytes of memory of the process's own that can be written: what locked memory, and strict overcommit, count.
fn writable() -> u64 {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    let size = |line: &str| {
        let (range, rest) = line.split_once(' ')?;
        let (from, to) = range.split_once('-')?;
        let address = |text| u64::from_str_radix(text, 16).unwrap();
        rest.starts_with("rw-p").then(|| address(to) - address(from))
    };
    maps.lines().filter_map(size).sum()
}

/// Ten counters: what the first records took, and those of each of `threads` further threads, all alive together.
fn ten_counters(threads: usize, measure: fn() -> u64) -> (u64, Vec<u64>) {
    let tasks = || std::fs::read_dir("/proc/self/task").unwrap().count();
    let alone = tasks();
    let registry = Registry::new();
    let before = measure();
    let counters: Vec<Counter> = (0..10)
        .map(|nth| registry.counter(&format!("counted_{nth}_total"), "Counted.").unwrap())
        .collect();
    counters.iter().for_each(Counter::inc);
    let first = measure() - before;
    let end = Barrier::new(threads + 1);
    let took = std::thread::scope(|scope| {
        let one_more = |_| {
            let (counters, end, (tell, told)) = (&counters, &end, std::sync::mpsc::channel());
            scope.spawn(move || {
                // Its stack and its allocator's memory are not the engine's.
                drop(std::hint::black_box(vec![0_u8; 100]));
                let before = measure();
                counters.iter().for_each(Counter::inc);
                tell.send(measure() - before).unwrap();
                end.wait();
            });
            told.recv().unwrap()
        };
        let took = (0..threads).map(one_more).collect();
        end.wait();
        took
    });
    // What the threads had is given back once the kernel has ended them, which nobody waits for.
    wait_until("the threads have gone", || tasks() <= alone);
    let engine = test_support::by_hand(&registry);
    let counted = engine.refresh().counter("counted_9_total").unwrap();
    assert_eq!(counted, threads as u64 + 1);
    (first, took)
}

fn is_frugal(first: u64, threads: &[u64]) {
    assert!(first <= 1024 * KIB, "{first} bytes at the start");
    assert!(threads.iter().all(|&took| took <= 64 * KIB), "{threads:?} bytes a thread");
}

#[test]
fn what_is_reserved_cannot_be_written() {
    own_process(|| {
        let (first, threads) = ten_counters(20, writable);
        is_frugal(first, &threads);
    });
}

/// Before the engine, or after it: what is locked is resident, as much of it as can be written.
#[test]
#[ignore = "needs permission to lock memory"]
fn a_host_that_locks_its_memory() {
    let lock = || {
        // SAFETY: changes how memory is kept, not what is in it.
        let locked = unsafe { libc::mlockall(libc::MCL_CURRENT | libc::MCL_FUTURE) };
        assert_eq!(locked, 0, "mlockall: {}", std::io::Error::last_os_error());
    };
    own_process(|| {
        lock();
        let (first, threads) = ten_counters(20, resident);
        is_frugal(first, &threads);
        lock();
        let all = resident();
        let (first, threads) = ten_counters(20, resident);
        is_frugal(first, &threads);
        assert!(resident() - all <= 4096 * KIB);
    });
}

#[test]
fn a_host_with_little_address_space() {
    own_process(|| {
        let limit = libc::rlimit { rlim_cur: 8 * GIB, rlim_max: 8 * GIB };
        // SAFETY: a valid structure. One heap for all threads: what further ones reserve is the host's own affair.
        unsafe {
            assert_eq!(libc::setrlimit(libc::RLIMIT_AS, &limit), 0);
            libc::mallopt(libc::M_ARENA_MAX, 1);
        }
        const THREADS: usize = 300;
        let registry = Registry::new();
        let counter = registry.counter("count_total", "Counted.").unwrap();
        let values = registry.histogram("values", "Values.").unwrap();
        let (up, down) = (Barrier::new(THREADS + 1), Barrier::new(THREADS + 1));
        std::thread::scope(|scope| {
            for thread in 0..THREADS {
                let (counter, values, up, down) = (&counter, &values, &up, &down);
                let stack = std::thread::Builder::new().stack_size(256 << 10);
                let body = move || {
                    counter.inc();
                    values.record(thread as u64);
                    up.wait();
                    down.wait();
                };
                stack.spawn_scoped(scope, body).expect("address space for a thread");
            }
            up.wait();
            let left = Vec::<u8>::new().try_reserve_exact((4 * GIB) as usize);
            assert!(left.is_ok(), "4 GiB for the host, beside {} bytes", virtual_bytes());
            down.wait();
        });
        let now = test_support::by_hand(&registry).refresh();
        assert_eq!(now.counter("count_total").unwrap(), THREADS as u64);
        assert_eq!(now.histogram("values").unwrap().count(), THREADS as u64);
        let overflow = ShardUse::now().overflow_records;
        assert_eq!(overflow, 0, "each thread has its own cells");
    });
}
