//! The alerts for the thresholds that the operator sets in the configuration's `[alerts]` section.
//! A threshold for a host's usage replaces the node bundle's alert, and keeps its name.

use super::Declaration;
use crate::meaning::{Meaning, Role};
use std::time::Duration;
use tachometer_engine::declare::Severity;

/// The name of the alert of `max_block_time`.
pub const BLOCK_TIME: &str = "ConsensusBlockTimeHigh";
/// The name of the alert of `view_change_rate`.
pub const VIEW_CHANGES: &str = "ConsensusViewChangesFrequent";
/// The name of the alert of `peer_disconnect_rate`.
pub const DISCONNECTS: &str = "NetworkPeerDisconnects";
/// The name of the alert of `message_loss_rate`.
pub const LOSS: &str = "NetworkMessageLoss";
/// The name of the alert of `network_latency`.
pub const LATENCY: &str = "NetworkLatencyHigh";
/// The name of the alert of `byzantine_rate`.
pub const BYZANTINE: &str = "ConsensusByzantineBehavior";
/// The name of the alert of `safety_violations`.
pub const SAFETY: &str = "ConsensusSafetyViolation";
/// The name of the alert of `liveness_timeouts`.
pub const TIMEOUTS: &str = "ConsensusLivenessTimeouts";

/// A copy of an alert of a HotStuff-2 bundle, with another name and the operator's limit.
#[derive(Clone, Copy, Debug)]
pub struct Derived {
    /// Its name.
    pub name: &'static str,
    /// The name of the bundle's alert.
    pub from: &'static str,
    /// Its severity, if that differs from the original's. Some are higher, because the operator has
    /// chosen the limit, whereas the bundle only guesses it.
    pub severity: Option<Severity>,
}

/// All derived alerts.
#[rustfmt::skip]
pub const DERIVED: [Derived; 8] = [
    Derived { name: BLOCK_TIME, from: "HotStuffBlockTimeHigh", severity: Some(Severity::Critical) },
    Derived { name: VIEW_CHANGES, from: "HotStuffViewChangesFrequent", severity: None },
    Derived { name: DISCONNECTS, from: "HotStuffPeerDisconnects", severity: None },
    Derived { name: LOSS, from: "HotStuffMessageLoss", severity: None },
    Derived { name: LATENCY, from: "HotStuffPeerLatencyHigh", severity: None },
    Derived { name: BYZANTINE, from: "HotStuffByzantineBehavior", severity: Some(Severity::Critical) },
    Derived { name: SAFETY, from: "HotStuffSafetyViolation", severity: None },
    Derived { name: TIMEOUTS, from: "HotStuffLivenessTimeouts", severity: Some(Severity::Critical) },
];

/// The meanings of [`DERIVED`]. Operators route these alerts by their names, so none is grouped or
/// inhibited.
pub(crate) const MEANINGS: [Meaning; DERIVED.len()] = {
    let mut meanings = [Meaning::new("", Role::Separate); DERIVED.len()];
    let mut index = 0;
    while index < DERIVED.len() {
        meanings[index].name = DERIVED[index].name;
        index += 1;
    }
    meanings
};

/// The alert of `min_throughput`.
pub const THROUGHPUT_LOW: Declaration = Declaration {
    meaning: Meaning::new("ConsensusThroughputLow", Role::Separate),
    raised_by: "the threshold `min_throughput`",
    severity: Severity::Warning,
    component: "consensus",
    hold: Duration::from_secs(30),
    keep_firing: Duration::ZERO,
    summary: "Throughput is low",
    description: "{{ $value | printf \"%.2f\" }} commits per second over the last minute.",
    action: "Check that clients are still sending requests, then check latencies and view \
             changes.",
};

/// The alert of `stale_data`. Its description names the series and the age.
pub const METRICS_STALE: Declaration = Declaration {
    meaning: Meaning::new("MetricsStale", Role::Separate),
    raised_by: "the threshold `stale_data`",
    severity: Severity::Critical,
    component: "metrics",
    hold: Duration::ZERO,
    keep_firing: Duration::ZERO,
    summary: "The metrics are stale",
    description: "",
    action: "Check that the process is running, and check tachometer_callback_panics_total.",
};

/// Returns the derived alert with this `name`.
#[inline]
pub fn derived(name: &str) -> Option<Derived> {
    DERIVED.into_iter().find(|derived| derived.name == name)
}
