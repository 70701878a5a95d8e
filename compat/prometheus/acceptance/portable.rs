//! A program that uses the `prometheus` API and must run on every compilation target.
//! `.ci/prometheus portable` builds it with tachometer's replacement for that crate.

use prometheus::{TextEncoder, register_gauge, register_histogram, register_int_counter_vec};

fn main() {
    #[cfg(feature = "engine")]
    engine::install_logger();

    let jobs = register_int_counter_vec!("jobs_total", "Jobs.", &["kind"]).unwrap();
    let depth = register_gauge!("queue_depth", "Queued jobs.").unwrap();
    let sizes = register_histogram!("job_bytes", "Job sizes.", vec![10.0, 100.0]).unwrap();
    let durations = register_histogram!("job_seconds", "Job durations.").unwrap();

    // This value does not fit in 32 bits.
    jobs.with_label_values(&["read"]).inc_by(5_000_000_000);
    let local = jobs.with_label_values(&["write"]).local();
    local.inc();
    local.flush();
    depth.set(2.5);
    for size in 0..1_000 {
        sizes.observe(f64::from(size));
    }
    let seconds = durations.start_timer().stop_and_record();
    // On WebAssembly, timers measure zero.
    assert!(seconds == 0.0 || !cfg!(target_family = "wasm"));
    prometheus::timer::ensure_updater();
    assert!(prometheus::timer::recent_millis() <= prometheus::timer::now_millis());

    let text = TextEncoder::new().encode_to_string(&prometheus::gather()).unwrap();
    assert_has_series(&text);
    #[cfg(feature = "engine")]
    engine::check();
}

fn assert_has_series(text: &str) {
    for expected in [
        r#"jobs_total{kind="read"} 5000000000"#,
        r#"jobs_total{kind="write"} 1"#,
        "queue_depth 2.5",
        r#"job_bytes_bucket{le="+Inf"} 1000"#,
        "job_bytes_sum 499500",
        "job_seconds_count 1",
    ] {
        assert!(text.lines().any(|line| line == expected), "no `{expected}` in:\n{text}");
    }
}

/// Checks tachometer's own API, and that its snapshots include the series that `main` recorded.
#[cfg(feature = "engine")]
mod engine {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;
    use tachometer::{Counter, Engine, Histogram, Registry, TextEncoder, Unit};

    static COMMITS: Counter = Counter::new("commits_total", "Commits.");
    static INVALID: Counter =
        Counter::new("refused_total", "Its name lacks its unit, which is logged.")
            .unit(Unit::Nanoseconds);
    static LATENCY: Histogram =
        Histogram::new("commit_seconds", "Commits.").unit(Unit::Nanoseconds);
    static HAS_LOGGED: AtomicBool = AtomicBool::new(false);

    struct Logger;

    impl log::Log for Logger {
        fn enabled(&self, _: &log::Metadata<'_>) -> bool {
            true
        }

        fn log(&self, _: &log::Record<'_>) {
            HAS_LOGGED.store(true, Ordering::Relaxed);
        }

        fn flush(&self) {}
    }

    pub fn install_logger() {
        log::set_logger(&Logger).unwrap();
        log::set_max_level(log::LevelFilter::Info);
    }

    pub fn check() {
        let engine = Engine::builder().start().unwrap();
        Registry::global().metric("workers", "Workers.").gauge_from(|| 4.0).unwrap();
        COMMITS.add(3);
        INVALID.inc();
        drop(LATENCY.start());

        let snapshot = engine.refresh();
        assert_eq!(snapshot.counter("commits_total").unwrap(), 3);
        assert_eq!(snapshot.histogram("commit_seconds").unwrap().count(), 1);
        assert_eq!(snapshot.gauge("workers").unwrap(), 4.0);
        let mut text = Vec::new();
        TextEncoder::new().encode(&snapshot, &mut text);
        super::assert_has_series(&String::from_utf8(text).unwrap());

        // The updates of a group become visible together. A snapshot cannot wait for a group that
        // its own thread has open, so that snapshot is incomplete.
        let group = tachometer::group();
        group.add(&COMMITS, 1);
        assert!(!engine.refresh().is_complete());
        drop(group);
        assert_eq!(engine.refresh().counter("commits_total").unwrap(), 4);
        assert!(engine.wait_for(Duration::from_millis(1), |_| false).is_err());
        assert!(engine.shutdown(Duration::from_secs(60)));
        assert!(HAS_LOGGED.load(Ordering::Relaxed));
    }
}
