//! Expiry of idle series, in families with dynamic labels and in adapters for other libraries.
//!
//! Updates reach such a series through a lease, which is a revocable claim on its storage slot.
//! During each snapshot, a sweep visits the series and [advances](super::idle::IdleState::step)
//! their expiry:
//!
//! 1. When a series has been idle for its expiry time, the sweep revokes its lease.
//! 2. A later sweep removes the series if it still has no new update, and no thread can still be
//!    using the revoked lease.
//!
//! An update or a lookup between the two steps keeps the series. [`tachometer_kernel::lease`]
//! explains why no update is lost.

use super::dynamic::DynamicFamily;
use super::idle::{Sweep, SweepContext};
use super::registration::Flag;
use super::scan::CHUNK_LEN;
use super::{Registry, RegistryInner, SlotGuard, checked_labels};
use crate::Kind;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Weak;
use tachometer_kernel::{census, locks};
use tachometer_model::layout::Labels;

impl RegistryInner {
    /// Removes idle series. Called during each snapshot, after it has collected the updates.
    pub(crate) fn expire(&self, context: &SweepContext<'_>) {
        // The series share one search for timers. A timer that it misses has begun during this
        // sweep. Its handle is older than the last sweep, or comes from a newer lookup, and
        // either keeps the series until the next sweep.
        let _census = census::share();
        self.for_each_due_family(|family| family.sweep(context));
        self.visit_in_chunks(
            |tables| &mut tables.sweepers,
            |_, sweeper| sweeper.upgrade(),
            |sweeper| sweeper.sweep(context),
        );
        // Free unused label sets. `prune` checks one batch of sets, and returns `true` if it freed
        // more than an eighth of them. The work of this loop is therefore proportional to the
        // number of sets that are freed.
        while self.lock().interner.prune() {}
    }

    /// Calls `visit`, outside the lock, with the families of each scope that has requested a sweep.
    fn for_each_due_family(&self, mut visit: impl FnMut(&DynamicFamily)) {
        let mut start = Unbounded;
        let mut due_families = Vec::new();
        loop {
            let tables = self.lock();
            let chunk = tables
                .scopes
                .by_labels
                .range::<(u64, Labels), _>((start, Unbounded))
                .take(CHUNK_LEN);
            let mut last_key = None;
            for (key, contents) in chunk {
                if contents.scope.take_sweep_request() {
                    due_families.extend_from_slice(&contents.families);
                }
                last_key = Some(key);
            }
            let Some(last_key) = last_key else { return };
            start = Excluded(last_key.clone());
            drop(tables);
            for family in due_families.drain(..) {
                visit(&family);
            }
        }
    }
}

/// Registers `sweeper` to be called during each snapshot, until the sweeper is dropped.
pub fn add_sweeper(registry: &Registry, sweeper: Weak<dyn Sweep>) {
    registry.inner.with_tables(|tables| {
        let key = tables.sweepers.push(sweeper);
        // Snapshots remove the dropped sweepers, but there may be no engine. Searching a list of
        // length N about once in N calls takes constant time on average.
        let entries = &mut tables.sweepers.entries;
        if key.trailing_zeros() >= entries.len().ilog2() {
            entries.retain(|_, sweeper| sweeper.strong_count() > 0);
        }
    });
}

/// Removes the series of `guard` immediately, unless another handle shares it. A series can be
/// shared when an adapter converts two different names to the same metric name. `own_labels` has
/// the series' labels other than those of the registry's scope.
///
/// Returns `true` if the series is no longer registered. Its storage is freed when the last
/// [`SlotGuard`] is dropped.
pub fn unbind(
    registry: &Registry,
    name: &str,
    kind: Kind,
    own_labels: Vec<(String, String)>,
    guard: &SlotGuard,
) -> bool {
    let labels = [&registry.scope[..], &own_labels[..]].concat();
    let Ok(labels) = checked_labels(labels, kind) else { return false };
    let _setup = locks::setup();
    let mut tables = registry.inner.lock();
    if guard.registration().has(Flag::Ended) {
        return true;
    }

    let Some(family) = tables.families.get(name) else { return false };
    let Some(series) = family.series.get((&labels).into()) else { return false };
    // The result of `has_other_holders` stays valid, because no new handle to the series can be
    // created while the lock is held.
    if !series.belongs_to(guard.registration()) || guard.has_other_holders() {
        return false;
    }
    tables.remove(guard.registration(), (&labels).into());
    tables.scopes.remove_expired(guard.registration());
    tables.remove_family_if_unused(name);
    true
}
