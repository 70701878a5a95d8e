//! The contents of a buffer, which holds the changes of one epoch. Recording threads write buffers,
//! and the [cut](crate::cut) reads them into the totals of the process. Each module implements both
//! the writer and the reader of one structure.
//!
//! - [`scalars`]: counter increments, and marks for the counters and gauges that changed.
//! - [`journal`]: histogram values, in the order in which they were recorded.
//! - [`buckets`]: dense histogram buckets, for values that arrive faster than the journal is read.
//! - [`exemplars`]: the trace and span IDs of some histogram values.
//!
//! The writer functions may be called only inside an update, which a cut waits for. Accesses are
//! relaxed unless documented otherwise: the end of the update publishes the writer's stores to the
//! cut, and freeing the buffer publishes the cut's stores to the writer.

pub(crate) mod buckets;
pub(crate) mod exemplars;
pub(crate) mod journal;
mod pool;
pub(crate) mod scalars;

use crate::storage::ArenaPtr;
pub(crate) use pool::Pool;

/// How the cut reads a buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadMode {
    /// Reads and empties the buffer. No thread is writing it.
    Drain,
    /// Reads the buffer without changing it. A stuck thread may be writing it.
    Peek,
}

impl ReadMode {
    /// Reads the word at `offset` from `base`. Draining also sets the word to zero.
    #[inline(always)]
    pub(crate) fn read(self, base: ArenaPtr, offset: usize) -> u64 {
        if self == ReadMode::Drain { base.take(offset) } else { base.load(offset) }
    }
}
