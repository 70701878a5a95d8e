//! Exports self-monitoring metrics about *stragglers*: threads that delay snapshots with an
//! unfinished update or an open group.

use super::own::OwnMetrics;
use crate::{Gauge, Snapshot, Straggler};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct Stragglers {
    /// The gauges of the last snapshot's stragglers, by thread name.
    gauges: BTreeMap<String, Gauge>,
}

impl Stragglers {
    /// Sets each straggler's gauge to its total delay, including the time that the last cut
    /// `waited`. Resets the gauges of threads that have resumed.
    pub(super) fn export(&mut self, snapshot: &Snapshot, waited: Duration, own: &OwnMetrics) {
        let before = std::mem::take(&mut self.gauges);
        for gauge in before.values() {
            gauge.set(0.0);
        }
        // Visit the oldest last, so that threads with the same name report the longest delay.
        for Straggler { name, since, .. } in snapshot.stragglers().iter().rev() {
            let gauge = before.get(name).cloned().unwrap_or_else(|| own.straggler(name));
            gauge.set((snapshot.elapsed().saturating_sub(*since) + waited).as_secs_f64());
            self.gauges.insert(name.clone(), gauge);
        }
    }
}
