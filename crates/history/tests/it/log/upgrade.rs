//! Series that were stored in version 1 of the log format continue as the metric kinds that version
//! 2 adds: float counters, float histograms and summaries.

use crate::log::fixture::{START, TempDir, seconds, segments};
use std::path::Path;
use tachometer::query::{Answer, Query, Settings, Source as _};
use tachometer::{FloatCounter, History, ManualClock, Registry, SummarySettings};
use test_support::manual_engine_with_clock;

/// A history directory in version 1 of the format. It has the seconds 1 to 40 that
/// `tests/released/readers/kinds.rs` recorded.
const RELEASED: &str = "../../tests/released/7362652c/data/kinds/history";

/// Evaluates a query `second` seconds after [`START`], and returns the value of each series.
fn evaluate(history: &History, text: &str, second: u64) -> Vec<f64> {
    let time = (START + second) as i64 * 1_000;
    match Query::parse(text).unwrap().instant(history, time, &Settings::default()) {
        Ok(Answer::Vector(all)) => {
            all.iter().map(|sample| sample.value.as_float().unwrap()).collect()
        }
        other => panic!("{text}: {other:?}"),
    }
}

/// Copies [`RELEASED`] to `dir`, and continues that history with the current version. The new
/// process runs in seconds 42 to 81, and repeats the updates of seconds 1 to 40.
fn run_next_version(dir: &TempDir) -> History {
    std::fs::create_dir(dir.log()).unwrap();
    for (path, bytes) in segments(&Path::new(env!("CARGO_MANIFEST_DIR")).join(RELEASED)) {
        std::fs::write(dir.log().join(path.file_name().unwrap()), bytes).unwrap();
    }
    let (registry, clock) = (Registry::new(), ManualClock::at(seconds(START + 41)));
    let metric = |name| registry.metric(name, "Help.");
    let orders = metric("orders_total").float_counter().unwrap();
    let busy = metric("busy_seconds_total").float_counter().unwrap();
    let spent =
        metric("spent_total").keys(["shop"]).family_of::<FloatCounter, Vec<String>>().unwrap();
    let waits = metric("wait_seconds").float_histogram(&[0.25, 1.5]).unwrap();
    let scores = metric("score").float_histogram(&[-0.875, 0.5]).unwrap();
    let pauses = registry.summary("pause_seconds", "Help.", SummarySettings::new()).unwrap();
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().directory(dir.log()).start(&engine).unwrap();
    for second in 1..=40 {
        let wait = [0.125, 0.25, 0.5, 2.0][second % 4];
        orders.add(2.0);
        busy.add(0.125);
        spent.at(&["north"]).add(if second <= 10 { 1.0 } else { 0.25 });
        spent.at(&["south"]).add(3.0);
        waits.record(wait);
        scores.record(wait - 1.25);
        pauses.record(wait);
        clock.advance(seconds(1));
        engine.refresh();
    }
    history
}

/// Checks the history that [`run_next_version`] leaves.
fn check(history: &History) {
    assert!(history.damage().is_empty(), "{:?}", history.damage());
    // Each entry has a name, its number of series, and the sum of these series at the end of a run.
    for (name, series, total) in [
        ("orders_total", 1.0, 80.0),
        ("busy_seconds_total", 1.0, 5.0),
        ("spent_total", 2.0, 137.5),
        ("wait_seconds_bucket", 3.0, 90.0),
        ("wait_seconds_sum", 1.0, 28.75),
        ("wait_seconds_count", 1.0, 40.0),
        ("score_bucket", 3.0, 90.0),
        ("score_sum", 1.0, -21.25),
        ("score_count", 1.0, 40.0),
        ("pause_seconds_sum", 1.0, 28.75),
        ("pause_seconds_count", 1.0, 40.0),
    ] {
        for second in [40, 81] {
            assert_eq!(evaluate(history, &format!("sum({name})"), second), [total], "{name}");
        }
        // The range has the last 20 samples of the first run, and all 40 of the second run.
        let samples = format!("count_over_time({name}[61s])");
        assert_eq!(evaluate(history, &samples, 81), vec![60.0; series as usize], "{name}");
    }
    // The summary has seven quantiles.
    assert_eq!(evaluate(history, "count_over_time(pause_seconds[61s])", 81), [60.0; 7]);
    // Returns the increase from second 21 to 81, which covers 59 updates. PromQL extrapolates these
    // 60 seconds to the range of 61, so undo that.
    let increase = |text: &str| {
        let results = evaluate(history, text, 81);
        assert_eq!(results.len(), 1, "{text}");
        (results[0] * 60.0 / 61.0 * 1e6).round() / 1e6
    };
    assert_eq!(increase("increase(orders_total[61s])"), 2.0 * 59.0);
    assert_eq!(increase("increase(busy_seconds_total[61s])"), 0.125 * 59.0);
    assert_eq!(increase("increase(score_count[61s])"), 59.0);
    assert_eq!(increase("increase(wait_seconds_bucket{le='1.5'}[61s])"), 44.0);
    assert_eq!(increase("histogram_count(increase(wait_seconds[61s]))"), 59.0);
    let p99 = evaluate(history, "histogram_quantile(0.99, rate(wait_seconds[61s]))", 81);
    assert!((p99[0] - 2.0).abs() < 0.02, "{p99:?}");

    let window = |name| history.window(name, &[], seconds(600)).unwrap();
    assert_eq!(window("orders_total").increase(), Ok(160));
    assert_eq!(window("busy_seconds_total").float_increase(), Ok(10.0));
    // In format 1, this counter changed its unit in second 11.
    assert_eq!(window("spent_total").float_increase(), Ok(275.0));
    let waits = window("wait_seconds").histogram().unwrap();
    let explicit = waits.explicit().unwrap();
    assert_eq!(
        (explicit.cumulative(), explicit.count(), explicit.sum()),
        (&[40, 60][..], 80, 57.5)
    );
    for (name, kind) in
        [("spent_total", "counter"), ("score", "histogram"), ("pause_seconds", "summary")]
    {
        assert_eq!(history.metadata(Some(name))[0].kind, kind);
    }
}

