//! `rate` and `increase` include the first increments of a series, if the series is known to have
//! started at zero.

use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::{
    Clock as _, Counter, Engine, FloatHistogram, Histogram, History, ManualClock, Registry,
};
use tachometer_engine::external::{
    Collected, CollectedFamily, CollectedValue, ExternalValue, Origin, SCRAPE_TIME, SeriesKey,
    Table,
};
use tachometer_engine::{Buckets, Definition, Kind, Precision, Unit};
use test_support::manual_engine_with_clock;

struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
}

impl Fixture {
    fn new() -> Fixture {
        let (registry, clock) =
            (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
        let engine = manual_engine_with_clock(&registry, &clock);
        Fixture { registry, clock, engine }
    }

    fn start_history(&self) -> History {
        History::builder().start(&self.engine).unwrap()
    }

    /// Takes one snapshot per second for `seconds`.
    fn run(&self, seconds: u64) {
        for _ in 0..seconds {
            self.clock.advance(Duration::from_secs(1));
            self.engine.refresh();
        }
    }

    /// Evaluates a query at the current time, and returns its single value rounded to six decimals.
    /// Asserts that an instant query and a range query agree.
    fn evaluate(&self, history: &History, text: &str) -> Option<f64> {
        let (query, settings) = (Query::parse(text).unwrap(), Settings::default());
        let now = self.clock.now().unix.as_millis() as i64;
        let round = |value: f64| (value * 1e6).round() / 1e6;
        let Ok(Answer::Vector(samples)) = query.instant(history, now, &settings) else { panic!() };
        assert!(samples.len() <= 1, "{text}: {samples:?}");
        let value = samples.first().map(|sample| round(sample.value.as_float().unwrap()));
        let range = query.range(history, (now - 1_000, now), 1_000, &settings);
        let Ok(Answer::Matrix(ranges)) = range else { panic!() };
        let last = ranges.first().and_then(|range| range.floats.last());
        assert_eq!(last.filter(|last| last.0 == now).map(|last| round(last.1)), value, "{text}");
        value
    }
}

#[test]
fn a_first_increment_counts_until_it_leaves_the_window() {
    let fixture = Fixture::new();
    let errors = fixture
        .registry
        .metric("errors_total", "Errors.")
        .keys(["kind"])
        .family_of::<Counter, [String; 1]>();
    let (errors, history) = (errors.unwrap(), fixture.start_history());
    fixture.run(100);
    errors.at(["io"]).add(3);
    fixture.run(1);
    let evaluate = |query| fixture.evaluate(&history, query);
    assert_eq!(evaluate("increase(errors_total[1m])"), Some(3.0));
    assert_eq!(evaluate("rate(errors_total[1m])"), Some(0.05));
    assert_eq!(evaluate("round(irate(errors_total[1m]))"), Some(3.0));
    // Other functions see only what was stored.
    assert_eq!(evaluate("count_over_time(errors_total[1m])"), Some(1.0));
    assert_eq!(evaluate("min_over_time(errors_total[1m])"), Some(3.0));
    assert_eq!(evaluate("errors_total offset 500ms"), None);
    fixture.run(59);
    assert_eq!(evaluate("increase(errors_total[1m])"), Some(3.0));
    fixture.run(1);
    assert_eq!(evaluate("increase(errors_total[1m])"), Some(0.0));
    fixture.run(1_500);
    assert_eq!(evaluate("round(increase(errors_total[1h]))"), Some(3.0), "from the coarser tier");
}

#[test]
fn increments_before_the_first_snapshot_count() {
    let fixture = Fixture::new();
    let history = fixture.start_history();
    fixture.registry.counter("errors_total", "Errors.").unwrap().add(2);
    fixture.run(1);
    assert_eq!(fixture.evaluate(&history, "increase(errors_total[1m])"), Some(2.0));
}

#[test]
fn a_new_histogram_counts_from_zero_in_its_native_and_classic_forms() {
    let fixture = Fixture::new();
    let sizes = fixture
        .registry
        .metric("size", "Sizes.")
        .keys(["kind"])
        .family_of::<Histogram, [String; 1]>()
        .unwrap();
    let history = fixture.start_history();
    fixture.run(5);
    for size in [10, 30] {
        sizes.at(["a"]).record(size);
    }
    for seconds in [1, 20] {
        fixture.run(seconds);
        let evaluate = |query| fixture.evaluate(&history, query);
        assert_eq!(evaluate("histogram_count(increase(size[1m]))"), Some(2.0));
        assert_eq!(evaluate("histogram_sum(increase(size[1m]))"), Some(40.0));
        assert_eq!(evaluate("increase(size_count[1m])"), Some(2.0));
        assert_eq!(evaluate("increase(size_bucket{le='+Inf'}[1m])"), Some(2.0));
    }
}

#[test]
fn a_series_that_returns_with_a_larger_value_counts_in_full() {
    let fixture = Fixture::new();
    let errors =
        fixture.registry.metric("errors_total", "Errors.").expire_after(Duration::from_secs(3));
    let errors = errors.keys(["kind"]).family_of::<Counter, [String; 1]>().unwrap();
    let history = fixture.start_history();
    fixture.run(2);
    errors.at(["io"]).add(2);
    fixture.run(20);
    assert_eq!(fixture.evaluate(&history, "errors_total"), None);
    errors.at(["io"]).add(5);
    fixture.run(1);
    assert_eq!(fixture.evaluate(&history, "increase(errors_total[1m])"), Some(7.0));
}

#[test]
fn a_history_that_starts_late_shows_no_spike() {
    let fixture = Fixture::new();
    let requests = fixture.registry.counter("requests_total", "Requests.").unwrap();
    requests.add(1_000_000);
    fixture.run(5);
    let history = fixture.start_history();
    fixture.run(5);
    assert_eq!(fixture.evaluate(&history, "increase(requests_total[1m])"), Some(0.0));
}

#[test]
fn a_collected_counter_counts_from_zero() {
    let fixture = Fixture::new();
    let history = fixture.start_history();
    fixture.run(5);
    let mut collected = Collected::new(&fixture.registry);
    let series = vec![(Vec::new(), CollectedValue::Counter(3.0))];
    let (name, help) = ("errors_total".to_owned(), "Errors.".to_owned());
    assert!(collected.update(&[CollectedFamily { name, help, series }]).is_empty());
    fixture.run(5);
    assert_eq!(fixture.evaluate(&history, "increase(errors_total[1m])"), Some(3.0));
}

#[test]
fn a_float_histogram_counts_from_zero() {
    let fixture = Fixture::new();
    let sizes = fixture
        .registry
        .metric("size", "Sizes.")
        .buckets(Buckets::computed(&[1.0, 5.0]))
        .keys(["kind"])
        .family_of::<FloatHistogram, Vec<String>>();
    let (sizes, history) = (sizes.unwrap(), fixture.start_history());
    fixture.run(5);
    for size in [0.5, 3.0] {
        sizes.at(&["a"]).record(size);
    }
    for seconds in [1, 20] {
        fixture.run(seconds);
        let evaluate = |query| fixture.evaluate(&history, query);
        assert_eq!(evaluate("histogram_count(increase(size[1m]))"), Some(2.0));
        assert_eq!(evaluate("increase(size_sum[1m])"), Some(3.5));
        assert_eq!(evaluate("increase(size_bucket{le='1.0'}[1m])"), Some(1.0));
    }
}

#[test]
fn the_total_of_a_float_counter_is_not_counted_again_after_its_first_fraction() {
    let fixture = Fixture::new();
    let history = fixture.start_history();
    let work = |part: &str| {
        let scope = fixture.registry.scope([("part", part)]).unwrap();
        scope.metric("work_total", "Work.").float_counter().unwrap()
    };
    let (first, second) = (work("a"), work("b"));
    first.add(1_000.0);
    second.add(1_000.0);
    fixture.run(100);
    first.add(0.5);
    fixture.run(30);
    let evaluate = |query| fixture.evaluate(&history, query);
    assert_eq!(evaluate("round(increase(work_total{part='a'}[1m]), 0.1)"), Some(0.5));
    assert_eq!(evaluate("increase(work_total{part='b'}[1m])"), Some(0.0));
}

#[test]
fn a_window_includes_the_first_fractional_increment() {
    // After an hour, only the coarser tier has the increments.
    for seconds in [5, 3_600] {
        let fixture = Fixture::new();
        let history = fixture.start_history();
        let work = fixture.registry.metric("work_total", "Work.").float_counter().unwrap();
        for amount in [2.0, 3.0, 0.5, 1.25] {
            fixture.run(2);
            work.add(amount);
        }
        fixture.run(seconds);
        let window = history.window("work_total", &[], Duration::from_secs(7_200)).unwrap();
        assert_eq!(
            (window.increase(), window.float_increase()),
            (Ok(6), Ok(6.75)),
            "after {seconds} s"
        );
    }
}

#[test]
fn a_window_adds_whole_and_fractional_float_counters() {
    let fixture = Fixture::new();
    let history = fixture.start_history();
    let work = |part: &str| {
        let scope = fixture.registry.scope([("part", part)]).unwrap();
        scope.metric("work_total", "Work.").float_counter().unwrap()
    };
    let whole = work("a");
    fixture.run(1);
    whole.add(2.0);
    fixture.run(5);
    work("b").add(0.5);
    fixture.run(5);
    let window = history.window("work_total", &[], Duration::from_secs(60)).unwrap();
    assert_eq!(window.float_increase().unwrap(), 2.5);
    // The first and the last snapshot are 10 seconds apart.
    assert_eq!(window.rate().unwrap(), 0.25);
}

#[test]
fn a_negative_value_does_not_restart_a_histogram() {
    let fixture = Fixture::new();
    let history = fixture.start_history();
    let size = fixture.registry.metric("size", "Sizes.").float_histogram(&[1.0, 5.0]).unwrap();
    for _ in 0..100 {
        size.record(2.0);
    }
    fixture.run(100);
    size.record(-1.0);
    fixture.run(30);
    assert_eq!(fixture.evaluate(&history, "size_count"), Some(101.0));
    assert_eq!(fixture.evaluate(&history, "round(increase(size_count[1m]))"), Some(1.0));
    assert_eq!(fixture.evaluate(&history, "histogram_avg(rate(size[1m]))"), Some(-1.0));
}

#[test]
fn collected_values_that_fall_are_resets_and_stay_in_their_buckets() {
    let fixture = Fixture::new();
    let history = fixture.start_history();
    let mut collected = Collected::new(&fixture.registry);
    let family = |name: &str, value| {
        let (name, series) = (name.to_owned(), vec![(Vec::new(), value)]);
        CollectedFamily { name, help: "Help.".to_owned(), series }
    };
    // The source restarts after the second update, so the increases are 2.5 + 0.75 and 4 + 4.
    for (work, count) in [(0.0, 0), (2.5, 4), (0.25, 2), (0.75, 4)] {
        let (buckets, sum) = (vec![(0.25, 0), (0.5, count)], 0.49 * count as f64);
        let sizes = family("size", CollectedValue::Histogram { buckets, sum, count });
        let work = family("work_total", CollectedValue::Counter(work));
        assert!(collected.update(&[sizes, work]).is_empty());
        fixture.run(20);
    }
    let evaluate = |query| fixture.evaluate(&history, query);
    assert_eq!(evaluate("resets(work_total[10m])"), Some(1.0));
    assert_eq!(evaluate("increase(work_total[10m])"), Some(3.25));
    assert_eq!(evaluate("histogram_count(increase(size[10m]))"), Some(8.0));
    // All values are in the bucket from 0.25 to 0.5, within which the quantile is interpolated.
    assert_eq!(evaluate("histogram_quantile(0.99, rate(size[10m]))"), Some(0.4975));
    assert_eq!(evaluate("histogram_quantile(0.99, rate(size_bucket[10m]))"), Some(0.4975));
    let window = |name| history.window(name, &[], Duration::from_secs(600)).unwrap();
    assert_eq!(window("work_total").float_increase(), Ok(3.25));
    let sizes = window("size").histogram().unwrap();
    assert_eq!((sizes.count(), sizes.sum_exported(), sizes.max()), (8, 3.92, None));
}

#[test]
fn a_series_that_loses_and_regains_the_engines_labels_is_not_counted_again() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).label("node", "1");
    let fixture = Fixture { engine: engine.start().unwrap(), registry, clock };
    let history = fixture.start_history();
    let record = |registry: &Registry, count: u64| {
        registry.counter("jobs_total", "Jobs.").unwrap().add(count);
        registry.histogram("size", "Sizes.").unwrap().record_n(7, count);
        fixture.run(20);
    };
    let assert_total = |total: u64| {
        let window = |name| history.window(name, &[], Duration::from_secs(600)).unwrap();
        assert_eq!(window("jobs_total").increase().unwrap(), total);
        assert_eq!(window("size").count().unwrap(), total);
    };
    fixture.run(1);
    record(&fixture.registry, 10);
    assert_total(10);

    // The engine adds `node="1"` to the unscoped series, which would make them duplicates of this
    // scope's series. The unscoped series therefore lose that label while the scope exists.
    let scope = fixture.registry.scope([("node", "1")]).unwrap();
    record(&scope, 100);
    assert_total(110);

    scope.unregister();
    fixture.run(20);
    record(&fixture.registry, 1);
    assert_total(111);
}

