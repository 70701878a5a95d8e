use super::*;
use crate::registry::layout::Identity;
use crate::{Counter, Family, Gauge, Registry};
use proptest::prelude::*;

crate::labels! { enum Role("role") { Leader = "leader", Follower = "follower" } }

/// Registers or unregisters something in one of a few scopes, some of which have the name of the constant label.
fn change(registry: &Registry, what: u8, group: u8, host: u8) {
    let host = ["", "", "", "a", "z"][usize::from(host)];
    let scope = registry.scope([("group", &*group.to_string()), ("host", host)]).unwrap();
    let sent = || scope.metric("sent_total", "Sent.").family::<Counter, 1>(["peer"]).unwrap();
    match what {
        0 => drop(scope.counter("a_total", "Counted.").unwrap()),
        1 => drop(scope.histogram("size", "Sizes.").unwrap()),
        2 => drop(scope.state_set::<Role>("role", "Role.").unwrap()),
        3 => drop(scope.metric("level", "Level.").enum_family::<Gauge, Role>().unwrap()),
        4 => sent().at(["x"]).inc(),
        5 => Family::clear(&sent()),
        _ => scope.unregister(),
    }
}

type Row = (String, Labels, Identity, usize);

fn row(layout: &Layout, Position { family, at }: Position) -> Row {
    let (family, one) = (&layout.families[family], &layout.families[family].series[at]);
    (family.definition.name.clone(), one.labels.clone(), one.identity(), one.value)
}

fn positions(layout: &Layout) -> impl Iterator<Item = Position> {
    let families = layout.families.iter().enumerate();
    families.flat_map(|(family, it)| (0..it.series.len()).map(move |at| Position { family, at }))
}

fn rows(layout: &Layout) -> Vec<Row> {
    positions(layout).map(|at| row(layout, at)).collect()
}

/// Checks that `changes` pairs up exactly the series that both layouts have.
fn check_changes(old: &Layout, new: &Layout, changes: &Changes) {
    assert_eq!(changes.since, old.id);
    let kept_in = |layout, others: &[Position]| -> Vec<Row> {
        positions(layout).filter(|at| !others.contains(at)).map(|at| row(layout, at)).collect()
    };
    let (before, after) = (kept_in(old, &changes.removed), kept_in(new, &changes.added));
    assert_eq!(before.len(), after.len());
    let (mut scalars, mut histograms) = (Vec::new(), Vec::new());
    for (before, after) in before.iter().zip(&after) {
        assert_eq!((&before.0, &before.1, before.2), (&after.0, &after.1, after.2));
        if after.0 == "size" { &mut histograms } else { &mut scalars }.push((before.3, after.3));
    }
    let pairs = |runs: &[Kept]| -> Vec<_> {
        runs.iter().flat_map(|run| (0..run.len).map(|at| (run.from + at, run.to + at))).collect()
    };
    assert_eq!((pairs(&changes.scalars), &pairs(&changes.histograms)), (scalars, &histograms));
    for index in 0..new.histograms {
        let earlier = histograms.iter().find(|pair| pair.1 == index).map(|pair| pair.0);
        assert_eq!(changes.earlier_histogram(index), earlier);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn a_derived_layout_equals_one_from_scratch(
        rounds in prop::collection::vec(prop::collection::vec((0..8_u8, 0..4_u8, 0..5_u8), 0..12), 1..12),
        has_constant: bool,
    ) {
        let (registry, none) = (Registry::new(), Layout::default());
        let inner = &registry.inner;
        inner.claim_engine::<()>(tachometer_kernel::locks::forks()).unwrap();
        let constant = has_constant.then(|| ("host".to_owned(), "a".to_owned()));
        let constant: Labels = constant.into_iter().collect();
        let layout = |last| Layout::of(inner, last, &constant, &none, Duration::ZERO);
        let mut last = layout(None);
        for round in rounds {
            round.into_iter().for_each(|(what, group, host)| change(&registry, what, group, host));
            let derived = Layout::of(inner, Some(&last), &constant, &none, Duration::ZERO);
            if derived.id != last.id {
                prop_assert!(has_constant || derived.changes.is_some());
                derived.changes.iter().for_each(|changes| check_changes(&last, &derived, changes));
            }
            last = layout(None);
            prop_assert_eq!(rows(&derived), rows(&last));
            prop_assert_eq!(&derived.cells, &last.cells);
            prop_assert_eq!(format!("{:?}", derived.others), format!("{:?}", last.others));
            prop_assert_eq!(&derived.places[..last.places.len()], &last.places[..]);
            drop(inner.remove_ended(inner.ended()));
        }
    }
}
