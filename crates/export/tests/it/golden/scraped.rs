//! Scenarios for the series that come from a source or from another library's registry.

use super::Outcome::{self, SendFails, Sent, Skipped};
use super::Timeline;
use std::sync::{Arc, Mutex};
use tachometer::source::{self, PageFormat, PollSettings, Samples, SourceError, Sources};
use tachometer::{Buckets, Encoder, JsonEncoder, Registry, Unit};

/// The source's state at one poll.
#[derive(Clone, Copy)]
enum Poll {
    /// The source has counted this many events.
    Count(u64),
    /// The source responds without any series.
    Empty,
    Fails,
}

/// For each poll: the source's state, whether the next snapshot is delivered, and a description.
const POLLS: [(Poll, Outcome, &str); 15] = [
    (Poll::Count(4), Sent, "4 events"),
    (Poll::Count(5), Sent, "5 events"),
    (Poll::Fails, Sent, "the poll fails"),
    (Poll::Count(7), Sent, "7 events"),
    (Poll::Count(2), Sent, "reset, 2 events"),
    (Poll::Count(3), SendFails, "3 events"),
    (Poll::Count(6), Skipped, "6 events"),
    (Poll::Count(1), Sent, "reset, 1 event"),
    (Poll::Fails, Skipped, "the poll fails"),
    (Poll::Count(8), Sent, "8 events"),
    (Poll::Fails, SendFails, "the poll fails"),
    (Poll::Fails, Sent, "the poll fails"),
    (Poll::Count(2), Sent, "reset during the failure, 2 events"),
    (Poll::Empty, Sent, "the series are no longer listed"),
    (Poll::Count(3), Sent, "the series are listed again, 3 events"),
];

/// Returns a scrape response in the text format, or `None` if the poll fails. Half of the events
/// (rounded down) wait 0.25 s, and the rest wait 0.75 s.
fn text_response(poll: Poll) -> Option<String> {
    let count = match poll {
        Poll::Count(count) => count,
        Poll::Empty => return Some(String::new()),
        Poll::Fails => return None,
    };
    let (short, quarters) = (count / 2, count as f64 / 4.0);
    let sum = short as f64 * 0.25 + (count - short) as f64 * 0.75;
    Some(format!(
        "# TYPE events_total counter\nevents_total {count}\n\
         # TYPE spent_total counter\nspent_total {quarters}\n\
         # TYPE cpu_seconds_total counter\ncpu_seconds_total {quarters}\n\
         # TYPE level gauge\nlevel -{quarters}\n\
         untyped {count}\n\
         # TYPE wait_seconds histogram\nwait_seconds_bucket{{le=\"0.5\"}} {short}\n\
         wait_seconds_bucket{{le=\"+Inf\"}} {count}\n\
         wait_seconds_sum {sum}\nwait_seconds_count {count}\n\
         # TYPE pause_seconds summary\npause_seconds{{quantile=\"0.9\"}} 0.75\n\
         pause_seconds_sum {sum}\npause_seconds_count {count}\n"
    ))
}

/// The JSON snapshot of another engine that has only integer series.
fn json_response(poll: Poll) -> Option<Vec<u8>> {
    let registry = Registry::new();
    match poll {
        Poll::Count(count) => {
            registry.counter("events_total", "Events.").unwrap().add(count);
            registry.up_down_counter("in_flight", "In flight.").unwrap().add(3 - count as i64);
            let latency = registry.metric("latency_seconds", "Latency.").unit(Unit::Nanoseconds);
            let latency = latency.buckets(Buckets::Fixed(&[0.0045])).histogram().unwrap();
            latency.record_n(2_000_000, count / 2);
            latency.record_n(6_000_000, count - count / 2);
        }
        Poll::Empty => {}
        Poll::Fails => return None,
    }
    Some(JsonEncoder::new().to_vec(&test_support::manual_engine(&registry).refresh()))
}

/// Takes a snapshot after each of [`POLLS`]. `render` returns the response of the source.
fn run_polls(timeline: &mut Timeline, format: PageFormat, render: fn(Poll) -> Option<Vec<u8>>) {
    let mut responses = POLLS.map(|(poll, ..)| render(poll)).into_iter();
    let source = source::from_fn("peer", move |_| match responses.next().flatten() {
        Some(body) => Samples::parse(format, &body),
        None => Err(SourceError::failed("the peer is down")),
    });
    let sources = Sources::builder().source(source, PollSettings::new());
    let sources = sources.start(&timeline.engine).unwrap();
    for (_, outcome, description) in POLLS {
        sources.poll_all();
        timeline.step(outcome, description);
    }
    assert!(sources.remove("peer"));
    timeline.step(Sent, "the source is removed");
}

pub(super) fn polled_text(timeline: &mut Timeline) {
    run_polls(timeline, PageFormat::Text, |poll| text_response(poll).map(String::into_bytes));
}

pub(super) fn polled_peer(timeline: &mut Timeline) {
    run_polls(timeline, PageFormat::Json, json_response);
}

/// Runs [`POLLS`] with another library's registry, which is read whenever a snapshot is taken.
pub(super) fn included(timeline: &mut Timeline) {
    let current = Arc::new(Mutex::new(Poll::Empty));
    let shared = current.clone();
    source::include(&timeline.registry, move |body| {
        let text = text_response(*shared.lock().unwrap());
        text.map(|text| body.push_str(&text)).ok_or("the registry cannot be encoded")
    });
    for (poll, outcome, description) in POLLS {
        *current.lock().unwrap() = poll;
        timeline.step(outcome, description);
    }
}
