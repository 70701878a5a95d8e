//! Reading a counter without a cut, as a handle does.

use crate::{canaries, models};
use loom_tests::Kind::Counter;
use loom_tests::Start::{self, Guest, Idle, Warm};
use loom_tests::{Message, Process, SCALARS, Thread, close, finish, sometimes};
use tachometer_kernel::cut::Cut;

/// A thread makes two updates while the counter is read before and after a cut.
fn around_a_cut(start: Start, cut: fn(&mut Process) -> Cut) {
    let (mut process, [counter]) = Process::new(SCALARS, [Counter]);
    let (progress, finished) = Message::pair();
    let thread = Thread::new(&mut process, start).spawn(move || {
        for done in 1..=2 {
            counter.increment();
            progress.send(done);
        }
    });
    let read = |process: &Process, before: u64| {
        let (finished, now) = (finished.receive(), process.latest(counter));
        assert!(now >= finished, "a finished update is missing");
        assert!((before..=2).contains(&now), "went from {before} to {now}");
        now
    };
    let first = read(&process, 0);
    cut(&mut process);
    let second = read(&process, first.max(process.value(counter)));
    sometimes("an update is in no cut yet", second > process.value(counter));
    finish(thread);
    assert_eq!(process.latest(counter), 2, "an update is missing or doubled");
    process.assert_totals(&[(counter, 2)]);
}

/// A staged update is not read before its group closes, and is read once afterwards.
fn staged() {
    let (mut process, [counter]) = Process::new(SCALARS, [Counter]);
    let (thread, group) = Thread::with_staged_group(&[counter]);
    assert_eq!(process.latest(counter), 0);
    let thread = thread.spawn(move || close(group));
    process.cut_without_waiting();
    assert!((process.value(counter)..=1).contains(&process.latest(counter)));
    finish(thread);
    assert_eq!(process.latest(counter), 1, "an update is missing or doubled");
}

models! {
    around_a_complete_cut: 2, around_a_cut(Warm, Process::cut);
    around_an_incomplete_cut: 2, around_a_cut(Warm, Process::cut_without_waiting);
    from_the_slow_path: 1, around_a_cut(Idle, Process::cut_without_waiting);
    of_a_guest: 2, around_a_cut(Guest, Process::cut_without_waiting);
    of_a_staged_group: 2, staged();
}

canaries! {
    canary_earlier_banks: EarlierBanks, "missing", 2, staged();
}
