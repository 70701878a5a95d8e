//! Metrics for a node of a mixnet, a network that relays and reorders packets to hide their
//! senders. The metric names are those that the fog-compute project has for its mixnet Betanet,
//! except that the two counters gain `_total`, and `betanet_latency`, in milliseconds, is
//! `betanet_latency_seconds`.
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::mixnet::MixnetMetrics;
//! let mixnet = MixnetMetrics::register(&Registry::new())?;
//! mixnet.packets_processed.add(64);
//! mixnet.latency.record(18_000_000);
//! # Ok::<(), tachometer::Error>(())
//! ```

use crate::meaning::{Meaning, Role};
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit};
use tachometer_engine::{Buckets, Counter, Gauge, Histogram, Unit, bundle};

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts.
bundle! {
    /// Packet metrics of a mixnet node.
    #[non_exhaustive]
    pub struct MixnetMetrics("betanet_", "Mixnet") {
        /// Packets that were mixed and forwarded.
        pub packets_processed: Counter = "packets_processed_total"
            => asks("How much traffic is mixed?"), titled("Packets forwarded"), headline();
        /// Packets that were dropped.
        pub packets_dropped: Counter = "packets_dropped_total"
            => asks("How many packets are dropped?"), titled("Packets dropped"), headline(),
               alert(Alert::when_beyond(
                       "MixnetPacketsDropped",
                       "rate(betanet_packets_dropped_total[1m]) \
                        / ((rate(betanet_packets_dropped_total[1m]) + rate(betanet_packets_processed_total[1m])) > 0)",
                       Bound::Above(0.05),
                   )
                   .hold(Duration::from_secs(60))
                   .component("network")
                   .summary("The mixnet is dropping packets")
                   .description("{{ $value | humanizePercentage }} of packets were dropped in the last minute.")
                   .action("Check the load of the mixnode and of the nodes downstream.")
                   .plotted_apart("Packet drop ratio", "Does the mixnet lose packets?", PanelUnit::Ratio));
        /// Time that a packet spends in the mixnet.
        pub latency: Histogram = "latency_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does a packet spend in the mixnet?"), titled("Packet latency"), headline();
        /// Open connections.
        pub connections: Gauge = "connections"
            => asks("Is the mixnode connected?"), titled("Connections"),
               alert(Alert::when_beyond("MixnetDisconnected", "betanet_connections", Bound::Below(1.0))
                   .hold(Duration::from_secs(60))
                   .component("network")
                   .summary("The mixnode has no connection")
                   .description("The mixnode has had no connection for a minute.")
                   .action("Check that it can reach the other nodes."));
    }
}

pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("MixnetDisconnected", Role::Separate),
    Meaning::new("MixnetPacketsDropped", Role::Separate),
];
