//! Tests how a registry of the `prometheus` replacement (`ours13`, `ours14`) appears in the
//! snapshots of tachometer's engine.

use crate::{assert_has_lines, manual_engine, scrape};
use ours14::core::{Collector, Desc, Describer};
use ours14::proto::{Metric, MetricFamily, MetricType, Quantile};
use ours14::*;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tachometer_engine::Engine;

/// Returns a `prometheus` registry and a manual engine that includes it. The registry is included
/// twice, which must not duplicate its series.
pub(crate) fn included_registry() -> (Registry, Engine) {
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    registry.include_in(&target);
    (registry, manual_engine(&target))
}

#[test]
fn the_default_registries_are_included_automatically() {
    ours13::register_int_counter!("old_total", "Before the engine.").unwrap().inc_by(13);
    let engine = manual_engine(tachometer_engine::Registry::global());
    register_gauge!("new", "After the engine.").unwrap().set(-1.5);
    let lines = ["# TYPE old_total counter", "old_total 13", "# TYPE new gauge", "new -1.5"];
    assert_has_lines(&scrape(&engine), &lines);
}

#[test]
fn snapshots_keep_the_names_types_and_buckets_of_metrics() {
    let (registry, engine) = included_registry();
    let spent = register_counter_with_registry!("spent", "Help.", registry).unwrap();
    let bounds = vec![0.5, 1.0];
    let sizes =
        register_histogram_vec_with_registry!("batch_count", "Help.", &["k"], bounds, registry);
    let sizes = sizes.unwrap();
    spent.inc_by(0.25);
    for value in [0.5, 1.0, 1.002] {
        sizes.with_label_values(&["x"]).observe(value);
    }
    let lines = [
        "# TYPE spent counter",
        "spent 0.25",
        "# TYPE batch_count histogram",
        r#"batch_count_bucket{k="x",le="0.5"} 1"#,
        r#"batch_count_bucket{k="x",le="1.0"} 2"#,
        r#"batch_count_bucket{k="x",le="+Inf"} 3"#,
        r#"batch_count_sum{k="x"} 2.502"#,
        r#"batch_count_count{k="x"} 3"#,
    ];
    assert_has_lines(&scrape(&engine), &lines);

    sizes.remove_label_values(&["x"]).unwrap();
    registry.unregister(Box::new(spent)).unwrap();
    // This snapshot has the final values of the removed series.
    engine.refresh();
    assert_eq!(scrape(&engine), "");
}

#[test]
fn negative_values_keep_their_buckets() {
    let (registry, engine) = included_registry();
    let scores = register_histogram_with_registry!("score", "Help.", vec![-10.0, 0.0], registry);
    scores.unwrap().observe(-2.5);
    let lines = [r#"score_bucket{le="-10.0"} 0"#, r#"score_bucket{le="0.0"} 1"#, "score_sum -2.5"];
    assert_has_lines(&scrape(&engine), &lines);
}

#[test]
fn a_vector_has_no_series_limit() {
    let (registry, engine) = included_registry();
    let counters = register_int_counter_vec_with_registry!("c", "Help.", &["k"], registry).unwrap();
    for index in 0..3_000 {
        counters.with_label_values(&[index.to_string()]).inc();
    }
    assert_eq!(scrape(&engine).lines().filter(|line| line.ends_with("\"} 1")).count(), 3_000);
}

/// A collector that calls a function for its families.
struct Custom(Desc, fn() -> Vec<MetricFamily>);

impl Collector for Custom {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.0]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.1()
    }
}

fn summary() -> Vec<MetricFamily> {
    let mut family = MetricFamily::default();
    let mut metric = Metric::default();
    let mut median = Quantile::default();
    median.set_quantile(0.5);
    median.set_value(7.0);
    metric.mut_summary().set_quantile(vec![median]);
    metric.mut_summary().set_sample_count(3);
    family.set_name("pause".to_owned());
    family.set_field_type(MetricType::SUMMARY);
    family.set_metric(vec![metric]);
    vec![family]
}

