//! Tests of reserving address space, and of committing and releasing its memory.

use super::*;
use crate::histogram::Shape;
use crate::limits::{ARENA_BYTES, SHARED_ARENA_BYTES};
use crate::shared::Shared;
use crate::storage::arena::{Arena, Plan};
use crate::storage::layout::{
    JOURNAL, POOL_USED, SlotCounts, cell_offset, descriptor_link_offset, mark_offset,
};
use crate::sync::Ordering;
use crate::{Statistic, Usage, statistic};

#[test]
fn the_parts_of_an_arena_do_not_overlap() {
    let [shard, shared] = [Shard::COLUMNS, Shared::COLUMNS].map(|columns| Plan {
        has_journal: true,
        ..Plan::within(20 << 20, SlotCounts::SMALL, columns)
    });
    assert!([shard, shared].iter().all(|plan| plan.bytes().abs_diff(20 << 20) <= 128 << 10));
    for plan in [shard, shared, Plan { pool_bytes: shard.gap_bytes(), ..shard }] {
        let columns = plan.columns;
        let arena = &*Arena::create(plan, |arena| arena).unwrap();
        assert!(
            arena.commit_slots(SlotCounts { scalars: 9, histograms: 3 }) && arena.commit_pool(64)
        );
        // Scalars are committed in multiples of eight.
        assert_eq!(
            (arena.committed_scalars(), arena.committed_histograms(), arena.committed_pool_bytes()),
            (16, 3, 64)
        );
        assert!(
            arena.commit_slots(SlotCounts::LARGE)
                && arena.commit_pool(usize::MAX)
                && arena.commit_pool(0)
        );
        let SlotCounts { scalars, histograms } = SlotCounts::SMALL;
        assert_eq!(
            (arena.committed_scalars(), arena.committed_histograms(), arena.committed_pool_bytes()),
            (scalars, histograms, plan.pool_bytes)
        );

        let pool = plan.pool_start();
        let starts = [0, mark_offset(0), descriptor_link_offset(0), JOURNAL, cell_offset(0), pool];
        let ends = [
            mark_offset(scalars),
            descriptor_link_offset(histograms),
            JOURNAL + JOURNAL_BYTES,
            cell_offset(scalars),
            pool + plan.pool_bytes,
        ];
        let mut words = Vec::new();
        for offset in starts.into_iter().chain(ends.map(|end| end - 8)) {
            words.extend(arena.buffers.map(|buffer| buffer.word(offset)));
        }
        let len = if columns.scalars > 0 { scalars } else { histograms };
        for column in (0..columns.scalars + columns.histograms).map(|index| arena.column(index)) {
            words.extend([column.word(0), column.word(8 * len - 8)]);
        }
        // `words` has the first and last words of the parts. If two parts shared one of these
        // words, the second swap would find a 1.
        assert!(words.iter().all(|word| word.swap(1, Ordering::Relaxed) == 0));
        arena.wipe();
        assert!(words.iter().all(|word| word.swap(1, Ordering::Relaxed) == 0));
    }
}

#[test]
fn an_arena_stays_fully_committed_after_it_is_wiped() {
    let plan =
        Plan { has_journal: true, ..Plan::within(11 << 20, SlotCounts::SMALL, Shard::COLUMNS) };
    let arena = &*Arena::create(plan, |arena| arena).unwrap();
    let start = std::ptr::from_ref(arena).addr();
    // The number of inaccessible mappings that start within the arena.
    let uncommitted_mappings = || {
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
        let uncommitted = maps.lines().filter(|line| line.contains(" ---p "));
        let starts =
            uncommitted.map(|line| usize::from_str_radix(line.split('-').next().unwrap(), 16));
        starts.filter(|addr| (start..start + plan.bytes()).contains(addr.as_ref().unwrap())).count()
    };
    assert!(uncommitted_mappings() > 0 && arena.commit_all());
    assert_eq!(uncommitted_mappings(), 0);
    arena.wipe();
    assert_eq!(uncommitted_mappings(), 0);
}

