//! Compares the series of a snapshot with the values that the simulation knows to be true.

use crate::environment::{Environment, Id};
use foldhash::fast::FixedState;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::{self, Display, Write as _};
use std::time::Duration;
use tachometer::catalogue::raft::NodeState;
use tachometer::{Snapshot, Unit, Value};

/// Calls `action` with the key of a series, such as `rpc_requests_total 2,ok,vote`.
///
/// `name` is the metric name without `raft_`. Throughout this module, `labels` holds the values of
/// the labels other than `replica`, ordered by label name and joined by commas. The count, sum and
/// maximum of a histogram have `count`, `sum` and `max` as their last label value.
///
/// A run looks up hundreds of thousands of keys, so all keys are built in one reused buffer.
fn with_key<T>(name: &str, labels: impl Display, action: impl FnOnce(&str) -> T) -> T {
    thread_local!(static KEY: RefCell<String> = const { RefCell::new(String::new()) });
    KEY.with_borrow_mut(|key| {
        key.clear();
        key.extend([name, " "]);
        write!(key, "{labels}").unwrap();
        action(key)
    })
}

/// The problems of a run. Maps each kind of problem to its first example and its count.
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

/// The values of one node's series, by key (see [`with_key`]). A tally holds either the events that
/// the simulation counted, or the series that the adapter exported.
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

    /// Returns the value of a series, or 0 if it does not exist.
    pub fn get(&self, name: &str, labels: impl Display) -> f64 {
        with_key(name, labels, |key| self.0.get(key).copied().unwrap_or(0.0))
    }

    /// Counts each addition or promotion as `add_node`, and each removal or demotion as
    /// `remove_node`.
    pub fn count_membership_changes(&mut self, before: &Membership, after: &Membership) {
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
        let other_labels = series.labels.iter().filter(|(label, _)| label != "replica");
        labels.clear();
        for (_, value) in other_labels {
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

/// Compares one node's series in one snapshot with expected values. Mismatches go to `findings`.
pub struct Check<'a> {
    pub id: Id,
    /// The time since the start of the run.
    pub now: Duration,
    /// The start time of the run, since the Unix epoch.
    pub epoch: Duration,
    /// The series that the adapter exported in this snapshot.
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

    /// Checks that the series of each entry in `labels` has the same value as in `tally`.
    pub fn matches_tally(&mut self, tally: &Tally, name: &'static str, labels: &[&str]) {
        for labels in labels {
            let expected = tally.get(name, labels);
            self.within(name, labels, expected, expected);
        }
    }

    /// Checks that a series has the same value as in the previous snapshot.
    pub fn unchanged(&mut self, name: &'static str, labels: &str) {
        let before = self.previous.get(name, labels);
        self.within(name, labels, before, before);
    }

    /// Checks the metrics whose events the simulation can count exactly with every Raft library.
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

    /// Checks that the stages of writes add up to the total write duration, and that the
    /// `log_write` and `apply` stages are not implausibly short.
    ///
    /// `unflushed` is the number of writes that did not wait for the node's log, and so have no
    /// `log_write` stage.
    pub fn write_stages(&mut self, unflushed: u64) {
        let (name, exported) = ("write_stage_seconds_total", self.exported);
        let [count, sum] =
            ["count", "sum"].map(|part| exported.get("write_duration_seconds", part));
        let other_stages_ns =
            ["waiting", "log_write", "replication", "apply"].map(|part| exported.get(name, part));
        // The stages are in nanoseconds, but `sum` is in seconds. Allow 1 µs for rounding.
        let response_ns = sum * 1e9 - other_stages_ns.iter().sum::<f64>();
        self.within(name, "response", response_ns - 1e3, response_ns + 1e3);
        let flushed = count - unflushed as f64;
        // A simulated log write takes at least 1 ms, and applying a batch at least 0.1 ms. As a
        // margin, a tenth of the writes plus another ten may fall short of these minimums.
        for (stage, shortest_ns, count) in [("log_write", 1e6, flushed), ("apply", 1e5, count)] {
            self.within(name, stage, shortest_ns * (0.9 * count - 10.0), sum * 1e9 + 1e3);
        }
    }

    /// Checks the series of a running node's condition.
    ///
    /// `has_quorum` is `None` if the adapter may report either. `is_member` is `None` during a joint
    /// membership change.
    pub fn condition(&mut self, is_member: Option<bool>, leads: bool, has_quorum: Option<bool>) {
        let (exported, previous, now) = (self.exported, self.previous, self.now.as_secs_f64());
        self.equals("node_info", self.id, 1);
        self.equals("failure_cause", "", 0);
        if let Some(is_member) = is_member {
            self.equals("member", "", (is_member || leads).into());
        }
        if has_quorum == Some(true) {
            self.equals("quorum_absent_seconds", "", 0);
        }
        if !leads || has_quorum == Some(false) {
            self.equals("serving", "", 0);
        }
        if exported.get("serving", "") == 0.0 {
            self.unchanged("serving_seconds_total", "");
        } else if previous.get("serving", "") == 1.0 && !std::ptr::eq(previous, exported) {
            // Snapshots are a second apart. A restart in between begins the count anew.
            let before = previous.get("serving_seconds_total", "");
            if exported.get("serving_seconds_total", "") > before {
                self.within("serving_seconds_total", "", before + 0.9e9, before + 1.1e9);
            }
        }
        // An entry is unflushed only while the log is writing.
        let writing = exported.get("operations_in_progress", "log_write");
        self.within("unflushed_age_seconds", "", 0.0, now * writing.min(1.0));

        // Each snapshot adds one of its writes, which is at least as slow as their mean.
        let name = "slowest_write_stage_seconds_total";
        let increase =
            |name: &str, labels: &str| exported.get(name, labels) - previous.get(name, labels);
        let stages = ["waiting", "log_write", "replication", "apply"];
        let other_stages_ns: f64 = stages.iter().map(|stage| increase(name, stage)).sum();
        let [count, sum] = ["count", "sum"].map(|part| increase("write_duration_seconds", part));
        let max = exported.get("write_duration_seconds", "max").min(sum);
        let [low, high] = [sum / count.max(1.0), max]
            .map(|seconds| previous.get(name, "response") + seconds * 1e9 - other_stages_ns);
        self.within(name, "response", low - 1e3, high + 1e3);
    }

    /// Checks a leader's measurements of the link to `follower`.
    pub fn link(&mut self, follower: Id) {
        let name = "follower_round_trip_seconds";
        if self.exported.get(name, follower) > 0.0 {
            let shortest = 2.0 * Environment::MIN_DELAY.as_secs_f64();
            self.within(name, follower, shortest, self.now.as_secs_f64());
        }
        let replication_ns = self.exported.get("write_stage_seconds_total", "replication");
        // Writes that fail have no stages, although their commits may have waited.
        if self.exported.get("proposals_total", "error") == 0.0 {
            self.within("quorum_wait_seconds_total", follower, 0.0, replication_ns + 1e9);
        }
    }

    /// Checks the append-entries requests to and from `peer`.
    pub fn traffic(&mut self, tally: &Tally, peer: Id) {
        let peer = peer.to_string();
        self.matches_tally(tally, "append_entries_sent_total", &[&peer]);
        self.matches_tally(tally, "append_entries_sent_bytes_total", &[&peer]);
        self.matches_tally(tally, "append_entries_received_total", &[&peer]);
    }

    /// Checks the three gauges that show the role of `member`.
    pub fn role(&mut self, member: Id, state: NodeState) {
        self.within("node_state", member, state.value(), state.value());
        self.equals("leader_partitions", member, (state == NodeState::Leader).into());
        self.equals("follower_partitions", member, (state == NodeState::Follower).into());
    }

    /// Checks the operations that are in progress, given when each began.
    pub fn operations(&mut self, operation: &str, started_at: &[Duration]) {
        let age = started_at.iter().min().map_or(0.0, |oldest| (self.now - *oldest).as_secs_f64());
        self.equals("operations_in_progress", operation, started_at.len() as u64);
        self.within("operations_oldest_age_seconds", operation, age, age);
    }

    /// Checks the progress of a follower that has confirmed the entries up to the index `matched`,
    /// while the leader's log ends at `last`.
    ///
    /// `missing_since` is when the first entry that the follower lacks was appended. If that entry
    /// `is_purged` from the leader's log, only an upper bound of the lag in seconds is checked.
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
        // The adapter stores append times approximately, so its age may be too low by up to an
        // eighth plus a millisecond.
        let low = if is_purged { 0.0 } else { age * 7.0 / 8.0 - 0.001 };
        self.within("follower_lag_seconds", follower, low, age);
        // Within one term, the count of replicated entries grows as much as the match index.
        let previous_matched = self.previous.get("follower_matched_index", follower);
        if previous_matched > 0.0
            && self.previous.get("current_term", "") == self.exported.get("current_term", "")
        {
            let counted = self.previous.get("follower_entries_replicated_total", follower);
            self.equals(
                "follower_entries_replicated_total",
                follower,
                counted as u64 + matched.saturating_sub(previous_matched as u64),
            );
        }
    }

    /// Checks that the exported time of a follower's last response is in `earliest..=latest`, which
    /// are times since the start of the run.
    pub fn last_response(&mut self, follower: Id, earliest: Duration, latest: Duration) {
        let [low, high] = [earliest, latest].map(|time| (self.epoch + time).as_secs_f64());
        self.within("follower_last_heartbeat_timestamp_seconds", follower, low, high);
    }

    /// Checks that the gauges that only a leader sets are 0.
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

/// Returns the highest index that a majority of `voters` has, or `u64::MAX` if `voters` is empty.
pub fn stored_by_majority(voters: &[Id], matched: impl Fn(Id) -> u64) -> u64 {
    let is_stored =
        |index: &u64| 2 * voters.iter().filter(|id| matched(**id) >= *index).count() > voters.len();
    voters.iter().map(|id| matched(*id)).filter(is_stored).max().unwrap_or(u64::MAX)
}
