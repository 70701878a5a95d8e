//! The epoch determines the snapshot that an update belongs to. A [cut](crate::cut) flips to
//! the next epoch, and then reads the updates of the old one.
//!
//! A single word holds the epoch's number and two flags for the phase of the cut.

use crate::sync::{AtomicU64, Ordering};

/// Set while the cut is closing the gates or keeping them closed. (An open gate lets a thread
/// record on the fast path.) No gate may open while this flag is set.
const CLOSING: u64 = 1;
/// Set when the cut flips to this epoch, and cleared when the cut has read the gauges. A cut that
/// flips more than once keeps the flag set until after its last flip.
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

    /// Returns the same epoch with [`CLOSING`] set.
    pub(crate) fn closing(self) -> Epoch {
        Epoch(self.0 | CLOSING)
    }

    /// Returns the same epoch with [`CLOSING`] cleared.
    pub(crate) fn reopened(self) -> Epoch {
        Epoch(self.0 & !CLOSING)
    }

    /// Returns the next epoch, with the cut still in progress.
    pub(crate) fn flipped(self) -> Epoch {
        // The word stores `number() - 1`, so storing `number()` advances the epoch by one.
        Epoch(self.number() << NUMBER_SHIFT | CUTTING)
    }

    /// Returns the same epoch as it is after the cut, with both flags cleared.
    pub(crate) fn after_cut(self) -> Epoch {
        Epoch(self.0 & !(CUTTING | CLOSING))
    }
}

/// The atomic epoch word. Only the cut writes it.
#[derive(Debug)]
pub(crate) struct EpochCell(pub(crate) AtomicU64);

impl EpochCell {
    /// Loads the epoch with acquire ordering, so that the caller sees what the cut did before
    /// storing it: closing the gates, or reading the gauges.
    pub(crate) fn load(&self) -> Epoch {
        Epoch(self.0.load(Ordering::Acquire))
    }

    pub(crate) fn store(&self, epoch: Epoch) {
        self.0.store(epoch.0, Ordering::Release);
    }
}

/// Returns 0 for an even epoch number and 1 for an odd one. This is the index of the epoch's shared
/// buffer, because consecutive epochs alternate between the two shared buffers.
pub(crate) fn parity(epoch: u64) -> usize {
    epoch as usize % 2
}
