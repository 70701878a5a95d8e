//! Tests that need access to the store's internals, such as its accounting of bytes and chunks.
//!
//! `Store::new` takes the step and the span of each tier, in milliseconds.

use crate::History;
use crate::log::{Directory, LogSettings, LogThread, Queue};
use crate::owner::StoreOwner;
use crate::reading::{Rows, SeriesData};
use crate::store::Store;
use crate::store::priority::{Demand, Need, Purpose};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::naming::Labels;
use tachometer_engine::{
    Counter, Definition, Engine, FamilyOf, Gauge, Histogram, ManualClock, MetricBuilder, Registry,
    Snapshot,
};
use test_support::loopback::wait_until;

/// An engine with a manual clock.
struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
}

impl Fixture {
    fn new() -> Fixture {
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        Fixture { registry, clock, engine }
    }

    /// A metric whose label `at` has the value `index`.
    fn metric(&self, name: &str, index: usize) -> MetricBuilder<'_> {
        self.registry.metric(name, "Of a test.").label("at", index.to_string())
    }

    /// A metric whose series expire `seconds` after their last update.
    fn expiring(&self, name: &str, seconds: u64) -> MetricBuilder<'_> {
        self.registry.metric(name, "Of a test.").expire_after(Duration::from_secs(seconds))
    }

    /// Advances the clock by a second, appends a snapshot to `store`, and checks the store's counts
    /// of bytes and chunks against a recount.
    fn append(&self, store: &mut Store) -> Arc<Snapshot> {
        self.clock.advance(Duration::from_secs(1));
        let snapshot = self.engine.refresh();
        store.append(&snapshot);
        store.check_counts();
        snapshot
    }
}

/// Fills a store with short-lived series, and `gauge_count` permanent gauges that keep changing.
fn fill_store(max_bytes: usize, snapshot_count: u64, gauge_count: usize) -> Store {
    let fixture = Fixture::new();
    let counters: FamilyOf<Counter, [String; 1]> =
        fixture.expiring("work_total", 7).keys(["key"]).family_of().unwrap();
    let sizes: FamilyOf<Histogram, [String; 1]> =
        fixture.expiring("size", 7).keys(["key"]).family_of().unwrap();
    fixture.metric("still", 0).gauge().unwrap().set(1.0);
    let gauge = |index: usize| fixture.metric("level", index).gauge().unwrap();
    let changing_gauges: Vec<Gauge> = (0..gauge_count).map(gauge).collect();
    let mut store = Store::new(&[(1_000, 300_000), (15_000, 3_600_000)], max_bytes);
    let mut chunk_drops = 0;
    let mut previous_chunks = 0;
    for index in 0..snapshot_count {
        let key = format!("{}", index * 7 / 100 % 9);
        counters.at([&key]).add(index * index % 1_009);
        for nth in 0..index % 4 {
            sizes.at([&key]).record(index * 1_003 + nth);
        }
        for (gauge, factor) in changing_gauges.iter().zip(1..) {
            gauge.set((index * index * factor % 1_013) as f64 / 4.0);
        }
        fixture.append(&mut store);
        assert!(store.bytes() <= max_bytes, "{} of {max_bytes} bytes", store.bytes());
        chunk_drops += u64::from(store.chunks() < previous_chunks);
        previous_chunks = store.chunks();
    }
    // If chunks disappeared, the store must have counted the cause: their age or the memory limit.
    assert!(chunk_drops == 0 || store.stats().expired_chunks + store.stats().truncations > 0);
    store
}

#[test]
#[ignore = "slow"]
fn byte_accounting_matches_a_recount() {
    let aging = fill_store(64 << 20, 6_700, 0);
    assert!(aging.stats().expired_chunks > 0);
    assert_eq!((aging.stats().truncations, aging.stats().refused), (0, 0));
    assert_eq!(aging.compression_states().len(), 0, "all columns are compressed");
    let full = fill_store(40 << 10, 3_000, 0);
    assert!(full.stats().truncations > 0);
    assert_eq!(full.stats().refused, 0);
}

#[test]
#[ignore = "slow"]
fn byte_accounting_matches_a_recount_while_rows_are_staged() {
    // At 88 KiB, the store is full before a block closes, so it has to drop open blocks. At
    // 104 KiB, it may have closed blocks to drop.
    let truncations = [88, 104].map(|kib| fill_store(kib << 10, 1_500, 40).stats().truncations);
    assert!(truncations[0] > 0);
    let store = fill_store(64 << 20, 1_500, 40);
    assert!(store.tiers().iter().any(|tier| tier.staged.slot_count() > 0), "some rows are staged");
    assert!(store.stats().expired_chunks > 0);
}

