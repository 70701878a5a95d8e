//! Sets the gauges from the state of a node.

use super::{Observer, contact};
use crate::consensus::NO_LEADER;
use crate::consensus::member::Follower;
use raft::{INVALID_ID, Raft, StateRole, Storage};
use tachometer_catalogue::raft::NodeState;
use tachometer_engine::runtime::unix_now;

impl Observer {
    pub(super) fn show<T: Storage>(&mut self, raft: &mut Raft<T>) {
        let (metrics, log) = (&self.probe.metrics, &raft.raft_log);
        let (purged, last) = (log.first_index() - 1, log.last_index());
        if purged > self.purged {
            self.marks.purge(purged);
            metrics.log_compactions.inc();
        }
        self.purged = purged;
        let leader = if raft.leader_id == INVALID_ID { NO_LEADER } else { raft.leader_id as f64 };
        metrics.running.set(1.0);
        metrics.current_term.set(raft.term as f64);
        metrics.current_leader.set(leader);
        metrics.last_log_index.set(last as f64);
        metrics.commit_index.set(log.committed as f64);
        metrics.last_applied.set(log.applied as f64);
        metrics.purged_index.set(purged as f64);
        // Entries are only purged behind a snapshot, even if the application has not reported it.
        metrics.snapshot_index.set(metrics.snapshot_index.value().max(purged as f64));
        metrics.log_entries.set(last.saturating_sub(purged) as f64);
        metrics.log_bytes.set(self.marks.weight().1 as f64);
        metrics.cluster_size.set(raft.prs().conf().voters().ids().len() as f64);
        let acked = self.reign.map_or(0, |_| raft.mut_prs().maximal_committed_index().0);
        metrics.last_quorum_acked_index.set(acked.min(last) as f64);
        self.show_members(raft, last);
    }

    fn show_members<T: Storage>(&mut self, raft: &Raft<T>, last: u64) {
        let (metrics, progress) = (&self.probe.metrics, raft.prs());
        let is_kept = |id: u64| id == raft.id || id == raft.leader_id || progress.get(id).is_some();
        self.contacts.retain(|id, _| is_kept(*id));
        for id in progress.iter().map(|(id, _)| *id).chain([raft.id]) {
            contact(&mut self.contacts, metrics, id);
        }
        let is_recent = |tick: u64| self.tick - tick <= raft.election_timeout() as u64;
        let unix = unix_now().as_secs_f64();
        let (mut largest_lag, mut in_step) = (0, u32::from(self.reign.is_some()));
        for (&id, contact) in &self.contacts {
            let (known, is_own) = (progress.get(id), id == raft.id);
            let is_silent =
                self.reign.is_some() && !is_own && !contact.heard.is_some_and(is_recent);
            contact.member.show(match raft.state {
                _ if known.is_none() || is_silent => NodeState::None,
                _ if id == raft.leader_id => NodeState::Leader,
                StateRole::Candidate | StateRole::PreCandidate if is_own => NodeState::Candidate,
                _ if progress.conf().voters().contains(id) => NodeState::Follower,
                _ => NodeState::Learner,
            });
            if is_own {
                continue;
            }
            let follower = self.reign.zip(known).map(|((began, before), known)| {
                let matched = Some(known.matched).filter(|matched| *matched > 0);
                // A follower that a new leader has not heard from is usually up to date.
                let has = matched.or(is_recent(began).then_some(before));
                Follower::new(matched, has, last, &self.marks)
            });
            contact.member.peer(metrics, &id).show(follower.as_ref(), unix);
            if let Some(follower) = follower {
                largest_lag = largest_lag.max(follower.lag_entries);
                in_step += u32::from(follower.is_in_step());
            }
        }
        metrics.max_follower_lag_entries.set(largest_lag as f64);
        metrics.isr_size.set(in_step.into());
    }

    pub(super) fn show_stopped(&self) {
        let metrics = &self.probe.metrics;
        metrics.running.set(0.0);
        metrics.current_leader.set(NO_LEADER);
        metrics.last_quorum_acked_index.set(0.0);
        metrics.max_follower_lag_entries.set(0.0);
        metrics.isr_size.set(0.0);
        for contact in self.contacts.values() {
            contact.member.show(NodeState::None);
            contact.member.peer.get().into_iter().for_each(|peer| peer.show(None, 0.0));
        }
    }
}
