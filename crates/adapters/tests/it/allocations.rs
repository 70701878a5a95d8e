//! A miss in the thread's cache of `metrics` handles does not allocate. `benches/ways` tests the
//! ordinary updates through each adapter.

use tachometer::Registry;
use test_support::counting::allocations;
use test_support::manual_engine;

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