#[test]
fn evicting_an_ended_series_counts_each_of_its_chunks_as_dropped() {
    let fixture = Fixture::new();
    let level = fixture.metric("level", 0).gauge().unwrap();
    let mut store = Store::new(&[(1_000, 86_400_000)], 64 << 20);
    // Three closed blocks, and part of a fourth.
    for step in 0..900 {
        level.set(step.into());
        fixture.append(&mut store);
    }
    level.unregister();
    for _ in 0..3 {
        fixture.append(&mut store);
    }
    store.evict_all_ended();
    assert_eq!((store.stats().evicted_chunks, store.stats().truncations), (4, 0));
}

#[test]
fn a_recording_gives_up_the_id_of_a_removed_application_series() {
    for is_evicted in [true, false] {
        let fixture = Fixture::new();
        let mut store = Store::new(&[(1_000, 60_000)], 64 << 20);
        let run = |store: &mut Store, seconds: u32| {
            for _ in 0..seconds {
                fixture.append(store);
            }
        };
        let level = fixture.metric("level", 0).gauge().unwrap();
        run(&mut store, 1);
        let key = store.series().named(|name| name == "level").next().unwrap().key.clone();
        store.begin_recording(Some(key), 0);
        level.unregister();
        run(&mut store, if is_evicted { 3 } else { 600 });
        if is_evicted {
            store.evict_all_ended();
        }
        assert_eq!(store.refused_count(), 1, "the recording is tried again");

        // This series reuses the ID.
        let other = fixture.metric("other_total", 0).counter().unwrap();
        run(&mut store, 1);
        other.unregister();
        run(&mut store, 3);
        store.record(0, 7.0);
        assert!(store.series().named(|name| name == "other_total").all(|series| !series.is_live));
    }
}

#[test]
#[ignore = "slow"]
fn staged_scalars_are_read_like_flushed_ones() {
    let fixture = Fixture::new();
    let gauge =
        |index: usize| fixture.metric(["level", "noise"][index % 2], index).gauge().unwrap();
    let gauges: Vec<Gauge> = (0..100).map(gauge).collect();
    let late: FamilyOf<Counter, [String; 1]> =
        fixture.expiring("late_total", 3).keys(["key"]).family_of().unwrap();
    let mut store = Store::new(&[(1_000, 600_000), (15_000, 3_600_000)], 64 << 20);
    // The expected time and values of each snapshot.
    let mut snapshots: Vec<(i64, Vec<f64>)> = Vec::new();
    // These count the snapshots after which the store is in a state that this test must cover.
    let mut staged_snapshots = 0;
    let mut unclosed_snapshots = 0;
    for step in 0..1_000u64 {
        let number = |index: u64| match index % 5 {
            4 => index as f64,
            _ => (step * step * (index + 3) % 997) as f64 / 100.0,
        };
        let numbers: Vec<f64> = (0..100).map(number).collect();
        for (gauge, number) in gauges.iter().zip(&numbers) {
            gauge.set(*number);
        }
        // Add a series that expires while rows are staged.
        if step % 100 == 57 || step % 240 == 236 {
            late.at(["a"]).inc();
        }
        fixture.append(&mut store);
        snapshots.push((store.timeline().last().unwrap(), numbers));
        let tier = &store.tiers()[0];
        let all_columns = || store.iter().filter_map(|series| tier.storage.columns(series.id));
        let is_behind = store.iter().any(|series| {
            tier.storage.columns(series.id).is_some() && tier.storage.end(series.id) < tier.rows
        });
        staged_snapshots += u64::from(is_behind && store.tiers()[0].staged.slot_count() > 0);
        let open = store.tiers()[0].open_block();
        let mut heads = all_columns().map(|columns| &columns.head);
        unclosed_snapshots += u64::from(heads.any(|head| !head.is_empty() && head.block < open));
        // Reading is slow, so check only every 23rd step, and the steps around the end of each
        // block of 240 rows.
        if step % 23 != 0 && (12..238).contains(&(step % 240)) {
            continue;
        }
        // The finest tier retains at least 300 rows.
        let recent = &snapshots[snapshots.len().saturating_sub(300)..];
        let rows = Rows::of_all_tiers(&store, "", recent[0].0 - 1, i64::MAX);
        for series in store.iter() {
            let Some(index) = series.key.label("at") else { continue };
            let index: usize = index.parse().unwrap();
            let mut found = Vec::new();
            SeriesData::read(&store, series, &rows).expect("the series is stored").for_each_scalar(
                |time, value| {
                    found.push((time, series.key.number(value.expect("in each row"))));
                },
            );
            found.retain(|(time, _)| *time >= recent[0].0);
            let expected: Vec<_> = recent.iter().map(|(time, row)| (*time, row[index])).collect();
            assert_eq!(found, expected, "series {index} in step {step}");
        }
    }
    assert!(staged_snapshots > 500, "{staged_snapshots} snapshots left staged rows");
    assert!(unclosed_snapshots > 5, "{unclosed_snapshots} snapshots left a column unclosed");
}

