//! A start time says that the series was zero then, so it is exported only if that is known.

use serde_json::Value as Json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::source::{self, PageFormat, PollSettings, Samples, Sources};
use tachometer::{
    Buckets, Definition, Encoder, Engine, Kind, ManualClock, OpenMetricsEncoder, OtlpEncoder,
    Precision, ProtobufEncoder, Registry, RemoteWriteEncoder, RemoteWriteVersion, Snapshot,
    Temporality, Unit, Worst,
};
use tachometer_engine::columns::{LabelSums, SumOver};
use tachometer_engine::external::{ExternalValue, Origin, SeriesKey, Table};
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::standalone::{
    Description, Handle, HistogramHandle, Inclusion, Metric, Series, Type,
};
use test_support::{manual_engine_with_clock, protobuf};

const PAGE: &str = "# TYPE jobs_total counter\njobs_total 1000000\n\
    # TYPE size histogram\nsize_bucket{le=\"1\"} 2\nsize_bucket{le=\"+Inf\"} 3\n\
    size_sum 9\nsize_count 3\n\
    # TYPE wait summary\nwait{quantile=\"0.5\"} 1\nwait_sum 2\nwait_count 3\n";

/// Returns an engine with the counter `own_total`, and its clock.
fn start() -> (Engine, ManualClock) {
    let registry = Registry::new();
    registry.counter("own_total", "Own.").unwrap().inc();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    (manual_engine_with_clock(&registry, &clock), clock)
}

fn next_snapshot(engine: &Engine, clock: &ManualClock) -> Arc<Snapshot> {
    clock.advance(Duration::from_secs(1));
    engine.refresh()
}

/// Returns the metrics that have an OTLP point which starts at a known time before its end.
fn started_in_otlp(temporality: Temporality, snapshot: &Snapshot) -> Vec<String> {
    let body = OtlpEncoder::json().temporality(temporality).to_vec(snapshot);
    let request: Json = serde_json::from_slice(&body).unwrap();
    let metrics = request["resourceMetrics"][0]["scopeMetrics"][0]["metrics"].as_array().unwrap();
    let has_start = |metric: &&Json| {
        ["sum", "histogram", "summary"].iter().any(|data| {
            let point = &metric[data]["dataPoints"][0];
            let start = &point["startTimeUnixNano"];
            start.is_string() && start != "0" && *start != point["timeUnixNano"]
        })
    };
    let name = |metric: &Json| metric["name"].as_str().unwrap().to_owned();
    metrics.iter().filter(has_start).map(name).collect()
}

/// Asserts that in every format, exactly the metrics with the `expected` first words have a start
/// time.
#[track_caller]
fn assert_started(snapshot: &Snapshot, expected: &[&str]) {
    let text = String::from_utf8(OpenMetricsEncoder::new().created(true).to_vec(snapshot)).unwrap();
    let lines = text.lines().filter(|line| line.contains("_created")).map(str::to_owned);

    let families = protobuf::families(&ProtobufEncoder::new().to_vec(snapshot)).unwrap();
    let families = families.into_iter().filter(|family| family.metrics[0].created.is_some());

    let mut encoder = RemoteWriteEncoder::new(RemoteWriteVersion::V2);
    let body = encoder.encode(snapshot).next().unwrap();
    let request = protobuf::request_v2(&snap::raw::Decoder::new().decompress_vec(body).unwrap());
    let series = request.unwrap().series.into_iter().filter(|series| series.created != 0);

    for (format, names) in [
        ("OpenMetrics", lines.collect::<Vec<_>>()),
        ("protobuf", families.map(|family| family.name).collect()),
        ("remote write", series.map(|series| series.name().to_owned()).collect()),
        ("cumulative OTLP", started_in_otlp(Temporality::Cumulative, snapshot)),
        ("delta OTLP", started_in_otlp(Temporality::Delta, snapshot)),
    ] {
        let words: BTreeSet<_> = names.iter().filter_map(|name| name.split('_').next()).collect();
        assert_eq!(Vec::from_iter(words), expected, "{format}");
    }
}

