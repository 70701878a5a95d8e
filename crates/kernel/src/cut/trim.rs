//! Releases the memory of idle [banks](crate::bank) to the operating system.
//!
//! Each thread records in two banks. Most of a bank's memory is histogram storage: a *journal* of
//! values, and a *pool* of buckets.

use super::wait::StampedBank;
use crate::bank::{Pool, journal};
use crate::epoch::parity;
use crate::shard::TRIMMING;
use crate::shared::Shared;
use crate::storage::layout::{HEADER_BYTES, JOURNAL, JOURNAL_BYTES};
use std::collections::BTreeMap;

/// A bank is idle after this many cuts without use. A busy thread uses each of its banks in every
/// other cut.
const IDLE_CUTS: u64 = 2;
/// A live thread keeps this many bytes at the start of its journal. Releasing so little would not
/// pay off.
const KEPT_JOURNAL_BYTES: usize = 16 << 10;

#[derive(Debug)]
struct BankUsage {
    bank: StampedBank,
    /// The number of the last cut that read the bank.
    last_cut: u64,
    /// Whether the bank's pool, or more than [`KEPT_JOURNAL_BYTES`] of its journal, has been used
    /// since the bank was last trimmed.
    is_large: bool,
    /// The most bytes that were read from the journal at once since the bank was last drained.
    backlog: usize,
}

#[derive(Debug)]
pub(super) struct Trimmer {
    /// The banks that may have memory to release, by [`StampedBank::key`].
    banks: BTreeMap<(usize, usize), BankUsage>,
    /// Whether each shared pool has been used since it was last trimmed.
    is_shared_pool_used: [bool; 2],
}

impl Trimmer {
    pub(super) const fn new() -> Self {
        Trimmer { banks: BTreeMap::new(), is_shared_pool_used: [false; 2] }
    }

    /// Records that the cut numbered `cut`, or a poll before that cut, read `journal_bytes` from a
    /// bank's journal, and that `pool_bytes` of the bank's pool were in use.
    pub(super) fn record_use(
        &mut self,
        bank: StampedBank,
        cut: u64,
        journal_bytes: usize,
        pool_bytes: usize,
    ) {
        let unused = BankUsage { bank, last_cut: cut, is_large: false, backlog: 0 };
        let usage = self.banks.entry(bank.key()).or_insert(unused);
        let written = journal::tail_position(bank.cells()).max(journal_bytes);
        usage.last_cut = cut;
        usage.is_large |= written > KEPT_JOURNAL_BYTES || pool_bytes > 0;
        usage.backlog = usage.backlog.max(journal_bytes);
    }

    /// Returns the most bytes that were read from a bank's journal at once, since the last call.
    pub(super) fn take_backlog(&mut self, bank: StampedBank) -> usize {
        self.banks.get_mut(&bank.key()).map_or(0, |usage| std::mem::take(&mut usage.backlog))
    }

    /// Releases the memory of free banks that have been idle. If a bank's thread has exited, all of
    /// the bank's memory is released. Otherwise only the histogram storage is released, and nothing
    /// is released for a thread that was prepared with `Slots::prepare_thread`.
    pub(super) fn trim(&mut self, cut: u64) {
        self.banks.retain(|_, usage| {
            let StampedBank { shard, index } = usage.bank;
            let is_owned = shard.is_owned();
            let is_due = cut - usage.last_cut >= IDLE_CUTS
                && (usage.is_large && !shard.is_prepared() || !is_owned);
            // Taking the bank fails unless it is free, and keeps its thread out during the trim.
            if !(is_due && shard.take_bank(index, TRIMMING)) {
                return true;
            }
            let (arena, bank) = (&shard.arena, usage.bank.cells());
            journal::reset(Pool { arena, bank }, JOURNAL_BYTES);
            let pool = arena.plan.pool_start()..arena.plan.pool_start() + arena.opened_pool_bytes();
            if is_owned {
                let kept_bytes = shard.prefaulted_journal().max(KEPT_JOURNAL_BYTES);
                bank.release_memory(JOURNAL + kept_bytes..JOURNAL + JOURNAL_BYTES);
                bank.release_memory(pool);
            } else {
                bank.release_memory(HEADER_BYTES..arena.plan.bank_end(arena.opened_pool_bytes()));
                shard.sampling.release_memory(0..8 * arena.opened_histograms());
            }
            shard.free_bank(index);
            usage.is_large = false;
            // Stop tracking the bank of an exited thread, which has nothing left to release.
            is_owned
        });
    }

    /// Empties the shared pool of an epoch that has been drained. The pool's memory is released if
    /// that epoch did not use the pool, but the pool's previous epoch did.
    pub(super) fn clear_shared(&mut self, shared: &Shared, epoch: u64) {
        let pool = shared.pool(epoch);
        let is_used = pool.used_bytes() > 0;
        pool.clear();
        if std::mem::replace(&mut self.is_shared_pool_used[parity(epoch)], is_used) && !is_used {
            let start = shared.arena.plan.pool_start();
            pool.bank.release_memory(start..start + shared.arena.opened_pool_bytes());
        }
    }
}
