//! The PromQL that decides whether the clients of a group are served. It knows no cause. This module is
//! only for the other tachometer crates.
//!
//! Clients suffer if over [`LONG_SHARE`] of the requests of a long window have failed or hung, or as many
//! were late, and a short window shows that this has not passed. If a tenth suffer in one of these ways or
//! the other, one of the two shares is therefore exceeded.
//!
//! No node sees the requests that go to a dead or paused process, so the time of elections, pauses and
//! restarts stands in for them. That is only an estimate if there are few requests.
//!
//! Each sign begins with a cheap test that a healthy group fails, because `and` then skips the rest. That
//! something has not happened is tested only with `changes` after `and`. For any other such test, the rule
//! engine would hold the page back until its window is full.

use tachometer_support::labels::{PROCESS_LABELS, REPLICA_LABELS};
use tachometer_support::thresholds::{DEFAULT_LATENCY, FAILED_SHARE};

const LONG_SHARE: f64 = FAILED_SHARE / 2.0;
const SHORT_SHARE: f64 = 0.01;
/// If the winner has lacked a quorum for more seconds, an election was not routine.
const LONGEST_ELECTION: f64 = 6.0;

const REQUESTS: &str = "raft_requests_total";
/// The labels that a replica shares with its process.
const PROCESS: &str = "instance, exported_instance, job";

/// Who has seen a request.
#[derive(Clone, Copy)]
enum Witness {
    Application,
    /// It sees only the proposals and the linearizable reads.
    Adapter,
}

impl Witness {
    /// Returns the requests of the last `seconds` that `matcher` selects.
    fn count(self, matcher: &str, seconds: u64) -> String {
        let increase = |counter: &str| format!("increase({counter}{{{matcher}}}[{seconds}s])");
        match self {
            Witness::Application => increase(REQUESTS),
            Witness::Adapter => format!(
                r#"({} or label_replace({}, "operation", "read", "", ""))"#,
                increase("raft_proposals_total"),
                increase("raft_reads_total"),
            ),
        }
    }