#[test]
fn a_polled_series_has_no_start_time() {
    let (engine, clock) = start();
    let source = source::from_fn("peer", |_| Samples::parse(PageFormat::Text, PAGE.as_bytes()));
    let sources = Sources::builder().source(source, PollSettings::new()).start(&engine).unwrap();
    sources.poll_all();
    let snapshot = next_snapshot(&engine, &clock);
    assert_eq!(snapshot.counter("jobs_total"), Ok(1_000_000));
    assert_started(&snapshot, &["own"]);
}

#[test]
fn an_included_series_loses_its_start_time_when_it_resumes_with_its_total() {
    let (engine, clock) = start();
    let is_failing = Arc::new(AtomicBool::new(false));
    let shared = is_failing.clone();
    source::include(engine.registry(), move |body| {
        (!shared.load(Ordering::Relaxed)).then(|| body.push_str(PAGE)).ok_or("it fails")
    });
    assert_started(&next_snapshot(&engine, &clock), &["jobs", "own", "size", "wait"]);
    is_failing.store(true, Ordering::Relaxed);
    next_snapshot(&engine, &clock);
    is_failing.store(false, Ordering::Relaxed);
    let resumed = next_snapshot(&engine, &clock);
    assert_eq!(resumed.counter("jobs_total"), Ok(1_000_000));
    assert_started(&resumed, &["own"]);
}

#[test]
fn a_registry_that_is_included_late_has_no_start_times() {
    let (engine, clock) = start();
    next_snapshot(&engine, &clock);
    source::include(engine.registry(), |body| {
        body.push_str(PAGE);
        Ok::<_, String>(())
    });
    let snapshot = next_snapshot(&engine, &clock);
    assert_eq!(snapshot.counter("jobs_total"), Ok(1_000_000));
    assert_started(&snapshot, &["own"]);
}

#[test]
fn a_standalone_series_that_is_included_late_has_a_start_time_only_if_it_is_zero() {
    let (engine, clock) = start();
    let types = [Type::Counter, Type::Histogram(vec![1.0]), Type::Counter];
    let [jobs, sizes, fresh] = types.map(|kind| Metric::new_series(kind, (), &[""; 0]));
    Handle::from(jobs.clone()).add(1_000_000);
    HistogramHandle::from(sizes.clone()).observe(0.0);
    next_snapshot(&engine, &clock);
    let include = |(name, series): (&str, &Arc<Series>)| {
        let (name, help) = (name.to_owned(), "Help.".to_owned());
        let description = Description { name, help, constant_labels: vec![], label_names: vec![] };
        Inclusion::new(engine.registry(), Metric::One(series.clone()), description)
    };
    // The series keep their state when they are included again, at once or after they have ended.
    for snapshots_without in [0, 2, 0] {
        let inclusions =
            [("jobs_total", &jobs), ("size", &sizes), ("fresh_total", &fresh)].map(include);
        Handle::from(fresh.clone()).add(1);
        assert_started(&next_snapshot(&engine, &clock), &["fresh", "own"]);
        drop(inclusions);
        (0..snapshots_without).for_each(|_| drop(next_snapshot(&engine, &clock)));
    }
}