#[test]
#[ignore = "slow"]
fn deferred_histograms_are_read_like_flushed_ones() {
    let fixture = Fixture::new();
    let size = |index: usize| fixture.metric("size", index).histogram().unwrap();
    let sizes: Vec<Histogram> = (0..10).map(size).collect();
    let late: FamilyOf<Counter, [String; 1]> =
        fixture.expiring("late_total", 3).keys(["key"]).family_of().unwrap();
    let mut store = Store::new(&[(1_000, 300_000), (15_000, 7_200_000)], 64 << 20);
    let mut snapshots = Vec::new();
    let mut staged_snapshots = 0;
    for step in 0..4_000u64 {
        for (histogram, index) in sizes.iter().zip(0..) {
            // Every fifth histogram records a single value, at a step that depends on its index.
            let count = if index % 5 == 4 { u64::from(step == 40 * index) } else { step % 4 };
            for nth in 0..count {
                histogram.record((step * 7_919 + nth * 104_729 * index) % 60_000);
            }
        }
        // Add a series that expires while histograms are deferred. 97 is coprime to the coarse
        // tier's step of 15 seconds, so this happens at every offset within that step.
        if step % 97 == 0 {
            late.at(["a"]).inc();
        }
        let snapshot = fixture.append(&mut store);
        let histogram_at =
            |index: usize| snapshot.histogram_with("size", &[("at", &index.to_string())]).ok();
        snapshots.push((
            store.timeline().last().unwrap(),
            (0..10).map(histogram_at).collect::<Vec<_>>(),
        ));
        let has_deferred_histograms = store.tiers()[1].staged.deferred_ids().next().is_some();
        staged_snapshots += u64::from(has_deferred_histograms);
        if !has_deferred_histograms && step % 29 != 0 {
            continue;
        }
        // Read all rows of the coarse tier, which is the only tier that defers histograms.
        let mut slices = Vec::new();
        store.tiers()[1].slices(1, 0, i64::MAX, true, &mut slices);
        slices.reverse();
        let rows = Rows { slices: slices.into(), after: 0, start: None };
        let Some(newest) = store.tiers()[1].newest_time() else { continue };
        let (_, published) =
            snapshots.iter().find(|(time, _)| *time == newest).expect("the row matches a snapshot");
        for series in store.iter().filter(|series| series.key.is_histogram()) {
            let index: usize = series.key.label("at").unwrap().parse().unwrap();
            let data = SeriesData::read(&store, series, &rows).expect("the series is stored");
            let read = data.histogram_increase(0, i64::MAX).histogram(&series.key.definition);
            let published = published[index].as_ref().expect("the snapshot has the histogram");
            assert!(read.buckets().eq(published.buckets()), "series {index} in step {step}");
            assert_eq!(read.sum(), published.sum(), "series {index} in step {step}");
        }
    }
    assert!(staged_snapshots > 800, "{staged_snapshots} snapshots left deferred histograms");
}

#[test]
fn a_partly_compressed_column_is_readable_and_accounted_for() {
    let fixture = Fixture::new();
    let size = |index: usize| fixture.metric("size", index).histogram().unwrap();
    let sizes: Vec<Histogram> = (0..3).map(size).collect();
    let mut store = Store::new(&[(1_000, 86_400_000)], 64 << 20);
    let mut partial_snapshots = 0;
    for step in 0..700u64 {
        for (index, histogram) in sizes.iter().enumerate() {
            for nth in 0..60 {
                histogram.record(1_000 + (step * 7_919 + nth * 104_729) % (50_000 + index as u64));
            }
        }
        fixture.append(&mut store);
        let is_partial = store.compression_states().contains(&true);
        partial_snapshots += u64::from(is_partial);
        if is_partial && partial_snapshots % 5 == 0 || step == 699 {
            let rows = Rows::of_all_tiers(&store, "", 0, i64::MAX);
            for series in store.iter().filter(|series| series.key.is_histogram()) {
                let reading =
                    SeriesData::read(&store, series, &rows).expect("the series is stored");
                let all = reading.histogram_increase(0, i64::MAX);
                // The history has all of the histogram's rows, and each row adds 60 values.
                assert_eq!(all.histogram(&series.key.definition).count(), 60 * (step + 1));
            }
        }
    }
    assert!(partial_snapshots > 8, "{partial_snapshots} snapshots left a partly compressed column");
    assert_eq!(store.compression_states().len(), 0, "all columns are compressed");
}

