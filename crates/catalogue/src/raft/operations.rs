//! The stages of a Raft node's writes, and the operations that it has in progress.

use super::WriteStage;
use tachometer_engine::declare::Alert;
use tachometer_engine::{
    Buckets, Combine, Counter, EnumFamily, FamilyOf, Gauge, Timing, Unit, bundle,
};

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts.
bundle! {
    /// The writes of one replica of a Raft group by stage, and the operations that it has not finished.
    #[non_exhaustive]
    pub struct RaftOperationMetrics("raft_", "Raft operations") {
        "Writes":
        /// Time of a successful write on the leader, with one value for each command. It begins at
        /// the command's arrival if the application reports that, and otherwise at its proposal.
        pub write_duration: Timing = "write_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does a write take, and which were the slowest?"), titled("Write latency"), headline();
        /// Time that writes spent in each stage. The stages add up to the sum of the write latency.
        pub write_stages: EnumFamily<Counter, WriteStage> = "write_stage_seconds_total", unit(Unit::Nanoseconds)
            => asks("Where do writes spend their time?"), titled("Time in each stage, per second");

        "Operations in progress":
        /// Operations in progress: `log_write`, `apply`, `snapshot_install`, `snapshot_build`, and
        /// `ready` for one turn of the `Ready` loop.
        pub in_progress: FamilyOf<Gauge, [String; 1]> = "operations_in_progress", keys(["operation"])
            => asks("Is work piling up in the node?"), titled("Operations in progress"), combined(Combine::Sum);
        /// Age of the oldest operation in progress; 0 if there is none.
        pub oldest_age: FamilyOf<Gauge, [String; 1]> = "operations_oldest_age_seconds", unit(Unit::Seconds), keys(["operation"])
            => asks("Is the node stuck, and in which operation?"), titled("Oldest operation in progress"),
               alert(Alert::when(
                       "RaftOperationStalled",
                       "raft_operations_oldest_age_seconds{operation!=\"snapshot_install\", operation!=\"snapshot_build\"} > 3 \
                        or raft_operations_oldest_age_seconds{operation=\"snapshot_build\"} > 30 \
                        or raft_operations_oldest_age_seconds > 60",
                   )
                   .component("storage")
                   .summary("The Raft node is stuck in {{ $labels.operation }}")
                   .description("A {{ $labels.operation }} operation has been in progress for {{ $value | humanizeDuration }}.")
                   .action("Check this node's disk, and take a stack trace of its process."));
        /// Whether the node has stopped because of a fatal error, such as a failed write: 1 or 0.
        /// Only openraft nodes stop themselves.
        pub failed: Gauge = "failed"
            => asks("Has an error stopped the node?"), titled("Failed"), combined(Combine::Max), states(&[(0.0, "no"), (1.0, "failed")]),
               itemized(), itemizes_above(0.0),
               alert(Alert::when("RaftNodeFailed", "raft_failed == 1")
                   .component("storage")
                   .summary("The Raft node has stopped after a fatal error")
                   .description("The node no longer takes part in its group, although its process is running.")
                   .action("Find the error in this node's log, repair its storage, and restart it."));
    }
}
