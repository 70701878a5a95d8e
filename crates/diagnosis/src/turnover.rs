//! Tells the groups that are being created or removed from those that have failed.
//!
//! The replicas of a group are registered, started and stopped one after another. An alert waits
//! that out, but a [survey](crate::survey()) sees a single moment. So for a [`grace`] period:
//!
//! - A new group may lack its leader, and a new replica may not run yet. That is no fault.
//! - A replica that has stopped may be the first of a group that is being removed. The start of an
//!   outage looks the same, so that is a doubt.
//!
//! Neither holds for a group whose clients suffer, or that has long lacked its quorum.
//!
//! "Long" is 10 s. A group also gets no grace period if it has stopped twice within a minute. A new
//! group is a doubt if its processes have only just appeared too.
//!
//! After the grace period, a replica that does not run is a fault, or a doubt if no running replica
//! knows its group's members. A group that has stopped on all nodes without an error counts as
//! removed, but a node that then runs no group at all is down. Only the term distinguishes a group
//! that has never started from one that has stopped: it is 0 or NaN.

use crate::Run;
use crate::checks::group::GroupFindings;
use crate::checks::symptom::Symptom;
use crate::evidence::{Evidence, LONG_ABSENCE, Replica};
use crate::finding::Finding;
use crate::finding::cause::UNKNOWN;
use crate::interval::{Interval, SHORTEST_INTERVAL};
use std::collections::HashSet;
use tachometer_catalogue::served::PROMOTED_REPLICAS;
use tachometer_query::QueryError;

/// A replica that has had series within this range is not new, but returns.
const MEMORY: &str = "10m";

const JUST_STOPPED: &str = "A replica has just stopped or has not started yet, while its node runs \
    other groups. That is normal while its group is created or removed, and a fault if it lasts.";

/// Returns the time that the creation or removal of a group may take, as a PromQL duration.
pub(crate) fn grace(interval: Interval) -> String {
    format!("{}s", LONG_ABSENCE + interval.seconds.max(SHORTEST_INTERVAL))
}

/// Returns a query for the replicas that have just been added to a process, and have committed
/// nothing. The process must have had replicas before, because all replicas seem new when the data
/// begins. Those that are promoted from shared series only seem new.
pub(crate) fn new_replicas(interval: Interval) -> String {
    let earlier = format!("offset {}", grace(interval));
    format!(
        "(raft_running{{remainder=\"\"}} unless raft_running {earlier} \
         and raft_entries_committed_total == 0 and on (instance, job) raft_running {earlier} \
         unless {PROMOTED_REPLICAS} unless last_over_time(raft_running[{MEMORY}] {earlier}))"
    )
}

/// Returns a query for the replicas that have not run for the whole [`grace`] period.
fn lasting_stops(interval: Interval) -> String {
    let grace = grace(interval);
    format!(
        "(raft_running == 0 and raft_running offset {grace} == 0 \
         unless max_over_time(raft_running[{grace}]) == 1)"
    )
}

/// Some replicas, each given by its group and its ID.
type Replicas<'a> = HashSet<(usize, &'a str)>;

fn key(replica: &Replica) -> (usize, &str) {
    (replica.group, &replica.id)
}

pub(crate) struct Turnover<'a> {
    new: Replicas<'a>,
    lasting_stops: Replicas<'a>,
}

impl<'a> Turnover<'a> {
    pub fn read(evidence: &'a Evidence, run: Run<'_>) -> Result<Self, QueryError> {
        let mut read = |query: String| {
            let samples = run(&query)?;
            let replicas = samples.iter().filter_map(|(labels, _)| evidence.replica_of(labels));
            Ok::<_, QueryError>(replicas.map(key).collect())
        };
        Ok(Turnover {
            new: read(new_replicas(evidence.interval))?,
            lasting_stops: read(lasting_stops(evidence.interval))?,
        })
    }

    /// Withdraws the `findings` about a group, and its `doubt`, that its creation or removal may
    /// explain. Returns the doubt that is left.
    pub fn excuse(
        &self,
        group: &GroupFindings<'_>,
        findings: &mut Vec<Finding>,
        doubt: Option<String>,
    ) -> Option<String> {
        let is_failing = |replica: &&Replica| {
            replica.failure != 0
                || replica.quorum_absent > LONG_ABSENCE
                || group.symptoms(replica).any(|symptom| symptom != Symptom::Consensus)
        };
        if group.replicas.values().any(is_failing) {
            return doubt;
        }
        let is_new = |replica: &Replica| self.new.contains(&key(replica));
        let mut has_just_stopped = false;
        findings.retain(|finding| {
            let Some(replica) = finding.partly_stopped().and_then(|id| group.replicas.get(id))
            else {
                return true;
            };
            // A removal stops a replica only once.
            if self.lasting_stops.contains(&key(replica)) || replica.stops > 1.0 {
                return true;
            }
            has_just_stopped |= !is_new(replica) || replica.stops > 0.0;
            false
        });
        if has_just_stopped {
            Some(JUST_STOPPED.to_owned())
        } else if group.replicas.values().all(|replica| is_new(replica)) {
            findings.retain(|finding| finding.cause != UNKNOWN || finding.node.is_some());
            None
        } else {
            doubt
        }
    }
}
