//! The slowest operations in the tiers of a history, and on disk.

use super::fixture::{START, TempDir, builder, seconds};
use std::time::Duration;
use tachometer::{
    Counter, Engine, EnumFamily, History, ManualClock, Registry, SlowOperation, StageTimer, Stages,
    Unit, labels,
};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::{manual_engine_with_clock, run_isolated};

labels! { enum Stage("stage") { Queue = "queue", Disk = "disk" } }

const MS: Duration = Duration::from_millis(1);

/// A simulated process that times one write per second.
struct Writer {
    engine: Engine,
    clock: ManualClock,
    writes: Stages<Stage>,
    /// The slowest operations of all snapshots, newest first.
    published: Vec<SlowOperation>,
}

impl Writer {
    fn at(unix_seconds: u64) -> Writer {
        let (registry, clock) = (Registry::new(), ManualClock::at(seconds(unix_seconds)));
        let scope = registry.scope([("group", "7")]).unwrap();
        let metric = |name| scope.metric(name, "Writes.").unit(Unit::Nanoseconds);
        let stages: EnumFamily<Counter, Stage> =
            metric("stage_seconds_total").enum_family().unwrap();
        let writes =
            Stages::with_timing(&metric("write_seconds").timing().unwrap(), &stages).unwrap();
        Writer {
            engine: manual_engine_with_clock(&registry, &clock),
            clock,
            writes,
            published: Vec::new(),
        }
    }

    /// Records a write that takes `id + 1` milliseconds, and takes a snapshot one second after its
    /// start.
    fn step(&mut self, id: u32) {
        let snapshot = self.clock.drive_timers(|| {
            let mut timer = StageTimer::start();
            for (stage, duration) in [(Stage::Queue, MS), (Stage::Disk, id * MS)] {
                self.clock.advance(duration);
                timer.end_stage(stage);
            }
            self.clock.advance(seconds(1) - self.writes.finish(timer, id.into()));
            self.engine.refresh()
        });
        self.published.splice(0..0, snapshot.slowest().iter().cloned());
    }
}

fn all_operations(history: &History) -> Vec<SlowOperation> {
    history.slowest(Duration::ZERO, Duration::MAX)
}

fn ids(operations: &[SlowOperation]) -> Vec<u64> {
    operations.iter().map(SlowOperation::id).collect()
}

#[test]
fn operations_are_read_back_by_another_process_and_after_a_restart() {
    run_isolated(|| {
        let (dir, mut writer) = (TempDir::new(), Writer::at(START));
        let history = builder(&dir.log()).start(&writer.engine).unwrap();
        for id in 0..12 {
            writer.step(id);
        }
        history.flush(WAIT_TIMEOUT).unwrap();
        assert_eq!(writer.published.len(), 12);
        assert_eq!(all_operations(&history), writer.published);
        let read_only = History::builder().directory(dir.log()).open().unwrap();
        assert_eq!(all_operations(&read_only), writer.published);
        // Operation `id` starts in second `id`. The first range just includes the end of operation
        // 3 and the start of operation 5. The second range is a millisecond shorter at each end.
        assert_eq!(
            ids(&read_only.slowest(seconds(START + 3) + 4 * MS, seconds(START + 5))),
            [5, 4, 3]
        );
        assert_eq!(
            ids(&read_only.slowest(seconds(START + 3) + 5 * MS, seconds(START + 5) - MS)),
            [4]
        );
        drop(history);

        // The clock of the next process is an hour behind, so all earlier times are shifted.
        let mut next = Writer::at(START - 3_600);
        let history = builder(&dir.log()).start(&next.engine).unwrap();
        history.loaded(WAIT_TIMEOUT).unwrap();
        next.step(12);
        let all = history.slowest(seconds(START - 3_620), seconds(START - 3_599));
        assert_eq!(ids(&all), Vec::from_iter((0..=12).rev()));
        assert_eq!(all[0], next.published[0]);
    });
}

#[test]
fn a_coarse_tier_keeps_the_slowest_of_each_step() {
    run_isolated(|| {
        let (dir, mut writer) = (TempDir::new(), Writer::at(START));
        let history = builder(&dir.log()).start(&writer.engine).unwrap();
        for id in 0..200 {
            writer.step(id);
        }
        history.flush(WAIT_TIMEOUT).unwrap();
        let read_only = History::builder().directory(dir.log()).open().unwrap();
        for history in [history, read_only] {
            // These five seconds are one step of the coarse tier, and the finest tier no longer has
            // them. A step keeps its four slowest operations.
            let step = history.slowest(seconds(START + 9), seconds(START + 14) - MS);
            assert_eq!(ids(&step), [13, 12, 11, 10]);
            assert_eq!(history.slowest(seconds(START + 190), Duration::MAX).len(), 10);
        }
    });
}

#[test]
fn a_small_history_keeps_the_latest_operations() {
    run_isolated(|| {
        let mut writer = Writer::at(START);
        let builder = History::builder().tier(seconds(1), seconds(3_600)).max_bytes(256 << 10);
        let history = builder.start(&writer.engine).unwrap();
        for id in 0..500 {
            writer.step(id);
        }
        let retained_operations = all_operations(&history);
        assert!((50..200).contains(&retained_operations.len()), "{}", retained_operations.len());
        assert_eq!(retained_operations, writer.published[..retained_operations.len()]);
    });
}
