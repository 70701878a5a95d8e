//! `Counter`: a count that only increases.

use super::handle::scalar_handle;
use tachometer_kernel::record::{Update, apply, try_add};

scalar_handle! {
    /// A count that only increases, such as the number of requests, bytes or errors.
    ///
    /// The fast path takes no lock, uses no atomic read-modify-write and does not allocate. Every
    /// complete snapshot taken after an update includes it. The count wraps at 2⁶⁴.
    ///
    /// ```
    /// use tachometer::Counter;
    /// static COMMITS: Counter = Counter::new("commits_total", "Log entries committed.");
    /// COMMITS.inc();
    /// COMMITS.add(3);
    /// ```
    Counter,
    /// A borrowed reference to a counter. Family lookups return it, and [`Group`](crate::Group)
    /// methods accept it.
    CounterRef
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
        if !try_add(self.raw.route().scalar(), n) {
            self.add_slowly(n);
        }
    }

    #[cold]
    #[inline(never)]
    fn add_slowly(&self, n: u64) {
        add_slowly(self.as_ref().slot, n);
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

/// Adds `n` to the counter or up-down counter that is stored in `slot`.
#[inline(always)]
pub(crate) fn add(slot: u32, n: u64) {
    if !try_add(slot, n) {
        add_slowly(slot, n);
    }
}

/// The slow path of [`add`].
///
/// `extern "C"` guarantees that this function does not unwind. A caller with an open
/// [`Group`](crate::Group) then needs no cleanup code to drop the group, so the compiler can keep
/// the group in registers.
#[cold]
#[inline(never)]
pub(crate) extern "C" fn add_slowly(slot: u32, n: u64) {
    apply(Update::Add { slot, n });
}
