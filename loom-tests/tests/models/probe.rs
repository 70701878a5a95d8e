//! Models of the primitives through which a consensus loop shows its state to other threads.

use crate::{models, mutation_tests};
use loom::thread::{self, JoinHandle};
use loom_tests::{Kind, Process, SCALARS, Start, Thread, assert_reachable, finish};
use std::sync::Arc;
use tachometer_kernel::probe::{
    BusyClock, Growing, Published, Record, RecordSlots, SilenceClock, Waiting,
};
use tachometer_kernel::ring::Ring;

pub fn spawn<S: 'static, T: 'static>(
    shared: &Arc<S>,
    body: impl FnOnce(&S) -> T + 'static,
) -> JoinHandle<T> {
    let shared = shared.clone();
    thread::spawn(move || body(&shared))
}

/// A loop appends, commits and applies two entries, while its indexes are read in the opposite order.
fn indexes() {
    let indexes = Arc::new([(); 3].map(|()| Published::default()));
    let reader = spawn(&indexes, |indexes| indexes.each_ref().map(Published::get));
    (1..=2).for_each(|index| indexes.iter().rev().for_each(|word| word.set(index)));
    let read = reader.join().unwrap();
    assert!(read.is_sorted(), "out of order: {read:?}");
    assert_reachable("the loop runs during the read", read == [0, 1, 2]);
}

/// A loop publishes a commit, and then counts a write. Only a reading after the cut covers that count.
fn index_and_count() {
    let (mut process, [writes]) = Process::new(SCALARS, [Kind::Counter]);
    let committed = Arc::new(Published::default());
    let shared = committed.clone();
    let thread = Thread::new(&mut process, Start::Warm).spawn(move || {
        shared.set(1);
        writes.increment();
    });
    let before = committed.get();
    assert!(process.cut().is_complete());
    assert!(process.value(writes) <= committed.get(), "out of order");
    assert_reachable("a reading before the cut is too old", process.value(writes) > before);
    finish(thread);
}

fn replaced_record() {
    let record = Arc::new(Record::<3>::default());
    let reader = spawn(&record, Record::read);
    (1..=2).for_each(|key| record.write([key; 3]));
    let read = reader.join().unwrap();
    assert!(read.is_none_or(|words| words == [words[0]; 3]), "a torn record: {read:?}");
    assert_reachable("the first value is read", read == Some([1; 3]));
    assert_reachable("a value is discarded", read.is_none());
}

fn contested_record() {
    let record = Arc::new(Record::<2>::default());
    let other = spawn(&record, |record| record.try_write([1; 2]));
    record.try_write([2; 2]);
    other.join().unwrap();
    let read = record.read();
    assert!(matches!(read, Some([1, 1] | [2, 2])), "a torn record: {read:?}");
}

/// The rings grow, while another thread reads an append and marks it as durable.
fn growth() {
    let all = Arc::new(Growing::<(Ring<1>, RecordSlots<2>), 2>::default());
    let (ring, slots) = all.grow(|_| (Ring::new(2), RecordSlots::new(2))).unwrap();
    ring.push([7]);
    let writer = thread::spawn({
        let (all, slots) = (all.clone(), slots.clone());
        move || {
            all.grow(|_| (all.get().unwrap().0.grown(4), slots.grown(4, 1))).unwrap().0.push([8])
        }
    });
    let flusher = spawn(&all, |all| {
        let (ring, slots) = all.get().unwrap();
        assert_eq!(ring.get(0), Some([7]), "an append is lost");
        slots.get(0).unwrap().write([9; 2]);
        ring.next_number()
    });
    writer.join().unwrap();
    let appends = flusher.join().unwrap();
    assert_reachable("the flush sees the next append", appends == 2);
    assert_reachable("the flush does not see it", appends == 1);
    assert_eq!(all.get().unwrap().1.get(0).unwrap().read(), Some([9; 2]), "a flush is lost");
}

