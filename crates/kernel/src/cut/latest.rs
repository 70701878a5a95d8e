//! Reading one counter without a cut.
//!
//! Only a cut moves deltas from banks to the totals, and the caller has the cutter. So each update is either in the total or in one
//! bank for the whole read. An update that happens before the read has stamped its bank and stored its cell, and the loads here see
//! those stores or later ones. No bank is written, so the protocol is unaffected.

use super::Cutter;
use super::wait::Stamped;
use crate::domain::domain;
use crate::floats;
use crate::storage::layout::cell;

impl Cutter {
    /// The value of a counter or the bits of a float cell, with every update that happens before this call.
    ///
    /// The values of different slots do not form a consistent cut.
    pub fn latest(&self, slot: usize) -> u64 {
        self.add_deltas(slot, self.scalars.drained(slot))
    }

    /// Adds the total of one counter or float cell to that of another of the same type. Call it right after a cut.
    pub fn merge_scalar(&mut self, from: usize, to: usize) {
        self.scalars.merge(from, to);
    }

    /// Whether a bank holds a change of `slot`.
    pub fn is_pending(&self, slot: usize) -> bool {
        self.deltas(slot).any(|delta| delta != 0)
    }

    /// Makes the [latest](Cutter::latest) value of a slot from `allot_sums` zero, by cancelling what is pending.
    ///
    /// In a float cell, that can leave a rounding error unless nothing [is pending](Cutter::is_pending).
    pub fn clear(&mut self, slot: usize) {
        let pending = self.add_deltas(slot, 0);
        let total = match floats::is_float(slot) {
            true => floats::add(0, -f64::from_bits(pending)),
            false => pending.wrapping_neg(),
        };
        self.scalars.set_drained(slot, total);
    }

    fn add_deltas(&self, slot: usize, total: u64) -> u64 {
        let deltas = self.deltas(slot);
        match floats::is_float(slot) {
            true => deltas.fold(total, |total, delta| floats::add(total, f64::from_bits(delta))),
            false => deltas.fold(total, u64::wrapping_add),
        }
    }

    /// The cell of `slot` in each bank that can hold updates.
    fn deltas(&self, slot: usize) -> impl Iterator<Item = u64> {
        let own = Stamped::up_to(domain().epoch.load().number())
            .filter(move |bank| slot < bank.shard.arena.scalars())
            .map(Stamped::cells);
        let shared = domain().shared().filter(|shared| slot < shared.arena.scalars());
        let shared = shared.into_iter().flat_map(|shared| shared.arena.banks);
        own.chain(shared).map(move |bank| bank.load(cell(slot)))
    }
}
