//! Removes the idle members of a family, in the steps of [`expiry`](crate::registry::expiry).
//!
//! A member goes when no handle holds it and it was idle for the family's time. One that belongs to its handles ([`Members::own`]), or
//! was forgotten ([`Members::forget`]), need not be idle for any time.
//!
//! A gauge's value holds however long ago it was set. So a gauge is idle only after it has had handles and they were dropped; one
//! that never had any stays until it is forgotten.

use super::{Members, NONE, SOME, Tenant, Tenants};
use crate::registry::durations::second_of_pair;
use crate::registry::expiry::{Generation, Step};
use crate::registry::scan::CHUNK;
use crate::registry::{Kind, Tables, let_go};
use std::sync::atomic::Ordering;
use tachometer_kernel::locks;

impl Members {
    /// Called after each cut. Takes the locks for one chunk of members at a time.
    pub(in crate::registry) fn sweep(&self, generation: &Generation<'_>) {
        if self.lacks_slots.load(Ordering::Relaxed)
            && self.lacks_slots.swap(false, Ordering::Acquire)
        {
            // Other metrics may have freed slots, so the next new label tries again.
            self.is_full.store(false, Ordering::Relaxed);
        }
        // Relaxed: whoever sets it later is served by the next generation.
        let (departures, let_go) = (self.departures.load(Ordering::Relaxed), let_go());
        if self.expire_after.is_none() && [NONE, let_go].contains(&departures) {
            return;
        }
        let Some(registry) = self.registry.upgrade() else { return };
        // The members were not looked at for a while, so a higher count does not mean recent use.
        let was_quiet = self.expire_after.is_none() && departures != SOME;
        let (mut end, mut notices, mut all_held) = (usize::MAX, None, true);
        while end > 0 {
            let mut tenants = self.lock();
            let notices = *notices.get_or_insert(tenants.notices);
            end = end.min(tenants.all.len());
            let start = end.saturating_sub(CHUNK);
            let mut due = Vec::new();
            for position in (start..std::mem::replace(&mut end, start)).rev() {
                let tenant = &mut tenants.all[position];
                if tenant.is_permanent {
                    continue;
                }
                let held = tenant.bound.has_other_holders();
                all_held &= held || !(tenant.owned || tenant.forgotten);
                match self.step(tenant, generation, (held, was_quiet)) {
                    Step::Stays => {}
                    Step::Leaves => tenant.member.lease.revoke(),
                    Step::Returns => tenant.stay(),
                    Step::Goes => due.push(position),
                }
            }
            if end == 0 && departures != NONE && tenants.notices == notices {
                self.departures.store(if all_held { let_go } else { SOME }, Ordering::Relaxed);
            }
            drop(tenants);
            if !due.is_empty() {
                let _setup = locks::setup();
                self.remove(&mut registry.lock(), &mut self.lock(), &due);
            }
        }
    }

    fn step(
        &self,
        tenant: &mut Tenant,
        generation: &Generation<'_>,
        (held, was_quiet): (bool, bool),
    ) -> Step {
        let (kind, slot) = (self.definition.kind, tenant.bound.slot());
        let mut value = (generation.value)(slot, kind);
        if self.scale.is_paired() {
            value = value.wrapping_add((generation.value)(second_of_pair(slot), kind));
        }
        let is_new = match kind {
            Kind::Gauge => tenant.member.is_touched.swap(false, Ordering::Relaxed),
            _ => tenant.idle.count(value),
        };
        let is_open = match kind {
            // If it began again from zero, subtracting what was added would make it negative.
            Kind::UpDownCounter => value != 0,
            Kind::Gauge => !tenant.had_handle,
            _ => false,
        };
        let after = self.expire_after.filter(|_| !is_open);
        let at_once = tenant.owned || tenant.forgotten;
        let is_due = |idle| at_once || after.is_some_and(|limit| idle >= limit);
        tenant.idle.step(generation, is_new && !was_quiet || held, is_due)
    }

    /// Removes the members at these positions, which descend, unless they were asked for since they were found idle.
    fn remove(&self, state: &mut Tables, tenants: &mut Tenants, positions: &[usize]) {
        for &position in positions {
            let tenant = &mut tenants.all[position];
            if tenant.bound.has_other_holders() || !tenant.member.lease.end() {
                tenant.stay();
                continue;
            }
            self.is_full.store(false, Ordering::Relaxed);
            let tenant = tenants.all.swap_remove(position);
            if let Some(moved) = tenants.all.get(position) {
                moved.member.position.store(position as u32, Ordering::Relaxed);
            }
            self.table.remove(&tenant.member);
            let family = state.families.get_mut(&self.definition.name).expect("it has members");
            // Dropping the tenant's and the series' hold on the slots retires them.
            family.series.remove(&tenant.labels);
            state.version += 1;
        }
        if tenants.all.len() < tenants.all.capacity() / 4 {
            tenants.all.shrink_to_fit();
        }
    }
}
