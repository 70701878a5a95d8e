//! Instruments, adapters and collectors that are created more than once share their series, and
//! count nothing twice.

use metrics::{counter, with_local_recorder};
use opentelemetry::KeyValue;
use opentelemetry::metrics::{Meter, MeterProvider as _};
use std::sync::Arc;
use std::time::Duration;
use tachometer::facade::metrics::Recorder;
use tachometer::facade::opentelemetry::MeterProvider;
use tachometer::facade::tracing::MetricsLayer;
use tachometer::{Engine, ManualClock, Registry, Snapshot, Unit, facade};
use test_support::manual_engine;
use tracing_subscriber::layer::SubscriberExt as _;

/// Returns a meter of a new provider that allows `limit` series per instrument.
fn meter(registry: &Registry, limit: usize) -> Meter {
    MeterProvider::new(registry).unwrap().limit(limit).meter("shop")
}

/// Returns how often the adapters refused something, for example because of a limit.
fn refused(snapshot: &Snapshot) -> u64 {
    snapshot.counter("tachometer_facade_refused_total").unwrap()
}

#[test]
fn rebuilding_an_instrument_does_not_use_up_its_series_limit() {
    for is_new_provider in [false, true] {
        let registry = Registry::new();
        let provider = MeterProvider::new(&registry).unwrap().limit(2);
        for call in 1..=50 {
            let meter = if is_new_provider { meter(&registry, 2) } else { provider.meter("shop") };
            let result = KeyValue::new("result", if call <= 30 { "ok" } else { "error" });
            let mut attributes = [result, KeyValue::new("shop", 1), KeyValue::new("user", "")];
            // The order of the attributes must not matter.
            attributes.rotate_left(call % 3);
            let attributes = &attributes[..];
            meter.u64_counter("orders").build().add(1, attributes);
            meter.u64_counter("bound").build().bind(attributes).add(1);
            meter.f64_counter("euros").build().add(0.5, attributes);
            meter.i64_up_down_counter("carts").build().add(-1, attributes);
            meter.f64_up_down_counter("balance").build().add(-0.5, attributes);
            meter.u64_gauge("height").build().record(call as u64, attributes);
            meter.i64_gauge("depth").build().record(-(call as i64), attributes);
            meter.f64_gauge("load").build().record(call as f64 / 4.0, attributes);
            meter.u64_histogram("items").build().record(3, attributes);
            meter.f64_histogram("price").build().record(0.5, attributes);
        }
        let now = manual_engine(&registry).refresh();
        // The last 20 of the 50 calls have this label.
        let error = [("result", "error")];
        assert_eq!(refused(&now), 0);
        assert_eq!(now.counter_with("orders", &[("result", "ok")]), Ok(30));
        assert_eq!(
            ["orders", "bound"].map(|name| now.counter_with(name, &error)),
            [Ok(20), Ok(20)]
        );
        assert_eq!(now.up_down_counter_with("carts", &error), Ok(-20));
        let gauge = |name| now.gauge_with(name, &error).unwrap();
        let gauges = ["balance", "height", "depth", "load"].map(gauge);
        assert_eq!(gauges, [-10.0, 50.0, -50.0, 12.5]);
        assert_eq!(now.float_counter_with("euros", &error), Ok(10.0));
        let sum = |name| now.histogram_with(name, &error).unwrap().sum_exported();
        assert_eq!(["items", "price"].map(sum), [60.0, 10.0]);
    }
}

#[test]
fn the_limit_holds_across_providers_and_spares_existing_series() {
    let registry = Registry::new();
    // Users 0 and 1 fill the limit, so users 2 and 3 go to the overflow series.
    for user in [0, 1, 2, 3, 0, 1] {
        meter(&registry, 2).u64_counter("orders").build().add(1, &[KeyValue::new("user", user)]);
    }
    let now = manual_engine(&registry).refresh();
    let labels = [("user", "0"), ("user", "1"), ("overflow", "true")];
    assert_eq!(labels.map(|label| now.counter_with("orders", &[label]).unwrap()), [2; 3]);
    assert_eq!(refused(&now), 2);
}

