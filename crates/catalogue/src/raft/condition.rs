//! Whether a Raft group serves its clients, and the evidence that shows why it does not.
//!
//! An alert is critical if clients suffer. A node that is cut off or stuck cannot tell whether the
//! rest of its group carries on without it, so its critical alerts are built with
//! [`unless_served`]. They fire where only that node's series are visible, and do not fire where
//! the series of a serving leader are visible too, as in a fleet.

use super::{RaftMetrics, RaftOperationMetrics, WriteStage};
use crate::quantile_query;
use crate::served::{Served, node_labels};
use std::time::Duration;
use tachometer_engine::Combine::{Max, Min, Omit, Sum};
use tachometer_engine::declare::{Alert, Bound, PanelUnit, Severity};
use tachometer_engine::{Counter, EnumFamily, Family, Gauge, Histogram, Unit, bundle};
use tachometer_support::thresholds::{
    AWAITED_SHARE, FAILED_SHARE, LEADER_CHANGES, Latencies, PAUSED_SHARE, PEER_RATIO, WAITED_SHARE,
};

const LIMITS: Latencies = Latencies::DEFAULT;

/// Each node's ID in the label `follower`. A target's own label `node` displaces that of its series.
const ID_AS_FOLLOWER: &str = r#"label_replace(label_replace(raft_node_info, "follower", "$1", "node", "(.*)"), "follower", "$1", "exported_node", "(.+)")"#;

/// Restricts `condition` to the replicas whose group is not known to have a serving leader.
pub(crate) fn unless_served(condition: &str) -> String {
    format!("{condition} unless ignoring ({}) raft_serving == 1", node_labels())
}

/// Restricts `condition` to leaders. One that is not known to serve has NaN for `raft_serving` or has
/// in-sync replicas, and may have been replaced.
fn on_leader(condition: &str) -> String {
    let unreplaced = unless_served("(raft_serving != 0 or raft_isr_size > 0)");
    format!("{condition} and (raft_serving == 1 or {unreplaced})")
}

/// Returns the condition that over a tenth of the requests in `counter` fail on a leader. Followers
/// refuse requests in order to redirect their clients, so their errors do not count.
fn failing_on_leader(counter: &str) -> String {
    on_leader(&format!(
        "sum without (result) (rate({counter}{{result=\"error\"}}[5s])) \
         > {FAILED_SHARE} * sum without (result) (rate({counter}[5s]))"
    ))
}

/// Returns the condition of `RaftReadsFailing`. Reads that hang are compared with those that end in 5 s,
/// so that one lost read does not page on a busy leader.
fn reads_failing() -> String {
    let hanging = format!(
        "raft_reads_overdue > {FAILED_SHARE} * 5 * sum without (result) (rate(raft_reads_total[5s]))"
    );
    format!("{} or {}", failing_on_leader("raft_reads_total"), on_leader(&hanging))
}

/// The time for which a leader has waited for each follower. A node that does not export that age has
/// only a timestamp, which is compared with the time of its sample rather than with the current time,
/// so that a long sampling interval does not look like a silent follower.
pub(super) const FOLLOWER_SILENCE: &str = "(raft_follower_silence_seconds and raft_follower_last_heartbeat_timestamp_seconds > 0 \
     or timestamp(raft_follower_last_heartbeat_timestamp_seconds) - (raft_follower_last_heartbeat_timestamp_seconds > 0))";

/// Returns the condition of `RaftOftenUnavailable`. The time served is only known in full if the
/// leaders' series were visible throughout. The alert therefore also requires that most voters were
/// visible before and early in the minute, that there is a recent sample, and either a leader that
/// is still visible or an election since.
fn often_unavailable() -> String {
    let nodes = format!("without ({})", node_labels());
    format!(
        "sum {nodes} (rate(raft_serving_seconds_total[1m])) < 0.5 \
         and 2 * count {nodes} (raft_member offset 1m == 1 and last_over_time(raft_member[20s] offset 40s)) \
         > max {nodes} (max_over_time(raft_cluster_size[1m]) > 0) and count {nodes} (last_over_time(raft_member[20s])) \
         and max {nodes} (raft_isr_size > 0 and raft_isr_size offset 1m > 0 or changes(raft_current_term[1m]) > 0)"
    )
}

