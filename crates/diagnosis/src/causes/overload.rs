//! Tells a group that has more work than it can do from one whose storage is slow or stalls.

use super::cause::{DISK, STATE_MACHINE};
use super::evidence::{Replica, dominant};
use super::fault::{GroupFault, Harm, Saturation};
use super::finding::Finding;
use super::finding::Strength::{Gone, Recovered, Slow};
use super::group::GroupFindings;
use super::node::waits_for;
use tachometer_catalogue::thresholds::FAILED_SHARE;

/// The share of the time for which a node that can take no more is busy.
const SATURATED_SHARE: f64 = 0.5;
/// The CPUs that a loop uses if it computes all the time.
const SATURATED_CPUS: f64 = 0.8;
/// In a queue that does not drain, the median write takes at least this share of the 99th percentile.
const STANDING_SHARE: f64 = 0.1;
/// A node that commits fewer entries per second is stuck rather than busy.
const LEAST_COMMIT_RATE: f64 = 1.0;

/// Whether nearly all writes fail. Those have no stages.
fn times_out(replica: &Replica) -> bool {
    replica.writes.error_share > 1.0 - FAILED_SHARE
}

fn busy_share(replica: &Replica) -> f64 {
    replica.appends.share + replica.applies.share + replica.slow_turn_share
}

impl GroupFindings<'_> {
    /// Finds a shortage that all nodes share, and withdraws the findings about single nodes that it mimics.
    pub fn shortage(&mut self, group: usize) -> Option<Finding> {
        self.large_batches(group).or_else(|| self.surge())
    }

    /// A node that is in a long batch seems stuck to itself, and silent to the others.
    fn large_batches(&mut self, group: usize) -> Option<Finding> {
        let finding = self.evidence.large_batches(group)?;
        self.faulty.retain(|id, it| {
            it.strength == Gone
                || (it.strength != Recovered && it.cause != STATE_MACHINE)
                || self.replicas.get(id).is_some_and(|it| {
                    it.stalled.contains_key("apply") && self.evidence.has_dropped_out(group, it)
                })
        });
        Some(finding)
    }

    /// The time of an asynchronous append or apply includes the wait for an executor that is flooded
    /// with requests.
    fn surge(&mut self) -> Option<Finding> {
        let is_mimicked =
            |it: &Finding| it.strength != Gone && [DISK, STATE_MACHINE].contains(&it.cause);
        let flooded = Vec::from_iter(self.replicas.values().copied().filter(|it| it.surge > 0.0));
        let is_suspect = |it: &&&Replica| {
            !it.has_ready_loop && self.faulty.get(&*it.id).is_some_and(is_mimicked)
        };
        let suspect = flooded.iter().find(is_suspect)?;
        // Clients that leave one slow node can flood another.
        if 2 * flooded.len() <= self.replicas.len() {
            return None;
        }
        self.faulty.retain(|_, finding| !is_mimicked(finding));
        let rate = flooded.iter().map(|replica| replica.surge).sum();
        Some(Finding::of_group(suspect, GroupFault::Surge { rate }))
    }

    /// Finds an overload that has cost the group its leader, or keeps its leader from serving. Elections
    /// with another cause leave the storage idle while they make writes fail.
    pub fn collapse(&self) -> Option<Finding> {
        let replicas = self.replicas.values().copied();
        let has_successes = |it: &Replica| it.writes.median > 0.0 && !times_out(it);
        if !self.faulty.is_empty()
            || replicas.clone().any(|it| has_successes(it) || it.stall().is_some())
        {
            return None;
        }
        // Clients that retry at once can make nearly all writes fail within seconds of any outage. The
        // busy time is then from before it, and went into writes that succeeded.
        let is_in_vain = |it: &Replica| it.writes.median == 0.0 || it.writes.slow > 0.0;
        let failing = replicas.filter(|it| {
            times_out(it) && is_in_vain(it) && it.commits_per_second >= LEAST_COMMIT_RATE
        });
        let busiest = failing.max_by(|a, b| busy_share(a).total_cmp(&busy_share(b)))?;
        if busy_share(busiest) <= SATURATED_SHARE {
            return None;
        }
        let fault = GroupFault::Collapse {
            commit_rate: busiest.commits_per_second,
            busy_share: busy_share(busiest),
            error_share: busiest.writes.error_share,
        };
        Some(Finding::of_group(busiest, fault))
    }

    /// Finds a leader that works as fast as it can, and whose clients wait for their turn.
    pub fn overload(&self, leader: &Replica) -> Option<Finding> {
        let writes = &leader.writes;
        let is_at_fault = |id: &str| self.faulty.get(id).is_some_and(|it| it.strength >= Slow);
        let stage = dominant(writes.stages.iter());
        // Without ticks, a wait for the followers looks like one for the loop.
        let is_waiting = stage == Some("waiting") && leader.loop_silence.is_some();
        let is_standing = writes.slow > 0.0 && writes.median > STANDING_SHARE * writes.slow;
        let is_queued = is_standing && (is_waiting || stage == Some("apply"));
        if is_at_fault(&leader.id)
            || leader.stall().is_some()
            || leader.commits_per_second < LEAST_COMMIT_RATE
            || !(is_queued || times_out(leader))
            || leader.followers.keys().any(|id| is_at_fault(id) && waits_for(leader, id, 0.0))
        {
            return None;
        }
        let storage = busy_share(leader);
        let cpu = self.evidence.process_of(leader).map_or(0.0, |process| process.cpu);
        let has_fast_commits =
            leader.median_commit > 0.0 && leader.median_commit < self.evidence.limits.request;
        // The time that writes wait per second is the mean length of their queue.
        let queued = writes.stages.get("waiting").copied().unwrap_or_default();
        let saturation = if storage > SATURATED_SHARE {
            Saturation::Storage { busy_share: storage }
        } else if is_queued && has_fast_commits && queued > 1.0 {
            Saturation::Queue { writes: queued }
        } else if cpu > SATURATED_CPUS && has_fast_commits {
            Saturation::Cpus(cpu)
        } else {
            return None;
        };
        let harm = if writes.error_share > FAILED_SHARE {
            Harm::Fail { share: writes.error_share }
        } else {
            Harm::Late(writes.slow)
        };
        let commit_rate = leader.commits_per_second;
        Some(Finding::of_group(leader, GroupFault::Overload { commit_rate, saturation, harm }))
    }
}
