//! When a query's window moves forward, the history updates a histogram's increase from the
//! previous evaluation. The result must be the same as reading all snapshots in the window.

use std::time::Duration;
use tachometer::query::{Context, Query, Settings};
use tachometer::{Histogram, History, ManualClock, Registry};
use test_support::manual_engine_with_clock;

#[test]
fn a_sliding_window_equals_one_that_is_read_in_full() {
    let (registry, start) = (Registry::new(), 1_700_000_000);
    let clock = ManualClock::at(Duration::from_secs(start));
    let engine = manual_engine_with_clock(&registry, &clock);
    let sizes = registry.metric("sizes", "Sizes.").histogram().unwrap();
    let [sliding, fresh] = [(); 2].map(|()| History::builder().start(&engine).unwrap());
    let query = Query::parse("increase(sizes[20s])").unwrap();
    // The run spans several of the history's blocks of 240 snapshots. Buckets empty and refill, and
    // at times the whole window is empty.
    for second in 1..=800 {
        let count = if second % 200 > 160 { 0 } else { second % 4 };
        for index in 0..count {
            sizes.record((second * 37 + index) % 90 + second / 100 * 50);
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh();
        let now_ms = (start + second) as i64 * 1_000;
        let evaluate = |history: &History| query.instant(history, now_ms, &Settings::default());
        let incremental = evaluate(&sliding).unwrap();
        // `fresh` is queried only every 21 seconds, so its windows do not overlap and nothing is
        // reused.
        if second % 21 == 0 {
            assert_eq!(incremental, evaluate(&fresh).unwrap(), "at second {second}");
        }
    }
}

#[test]
fn a_window_slides_across_tiers_and_restarts() {
    let seconds = Duration::from_secs;
    let (registry, start) = (Registry::new(), 1_700_000_000);
    let clock = ManualClock::at(seconds(start));
    let engine = manual_engine_with_clock(&registry, &clock);
    let sizes = registry.metric("sizes", "Sizes.").expire_after(seconds(5));
    let sizes = sizes.keys(["key"]).family_of::<Histogram, [String; 1]>().unwrap();
    let builder = History::builder().tier(seconds(1), seconds(60)).tier(seconds(2), seconds(3_600));
    let [sliding, fresh] = [(); 2].map(|()| builder.clone().start(&engine).unwrap());
    // The finest tier has this range only while it still retains a closed block.
    let query = Query::parse("increase(sizes[100s])").unwrap();
    for second in 1..=1_800 {
        // The series expires for a short time, and later for more than a block of either tier.
        if second % 130 < 110 && !(700..1_500).contains(&second) {
            sizes.at(["a"]).record(second * 37 % 90 + second / 100 * 50);
        }
        clock.advance(seconds(1));
        engine.refresh();
        let now_ms = (start + second) as i64 * 1_000;
        let evaluate = |history: &History| query.instant(history, now_ms, &Settings::default());
        let incremental = evaluate(&sliding).unwrap();
        // A window that has moved by more than a quarter of its length is read in full.
        if second % 29 == 0 {
            assert_eq!(incremental, evaluate(&fresh).unwrap(), "at second {second}");
        }
    }
}

#[test]
fn a_quantile_of_rates_does_not_hold_all_of_their_buckets() {
    let (registry, start) = (Registry::new(), 1_700_000_000);
    let clock = ManualClock::at(Duration::from_secs(start));
    let engine = manual_engine_with_clock(&registry, &clock);
    let sizes = registry.metric("sizes", "Sizes.").histogram().unwrap();
    let history = History::builder().start(&engine).unwrap();
    for second in 0..300 {
        for index in 0..200 {
            sizes.record(index * index + second);
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    let span = ((start + 20) as i64 * 1_000, (start + 300) as i64 * 1_000);
    let evaluate = |text: &str, limit_bytes| {
        let context = Context::new(Settings::default()).max_bytes(limit_bytes);
        Query::parse(text).unwrap().range_in(&history, span, 1_000, &context)
    };
    for q in ["0", "0.3", "0.99", "1", "2", "NaN", "time() % 10 / 10"] {
        // Multiplying by one makes the evaluator keep the whole histograms.
        let whole = format!("histogram_quantile({q}, rate(sizes[10s]) * 1)");
        let direct = format!("histogram_quantile({q}, rate(sizes[10s]))");
        let [whole, direct] = [whole, direct].map(|text| evaluate(&text, usize::MAX).unwrap());
        assert_eq!(format!("{direct:?}"), format!("{whole:?}"), "{q}");
    }
    // The whole histograms do not fit in 1 MiB, but the direct form does not keep them.
    assert!(evaluate("histogram_quantile(0.9, rate(sizes[10s]) * 1)", 1 << 20).is_err());
    assert!(evaluate("histogram_quantile(0.9, rate(sizes[10s]))", 1 << 20).is_ok());
}
