//! Tests that one recorder serves `metrics` 0.24 and 0.25, even if a program uses both at once.

use std::time::Duration;
use tachometer::facade::metrics::{Matcher, PrometheusCompat, Recorder};
use tachometer::{ManualClock, Registry};
use test_support::counting::allocations;
use test_support::process::isolated_stderr;
use test_support::{manual_engine, manual_engine_with_clock, render_text, run_isolated};

/// Records with every kind of macro in the crate `$metrics`, which is one version of `metrics`.
macro_rules! record {
    ($metrics:ident) => {{
        $metrics::describe_histogram!("wait_ms", $metrics::Unit::Milliseconds, "Waiting.");
        $metrics::counter!("jobs_total", "queue" => "a", "kind" => String::from("b")).increment(3);
        $metrics::counter!("read_total").absolute(10);
        $metrics::gauge!("open").increment(2.5);
        $metrics::gauge!("open").decrement(0.5);
        $metrics::gauge!("limit").set(7.0);
        $metrics::histogram!("wait_ms").record_many(1.5, 2);
        $metrics::histogram!("size").record(4.0);
        // This name is taken by a counter.
        $metrics::gauge!("read_total").set(1.0);
    }};
}

#[test]
fn both_versions_give_the_same_series() {
    let compat = PrometheusCompat::new().buckets_for(Matcher::Full("size".into()), &[1.0, 5.0]);
    for compat in [None, Some(compat)] {
        let exported_lines = |record: &dyn Fn(&Recorder)| {
            let registry = Registry::new();
            let mut recorder = Recorder::new(&registry).unwrap();
            if let Some(compat) = &compat {
                recorder = recorder.prometheus_compat(compat.clone()).unwrap();
            }
            record(&recorder);
            let scrape_text = render_text(&manual_engine(&registry));
            Vec::from_iter(
                scrape_text.lines().filter(|line| !line.contains("_created")).map(str::to_owned),
            )
        };
        let v24 = |recorder: &Recorder| metrics::with_local_recorder(recorder, || record!(metrics));
        let v25 = |recorder: &Recorder| {
            metrics_0_25::with_local_recorder(recorder, || record!(metrics_0_25))
        };
        assert_eq!(exported_lines(&v25), exported_lines(&v24));
        let twice = exported_lines(&|recorder| [v24; 2].iter().for_each(|record| record(recorder)));
        let mixed = exported_lines(&|recorder| {
            v25(recorder);
            v24(recorder);
        });
        assert_eq!(mixed, twice);
    }
}

#[test]
fn install_serves_both_versions() {
    run_isolated(|| {
        let registry = Registry::new();
        Recorder::new(&registry).unwrap().limit(1).install().unwrap();
        record!(metrics);
        record!(metrics_0_25);
        let now = manual_engine(&registry).refresh();
        assert_eq!(now.counter_with("jobs_total", &[("queue", "a"), ("kind", "b")]), Ok(6));
        assert_eq!((now.counter("read_total"), now.gauge("open")), (Ok(10), Ok(4.0)));
        // Every update happened twice, so `wait_seconds` has four values of 1.5 ms, in nanoseconds.
        assert_eq!(now.histogram("wait_seconds").unwrap().sum(), 6_000_000);
        Recorder::new(&Registry::new()).unwrap().install().unwrap_err();
    });
}

#[test]
fn install_keeps_an_existing_0_25_recorder_and_warns() {
    let log = isolated_stderr(|| {
        metrics_0_25::set_global_recorder(metrics_0_25::NoopRecorder).unwrap();
        let registry = Registry::new();
        Recorder::new(&registry).unwrap().install().unwrap();
        record!(metrics);
        record!(metrics_0_25);
        assert_eq!(manual_engine(&registry).refresh().counter("jobs_total"), Ok(3));
    });
    // `isolated_stderr` runs the closure in a child process, and returns `None` in that child.
    assert!(log.is_none_or(|log| log.contains("0.25 already has another recorder")));
}

#[test]
fn a_series_of_both_versions_expires_and_is_restored() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let recorder = Recorder::new(&registry).unwrap().idle_timeout(Duration::from_secs(60));
    let engine = manual_engine_with_clock(&registry, &clock);
    let v25 = metrics_0_25::with_local_recorder(
        &recorder,
        || metrics_0_25::counter!("n_total", "a" => "b"),
    );
    let v24 = metrics::with_local_recorder(&recorder, || metrics::counter!("n_total", "a" => "b"));
    v25.increment(5);
    for _ in 0..6 {
        engine.refresh();
        clock.advance(Duration::from_secs(60));
    }
    engine.refresh().counter("n_total").unwrap_err();
    v24.increment(1);
    v25.increment(2);
    assert_eq!(engine.refresh().counter_with("n_total", &[("a", "b")]), Ok(3));
}

#[test]
fn shared_label_sets_of_0_25_are_looked_up_without_allocating() {
    use metrics_0_25::{Key, Label, Level, Metadata, Recorder as _};
    let registry = Registry::new();
    let recorder = Recorder::new(&registry).unwrap();
    let base = Key::from_parts("n_total", vec![Label::new("a", "1")]);
    let keys = [(); 3].map(|()| base.with_extra_labels(vec![Label::new("b", "2")]));
    let metadata = Metadata::new("", Level::INFO, None);
    let update = |key| recorder.register_counter(key, &metadata).increment(1);
    update(&keys[0]);
    update(&keys[1]);
    assert_eq!(allocations(|| update(&keys[2])), 0);
    assert_eq!(
        manual_engine(&registry).refresh().counter_with("n_total", &[("a", "1"), ("b", "2")]),
        Ok(3)
    );
}
