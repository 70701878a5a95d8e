//! Stress tests of the claims that the probe's own protocols make, on real threads.

use super::activity::Slot;
use super::arrivals::Arrivals;
use super::sync::{Mutex, Published};
use super::tally::{Least, Tally};
use crate::time::{Instant, STALL_LIMIT};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;
use tachometer_adapters::probes::Open;
use tachometer_engine::{ManualClock, Registry};

pub const ROUNDS: u64 = 300_000;

/// Calls `check` while three threads call `write` once for each number below [`ROUNDS`], and once
/// more after that.
pub fn race(write: impl Fn(u64) + Sync, mut check: impl FnMut()) {
    std::thread::scope(|scope| {
        let write = &write;
        let threads =
            [0, 1, 2].map(|first| scope.spawn(move || (first..ROUNDS).step_by(3).for_each(write)));
        while !threads.iter().all(|thread| thread.is_finished()) {
            check();
        }
    });
    check();
}

#[test]
fn a_tally_is_taken_once_and_after_its_cause() {
    let (cause, effect, mut taken) = (Tally::default(), Tally::default(), 0);
    race(
        |_| [&cause, &effect].iter().for_each(|it| it.add(1)),
        || {
            taken += effect.take();
            assert!(taken <= cause.peek());
        },
    );
    assert_eq!(taken, ROUNDS);
}

#[test]
fn few_arrivals_are_exact_and_many_are_close() {
    let (few, mut groups) = (Arrivals::default(), Vec::new());
    (0..2_000).for_each(|_| few.add_one());
    assert_eq!([few.take(), few.take()], [2_000, 0]);
    // Each thread serves the groups in turn.
    groups.resize_with(4, Arrivals::default);
    race(|_| groups.iter().for_each(Arrivals::add_one), std::thread::yield_now);
    for count in groups.iter().map(Arrivals::take) {
        assert!(count.abs_diff(ROUNDS) < ROUNDS / 10, "{count}");
    }
}

#[test]
fn no_lower_value_is_lost() {
    let (least, offered, mut lowest) = (Least::default(), Published::default(), ROUNDS);
    let offer = |round| {
        least.offer(ROUNDS - round);
        offered.set(round);
    };
    race(offer, || {
        let bound = ROUNDS - offered.get();
        lowest = lowest.min(least.take().unwrap_or(ROUNDS));
        assert!(lowest <= bound);
    });
    assert_eq!((lowest, least.take()), (1, None));
}

#[test]
fn a_slot_has_one_holder() {
    let (slot, was_held) = (Slot::default(), AtomicBool::new(false));
    let flush = |round| {
        if slot.claim(Instant(round)) {
            was_held.store(true, SeqCst);
            assert_eq!(slot.read().0, 1);
            slot.free();
        }
    };
    race(flush, std::thread::yield_now);
    assert_eq!((was_held.into_inner(), slot.read().0), (true, 0));
}

#[test]
fn exactly_the_requests_that_hang_become_overdue() {
    test_support::run_isolated(|| {
        let (open, hung, clock) =
            (Open::new(()), Mutex::new(Vec::new()), ManualClock::at(Duration::ZERO));
        let serve = |round: u64| {
            let request = open.start();
            if round.is_multiple_of(1_000) {
                hung.lock().push(request);
            }
        };
        // The first registration lets threads take the fast path.
        let _counter = Registry::new().counter("requests_total", "Requests.").unwrap();
        // Its snapshots free the cohorts that have ended.
        let engine = test_support::manual_engine(&Registry::new());
        clock.drive_timers(|| {
            race(serve, || {
                assert_eq!(open.overdue(STALL_LIMIT).count, 0);
                engine.refresh();
            });
            clock.advance(2 * STALL_LIMIT);
            assert_eq!(open.overdue(STALL_LIMIT).count as u64, ROUNDS / 1_000);
            hung.lock().clear();
            assert_eq!(open.overdue(STALL_LIMIT).count, 0);
        });
    });
}
