//! Counts the memory of the labels that the history keeps alive.
//!
//! Several series can share a label set. A set can be composed of other sets, its parts, which can
//! also be shared. Each set is counted once.

use crate::column::ALLOCATION_OVERHEAD;
use foldhash::fast::RandomState;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use tachometer_engine::naming::Labels;

/// The memory of an entry in [`OwnedLabels::sets`]. It is doubled because the table may be half
/// empty, and the extra byte is the table's control byte.
const ENTRY_BYTES: usize = 2 * (size_of::<(usize, Set)>() + 1);

/// The label sets that count toward the history's memory, and their total size.
#[derive(Debug, Default)]
pub(crate) struct OwnedLabels {
    /// The counted label sets, by address. The addresses stay valid because the series keep the
    /// sets alive.
    sets: HashMap<usize, Set, RandomState>,
    bytes: usize,
}

#[derive(Debug)]
struct Set {
    /// The number of series and of other sets that refer to this one.
    ref_count: u32,
    /// This set's share of [`OwnedLabels::bytes`].
    bytes: u32,
}

/// Returns the memory of one label set in bytes, excluding its parts.
fn shallow_bytes(labels: &Labels) -> usize {
    labels.shallow_bytes(ALLOCATION_OVERHEAD) + ENTRY_BYTES
}

/// Returns the memory of `labels` in bytes, assuming that no other series shares any part of them.
pub(super) fn unshared_bytes(labels: &Labels) -> usize {
    shallow_bytes(labels) + labels.parts().into_iter().flatten().map(unshared_bytes).sum::<usize>()
}

impl OwnedLabels {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds the labels of a series, which must keep them alive until they are
    /// [removed](Self::remove).
    pub(super) fn add(&mut self, labels: &Labels) {
        match self.sets.entry(labels.address()) {
            Entry::Occupied(set) => set.into_mut().ref_count += 1,
            Entry::Vacant(entry) => {
                let bytes = u32::try_from(shallow_bytes(labels)).unwrap_or(u32::MAX);
                entry.insert(Set { ref_count: 1, bytes });
                self.bytes += bytes as usize;
                for part in labels.parts().into_iter().flatten() {
                    self.add(part);
                }
            }
        }
    }

    pub(super) fn remove(&mut self, labels: &Labels) {
        let Entry::Occupied(mut set) = self.sets.entry(labels.address()) else { return };
        set.get_mut().ref_count -= 1;
        if set.get().ref_count == 0 {
            self.bytes -= set.remove().bytes as usize;
            for part in labels.parts().into_iter().flatten() {
                self.remove(part);
            }
            if self.sets.len() < self.sets.capacity() / 4 {
                self.sets.shrink_to_fit();
            }
        }
    }

    /// The number of distinct sets and parts.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.sets.len()
    }
}
