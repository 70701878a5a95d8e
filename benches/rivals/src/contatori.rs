//! Benchmarks the `contatori` crate. Each of its counters has 128 padded atomics, and threads are
//! spread over the atomics.
//!
//! `Monotone` is the crate's counter for Prometheus. The crate has no histogram, and its labels are
//! fixed at compile time (`labeled_group!`), so the lookup and scrape workloads do not apply.

use contatori::counters::Observable;
use contatori::counters::monotone::Monotone;

use crate::workloads::{Recording, Rival};

/// The benchmark row for `contatori`.
pub struct Contatori;

impl Rival for Contatori {
    fn name(&self) -> &'static str {
        "contatori"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let counters: Vec<Box<Monotone>> = (0..count).map(|_| Box::default()).collect();
        Some(Recording::new(
            counters,
            |counters, lap| lap.time_in_turn(counters, |counter| counter.add(1)),
            |counters| counters.iter().map(|counter| counter.value().as_u64()).sum(),
        ))
    }
}
