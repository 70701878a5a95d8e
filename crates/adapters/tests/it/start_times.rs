//! A counter that copies an earlier total has no start time, and that total is no increase.

use metrics::{counter, with_local_recorder};
use std::{fs, time::Duration};
use tachometer::facade::{self, metrics::Recorder};
use tachometer::{Encoder as _, Engine, History, OpenMetricsEncoder, Registry, StatsdEncoder};
use test_support::manual_engine;

/// Takes a snapshot, and returns the metrics that have a start time, other than tachometer's own.
fn started(engine: &Engine) -> Vec<String> {
    let text = String::from_utf8(OpenMetricsEncoder::new().created(true).to_vec(&engine.refresh()))
        .unwrap();
    let names = text.lines().filter_map(|line| Some(line.split_once("_created")?.0));
    names.filter(|name| !name.starts_with("tachometer_")).map(str::to_owned).collect()
}

#[test]
fn a_counter_that_begins_with_absolute_has_no_start_time() {
    // The list of series is derived from the last, or built anew.
    for is_late in [true, false] {
        let registry = Registry::new();
        let (engine, recorder) = (manual_engine(&registry), Recorder::new(&registry).unwrap());
        if is_late {
            engine.refresh();
        }
        with_local_recorder(&recorder, || {
            counter!("copied_total").absolute(1_000_000);
            counter!("counted_total").increment(1);
        });
        assert_eq!(started(&engine), ["counted"]);
        let earlier = engine.snapshot();
        with_local_recorder(&recorder, || counter!("copied_total").absolute(1_000_005));
        assert_eq!(started(&engine), ["counted"]);
        let now = engine.snapshot();
        assert_eq!(now.counter("copied_total"), Ok(1_000_005));
        assert_eq!(now.since(&earlier).counter("copied_total"), Ok(5));
    }
}

#[test]
fn collectors_that_are_registered_late_have_no_start_times() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    for is_late in [true, false] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        if is_late {
            engine.refresh();
        }
        facade::tokio::register(&registry, runtime.handle()).unwrap();
        facade::process::register(&registry).unwrap();
        let started = started(&engine);
        let has = |prefix| started.iter().any(|name| name.starts_with(prefix));
        assert_eq!((has("tokio_"), started.is_empty()), (!is_late, is_late), "{started:?}");
        assert!(!has("process_network_"), "{started:?}");
    }
}

#[test]
fn a_counter_that_is_first_set_to_zero_counts_from_there() {
    let registry = Registry::new();
    let (engine, recorder) = (manual_engine(&registry), Recorder::new(&registry).unwrap());
    let earlier = engine.refresh();
    with_local_recorder(&recorder, || [0, 5].map(|total| counter!("copied_total").absolute(total)));
    assert_eq!(engine.refresh().since(&earlier).counter("copied_total"), Ok(5));
}

#[test]
fn the_network_traffic_since_boot_is_no_increase() {
    let name = "process_network_receive_bytes_total";
    let procfs = test_support::folders::scratch().join(format!("boot-{}", std::process::id()));
    fs::create_dir_all(procfs.join("net")).unwrap();
    fs::write(procfs.join("net/netstat"), "IpExt: InOctets OutOctets\nIpExt: 5000 70\n").unwrap();
    let registry = Registry::new();
    facade::process::register_at(&registry, &procfs).unwrap();
    let engine = manual_engine(&registry);
    let history = History::builder().start(&engine).unwrap();
    let [_, now] = [engine.refresh(), engine.refresh()];
    fs::remove_dir_all(&procfs).unwrap();

    assert_eq!(now.counter(name), Ok(5_000));
    assert_eq!(history.window(name, &[], Duration::from_secs(60)).unwrap().increase(), Ok(0));
    assert!(!String::from_utf8(StatsdEncoder::new().to_vec(&now)).unwrap().contains(name));
}

#[test]
fn the_first_reading_of_an_observed_counter_is_its_first_number() {
    use opentelemetry::metrics::MeterProvider as _;
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let values = std::sync::Mutex::new(vec![f64::NAN, 1_000.0, f64::NAN]);
    let meter = facade::opentelemetry::MeterProvider::new(&registry).unwrap().meter("test");
    let counter = meter.f64_observable_counter("work_total");
    counter
        .with_callback(move |to| to.observe(values.lock().unwrap().pop().unwrap_or(1_003.0), &[]))
        .build();
    let mut statsd = StatsdEncoder::new();
    let sent = [(); 4].map(|()| {
        let now = engine.refresh();
        let lines = String::from_utf8(statsd.to_vec(&now)).unwrap();
        statsd.acknowledge(&now);
        lines.lines().filter(|line| line.starts_with("work_total")).collect::<String>()
    });
    assert_eq!(sent, ["", "", "", "work_total:3|c"]);
}
