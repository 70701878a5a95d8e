//! The series of a probe or collector give way to the application's metrics.

use tachometer::catalogue::raft::{RaftConditionMetrics, RaftOperationMetrics, WriteStage};
use tachometer::{Definition, Kind, Registry, StageTimer, Stages, Unit, Unregister as _};
use tachometer_engine::adapter::giving_way;
use tachometer_engine::external::{ExternalValue, Origin, SeriesKey, Table};
use tachometer_engine::standalone::{Description, Inclusion, Metric, Type};
use test_support::process::isolated_stderr;
use test_support::{manual_engine, render_text};

const HELP: &str = "The application's.";

/// Registers two of the bundles of the Raft adapters, as those do.
struct Probe(RaftOperationMetrics, RaftConditionMetrics, Stages<WriteStage>);

impl Probe {
    fn register(registry: &Registry) -> Probe {
        let operations = RaftOperationMetrics::register(&giving_way(registry)).unwrap();
        let stages =
            Stages::with_timing(&operations.write_duration, &operations.write_stages).unwrap();
        let probe = Probe(
            operations,
            RaftConditionMetrics::register(&giving_way(registry)).unwrap(),
            stages,
        );
        probe.record();
        probe
    }

    fn record(&self) {
        let Probe(operations, condition, stages) = self;
        stages.finish(StageTimer::start(), 1);
        operations.oldest_age.at(["apply"]).set(5.0);
        condition.node_info.member(["1"]).set(1.0);
        condition.member.set(1.0);
        condition.serving.set(1.0);
        condition.serving_time.add(5);
        condition.reads.at(["ok"]).inc();
        condition.read_duration.at(["ok"]).record(5);
    }
}

/// Offers an external gauge, and returns the number of refusals.
fn import(table: &mut Table, name: &str, labels: &[(String, String)]) -> usize {
    let refusals = table.update(|update| {
        update.set(SeriesKey::new(name, labels), Kind::Gauge, ExternalValue::Number(7.0), || {
            let (name, help) = (name.to_owned(), HELP.to_owned());
            let (precision, buckets) = (tachometer::Precision::Two, tachometer::Buckets::Auto);
            let definition =
                Definition { name, help, kind: Kind::Gauge, unit: Unit::None, precision, buckets };
            (definition, labels.to_vec())
        });
    });
    refusals.len()
}

/// Gives the application a metric in one of six ways. The result keeps the metric alive.
fn register_own(way: usize, registry: &Registry, name: &str) -> Option<Inclusion> {
    let metric = registry.metric(name, HELP);
    match way {
        0 => metric.gauge().unwrap().set(7.0),
        1 => metric.gauge_from(|| 7.0).unwrap(),
        2 => metric
            .keys(["own"])
            .family_of::<tachometer::Gauge, [String; 1]>()
            .unwrap()
            .at(["a"])
            .set(7.0),
        3 => metric.counter().unwrap().add(7),
        4 => metric.histogram().unwrap().record(7),
        _ => {
            let series = Metric::new_series(Type::Counter, (), &[""; 0]);
            let (name, help) = (name.to_owned(), HELP.to_owned());
            let description =
                Description { name, help, constant_labels: Vec::new(), label_names: Vec::new() };
            return Some(Inclusion::new(registry, Metric::One(series), description));
        }
    }
    None
}

fn lines_of<'a>(text: &'a str, name: &str) -> Vec<&'a str> {
    let own = |word: &str| {
        word.strip_prefix(name)
            .is_some_and(|rest| ["", "_bucket", "_sum", "_count"].contains(&rest))
    };
    text.lines().filter(|line| line.split([' ', '{']).take(3).any(own)).collect()
}

