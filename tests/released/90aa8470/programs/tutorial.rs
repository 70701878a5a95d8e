//! The program and the test of `docs/tutorial.md`. Its loop ends, and its listener takes any port.

use std::time::Duration;
use tachometer::{Counter, Engine, IntGauge, Listener, Metrics, Registry, Timing};

#[derive(Metrics)]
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

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let engine = Engine::builder().start()?; // takes a snapshot every second
    let listener =
        Listener::builder().request_time(Duration::from_secs(60)).bind(&engine, "127.0.0.1:0")?;
    let log = LogMetrics::register(Registry::global())?;
    for group in ["orders", "payments"] {
        let scope = Registry::global().scope([("group", group)])?;
        scope.counter("log_opens_total", "Times the log was opened.")?.inc();
    }
    tachometer::prepare_thread()?; // takes the setup out of this thread's first update
    for index in 1..=10 {
        commit_and_apply(&log, index);
    }

    engine.refresh();
    let (_, scrape) = released::server::ask(listener.local_addr(), "/metrics", "")?;
    for sample in [
        "log_commits_total 10",
        "log_commit_index 10",
        "log_applied_index 10",
        "log_apply_seconds_count 10",
        r#"log_opens_total{group="orders"} 1"#,
    ] {
        assert!(scrape.lines().any(|line| line == sample), "no {sample} in {scrape}");
    }
    each_entry_is_counted();
    Ok(())
}

fn each_entry_is_counted() {
    let test = tachometer::testing::Collector::new();
    let log = LogMetrics::register(test.registry()).unwrap();
    commit_and_apply(&log, 1);
    test.cut().assert_counter("log_commits_total", &[], 1);
    commit_and_apply(&log, 2);
    test.cut().assert_counter("log_commits_total", &[], 1);
    test.total().assert_counter("log_commits_total", &[], 2);
}
