//! The last exemplar that a thread recorded in each power-of-two range of a histogram's values.
//!
//! A histogram's descriptor in the [pool](super::pool) points to a linked list of its exemplars.
//! The cut, which collects what threads have recorded, reads exemplars only while draining a
//! buffer. No thread writes the buffer at that time, so the cut never sees a partly written
//! exemplar. Shared buffers store no exemplars.

use super::pool::{EXEMPLARS, Pool, resolve_link};
use crate::storage::ArenaPtr;

// The offsets of the fields of a list entry.
const NEXT: usize = 0;
const VALUE: usize = 8;
/// The two words of the trace ID. The cut zeroes them when it takes the exemplar.
const TRACE: usize = 16;
const SPAN: usize = 32;
const ENTRY_BYTES: usize = 40;

/// A value and the trace that it came from. The IDs are big-endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TracedValue {
    /// The recorded value.
    pub value: u64,
    /// The trace ID.
    pub trace: [u64; 2],
    /// The span ID.
    pub span: u64,
}

impl TracedValue {
    /// Creates a value with the IDs of its trace and span.
    pub fn new(value: u64, trace: [u8; 16], span: [u8; 8]) -> Self {
        let trace = u128::from_be_bytes(trace);
        TracedValue {
            value,
            trace: [(trace >> 64) as u64, trace as u64],
            span: u64::from_be_bytes(span),
        }
    }

    /// Whether there is a trace. An ID of all zeros is invalid
    /// (<https://www.w3.org/TR/trace-context/#trace-id>).
    pub(crate) fn has_trace(self) -> bool {
        self.trace != [0; 2]
    }
}

/// Returns the index of the power-of-two range that contains `value`. Zero is in the same range as
/// one.
pub fn magnitude(value: u64) -> u32 {
    (value | 1).ilog2()
}

/// Returns the entries of a histogram's list of exemplars. A link of zero ends the list.
fn entries(buffer: ArenaPtr, descriptor: ArenaPtr) -> impl Iterator<Item = ArenaPtr> {
    let entry_at = move |link| (link != 0).then(|| resolve_link(buffer, link));
    let newest = entry_at(descriptor.load(EXEMPLARS));
    std::iter::successors(newest, move |entry| entry_at(entry.load(NEXT)))
}

/// Stores an exemplar in the calling thread's own buffer, replacing any exemplar of the same
/// [`magnitude`]. Returns `None` if the pool is full.
pub(crate) fn store(pool: Pool<'_>, slot: usize, traced: TracedValue) -> Option<()> {
    let descriptor = pool.get_or_allocate_descriptor(slot)?;
    let has_same_magnitude =
        |entry: &ArenaPtr| magnitude(entry.load(VALUE)) == magnitude(traced.value);
    let entry = entries(pool.buffer, descriptor).find(has_same_magnitude).or_else(|| {
        let link = pool.allocate(ENTRY_BYTES)?;
        resolve_link(pool.buffer, link).store(NEXT, descriptor.load(EXEMPLARS));
        descriptor.store(EXEMPLARS, link);
        Some(resolve_link(pool.buffer, link))
    })?;
    entry.store(VALUE, traced.value);
    entry.store(TRACE, traced.trace[0]);
    entry.store(TRACE + 8, traced.trace[1]);
    entry.store(SPAN, traced.span);
    Some(())
}

/// Removes each exemplar of a buffer, and passes it to `each` with the slot of its histogram. No
/// thread may be writing the buffer.
pub(crate) fn drain(pool: Pool<'_>, mut each: impl FnMut(usize, TracedValue)) {
    for (slot, descriptor) in pool.descriptors() {
        for entry in entries(pool.buffer, descriptor) {
            let trace = [entry.take(TRACE), entry.take(TRACE + 8)];
            let traced = TracedValue { value: entry.load(VALUE), trace, span: entry.load(SPAN) };
            if traced.has_trace() {
                each(slot, traced);
            }
        }
    }
}
