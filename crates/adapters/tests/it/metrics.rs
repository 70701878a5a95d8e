//! Tests the series that are exported for updates made with the macros of the `metrics` crate.

use metrics::{Unit, counter, describe_counter, describe_histogram, gauge, histogram};
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer::facade::metrics::Recorder;
use tachometer::limits::{DEGRADATION_QUIET, MAX_LABEL_VALUE_BYTES};
use tachometer::{ManualClock, Precision, Registry, RegistrySettings};
use tachometer_engine::runtime::EngineExt as _;
use test_support::run_isolated;
use test_support::text_format::{parse, value};
use test_support::{manual_engine, render_text};

fn recorder() -> (Registry, Recorder) {
    let registry = Registry::new();
    let recorder = Recorder::new(&registry).unwrap();
    (registry, recorder)
}

/// Returns the number of updates that the recorder refused for `reason`.
fn refused(samples: &test_support::text_format::Samples, reason: &str) -> u64 {
    let labels = [("facade", "metrics"), ("reason", reason)];
    value(samples, "tachometer_facade_refused_total", &labels).unwrap().parse().unwrap()
}

#[test]
fn updates_from_several_crates_are_exported() {
    let (registry, recorder) = recorder();
    metrics::with_local_recorder(&recorder, || {
        // A server that uses dotted names and milliseconds.
        describe_counter!("http.requests", Unit::Count, "Requests\nserved.");
        describe_histogram!("http.latency_ms", Unit::Milliseconds, "Latency.");
        for (status, n) in [("200", 7), ("500", 2)] {
            counter!("http.requests", "status" => status, "http.method" => "get").increment(n);
        }
        histogram!("http.latency_ms").record(1.5);
        histogram!("http.latency_ms").record_many(250.0, 3);
        // A storage library that keeps its handles, and reports running totals with `absolute`.
        let stored = counter!("store_writes_total");
        stored.increment(5);
        stored.clone().increment(1);
        let absolute = counter!("store_reads_total");
        for n in [10, 7, 12] {
            absolute.absolute(n);
        }
        let size = gauge!("store_size", "shard" => String::from("a\"b\\c\n"));
        size.set(10.0);
        size.increment(2.5);
        size.decrement(0.5);
        histogram!("store_write_seconds").record(std::time::Duration::from_micros(1));
        histogram!("store_value_bytes").record(4096.0);
        histogram!("batch").record(12.4);
    });
    let text = render_text(&manual_engine(&registry));
    let samples = parse(&text);
    let sample =
        |name: &str, labels: &[(&str, &str)]| value(&samples, name, labels).unwrap().to_owned();
    assert_eq!(sample("http_requests", &[("status", "200"), ("http_method", "get")]), "7");
    assert_eq!(sample("http_requests", &[("status", "500")]), "2");
    assert!(text.contains("# HELP http_requests Requests\\nserved.\n"), "{text}");
    assert_eq!(sample("http_latency_seconds_count", &[]), "4");
    // 1.5 ms + 3 × 250 ms
    assert_eq!(sample("http_latency_seconds_sum", &[]).parse::<f64>().unwrap(), 0.7515);
    assert_eq!(sample("store_writes_total", &[]), "6");
    assert_eq!(sample("store_reads_total", &[]), "12");
    assert_eq!(sample("store_size", &[("shard", "a\"b\\c\n")]), "12");
    assert_eq!(sample("store_write_seconds_sum", &[]).parse::<f64>().unwrap(), 1e-6);
    assert_eq!(sample("store_value_bytes_sum", &[]), "4096");
    assert_eq!(sample("batch_sum", &[]), "12.4");
    for reason in ["conflict", "limit", "value"] {
        assert_eq!(refused(&samples, reason), 0);
    }
}