/// Returns the condition that a node has no log, in a group that had members and has none now. A new
/// cluster looks the same, so the alert reads its own series to outlast the range. One former member of
/// several does not suffice, because a node that is being replaced may see only itself. A node that still
/// replays its log has NaN for its term, or does not run yet. A spare beside absent members is in a minority.
fn logs_lost() -> String {
    let nodes = node_labels();
    format!(
        "(raft_current_term == 0 and raft_last_log_index == 0 and raft_running == 1 and raft_member == 0 \
         unless ignoring ({nodes}) (raft_member == 1 or raft_current_term != raft_current_term \
         or raft_running == 0 and raft_current_term == 0)) \
         and ignoring (alertname, alertstate, component, severity, {nodes}) \
         (count without ({nodes}) (max_over_time(raft_member[10m]) == 1) > 1 \
         unless 2 * count without ({nodes}) (raft_member == 0) <= max without ({nodes}) (max_over_time(raft_cluster_size[10m])) \
         or max without ({nodes}) (max_over_time(raft_cluster_size[10m]) and max_over_time(raft_member[10m]) == 1) == 1 \
         or last_over_time(ALERTS{{alertname=\"RaftLogsLost\"}}[10m]))"
    )
}

/// Returns the condition that a node serves while another leader serves too, and waits for it as a
/// follower. If any ID occurs twice, the nodes are those of several groups.
fn split_brain() -> String {
    let nodes = node_labels();
    let serves = "(raft_serving == 1 and rate(raft_serving_seconds_total[10s]) > 0)";
    let ids = format!("count without (exported_node, {nodes})");
    format!(
        "count without (follower) ({ids} ({ID_AS_FOLLOWER} and ignoring (follower, node, exported_node) {serves}) \
         and {ids} (raft_follower_silence_seconds > 10 and ignoring (follower) {serves})) \
         unless ignoring (follower) {ids} ({ID_AS_FOLLOWER}) > 1"
    )
}

/// Returns the condition that the leader keeps changing while the group's clients suffer. The alerts of
/// one leader miss that, because it is replaced before their holds have passed. The nodes are sampled at
/// different times, which blurs the time served, so the requests decide the close cases if they are reported.
fn unstable_leader() -> String {
    let nodes = node_labels();
    format!(
        "raft_leader_changes_total{{remainder=\"\"}} - min_over_time(raft_leader_changes_total[1m]) > {changes} \
         and changes(raft_leader_changes_total[15s]) > 0 \
         and ignoring ({nodes}) (({writes}) > {limit} \
         or {time} < {rarely} or {time} < {served} unless ignoring (operation, result, {nodes}) raft_requests_total > 0)",
        time = format_args!("sum without ({nodes}) (rate(raft_serving_seconds_total[20s]))"),
        rarely = 1.0 - 3.0 * FAILED_SHARE,
        changes = 2.0 * LEADER_CHANGES,
        writes = quantile_query("0.99", "raft_write_duration_seconds", "15s"),
        limit = LIMITS.request,
        served = 1.0 - FAILED_SHARE,
    )
}

/// Returns the mean length of the pauses of a process that leads a group with clients, if they are too
/// long and fill too much of the time. Requests that arrive during a pause wait in their sockets, so no
/// latency includes that time.
fn paused_leader() -> String {
    format!(
        "(rate(process_paused_seconds_total[10s]) > {PAUSED_SHARE}) / (rate(process_pauses_total[10s]) > 0) > {} \
         and on (instance, job) (raft_serving == 1 and (rate(raft_entries_committed_total[10s]) > 0 \
         or sum without (result) (rate(raft_reads_total[10s])) > 0))",
        LIMITS.request
    )
}

/// Returns the median of a histogram of operations, with the label `stage`, unless it has no values.
fn typical(stage: &str, histogram: &str) -> String {
    let median = quantile_query("0.5", histogram, "15s");
    format!("label_replace(({median}) > 0, \"stage\", \"{stage}\", \"\", \"\")")
}

