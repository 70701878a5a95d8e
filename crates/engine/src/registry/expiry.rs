//! Expiry of idle series, in families with dynamic labels and in adapters for other libraries.
//!
//! Each snapshot begins with a *cut*, which collects the updates of all threads. After each cut, a
//! *sweep* [advances the expiry state](super::idle::Idle::step) of each series that can expire.
//!
//! Updates reach such a series through a *lease*, a revocable claim on its storage. When the series
//! has been idle for its expiry time, its lease is revoked and the series is *expiring*. The series
//! is removed if a later cut finds no new update. That cut must have begun after the revocation and
//! be [settled](super::idle::SweepContext::settled). An update or a lookup before the removal keeps
//! the series. [`tachometer_kernel::lease`] explains why no update is lost.

use super::held::Flag;
use super::idle::{Sweep, SweepContext};
use super::members::Members;
use super::scan::CHUNK;
use super::{HeldSlot, Inner, Registry, checked_labels};
use crate::Kind;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::{Arc, Weak};
use tachometer_kernel::locks;
use tachometer_model::layout::Labels;

impl Inner {
    /// Removes idle series. Called after a cut.
    pub(crate) fn expire(&self, generation: &SweepContext<'_>) {
        self.for_each_due_family(|members| members.sweep(generation));
        self.for_each(
            |tables| &mut tables.sweepers,
            |_, sweeper| sweeper.upgrade(),
            |sweeper| sweeper.sweep(generation),
        );
        // Free unused label sets. `prune` checks one batch of sets, and returns `true` if it freed
        // more than an eighth of them. The work of this loop is therefore proportional to the
        // number of sets that are freed.
        while self.lock().interner.prune() {}
    }

    /// Calls `visit`, outside the lock, with the families of each scope that has requested a sweep.
    fn for_each_due_family(&self, mut visit: impl FnMut(&Members)) {
        let (mut start, mut due) = (Unbounded, Vec::new());
        loop {
            let tables = self.lock();
            let chunk =
                tables.scopes.by_labels.range::<(u64, Labels), _>((start, Unbounded)).take(CHUNK);
            let mut last = None;
            for (key, contents) in chunk {
                if contents.scope.take_sweep_request() {
                    due.extend_from_slice(&contents.families);
                }
                last = Some(key);
            }
            let Some(last) = last else { return };
            start = Excluded(last.clone());
            drop(tables);
            for members in due.drain(..) {
                visit(&members);
            }
        }
    }
}

/// Registers `sweeper` to be called after each cut, until it is dropped.
pub fn add_sweeper(registry: &Registry, sweeper: Weak<dyn Sweep>) {
    registry.inner.with_tables(|tables| tables.sweepers.push(sweeper));
}

/// Removes the series of `held` immediately, unless another handle shares it. A series can be
/// shared when an adapter converts two different names to the same metric name. `own` has the
/// series' labels other than those of the registry's scope.
///
/// Returns `true` if the series is no longer registered. Its storage is freed when the last
/// [`HeldSlot`] is dropped.
pub fn unbind(
    registry: &Registry,
    name: &str,
    kind: Kind,
    own: Vec<(String, String)>,
    held: &HeldSlot,
) -> bool {
    let all = [&registry.scope[..], &own[..]].concat();
    let Ok(labels) = checked_labels(all, kind) else { return false };
    let _setup = locks::setup();
    let mut tables = registry.inner.lock();
    let family = tables.families.get(name);
    if held.registration().is(Flag::Ended) {
        return true;
    }
    let Some(series) = family.and_then(|family| family.series.get((&labels).into())) else {
        return false;
    };
    // The result of `has_other_holders` stays valid, because no new handle to the series can be
    // created while the lock is held.
    if !Arc::ptr_eq(&series.registration, held.registration()) || held.has_other_holders() {
        return false;
    }
    tables.remove(held.registration(), (&labels).into());
    tables.scopes.remove_expired(held.registration());
    tables.remove_family_if_unused(name);
    true
}
