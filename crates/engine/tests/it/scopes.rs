//! A series is identified by its labels, whether they come from a scope, a metric or a family.

use proptest::prelude::*;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::{Counter, Engine, FamilyOf, ManualClock, Registry};
use test_support::manual_engine;

const NAMES: [&str; 3] = ["a", "b", "c"];
const VALUES: [&str; 2] = ["x", "y"];

/// Returns the counter whose labels [`NAMES`] have `values`.
///
/// The tuple decides where each label comes from. The labels are rotated to start at index `first`.
/// If `is_member`, the last label is the key of a family. Of the remaining labels, up to `scoped`
/// come from a scope, and the rest are set on the metric.
fn counter(
    registry: &Registry,
    values: [&str; 3],
    (first, scoped, is_member): (usize, usize, bool),
) -> Counter {
    let mut labels = Vec::from_iter(NAMES.into_iter().zip(values));
    labels.rotate_left(first);
    let member = labels.pop_if(|_| is_member);
    let (in_scope, on_metric) = labels.split_at(scoped.min(labels.len()));
    let scope = registry.scope(in_scope.iter().copied()).unwrap();
    let metric = scope.metric("events_total", "Events.");
    let metric = on_metric.iter().fold(metric, |metric, (name, value)| metric.label(*name, *value));
    match member {
        Some((name, value)) => {
            metric.keys([name]).family_of::<Counter, [String; 1]>().unwrap().handle([value])
        }
        None => metric.counter().unwrap(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    #[test]
    fn equal_labels_select_the_same_series_however_they_are_given(
        // Each step has the indices of the label values, the tuple for `counter`, and an operation:
        // 0 unregisters the series, and any other number increments it.
        steps in prop::collection::vec(
            (prop::array::uniform3(0..2_usize), (0..3_usize, 0..4_usize, any::<bool>()), 0..5),
            1..30,
        ),
        // The name of the engine's label. A series' own label of the same name takes precedence.
        constant in prop::sample::select(&["a", "c", "host"][..]),
    ) {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = Engine::builder().registry(&registry).label(constant, "engine");
        let (engine, mut model) = (engine.manual(&clock).start().unwrap(), BTreeMap::new());
        for (values, origin, operation) in steps {
            let values = values.map(|index| VALUES[index]);
            let handle = counter(&registry, values, origin);
            let mut labels = Vec::from_iter(NAMES.into_iter().zip(values));
            labels.extend((constant == "host").then_some(("host", "engine")));
            if operation == 0 {
                handle.unregister();
                engine.refresh();
                model.remove(&labels);
            } else {
                handle.inc();
                *model.entry(labels).or_insert(0) += 1;
            }
            let now = engine.refresh();
            let exported = now.series().map(|series| {
                Vec::from_iter(series.labels.iter().map(|(name, value)| (&**name, &**value)))
            });
            prop_assert!(exported.eq(model.keys().cloned()));
            for (labels, count) in &model {
                prop_assert_eq!(now.counter_with("events_total", labels).unwrap(), *count);
            }
        }
    }
}

#[test]
fn unregistering_a_family_series_keeps_the_series_of_other_scopes_and_metrics() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let groups_and_names = [("1", "a_total"), ("1", "b_total"), ("2", "a_total")];
    let families = groups_and_names.map(|(group, name)| -> FamilyOf<Counter, [String; 1]> {
        let scope = registry.scope([("group", group)]).unwrap();
        scope.metric(name, "Sent.").keys(["peer"]).family_of().unwrap()
    });
    families.iter().for_each(|family| family.at(["x"]).add(5));
    families[0].handle(["x"]).unregister();
    engine.refresh();
    assert_eq!(families.each_ref().map(|family| family.remove(["x"])), [false, true, true]);
}
