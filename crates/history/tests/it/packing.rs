//! Column encodings: values round-trip, regular data compresses well, and arbitrary input is
//! harmless.
//!
//! A *column* holds the values of one series in up to 240 *rows* (stored snapshots). A histogram's
//! column has a *base*, which is its value before the first row, and its increase in each row. Both
//! are a `SparseHistogram`: the `(ordinal, count)` of each populated bucket, and the sum. A column
//! has either the *plain* encoding or the smaller *dense* one. A `precision` of 0, 1 or 2 stands
//! for one, two or three significant figures.

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::ops::Range;
use tachometer_history::formats::{
    SparseHistogram, buckets, compress_histograms, compress_numbers, decompress_histograms,
    decompress_numbers, histogram_increase,
};

/// Generates either nearby buckets with small counts, or scattered ones with counts of any size.
fn histogram() -> impl Strategy<Value = SparseHistogram> {
    let near = (0u32..400, 1u64..6);
    let scattered =
        (any::<u32>(), (any::<u64>(), 0u32..64).prop_map(|(n, shift)| (n >> shift).max(1)));
    let buckets = prop_oneof![
        4 => btree_map(near.0, near.1, 0..40).boxed(),
        1 => btree_map(scattered.0, scattered.1, 0..12).boxed(),
    ];
    (buckets, any::<u128>(), 0u32..128)
        .prop_map(|(buckets, sum, shift)| (buckets.into_iter().collect(), sum >> shift))
}

/// Maps the ordinals into the valid range, and caps each count at `max_count`.
fn normalize(precision: u8, (counts, sum): SparseHistogram, max_count: u64) -> SparseHistogram {
    let limit = |(ordinal, count): (u32, u64)| (ordinal % buckets(precision), count.min(max_count));
    let counts: BTreeMap<_, _> = counts.into_iter().map(limit).collect();
    (counts.into_iter().collect(), sum)
}

/// The total increase of the rows whose index is in `range`.
fn total_increase(rows: &[(u32, SparseHistogram)], range: &Range<u32>) -> SparseHistogram {
    let (mut counts, mut sum) = (BTreeMap::new(), 0u128);
    for (_, histogram) in rows.iter().filter(|row| range.contains(&row.0)) {
        for (ordinal, count) in &histogram.0 {
            *counts.entry(*ordinal).or_insert(0) += count;
        }
        sum = sum.wrapping_add(histogram.1);
    }
    (counts.into_iter().collect(), sum)
}

/// Asserts that the rows round-trip. Returns the encoded size, or `None` if the counts are too
/// large for the encoding.
fn round_trip(
    precision: u8,
    base: Option<&SparseHistogram>,
    rows: &[(u32, SparseHistogram)],
    dense: bool,
) -> Option<usize> {
    let bytes = compress_histograms(precision, base, rows, dense)?;
    assert_eq!(
        decompress_histograms(precision, &bytes, dense),
        (base.filter(|_| dense).cloned(), rows.to_vec())
    );
    for range in [0..240, 0..30, 17..18, 59..61, 30..210, 100..240, 239..240, 30..30] {
        if dense {
            assert_eq!(
                histogram_increase(precision, &bytes, range.clone()),
                total_increase(rows, &range),
                "{range:?}"
            );
        }
    }
    Some(bytes.len())
}

#[test]
fn repetitive_histograms_compress_well() {
    // The same eight values, recorded `n` times.
    let repeated = |n: u64| (vec![(200, 3 * n), (201, 5 * n)], u128::from(n) * 1_605);
    let rows: Vec<_> = (0..240).map(|row| (row, repeated(1))).collect();
    let bytes = round_trip(1, None, &rows, true).expect("few values");
    assert!(bytes < 600, "{bytes} bytes");
    let base_only = round_trip(1, Some(&repeated(1_000)), &[], true).expect("few values");
    assert!(base_only < 40, "{base_only} bytes");
}

#[test]
fn the_dense_encoding_rejects_counts_above_its_limits() {
    let one_bucket = |count: u64| (vec![(3, count)], 3 * u128::from(count));
    // The dense encoding's limits on the number of values in all rows, and in the base.
    let (max_count_in_rows, max_count_in_base) = (1 << 40, 1 << 44);
    for precision in 0..3 {
        let can_encode = |base: u64, row: u64| {
            let (base, rows) = (one_bucket(base), [(0, one_bucket(row))]);
            round_trip(precision, Some(&base), &rows, true).is_some()
        };
        assert!(can_encode(1, max_count_in_rows) && !can_encode(1, max_count_in_rows + 1));
        assert!(can_encode(max_count_in_base, 1) && !can_encode(max_count_in_base + 1, 1));
        let overflowing = (vec![(3, u64::MAX), (4, u64::MAX)], 0);
        assert_eq!(round_trip(precision, Some(&overflowing), &[], true), None);
    }
}

