//! The state of a [standalone](crate::standalone) series in one registry.
//!
//! Standalone metrics are built on registries, so a registry knows their series only through the
//! trait [`StandaloneSeries`].

use once_cell::race::OnceBox;
use std::any::Any;
use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::locks;
use tachometer_kernel::sync::held::{Held, lock};
use tachometer_model::layout::{Predecessor, ValueSource};

/// A series that owns its slots and lends them to registries.
pub(crate) trait StandaloneSeries: Any + Debug + Send + Sync {
    /// Returns where snapshots find the value. The caller holds the registry's lock.
    fn source(&self) -> ValueSource;

    /// Whether the series is a counter whose slot holds the bits of an `f64`.
    fn is_float_counter(&self) -> bool;

    /// Returns the bits of a counter, including every update that happens before the call.
    fn bits(&self) -> u64;

    /// Whether this series belongs to the same metric as `old`, and each of its counts in the last
    /// cut is at least that of `old`.
    fn continues(&self, old: &dyn StandaloneSeries, cutter: &Cutter) -> bool;
}

/// The slots of a standalone series, and its state in one registry. The state is used under the
/// registry's lock.
#[derive(Debug)]
pub(crate) struct BorrowedSlots {
    series: Arc<dyn StandaloneSeries>,
    /// The list that receives the series if the registry evicts it.
    refused: Weak<RefusedSeries>,
    /// Allocated on first use, because most series never need it.
    state: OnceBox<Mutex<State>>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// Whether the series has ended but must be kept until a snapshot has included it.
    pub(super) is_deferred: bool,
    /// Whether the series is an integer counter that snapshots report as a float counter.
    pub(super) is_widened: bool,
    /// The number of inclusions beyond the first. The series is registered once, and ends with the
    /// last inclusion.
    pub(super) extra_inclusions: u32,
    /// The registration ID that the series was given when it last [restarted](super::resume).
    pub(super) restarted_id: Option<u64>,
    /// The earlier series that readers treat this one as a continuation of.
    pub(super) predecessor: Option<Predecessor>,
}

impl BorrowedSlots {
    pub(crate) fn new(series: Arc<dyn StandaloneSeries>, refused: &Arc<RefusedSeries>) -> Self {
        BorrowedSlots { series, refused: Arc::downgrade(refused), state: OnceBox::new() }
    }

    pub(super) fn series(&self) -> &Arc<dyn StandaloneSeries> {
        &self.series
    }

    /// Locks the state, and allocates it if necessary.
    pub(super) fn state(&self) -> Held<'_, State> {
        lock(self.state.get_or_init(Box::default))
    }

    /// Locks the state, or returns `None` if it was never changed from the default.
    pub(super) fn existing_state(&self) -> Option<Held<'_, State>> {
        self.state.get().map(lock)
    }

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
    /// Locked only under [`locks::setup`] or [`locks::cutter`], which `fork` waits for.
    list: Mutex<Vec<Weak<dyn StandaloneSeries>>>,
    /// Relaxed: if a load misses a refusal, the series is published for the next snapshot.
    has_series: AtomicBool,
}

impl RefusedSeries {
    /// Adds `series`. The caller holds [`locks::setup`] or [`locks::cutter`].
    pub(crate) fn push(&self, series: Weak<dyn StandaloneSeries>) {
        lock(&self.list).push(series);
        self.has_series.store(true, Ordering::Relaxed);
    }

    /// Returns `true` if there are no series. This takes no lock.
    pub(crate) fn is_empty(&self) -> bool {
        !self.has_series.load(Ordering::Relaxed)
    }

    /// Keeps and returns the series that still exist and for which `keep` returns `true`.
    pub(crate) fn retain<S: StandaloneSeries>(&self, keep: impl Fn(&S) -> bool) -> Vec<Arc<S>> {
        let _setup = locks::setup();
        let mut kept = Vec::new();
        lock(&self.list).retain(|series| {
            let Some(series) = series.upgrade() else { return false };
            let series: Arc<dyn Any + Send + Sync> = series;
            let series: Arc<S> = series.downcast().expect("a metric's series have one type");
            let is_kept = keep(&series);
            if is_kept {
                kept.push(series);
            }
            is_kept
        });
        self.has_series.store(!kept.is_empty(), Ordering::Relaxed);
        kept
    }
}
