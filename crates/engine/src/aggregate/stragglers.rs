//! Shows the threads that delay snapshots in the engine's own metrics.

use super::own::OwnMetrics;
use crate::{Gauge, Snapshot, Straggler};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct Stragglers {
    /// Gauges of those of the last snapshot, by their names.
    shown: BTreeMap<String, Gauge>,
}

impl Stragglers {
    /// Shows for how long each does, the last time that a cut `waited` included, and that the others went on.
    pub(super) fn show(&mut self, now: &Snapshot, waited: Duration, own: &OwnMetrics) {
        let before = std::mem::take(&mut self.shown);
        before.values().for_each(|gauge| gauge.set(0.0));
        // The oldest last: of those with one name it is the one that is shown.
        for Straggler { name, since, .. } in now.stragglers().iter().rev() {
            let gauge = before.get(name).cloned().unwrap_or_else(|| own.straggler(name));
            gauge.set((now.elapsed().saturating_sub(*since) + waited).as_secs_f64());
            self.shown.insert(name.clone(), gauge);
        }
    }
}
