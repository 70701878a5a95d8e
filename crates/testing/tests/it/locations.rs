//! A failed assertion reports the location of its caller.

use std::process::Command;
use tachometer::testing::Collector;

#[test]
#[should_panic(expected = "there is no errors_total")]
fn a_ratio_of_missing_counters_fails() {
    Collector::new().cut().assert_ratio(("errors_total", &[]), ("requests_total", &[]), ..=0.5);
}

/// Only the process-wide panic hook sees the location, so this test runs the test above in a child
/// process and reads the child's standard error.
#[test]
fn a_ratio_of_missing_counters_reports_the_caller() {
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "locations::a_ratio_of_missing_counters_fails", "--nocapture"])
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains(&format!("panicked at {}:", file!())), "{stderr}");
}
