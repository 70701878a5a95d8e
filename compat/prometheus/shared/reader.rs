//! Shares a custom collector between `gather` and tachometer's periodic snapshots.
//!
//! Some collectors reset a value when it is read, such as the largest batch since the last scrape.
//! Nothing tells them from the others, and a snapshot must not take that value away from the
//! program's own scrape. So while the program calls `gather`, periodic snapshots show its last
//! reading. A snapshot that is requested is a scrape too, and calls the collector.

use crate::core::Collector;
use crate::proto::MetricFamily;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::runtime::{Instant, is_periodic_snapshot};
use tachometer_engine::standalone::ForkLock;

/// How long a reading of `gather` serves. This covers scrapes that are a minute apart.
const READING_LIFETIME: Duration = Duration::from_secs(70);
/// How long it serves once the next has begun. The engine then finds out whether the collector blocks.
const PATIENCE: Duration = Duration::from_secs(2);

pub(super) struct Reader {
    collector: Arc<dyn Collector>,
    /// While the program calls `gather`, the last reading and until when it serves. Never locked while the collector runs.
    latest: ForkLock<Option<(Vec<MetricFamily>, Instant)>>,
}

fn after(duration: Duration) -> Instant {
    Instant::now().checked_add(duration).unwrap_or_else(Instant::now)
}

impl Reader {
    pub(super) fn new(collector: Arc<dyn Collector>) -> Reader {
        Reader { collector, latest: ForkLock::default() }
    }

    /// `has_engine` is whether any snapshots include the collector.
    pub(super) fn read_for_gather(&self, has_engine: bool) -> Vec<MetricFamily> {
        if !has_engine || self.collector.tachometer_resets_nothing() {
            return self.collector.collect();
        }
        if let Some((_, until)) = &mut *self.latest.lock() {
            *until = after(PATIENCE).min(*until);
        }
        let families = self.collector.collect();
        *self.latest.lock() = Some((families.clone(), after(READING_LIFETIME)));
        families
    }

    pub(super) fn read_for_snapshot(&self) -> Vec<MetricFamily> {
        let mut latest = self.latest.lock();
        latest.take_if(|(_, until)| *until <= Instant::now());
        if is_periodic_snapshot()
            && let Some((families, _)) = &*latest
        {
            return families.clone();
        }
        drop(latest);
        let families = self.collector.collect();
        // A counter must not fall back to the older reading.
        if let Some((latest, _)) = &mut *self.latest.lock() {
            latest.clone_from(&families);
        }
        families
    }
}
