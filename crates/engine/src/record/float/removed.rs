//! Keeps the series that were removed from a float family until a snapshot has their final values.

use super::map::LabelMap;
use crate::WeakRegistry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

#[derive(Debug)]
pub(super) struct Removed<M> {
    registry: WeakRegistry,
    state: Mutex<State<M>>,
}

#[derive(Debug)]
struct State<M> {
    /// The series that were removed since the last snapshot, by their label values.
    pending: BTreeMap<Vec<String>, Vec<M>>,
    /// The label values of the series that the last snapshot showed for the last time.
    ended: BTreeSet<Vec<String>>,
}

/// A series of the next snapshot.
pub(super) struct Shown<M> {
    pub(super) values: Vec<String>,
    /// The series shows their sum.
    pub(super) metrics: Vec<M>,
    /// Whether the last snapshot had another series with these label values.
    pub(super) is_successor: bool,
}

impl<M: Clone + Send + Sync + 'static> Removed<M> {
    pub(super) fn new(registry: WeakRegistry) -> Self {
        let state = State { pending: BTreeMap::new(), ended: BTreeSet::new() };
        Removed { registry, state: Mutex::new(state) }
    }

    fn lock(&self) -> MutexGuard<'_, State<M>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes a series from `live`, and returns whether it existed. It is kept only if an engine will take a snapshot.
    pub(super) fn remove(&self, live: &LabelMap<M>, values: &[impl AsRef<str>]) -> bool {
        let has_engine = self.registry.upgrade().is_some_and(|registry| registry.has_engine());
        let mut state = self.lock();
        let Some(metric) = live.take(values) else { return false };
        if has_engine {
            let values = values.iter().map(|value| value.as_ref().to_owned()).collect();
            state.pending.entry(values).or_default().push(metric);
        }
        true
    }

    /// Returns the series of the next snapshot.
    ///
    /// A live series waits for the snapshot after that of a removed one with its label values. If this is the family's last
    /// snapshot, they are added up instead.
    pub(super) fn next(&self, live: &LabelMap<M>, is_last: bool) -> Vec<Shown<M>> {
        let mut state = self.lock();
        let mut all = std::mem::take(&mut state.pending);
        let ended = std::mem::replace(&mut state.ended, all.keys().cloned().collect());
        live.read_all(|values, metric| {
            if is_last || !all.contains_key(values) {
                all.entry(values.to_vec()).or_default().push(metric.clone());
            }
        });
        drop(state);
        let shown =
            |(values, metrics)| Shown { is_successor: ended.contains(&values), values, metrics };
        all.into_iter().map(shown).collect()
    }
}
