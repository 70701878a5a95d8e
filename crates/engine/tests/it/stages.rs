//! Operations with stages, and the slowest of them in each snapshot.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;
use tachometer::limits::SLOWEST_OPERATIONS;
use tachometer::{
    Clock as _, Counter, Engine, EnumFamily, FamilyOf, Gauge, Histogram, LabelEnum, ManualClock,
    Metric, Registry, SlowOperation, Snapshot, StageTimer, Stages, Stamp, Timing, Unit, labels,
};
use test_support::counting::allocations;
use test_support::{manual_engine, run_isolated};

labels! {
    enum Stage("stage") { Queue = "queue", Disk = "disk", Reply = "reply" }
    enum SingleStage("stage") { Only = "only" }
    enum NineStages("stage") {
        A = "a", B = "b", C = "c", D = "d", E = "e", F = "f", G = "g", H = "h", I = "i"
    }
}

const MS: Duration = Duration::from_millis(1);

/// Registers the total duration as `write_seconds`, and the stage durations as the family `name`.
fn register<M: Metric, S: LabelEnum>(scope: &Registry, name: &str) -> Result<Stages<S>, String> {
    let metric = |name| scope.metric(name, "Writes.").unit(Unit::Nanoseconds);
    let stages: EnumFamily<M, S> = metric(name).enum_family().unwrap();
    let total = metric("write_seconds").timing().unwrap();
    Stages::with_timing(&total, &stages).map_err(|error| error.to_string())
}

fn register_histograms(scope: &Registry) -> Stages<Stage> {
    register::<Histogram, _>(scope, "stage_seconds").unwrap()
}

/// Finishes an operation whose first two stages each take `ticks` clock ticks.
fn finish(writes: &Stages<Stage>, id: u64, ticks: u64) -> Duration {
    let stamp_after = |stages: u64| Stamp::from_bits(1 + stages * ticks);
    let mut timer = StageTimer::start_at(stamp_after(0));
    timer.end_stage_at(Stage::Queue, stamp_after(1));
    timer.end_stage_at(Stage::Disk, stamp_after(2));
    writes.finish(timer, id)
}

/// Returns the IDs of the snapshot's slowest operations, slowest first.
fn ids(snapshot: &Snapshot) -> Vec<u64> {
    snapshot.slowest().iter().map(SlowOperation::id).collect()
}

#[test]
fn an_operation_has_its_id_labels_start_and_stages() {
    run_isolated(|| {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
        let builder = Engine::builder().registry(&registry).manual(&clock).label("node", "a");
        let engine = builder.start().unwrap();
        let scope = |group| registry.scope([("group", group)]).unwrap();
        let [_idle, writes] = ["1", "2"]
            .map(|group| register::<Counter, Stage>(&scope(group), "stage_seconds_total").unwrap());
        let start = clock.now().unix;
        let mut timer = clock.drive_timers(StageTimer::start);
        for (stage, millis) in [(Stage::Disk, 5), (Stage::Queue, 2), (Stage::Disk, 1)] {
            clock.advance(millis * MS);
            let end = || clock.drive_timers(|| timer.end_stage(stage));
            thread::scope(|threads| drop(threads.spawn(end)));
        }
        // This time is before the end of the previous stage, so the call is ignored.
        timer.end_stage_at(Stage::Reply, Stamp::from_bits(0));
        clock.advance(100 * MS);
        assert_eq!(writes.finish(timer, 77), 8 * MS);

        let snapshot = clock.drive_timers(|| engine.refresh());
        let [write] = snapshot.slowest() else { panic!("{:?}", snapshot.slowest()) };
        assert_eq!((write.metric(), write.id()), ("write_seconds", 77));
        assert_eq!((write.start(), write.duration()), (start, 8 * MS));
        assert_eq!(Vec::from_iter(write.labels()), [("group", "2"), ("node", "a")]);
        let stages = [("queue", 2 * MS), ("disk", 6 * MS), ("reply", Duration::ZERO)];
        assert_eq!(Vec::from_iter(write.stages()), stages);
        let disk = snapshot.counter_with("stage_seconds_total", &[("stage", "disk")]);
        assert_eq!(disk, Ok(6_000_000));
        assert_eq!(snapshot.histogram("write_seconds").unwrap().sum(), 8_000_000);
        let only_group = |group: &str| {
            snapshot.filtered(|_, labels| labels.iter().any(|label| label.1 == group))
        };
        assert_eq!((ids(&only_group("1")), ids(&only_group("2"))), (vec![], vec![77]));
        assert!(engine.refresh().slowest().is_empty());
    });
}

#[test]
fn each_snapshot_has_the_slowest_of_its_interval_without_allocating() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let groups =
        ["1", "2"].map(|id| register_histograms(&registry.scope([("group", id)]).unwrap()));
    finish(&groups[0], 0, 0);
    // Each interval has faster operations than the previous one. An operation's duration grows with
    // its ID, and multiplying by 7 shuffles the IDs from 1 to `limit`.
    for limit in [1_000, 100, 10] {
        let record = || {
            for id in (0..limit).map(|step| step * 7 % limit + 1) {
                finish(&groups[id as usize % 2], id, id * 1_000);
            }
        };
        assert_eq!(allocations(record), 0);
        let expected = Vec::from_iter((1..=limit).rev().take(SLOWEST_OPERATIONS));
        assert_eq!(ids(&engine.refresh()), expected);
    }
}

