//! The events of a run, which are shown as they occur and again in the summary.

use std::fmt;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Serialize, Serializer};

use crate::raft::stalls::{self, Stall};

/// The maximum number of events that a timeline stores. Later ones are only counted.
const MAX_EVENTS: usize = 1_000;

/// A fault, a recovery or an alert. The serialized names are a stable interface.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    LeaderKilled {
        node: u64,
    },
    LeaderElected {
        node: u64,
        /// The time since the previous leader was shut down.
        #[serde(serialize_with = "as_seconds", rename = "seconds")]
        downtime: Duration,
    },
    NodeRestarted {
        node: u64,
    },
    /// The follower cannot exchange messages with its peers.
    FollowerIsolated {
        node: u64,
    },
    #[serde(rename = "follower_back")]
    FollowerReconnected {
        node: u64,
    },
    LeaderStalled {
        node: u64,
        group: String,
        stall: Stall,
    },
    GroupCreated {
        group: String,
    },
    GroupRemoved {
        group: String,
    },
    ReplicaStopped {
        replica: u64,
    },
    ReplicaRestarted {
        replica: u64,
    },
    /// The replica cannot exchange messages with its peers.
    ReplicaIsolated {
        replica: u64,
    },
    #[serde(rename = "replica_back")]
    ReplicaReconnected {
        replica: u64,
    },
    /// The replica's outgoing messages are dropped.
    #[serde(rename = "replica_unheard")]
    ReplicaMuted {
        replica: u64,
    },
    #[serde(rename = "replica_heard")]
    ReplicaUnmuted {
        replica: u64,
    },
    /// The replica votes for blocks that were never proposed.
    #[serde(rename = "replica_lies")]
    ReplicaByzantine {
        replica: u64,
    },
    ReplicaHonest {
        replica: u64,
    },
    /// The replica's storage is nearly full.
    #[serde(rename = "storage_crowded")]
    StorageFull {
        replica: u64,
    },
    StorageFree {
        replica: u64,
    },
    /// Messages are delayed enough for HotStuff's views (rounds) to time out.
    NetworkSlow,
    NetworkFast,
    Alert(AlertChange),
    /// The firing alerts have a new node or cause.
    Diagnosis {
        /// `None` if the evidence points to no single node.
        node: Option<String>,
        cause: String,
        text: String,
    },
    /// The rule reads a metric that does not exist.
    #[serde(rename = "rule_misses")]
    RuleMetricMissing {
        rule: String,
        /// A description of the problem.
        note: String,
    },
}

/// A change of an alert's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AlertChange {
    /// `firing` or `resolved`.
    pub state: &'static str,
    pub name: String,
    /// Empty if the rule has no severity.
    pub severity: String,
    /// The labels that distinguish this alert from the rule's other alerts, such as `node="2"`.
    pub labels: String,
    pub summary: String,
}

impl fmt::Display for AlertChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { state, name, severity, labels, summary } = self;
        write!(f, "alert {state}: {name}{{{labels}}}")?;
        // Show the details only when the alert fires, and do not repeat them when it resolves.
        for detail in [severity, summary] {
            if *state == "firing" && !detail.is_empty() {
                write!(f, ", {detail}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LeaderKilled { node } => write!(f, "node {node}, the leader, was shut down"),
            Self::LeaderElected { node, downtime } => {
                write!(
                    f,
                    "node {node} became the leader, {} ms after the previous one stopped",
                    downtime.as_millis()
                )
            }
            Self::NodeRestarted { node } => write!(f, "node {node} was restarted"),
            Self::FollowerIsolated { node } => {
                write!(f, "node {node}, a follower, was cut off from its peers")
            }
            Self::FollowerReconnected { node } => {
                write!(f, "node {node} was reconnected to its peers")
            }
            Self::LeaderStalled { node, group, stall } => {
                let operation = if *stall == Stall::Disk { "log write" } else { "apply" };
                let time = stalls::DURATION;
                write!(
                    f,
                    "node {node}, the leader of {group}, stalls its next {operation} for {time:?}"
                )
            }
            Self::GroupCreated { group } => write!(f, "group {group} was created"),
            Self::GroupRemoved { group } => write!(f, "group {group} was removed"),
            Self::ReplicaStopped { replica } => write!(f, "replica {replica} was stopped"),
            Self::ReplicaRestarted { replica } => write!(f, "replica {replica} was restarted"),
            Self::ReplicaIsolated { replica } => {
                write!(f, "replica {replica} was cut off from its peers")
            }
            Self::ReplicaReconnected { replica } => {
                write!(f, "replica {replica} was reconnected to its peers")
            }
            Self::ReplicaMuted { replica } => {
                write!(f, "messages from replica {replica} are dropped")
            }
            Self::ReplicaUnmuted { replica } => {
                write!(f, "messages from replica {replica} are delivered again")
            }
            Self::ReplicaByzantine { replica } => {
                write!(f, "replica {replica} votes for blocks that were never proposed")
            }
            Self::ReplicaHonest { replica } => write!(f, "replica {replica} votes honestly again"),
            Self::StorageFull { replica } => {
                write!(f, "the storage of replica {replica} is nearly full")
            }
            Self::StorageFree { replica } => {
                write!(f, "the storage of replica {replica} has free space again")
            }
            Self::NetworkSlow => f.write_str("the network is slow"),
            Self::NetworkFast => f.write_str("the network is fast again"),
            Self::Alert(change) => change.fmt(f),
            Self::Diagnosis { text, .. } => write!(f, "diagnosis: {text}"),
            Self::RuleMetricMissing { rule, note } => write!(f, "rule {rule}: {note}"),
        }
    }
}

