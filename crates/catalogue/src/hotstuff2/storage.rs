//! Storage metrics: size, operations, latency and caching.

use super::labels::{CacheResult, KeyType, Outcome, StorageOperation};
use crate::charts::events_in_5m;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit, Severity};
use tachometer_engine::{Buckets, Counter, EnumFamily, Gauge, Histogram, Unit, bundle};

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts. `plots`
// takes a PromQL query and a legend, which may be empty.
bundle! {
    /// Storage metrics of a HotStuff-2 replica.
    #[non_exhaustive]
    pub struct StorageMetrics("hotstuff_", "HotStuff-2 storage") {
        "Operations":
        /// Operations on stored keys, by result.
        pub storage_operations: EnumFamily<Counter, (StorageOperation, Outcome)> = "storage_operations_total"
            => asks("How many reads and writes are there, and do they fail?"), titled("Storage operations"), headline();
        /// Time to read a key.
        pub storage_read_duration: EnumFamily<Histogram, KeyType> =
            "storage_read_duration_seconds", unit(Unit::Nanoseconds), buckets(Buckets::Compact)
            => asks("Are reads slow?"), titled("Storage reads");
        /// Time to write a key.
        pub storage_write_duration: EnumFamily<Histogram, KeyType> =
            "storage_write_duration_seconds", unit(Unit::Nanoseconds), buckets(Buckets::Compact)
            => asks("Are writes slow?"), titled("Storage writes"), headline();
        /// Time to write a batch of operations durably.
        pub storage_batch_duration: Histogram = "storage_batch_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("Is the disk slow?"), titled("Batch write");
        /// Operations in each batch.
        pub storage_batch_operations: Histogram = "storage_batch_operations",
            buckets(Buckets::Compact)
            => asks("How well are writes batched?"), titled("Operations per batch");
        /// Failed storage operations of any kind.
        pub storage_errors: Counter = "storage_errors_total"
            => asks("Does storage fail?"), titled("Storage errors in 5 minutes"), shown_in(PanelUnit::Number),
               alert(Alert::when_beyond(
                       "HotStuffStorageErrors",
                       format!("round({})", events_in_5m("hotstuff_storage_errors_total")),
                       Bound::Above(0.0),
                   )
                   .severity(Severity::Critical)
                   .component("storage")
                   .summary("Storage operations are failing")
                   .description("{{ $value }} operations failed in the last 5 minutes.")
                   .action("Check the disk, its free space, and the log.")),
               plots("increase(hotstuff_storage_errors_total[5m])", "");

        "Size":
        /// Bytes stored.
        pub storage_size: Gauge = "storage_size_bytes", unit(Unit::Bytes)
            => asks("How much is stored?"), titled("Bytes stored"), headline(),
               plots_apart(
                   "Storage growth",
                   "How fast does storage grow?",
                   PanelUnit::BytesPerSecond,
                   "deriv(hotstuff_storage_size_bytes[5m])",
                   "",
               );
        /// Storage capacity in bytes; 0 if unknown.
        pub storage_capacity: Gauge = "storage_capacity_bytes", unit(Unit::Bytes)
            => asks("How much can be stored?"), titled("Storage capacity");

        "Cache":
        /// Requests to the cache in front of storage, by result.
        pub cache_requests: EnumFamily<Counter, CacheResult> = "cache_requests_total"
            => asks("Does the cache help?"), titled("Cache requests");
        /// Bytes in the cache.
        pub cache_size: Gauge = "cache_size_bytes", unit(Unit::Bytes)
            => asks("How large is the cache?"), titled("Cache size");
    }
    derived {
        "Size":
        /// Fraction of the storage capacity in use; absent if the capacity is unknown.
        "storage_utilization_ratio" = "hotstuff_storage_size_bytes / (hotstuff_storage_capacity_bytes > 0)",
            unit(Unit::Ratio)
            => asks("How full is storage?"), titled("Storage utilization"),
               alert(Alert::when_beyond("HotStuffStorageFull", "hotstuff_storage_utilization_ratio", Bound::Above(0.85))
                   .hold(Duration::from_secs(60))
                   .severity(Severity::Critical)
                   .component("storage")
                   .summary("Storage is nearly full")
                   .description("{{ $value | humanizePercentage }} of the capacity is in use.")
                   .action("Prune old blocks, or add capacity."));
    }
}
