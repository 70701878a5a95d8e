//! Instruments of the OpenTelemetry API, and the series that they export.

use opentelemetry::{KeyValue, metrics::MeterProvider as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer::facade::opentelemetry::MeterProvider;
use tachometer::{Gauge, Precision, Registry, RegistrySettings};
use test_support::text_format::{parse, value};
use test_support::{manual_engine, render_text};

#[test]
fn every_kind_of_instrument_is_exported() {
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().meter("orders");
    let (a, b) = (KeyValue::new("a.b", "x"), KeyValue::new("n", 7));
    let counter = meter.u64_counter("orders.placed").with_description("Orders.").build();
    counter.add(1, &[a.clone(), b.clone()]);
    counter.add(2, &[b.clone(), a.clone()]);
    counter.add(4, &[]);
    let euros = meter.f64_counter("euros").build();
    for value in [0.5, 0.25, -1.0] {
        euros.add(value, &[]);
    }
    let queue = meter.i64_up_down_counter("queue").build();
    for n in [5, -2] {
        queue.add(n, &[]);
    }
    meter.f64_up_down_counter("balance").build().add(-1.5, &[]);
    meter.f64_gauge("temperature").build().record(21.5, &[]);
    meter.u64_gauge("level").build().record(3, &[]);
    meter.i64_gauge("depth").build().record(-3, &[]);
    let latency = meter.f64_histogram("http.server.duration").with_unit("s").build();
    for value in [0.1, 0.2, -1.0, f64::NAN] {
        latency.record(value, &[]);
    }
    let millis = meter.u64_histogram("wait").with_unit("ms").build();
    millis.record(250, std::slice::from_ref(&b));
    meter.u64_histogram("body.size").with_unit("By").build().record(4096, &[]);

    let scrape_text = render_text(&manual_engine(&registry));
    let samples = parse(&scrape_text);
    let sample =
        |name: &str, labels: &[(&str, &str)]| value(&samples, name, labels).unwrap().to_owned();
    assert_eq!(sample("orders_placed", &[("a_b", "x"), ("n", "7")]), "3", "in either order");
    assert!(scrape_text.contains("# HELP orders_placed Orders.\n"), "{scrape_text}");
    assert_eq!(samples[&("orders_placed".to_owned(), vec![])], "4");
    assert_eq!(sample("euros", &[]), "0.75");
    assert_eq!(sample("queue", &[]), "3");
    assert_eq!(sample("balance", &[]), "-1.5");
    assert_eq!(sample("temperature", &[]), "21.5");
    assert_eq!((sample("level", &[]), sample("depth", &[])), ("3".to_owned(), "-3".to_owned()));
    assert_eq!(sample("http_server_duration_seconds_count", &[]), "3");
    assert_eq!(sample("http_server_duration_seconds_sum", &[]).parse::<f64>().unwrap(), -0.7);
    assert_eq!(sample("wait_seconds_sum", &[("n", "7")]), "0.25");
    assert_eq!(sample("body_size_bytes_sum", &[]), "4096");
    // The refused values are -1 for `euros`, and NaN for the latency.
    let refused = [("facade", "opentelemetry"), ("reason", "value")];
    assert_eq!(sample("tachometer_facade_refused_total", &refused), "2");
}

#[test]
fn f64_counters_are_exported_as_float_counters() {
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().meter("m");
    meter.f64_counter("euros").build().add(0.5, &[]);
    let _joules = meter
        .f64_observable_counter("joules")
        .with_callback(|observer| observer.observe(1.5, &[]))
        .build();
    let now = manual_engine(&registry).refresh();
    for (name, value) in [("euros", 0.5), ("joules", 1.5)] {
        let kind = now.select(name, &[]).next().unwrap().definition.kind;
        assert_eq!((kind, now.float_counter(name)), (tachometer::Kind::FloatCounter, Ok(value)));
    }
}

#[test]
fn observables_run_once_per_snapshot() {
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().meter("m");
    let calls = Arc::new(AtomicU64::new(0));
    let counted = calls.clone();
    let _counter = meter
        .u64_observable_counter("polls")
        .with_callback(move |observer| {
            let n = counted.fetch_add(1, Ordering::Relaxed) + 1;
            observer.observe(n * 10, &[KeyValue::new("cpu", "0")]);
            observer.observe(n * 100, &[KeyValue::new("cpu", "1")]);
        })
        .build();
    let _gauge = meter
        .f64_observable_gauge("load")
        .with_callback(|observer| observer.observe(0.5, &[]))
        .build();
    let _up_down = meter
        .i64_observable_up_down_counter("open")
        .with_callback(|observer| observer.observe(-4, &[]))
        .build();
    let engine = manual_engine(&registry);
    for round in 1..=3 {
        let now = engine.refresh();
        assert_eq!(calls.load(Ordering::Relaxed), round);
        let polls_of = |cpu| now.counter_with("polls", &[("cpu", cpu)]).unwrap();
        assert_eq!(
            (polls_of("0"), polls_of("1")),
            (round * 10, round * 100),
            "observed in the same snapshot"
        );
        assert_eq!(now.gauge("load").unwrap(), 0.5);
        assert_eq!(now.gauge("open").unwrap(), -4.0);
    }
}

/// A series that is no longer observed disappears, as it does in the OpenTelemetry SDK.
#[test]
fn a_snapshot_has_only_the_current_observations() {
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().meter("m");
    let round = Arc::new(AtomicU64::new(0));
    let round_reader = |round: &Arc<AtomicU64>| {
        let round = round.clone();
        move || round.load(Ordering::Relaxed)
    };
    let (a, b) = (KeyValue::new("a", "1"), KeyValue::new("b", "2"));
    let current_round = round_reader(&round);
    // The same attributes in alternating order are one series.
    let reordered = meter.u64_observable_counter("reordered").with_callback(move |observer| {
        let (a, b) = (a.clone(), b.clone());
        observer.observe(
            100 + current_round(),
            &if current_round() % 2 == 0 { [a, b] } else { [b, a] },
        );
    });
    reordered.build();
    let current_round = round_reader(&round);
    // This gauge observes one series fewer in each round.
    let queue = meter.u64_observable_gauge("queue").with_callback(move |observer| {
        for position in current_round()..2 {
            observer.observe(9, &[KeyValue::new("at", position as i64)]);
        }
    });
    queue.build();
    let current_round = round_reader(&round);
    // This counter's value decreases after the first round, which is a reset.
    let reset = meter.u64_observable_counter("reset");
    reset
        .with_callback(move |observer| {
            observer.observe([1_000, 10, 20][current_round() as usize], &[])
        })
        .build();
    // An instrument that is built twice exports the newest observation, not the sum of both.
    for _ in 0..2 {
        meter.u64_observable_counter("twice").with_callback(|twice| twice.observe(50, &[])).build();
    }
    // Instrument names are case-insensitive, and the first spelling is exported.
    for name in ["Http.Requests", "http.requests"] {
        meter.u64_counter(name).build().add(1, &[]);
    }
    let ratio = meter.f64_histogram("hit.ratio").with_unit("1").build();
    for value in [0.25, 0.4] {
        ratio.record(value, &[]);
    }
    let engine = manual_engine(&registry);
    for (round_number, queued, since_reset) in [(0, 2, 1_000), (1, 1, 10), (2, 0, 20)] {
        round.store(round_number, Ordering::Relaxed);
        let now = engine.refresh();
        assert_eq!(now.counter("reordered"), Ok(100 + round_number));
        assert_eq!(now.select("queue", &[]).count(), queued);
        assert_eq!((now.counter("reset"), now.counter("twice")), (Ok(since_reset), Ok(50)));
        assert_eq!(now.counter("Http_Requests"), Ok(2));
        assert_eq!(now.histogram("hit_ratio").unwrap().sum_exported(), 0.65);
    }
}

#[test]
fn the_observations_of_two_meters_add_up_except_for_gauges() {
    let registry = Registry::new();
    let provider = MeterProvider::new(&registry).unwrap();
    // The second `gossip` is the same meter as the first, so it replaces that one's values.
    for (scope, value) in [("replication", 500_u32), ("gossip", 1), ("gossip", 700)] {
        let meter = provider.meter(scope);
        let sent = meter.u64_observable_counter("sent");
        sent.with_callback(move |observer| observer.observe(u64::from(value), &[])).build();
        let joules = meter.f64_observable_counter("joules");
        joules.with_callback(move |observer| observer.observe(f64::from(value), &[])).build();
        let open = meter.i64_observable_up_down_counter("open");
        open.with_callback(move |observer| observer.observe(-i64::from(value), &[])).build();
        let level = meter.f64_observable_gauge("level");
        level.with_callback(move |observer| observer.observe(f64::from(value), &[])).build();
    }
    let now = manual_engine(&registry).refresh();
    assert_eq!((now.counter("sent"), now.float_counter("joules")), (Ok(1_200), Ok(1_200.0)));
    assert_eq!((now.gauge("open"), now.gauge("level")), (Ok(-1_200.0), Ok(700.0)));
    let refused = [("facade", "opentelemetry"), ("reason", "conflict")];
    assert_eq!(now.counter_with("tachometer_facade_refused_total", &refused), Ok(1));
}

#[test]
fn a_shared_counter_does_not_fall_when_one_meter_resets_or_pauses() {
    let registry = Registry::new();
    let provider = MeterProvider::new(&registry).unwrap();
    let steady = [Some(500), Some(510), Some(520), Some(530)];
    let unsteady = [Some(700), None, Some(705), Some(3)];
    for (scope, values) in [("replication", steady), ("gossip", unsteady)] {
        let (meter, round) = (provider.meter(scope), AtomicU64::new(0));
        let sent = meter.u64_observable_counter("sent").with_callback(move |observer| {
            if let Some(value) = values[round.fetch_add(1, Ordering::Relaxed) as usize] {
                observer.observe(value, &[]);
            }
        });
        sent.build();
    }
    let engine = manual_engine(&registry);
    for expected in [1_200, 1_210, 1_225, 1_238] {
        assert_eq!(engine.refresh().counter("sent"), Ok(expected));
    }
}

/// Beyond 64 callbacks, an instrument drops those that are superseded.
#[test]
fn no_callback_is_dropped_for_that_of_another_meter() {
    let registry = Registry::new();
    let provider = MeterProvider::new(&registry).unwrap();
    for shard in 0..100 {
        let scope = opentelemetry::InstrumentationScope::builder(format!("shard {shard}")).build();
        let meter = provider.meter_with_scope(scope);
        let open = meter.i64_observable_up_down_counter("open");
        open.with_callback(|observer| observer.observe(2, &[])).build();
    }
    let engine = manual_engine(&registry);
    for _ in 0..2 {
        assert_eq!(engine.refresh().gauge("open"), Ok(200.0));
    }
}

#[test]
fn conflicts_and_concurrent_label_floods_are_counted() {
    let registry = Registry::new();
    let provider = MeterProvider::new(&registry).unwrap().limit(10);
    let (one, two) = (provider.meter("one"), provider.meter("two"));
    one.u64_counter("x").build().add(1, &[]);
    two.u64_counter("x").build().add(2, &[]);
    two.f64_gauge("x").build().record(9.0, &[]);
    let flooded = one.u64_counter("flooded").build();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for i in 0..500 {
                    flooded.add(1, &[KeyValue::new("i", i % 50)]);
                }
            });
        }
    });
    let engine = manual_engine(&registry);
    let now = engine.refresh();
    assert_eq!(now.counter("x").unwrap(), 3, "one metric, whichever meter");
    assert_eq!(now.counter("flooded").unwrap(), 2_000, "nothing is lost");
    // The limit allows 10 series, and the overflow series is the eleventh.
    assert_eq!(now.select("flooded", &[]).count(), 11);
    let refused = [("facade", "opentelemetry"), ("reason", "conflict")];
    let samples = parse(&render_text(&engine));
    assert_eq!(value(&samples, "tachometer_facade_refused_total", &refused), Some("1"));
}

