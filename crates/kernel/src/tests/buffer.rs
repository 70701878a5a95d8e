//! Tests of the structures in a [buffer](crate::buffer): the journal of histogram values, the
//! scalars, and the pool of buckets and exemplars. Each test creates its own arena.

use super::Random;
use crate::buffer::buckets::Scheme;
use crate::buffer::exemplars::{self, TracedValue, magnitude};
use crate::buffer::{Pool, ReadMode, buckets, journal, scalars};
use crate::histogram::{Counts, Shape, Splits};
use crate::limits::MAX_HISTOGRAMS;
use crate::storage::ArenaPtr;
use crate::storage::arena::{Arena, Plan};
use crate::storage::layout::{
    DESCRIPTOR_BYTES, JOURNAL_BYTES, JOURNAL_HEAD, JOURNAL_TAIL, POOL_UNIT, SlotCounts, cell_offset,
};

/// A buffer with 256 scalars, 8 histograms and `bytes` of pool.
fn pool(bytes: usize) -> Pool<'static> {
    let columns = SlotCounts::default();
    let plan =
        Plan { capacity: SlotCounts::SMALL, columns, pool_bytes: 1 << 20, has_journal: true };
    let arena = &*Arena::create(plan, |arena| arena).unwrap();
    assert!(
        arena.commit_slots(SlotCounts { scalars: 256, histograms: 8 }) && arena.commit_pool(bytes)
    );
    Pool { arena, buffer: arena.buffers[1] }
}

/// Reads the journal. Returns its entries, as slot, value and weight, and their size in bytes.
fn entries(buffer: ArenaPtr) -> (Vec<(usize, u64, u64)>, usize) {
    let mut entries = Vec::new();
    let bytes = journal::read(buffer, |slot, value, n| entries.push((slot, value, n)));
    (entries, bytes)
}

#[test]
fn journal_entries_wrap_around_at_any_word() {
    let (buffer, max_short_value) = (pool(0).buffer, (1 << 44) - 1);
    // A short entry takes one word and holds a value of up to 44 bits with a weight of 1. Any other
    // entry takes three words, so these five take 88 bytes.
    let written = [
        (3, max_short_value, 1),
        (MAX_HISTOGRAMS - 1, max_short_value + 1, 1),
        (0, 0, 1),
        (5, 7, 2),
        (1, !0, !0),
    ];
    for start in (JOURNAL_BYTES - 96..JOURNAL_BYTES).step_by(8) {
        journal::rewind(buffer);
        assert_eq!(journal::tail_position(buffer), 0);
        buffer.store(JOURNAL_HEAD, start as u64);
        buffer.store(JOURNAL_TAIL, start as u64);
        for (slot, value, n) in written {
            let is_appended = n == 1 && journal::try_append(buffer, slot, value);
            assert!(is_appended || journal::append(buffer, slot, value, n));
        }
        assert_eq!(entries(buffer), (written.to_vec(), 88));
        assert_eq!(journal::tail_position(buffer), (start + 88) % JOURNAL_BYTES);
        assert_eq!(entries(buffer), (vec![], 0));
    }
}

#[test]
fn a_journal_of_any_capacity_behaves_like_a_bounded_queue() {
    let columns = SlotCounts::default();
    let plan =
        Plan { capacity: SlotCounts::SMALL, columns, pool_bytes: 8 << 20, has_journal: true };
    let arena = &*Arena::create(plan, |arena| arena).unwrap();
    assert!(arena.commit_slots(SlotCounts { scalars: 0, histograms: 8 }));
    let pool = Pool { arena, buffer: arena.buffers[0] };
    let mut value = 0;
    // The capacity is at least `JOURNAL_BYTES`, and at most half of the pool.
    for (requested_bytes, capacity) in
        [(600 << 10, 600 << 10), (0, JOURNAL_BYTES), (usize::MAX, 4 << 20)]
    {
        journal::reset(pool, requested_bytes);
        assert_eq!(journal::capacity(pool.buffer), capacity);
        assert_eq!(journal::bytes_in_pool(pool.buffer), pool.used_bytes());
        // The first round advances the journal's head and tail, so that later rounds wrap around.
        for limit in [1_000, usize::MAX, usize::MAX] {
            let mut queue = Vec::new();
            while queue.len() < limit {
                value += 1;
                let (slot, n) = (value as usize % 8, if value % 7 == 0 { 3 } else { 1 });
                let is_appended = n == 1 && journal::try_append(pool.buffer, slot, value)
                    || journal::append(pool.buffer, slot, value, n);
                if !is_appended {
                    break;
                }
                queue.push((slot, value, n));
            }
            // Allocate buckets from the same pool. They must not overwrite the journal's entries.
            assert!(
                arena.commit_pool(64 << 10)
                    && buckets::record(pool, 1, Shape::DEFAULT.into(), 900, 1)
            );
            let (found, bytes) = entries(pool.buffer);
            assert!(found == queue);
            // A full journal has no space for an entry of 24 bytes, the longest kind.
            assert!(queue.len() == limit || (capacity - 24..capacity).contains(&bytes));
        }
    }
}