/// Like other exporters for the `metrics` crate, the adapter does not round values to integers.
#[test]
fn fractions_are_kept_whatever_the_unit() {
    let (registry, recorder) = recorder();
    metrics::with_local_recorder(&recorder, || {
        histogram!("http_request_duration").record(std::time::Duration::from_millis(250));
        histogram!("lock_wait").record(std::time::Duration::from_nanos(1_230));
        for ratio in [1.0, 0.4] {
            histogram!("cache_hit").record(ratio);
        }
        for size in [7.0, 300.0] {
            histogram!("batch").record(size);
        }
        histogram!("spin_ns").record(30e9);
        describe_histogram!("disk", Unit::Percent, "Use.");
        histogram!("disk").record(12.5);
    });
    let engine = manual_engine(&registry);
    let snapshot = engine.refresh();
    let sum = |name: &str| snapshot.histogram(name).unwrap().sum_exported();
    assert_eq!(["http_request_duration", "cache_hit", "disk"].map(sum), [0.25, 1.4, 12.5]);
    assert_eq!((sum("lock_wait"), sum("spin_ns")), (1.23e-6, 30e9));
    // A histogram without a unit is recorded in billionths, even if all its values are integers.
    let batch = snapshot.histogram("batch").unwrap();
    assert_eq!((batch.unit(), batch.sum_exported()), (tachometer::Unit::Billionths, 307.0));
    assert_eq!((batch.min(), batch.max()), (Some(7_000_000_000), Some(300_000_000_000)));
    let samples = parse(&render_text(&engine));
    let bucket = |le| value(&samples, "cache_hit_bucket", &[("le", le)]);
    assert_eq!((bucket("0.2"), bucket("0.5"), bucket("1.0")), (Some("0"), Some("1"), Some("2")));
}

#[test]
fn colliding_names_stay_distinct_and_invalid_ones_are_sanitized() {
    let (registry, recorder) = recorder();
    metrics::with_local_recorder(&recorder, || {
        for (name, n) in [("a.b", 1), ("a_b", 2), ("a-b", 4), ("", 8), ("9é", 16)] {
            counter!(name).increment(n);
            counter!(name).increment(n);
        }
        counter!("x".repeat(1_000)).increment(32);
        counter!("x".repeat(1_001)).increment(64);
        let long = "é".repeat(MAX_LABEL_VALUE_BYTES);
        counter!("labels", "__name__" => "n", "le" => "1", "é" => long).increment(1);
        counter!("twice", "a.b" => "1", "a-b" => "2").increment(1);
        let many: Vec<_> = (0..100).map(|i| metrics::Label::new(format!("l{i}"), "v")).collect();
        counter!("many", many).increment(1);
        histogram!("h_count", "le" => "1").record(1.0);
    });
    let text = render_text(&manual_engine(&registry));
    let samples = parse(&text);
    let unlabelled = |name: &str| value(&samples, name, &[]).map(str::to_owned);
    assert_eq!(unlabelled("a_b").as_deref(), Some("2"), "the first keeps the name");
    // `a_b` and `a-b` collide with `a.b`, and the two long names are truncated, so these four get
    // hash suffixes. The short names were each incremented twice.
    let values: Vec<u64> = samples
        .iter()
        .filter(|((name, _), _)| name.starts_with("a_b_") || name.starts_with("xx"))
        .map(|(_, value)| value.parse().unwrap())
        .collect();
    let mut sorted = values.clone();
    sorted.sort();
    assert_eq!(sorted, [4, 8, 32, 64], "{text}");
    assert_eq!(
        // The empty name becomes `_`, and `9é` becomes `_9_`.
        (unlabelled("_").as_deref(), unlabelled("_9_").as_deref()),
        (Some("16"), Some("32"))
    );
    assert_eq!(value(&samples, "labels", &[("_name__", "n"), ("le", "1")]), Some("1"));
    assert_eq!(value(&samples, "h_count_values_count", &[("exported_le", "1")]), Some("1"));
    assert_eq!(value(&samples, "twice", &[("a_b", "2")]), Some("1"), "the later label wins");
    assert!(unlabelled("many").is_some());
    assert_eq!(refused(&samples, "conflict"), 0);
}

#[test]
fn type_conflicts_and_invalid_values_are_counted_without_a_panic() {
    let (registry, recorder) = recorder();
    registry.counter("native", "A counter of the program's own.").unwrap().add(3);
    metrics::with_local_recorder(&recorder, || {
        counter!("x").increment(1);
        gauge!("x").set(5.0);
        let conflicting = histogram!("x", "a" => "b");
        conflicting.record(1.0);
        conflicting.record(1.0);
        gauge!("native").increment(1.0);
        for value in [1.0, f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
            histogram!("odd").record(value);
        }
        histogram!("values").record(-1.0);
        histogram!("values").record(2e10);
        histogram!("values").record(1e10);
        describe_histogram!("amounts", Unit::Count, "Amounts.");
        histogram!("amounts").record(1e15);
    });
    let samples = parse(&render_text(&manual_engine(&registry)));
    assert_eq!(value(&samples, "x", &[]), Some("1"));
    assert_eq!(value(&samples, "native", &[]), Some("3"));
    // Three updates of `x` and one of `native` have the wrong type.
    assert_eq!(refused(&samples, "conflict"), 4);
    assert_eq!(refused(&samples, "value"), 0);
    assert_eq!(value(&samples, "odd_sum", &[]), Some("NaN"));
    let odd = ["0.001", "1.0", "+Inf"].map(|le| value(&samples, "odd_bucket", &[("le", le)]));
    assert_eq!(odd, [Some("1"), Some("2"), Some("4")]);
    assert_eq!(value(&samples, "values_sum", &[]), Some("29999999999"));
    assert_eq!(value(&samples, "amounts_sum", &[]), Some("1000000000000000"));
    assert_eq!(value(&samples, "values_count", &[]), Some("3"));
}

