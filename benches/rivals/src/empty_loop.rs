//! The row that records nothing. It shows the overhead that every other row includes.

use crate::workloads::{Recording, Rival, Source, application, shapes};

pub const NAME: &str = "nothing";

/// The harness alone: the call, `black_box` on the handle, and fetching the next latency or labels.
pub struct EmptyLoop;

impl Rival for EmptyLoop {
    fn name(&self) -> &'static str {
        NAME
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        Some(Recording::unchecked(move |lap| lap.time_in_turn(&vec![0_u64; count], |_| {})))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::unchecked(|lap| {
            lap.time_latencies(&(), |(), ns| _ = std::hint::black_box(ns))
        }))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::unchecked(|lap| {
            lap.time_label_pairs(|rpc, peer| _ = std::hint::black_box((rpc, peer)));
        }))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        // A timer's row would show the cost of `Instant`, which is not a lower bound.
        (source == Source::Given).then(|| {
            Recording::unchecked(move |lap| {
                lap.time_labelled_latencies(source, |rpc, peer, ns: u64| {
                    std::hint::black_box((rpc, peer, ns));
                });
            })
        })
    }

    fn gauge(&self) -> Option<Recording> {
        Some(Recording::unchecked(|lap| lap.time_numbered(&(), |(), _| {})))
    }

    fn in_progress(&self) -> Option<Recording> {
        self.gauge()
    }

    fn application(&self) -> Option<application::Register> {
        Some(|_| Box::new(Self))
    }

    fn shapes(&self) -> Option<shapes::Register> {
        Some(|_| Some(Box::new(Self)))
    }
}

impl application::Metrics for EmptyLoop {
    fn step(&mut self, _: usize, _: &[u64]) {}

    fn observations(&self) -> Option<u64> {
        None
    }
}

impl shapes::Metrics for EmptyLoop {
    fn step(&mut self, _: usize, _: [u64; 2]) {}

    fn observations(&self) -> Option<u64> {
        None
    }
}
