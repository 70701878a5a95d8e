//! After a series of an adapter is unregistered, the next update registers it again, from zero.

use metrics::{counter, gauge, histogram, with_local_recorder};
use opentelemetry::KeyValue;
use opentelemetry::metrics::MeterProvider as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tachometer::facade::metrics::{PrometheusCompat, Recorder};
use tachometer::facade::opentelemetry::MeterProvider;
use tachometer::facade::tracing::MetricsLayer;
use tachometer::{Engine, Registry};
use test_support::causality::SetOnDrop;
use test_support::random::Random;
use test_support::{manual_engine, render_text};
use tracing_subscriber::layer::SubscriberExt as _;

/// One way to update a series through an adapter.
struct Way {
    name: &'static str,
    labels: &'static [(&'static str, &'static str)],
    /// Adds one to the series, or to its count of values.
    update: Box<dyn Fn()>,
}

fn way(name: &'static str, update: impl Fn() + 'static) -> Way {
    Way { name, labels: &[("k", "v")], update: Box::new(update) }
}

fn recorder_ways(registry: &Registry) -> Vec<Way> {
    let plain = || Recorder::new(registry).unwrap();
    let expiring = plain().idle_timeout(Duration::from_secs(60));
    let buckets = || plain().prometheus_compat(PrometheusCompat::new().buckets(&[1.0])).unwrap();
    let called = |name, recorder: Recorder, call: fn()| {
        way(name, move || with_local_recorder(&recorder, call))
    };
    let (count, level, size) = with_local_recorder(&plain(), || {
        let count = counter!("held_count", "k" => "v");
        (count, gauge!("held_level", "k" => "v"), histogram!("held_size", "k" => "v"))
    });
    let newer = plain();
    let newer_call = || metrics_0_25::counter!("newer", "k" => "v").increment(1);
    vec![
        called("jobs", plain(), || counter!("jobs", "k" => "v").increment(1)),
        called("expiring", expiring, || counter!("expiring", "k" => "v").increment(1)),
        called("level", plain(), || gauge!("level", "k" => "v").increment(1)),
        called("size", plain(), || histogram!("size", "k" => "v".to_owned()).record(1)),
        called("bucketed", buckets(), || histogram!("bucketed", "k" => "v").record(1)),
        way("newer", move || metrics_0_25::with_local_recorder(&newer, newer_call)),
        way("held_count", move || count.increment(1)),
        way("held_level", move || level.increment(1)),
        way("held_size", move || size.record(1)),
        Way {
            labels: &[("facade", "metrics"), ("reason", "conflict")],
            ..called("tachometer_facade_refused_total", plain(), || {
                let _counter = counter!("bad");
                gauge!("bad").set(1.0)
            })
        },
    ]
}

fn opentelemetry_ways(registry: &Registry) -> Vec<Way> {
    let meter = MeterProvider::new(registry).unwrap().meter("test");
    let compat = MeterProvider::new(registry).unwrap().prometheus_compat(true).meter("test");
    let labels = || [KeyValue::new("k", "v")];
    let (integer, float) =
        (meter.u64_counter("integer").build(), meter.f64_counter("float").build());
    let signed = meter.i64_up_down_counter("signed").build();
    let shared = meter.f64_up_down_counter("shared").build();
    let (spread, exact) =
        (meter.u64_histogram("spread").build(), compat.f64_histogram("exact").build());
    let bound = meter.u64_counter("bound").build().bind(&labels());
    vec![
        way("integer", move || integer.add(1, &labels())),
        way("float", move || float.add(1.0, &labels())),
        way("signed", move || signed.add(1, &labels())),
        way("shared", move || shared.add(1.0, &labels())),
        way("spread", move || spread.record(1, &labels())),
        way("exact", move || exact.record(1.0, &labels())),
        way("bound", move || bound.add(1)),
    ]
}

fn tracing_ways(registry: &Registry) -> Vec<Way> {
    let traced = |name, labels, has_targets, call: fn()| {
        let layer =
            MetricsLayer::builder().targets(has_targets).busy(true).build(registry).unwrap();
        let dispatch = tracing::Dispatch::new(tracing_subscriber::registry().with(layer));
        let update = Box::new(move || tracing::dispatcher::with_default(&dispatch, call));
        Way { name, labels, update }
    };
    let (events, with_target) = ("tracing_events_total", &[("level", "error"), ("target", "db")]);
    vec![
        traced(events, &[("level", "warn")], false, || tracing::warn!("slow")),
        traced(events, with_target, true, || tracing::error!(target: "db", "down")),
        traced("tracing_span_duration_seconds", &[("span", "a")], true, || {
            drop(tracing::info_span!("a"));
        }),
        traced("tracing_span_busy_seconds", &[("span", "b")], true, || {
            drop(tracing::info_span!("b"));
        }),
    ]
}

/// Returns the text of a snapshot that no longer has the final value of any series.
fn settled_text(engine: &Engine) -> String {
    engine.refresh();
    render_text(engine)
}

