//! The interface that a rule manager uses, apart from queries.

pub use crate::promql::recorded::Record;
pub use crate::promql::rule_inputs::RuleSelectors;
pub use crate::store::losses::Losses;
pub use crate::store::priority::{PriorityGuard, Purpose};

use crate::History;
use std::sync::Arc;
use tachometer_engine::Engine;
use tachometer_engine::runtime::EngineExt as _;

/// Returns `true` if `history` stores the snapshots of `engine`.
pub fn stores_snapshots_of(history: &History, engine: &Engine) -> bool {
    engine.handle().has_subscriber(Arc::as_ptr(&history.shared).cast())
}

/// Returns a handle whose queries fail instead of waiting for rows that are still being loaded, so
/// that a rule about the past does not hold up the others.
pub fn without_waiting(history: &History) -> History {
    History { shared: history.shared.clone(), is_patient: false }
}

/// Returns the time of the latest snapshot in milliseconds since the Unix epoch, or `None` before
/// the first.
///
/// Unlike [`History::kept`], it does not wait for the history to load.
pub fn latest_snapshot_ms(history: &History) -> Option<i64> {
    history.shared.owner.lock().timeline().now()
}

/// Returns how far back the history reaches once it is full, in milliseconds. This is the retention
/// of its coarsest tier.
pub fn retention_ms(history: &History) -> i64 {
    history.shared.owner.lock().tiers().last().map_or(0, |tier| tier.span_ms)
}

/// Returns what the history has dropped early to stay within its limits.
pub fn losses(history: &History) -> Losses {
    history.shared.owner.lock().losses()
}

/// Gives priority to the series that `selectors` match: if memory is short, the history admits them
/// first and retains them longest. This applies from the next snapshot until the guard is dropped.
pub fn prioritize(history: &History, selectors: RuleSelectors) -> PriorityGuard {
    history.shared.owner.lock().store_mut().priorities_mut().add(selectors)
}

/// Returns the most important purpose for which the memory limit is too low, or else the least.
pub fn starved_purpose(history: &History) -> Purpose {
    history.shared.owner.lock().starved_purpose()
}

/// Stores the output of the recording rules that were evaluated for the latest snapshot.
///
/// Histograms are skipped, and so are series whose names or labels an engine would refuse.
pub fn record(history: &History, samples: &[Record]) {
    if samples.is_empty() {
        return;
    }
    let mut store = history.shared.owner.lock();
    let stats_before = store.stats();
    store.record(samples);
    history.shared.metrics.record_stats(store.stats(), stats_before);
}
