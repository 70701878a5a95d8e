//! Metrics for a Raft node: node and cluster state, replication, elections, commits, snapshots,
//! RPCs, the log and the quorum.
//!
//! Register the bundle once for each Raft group in which the process has a replica, with the group
//! as a constant label:
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::raft::{NodeState, RaftMetrics, Rpc};
//! let registry = Registry::new();
//! let raft = RaftMetrics::register(&registry.scope([("group", "orders/0")])?)?;
//! raft.node_state.at(["1"]).set(NodeState::Leader.value());
//! raft.current_term.set(4.0);
//! raft.commit_latency.record(48_211);
//!
//! // For a hot loop, store the handles of each peer.
//! let peer = raft.peer("2");
//! peer.append_entries_sent.inc();
//! peer.requests(Rpc::AppendEntries).ok.inc();
//! raft.rpc_duration.at(Rpc::AppendEntries).record(311_000);
//!
//! // When the group leaves this process, remove its series so that its alerts resolve.
//! tachometer::Unregister::unregister(&raft);
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! [`RaftOperationMetrics`] adds the time that writes spend in each stage, the operations in
//! progress, and an alert for a stuck node. [`RaftConditionMetrics`] adds the alerts for a lost
//! quorum and for failing or slow writes and reads. The Raft adapters record all three bundles.
//! [`RaftGroupsMetrics`] counts the groups of a node that share their series.
//!
//! With thousands of groups, `Worst::new("group", 10)` exports only ten
//! groups, and combines all other groups into one remainder. `Worst` first selects the groups
//! that have an alert, and then the groups with the slowest commits.
//!
//! Latencies are recorded in nanoseconds and exported in seconds.
//!
//! Histograms account for most of a group's memory. At the default precision, each histogram keeps
//! 128 buckets of 1 to 8 bytes for every power-of-two range in which it has values. With thousands
//! of groups, use `RaftMetrics::register_as` to select
//! [`Precision::One`](tachometer_engine::Precision::One), which has an eighth as many buckets.
//!
//! # How soon the alerts fire
//!
//! The simulation and the adapters' tests check these times, with one sample per second and
//! elections that take a few seconds. The times of `RaftLogsLost`, `RaftLeaderPaused` and
//! `RaftLeaderUnstable` are derived from their rules instead.
//!
//! | Fault | Alert | Fires within |
//! |---|---|---|
//! | The group has no quorum, with or without writes | `RaftNoQuorum` | 10 s |
//! | Writes hang, or reads fail | `RaftWritesFailing`, `RaftReadsFailing` | 16 s |
//! | Writes or reads are slow | `RaftWritesSlow`, `RaftReadsSlow` | 40 s, 25 s |
//! | The leader keeps being paused, for a tenth of the time | `RaftLeaderPaused` | 30 s |
//! | The leader changes over six times in a minute | `RaftLeaderUnstable` | 6 s after the seventh |
//! | The group falls apart | `RaftSplitBrain` | 30 s |
//! | Entries or all logs are lost | `RaftCommitsLost`, `RaftLogsLost` | 35 s, 20 s |
//! | A node is cut off while another leads | `RaftNodeIsolated` | 12 s |
//! | A follower or the leader is down | `RaftFollowerSilent` | 10 s, 15 s |
//! | A follower is down while there are writes | `RaftFollowerLag` | 13 s |
//! | A log write, an apply or the loop hangs | `RaftOperationStalled`, `RaftLoopStalled` | 5 s |
//! | A disk, a loop or one node is slow | `RaftDiskSlow`, `RaftTurnsSlow`, `RaftNodeSlowerThanPeers` | 30 s |
//! | 40 % of a follower's messages are lost | `RaftRpcErrors` | 60 s |
//!
//! # Limits of the alerts
//!
//! - `RaftLeaderPaused` measures the share of the time that is lost. So it pages even if waiting
//!   clients send so little that under 1 % of the requests are late.
//! - `RaftCommitsStalled` does not fire for a follower that has a leader, because that follower may
//!   be waiting for a snapshot.
//! - `RaftSplitBrain` needs two leaders whose memberships have shrunk in the last ten minutes,
//!   without a removal, and together fit into the former one. It lasts until one leader is left.
//! - `RaftCommitsLost` lasts for about ten minutes, or until the log reaches its former length. It
//!   can miss a loss that new writes make up for within 15 s, and any loss if the rules are
//!   evaluated less often than every 15 s and every four samples. After a restart of the monitor,
//!   it and `RaftSplitBrain` end only once their windows of ten minutes are full again.
//! - A new group with the labels of an old one does not count as a loss if the old probe was
//!   unregistered in a process that goes on and exports its start time.
//! - What happened before a node's first sample is not counted, as when a fleet starts in the last
//!   seconds of an outage.
//! - Without `raft_follower_silence_seconds`, a follower's last response is compared with the time
//!   of the sample, so the scraper's clock must agree with the node's to within a few seconds.
//!
//! ## Groups that share their series
//!
//! If a node is cut off, there is only a warning, provided that the leaders count all of its groups
//! as served. If `RaftGroupsUnserved` pages, the node's promoted replicas page too, unless their
//! leaders have promoted the same groups.
//!
//! `RaftGroupsDown` pages if a node is gone together with so many of its last peers that they could
//! be all voters of its smallest group. It lasts until enough of those nodes have groups again, for
//! at most a day. For a pinned group, it takes the place of `RaftClusterDown`.
//!
//! Its rules record a series for each pair of nodes that share groups. They do not know which
//! groups those are, so the alert can page although each group has a voter left. Learners count as
//! peers, and a node that is not scraped or has shut down gracefully counts as gone. Nodes that are
//! replaced in turn do not page, nor do nodes that share no group, such as those of one zone.
//!
//! These pages behave differently than for a group with series of its own:
//!
//! - `RaftOftenUnavailable` needs the group to have been promoted for a minute. If the leader
//!   changes, it must have been promoted on all voters. The same goes for the gaps in service that
//!   `RaftLeaderUnstable` reports.
//! - `RaftClientsUnserved` and `RaftClientsDegraded` judge a group by its requests on the nodes that
//!   have promoted it. If the leader has not, any request in the remainder may be the group's, so
//!   they all count as served ones, and the share is a lower bound. If the leader has, the requests
//!   that other nodes serve are left out, and the share can be too high.
//! - If a node dies while Prometheus evaluates a rule, `RaftClusterDown` may page falsely for one
//!   of its promoted groups.
//! - A replica that is removed without being told pages for its lost quorum, unless the group
//!   [hears it ask for votes](#former-members).
//! - With `raft`, a follower that is left alone pages two election timeouts after its first
//!   campaign. A leader cannot tell whether it is cut off or its peers are lost. So it pages if its
//!   peers take much longer to notice the cut than it does.
//!
//! ## Former members
//!
//! A former member is a replica that was removed without being told. With `raft`, it keeps asking
//! for votes, and the leader then counts the group as served for it. If the former member does not
//! know the leader, a voter that it knows counts the group instead, provided that this voter has
//! seen the leader join. Unregister such replicas soon, because they make their node's counts less
//! reliable:
//!
//! - An election can page if it is in a former member's group. If the node has over three former
//!   members, an election in any of its groups can.
//! - A former learner asks for no votes. So it counts as unserved, which can page in the same way.
//! - A former member is still counted for three election timeouts after it is unregistered. While
//!   such replicas keep being unregistered, a lost group of their node may page only if it is
//!   promoted. A former member may then also page, unless its leader has promoted the group.
//!
//! ## With only the worst groups exported
//!
//! An alert on a counter or a histogram fires later in Prometheus than with a full export, because
//! Prometheus sees only what the group records after the handover. An alert for the remainder means
//! that more groups are failing than are selected, or that a busy group is still in its handover.
//! The diagnosis covers only selected replicas.
//!
//! Each node selects its own groups, so a remainder cannot show whether a group has a leader
//! elsewhere. A troubled group therefore always exports `raft_serving`,
//! `raft_quorum_absent_seconds`, `raft_isr_size` and `raft_failed`. A node that is cut off then
//! only warns, and `RaftNoQuorum` names each group that has no leader. While a node is down, this
//! adds four series for each of its groups.
//!
//! `RaftNoQuorum`, `RaftNoLeader`, `RaftLeaderIsolated` and `RaftCommitsStalled` do not fire for
//! the remainder itself. If you record only [`RaftMetrics`], without an adapter, the last three
//! can, but they miss most faults of a single group.

