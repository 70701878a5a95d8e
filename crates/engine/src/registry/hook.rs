//! Callbacks that the application adds to a registry.

use crate::Definition;
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tachometer_model::layout::{GaugeCallback, Labels};

/// The number of consecutive IDs whose hooks share a chunk.
const IDS_PER_CHUNK: u64 = 128;

/// A callback that snapshots call.
#[derive(Clone)]
pub(crate) enum Callback {
    /// Returns the value of one series of the gauge with this definition.
    Gauge(Arc<Definition>, Arc<GaugeCallback>),
    /// Updates metrics before a snapshot. The optional name identifies it in logs if it blocks.
    Collector(Option<Arc<str>>, Arc<dyn Fn() + Send + Sync>),
}

/// The series that a collector publishes itself. They end when this value is dropped. It must not be
/// used or dropped under the registry's locks.
pub(crate) trait CollectorOutput: Send + Sync {
    /// Leaves the series out of snapshots unless they are recent. Called when a snapshot has no new
    /// result from the collector.
    fn leave_out_if_old(&self);

    /// Ends the series for good.
    fn end(&self);
}

/// A function that is called before the values for each snapshot are read.
#[derive(Clone)]
pub(crate) struct CollectorHook {
    pub(super) id: u64,
    pub(crate) callback: Callback,
    /// The hook is removed when its owner is dropped.
    pub(super) owner: Option<Weak<dyn Any + Send + Sync>>,
    /// The collector's own series. They are not part of `callback`, which a blocked call keeps alive.
    pub(crate) output: Option<Arc<dyn CollectorOutput>>,
    /// The labels of the scope that the hook was added through.
    pub(super) scope: Labels,
}

crate::debug! { Callback {} CollectorHook {} }

/// A registry's hooks, in the order of their registration. A snapshot shares their chunks instead
/// of copying each hook. A chunk is copied only if it changes during that snapshot.
#[derive(Debug, Default)]
pub(super) struct Hooks {
    chunks: BTreeMap<u64, Arc<Vec<CollectorHook>>>,
    next_id: u64,
}

impl Hooks {
    /// Adds the hook that `create` returns for a new ID, and returns that ID.
    pub(super) fn push(&mut self, create: impl FnOnce(u64) -> CollectorHook) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        Arc::make_mut(self.chunks.entry(id / IDS_PER_CHUNK).or_default()).push(create(id));
        id
    }

    pub(super) fn remove(&mut self, id: u64) -> Option<CollectorHook> {
        let chunk = self.chunks.get_mut(&(id / IDS_PER_CHUNK))?;
        let position = chunk.binary_search_by_key(&id, |hook| hook.id).ok()?;
        let hooks = Arc::make_mut(chunk);
        let removed = hooks.remove(position);
        if hooks.is_empty() {
            self.chunks.remove(&(id / IDS_PER_CHUNK));
        } else if hooks.capacity() > 4 * hooks.len() {
            hooks.shrink_to_fit();
        }
        Some(removed)
    }

    /// Returns the current hooks. The result must be dropped outside the registry's locks.
    pub(super) fn share(&self) -> SharedHooks {
        let mut end = 0;
        let mut chunks = Vec::with_capacity(self.chunks.len());
        for chunk in self.chunks.values() {
            end += chunk.len();
            chunks.push((end, chunk.clone()));
        }
        SharedHooks(chunks)
    }
}

/// The hooks of one snapshot: each chunk, with the number of hooks up to its end.
#[derive(Debug, Default)]
pub(crate) struct SharedHooks(Vec<(usize, Arc<Vec<CollectorHook>>)>);

impl SharedHooks {
    pub(crate) fn get(&self, index: usize) -> Option<&CollectorHook> {
        let (end, chunk) = self.0.get(self.0.partition_point(|(end, _)| *end <= index))?;
        Some(&chunk[chunk.len() - (end - index)])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &CollectorHook> {
        self.0.iter().flat_map(|(_, chunk)| chunk.iter())
    }
}

/// A callback that runs when an engine starts on the registry.
pub(crate) struct StartCallback(pub(crate) Box<dyn FnOnce() + Send>);

crate::debug! { StartCallback {} }
