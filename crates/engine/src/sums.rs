//! Combines series over a label, so that an export has a few series where the process has
//! thousands.
//!
//! Two settings do this. [`SumOver`] sums counters and histograms. [`Worst`](crate::Worst) does the
//! same, but also exports the worst values of the label separately, such as the ten longest of
//! thousands of queues. Each value of the label is called a *group*, and the sum of the groups that
//! are not exported separately is the *remainder*. A [`Filter`] omits series before they are
//! combined, and sums metrics of any kind over the labels that it drops.
//!
//! If a program [records a remainder](crate::adapter::declare_remainder) itself, those metrics go
//! through the same steps without any setting. An export that has nothing to combine passes its
//! snapshots on unchanged.
//!
//! | Module | Step |
//! |---|---|
//! | `members` | Finds the families that make up one metric. |
//! | `selector` | Matches series by their names and labels. |
//! | `filter` | Decides which series are exported, and which labels they lose. |
//! | `unmatched` | Logs the selectors of a filter that match no series, or cannot be followed. |
//! | `rules` | Decides which sum a series belongs to. |
//! | `gauges` | Decides whether a gauge is summed, or combined in another way. |
//! | `tracker` | Keeps the final values of removed series. It sees every snapshot. |
//! | `plan` | Computes the sums. This and the following steps run only for an export. |
//! | `bounds` | Omits the summed buckets whose bounds some parts lack. |
//! | `ranking` | Selects the worst groups. |
//! | `breakdown` | Divides the increases of one sum between those groups and the remainder. |
//! | `split` | Replaces each sum by its parts, and combines gauges. |
//! | `totals` | Replaces histograms whose buckets are dropped by their count and sum. |

mod amount;
mod bounds;
mod breakdown;
mod filter;
mod gauges;
mod members;
mod plan;
mod ranking;
mod rules;
mod selector;
mod split;
mod totals;
mod tracker;
mod unmatched;

pub use filter::Filter;
pub use rules::SumOver;
pub use selector::{LabelTest, SelectorParser};
pub use tracker::{SumState, SumTracker};

use crate::aggregate::handle::EngineHandle;
use crate::degraded::Part;
use plan::Plan;
use split::Splitter;
use std::sync::Arc;
use tachometer_model::snapshot::{Columns, Snapshot, SnapshotExt as _};
use totals::BucketRemover;

/// Derives snapshots in which metrics are combined over labels, for one reader.
#[derive(Debug)]
pub struct LabelSums {
    tracker: Arc<SumTracker>,
    plan: Plan,
    splitter: Splitter,
    bucket_remover: BucketRemover,
    exports_rejected_records: bool,
    /// The latest result, which is reused until there is a newer snapshot.
    last: Option<Arc<Snapshot>>,
}

impl LabelSums {
    /// Subscribes to `engine`, and combines series as `sum_over` and the engine's
    /// [`Worst`](crate::Worst) setting specify.
    pub fn new(engine: &EngineHandle, sum_over: &SumOver) -> LabelSums {
        LabelSums::with_filter(engine, sum_over, Filter::new())
    }

    /// Like [`LabelSums::new`], and also applies `filter`.
    pub fn with_filter(engine: &EngineHandle, sum_over: &SumOver, filter: Filter) -> LabelSums {
        let tracker = SumTracker::new(engine, engine.latest(), sum_over, filter, Part::Http);
        let subscriber = Arc::downgrade(&tracker);
        engine.subscribe_without_increases(subscriber);
        LabelSums::with_tracker(tracker)
    }

    /// Creates a reader that shares `tracker`. The caller must pass every snapshot to `tracker`.
    pub fn with_tracker(tracker: Arc<SumTracker>) -> LabelSums {
        let splitter = Splitter::new(&tracker.engine);
        LabelSums {
            exports_rejected_records: tracker.rules.filter.exports_rejected_records(),
            tracker,
            plan: Plan::default(),
            splitter,
            bucket_remover: BucketRemover::default(),
            last: None,
        }
    }

    /// Returns `snapshot` with the chosen metrics combined. If the tracker has already seen a later
    /// snapshot, the result may be based on that snapshot instead.
    pub fn combine(&mut self, snapshot: &Arc<Snapshot>) -> Arc<Snapshot> {
        // Advance first, because the tracker may cease to be idle with this snapshot.
        let state = self.tracker.advance(snapshot.clone());
        if self.tracker.is_idle() {
            return snapshot.clone();
        }
        let combined = self.cached(snapshot).unwrap_or_else(|| self.combine_state(&state));
        self.remove_buckets(combined)
    }

    /// Replaces the histograms whose buckets the filter drops by their count and sum.
    pub fn remove_buckets(&mut self, snapshot: Arc<Snapshot>) -> Arc<Snapshot> {
        if self.tracker.is_idle() {
            return snapshot;
        }
        self.bucket_remover.apply(&self.tracker.rules.filter, snapshot)
    }

    /// Like [`LabelSums::combine`], but for the snapshot in `state`, which may be older than the
    /// tracker's latest. The caller can add removed series to the result, and must then pass it to
    /// [`LabelSums::remove_buckets`].
    pub fn combine_state(&mut self, state: &SumState) -> Arc<Snapshot> {
        let snapshot = &state.latest;
        let rules = &self.tracker.rules;
        if rules.is_empty() {
            return snapshot.clone();
        }
        if let Some(last) = self.cached(snapshot) {
            return last;
        }
        if !self.plan.is_current(rules, &snapshot.columns().layout) {
            self.plan = Plan::new(rules, state, std::mem::take(&mut self.plan));
        }
        let mut columns = self.plan.columns(state, self.last.as_deref().map(Snapshot::columns));
        if rules.has_remainders() {
            self.splitter.apply(rules, &self.plan, snapshot, &mut columns);
        }
        let combined = if self.exports_rejected_records {
            snapshot.with_columns(columns)
        } else {
            // The rejected records are in the header, which `filtered` clears.
            snapshot.with_columns(Columns::default()).filtered(|_, _| false).with_columns(columns)
        };
        self.last.insert(Arc::new(combined)).clone()
    }

    /// Returns the latest result, unless it is older than `snapshot`.
    fn cached(&self, snapshot: &Snapshot) -> Option<Arc<Snapshot>> {
        self.last.clone().filter(|last| last.generation() >= snapshot.generation())
    }
}
