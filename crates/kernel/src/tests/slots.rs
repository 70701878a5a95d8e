//! Tests of allocating, retiring and reusing [slots](crate::slots).

use super::*;
use crate::histogram::{Counts, Shape, Splits};
use crate::limits::{MANY_HISTOGRAMS, MAX_HISTOGRAMS, MAX_SHARDS};
use crate::retire;
use crate::shard::TRIMMING;
use crate::slots::{AllocError, SlotRange};
use crate::storage::layout::SlotCounts;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

#[test]
fn a_retired_slot_is_zero_when_a_complete_cut_has_freed_it() {
    in_new_process(|| {
        // The test retires `counter`, `gauge` and the histogram `old`. The scalars `before` and
        // `after` are their neighbours, and must keep their values, as must the histogram `kept`.
        let (before, counter) = (new_scalar(), allocate(Class::Scalar, 2));
        let gauge = counter + 1;
        let (after, kept, old) = (new_scalar(), new_histogram(), new_histogram());
        // Scalar slot 0 and histogram slots 0 and 1 are reserved.
        assert_eq!([before, counter, after, kept, old], [1, 2, 4, 2, 3]);
        for slot in [before, counter, after] {
            add(slot, 1);
        }
        set_gauge(gauge, 1.0);
        observe(kept, 1);
        observe(old, 1);
        // Nothing is retired yet, so `reclaim` makes no cut.
        assert!(!locks::reclaim(Duration::ZERO) && epoch() == 1);
        retire(SlotRange { class: Class::Scalar, slot: counter as usize, len: 2 });
        retire(SlotRange { class: Class::Histogram(2), slot: old as usize, len: 1 });
        // An open group makes the cut incomplete, so the next allocation gets new slots.
        open_group();
        assert!(!locks::reclaim(Duration::ZERO));
        assert_eq!((allocate(Class::Scalar, 2), total(counter)), (5, 1));
        close_group();
        assert!(locks::reclaim(Duration::ZERO) && !locks::reclaim(Duration::ZERO));
        assert_eq!([before, counter, gauge, after].map(total), [1, 0, 0, 1]);
        assert_eq!(
            (record::gauge(gauge), count_and_sum(kept), count_and_sum(old)),
            (0, (1, 1), (0, 0))
        );
        assert_eq!(locks::cutter().version(old as usize), 2);
        assert!(locks::cutter().changed_scalars(1).unwrap().any(|slot| slot == gauge as usize));
        // Freed slots are reused, a histogram's slot also for another precision.
        assert_eq!((allocate(Class::Histogram(1), 1), new_histogram()), (old, 4));
        assert_eq!((allocate(Class::Scalar, 2), allocate(Class::Scalar, 2)), (counter, 7));

        // Slot 8 was allocated after the last cut, so no cut has seen it yet.
        retire(SlotRange { class: Class::Scalar, slot: 8, len: 1 });
        assert!(locks::reclaim(Duration::ZERO));
    });
}

/// Makes histograms of random precisions and bounds one after another, in a thread that keeps its
/// buckets. Each must have exactly its own values, and neither slots nor buckets may pile up.
fn replace_histograms(rounds: u64) {
    let complete_cut = || assert!(locks::cut(&mut locks::cutter(), FOREVER).is_complete());
    let (kept, mut random) = (new_histogram(), Random(1));
    for round in 1..=rounds {
        let figures = 1 + random.below(3) as u8;
        let mut bounds = Vec::from_iter((0..random.below(20)).map(|_| random.next() % 9_000));
        bounds.sort_unstable();
        let splits = &*vec![Splits::new(Shape::new(figures), bounds.clone().into())].leak();
        let (splits, mut expected) = match round % 4 {
            0 => (&[][..], Counts::new(Shape::new(figures))),
            _ => (splits, Counts::with_splits(&splits[0])),
        };
        let range = match splits {
            [] => locks::setup().allocate(Class::Histogram(figures), 1).unwrap(),
            _ => locks::setup().allocate_with_splits(figures, splits, 1).unwrap(),
        };
        for taken in [0, 1] {
            // Holding one buffer makes the thread use the other.
            let is_taken = local_shard().take_buffer(taken, TRIMMING);
            local_shard().set_bucket_allowance(1 << 20);
            for value in bounds.iter().flat_map(|&bound| [bound, bound + 1]).chain([5_000]) {
                observe(range.slot as u32, value);
                expected.record_n(value, 1);
            }
            observe(kept, 7);
            if is_taken {
                local_shard().free_buffer(taken);
            }
            complete_cut();
        }
        let counts = locks::cutter().counts(range.slot).unwrap().to_counts().into_owned();
        assert_eq!((&counts, counts.pieces()), (&expected, expected.pieces()), "round {round}");
        assert_eq!((range.slot as u32, count_and_sum(kept).0), (kept + 1, 2 * round));
        retire(range);
        complete_cut();
    }
    let arena = &local_shard().arena;
    for buffer in arena.buffers {
        assert!(crate::buffer::Pool { arena, buffer }.used_bytes() < 64 << 10);
    }
}

