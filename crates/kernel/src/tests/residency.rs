//! Tests of making pages resident ahead of a thread, of the bell, and of the limits on memory that
//! is resident but not in use.

use super::memory::is_resident;
use super::*;
use crate::bell;
use crate::storage::layout::{JOURNAL, cell_offset};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

const SECOND: Duration = Duration::from_secs(1);

/// The number of times that the bell has called its listener.
static WAKES: AtomicUsize = AtomicUsize::new(0);

fn listen() {
    let wake: Arc<dyn Fn() + Send + Sync> = Arc::new(|| _ = WAKES.fetch_add(1, Ordering::Relaxed));
    bell::listen(&wake);
}

/// Records values until the bell rings, and returns their number.
fn values_until_ring(slot: u32) -> Option<usize> {
    bell::reset();
    (1..JOURNAL_BYTES / 8).find(|_| {
        observe(slot, 1);
        bell::has_rung()
    })
}

/// The resident KiB of all journals in the process. Returns `None` in a sandbox that reports every
/// page as resident.
fn journal_kib() -> Option<usize> {
    let resident = |buffer| {
        let pages = (JOURNAL..JOURNAL + JOURNAL_BYTES).step_by(4_096);
        pages.filter(|offset| is_resident(buffer, *offset)).count()
    };
    let buffers = domain().shards.iter().flat_map(|shard| shard.arena.buffers);
    let shared = domain().shared().unwrap();
    let is_reported = !is_resident(shared.arena.buffers[0], cell_offset(1 << 16));
    is_reported.then(|| 4 * buffers.map(resident).sum::<usize>())
}

#[test]
fn a_thread_rings_when_it_outruns_its_pages_and_when_its_journal_is_half_full() {
    in_new_process(|| {
        let slot = new_histogram();
        listen();
        assert_eq!(values_until_ring(slot), Some(1_024 + usize::from(has_fast_paths())));
        // The poll makes 160 KiB resident, and the thread asks for more 8 KiB later.
        poll_after(Duration::ZERO);
        assert_eq!(values_until_ring(slot), Some(160 * 128));
        poll_after(Duration::ZERO);
        assert!(values_until_ring(slot).unwrap().abs_diff(256 * 128) <= 1);
        assert_eq!(WAKES.load(Ordering::Relaxed), 3);
        // Until the bell is reset, no further update calls the listener.
        (0..100).for_each(|_| _ = update(Update::Record { slot, value: 1, n: 2 }));
        assert_eq!(WAKES.load(Ordering::Relaxed), 3);
    });
}

#[test]
fn a_thread_rings_before_anyone_listens() {
    in_new_process(|| {
        let rung_after = values_until_ring(new_histogram());
        assert_eq!(rung_after, Some(1_024 + usize::from(has_fast_paths())));
    });
}

/// Whether the words are resident in which a gauge is saved during a cut.
fn can_save_without_faults(slot: u32) -> bool {
    let arena = &domain().shared().unwrap().arena;
    [1, 2].into_iter().all(|column| is_resident(arena.column(column), 8 * slot as usize))
}

#[test]
fn a_prepared_thread_can_save_any_gauge_without_faults() {
    in_new_process(|| {
        let first = allocate(Class::Scalar, 20_000);
        locks::setup().prepare_thread().unwrap();
        assert!((first..first + 20_000).all(can_save_without_faults));
    });
}

#[test]
fn a_prepared_thread_never_rings() {
    in_new_process(|| {
        let slot = new_histogram();
        listen();
        locks::setup().prepare_thread().unwrap();
        assert_eq!(values_until_ring(slot), None);
    });
}

#[test]
fn polls_keep_pages_resident_ahead_of_a_thread_in_both_buffers() {
    in_new_process(|| {
        let counter = allocate(Class::Scalar, 20_000) + 15_000;
        let first = allocate(Class::Histogram(2), 5);
        Worker::new().run(move || {
            add(counter, 1);
            let (buffer, shard) = (local_buffer(), local_shard());
            let other = shard.arena.buffers[1 - shard.index_of(buffer)];
            // The time between polls doubles, at 500,000 values per second.
            for (round, values) in [1_024, 2_500, 5_000, 10_000, 16_000, 16_000].iter().enumerate()
            {
                let head = JOURNAL + buffer.load(JOURNAL_HEAD) as usize;
                let is_ready = |buffer, start: usize| {
                    (start..start + 8 * values).step_by(8).all(|offset| is_resident(buffer, offset))
                };
                assert!(round == 0 || is_ready(buffer, head));
                // The other buffer follows once the thread has written 128 KiB.
                assert!(round < 4 || is_ready(other, JOURNAL));
                (0..*values).for_each(|index| observe(first + index as u32 % 5, 1_000));
                poll_after(Duration::from_micros(2 * *values as u64));
            }

            assert!(can_save_without_faults(counter));
            // Only Linux 5.14 and later can do the same for counters and buckets.
            if buffer.populate(0..8) {
                assert!(is_resident(other, cell_offset(counter as usize)));
                let (pool, bytes) = (shard.arena.plan.pool_start(), shard.bucket_allowance());
                assert!(bytes > 8 << 10);
                assert!(
                    [buffer, other].iter().all(|buffer| is_resident(*buffer, pool + bytes - 8))
                );
            }
        });
    });
}

