//! The metrics that count and time every operation of a workload.

use std::time::Duration;

use tachometer::{Counter, EnumFamily, Error, Histogram, Registry, Snapshot, Unit};

use super::limits::Results;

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

/// Reads the operation counts and latency from a snapshot. [`Results::memory`] is left as `None`.
pub fn results(snapshot: &Snapshot) -> Results {
    let count = |result| snapshot.counter_with(TOTAL, &[("result", result)]).unwrap_or(0);
    let latency = snapshot.histogram(LATENCY).ok();
    let p99 = latency.and_then(|latency| latency.quantile_duration(0.99));
    Results { succeeded: count("ok"), failed: count("failed"), p99, memory: None }
}
