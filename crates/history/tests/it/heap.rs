//! Checks that a query does not discard heap memory without going through the application's
//! allocator.
//!
//! In this test binary, the functions below replace the C library's `madvise` and `malloc_trim`.
//! They count the calls that Rust code makes, but not the calls inside the C library.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::{History, ManualClock, Registry};
use test_support::manual_engine_with_clock;
use test_support::run_isolated;

/// The number of calls of `madvise`.
static MADVISE_CALLS: AtomicUsize = AtomicUsize::new(0);
/// The number of calls of `madvise` or `malloc_trim` that discard memory.
static DISCARDS: AtomicUsize = AtomicUsize::new(0);

#[unsafe(no_mangle)]
unsafe extern "C" fn madvise(address: *mut c_void, bytes: usize, advice: c_int) -> c_int {
    MADVISE_CALLS.fetch_add(1, Relaxed);
    if [libc::MADV_DONTNEED, libc::MADV_FREE].contains(&advice) {
        DISCARDS.fetch_add(1, Relaxed);
    }
    // SAFETY: this forwards the caller's arguments unchanged.
    unsafe { libc::syscall(libc::SYS_madvise, address, bytes, advice) as c_int }
}

#[unsafe(no_mangle)]
extern "C" fn malloc_trim(_pad: usize) -> c_int {
    DISCARDS.fetch_add(1, Relaxed);
    0
}

/// Linux rounds the length passed to `madvise` up to whole pages, so discarding one heap block can
/// also zero the next block.
#[test]
fn a_large_query_discards_no_heap_memory() {
    run_isolated(|| {
        let (registry, clock) =
            (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
        for queue in 0..120 {
            let depth = registry.metric("depth", "Depth.").label("queue", queue.to_string());
            depth.gauge().unwrap().set(1.0);
        }
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().start(&engine).unwrap();
        for _ in 0..3 {
            clock.advance(Duration::from_secs(50));
            engine.refresh();
        }
        // 120 series at 10,001 steps give 1.2 million points, which take more than 16 MiB.
        let now = tachometer_history::rules::latest_snapshot_ms(&history).unwrap();
        let query = Query::parse("depth").unwrap();
        let result = query.range(&history, (now - 100_000, now), 10, &Settings::default()).unwrap();
        let Answer::Matrix(lines) = result else { panic!("a range query returns a matrix") };
        assert_eq!(lines.iter().map(|line| line.floats.len()).sum::<usize>(), 120 * 10_001);
        drop(lines);
        assert!(
            MADVISE_CALLS.load(Relaxed) > 0,
            "the library's advice on its own arenas is counted"
        );
        assert_eq!(DISCARDS.load(Relaxed), 0);
    });
}
