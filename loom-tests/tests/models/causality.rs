//! Claim 3: a cut that contains an update also contains every update that happened before it, on
//! any thread.

use crate::{models, mutation_tests};
use loom_tests::Kind::{self, Counter, Gauge, Histogram, SetGauge};
use loom_tests::Start::{self, Cold, Guest, Idle, Warm};
use loom_tests::{Message, Process, SCALARS, Thread, assert_reachable, finish};

/// A leader counts a commit and sends a message. A follower that receives the message counts the
/// entry as applied. No cut may have more applied than committed.
fn commit_and_apply(kinds: [Kind; 2], starts: [Start; 2]) {
    let (mut process, [committed, applied]) = Process::new(SCALARS, kinds);
    let [leader, follower] = starts.map(|start| Thread::new(&mut process, start));
    let (sender, receiver) = Message::pair();
    let leader = leader.spawn(move || {
        committed.increment();
        sender.send(1);
    });
    let follower = follower.spawn(move || {
        let received = receiver.receive();
        if received == 1 {
            applied.increment();
        }
        received
    });
    assert!(process.cut().is_complete());
    assert!(process.value(applied) <= process.value(committed), "applied but not committed");
    assert_reachable("the cut has both", process.value(applied) == 1);
    finish(leader);
    let received = finish(follower);
    process.assert_totals(&[(committed, 1), (applied, received)]);
}

/// One thread changes a gauge in the old epoch and then increments a counter, while another thread
/// saves the gauge for the new epoch. A cut that contains the increment must contain the change.
fn late_gauge(start: Start) {
    let (mut process, [gauge, applied]) = Process::new(SCALARS, [Gauge, Counter]);
    let [late, other] = [start, Guest].map(|start| Thread::new(&mut process, start));
    let late = late.spawn(move || {
        gauge.increment();
        applied.increment();
    });
    let other = other.spawn(move || gauge.increment());
    process.cut();
    assert!(process.value(applied) <= process.value(gauge), "applied but not committed");
    [late, other].into_iter().for_each(finish);
    process.assert_totals(&[(gauge, 2), (applied, 1)]);
}

/// One thread alternates between two series during two cuts.
fn alternating(kinds: [Kind; 2], start: Start) {
    let (mut process, [first, second]) = Process::new(SCALARS, kinds);
    let thread = Thread::new(&mut process, start)
        .spawn(move || [first, second, first, second].into_iter().for_each(|one| one.increment()));
    for _ in 0..2 {
        process.cut();
        let (first, second) = (process.value(first), process.value(second));
        assert!(first == second || first == second + 1, "not a prefix: {first} and {second}");
    }
    finish(thread);
    process.assert_totals(&[(first, 2), (second, 2)]);
}

models! {
    counters: 2, commit_and_apply([Counter, Counter], [Warm, Warm]);
    slow_path_then_fast_path: 2, commit_and_apply([Counter, Counter], [Idle, Warm]);
    fast_path_then_slow_path: 2, commit_and_apply([Counter, Counter], [Warm, Idle]);
    guest_then_shard: 2, commit_and_apply([Counter, Counter], [Guest, Warm]);
    shard_then_guest: 2, commit_and_apply([Counter, Counter], [Warm, Guest]);
    new_shards: 2, commit_and_apply([Counter, Counter], [Cold, Cold]);
    histograms: 2, commit_and_apply([Histogram, Histogram], [Warm, Warm]);
    gauges: 2, commit_and_apply([SetGauge, SetGauge], [Warm, Warm]);
    gauge_then_counter: 2, commit_and_apply([Gauge, Counter], [Warm, Warm]);
    counter_then_gauge: 2, commit_and_apply([Counter, Gauge], [Warm, Warm]);
    histogram_then_gauge_of_a_guest: 2, commit_and_apply([Histogram, SetGauge], [Warm, Guest]);
    a_gauge_that_is_saved_meanwhile: 1, late_gauge(Warm);
    gauge_and_counter_of_one_thread: 1, alternating([Gauge, Counter], Warm);
    gauge_and_counter_of_one_guest: 1, alternating([Gauge, Counter], Guest);
}

mutation_tests! {
    weakened_save_gauge: SaveGauge, "not a prefix", 2, alternating([Gauge, Counter], Warm);
}
