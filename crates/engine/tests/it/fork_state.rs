//! A forked child inherits no held lock and no recorded state from the parts of the engine that
//! live on the heap.
#![cfg(unix)]

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Barrier, mpsc};
use std::time::{Duration, Instant};
use tachometer::{
    EnumFamily, Histogram, Operations, Registry, StageTimer, Stages, Stamp, SummarySettings, Unit,
    labels,
};
use tachometer_engine::runtime::spawn_thread;
use tachometer_engine::standalone::{HistogramHandle, Metric, SeriesMap, Type};
use test_support::causality::SetOnDrop;
use test_support::forked::{ChildExit, run_forked};
use test_support::process::isolated_stderr;
use test_support::{manual_engine, run_isolated};

#[test]
fn forking_is_safe_while_standalone_series_are_added_and_removed() {
    run_isolated(|| {
        let (map, stop) = (SeriesMap::new(Type::Counter, ()), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let _stop = SetOnDrop(&stop);
            for peer in ["a", "b"] {
                let (map, stop) = (&map, &stop);
                scope.spawn(move || {
                    while !stop.load(Ordering::Relaxed) {
                        map.get_or_create(&[peer]);
                        map.remove(&[peer]);
                    }
                });
            }
            for _ in 0..20 {
                std::thread::sleep(Duration::from_millis(2));
                assert_eq!(run_forked(|| drop(map.get_or_create(&["child"]))), ChildExit::Returned);
            }
        });
    });
}

#[test]
fn fork_waits_for_a_background_thread_that_ends() {
    static HAS_ENDED: AtomicBool = AtomicBool::new(false);
    /// The result of a detached thread, which drops it as it ends.
    struct Slow(mpsc::Sender<()>);
    impl Drop for Slow {
        fn drop(&mut self) {
            self.0.send(()).unwrap();
            std::thread::sleep(Duration::from_millis(20));
            HAS_ENDED.store(true, Ordering::Relaxed);
        }
    }

    run_isolated(|| {
        let ((ending, is_ending), (detached, is_detached)) = (mpsc::channel(), mpsc::channel());
        drop(spawn_thread("slow", move || is_detached.recv().map(|()| Slow(ending))).unwrap());
        detached.send(()).unwrap();
        is_ending.recv().unwrap();
        let forking = Instant::now();
        // On a stalled machine, the wait may reach its limit.
        let has_waited = || HAS_ENDED.load(Ordering::Relaxed) || forking.elapsed().as_secs() >= 1;
        assert_eq!(run_forked(|| assert!(has_waited())), ChildExit::Returned);
    });
}

#[test]
fn a_fork_that_stops_waiting_for_a_background_thread_is_logged_once() {
    /// The result of a detached thread, which keeps it from ending between two meetings.
    struct Stuck(&'static Barrier);
    impl Drop for Stuck {
        fn drop(&mut self) {
            self.0.wait();
            self.0.wait();
        }
    }

    let logged = isolated_stderr(|| {
        static MEETING: Barrier = Barrier::new(2);
        let engine = manual_engine(&Registry::new());
        let (detached, is_detached) = mpsc::channel();
        drop(spawn_thread("stuck", move || is_detached.recv().map(|()| Stuck(&MEETING))).unwrap());
        detached.send(()).unwrap();
        MEETING.wait();
        assert_eq!(run_forked(|| ()), ChildExit::Returned);
        MEETING.wait();
        engine.refresh();
        engine.refresh();
    });
    if let Some(logged) = logged {
        assert_eq!(logged.matches("fork() stopped waiting").count(), 1, "{logged}");
    }
}

#[test]
#[ignore = "slow"]
fn a_child_can_start_threads_while_background_threads_start_and_end() {
    run_isolated(|| {
        let run_thread = || spawn_thread("short", || ()).unwrap().join().unwrap();
        let (stop, started) = (AtomicBool::new(false), Barrier::new(9));
        std::thread::scope(|scope| {
            let _stop = SetOnDrop(&stop);
            for _ in 0..8 {
                scope.spawn(|| {
                    run_thread();
                    started.wait();
                    while !stop.load(Ordering::Relaxed) {
                        run_thread();
                    }
                });
            }
            started.wait();
            for _ in 0..300 {
                assert_eq!(run_forked(run_thread), ChildExit::Returned);
            }
        });
    });
}

#[test]
fn a_child_has_no_operations_of_its_parent_in_progress() {
    run_isolated(|| {
        let calls = Operations::with_capacity(1);
        let mut inherited = Some([calls.start(), calls.start()]);
        let end = run_forked(|| {
            assert_eq!((calls.count(), calls.oldest_age()), (0, Duration::ZERO));
            let _own = calls.start();
            drop(inherited.take());
            assert_eq!(calls.count(), 1);
        });
        assert_eq!((end, calls.count()), (ChildExit::Returned, 2));
    });
}

#[test]
fn a_child_starts_summaries_peak_gauges_and_slowest_operations_from_zero() {
    labels! { enum Stage("stage") { Only = "only" } }
    run_isolated(|| {
        let registry = Registry::new();
        let summary = registry.summary("size", "Sizes.", SummarySettings::new()).unwrap();
        let queue = registry.metric("queue", "Jobs.").peak_gauge().unwrap();
        let metric = |name| registry.metric(name, "Writes.").unit(Unit::Nanoseconds);
        let stages: EnumFamily<Histogram, Stage> = metric("stage_seconds").enum_family().unwrap();
        let writes =
            Stages::with_timing(&metric("write_seconds").timing().unwrap(), &stages).unwrap();
        let record = || {
            summary.record(900.0);
            queue.add(900.0);
            let mut timer = StageTimer::start_at(Stamp::from_bits(1));
            timer.end_stage_at(Stage::Only, Stamp::from_bits(1_000_000));
            writes.finish(timer, 1);
        };
        let engine = manual_engine(&registry);
        record();
        engine.refresh();
        record();
        let end = run_forked(|| {
            summary.record(2.0);
            queue.add(3.0);
            let now = manual_engine(&registry).refresh();
            assert_eq!((now.counter("size_count"), now.gauge("size_sum")), (Ok(1), Ok(2.0)));
            assert_eq!(now.gauge_with("size", &[("quantile", "0.999")]), Ok(2.0));
            assert_eq!((now.gauge("queue"), now.gauge("queue_max")), (Ok(3.0), Ok(3.0)));
            assert!(now.slowest().is_empty());
        });
        assert_eq!((end, engine.refresh().counter("size_count")), (ChildExit::Returned, Ok(2)));
    });
}

#[test]
fn a_child_counts_a_series_without_slots_from_zero() {
    run_isolated(|| {
        // A histogram with this many buckets gets no slots.
        let bounds = (0..70_000).map(f64::from).collect();
        let sizes =
            HistogramHandle::from(Metric::new_series(Type::Histogram(bounds), (), &[""; 0]));
        sizes.observe(1.0);
        let end = run_forked(|| {
            sizes.observe(2.0);
            assert_eq!((sizes.count(), sizes.histogram().sum), (1, 2.0));
        });
        assert_eq!(end, ChildExit::Returned);
    });
}
