//! Tests `PrometheusCompat`, the mode in which the `metrics` adapter exports the same series as
//! `metrics-exporter-prometheus` ("the exporter").

use metrics::{Unit, counter, describe_histogram, gauge, histogram, with_local_recorder};
use metrics_exporter_prometheus::{Matcher as ExporterMatcher, PrometheusBuilder};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::facade::metrics::{Matcher, PrometheusCompat, Recorder};
use tachometer::query::{Answer, Query, Settings};
use tachometer::{Engine, History, ManualClock, Registry, RegistrySettings, SummarySettings};
use test_support::{manual_engine, manual_engine_with_clock, render_text, text_format};

/// Parses a scrape response into its types and its values by series. Labels are sorted and `le`
/// bounds are reformatted, so that the output of both exporters can be compared.
fn parse(scrape_text: &str) -> (BTreeMap<String, Option<String>>, BTreeMap<String, f64>) {
    let mut families = text_format::read(scrape_text.as_bytes()).unwrap();
    families.retain(|family| !family.name.starts_with("tachometer_"));
    let label = |(label, value): &(String, String)| match label.as_str() {
        "le" => format!("le={}", value.parse::<f64>().unwrap()),
        _ => format!("{label}={value}"),
    };
    let samples = families.iter().flat_map(|family| &family.samples).map(|sample| {
        let labels = BTreeSet::from_iter(sample.labels.iter().map(label));
        (format!("{} {labels:?}", sample.name), sample.number())
    });
    let types = families.iter().map(|family| (family.name.clone(), family.kind.clone()));
    (types.collect(), samples.collect())
}

/// Applies 2,000 pseudorandom updates, which `seed` determines, to the current recorder.
///
/// `with_summaries` is whether histograms without their own buckets are summaries. `upkeep` is
/// called regularly, to let the exporter process the recorded values.
fn apply_random_operations(seed: u64, with_summaries: bool, upkeep: impl Fn()) {
    // Operations 0 to 8 record in these histograms.
    const HISTOGRAMS: [&str; 9] = [
        "append.duration",
        "wait_ms",
        "blocks_count",
        "price",
        "9lives",
        "db.read.gas",
        "db.write",
        "vm.gas",
        "peer_score",
    ];
    describe_histogram!("append.duration", Unit::Seconds, "Help.");
    describe_histogram!("wait_ms", Unit::Milliseconds, "Help.");
    drop(histogram!("never_recorded"));
    let mut state = seed;
    // A linear congruential generator that returns numbers below `end`.
    let mut below = |end: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) % end
    };
    for step in 0..2_000 {
        // Run the upkeep often. The exporter omits values from its quantiles if it reads more than
        // 64 values of a new series at once.
        if step % 25 == 0 {
            upkeep();
        }
        let labels = [("peer.id", below(2).to_string()), ("kind", "a".to_owned())];
        let operation = below(13) as usize;
        // Only operations 5 to 8, whose histograms always have buckets, use random magnitudes. The
        // others keep one magnitude, because the exporter's quantiles are only accurate while the
        // values span less than a factor of 700.
        let magnitude = if (5..9).contains(&operation) { below(6) as usize } else { operation % 6 };
        let magnitude = [30e-6, 1e-3, 0.25, 25e9, 1e6, 1.0][magnitude];
        // Many values are exactly at a bound, or just above it.
        let value = magnitude * [1.0, 1.002, (10 + below(990)) as f64 / 100.0][below(3) as usize];
        match operation {
            // Skip `blocks_count` if it has buckets, because the exporter then writes no `_count`
            // sample for that name.
            2 if !with_summaries => {}
            9 => counter!("requests.served", &labels).increment(below(9)),
            10 => gauge!("queue:depth", &labels).set(-value),
            11 => gauge!("2nd").increment(value),
            12 => histogram!("signed").record([value, -value, 0.0][below(3) as usize]),
            8 => histogram!(HISTOGRAMS[8], &labels).record(1.0 - value),
            index => {
                histogram!(HISTOGRAMS[index], &labels).record_many(value, 1 + below(2) as usize)
            }
        }
    }
}

