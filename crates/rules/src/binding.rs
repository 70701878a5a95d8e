//! Bindings, and the limit on their memory. A rule's bindings cache which series its expression
//! selects and how they are grouped; see `tachometer_query::bound`.

use std::sync::{Mutex, MutexGuard};
use tachometer_engine::resources::{Allowance, within_cgroup};
use tachometer_query::bound::Bindings;

/// The maximum memory for the bindings of all rules. A rule whose bindings do not fit has the same
/// results, but is slower.
const MAX_BINDING_BYTES: usize = 256 << 20;

/// The bindings of one rule.
#[derive(Debug, Default)]
pub(crate) struct Binding(Mutex<Bindings>);

/// A clone has no bindings, because copies of a rule's state are only read and never evaluated.
impl Clone for Binding {
    fn clone(&self) -> Binding {
        Binding::default()
    }
}

impl Binding {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Bindings> {
        self.0.lock().unwrap_or_else(|poisoned| {
            // A panic may have interrupted an update.
            let mut bindings = poisoned.into_inner();
            bindings.release();
            self.0.clear_poison();
            bindings
        })
    }
}

/// Keeps the bindings of all rules within [`MAX_BINDING_BYTES`] and the memory budget.
#[derive(Debug, Default)]
pub(crate) struct BindingBudget {
    allowance: Allowance,
    bytes: usize,
}

impl BindingBudget {
    /// Recomputes the total size of the bindings, because rules may have been replaced since the
    /// last call.
    pub(crate) fn recount<'a>(&mut self, all: impl Iterator<Item = &'a Binding>) {
        self.bytes = all.map(|binding| binding.lock().bytes()).sum();
        self.allowance.hold(self.bytes);
    }

    /// Updates the total after a rule was evaluated, and releases the rule's bindings if they do
    /// not fit. `bytes_before` is their size before the evaluation.
    pub(crate) fn update(&mut self, binding: &Binding, bytes_before: usize) {
        let (mut bindings, other_bytes) = (binding.lock(), self.bytes.saturating_sub(bytes_before));
        self.bytes = other_bytes + bindings.bytes();
        if self.bytes > other_bytes
            && self.bytes > self.allowance.ask(self.bytes, within_cgroup(MAX_BINDING_BYTES))
        {
            bindings.release();
            self.bytes = other_bytes;
        }
    }
}
