//! The overhead of instrumentation is computed from pairs of runs with and without it.

use std::time::Duration;
use tachometer::testing::{self, Overhead};

#[test]
fn pairs_alternate_and_the_median_ignores_an_outlier() {
    let mut order = Vec::new();
    // In milliseconds, in the order of the runs. The second pair runs without instrumentation
    // first, so the ratios are 110/100, 105/100 and 900/100.
    let mut times = [110, 100, 100, 105, 900, 100].into_iter();
    let overhead = Overhead::measure(3, |instrumented| {
        order.push(instrumented);
        Duration::from_millis(times.next().unwrap())
    });
    assert_eq!(order, [true, false, false, true, true, false]);
    assert_eq!(overhead.ratios(), [1.05, 1.1, 9.0]);
    assert_eq!(overhead.median_ratio(), 1.1);
    let expected = "time with ÷ without: median 1.1000 of 3 pairs, from 1.0500 to 9.0000";
    assert_eq!(overhead.to_string(), expected);
    assert_eq!(Overhead::measure(0, |_| Duration::ZERO).pairs().len(), 1, "at least one");
    let (mut with, mut without) = (0, 0);
    assert_eq!(testing::overhead(4, || with += 1, || without += 1).pairs().len(), 4);
    assert_eq!((with, without), (5, 5), "each has one untimed warm-up run");
}