#[test]
fn a_custom_collector_appears_even_if_another_one_panics() {
    let (registry, engine) = included_registry();
    let custom =
        |name, collect| Box::new(Custom(opts!(name, "Help.").describe().unwrap(), collect));
    registry.register(custom("pause", summary)).unwrap();
    registry.register(custom("broken", || panic!("as the test intends"))).unwrap();
    assert_has_lines(&scrape(&engine), &[r#"pause{quantile="0.5"} 7"#, "pause_count 3"]);
}

#[test]
fn a_collector_that_panics_or_sets_timestamps_is_named_once_with_advice() {
    fn stamped() -> Vec<MetricFamily> {
        let mut families = summary();
        families[0].mut_metric()[0].set_timestamp_ms(1_000);
        families
    }
    let log = test_support::process::isolated_stderr(|| {
        let (registry, engine) = included_registry();
        let custom =
            |name, collect| Box::new(Custom(opts!(name, "Help.").describe().unwrap(), collect));
        registry.register(custom("pause", stamped)).unwrap();
        registry.register(custom("tasks", || panic!("there is no reactor running"))).unwrap();
        registry.register(custom("quiet", Vec::new)).unwrap();
        for _ in 0..3 {
            assert_has_lines(&scrape(&engine), &["pause_count 3"]);
        }
    });
    let Some(log) = log else { return };
    let count = |words: [&str; 2]| {
        log.lines().filter(|line| words.iter().all(|word| line.contains(word))).count()
    };
    assert_eq!(count(["pause", "timestamps"]), 1, "{log}");
    assert_eq!(count(["tasks", "Handle::current"]), 1, "{log}");
    assert!(!log.contains("quiet"), "{log}");
}

#[test]
fn values_that_are_observed_while_an_engine_runs_have_precise_quantiles() {
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    let commits = register_histogram_with_registry!("commit_seconds", "Help.", registry).unwrap();
    commits.observe(7.0);
    let engine = manual_engine(&target);
    let first = engine.refresh();
    let early = first.histogram("commit_seconds").unwrap();
    // The value was observed before the engine started, so only its bucket and sum are known.
    assert_eq!((early.count(), early.sum_exported(), early.max()), (1, 7.0, None));
    for n in 0..100 {
        commits.observe(if n < 95 { 0.26 } else { 0.49 });
    }
    let added = engine.refresh().since(&first).histogram("commit_seconds").unwrap();
    assert_eq!(added.count(), 100);
    // Quantiles are in nanoseconds, and accurate to 1 %.
    assert!(added.quantile(0.99).unwrap().abs_diff(490_000_000) <= 4_900_000);
    assert_eq!(added.max(), Some(490_000_000));
}

#[test]
fn a_reset_or_removed_counter_never_counts_an_update_twice() {
    let (registry, engine) = included_registry();
    let jobs = register_int_counter_vec_with_registry!("jobs", "Help.", &["k"], registry).unwrap();
    let (mut last, mut increases) = (engine.refresh(), Vec::new());
    let mut step = || {
        let now = engine.refresh();
        increases.push(now.since(&last).counter("jobs").unwrap_or(0));
        last = now;
    };
    jobs.with_label_values(&["x"]).inc_by(5);
    step();
    jobs.with_label_values(&["x"]).reset();
    jobs.with_label_values(&["x"]).inc_by(3);
    step();
    let mut old_handles = Vec::new();
    for keeps_handles in [false, true] {
        for n in [1, 2, 4] {
            jobs.with_label_values(&["y"]).inc_by(n);
            old_handles.extend(keeps_handles.then(|| jobs.with_label_values(&["y"])));
            jobs.remove_label_values(&["y"]).unwrap();
        }
        for _ in 0..4 {
            step();
        }
    }
    // `x` adds 5 and then 3. The three removed `y` series add 7 in one snapshot if their handles
    // were dropped, and 1, 2 and 4 in successive snapshots if their handles were kept.
    assert_eq!(increases, [5, 3, 7, 0, 0, 0, 1, 2, 4, 0]);
    assert_eq!(Vec::from_iter(old_handles.iter().map(IntCounter::get)), [1, 2, 4]);
}

#[test]
fn an_engine_can_be_dropped_while_series_are_created() {
    for _ in 0..50 {
        let (registry, engine) = included_registry();
        let jobs =
            register_int_counter_vec_with_registry!("jobs", "Help.", &["k"], registry).unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| drop(engine));
            for n in 0..200 {
                jobs.with_label_values(&[n.to_string()]).inc();
            }
        });
        assert_eq!(registry.gather()[0].get_metric().len(), 200);
    }
}