#[test]
fn an_idle_histogram_that_restarts_stays_empty_in_later_blocks() {
    let fixture = Fixture::new();
    let history = fixture.start_history();
    let size = fixture.registry.histogram("size", "Sizes.").unwrap();
    size.record_n(7, 3);
    // Blocks have 240 rows. The histogram restarts in the second block, and then stays empty for
    // two more.
    fixture.run(300);
    size.unregister();
    let _restarted = fixture.registry.histogram("size", "Sizes.").unwrap();
    fixture.run(700);
    for offset in (50..700).step_by(100) {
        assert_eq!(fixture.evaluate(&history, &format!("size_count offset {offset}s")), Some(0.0));
        let window = history.window("size", &[], Duration::from_secs(offset)).unwrap();
        assert_eq!(window.count().unwrap(), 0);
    }
}

#[test]
fn a_scraped_counter_shows_no_spike() {
    let fixture = Fixture::new();
    let history = fixture.start_history();
    fixture.run(5);
    let definition = Definition {
        name: "requests_total".to_owned(),
        help: "Requests.".to_owned(),
        kind: Kind::Counter,
        unit: Unit::None,
        precision: Precision::Two,
        buckets: Buckets::Auto,
    };
    let mut table = Table::new(&fixture.registry, Origin::Scraped);
    let (key, value) = (SeriesKey::new(&definition.name, &[]), ExternalValue::Number(1e6));
    table.update(|update| update.set(key, definition.kind, value, || (definition.clone(), vec![])));
    fixture.run(5);
    assert_eq!(fixture.evaluate(&history, "requests_total"), Some(1e6));
    assert_eq!(fixture.evaluate(&history, "increase(requests_total[1m])"), Some(0.0));
    let window = history.window("requests_total", &[], Duration::from_secs(60)).unwrap();
    assert_eq!(window.increase(), Ok(0));
}

