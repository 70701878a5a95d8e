//! Snapshots stay causal when a message is sent or received inside a group. Here the messages are
//! jobs, so a snapshot must never show a job as finished unless it also shows the job as started.
//!
//! A *cut* is the step of taking a snapshot that waits for open groups and reads the values.

use crate::support::{OpenGroup, Step, check_while_busy, snapshot_during};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use tachometer::{Counter, Engine, Group, Histogram, Registry, Snapshot, UpDownCounter, group};
use test_support::loopback::NEVER;
use test_support::{manual_engine, run_isolated};

static STARTED: Counter = Counter::new("started_total", "Started.");
static FINISHED: Counter = Counter::new("finished_total", "Finished.");
static QUEUED: UpDownCounter = UpDownCounter::new("queued", "Waiting.");
static SIZES: Histogram = Histogram::new("sizes", "The sizes of finished jobs.");

fn register() -> &'static Registry {
    [STARTED.register(), FINISHED.register(), QUEUED.register(), SIZES.register()]
        .into_iter()
        .for_each(Result::unwrap);
    Registry::global()
}

fn start() {
    STARTED.inc();
    QUEUED.inc();
}

fn start_in(group: &Group) {
    group.add(&STARTED, 1);
    group.add_signed(&QUEUED, 1);
}

fn finish() {
    QUEUED.dec();
    SIZES.record(7);
    FINISHED.inc();
}

fn finish_in(group: &Group) {
    group.add_signed(&QUEUED, -1);
    group.record(&SIZES, 7);
    group.add(&FINISHED, 1);
}

/// The ways to finish a job while a group is open: through that group, through the handles, or
/// through a nested group.
const FINISHERS: [fn(&Group); 3] = [finish_in, |_| finish(), |_| finish_in(&group())];

/// Checks that no job has finished without having started, and returns the number of finished ones.
fn check(now: &Snapshot) -> u64 {
    let started = now.counter("started_total").unwrap();
    let finished = now.counter("finished_total").unwrap();
    assert!(now.is_complete());
    assert!(finished <= started, "started {started}, finished {finished}");
    assert!(now.up_down_counter("queued").unwrap() >= 0);
    assert!((finished..=started).contains(&now.histogram("sizes").unwrap().count()));
    finished
}

/// Like [`check`], and also checks that the snapshot has all or none of the updates that finish a
/// job.
fn check_no_partial_job(now: &Snapshot) {
    assert_eq!(check(now), now.histogram("sizes").unwrap().count());
}

#[test]
fn a_job_received_in_a_group_opened_before_the_cut_stays_causal() {
    run_isolated(|| {
        let engine = manual_engine(register());
        for (finisher, jobs) in FINISHERS.into_iter().cycle().zip(1..=6) {
            let worker = OpenGroup::new(|_| (), finisher);
            check_no_partial_job(&snapshot_during(&engine, || {
                start();
                worker.close();
            }));
            assert_eq!(check(&engine.refresh()), jobs);
        }
    });
}

#[test]
fn a_job_received_in_a_group_opened_during_the_cut_stays_causal() {
    run_isolated(|| {
        let engine = manual_engine(register());
        for (finisher, jobs) in FINISHERS.into_iter().cycle().zip(1..=6) {
            let earlier = OpenGroup::empty();
            check_no_partial_job(&snapshot_during(&engine, || {
                let worker = OpenGroup::new(|_| (), finisher);
                earlier.close();
                start();
                worker.close();
            }));
            assert_eq!(check(&engine.refresh()), jobs);
        }
    });
}

#[test]
fn a_job_sent_in_a_group_opened_before_the_cut_stays_causal() {
    run_isolated(|| {
        let engine = manual_engine(register());
        let client = OpenGroup::new(start_in, |_| ());
        finish();
        let now = snapshot_during(&engine, || client.close());
        assert_eq!((now.deferred_groups(), check(&now)), (0, 1));
    });
}

#[test]
fn a_job_sent_in_a_group_opened_during_the_cut_stays_causal() {
    run_isolated(|| {
        let engine = manual_engine(register());
        for jobs in 1..=6 {
            let earlier = OpenGroup::empty();
            let now = snapshot_during(&engine, || {
                let client = OpenGroup::new(start_in, |_| ());
                finish();
                earlier.close();
                client.close();
            });
            assert_eq!((now.deferred_groups(), check(&now)), (0, jobs));
        }
    });
}

/// A queue of jobs that never blocks.
#[derive(Default)]
struct Queue(AtomicU64);

impl Queue {
    fn send(&self) {
        self.0.fetch_add(1, Ordering::Release);
    }

    fn is_empty(&self) -> bool {
        self.0.load(Ordering::Relaxed) == 0
    }

    /// Takes a job. Returns `false` if there is none.
    fn receive(&self) -> bool {
        self.0
            .fetch_update(Ordering::Acquire, Ordering::Relaxed, |jobs| jobs.checked_sub(1))
            .is_ok()
    }
}

/// Passes jobs from `client` to two workers that receive them inside groups. The queue stays short,
/// so that a snapshot with even one finished job too many fails the check. Only snapshots for which
/// `should_check` returns `true` are checked.
fn check_busy_workers(client: fn(&Queue), should_check: fn(&Snapshot) -> bool) {
    let engine = Engine::builder().registry(register()).interval(NEVER).start().unwrap();
    let queue = Queue::default();
    let client: Step = &|_| if queue.is_empty() { client(&queue) } else { thread::yield_now() };
    let worker: Step = &|number| {
        let group = group();
        if queue.receive() {
            FINISHERS[number as usize % 3](&group);
        }
        drop(group);
        if number % 64 == 0 {
            thread::yield_now();
        }
    };
    let mut finished = 0;
    check_while_busy(&engine, &[client, worker, worker], 40, |now| {
        should_check(now) && {
            check_no_partial_job(now);
            // Count the snapshot as checked only if more jobs have finished since the last one.
            std::mem::replace(&mut finished, check(now)) < finished
        }
    });
    let last = engine.stop();
    assert_eq!(check(&last) + queue.0.into_inner(), last.counter("started_total").unwrap());
}

#[test]
fn busy_workers_that_receive_in_groups_stay_causal() {
    let client = |queue: &Queue| {
        start();
        queue.send();
    };
    run_isolated(|| check_busy_workers(client, |_| true));
}

#[test]
fn a_busy_client_that_sends_in_groups_stays_causal() {
    let client = |queue: &Queue| {
        let group = group();
        start_in(&group);
        queue.send();
    };
    run_isolated(|| check_busy_workers(client, |now| now.deferred_groups() == 0));
}
