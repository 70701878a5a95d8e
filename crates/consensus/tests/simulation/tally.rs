//! The values of one node's series: those that the simulation counted, and those in a snapshot.

use crate::environment::Id;
use crate::histograms::Samples;
use crate::truth::Membership;
use foldhash::fast::FixedState;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::{Display, Write as _};
use std::sync::Arc;
use std::time::Duration;
use tachometer::{HistogramSnapshot, Snapshot, Value};

/// Calls `action` with the key of a series, such as `rpc_requests_total 2,ok,vote`.
///
/// `name` is the metric name without `raft_`. Throughout the simulation, `labels` holds the values
/// of the labels other than `replica`, ordered by label name and joined by commas.
///
/// A run looks up hundreds of thousands of keys, so all keys are built in one reused buffer.
fn with_key<T>(name: &str, labels: impl Display, action: impl FnOnce(&str) -> T) -> T {
    thread_local!(static KEY: RefCell<String> = const { RefCell::new(String::new()) });
    KEY.with_borrow_mut(|key| {
        key.clear();
        key.extend([name, " "]);
        write!(key, "{labels}").unwrap();
        action(key)
    })
}

/// The events that the simulation counted for one node.
#[derive(Default)]
pub struct Tally {
    /// The totals since the start of the run, by key (see [`with_key`]).
    counts: HashMap<String, u64, FixedState>,
    /// The values that each histogram should have gained since the last snapshot, by name.
    samples: BTreeMap<&'static str, Samples>,
}

impl Tally {
    pub fn add(&mut self, name: &str, labels: impl Display, amount: u64) {
        with_key(name, labels, |key| match self.counts.get_mut(key) {
            Some(count) => *count += amount,
            None => _ = self.counts.insert(key.to_owned(), amount),
        });
    }

    pub fn get(&self, name: &str, labels: impl Display) -> f64 {
        with_key(name, labels, |key| self.counts.get(key).copied().unwrap_or(0) as f64)
    }

    pub fn samples(&mut self, name: &'static str) -> &mut Samples {
        self.samples.entry(name).or_default()
    }

    /// Adds a value to a histogram.
    pub fn observe(&mut self, name: &'static str, value: u64) {
        self.samples(name).require(value);
    }

    /// Adds a duration to a histogram.
    pub fn time(&mut self, name: &'static str, duration: Duration) {
        self.observe(name, duration.as_nanos() as u64);
    }

    /// Removes and returns the values of a histogram.
    pub fn take(&mut self, name: &'static str) -> Samples {
        std::mem::take(self.samples(name))
    }

    /// Counts each addition or promotion as `add_node`, and each removal or demotion as
    /// `remove_node`.
    pub fn count_membership_changes(&mut self, before: &Membership, after: &Membership) {
        for id in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
            match (before.get(id), after.get(id)) {
                (None, _) | (Some(false), Some(true)) => {
                    self.add("config_changes_total", "add_node", 1)
                }
                (_, None) | (Some(true), Some(false)) => {
                    self.add("config_changes_total", "remove_node", 1)
                }
                _ => {}
            }
        }
    }
}

/// The series of one node in a snapshot, by key (see [`with_key`]).
#[derive(Default)]
pub struct Exported {
    values: HashMap<String, f64, FixedState>,
    histograms: HashMap<String, Arc<HistogramSnapshot>, FixedState>,
}

impl Exported {
    /// Returns the value of a counter or a gauge, or 0 if it does not exist.
    pub fn get(&self, name: &str, labels: impl Display) -> f64 {
        self.find(name, labels).unwrap_or(0.0)
    }

    pub fn find(&self, name: &str, labels: impl Display) -> Option<f64> {
        with_key(name, labels, |key| self.values.get(key).copied())
    }

    pub fn histogram(&self, name: &str, labels: &str) -> Option<&HistogramSnapshot> {
        with_key(name, labels, |key| self.histograms.get(key)).map(Arc::as_ref)
    }
}

/// The series of a snapshot, by replica.
pub fn series_of(snapshot: &Snapshot) -> BTreeMap<Id, Exported> {
    let mut replicas = BTreeMap::<Id, Exported>::new();
    let empty = || Exported {
        values: HashMap::with_capacity_and_hasher(200, FixedState::default()),
        ..Exported::default()
    };
    let mut labels = String::new();
    for series in snapshot.series() {
        let Some(id) = series.label("replica") else { continue };
        let exported = replicas.entry(id.parse().unwrap()).or_insert_with(empty);
        let name = series.definition.name.strip_prefix("raft_").unwrap();
        let other_labels = series.labels.iter().filter(|(label, _)| label != "replica");
        labels.clear();
        for (_, value) in other_labels {
            labels.extend([value.as_str(), ","]);
        }
        let key = with_key(name, labels.trim_end_matches(','), str::to_owned);
        match series.value {
            Value::Counter(value) => _ = exported.values.insert(key, value as f64),
            Value::Gauge(value) => _ = exported.values.insert(key, value),
            Value::Histogram(histogram) => _ = exported.histograms.insert(key, histogram.clone()),
            _ => unreachable!("the Raft bundles have no other types"),
        }
    }
    replicas
}
