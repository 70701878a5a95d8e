//! A counter that copies an earlier total has no start time.

use metrics::{counter, with_local_recorder};
use tachometer::facade::{self, metrics::Recorder};
use tachometer::{Encoder as _, Engine, OpenMetricsEncoder, Registry};
use test_support::manual_engine;

/// Takes a snapshot, and returns the metrics that have a start time, other than tachometer's own.
fn started(engine: &Engine) -> Vec<String> {
    let text = String::from_utf8(OpenMetricsEncoder::new().to_vec(&engine.refresh())).unwrap();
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
