//! Formats the label values that a key holds only as digests.
//!
//! That runs the application's `Display`, which may block. The thread must therefore not be
//! [busy](Busy), because `fork` waits for busy threads. But formatting allocates, and an allocator
//! that records must not format again without end, so a flag of its own marks the thread.

use std::cell::Cell;
use tachometer_kernel::sync::reentrancy::Busy;

/// Returns the text of each label value.
pub(crate) type Format<'a> = Option<&'a dyn Fn() -> Vec<String>>;

thread_local!(static IS_FORMATTING: Cell<bool> = const { Cell::new(false) });

/// Whether the thread may format labels and take the registry's locks. It may not if it is already
/// inside the engine, for example because a global allocator records metrics.
pub(crate) fn may_add_series() -> bool {
    Busy::begin().is_some() && !IS_FORMATTING.get()
}

/// Calls `format`, and passes its result to `f`, for which the thread is busy.
pub(super) fn with_texts<T>(format: &dyn Fn() -> Vec<String>, f: impl FnOnce(&[String]) -> T) -> T {
    /// Restores the flag, also after a panic.
    struct Formatting(bool);

    impl Drop for Formatting {
        fn drop(&mut self) {
            IS_FORMATTING.set(self.0);
        }
    }

    let formatting = Formatting(IS_FORMATTING.replace(true));
    let texts = format();
    let _busy = Busy::enter();
    drop(formatting);
    let result = f(&texts);
    // Free them while the thread is busy, so that the allocator cannot reenter here either.
    drop(texts);
    result
}
