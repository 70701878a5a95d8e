//! The engine's lifecycle. A registry has one engine at a time, stopping is idempotent, and every
//! update is in the final snapshot or in the next engine's first.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Barrier, mpsc};
use std::time::Duration;
use tachometer::{Engine, Error, Histogram, ManualClock, Registry, Unit};
use test_support::{manual_engine, run_isolated};

#[test]
fn a_registry_has_one_engine_at_a_time() {
    let registry = Registry::new();
    let first = Engine::builder().registry(&registry).start().unwrap();
    let second = Engine::builder().registry(&registry).start();
    let error = second.expect_err("the first engine is running");
    assert_eq!(error, Error::AlreadyRunning);
    assert!(error.to_string().contains("stop it first"), "{error}");
    // A scope is a view of the same registry.
    let scope = registry.scope([("shard", "1")]).unwrap();
    assert_eq!(Engine::builder().registry(&scope).start().unwrap_err(), Error::AlreadyRunning);
    let clock = ManualClock::at(Duration::ZERO);
    let manual_engine = Engine::builder().registry(&registry).manual(&clock).start();
    assert_eq!(manual_engine.unwrap_err(), Error::AlreadyRunning);
    assert!(first.is_running());
    first.stop();
    assert!(!first.is_running());
    drop(Engine::builder().registry(&registry).start().expect("the first one was stopped"));
    drop(Engine::builder().registry(&registry).start().expect("the second one was dropped"));
}

#[test]
fn a_start_that_failed_leaves_the_registry_free() {
    let registry = Registry::new();
    registry.counter("tachometer_shards", "Mine, and of another type.").unwrap();
    let error = Engine::builder().registry(&registry).start().unwrap_err();
    assert!(matches!(error, Error::Conflict { .. }), "{error}");
    let builder = Engine::builder().registry(&registry).own_metrics(false);
    let engine = builder.start().expect("no engine is running");
    assert!(engine.is_running());
}

#[test]
fn settings_out_of_range_are_refused() {
    let start = |builder: tachometer::EngineBuilder| builder.registry(&Registry::new()).start();
    let error = start(Engine::builder().interval(Duration::from_micros(999))).unwrap_err();
    let Error::InvalidSetting { setting, .. } = &error else { panic!("{error}") };
    assert_eq!(*setting, "interval");
    assert!(error.to_string().contains("999µs is below the minimum of 1ms"), "{error}");
    assert!(start(Engine::builder().interval(Duration::ZERO)).is_err());
    assert!(start(Engine::builder().interval(Duration::from_millis(1))).is_ok());
    let error = start(Engine::builder().label("node-name", "a")).unwrap_err();
    assert!(matches!(&error, Error::InvalidName { name, .. } if name == "node-name"), "{error}");
    let error = start(Engine::builder().label("node", "a").label("node", "b")).unwrap_err();
    assert!(matches!(&error, Error::InvalidName { name, .. } if name == "node"), "{error}");
}

#[test]
fn stopping_again_returns_the_same_snapshot() {
    let registry = Registry::new();
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let engine = Engine::builder().registry(&registry).start().unwrap();
    counter.add(3);
    let last = engine.stop();
    counter.add(4);
    assert!(Arc::ptr_eq(&last, &engine.stop()));
    assert!(Arc::ptr_eq(&last, &engine.refresh()), "a stopped engine takes no snapshots");
    assert!(Arc::ptr_eq(&last, &engine.snapshot()));
    assert_eq!(last.counter("count_total").unwrap(), 3);
    let waited = engine.wait_for(Duration::ZERO, |now| now.generation() == last.generation());
    assert!(Arc::ptr_eq(&last, &waited.unwrap()));
}

