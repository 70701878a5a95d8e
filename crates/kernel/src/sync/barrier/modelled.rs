//! A model of `membarrier` for loom. Recording threads run the *light half* of the
//! [barrier](super), and the thread that collects their updates runs the *heavy half*.
//!
//! Each thread has an atomic word. The light half of the barrier swaps the thread's own word, and
//! the heavy half swaps all of them. So a light half is ordered before or after each heavy half,
//! but is not ordered relative to a fence or to the light half of another thread.

use crate::storage::modelled::keep_for_execution;
use crate::sync::{AtomicU32, Ordering, fence};
use std::cell::Cell;

/// The maximum number of threads of a model that use the light half.
const THREADS: usize = 4;

thread_local! {
    // Loom runs all threads of a model on one operating system thread, so they share these two.
    static WORDS: Cell<&'static [AtomicU32]> = const { Cell::new(&[]) };
    static NEXT_INDEX: Cell<usize> = const { Cell::new(0) };
}
loom::thread_local!(static THREAD_INDEX: usize = NEXT_INDEX.replace(NEXT_INDEX.get() + 1));

/// Creates the words for a new execution of a model.
pub(crate) fn begin_execution() {
    WORDS.set(keep_for_execution([0; THREADS].map(AtomicU32::new)));
    NEXT_INDEX.set(0);
}

pub(super) fn light() {
    WORDS.get()[THREAD_INDEX.with(|index| *index)].swap(0, Ordering::AcqRel);
}

pub(super) fn register() -> bool {
    true
}

/// The heavy half of the barrier. It always succeeds.
pub(super) fn run() -> bool {
    for word in WORDS.get() {
        word.swap(0, Ordering::AcqRel);
    }
    fence(Ordering::SeqCst);
    true
}
