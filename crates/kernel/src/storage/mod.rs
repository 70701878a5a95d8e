//! The memory that threads record in.
//!
//! [`ArenaPtr`] does the pointer arithmetic, [`layout`] defines the offsets, and an [`arena`] is a
//! reserved range of address space that holds two buffers. Each buffer holds the updates of
//! one epoch; see the [crate documentation](crate).

pub(crate) mod arena;
pub(crate) mod layout;
#[cfg(tachometer_loom)]
pub(crate) mod modelled;
#[cfg(not(any(tachometer_loom, tachometer_portable)))]
mod native;
#[cfg(tachometer_portable)]
mod portable;

use crate::sync::Ordering;
#[cfg(tachometer_loom)]
pub(crate) use modelled::ArenaPtr;
#[cfg(not(any(tachometer_loom, tachometer_portable)))]
pub(crate) use native::ArenaPtr;
#[cfg(tachometer_portable)]
pub(crate) use portable::ArenaPtr;

impl ArenaPtr {
    /// A relaxed load.
    #[inline(always)]
    pub(crate) fn load(self, offset: usize) -> u64 {
        self.word(offset).load(Ordering::Relaxed)
    }

    /// A relaxed load of a word that no other thread is writing. A loom model fails if there is a
    /// concurrent write.
    #[inline(always)]
    pub(crate) fn load_exclusive(self, offset: usize) -> u64 {
        if cfg!(tachometer_loom) { self.load_unsync(offset) } else { self.load(offset) }
    }

    /// Whether the [gate](layout::SCALAR_GATE) at offset `GATE` holds a limit greater than `value`.
    /// The load is relaxed.
    #[cfg(any(tachometer_loom, tachometer_portable, not(target_arch = "x86_64")))]
    #[inline(always)]
    pub(crate) fn gate_admits<const GATE: usize>(self, value: u64) -> bool {
        self.load(GATE) > value
    }

    /// Whether the gate at offset `GATE` is above zero.
    #[cfg(any(tachometer_loom, tachometer_portable, not(target_arch = "x86_64")))]
    #[inline(always)]
    pub(crate) fn is_gate_open<const GATE: usize>(self) -> bool {
        self.gate_admits::<GATE>(0)
    }

    /// Whether the buffer's state is zero, meaning that no update or group is in progress. The load
    /// is relaxed.
    #[cfg(any(tachometer_loom, tachometer_portable, not(target_arch = "x86_64")))]
    #[inline(always)]
    pub(crate) fn is_idle(self) -> bool {
        self.load(layout::STATE) == 0
    }

    /// A relaxed store.
    #[inline(always)]
    pub(crate) fn store(self, offset: usize, value: u64) {
        self.word(offset).store(value, Ordering::Relaxed);
    }

    /// Adds to a word that no other thread is writing. This needs no atomic read-modify-write, so
    /// on x86-64 it compiles to one instruction without a lock prefix.
    #[inline(always)]
    pub(crate) fn add_exclusive(self, offset: usize, n: u64) {
        self.store(offset, self.load_exclusive(offset).wrapping_add(n));
    }

    /// Returns the value of a word that no other thread is writing, and sets the word to zero. A
    /// word that is zero is not written, so its page need not be resident.
    #[inline(always)]
    pub(crate) fn take(self, offset: usize) -> u64 {
        let value = self.load_exclusive(offset);
        if value != 0 {
            self.store(offset, 0);
        }
        value
    }
}
