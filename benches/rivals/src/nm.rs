//! Benchmarks the `nm` crate. Its metrics are called *events*. Each event belongs to one thread,
//! and a report combines the events of all threads. See [`Rival`] for the workloads.
//!
//! A pull event can be read at any time. A push event is cheaper, but invisible until the thread
//! publishes it explicitly. Both keep a count and a sum, so they do more than a plain counter. An
//! event is normally a `thread_local!`, but here each thread's timed loop owns its events, which
//! saves that lookup.
//!
//! The crate has no labels, and prints a report for terminals instead of Prometheus text.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use nm::{Event, Magnitude, MetricsPusher, Report};

use crate::workloads::input::{BOUNDS_NS, BUCKETS};
use crate::workloads::{Recording, Rival};

/// Measures pull events.
pub struct Pull;

/// Measures push events, which are published only after the timed calls.
pub struct Push;

/// [`BOUNDS_NS`], converted to the crate's integer type.
static BOUNDS: [Magnitude; BUCKETS] = {
    let mut bounds = [0; BUCKETS];
    let mut bucket = 0;
    while bucket < BUCKETS {
        bounds[bucket] = BOUNDS_NS[bucket] as Magnitude;
        bucket += 1;
    }
    bounds
};

/// Returns a unique name, because the crate's registry is global and never removes an event.
fn fresh_name() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("recording_{:06}", NEXT.fetch_add(1, Relaxed))
}

/// Returns the total count of all events whose name starts with `name`.
fn total_count(name: &str) -> u64 {
    let report = Report::collect();
    report.events().filter(|event| event.name().starts_with(name)).map(|event| event.count()).sum()
}

impl Rival for Pull {
    fn name(&self) -> &'static str {
        "nm, pull"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        Some(Recording::new(
            fresh_name(),
            move |name, lap| {
                let event = |i| Event::builder().name(format!("{name}_{i}")).build();
                let events: Vec<Event> = (0..count).map(event).collect();
                lap.time_in_turn(&events, Event::observe_once);
            },
            |name| total_count(name),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            fresh_name(),
            |name, lap| {
                let event = Event::builder().name(name.clone()).histogram(&BOUNDS).build();
                lap.time_latencies(&event, |event, ns| event.observe(ns as Magnitude));
            },
            |name| total_count(name),
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }
}

impl Rival for Push {
    fn name(&self) -> &'static str {
        "nm, push (unpublished)"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        Some(Recording::new(
            fresh_name(),
            move |name, lap| {
                let pusher = MetricsPusher::new();
                let event =
                    |i| Event::builder().name(format!("{name}_{i}")).pusher(&pusher).build();
                let events: Vec<Event<nm::Push>> = (0..count).map(event).collect();
                lap.time_in_turn(&events, Event::observe_once);
                pusher.push();
            },
            |name| total_count(name),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            fresh_name(),
            |name, lap| {
                let pusher = MetricsPusher::new();
                let event =
                    Event::builder().name(name.clone()).histogram(&BOUNDS).pusher(&pusher).build();
                lap.time_latencies(&event, |event, ns| event.observe(ns as Magnitude));
                pusher.push();
            },
            |name| total_count(name),
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }
}
