//! Tests of the history's documented guarantees.

use std::time::Duration;
use tachometer::{Engine, Error, History, ManualClock, Registry, Unit};
use test_support::{manual_engine_with_clock, manual_engine_with_own_metrics};

const START: Duration = Duration::from_secs(1_700_000_000);

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
}

fn fixture() -> Fixture {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let engine = manual_engine_with_clock(&registry, &clock);
    Fixture { registry, clock, engine }
}

impl Fixture {
    /// Advances the clock by `elapsed`, and takes a snapshot.
    fn step(&self, elapsed: Duration) {
        self.clock.advance(elapsed);
        self.engine.refresh();
    }
}

#[test]
fn settings_out_of_range_are_refused() {
    let Fixture { engine, .. } = fixture();
    let assert_refused = |builder: tachometer::history::HistoryBuilder, reason: &str| {
        let error = builder.start(&engine).expect_err(reason).to_string();
        assert!(error.contains(reason), "{error}");
    };
    let builder = History::builder;
    assert_refused(builder().max_bytes(1), "max_bytes");
    assert_refused(builder().tier(Duration::ZERO, seconds(1)), "a step of 0ns");
    assert_refused(builder().tier(seconds(2), seconds(1)), "is not between");
    assert_refused(builder().tier(seconds(1), Duration::MAX), "is not between");
    assert_refused(
        builder().tier(seconds(1), seconds(60)).tier(seconds(1), seconds(120)),
        "increase from tier to tier",
    );
    assert_refused(
        builder().tier(seconds(1), seconds(60)).tier(seconds(5), seconds(60)),
        "increase from tier to tier",
    );
    assert_refused(
        builder().tier(seconds(1), seconds(60)).tier(seconds(31), seconds(600)),
        "too short",
    );
    let five_tiers =
        (1..=5).fold(builder(), |builder, at| builder.tier(seconds(at), seconds(100 * at)));
    assert_refused(five_tiers, "5 tiers");
}

#[test]
fn a_missing_series_is_a_descriptive_error() {
    let fixture = fixture();
    let counter =
        fixture.registry.metric("work_total", "Work.").label("kind", "a").counter().unwrap();
    let history = History::builder().start(&fixture.engine).unwrap();
    assert_eq!(history.kept(), None);
    counter.inc();
    fixture.step(seconds(1));
    let message = |name: &str, labels: &[(&str, &str)]| {
        history.window(name, labels, seconds(60)).expect_err("no series matches").to_string()
    };
    assert!(message("other_total", &[]).contains("no metric with that name"));
    assert!(message("work_total", &[("kind", "b")]).contains("none of its series has"));
    let early = history.between("work_total", &[], seconds(1), seconds(2)).unwrap_err();
    assert!(early.to_string().contains("longer"), "{early}");
    let window = history.window("work_total", &[("kind", "a")], seconds(60)).unwrap();
    assert_eq!(window.increase(), Ok(1), "history began with the engine");
    for wrong in [window.count().map(drop), window.sum().map(drop), window.delta().map(drop)] {
        let Err(Error::NoSuchSeries { advice, .. }) = wrong else { panic!("{wrong:?}") };
        assert_eq!(advice, "work_total is of type counter");
    }
}

#[test]
fn updates_before_the_history_starts_are_in_no_window() {
    let fixture = fixture();
    let counter = fixture.registry.counter("work_total", "Work.").unwrap();
    let histogram = fixture.registry.histogram("size", "Size.").unwrap();
    counter.add(100);
    histogram.record(100);
    fixture.step(seconds(1));
    let history = History::builder().start(&fixture.engine).unwrap();
    counter.add(5);
    histogram.record(5);
    fixture.step(seconds(1));
    let window = |name| history.window(name, &[], seconds(3600)).unwrap();
    assert_eq!(window("work_total").increase(), Ok(5));
    assert_eq!((window("size").count(), window("size").sum()), (Ok(1), Ok(5)));
    assert_eq!(window("work_total").span(), seconds(1));
    assert_eq!(window("work_total").rate(), Ok(5.0));
    let points = window("work_total").series().next().unwrap().points();
    assert_eq!(points.iter().map(|point| point.1).collect::<Vec<_>>(), [Some(100.0), Some(105.0)]);
}

