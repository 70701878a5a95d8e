//! Performance metrics: throughput, transaction latency and efficiency.

use super::consensus::ConsensusMetrics;
use super::network::NetworkMetrics;
use super::storage::StorageMetrics;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit};
use tachometer_engine::{Buckets, Counter, Histogram, Unit, bundle};

// `beside` lists the other bundles whose metrics the expressions below use. If the bundles are
// given another prefix, the names of those metrics in the expressions get that prefix too.
bundle! {
    /// Latency and throughput of a HotStuff-2 replica. For the CPU, memory, disk and network usage
    /// of its process, see the `process_*` series that `facade::process` records.
    #[non_exhaustive]
    pub struct PerformanceMetrics(
        "hotstuff_", "HotStuff-2 performance"; beside ConsensusMetrics, NetworkMetrics, StorageMetrics
    ) {
        "Latency":
        /// Time from a transaction's arrival at this replica to its block's commit.
        pub transaction_confirmation_duration: Histogram =
            "transaction_confirmation_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does a client wait for its transaction?"), titled("Transaction confirmation"), headline();
        /// Time from a block's proposal until it is final.
        pub block_finalization_duration: Histogram = "block_finalization_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does it take to finalize a block?"), titled("Block finalization");
        /// Time from a client's submission to the response.
        pub end_to_end_duration: Histogram = "end_to_end_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("What is the end-to-end latency for clients?"), titled("End-to-end latency");

        "Throughput":
        /// Transactions in committed blocks.
        pub transactions_committed: Counter = "transactions_committed_total"
            => asks("How many transactions were committed?"), titled("Transactions committed");
    }
    derived {
        "Throughput":
        /// Transactions committed per second over the last minute.
        "transaction_throughput" = "rate(hotstuff_transactions_committed_total[1m])"
            => asks("How many transactions are committed per second?"), titled("Transaction throughput"), headline(),
               shown_in(PanelUnit::PerSecond);
        /// Blocks committed per second over the last minute.
        "block_throughput" = "rate(hotstuff_blocks_committed_total[1m])"
            => asks("How many blocks are committed per second?"), titled("Block throughput"), shown_in(PanelUnit::PerSecond);
        /// Quorum certificates per second over the last minute, whether or not they led to a
        /// commit.
        "consensus_throughput" = "rate(hotstuff_quorum_certificates_total[1m])"
            => asks("How fast do replicas agree?"), titled("Consensus throughput"), shown_in(PanelUnit::PerSecond);
        "Efficiency":
        /// Fraction of the views in the last minute that ended with a committed block, rather than
        /// with a timeout or a Byzantine leader.
        "consensus_efficiency" =
            "rate(hotstuff_blocks_committed_total[1m]) / ((rate(hotstuff_blocks_committed_total[1m]) \
             + sum without (reason) (rate(hotstuff_view_changes_total{reason=~\"timeout|byzantine\"}[1m]))) > 0)",
            unit(Unit::Ratio)
            => asks("How many views are wasted?"), titled("Consensus efficiency"),
               alert(Alert::when_beyond("HotStuffViewsWasted", "hotstuff_consensus_efficiency", Bound::Below(0.5))
                   .hold(Duration::from_secs(60))
                   .component("consensus")
                   .summary("Most views end without a block")
                   .description("Only {{ $value | humanizePercentage }} of the views in the last minute ended with a block.")
                   .action("Check the reasons for view changes, and which leaders are unresponsive."));
        /// Fraction of the messages and connection attempts in the last minute that succeeded.
        "network_efficiency" =
            "1 - (rate(hotstuff_messages_lost_total[1m]) \
             + sum without (error) (rate(hotstuff_connection_failures_total[1m]))) \
             / ((sum without (kind, peer) (rate(hotstuff_messages_sent_total[1m])) \
             + sum without (kind) (rate(hotstuff_peer_connections_total[1m])) \
             + sum without (error) (rate(hotstuff_connection_failures_total[1m]))) > 0)",
            unit(Unit::Ratio)
            => asks("What fraction of network operations succeeds?"), titled("Network efficiency");
        /// Fraction of the cache requests in the last minute that were hits.
        "storage_efficiency" =
            "sum without (result) (rate(hotstuff_cache_requests_total{result=\"hit\"}[1m])) \
             / (sum without (result) (rate(hotstuff_cache_requests_total[1m])) > 0)",
            unit(Unit::Ratio)
            => asks("What fraction of reads does the cache serve?"), titled("Storage efficiency");
    }
}