#[test]
fn the_output_matches_metrics_exporter_prometheus() {
    let fine = [30e-6, 1e-3, 0.25, 1.0];
    let coarse = [1.0, 1e6, 25e9];
    let signed = [-1e3, 0.0, 0.75];
    for (seed, has_default_buckets) in [(1, false), (2, false), (3, true)] {
        // Use a long window, so that no value expires on a slow machine.
        let mut builder =
            PrometheusBuilder::new().set_bucket_duration(Duration::from_secs(3_600)).unwrap();
        let mut settings = PrometheusCompat::new();
        for (theirs, ours, bounds) in [
            (ExporterMatcher::Suffix(".gas".into()), Matcher::Suffix(".gas".into()), &coarse[..]),
            (ExporterMatcher::Prefix("db.".into()), Matcher::Prefix("db.".into()), &fine),
            (
                ExporterMatcher::Full("db.write".into()),
                Matcher::Full("db.write".into()),
                &fine[1..],
            ),
            (
                ExporterMatcher::Full("peer_score".into()),
                Matcher::Full("peer_score".into()),
                &signed,
            ),
        ] {
            builder = builder.set_buckets_for_metric(theirs, bounds).unwrap();
            settings = settings.buckets_for(ours, bounds);
        }
        if has_default_buckets {
            builder = builder.set_buckets(&fine).unwrap();
            settings = settings.buckets(&fine);
        }
        let (registry, exporter) = (Registry::new(), builder.build_recorder());
        let recorder = Recorder::new(&registry).unwrap().prometheus_compat(settings).unwrap();
        let engine = manual_engine(&registry);
        for round in 0..3 {
            let upkeep = || exporter.handle().run_upkeep();
            with_local_recorder(&exporter, || {
                apply_random_operations(seed * 10 + round, !has_default_buckets, upkeep)
            });
            with_local_recorder(&recorder, || {
                apply_random_operations(seed * 10 + round, !has_default_buckets, || ())
            });
            let their_text = exporter.handle().render();
            let our_text = render_text(&engine);
            let (their_types, theirs) = parse(&their_text);
            let (our_types, ours) = parse(&our_text);
            assert_eq!(Vec::from_iter(ours.keys()), Vec::from_iter(theirs.keys()));
            assert_eq!(our_types, their_types);
            for ((series, ours), theirs) in ours.iter().zip(theirs.values()) {
                let tolerance = match series {
                    _ if series.contains("quantile=") => 0.005 * theirs.abs(),
                    _ if series.contains("_sum ") => 1e-9 * theirs.abs().max(1.0),
                    _ => 0.0,
                };
                assert!((ours - theirs).abs() <= tolerance, "{series}: {ours} {theirs}");
            }
        }
    }
}

fn compat_recorder(registry: &Registry) -> Recorder {
    Recorder::new(registry).unwrap().prometheus_compat(PrometheusCompat::new()).unwrap()
}

