//! Tests that timers use an installed `TimerClock`, such as one that reads tokio's paused time.

use http::{Request, Response};
use std::convert::Infallible;
use std::num::NonZeroU32;
use std::thread;
use std::time::Duration;
use tachometer::facade::tower::HttpLayer;
use tachometer::facade::tracing::MetricsLayer;
use tachometer::{Operations, Registry, Sampler, Stamp, TimerClock, Unit};
use test_support::{manual_engine, render_text, run_isolated};
use tokio::time::{Instant, sleep};
use tower::{Layer as _, ServiceExt as _, service_fn};
use tracing_subscriber::layer::SubscriberExt as _;

const DELAY: Duration = Duration::from_secs(5);
const SAMPLE_INTERVAL: NonZeroU32 = NonZeroU32::new(1_000).unwrap();

/// Times one sleep with every kind of timer, and checks the durations. Returns the scrape response.
async fn simulate() -> String {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let histogram = |name| registry.metric(name, "Time.").unit(Unit::Nanoseconds).histogram();
    let [guard, future, sampled] =
        ["guard_seconds", "future_seconds", "sampled_seconds"].map(|name| histogram(name).unwrap());
    // Start this thread's sampling countdown, as an earlier test on the thread might have done.
    // Installing the clock must reset the countdown, so that the next sampled timer is timed.
    sampled.start_sampled(SAMPLE_INTERVAL).discard();

    let start = Instant::now();
    let _clock = TimerClock::install(move || start.elapsed());
    let spans = MetricsLayer::builder().busy(true).build(&registry).unwrap();
    let _subscriber = tracing::subscriber::set_default(tracing_subscriber::registry().with(spans));
    let service = HttpLayer::new(&registry).unwrap().layer(service_fn(|_: Request<()>| async {
        sleep(DELAY).await;
        Ok::<_, Infallible>(Response::new(String::new()))
    }));
    let operations = Operations::register(&registry, "calls", "Calls.", 4).unwrap();

    let _operation = operations.start();
    let span = tracing::info_span!("call").entered();
    let timers = (guard.start(), sampled.start_sampled(SAMPLE_INTERVAL), span);
    future.time_future(service.oneshot(Request::new(()))).await.unwrap();
    drop(timers);

    // Export which events a sampler selects, so that runs differ if the sampler is not repeatable.
    let selected = registry.counter("selected_total", "The sum of the selected events.").unwrap();
    let mut sampler = Sampler::one_in(SAMPLE_INTERVAL);
    selected.add((0..10_000).filter(|_| sampler.draw().is_some()).sum::<u64>());

    let snapshot = engine.refresh();
    assert_eq!(snapshot.gauge("calls_oldest_age_seconds"), Ok(5.0));
    for name in [
        "guard_seconds",
        "future_seconds",
        "sampled_seconds",
        "http_request_duration_seconds",
        "tracing_span_duration_seconds",
        "tracing_span_busy_seconds",
    ] {
        let durations = snapshot.histogram_with(name, &[]).unwrap();
        assert_eq!((durations.count(), durations.sum()), (1, 5_000_000_000), "{name}");
    }
    render_text(&engine)
}

fn run() -> String {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_time().start_paused(true).build().unwrap().block_on(simulate())
}

#[test]
fn timers_measure_paused_time_and_every_run_is_identical() {
    run_isolated(|| {
        let expected = run();
        assert_eq!(run(), expected);
        for thread in [(); 4].map(|()| thread::spawn(run)) {
            assert_eq!(thread.join().unwrap(), expected);
        }
    });
}

#[test]
fn the_most_recently_installed_clock_applies_until_it_is_dropped() {
    run_isolated(|| {
        let install = |nanos| TimerClock::install(move || Duration::from_nanos(nanos));
        let _first = install(0);
        let origin = Stamp::now();
        let (second, third) = (install(2), install(3));
        drop(second);
        assert_eq!(origin.elapsed_ns(), 3);
        drop(third);
        assert_eq!(origin.elapsed_ns(), 0);
    });
}