    fn failed(self, seconds: u64) -> String {
        self.count(r#"result="error""#, seconds)
    }

    /// Returns the requests that were served or have failed.
    fn ended(self, seconds: u64) -> String {
        self.count(r#"result=~"ok|error""#, seconds)
    }

    /// Returns the rates of the native and of the classic histograms of the served requests.
    fn durations(self, seconds: u64) -> [String; 2] {
        ["", "_bucket"].map(|suffix| match self {
            Witness::Application => {
                format!("rate(raft_request_duration_seconds{suffix}[{seconds}s])")
            }
            Witness::Adapter => format!(
                "rate(raft_write_duration_seconds{suffix}[{seconds}s]) \
                 or rate(raft_read_duration_seconds{suffix}{{result=\"ok\"}}[{seconds}s])"
            ),
        })
    }
}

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
        let mut signs = vec![self.leaderless(), self.paused()];
        for witness in [Witness::Application, Witness::Adapter] {
            signs.extend([self.failing(witness), self.late(witness)]);
        }
        // In the first seconds of its series, a group's single delay would be a large share. A little later,
        // it can still be that of an election before the first sample.
        let long = self.windows[1];
        let [known, settled] = [long / 6, long / 4].map(|age| {
            self.groups(&format!("last_over_time(raft_commit_index[{long}s] offset {age}s)"))
        });
        format!(
            "{} and ({settled} unless ({}) or {} and {known}) or {} and {known} or {}",
            self.groups(&signs.join(" or ")),
            self.routine(),
            self.goes_on(),
            self.groups(&format!("{} or {}", self.unanswered(), self.unsteady())),
            self.all_were_gone(),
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

    /// Too many writes or too many reads fail or hang, and not just one, nor a few among many other requests.
    fn failing(&self, witness: Witness) -> String {
        let failed = |seconds: u64| {
            let rest = match witness {
                // A request counts when it becomes overdue, and not again when it fails.
                Witness::Application => format!("or delta(raft_requests_overdue[{seconds}s]) != 0"),
                // The errors of a follower or a replaced leader may be redirects.
                Witness::Adapter => format!(
                    "and ignoring (operation, result) (min_over_time(raft_isr_size[{seconds}s]) > 0 \
                     unless ({}))",
                    self.replaced()
                ),
            };
            self.over_nodes("sum", &format!("{} > 0 {rest}", witness.failed(seconds)))
        };
        let share = |seconds: u64, least: f64| {
            format!(
                "({} > {least}) / {}",
                failed(seconds),
                self.over_nodes("sum", &witness.ended(seconds))
            )
        };
        let [short, long] = self.windows;
        format!(
            "{} > {SHORT_SHARE} and {} > {LONG_SHARE} \
             and ({failed} > 10 or {failed} / ignoring (operation) group_left () {} > {SHORT_SHARE})",
            share(short, 0.5),
            share(long, 1.5),
            self.over_group("sum", &witness.ended(long)),
            failed = failed(long),
        )
    }

    /// Too many requests are late, and not just one. Among few, that takes a larger share.
    fn late(&self, witness: Witness) -> String {
        let ([short, long], latency) = (self.windows, self.latency);
        let exceeds = |share: f64, [native, classic]: &[String; 2]| {
            let quantile = format!("histogram_quantile({:.2}", 1.0 - share);
            format!("({quantile}, {native}) or {quantile}, {classic})) > {latency}")
        };
        let sums = witness.durations(long).map(|rate| self.over_group("sum", &rate));
        let ended = self.over_group("sum", &witness.ended(long));
        let [of_many, of_few] = [LONG_SHARE, 3.0 * LONG_SHARE]
            .map(|share| format!("{ended} > {:.0} and {}", 1.2 / share, exceeds(share, &sums)));
        let lately = self.groups(&exceeds(SHORT_SHARE, &witness.durations(short)));
        format!("{lately} and ({of_many} or {of_few})")
    }

    /// Tests whether interruptions, which have a `rate` and fill a `share` of the time, make over `limit`
    /// of the requests late. A request that arrives near the end of one is still in time.
    fn delays(&self, share: &str, rate: &str, limit: f64) -> String {
        format!("(({share} > {limit}) - {limit}) / {rate} > {}", self.latency)
    }

    /// Elections take too much of the time, and turn away more clients than handovers would. An error
    /// weighs as much as the redirects after which a client gives up.
    fn leaderless(&self) -> String {
        let long = self.windows[1];
        // A node that has restarted reports no time, and one that was cut off reports too much.
        let [lately, share] = self.windows.map(|seconds| {
            let shares = format!("rate(raft_leaderless_seconds_total[{seconds}s]) > 0");
            self.over_nodes("quantile", &format!("0.5, {shares}"))
        });
        let elections =
            self.over_nodes("max", &format!("rate(raft_leader_changes_total[{long}s])"));
        let rate = |counter: &str, result: &str| {
            format!("rate({counter}{{result=\"{result}\"}}[{long}s])")
        };
        let refused = format!(
            "{} or 5 * ({} or {})",
            rate(REQUESTS, "redirected"),
            rate(REQUESTS, "error"),
            rate("raft_proposals_total", "error"),
        );
        format!(
            "{lately} > {SHORT_SHARE} and {} and {} > 2 * {elections}",
            self.delays(&share, &elections, 0.03),
            self.over_group("sum", &refused),
        )
    }

    /// Multiplies `replicas` by the share of the time for which their processes were paused, if that
    /// is too much.
    fn by_pauses(&self, replicas: &str) -> String {
        let [short, long] = self.windows;
        let [share, rate] =
            ["paused_seconds", "pauses"].map(|it| format!("rate(process_{it}_total[{long}s])"));
        // A pause shows only in a window that also has a sample from before it.
        let lately = format!("changes(process_pauses_total[{}s]) > 0", short.midpoint(long));
        let delays = self.delays(&share, &rate, 0.04);
        times_replicas(&format!("{share} and {lately} and {delays}"), replicas)
    }

    /// Returns the replicas whose commits show that their group has clients.
    fn busy(&self) -> String {
        format!("increase(raft_entries_committed_total[{}s]) > 5", self.windows[1])
    }

    /// Most voters keep restarting between their commits or are paused, so none may know what that costs.
    fn unsteady(&self) -> String {
        let [short, long] = self.windows;
        let keeps = |function: &str, series: &str| {
            format!(
                "{function}({series}[{}s]) > 0 and {function}({series}[{}s]) > 1",
                short.midpoint(long),
                short + long
            )
        };
        // A counter shows no reset if it is sampled at the same age of each process.
        let requested =
            format!("max without (operation, result) (max_over_time({REQUESTS}[{long}s]) > 0)");
        let nodes = format!(
            "{} or {} or {}",
            keeps("resets", "raft_entries_committed_total"),
            times_replicas(
                &keeps("changes", "process_start_time_seconds{instance!=\"\"}"),
                &requested
            ),
            self.by_pauses(&self.busy())
        );
        let voters = format!("max_over_time(raft_cluster_size[{short}s])");
        format!("2 * {} > {}", self.over_nodes("count", &nodes), self.over_nodes("max", &voters))
    }

    /// Pauses hold up too many requests. Those of a leader delay all, and those of another node only the
    /// requests that clients still send to it.
    fn paused(&self) -> String {
        let short = self.windows[0];
        let leader = format!("last_over_time(raft_isr_size[{short}s]) > 0 and {}", self.busy());
        let served = Witness::Application.count(r#"result="ok""#, short);
        format!(
            "{} or ({} > 1) / {} > {LONG_SHARE}",
            self.by_pauses(&leader),
            self.over_group("sum", &self.by_pauses(&served)),
            self.over_group("sum", &served),
        )
    }

    /// Selects the groups with clients whose voters have all just been gone at once, which may have been
    /// too brief for the alerts on lost nodes. Either they have restarted together, or a fleet that had
    /// not seen them yet has missed each for longer than taking turns would allow.
    fn all_were_gone(&self) -> String {
        let (long, start) = (self.windows[1], "process_start_time_seconds");
        let [half, most] = [long / 2, long * 3 / 4].map(|it| it.max(self.windows[0]));
        // They may be gone again before the alert's hold has passed.
        let last = |series: &str| format!("last_over_time({series}[{}s])", self.windows[0]);
        let voters = last("raft_cluster_size");
        let starts = times_replicas(
            &format!("{} and changes({start}{{instance!=\"\"}}[{most}s]) > 0", last(start)),
            &format!("({voters} > 1) ^ 0"),
        );
        let missed = format!(
            "(1 - min by (instance) (avg_over_time(fleet_target_up[{half}s]) < 1)) \
             * on (instance) group_right () raft_cluster_size > 1.1 unless raft_cluster_size offset {most}s"
        );
        // This limit means under 0.7 s from one start to the next.
        let spread = ["stddev", "count"].map(|it| self.over_nodes(it, &starts)).join(" / ");
        let gone = format!("{starts} and ignoring ({}) {spread} < 0.2 or {missed}", self.nodes);
        format!(
            "{} >= {} and {}",
            self.over_nodes("count", &gone),
            self.over_nodes("max", &voters),
            self.groups(&format!("{} > 0", last(REQUESTS))),
        )
    }

    /// Selects the groups that serve no request, while some hang or all nodes pass them on to each other.
    fn unanswered(&self) -> String {
        let short = self.windows[0];
        let sum = |query: &str| self.over_nodes("sum", query);
        let redirects = format!("{REQUESTS}{{operation=\"write\", result=\"redirected\"}}");
        // A node that waits to be added, and sees only itself, knows nothing about its group.
        let is_group = format!("{} > 1", sum("raft_member + 1"));
        let served = format!("changes({REQUESTS}{{result=\"ok\"}}[{short}s])");
        // One request that hangs, or a few reads in a group that hardly has any, count only if the other
        // operation is not served either.
        let ever = format!("{REQUESTS}{{result=\"ok\"}}");
        let hanging = format!(
            "{overdue} > 10 or {overdue} > 1 and ({} or {} / ignoring (operation) group_left () {} > {SHORT_SHARE}) \
             or {overdue} and ignoring (operation) {} == 0",
            sum("raft_requests_overdue{operation=\"write\"}"),
            sum(&format!("{ever} + ignoring (result) raft_requests_overdue")),
            self.over_group("sum", &ever),
            self.over_group("sum", &served),
            overdue = sum("raft_requests_overdue > 0"),
        );
        self.groups(&format!(
            "({hanging} or {} > 5 and ignoring (operation) (({} == 0 or {}) and {is_group})) and {} == 0",
            sum(&format!("increase({redirects}[{short}s])")),
            sum(&format!("changes(raft_entries_committed_total[{short}s])")),
            // Entries may be the writes of a leader whose requests are not seen.
            sum("raft_serving == 1 and ignoring (operation) raft_requests_overdue"),
            sum(&served),
        ))
    }

    /// Selects the groups whose leader has failed or delayed requests between its last two samples. An
    /// election does not keep that up for as long as the alert's hold. Those of a quick rolling restart can, so
    /// the samples after a restart do not count.
    fn goes_on(&self) -> String {
        let ([short, _], latency) = (self.windows, self.latency);
        let rate = |result: &str| format!("irate({REQUESTS}{{result=\"{result}\"}}[{short}s])");
        let late = ["", "_bucket"].map(|suffix| {
            let durations = format!("irate(raft_request_duration_seconds{suffix}[{short}s])");
            format!("histogram_quantile({}, {durations}) > {latency}", 1.0 - FAILED_SHARE)
        });
        // The mapping of another system may lack the counter.
        let commits =
            format!("idelta(raft_entries_committed_total[{short}s]) or raft_commit_index");
        let no_restart = format!("{} >= 0", self.over_nodes("min", &commits));
        self.groups(&format!(
            "({} > ignoring (result) {FAILED_SHARE} * {} or idelta(raft_requests_overdue[{short}s]) > 0 or {}) \
             unless ignoring (operation, result) ({}) \
             and ignoring (operation, result, {}) {no_restart}",
            rate("error"),
            rate("ok"),
            late.join(" or "),
            self.replaced(),
            self.nodes,
        ))
    }

    /// Selects the replicas beside a serving leader.
    fn replaced(&self) -> String {
        format!("raft_serving != 1 and ignoring ({}) raft_serving == 1", self.nodes)
    }

    /// Selects the groups whose leader has changed or restarted in the short window, either for the only
    /// time or in a rolling restart. That restarts no node twice, follows no fatal error, and has at most one
    /// election for each voter that was not seen to run throughout.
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
        // A fleet that starts while a node is down sees only the refused scrapes of that restart.
        let has_run = format!(
            "0 * raft_running and on (instance) max_over_time(fleet_target_failure[{}s]) == 1 \
             or raft_running * ({} == bool 0)",
            2 * long,
            restarts(2 * long),
        );
        format!(
            "({} > 0 or {}) and ({} <= 1 or {} <= {} - {} unless {}) unless {}",
            elections(short),
            self.groups(&format!("{} > 0 and {has_led}", restarts(short))),
            elections(long),
            elections(2 * long),
            self.over_nodes("max", "raft_cluster_size"),
            self.over_nodes("sum", &has_run),
            self.groups(&format!("max_over_time(raft_failed[{long}s]) > 0")),
            // A clean restart of a process can reset both series.
            self.groups(&format!(
                "resets(raft_running[{0}s]) > 1 or resets(raft_entries_committed_total[{0}s]) > 1 \
                 or raft_leaderless_seconds_total - min_over_time(raft_leaderless_seconds_total[{long}s]) > {LONGEST_ELECTION} \
                 and max_over_time(raft_quorum_absent_seconds[{long}s]) > {LONGEST_ELECTION} and raft_serving == 1",
                short + long,
            )),
        )
    }
}

/// Multiplies the values of `processes` by those of their `replicas`.
fn times_replicas(processes: &str, replicas: &str) -> String {
    format!("max by ({PROCESS}) ({processes}) * on ({PROCESS}) group_right () ({replicas})")
}
