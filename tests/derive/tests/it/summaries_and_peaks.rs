//! Summaries and peak gauges as fields.

use crate::unused_globals::link_global;
use crate::{assert_has, assert_logs, samples};
use renamed::{
    Counter, FamilyOf, Labels, ManualClock, Metrics, PeakGauge, Registry, Summary, Unit, Unregister,
};
use std::time::Duration;
use test_support::{manual_engine, manual_engine_with_clock};

#[derive(Labels)]
struct Query<'a> {
    table: &'a str,
    shard: u8,
}

#[derive(Metrics, Clone, Debug)]
#[metrics(prefix = "store")]
struct Store {
    #[metrics(unit = Unit::Seconds, quantiles = [0.0, 1.0], window = Duration::from_secs(3))]
    flush: Summary,
    #[metrics(quantiles = [1.0], limit = 2)]
    rows: FamilyOf<Summary, Query<'static>>,
    queued: PeakGauge,
}

/// Records in `store`, after which a registry has the samples [`RECORDED`].
fn record(store: &Store) {
    store.flush.record_duration(Duration::from_millis(250));
    store.flush.record(0.5);
    store.rows.at(Query { table: "orders", shard: 1 }).record(4.0);
    store.rows.at(Query { table: "orders", shard: 1 }).record(6.0);
    store.queued.set(9.0);
    store.queued.set(2.0);
}

const RECORDED: [&str; 10] = [
    "store_flush_seconds_count 2",
    "store_flush_seconds_sum 0.75",
    r#"store_flush_seconds{quantile="0"} 0.25"#,
    r#"store_flush_seconds{quantile="1"} 0.5"#,
    "store_queued 2",
    "store_queued_max 9",
    "store_queued_min 0",
    r#"store_rows_count{shard="1",table="orders"} 2"#,
    r#"store_rows_sum{shard="1",table="orders"} 10"#,
    r#"store_rows{quantile="1",shard="1",table="orders"} 6"#,
];

#[test]
fn both_registrations_of_a_struct_share_its_series_until_it_is_unregistered() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let mut earlier: Option<Store> = None;
    for _ in 0..2 {
        let first = Store::register(&registry).unwrap();
        record(&Store::register(&registry).unwrap());
        // The handles of the previous round have ended, and must not affect this one.
        if let Some(earlier) = &earlier {
            record(earlier);
            earlier.unregister();
        }
        assert_eq!([samples(&engine), samples(&engine)], [RECORDED; 2]);
        first.unregister();
        engine.refresh();
        assert_eq!(samples(&engine), [""; 0]);
        earlier = Some(first);
    }
}

#[test]
fn a_scope_ends_the_series_although_handles_exist() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let scope = registry.scope([("node", "a")]).unwrap();
    let store = Store::register(&scope).unwrap();
    record(&store);
    assert_eq!(samples(&engine).len(), RECORDED.len());
    scope.unregister();
    engine.refresh();
    store.rows.at(Query { table: "new", shard: 2 }).record(1.0);
    assert_eq!(samples(&engine), [""; 0]);
}

#[test]
fn a_summary_has_the_stated_window() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let engine = manual_engine_with_clock(&registry, &clock);
    record(&Store::register(&registry).unwrap());
    for _ in 0..7 {
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    assert_has(&engine, &[r#"store_flush_seconds{quantile="1"} NaN"#, RECORDED[9]]);
}

#[test]
fn a_summary_beyond_its_limit_overflows() {
    assert_logs(&[r#"overflow="true" of store_rows"#], || {
        let registry = Registry::new();
        let store = Store::register(&registry).unwrap();
        for shard in [1, 2, 3, 4, 1] {
            store.rows.at(Query { table: "", shard }).record(1.0);
        }
        store.rows.at(Query { table: &"x".repeat(100_000), shard: 1 }).record(1.0);
        let expected = [
            r#"store_rows_count{overflow="true"} 3"#,
            r#"store_rows_count{shard="1"} 2"#,
            r#"store_rows_count{shard="2"} 1"#,
        ];
        assert_has(&manual_engine(&registry), &expected);
    });
}

#[test]
fn a_taken_name_refuses_the_whole_struct() {
    for name in ["store_flush_seconds", "store_rows_count", "store_queued", "store_queued_max"] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        registry.counter(name, "Taken.").unwrap();
        Store::register(&registry).unwrap_err();
        assert_eq!(samples(&engine), [format!("{name} 0")]);
    }
}

#[test]
fn they_work_in_a_global_struct_that_threads_race_to_use() {
    #[derive(Metrics)]
    struct Node {
        uses: Counter,
        store: Store,
    }
    assert_logs(&[], || {
        link_global!(NODE: Node);
        let engine = manual_engine(Registry::global());
        assert_has(&engine, &["store_queued 0", "store_queued_max 0", "store_queued_min 0"]);
        let barrier = std::sync::Barrier::new(4);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    barrier.wait();
                    NODE.uses.inc();
                });
            }
        });
        record(&NODE.store);
        assert_has(&engine, &RECORDED);
        assert_has(&engine, &["uses_total 4"]);
    });
}
