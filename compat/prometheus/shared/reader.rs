//! Shares a custom collector between `gather` and tachometer's snapshots.
//!
//! Some collectors reset a value when it is read, such as the largest batch since the last scrape.
//! A snapshot would take that value away from the program's own scrape. So while the program calls
//! `gather`, a snapshot reads each metric twice, the first time that it is not zero. If that has
//! emptied the metric, the next `gather` gets the first reading, and from then on snapshots show what
//! `gather` has read.

use crate::core::Collector;
use crate::proto::{MetricFamily, MetricType};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::runtime::{HAS_THREADS, Instant};
use tachometer_engine::standalone::ForkLock;

/// After this time without a `gather`, snapshots have the collector to themselves. Prometheus takes
/// a sample to be current for as long.
const GATHER_PATIENCE: Duration = Duration::from_secs(300);

pub(super) struct Reader {
    collector: Arc<dyn Collector>,
    /// Never locked while the collector runs.
    state: ForkLock<State>,
}

#[derive(Default)]
struct State {
    gathered_at: Option<Instant>,
    /// The names of the metrics that were read twice.
    checked: HashSet<String>,
    /// The latest reading, once the collector is known to reset.
    latest: Option<Vec<MetricFamily>>,
    /// Whether a snapshot has taken `latest`, and `gather` has not yet returned it.
    is_owed: bool,
}

/// Returns the name of a family of counters or gauges, and the sum of their absolute values.
fn magnitude(family: &MetricFamily) -> Option<(&str, f64)> {
    match family.get_field_type() {
        MetricType::HISTOGRAM | MetricType::SUMMARY => None,
        scalar => {
            let values = family.get_metric().iter().map(|metric| metric.scalar_value(scalar).abs());
            Some((family.name(), values.sum()))
        }
    }
}

impl Reader {
    pub(super) fn new(collector: Arc<dyn Collector>) -> Reader {
        Reader { collector, state: ForkLock::default() }
    }

    pub(super) fn read_for_gather(&self) -> Vec<MetricFamily> {
        let mut state = self.state.lock();
        state.gathered_at = HAS_THREADS.then(Instant::now);
        if std::mem::take(&mut state.is_owed) {
            return state.latest.clone().unwrap_or_default();
        }
        drop(state);
        let families = self.collector.collect();
        if let State { latest: Some(latest), is_owed: false, .. } = &mut *self.state.lock() {
            latest.clone_from(&families);
        }
        families
    }

    pub(super) fn read_for_snapshot(&self) -> Vec<MetricFamily> {
        let state = self.state.lock();
        let is_recent = |at| Instant::now().saturating_duration_since(at) < GATHER_PATIENCE;
        let is_shared = state.gathered_at.is_some_and(is_recent);
        if is_shared && let Some(latest) = &state.latest {
            return latest.clone();
        }
        drop(state);
        let first = self.collector.collect();
        if is_shared && self.is_emptied_by(&first) {
            let mut state = self.state.lock();
            (state.latest, state.is_owed) = (Some(first.clone()), true);
        }
        first
    }

    /// Whether a second reading has less than half of a metric that `first` is the first to have.
    fn is_emptied_by(&self, first: &[MetricFamily]) -> bool {
        let mut state = self.state.lock();
        let is_new = |&(name, value): &(&str, f64)| {
            value > 0.0 && !state.checked.contains(name) && state.checked.insert(name.to_owned())
        };
        let new = Vec::from_iter(first.iter().filter_map(magnitude).filter(is_new));
        drop(state);
        if new.is_empty() {
            return false;
        }
        let second = self.collector.collect();
        let mut left = HashMap::<&str, f64>::new();
        for (name, value) in second.iter().filter_map(magnitude) {
            *left.entry(name).or_default() += value;
        }
        new.iter().any(|(name, value)| left.get(name).is_none_or(|left| *left < value / 2.0))
    }
}