#[test]
#[ignore = "slow"]
fn the_application_exports_the_same_with_a_probe_in_either_order() {
    let names = RaftOperationMetrics::NAMES.iter().chain(RaftConditionMetrics::NAMES);
    for name in names.map(|name| format!("raft_{name}")) {
        for way in 0..6 {
            let [alone, first, last] = [(); 3].map(|()| Registry::new());
            let engines = [&alone, &first, &last].map(manual_engine);
            let probe = Probe::register(&last);
            engines[2].refresh();
            probe.record();
            let _kept = [&alone, &first, &last].map(|registry| register_own(way, registry, &name));
            let other_group = last.scope([("group", "2")]).unwrap();
            let probes = [probe, Probe::register(&first), Probe::register(&other_group)];
            for round in 0..3 {
                let [alone, first, last] = engines.each_ref().map(render_text);
                assert!(!lines_of(&alone, &name).is_empty());
                for text in [first, last] {
                    assert_eq!(lines_of(&text, &name), lines_of(&alone, &name), "{way}, {round}");
                    let other = if name == "raft_member" { "raft_serving" } else { "raft_member" };
                    assert!(round > 0 || text.contains(&format!("\n{other} 1\n")), "{text}");
                }
                for probe in &probes {
                    probe.record();
                    probe.0.unregister();
                    probe.1.unregister();
                }
            }
        }
    }
}

#[test]
fn each_metric_that_gives_way_is_logged_once() {
    let log = isolated_stderr(|| {
        let registry = Registry::new();
        registry.info("raft_node_info", HELP, [("id", "1")]).unwrap();
        let _probes =
            ["1", "2"].map(|id| Probe::register(&registry.scope([("group", id)]).unwrap()));
        registry.gauge("raft_write_duration_seconds_count", HELP).unwrap();
        // The stages of writes have a label of this name.
        let _probe = Probe::register(&Registry::new().scope([("stage", "production")]).unwrap());
    });
    let Some(log) = log else { return };
    for name in ["raft_node_info", "raft_write_duration_seconds", "raft_write_stage_seconds_total"]
    {
        assert_eq!(log.matches(&format!("metric {name:?} is not exported")).count(), 1, "{log}");
    }
}

#[test]
fn an_identical_metric_is_shared_and_then_stays() {
    let registry = Registry::new();
    let _probe = Probe::register(&registry);
    let own = RaftConditionMetrics::register(&registry).unwrap();
    own.serving_time.add(2);
    assert!(registry.counter("raft_serving", HELP).is_err());
    assert_eq!(
        manual_engine(&registry).refresh().counter("raft_serving_seconds_total").unwrap(),
        7
    );
}

#[test]
fn another_library_displaces_a_metric_but_another_process_does_not() {
    for name in ["raft_serving", "raft_serving_seconds_total"] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let _probe = Probe::register(&registry);
        assert_eq!(import(&mut Table::new(&registry, Origin::Scraped), name, &[]), 1);
        assert!(!render_text(&engine).contains(HELP));

        let mut table = Table::new(&registry, Origin::Observed);
        assert_eq!(import(&mut table, name, &[]), 0);
        let _probe = Probe::register(&registry.scope([("group", "2")]).unwrap());
        assert_eq!(lines_of(&render_text(&engine), name)[2..], [format!("{name} 7")]);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn the_process_collector_keeps_its_other_series() {
    use tachometer::catalogue::process::{ProcessMetrics, StarvationMetrics};
    use tachometer::facade::process;
    let names = StarvationMetrics::NAMES.iter().chain(ProcessMetrics::NAMES);
    for name in names.map(|name| format!("process_{name}")) {
        for is_first in [true, false] {
            let registry = Registry::new();
            if !is_first {
                process::register(&registry).unwrap();
            }
            register_own(0, &registry, &name);
            process::register(&registry).unwrap();
            let engine = manual_engine(&registry);
            let other = ["process_threads", "process_open_fds"].into_iter().find(|it| *it != name);
            assert!(engine.refresh().gauge(other.unwrap()).unwrap() > 0.0);
            assert_eq!(lines_of(&render_text(&engine), &name)[2..], [format!("{name} 7")]);
        }
    }
}

#[test]
#[cfg(target_os = "linux")]
fn the_process_collector_keeps_a_series_that_another_library_duplicates() {
    let (registry, name) = (Registry::new(), "process_resident_memory_bytes");
    tachometer::facade::process::register(&registry).unwrap();
    let mut table = Table::new(&registry, Origin::Observed);
    assert_eq!(import(&mut table, name, &[]), 1);
    assert!(manual_engine(&registry).refresh().gauge(name).unwrap() > 7.0);
}
