//! Tests the mapping from HDR buckets to exponential buckets.

use super::*;
use std::sync::Arc;
use tachometer_engine::columns::shape_of;

const PRECISIONS: [Precision; 3] = [Precision::One, Precision::Two, Precision::Three];

/// Records `values` in a new histogram, and returns its snapshot.
fn snapshot(precision: Precision, unit: Unit, values: &[u64]) -> Arc<HistogramSnapshot> {
    let registry = tachometer_engine::Registry::new();
    let name = if unit == Unit::Nanoseconds { "wait_seconds" } else { "wait" };
    let metric = registry.metric(name, "Waited.").unit(unit).precision(precision);
    let histogram = metric.histogram().unwrap();
    for &value in values.iter() {
        histogram.record(value);
    }
    let clock = tachometer_engine::ManualClock::at(std::time::Duration::ZERO);
    let engine =
        tachometer_engine::Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    Arc::clone(engine.refresh().histogram(name).as_ref().unwrap())
}

/// Returns the index and count of each non-empty bucket, in ascending order.
fn buckets<T: WrappingCount>(buckets: &Buckets<T>) -> Vec<(i32, u64)> {
    let counts = buckets.counts.iter().map(|&count| count.into());
    (buckets.first_index..).zip(counts).filter(|(_, count)| *count > 0).collect()
}

#[test]
fn powers_of_two_are_upper_bounds() {
    for schema in [3, 6, 8] {
        for power in -30i32..64 {
            let value = f64::from(power).exp2();
            assert_eq!(i32::from(index(value, schema)), power << schema);
            assert_eq!(i32::from(index(value * 1.000_001, schema)), (power << schema) + 1);
        }
    }
}

#[test]
fn fill_maps_each_hdr_bucket_to_an_exponential_one_and_discards_earlier_counts() {
    let (mut narrow, mut wide) = (Buckets::<u32>::default(), Buckets::<u64>::default());
    let sparse = [0, 1, 1, 3, 250, 1 << 40, (1 << 40) + (1 << 39), u64::MAX];
    let dense: Vec<u64> = (0..3_000).map(|index| 90 + index * index).collect();
    for values in [&sparse[..], &dense, &[], &[0], &[5], &[u64::MAX; 3], &dense[1_000..]] {
        for precision in PRECISIONS {
            for unit in [Unit::None, Unit::Nanoseconds] {
                let histogram = snapshot(precision, unit, values);
                let indexes = indexes(precision, unit);
                let mut expected = std::collections::BTreeMap::new();
                for (ordinal, count) in
                    histogram.bucket_counts().ordinals().filter(|(ordinal, _)| *ordinal > 0)
                {
                    *expected.entry(i32::from(indexes[ordinal])).or_insert(0) += count;
                }
                let expected = Vec::from_iter(expected);
                narrow.fill(&histogram);
                wide.fill(&histogram);
                assert_eq!(buckets(&narrow), expected);
                assert_eq!(buckets(&wide), expected);
                assert_eq!(narrow.counts.len() % BLOCK_LEN, 0);
                let zeros = values.iter().filter(|value| **value == 0).count() as u64;
                assert_eq!((narrow.zero_count, wide.zero_count), (zeros, zeros));
            }
        }
    }
}

#[test]
fn only_the_first_octave_skips_indexes_and_offsets_match_indexes() {
    for precision in PRECISIONS {
        for unit in [Unit::None, Unit::Nanoseconds] {
            let table = Table::new(precision, unit);
            let shape = shape_of(precision);
            let large = &table.indexes[shape.linear_max() as usize..];
            assert!(large.windows(2).all(|pair| (0..=1).contains(&(pair[1] - pair[0]))));
            assert!(
                (CHUNK_LEN % 16, shape.buckets(1) % 16) == (0, 0),
                "the loop is unrolled by 16"
            );
            let octaves = table.indexes[shape.buckets(0)..].chunks(shape.buckets(1));
            for (octave, offsets) in
                octaves.zip(table.offsets[shape.buckets(0)..].chunks(shape.buckets(1)))
            {
                for (indexes, offsets) in octave.chunks(CHUNK_LEN).zip(offsets.chunks(CHUNK_LEN)) {
                    let is_consistent =
                        |(index, offset): (&i16, &u8)| index - indexes[0] == i16::from(*offset);
                    assert!(indexes.iter().zip(offsets).all(is_consistent));
                }
            }
        }
    }
}

#[test]
fn a_power_of_two_lands_in_the_bucket_that_it_bounds() {
    for precision in PRECISIONS {
        for (value, unit, exported) in
            [(4_096, Unit::None, 4_096f64), (1_000_000_000, Unit::Nanoseconds, 1.0)]
        {
            let mut native = Buckets::<u64>::default();
            native.fill(&snapshot(precision, unit, &[value]));
            let bucket_index = (exported.log2() * f64::from(schema(precision)).exp2()) as i32;
            assert_eq!(buckets(&native), [(bucket_index, 1)], "{value}");
        }
    }
}
