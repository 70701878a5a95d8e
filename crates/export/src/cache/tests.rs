//! Tests when a histogram is copied from the cache and when it is encoded again.

use super::*;
use std::time::Duration;
use tachometer_engine::{Engine, ManualClock, Registry};

#[test]
fn an_unchanged_histogram_is_encoded_twice_and_then_cached() {
    let registry = Registry::new();
    let wait = registry.histogram("wait", "Wait time.").unwrap();
    registry.histogram("idle", "Never recorded.").unwrap();
    let clock = ManualClock::at(Duration::from_secs(9));
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(false);
    let engine = engine.start().unwrap();
    let mut cache = HistogramCache::default();
    cache.reset(2);
    // Records a value in `wait` if `record` is set, with an exemplar unless `trace` is 0. Then
    // encodes a snapshot, and returns the output and the indexes of the histograms that missed the
    // cache. The output starts with a byte (7) that was already in the buffer. The index and count
    // of each histogram follow: first `idle`, then `wait`.
    let mut scrape = |record: bool, trace: u8| {
        match (record, trace) {
            (false, _) => {}
            (true, 0) => wait.record(5),
            (true, trace) => wait.record_with_exemplar(5, [trace; 16], [1; 8]),
        }
        let snapshot = engine.refresh();
        let mut out = vec![7];
        let mut misses = Vec::new();
        for index in 0..2 {
            cache.append(&snapshot, index, &mut out, |out| {
                misses.push(index);
                out.extend([index as u8, snapshot.columns().histograms[index].count() as u8]);
            });
        }
        (out, misses)
    };
    assert_eq!(scrape(true, 0), (vec![7, 0, 0, 1, 1], vec![0, 1]));
    assert_eq!(scrape(true, 0), (vec![7, 0, 0, 1, 2], vec![0, 1]));
    assert_eq!(scrape(true, 0), (vec![7, 0, 0, 1, 3], vec![1]));
    assert_eq!(scrape(false, 0), (vec![7, 0, 0, 1, 3], vec![1]));
    assert_eq!(scrape(false, 0), (vec![7, 0, 0, 1, 3], vec![]));
    assert_eq!(scrape(true, 3), (vec![7, 0, 0, 1, 4], vec![1]));
    assert_eq!(scrape(false, 0), (vec![7, 0, 0, 1, 4], vec![1]));
    assert_eq!(scrape(false, 0), (vec![7, 0, 0, 1, 4], vec![]));
}

#[test]
fn a_histogram_that_exceeds_the_cache_is_encoded_every_time() {
    let registry = Registry::new();
    registry.histogram("idle", "Never recorded.").unwrap();
    let clock = ManualClock::at(Duration::from_secs(9));
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(false);
    let snapshot = engine.start().unwrap().refresh();
    // The cache reserves twice the encoded length, so half its size is the most that fits.
    for (len, expected_encodings) in [(MAX_KEPT_BYTES / 2, 2), (MAX_KEPT_BYTES / 2 + 1, 5)] {
        let mut cache = HistogramCache::default();
        cache.reset(1);
        let mut encodings = 0;
        for _ in 0..5 {
            let mut out = Vec::new();
            cache.append(&snapshot, 0, &mut out, |out| {
                encodings += 1;
                out.resize(len, 1);
            });
            assert_eq!(out.len(), len);
        }
        assert_eq!(encodings, expected_encodings);
    }
}
