//! Tests `Cursor`, which tells a reader which series have started, changed, reset or ended since
//! the last snapshot that the reader delivered.

use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer_engine::columns::*;
use tachometer_engine::external::{ExternalValue, Origin, SeriesKey, Table};
use tachometer_engine::{
    Counter, Definition, Engine, Histogram, Kind, ManualClock, Registry, Unit,
};
use tachometer_model::definition::DefinitionExt as _;
use tachometer_model::labels::Labels;

fn manual_engine(registry: &Registry) -> Engine {
    let clock = ManualClock::at(Duration::ZERO);
    let builder = Engine::builder().registry(registry).manual(&clock);
    builder.cut_timeout(Duration::from_secs(60)).start().unwrap()
}

/// The identities of all series, by name and labels.
fn series_of(layout: &Layout) -> BTreeMap<(String, Labels), Identity> {
    layout
        .series()
        .map(|(definition, series)| {
            ((definition.name.clone(), series.labels.clone()), series.identity())
        })
        .collect()
}

#[derive(Clone, Debug)]
enum Operation {
    /// `Record(key, value)` records `value` in the counter and the histogram of `key`.
    Record(u8, u64),
    /// Unregisters the counter and the histogram of a key.
    Remove(u8),
    /// A snapshot that the reader does not see.
    Skip,
    /// The reader sends a snapshot. The series at position `n` is lost on the way if bit `n % 8` is
    /// set. With `None`, the whole snapshot is lost.
    Send(Option<u8>),
}

fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        4 => (0..6_u8, 1..1_000_u64).prop_map(|(key, value)| Operation::Record(key, value)),
        1 => (0..6_u8).prop_map(Operation::Remove),
        1 => Just(Operation::Skip),
        2 => Just(Operation::Send(Some(0))),
        1 => any::<Option<u8>>().prop_map(Operation::Send),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(7),
        ..ProptestConfig::default()
    })]

    /// This covers both ways in which a cursor matches series. For consecutive snapshots it uses
    /// the later one's list of changes, and after a skipped snapshot it may have to compare all
    /// series.
    #[test]
    fn delivered_increases_add_up_to_the_values(
        operations in prop::collection::vec(operation(), 1..60),
    ) {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let mut handles = BTreeMap::<u8, (Counter, Histogram)>::new();
        let mut cursor = Cursor::new(Tracked::Values);
        let mut increase = HistogramIncrease::default();
        // The receiver's total for each series, and the series in the last snapshot that it
        // received.
        let mut totals = std::collections::HashMap::new();
        let mut last_received = series_of(&Layout::default());
        for operation in operations {
            let lost = match operation {
                Operation::Record(key, value) => {
                    let metric = |name: &str| registry.metric(name, "").label("key", key.to_string());
                    let (counter, histogram) = handles.entry(key).or_insert_with(|| {
                        (metric("n_total").counter().unwrap(), metric("size").histogram().unwrap())
                    });
                    counter.add(value);
                    histogram.record(value);
                    continue;
                }
                Operation::Remove(key) => {
                    if let Some((counter, histogram)) = handles.remove(&key) {
                        counter.unregister();
                        histogram.unregister();
                    }
                    continue;
                }
                Operation::Skip => {
                    engine.refresh();
                    continue;
                }
                Operation::Send(lost) => lost,
            };
            let snapshot = engine.refresh();
            let columns = snapshot.columns();
            let diff = cursor.diff(&snapshot);
            let live = series_of(&columns.layout);

            let ended = diff.ended().iter().map(|ended| {
                let Position { family, series: index } = ended.position;
                let family = &diff.earlier_layout().families[family];
                let key = (family.definition.name.clone(), family.series[index].labels.clone());
                (key, ended.is_replaced, ended.is_renamed)
            });
            let expected =
                last_received.iter().filter(|(key, identity)| live.get(*key) != Some(*identity));
            let expected = expected.map(|(key, _)| (key.clone(), live.contains_key(key), false));
            prop_assert_eq!(Vec::from_iter(ended), Vec::from_iter(expected));

            let mut rolled_back = Vec::new();
            for (index, (definition, series)) in columns.layout.series().enumerate() {
                let (added, total) = if is_histogram(definition.kind) {
                    let change = diff.histogram(series.value_index, &mut increase);
                    prop_assert_ne!(change, Change::Reset);
                    let bucket_total: u64 = increase.octaves().flat_map(|range| range.1).sum();
                    prop_assert_eq!(bucket_total, increase.count());
                    (increase.sum() as u64, columns.histograms[series.value_index].sum() as u64)
                } else {
                    (diff.counter(series.value_index).amount(), columns.scalars[series.value_index])
                };
                let received = totals.entry(series.identity()).or_insert(0);
                prop_assert_eq!(*received + added, total);
                match lost {
                    Some(lost) if lost >> (index % 8) & 1 == 0 => *received = total,
                    _ => rolled_back.push((definition.kind, series.value_index)),
                }
            }
            cursor.stage(&snapshot);
            if lost.is_some() {
                for (kind, value_index) in rolled_back {
                    cursor.rollback_series(kind, value_index);
                }
                last_received = live;
            } else {
                cursor.rollback();
            }
            cursor.commit();
        }
    }
}

