//! Models of each way in which histogram values and exemplars are stored.
//!
//! A *shard* is one thread's storage. It has a ring buffer of values, called the *journal*, and a
//! pool from which buckets are allocated. One block holds the buckets of one power-of-two range.
//! Values that do not fit go to the shared buffer, as do all values of a thread without a shard. A
//! *cut* adds all of these to the totals.

use crate::{RACE, models, mutation_tests};
use loom::sync::atomic::{AtomicBool, Ordering};
use loom_tests::Kind::Histogram;
use loom_tests::Start::{self, Shardless, Warm};
use loom_tests::{
    BUCKETS, JOURNAL, ONE_BLOCK, Process, Series, Thread, assert_reachable, finish, update,
};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tachometer_kernel::histogram::{Shape, Splits};
use tachometer_kernel::model::Settings;
use tachometer_kernel::record::{TracedValue, Update, apply, record_all};
use tachometer_kernel::{Statistic, retire, statistic};

/// A value, which must be below 8, and its weight: the number of times that it is recorded.
type Weighted = (u64, u64);

fn record(series: Series, (value, n): Weighted) {
    let record = Update::Record { slot: series.slot, value, n };
    // The mutation tests use the weight 2, so skip the fast path for that weight. The fast path
    // would call an `extern "C"` function, through which the expected panic cannot unwind.
    if n == 2 { apply(record) } else { update(record) }
}

/// Checks that the last cut contains exactly a prefix of `values`, and returns its length.
fn assert_prefix(process: &Process, series: Series, values: &[Weighted]) -> usize {
    let totals = |len: usize| {
        values[..len].iter().fold((0, 0), |(count, sum), (value, n)| (count + n, sum + value * n))
    };
    let found = process.count_and_sum(series);
    let len = (0..=values.len()).find(|&len| totals(len) == found);
    let len = len.unwrap_or_else(|| panic!("not a prefix: {found:?}"));
    if let Some(counts) = process.cutter.counts(series.slot as usize) {
        let values = || values[..len].iter().map(|(value, _)| *value);
        let extremes = counts.extremes();
        let found = (Some(!extremes.not_min), Some(extremes.max));
        assert_eq!(found, (values().min(), values().max()), "not a prefix: wrong extremes");
    }
    len
}

/// A thread records `values` while the main thread reads that thread's journal twice. The first
/// read is a poll, which reads journals without making a cut. The second is a cut if `makes_cut` is
/// set, and another poll otherwise.
///
/// Under loom, a journal has three usable words. A value with a weight above one takes all three.
fn polled(values: &'static [Weighted], makes_cut: bool) {
    let settings = Settings { shared_pool: 2 * ONE_BLOCK, ..JOURNAL };
    let (mut process, [series]) = Process::new(settings, [Histogram]);
    let thread = Thread::new(&mut process, Warm)
        .spawn(move || values.iter().for_each(|&value| record(series, value)));
    process.cutter.poll();
    if makes_cut {
        process.cut();
        assert_prefix(&process, series, values);
    } else {
        process.cutter.poll();
    }
    thread.join().unwrap();
    let has_overflowed = statistic(Statistic::OverflowRecords) > 0;
    assert_reachable("the journal wraps around", !has_overflowed);
    assert_reachable("the journal is full", has_overflowed);
    process.cut();
    assert_eq!(assert_prefix(&process, series, values), values.len(), "lost");
}

/// A cut enlarges a journal that has overflowed, while the thread may already be recording again.
fn enlarged_journal() {
    const VALUES: [Weighted; 8] = [(4, 2), (5, 1), (6, 1), (7, 1), (4, 1), (5, 1), (6, 1), (7, 1)];
    let settings = Settings { pool: 2 * ONE_BLOCK, ..JOURNAL };
    let (mut process, [series]) = Process::new(settings, [Histogram]);
    let mut thread = Thread::new(&mut process, Warm);
    thread.run(|| VALUES[..4].iter().for_each(|&value| record(series, value)));
    let thread = thread.spawn(move || record_all(series.slot, &[4, 5, 6, 7]));
    for _ in 0..2 {
        process.cut();
        assert_prefix(&process, series, &VALUES);
    }
    finish(thread);
    process.cut();
    assert_eq!(assert_prefix(&process, series, &VALUES), VALUES.len(), "lost");
    // `journals_read` counts in units of a journal's initial size, which is four words. Seven words
    // are read: three before the overflow, and four that only an enlarged journal can hold.
    assert_reachable("the journal is enlarged", process.cutter.journals_read() == 7.0 / 4.0);
}

