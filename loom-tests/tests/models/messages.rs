//! Claims 5 and 6: messages that are received or sent inside a group.

use crate::{models, mutation_tests};
use loom_tests::Kind::Counter;
use loom_tests::Start::{self, Guest, Warm};
use loom_tests::{Message, Process, SCALARS, Series, Thread, assert_reachable, close, finish};
use tachometer_kernel::record::Group;

/// When the group is opened.
#[derive(Clone, Copy)]
enum Opened {
    /// During the cut, by a thread with this initial state.
    By(Start),
    /// During an earlier cut.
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
    // One group cannot be open across every flip.
    assert!(cut.is_complete() && cut.deferred == 0);
    assert!(process.value(finished) <= process.value(started), "finished but not started");
    assert_reachable("the cut has both", process.value(finished) == 1);
    finish(client);
    let received = finish(worker);
    process.assert_totals(&[(started, 1), (finished, received)]);
}

models! {
    received_in_a_group: 2, received_inside(Opened::By(Warm));
    received_in_a_staged_group: 2, received_inside(Opened::Staged);
    received_by_a_guest: 2, received_inside(Opened::By(Guest));
    sent_from_a_group: 2, sent_inside(Opened::By(Warm));
    sent_from_a_staged_group: 2, sent_inside(Opened::Staged);
    sent_by_a_guest: 2, sent_inside(Opened::By(Guest));
}

mutation_tests! {
    weakened_straddle: Straddle, "not started", 2, received_inside(Opened::By(Warm));
}
