//! Subscribes a component to the engines that a registry gets later, before they take a snapshot.

use super::handle::EngineHandle;
use super::subscribe::Subscriber;
use crate::Registry;
use crate::registry::attached::{attached_to_root, find_in_root};
use std::sync::Weak;
use tachometer_kernel::locks;
use tachometer_support::sync::ForkLock;

/// A subscriber that outlasts an engine.
pub trait Follower: Subscriber {
    /// Called before the first snapshot of `engine`, when the previous engine has stopped.
    fn engine_started(&self, engine: &EngineHandle);
}

/// Each follower, and the value of [`locks::forks`] in the process that it belongs to.
#[derive(Default)]
struct Followers(ForkLock<Vec<(u64, Weak<dyn Follower>)>>);

/// Subscribes `follower` to each engine that this process later starts on `registry`.
pub fn follow_later_engines(registry: &Registry, follower: Weak<dyn Follower>) {
    let followers = attached_to_root::<Followers>(registry);
    let mut followers = followers.0.lock();
    followers.retain(|(_, other)| other.strong_count() > 0);
    followers.push((locks::forks(), follower));
}

/// Subscribes the followers of `registry` to its new `engine`.
pub(super) fn subscribe_followers(registry: &Registry, engine: &EngineHandle) {
    let Some(followers) = find_in_root::<Followers>(registry) else { return };
    let followers = followers.0.lock().clone();
    for (_, weak) in followers.into_iter().filter(|(forks, _)| *forks == locks::forks()) {
        if let Some(follower) = weak.upgrade() {
            follower.engine_started(engine);
            engine.subscribe_without_increases(weak);
        }
    }
}