/// The shard has space for one block, so a value in another power-of-two range goes to the shared
/// buffer.
fn full_pool() {
    const VALUES: [Weighted; 4] = [(4, 1), (7, 2), (2, 1), (5, 1)];
    let (mut process, [series]) =
        Process::new(Settings { shared_pool: 2 * ONE_BLOCK, ..BUCKETS }, [Histogram]);
    let thread = Thread::new(&mut process, Warm)
        .spawn(move || VALUES.into_iter().for_each(|value| record(series, value)));
    for _ in 0..2 {
        process.cut();
        assert_prefix(&process, series, &VALUES);
    }
    finish(thread);
    assert_reachable(
        "a value goes to the shared buffer",
        statistic(Statistic::OverflowRecords) > 0,
    );
    process.cut();
    assert_eq!(assert_prefix(&process, series, &VALUES), VALUES.len(), "lost");
}

/// A pool that has received many values keeps its blocks when a cut empties it, and the thread uses
/// the blocks again.
fn kept_blocks() {
    const VALUES: [Weighted; 3] = [(7, 100), (4, 100), (5, 1)];
    let (mut process, [series]) = Process::new(BUCKETS, [Histogram]);
    let mut thread = Thread::new(&mut process, Warm);
    thread.run(|| record(series, VALUES[0]));
    let thread = thread.spawn(move || VALUES[1..].iter().for_each(|&value| record(series, value)));
    for _ in 0..2 {
        process.cut();
        assert_prefix(&process, series, &VALUES);
    }
    finish(thread);
    process.cut();
    assert_eq!(assert_prefix(&process, series, &VALUES), VALUES.len(), "lost");
}

/// The bound 4 splits the bucket of 4 and 5.
static SPLITS: LazyLock<[Splits; 1]> = LazyLock::new(|| [Splits::new(Shape::new(1), [4].into())]);

/// Each cut, even one that reads a block while the thread writes it, must have the count at the
/// bound of [`SPLITS`] for a prefix of the values.
fn split_bucket(start: Start, cut: fn(&mut Process) -> tachometer_kernel::cut::Cut) {
    const VALUES: [Weighted; 3] = [(5, 100), (4, 100), (5, 1)];
    // The side counts of the split take 16 bytes.
    let settings = Settings { pool: ONE_BLOCK + 16, shared_pool: 2 * ONE_BLOCK, ..BUCKETS };
    let (mut process, []) = Process::new(settings, []);
    let range = process.slots.allocate_with_splits(1, &*SPLITS, 1).unwrap();
    process.slots.prepare_for(range);
    let slot = range.slot;
    let series = Series { kind: Histogram, slot: slot as u32 };
    let mut thread = Thread::new(&mut process, start);
    thread.run(|| record(series, VALUES[0]));
    let thread = thread.spawn(move || VALUES[1..].iter().for_each(|&value| record(series, value)));
    let counts = |process: &Process| {
        let counts = process.cutter.counts(slot).unwrap();
        (counts.cumulative(&[4]).next().unwrap(), counts.count())
    };
    cut(&mut process);
    // The loads of a cut that does not wait are not ordered, so it can miss the second value alone.
    let found = counts(&process);
    assert!([(0, 100), (100, 200), (100, 201), (0, 101)].contains(&found), "not exact: {found:?}");
    finish(thread);
    process.cut();
    assert_eq!(counts(&process), (100, 201), "not exact");
}

/// A cut frees the slot of a histogram without bounds, while the thread records in another one. The
/// slot then serves a histogram with [`SPLITS`], which must not use the blocks of the first.
fn other_bounds() {
    let settings = Settings { pool: 4 * ONE_BLOCK, shared_pool: 8 * ONE_BLOCK, ..BUCKETS };
    let (mut process, [old, other]) = Process::new(settings, [Histogram; 2]);
    let mut thread = Thread::new(&mut process, Warm);
    // Both of the thread's buffers get blocks.
    for _ in 0..2 {
        process.cut();
        thread.run(|| record(old, (5, 100)));
    }
    retire(old.range());
    let is_reused = Arc::new(AtomicBool::new(false));
    let flag = is_reused.clone();
    let thread = thread.spawn(move || {
        record(other, (5, 100));
        while !flag.load(Ordering::Acquire) {
            loom::thread::yield_now();
        }
        record(old, (5, 2));
    });
    process.cut();
    assert_eq!(process.slots.allocate_with_splits(1, &*SPLITS, 1), Ok(old.range()));
    is_reused.store(true, Ordering::Release);
    finish(thread);
    process.assert_totals(&[(other, 100), (old, 2)]);
    let counts = process.cutter.counts(old.slot as usize).unwrap();
    assert_eq!(counts.cumulative(&[4]).next(), Some(0), "not exact");
}

