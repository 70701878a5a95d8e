//! What the adapters make of label sets beyond a metric's limit, also once there is room again.

use metrics::{gauge, with_local_recorder};
use opentelemetry::KeyValue;
use opentelemetry::metrics::MeterProvider as _;
use tachometer::Registry;
use tachometer::facade::tracing::MetricsLayer;
use tachometer::facade::{metrics::Recorder, opentelemetry::MeterProvider};
use tachometer_engine::limits::MAX_OVERFLOW_SERIES;
use test_support::text_format::{parse, value};
use test_support::{manual_engine, render_text};
use tracing_subscriber::layer::SubscriberExt as _;

#[test]
fn a_gauge_that_is_admitted_late_has_its_earlier_changes() {
    let registry = Registry::new();
    let (engine, recorder) = (manual_engine(&registry), Recorder::new(&registry).unwrap().limit(1));
    let open = |peer| with_local_recorder(&recorder, || gauge!("open", "peer" => peer));
    let exported = |peer| engine.refresh().gauge_with("open", &[("peer", peer)]).ok();
    open("a").increment(1);
    let held = open("b");
    held.increment(1);
    open("b").increment(2);
    open("c").set(10);
    assert_eq!(["a", "b", "c"].map(exported), [Some(1.0), None, None]);

    assert!(registry.unregister_series("open", &[("peer", "a")]));
    open("b").decrement(2);
    assert_eq!(exported("b"), Some(1.0));
    held.decrement(1);
    assert_eq!(exported("b"), Some(0.0));

    assert!(registry.unregister_series("open", &[("peer", "b")]));
    open("c").decrement(1);
    assert_eq!(exported("c"), Some(9.0));
}

#[test]
fn a_gauge_whose_earlier_changes_are_forgotten_has_no_number_until_it_is_set() {
    let registry = Registry::new();
    let (engine, recorder) = (manual_engine(&registry), Recorder::new(&registry).unwrap().limit(1));
    let open = |id: u32| with_local_recorder(&recorder, || gauge!("open", "id" => id.to_string()));
    (0..=20_000).for_each(|id| open(id).increment(1));
    assert!(registry.unregister_series("open", &[("id", "0")]));
    let exported = || engine.refresh().gauge_with("open", &[("id", "20000")]).unwrap();
    open(20_000).decrement(1);
    assert!(exported().is_nan());
    open(20_000).set(3);
    assert_eq!(exported(), 3.0);
}

#[test]
fn an_up_down_counter_leaves_the_overflow_series_only_at_zero() {
    for way in 0..3 {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let meter = MeterProvider::new(&registry).unwrap().limit(1).meter("test");
        let add = |peer: &'static str, n: i64| {
            let peer = [KeyValue::new("peer", peer)];
            match way {
                0 => meter.i64_up_down_counter("open").build().add(n, &peer),
                1 => meter.i64_up_down_counter("open").build().bind(&peer).add(n),
                _ => meter.f64_up_down_counter("open").build().add(n as f64, &peer),
            }
        };
        let check = |expected: [Option<&str>; 2]| {
            let samples = parse(&render_text(&engine));
            let labels = [("peer", "b"), ("overflow", "true")];
            assert_eq!(labels.map(|label| value(&samples, "open", &[label])), expected, "{way}");
        };
        add("a", 1);
        add("b", 2);
        assert!(registry.unregister_series("open", &[("peer", "a")]));
        add("b", -1);
        check([None, Some("1")]);
        add("b", -1);
        add("b", 5);
        check([Some("5"), Some("0")]);
    }
}

#[test]
fn overflow_series_keep_boolean_attributes() {
    let registry = Registry::new();
    let meter = MeterProvider::new(&registry).unwrap().limit(2).meter("test");
    let (calls, flags) = (meter.u64_counter("calls").build(), meter.u64_counter("flags").build());
    for user in 0..10 {
        calls.add(1, &[KeyValue::new("user", user), KeyValue::new("call.failed", user >= 7)]);
    }
    for flag in 0..MAX_OVERFLOW_SERIES + 10 {
        flags.add(1, &[KeyValue::new(format!("flag_{flag}"), true)]);
    }
    let now = manual_engine(&registry).refresh();
    let count =
        |failed| now.counter_with("calls", &[("call_failed", failed), ("overflow", "true")]);
    assert_eq!(["false", "true"].map(count), [Ok(5), Ok(3)]);
    assert_eq!(now.select("flags", &[]).count(), 2 + MAX_OVERFLOW_SERIES + 1);
    assert_eq!(now.counter("flags"), Ok(MAX_OVERFLOW_SERIES as u64 + 10));
}

#[test]
fn overflow_series_keep_the_level_of_events() {
    let registry = Registry::new();
    let layer = MetricsLayer::builder().targets(true).limit(1).build(&registry).unwrap();
    tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), || {
        tracing::info!(target: "a", "");
        tracing::info!(target: "b", "");
        tracing::error!(target: "c", "");
    });
    let now = manual_engine(&registry).refresh();
    let count = |level| now.counter_with("tracing_events_total", &[("level", level)]);
    assert_eq!(["info", "error"].map(count), [Ok(2), Ok(1)]);
}
