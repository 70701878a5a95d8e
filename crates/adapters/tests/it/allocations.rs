//! A miss in the thread's cache of `metrics` handles does not allocate, and nor do nested spans with
//! all settings of the `tracing` layer. `benches/ways` tests the ordinary updates through each adapter.

use tachometer::Registry;
use test_support::counting::allocations;
use test_support::manual_engine;

#[test]
#[ignore = "slow"]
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
