//! Tests that an update through an adapter does not allocate once its series exists. This covers
//! the lookup of a macro's handle, a miss in the thread's cache, OpenTelemetry instruments, and the
//! spans and events of `tracing`.

use tachometer::Registry;
use test_support::counting::allocations;
use test_support::manual_engine;

#[test]
fn macros_and_handles_of_the_metrics_crate_do_not_allocate() {
    use metrics::{NoopRecorder, counter, gauge, histogram, with_local_recorder};
    use tachometer::facade::metrics::Recorder;
    let registry = Registry::new();
    let recorder = Recorder::new(&registry).unwrap();
    let stored = with_local_recorder(&recorder, || counter!("kept_total"));
    let with_static_keys = || {
        counter!("c_total").increment(1);
        counter!("c_total", "a" => "b", "c" => "d").increment(1);
        gauge!("g").set(1.0);
        histogram!("h_seconds").record(0.5);
        stored.increment(1);
    };
    // With an owned label, the macro itself allocates. Measure those allocations with a recorder
    // that does nothing, and expect no others.
    let name = String::from("/users/{id}");
    let with_owned_label = || counter!("c_total", "route" => name.clone()).increment(1);
    let macro_allocations = with_local_recorder(&NoopRecorder, || allocations(with_owned_label));
    assert!(macro_allocations > 0);
    with_local_recorder(&recorder, || {
        with_static_keys();
        with_owned_label();
        for _ in 0..100 {
            assert_eq!(allocations(with_static_keys), 0);
            assert_eq!(allocations(with_owned_label), macro_allocations);
        }
    });
    // One update to create the series, and 100 in the loop.
    assert_eq!(manual_engine(&registry).refresh().counter("kept_total").unwrap(), 101);
}

#[test]
fn misses_in_the_thread_cache_do_not_allocate() {
    use metrics::{Key, Label, Level, Metadata, Recorder as _};
    use tachometer::facade::metrics::Recorder;
    let registry = Registry::new();
    // Use more series than the thread's cache can hold, so that some lookups miss.
    let series = tachometer::limits::METRICS_THREAD_HANDLES as u64 * 3 / 2;
    let recorder = Recorder::new(&registry).unwrap().limit(series as usize);
    let key = |i: u64| Key::from_parts("c_total", vec![Label::new("i", i.to_string())]);
    let keys: Vec<Key> = (0..series).map(key).collect();
    let metadata = Metadata::new("", Level::INFO, None);
    let round =
        || keys.iter().for_each(|key| recorder.register_counter(key, &metadata).increment(1));
    // Warm up. The cache allocates until it has grown to its maximum size.
    for _ in 0..3 {
        round();
    }
    assert_eq!(allocations(|| (0..3).for_each(|_| round())), 0);
    let snapshot = manual_engine(&registry).refresh();
    assert_eq!(snapshot.select("c_total", &[]).count() as u64, series);
    // Each series was updated in three warm-up rounds and three measured rounds.
    assert_eq!(snapshot.counter("c_total").unwrap(), 6 * series);
    assert_eq!(snapshot.counter_with("c_total", &[("i", "7")]).unwrap(), 6);
}

#[test]
fn opentelemetry_instruments_do_not_allocate() {
    use opentelemetry::{KeyValue, metrics::MeterProvider as _};
    use tachometer::facade::opentelemetry::MeterProvider;
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().meter("m");
    let counter = meter.u64_counter("c").build();
    let histogram = meter.f64_histogram("h").with_unit("s").build();
    let attributes = [KeyValue::new("a", "b"), KeyValue::new("n", 7)];
    let round = || {
        counter.add(1, &[]);
        counter.add(1, &attributes);
        histogram.record(0.5, &attributes);
    };
    round();
    assert_eq!(allocations(|| (0..100).for_each(|_| round())), 0);
    // Each of the 101 rounds adds 2.
    assert_eq!(manual_engine(&registry).refresh().counter("c").unwrap(), 202);
}

#[test]
fn spans_and_events_allocate_no_more_than_without_the_layer() {
    use tachometer::facade::tracing::MetricsLayer;
    use tracing::subscriber::with_default;
    use tracing_subscriber::layer::SubscriberExt as _;
    let (trace_id, span_id) = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7");
    let long_name = "t".repeat(300);
    let round = || {
        let _request = tracing::info_span!("request", %trace_id, span_id).entered();
        for table in ["users", &long_name] {
            let span = tracing::info_span!("query", table, shard = 7, rows = tracing::field::Empty);
            span.in_scope(|| tracing::info!("done"));
            span.record("rows", tracing::field::debug(Some(3)));
        }
    };
    let steady_allocations = || {
        (0..100).for_each(|_| round());
        allocations(|| (0..100).for_each(|_| round()))
    };
    // Isolated, because another test's snapshot or subscriber can make this thread allocate.
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let builder = MetricsLayer::builder().field("table").field("shard").field("rows");
        let builder = builder.busy(true).targets(true).span_targets(true).exemplars(true);
        let subscriber = tracing_subscriber::registry().with(builder.build(&registry).unwrap());
        let with_layer = with_default(subscriber, steady_allocations);
        let subscriber =
            tracing_subscriber::registry().with(tracing_subscriber::layer::Identity::new());
        assert_eq!(with_layer, with_default(subscriber, steady_allocations));

        let now = manual_engine(&registry).refresh();
        let labels = [("table", &*long_name), ("shard", "7"), ("rows", "Some(3)")];
        let spans = now.histogram_with("tracing_span_duration_seconds", &labels).unwrap();
        assert_eq!(spans.count(), 200);
    });
}