#[test]
fn colliding_names_stay_distinct_when_they_have_only_overflow_series() {
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().limit(0).meter("m");
    for (round, help) in ["first", "second"].iter().enumerate() {
        // A later description has no effect.
        for (name, n) in [("a.b", 1), ("a-b", 2)] {
            let counter = meter.u64_counter(name).with_description(*help).build();
            counter.add(n, &[KeyValue::new("round", round as i64)]);
        }
    }
    let samples = parse(&render_text(&manual_engine(&registry)));
    let both_metrics = samples.iter().filter(|((name, _), _)| name.starts_with("a_b"));
    let mut totals: Vec<_> = both_metrics.map(|(_, value)| value.as_str()).collect();
    totals.sort_unstable();
    assert_eq!(totals, ["2", "4"]);
    let refused = [("facade", "opentelemetry"), ("reason", "conflict")];
    assert_eq!(value(&samples, "tachometer_facade_refused_total", &refused), Some("0"));
}

#[test]
fn bound_instruments_record_in_the_series_of_their_attributes() {
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().limit(2).meter("orders");
    let (a, b) = (KeyValue::new("a", "x"), KeyValue::new("b", 7));
    let counter = meter.u64_counter("placed").build();
    let bound = counter.bind(&[a.clone(), b.clone()]);
    bound.add(1);
    counter.add(2, &[b.clone(), a.clone()]);
    bound.clone().add(4);
    counter.add(8, &[]);
    // The third distinct series is beyond the limit: it goes to the overflow series, as an unbound
    // update would.
    counter.bind(std::slice::from_ref(&a)).add(16);
    let queue = meter.i64_up_down_counter("queue").build().bind(std::slice::from_ref(&a));
    for n in [5, -2] {
        queue.add(n);
    }
    let balance = meter.f64_up_down_counter("balance").build().bind(&[]);
    let euros = meter.f64_counter("euros").build().bind(&[]);
    for value in [1.5, -0.25, f64::NAN] {
        balance.add(value);
        euros.add(value);
    }
    meter.f64_gauge("temperature").build().bind(&[]).record(21.5);
    meter.u64_gauge("level").build().bind(&[]).record(3);
    meter.i64_gauge("depth").build().bind(&[]).record(-3);
    let latency = meter.f64_histogram("duration").with_unit("s").build().bind(&[]);
    for value in [0.1, 0.2, -1.0] {
        latency.record(value);
    }
    meter.u64_histogram("wait").with_unit("ms").build().bind(std::slice::from_ref(&b)).record(250);
    // This name belongs to a counter, so the update is a conflict.
    meter.u64_gauge("placed").build().bind(&[]).record(9);

    let engine = manual_engine(&registry);
    let now = engine.refresh();
    let placed = |labels: &[(&str, &str)]| now.counter_with("placed", labels).unwrap();
    assert_eq!(placed(&[("a", "x"), ("b", "7")]), 7);
    assert_eq!(placed(&[("overflow", "true")]), 16);
    assert_eq!(now.counter("placed").unwrap(), 31);
    let samples = parse(&render_text(&engine));
    let sample =
        |name: &str, labels: &[(&str, &str)]| value(&samples, name, labels).unwrap().to_owned();
    assert_eq!(sample("queue", &[("a", "x")]), "3");
    assert_eq!(
        (sample("balance", &[]), sample("euros", &[])),
        ("1.25".to_owned(), "1.5".to_owned())
    );
    assert_eq!(sample("temperature", &[]), "21.5");
    assert_eq!((sample("level", &[]), sample("depth", &[])), ("3".to_owned(), "-3".to_owned()));
    assert_eq!(sample("duration_seconds_count", &[]), "3");
    assert_eq!(sample("wait_seconds_sum", &[("b", "7")]), "0.25");
    let refused = |reason| {
        sample(
            "tachometer_facade_refused_total",
            &[("facade", "opentelemetry"), ("reason", reason)],
        )
    };
    // The refused values are NaN for `balance`, and -0.25 and NaN for `euros`.
    assert_eq!((refused("conflict").as_str(), refused("value").as_str()), ("1", "3"));
}