#[test]
fn a_flood_of_label_values_ends_in_the_overflow_series() {
    let (registry, recorder) = recorder();
    let recorder = recorder.limit(10);
    metrics::with_local_recorder(&recorder, || {
        for _ in 0..3 {
            for user in 0..100 {
                counter!("logins", "user" => user.to_string()).increment(1);
            }
        }
    });
    let samples = parse(&render_text(&manual_engine(&registry)));
    // The first 10 users get their own series. The other 90 add 3 each to the overflow series.
    assert_eq!(samples.keys().filter(|(name, _)| name == "logins").count(), 11);
    assert_eq!(value(&samples, "logins", &[("overflow", "true")]), Some("270"));
    assert_eq!(value(&samples, "logins", &[("user", "9")]), Some("3"));
    assert_eq!(refused(&samples, "limit"), 270);
}

#[test]
fn gauges_and_totals_beyond_the_limit_are_dropped() {
    let (registry, recorder) = recorder();
    let recorder = recorder.limit(2);
    metrics::with_local_recorder(&recorder, || {
        for _ in 0..10 {
            for device in 0..3 {
                gauge!("lag", "device" => device.to_string()).set(device);
                counter!("read_total", "device" => device.to_string()).absolute(1_000);
            }
        }
    });
    let engine = manual_engine(&registry);
    let now = engine.refresh();
    assert_eq!((now.select("lag", &[]).count(), now.counter("read_total")), (2, Ok(2_000)));
    assert_eq!(refused(&parse(&render_text(&engine)), "limit"), 20);
}

#[test]
fn a_large_metric_fits_by_default_and_warns_once() {
    let stderr = test_support::process::isolated_stderr(|| {
        let (registry, recorder) = recorder();
        metrics::with_local_recorder(&recorder, || {
            (0..1_200).for_each(|id| gauge!("lag", "a" => "b", "id" => id.to_string()).set(1));
        });
        assert_eq!(manual_engine(&registry).refresh().select("lag", &[]).count(), 1_200);
    });
    let Some(stderr) = stderr else { return };
    assert_eq!(stderr.matches(r#"its label "id" has the most values"#).count(), 1, "{stderr}");
}

#[test]
fn threads_that_race_to_create_series_lose_nothing() {
    const THREADS: u64 = 8;
    const ROUNDS: u64 = 200;
    let (registry, recorder) = recorder();
    let source = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                metrics::with_local_recorder(&recorder, || {
                    for i in 0..ROUNDS {
                        counter!("c", "i" => i.to_string()).increment(1);
                        histogram!("h", "i" => (i % 7).to_string()).record(i as f64);
                        gauge!("g").increment(1.0);
                        counter!("up").absolute(source.fetch_add(1, Ordering::SeqCst));
                    }
                });
            });
        }
    });
    let snapshot = manual_engine(&registry).refresh();
    assert_eq!(snapshot.counter("c").unwrap(), THREADS * ROUNDS);
    assert_eq!(snapshot.select("c", &[]).count(), ROUNDS as usize);
    assert!(snapshot.counter_with("c", &[("i", "77")]).unwrap() == THREADS);
    let histogram = snapshot.histogram("h").unwrap();
    assert_eq!(histogram.count(), THREADS * ROUNDS);
    assert_eq!(histogram.sum_exported(), (THREADS * (ROUNDS * (ROUNDS - 1) / 2)) as f64);
    assert_eq!(snapshot.gauge("g").unwrap(), (THREADS * ROUNDS) as f64);
    assert_eq!(snapshot.counter("up").unwrap(), THREADS * ROUNDS - 1);
}

#[test]
fn one_recorder_is_installed_and_a_second_is_an_error() {
    run_isolated(|| {
        let registry = Registry::new();
        Recorder::new(&registry).unwrap().install().unwrap();
        std::thread::spawn(|| counter!("global_total").increment(1)).join().unwrap();
        let error = Recorder::new(&Registry::new()).unwrap().install().unwrap_err().to_string();
        assert!(error.contains("already"), "{error}");
        assert_eq!(manual_engine(&registry).refresh().counter("global_total").unwrap(), 1);
    });
}

