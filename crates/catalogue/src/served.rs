//! The PromQL that decides whether the clients of a group are served. It knows no cause. This module is
//! only for the other tachometer crates.
//!
//! Clients suffer if over [`LONG_SHARE`] of the requests of a long window have failed or hung, or as many
//! were late, and a short window shows that this has not passed. If a tenth suffer in one of these ways or
//! the other, one of the two shares is therefore exceeded.
//!
//! No node sees the requests that go to a leader that is dead or paused, so the share of that time stands
//! in for them.

use tachometer_support::labels::{PROCESS_LABELS, REPLICA_LABELS};
use tachometer_support::thresholds::{DEFAULT_LATENCY, FAILED_SHARE};

const LONG_SHARE: f64 = FAILED_SHARE / 2.0;
const SHORT_SHARE: f64 = 0.01;

/// The counter and the histogram of what the application reports, and of the writes and the reads that an
/// adapter sees. Each histogram has its matchers.
const SERIES: [(&str, &str, &str); 3] = [
    ("raft_requests_total", "raft_request_duration_seconds", ""),
    ("raft_proposals_total", "raft_write_duration_seconds", ""),
    ("raft_reads_total", "raft_read_duration_seconds", "{result=\"ok\"}"),
];

/// The terms in which the question is asked.
#[derive(Clone, Debug)]
pub struct Served {
    /// The labels that tell the nodes of one group apart, separated by commas.
    pub nodes: String,
    /// The seconds after which a request is late.
    pub latency: f64,
    /// The short and the long window, in seconds.
    pub windows: [u64; 2],
}

impl Default for Served {
    fn default() -> Served {
        Served { nodes: node_labels(), latency: DEFAULT_LATENCY, windows: [20, 60] }
    }
}

/// Returns the labels that tell the replicas of one group apart, unless the roster knows better.
pub(crate) fn node_labels() -> String {
    [&PROCESS_LABELS[..], &REPLICA_LABELS, &["node"]].concat().join(", ")
}

impl Served {
    /// Returns a query with one series for each group whose clients suffer.
    pub fn unserved(&self) -> String {
        let [short, long] = self.windows;
        format!(
            "({} and {} or {}) unless ({})",
            self.suffering(long, LONG_SHARE, true),
            self.suffering(short, SHORT_SHARE, false),
            self.unanswered(),
            self.routine_election(),
        )
    }

    /// Aggregates over the nodes and the results of each group.
    fn over_nodes(&self, aggregation: &str, query: &str) -> String {
        format!("{aggregation} without (result, {}) ({query})", self.nodes)
    }

    /// Selects the groups with a series in `query`.
    fn groups(&self, query: &str) -> String {
        format!("group without (operation, result, {}) ({query})", self.nodes)
    }

    /// Selects the groups in which over `share` of the requests of the last `seconds` suffered. With
    /// `needs_two`, one request is not enough.
    fn suffering(&self, seconds: u64, share: f64, needs_two: bool) -> String {
        let (latency, window) = (self.latency, format!("[{seconds}s]"));
        let sum = |query: &str| self.over_nodes("sum", query);
        let mut signs = Vec::new();

        for (index, (counter, histogram, matchers)) in SERIES.into_iter().enumerate() {
            let errors = format!("increase({counter}{{result=\"error\"}}{window})");
            let failed = sum(&match index {
                0 => format!("{errors} or delta(raft_requests_overdue{window}) > 0"),
                // An adapter cannot tell a follower's errors from its redirects.
                _ => format!(
                    "{errors} and ignoring (result) min_over_time(raft_isr_size{window}) > 0"
                ),
            });
            let ended = sum(&format!("increase({counter}{{result=~\"ok|error\"}}{window})"));
            let quantile = |suffix: &str| {
                let rates = sum(&format!("rate({histogram}{suffix}{matchers}{window})"));
                format!("histogram_quantile({}, {rates})", 1.0 - share)
            };
            let late = format!("({} or {}) > {latency}", quantile(""), quantile("_bucket"));
            signs.push(match needs_two {
                true => format!(
                    "({failed} > 1.5) / {ended} > {share} or {late} and {ended} > {}",
                    1.2 / share
                ),
                false => format!("{failed} / {ended} > {share} or {late}"),
            });
        }

        // The median leaves out a node that missed the appends because it was cut off.
        let leaderless = format!("0.5, rate(raft_leaderless_seconds_total{window})");
        let refused = format!(
            "rate(raft_requests_total{{result=~\"error|redirected\"}}{window}) > 0 \
             or rate(raft_proposals_total{{result=\"error\"}}{window}) > 0"
        );
        let leaderless = self.over_nodes("quantile", &leaderless);
        signs.push(format!("{leaderless} > {share} and {}", self.groups(&refused)));

        signs.push(format!(
            "rate(raft_entries_committed_total{window}) > 0.3 and min_over_time(raft_isr_size{window}) > 0 \
             and on (instance, job) (rate(process_paused_seconds_total{window}) > {share}) \
             / rate(process_pauses_total{window}) > {latency}"
        ));
        self.groups(&signs.join(" or "))
    }

    /// Selects the groups that serve no request, while some hang or all nodes pass them on to each other.
    fn unanswered(&self) -> String {
        let window = format!("[{}s]", self.windows[0]);
        let sum = |query: &str| self.over_nodes("sum", query);
        let count =
            |matchers: &str| sum(&format!("increase(raft_requests_total{{{matchers}}}{window})"));
        // A node that waits to be added, and sees only itself, knows nothing about its group.
        let is_group = format!("{} > 1", sum("raft_member + 1"));
        self.groups(&format!(
            "({} > 0 or {} > 5 and ignoring (operation) ({} == 0 and {is_group})) unless {} > 0",
            sum("raft_requests_overdue"),
            count("operation=\"write\", result=\"redirected\""),
            sum(&format!("rate(raft_entries_committed_total{window})")),
            count("result=\"ok\""),
        ))
    }

    /// Selects the groups whose short window holds their only election, or one of a rolling restart. That
    /// has at most one for each voter that was not seen to run throughout.
    fn routine_election(&self) -> String {
        let [short, long] = self.windows;
        let elections = |seconds: u64| {
            let counter = format!("raft_leader_changes_total[{seconds}s]");
            self.over_nodes("max", &format!("changes({counter}) - resets({counter})"))
        };
        let restart = 2 * long;
        let has_run = format!(
            "raft_running * (resets(raft_running[{restart}s]) \
             + resets(raft_entries_committed_total[{restart}s]) == bool 0)"
        );
        format!(
            "{} > 0 and ({} == 1 or {} <= {} - {})",
            elections(short),
            elections(long),
            elections(restart),
            self.over_nodes("max", "raft_cluster_size"),
            self.over_nodes("sum", &has_run),
        )
    }
}
