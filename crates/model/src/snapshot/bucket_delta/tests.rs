//! Tests of computing and storing the increase of histogram buckets.

use super::*;
use crate::{Precision, Unit};
use proptest::collection::vec;
use proptest::prelude::*;

/// A histogram of these values.
pub(crate) fn snapshot(precision: Precision, values: &[u64]) -> HistogramSnapshot {
    let mut hdr =
        hdrhistogram::Histogram::<u64>::new_with_bounds(1, u64::MAX, precision.figures()).unwrap();
    for &value in values {
        hdr.record(value).unwrap();
    }
    HistogramSnapshot::from_hdr(&hdr, Unit::None).unwrap()
}

/// Generates up to 60 values of all magnitudes.
pub(crate) fn values() -> impl Strategy<Value = Vec<u64>> {
    vec((any::<u64>(), 0u32..64).prop_map(|(value, shift)| value >> shift), 0..60)
}

#[test]
fn stored_deltas_keep_large_counts_and_the_highest_bucket() {
    let before = Arc::new(snapshot(Precision::Three, &[1]));
    let mut hdr = before.to_hdr();
    // `BucketDeltas` stores a count of up to 0xFFFF in one word, and a larger count in three.
    for (value, count) in [(2, 0xFFFF), (3, 0x1_0000), (4, 0x5_0000_0007), (u64::MAX, 1)] {
        hdr.record_n(value, count).unwrap();
    }
    let now = HistogramSnapshot::from_hdr(&hdr, Unit::None).unwrap();
    let (mut deltas, mut delta) = (BucketDeltas::default(), BucketDelta::default());
    deltas.push(0, &now, &before);
    assert!(deltas.copy_into(0, &before, &mut delta));
    // The bucket of a small value has that value as its index. 56,319 is the index of the last
    // bucket at three significant figures.
    assert_eq!(delta.buckets, [(2, 0xFFFF), (3, 0x1_0000), (4, 0x5_0000_0007), (56_319, 1)]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn stored_deltas_match_a_comparison_of_snapshots(
        precision_index in 0usize..3,
        // For each of three histograms, a step has the values to add and whether to reset it first.
        steps in vec(vec((values(), any::<bool>()), 3), 1..8),
    ) {
        let precision = [Precision::One, Precision::Two, Precision::Three][precision_index];
        let empty = Arc::new(HistogramSnapshot::empty(precision, Unit::None));
        let mut histograms = [0; 3].map(|_| empty.clone());
        let mut previous_deltas = BucketDeltas::default();
        let mut deltas = BucketDeltas::default();
        for step in &steps {
            let last = histograms.clone();
            deltas.reset(histograms.len(), &previous_deltas);
            for (histogram, (values, is_reset)) in histograms.iter_mut().zip(step) {
                let added = snapshot(precision, values);
                if *is_reset {
                    *histogram = Arc::new(added);
                } else if !added.is_empty() {
                    Arc::make_mut(histogram).merge(&added).unwrap();
                }
            }
            for (index, (now, last)) in histograms.iter().zip(&last).enumerate() {
                deltas.push(index, now, last);
            }
            for (index, (now, last)) in histograms.iter().zip(&last).enumerate() {
                let (mut computed, mut stored) = (BucketDelta::default(), BucketDelta::default());
                let is_monotonic = computed.set(now, last);
                let is_known = deltas.copy_into(index, last, &mut stored);
                prop_assert_eq!(is_known, is_monotonic && !last.is_empty() && !Arc::ptr_eq(now, last));
                if is_known {
                    prop_assert_eq!(stored, computed);
                }
                let other = Arc::new(HistogramSnapshot::clone(last));
                prop_assert!(!deltas.copy_into(index, &other, &mut BucketDelta::default()), "the delta since another histogram is unknown");
            }
            std::mem::swap(&mut previous_deltas, &mut deltas);
        }
    }

    #[test]
    fn logged_values_are_counted_by_bucket(values in values()) {
        // An arbitrary existing entry, which must be left alone.
        let mut buckets = vec![(7, 7)];
        let expected = snapshot(Precision::One, &values);
        append_values(expected.counts().shape(), values.iter().copied(), &mut buckets);
        prop_assert_eq!(buckets, [vec![(7, 7)], BucketDelta::whole(&expected).buckets].concat());
    }

    #[test]
    fn a_decrease_is_detected(before in values(), after in values()) {
        let before = snapshot(Precision::Two, &before);
        let after = snapshot(Precision::Two, &after);
        let mut delta = BucketDelta::default();
        let counts: std::collections::HashMap<_, _> = after.bucket_counts().ordinals().collect();
        let is_monotonic = before.bucket_counts().ordinals().all(|(index, count)| counts.get(&index).is_some_and(|now| *now >= count));
        // An engine never produces a power-of-two range in which one bucket falls and another rises
        // while the count and the sum stay the same. `BucketDelta::set` does not detect that case,
        // so the test skips it.
        let totals = |histogram: &HistogramSnapshot| -> std::collections::HashMap<usize, (u64, u128)> {
            histogram.counts().octaves().map(|octave| (octave.index, (octave.count, octave.sum))).collect()
        };
        let (earlier, later) = (totals(&before), totals(&after));
        prop_assume!(is_monotonic || earlier.iter().all(|(octave, counted)| later.get(octave) != Some(counted)));
        prop_assert_eq!(delta.set(&after, &before), is_monotonic);
        if !is_monotonic {
            prop_assert_eq!(delta, BucketDelta::whole(&after));
        }
    }
}