#[test]
fn a_change_of_constant_labels_does_not_reset_a_series() {
    let registry = Registry::new();
    let counter = registry.counter("n_total", "").unwrap();
    let engine = manual_engine(&registry);
    let mut cursor = Cursor::new(Tracked::Values);
    counter.add(3);
    cursor.advance(&engine.refresh());
    counter.add(4);
    let mut preparer = SnapshotPreparer::new([("a".to_owned(), "b".to_owned())].into());
    let is_final = false;
    let (labelled, _) = preparer.prepare(&engine.refresh(), &Default::default(), is_final);
    let diff = cursor.diff(&labelled);
    assert_eq!(diff.counter(0), CounterIncrease { change: Change::Increased, from: 3, to: 7 });
    let flags = diff.ended().iter().map(|ended| (ended.is_replaced, ended.is_renamed));
    assert_eq!(BTreeSet::from_iter(flags), [(false, true)].into());
}

#[test]
fn a_float_counter_is_counted_once_through_nan_resets_and_interruptions() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    // A table publishes values that were counted outside the engine.
    let mut table = Table::new(&registry, Origin::Collected);
    let mut deltas = Cursor::new(Tracked::Values);
    let mut series_only = Cursor::new(Tracked::Series);
    // Sets the counter to `value`. Returns whether its increase counts from the previous value
    // rather than from zero, and that increase.
    let mut step = |table: &mut Table, value: f64| {
        let (key, kind) = (SeriesKey::new("n_total", &[]), Kind::FloatCounter);
        let describe = || (Definition::new("n_total", "", kind, Unit::None), Vec::new());
        let refused =
            table.update(|update| update.set(key, kind, ExternalValue::Number(value), describe));
        assert!(refused.is_empty());
        let snapshot = engine.refresh();
        let value_index = snapshot.columns().layout.families[0].series[0].value_index;
        let increase = deltas.diff(&snapshot).float_counter(value_index);
        // A cursor that retains no values always reports the whole value.
        assert_eq!(
            series_only.diff(&snapshot).float_counter(value_index).amount().to_bits(),
            value.to_bits()
        );
        deltas.advance(&snapshot);
        series_only.advance(&snapshot);
        (increase.change.is_continued(), increase.amount())
    };
    assert_eq!(step(&mut table, 0.5), (false, 0.5));
    assert_eq!(step(&mut table, 2.0), (true, 1.5));
    assert_eq!(step(&mut table, f64::NAN), (true, 0.0));
    assert_eq!(step(&mut table, 2.25), (true, 0.25));
    // Remove the series, as after a failed poll. The next step resumes it.
    table.interrupt(|_| {});
    assert_eq!(step(&mut table, 3.0), (true, 0.75));
    assert_eq!(step(&mut table, 1.0), (false, 1.0));
    assert_eq!(step(&mut table, f64::INFINITY), (true, f64::INFINITY));
    assert_eq!(step(&mut table, f64::INFINITY), (true, 0.0));
}
