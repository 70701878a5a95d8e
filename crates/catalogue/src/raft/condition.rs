//! Whether a Raft group serves its clients, and the evidence that shows why it does not.
//!
//! An alert is critical if clients suffer. A node that is cut off or stuck cannot tell whether the
//! rest of its group carries on without it, so its critical alerts are built with
//! [`unless_served`]. They fire where only that node's series are visible, and do not fire where
//! the series of a serving leader are visible too, as in a fleet.

use super::counts::CountRules;
use super::leader::{RecordsLeadership as _, often_unavailable, paused_leader, unstable_leader};
use super::queries::{
    LIMITS, applies_in_time, awaited_followers, failing_proposals, hidden_members, logs_lost,
    nodes_without_log, outlying_stages, reads_failing, slow_disks, slow_writes_description,
    slower_than_peers, slowest_applies, spare_nodes, split_brain, stages_within_commits, typical,
    unless_served, while_served,
};
use super::{RaftGroupsMetrics, RaftMetrics, RaftOperationMetrics, WriteStage};
use crate::continuity::{
    DIVIDED, FORMER_COMMIT, LEADERS, SHRUNK, commits_lost, divided_groups, former_commits,
    several_leaders, shrunk_memberships,
};
use crate::quantile_query;
use crate::served::{Judges as _, node_labels};
use std::time::Duration;
use tachometer_engine::Combine::{Max, Min, Omit, Sum};
use tachometer_engine::declare::{Alert, Bound, PanelUnit, Severity};
use tachometer_engine::{Buckets, Counter, EnumFamily, FamilyOf, Gauge, Histogram, Unit, bundle};

