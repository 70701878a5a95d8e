//! Limits the memory of the rules' [`Bindings`], which cache the series that each rule selects and
//! how they are grouped.

use super::{Bind, Bindings};
use crate::settings::Settings;
use crate::source::Source;
use std::fmt;
use tachometer_engine::resources::{Allowance, within_cgroup};
use tachometer_support::sync::Mutex;

/// The maximum memory for the bindings of all rules. If a rule's bindings do not fit, the rule is
/// evaluated more slowly, but with the same results.
const MAX_BINDING_BYTES: usize = 256 << 20;

/// Holds the bindings of one rule between its evaluations. The mutex is only there to make the slot
/// `Sync`.
#[derive(Debug, Default)]
pub struct BindingSlot {
    bindings: Mutex<Option<Box<Bindings>>>,
    /// Their size. Measuring it takes a third as long as evaluating a rule over few series.
    bytes: usize,
}

impl BindingSlot {
    /// Returns the size of the bindings.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// A clone is empty, because copies of a rule's state are only read and never evaluated.
impl Clone for BindingSlot {
    fn clone(&self) -> BindingSlot {
        BindingSlot::default()
    }
}

/// Keeps the bindings of all rules within `MAX_BINDING_BYTES` and the memory budget.
#[derive(Debug, Default)]
pub struct BindingBudget {
    /// The share of the process's memory budget that the bindings may use.
    allowance: Allowance,
    /// The total size of the bindings of all rules.
    bytes: usize,
}

impl BindingBudget {
    /// Sets the total size of all slots, because rules may have been replaced since the last call.
    pub fn set_used(&mut self, bytes: usize) {
        self.bytes = bytes;
        self.allowance.set_used(self.bytes);
    }

    /// Calls `evaluate` with the bindings in `slot`, and then frees them if they exceed the limit.
    pub fn with_bindings<R>(
        &mut self,
        slot: &mut BindingSlot,
        evaluate: impl FnOnce(&mut Bindings) -> R,
    ) -> R {
        // Take the bindings out of the slot, so that a panic cannot leave them there half-updated.
        let mut bindings = slot.bindings.get_mut().take().unwrap_or_default();
        let other_bytes = self.bytes.saturating_sub(std::mem::take(&mut slot.bytes));
        let result = evaluate(&mut bindings);
        self.bytes = other_bytes + bindings.bytes();
        if self.bytes > other_bytes
            && self.bytes > self.allowance.request(self.bytes, within_cgroup(MAX_BINDING_BYTES))
        {
            bindings.release();
            self.bytes = other_bytes;
        }
        slot.bytes = self.bytes - other_bytes;
        *slot.bindings.get_mut() = Some(bindings);
        result
    }
}

/// What a caller needs to run instant queries, with bindings if the source supports them.
pub struct Reading<'a> {
    /// The series to read.
    pub source: &'a dyn Source,
    /// Binds selectors to `source`, if it supports that.
    pub bind: Option<&'a dyn Bind>,
    /// Limits the memory of the bindings.
    pub budget: &'a mut BindingBudget,
    /// The time of the queries, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// The limits of each query.
    pub settings: &'a Settings,
}

impl fmt::Debug for Reading<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reading").field("now_ms", &self.now_ms).finish_non_exhaustive()
    }
}
