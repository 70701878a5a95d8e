//! Shares a custom collector between `gather` and tachometer's periodic snapshots.
//!
//! Some collectors reset a value when it is read, such as the largest batch since the last scrape.
//! Nothing tells them from the others, and a snapshot must not take that value away from the
//! program's own scrape. So while the program calls `gather`, periodic snapshots show its last
//! reading. A snapshot that is requested is a scrape too, and calls the collector.
//!
//! A reading has its time, so that the history can treat it as one sample however often it is shown.
//! Calling the collector on both sides is no alternative: only the collector knows whether two
//! readings combine into their maximum, their sum or the later one.
//!
//! Of two readings that overlap, either can have the higher counts. A counter must not fall from one
//! snapshot to the next, so a reading serves only if it began after the previous one had ended, and
//! only until a snapshot of any engine has shown another.

use crate::core::Collector;
use crate::proto::MetricFamily;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::runtime::{Instant, is_periodic_snapshot, unix_now};
use tachometer_engine::standalone::ForkLock;

/// How long a reading of `gather` serves. This covers scrapes that are a minute apart.
const READING_LIFETIME: Duration = Duration::from_secs(70);
/// How long it serves once the next has begun. The engine then finds out whether the collector blocks.
const PATIENCE: Duration = Duration::from_secs(2);

pub(super) struct Reader {
    collector: Arc<dyn Collector>,
    /// `None` until the program calls `gather`. Never locked while the collector runs.
    latest: ForkLock<Option<Latest>>,
}

/// The result of one call of a collector.
#[derive(Clone)]
pub(super) struct Reading {
    pub(super) families: Vec<MetricFamily>,
    /// When the call returned, since the Unix epoch.
    pub(super) time: Duration,
    /// Whether the call was made before the snapshot that gets the reading.
    pub(super) is_earlier: bool,
}

struct Latest {
    /// `None` if a snapshot has shown a reading that could not take its place.
    reading: Option<Reading>,
    /// How often `reading` was replaced.
    version: u64,
    serves_until: Instant,
}

impl Latest {
    fn expired() -> Latest {
        Latest { reading: None, version: 0, serves_until: Instant::now() }
    }

    fn is_recent(&self) -> bool {
        Instant::now() < self.serves_until
    }

    fn replace(&mut self, reading: Option<&Reading>) {
        self.reading = reading.map(|reading| Reading { is_earlier: true, ..reading.clone() });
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
            let latest = latest.get_or_insert_with(Latest::expired);
            latest.serves_until = after(PATIENCE).min(latest.serves_until);
            latest.version
        };
        let reading = self.read();
        if let Some(latest) = &mut *self.latest.lock() {
            if latest.version == version {
                latest.replace(Some(&reading));
            }
            latest.serves_until = after(READING_LIFETIME);
        }
        reading.families
    }

    pub(super) fn read_for_snapshot(&self) -> Reading {
        let version = match &*self.latest.lock() {
            Some(latest @ Latest { reading: Some(reading), .. })
                if is_periodic_snapshot() && latest.is_recent() =>
            {
                return reading.clone();
            }
            latest => latest.as_ref().map(|latest| latest.version),
        };
        let reading = self.read();
        // The snapshot shows this reading, so later ones must not return to an earlier reading.
        if let Some(latest) = &mut *self.latest.lock() {
            let can_serve = Some(latest.version) == version && latest.is_recent();
            latest.replace(can_serve.then_some(&reading));
        }
        reading
    }

    fn read(&self) -> Reading {
        let families = self.collector.collect();
        Reading { families, time: unix_now(), is_earlier: false }
    }
}