#[test]
fn a_metric_can_be_included_under_two_names() {
    let (plain, engine) = included_registry();
    let labels = [("zone".to_owned(), "a".to_owned())].into();
    let custom = Registry::new_custom(Some("app".to_owned()), Some(labels)).unwrap();
    custom.include_in(engine.registry());
    let jobs = IntCounter::new("jobs", "Help.").unwrap();
    let level = IntGauge::new("level", "Help.").unwrap();
    for registry in [&plain, &custom] {
        registry.register(Box::new(jobs.clone())).unwrap();
        registry.register(Box::new(level.clone())).unwrap();
    }
    for round in 1..=3 {
        jobs.inc();
        level.sub(2);
        let lines = [
            format!("jobs {round}"),
            format!("app_jobs{{zone=\"a\"}} {round}"),
            format!("level -{}", 2 * round),
        ];
        assert_has_lines(&scrape(&engine), &lines.each_ref().map(String::as_str));
    }
}

#[test]
fn a_native_metric_evicts_an_included_one_of_the_same_name_and_reports_it() {
    use tachometer_engine::runtime::EngineExt as _;
    let (registry, engine) = included_registry();
    register_int_gauge_with_registry!("jobs", "Help.", registry).unwrap().set(4);
    assert_has_lines(&scrape(&engine), &["jobs 4"]);
    let scope_registry = engine.registry().scope([("own", "yes")]).unwrap();
    scope_registry.counter("jobs", "Other.").unwrap().add(9);
    assert_eq!(scrape(&engine), "# HELP jobs Other.\n# TYPE jobs counter\njobs{own=\"yes\"} 9\n");
    assert_eq!(engine.handle().degradations().len(), 1);

    scope_registry.unregister();
    engine.refresh();
    assert_has_lines(&scrape(&engine), &["jobs 4"]);
}

#[test]
fn an_excluded_collector_is_called_only_by_gather() {
    static PEAK: AtomicU64 = AtomicU64::new(900);
    let (registry, engine) = included_registry();
    registry.exclude_from_snapshots("peak");
    let read_and_reset = Box::new(|| PEAK.swap(0, Ordering::Relaxed) as f64);
    registry
        .register(Box::new(PullingGauge::new("peak", "Help.", read_and_reset).unwrap()))
        .unwrap();
    assert_eq!(scrape(&engine), "");
    assert_eq!(registry.gather()[0].get_metric()[0].get_gauge().value(), 900.0);
}

#[test]
fn a_blocked_collector_is_reported_by_name_and_affects_only_its_own_series() {
    use tachometer_engine::runtime::EngineExt as _;
    static STATE: Mutex<f64> = Mutex::new(1.0);
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    let engine = Engine::builder().registry(&target).start().unwrap();
    let guard = STATE.lock().unwrap();
    let pulling = |name, read| Box::new(PullingGauge::new(name, "Help.", read).unwrap());
    registry.register(pulling("log_bytes", Box::new(|| *STATE.lock().unwrap()))).unwrap();
    registry.register(pulling("free", Box::new(|| 3.0))).unwrap();
    register_int_gauge_with_registry!("has_leader", "Help.", registry).unwrap().set(1);
    // On a busy machine, the collector of `free` can miss a snapshot too.
    let text = test_support::loopback::wait(|| {
        let text = scrape(&engine);
        if text.contains("free 3") { Ok(text) } else { Err(format!("no `free` in {text}")) }
    });
    assert_has_lines(&text, &["has_leader 1"]);
    assert!(format!("{:?}", engine.handle().degradations()).contains("log_bytes"));
    drop(guard);
}

