//! Series that have come and gone do not take the memory of those that remain.

use crate::log::fixture::{START, TempDir, builder, flush, points, seconds};
use tachometer::query::{Answer, Query, Settings};
use tachometer::{History, ManualClock, Registry};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::manual_engine_with_clock;

#[test]
#[ignore = "slow"]
fn the_memory_of_a_burst_of_series_is_freed_when_they_expire() {
    let dir = TempDir::new();
    let registry = Registry::new();
    let clock = ManualClock::at(seconds(START));
    let engine = manual_engine_with_clock(&registry, &clock);
    let builder = || {
        let builder = History::builder().directory(dir.log());
        builder.tier(seconds(1), seconds(60)).tier(seconds(2), seconds(120))
    };
    let history = builder().start(&engine).unwrap();
    history.loaded(WAIT_TIMEOUT).unwrap();
    let burst = registry.scope([("burst", "yes")]).unwrap();
    for index in 0..5_000 {
        burst.metric("level", "Level.").label("at", index.to_string()).gauge().unwrap();
    }
    engine.refresh();
    let burst_bytes = history.bytes();

    // These series come last in the history's tables.
    let work = registry.counter("work_total", "Work.").unwrap();
    let size = registry.histogram("size", "Size.").unwrap();
    burst.unregister();
    let query = Query::parse("work_total + histogram_count(size)").unwrap();
    let settings = Settings { lookback: seconds(10), ..Settings::default() };
    for second in 1..=1_200 {
        work.inc();
        size.record(second);
        clock.advance(seconds(1));
        engine.refresh();
        let result = query.instant(&history, (START + second) as i64 * 1_000, &settings);
        let Ok(Answer::Vector(samples)) = result else { panic!("{result:?}") };
        assert_eq!(samples[0].value.as_float(), Some(2.0 * second as f64));
    }
    assert_eq!(history.series(), 2);
    assert!(history.bytes() < burst_bytes / 8, "{} of {burst_bytes} bytes", history.bytes());

    flush(&history);
    for history in [history, builder().open().unwrap()] {
        assert!(points(&history, "work_total").iter().all(|&(time, value)| value == time as f64));
        // The window starts at an odd second, as the rows of the coarse tier do.
        assert_eq!(history.window("size", &[], seconds(101)).unwrap().count().unwrap(), 101);
    }
}

#[test]
fn loading_into_a_smaller_limit_keeps_the_series_that_were_seen_last() {
    const LIMIT: usize = 512 << 10;
    let dir = TempDir::new();
    let registry = Registry::new();
    let clock = ManualClock::at(seconds(START));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = builder(&dir.log()).start(&engine).unwrap();
    let oldest = registry.counter("oldest_total", "It is always there.").unwrap();
    for round in 0..30 {
        let scope = registry.scope([("round", round.to_string())]).unwrap();
        for index in 0..100 {
            let metric = scope.metric("level", "Level.").label("at", index.to_string());
            metric.gauge().unwrap().set(1.0);
        }
        for _ in 0..3 {
            oldest.inc();
            clock.advance(seconds(1));
            engine.refresh();
        }
        scope.unregister();
    }
    flush(&history);
    drop((history, engine));

    let loaded = builder(&dir.log()).max_bytes(LIMIT).open().unwrap();
    assert!(loaded.bytes() <= LIMIT && loaded.series() < 3_000, "{} series", loaded.series());
    let stored = |round: &str| {
        let window = loaded.between("level", &[("round", round)], seconds(0), seconds(2 * START));
        window.map_or(0, |window| window.series().count())
    };
    assert_eq!(["0", "28", "29"].map(stored), [0, 100, 100]);
    assert_eq!(points(&loaded, "oldest_total").last(), Some(&(90, 90.0)));
}
