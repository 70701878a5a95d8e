use super::*;
use crate::replica::Replica;
use crate::replica::operations::READY;
use crate::time::now;
use std::cell::RefCell;
use std::sync::Arc;
use tachometer_engine::{Engine, ManualClock, Registry};

/// A leader on a manual clock.
struct Leader {
    _replica: Replica<u64>,
    timeline: Arc<Timeline>,
    log: RefCell<LogWriter>,
    applied: RefCell<u64>,
    clock: ManualClock,
    engine: Engine,
    /// The commit latency of each entry, in milliseconds.
    latencies: RefCell<Vec<u64>>,
}

fn with_leader(test: fn(&Leader)) {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let replica = Replica::register(&registry, READY, false).unwrap();
    let (timeline, log, latencies) =
        (replica.timeline.clone(), RefCell::default(), RefCell::default());
    timeline.prepare_to_lead();
    timeline.expect_clients();
    let leader = Leader {
        _replica: replica,
        timeline,
        log,
        applied: RefCell::new(0),
        clock: clock.clone(),
        engine,
        latencies,
    };
    clock.drive_timers(|| test(&leader));
}

impl Leader {
    fn wait(&self, millis: u64) -> Moment {
        self.clock.advance(Duration::from_millis(millis));
        self.timeline.moment(now())
    }

    fn append(&self, indexes: Range<u64>, millis: u64) {
        self.timeline.log.start(now());
        let appended = self.wait(0);
        self.wait(millis);
        self.timeline.log.stop(now);
        self.log.borrow_mut().on_appended(&self.timeline, indexes, appended.at, appended);
    }

    fn commit(&self, index: u64) -> Option<u64> {
        let record = |ns: u64, entries| {
            self.latencies.borrow_mut().extend((0..entries).map(|_| ns / 1_000_000));
        };
        let wait = self.log.borrow_mut().on_committed(&self.timeline, index, now(), record)?;
        Some(wait.duration_ns / 1_000_000)
    }

    fn apply(&self, index: u64, millis: u64) {
        self.timeline.machine.start(now());
        self.wait(millis);
        self.timeline.machine.stop(now);
        self.timeline.on_applied(self.applied.replace(index) + 1..index + 1, now());
    }

    /// Ends a write, and returns its ID and the milliseconds of its stages, if it is listed.
    fn end(&self, proposed: Moment, index: Option<u64>) -> Option<(u64, Vec<u128>)> {
        let timeline = &self.timeline;
        match index {
            Some(index) => timeline
                .recorder
                .list(&timeline.time_write(index, Some(proposed), proposed.at, now()), index),
            None => timeline.list_failure(Some(proposed), proposed.at, now()),
        }
        let snapshot = self.engine.refresh();
        let write = snapshot.slowest().first()?;
        Some((write.id(), write.stages().map(|(_, time)| time.as_millis()).collect()))
    }

    fn dropped(&self) -> u64 {
        self.engine.refresh().counter("raft_dropped_timings_total").unwrap()
    }
}

#[test]
fn a_commit_that_waits_for_the_next_append_waits_for_the_log() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            let first = leader.wait(0);
            leader.wait(1);
            leader.append(10..12, 2);
            let second = leader.wait(4);
            leader.append(12..13, 300);
            assert_eq!(leader.commit(10), None, "the wait of 4 ms is too short");
            leader.apply(10, 8);
            assert_eq!(leader.commit(12), Some(8));
            leader.apply(12, 16);
            leader.wait(32);
            assert_eq!(leader.end(first, Some(10)), Some((10, vec![1, 302, 4, 8, 48])));
            assert_eq!(leader.end(first, Some(11)), Some((11, vec![1, 302, 12, 16, 32])));
            assert_eq!(leader.end(second, Some(12)), Some((12, vec![0, 300, 8, 16, 32])));
            assert_eq!(*leader.latencies.borrow(), [306, 314, 308]);
        });
    });
}

#[test]
fn a_failed_write_is_listed_with_the_stage_that_it_reached() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            assert_eq!(leader.end(leader.wait(0), None), None, "a refusal is not slow");
            leader.append(1..2, 0);
            leader.commit(1);
            leader.apply(1, 0);
            let proposed = leader.wait(1);
            leader.timeline.log.start(now());
            leader.wait(50);
            assert_eq!(leader.end(proposed, None), Some((0, vec![0, 50, 0, 0, 0])));
            leader.append(2..3, 0);
            leader.wait(200);
            assert_eq!(leader.end(proposed, None), Some((0, vec![0, 50, 200, 0, 0])));
            leader.commit(2);
            leader.wait(400);
            assert_eq!(leader.end(proposed, None), Some((0, vec![0, 50, 200, 400, 0])));
            leader.apply(2, 0);
            leader.wait(1);
            assert_eq!(
                leader.end(proposed, None),
                Some((0, vec![601, 50, 0, 0, 0])),
                "still queued"
            );
        });
    });
}

#[test]
fn a_backlog_of_commits_is_exact_up_to_the_limit_and_every_entry_is_counted() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            let proposals = Vec::from_iter((1..=5_000).map(|index| {
                let proposed = leader.wait(1);
                leader.append(index..index + 1, 0);
                proposed
            }));
            assert_eq!(leader.dropped(), 5_000 - 4_096);
            leader.wait(1);
            leader.commit(500);
            leader.append(5_001..5_002, 0);
            leader.commit(5_001);
            leader.apply(5_001, 2);
            assert_eq!(leader.end(proposals[0], Some(1)), Some((1, vec![0, 0, 5_000, 2, 0])));
            assert_eq!(
                leader.end(proposals[4_899], Some(4_900)),
                Some((4_900, vec![0, 0, 101, 2, 0]))
            );
            let latencies = leader.latencies.borrow();
            assert_eq!(latencies[..4_096], Vec::from_iter((905..=5_000).rev()));
            assert_eq!((latencies.len(), latencies[4_999]), (5_001, 905));
        });
    });
}