#[test]
fn all_the_buckets_that_a_thread_may_allocate_are_made_resident_in_both_buffers() {
    in_new_process(|| {
        let first = allocate(Class::Histogram(2), 300);
        Worker::new().run(move || {
            // At a million values per second, these histograms get about 500 KiB of buckets.
            for _ in 0..2 {
                (0..20_000).for_each(|index| observe(first + index % 300, 1_000));
                poll_after(Duration::from_millis(20));
            }
            let (buffer, shard) = (local_buffer(), local_shard());
            let bytes = shard.bucket_allowance().min(shard.arena.committed_pool_bytes());
            assert!(bytes > 400 << 10, "{bytes}");
            let last = shard.arena.plan.pool_start() + bytes - 8;
            let is_ready = |buffer: &_| is_resident(*buffer, last);
            assert!(!buffer.populate(0..8) || shard.arena.buffers.iter().all(is_ready));
        });
    });
}

#[test]
fn a_thread_that_goes_on_with_a_counter_returns_the_memory_of_its_burst() {
    in_new_process(|| {
        let (counter, slot) = (allocate(Class::Scalar, 1 << 17), new_histogram());
        let Some(before) = journal_kib() else { return };
        let worker = Worker::new();
        worker.run(move || {
            (0..21_800).for_each(|_| _ = update(Update::Record { slot, value: 1, n: 2 }))
        });
        let resident_after = |seconds| {
            for _ in 0..seconds {
                worker.run(move || add(counter, 1));
                cut_after(SECOND);
            }
            journal_kib().unwrap() - before
        };
        assert!(resident_after(90) >= 500);
        assert!(resident_after(92) <= 20);
        assert_eq!((total(counter), count_and_sum(slot)), (182, (43_600, 43_600)));
    });
}

#[test]
fn spare_memory_is_limited_and_expires() {
    in_new_process(|| {
        allocate(Class::Scalar, 1 << 17);
        let slot = new_histogram();
        let Some(before) = journal_kib() else { return };
        let workers = Vec::from_iter((0..64).map(|_| Worker::new()));
        let record = || {
            for worker in &workers {
                worker.run(move || record::record_all(slot, &[1; 4_096]));
            }
            poll_after(Duration::ZERO);
            cut_after(30 * SECOND);
        };
        // Each thread writes 32 KiB. A journal does not begin at a page boundary.
        let written = 64 * 36;
        let spare = || journal_kib().unwrap() - before - written;
        record();
        assert!((3_500..4_096 + 64).contains(&spare()), "{}", spare());
        record();
        assert!((3_500..4_096 + 64).contains(&spare()), "{}", spare());
        // The threads become too slow for pages ahead of them.
        for _ in 0..2 {
            workers.iter().for_each(|worker| worker.run(move || observe(slot, 1)));
            cut_after(30 * SECOND);
        }
        assert!(spare() <= 64, "{}", spare());
    });
}

#[test]
fn idle_memory_is_limited_and_expires() {
    in_new_process(|| {
        allocate(Class::Scalar, 1 << 17);
        let slot = new_histogram();
        let Some(before) = journal_kib() else { return };
        let workers = Vec::from_iter((0..80).map(|_| Worker::new()));
        for worker in &workers {
            // A long entry takes 24 bytes, so these nearly fill a journal.
            let long_entry = move |_| _ = update(Update::Record { slot, value: 1, n: 2 });
            worker.run(move || (0..21_800).for_each(long_entry));
        }
        let kept = 80 * 20;
        let resident_after = |seconds| {
            (0..seconds).for_each(|_| _ = cut_after(SECOND));
            journal_kib().unwrap() - before
        };
        assert!(resident_after(1) >= 80 * 500);
        assert!((32_000..32_768 + kept).contains(&resident_after(89)));
        assert!(resident_after(1) <= kept);
    });
}
