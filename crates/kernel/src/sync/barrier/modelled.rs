//! `membarrier` under loom.
//!
//! Each thread has a word. The light half swaps the thread's own word, and the heavy half swaps all
//! of them. So a light half is ordered before or after each heavy half, but not with a fence or
//! with the light half of another thread.

use crate::storage::modelled::keep;
use crate::sync::{AtomicU32, Ordering, fence};
use std::cell::Cell;

/// The maximum number of threads of a model that use the light half.
const THREADS: usize = 4;

thread_local! {
    static WORDS: Cell<&'static [AtomicU32]> = const { Cell::new(&[]) };
    static TAKEN: Cell<usize> = const { Cell::new(0) };
}
loom::thread_local!(static OWN: usize = TAKEN.replace(TAKEN.get() + 1));

pub(crate) fn begin() {
    WORDS.set(keep([0; THREADS].map(AtomicU32::new)));
    TAKEN.set(0);
}

pub(super) fn light() {
    WORDS.get()[OWN.with(|own| *own)].swap(0, Ordering::AcqRel);
}

pub(super) fn register() -> bool {
    true
}

pub(super) fn run() -> bool {
    for word in WORDS.get() {
        word.swap(0, Ordering::AcqRel);
    }
    fence(Ordering::SeqCst);
    true
}
