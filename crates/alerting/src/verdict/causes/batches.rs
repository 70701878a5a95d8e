//! Tells batches that are slow because the load has made them large from a slow state machine.
//!
//! The load is the same for all nodes, so all of them must be busy with slow batches. The time per
//! entry and the rate of entries are then compared with those from before the batches became slow.

use super::cause::{OVERLOAD, UNKNOWN};
use super::evidence::{Evidence, LONG_ABSENCE, Replica, Work, mean};
use super::finding::{Finding, duration};
use super::queries::{beyond, quantile_in, rate_in, recent};
use crate::verdict::Run;
use tachometer_query::QueryError;
use tachometer_support::thresholds::PEER_RATIO;

const APPLIES: &str = "raft_apply_duration_seconds";
/// The least share of the time that the batches fill. A leader and its followers may take turns.
const BUSY_SHARE: f64 = 0.3;
/// The factor by which the load or the time per entry must grow to count as a change.
const GROWTH: f64 = 1.5;
/// Searching the past is costly. With more replicas it is left out, and the cause is unknown.
const MAX_SEARCHED_REPLICAS: usize = 100;

fn share(window: &str) -> String {
    rate_in("sum", APPLIES, window)
}

/// Like the time of a batch, its entries count when it ends.
fn entries(window: &str) -> String {
    format!("(rate(raft_last_applied[{window}]) > 0)")
}

fn time_per_entry(window: &str) -> String {
    format!("{} / {}", share(window), entries(window))
}

/// Retries during an outage also multiply the requests, but hardly by [`PEER_RATIO`].
fn surge() -> String {
    let growth = recent(|window| format!("deriv(raft_requests_overdue[{window}])"));
    let served = "max_over_time(rate(raft_requests_total{result=\"ok\"}[1m])[10m:10s])";
    format!("{growth} > 1 > ignoring (result) {PEER_RATIO} * ({served} > 0)")
}

impl Evidence {
    /// Reads [`Replica::surge`], [`Replica::batches`] and [`Replica::earlier_batches`], as far as they can matter.
    pub fn read_batches(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let may_search = self.replicas.len() <= MAX_SEARCHED_REPLICAS;
        if may_search && self.replicas.iter().any(|it| it.late_requests > 0.0) {
            self.of_replica(run, &surge(), |it, _, rate| it.surge = it.surge.max(rate))?;
        }
        if !self.replicas.iter().any(Replica::has_slow_applies) {
            return Ok(());
        }
        let limit = self.limits.apply;
        // A longer window counts only if no batch has ended in the shorter ones.
        let busy = recent(|window| format!("{} > 0", share(window)));
        let p99 =
            recent(|window| format!("{} > 0", quantile_in(0.99, APPLIES, &format!("[{window}]"))));
        let is_slow = beyond(&p99, limit);
        let now = |value: fn(&str) -> String| {
            format!("{} and {busy} > {BUSY_SHARE} and {is_slow}", recent(value))
        };
        self.of_replica(run, &now(entries), |it, _, rate| it.batches.entries_per_second = rate)?;
        self.of_replica(run, &now(time_per_entry), |it, _, time| it.batches.time_per_entry = time)?;
        if !may_search || (0..self.groups.len()).all(|group| self.all_busy(group).is_none()) {
            return Ok(());
        }
        // The few entries of an idle group have no commands.
        let calm =
            format!("{} <= {limit} and {} > 0.2", quantile_in(1.0, APPLIES, "[1m]"), entries("1m"));
        let earlier = |value: fn(&str) -> String| {
            format!("last_over_time(({} and {calm})[10m:10s])", value("1m"))
        };
        self.of_replica(run, &earlier(entries), |it, _, rate| {
            it.earlier_batches.entries_per_second = rate
        })?;
        self.of_replica(run, &earlier(time_per_entry), |it, _, time| {
            it.earlier_batches.time_per_entry = time
        })
    }

    /// Returns the seconds beyond which a group's batches do not explain a stall or a lost leader.
    pub fn beyond_batches(&self, group: usize) -> f64 {
        self.members(group).map(|it| PEER_RATIO * it.applies.longest).fold(LONG_ABSENCE, f64::max)
    }

    /// Returns whether a member hangs or is cut off, whatever the size of the batches.
    pub fn has_dropped_out(&self, group: usize, member: &Replica) -> bool {
        let limit = self.beyond_batches(group);
        member.stalled.get("apply").is_some_and(|age| *age > limit)
            || (member.quorum_absent > limit && self.members(group).any(|it| it.is_serving))
    }

    /// Returns the working members of a group, if slow batches keep all of them busy.
    fn all_busy(&self, group: usize) -> Option<Vec<&Replica>> {
        let runs = |it: &&Replica| {
            !(it.is_stopped
                || it.is_outsider
                || self.is_lost(it)
                || self.has_dropped_out(group, it))
        };
        let members: Vec<_> = self.members(group).filter(runs).collect();
        // A follower that sees only itself may be catching up.
        let is_group = members.len() > 1 || members.iter().any(|it| it.follows(&it.id));
        let are_busy = members.iter().all(|it| it.batches.time_per_entry > 0.0);
        (is_group && are_busy && members.iter().any(|it| it.has_slow_applies())).then_some(members)
    }

    /// Returns the finding about a group's slow batches, unless a state machine is to blame for them.
    pub fn large_batches(&self, group: usize) -> Option<Finding> {
        let members = self.all_busy(group)?;
        let is_slow = |it: &&Replica| match it.earlier_batches.time_per_entry {
            0.0 => PEER_RATIO * it.batches.time_per_entry > self.limits.apply,
            earlier => it.batches.time_per_entry > GROWTH * earlier,
        };
        if members.iter().any(is_slow) {
            return None;
        }
        let rate_in = |work: fn(&Replica) -> Work| {
            mean(members.iter().map(|it| work(it).entries_per_second).filter(|rate| *rate > 0.0))
        };
        let rate = rate_in(|it| it.batches)?;
        let time = duration(mean(members.iter().map(|it| it.batches.time_per_entry))?);
        let (cause, text) = match rate_in(|it| it.earlier_batches) {
            Some(earlier) if rate > GROWTH * earlier => (
                OVERLOAD,
                format!(
                    "The group is overloaded: an entry still takes only {time} to apply, but the load has risen to {rate:.0} entries per second, so its batches are large and slow."
                ),
            ),
            _ => (
                UNKNOWN,
                format!(
                    "The group applies {rate:.0} entries per second in large, slow batches, at {time} each, and the evidence does not show whether it is overloaded or its state machine has become slower."
                ),
            ),
        };
        Some(Finding::without_node(members[0], cause, text))
    }
}