/// A flush from 10 to 20 is reported while the owner begins its next work, which lasts from 25 to 40.
fn late_flush(is_next_lent: bool) {
    let clock = Arc::new(BusyClock::default());
    let loan = clock.lend(10);
    let flusher = spawn(&clock, |clock| clock.end_loan(loan, 20));
    let loan = is_next_lent.then(|| clock.lend(25));
    match loan {
        Some(loan) => clock.end_loan(loan, 40),
        None => {
            clock.start(25);
            clock.stop(|| 40);
        }
    }
    flusher.join().unwrap();
    let busy = clock.read(100);
    assert!(busy == 25 || busy == 30, "work is lost: {busy}");
    assert_reachable("the flush ends its loan", busy == 25);
    assert_reachable("the owner takes the clock back", busy == 30);
}

/// After a long idle time, `event` happens while the silence is read.
fn end_of_idleness(event: fn(&SilenceClock, u64)) {
    let clock = Arc::new(SilenceClock::new(0, 10));
    let reader = spawn(&clock, |clock| clock.read(1_000));
    event(&clock, 1_000);
    assert!(reader.join().unwrap() <= 10, "idle time was counted");
    assert_eq!(clock.read(1_005), 15);
}

/// After a long idle time, `event` races with a response. The next request is never answered.
fn racing_response(event: fn(&SilenceClock, u64)) {
    let clock = Arc::new(SilenceClock::new(0, 10));
    let responder = spawn(&clock, |clock| clock.on_response(1_000));
    event(&clock, 1_000);
    responder.join().unwrap();
    clock.on_request(1_005);
    assert_eq!((clock.has_responded(), clock.read(1_500)), (true, 500));
}

/// Two requests begin at once. Then one of them ends, while a third comes and goes.
fn requests() {
    let waiting = Arc::new(Waiting::default());
    let other = spawn(&waiting, |waiting| waiting.begin(10));
    waiting.begin(20);
    other.join().unwrap();
    assert_eq!(waiting.counts(), (2, 0), "a request is missing");
    assert!(matches!(waiting.since(), Some(10 | 20)));
    let other = spawn(&waiting, |waiting| waiting.end(true));
    waiting.begin(30);
    waiting.end(false);
    other.join().unwrap();
    assert_eq!((waiting.counts(), waiting.since()), ((1, 1), None));
    waiting.begin(40);
    assert_eq!(waiting.since(), Some(40));
}

models! {
    indexes_keep_their_order: 5, indexes();
    an_index_that_is_read_after_a_cut_covers_its_counts: 2, index_and_count();
    a_record_is_read_whole_or_not_at_all: 3, replaced_record();
    competing_writers_leave_one_value: 3, contested_record();
    growth_loses_nothing: 3, growth();
    a_late_flush_does_not_stop_the_next_call: 3, late_flush(false);
    a_late_flush_does_not_stop_the_next_flush: 3, late_flush(true);
    a_request_does_not_count_idle_time: 3, end_of_idleness(SilenceClock::on_request);
    a_failure_does_not_count_idle_time: 3, end_of_idleness(SilenceClock::on_failure);
    a_request_does_not_undo_a_response: 3, racing_response(SilenceClock::on_request);
    a_failure_does_not_undo_a_response: 3, racing_response(SilenceClock::on_failure);
    only_an_open_request_waits: 3, requests();
}

mutation_tests! {
    fails_if_an_index_is_not_released: PublishedStore, "out of order", 3, indexes();
    fails_if_a_request_is_not_released:
        PublishedStore, "idle time", 3, end_of_idleness(SilenceClock::on_request);
    fails_if_a_record_is_replaced_without_a_fence: RecordFence, "torn", 3, replaced_record();
    fails_if_a_key_is_not_released: RecordPublish, "torn", 3, replaced_record();
    fails_if_two_threads_write_a_record: RecordClaim, "torn", 3, contested_record();
    fails_if_a_grown_value_is_not_released: GrowingPublish, "an append is lost", 3, growth();
    fails_if_growth_moves_the_records: RecordsKept, "a flush is lost", 3, growth();
    fails_if_a_loan_is_not_taken_back: BusyTakeBack, "work is lost", 3, late_flush(false);
    fails_if_loans_are_not_numbered: BusyLoanNumber, "work is lost", 3, late_flush(true);
    fails_if_counting_a_request_is_not_atomic: WaitingCount, "is missing", 3, requests();
}
