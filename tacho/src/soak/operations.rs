//! The metrics that count and time every operation of a workload.

use std::time::Duration;

use tachometer::testing::{Soak, SoakBuilder};
use tachometer::{Counter, EnumFamily, Error, Histogram, Registry, Snapshot, Unit};

tachometer::labels! {
    /// The outcome of an operation.
    pub enum Outcome("result") { Succeeded = "ok", Failed = "failed" }
}

const TOTAL: &str = "soak_operations_total";
/// The latency histogram of successful operations.
pub const LATENCY: &str = "soak_operation_duration_seconds";

/// The operation metrics of a soak test. Clones record into the same series.
#[derive(Clone, Debug)]
pub struct Operations {
    total: EnumFamily<Counter, Outcome>,
    latency: Histogram,
}

impl Operations {
    pub fn register(registry: &Registry) -> Result<Self, Error> {
        let total = registry.metric(TOTAL, "Operations of the soak's workload.").enum_family()?;
        let latency =
            registry.metric(LATENCY, "Operations that succeeded.").unit(Unit::Nanoseconds);
        Ok(Self { total, latency: latency.histogram()? })
    }

    /// Records a successful operation and its latency.
    pub fn record_success(&self, latency: Duration) {
        self.latency.record_duration(latency);
        self.total.at(Outcome::Succeeded).inc();
    }

    /// Records a failed operation.
    pub fn record_failure(&self) {
        self.total.at(Outcome::Failed).inc();
    }
}

/// Returns a builder for a soak test that judges these metrics.
pub fn soak_builder() -> SoakBuilder {
    Soak::builder(LATENCY, &[]).errors(TOTAL, &[("result", "failed")])
}

/// The numbers of operations since the start of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Totals {
    pub succeeded: u64,
    pub failed: u64,
}

/// Reads the numbers of operations from a snapshot.
pub fn totals(snapshot: &Snapshot) -> Totals {
    let count = |result| snapshot.counter_with(TOTAL, &[("result", result)]).unwrap_or(0);
    Totals { succeeded: count("ok"), failed: count("failed") }
}
