//! Tests of reading counters without a cut.

use super::*;
use crate::cut::{Buffers, latest};

/// Threads with and without a shard add to integer and float cells, between cuts and resets.
#[test]
fn a_read_of_any_range_equals_the_sum_of_its_updates() {
    in_new_process(|| {
        // The range covers several cache lines, and so several versions.
        const LEN: usize = 20;
        let first = allocate(Class::Scalar, LEN) as usize;
        let float = locks::setup().try_allocate_counters(1, /* has_float */ true).unwrap().slot;
        let workers = [Worker::shardless(), Worker::new(), Worker::new()];
        let (mut random, mut sums, mut float_sum) = (Random(1), [0_u64; LEN], 0.0);
        for _ in 0..1_000 {
            let (worker, index) = (&workers[random.below(workers.len())], random.below(LEN));
            match random.below(16) {
                0 => _ = cut(),
                1 => {
                    locks::cutter().clear(first + index);
                    locks::cutter().clear(float);
                    (sums[index], float_sum) = (0, 0.0);
                }
                2..8 => {
                    // Sums of quarters are exact in any order.
                    let value = random.below(100) as f64 / 4.0;
                    worker.run(move || _ = update(Update::AddFloat { slot: float as u32, value }));
                    float_sum += value;
                }
                _ => {
                    let n = random.next() | 1;
                    worker.run(move || add((first + index) as u32, n));
                    sums[index] = sums[index].wrapping_add(n);
                    assert!(locks::cutter().is_pending(first + index));
                }
            }
            let start = random.below(LEN);
            for end in [start, start + 1, start + 1 + random.below(LEN - start)] {
                let expected = sums[start..end].iter().copied().fold(0, u64::wrapping_add);
                assert_eq!(latest(first + start..first + end, Buffers::All), expected);
            }
            assert_eq!(f64::from_bits(latest(float..float + 1, Buffers::All)), float_sum);
        }
        cut();
        assert!(!(first..first + LEN).any(|slot| locks::cutter().is_pending(slot)));
    });
}

/// Threads end and take over each other's shards, while cuts remove shards from the roster.
#[test]
fn a_read_is_exact_while_threads_come_and_go_and_then_skips_their_shards() {
    in_new_process(|| {
        let slot = allocate(Class::Scalar, 1);
        let read = move || latest(slot as usize..slot as usize + 1, Buffers::All);
        let spawner = thread::spawn(move || {
            for round in 1..=300 {
                let threads = [(); 3].map(|()| thread::spawn(move || add(slot, 1)));
                threads.into_iter().for_each(|thread| thread.join().unwrap());
                assert_eq!(read(), 3 * round);
            }
        });
        while !spawner.is_finished() {
            cut();
            thread::yield_now();
        }
        spawner.join().unwrap();
        _ = (cut(), cut());
        domain().used_shards.for_each(|_, shard| assert_eq!(shard.owner(), platform::thread::id()));
        assert_eq!(read(), 900);
    });
}
