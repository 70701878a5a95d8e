//! `UpDownCounter`: a count that can increase and decrease.

use super::counter::{add, add_slowly};
use super::handle::scalar_handle;
use tachometer_kernel::record::try_add;

scalar_handle! {
    /// A count that can increase and decrease, such as the number of connections, queued items or
    /// bytes in use.
    ///
    /// As with a [`Counter`](crate::Counter), each thread keeps its own part of the count, and an
    /// update has the same cost. The count is exported as a gauge. One thread may subtract what
    /// another added. If a complete snapshot includes a decrement, it also includes every increment
    /// that happened before that decrement.
    ///
    /// ```
    /// use tachometer::UpDownCounter;
    /// static OPEN: UpDownCounter = UpDownCounter::new("connections_open", "Connections now open.");
    /// OPEN.inc();
    /// OPEN.dec();
    /// ```
    UpDownCounter,
    /// A borrowed reference to an up-down counter. Family lookups return it, and
    /// [`Group`](crate::Group) methods accept it.
    UpDownCounterRef
}

impl UpDownCounter {
    /// Adds one.
    #[inline(always)]
    pub fn inc(&self) {
        self.add(1);
    }

    /// Subtracts one.
    #[inline(always)]
    pub fn dec(&self) {
        self.add(-1);
    }

    /// Adds `n`, which may be negative.
    #[inline(always)]
    pub fn add(&self, n: i64) {
        if !try_add(self.raw.route().scalar(), n as u64) {
            self.add_slowly(n);
        }
    }

    #[cold]
    #[inline(never)]
    fn add_slowly(&self, n: i64) {
        add_slowly(self.as_ref().slot, n as u64);
    }
}

impl UpDownCounterRef<'_> {
    /// Adds one.
    #[inline(always)]
    pub fn inc(self) {
        self.add(1);
    }

    /// Subtracts one.
    #[inline(always)]
    pub fn dec(self) {
        self.add(-1);
    }

    /// Adds `n`, which may be negative.
    #[inline(always)]
    pub fn add(self, n: i64) {
        // Two's complement: the sum over all threads wraps to the right value.
        add(self.slot, n as u64);
    }
}
