//! Combines series over a label, so that an export has a few series where the process has
//! thousands.
//!
//! Two settings do this. [`SumOver`] sums counters and histograms. [`Worst`](crate::Worst) does the
//! same, and then splits the worst groups out of each sum. A *group* is one value of the label that
//! `Worst` names, and the *remainder* is what is left of the sum. An *ended* series is one that has
//! expired or was unregistered.
//!
//! | Module | Step |
//! |---|---|
//! | `rules` | Decides which sum a series belongs to. |
//! | `tracker` | Keeps the final values of ended series. It sees every snapshot. |
//! | `plan` | Computes the sums. This and the following steps run only for an export. |
//! | `ranking` | Selects the worst groups. |
//! | `account` | Divides the increases of one sum between those groups and the remainder. |
//! | `split` | Replaces each sum by its parts, and combines gauges. |

mod account;
mod amount;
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
use split::Split;
use std::sync::Arc;
use tachometer_model::snapshot::{Snapshot, SnapshotExt as _};

/// Derives snapshots in which metrics are combined over labels, for one reader.
#[derive(Debug)]
pub struct LabelSums {
    tracker: Arc<SumTracker>,
    plan: Plan,
    /// `None` if the engine has no `Worst` setting.
    split: Option<Split>,
    /// The latest result, which is reused until there is a newer snapshot.
    last: Option<Arc<Snapshot>>,
}

impl LabelSums {
    /// Subscribes to `engine`, and combines series as `sum_over` and the engine's
    /// [`Worst`](crate::Worst) setting specify. Returns `None` if nothing is to be combined.
    pub fn new(engine: &EngineHandle, sum_over: &SumOver) -> Option<LabelSums> {
        let tracker = SumTracker::new(engine, engine.latest(), sum_over, Part::Http)?;
        let subscriber = Arc::downgrade(&tracker);
        engine.subscribe_without_gains(subscriber);
        Some(LabelSums::with_tracker(tracker))
    }

    /// Creates a reader that shares `tracker`. The caller must pass every snapshot to `tracker`.
    pub fn with_tracker(tracker: Arc<SumTracker>) -> LabelSums {
        let split = tracker.rules.worst().map(|worst| Split::new(&tracker.engine, worst));
        LabelSums { tracker, plan: Plan::default(), split, last: None }
    }

    /// Returns `now` with the chosen metrics combined. If the tracker has already seen a later
    /// snapshot, the result may be based on that snapshot instead.
    pub fn of(&mut self, now: &Arc<Snapshot>) -> Arc<Snapshot> {
        self.cached(now).unwrap_or_else(|| self.of_state(&self.tracker.advance(now.clone())))
    }

    /// Like [`LabelSums::of`], but for the snapshot in `state`, which may be older than the
    /// tracker's latest.
    pub fn of_state(&mut self, state: &SumState) -> Arc<Snapshot> {
        let (now, rules) = (&state.latest, &self.tracker.rules);
        if let Some(last) = self.cached(now) {
            return last;
        }
        if self.plan.source_layout_id != now.columns().layout.id {
            self.plan = Plan::new(rules, state);
        }
        let mut columns = self.plan.columns(state);
        if let Some(split) = &mut self.split {
            split.apply(rules, &self.plan, now, &mut columns);
        }
        self.last.insert(Arc::new(now.with_columns(columns))).clone()
    }

    /// Returns the latest result, unless it is older than `now`.
    fn cached(&self, now: &Snapshot) -> Option<Arc<Snapshot>> {
        self.last.clone().filter(|last| last.generation() >= now.generation())
    }
}
