//! Tests that a layout which is derived from edits matches one that is built from scratch.

use super::*;
use crate::{Counter, Engine, FamilyOf, Gauge, Kind, ManualClock, Registry, Snapshot};
use proptest::prelude::*;
use tachometer_model::layout::Identity;
use tachometer_model::snapshot::SnapshotExt as _;

crate::labels! { enum Role("role") { Leader = "leader", Follower = "follower" } }

/// Registers or unregisters something in one of a few scopes. Some scopes have a `host` label,
/// which is also the name of the constant label. An empty `host` gives a scope without that label.
fn apply_operation(registry: &Registry, operation: u8, group: u8, host: u8) {
    let host = ["", "", "", "a", "z"][usize::from(host)];
    let scope = registry.scope([("group", &*group.to_string()), ("host", host)]).unwrap();
    let sent = || {
        scope
            .metric("sent_total", "Sent.")
            .keys(["peer"])
            .family_of::<Counter, [String; 1]>()
            .unwrap()
    };
    match operation {
        0 => scope.counter("a_total", "Counted.").unwrap().add(1 + u64::from(group)),
        1 => scope.histogram("size", "Sizes.").unwrap().record(group),
        2 => scope.state_set("role", "Role.").unwrap().set(Role::Follower),
        3 => drop(scope.metric("level", "Level.").enum_family::<Gauge, Role>().unwrap()),
        4 => sent().at(["x"]).inc(),
        5 => FamilyOf::clear(&sent()),
        _ => scope.unregister(),
    }
}

/// The metric name, the labels and the identity of a series.
type Row = (String, Labels, Identity);

/// Returns the series at a position, and the index of its value in the columns.
fn row(layout: &Layout, Position { family, series: at }: Position) -> (Row, usize) {
    let (family, entry) = (&layout.families[family], &layout.families[family].series[at]);
    ((family.definition.name.clone(), entry.labels.clone(), entry.identity()), entry.value_index)
}

fn positions(layout: &Layout) -> impl Iterator<Item = Position> {
    let families = layout.families.iter().enumerate();
    families.flat_map(|(family, entry)| {
        (0..entry.series.len()).map(move |at| Position { family, series: at })
    })
}

fn rows(layout: &Layout) -> Vec<Row> {
    let rows = layout.series().map(|(definition, series)| {
        (definition.name.clone(), series.labels.clone(), series.identity())
    });
    rows.collect()
}

/// Checks that the series which `changes` does not list are the same in both layouts, and have kept
/// their indices.
fn check_changes(old: &Layout, new: &Layout, changes: &Changes) {
    assert_eq!(changes.since, old.id);
    let unchanged_rows = |layout, changed: &[Position]| -> Vec<_> {
        positions(layout).filter(|at| !changed.contains(at)).map(|at| row(layout, at)).collect()
    };
    assert_eq!(unchanged_rows(old, &changes.removed), unchanged_rows(new, &changes.added));
}

/// Checks that each index in a snapshot's value columns belongs to exactly one series, or is listed
/// as unused.
fn check_indices(layout: &Layout) {
    let mut columns = layout.unused.clone();
    for (definition, entry) in layout.series() {
        columns[usize::from(definition.kind == Kind::Histogram)].push(entry.value_index);
    }
    for (mut column, len) in columns.into_iter().zip([layout.scalars, layout.histograms]) {
        column.sort_unstable();
        assert_eq!(column, Vec::from_iter(0..len));
    }
}

/// The series of a snapshot with their values.
fn values(snapshot: &Snapshot) -> Vec<String> {
    let all = snapshot.series();
    all.map(|entry| format!("{} {:?} {:?}", entry.definition.name, entry.labels, entry.value))
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn a_derived_layout_equals_one_from_scratch(
        rounds in prop::collection::vec(prop::collection::vec((0..8_u8, 0..4_u8, 0..5_u8), 0..12), 1..12),
        has_constant: bool,
    ) {
        let (registry, empty) = (Registry::new(), Layout::default());
        let inner = &registry.inner;
        inner.claim_engine().unwrap();
        let constant = has_constant.then(|| ("host".to_owned(), "a".to_owned()));
        let constant: Labels = constant.into_iter().collect();
        let layout = |last| crate::registry::layout::current_layout(inner, last, &constant, &empty, Duration::ZERO);
        let mut last = layout(None);
        for round in rounds {
            for (operation, group, host) in round {
                apply_operation(&registry, operation, group, host);
            }
            let derived = crate::registry::layout::current_layout(inner, Some(&last), &constant, &empty, Duration::ZERO);
            if derived.id != last.id {
                // Here, only a collision with the constant label can force a build from scratch.
                prop_assert!(has_constant || derived.changes.is_some());
                if let Some(changes) = &derived.changes {
                    check_changes(&last, &derived, changes);
                }
            }
            check_indices(&derived);
            let from_scratch = layout(None);
            prop_assert_eq!(rows(&derived), rows(&from_scratch));
            // The build from scratch has restarted the edit log, so make the log follow `derived`
            // again.
            inner.lock().edits.restart(derived.id, 0);
            last = derived;
            drop(inner.remove_ended(inner.ended_count()));
        }
    }

    #[test]
    fn snapshots_of_derived_layouts_have_the_values_of_those_from_scratch(
        rounds in prop::collection::vec((prop::collection::vec((0..8_u8, 0..4_u8, 0..5_u8), 0..6), any::<bool>()), 1..16),
    ) {
        let clock = ManualClock::at(Duration::ZERO);
        let start = || Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
        let (derived, from_scratch, mut retained) = (start(), start(), Vec::new());
        for (round, is_retained) in rounds {
            for (operation, group, host) in round {
                apply_operation(derived.registry(), operation, group, host);
                apply_operation(from_scratch.registry(), operation, group, host);
            }
            // Discard the edit log, which forces a build from scratch.
            from_scratch.registry().inner.lock().edits.discard();
            let snapshot = derived.refresh();
            prop_assert_eq!(values(&snapshot), values(&from_scratch.refresh()));
            // Keep some snapshots alive, as a slow reader would.
            retained.extend(is_retained.then_some(snapshot));
        }
    }
}

#[test]
fn columns_shrink_once_many_indices_are_unused() {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO));
    let engine = engine.start().unwrap();
    let counter = |id: usize| registry.metric("a_total", "Counted.").label("id", id.to_string());
    let mut all: Vec<_> =
        (0..3 * UNUSED_ALLOWANCE).map(|id| counter(id).counter().unwrap()).collect();
    all.iter().for_each(Counter::inc);
    engine.refresh();
    // Each pair has the number of series to keep and the expected length of the scalar column, in
    // units of `UNUSED_ALLOWANCE`. One unit of unused indices is allowed, but two force a rebuild.
    for (series_units, column_units) in [(2, 3), (1, 1)] {
        all.drain(series_units * UNUSED_ALLOWANCE..).for_each(|counter| counter.unregister());
        engine.refresh();
        let snapshot = engine.refresh();
        assert_eq!(snapshot.columns().scalars.len(), column_units * UNUSED_ALLOWANCE);
        assert_eq!(
            (snapshot.len(), snapshot.counter("a_total").unwrap()),
            (all.len(), all.len() as u64)
        );
    }
}