/// A cut contains all of a batch or none of it, even if the batch is larger than the journal.
fn batch() {
    let (mut process, [series]) = Process::new(JOURNAL, [Histogram]);
    let thread =
        Thread::new(&mut process, Warm).spawn(move || record_all(series.slot, &[4, 5, 6, 7]));
    process.cut();
    // 4 + 5 + 6 + 7 = 22.
    assert!([(0, 0), (4, 22)].contains(&process.count_and_sum(series)), "part of a batch");
    finish(thread);
    process.assert_totals(&[(series, 4)]);
}

/// Two shardless writers race to allocate a histogram's descriptor and the same block in the shared
/// buffer.
fn shared_block() {
    let settings = Settings { shared_pool: 2 * ONE_BLOCK, ..JOURNAL };
    let (mut process, [series]) = Process::new(settings, [Histogram]);
    let shardless = [4, 7].map(|value| (Thread::new(&mut process, Shardless), value));
    let shardless =
        shardless.map(|(shardless, value)| shardless.spawn(move || record(series, (value, 1))));
    for shardless in shardless {
        shardless.join().unwrap();
    }
    process.cut();
    assert_eq!(assert_prefix(&process, series, &[(4, 1), (7, 1)]), 2, "lost");
}

/// A thread records two values with exemplars during a cut. The second exemplar overwrites the
/// first if the same cut reads both. A complete cut must return the exemplar of the last value that
/// it counted, and no cut may return a partly written exemplar.
fn exemplars(cut: fn(&mut Process) -> tachometer_kernel::cut::Cut) {
    let (mut process, [series]) =
        Process::new(Settings { pool: 2 * ONE_BLOCK, ..JOURNAL }, [Histogram]);
    let thread = Thread::new(&mut process, Warm).spawn(move || {
        for id in [4, 5] {
            let traced = TracedValue::new(id.into(), [id; 16], [id; 8]);
            update(Update::Traced { slot: series.slot, traced });
        }
    });
    let latest = |process: &mut Process| {
        let exemplar = process.cutter.exemplars(series.slot as usize, Duration::ZERO, |_| 0)?[0];
        let id = exemplar.value as u8;
        assert_eq!((exemplar.trace_id, exemplar.span_id), ([id; 16], [id; 8]), "half an exemplar");
        Some(id)
    };
    let is_complete = cut(&mut process).is_complete();
    let found = latest(&mut process);
    let counted = process.value(series);
    let expected = [None, Some(4), Some(5)][counted as usize];
    assert!(found == expected || !is_complete && found < expected, "{found:?} of {counted} values");
    finish(thread);
    process.assert_totals(&[(series, 2)]);
    assert_eq!(latest(&mut process), Some(5));
}

/// Values of weight one, which take one journal word each.
const SHORT_ENTRIES: &[Weighted] = &[(1, 1), (4, 1), (5, 1), (6, 1), (7, 1)];

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    short_entries_wrap_around: 3, polled(SHORT_ENTRIES, false);
    long_entries_wrap_around: 3, polled(&[(1, 1), (4, 1), (5, 2)], false);
    a_poll_before_a_cut_loses_nothing: 2, polled(&SHORT_ENTRIES[..4], true);
    enlarging_a_journal_loses_nothing: 2, enlarged_journal();
    a_full_pool_overflows_to_the_shared_buffer: 1, full_pool();
    kept_blocks_are_reused: 2, kept_blocks();
    a_freed_slot_serves_other_bounds: 2, other_bounds();
    split_buckets_are_exact: 2, split_bucket(Warm, Process::cut);
    split_buckets_are_exact_in_an_incomplete_cut: 2, split_bucket(Warm, Process::cut_without_waiting);
    split_buckets_are_exact_in_the_shared_buffer: 1, split_bucket(Shardless, Process::cut);
    a_batch_is_atomic: 2, batch();
    shardless_writers_share_a_block: 1, shared_block();
    exemplars_are_atomic: 2, exemplars(Process::cut);
    exemplars_outlast_an_incomplete_cut: 2, exemplars(Process::cut_without_waiting);
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_if_a_freed_slot_keeps_its_buckets: DiscardBuckets, "lost or doubled", 2, other_bounds();
    fails_if_publishing_journal_entries_is_relaxed:
        JournalHead, RACE, 2, polled(SHORT_ENTRIES, false);
    fails_if_freeing_journal_entries_is_relaxed:
        JournalTail, RACE, 2, polled(&[(4, 2), (5, 2)], false);
    fails_if_returning_an_enlarged_journal_is_relaxed: FreeBuffer, RACE, 2, enlarged_journal();
    fails_if_publishing_a_block_is_relaxed: BlockPublish, "not a prefix", 1, shared_block();
    fails_if_a_drained_split_bucket_stays_open: CloseSplit, "not exact", 2, split_bucket(Warm, Process::cut);
}
