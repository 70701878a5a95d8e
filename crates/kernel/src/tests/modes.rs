//! Tests of the choice between a thread's journal and its dense buckets.

use super::*;
use crate::storage::layout::POOL_USED;

const SECOND: Duration = Duration::from_secs(1);

/// Records `rate` values in one second, in turn in `histograms` histograms from `first` on and in
/// four powers of two. The journal is polled `polls` times, and then a cut is made. Returns the
/// number of values that went through the journal.
fn record_for_a_second(first: u32, histograms: u32, rate: u32, polls: u32) -> u32 {
    let read_before = locks::cutter().journals_read();
    for _ in 0..polls {
        for index in 0..rate / polls {
            observe(first + index % histograms, 1_000 << (index / histograms % 4));
        }
        poll_after(SECOND / polls);
    }
    cut();
    ((locks::cutter().journals_read() - read_before) * (JOURNAL_BYTES / 8) as f64) as u32
}

#[test]
fn a_polled_thread_moves_to_buckets_if_it_is_fast_for_their_size() {
    in_new_process(|| {
        let first = allocate(Class::Histogram(2), 200);
        // The buckets of one histogram take about 3 KiB.
        let cases = [
            (5, 500_000, true),
            (5, 100_000, true),
            (5, 50_000, false),
            (50, 500_000, true),
            (50, 200_000, false),
            (200, 500_000, false),
        ];
        for ((histograms, rate, is_dense), is_prepared) in
            cases.into_iter().flat_map(|case| [(case, false), (case, true)])
        {
            Worker::new().run(move || {
                if is_prepared {
                    locks::setup().prepare_thread().unwrap();
                }
                record_for_a_second(first, histograms, rate, 20);
                assert_eq!(
                    record_for_a_second(first, histograms, rate, 20),
                    if is_dense { 0 } else { rate },
                    "{histograms} histograms, {rate} values per second"
                );
            });
            // Trim the shard, which the next worker takes over.
            (0..3).for_each(|_| _ = cut_after(SECOND));
        }
        let recorded: u64 = cases.iter().map(|case| 4 * u64::from(case.1)).sum();
        assert_eq!((first..first + 200).map(|slot| count_and_sum(slot).0).sum::<u64>(), recorded);
    });
}

#[test]
fn a_thread_stays_in_buckets_through_short_epochs_and_pauses_until_it_slows_down() {
    in_new_process(|| {
        let first = allocate(Class::Histogram(2), 5);
        record_for_a_second(first, 5, 500_000, 20);
        // A scrape follows the periodic snapshot closely.
        observe(first, 1_000);
        cut_after(Duration::from_micros(10));
        (0..30).for_each(|_| _ = cut_after(SECOND));
        let journaled = [70_000, 70_000, 70_000, 70_000, 50_000, 50_000, 50_000, 50_000]
            .map(|rate| record_for_a_second(first, 5, rate, 20));
        assert_eq!(journaled, [0, 0, 0, 0, 0, 0, 0, 50_000]);
    });
}

#[test]
fn a_thread_in_buckets_allocates_no_more_than_its_allowance() {
    in_new_process(|| {
        let first = allocate(Class::Histogram(2), 2_000);
        record_for_a_second(first, 5, 500_000, 20);
        (first..first + 2_000).for_each(|slot| observe(slot, 1_000));
        // The allowance is twice the 15 KiB of the five histograms.
        assert!((28 << 10..34 << 10).contains(&local_buffer().load(POOL_USED)));
        cut();
        assert_eq!(count_and_sum(first + 1_999), (1, 1_000));
    });
}

#[test]
fn buckets_from_an_overflow_are_kept_if_their_rate_suits_their_size() {
    in_new_process(|| {
        let slot = allocate(Class::Histogram(3), 4);
        // A block takes 4 KiB. Buckets need two values per second for each byte, but at least
        // 80,000 and at most a million.
        for (blocks, values, time, is_kept) in [
            (1, 80_000, SECOND, true),
            (1, 79_999, SECOND, false),
            (1, 80_000, 2 * SECOND, false),
            (1, 79_999, SECOND / 10, false),
            (32, 288_000, SECOND, true),
            (32, 256_000, SECOND, false),
            (160, 1_000_000, SECOND, true),
            (160, 999_000, SECOND, false),
        ] {
            // Start with a trimmed buffer.
            (0..3).for_each(|_| _ = cut_after(100 * SECOND));
            let n = values / u64::from(blocks);
            with_full_journal(|| {
                for block in 0..blocks {
                    update(Update::Record {
                        slot: slot + block % 4,
                        value: 1 << (10 + block / 4),
                        n,
                    });
                }
            });
            let buffer = local_buffer();
            cut_after(time);
            assert_eq!(buffer.load(POOL_USED) > 0, is_kept, "{values} values in {time:?}");
        }
    });
}
