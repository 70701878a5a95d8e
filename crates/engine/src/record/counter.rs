//! `Counter`: a count that only increases.

use super::handle::scalar_handle;
use super::methods::prelude::*;
use tachometer_kernel::record::apply;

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
    /// COMMITS.inc_by(["a", "b", "c"].len());
    /// assert_eq!(COMMITS.value(), 4);
    /// ```
    #[doc(alias = "IntCounter")]
    Counter,
    /// A borrowed reference to a counter. Family lookups return it, and [`Group`](crate::Group)
    /// methods accept it.
    CounterRef
}

impl Counter {
    counter_methods!([&]);
}

impl CounterRef<'_> {
    counter_methods!([]);
}

/// Adds `n` to the counter or up-down counter in `slot`, on the slow path.
///
/// `extern "C"` guarantees that this function does not unwind. A caller with an open
/// [`Group`](crate::Group) then needs no cleanup code to drop the group, so the compiler can keep
/// the group in registers.
#[cold]
#[inline(never)]
pub(crate) extern "C" fn add_slowly(slot: u32, n: u64) {
    apply(Update::Add { slot, n });
}
