//! Reads what the visible replicas and processes say about themselves and about each other.

use super::topology::{Topology, is_node_label, values};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use tachometer_query::{Labels, QueryError};
use tachometer_support::labels::CLUSTER_LABELS;

/// The ranges over which rates are taken. The first one that holds two samples is used.
const WINDOWS: [&str; 2] = ["15s", "2m"];

/// One replica whose series are visible. Durations are in seconds, and 0 if they are negligible.
#[derive(Debug, Default)]
pub(super) struct Replica {
    pub id: String,
    /// The `instance` label, or an empty string.
    pub instance: String,
    /// The values of [`CLUSTER_LABELS`].
    pub cluster: Vec<String>,
    /// An index into [`Evidence::groups`].
    pub group: usize,
    pub is_stopped: bool,
    /// The value of `raft_failure_cause`.
    pub failure: u8,
    pub is_serving: bool,
    pub quorum_absent: f64,
    /// The IDs of the members that it knows. They are read only if it has no quorum.
    pub members: BTreeSet<String>,
    /// The ID of the leader that it follows.
    pub leader: Option<f64>,
    /// The age of the oldest operation in progress, by kind.
    pub stalled: BTreeMap<String, f64>,
    pub loop_stalled: f64,
    /// Whether its appends and applies may include each other's time. That is so if it has a `Ready`
    /// loop, and does not count the turns that do both separately.
    pub mixes_durations: bool,
    /// The mean of the slow turns that both append and apply, however rare they are.
    pub slow_turn: f64,
    /// Whether those turns fill a tenth of the time.
    pub has_many_slow_turns: bool,
    pub slow_append: f64,
    pub slow_apply: f64,
    /// The longest recent append, however rare such appends are.
    pub longest_append: f64,
    /// The followers by ID. Empty unless the replica is a leader.
    pub followers: BTreeMap<String, Follower>,
    /// The recent time of the slowest writes, by stage.
    pub slow_stages: BTreeMap<String, f64>,
    /// The recent time of all successful reads, by stage.
    pub read_stages: BTreeMap<String, f64>,
}

/// A leader's view of one follower. Durations are in seconds.
#[derive(Debug, Default)]
pub(super) struct Follower {
    pub silence: f64,
    pub lag: f64,
    pub round_trip: f64,
    /// The share of the latest requests that failed.
    pub error_ratio: f64,
    pub needs_snapshot: bool,
    pub quorum_wait: f64,
}

/// A process. All fields but `paused` come from the fleet that scrapes it.
#[derive(Debug, Default)]
pub(super) struct Process {
    /// The Raft IDs that it had at its last successful scrape.
    pub ids: BTreeSet<String>,
    /// The value of `fleet_target_failure`.
    pub failure: u8,
    /// Whether it refused a scrape in the last seconds.
    pub was_down: bool,
    /// The seconds since its last successful scrape.
    pub age: f64,
    /// The share of the last seconds during which it did not run.
    pub paused: f64,
}

#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The replicas of the groups that have alerts, and possibly others.
    pub replicas: Vec<Replica>,
    /// The indices of the replicas in each group.
    pub groups: Vec<Vec<usize>>,
    /// The processes by their `instance` label, which is empty for the local process.
    pub processes: BTreeMap<String, Process>,
    pub topology: Arc<Topology>,
    /// The index of each replica, by the values of [`Topology::replica_labels`]. The first replica of
    /// a group also stands for labels that name the group but no replica.
    by_labels: HashMap<Vec<String>, usize>,
}

pub(super) type Samples = Vec<(Labels, f64)>;

fn label(labels: &Labels, name: &str) -> String {
    labels.get(name).unwrap_or_default().to_owned()
}

/// Joins the expressions for each of [`WINDOWS`].
fn recent(expression: impl Fn(&str) -> String) -> String {
    format!("({})", WINDOWS.map(expression).join(" or "))
}

fn recent_rate(counter: &str) -> String {
    recent(|window| format!("rate({counter}[{window}])"))
}

/// Returns a query for a recent quantile of a native or classic histogram.
fn quantile(quantile: f64, histogram: &str) -> String {
    recent(|window| {
        format!(
            "histogram_quantile({quantile}, rate({histogram}[{window}])) \
             or histogram_quantile({quantile}, rate({histogram}_bucket[{window}]))"
        )
    })
}

