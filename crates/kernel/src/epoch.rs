//! The epoch: a single word that holds the phase of the cut and determines the snapshot that an
//! update belongs to.

use crate::sync::{AtomicU64, Ordering};

/// The cut is closing the gates that enable the fast path, or keeps them closed. No gate may open.
const CLOSING: u64 = 1;
/// The cut has flipped to this epoch, and either has not read the gauges yet or may flip again.
const CUTTING: u64 = 2;
/// The bits above the two flags count the flips.
const NUMBER_SHIFT: u32 = 2;

/// A value of the epoch word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Epoch(u64);

impl Epoch {
    /// Returns the epoch's number, which starts at 1 and increases with each flip.
    pub(crate) fn number(self) -> u64 {
        (self.0 >> NUMBER_SHIFT) + 1
    }

    pub(crate) fn is_closing(self) -> bool {
        self.0 & CLOSING != 0
    }

    pub(crate) fn is_cutting(self) -> bool {
        self.0 & CUTTING != 0
    }

    pub(crate) fn closing(self) -> Epoch {
        Epoch(self.0 | CLOSING)
    }

    pub(crate) fn reopened(self) -> Epoch {
        Epoch(self.0 & !CLOSING)
    }

    /// Returns the next epoch, with the cut still in progress.
    pub(crate) fn flipped(self) -> Epoch {
        Epoch(self.number() << NUMBER_SHIFT | CUTTING)
    }

    /// Returns the same epoch as it is after the cut, with both flags cleared.
    pub(crate) fn finished(self) -> Epoch {
        Epoch(self.0 & !(CUTTING | CLOSING))
    }
}

/// The atomic epoch word. Only the cut writes it.
#[derive(Debug)]
pub(crate) struct EpochCell(pub(crate) AtomicU64);

impl EpochCell {
    /// Acquires what the cut did before it stored this value: closing the gates, or reading the
    /// gauges.
    pub(crate) fn load(&self) -> Epoch {
        Epoch(self.0.load(Ordering::Acquire))
    }

    pub(crate) fn store(&self, epoch: Epoch) {
        self.0.store(epoch.0, Ordering::Release);
    }
}

/// Returns the index, 0 or 1, of the shared bank and the guest count that the epoch with this
/// number uses.
pub(crate) fn parity(epoch: u64) -> usize {
    epoch as usize % 2
}
