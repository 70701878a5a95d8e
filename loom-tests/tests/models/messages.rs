//! Checks claims 5 and 6 of `tachometer_kernel`: a cut respects the order of cause and effect, even
//! for a message that is received or sent inside a group of updates.
//!
//! A *cut* adds what all threads have recorded to the totals. A group that opens during a cut is
//! *staged*: its updates are held back until it closes.

use crate::{models, mutation_tests};
use loom_tests::Kind::Counter;
use loom_tests::Start::{self, Shardless, Warm};
use loom_tests::{Message, Process, SCALARS, Series, Thread, assert_reachable, close, finish};
use tachometer_kernel::record::Group;

/// When the group is opened.
#[derive(Clone, Copy)]
enum Opened {
    /// During the cut, by a thread with this initial state.
    By(Start),
    /// During an earlier cut, so the group is already staged.
    Staged,
}

/// Prepares a thread. For `Opened::Staged`, also returns its open group, which has incremented
/// `series`.
fn prepare(process: &mut Process, opened: Opened, series: &[Series]) -> (Thread, Option<Group>) {
    match opened {
        Opened::By(start) => (Thread::new(process, start), None),
        Opened::Staged => {
            let (thread, group) = Thread::with_staged_group(series);
            (thread, Some(group))
        }
    }
}

/// A worker takes a request inside its group. A cut that contains the group also contains the
/// request.
fn received_inside(opened: Opened) {
    let (mut process, [started, finished]) = Process::new(SCALARS, [Counter; 2]);
    let (worker, staged) = prepare(&mut process, opened, &[]);
    let client = Thread::new(&mut process, Warm);
    let (sender, receiver) = Message::pair();
    let client = client.spawn(move || {
        started.increment();
        sender.send(1);
    });
    let worker = worker.spawn(move || {
        let group = staged.unwrap_or_else(Group::open);
        let received = receiver.receive();
        if received == 1 {
            finished.increment_in(&group);
        }
        close(group);
        received
    });
    assert!(process.cut().is_complete());
    assert!(process.value(finished) <= process.value(started), "finished but not started");
    assert_reachable("the cut has both", process.value(finished) == 1);
    finish(client);
    let received = finish(worker);
    process.assert_totals(&[(started, 1), (finished, received)]);
}

/// A client sends a request inside the group that counts it. A cut that contains the response also
/// contains the group.
fn sent_inside(opened: Opened) {
    let (mut process, [started, finished]) = Process::new(SCALARS, [Counter; 2]);
    let (client, staged) = prepare(&mut process, opened, &[started]);
    let worker = Thread::new(&mut process, Warm);
    let (sender, receiver) = Message::pair();
    let client = client.spawn(move || {
        let is_counted = staged.is_some();
        let group = staged.unwrap_or_else(Group::open);
        sender.send(1);
        if !is_counted {
            started.increment_in(&group);
        }
        close(group);
    });
    let worker = worker.spawn(move || {
        let received = receiver.receive();
        if received == 1 {
            finished.increment();
        }
        received
    });
    let cut = process.cut();
    // The cut switches epochs until no group is open across the switch. With only one group, it
    // always succeeds, so no group is deferred to the next cut.
    assert!(cut.is_complete() && cut.deferred == 0);
    assert!(process.value(finished) <= process.value(started), "finished but not started");
    assert_reachable("the cut has both", process.value(finished) == 1);
    finish(client);
    let received = finish(worker);
    process.assert_totals(&[(started, 1), (finished, received)]);
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    a_group_follows_what_it_received: 2, received_inside(Opened::By(Warm));
    a_staged_group_follows_what_it_received: 2, received_inside(Opened::Staged);
    a_group_of_a_shardless_writer_follows_what_it_received:
        2, received_inside(Opened::By(Shardless));
    a_group_precedes_the_response: 2, sent_inside(Opened::By(Warm));
    a_staged_group_precedes_the_response: 2, sent_inside(Opened::Staged);
    a_group_of_a_shardless_writer_precedes_the_response: 2, sent_inside(Opened::By(Shardless));
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_if_a_group_that_spans_epochs_is_not_reported:
        ReportTorn, "not started", 2, received_inside(Opened::By(Warm));
}