/// Returns an engine, and a function that advances the engine's clock by a number of seconds. The
/// function takes one snapshot per second.
fn engine_with_manual_clock(registry: &Registry) -> (Engine, impl Fn(&Engine, u32) + use<>) {
    let clock = ManualClock::at(Duration::ZERO);
    (manual_engine_with_clock(registry, &clock), move |engine: &Engine, seconds| {
        for _ in 0..seconds {
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
    })
}

#[test]
fn quantiles_are_those_of_the_last_minute() {
    let registry = Registry::new();
    let recorder = compat_recorder(&registry);
    let (engine, run_seconds) = engine_with_manual_clock(&registry);
    let step = with_local_recorder(&recorder, || histogram!("step_duration"));
    let p99 = || engine.refresh().gauge_with("step_duration", &[("quantile", "0.99")]).unwrap();
    step.record_many(1.0, 100);
    run_seconds(&engine, 30);
    step.record_many(40e-6, 100);
    assert_eq!(p99(), 1.0);
    run_seconds(&engine, 55);
    // The first values are now older than 80 seconds, and 30 seconds later all values are.
    assert_eq!(p99(), 40e-6);
    run_seconds(&engine, 30);
    assert_eq!(p99(), 0.0);
    step.record(f64::NAN);
    let now = engine.refresh();
    assert_eq!(now.counter("step_duration_count"), Ok(201));
    assert!(now.gauge("step_duration_sum").unwrap().is_nan());
    assert_eq!(p99(), 0.0);
}

#[test]
fn limits_and_idle_timeouts_apply_to_summaries() {
    let registry = Registry::new();
    let recorder = compat_recorder(&registry).limit(2).idle_timeout(Duration::from_secs(10));
    let (engine, run_seconds) = engine_with_manual_clock(&registry);
    let handle_for =
        |peer: &'static str| with_local_recorder(&recorder, || histogram!("wait", "peer" => peer));
    let count = |label| engine.refresh().counter_with("wait_count", &[label]).ok();
    let stored = handle_for("a");
    for peer in ["a", "b", "c", "d"] {
        handle_for(peer).record(1.0);
    }
    assert_eq!(
        [("peer", "b"), ("peer", "c"), ("overflow", "true")].map(count),
        [Some(1), None, Some(2)]
    );
    run_seconds(&engine, 15);
    assert_eq!([("peer", "a"), ("peer", "b")].map(count), [None, None]);
    stored.record(1.0);
    handle_for("c").record(1.0);
    assert_eq!([("peer", "a"), ("peer", "c")].map(count), [Some(1), Some(1)]);
}

#[test]
fn bad_settings_and_conflicts_are_reported() {
    let registry = Registry::new();
    let with_settings = |settings| Recorder::new(&registry).unwrap().prometheus_compat(settings);
    let too_many: Vec<_> =
        (0..=tachometer::limits::MAX_ADAPTER_BUCKETS).map(|n| n as f64).collect();
    for bounds in [&[][..], &[2.0, 1.0], &[1.0, 1.0], &[f64::NAN], &too_many] {
        assert!(with_settings(PrometheusCompat::new().buckets(bounds)).is_err(), "{bounds:?}");
    }
    let summaries = SummarySettings::new().quantiles(&[99.0]);
    assert!(with_settings(PrometheusCompat::new().summaries(summaries)).is_err());
    assert!(compat_recorder(&registry).prometheus_compat(PrometheusCompat::new()).is_err());
    with_local_recorder(&compat_recorder(&registry), || {
        counter!("taken").increment(1);
        histogram!("taken").record(1.0);
    });
    let now = manual_engine(&registry).refresh();
    assert_eq!(
        now.counter_with("tachometer_facade_refused_total", &[("reason", "conflict")]),
        Ok(1)
    );
    assert!(now.counter("taken_count").is_err());
}

#[test]
fn both_modes_obey_the_settings_of_the_registry() {
    for is_compat in [false, true] {
        let registry = Registry::new();
        let recorder =
            if is_compat { compat_recorder(&registry) } else { Recorder::new(&registry).unwrap() };
        let settings =
            RegistrySettings::new().family_limit(1_100).buckets_of("step_*", &[5e-5, 5e-4]);
        registry.configure(settings).unwrap();
        with_local_recorder(&recorder, || {
            for n in 0..1_200 {
                gauge!("lag", "partition" => n.to_string()).set(10.0);
            }
            for value in [30e-6, 300e-6] {
                histogram!("step_duration").record(value);
            }
        });
        let scrape_text = render_text(&manual_engine(&registry));
        assert_eq!(scrape_text.matches("lag{partition").count(), 1_100);
        let buckets =
            "step_duration_bucket{le=\"5e-05\"} 1\nstep_duration_bucket{le=\"0.0005\"} 2\n";
        assert!(scrape_text.contains(buckets), "{scrape_text}");
    }
}

/// Returns the three ways to record a histogram: the default mode, the compatibility mode with
/// summaries, and the compatibility mode with buckets.
fn all_modes() -> [Option<PrometheusCompat>; 3] {
    [None, Some(PrometheusCompat::new()), Some(PrometheusCompat::new().buckets(&[0.5, 2.0]))]
}

fn recorder(registry: &Registry, mode: Option<PrometheusCompat>) -> Recorder {
    let recorder = Recorder::new(registry).unwrap();
    mode.into_iter().fold(recorder, |recorder, mode| recorder.prometheus_compat(mode).unwrap())
}

/// The values of `query` at the latest snapshot.
fn evaluate(engine: &Engine, history: &History, query: &str) -> Vec<f64> {
    let now_ms = engine.snapshot().unix_time().as_millis() as i64;
    let result = Query::parse(query).unwrap().instant(history, now_ms, &Settings::default());
    let Answer::Vector(samples) = result.unwrap() else { panic!("{query} is not a vector") };
    samples.iter().map(|sample| sample.value.as_float().unwrap()).collect()
}

#[test]
fn a_histogram_with_buckets_has_precise_quantiles() {
    let registry = Registry::new();
    let recorder = recorder(&registry, Some(PrometheusCompat::new().buckets(&[0.25, 0.5])));
    let engine = manual_engine(&registry);
    with_local_recorder(&recorder, || {
        describe_histogram!("job_seconds", "Jobs.");
        for value in [0.25, 0.3, 0.49] {
            histogram!("job_seconds").record(value);
        }
    });
    let now = engine.refresh();
    let jobs = now.histogram("job_seconds").unwrap();
    assert_eq!(jobs.explicit().unwrap().cumulative(), [1, 3]);
    // `max` and `quantile` return billionths, so these are 0.49 and 0.3.
    assert_eq!((jobs.count(), jobs.max()), (3, Some(490_000_000)));
    assert!(jobs.quantile(0.5).unwrap().abs_diff(300_000_000) < 3_000_000);
    assert_eq!(now.select("job_seconds", &[]).next().unwrap().definition.help, "Jobs.");
}

#[test]
fn an_expired_histogram_restarts_from_zero_through_an_old_handle() {
    for mode in all_modes() {
        let registry = Registry::new();
        let recorder = recorder(&registry, mode.clone()).idle_timeout(Duration::from_secs(10));
        let (engine, run_seconds) = engine_with_manual_clock(&registry);
        let history = History::builder().start(&engine).unwrap();
        let evaluate = |query| evaluate(&engine, &history, query);
        run_seconds(&engine, 1);
        let stored = with_local_recorder(&recorder, || histogram!("job_seconds"));
        stored.record_many(9.0, 100);
        run_seconds(&engine, 30);
        assert!(evaluate("job_seconds_count").is_empty(), "{mode:?}");
        stored.record(1.0);
        run_seconds(&engine, 3);
        let totals =
            ["job_seconds_count", "job_seconds_sum", "round(increase(job_seconds_count[10s]))"];
        assert_eq!(totals.map(evaluate), [[1.0]; 3], "{mode:?}");
        assert!(evaluate("job_seconds{quantile='1'}").iter().all(|max| *max == 1.0), "{mode:?}");
    }
}

#[test]
fn a_mean_computed_from_rates_includes_the_first_value() {
    for mode in all_modes() {
        let registry = Registry::new();
        let recorder = recorder(&registry, mode.clone());
        let (engine, run_seconds) = engine_with_manual_clock(&registry);
        let history = History::builder().start(&engine).unwrap();
        run_seconds(&engine, 10);
        with_local_recorder(&recorder, || histogram!("request_seconds").record(30.0));
        run_seconds(&engine, 20);
        let mean = "round(rate(request_seconds_sum[5m]) / rate(request_seconds_count[5m]), 0.5)";
        assert_eq!(evaluate(&engine, &history, mean), [30.0], "{mode:?}");
    }
}

#[test]
fn a_label_of_the_metric_overrides_a_label_of_the_scope() {
    for mode in all_modes() {
        let registry = Registry::new();
        let scope = registry.scope([("service", "shop"), ("zone", "a")]).unwrap();
        let recorder = recorder(&scope, mode).idle_timeout(Duration::from_secs(10));
        let (engine, run_seconds) = engine_with_manual_clock(&registry);
        with_local_recorder(&recorder, || {
            for labels in [&[("service", "billing")][..], &[("service", "shop")], &[]] {
                counter!("calls_total", labels).increment(1);
                gauge!("queue_length", labels).increment(1.0);
                histogram!("wait", labels).record(1.0);
            }
        });
        let scrape_text = render_text(&engine);
        for name in ["calls_total", "queue_length", "wait_count"] {
            // An update without a `service` label also goes to `shop`, the scope's value.
            for (service, value) in [("billing", 1), ("shop", 2)] {
                let line = format!("\n{name}{{service=\"{service}\",zone=\"a\"}} {value}\n");
                assert!(scrape_text.contains(&line), "{line}{scrape_text}");
            }
        }
        assert_eq!(engine.snapshot().counter("tachometer_facade_refused_total"), Ok(0));
        run_seconds(&engine, 20);
        let scrape_text = render_text(&engine);
        assert!(
            !scrape_text.contains("calls_total") && !scrape_text.contains("wait"),
            "{scrape_text}"
        );
    }
}

#[test]
fn a_second_copy_of_a_process_metric_is_not_a_conflict() {
    for mode in all_modes() {
        let registry = Registry::new();
        registry.counter("process_open_fds", "Files.").unwrap().add(7);
        registry.counter("open_orders", "Orders.").unwrap();
        let (recorder, engine) = (recorder(&registry, mode), manual_engine(&registry));
        let refused = || engine.refresh().counter("tachometer_facade_refused_total").unwrap();
        with_local_recorder(&recorder, || {
            gauge!("process.open_fds").set(12.0);
            assert_eq!((refused(), engine.snapshot().counter("process_open_fds")), (0, Ok(7)));
            gauge!("open_orders").set(1.0);
            assert_eq!(refused(), 1);
            // Two of the application's own metrics with the same name do conflict.
            counter!("process_jobs").increment(1);
            gauge!("process_jobs").set(1.0);
            assert_eq!(refused(), 2);
        });
    }
}

#[test]
fn an_adapter_histogram_may_have_more_bounds_than_the_engine_api_allows() {
    let registry = Registry::new();
    let bounds = Vec::from_iter((1..=2_000).map(f64::from));
    let settings = PrometheusCompat::new().buckets(&bounds);
    let recorder = Recorder::new(&registry).unwrap().prometheus_compat(settings).unwrap();
    let engine = manual_engine(&registry);
    with_local_recorder(&recorder, || histogram!("size").record(1_499.5));
    let text = test_support::render_text(&engine);
    assert!(text.contains("size_bucket{le=\"1499.0\"} 0\nsize_bucket{le=\"1500.0\"} 1\n"));
}

#[test]
fn scrapes_that_are_a_window_apart_miss_no_value_of_a_summary() {
    for slow_at in [1, 19, 20, 39, 59] {
        let registry = Registry::new();
        let recorder = Recorder::new(&registry).unwrap();
        let recorder = recorder.prometheus_compat(PrometheusCompat::new()).unwrap();
        let clock = tachometer::ManualClock::at(Duration::ZERO);
        let engine = test_support::manual_engine_with_clock(&registry, &clock);
        let calls = with_local_recorder(&recorder, || histogram!("call_seconds"));
        let mut is_seen_in_phase = [false; 60];
        for second in 0..180 {
            calls.record(if second == slow_at { 9.0 } else { 0.01 });
            clock.advance(Duration::from_secs(1));
            let max = engine.refresh().gauge_with("call_seconds", &[("quantile", "1")]).unwrap();
            is_seen_in_phase[second % 60] |= max == 9.0;
        }
        assert_eq!(is_seen_in_phase, [true; 60], "a slow call at {slow_at} s");
    }
}
