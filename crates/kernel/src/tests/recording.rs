//! Tests of single updates: when they pass the *gates* that enable the fast paths, and where they
//! are stored.
//!
//! A histogram value goes to the thread's journal of raw values, or to a block of buckets in
//! the thread's pool. An update that the thread cannot store goes to the shared buffer, and counts
//! towards `Statistic::OverflowRecords`.

use super::*;
use crate::buffer::journal;
use crate::limits::BATCH_VALUES;
use crate::record::{FastAccess, TracedValue};
use crate::storage::layout::{NEWEST_DESCRIPTOR, POOL_USED, STATE, SlotCounts, UPDATING};
use crate::{Statistic, count, has_recorded, statistic};

/// One update with the value 1 for each of the three slots.
fn one_of_each(counter: u32, gauge: u32, histogram: u32) -> [Update; 3] {
    [
        Update::Add { slot: counter, n: 1 },
        Update::Gauge { slot: gauge, change: GaugeChange::Add(1.0) },
        Update::Record { slot: histogram, value: 1, n: 1 },
    ]
}

/// An observation with an exemplar. Every byte of its trace and span IDs is `id`, so an `id` of
/// zero means that there is no trace.
fn traced(slot: u32, value: u64, id: u8) -> Update {
    Update::Traced { slot, traced: TracedValue::new(value, [id; 16], [id; 8]) }
}

#[test]
fn the_first_update_of_an_epoch_opens_the_gates() {
    in_new_process(|| {
        let (counter, gauge, histogram) = (new_scalar(), new_scalar(), new_histogram());
        assert!(!has_recorded());
        let updates = one_of_each(counter, gauge, histogram);
        for first in updates {
            assert!(FastAccess::try_enter().is_none() && !update(first));
            for next in updates {
                assert_eq!(update(next), has_fast_paths());
                let is_fast = FastAccess::try_enter().is_some_and(|access| access.try_apply(next));
                assert_eq!(is_fast, has_fast_paths());
                if !is_fast {
                    record::apply(next);
                }
            }
            assert_eq!(cut().buffers_read, 1);
        }
        // Each update was made twice in each of the three epochs, and once more as `first`.
        assert_eq!(
            (total(counter), gauge_value(gauge), count_and_sum(histogram)),
            (7, 7.0, (7, 7))
        );
        assert_eq!((cut().buffers_read, statistic(Statistic::OverflowRecords)), (0, 0));
        assert!(has_recorded());
    });
}

#[test]
fn uncommitted_slots_are_ignored() {
    in_new_process(|| {
        one_of_each(0, 0, 0).into_iter().for_each(record::apply);
        assert!(cut().is_complete() && record::gauge(0) == 0);
        let (_, histogram) = (new_scalar(), new_histogram());
        observe(histogram, 5);
        let committed = domain().committed_slots();
        let first_uncommitted = (committed.scalars as u32, committed.histograms as u32);
        for (scalar, histogram) in [first_uncommitted, (1 << 19, 1 << 16), (u32::MAX, u32::MAX)] {
            let untraced = traced(histogram, 1, 0);
            for change in one_of_each(scalar, scalar, histogram).into_iter().chain([untraced]) {
                assert!(!update(change));
                assert!(!FastAccess::try_enter().is_some_and(|access| access.try_apply(change)));
            }
            record::record_all(histogram, &[1]);
            assert_eq!(record::gauge(scalar), 0);
            assert!(record::sampling_word(histogram).is_none());
        }
        update(Update::Record { slot: histogram, value: 9, n: 0 });
        cut();
        assert_eq!(
            (
                total(first_uncommitted.0),
                count_and_sum(first_uncommitted.1),
                count_and_sum(histogram)
            ),
            (0, (0, 0), (1, 5))
        );
        assert_eq!(locks::cutter().take_extremes(histogram as usize).max, 5);
        assert_eq!(statistic(Statistic::OverflowRecords), 0);
    });
}

