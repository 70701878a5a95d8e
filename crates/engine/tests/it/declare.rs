//! Tests the declarations that `bundle!` generates. A *bundle* is a struct of related metrics, and
//! its *declaration* describes their types and labels, their dashboard panels and their alerts.

#![allow(dead_code, reason = "the bundles here are declared, not recorded through")]

use std::time::Duration;
use tachometer::declare::{Alert, Bound, Label, Panel, PanelKind, PanelUnit, Series};
use tachometer::{
    Counter, EnumFamily, FamilyOf, Gauge, Histogram, Kind, Registry, Unit, bundle, labels,
};

labels! {
    enum Outcome("outcome") { Ok = "ok", Failed = "failed" }
}

bundle! {
    /// Metrics of a store.
    struct StoreMetrics("store_", "Event store") {
        "Reads":
        /// Reads by outcome.
        reads: EnumFamily<Counter, Outcome> = "reads_total" => asks("Do reads fail?"), headline();
        /// Reads by table.
        tables: FamilyOf<Counter, [String; 2]> = "table_bytes_total", unit(Unit::Bytes), keys(["table", "kind"]);
        "State":
        /// The store's state.
        state: Gauge = "state" => states(&[(0.0, "down"), (1.0, "up")]);
        /// Time spent waiting.
        wait: Histogram = "wait_seconds", unit(Unit::Nanoseconds)
            => titled("Waiting"),
               alert(Alert::when_beyond("StoreSlow", "store:wait:p99", Bound::Above(0.25)).hold(Duration::from_secs(5))),
               alert(Alert::when("StoreGone", "absent(store_state) or store_wait_seconds_count == 0")),
               alert(Alert::when_beyond("StoreIdle", "rate(store_wait_seconds_count[1m])", Bound::Below(1.0))
                   .plotted_apart("Waits a second", "Does anybody wait?", PanelUnit::PerSecond)),
               plots_apart("Waits a second", "Does anybody wait?", PanelUnit::PerSecond, "rate(store_wait_seconds_count[$window])", "all"),
               plots_apart("Waits", "How many were there?", PanelUnit::Number, "store_wait_seconds_count", "");
    }
    derived {
        /// 99th percentile.
        "store:wait:p99" = "histogram_quantile(0.99, rate(store_wait_seconds_bucket[1m]))";
        "Throughput":
        /// Reads a second.
        "read_throughput" = "sum without (outcome) (rate(store_reads_total[10s]))";
    }
}

#[test]
fn a_declaration_has_types_labels_and_sections() {
    let store = StoreMetrics::declaration();
    assert_eq!(
        (store.name(), store.title(), store.id().as_str()),
        ("StoreMetrics", "Event store", "event_store")
    );
    assert_eq!(store.help(), "Metrics of a store.");
    let sections: Vec<_> =
        store.sections().into_iter().map(|(name, series)| (name, series.len())).collect();
    assert_eq!(sections, [("Reads", 2), ("State", 3), ("Throughput", 1)]);
    let [reads, tables, state, wait, p99, throughput] = store.series() else { panic!("{store:?}") };
    assert_eq!(reads.labels(), [Label { name: "outcome".into(), values: Some(&["ok", "failed"]) }]);
    let free_label = |name: &str| Label { name: name.into(), values: None };
    assert_eq!(tables.labels(), [free_label("table"), free_label("kind")]);
    assert_eq!(
        store.series().iter().map(Series::kind).collect::<Vec<_>>(),
        [Kind::Counter, Kind::Counter, Kind::Gauge, Kind::Histogram, Kind::Gauge, Kind::Gauge]
    );
    assert_eq!(p99.full_name(), "store:wait:p99");
    assert_eq!(throughput.full_name(), "store_read_throughput");
    assert_eq!(reads.panel().title, "Reads");
    assert_eq!(reads.panel().targets[0].expression("2m"), "rate(store_reads_total[2m])");
    assert_eq!(tables.panel().unit, PanelUnit::BytesPerSecond);
    assert_eq!((state.panel().kind, state.panel().states.len()), (PanelKind::Timeline, 2));
    let panel = wait.panel();
    // The panel plots the expression of `StoreSlow`, and then the three defaults for a histogram.
    assert_eq!(
        (panel.kind, panel.unit, panel.targets.len()),
        (PanelKind::Heatmap, PanelUnit::Seconds, 4)
    );
    assert_eq!(panel.targets[0].expression("1m"), "store:wait:p99");
    let bounds: Vec<_> = panel
        .thresholds
        .iter()
        .map(|threshold| (threshold.alert, threshold.bound.to_string()))
        .collect();
    assert_eq!(bounds, [("StoreSlow", "> 0.25".to_owned())]);
    assert_eq!(panel.histogram.as_deref(), Some("store_wait_seconds"));
}

