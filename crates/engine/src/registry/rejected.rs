//! Describes a `static` handle that a registry has rejected.

use super::registration::SlotGuard;
use tachometer_model::{Error, Kind};

/// A `static` handle that could not be registered.
#[derive(Clone, Debug)]
pub struct Rejected {
    /// The name of the metric.
    pub name: String,
    /// Why it was rejected.
    pub error: Error,
    /// The storage slots that the handle is bound to, in which its updates are counted.
    pub(crate) slots: SlotGuard,
    pub(crate) kind: Kind,
}
