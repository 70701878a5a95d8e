//! A filter keeps a metric whole, and combines gauges into values that have a meaning.

use crate::filter::{samples, scrape};
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::serve::Responder;
use tachometer::{
    Combine, Engine, EngineBuilder, Gauge, Listener, ManualClock, Peaks, Registry, SummarySettings,
    Worst, catalogue,
};
use tachometer_engine::adapter::declare_bundle;

fn engine(registry: &Registry) -> EngineBuilder {
    let clock = ManualClock::at(Duration::ZERO);
    Engine::builder().registry(registry).manual(&clock).own_metrics(false)
}

fn without(label: &str, engine: &Engine) -> Responder {
    Listener::builder().drop_label(label, ["*"]).responder(engine).unwrap()
}

/// Scrapes, and returns the value of each series.
fn values(responder: &Responder) -> BTreeMap<String, f64> {
    let parse = |line: String| {
        let (series, value) = line.rsplit_once(' ').unwrap();
        (series.to_owned(), value.parse().unwrap())
    };
    samples(responder).into_iter().map(parse).collect()
}

/// Gives each of the gauges the values 2, 5 and 3 in three shards.
fn set_in_shards(registry: &Registry, names: &[&str]) {
    for (shard, value) in [("a", 2.0), ("b", 5.0), ("c", 3.0)] {
        for name in names {
            registry.metric(*name, "Help.").label("shard", shard).gauge().unwrap().set(value);
        }
    }
}

