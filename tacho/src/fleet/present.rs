//! Lets a query for the present see the latest scrapes.
//!
//! A scrape reaches the history with the next snapshot, up to an interval later. `rate` takes a series
//! whose last sample is older than 1.1 intervals to have ended, and then reads up to a fifth too low.
//! A query therefore first takes a snapshot if it would miss a scrape.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tachometer::source::{SourceStatus, Sources};
use tachometer::{Engine, Snapshot};
use tachometer_engine::runtime::{EngineExt as _, EngineHandle, Subscriber};
use tachometer_query::{
    Ends, InstantSample, Labels, Matcher, QueryError, Series, Source, VisitBatch, forward_source,
};

use crate::time::to_ms;

/// The most snapshots that queries take in one scrape interval. A scrape can be missing for this
/// fraction of an interval, which must be less than the tenth that `rate` tolerates.
const SNAPSHOTS_PER_INTERVAL: u32 = 20;

/// A source that brings the history up to date before it is read.
pub(super) struct Present {
    source: Arc<dyn Source>,
    engine: EngineHandle,
    targets: Sources,
    stored: Arc<StoredTime>,
    /// How far the history may be behind a query.
    tolerance: Duration,
}

/// The Unix time of the last snapshot in the history. The engine's latest snapshot may not be there yet.
struct StoredTime(Mutex<Duration>);

impl Subscriber for StoredTime {
    fn published(&self, snapshot: &Snapshot) {
        *self.0.lock() = snapshot.unix_time();
    }
}

impl Present {
    /// Wraps a `source` that reads the history of `engine`. The `targets` are scraped every `interval`.
    pub(super) fn new(
        source: Arc<dyn Source>,
        engine: &Engine,
        targets: Sources,
        interval: Duration,
    ) -> Self {
        let engine = engine.handle();
        let stored = Arc::new(StoredTime(Mutex::new(Duration::ZERO)));
        // The history has subscribed earlier, so it receives each snapshot first.
        engine.subscribe_without_increases(Arc::<StoredTime>::downgrade(&stored));
        Self { source, engine, targets, stored, tolerance: interval / SNAPSHOTS_PER_INTERVAL }
    }

    /// Takes a snapshot if a query that ends at `end_ms` would miss a scrape.
    fn catch_up(&self, end_ms: i64) {
        let stored = *self.stored.0.lock();
        let end_ms = end_ms.min(to_ms(self.engine.now().unix));
        if end_ms <= to_ms(stored + self.tolerance) {
            return;
        }
        // A scrape that ended just before the snapshot may still have been being published.
        let may_be_missing = |target: &SourceStatus| {
            target.last_good.is_some_and(|start| start + target.took + self.tolerance >= stored)
        };
        if self.targets.status().iter().any(may_be_missing) {
            self.engine.refresh();
        }
    }
}

impl Source for Present {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        self.catch_up(to_ms);
        self.source.select(matchers, from_ms, to_ms)
    }

    fn latest(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        self.catch_up(to_ms);
        self.source.latest(matchers, from_ms, to_ms)
    }

    fn ends(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<(Labels, Ends)>>, QueryError> {
        self.catch_up(to_ms);
        self.source.ends(matchers, from_ms, to_ms)
    }

    fn for_each_batch(
        &self,
        matchers: &[Matcher],
        max_series: usize,
        each: &mut VisitBatch<'_>,
    ) -> Result<bool, QueryError> {
        // The batches are read from the wrapped source, for times that are not known here.
        self.catch_up(i64::MAX);
        self.source.for_each_batch(matchers, max_series, each)
    }

    forward_source!(self => self.source; label_names, label_values, metadata);
    forward_source!(self => self.source; slowest_operations, evaluate, evaluates);
}

#[cfg(test)]
mod tests {
    use tachometer::query::{Answer, Query, Settings};
    use tachometer::source::{PageFormat, PollSettings, Samples, from_fn};
    use tachometer::{Clock as _, History, ManualClock, Registry};

    use super::*;

    #[test]
    fn a_rate_is_right_between_two_periodic_snapshots() {
        let interval = Duration::from_secs(15);
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = test_support::manual_engine_with_clock(&Registry::new(), &clock);
        let history = History::builder().start(&engine).unwrap();
        let time = clock.clone();
        let target = from_fn("store", move |_| {
            let events = 1_000_000 + 100 * time.elapsed().as_secs();
            let text = format!("# TYPE events_total counter\nevents_total {events}\n");
            Ok(Samples::parse(PageFormat::Text, text.as_bytes()).unwrap())
        });
        // Each scrape comes just after a periodic snapshot.
        clock.advance(Duration::from_secs(1));
        let settings = PollSettings::new().interval(interval);
        let targets = Sources::builder().source(target, settings).start(&engine).unwrap();
        let present = Present::new(Arc::new(history), &engine, targets.clone(), interval);

        let query = Query::parse("rate(events_total[1m])").unwrap();
        for second in 1..=180 {
            targets.poll_due();
            if second % 15 == 0 {
                engine.refresh();
            }
            if second > 120 {
                let answer = query.instant(&present, to_ms(clock.now().unix), &Settings::default());
                let Ok(Answer::Vector(samples)) = answer else { panic!("no vector at {second} s") };
                let rate = samples[0].value.as_float().unwrap();
                assert!((rate - 100.0).abs() < 2.0, "{rate} at {second} s");
            }
            clock.advance(Duration::from_secs(1));
        }
    }
}
