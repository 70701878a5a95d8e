//! Network metrics: messages, bytes, peers and losses.

use super::labels::{Connection, ConnectionError, Disconnection, Message};
use super::{ConsensusMetrics, ParticipationMetrics, limit_by, silence};
use crate::quantile_query;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit};
use tachometer_engine::{Buckets, Counter, EnumFamily, FamilyOf, Gauge, Histogram, Unit, bundle};

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts. `plots`
// takes a PromQL query and a legend, which may be empty.
bundle! {
    /// Network metrics of a HotStuff-2 replica.
    #[non_exhaustive]
    pub struct NetworkMetrics("hotstuff_", "HotStuff-2 network"; beside ConsensusMetrics, ParticipationMetrics) {
        "Messages":
        /// Messages submitted for sending, including those that were lost, by kind and peer.
        pub messages_sent: FamilyOf<Counter, [String; 2]> = "messages_sent_total", keys(["kind", "peer"]), limit(limit_by::<Message>())
            => asks("Which messages are sent to each peer?"), titled("Messages sent");
        /// Messages received, by kind and peer.
        pub messages_received: FamilyOf<Counter, [String; 2]> = "messages_received_total", keys(["kind", "peer"]), limit(limit_by::<Message>())
            => asks("Which messages are received, and which peers are silent?"), titled("Messages received"), headline(),
               plots("sum without (kind) (rate(hotstuff_messages_received_total[$window]))", "{{peer}}"),
               alert(Alert::when("HotStuffPeerSilent", silence::silent_peers())
                   .hold(Duration::from_secs(2))
                   .component("network")
                   .summary("Replica {{ $labels.peer }} is silent")
                   .description("The replica has sent no message while other peers voted repeatedly.")
                   .action("Check that its process is running, then check its latest log lines and \
                            the network path to it.")),
               alert(Alert::when("HotStuffProposalsMissing", silence::missing_proposals())
                   .hold(Duration::from_secs(3))
                   .component("consensus")
                   .summary("Validator {{ $labels.peer }} has stopped proposing")
                   .description("Views fail, and no proposal of this validator has arrived in the time that ten used to take.")
                   .action("Tell the validator's operator."));
        /// Messages known to be lost because the queue was full or the connection was broken or
        /// missing.
        pub messages_lost: Counter = "messages_lost_total"
            => asks("Are messages lost?"), titled("Messages lost");
        /// Time to process a received message, by kind.
        pub message_processing_duration: EnumFamily<Histogram, Message> =
            "message_processing_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("Does message processing delay consensus?"), titled("Message processing time");
        /// Messages waiting to be processed or sent.
        pub message_queue_length: Gauge = "message_queue_length"
            => asks("Does the replica keep up with its messages?"), titled("Queued messages");

        "Bytes":
        /// Bytes sent, by peer.
        pub bytes_sent: FamilyOf<Counter, [String; 1]> = "bytes_sent_total", keys(["peer"])
            => asks("How much data is sent to each peer?"), titled("Bytes sent"), shown_in(PanelUnit::BytesPerSecond);
        /// Bytes received, by peer.
        pub bytes_received: FamilyOf<Counter, [String; 1]> = "bytes_received_total", keys(["peer"])
            => asks("How much data does each peer send?"), titled("Bytes received"), shown_in(PanelUnit::BytesPerSecond);
        /// Bandwidth available to this replica in bytes per second, in both directions combined; 0
        /// if unknown.
        pub bandwidth_limit: Gauge = "bandwidth_limit_bytes", unit(Unit::Bytes)
            => asks("What is the bandwidth limit?"), titled("Bandwidth"), shown_in(PanelUnit::BytesPerSecond);

        "Peers":
        /// Connected peers.
        pub active_peers: Gauge = "active_peers"
            => asks("How many peers are connected?"), titled("Connected peers"), headline();
        /// Connections to peers, by the side that opened them.
        pub peer_connections: EnumFamily<Counter, Connection> = "peer_connections_total"
            => asks("Do peers reconnect frequently?"), titled("Connections opened"),
               plots("increase(hotstuff_peer_connections_total[$window])", "{{kind}}"), shown_in(PanelUnit::Number);
        /// Connections to peers that ended, by reason.
        pub peer_disconnections: EnumFamily<Counter, Disconnection> = "peer_disconnections_total"
            => asks("Do peers disconnect, and why?"), titled("Disconnections"), shown_in(PanelUnit::PerSecond),
               alert(Alert::when_beyond(
                       "HotStuffPeerDisconnects",
                       "sum without (reason) (rate(hotstuff_peer_disconnections_total[5m]))",
                       Bound::Above(0.1),
                   )
                   .component("network")
                   .summary("Peers disconnect often")
                   .description("{{ $value | printf \"%.3g\" }} connections per second were lost over the last 5 minutes.")
                   .action("Check the network between the nodes, and whether peers are restarting.")
                   .plotted_apart("Disconnections, 5-minute average", "Do peers disconnect too often?", PanelUnit::PerSecond)),
               plots("rate(hotstuff_peer_disconnections_total[$window])", "{{reason}}");
        /// Time from sending a message to a peer until its response.
        pub peer_latency: FamilyOf<Histogram, [String; 1]> =
            "peer_latency_seconds", unit(Unit::Nanoseconds), keys(["peer"]),
            buckets(Buckets::Compact)
            => asks("Which peer is slow?"), titled("Peer latency"), headline(),
               alert(Alert::when_beyond(
                       "HotStuffPeerLatencyHigh",
                       quantile_query("0.99", "hotstuff_peer_latency_seconds", "1m"),
                       Bound::Above(0.5),
                   )
                   .hold(Duration::from_secs(30))
                   .component("network")
                   .summary("Peer {{ $labels.peer }} responds slowly")
                   .description("The 99th percentile of the peer's latency is {{ $value | humanizeDuration }}.")
                   .action("Check the peer's load and the network path to it."));
        /// Network partitions that this replica detected.
        pub network_partitions: Counter = "network_partitions_total"
            => asks("Was the network partitioned?"), titled("Network partitions"),
               plots("increase(hotstuff_network_partitions_total[$window])", ""), shown_in(PanelUnit::Number);
        /// Peers that neither answer this replica nor refuse its connections.
        pub partition_affected_peers: Gauge = "partition_affected_peers"
            => asks("How many peers does a partition cut off?"), titled("Partitioned peers"),
               alert(Alert::when_beyond("HotStuffPartitioned", "hotstuff_partition_affected_peers", Bound::Above(0.0))
                   .hold(Duration::from_secs(10))
                   .component("network")
                   .summary("The network is partitioned")
                   .description("{{ $value }} peers neither answer nor refuse connections.")
                   .action("Check the network, and whether those peers hang: consensus stops if a third of the validators are unreachable."));
        /// Failed connection attempts, by error.
        pub connection_failures: EnumFamily<Counter, ConnectionError> = "connection_failures_total"
            => asks("Why do connections to peers fail?"), titled("Failed connections");
    }
    derived {
        "Messages":
        /// Fraction of the messages in the last minute that are not known to be lost.
        "message_delivery_ratio" =
            "1 - rate(hotstuff_messages_lost_total[1m]) \
             / (sum without (kind, peer) (rate(hotstuff_messages_sent_total[1m])) > 0)",
            unit(Unit::Ratio)
            => asks("Do messages arrive?"), titled("Message loss ratio"),
               alert(Alert::when_beyond("HotStuffMessageLoss", "1 - hotstuff_message_delivery_ratio", Bound::Above(0.05))
                   .hold(Duration::from_secs(15))
                   .component("network")
                   .summary("Messages are being lost")
                   .description("{{ $value | humanizePercentage }} of messages are not delivered.")
                   .action("Check the network between the nodes and the length of the message queues.")),
               plots("1 - hotstuff_message_delivery_ratio", "");
        "Bytes":
        /// Fraction of the bandwidth used in the last minute; absent if the bandwidth is unknown.
        "bandwidth_utilization_ratio" =
            "(sum without (peer) (rate(hotstuff_bytes_sent_total[1m])) \
             + sum without (peer) (rate(hotstuff_bytes_received_total[1m]))) / (hotstuff_bandwidth_limit_bytes > 0)",
            unit(Unit::Ratio)
            => asks("Is the network saturated?"), titled("Bandwidth utilization"),
               alert(Alert::when_beyond("HotStuffBandwidthFull", "hotstuff_bandwidth_utilization_ratio", Bound::Above(0.9))
                   .hold(Duration::from_secs(60))
                   .component("network")
                   .summary("The network is saturated")
                   .description("{{ $value | humanizePercentage }} of the bandwidth has been in use for a minute.")
                   .action("Find the peer that uses the most bandwidth. Reduce the block size or use a faster network."));
    }
}