#[test]
fn a_sum_has_a_start_time_only_if_all_of_its_parts_have_one() {
    let (engine, clock) = start();
    let own = engine.registry().scope([("node", "own")]).unwrap();
    own.metric("jobs_total", "Jobs.").float_counter().unwrap().add(1.0);
    let mut sum_over = SumOver::new();
    sum_over.add("node", "*");
    let mut sums = LabelSums::new(&engine.handle(), &sum_over);
    let mut next_sums = || sums.combine(&next_snapshot(&engine, &clock));
    assert_started(&next_sums(), &["jobs", "own"]);

    let peer = engine.registry().scope([("node", "peer")]).unwrap();
    let mut table = Table::new(&peer, Origin::Scraped);
    table.update(|update| {
        let definition = update.definition_of("jobs_total").unwrap();
        let describe = || ((*definition).clone(), Vec::new());
        let key = SeriesKey::new("jobs_total", &[]);
        update.set(key, Kind::FloatCounter, ExternalValue::Number(1e6), describe);
    });
    let mut check = || {
        for summed in [next_sums(), next_sums()] {
            assert_eq!(
                summed.float_counter("jobs_total"),
                Ok(1.0),
                "an earlier total is not added"
            );
            assert_started(&summed, &["own"]);
        }
    };
    check();
    own.unregister();
    check();
    drop(table);
    check();
}

/// Scrapes an engine that exports the worst group, after each of eight steps in which the worst
/// group changes once. Returns the series of `jobs` that have had a `_created` line.
fn started_with_worst(step: impl Fn(&Engine, u64)) -> BTreeSet<String> {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let builder = Engine::builder().registry(&Registry::new()).manual(&clock);
    let engine = builder.export_worst(Worst::new("group", 1).by("lag")).start().unwrap();
    let responder = tachometer::Listener::builder().created(true).responder(&engine).unwrap();
    let (mut started, mut text) = (BTreeSet::new(), String::new());
    for number in 1..=8 {
        clock.advance(Duration::from_secs(15));
        step(&engine, number);
        let accept = [("Accept", &b"application/openmetrics-text"[..])];
        text =
            String::from_utf8(responder.respond("GET", "/metrics", accept).body().into()).unwrap();
        let lines = text.lines().filter_map(|line| line.strip_prefix("jobs_created"));
        started.extend(lines.map(|line| line.rsplit_once(' ').unwrap().0.to_owned()));
    }
    assert!(text.contains("remainder=\"until "), "a group must have left: {text}");
    started
}

/// The lag of the groups `a` and `b` in a step of [`started_with_worst`].
fn lags(step: u64) -> [(&'static str, f64); 2] {
    [("a", 1.0), ("b", if step > 3 { 2.0 } else { 0.0 })]
}

#[test]
fn the_final_values_of_former_groups_have_no_start_time() {
    let started = started_with_worst(|engine, step| {
        for (group, lag) in lags(step) {
            let scope = engine.registry().scope([("group", group)]).unwrap();
            scope.counter("jobs_total", "Jobs.").unwrap().inc();
            scope.gauge("lag", "Lag.").unwrap().set(lag);
        }
    });
    let expected = [r#"{group="(other)",remainder="true"}"#, r#"{group="a"}"#, r#"{group="b"}"#];
    assert_eq!(Vec::from_iter(started), expected);
}

#[test]
fn the_remainder_of_polled_groups_has_no_start_time() {
    let table = std::cell::RefCell::new(None);
    let started = started_with_worst(|engine, step| {
        let mut table = table.borrow_mut();
        let table = table.get_or_insert_with(|| Table::new(engine.registry(), Origin::Scraped));
        table.update(|update| {
            for (group, lag) in lags(step) {
                let labels = [("group".to_owned(), group.to_owned())];
                let jobs = ("jobs_total", Kind::FloatCounter, 1e6 + step as f64);
                for (name, kind, value) in [jobs, ("lag", Kind::Gauge, lag)] {
                    let definition = Definition {
                        name: name.to_owned(),
                        help: String::new(),
                        kind,
                        unit: Unit::None,
                        precision: Precision::Two,
                        buckets: Buckets::Auto,
                    };
                    let describe = || (definition.clone(), labels.to_vec());
                    let key = SeriesKey::new(name, &labels);
                    update.set(key, kind, ExternalValue::Number(value), describe);
                }
            }
        });
    });
    // The series of a selected group counts from its selection.
    assert_eq!(Vec::from_iter(started), [r#"{group="a"}"#, r#"{group="b"}"#]);
}
