//! Shares a custom collector between `gather` and tachometer's periodic snapshots.
//!
//! Some collectors reset a value when it is read, such as the largest batch since the last scrape.
//! Nothing tells them from the others, and a snapshot must not take that value away from the
//! program's own scrape. So while the program calls `gather`, periodic snapshots show its last
//! reading. A snapshot that is requested is a scrape too, and calls the collector.
//!
//! Of two readings that overlap, either can have the higher counts. A counter must not fall from one
//! snapshot to the next, so a reading serves only if it began after the previous one had ended, and
//! only until a snapshot of any engine has shown another.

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
    /// `None` until the program calls `gather`. Never locked while the collector runs.
    latest: ForkLock<Option<Reading>>,
}

struct Reading {
    /// `None` if a snapshot has shown a reading that could not take its place.
    families: Option<Vec<MetricFamily>>,
    /// How often `families` was replaced.
    version: u64,
    serves_until: Instant,
}

impl Reading {
    fn expired() -> Reading {
        Reading { families: None, version: 0, serves_until: Instant::now() }
    }

    fn is_recent(&self) -> bool {
        Instant::now() < self.serves_until
    }

    fn replace(&mut self, families: Option<&[MetricFamily]>) {
        self.families = families.map(<[_]>::to_vec);
        self.version += 1;
    }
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
        let version = {
            let mut latest = self.latest.lock();
            let latest = latest.get_or_insert_with(Reading::expired);
            latest.serves_until = after(PATIENCE).min(latest.serves_until);
            latest.version
        };
        let families = self.collector.collect();
        if let Some(latest) = &mut *self.latest.lock() {
            if latest.version == version {
                latest.replace(Some(&families));
            }
            latest.serves_until = after(READING_LIFETIME);
        }
        families
    }

    pub(super) fn read_for_snapshot(&self) -> Vec<MetricFamily> {
        let version = match &*self.latest.lock() {
            Some(latest @ Reading { families: Some(families), .. })
                if is_periodic_snapshot() && latest.is_recent() =>
            {
                return families.clone();
            }
            latest => latest.as_ref().map(|latest| latest.version),
        };
        let families = self.collector.collect();
        // The snapshot shows this reading, so later ones must not return to an earlier reading.
        if let Some(latest) = &mut *self.latest.lock() {
            let can_serve = Some(latest.version) == version && latest.is_recent();
            latest.replace(can_serve.then_some(&families));
        }
        families
    }
}