#[test]
fn histograms_use_the_precision_of_the_registry() {
    for precision in [Precision::One, Precision::Three] {
        let registry = Registry::new();
        registry.configure(RegistrySettings::new().precision(precision)).unwrap();
        let meter = MeterProvider::new(&registry).unwrap().meter("orders");
        let sizes = meter.u64_histogram("size").build();
        for value in 0..5_000 {
            sizes.record(value, &[]);
        }
        let sizes = manual_engine(&registry).refresh().histogram("size").unwrap();
        // 12,497,500 is the sum of 0..5,000.
        assert_eq!((sizes.precision(), sizes.count(), sizes.sum()), (precision, 5_000, 12_497_500));
        assert_eq!(sizes.buckets().map(|(_, _, count)| count).sum::<u64>(), 5_000);
    }
}

/// The callbacks that a registry runs before each snapshot must not keep the registry alive.
#[test]
fn a_dropped_registry_is_freed() {
    // Each callback holds a clone of `alive`, so its reference count shows whether they are freed.
    let alive = Arc::new(());
    let keep_alive_closure = |alive: &Arc<()>| {
        let alive = alive.clone();
        move || drop(alive.clone())
    };
    for _ in 0..10 {
        let registry = Registry::new();
        let meter = MeterProvider::new(&registry).unwrap().meter("m");
        let holder = keep_alive_closure(&alive);
        let gauge = meter.f64_observable_gauge("level").with_callback(move |level| {
            holder();
            level.observe(1.0, &[KeyValue::new("a", "b")]);
        });
        gauge.build();
        // The second callback owns a family and a weak reference to the registry. Neither may
        // create a reference cycle.
        let family = registry
            .metric("by_key", "By key.")
            .keys(["key"])
            .family_of::<Gauge, [String; 1]>()
            .unwrap();
        let (holder, weak) = (keep_alive_closure(&alive), registry.downgrade());
        registry.before_snapshots(move || {
            holder();
            family.at(["a"]).set(1.0);
            let registry = weak.upgrade().expect("the registry is alive during its snapshot");
            registry.gauge("late", "Registered during a snapshot.").unwrap().set(2.0);
        });
        let now = manual_engine(&registry).refresh();
        let values = ["level", "by_key", "late"].map(|name| now.gauge(name).unwrap());
        assert_eq!((values, Arc::strong_count(&alive)), ([1.0, 1.0, 2.0], 3));
        drop((registry, now));
        assert_eq!(Arc::strong_count(&alive), 1);
    }
}

