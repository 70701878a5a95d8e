//! One series that the history has as several: its type, unit or precision changed with an upgrade.
//!
//! In Prometheus a series is its labels. So readers see the samples of one after those of the other; a counter or a histogram of
//! which the next has less was reset.

use std::sync::Arc;
use tachometer_query::{Distribution, Labels, Series, is_stale};

/// Series with the same labels.
pub(super) struct Joined(pub(super) Vec<Arc<dyn Series>>);

impl Joined {
    /// Joins those of series, sorted by labels, that have the same.
    pub(super) fn all(found: Vec<Arc<dyn Series>>) -> Vec<Arc<dyn Series>> {
        if found.is_sorted_by(|a, b| a.labels() < b.labels()) {
            return found;
        }
        let join = |same: &[Arc<dyn Series>]| -> Arc<dyn Series> {
            match same {
                [one] => one.clone(),
                all => Arc::new(Joined(all.to_vec())),
            }
        };
        found.chunk_by(|a, b| a.labels() == b.labels()).map(join).collect()
    }
}

impl Series for Joined {
    fn labels(&self) -> &Labels {
        self.0[0].labels()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let mut all = Vec::new();
        self.0.iter().for_each(|one| one.floats(from_ms, to_ms, &mut all));
        // Where one ends the next begins.
        all.sort_by_key(|(time, value)| (*time, is_stale(*value)));
        all.dedup_by_key(|(time, _)| *time);
        let begins = |time| self.0.iter().any(|one| one.latest_histogram(time, time).is_some());
        out.extend(all.into_iter().filter(|(time, value)| !is_stale(*value) || !begins(*time)));
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        let mut all = Vec::new();
        self.0.iter().for_each(|one| one.histograms(from_ms, to_ms, &mut all));
        all.sort_by_key(|(time, _)| *time);
        all.dedup_by_key(|(time, _)| *time);
        out.append(&mut all);
    }
}
