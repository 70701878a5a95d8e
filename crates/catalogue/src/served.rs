//! The PromQL that decides whether the clients of a group are served. It knows no cause. This module is
//! only for the other tachometer crates.
//!
//! Clients suffer if over [`LONG_SHARE`] of the requests of a long window have failed or hung, or as many
//! were late, and a short window shows that this has not passed. If a tenth suffer in one of these ways or
//! the other, one of the two shares is therefore exceeded.
//!
//! No node sees the requests that go to a dead leader or a paused process, so the share of that time stands
//! in for them.
//!
//! Each sign begins with a cheap test that a healthy group fails, because `and` then skips the rest. That
//! something has not happened is tested only with `changes` after `and`. For any other such test, the rule
//! engine would hold the page back until its window is full.

use tachometer_support::labels::{PROCESS_LABELS, REPLICA_LABELS};
use tachometer_support::thresholds::{DEFAULT_LATENCY, FAILED_SHARE};

const LONG_SHARE: f64 = FAILED_SHARE / 2.0;
const SHORT_SHARE: f64 = 0.01;

const REQUESTS: &str = "raft_requests_total";

/// The counter and the histogram of what the application reports, and of the writes and the reads that an
/// adapter sees. Each histogram has its matchers.
const SERIES: [(&str, &str, &str); 3] = [
    (REQUESTS, "raft_request_duration_seconds", ""),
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
        let mut signs = vec![self.leaderless(), self.crashing(), self.paused()];
        for (counter, histogram, matchers) in SERIES {
            signs.extend([self.failing(counter), self.late(counter, histogram, matchers)]);
        }
        // In the first seconds of its series, a group's single delay would be a large share.
        let long = self.windows[1];
        let known = format!("last_over_time(raft_commit_index[{long}s] offset {}s)", long / 6);
        format!(
            "{} and ({} unless ({})) or {}",
            self.groups(&signs.join(" or ")),
            self.groups(&known),
            self.routine(),
            self.unanswered(),
        )
    }

    /// Aggregates over the nodes and the results of each group, but not over its writes and reads.
    fn over_nodes(&self, aggregation: &str, query: &str) -> String {
        format!("{aggregation} without (result, {}) ({query})", self.nodes)
    }

    fn over_group(&self, aggregation: &str, query: &str) -> String {
        format!("{aggregation} without (operation, result, {}) ({query})", self.nodes)
    }

    /// Selects the groups with a series in `query`.
    fn groups(&self, query: &str) -> String {
        self.over_group("group", query)
    }

    /// Too many writes or too many reads fail or hang, and not just one.
    fn failing(&self, counter: &str) -> String {
        let [lately, failed] = self.windows.map(|seconds| {
            let rest = match counter {
                REQUESTS => format!("or delta(raft_requests_overdue[{seconds}s])"),
                // An adapter cannot tell the errors of a follower or a replaced leader from redirects.
                _ => format!(
                    "unless ignoring (result) (raft_serving != 1 and ignoring ({}) raft_serving == 1) \
                     and ignoring (result) min_over_time(raft_isr_size[{seconds}s])", self.nodes),
            };
            let errors = format!("increase({counter}{{result=\"error\"}}[{seconds}s])");
            self.over_nodes("sum", &format!("{errors} > 0 {rest} > 0"))
        });
        let [ended_lately, ended] =
            self.windows.map(|seconds| self.over_nodes("sum", &ended(counter, seconds)));
        format!(
            "{lately} and {lately} / {ended_lately} > {SHORT_SHARE} \
             and ({failed} > 1.5) / {ended} > {LONG_SHARE}"
        )
    }

    /// Too many requests are late, and not just one. Among few, that takes a larger share.
    fn late(&self, counter: &str, histogram: &str, matchers: &str) -> String {
        let ([short, long], latency) = (self.windows, self.latency);
        let exceeds = |share: f64, [native, classic]: &[String; 2]| {
            let quantile = format!("histogram_quantile({:.2}", 1.0 - share);
            format!("({quantile}, {native}) or {quantile}, {classic})) > {latency}")
        };
        let rates = |seconds: u64| {
            ["", "_bucket"].map(|suffix| format!("rate({histogram}{suffix}{matchers}[{seconds}s])"))
        };
        let sums = rates(long).map(|rate| self.over_group("sum", &rate));
        let ended = self.over_group("sum", &ended(counter, long));
        let [of_many, of_few] = [LONG_SHARE, 3.0 * LONG_SHARE]
            .map(|share| format!("{ended} > {:.0} and {}", 1.2 / share, exceeds(share, &sums)));
        format!("{} and ({of_many} or {of_few})", self.groups(&exceeds(SHORT_SHARE, &rates(short))))
    }

    /// Elections take too much of the time, and clients have been turned away.
    fn leaderless(&self) -> String {
        // A node that has restarted reports no time, and one that was cut off reports too much.
        let [lately, share] = self.windows.map(|seconds| {
            let shares = format!("rate(raft_leaderless_seconds_total[{seconds}s]) > 0");
            self.over_nodes("quantile", &format!("0.5, {shares}"))
        });
        let refused = self.groups(&format!(
            "rate({REQUESTS}{{result=~\"error|redirected\"}}[{long}s]) > 0 \
             or rate(raft_proposals_total{{result=\"error\"}}[{long}s]) > 0",
            long = self.windows[1],
        ));
        format!("{lately} > {SHORT_SHARE} and {share} > {LONG_SHARE} and {refused}")
    }

    /// Most voters keep restarting between their commits, so none may remember what that costs.
    fn crashing(&self) -> String {
        let [short, long] = self.windows;
        let [lately, restarts] = [short.midpoint(long), short + long]
            .map(|seconds| format!("resets(raft_entries_committed_total[{seconds}s])"));
        let nodes = self.over_nodes("count", &format!("{lately} > 0 and {restarts} > 1"));
        let voters = format!("max_over_time(raft_cluster_size[{short}s])");
        format!("{nodes} and 2 * {nodes} > {}", self.over_nodes("max", &voters))
    }

    /// Long pauses take too much of the time of a leader that has clients, or of another node to which
    /// clients keep coming back.
    fn paused(&self) -> String {
        let ([short, long], latency) = (self.windows, self.latency);
        // A pause shows only in a window that also has a sample from before it.
        let pauses = format!(
            "on (instance, job) (changes(process_pauses_total[{}s]) > 0 \
             and (rate(process_paused_seconds_total[{long}s]) > {LONG_SHARE}) \
             / rate(process_pauses_total[{long}s]) > {latency})",
            short.midpoint(long),
        );
        format!(
            "last_over_time(raft_isr_size[{short}s]) > 0 and {pauses} \
             and increase(raft_entries_committed_total[{long}s]) > 5 \
             or raft_member and {pauses} > 1 \
             and ignoring (operation, result) rate({REQUESTS}{{result=\"ok\"}}[{short}s]) > 0"
        )
    }

    /// Selects the groups that serve no request, while some hang or all nodes pass them on to each other.
    fn unanswered(&self) -> String {
        let short = self.windows[0];
        let sum = |query: &str| self.over_nodes("sum", query);
        let redirects = format!("{REQUESTS}{{operation=\"write\", result=\"redirected\"}}");
        // A node that waits to be added, and sees only itself, knows nothing about its group.
        let is_group = format!("{} > 1", sum("raft_member + 1"));
        self.groups(&format!(
            "({} or {} > 5 and ignoring (operation) ({} == 0 and {is_group})) and {} == 0",
            sum("raft_requests_overdue > 0"),
            sum(&format!("increase({redirects}[{short}s])")),
            sum(&format!("changes(raft_entries_committed_total[{short}s])")),
            sum(&format!("changes({REQUESTS}{{result=\"ok\"}}[{short}s])")),
        ))
    }

    /// Selects the groups whose leader has changed or restarted in the short window, either for the only
    /// time or in a rolling restart. That restarts no node twice, and has at most one election for each
    /// voter that was not seen to run throughout.
    fn routine(&self) -> String {
        let [short, long] = self.windows;
        let elections = |seconds: u64| {
            let counter = format!("raft_leader_changes_total[{seconds}s]");
            let mut changes = format!("changes({counter}) - resets({counter})");
            if seconds > short {
                // The election of a new group's first leader does not make the next one a repetition.
                changes += &format!(" - (min_over_time({counter}) == bool 0)");
            }
            self.over_nodes("max", &changes)
        };
        let restarts = |seconds: u64| {
            format!(
                "resets(raft_running[{seconds}s]) + resets(raft_entries_committed_total[{seconds}s])"
            )
        };
        let has_led = format!("max_over_time(raft_isr_size[{short}s]) > 0");
        let has_run = format!("raft_running * ({} == bool 0)", restarts(2 * long));
        format!(
            "({} > 0 or {}) and ({} <= 1 or {} <= {} - {}) unless {}",
            elections(short),
            self.groups(&format!("{} > 0 and {has_led}", restarts(short))),
            elections(long),
            elections(2 * long),
            self.over_nodes("max", "raft_cluster_size"),
            self.over_nodes("sum", &has_run),
            // A clean restart of a process can reset both series.
            self.groups(&format!(
                "resets(raft_running[{0}s]) > 1 or resets(raft_entries_committed_total[{0}s]) > 1",
                short + long,
            )),
        )
    }
}

/// Returns the requests in `counter` that were served or have failed in the last `seconds`.
fn ended(counter: &str, seconds: u64) -> String {
    format!("increase({counter}{{result=~\"ok|error\"}}[{seconds}s])")
}