/// Returns the typical appends and applies that take several times as long as the mean of those of the
/// node's peers, and in which writes spend their time: as a stage on the leader, or because typical
/// commits wait for this follower.
fn slower_than_peers() -> String {
    let (nodes, own) = (node_labels(), "raft:stage_seconds:p50");
    let stages =
        "rate(raft_write_stage_seconds_total{stage=~\"log_write|replication|apply\"}[15s])";
    let waits = "rate(raft_quorum_wait_seconds_total[15s])";
    format!(
        "{own} > {least} and {own} * ignoring ({nodes}) group_left () (count without ({nodes}) ({own}) - 1 + {PEER_RATIO}) \
         > ignoring ({nodes}) group_left () {PEER_RATIO} * sum without ({nodes}) ({own}) \
         and ignoring ({nodes}) count without ({nodes}) ({own}) > 1 \
         and ({stages} > ignoring (stage) group_left () {WAITED_SHARE} * sum without (stage) ({stages}) \
         or {AWAITED_SHARE} * {own} < ignoring (stage, {nodes}) group_left () max without ({nodes}) (({commit}) > 0) \
         and ignoring (stage, follower, node, exported_node) ({ID_AS_FOLLOWER} and ignoring (exported_node, {nodes}) \
         {waits} > ignoring (follower) group_left () {WAITED_SHARE} * sum without (follower) ({waits})))",
        least = LIMITS.noticeable,
        commit = quantile_query("0.5", "raft_commit_latency_seconds", "15s"),
    )
}

/// Builds the description of an alert about slow writes, as a Prometheus template. The template
/// names the stage in which the replica's slowest writes of the last minute spent the most time, or
/// those between the last two samples if that minute has fewer.
/// `$of` holds the alert's labels as matchers, so that the query selects the same replica.
///
/// The stage is not a label of the alert, because a change of label would create a new alert and
/// so restart its `for` timer.
macro_rules! slow_writes_description {
    ($summary:literal) => {
        concat!(
            $summary,
            ": {{ $value | humanizeDuration }}.",
            r#"{{ $of := "" }}{{ range $name, $text := $labels }}{{ if ne $name "__name__" }}"#,
            r#"{{ $of = printf "%s%s=%q," $of $name $text }}{{ end }}{{ end }}"#,
            r#"{{ with printf "topk(1, (rate(raft_slowest_write_stage_seconds_total{%s}[1m]) or irate(raft_slowest_write_stage_seconds_total{%s}[15m])) > 0)" $of $of | query }}"#,
            r#" The slowest writes spent the most time in {{ . | first | label "stage" }}.{{ end }}"#,
        )
    };
}
pub(super) use slow_writes_description;

