//! Compares native histograms byte for byte with a plain encoder.

use super::*;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::{Engine, ManualClock, Precision, Registry, Unit};

const FIELDS: FieldNumbers = FieldNumbers::EXPOSITION;

/// Returns the first index and the counts of each span.
fn spans_of(counts: &BTreeMap<i32, u64>) -> Vec<(i32, Vec<u64>)> {
    let mut spans: Vec<(i32, Vec<u64>)> = Vec::new();
    for (&index, &count) in counts {
        match spans.last_mut() {
            Some((first, counts)) if index - *first - counts.len() as i32 <= MAX_GAP => {
                counts.resize((index - *first) as usize, 0);
                counts.push(count);
            }
            _ => spans.push((index, vec![count])),
        }
    }
    spans
}

/// Encodes the merged HDR buckets of `histogram`, one bucket at a time.
fn encode_plainly(histogram: &HistogramSnapshot, max_buckets: usize) -> Vec<u8> {
    let finest = schema(histogram.precision());
    let values = test_support::exponential::representatives(histogram);
    let buckets = || histogram.bucket_counts().ordinals();
    let spans_at = |halvings: i32| {
        let mut counts = BTreeMap::new();
        for (value, count) in values.iter().filter(|(value, _)| *value > 0.0) {
            let index = (value.log2() * f64::from(finest - halvings).exp2()).ceil() as i32;
            *counts.entry(index).or_insert(0) += count;
        }
        spans_of(&counts)
    };
    let fits = |halvings: &i32| {
        spans_at(*halvings).iter().map(|(_, counts)| counts.len()).sum::<usize>() <= max_buckets
    };
    let halvings = (0..finest - COARSEST_SCHEMA).find(fits).unwrap_or(finest - COARSEST_SCHEMA);

    let (mut out, mut deltas) = (Vec::new(), Vec::new());
    out.sint(FIELDS.schema, (finest - halvings).into());
    out.double(FIELDS.zero_threshold, ZERO_THRESHOLD);
    let zeros = buckets().find(|(ordinal, _)| *ordinal == 0);
    out.uint_always(FIELDS.zero_count, zeros.map_or(0, |(_, count)| count));
    let (mut end, mut previous) = (0, 0);
    for (first, counts) in spans_at(halvings) {
        out.message(FIELDS.spans, |out| {
            out.sint(1, (first - end).into());
            out.uint(2, counts.len() as u64);
        });
        end = first + counts.len() as i32;
        for count in counts {
            deltas.varint(zigzag(count.wrapping_sub(previous) as i64));
            previous = count;
        }
    }
    out.bytes(FIELDS.deltas, &deltas);
    out
}

#[test]
fn sparse_dense_and_growing_histograms_are_encoded_like_one_bucket_at_a_time() {
    // A xorshift generator with an arbitrary seed.
    let mut state = 0x9E37_79B9_7F4A_7C15_u64;
    let mut random = move |below: u64| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state % below
    };
    let mut writer = NativeWriter::default();
    let mut with_logged_values = 0;
    for round in 0..180 {
        let registry = Registry::new();
        let (name, unit) = [("wait", Unit::None), ("wait_seconds", Unit::Nanoseconds)][round % 2];
        let precision = [Precision::One, Precision::Two, Precision::Three][round % 3];
        let metric = registry.metric(name, "Waited.").unit(unit).precision(precision);
        let histogram = metric.histogram().unwrap();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let range = 2 << random(40);
        let max_weight = [1, 1, 70, 9_000, 1 << 33][round % 5];
        for _ in 0..random(3) * (1 << random(12)) {
            histogram.record_n(random(range), 1 + random(max_weight));
        }
        for _ in 0..5 {
            let snapshot = engine.refresh();
            let values = &*snapshot.histogram(name).unwrap();
            with_logged_values += usize::from(values.counts().parts().1.next().is_some());
            for max_buckets in [usize::MAX, 1 + random(200) as usize] {
                let mut out = Vec::new();
                writer.write(&mut out, values, &FIELDS, max_buckets);
                assert_eq!(out, encode_plainly(values, max_buckets), "round {round}");
            }
            // A few values, some of which are zero or lie outside the range so far.
            for _ in 0..random(20) {
                histogram
                    .record([random(range), random(u64::MAX) >> random(64), 0][random(3) as usize]);
            }
        }
    }
    assert!(with_logged_values > 300, "{with_logged_values}");
}