/// Returns the value of a series, or its count of values.
fn value(text: &str, way: &Way) -> Option<f64> {
    let names = [format!("{}{{", way.name), format!("{}_count{{", way.name)];
    let line = text.lines().find(|line| {
        names.iter().any(|name| line.starts_with(name))
            && way.labels.iter().all(|(name, value)| line.contains(&format!("{name}=\"{value}\"")))
    })?;
    Some(line.rsplit(' ').next().unwrap().parse().unwrap())
}

/// Compares `ways` with a count of the updates since each series was last unregistered.
fn compare_with_model(ways: fn(&Registry) -> Vec<Way>) {
    let registry = Registry::new();
    let scope = registry.scope([("tenant", "a")]).unwrap();
    let (engine, ways) = (manual_engine(&registry), ways(&scope));
    ways.iter().for_each(|way| (way.update)());
    let mut expected = vec![Some(1.0); ways.len()];
    let mut random = Random::new(7);
    for round in 0..40 {
        for _ in 0..2 * ways.len() {
            let index = random.below(ways.len() as u64) as usize;
            let (way, expected) = (&ways[index], &mut expected[index]);
            if random.below(3) == 0 {
                let existed = scope.unregister_series(way.name, way.labels);
                assert_eq!(existed, expected.take().is_some(), "{} in round {round}", way.name);
            } else {
                (way.update)();
                *expected.get_or_insert(0.0) += 1.0;
            }
        }
        let text = settled_text(&engine);
        for (way, expected) in ways.iter().zip(&expected) {
            assert_eq!(value(&text, way), *expected, "{} in round {round}", way.name);
        }
    }

    // A late update, such as the decrement of a guard, does not bring back the series of a scope.
    ways.iter().for_each(|way| (way.update)());
    scope.unregister();
    ways.iter().for_each(|way| (way.update)());
    let text = settled_text(&engine);
    for way in &ways {
        assert_eq!(value(&text, way), None, "{}", way.name);
    }
}

#[test]
fn series_of_metrics_return() {
    compare_with_model(recorder_ways);
}

#[test]
fn series_of_opentelemetry_return() {
    compare_with_model(opentelemetry_ways);
}

#[test]
fn series_of_tracing_return() {
    compare_with_model(tracing_ways);
}

#[test]
fn an_absolute_counter_returns_with_its_total() {
    let registry = Registry::new();
    let (engine, recorder) = (manual_engine(&registry), Recorder::new(&registry).unwrap());
    let held = with_local_recorder(&recorder, || counter!("sent"));
    held.absolute(100);
    for total in [120, 120, 7] {
        assert!(registry.unregister_series("sent", &[]));
        engine.refresh();
        let without = engine.refresh();
        held.absolute(total);
        let now = engine.refresh();
        assert_eq!((now.counter("sent"), now.since(&without).counter("sent")), (Ok(total), Ok(0)));
    }
}

#[test]
fn an_unregistered_series_frees_its_place_under_the_limit_and_its_handle() {
    let registry = Registry::new();
    let (engine, recorder) = (manual_engine(&registry), Recorder::new(&registry).unwrap().limit(2));
    let meter = MeterProvider::new(&registry).unwrap().limit(2).meter("test");
    let received = meter.u64_counter("received").build();
    let mut held = Vec::new();
    for peer in (0..10).map(|peer| format!("peer-{peer}")) {
        with_local_recorder(&recorder, || {
            counter!("sent", "peer" => peer.clone()).absolute(5);
            held.push(gauge!("lag", "peer" => peer.clone()));
        });
        received.add(1, &[KeyValue::new("peer", peer.clone())]);
        for name in ["sent", "lag", "received"] {
            assert!(registry.unregister_series(name, &[("peer", &peer)]), "{name} {peer}");
        }
    }
    let remembers_peers = || {
        (0..3).for_each(|_| drop(engine.refresh()));
        format!("{recorder:?}").contains("peer-")
    };
    assert!(remembers_peers());
    drop(held);
    assert!(!remembers_peers());
}

#[test]
fn series_return_while_other_threads_update_them() {
    let registry = Registry::new();
    let (engine, recorder) = (manual_engine(&registry), Recorder::new(&registry).unwrap());
    let meter = MeterProvider::new(&registry).unwrap().meter("test");
    let received = meter.u64_counter("received").build();
    let update = |n: u64| {
        with_local_recorder(&recorder, || {
            counter!("sent").increment(n);
            gauge!("level").increment(n as f64);
        });
        received.add(n, &[]);
    };
    let (updates, done) = (AtomicU64::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _done = SetOnDrop(&done);
        for _ in 0..2 {
            scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    update(0);
                    if updates.fetch_add(1, Ordering::Relaxed) % 16 == 0 {
                        std::thread::yield_now();
                    }
                }
            });
        }
        for round in 1..=100 {
            for name in ["sent", "level", "received"] {
                registry.unregister_series(name, &[]);
            }
            update(round);
            // A cut that gives up on a thread postpones the removal.
            test_support::loopback::wait_until("only the new series are left", || {
                let now = engine.refresh();
                (now.counter("sent"), now.counter("received"), now.gauge("level"))
                    == (Ok(round), Ok(round), Ok(round as f64))
            });
        }
    });
}