#[test]
fn a_full_journal_overflows_into_buckets() {
    in_new_process(|| {
        // Each value takes one word, and one word of the journal always stays free.
        let (slot, capacity) = (new_histogram(), JOURNAL_BYTES as u64 / 8 - 1);
        record::record_all(slot, &vec![3; capacity as usize]);
        let buffer = local_buffer();
        assert_eq!((buffer.load(POOL_USED), buffer.load(STATE)), (0, 0));
        record::record_all(slot, &[2, 3, 2, 900]);
        assert!(buffer.load(POOL_USED) > 0);
        assert_eq!(locks::cutter().poll(), capacity as f64 / (capacity + 1) as f64);
        cut();
        assert_eq!(locks::cutter().journals_read(), capacity as f64 / (capacity + 1) as f64);
        assert_eq!(count_and_sum(slot), (capacity + 4, u128::from(capacity) * 3 + 907));
        assert_eq!((buffer.load(JOURNAL_HEAD), statistic(Statistic::OverflowRecords)), (0, 0));
    });
}

#[test]
fn the_journal_grows_for_bursts_over_many_histograms_and_shrinks_after_them() {
    in_new_process(|| {
        const HISTOGRAMS: u32 = 2_000;
        let first = allocate(Class::Histogram(2), HISTOGRAMS as usize);
        let mut expected = (0, 0);
        // Records `len` values in every histogram and takes a cut. Returns the journal's capacity,
        // and whether the burst overflowed into buckets.
        let mut burst = |len: u64| {
            let values = Vec::from_iter((0..len).map(|index| 1_000 + 77 * index));
            for slot in first..first + HISTOGRAMS {
                record::record_all(slot, &values);
            }
            let buffer = local_buffer();
            let result = (journal::capacity(buffer), buffer.load(NEWEST_DESCRIPTOR) != 0);
            cut();
            expected.0 += values.len() as u64;
            expected.1 += u128::from(values.iter().sum::<u64>());
            assert!((first..first + HISTOGRAMS).all(|slot| count_and_sum(slot) == expected));
            result
        };
        assert_eq!(burst(50), (JOURNAL_BYTES, true));
        let (capacity, has_overflowed) = (0..8).map(|_| burst(50)).last().unwrap();
        // A burst takes 800,000 bytes (2,000 × 50 words), and the journal gets a quarter more.
        assert!((800_000..1_100_000).contains(&capacity) && !has_overflowed, "{capacity}");
        assert!(burst(100).1);
        assert_eq!((0..4).map(|_| burst(1)).last(), Some((JOURNAL_BYTES, false)));

        // An idle buffer loses its pool, and with it the enlarged journal.
        assert!((0..8).map(|_| burst(50)).last().unwrap().0 > JOURNAL_BYTES);
        for _ in 0..4 {
            cut_after(Duration::from_secs(60));
        }
        assert_eq!(burst(10), (JOURNAL_BYTES, false));
    });
}

#[test]
fn a_value_goes_to_its_block_if_that_exists() {
    in_new_process(|| {
        let slot = new_histogram();
        with_full_journal(|| observe(slot, 600));
        let buffer = local_buffer();
        for value in [500, 600, 700] {
            observe(slot, value);
        }
        record::record_all(slot, &[650, 800, 400, 300]);
        // The block covers 512 to 1,023, so only 500, 400 and 300 went to the journal.
        assert_eq!(buffer.load(JOURNAL_HEAD), 3 * 8);
        observe(slot, u64::MAX);
        record::record_all(slot, &[1; BATCH_VALUES + 1]);
        cut();
        // Eight values add up to 4,550, the ninth is `u64::MAX`, and the batch has 4,097 ones.
        assert_eq!(count_and_sum(slot), (9 + 4_097, 4_550 + u128::from(u64::MAX) + 4_097));
    });
}

#[test]
fn a_full_count_overflows_into_the_shared_buffer() {
    in_new_process(|| {
        let (slot, max_count) = (new_histogram(), 1 << 31);
        with_full_journal(|| {
            update(Update::Record { slot, value: 600, n: max_count });
            // 601 is in the same bucket as 600.
            observe(slot, 601);
        });
        assert_eq!(statistic(Statistic::OverflowRecords), 1);
        cut();
        assert_eq!(count_and_sum(slot), (max_count + 1, u128::from(max_count) * 600 + 601));
    });
}