#[test]
fn a_backlog_of_applies_is_charged_to_the_state_machine() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            let replicate = |index| {
                let proposed = leader.wait(0);
                leader.append(index..index + 1, 1);
                leader.commit(index);
                proposed
            };
            replicate(1);
            leader.apply(1, 0);
            leader.timeline.machine.start(now());
            let proposals = Vec::from_iter((2..=5_001).map(replicate));
            leader.apply(5_001, 0);
            assert_eq!(leader.dropped(), 5_000 - 4_096);
            // More batches are committed before the clients of the first ones run.
            for index in 5_002..9_000 {
                leader.append(index..index + 1, 0);
                leader.commit(index);
            }
            assert_eq!(leader.end(proposals[0], Some(2)), Some((2, vec![0, 1, 0, 4_999, 0])));
            assert_eq!(
                leader.end(proposals[4_900], Some(4_902)),
                Some((4_902, vec![0, 0, 0, 100, 0]))
            );
        });
    });
}

#[test]
fn entries_of_an_earlier_leadership_are_not_timed() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            leader.append(1..4, 1);
            leader.log.borrow_mut().forget_from(0);
            assert_eq!(leader.commit(2), None);
            leader.wait(100);
            leader.append(4..5, 7);
            leader.commit(4);
            assert_eq!(*leader.latencies.borrow(), [7]);
        });
    });
}

#[test]
fn racing_threads_leave_all_stages_of_the_slowest_write() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            let recorder = &leader.timeline.recorder;
            let at = |at| Moment { at: Instant(at), ..Moment::default() };
            for round in 1..=200 {
                // Each thread's writes spend all their time in another stage, and get slower.
                let record = |stage: usize| {
                    for ticks in (0..500).map(|step| 4 * step + (stage as u64 + round) % 4 + 1) {
                        let end = |index| at(if stage <= index { ticks } else { 0 });
                        let [appended, committed, applied, ended] = [0, 1, 2, 3].map(end);
                        let proposed = at(0);
                        let write = Write {
                            proposed,
                            appended,
                            durable: appended,
                            committed,
                            applied,
                            ended,
                        };
                        recorder.list(&Timing::of(&write), 1);
                    }
                };
                std::thread::scope(|scope| {
                    (0..4).for_each(|stage| drop(scope.spawn(move || record(stage))))
                });
                leader.timeline.publish_slowest();
            }
            // Each thread had the slowest write, of 2,000 ticks, in a quarter of the rounds.
            let snapshot = leader.engine.refresh();
            let totals = ["waiting", "replication", "apply", "response"].map(|stage| {
                snapshot.counter_with("raft_slowest_write_stage_seconds_total", &[("stage", stage)])
            });
            assert_eq!(totals.map(Result::unwrap), [50 * 2_000; 4]);
        });
    });
}

#[test]
fn a_batch_that_was_given_up_on_is_not_a_write_and_a_shorter_log_is_timed() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            let write = |index, millis| {
                leader.append(index..index + 1, millis);
                leader.commit(index);
                let parts = leader.timeline.on_applied(index..index + 1, now()).unwrap();
                Vec::from_iter(parts.map(|(indexes, timing)| (indexes.start, timing.total())))
            };
            assert_eq!(write(100, 1), [(100, 1_000_000)]);
            leader.append(101..102, 2);
            leader.commit(101);
            leader.log.borrow_mut().forget_from(0);
            leader.wait(3_600_000);
            assert_eq!(write(102, 4), [(102, 4_000_000)]);
            // The node restarts with an empty log.
            leader.log.borrow_mut().forget_from(0);
            assert_eq!(write(1, 8), [(1, 8_000_000)]);
        });
    });
}

#[test]
fn a_write_that_fails_during_its_own_flush_waited_for_the_log() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            let proposed = leader.wait(0);
            leader
                .timeline
                .on_flush_started(leader.log.borrow().next_append(&leader.timeline).unwrap());
            leader.append(1..2, 0);
            leader.wait(500);
            assert_eq!(leader.end(proposed, None), Some((0, vec![0, 500, 0, 0, 0])));
        });
    });
}

#[test]
fn a_late_client_is_not_charged_to_the_state_machine() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            let proposed = leader.wait(0);
            (1..=200).for_each(|index| leader.append(index..index + 1, 0));
            leader.commit(200);
            leader.apply(1, 7);
            for index in 2..=200 {
                leader.wait(1);
                leader.apply(index, 0);
            }
            assert_eq!(leader.end(proposed, Some(1)), Some((1, vec![0, 0, 0, 7, 199])));
            assert_eq!(leader.dropped(), 1);
        });
    });
}

#[test]
fn the_rings_grow_for_a_client_that_came_too_late() {
    test_support::run_isolated(|| {
        with_leader(|leader| {
            let dropped = [1, 101].map(|first| {
                let proposed = leader.wait(0);
                for index in first..first + 100 {
                    leader.append(index..index + 1, 0);
                    leader.commit(index);
                    leader.apply(index, 0);
                }
                leader.end(proposed, Some(first));
                leader.dropped()
            });
            assert_eq!(dropped, [1, 1]);
        });
    });
}
