//! The latest exemplars of a histogram.

use crate::buffer::exemplars::{TracedValue, magnitude};
use std::sync::Arc;
use std::time::Duration;

/// A value that a histogram recorded, and the trace that it came from.
///
/// A snapshot has the latest exemplar for each power-of-two range of a histogram's values. If
/// several threads recorded an exemplar in the same range since the previous snapshot, the one with
/// the largest value is kept. When an exemplar is replaced by one in another exported bucket, the
/// older exemplars of its bucket are dropped, as are the smaller ones of the same time. The latest
/// exemplar of a bucket therefore never returns to an earlier one.
/// See `Histogram::record_with_exemplar` and `SeriesView::exemplars`.
///
/// Negative values have no exemplar, nor do float values beyond the range of the HDR buckets. In an
/// export, an exemplar is on the `le` bucket that counts its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exemplar {
    /// The exact value, in the recorded unit.
    pub value: u64,
    /// The trace ID, as in a W3C `traceparent`.
    pub trace_id: [u8; 16],
    /// The span ID.
    pub span_id: [u8; 8],
    /// The Unix time of the first snapshot that contained this exemplar. Recording does not read
    /// the clock, so this can be up to one interval later than the observation.
    pub unix_time: Duration,
}

/// The exemplars of one histogram.
#[derive(Debug, Default)]
pub(super) struct Exemplars {
    /// The exemplars that are not published yet: at most one for each power-of-two range, in
    /// ascending order.
    pending: Vec<TracedValue>,
    /// The list that was published last.
    latest: Option<Arc<[Exemplar]>>,
}

impl Exemplars {
    /// Adds an exemplar. Of several in the same power-of-two range, the largest is kept, so the
    /// result does not depend on the order in which the threads' buffers are read.
    pub(super) fn add(&mut self, traced: TracedValue) {
        let key = magnitude(traced.value);
        match self.pending.binary_search_by_key(&key, |pending| magnitude(pending.value)) {
            Ok(index) => self.pending[index] = self.pending[index].max(traced),
            Err(index) => self.pending.insert(index, traced),
        }
    }

    /// Takes over the exemplars of `other`, with their values converted by `scale`. Its published
    /// exemplars are kept only if this histogram has published none.
    pub(super) fn absorb(&mut self, other: Exemplars, scale: impl Fn(u64) -> u64) {
        for traced in other.pending {
            self.add(TracedValue { value: scale(traced.value), ..traced });
        }
        let scaled = |old: &Exemplar| Exemplar { value: scale(old.value), ..*old };
        if self.latest.is_none() {
            self.latest = other.latest.map(|latest| latest.iter().map(scaled).collect());
        }
    }

    /// Returns the latest exemplar of each power-of-two range, in ascending order. Exemplars added
    /// since the last call get the timestamp `now`. Without new exemplars, the previous list is
    /// returned. `bucket_of` returns the index of a value's exported bucket.
    pub(super) fn latest(
        &mut self,
        now: Duration,
        bucket_of: &dyn Fn(u64) -> usize,
    ) -> Option<Arc<[Exemplar]>> {
        if !self.pending.is_empty() {
            let previous = self.latest.as_deref().unwrap_or_default();
            let successor = |old: &Exemplar| {
                self.pending.iter().find(|new| magnitude(new.value) == magnitude(old.value))
            };
            // Exports show the last exemplar of a bucket in this order.
            let order = |exemplar: &Exemplar| (exemplar.unix_time, exemplar.value);
            // The bucket and order of each exemplar whose successor is in another bucket.
            let vacated = Vec::from_iter(previous.iter().filter_map(|old| {
                let bucket = bucket_of(old.value);
                (bucket_of(successor(old)?.value) != bucket).then_some((bucket, order(old)))
            }));
            let is_outdated = |old: &Exemplar| {
                let mut newer = vacated.iter().filter(|(_, other)| *other > order(old));
                successor(old).is_some() || newer.any(|(bucket, _)| *bucket == bucket_of(old.value))
            };
            let unchanged = previous.iter().filter(|old| !is_outdated(old)).copied();
            let added = self.pending.iter().map(|pending| pending.to_exemplar(now));
            let mut all: Vec<Exemplar> = unchanged.chain(added).collect();
            all.sort_unstable_by_key(|exemplar| exemplar.value);
            self.latest = Some(all.into());
            self.pending.clear();
        }
        self.latest.clone()
    }
}

impl TracedValue {
    fn to_exemplar(self, unix_time: Duration) -> Exemplar {
        let trace = u128::from(self.trace[0]) << 64 | u128::from(self.trace[1]);
        Exemplar {
            value: self.value,
            trace_id: trace.to_be_bytes(),
            span_id: self.span.to_be_bytes(),
            unix_time,
        }
    }
}