#[test]
fn an_instrument_that_is_built_again_keeps_its_description_and_its_own_scale() {
    let registry = Registry::new();
    let first = meter(&registry, 1);
    first.f64_histogram("wait").with_unit("ms").with_description("Waits.").build();
    meter(&registry, 1).f64_histogram("wait").build().record(250.0, &[]);
    first.f64_histogram("wait").with_unit("s").build().record(2.0, &[]);
    let now = manual_engine(&registry).refresh();
    assert_eq!(now.histogram("wait_seconds").unwrap().sum_exported(), 2.25);
    assert_eq!(now.select("wait_seconds", &[]).next().unwrap().definition.help, "Waits.");
}

#[test]
fn a_histogram_of_floats_keeps_its_unit_whatever_it_records() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let recorder = Recorder::new(&registry).unwrap();
    let price = meter(&registry, 1).f64_histogram("price").build();
    let mut sum = 0.0;
    for value in [7.0, 200.5, 300.5] {
        price.record(value, &[]);
        with_local_recorder(&recorder, || metrics::histogram!("cost").record(value));
        sum += value;
        let now = engine.refresh();
        for histogram in ["price", "cost"].map(|name| now.histogram(name).unwrap()) {
            assert_eq!((histogram.unit(), histogram.sum_exported()), (Unit::Billionths, sum));
            assert_eq!(histogram.max(), Some((value * 1e9) as u64));
        }
    }
}

#[test]
fn a_rebuilt_observable_shows_the_newest_value_and_uses_bounded_memory() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    // Each callback holds a clone of `token`, so its reference count reveals leaked callbacks.
    let token = Arc::new(());
    let build = |meter: &Meter, pool: &'static str, value: u64| {
        let token = token.clone();
        let polls = meter.u64_observable_counter("polls").with_callback(move |observer| {
            let _token = &token;
            observer.observe(value, &[KeyValue::new("pool", pool), KeyValue::new("user", "")]);
        });
        polls.build();
    };
    let first_meter = meter(&registry, 2);
    build(&first_meter, "first", 7);
    for round in 1..=3 {
        for call in 1..=1_500 {
            build(&first_meter, "again", round * 10_000 + call);
        }
        build(&meter(&registry, 2), "again", round * 10_000 + 2_000);
        let now = engine.refresh();
        let polls = |pool| now.counter_with("polls", &[("pool", pool)]).unwrap();
        assert_eq!((polls("first"), polls("again"), refused(&now)), (7, round * 10_000 + 2_000, 0));
        // A snapshot drops superseded callbacks, until the instrument has only 64.
        assert_eq!(Arc::strong_count(&token) - 1, 64);
    }
    // Without snapshots, callbacks accumulate up to their limit.
    for call in 0..20_000 {
        build(&first_meter, "again", 100_000 + call);
    }
    assert_eq!(Arc::strong_count(&token) - 1, 16_384);
    let now = engine.refresh();
    // Of the 64 old and 20,000 new callbacks, those beyond the limit count as refused.
    assert_eq!((now.counter("polls"), refused(&now)), (Ok(7 + 119_999), 20_064 - 16_384));
}

#[test]
fn a_callback_may_panic_or_build_instruments_without_affecting_the_others() {
    let registry = Registry::new();
    let (meter, inner_meter) = (meter(&registry, 5), meter(&registry, 5));
    meter.f64_observable_gauge("load").with_callback(|_| panic!("on purpose")).build();
    let load = meter.i64_observable_gauge("load").with_callback(move |observer| {
        observer.observe(3, &[]);
        let inner_load = inner_meter.f64_observable_gauge("load");
        inner_load.with_callback(|inner| inner.observe(4.5, &[])).build();
    });
    load.build();
    let engine = manual_engine(&registry);
    // The callback that the first snapshot creates runs in the second snapshot, and is the newest.
    assert_eq!([(); 2].map(|()| engine.refresh().gauge("load").unwrap()), [3.0, 4.5]);
}

