//! An idle series expires while a thread uses its lease. The update either prevents the expiry or
//! detects it, and is never lost.
//!
//! A *lease* is a revocable claim on the storage of a series. To expire the series, the main thread
//! revokes the lease and makes a *cut*, which adds what all threads have recorded to the totals.
//! The main thread then ends the lease if the series is unchanged and the cut is *settled*. A
//! settled cut includes every update that had already read the lease. A *staged* group holds its
//! updates back until it closes.

use crate::{models, mutation_tests};
use loom_tests::Kind::{self, Counter, Gauge, Histogram};
use loom_tests::Start::{self, Idle, Shardless, Warm};
use loom_tests::{Process, SCALARS, Series, Thread, assert_reachable, close, finish, group};
use std::sync::Arc;
use tachometer_kernel::cut::Cut;
use tachometer_kernel::lease::Lease;
use tachometer_kernel::record::{Access, FastAccess, try_add_leased};

/// Increments the leased series, by the fast path if possible. Returns `false` if the lease has
/// ended.
fn increment(lease: &Lease, kind: Kind) -> bool {
    let update = |slot| Series { kind, slot }.update();
    if FastAccess::try_enter().is_some_and(|access| access.try_apply(update(lease.peek(&access)))) {
        return true;
    }
    let access = Access::enter();
    lease.claim().map(|slot| access.apply(update(slot))).is_some()
}

/// Like `increment`, but through the shorter path of a counter whose lease is known in advance.
fn add(lease: &Lease, kind: Kind) -> bool {
    try_add_leased(lease, 1) || increment(lease, kind)
}

fn increment_in_group(lease: &Lease, kind: Kind) -> bool {
    group(|_| increment(lease, kind))
}

/// Tries to expire a series while a thread runs `body`, which returns whether it recorded. If
/// `has_earlier_cut` is set, an extra cut comes first, during which the thread can stage a group or
/// get stuck.
fn expire(
    kind: Kind,
    start: Start,
    body: fn(&Lease, Kind) -> bool,
    cut: fn(&mut Process) -> Cut,
    has_earlier_cut: bool,
) {
    let (mut process, [series]) = Process::new(SCALARS, [kind]);
    let lease = Arc::new(Lease::new(series.slot));
    let handle = lease.clone();
    let thread = Thread::new(&mut process, start).spawn(move || body(&handle, kind));
    if has_earlier_cut {
        cut(&mut process);
    }
    lease.revoke();
    let has_expired = cut(&mut process).is_settled() && process.value(series) == 0 && lease.end();
    let has_recorded = finish(thread);
    assert!(!(has_expired && has_recorded), "an update went to an expired series");
    assert!(has_expired || has_recorded, "a live lease was refused");
    assert_reachable("the series expires", has_expired);
    assert_reachable("the series is kept", has_recorded);
    process.assert_totals(&[(series, has_recorded.into())]);
}

/// A group has checked the lease and staged its update. The series must not appear idle.
fn staged(cut: fn(&mut Process) -> Cut) {
    let (mut process, [series]) = Process::new(SCALARS, [Counter]);
    let (thread, group) = Thread::with_staged_group(&[series]);
    let thread = thread.spawn(move || close(group));
    let is_idle = cut(&mut process).is_settled() && process.value(series) == 0;
    assert!(!is_idle, "the series would expire with an update held back");
    finish(thread);
    process.assert_totals(&[(series, 1)]);
}

const WAITING: fn(&mut Process) -> Cut = Process::cut;
const GIVING_UP: fn(&mut Process) -> Cut = Process::cut_without_waiting;

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    a_counter_update_is_not_lost: 2, expire(Counter, Warm, increment, WAITING, false);
    a_counter_update_by_the_short_path_is_not_lost: 2, expire(Counter, Warm, add, WAITING, false);
    a_gauge_update_is_not_lost: 2, expire(Gauge, Warm, increment, WAITING, false);
    a_gauge_update_by_the_slow_path_is_not_lost:
        2, expire(Gauge, Idle, increment, WAITING, false);
    a_histogram_update_of_a_shardless_writer_is_not_lost:
        2, expire(Histogram, Shardless, increment, WAITING, false);
    an_update_in_a_group_is_not_lost:
        2, expire(Counter, Warm, increment_in_group, WAITING, false);
    a_staged_group_prevents_expiry: 3, staged(WAITING);
    a_stuck_staged_group_prevents_expiry: 3, staged(GIVING_UP);
    an_update_in_a_stuck_group_is_not_lost:
        2, expire(Counter, Warm, increment_in_group, GIVING_UP, true);
    a_gauge_update_in_a_stuck_group_is_not_lost:
        2, expire(Gauge, Warm, increment_in_group, GIVING_UP, false);
    an_update_of_a_stuck_shardless_writer_is_not_lost:
        2, expire(Counter, Shardless, increment_in_group, GIVING_UP, true);
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_without_revoking_the_lease:
        Lease, "expired series", 2, expire(Counter, Warm, increment, WAITING, false);
}