#[test]
fn a_blocked_collector_is_left_out_once_its_value_is_old() {
    use test_support::loopback::wait_until;
    static QUEUE: Mutex<f64> = Mutex::new(3.0);
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    let engine = Engine::builder().registry(&target).start().unwrap();
    let gauge = PullingGauge::new("queue_length", "Help.", Box::new(|| *QUEUE.lock().unwrap()));
    registry.register(Box::new(gauge.unwrap())).unwrap();
    wait_until("the first value", || engine.refresh().gauge("queue_length") == Ok(3.0));
    let mut guard = QUEUE.lock().unwrap();
    *guard = 50_000.0;
    wait_until("the series is left out", || engine.refresh().gauge("queue_length").is_err());
    drop(guard);
    wait_until("the new value", || engine.refresh().gauge("queue_length") == Ok(50_000.0));
}

#[test]
fn a_blocked_collector_can_be_unregistered_and_replaced() {
    use tachometer_engine::runtime::EngineExt as _;
    use test_support::loopback::wait_until;
    static STATE: Mutex<f64> = Mutex::new(1.0);
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    let engine = Engine::builder().registry(&target).start().unwrap();
    let pulling = |read| Box::new(PullingGauge::new("log_bytes", "Help.", read).unwrap());
    let is_blocked = || format!("{:?}", engine.handle().degradations()).contains("log_bytes");
    registry.register(pulling(Box::new(|| *STATE.lock().unwrap()))).unwrap();
    wait_until("the first value", || engine.refresh().gauge("log_bytes") == Ok(1.0));
    let guard = STATE.lock().unwrap();
    wait_until("the collector blocks", || {
        engine.refresh().gauge("log_bytes") == Ok(1.0) && is_blocked()
    });

    registry.unregister(pulling(Box::new(|| 0.0))).unwrap();
    wait_until("its series ends", || engine.refresh().gauge("log_bytes").is_err());
    registry.register(pulling(Box::new(|| 2.0))).unwrap();
    wait_until("the new value", || engine.refresh().gauge("log_bytes") == Ok(2.0));
    drop(guard);
    wait_until("the old call returns", || {
        assert_eq!(engine.refresh().gauge("log_bytes"), Ok(2.0));
        !is_blocked()
    });
}

#[test]
fn local_histograms_have_precise_quantiles_and_exact_extremes() {
    let (registry, engine) = included_registry();
    let commits = register_histogram_with_registry!("commit_seconds", "Help.", registry).unwrap();
    let local = commits.local();
    local.observe(9.0);
    local.clear();
    // The values are 0.4901 s to 0.59 s in steps of 0.0001 s. Snapshots report nanoseconds.
    for half in [1..=500, 501..=1_000] {
        for n in half {
            local.observe(f64::from(490_000 + n * 100) / 1e6);
        }
        local.flush();
    }
    let histogram = engine.refresh().histogram("commit_seconds").unwrap();
    assert_eq!(
        (histogram.count(), histogram.min(), histogram.max()),
        (1_000, Some(490_100_000), Some(590_000_000))
    );
    for (q, exact) in [(0.1, 500_000_000), (0.5, 540_000_000), (0.99, 589_000_000)] {
        assert!(histogram.quantile(q).unwrap().abs_diff(exact) <= exact / 100, "{q}");
    }
}

#[test]
fn an_integer_counter_and_a_float_counter_can_share_a_name() {
    for is_integer_first in [true, false] {
        let (registry, engine) = included_registry();
        let opts = |value| Opts::new("work_total", "Help.").const_label("k", value);
        let integer = IntCounter::with_opts(opts("whole")).unwrap();
        let float = Counter::with_opts(opts("float")).unwrap();
        let mut both: [Box<dyn Collector>; 2] =
            [Box::new(float.clone()), Box::new(integer.clone())];
        both.rotate_left(usize::from(is_integer_first));
        let [first, second] = both;
        integer.inc_by(100);
        float.inc_by(100.0);
        registry.register(first).unwrap();
        let before = engine.refresh();
        registry.register(second).unwrap();
        let mut last = engine.refresh();
        // The total with which the second counter is registered is its baseline.
        assert_eq!(last.since(&before).float_counter("work_total"), Ok(0.0));
        for _ in 0..4 {
            integer.inc();
            float.inc_by(0.5);
            let now = engine.refresh();
            assert_eq!(now.float_counter_with("work_total", &[("k", "float")]), Ok(float.get()));
            assert_eq!(now.counter_with("work_total", &[("k", "whole")]), Ok(integer.get()));
            assert_eq!(now.since(&last).float_counter("work_total"), Ok(1.5));
            last = now;
        }
    }
}

