//! Decides whether slow applies mean a slow state machine, or batches that the load has made large.
//!
//! The load is the same for all nodes, so all of them must be busy or have slow batches. The time
//! per entry and the rate of entries are then compared with those from before the batches became
//! slow. Where an entry holds several writes, it grows with the load, so the writes are counted
//! instead.

use crate::Run;
use crate::evidence::queries::{beyond, quantile_in, rate_in, recent};
use crate::evidence::{Batches, Evidence, LONG_ABSENCE, Replica, Work, mean};
use crate::finding::Finding;
use crate::finding::fault::{GroupFault, Unit};
use tachometer_catalogue::thresholds::{FAILED_SHARE, PEER_RATIO};
use tachometer_query::QueryError;

const APPLIES: &str = "raft_apply_duration_seconds";
/// A state machine counts as busy if it spends over this share of the time applying entries. The
/// share is low because a leader and its followers may apply in turns, so that each is busy for
/// only a part of the time.
const BUSY_SHARE: f64 = 0.3;
/// The factor by which the load or the time per entry must grow to count as a change.
const GROWTH: f64 = 1.5;
/// A group with fewer entries per second than this is idle. Its entries hold no commands, and so do
/// not show what a command costs.
const IDLE_RATE: f64 = 0.2;
/// The most replicas for which the earlier load is looked up, which is costly. With more replicas,
/// the cause stays unknown.
const MAX_SEARCHED_REPLICAS: usize = 100;

fn share(window: &str) -> String {
    rate_in("sum", APPLIES, window)
}

/// Returns a query for the entries applied per second. The entries of a batch and its duration are
/// both counted when the batch ends, so the two rates can be divided.
fn entries(window: &str) -> String {
    format!("(rate(raft_last_applied[{window}]) > 0)")
}

fn time_per_entry(window: &str) -> String {
    format!("{} / {}", share(window), entries(window))
}

