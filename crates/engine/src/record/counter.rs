//! `Counter`: a count that only rises.

use super::handle::scalar_handle;
use tachometer_kernel::shard::layout::FAR;
use tachometer_kernel::shard::local::{Record, fast, perform};
use tachometer_kernel::shard::marks::add_own;
use tachometer_kernel::shard::{DOMAIN, entry};

scalar_handle! {
    /// A count that only rises: requests, bytes, errors.
    ///
    /// The fast path takes no lock, uses no atomic read-modify-write and does not allocate. An update is in every complete
    /// snapshot taken after it. The count wraps at 2⁶⁴.
    ///
    /// ```
    /// use tachometer::Counter;
    /// static COMMITS: Counter = Counter::new("commits_total", "Log entries committed.");
    /// COMMITS.inc();
    /// COMMITS.add(3);
    /// ```
    Counter,
    /// A counter's place: what a family's look-up gives, and what a [`Group`](crate::Group) takes.
    CounterRef,
    Counter
}

impl Counter {
    /// Adds one.
    #[inline(always)]
    pub fn inc(&self) {
        self.add(1);
    }

    /// Adds `n`.
    #[inline(always)]
    pub fn add(&self, n: u64) {
        let route = self.place.route();
        match route.slot_below(FAR) {
            Some(slot) => add(slot, n),
            None if route.is_ready() => add_marked(route.slot(), n),
            None => self.add_unresolved(n),
        }
    }

    #[cold]
    #[inline(never)]
    fn add_unresolved(&self, n: u64) {
        self.as_ref().add(n);
    }
}

impl CounterRef<'_> {
    /// Adds one.
    #[inline(always)]
    pub fn inc(self) {
        self.add(1);
    }

    /// Adds `n`.
    #[inline(always)]
    pub fn add(self, n: u64) {
        add(self.slot, n);
    }
}

/// Adds to a sharded scalar: the recording path itself.
#[inline(always)]
pub(crate) fn add(slot: usize, n: u64) {
    let Some(cells) = fast() else { return add_slow(slot, n) };
    let bank = entry::enter(cells, &DOMAIN.epoch);
    // SAFETY: the handle invariant; see the parent module.
    unsafe { add_own(cells, bank, slot, n) };
    entry::leave(cells, bank);
}

/// As [`add`], where the slot needs a mark: apart from the usual case, but compiled with the program, as that is.
#[cold]
#[inline]
fn add_marked(slot: usize, n: u64) {
    add(slot, n);
}

#[cold]
#[inline(never)]
fn add_slow(slot: usize, n: u64) {
    // SAFETY: the handle invariant; see the parent module.
    unsafe { perform(Record::Add { slot, n }) };
}
