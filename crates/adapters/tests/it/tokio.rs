//! The metrics of a tokio runtime, compared with the work that it was given.

use std::time::{Duration, Instant};
use tachometer::{Registry, Snapshot, facade};
use test_support::loopback::wait_for;
use test_support::{manual_engine, render_text, text_format};

#[test]
fn tasks_and_workers_are_counted() {
    let created = Instant::now();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_time()
        .build()
        .unwrap();
    let registry = Registry::new();
    facade::tokio::register(&registry, runtime.handle()).unwrap();
    let engine = manual_engine(&registry);
    assert_eq!(engine.refresh().gauge("tokio_workers").unwrap(), 2.0);
    let tasks: Vec<_> = (0..7).map(|_| runtime.spawn(std::future::pending::<()>())).collect();
    let busy_task = runtime.spawn(async {
        let started_at = Instant::now();
        while started_at.elapsed() < Duration::from_millis(50) {
            std::hint::spin_loop();
        }
    });
    runtime.block_on(busy_task).unwrap();
    // A worker reports its busy time when it next parks.
    let busy_time = |now: &Snapshot| {
        Duration::from_nanos(now.counter("tokio_worker_busy_seconds_total").unwrap())
    };
    let now = wait_for("seven waiting tasks and the busy time", || {
        let now = engine.refresh();
        let tasks =
            ["tokio_alive_tasks", "tokio_global_queue_depth"].map(|name| now.gauge(name).unwrap());
        (tasks == [7.0, 0.0] && busy_time(&now) >= Duration::from_millis(50)).then_some(now)
    });
    let busy = busy_time(&now);
    assert!(busy <= 2 * created.elapsed(), "too much busy time for two workers: {busy:?}");
    assert!(now.counter("tokio_worker_parks_total").unwrap() > 0);
    for task in &tasks {
        task.abort();
    }
    runtime.block_on(async {
        for task in tasks {
            assert!(task.await.unwrap_err().is_cancelled());
        }
    });
    // A join handle can complete before the runtime has counted the end of its task.
    let samples = wait_for("all tasks to end", || {
        let samples = text_format::parse(&render_text(&engine));
        (text_format::value(&samples, "tokio_alive_tasks", &[]) == Some("0")).then_some(samples)
    });
    assert!(text_format::value(&samples, "tokio_worker_parks_total", &[("worker", "1")]).is_some());
    drop(runtime);
    let ended = engine.refresh();
    assert_eq!(ended.gauge("tokio_workers"), Ok(0.0));
    assert!(busy_time(&ended) >= busy && busy_time(&engine.refresh()) == busy_time(&ended));
}

#[test]
#[cfg(target_os = "linux")]
fn runtimes_that_have_ended_keep_no_files_and_no_workers() {
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let open_files = || std::fs::read_dir("/proc/self/fd").unwrap().count();
        let start = || {
            let mut builder = tokio::runtime::Builder::new_multi_thread();
            let runtime = builder.worker_threads(2).enable_io().build().unwrap();
            facade::tokio::register(&registry, runtime.handle()).unwrap();
            runtime
        };
        let first = start();
        let before = open_files();
        drop(first);
        for _ in 0..10 {
            drop(start());
        }
        let _last = start();
        assert_eq!(open_files(), before);
        assert_eq!(engine.refresh().gauge("tokio_workers"), Ok(2.0));
    });
}

#[test]
fn an_idle_runtime_has_no_tasks_until_it_ends() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let gauges = || {
        let now = engine.refresh();
        let names = ["tokio_workers", "tokio_alive_tasks", "tokio_global_queue_depth"];
        names.map(|name| now.gauge(name).unwrap())
    };
    // Nothing drives this runtime, so it never runs the task that looks for its shutdown.
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    facade::tokio::register(&registry, runtime.handle()).unwrap();
    assert_eq!([gauges(), gauges(), gauges()], [[1.0, 0.0, 0.0]; 3]);
    drop(runtime);
    assert_eq!(gauges(), [0.0; 3]);
}

#[test]
fn runtimes_in_one_scope_are_added_up() {
    let registry = Registry::new();
    // Nothing drives these runtimes, so their tasks stay in the queue.
    let _runtimes = [3, 4].map(|tasks| {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        for _ in 0..tasks {
            runtime.spawn(async {});
        }
        for _ in 0..2 {
            facade::tokio::register(&registry, runtime.handle()).unwrap();
        }
        runtime
    });
    let now = manual_engine(&registry).refresh();
    let gauges = ["tokio_workers", "tokio_alive_tasks", "tokio_global_queue_depth"];
    assert_eq!(gauges.map(|name| now.gauge(name).unwrap()), [2.0, 7.0, 7.0]);
}

#[test]
fn a_runtime_counts_only_while_a_scope_that_has_registered_it_remains() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let [old, new] = [3, 4].map(|tasks| {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        for _ in 0..tasks {
            runtime.spawn(std::future::pending::<()>());
        }
        runtime
    });
    let register = |runtime: &tokio::runtime::Runtime| {
        let scope = registry.scope([("replica", "1")]).unwrap();
        facade::tokio::register(&scope, runtime.handle()).unwrap();
        scope
    };
    let read = || {
        let now = engine.refresh();
        let tasks = now.gauge("tokio_alive_tasks").unwrap();
        (tasks, now.counter("tokio_worker_parks_total").unwrap())
    };
    let [first, second, third] = [&old, &new, &new].map(register);
    assert_eq!(read(), (7.0, 0));
    first.unregister();
    second.unregister();
    // The worker parks while it waits for the blocking task.
    while old.metrics().worker_park_count(0) == 0 {
        let sleep = || std::thread::sleep(Duration::from_millis(1));
        old.block_on(old.spawn_blocking(sleep)).unwrap();
    }
    assert_eq!(read(), (4.0, 0));
    let _again = register(&old);
    third.unregister();
    assert_eq!(read(), (3.0, 0));
}
