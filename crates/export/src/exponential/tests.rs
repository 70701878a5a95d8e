use super::*;
use std::sync::Arc;
use tachometer_engine::columns::shape_of;

const PRECISIONS: [Precision; 3] = [Precision::One, Precision::Two, Precision::Three];

fn snapshot(precision: Precision, unit: Unit, values: &[u64]) -> Arc<HistogramSnapshot> {
    let registry = tachometer_engine::Registry::new();
    let name = if unit == Unit::Nanoseconds { "wait_seconds" } else { "wait" };
    let metric = registry.metric(name, "Waited.").unit(unit).precision(precision);
    let histogram = metric.histogram().unwrap();
    values.iter().for_each(|&value| histogram.record(value));
    let clock = tachometer_engine::ManualClock::at(std::time::Duration::ZERO);
    let engine =
        tachometer_engine::Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    Arc::clone(engine.refresh().histogram(name).as_ref().unwrap())
}

/// Index and count of each bucket that has a count, ascending.
fn buckets<T: Sum>(cumulative: &mut Cumulative<T>, block: usize) -> Vec<(i32, u64)> {
    let first = cumulative.first;
    let counts = cumulative.upto(block).windows(2).map(|pair| pair[1].minus(pair[0]).count());
    (first..).zip(counts).filter(|bucket| bucket.1 > 0).collect()
}

#[test]
fn powers_of_two_are_upper_ends() {
    for schema in [3, 6, 8] {
        for power in -30i32..64 {
            let value = f64::from(power).exp2();
            assert_eq!(i32::from(index(value, schema)), power << schema);
            assert_eq!(i32::from(index(value * 1.000_001, schema)), (power << schema) + 1);
        }
    }
}

#[test]
fn each_cell_is_added_to_the_bucket_of_its_index_whatever_was_there_before() {
    let (mut small, mut large) = (Cumulative::<u32>::default(), Cumulative::<u64>::default());
    let far = [0, 1, 1, 3, 250, 1 << 40, (1 << 40) + (1 << 39), u64::MAX];
    let dense: Vec<u64> = (0..3_000).map(|at| 90 + at * at).collect();
    for values in [&far[..], &dense, &[], &[0], &[5], &[u64::MAX; 3], &dense[1_000..]] {
        for precision in PRECISIONS {
            for unit in [Unit::None, Unit::Nanoseconds] {
                let histogram = snapshot(precision, unit, values);
                let indexes = indexes(precision, unit);
                let mut wanted = std::collections::BTreeMap::new();
                for (ordinal, count) in histogram.cells().ordinals().filter(|cell| cell.0 > 0) {
                    *wanted.entry(i32::from(indexes[ordinal])).or_insert(0) += count;
                }
                let wanted = Vec::from_iter(wanted);
                small.fill(&histogram);
                large.fill(&histogram);
                assert_eq!(buckets(&mut small, 64), wanted);
                assert_eq!(buckets(&mut large, 64), wanted);
                assert_eq!(small.upto(64).len() % 64, 1);
                let zeros = values.iter().filter(|value| **value == 0).count() as u64;
                assert_eq!((small.zeros, large.zeros), (zeros, zeros));
            }
        }
    }
}

#[test]
fn no_bucket_is_passed_over_but_among_small_values() {
    for precision in PRECISIONS {
        for unit in [Unit::None, Unit::Nanoseconds] {
            let table = Table::new(precision, unit);
            let shape = shape_of(precision);
            let large = &table.indexes[shape.linear_max() as usize..];
            assert!(large.windows(2).all(|pair| (0..=1).contains(&(pair[1] - pair[0]))));
            assert!((PART % 16, shape.buckets(1) % 16) == (0, 0), "written by sixteen");
            let parts = table.indexes[shape.buckets(0)..].chunks(shape.buckets(1));
            for (octave, places) in
                parts.zip(table.places[shape.buckets(0)..].chunks(shape.buckets(1)))
            {
                for (indexes, places) in octave.chunks(PART).zip(places.chunks(PART)) {
                    let right =
                        |(index, place): (&i16, &u8)| index - indexes[0] == i16::from(*place);
                    assert!(indexes.iter().zip(places).all(right));
                }
            }
        }
    }
}

#[test]
fn a_round_value_is_in_the_bucket_that_it_ends_as_in_a_classic_histogram() {
    for precision in PRECISIONS {
        for (value, unit, exported) in
            [(4_096, Unit::None, 4_096f64), (1_000_000_000, Unit::Nanoseconds, 1.0)]
        {
            let mut native = Cumulative::<u64>::default();
            native.fill(&snapshot(precision, unit, &[value]));
            let end = (exported.log2() * f64::from(schema(precision)).exp2()) as i32;
            assert_eq!(buckets(&mut native, 64), [(end, 1)], "{value}");
        }
    }
}