#[test]
fn periodic_snapshots_take_nothing_from_gather() {
    static LARGEST: AtomicU64 = AtomicU64::new(0);
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    let interval = std::time::Duration::from_millis(10);
    let engine = Engine::builder().registry(&target).interval(interval).start().unwrap();
    let read = Box::new(|| LARGEST.swap(0, Ordering::Relaxed) as f64);
    registry.register(Box::new(PullingGauge::new("largest", "Help.", read).unwrap())).unwrap();
    let gathered = || {
        let text = TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        text.lines().last().unwrap().to_owned()
    };
    let wait_until_shown = |value: u64| {
        let later = engine.snapshot().generation() + 3;
        let is_shown = || {
            std::thread::sleep(interval);
            let now = engine.snapshot();
            now.generation() >= later && now.gauge("largest") == Ok(value as f64)
        };
        assert!(std::iter::repeat_with(is_shown).take(6_000).any(|is_shown| is_shown), "{value}");
    };
    assert_eq!(gathered(), "largest 0");
    wait_until_shown(0);
    for [last, value] in [[0, 900], [900, 40], [40, 7]] {
        for value in [1, value] {
            LARGEST.fetch_max(value, Ordering::Relaxed);
            wait_until_shown(last);
        }
        assert_eq!(gathered(), format!("largest {value}"));
    }
    LARGEST.store(3, Ordering::Relaxed);
    assert_eq!(engine.refresh().gauge("largest"), Ok(3.0));
}

#[test]
fn queries_see_a_reading_of_gather_once_and_at_its_own_time() {
    use tachometer::query::{Answer, Query, Settings};
    use tachometer_engine::runtime::unix_now;
    use test_support::loopback::wait_until;
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    let interval = std::time::Duration::from_millis(10);
    let engine = Engine::builder().registry(&target).interval(interval).start().unwrap();
    let history = tachometer::History::builder().tier(interval, 1_000_000 * interval);
    let history = history.start(&engine).unwrap();
    let read = Box::new(|| CALLS.fetch_add(1, Ordering::Relaxed) as f64);
    registry.register(Box::new(PullingGauge::new("calls", "Help.", read).unwrap())).unwrap();
    // These two differ only in a constant label.
    for shard in ["a", "b"] {
        let desc = opts!("shard", "Help.").const_label("shard", shard).describe().unwrap();
        registry.register(Box::new(Custom(desc, Vec::new))).unwrap();
    }
    let now_ms = || unix_now().as_millis() as i64;
    let wait_for_snapshots = || {
        let later = engine.snapshot().generation() + 5;
        wait_until("more snapshots", || engine.snapshot().generation() >= later);
    };
    // A snapshot may overtake the first reading.
    registry.gather();
    wait_until("readings are repeated", || {
        let before = CALLS.load(Ordering::Relaxed);
        wait_for_snapshots();
        CALLS.load(Ordering::Relaxed) == before
    });
    let readings = [(); 3].map(|()| {
        let start_ms = now_ms();
        let value = registry.gather()[0].get_metric()[0].get_gauge().value();
        let times = start_ms..=now_ms();
        wait_until("the reading is shown", || engine.snapshot().gauge("calls") == Ok(value));
        wait_for_snapshots();
        (value, times)
    });

    let answer =
        Query::parse("calls[1h]").unwrap().instant(&history, now_ms(), &Settings::default());
    let Ok(Answer::Matrix(series)) = answer else { panic!("{answer:?}") };
    for (value, times) in readings {
        let samples = Vec::from_iter(series[0].floats.iter().filter(|sample| sample.1 == value));
        assert!(
            matches!(samples[..], [(time, _)] if times.contains(time)),
            "{samples:?} {times:?}"
        );
    }
    let clocks = engine.snapshot().select("scrape_timestamp_seconds", &[]).count();
    assert_eq!(clocks, 3);
}