#[test]
fn a_full_pool_overflows_into_the_shared_buffer_and_grows() {
    in_new_process(|| {
        let slot = allocate(Class::Histogram(3), 8);
        let fill = |slot| (10..50).for_each(|bit| observe(slot, 1 << bit));
        let burst = || with_full_journal(|| (slot..slot + 8).for_each(fill));
        let committed_bytes = local_shard().arena.committed_pool_bytes();
        // A pool starts at 256 KiB, plus 10.5 KiB for each of the 64 committed histogram slots.
        assert_eq!(committed_bytes, (256 << 10) + (512 + (10 << 10)) * 64);
        burst();
        let overflowed = statistic(Statistic::OverflowRecords);
        assert!(overflowed > 0);
        cut();
        assert_eq!(local_shard().arena.committed_pool_bytes(), 2 * committed_bytes);
        burst();
        cut();
        // Each of the two bursts recorded the 40 powers of two from 2¹⁰ to 2⁴⁹.
        assert_eq!(count_and_sum(slot + 7), (80, 2 * ((1 << 50) - (1 << 10))));
        assert_eq!(local_shard().arena.committed_pool_bytes(), 2 * committed_bytes);
        assert_eq!(statistic(Statistic::OverflowRecords), overflowed);
    });
}

#[test]
fn the_smallest_shard_uses_the_shared_buffer_beyond_its_capacity() {
    in_new_process(|| {
        // The smallest shard has 2¹⁷ scalar slots, and no space for histogram values.
        let beyond_shard = allocate(Class::Scalar, 1 << 17) + (1 << 17) - 1;
        let histogram = new_histogram();
        let gauge = new_scalar();
        sizes::configure(Some(0), 8);
        Worker::new().run(move || {
            add(beyond_shard - 1, 1);
            assert_eq!(statistic(Statistic::OverflowRecords), 0);
            for change in one_of_each(beyond_shard, gauge, histogram) {
                assert!(!update(change) || matches!(change, Update::Record { .. }));
            }
        });
        cut();
        assert_eq!(
            (
                total(beyond_shard - 1),
                total(beyond_shard),
                gauge_value(gauge),
                count_and_sum(histogram)
            ),
            (1, 1, 1.0, (1, 1))
        );
        // The counter and the histogram overflowed. Gauges always use shared storage, so they never
        // count as overflow.
        assert_eq!(statistic(Statistic::OverflowRecords), 2);
    });
}

#[test]
fn an_update_that_interrupts_another_is_a_shardless_writer() {
    in_new_process(|| {
        let (counter, gauge, histogram) = (new_scalar(), new_scalar(), new_histogram());
        begin_update();
        for change in one_of_each(counter, gauge, histogram) {
            assert!(!update(change));
        }
        // The counter and the histogram went to the shared buffer. Gauges never count as overflow.
        assert_eq!(statistic(Statistic::OverflowRecords), 2);
        assert!(!record::try_add(UPDATING as u32 | counter, 1));
        end_update(Update::Add { slot: counter, n: 10 });
        assert!(cut().is_complete());
        assert_eq!(
            (total(counter), gauge_value(gauge), count_and_sum(histogram)),
            (11, 1.0, (1, 1))
        );
    });
}

#[test]
fn a_shardless_writer_retries_getting_a_shard() {
    in_new_process(|| {
        let slot = new_scalar();
        // A thread without a shard tries again after 1,024 updates.
        Worker::shardless().run(move || (0..1_030).for_each(|_| add(slot, 1)));
        cut();
        assert_eq!((total(slot), statistic(Statistic::OverflowRecords)), (1_030, 1_024));
        count(Statistic::OverflowSeries);
        assert_eq!(statistic(Statistic::OverflowSeries), 1);
    });
}

