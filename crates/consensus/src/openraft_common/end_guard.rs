//! Notices the end of a node when openraft drops the probe's wrappers.
//!
//! Waiting for the next snapshot would be too late, because the wrappers may be all that keeps the
//! probe alive. The metrics channel does not show a panic either: it just closes, as it does when
//! the runtime shuts down.

use super::NodeId;
use super::state::ProbeState;
use crate::series::summary::Failure;
use std::sync::Arc;

/// A field of each wrapper, which reports the node's end or panic when one of the node's tasks
/// drops the wrapper.
pub(crate) struct EndGuard<Id: NodeId, K> {
    /// `None` if the probe is off.
    state: Option<Arc<ProbeState<Id, K>>>,
    /// The number of the node that this wrapper was made for, counted from 1.
    node: u64,
    /// Whether dropping this wrapper means that the node has ended.
    ends_node: bool,
}

impl<Id: NodeId, K> EndGuard<Id, K> {
    pub fn new(state: Option<Arc<ProbeState<Id, K>>>) -> Self {
        let node = state.as_ref().map_or(0, |state| {
            let mut incarnations = state.incarnations.lock();
            incarnations.has_panicked = false;
            incarnations.started + 1
        });
        EndGuard { state, node, ends_node: false }
    }

    /// Called when a node starts that cannot run without this wrapper. Dropping the wrapper then
    /// counts as the end of that node.
    pub fn on_started(&mut self) {
        let Some(state) = &self.state else { return };
        let mut incarnations = state.incarnations.lock();
        incarnations.started += 1;
        (self.node, self.ends_node) = (incarnations.started, true);
    }
}

impl<Id: NodeId, K> Drop for EndGuard<Id, K> {
    fn drop(&mut self) {
        let Some(state) = &self.state else { return };
        // Only a wrapper of the newest node reports an end. A node may start before its predecessor
        // is dropped, and a wrapper may never be used.
        let is_newest = || {
            let incarnations = state.incarnations.lock();
            self.node == incarnations.started.max(1) && !incarnations.is_unregistered
        };
        if !is_newest() {
            return;
        }
        if std::thread::panicking() {
            state.incarnations.lock().has_panicked = true;
            state.on_stopped();
            state.replica.set_failure(Some(Failure::Other));
        } else if self.ends_node {
            // Read the node's metrics once more, to get its fatal error. The core sends that before
            // it drops its log.
            state.gauge_updates.update();
            state.gauge_updates.stop_if(is_newest, || state.publish_stopped());
        }
    }
}
