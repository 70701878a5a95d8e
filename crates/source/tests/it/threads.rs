//! Tests of source sets with threads. A hung source does not delay the others or use a second
//! thread.

use crate::level;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver as Inbox, Sender};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::source::{PollSettings, Polled, Source, SourceError, Sources, from_fn};
use tachometer::{Engine, Registry};
use test_support::loopback::wait_until;

const SHORT_INTERVAL: Duration = Duration::from_millis(10);

fn engine() -> (Registry, Engine) {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).interval(SHORT_INTERVAL).start().unwrap();
    (registry, engine)
}

/// Returns a channel that signals the start of each poll, a sender that releases a poll, and the
/// source. Each poll blocks until it is released.
fn blocking_source(name: &str) -> (Inbox<()>, Sender<()>, impl Source + 'static) {
    let (polled, polls) = mpsc::channel();
    let (release, wait) = mpsc::channel::<()>();
    let source = from_fn(name, move |_| {
        let _ = polled.send(());
        // Dropping the sender releases all future polls.
        let _ = wait.recv();
        Ok(level(1.0))
    });
    (polls, release, source)
}

#[test]
fn hung_source_does_not_block_others_and_is_not_polled_again() {
    let (_registry, engine) = engine();
    let outcomes = Arc::new(Mutex::new(Vec::new()));
    let recorded = outcomes.clone();
    let receiver = move |polled: &Polled<'_>| {
        if polled.source == "hangs" {
            recorded.lock().unwrap().push(polled.outcome.is_ok());
        }
    };
    let (polls, release, hung) = blocking_source("hangs");
    let settings = || PollSettings::new().interval(SHORT_INTERVAL);
    let healthy_polls = Arc::new(AtomicU64::new(0));
    let mut builder = Sources::builder().receiver(receiver);
    builder = builder.source(hung, settings().time_limit(Duration::from_millis(30)));
    for name in ["a", "b", "c"] {
        let count = healthy_polls.clone();
        let source = from_fn(name, move |_| {
            count.fetch_add(1, Ordering::Relaxed);
            Ok(level(2.0))
        });
        builder = builder.source(source, settings());
    }
    let sources = builder.start(&engine).unwrap();
    polls.recv().unwrap();
    let hung_status =
        || sources.status().into_iter().find(|status| status.name == "hangs").unwrap();
    // The poll times out without returning, and the other sources continue.
    wait_until("the failure", || hung_status().error.is_some());
    let goal = healthy_polls.load(Ordering::Relaxed) + 30;
    wait_until("polls of the healthy sources", || healthy_polls.load(Ordering::Relaxed) > goal);
    let status = hung_status();
    let limit = Duration::from_millis(30);
    assert_eq!(status.error, Some(SourceError::TimedOut { limit }));
    assert_eq!((status.up, status.polls, status.failures), (false, 1, 1));
    assert!(polls.try_recv().is_err(), "the hung source was not polled again");
    wait_until("the failure metrics", || {
        let now = engine.snapshot();
        let labels = [("source", "hangs"), ("reason", "timeout")];
        now.counter_with("tachometer_source_failures_total", &labels) == Ok(1)
            && now.gauge_with("tachometer_source_up", &[("source", "a")]) == Ok(1.0)
    });
    assert_eq!(*outcomes.lock().unwrap(), [false], "the timeout is reported once");
    // The late result is discarded. Subsequent polls return immediately.
    drop(release);
    wait_until("the source to recover", || hung_status().up);
    assert!(outcomes.lock().unwrap().iter().filter(|good| !**good).count() >= 1);
    wait_until("its series", || {
        engine.snapshot().gauge_with("level", &[("source", "hangs")]) == Ok(1.0)
    });
}

#[test]
fn hung_source_does_not_block_removal_or_drop() {
    let (_registry, engine) = engine();
    let (polls, release, hung) = blocking_source("hangs");
    let sources = Sources::builder().source(hung, PollSettings::new()).start(&engine).unwrap();
    polls.recv().unwrap();
    assert!(sources.remove("hangs"));
    let (other_polls, _other_release, other) = blocking_source("hangs");
    sources.add(other, PollSettings::new()).unwrap();
    other_polls.recv().unwrap();
    drop(sources);
    drop(release);
    assert!(engine.refresh().gauge("level").is_err(), "the late result is discarded");
}

#[test]
fn sources_are_polled_in_the_background_and_become_stale() {
    let (_registry, engine) = engine();
    // The value that the source reports. 0 makes the poll fail.
    let reading = Arc::new(AtomicU64::new(1));
    let current = reading.clone();
    let source = from_fn("s", move |_| match current.load(Ordering::Relaxed) {
        0 => Err(SourceError::failed("no")),
        value => Ok(level(value as f64)),
    });
    let settings =
        PollSettings::new().interval(SHORT_INTERVAL).stale_after(Duration::from_millis(200));
    let sources = Sources::builder().source(source, settings).start(&engine).unwrap();
    let wait_for_level = |expected: Option<f64>| {
        wait_until("the series", || engine.snapshot().gauge("level").ok() == expected);
    };
    wait_for_level(Some(1.0));
    reading.store(2, Ordering::Relaxed);
    wait_for_level(Some(2.0));
    reading.store(0, Ordering::Relaxed);
    wait_for_level(None);
    assert!(sources.status()[0].stale);
    reading.store(3, Ordering::Relaxed);
    wait_for_level(Some(3.0));
    engine.stop();
}
