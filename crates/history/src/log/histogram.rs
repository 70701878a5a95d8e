//! The state of a histogram while a log is loaded.
//!
//! Visiting a histogram's column and its cumulative counts for each row would cost several cache
//! misses. The encoded gains of many rows are therefore collected, and then added to both together.

use super::codec::{Input, put};
use crate::column::Base;
use crate::total::Total;
use tachometer_engine::columns::Gain;

/// Pending gains are flushed once they take this many bytes more than twice the cumulative counts,
/// which a flush rewrites.
const PENDING_BYTES: usize = 2 << 10;

/// Reads a gain that the decoder has validated.
#[inline]
pub(super) fn decode(input: &mut Input<'_>, gain: &mut Gain) {
    gain.buckets.resize(Input(input.0).count().unwrap_or_default(), (0, 0));
    let mut buckets = gain.buckets.iter_mut();
    let sum = input.gain(u32::MAX, |ordinal, count| {
        if let Some(bucket) = buckets.next() {
            *bucket = (ordinal, count);
        }
    });
    gain.sum = sum.unwrap_or_default();
}

/// Returns `later` minus `earlier`, or `None` if any bucket decreased.
pub(super) fn difference(later: &Gain, earlier: &Gain) -> Option<Gain> {
    let mut before = earlier.buckets.iter().peekable();
    let mut buckets = Vec::with_capacity(later.buckets.len());
    for &(ordinal, count) in &later.buckets {
        match before.next_if(|previous| previous.0 <= ordinal) {
            Some(previous) if previous.0 < ordinal || previous.1 > count => return None,
            Some(previous) if previous.1 == count => {}
            Some(previous) => buckets.push((ordinal, count - previous.1)),
            None => buckets.push((ordinal, count)),
        }
    }
    let sum = later.sum.wrapping_sub(earlier.sum);
    before.next().is_none().then_some(Gain { buckets, sum })
}

#[derive(Clone, Debug, Default)]
pub(super) struct Histogram {
    /// The cumulative counts before the pending rows.
    pub(super) counts: Base,
    /// The rows of the open block that are not in its column yet: the index of each, and its
    /// encoded gain.
    pending: Vec<u8>,
}

impl Histogram {
    /// The size of the pending rows.
    pub(super) fn pending_bytes(&self) -> usize {
        self.pending.len()
    }

    /// Whether the pending rows should be flushed.
    pub(super) fn is_full(&self) -> bool {
        self.pending.len() >= PENDING_BYTES + 2 * self.counts.heap()
    }

    /// Adds a validated gain to the pending rows, and returns the number of bytes that it takes.
    #[inline]
    pub(super) fn defer(&mut self, row: u16, gain: &[u8]) -> usize {
        let before = self.pending.len();
        put(&mut self.pending, row.into());
        self.pending.extend_from_slice(gain);
        self.pending.len() - before
    }

    /// Prefetches the memory for the next gain. The result is meaningless.
    pub(super) fn touch(&self) -> u64 {
        self.pending.last().copied().unwrap_or_default().into()
    }

    /// Adds the pending rows to the counts, and calls `each` with the index and the gain of each.
    pub(super) fn flush(&mut self, mut each: impl FnMut(u16, &Gain)) {
        let (mut input, mut gain, mut total) =
            (Input(&self.pending), Gain::default(), self.total());
        while let Ok(row) = input.number() {
            decode(&mut input, &mut gain);
            total.add(&gain);
            each(row as u16, &gain);
        }
        self.counts = Base::pack(&total.to_gain());
        self.pending.clear();
    }

    /// Adds a gain to the counts.
    pub(super) fn add(&mut self, gain: &Gain) {
        let mut total = self.total();
        total.add(gain);
        self.counts = Base::pack(&total.to_gain());
    }

    /// The cumulative counts before the pending rows.
    pub(super) fn total(&self) -> Total {
        let mut total = Total::default();
        if let Some(counts) = &self.counts.gain() {
            total.add(counts);
        }
        total
    }
}
