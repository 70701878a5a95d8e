//! The data structures through which a node's tasks pass their state to other threads. They know no
//! series, and their writers take no lock.

pub(crate) mod activity;
pub(crate) mod append_history;
pub(crate) mod arrivals;
pub(crate) mod own_entries;
pub(crate) mod queue;
#[cfg(test)]
pub(crate) mod stress;
pub(crate) mod sync;
pub(crate) mod tally;
pub(crate) mod watchdog;