#[test]
fn all_spellings_of_a_series_share_its_limit_its_total_and_its_expiry() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let recorder = Recorder::new(&registry).unwrap().limit(1).idle_timeout(Duration::from_secs(1));
    for shard in ["1", "2"] {
        with_local_recorder(&recorder, || {
            // One series spelled in three ways: `db.shard` becomes `db_shard`, the order of labels
            // does not matter, and an empty label is dropped.
            counter!("rows_total", "db.shard" => shard, "table" => "a").absolute(10);
            counter!("rows_total", "table" => "a", "db_shard" => shard).absolute(11);
            counter!("rows_total", "db.shard" => shard, "table" => "a", "user" => "").absolute(12);
        });
        let now = engine.refresh();
        assert_eq!(now.counter_with("rows_total", &[("db_shard", shard)]), Ok(12));
        assert_eq!((now.select("rows_total", &[]).count(), refused(&now)), (1, 0));
        for _ in 0..5 {
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
        assert_eq!(engine.refresh().select("rows_total", &[]).count(), 0);
    }
}

#[test]
fn recorders_and_layers_created_repeatedly_share_one_limit() {
    let registry = Registry::new();
    for user in ["", "a", "b", "", "a"] {
        let recorder = Recorder::new(&registry).unwrap().limit(2);
        with_local_recorder(&recorder, || counter!("calls_total", "user" => user).increment(1));
        let layer = MetricsLayer::builder().field("user").limit(2).build(&registry).unwrap();
        let subscriber = tracing_subscriber::registry().with(layer);
        tracing::subscriber::with_default(subscriber, || drop(tracing::info_span!("call", user)));
    }
    let now = manual_engine(&registry).refresh();
    let label_sets: [&[_]; 3] =
        [&[("user", ""), ("overflow", "")], &[("user", "a")], &[("overflow", "true")]];
    assert_eq!(
        label_sets.map(|labels| now.counter_with("calls_total", labels).unwrap()),
        [2, 2, 1]
    );
    let spans = |labels| now.histogram_with("tracing_span_duration_seconds", labels).unwrap();
    assert_eq!(label_sets.map(|labels| spans(labels).count()), [2, 2, 1]);
}

#[test]
fn a_process_that_is_registered_again_is_counted_once() {
    let root = std::env::temp_dir().join(format!("tachometer-repeated-{}", std::process::id()));
    let directories = ["42", "elsewhere"].map(|name| root.join(name));
    // A line of `/proc/PID/stat` with 700 minor page faults. Both directories get the same PID and
    // start time, so they describe the same process.
    let stat = "42 (a b) S 1 1 1 0 -1 0 700 0 9 0 5 5 0 0 20 0 3 0 1000 4096 1";
    for directory in &directories {
        std::fs::create_dir_all(directory).unwrap();
        std::fs::write(directory.join("stat"), stat).unwrap();
    }
    let registry = Registry::new();
    let scopes = ["a", "a", "b"].map(|process| registry.scope([("process", process)]).unwrap());
    for scope in &scopes {
        for directory in &directories {
            facade::process::register_at(scope, directory).unwrap();
        }
    }
    let now = manual_engine(&registry).refresh();
    let faults = |name| now.counter_with("process_minor_page_faults_total", &[("process", name)]);
    assert_eq!(["a", "b"].map(faults), [Ok(700), Ok(700)]);
    std::fs::remove_dir_all(root).unwrap();
}

#[test]
fn a_runtime_that_is_registered_again_is_counted_once() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
    let (registry, metrics) = (Registry::new(), runtime.metrics());
    for _ in 0..3 {
        facade::tokio::register(&registry, &runtime.handle().clone()).unwrap();
    }
    while metrics.worker_park_count(0) == 0 {
        std::thread::yield_now();
    }
    // After the shutdown the count no longer changes.
    drop(runtime);
    let parks = manual_engine(&registry).refresh().counter("tokio_worker_parks_total");
    assert_eq!(parks, Ok(metrics.worker_park_count(0)));
}
