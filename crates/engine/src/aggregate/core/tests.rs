//! Tests the scheduling of snapshots.

use super::*;

#[test]
fn deadlines_stay_an_interval_apart_for_years() {
    let ms = Duration::from_millis(1);
    let start = Instant::now();
    // More intervals than fit in 32 bits: fifty days at one per millisecond.
    let mut due = start + ms * u32::MAX + ms * 1_000;
    for late_ns in [0, 10, 999_999] {
        let (next, missed) = next_deadline(due, ms, due + Duration::from_nanos(late_ns));
        assert_eq!((next, missed), (Some(due + ms), 0));
        due += ms;
    }
    let (next, missed) = next_deadline(due, ms, due + ms * 7 + Duration::from_nanos(5));
    assert_eq!((next, missed), (Some(due + ms * 8), 7));
    // An aggregator that was stalled since `start` has missed every deadline: the
    // `u32::MAX + 1_000` before the loop, and the 3 in it.
    let (next, missed) = next_deadline(start, ms, due);
    assert_eq!((next, missed), (Some(due + ms), u64::from(u32::MAX) + 1_003));
    assert_eq!(next_deadline(start, Duration::MAX, start), (None, 0));
}

#[test]
fn a_periodic_snapshot_that_overtakes_a_request_does_not_answer_it() {
    let builder = crate::Engine::builder().registry(&Registry::new());
    let engine = builder.interval(Duration::from_secs(3_600)).start().unwrap();
    std::thread::scope(|scope| {
        let state = engine.core.state.lock();
        let request = scope.spawn(|| engine.refresh());
        // Let the request reach the lock. If it is late, it takes its own snapshot anyway.
        std::thread::sleep(Duration::from_millis(100));
        IS_PERIODIC.set(true);
        let periodic = engine.core.take_snapshot(state);
        IS_PERIODIC.set(false);
        assert_eq!(request.join().unwrap().generation(), periodic.generation() + 1);
    });
}