#[test]
fn a_freed_slot_serves_a_histogram_of_any_precision_and_bounds() {
    in_new_process(|| replace_histograms(200));
}

#[test]
fn a_freed_slot_serves_another_histogram_while_another_thread_cuts() {
    in_new_process(|| {
        static IS_DONE: AtomicBool = AtomicBool::new(false);
        let cutter = thread::spawn(|| {
            while !IS_DONE.load(Ordering::Relaxed) {
                cut();
                thread::sleep(Duration::from_micros(50));
            }
        });
        replace_histograms(500);
        IS_DONE.store(true, Ordering::Relaxed);
        cutter.join().unwrap();
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "expects 64 GiB of shared storage")]
fn freed_histograms_count_towards_no_limit() {
    in_new_process(|| {
        let fill = |figures| {
            let allocate = || locks::setup().allocate(Class::Histogram(figures), 1_000).ok();
            let ranges = Vec::from_iter(std::iter::from_fn(allocate));
            ranges.iter().copied().for_each(retire);
            assert!(ranges.is_empty() || locks::reclaim(FOREVER));
            ranges.len()
        };
        // The shared pool limits histograms of three figures, and the slots limit those of one.
        let (precise, coarse) = (fill(3), MAX_HISTOGRAMS / 1_000);
        assert!((1..coarse).contains(&precise));
        assert_eq!([1, 3, 1].map(fill), [coarse, precise, coarse]);
    });
}

#[test]
fn gauges_are_read_beside_a_float_histogram_and_in_its_freed_slots() {
    in_new_process(|| {
        let before = new_scalar();
        let cells = locks::setup().allocate_float(29).unwrap();
        let after = new_scalar();
        set_gauge(before, 1.0);
        set_gauge(after, 2.0);
        retire(cells);
        assert!(locks::reclaim(Duration::ZERO));
        assert_eq!([before, after].map(gauge_value), [1.0, 2.0]);

        assert_eq!(allocate(Class::Scalar, cells.len) as usize, cells.slot);
        for slot in before + 1..after {
            set_gauge(slot, 3.0);
            cut();
            assert_eq!(gauge_value(slot), 3.0, "slot {slot}");
        }
    });
}

#[test]
fn single_scalars_are_not_scattered_among_buckets() {
    in_new_process(|| {
        let allocate = |len| locks::setup().try_allocate_counters(len, false).unwrap().slot;
        let groups = Vec::from_iter((0..2_000).map(|_| (allocate(1), allocate(50))));
        let pages = BTreeSet::from_iter(groups.iter().map(|(single, _)| single / 512));
        // The first eight pages are mixed. Each of the four runs after them can span two pages.
        assert!(pages.len() <= 16, "{} pages", pages.len());
        let slots = groups.iter().flat_map(|&(single, first)| (first..first + 50).chain([single]));
        assert_eq!(BTreeSet::from_iter(slots).len(), 2_000 * 51);
    });
}

#[test]
fn free_ranges_are_joined_and_split_at_the_limit() {
    in_new_process(|| {
        sizes::configure(Some(8 << 20), 0);
        let limit = SlotCounts::SMALL.scalars;
        let full = Err(AllocError::TooMany { what: "counters and gauges in the process", limit });
        let allocate = |len| locks::setup().allocate(Class::Scalar, len).map(|range| range.slot);
        let free =
            |slot, len| locks::setup().recycle(SlotRange { class: Class::Scalar, slot, len });
        assert_eq!([limit, usize::MAX, limit - 1, 1].map(allocate), [full, full, Ok(1), full]);
        // Frees slots 10 to 17 in three pieces, and slots 30 and 31.
        for (slot, len) in [(13, 4), (10, 3), (17, 1), (30, 2)] {
            free(slot, len);
        }
        assert_eq!([5, 5, 2, 2, 2, 1].map(allocate), [Ok(10), full, Ok(30), Ok(15), full, Ok(17)]);
        assert_eq!(allocate(3), full);
        free(40, 2);
        free(42, 1);
        assert_eq!(allocate(3), Ok(40));
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "expects 64 GiB of shared storage")]
fn histograms_are_limited_by_slots_and_by_the_shared_pool() {
    in_new_process(|| {
        let allocate = |figures, len| {
            locks::setup().allocate(Class::Histogram(figures), len).map(|range| range.slot)
        };
        let full = |limit| Err(AllocError::TooMany { what: "histograms in the process", limit });
        // Two slots are reserved. The shared pool can hold a histogram for every remaining slot at
        // one significant figure, but not at three.
        assert_eq!([allocate(3, MAX_HISTOGRAMS - 2), allocate(1, usize::MAX)], [full(2); 2]);
        assert_eq!(
            [allocate(1, MAX_HISTOGRAMS - 1), allocate(1, MAX_HISTOGRAMS - 2)],
            [full(2), Ok(2)]
        );
        assert_eq!(allocate(1, 1), full(MAX_HISTOGRAMS));
        // At most 16 MiB of the shared pool is made writable in advance.
        assert_eq!(domain().shared().unwrap().arena.committed_pool_bytes(), 16 << 20);
    });
}

#[test]
fn slots_are_committed_in_steps_in_every_shard() {
    in_new_process(|| {
        let worker = Worker::new();
        new_scalar();
        worker.run(|| add(1, 1));
        assert_eq!(local_shard().arena.committed_pool_bytes(), 0);
        // Each case has the class and the number of the slots to allocate, followed by the numbers
        // of scalar and histogram slots that are then committed. When more slots are needed,
        // a quarter is added, and the result is rounded up to a multiple of 512 for scalars, or of
        // 64 for histograms.
        for (class, len, scalars, histograms) in [
            (Class::Scalar, 510, 512, 0),
            (Class::Scalar, 1_488, 2_560, 0),
            (Class::Histogram(1), 1, 2_560, 64),
            (Class::Histogram(1), 397, 2_560, 512),
        ] {
            allocate(class, len);
            assert_eq!(domain().committed_slots(), SlotCounts { scalars, histograms });
            for arena in domain().shards.iter().map(|shard| &shard.arena) {
                assert_eq!(
                    (arena.committed_scalars(), arena.committed_histograms()),
                    (scalars, histograms)
                );
            }
        }
        // 128 bytes are resident for each of the 398 allocated and 2 reserved histogram slots.
        assert_eq!(local_shard().prefaulted_journal_bytes(), 400 * 128);
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "committed memory is resident, so less is committed")]
fn preparing_a_thread_commits_enough_of_the_shared_pool_for_the_worst_case() {
    in_new_process(|| {
        use crate::buffer::buckets::worst_case_bytes;
        use crate::histogram::Shape;
        allocate(Class::Histogram(3), 100);
        assert_eq!(locks::setup().prepare_thread(), Ok(()));
        // The worst case includes the two reserved slots. A quarter is added as a margin, and then
        // another quarter for growth.
        let worst = 100 * worst_case_bytes(Shape::new(3).into())
            + 2 * worst_case_bytes(Shape::new(1).into());
        let with_margin = worst + worst / 4;
        let committed_bytes = domain().shared().unwrap().arena.committed_pool_bytes();
        assert_eq!(committed_bytes, (with_margin + with_margin / 4).next_multiple_of(1 << 16));
        assert_eq!(local_shard().prefaulted_journal_bytes(), JOURNAL_BYTES);

        sizes::configure(None, 1);
        Worker::new().run(|| {
            let full = AllocError::TooMany { what: "recording threads", limit: 1 };
            assert_eq!(locks::setup().prepare_thread(), Err(full));
            sizes::configure(None, usize::MAX);
            assert_eq!(
                (locks::setup().prepare_thread(), sizes::max_shards()),
                (Ok(()), MAX_SHARDS)
            );
        });
    });
}

#[test]
fn watchers_are_woken_once_by_many_histograms() {
    in_new_process(|| {
        static WOKEN: AtomicUsize = AtomicUsize::new(0);
        let wake: Arc<dyn Fn() + Send + Sync> =
            Arc::new(|| _ = WOKEN.fetch_add(1, Ordering::Relaxed));
        for _ in 0..2 {
            locks::setup().watch_histograms(Arc::downgrade(&wake));
        }
        // With the two reserved slots, the second allocation reaches `MANY_HISTOGRAMS`.
        for (len, woken) in [(MANY_HISTOGRAMS - 3, 0), (1, 2), (1, 2)] {
            allocate(Class::Histogram(1), len);
            assert_eq!(WOKEN.load(Ordering::Relaxed), woken);
            assert_eq!(locks::setup().needs_polls(), woken > 0);
        }
    });
}

#[test]
fn a_prepared_thread_needs_polls_once_there_is_a_histogram() {
    in_new_process(|| {
        locks::setup().prepare_thread().unwrap();
        assert!(!locks::setup().needs_polls());
        new_histogram();
        assert!(locks::setup().needs_polls());
    });
}

#[test]
fn a_process_without_histograms_has_no_journal_to_prepare() {
    in_new_process(|| {
        new_scalar();
        assert_eq!(locks::setup().prepare_thread(), Ok(()));
        assert_eq!(local_shard().prefaulted_journal_bytes(), 0);
    });
}

#[test]
fn watchers_that_were_dropped_are_forgotten() {
    let mut slots = crate::slots::Slots::new();
    for _ in 0..3 {
        let wake: Arc<dyn Fn() + Send + Sync> = Arc::new(|| ());
        slots.watch_histograms(Arc::downgrade(&wake));
    }
    assert_eq!(format!("{slots:?}").matches("Weak").count(), 1);
}