#[test]
fn the_fast_path_appends_values_of_up_to_44_bits() {
    let (buffer, max) = (pool(0).buffer, (1 << 44) - 1);
    // The fast path works only after `append` has set the position up to which it may write.
    assert!(!journal::try_append(buffer, 1, 0) && journal::append(buffer, 1, 0, 1));
    assert!(journal::try_append(buffer, 2, max) && !journal::try_append(buffer, 3, max + 1));
    assert_eq!(entries(buffer), (vec![(1, 0, 1), (2, max, 1)], 16));
}

#[test]
fn a_full_journal_keeps_one_word_free() {
    let buffer = pool(0).buffer;
    // In each case the tail is five words ahead of the head, so four short entries fit.
    for (head, tail) in [(64, 104), (JOURNAL_BYTES - 40, 0), (JOURNAL_BYTES - 24, 16)] {
        buffer.store(JOURNAL_HEAD, head as u64);
        buffer.store(JOURNAL_TAIL, tail as u64);
        assert!(journal::append(buffer, 1, 1, 1));
        assert!(journal::try_append(buffer, 1, 2) && journal::try_append(buffer, 1, 3));
        // A weight of 2 needs a long entry of three words.
        assert!(!journal::append(buffer, 1, 4, 2));
        assert!(journal::try_append(buffer, 1, 4) || journal::append(buffer, 1, 4, 1));
        assert!(!journal::try_append(buffer, 1, 5) && !journal::append(buffer, 1, 5, 1));
        // Read only the entries that this case has written.
        buffer.store(JOURNAL_TAIL, head as u64);
        assert_eq!(entries(buffer).0, [1, 2, 3, 4].map(|value| (1, value, 1)));
    }
}

#[test]
fn only_marked_lines_of_scalars_are_read() {
    let buffer = pool(0).buffer;
    let read = |read_mode| {
        let mut lines = Vec::new();
        scalars::for_each_marked(buffer, 256, read_mode, |first| {
            let delta = |index| read_mode.read(buffer, cell_offset(first + index));
            lines.push((first, std::array::from_fn::<_, 8, _>(delta)));
        });
        lines
    };
    scalars::add(buffer, 1, u64::MAX);
    scalars::add(buffer, 1, 3);
    scalars::set_mark(buffer, 60);
    scalars::add_shared(buffer, 255, 4);
    scalars::add_shared(buffer, 255, 5);
    // Each line has eight slots and is identified by the first. The sum in slot 1 wraps to 2.
    let lines = [(0, [0, 2, 0, 0, 0, 0, 0, 0]), (56, [0; 8]), (248, [0, 0, 0, 0, 0, 0, 0, 9])];
    assert_eq!(read(ReadMode::Peek), lines);
    assert_eq!(read(ReadMode::Drain), lines);
    assert_eq!(read(ReadMode::Peek), []);
    scalars::set_mark(buffer, 1);
    assert_eq!(read(ReadMode::Drain), [(0, [0; 8])]);
}

