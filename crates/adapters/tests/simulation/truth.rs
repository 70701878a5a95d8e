//! Compares the series of a snapshot with the values that the simulation knows to be true.

use crate::environment::Id;
use foldhash::fast::FixedState;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::{self, Display, Write as _};
use std::time::Duration;
use tachometer::catalogue::raft::NodeState;
use tachometer::{Snapshot, Unit, Value};

/// Calls `action` with the key of a series: its name without `raft_`, a space, and the values of
/// its labels other than `replica`, ordered by label name and joined by commas. The count, sum and
/// maximum of a histogram have `count`, `sum` and `max` as their last label value.
///
/// A run looks up hundreds of thousands of keys, so they share a buffer.
fn with_key<T>(name: &str, labels: impl Display, action: impl FnOnce(&str) -> T) -> T {
    thread_local!(static KEY: RefCell<String> = const { RefCell::new(String::new()) });
    KEY.with_borrow_mut(|key| {
        key.clear();
        key.extend([name, " "]);
        write!(key, "{labels}").unwrap();
        action(key)
    })
}

/// The problems of a run: the first example of each kind, and how often it occurred.
#[derive(Default)]
pub struct Findings(BTreeMap<String, (String, u64)>);

impl Findings {
    pub fn add(&mut self, kind: &str, example: impl FnOnce() -> String) {
        self.0.entry(kind.to_owned()).or_insert_with(|| (example(), 0)).1 += 1;
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(kind, (example, n))| writeln!(f, "  {kind} ({n}x): {example}"))
    }
}

/// The events of one node, as the simulation counts them.
#[derive(Default)]
pub struct Tally(HashMap<String, f64, FixedState>);

impl Tally {
    fn update(&mut self, name: &str, labels: impl Display, change: impl FnOnce(f64) -> f64) {
        with_key(name, labels, |key| match self.0.get_mut(key) {
            Some(value) => *value = change(*value),
            None => _ = self.0.insert(key.to_owned(), change(0.0)),
        });
    }

    pub fn add(&mut self, name: &str, labels: impl Display, amount: u64) {
        self.update(name, labels, |sum| sum + amount as f64);
    }

    /// Adds an observation to a histogram.
    pub fn observe(&mut self, name: &str, value: f64) {
        self.add(name, "count", 1);
        self.update(name, "sum", |sum| sum + value);
        self.update(name, "max", |max| max.max(value));
    }

    pub fn get(&self, name: &str, labels: impl Display) -> f64 {
        with_key(name, labels, |key| self.0.get(key).copied().unwrap_or(0.0))
    }

    /// Counts the differences between two memberships.
    pub fn reconfigured(&mut self, before: &Membership, after: &Membership) {
        for id in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
            match (before.get(id), after.get(id)) {
                (None, _) | (Some(false), Some(true)) => {
                    self.add("config_changes_total", "add_node", 1)
                }
                (_, None) | (Some(true), Some(false)) => {
                    self.add("config_changes_total", "remove_node", 1)
                }
                _ => {}
            }
        }
    }
}

/// The members of a group, and whether each votes.
pub type Membership = BTreeMap<Id, bool>;

/// The series of a snapshot, by replica.
pub fn series_of(snapshot: &Snapshot) -> BTreeMap<Id, Tally> {
    let mut replicas = BTreeMap::<Id, Tally>::new();
    let empty = || Tally(HashMap::with_capacity_and_hasher(200, FixedState::default()));
    let mut labels = String::new();
    for series in snapshot.series() {
        let Some(id) = series.label("replica") else { continue };
        let exported = replicas.entry(id.parse().unwrap()).or_insert_with(empty);
        let name = series.definition.name.strip_prefix("raft_").unwrap();
        let others = series.labels.iter().filter(|(label, _)| label != "replica");
        labels.clear();
        for (_, value) in others {
            labels.extend([value.as_str(), ","]);
        }
        match series.value {
            Value::Counter(value) => exported.add(name, labels.trim_end_matches(','), value),
            Value::Gauge(value) => exported.update(name, labels.trim_end_matches(','), |_| value),
            Value::Histogram(histogram) => {
                let scale = if histogram.unit() == Unit::Nanoseconds { 1e-9 } else { 1.0 };
                let (sum, max) = (histogram.sum() as f64, histogram.max().unwrap_or(0) as f64);
                let parts = [
                    ("count", histogram.count() as f64),
                    ("sum", sum * scale),
                    ("max", max * scale),
                ];
                for (part, value) in parts {
                    exported.update(name, format_args!("{labels}{part}"), |_| value);
                }
            }
            _ => unreachable!("the Raft bundles have no other types"),
        }
    }
    replicas
}