#[test]
fn a_rate_is_correct_from_the_second_snapshot() {
    let fixture = fixture();
    let counter = fixture.registry.counter("work_total", "Work.").unwrap();
    let history = History::builder().start(&fixture.engine).unwrap();
    // The rate leaves out the first snapshot's count, which accumulated over an unknown time.
    counter.add(1_000);
    for generation in 1..=10 {
        counter.add(10);
        fixture.step(seconds(1));
        let window = history.window("work_total", &[], seconds(60)).unwrap();
        assert_eq!(window.rate(), Ok(if generation == 1 { 0.0 } else { 10.0 }));
        assert_eq!(window.increase(), Ok(1_000 + 10 * generation));
    }
}

#[test]
fn updates_under_an_earlier_engine_are_in_no_window() {
    let registry = Registry::new();
    let counter = registry.counter("work_total", "Work.").unwrap();
    let clock = ManualClock::at(START);
    let engine = manual_engine_with_clock(&registry, &clock);
    counter.add(100);
    engine.stop();
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    counter.add(5);
    clock.advance(seconds(1));
    engine.refresh();
    counter.add(7);
    clock.advance(seconds(1));
    engine.refresh();
    // The first snapshot mixes the 100 of the earlier engine with the 5, so it is only a baseline.
    assert_eq!(history.window("work_total", &[], seconds(60)).unwrap().increase(), Ok(7));
}

#[test]
fn gaps_are_visible_but_clock_steps_are_not() {
    let fixture = fixture();
    let level = fixture.registry.gauge("level", "Level.").unwrap();
    let history = History::builder().start(&fixture.engine).unwrap();
    let mut expected = Vec::new();
    // Sets the gauge, takes a snapshot `elapsed_ms` later, and expects a point at `expected_ms`.
    let mut set_and_step = |value: f64, expected_ms: u64, elapsed_ms: u64| {
        level.set(value);
        fixture.step(Duration::from_millis(elapsed_ms));
        expected.push((START + Duration::from_millis(expected_ms), Some(value)));
    };
    set_and_step(1.0, 1_000, 1_000);
    set_and_step(2.0, 61_000, 60_000); // stopped for a minute
    set_and_step(3.0, 61_001, 0); // points are at least a millisecond apart
    fixture.clock.set_wall(START);
    set_and_step(4.0, 62_000, 1_000);
    set_and_step(5.0, 63_000, 1_000);
    fixture.clock.set_wall(START + seconds(100));
    set_and_step(6.0, 64_000, 1_000);
    let window = history.window("level", &[], seconds(200)).unwrap();
    assert_eq!(window.series().next().unwrap().points(), expected);
    assert_eq!(window.longest_gap(), seconds(60));
    assert_eq!(window.delta(), Ok(5.0));
}

#[test]
fn the_history_records_its_own_metrics() {
    let registry = Registry::new();
    let engine = manual_engine_with_own_metrics(&registry);
    let history = History::builder().max_bytes(80 << 10).start(&engine).unwrap();
    let wait =
        registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds).histogram().unwrap();
    for step in 0..3_000u64 {
        for more in 0..10 {
            wait.record((step * 10 + more) * 1_000_003);
        }
        engine.refresh();
        assert!(history.bytes() <= 80 << 10);
    }
    let snapshot = engine.refresh();
    assert!((10_000.0..=81_920.0).contains(&snapshot.gauge("tachometer_history_bytes").unwrap()));
    assert!(snapshot.gauge("tachometer_history_series").unwrap() > 20.0);
    let dropped = snapshot
        .counter_with("tachometer_history_dropped_chunks_total", &[("reason", "bytes")])
        .unwrap();
    assert!(dropped > 0);
    assert_eq!(snapshot.counter("tachometer_history_refused_series_total"), Ok(0));
    assert_eq!(snapshot.histogram("tachometer_history_append_seconds").unwrap().count(), 3_000);
}

