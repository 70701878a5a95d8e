//! The values that the HDR buckets of a histogram series omit, such as the negative values that an
//! adapter passes on.
//!
//! Few series ever have such a value, so the first one allocates their storage: the
//! [cells](tachometer_model::histogram::float) of a float histogram. From then on, snapshots have the metric
//! as a float histogram with the same bounds, whose rows add the cells to the HDR buckets.

use super::Registration;
use std::sync::{Arc, Weak};
use tachometer_kernel::retire;
use tachometer_kernel::slots::SlotRange;
use tachometer_support::map::Map;

/// The cells of one series. They are freed with this value.
#[derive(Debug)]
pub(crate) struct OmittedCells(pub(crate) SlotRange);

impl Drop for OmittedCells {
    fn drop(&mut self) {
        retire(self.0);
    }
}

/// The cells of a registry's series, by the slot of their HDR buckets.
///
/// An entry is valid while its registration exists, because that keeps the slot from being reused.
#[derive(Debug, Default)]
pub(crate) struct Omitted(Map<usize, (Weak<Registration>, Arc<OmittedCells>)>);

impl Omitted {
    pub(crate) fn get(&self, slot: usize) -> Option<&Arc<OmittedCells>> {
        let (owner, cells) = self.0.get(&slot)?;
        (owner.strong_count() > 0).then_some(cells)
    }

    pub(super) fn insert(
        &mut self,
        owner: &Arc<Registration>,
        slot: usize,
        cells: Arc<OmittedCells>,
    ) {
        self.0.insert(slot, (Arc::downgrade(owner), cells));
    }

    /// Frees the cells of the series that are gone, and returns a copy of the rest.
    pub(crate) fn prune_and_copy(&mut self) -> Omitted {
        self.0.retain(|_, (owner, _)| owner.strong_count() > 0);
        Omitted(self.0.clone())
    }

    /// Prepares to add the ended series in the slot `from` to the series of `owner` in the slot `to`.
    /// If both have cells, returns their ranges for the caller to add.
    pub(super) fn merge(
        &mut self,
        from: usize,
        owner: &Arc<Registration>,
        to: usize,
    ) -> Option<(SlotRange, SlotRange)> {
        let ended = self.get(from)?.clone();
        let Some(exported) = self.get(to) else {
            self.insert(owner, to, ended);
            return None;
        };
        Some((ended.0, exported.0))
    }
}
