//! Combines series over a label, so that an export has a few series where the process has
//! thousands.
//!
//! Two settings do this. [`SumOver`] sums counters and histograms. [`Worst`](crate::Worst) does the
//! same, but also exports the worst values of the label separately, such as the ten longest of
//! thousands of queues. Each value of the label is called a *group*, and the sum of the groups that
//! are not exported separately is the *remainder*.
//!
//! | Module | Step |
//! |---|---|
//! | `rules` | Decides which sum a series belongs to. |
//! | `tracker` | Keeps the final values of removed series. It sees every snapshot. |
//! | `plan` | Computes the sums. This and the following steps run only for an export. |
//! | `ranking` | Selects the worst groups. |
//! | `breakdown` | Divides the increases of one sum between those groups and the remainder. |
//! | `split` | Replaces each sum by its parts, and combines gauges. |

mod amount;
mod breakdown;
mod plan;
mod ranking;
mod rules;
mod split;
mod tracker;

pub use rules::SumOver;
pub use tracker::{SumState, SumTracker};

use crate::aggregate::handle::EngineHandle;
use crate::degraded::Part;
use plan::Plan;
use split::Splitter;
use std::sync::Arc;
use tachometer_model::snapshot::{Snapshot, SnapshotExt as _};

/// Derives snapshots in which metrics are combined over labels, for one reader.
#[derive(Debug)]
pub struct LabelSums {
    tracker: Arc<SumTracker>,
    plan: Plan,
    /// `None` if the engine has no `Worst` setting.
    splitter: Option<Splitter>,
    /// The latest result, which is reused until there is a newer snapshot.
    last: Option<Arc<Snapshot>>,
}

impl LabelSums {
    /// Subscribes to `engine`, and combines series as `sum_over` and the engine's
    /// [`Worst`](crate::Worst) setting specify. Returns `None` if nothing is to be combined.
    pub fn new(engine: &EngineHandle, sum_over: &SumOver) -> Option<LabelSums> {
        let tracker = SumTracker::new(engine, engine.latest(), sum_over, Part::Http)?;
        let subscriber = Arc::downgrade(&tracker);
        engine.subscribe_without_increases(subscriber);
        Some(LabelSums::with_tracker(tracker))
    }

    /// Creates a reader that shares `tracker`. The caller must pass every snapshot to `tracker`.
    pub fn with_tracker(tracker: Arc<SumTracker>) -> LabelSums {
        let splitter =
            tracker.rules.worst.as_ref().map(|worst| Splitter::new(&tracker.engine, worst));
        LabelSums { tracker, plan: Plan::default(), splitter, last: None }
    }

    /// Returns `snapshot` with the chosen metrics combined. If the tracker has already seen a later
    /// snapshot, the result may be based on that snapshot instead.
    pub fn combine(&mut self, snapshot: &Arc<Snapshot>) -> Arc<Snapshot> {
        self.cached(snapshot)
            .unwrap_or_else(|| self.combine_state(&self.tracker.advance(snapshot.clone())))
    }

    /// Like [`LabelSums::combine`], but for the snapshot in `state`, which may be older than the
    /// tracker's latest.
    pub fn combine_state(&mut self, state: &SumState) -> Arc<Snapshot> {
        let snapshot = &state.latest;
        let rules = &self.tracker.rules;
        if let Some(last) = self.cached(snapshot) {
            return last;
        }
        if self.plan.source_layout_id != snapshot.columns().layout.id {
            self.plan = Plan::new(rules, state, std::mem::take(&mut self.plan));
        }
        let mut columns = self.plan.columns(state);
        if let Some(splitter) = &mut self.splitter {
            splitter.apply(rules, &self.plan, snapshot, &mut columns);
        }
        self.last.insert(Arc::new(snapshot.with_columns(columns))).clone()
    }

    /// Returns the latest result, unless it is older than `snapshot`.
    fn cached(&self, snapshot: &Snapshot) -> Option<Arc<Snapshot>> {
        self.last.clone().filter(|last| last.generation() >= snapshot.generation())
    }
}
