//! Waits return once their condition holds, and list the observed values if they time out.

use crate::panic_message;
use std::time::Duration;
use tachometer::testing::{Collector, try_wait_until, wait_until};
use tachometer::{Engine, Registry, Snapshot};

const TIMEOUT: Duration = Duration::from_secs(60);

fn total(snapshot: &Snapshot) -> u64 {
    snapshot.counter("done_total").unwrap_or(0)
}

#[test]
fn wait_until_checks_the_snapshots_of_a_running_engine() {
    let registry = Registry::new();
    let done = registry.counter("done_total", "Done.").unwrap();
    let builder = Engine::builder().registry(&registry).interval(Duration::from_millis(5));
    let engine = builder.start().unwrap();
    let worker = std::thread::spawn(move || (0..1_000).for_each(|_| done.inc()));
    let final_count = wait_until(&engine, TIMEOUT, "all is done", total, |done| *done == 1_000);
    assert_eq!(final_count, 1_000);
    worker.join().unwrap();
    let result =
        try_wait_until(&engine, Duration::from_millis(50), "more is done", total, |done| {
            *done > 1_000
        });
    let error = result.unwrap_err();
    assert!(error.snapshots >= 1 && error.left_out == 0, "{error:?}");
    let values: Vec<&str> = error.values.iter().map(|(_, value)| &**value).collect();
    assert_eq!(values, ["1000"], "the value never changed");
    let text = error.to_string();
    assert!(text.starts_with("timed out after 50ms and "), "{text}");
    assert!(text.ends_with(" s  1000\n  (unchanged after that)"), "{text}");
}

#[test]
fn collector_waits_for_updates_from_other_threads() {
    let test = Collector::new();
    let done = test.registry().counter("done_total", "Done.").unwrap();
    let worker = std::thread::spawn(move || (0..500).for_each(|_| done.inc()));
    test.wait_until(TIMEOUT, "all is done", total, |done| *done == 500);
    worker.join().unwrap();
    let message = panic_message(|| {
        test.wait_until(Duration::ZERO, "more is done", total, |done| *done > 500);
    });
    assert!(
        message.starts_with(
            "timed out after 0ns and 1 snapshots waiting until more is done. Observed values:\n"
        ),
        "{message}"
    );
}

#[test]
fn advance_until_moves_the_clock_until_the_condition_holds() {
    let test = Collector::new();
    let done = test.registry().counter("done_total", "Done.").unwrap();
    let second = Duration::from_secs(1);
    let hour = Duration::from_secs(3_600);
    let drive = |_| done.inc();
    // `drive` runs at 0 s and after each of the 3,600 steps.
    test.advance_until(second, hour, "an hour has passed", drive, total, |done| *done == 3_601);
    let message = panic_message(|| {
        test.advance_until(second, 100 * second, "the counter is zero", drive, total, |done| {
            *done == 0
        });
    });
    // The second wait saw the 101 values from 3,602 to 3,702, and lists only the first few and the
    // last few.
    let lines: Vec<&str> = message.lines().collect();
    assert_eq!(
        lines[0],
        "timed out after 100s and 101 snapshots waiting until the counter is zero. Observed values:"
    );
    assert_eq!(lines[1], "      0.000 s  3602");
    let half = tachometer::limits::MAX_WAITED_VALUES / 2;
    assert_eq!(lines[1 + half], format!("  … {} other values …", 101 - 2 * half));
    assert_eq!(lines[lines.len() - 2], "    100.000 s  3702");
}