#[test]
fn exemplars_are_kept_unless_a_shardless_writer_records_them() {
    in_new_process(|| {
        let (slot, now) = (new_histogram(), Duration::from_secs(5));
        Worker::shardless()
            .run(move || [3, 3, 0].into_iter().for_each(|id| record::apply(traced(slot, 9, id))));
        record::apply(traced(slot, 5, 1));
        record::apply(traced(slot, 6, 0));
        let is_fast =
            FastAccess::try_enter().is_some_and(|access| access.try_apply(traced(slot, 70, 2)));
        assert_eq!(is_fast, has_fast_paths());
        if !is_fast {
            record::apply(traced(slot, 70, 2));
        }
        cut();
        // All six values count (9, 9, 9, 5, 6 and 70), but the shardless writer's two exemplars are
        // dropped.
        assert_eq!((count_and_sum(slot), statistic(Statistic::DroppedExemplars)), ((6, 108), 2));
        let found = locks::cutter().exemplars(slot as usize, now, |_| 0).unwrap();
        let found: Vec<_> = found
            .iter()
            .map(|exemplar| (exemplar.value, exemplar.trace_id, exemplar.unix_time))
            .collect();
        assert_eq!(found, [(5, [1; 16], now), (70, [2; 16], now)]);
    });
}

#[test]
fn sampling_words_belong_to_one_thread_and_histogram() {
    in_new_process(|| {
        let slot = new_histogram();
        let word = |slot| std::ptr::from_ref(record::sampling_word(slot).unwrap()).addr();
        let main_thread_word = word(slot);
        assert_eq!(word(slot + 1), main_thread_word + 8);
        Worker::new().run(move || {
            assert!(record::sampling_word(slot).is_none());
            observe(slot, 1);
            assert_ne!(word(slot), main_thread_word);
        });
    });
}

#[test]
fn a_small_shard_uses_the_shared_buffer_for_later_histograms() {
    in_new_process(|| {
        allocate(Class::Histogram(1), SlotCounts::SMALL.histograms);
        sizes::configure(Some(8 << 20), 8);
        let beyond_shard = SlotCounts::SMALL.histograms as u32;
        Worker::new()
            .run(move || (beyond_shard - 1..=beyond_shard).for_each(|slot| observe(slot, 5)));
        cut();
        assert_eq!([beyond_shard - 1, beyond_shard].map(count_and_sum), [(1, 5); 2]);
        assert_eq!(statistic(Statistic::OverflowRecords), 1);
    });
}

#[test]
fn the_state_of_the_placeholder_buffer_is_ignored() {
    in_new_process(|| {
        let slot = new_scalar();
        // All threads that have not entered a buffer share one placeholder buffer. Their fast paths
        // race on its state, so that state can have any value.
        ArenaPtr::placeholder().store(STATE, UPDATING);
        add(slot, 1);
        assert_eq!((cut().buffers_read, total(slot)), (1, 1));
    });
}

#[test]
fn huge_weights_saturate_a_histogram_in_the_journal_and_in_the_shared_pool() {
    in_new_process(|| {
        use crate::histogram::{Shape, Splits};
        // The bucket from 1,000 to 1,003 has a split.
        let splits = &*vec![Splits::new(Shape::new(2), [1_001].into())].leak();
        new_histogram();
        for worker in [Worker::shardless(), Worker::new()] {
            let slot = locks::setup().allocate_with_splits(2, splits, 1).unwrap().slot;
            let record = |value, n| {
                worker.run(move || _ = update(Update::Record { slot: slot as u32, value, n }));
            };
            record(1_000, 3);
            for values in [[1_003; 2], [1_003, 5], [1_000, 1 << 40]] {
                cut();
                values.into_iter().for_each(|value| record(value, 1 << 63));
            }
            cut();
            let counts = locks::cutter().counts(slot).unwrap().to_counts().into_owned();
            assert!(counts.cumulative(&[999, 1_001, 1_003]).eq([0, 3, u64::MAX]));
            assert_eq!((counts.count(), counts.extremes().max), (u64::MAX, 1_003));
            assert!((1_000..=1_003).contains(&(counts.sum() / u128::from(u64::MAX))));
        }
    });
}