#[test]
fn series_beyond_the_memory_limit_are_refused() {
    let fixture = fixture();
    let level = |at: usize| fixture.registry.metric("level", "Level.").label("at", at.to_string());
    let gauges: Vec<_> = (0..300).map(|at| level(at).gauge().unwrap()).collect();
    let history = History::builder().tier(seconds(1), seconds(60)).max_bytes(64 << 10);
    let history = history.start(&fixture.engine).unwrap();
    for step in 0..1_000u32 {
        for gauge in &gauges {
            gauge.set(f64::from(step));
        }
        fixture.step(seconds(1));
        assert!(history.bytes() <= 64 << 10);
    }
    assert!((31..300).contains(&history.series()), "{}", history.series());
}

mod queried {
    use super::{fixture, seconds};
    use std::time::Duration;
    use tachometer::query::{Answer, Query, Sample, Settings};
    use tachometer::{Counter, History, Unit};

    fn evaluate(history: &History, query: &str, at: Duration) -> Vec<f64> {
        let query = Query::parse(query).unwrap();
        let result = query.instant(history, at.as_millis() as i64, &Settings::default()).unwrap();
        let Answer::Vector(samples) = result else { panic!("{result:?}") };
        samples.iter().map(|sample| sample.value.as_float().unwrap()).collect()
    }

    #[test]
    fn queries_read_all_tiers() {
        let fixture = fixture();
        let work =
            fixture.registry.metric("work_total", "Work.").label("at", "a").counter().unwrap();
        let wait = fixture
            .registry
            .metric("wait_seconds", "Wait.")
            .unit(Unit::Nanoseconds)
            .histogram()
            .unwrap();
        let builder = History::builder().tier(seconds(1), seconds(120));
        let history = builder.tier(seconds(15), seconds(7_200)).start(&fixture.engine).unwrap();
        for second in 0..3_600u64 {
            work.add(3);
            wait.record_n(1_000_000 * (1 + second / 1_800), 2);
            fixture.step(seconds(1));
        }
        let now = super::START + seconds(3_600);
        let assert_near = |query: &str, at: Duration, expected: f64| {
            let actual = evaluate(&history, query, at);
            assert!(
                matches!(actual[..], [value] if (value - expected).abs() <= 0.01 * expected),
                "{query}: {actual:?}"
            );
        };
        assert_near(r#"rate(work_total{at="a"}[5m])"#, now, 3.0);
        assert_near("increase(work_total[50m])", now, 9_000.0);
        assert_near("work_total", now, 10_800.0);
        assert_near("work_total", now - seconds(1_800), 5_400.0);
        // Each second records two waits: of 1 ms in the first half hour, and of 2 ms in the second.
        for (at, wait) in [(now, 0.002), (now - seconds(2_000), 0.001)] {
            assert_near("histogram_quantile(0.99, rate(wait_seconds[5m]))", at, wait);
            assert_near("histogram_count(rate(wait_seconds[5m]))", at, 2.0);
            assert_near("histogram_sum(increase(wait_seconds[10m]))", at, 1_200.0 * wait);
        }
        assert_near("histogram_count(wait_seconds)", now - seconds(1_800), 3_600.0);
        assert_near("histogram_count(wait_seconds)", now, 7_200.0);
        assert_near("histogram_sum(wait_seconds)", now, 3_600.0 * 0.003);
        let query = Query::parse("rate(wait_seconds[2m])").unwrap();
        let Ok(Answer::Vector(samples)) =
            query.instant(&history, now.as_millis() as i64, &Settings::default())
        else {
            panic!("a vector")
        };
        assert!(matches!(&samples[0].value, Sample::Histogram(_)));
    }

    #[test]
    fn series_that_ended_are_stale() {
        let fixture = fixture();
        let metric = fixture.registry.metric("work_total", "Work.").expire_after(seconds(5));
        let work = metric.keys(["key"]).family_of::<Counter, [String; 1]>().unwrap();
        let history = History::builder().start(&fixture.engine).unwrap();
        work.at(["a"]).add(3);
        for _ in 0..60 {
            fixture.step(seconds(1));
        }
        assert_eq!(evaluate(&history, "work_total", super::START + seconds(3)), [3.0]);
        assert!(
            evaluate(&history, "work_total", super::START + seconds(60)).is_empty(),
            "the series is stale before the lookback ends"
        );
    }
}
