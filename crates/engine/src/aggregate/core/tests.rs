//! Tests the scheduling of periodic snapshots.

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