#[test]
fn concurrent_stops_and_refreshes_agree_on_the_final_snapshot() {
    for _ in 0..20 {
        let registry = Registry::new();
        let counter = registry.counter("count_total", "Counted.").unwrap();
        let builder = Engine::builder().registry(&registry).interval(Duration::from_millis(1));
        let engine = builder.start().unwrap();
        let start = Barrier::new(6);
        counter.add(7);
        std::thread::scope(|scope| {
            let stop = || {
                start.wait();
                engine.stop()
            };
            let refresh = || {
                start.wait();
                for _ in 0..100 {
                    assert_eq!(engine.refresh().counter("count_total").unwrap(), 7);
                }
            };
            let stoppers: Vec<_> = (0..3).map(|_| scope.spawn(stop)).collect();
            for _ in 0..3 {
                drop(scope.spawn(refresh));
            }
            let last: Vec<_> = stoppers.into_iter().map(|s| s.join().unwrap()).collect();
            assert!(
                last.iter().all(|snapshot| Arc::ptr_eq(snapshot, &last[0])),
                "all callers must get the same final snapshot"
            );
            assert!(
                Arc::ptr_eq(&engine.snapshot(), &last[0]),
                "no snapshot may follow the final one"
            );
        });
    }
}

#[test]
fn the_final_snapshot_has_every_update() {
    let registry = Registry::new();
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let up_down = registry.up_down_counter("balance", "Up and down.").unwrap();
    let gauge = registry.gauge("level", "Set.").unwrap();
    let histogram = registry.histogram("values", "Values.").unwrap();
    let builder = Engine::builder().registry(&registry).interval(Duration::from_secs(3_600));
    let engine = builder.start().unwrap();
    let threads: Vec<_> = (0..4)
        .map(|_| {
            let (counter, up_down, histogram) =
                (counter.clone(), up_down.clone(), histogram.clone());
            std::thread::spawn(move || {
                for number in 0..10_000 {
                    counter.inc();
                    up_down.add(if number % 3 == 0 { -1 } else { 1 });
                    histogram.record(number);
                }
            })
        })
        .collect();
    for thread in threads {
        thread.join().unwrap();
    }
    gauge.set(2.5);
    let last = engine.stop();
    assert!(last.is_complete());
    assert_eq!(last.counter("count_total").unwrap(), 40_000);
    // Of the numbers below 10,000, 3,334 are multiples of 3.
    assert_eq!(last.up_down_counter("balance").unwrap(), 4 * (6_666 - 3_334));
    assert_eq!(last.gauge("level").unwrap(), 2.5);
    let values = last.histogram("values").unwrap();
    // The numbers below 10,000 add up to 49,995,000.
    assert_eq!((values.count(), values.sum()), (40_000, 4 * 49_995_000));
    assert_eq!((values.min(), values.max()), (Some(0), Some(9_999)));
}

#[test]
fn recording_continues_when_an_engine_is_dropped() {
    run_isolated(|| {
        let registry = Registry::new();
        let counter = registry.counter("count_total", "Counted.").unwrap();
        let histogram = registry.histogram("values", "Values.").unwrap();
        let (done, recorded) = (AtomicBool::new(false), AtomicU64::new(0));
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..3)
                .map(|_| {
                    scope.spawn(|| {
                        while !done.load(Ordering::Relaxed) {
                            counter.inc();
                            histogram.record(100);
                            recorded.fetch_add(1, Ordering::Release);
                        }
                    })
                })
                .collect();
            let mut previous = 0;
            for _ in 0..30 {
                let builder =
                    Engine::builder().registry(&registry).interval(Duration::from_millis(1));
                let engine = builder.start().unwrap();
                let minimum = recorded.load(Ordering::Acquire);
                let now = engine.refresh().counter("count_total").unwrap();
                assert!(
                    now >= minimum && now >= previous,
                    "{now} after {previous}, of at least {minimum}"
                );
                previous = now;
                drop(engine);
            }
            done.store(true, Ordering::Relaxed);
            for thread in threads {
                thread.join().expect("recording never panics");
            }
        });
        let last = Engine::builder().registry(&registry).start().unwrap().stop();
        assert_eq!(last.counter("count_total").unwrap(), recorded.load(Ordering::Relaxed));
        assert_eq!(last.histogram("values").unwrap().count(), recorded.into_inner());
    });
}