#[test]
fn a_gather_that_a_snapshot_overtakes_does_not_turn_later_snapshots_back() {
    static TOTAL: AtomicU64 = AtomicU64::new(1);
    static PAUSE: std::sync::Barrier = std::sync::Barrier::new(2);
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    let interval = std::time::Duration::from_millis(10);
    let engine = Engine::builder().registry(&target).interval(interval).start().unwrap();
    let gathering_thread = std::thread::current().id();
    let read = Box::new(move || {
        let total = TOTAL.load(Ordering::Relaxed);
        if std::thread::current().id() == gathering_thread {
            PAUSE.wait();
            PAUSE.wait();
        }
        total as f64
    });
    registry.register(Box::new(PullingGauge::new("total", "Help.", read).unwrap())).unwrap();
    // The first round has no earlier reading of `gather`.
    for total in [2, 3] {
        std::thread::scope(|threads| {
            threads.spawn(|| {
                PAUSE.wait();
                TOTAL.store(total, Ordering::Relaxed);
                while engine.refresh().gauge("total") != Ok(total as f64) {}
                PAUSE.wait();
            });
            assert_eq!(registry.gather().len(), 1);
        });
        let later = engine.snapshot().generation() + 3;
        while engine.snapshot().generation() < later {
            std::thread::sleep(interval);
        }
        assert_eq!(engine.snapshot().gauge("total"), Ok(total as f64));
    }
}

#[test]
fn a_snapshot_that_another_engine_overtakes_does_not_turn_that_engine_back() {
    static TOTAL: AtomicU64 = AtomicU64::new(1);
    static PAUSES_NEXT: AtomicBool = AtomicBool::new(false);
    static PAUSE: std::sync::Barrier = std::sync::Barrier::new(2);
    let ((registry, slow), target) = (included_registry(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    let read = Box::new(|| {
        let total = TOTAL.load(Ordering::Relaxed);
        if PAUSES_NEXT.swap(false, Ordering::Relaxed) {
            PAUSE.wait();
            PAUSE.wait();
        }
        total as f64
    });
    registry.register(Box::new(PullingGauge::new("total", "Help.", read).unwrap())).unwrap();
    assert_eq!(registry.gather().len(), 1);
    let interval = std::time::Duration::from_millis(10);
    let fast = Engine::builder().registry(&target).interval(interval).start().unwrap();
    PAUSES_NEXT.store(true, Ordering::Relaxed);
    std::thread::scope(|threads| {
        threads.spawn(|| slow.refresh());
        PAUSE.wait();
        TOTAL.store(2, Ordering::Relaxed);
        while fast.refresh().gauge("total") != Ok(2.0) {}
        PAUSE.wait();
    });
    let later = fast.snapshot().generation() + 3;
    while fast.snapshot().generation() < later {
        std::thread::sleep(interval);
    }
    assert_eq!(fast.snapshot().gauge("total"), Ok(2.0));
}

#[test]
fn collectors_with_the_same_descriptors_in_two_registries_each_have_a_clock() {
    use tachometer_engine::runtime::EngineExt as _;
    use test_support::loopback::wait_until;
    let target = tachometer_engine::Registry::new();
    let interval = std::time::Duration::from_millis(10);
    let engine = Engine::builder().registry(&target).interval(interval).start().unwrap();
    let _history = tachometer::History::builder().start(&engine).unwrap();
    let registries = [(); 2].map(|()| Registry::new());
    for registry in &registries {
        registry.include_in(&target);
        let desc = opts!("pool_size", "Help.").variable_label("pool").describe().unwrap();
        registry.register(Box::new(Custom(desc, Vec::new))).unwrap();
    }
    wait_until("both readings have their times", || {
        registries.iter().for_each(|registry| drop(registry.gather()));
        let later = engine.snapshot().generation() + 3;
        wait_until("more snapshots", || engine.snapshot().generation() >= later);
        let degradations = format!("{:?}", engine.handle().degradations());
        assert!(!degradations.contains("scrape_timestamp_seconds"), "{degradations}");
        engine.snapshot().select("scrape_timestamp_seconds", &[]).count() == 2
    });
}