/// The plans of the first shard and of the shared storage when the address space is limited to
/// `bytes`, as with `ulimit -v`. The limit is restored at once, because a sanitizer cannot allocate
/// under it.
fn plans_within(bytes: u64) -> [Plan; 2] {
    let mut old = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the calls access only their arguments.
    unsafe {
        assert_eq!(libc::getrlimit(libc::RLIMIT_AS, &mut old), 0);
        assert_eq!(libc::setrlimit(libc::RLIMIT_AS, &libc::rlimit { rlim_cur: bytes, ..old }), 0);
        let plans = [sizes::shard_plan(0), sizes::shared_plans().next().unwrap()];
        assert_eq!(libc::setrlimit(libc::RLIMIT_AS, &old), 0);
        plans
    }
}

#[test]
fn sizes_follow_the_number_of_shards_and_the_address_space() {
    in_new_process(|| {
        // The size of a plan, rounded to the nearest MiB, and its capacity.
        let size = |plan: Plan| ((plan.bytes() + (1 << 19)) >> 20, plan.capacity);
        let (large, medium, small) = (SlotCounts::LARGE, SlotCounts::MEDIUM, SlotCounts::SMALL);
        let shards = [0, 63, 64, 1_023, 1_024].map(sizes::shard_plan).map(size);
        assert_eq!(shards, [(256, large), (256, large), (32, medium), (32, medium), (8, small)]);
        // Each fallback plan for the shared storage has about a quarter of the previous size.
        let shared: Vec<_> = sizes::shared_plans().map(|plan| size(plan).0).collect();
        assert_eq!(shared, [65_536, 16_384, 4_096, 1_024, 256, 62]);
        assert_eq!((sizes::arena_bytes(), shared[0] << 20), (ARENA_BYTES, SHARED_ARENA_BYTES));

        // Under a limit, a shard gets 1/1,024 of the address space but at least 8 MiB, and the
        // shared storage gets an eighth but at least 64 MiB.
        assert_eq!(plans_within(32 << 30).map(size), [(32, medium), (4_096, medium)]);
        assert_eq!(plans_within(400 << 20).map(size), [(8, small), (64, small)]);
        assert!(plans_within(400 << 20)[0].has_journal);

        // The smallest possible shard has no histogram storage, but still reserves 8.4 MiB.
        sizes::configure(Some(1), 5);
        let plan = sizes::shard_plan(0);
        assert_eq!((plan.pool_bytes, plan.has_journal), (0, false));
        assert_eq!(plan.bytes(), 8_576 << 10);
    });
}

#[test]
fn a_shard_passes_to_the_next_thread() {
    in_new_process(|| {
        let slot = new_scalar();
        let usage = |shards, owned| Usage {
            shards,
            owned,
            reserved_bytes: shards * sizes::shard_plan(0).bytes(),
        };
        for _ in 0..3 {
            let workers = [Worker::new(), Worker::new()];
            for worker in workers.iter() {
                worker.run(move || add(slot, 1));
            }
            // The two workers and the main thread each own a shard.
            assert_eq!(Usage::now(), usage(3, 3));
        }
        assert_eq!((Usage::now(), domain().shards.len()), (usage(3, 1), 3));
        assert_eq!((cut().buffers_read, total(slot)), (2, 6));
    });
}

#[test]
fn the_shared_pool_grows_on_demand_and_counts_lost_values() {
    let columns = Shared::COLUMNS;
    let plan =
        Plan { capacity: SlotCounts::SMALL, columns, pool_bytes: 4 << 20, has_journal: false };
    let shared = Shared::create(plan).unwrap();
    assert!(shared.arena.commit_slots(SlotCounts { scalars: 0, histograms: 16 }));
    let mut sizes = Vec::new();
    for slot in 0..16 {
        for bit in 0..64 {
            shared.record(1, slot, Shape::new(3).into(), 1 << bit, 1);
        }
        sizes.push(shared.arena.committed_pool_bytes() >> 20);
        // Each histogram takes about 440 KiB, so nine fit in the pool.
        assert_eq!(shared.statistic(Statistic::LostRecords) > 0, slot >= 9);
    }
    // Each step doubles the committed size and adds 1 MiB, up to the pool's size of 4 MiB.
    sizes.dedup();
    assert_eq!(sizes, [1, 3, 4]);
}