const YES_NO: &[(f64, &str)] = &[(0.0, "no"), (1.0, "yes")];
const FAILURE_CAUSES: &[(f64, &str)] =
    &[(0.0, "none"), (1.0, "disk"), (2.0, "state machine"), (3.0, "other")];

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts.
bundle! {
    /// The identity of one replica of a Raft group, whether it serves clients, and why it is slow.
    #[non_exhaustive]
    pub struct RaftConditionMetrics("raft_", "Raft condition"; beside RaftMetrics, RaftOperationMetrics, RaftGroupsMetrics, CountRules) {
        "Availability":
        /// 1, with this node's own Raft ID as a label.
        pub node_info: FamilyOf<Gauge, [String; 1]> = "node_info", keys(["node"])
            => asks("Which Raft ID does each process have?"), titled("Raft IDs"), combined(Omit),
               // Both operands use ranges, so that the alert lasts while the process is down and
               // has no current samples.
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
               step("raft:node_without_log:info", nodes_without_log()),
               step("raft:spare_nodes:count", spare_nodes()),
               step("raft:group_members_hidden:info", hidden_members()),
               alert(Alert::when("RaftLogsLost", logs_lost())
                   .hold(Duration::from_secs(15))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft group has lost its logs")
                   .description("This node has no log, and no visible node is a member of its group any more. Writes fail.")
                   .action("Check that the nodes have their data directories. Restore those, or form the group again."));
        /// How long a voter has been without a quorum: a leader without responses from a majority
        /// of each set of voters, or another voter without a leader. 0 while it has one, and
        /// during an ordinary election of one of many groups.
        pub quorum_absent: Gauge = "quorum_absent_seconds", unit(Unit::Seconds)
            => asks("Has a node lost its quorum?"), titled("Time without a quorum"), itemized(), itemizes_above(0.0),
               alert(Alert::when("RaftNoQuorum", unless_served("raft_quorum_absent_seconds > 2"))
                   .hold(Duration::from_secs(3))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft node has no quorum")
                   .description("This node has had no quorum for {{ $value | humanizeDuration }}, and no leader \
                                 is known to serve its group. Writes fail.")
                   .action("Check that a majority of the voters is running, and that they can reach each other.")),
               alert(Alert::when("RaftNodeIsolated", while_served("raft_quorum_absent_seconds > 2"))
                   .hold(Duration::from_secs(3))
                   .component("consensus")
                   .summary("The Raft node is cut off from its group")
                   .description("This node has had no quorum for {{ $value | humanizeDuration }}, while another \
                                 node leads its group.")
                   .action("Check this node's network connection."));
        /// Whether the node is a leader that can commit: 1 if it has a quorum and accepts proposals,
        /// and no commit, log write, apply or turn of its loop has been outstanding for 3 s, nor a
        /// client's write while no other ended; otherwise 0. NaN while its loop is silent and may be
        /// idle, is idle without a leader, or is in an ordinary election of one of many groups.
        pub serving: Gauge = "serving"
            => asks("Which node accepts writes?"), titled("Serving"), combined(Min), itemized(), states(YES_NO),
               step("raft:proposals_failing:rate5s", failing_proposals()),
               // `raft_isr_size > 0` selects leaders, since only a leader has in-sync replicas.
               alert(Alert::when(
                       "RaftWritesFailing",
                       unless_served("(raft_serving == 0 and raft_isr_size > 0 or raft_failed == 1)")
                           + " or raft:proposals_failing:rate5s",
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
               step("raft:follower_awaited:count", awaited_followers()),
               step(LEADERS, several_leaders(&node_labels())),
               step(SHRUNK, shrunk_memberships(LEADERS, &node_labels())),
               step(DIVIDED, divided_groups()),
               alert(Alert::when("RaftSplitBrain", split_brain())
                   .hold(Duration::from_secs(15))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft group has two leaders")
                   .description("Nodes of this group lead separate memberships, and each accepts writes.")
                   .action("Keep clients away from all leaders but one, and save the writes that only the others have.")),
               step(FORMER_COMMIT, former_commits("15s")),
               alert(Alert::when("RaftCommitsLost", commits_lost())
                   .hold(Duration::from_secs(15))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft group has lost committed entries")
                   .description("The group had committed the entries up to {{ $value | printf \"%.0f\" }}, and this node leads with \
                                 fewer. The end of this alert does not mean that they are back.")
                   .action("Keep clients away, and check that the nodes have their data directories. Restore those, or a backup.")),
               alert(Alert::when("RaftGroupsMixed", format!("{LEADERS} unless {DIVIDED}"))
                   .hold(Duration::from_secs(15))
                   .component("metrics")
                   .summary("Several Raft groups have the same labels")
                   .description("{{ $value }} leaders serve what looks like one group, so each would suppress the alerts \
                                 for an outage of the others.")
                   .action("Give the targets of each cluster their own cluster label, or each group its own group label."));
        /// Time for which the node has served as a leader.
        pub serving_time: Counter = "serving_seconds_total", unit(Unit::Nanoseconds)
            => asks("For how much of the time does a group accept writes?"), titled("Time served, per second"), records_leadership(),
               // This alert catches repeated outages that each end before another alert's hold has
               // passed.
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
        pub follower_silence: FamilyOf<Gauge, [String; 1]> = "follower_silence_seconds", unit(Unit::Seconds), keys(["follower"])
            => asks("How long has the leader waited for a follower?"), titled("Follower silence"), combined(Max), itemizes_above(1.0);

        "Requests":
        /// Requests of clients that arrived at this node, by `operation` (`write` or `read`) and `result`
        /// (`ok`, `error`, `redirected`, `ignored` or `cancelled`). The application reports them with `Probe::requests`.
        pub requests: FamilyOf<Counter, [String; 2]> = "requests_total", keys(["operation", "result"])
            => asks("Are the clients served?"), titled("Requests per second"),
               plots_apart("Failed requests per second", "Do requests fail, or do their clients give up?", PanelUnit::PerSecond,
                   "sum without (operation) (rate(raft_requests_total{result=~\"error|cancelled\"}[$window]))", ""),
               step(super::clients::LATE_REQUESTS, super::clients::late_requests()), judges(super::clients::service());
        /// Time that the application took to serve a request, or to redirect one after 50 ms or more. Also the
        /// time until a client cancelled one, from 1 ms.
        pub request_duration: FamilyOf<Histogram, [String; 1]> = "request_duration_seconds", unit(Unit::Nanoseconds), keys(["operation"]),
            buckets(Buckets::Compact)
            => asks("How long do clients wait?"), titled("Request latency");
        /// Requests that have been in progress for over 3 s.
        pub requests_overdue: FamilyOf<Gauge, [String; 1]> = "requests_overdue", keys(["operation"])
            => asks("Do requests hang?"), titled("Overdue requests"), combined(Sum);
        /// Age of the oldest request that has been in progress for over 3 s; 0 if there is none.
        pub requests_overdue_age: FamilyOf<Gauge, [String; 1]> = "requests_overdue_age_seconds", unit(Unit::Seconds), keys(["operation"])
            => asks("For how long do requests hang?"), titled("Oldest overdue request"), combined(Max);
        /// Time for which changes of the leader have interrupted the appends to this node's log.
        pub leaderless_time: Counter = "leaderless_seconds_total", unit(Unit::Nanoseconds)
            => asks("How much time do elections cost the clients?"), titled("Time lost to elections, per second");

        "Reads":
        /// Linearizable reads, by result. The series of reads begin with the first one.
        pub reads: FamilyOf<Counter, [String; 1]> = "reads_total", keys(["result"])
            => asks("Do linearizable reads succeed, and how many are there?"), titled("Reads per second"),
               alert(Alert::when("RaftReadsFailing", reads_failing())
                   .hold(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("Raft reads are failing")
                   .description("For 10 s, over a tenth of this leader's linearizable reads have failed or have not ended.")
                   .action("Check the other alerts of this group for a stuck or failed node, and the timeouts of its clients."));
        /// Time of a linearizable read, from its arrival until it may be served or has failed.
        pub read_duration: FamilyOf<Histogram, [String; 1]> = "read_duration_seconds", unit(Unit::Nanoseconds), keys(["result"]),
            buckets(Buckets::Compact)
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
        pub read_stages: FamilyOf<Counter, [String; 1]> = "read_stage_seconds_total", unit(Unit::Nanoseconds), keys(["stage"])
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
                       slowest_applies(),
                       Bound::Above(LIMITS.apply),
                   )
                   .hold(Duration::from_secs(15))
                   .component("storage")
                   .summary("The Raft state machine is slow")
                   .description("The 99th percentile of the time to apply a batch has been high for 15 s: {{ $value | humanizeDuration }}.")
                   .action("Profile this node's state machine, and check the storage that it writes to.")
                   .plotted_apart("Apply duration, p99", "Is a node's state machine slow?", PanelUnit::Seconds)),
               plots_apart("Apply duration, p99", "Is a node's state machine slow?", PanelUnit::Seconds, applies_in_time(), "");
        /// Age of the oldest entry that the log has accepted but not reported as durable. Only the
        /// adapter for openraft 0.10 sets it.
        pub unflushed_age: Gauge = "unflushed_age_seconds", unit(Unit::Seconds)
            => asks("Does a log that flushes in the background keep up?"), titled("Oldest unflushed entry"),
               alert(Alert::when("RaftDiskSlow", slow_disks())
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
        pub follower_round_trip: FamilyOf<Gauge, [String; 1]> = "follower_round_trip_seconds", unit(Unit::Seconds), keys(["follower"])
            => asks("Is the link to a follower slow?"), titled("Fastest round trip"),
               alert(Alert::when_beyond("RaftFollowerSlow", "raft_follower_round_trip_seconds", Bound::Above(LIMITS.round_trip))
                   .hold(Duration::from_secs(15))
                   .component("network")
                   .summary("Raft follower {{ $labels.follower }} responds slowly")
                   .description("Even the fastest responses of follower {{ $labels.follower }} take {{ $value | humanizeDuration }}.")
                   .action("Check the network path to the follower, and its disk and load."));
        /// Time for which commits waited for a follower, because its response completed the quorum.
        /// Waits shorter than 5 ms are not counted.
        pub quorum_wait: FamilyOf<Counter, [String; 1]> = "quorum_wait_seconds_total", unit(Unit::Nanoseconds), keys(["follower"])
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
               step("raft:outlying_stage_seconds:p50", outlying_stages()),
               step("raft:outlying_stage_within_commit_seconds:p50", stages_within_commits()),
               alert(Alert::when("RaftNodeSlowerThanPeers", slower_than_peers())
                   .hold(Duration::from_secs(15))
                   .component("storage")
                   .summary("The Raft node is slower than its peers")
                   .description("A typical {{ $labels.stage }} takes {{ $value | humanizeDuration }}, several times as long as on \
                                 the other nodes, and writes wait for it.")
                   .action("Compare this node's disk and state machine with those of its peers."));
    }
}
