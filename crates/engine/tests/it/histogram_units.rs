//! A histogram's unit does not depend on its values, and operations on two histograms never mix
//! units.

use tachometer::{Error, HistogramSnapshot, Precision, Registry, Unit};
use test_support::manual_engine;

const BILLION: u64 = 1_000_000_000;

/// Records `values` in a new histogram with the unit `unit`, and returns its snapshot.
fn histogram(unit: Unit, values: &[u64]) -> HistogramSnapshot {
    let registry = Registry::new();
    let name = format!("values_{}", unit.suffix().unwrap_or("plain"));
    let histogram = registry.metric(&name, "Values.").unit(unit).histogram().unwrap();
    for &value in values.iter() {
        histogram.record(value);
    }
    HistogramSnapshot::clone(&manual_engine(&registry).refresh().histogram(&name).unwrap())
}

#[test]
fn fractions_with_a_whole_sum_keep_their_unit_and_extremes() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let prices = registry.metric("prices", "Prices.").unit(Unit::Billionths).histogram().unwrap();
    let mut snapshots = vec![engine.refresh()];
    for value in [200_500_000_000, 300_500_000_000, 7 * BILLION] {
        prices.record(value);
        let now = engine.refresh();
        let added = now.since(snapshots.last().unwrap()).histogram("prices").unwrap();
        assert_eq!((added.unit(), added.sum()), (Unit::Billionths, value.into()));
        snapshots.push(now);
    }
    let histograms: Vec<_> =
        snapshots.iter().map(|item| item.histogram("prices").unwrap()).collect();
    assert!(histograms.iter().all(|item| item.unit() == Unit::Billionths));
    assert_eq!(
        (histograms[2].min(), histograms[2].max()),
        (Some(200_500_000_000), Some(300_500_000_000))
    );
    let mut merged = HistogramSnapshot::clone(&histograms[2]);
    merged.merge(&histograms[1]).unwrap();
    assert_eq!(merged.sum_exported(), 701.5);
    let since = histograms[2].since(&histograms[1]).unwrap();
    assert_eq!((since.count(), since.sum_exported()), (1, 300.5));
}

#[test]
fn every_pair_of_units_combines_correctly_or_is_refused() {
    use Unit::{Billionths, Bytes, Nanoseconds, None, Ratio, Seconds};
    let units = [None, Nanoseconds, Seconds, Bytes, Ratio, Billionths];
    let compatible = [(None, Seconds), (None, Bytes), (None, Ratio), (Billionths, Nanoseconds)];
    // Pairs of (later, earlier) units that `merge` refuses but `since` converts. A series can
    // change its unit in these ways when it records its first duration.
    let convertible = [(Nanoseconds, Seconds), (Nanoseconds, None), (Billionths, None)];
    for (left, right) in units.iter().flat_map(|&left| units.map(|right| (left, right))) {
        // In the exported unit, `later` has the values 1 and 2, and `earlier` has the value 1.
        let later = histogram(left, &[left.divisor(), 2 * left.divisor()]);
        let earlier = histogram(right, &[right.divisor()]);
        let mut merged = later.clone();
        let (result, since) = (merged.merge(&earlier), later.since(&earlier));
        if left == right
            || compatible.contains(&(left, right))
            || compatible.contains(&(right, left))
        {
            assert_eq!((result, merged.unit(), merged.sum_exported()), (Ok(()), left, 4.0));
            assert_eq!(since.unwrap().sum_exported(), 2.0);
        } else {
            let error = result.unwrap_err();
            assert!(matches!(error, Error::UnitMismatch { .. }), "{error}");
            assert!(error.to_string().contains(&format!("{left:?} and {right:?}")), "{error}");
            let expected = if convertible.contains(&(left, right)) { Ok(2.0) } else { Err(error) };
            assert_eq!((merged, since.map(|since| since.sum_exported())), (later, expected));
        }
    }
}

#[test]
fn an_empty_histogram_without_a_unit_adopts_the_first_unit_merged_into_it() {
    let mut total = HistogramSnapshot::empty(Precision::Two, Unit::None);
    let waits = histogram(Unit::Nanoseconds, &[BILLION / 4]);
    assert_eq!(waits.since(&total).unwrap().sum_exported(), 0.25);
    total.merge(&waits).unwrap();
    assert_eq!(total, waits);
    assert!(total.merge(&histogram(Unit::None, &[1])).is_err());
    assert!(HistogramSnapshot::empty(Precision::Two, Unit::Bytes).merge(&waits).is_err());
}