#[test]
fn a_sum_that_is_negative_or_unknown_is_an_error() {
    let fixture = Fixture::new();
    let history = fixture.start_history();
    let scores = fixture.registry.metric("score", "Scores.").float_histogram(&[1.0]).unwrap();
    let sum_after = |value: f64| {
        fixture.run(10);
        scores.record(value);
        fixture.run(1);
        history.window("score", &[], Duration::from_secs(5)).unwrap().sum().ok()
    };
    assert_eq!([2.0, -3.0, f64::NAN, 2.0].map(sum_after), [Some(2_000_000_000), None, None, None]);
}

#[test]
fn a_collected_series_with_its_own_clock_counts_from_the_previous_reading() {
    let fixture = Fixture::new();
    let (history, mut collected) = (fixture.start_history(), Collected::new(&fixture.registry));
    let family = |name: &str, value| CollectedFamily {
        name: name.to_owned(),
        help: "Help.".to_owned(),
        series: vec![(Vec::new(), value)],
    };
    for reading in 0..8 {
        fixture.run(9);
        let time = CollectedValue::ScrapeTime(fixture.clock.now().unix.as_secs_f64() + 1.0);
        let mut families = vec![family(SCRAPE_TIME, time)];
        if reading >= 4 {
            let sizes = CollectedValue::Histogram { buckets: vec![(1.0, 3)], sum: 2.0, count: 3 };
            families.push(family("errors_total", CollectedValue::Counter(3.0)));
            families.push(family("size", sizes));
        }
        assert!(collected.update(&families).is_empty());
        fixture.run(1);
        let evaluate = |query| fixture.evaluate(&history, query);
        if reading == 4 {
            assert_eq!(evaluate("round(irate(errors_total[1m]), 0.01)"), Some(0.3));
        }
        for query in [
            "increase(errors_total[1m])",
            "histogram_count(increase(size[1m]))",
            "increase(size_count[1m])",
            "increase(size_bucket{le='+Inf'}[1m])",
        ] {
            assert_eq!(evaluate(query), (reading >= 4).then_some(3.0), "{query} {reading}");
        }
    }
}
