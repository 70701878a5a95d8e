//! The state of a standalone series in one registry.

use super::cells::Series;
use super::inclusion::View;
use super::metric::Type;
use once_cell::race::OnceBox;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::sync::held::{Held, lock};
use tachometer_model::layout::{Predecessor, ValueSource};

/// The slots of a standalone series, and its state in one registry. The state is used under the
/// registry's lock.
#[derive(Debug)]
pub(crate) struct BorrowedSlots {
    series: Arc<Series>,
    /// The inclusion to notify if the registry evicts the series.
    view: Weak<View>,
    /// Whether the series has ended but must be kept until a snapshot has included it.
    pub(crate) is_deferred: AtomicBool,
    /// Whether the series is an integer counter in a family of float counters.
    is_widened: AtomicBool,
    /// The number of inclusions beyond the first. The series is registered once, and ends with the
    /// last inclusion.
    pub(crate) extra_inclusions: AtomicU32,
    /// Allocated on first use, because most series never need it.
    lineage: OnceBox<Mutex<Lineage>>,
}

/// The outcome of the [rules](crate::registry::resume) for a series that was reset or registered
/// again.
#[derive(Debug, Default)]
struct Lineage {
    /// The registration ID that the series was given when it last restarted.
    restarted_id: Option<u64>,
    /// The earlier series that this one continues.
    predecessor: Option<Predecessor>,
}

impl BorrowedSlots {
    pub(super) fn new(series: Arc<Series>, view: Weak<View>) -> BorrowedSlots {
        let (is_deferred, is_widened, extra_inclusions, lineage) = Default::default();
        BorrowedSlots { series, view, is_deferred, is_widened, extra_inclusions, lineage }
    }

    pub(crate) fn series(&self) -> &Arc<Series> {
        &self.series
    }

    pub(crate) fn source(&self) -> ValueSource {
        let slot = self.series.slot as usize;
        let storage = match self.series.value_type() {
            Type::Histogram(_) => {
                // Relaxed: `detail` was set under the registry's lock, before the series was
                // registered.
                ValueSource::Buckets { slot, detail: self.series.detail.load(Ordering::Relaxed) }
            }
            Type::SignedGauge => ValueSource::Integer { slot, is_signed: true },
            Type::UnsignedGauge => ValueSource::Integer { slot, is_signed: false },
            Type::Counter if self.is_widened.load(Ordering::Relaxed) => {
                ValueSource::Integer { slot, is_signed: false }
            }
            _ => ValueSource::Cells(slot),
        };
        match self.lineage.get().and_then(|lineage| lock(lineage).predecessor.clone()) {
            Some(predecessor) => ValueSource::Resumed(Arc::new((storage, predecessor))),
            None => storage,
        }
    }

    /// Makes snapshots report an integer counter as a float counter.
    pub(crate) fn widen(&self) {
        self.is_widened.store(true, Ordering::Relaxed);
    }

    /// Makes readers treat the series as a continuation of `predecessor`.
    pub(crate) fn continue_from(&self, predecessor: Predecessor) {
        self.lineage().predecessor = Some(predecessor);
    }

    /// Makes readers treat the series as a new one, with the registration ID `id`.
    pub(crate) fn restart(&self, id: u64) {
        *self.lineage() = Lineage { restarted_id: Some(id), predecessor: None };
    }

    /// The ID of the last [restart](BorrowedSlots::restart).
    pub(crate) fn restarted_id(&self) -> Option<u64> {
        lock(self.lineage.get()?).restarted_id
    }

    fn lineage(&self) -> Held<'_, Lineage> {
        lock(self.lineage.get_or_init(Box::default))
    }

    /// Whether a handle, a metric or another registry also references the series.
    pub(crate) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.series) > 1
    }

    /// Records that the registry has evicted the series while it is still live. The caller holds
    /// the registry's lock.
    pub(crate) fn evicted(&self) {
        if let Some(view) = self.view.upgrade() {
            view.refuse(&self.series);
        }
    }
}
