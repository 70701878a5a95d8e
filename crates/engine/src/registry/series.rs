//! A series in the tables of a registry.

use super::held::{HeldSlot, Registration};
use std::sync::Arc;
use tachometer_model::layout::{Labels, ValueSource};

#[derive(Debug)]
pub(crate) struct Series {
    /// Keeps the slots until the series is removed; handles hold it too.
    pub(super) registration: Arc<Registration>,
    /// Its index among the series of `registration`.
    pub(super) index: u32,
    /// Equal to the epoch of the tables if the series was registered after the latest layout was
    /// started.
    pub(super) epoch: u32,
}

impl Series {
    pub(super) fn source(&self) -> ValueSource {
        self.registration.source(self.index as usize)
    }

    pub(super) fn labels(&self) -> &Labels {
        self.registration.labels().nth(self.index as usize).expect("each series has labels")
    }

    /// Whether it is an [external](super::external) series.
    pub(super) fn is_external(&self) -> bool {
        matches!(self.source(), ValueSource::External(..))
    }

    /// Returns the source to use in a layout. If `has_durations` is set, a histogram exports its
    /// pair of slots.
    pub(super) fn layout_source(&self, has_durations: bool) -> ValueSource {
        match self.source() {
            ValueSource::Histogram(slot) if has_durations => ValueSource::Pair(slot),
            source => source,
        }
    }

    /// Holds the slot of the series, if it has one.
    pub(super) fn hold(&self) -> Option<HeldSlot> {
        Some(HeldSlot::sharing(self.source().slot()?, &[&self.registration]))
    }
}
