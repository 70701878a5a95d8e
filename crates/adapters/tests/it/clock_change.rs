//! Tests the measurements that are running when timers switch from the CPU's counter to the system clock.

use futures_util::FutureExt as _;
use http::{Request, Response};
use std::convert::Infallible;
use std::time::{Duration, Instant};
use tachometer::facade::tower::HttpLayer;
use tachometer::{Engine, Operations, Registry, Stamp, Unit};
use tachometer_engine::runtime::drop_counter;
use test_support::process::isolated_stderr;
use test_support::{manual_engine_with_own_metrics, run_isolated};
use tower::{Layer as _, Service as _, service_fn};

const PAUSE: Duration = Duration::from_millis(30);

fn clocks(engine: &Engine) -> Vec<String> {
    let now = engine.refresh();
    now.select("tachometer_info", &[]).map(|info| info.label("clock").unwrap().to_owned()).collect()
}

#[test]
fn a_timer_an_operation_and_a_request_last_across_the_change() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine_with_own_metrics(&registry);
        let jobs = registry.metric("job_seconds", "Jobs.").unit(Unit::Nanoseconds);
        let jobs = jobs.histogram().unwrap();
        let operations = Operations::register(&registry, "calls", "Calls.", 4).unwrap();
        let respond = async |_: Request<()>| Ok::<_, Infallible>(Response::new(String::new()));
        let mut service = HttpLayer::new(&registry).unwrap().layer(service_fn(respond));

        let outer = Instant::now();
        let (stamp, timer, operation) = (Stamp::now(), jobs.start(), operations.start());
        let request = service.call(Request::new(()));
        let inner = Instant::now();
        std::thread::sleep(PAUSE);
        drop_counter();
        std::thread::sleep(PAUSE);
        let least = inner.elapsed();

        request.now_or_never().unwrap().unwrap();
        let now = engine.refresh();
        let request_ns = now.histogram("http_request_duration_seconds").unwrap().sum();
        let measured = [
            Duration::from_nanos(stamp.elapsed_ns()),
            timer.stop(),
            Duration::from_secs_f64(now.gauge("calls_oldest_age_seconds").unwrap()),
            operation.stop(),
            Duration::from_nanos(request_ns as u64),
        ];
        // The two spans bracket each measured one, however long this thread is preempted.
        let allowed = least.mul_f64(0.98)..outer.elapsed().mul_f64(1.02);
        assert!(measured.iter().all(|time| allowed.contains(time)), "{measured:?}, {allowed:?}");
    });
}

#[test]
fn the_change_is_logged_once_and_shown() {
    let stderr = isolated_stderr(|| {
        let engine = manual_engine_with_own_metrics(&Registry::new());
        // A machine without a usable counter has nothing to change.
        if clocks(&engine) != ["system"] {
            eprintln!("has a counter");
        }
        drop_counter();
        // The first snapshot finds the change, and the second has the old series for the last time.
        for _ in 0..2 {
            engine.refresh();
        }
        assert_eq!(clocks(&engine), ["system"]);
    });
    if let Some(stderr) = stderr {
        let warnings = stderr.matches("timers continue on the system clock").count();
        assert_eq!(warnings, stderr.matches("has a counter").count(), "{stderr}");
    }
}
