//! The claims of each primitive, on real threads.

use super::*;
use crate::ring::Ring;
use std::sync::mpsc::sync_channel;
use std::thread;

const ROUNDS: u64 = if cfg!(miri) { 100 } else { 2_000_000 };

/// Calls `check` until `writers` threads have called `write` once for each number from 1 to [`ROUNDS`].
fn race(writers: u64, write: impl Fn(u64) + Sync, check: impl Fn()) {
    thread::scope(|scope| {
        let write = &write;
        let spawn =
            |first| scope.spawn(move || (first..=ROUNDS).step_by(writers as usize).for_each(write));
        let threads = Vec::from_iter((1..=writers).map(spawn));
        while !threads.iter().all(|thread| thread.is_finished()) {
            check();
        }
    });
    check();
}

#[test]
fn published_words_keep_their_order() {
    let [committed, applied] = [(); 2].map(|()| Published::default());
    let write = |index| {
        committed.set(index);
        applied.add(1);
    };
    race(1, write, || assert!(applied.get() <= committed.get()));
    assert_eq!(applied.get(), ROUNDS);
}

#[test]
fn a_record_is_never_torn() {
    let record = Record::<16>::default();
    let check = || assert!(record.read().is_none_or(|words| words == [words[0]; 16]));
    race(1, |key| record.write([key; 16]), check);
    assert_eq!(record.read(), Some([ROUNDS; 16]));
    race(2, |key| record.try_write([ROUNDS + key; 16]), check);
    assert!(record.read().is_some_and(|[key, ..]| key > ROUNDS));
}

#[test]
fn growth_loses_neither_a_record_nor_what_another_thread_adds_to_it() {
    for _ in 0..ROUNDS.div_ceil(10_000) {
        let (all, pushed) =
            (Growing::<(Ring<1>, RecordSlots<1>), 8>::default(), Published::default());
        all.grow(|_| (Ring::new(4), RecordSlots::new(4)));
        thread::scope(|scope| {
            scope.spawn(|| {
                for number in 0..256_u64 {
                    let ((ring, slots), size) = (all.get().unwrap(), 4 * number as usize);
                    if number > 1 && number.is_power_of_two() {
                        all.grow(|_| (ring.grown(size), slots.grown(size, number))).unwrap();
                    }
                    all.get().unwrap().0.push([number]);
                    pushed.add(1);
                }
            });
            for number in 0..256 {
                while pushed.get() <= number {
                    thread::yield_now();
                }
                let (ring, slots) = all.get().unwrap();
                slots.get(number).unwrap().write(ring.get(number).unwrap());
            }
        });
        assert!(all.grow(|_| unreachable!("there are 8 values")).is_none());
        let (_, slots) = all.get().unwrap();
        assert!((0..256).all(|number| slots.get(number).unwrap().read() == Some([number])));
    }
}

#[test]
fn a_number_whose_record_was_reused_before_a_growth_has_none() {
    let slots = RecordSlots::<1>::new(4).grown(16, 10);
    assert_eq!([5, 6].map(|number| slots.get(number).is_some()), [false, true]);
}

#[test]
fn a_busy_clock_counts_overlapping_calls_once() {
    let (clock, at) = (BusyClock::default(), |ticks: u64| (1 << 61) + ticks);
    clock.stop(|| unreachable!("the clock is not running"));
    clock.start(at(10));
    clock.start(at(15));
    assert_eq!(clock.read(at(17)), 7);
    clock.stop(|| at(20));
    assert_eq!(clock.read(at(90)), 10);
    let loan = clock.lend(at(100));
    clock.stop(|| unreachable!("the clock is lent"));
    clock.add(2);
    assert_eq!(clock.read(at(105)), 15);
    clock.end_loan(loan, at(110));
    clock.add(3);
    assert_eq!(clock.read(at(130)), 23);
}

#[test]
fn a_busy_clock_is_exact_whoever_ends_a_loan() {
    let (clock, (sender, receiver)) = (&BusyClock::default(), sync_channel(1_000));
    thread::scope(|scope| {
        scope.spawn(move || receiver.iter().for_each(|(loan, now)| clock.end_loan(loan, now)));
        for round in 1..=ROUNDS / 20 {
            let now = 10 * round;
            sender.send((clock.lend(now), now + 2)).unwrap();
            (0..round % 32).for_each(|_| std::hint::spin_loop());
            clock.start(now + 2);
            clock.stop(|| now + 5);
            assert_eq!(clock.read(now + 9), 5 * round);
        }
        drop(sender);
    });
}

#[test]
fn a_silence_grows_only_while_something_is_asked() {
    let clock = SilenceClock::new(0, 10);
    assert_eq!((clock.read(100), clock.has_responded()), (10, false));
    clock.on_request(100);
    clock.on_cancelled(150);
    assert_eq!(clock.read(300), 70);
    clock.on_failure(300);
    clock.on_failure(500);
    assert_eq!(clock.read(900), 280);
    clock.on_response(900);
    clock.on_request(1_000);
    assert_eq!((clock.read(1_005), clock.has_responded()), (15, true));
}

#[test]
fn a_silence_never_includes_idle_time() {
    let (clock, time) = (SilenceClock::new(0, 10), Published::default());
    let write = |round| {
        time.set(1_000 * round);
        if round % 2 == 0 {
            clock.on_request(time.get())
        } else {
            clock.on_failure(time.get())
        }
        clock.on_response(time.get());
    };
    race(1, write, || assert!(clock.read(time.get()) <= 10));
}

#[test]
fn waiting_requests_are_counted_and_leave_no_arrival_behind() {
    let waiting = Waiting::default();
    let write = |now| {
        waiting.begin(now);
        waiting.end(now % 4 == 0);
    };
    race(3, write, || assert!(waiting.counts().0 <= 3));
    assert_eq!((waiting.counts(), waiting.since()), ((0, ROUNDS as u32 / 4), None));
}