#[test]
fn queries_and_windows_span_the_upgrade() {
    let dir = TempDir::new();
    check(&run_next_version(&dir));
    check(&History::builder().directory(dir.log()).open().unwrap());
}

#[test]
fn a_format_1_window_includes_the_first_fractional_increment() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join(RELEASED);
    let history = History::builder().directory(released).open().unwrap();
    let spent = history.window("spent_total", &[], seconds(600)).unwrap();
    assert_eq!((spent.increase(), spent.float_increase()), (Ok(137_500_000_000), Ok(137.5)));
}

#[test]
fn the_mean_of_a_summary_is_correct_from_its_first_value() {
    // The negative case needs a wider tolerance. As in Prometheus, `rate` extrapolates a negative
    // sum to half a sample interval before its start, but does not do that for the count.
    for (value, query_seconds, tolerance) in [(30.0, [10, 30], 1e-9), (-30.0, [25, 30], 1.0)] {
        let (dir, registry) = (TempDir::new(), Registry::new());
        let clock = ManualClock::at(seconds(START));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().directory(dir.log()).start(&engine).unwrap();
        let mut summary = None;
        for second in 1..=30 {
            if second == 10 {
                let new = registry.summary("request_seconds", "Help.", SummarySettings::new());
                summary.insert(new.unwrap()).record(value);
            }
            clock.advance(seconds(1));
            engine.refresh();
        }
        let check = |history: &History| {
            let mean = "rate(request_seconds_sum[5m]) / rate(request_seconds_count[5m])";
            for second in query_seconds {
                let results = evaluate(history, mean, second);
                assert!((results[0] - value).abs() < tolerance, "{results:?} at {second}");
            }
        };
        check(&history);
        drop(history);
        check(&History::builder().directory(dir.log()).open().unwrap());
    }
}

#[test]
fn a_window_over_a_change_of_bounds_keeps_only_the_shared_bounds() {
    let dir = TempDir::new();
    let run = |first, bounds: &[f64]| {
        let (registry, clock) = (Registry::new(), ManualClock::at(seconds(START + first)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().directory(dir.log()).start(&engine).unwrap();
        let sizes = registry.metric("size", "Help.").float_histogram(bounds).unwrap();
        for value in [-1.0, 1.5, 2.5, 3.5] {
            sizes.record(value);
            clock.advance(seconds(1));
            engine.refresh();
        }
        history
    };
    drop(run(0, &[1.0, 2.0]));
    let history = run(10, &[2.0, 3.0]);
    let sizes = history.window("size", &[], seconds(60)).unwrap().histogram().unwrap();
    let explicit = sizes.explicit().unwrap();
    assert_eq!((explicit.bounds(), explicit.cumulative()), (&[2.0][..], &[4][..]));
    assert_eq!((explicit.count(), explicit.sum()), (8, 13.0));
    // PromQL still has all buckets of each run. The `+Inf` bucket sorts first.
    assert_eq!(evaluate(&history, "size_bucket", 4), [4.0, 1.0, 2.0]);
    assert_eq!(evaluate(&history, "size_bucket", 14), [4.0, 2.0, 3.0]);
}