#[test]
fn appending_a_row_writes_only_to_the_series_that_changed() {
    let fixture = Fixture::new();
    let gauges: Vec<Gauge> =
        (0..100).map(|index| fixture.metric("level", index).gauge().unwrap()).collect();
    let _size = fixture.metric("size", 0).histogram().unwrap();
    let mut store = Store::new(&[(1_000, 300_000), (15_000, 3_600_000)], 64 << 20);
    // Returns the `at` label of each series that has been written to after the store's first row.
    let visited = |store: &Store| {
        let all = store.iter().filter(|series| store.tiers()[0].storage.end(series.id) != 1);
        let all = all.filter(|series| !series.key.definition.name.starts_with("tachometer_"));
        all.map(|series| series.key.label("at").unwrap().to_owned()).collect::<Vec<_>>()
    };
    for step in 0..100 {
        gauges[7].set(step.into());
        match step {
            40 => fixture.metric("level", 100).gauge().unwrap().set(1.0),
            60 => gauges[9].unregister(),
            _ => {}
        }
        fixture.append(&mut store);
    }
    assert_eq!(visited(&store), ["7", "9", "100"]);
}

#[test]
fn scalars_are_correct_after_the_block_of_their_staged_rows_is_dropped() {
    let fixture = Fixture::new();
    let gauges: Vec<Gauge> =
        (0..300).map(|index| fixture.metric("level", index).gauge().unwrap()).collect();
    let mut store = Store::new(&[(1_000, 86_400_000)], 64 << 20);
    for step in 0..240 {
        for gauge in &gauges {
            gauge.set(step.into());
        }
        fixture.append(&mut store);
    }
    // Lower the limit right after the block has closed.
    store.set_max_bytes(store.bytes() - 1);
    store.enforce_memory_limit();
    assert_eq!(store.retained_times(), None);
    store.set_max_bytes(64 << 20);
    for _ in 0..70 {
        fixture.append(&mut store);
    }
    let rows = Rows::of_all_tiers(&store, "", 0, i64::MAX);
    for series in store.iter().filter(|series| series.key.definition.name == "level") {
        let mut found = Vec::new();
        SeriesData::read(&store, series, &rows)
            .unwrap()
            .for_each_scalar(|_, value| found.push(value));
        // The gauges keep their last value in all 70 new rows.
        assert_eq!(found, [Some(239f64.to_bits()); 70]);
    }
}

/// A full or read-only disk delays opening the directory until the store already has rows.
#[test]
fn a_directory_that_is_opened_late_does_not_continue_the_previous_process() {
    let path = std::env::temp_dir().join(format!("tachometer-history-late-{}", std::process::id()));
    // Simulate two processes, which start a minute apart.
    for (start, increment) in [(0, 100), (60, 1)] {
        let fixture = Fixture::new();
        fixture.clock.advance(Duration::from_secs(start));
        let work = fixture.metric("work_total", 0).counter().unwrap();
        let owner = Arc::new(StoreOwner::new(Store::new(&[(1_000, 300_000)], 64 << 20)));
        let step = || {
            work.add(increment);
            fixture.append(owner.lock().store_mut());
        };
        step();
        let directory = Directory::open(&path).unwrap();
        let queue = Arc::new(Queue::new(1));
        let settings =
            LogSettings { path: path.clone(), disk_bytes: 64 << 20, registry_id: start, queue };
        let _log = LogThread::start(owner.clone(), settings, directory).unwrap();
        wait_until("the store has a log", || owner.lock().has_sink());
        for _ in 0..3 {
            step();
        }
    }
    let history = History::builder().directory(&path).open().unwrap();
    std::fs::remove_dir_all(&path).unwrap();
    // Each process logs three rows. The first is only a baseline, so two increments count.
    let window = history.window("work_total", &[], Duration::from_secs(300)).unwrap();
    assert_eq!(window.increase().unwrap(), 2 * 100 + 2);
}

