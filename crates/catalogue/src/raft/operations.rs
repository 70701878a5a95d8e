//! The operations that a Raft node has in progress.

use tachometer_engine::declare::{Alert, Severity};
use tachometer_engine::{Combine, Family, Gauge, Unit, bundle};

bundle! {
    /// Operations that one replica of a Raft group has started and not finished.
    pub struct RaftOperationMetrics("raft_", "Raft operations") {
        "Operations in progress":
        /// Operations in progress: `log_write`, `apply`, `snapshot_install`, and `ready` for one
        /// turn of the `Ready` loop.
        pub in_progress: Family<Gauge, 1> = "operations_in_progress", keys(["operation"])
            => asks("Is work piling up in the node?"), titled("Operations in progress"), combined(Combine::Sum);
        /// Age of the oldest operation in progress; 0 if there is none.
        pub oldest_age: Family<Gauge, 1> = "operations_oldest_age_seconds", unit(Unit::Seconds), keys(["operation"])
            => asks("Is the node stuck, and in which operation?"), titled("Oldest operation in progress"),
               alert(Alert::when(
                       "RaftOperationStalled",
                       "raft_operations_oldest_age_seconds{operation!=\"snapshot_install\"} > 3 \
                        or raft_operations_oldest_age_seconds > 60",
                   )
                   .severity(Severity::Critical)
                   .component("storage")
                   .summary("The Raft node is stuck in {{ $labels.operation }}")
                   .description("A {{ $labels.operation }} operation has been in progress for {{ $value | humanizeDuration }}.")
                   .action("Check this node's disk, and take a stack trace of its process."));
    }
}
