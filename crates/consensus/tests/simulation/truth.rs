//! Compares the series of a snapshot with the values that the simulation knows to be true.

use crate::environment::Id;
use crate::tally::{Exported, Tally};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::time::Duration;
use tachometer::SlowOperation;
use tachometer::catalogue::raft::NodeState;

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

/// The members of a group, and whether each votes.
pub type Membership = BTreeMap<Id, bool>;

/// Compares one node's series in one snapshot with expected values. Mismatches go to `findings`.
pub struct Check<'a> {
    pub id: Id,
    /// The time since the start of the run.
    pub now: Duration,
    /// The time of the previous snapshot.
    pub previous_at: Duration,
    /// The start time of the run, since the Unix epoch.
    pub epoch: Duration,
    /// The series that the adapter exported in this snapshot.
    pub exported: &'a Exported,
    /// The series of the previous snapshot.
    pub previous: &'a Exported,
    /// The slowest operations of all nodes since the previous snapshot.
    pub slowest: &'a [SlowOperation],
    pub findings: &'a mut Findings,
    /// The names of the metrics that were compared in this run.
    pub compared: &'a mut BTreeSet<&'static str>,
}

impl Check<'_> {
    /// Reports a problem of the kind `kind`.
    pub fn fail(&mut self, kind: &str, details: impl FnOnce() -> String) {
        let (id, now) = (self.id, self.now);
        self.findings.add(kind, || format!("at {now:?} on node {id}, {}", details()));
    }

    /// Checks that a series is in `low..=high`. A series that does not exist counts as 0.
    pub fn within(&mut self, name: &'static str, labels: impl Display, low: f64, high: f64) {
        let value = self.exported.get(name, &labels);
        self.compared.insert(name);
        if !(low - 1e-6..=high + 1e-6).contains(&value) {
            self.fail(name, || format!("{{{labels}}} is {value}, not {low}..={high}"));
        }
    }

    pub fn equals(&mut self, name: &'static str, labels: impl Display, value: u64) {
        self.within(name, labels, value as f64, value as f64);
    }

    /// Checks that a series does not exist, or is NaN.
    pub fn has_no_value(&mut self, name: &'static str) {
        self.compared.insert(name);
        if let Some(value) = self.exported.find(name, "").filter(|value| !value.is_nan()) {
            self.fail(name, || format!("{value} is invented"));
        }
    }

    /// Checks that the series of each entry in `labels` has the same value as in `tally`.
    pub fn matches_tally(&mut self, tally: &Tally, name: &'static str, labels: &[&str]) {
        for labels in labels {
            let expected = tally.get(name, labels);
            self.within(name, labels, expected, expected);
        }
    }

    /// Returns how much a counter has grown since the previous snapshot.
    pub fn increase(&self, name: &str, labels: impl Display) -> f64 {
        self.exported.get(name, &labels) - self.previous.get(name, &labels)
    }

    /// Checks that a counter has grown by `low..=high` since the previous snapshot.
    pub fn grew(&mut self, name: &'static str, labels: impl Display, low: f64, high: f64) {
        let increase = self.increase(name, &labels);
        self.compared.insert(name);
        if !(low..=high).contains(&increase) {
            self.fail(name, || format!("{{{labels}}} grew by {increase}, not {low}..={high}"));
        }
    }

    /// Checks the metrics whose events the simulation can count exactly with every Raft library.
    pub fn events(&mut self, tally: &mut Tally) {
        self.grew("dropped_timings_total", "", 0.0, 0.0);
        self.matches_tally(tally, "append_or_apply_total", &[""]);
        self.matches_tally(tally, "append_or_apply_seconds_total", &[""]);
        for name in [
            "apply_duration_seconds",
            "commit_batch_entries",
            "commit_latency_seconds",
            "election_duration_seconds",
            "log_append_duration_seconds",
            "snapshot_apply_duration_seconds",
            "snapshot_create_duration_seconds",
            "snapshot_size_bytes",
        ] {
            self.histogram(name, "", tally.take(name));
        }
        self.matches_tally(tally, "leader_changes_total", &[""]);
        // Only a change of the leader adds time, and at most the 20 s after which a log is idle.
        let changes = self.increase("leader_changes_total", "");
        self.grew("leaderless_seconds_total", "", 0.0, changes * 20e9);
        self.matches_tally(tally, "elections_total", &["won", "lost"]);
        self.matches_tally(tally, "config_changes_total", &["add_node", "remove_node"]);
        self.matches_tally(
            tally,
            "append_entries_rejected_total",
            &["stale_term", "log_inconsistency"],
        );
        self.matches_tally(tally, "snapshots_created_total", &["size", "manual"]);
        self.matches_tally(
            tally,
            "snapshot_transfers_total",
            &["receive,ok", "send,ok", "send,error"],
        );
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

    /// Checks the operations that are in progress, given when each began. Returns the age of the
    /// oldest.
    pub fn operations(&mut self, operation: &str, started_at: &[Duration]) -> Duration {
        let oldest = started_at.iter().min().map_or(Duration::ZERO, |oldest| self.now - *oldest);
        let age = oldest.as_secs_f64();
        self.equals("operations_in_progress", operation, started_at.len() as u64);
        self.within("operations_oldest_age_seconds", operation, age, age);
        oldest
    }

    /// Checks the progress of a follower that has confirmed the entries up to the index `matched`,
    /// while the leader's log ends at `last`.
    ///
    /// `missing_since` is when the first entry that the follower lacks was appended. If that entry
    /// has been purged from the leader's log, the lag is at least the age of the first entry that
    /// remains, which was appended at `retained_since`.
    pub fn progress(
        &mut self,
        follower: Id,
        (matched, last): (u64, u64),
        missing_since: Option<Duration>,
        retained_since: Option<Duration>,
    ) {
        self.equals("follower_matched_index", follower, matched);
        self.equals("follower_lag_entries", follower, last - matched);
        let [age, retained_age] = [missing_since, retained_since]
            .map(|since| since.map_or(0.0, |at| (self.now - at).as_secs_f64()));
        // The adapter stores append times in bounded memory, so its age may be too low by up to an
        // eighth plus a millisecond.
        let low = age.min(retained_age) * 7.0 / 8.0 - 0.001;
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

    /// Checks the largest lag, given the index that each follower has confirmed, if any.
    pub fn largest_lag(&mut self, matched: &[Option<u64>], last: u64) {
        let [low, high] = [last, 0].map(|if_unknown| {
            let lags = matched.iter().map(|index| last.saturating_sub(index.unwrap_or(if_unknown)));
            lags.max().unwrap_or(0) as f64
        });
        self.within("max_follower_lag_entries", "", low, high);
    }

    /// Checks that the exported time of a follower's last response is in `earliest..=latest`, which
    /// are times since the start of the run.
    pub fn last_response(&mut self, follower: Id, earliest: Duration, latest: Duration) {
        let [low, high] = [earliest, latest].map(|time| (self.epoch + time).as_secs_f64());
        self.within("follower_last_heartbeat_timestamp_seconds", follower, low, high);
        let [least, most] =
            [latest, earliest].map(|time| self.now.saturating_sub(time).as_secs_f64());
        self.within("follower_silence_seconds", follower, least, most);
    }

    /// Checks that the gauges that only a leader sets are 0.
    pub fn leader_gauges_are_reset(&mut self, members: &Membership) {
        for name in ["isr_size", "max_follower_lag_entries", "last_quorum_acked_index"] {
            self.equals(name, "", 0);
        }
        for member in members.keys() {
            self.equals("follower_lag_entries", member, 0);
            self.equals("follower_lag_seconds", member, 0);
            self.equals("follower_round_trip_seconds", member, 0);
            self.equals("follower_silence_seconds", member, 0);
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