/// Returns a query for the writes per second with this `result`. It prefers the application's count
/// of requests to the count of proposals, because one proposal can hold many writes.
fn writes(result: &str, window: &str) -> String {
    let requests = format!(r#"raft_requests_total{{operation="write", result="{result}"}}"#);
    let proposals = format!(r#"raft_proposals_total{{result="{result}"}}"#);
    let rate = |counter| format!("sum without (operation, result) (rate({counter}[{window}]))");
    format!("({} or {})", rate(requests), rate(proposals))
}

/// Returns a query that detects a flood of requests. Its result is the rate at which overdue
/// requests pile up, if that is over [`PEER_RATIO`] times the recent peak rate of served requests.
/// Clients that merely retry during an outage hardly reach that factor.
fn surge() -> String {
    let growth = recent(|window| format!("deriv(raft_requests_overdue[{window}])"));
    let served = "max_over_time(rate(raft_requests_total{result=\"ok\"}[1m])[10m:10s])";
    format!("{growth} > 1 > ignoring (result) {PEER_RATIO} * ({served} > 0)")
}

impl Evidence {
    /// Reads [`Replica::surge`] and [`Replica::batches`], skipping the queries that cannot change
    /// the diagnosis.
    pub fn read_batches(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let may_search = self.replicas.len() <= MAX_SEARCHED_REPLICAS;
        if may_search && self.replicas.iter().any(|it| it.late_requests > 0.0) {
            self.of_replica(run, &surge(), |it, _, rate| it.surge = it.surge.max(rate))?;
        }
        if !self.replicas.iter().any(has_long_applies) {
            return Ok(());
        }
        let limit = self.limits.apply;
        // With `> 0`, `recent` falls back on a longer window if no batch has ended in the shorter
        // ones.
        let busy = recent(|window| format!("{} > 0", share(window)));
        let p99 =
            recent(|window| format!("{} > 0", quantile_in(0.99, APPLIES, &format!("[{window}]"))));
        let is_slow = beyond(&p99, limit);
        let is_busy = format!("{busy} > {BUSY_SHARE}");
        self.of_replica(run, &is_slow, |replica, _, _| replica.batches.are_slow = true)?;
        self.of_replica(run, &is_busy, |replica, _, _| replica.batches.are_busy = true)?;
        self.of_batches(run, &recent(entries), |batches, rate| batches.entries.rate = rate)?;
        self.of_batches(run, &recent(time_per_entry), |batches, time| {
            batches.entries.time_each = time
        })?;
        if (0..self.groups.len()).all(|group| self.all_loaded(group).is_none()) {
            return Ok(());
        }
        let served = recent(|window| writes("ok", window));
        self.of_batches(run, &served, |batches, rate| batches.writes = rate)?;
        if !may_search {
            return Ok(());
        }
        let failed = recent(|window| writes("error", window));
        self.of_batches(run, &failed, |batches, rate| batches.failed_writes = rate)?;
        let longest = quantile_in(1.0, APPLIES, "[1m]");
        let while_fast = format!("{longest} <= {limit} and {} > {IDLE_RATE}", entries("1m"));
        let earlier =
            |value: String| format!("last_over_time(({value} and {while_fast})[10m:10s])");
        // Take the earlier rate from short windows. A rate over the whole minute is too low if the
        // load began within that minute.
        self.of_batches(run, &earlier(recent(entries)), |batches, rate| {
            batches.earlier_entries.rate = rate
        })?;
        self.of_batches(run, &earlier(time_per_entry("1m")), |batches, time| {
            batches.earlier_entries.time_each = time
        })?;
        self.of_batches(run, &earlier(served), |batches, rate| batches.earlier_writes = rate)
    }

    /// Runs `query`, and calls `set` with each value and the [`Batches`] of the replica that it
    /// comes from. Skips the replicas whose state machine is neither busy nor slow.
    fn of_batches(
        &mut self,
        run: Run<'_>,
        query: &str,
        set: fn(&mut Batches, f64),
    ) -> Result<(), QueryError> {
        self.of_replica(run, query, |replica, _, value| {
            if replica.batches.are_slow || replica.batches.are_busy {
                set(&mut replica.batches, value);
            }
        })
    }

    /// Returns for how many seconds a replica can stall, or lack a leader, merely because its group
    /// applies long batches. Anything longer needs another explanation.
    pub fn beyond_batches(&self, group: usize) -> f64 {
        self.members(group).map(|it| PEER_RATIO * it.applies.longest).fold(LONG_ABSENCE, f64::max)
    }

    /// Returns whether a member has hung or been cut off for longer than large batches explain.
    pub fn has_dropped_out(&self, group: usize, member: &Replica) -> bool {
        let limit = self.beyond_batches(group);
        member.stalled.get("apply").is_some_and(|age| *age > limit)
            || (member.quorum_absent > limit && self.members(group).any(|it| it.is_serving))
    }

    /// Returns the working members of a group, if each is busy or has slow batches.
    fn all_loaded(&self, group: usize) -> Option<Vec<&Replica>> {
        // Leave out the members that get no load, or whose series are too old to show it.
        let is_out = |it: &Replica| it.is_stopped || it.is_non_member || self.is_unscraped(it);
        let works = |it: &&Replica| !is_out(it) && !self.has_dropped_out(group, it);
        let members: Vec<_> = self.members(group).filter(works).collect();
        // A follower that is the only visible member may just be catching up, so its load does not
        // stand for the group's.
        let is_group = members.len() > 1 || members.iter().any(|it| it.follows(&it.id));
        let are_loaded = members.iter().all(|member| member.batches.entries.time_each > 0.0);
        (is_group && are_loaded && members.iter().copied().any(has_long_applies)).then_some(members)
    }

    /// Returns a finding if the load, rather than a slow state machine, may be why a group takes
    /// long to apply its batches.
    pub fn large_batches(&self, group: usize) -> Option<Finding> {
        let members = self.all_loaded(group)?;
        let entries = Load::of_entries(&members);
        let served: f64 = members.iter().map(|member| member.batches.writes).sum();
        let failed: f64 = members.iter().map(|member| member.batches.failed_writes).sum();
        let exceeds_entries = |writes: f64| writes > GROWTH * entries.now.rate;

        let mut fault = if exceeds_entries(served) {
            self.judge_load(&members, &Load::of_writes(&members, served))
        } else {
            self.judge_load(&members, &entries)
        };
        // Count the failed writes as load too: they may have been applied too late. They may also
        // have been refused and retried, so this does not prove that the load has risen.
        if fault.is_none() && exceeds_entries(served + failed) {
            let offered = Load::of_writes(&members, served + failed);
            if offered.growth > GROWTH && offered.slowdown <= GROWTH {
                fault = Some(GroupFault::LargeBatches(Unit::Entries, entries.now));
            }
        }
        Some(Finding::of_group(members[0], fault?))
    }

    fn judge_load(&self, members: &[&Replica], load: &Load) -> Option<GroupFault> {
        // Blame the state machine if its time per unit has grown more than the load. An overload
        // also slows each entry down a little, so some slowdown proves nothing.
        if load.slowdown > GROWTH.max(load.growth)
            || PEER_RATIO * load.time_without_past > self.limits.apply
        {
            return None;
        }
        let has_risen = load.growth > GROWTH;
        let are_all_saturated =
            members.iter().all(|member| member.batches.are_slow && member.batches.are_busy);
        if has_risen && load.slowdown <= GROWTH {
            Some(GroupFault::RisenLoad(load.unit, load.now))
        } else if has_risen || are_all_saturated {
            Some(GroupFault::LargeBatches(load.unit, load.now))
        } else {
            None
        }
    }
}

/// Whether a replica's applies could be taken for those of a slow state machine.
fn has_long_applies(replica: &Replica) -> bool {
    let writes_suffer = replica.writes.slow > 0.0 || replica.writes.error_share > FAILED_SHARE;
    replica.has_slow_applies() || (replica.applies.longest > 0.0 && writes_suffer)
}

/// The work of a group's state machines, compared with that before their batches became slow.
/// A value is 0 if it is unknown.
struct Load {
    unit: Unit,
    /// The mean over the members.
    now: Work,
    /// The factor by which the rate has grown.
    growth: f64,
    /// The largest factor by which a member's time per unit has grown.
    slowdown: f64,
    /// The longest time per entry or write among the members that have no earlier time to compare
    /// it with.
    time_without_past: f64,
}

impl Load {
    fn of_entries(members: &[&Replica]) -> Load {
        Load::new(Unit::Entries, members, |batches| (batches.entries, batches.earlier_entries))
    }

    /// Measures the load in writes. Each member applies all of the group's `rate` writes per
    /// second.
    fn of_writes(members: &[&Replica], rate: f64) -> Load {
        let earlier_rate = members.iter().map(|member| member.batches.earlier_writes).sum();
        Load::new(Unit::Writes, members, |batches| {
            (spread(batches.entries, rate), spread(batches.earlier_entries, earlier_rate))
        })
    }

    /// Compares the present work of the `members` with their earlier work. `work` returns both for
    /// one member, in that order.
    fn new(unit: Unit, members: &[&Replica], work: impl Fn(&Batches) -> (Work, Work)) -> Load {
        let mut load =
            Load { unit, now: Work::default(), growth: 0.0, slowdown: 0.0, time_without_past: 0.0 };
        let mut earlier_rates = Vec::new();
        for member in members {
            let (now, earlier) = work(&member.batches);
            load.now.rate += now.rate / members.len() as f64;
            load.now.time_each += now.time_each / members.len() as f64;
            if earlier.time_each == 0.0 {
                load.time_without_past = load.time_without_past.max(now.time_each);
                continue;
            }
            load.slowdown = load.slowdown.max(now.time_each / earlier.time_each);
            // Use a member's earlier rate only if its batches are slow now. "Earlier" means the
            // last minute without a slow batch, which for other members may be the present one.
            if member.batches.are_slow || has_long_applies(member) {
                earlier_rates.push(earlier.rate);
            }
        }
        if let Some(earlier_rate) = mean(earlier_rates.into_iter()) {
            load.growth = load.now.rate / earlier_rate;
        }
        load
    }
}

/// Converts work that is counted in `entries` to work that is counted in writes, of which there are
/// `rate` per second. The total time spent applying stays the same.
fn spread(entries: Work, rate: f64) -> Work {
    if rate == 0.0 {
        return Work::default();
    }
    Work { rate, time_each: entries.rate * entries.time_each / rate }
}
