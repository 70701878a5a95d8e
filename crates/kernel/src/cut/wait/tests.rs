use super::*;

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
