//! The latest exemplars of a histogram.

use crate::bank::exemplars::{Traced, magnitude};
use std::sync::Arc;
use std::time::Duration;

/// A value that a histogram recorded, and the trace that it came from.
///
/// A snapshot has the latest exemplar for each factor of two of a histogram's values. If several threads recorded one since the
/// previous snapshot, it has the one with the largest value. See `Histogram::record_with_exemplar` and `SeriesView::exemplars`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exemplar {
    /// The exact value, in the recorded unit.
    pub value: u64,
    /// The trace, as in a W3C `traceparent`.
    pub trace_id: [u8; 16],
    /// The span.
    pub span_id: [u8; 8],
    /// The Unix time of the first snapshot that had it. Recording does not read the clock, so this can be up to one interval
    /// later than the observation.
    pub unix_time: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Exemplars {
    /// Not published yet: one for each factor of two, ascending.
    found: Vec<Traced>,
    latest: Option<Arc<[Exemplar]>>,
}

impl Exemplars {
    /// Adds an exemplar. Of several with the same magnitude the largest is kept, so the order of the shards does not matter.
    pub(super) fn find(&mut self, traced: Traced) {
        match self
            .found
            .binary_search_by_key(&magnitude(traced.value), |found| magnitude(found.value))
        {
            Ok(at) => self.found[at] = self.found[at].max(traced),
            Err(at) => self.found.insert(at, traced),
        }
    }

    /// Returns the latest exemplar of each power-of-two range, in ascending order. Exemplars found
    /// since the last call get the timestamp `now`. Without new exemplars, the previous list is
    /// returned.
    pub(super) fn latest(&mut self, now: Duration) -> Option<Arc<[Exemplar]>> {
        if !self.found.is_empty() {
            let before = self.latest.as_deref().unwrap_or_default();
            let is_found = |old: &&Exemplar| {
                self.found.iter().any(|new| magnitude(new.value) == magnitude(old.value))
            };
            let kept = before.iter().filter(|old| !is_found(old)).copied();
            let mut all: Vec<Exemplar> =
                kept.chain(self.found.iter().map(|found| found.at(now))).collect();
            all.sort_unstable_by_key(|exemplar| exemplar.value);
            self.latest = Some(all.into());
            self.found.clear();
        }
        self.latest.clone()
    }
}

impl Traced {
    fn at(self, unix_time: Duration) -> Exemplar {
        let trace = u128::from(self.trace[0]) << 64 | u128::from(self.trace[1]);
        Exemplar {
            value: self.value,
            trace_id: trace.to_be_bytes(),
            span_id: self.span.to_be_bytes(),
            unix_time,
        }
    }
}
