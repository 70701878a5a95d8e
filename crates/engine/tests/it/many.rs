//! Values stay exact with many series, of which only some change between snapshots.
//!
//! A *cut* collects the updates of all threads for a snapshot, and reads only the series that are
//! marked as changed. A series' *slot* is its position in each thread's storage.

use std::sync::mpsc;
use std::time::Duration;
use tachometer::{Counter, Engine, FamilyOf, Gauge, Registry, Snapshot, UpDownCounter, group};
use tachometer_engine::columns::SnapshotExt as _;
use test_support::manual_engine;
use test_support::run_isolated;

/// The number of series that each test registers.
const SERIES: usize = 24_000;

/// A simple deterministic random number generator.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}

/// Returns the raw bits of each series of `name`, ordered by the index in its label `at`.
fn values(snapshot: &Snapshot, name: &str) -> Vec<u64> {
    let columns = snapshot.columns();
    let family =
        columns.layout.families.iter().find(|family| family.definition.name == name).unwrap();
    let series = family.series.iter().map(|series| {
        let index: usize = series.labels[0].1.parse().unwrap();
        (index, columns.scalars[series.value_index])
    });
    let mut series: Vec<_> = series.collect();
    series.sort_unstable();
    series.into_iter().map(|(_, value)| value).collect()
}

#[test]
#[ignore = "slow"]
fn many_series_are_exact_in_every_snapshot() {
    run_isolated(|| {
        let (registry, other_registry) = (Registry::new(), Registry::new());
        let metric =
            |index: usize| registry.metric("many_total", "Many.").label("at", index.to_string());
        let counters: Vec<Counter> =
            (0..SERIES).map(|index| metric(index).counter().unwrap()).collect();
        let (engine, other_engine) = (manual_engine(&registry), manual_engine(&other_registry));
        let mut expected = vec![0; SERIES];
        let (mut random, mut retained) = (Random(7), Vec::new());
        for round in 0..48 {
            // The number of updates in this round, recorded in two halves. The runs of zeros are
            // long enough for the engine to treat the threads as idle.
            let changes = [1, 100, 0, 3_000, 0, 0, SERIES, 0, 0, 0, 0, 10][round % 12];
            for half in 0..2 {
                let changed: Vec<usize> =
                    (0..changes.div_ceil(2)).map(|_| random.below(SERIES)).collect();
                for index in changed.iter() {
                    expected[*index] += half + 1;
                }
                let record = || changed.iter().for_each(|index| counters[*index].add(half + 1));
                match round % 5 {
                    0 => record(),
                    _ => std::thread::scope(|scope| drop(scope.spawn(record).join())),
                }
            }
            // The list of changed series is kept for 8 cuts. Let the other engine sometimes take
            // more cuts than that.
            for _ in 0..random.below(12) {
                drop(other_engine.refresh());
            }
            let now = engine.refresh();
            assert!(now.is_complete());
            assert!(values(&now, "many_total") == expected, "round {round}");
            // The engine must not reuse the memory of a snapshot that is still held.
            retained.push((now, expected.clone()));
            retained.truncate(random.below(4));
            for (snapshot_then, expected) in &retained {
                assert!(
                    values(snapshot_then, "many_total") == *expected,
                    "kept until round {round}"
                );
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn updates_missed_by_an_incomplete_cut_are_in_the_next() {
    run_isolated(|| {
        let registry = Registry::new();
        let metric =
            |index: usize| registry.metric("level", "Many.").label("at", index.to_string());
        let levels: Vec<UpDownCounter> =
            (0..SERIES).map(|index| metric(index).up_down_counter().unwrap()).collect();
        let limit = Duration::from_millis(1);
        let engine = Engine::builder().registry(&registry).own_metrics(false).cut_timeout(limit);
        let engine = engine.interval(Duration::from_secs(3_600)).start().unwrap();
        let (start_sender, start_receiver) = mpsc::sync_channel::<usize>(0);
        let (done_sender, done) = mpsc::sync_channel(0);
        std::thread::scope(|scope| {
            let levels = &levels;
            scope.spawn(move || {
                for index in start_receiver {
                    let open = group();
                    open.add_signed(&levels[index], 5);
                    done_sender.send(()).unwrap();
                    std::thread::sleep(Duration::from_millis(5));
                    open.add_signed(&levels[SERIES - 1 - index], -5);
                    drop(open);
                    done_sender.send(()).unwrap();
                }
            });
            let mut expected = vec![0; SERIES];
            for round in 0..20 {
                // Spread the rounds over the lower half of the series.
                let index = round * 590;
                start_sender.send(index).unwrap();
                done.recv().unwrap();
                // The thread keeps its group open for 5 ms, so these cuts may time out.
                for _ in 0..round % 4 {
                    drop(engine.refresh());
                }
                done.recv().unwrap();
                (expected[index], expected[SERIES - 1 - index]) = (5, 5_u64.wrapping_neg());
                let now = engine.refresh();
                assert!(now.is_complete());
                assert!(values(&now, "level") == expected, "round {round}");
            }
            drop(start_sender);
        });
    });
}

#[test]
fn series_in_high_slots_expire_and_restart_from_zero() {
    run_isolated(|| {
        let registry = Registry::new();
        // These gauges take the low slots, so that the series of `late` get high ones.
        let first: Vec<Gauge> = (0..SERIES)
            .map(|index| {
                registry.metric("first", "Early.").label("at", index.to_string()).gauge().unwrap()
            })
            .collect();
        let late: FamilyOf<Counter, [String; 1]> =
            registry.metric("late_total", "Late.").keys(["at"]).family_of().unwrap();
        let engine = manual_engine(&registry);
        for (round, gauge) in first.iter().enumerate().take(6) {
            let member = late.member(["7"]);
            gauge.set(round as f64);
            for nth in 1..=5 {
                member.add(2);
                late.at(["7"]).inc();
                assert_eq!(values(&engine.refresh(), "late_total"), [3 * nth], "round {round}");
            }
            drop(member);
            for _ in 0..4 {
                drop(engine.refresh());
            }
            let now = engine.refresh();
            assert!(now.columns().layout.families.iter().all(|f| f.definition.name == "first"));
            assert_eq!(f64::from_bits(values(&now, "first")[round]), round as f64);
        }
    });
}
