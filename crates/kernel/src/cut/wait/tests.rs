//! Tests of when a cut, which collects the updates of all threads, stops waiting for a thread to
//! finish its update.

use super::*;
use crate::shard::Shards;
use crate::sync::AtomicPtr;

const HOUR: Duration = Duration::from_secs(3_600);

/// Returns a timer that has been running for `elapsed`.
fn timer_after(elapsed: Duration) -> WaitTimer {
    WaitTimer { since: Instant::now() - elapsed, cpu_time: None }
}

#[test]
fn the_timer_expires_at_the_timeout() {
    assert!(!timer_after(Duration::ZERO).has_expired(HOUR, || Activity::Blocked));
    assert!(timer_after(Duration::ZERO).has_expired(Duration::ZERO, || Activity::Unknown));
    assert!(timer_after(LONGEST_SLEEP).has_expired(LONGEST_SLEEP, || Activity::Blocked));
}

#[test]
fn a_preempted_thread_gets_more_time() {
    let millis = Duration::from_millis;
    // `needed` is the CPU time after which a runnable thread counts as stuck. `HOUR` stands for the
    // CPU time that the thread had used before the timeout, which does not count.
    for (timeout, needed) in [(millis(1), MIN_CPU_TIME), (millis(50), millis(50))] {
        let mut timer = timer_after(timeout);
        assert!(!timer.has_expired(timeout, || Activity::Unknown));
        for (used, has_expired) in
            [(Duration::ZERO, false), (needed - millis(1), false), (needed, true)]
        {
            assert_eq!(timer.has_expired(timeout, || Activity::Runnable(HOUR + used)), has_expired);
        }
        assert!(timer_after(timeout + MAX_PREEMPTION).has_expired(timeout, || Activity::Unknown));
    }
}

#[test]
fn unknown_activity_counts_as_blocked_only_inside_a_group() {
    assert_eq!(guess_if_unknown(Activity::Unknown, true), Activity::Blocked);
    assert_eq!(guess_if_unknown(Activity::Unknown, false), Activity::Unknown);
    assert_eq!(guess_if_unknown(Activity::Runnable(HOUR), true), Activity::Runnable(HOUR));
}

#[test]
fn a_stuck_thread_is_remembered_until_it_finishes_its_update() {
    let shards = Shards(AtomicPtr::new(std::ptr::null_mut()));
    let (other_thread, max_shards) = (u32::MAX, 1);
    let shard = shards.add(other_thread, crate::sizes::shard_plan(0), max_shards).unwrap();
    let buffers = [0, 1].map(|index| StampedBuffer { shard, index });
    let mut waiter = Waiter::new();
    // Each step sets the states of the shard's two buffers. Zero means that the update has
    // finished.
    for states in [[UPDATING, UPDATING], [0, UPDATING], [0, 0]] {
        for (buffer, state) in buffers.iter().zip(states) {
            buffer.ptr().store(STATE, state);
        }
        let mut stuck = waiter.wait(&buffers, 1, Duration::ZERO, || ());
        let keys: Vec<_> =
            (0..2).filter(|&index| states[index] != 0).map(|index| (0, index)).collect();
        assert_eq!(waiter.buffers.iter_mut().map(|(key, _)| *key).collect::<Vec<_>>(), keys);
        assert_eq!((stuck.len(), stuck.poll(1)), (keys.len(), !keys.is_empty()));
    }
}

#[test]
fn a_wait_clears_only_the_shardless_writer_timer_of_its_epoch() {
    for epoch in 1..5 {
        let mut waiter = Waiter::new();
        waiter.shardless = [0; 2].map(|_| Some(timer_after(Duration::ZERO)));
        assert_eq!(waiter.wait(&[], epoch, HOUR, || ()).len(), 0);
        // An epoch uses the timer at `epoch % 2`, so only the other timer remains.
        assert_eq!(
            waiter.shardless.each_ref().map(Option::is_some),
            [epoch % 2 == 1, epoch % 2 == 0]
        );
    }
}
