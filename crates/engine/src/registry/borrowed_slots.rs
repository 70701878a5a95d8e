//! The state of a [standalone](crate::standalone) series in one registry.
//!
//! A standalone series is created outside any registry. It owns its storage slots, and lends them
//! to each registry that includes it.
//!
//! The `standalone` module depends on the `registry` module. To avoid a dependency cycle, a
//! registry accesses standalone series only through the trait [`StandaloneSeries`].

use once_cell::race::OnceBox;
use std::any::Any;
use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::sync::reentrancy::{BusyMutexGuard, lock};
use tachometer_model::layout::Predecessor;
#[cfg(feature = "standalone")]
use tachometer_model::layout::ValueSource;

/// A series that owns its slots and lends them to registries.
pub(crate) trait StandaloneSeries: Any + Debug + Send + Sync {
    /// Returns where snapshots find the value. The caller holds the registry's lock.
    #[cfg(feature = "standalone")]
    fn source(&self) -> ValueSource;

    /// Whether the series is a counter whose slot holds the bits of an `f64`.
    fn is_float_counter(&self) -> bool;

    /// Returns the bits of a counter, including every update that happens before the call.
    fn bits(&self) -> u64;

    /// Whether this series belongs to the same metric as `old`, and none of its counts is lower
    /// than the same count of `old`. The counts are read from the totals in `cutter`.
    fn continues(&self, old: &dyn StandaloneSeries, cutter: &Cutter) -> bool;
}

/// The slots of a standalone series, and its state in one registry. The state is used under the
/// registry's lock.
#[derive(Debug)]
pub(crate) struct BorrowedSlots {
    series: Arc<dyn StandaloneSeries>,
    /// The list to which the series is added if the registry evicts it in favour of a conflicting
    /// metric of the application.
    refused: Weak<RefusedSeries>,
    /// Allocated on first use, because most series never need it.
    state: OnceBox<Mutex<State>>,
}

/// The rarely needed state of a standalone series in one registry.
#[derive(Debug, Default)]
pub(super) struct State {
    /// Whether the series has ended but must be kept until a snapshot has included it.
    pub(super) is_deferred: bool,
    /// Whether the series is an integer counter that snapshots report as a float counter.
    #[cfg(feature = "standalone")]
    pub(super) is_widened: bool,
    /// How many times the series was included in the registry, minus one. The series is registered
    /// only once, and ends when its last inclusion is removed.
    #[cfg(feature = "standalone")]
    pub(super) extra_inclusions: u32,
    /// The registration ID that the series was given when it last [restarted](super::resume), or
    /// stopped waiting for its labels.
    pub(super) restarted_id: Option<u64>,
    /// An earlier series that this series continues. Readers of snapshots treat both as one series.
    pub(super) predecessor: Option<Predecessor>,
}

impl BorrowedSlots {
    #[cfg(feature = "standalone")]
    pub(crate) fn new(series: Arc<dyn StandaloneSeries>, refused: &Arc<RefusedSeries>) -> Self {
        BorrowedSlots { series, refused: Arc::downgrade(refused), state: OnceBox::new() }
    }

    pub(super) fn series(&self) -> &Arc<dyn StandaloneSeries> {
        &self.series
    }

    /// Locks the state, and allocates it if necessary.
    pub(super) fn state(&self) -> BusyMutexGuard<'_, State> {
        lock(self.state.get_or_init(Box::default))
    }

    /// Locks the state, or returns `None` if it was never changed from the default.
    pub(super) fn existing_state(&self) -> Option<BusyMutexGuard<'_, State>> {
        self.state.get().map(lock)
    }

    #[cfg(feature = "standalone")]
    pub(super) fn source(&self) -> ValueSource {
        let Some(state) = self.existing_state() else { return self.series.source() };
        let storage = match self.series.source() {
            ValueSource::Scalar(slot) if state.is_widened => {
                ValueSource::Integer { slot, is_signed: false }
            }
            source => source,
        };
        match &state.predecessor {
            Some(predecessor) => ValueSource::Resumed(Arc::new((storage, predecessor.clone()))),
            None => storage,
        }
    }

    /// Makes readers treat the series as a new one, with the registration ID `id`.
    pub(super) fn restart(&self, id: u64) {
        let mut state = self.state();
        state.restarted_id = Some(id);
        state.predecessor = None;
    }

    /// Whether a handle, a metric or another registry also references the series.
    pub(super) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.series) > 1
    }

    /// Records that the registry has evicted the series while it is still live. The caller holds
    /// the registry's lock.
    pub(super) fn mark_evicted(&self) {
        if let Some(refused) = self.refused.upgrade() {
            refused.push(Arc::downgrade(&self.series));
        }
    }
}

/// The series of one standalone metric that a registry has refused or evicted.
#[derive(Debug, Default)]
pub(crate) struct RefusedSeries {
    list: Mutex<Vec<Weak<dyn StandaloneSeries>>>,
    /// Whether `list` has entries. Relaxed: if a load misses a new entry, that series is only
    /// exported one snapshot later.
    has_series: AtomicBool,
}

impl RefusedSeries {
    /// Adds `series`.
    pub(crate) fn push(&self, series: Weak<dyn StandaloneSeries>) {
        let mut list = lock(&self.list);
        list.push(series);
        self.has_series.store(true, Ordering::Relaxed);
    }

    /// Returns `true` if there are no series. This takes no lock.
    #[cfg(feature = "standalone")]
    pub(crate) fn is_empty(&self) -> bool {
        !self.has_series.load(Ordering::Relaxed)
    }

    /// Removes the series that no longer exist or for which `keep` returns `false`. Returns the
    /// remaining series.
    #[cfg(feature = "standalone")]
    pub(crate) fn retain<S: StandaloneSeries>(&self, keep: impl Fn(&S) -> bool) -> Vec<Arc<S>> {
        let mut remaining = Vec::new();
        let mut list = lock(&self.list);
        list.retain(|series| {
            let Some(series) = series.upgrade() else { return false };
            let series: Arc<dyn Any + Send + Sync> = series;
            let series: Arc<S> = series.downcast().expect("a metric's series have one type");
            let should_keep = keep(&series);
            if should_keep {
                remaining.push(series);
            }
            should_keep
        });
        self.has_series.store(!remaining.is_empty(), Ordering::Relaxed);
        remaining
    }
}
