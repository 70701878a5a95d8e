//! One replica's metric handles: the five bundles with a `replica` label, and the series of each
//! current member.

use parking_lot::{RwLock, RwLockReadGuard};
use tachometer::catalogue::hotstuff2::{HotStuffMetrics, PeerMetrics, ValidatorMetrics};
use tachometer::{Registry, catalogue};

use super::config::{REPLICAS, ReplicaId, STORAGE_BYTES};

/// The handles of one replica.
#[derive(Debug)]
pub struct Handles {
    pub metrics: HotStuffMetrics,
    replica: ReplicaId,
    members: RwLock<[Option<Member>; REPLICAS as usize]>,
}

/// One replica's series about a member. They expire when these handles are dropped.
#[derive(Debug)]
pub struct Member {
    pub validator: ValidatorMetrics,
    /// `None` for the replica itself, which is not its own peer.
    pub peer: Option<PeerMetrics>,
}

impl Handles {
    /// Registers all series of `replica`. All replicas share the process, so a label distinguishes
    /// them.
    pub fn register(registry: &Registry, replica: ReplicaId) -> Result<Self, tachometer::Error> {
        let registry = registry.scope([("replica", replica.to_string().as_str())])?;
        let metrics = HotStuffMetrics::register(&registry)?;
        metrics.storage.storage_capacity.set(STORAGE_BYTES as f64);
        Ok(Self { metrics, replica, members: RwLock::default() })
    }

    /// Returns the handles for `id`, if it is a member.
    pub fn member(&self, id: ReplicaId) -> Option<impl std::ops::Deref<Target = Member> + '_> {
        let position = usize::try_from(id).ok()?.checked_sub(1)?;
        RwLockReadGuard::try_map(self.members.read(), |members| members.get(position)?.as_ref())
            .ok()
    }

    /// Registers the series of a new member.
    pub fn add(&self, id: ReplicaId) {
        let name = id.to_string();
        if let Some(slot) = self.members.write().get_mut(id as usize - 1) {
            slot.get_or_insert_with(|| Member {
                validator: self.metrics.validator(&name),
                peer: (id != self.replica).then(|| self.metrics.peer(&name)),
            });
        }
    }

    /// Lets the series of a former member expire.
    pub fn remove(&self, id: ReplicaId) {
        if let Some(slot) = self.members.write().get_mut(id as usize - 1) {
            *slot = None;
        }
    }
}

/// Returns the bundles' built-in rules.
pub fn shipped_rules() -> anyhow::Result<Vec<tachometer::rules::RuleFile>> {
    let bundles = catalogue::hotstuff2::HotStuffMetrics::declarations();
    Ok(vec![tachometer::rules::RuleFile::of_bundles("hotstuff.yml", &bundles)?])
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tachometer::{Engine, ManualClock};

    use super::*;

    #[test]
    fn member_series_follow_membership() {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = Engine::builder()
            .registry(&registry)
            .manual(&clock)
            .start()
            .expect("the engine starts");
        let handles = Handles::register(&registry, 1).expect("the metrics register");
        for id in 1..=REPLICAS {
            handles.add(id);
        }
        // A series takes several snapshots to expire.
        let settled_snapshot = || (0..4).map(|_| engine.refresh()).last().expect("a snapshot");
        let has = |label: &str, value: &str| {
            settled_snapshot().series().any(|series| series.label(label) == Some(value))
        };
        assert!(has("peer", "2") && has("validator", "2"));
        // A replica is not its own peer, but it does vote.
        assert!(!has("peer", "1") && has("validator", "1"));
        handles.remove(2);
        assert!(handles.member(2).is_none() && handles.member(9).is_none());
        assert!(!has("peer", "2") && !has("validator", "2") && has("peer", "3"));
        handles.add(2);
        assert!(has("peer", "2") && has("validator", "2"));
    }
}
