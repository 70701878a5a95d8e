//! The log positions and the capacity of an event store. The store sets them, because its counters
//! do not show them.

use tachometer_engine::{Combine, FamilyOf, Gauge, Unit, bundle};

bundle! {
    /// The condition of an event store, which the alerts of the event store's bundle read. Register it with
    /// the same scope and prefix as that bundle.
    #[non_exhaustive]
    pub struct EventStoreConditionMetrics("allsource_", "Event store condition") {
        "Progress":
        /// Position of the newest event in the store's log, such as its sequence number.
        pub log_position: Gauge = "log_position"
            => asks("How far has the log grown?"), titled("Position of the log"), combined(Combine::Max);
        /// Position in the log up to which a projection has processed or skipped every event.
        pub projection_position: FamilyOf<Gauge, [String; 1]> = "projection_position", keys(["projection"])
            => asks("How far has each projection read?"), titled("Positions of projections"), combined(Combine::Min);

        "Capacity":
        /// Bytes that the store can hold; 0 if unknown.
        pub storage_capacity: Gauge = "storage_capacity_bytes", unit(Unit::Bytes)
            => asks("How much can the store hold?"), titled("Capacity of the store");
    }
}