/// Returns the 99th percentile of the replicas on which `histogram` is slow. A single slow operation
/// does not count: either the mean must exceed `seconds` too, or the operations must fill a tenth of
/// the time.
fn slow_operations(
    mut query: impl FnMut(&str) -> Result<Samples, QueryError>,
    histogram: &str,
    seconds: f64,
) -> Result<Samples, QueryError> {
    let mut slow = query(&format!("{} > {seconds}", quantile(0.99, histogram)))?;
    // The sums and counts are slower to read, and are seldom needed.
    if slow.is_empty() {
        return Ok(slow);
    }
    let [sum, count] = ["sum", "count"].map(|part| {
        recent(|window| {
            format!("histogram_{part}(rate({histogram}[{window}])) or rate({histogram}_{part}[{window}])")
        })
    });
    let frequent = query(&format!("{sum} > 0.1 or {sum} / {count} > {seconds}"))?;
    let frequent: HashSet<_> = frequent.into_iter().map(|(labels, _)| labels).collect();
    slow.retain(|(labels, _)| frequent.contains(labels));
    Ok(slow)
}

impl Evidence {
    pub fn new(topology: Arc<Topology>) -> Evidence {
        Evidence { topology, ..Evidence::default() }
    }

    fn index_of(&self, labels: &Labels) -> Option<usize> {
        self.by_labels.get(&values::<String>(labels, &self.topology.replica_labels)).copied()
    }

    /// Returns the replica that a series or an alert comes from.
    pub fn replica_of(&self, labels: &Labels) -> Option<&Replica> {
        self.index_of(labels).map(|index| &self.replicas[index])
    }

    fn replica_mut(&mut self, labels: &Labels) -> Option<&mut Replica> {
        self.index_of(labels).map(|index| &mut self.replicas[index])
    }

    /// Calls `set` with each sample and the replica that it comes from.
    fn assign(&mut self, samples: Samples, set: impl Fn(&mut Replica, &Labels, f64)) {
        for (labels, value) in samples {
            if let Some(replica) = self.replica_mut(&labels) {
                set(replica, &labels, value);
            }
        }
    }

    /// Returns the age of a replica's series in seconds.
    pub fn age(&self, replica: &Replica) -> f64 {
        self.processes.get(&replica.instance).map_or(0.0, |process| process.age)
    }

    /// Adds a replica for each sample of `raft_node_info`.
    pub fn add_replicas(&mut self, identities: &Samples) {
        let Topology { replica_labels: names, group_labels, .. } = &*self.topology;
        let mut groups = HashMap::new();
        for (labels, _) in identities {
            let group = *groups.entry(values::<&str>(labels, group_labels)).or_insert_with(|| {
                self.groups.push(Vec::new());
                self.groups.len() - 1
            });
            let instance = label(labels, "instance");
            self.groups[group].push(self.replicas.len());
            self.by_labels.insert(values(labels, names), self.replicas.len());
            let of_group = names
                .iter()
                .map(|name| if is_node_label(name) { String::new() } else { label(labels, name) });
            self.by_labels.entry(of_group.collect()).or_insert(self.replicas.len());
            let (id, cluster) = (label(labels, "node"), values(labels, CLUSTER_LABELS));
            self.replicas.push(Replica { id, instance, cluster, group, ..Replica::default() });
        }
    }

    pub fn read_processes(
        &mut self,
        mut query: impl FnMut(&str) -> Result<Samples, QueryError>,
    ) -> Result<(), QueryError> {
        let mut read = |text: &str, set: fn(&mut Process, &Labels, f64)| {
            for (labels, value) in query(text)? {
                set(self.processes.entry(label(&labels, "instance")).or_default(), &labels, value);
            }
            Ok(())
        };
        read("fleet_target_node", |process, labels, _| {
            _ = process.ids.insert(label(labels, "node"))
        })?;
        read("fleet_target_failure", |process, _, value| process.failure = value as u8)?;
        read("fleet_target_age_seconds", |process, _, value| process.age = value)?;
        read("max_over_time(fleet_target_failure[15s]) == 1", |process, _, _| {
            process.was_down = true
        })?;
        let paused = recent_rate("process_paused_seconds_total");
        read(&paused, |process, _, value| process.paused = value.min(1.0))
    }

