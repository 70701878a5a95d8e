//! The first increments of a series count for `rate` and `increase` if the series is known to have started at zero.

use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::{Clock as _, Counter, Engine, Histogram, History, ManualClock, Registry};
use tachometer_engine::external::{
    Collected, CollectedFamily, CollectedValue, ExternalValue, Origin, SeriesKey, Table,
};
use tachometer_engine::{Buckets, Definition, Kind, Precision, Unit};
use test_support::by_hand_with;

struct Host {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
}

impl Host {
    fn new() -> Host {
        let (registry, clock) =
            (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
        let engine = by_hand_with(&registry, &clock);
        Host { registry, clock, engine }
    }

    fn history(&self) -> History {
        History::builder().start(&self.engine).unwrap()
    }

    fn run(&self, seconds: u64) {
        for _ in 0..seconds {
            self.clock.advance(Duration::from_secs(1));
            self.engine.refresh();
        }
    }

    /// The only value of a query now, rounded to six digits. An instant and a range query must agree on it.
    fn ask(&self, history: &History, text: &str) -> Option<f64> {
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
fn a_new_member_counts_until_it_leaves_the_window() {
    let host = Host::new();
    let errors = host.registry.metric("errors_total", "Errors.").family::<Counter, 1>(["kind"]);
    let (errors, history) = (errors.unwrap(), host.history());
    host.run(100);
    errors.at(["io"]).add(3);
    host.run(1);
    let ask = |query| host.ask(&history, query);
    assert_eq!(ask("increase(errors_total[1m])"), Some(3.0));
    assert_eq!(ask("rate(errors_total[1m])"), Some(0.05));
    assert_eq!(ask("round(irate(errors_total[1m]))"), Some(3.0));
    // Other functions see only what was stored.
    assert_eq!(ask("count_over_time(errors_total[1m])"), Some(1.0));
    assert_eq!(ask("min_over_time(errors_total[1m])"), Some(3.0));
    assert_eq!(ask("errors_total offset 500ms"), None);
    host.run(59);
    assert_eq!(ask("increase(errors_total[1m])"), Some(3.0));
    host.run(1);
    assert_eq!(ask("increase(errors_total[1m])"), Some(0.0));
    host.run(1_500);
    assert_eq!(ask("round(increase(errors_total[1h]))"), Some(3.0), "from the coarser tier");
}

#[test]
fn increments_before_the_first_snapshot_count() {
    let host = Host::new();
    let history = host.history();
    host.registry.counter("errors_total", "Errors.").unwrap().add(2);
    host.run(1);
    assert_eq!(host.ask(&history, "increase(errors_total[1m])"), Some(2.0));
}

#[test]
fn a_new_histogram_counts_in_both_forms() {
    let host = Host::new();
    let sizes = host.registry.metric("size", "Sizes.").family::<Histogram, 1>(["kind"]).unwrap();
    let history = host.history();
    host.run(5);
    [10, 30].into_iter().for_each(|size| sizes.at(["a"]).record(size));
    for seconds in [1, 20] {
        host.run(seconds);
        let ask = |query| host.ask(&history, query);
        assert_eq!(ask("histogram_count(increase(size[1m]))"), Some(2.0));
        assert_eq!(ask("histogram_sum(increase(size[1m]))"), Some(40.0));
        assert_eq!(ask("increase(size_count[1m])"), Some(2.0));
        assert_eq!(ask("increase(size_bucket{le='+Inf'}[1m])"), Some(2.0));
    }
}

#[test]
fn a_series_that_returns_with_a_larger_value_counts_in_full() {
    let host = Host::new();
    let errors =
        host.registry.metric("errors_total", "Errors.").expire_after(Duration::from_secs(3));
    let (errors, history) = (errors.family::<Counter, 1>(["kind"]).unwrap(), host.history());
    host.run(2);
    errors.at(["io"]).add(2);
    host.run(20);
    assert_eq!(host.ask(&history, "errors_total"), None);
    errors.at(["io"]).add(5);
    host.run(1);
    assert_eq!(host.ask(&history, "increase(errors_total[1m])"), Some(7.0));
}

#[test]
fn a_history_that_starts_late_shows_no_spike() {
    let host = Host::new();
    let requests = host.registry.counter("requests_total", "Requests.").unwrap();
    requests.add(1_000_000);
    host.run(5);
    let history = host.history();
    host.run(5);
    assert_eq!(host.ask(&history, "increase(requests_total[1m])"), Some(0.0));
}

#[test]
fn a_collected_counter_counts_from_zero() {
    let host = Host::new();
    let history = host.history();
    host.run(5);
    let mut collected = Collected::new(&host.registry);
    let series = vec![(Vec::new(), CollectedValue::Counter(3.0))];
    let (name, help) = ("errors_total".to_owned(), "Errors.".to_owned());
    assert!(collected.update(&[CollectedFamily { name, help, series }]).is_empty());
    host.run(5);
    assert_eq!(host.ask(&history, "increase(errors_total[1m])"), Some(3.0));
}

#[test]
fn a_histogram_with_exact_bounds_counts_from_zero() {
    let host = Host::new();
    let sizes =
        host.registry.metric("size", "Sizes.").float_histogram_family(&["kind"], &[1.0, 5.0]);
    let (sizes, history) = (sizes.unwrap(), host.history());
    host.run(5);
    [0.5, 3.0].into_iter().for_each(|size| sizes.at(&["a"]).record(size));
    for seconds in [1, 20] {
        host.run(seconds);
        let ask = |query| host.ask(&history, query);
        assert_eq!(ask("histogram_count(increase(size[1m]))"), Some(2.0));
        assert_eq!(ask("increase(size_sum[1m])"), Some(3.5));
        assert_eq!(ask("increase(size_bucket{le='1.0'}[1m])"), Some(1.0));
    }
}

#[test]
fn a_counter_that_gets_a_fraction_is_not_counted_again() {
    let host = Host::new();
    let history = host.history();
    let work = |part: &str| {
        let scope = host.registry.scope([("part", part)]).unwrap();
        scope.metric("work_total", "Work.").float_counter().unwrap()
    };
    let (first, second) = (work("a"), work("b"));
    first.add(1_000.0);
    second.add(1_000.0);
    host.run(100);
    first.add(0.5);
    host.run(30);
    let ask = |query| host.ask(&history, query);
    assert_eq!(ask("round(increase(work_total{part='a'}[1m]), 0.1)"), Some(0.5));
    assert_eq!(ask("increase(work_total{part='b'}[1m])"), Some(0.0));
}

#[test]
fn a_window_has_the_increment_that_brings_the_first_fraction() {
    // After an hour, only the coarser tier has it.
    for seconds in [5, 3_600] {
        let host = Host::new();
        let history = host.history();
        let work = host.registry.metric("work_total", "Work.").float_counter().unwrap();
        for amount in [2.0, 3.0, 0.5, 1.25] {
            host.run(2);
            work.add(amount);
        }
        host.run(seconds);
        let window = history.window("work_total", &[], Duration::from_secs(7_200)).unwrap();
        assert_eq!(window.increase().unwrap(), 6_750_000_000, "after {seconds} s");
    }
}

#[test]
fn a_window_adds_whole_units_and_billionths_in_one_unit() {
    let host = Host::new();
    let history = host.history();
    let work = |part: &str| {
        let scope = host.registry.scope([("part", part)]).unwrap();
        scope.metric("work_total", "Work.").float_counter().unwrap()
    };
    let whole = work("a");
    host.run(1);
    whole.add(2.0);
    host.run(5);
    work("b").add(0.5);
    host.run(5);
    let window = history.window("work_total", &[], Duration::from_secs(60)).unwrap();
    assert_eq!(window.increase().unwrap(), 2_500_000_000);
    assert_eq!(window.rate().unwrap(), 250_000_000.0);
}

#[test]
fn a_histogram_that_is_split_into_its_samples_is_not_counted_again() {
    let host = Host::new();
    let history = host.history();
    let size = host.registry.metric("size", "Sizes.").float_histogram(&[1.0, 5.0]).unwrap();
    (0..100).for_each(|_| size.record(2.0));
    host.run(100);
    // An engine histogram cannot hold a negative value.
    size.record(-1.0);
    host.run(30);
    assert_eq!(host.ask(&history, "size_count"), Some(101.0));
    assert_eq!(host.ask(&history, "increase(size_count[1m])"), Some(0.0));
}

#[test]
fn a_series_that_loses_and_regains_the_engines_labels_is_not_counted_again() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).label("node", "1");
    let host = Host { engine: engine.start().unwrap(), registry, clock };
    let history = host.history();
    let record = |registry: &Registry, count: u64| {
        registry.counter("jobs_total", "Jobs.").unwrap().add(count);
        registry.histogram("size", "Sizes.").unwrap().record_n(7, count);
        host.run(20);
    };
    let assert_total = |total: u64| {
        let window = |name| history.window(name, &[], Duration::from_secs(600)).unwrap();
        assert_eq!(window("jobs_total").increase().unwrap(), total);
        assert_eq!(window("size").count().unwrap(), total);
    };
    host.run(1);
    record(&host.registry, 10);
    assert_total(10);

    let scope = host.registry.scope([("node", "1")]).unwrap();
    record(&scope, 100);
    assert_total(110);

    scope.unregister();
    host.run(20);
    record(&host.registry, 1);
    assert_total(111);
}

#[test]
fn an_idle_histogram_that_restarts_stays_empty_in_later_blocks() {
    let host = Host::new();
    let history = host.history();
    let size = host.registry.histogram("size", "Sizes.").unwrap();
    size.record_n(7, 3);
    // Blocks have 240 rows. It restarts in the second one, and then stays empty for two more.
    host.run(300);
    size.unregister();
    let _restarted = host.registry.histogram("size", "Sizes.").unwrap();
    host.run(700);
    for offset in (50..700).step_by(100) {
        assert_eq!(host.ask(&history, &format!("size_count offset {offset}s")), Some(0.0));
        let window = history.window("size", &[], Duration::from_secs(offset)).unwrap();
        assert_eq!(window.count().unwrap(), 0);
    }
}

#[test]
fn a_scraped_counter_shows_no_spike() {
    let host = Host::new();
    let history = host.history();
    host.run(5);
    let definition = Definition {
        name: "requests_total".to_owned(),
        help: "Requests.".to_owned(),
        kind: Kind::Counter,
        unit: Unit::None,
        precision: Precision::Two,
        buckets: Buckets::Auto,
    };
    let mut table = Table::new(&host.registry, Origin::Scraped);
    let (key, value) = (SeriesKey::new(&definition.name, &[]), ExternalValue::Number(1e6));
    table.update(|update| update.set(key, definition.kind, value, || (definition.clone(), vec![])));
    host.run(5);
    assert_eq!(host.ask(&history, "requests_total"), Some(1e6));
    assert_eq!(host.ask(&history, "increase(requests_total[1m])"), Some(0.0));
    let window = history.window("requests_total", &[], Duration::from_secs(60)).unwrap();
    assert_eq!(window.increase(), Ok(0));
}
