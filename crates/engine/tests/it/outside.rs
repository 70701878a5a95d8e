//! Series whose values come from outside: exchanged as a whole, and gone before what the program registers itself.

use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::external::{Newcomer, Page, Place, Placed, Values, Versioned, exchange};
use tachometer_engine::{
    Buckets, Counter, Definition, Engine, Error, HistogramSnapshot, Kind, ManualClock, Precision,
    Registry, Unit, Value,
};

fn newcomer(name: &str, kind: Kind, label: &str, place: Place) -> Newcomer {
    let definition = Definition {
        name: name.to_owned(),
        help: "From elsewhere.".to_owned(),
        kind,
        unit: Unit::None,
        precision: Precision::Two,
        buckets: Buckets::Auto,
    };
    Newcomer {
        definition,
        labels: vec![("peer".to_owned(), label.to_owned())],
        place,
        baseline: None,
    }
}

fn stand() -> (Registry, Engine, Arc<Page>) {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_secs(5));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    (registry, engine, Arc::default())
}

#[test]
fn values_are_exchanged_as_a_whole_and_series_come_and_go() {
    let (registry, engine, page) = stand();
    let mut other = HistogramSnapshot::empty(Precision::Two, Unit::None);
    let own = registry.histogram("own", "Own.").unwrap();
    own.record_n(7, 3);
    other.merge(&engine.refresh().histogram("own").unwrap()).unwrap();
    page.set(Values { scalars: vec![5.0, 2.5], histograms: vec![Versioned::new(Arc::new(other))] });
    let come = vec![
        newcomer("sent_total", Kind::Counter, "a", Place::Scalar(0)),
        newcomer("level", Kind::Gauge, "a", Place::Scalar(1)),
        newcomer("size", Kind::Histogram, "a", Place::Histogram(0)),
    ];
    let placed: Vec<Placed> =
        exchange(&registry, &page, Vec::new(), come).into_iter().map(Result::unwrap).collect();
    let now = engine.refresh();
    assert_eq!(now.counter("sent_total"), Ok(5));
    assert_eq!(now.gauge("level"), Ok(2.5));
    assert_eq!(now.histogram("size").unwrap().count(), 3);
    assert!(
        now.series()
            .any(|series| matches!(series.value, Value::Histogram(h) if h.max() == Some(7)))
    );
    let mut values = Values::clone(&page.values());
    values.scalars[0] = 9.0;
    page.set(values);
    assert_eq!(engine.refresh().counter("sent_total"), Ok(9));
    exchange(&registry, &page, placed, Vec::new());
    assert_eq!(engine.refresh().len(), 1);
    // The names are free again, for anything.
    registry.gauge("sent_total", "Mine.").unwrap();
}

#[test]
fn what_the_program_registers_itself_comes_first() {
    let (registry, engine, page) = stand();
    page.set(Values { scalars: vec![5.0, 6.0], histograms: Vec::new() });
    let come = |name: &str, label: &str| {
        let come = vec![newcomer(name, Kind::Counter, label, Place::Scalar(0))];
        exchange(&registry, &page, Vec::new(), come).remove(0)
    };
    // Another definition of the name.
    let placed = come("a_total", "x").unwrap();
    registry.gauge("a_total", "Mine.").unwrap().set(1.0);
    assert!(placed.is_evicted());
    assert!(come("a_total", "x").is_err());
    // The same series.
    let placed = come("b_total", "x").unwrap();
    let other = come("b_total", "y").unwrap();
    registry.metric("b_total", "From elsewhere.").label("peer", "x").counter().unwrap().add(1);
    assert!(placed.is_evicted() && !other.is_evicted());
    assert!(come("b_total", "x").is_err());
    // A histogram's suffix, and a gauge with a callback.
    let placed = come("c_count", "x").unwrap();
    registry.histogram("c", "Mine.").unwrap();
    assert!(placed.is_evicted());
    let placed = come("d", "x").unwrap();
    registry.metric("d", "Mine.").label("peer", "x").gauge_from(|| 3.0).unwrap();
    assert!(placed.is_evicted());
    // A member of a family.
    let placed = come("e_total", "x").unwrap();
    let family = registry.metric("e_total", "From elsewhere.");
    let family = family.family::<Counter, 1>(["peer"]).unwrap();
    family.at(["x"]).add(2);
    assert!(placed.is_evicted());
    let now = engine.refresh();
    assert_eq!((now.gauge("a_total"), now.gauge("d")), (Ok(1.0), Ok(3.0)));
    assert_eq!((now.counter("b_total"), now.counter("e_total")), (Ok(1 + 5), Ok(2)));
}

#[test]
fn another_help_is_no_conflict_and_another_type_is_one() {
    let (registry, engine, page) = stand();
    page.set(Values { scalars: vec![5.0], histograms: Vec::new() });
    registry.metric("a_total", "Mine.").label("peer", "x").counter().unwrap().add(1);
    let come = |kind, label| {
        let come = vec![newcomer("a_total", kind, label, Place::Scalar(0))];
        exchange(&registry, &page, Vec::new(), come).remove(0)
    };
    let conflict = |result: Result<Placed, Error>| matches!(result, Err(Error::Conflict { refused, .. }) if refused.contains("source"));
    assert!(come(Kind::Counter, "y").is_ok());
    assert!(conflict(come(Kind::Counter, "x")) && conflict(come(Kind::Gauge, "z")));
    let bad = newcomer("a b", Kind::Gauge, "x", Place::Scalar(0));
    assert!(exchange(&registry, &page, Vec::new(), vec![bad]).remove(0).is_err());
    assert_eq!(engine.refresh().counter("a_total"), Ok(6));
}

/// The engine's counters are whole numbers, so one with a fraction makes gauges of all series of its name.
#[test]
fn counters_that_have_fractions_are_gauges() {
    let (registry, engine, page) = stand();
    page.set(Values { scalars: vec![5.0, 0.25], histograms: Vec::new() });
    let come = |kind, label, at| {
        let come = vec![newcomer("cost_total", kind, label, Place::Scalar(at))];
        exchange(&registry, &page, Vec::new(), come).remove(0).unwrap()
    };
    let whole = come(Kind::Counter, "a", 0);
    assert_eq!(engine.refresh().counter("cost_total"), Ok(5));
    let fraction = come(Kind::Gauge, "b", 1);
    let later = come(Kind::Counter, "c", 0);
    assert_eq!(engine.refresh().gauge("cost_total"), Ok(10.25));
    exchange(&registry, &page, vec![whole, fraction, later], Vec::new());
    registry.counter("cost_total", "The name is free again.").unwrap();
}