const YES_NO: &[(f64, &str)] = &[(0.0, "no"), (1.0, "yes")];
const FAILURE_CAUSES: &[(f64, &str)] =
    &[(0.0, "none"), (1.0, "disk"), (2.0, "state machine"), (3.0, "other")];

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts.
bundle! {
    /// The identity of one replica of a Raft group, whether it serves clients, and why it is slow.
    #[non_exhaustive]
    pub struct RaftConditionMetrics("raft_", "Raft condition"; beside RaftMetrics, RaftOperationMetrics) {
        "Availability":
        /// 1, with this node's own Raft ID as a label.
        pub node_info: Family<Gauge, 1> = "node_info", keys(["node"])
            => asks("Which Raft ID does each process have?"), titled("Raft IDs"), combined(Omit),
               // Both sides are ranges, so that the alert lasts while the process is down.
               alert(Alert::when(
                       "RaftNodeRestarting",
                       "changes(process_start_time_seconds[2m]) > 1 and on (instance, job) count_over_time(raft_node_info[2m])",
                   )
                   .component("consensus")
                   .summary("The Raft node keeps restarting")
                   .description("This node's process has restarted at least {{ $value }} times in the last minutes.")
                   .action("Read the end of the node's log from before a restart."));
        /// Whether the node is in its group's membership: 1, or 0 if it waits to be added or has
        /// been removed.
        pub member: Gauge = "member"
            => asks("Is the node a member of its group?"), titled("Member"), combined(Max), states(YES_NO),
               alert(Alert::when("RaftLogsLost", logs_lost())
                   .hold(Duration::from_secs(15))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft group has lost its logs")
                   .description("This node has no log, and no visible node is a member of its group any more. Writes fail.")
                   .action("Check that the nodes have their data directories. Restore those, or form the group again."));
        /// How long a voter has been without a quorum: a leader without responses from a majority
        /// of each set of voters, or another voter without a leader. 0 while it has one.
        pub quorum_absent: Gauge = "quorum_absent_seconds", unit(Unit::Seconds)
            => asks("Has a node lost its quorum?"), titled("Time without a quorum"),
               alert(Alert::when("RaftNoQuorum", unless_served("raft_quorum_absent_seconds > 2"))
                   .hold(Duration::from_secs(3))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft node has no quorum")
                   .description("This node has had no quorum for {{ $value | humanizeDuration }}, and no leader \
                                 is known to serve its group. Writes fail.")
                   .action("Check that a majority of the voters is running, and that they can reach each other.")),
               alert(Alert::when(
                       "RaftNodeIsolated",
                       format!("raft_quorum_absent_seconds > 2 and ignoring ({}) raft_serving == 1", node_labels()),
                   )
                   .hold(Duration::from_secs(3))
                   .component("consensus")
                   .summary("The Raft node is cut off from its group")
                   .description("This node has had no quorum for {{ $value | humanizeDuration }}, while another \
                                 node leads its group.")
                   .action("Check this node's network connection."));
        /// Whether the node is a leader that can commit: 1 if it has a quorum and accepts proposals,
        /// and no commit, log write, apply or turn of its loop has been outstanding for 3 s, nor a
        /// client's write while no other ended; otherwise 0. NaN while its loop is silent and may be
        /// idle, or is idle without a leader.
        pub serving: Gauge = "serving"
            => asks("Which node accepts writes?"), titled("Serving"), combined(Min), states(YES_NO),
               // Only a leader has in-sync replicas.
               alert(Alert::when(
                       "RaftWritesFailing",
                       unless_served("(raft_serving == 0 and raft_isr_size > 0 or raft_failed == 1)")
                           + " or " + &failing_on_leader("raft_proposals_total"),
                   )
                   .hold(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("Raft writes are failing")
                   .description("For 10 s, this node has been unable to commit writes, or over a tenth of its writes have failed.")
                   .action("Check the other alerts of this group for a stuck or failed node, and the timeouts of its clients.")),
               alert(Alert::when("RaftLeaderPaused", paused_leader())
                   .hold(Duration::from_secs(20))
                   .severity(Severity::Critical)
                   .component("host")
                   .summary("The Raft leader keeps being paused")
                   .description("For 20 s, the leader's process has been paused for {{ $value | humanizeDuration }} at a time. Its clients wait meanwhile.")
                   .action("Move the leadership to another node, and find out what stops this process.")),
               alert(Alert::when("RaftSplitBrain", split_brain())
                   .hold(Duration::from_secs(15))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft group has two leaders")
                   .description("A member leads another membership, while the group's leader waits for it. Both accept writes.")
                   .action("Keep clients away from that member, and save the writes that only it has.")),
               alert(Alert::when("RaftGroupsMixed", format!("count without ({}) (raft_serving == 1) > 1", node_labels()))
                   .hold(Duration::from_secs(15))
                   .component("metrics")
                   .summary("Several Raft groups have the same labels")
                   .description("{{ $value }} leaders serve what looks like one group, so each would suppress the alerts \
                                 for an outage of the others.")
                   .action("Give the targets of each cluster their own cluster label, or each group its own group label."));
        /// Time for which the node has served as a leader.
        pub serving_time: Counter = "serving_seconds_total", unit(Unit::Nanoseconds)
            => asks("For how much of the time does a group accept writes?"), titled("Time served, per second"),
               // Outages that each end before another alert's hold can still add up.
               alert(Alert::when("RaftOftenUnavailable", often_unavailable())
                   .keep_firing(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft group is often unavailable")
                   .description("A leader served the group for only {{ $value | humanizePercentage }} of the last minute.")
                   .action("Check for nodes that restart, pause or lose their network again and again.")),
               alert(Alert::when("RaftLeaderUnstable", unstable_leader())
                   .hold(Duration::from_secs(5))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft leader changes constantly")
                   .description("The leader has changed {{ $value }} times in the last minute. Writes are slow, or often find no leader.")
                   .action("Check for lost heartbeats, slow disks, and election timeouts that are too short."));
        /// What made the node stop with a fatal error: 0 nothing, 1 its disk, 2 its state machine,
        /// 3 something else, such as a panic.
        pub failure_cause: Gauge = "failure_cause"
            => asks("Why has the node stopped?"), titled("Cause of failure"), combined(Max), states(FAILURE_CAUSES);
        /// How long the node's loop has not run, although it has work or should tick. 0 while it runs,
        /// is idle, or is in an operation that `raft_operations_oldest_age_seconds` shows.
        pub loop_stalled: Gauge = "loop_stalled_seconds", unit(Unit::Seconds)
            => asks("Has a node's loop stopped?"), titled("Time since the loop stopped"), combined(Max),
               alert(Alert::when_beyond("RaftLoopStalled", "raft_loop_stalled_seconds", Bound::Above(3.0))
                   .component("consensus")
                   .summary("The Raft node's loop has stopped")
                   .description("This node's loop has not run for {{ $value | humanizeDuration }}, although it has work or should tick.")
                   .action("Take a stack trace of this node's process, and look for a deadlock, a blocked executor or a thread that has ended."));
        /// The time since the node's loop last did anything, whether or not it may be idle.
        pub loop_silence: Gauge = "loop_silence_seconds", unit(Unit::Seconds)
            => asks("When did a node's loop last run?"), titled("Time since the loop ran"), combined(Max);
        /// How long the leader has waited for a follower's response, while the leader itself ran. 0 on
        /// a node that is not the leader.
        pub follower_silence: Family<Gauge, 1> = "follower_silence_seconds", unit(Unit::Seconds), keys(["follower"])
            => asks("How long has the leader waited for a follower?"), titled("Follower silence"), combined(Max);

        "Requests":
        /// Requests of clients that arrived at this node, by `operation` (`write` or `read`) and `result`
        /// (`ok`, `error`, `redirected` or `ignored`). The application reports them with `Probe::requests`.
        pub requests: Family<Counter, 2> = "requests_total", keys(["operation", "result"])
            => asks("Are the clients served?"), titled("Requests per second"),
               alert(Alert::when("RaftClientsUnserved", Served::default().unserved())
                   .hold(Duration::from_secs(10))
                   // With the short window, this bridges the gaps of a fault that comes twice a minute.
                   .keep_firing(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The clients of the Raft group are not served")
                   .description("Over a twentieth of the group's recent writes or reads have failed, were late or hang.")
                   .action("Check the other alerts of this group, and the errors in the application's log."));
        /// Time that the application took to serve a request, or to redirect one after 50 ms or more.
        pub request_duration: Family<Histogram, 1> = "request_duration_seconds", unit(Unit::Nanoseconds), keys(["operation"])
            => asks("How long do clients wait?"), titled("Request latency");
        /// Requests that have been in progress for over 3 s.
        pub requests_overdue: Family<Gauge, 1> = "requests_overdue", keys(["operation"])
            => asks("Do requests hang?"), titled("Overdue requests"), combined(Sum);
        /// Time for which changes of the leader have interrupted the appends to this node's log.
        pub leaderless_time: Counter = "leaderless_seconds_total", unit(Unit::Nanoseconds)
            => asks("How much time do elections cost the clients?"), titled("Time lost to elections, per second");

        "Reads":
        /// Linearizable reads, by result. The series of reads begin with the first one.
        pub reads: Family<Counter, 1> = "reads_total", keys(["result"])
            => asks("Do linearizable reads succeed, and how many are there?"), titled("Reads per second"),
               alert(Alert::when("RaftReadsFailing", reads_failing())
                   .hold(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("Raft reads are failing")
                   .description("For 10 s, over a tenth of this leader's linearizable reads have failed or have not ended.")
                   .action("Check the other alerts of this group for a stuck or failed node, and the timeouts of its clients."));
        /// Time of a linearizable read, from its arrival until it may be served or has failed.
        pub read_duration: Family<Histogram, 1> = "read_duration_seconds", unit(Unit::Nanoseconds), keys(["result"])
            => asks("How long does a linearizable read take?"), titled("Read latency"),
               alert(Alert::when_beyond(
                       "RaftReadsSlow",
                       quantile_query("0.99", "raft_read_duration_seconds{result=\"ok\"}", "10s"),
                       Bound::Above(LIMITS.request),
                   )
                   .hold(Duration::from_secs(20))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("Raft reads are slow")
                   .description("The 99th percentile of the latency of linearizable reads has been high for 20 s: {{ $value | humanizeDuration }}.")
                   .action("Check the followers if reads wait for the quorum, and this node's state machine if they wait for the apply.")
                   .plotted_apart("Read latency, p99", "Do clients wait for their reads?", PanelUnit::Seconds));
        /// Time that successful reads waited for the `quorum` to confirm the leader, and then for the
        /// state machine to `apply` the committed entries.
        pub read_stages: Family<Counter, 1> = "read_stage_seconds_total", unit(Unit::Nanoseconds), keys(["stage"])
            => asks("What do reads wait for?"), titled("Time in each stage of reads, per second");
        /// Linearizable reads that have been in progress for over 3 s.
        pub reads_overdue: Gauge = "reads_overdue"
            => asks("Do reads hang?"), titled("Overdue reads");

        "Slowness":
        /// Time in each stage, for only the slowest write between two metrics snapshots.
        pub slowest_write_stages: EnumFamily<Counter, WriteStage> = "slowest_write_stage_seconds_total", unit(Unit::Nanoseconds)
            => asks("Where do the slowest writes spend their time?"), titled("Stages of the slowest writes"),
               // Each window is shorter than the hold, so a single delay, such as an election,
               // leaves the window before the alert can fire.
               alert(Alert::when_beyond(
                       "RaftWritesSlow",
                       quantile_query("0.99", "raft_write_duration_seconds", "10s"),
                       Bound::Above(LIMITS.request),
                   )
                   .hold(Duration::from_secs(20))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("Raft writes are slow")
                   .description(slow_writes_description!("The 99th percentile of write latency has been high for 20 s"))
                   .action("Check the disk, the state machine or the followers, according to the stage. The command tacho slowest lists the slow writes.")
                   .plotted_apart("Write latency, p99", "Do clients wait for their writes?", PanelUnit::Seconds)),
               alert(Alert::when_beyond(
                       "RaftApplySlow",
                       quantile_query("0.99", "raft_apply_duration_seconds", "10s"),
                       Bound::Above(LIMITS.apply),
                   )
                   .hold(Duration::from_secs(15))
                   .component("storage")
                   .summary("The Raft state machine is slow")
                   .description("The 99th percentile of the time to apply a batch has been high for 15 s: {{ $value | humanizeDuration }}.")
                   .action("Profile this node's state machine, and check the storage that it writes to.")
                   .plotted_apart("Apply duration, p99", "Is a node's state machine slow?", PanelUnit::Seconds));
        /// Age of the oldest entry that the log has accepted but not reported as durable. Only the
        /// adapter for openraft 0.10 sets it.
        pub unflushed_age: Gauge = "unflushed_age_seconds", unit(Unit::Seconds)
            => asks("Does a log that flushes in the background keep up?"), titled("Oldest unflushed entry"),
               alert(Alert::when(
                       "RaftDiskSlow",
                       format!(
                           "({}) > {limit} or avg_over_time(raft_unflushed_age_seconds[10s]) > {limit}",
                           quantile_query("0.99", "raft_log_append_duration_seconds", "10s"),
                           limit = LIMITS.append,
                       ),
                   )
                   .hold(Duration::from_secs(15))
                   .component("storage")
                   .summary("The Raft log is slow")
                   .description("Appends to this node's log have been slow for 15 s, and take {{ $value | humanizeDuration }}.")
                   .action("Check this node's disk, and what else is using it."));
        /// Turns of the loop that took over 50 ms to both append and apply, without showing which of
        /// the two was slow. They are in neither the append duration nor the apply duration.
        pub append_or_apply: Counter = "append_or_apply_total"
            => asks("How often is a loop slow in its log or its state machine?"), titled("Slow turns that append and apply, per second");
        /// Time of the turns that `raft_append_or_apply_total` counts.
        pub append_or_apply_time: Counter = "append_or_apply_seconds_total", unit(Unit::Nanoseconds)
            => asks("How much time goes to the log or the state machine, without showing which?"), titled("Time in slow turns, per second"),
               alert(Alert::when_beyond(
                       "RaftTurnsSlow",
                       "rate(raft_append_or_apply_seconds_total[10s]) / rate(raft_append_or_apply_total[10s])",
                       Bound::Above(LIMITS.append),
                   )
                   .hold(Duration::from_secs(15))
                   .component("storage")
                   .summary("The Raft log or state machine is slow")
                   .description("Turns of this node's loop that both append and apply have been slow for 15 s, and take {{ $value | humanizeDuration }}.")
                   .action("Check this node's disk and its state machine. To tell them apart, call ProbedNode::appending and applying in the loop.")
                   .plotted_apart("Slow turns, mean", "How long do the slow turns of a loop take?", PanelUnit::Seconds));
        /// The fastest recent round trip from the leader to a follower; 0 if there was none.
        pub follower_round_trip: Family<Gauge, 1> = "follower_round_trip_seconds", unit(Unit::Seconds), keys(["follower"])
            => asks("Is the link to a follower slow?"), titled("Fastest round trip"),
               alert(Alert::when_beyond("RaftFollowerSlow", "raft_follower_round_trip_seconds", Bound::Above(LIMITS.round_trip))
                   .hold(Duration::from_secs(15))
                   .component("network")
                   .summary("Raft follower {{ $labels.follower }} responds slowly")
                   .description("Even the fastest responses of follower {{ $labels.follower }} take {{ $value | humanizeDuration }}.")
                   .action("Check the network path to the follower, and its disk and load."));
        /// Time for which commits waited for a follower, because its response completed the quorum.
        /// Waits shorter than 5 ms are not counted.
        pub quorum_wait: Family<Counter, 1> = "quorum_wait_seconds_total", unit(Unit::Nanoseconds), keys(["follower"])
            => asks("Which follower does the quorum wait for?"), titled("Time waited for each follower, per second");
        /// Batches and requests that were counted but not timed on their own, because too many others
        /// were waiting before them.
        pub dropped_timings: Counter = "dropped_timings_total"
            => asks("Is the backlog too long to time each batch?"), titled("Timings dropped, per second");
    }
    derived {
        "Slowness":
        /// The median time of a log append (`log_write`) and of an `apply`, over 15 s.
        "raft:stage_seconds:p50" =
            typical("log_write", "raft_log_append_duration_seconds") + " or " + &typical("apply", "raft_apply_duration_seconds"),
            unit(Unit::Seconds), keys(["stage"])
            => asks("Is one node slower than its peers?"), titled("Typical append and apply"),
               alert(Alert::when("RaftNodeSlowerThanPeers", slower_than_peers())
                   .hold(Duration::from_secs(15))
                   .component("storage")
                   .summary("The Raft node is slower than its peers")
                   .description("A typical {{ $labels.stage }} takes {{ $value | humanizeDuration }}, several times as long as on \
                                 the other nodes, and writes wait for it.")
                   .action("Compare this node's disk and state machine with those of its peers."));
    }
}
