//! Keeps what Raft groups recorded during promotions that have ended, which the last snapshot lacks.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tachometer::{Engine, HistogramSnapshot, Snapshot, Value};
use tachometer_engine::runtime::{EngineExt as _, Subscriber};

use crate::report::RowSpec;

/// Only groups that share their series have this metric. Others have too many series to follow.
const SHARED_GROUPS: &str = "raft_groups_shares";

/// Identifies a series. A group can be promoted again, with the same labels.
#[derive(Debug, PartialEq, Eq, Hash)]
struct SeriesKey {
    name: String,
    labels: Vec<(String, String)>,
    created: Duration,
}

impl SeriesKey {
    fn is_in(&self, (_, name, labels): &RowSpec) -> bool {
        let has = |label: &(&str, &str)| {
            self.labels.iter().any(|(name, value)| (&**name, &**value) == *label)
        };
        self.name == *name && labels.iter().all(has)
    }
}

#[derive(Debug, Default)]
struct Histograms {
    live: HashMap<SeriesKey, Arc<HistogramSnapshot>>,
    /// The sum of the ended series of each row of the summary.
    ended: Vec<(RowSpec, Option<Arc<HistogramSnapshot>>)>,
    ended_values: u64,
}

/// Follows the histograms of a run.
#[derive(Debug)]
pub(crate) struct Promotions(Mutex<Histograms>);

impl Promotions {
    pub fn follow(engine: &Engine, rows: &[RowSpec]) -> Arc<Self> {
        let ended = rows.iter().map(|row| (*row, None)).collect();
        let promotions = Arc::new(Self(Mutex::new(Histograms { ended, ..Histograms::default() })));
        engine.handle().subscribe_without_increases(Arc::<Self>::downgrade(&promotions));
        promotions
    }

    /// Adds the ended series of `row` to `total`.
    pub fn add_ended(&self, row: &RowSpec, total: &mut Option<Arc<HistogramSnapshot>>) {
        if let Some((_, Some(ended))) = self.0.lock().ended.iter().find(|(own, _)| own == row) {
            add(total, ended);
        }
    }

    /// Returns the number of values in all ended histograms, whether or not they have a row.
    pub fn ended_values(&self) -> u64 {
        self.0.lock().ended_values
    }
}

impl Subscriber for Promotions {
    fn published(&self, snapshot: &Snapshot) {
        let mut histograms = self.0.lock();
        if histograms.live.is_empty() && snapshot.select(SHARED_GROUPS, &[]).next().is_none() {
            return;
        }
        let mut missing = std::mem::take(&mut histograms.live);
        for series in snapshot.series() {
            if let Value::Histogram(histogram) = series.value
                && !histogram.is_empty()
            {
                let name = series.definition.name.clone();
                let key =
                    SeriesKey { name, labels: series.labels.to_vec(), created: series.created };
                missing.remove(&key);
                histograms.live.insert(key, histogram.clone());
            }
        }
        for (key, histogram) in &missing {
            histograms.ended_values += histogram.count();
            for (row, total) in &mut histograms.ended {
                if key.is_in(row) {
                    add(total, histogram);
                }
            }
        }
    }
}

fn add(total: &mut Option<Arc<HistogramSnapshot>>, part: &Arc<HistogramSnapshot>) {
    match total {
        // The series of one metric have the same precision and unit, so this cannot fail.
        Some(total) => _ = Arc::make_mut(total).merge(part),
        None => *total = Some(part.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::EngineUsage;
    use crate::report::facts;
    use tachometer::{ManualClock, Registry};

    #[test]
    fn each_promotion_counts_once() {
        const ROW: RowSpec = ("batch", "batch_entries", &[("group", "a")]);
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
        let engine = Engine::builder()
            .registry(&registry)
            .own_metrics(false)
            .manual(&clock)
            .start()
            .unwrap();
        let shares = registry.gauge(SHARED_GROUPS, "Shares.").unwrap();
        shares.set(1.0);
        let promotions = Promotions::follow(&engine, &[ROW]);
        let count = || {
            clock.advance(Duration::from_secs(1));
            let mut total = engine.refresh().histogram(ROW.1).ok();
            promotions.add_ended(&ROW, &mut total);
            total.unwrap().count()
        };
        for expected in 1..=3 {
            let scope = registry.scope([("group", "a")]).unwrap();
            let batches = scope.metric(ROW.1, "Batches.").histogram().unwrap();
            batches.record(7);
            let without_row = scope.metric("queue_entries", "Queues.").histogram().unwrap();
            without_row.record(1);
            assert_eq!(count(), expected);
            scope.unregister();
            assert_eq!([count(), count(), count()], [expected; 3]);
        }
        let usage = EngineUsage { cpu_time: None, wall_time: Duration::from_secs(1) };
        let values = &facts(&engine.snapshot(), usage, Some(&promotions))[0];
        assert_eq!((&*values.name, &*values.value), ("values in histograms", "6"));
        assert_eq!(facts(&engine.snapshot(), usage, None)[0].value, "0", "the snapshot lacks them");
    }
}
