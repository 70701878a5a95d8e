//! Expiry of idle series: members of families, and series that an adapter holds.
//!
//! After each cut, each series that can expire takes one [step](super::idle::Idle::step).
//!
//! When a series has been idle for its expiry time, its lease is revoked and it is *expiring*. If a
//! [settled](super::idle::Generation::settled) cut that began after the revocation finds no new
//! update, the lease ends and the series is removed. An update or a lookup in between keeps the
//! series. [`tachometer_kernel::lease`] explains why nothing is lost.

use super::held::Flag;
use super::idle::{Generation, Sweep};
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
    pub(crate) fn expire(&self, generation: &Generation<'_>) {
        self.for_each_due_family(|members| members.sweep(generation));
        self.for_each(
            |tables| &mut tables.sweepers,
            |_, sweeper| sweeper.upgrade(),
            |sweeper| sweeper.sweep(generation),
        );
        // Free unused label sets. Continue only while each pass frees more than an eighth of the
        // label sets that it checks. The work is then proportional to the number of label sets that
        // are freed.
        while self.lock().labels.prune() {}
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
                if contents.scope.take_request() {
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

/// Removes the series of `held` immediately, unless another handle shares it. That can happen when
/// an adapter converts two different names to the same metric name. Returns `true` if the series is
/// no longer registered. Its slot is freed when the last [`HeldSlot`] is dropped.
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
    // No new holder can be added while the lock is held.
    if !Arc::ptr_eq(&series.registration, held.registration()) || held.has_other_holders() {
        return false;
    }
    tables.remove(held.registration(), (&labels).into());
    tables.scopes.remove_expired(held.registration());
    tables.remove_family_if_unused(name);
    true
}
