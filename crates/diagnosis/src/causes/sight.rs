//! The evidence about a BFT chain: what each visible node sees of it.

use super::evidence::{Evidence, Replica, label};
use super::finding::{duration, percent};
use super::queries::{beyond, quantile_in, recent};
use crate::Run;
use tachometer_catalogue::hotstuff2::{Conduct, limits};
use tachometer_query::{Labels, QueryError};
use tachometer_support::sorted_map::SortedMap;

/// The share of its storage beyond which a node is running out of it.
const FULL_SHARE: f64 = 0.85;
/// A round trip between validators is slow if it takes this many times the expected latency.
const SLOW_ROUND_TRIP_RATIO: f64 = 2.0;

/// What one node sees. Times are in seconds, and powers are shares of the total.
#[derive(Debug, Default)]
pub(crate) struct Sight {
    pub own: Conduct,
    /// Whether it had voting power, and has lost it.
    pub is_unseated: bool,
    /// The age of the last commit if the next is overdue, and 0 if the node is known to commit.
    pub stalled: Option<f64>,
    /// The highest of its recent heights, once it has committed.
    pub height: Option<f64>,
    /// Its height [a while ago](limits::BEHIND_WINDOW), unless that was higher than now.
    pub earlier_height: Option<f64>,
    pub spare_power: Option<f64>,
    /// The power that it has heard from in a view that has just failed.
    pub heard_power: Option<f64>,
    pub powers: SortedMap<String, f64>,
    /// The validators that miss their duties.
    pub absent: SortedMap<String, Conduct>,
    /// A kind of recent misbehaviour, by validator.
    pub misbehaviors: SortedMap<String, String>,
    /// The kind of a safety violation since it started.
    pub violation: Option<String>,
    /// The typical round trip to its nearest peer, if even that is slow.
    pub slow_round_trip: Option<f64>,
    /// The share of its storage in use, if that is nearly all.
    pub full_storage: Option<f64>,
}

impl Sight {
    pub fn stalled_for(&self) -> Option<f64> {
        self.stalled.filter(|age| *age > 0.0)
    }

    /// Whether it hears too few validators to judge the others.
    pub fn is_cut_off(&self) -> bool {
        self.heard_power.is_some_and(|power| power <= 1.0 / 3.0)
    }

    /// Whether it sees no votes of the validator `name`.
    pub fn misses_votes_of(&self, name: &str) -> bool {
        self.absent.get(name).is_some_and(|conduct| *conduct >= Conduct::DoesNotVote)
    }

    pub fn facts(&self) -> impl Iterator<Item = String> {
        let facts = [
            Some(self.own.text().to_owned()),
            self.stalled_for().map(|age| format!("no commit for {}", duration(age))),
            self.heard_power.map(|power| format!("hears {} of the power", percent(power))),
            self.spare_power.map(|power| format!("spare power {}", percent(power))),
        ];
        facts.into_iter().flatten()
    }
}

impl Evidence {
    pub fn read_chains(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        self.of_replica(run, "hotstuff_own_state", |replica, _, value| {
            replica.chain = Some(Box::new(Sight { own: Conduct::of(value), ..Sight::default() }));
        })?;
        // Without any replicas, the caller wants to learn all queries.
        if !self.replicas.is_empty() && self.replicas.iter().all(|it| it.chain.is_none()) {
            return Ok(());
        }
        self.of_replica(run, "hotstuff_own_timeout_seconds > 0", |replica, _, timeout| {
            excuse_storage(replica, timeout)
        })?;
        let slow = SLOW_ROUND_TRIP_RATIO * self.limits.request;
        let mut read = |query: &str, set: fn(&mut Sight, &Labels, f64)| {
            self.of_replica(run, query, |replica, labels, value| {
                replica.chain.iter_mut().for_each(|sight| set(sight, labels, value));
            })
        };
        read("hotstuff_own_power_ratio == 0", |it, _, _| {
            it.is_unseated = it.own == Conduct::DoesNotVote
        })?;
        read("hotstuff_stalled_seconds", |it, _, value| it.stalled = Some(value))?;
        let (height, window) = ("hotstuff_committed_height", limits::BEHIND_WINDOW);
        read(&format!("max_over_time({height}[{window}]) > 0"), |it, _, value| {
            it.height = Some(value)
        })?;
        read(&format!("{height} offset {window} <= {height}"), |it, _, value| {
            it.earlier_height = Some(value)
        })?;
        read("hotstuff_spare_power_ratio", |it, _, value| it.spare_power = Some(value))?;
        read("hotstuff_heard_power_ratio", |it, _, value| it.heard_power = Some(value))?;
        read("hotstuff_validator_power_ratio", |it, labels, value| {
            it.powers.insert(label(labels, "validator"), value);
        })?;
        let absent = format!("hotstuff_validator_state > {}", Conduct::Misbehaves.value());
        read(&absent, |it, labels, value| {
            it.absent.insert(label(labels, "validator"), Conduct::of(value));
        })?;
        let events = "hotstuff_byzantine_behaviors_total";
        read(&format!("{events} > 0 unless {events} == {events} offset 10m"), |it, labels, _| {
            it.misbehaviors.insert(label(labels, "validator"), kind(labels));
        })?;
        read("hotstuff_safety_violations_total > 0", |it, labels, _| {
            it.violation = Some(kind(labels))
        })?;
        let median = recent(|window| {
            quantile_in(0.5, "hotstuff_peer_latency_seconds", &format!("[{window}]"))
        });
        let slow = beyond(&median, slow);
        read(&format!("min without (peer) ({slow} or 0 * ({median} > 0)) > 0"), |it, _, value| {
            it.slow_round_trip = Some(value)
        })?;
        let used = "hotstuff_storage_size_bytes / (hotstuff_storage_capacity_bytes > 0)";
        read(&format!("{used} > {FULL_SHARE}"), |it, _, value| it.full_storage = Some(value))
    }
}

/// Forgets the writes and executions that are slow for a Raft client, but not for views with this `timeout`.
fn excuse_storage(replica: &mut Replica, timeout: f64) {
    for (name, operations, limit) in [
        ("log_write", &mut replica.appends, limits::write(timeout)),
        ("apply", &mut replica.applies, limits::execution(timeout)),
    ] {
        if operations.slow <= limit {
            operations.slow = 0.0;
        }
        if replica.stalled.get(name).is_some_and(|age| *age <= limit) {
            replica.stalled.remove(name);
        }
    }
}

fn kind(labels: &Labels) -> String {
    label(labels, "kind").replace('_', " ")
}
