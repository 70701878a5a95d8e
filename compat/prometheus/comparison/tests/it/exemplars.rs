//! Tests that histograms of the `prometheus` replacement take exemplars from the current trace. The
//! setting belongs to the process, so each test runs in its own.

use crate::manual_engine;
use std::cell::Cell;
use tachometer::facade::{TraceContext, exemplars_from};
use tachometer::{Engine, Listener, Registry, Snapshot};
use test_support::http::client::Client;
use test_support::loopback::{wait, wait_until};
use test_support::prometheus::server::Prometheus;
use test_support::run_isolated;

// Each byte of the current trace ID. Zero means that there is no trace.
thread_local!(static TRACE: Cell<u8> = const { Cell::new(0) });

fn current_trace() -> Option<TraceContext> {
    TraceContext::new([TRACE.get(); 16], [1; 8])
}

/// Returns the trace of each exemplar of a metric.
fn traces(snapshot: &Snapshot, name: &str) -> Vec<u8> {
    let exemplars = snapshot.select(name, &[]).flat_map(|series| series.exemplars());
    exemplars.map(|exemplar| exemplar.trace_id[0]).collect()
}

macro_rules! histograms_and_timers_take_exemplars {
    ($test:ident, $prometheus:ident) => {
        #[test]
        fn $test() {
            run_isolated(|| {
                use $prometheus::*;
                // A histogram may exist and be in use before the setting.
                let early = register_histogram!("early_seconds", "Help.").unwrap();
                early.observe(0.5);
                exemplars_from(current_trace).unwrap();
                let engine = manual_engine(tachometer::Registry::global());
                let by_kind = register_histogram_vec!("late_seconds", "Help.", &["kind"]).unwrap();
                let late = |kind: &str| by_kind.with_label_values(&[kind]);

                for (trace, value) in [(1, 0.25), (2, 3.0), (0, 0.25)] {
                    TRACE.set(trace);
                    early.observe(value);
                    late("a").observe(value);
                }
                let timer = late("b").start_timer();
                TRACE.set(3);
                timer.observe_duration();
                TRACE.set(4);
                late("c").observe_closure_duration(|| ());
                TRACE.set(5);
                drop(late("d").local().start_timer());
                TRACE.set(6);
                late("e").local().observe(0.25);

                let now = engine.refresh();
                assert_eq!(traces(&now, "early_seconds"), [1, 2]);
                assert_eq!(traces(&now, "late_seconds"), [1, 2, 3, 4, 5]);
                assert_eq!((early.get_sample_count(), early.get_sample_sum()), (4, 4.0));
                assert_eq!(now.histogram("late_seconds").unwrap().count(), 7);
                let local = now.histogram_with("late_seconds", &[("kind", "e")]).unwrap();
                assert_eq!(local.max(), Some(250_000_000));
            });
        }
    };
}
histograms_and_timers_take_exemplars!(version_0_13_takes_exemplars, ours13);
histograms_and_timers_take_exemplars!(version_0_14_takes_exemplars, ours14);

#[test]
fn series_in_the_shared_storage_take_exemplars() {
    run_isolated(|| {
        exemplars_from(current_trace).unwrap();
        let engine = manual_engine(Registry::global());
        let by_id = ours14::register_histogram_vec!("wait_seconds", "Help.", &["id"]).unwrap();
        TRACE.set(7);
        // With 13 slots each, these series exceed the slots that are sharded from the start.
        for id in 0..1_500 {
            by_id.with_label_values(&[id.to_string()]).observe(0.25);
        }
        let now = engine.refresh();
        assert_eq!(traces(&now, "wait_seconds"), [7; 1_500]);
        assert_eq!(now.histogram("wait_seconds").unwrap().count(), 1_500);
    });
}

#[test]
fn the_setting_is_refused_once_an_engine_includes_a_histogram() {
    run_isolated(|| {
        let wait = ours14::register_histogram!("wait_seconds", "Help.").unwrap();
        let engine = manual_engine(Registry::global());
        assert!(exemplars_from(current_trace).is_err());
        TRACE.set(1);
        wait.observe(0.25);
        assert!(traces(&engine.refresh(), "wait_seconds").is_empty());
    });
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_scrapes_exemplars_from_the_listener() {
    run_isolated(|| {
        exemplars_from(current_trace).unwrap();
        let engine = Engine::builder().start().unwrap();
        let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
        let old = ours13::register_histogram!("old_seconds", "Help.").unwrap();
        let new = ours14::register_histogram!("new_seconds", "Help.").unwrap();
        // The second server asks for protobuf.
        let servers = [&[][..], &["--enable-feature=native-histograms"]]
            .map(|arguments| Prometheus::with_arguments(Some(listener.local_addr()), arguments));
        for (trace, value, bound) in [(0xA1, 2.0, "2.5"), (0xB2, 0.2, "0.25"), (0xC3, 2.1, "2.5")] {
            TRACE.set(trace);
            old.observe(value);
            new.observe(value);
            let expected = format!(r#"{}"}},"value":"{value}""#, format!("{trace:x}").repeat(16));
            for prometheus in &servers {
                for name in ["old", "new"] {
                    // The time range ends in the year 2100.
                    let query = format!("{name}_seconds_bucket%7Ble=%22{bound}%22%7D");
                    let path =
                        format!("/api/v1/query_exemplars?query={query}&start=0&end=4102444800");
                    wait(|| {
                        let body =
                            Client::connect(prometheus.address()).get_until_close(&path).body;
                        if body.contains(&expected) { Ok(()) } else { Err(body) }
                    });
                }
            }
        }
        for prometheus in &servers {
            let scrapes = || prometheus.query("sum_over_time(up[1h])").unwrap_or(0.0);
            let before = scrapes();
            wait_until("two more scrapes", || scrapes() >= before + 2.0);
            prometheus.assert_rejected_no_exemplar();
        }
    });
}