#[test]
fn negative_boundaries_count_the_values_below_them() {
    use opentelemetry::metrics::MeterProvider as _;
    let registry = tachometer::Registry::new();
    let provider = tachometer::facade::opentelemetry::MeterProvider::new(&registry).unwrap();
    let bounds = vec![-5.0, -1.0, 0.0, 2.0];
    let drift = provider.meter("store").f64_histogram("drift").with_boundaries(bounds).build();
    let engine = test_support::manual_engine(&registry);
    let counts_after = |values: &[f64]| {
        values.iter().for_each(|value| drift.record(*value, &[]));
        let text = test_support::render_text(&engine);
        let buckets = text.lines().filter(|line| line.starts_with("drift_bucket"));
        Vec::from_iter(buckets.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()))
    };
    assert_eq!(counts_after(&[0.0, 1.0, 3.0]), [0, 0, 1, 2, 3]);
    assert_eq!(counts_after(&[-7.0, -5.0, -2.0, -0.5]), [2, 3, 5, 6, 7]);
}

#[test]
fn bucket_boundaries_are_converted_to_the_exported_unit() {
    use opentelemetry::metrics::MeterProvider as _;
    let registry = tachometer::Registry::new();
    let settings = tachometer::RegistrySettings::new().family_limit(2).buckets_of("forced", &[7.0]);
    registry.configure(settings).unwrap();
    let provider = tachometer::facade::opentelemetry::MeterProvider::new(&registry).unwrap();
    let meter = provider.meter("store");
    let bounds_of = |name: &'static str, unit: &'static str, bounds: &[f64]| {
        let builder = meter.f64_histogram(name).with_unit(unit).with_boundaries(bounds.to_vec());
        builder.build().record(90.0, &[]);
        let now = test_support::manual_engine(&registry).refresh();
        let series = now.series().find(|series| series.definition.name.starts_with(name)).unwrap();
        series.definition.buckets.bounds(series.definition.unit)
    };
    assert_eq!(bounds_of("compaction", "s", &[30.0, 120.0, 600.0]), [30.0, 120.0, 600.0]);
    assert_eq!(bounds_of("wait", "ms", &[0.0, 0.007, 1.1, 250.0]), [0.0, 7e-6, 0.0011, 0.25]);
    assert_eq!(bounds_of("size", "KiBy", &[1.0, 4.0]), [1_024.0, 4_096.0]);
    assert_eq!(bounds_of("score", "", &[-5.0, 0.5, f64::INFINITY]), [-5.0, 0.5]);
    // Invalid bounds are replaced by the default, and the registry's setting takes precedence.
    let default = tachometer::Buckets::Auto.bounds(tachometer::Unit::Nanoseconds);
    assert_eq!(bounds_of("unsorted", "s", &[2.0, 1.0]), default);
    assert_eq!(bounds_of("forced", "", &[1.0]), [7.0]);
    let rows = meter.u64_histogram("rows").with_boundaries(vec![1e6]).build();
    for n in 0..3 {
        rows.record(5, &[opentelemetry::KeyValue::new("table", n)]);
    }
    let scrape_text = test_support::render_text(&test_support::manual_engine(&registry));
    assert!(scrape_text.contains("rows_bucket{table=\"1\",le=\"1e+06\"} 1\n"), "{scrape_text}");
    assert!(scrape_text.contains("rows_count{overflow=\"true\"} 1\n"), "{scrape_text}");
}