pub(crate) mod clients;
mod condition;
pub(crate) mod counts;
mod groups;
mod labels;
mod leader;
mod meanings;
mod operations;
mod peer;
mod queries;
#[doc(hidden)]
pub mod rows;

pub use condition::RaftConditionMetrics;
pub use groups::RaftGroupsMetrics;
pub use labels::{
    ConfigChange, Direction, ElectionResult, NodeState, Outcome, Rejection, Rpc, RpcError,
    SnapshotTrigger, WriteStage,
};
pub use operations::RaftOperationMetrics;
pub use peer::{PeerMetrics, RequestCounters};

use crate::thresholds::{ERROR_SHARE, LEADER_CHANGES, Latencies};
use labels::NODE_STATES;
pub(crate) use meanings::{MEANINGS, PATTERNS};
pub(crate) use queries::unless_served;
use queries::{FOLLOWER_SILENCE, slow_writes_description};
use std::time::Duration;
use tachometer_engine::Combine::{Max, Min, Omit, Sum};
use tachometer_engine::declare::{Alert, Bound, PanelUnit, Severity};
use tachometer_engine::{Buckets, Counter, EnumFamily, FamilyOf, Gauge, Histogram, Unit, bundle};
use tachometer_support::late::STALE_AGE;

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts:
//
// - `plots` takes a PromQL query and a legend, which may be empty.
// - `combined` sets how `Worst` merges a gauge across the groups in its remainder.
// - `itemized` makes `Worst` also export a gauge for each troubled group in its remainder.
// - `ranks` marks the metric by which `Worst` selects groups.
// - An alert's `hold` is how long its condition must be true before the alert fires.
bundle! {
    /// Metrics of one replica of a Raft group.
    #[non_exhaustive]
    pub struct RaftMetrics("raft_", "Raft"; beside RaftConditionMetrics, counts::CountRules) {
        "Node and cluster":
        /// Role of each node: 0 none, 1 leader, 2 candidate, 3 follower, 4 learner.
        pub node_state: FamilyOf<Gauge, [String; 1]> = "node_state", keys(["node"])
            => asks("What is each node's role, and when did it change?"), titled("Role"), combined(Omit), headline(), states(NODE_STATES),
               // Leave out the series that many groups share. They list the groups' nodes, but not
               // their roles.
               plots("raft_node_state{remainder=\"\"}", "");
        /// The current term.
        pub current_term: Gauge = "current_term"
            => asks("Did a node start an election?"), titled("Term"), combined(Max), headline();
        /// Groups that the node leads.
        pub leader_partitions: FamilyOf<Gauge, [String; 1]> = "leader_partitions", keys(["node"])
            => asks("How many groups does each node lead?"), titled("Groups led"), combined(Sum);
        /// Groups that the node follows.
        pub follower_partitions: FamilyOf<Gauge, [String; 1]> = "follower_partitions", keys(["node"])
            => asks("How many groups does each node follow?"), titled("Groups followed"), combined(Sum);
        /// Voters that are in sync with the leader, including the leader: they respond to it, and
        /// are missing at most 1,000 entries. 0 on a node that is not the leader.
        pub isr_size: Gauge = "isr_size"
            => asks("How many replicas are in sync?"), titled("In-sync replicas"), low_is_worse(), itemized();
        /// Index of the last entry known to be committed. It drops when a node restarts, until the
        /// node learns the index again.
        pub commit_index: Gauge = "commit_index"
            => asks("What is each node's commit index?"), titled("Commit index"), combined(Sum),
               // The commit index stands in for the whole bundle: if its last sample is stale, the
               // other rules are evaluating stale data too.
               alert(Alert::when_beyond("RaftDataStale", "time() - timestamp(raft_commit_index)", Bound::Above(STALE_AGE.as_secs_f64()))
                   .component("metrics")
                   .summary("Raft metrics are stale")
                   .description("The last sample is {{ $value | humanizeDuration }} old; other alerts cannot be trusted.")
                   .action("Check that the process is running and its engine is taking snapshots.")
                   .plotted_apart("Age of the newest sample", "Are new samples arriving?", PanelUnit::Seconds)),
               // Fires once the last sample is older than PromQL's lookback window.
               alert(Alert::when("RaftDataAbsent", "absent(raft_commit_index)")
                   .hold(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("metrics")
                   .summary("Raft metrics are missing")
                   .description("This node's commit index has no current or recent sample, so no other alert can fire.")
                   .action("Check that the process is running and reachable."));
        /// Entries committed, each counted once even if the node restarts. Excludes entries that
        /// were in the log when the process started. Use this for rates, because the commit index
        /// can decrease.
        pub entries_committed: Counter = "entries_committed_total"
            => asks("How fast are entries committed?"), titled("Entries committed per second"), headline();
        /// Index of the last entry that the state machine has applied.
        pub last_applied: Gauge = "last_applied"
            => asks("Does the state machine keep up with commits?"), titled("Committed, not applied"), combined(Sum),
               plots("raft_commit_index - raft_last_applied", "");
        /// Index of the last entry in the log.
        pub last_log_index: Gauge = "last_log_index"
            => asks("How many entries are waiting to be committed?"), titled("Logged, not committed"), combined(Sum),
               plots("raft_last_log_index - raft_commit_index", ""),
               // Exclude a follower that has a leader, because it may only be waiting for a
               // snapshot. Its leader reports a real stall.
               alert(Alert::when(
                       "RaftCommitsStalled",
                       unless_served("raft_last_log_index - raft_commit_index > 0 and changes(raft_commit_index[15s]) == 0 \
                                      unless raft_member == 0 unless raft_serving != 0 \
                                      unless (raft_member and raft_isr_size == 0 and raft_current_leader >= 0)"),
                   )
                   .hold(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("Raft commits have stalled")
                   .description("{{ $value | humanize }} entries are waiting in the log, and the \
                                 commit index is not advancing.")
                   .action("Check that a quorum of nodes is running, and that they can reach each other."));
        /// ID of the leader known to this node; -1 if there is none.
        pub current_leader: Gauge = "current_leader"
            => asks("Which node does each node consider the leader?"), titled("Known leader"), low_is_worse(),
               alert(Alert::when("RaftNoLeader", unless_served("raft_current_leader < 0 and raft_running == 1 unless raft_member == 0 \
                                                                unless raft_serving != 0"))
                   .hold(Duration::from_secs(5))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The node has no Raft leader")
                   .description("This node has had no leader for 5 s. If the other nodes have one, \
                                 this node is isolated; otherwise nothing can be committed.")
                   .action("Check that this node can reach its peers, and that a quorum of them is running."));
        /// Whether the node is running: 1 or 0.
        pub running: Gauge = "running"
            => asks("Is the node running?"), titled("Running"), combined(Min), states(&[(0.0, "stopped"), (1.0, "running")]);
        /// Index of the last entry that a quorum has acknowledged to this leader.
        pub last_quorum_acked_index: Gauge = "last_quorum_acked_index"
            => asks("How far is the quorum behind the leader's log?"), titled("Logged, not acknowledged by a quorum"), combined(Sum),
               // Only a leader has in-sync replicas or an acknowledged index. The remainder of `Worst`
               // is excluded, because it also sums the logs of the groups that the node follows.
               plots("raft_last_log_index{remainder=\"\"} - raft_last_quorum_acked_index \
                      and (raft_isr_size > 0 or raft_last_quorum_acked_index > 0)", "");
        /// Index of the last entry in the newest snapshot.
        pub snapshot_index: Gauge = "snapshot_index"
            => asks("How much would have to be replayed after a restart?"), titled("Entries since the snapshot"), combined(Sum),
               plots("raft_last_log_index - raft_snapshot_index", "");
        /// Index of the last entry purged from the log.
        pub purged_index: Gauge = "purged_index"
            => asks("Up to which index has the log been purged?"), titled("Purged up to"), combined(Sum);

        "Replication":
        /// Entries that a follower is missing, as seen by its leader.
        pub follower_lag_entries: FamilyOf<Gauge, [String; 1]> = "follower_lag_entries", keys(["follower"])
            => asks("Which follower lags, and by how much?"), titled("Follower lag, entries"), combined(Max),
               alert(Alert::when_beyond("RaftFollowerLagEntries", "raft_follower_lag_entries", Bound::Above(10_000.0))
                   .hold(Duration::from_secs(10))
                   .component("consensus")
                   .summary("Raft follower {{ $labels.follower }} is lagging")
                   .description("Follower {{ $labels.follower }} has been {{ $value | humanize }} entries behind for 10 s.")
                   .action("Check the follower's disk and load, and the network path to it."));
        /// Age of the oldest entry that a follower is missing, as seen by its leader; 0 if it is up
        /// to date.
        pub follower_lag_seconds: FamilyOf<Gauge, [String; 1]> =
            "follower_lag_seconds", unit(Unit::Seconds), keys(["follower"])
            => asks("How old is the oldest entry that a follower is missing?"), titled("Follower lag"), headline(),
               alert(Alert::when_beyond("RaftFollowerLag", "raft_follower_lag_seconds", Bound::Above(Latencies::DEFAULT.lag))
                   .hold(Duration::from_secs(10))
                   .component("consensus")
                   .summary("Raft follower {{ $labels.follower }} is lagging")
                   .description("Follower {{ $labels.follower }} has lagged for 10 s, by {{ $value | humanizeDuration }}.")
                   .action("Check the follower's disk and load, and the network path to it."));
        /// Time of a follower's last response to its leader, in seconds since the Unix epoch.
        /// Before the first response, it is the time at which the leader began to wait for one. It
        /// advances with the clock while the leader sends no requests, as in an idle group. 0 on a
        /// node that is not the leader.
        pub follower_last_heartbeat: FamilyOf<Gauge, [String; 1]> =
            "follower_last_heartbeat_timestamp_seconds", unit(Unit::Seconds), keys(["follower"])
            => asks("How long has a follower been silent?"), titled("Time since the last response"),
               plots(FOLLOWER_SILENCE, ""),
               // The `offset` clause excludes a leader that was elected in the last 8 s.
               alert(Alert::when_beyond(
                       "RaftFollowerSilent",
                       format!("{FOLLOWER_SILENCE} and raft_follower_last_heartbeat_timestamp_seconds offset 8s > 0"),
                       Bound::Above(8.0),
                   )
                   .component("consensus")
                   .summary("Raft follower {{ $labels.follower }} is silent")
                   .description("The follower last responded to its leader {{ $value | humanizeDuration }} ago.")
                   .action("Check whether the follower is down, stuck or installing a snapshot, and the network path to it.")),
               // In an idle group, no other alert shows that a leader has lost its quorum. This
               // alert is timed to fire before `RaftFollowerSilent` does, and to resolve after
               // `RaftRpcErrors` does. Otherwise, those two alerts would fire without this one, and
               // wrongly point to the followers. In the remainder of `Worst`, each follower's
               // silence may come from a different group.
               alert(Alert::when(
                       "RaftLeaderIsolated",
                       unless_served(&format!(
                           "min without (follower) {FOLLOWER_SILENCE} > 5 unless raft_cluster_size == 1 \
                            unless ignoring (follower) raft_follower_silence_seconds{{remainder!=\"\"}}"
                       )),
                   )
                   .hold(Duration::from_secs(2))
                   .keep_firing(Duration::from_secs(5))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("The Raft leader cannot reach any follower")
                   .description("No follower has responded to this leader for {{ $value | humanizeDuration }}. \
                                 Either this node is isolated, or all of its followers are down.")
                   .action("Check this node's network connection, then check that its followers are running."));
        /// Index of the last entry that the leader knows a follower to have.
        pub follower_matched_index: FamilyOf<Gauge, [String; 1]> = "follower_matched_index", keys(["follower"])
            => asks("How far has each follower replicated the log?"), titled("Follower match index"), combined(Sum);
        /// Entries replicated to a follower while this node was the leader. Use this for rates,
        /// because a new leader does not initially know its followers' match indexes.
        pub follower_entries_replicated: FamilyOf<Counter, [String; 1]> =
            "follower_entries_replicated_total", keys(["follower"])
            => asks("How fast does each follower receive entries?"), titled("Entries replicated per second");
        /// Entries that the slowest follower is missing.
        pub max_follower_lag_entries: Gauge = "max_follower_lag_entries"
            => asks("How far is the slowest follower behind?"), titled("Largest lag, entries"), combined(Max);

        "Elections":
        /// Elections in which this node was a candidate.
        pub elections: EnumFamily<Counter, ElectionResult> = "elections_total"
            => asks("How often does this node start an election, and does it win?"), titled("Elections"),
               plots("round(increase(raft_elections_total[$window]))", ""), shown_in(PanelUnit::Number);
        /// Time from becoming a candidate to the end of the election.
        pub election_duration: Histogram = "election_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long do elections take?"), titled("Election duration");
        /// Votes that this node received in its last election, its own included.
        pub votes_received: Gauge = "votes_received"
            => asks("How many votes did this node get in its last election?"), titled("Votes received"), combined(Omit);
        /// Leader changes that this node observed. Finding the same leader in the same term after a
        /// restart is not a change.
        pub leader_changes: Counter = "leader_changes_total"
            => asks("Is leadership stable?"), titled("Leader changes in 5 minutes"), headline(),
               plots("round(raft:leader_changes:increase5m)", ""), shown_in(PanelUnit::Number),
               // The remainder series of `Worst` is excluded, because it sums the changes of many
               // groups.
               alert(Alert::when_beyond("RaftLeaderFlapping", "round(raft:leader_changes:increase5m{remainder=\"\"})", Bound::Above(LEADER_CHANGES))
                   .component("consensus")
                   .summary("The Raft leader changes often")
                   .description("{{ $value | printf \"%.0f\" }} leader changes in the last 5 minutes.")
                   .action("Check for lost heartbeats, slow disks, and election timeouts that are too short."));

        "Commits":
        /// Time from proposal to commit, measured at the leader.
        pub commit_latency: Histogram = "commit_latency_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does a write wait until it is committed?"), titled("Commit latency"), ranks(), headline(),
               // The 15 s window is shorter than the 30 s hold, so a single delay, such as an
               // election, leaves the window before the alert can fire. The one-minute quantile is
               // a fallback for samples that are too far apart for the short window.
               alert(Alert::when_beyond(
                       "RaftCommitLatencyHigh",
                       crate::quantile_query("0.99", "raft_commit_latency_seconds", "15s") + " or raft:commit_latency_seconds:p99",
                       Bound::Above(Latencies::DEFAULT.request),
                   )
                   .hold(Duration::from_secs(30))
                   .component("consensus")
                   .summary("Raft commits are slow")
                   .description(slow_writes_description!("The 99th percentile of commit latency has been high for 30 s"))
                   .action("Check whether log appends, RPCs to peers or the state machine are slow. The command tacho slowest shows the stages of slow writes."));
        /// Entries committed together.
        pub commit_batch: Histogram = "commit_batch_entries", buckets(Buckets::Fixed(Buckets::COUNT))
            => asks("How well are commits batched?"), titled("Entries per commit");
        /// Proposals, by the result that the client received.
        pub proposals: EnumFamily<Counter, Outcome> = "proposals_total"
            => asks("Do writes succeed, and how many are there?"), titled("Writes per second"), headline();
        /// Time to apply a batch of entries to the state machine.
        pub apply_duration: Histogram = "apply_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("Is the state machine slow?"), titled("Apply duration");

        "Snapshots":
        /// Snapshots taken, by trigger.
        pub snapshots_created: EnumFamily<Counter, SnapshotTrigger> = "snapshots_created_total"
            => asks("How often are snapshots taken, and why?"), titled("Snapshots taken"),
               plots("round(increase(raft_snapshots_created_total[$window]))", ""), shown_in(PanelUnit::Number);
        /// Time to take a snapshot.
        pub snapshot_create_duration: Histogram =
            "snapshot_create_duration_seconds", unit(Unit::Nanoseconds), buckets(Buckets::Compact)
            => asks("How long does creating a snapshot take?"), titled("Snapshot duration");
        /// Size of the snapshots taken.
        pub snapshot_size: Histogram = "snapshot_size_bytes", unit(Unit::Bytes),
            buckets(Buckets::Compact)
            => asks("How large are snapshots?"), titled("Snapshot size");
        /// Time to install a snapshot from the leader.
        pub snapshot_apply_duration: Histogram =
            "snapshot_apply_duration_seconds", unit(Unit::Nanoseconds), buckets(Buckets::Compact)
            => asks("How long does it take to install a snapshot?"), titled("Snapshot install time");
        /// Snapshots sent and received, by result.
        pub snapshot_transfers: EnumFamily<Counter, (Direction, Outcome)> =
            "snapshot_transfers_total"
            => asks("Do followers need snapshots to catch up, and do they get them?"), titled("Snapshots sent and received"),
               plots("round(increase(raft_snapshot_transfers_total[$window]))", ""), shown_in(PanelUnit::Number);

        "RPC":
        /// RPCs to peers, by result.
        pub rpc_requests: FamilyOf<Counter, [String; 3]> = "rpc_requests_total", keys(["rpc", "peer", "result"])
            => asks("How many RPCs do nodes send, and do they fail?"), titled("RPC error ratio"),
               shown_in(PanelUnit::Ratio),
               // The one-minute ratio stays high after a peer has recovered or was removed, so the
               // alert has two more conditions:
               //
               // 1. The peer's error series must still exist.
               // 2. The error ratio of the last 4 s must exceed half the threshold, so that an
               //    occasional lost message after an outage does not fire the alert again. This
               //    condition is skipped if those 4 s have too few samples to compute a ratio.
               alert(Alert::when(
                       "RaftRpcErrors",
                       format!(
                           "raft:rpc_errors:ratio1m > {ERROR_SHARE} and ignoring (rpc, result) raft_rpc_requests_total{{result=\"error\"}} unless \
                            sum without (rpc, result) (increase(raft_rpc_requests_total{{result=\"error\"}}[4s])) \
                            <= {} * sum without (rpc, result) (increase(raft_rpc_requests_total[4s]))",
                           ERROR_SHARE / 2.0,
                       ),
                   )
                   .hold(Duration::from_secs(15))
                   .component("network")
                   .summary("RPCs to Raft peer {{ $labels.peer }} are failing")
                   .description("{{ $value | humanizePercentage }} of RPCs to {{ $labels.peer }} failed in the last minute.")
                   .action("Check that the peer is running and reachable.")),
               plots("raft:rpc_errors:ratio1m", "");
        /// Duration of RPCs to peers, from request to response.
        pub rpc_duration: EnumFamily<Histogram, Rpc> = "rpc_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How fast do peers respond?"), titled("RPC latency"), headline();
        /// Failed RPCs to peers, by reason.
        pub rpc_errors: FamilyOf<Counter, [String; 3]> = "rpc_errors_total", keys(["rpc", "peer", "error"])
            => asks("Why do RPCs fail?"), titled("Failed RPCs by reason");
        /// Append-entries requests sent, heartbeats included.
        pub append_entries_sent: FamilyOf<Counter, [String; 1]> = "append_entries_sent_total", keys(["peer"])
            => asks("How often are entries sent to each peer?"), titled("Append-entries requests sent");
        /// Bytes of entries sent.
        pub append_entries_sent_bytes: FamilyOf<Counter, [String; 1]> =
            "append_entries_sent_bytes_total", unit(Unit::Bytes), keys(["peer"])
            => asks("How much data is sent to each peer?"), titled("Bytes of entries sent");
        /// Append-entries requests received, heartbeats included.
        pub append_entries_received: FamilyOf<Counter, [String; 1]> =
            "append_entries_received_total", keys(["peer"])
            => asks("Which peers send entries to this node?"), titled("Append-entries requests received");
        /// Append-entries requests that this node rejected, by reason.
        pub append_entries_rejected: EnumFamily<Counter, Rejection> =
            "append_entries_rejected_total"
            => asks("Does this node reject entries, and why?"), titled("Append-entries requests rejected");

        "Log":
        /// Entries in the log.
        pub log_entries: Gauge = "log_entries" => asks("How long is the log?"), titled("Entries in the log"), combined(Sum);
        /// Bytes in the log.
        pub log_bytes: Gauge = "log_bytes", unit(Unit::Bytes)
            => asks("How large is the log?"), titled("Bytes in the log");
        /// Times that the log was purged after a snapshot.
        pub log_compactions: Counter = "log_compactions_total"
            => asks("Is the log purged?"), titled("Log purges"),
               plots("round(increase(raft_log_compactions_total[$window]))", ""), shown_in(PanelUnit::Number);
        /// Time to append a batch of entries to the log durably.
        pub log_append_duration: Histogram = "log_append_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("Is the disk slow?"), titled("Log append");

        "Quorum":
        /// Voting members of the group.
        pub cluster_size: Gauge = "cluster_size"
            => asks("How many members vote?"), titled("Voting members"), low_is_worse();
        /// Membership changes. A promotion to voter counts as `add_node`, and a demotion to learner as
        /// `remove_node`.
        pub config_changes: EnumFamily<Counter, ConfigChange> = "config_changes_total"
            => asks("Did the membership change?"), titled("Membership changes"),
               plots("round(increase(raft_config_changes_total[$window]))", ""), shown_in(PanelUnit::Number);
    }
    derived {
        "Commits":
        /// 99th percentile of commit latency over a minute, in seconds.
        "raft:commit_latency_seconds:p99" =
            crate::quantile_query("0.99", "raft_commit_latency_seconds", "1m"), unit(Unit::Seconds)
            => asks("How slow are the slowest commits of each node?"), titled("Commit latency p99");
        "Elections":
        /// Leader changes in the last 5 minutes.
        "raft:leader_changes:increase5m" =
            crate::charts::count_or_estimate("raft_leader_changes_total", "5m")
            => asks("How often has the leader changed recently?"), titled("Leader changes in 5 minutes"),
               plots("round(raft:leader_changes:increase5m)", "");
        "RPC":
        /// Fraction of the RPCs to a peer that failed in the last minute.
        "raft:rpc_errors:ratio1m" =
            "sum without (rpc, result) (rate(raft_rpc_requests_total{result=\"error\"}[1m])) \
             / sum without (rpc, result) (rate(raft_rpc_requests_total[1m]))", unit(Unit::Ratio), keys(["peer"])
            => asks("Which peer is unreachable?"), titled("RPC error ratio");
    }
}
