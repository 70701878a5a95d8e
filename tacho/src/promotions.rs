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

/// The labels and the creation time of a series. A group can be promoted again.
type SeriesKey = (Vec<(String, String)>, Duration);

/// The series of one row of the summary.
#[derive(Debug, Default)]
struct RowSeries {
    live: HashMap<SeriesKey, Arc<HistogramSnapshot>>,
    ended: Option<Arc<HistogramSnapshot>>,
}

/// Follows the histograms of a summary's rows.
#[derive(Debug)]
pub(crate) struct Promotions(Mutex<Vec<(RowSpec, RowSeries)>>);

impl Promotions {
    pub fn follow(engine: &Engine, rows: &[RowSpec]) -> Arc<Self> {
        let rows = rows.iter().map(|row| (*row, RowSeries::default())).collect();
        let promotions = Arc::new(Self(Mutex::new(rows)));
        engine.handle().subscribe_without_increases(Arc::<Self>::downgrade(&promotions));
        promotions
    }

    /// Adds the ended series of `row` to `total`.
    pub fn add_ended(&self, row: &RowSpec, total: &mut Option<Arc<HistogramSnapshot>>) {
        if let Some((_, series)) = self.0.lock().iter().find(|(own, _)| own == row)
            && let Some(ended) = &series.ended
        {
            add(total, ended);
        }
    }
}

impl Subscriber for Promotions {
    fn published(&self, snapshot: &Snapshot) {
        if snapshot.select(SHARED_GROUPS, &[]).next().is_none() {
            return;
        }
        for ((_, name, labels), row) in self.0.lock().iter_mut() {
            let mut missing = std::mem::take(&mut row.live);
            for series in snapshot.select(name, labels) {
                if let Value::Histogram(histogram) = series.value {
                    let key = (series.labels.to_vec(), series.created);
                    missing.remove(&key);
                    row.live.insert(key, histogram.clone());
                }
            }
            for histogram in missing.values() {
                add(&mut row.ended, histogram);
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
    use tachometer::{ManualClock, Registry};

    #[test]
    fn each_promotion_counts_once() {
        const ROW: RowSpec = ("batch", "batch_entries", &[]);
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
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
            assert_eq!(count(), expected);
            scope.unregister();
            assert_eq!([count(), count(), count()], [expected; 3]);
        }
    }
}
