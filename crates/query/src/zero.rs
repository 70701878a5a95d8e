//! Tells sources that a selector is read by `rate`, `increase` or `irate`.
//!
//! A source that knows when a counter started can then add a sample of zero before its first one. Being a property of the thread,
//! this also reaches a source through wrappers that do not know about it.

use std::cell::Cell;

thread_local! {
    static FROM_ZERO: Cell<bool> = const { Cell::new(false) };
}

/// Sets [`counts_from_zero`] until it is dropped.
pub(crate) struct FromZero(bool);

impl FromZero {
    pub(crate) fn set(from_zero: bool) -> FromZero {
        FromZero(FROM_ZERO.replace(from_zero))
    }
}

impl Drop for FromZero {
    fn drop(&mut self) {
        FROM_ZERO.set(self.0);
    }
}

/// Whether the series that this thread selects should include the zeros from which counters started.
pub fn counts_from_zero() -> bool {
    FROM_ZERO.get()
}
