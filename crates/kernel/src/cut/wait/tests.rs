use super::*;
use crate::shard::Shards;
use crate::sync::AtomicPtr;

const HOUR: Duration = Duration::from_secs(3_600);

fn waited(time: Duration) -> Patience {
    Patience { since: Instant::now() - time, cpu_time: None }
}

#[test]
fn patience_lasts_until_the_timeout() {
    assert!(!waited(Duration::ZERO).is_over(HOUR, || Activity::Blocked));
    assert!(waited(Duration::ZERO).is_over(Duration::ZERO, || Activity::Unknown));
    assert!(waited(LONGEST_SLEEP).is_over(LONGEST_SLEEP, || Activity::Blocked));
}

#[test]
fn a_preempted_thread_gets_more_time() {
    let millis = Duration::from_millis;
    for (timeout, needed) in [(millis(1), LEAST_CPU_TIME), (millis(50), millis(50))] {
        let mut patience = waited(timeout);
        assert!(!patience.is_over(timeout, || Activity::Unknown));
        for (used, is_over) in
            [(Duration::ZERO, false), (needed - millis(1), false), (needed, true)]
        {
            assert_eq!(patience.is_over(timeout, || Activity::Runnable(HOUR + used)), is_over);
        }
        assert!(waited(timeout + MAX_PREEMPTION).is_over(timeout, || Activity::Unknown));
    }
}

#[test]
fn only_a_group_is_guessed_to_be_blocked() {
    assert_eq!(or_guess(Activity::Unknown, true), Activity::Blocked);
    assert_eq!(or_guess(Activity::Unknown, false), Activity::Unknown);
    assert_eq!(or_guess(Activity::Runnable(HOUR), true), Activity::Runnable(HOUR));
}

#[test]
fn a_stuck_thread_is_remembered_until_it_leaves() {
    let shards = Shards(AtomicPtr::new(std::ptr::null_mut()));
    let shard = shards.add(u32::MAX, crate::sizes::shard_plan(0), 1).unwrap();
    let (banks, mut waiter) = ([0, 1].map(|index| Stamped { shard, index }), Waiter::new());
    for states in [[UPDATING, UPDATING], [0, UPDATING], [0, 0]] {
        banks.iter().zip(states).for_each(|(bank, state)| bank.cells().store(STATE, state));
        let mut stuck = waiter.wait(&banks, 1, Duration::ZERO, || ());
        let keys: Vec<_> = (0..2).filter(|&at| states[at] != 0).map(|at| (0, at)).collect();
        assert_eq!(waiter.banks.keys().copied().collect::<Vec<_>>(), keys);
        assert_eq!((stuck.len(), stuck.look(1)), (keys.len(), !keys.is_empty()));
    }
}

#[test]
fn guests_are_forgotten_by_parity() {
    for epoch in 1..5 {
        let mut waiter = Waiter::new();
        waiter.guests = [0; 2].map(|_| Some(waited(Duration::ZERO)));
        assert_eq!(waiter.wait(&[], epoch, HOUR, || ()).len(), 0);
        assert_eq!(waiter.guests.each_ref().map(Option::is_some), [epoch % 2 == 1, epoch % 2 == 0]);
    }
}