/// Asserts that `values` round-trip, and returns the encoded size. Set `floats` if the values are
/// the bits of floats.
fn round_trip_numbers(values: &[u64], floats: bool) -> usize {
    let bytes = compress_numbers(values, floats);
    assert_eq!(decompress_numbers(&bytes, values.len()), values, "{floats}");
    bytes.len()
}

#[test]
fn regular_numbers_compress_well() {
    assert!(round_trip_numbers(&[u64::MAX; 240], false) < 20);
    let column = |number: &dyn Fn(u64) -> u64| (0..240).map(number).collect::<Vec<_>>();
    assert!(round_trip_numbers(&column(&|at| 7 + 15_000 * at), false) < 12);
    let page_multiples = column(&|at| ((at * at % 16 * 4096) as f64).to_bits());
    assert!(
        round_trip_numbers(&page_multiples, true) <= 240 / 2 + 12,
        "16 distinct values take 4 bits each"
    );
    // A walk whose steps are between -15 and 15.
    let steps = |at: u64| (0..=at).map(|at| at * at % 31).sum::<u64>() + 1_000_000 - 15 * at;
    let walk = column(&|at| ((steps(at) * 4096) as f64).to_bits());
    assert!(round_trip_numbers(&walk, true) <= 240 * 6 / 8 + 16, "steps of a few pages");
    let percent = column(&|at| ((at * 37 % 256) as f64 / 100.0).to_bits());
    assert!(round_trip_numbers(&percent, true) <= 240 + 12, "256 hundredths take 8 bits each");
}

#[test]
fn special_floats_round_trip_exactly() {
    let special = [
        0.0,
        -0.0,
        f64::NAN,
        f64::INFINITY,
        f64::MIN_POSITIVE,
        1e300,
        0.1 + 0.2,
        -1e-7,
        9e15,
        1e16,
    ];
    for pair in special.iter().flat_map(|a| special.iter().map(move |b| [a.to_bits(), b.to_bits()]))
    {
        round_trip_numbers(&pair, true);
    }
    // The NaN that Prometheus uses as a stale marker.
    round_trip_numbers(&[0x7ff0_0000_0000_0002, 1f64.to_bits()], true);
    for floats in [true, false] {
        round_trip_numbers(&[], floats);
        round_trip_numbers(
            &[0, u64::MAX, 1, u64::MAX / 2, 0, 1 << 63, 0, 1 << 63, 1 << 62],
            floats,
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn histograms_round_trip(
        precision in 0u8..3,
        base in proptest::option::of(histogram()),
        max_gap in prop_oneof![0u32..3, 3u32..20],
        rows in vec((any::<u32>(), histogram()), 0..40),
        max_count in prop_oneof![Just(1u64 << 24), Just(3)],
        dense in any::<bool>(),
    ) {
        let base = base.map(|base| normalize(precision, base, 1 << 40));
        let mut row_index = 0;
        let rows = rows.into_iter().map(|(gap, histogram)| {
            row_index += 1 + gap % (max_gap + 1);
            (row_index, normalize(precision, histogram, max_count))
        });
        let rows: Vec<_> = rows.filter(|row| row.0 < 240).collect();
        prop_assert!(round_trip(precision, base.as_ref(), &rows, dense).is_some());
    }

    #[test]
    fn numbers_round_trip(
        values in vec((any::<u64>(), 0u32..64), 0..250),
        floats in any::<bool>(),
        scale in 0i32..8,
    ) {
        let values: Vec<u64> = values.into_iter().map(|(value, shift)| value >> shift).collect();
        round_trip_numbers(&values, floats);
        let decimals = values.iter().map(|value| (*value as f64 / 10f64.powi(scale)).to_bits());
        round_trip_numbers(&decimals.collect::<Vec<_>>(), true);
    }

    #[test]
    fn arbitrary_bytes_decode_without_panicking(
        bytes in vec(any::<u8>(), 0..80),
        precision in 0u8..3,
        count in 0usize..300,
    ) {
        prop_assert_eq!(decompress_numbers(&bytes, count).len(), count);
        let (base, rows) = decompress_histograms(precision, &bytes, true);
        let ordered = |histogram: &SparseHistogram| {
            histogram.0.is_sorted_by(|a, b| a.0 < b.0)
                && histogram.0.iter().all(|bucket| bucket.1 > 0)
        };
        prop_assert!(base.iter().all(ordered));
        prop_assert!(rows.is_sorted_by(|a, b| a.0 < b.0));
        prop_assert!(rows.iter().all(|row| row.0 < 240 && ordered(&row.1)));
    }
}
