//! Checks claim 3 of `tachometer_kernel`: a cut that contains an update also contains every update
//! that happened before it, on any thread.
//!
//! A *cut* adds what all threads have recorded to the totals, and starts a new epoch.

use crate::{models, mutation_tests};
use loom_tests::Kind::{self, Counter, Gauge, Histogram, SetGauge};
use loom_tests::Start::{self, Cold, Idle, Shardless, Warm};
use loom_tests::{Message, Process, SCALARS, Thread, assert_reachable, finish};

/// A leader counts a commit and sends a message. A follower that receives the message counts the
/// entry as applied. No cut may have more applied entries than committed entries.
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

/// One thread changes a gauge in the old epoch and then increments a counter. Meanwhile, another
/// thread changes the gauge in the new epoch, and so first saves the gauge's value for the cut. A
/// cut that contains the counter's increment must also contain the first thread's gauge change.
fn late_gauge(start: Start) {
    let (mut process, [gauge, applied]) = Process::new(SCALARS, [Gauge, Counter]);
    let [late, other] = [start, Shardless].map(|start| Thread::new(&mut process, start));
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

/// One thread alternates between two series during two cuts. Each cut must contain a prefix of the
/// updates.
fn alternating(kinds: [Kind; 2], start: Start) {
    let (mut process, [first, second]) = Process::new(SCALARS, kinds);
    let thread = Thread::new(&mut process, start).spawn(move || {
        [first, second, first, second].into_iter().for_each(|series| series.increment())
    });
    for _ in 0..2 {
        process.cut();
        let (first, second) = (process.value(first), process.value(second));
        assert!(first == second || first == second + 1, "not a prefix: {first} and {second}");
    }
    finish(thread);
    process.assert_totals(&[(first, 2), (second, 2)]);
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    counters_keep_their_order: 2, commit_and_apply([Counter, Counter], [Warm, Warm]);
    slow_then_fast_path_keep_their_order: 2, commit_and_apply([Counter, Counter], [Idle, Warm]);
    fast_then_slow_path_keep_their_order: 2, commit_and_apply([Counter, Counter], [Warm, Idle]);
    shardless_writer_then_shard_keep_their_order:
        2, commit_and_apply([Counter, Counter], [Shardless, Warm]);
    shard_then_shardless_writer_keep_their_order:
        2, commit_and_apply([Counter, Counter], [Warm, Shardless]);
    new_shards_keep_their_order: 2, commit_and_apply([Counter, Counter], [Cold, Cold]);
    histograms_keep_their_order: 2, commit_and_apply([Histogram, Histogram], [Warm, Warm]);
    gauges_keep_their_order: 2, commit_and_apply([SetGauge, SetGauge], [Warm, Warm]);
    gauge_then_counter_keep_their_order: 2, commit_and_apply([Gauge, Counter], [Warm, Warm]);
    counter_then_gauge_keep_their_order: 2, commit_and_apply([Counter, Gauge], [Warm, Warm]);
    histogram_then_gauge_of_a_shardless_writer_keep_their_order:
        2, commit_and_apply([Histogram, SetGauge], [Warm, Shardless]);
    saving_a_gauge_keeps_the_order: 1, late_gauge(Warm);
    a_cut_has_a_prefix_of_one_thread: 1, alternating([Gauge, Counter], Warm);
    a_cut_has_a_prefix_of_one_shardless_writer: 1, alternating([Gauge, Counter], Shardless);
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_without_saving_the_gauge:
        SaveGauge, "not a prefix", 2, alternating([Gauge, Counter], Warm);
}