/// The engine does not read the storage of an idle thread. Snapshots must still include that
/// thread's earlier updates while other threads record, and its new updates once it resumes.
#[test]
fn updates_of_idle_threads_are_in_every_snapshot() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let histograms: Vec<Histogram> =
        (0..5).map(|n| registry.histogram(&format!("values_{n}"), "Values.").unwrap()).collect();
    let counter = registry.counter("records_total", "Records.").unwrap();
    // `expected` holds the count and the sum of each histogram.
    let (mut expected, mut value) = ([(0, 0u128); 5], 0);
    let (to_thread, commands) = mpsc::channel::<(usize, u64)>();
    let (done, from_thread) = mpsc::channel();
    std::thread::scope(|scope| {
        let (histograms, counter) = (&histograms, &counter);
        scope.spawn(move || {
            for (index, value) in commands {
                histograms[index].record(value);
                counter.inc();
                done.send(()).unwrap();
            }
        });
        // Take enough snapshots to cover many idle periods of each thread and histogram.
        for generation in 0..2_200 {
            let phase = generation % 90;
            if phase < 2 || phase == 40 {
                for (index, (count, sum)) in expected.iter_mut().enumerate() {
                    value += 977;
                    to_thread.send((index, value)).unwrap();
                    from_thread.recv().unwrap();
                    (*count, *sum) = (*count + 1, *sum + u128::from(value));
                }
            }
            if phase % 7 == 5 {
                histograms[generation % 5].record(1 << 20);
                counter.inc();
                let (count, sum) = expected[generation % 5];
                expected[generation % 5] = (count + 1, sum + (1 << 20));
            }
            let now = engine.refresh();
            for (index, expected) in expected.iter().enumerate() {
                let values = now.histogram(&format!("values_{index}")).unwrap();
                assert_eq!((values.count(), values.sum()), *expected, "{generation}: {index}");
            }
            let records: u64 = expected.iter().map(|(count, _)| count).sum();
            assert_eq!(now.counter("records_total").unwrap(), records);
        }
        drop(to_thread);
    });
}

#[test]
fn the_next_engine_continues_from_the_previous_totals() {
    let registry = Registry::new();
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let histogram = registry.histogram("values", "Values.").unwrap();
    let family = registry
        .metric("by_peer_total", "By peer.")
        .keys(["peer"])
        .family_of::<tachometer::Counter, [String; 1]>();
    let family = family.unwrap();
    let mut expected = 0;
    for round in 1..=4 {
        counter.add(10);
        family.at(["a"]).inc();
        histogram.record(round * 1_000);
        expected += u128::from(round) * 1_000;
        let engine = manual_engine(&registry);
        let now = engine.refresh();
        assert_eq!(now.generation(), 1, "each engine numbers its snapshots from one");
        assert_eq!(now.counter("count_total").unwrap(), 10 * round);
        assert_eq!(now.counter("by_peer_total").unwrap(), round);
        let values = now.histogram("values").unwrap();
        assert_eq!((values.count(), values.sum()), (round, expected));
        assert_eq!((values.min(), values.max()), (Some(1_000), Some(round * 1_000)));
        assert_eq!(values.quantile(1.0), Some(round * 1_000));
        // One more snapshot, without new updates.
        assert_eq!(*engine.refresh().histogram("values").unwrap(), *values);
    }
    let values = manual_engine(&registry).refresh().histogram("values").unwrap();
    assert_eq!((values.min(), values.max()), (Some(1_000), Some(4_000)), "without new updates");
    assert!(values.quantile(0.5).is_some());
}