    pub fn read_replicas(
        &mut self,
        mut query: impl FnMut(&str) -> Result<Samples, QueryError>,
    ) -> Result<(), QueryError> {
        let mut read = |text: &str, set: fn(&mut Replica, &Labels, f64)| {
            query(text).map(|samples| self.assign(samples, set))
        };
        read("raft_running == 0", |replica, _, _| replica.is_stopped = true)?;
        read("raft_failure_cause > 0", |replica, _, value| replica.failure = value as u8)?;
        read("raft_serving == 1", |replica, _, _| replica.is_serving = true)?;
        read("raft_quorum_absent_seconds > 0", |replica, _, value| replica.quorum_absent = value)?;
        read(
            "raft_node_state and ignoring (node) raft_quorum_absent_seconds > 0",
            |replica, labels, _| {
                replica.members.insert(label(labels, "node"));
            },
        )?;
        read("raft_current_leader >= 0", |replica, _, value| replica.leader = Some(value))?;
        read("raft_loop_stalled_seconds > 2", |replica, _, value| replica.loop_stalled = value)?;
        read(
            "raft_operations_in_progress{operation=\"ready\"} \
             unless ignoring (operation) raft_append_or_apply_total",
            |replica, _, _| replica.mixes_durations = true,
        )?;
        let turn_time = recent_rate("raft_append_or_apply_seconds_total");
        let turns = recent_rate("raft_append_or_apply_total");
        read(&format!("{turn_time} / {turns} > 0.1"), |replica, _, value| {
            replica.slow_turn = value
        })?;
        read(&format!("{turn_time} > 0.1"), |replica, _, _| replica.has_many_slow_turns = true)?;
        read("raft_unflushed_age_seconds > 2", |replica, _, value| {
            replica.stalled.insert("log_write".to_owned(), value);
        })?;
        read("raft_operations_oldest_age_seconds > 2", |replica, labels, value| {
            replica.stalled.insert(label(labels, "operation"), value);
        })?;
        read("avg_over_time(raft_unflushed_age_seconds[15s]) > 0.1", |replica, _, value| {
            replica.slow_append = value
        })?;
        let longest_append = quantile(1.0, "raft_log_append_duration_seconds") + " > 0.25";
        read(&longest_append, |replica, _, value| replica.longest_append = value)?;
        let stages = recent_rate("raft_slowest_write_stage_seconds_total");
        read(&format!("{stages} > 0"), |replica, labels, value| {
            replica.slow_stages.insert(label(labels, "stage"), value);
        })?;
        read(&recent_rate("raft_read_stage_seconds_total"), |replica, labels, value| {
            replica.read_stages.insert(label(labels, "stage"), value);
        })?;

        let appends = slow_operations(&mut query, "raft_log_append_duration_seconds", 0.1)?;
        self.assign(appends, |replica, _, value| replica.slow_append = value);
        let applies = slow_operations(&mut query, "raft_apply_duration_seconds", 0.25)?;
        self.assign(applies, |replica, _, value| replica.slow_apply = value);
        Ok(())
    }

    pub fn read_followers(
        &mut self,
        mut query: impl FnMut(&str) -> Result<Samples, QueryError>,
    ) -> Result<(), QueryError> {
        let heartbeat = "raft_follower_last_heartbeat_timestamp_seconds";
        let silences = query(&format!(
            "raft_follower_silence_seconds and {heartbeat} > 0 \
             or timestamp({heartbeat}) - ({heartbeat} > 0)"
        ))?;
        self.assign(silences, |leader, labels, silence| {
            let follower = Follower { silence, ..Follower::default() };
            leader.followers.insert(label(labels, "follower"), follower);
        });
        let mut read = |text: &str, set: fn(&mut Follower, f64)| {
            for (labels, value) in query(text)? {
                let id = labels.get("follower").or(labels.get("peer")).unwrap_or_default();
                if let Some(follower) =
                    self.replica_mut(&labels).and_then(|leader| leader.followers.get_mut(id))
                {
                    set(follower, value);
                }
            }
            Ok(())
        };
        read("raft_follower_lag_seconds > 1", |follower, value| follower.lag = value)?;
        read("raft_follower_round_trip_seconds > 0.1", |follower, value| {
            follower.round_trip = value
        })?;
        read(
            "raft_follower_matched_index < ignoring (follower) group_left () raft_purged_index",
            |follower, _| follower.needs_snapshot = true,
        )?;
        let error_ratio = |rate: &str, window: &str| {
            format!(
                "sum without (rpc, result) ({rate}(raft_rpc_requests_total{{result=\"error\"}}[{window}]) > 0) \
                 / sum without (rpc, result) ({rate}(raft_rpc_requests_total[{window}]))"
            )
        };
        // A lossy link can go without errors from one sample to the next.
        let errors =
            format!("{} > 0.05 or {}", error_ratio("irate", "2m"), error_ratio("rate", "5s"));
        read(&errors, |follower, value| follower.error_ratio = value)?;
        let waits = recent_rate("raft_quorum_wait_seconds_total");
        read(&waits, |follower, value| follower.quorum_wait = value)
    }
}
