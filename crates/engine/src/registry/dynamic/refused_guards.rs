//! The guard of a gauge that a full family has [refused](super::overflow).
//! [`tachometer_kernel::refusals`] has the protocol and its correctness argument.

use super::DynamicFamily;
use super::format::{Format, may_add_series, with_texts};
use super::key::hash_of_texts;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use tachometer_kernel::refusals::Ticket;

/// Counts as a refused guard until it is dropped.
#[derive(Debug)]
pub(crate) struct RefusedGuard {
    family: Arc<DynamicFamily>,
    hash: u64,
    /// The default if the family had never been full.
    ticket: Ticket,
}

// No application code runs while the family changes, so a panic cannot corrupt it.
impl UnwindSafe for RefusedGuard {}
impl RefUnwindSafe for RefusedGuard {}

impl RefusedGuard {
    /// Records that a guard has found no series for the label values with `hash`.
    pub(crate) fn new(family: &Arc<DynamicFamily>, hash: u64, format: Format<'_>) -> RefusedGuard {
        let format = format.filter(|_| family.counts_guards_by_text() && may_add_series());
        let hash = format.map_or(hash, |format| with_texts(format, hash_of_texts));
        let ticket = family.refusals().map(|it| it.guards.count(hash)).unwrap_or_default();
        RefusedGuard { family: family.clone(), hash, ticket }
    }

    /// Subtracts the guard's `amount` from its heir, if it has one.
    #[cold]
    #[inline(never)]
    pub(crate) fn subtract(&self, amount: f64) {
        if let Some(refusals) = self.family.refusals() {
            refusals.guards.subtract(self.hash, self.ticket, amount);
        }
    }
}

impl Drop for RefusedGuard {
    // Out of line, so that the code that drops other guards stays small.
    #[cold]
    #[inline(never)]
    fn drop(&mut self) {
        if let Some(refusals) = self.family.refusals() {
            refusals.guards.uncount(self.hash, self.ticket);
        }
    }
}