/// The checks of one node in one snapshot.
pub struct Check<'a> {
    pub id: Id,
    pub now: Duration,
    /// The time of the start of the run since the Unix epoch.
    pub epoch: Duration,
    pub exported: &'a Tally,
    /// The series of the previous snapshot.
    pub previous: &'a Tally,
    pub findings: &'a mut Findings,
    /// The names of the metrics that were compared in this run.
    pub compared: &'a mut BTreeSet<&'static str>,
}

impl Check<'_> {
    /// Checks that a series is in `low..=high`. A series that does not exist counts as 0.
    pub fn within(&mut self, name: &'static str, labels: impl Display, low: f64, high: f64) {
        let value = self.exported.get(name, &labels);
        self.compared.insert(name);
        if !(low - 1e-6..=high + 1e-6).contains(&value) {
            let (id, now) = (self.id, self.now);
            self.findings.add(name, || {
                format!("at {now:?}, {{{labels}}} of node {id} is {value}, not {low}..={high}")
            });
        }
    }

    pub fn equals(&mut self, name: &'static str, labels: impl Display, value: u64) {
        self.within(name, labels, value as f64, value as f64);
    }

    pub fn matches_tally(&mut self, tally: &Tally, name: &'static str, labels: &[&str]) {
        for labels in labels {
            let expected = tally.get(name, labels);
            self.within(name, labels, expected, expected);
        }
    }

    pub fn unchanged(&mut self, name: &'static str, labels: &str) {
        let before = self.previous.get(name, labels);
        self.within(name, labels, before, before);
    }

    /// Checks the counters that all libraries let the simulation count exactly.
    pub fn events(&mut self, tally: &Tally) {
        self.matches_tally(tally, "leader_changes_total", &[""]);
        self.matches_tally(tally, "elections_total", &["won", "lost"]);
        self.matches_tally(tally, "election_duration_seconds", &["count", "sum"]);
        self.matches_tally(tally, "config_changes_total", &["add_node", "remove_node"]);
        self.matches_tally(
            tally,
            "append_entries_rejected_total",
            &["stale_term", "log_inconsistency"],
        );
        self.matches_tally(tally, "snapshots_created_total", &["size", "manual"]);
        self.matches_tally(tally, "snapshot_size_bytes", &["count", "sum"]);
        self.matches_tally(tally, "snapshot_create_duration_seconds", &["count", "sum"]);
        self.matches_tally(tally, "snapshot_apply_duration_seconds", &["count", "sum"]);
        self.matches_tally(
            tally,
            "snapshot_transfers_total",
            &["receive,ok", "send,ok", "send,error"],
        );
    }

    /// Checks that the stages of writes add up, and that `log_write` and `apply` total at least
    /// their minimum time for nearly all writes.
    ///
    /// `unflushed` writes did not wait for the node's log, so they have no `log_write` stage.
    pub fn write_stages(&mut self, unflushed: u64) {
        let (name, exported) = ("write_stage_seconds_total", self.exported);
        let [count, sum] =
            ["count", "sum"].map(|part| exported.get("write_duration_seconds", part));
        let others =
            ["waiting", "log_write", "replication", "apply"].map(|part| exported.get(name, part));
        let rest = sum * 1e9 - others.iter().sum::<f64>();
        self.within(name, "response", rest - 1e3, rest + 1e3);
        let flushed = count - unflushed as f64;
        for (stage, shortest_ns, count) in [("log_write", 1e6, flushed), ("apply", 1e5, count)] {
            self.within(name, stage, shortest_ns * (0.9 * count - 10.0), sum * 1e9 + 1e3);
        }
    }

    /// Checks the append-entries requests to and from `peer`.
    pub fn traffic(&mut self, tally: &Tally, peer: Id) {
        let peer = peer.to_string();
        self.matches_tally(tally, "append_entries_sent_total", &[&peer]);
        self.matches_tally(tally, "append_entries_sent_bytes_total", &[&peer]);
        self.matches_tally(tally, "append_entries_received_total", &[&peer]);
    }

    pub fn role(&mut self, member: Id, state: NodeState) {
        self.within("node_state", member, state.value(), state.value());
        self.equals("leader_partitions", member, (state == NodeState::Leader).into());
        self.equals("follower_partitions", member, (state == NodeState::Follower).into());
    }

    /// Checks the operations that are in progress, given when each began.
    pub fn operations(&mut self, operation: &str, began: &[Duration]) {
        let age = began.iter().min().map_or(0.0, |oldest| (self.now - *oldest).as_secs_f64());
        self.equals("operations_in_progress", operation, began.len() as u64);
        self.within("operations_oldest_age_seconds", operation, age, age);
    }

    /// Checks the progress of a follower that has confirmed the entries up to `matched`. The first
    /// entry that it is missing was appended at `missing_since`, and may have been purged.
    pub fn progress(
        &mut self,
        follower: Id,
        (matched, last): (u64, u64),
        missing_since: Option<Duration>,
        is_purged: bool,
    ) {
        self.equals("follower_matched_index", follower, matched);
        self.equals("follower_lag_entries", follower, last - matched);
        let age = missing_since.map_or(0.0, |at| (self.now - at).as_secs_f64());
        // The adapter's age may be up to an eighth, plus a millisecond, too low.
        let low = if is_purged { 0.0 } else { age * 7.0 / 8.0 - 0.001 };
        self.within("follower_lag_seconds", follower, low, age);
        let before = self.previous.get("follower_matched_index", follower);
        if before > 0.0
            && self.previous.get("current_term", "") == self.exported.get("current_term", "")
        {
            let counted = self.previous.get("follower_entries_replicated_total", follower);
            self.equals(
                "follower_entries_replicated_total",
                follower,
                counted as u64 + matched.saturating_sub(before as u64),
            );
        }
    }

    pub fn last_response(&mut self, follower: Id, earliest: Duration, latest: Duration) {
        let [low, high] = [earliest, latest].map(|time| (self.epoch + time).as_secs_f64());
        self.within("follower_last_heartbeat_timestamp_seconds", follower, low, high);
    }

    /// Checks the gauges that only a leader sets.
    pub fn leader_gauges_are_reset(&mut self, members: &Membership) {
        for name in ["isr_size", "max_follower_lag_entries", "last_quorum_acked_index"] {
            self.equals(name, "", 0);
        }
        for member in members.keys() {
            self.equals("follower_lag_entries", member, 0);
            self.equals("follower_lag_seconds", member, 0);
            self.equals("follower_last_heartbeat_timestamp_seconds", member, 0);
        }
    }
}

/// Returns the highest index that a majority of `voters` has, or `u64::MAX` if there are none.
pub fn held_by_majority(voters: &[Id], matched: impl Fn(Id) -> u64) -> u64 {
    let is_held =
        |index: &u64| 2 * voters.iter().filter(|id| matched(**id) >= *index).count() > voters.len();
    voters.iter().map(|id| matched(*id)).filter(is_held).max().unwrap_or(u64::MAX)
}