#[test]
fn the_last_operations_of_a_removed_scope_are_kept() {
    let registry = Registry::new();
    let (engine, scope) = (manual_engine(&registry), registry.scope([("group", "1")]).unwrap());
    finish(&register_histograms(&scope), 1, 1_000);
    scope.unregister();
    assert_eq!(ids(&engine.refresh()), [1]);
    // The metric's list of slowest operations is gone, so it can be registered with other stages.
    let scope = registry.scope([("group", "2")]).unwrap();
    register::<Histogram, SingleStage>(&scope, "other_seconds").unwrap();
}

#[test]
fn an_unregistered_series_displaces_no_operations() {
    let registry = Registry::new();
    let scopes = ["1", "2"].map(|group| registry.scope([("group", group)]).unwrap());
    let (engine, [removed, live]) =
        (manual_engine(&registry), scopes.each_ref().map(register_histograms));
    scopes[0].unregister();
    for _ in 0..SLOWEST_OPERATIONS {
        _ = finish(&removed, 1, 9_000);
    }
    finish(&live, 2, 1_000);
    assert_eq!(ids(&engine.refresh()), [2]);
}

#[test]
fn stages_can_be_built_from_static_handles() {
    static TOTAL: Timing = Timing::new("total_seconds", "Total.");
    static STAGES: EnumFamily<Histogram, Stage> =
        EnumFamily::new("stage_seconds", "Stages.").unit(Unit::Nanoseconds);
    run_isolated(|| {
        finish(&Stages::with_timing(&TOTAL, &STAGES).unwrap(), 9, 1_000);
        assert_eq!(ids(&manual_engine(Registry::global()).refresh()), [9]);
    });
}

#[test]
fn the_total_can_be_a_series_of_a_static_family() {
    static TOTAL: FamilyOf<Timing, SingleStage> = FamilyOf::new("total_seconds", "Total.");
    static STAGES: EnumFamily<Histogram, Stage> =
        EnumFamily::new("stage_seconds", "Stages.").unit(Unit::Nanoseconds);
    run_isolated(|| {
        let total = TOTAL.handle(SingleStage::Only);
        total.register().unwrap();
        finish(&Stages::with_timing(&total, &STAGES).unwrap(), 9, 1_000);
        let now = manual_engine(Registry::global()).refresh();
        assert_eq!((now.slowest()[0].metric(), ids(&now)), ("total_seconds", vec![9]));
        assert_eq!(now.select("total_seconds", &[]).count(), 1);
    });
}

#[test]
fn unsuitable_metrics_are_rejected() {
    let registry = Registry::new();
    let _writes = register_histograms(&registry);
    let total = registry.metric("write_seconds", "Writes.").timing().unwrap();
    let untimed: EnumFamily<Histogram, Stage> =
        registry.metric("size", "Sizes.").enum_family().unwrap();
    for (error, expected) in [
        (register::<Histogram, SingleStage>(&registry, "a_seconds").unwrap_err(), "already has"),
        (register::<Histogram, NineStages>(&registry, "b_seconds").unwrap_err(), "the limit is 8"),
        (register::<Gauge, Stage>(&registry, "c_seconds").unwrap_err(), "histograms or counters"),
        (Stages::with_timing(&total, &untimed).unwrap_err().to_string(), "Unit::Nanoseconds"),
    ] {
        assert!(error.contains(expected), "{error}");
    }
}

/// Durations keep rising, so nearly every operation competes for a place among the slowest.
#[test]
fn concurrent_operations_are_not_torn_and_their_stages_add_up() {
    // The engines of other tests would recalibrate the clock. That changes the duration of a tick,
    // and so the order of the operations.
    run_isolated(check_concurrent_operations);
}

fn check_concurrent_operations() {
    const THREADS: u64 = 4;
    const OPERATIONS_PER_THREAD: u64 = 20_000;
    let registry = Registry::new();
    let (engine, writes) = (manual_engine(&registry), register_histograms(&registry));
    let mut reported_ids = BTreeSet::new();
    let mut check = |snapshot: &Snapshot| {
        let sum = |name| snapshot.histogram(name).unwrap().sum();
        assert_eq!(sum("write_seconds"), sum("stage_seconds"));
        assert!(snapshot.slowest().len() <= SLOWEST_OPERATIONS);
        for write in snapshot.slowest() {
            let nanos =
                Vec::from_iter(write.stages().map(|(_, stage_time)| stage_time.as_nanos() as u64));
            let expected = Stamp::from_bits(write.id() * 1_000).ns_since(Stamp::from_bits(0));
            assert_eq!(nanos, [expected, expected, 0], "{write:?}");
            assert!(reported_ids.insert(write.id()), "{write:?} appears twice");
        }
    };
    thread::scope(|threads| {
        let writes = &writes;
        let work = |first: u64| {
            let ids = (0..OPERATIONS_PER_THREAD).map(move |step| first + step * THREADS);
            threads.spawn(move || ids.for_each(|id| _ = finish(writes, id, id * 1_000)))
        };
        let workers = Vec::from_iter((1..=THREADS).map(work));
        while !workers.iter().all(|worker| worker.is_finished()) {
            check(&engine.refresh());
        }
    });
    check(&engine.refresh());
    let slowest = reported_ids.iter().rev().take(SLOWEST_OPERATIONS).copied();
    assert!(slowest.eq((1..=THREADS * OPERATIONS_PER_THREAD).rev().take(SLOWEST_OPERATIONS)));
}