#[test]
fn sums_beyond_64_bits_stay_exact_across_engines() {
    let registry = Registry::new();
    let histogram = registry.histogram("values", "Values.").unwrap();
    // Use the largest value of a bucket. It is furthest from the bucket's lower bound, so a sum
    // that was derived from the bucket counts alone would be far off.
    let value = (1_u64 << 60) + (1 << 53) - 1;
    let mut count = 0;
    for _ in 0..3 {
        let engine = manual_engine(&registry);
        for _ in 0..40 {
            for _ in 0..500 {
                histogram.record(value);
            }
            count += 500;
            let values = engine.refresh().histogram("values").unwrap();
            assert_eq!(values.sum(), u128::from(value) * count);
        }
    }
}

#[test]
fn registries_are_independent() {
    let (left, right) = (Registry::new(), Registry::new());
    let left_counter = left.counter("count_total", "Counted on the left.").unwrap();
    let right_counter = right.counter("count_total", "Counted on the right.").unwrap();
    let right_values = right.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
    let right_values = right_values.histogram().unwrap();
    let left_engine = Engine::builder().registry(&left).start().unwrap();
    let right_engine = manual_engine(&right);
    left_counter.add(1);
    right_counter.add(2);
    right_values.record(5);
    // Snapshots of one registry must not consume the updates of the other registry.
    for _ in 0..5 {
        assert_eq!(left_engine.refresh().counter("count_total").unwrap(), 1);
    }
    let now = right_engine.refresh();
    assert_eq!(now.counter("count_total").unwrap(), 2);
    assert_eq!(now.len(), 2, "the other engine's self-monitoring metrics are absent");
    let extremes = now.series().find_map(|s| s.generation_extremes());
    assert_eq!(
        extremes,
        Some((5, 5)),
        "the extremes are those since this registry's last snapshot"
    );
    assert!(left_engine.snapshot().histogram("wait_seconds").is_err());
    left_engine.stop();
    right_counter.inc();
    assert_eq!(right_engine.refresh().counter("count_total").unwrap(), 3);
}

#[test]
fn extreme_intervals_do_not_panic_the_engines_thread() {
    static PANICS: AtomicU64 = AtomicU64::new(0);
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        if std::thread::current().name() == Some("tachometer") {
            PANICS.fetch_add(1, Ordering::Relaxed);
        }
        previous_hook(info);
    }));
    let registry = Registry::new();
    let counter = registry.counter("count_total", "Counted.").unwrap();
    for interval in [Duration::MAX, Duration::from_secs(u64::MAX / 4), Duration::from_millis(1)] {
        let engine = Engine::builder().registry(&registry).interval(interval).start().unwrap();
        counter.inc();
        let now = engine.refresh();
        assert_eq!(engine.interval(), interval);
        assert_eq!(engine.stop().counter("count_total"), now.counter("count_total"));
    }
    // `stop` joins the thread, so any panic has been counted.
    assert_eq!(PANICS.load(Ordering::Relaxed), 0, "the engine's thread died");
}

#[test]
fn the_engine_records_self_monitoring_metrics() {
    let registry = Registry::new();
    let builder = Engine::builder().registry(&registry).interval(Duration::from_secs(3_600));
    let engine = builder.start().unwrap();
    for _ in 0..5 {
        drop(engine.refresh());
    }
    let now = engine.refresh();
    // Each snapshot's own statistics appear in the next one.
    assert_eq!(now.counter("tachometer_generations_total").unwrap(), 5);
    assert_eq!(now.histogram("tachometer_cut_wait_seconds").unwrap().count(), 5);
    assert_eq!(now.histogram("tachometer_generation_seconds").unwrap().count(), 5);
    assert_eq!(now.gauge("tachometer_series").unwrap(), now.len() as f64);
    assert_eq!(now.gauge("tachometer_info").unwrap(), 1.0);
    let quiet = Registry::new();
    let quiet = Engine::builder().registry(&quiet).own_metrics(false).start().unwrap();
    assert!(quiet.refresh().is_empty());
}