// Released pages read as zero, which is how the following tests detect a release.

#[test]
fn an_idle_buffer_releases_its_histogram_storage() {
    in_new_process(|| {
        let slot = new_histogram();
        let (kept, released) = (JOURNAL + (16 << 10) - 8, JOURNAL + JOURNAL_BYTES - (64 << 10));
        let pool = local_shard().arena.plan.pool_start() + (128 << 10);
        // Each case has the number of values for the journal, the number of values for the pool,
        // and whether the buffer's memory is then released. Memory is released after two idle cuts
        // and 90 seconds, if the buffer used its pool or more than 16 KiB (2,048 values) of its
        // journal. The first 16 KiB of the journal are always kept.
        for (values, n, is_released) in
            [(2_048, 0, false), (2_049, 0, true), (1, 0, false), (0, 99, true)]
        {
            record::record_all(slot, &vec![1; values]);
            with_full_journal(|| _ = update(Update::Record { slot, value: 1, n }));
            let buffer = local_buffer();
            cut();
            for offset in [kept, released, pool] {
                buffer.store(offset, 1);
            }
            for _ in 0..89 {
                cut_after(Duration::from_secs(1));
            }
            assert_eq!([kept, released, pool].map(|offset| buffer.load(offset)), [1; 3]);
            cut_after(Duration::from_secs(1));
            let expected = u64::from(!is_released);
            assert_eq!(
                [kept, released, pool].map(|offset| buffer.take(offset)),
                [1, expected, expected]
            );
            assert_eq!((buffer.load(POOL_USED), local_buffer()), (0, buffer));
        }
        assert_eq!(count_and_sum(slot).0, 2_048 + 2_049 + 1 + 99);
    });
}

#[test]
fn an_idle_buffer_does_not_keep_a_large_overflow_that_was_discarded() {
    in_new_process(|| {
        let first = allocate(Class::Histogram(2), 1_000);
        // Each histogram takes about 1.5 KiB of buckets. The cut discards those of the first two
        // cases, replaces those of the third with a larger journal, and keeps those of the last.
        for (histograms, n, is_kept) in
            [(1_000, 500, false), (200, 300, true), (1_000, 100, true), (1_000, 5_000, true)]
        {
            let record = |slot| _ = update(Update::Record { slot, value: 1_000, n });
            with_full_journal(|| (first..first + histograms).for_each(record));
            let buffer = local_buffer();
            cut();
            // A buffer's journal is released together with its pool.
            let marked = JOURNAL + JOURNAL_BYTES / 2;
            buffer.store(marked, 1);
            for (seconds, expected) in [(1, true), (1, is_kept), (90, false)] {
                cut_after(Duration::from_secs(seconds));
                assert_eq!(buffer.load(marked) == 1, expected, "{histograms} times {n}");
            }
        }
        assert_eq!(count_and_sum(first).0, 500 + 300 + 100 + 5_000);
    });
}

#[test]
fn a_prepared_thread_has_its_histogram_storage_resident_and_keeps_it() {
    in_new_process(|| {
        let first = allocate(Class::Histogram(2), 40);
        locks::setup().prepare_thread().unwrap();
        let pool = local_shard().arena.plan.pool_start();
        let resident = |offsets: std::ops::Range<usize>| {
            let buffers = local_shard().arena.buffers;
            offsets
                .step_by(4_096)
                .all(|offset| buffers.iter().all(|buffer| is_resident(*buffer, offset)))
        };
        let (journal, buckets) = (JOURNAL..JOURNAL + JOURNAL_BYTES, pool..pool + (420 << 10));
        assert!(resident(journal.clone()) && resident(buckets.clone()));
        // Values that span five orders of magnitude take about 10 KiB of pool in each of the 40
        // histograms.
        let five_decades = Vec::from_iter((10..27).map(|bit| 1u64 << bit));
        with_full_journal(|| {
            (first..first + 40).for_each(|slot| record::record_all(slot, &five_decades))
        });
        let buffer = local_buffer();
        assert!((380 << 10..420 << 10).contains(&buffer.load(POOL_USED)));
        for _ in 0..4 {
            cut_after(Duration::from_secs(60));
        }
        assert!(resident(journal) && resident(buckets));
        assert_eq!((count_and_sum(first).0, statistic(Statistic::OverflowRecords)), (17, 0));
    });
}