#[test]
fn histograms_use_the_precision_of_the_registry() {
    for precision in [Precision::One, Precision::Two, Precision::Three] {
        let registry = Registry::new();
        registry.configure(RegistrySettings::new().precision(precision)).unwrap();
        let recorder = Recorder::new(&registry).unwrap();
        // The neighbour would be corrupted if `values` had less storage than its precision needs.
        let neighbour = registry.histogram("beside", "A histogram in the adjacent slot.").unwrap();
        metrics::with_local_recorder(&recorder, || {
            for value in 0..5_000 {
                histogram!("values").record(f64::from(value));
                neighbour.record(7);
            }
        });
        let snapshot = manual_engine(&registry).refresh();
        let values = snapshot.histogram("values").unwrap();
        assert_eq!(values.precision(), precision);
        // 12,497,500 is the sum of 0..5,000.
        assert_eq!((values.count(), values.sum_exported()), (5_000, 12_497_500.0));
        assert_eq!(values.buckets().map(|(_, _, count)| count).sum::<u64>(), 5_000);
        assert!((values.quantile(0.5).unwrap() / 1_000_000_000).abs_diff(2_500) < 200);
        let neighbour = snapshot.histogram("beside").unwrap();
        assert_eq!((neighbour.count(), neighbour.sum()), (5_000, 35_000));
    }
}

#[test]
fn refused_updates_are_reported_as_degraded_monitoring() {
    let cases: [(fn(), &str); 2] = [
        (|| counter!("jobs_total", "kind" => "b").increment(1), "has reached a metric's limit"),
        (|| gauge!("jobs_total").set(1.0), "drops the updates of a metric"),
    ];
    for (refused_update, expected) in cases {
        let (registry, recorder) = recorder();
        let recorder = recorder.limit(1);
        let clock = ManualClock::at(std::time::Duration::ZERO);
        let engine = test_support::manual_engine_with_clock(&registry, &clock);
        let problems = || {
            engine.refresh();
            let all =
                engine.handle().degradations().into_iter().map(|degradation| degradation.what);
            all.filter(|what| what.starts_with("the `metrics` adapter")).collect::<Vec<_>>()
        };
        metrics::with_local_recorder(&recorder, || {
            counter!("jobs_total", "kind" => "a").increment(1)
        });
        assert_eq!(problems(), [""; 0]);
        metrics::with_local_recorder(&recorder, refused_update);
        assert!(problems()[0].contains(expected), "{:?}", problems());
        // The problem is no longer reported after a period without refused updates.
        clock.advance(DEGRADATION_QUIET);
        assert_eq!(problems(), [""; 0]);
    }
}

/// A macro with `description:` describes its metric each time it runs.
#[test]
fn repeating_a_description_does_not_allocate() {
    let (registry, recorder) = recorder();
    metrics::with_local_recorder(&recorder, || {
        let vote = |help: &'static str| {
            describe_counter!("votes_total", help);
            counter!("votes_total").increment(1);
        };
        describe_counter!("votes_total", "Votes.");
        describe_counter!("votes_total", "Replaced.");
        vote("Votes.");
        assert_eq!(test_support::counting::allocations(|| vote("Votes.")), 0);
        // Another call site has another description.
        vote("Ignored.");
        let both = || ["Votes.", "Ignored."].into_iter().for_each(vote);
        assert_eq!(test_support::counting::allocations(both), 0);
    });
    assert!(render_text(&manual_engine(&registry)).contains("# HELP votes_total Votes.\n"));
}

#[test]
#[cfg(unix)]
fn forking_is_safe_while_series_are_created() {
    use std::sync::atomic::{AtomicBool, Ordering};
    use test_support::forked::{ChildExit, run_forked};
    run_isolated(|| {
        let (_registry, recorder) = recorder();
        let count = |peer: String| {
            metrics::with_local_recorder(&recorder, || {
                counter!("sent", "peer" => peer).increment(1)
            });
        };
        let is_done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let _stop = test_support::causality::SetOnDrop(&is_done);
            let peers = (0_u64..).take_while(|_| !is_done.load(Ordering::Relaxed));
            scope.spawn(|| peers.for_each(|peer| count(peer.to_string())));
            for _ in 0..20 {
                std::thread::sleep(std::time::Duration::from_millis(2));
                assert_eq!(run_forked(|| count("child".to_owned())), ChildExit::Returned);
            }
        });
    });
}