impl Event {
    /// Returns the value of the `event` field in JSON.
    pub fn name(&self) -> &'static str {
        match self {
            Self::LeaderKilled { .. } => "leader_killed",
            Self::LeaderElected { .. } => "leader_elected",
            Self::NodeRestarted { .. } => "node_restarted",
            Self::FollowerIsolated { .. } => "follower_isolated",
            Self::FollowerReconnected { .. } => "follower_back",
            Self::LeaderStalled { .. } => "leader_stalled",
            Self::GroupCreated { .. } => "group_created",
            Self::GroupRemoved { .. } => "group_removed",
            Self::ReplicaStopped { .. } => "replica_stopped",
            Self::ReplicaRestarted { .. } => "replica_restarted",
            Self::ReplicaIsolated { .. } => "replica_isolated",
            Self::ReplicaReconnected { .. } => "replica_back",
            Self::ReplicaMuted { .. } => "replica_unheard",
            Self::ReplicaUnmuted { .. } => "replica_heard",
            Self::ReplicaByzantine { .. } => "replica_lies",
            Self::ReplicaHonest { .. } => "replica_honest",
            Self::StorageFull { .. } => "storage_crowded",
            Self::StorageFree { .. } => "storage_free",
            Self::NetworkSlow => "network_slow",
            Self::NetworkFast => "network_fast",
            Self::Alert(_) => "alert",
            Self::Diagnosis { .. } => "diagnosis",
            Self::RuleMetricMissing { .. } => "rule_misses",
        }
    }
}

/// An event and its time since the start of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TimedEvent {
    #[serde(serialize_with = "as_seconds")]
    pub at: Duration,
    #[serde(flatten)]
    pub event: Event,
}

impl fmt::Display for TimedEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>7.1}s  {}", self.at.as_secs_f64(), self.event)
    }
}

/// The events of a run, in order.
#[derive(Debug)]
pub struct Timeline {
    started_at: Instant,
    events: Mutex<Events>,
}

#[derive(Debug, Default)]
struct Events {
    recorded: Vec<TimedEvent>,
    dropped: u64,
}

impl Timeline {
    /// Creates a timeline that starts now.
    pub fn begin() -> Self {
        Self { started_at: Instant::now(), events: Mutex::default() }
    }

    pub fn elapsed(&self) -> Duration {
        self.started_at.elapsed()
    }

    pub fn add(&self, event: Event) {
        let entry = TimedEvent { at: self.elapsed(), event };
        let mut events = self.events.lock();
        if events.recorded.len() < MAX_EVENTS {
            events.recorded.push(entry);
        } else {
            events.dropped += 1;
        }
    }

    /// Returns the events from index `first` on.
    pub fn events_from(&self, first: usize) -> Vec<TimedEvent> {
        self.events.lock().recorded.get(first..).unwrap_or_default().to_vec()
    }

    /// Returns the number of events that were dropped because the timeline was full.
    pub fn dropped(&self) -> u64 {
        self.events.lock().dropped
    }
}

/// Serializes a duration as a number of seconds.
pub fn as_seconds<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(duration.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_the_json_tags() {
        let downtime = Duration::ZERO;
        let all = [
            Event::LeaderKilled { node: 1 },
            Event::LeaderElected { node: 1, downtime },
            Event::NodeRestarted { node: 1 },
            Event::FollowerIsolated { node: 1 },
            Event::FollowerReconnected { node: 1 },
            Event::LeaderStalled { node: 1, group: String::new(), stall: Stall::Disk },
            Event::ReplicaStopped { replica: 1 },
            Event::ReplicaRestarted { replica: 1 },
            Event::ReplicaIsolated { replica: 1 },
            Event::ReplicaReconnected { replica: 1 },
            Event::ReplicaMuted { replica: 1 },
            Event::ReplicaUnmuted { replica: 1 },
            Event::ReplicaByzantine { replica: 1 },
            Event::ReplicaHonest { replica: 1 },
            Event::StorageFull { replica: 1 },
            Event::RuleMetricMissing { rule: String::new(), note: String::new() },
            Event::Diagnosis { node: None, cause: String::new(), text: String::new() },
            Event::Alert(AlertChange {
                state: "firing",
                name: String::new(),
                severity: String::new(),
                labels: String::new(),
                summary: String::new(),
            }),
        ];
        for event in all {
            assert_eq!(serde_json::to_value(&event).unwrap()["event"], event.name());
        }
    }

    #[test]
    fn events_beyond_the_limit_are_counted() {
        let timeline = Timeline::begin();
        for node in 0..MAX_EVENTS as u64 + 5 {
            timeline.add(Event::LeaderKilled { node });
        }
        assert_eq!(timeline.events_from(0).len(), MAX_EVENTS);
        assert_eq!(timeline.events_from(MAX_EVENTS - 1).len(), 1);
        assert!(timeline.events_from(MAX_EVENTS + 1).is_empty());
        assert_eq!(timeline.dropped(), 5);
    }
}