#[test]
fn the_whole_buffer_of_an_exited_thread_is_released() {
    in_new_process(|| {
        let slot = allocate(Class::Histogram(1), 8_192) + 8_000;
        Worker::new().run(move || {
            observe(slot, 1);
            record::sampling_word(slot).unwrap().store(1, Ordering::Relaxed);
        });
        let shard = domain().shards.iter().next().unwrap();
        let words =
            || [shard.arena.buffers[0].load(JOURNAL), shard.sampling.load(8 * slot as usize)];
        // The first cut drains the buffer, which is released after two more cuts without use.
        for is_released in [false, false, true] {
            cut();
            assert_eq!(words().map(|word| word == 0), [is_released; 2]);
        }
        Worker::new().run(move || observe(slot, 2));
        cut();
        assert_eq!((count_and_sum(slot), statistic(Statistic::OverflowRecords)), ((2, 3), 0));
    });
}

#[test]
fn a_shared_pool_is_released_after_an_epoch_that_did_not_use_it() {
    in_new_process(|| {
        let (slot, shardless) = (allocate(Class::Histogram(3), 1), Worker::shardless());
        let pool = domain().shared().unwrap().pool(epoch());
        let far_offset = pool.arena.plan.pool_start() + (256 << 10);
        for (is_used, is_released) in
            [(false, false), (true, false), (true, false), (false, true), (false, false)]
        {
            if is_used {
                shardless.run(move || observe(slot, 1));
            }
            pool.buffer.store(far_offset, 1);
            // Epochs alternate between two shared pools, so two cuts make `pool` current again.
            cut();
            cut();
            assert_eq!((pool.used_bytes(), pool.buffer.take(far_offset) == 0), (0, is_released));
        }
    });
}

pub(super) fn is_resident(buffer: ArenaPtr, offset: usize) -> bool {
    let mut state = 0;
    // SAFETY: queries one page of an arena, and writes one byte.
    unsafe {
        let page = libc::sysconf(libc::_SC_PAGESIZE) as usize;
        let start = buffer.word(offset).as_ptr().map_addr(|address| address / page * page);
        assert_eq!(libc::mincore(start.cast(), 1, &mut state), 0);
    }
    state & 1 == 1
}

#[test]
fn a_registration_makes_only_its_own_cells_resident() {
    in_new_process(|| {
        allocate(Class::Scalar, 100_000);
        allocate(Class::Histogram(1), 998);
        Worker::new().run(|| {
            let first = allocate(Class::Scalar, 40_000) as usize;
            let last = first + 39_999;
            let marks = [first, last].map(|slot| mark_offset(slot) / 8 * 8);
            for buffer in local_shard().arena.buffers {
                // 128 bytes of journal are resident for each of the 1,000 histogram slots (998 and
                // two reserved ones), so the last of those words is at offset 127,992.
                let used = [cell_offset(first), cell_offset(last), JOURNAL, JOURNAL + 127_992];
                assert!(used.into_iter().chain(marks).all(|offset| is_resident(buffer, offset)));
                let unused =
                    [cell_offset(first - 10_000), cell_offset(last + 10_000), JOURNAL + 200_000];
                // Some sandboxes report every page as resident.
                if !is_resident(buffer, local_shard().arena.plan.pool_start() + (128 << 10)) {
                    assert!(!unused.into_iter().any(|offset| is_resident(buffer, offset)));
                }
            }
        });
    });
}

#[test]
#[cfg(tachometer_portable)]
fn preparing_a_thread_allocates_little_shared_memory_on_the_portable_back_end() {
    in_new_process(|| {
        locks::setup().allocate(Class::Histogram(2), 5_000).unwrap();
        locks::setup().prepare_thread().unwrap();
        assert_eq!(domain().shared().unwrap().arena.committed_pool_bytes(), 1 << 20);
    });
}