#[test]
fn a_series_has_columns_only_while_a_tier_retains_a_change() {
    let fixture = Fixture::new();
    let level = fixture.metric("level", 0).gauge().unwrap();
    let size = fixture.metric("size", 0).histogram().unwrap();
    level.set(3.0);
    let mut store = Store::new(&[(1_000, 60_000), (2_000, 600_000)], 64 << 20);
    // Appends a snapshot for each second. Then returns the number of tiers in which `level` has
    // columns, and the same number for `size`.
    let mut run = |seconds: u64| {
        for _ in 0..seconds {
            fixture.append(&mut store);
        }
        ["level", "size"].map(|name| {
            let id = store.series().named(|other| other == name).next().unwrap().id;
            store.tiers().iter().filter_map(|tier| tier.storage.columns(id)).count()
        })
    };
    assert_eq!(run(1_200), [0, 0]);
    level.set(4.0);
    size.record(1);
    assert_eq!(run(4), [2, 2]);
    // The gauge loses its columns when a tier drops the change. The histogram keeps its columns.
    assert_eq!(run(600), [1, 2]);
    assert_eq!(run(1_200), [0, 2]);
}

/// At its memory limit, the store can drop a single block only if that block is closed. If loading
/// left a large block of a coarser tier open, that block would displace the rows of the finest
/// tier, which are loaded later.
#[test]
fn loading_closes_a_block_filled_by_the_final_pending_changes() {
    let path = std::env::temp_dir().join(format!("tachometer-history-full-{}", std::process::id()));
    let fixture = Fixture::new();
    let seconds = Duration::from_secs;
    let gauges: Vec<Gauge> =
        (0..2_200).map(|index| fixture.metric("noise", index).gauge().unwrap()).collect();
    let builder = History::builder().directory(&path);
    let builder = builder.tier(seconds(1), seconds(600)).tier(seconds(2), seconds(3_600));
    let history = builder.clone().start(&fixture.engine).unwrap();
    let mut random = test_support::random::Random::new(1);
    // When the loader has read the whole coarse tier, it still buffers the changes of the last
    // rows. Flushing these changes makes the block exceed 1 MiB, the size at which a block of at
    // least 60 rows can close early.
    for _ in 0..63 {
        for gauge in &gauges {
            gauge.set(f64::from_bits(random.next() >> 2));
        }
        fixture.clock.advance(seconds(2));
        fixture.engine.refresh();
        history.flush(seconds(60)).unwrap();
    }
    drop(history);
    let opened = builder.max_bytes(8 << 20).open().unwrap();
    std::fs::remove_dir_all(&path).unwrap();
    let store = opened.store();
    let coarse = &store.tiers()[1];
    assert!(coarse.rows >= 60);
    assert_eq!(coarse.oldest_block_end(), coarse.newest_time());
}

/// Rules that read the last five minutes of every series.
#[derive(Debug)]
struct ReadsAll;

impl Demand for ReadsAll {
    fn need(&self, _: &Definition, _: &Labels) -> Need {
        self.needs()[0]
    }

    fn needs(&self) -> Vec<Need> {
        vec![Need::new(Purpose::Rules, 300_000)]
    }

    fn selects_name(&self, _: &str) -> bool {
        true
    }
}

#[test]
#[ignore = "slow"]
fn a_coarse_tier_without_space_pauses_and_resumes_once_there_is_space() {
    let fixture = Fixture::new();
    let counter = |index: usize| fixture.metric("work_total", index).counter().unwrap();
    let counters: Vec<Counter> = (0..200).map(counter).collect();
    let mut store = Store::new(&[(1_000, 300_000), (5_000, 3_600_000)], 64 << 20);
    let _rules = store.priorities_mut().add(ReadsAll);
    let run = |store: &mut Store, seconds: u64| {
        for second in 0..seconds {
            for (counter, factor) in counters.iter().zip(1..) {
                counter.add(second * second * factor % 100_003);
            }
            fixture.append(store);
        }
    };
    run(&mut store, 720);
    // Leave less than the finest tier needs at its largest.
    store.set_max_bytes(store.bytes() - store.tiers()[1].heap_bytes());
    run(&mut store, 300);
    let (rows, truncations) = (store.tiers()[1].rows, store.stats().truncations);
    run(&mut store, 1_500);
    let written = store.tiers()[1].rows - rows;
    assert!(written < 150, "{written} of 300 rows were written, only to be dropped");
    assert!(store.stats().truncations > truncations, "the shortened retention is reported");

    store.set_max_bytes(64 << 20);
    let freed_at = store.timeline().last().unwrap();
    run(&mut store, 900);
    assert!(store.tiers()[1].oldest_time().unwrap() <= freed_at + 155_000);
}
