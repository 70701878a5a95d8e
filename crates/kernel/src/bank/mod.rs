//! What a bank holds: the changes of one epoch. Each module has both the writing and the reading side of one structure.
//!
//! - [`scalars`]: what counters gained, and which scalars changed.
//! - [`journal`]: histogram values, in the order in which they were recorded.
//! - [`buckets`]: dense histogram buckets, for values that come faster than the journal is read.
//! - [`exemplars`]: the traces of some values.
//!
//! Writers are inside an update. Unless a function says otherwise, its accesses are relaxed, because the end of the update publishes
//! them to the cut and the return of the bank publishes the cut's.

pub(crate) mod buckets;
pub(crate) mod exemplars;
pub(crate) mod journal;
mod pool;
pub(crate) mod scalars;

pub(crate) use pool::Pool;

/// How the cut reads a bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Read {
    /// No thread writes it, and it is left empty.
    Drain,
    /// A stuck thread may write it, and it is left as it is.
    Peek,
}
