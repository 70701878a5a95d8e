//! The counts of a node whose Raft groups share their series.

use super::counts::{RecordsCounts as _, down_with_nodes, unserved_beyond_examples};
use std::time::Duration;
use tachometer_engine::Combine::{Max, Min, Sum};
use tachometer_engine::declare::{Alert, Severity};
use tachometer_engine::{FamilyOf, Gauge, bundle};

bundle! {
    /// How many of a node's Raft groups are in each condition. `consensus::Groups` records these.
    #[non_exhaustive]
    pub struct RaftGroupsMetrics("raft_", "Raft group counts"; beside super::RaftMetrics, super::RaftConditionMetrics) {
        "Groups":
        /// This node's replicas in each `condition`. A replica can be in several.
        pub groups: FamilyOf<Gauge, [String; 1]> = "groups", keys(["condition"])
            => asks("How many groups are in trouble, and in which?"), titled("Groups by condition"), combined(Sum), records_counts();
        /// Groups in which this node is a running or failed `member`, except those that are idle without a leader.
        pub expected: FamilyOf<Gauge, [String; 1]> = "groups_expected", keys(["member"])
            => asks("How many groups of each node need a leader?"), titled("Groups that need a leader"), combined(Sum),
               alert(Alert::when("RaftGroupsUnserved", unserved_beyond_examples())
                   .hold(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("Raft groups are not served")
                   .description("No leader is known to serve {{ $value }} of this node's groups, and too many of its \
                                 replicas are in trouble for each to have an alert.")
                   .action("List the troubled groups in this node's dashboard, and check the nodes that they share."));
        /// Groups that this node serves as their leader or leads while they are idle, for each `member` that they have or recently had, itself included.
        pub served: FamilyOf<Gauge, [String; 1]> = "groups_served", keys(["member"])
            => asks("How many groups of each node have a serving leader?"), titled("Groups served"), combined(Sum);
        /// Groups that this node leads, and in which a `follower` does not respond.
        pub awaiting: FamilyOf<Gauge, [String; 1]> = "groups_awaiting", keys(["follower"])
            => asks("In how many groups is a follower silent?"), titled("Groups with a silent follower"), combined(Sum);
        /// The sum of 1/voters over the expected groups in which this node votes. Over all nodes, each group adds up to 1.
        pub shares: Gauge = "groups_shares"
            => asks("How many groups does the cluster have?"), titled("Shares of groups"), combined(Sum),
               alert(Alert::when("RaftGroupsDown", down_with_nodes())
                   .hold(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("Raft groups may be down with their nodes")
                   .description("So many nodes with common groups are gone ({{ $value }}) that a group may have no voter \
                                 left. This alert ends after a day, even if they are still gone.")
                   .action("Check that the nodes are running, and that they can be scraped. If they will not return, \
                            restore any group that only they had, and silence this alert."));
        /// The fewest voters that any of those groups has, or any in which this node is a stopped voter; NaN if there is none.
        pub fewest_voters: Gauge = "groups_fewest_voters"
            => asks("How many dead nodes can take all replicas of a group?"), titled("Voters of the smallest group"), combined(Min);
        /// 1 for each group that is `promoted` to series of its own on this node.
        pub promoted: FamilyOf<Gauge, [String; 1]> = "groups_promoted", keys(["promoted"])
            => asks("Which groups have series of their own?"), titled("Promoted groups"), combined(Max);
    }
}