#[test]
#[cfg(unix)]
fn a_child_that_is_forked_during_a_callback_still_observes() {
    use std::sync::Barrier;
    use test_support::forked::{ChildExit, run_forked};
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let meter = MeterProvider::new(&registry).unwrap().meter("pool");
        let (barrier, calls) = (Arc::new(Barrier::new(2)), AtomicU64::new(0));
        let shared = barrier.clone();
        let gauge = meter.u64_observable_gauge("idle").with_callback(move |observer| {
            let call = calls.fetch_add(1, Ordering::Relaxed);
            observer.observe(7, &[KeyValue::new("call", call as i64)]);
            if call == 0 {
                shared.wait();
                shared.wait();
            }
        });
        let (_gauge, engine) = (gauge.build(), manual_engine(&registry));
        let exit = std::thread::scope(|scope| {
            scope.spawn(|| engine.refresh());
            barrier.wait();
            let exit = run_forked(|| {
                let now = manual_engine(&registry).refresh();
                assert_eq!(now.select("idle", &[]).count(), 1);
                assert_eq!(now.gauge_with("idle", &[("call", "1")]), Ok(7.0));
            });
            barrier.wait();
            exit
        });
        assert_eq!(exit, ChildExit::Returned);
    });
}

#[test]
fn beyond_the_limit_a_gauge_is_dropped_and_an_up_down_counter_adds_up() {
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().limit(1).meter("tanks");
    let (level, balance) = (meter.f64_gauge("level"), meter.f64_up_down_counter("balance"));
    let (level, balance) = (level.build(), balance.build());
    for tank in 0..3 {
        level.record(1.5, &[KeyValue::new("tank", tank)]);
        balance.add(1.5, &[KeyValue::new("tank", tank)]);
    }
    let now = manual_engine(&registry).refresh();
    assert_eq!(now.select("level", &[]).count(), 1);
    assert_eq!(now.gauge_with("balance", &[("overflow", "true")]), Ok(3.0));
    assert_eq!(now.counter_with("tachometer_facade_refused_total", &[("reason", "limit")]), Ok(4));
}
