//! Consensus metrics: blocks, views, votes and safety violations.

use super::labels::{ByzantineBehavior, SafetyViolation, ViewChange, VotePhase};
use super::{ParticipationMetrics, limit_by, silence};
use crate::charts::events_in_5m;
use crate::quantile_query;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit, Severity};
use tachometer_engine::{
    Buckets, Combine, Counter, EnumFamily, FamilyOf, Gauge, Histogram, Timing, Unit, bundle,
};
use tachometer_support::late::STALE_AGE;

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts. `plots`
// takes a PromQL query and a legend, which may be empty.
bundle! {
    /// Consensus metrics of a HotStuff-2 replica: blocks, views, votes and violations.
    #[non_exhaustive]
    pub struct ConsensusMetrics("hotstuff_", "HotStuff-2 consensus"; beside ParticipationMetrics) {
        "Blocks":
        /// Blocks that this replica proposed as leader.
        pub blocks_proposed: Counter = "blocks_proposed_total"
            => asks("Does this replica propose blocks when it is the leader?"), titled("Blocks proposed");
        /// Blocks that this replica committed.
        pub blocks_committed: Counter = "blocks_committed_total"
            => asks("How much time passes between blocks?"), titled("Time between blocks"), headline(),
               shown_in(PanelUnit::Seconds),
               // The `offset` clause suppresses the alert until the series is a minute old, because
               // the rate over a partial window is too low.
               alert(Alert::when_beyond(
                       "HotStuffBlockTimeHigh",
                       "1 / rate(hotstuff_blocks_committed_total[1m]) and hotstuff_blocks_committed_total offset 1m",
                       Bound::Above(2.0),
                   )
                   .hold(Duration::from_secs(10))
                   .component("consensus")
                   .summary("Blocks are committed too slowly")
                   .description("{{ if gt $value 1000000.0 }}No block has been committed for a minute or more.\
                                 {{ else }}The mean time between blocks is {{ $value | humanizeDuration }}.{{ end }}")
                   .action("Check for view changes, slow peers and slow disks. If this block time is normal, raise alerts.max_block_time.")),
               alert(Alert::when("HotStuffCommitsStalled", silence::stalled_commits())
                   .hold(Duration::from_secs(1))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("No blocks are committed")
                   .description("This node has committed nothing for many times its usual block time.")
                   .action("Check that this node reaches its peers, and that over two thirds of the voting power is running.")),
               plots("1 / (rate(hotstuff_blocks_committed_total[$window]) > 0)", "");
        /// Time from entering a view to sending the proposal.
        pub block_proposal_duration: Histogram = "block_proposal_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does the leader take to propose a block?"), titled("Proposal duration");
        /// Time from a block's insertion to its commit.
        pub block_commit_duration: Timing = "block_commit_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does a block wait until it is committed?"), titled("Block commit latency"), headline();
        /// Transactions in each committed block.
        pub block_transactions: Histogram = "block_transactions", buckets(Buckets::Compact)
            => asks("How full are blocks?"), titled("Transactions per block");
        /// Height of the last committed block.
        pub committed_height: Gauge = "committed_height"
            => asks("Is the chain growing on this replica?"), titled("Committed height"), combined(Combine::Max),
               // The height stands in for all HotStuff metrics: if its last sample is stale, the
               // other rules are evaluating stale data too.
               alert(Alert::when_beyond("HotStuffDataStale", "time() - timestamp(hotstuff_committed_height)", Bound::Above(STALE_AGE.as_secs_f64()))
                   .severity(Severity::Critical)
                   .component("metrics")
                   .summary("HotStuff metrics are stale")
                   .description("The last sample is {{ $value | humanizeDuration }} old; other alerts cannot be trusted.")
                   .action("Check that the process is running and its engine is taking snapshots.")
                   .plotted_apart("Age of the newest sample", "Are new samples arriving?", PanelUnit::Seconds)),
               // Fires once the last sample is older than PromQL's lookback window.
               alert(Alert::when("HotStuffDataAbsent", "absent(hotstuff_committed_height)")
                   .hold(Duration::from_secs(10))
                   .severity(Severity::Critical)
                   .component("metrics")
                   .summary("HotStuff metrics are missing")
                   .description("The committed height has no current or recent sample, so no other alert can fire.")
                   .action("Check that the process is running and reachable."));
        /// Distinct quorum certificates that this replica collected or received.
        pub quorum_certificates: Counter = "quorum_certificates_total"
            => asks("How often do replicas reach a quorum, with or without a block?"), titled("Quorum certificates");

        "Views":
        /// The current view of this replica.
        pub current_view: Gauge = "current_view"
            => asks("Which view is each replica in, and is it advancing?"), titled("View"), combined(Combine::Max), headline();
        /// Views that ended without a certified block, by reason.
        pub view_changes: EnumFamily<Counter, ViewChange> = "view_changes_total"
            => asks("Do views fail, and why?"), titled("View changes"), headline(), shown_in(PanelUnit::PerSecond),
               alert(Alert::when_beyond(
                       "HotStuffViewChangesFrequent",
                       "sum without (reason) (rate(hotstuff_view_changes_total{reason!=\"sync\"}[5m]))",
                       Bound::Above(0.1),
                   )
                   .component("consensus")
                   .summary("Frequent view changes")
                   .description("{{ $value | printf \"%.3g\" }} views per second failed over the last 5 minutes.")
                   .action("Check for unresponsive leaders and for timeouts that are too short.")
                   .plotted_apart("Failed views, 5-minute average", "Do views fail too often?", PanelUnit::PerSecond)),
               plots("rate(hotstuff_view_changes_total[$window])", "{{reason}}");
        /// Time from the first of consecutive view failures to the next proposal.
        pub view_change_duration: Histogram = "view_change_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does consensus stall when a view fails?"), titled("View change duration");
        /// Views that timed out.
        pub liveness_timeouts: Counter = "liveness_timeouts_total"
            => asks("Does consensus stop making progress?"), titled("Timeouts in 5 minutes"),
               shown_in(PanelUnit::Number),
               alert(Alert::when_beyond(
                       "HotStuffLivenessTimeouts",
                       // Drop `replica`, because the replica that timed out is not necessarily at
                       // fault.
                       format!("max without (replica) ({})", silence::timeouts()),
                       Bound::Above(10.0),
                   )
                   .component("consensus")
                   .summary("Repeated liveness timeouts")
                   .description("{{ $value }} timeouts in the last 5 minutes.")
                   .action("Check that enough validators are running and can reach each other.")),
               plots("increase(hotstuff_liveness_timeouts_total[5m])", "");

        "Votes":
        /// Votes that this replica sent, by phase.
        pub votes_sent: EnumFamily<Counter, VotePhase> = "votes_sent_total"
            => asks("Does this replica vote?"), titled("Votes sent"),
               alert(Alert::when("HotStuffOwnVotesMissing", silence::missing_own_votes())
                   .hold(Duration::from_secs(3))
                   .severity(Severity::Critical)
                   .component("consensus")
                   .summary("This validator has stopped voting")
                   .description("This node commits blocks, but no longer votes for them.")
                   .action("Check this node's log and its signing key, and that it is still a validator."));
        /// Votes that this replica received, by phase and validator.
        pub votes_received: FamilyOf<Counter, [String; 2]> = "votes_received_total", keys(["phase", "validator"]), limit(limit_by::<VotePhase>())
            => asks("Whose votes are missing?"), titled("Votes received"),
               alert(Alert::when("HotStuffVotesMissing", silence::missing_votes())
                   .hold(Duration::from_secs(3))
                   .component("consensus")
                   .summary("Validator {{ $labels.validator }} has stopped voting")
                   .description("No vote of this validator has arrived while others voted repeatedly.")
                   .action("Tell the validator's operator.")),
               plots("sum without (phase) (rate(hotstuff_votes_received_total[$window]))", "{{validator}}");
        /// Time to verify and count a vote.
        pub vote_processing_duration: Histogram = "vote_processing_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("Are votes verified fast enough?"), titled("Vote processing time");

        "Violations":
        /// Safety violations that this replica has proof of, by kind. Any value above zero is a
        /// critical failure.
        pub safety_violations: EnumFamily<Counter, SafetyViolation> = "safety_violations_total"
            => asks("Were conflicting blocks committed?"), titled("Safety violations in 5 minutes"),
               headline(), shown_in(PanelUnit::Number),
               alert(Alert::when_beyond(
                       "HotStuffSafetyViolation",
                       format!("round({})", events_in_5m("hotstuff_safety_violations_total")),
                       Bound::Above(0.0),
                   )
                   .keep_firing(Duration::from_secs(900))
                   .severity(Severity::Page)
                   .component("consensus")
                   .summary("Safety was violated: {{ $labels.kind }}")
                   .description("{{ $value }} safety violations in the last 5 minutes.")
                   .action("Stop the node and preserve its log: it may have committed blocks without agreement.")),
               plots("increase(hotstuff_safety_violations_total[5m])", "{{kind}}");
        /// Protocol violations that a validator's own messages prove, by kind.
        pub byzantine_behaviors: FamilyOf<Counter, [String; 2]> = "byzantine_behaviors_total", keys(["kind", "validator"]), limit(limit_by::<ByzantineBehavior>())
            => asks("Which validators are misbehaving?"), titled("Byzantine behaviours in 5 minutes"), shown_in(PanelUnit::Number),
               alert(Alert::when_beyond(
                       "HotStuffByzantineBehavior",
                       format!("round(sum without (kind) ({}))", events_in_5m("hotstuff_byzantine_behaviors_total")),
                       Bound::Above(0.0),
                   )
                   .keep_firing(Duration::from_secs(300))
                   .component("consensus")
                   .summary("Validator {{ $labels.validator }} is misbehaving")
                   .description("Violations of the protocol within 5 minutes: {{ $value }}.")
                   .action("Inspect the validator's votes and proposals; it may have to be removed.")),
               plots("increase(hotstuff_byzantine_behaviors_total[5m])", "{{validator}} {{kind}}");
    }
    derived {
        "Blocks":
        /// 99th percentile of block commit latency over the last minute, in seconds.
        "hotstuff:block_commit_duration_seconds:p99" =
            quantile_query("0.99", "hotstuff_block_commit_duration_seconds", "1m"), unit(Unit::Seconds)
            => asks("How slow are the slowest blocks of each replica?"), titled("Block commit latency p99");
    }
}