/// Reads the pool, whose only histogram must be in slot 3. Returns its counts, and the number of
/// blocks and of values that were read.
fn counts(pool: Pool<'_>, shape: Shape, read_mode: ReadMode) -> (Counts, (u64, u64)) {
    let mut counts = Counts::new(shape);
    let read = buckets::read(
        pool,
        read_mode,
        |_| shape.into(),
        &mut Vec::new(),
        |block| {
            assert_eq!(block.slot, 3);
            counts.add_block(block.lowest, block.buckets, block.sum, block.extremes, true);
        },
    );
    (counts, read)
}

#[test]
fn dense_buckets_match_reference_counts_at_each_precision() {
    let mut random = Random(1);
    for shape in [1, 2, 3].map(Shape::new) {
        for record in [buckets::record, buckets::record_shared] {
            let pool = pool(1 << 20);
            // The second round reuses the blocks of the first.
            for edges in [&[1, 0, 2, 3, u64::MAX, 1 << 63][..], &[1, 2, u64::MAX - 1]] {
                let mut values = edges.to_vec();
                // Add six random values for each of these positions of the highest set bit.
                for position in [4, 5, 11, 40] {
                    values.extend((0..6).map(|_| (random.next() | 1 << 63) >> (63 - position)));
                }
                let (mut expected, mut count) = (Counts::new(shape), 0);
                for value in values {
                    let n = 1 + random.below(3) as u64;
                    assert!(record(pool, 3, shape.into(), value, n));
                    expected.record_n(value, n);
                    count += n;
                }
                // There are 7 blocks, one for each position of a highest bit: 0, 1, 4, 5, 11, 40
                // and 63.
                assert_eq!(counts(pool, shape, ReadMode::Peek), (expected.clone(), (7, count)));
                assert_eq!(counts(pool, shape, ReadMode::Drain), (expected, (7, count)));
                assert_eq!(counts(pool, shape, ReadMode::Drain), (Counts::new(shape), (7, 0)));
            }
        }
    }
}

#[test]
fn dense_buckets_count_exactly_at_their_bounds() {
    let mut random = Random(2);
    for shape in [1, 2, 3].map(Shape::new) {
        for record in [buckets::record, buckets::record_shared] {
            // Several bounds share a bucket, and some are the first or the last value of theirs.
            let bounds =
                [0, 9, 4_096, 5_000, 5_001, 5_003, 5_119, 1 << 40, (1 << 40) + 7, u64::MAX - 2];
            let splits = &*Box::leak(Box::new(Splits::new(shape, bounds.into())));
            let (pool, scheme) = (pool(1 << 20), Scheme { shape, splits: Some(splits) });
            // Later rounds reuse the blocks, and the short ones leave out some bounds.
            for len in [300, 1, 300, 3, 3, 300] {
                let mut near_a_bound = || {
                    let bound = bounds[random.below(bounds.len())];
                    bound.saturating_sub(2).saturating_add(random.below(5) as u64)
                };
                let values = Vec::from_iter((0..len).map(|_| near_a_bound()));
                assert!(values.iter().all(|&value| record(pool, 3, scheme, value, 2)));
                let up_to =
                    |bound| 2 * values.iter().filter(|value| **value <= bound).count() as u64;
                for read_mode in [ReadMode::Peek, ReadMode::Drain] {
                    let mut counts = scheme.empty();
                    buckets::read(
                        pool,
                        read_mode,
                        |_| scheme,
                        &mut Vec::new(),
                        |block| {
                            counts.add_block(
                                block.lowest,
                                block.buckets,
                                block.sum,
                                block.extremes,
                                true,
                            );
                            block.pieces.iter().for_each(|piece| counts.add_piece(*piece));
                        },
                    );
                    assert_eq!(Vec::from_iter(counts.cumulative(&bounds)), bounds.map(up_to));
                    assert_eq!(counts.count(), 2 * len);
                }
            }
        }
    }
}

