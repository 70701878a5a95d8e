//! `UpDownCounter`: a count that can increase and decrease.

use super::handle::scalar_handle;
use super::methods::prelude::*;

scalar_handle! {
    /// A count that can increase and decrease, such as the number of requests in progress,
    /// connections, queued items or bytes in use.
    ///
    /// As with a [`Counter`](crate::Counter), each thread keeps its own part of the count, and an
    /// update has the same cost. The count is exported as a gauge. One thread may subtract what
    /// another added. If a complete snapshot includes a decrement, it also includes every increment
    /// that happened before that decrement.
    ///
    /// ```
    /// use tachometer::UpDownCounter;
    /// static OPEN: UpDownCounter = UpDownCounter::new("connections_open", "Connections now open.");
    /// let connection = OPEN.track(1); // subtracts 1 when it is dropped
    /// OPEN.inc();
    /// drop(connection);
    /// assert_eq!(OPEN.value(), 1);
    /// ```
    UpDownCounter,
    /// A borrowed reference to an up-down counter. Family lookups return it, and
    /// [`Group`](crate::Group) methods accept it.
    UpDownCounterRef
}

impl UpDownCounter {
    up_down_methods!([&]);
}

impl UpDownCounterRef<'_> {
    up_down_methods!([]);
}
