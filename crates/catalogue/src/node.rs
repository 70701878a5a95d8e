//! CPU, memory, disk and network metrics for machines, with one series per node. The metric names
//! are those of the fog-compute project, except that its gauge `node_network_io` is the counter
//! `node_network_io_bytes_total`. Usages are fractions, where fog-compute has percentages.
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::node::{Flow, NodeMetrics};
//! let nodes = NodeMetrics::register(&Registry::new())?;
//! let node = nodes.node("fog-7");
//! node.cpu.set(0.41);
//! node.network(Flow::Received).add(1_500);
//! # Ok::<(), tachometer::Error>(())
//! ```

use crate::meaning::{Meaning, Role};
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit, Severity};
use tachometer_engine::{Combine, Counter, FamilyOf, Gauge, LabelEnum, Unit, bundle, labels};

labels! {
    /// The direction of network traffic.
    pub enum Flow("direction") {
        /// To the node.
        Received = "received",
        /// From the node.
        Sent = "sent",
    }
}

/// Returns PromQL for `metric` as a fraction from 0 to 1, even if a node exports percentages, as
/// those of the fog-compute project do. A value above 1 is a percentage, and so is every value of a
/// node whose memory usage is above 1. That second test is needed because an idle CPU or an empty
/// disk is below 1 in either unit.
fn as_fraction(metric: &str) -> String {
    format!("{metric} <= 1 unless node_memory_usage > 1 or {metric} / 100 <= 1")
}

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts.
bundle! {
    /// Resource usage of nodes.
    #[non_exhaustive]
    pub struct NodeMetrics("node_", "Nodes") {
        /// Fraction of the node's CPU capacity in use, from 0 to 1.
        pub cpu_usage: FamilyOf<Gauge, [String; 1]> = "cpu_usage", keys(["node_id"])
            => asks("Which node is busy?"), titled("CPU"), combined(Combine::Max), headline(), shown_in(PanelUnit::Ratio),
               plots(as_fraction("node_cpu_usage"), ""),
               alert(Alert::when_beyond("NodeCpuHigh", as_fraction("node_cpu_usage"), Bound::Above(0.9))
                   .hold(Duration::from_secs(60))
                   .component("host")
                   .summary("High CPU usage on {{ or $labels.node_id $labels.instance \"this node\" }}")
                   .description("{{ $value | humanizePercentage }} of the node's CPU is in use.")
                   .action("Find the process that uses the most."));
        /// Fraction of the node's memory in use, from 0 to 1.
        pub memory_usage: FamilyOf<Gauge, [String; 1]> = "memory_usage", keys(["node_id"])
            => asks("Which node is running out of memory?"), titled("Memory"), combined(Combine::Max), headline(), shown_in(PanelUnit::Ratio),
               plots(as_fraction("node_memory_usage"), ""),
               alert(Alert::when_beyond("NodeMemoryHigh", as_fraction("node_memory_usage"), Bound::Above(0.9))
                   .hold(Duration::from_secs(60))
                   .component("host")
                   .summary("High memory usage on {{ or $labels.node_id $labels.instance \"this node\" }}")
                   .description("{{ $value | humanizePercentage }} of the node's memory is in use.")
                   .action("Find the process that uses the most."));
        /// Fraction of the node's disk space in use, from 0 to 1.
        pub disk_usage: FamilyOf<Gauge, [String; 1]> = "disk_usage", keys(["node_id"])
            => asks("Which node's disk is filling up?"), titled("Disk"), combined(Combine::Max), headline(), shown_in(PanelUnit::Ratio),
               plots(as_fraction("node_disk_usage"), ""),
               alert(Alert::when_beyond("NodeDiskFull", as_fraction("node_disk_usage"), Bound::Above(0.85))
                   .hold(Duration::from_secs(60))
                   .severity(Severity::Critical)
                   .component("storage")
                   .summary("The disk of {{ or $labels.node_id $labels.instance \"this node\" }} is nearly full")
                   .description("{{ $value | humanizePercentage }} of the node's disk is in use.")
                   .action("Find what uses the space, and free some.")),
               alert(Alert::when("NodeUsageOutOfRange", "node_disk_usage > 1 or node_memory_usage > 1 or node_cpu_usage > 1")
                   .component("metrics")
                   .summary("The usage of {{ or $labels.node_id $labels.instance \"this node\" }} has the wrong unit")
                   .description("The node reports a usage of {{ $value }}, where a fraction from 0 to 1 is expected, so it is read as a percentage. A usage above 100 is not checked.")
                   .action("If it is a percentage, divide it by 100 before exporting it."));
        /// Bytes that the node received and sent.
        pub network_io: FamilyOf<Counter, [String; 2]> =
            "network_io_bytes_total", unit(Unit::Bytes), keys(["node_id", "direction"])
            => asks("How much does each node send and receive?"), titled("Network");
    }
}

/// The handles for one node. Created by [`NodeMetrics::node`].
#[derive(Clone, Debug)]
pub struct NodeHandles {
    /// The fraction of CPU capacity in use.
    pub cpu: Gauge,
    /// The fraction of memory in use.
    pub memory: Gauge,
    /// The fraction of disk space in use.
    pub disk: Gauge,
    /// The byte counters, indexed by [`Flow`].
    network: [Counter; 2],
}

impl NodeHandles {
    /// Returns the counter of network bytes in the given direction.
    #[inline]
    pub fn network(&self, flow: Flow) -> &Counter {
        &self.network[flow.index()]
    }
}

impl NodeMetrics {
    /// Returns the handles for a node. The node's series exist for as long as the handles do, so
    /// keep the handles while the node exists.
    #[inline]
    pub fn node(&self, node: &str) -> NodeHandles {
        let network = |flow: Flow| self.network_io.member([node, Flow::VALUES[flow.index()]]);
        NodeHandles {
            cpu: self.cpu_usage.member([node]),
            memory: self.memory_usage.member([node]),
            disk: self.disk_usage.member([node]),
            network: [Flow::Received, Flow::Sent].map(network),
        }
    }
}

pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("NodeCpuHigh", Role::Separate),
    Meaning::new("NodeDiskFull", Role::Separate),
    Meaning::new("NodeMemoryHigh", Role::Separate),
    Meaning::new("NodeUsageOutOfRange", Role::Separate),
];