#[test]
fn the_fast_path_accepts_the_values_of_existing_blocks() {
    let (pool, shape) = (pool(1 << 16), Shape::DEFAULT);
    let try_record = |slot, value, n| {
        buckets::try_record(pool.buffer, buckets::local_descriptor(pool.buffer, slot), value, n)
    };
    let expected = |values: &[u64]| {
        let mut counts = Counts::new(shape);
        counts.record_all(values);
        counts
    };
    // Allocates the block for the values from 512 to 1,023.
    assert!(buckets::record(pool, 3, shape.into(), 600, 1));
    assert_eq!([0, 511, 1_024].map(|value| try_record(3, value, 1)), [false; 3]);
    assert!(!try_record(4, 600, 1) && try_record(3, 512, 1) && try_record(3, 1_023, 2));
    assert_eq!(counts(pool, shape, ReadMode::Drain).0, expected(&[600, 512, 1_023, 1_023]));
    // The block is kept, and its extremes are reset. A weight of zero does not change them.
    assert!(try_record(3, 700, 1) && !try_record(3, 800, 0));
    assert_eq!(counts(pool, shape, ReadMode::Drain).0, expected(&[700]));
}

#[test]
fn a_32_bit_count_rejects_values_once_it_is_full() {
    // While a count is below 2³¹, it accepts any weight of up to 2³¹.
    let (pool, shape, max) = (pool(1 << 16), Shape::DEFAULT, 1 << 31);
    let record = |value, n| buckets::record(pool, 3, shape.into(), value, n);
    assert!(!record(100, max + 1) && record(101, max - 1) && record(101, max));
    assert!(!record(101, 1) && record(102, 1));
    let mut expected = Counts::new(shape);
    expected.record_n(101, u32::MAX.into());
    expected.record_n(102, 1);
    assert_eq!(counts(pool, shape, ReadMode::Drain).0, expected);
}

#[test]
fn a_pool_of_the_worst_case_size_is_exactly_enough() {
    for shape in [1, 2, 3].map(Shape::new) {
        let pool = pool(buckets::worst_case_bytes(shape.into()));
        assert!((0..64).all(|position| buckets::record_shared(
            pool,
            3,
            shape.into(),
            1 << position,
            1
        )));
        assert_eq!(pool.used_bytes(), buckets::worst_case_bytes(shape.into()));
        assert!(!pool.take_exhausted());
        assert!(!buckets::record(pool, 4, shape.into(), 1, 1));
        assert!(!buckets::record_shared(pool, 4, shape.into(), 1, 1));
        assert!(pool.take_exhausted() && !pool.take_exhausted());
    }
}

#[test]
fn a_cleared_pool_is_empty() {
    let (pool, shape) = (pool(1 << 16), Shape::DEFAULT);
    assert!(
        buckets::record(pool, 4, shape.into(), 9, 1)
            && buckets::record(pool, 3, shape.into(), 1_023, 5)
    );
    pool.clear();
    assert_eq!((pool.used_bytes(), counts(pool, shape, ReadMode::Peek).1), (0, (0, 0)));
    assert!(
        buckets::record(pool, 3, shape.into(), 9, 1)
            && buckets::record(pool, 3, shape.into(), 1_000, 1)
    );
    assert_eq!(counts(pool, shape, ReadMode::Peek).1, (2, 2));
}

#[test]
fn a_buffer_keeps_the_last_exemplar_of_each_magnitude() {
    assert_eq!([0, 1, 2, 3, 4, u64::MAX].map(magnitude), [0, 0, 1, 1, 2, 63]);
    // The pool has space for two histograms and three exemplars.
    let pool = pool(2 * DESCRIPTOR_BYTES + 3 * POOL_UNIT);
    let traced = |value| TracedValue { value, trace: [value + 1, value + 2], span: value + 3 };
    let drain = || {
        let mut found = Vec::new();
        exemplars::drain(pool, |slot, traced| found.push((slot, traced)));
        found.sort();
        found
    };
    for (slot, value) in [(2, 7), (2, 100), (5, 0), (2, 4)] {
        assert_eq!(exemplars::store(pool, slot, traced(value)), Some(()));
    }
    // 4 has replaced 7, which has the same magnitude. 8 would be a fourth exemplar.
    assert_eq!(exemplars::store(pool, 2, traced(8)), None);
    assert_eq!(drain(), [(2, traced(4)), (2, traced(100)), (5, traced(0))]);
    assert_eq!(exemplars::store(pool, 2, traced(5)), Some(()));
    assert_eq!(drain(), [(2, traced(5))]);
}
