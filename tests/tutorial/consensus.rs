//! Generated from docs/start/tutorial.md by `the_first_programs_are_tests`.

use std::time::Duration;
use tachometer::{Counter, Engine, IntGauge, Listener, Metrics as _, Registry, Timing};

#[derive(tachometer::Metrics)]
#[metrics(prefix = "log")]
struct LogMetrics {
    /// Entries committed.
    commits: Counter, // log_commits_total
    /// The last committed entry.
    commit_index: IntGauge,
    /// The last applied entry.
    applied_index: IntGauge,
    /// Time to apply a batch.
    apply: Timing, // log_apply_seconds
}

fn commit_and_apply(log: &LogMetrics, index: u64) {
    // A snapshot contains both updates of this group, or neither.
    let group = tachometer::group();
    log.commits.inc();
    log.commit_index.set(index);
    drop(group);

    log.apply.time(|| std::thread::sleep(Duration::from_millis(1))); // stands for the state machine
    log.applied_index.set(index);
}

pub fn main() -> Result<(), Box<dyn std::error::Error>> {
    let engine = Engine::builder().start()?; // takes a snapshot every second
    let _listener = Listener::bind(&engine, "127.0.0.1:0")?;
    let log = LogMetrics::register(Registry::global())?;
    for group in ["orders", "payments"] {
        let scope = Registry::global().scope([("group", group)])?;
        scope.counter("log_opens_total", "Times the log was opened.")?.inc();
    }
    tachometer::prepare_thread()?; // takes the setup out of this thread's first update
    for index in 1..=10 {
        commit_and_apply(&log, index);
    }
    super::assert_ten_entries_are_served(&_listener);
    Ok(())
}

#[test]
fn each_entry_is_counted() {
    let test = tachometer::testing::Collector::new();
    let log = LogMetrics::register(test.registry()).unwrap();
    commit_and_apply(&log, 1);
    test.cut().assert_counter("log_commits_total", &[], 1);
    commit_and_apply(&log, 2);
    test.cut().assert_counter("log_commits_total", &[], 1);
    test.total().assert_counter("log_commits_total", &[], 2);
}