#[test]
fn peaks_follow_their_metric() {
    let registry = Registry::new();
    let engine = engine(&registry).peaks(Peaks::new().histograms(["size"])).start().unwrap();
    let _queues = [("a", 1_u32), ("b", 9)].map(|(peer, value)| {
        let scope = registry.scope([("peer", peer)]).unwrap();
        scope.histogram("size", "Sizes.").unwrap().record(value);
        scope.histogram("batch", "Batches.").unwrap();
        scope.gauge("batch_max", "The configured limit.").unwrap().set(64.0);
        let queue = scope.metric("queue", "Jobs.").peak_gauge().unwrap();
        queue.set(value.into());
        queue
    });
    let [a, b] = [r#"size_max{peer="a"} 1"#, r#"size_max{peer="b"} 9"#];
    let limits = [r#"batch_max{peer="a"} 64"#, r#"batch_max{peer="b"} 64"#];
    let all = Listener::builder;
    let size = || all().keep_series(["size"]);
    for (builder, expected) in [
        (size(), &[a, b][..]),
        (size().drop_series(["size_bucket"]), &[a, b]),
        (size().drop_series(["size_max"]), &[]),
        (size().drop_series([r#"size{peer="a"}"#]), &[b]),
        (size().drop_series([r#"size_bucket{peer="a"}"#]), &[b]),
        (size().drop_label("peer", ["size"]), &["size_max 9"]),
        (size().drop_label("peer", ["size_count"]), &["size_max 9"]),
        (all().keep_series(["size_count", "batch"]), &[]),
        (all().drop_series(["size", "queue", "batch"]), &limits),
        (
            all().keep_series(["queue"]).drop_label("peer", ["queue"]),
            &["queue_max 10", "queue_min 0"],
        ),
    ] {
        let description = format!("{builder:?}");
        let mut peaks = samples(&builder.responder(&engine).unwrap());
        peaks.retain(|line| line.contains("_max") || line.contains("_min"));
        assert_eq!(peaks, expected, "{description}");
    }
}

#[test]
fn a_peak_is_split_into_the_same_groups_as_its_histogram() {
    let registry = Registry::new();
    let engine = engine(&registry).peaks(Peaks::new().histograms(["size"]));
    let engine = engine.export_worst(Worst::new("peer", 0).metrics(["size"])).start().unwrap();
    for (peer, value) in [("a", 1), ("b", 9)] {
        registry.metric("size", "Sizes.").label("peer", peer).histogram().unwrap().record(value);
    }
    let mut peaks = samples(&Listener::builder().responder(&engine).unwrap());
    peaks.retain(|line| line.starts_with("size_max"));
    assert_eq!(peaks, [r#"size_max{peer="(other)",remainder="true"} 9"#]);
}

#[test]
fn a_summed_summary_stays_a_summary_while_it_has_no_series() {
    let registry = Registry::new();
    let engine = engine(&registry).start().unwrap();
    let responder = without("peer", &engine);
    for (peer, value, totals) in [("a", 8.0, (8.0, 1.0)), ("b", 2.0, (10.0, 2.0))] {
        let scope = registry.scope([("peer", peer)]).unwrap();
        let summary = scope.summary("wait", "Waits.", SummarySettings::new()).unwrap();
        summary.record(value);
        for highest in [value, f64::NAN] {
            for _ in 0..3 {
                engine.refresh();
            }
            for accept in ["text/plain", "application/openmetrics-text"] {
                let body = scrape(&responder, accept);
                let types = Vec::from_iter(body.lines().filter(|line| line.starts_with("# TYPE")));
                assert_eq!(types, ["# TYPE wait summary"]);
            }
            let values = values(&responder);
            assert_eq!((values["wait_sum"], values["wait_count"]), totals);
            assert_eq!(values[r#"wait{quantile="1"}"#].to_string(), highest.to_string());
            scope.unregister();
        }
    }
}

#[test]
fn the_gauges_of_the_catalogue_are_combined_as_declared() {
    let registry = Registry::new();
    let engine = engine(&registry).start().unwrap();
    let bundles = catalogue::declarations();
    let gauges = bundles.iter().flat_map(|bundle| bundle.series());
    let gauges = Vec::from_iter(gauges.filter(|series| series.kind() == tachometer::Kind::Gauge));
    set_in_shards(&registry, &Vec::from_iter(gauges.iter().map(|series| series.full_name())));
    let responder = without("shard", &engine);
    // A fleet declares a bundle only after it has seen its series.
    assert_eq!(values(&responder)["raft_current_leader"], 10.0);
    for bundle in &bundles {
        declare_bundle(&registry, bundle);
    }

    let values = values(&responder);
    for (name, expected) in [
        ("raft_current_leader", Some(2.0)),
        ("raft_current_term", Some(5.0)),
        ("raft_node_state", None),
        ("raft_running", Some(2.0)),
        ("raft_isr_size", Some(2.0)),
        ("raft_follower_lag_entries", Some(5.0)),
        ("raft_log_bytes", Some(10.0)),
        ("raft_leader_partitions", Some(10.0)),
        ("hotstuff_current_view", Some(5.0)),
        ("node_disk_usage", Some(5.0)),
        ("fleet_target_up", Some(2.0)),
        ("process_open_fds", Some(10.0)),
    ] {
        assert_eq!(values.get(name).copied(), expected, "{name}");
    }
    for series in gauges.iter().filter(|series| series.expression().is_none()) {
        let name = series.full_name();
        if name.ends_with("_seconds")
            || name.ends_with("_ratio")
            || !series.panel().states.is_empty()
        {
            assert_ne!(values.get(name), Some(&10.0), "{name} is summed");
        }
    }
}

tachometer::bundle! {
    /// Gauges with each kind of declaration.
    struct Shard("shard_") {
        /// Jobs.
        jobs: Gauge = "jobs";
        /// Work to do.
        backlog: Gauge = "backlog_seconds" => combined(Combine::Sum);
        /// An ID.
        owner: Gauge = "owner" => combined(Combine::Omit);
    }
}

#[test]
fn an_applications_gauges_are_summed_unless_they_are_times_or_declared_otherwise() {
    let registry = Registry::new();
    let worst = Worst::new("group", 1).combine("free", Combine::Min);
    let engine = engine(&registry).export_worst(worst).start().unwrap();
    declare_bundle(&registry, &Shard::declaration());
    let names = ["free", "oldest_age_seconds", "queue", "shard_backlog_seconds", "shard_jobs"];
    for scope in [registry.clone(), registry.scope([("group", "g")]).unwrap()] {
        set_in_shards(&scope, &names);
        set_in_shards(&scope, &["shard_owner"]);
    }
    registry
        .metric("shard_owner", "Help.")
        .label("shard", "a")
        .label("only", "one")
        .gauge()
        .unwrap()
        .set(7.0);

    let mut expected = BTreeMap::from([(r#"shard_owner{only="one"}"#.to_owned(), 7.0)]);
    for (name, value) in names.into_iter().zip([2.0, 5.0, 10.0, 10.0, 10.0]) {
        expected.extend([(name.to_owned(), value), (format!("{name}{{group=\"g\"}}"), value)]);
    }
    assert_eq!(values(&without("shard", &engine)), expected);
}