#[test]
fn an_expression_with_another_unit_gets_a_separate_panel() {
    let orders = StoreMetrics::declaration_as("orders_");
    let wait = &orders.series()[3];
    let panels = wait.panels();
    let [main, rates, counts] = panels.as_slice() else { panic!("{panels:?}") };
    assert_eq!(*main, wait.panel());
    let text = |panel: &Panel| -> Vec<String> {
        panel.targets.iter().map(|target| target.expression("1h")).collect()
    };
    assert!(text(main).iter().all(|text| !text.contains("_count")), "{main:?}");
    assert_eq!((rates.unit, rates.kind), (PanelUnit::PerSecond, PanelKind::Lines));
    let expected = ["1m", "1h"].map(|window| format!("rate(orders_wait_seconds_count[{window}])"));
    assert_eq!(text(rates), expected, "the alert's expression comes first");
    let bounds: Vec<_> =
        rates.thresholds.iter().map(|threshold| (threshold.alert, threshold.bound)).collect();
    assert_eq!(bounds, [("StoreIdle", Bound::Below(1.0))]);
    assert_eq!((counts.title.as_str(), counts.unit), ("Waits", PanelUnit::Number));
    assert_eq!(
        (counts.question.as_str(), counts.histogram.as_ref()),
        ("How many were there?", None)
    );
    assert_eq!(text(counts), ["orders_wait_seconds_count"]);
}

#[test]
fn a_timestamp_is_plotted_as_its_age_unless_an_alert_compares_the_time_itself() {
    bundle! {
        /// Metrics of backups.
        struct BackupMetrics("backup_", "Backups") {
            "Times":
            /// When the last one ended.
            ended: Gauge = "end_timestamp_seconds" => asks("Is the backup recent?");
            /// When the last one was checked.
            checked: Gauge = "check_timestamp_seconds"
                => alert(Alert::when_beyond("NeverChecked", "backup_check_timestamp_seconds", Bound::Below(1.0)));
        }
    }
    let bundle = BackupMetrics::declaration_as("copy_");
    let [ended, checked] = [0, 1].map(|index| bundle.series()[index].panel());
    let text = |panel: &Panel| Vec::from_iter(panel.targets.iter().map(|it| it.expression("1m")));
    assert_eq!(text(&ended), ["time() - (copy_end_timestamp_seconds > 0)"]);
    assert_eq!(ended.unit, PanelUnit::Seconds);
    assert_eq!(ended.question, "Is the backup recent? The chart shows the timestamp's age.");
    assert_eq!(text(&checked), ["copy_check_timestamp_seconds"]);
    assert_eq!(checked.question, "");
}

#[test]
fn a_new_prefix_applies_to_every_name_and_expression() {
    let orders = StoreMetrics::declaration_as("orders_");
    let [.., wait, p99, throughput] = orders.series() else { panic!() };
    assert_eq!(wait.alerts()[0].expression(), "orders:wait:p99");
    assert_eq!(
        wait.alerts()[1].expression(),
        "absent(orders_state) or orders_wait_seconds_count == 0"
    );
    assert_eq!(p99.full_name(), "orders:wait:p99");
    assert_eq!(
        p99.expression(),
        Some("histogram_quantile(0.99, rate(orders_wait_seconds_bucket[1m]))")
    );
    assert_eq!(throughput.full_name(), "orders_read_throughput");
    assert_eq!(
        throughput.expression(),
        Some("sum without (outcome) (rate(orders_reads_total[10s]))")
    );
}

#[test]
fn a_registry_lists_its_bundles() {
    let registry = Registry::new();
    StoreMetrics::register(&registry.scope([("shard", "1")]).unwrap()).unwrap();
    StoreMetrics::register(&registry.scope([("shard", "2")]).unwrap()).unwrap();
    StoreMetrics::register_as(&registry, "orders_", |metric| metric).unwrap();
    let bundles = registry.bundles();
    let prefixes: Vec<_> = bundles.iter().map(|bundle| (bundle.name(), bundle.prefix())).collect();
    assert_eq!(prefixes, [("StoreMetrics", "store_"), ("StoreMetrics", "orders_")]);
}

bundle! {
    /// Settings on both sides of the arrow.
    struct MixedMetrics("mixed_") {
        /// Calls by peer.
        calls: FamilyOf<Counter, [String; 1]> = "calls_total", headline(), keys(["peer"]) => limit(1), label("kind", "rpc");
        /// A name in the style of a recording rule.
        level: Gauge = "mixed:level";
    }
}

#[test]
fn a_bundle_is_registered_with_all_settings_and_names_of_its_declaration() {
    let registry = Registry::new();
    for group in ["a", "b"] {
        let scope = registry.scope([("group", group)]).unwrap();
        let mixed = MixedMetrics::register_as(&scope, "other_", |metric| metric).unwrap();
        for peer in ["1", "2"] {
            mixed.calls.at([peer]).inc();
        }
        mixed.level.set(1.5);
    }
    assert_eq!(registry.bundles(), [MixedMetrics::declaration_as("other_").into()]);
    let now = test_support::manual_engine(&registry).refresh();
    // The family is limited to one peer, so the second peer of each of the two groups overflows.
    let overflow = [("kind", "rpc"), ("overflow", "true")];
    assert_eq!(now.counter_with("other_calls_total", &overflow).unwrap(), 2);
    assert_eq!(now.gauge("other:level").unwrap(), 3.0);
}
