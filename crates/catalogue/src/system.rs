//! Totals for a distributed system: nodes, deployments and uptime. The metric names are those of
//! the fog-compute project, except that its `system_uptime` is `system_uptime_seconds`.
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::system::SystemMetrics;
//! let system = SystemMetrics::register(&Registry::new())?;
//! system.total_nodes.set(12.0);
//! # Ok::<(), tachometer::Error>(())
//! ```

use crate::meaning::{Meaning, Role};
use tachometer_engine::declare::{Alert, Severity};
use tachometer_engine::{Gauge, Unit, bundle};

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts.
bundle! {
    /// Size and uptime of the whole system.
    #[non_exhaustive]
    pub struct SystemMetrics("system_", "System") {
        /// Time since the system started.
        pub uptime: Gauge = "uptime_seconds", unit(Unit::Seconds)
            => asks("How long has the system been running?"), titled("Uptime");
        /// Nodes that belong to the system.
        pub total_nodes: Gauge = "total_nodes"
            => asks("How many nodes are there?"), titled("Nodes"), headline(),
               alert(Alert::when("SystemNodesLost", "system_total_nodes < max_over_time(system_total_nodes[5m])")
                   .severity(Severity::Critical)
                   .component("host")
                   .summary("Nodes were lost")
                   .description("The number of nodes has fallen to {{ $value }} within the last 5 minutes.")
                   .action("Find the missing node, and check whether it was removed deliberately."));
        /// Active deployments.
        pub active_deployments: Gauge = "active_deployments"
            => asks("How many deployments are active?"), titled("Active deployments"), headline();
    }
}

pub(crate) const MEANINGS: &[Meaning] = &[Meaning::new("SystemNodesLost", Role::Separate)];
